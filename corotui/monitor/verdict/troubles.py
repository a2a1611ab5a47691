"""Groups the health problems into troubles, so that each service and node appears with its worst problem. Pure."""

from collections.abc import Iterator, Sequence

from corotui.cluster.finding import Finding, Severity
from corotui.cluster.phrasing import format_count
from corotui.monitor.health import HealthKind, HealthProblem, first_finding, flapping_now, has_recurring_fault
from corotui.monitor.membership import split_off
from corotui.monitor.model import Ring
from corotui.monitor.overview.grid import GridRow, InstanceState, RowKind, troubled_rows
from corotui.monitor.overview.nodes import NodeCondition, OverviewNode
from corotui.monitor.stability.text import describe_leading_departure
from corotui.monitor.verdict.model import CLUSTER, Trouble
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import PacemakerStatus

_OF_CONDITIONS = (
    HealthKind.MEMBERSHIP,
    HealthKind.NODE_UNCLEAN,
    HealthKind.NO_PACEMAKER,
    HealthKind.NODE_OFFLINE,
    HealthKind.NODE_STANDBY,
    HealthKind.LINK,
    HealthKind.NO_SSH,
)
"""The problems that the conditions of the nodes describe more briefly."""
_OF_FINDINGS = (HealthKind.PACEMAKER_ERROR, HealthKind.PACEMAKER_WARNING, HealthKind.OTHER)
"""The problems that stand for the first finding of the cluster state."""
_OF_MEMBERS = {
    HealthKind.NO_PRIMARY: "{names} {has} no running member",
    HealthKind.STANDBY_UNFIT: "{names} {has} an unfit member",
    HealthKind.CATCHING_UP: "a member of {names} is catching up",
}
_OF_STARTED = {
    HealthKind.SERVICE_DOWN: "clients probably cannot use {names}",
    HealthKind.UNKNOWN: "clients may be unable to use {names}",
}
"""For a started service, these problems are conclusions of the doctor."""


def find_troubles(
    ring: Ring, nodes: Sequence[OverviewNode], problems: Sequence[HealthProblem], diagnosis: Sequence[Finding]
) -> tuple[Trouble, ...]:
    """Return the troubles, most urgent first."""
    for problem in problems:
        if problem.kind in (HealthKind.NO_RESPONSE, HealthKind.COROSYNC_STOPPED):
            return (Trouble(problem.kind, text=problem.text),)
    troubles = [*_split_troubles(problems), *_node_troubles(ring, nodes)]
    has_node_trouble = bool(troubles) or not ring.quorate or bool(flapping_now(ring))
    general: dict[HealthKind, Trouble] = {}
    of_services = []
    summarized = []
    for problem in problems:
        kind = problem.kind
        is_node_maintenance = kind is HealthKind.MAINTENANCE and bool(problem.node)
        if kind in (*_OF_CONDITIONS, HealthKind.PACEMAKER_ERROR) or is_node_maintenance:
            summarized.append(problem)
        elif kind is HealthKind.DIAGNOSED_ERROR:
            general.setdefault(kind, _finding_trouble(kind, _finding_of(problem, diagnosis)))
        elif kind in (HealthKind.PARTITIONED, HealthKind.RESTART_LOOP):
            continue
        elif problem.subject:
            of_services.append(problem)
        elif kind in (HealthKind.UNKNOWN, HealthKind.NOT_READ):
            general[HealthKind.NOT_READ] = Trouble(HealthKind.NOT_READ, text="services are unknown")
        else:
            general.setdefault(kind, _general_trouble(ring, problem))
    without_votes = [problem.node for problem in problems if problem.kind is HealthKind.VOTES]
    if len(without_votes) > 1:
        text = f"votes are missing on {format_count(len(without_votes), 'node')}"
        general[HealthKind.VOTES] = Trouble(HealthKind.VOTES, text=text)
    if HealthKind.PMXCFS_FAILED in general:
        general.pop(HealthKind.PMXCFS, None)
    troubles += [*general.values(), *_loop_troubles(problems), *_service_troubles(ring, nodes, of_services)]
    # Nothing else would show these problems.
    if summarized and not has_node_trouble and all(item.severity is not Severity.ERROR for item in troubles):
        troubles.append(_general_trouble(ring, summarized[0]))
    faults = [problem for problem in of_services if problem.kind.state.is_fault]
    if faults and not troubles:  # the grid has no row for its resource
        troubles.append(_general_trouble(ring, faults[0]))
    troubles.sort(key=lambda trouble: trouble.kind.rank)
    if any(trouble.kind is HealthKind.SERVICE_PARTIAL for trouble in troubles) and not has_recurring_fault(ring):
        troubles.sort(key=lambda trouble: trouble.kind is HealthKind.UNSTABLE)  # the past must not hide the present
    return _with_left_maintenance(troubles, ring)


def _general_trouble(ring: Ring, problem: HealthProblem) -> Trouble:
    kind = problem.kind
    if kind in _OF_FINDINGS and (finding := first_finding(ring)):
        return _finding_trouble(kind, finding)
    if kind is HealthKind.MAINTENANCE and not problem.node:
        return Trouble(kind, text=kind.row.sentence)
    if kind is HealthKind.UNSTABLE:
        about = problem.node or _unstable_part(ring)
        short_text = f"{'corosync' if about == CLUSTER else about} is unstable"
        if about == CLUSTER and ring.stability is not None:
            short_text = describe_leading_departure(ring.stability) or short_text
        return Trouble(kind, text=problem.text, about=about, short_text=short_text)
    return Trouble(kind, text=problem.text, about=problem.node or CLUSTER)


def _unstable_part(ring: Ring) -> str:
    """Return the node or the link that keeps failing now. An instability of the past is that of the cluster."""
    if ring.stability is None:
        return CLUSTER
    links = [f"link {link.link}" for link in ring.stability.flapping if link.is_ongoing and link.link is not None]
    return next(iter((*ring.stability.leaving, *links)), CLUSTER)


def _finding_of(problem: HealthProblem, diagnosis: Sequence[Finding]) -> Finding:
    errors = [finding for finding in diagnosis if finding.severity is Severity.ERROR and not finding.is_past]
    return next(item for item in errors if (item.place, item.node or "") == (problem.subject, problem.node))


def _finding_trouble(kind: HealthKind, finding: Finding) -> Trouble:
    """The sentence of a finding can be too long for a header, so the short form has the words of its code."""
    about = finding.node or finding.place or CLUSTER
    code = finding.code
    if code.startswith("resource-") and finding.place:  # any other place may be a file or an interface
        about = finding.place
        code = code.removeprefix("resource-")
    short_text = f"{about}: {code.replace('-', ' ')}"
    return Trouble(kind, text=finding.headline.rstrip("."), about=about, short_text=short_text)


def _with_left_maintenance(troubles: Sequence[Trouble], ring: Ring) -> tuple[Trouble, ...]:
    """Put the maintenance mode of an interrupted change first. It is why Pacemaker will not end the other troubles."""
    if not ring.is_left_in_maintenance:
        return tuple(troubles)
    first = Trouble(HealthKind.CHANGE_UNFINISHED, text="maintenance mode is left on by an unfinished change")
    return first, *(item for item in troubles if item.kind not in (first.kind, HealthKind.MAINTENANCE))


def _split_troubles(problems: Sequence[HealthProblem]) -> Iterator[Trouble]:
    if names := tuple(problem.node for problem in problems if problem.kind is HealthKind.PARTITIONED):
        yield Trouble(HealthKind.PARTITIONED, names)


def _loop_troubles(problems: Sequence[HealthProblem]) -> Iterator[Trouble]:
    by_daemon: dict[str, list[str]] = {}
    for problem in problems:
        if problem.kind is HealthKind.RESTART_LOOP:
            by_daemon.setdefault(problem.subject, []).append(problem.node)
    for daemon, names in by_daemon.items():
        template = HealthKind.RESTART_LOOP.row.sentence.format(daemon=daemon, names="{names}")
        yield Trouble(HealthKind.RESTART_LOOP, tuple(names), text=template)


def _node_troubles(ring: Ring, nodes: Sequence[OverviewNode]) -> Iterator[Trouble]:
    explained = [NodeCondition.NO_QUORUM, NodeCondition.SEPARATE]  # by a split or the quorum
    in_split = split_off(ring)
    if ring.pacemaker is not None and ring.pacemaker.standing is PacemakerStatus.STOPPED:
        explained.append(NodeCondition.NO_PACEMAKER)
    if ring.pacemaker is not None and ring.pacemaker.maintenance:
        explained.append(NodeCondition.MAINTENANCE)
    for condition in NodeCondition:
        names = tuple(node.name for node in nodes if node.condition is condition)
        if condition is NodeCondition.CUT_OFF:  # the sentence about the split lists the others
            names = tuple(name for name in names if name not in in_split)
        if names and condition.severity is not Severity.OK and condition not in explained:
            kind = HealthKind.MEMBERSHIP if condition.severity is Severity.ERROR else HealthKind.NODE_OFFLINE
            yield Trouble(kind, names, condition)
    members = [node for node in nodes if node.name in ring.members]
    down = {link.link for node in members for link in node.links if link.connected < link.peers}
    down -= flapping_now(ring)  # "unstable" stays true between the failures
    if down:
        yield Trouble(HealthKind.LINK, tuple(map(str, sorted(down))))
    by_template: dict[str, list[str]] = {}
    for node in members:
        if node.has_ssh_fault:
            by_template.setdefault(_access_template(node), []).append(node.name)
    for template, affected in by_template.items():
        yield Trouble(HealthKind.NO_SSH, tuple(affected), text=template)


def _access_template(node: OverviewNode) -> str:
    if node.is_connecting:
        return "logging in to {names}"
    return "sudo refuses on {names}" if node.is_sudo_refused else ""


def _service_troubles(ring: Ring, nodes: Sequence[OverviewNode], problems: Sequence[HealthProblem]) -> list[Trouble]:
    kinds: dict[str, set[HealthKind]] = {}
    for problem in problems:
        kinds.setdefault(problem.subject, set()).add(problem.kind)
    names: dict[tuple[HealthKind, str], list[str]] = {}
    for row in troubled_rows(ring, nodes, kinds):
        subjects = (row.name, row.resource, *(part.name for part in row.parts))
        found = {kind for subject in subjects for kind in kinds.get(subject, ())}
        if row.state is ServiceState.UNKNOWN and row.kind is not RowKind.FENCE_DEVICE:
            found.add(HealthKind.UNKNOWN)  # corosync may have lost the node before Pacemaker has noticed
        if any(cell.state is InstanceState.PROMOTED for cell in row.cells.values()):
            found.discard(HealthKind.NO_PRIMARY)  # only its address is down
        if found:
            worst = min(found, key=lambda kind: kind.rank)
            names.setdefault((worst, _service_template(row, worst)), []).append(row.name)
    return [Trouble(kind, tuple(affected), text=template) for (kind, template), affected in names.items()]


def _service_template(row: GridRow, kind: HealthKind) -> str:
    """Return "" if the kind's own sentence fits."""
    if row.doubt is not None and kind in (HealthKind.NO_PRIMARY, HealthKind.SERVICE_DOWN):
        return f"{{names}} {{is}} {row.doubt.predicate}"
    if kind in _OF_STARTED and row.state in (ServiceState.UP, ServiceState.DEGRADED):
        return _OF_STARTED[kind]
    return _OF_MEMBERS.get(kind, "") if row.has_members else ""
