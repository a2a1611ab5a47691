"""Decide which earlier episode has caused a signal. Pure.

Time alone cannot separate incidents: a watchdog resets a node a minute after the trigger, while an unrelated failure
can follow within seconds. So a signal continues an episode only if that episode has an open condition whose extent
fits the signal, and a known mechanism leads from the one to the other. Each kind of signal has one method here, which
lists the conditions that can cause it, the most specific first. Any other signal is the trigger of a new episode.
"""

from corotui.cluster.extent import belongs_to, lasting, moment
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.episodes import daemons
from corotui.past.episodes.conditions import OpenConditions, Unresolved
from corotui.past.episodes.episode import Episode
from corotui.past.episodes.memberships import change_of, departed_nodes, excluded_nodes, left_and_rejoined
from corotui.past.episodes.signals import DECISION_KINDS, Signal, fence_target, is_by_tool, is_startup_fencing
from corotui.past.episodes.stops import has_started_since, is_independent_of_stop, stopped_part
from corotui.past.index import EventIndex
from corotui.past.resources import (
    REPORTED_FAILURE,
    ResourceType,
    error_shape,
    is_same_failure,
    is_timeout,
    may_explain_fencing,
    reports_not_running,
    waited_seconds,
)
from corotui.past.tolerances import SAME_CHANGE, UNTIL_NOTICED

_OUTSIDE = (Unresolved.AWAY, Unresolved.UNCLEAN, Unresolved.FENCING)
_DOWN = (*_OUTSIDE, Unresolved.NO_CONTROLLER)
_RESULTS = (LogKind.FENCE_DEVICE_RESULT, LogKind.FENCE_RESULT, LogKind.FENCE_WATCHDOG_ASSUMED)
_INTERRUPTING = ("stop", "move", "restart")
_ONE_COMMAND = 0.5  # seconds in which one command kills several processes
_LAST_WORDS = 2.0  # seconds from an agent's last error to the result of its operation
_LONGEST_ISOLATION = 86400.0
_MAX_COMPARED = 100  # the number of an episode's latest signals that are compared with a new one


class Causality:
    """Finds the episode of each signal, from the conditions that are open at its time."""

    def __init__(self, index: EventIndex, conditions: OpenConditions) -> None:
        self._index = index
        self._conditions = conditions

    def cause_of(self, signal: Signal, event: LogEvent) -> Episode | None:
        """Return the episode that a signal continues, or None if it begins one."""
        methods = {
            Signal.LOSS: self._of_loss,
            Signal.STOP: self._of_stop,
            Signal.CRASH: self._of_crash,
            Signal.FENCE: self._of_fencing,
            Signal.RESOURCE: self._of_resource,
        }
        return methods[signal](event)

    # The loss of the token, a member or quorum

    def _of_loss(self, event: LogEvent) -> Episode | None:
        def explains(episode: Episode) -> bool:
            is_independent = is_independent_of_stop(self._index, episode, Signal.LOSS, event)
            return not is_independent and not self._has_ring_recovered(episode, event)

        def is_same_change(episode: Episode) -> bool:
            return _is_early_symptom(episode, event) if episode.is_local else explains(episode)

        owner = self._conditions.owner
        excluded = excluded_nodes(self._index, event)
        # A survivor that loses quorum is excluded too, but the node that left explains it.
        nodes = [*excluded, *departed_nodes(self._index, event)]
        episode = owner(moment(event.at, nodes), _OUTSIDE, explains) if nodes else None
        if episode is None and event.kind is LogKind.TOKEN_LOST:
            # A paused node notices its own loss only when it runs again.
            episode = owner(moment(event.at, [event.node]), (Unresolved.AWAY,), explains)
        if episode is None and left_and_rejoined(event):
            pause = lasting(event.at - _LONGEST_ISOLATION, event.at)
            episode = owner(pause, (Unresolved.REFORMING,), lambda earlier: _ended_in(earlier, event))
        return episode or owner(moment(event.at, excluded), (Unresolved.REACTING, Unresolved.REFORMING), is_same_change)

    def _has_ring_recovered(self, episode: Episode, loss: LogEvent) -> bool:
        """True if all nodes of an episode are back, and the token is lost again or because of another node."""
        first = episode.signals[0][1]
        if first.kind is not LogKind.TOKEN_LOST or loss.kind is not LogKind.TOKEN_LOST or episode.of(Signal.FENCE):
            return False
        if self._conditions.holds(episode, Unresolved.AWAY, (), loss.at):
            return False
        if episode.rejoins and loss.seconds and loss.at - loss.seconds > episode.rejoins[-1].at:
            return True
        return len({self._index.token_suspect(first), self._index.token_suspect(loss)} - {""}) == 2

    # An orderly stop

    def _of_stop(self, event: LogEvent) -> Episode | None:
        owner = self._conditions.owner
        here = moment(event.at, [event.node])
        episode = owner(here, _DOWN, lambda episode: self._explains_stop(episode, event))
        episode = episode or owner(here, (Unresolved.REACTING,), lambda episode: _has_fatal_error(episode, event.node))
        episode = episode or owner(moment(event.at), _DOWN, lambda episode: self._is_joint_stop(episode, event))
        return episode or self._still_isolating(event)

    def _explains_stop(self, episode: Episode, stop: LogEvent) -> bool:
        if episode.is_local and not episode.of(Signal.RESOURCE):
            return _has_fatal_error(episode, stop.node)
        if not episode.begins_with_stop or episode.of(Signal.FENCE):
            return True
        own = [line for _, line in episode.signals if line.node == stop.node and _is_end(line)]
        if own:
            return not has_started_since(self._index, own[-1], stop.at)
        # The node has only lost its quorum. It is stopped as the last one of several, or by another request.
        return stop.at - episode.last <= SAME_CHANGE and self._has_same_outcome(episode, stop)

    def _is_joint_stop(self, episode: Episode, stop: LogEvent) -> bool:
        if not episode.begins_with_stop or stop.at - episode.first > SAME_CHANGE:
            return False
        earlier = episode.of(Signal.STOP)
        if any(line.node == stop.node for line in earlier) or not self._has_same_outcome(episode, stop):
            return False
        if all(has_started_since(self._index, line, stop.at) for line in earlier):
            # The others were only restarted, so a node that stays stopped has another reason.
            return has_started_since(self._index, stop, stop.at + SAME_CHANGE)
        return True

    def _has_same_outcome(self, episode: Episode, stop: LogEvent) -> bool:
        return stopped_part(self._index, episode.signals[0][1]) == stopped_part(self._index, stop)

    def _still_isolating(self, stop: LogEvent) -> Episode | None:
        """Return the episode that has kept a node without quorum until it is stopped, however long ago it began."""
        change = self._index.latest((LogKind.QUORUM_LOST, LogKind.QUORUM_GAINED), stop.node, stop.at)
        for episode in self._conditions.waiting_for(stop.node):
            is_recent = stop.at - episode.last <= _LONGEST_ISOLATION
            if is_recent and not episode.begins_with_stop and any(line is change for line in episode.of(Signal.LOSS)):
                return episode
        return None

    # The unexpected end of a daemon or a machine

    def _of_crash(self, event: LogEvent) -> Episode | None:
        def explains(episode: Episode) -> bool:
            if is_independent_of_stop(self._index, episode, Signal.CRASH, event):
                return False
            return self._explains_death(episode, event) if is_death else self._explains_reset(episode, event)

        owner = self._conditions.owner
        is_death = bool(daemons.ended_daemon(event)) and event.kind is not LogKind.COROSYNC_KILLED
        episode = owner(moment(event.at, [event.node]), (*_DOWN, Unresolved.REACTING), explains)
        if is_death:
            return episode or owner(moment(event.at), (Unresolved.REACTING,), lambda item: _is_joint_death(item, event))
        return episode or owner(moment(event.at), (Unresolved.REFORMING,), explains)

    def _explains_reset(self, episode: Episode, reset: LogEvent) -> bool:
        """A watchdog or another node ends a node for many reasons, but not for a resource that can be recovered."""
        if episode.has_only(Signal.RESOURCE):
            return self._conditions.holds(episode, Unresolved.UNCLEAN, [reset.node], reset.at)
        has_recovered = bool(episode.rejoins) and reset.node not in episode.nodes
        return not has_recovered

    def _explains_death(self, episode: Episode, death: LogEvent) -> bool:
        daemon = daemons.ended_daemon(death)
        ends = {name: line for (node, name), line in episode.ends.items() if node == death.node}
        if daemon in ends and self._is_same_end(ends[daemon], death):
            return True
        if self._is_late_report(episode, death):
            return True
        # Neither follows from the end of another daemon: a subdaemon is abandoned only after many new starts.
        if daemons.is_killed(death) or daemons.is_abandoned(death):
            return False
        if any(line.kind not in DECISION_KINDS for line in _fencing_lines(episode, death.node)):
            return True
        for name, line in ends.items():
            if name == daemon and daemons.is_subdaemon(daemon):
                continue  # it was respawned, and has ended again
            if daemons.takes_down(name, daemon) or daemons.is_fatal(line):
                return True
        # A daemon can exit when it cannot start or rejoin. A signal has another reason.
        is_outside = not episode.is_local and self._conditions.holds(episode, Unresolved.AWAY, [death.node], death.at)
        return not daemons.is_by_signal(death) and (is_outside or (episode.begins_with_stop and bool(ends)))

    def _is_same_end(self, earlier: LogEvent, death: LogEvent) -> bool:
        """True if two lines are about one process, as when it is killed because it does not stop or respond."""
        daemon = daemons.ended_daemon(death)
        if not daemons.is_subdaemon(daemon):
            return not has_started_since(self._index, earlier, death.at)
        is_copy = earlier.line.text == death.line.text and death.at - earlier.at <= 1
        return daemons.is_unresponsive(earlier) or daemons.is_abandoned(death) or is_copy

    def _is_late_report(self, episode: Episode, death: LogEvent) -> bool:
        """True if the others have just lost a corosync that had stopped reacting, as while it writes a core dump."""
        losses = episode.of(Signal.LOSS)
        if daemons.ended_daemon(death) != "corosync" or not losses or episode.rejoins or episode.begins_with_stop:
            return False
        return all(loss.node != death.node for loss in losses)

    # A fencing

    def _of_fencing(self, event: LogEvent) -> Episode | None:
        def explains(episode: Episode) -> bool:
            return self._explains_fencing(episode, event)

        def has_failed_connection(episode: Episode) -> bool:
            """A remote or guest node is lost when its connection or its machine fails."""
            return not episode.failed_on.keys().isdisjoint((target, event.resource)) and explains(episode)

        owner = self._conditions.owner
        target = fence_target(event)
        about = moment(event.at, [target])
        anywhere = moment(event.at)
        return (
            owner(about, (Unresolved.FENCING,))
            or owner(about, (Unresolved.UNCLEAN,), explains)
            or owner(about, (Unresolved.AWAY, Unresolved.NO_CONTROLLER), explains)
            or owner(about, (Unresolved.TARGETED,), lambda episode: _is_late_result(episode, event))
            or owner(about, (Unresolved.REACTING,), lambda episode: bool(episode.nodes) and explains(episode))
            or owner(anywhere, (Unresolved.REACTING,), has_failed_connection)
            or owner(anywhere, (Unresolved.REACTING,), lambda episode: self._is_same_transition(episode, event))
            or owner(lasting(event.at - UNTIL_NOTICED, event.at), (Unresolved.REFORMING,), self._lacks_membership)
        )

    def _explains_fencing(self, episode: Episode, event: LogEvent) -> bool:
        """True if what has happened to the target in an episode is a reason for this fencing."""
        target = fence_target(event)
        own = _fencing_lines(episode, target)
        if event.kind is LogKind.FENCE_REQUESTED and event.client == "stonith_admin":
            # An administrator fences a lost node to let the cluster continue. Any other request is a cause itself.
            is_lost = bool(episode.of(Signal.LOSS)) and not episode.begins_with_stop and not episode.rejoins
            return is_lost and not any(line.ok for line in own)
        if is_startup_fencing(self._index, event):
            return any(is_startup_fencing(self._index, line) for line in own[-1:])
        if own:
            return True
        if is_independent_of_stop(self._index, episode, Signal.FENCE, event):
            return False
        if not episode.is_local:
            return True
        if any(node == target and daemons.takes_down(name, daemons.CONTROLLER) for node, name in episode.ends):
            return True
        if not episode.failed_on:
            return False
        return event.kind not in DECISION_KINDS or may_explain_fencing(episode.failed_on, event)

    def _is_same_transition(self, episode: Episode, event: LogEvent) -> bool:
        """True if the DC decided or requested a fencing together with the episode's, and gave no other reason."""
        last = episode.signals[-1][1]
        kinds = (*DECISION_KINDS, LogKind.FENCE_REQUESTED)
        if any(line.kind not in kinds or is_by_tool(line) for line in (last, event)):
            return False
        if last.node != event.node or event.at - last.at > 1:
            return False
        return is_startup_fencing(self._index, event) == is_startup_fencing(self._index, episode.signals[0][1])

    def _lacks_membership(self, episode: Episode) -> bool:
        """True if the logs show only a lost token, and not who left. People shorten logs."""
        return not episode.nodes and all(change_of(self._index, event) is None for _, event in episode.signals)

    # The failure of a resource

    def _of_resource(self, event: LogEvent) -> Episode | None:
        def is_retry(episode: Episode) -> bool:
            return self._is_retry(episode, event) and may_explain(episode) and not self._is_new_fault(episode, event)

        def is_effect(episode: Episode) -> bool:
            return may_explain(episode) and self._breaks_resource(episode, event)

        def is_reaction(episode: Episode) -> bool:
            return is_effect(episode) and not self._is_separate_failure(episode, event)

        def may_explain(episode: Episode) -> bool:
            is_independent = is_independent_of_stop(self._index, episode, Signal.RESOURCE, event)
            return not is_independent and not self._is_after_recovery(episode, event)

        owner = self._conditions.owner
        about = moment(event.at, [event.resource])
        nodes = moment(event.at, [event.target, event.resource])  # a remote node's connection has the node's name
        waited = lasting(event.at - waited_seconds(event), event.at)
        return (
            owner(about, (Unresolved.FAILED, Unresolved.UNPROMOTED), is_retry)
            or owner(nodes, _DOWN, is_effect)
            or owner(waited, (Unresolved.REACTING,), lambda episode: self._shares_failure(episode, event))
            or owner(nodes, (Unresolved.REACTING, Unresolved.REFORMING), is_reaction)
        )

    def _is_retry(self, episode: Episode, failure: LogEvent) -> bool:
        """False for an instance that has run undisturbed while another one was failing, and now fails differently."""
        if failure.target in episode.failed_on.get(failure.resource, ()):
            return True
        if failure.action == "recover":
            return failure.resource in episode.failed_on
        if failure.action != "monitor":
            return True
        for line in self._index.preceding(LogKind.OPERATION_RESULT, failure.at):
            if line.at < episode.first:
                break
            if line.resource != failure.resource or line is failure:
                continue
            if line.target == failure.target and line.action in ("start", "promote"):
                return failure.resource in episode.failed_on
            if line.ok is False and line.detail == failure.detail and not reports_not_running(failure):
                return True
        return False

    def _is_new_fault(self, episode: Episode, failure: LogEvent) -> bool:
        """True if a resource was deleted since its last failure, or was cleaned up and now fails with a new error."""
        earlier = [line for line in episode.of(Signal.RESOURCE)[-_MAX_COMPARED:] if line.resource == failure.resource]
        if not earlier or failure.action in ("recover", "stop", "demote"):
            return False
        pause = lasting(earlier[-1].at, failure.at)
        if any(belongs_to(extent, pause) for extent, _ in self._index.removals.get(failure.resource, ())):
            return True
        results = self._index.find((LogKind.OPERATION_RESULT,), pause.since + 1e-6, pause.until)
        if not any((line.resource, line.action) == (failure.resource, "probe") for line in results):
            return False
        errors = {self._error_of(line) for line in earlier if line.action == failure.action}
        return bool(errors) and self._error_of(failure) not in errors

    def _error_of(self, failure: LogEvent) -> str:
        """Return the result of an operation and its agent's last error, in a form that is the same in each retry."""
        lines = self._index.find((LogKind.AGENT_ERROR,), failure.at - _LAST_WORDS, failure.at, failure.target)
        texts = [line.detail for line in lines if line.resource == failure.resource]
        return error_shape(" ".join((failure.detail, *texts[-1:])), failure.target)

    def _breaks_resource(self, episode: Episode, failure: LogEvent) -> bool:
        """True if what has happened to a node or its daemons can make a resource fail."""
        if failure.action == REPORTED_FAILURE:
            return False
        if self._index.resource_types[failure.resource] is ResourceType.NO_SERVICE:
            # Fence devices and connections to remote nodes exist only in Pacemaker's daemons.
            return not episode.is_local or not episode.affected.isdisjoint((failure.target, failure.resource))
        if failure.target not in episode.affected:
            return failure.action not in ("monitor", "probe", "recover")  # it is a step of the recovery
        is_only_decided = episode.has_only(Signal.FENCE) and episode.signals[-1][1].kind in DECISION_KINDS
        if is_only_decided or (episode.is_respawn and failure.resource not in episode.failed_on):
            # The services keep running while a subdaemon is respawned. Only their operations can be interrupted.
            return not reports_not_running(failure)
        return True

    def _is_after_recovery(self, episode: Episode, failure: LogEvent) -> bool:
        """True if a lost node has returned and Pacemaker has become idle, so that nothing is awaited any more."""
        if not episode.rejoins or failure.resource in episode.failed_on:
            return False
        return self._index.was_idle(max(episode.last, episode.rejoins[-1].at), failure.at - SAME_CHANGE)

    def _shares_failure(self, episode: Episode, event: LogEvent) -> bool:
        """True if the same operation has just failed in the episode. One cause can affect it on all nodes."""
        if not self._index.is_new_failure(event):
            return False
        recent = filter(self._index.is_new_failure, episode.of(Signal.RESOURCE)[-_MAX_COMPARED:])
        return any(is_same_failure(other, event) for other in recent)

    def _is_separate_failure(self, episode: Episode, event: LogEvent) -> bool:
        """True if a resource fails after the recovery, or if the recovery of another one has left it alone.

        The scheduler stops or restarts every resource that depends on the failed one.
        """
        if event.action == "recover" and event.resource in episode.failed_on:
            return False
        if episode.settled_at(self._index, episode.last) < event.at:
            return True
        if event.resource in episode.failed_on or not episode.has_only(Signal.RESOURCE):
            return False
        is_decided = self._index.has(LogKind.TRANSITION, episode.first, event.at, "")
        if event.action != "start" and not (event.action == "monitor" and is_decided):
            return False
        reactions = self._index.find((LogKind.RESOURCE_ACTION, LogKind.OPERATION_RESULT), episode.first, event.at)
        return not any(item.resource == event.resource and item.action in _INTERRUPTING for item in reactions)


def _is_early_symptom(episode: Episode, loss: LogEvent) -> bool:
    """True if resources failed while their node was already stalled or cut off, before corosync noticed it."""
    if not episode.has_only(Signal.RESOURCE):
        return False
    began = loss.at - (loss.seconds or SAME_CHANGE) - loss.line.resolution
    return episode.first >= began - 1 or is_timeout(episode.signals[0][1])


def _ended_in(episode: Episode, membership: LogEvent) -> bool:
    """True if the others have logged a membership first, in which a paused node then loses and finds them."""
    return bool(membership.ring) and any(rejoin.ring == membership.ring for rejoin in episode.rejoins[-1:])


def _is_end(event: LogEvent) -> bool:
    return event.kind is LogKind.SHUTDOWN or bool(daemons.ended_daemon(event))


def _has_fatal_error(episode: Episode, node: str) -> bool:
    return any(line.node == node and daemons.is_fatal(line) for line in episode.ends.values())


def _is_joint_death(episode: Episode, death: LogEvent) -> bool:
    """True if one command has killed several daemons, or one daemon has ended in the same way on several nodes."""
    signal, first = episode.signals[0]
    if signal is not Signal.CRASH:
        return False
    is_same_daemon = daemons.ended_daemon(first) == daemons.ended_daemon(death)
    if daemons.is_killed(death):
        is_simultaneous = death.at - first.at <= _ONE_COMMAND + death.line.resolution
        return is_simultaneous and (is_same_daemon or first.node == death.node)
    return is_same_daemon and first.node != death.node and (first.kind, first.detail) == (death.kind, death.detail)


def _fencing_lines(episode: Episode, target: str) -> list[LogEvent]:
    return [line for line in episode.of(Signal.FENCE)[-_MAX_COMPARED:] if fence_target(line) == target]


def _is_late_result(episode: Episode, event: LogEvent) -> bool:
    """True for the result of a fencing that an episode has not seen succeed, and for the notice to its target."""
    own = _fencing_lines(episode, fence_target(event))
    if event.kind is LogKind.FENCED_WHILE_RUNNING:
        return bool(own)
    if event.kind not in _RESULTS or any(line.ok and line.kind is LogKind.FENCE_RESULT for line in own):
        return False
    is_requested = any(line.kind not in DECISION_KINDS for line in own)
    return is_requested or (event.at - episode.last <= UNTIL_NOTICED and not is_by_tool(event))
