"""Divide the events into episodes, each of which becomes one incident.

Time alone cannot separate incidents: a watchdog resets a node a minute after the trigger, while an unrelated failure
can follow within seconds. An episode therefore keeps track of what is still unresolved, such as a node that has not
rejoined or a resource that has not restarted. An event about such a subject continues the episode.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import field
from enum import Enum, auto
from math import inf

from corotui.classes import dataclass
from corotui.diagnosis.incidents.coverage import LogTopic
from corotui.diagnosis.incidents.index import CONTROLLERS, EventIndex, Reboot
from corotui.diagnosis.incidents.resources import is_same_failure, may_explain_fencing
from corotui.stack.logs.kinds import LogKind
from corotui.stack.logs.model import LogEvent

FENCE_KINDS = frozenset(
    {
        LogKind.FENCE_DECIDED,
        LogKind.FENCE_SCHEDULED,
        LogKind.FENCE_REQUESTED,
        LogKind.FENCE_DELEGATED,
        LogKind.FENCE_DELAYED,
        LogKind.FENCE_DEVICE_RESULT,
        LogKind.FENCE_RESULT,
        LogKind.FENCE_NO_DEVICE,
        LogKind.FENCE_GAVE_UP,
        LogKind.FENCE_WATCHDOG_WAIT,
        LogKind.FENCE_WATCHDOG_ASSUMED,
        LogKind.FENCE_CONFIRMED_MANUALLY,
        LogKind.FENCED_WHILE_RUNNING,
        LogKind.SBD_MESSAGE_SENT,
        LogKind.SBD_MESSAGE_RECEIVED,
        LogKind.DLM_FENCE_REQUESTED,
        LogKind.DLM_FENCE_RESULT,
        LogKind.PVE_FENCE_DECIDED,
        LogKind.PVE_FENCE_CONFIRMED,
    }
)
DECISION_KINDS = frozenset({LogKind.FENCE_DECIDED, LogKind.FENCE_SCHEDULED})
SELF_RESET_KINDS = frozenset({LogKind.SBD_RESET, LogKind.PVE_WATCHDOG_EXPIRED, LogKind.WATCHDOG_RESET})
_CRASH_KINDS = frozenset(
    {LogKind.COROSYNC_FAILED, LogKind.COROSYNC_KILLED, LogKind.COROSYNC_CONNECTION_LOST, LogKind.KERNEL_PANIC}
)
_STOP_KINDS = frozenset({LogKind.PACEMAKER_STOPPING, LogKind.COROSYNC_STOPPING, LogKind.SHUTDOWN})
_LOSS_KINDS = frozenset({LogKind.TOKEN_LOST, LogKind.QUORUM_LOST, LogKind.NODE_LOST, LogKind.RECEIVE_FAILED})
SIGNAL_KINDS = frozenset(
    {
        *(*FENCE_KINDS, *SELF_RESET_KINDS, *_CRASH_KINDS, *_STOP_KINDS, *_LOSS_KINDS),
        *(LogKind.MEMBERSHIP, LogKind.UNIT_STOPPING, LogKind.UNIT_DIED, LogKind.DAEMON_DIED, LogKind.RESOURCE_ACTION),
    }
)
"""The kinds of the events that can be a signal by themselves."""
_START_KINDS = (LogKind.COROSYNC_STARTED, LogKind.PACEMAKER_STARTED)
_FENCE_SUCCESS_KINDS = frozenset(
    {LogKind.FENCE_CONFIRMED_MANUALLY, LogKind.FENCE_WATCHDOG_ASSUMED, LogKind.PVE_FENCE_CONFIRMED}
)
_RESULT_KINDS = frozenset({LogKind.FENCE_DEVICE_RESULT, LogKind.FENCE_RESULT, LogKind.FENCE_WATCHDOG_ASSUMED})
CLUSTER_UNITS = frozenset({"corosync.service", "pacemaker.service", "sbd.service", "dlm.service"})

_INTERRUPTING = ("stop", "move", "restart")
QUIET = 10.0
"""Seconds within which events belong together even if they are about different subjects."""
_UNRESOLVED = 1200.0  # Pacemaker retries a failed fencing after its recheck interval of 15 minutes
_UNTIL_NOTICED = 120.0  # an upper bound for the token and consensus timeouts together
_UNTIL_RESPAWNED = 30.0
_UNTIL_PROBED = 300.0  # seconds from a boot until Pacemaker has probed its resources
_FENCE_TIMEOUT = 144.0  # stonith_admin's default, and the fencer's margin of 20 %
_LONGEST_ISOLATION = 86400.0
_MAX_COMPARED = 100  # the number of an episode's latest signals that are compared with a failure
_MAX_WAITING = 20  # the number of recent episodes that a node can end by rejoining


class Signal(Enum):
    """The ways in which an event can begin or continue an episode."""

    LOSS = auto()
    """The token, a member or quorum was lost."""
    STOP = auto()
    """A node or its cluster software began an orderly stop."""
    CRASH = auto()
    RESOURCE = auto()
    FENCE = auto()


class _Pending(Enum):
    """What an episode waits for."""

    REJOIN = auto()
    PACEMAKER_START = auto()
    FENCE_RESULT = auto()
    RESOURCE_START = auto()


@dataclass
class Episode:
    """The events that belong to one incident."""

    signals: list[tuple[Signal, LogEvent]] = field(default_factory=list)
    nodes: set[str] = field(default_factory=set)
    """The nodes that any signal is about."""
    reboots: list[Reboot] = field(default_factory=list)
    rejoins: list[LogEvent] = field(default_factory=list)
    pending: dict[tuple[_Pending, str], float] = field(default_factory=dict)
    """The time until which each unresolved subject attracts further events."""
    last_change: float = -inf
    """The time of the last LOSS, STOP or CRASH signal, which can affect any node."""

    def of(self, *signals: Signal) -> list[LogEvent]:
        """Return the events of the given signals, oldest first."""
        return [event for signal, event in self.signals if signal in signals]

    @property
    def failed_resources(self) -> set[str]:
        return {event.resource for event in self.of(Signal.RESOURCE)}

    @property
    def is_empty(self) -> bool:
        """True if no node, daemon or resource failed or stopped."""
        return not self.signals and not self.reboots

    @property
    def begins_with_stop(self) -> bool:
        return bool(self.signals) and self.signals[0][0] is Signal.STOP

    @property
    def last_token(self) -> float | None:
        """When the token last arrived before it was lost, if corosync logged its timeout."""
        return next((event.at - event.seconds for event in self.of(Signal.LOSS) if event.seconds), None)

    @property
    def first(self) -> float:
        return self.signals[0][1].at if self.signals else self.reboots[0].at

    @property
    def last(self) -> float:
        return self.signals[-1][1].at if self.signals else self.reboots[-1].at


def fence_target(event: LogEvent) -> str:
    """Return the node that a fencing event is about."""
    return event.target or event.node


def find_episodes(index: EventIndex) -> list[Episode]:
    """Return the episodes, oldest first."""
    sweep = _Sweep(index)
    for event in index.events:
        sweep.add(event)
    episodes = [episode for episode in sweep.episodes if not _is_cleanup_after_reset(index, episode)]
    episodes = [episode for episode in episodes if not _is_end_of_last_node(index, episode)]
    for reboot in index.reboots:
        _add_reboot(index, episodes, reboot)
    return sorted(episodes, key=lambda episode: episode.first)


def _is_cleanup_after_reset(index: EventIndex, episode: Episode) -> bool:
    """True if Pacemaker only recovered what a reset had left behind: each resource's first start then succeeded."""
    for signal, event in episode.signals:
        if signal is not Signal.RESOURCE or event.action not in ("probe", "recover"):
            return False
        boots = index.reboots_between(event.at - _UNTIL_PROBED, event.at, event.target)
        if not boots or boots[-1].orderly is not False:
            return False
        results = index.find((LogKind.OPERATION_RESULT,), boots[-1].at, event.at + _UNTIL_PROBED)
        starts = [item for item in results if (item.action, item.resource) == ("start", event.resource)]
        first = next((start for start in starts if start.target == event.target), None)
        if first is None or not first.ok or first.at < event.at:
            return False
    return True


def _is_end_of_last_node(index: EventIndex, episode: Episode) -> bool:
    """True if a node lost the token because the others had lost power, and then lost power too."""
    if any(event.kind is not LogKind.TOKEN_LOST or next_membership(index, event) for _, event in episode.signals):
        return False
    witnesses = {event.node for _, event in episode.signals}
    resets = {}
    for reboot in reversed(index.reboots_between(episode.last, inf)):
        resets[reboot.node] = reboot
    down = set()
    for node, reboot in resets.items():
        latest = episode.last + QUIET if node in witnesses else episode.first
        if reboot.orderly is False and reboot.last_line is not None and reboot.last_line <= latest:
            down.add(node)
    survivors = {event.node for event in index.between(episode.first, episode.last + QUIET)} - down
    return witnesses < down and not survivors


def _signal(index: EventIndex, event: LogEvent) -> Signal | None:
    return Signal.RESOURCE if index.is_new_failure(event) else signal_of(event)


def signal_of(event: LogEvent) -> Signal | None:
    """Return the signal that an event is by itself. Whether an action's failure is new depends on the other events."""
    kind = event.kind
    if kind not in SIGNAL_KINDS:
        return None
    if kind in FENCE_KINDS:
        is_anonymous = kind is LogKind.FENCE_DELAYED and not event.target  # before 2.0.2
        return None if is_anonymous else Signal.FENCE
    if kind in _LOSS_KINDS or (kind is LogKind.MEMBERSHIP and event.left):
        return Signal.LOSS
    if kind in _STOP_KINDS or (kind is LogKind.UNIT_STOPPING and event.unit in CLUSTER_UNITS):
        return Signal.STOP
    if kind in _CRASH_KINDS or kind in SELF_RESET_KINDS or kind is LogKind.DAEMON_DIED:
        return Signal.CRASH
    if kind is LogKind.UNIT_DIED and event.unit in CLUSTER_UNITS:
        return Signal.CRASH
    # The scheduler repeats old failures in every transition, but it plans a recovery only for a new failure.
    if kind is LogKind.RESOURCE_ACTION and event.action == "recover":
        return Signal.RESOURCE
    return None


def _affects_only_pacemaker(event: LogEvent) -> bool:
    if event.kind in (LogKind.UNIT_STOPPING, LogKind.UNIT_DIED):
        return event.unit != "corosync.service"
    return event.kind in (LogKind.PACEMAKER_STOPPING, LogKind.DAEMON_DIED)


class _Sweep:
    """Assigns events to episodes in time order."""

    def __init__(self, index: EventIndex) -> None:
        self._index = index
        self.episodes: list[Episode] = []
        self._active: list[Episode] = []
        self._last_rejoin: dict[str, float] = {}

    def add(self, event: LogEvent) -> None:
        signal = _signal(self._index, event)
        if signal is not None and not self._is_own_departure(signal, event):
            self._add_signal(signal, event)
        self._resolve(event)

    def _is_own_departure(self, signal: Signal, event: LogEvent) -> bool:
        """True for the membership that some versions log on a node while it stops."""
        if signal is not Signal.LOSS:
            return False
        state = self._index.latest((LogKind.COROSYNC_STOPPING, LogKind.COROSYNC_STARTED), event.node, event.at)
        return state is not None and state.kind is LogKind.COROSYNC_STOPPING and event.at - state.at < 1

    def _add_signal(self, signal: Signal, event: LogEvent) -> None:
        self._active = [episode for episode in self._active if event.at - episode.last <= _UNRESOLVED]
        subjects = self._subjects(signal, event)
        episode = self._continued(signal, event, subjects) or self._simultaneous(signal, event, subjects)
        if episode is None and signal is Signal.STOP:
            episode = self._still_isolating(event)
        if episode is None:
            episode = Episode()
            self.episodes.append(episode)
            self._active.append(episode)
        episode.signals.append((signal, event))
        left = self._index.names.left(event)
        episode.nodes.update(subjects, left)
        # A node without quorum is the subject of a loss. If it regains quorum, the node that left is still awaited.
        if len(left) == 1 and left[0] not in subjects and not event.joined:
            episode.pending.setdefault((_Pending.FENCE_RESULT, left[0]), event.at + _UNTIL_RESPAWNED)
        if signal in (Signal.LOSS, Signal.STOP, Signal.CRASH):
            episode.last_change = event.at
        for subject in subjects:
            self._wait_for(episode, signal, event, subject)

    def _subjects(self, signal: Signal, event: LogEvent) -> list[str]:
        if signal in (Signal.FENCE, Signal.RESOURCE):
            return [fence_target(event)]
        if signal is not Signal.LOSS or event.kind in (LogKind.QUORUM_LOST, LogKind.RECEIVE_FAILED):
            return [event.node]
        change = self._change_of(event)
        if change is None:
            return []
        if not keeps_quorum(self._index, change):
            return [event.node]
        return self._index.names.left(change)

    def _continued(self, signal: Signal, event: LogEvent, subjects: list[str]) -> Episode | None:
        """Return the latest episode that waits for one of the event's subjects."""
        kinds = [_Pending.REJOIN, _Pending.FENCE_RESULT]
        if signal is not Signal.LOSS:
            kinds.append(_Pending.PACEMAKER_START)
        keys = [(kind, subject) for kind in kinds for subject in subjects]
        # A survivor that loses quorum is the subject of the loss, but the node that left explains it.
        keys += [(kind, node) for kind in kinds for node in self._departed(signal, event)]
        if event.kind is LogKind.TOKEN_LOST:  # a paused node notices its own loss only when it runs again
            keys.append((_Pending.REJOIN, event.node))
        if signal is Signal.RESOURCE:
            keys.append((_Pending.RESOURCE_START, event.resource))
            keys += [(kind, event.resource) for kind in kinds]  # a remote node's connection has the node's name
        for episode in reversed(self._active):
            if self._is_independent_of_stop(episode, signal, event) or _is_fenced_for_other_reason(episode, event):
                continue
            if signal is Signal.RESOURCE and self._is_after_recovery(episode, event):
                continue
            if any(episode.pending.get(key, -inf) >= event.at for key in keys) or _is_own_return(episode, event):
                return episode
            is_awaited = (_Pending.FENCE_RESULT, fence_target(event)) in episode.pending
            is_prompt = event.at - episode.last <= _UNTIL_NOTICED and event.client in ("", *CONTROLLERS)
            if event.kind in _RESULT_KINDS and is_awaited and (is_prompt or not _is_only_decided(episode)):
                return episode
        if event.kind is LogKind.FENCED_WHILE_RUNNING:
            fenced = (episode for episode in reversed(self._active) if episode.of(Signal.FENCE))
            return next((episode for episode in fenced if event.node in episode.nodes), None)
        return None

    def _is_after_recovery(self, episode: Episode, failure: LogEvent) -> bool:
        """True if a lost node has returned and Pacemaker has become idle, so that nothing is awaited any more."""
        if not episode.rejoins or failure.resource in episode.failed_resources:
            return False
        return self._index.was_idle(max(episode.last, episode.rejoins[-1].at), failure.at - QUIET)

    def _change_of(self, loss: LogEvent) -> LogEvent | None:
        """Return the line that names the nodes of a loss. For a lost token, it is the next membership."""
        return next_membership(self._index, loss) if loss.kind is LogKind.TOKEN_LOST else loss

    def _departed(self, signal: Signal, event: LogEvent) -> list[str]:
        """Return the nodes that left in the membership change to which a loss belongs."""
        if signal is not Signal.LOSS:
            return []
        change = self._change_of(event)
        return [] if change is None else self._index.names.left(change)

    def _is_independent_of_stop(self, episode: Episode, signal: Signal, event: LogEvent) -> bool:
        """True for a failure that an orderly stop does not explain. Merging the two would blame the administrator."""
        if not episode.begins_with_stop or episode.of(Signal.FENCE, Signal.CRASH) or signal is Signal.STOP:
            return False
        if signal is Signal.RESOURCE:
            is_recovery_of_stop = event.action == "recover" and event.resource in episode.failed_resources
            return event.action not in ("stop", "demote") and not is_recovery_of_stop
        if signal is Signal.LOSS:
            return self._is_abrupt_loss_of_other(episode, event) or self._is_later_loss_of_quorum(event)
        if signal is Signal.CRASH and self._index.reboots_between(episode.first, event.at, event.node):
            return True
        is_late = event.at - episode.last > _UNTIL_NOTICED
        return is_late or fence_target(event) not in episode.nodes

    def _is_later_loss_of_quorum(self, event: LogEvent) -> bool:
        """True if a node kept quorum in its membership, and lost it only later, together with the quorum device."""
        if event.kind is not LogKind.QUORUM_LOST:
            return False
        change = self._index.latest((LogKind.MEMBERSHIP, LogKind.MEMBERS), event.node, event.at - 1)
        is_settled = change is not None and change.kind is LogKind.MEMBERS
        has_changed = self._index.find((LogKind.MEMBERSHIP,), event.at - 1, event.at + 1, event.node)
        device = self._index.find((LogKind.QDEVICE_LOST,), event.at - QUIET, event.at + QUIET, event.node)
        return is_settled and not has_changed and bool(device)

    def _is_abrupt_loss_of_other(self, stop: Episode, event: LogEvent) -> bool:
        """True if the token was lost because of a node that was not being stopped, or had started again."""
        if not self._index.find((LogKind.TOKEN_LOST,), event.at - _UNTIL_RESPAWNED, event.at):
            return False
        stopped = set()
        for line in stop.of(Signal.STOP):
            if not self._index.find(_START_KINDS, line.at + line.line.resolution, event.at, line.node):
                stopped.add(line.node)
        others = set(self._departed(Signal.LOSS, event)) - stopped
        if stopped and len(others) == 1 and others <= self._index.numbered_nodes:
            return False  # it may be the stopped node, whose ID is not known
        return bool(others) and event.node not in stopped

    def _still_isolating(self, stop: LogEvent) -> Episode | None:
        """Return the episode that has kept a node without quorum until it is stopped, however long ago it began."""
        change = self._index.latest((LogKind.QUORUM_LOST, LogKind.QUORUM_GAINED), stop.node, stop.at)
        if change is None or change.kind is LogKind.QUORUM_GAINED:
            return None
        for episode in reversed(self.episodes[-_MAX_WAITING:]):
            is_waiting = (_Pending.REJOIN, stop.node) in episode.pending and not episode.begins_with_stop
            is_recent = stop.at - episode.last <= _LONGEST_ISOLATION
            if is_waiting and is_recent and any(event is change for _, event in episode.signals):
                self._active.append(episode)
                return episode
        return None

    def _simultaneous(self, signal: Signal, event: LogEvent, subjects: list[str]) -> Episode | None:
        """Return the latest episode that the event follows too closely to be independent."""
        for episode in reversed(self._active):
            if signal is Signal.STOP:
                is_joint_stop = episode.begins_with_stop and bool(episode.pending)
                if is_joint_stop and event.at - episode.first <= QUIET:
                    return episode
                continue
            if self._is_independent_of_stop(episode, signal, event) or _is_fenced_for_other_reason(episode, event):
                continue
            if self._is_failure_of_other(episode, signal, event):
                continue
            if signal is Signal.RESOURCE and self._is_separate_failure(episode, event):
                continue
            if signal is Signal.RESOURCE and self._shares_failure(episode, event):
                return episode
            if signal is Signal.FENCE and _is_same_transition(episode.signals[-1][1], event):
                return episode
            if signal is Signal.FENCE and self._lacks_membership(episode) and event.at - episode.last <= _UNTIL_NOTICED:
                return episode
            is_related = not subjects or not episode.nodes.isdisjoint(subjects)
            if signal is Signal.FENCE:  # a remote or guest node is lost when its connection or its machine fails
                is_related = is_related or not episode.failed_resources.isdisjoint((event.target, event.resource))
            if event.at - (episode.last if is_related else episode.last_change) <= QUIET:
                return episode
        return None

    def _is_failure_of_other(self, episode: Episode, signal: Signal, event: LogEvent) -> bool:
        """True if the ring has recovered from the episode, and then another node crashes or costs the token."""
        if episode.signals[0][1].kind is not LogKind.TOKEN_LOST:
            return False
        if any(kind is _Pending.REJOIN for kind, _ in episode.pending) or episode.of(Signal.FENCE):
            return False
        culprit = event.node if signal is Signal.CRASH and episode.rejoins else self._index.token_suspect(event)
        return len({self._index.token_suspect(episode.signals[0][1]), culprit} - {""}) == 2

    def _lacks_membership(self, episode: Episode) -> bool:
        """True if the logs show only a lost token, and not who left. People shorten logs."""
        return not episode.nodes and all(self._change_of(event) is None for _, event in episode.signals)

    def _shares_failure(self, episode: Episode, event: LogEvent) -> bool:
        """True if the same operation has just failed in the episode. One cause can affect it on all nodes."""
        if not self._index.is_new_failure(event):
            return False
        recent = [other for _, other in episode.signals[-_MAX_COMPARED:] if self._index.is_new_failure(other)]
        return any(is_same_failure(other, event) for other in recent)

    def _is_separate_failure(self, episode: Episode, event: LogEvent) -> bool:
        """True if another resource fails after the recovery, or in a start that no recovery has caused."""
        if event.resource in episode.failed_resources:
            return False
        if self._index.has_settled(episode.last, event.at):
            return True
        if event.action != "start" or any(signal is not Signal.RESOURCE for signal, _ in episode.signals):
            return False
        reactions = self._index.find((LogKind.RESOURCE_ACTION, LogKind.OPERATION_RESULT), episode.first, event.at)
        return not any(item.resource == event.resource and item.action in _INTERRUPTING for item in reactions)

    def _wait_for(self, episode: Episode, signal: Signal, event: LogEvent, node: str) -> None:
        def wait(kind: _Pending, seconds: float = _UNRESOLVED) -> None:
            episode.pending[kind, node] = max(event.at + seconds, episode.pending.get((kind, node), -inf))

        if signal is Signal.RESOURCE:
            episode.pending[_Pending.RESOURCE_START, event.resource] = event.at + _UNRESOLVED
            if event.action == "stop":
                wait(_Pending.FENCE_RESULT, _UNTIL_RESPAWNED)
        elif signal is Signal.FENCE and (event.ok or event.kind in _FENCE_SUCCESS_KINDS):
            if event.kind is not LogKind.FENCE_DEVICE_RESULT:
                episode.pending.pop((_Pending.FENCE_RESULT, node), None)
            # A node that boots faster than the token timeout rejoins before its fencing is confirmed.
            if event.at - self._last_rejoin.get(node, -inf) > QUIET or event.kind is LogKind.FENCE_DEVICE_RESULT:
                wait(_Pending.REJOIN, _UNTIL_NOTICED)
        elif event.kind in (LogKind.FENCED_WHILE_RUNNING, LogKind.SBD_MESSAGE_RECEIVED):
            episode.pending.pop((_Pending.FENCE_RESULT, node), None)
            wait(_Pending.REJOIN, _UNTIL_NOTICED)
        elif event.kind in DECISION_KINDS:
            wait(_Pending.FENCE_RESULT, _UNTIL_RESPAWNED)  # the scheduler can change its mind
        elif signal is Signal.FENCE and _is_single_request(episode):
            has_failed = event.kind is LogKind.FENCE_RESULT
            episode.pending[_Pending.FENCE_RESULT, node] = event.at + (QUIET if has_failed else _FENCE_TIMEOUT)
        elif signal is Signal.FENCE:
            wait(_Pending.FENCE_RESULT)
        elif _affects_only_pacemaker(event):
            wait(_Pending.PACEMAKER_START, _UNRESOLVED if signal is Signal.STOP else _UNTIL_RESPAWNED)
        else:
            wait(_Pending.REJOIN)

    def _resolve(self, event: LogEvent) -> None:
        if event.kind in (LogKind.MEMBERSHIP, LogKind.NODE_JOINED):
            others = set(self._index.names.joined(event)) - {event.node}
            state = self._index.latest((LogKind.MEMBERSHIP, LogKind.COROSYNC_STARTED), event.node, event.at - 1e-6)
            is_first = len(event.joined) == 1 and state is not None and state.kind is LogKind.COROSYNC_STARTED
            if others and not (is_first and event.node not in self._index.names.by_id.values()):
                self._rejoin(event, {*others, event.node})
        elif event.kind is LogKind.QUORUM_GAINED:
            self._rejoin(event, {event.node})
        elif event.kind is LogKind.PACEMAKER_STARTED:
            self._clear([(_Pending.PACEMAKER_START, event.node)])
        elif self._is_last_line_of_start(event):
            self._clear([(_Pending.RESOURCE_START, event.resource)])
        elif event.kind is LogKind.RESOURCE_ACTION and event.action == "move":
            for episode in self._active:
                if event.target in episode.nodes and event.at - episode.last <= QUIET:
                    episode.pending[_Pending.RESOURCE_START, event.resource] = event.at + _UNRESOLVED

    def _is_last_line_of_start(self, event: LogEvent) -> bool:
        """True for a successful start, and for the beginning of a start whose result no log would show."""
        if event.kind is LogKind.OPERATION_STARTED and event.action == "start":
            return self._index.coverage.until(event.target, LogTopic.MANAGER, event.at) < event.at
        return event.kind is LogKind.OPERATION_RESULT and bool(event.ok) and event.action in ("start", "promote")

    def _rejoin(self, event: LogEvent, nodes: set[str]) -> None:
        for episode in self.episodes[-_MAX_WAITING:]:
            if any((_Pending.REJOIN, node) in episode.pending for node in nodes):
                episode.rejoins.append(event)
            for node in nodes:
                episode.pending.pop((_Pending.REJOIN, node), None)
                if episode.pending.get((_Pending.FENCE_RESULT, node), -inf) >= event.at:
                    episode.pending[_Pending.FENCE_RESULT, node] = event.at + QUIET  # only its result can still arrive
        self._last_rejoin.update(dict.fromkeys(nodes, event.at))

    def _clear(self, keys: Iterable[tuple[_Pending, str]]) -> None:
        for key in keys:
            for episode in self._active:
                episode.pending.pop(key, None)


def left_and_rejoined(event: LogEvent) -> bool:
    """True for a membership in which all nodes that left have joined again."""
    return bool(event.left) and set(event.left) <= set(event.joined)


def _is_own_return(episode: Episode, event: LogEvent) -> bool:
    """True for the line in which a paused node loses and finds the others, which have logged its return first."""
    is_same_ring = bool(event.ring) and any(rejoin.ring == event.ring for rejoin in episode.rejoins[-1:])
    return is_same_ring and left_and_rejoined(event)


def _is_fenced_for_other_reason(episode: Episode, event: LogEvent) -> bool:
    """True if only resources have failed in an episode, and the event is a fencing that they do not explain."""
    if event.kind not in DECISION_KINDS or any(signal is not Signal.RESOURCE for signal, _ in episode.signals):
        return False
    return not may_explain_fencing(episode.failed_resources, event)


def _is_single_request(episode: Episode) -> bool:
    """True if a tool requested the fencing. Only the scheduler tries again after a failure or a timeout."""
    events = episode.of(Signal.FENCE)
    is_by_tool = any(event.client not in ("", *CONTROLLERS) for event in events)
    return is_by_tool and not any(event.kind in DECISION_KINDS for event in events)


def _is_same_transition(first: LogEvent, second: LogEvent) -> bool:
    """True if the DC decided or requested two fencings together."""
    kinds = (*DECISION_KINDS, LogKind.FENCE_REQUESTED)
    is_by_dc = all(event.kind in kinds and event.client in ("", *CONTROLLERS) for event in (first, second))
    return is_by_dc and first.node == second.node and second.at - first.at <= 1


def _is_only_decided(episode: Episode) -> bool:
    return all(event.kind in DECISION_KINDS for event in episode.of(Signal.FENCE))


def next_membership(index: EventIndex, event: LogEvent) -> LogEvent | None:
    """Return the membership that the event's node formed next, unless its corosync was started again first."""
    # A list of members follows every membership, and only a complete membership can lose the token. If either line
    # comes first, the line of the membership is missing.
    kinds = (LogKind.MEMBERSHIP, LogKind.MEMBERS, LogKind.TOKEN_LOST, LogKind.COROSYNC_STARTED)
    found = index.find(kinds, event.at, event.at + _UNTIL_NOTICED, event.node)
    found = [other for other in found if other.kind is not LogKind.MEMBERS or other.at > event.at]
    found = [other for other in found if other.kind is not LogKind.TOKEN_LOST or other.at > event.at + 1]
    return found[0] if found and found[0].kind is LogKind.MEMBERSHIP else None


def keeps_quorum(index: EventIndex, membership: LogEvent) -> bool:
    """True if the node that logged a membership had quorum in it."""
    # With a quorum device, corosync reports the result only after the device has voted.
    until = membership.at + _UNTIL_NOTICED / 2
    kinds = (LogKind.MEMBERS, LogKind.MEMBERSHIP, LogKind.COROSYNC_STARTED)
    later = [event for event in index.find(kinds, membership.at, until, membership.node) if event is not membership]
    completed = later[0].at if later and later[0].kind is LogKind.MEMBERS else membership.at + 1
    # The line about lost quorum may be missing. A minority keeps quorum only if it then acts like a majority.
    departed = len(set(membership.left) - set(membership.joined))
    known = len(index.names.by_id) + len(index.numbered_nodes)
    remaining = len(later[0].members) if later and later[0].members else known - departed
    if 0 < remaining < departed:
        return bool(index.find(DECISION_KINDS, membership.at, until, membership.node))
    return index.has_quorum(membership.node, completed)


def _add_reboot(index: EventIndex, episodes: list[Episode], reboot: Reboot) -> None:
    """Add a boot to the episode in which the node went down. An unexplained boot becomes an episode."""
    last_line = -inf if reboot.last_line is None else reboot.last_line
    involved = [episode for episode in episodes if reboot.node in episode.nodes and episode.signals]
    involved = [episode for episode in involved if episode.last >= last_line - _UNTIL_NOTICED]
    booted_by = reboot.at + reboot.event.line.resolution  # a timestamp without fractions is rounded down
    before = [episode for episode in involved if episode.first <= booted_by and _was_down(episode, reboot)]
    # A fast boot ends before the other nodes notice that the node was gone.
    after = [
        episode
        for episode in involved
        if episode.signals[0][0] is Signal.LOSS and 0 < episode.first - reboot.at <= _UNTIL_NOTICED / 2
    ]
    if after and _has_rejoined(index, reboot, after[0].first):
        after = []
    if before or (after and not reboot.orderly):
        (before[-1] if before else after[0]).reboots.append(reboot)
        return
    if reboot.orderly is not False:
        return
    for episode in episodes:
        others = [other for other in episode.reboots if other.node != reboot.node and other.orderly is False]
        # Nodes that lose power together cannot log each other's loss.
        if not episode.signals and any(last_line < other.at and reboot.at - other.at < 300 for other in others):
            episode.reboots.append(reboot)
            episode.nodes.add(reboot.node)
            return
    episodes.append(Episode(nodes={reboot.node}, reboots=[reboot]))


def _has_rejoined(index: EventIndex, reboot: Reboot, until: float) -> bool:
    """True if a node became a member again between its boot and a time."""
    for event in index.find((LogKind.MEMBERSHIP, LogKind.QUORUM_GAINED), reboot.at, until - 1):
        if event.node == reboot.node and event.kind is LogKind.QUORUM_GAINED:
            return True
        if event.node != reboot.node and reboot.node in index.names.joined(event):
            return True
    return False


def _was_down(episode: Episode, reboot: Reboot) -> bool:
    """True if the node had not recovered from the episode before it booted."""
    if all(signal is Signal.RESOURCE and event.action != "stop" for signal, event in episode.signals):
        return False
    return not any(episode.last <= event.at < reboot.at for event in episode.rejoins)
