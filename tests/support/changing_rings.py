"""States of a three-node cluster, and helpers that turn them into events."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from corotui.monitor.events.tracker import ChangeTracker
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import LinkView, NodeView, Ring, RingEvent
from tests.support.ring_outputs import node_view

EXPECTED = ("node1", "node2", "node3")
REST = ("node1", "node2")
GONE = node_view("node3", running=False, error="corosync is not running")
TIMERS = {
    "runtime.config.totem.token": "1000",
    "runtime.config.totem.consensus": "1200",
    "runtime.config.totem.interface.0.knet_ping_interval": "250",
}
"""With these timers a membership forms within 5.3 s, and all ends of a link detect its loss within 0.5 s."""


def ring(*views: NodeView) -> Ring:
    return merge_views(views, ExpectedRing(EXPECTED))


def healthy_ring() -> Ring:
    return ring(*(node_view(name) for name in EXPECTED))


def without_node3(third: NodeView, *, token_losses: int = 1) -> Ring:
    rest = (node_view(name, REST, ring_id="1.d", down=("node3",), token_losses=token_losses) for name in REST)
    return ring(*rest, third)


def between(*rings: Ring) -> tuple[RingEvent, ...]:
    """Return the events between consecutive states, without delaying any event."""
    changes = ChangeTracker()
    return tuple(event for number, state in enumerate(rings) for event in changes.update(state, float(number)))


def outline(event: RingEvent) -> str:
    """Return the kind of an event and what it is about: "link-down 1 node3", "node-lost node2 node3 quorum-lost"."""
    fields = event.fields
    link = [] if fields.link is None else [str(fields.link)]
    nodes = fields.nodes or filter(None, [event.node])
    return " ".join([event.kind, *link, *nodes, *(event.kinds - {event.kind})])


def outlines(events: Iterable[RingEvent]) -> list[str]:
    return [outline(event) for event in events]


def linked(name: str, *down: tuple[int, str], **changes: Any) -> NodeView:
    """Return a view with two links to each peer. `down` lists the disconnected links as (number, peer)."""
    links = tuple(
        LinkView(link, peer, (link, peer) not in down, down_count=0)
        for link in (0, 1)
        for peer in EXPECTED
        if peer != name
    )
    view = replace(node_view(name), links=links, settings=TIMERS)
    return replace(view, **changes)
