"""Renders the header line: the cluster name, the worst facts, quorum and fencing. Trouble makes it a colored bar."""

from collections.abc import Callable, Sequence

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import format_age, format_count
from corotui.monitor.health import HealthKind
from corotui.monitor.model import Ring, runs_only_default_conf
from corotui.monitor.overview.grid import RowKind
from corotui.monitor.services.age import stale_services_time
from corotui.monitor.verdict.model import MAX_TROUBLES, Trouble
from corotui.past.ring.model import DisturbanceKind
from corotui.stack.pacemaker.services import ServiceState
from corotui.views.layout import (
    GLYPHS,
    STALE_AFTER,
    RenderContext,
    StyledLine,
    StyleName,
    faint,
    mark,
    spread,
)
from corotui.workflow.setup.fencing_stage import FencingStage, fencing_stage
from corotui.workflow.state import Step, WorkflowState
lazy from corotui.monitor.overview.model import Overview, are_services_unread, make_overview
lazy from corotui.views.reboot import describe_reboot, is_planned_outage, without_planned

_SEPARATOR = " · "
_FENCING: dict[FencingStage, tuple[str, StyleName]] = {
    FencingStage.UNREAD: ("fencing unknown", "needs"),
    FencingStage.NO_DEVICES: ("no fencing", "needs"),
    FencingStage.DISABLED: ("fencing off", "needs"),
    FencingStage.FAILING: ("fencing not ready", "broken"),
    FencingStage.UNCHECKED: ("fencing on", ""),
    FencingStage.UNTESTABLE: ("fencing on", ""),
    FencingStage.UNPROVEN: ("fencing checked", ""),
    FencingStage.PROVEN: ("fencing ready", ""),
}


def render_header(
    state: WorkflowState,
    context: RenderContext,
    overview: Overview | None = None,
    *,
    readonly: bool = False,
    has_cause: bool = True,
    shown: Callable[[], str] = str,
) -> StyledLine:
    """Return the header in the most detailed form that fits. The worst fact is never left out.

    `overview` is that of `state.ring`, if the caller has it already. `shown` returns the text of the screen below,
    whose sentences the header does not repeat. It always names the services and nodes.
    """
    name = StyledLine((state.cluster.name, "strong"), faint("  read-only" if readonly else ""))
    branded = StyledLine(" ", ("corotui", "accent"), "  ", name)
    ring = state.ring
    has_responded = ring is not None and any(node.taken_at for node in ring.nodes)
    is_monitored = has_responded and (state.step is Step.RING or state.is_formed or _has_had_members(ring))
    if ring is None or not is_monitored or runs_only_default_conf(ring.nodes):
        nodes = format_count(len(state.cluster.nodes), "node")
        return spread(branded, StyledLine(nodes, faint(_SEPARATOR), _describe_setup(state), " "), context.width)
    overview = overview or make_overview(ring, state.diagnosed_findings)
    stale = _describe_age(ring, context.now)
    rights = _render_summaries(ring, overview, known_fencing(state, overview, context.now))
    troubles: Sequence[Trouble] = overview.troubles
    if not stale and not troubles and state.reboot is None and state.running_test is None:
        health = StyledLine("   ", (f"{GLYPHS['up'][0]} healthy", "verified"), faint(_describe_unchecked(ring)), " ")
        left = StyledLine(branded, health)
        rights.insert(0, StyledLine(_describe_services(overview), rights[0]))
        if left.width + rights[0].width >= context.width:
            left = StyledLine(" ", name, health)
        right = next((right for right in rights if left.width + right.width < context.width), rights[-1])
        return spread(left, right, context.width)
    facts = [stale] if stale else []
    if state.reboot is not None:
        troubles = without_planned(troubles, state.reboot)
        facts.append(describe_reboot(state.reboot))
    if test := state.running_test:
        facts.append("failover test" if test.current is None else f"testing {test.current.plan.title}")
    glyph, style = _look(state, troubles, is_stale=bool(stale))
    below = " ".join(shown().lower().split())
    texts = _describe_troubles(troubles, facts, below)
    if troubles and has_cause and (cause := _describe_cause(state, ring)):
        texts = [*_describe_troubles(troubles[:1], [cause, *facts], below), *texts]
    lefts = [StyledLine(" ", name, f"   {GLYPHS[glyph][0]} {text}") for text in texts]
    for left in lefts:
        for right in rights:
            if left.width + right.width + 1 < context.width:
                return spread(left, right, context.width).styled(style)
    left = next((left for left in lefts if left.width <= context.width), lefts[-1])
    return left.pad(context.width).styled(style)


def _has_had_members(ring: Ring | None) -> bool:
    """True if the logs or the history show that a node has left the cluster, which therefore had formed."""
    if ring is None or ring.stability is None:
        return False
    return any(item.kind is DisturbanceKind.ABSENCE for item in ring.stability.past.disturbances)


def known_fencing(state: WorkflowState, overview: Overview, now: float) -> FencingStage:
    """Return `fencing_stage`, unless the monitoring is out of date or has found a node that cannot be fenced."""
    stage = fencing_stage(state)
    ring = state.ring
    if ring is None or ring.cib is None:
        return stage
    if _describe_age(ring, now) or are_services_unread(ring):
        return FencingStage.UNREAD
    if stage in (FencingStage.NO_DEVICES, FencingStage.DISABLED):
        return stage
    if overview.unfenceable:
        return FencingStage.FAILING
    return stage if ring.quorate else FencingStage.UNREAD


def _render_summaries(ring: Ring, overview: Overview, stage: FencingStage) -> list[StyledLine]:
    """Return the alternatives for the right side, longest first."""
    members = _describe_members(ring)
    short = StyledLine(members, " ")
    is_headline = any(trouble.kind is HealthKind.FENCING_OFF for trouble in overview.troubles)
    if stage not in _FENCING or is_headline or not members:
        return [short]
    if stage is FencingStage.FAILING:
        short = StyledLine(_FENCING[stage], " ")
    return [StyledLine(members, _SEPARATOR, _FENCING[stage], " "), short]


def _look(state: WorkflowState, troubles: Sequence[Trouble], *, is_stale: bool) -> tuple[str, StyleName]:
    """Return the glyph and the style of the bar. Planned work is never red."""
    if is_planned_work(state, troubles) and not is_stale:
        return "busy", "working"
    if any(trouble.severity is Severity.ERROR for trouble in troubles):
        return "failed", "alarm"
    return ("old" if is_stale else "needs"), "caution"


def is_planned_work(state: WorkflowState, troubles: Sequence[Trouble]) -> bool:
    """True while a change is running and nothing has failed, so that an outage is part of the plan."""
    reboot = state.running_reboot
    if reboot is not None:
        errors = [trouble for trouble in without_planned(troubles, reboot) if trouble.severity is Severity.ERROR]
        return all(is_planned_outage(trouble, reboot) for trouble in errors) and not _has_failure(state.ring)
    test = state.running_test
    if test is not None and test.current is not None:
        return not test.current.problems and not _has_failure(state.ring, test.current.plan.pacemaker_name)
    progress = state.rollout_progress
    return progress is not None and progress.running and not _has_failure(state.ring)


def _has_failure(ring: Ring | None, target: str = "") -> bool:
    """True if a resource or a node has failed, except the target of a failover test."""
    if ring is None or ring.pacemaker is None:
        return False
    has_unclean = any(node.unclean and node.name != target for node in ring.pacemaker.nodes)
    return has_unclean or any(item.failed or item.blocked for item in ring.pacemaker.needed_resources)


def _describe_troubles(troubles: Sequence[Trouble], facts: Sequence[str], below: str) -> list[str]:
    """Return the alternative texts, longest first. Each has the worst trouble and the other `facts`."""
    named = []
    for trouble in troubles[:MAX_TROUBLES]:
        text = trouble.sentence
        is_repeated = not trouble.names and text.lower() in below
        named.append(trouble.brief if is_repeated else text)
    counted = [trouble.brief for trouble in troubles[:1]]
    forms = [[*named[:count], *facts] for count in range(len(named), 0, -1)]
    return [_SEPARATOR.join(form) for form in (*forms, [*counted, *facts])]


def _describe_cause(state: WorkflowState, ring: Ring) -> str:
    """Return the diagnosed cause in the words of its code, because its sentence would not fit."""
    diagnosis = state.current_diagnosis
    if diagnosis is None or state.has_planned_symptoms:
        return ""
    causes = diagnosis.lasting_causes(ring)
    if not causes or len(diagnosis.problems) > 1:
        return ""  # the cause of another problem would seem to explain the worst trouble
    name = causes[0].code.replace("-", " ")
    return f"cause: {name}" if causes[0].certain else f"likely cause: {name}"


def _describe_age(ring: Ring, now: float) -> str:
    """Return how old the data is, or "" if it is current."""
    age = now - max(node.taken_at for node in ring.nodes)
    if age >= STALE_AFTER:
        return f"last response {format_age(age)} ago"
    taken_at = stale_services_time(ring, now)
    return "" if taken_at is None else f"services read {format_age(now - taken_at)} ago"


def _describe_members(ring: Ring) -> str:
    if not ring.any_reachable:
        return ""
    members = f"{ring.member_count} members"
    return f"quorate, {members}" if ring.has_voted_quorum else members


def _describe_unchecked(ring: Ring) -> str:
    return f", no SSH to {format_count(len(ring.unchecked), 'node')}" if ring.unchecked else ""


def _describe_services(overview: Overview) -> str:
    up = [row for row in overview.rows if row.state is ServiceState.UP and row.kind is not RowKind.FENCE_DEVICE]
    return f"{format_count(len(up), 'service')} started{_SEPARATOR}" if up else ""


def _describe_setup(state: WorkflowState) -> StyledLine:
    """Return the state of a cluster that is being built, or that has not been queried yet."""
    ring = state.ring
    if ring is None:
        running = [facts.corosync for facts in state.facts.values() if facts.corosync.running]
        if running and (state.conf is None or all(corosync.sample for corosync in running)):
            return StyledLine("not formed yet")
        # As after `adopt`, or while only the stopped nodes have answered.
        may_be_running = state.conf is not None and len(state.facts) < len(state.cluster.nodes)
        return StyledLine("not checked yet" if state.runs_corosync or may_be_running else "not running yet")
    if not any(node.taken_at for node in ring.nodes):
        return StyledLine(mark("old"), "no node has responded yet")
    if not ring.any_reachable:
        return StyledLine(mark("old"), "no node is responding")
    if not any(node.running for node in ring.nodes):  # the cluster may have run before
        return StyledLine("corosync is not running")
    return StyledLine("not formed yet")
