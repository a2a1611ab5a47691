"""Finds what affects the whole cluster: losses of quorum, total outages, and a ring that keeps re-forming. Pure."""

from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from math import inf
from operator import attrgetter

from corotui.cluster.extent import belongs_to, lasting, moment
from corotui.logs.kinds import LogKind
from corotui.past.periods import Period, series_in, united, without
from corotui.past.ring.lines import RingLines
from corotui.past.ring.model import Disturbance, DisturbanceKind, Interval, IntervalKind
from corotui.past.tolerances import SLACK
lazy from corotui.past.ring.model import Restart

_SERIES_GAP = 60.0  # seconds between two memberships of one series
_RINGS_PER_NODE = 5
"""A restart forms up to three memberships, so that a rolling change stays below this."""
_FEWEST_RINGS = 20
_RINGS_PER_LOSS = 4
_RINGS_PER_STOP = 2  # the node leaves, and joins again
_SHORTEST_RUN = 30.0  # seconds; a corosync that stops sooner after its start may be in a loop
_RUN_KINDS = (LogKind.COROSYNC_STARTED, LogKind.COROSYNC_STOPPING)
_SINCE = attrgetter("since")


def quorum_losses(lines: RingLines, intervals: Sequence[Interval]) -> Iterator[Disturbance]:
    """Yield the periods that began with a logged loss of quorum, and in which no logged membership had quorum."""
    lacking = [interval for interval in intervals if interval.kind is IntervalKind.NO_QUORUM]
    rings = [interval for interval in intervals if interval.kind is IntervalKind.MEMBERSHIP]
    for episode in united(Period(interval.since, interval.until) for interval in lacking):
        own = lacking[bisect_left(lacking, episode.since, key=_SINCE) : bisect_left(lacking, episode.until, key=_SINCE)]
        if not any(interval.has_onset for interval in own):
            continue
        quorate = [part for ring in rings if _overlaps(ring, episode) for part in _quorate_parts(ring, own)]
        for period in without([episode], quorate):
            affected = [interval for interval in own if _overlaps(interval, period)]
            onsets = [item.since for item in affected if item.has_onset and item.since > period.since - SLACK]
            if not onsets:
                continue
            # A member may leave the last quorate ring some time before the others notice.
            lost = Period(max(period.since, min(onsets)), period.until)
            # The majority forms its membership a little later than a node that is cut off.
            is_handover = period != episode and lost.until - lost.since < lines.timeout(lost.since)
            if not is_handover:
                yield _quorum_loss(lines, lost, affected)


def _overlaps(interval: Interval, period: Period) -> bool:
    return interval.since < period.until and interval.until > period.since


def _quorate_parts(ring: Interval, lacking: Sequence[Interval]) -> list[Period]:
    of_members = [Period(item.since, item.until) for item in lacking if item.nodes[0] in ring.nodes]
    parts = without([Period(ring.since, ring.until)], of_members)
    return [part for part in parts if part.until - part.since > SLACK or not of_members]


def _quorum_loss(lines: RingLines, period: Period, affected: Sequence[Interval]) -> Disturbance:
    last = max(affected, key=attrgetter("until"))
    has_ended = last.has_ended or last.until > period.until
    seconds = round(period.until - period.since, 2) if has_ended else None
    nodes = tuple(sorted({interval.nodes[0] for interval in affected}))
    is_majority = 2 * len(nodes) > len(lines.setup.names)
    return Disturbance(DisturbanceKind.QUORUM_LOST, period.since, seconds, () if is_majority else nodes)


def total_outages(
    lines: RingLines, restarts: Mapping[str, Sequence[Restart]], disturbances: Sequence[Disturbance]
) -> Iterator[Disturbance]:
    """Yield each first start after a failure that no node was left to log. `restarts` has the nodes with a log.

    A running node would have logged something about a starting one.
    """
    if 2 * len(restarts) <= len(lines.setup.names):
        return
    nodes = tuple(sorted(restarts)) if len(restarts) < len(lines.setup.names) else ()
    for at in {restart.at for own in restarts.values() for restart in own} - {inf}:
        awaited = {}
        for node, own in restarts.items():
            position = bisect_left(own, at, key=attrgetter("at"))
            if position < len(own) and own[position].seen_at < at:
                awaited[node] = own[position]
        if len(awaited) < len(restarts):
            continue
        if any(_has_failed_unseen(node, restart, at, disturbances) for node, restart in awaited.items()):
            yield Disturbance(DisturbanceKind.ALL_DOWN, at, nodes=nodes)


def _has_failed_unseen(node: str, restart: Restart, until: float, disturbances: Sequence[Disturbance]) -> bool:
    """False for a node whose loss the others have logged, and which stayed down while they were stopped."""
    if not restart.is_after_failure:
        return False
    down = lasting(restart.seen_at, until, [node])
    absences = (item for item in disturbances if item.kind is DisturbanceKind.ABSENCE)
    return not any(belongs_to(moment(absence.at, absence.nodes), down) for absence in absences)


def reformings(lines: RingLines, losses: Sequence[Disturbance]) -> Iterator[Disturbance]:
    """Yield each series of more memberships than its token losses, its stops and a restart of every node explain."""
    first_logged: dict[object, float] = {}
    for event in lines.find(LogKind.MEMBERSHIP):
        if event.ring and not _is_own_start(lines, event.node, event.at):
            first_logged.setdefault(event.ring, event.at)
    times = sorted(first_logged.values())
    fewest = max(_FEWEST_RINGS, _RINGS_PER_NODE * len(lines.setup.names))
    for series in series_in(times, _SERIES_GAP):
        since = series[0]
        until = series[-1]
        explained = _RINGS_PER_LOSS * sum(since - _SERIES_GAP <= loss.at <= until for loss in losses)
        explained += _RINGS_PER_STOP * _count_deliberate_stops(lines, since - SLACK, until)
        if len(series) - explained >= fewest:
            yield Disturbance(DisturbanceKind.REFORMING, since, round(until - since, 2))


def _count_deliberate_stops(lines: RingLines, since: float, until: float) -> int:
    """A node with an outdated corosync.conf also stops in an orderly way, but directly after it has joined."""
    count = 0
    for stop in lines.find(LogKind.COROSYNC_STOPPING, since, until):
        # corosync can log two lines for one stop.
        earlier = lines.find(None, stop.at - _SHORTEST_RUN, stop.at, stop.node)
        if not any(event is not stop and event.kind in _RUN_KINDS for event in earlier):
            count += 1
    return count


def _is_own_start(lines: RingLines, node: str, at: float) -> bool:
    """True for the membership that a starting corosync forms alone. It disturbs no other node."""
    earlier = lines.find(LogKind.MEMBERSHIP, at - _SERIES_GAP, at, node)[:-1]
    since = earlier[-1].at if earlier else at - _SERIES_GAP
    return bool(lines.find(LogKind.COROSYNC_STARTED, since, at, node))
