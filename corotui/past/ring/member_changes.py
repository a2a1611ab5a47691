"""Lists who left and joined the cluster, from the intervals and disturbances of the ring. Pure.

An isolated node logs that all others have left, so the log of one node is not enough. Most changes come from the
absences, on which most nodes agree. The memberships add the changes that no majority has logged, such as a split into
equal halves. A start or a stop of corosync is a separate change only if no other node has noticed it.
"""

from collections import defaultdict, deque
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from enum import Enum, auto
from math import inf
from operator import attrgetter

from corotui.classes import dataclass
from corotui.past.ring.model import Disturbance, DisturbanceKind, Interval, IntervalKind, KnownCause, RingPast
from corotui.past.tolerances import LONGEST_LEAVE, SAME_CHANGE, SAME_TIME


class MemberChangeKind(Enum):
    """What has happened to some nodes."""

    LEFT = auto()
    LOST = auto()
    CRASHED = auto()
    SEPARATED = auto()
    """They kept running in another partition."""
    STOPPED = auto()
    RESET = auto()
    """All nodes had been down, and none was left to log that."""
    JOINED = auto()
    MERGED = auto()
    STARTED = auto()


_DEPARTURES = (MemberChangeKind.LEFT, MemberChangeKind.LOST, MemberChangeKind.CRASHED, MemberChangeKind.SEPARATED)
_ARRIVALS = (MemberChangeKind.JOINED, MemberChangeKind.MERGED)
_Origins = dict[Interval | None, list[str]]
"""The nodes of a membership by their previous one. None is a membership from before the logs."""


@dataclass(frozen=True, slots=True)
class MemberChange:
    """The same thing has happened to these nodes at the same time."""

    at: float
    kind: MemberChangeKind
    nodes: tuple[str, ...]


def member_changes(past: RingPast) -> list[MemberChange]:
    """Return the changes, oldest first."""
    rings = [interval for interval in past.intervals if interval.kind is IntervalKind.MEMBERSHIP]
    changes = list(_of_absences(past, rings))
    changes += list(_splits(past, rings, changes))
    changes += list(_joins(past, rings, changes))
    changes += list(_unnoticed(past, changes))
    return _combined(changes)


def has_quorum(past: RingPast, members: Sequence[str], at: float) -> bool | None:
    """True if one of the members had quorum at a time. None if the log of none of them covers it."""
    witnesses = {node for node in members if _is_observed(past, node, at)}
    if not witnesses:
        return None
    for interval in past.intervals:
        is_lasting = at < interval.until or (at == interval.until and not interval.has_ended)
        if interval.kind is IntervalKind.NO_QUORUM and interval.since <= at and is_lasting:
            witnesses -= set(interval.nodes)
    return bool(witnesses)


def is_down(past: RingPast, node: str, at: float) -> bool:
    """True if the node's corosync has logged nothing between a time and its next start."""
    return any(restart.seen_at < at < restart.at < inf for restart in past.restarts.get(node, ()))


def has_started(past: RingPast, node: str, since: float, until: float) -> bool:
    return any(since < restart.at <= until for restart in past.restarts.get(node, ()))


def _is_observed(past: RingPast, node: str, at: float) -> bool:
    return any(period.since <= at <= period.until for period in past.observed.get(node, ()))


def _of_absences(past: RingPast, rings: Sequence[Interval]) -> Iterator[MemberChange]:
    losses = [item for item in past.disturbances if item.kind is DisturbanceKind.TOKEN_LOST]
    for absence in past.disturbances:
        if absence.kind is not DisturbanceKind.ABSENCE:
            continue
        kind = _departure(past, rings, absence, losses)
        yield MemberChange(absence.at, kind, absence.nodes)
        if not absence.seconds:  # it lasts, or its return is not logged
            continue
        back_at = absence.at + absence.seconds
        is_merge = kind is MemberChangeKind.SEPARATED and not has_started(past, absence.nodes[0], absence.at, back_at)
        yield MemberChange(back_at, MemberChangeKind.MERGED if is_merge else MemberChangeKind.JOINED, absence.nodes)


def _departure(
    past: RingPast, rings: Sequence[Interval], absence: Disturbance, losses: Sequence[Disturbance]
) -> MemberChangeKind:
    node = absence.nodes[0]
    if absence.explained_by is KnownCause.CRASH:
        return MemberChangeKind.CRASHED
    # A failover test is planned too, but its node sends no leave message.
    if absence.is_planned and not any(loss.has_led_to(absence) for loss in losses):
        return MemberChangeKind.LEFT
    # A node that is cut off forms its own membership. So does one that has started again.
    back_at = absence.at + (absence.seconds or inf) - SAME_TIME
    for ring in rings:
        is_own = node in ring.nodes and abs(ring.since - absence.at) < SAME_CHANGE and ring.since < back_at
        if is_own and not _follows_start(past, node, ring):
            return MemberChangeKind.SEPARATED
    return MemberChangeKind.LOST


def _follows_start(past: RingPast, node: str, ring: Interval) -> bool:
    return has_started(past, node, ring.since - SAME_CHANGE, ring.since)


def _by_origin(rings: Sequence[Interval]) -> Iterator[tuple[Interval, _Origins]]:
    """Yield each membership with the memberships from which its nodes came."""
    previous: dict[str, Interval] = {}
    for ring in rings:
        origins: _Origins = defaultdict(list)
        for node in ring.nodes:
            origins[previous.get(node)].append(node)
            previous[node] = ring
        yield ring, origins


def _splits(past: RingPast, rings: Sequence[Interval], known: Sequence[MemberChange]) -> Iterator[MemberChange]:
    """Yield the sides of each split that are not absent, except the one that counts as the cluster."""
    successors: dict[Interval | None, list[Interval]] = defaultdict(list)
    for ring, origins in _by_origin(rings):
        old, nodes = next(iter(origins.items()))
        if len(origins) == 1 and not _follows_start(past, nodes[0], ring):  # a new daemon begins alone
            successors[old].append(ring)
    for following in successors.values():
        at = following[0].since
        sides = [ring for ring in following if ring.since - at < SAME_CHANGE]
        absent = {node for change in _near(known, _DEPARTURES, at, SAME_CHANGE) for node in change.nodes}
        remaining = [side for side in sides if absent.isdisjoint(side.nodes)]
        remaining.sort(key=lambda side: _precedence(past, side))
        for side in remaining[1:]:
            yield MemberChange(at, MemberChangeKind.SEPARATED, side.nodes)


def _precedence(past: RingPast, side: Interval) -> tuple[object, ...]:
    """The side with quorum is the cluster. Without one it is the largest, and of equal ones the first by name."""
    return (not has_quorum(past, side.nodes, side.since + SAME_TIME), -len(side.nodes), side.nodes)


def _joins(past: RingPast, rings: Sequence[Interval], known: Sequence[MemberChange]) -> Iterator[MemberChange]:
    """Yield the nodes that have entered a membership, unless an absence ends with that."""
    pending = deque(sorted(known, key=attrgetter("at")))
    away: set[str] = set()
    for ring, origins in _by_origin(rings):
        while pending and pending[0].at < ring.since - SAME_TIME:
            change = pending.popleft()
            away = away | set(change.nodes) if change.kind in _DEPARTURES else away - set(change.nodes)
        returned = {node for change in _near(known, _ARRIVALS, ring.since, SAME_TIME) for node in change.nodes}
        for old in _joining(origins, away):
            nodes = tuple(node for node in origins[old] if node not in returned)
            away -= set(nodes)
            if nodes and old is not None and _follows_start(past, nodes[0], old):
                yield MemberChange(ring.since, MemberChangeKind.JOINED, nodes)
            elif nodes:
                yield MemberChange(ring.since, MemberChangeKind.MERGED, nodes)


def _joining(origins: _Origins, away: Collection[str]) -> list[Interval | None]:
    """Return all origins but the cluster's. That one has not left. Of several, it is the largest, then the oldest."""

    def precedence(old: Interval | None) -> tuple[bool, int, float]:
        return origins[old][0] in away, -len(origins[old]), old.since if old else -inf

    return sorted(origins, key=precedence)[1:]


def _near(
    changes: Sequence[MemberChange], kinds: Sequence[MemberChangeKind], at: float, seconds: float
) -> list[MemberChange]:
    return [change for change in changes if change.kind in kinds and abs(change.at - at) < seconds]


def _unnoticed(past: RingPast, changes: Sequence[MemberChange]) -> Iterator[MemberChange]:
    """Yield the power cuts, the stops of the last nodes, and the starts of nodes that have found no cluster to join."""
    for item in past.disturbances:
        if item.kind is DisturbanceKind.ALL_DOWN:
            yield MemberChange(item.at, MemberChangeKind.RESET, item.nodes)
    for node, restarts in past.restarts.items():
        own = [change for change in changes if node in change.nodes]
        ends = {period.until for period in past.observed.get(node, ())}
        for restart in restarts:
            has_stopped = not restart.is_after_failure and restart.seen_at in ends
            if has_stopped and not _is_followed_by(own, _DEPARTURES, restart.seen_at):
                yield MemberChange(restart.seen_at, MemberChangeKind.STOPPED, (node,))
            if restart.at < inf and not _is_followed_by(own, _ARRIVALS, restart.at):
                yield MemberChange(restart.at, MemberChangeKind.STARTED, (node,))


def _is_followed_by(changes: Sequence[MemberChange], kinds: Sequence[MemberChangeKind], at: float) -> bool:
    return any(change.kind in kinds and -SAME_TIME < change.at - at < LONGEST_LEAVE for change in changes)


def _combined(changes: Sequence[MemberChange]) -> list[MemberChange]:
    """Return one change for the nodes that have left or joined in the same membership."""
    found: list[MemberChange] = []
    for change in sorted(changes, key=attrgetter("at")):
        last = found[-1] if found else None
        is_membership = change.kind in (*_DEPARTURES, *_ARRIVALS)
        if last is not None and is_membership and last.kind is change.kind and change.at - last.at < 0.1:
            found[-1] = replace(last, nodes=tuple(sorted({*last.nodes, *change.nodes})))
        else:
            found.append(change)
    return found
