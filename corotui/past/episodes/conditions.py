"""What the episodes have left unresolved, each with its extent. Pure.

A signal opens a condition, and an observed event ends it: a rejoin, a start or a result. The limits in seconds apply
only if the logs never show that event.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from enum import Enum, auto
from math import inf
from operator import itemgetter

from corotui.cluster.extent import Extent, belongs_to, lasting, moment, owner_of
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.coverage import LogTopic
from corotui.past.episodes.daemons import CONTROLLER, ended_daemon, is_abandoned, is_subdaemon, takes_down
from corotui.past.episodes.episode import Episode
from corotui.past.episodes.memberships import rejoined_nodes
from corotui.past.episodes.signals import DECISION_KINDS, Signal, is_by_tool
from corotui.past.index import EventIndex
from corotui.past.resources import reports_promoted
from corotui.past.tolerances import SAME_CHANGE, UNTIL_NOTICED

_LIMIT = 1200.0  # Pacemaker retries a failed fencing after its recheck interval of 15 minutes
_UNTIL_DECIDED = 30.0  # seconds in which the DC decides on a fencing and requests it, or changes its mind
_FENCE_TIMEOUT = 144.0  # stonith_admin's default, and the fencer's margin of 20 %
_LOST_ACTION = 600.0  # seconds until the DC gives up an action that it has sent to a dead controller
_MAX_EPISODES = 20  # the number of episodes that can wait for one subject
_FENCE_SUCCESSES = (LogKind.FENCE_CONFIRMED_MANUALLY, LogKind.FENCE_WATCHDOG_ASSUMED, LogKind.PVE_FENCE_CONFIRMED)


class Unresolved(Enum):
    """A state that can cause further signals. Its subject is a node, unless it is described otherwise."""

    AWAY = auto()
    """The node is outside the quorate partition, until it rejoins."""
    NO_CONTROLLER = auto()
    """Pacemaker or its controller has ended on the node, until it runs again."""
    UNCLEAN = auto()
    """The DC has a reason to fence the node."""
    FENCING = auto()
    """The fencing of the node has been requested, until it succeeds."""
    TARGETED = auto()
    """A fencing was due. Its result, and the notice to its target, can arrive much later."""
    FAILED = auto()
    """A resource has failed or is being moved, until it has started."""
    UNPROMOTED = auto()
    """A resource has lost or not reached its promoted role, until it is promoted."""
    REACTING = auto()
    """The daemons are still logging their reactions to the last signal about the node."""
    REFORMING = auto()
    """The membership is changing. This concerns all nodes."""


class OpenConditions:
    """The conditions at the present point of a sweep through the logs."""

    def __init__(self, index: EventIndex) -> None:
        self._index = index
        self._open: dict[Unresolved, dict[str, dict[int, tuple[Extent, Episode]]]] = defaultdict(dict)
        self._last_rejoin: dict[str, float] = {}

    def owner(
        self, evidence: Extent, conditions: Iterable[Unresolved], explains: Callable[[Episode], bool] = lambda _: True
    ) -> Episode | None:
        """Return the episode that gets the evidence, of those that have one of the conditions and can explain it."""
        fitting = []
        for condition in conditions:
            by_subject = self._open[condition]
            for subject in (*evidence.subjects, "") if evidence.subjects else by_subject:
                entries = by_subject.get(subject, {}).values()
                fitting += [entry for entry in entries if belongs_to(evidence, entry[0]) and explains(entry[1])]
        owner = owner_of(evidence, fitting, itemgetter(0))
        return None if owner is None else owner[1]

    def holds(self, episode: Episode, condition: Unresolved, subjects: Iterable[str], at: float) -> bool:
        """True if an episode has a condition for one of the subjects at a time."""
        return self.owner(moment(at, subjects), (condition,), lambda other: other is episode) is not None

    def waiting_for(self, node: str) -> list[Episode]:
        """Return the episodes since which a node has not rejoined, however long ago they began."""
        return [episode for _, episode in self._open[Unresolved.AWAY].get(node, {}).values()]

    def open(self, episode: Episode, signal: Signal, event: LogEvent, nodes: Sequence[str]) -> None:
        """Open the conditions that a signal of an episode begins. `nodes` are those that the signal is about."""
        for node in episode.nodes or ("",):
            self._extend(episode, Unresolved.REACTING, node, event.at + SAME_CHANGE)
        if signal is Signal.RESOURCE:
            self._open_for_resource(episode, event)
        elif signal is Signal.FENCE:
            self._open_for_fencing(episode, event, nodes[0])
        elif signal is Signal.LOSS:
            self._open_for_loss(episode, event, nodes)
        else:
            self._open_for_end(episode, signal, event)

    def _open_for_resource(self, episode: Episode, event: LogEvent) -> None:
        self._extend(episode, Unresolved.FAILED, event.resource, event.at + _LIMIT)
        if event.action in ("promote", "demote") or reports_promoted(event):
            self._extend(episode, Unresolved.UNPROMOTED, event.resource, event.at + _LIMIT)
        if event.action == "stop":
            self._expect_fencing(episode, event.target, event.at)

    def _open_for_fencing(self, episode: Episode, event: LogEvent, node: str) -> None:
        self._extend(episode, Unresolved.TARGETED, node, event.at + _LIMIT)
        if event.kind is LogKind.FENCE_DEVICE_RESULT and event.ok:  # in a topology, further devices can follow
            self._extend(episode, Unresolved.AWAY, node, event.at + UNTIL_NOTICED)
        elif event.ok or event.kind in _FENCE_SUCCESSES:
            self._end_fencing(episode, node)
            # A node that boots faster than the token timeout rejoins before its fencing is confirmed.
            if event.at - self._last_rejoin.get(node, -inf) > SAME_CHANGE:
                self._extend(episode, Unresolved.AWAY, node, event.at + UNTIL_NOTICED)
        elif event.kind in (LogKind.FENCED_WHILE_RUNNING, LogKind.SBD_MESSAGE_RECEIVED):
            self._end_fencing(episode, node)
            self._extend(episode, Unresolved.AWAY, node, event.at + UNTIL_NOTICED)
        elif event.kind in DECISION_KINDS:
            self._expect_fencing(episode, node, event.at)
        elif _is_single_request(episode):
            has_failed = event.kind is LogKind.FENCE_RESULT
            self._set(episode, Unresolved.FENCING, node, event.at + (SAME_CHANGE if has_failed else _FENCE_TIMEOUT))
        else:
            self._extend(episode, Unresolved.FENCING, node, event.at + _LIMIT)

    def _open_for_loss(self, episode: Episode, event: LogEvent, nodes: Sequence[str]) -> None:
        self._extend(episode, Unresolved.REFORMING, "", event.at + SAME_CHANGE)
        for node in nodes:
            self._extend(episode, Unresolved.AWAY, node, event.at + _LIMIT)
        # If a node without quorum regains it, it fences the node that left.
        left = self._index.names.left(event)
        if len(left) == 1 and not event.joined and (left[0] not in nodes or not episode.begins_with_stop):
            self._expect_fencing(episode, left[0], event.at)

    def _open_for_end(self, episode: Episode, signal: Signal, event: LogEvent) -> None:
        daemon = ended_daemon(event)
        if not is_subdaemon(daemon):
            self._extend(episode, Unresolved.REFORMING, "", event.at + SAME_CHANGE)
        if daemon in ("", "corosync"):
            self._extend(episode, Unresolved.AWAY, event.node, event.at + _LIMIT)
        elif signal is Signal.STOP or any(map(is_abandoned, episode.ends.values())):
            # Without an abandoned subdaemon, those that need it keep ending until Pacemaker is started again.
            self._extend(episode, Unresolved.NO_CONTROLLER, event.node, event.at + _LIMIT)
        elif takes_down(daemon, CONTROLLER) or not is_subdaemon(daemon):
            # A respawned controller logs no start. The DC has dealt with it when it becomes idle.
            until = event.at + _UNTIL_DECIDED
            if self._index.has(LogKind.TRANSITION, event.at, event.at + UNTIL_NOTICED, ""):
                until = max(until, min(self._index.settled_at(event.at), event.at + _LOST_ACTION))
            self._extend(episode, Unresolved.NO_CONTROLLER, event.node, until)

    def _expect_fencing(self, episode: Episode, node: str, at: float) -> None:
        self._extend(episode, Unresolved.UNCLEAN, node, at + _UNTIL_DECIDED)
        self._extend(episode, Unresolved.TARGETED, node, at + UNTIL_NOTICED)

    def _end_fencing(self, episode: Episode, node: str) -> None:
        for condition in (Unresolved.UNCLEAN, Unresolved.FENCING):
            self._open[condition].get(node, {}).pop(id(episode), None)

    def observe(self, event: LogEvent) -> None:
        """Apply any event that ends a condition, or that shows its reach."""
        if event.kind in (LogKind.MEMBERSHIP, LogKind.NODE_JOINED, LogKind.QUORUM_GAINED):
            self._rejoin(event, rejoined_nodes(self._index, event))
        elif event.kind is LogKind.PACEMAKER_STARTED:
            self._close(Unresolved.NO_CONTROLLER, event.node)
        elif self._is_last_line_of(event, "promote"):
            self._close(Unresolved.FAILED, event.resource)
            self._close(Unresolved.UNPROMOTED, event.resource)
        elif self._is_last_line_of(event, "start"):
            self._close(Unresolved.AWAY, event.resource)  # if it is the connection to a remote node
            self._close(Unresolved.FAILED, event.resource)
        elif event.kind is LogKind.RESOURCE_ACTION and event.action == "move":
            episode = self.owner(moment(event.at, [event.target]), (Unresolved.REACTING,))
            if episode is not None:
                self._extend(episode, Unresolved.FAILED, event.resource, event.at + _LIMIT)

    def _is_last_line_of(self, event: LogEvent, action: str) -> bool:
        """True for a successful operation, and for the beginning of one whose result no log would show."""
        if event.action != action:
            return False
        if event.kind is LogKind.OPERATION_STARTED:
            return self._index.coverage.until(event.target, LogTopic.MANAGER, event.at) < event.at
        return event.kind is LogKind.OPERATION_RESULT and bool(event.ok)

    def _rejoin(self, event: LogEvent, nodes: set[str]) -> None:
        episodes = {id(episode): episode for node in nodes for episode in self.waiting_for(node)}
        for episode in episodes.values():
            episode.rejoins.append(event)
        for node in nodes:
            self._close(Unresolved.AWAY, node)
            self._last_rejoin[node] = event.at
            for condition in (Unresolved.UNCLEAN, Unresolved.FENCING):
                for extent, episode in list(self._open[condition].get(node, {}).values()):
                    if extent.until >= event.at:
                        self._set(episode, condition, node, event.at + SAME_CHANGE)  # only its result can still arrive

    def _extend(self, episode: Episode, condition: Unresolved, subject: str, until: float) -> None:
        entry = self._open[condition].get(subject, {}).get(id(episode))
        if entry is None or entry[0].until < until:
            self._set(episode, condition, subject, until)

    def _set(self, episode: Episode, condition: Unresolved, subject: str, until: float) -> None:
        entries = self._open[condition].setdefault(subject, {})
        entries.pop(id(episode), None)
        entries[id(episode)] = (lasting(episode.first, until, [subject]), episode)
        if len(entries) > _MAX_EPISODES:
            del entries[next(iter(entries))]

    def _close(self, condition: Unresolved, subject: str) -> None:
        self._open[condition].pop(subject, None)


def _is_single_request(episode: Episode) -> bool:
    """True if a tool requested the fencing. Only the scheduler tries again after a failure or a timeout."""
    events = episode.of(Signal.FENCE)
    return not any(event.kind in DECISION_KINDS for event in events) and any(map(is_by_tool, events))
