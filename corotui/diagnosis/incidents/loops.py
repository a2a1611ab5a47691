"""Recognize a fault that keeps recurring, and make it one incident. Pure.

A loop has one of two forms. If every retry fails, the fault never ends, and its rounds are in one episode. If the
cluster recovers each time, the rounds are incidents with the same trigger and error. Two such incidents can be chance,
so they are merged from the third. The first round gives a loop its cause, which no later round changes.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from itertools import pairwise

from corotui.cluster.extent import belongs_to, lasting, moment
from corotui.diagnosis.incidents.commands import is_kill, is_unit_stop
from corotui.diagnosis.incidents.model import Incident, IncidentKind, LoggedChangeKind, Loop, Trigger, TriggerKind
from corotui.diagnosis.incidents.present import last_onset, onsets
from corotui.diagnosis.incidents.timeline import shortened
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.episodes.daemons import daemon_name, ended_daemon
from corotui.past.episodes.episode import Episode
from corotui.past.episodes.signals import Signal
from corotui.past.index import TIME, EventIndex
from corotui.past.resources import ResourceType, error_shape
from corotui.past.statements import Downtime

LONGEST_ROUND = 900.0
"""The seconds within which a fault in a loop recurs. A large server needs ten minutes to boot."""
_MIN_ROUNDS = 3
_JITTER = 0.2  # the share by which the rounds of a timer or a monitor can differ
_MIN_JITTER = 5.0  # seconds
_MAX_DELAY = 4  # a pause of more than so many rounds ends a loop
_SIMULTANEOUS = 1.0  # seconds; a round can begin with the probes of a cleanup
_MAX_EVIDENCE = 10
_REQUESTS = (TriggerKind.FENCE_REQUEST, TriggerKind.FAILOVER_TEST, TriggerKind.NEVER_JOINED)
_ORDERLY = (TriggerKind.ADMINISTRATOR, TriggerKind.PACKAGE, TriggerKind.SCHEDULED)
_UNSPECIFIC = (
    *(TriggerKind.NETWORK, TriggerKind.PAUSE_OR_NETWORK),
    *(TriggerKind.SILENT, TriggerKind.UNREACHABLE, TriggerKind.UNKNOWN),
)
"""A firewall rule, a wrong route and a dead switch port look the same in the logs."""
_CLONES = (ResourceType.CLONE, ResourceType.PROMOTABLE)


def retry_loop(index: EventIndex, episode: Episode, trigger: Trigger) -> Loop | None:
    """Return the rounds of an episode in which a resource or a daemon has failed at each retry."""
    if trigger.kind in (TriggerKind.RESOURCE_FAILED, TriggerKind.STOP_FAILED):
        rounds = list(_failed_attempts(index, episode, trigger))
    elif trigger.kind is TriggerKind.DAEMON_DIED:
        deaths = [event for event in episode.of(Signal.CRASH) if event.kind is LogKind.UNIT_DIED]
        daemon = (trigger.node, daemon_name(trigger.subject))
        rounds = [event for event in deaths if (event.node, ended_daemon(event)) == daemon]
    else:
        return None
    # A crash and one failed start are still the story of a single failure.
    if len(rounds) < _MIN_ROUNDS and (len(rounds) < 2 or rounds[0].action != rounds[1].action):
        return None
    return _loop([event.at for event in rounds], [event.target or event.node for event in rounds], rounds)


def _failed_attempts(index: EventIndex, episode: Episode, trigger: Trigger) -> Iterator[LogEvent]:
    """Yield the first failure of each attempt. The instances of a clone fail together."""
    is_clone = index.resource_types.get(trigger.subject) in _CLONES
    failed: set[tuple[str, str]] = set()
    for event in episode.of(Signal.RESOURCE):
        if event.resource != trigger.subject or not index.is_new_failure(event):
            continue
        is_attempt = event.action == "promote" or (event.action == "start" and not is_clone)
        if is_attempt or not failed or (event.target, event.action) in failed:
            failed.clear()
            yield event
        failed.add((event.target, event.action))


def _loop(times: Sequence[float], nodes: Sequence[str], lines: Sequence[LogEvent]) -> Loop:
    evidence = (lines[0], *lines[1:][1 - _MAX_EVIDENCE :])
    distinct = tuple(dict.fromkeys(filter(None, nodes)))
    return Loop(len(times), times[0], times[-1], distinct, tuple(times), evidence=evidence)


def merge_loops(index: EventIndex, incidents: Sequence[Incident]) -> list[Incident]:
    """Return the incidents, which are in time order, with the rounds of each loop as one."""
    by_fault: dict[Hashable, list[Incident]] = defaultdict(list)
    last_stops: dict[str, Incident] = {}
    for incident in incidents:
        earlier = last_stops.get(incident.trigger.node)
        model = earlier if earlier is not None and _may_begin_like(index, incident, earlier) else incident
        by_fault[_fault(model) or id(incident)].append(incident)
        if incident.trigger.kind is TriggerKind.ADMINISTRATOR:
            last_stops[incident.trigger.node] = incident
    starts = [incident.start for incident in incidents if not _is_failback(incident)]
    others = sorted((*starts, *map(TIME, index.find((LogKind.COROTUI_FIX,)))))
    cleanups: dict[str, list[float]] = defaultdict(list)  # a cleanup makes Pacemaker probe the resource
    for result in index.find((LogKind.OPERATION_RESULT,)):
        if result.action == "probe":
            cleanups[result.resource].append(result.at)
    merged = []
    for alike in by_fault.values():
        for rounds in _series(alike, (others, cleanups[alike[0].trigger.subject])):
            if len(rounds) >= _MIN_ROUNDS:
                merged.append(_merged(rounds))
            else:
                merged += [rounds[0], *(_without_repairs(later, rounds[0]) for later in rounds[1:])]
    return sorted(merged, key=lambda incident: incident.start)


def _may_begin_like(index: EventIndex, incident: Incident, earlier: Incident) -> bool:
    """True for a stop of Pacemaker that is too new to show whether corosync follows, as it did in the earlier stop."""
    trigger = incident.trigger
    span = index.span(trigger.node)
    if span is None or trigger.kind is not earlier.trigger.kind or _fault(incident) is None:
        return False
    if (trigger.subject, earlier.trigger.subject) != ("pacemaker", "corosync"):
        return False
    return span[1] - incident.start < earlier.end - earlier.start


def _fault(incident: Incident) -> Hashable | None:
    """Return what the rounds of one loop have in common, or None for an incident that cannot be a round."""
    trigger = incident.trigger
    if trigger.kind in _REQUESTS or trigger.evidence[0].kind is LogKind.COROTUI_CHANGE:
        return None
    if trigger.kind is TriggerKind.SCHEDULED:
        return (trigger.kind, trigger.subject, incident.decisions[0].target) if _is_failback(incident) else None
    if trigger.kind in _ORDERLY:
        return (trigger.kind, trigger.subject, trigger.detail, frozenset(incident.nodes), incident.is_orderly)
    reasons = [error.text for error in incident.errors if error.gives_reason]
    texts = [trigger.detail, *reasons[:1], *_destructive_causes(incident)]
    shapes = tuple(error_shape(text, trigger.node) for text in texts)
    if trigger.kind is TriggerKind.DAEMON_DIED:
        shapes = (trigger.detail, *shapes)  # the number of the signal matters
    node = "" if trigger.kind is TriggerKind.RESOURCE_FAILED else trigger.node  # a resource takes its fault along
    action = "monitor" if trigger.action == "probe" else trigger.action
    return (trigger.kind, node, trigger.subject, action, shapes)


def _is_failback(incident: Incident) -> bool:
    is_unrequested = incident.trigger.kind is TriggerKind.SCHEDULED and not incident.planned
    return is_unrequested and incident.decisions[0].follows_return


def _destructive_causes(incident: Incident) -> Iterator[str]:
    """Yield the causes that end a running program. Unlike other changes, they cannot be an attempt to repair it."""
    for change in incident.changes:
        is_stop = change.kind is LoggedChangeKind.UNIT or is_unit_stop(change.detail) or is_kill(change.detail)
        if change.is_cause and is_stop:
            yield f"{change.subject} {change.detail}"


def _series(alike: Sequence[Incident], others: Sequence[Sequence[float]]) -> Iterator[list[Incident]]:
    """Split incidents with the same trigger into loops. `others` has the sorted times of other faults and repairs."""
    gaps = [later.start - earlier.start for earlier, later in pairwise(alike)]
    links = [_follows(alike, gaps, position, others) for position in range(len(gaps))]
    rounds = [alike[0]]
    for position, later in enumerate(alike[1:]):
        if not links[position] and not _is_resumed(gaps, links, position):
            yield rounds
            rounds = []
        rounds.append(later)
    yield rounds


def _is_resumed(gaps: Sequence[float], links: Sequence[bool], position: int) -> bool:
    """True if the loop runs before and after a gap. A repair that does not help only delays the next round."""
    if position in (0, len(gaps) - 1) or not links[position - 1] or not links[position + 1]:
        return False
    return gaps[position] <= _MAX_DELAY * max(gaps[position - 1], gaps[position + 1])


def _follows(
    alike: Sequence[Incident], gaps: Sequence[float], position: int, others: Sequence[Sequence[float]]
) -> bool:
    """True if the incident after a gap is the next round: nothing else has happened in it, or it keeps the rhythm."""
    earlier = alike[position]
    later = alike[position + 1]
    if not belongs_to(moment(later.start), lasting(earlier.start, last_onset(earlier) + LONGEST_ROUND)):
        return False
    equal = _count_equal(gaps, position)
    for times in others:
        is_interrupted = bisect_left(times, later.start - _SIMULTANEOUS) > bisect_right(times, earlier.start)
        if is_interrupted:
            return equal >= _MIN_ROUNDS
    is_late = position >= 2 and gaps[position] > _MAX_DELAY * max(gaps[position - 2 : position])
    has_many_reasons = later.trigger.kind in (*_ORDERLY, *_UNSPECIFIC)
    return equal > 1 or not (is_late or has_many_reasons)


def _count_equal(gaps: Sequence[float], position: int) -> int:
    """Count the gaps next to one gap that are about as long, including itself."""
    tolerance = max(_JITTER * gaps[position], _MIN_JITTER)
    count = 1
    for neighbours in (gaps[max(0, position - 2) : position][::-1], gaps[position + 1 : position + 3]):
        for gap in neighbours:
            if abs(gap - gaps[position]) > tolerance:
                break
            count += 1
    return count


def _without_repairs(later: Incident, first: Incident) -> Incident:
    """Return a second round. The fault is older than any change since the first round, so none of them caused it."""
    if any(_destructive_causes(later)) or later.trigger.kind in _ORDERLY:
        return later
    changes = []
    for change in later.changes:
        is_cause = change.is_cause and change.at <= first.start
        changes.append(replace(change, is_cause=is_cause))
    return replace(later, changes=tuple(changes))


def _distinct_downtimes(rounds: Sequence[Incident]) -> tuple[Downtime, ...]:
    """A failed retry prolongs the outage of the round before it, so both rounds have that outage."""
    distinct: dict[Hashable, Downtime] = {}
    for incident in rounds:
        for downtime in incident.downtimes:
            distinct.setdefault((downtime.kind, downtime.resource, downtime.nodes, downtime.start), downtime)
    return tuple(distinct.values())


def _merged(rounds: Sequence[Incident]) -> Incident:
    first = rounds[0]
    kind = min((incident.kind for incident in rounds), key=list(IncidentKind).index)
    times: list[float] = []
    nodes: list[str] = []
    for incident in rounds:
        times += onsets(incident)
        nodes += incident.loop.nodes if incident.loop else (incident.trigger.node,)
    entries = sorted((entry for incident in rounds for entry in incident.timeline), key=TIME)
    prevention = list(first.prevention)
    for incident in rounds[1:]:
        known = {measure.kind for measure in prevention}
        prevention += [measure for measure in incident.prevention if measure.kind not in known]
    return replace(
        first,
        kind=kind,
        nodes=tuple(dict.fromkeys(node for incident in rounds if incident.kind is kind for node in incident.nodes)),
        end=max(incident.end for incident in rounds),
        timeline=shortened(entries),
        fencings=tuple(fencing for incident in rounds for fencing in incident.fencings),
        downtimes=_distinct_downtimes(rounds),
        overlaps=tuple(overlap for incident in rounds for overlap in incident.overlaps),
        promotions=tuple(promotion for incident in rounds for promotion in incident.promotions),
        prevention=tuple(prevention),
        loop=_loop(times, nodes, [incident.trigger.evidence[-1] for incident in rounds]),
    )
