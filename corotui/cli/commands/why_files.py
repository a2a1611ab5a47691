"""`corotui why --from`: find and explain incidents in log files and archives."""

import argparse
import time
from contextlib import suppress
from dataclasses import replace
from datetime import tzinfo
from pathlib import Path

from corotui.cli.incident_output import check_node, examined_incidents, print_incidents, question_of
from corotui.cli.output import Output
from corotui.cluster.short_names import full_name
from corotui.diagnosis.doctor.assess.stored.for_incidents import with_kept_causes
from corotui.diagnosis.incidents.analysis import analyse_index
from corotui.diagnosis.incidents.file_errors import with_errors_in_files
from corotui.diagnosis.incidents.model import IncidentReport
from corotui.diagnosis.incidents.selection import NEAR, Question, known_nodes, select
from corotui.errors import UsageError
from corotui.logs.errors.error_lines import ErrorCollector
from corotui.logs.errors.related_errors import best_first, read_errors, related_errors
from corotui.logs.files.log_files import read_logs
from corotui.logs.model import LogSet
from corotui.logs.past_times import PastPeriod, parse_period
from corotui.logs.timestamps import parse_zone
from corotui.past.index import EventIndex
from corotui.views.incidents.report_file import check_report_path
lazy from corotui.diagnosis.incidents.live.verification import verify_in_files
lazy from corotui.diagnosis.log_context.saved import new_lines_in_files

_MAX_ERRORS = 3


def why(args: argparse.Namespace, out: Output) -> int:
    """List the incidents in the given files, and explain the most severe of the last day, or the requested one."""
    now = time.time()
    if args.output is not None:
        check_report_path(Path(args.output))
    zone = _zone(args.zone)
    errors = ErrorCollector()
    logs = read_logs(args.files, zone, errors)
    question = question_of(args, now, _end_of(logs))
    index = EventIndex(logs)
    report = with_kept_causes(analyse_index(index, question.since))
    question = replace(question, at=_on_day_of_incident(report, args.at, now) or question.at)
    if args.node is not None:
        node = full_name(args.node, known_nodes(report))
        check_node(node, known_nodes(report))
        question = replace(question, node=node)
    paths = [path for path in args.files if Path(path).is_file() or Path(path).is_dir()]  # a pipe can be read only once
    examined = examined_incidents(report, None, question=question, out=out)
    incidents = with_errors_in_files(errors, index, examined, report.changes)
    if any(decision.input for incident in incidents for decision in incident.decisions):
        incidents = verify_in_files(paths, index, incidents)
    if not report.incidents and question.since is None and not out.json:
        _print_errors(errors, out)
    selection = select(report.updated(incidents), question)
    new_lines = None
    if selection.explained is not None and not errors.is_excerpt:
        new_lines = new_lines_in_files(paths, selection.explained, report.incidents)
    return print_incidents(selection, args, out, new_lines)


def _print_errors(collected: ErrorCollector, out: Output) -> None:
    """Print the errors that the doctor would quote, because an excerpt often lacks the lines of an incident."""
    errors = best_first(related_errors(read_errors(collected.lines())))
    if not collected.is_excerpt:
        errors = [error for error in errors if error.is_convincing or error.message.is_failure]
    shown = [error for error in errors if error.gives_reason or error.message.is_failure][:_MAX_ERRORS]
    if shown:
        out.lines(["The most severe errors:", *(f"  {error.sentence}" for error in shown), ""])


def _zone(name: str | None) -> tzinfo | None:
    zone = parse_zone(name) if name else None
    if name and zone is None:
        raise UsageError(f"{name!r} is not a time zone.", changed="", next_step="Use a form like Asia/Tokyo or +09:00.")
    return zone


def _end_of(logs: LogSet) -> float:
    return max((source.last or 0.0 for node in logs.nodes for source in node.sources), default=0.0)


def _on_day_of_incident(report: IncidentReport, written: str | None, now: float) -> PastPeriod | None:
    """Return the last occurrence of a time such as "03:12" at which there is an incident."""
    if written is None:
        return None
    for incident in reversed(report.incidents):
        with suppress(UsageError):  # the time has a date, which is after this incident
            at = parse_period(written, now, incident.end + NEAR)
            if select(replace(report, incidents=(incident,)), Question(at=at)).incident:
                return at
    return None
