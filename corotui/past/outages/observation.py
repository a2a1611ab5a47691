"""For how long the logs would have shown that a resource started somewhere."""

from math import inf

from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.coverage import LogTopic
from corotui.past.index import EventIndex
from corotui.past.statements import Silence

_DC_KINDS = (LogKind.RESOURCE_ACTION, LogKind.FENCE_DECIDED, LogKind.DC_ELECTED, LogKind.FENCE_NEEDS_QUORUM)
_END_OF_DC_KINDS = (
    *(LogKind.MEMBERSHIP, LogKind.NODE_LOST, LogKind.NODE_JOINED, LogKind.QUORUM_LOST),
    *(LogKind.PACEMAKER_STOPPING, LogKind.PACEMAKER_STARTED, LogKind.DAEMON_DIED, LogKind.BOOT),
)
"""After any of these events, another node may be the DC."""
_MAX_HANDOVERS = 5
_REACTION = 30.0  # seconds in which the DC logs its reaction to a failure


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
