"""Give incidents the errors that were collected from log files, as `live/errors.py` does from the nodes. Pure."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from corotui.cluster.short_names import comparable_name
from corotui.diagnosis.incidents.background import (
    ROUTINE_PERIOD,
    bystander_errors,
    error_period,
    failed_daemon,
    has_errors,
    waiting_periods,
    with_background,
)
from corotui.diagnosis.incidents.model import Incident, LastError, LoggedChange, TriggerKind
from corotui.logs.errors.error_lines import ErrorCollector
from corotui.logs.errors.error_rating import Author
from corotui.logs.errors.failure_logs import is_bystander
from corotui.logs.errors.last_errors import ranked
from corotui.logs.errors.quotes import Gravity, Quote
from corotui.logs.errors.related_errors import LoggedError, read_errors, related_errors, yearless_time
from corotui.logs.formats import split_message
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent, LogLine
from corotui.past.index import EventIndex

_LEAD = 120.0  # seconds
_MAX_PRECEDING = 3
_INFERRED = (TriggerKind.UNKNOWN, TriggerKind.UNREACHABLE, TriggerKind.SILENT, TriggerKind.NETWORK)
"""The triggers that no line of the lost node explains."""


def with_errors_in_files(
    collected: ErrorCollector, index: EventIndex, incidents: Sequence[Incident], changes: Sequence[LoggedChange]
) -> list[Incident]:
    """Return the incidents with the errors that any program logged before their failures."""
    if not any(_has_failed(incident) or _is_unexplained(incident, collected) for incident in incidents):
        return list(incidents)
    logged = read_errors(collected.lines())
    errors = related_errors(logged)
    completed = []
    for incident in incidents:
        if _has_failed(incident):
            own = [*_errors_of(incident, index, errors), *incident.errors]
            quoted = [*own, *_errors_while_waiting(incident, index, logged, {error.text for error in own})]
            completed.append(with_background(index, incident, changes, _distinct(quoted)))
        elif _is_unexplained(incident, collected):
            completed.append(replace(incident, errors=(*incident.errors, *_preceding_errors(incident, logged))))
        else:
            completed.append(incident)
    return completed


def _is_unexplained(incident: Incident, collected: ErrorCollector) -> bool:
    """In a whole log, some unrelated error precedes any moment."""
    return incident.trigger.kind in _INFERRED and collected.is_excerpt


def _preceding_errors(incident: Incident, errors: Sequence[LoggedError]) -> list[LastError]:
    """Return the last abnormal lines before an incident that its timeline does not have. They are not called causes."""
    known = {event.line.text for entry in incident.timeline for event in entry.events}
    found = _in_period(errors, incident, incident.start - _LEAD, incident.start)
    quotes = {error.quote: error for error in found if not any(error.message.text in text for text in known)}
    return [replace(_statement(error, error.host), gives_reason=False) for error in quotes.values()][-_MAX_PRECEDING:]


def _has_failed(incident: Incident) -> bool:
    """The errors of a daemon that is stopped on request do not explain its stop."""
    is_request = incident.trigger.kind in (TriggerKind.ADMINISTRATOR, TriggerKind.PACKAGE)
    return has_errors(incident) and (incident.has_failed_to_restart or not is_request)


def _errors_of(incident: Incident, index: EventIndex, errors: Sequence[LoggedError]) -> list[LastError]:
    since, until = error_period(index, incident)
    found = [error for error in _in_period(errors, incident, since, until) if _may_explain(error, incident, index)]
    if waiting_periods(index, incident):  # an unrelated program counts only if it logged during the wait
        found = [error for error in found if error.is_linked or not is_bystander(error.message.program)]
    by_quote: dict[Quote, LoggedError] = {}
    for error in sorted(found, key=lambda error: error.line.position):
        by_quote.setdefault(error.as_quote(failed_at=incident.trigger.at), error)
    return [_statement(by_quote[quote], incident.trigger.node) for quote in ranked(by_quote)]


def _errors_while_waiting(
    incident: Incident, index: EventIndex, errors: Sequence[LoggedError], known: Collection[str]
) -> list[LastError]:
    """Return what other programs logged while an operation waited, except for the messages in `known`."""
    lines = []
    for node, (since, until) in waiting_periods(index, incident).items():
        for error in _in_period(errors, incident, since - ROUTINE_PERIOD, until):
            if _is_from(error, node, index) and error.quote not in known:
                text = split_message(error.line.text).text
                lines.append(LogLine(error.at or 0.0, node, error.message.program, text, source=error.line.source))
    return bystander_errors(index, incident, lines)


def _in_period(errors: Sequence[LoggedError], incident: Incident, since: float, until: float) -> list[LoggedError]:
    """Return the errors of a period, with Unix times."""
    # The errors have the local time of their log, and the logs may be in different zones.
    offsets = {entry.event.line.utc_offset for entry in incident.timeline}
    shifts = [since - yearless_time(since + offset) for offset in sorted(offsets)]
    found = []
    for error in errors:
        times = [] if error.at is None else [error.at + shift for shift in shifts]
        at = next((at for at in times if since <= at <= until), None)
        if at is not None:
            found.append(replace(error, at=at))
    return found


def _is_from(error: LoggedError, node: str, index: EventIndex) -> bool:
    return not error.host or comparable_name(index.names.canonical(error.host)) == comparable_name(node)


def _may_explain(error: LoggedError, incident: Incident, index: EventIndex) -> bool:
    message = error.message
    trigger = incident.trigger
    if not _is_from(error, trigger.node, index):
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
