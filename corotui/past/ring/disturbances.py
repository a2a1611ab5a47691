"""Turns the log events of all nodes into disturbances, so that each appears once. Pure."""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from math import inf
from operator import attrgetter

from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.periods import series_in
from corotui.past.ring.explanations import KnownEvents
from corotui.past.ring.lines import RingLines
from corotui.past.ring.model import Disturbance, DisturbanceCause, DisturbanceKind, Interval
from corotui.past.ring.suspects import departed_nodes, paused_nodes, with_suspects
from corotui.past.ring.whole_cluster import quorum_losses, reformings
from corotui.past.tolerances import CLOCK_SKEW, SLACK, noticed_within

_SAME_RING = 3600.0  # seconds; a paused node notices the loss only when it runs again
_BURST_GAP = 25.0  # seconds between the lines of one burst, of which a node sends one for each 10 s
_OVERLAPPING = 5  # the most losses that can last at the same time, in different partitions
_AT = attrgetter("at")


def find_disturbances(lines: RingLines, intervals: Sequence[Interval]) -> tuple[Disturbance, ...]:
    """Return the disturbances, oldest first."""
    losses = token_losses(lines)
    absences = list(_absences(lines, losses))
    found = [*losses, *_late_tokens(lines, losses), *_pauses(lines)]
    found += [failure for failure, _ in _link_failures(lines, losses, absences)]
    found += _bursts(lines)
    known = KnownEvents(lines, losses)
    explained = [known.explain(item) for item in (*found, *absences)]
    inquorate = [known.explain_quorum_loss(loss, explained) for loss in quorum_losses(lines, intervals)]
    return tuple(sorted((*explained, *inquorate, *reformings(lines, losses)), key=_AT))


def _simultaneous(events: Iterable[LogEvent], seconds: Callable[[float], float]) -> Iterator[list[LogEvent]]:
    """Yield the groups of events that are within `seconds(at)` of their first. No node logs an event twice."""
    group: list[LogEvent] = []
    seen: set[object] = set()
    for event in events:
        key = (event.node, event.node_id, event.link)
        if group and (event.at - group[0].at > seconds(event.at) or key in seen):
            yield group
            group = []
            seen = set()
        group.append(event)
        seen.add(key)
    if group:
        yield group


# Tokens


def token_losses(lines: RingLines) -> list[Disturbance]:
    """Return each loss of the token with its suspects, oldest first. The monitor and the incidents both use this."""
    return [_loss(lines, group) for group in _loss_groups(lines)]


def _loss_groups(lines: RingLines) -> list[list[LogEvent]]:
    groups: list[list[LogEvent]] = []
    for event in lines.find(LogKind.TOKEN_LOST):
        for group in reversed(groups[-_OVERLAPPING:]):
            if all(other.node != event.node for other in group) and _is_same_loss(lines, group[0], event):
                group.append(event)
                break
        else:
            groups.append([event])
    return groups


def _is_same_loss(lines: RingLines, first: LogEvent, other: LogEvent) -> bool:
    """A membership loses its token at most once. Its ID is more reliable than the clocks, but may not be logged."""
    lost = [lines.before(LogKind.MEMBERSHIP, event) for event in (first, other)]
    formed = [lines.after(LogKind.MEMBERSHIP, event) for event in (first, other)]
    # A new membership cannot form and lose its token that soon, so one of the logs then lacks a line.
    if lost[0] and lost[1] and lost[0].ring and other.at - first.at >= lines.timeout(first.at):
        return lost[0].ring == lost[1].ring and other.at - first.at < _SAME_RING
    if formed[0] and formed[1] and formed[0].ring and formed[0].ring == formed[1].ring:
        return True
    pauses = lines.find(LogKind.PAUSE, other.at - SLACK, other.at + SLACK, other.node)
    paused_at = min((pause.at - (pause.seconds or 0.0) for pause in pauses), default=other.at)
    return paused_at - first.at < lines.timeout(first.at)


def _loss(lines: RingLines, group: Sequence[LogEvent]) -> Disturbance:
    first = group[0]
    timeout = lines.timeout(first.at)
    since = first.at - timeout
    formed = lines.after(LogKind.MEMBERSHIP, first)
    if formed is not None and any(lines.name(node_id) == first.node for node_id in formed.joined):
        formed = None  # this membership is from the next start of corosync
    seconds = None if formed is None else round(formed.at - since, 2)
    loss = Disturbance(DisturbanceKind.TOKEN_LOST, first.at, seconds, timeout=lines.known_timeout(first.at))
    until = first.at + SLACK if formed is None else formed.at
    memberships = lines.find(LogKind.MEMBERSHIP, first.at, until + SLACK)
    failures = lines.find(LogKind.LINK_DOWN, since - SLACK / 2, min(until, first.at + timeout))
    return with_suspects(lines, loss, since, failures, departed_nodes(lines, memberships))


def _is_during_loss(lines: RingLines, at: float, losses: Sequence[Disturbance]) -> bool:
    position = bisect_right(losses, at, key=_AT)
    for loss in losses[max(0, position - _OVERLAPPING) : position + _OVERLAPPING]:
        timeout = loss.timeout or lines.timeout(loss.at)
        since = loss.at - timeout
        if since - SLACK <= at <= since + (loss.seconds or noticed_within(timeout)) + SLACK / 2:
            return True
    return False


def _late_tokens(lines: RingLines, losses: Sequence[Disturbance]) -> Iterator[Disturbance]:
    """corosync logs a wait when it reaches the threshold, so the real wait was longer."""
    warnings = [event for event in lines.find(LogKind.TOKEN_LATE) if not _is_during_loss(lines, event.at, losses)]
    waits: list[list[LogEvent]] = []
    for event in warnings:
        if waits and event.at - (event.seconds or 0.0) < waits[-1][0].at:
            waits[-1].append(event)
        else:
            waits.append([event])
    for wait in waits:
        since = wait[0].at - (wait[0].seconds or 0.0)
        seconds = max(event.seconds or 0.0 for event in wait)
        late = Disturbance(DisturbanceKind.TOKEN_LATE, wait[0].at, seconds, timeout=lines.known_timeout(wait[0].at))
        yield with_suspects(lines, late, since, lines.find(LogKind.LINK_DOWN, since, wait[-1].at + SLACK))


def _pauses(lines: RingLines) -> Iterator[Disturbance]:
    """corosync 2 logs a pause in two messages."""
    ended: dict[str, float] = {}
    for event in lines.find(LogKind.PAUSE):
        if event.at - ended.get(event.node, -inf) > SLACK:
            seconds = round(event.seconds or 0.0, 2)
            yield Disturbance(DisturbanceKind.PAUSE, event.at - seconds, seconds, (event.node,))
        ended[event.node] = event.at


def _bursts(lines: RingLines) -> Iterator[Disturbance]:
    """All nodes log the retransmit list that passes them, so the logs do not show who has missed the messages."""
    times = [event.at for event in lines.find(LogKind.RETRANSMIT)]
    for burst in series_in(times, _BURST_GAP):
        yield Disturbance(DisturbanceKind.RETRANSMITS, burst[0], round(burst[-1] - burst[0], 2))


# Members and links


def _absences(lines: RingLines, losses: Sequence[Disturbance]) -> Iterator[Disturbance]:
    departures = _departures(lines)
    absent_until: dict[str, float] = {}
    for group in _simultaneous(departures, lambda _: 2 * SLACK):
        at = group[0].at
        if all(at < absent_until.get(event.node, -inf) for event in group):
            continue  # only a node that is itself absent has lost the others
        is_orderly = group[0].kind is LogKind.MEMBERSHIP and not _is_during_loss(lines, at, losses)
        for node in _cut_off_witness(lines, group) or departed_nodes(lines, group):
            if at < absent_until.get(node, -inf):
                continue
            seconds = _absent_for(lines, node, group[0])
            if seconds is None and _leaves_again(lines, departures, group[0], node):
                seconds = 0.0  # the line about its return is missing
            absent_until[node] = inf if seconds is None else at + seconds
            yield Disturbance(DisturbanceKind.ABSENCE, at, seconds, (node,), is_planned=is_orderly)


def _absent_for(lines: RingLines, node: str, departure: LogEvent) -> float | None:
    """Return the seconds until a node was back, or None. A line of the others is better, as it has their clock."""
    own = None
    for event in lines.find(LogKind.MEMBERSHIP, departure.at + 1e-3):
        if own is not None and event.at - own.at > CLOCK_SKEW:
            break
        if lines.has_rejoined(event, node):
            return round(event.at - departure.at, 2)
        if own is None and lines.has_met(event, node, departure.node):
            own = event
    return None if own is None else round(own.at - departure.at, 2)


def _departures(lines: RingLines) -> list[LogEvent]:
    """Return the lines that name departed nodes. A missing leave message stands in for a membership without a line."""

    def has_membership(event: LogEvent) -> bool:
        return bool(lines.find(LogKind.MEMBERSHIP, event.at - 2 * SLACK, event.at + SLACK, event.node))

    found = [event for event in lines.find(LogKind.MEMBERSHIP) if set(event.left) - set(event.joined)]
    found += [event for event in lines.find(LogKind.LEAVE_MISSING) if not has_membership(event)]
    return sorted(found, key=lambda event: event.at)


def _leaves_again(lines: RingLines, departures: Sequence[LogEvent], first: LogEvent, node: str) -> bool:
    later = (event for event in departures if event.node == first.node and event.at > first.at)
    return any(node in map(lines.name, event.left) for event in later)


def _cut_off_witness(lines: RingLines, memberships: Sequence[LogEvent]) -> tuple[str, ...]:
    """Return a node that has given up the others before they gave it up. They then log that it has left and joined."""
    first = memberships[0]
    others = set(map(lines.name, first.left))
    timeout = lines.timeout(first.at)
    if len(others) < 2 or paused_nodes(lines, first.at - timeout, first.at):
        return ()
    for event in lines.find(LogKind.MEMBERSHIP, first.at, first.at + 2 * timeout):
        if event.node in others and list(map(lines.name, event.left)) == [first.node]:
            return (first.node,)
    return ()


def link_failures(lines: RingLines, losses: Sequence[Disturbance]) -> list[tuple[Disturbance, list[LogEvent]]]:
    """Return each failure of a link with its lines. The monitor and the incidents both use this."""
    return list(_link_failures(lines, losses, list(_absences(lines, losses))))


def _link_failures(
    lines: RingLines, losses: Sequence[Disturbance], absences: Sequence[Disturbance]
) -> Iterator[tuple[Disturbance, list[LogEvent]]]:
    """Yield the failures that are not the effect of a pause, a lost node or a stop."""
    by_node: dict[str | None, list[Disturbance]] = defaultdict(list)
    for absence in absences:
        by_node[absence.node].append(absence)
    failures = [event for event in lines.find(LogKind.LINK_DOWN) if not _is_to_absent_node(lines, event, by_node)]
    failures = [event for event in failures if not _is_to_paused_node(lines, event)]
    down_until: dict[object, float] = {}
    for group in _simultaneous(failures, lambda at: lines.timeout(at) / 2 + SLACK):
        at = group[0].at
        ends = [_recovery(lines, event) for event in group]
        seconds = None if inf in ends else round(max(ends) - at, 2)
        failure = with_suspects(lines, Disturbance(DisturbanceKind.LINK_FAILURE, at, seconds), at, group)
        # The nodes of corosync 2 mark a ring as faulty at different times.
        is_known = at < down_until.get((failure.link, failure.nodes), -inf)
        if not is_known and (failure.cause is DisturbanceCause.NETWORK or not _is_during_loss(lines, at, losses)):
            down_until[failure.link, failure.nodes] = at + (seconds or 0.0)
            yield failure, group


def _recovery(lines: RingLines, failure: LogEvent) -> float:
    """Return when the path came back. A node that has restarted since does not log that, but its peer does."""
    if (recovery := lines.recovery(failure)) is not None:
        return recovery.at
    return inf if lines.path(failure) in lines.setup.down else failure.at


def _is_to_paused_node(lines: RingLines, failure: LogEvent) -> bool:
    """A ring of corosync 2 has no ends, so any pause explains its failure."""
    paused = paused_nodes(lines, failure.at - lines.timeout(failure.at), failure.at)
    ends = lines.path(failure)[1:]
    return any(node in ends or not any(ends) for node in paused)


def _is_to_absent_node(
    lines: RingLines, failure: LogEvent, absences: Mapping[str | None, Sequence[Disturbance]]
) -> bool:
    ends = lines.path(failure)[1:]
    timeout = lines.timeout(failure.at)
    for end in filter(None, ends):
        # A lost node's links go down before the token and the consensus time out.
        own = absences.get(end, ())
        position = bisect_right(own, failure.at + noticed_within(timeout), key=_AT)
        if position and failure.at <= own[position - 1].at + (own[position - 1].seconds or inf) + SLACK:
            return True
        later = lines.first(end, failure.at)
        if end != failure.node and later is not None and later.kind is LogKind.COROSYNC_STARTED:
            return True  # it had died, and so has the witness before it could log the loss
    stops = lines.find(LogKind.COROSYNC_STOPPING, failure.at - timeout - SLACK, failure.at + SLACK)
    return any(stop.node in ends for stop in stops)
