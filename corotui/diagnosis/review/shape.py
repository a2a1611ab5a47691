"""The shape that the ring would have after a single failure. Pure."""

from dataclasses import replace

from corotui.diagnosis.review.model import Component, SingleFailure
from corotui.monitor.overview.nodes import NodeCondition, OverviewNode
from corotui.monitor.ring_shape import LinkShape, RingShape, RingSide, SideStanding


def shape_after(present: RingShape, failure: SingleFailure) -> RingShape:
    """Return the present shape with the membership that the review has predicted."""
    condition = NodeCondition.MEMBER if failure.keeps_quorum else NodeCondition.NO_QUORUM
    kept = tuple(OverviewNode(node.name, condition) for node in present.nodes if node.name in failure.survivors)
    lost = [OverviewNode(node.name, NodeCondition.LOST) for node in present.nodes if node.name not in failure.survivors]
    has_device_vote = present.partitions[0].has_device_vote and failure.component is not Component.DEVICE
    standing = SideStanding.QUORATE if failure.keeps_quorum else SideStanding.INQUORATE
    partitions = [RingSide(standing, kept, failure.votes, has_device_vote), RingSide(SideStanding.OUTSIDE, tuple(lost))]
    links = []
    for link in present.links:
        has_failed = failure.component is Component.LINK and str(link.number) == failure.subject
        links.append(LinkShape(link.number, is_down=True) if has_failed else link)
    votes = None
    if present.votes is not None and failure.votes is not None:
        votes = replace(present.votes, present=failure.votes, may_fail=None)
    remote = [
        replace(node, condition=NodeCondition.LOST) if node.name in failure.lost else node
        for node in present.remote_nodes
    ]
    return replace(
        present,
        partitions=tuple(partition for partition in partitions if partition.nodes),
        links=tuple(links),
        votes=votes,
        remote_nodes=tuple(remote),
    )
