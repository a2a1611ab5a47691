"""Rows that show an incident: its summary, and a timeline with a column for each node."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from corotui.cluster.phrasing import format_datetime
from corotui.cluster.short_names import table_labels
from corotui.diagnosis.incidents.model import EntryRole, Incident, IncidentReport, TimelineEntry
from corotui.diagnosis.incidents.selection import Selection
from corotui.diagnosis.incidents.text import incident as text
from corotui.diagnosis.incidents.text.coverage import coverage_text
from corotui.diagnosis.incidents.text.listing import counts_text, list_incidents, row_headlines
from corotui.diagnosis.incidents.text.presentation import (
    ROLE_LABELS,
    link_sentences,
    quoted_lines,
    timeline_nodes,
)
from corotui.diagnosis.incidents.text.selection import leading_link
from corotui.diagnosis.incidents.text.times import format_tenths
from corotui.logs.model import LogEvent
from corotui.views.layout import (
    RenderContext,
    Row,
    StyledLine,
    StyleName,
    cut_rows,
    faint,
    item,
    mark,
    sections,
)

LOGS_READ = "Logs read"
_LABEL_WIDTH = 10
_TIME_WIDTH = 12
_MIN_COLUMN = 12
_MIN_LAST_COLUMN = 24
"""An event runs from its node's column to the right edge, so only the last column needs room for a sentence."""
_MAX_COLUMN = 44
_MAX_NAME = 20
_MAX_LISTED = 6
_HEADLINE_ROWS = 2
_STYLES: Mapping[EntryRole, StyleName] = {
    EntryRole.CONTEXT: "context",
    EntryRole.TRIGGER: "broken",
    EntryRole.RECOVERY: "verified",
}


def render_incident(
    selection: Selection, incident: Incident, context: RenderContext, lead: str = "", *, has_list: bool = True
) -> list[Row]:
    """Return the page of an incident. The subject of an item is a timeline entry, a sentence or another incident."""
    report = selection.report
    narrow = replace(context, width=context.measure)
    summary = _summary(incident, narrow)
    listing = _listing(selection, incident, context) if has_list and len(report.incidents) > 2 else []
    timeline = [row for entry in incident.timeline for row in _entry(entry, incident, report.node_names, context)]
    head = narrow.text(lead, style="strong") if lead else []
    page = sections(head, summary, listing, [Row(timeline_heading(incident, context.width)), *timeline])
    if incident is selection.incident and leading_link(selection) is not None:
        return sections(_links(report, context), page, _logs_read(report, context))
    return sections(page, render_coverage(report, context))


def render_without_incident(selection: Selection, lead: Sequence[str], context: RenderContext) -> list[Row]:
    """Return the page for logs without incidents, or for a present fault that none of them explains."""
    listing = _listing(selection, None, context) if selection.report.incidents else []
    return sections(context.text(*lead), listing, render_coverage(selection.report, context))


def render_coverage(report: IncidentReport, context: RenderContext) -> list[Row]:
    """Return the link failures outside the incidents, and the logs that were read or are missing."""
    return sections(_links(report, context), _logs_read(report, context))


def _links(report: IncidentReport, context: RenderContext) -> list[Row]:
    return _statements("Links", link_sentences(report), context)


def _logs_read(report: IncidentReport, context: RenderContext) -> list[Row]:
    rows = []
    for number, sentence in enumerate(coverage_text(report)):
        first = StyledLine(("" if number else LOGS_READ, "context")).pad(_LABEL_WIDTH)
        rows += context.text(sentence, first=first, style="context")
    return item(LOGS_READ, rows)


def timeline_heading(incident: Incident, width: int) -> StyledLine:
    """Return the line with the day and the names of the timeline's columns."""
    nodes = list(table_labels(timeline_nodes(incident)).values())
    column = _column_width(nodes, width)
    day = faint(format_datetime(incident.start)[:10]).pad(_TIME_WIDTH)
    if column is None:
        return StyledLine(day, faint("node").pad(_name_width(nodes)), faint("event")).truncate(width)
    names = (StyledLine(StyledLine((node, "strong")).pad(column - 1), " ") for node in nodes[:-1])
    return StyledLine(day, *names, (nodes[-1], "strong")).truncate(width)


def render_log_lines(events: Sequence[LogEvent], notes: Sequence[str], context: RenderContext) -> list[Row]:
    """Return log lines, each below its location, and then the notes about periods without lines."""
    lines = [[*context.note(location), *context.text(line, indent=2)] for location, line in quoted_lines(events)]
    return sections(*lines, [row for note in notes for row in context.note(note)])


def _summary(incident: Incident, context: RenderContext) -> list[Row]:
    return [row for label, sentences in text.summary(incident) for row in _statements(label, sentences, context)]


def _statements(label: str, sentences: Sequence[text.Sentence], context: RenderContext) -> list[Row]:
    """Return one item for each sentence, so that each leads to its own log lines."""
    rows = []
    for number, sentence in enumerate(sentences):
        first = faint("" if number else label).pad(_LABEL_WIDTH)
        rows += item(sentence, context.text(sentence.text, first=first))
    return rows


def _listing(selection: Selection, shown: Incident | None, context: RenderContext) -> list[Row]:
    """Return an item for each of the most severe incidents, and a count of the rest."""
    listing = list_incidents(selection, _MAX_LISTED, lists_planned=True)
    lines = _incident_lines(selection, listing.rows, shown, context.width)
    rows = [Row(faint("Incidents, the most severe first" if listing.is_ranked else "Incidents"))]
    rows += [Row(line, incident) for line, incident in zip(lines, listing.rows, strict=True)]
    if listing.rest:
        rows += context.note(f"Not listed: {counts_text(listing.rest)}.", first="  ")
    return rows


def _incident_lines(
    selection: Selection, listed: Sequence[Incident], shown: Incident | None, width: int
) -> list[StyledLine]:
    numbers = {id(incident): number for number, incident in enumerate(selection.report.incidents, 1)}
    digits = max(2, len(str(len(numbers))))
    lines = []
    for incident, headline in zip(listed, row_headlines(selection, listed), strict=True):
        words = f"{numbers[id(incident)]:{digits}}  {format_datetime(incident.start)[5:]}  {headline}"
        line = StyledLine(mark("running"), words) if incident is shown else StyledLine("  ", faint(words))
        lines.append(line.truncate(width))
    return lines


def render_incident_list(selection: Selection, context: RenderContext) -> list[Row]:
    """Return an item for each incident, the latest first, for a narrow panel."""
    incidents = selection.report.incidents
    rows = []
    for incident, headline in reversed(list(zip(incidents, row_headlines(selection, incidents), strict=True))):
        first = mark("failed" if selection.is_lasting(incident) else "info")
        date = Row(StyledLine(first, faint(format_datetime(incident.start))))
        rows += item(incident, [date], cut_rows(context.text(headline, first="  "), _HEADLINE_ROWS, context))
    return rows


def _entry(entry: TimelineEntry, incident: Incident, names: Mapping[int, str], context: RenderContext) -> list[Row]:
    labels = table_labels(timeline_nodes(incident))
    nodes = list(labels.values())
    node = labels.get(entry.event.node, entry.event.node)
    column = _column_width(nodes, context.width)
    if column is None:
        place = StyledLine(StyledLine(node).pad(_name_width(nodes) - 2), "  ")
    else:
        place = StyledLine((("│".ljust(column)) * nodes.index(node), "rule"))
    words = text.entry_text(entry, names)
    if entry.role is not EntryRole.RECOVERY and entry.role in ROLE_LABELS:
        words = f"{ROLE_LABELS[entry.role]}: {words}"
    room = max(1, context.width - _TIME_WIDTH - place.width)
    lines = StyledLine().wrap(words, room, style=_STYLES.get(entry.role, ""), indent=1)
    times = [format_tenths(entry.at), *[""] * (len(lines) - 1)]
    places = [place, *[place if column else StyledLine().pad(place.width)] * (len(lines) - 1)]
    return [
        Row(StyledLine(faint(time).pad(_TIME_WIDTH), before, line).truncate(context.width), entry)
        for time, before, line in zip(times, places, lines, strict=True)
    ]


def _column_width(nodes: Sequence[str], width: int) -> int | None:
    """Return the width of each node's column, or None if the columns do not fit."""
    room = width - _TIME_WIDTH
    column = min(room // max(1, len(nodes)), (room - _MIN_LAST_COLUMN) // max(1, len(nodes) - 1), _MAX_COLUMN)
    return column if nodes and column >= max(_MIN_COLUMN, _name_width(nodes) - 1) else None


def _name_width(nodes: Sequence[str]) -> int:
    return min(max(map(len, ("node", *nodes))), _MAX_NAME) + 2
