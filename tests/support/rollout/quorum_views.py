"""Cluster states with one vote for each node."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from corotui.monitor.model import LinkView, NodeView, Ring
from tests.support.rollout.plan_builder import NAMES


def view(name: str, names: Sequence[str] = NAMES, /, **changes: Any) -> NodeView:  # Any: the fields of NodeView
    """Return the view of a node in a healthy cluster with one link and one vote per node."""
    healthy = NodeView(
        name=name,
        reachable=True,
        taken_at=1.0,
        running=True,
        ring_id="1.9",
        quorate=True,
        members=tuple(names),
        links=tuple(LinkView(0, peer, connected=True) for peer in names if peer != name),
        votes=1,
        expected_votes=len(names),
        total_votes=len(names),
        quorum=len(names) // 2 + 1,
        flags=("Quorate",),
    )
    return replace(healthy, **changes)


def ring_with(views: Sequence[NodeView], members: Sequence[str] | None = None, *, quorate: bool = True) -> Ring:
    """Return the cluster state for these node views."""
    if members is None:
        members = [node_view.name for node_view in views]
    names = tuple(members) if quorate else ()
    return Ring(True, quorate, len(views), names, tuple(views))


def healthy(names: Sequence[str] = NAMES, /, **changes: Any) -> Ring:  # Any: the fields of NodeView
    """Return a cluster in which every node reports the same state."""
    return ring_with([view(name, names, **changes) for name in names])
