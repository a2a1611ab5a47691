"""Renders a running or interrupted reboot, and separates its planned effects from real trouble."""

from collections.abc import Sequence

from corotui.cluster.events import ProgressState
from corotui.cluster.finding import Finding
from corotui.cluster.phrasing import format_count, format_duration, format_wait
from corotui.monitor.changes.unfinished import CHANGE_INTERRUPTED, CHANGE_RUNNING
from corotui.monitor.health import HealthKind
from corotui.monitor.overview.nodes import UNFENCED, NodeCondition
from corotui.monitor.verdict.model import Trouble
from corotui.views.layout import WIDE, RenderContext, Row, StyledLine, faint, mark, spread
from corotui.workflow.state import NodeRebootStatus, ProgressCell, RebootStatus
lazy from corotui.changes.reboot.plan_text import describe_moves

_MAX_UNFOLDED_NODES = 5
_ACTIVITIES = {
    "check": "checking before {}",
    "drain": "draining {}",
    "stop": "stopping {}",
    "command": "running the command on {}",
    "reboot": "rebooting {}",
    "rejoin": "{} is rejoining",
    "resume": "{} is resuming",
}
_MOVING_STEPS = ("drain", "resume")
_UNPLANNED_CONDITIONS = (*UNFENCED, NodeCondition.HUNG, NodeCondition.SEPARATE)
_UNPLANNED_FINDINGS = ("node-unclean", "daemon-hung", "resource-failed")
_NODE_TROUBLES = (HealthKind.MEMBERSHIP, HealthKind.NODE_OFFLINE, HealthKind.NO_SSH)
_SIDE_EFFECTS = (HealthKind.SERVICE_PARTIAL, HealthKind.INSTANCE_MISSING, HealthKind.PMXCFS, HealthKind.OTHER)
_OUTAGES = (HealthKind.NO_PRIMARY, HealthKind.SERVICE_DOWN, HealthKind.GUEST_DOWN)


# Planned effects


def without_planned(troubles: Sequence[Trouble], reboot: RebootStatus) -> list[Trouble]:
    """Return the troubles that `describe_reboot` does not explain. An outage of a service is always kept."""
    node = reboot.absent_node
    kept = []
    for trouble in troubles:
        if trouble.kind is HealthKind.CHANGE_UNFINISHED or (node is not None and trouble.kind in _SIDE_EFFECTS):
            continue
        if node is None or trouble.kind not in _NODE_TROUBLES or trouble.condition in _UNPLANNED_CONDITIONS:
            kept.append(trouble)
        elif others := tuple(name for name in trouble.names if name != node.name):
            kept.append(Trouble(trouble.kind, others, trouble.condition))
    return kept


def is_planned_outage(trouble: Trouble, reboot: RebootStatus) -> bool:
    """True if the services are down for a move or a stop that the plan has announced for the current node."""
    node = reboot.absent_node
    if node is None or trouble.kind not in _OUTAGES:
        return False
    planned = {move.service for move in node.moves if reboot.step in _MOVING_STEPS or not move.targets}
    return planned.issuperset(trouble.names)


def is_explained(finding: Finding, reboot: RebootStatus) -> bool:
    """True if a finding only reports the reboot, or the node that it has taken out of service."""
    if finding.code in (CHANGE_RUNNING, CHANGE_INTERRUPTED):
        return True
    node = reboot.absent_node
    if node is None or finding.code in _UNPLANNED_FINDINGS:
        return False
    return finding.node in (node.name, node.pacemaker_name)


def planned_condition(name: str, condition: NodeCondition, reboot: RebootStatus) -> str:
    """Return the word that replaces the condition of a node that is down on purpose, or ""."""
    node = reboot.absent_node
    is_down = condition in (NodeCondition.LOST, NodeCondition.CUT_OFF, NodeCondition.UNKNOWN)
    if node is None or node.name != name or not is_down:
        return ""
    return {"stop": "stopping", "reboot": "rebooting", "rejoin": "rejoining"}.get(reboot.step, "")


def describe_reboot(reboot: RebootStatus) -> str:
    """Return a clause for the header, such as "rebooting node3 (2 of 3)"."""
    if not reboot.is_running:
        return "the reboot was interrupted"
    names = [node.name for node in reboot.nodes]
    if reboot.node in names and reboot.step in _ACTIVITIES:
        return f"{_ACTIVITIES[reboot.step].format(reboot.node)} ({names.index(reboot.node) + 1} of {len(names)})"
    finished = sum(node.is_finished for node in reboot.nodes)
    return f"reboot: {finished} of {format_count(len(names), 'node')} finished"


# Progress


def finished_share(reboot: RebootStatus) -> float:
    """Return the share of all nodes' steps that have ended."""
    ended = 0
    for node in reboot.nodes:
        if node.is_finished:
            ended += len(reboot.steps)
        elif node.name == reboot.node and reboot.step in reboot.steps:
            ended += reboot.steps.index(reboot.step)
    return ended / max(1, len(reboot.nodes) * len(reboot.steps))


def render_reboot(reboot: RebootStatus, context: RenderContext) -> list[Row]:
    """Return a row for each node in the order of the plan. The current node shows its steps."""
    finished = [node for node in reboot.nodes if node.is_finished and node.name != reboot.node]
    others = [node for node in reboot.nodes if node not in finished]
    above: list[Row] = []
    below: list[Row] = []
    listed = [*finished, *others]
    if len(listed) > _MAX_UNFOLDED_NODES:
        listed = others[:2]
        if finished:
            above = context.text(f"{format_count(len(finished), 'node')} finished", first=mark("done"))
        if others[2:]:
            below = context.note(format_count(len(others[2:]), "more node"), first=mark("todo"))
    width = min(max((len(node.name) for node in listed), default=0), context.width // 3)
    return [*above, *(Row(_render_node(node, reboot, width, context)) for node in listed), *below]


def _render_node(node: NodeRebootStatus, reboot: RebootStatus, name_width: int, context: RenderContext) -> StyledLine:
    name = StyledLine(StyledLine((node.name, "strong")).pad(name_width), "  ")
    if node.name == reboot.node:
        start = StyledLine(mark("running" if reboot.is_running else "needs"), name)
        steps = _render_steps(node, reboot, context, context.width - start.width)
        return StyledLine(start, steps).truncate(context.width)
    if not node.is_finished:
        plan = describe_moves(node.moves) if node.moves else ""
        return StyledLine(mark("todo"), name, faint(f"will {plan}" if plan else "waiting")).truncate(context.width)
    result = node.cells.get("reboot", ProgressCell()).detail or "finished"
    seconds = sum(cell.seconds or 0.0 for cell in node.cells.values())
    return spread(StyledLine(mark("done"), name, result), faint(format_duration(seconds)), context.measure)


def _render_steps(node: NodeRebootStatus, reboot: RebootStatus, context: RenderContext, width: int) -> StyledLine:
    """Return all steps with their states, or only the current step if they do not fit."""
    has_times = context.width >= WIDE
    cells = {step: _render_step(step, node, reboot, context.now if has_times else None) for step in reboot.steps}
    line = StyledLine(*(StyledLine(cell, "   " if has_times else " ") for cell in cells.values()))
    if line.width <= width or reboot.step not in cells:
        return line
    place = f", step {reboot.steps.index(reboot.step) + 1} of {len(cells)}"
    return StyledLine(_render_step(reboot.step, node, reboot, None), faint(place))


def _render_step(step: str, node: NodeRebootStatus, reboot: RebootStatus, now: float | None) -> StyledLine:
    """Return a step with its state, and with its duration unless `now` is None."""
    cell = node.cells.get(step, ProgressCell())
    if cell.state is ProgressState.RUNNING:
        if not reboot.is_running or step != reboot.step:  # its process was killed
            return StyledLine(mark("needs"), (step, "needs"))
        elapsed = "" if now is None else f" {format_wait(cell.since, None, now)}"
        return StyledLine(mark("running"), (step, "accent"), faint(elapsed))
    if cell.state in (ProgressState.TODO, ProgressState.SKIPPED):
        return StyledLine(mark("todo" if cell.state is ProgressState.TODO else "none"), faint(step))
    duration = "" if now is None or cell.seconds is None else f" {format_duration(cell.seconds)}"
    return StyledLine(mark(cell.state), step, faint(duration))


def render_interruption(reboot: RebootStatus, context: RenderContext, output_lines: int = 0) -> list[Row]:
    """Return why the reboot has stopped, and the last lines of a command that has failed."""
    rows = context.text(reboot.cause, style="needs", first=mark("needs"))
    output = reboot.output[-output_lines:] if output_lines else ()
    return rows + [Row(StyledLine("    ", faint(line)).truncate(context.width)) for line in output]
