"""`corotui serve-metrics`: the ring as metrics of Prometheus."""

from __future__ import annotations

import argparse
import asyncio
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import aclosing, contextmanager, suppress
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
from corotui.ring.model import NodeView, Ring
from corotui.ring.pacemaker import Pacemaker, Standing
from corotui.ring.tools import ring_sequence


async def serve_metrics(args: argparse.Namespace, out: Output) -> int:
    """Serves metrics until it is interrupted. Returns the exit code."""
    if args.dashboard:
        out.block(Path(__file__).with_name("dashboard.json").read_text(encoding="utf-8").removesuffix("\n"))
        return exit_codes.DONE
    last: Ring | None = None
    async with open_workflow(args, out, show_waiting=True, evaluate=False) as workflow:
        with _served(workflow.state.cluster.name, lambda: last, *args.listen) as url, suppress(TimeoutError):
            out.document({"event": "listening", "url": url})
            out.info(f"The ring's metrics are at {url} until this is interrupted.")
            async with asyncio.timeout(args.duration), aclosing(watched_ring(workflow, args, out)) as changes:
                async for change in changes:
                    if isinstance(change, Ring):
                        last = change
    return exit_codes.DONE


@contextmanager
def _served(cluster: str, ring: Callable[[], Ring | None], host: str, port: int) -> Iterator[str]:
    """Answers each scrape, in a thread, with what `ring` returns at that moment. Yields the URL."""

    class RingCollector(Collector):
        """What the client library asks at each scrape."""

        def collect(self) -> Iterable[Metric]:
            seen = ring()
            return () if seen is None else ring_metrics(cluster, seen, now=time.time())

    registry = CollectorRegistry(auto_describe=False)
    registry.register(RingCollector())
    try:
        server, thread = start_http_server(port, host, registry)
    except OSError as error:
        next_step = "Choose another with --listen."
        raise WorkError(
            f"{host} port {port} cannot be listened on: {error}.", changed="", next_step=next_step
        ) from error
    try:
        yield f"http://{f'[{host}]' if ':' in host else host}:{server.server_port}/metrics"
    finally:
        server.shutdown()
        server.server_close()
        thread.join()


_MAX_PATHS: Final = 10_000
"""How many links between pairs of nodes have metrics: 32 nodes with 8 links have 7,936. `link_paths` counts all."""
_METRICS: Final = {
    "healthy": ("Whether the ring is exactly what the cluster directory says it must be.", ""),
    "nodes": ("Nodes that the ring must have, and members of its largest quorate part.", "type"),
    "findings": ("What is wrong with the ring, by the code of the finding.", "code severity"),
    "node_reachable": ("Whether the node answers over ssh.", "node"),
    "node_running": ("Whether corosync runs on the node and answers.", "node"),
    "node_answer_age_seconds": ("How long ago the node answered last.", "node"),
    "node_members": ("Members of the ring that the node is in.", "node"),
    "node_ring_sequence": ("Number of the node's ring, which grows each time it forms.", "node"),
    "retransmits": ("Messages sent again since corosync started on the node.", "node"),
    "token_losses": ("Lost tokens since corosync started on the node.", "node"),
    "quorate": ("Whether or not the cluster is quorate, as the node sees it.", "node"),
    "quorum_votes": ("Cluster quorum votes; one line per type.", "node type"),
    "member_votes": ("Votes of the node itself.", "node_id node local"),
    "qdevice_votes": ("Votes of the quorum device that the node counts.", "node"),
    "rings": ("The status of each link of a node; 1 means healthy, 0 means faulty.", "node_id node number"),
    "ring_errors": ("The number of faulty links of a node.", "node"),
    "link_paths": ("Ends of connections on a link, and those whose peer answers.", "link state"),
    "link_connected": ("Whether the peer answers the node on this link.", "node peer link"),
    "link_latency_seconds": ("Average round trip to the peer on this link.", "node peer link"),
    "link_mtu_bytes": ("MTU that was found to the peer on this link.", "node peer link"),
    "link_downs": ("How often this link went down since corosync started on the node.", "node peer link"),
    "pacemaker_maintenance_mode": ("Whether the whole cluster is in maintenance mode.", ""),
    "pacemaker_nodes": ("Nodes of Pacemaker, by their state.", "node type status"),
    "pacemaker_resources": (
        "Whether the resource runs on the node; 0 without a node for one that runs nowhere.",
        "resource node agent",
    ),
}
"""Metric, without "ha_cluster_" and "corosync_" -> what it says, and the names of its labels besides `cluster`."""
_COUNTERS: Final = ("retransmits", "token_losses", "link_downs")
Value = tuple[str, float | None, tuple[object, ...]]
"""The name of a metric, its value (None if it is not known), and the values of its labels."""


def ring_metrics(cluster: str, ring: Ring, *, now: float) -> Iterable[Metric]:
    """The metrics of a ring. A node that does not answer has only those that say so."""
    metrics = {}
    for name, (text, keys) in _METRICS.items():
        kind = CounterMetricFamily if name in _COUNTERS else GaugeMetricFamily
        owner = "" if name.startswith("pacemaker_") else "corosync_"
        metrics[name] = kind(f"ha_cluster_{owner}{name}", text, labels=["cluster", *keys.split()])
    state = ring.pacemaker
    above = _of_pacemaker(state) if state is not None and state.standing is Standing.KNOWN else ()
    for name, value, labels in (*_of_the_whole(ring), *_of_nodes(ring, now), *above):
        if value is not None:  # terminals show labels: no node may control one by its name
            metrics[name].add_metric([outgoing_line(str(label)) for label in (cluster, *labels)], value)
    return metrics.values()


def _of_the_whole(ring: Ring) -> Iterator[Value]:
    yield "healthy", ring.healthy, ()
    yield "nodes", ring.expected_count, ("expected",)
    yield "nodes", len(ring.members), ("member",)
    for labels, count in Counter((each.code, each.severity) for each in ring.findings).items():
        yield "findings", count, labels
    for link in ring.links:
        yield "link_paths", link.paths, (link.link, "all")
        yield "link_paths", link.connected, (link.link, "connected")


def _of_nodes(ring: Ring, now: float) -> Iterator[Value]:
    for view in ring.nodes:
        node = (view.name,)
        answers = view.running and not view.hung
        yield "node_reachable", view.reachable, node
        yield "node_answer_age_seconds", max(0.0, now - view.taken_at) if view.taken_at else None, node
        if view.reachable:
            yield "node_running", answers, node
            yield "quorate", view.quorate, node
        if view.reachable and answers:
            yield from _of_corosync(view)
            yield from _of_links(view, most=_MAX_PATHS // len(ring.nodes))


def _of_corosync(view: NodeView) -> Iterator[Value]:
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


def _of_links(view: NodeView, *, most: int) -> Iterator[Value]:
    faulty = {link.link for link in view.links if not link.connected}
    for number in dict.fromkeys(link.link for link in view.links):
        yield "rings", number not in faulty, (view.node_id or "", view.name, number)
    yield "ring_errors", len(faulty), (view.name,)
    for link in view.links[:most]:
        ends = (view.name, link.peer, link.link)
        yield "link_connected", link.connected, ends
        yield "link_downs", link.down_count, ends
        if link.connected:
            yield "link_latency_seconds", None if link.latency is None else link.latency / 1e6, ends
            yield "link_mtu_bytes", link.mtu, ends


def _of_pacemaker(state: Pacemaker) -> Iterator[Value]:
    yield "pacemaker_maintenance_mode", state.maintenance, ()
    for node in state.nodes:
        yield "pacemaker_nodes", 1, (node.name, "remote" if node.is_remote else "member", node.state)
    for resource in state.resources:
        for name in resource.nodes or ("",):
            yield "pacemaker_resources", bool(name), (resource.name, name, resource.agent)
