"""Decides whether an earlier observation is still about the present fault of its nodes. Pure."""

from collections.abc import Iterator

from corotui.cluster.extent import Extent, belongs_to, moment
from corotui.past.ring.model import DisturbanceKind, IntervalKind, RingPast
from corotui.past.tolerances import USUAL_TIMEOUT

_ONSETS = (DisturbanceKind.ABSENCE, DisturbanceKind.LINK_FAILURE)


def has_lasted(observed: Extent, past: RingPast) -> bool:
    """True if the nodes have not recovered since the observation began, and no other fault began after its end."""
    from_start = Extent(observed.since, subjects=observed.subjects)
    if any(belongs_to(recovery, from_start) for recovery in _recoveries(past)):
        return False
    # A fault is logged up to a token timeout and a consensus timeout after it began. The rest allows for the clocks.
    noticed_by = observed.until + 4 * (past.timeout or USUAL_TIMEOUT)
    afterwards = Extent(noticed_by, subjects=observed.subjects)
    return not any(belongs_to(onset, afterwards) for onset in _onsets(past))


def _recoveries(past: RingPast) -> Iterator[Extent]:
    """Yield each time at which a path or quorum came back, or a node entered a larger membership."""
    sizes: dict[str, int] = {}
    for interval in past.intervals:
        if interval.kind is not IntervalKind.MEMBERSHIP:
            if interval.has_ended:
                yield moment(interval.until, interval.nodes)
            continue
        size = len(interval.nodes)
        grown = [node for node in interval.nodes if size > sizes.get(node, 1)]
        if grown:
            yield moment(interval.since, grown)
        sizes.update(dict.fromkeys(interval.nodes, size))


def _onsets(past: RingPast) -> Iterator[Extent]:
    """Yield each time at which a node or a link failed. A node that is restarted alone shows only its membership."""
    for item in past.disturbances:
        if item.kind in _ONSETS:
            yield moment(item.at, item.nodes)
    for interval in past.intervals:
        if interval.kind is IntervalKind.MEMBERSHIP and len(interval.nodes) == 1:
            yield moment(interval.since, interval.nodes)
