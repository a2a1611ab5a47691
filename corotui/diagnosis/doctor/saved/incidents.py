"""The doctor's findings for the incidents that `why --from` finds in the same files. No I/O."""

from collections.abc import Collection, Hashable, Sequence
from dataclasses import replace

from corotui.cluster.basis import REPORTED
from corotui.cluster.commands import command
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.phrasing import format_count, format_datetime
from corotui.cluster.short_names import comparable_name
from corotui.cluster.subject import Part, Role, Subject, subjects_on
from corotui.conf.lint.cluster import SHORT_TOKEN
from corotui.diagnosis.doctor.assess.incidents import INCIDENT, incident_finding, missing_logs, unread_logs
from corotui.diagnosis.doctor.assess.stored.for_incidents import with_kept_causes
from corotui.diagnosis.doctor.saved.results import LOSS_LEAD, IncidentResults, LoggedFailure
from corotui.diagnosis.doctor.saved.subjects import node_subject, unit_subject
from corotui.diagnosis.incidents.analysis import analyse_index
from corotui.diagnosis.incidents.background import RESOURCE_TRIGGERS, failed_daemon
from corotui.diagnosis.incidents.file_errors import with_errors_in_files
from corotui.diagnosis.incidents.model import Incident, IncidentKind, IncidentReport, TriggerKind
from corotui.diagnosis.incidents.selection import Question, select
from corotui.diagnosis.incidents.severity import unfenced_targets
from corotui.diagnosis.incidents.text.advice import prevention_text
from corotui.diagnosis.incidents.text.listing import by_severity, counts_text, list_incidents
from corotui.diagnosis.incidents.text.presentation import link_sentences
from corotui.logs.errors.error_lines import ErrorCollector
from corotui.logs.errors.related_errors import yearless_time
from corotui.logs.files.log_files import LogFiles
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.index import EventIndex

_VAGUE_TRIGGERS = (TriggerKind.UNKNOWN, TriggerKind.UNREACHABLE, TriggerKind.VOTES_LOST, TriggerKind.QDEVICE_LOST)
_KINDS_WITH_ERROR = (IncidentKind.RESOURCE_FAILED, IncidentKind.DAEMON_FAILED, IncidentKind.FENCING_FAILED)
"""For these, the error of the program is a better answer than the course of the incident."""
_PARTS = {
    **dict.fromkeys((TriggerKind.UNKNOWN, TriggerKind.UNREACHABLE, TriggerKind.PAUSE_OR_NETWORK), Part.LINK),
    **dict.fromkeys((TriggerKind.NETWORK, TriggerKind.PACKETS_REJECTED, TriggerKind.RECEIVE_FAILED), Part.DELIVERY),
    **dict.fromkeys((TriggerKind.NIC_DOWN, TriggerKind.NIC_HANG), Part.INTERFACE),
    **dict.fromkeys((TriggerKind.PAUSE, TriggerKind.KERNEL_LOCKUP), Part.SCHEDULING),
    **dict.fromkeys((TriggerKind.QDEVICE_LOST, TriggerKind.VOTES_LOST), Part.DEVICE_VOTE),
}
"""The part on which each trigger acts. A logged error explains the incident if it breaks that part."""
_LEAD = 120.0  # seconds by which an error may precede the failure of a resource or a daemon
_CLOCK_SLACK = 2.0  # seconds
_MAX_INCIDENTS = 3
_MAX_LINKS = 2
_MAX_NAMED_FILES = 3

_KINDS = (
    *(LogKind.OPERATION_RESULT, LogKind.OPERATION_FAILED, LogKind.AGENT_ERROR),
    *(LogKind.RESOURCE_BANNED, LogKind.RESOURCE_REMOVED),
)


def incident_results(
    events: LogFiles, errors: ErrorCollector, paths: Sequence[str], surplus: Collection[str]
) -> tuple[IncidentResults, list[Finding]]:
    """Return the incidents, and findings for the nodes without a log, except the `surplus` ones."""
    if not events.logs:
        return IncidentResults(), [unread_logs("No log could be searched for incidents.")]
    index = EventIndex(events.log_set(None))
    report = with_kept_causes(analyse_index(index, None))
    missing = missing_logs(replace(report, nodes=tuple(logs for logs in report.nodes if logs.node not in surplus)))
    why = command("corotui", "why", "--from", *(paths if len(paths) <= _MAX_NAMED_FILES else ["FILE..."]))
    failures = [incident for incident in report.incidents if incident_finding(incident).severity is not Severity.INFO]
    links = [_link_finding(sentence.text) for sentence in link_sentences(report)[:_MAX_LINKS]]
    recoveries = recovered_resources(index)
    if not failures:
        # In an excerpt, an orderly stop is what the operator is asking about.
        orderly = [incident_finding(incident, why) for incident in report.incidents[-1:] if errors.is_excerpt]
        links = [replace(link, role=Role.PROBLEM) for link in links]
        return IncidentResults((), [*links, *orderly], bool(report.incidents), recoveries=recoveries), missing
    listed = _listed(replace(report, incidents=tuple(failures)))
    main, *others = with_errors_in_files(errors, index, listed, report.changes)
    finding = _with_advice(incident_finding(main, why), main)
    if _is_explained(main) and main is failures[-1]:
        finding = replace(finding, breaks=_lasting_effects(main, is_excerpt=errors.is_excerpt))
    logged = [_as_failure(finding, main), *(_as_failure(incident_finding(other, why), other) for other in others)]
    is_long = len(listed) < len(failures)
    notes = [_count_finding(report, listed, why)] if is_long else []
    results = IncidentResults(logged, [*links, *notes], has_any=True, is_long=is_long, recoveries=recoveries)
    return replace(results, incidents=(main, *(item for item in failures if item.number != main.number))), missing


def _listed(failures: IncidentReport) -> list[Incident]:
    """Return the incidents that get a finding. The first is the one that `why` explains."""
    selection = select(failures, Question(is_about_files=True))
    main = selection.incident
    assert main is not None
    rows = failures.incidents
    if len(rows) > _MAX_INCIDENTS + 1:
        distinct = {_signature(incident): incident for incident in (*rows, *selection.lasting, main)}
        selection = replace(selection, report=replace(failures, incidents=tuple(distinct.values())))
        rows = tuple(list_incidents(selection, _MAX_INCIDENTS).rows)
    return [main, *(incident for incident in by_severity(rows) if incident is not main)]


def _signature(incident: Incident) -> Hashable:
    """Return a value that is equal for the repetitions of a failure."""
    return incident.kind, incident.trigger.kind, incident.trigger.subject, *unfenced_targets(incident)


def _count_finding(report: IncidentReport, listed: Sequence[Incident], why: str) -> Finding:
    numbers = {incident.number for incident in listed}
    rest = [incident for incident in report.incidents if incident.number not in numbers]
    what = f"The logs show {format_count(len(rest), 'more incident')}: {counts_text(rest)}."
    return Finding(Severity.INFO, INCIDENT, what, why=f"Run `{why} --planned` for the list.", basis=REPORTED)


def _is_explained(incident: Incident) -> bool:
    return incident.kind not in _KINDS_WITH_ERROR and incident.trigger.kind not in _VAGUE_TRIGGERS


def _lasting_effects(incident: Incident, *, is_excerpt: bool) -> tuple[Subject, ...]:
    """Return what a status may still show of the last incident. In a whole log, that incident may be long over."""
    nodes = [comparable_name(node) for node in incident.nodes]
    if is_excerpt:
        return subjects_on(nodes, Part.PACEMAKER, Part.FENCING, Part.QUORUM)
    return subjects_on(nodes, Part.PACEMAKER)


def _as_failure(finding: Finding, incident: Incident) -> LoggedFailure:
    about = _subjects(incident)
    offset = incident.timeline[0].event.line.utc_offset if incident.timeline else 0
    began = yearless_time(incident.start + offset)
    ended = yearless_time(incident.end + offset) + _CLOCK_SLACK
    period = (began - _LEAD, ended)
    if about[0].part is Part.LINK:  # a node that is fenced takes the carrier of a direct cable with it
        period = (began - LOSS_LEAD, began + _CLOCK_SLACK)
    aftermath = (began + _CLOCK_SLACK, ended) if incident.trigger.kind is TriggerKind.UNKNOWN else None
    is_late = _is_late_token(incident)
    return LoggedFailure(replace(finding, about=about), period, _is_explained(incident), aftermath, is_late)


def _is_late_token(incident: Incident) -> bool:
    """The timeout in the log is the one that was loaded, and can differ from that in the file."""
    timeouts = [entry.event.seconds or 0.0 for entry in incident.timeline if entry.event.kind is LogKind.TOKEN_LOST]
    return incident.kind is IncidentKind.TOKEN_LOST and all(seconds * 1000 < SHORT_TOKEN for seconds in timeouts)


def _subjects(incident: Incident) -> tuple[Subject, ...]:
    """Return what has failed first."""
    trigger = incident.trigger
    if incident.kind is IncidentKind.FENCING_FAILED:
        return (node_subject(Part.FENCING, "".join(incident.nodes[:1])),)
    if trigger.kind in RESOURCE_TRIGGERS:
        return (Subject(Part.RESOURCE, trigger.subject),)
    if failed_daemon(incident) and (trigger.kind is TriggerKind.DAEMON_DIED or incident.has_failed_to_restart):
        return (unit_subject(failed_daemon(incident), trigger.node),)
    part = _PARTS.get(trigger.kind, Part.OTHER)
    nodes = (trigger.node,) if trigger.node else incident.nodes
    return tuple(node_subject(part, node) for node in nodes) or (Subject(part),)


def _link_finding(what: str) -> Finding:
    manual = "Check the cables, switch ports and load of this link. `corotui doctor --prove` tests it."
    return Finding(
        Severity.WARNING, "link-failed", what, remedies=(Remedy("check the link", manual=manual),), basis=REPORTED
    )


def _with_advice(finding: Finding, incident: Incident) -> Finding:
    if incident.kind in _KINDS_WITH_ERROR and incident.errors:
        return finding
    advice = [Remedy("prevent a repetition", manual=prevention_text(item)) for item in incident.prevention[:1]]
    return replace(finding, remedies=(*advice, *finding.remedies))


def recovered_resources(index: EventIndex) -> dict[str, str]:
    """Return a sentence about each resource that was started or deleted after its last failure."""
    starts: dict[str, LogEvent] = {}
    removals: dict[str, LogEvent] = {}
    for event in index.find(_KINDS):
        name = event.resource
        if event.kind is LogKind.RESOURCE_REMOVED:
            removals[name] = event
        elif event.kind is LogKind.OPERATION_RESULT and event.ok and event.action == "start":
            starts[name] = event
            removals.pop(name, None)
        elif name in starts and _undoes_start(index, event, starts[name]):
            del starts[name]
        if event.action == "start" and index.is_new_failure(event):  # it has been created again
            removals.pop(name, None)
    sentences = {}
    for name, start in starts.items():
        sentences[name] = f"{name} was started on {start.target} at {format_datetime(start.at)}."
    for name, removal in removals.items():
        sentences[name] = f"{name} had been deleted by {format_datetime(removal.at)}."
    return sentences


def _undoes_start(index: EventIndex, event: LogEvent, start: LogEvent) -> bool:
    if event.kind is LogKind.RESOURCE_BANNED:  # the scheduler repeats the bans of the other nodes
        return event.target == start.target
    return event.kind is LogKind.AGENT_ERROR or index.is_new_failure(event)
