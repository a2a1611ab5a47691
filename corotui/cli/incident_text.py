"""The lines that `corotui why` prints: an answer that fits one screen, and the full one of -v."""

import argparse
import shutil
import textwrap
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from corotui.cli.output import Output
from corotui.cli.prose import Prose, wrap_prose
from corotui.cluster.phrasing import format_count, format_datetime, format_list
from corotui.cluster.redaction import redact
from corotui.diagnosis.incidents.model import Incident, IncidentReport
from corotui.diagnosis.incidents.selection import Selection
from corotui.diagnosis.incidents.text import incident as text
from corotui.diagnosis.incidents.text.coverage import coverage_text
from corotui.diagnosis.incidents.text.downtimes import link_failures_text
from corotui.diagnosis.incidents.text.listing import counts_text, list_incidents, row_headlines
from corotui.diagnosis.incidents.text.presentation import (
    LINK_FAILURES,
    ROLE_LABELS,
    link_sentence,
    link_sentences,
    period_text,
    silence_notes,
    start_text,
)
from corotui.diagnosis.incidents.text.selection import lead_paragraphs, leading_link
from corotui.diagnosis.incidents.text.times import format_tenths
from corotui.logs.model import LogEvent
from corotui.past.statements import Downtime, FenceOutcome, Fencing, Overlap

_MAX_LINKS = 30
_SCREEN = 22  # lines; a hint on stderr and the shell's prompt follow
_MAX_SUMMARY = 14
_USUAL_SUMMARY = 11  # lines; the list gives way to these, down to its minimum
_WANTED_ROWS = 5
_MIN_ROWS = 2
_LABEL_WIDTH = 10


def short_answer(
    selection: Selection, scope: str, out: Output, *, lists_all: bool, below: Sequence[str]
) -> list[list[str]]:
    """Return the paragraphs of an answer that fits one screen, together with the lines `below` it."""
    incident = selection.explained
    lead = list(map(Prose, lead_paragraphs(selection)))
    notes = _notes(selection)
    free = _SCREEN - sum(map(out.rows_needed, (*lead, *notes, *below))) - 1

    def listing(most: int) -> list[str]:
        return list(_listing(selection, incident, scope, most, lists_planned=lists_all, cuts_rows=True))

    explanation = []
    if incident is not None:
        title = wrap_prose(_title(incident, selection), _width())
        room = free - len(title)
        wanted = max(room - len(listing(_WANTED_ROWS)), _USUAL_SUMMARY)
        asked = _with_outages_first(incident, selection.question.resources or ())
        explanation = [*title, *_short_summary(asked, min(wanted, _MAX_SUMMARY, room - len(listing(_MIN_ROWS))))]
    free -= len(explanation)
    most = len(selection.report.incidents) if lists_all else max(free, 1)
    while not lists_all and most > 1 and len(listing(most)) > free:
        most -= 1
    return [[*lead, *explanation], [*listing(most), *notes]]


def _notes(selection: Selection) -> list[str]:
    """Return the lines below the list."""
    report = selection.report
    notes: list[str] = []
    links = list(report.link_failures)
    if (at := selection.question.at) is not None:
        links.sort(key=lambda item: max(item.first - at.start, at.start - item.last))
    if links and leading_link(selection) is None:
        # The diagnosis of an earlier link failure takes several lines, and answers another question.
        is_earlier = at is None and selection.incident is not None and links[0].last < selection.incident.start
        notes.append(Prose(link_failures_text(links[0]) if is_earlier else link_sentence(links[0]).text))
    if further := len(links[1:]):
        notes.append(f"-v lists the failures of {format_count(further, 'more link')}.")
    if incomplete := [logs.node for logs in report.nodes if logs.gaps or not logs.sources]:
        notes.append(f"-v shows what is missing or assumed in the logs of {format_list(incomplete, most=2)}.")
    return notes


def _with_outages_first(incident: Incident, resources: Collection[str]) -> Incident:
    """Put the outages of the requested service first, because a short answer may have room for only one."""
    downtimes = sorted(incident.downtimes, key=lambda downtime: downtime.resource not in resources)
    return incident if incident.loop else replace(incident, downtimes=tuple(downtimes))


def _short_summary(incident: Incident, most: int) -> list[str]:
    """Drop the last sentences of the longest sections until the summary fits. The cause always stays."""
    sections = text.summary(incident)
    omitted = 0
    while len(list(_summary(sections))) + bool(omitted) > most:
        choices = [(sentences, _dispensable(sentences)) for _, sentences in reversed(sections[1:])]
        longest, dispensable = max(choices, key=lambda choice: len(choice[1]), default=([], []))
        if not dispensable:
            break
        longest[:] = [sentence for sentence in longest if sentence is not dispensable[-1]]
        omitted += 1
    note = [f"  ({format_count(omitted, 'more statement')}; use -v)"] if omitted else []
    return [*_summary(sections), *note]


def _dispensable(sentences: Sequence[text.Sentence]) -> list[text.Sentence]:
    """Return a section's sentences, except its first outage or overlap, and each node's last failed fencing."""
    if sentences and isinstance(sentences[0].source, Downtime | Overlap):
        return list(sentences[1:])
    failures = {}
    for sentence in sentences:
        fencing = sentence.source
        if isinstance(fencing, Fencing) and (fencing.outcome is FenceOutcome.FAILED or fencing.failed_attempts):
            failures[fencing.target] = id(sentence)
    return [sentence for sentence in sentences if id(sentence) not in failures.values()]


def full_answer(selection: Selection, scope: str, args: argparse.Namespace) -> list[list[str]]:
    """Return the paragraphs with the timeline, all incidents and links, and the logs that were read."""
    report = selection.report
    incident = selection.incident
    question = selection.question
    paragraphs: list[list[str]] = [[Prose(line) for line in lead_paragraphs(selection) if line]]
    if incident is not None:
        paragraphs += _explanation(incident, selection, show_lines=args.lines)
    elif question.at is not None:
        paragraphs.append([f"No incident is within an hour of {format_datetime(question.at.start)}."])
    if report.incidents:
        most = len(report.incidents) if incident is not None or args.verbose or args.planned else _SCREEN // 2
        listing = _listing(selection, incident, scope, most, lists_planned=args.planned, cuts_rows=not args.verbose)
    else:
        listing = _nothing_found(report, scope, args)
    return [
        *paragraphs,
        list(listing),
        list(_link_failures(report, show_lines=args.lines)),
        ["Logs read:", *(f"  {sentence}" for sentence in coverage_text(report))],
    ]


def _nothing_found(report: IncidentReport, scope: str, args: argparse.Namespace) -> Iterator[str]:
    yield f"No incident was found{scope}."
    if args.service is not None and args.files:
        yield "The logs name no groups or clones, and only the DC's log shows moves. Try it without --service."
    elif args.service is not None and not args.service_resources:
        yield "Pacemaker lists no service or resource with that name now. Try it without --service."
    if unread := [logs.node for logs in report.nodes if not logs.sources]:
        yield f"The logs of {format_list(unread)} are missing, so the answer is incomplete."


def _listing(
    selection: Selection, marked: Incident | None, scope: str, most: int, *, lists_planned: bool, cuts_rows: bool
) -> Iterator[str]:
    listing = list_incidents(selection, most, lists_planned=lists_planned)
    order = ", the most severe first" if listing.is_ranked else ""
    yield from wrap_prose(f"{format_count(len(selection.report.incidents), 'incident')}{scope}{order}:", _width())
    headlines = row_headlines(selection, listing.rows)
    width = min(max(map(len, headlines), default=0), _width() // 3)  # one long headline must not hide all causes
    for incident, headline in zip(listing.rows, headlines, strict=True):
        marker = ">" if incident is marked else " "
        start = format_datetime(incident.start)
        row = f"{marker}{incident.number:3}  {start}  {headline:{width}}  {text.short_cause(incident)}"
        row = redact(row.rstrip())
        yield f"{row[: _width() - 1]}…" if cuts_rows and len(row) > _width() else row
    if listing.rest:
        yield from wrap_prose(f"  Not listed: {counts_text(listing.rest)}. Use --planned to list all.", _width())


def _width() -> int:
    return min(max(shutil.get_terminal_size((120, 24)).columns, 60), 120)


def _title(incident: Incident, selection: Selection) -> str:
    if selection.is_lasting(incident):
        return f"{text.headline(incident)}, {start_text(incident)}"
    return f"{text.headline(incident)}, {period_text(incident)}"


def _explanation(incident: Incident, selection: Selection, *, show_lines: bool) -> list[list[str]]:
    return [
        [_title(incident, selection), *_summary(text.summary(incident, verbose=True), show_lines=show_lines)],
        list(_timeline(incident, selection.report, show_lines=show_lines)),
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
    for sentence in link_sentences(report)[:_MAX_LINKS]:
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
