"""Renders the plan of a rollout, its progress and its result."""

from collections.abc import Sequence
from dataclasses import replace

from corotui.changes.config.model import Plan
from corotui.changes.config.plan.report import diffs_by_content, replaces_file, shown_conf
from corotui.cluster.events import ProgressState
from corotui.cluster.phrasing import format_list
from corotui.cluster.text import lines_of
from corotui.console.activity_log import LogEntry, render_log
from corotui.engine.approve.plan_text import PlanText, describe_plan
from corotui.engine.nodes.new_nodes import ManualStep
from corotui.engine.nodes.node_plan import NodePlan
from corotui.engine.record.journal import COMMIT, LEAVE, START, TEST, UNDO, RunState
from corotui.engine.status import RolloutStatus
from corotui.monitor.model import Ring
from corotui.monitor.overview.nodes import NodeCondition
from corotui.monitor.ring_shape import ring_shape
from corotui.views.impact import render_plan_text
from corotui.views.layout import RenderContext, Row, StyledLine, mark, sections
from corotui.views.picture.draw import draw_ring
from corotui.views.picture.parts import Overlay
from corotui.views.progress import render_progress
from corotui.views.reboot import render_interruption, render_reboot
from corotui.views.ring import as_planned
from corotui.workflow.setup.setup_errors import setup_notes
from corotui.workflow.setup.step_status import open_step_before
from corotui.workflow.state import Progress, RebootStatus, Step, StepStatus, WorkflowState

_OUTPUT_LINES = 5  # lines of a reboot's failed command


def render_rollout(state: WorkflowState, context: RenderContext) -> list[Row]:
    """Return the plan of the Rollout step, its progress or its result."""
    progress = state.progress_of(Step.ROLLOUT)
    plan = state.plan
    if state.reboot is not None:
        return _render_reboot(state.reboot, context)
    if progress is not None and progress.running:
        return _render_progress(progress, context)
    above = sections(
        _render_interrupted(state, context) if state.recoverable else [],
        [] if progress is None else _render_result(progress, state, context),
        _render_manual_steps(state.outcome.manual_steps if state.outcome else (), context),
        _render_members(state, context),
    )
    if has_succeeded(state):
        return above
    if state.conf is not None and (earlier := open_step_before(state, Step.ROLLOUT)):
        return sections(above, _render_open_step(earlier, context))
    if plan is None:
        text = "There is no plan yet. Press r to compare the nodes with the configuration. This changes nothing."
        if state.conf is None:
            text = "There is no corosync.conf yet. Create it in the Configuration step."
        elif state.busy:
            text = "Creating the plan."
        return sections(above, [] if state.recoverable else context.text(text))
    noted = replace(plan, warnings=(*setup_notes(state), *plan.warnings))
    return sections(above, render_plan(noted, context), render_diffs(plan, context))


def has_succeeded(state: WorkflowState) -> bool:
    """True if the page has the result of a change that has worked, and no further change is planned."""
    progress = state.progress_of(Step.ROLLOUT)
    outcome = state.outcome
    if progress is None or progress.running or progress.error or outcome is None or state.recoverable:
        return False
    is_settled = state.member_edit is None and (state.plan is None or state.plan.is_empty)
    return outcome.status is RolloutStatus.DONE and not outcome.has_failed and is_settled


def _render_open_step(earlier: StepStatus, context: RenderContext) -> list[Row]:
    summary = f" ({earlier.summary})" if earlier.summary else ""
    rows = context.text(f"The rollout waits for the {earlier.step.title()} step{summary}.", first=mark("needs"))
    return rows + context.note(*(finding.what for finding in earlier.blockers), first="  ")


def _render_reboot(reboot: RebootStatus, context: RenderContext) -> list[Row]:
    rows = [*context.text(reboot.title, style="strong"), *render_reboot(reboot, context)]
    if reboot.is_running:
        return rows
    text = "Enter continues the reboot. x brings the current node back and ends it. F ends it without any change."
    return sections(rows, render_interruption(reboot, context, _OUTPUT_LINES), context.note(text))


def _render_interrupted(state: WorkflowState, context: RenderContext) -> list[Row]:
    text = (
        "This operation was interrupted. Enter shows the plan that completes it or rolls it back. If neither is "
        "possible, for example because a node is permanently down, F closes it and lists the state of each node."
    )
    return [*context.text(state.recoverable, first=mark("needs")), *context.note(text, first="  ")]


def _render_manual_steps(steps: Sequence[ManualStep], context: RenderContext) -> list[Row]:
    """Return the steps that the operator still has to do after adding a node."""
    rows = context.text("Left to do:", style="needs") if steps else []
    for number, step in enumerate(steps, 1):
        rows += context.text(step.what, first=f"{number}. ", indent=3)
        for manual in step.commands:
            rows += context.note(f"{manual.node} $ {manual.command}", first="   ")
    return rows


def _render_members(state: WorkflowState, context: RenderContext) -> list[Row]:
    """Return the proposed membership change, the skipped nodes, and the nodes with pending changes."""
    texts = []
    edit = state.member_edit
    if edit is not None:
        text = f"Proposed: {edit.title}. cluster.toml and corosync.conf will not change until the rollout."
        texts.append(" ".join((text, *edit.notes)))
    if state.without:
        texts.append(f"Continuing without {format_list(state.without)}.")
    texts += [
        f"{change.node} is missing generation {change.generation} of corosync.conf." for change in state.pending_changes
    ]
    return context.text(*texts, style="needs")


# The plan


def render_plan(plan: Plan, context: RenderContext) -> list[Row]:
    """Return the summary, refusals, warnings, impact, node table and steps of a plan."""
    report = plan.report
    warnings = (*report.found, *plan.warnings)
    if plan.is_empty:
        summary = plan.summary or ("The nodes match the configuration. There is nothing to change.",)
        text = PlanText(risks=warnings, steps=summary)
    else:
        text = describe_plan(plan, plan.summary, warnings, report.settings)
    refused: list[Row] = []
    final = {refusal.sentence: refusal.next_step for refusal in plan.refusals if refusal.override is None}
    for sentence, next_step in final.items():
        refused += context.text(sentence, first=mark("failed"))
        refused += context.note(next_step, first="  ") if next_step else []
    rows = render_plan_text(replace(text, risks=[risk for risk in text.risks if risk not in final]), context)
    if report.revert and not plan.changes_nothing:
        rows += context.note(report.revert)
    steps: list[Row] = []
    for number, step in enumerate(report.steps if context.shows_commands else (), 1):
        steps += context.text(f"{', '.join(step.nodes)}: {step.what}", first=f"{number}. ", indent=3)
        steps += context.note(step.command, first="   $ ")
        steps += context.note(f"risk: {step.risk}; rollback: {step.undo}", first="   ")
    nodes = _render_nodes(plan.nodes, context) if plan.nodes else []
    return sections(refused, rows, nodes, context.note(*text.details), steps)


def _render_nodes(nodes: Sequence[NodePlan], context: RenderContext) -> list[Row]:
    def cell(action: str, none: str = "") -> StyledLine:
        return StyledLine((none if action == "none" else action, "context" if action in ("none", "keep") else "accent"))

    heads = ("node", "corosync", "authkey", "conf", "service", "at boot")
    lines = [
        (
            node.name,
            StyledLine(("install", "accent") if node.needs_install else (node.version, "context")),
            cell(node.key_action, "not needed"),
            cell(node.conf_action),
            cell(node.service_action, "running"),
            StyledLine(("enable", "accent") if node.enable else ("as is", "context")),
        )
        for node in nodes
    ]
    return context.table(heads, lines)


def render_diffs(plan: Plan, context: RenderContext) -> list[Row]:
    """Return each distinct diff of corosync.conf, with the nodes that it applies to, or else the new file."""
    if replaces_file(plan) and not context.shows_commands:
        return [Row(StyledLine(("New corosync.conf", "strong"))), *render_diff(shown_conf(plan))]
    parts = []
    for diff, names in diffs_by_content(plan).items():
        where = f"all {len(names)} nodes" if len(names) == len(plan.nodes) > 1 else ", ".join(names)
        heading = StyledLine(("corosync.conf", "strong"), f" on {where}")
        parts.append([Row(heading), *render_diff(lines_of(diff))])
    return sections(*parts)


def render_diff(lines: Sequence[str]) -> list[Row]:
    """Return the lines of a unified diff, with added lines highlighted."""
    return [Row(StyledLine((line.expandtabs(4), "accent" if line[:1] == "+" else "context"))) for line in lines]


# Progress and result


def _render_result(progress: Progress, state: WorkflowState, context: RenderContext) -> list[Row]:
    """Return an ended change. A failure comes first, with the next key, so that it is in view on a small screen."""
    if not progress.error:
        result = context.text(state.outcome.what, first=mark("done")) if state.outcome and has_succeeded(state) else []
        return sections(result, _render_progress(progress, context))
    rows = context.text(progress.error, style="broken", first=mark("failed"))
    if not state.recoverable:
        is_unchecked = open_step_before(state, Step.ROLLOUT) is not None
        hint = (
            "Press Enter to check the setup again." if is_unchecked else "Press 3 for the doctor, or r to plan again."
        )
        rows += context.text(hint, style="accent", first="  ")
    return sections(rows, _render_progress(progress, context))


def _render_progress(progress: Progress, context: RenderContext) -> list[Row]:
    so_far = describe_changes(progress)
    tests = [cell for node, cell in progress.cells.get(TEST, {}).items() if node]
    if tests and all(cell.state is ProgressState.DONE and cell.detail for cell in tests):
        # A passed test has no remark. corosync 1.x cannot run one, so it must not get a tick.
        progress = replace(progress, steps=tuple(step for step in progress.steps if step != TEST))
    other = _describe_other_process(progress)
    steps = replace(progress, error="", warnings=()) if progress.error else progress
    return sections(
        context.text(other, style="needs") if other else [],
        render_progress(steps, context, above=progress.error),
        context.text(so_far) if so_far else [],
    )


_RESULTS = {
    RunState.DONE: "done",
    RunState.UNDONE: "rolled back",
    RunState.FAILED: "failed",
    RunState.FORGOTTEN: "closed without recovery",
}


def _describe_other_process(progress: Progress) -> str:
    """Describe an operation that another corotui process is running or has finished, and who started it.

    Return "" for an operation of this process.
    """
    if progress.in_this_process:
        return ""
    operator = progress.operator or "another corotui"
    if progress.running:
        return f"{progress.title}: in progress by {operator}. This console only shows the progress."
    if progress.result in _RESULTS:
        return f"{progress.title}: {_RESULTS[progress.result]} (run by {operator})."
    return ""  # it was interrupted, which the page shows separately


def render_live_log(progress: Progress, log: Sequence[LogEntry], most: int, context: RenderContext) -> list[Row]:
    cells = [(cell, node) for step in progress.cells.values() for node, cell in step.items() if node]
    began = min((cell.since for cell, _ in cells if cell.since is not None), default=context.now)
    own = [entry for entry in log if entry.timestamp >= began]
    rows = render_log(own[-most:], context, len(progress.nodes)) if most > 0 else []
    return [Row(context.rule("Log")), *(Row(row.line) for row in rows)] if rows else []


def describe_changes(progress: Progress) -> str:
    """Return a sentence about what a rollout has changed on the nodes so far, or "" if there is nothing to report."""
    commits = progress.cells.get(COMMIT, {})
    leaving = progress.cells.get(LEAVE, {})
    states = [cell.state for node, cell in commits.items() if node]
    if all(state is ProgressState.TODO for state in states):
        if COMMIT not in progress.steps:  # a reboot or an everyday action changes the nodes from its first step
            return ""
        # An error says itself what was changed. A new node may have got packages.
        return "No configuration is replaced until the commit step." if progress.running else ""
    is_restart = all(state is ProgressState.SKIPPED for state in states)
    if is_restart or UNDO in progress.cells or not progress.running:  # after the end, the outcome describes the state
        return ""
    nodes = [node for node in progress.nodes if node in commits or node not in leaving]
    done = sum(state in (ProgressState.DONE, ProgressState.SKIPPED) for state in states)
    if done < len(nodes):
        return f"The new file is on {done} of {len(nodes)} nodes. If a node fails, all nodes will be rolled back."
    return f"The new file is on all {len(nodes)} nodes."


def render_ring_picture(ring: Ring | None, change: Progress | None, context: RenderContext, height: int) -> list[Row]:
    """Return the picture of the ring. During a `change`, a node that is not a member yet is no failure."""
    if ring is None or not ring.any_reachable:
        return context.note("Waiting for the nodes to report.")
    shape = ring_shape(ring)
    if change is None:
        return [Row(line) for line in draw_ring(shape, context.width, height).lines]
    starting = [node for node, cell in change.cells.get(START, {}).items() if cell.since is not None]
    planned = {}
    for node in shape.nodes:
        if node.condition is NodeCondition.STOPPED:
            planned[node.name] = "starting" if node.name in starting else "stopped"
    return [Row(as_planned(line)) for line in draw_ring(shape, context.width, height, Overlay(planned=planned)).lines]
