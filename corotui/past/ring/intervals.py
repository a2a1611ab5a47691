"""Derives what happened, without any blame: memberships, times without quorum, and paths that were down. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from operator import attrgetter

from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.ring.lines import RingLines
from corotui.past.ring.model import Interval, IntervalKind, LinkEnds, ring_sequence
from corotui.past.ring.runs import ObservedRun, SampledDaemon

_SINCE = attrgetter("since")
_QUORUM_KINDS = (LogKind.QUORUM_LOST, LogKind.QUORUM_GAINED)

Witnessed = tuple[object, Interval]
"""One node's report, with a key that the other nodes' reports of the same fact have too."""


def logged_intervals(lines: RingLines, node: str, daemon: SampledDaemon, run: ObservedRun) -> list[Witnessed]:
    """Return what one node has logged during one run."""
    return [*_memberships(node, run), *_without_quorum(lines, node, daemon, run), *_paths_down(lines, node, run)]


def _ended_with(run: ObservedRun, interval: Interval) -> Interval:
    has_stopped = bool(run.events) and run.events[-1].kind is LogKind.COROSYNC_STOPPING
    return replace(interval, until=run.until, has_ended=has_stopped)


def _memberships(node: str, run: ObservedRun) -> Iterator[Witnessed]:
    formed = [event for event in run.events if event.kind is LogKind.MEMBERSHIP]
    for position, event in enumerate(formed, 1):
        interval = Interval(IntervalKind.MEMBERSHIP, (node,), event.at, event.at, ring=ring_sequence(event.ring))
        if position < len(formed):
            yield event.ring or event, replace(interval, until=formed[position].at)
        else:
            yield event.ring or event, _ended_with(run, interval)


def _without_quorum(lines: RingLines, node: str, daemon: SampledDaemon, run: ObservedRun) -> list[Witnessed]:
    """corosync starts without quorum, and logs only the changes (exec/vsf_quorum.c)."""
    changes = [event for event in run.events if event.kind in _QUORUM_KINDS]
    has_start = bool(run.events) and run.events[0].kind is LogKind.COROSYNC_STARTED
    if changes:
        began_without = changes[0].kind is LogKind.QUORUM_GAINED
    elif run.is_current:
        would_show_loss = has_start or daemon.at <= run.until
        began_without = daemon.lacks_quorum and would_show_loss
    else:  # without a quorum provider, corosync logs no quorum at all
        began_without = has_start and any(lines.find(kind) for kind in _QUORUM_KINDS)
    lasting = None
    if began_without:
        lasting = Interval(IntervalKind.NO_QUORUM, (node,), run.since, run.since, has_onset=False)
    found = []
    for event in changes:
        if event.kind is LogKind.QUORUM_LOST and lasting is None:
            lasting = Interval(IntervalKind.NO_QUORUM, (node,), event.at, event.at)
        elif event.kind is LogKind.QUORUM_GAINED and lasting is not None:
            found.append(replace(lasting, until=event.at))
            lasting = None
    if lasting is not None:
        found.append(_ended_with(run, lasting))
    return [(interval, interval) for interval in found]


def _paths_down(lines: RingLines, node: str, run: ObservedRun) -> Iterator[Witnessed]:
    down: dict[LinkEnds, LogEvent] = {}
    for event in run.events:
        if event.kind not in (LogKind.LINK_DOWN, LogKind.LINK_UP) or event.node_id is None:
            continue
        path = lines.path(event)
        if event.kind is LogKind.LINK_DOWN:
            down.setdefault(path, event)
        elif path in down:
            yield path, Interval(IntervalKind.PATH_DOWN, (node,), down.pop(path).at, event.at, link=path[0])
    for path, event in down.items():
        interval = Interval(IntervalKind.PATH_DOWN, (node,), event.at, event.at, link=path[0], has_ended=False)
        has_missed_return = run.is_current and path not in lines.setup.down
        yield path, interval if has_missed_return else _ended_with(run, interval)


def combined(reports: Iterable[Witnessed]) -> tuple[Interval, ...]:
    """Return each fact once, however many nodes have reported it, oldest first."""
    by_fact: dict[object, list[Interval]] = defaultdict(list)
    for key, interval in reports:
        by_fact[key].append(interval)
    found: list[Interval] = []
    for intervals in by_fact.values():
        if intervals[0].kind is IntervalKind.PATH_DOWN:
            found += _at_both_ends(sorted(intervals, key=_SINCE))
        else:
            found.append(_joined(intervals))
    return tuple(sorted(found, key=_SINCE))


def _joined(intervals: Sequence[Interval]) -> Interval:
    """A ring has ended when its first member leaves it. A paused member logs that late."""
    ends = [interval.until for interval in intervals if interval.has_ended]
    return replace(
        intervals[0],
        nodes=tuple(sorted({node for interval in intervals for node in interval.nodes})),
        since=min(interval.since for interval in intervals),
        until=min(ends) if ends else max(interval.until for interval in intervals),
        has_ended=bool(ends),
    )


def _at_both_ends(reports: Sequence[Interval]) -> Iterator[Interval]:
    """One end alone also logs a failed path if the other end has stopped, crashed or paused."""
    latest: dict[tuple[str, ...], Interval] = {}
    for report in reports:
        for other in latest.values():
            if other.nodes != report.nodes and other.until > report.since:
                shorter = min(report, other, key=attrgetter("until"))
                yield replace(shorter, nodes=tuple(sorted((*report.nodes, *other.nodes))), since=report.since)
        latest[report.nodes] = report
