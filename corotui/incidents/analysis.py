"""Turn the events of all nodes into incidents. This is a pure function of the logs."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from math import inf

from corotui.incidents.advice import find_prevention, find_unknowns
from corotui.incidents.downtime import DowntimeSearch, ResourceTypes
from corotui.incidents.episodes import QUIET, Episode, Signal, find_episodes
from corotui.incidents.fencing import WATCHDOG_METHODS, find_fencings
from corotui.incidents.index import EventIndex
from corotui.incidents.model import (
    Confidence,
    DowntimeKind,
    FenceMethod,
    FenceOutcome,
    Fencing,
    Incident,
    IncidentKind,
    IncidentReport,
    Promotion,
    Trigger,
    TriggerKind,
)
from corotui.incidents.timeline import build_timeline
from corotui.incidents.triggers import TriggerSearch
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent, LogSet

_REACTION_KINDS = (LogKind.OPERATION_STARTED, LogKind.OPERATION_RESULT, LogKind.PVE_SERVICE_RECOVERED)
_LONGEST_REACTION = 300.0  # seconds after the last signal; later operations count only if they end a downtime
_PLANNED_KINDS = {"reboot": IncidentKind.PLANNED_REBOOT, "restart": IncidentKind.PLANNED_RESTART}


def analyse(logs: LogSet, since: float | None = None) -> IncidentReport:
    """Return the incidents in the logs. Incidents that ended before `since` are omitted."""
    index = EventIndex(logs)
    types = ResourceTypes(index)
    episodes = find_episodes(index)
    owners = {id(event): episode for episode in episodes for _, event in episode.signals}
    searches = []
    for position, episode in enumerate(episodes):
        previous = episodes[position - 1] if position else None
        earliest = previous.last + 1e-3 if previous and previous.last < episode.first else -inf
        if previous and previous.rejoins and previous.rejoins[0].at < episode.first:
            earliest = max(earliest, previous.rejoins[0].at)
        searches.append(TriggerSearch(index, episode, find_fencings(index, episode), earliest))
    triggers = [search.trigger() for search in searches]
    incidents = []
    for position, (search, trigger) in enumerate(zip(searches, triggers, strict=True)):
        next_start = triggers[position + 1].at if position + 1 < len(triggers) else inf
        events = _events_of(index, search.episode, trigger, next_start)
        own = [event for event in events if owners.get(id(event), search.episode) is search.episode]
        incidents.append(_incident(search, types, trigger, own))
    return IncidentReport(
        incidents=tuple(incident for incident in incidents if since is None or incident.end >= since),
        nodes=logs.nodes,
        node_names=index.names.by_id,
        clock_offsets=index.clocks.typical(),
        gaps=logs.gaps,
        since=since,
    )


def _events_of(index: EventIndex, episode: Episode, trigger: Trigger, next_start: float) -> list[LogEvent]:
    """Return the events from the trigger until the cluster had reacted, or until the next incident began."""
    start = min([trigger.at, episode.first, *(event.at for event in trigger.evidence if trigger.at - event.at < 60)])
    end = episode.last + QUIET
    for event in index.find(_REACTION_KINDS, episode.last, episode.last + _LONGEST_REACTION):
        if event.at <= end:
            end = event.at + QUIET
    events = index.between(start, min(end, next_start - 1e-3))
    # The signals of an episode can continue while a later incident is in progress.
    return events + [event for _, event in episode.signals if event.at >= next_start - 1e-3]


def _incident(search: TriggerSearch, types: ResourceTypes, trigger: Trigger, events: Sequence[LogEvent]) -> Incident:
    index = search.index
    episode = search.episode
    fencings = tuple(fencing for fencing in search.fencings if not _is_formality(fencing, trigger))
    downtimes, recoveries = DowntimeSearch(
        index, types, episode, trigger, fencings, search.lost_nodes, events
    ).downtimes()
    timeline = build_timeline(
        index,
        episode,
        trigger,
        events,
        recoveries=recoveries,
        hidden_resources=types.fence_devices,
        earliest=search.earliest,
    )
    inquorate = [node for downtime in downtimes if downtime.kind is DowntimeKind.QUORUM for node in downtime.nodes]
    kind, nodes = _classify(search, trigger, fencings, inquorate)
    promotions = [entry.event for entry in timeline if entry.event.ok and entry.event.action == "promote"]
    incident = Incident(
        kind=kind,
        nodes=tuple(dict.fromkeys(filter(None, nodes))),
        start=min(trigger.at, episode.first),
        end=max([episode.last, *(entry.at for entry in timeline)]),
        trigger=trigger,
        timeline=timeline,
        fencings=fencings,
        downtimes=tuple(downtimes),
        promotions=tuple(Promotion(event.resource, event.target, event.at) for event in promotions),
    )
    return replace(
        incident,
        prevention=tuple(dict.fromkeys(find_prevention(index, incident))),
        unknowns=tuple(dict.fromkeys(find_unknowns(index, episode, incident))),
    )


def _is_formality(fencing: Fencing, trigger: Trigger) -> bool:
    """True if Proxmox HA declared a node as fenced that had been shut down."""
    is_assumed = fencing.method is FenceMethod.PROXMOX_WATCHDOG and fencing.confidence is Confidence.UNKNOWN
    is_shutdown = trigger.kind is TriggerKind.ADMINISTRATOR and not trigger.subject
    return is_assumed and is_shutdown and fencing.target == trigger.node


def _classify(
    search: TriggerSearch, trigger: Trigger, fencings: Sequence[Fencing], inquorate: Sequence[str]
) -> tuple[IncidentKind, Sequence[str]]:
    """Return the most severe result of an episode, and the nodes that it affected."""
    episode = search.episode
    succeeded = [fencing for fencing in fencings if fencing.outcome is FenceOutcome.SUCCEEDED]
    resets = [
        fencing.target
        for fencing in succeeded
        if fencing.method in WATCHDOG_METHODS and fencing.confidence is not Confidence.UNKNOWN
    ]
    is_orderly = trigger.kind is TriggerKind.ADMINISTRATOR
    stopped = [trigger.node, *(event.node for event in episode.of(Signal.STOP))]
    has_majority = any(node not in inquorate for node in search.index.nodes if node not in search.lost_nodes)
    results = (
        (IncidentKind.WATCHDOG_RESET, resets),
        (IncidentKind.FENCED, [fencing.target for fencing in succeeded]),
        (IncidentKind.FENCING_FAILED, [item.target for item in fencings if item.outcome is FenceOutcome.FAILED]),
        (IncidentKind.UNEXPECTED_REBOOT, [reboot.node for reboot in episode.reboots if reboot.orderly is False]),
        (_PLANNED_KINDS.get(trigger.action, IncidentKind.PLANNED_STOP), stopped if is_orderly else []),
        (IncidentKind.QUORUM_LOST, [] if has_majority and search.lost_nodes else inquorate),
        (IncidentKind.NODE_LOST, search.lost_nodes),
        (IncidentKind.DAEMON_FAILED, [event.node for event in episode.of(Signal.CRASH)]),
        (IncidentKind.DAEMON_FAILED, [trigger.node] if trigger.kind is TriggerKind.DAEMON_DIED else []),
        (IncidentKind.RESOURCE_FAILED, [event.target for event in episode.of(Signal.RESOURCE)]),
        (IncidentKind.NODE_LOST, [fencing.target for fencing in fencings]),
    )
    return next(((kind, nodes) for kind, nodes in results if nodes), (IncidentKind.TOKEN_LOST, [trigger.node]))
