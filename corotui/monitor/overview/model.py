"""The overview as one value: its nodes, its services, and the verdict."""

from collections.abc import Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.finding import Finding
from corotui.monitor.health import HealthKind
from corotui.monitor.model import Ring
from corotui.monitor.overview.grid import GridRow, grid_rows
from corotui.monitor.overview.nodes import OverviewNode, overview_nodes
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.monitor.verdict.model import UNREAD, Trouble, Verdict
from corotui.stack.pacemaker.fencing import failing_devices, fence_coverage
from corotui.stack.pacemaker.services import ServiceState


@dataclass(frozen=True, slots=True)
class Overview:
    """What an operator needs to know about a running cluster."""

    nodes: tuple[OverviewNode, ...]
    rows: tuple[GridRow, ...]
    verdict: Verdict
    unfenceable: tuple[str, ...] = ()
    """The Pacemaker names of the nodes that are known to have no usable fence device."""

    @property
    def troubles(self) -> tuple[Trouble, ...]:
        """Empty only if everything is known to work."""
        return self.verdict.troubles


EMPTY_OVERVIEW = Overview((), (), UNREAD)


class OverviewBuilder:
    """Builds overviews, and reuses the grid until it changes. A large cluster reports every second."""

    def __init__(self) -> None:
        self._ring: Ring | None = None
        self._diagnosis: Sequence[Finding] | None = None
        self._rows: tuple[GridRow, ...] = ()
        self._overview: Overview | None = None

    def build(self, ring: Ring, diagnosis: Sequence[Finding] | None = None) -> Overview:
        """Return the overview; see `cluster_verdict`. If nothing has changed, return the same object as before."""
        last = self._overview
        if last is not None and ring is self._ring and diagnosis is self._diagnosis:
            return last
        nodes = overview_nodes(ring)
        if last is not None and self._ring is not None and nodes == last.nodes and _has_same_services(ring, self._ring):
            unfenceable = last.unfenceable
        else:
            self._rows = grid_rows(ring, nodes)
            unfenceable = unfenceable_nodes(ring)
        verdict = cluster_verdict(ring, diagnosis)
        overview = Overview(nodes, _with_outages(self._rows, verdict), verdict, unfenceable)
        self._ring = ring
        self._diagnosis = diagnosis
        if last is not None and overview == last:
            return last
        self._overview = overview
        return overview


def make_overview(ring: Ring, diagnosis: Sequence[Finding] | None = None) -> Overview:
    """Return the overview of a cluster state."""
    return OverviewBuilder().build(ring, diagnosis)


def _with_outages(rows: tuple[GridRow, ...], verdict: Verdict) -> tuple[GridRow, ...]:
    """Return the rows in which a started service is down if the doctor has found that clients cannot use it."""
    down = {name for trouble in verdict.troubles if trouble.kind is HealthKind.SERVICE_DOWN for name in trouble.names}
    started = {row.name for row in rows if row.name in down and row.state in (ServiceState.UP, ServiceState.DEGRADED)}
    if not started:
        return rows
    return tuple(replace(row, state=ServiceState.DOWN) if row.name in started else row for row in rows)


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
