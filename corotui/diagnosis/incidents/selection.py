"""Choose the incident that a question is about. `select` decides for the command, the console and all further queries.

1. A number or a time names its incident.
2. Otherwise it is the incident of the most urgent present problem. The logs alone show only an open outage.
   Without a failure since, the move off a node that is still in standby counts too.
3. Otherwise it is the most severe incident of a requested period, or of the last day of saved logs.
4. Otherwise it is the latest incident, because that is what has paged the operator.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from enum import StrEnum
from math import inf
from typing import Final

from corotui.classes import dataclass
from corotui.cluster.extent import belongs_to, lasting, moment
from corotui.cluster.short_names import comparable_name
from corotui.diagnosis.incidents.model import Incident, IncidentKind, IncidentReport, TriggerKind
from corotui.diagnosis.incidents.present import Present, PresentProblem, incident_of, is_recurring, last_onset, onsets
from corotui.diagnosis.incidents.severity import gravest, severity_of
from corotui.logs.past_times import PastPeriod
from corotui.logs.timestamps import DAY
from corotui.past.statements import DamageKind, DowntimeEnding

DEFAULT_PERIOD: Final = 7 * 86400
"""The seconds for which the nodes' logs are searched by default."""
NEAR: Final = 3600.0
"""An incident is not selected by a time that is more seconds away than this."""
_MAX_EXAMINED = 10

IncidentFocus = Callable[[IncidentReport, Present | None], Sequence[Incident]]
"""Selects the incidents that are worth further queries, the most important first."""


@dataclass(frozen=True, slots=True)
class Question:
    """What the operator has asked about. Without any field, it is "what has just happened?"."""

    number: int | None = None
    at: PastPeriod | None = None
    since: float | None = None
    """Set only if the operator has named the period."""
    node: str | None = None
    resources: frozenset[str] | None = None
    is_about_files: bool = False

    @property
    def names_incident(self) -> bool:
        return self.number is not None or self.at is not None


PLAIN_QUESTION: Final = Question()


class SelectedBy(StrEnum):
    """Why an incident is explained. The values appear in JSON."""

    REQUEST = "request"
    PRESENT = "present"
    SEVERITY = "severity"
    RECENCY = "recency"


@dataclass(frozen=True, slots=True)
class Selection:
    """The answer to a question."""

    question: Question
    report: IncidentReport
    """It has only the incidents of the requested node and resources."""
    incident: Incident | None
    reason: SelectedBy
    present: Present | None = None
    lasting: tuple[Incident, ...] = ()
    """The incidents that have not ended, the most urgent first."""
    unexplained: PresentProblem | None = None
    """A fault of the present that belongs to no incident. It is the answer, and `incident` is only the next best."""

    @property
    def explained(self) -> Incident | None:
        """The incident with which a short answer begins."""
        return self.incident if self.unexplained is None else None

    @property
    def is_unrelated(self) -> bool:
        """True if something is wrong now, and nothing shows that the explained incident has led to that."""
        incident = self.explained
        if incident is None or self.present is None or not self.present.is_troubled:
            return False
        return not self.is_lasting(incident) and not _has_vacated(incident, self.present)

    def is_lasting(self, incident: Incident) -> bool:
        return any(other is incident for other in self.lasting)


def select(report: IncidentReport, question: Question = PLAIN_QUESTION, present: Present | None = None) -> Selection:
    """Return the incident to explain. It is None if no incident fits the question."""
    unfinished = _lasting(report.incidents, present)
    requested = _filtered(report, question)
    incidents = requested.incidents
    unfinished = _among(unfinished, incidents)
    if question.names_incident:
        return Selection(question, requested, _named(incidents, question), SelectedBy.REQUEST, present, unfinished)
    candidates = _begun_since(incidents, question.since) or incidents
    incident = _present_incident(_among(unfinished, candidates), candidates)
    if incident is None and question.since is None:
        incident = _present_move(candidates, present)
    reason = SelectedBy.PRESENT
    if incident is None and question.since is not None:
        incident = gravest(candidates)
        reason = SelectedBy.SEVERITY
    elif incident is None and question.is_about_files:
        incident = _gravest_of_last_day(candidates)
        reason = SelectedBy.SEVERITY
    elif incident is None:
        incident = _latest(candidates)
        reason = SelectedBy.RECENCY
    selection = Selection(question, requested, incident, reason, present, unfinished)
    return replace(selection, unexplained=_unexplained_fault(report, selection))


def _among(chosen: Sequence[Incident], incidents: Sequence[Incident]) -> tuple[Incident, ...]:
    known = set(map(id, incidents))
    return tuple(incident for incident in chosen if id(incident) in known)


def _filtered(report: IncidentReport, question: Question) -> IncidentReport:
    incidents = report.incidents
    links = report.link_failures
    if question.node is not None:
        incidents = tuple(incident for incident in incidents if question.node in _affected_nodes(incident))
        links = tuple(item for item in links if question.node in item.ends or not item.ends)
    if question.resources is not None:
        incidents = tuple(incident for incident in incidents if question.resources & affected_resources(incident))
    return replace(report, incidents=incidents, link_failures=links)


def _named(incidents: Sequence[Incident], question: Question) -> Incident | None:
    at = question.at
    if at is None:
        return next((incident for incident in incidents if incident.number == question.number), None)
    end = at.start + at.seconds
    if at.seconds == DAY:
        return gravest(item for item in incidents if any(at.start <= onset < end for onset in onsets(item)))
    return nearest(incidents, at.start, end)


def _begun_since(incidents: Sequence[Incident], since: float | None) -> list[Incident]:
    return [incident for incident in incidents if since is None or last_onset(incident) >= since]


def _last_failure(incidents: Sequence[Incident]) -> float:
    return max((last_onset(incident) for incident in incidents if severity_of(incident).is_failure), default=0.0)


def _lasting(incidents: Sequence[Incident], present: Present | None) -> tuple[Incident, ...]:
    """Return the incidents that have not ended, the most urgent first, and then the latest."""
    ranked = []
    for problem in present.problems if present else ():
        incident = incident_of(problem, incidents)
        if incident is not None:
            ranked.append((problem.urgency, last_onset(incident), incident))
    if present is not None:
        # A loop may have been repaired since its last round, so it does not hide a later failure.
        newest = _begun_since(incidents, _last_failure(incidents))
        ranked += [(0, last_onset(item), item) for item in newest if is_recurring(item, present.at)]
    if present is None or not present.is_complete:
        ranked += [(0, last_onset(incident), incident) for incident in _with_open_outage(incidents)]
    ranked.sort(key=lambda entry: entry[:2], reverse=True)
    return tuple({id(incident): incident for _, _, incident in ranked}.values())


def _with_open_outage(incidents: Sequence[Incident]) -> list[Incident]:
    """In the logs, a resource that was given up looks like an outage. So only the last day's failures count."""
    failures = [incident for incident in incidents if severity_of(incident).is_failure]
    last_day = _begun_since(failures, _last_failure(failures) - DAY)
    return [item for item in last_day if any(outage.ending is DowntimeEnding.ONGOING for outage in item.downtimes)]


def _present_incident(unfinished: Sequence[Incident], incidents: Sequence[Incident]) -> Incident | None:
    """A node that is stopped for a week of repairs does not hide the failures of that week."""
    failed_at = _last_failure(incidents)
    for incident in unfinished:
        if not severity_of(incident).is_deliberate or last_onset(incident) >= failed_at:
            return incident
    return None


def _present_move(incidents: Sequence[Incident], present: Present | None) -> Incident | None:
    """Return the last move off a node that is in standby. Like a stopped node, it does not hide a later failure."""
    if present is None:
        return None
    moves = [item for item in _begun_since(incidents, _last_failure(incidents)) if _has_vacated(item, present)]
    return max(moves, key=last_onset, default=None)


def _has_vacated(incident: Incident, present: Present) -> bool:
    is_move = incident.kind in (IncidentKind.SERVICE_INTERRUPTED, IncidentKind.PLANNED_INTERRUPTION)
    return is_move and comparable_name(incident.trigger.node) in present.vacated


def _gravest_of_last_day(incidents: Sequence[Incident]) -> Incident | None:
    """People save logs because of an incident, and often only after their repairs."""
    failures = [incident for incident in incidents if severity_of(incident).is_failure] or incidents
    return gravest(_begun_since(failures, max(map(last_onset, failures), default=0.0) - DAY))


def _latest(incidents: Sequence[Incident]) -> Incident | None:
    """Return the latest incident, or the more severe one of which it is the aftermath."""
    newest_first = sorted(incidents, key=last_onset)[::-1]
    if not newest_first:
        return None
    chosen = newest_first[0]
    for earlier in newest_first[1:]:
        if severity_of(earlier) > severity_of(chosen) and _is_aftermath(chosen, earlier):
            chosen = earlier
    return chosen


def _is_aftermath(incident: Incident, earlier: Incident) -> bool:
    if not severity_of(earlier).is_failure:
        return False
    severity = severity_of(incident)
    began = last_onset(incident)
    if severity.is_deliberate and not incident.fencings:  # a deliberate action needs no explanation
        return began - earlier.end <= DAY
    until = earlier.end
    if not severity.is_failure:
        # A repair comes before all is back, and a failback before each resource is. Neither need ever happen.
        is_move = incident.kind is IncidentKind.SERVICE_INTERRUPTED
        may_move_back = is_move and not affected_resources(incident).isdisjoint(affected_resources(earlier))
        damages = [damage for damage in earlier.damage if may_move_back or damage.kind is not DamageKind.INSTANCE]
        ends = [damage.extent.until for damage in damages]
        ends += [overlap.start + overlap.at_least for overlap in earlier.overlaps]  # Pacemaker then restarts both
        until = min(max([until, *ends]), until + NEAR)
    return belongs_to(moment(began, _subjects(incident)), lasting(last_onset(earlier), until, _subjects(earlier)))


def _subjects(incident: Incident) -> set[str]:
    return _affected_nodes(incident) | affected_resources(incident)


def _unexplained_fault(report: IncidentReport, selection: Selection) -> PresentProblem | None:
    """Return the most urgent fault, unless the selected incident can be its origin."""
    question = selection.question
    if selection.present is None or question.since is not None:
        return None
    incident = selection.incident
    is_origin = incident is not None and selection.reason is SelectedBy.PRESENT and selection.is_lasting(incident)
    if incident and is_origin and not severity_of(incident).is_deliberate:
        return None
    names = {question.node, *(question.resources or ())} - {None}
    for problem in selection.present.problems:
        if problem.is_fault and (not names or names & problem.names):
            return problem if incident_of(problem, report.incidents) is None else None
    return None


def ended_at(incident: Incident) -> float | None:
    """Return when the last node or service was back, or None if the logs do not show that."""
    # Pacemaker need not ever start a resource on the same node again.
    ends = [damage.extent.until for damage in incident.damage if damage.kind is not DamageKind.INSTANCE]
    end = max([incident.end, *ends])
    return None if end == inf else end


def known_nodes(report: IncidentReport) -> list[str]:
    """Return the names of all nodes that have a log or appear in one."""
    names = {logs.node for logs in report.nodes} | set(report.node_names.values())
    return sorted(names.union(*(incident.nodes for incident in report.incidents)))


def _affected_nodes(incident: Incident) -> set[str]:
    """Return the node on which an incident began, and those that were lost, fenced or restarted or lost a service."""
    nodes = {*incident.nodes, incident.trigger.node, *(fencing.target for fencing in incident.fencings)}
    return nodes.union(*(downtime.nodes for downtime in incident.downtimes)) - {""}


def affected_resources(incident: Incident) -> set[str]:
    """Return the resources that failed, were down or ran twice in an incident."""
    names = {downtime.resource for downtime in incident.downtimes}
    names |= {overlap.resource for overlap in incident.overlaps}
    if incident.trigger.kind in (TriggerKind.RESOURCE_FAILED, TriggerKind.STOP_FAILED):
        names.add(incident.trigger.subject)
    return names - {""}


def with_recent(first: Incident | None, incidents: Sequence[Incident]) -> list[Incident]:
    """Return one incident, and then the latest others."""
    others = [incident for incident in reversed(incidents[-_MAX_EXAMINED:]) if incident is not first]
    return [first, *others] if first else others


def selected_and_recent(
    report: IncidentReport, present: Present | None, question: Question = PLAIN_QUESTION
) -> list[Incident]:
    return with_recent(select(report, question, present).incident, report.incidents)


def nearest(incidents: Sequence[Incident], start: float, end: float) -> Incident | None:
    """Return the incident that is meant by a time such as "03:12", which covers the period from `start` to `end`.

    An incident that began in the period is preferred to one that was still in progress. Other incidents happen between
    the rounds of a loop, so a loop is in progress only from its last round on.
    """

    def distance(incident: Incident) -> tuple[float, float, int]:
        from_onset = min(max(onset - end, start - onset, 0.0) for onset in onsets(incident))
        from_course = max(last_onset(incident) - end, start - incident.end, 0.0)
        return min(from_onset, from_course), from_onset, -severity_of(incident)

    best = min(incidents, key=distance, default=None)
    if best is not None and distance(best)[0] <= NEAR:
        return best
    return next((incident for incident in incidents if incident.start <= end and start <= incident.end), None)
