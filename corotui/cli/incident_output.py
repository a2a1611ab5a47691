"""What `corotui why` does for both nodes and files: select an incident, and print the report."""

from __future__ import annotations

import argparse
import shutil
import textwrap
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from corotui.cli import exit_codes
from corotui.cli.output import Output
from corotui.cluster.phrasing import format_count, format_datetime, format_list
from corotui.cluster.redaction import redact
from corotui.cluster.short_names import full_name
from corotui.diagnosis.incidents import text
from corotui.diagnosis.incidents.coverage_text import coverage_text, has_unread_lines
from corotui.diagnosis.incidents.json_form import report_document
from corotui.diagnosis.incidents.model import Incident, IncidentKind, IncidentReport
from corotui.diagnosis.incidents.presentation import (
    LINK_FAILURES,
    ROLE_LABELS,
    are_links_graver,
    link_sentences,
    period_text,
    silence_notes,
)
from corotui.diagnosis.incidents.report_file import write_report
from corotui.diagnosis.incidents.selection import (
    NEAR,
    affected_resources,
    affecting,
    gravest,
    known_nodes,
    nearest,
    with_recent,
)
from corotui.diagnosis.incidents.time_text import format_tenths
from corotui.errors import UsageError
from corotui.stack.logs.model import LogEvent
from corotui.stack.logs.past_times import PastPeriod, parse_period
from corotui.stack.logs.timestamps import DAY

_MAX_LISTED = 30
_MAX_REPLAYED = 3
_SCREEN = 22  # lines; two more can follow on stderr
_MAX_SUMMARY = 14
_LABEL_WIDTH = 10


def print_incidents(report: IncidentReport, at: PastPeriod | None, args: argparse.Namespace, out: Output) -> int:
    """Explain the selected incident, list the others, and write the file of --output."""
    report, selected = _selection(report, at, args)
    if args.output is not None:
        write_report(Path(args.output), report, [selected] if selected else [])
        out.info(f"Wrote {args.output}.")
        if args.files:
            out.info("Read it before you share it: with --from, only passwords that are marked as such are removed.")
    if out.json:
        out.document(report_document(report, report.incidents, selected))
        return exit_codes.DONE
    if selected and not (args.verbose or args.lines):
        out.lines(*_short_answer(report, selected, at, args))
        out.info("Use -v for the timeline and all details, and --incident N for another incident.")
    else:
        out.lines(
            [f"No incident is within an hour of {format_datetime(at.start)}."] if at and not selected else [],
            *(_explanation(selected, report, show_lines=args.lines) if selected else ()),
            list(_listing(report, selected, args, len(report.incidents) if args.verbose else _MAX_LISTED)),
            list(_link_failures(report, show_lines=args.lines)),
            ["Logs read:", *(f"  {sentence}" for sentence in coverage_text(report))],
        )
    out.lines(out.gap_lines())
    if has_unread_lines(report):
        out.important("Warning: a part of the input was not read, so the answer may be incomplete.")
    return exit_codes.DONE


def examined_incidents(
    report: IncidentReport, at: PastPeriod | None, args: argparse.Namespace, out: Output
) -> list[Incident]:
    """Return the incidents whose errors and saved inputs the answer needs."""
    report, selected = _selection(report, at, args)
    if out.json:
        return with_recent(selected, report.incidents if args.incident is None else ())
    # Only a replay gives the list the cause of such an incident.
    scheduled = [item for item in report.incidents if item.kind is IncidentKind.SERVICE_INTERRUPTED]
    return with_recent(selected, scheduled[-_MAX_REPLAYED:])


def _selection(
    report: IncidentReport, at: PastPeriod | None, args: argparse.Namespace
) -> tuple[IncidentReport, Incident | None]:
    """Return the report with only the requested incidents, and the incident to explain."""
    if args.node is not None:
        if args.files:  # a live cluster knows its nodes, also those without a log line
            args.node = full_name(args.node, known_nodes(report))
            check_node(args.node, known_nodes(report))
        links = tuple(item for item in report.link_failures if args.node in item.ends or not item.ends)
        report = replace(report, incidents=tuple(affecting(report.incidents, args.node)), link_failures=links)
    if args.service is not None:
        names = {args.service, *getattr(args, "service_resources", ())}
        report = replace(report, incidents=tuple(item for item in report.incidents if names & affected_resources(item)))
    if args.incident is None:
        return report, select_incident(report.incidents, at)
    for incident in report.incidents:
        if incident.number == args.incident:
            return report, incident
    what = f"There is no incident {args.incident}{_scope(args)}."
    raise UsageError(what, changed="", next_step="Use --planned to list all incidents.")


def _scope(args: argparse.Namespace) -> str:
    subjects = [name or '""' for name in (args.service, args.node) if name is not None]
    return f" that affected {format_list(subjects)}" if subjects else ""


def check_node(node: str, known: Sequence[str]) -> None:
    if node not in known:
        raise UsageError(f"There is no node named {node!r}. The nodes are {format_list(known)}.", changed="")


def requested_times(args: argparse.Namespace, now: float, end: float) -> tuple[PastPeriod | None, float | None]:
    """Return the values of --at and --since. A time without a date is its last occurrence before `end`."""
    # The time that someone remembers can be a little after the end of the logs.
    at = None if args.at is None else parse_period(args.at, now, min(end + NEAR, max(now, end)))
    since = None if args.since is None else parse_period(args.since, now, end).start
    if at is not None and since is not None and at.start < since:
        raise UsageError("The time of --at is before the time of --since.", changed="")
    return at, since


def select_incident(incidents: Sequence[Incident], at: PastPeriod | None) -> Incident | None:
    """Return the incident at the given time, or the most severe one."""
    if at is None:
        return gravest(incidents)
    end = at.start + at.seconds
    if at.seconds == DAY:
        return next((incident for incident in reversed(incidents) if at.start <= incident.start < end), None)
    return nearest(incidents, at.start, end)


def _short_answer(
    report: IncidentReport, selected: Incident, at: PastPeriod | None, args: argparse.Namespace
) -> list[list[str]]:
    """Return the paragraphs of an answer that fits one screen."""
    sections = text.summary(selected)
    omitted = 0
    while len(sections) > 1 and len(list(_summary(sections))) + bool(omitted) > _MAX_SUMMARY:
        _, longest = max(reversed(sections), key=lambda section: len(section[1]))
        longest.pop()
        sections = [section for section in sections if section[1]]
        omitted += 1
    explanation = [_title(selected), *_summary(sections)]
    if omitted:
        explanation.append(f"  ({format_count(omitted, 'more statement')}; use -v)")
    if at is not None:
        links = sorted(report.link_failures, key=lambda item: max(item.first - at.start, at.start - item.last))
        report = replace(report, link_failures=tuple(links))
    notes = [sentence.text for sentence in link_sentences(report)[:1]]
    if are_links_graver(report, selected) and args.incident is None and at is None:
        explanation = [*textwrap.wrap(redact(notes.pop()), _width()), "", *explanation]
    if further := len(report.link_failures[1:]):
        notes.append(f"-v lists the failures of {format_count(further, 'more link')}.")
    if incomplete := [logs.node for logs in report.nodes if logs.gaps or not logs.sources]:
        notes.append(f"-v shows what is missing or assumed in the logs of {format_list(incomplete, most=2)}.")
    room = _MAX_LISTED if args.planned else _SCREEN - len(explanation) - len(notes) - 3
    return [explanation, [*_listing(report, selected, args, max(room, 1)), *notes]]


def _listing(report: IncidentReport, selected: Incident | None, args: argparse.Namespace, most: int) -> Iterator[str]:
    lists_planned = args.planned
    scope = _scope(args)
    scope += " in these logs" if report.since is None else f" since {format_datetime(report.since)}"
    if not report.incidents:
        unread = [logs.node for logs in report.nodes if not logs.sources]
        yield f"No incident was found{scope}."
        if args.service is not None and args.files:
            yield "The logs name no groups or clones, and only the DC's log shows moves. Try it without --service."
        elif args.service is not None and not args.service_resources:
            yield "Pacemaker lists no service or resource with that name now. Try it without --service."
        if unread:
            yield f"The logs of {format_list(unread)} are missing, so the answer is incomplete."
        return
    relevant = [item for item in report.incidents if lists_planned or not item.planned or item is selected]
    listed = relevant[-most:]
    if selected is not None and selected not in listed:
        listed[0] = selected
    part = f", {len(listed)} listed" if len(listed) < len(report.incidents) else ""
    yield f"{format_count(len(report.incidents), 'incident')}{scope}{part}:"
    if folded := [item for item in report.incidents if item.planned and item is not selected and not lists_planned]:
        outages = sum(any(downtime.resource for downtime in item.downtimes) for item in folded)
        with_outage = f", {outages} with an outage" if outages else ""
        yield f"  ({format_count(len(folded), 'planned incident')} not listed{with_outage}; use --planned)"
    headlines = text.list_headlines(listed)
    width = min(max(map(len, headlines), default=0), _width() // 3)  # one long headline must not hide all causes
    for incident, headline in zip(listed, headlines, strict=True):
        marker = ">" if incident is selected else " "
        cause = text.short_cause(incident)
        start = format_datetime(incident.start)
        row = f"{marker}{incident.number:3}  {start}  {headline:{width}}  {cause}"
        row = redact(row.rstrip())
        yield row if args.verbose or len(row) <= _width() else f"{row[: _width() - 1]}…"


def _width() -> int:
    return min(max(shutil.get_terminal_size((120, 24)).columns, 60), 120)


def _title(incident: Incident) -> str:
    return f"{text.headline(incident)}, {period_text(incident)}"


def _explanation(incident: Incident, report: IncidentReport, *, show_lines: bool) -> list[list[str]]:
    return [
        [_title(incident), *_summary(text.summary(incident, verbose=True), show_lines=show_lines)],
        list(_timeline(incident, report, show_lines=show_lines)),
    ]


def _summary(sections: Sequence[tuple[str, list[text.Sentence]]], *, show_lines: bool = False) -> Iterator[str]:
    width = _width() - _LABEL_WIDTH - 3
    for label, sentences in sections:
        lines = []
        for sentence in sentences:
            lines += textwrap.wrap(redact(sentence.text), width, break_long_words=False, break_on_hyphens=False)
            if show_lines:
                lines += _evidence(sentence)
        for number, line in enumerate(lines):
            yield f"  {'' if number else label:{_LABEL_WIDTH}}{line}"


def _link_failures(report: IncidentReport, *, show_lines: bool) -> Iterator[str]:
    if report.link_failures:
        yield f"{LINK_FAILURES}:"
    for sentence in link_sentences(report)[:_MAX_LISTED]:
        yield f"  {sentence.text}"
        if show_lines:
            yield from (f"  {line}" for line in _evidence(sentence))


def _evidence(sentence: text.Sentence) -> list[str]:
    return [f"  {line}" for line in (*map(_quoted, sentence.source.evidence), *silence_notes(sentence.source))]


def _quoted(event: LogEvent) -> str:
    return f"{text.line_location(event.line)}  {event.line.program}: {event.line.text.strip()}"


def _timeline(incident: Incident, report: IncidentReport, *, show_lines: bool) -> Iterator[str]:
    width = max((len(entry.event.node) for entry in incident.timeline), default=0)
    day = format_datetime(incident.start)[:10]
    for entry in incident.timeline:
        if format_datetime(entry.at)[:10] != day:
            day = format_datetime(entry.at)[:10]
            yield f"  {day}"
        role = ROLE_LABELS.get(entry.role, "")
        description = text.entry_text(entry, report.node_names)
        yield f"  {format_tenths(entry.at)}  {role:8}  {entry.event.node:{width}}  {description}"
        for event in entry.events if show_lines else ():
            yield f"      {_quoted(event)}"
