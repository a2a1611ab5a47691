"""The Rollout step: the plan, its progress and its result."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from itertools import pairwise

from corotui.changes.config.model import Plan
from corotui.changes.config.plan.report import diffs_by_content, replaces_file, shown_conf
from corotui.cluster.events import ProgressState
from corotui.cluster.phrasing import format_list
from corotui.cluster.text import lines_of
from corotui.console import changes
from corotui.console.activity_log import LogEntry, render_log
from corotui.console.dialogs.base import Sheet
from corotui.console.keys import KeyBinding
from corotui.console.panes.base import why_not_interrupted
from corotui.console.render.impact import render_plan_text
from corotui.console.render.layout import RenderContext, Row, StyledLine, mark, sections
from corotui.console.render.picture.draw import draw_ring
from corotui.console.render.progress import render_progress, render_steps
from corotui.console.render.reboot import render_interruption, render_reboot
from corotui.console.render.ring import as_planned
from corotui.console.wizard.head import Question
from corotui.console.wizard.page import WizardPage
from corotui.engine.approve.plan_text import PlanText, describe_plan
from corotui.engine.nodes.new_nodes import ManualStep
from corotui.engine.nodes.node_plan import ABSENT, KeyAction, NodePlan
from corotui.engine.record.journal import COMMIT, LEAVE, TEST, UNDO, RunState
from corotui.engine.status import RolloutStatus
from corotui.monitor.ring_shape import ring_shape
from corotui.workflow.next_action import NextAction, NextActionKind
from corotui.workflow.setup_errors import setup_notes
from corotui.workflow.state import Progress, RebootStatus, Step, StepStatus, WorkflowState
from corotui.workflow.step_status import open_step_before
lazy from corotui.workflow.pull import UNSAVED_EDIT, DifferentFilesError, PullPlan

_DETAIL_LINES = 4  # lines below the table of a running change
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


def _render_live_log(progress: Progress, log: Sequence[LogEntry], most: int, context: RenderContext) -> list[Row]:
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


def nodes_by_conf(state: WorkflowState) -> dict[str, list[str]]:
    """Return each distinct corosync.conf on the nodes (decoded as Latin-1) with the nodes that have it."""
    names: dict[str, list[str]] = {}
    for name, facts in state.facts.items():
        if facts.corosync.conf is not None:
            names.setdefault(facts.corosync.conf, []).append(name)
    return names


def _key_holders(plan: Plan | None) -> dict[str, str]:
    """Map the digest of each distinct authkey to the first node that has it. Empty if the plan needs no authkey."""
    holders: dict[str, str] = {}
    for node in plan.nodes if plan is not None else ():
        if node.key_action is not KeyAction.NONE and node.key_sha256_before != ABSENT:
            holders.setdefault(node.key_sha256_before, node.name)
    return holders


class RolloutPane(WizardPage):
    """Shows the plan. Enter runs it after a confirmation, and Esc stops it at the next safe point."""

    step = Step.ROLLOUT
    question = Question("Roll out this plan?", "Nothing changes until you have confirmed it.")
    page_keys = ("v", "r")

    _was_set_up = False
    """True if the last rollout from this page has brought new nodes or Pacemaker."""

    _seen_outcome: object = None

    def activate(self) -> None:
        if self._seen_outcome is not None and self.state.outcome is self._seen_outcome:
            self.workflow.rollout.dismiss_result()  # it would read as the result of the next change
        self.console.plan_if_needed()

    def ask(self, state: WorkflowState) -> Question:
        progress = state.progress_of(Step.ROLLOUT)
        if progress is not None and progress.running:
            return Question("The rollout is running.")
        if state.recoverable:
            return Question("A change was interrupted. How do you want to continue?")
        if has_succeeded(state):
            return Question("The rollout has succeeded.")
        if progress is not None and progress.error:
            return Question("The rollout has failed. How do you want to continue?")
        if state.plan is not None and state.plan.is_empty:
            return Question("There is nothing to roll out.")
        return self.question

    @property
    def _running_change(self) -> Progress | None:
        progress = self.state.progress_of(Step.ROLLOUT)
        return progress if progress is not None and progress.running and self.state.reboot is None else None

    @property
    def wanted_lines(self) -> int:
        """The details of a running change come and go. They get a fixed room, so that the ring stays in place."""
        progress = self._running_change
        if progress is None:
            return super().wanted_lines
        table = render_steps(progress, self.context_for(self.last_size.width))
        return 1 + max(super().wanted_lines, len(table) + _DETAIL_LINES)  # 1: the bar

    def update_content(self) -> None:
        if self.display and has_succeeded(self.state):
            self._seen_outcome = self.state.outcome
        self.panel.show_progress(None if self._running_change is None else self._running_change.finished_share)
        super().update_content()

    def evidence_title(self) -> str:
        return "Ring"

    def render_evidence(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        """Return the ring while it changes and afterwards. Spare lines go to the log."""
        progress = self._running_change
        if progress is None and not has_succeeded(state):
            return ()
        rows = context.note("Waiting for the nodes to report.")
        if state.ring is not None and state.ring.any_reachable:
            lines = draw_ring(ring_shape(state.ring), context.width, self.evidence_height).lines
            rows = [Row(line if progress is None else as_planned(line)) for line in lines]
        if progress is None:
            return rows
        room = self.evidence_height - len(rows) - 2  # a gap and the log's title
        return sections(rows, _render_live_log(progress, self.console.activity_log.entries, room, context))

    def action(self) -> NextAction:
        if has_succeeded(self.state):
            return NextAction("Continue" if self._was_set_up else "Overview", NextActionKind.NEXT)
        return super().action()

    def run_main_action(self, action: NextAction) -> None:
        state = self.state
        has_pacemaker = any(facts.pacemaker_running for facts in state.facts.values())
        if not has_succeeded(state):
            self._was_set_up = state.needs_setup or (state.cluster.install.pacemaker and not has_pacemaker)
            super().run_main_action(action)
        elif not self._was_set_up:
            self.console.go_to_step(Step.RING)
        elif has_pacemaker:
            self.console.go_to_step(Step.FENCING)
        else:
            self.console.show_done()

    def data_time(self, state: WorkflowState) -> float:
        return self.first_shown_at(state.plan)

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        return render_rollout(state, context)

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        progress = state.rollout_progress
        if progress is not None and progress.running:
            stop = KeyBinding("escape", "stop", self.console.stop, "stop at the next safe point")
            return (stop,) if self.console.stoppable and not state.running_reboot else ()
        reason = self.console.refusal()
        no_conf = "" if state.conf is not None else "There is no corosync.conf yet."
        no_file = "" if nodes_by_conf(state) else "No node has a corosync.conf."
        same_key = "" if len(_key_holders(state.plan)) > 1 else "The nodes do not have different authkeys."
        busy = self.console.refusal(changes=False)
        not_interrupted = reason or why_not_interrupted(state)
        about_restore = "roll back to the previous configuration"
        about_undo = "roll back an interrupted rollout on all nodes"
        about_forget = "close an interrupted rollout that cannot be completed or rolled back"
        about_pull = "import the nodes' corosync.conf, for example after a change with pcs"
        about_keep = "choose whether a failed change is kept or rolled back"
        about_key = "use another node's authkey if the nodes have different keys"
        keep = "revert on failure" if state.plan_options.keep_failed else "keep on failure"
        plan = KeyBinding("r", "plan again", self._plan_again, "compare the nodes again", busy or no_conf)
        go_back = partial(self.confirm_change, partial(changes.plan_restore, self.console))
        restore = KeyBinding("b", "roll back", go_back, about_restore, reason or state.no_earlier_conf)
        roll_back = partial(self.start, partial(changes.recover, self.console, undo=True))
        undo = KeyBinding(
            "x", "undo reboot" if state.reboot else "undo rollout", roll_back, about_undo, not_interrupted
        )
        if state.recoverable:
            close = partial(self.confirm_change, partial(changes.plan_forget, self.console))
            forget = KeyBinding("F", "forget", close, about_forget, reason)
            return (undo, forget, restore, plan)
        if state.member_edit is not None:
            undo = KeyBinding("x", "discard", self._drop_proposal, "discard the proposed membership change")
        return (
            plan,
            self.commands_key(),
            restore,
            KeyBinding("g", "pull config", self._pull, about_pull, reason or no_file),
            KeyBinding("K", keep, self._toggle_keep, about_keep, reason),
            KeyBinding("c", "other authkey", self._choose_next_key, about_key, reason or same_key),
            undo,
            self.ignore_key(),
        )

    # The plan

    def _plan(self) -> None:
        self.start(self.workflow.rollout.plan)

    def _plan_again(self) -> None:
        self.workflow.rollout.dismiss_result()  # on a small screen, it would hide the new plan
        self._plan()

    def _drop_proposal(self) -> None:
        self.workflow.members.drop_proposal()
        self.console.show_message("Discarded the proposed change. No file was written.")
        self._plan()

    def _choose_next_key(self) -> None:
        plan = self.state.plan
        holders = _key_holders(self.state.plan)
        assert plan is not None
        following = dict(pairwise([*holders, *holders]))[plan.node(plan.key_source).key_sha256_before]
        options = self.state.plan_options
        self.workflow.edit.set_plan_options(replace(options, key=replace(options.key, source=holders[following])))
        self._plan()

    def _toggle_keep(self) -> None:
        options = self.state.plan_options
        self.workflow.edit.set_plan_options(replace(options, keep_failed=not options.keep_failed))
        self.console.show_message(
            f"A failed change will be {'rolled back' if options.keep_failed else 'left in place'}."
        )
        self.console.plan_if_needed()

    def _pull(self) -> None:
        """Import the nodes' corosync.conf. Prompts for the source node if the files differ."""
        self.start(self._pull_from, "")

    def _choose_source(self, holders: Sequence[Sequence[str]]) -> None:
        groups = {str(number): names for number, names in enumerate(holders, 1)}
        text = "The nodes have different files. To compare them, press D in the Configuration step."
        lines = [f"{key}  {format_list(names)}" for key, names in groups.items()]
        buttons = {"n": "cancel"} | {key: names[0] for key, names in groups.items()}
        dialog = Sheet("Import from which node?", lambda context: context.text(text) + context.note(*lines), **buttons)
        self.console.open_dialog(dialog, lambda key: self.start(self._pull_from, buttons[key]) if key != "n" else None)

    async def _pull_from(self, source: str) -> None:
        try:
            pulled = await self.workflow.pull.plan(source)
        except DifferentFilesError as error:
            self._choose_source(error.holders)
            return
        if not pulled.discards_edit:
            await self._import(pulled)
            return
        dialog = Sheet("Replace the local file?", lambda context: context.text(UNSAVED_EDIT), n="cancel", y="replace")
        self.console.open_dialog(dialog, lambda key: self.start(self._import, pulled) if key == "y" else None)

    async def _import(self, pulled: PullPlan) -> None:
        console = self.console
        written = self.workflow.pull.execute(pulled)
        if written == pulled.before:
            console.show_message("The cluster directory already has this corosync.conf.")
        else:
            undo = partial(self.workflow.pull.undo, pulled, written)
            console.push_undo("the nodes' corosync.conf was imported", undo)
            console.show_message(
                " ".join(("Imported the nodes' corosync.conf.", *pulled.sentences, "Press u to undo."))
            )
        await self.workflow.rollout.plan()
