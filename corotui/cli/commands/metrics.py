"""`corotui serve-metrics`: exports the cluster state as Prometheus metrics."""

from __future__ import annotations

import argparse
import asyncio
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import aclosing, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Final

from prometheus_client import CollectorRegistry, start_http_server
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from corotui.cli import exit_codes
from corotui.cli.commands.ring import watched_ring
from corotui.cli.output import Output
from corotui.cli.session import open_workflow
from corotui.cluster.text import outgoing_line
from corotui.errors import WorkError
from corotui.facts.pmxcfs import PmxcfsState
from corotui.pacemaker.services import ServiceState
from corotui.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.ring.event_kinds import FROM_LOGS, EventKind
from corotui.ring.model import NodeView, Ring
from corotui.ring.tools import ring_sequence


async def serve_metrics(args: argparse.Namespace, out: Output) -> int:
    """Serve metrics until interrupted, or print the Grafana dashboard."""
    if args.dashboard:
        out.block(Path(__file__).with_name("dashboard.json").read_text(encoding="utf-8").removesuffix("\n"))
        return exit_codes.DONE
    last: Ring | None = None
    counts: Counter[tuple[EventKind, str]] = Counter()

    def collect(cluster: str) -> Iterable[Metric]:
        # The server's thread calls this function, so it works on a copy of the counts.
        return () if last is None else ring_metrics(cluster, last, now=time.time(), events=dict(counts))

    async with open_workflow(args, out, show_waiting=True, evaluate=False) as workflow:
        with (
            _metrics_server(partial(collect, workflow.state.cluster.name), *args.listen) as url,
            suppress(TimeoutError),
        ):
            out.document({"event": "listening", "url": url})
            out.info(f"Serving metrics at {url} (press Ctrl+C to stop).")
            async with asyncio.timeout(args.duration), aclosing(watched_ring(workflow, args, out)) as changes:
                async for change in changes:
                    if isinstance(change, Ring):
                        last = change
                    else:
                        counts[change.kind, change.node or ""] += 1
    return exit_codes.DONE


@contextmanager
def _metrics_server(metrics: Callable[[], Iterable[Metric]], host: str, port: int) -> Iterator[str]:
    """Run an HTTP server in a thread and yield its URL. Each scrape calls `metrics`."""

    class RingCollector(Collector):
        """The collector that the Prometheus client library calls to get the metrics for each scrape."""

        def collect(self) -> Iterable[Metric]:
            return metrics()

    registry = CollectorRegistry(auto_describe=False)
    registry.register(RingCollector())
    try:
        server, thread = start_http_server(port, host, registry)
    except OSError as error:
        next_step = "Use --listen to choose another address or port."
        raise WorkError(f"Cannot listen on {host} port {port}: {error}.", changed="", next_step=next_step) from error
    try:
        url_host = f"[{host}]" if ":" in host else host
        yield f"http://{url_host}:{server.server_port}/metrics"
    finally:
        server.shutdown()
        server.server_close()
        thread.join()


_MAX_PATHS: Final = 10_000
"""The maximum number of (node, peer, link) series. 32 nodes with 8 links need 7,936. `link_paths` is not limited."""
_METRICS: Final = {
    "healthy": ("Whether the cluster is healthy and matches the cluster directory.", ""),
    "nodes": ("Number of expected nodes, and of members in the largest quorate partition.", "type"),
    "findings": ("Number of current findings, by code and severity.", "code severity"),
    "events": ("Cluster events since the exporter started, by kind and affected node.", "kind node"),
    "node_reachable": ("Whether the node is reachable over SSH.", "node"),
    "node_running": ("Whether corosync is running and responding on the node.", "node"),
    "node_answer_age_seconds": ("Time since the last response from the node.", "node"),
    "node_members": ("Number of members in the node's partition.", "node"),
    "node_ring_sequence": ("Sequence number of the node's ring ID; increases with each new membership.", "node"),
    "retransmits": ("Messages retransmitted since corosync started on the node.", "node"),
    "token_losses": ("Tokens lost since corosync started on the node.", "node"),
    "quorate": ("Whether the node's partition is quorate.", "node"),
    "quorum_votes": ("Expected votes, total votes and votes required for quorum, by type.", "node type"),
    "member_votes": ("Number of votes that the node contributes.", "node_id node local"),
    "qdevice_votes": ("Number of quorum device votes that the node counts.", "node"),
    "rings": ("State of each link of the node (1 is healthy, 0 is faulty).", "node_id node number"),
    "ring_errors": ("Number of faulty links on the node.", "node"),
    "link_paths": ("Number of node-to-peer paths on the link, in total and connected.", "link state"),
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
}
"""Maps each metric name, without the prefix, to the metric's help text and label names (except `cluster`)."""
_COUNTERS: Final = ("events", "retransmits", "token_losses", "link_downs")
Sample = tuple[str, float | None, tuple[object, ...]]
"""One sample of a metric: the metric name, the value (None if unknown) and the label values."""


def ring_metrics(
    cluster: str, ring: Ring, *, now: float, events: Mapping[tuple[EventKind, str], int] | None = None
) -> Iterable[Metric]:
    """Return the metrics for a cluster state. `events` has the number of events by kind and node.

    For an unreachable node, only its reachability and the age of its last response are exported.
    """
    metrics = {}
    for name, (text, keys) in _METRICS.items():
        kind = CounterMetricFamily if name in _COUNTERS else GaugeMetricFamily
        subsystem = "" if name.startswith(("pacemaker_", "pmxcfs_")) else "corosync_"
        metrics[name] = kind(f"ha_cluster_{subsystem}{name}", text, labels=["cluster", *keys.split()])
    state = ring.pacemaker
    pacemaker = _pacemaker_samples(state) if state is not None and state.standing is PacemakerStatus.KNOWN else ()
    counters = () if events is None else _event_samples(ring, events)
    for name, value, labels in (*_cluster_samples(ring), *_node_samples(ring, now), *pacemaker, *counters):
        if value is not None:  # labels are escaped, because they come from nodes and may be shown on a terminal
            metrics[name].add_metric([outgoing_line(str(label)) for label in (cluster, *labels)], value)
    return metrics.values()


def _cluster_samples(ring: Ring) -> Iterator[Sample]:
    yield "healthy", ring.is_healthy_for_programs, ()
    yield "nodes", ring.expected_count, ("expected",)
    yield "nodes", len(ring.members), ("member",)
    for labels, count in Counter((finding.code, finding.severity) for finding in ring.findings).items():
        yield "findings", count, labels
    for link in ring.links:
        yield "link_paths", link.paths, (link.link, "all")
        yield "link_paths", link.connected, (link.link, "connected")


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


def _pacemaker_samples(state: Pacemaker) -> Iterator[Sample]:
    yield "pacemaker_maintenance_mode", state.maintenance, ()
    for node in state.nodes:
        yield "pacemaker_nodes", 1, (node.name, "remote" if node.is_remote else "member", node.state)
    for service in state.services:
        for value in ServiceState:
            yield "pacemaker_service_state", service.state is value, (service.name, value.value)
    for resource in state.resources:
        for name in resource.nodes or ("",):
            yield "pacemaker_resources", bool(name), (resource.name, name, resource.agent)
