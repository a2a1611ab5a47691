"""Give incidents the errors that were collected from log files, as `live_errors.py` does from the nodes. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from corotui.cluster.short_names import comparable_name
from corotui.diagnosis.incidents.background import error_period, failed_daemon, has_errors, with_background
from corotui.diagnosis.incidents.index import EventIndex
from corotui.diagnosis.incidents.model import Incident, LastError, LoggedChange, TriggerKind
from corotui.stack.logs.error_lines import ErrorCollector
from corotui.stack.logs.error_ranking import LoggedError, best_first, read_errors, related_errors, yearless_time
from corotui.stack.logs.error_rating import Author
from corotui.stack.logs.kinds import LogKind
from corotui.stack.logs.last_errors import Gravity
from corotui.stack.logs.model import LogEvent, LogLine


def with_errors_in_files(
    collected: ErrorCollector, index: EventIndex, incidents: Sequence[Incident], changes: Sequence[LoggedChange]
) -> list[Incident]:
    """Return the incidents with the errors that any program logged before their failures."""
    if not any(map(_has_failed, incidents)):
        return list(incidents)
    errors = related_errors(read_errors(collected.lines()))
    completed = []
    for incident in incidents:
        if _has_failed(incident):
            quoted = [*_errors_of(incident, index, errors), *incident.errors]
            completed.append(with_background(index, incident, changes, _distinct(quoted)))
        else:
            completed.append(incident)
    return completed


def _has_failed(incident: Incident) -> bool:
    """The errors of a daemon that is stopped on request do not explain its stop."""
    is_request = incident.trigger.kind in (TriggerKind.ADMINISTRATOR, TriggerKind.PACKAGE)
    return has_errors(incident) and (incident.has_failed_to_restart or not is_request)


def _errors_of(incident: Incident, index: EventIndex, errors: Sequence[LoggedError]) -> list[LastError]:
    trigger = incident.trigger
    since, until = error_period(index, incident)
    # The errors have the local time of their log, and the logs may be in different zones.
    offsets = {entry.event.line.utc_offset for entry in incident.timeline}
    shifts = [since - yearless_time(since + offset) for offset in sorted(offsets)]
    found = []
    for error in errors:
        times = [] if error.at is None else [error.at + shift for shift in shifts]
        at = next((at for at in times if since <= at <= until), None)
        if at is not None and _may_explain(error, incident, index):
            found.append(replace(error, at=at))
    return [_statement(error, trigger.node) for error in best_first(found)]


def _may_explain(error: LoggedError, incident: Incident, index: EventIndex) -> bool:
    message = error.message
    trigger = incident.trigger
    if error.host and comparable_name(index.names.canonical(error.host)) != comparable_name(trigger.node):
        return False
    if failed_daemon(incident):
        return message.gravity >= Gravity.ERROR and error.is_convincing and message.author is not Author.AGENT
    if message.resource not in ("", trigger.subject):
        return False
    return error.is_linked or (error.failure is not None and message.gravity >= Gravity.ERROR)


def _statement(error: LoggedError, node: str) -> LastError:
    source = error.line.source
    line = LogLine(error.at or 0.0, node, error.message.program or "log", error.quote, source=source, resolution=1.0)
    event = LogEvent(LogKind.ERROR_MESSAGE, line, detail=error.quote)
    return LastError(node, error.quote, source, error.gives_reason, evidence=(event,))


def _distinct(errors: Sequence[LastError]) -> list[LastError]:
    """Keep the order of the ranking, but prefer the statement from an event, which has the number of its line."""
    return list({error.text: error for error in errors}.values())
