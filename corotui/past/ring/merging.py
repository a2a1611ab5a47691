"""Merges two versions of the past, such as the history and a new read of the logs. Pure."""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import replace
from math import inf
from operator import attrgetter

from corotui.past.periods import Period, clipped, united
from corotui.past.ring.model import Disturbance, DisturbanceKind, Interval, IntervalKind, RingPast
from corotui.past.tolerances import SAME_CHANGE, SAME_TIME

_PROVISIONAL = (
    *(DisturbanceKind.TOKEN_LATE, DisturbanceKind.LINK_FAILURE, DisturbanceKind.RETRANSMITS),
    DisturbanceKind.QUORUM_LOST,
)
"""What may turn out to be a part of something else when more lines are read."""
_SERIES = (DisturbanceKind.REFORMING,)
"""What seems to begin later if its first lines are older than the read."""
_OF_MEMBERS = (DisturbanceKind.TOKEN_LOST, DisturbanceKind.ABSENCE, DisturbanceKind.QUORUM_LOST)
_AT = attrgetter("at")
_SINCE = attrgetter("since")


def merged_past(stored: RingPast, fresh: RingPast) -> RingPast:
    """Return the stored past with what monitoring or a read of the logs knows."""
    nodes = dict.fromkeys((*stored.observed, *fresh.observed))
    return RingPast(
        merged_disturbances(stored, fresh),
        {node: united((*stored.observed.get(node, ()), *fresh.observed.get(node, ()))) for node in nodes},
        tuple(sorted((*stored.readings, *fresh.readings), key=_AT)),
        tuple(sorted(dict.fromkeys((*stored.services, *fresh.services)), key=_AT)),
        stored.watched,
        fresh.timeout or stored.timeout,
        merged_intervals(stored.intervals, fresh.intervals),
        tuple(dict.fromkeys((*stored.outages, *fresh.outages))),
        fresh.restarts,
    )


def past_after(past: RingPast, oldest: float) -> RingPast:
    """Return the past without the disturbances, intervals and periods that had ended by a time."""
    return replace(
        past,
        disturbances=tuple(item for item in past.disturbances if is_open(item) or item.at >= oldest),
        observed={node: clipped(periods, oldest, inf) for node, periods in past.observed.items()},
        intervals=tuple(interval for interval in past.intervals if interval.until >= oldest),
    )


def merged_disturbances(earlier: RingPast, fresh: RingPast) -> tuple[Disturbance, ...]:
    """Return an earlier result, corrected by a fresh one.

    The fresh one may rest on fewer lines, because a node is unreachable or a reboot has erased its journal.
    """
    found = list(fresh.disturbances)
    unmatched = set(range(len(found)))
    observed = fresh.ring_observed
    kept = []
    for item in earlier.disturbances:
        position = _match(item, fresh.disturbances, unmatched)
        if position is not None:
            unmatched.remove(position)
            is_vaguer = _is_vaguer(found[position], item, fresh) and not _has_more_witnesses(fresh, earlier, item)
            if is_vaguer or _has_more_witnesses(earlier, fresh, item):
                found[position] = _with_end_of(item, found[position])
            found[position] = _with_explanation(found[position], item, fresh.disturbances[position])
        elif _witnesses(earlier, item.at) > _witnesses(fresh, item.at) and item.seconds:
            kept.append(item)
        elif not _is_refuted(item, fresh, observed) and not _is_one_sided(item, earlier, fresh):
            kept.append(_closed(item, observed))
    for position, item in enumerate(found):
        if position not in unmatched or not _is_one_sided(item, fresh, earlier):
            kept.append(item)
    return tuple(sorted(kept, key=_AT))


def _with_end_of(earlier: Disturbance, later: Disturbance) -> Disturbance:
    """Return the earlier version, with the end that only the later one shows. A missing line lengthens an absence."""
    has_earlier_return = earlier.kind is DisturbanceKind.ABSENCE and 0 < (later.seconds or 0) < (earlier.seconds or 0)
    if earlier.seconds is None or has_earlier_return:
        return replace(earlier, seconds=later.seconds)
    return earlier


def _with_explanation(item: Disturbance, earlier: Disturbance, later: Disturbance) -> Disturbance:
    """Only one node logs a crash or a request to fence, and only a monitor knows a diagnosis."""
    source = later if later.explained_by else earlier
    if source.explained_by is None:
        return item
    return replace(item, nodes=source.nodes, cause=source.cause, explained_by=source.explained_by)


def _has_more_witnesses(past: RingPast, other: RingPast, item: Disturbance) -> bool:
    return item.kind in _OF_MEMBERS and _witnesses(past, item.at) > _witnesses(other, item.at)


def _is_one_sided(item: Disturbance, source: RingPast, other: RingPast) -> bool:
    """A node that is cut off logs that all others have left. Only their logs correct that."""
    return item.kind is not DisturbanceKind.TOKEN_LOST and _has_more_witnesses(other, source, item)


def _witnesses(past: RingPast, at: float) -> set[str]:
    """Return the nodes that have logged a new membership at about a time."""
    first = bisect_left(past.intervals, at - SAME_CHANGE, key=_SINCE)
    near = past.intervals[first : bisect_left(past.intervals, at + SAME_CHANGE, key=_SINCE)]
    return {node for interval in near if interval.kind is IntervalKind.MEMBERSHIP for node in interval.nodes}


def _match(item: Disturbance, others: Sequence[Disturbance], unmatched: set[int]) -> int | None:
    latest = item.at + SAME_TIME
    if item.kind in _SERIES:
        latest += item.seconds or 0.0
    elif item.kind is DisturbanceKind.LINK_FAILURE:  # the nodes notice it up to one ping timeout apart
        latest += SAME_TIME
    for position in range(bisect_left(others, item.at - SAME_TIME, key=_AT), len(others)):
        other = others[position]
        if other.at > latest:
            break
        is_about_node = item.kind in (DisturbanceKind.PAUSE, DisturbanceKind.ABSENCE)
        if position in unmatched and other.kind is item.kind and (other.nodes == item.nodes or not is_about_node):
            return position
    return None


def _is_vaguer(later: Disturbance, earlier: Disturbance, fresh: RingPast) -> bool:
    """True if the fresh logs narrow the suspects down less, or lack the log of a suspect."""
    if earlier.kind is DisturbanceKind.QUORUM_LOST or not earlier.nodes:
        return False
    if not later.nodes or len(later.nodes) > len(earlier.nodes):
        return True
    return bool(earlier.seconds) and not _were_observed(earlier, fresh)


def _covers(periods: Iterable[Period], at: float) -> bool:
    return any(period.since <= at <= period.until for period in periods)


def _were_observed(item: Disturbance, fresh: RingPast) -> bool:
    return all(_covers(fresh.observed.get(node, ()), item.at) for node in item.nodes)


def _is_refuted(item: Disturbance, fresh: RingPast, observed: Sequence[Period]) -> bool:
    """True if the fresh logs would show the disturbance too."""
    if item.kind not in _PROVISIONAL or not _covers(observed, item.at):
        return False
    return not item.seconds or _were_observed(item, fresh)


def is_open(item: Disturbance) -> bool:
    """True if no end is known."""
    return item.seconds is None and item.kind not in (DisturbanceKind.TOKEN_LOST, DisturbanceKind.ALL_DOWN)


def _closed(item: Disturbance, observed: Sequence[Period]) -> Disturbance:
    """If no log shows the end of an absence or a link failure any more, it ended before the logs begin."""
    later = [part.since for part in observed if part.since > item.at]
    return replace(item, seconds=later[0] - item.at) if is_open(item) and later else item


def merged_intervals(earlier: Sequence[Interval], fresh: Sequence[Interval]) -> tuple[Interval, ...]:
    """Return both, with each fact once. Two intervals about the same subject are one fact if they overlap."""
    if not earlier or not fresh:
        return (*earlier, *fresh)
    by_subject: dict[object, list[Interval]] = defaultdict(list)
    for interval in sorted((*earlier, *fresh), key=_SINCE):
        is_ring = interval.kind is IntervalKind.MEMBERSHIP
        known = by_subject[interval.kind, interval.link, interval.ring, () if is_ring else interval.nodes]
        # The partitions of a split have rings with the same number, whereas a node or a path has one state.
        candidates = range(len(known)) if is_ring else range(len(known))[-1:]
        position = next((index for index in candidates if _is_same(known[index], interval)), None)
        if position is None:
            known.append(interval)
        else:
            known[position] = _union(known[position], interval)
    return tuple(sorted((interval for known in by_subject.values() for interval in known), key=_SINCE))


def _is_same(first: Interval, second: Interval) -> bool:
    if set(first.nodes).isdisjoint(second.nodes):
        return False
    if first.has_ended and second.has_onset:
        return second.since < first.until or second.since == first.since
    return second.since <= first.until + SAME_TIME


def _union(first: Interval, second: Interval) -> Interval:
    last = max(first, second, key=attrgetter("has_ended", "until"))
    nodes = tuple(sorted({*first.nodes, *second.nodes}))
    return replace(first, nodes=nodes, until=last.until, has_ended=last.has_ended)
