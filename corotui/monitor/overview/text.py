"""Describes the votes of a cluster."""

from corotui.monitor.model import NodeView, Ring


def voting_view(ring: Ring) -> NodeView | None:
    """Return the cluster state as seen by a member that reports vote counts, or None if no member reports them."""
    members = ring.members or [view.name for view in ring.nodes if view.reachable]
    return next((view for view in ring.nodes if view.quorum is not None and view.name in members), None)


def describe_votes(ring: Ring) -> list[str]:
    """Return a list with one line that summarizes the votes, or an empty list if no member reports votes."""
    view = voting_view(ring)
    return [] if view is None else [f"{view.total_votes} of {view.expected_votes} votes, {view.quorum} needed"]
