"""What `corotui why` does for both nodes and files: read the question, and print the answer."""

import argparse
from collections.abc import Sequence
from pathlib import Path

from corotui.cli import exit_codes
from corotui.cli.incident_text import full_answer, short_answer
from corotui.cli.new_lines import new_lines_json, new_lines_text, reported_lines
from corotui.cli.output import Output
from corotui.cluster.phrasing import format_datetime, format_list
from corotui.diagnosis.incidents.model import Incident, IncidentKind, IncidentReport
from corotui.diagnosis.incidents.present import Present
from corotui.diagnosis.incidents.selection import NEAR, Question, Selection, select, with_recent
from corotui.diagnosis.incidents.text.coverage import has_unread_lines
from corotui.diagnosis.incidents.text.selection import saved_lead_text
from corotui.errors import UsageError
from corotui.logs.past_times import parse_period
from corotui.views.incidents.report_file import CONTENTS, write_report
from corotui.views.incidents.selection_json import selection_document
lazy from corotui.diagnosis.log_context.result import LogExcerpt

_MAX_REPLAYED = 3


def question_of(args: argparse.Namespace, now: float, end: float) -> Question:
    """Return what the options ask for, except the node. A time without a date is its last occurrence before `end`."""
    # The time that someone remembers can be a little after the end of the logs.
    at = None if args.at is None else parse_period(args.at, now, min(end + NEAR, max(now, end)))
    since = None if args.since is None else parse_period(args.since, now, end).start
    if at is not None and since is not None and at.start < since:
        raise UsageError("The time of --at is before the time of --since.", changed="")
    resources = None if args.service is None else frozenset({args.service})
    return Question(args.incident, at, since, resources=resources, is_about_files=bool(args.files))


def check_node(node: str, known: Sequence[str]) -> None:
    if node not in known:
        raise UsageError(f"There is no node named {node!r}. The nodes are {format_list(known)}.", changed="")


def examined_incidents(
    report: IncidentReport, present: Present | None, *, question: Question, out: Output
) -> list[Incident]:
    """Return the incidents whose errors and saved inputs the answer needs."""
    selection = select(report, question, present)
    incidents = selection.report.incidents
    if out.json:
        return with_recent(selection.incident, incidents if question.number is None else ())
    # Only a replay gives the list the cause of such an incident.
    scheduled = [item for item in incidents if item.kind is IncidentKind.SERVICE_INTERRUPTED]
    return with_recent(selection.incident, scheduled[-_MAX_REPLAYED:])


def print_incidents(
    selection: Selection, args: argparse.Namespace, out: Output, new_lines: LogExcerpt | None = None
) -> int:
    """Explain the selected incident, list the others, and write the file of --output."""
    question = selection.question
    report = selection.report
    selected = selection.incident
    subjects = [name or '""' for name in (args.service, question.node) if name is not None]
    scope = f" that affected {format_list(subjects)}" if subjects else ""
    if selected is None and question.number is not None:
        what = f"There is no incident {question.number}{scope}."
        raise UsageError(what, changed="", next_step="Use --planned to list all incidents.")
    if args.output is not None:
        lead = saved_lead_text(selection)
        write_report(Path(args.output), report, [selected] if selected else [], lead, reported_lines(new_lines))
        out.info(f"Wrote {args.output}. {CONTENTS}")
    if out.json:
        out.document({**selection_document(selection), **new_lines_json(new_lines)})
        return exit_codes.DONE
    scope += " in these logs" if report.since is None else f" since {format_datetime(report.since)}"
    gaps = out.gap_lines()
    logged = new_lines_text(new_lines, out, " ".join(error.text for error in selected.errors) if selected else "")
    if selected is None or args.verbose or args.lines:
        out.lines(*full_answer(selection, scope, args), logged)
    else:
        explanation, others = short_answer(selection, scope, out, lists_all=args.planned, below=[*logged, *gaps])
        out.lines([*explanation, *logged], others)
        if selection.unexplained is None:
            out.info("Use -v for the timeline and all details, and --incident N for another incident.")
        else:
            out.info("Use --incident N to explain an incident.")
    out.lines(gaps)
    if has_unread_lines(report):
        out.important("Warning: a part of the input was not read, so the answer may be incomplete.")
    return exit_codes.DONE
