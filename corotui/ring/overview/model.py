"""The overview as one value: its nodes, its services, and its troubles, worst first."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from corotui.cluster.finding import SEPARATE_RINGS, SPLIT_BRAIN, Severity
from corotui.pacemaker.services import ServiceState
from corotui.pacemaker.status import PacemakerStatus
from corotui.ring.model import Ring
from corotui.ring.overview.grid import GridRow, InstanceState, RowKind, grid_rows
from corotui.ring.overview.nodes import NodeCondition, OverviewNode, overview_nodes


class TroubleKind(Enum):
    """A fact that needs attention, from worst to least."""

    SPLIT = auto()
    NO_QUORUM = auto()
    ACTIVE_TWICE = auto()
    NO_PRIMARY = auto()
    SERVICE_DOWN = auto()
    PACEMAKER_STOPPED = auto()
    PMXCFS_FAILED = auto()
    NODE_FAILED = auto()
    NO_RESPONSE = auto()
    """This and all later kinds are warnings."""
    QUORUM_UNKNOWN = auto()
    COROSYNC_STOPPED = auto()
    SERVICE_UNKNOWN = auto()
    SERVICES_UNREAD = auto()
    CHANGE_UNFINISHED = auto()
    MAINTENANCE = auto()
    NO_FAILOVER = auto()
    NODE_UNAVAILABLE = auto()
    DEVICE_FAILED = auto()
    SERVICE_DEGRADED = auto()
    UNMANAGED = auto()
    LINK_DOWN = auto()
    NO_SSH = auto()
    OTHER = auto()
    """Only the findings describe the problem."""
    FAILED_EARLIER = auto()


@dataclass(frozen=True, slots=True)
class Trouble:
    """A fact that needs attention."""

    kind: TroubleKind
    names: tuple[str, ...] = ()
    """The affected services, nodes or link numbers."""
    condition: NodeCondition | None = None
    """The condition of the affected nodes."""

    @property
    def severity(self) -> Severity:
        """ERROR if something is known to be broken, otherwise WARNING."""
        return Severity.ERROR if self.kind.value < TroubleKind.NO_RESPONSE.value else Severity.WARNING


@dataclass(frozen=True, slots=True)
class Overview:
    """What an operator needs to know about a running cluster."""

    nodes: tuple[OverviewNode, ...]
    rows: tuple[GridRow, ...]
    troubles: tuple[Trouble, ...]
    """Empty only if everything is known to work."""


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
        if last is None or nodes != self._overview.nodes or not _has_same_services(ring, last):
            rows = grid_rows(ring, nodes)
        overview = Overview(nodes, rows, _troubles(ring, nodes, rows))
        self._ring = ring
        if overview != self._overview:
            self._overview = overview
        return self._overview


def make_overview(ring: Ring) -> Overview:
    """Return the overview of a cluster state."""
    return OverviewBuilder().build(ring)


def _has_same_services(ring: Ring, other: Ring) -> bool:
    is_same_pacemaker = ring.pacemaker is other.pacemaker and ring.cib is other.cib
    return is_same_pacemaker and ring.scheduler is other.scheduler and ring.ha is other.ha


def are_services_unread(ring: Ring) -> bool:
    """True if the cluster may have services whose state is not known, or not yet."""
    if ring.is_proxmox and (ring.ha is None or not ring.ha.is_current):
        return True
    if ring.pacemaker is None:
        return any(view.has_pacemaker and view.running for view in ring.nodes)
    return ring.pacemaker.is_unread


def _troubles(ring: Ring, nodes: Sequence[OverviewNode], rows: Sequence[GridRow]) -> tuple[Trouble, ...]:
    if not ring.any_reachable:
        return (Trouble(TroubleKind.NO_RESPONSE),)
    if not ring.quorate and not any(view.running for view in ring.nodes if view.reachable) and not ring.unheard:
        return (Trouble(TroubleKind.COROSYNC_STOPPED),)
    troubles = [*_cluster_troubles(ring), *_node_troubles(ring, nodes), *_service_troubles(ring, rows)]
    has_finding = any(finding.severity in (Severity.ERROR, Severity.WARNING) for finding in ring.findings)
    is_explained = any(trouble.kind is not TroubleKind.FAILED_EARLIER for trouble in troubles)
    if not is_explained and (has_finding or not ring.is_operational):
        troubles.append(Trouble(TroubleKind.OTHER))
    return tuple(sorted(troubles, key=lambda trouble: trouble.kind.value))


def _cluster_troubles(ring: Ring) -> Iterator[Trouble]:
    state = ring.pacemaker
    facts = {
        TroubleKind.SPLIT: any(finding.code in (SEPARATE_RINGS, SPLIT_BRAIN) for finding in ring.findings),
        TroubleKind.NO_QUORUM: not ring.quorate and not ring.unheard,
        TroubleKind.QUORUM_UNKNOWN: not ring.quorate and bool(ring.unheard),
        TroubleKind.PACEMAKER_STOPPED: state is not None and state.standing is PacemakerStatus.STOPPED,
        TroubleKind.PMXCFS_FAILED: ring.pmxcfs_severity is Severity.ERROR,
        TroubleKind.SERVICES_UNREAD: are_services_unread(ring),
        TroubleKind.CHANGE_UNFINISHED: ring.change is not None,
        TroubleKind.MAINTENANCE: state is not None and state.maintenance,
    }
    return (Trouble(kind) for kind, is_true in facts.items() if is_true)


def _node_troubles(ring: Ring, nodes: Sequence[OverviewNode]) -> Iterator[Trouble]:
    explained = [NodeCondition.NO_QUORUM, NodeCondition.SEPARATE]  # by a trouble of the whole cluster
    if ring.pacemaker is not None and ring.pacemaker.standing is PacemakerStatus.STOPPED:
        explained.append(NodeCondition.NO_PACEMAKER)
    if ring.pacemaker is not None and ring.pacemaker.maintenance:
        explained.append(NodeCondition.MAINTENANCE)
    for condition in NodeCondition:
        names = tuple(node.name for node in nodes if node.condition is condition)
        if names and condition.severity is not Severity.OK and condition not in explained:
            kind = TroubleKind.NODE_FAILED if condition.severity is Severity.ERROR else TroubleKind.NODE_UNAVAILABLE
            yield Trouble(kind, names, condition)
    members = [node for node in nodes if node.name in ring.members]
    if down := {link.link for node in members for link in node.links if link.connected < link.peers}:
        yield Trouble(TroubleKind.LINK_DOWN, tuple(map(str, sorted(down))))
    if unreachable := tuple(node.name for node in members if node.has_ssh_fault):
        yield Trouble(TroubleKind.NO_SSH, unreachable)


def _service_troubles(ring: Ring, rows: Sequence[GridRow]) -> Iterator[Trouble]:
    names: dict[TroubleKind, list[str]] = {}
    for row in rows:
        if kind := _row_trouble(row):
            names.setdefault(kind, []).append(row.name)
    state = ring.pacemaker
    if state is not None:
        names[TroubleKind.ACTIVE_TWICE] = [item.name for item in state.needed_resources if item.is_active_twice]
        if state.maintenance:
            names.pop(TroubleKind.UNMANAGED, None)
    return (Trouble(kind, tuple(affected)) for kind, affected in names.items() if affected)


def _row_trouble(row: GridRow) -> TroubleKind | None:
    states = {cell.state for cell in row.cells.values()}
    if row.kind is RowKind.FENCE_DEVICE:
        is_broken = bool(states & {InstanceState.FAILED, InstanceState.BLOCKED})
        if is_broken or (row.failures and row.state is ServiceState.DOWN):
            return TroubleKind.DEVICE_FAILED
    elif row.state is ServiceState.DOWN:
        lacks_primary = row.kind is RowKind.PROMOTABLE and InstanceState.PROMOTED not in states
        return TroubleKind.NO_PRIMARY if lacks_primary else TroubleKind.SERVICE_DOWN
    elif row.state is ServiceState.UNKNOWN:
        return TroubleKind.SERVICE_UNKNOWN
    elif row.successors == ():
        return TroubleKind.NO_FAILOVER
    elif row.state is ServiceState.DEGRADED:
        return TroubleKind.SERVICE_DEGRADED
    elif not row.is_managed and row.state is ServiceState.UP:
        return TroubleKind.UNMANAGED
    return TroubleKind.FAILED_EARLIER if row.failures else None
