"""Divides the past into the cells of a timeline, with lanes for the nodes, links, quorum and services. Pure."""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Sequence
from dataclasses import replace
from enum import IntEnum, StrEnum
from itertools import pairwise
from math import ceil

from corotui.classes import dataclass
from corotui.monitor.stability.readings import READING_INTERVAL, highest
from corotui.past.periods import Period, clipped, united, without
from corotui.past.ring.model import (
    LONG_WAIT,
    RECENT,
    WEEK,
    Disturbance,
    DisturbanceKind,
    Interval,
    IntervalKind,
    RingPast,
    RingReading,
    ServiceTransition,
)
from corotui.past.tolerances import USUAL_TIMEOUT, noticed_within
from corotui.stack.pacemaker.services import ServiceState

_TOLERANCE = 0.02  # the share of a cell that may be unobserved, as while corosync restarts
_JOINING = 10.0  # seconds for which a starting node is without quorum
_FAILOVER = 120.0  # seconds from the loss of a node until its services run elsewhere
_LAG = 20.0  # seconds by which the history may lag behind the present
_PLANNED_START = 60.0  # seconds after which a node that was restarted on request should have joined
SPANS = (
    *(minutes * 60.0 for minutes in (5, 10, 15, 20, 30, 45)),
    *(hours * 3600.0 for hours in (1, 2, 3, 6, 12, 24, 48, 96)),
    WEEK,
)
_LEAD = 1.15  # so that the time before the first trouble is visible too
_MOSTLY = 0.7  # the share of a span that must have been observed


class Mark(IntEnum):
    """The worst thing in one cell of a lane."""

    UNOBSERVED = 0
    CALM = 1
    PLANNED = 2
    """Stopped, moved or tested on request."""
    DISTURBED = 3
    DOWN = 4
    TOKEN_LOST = 5


class LaneKind(StrEnum):
    """What a lane stands for."""

    NODE = "node"
    LINK = "link"
    QUORUM = "quorum"
    TOKEN = "token"  # noqa: S105 - totem's token, not a secret
    SERVICE = "service"


@dataclass(frozen=True, slots=True)
class Lane:
    """One row of a timeline."""

    kind: LaneKind
    name: str
    marks: tuple[Mark, ...]

    @property
    def has_trouble(self) -> bool:
        return max(self.marks) > Mark.PLANNED


@dataclass(frozen=True, slots=True)
class Axis:
    """The cells of a timeline."""

    since: float
    step: float
    cells: int

    @property
    def until(self) -> float:
        return self.since + self.step * self.cells

    def cell(self, at: float) -> int:
        """Return the cell of a time. It is outside the timeline if the time is."""
        return int((at - self.since) // self.step)

    def between(self, since: float, until: float) -> range:
        """Return the cells that a period touches."""
        return range(max(0, self.cell(since)), min(self.cells - 1, self.cell(until)) + 1)


def make_axis(until: float, span: float, cells: int) -> Axis:
    """Return an axis whose cells begin at multiples of their length, so that a mark keeps its shape as time passes."""
    step = span / cells
    return Axis((int(until // step) + 1 - cells) * step, step, cells)


def span_since(at: float, now: float) -> float:
    """Return the shortest of the usual spans that shows a past time."""
    return next((span for span in SPANS if span >= (now - at) * _LEAD), SPANS[-1])


def fitting_span(past: RingPast, now: float) -> float:
    """Return the span that shows all trouble of the last hour, or else the latest trouble, or else the calm time."""
    observed = past.ring_observed
    known = SPANS[0]
    for span in SPANS:
        if sum(period.until - period.since for period in clipped(observed, now - span, now)) >= _MOSTLY * span:
            known = span
    times = [item.at for item in past.disturbances if not item.is_planned]
    times += [change.at for change in past.services if change.state in (ServiceState.DOWN, ServiceState.DEGRADED)]
    if recent := [at for at in times if at >= now - RECENT]:
        return min(RECENT, span_since(min(recent), now))
    if earlier := [at for at in times if at >= now - known]:
        return span_since(max(earlier), now)
    return known


@dataclass(frozen=True, slots=True)
class Timeline:
    """The lanes of a period, and the waits for the token."""

    axis: Axis
    lanes: tuple[Lane, ...]
    token: Lane
    """The lost and late tokens and the retransmissions, including those that belong to no node or link."""
    waits: tuple[float | None, ...]
    """The longest wait for the token, in seconds, if it was longer than usual."""
    timeout: float | None


_SERVICE_MARKS = {
    ServiceState.UP: Mark.CALM,
    ServiceState.DEGRADED: Mark.DISTURBED,
    ServiceState.DOWN: Mark.DOWN,
    ServiceState.DISABLED: Mark.PLANNED,
}
_WAITS = (DisturbanceKind.TOKEN_LOST, DisturbanceKind.TOKEN_LATE)
_BEFORE_FAILOVER = (DisturbanceKind.TOKEN_LOST, DisturbanceKind.ABSENCE)
_OF_RING = (DisturbanceKind.RETRANSMITS, DisturbanceKind.REFORMING)
_LASTING = (DisturbanceKind.ABSENCE, DisturbanceKind.LINK_FAILURE, *_OF_RING)


def make_timeline(past: RingPast, nodes: Sequence[str], links: Iterable[int], axis: Axis, now: float) -> Timeline:
    """Return the timeline of the past up to `now`."""
    of_ring = _observed(past.ring_observed, axis, now)
    by_node = {node: _observed(past.observed.get(node, ()), axis, now) for node in nodes}
    by_link = {link: list(of_ring) for link in sorted(links)}
    token = list(of_ring)
    waits: list[float | None] = [None] * axis.cells
    for item in past.disturbances:
        cells = _cells(item, axis, now)
        lanes = [by_node[node] for node in _blamed_nodes(item, nodes) if node in by_node]
        if item.link in by_link and item.link is not None:
            lanes.append(by_link[item.link])
        if item.kind in (*_WAITS, *_OF_RING):
            lanes.append(token)
        for lane in lanes:
            _raise(lane, cells, _mark(item))
        for cell in cells if item.kind in _WAITS else ():
            waits[cell] = highest((waits[cell], item.seconds))
    for interval, mark in _marked_intervals(past):
        lanes = [by_node[node] for node in interval.nodes if node in by_node]
        if interval.link is not None:
            lanes = [by_link[interval.link]] if interval.link in by_link else []
        for lane in lanes:
            _raise(lane, axis.between(interval.since, _end_of(interval, now)), mark)
    _hide_unused_links(by_link.values(), list(by_node.values()))
    for reading in _notable_readings(past):
        for cell in axis.between(reading.at, reading.at):
            waits[cell] = highest((waits[cell], reading.wait))
    all_lanes = (
        *(Lane(LaneKind.NODE, node, tuple(marks)) for node, marks in by_node.items()),
        *(Lane(LaneKind.LINK, f"link {link}", tuple(marks)) for link, marks in by_link.items()),
        _quorum_lane(past, len(nodes), axis, now),
        *_service_lanes(past, axis, now),
    )
    return Timeline(axis, all_lanes, Lane(LaneKind.TOKEN, "token", tuple(token)), tuple(waits), past.timeout)


def with_present_faults(
    timeline: Timeline, nodes: Container[str | None], links: Iterable[int], *, lacks_quorum: bool = False
) -> Timeline:
    """Return the timeline in which these nodes and links, and the quorum, are down now, whatever the logs show."""
    down = {(LaneKind.LINK, f"link {link}") for link in links}
    if lacks_quorum:
        down.add((LaneKind.QUORUM, "quorum"))
    lanes = []
    for lane in timeline.lanes:
        earlier = lane.marks[:-1]
        is_down = (lane.kind, lane.name) in down
        if is_down and not lane.has_trouble:
            # A path that has never been up is not logged, and neither is a quorum that was never reached.
            earlier = tuple(Mark.UNOBSERVED if mark is Mark.CALM else mark for mark in earlier)
        if is_down or (lane.kind is LaneKind.NODE and lane.name in nodes):
            lane = Lane(lane.kind, lane.name, (*earlier, max(lane.marks[-1], Mark.DOWN)))
        lanes.append(lane)
    return replace(timeline, lanes=tuple(lanes))


def _notable_readings(past: RingPast) -> Iterator[RingReading]:
    """Yield the long waits that only sampling has seen. An idle ring holds the token for a fifth of the timeout."""
    logged = [item.at for item in past.disturbances if item.kind in _WAITS]
    for reading in past.readings:
        is_long = (reading.wait or 0.0) >= LONG_WAIT * (past.timeout or USUAL_TIMEOUT)
        if is_long and not _is_near(logged, reading.at, 3 * READING_INTERVAL):
            yield reading


def _end_of(interval: Interval, now: float) -> float:
    is_lasting = not interval.has_ended and interval.until >= now - _LAG
    return now if is_lasting else interval.until


def _quorum_lane(past: RingPast, node_count: int, axis: Axis, now: float) -> Lane:
    """The lane is calm while a node is known to have had quorum."""
    lacking = [interval for interval in past.intervals if interval.kind is IntervalKind.NO_QUORUM]
    quorate: list[Period] = []
    for node, periods in past.observed.items():
        gaps = [Period(interval.since, _end_of(interval, now)) for interval in lacking if node in interval.nodes]
        quorate += without(periods, gaps)
    marks = _observed(quorate, axis, now)
    witnessed = {cell for cell, mark in enumerate(marks) if mark is Mark.CALM}
    for item in past.disturbances:
        if item.kind is DisturbanceKind.ALL_DOWN and not item.nodes:
            _raise(marks, axis.between(item.at, item.at), Mark.DOWN)
        if item.kind is not DisturbanceKind.QUORUM_LOST:
            continue
        if item.seconds is None:
            end = max((_end_of(other, now) for other in lacking if other.since <= item.at + _LAG), default=item.at)
        else:
            end = item.at + item.seconds
        is_minority = 0 < len(item.nodes) < node_count / 2  # the nodes whose log is missing may have had quorum
        mark = Mark.DISTURBED if is_minority else Mark.DOWN
        for cell in axis.between(item.at, max(item.at, end)):
            if not (is_minority and cell in witnessed):
                _raise(marks, range(cell, cell + 1), Mark.PLANNED if item.is_planned else mark)
    return Lane(LaneKind.QUORUM, "quorum", tuple(marks))


def _marked_intervals(past: RingPast) -> Iterator[tuple[Interval, Mark]]:
    """Yield what has happened to the nodes and links, whether or not the logs show a culprit."""
    planned = [item.at for item in past.disturbances if item.is_planned]
    pauses = [item for item in past.disturbances if item.kind is DisturbanceKind.PAUSE]
    pause_ends = sorted(item.at + (item.seconds or 0.0) for item in pauses)
    near = noticed_within(past.timeout or USUAL_TIMEOUT)
    for interval in past.intervals:
        if interval.kind is IntervalKind.MEMBERSHIP:
            continue
        if not interval.has_onset and interval.seconds < _JOINING:
            continue
        # knet needs two pings to bring the links of a paused node back.
        if interval.link is not None and interval.seconds < near and _is_near(pause_ends, interval.since, near):
            continue
        has_not_joined = not interval.has_onset and interval.seconds > _PLANNED_START
        if _is_near(planned, interval.since, near) and not has_not_joined:
            yield interval, Mark.PLANNED
        else:
            yield interval, Mark.DOWN


def _is_near(times: Sequence[float], at: float, seconds: float) -> bool:
    position = bisect_left(times, at - seconds)
    return position < len(times) and times[position] <= at + seconds


def _observed(periods: Iterable[Period], axis: Axis, now: float) -> list[Mark]:
    """A cell is calm only if all of it was observed."""
    slack = _TOLERANCE * axis.step
    marks = [Mark.UNOBSERVED] * axis.cells
    for period in united(Period(part.since - slack, part.until + slack) for part in periods):
        first = ceil((period.since - axis.since) / axis.step)
        end = axis.cell(now) + 1 if period.until >= now - _LAG else axis.cell(period.until)
        _raise(marks, range(max(0, first), min(axis.cells, end)), Mark.CALM)
    return marks


def _hide_unused_links(links: Iterable[list[Mark]], nodes: Sequence[Sequence[Mark]]) -> None:
    """A link is not known to be calm while at most one node is there."""
    present = [sum(mark not in (Mark.DOWN, Mark.PLANNED) for mark in column) for column in zip(*nodes, strict=True)]
    for marks in links:
        for cell, count in enumerate(present):
            if count < 2 and marks[cell] is Mark.CALM:
                marks[cell] = Mark.UNOBSERVED


def _raise(marks: list[Mark], cells: range, mark: Mark) -> None:
    for cell in cells:
        marks[cell] = max(marks[cell], mark)


def _cells(item: Disturbance, axis: Axis, now: float) -> range:
    if item.kind not in _LASTING:
        return axis.between(item.at, item.at)
    return axis.between(item.at, now if item.seconds is None else item.at + item.seconds)


def _blamed_nodes(item: Disturbance, nodes: Sequence[str]) -> Sequence[str]:
    """If one link is known to have failed, its own lane shows that."""
    if item.kind is DisturbanceKind.QUORUM_LOST:
        return ()  # its intervals are drawn
    if item.kind is DisturbanceKind.ALL_DOWN:
        return item.nodes or nodes
    return item.nodes if item.link is None or item.kind is DisturbanceKind.TOKEN_LOST else ()


def _mark(item: Disturbance) -> Mark:
    if item.is_planned:
        return Mark.PLANNED
    if item.kind is DisturbanceKind.TOKEN_LOST:
        return Mark.TOKEN_LOST
    if item.kind in (DisturbanceKind.ABSENCE, DisturbanceKind.ALL_DOWN):
        return Mark.DOWN
    if item.kind is DisturbanceKind.LINK_FAILURE and item.link is not None:
        return Mark.DOWN
    return Mark.DISTURBED


def _service_lanes(past: RingPast, axis: Axis, now: float) -> list[Lane]:
    """Only monitoring sees that a service is up. The logs add the outages of its resources."""
    sampled = (Period(reading.at, reading.at + 2 * READING_INTERVAL) for reading in past.readings)
    watched = united((*past.watched, *sampled))
    observed = _observed(watched, axis, now)
    by_service: dict[str, list[ServiceTransition]] = defaultdict(list)
    for change in past.services:
        by_service[change.service].append(change)
    failures = [item.at for item in past.disturbances if item.kind in _BEFORE_FAILOVER and not item.is_planned]
    lanes = {}
    for name, changes in by_service.items():
        if changes[-1].state or changes[-1].at >= axis.since:
            lanes[name] = list(_service_marks(changes, watched, observed, axis, now))
            for at in _moves(changes, watched):
                is_failover = _is_near(failures, at - _FAILOVER / 2, _FAILOVER / 2)
                _raise(lanes[name], axis.between(at, at), Mark.DISTURBED if is_failover else Mark.PLANNED)
    for outage in past.outages:
        if cells := axis.between(outage.since, outage.until):
            _raise(lanes.setdefault(outage.resource, [Mark.UNOBSERVED] * axis.cells), cells, Mark.DOWN)
    return [Lane(LaneKind.SERVICE, name, tuple(marks)) for name, marks in lanes.items()]


def _moves(changes: Sequence[ServiceTransition], watched: Sequence[Period]) -> Iterator[float]:
    """Yield when a service was seen to move. After a gap in monitoring, it has moved at an unknown time."""
    place = changes[0].place
    for before, change in pairwise(changes):
        periods = [period for period in watched if period.since <= change.at <= period.until]
        is_seen = any(period.since <= max(before.at, change.at - _LAG) for period in periods)
        if is_seen and change.place and place and change.place != place:
            yield change.at
        place = change.place or place


def _service_marks(
    changes: Sequence[ServiceTransition], watched: Sequence[Period], observed: Sequence[Mark], axis: Axis, now: float
) -> tuple[Mark, ...]:
    marks = [Mark.UNOBSERVED] * axis.cells
    unknown = set(axis.between(axis.since, changes[0].at - _LAG))
    ends = [*(change.at for change in changes[1:]), now]
    for change, end in zip(changes, ends, strict=True):
        mark = _SERVICE_MARKS.get(ServiceState(change.state)) if change.state else None
        if mark is None:
            unknown.update(axis.between(change.at, end) if end - change.at > _TOLERANCE * axis.step else ())
        elif mark is not Mark.CALM:
            for period in (period for period in watched if period.since < end and period.until > change.at):
                _raise(marks, axis.between(max(change.at, period.since), min(end, period.until)), mark)
    return tuple(mark if cell in unknown else max(mark, observed[cell]) for cell, mark in enumerate(marks))
