"""State for how long nodes had no quorum. That ends when quorum returns, or when the node goes down."""

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice
from math import inf

from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.coverage import LogTopic
from corotui.past.episodes.episode import Episode
from corotui.past.episodes.signals import Signal
from corotui.past.index import TIME, EventIndex
from corotui.past.outages.downtime import MIN_ONGOING
from corotui.past.outages.tracking import NodeFailure
from corotui.past.statements import Downtime, DowntimeEnding, DowntimeKind

_TOLERANCE = 30.0  # seconds by which a quiet log may end before an event that it would have shown
_JOINT_STOP = 2.0  # seconds; the last of several nodes that stop together loses quorum for a moment
_END_OF_MEMBERSHIP = (
    LogKind.SHUTDOWN,
    LogKind.BOOT,
    LogKind.COROSYNC_STOPPING,
    LogKind.COROSYNC_STARTED,
    LogKind.COROSYNC_FAILED,
)


def quorum_downtimes(index: EventIndex, episode: Episode, failures: Sequence[NodeFailure]) -> list[Downtime]:
    """Return the periods without quorum. Nodes that lost and regained it together share one."""
    downtimes: list[Downtime] = []
    for loss in episode.of(Signal.LOSS):
        if loss.kind is not LogKind.QUORUM_LOST:
            continue
        downtime = _without_quorum(index, episode, loss, failures)
        if downtime.ending is DowntimeEnding.NODE_DOWN and episode.begins_with_stop and downtime.at_least < _JOINT_STOP:
            continue
        for position in range(max(0, len(downtimes) - len(index.nodes)), len(downtimes)):
            if _is_same_period(downtimes[position], downtime):
                downtimes[position] = _joined(downtimes[position], downtime)
                break
        else:
            downtimes.append(downtime)
    return downtimes


def _without_quorum(index: EventIndex, episode: Episode, loss: LogEvent, failures: Sequence[NodeFailure]) -> Downtime:
    node = loss.node
    topic = LogTopic.COROSYNC if loss.line.program == "corosync" else LogTopic.MANAGER
    covered_until = index.coverage.until(node, topic, loss.at)
    unknown = Downtime(
        DowntimeKind.QUORUM, loss.at, None, 0.0, None, nodes=(node,), ending=DowntimeEnding.UNKNOWN, evidence=(loss,)
    )
    ends = sorted(_possible_ends(index, episode, loss, failures), key=TIME)
    if not ends:
        silence = index.coverage.silence(node, topic, loss.at, max(covered_until, loss.at + MIN_ONGOING))
        if silence is None or _next_join(index, loss) is not None:
            return unknown
        at_least = silence.end - loss.at - loss.line.resolution
        return replace(unknown, at_least=at_least, ending=DowntimeEnding.ONGOING, silences=(silence,))
    end = ends[0]
    is_rejoin = end.kind in (LogKind.MEMBERSHIP, LogKind.NODE_JOINED)
    certain_until = end.at
    join = _next_join(index, loss)
    if join is not None and join.at < end.at - _TOLERANCE:  # the line about regained quorum may be missing
        certain_until = join.at
    if covered_until < end.at - _TOLERANCE or (is_rejoin and covered_until < end.at):
        certain_until = min(certain_until, max(covered_until, loss.at))
    is_recovered = end.kind is LogKind.QUORUM_GAINED or is_rejoin
    if not is_recovered and (end.node != node or end.kind in (LogKind.BOOT, LogKind.COROSYNC_STARTED)):
        # It was down by then, but is known to have run only until its last line.
        lines = [event for event in index.between(loss.at, end.at, node) if event.line.boot == loss.line.boot]
        certain_until = min(certain_until, max((event.at for event in lines if event.at < end.at), default=loss.at))
    return replace(
        unknown,
        end=end.at,
        at_least=max(0.0, certain_until - loss.at - loss.line.resolution),
        at_most=end.at - loss.at + end.line.resolution,
        ending=DowntimeEnding.RECOVERED if is_recovered else DowntimeEnding.NODE_DOWN,
        evidence=(loss, end),
    )


def _possible_ends(
    index: EventIndex, episode: Episode, loss: LogEvent, failures: Sequence[NodeFailure]
) -> Iterator[LogEvent]:
    """Yield the lines after which the node had quorum again, or no longer ran."""
    node = loss.node
    yield from islice(index.following(LogKind.QUORUM_GAINED, loss.at, node), 1)
    for kind in _END_OF_MEMBERSHIP:
        yield from islice(index.following(kind, loss.at + 1e-6, node), 1)
    for failure in failures:
        if failure.node == node and loss.at <= failure.down_at < inf:
            yield failure.evidence[-1]
    position = bisect_right(episode.rejoins, loss.at, key=TIME)
    for rejoin in episode.rejoins[position : position + len(index.nodes)]:
        is_seen_by_peer = rejoin.node != node and node in index.names.joined(rejoin)
        has_own_log = index.coverage.until(node, LogTopic.COROSYNC, loss.at) >= rejoin.at
        if is_seen_by_peer and not has_own_log and index.has_quorum(rejoin.node, rejoin.at + 1):
            yield rejoin


def _next_join(index: EventIndex, loss: LogEvent) -> LogEvent | None:
    for event in index.following(LogKind.MEMBERSHIP, loss.at + 1e-6, loss.node):
        if event.joined:
            return event
    return None


def _is_same_period(first: Downtime, second: Downtime) -> bool:
    if first.ending is not second.ending or abs(first.start - second.start) > 1:
        return False
    return abs((first.end or 0.0) - (second.end or 0.0)) <= 1


def _joined(first: Downtime, second: Downtime) -> Downtime:
    return replace(
        first,
        at_least=min(first.at_least, second.at_least),
        at_most=max(first.at_most, second.at_most) if first.at_most and second.at_most else None,
        nodes=tuple(sorted({*first.nodes, *second.nodes})),
        evidence=(*first.evidence, *second.evidence),
        silences=(*first.silences, *second.silences),
    )
