"""Cluster states of any size, split and broken in any way, for the ring's picture."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from corotui.cluster.model import Cluster, Node
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import DeviceView, LinkView, NodeView, Ring
from corotui.workflow.state import NodeStatus, WorkflowState
from tests.support import console_states
from tests.support.states import NOW


def names(first: int, last: int) -> tuple[str, ...]:
    return tuple(f"node{number}" for number in range(first, last + 1))


def make_ring(
    *sides: Sequence[str],
    dead: Sequence[str] = (),
    links: int = 1,
    down: Collection[tuple[int, str, str]] = (),
    device_side: int | None = None,
    has_device: bool = False,
) -> Ring:
    """Return the merged views of partitions. `down` has a link, a node, and the peer that the node reports as down."""
    everyone = sorted((*(name for side in sides for name in side), *dead), key=lambda name: (len(name), name))
    has_device = has_device or device_side is not None
    expected = len(everyone) + has_device
    views = {name: NodeView(name, reachable=False, taken_at=NOW - 42, error="no answer") for name in dead}
    for number, side in enumerate(sides):
        device_votes = int(number == device_side)
        for name in side:
            paths = [
                LinkView(link, peer, peer in side and (link, name, peer) not in down, latency=200, down_count=0)
                for link in range(links)
                for peer in everyone
                if peer != name
            ]
            device = DeviceView("10.77.0.9", "ffsplit", True, True, bool(device_votes), device_votes)
            views[name] = NodeView(
                name,
                True,
                NOW,
                "3.1.9",
                running=True,
                node_id=everyone.index(name) + 1,
                ring_id=f"{number + 1}.1a",
                quorate=2 * (len(side) + device_votes) > expected,
                members=tuple(side),
                links=tuple(paths),
                votes=1,
                expected_votes=expected,
                total_votes=len(side) + device_votes,
                quorum=expected // 2 + 1,
                device=device if has_device else None,
            )
    wanted = ExpectedRing(tuple(everyone), total_votes=expected, device_votes=int(has_device))
    return merge_views([views[name] for name in everyone], wanted)


def cut_off(link: int, name: str, peers: Sequence[str]) -> set[tuple[int, str, str]]:
    """Return the reports of a node that has lost one link, and those of its peers."""
    return {ends for peer in peers if peer != name for ends in ((link, name, peer), (link, peer, name))}


def state_of(ring: Ring) -> WorkflowState:
    """Return the state of a console that monitors this cluster."""
    nodes = tuple(Node(view.name, f"10.77.0.{number}") for number, view in enumerate(ring.nodes, 1))
    statuses = tuple(NodeStatus(node.name) for node in nodes)
    return replace(console_states.ring(), cluster=Cluster("db", nodes), nodes=statuses, ring=ring)
