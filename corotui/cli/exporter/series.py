"""Turns the state of a cluster into Prometheus metrics. Pure. An unknown value has no series."""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Final

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from corotui.classes import dataclass
from corotui.cluster.text import outgoing_line
from corotui.diagnosis.review.model import Review
from corotui.monitor.events.kinds import FROM_LOGS, EventKind
from corotui.monitor.health import HealthKind, HealthState
from corotui.monitor.model import NodeView, Ring
from corotui.monitor.overview.grid import guest_rows
from corotui.monitor.overview.nodes import overview_nodes
from corotui.monitor.quorum import critical_members
from corotui.monitor.services.check_result import CheckOutcome, shown_state
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.past.ring.model import DisturbanceKind, Stability, ring_sequence
from corotui.stack.facts.pmxcfs import PmxcfsState
from corotui.stack.pacemaker.replica import ReplicaState
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus

MAX_AGE: Final = 120.0
"""Seconds after which the last response of corosync, Pacemaker or Proxmox HA no longer counts as readable."""
_MAX_PATHS: Final = 10_000
"""The maximum number of (node, peer, link) series. 32 nodes with 8 links need 7,936. `link_paths` is not limited."""
_METRICS: Final = {
    "healthy": ("Whether the cluster is healthy and matches the cluster directory.", ""),
    "health_state": ("Whether the cluster is critical, faulty, unknown, degraded, at-risk or healthy.", "state"),
    "health_reasons": ("Number of reasons for the health state, by kind.", "kind"),
    "nodes": ("Number of expected nodes, and of members in the largest quorate partition.", "type"),
    "findings": ("Number of current findings, by code and severity.", "code severity"),
    "events": ("Cluster events since the exporter started, by kind and affected node.", "kind node"),
    "last_event_timestamp_seconds": ("Time of the node's last fencing, failed fencing or reboot.", "kind node"),
    "has_quorum": ("Whether a partition of the cluster has quorum.", ""),
    "critical_nodes": ("Number of members whose failure alone would make the cluster lose quorum.", ""),
    "member": ("Whether the node is a member of the quorate partition.", "node"),
    "node_reachable": ("Whether the node is reachable over SSH.", "node"),
    "node_running": ("Whether corosync is running and responding on the node.", "node"),
    "node_answer_age_seconds": ("Time since the last response from the node.", "node"),
    "node_members": ("Number of members in the node's partition.", "node"),
    "node_ring_sequence": ("Sequence number of the node's ring ID; increases with each new membership.", "node"),
    "retransmits": ("Messages retransmitted since corosync started on the node.", "node"),
    "unstable": ("Whether the last hour had an unexplained loss of the token or quorum, or repeated failures.", ""),
    "disturbances": ("Number of unplanned disturbances of the ring in the last hour, by kind.", "kind"),
    "observed_seconds": ("The part of the last hour for which corosync's log is known.", ""),
    "token_timeout_seconds": ("The token timeout that the nodes are running with.", ""),
    "token_wait_seconds": ("The longest wait for the token in the last hour that was logged or sampled.", ""),
    "node_pressure_ratio": (
        "Share of the last 10 s in which a task on the node waited for a resource.",
        "node resource",
    ),
    "node_steal_ratio": ("Share of the CPU time that the hypervisor withheld from the node.", "node"),
    "token_losses": ("Tokens lost since corosync started on the node.", "node"),
    "quorate": ("Whether the node's partition is quorate.", "node"),
    "quorum_votes": ("Expected votes, total votes and votes required for quorum, by type.", "node type"),
    "member_votes": ("Number of votes that the node contributes.", "node_id node local"),
    "qdevice_votes": ("Number of quorum device votes that the node counts.", "node"),
    "rings": ("State of each link of the node (1 is healthy, 0 is faulty).", "node_id node number"),
    "ring_errors": ("Number of faulty links on the node.", "node"),
    "link_paths": ("Number of node-to-peer paths on the link, in total and connected.", "link state"),
    "link_paths_down": ("Number of disconnected paths between members on the link.", "link"),
    "link_connected": ("Whether the node is connected to the peer on this link.", "node peer link"),
    "link_latency_seconds": ("Average round-trip time to the peer on this link.", "node peer link"),
    "link_mtu_bytes": ("Discovered path MTU to the peer on this link.", "node peer link"),
    "link_downs": ("Times this link has gone down since corosync started on the node.", "node peer link"),
    "pmxcfs_state": ("Whether Proxmox VE's /etc/pve is in this state on the node.", "node state"),
    "pmxcfs_conf_differs": ("Whether the node's corosync.conf differs from the one in /etc/pve.", "node"),
    "pacemaker_maintenance_mode": ("Whether Pacemaker is in maintenance mode.", ""),
    "pacemaker_nodes": ("Pacemaker nodes, by type and status.", "node type status"),
    "pacemaker_resources": (
        "Whether the resource is running on the node. A stopped resource has the value 0 and an empty node label.",
        "resource node agent",
    ),
    "pacemaker_service_state": ("Whether the service is up, degraded, down, disabled or unknown.", "service state"),
    "pacemaker_service_check": ("Whether the service's check has this outcome.", "service outcome"),
    "pacemaker_service_lacks_successor": ("Whether the service works, but no node could take over.", "service"),
    "pacemaker_service_nodes": ("The nodes on which the service's main resource works, by role.", "service node role"),
    "replica_state": ("Whether the instance is in-sync, behind, disconnected and so on.", "resource node state"),
    "replica_lag_bytes": ("Amount of the primary's data that the instance has not applied.", "resource node"),
    "replica_synchronous": ("Whether commits wait for the instance.", "resource node"),
    "pacemaker_running": ("Whether Pacemaker is running on at least one node.", ""),
    "proxmox_service_state": ("Whether the guest of Proxmox HA is up, down, disabled or unknown.", "service state"),
    "monitor_readable": ("Whether the exporter has current information from this source.", "source"),
    "review_success": ("Whether the last review reached all nodes and finished.", ""),
    "review_timestamp_seconds": ("Time at which the last review ended.", ""),
    "review_resilient": ("Whether the last review found no error that is not acknowledged.", ""),
    "review_findings": ("Number of findings of the last review that are not acknowledged.", "code severity node"),
}
"""Maps each metric name, without the prefix, to the metric's help text and label names (except `cluster`)."""
_COUNTERS: Final = ("events", "retransmits", "token_losses", "link_downs")
_OTHER_SUBSYSTEMS: Final = ("health_", "replica_", "pacemaker_", "pmxcfs_", "proxmox_", "monitor_", "review_")
Sample = tuple[str, float | None, tuple[object, ...]]
"""One sample of a metric: the metric name, the value (None if unknown) and the label values."""


@dataclass(frozen=True, slots=True)
class BackgroundResults:
    """What the exporter knows besides the current state of the cluster."""

    event_times: Mapping[tuple[EventKind, str], float] = frozendict()
    """The time of the last event that the logs show, by kind and node."""
    can_read_logs: bool | None = None
    """None until the logs have been queried."""
    review: Review | None = None
    """None if the last review failed, or if none has ended yet."""
    reviewed_at: float | None = None
    """When the last review ended, even if it failed."""


def ring_metrics(
    cluster: str,
    ring: Ring,
    *,
    now: float,
    events: Mapping[tuple[EventKind, str], int] | None = None,
    background: BackgroundResults | None = None,
) -> Iterable[Metric]:
    """Return the metrics for a cluster state. `events` has the number of events by kind and node.

    The last report of an unreachable node is not exported.
    """
    metrics = {}
    for name, (text, keys) in _METRICS.items():
        kind = CounterMetricFamily if name in _COUNTERS else GaugeMetricFamily
        subsystem = "" if name.startswith(_OTHER_SUBSYSTEMS) else "corosync_"
        metrics[name] = kind(f"ha_cluster_{subsystem}{name}", text, labels=["cluster", *keys.split()])
    samples = [
        *_cluster_samples(ring),
        *_quorum_samples(ring),
        *_node_samples(ring, now),
        *_readable_samples(ring, now),
        *_guest_samples(ring),
        *_check_samples(ring),
    ]
    if ring.pacemaker is not None:
        samples += _pacemaker_samples(ring.pacemaker, ring.failing_services)
    if ring.stability is not None:
        samples += _stability_samples(ring.stability)
    if events is not None:
        samples += _event_samples(ring, events)
    if background is not None:
        samples += _log_samples(background)
        samples += _review_samples(background)
    for name, value, labels in samples:
        if value is not None:  # labels are escaped, because they come from nodes and may be shown on a terminal
            metrics[name].add_metric([outgoing_line(str(label)) for label in (cluster, *labels)], value)
    return metrics.values()


def _cluster_samples(ring: Ring) -> Iterator[Sample]:
    verdict = cluster_verdict(ring)
    yield "healthy", verdict.healthy, ()
    for state in HealthState:
        yield "health_state", state is verdict.state, (state,)
    reasons = [problem.kind for problem in verdict.problems]
    # The alert `ClusterProbeFailed` is about the exporter's own connection, whatever the nodes can reach.
    reasons += [HealthKind.PROBE_FAILED for attempt in ring.clients.values() if attempt.doubt]
    for kind, count in Counter(reasons).items():
        yield "health_reasons", count, (kind,)
    yield "nodes", ring.expected_count, ("expected",)
    yield "nodes", len(ring.members), ("member",)
    for labels, count in Counter((finding.code, finding.severity) for finding in ring.findings).items():
        yield "findings", count, labels
    for link in ring.links:
        yield "link_paths", link.paths, (link.link, "all")
        yield "link_paths", link.connected, (link.link, "connected")


def _quorum_samples(ring: Ring) -> Iterator[Sample]:
    if ring.is_quorum_known:
        yield "has_quorum", ring.quorate, ()
    if not ring.quorate:
        return
    yield "critical_nodes", len(critical_members(ring)), ()
    down: Counter[int] = Counter()
    for view in ring.nodes:
        is_member = view.name in ring.members
        yield "member", is_member, (view.name,)
        if is_member and view.is_responding:
            for link in ring.links_of(view):
                down[link.link] += not link.connected
    for number, count in down.items():
        yield "link_paths_down", count, (number,)


def _stability_samples(stability: Stability) -> Iterator[Sample]:
    yield "token_timeout_seconds", stability.timers.timeout, ()
    yield "observed_seconds", sum(period.until - period.since for period in stability.observed), ()
    yield "token_wait_seconds", stability.longest_wait_seconds, ()
    if stability.observed or stability.is_unstable:
        yield "unstable", stability.is_unstable, ()
        for kind in DisturbanceKind:
            yield "disturbances", len(stability.unplanned(kind)), (kind,)


def _load_samples(view: NodeView) -> Iterator[Sample]:
    if view.load is None:
        return
    for resource, percent in (("cpu", view.load.cpu), ("memory", view.load.memory), ("io", view.load.io)):
        yield "node_pressure_ratio", None if percent is None else percent / 100, (view.name, resource)
    yield "node_steal_ratio", None if view.load.steal is None else view.load.steal / 100, (view.name,)


def _readable_samples(ring: Ring, now: float) -> Iterator[Sample]:
    oldest = now - MAX_AGE
    has_response = any(view.taken_at >= oldest for view in ring.nodes)
    yield "monitor_readable", has_response and ring.is_quorum_known, ("corosync",)
    state = ring.pacemaker
    if state is not None or any(view.has_pacemaker for view in ring.nodes):
        yield "monitor_readable", state is not None and not state.is_unread and state.taken_at >= oldest, ("pacemaker",)
    if ring.is_proxmox:
        ha = ring.ha
        yield "monitor_readable", ha is not None and ha.is_current and ha.taken_at >= oldest, ("proxmox-ha",)


def _event_samples(ring: Ring, events: Mapping[tuple[EventKind, str], int]) -> Iterator[Sample]:
    """Yield the event counters. Prometheus notices the first fencing only if its counter was exported as 0 before."""
    zeros = {(kind, view.name): 0 for kind in (*FROM_LOGS, EventKind.RESOURCE_PROMOTED) for view in ring.nodes}
    for labels, count in {**zeros, **events}.items():
        yield "events", count, labels


def _node_samples(ring: Ring, now: float) -> Iterator[Sample]:
    for view in ring.nodes:
        node = (view.name,)
        is_responding = view.running and not view.hung
        yield "node_reachable", view.reachable, node
        yield "node_answer_age_seconds", max(0.0, now - view.taken_at) if view.taken_at else None, node
        if view.reachable:
            yield "node_running", is_responding, node
            yield "quorate", view.quorate, node
            yield from _pmxcfs_samples(view)
            yield from _load_samples(view)
        if view.reachable and is_responding:
            yield from _corosync_samples(view)
            yield from _link_samples(view, limit=_MAX_PATHS // len(ring.nodes))


def _pmxcfs_samples(view: NodeView) -> Iterator[Sample]:
    if view.pmxcfs is None:
        return
    for state in PmxcfsState:
        yield "pmxcfs_state", view.pmxcfs.state is state, (view.name, state.value)
    yield "pmxcfs_conf_differs", view.pmxcfs.conf_differs if view.pmxcfs.conf_sha256 else None, (view.name,)


def _corosync_samples(view: NodeView) -> Iterator[Sample]:
    node = (view.name,)
    yield "node_members", len(view.members), node
    yield "node_ring_sequence", ring_sequence(view.ring_id), node
    yield "retransmits", view.retransmits, node
    yield "token_losses", view.token_losses, node
    yield "quorum_votes", view.expected_votes, (*node, "expected_votes")
    yield "quorum_votes", view.total_votes, (*node, "total_votes")
    yield "quorum_votes", view.quorum, (*node, "quorum")
    yield "member_votes", view.votes, (view.node_id or "", *node, "true")
    if view.device is not None:
        yield "qdevice_votes", view.device.votes or 0, node


def _link_samples(view: NodeView, *, limit: int) -> Iterator[Sample]:
    faulty = {link.link for link in view.links if not link.connected}
    for number in dict.fromkeys(link.link for link in view.links):
        yield "rings", number not in faulty, (view.node_id or "", view.name, number)
    yield "ring_errors", len(faulty), (view.name,)
    for link in view.links[:limit]:
        ends = (view.name, link.peer, link.link)
        yield "link_connected", link.connected, ends
        yield "link_downs", link.down_count, ends
        if link.connected:
            yield "link_latency_seconds", None if link.latency is None else link.latency / 1e6, ends
            yield "link_mtu_bytes", link.mtu, ends


def _pacemaker_samples(state: Pacemaker, failing: Collection[str]) -> Iterator[Sample]:
    if state.standing in (PacemakerStatus.KNOWN, PacemakerStatus.STARTING, PacemakerStatus.STOPPED):
        yield "pacemaker_running", state.standing is not PacemakerStatus.STOPPED, ()
    if state.standing is not PacemakerStatus.KNOWN:
        return
    yield "pacemaker_maintenance_mode", state.maintenance, ()
    for node in state.nodes:
        yield "pacemaker_nodes", 1, (node.name, "remote" if node.is_remote else "member", node.state)
    yield from _service_samples(state, failing)
    for resource in state.resources:
        for name in resource.nodes or ("",):
            yield "pacemaker_resources", bool(name), (resource.name, name, resource.agent)


def _replica_samples(resource: Resource) -> Iterator[Sample]:
    for node, replica in resource.replicas.items():
        if replica.state is ReplicaState.UNKNOWN and not replica.is_unanswered:
            continue  # corotui cannot query this software, which must not raise an alert
        for state in ReplicaState:
            yield "replica_state", state is replica.state, (resource.name, node, state)
        yield "replica_lag_bytes", replica.lag_bytes, (resource.name, node)
        yield "replica_synchronous", replica.commits_wait, (resource.name, node)


def _service_samples(state: Pacemaker, failing: Collection[str]) -> Iterator[Sample]:
    for resource in state.service_resources:
        yield from _replica_samples(resource)
    for service in state.services:
        yield from _state_samples("pacemaker_service_state", service.name, shown_state(service, failing))
        if not service.is_working:
            continue
        main = service.main
        for node in main.working:
            role = "promoted" if node in main.promoted else "started"
            yield "pacemaker_service_nodes", 1, (service.name, node, role)
        is_probed = all(resource.is_probed for resource in service.resources)
        if not state.is_unread and (is_probed or service.lacks_successor):
            yield "pacemaker_service_lacks_successor", service.lacks_successor, (service.name,)


def _check_samples(ring: Ring) -> Iterator[Sample]:
    for result in ring.checks:
        for outcome in CheckOutcome:
            yield "pacemaker_service_check", outcome is result.outcome, (result.service, outcome)


def _guest_samples(ring: Ring) -> Iterator[Sample]:
    if ring.ha is not None and ring.ha.is_current:
        for row in guest_rows(ring.ha, overview_nodes(ring)):
            yield from _state_samples("proxmox_service_state", row.name, row.state)


def _state_samples(metric: str, service: str, current: ServiceState) -> Iterator[Sample]:
    for state in ServiceState:
        yield metric, state is current, (service, state.value)


def _log_samples(background: BackgroundResults) -> Iterator[Sample]:
    yield "monitor_readable", background.can_read_logs, ("logs",)
    for labels, at in background.event_times.items():
        yield "last_event_timestamp_seconds", at, labels


def _review_samples(background: BackgroundResults) -> Iterator[Sample]:
    if background.reviewed_at is None:
        return
    review = background.review
    is_complete = review is not None and not review.unreachable
    yield "review_timestamp_seconds", background.reviewed_at, ()
    yield "review_success", is_complete, ()
    if review is None:
        return
    if is_complete or not review.is_resilient:
        yield "review_resilient", review.is_resilient, ()
    for labels, count in Counter((item.code, item.severity, item.node or "") for item in review.findings).items():
        yield "review_findings", count, labels
