"""The report of incidents, for a browser or a ticket."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from corotui.cluster.html_page import html_element, html_text
from corotui.cluster.page import (
    ReportBlock,
    ReportFigure,
    ReportHeading,
    ReportLink,
    ReportList,
    ReportLog,
    ReportParagraph,
    ReportTable,
    Tone,
    html_page,
    markdown_page,
)
from corotui.cluster.phrasing import format_datetime
from corotui.diagnosis.incidents.model import EntryRole, Incident, IncidentReport, TimelineEntry
from corotui.diagnosis.incidents.text import incident as text
from corotui.diagnosis.incidents.text.coverage import coverage_text
from corotui.diagnosis.incidents.text.listing import by_severity, counts_text
from corotui.diagnosis.incidents.text.presentation import (
    ALL_INCIDENTS,
    LINK_FAILURES,
    NEW_LINES,
    ROLE_LABELS,
    link_sentences,
    period_text,
    quoted_lines,
    silence_notes,
    timeline_nodes,
)
from corotui.diagnosis.incidents.text.times import format_tenths
from corotui.logs.model import LogEvent
from corotui.views.incidents.drawing import draw_timeline

_HEADING = "Incident report"

_MAX_COLUMNS = 5
_LEGEND = (
    "A large dot is the cause, a square a fencing, and a ring a step of the recovery. "
    "Select a sentence above or an event below to see its log lines."
)


def render_html(
    report: IncidentReport, incidents: Sequence[Incident], lead: str = "", new_lines: Sequence[str] = ()
) -> str:
    """Return a page that explains `incidents`, and then lists all incidents by severity and names the logs."""
    title = text.headline(incidents[0]) if len(incidents) == 1 else ""
    return html_page(_HEADING, _blocks(report, incidents, lead, new_lines), title=title)


def render_markdown(
    report: IncidentReport, incidents: Sequence[Incident], lead: str = "", new_lines: Sequence[str] = ()
) -> str:
    """Return the same as `render_html`, for a ticket."""
    return markdown_page(_HEADING, _blocks(report, incidents, lead, new_lines))


def _blocks(
    report: IncidentReport, incidents: Sequence[Incident], lead: str, new_lines: Sequence[str]
) -> Iterator[ReportBlock]:
    if lead:
        yield ReportParagraph(lead)
    anchors = {id(incident): f"incident-{number}" for number, incident in enumerate(incidents, 1)}
    for incident in incidents:
        anchor = anchors[id(incident)]
        yield ReportHeading(text.headline(incident), anchor=anchor)
        yield ReportParagraph(period_text(incident), Tone.CONTEXT)
        figure = "\n".join(_incident_html(incident, report.node_names, anchor))
        yield ReportFigure(figure, list(_with_numbered_lines(incident, report)))
    if new_lines:
        yield ReportHeading(NEW_LINES)
        yield ReportLog(new_lines)
    if not report.incidents:
        yield ReportParagraph("No incident was found in the logs that are listed below.")
    elif len(report.incidents) > 1 or not incidents:
        yield ReportHeading(ALL_INCIDENTS)
        yield ReportParagraph(f"{counts_text(report.incidents)}.")
        yield _listing(report, anchors)
    if sentences := link_sentences(report):
        yield ReportHeading(LINK_FAILURES)
        plain = ReportList([sentence.text for sentence in sentences])
        yield ReportFigure("\n".join(map(_sentence_html, sentences)), [plain])
    yield ReportHeading("Logs read")
    yield ReportList(list(coverage_text(report)))


def _listing(report: IncidentReport, anchors: Mapping[int, str]) -> ReportTable:
    rows = []
    for incident in by_severity(report.incidents):
        headline = text.headline(incident)
        cell = ReportLink(headline, anchors[id(incident)]) if id(incident) in anchors else headline
        rows.append((format_datetime(incident.start), cell, text.short_cause(incident)))
    return ReportTable(("Time", "Incident", "Cause"), rows)


def _with_numbered_lines(incident: Incident, report: IncidentReport) -> Iterator[ReportBlock]:
    """The lines of the timeline have the numbers of its entries. Other evidence follows them."""
    groups = [entry.events for entry in incident.timeline]
    numbers = {id(event): number for number, events in enumerate(groups, 1) for event in events}
    for label, sentences in text.summary(incident):
        cited = []
        for sentence in sentences:
            for event in sentence.source.evidence:
                if id(event) not in numbers:
                    groups.append((event,))
                    numbers[id(event)] = len(groups)
            cited.append(_with_references(sentence, numbers))
        yield ReportHeading(label, 3)
        yield ReportList(cited) if len(cited) > 1 else ReportParagraph(cited[0])
    rows = []
    for number, entry in enumerate(incident.timeline, 1):
        event_text = text.entry_text(entry, report.node_names)
        role = ROLE_LABELS.get(entry.role, "")
        rows.append((str(number), format_tenths(entry.at), entry.event.node, event_text, role))
    yield ReportHeading("Timeline", 3)
    yield ReportTable(("No.", "Time", "Node", "Event", "Role"), rows)
    lines = []
    for number, events in enumerate(groups, 1):
        for location, quoted in quoted_lines(events):
            lines += [f"[{number}] {location}", f"    {quoted}"]
    yield ReportHeading("Log lines", 3)
    yield ReportLog(lines)


def _with_references(sentence: text.Sentence, numbers: Mapping[int, int]) -> str:
    cited = sorted({numbers[id(event)] for event in sentence.source.evidence})
    return f"{sentence.text} (No. {', '.join(map(str, cited))})" if cited else sentence.text


def _incident_html(incident: Incident, names: Mapping[int, str], anchor: str) -> Iterator[str]:
    """Yield the summary, the drawing and the timeline. The anchors of the entries begin with `anchor`."""
    yield "<dl>"
    for label, sentences in text.summary(incident):
        yield html_element("dt", label) + "".join(f"<dd>{_sentence_html(sentence)}</dd>" for sentence in sentences)
    yield "</dl>"
    yield f'<div class="wide">{draw_timeline(incident, names, anchor)}</div>'
    yield html_element("p", _LEGEND, "context")
    nodes = timeline_nodes(incident)
    has_columns = len(nodes) <= _MAX_COLUMNS
    heads = _heads(nodes) if has_columns else html_element("th", "Node", "node") + html_element("th", "Event")
    yield f'<div class="wide"><table class="timeline"><tr>{html_element("th", "Time", "time")}{heads}</tr>'
    for number, entry in enumerate(incident.timeline, 1):
        event = f"<td>{_event(entry, names)}</td>"
        cells = [event if node == entry.event.node else "<td></td>" for node in nodes]
        row = "".join(cells) if has_columns else html_element("td", entry.event.node) + event
        style = ' class="trigger"' if entry.role is EntryRole.TRIGGER else ""
        yield f'<tr id="{anchor}-{number}"{style}>{html_element("td", format_tenths(entry.at), "time")}{row}</tr>'
    yield "</table></div>"


def _event(entry: TimelineEntry, names: Mapping[int, str]) -> str:
    role = f"{html_element('span', ROLE_LABELS[entry.role], 'role')} " if entry.role in ROLE_LABELS else ""
    return (
        f"<details><summary>{role}{html_text(text.entry_text(entry, names))}</summary>{_lines(entry.events)}</details>"
    )


def _sentence_html(sentence: text.Sentence) -> str:
    if not sentence.source.evidence:
        return html_text(sentence.text)
    notes = "".join(html_element("pre", note, "context") for note in silence_notes(sentence.source))
    return f"<details><summary>{html_text(sentence.text)}</summary>{_lines(sentence.source.evidence)}{notes}</details>"


def _lines(events: Iterable[LogEvent]) -> str:
    pairs = quoted_lines(events)
    return "".join(html_element("pre", location, "context") + html_element("pre", quoted) for location, quoted in pairs)


def _heads(names: Iterable[str]) -> str:
    return "".join(html_element("th", name) for name in names)
