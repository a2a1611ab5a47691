"""The outcome of an orderly stop on one node, and what such a stop explains. Pure."""

from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.episodes.daemons import ended_daemon
from corotui.past.episodes.episode import Episode
from corotui.past.episodes.memberships import departed_nodes
from corotui.past.episodes.signals import Signal, fence_target
from corotui.past.index import EventIndex
from corotui.past.tolerances import LONGEST_LEAVE, SAME_CHANGE, UNTIL_NOTICED

STARTED = {"corosync": LogKind.COROSYNC_STARTED, "pacemaker": LogKind.PACEMAKER_STARTED}
"""The line with which each daemon starts."""
_LONGEST_STOP = 1200.0


def stopped_part(index: EventIndex, stop: LogEvent) -> str:
    """Return how far the stop that begins with a line went: "machine", "corosync" or "pacemaker"."""
    starts = (next(index.following(kind, stop.at + 1e-6, stop.node), None) for kind in STARTED.values())
    until = min([stop.at + _LONGEST_STOP, *(start.at for start in starts if start is not None)])
    kinds = (LogKind.SHUTDOWN, LogKind.COROSYNC_STOPPING, LogKind.UNIT_STOPPING)
    lines = index.find(kinds, stop.at, until, stop.node)
    if any(line.kind is LogKind.SHUTDOWN for line in lines):
        return "machine"
    return "corosync" if "corosync" in map(ended_daemon, lines) else "pacemaker"


def has_started_since(index: EventIndex, stop: LogEvent, at: float) -> bool:
    """True if corosync or Pacemaker has started on a node between a line about its stop and a time."""
    return bool(index.find(STARTED.values(), stop.at + stop.line.resolution, at, stop.node))


def is_independent_of_stop(index: EventIndex, episode: Episode, signal: Signal, event: LogEvent) -> bool:
    """True for a failure that an orderly stop does not explain. Merging the two would blame the administrator."""
    if not episode.begins_with_stop or episode.of(Signal.FENCE) or episode.of(Signal.CRASH):
        return False
    if signal is Signal.RESOURCE:
        is_recovery_of_stop = event.action == "recover" and event.resource in episode.failed_on
        return event.action not in ("stop", "demote") and not is_recovery_of_stop
    if signal is Signal.LOSS:
        return _is_abrupt_loss_of_other(index, episode, event) or _is_later_loss_of_quorum(index, event)
    if signal is Signal.CRASH and index.reboots_between(episode.first, event.at, event.node):
        return True
    is_late = event.at - episode.last > UNTIL_NOTICED
    return is_late or fence_target(event) not in episode.nodes


def _is_later_loss_of_quorum(index: EventIndex, event: LogEvent) -> bool:
    """True if a node kept quorum in its membership, and lost it only later, together with the quorum device."""
    if event.kind is not LogKind.QUORUM_LOST:
        return False
    change = index.latest((LogKind.MEMBERSHIP, LogKind.MEMBERS), event.node, event.at - 1)
    is_settled = change is not None and change.kind is LogKind.MEMBERS
    has_changed = index.find((LogKind.MEMBERSHIP,), event.at - 1, event.at + 1, event.node)
    device = index.find((LogKind.QDEVICE_LOST,), event.at - SAME_CHANGE, event.at + SAME_CHANGE, event.node)
    return is_settled and not has_changed and bool(device)


def _is_abrupt_loss_of_other(index: EventIndex, stop: Episode, event: LogEvent) -> bool:
    """True if the token was lost because of a node that was not being stopped, or had started again."""
    if not index.find((LogKind.TOKEN_LOST,), event.at - LONGEST_LEAVE, event.at):
        return False
    stopped = {line.node for line in stop.of(Signal.STOP) if not has_started_since(index, line, event.at)}
    others = set(departed_nodes(index, event)) - stopped
    if stopped and len(others) == 1 and others <= index.numbered_nodes:
        return False  # it may be the stopped node, whose ID is not known
    return bool(others) and event.node not in stopped
