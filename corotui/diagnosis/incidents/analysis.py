"""Turn the events of all nodes into incidents. This is a pure function of the logs."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import field, replace
from itertools import pairwise
from math import inf

from corotui.classes import dataclass
from corotui.diagnosis.incidents.advice import find_prevention
from corotui.diagnosis.incidents.background import logged_errors, with_background
from corotui.diagnosis.incidents.changes import find_changes
from corotui.diagnosis.incidents.damage import DamageFinder
from corotui.diagnosis.incidents.downtime import service_downtime
from corotui.diagnosis.incidents.episodes import QUIET, Episode, Signal, find_episodes
from corotui.diagnosis.incidents.failover_tests import attribute_episode, attribute_interruption
from corotui.diagnosis.incidents.fencing import WATCHDOG_METHODS, find_fencings
from corotui.diagnosis.incidents.index import TIME, EventIndex
from corotui.diagnosis.incidents.interruptions import (
    action_line,
    find_decisions,
    group_interruptions,
    interruption_trigger,
)
from corotui.diagnosis.incidents.link_failures import find_link_failures
from corotui.diagnosis.incidents.loss import LOOKBACK, Loss
from corotui.diagnosis.incidents.model import (
    Confidence,
    Downtime,
    DowntimeEnding,
    DowntimeKind,
    FenceMethod,
    FenceOutcome,
    Fencing,
    Incident,
    IncidentKind,
    IncidentReport,
    LoggedChange,
    LoggedChangeKind,
    Promotion,
    Trigger,
    TriggerKind,
)
from corotui.diagnosis.incidents.node_failures import NodeFailure, episode_failures, reboot_failures
from corotui.diagnosis.incidents.outages import TrackedOutage, find_outages
from corotui.diagnosis.incidents.quorum_loss import quorum_downtimes
from corotui.diagnosis.incidents.sides import find_sides
from corotui.diagnosis.incidents.timeline import build_timeline
from corotui.diagnosis.incidents.triggers import find_trigger
from corotui.diagnosis.incidents.unknowns import find_unknowns
from corotui.stack.logs.kinds import LogKind
from corotui.stack.logs.model import LogEvent, LogSet

_REACTION_KINDS = (LogKind.OPERATION_STARTED, LogKind.OPERATION_RESULT, LogKind.PVE_SERVICE_RECOVERED)
_LONGEST_REACTION = 1800.0  # seconds after the last signal; later operations count only if they end a downtime
_MAX_OVERLAPPING = 20  # the number of recent incidents that can explain an outage
_SAME_RUN = 0.05  # seconds between the lines of one run of the scheduler
_AFTER_UPDATE = 2.0  # seconds from an update of the CIB until Pacemaker stops a resource
_PLANNED_KINDS = {"reboot": IncidentKind.PLANNED_REBOOT, "restart": IncidentKind.PLANNED_RESTART}


@dataclass
class _Draft:
    """An incident before its downtimes are known."""

    episode: Episode
    trigger: Trigger
    fencings: Sequence[Fencing] = ()
    lost_nodes: Sequence[str] = ()
    earliest: float = -inf
    """Events before this time belong to an earlier incident."""
    reacted: float = -inf
    """The time by which the cluster had reacted, or the next incident began."""
    failures: Sequence[NodeFailure] = ()
    downtimes: list[Downtime] = field(default_factory=list)


def analyse(logs: LogSet, since: float | None = None) -> IncidentReport:
    """Return the incidents in the logs. Incidents that ended before `since` are omitted."""
    return analyse_index(EventIndex(logs), since)


def analyse_index(index: EventIndex, since: float | None) -> IncidentReport:
    """Return what `analyse` returns, for logs that are already indexed."""
    logs = index.logs
    changes = find_changes(index)
    episodes = find_episodes(index)
    drafts = _drafts(index, episodes)
    unexplained = _assign_outages(index, drafts, changes)
    for group in group_interruptions(index, unexplained):
        trigger = attribute_interruption(index, interruption_trigger(index, group))
        reacted = _end_of_reaction(index, trigger.at, group[-1].start)
        if idle := next(index.following(LogKind.CLUSTER_IDLE, group[-1].start), None):
            reacted = min(reacted, idle.at)
        for earlier in drafts:
            if earlier.trigger.at < trigger.at <= earlier.reacted:
                earlier.reacted = trigger.at - 1e-3
        drafts.append(_Draft(Episode(nodes={trigger.node}), trigger, reacted=reacted, downtimes=group))
    owners = {id(event): episode for episode in episodes for _, event in episode.signals}
    incidents = []
    for draft in drafts:
        events = [event for event in _events_of(index, draft) if owners.get(id(event), draft.episode) is draft.episode]
        incident = _incident(index, draft, events)
        incidents.append(with_background(index, incident, changes, logged_errors(index, draft.trigger)))
    incidents.sort(key=lambda incident: incident.start)
    finder = DamageFinder(index)
    incidents = [replace(incident, damage=finder.damage_of(incident)) for incident in incidents]
    incidents = [incident for incident in incidents if since is None or _lasted_until(incident) >= since]
    return IncidentReport(
        incidents=tuple(replace(incident, number=number) for number, incident in enumerate(incidents, 1)),
        nodes=logs.nodes,
        node_names=index.names.by_id,
        clock_offsets=index.clocks.typical(),
        gaps=logs.gaps,
        since=since,
        link_failures=find_link_failures(index, episodes, since),
        changes=tuple(changes),
        fix_notes=tuple(index.find((LogKind.COROTUI_FIX,))),
    )


def _drafts(index: EventIndex, episodes: Sequence[Episode]) -> list[_Draft]:
    drafts = []
    for position, episode in enumerate(episodes):
        previous = episodes[position - 1] if position else None
        earliest = previous.last + 1e-3 if previous and previous.last < episode.first else -inf
        if previous and previous.rejoins and previous.rejoins[0].at < episode.first:
            earliest = max(earliest, previous.rejoins[0].at)
        loss = Loss(index, episode, find_fencings(index, episode), earliest)
        trigger = find_trigger(loss)
        fencings = [fencing for fencing in loss.fencings if not _is_formality(fencing, trigger)]
        failures = list(episode_failures(index, episode, trigger, fencings, loss.lost_nodes))
        trigger = attribute_episode(loss, trigger, previous.first if previous else -inf)
        reacted = _end_of_reaction(index, episode.first, episode.last)
        drafts.append(_Draft(episode, trigger, fencings, loss.lost_nodes, earliest, reacted, failures))
    for draft, following in pairwise(drafts):
        draft.reacted = min(draft.reacted, following.trigger.at - 1e-3)
    return drafts


def _end_of_reaction(index: EventIndex, first: float, last: float) -> float:
    """Return when Pacemaker's operations paused after `last`. An operation that is running is not a pause."""
    end = last + QUIET
    running: set[tuple[str, str, str]] = set()
    for event in index.find(_REACTION_KINDS, first, last + _LONGEST_REACTION):
        operation = (event.resource, event.action, event.target)
        is_awaited = operation in running and event.kind is LogKind.OPERATION_RESULT
        if event.at > end and not running:
            break
        if event.at > end and not is_awaited:
            running.discard(operation)
            continue
        end = max(end, event.at + QUIET)
        if event.kind is LogKind.OPERATION_STARTED:
            running.add(operation)
        else:
            running.discard(operation)
    return end


def _assign_outages(index: EventIndex, drafts: Sequence[_Draft], changes: Sequence[LoggedChange]) -> list[Downtime]:
    """Give each draft the downtimes that it caused. Return the other downtimes."""
    by_failure = {id(failure): draft for draft in drafts for failure in draft.failures}
    by_event = {id(event): draft for draft in drafts for _, event in draft.episode.signals}
    by_event |= {id(reboot.event): draft for draft in drafts for reboot in draft.episode.reboots}
    failures = [failure for draft in drafts for failure in draft.failures]
    unexplained = []
    for outage in find_outages(index, (*failures, *reboot_failures(index))):
        downtime = service_downtime(index, outage)
        if downtime is None:
            continue
        cause = by_failure.get(id(outage.node_failure)) or by_event.get(id(outage.evidence[0]))
        action = action_line(index, downtime)
        if cause is None and action is not None and action in index.transitions:
            cause = _reacting(index, drafts, action.at, is_decision=True)
        elif cause is None and not _follows_reconfiguration(changes, outage):
            cause = _reacting(index, drafts, outage.noticed, is_decision=action is not None)
        # A start that fails during the recovery prolongs the outage, and may be an incident of its own.
        prolonging = [by_event.get(id(event)) for event in outage.evidence if event.ok is False]
        owners = {id(draft): draft for draft in (cause, *prolonging) if draft is not None}
        for draft in owners.values():
            draft.downtimes.append(downtime)
        if not owners and downtime.nodes and not downtime.may_be_clone:
            unexplained.append(downtime)
    return unexplained


def _follows_reconfiguration(changes: Sequence[LoggedChange], outage: TrackedOutage) -> bool:
    """True if an outage immediately follows a change of the configuration, and so is no reaction to a failure."""
    first = bisect_right(changes, outage.noticed - _AFTER_UPDATE, key=TIME)
    recent = changes[first : bisect_right(changes, outage.noticed, key=TIME)]
    return any(change.kind is LoggedChangeKind.CONFIGURATION and not change.during_corotui for change in recent)


def _reacting(index: EventIndex, drafts: Sequence[_Draft], at: float, *, is_decision: bool) -> _Draft | None:
    """Return the latest incident to which Pacemaker was reacting when it decided or began to stop a resource.

    A decision has another cause if Pacemaker had become idle, or a node had returned, since the incident's last signal.
    """
    position = bisect_right(drafts, at + LOOKBACK, key=lambda draft: draft.episode.first)
    for draft in reversed(drafts[max(0, position - _MAX_OVERLAPPING) : position]):
        trigger = draft.trigger
        began = trigger.evidence[0].at if trigger.kind is TriggerKind.STOP_FAILED else trigger.at  # its first failure
        if not began - 1 <= at <= draft.reacted or index.was_idle(at, began):
            continue
        last = max((event.at for _, event in draft.episode.signals if event.at <= at + _SAME_RUN), default=at)
        if not is_decision or not (index.has_settled(last, at) or index.joins(last + 1e-6, at)):
            return draft
    return None


def _events_of(index: EventIndex, draft: _Draft) -> list[LogEvent]:
    """Return the events from the trigger until the cluster had reacted, or until the next incident began."""
    trigger = draft.trigger
    causes = [event.at for event in trigger.evidence if trigger.at - event.at < 60]
    events = index.between(min([_start(draft), *causes]), draft.reacted)
    # The signals of an episode can continue while a later incident is in progress.
    return events + [event for _, event in draft.episode.signals if event.at > draft.reacted]


def _start(draft: _Draft) -> float:
    return draft.trigger.at if draft.episode.is_empty else min(draft.trigger.at, draft.episode.first)


def _lasted_until(incident: Incident) -> float:
    """An outage that began before the period still concerns it."""
    return max(
        [incident.end, *(downtime.start + downtime.at_least for downtime in incident.downtimes if downtime.resource)]
    )


def _incident(index: EventIndex, draft: _Draft, events: Sequence[LogEvent]) -> Incident:
    episode = draft.episode
    downtimes = (*quorum_downtimes(index, episode, draft.failures), *draft.downtimes)
    recoveries = [downtime.evidence[-1] for downtime in downtimes if downtime.end is not None and not downtime.resource]
    for downtime in draft.downtimes:
        # A start that need not be the first one may be days later, and would stretch the incident.
        until = draft.reacted if downtime.ending is DowntimeEnding.RECOVERED_BY else inf
        recoveries += [event for event in downtime.evidence if _start(draft) <= event.at <= until]
    timeline = build_timeline(index, episode, draft.trigger, events, recoveries=recoveries, earliest=draft.earliest)
    inquorate = [node for downtime in downtimes if downtime.kind is DowntimeKind.QUORUM for node in downtime.nodes]
    sides = find_sides(index, episode)
    if sides[1:]:
        inquorate += [node for side in sides if not side.has_quorum for node in side.nodes]
    kind, nodes = _classify(index, draft, inquorate)
    promotions = [entry.event for entry in timeline if entry.event.ok and entry.event.action == "promote"]
    incident = Incident(
        kind=kind,
        nodes=tuple(dict.fromkeys(filter(None, nodes))),
        start=_start(draft),
        end=max(entry.at for entry in timeline),
        trigger=draft.trigger,
        timeline=timeline,
        fencings=tuple(draft.fencings),
        downtimes=downtimes,
        decisions=find_decisions(index, draft.downtimes),
        sides=sides,
        promotions=tuple(Promotion(event.resource, event.target, event.at, evidence=(event,)) for event in promotions),
    )
    if not episode.is_empty:
        incident = replace(incident, end=max(incident.end, episode.last))
    return replace(
        incident,
        prevention=find_prevention(index, episode, incident),
        unknowns=tuple(dict.fromkeys(find_unknowns(index, episode, incident))),
    )


def _is_formality(fencing: Fencing, trigger: Trigger) -> bool:
    """True if Proxmox HA declared a node as fenced that had been shut down."""
    is_assumed = fencing.method is FenceMethod.PROXMOX_WATCHDOG and fencing.confidence is Confidence.UNKNOWN
    is_shutdown = trigger.kind is TriggerKind.ADMINISTRATOR and not trigger.subject
    return is_assumed and is_shutdown and fencing.target == trigger.node


def _orderly_kind(trigger: Trigger) -> IncidentKind:
    """Return the kind of an orderly stop. It is planned only if the logs show who requested it."""
    if trigger.kind is TriggerKind.ADMINISTRATOR and (trigger.user or trigger.confidence is Confidence.CERTAIN):
        return _PLANNED_KINDS.get(trigger.action, IncidentKind.PLANNED_STOP)
    return IncidentKind.DAEMON_STOPPED if trigger.subject else IncidentKind.ORDERLY_REBOOT


def _failed_starts(index: EventIndex, draft: _Draft) -> list[str]:
    """Return the nodes on which a daemon was started again after an orderly stop, and failed or was skipped."""
    episode = draft.episode
    skipped = index.find((LogKind.COROSYNC_SKIPPED,), episode.first, draft.reacted)
    nodes = [event.node for event in skipped if event.node in episode.nodes and not _is_own_hold(index, event)]
    for crash in episode.of(Signal.CRASH):
        job = index.latest((LogKind.COROSYNC_STOPPING, LogKind.PACEMAKER_STOPPING), crash.node, crash.at)
        if job is None or crash.kind not in (LogKind.UNIT_DIED, LogKind.COROSYNC_FAILED):
            continue
        starts = index.find((LogKind.UNIT_STARTING, LogKind.COROSYNC_STARTED), job.at, crash.at, crash.node)
        if any(start.unit in ("", crash.unit) for start in starts):
            nodes.append(crash.node)
    return nodes


def _is_own_hold(index: EventIndex, skipped: LogEvent) -> bool:
    """True if corotui itself kept corosync from starting, as it does while `reboot --run` updates its package."""
    if skipped.detail:
        return "/corotui" in skipped.detail  # the file in the condition
    # systemd names the condition only since version 250.
    for event in index.find((LogKind.COROTUI_CHANGE, LogKind.COROSYNC_STARTED), skipped.at, node=skipped.node):
        if event.kind is LogKind.COROSYNC_STARTED:
            break
        if event.action == "reboot":
            return True
    return False


def _classify(index: EventIndex, draft: _Draft, inquorate: Sequence[str]) -> tuple[IncidentKind, Sequence[str]]:
    """Return the most severe result of an episode, and the nodes that it affected."""
    episode = draft.episode
    trigger = draft.trigger
    fencings = draft.fencings
    if episode.is_empty:
        kind = IncidentKind.PLANNED_INTERRUPTION if trigger.user else IncidentKind.SERVICE_INTERRUPTED
        own = [downtime for downtime in draft.downtimes if downtime.resource == trigger.subject]
        return kind, [node for downtime in own for node in downtime.nodes[:1]]
    succeeded = [fencing for fencing in fencings if fencing.outcome is FenceOutcome.SUCCEEDED]
    resets = [
        fencing.target
        for fencing in succeeded
        if fencing.method in WATCHDOG_METHODS and fencing.confidence is not Confidence.UNKNOWN
    ]
    is_orderly = trigger.kind in (TriggerKind.ADMINISTRATOR, TriggerKind.PACKAGE) and not fencings
    is_unexplained_stop = trigger.kind is TriggerKind.UNKNOWN and bool(trigger.subject)
    stopped = [trigger.node, *(event.node for event in episode.of(Signal.STOP))]
    crashed = list(dict.fromkeys(event.node for event in episode.of(Signal.CRASH)))
    has_majority = any(node not in inquorate for node in index.nodes if node not in draft.lost_nodes)
    has_majority = has_majority and not trigger.is_side_unknown
    results = (
        (IncidentKind.WATCHDOG_RESET, resets),
        (IncidentKind.FENCED, [fencing.target for fencing in succeeded]),
        (IncidentKind.FENCING_FAILED, [item.target for item in fencings if item.outcome is FenceOutcome.FAILED]),
        (IncidentKind.UNEXPECTED_REBOOT, [reboot.node for reboot in episode.reboots if reboot.orderly is False]),
        (IncidentKind.DAEMON_FAILED, _failed_starts(index, draft) if is_orderly else []),
        (_orderly_kind(trigger), stopped if is_orderly else []),
        (IncidentKind.FENCING_DECIDED, [item.target for item in fencings if trigger.kind is TriggerKind.ADMINISTRATOR]),
        (IncidentKind.DAEMON_STOPPED, stopped if is_unexplained_stop else []),
        (IncidentKind.DAEMON_FAILED, crashed if trigger.kind is TriggerKind.DAEMON_DIED and crashed[1:] else []),
        (IncidentKind.QUORUM_LOST, [] if has_majority and draft.lost_nodes else inquorate),
        (IncidentKind.NODE_LOST, draft.lost_nodes),
        (IncidentKind.DAEMON_FAILED, crashed),
        (IncidentKind.DAEMON_FAILED, [trigger.node] if trigger.kind is TriggerKind.DAEMON_DIED else []),
        (IncidentKind.NODE_LOST, [trigger.node] if fencings and trigger.kind is TriggerKind.UNREACHABLE else []),
        (IncidentKind.RESOURCE_FAILED, [event.target for event in episode.of(Signal.RESOURCE)]),
        (IncidentKind.FENCING_DECIDED, [fencing.target for fencing in fencings]),
        (IncidentKind.DAEMON_STOPPED, [event.node for event in episode.of(Signal.STOP)]),
    )
    return next(((kind, nodes) for kind, nodes in results if nodes), (IncidentKind.TOKEN_LOST, [trigger.node]))
