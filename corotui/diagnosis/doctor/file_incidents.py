"""The doctor's findings for the incidents that `why --from` finds in the same files. No I/O."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from corotui.cluster.commands import command
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.diagnosis.doctor.conclusions import IncidentResults
from corotui.diagnosis.doctor.incident_findings import incident_finding, missing_logs, unread_logs
from corotui.diagnosis.incidents.advice_text import prevention_text
from corotui.diagnosis.incidents.analysis import analyse_index
from corotui.diagnosis.incidents.file_errors import with_errors_in_files
from corotui.diagnosis.incidents.index import EventIndex
from corotui.diagnosis.incidents.model import Incident, IncidentKind, TriggerKind
from corotui.diagnosis.incidents.presentation import link_sentences
from corotui.diagnosis.incidents.selection import gravest
from corotui.stack.logs.error_lines import ErrorCollector
from corotui.stack.logs.error_ranking import yearless_time
from corotui.stack.logs.files import LogFiles

_VAGUE_TRIGGERS = (TriggerKind.UNKNOWN, TriggerKind.UNREACHABLE, TriggerKind.VOTES_LOST, TriggerKind.QDEVICE_LOST)
_KINDS_WITH_ERROR = (IncidentKind.RESOURCE_FAILED, IncidentKind.DAEMON_FAILED, IncidentKind.FENCING_FAILED)
"""For these, the error of the program is a better answer than the course of the incident."""
_MAX_INCIDENTS = 20
_MAX_LINKS = 2
_MAX_NAMED_FILES = 3


def incident_results(
    events: LogFiles, errors: ErrorCollector, paths: Sequence[str], surplus: Collection[str]
) -> tuple[IncidentResults, list[Finding]]:
    """Return the incidents, and findings for the nodes without a log, except the `surplus` ones."""
    if not events.logs:
        return IncidentResults(), [unread_logs("No log could be searched for incidents.")]
    index = EventIndex(events.log_set(None))
    report = analyse_index(index, None)
    missing = missing_logs(replace(report, nodes=tuple(logs for logs in report.nodes if logs.node not in surplus)))
    why = command("corotui", "why", "--from", *(paths if len(paths) <= _MAX_NAMED_FILES else ["FILE..."]))
    failures = [incident for incident in report.incidents if incident_finding(incident).severity is not Severity.INFO]
    links = [_link_finding(sentence.text) for sentence in link_sentences(report)[:_MAX_LINKS]]
    if not failures:
        # In an excerpt, an orderly stop is what the operator is asking about.
        orderly = [incident_finding(incident, why) for incident in report.incidents[-1:] if errors.is_excerpt]
        return IncidentResults([*links, *orderly], has_any=bool(report.incidents)), missing
    worst = gravest(failures)
    newest_first = failures[::-1]
    listed = sorted(newest_first, key=lambda incident: incident is not worst)[:_MAX_INCIDENTS]
    main, *others = with_errors_in_files(errors, index, listed, report.changes)
    findings = [_with_advice(incident_finding(main, why), main), *(incident_finding(other, why) for other in others)]
    is_explained = main.kind not in _KINDS_WITH_ERROR and main.trigger.kind not in _VAGUE_TRIGGERS
    unexplained = None
    if main.trigger.kind is TriggerKind.UNKNOWN and main.timeline:
        offset = main.timeline[0].event.line.utc_offset
        unexplained = yearless_time(main.start + offset), yearless_time(main.end + offset)
    return IncidentResults([*findings, *links], is_explained, has_any=True, unexplained=unexplained), missing


def _link_finding(what: str) -> Finding:
    manual = "Check the cables, switch ports and load of this link. `corotui doctor --prove` tests it."
    return Finding(Severity.WARNING, "link-failed", what, remedies=(Remedy("check the link", manual=manual),))


def _with_advice(finding: Finding, incident: Incident) -> Finding:
    if incident.kind in _KINDS_WITH_ERROR and incident.errors:
        return finding
    advice = [Remedy("prevent a repetition", manual=prevention_text(item)) for item in incident.prevention[:1]]
    return replace(finding, remedies=(*advice, *finding.remedies))
