"""Turn the events of all nodes into incidents. This is a pure function of the logs.

1. `division.py` divides the signals into episodes.
2. `drafts.py` finds the trigger and the fencings of each episode.
3. `outage_causes.py` gives each outage to an episode. The other outages are interruptions without a failure.
4. `classification.py`, `timeline.py` and `background.py` complete each incident.
5. `loops.py` merges the incidents that are rounds of one fault.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import inf

from corotui.diagnosis.incidents.advice import find_prevention
from corotui.diagnosis.incidents.background import logged_errors, with_background
from corotui.diagnosis.incidents.changes import find_changes
from corotui.diagnosis.incidents.classification import classify
from corotui.diagnosis.incidents.commands import restarted_nodes
from corotui.diagnosis.incidents.damage import DamageFinder
from corotui.diagnosis.incidents.drafts import Draft, end_of_reaction, find_drafts
from corotui.diagnosis.incidents.failover_tests import attribute_interruption
from corotui.diagnosis.incidents.interruptions import (
    find_decisions,
    group_interruptions,
    interruption_trigger,
)
from corotui.diagnosis.incidents.link_failures import find_link_failures
from corotui.diagnosis.incidents.loops import merge_loops, retry_loop
from corotui.diagnosis.incidents.model import (
    Incident,
    IncidentReport,
    LoggedChange,
    Promotion,
    TimelineEntry,
    TriggerKind,
)
from corotui.diagnosis.incidents.outage_causes import assign_outages
from corotui.diagnosis.incidents.timeline import build_timeline
from corotui.diagnosis.incidents.unknowns import find_unknowns
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent, LogSet
from corotui.past.episodes.division import find_episodes
from corotui.past.episodes.episode import Episode
from corotui.past.episodes.sides import find_sides
from corotui.past.episodes.signals import Signal
from corotui.past.index import EventIndex
from corotui.past.outages.overlaps import OverlapFinder, with_overlap
from corotui.past.outages.quorum_loss import quorum_downtimes
from corotui.past.statements import Downtime, DowntimeEnding, DowntimeKind


def analyse(logs: LogSet, since: float | None = None) -> IncidentReport:
    """Return the incidents in the logs. Incidents that ended before `since` are omitted."""
    return analyse_index(EventIndex(logs), since)


def analyse_index(index: EventIndex, since: float | None) -> IncidentReport:
    """Return what `analyse` returns, for logs that are already indexed."""
    logs = index.logs
    changes = find_changes(index)
    episodes = find_episodes(index)
    incidents = merge_loops(index, find_rounds(index, episodes, changes))
    finder = DamageFinder(index)
    incidents = [replace(incident, damage=finder.damage_of(incident)) for incident in incidents]
    incidents = [replace(incident, has_worked_since=_has_worked_since(index, incident)) for incident in incidents]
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


def _has_worked_since(index: EventIndex, incident: Incident) -> bool:
    if incident.trigger.kind is not TriggerKind.STOP_FAILED:
        return False
    failed_on = set()
    has_worked = False
    for event in index.following(LogKind.OPERATION_RESULT, incident.start):
        if event.resource != incident.trigger.subject:
            continue
        if event.action == "stop" and event.ok is False:
            failed_on.add(event.target)
            has_worked = False
        elif event.target in failed_on:
            has_worked |= bool(event.ok) or (event.action == "probe" and event.detail.lower() == "not running")
    return has_worked


def find_rounds(index: EventIndex, episodes: Sequence[Episode], changes: Sequence[LoggedChange]) -> list[Incident]:
    """Return an incident for each episode and each interruption without a failure, oldest first."""
    drafts = find_drafts(index, episodes)
    unexplained = assign_outages(index, drafts, changes)
    drafts += [_interruption(index, group) for group in group_interruptions(index, unexplained)]
    _end_timelines(index, drafts)
    owners = {id(event): episode for episode in episodes for _, event in episode.signals}
    finder = OverlapFinder(index)
    incidents = []
    for draft in drafts:
        events = [event for event in _events_of(index, draft) if owners.get(id(event), draft.episode) is draft.episode]
        incident = _incident(index, draft, events, finder)
        incidents.append(with_background(index, incident, changes, logged_errors(index, incident)))
    return sorted(incidents, key=lambda incident: incident.start)


def _interruption(index: EventIndex, downtimes: list[Downtime]) -> Draft:
    trigger = attribute_interruption(index, interruption_trigger(index, downtimes))
    reacted = end_of_reaction(index, trigger.at, downtimes[-1].start)
    if idle := next(index.following(LogKind.CLUSTER_IDLE, downtimes[-1].start), None):
        reacted = min(reacted, idle.at)
    return Draft(Episode(nodes={trigger.node}), trigger, reacted=reacted, downtimes=downtimes)


def _end_timelines(index: EventIndex, drafts: Sequence[Draft]) -> None:
    """End each reaction where the next incident begins. The recovery from the loss of a node outlasts a local one."""
    next_start = inf
    next_of_cluster = inf
    for draft in sorted(drafts, key=lambda draft: draft.trigger.at, reverse=True):
        episode = draft.episode
        end = next_start
        if episode.signals and not episode.is_local and not episode.begins_with_stop:
            end = min(next_of_cluster, max(next_start, episode.settled_at(index, episode.last)))
        draft.reacted = min(draft.reacted, end - 1e-3)
        next_start = draft.trigger.at
        if not episode.is_local or not episode.signals:
            next_of_cluster = next_start


def _events_of(index: EventIndex, draft: Draft) -> list[LogEvent]:
    """Return the events from the trigger until the cluster had reacted, or until the next incident began."""
    trigger = draft.trigger
    causes = [event.at for event in trigger.evidence if trigger.at - event.at < 60]
    events = index.between(min([draft.start, *causes]), draft.reacted)
    # The signals of an episode can continue while a later incident is in progress.
    return events + [event for _, event in draft.episode.signals if event.at > draft.reacted]


def _lasted_until(incident: Incident) -> float:
    """An outage that began before the period still concerns it."""
    return max(
        [incident.end, *(downtime.start + downtime.at_least for downtime in incident.downtimes if downtime.resource)]
    )


def _incident(index: EventIndex, draft: Draft, events: Sequence[LogEvent], finder: OverlapFinder) -> Incident:
    episode = draft.episode
    downtimes = (*quorum_downtimes(index, episode, draft.failures), *draft.downtimes)
    recoveries = [downtime.evidence[-1] for downtime in downtimes if downtime.end is not None and not downtime.resource]
    for downtime in draft.downtimes:
        # A start that need not be the first one may be days later, and would stretch the incident.
        until = draft.reacted if downtime.ending is DowntimeEnding.RECOVERED_BY else inf
        recoveries += [event for event in downtime.evidence if draft.start <= event.at <= until]
    timeline = build_timeline(index, episode, draft.trigger, events, recoveries=recoveries, earliest=draft.earliest)
    inquorate = [node for downtime in downtimes if downtime.kind is DowntimeKind.QUORUM for node in downtime.nodes]
    sides = find_sides(index, episode)
    if sides[1:]:
        inquorate += [node for side in sides if not side.has_quorum for node in side.nodes]
    overlaps = finder.overlaps(draft.failures, sides)
    kind, nodes = classify(index, draft, inquorate)
    incident = Incident(
        kind=kind,
        nodes=tuple(dict.fromkeys(filter(None, nodes))),
        start=draft.start,
        end=max(entry.at for entry in timeline),
        trigger=draft.trigger,
        timeline=timeline,
        fencings=tuple(draft.fencings),
        downtimes=tuple(with_overlap(downtime, overlaps) for downtime in downtimes),
        overlaps=overlaps,
        decisions=find_decisions(index, draft.downtimes),
        sides=sides,
        loop=retry_loop(index, episode, draft.trigger),
        restarted=restarted_nodes(index, episode, draft.trigger),
        promotions=tuple(_promotions(draft, timeline)),
    )
    if not episode.is_empty:
        incident = replace(incident, end=max(incident.end, episode.last))
    return replace(
        incident,
        prevention=find_prevention(index, episode, incident),
        unknowns=tuple(dict.fromkeys(find_unknowns(index, episode, incident))),
    )


def _promotions(draft: Draft, timeline: Sequence[TimelineEntry]) -> Iterator[Promotion]:
    """The failure of a resource explains only the promotion of one that has failed or was down with it."""
    own = {*draft.episode.failed_on, *(downtime.resource for downtime in draft.downtimes)}
    for entry in timeline:
        event = entry.event
        is_foreign = draft.episode.has_only(Signal.RESOURCE) and event.resource not in own
        if event.ok and event.action == "promote" and not is_foreign:
            yield Promotion(event.resource, event.target, event.at, evidence=(event,))
