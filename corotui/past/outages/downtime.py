"""State for how long a service was down, with the bounds that the logs support.

The lower bound runs from the first proof that a service was down to the first sign that it may have been up again.
The upper bound runs from the last moment at which it may still have served to its successful start.
"""

from collections.abc import Sequence
from dataclasses import replace
from itertools import pairwise
from math import inf

from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.coverage import LogTopic
from corotui.past.index import EventIndex
from corotui.past.outages.tracking import TrackedOutage
from corotui.past.resources import ResourceType
from corotui.past.statements import Downtime, DowntimeEnding, DowntimeKind, Silence

_ONE_REACTION = 30.0
"""Steps that are at most this many seconds apart leave no time for a start that the logs do not show."""
_ONE_STEP = 5.0  # seconds from one node's operation to the next operation on another node
MIN_ONGOING = 10.0  # seconds; a log that ends sooner shows nothing about the recovery
_MAX_EVIDENCE = 12

_DC_KINDS = (LogKind.RESOURCE_ACTION, LogKind.FENCE_DECIDED, LogKind.DC_ELECTED, LogKind.FENCE_NEEDS_QUORUM)
_END_OF_DC_KINDS = (
    *(LogKind.MEMBERSHIP, LogKind.NODE_LOST, LogKind.NODE_JOINED, LogKind.QUORUM_LOST),
    *(LogKind.PACEMAKER_STOPPING, LogKind.PACEMAKER_STARTED, LogKind.DAEMON_DIED, LogKind.BOOT),
)
"""After any of these events, another node may be the DC."""
_MAX_HANDOVERS = 5
_REACTION = 30.0  # seconds in which the DC logs its reaction to a failure


def service_downtime(index: EventIndex, outage: TrackedOutage) -> Downtime | None:
    """Return what can be said about an outage, or None if the logs do not establish it."""
    kind = index.resource_types[outage.resource]
    attempt = outage.attempt
    proven = min(outage.proven, (outage.recovery or attempt).at if attempt else inf)
    if proven == inf:
        return None
    silences = observe_starts(index, proven)
    observed_until = min(silences[-1].end if silences else proven, outage.contradicted_at)
    downtime = Downtime(
        DowntimeKind.PROMOTED_ROLE if kind is ResourceType.PROMOTABLE else DowntimeKind.RESOURCE,
        min(outage.noticed, proven),
        None,
        0.0,
        None,
        outage.resource,
        (outage.node,) if outage.node else (),
        ending=DowntimeEnding.UNKNOWN,
        may_be_clone=kind is ResourceType.UNKNOWN and bool(outage.node),
        evidence=tuple(outage.evidence[:_MAX_EVIDENCE]),
    )
    if removal := outage.removal(index, min(attempt.at if attempt else inf, outage.contradicted_at)):
        end = max(removal.at, proven)
        downtime = replace(downtime, end=end, ending=DowntimeEnding.REMOVED, evidence=(*downtime.evidence, removal))
        downtime = replace(downtime, at_least=max(0.0, min(end, observed_until) - proven))
    elif attempt is not None and _is_one_reaction(index, outage, min(observed_until, attempt.at), attempt):
        downtime = _recovered(downtime, outage, attempt, proven)
        downtime = replace(downtime, silences=_until(silences, attempt.at))
        if downtime.kind is DowntimeKind.RESOURCE and _ran_there_too(index, outage, attempt.target, proven):
            downtime = replace(downtime, nodes=(attempt.target, outage.node))
    elif outage.proven == inf or _is_routine_stop(downtime, outage):
        return None
    elif attempt is not None and outage.recovery is not None:
        downtime = _recovered(downtime, outage, attempt, proven)
        downtime = replace(downtime, at_least=0.0, ending=DowntimeEnding.RECOVERED_BY)
    elif _is_ongoing(index, outage, proven, observed_until):
        at_least = observed_until - proven - _resolution(outage.evidence)
        downtime = replace(downtime, at_least=at_least, ending=DowntimeEnding.ONGOING, silences=silences)
    return _with_maintenance(index, downtime, proven)


def _ran_there_too(index: EventIndex, outage: TrackedOutage, node: str, proven: float) -> bool:
    """True if an instance on a second node was stopped together with the last one."""
    if outage.node in (node, ""):
        return False
    for event in reversed(index.find((LogKind.OPERATION_RESULT,), outage.noticed - _ONE_STEP, proven)):
        if event.resource == outage.resource and (event.action == "start" or event.target == node):
            return event.action == "stop" and bool(event.ok)
    return False


def _recovered(downtime: Downtime, outage: TrackedOutage, attempt: LogEvent, proven: float) -> Downtime:
    last = outage.recovery or attempt
    downtime = replace(
        downtime,
        end=last.at,
        at_least=max(0.0, last.at - proven - _resolution([*outage.evidence[-1:], last])),
        recovered_on=last.actor or last.target,
        ending=DowntimeEnding.RECOVERED if outage.recovery else DowntimeEnding.STARTING,
        evidence=(*downtime.evidence, last),
    )
    if outage.recovery is None or outage.earliest is None:
        return downtime
    start = min(outage.earliest, downtime.start)
    return replace(downtime, start=start, at_most=last.at - start + last.line.resolution)


def _is_one_reaction(index: EventIndex, outage: TrackedOutage, since: float, attempt: LogEvent) -> bool:
    """True if Pacemaker worked towards the start without a pause, from a time until which no start was possible."""
    kinds = (LogKind.OPERATION_STARTED, LogKind.OPERATION_RESULT)
    steps = [event.at for event in index.find(kinds, since, attempt.at) if event.resource == outage.resource]
    gaps = [later - earlier for earlier, later in pairwise((since, *steps, attempt.at))]
    changes = index.find((LogKind.MEMBERSHIP, LogKind.PACEMAKER_STARTED, LogKind.NODE_LOST), since, attempt.at)
    if attempt.target == outage.node == attempt.node and not changes:  # a restart in place, with all steps in one log
        return max(gaps) <= _ONE_REACTION
    return attempt.at - since <= _ONE_STEP


def _is_ongoing(index: EventIndex, outage: TrackedOutage, proven: float, until: float) -> bool:
    """True if the logs show no recovery by `until`. If one was planned, the DC's log alone is not enough."""
    if outage.attempt is not None or outage.contradicted_at < inf or until - proven < MIN_ONGOING:
        return False
    if not outage.is_awaited:
        return True
    others = [node for node in index.nodes if outage.node_failure is None or node != outage.node]
    ends = [index.coverage.until(node, LogTopic.MANAGER, proven) for node in others]
    return index.knows_all_nodes and min(ends, default=-inf) >= until - _ONE_REACTION


def _is_routine_stop(downtime: Downtime, outage: TrackedOutage) -> bool:
    """True if a resource of unknown type merely stopped on one node, as an instance of a clone does."""
    has_failed = any(event.ok is False or event.kind is LogKind.OPERATION_FAILED for event in outage.evidence)
    return downtime.may_be_clone and not has_failed and outage.node_failure is None


def _resolution(events: Sequence[LogEvent]) -> float:
    return max(event.line.resolution for event in events)


def _until(silences: Sequence[Silence], end: float) -> tuple[Silence, ...]:
    return tuple(replace(silence, end=min(silence.end, end)) for silence in silences if silence.start < end)


def _with_maintenance(index: EventIndex, downtime: Downtime, proven: float) -> Downtime:
    """Add the line which shows that the resource was unmanaged while it was down."""
    end = downtime.end or proven + downtime.at_least
    signs = [
        event for event in index.find((LogKind.RESOURCE_UNMANAGED,), proven, end) if event.resource == downtime.resource
    ]
    before = index.latest((LogKind.MAINTENANCE,), "", proven)
    switches = index.find((LogKind.MAINTENANCE,), proven, end)
    # The mode can end without a line. The line that set it counts only if a later line ends it.
    if before is not None and before.detail == "true" and switches and switches[0].detail == "false":
        signs += (before, switches[0])
    if not signs:
        return downtime
    return replace(downtime, was_unmanaged=True, evidence=(*downtime.evidence, *signs[-2:]))


def observe_starts(index: EventIndex, start: float) -> tuple[Silence, ...]:
    """Return the logs that would show every start of a resource from `start` on, for as long as possible.

    These are either the logs of all nodes, or the log of the DC, which initiates every start.
    """
    silences: list[Silence] = []
    at = start
    for _ in range(_MAX_HANDOVERS):
        found = _observe_from(index, at)
        if not found:
            break
        silences += found
        at = found[0].end
    return tuple(silences)


def _observe_from(index: EventIndex, start: float) -> tuple[Silence, ...]:
    everywhere = -inf
    if index.knows_all_nodes:
        everywhere = min(index.coverage.until(node, LogTopic.MANAGER, start) for node in index.nodes)
    by_dc = _observe_dc(index, start)
    if by_dc is not None and by_dc.end > everywhere:
        return (by_dc,)
    if everywhere <= start:
        return ()
    return tuple(Silence(node, start, everywhere) for node in index.nodes)


def _observe_dc(index: EventIndex, start: float) -> Silence | None:
    sign = _sign_of_dc(index, start)
    if sign is None:
        return None
    node = sign.node
    end = index.coverage.until(node, LogTopic.MANAGER, start)
    for kind in _END_OF_DC_KINDS:
        for event in index.following(kind, sign.at + 1e-6, node):
            is_departure = kind is LogKind.NODE_LOST or (event.left and not event.joined)
            if not is_departure:  # the DC stays the DC if other nodes leave
                end = min(end, event.at)
                break
    for reboot in index.reboots_between(start, end, node):
        end = min(end, reboot.last_line or start)
    election = next(index.following(LogKind.DC_ELECTED, sign.at + 1e-6), None)
    if election is not None:
        end = min(end, election.at)
    return Silence(node, start, end) if end > start else None


def _sign_of_dc(index: EventIndex, at: float) -> LogEvent | None:
    """Return a line that the DC of the partition with quorum logged around a time."""
    signs = index.find(_DC_KINDS, at - _REACTION, at + _REACTION)
    inquorate = {sign.node for sign in signs if sign.kind is LogKind.FENCE_NEEDS_QUORUM or sign.detail == "no quorum"}
    signs = [sign for sign in signs if sign.node not in inquorate and index.has_quorum(sign.node, sign.at)]
    earlier = [sign for sign in signs if sign.at <= at]
    if earlier or not signs:
        return earlier[-1] if earlier else None
    # After a change of the membership, the node may have taken over from a DC whose log is missing.
    changes = index.find((*_END_OF_DC_KINDS, LogKind.DC_ELECTED), at, signs[0].at, signs[0].node)
    return None if changes else signs[0]
