"""Links disturbances to the known events that have caused them: stops, reloads, tests, fencings and crashes. Pure.

corosync notices a silent node late, so each disturbance gets the extent in which that silence began. An event explains
the disturbance only if it was in progress then, on one of its nodes. So a fencing explains the loss that follows it,
and never the loss that has led to it.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from operator import attrgetter

from corotui.classes import dataclass
from corotui.cluster.extent import Extent, belongs_to, lasting, moment, owner_of
from corotui.cluster.short_names import short_name
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.ring.lines import RingLines
from corotui.past.ring.model import Disturbance, DisturbanceCause, DisturbanceKind, KnownCause
from corotui.past.tolerances import CLOCK_SKEW, LONGEST_FENCING, noticed_within

_OPERATORS_TOOL = "stonith_admin"  # `pcs stonith fence` runs it too
_TEST_FAULT = 30.0  # seconds that a failover test may need from its log line to its fault
_TEST_LINK = 120.0  # seconds for which a failover test may keep a link down
_TESTS_OF_NODES = ("fence", "isolate", "kill-corosync")
_COSTING_VOTES = (DisturbanceKind.TOKEN_LOST, DisturbanceKind.ABSENCE)


@dataclass(frozen=True, slots=True)
class _KnownEvent:
    """Something that disturbs a working ring."""

    extent: Extent
    """When it can have silenced a node. The names are short, because Pacemaker's may have a domain."""
    is_planned: bool = True
    explanation: KnownCause | None = None
    spares: tuple[DisturbanceKind, ...] = ()
    """The kinds of disturbance that it does not cause."""


class KnownEvents:
    """The events in the logs that explain disturbances. `losses` are the token losses in the same logs."""

    def __init__(self, lines: RingLines, losses: Sequence[Disturbance]) -> None:
        self._lines = lines
        self._events = (*_orderly_changes(lines), *_tests(lines), *_fencings(lines, losses), *_crashes(lines))

    def explain(self, item: Disturbance) -> Disturbance:
        """Return the disturbance with what explains it."""
        if item.kind is DisturbanceKind.PAUSE or item.cause is DisturbanceCause.PAUSE:
            return item
        onset = _onset(self._lines, item)
        events = [event for event in self._events if belongs_to(onset, event.extent) and item.kind not in event.spares]
        if any(event.is_planned for event in events):
            item = replace(item, is_planned=True)
        # A node can crash or be fenced while it is not a member, so it must be a suspect, and must have gone silent.
        if not item.nodes or item.cause is DisturbanceCause.NETWORK:
            return item
        failure = owner_of(onset, (event for event in events if event.explanation), attrgetter("extent"))
        if failure is None:
            return item
        if item.kind is not DisturbanceKind.ABSENCE:
            item = replace(item, cause=DisturbanceCause.NO_RESPONSE)
        nodes = tuple(node for node in item.nodes if short_name(node) in failure.extent.subjects)
        return replace(item, nodes=nodes, explained_by=failure.explanation)

    def explain_quorum_loss(self, loss: Disturbance, others: Sequence[Disturbance]) -> Disturbance:
        """Return a loss of quorum, which is explained if all the losses that have led to it are."""
        since = loss.at - noticed_within(self._lines.timeout(loss.at))
        causes = [
            item for item in others if item.kind in _COSTING_VOTES and since <= item.at <= loss.at + CLOCK_SKEW / 2
        ]
        if not causes:
            return replace(loss, is_planned=self.explain(replace(loss, nodes=())).is_planned)
        if not all(item.is_explained for item in causes):
            return loss
        explanation = next((item.explained_by for item in reversed(causes) if item.explained_by), None)
        return replace(loss, is_planned=all(item.is_planned for item in causes), explained_by=explanation)


def _onset(lines: RingLines, item: Disturbance) -> Extent:
    """Return when the silence behind a disturbance began."""
    timeout = lines.timeout(item.at)
    since = item.at - timeout - max(timeout / 2, CLOCK_SKEW)
    until = item.at
    if item.kind is DisturbanceKind.TOKEN_LOST:
        until = item.at - timeout / 2  # an idle ring holds the token, so it was last seen a little before the failure
    elif item.kind is DisturbanceKind.ABSENCE:  # the token and then the consensus have timed out
        since = item.at - noticed_within(timeout)
        until = item.at - timeout
    # What has happened to a node before its return belongs to its previous absence.
    for membership in lines.find(LogKind.MEMBERSHIP, since, until):
        if item.node is not None and lines.has_rejoined(membership, item.node):
            since = membership.at
    return lasting(since, until, map(short_name, item.nodes))


def _orderly_changes(lines: RingLines) -> Iterator[_KnownEvent]:
    for stop in lines.find(LogKind.COROSYNC_STOPPING):  # its leave message can be lost if all nodes restart
        yield _KnownEvent(moment(stop.at, [short_name(stop.node)]))
    for reload in lines.find(LogKind.CONFIG_RELOAD):
        yield _KnownEvent(moment(reload.at), spares=(DisturbanceKind.ABSENCE,))


def _tests(lines: RingLines) -> Iterator[_KnownEvent]:
    for test in lines.find(LogKind.FAILOVER_TEST):
        if test.action == "link":
            yield _KnownEvent(lasting(test.at, test.at + _TEST_LINK), spares=_COSTING_VOTES)
        elif test.action in _TESTS_OF_NODES:
            targets = {short_name(test.target)} & _members(lines)
            yield _KnownEvent(lasting(test.at, test.at + _TEST_FAULT + lines.timeout(test.at), targets))


def _crashes(lines: RingLines) -> Iterator[_KnownEvent]:
    for crash in lines.find(LogKind.UNIT_DIED):
        yield _KnownEvent(moment(crash.at, [short_name(crash.node)]), False, KnownCause.CRASH)


def _members(lines: RingLines) -> set[str]:
    return set(map(short_name, lines.setup.names.values()))


def _fencings(lines: RingLines, losses: Sequence[Disturbance]) -> Iterator[_KnownEvent]:
    members = _members(lines)
    for request in lines.find(LogKind.FENCE_REQUESTED):
        if short_name(request.target) not in members:
            continue
        since = _executable_at(lines, request, losses)
        is_planned = request.client == _OPERATORS_TOOL and not _follows_failure(lines, request)
        extent = lasting(since, _end_of_request(lines, request), [short_name(request.target)])
        if extent.since <= extent.until:
            yield _KnownEvent(extent, is_planned, KnownCause.FENCING)
    # Only the requesting node logs a request. If that was the target, the reset may have destroyed the line.
    for result in lines.find(LogKind.FENCE_DEVICE_RESULT):
        if result.ok and short_name(result.target) in members and not _requests_before(lines, result):
            earliest = result.at - LONGEST_FENCING
            # A fencing that a loss has caused is requested after the new membership.
            memberships = lines.find(LogKind.MEMBERSHIP, earliest, result.at, result.node)
            since = memberships[-1].at if memberships else earliest
            extent = lasting(since, _end_of_reset(lines, result), [short_name(result.target)])
            yield _KnownEvent(extent, False, KnownCause.FENCING)


def _executable_at(lines: RingLines, request: LogEvent, losses: Sequence[Disturbance]) -> float:
    """The fencers exchange a request through corosync, so without the token it waits for the new membership."""
    for loss in losses:
        timeout = lines.timeout(loss.at)
        formed_at = loss.at - timeout + (loss.seconds or noticed_within(timeout))
        if loss.at - timeout / 2 < request.at < formed_at:
            return formed_at
    return request.at


def _end_of_request(lines: RingLines, request: LogEvent) -> float:
    for result in lines.find(LogKind.FENCE_RESULT, request.at, request.at + LONGEST_FENCING):
        if result.target == request.target and result.ok:
            return _end_of_reset(lines, result)
        if (result.target, result.client) == (request.target, request.client):
            return result.at
    return request.at + LONGEST_FENCING


def _end_of_reset(lines: RingLines, result: LogEvent) -> float:
    """A device can confirm a reset before the node is silent. The node's next start shows that it has happened."""
    latest = result.at + 2 * lines.timeout(result.at)
    for start in lines.find(LogKind.COROSYNC_STARTED, result.at, latest):
        if short_name(start.node) == short_name(result.target):
            return start.at
    return latest


def _requests_before(lines: RingLines, event: LogEvent) -> list[LogEvent]:
    """Return the requests to fence the target of a line that had not succeeded before that line."""
    since = event.at - LONGEST_FENCING
    for result in lines.find(LogKind.FENCE_RESULT, since, event.at - CLOCK_SKEW):
        if result.ok and result.target == event.target:
            since = result.at
    return [item for item in lines.find(LogKind.FENCE_REQUESTED, since, event.at) if item.target == event.target]


def _follows_failure(lines: RingLines, request: LogEvent) -> bool:
    """True if the token was already missing, or if Pacemaker was already trying to fence the node."""
    timeout = lines.timeout(request.at)
    if lines.find(LogKind.TOKEN_LOST, request.at - 2 * timeout, request.at + timeout / 2):
        return True
    return any(other.client not in ("", _OPERATORS_TOOL) for other in _requests_before(lines, request))
