"""Gives each incident the cause that the doctor diagnosed while it lasted. The rule may long be gone. Pure.

The monitor stores a diagnosis in the history, and a fix notes it in the nodes' journals. It belongs to an incident if
its time fits, and if it breaks what has failed, by the dependencies in `assessment.py`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import replace
from math import inf
from typing import TYPE_CHECKING, Final

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import CHANGED, COMPARED, Finding, Severity
from corotui.cluster.finding_codes import part_of
from corotui.cluster.phrasing import excerpt
from corotui.cluster.subject import Part, Subject, subjects_on
from corotui.cluster.text import one_line, outgoing_text
from corotui.diagnosis.doctor.assess.assessment import explains
from corotui.diagnosis.doctor.assess.stored.selection import diagnosed_nodes, final_diagnoses
from corotui.diagnosis.doctor.parts import affected_nodes, recorded_finding
from corotui.diagnosis.incidents.fix_notes import noted_causes
from corotui.diagnosis.incidents.model import (
    Incident,
    IncidentReport,
    KeptCause,
    LinkFailures,
    PreventionKind,
    TriggerKind,
    UnknownKind,
)
from corotui.stack.logs.kinds import LogKind

if TYPE_CHECKING:
    from corotui.monitor.model import RingEvent

EARLY_DIAGNOSIS: Final = 10.0
"""The seconds by which a diagnosis may precede the first line of its incident."""
_LATE_DIAGNOSIS = 15.0  # seconds after the recovery in which a diagnosis that began before it may end
_AT_THE_TIME = 600.0  # seconds; what is diagnosed later may have begun after the incident
_MAX_TEXT = 250  # characters; a note must fit into a log line
_PARTS = {
    **dict.fromkeys((TriggerKind.NETWORK, TriggerKind.NIC_DOWN, TriggerKind.NIC_HANG), Part.DELIVERY),
    **dict.fromkeys((TriggerKind.PACKETS_REJECTED, TriggerKind.RECEIVE_FAILED), Part.DELIVERY),
    **dict.fromkeys((TriggerKind.UNREACHABLE, TriggerKind.PAUSE_OR_NETWORK, TriggerKind.UNKNOWN), Part.MEMBERSHIP),
    **dict.fromkeys((TriggerKind.DAEMON_DIED, TriggerKind.ADMINISTRATOR, TriggerKind.PACKAGE), Part.COROSYNC),
    TriggerKind.SILENT: Part.MACHINE,
    TriggerKind.PAUSE: Part.SCHEDULING,
    TriggerKind.QDEVICE_LOST: Part.DEVICE_VOTE,
    TriggerKind.VOTES_LOST: Part.QUORUM,
}
"""The part whose failure the logs show. Only a finding that breaks this part can be the cause."""
_ONLY_SYMPTOMS = (Part.MACHINE, Part.LINK, Part.MEMBERSHIP, Part.QUORUM, Part.SCHEDULING)
"""Findings about these parts say no more than the logs do."""
_HARDWARE = (Part.PORT, Part.INTERFACE, Part.LINK_STABILITY, Part.PATH, Part.DELIVERY)
_FOR_HARDWARE = (PreventionKind.ADD_LINK, PreventionKind.SEPARATE_LINKS, PreventionKind.CHECK_INTERFACE)
_ANSWERED = (UnknownKind.WHERE_PACKETS_LOST, UnknownKind.WHY_UNREACHABLE)


def failed_subjects(incident: Incident) -> tuple[Subject, ...]:
    """Return what failed first according to the logs, or nothing if no finding could explain the trigger."""
    part = _PARTS.get(incident.trigger.kind)
    if part is None:
        return ()
    nodes = (incident.trigger.node,) if incident.trigger.node else incident.nodes
    witnesses = sorted({entry.event.node for entry in incident.timeline})
    if part is Part.DELIVERY and len(witnesses) == 2:  # the logs of two nodes cannot show which end has failed
        nodes = tuple(witnesses)
    return subjects_on(nodes or ("",), part)


def kept_cause(finding: Finding, at: float, fix: str = "") -> KeptCause:
    """Return what is kept of a finding, without secrets."""
    proof = next((item.text for item in finding.evidence if item.source not in (CHANGED, COMPARED)), "")
    nodes = tuple(sorted(affected_nodes(finding)))
    title = _kept(finding.what.removesuffix("."))
    return KeptCause(finding.code, title, nodes, at, finding.certain, _kept(proof), _kept(fix))


def _kept(text: str) -> str:
    return excerpt(one_line(outgoing_text(text), limit=4 * _MAX_TEXT), _MAX_TEXT)


def with_kept_causes(report: IncidentReport, events: Iterable[RingEvent] = ()) -> IncidentReport:
    """Return the report with the diagnoses from its notes and from the monitor's events."""
    # A problem with a link number has left the other links working, so it has cost no node its membership.
    by_link: dict[int | None, list[KeptCause]] = defaultdict(list)
    for event in final_diagnoses(events):
        if (kept := _monitored(event)) is not None:
            by_link[event.fields.link].append(kept)
    causes = sorted((*noted_causes(report.fix_notes), *by_link[None]), key=lambda cause: cause.at)
    links = tuple(_with_link_cause(failures, by_link[failures.link]) for failures in report.link_failures)
    incidents = report.incidents
    completed = []
    for position, incident in enumerate(incidents, 1):
        until = _end(incident, incidents[position:])
        during = [cause for cause in causes if incident.start - EARLY_DIAGNOSIS <= cause.at <= until]
        completed.append(_with_cause(incident, during))
    return replace(report, incidents=tuple(completed), link_failures=links)


def _monitored(event: RingEvent) -> KeptCause | None:
    fields = event.fields
    if not fields.code or not fields.title:
        return None
    nodes = diagnosed_nodes(event)
    return KeptCause(fields.code, fields.title, nodes, event.at, bool(fields.is_certain), fields.evidence or "")


def _with_link_cause(failures: LinkFailures, causes: Sequence[KeptCause]) -> LinkFailures:
    until = failures.last + (_AT_THE_TIME if failures.longest is None else failures.longest + _LATE_DIAGNOSIS)
    subjects = subjects_on(failures.ends or ("",), Part.DELIVERY)
    by_code: dict[str, KeptCause] = {}
    for cause in causes:
        if failures.first - EARLY_DIAGNOSIS <= cause.at <= until and _explains(cause, subjects):
            by_code.setdefault(cause.code, replace(cause, is_trigger=True))
    found = tuple(by_code.values())[: failures.count]
    if not found:
        return failures
    return replace(failures, diagnosis=found[-1], earlier_diagnoses=found[:-1])


def _end(incident: Incident, later: Sequence[Incident]) -> float:
    """Return until when a diagnosis can be about the incident."""
    following = (other.start for other in later if not set(other.nodes).isdisjoint(incident.nodes))
    until = next(following, inf)
    joins = [entry.at for entry in incident.timeline if entry.event.joined and entry.at > incident.start]
    has_kept_members = not any(entry.event.left for entry in incident.timeline)
    if has_kept_members or (joins and not incident.fencings):
        until = min(until, incident.end + _LATE_DIAGNOSIS)
    return min(until, incident.end + _AT_THE_TIME) if incident.fencings else until


def _with_cause(incident: Incident, causes: Sequence[KeptCause]) -> Incident:
    subjects = failed_subjects(incident)
    if not subjects:
        return incident
    part = subjects[0].part
    # The logs explain a stop or a crash well. A diagnosis adds only why the node did not come back.
    is_trigger = part is not Part.COROSYNC
    if not is_trigger:
        subjects = subjects_on(incident.nodes, Part.MEMBERSHIP)
    if part is Part.MEMBERSHIP:  # a fencing stops the node's daemons itself
        causes = [cause for cause in causes if all(cause.at < fencing.at for fencing in incident.fencings)]
    is_end_logged = incident.trigger.evidence[0].kind is not LogKind.COROSYNC_CONNECTION_LOST
    if is_trigger or (is_end_logged and not incident.has_failed_to_restart):  # this finding would only repeat the logs
        causes = [cause for cause in causes if cause.code != "daemon-stopped"]
    fitting = [cause for cause in causes if _explains(cause, subjects)]
    if not fitting:
        return incident
    first = next((cause for cause in fitting if cause.is_certain), fitting[0])
    same = [cause for cause in fitting if cause.code == first.code and cause.fix]
    if same:
        first = replace(first, fix=same[0].fix, fixed_by=same[0].fixed_by, fixed_at=same[0].fixed_at)
    is_certain = first.is_certain and (not is_trigger or first.at - incident.start <= _AT_THE_TIME)
    incident = replace(incident, diagnosis=replace(first, is_certain=is_certain, is_trigger=is_trigger))
    return _without_guesses(incident, first) if is_trigger else incident


def _explains(cause: KeptCause, subjects: tuple[Subject, ...]) -> bool:
    part = part_of(cause.code)
    if part in _ONLY_SYMPTOMS:
        return False
    finding = recorded_finding(cause.code, cause.nodes)
    is_same_part = part is subjects[0].part and not set(finding.about).isdisjoint(subjects)
    return is_same_part or explains(finding, Finding(Severity.ERROR, "", "", about=subjects, basis=SEEN))


def _without_guesses(incident: Incident, cause: KeptCause) -> Incident:
    """A second link does not help against a firewall rule or a wrong key."""
    useless = {PreventionKind.READ_LOG}
    if part_of(cause.code) not in _HARDWARE:
        useless.update(_FOR_HARDWARE)
    return replace(
        incident,
        prevention=tuple(item for item in incident.prevention if item.kind not in useless),
        unknowns=tuple(item for item in incident.unknowns if item.kind not in _ANSWERED),
    )
