"""The overview as one value: its nodes, its services, and its troubles, worst first."""

from collections.abc import Iterator, Sequence

from corotui.classes import dataclass
from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import format_count
from corotui.monitor.health import HealthKind, HealthProblem, cluster_health, flapping_now, has_recurring_fault
from corotui.monitor.model import Ring
from corotui.monitor.overview.grid import GridRow, InstanceState, RowKind, grid_rows
from corotui.monitor.overview.nodes import NodeCondition, OverviewNode, overview_nodes
from corotui.stack.pacemaker.fencing import failing_devices, fence_coverage
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import PacemakerStatus

_NODE_KINDS = (
    HealthKind.MEMBERSHIP,
    HealthKind.NODE_UNCLEAN,
    HealthKind.NO_PACEMAKER,
    HealthKind.NODE_OFFLINE,
    HealthKind.NODE_STANDBY,
    HealthKind.LINK,
    HealthKind.NO_SSH,
)
"""The problems that the conditions of the nodes describe more briefly."""
_OF_MEMBERS = {
    HealthKind.NO_PRIMARY: "{names} {has} no running member",
    HealthKind.STANDBY_UNFIT: "{names} {has} an unfit member",
    HealthKind.CATCHING_UP: "a member of {names} is catching up",
}


@dataclass(frozen=True, slots=True)
class Trouble:
    """The health problems that one headline describes."""

    kind: HealthKind
    names: tuple[str, ...] = ()
    """The affected services, nodes or link numbers."""
    condition: NodeCondition | None = None
    """The condition of the affected nodes."""
    text: str = ""
    """The headline of a trouble without names. With names, a template that replaces the kind's own."""

    @property
    def severity(self) -> Severity:
        """ERROR if something is known to be broken, otherwise WARNING."""
        return Severity.ERROR if self.kind.rank < HealthKind.NO_RESPONSE.rank else Severity.WARNING


@dataclass(frozen=True, slots=True)
class Overview:
    """What an operator needs to know about a running cluster."""

    nodes: tuple[OverviewNode, ...]
    rows: tuple[GridRow, ...]
    troubles: tuple[Trouble, ...]
    """Empty only if everything is known to work."""
    unfenceable: tuple[str, ...] = ()
    """The Pacemaker names of the nodes that are known to have no usable fence device."""


class OverviewBuilder:
    """Builds overviews, and reuses the grid until it changes. A large cluster reports every second."""

    def __init__(self) -> None:
        self._ring: Ring | None = None
        self._overview = Overview((), (), ())

    def build(self, ring: Ring) -> Overview:
        """Return the overview of a cluster state. If nothing in it has changed, return the same object as before."""
        last = self._ring
        if ring is last:
            return self._overview
        nodes = overview_nodes(ring)
        rows = self._overview.rows
        unfenceable = self._overview.unfenceable
        if last is None or nodes != self._overview.nodes or not _has_same_services(ring, last):
            rows = grid_rows(ring, nodes)
            unfenceable = unfenceable_nodes(ring)
        overview = Overview(nodes, rows, _troubles(ring, nodes, rows), unfenceable)
        self._ring = ring
        if overview != self._overview:
            self._overview = overview
        return self._overview


def make_overview(ring: Ring) -> Overview:
    """Return the overview of a cluster state."""
    return OverviewBuilder().build(ring)


def unfenceable_nodes(ring: Ring) -> tuple[str, ...]:
    """Return the nodes that no working fence device covers."""
    cib = ring.cib
    if cib is None:
        return ()
    failed = failing_devices(ring.pacemaker)
    targets = dict.fromkeys((*cib.node_names.values(), *cib.remote_machines))
    return tuple(name for name in targets if fence_coverage(cib, name, ring.pacemaker, failed=failed).gap is not None)


def _has_same_services(ring: Ring, other: Ring) -> bool:
    is_same_pacemaker = ring.pacemaker is other.pacemaker and ring.cib is other.cib
    has_same_results = ring.clients == other.clients and ring.checks == other.checks
    return is_same_pacemaker and has_same_results and ring.scheduler is other.scheduler and ring.ha is other.ha


def are_services_unread(ring: Ring) -> bool:
    """True if the cluster may have services whose state is not known, or not yet."""
    if ring.is_proxmox and (ring.ha is None or not ring.ha.is_current):
        return True
    if ring.pacemaker is None:
        return any(view.has_pacemaker and view.running for view in ring.nodes)
    return ring.pacemaker.is_unread


def _troubles(ring: Ring, nodes: Sequence[OverviewNode], rows: Sequence[GridRow]) -> tuple[Trouble, ...]:
    """Return the problems of `cluster_health` as headlines. Each service and node appears with its worst problem."""
    problems = cluster_health(ring).problems
    for problem in problems:
        if problem.kind in (HealthKind.NO_RESPONSE, HealthKind.COROSYNC_STOPPED):
            return (Trouble(problem.kind, text=problem.text),)
    troubles = list(_node_troubles(ring, nodes))
    general: dict[HealthKind, str] = {}
    of_services = []
    summarized = []
    for problem in problems:
        is_node_maintenance = problem.kind is HealthKind.MAINTENANCE and bool(problem.node)
        if problem.kind in (*_NODE_KINDS, HealthKind.PACEMAKER_ERROR) or is_node_maintenance:
            summarized.append(problem)
        elif problem.subject:
            of_services.append(problem)
        elif problem.kind not in (HealthKind.UNKNOWN, HealthKind.NOT_READ):
            general.setdefault(problem.kind, problem.text)
    without_votes = [problem.node for problem in problems if problem.kind is HealthKind.VOTES]
    if len(without_votes) > 1:
        general[HealthKind.VOTES] = f"votes are missing on {format_count(len(without_votes), 'node')}"
    if are_services_unread(ring):
        general[HealthKind.NOT_READ] = "services are unknown"
    if HealthKind.PMXCFS_FAILED in general:
        general.pop(HealthKind.PMXCFS, None)
    has_node_trouble = bool(troubles) or not ring.quorate or bool(flapping_now(ring))
    troubles += [Trouble(kind, text=text) for kind, text in general.items()]
    troubles += _service_troubles(of_services, rows)
    if summarized and not has_node_trouble and all(item.severity is not Severity.ERROR for item in troubles):
        troubles.append(Trouble(HealthKind.NODE_OFFLINE, text=summarized[0].text))
    troubles.sort(key=lambda trouble: trouble.kind.rank)
    if any(trouble.kind is HealthKind.SERVICE_PARTIAL for trouble in troubles) and not has_recurring_fault(ring):
        troubles.sort(key=lambda trouble: trouble.kind is HealthKind.UNSTABLE)  # the past must not hide the present
    return _with_left_maintenance(troubles, ring)


def _with_left_maintenance(troubles: Sequence[Trouble], ring: Ring) -> tuple[Trouble, ...]:
    """Put the maintenance mode of an interrupted change first. It is why Pacemaker will not end the other troubles."""
    if not ring.is_left_in_maintenance:
        return tuple(troubles)
    first = Trouble(HealthKind.CHANGE_UNFINISHED, text="maintenance mode is left on by an unfinished change")
    return first, *(item for item in troubles if item.kind not in (first.kind, HealthKind.MAINTENANCE))


def _node_troubles(ring: Ring, nodes: Sequence[OverviewNode]) -> Iterator[Trouble]:
    explained = [NodeCondition.NO_QUORUM, NodeCondition.SEPARATE]  # by a trouble of the whole cluster
    if ring.pacemaker is not None and ring.pacemaker.standing is PacemakerStatus.STOPPED:
        explained.append(NodeCondition.NO_PACEMAKER)
    if ring.pacemaker is not None and ring.pacemaker.maintenance:
        explained.append(NodeCondition.MAINTENANCE)
    for condition in NodeCondition:
        names = tuple(node.name for node in nodes if node.condition is condition)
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


def _service_troubles(problems: Sequence[HealthProblem], rows: Sequence[GridRow]) -> list[Trouble]:
    kinds: dict[str, set[HealthKind]] = {}
    for problem in problems:
        kinds.setdefault(problem.subject, set()).add(problem.kind)
    names: dict[tuple[HealthKind, str], list[str]] = {}
    for row in rows:
        subjects = (row.name, row.resource, *(part.name for part in row.parts))
        found = {kind for subject in subjects for kind in kinds.get(subject, ())}
        if row.state is ServiceState.UNKNOWN and row.kind is not RowKind.FENCE_DEVICE:
            found.add(HealthKind.UNKNOWN)  # corosync may have lost the node before Pacemaker has noticed
        if any(cell.state is InstanceState.PROMOTED for cell in row.cells.values()):
            found.discard(HealthKind.NO_PRIMARY)  # only its address is down
        if found:
            worst = min(found, key=lambda kind: kind.rank)
            template = _OF_MEMBERS.get(worst, "") if row.has_members else ""
            if row.doubt is not None and worst in (HealthKind.NO_PRIMARY, HealthKind.SERVICE_DOWN):
                template = f"{{names}} {{is}} {row.doubt.predicate}"
            names.setdefault((worst, template), []).append(row.name)
    return [Trouble(kind, tuple(affected), text=template) for (kind, template), affected in names.items()]
