"""Render incidents as one HTML page. The page runs no scripts and loads nothing, and text from logs stays text."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from corotui.cluster.html_page import html_element, html_text, page_start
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

_MAX_COLUMNS = 5
_LEGEND = (
    "A large dot is the cause, a square a fencing, and a ring a step of the recovery. "
    "Select a sentence above or an event below to see its log lines."
)


def render_html(
    report: IncidentReport, incidents: Sequence[Incident], lead: str = "", new_lines: Sequence[str] = ()
) -> str:
    """Return a page that explains `incidents`, and then lists all incidents by severity and names the logs."""
    title = text.headline(incidents[0]) if len(incidents) == 1 else "Incident report"
    parts = [page_start(title), html_element("h1", "Incident report")]
    if lead:
        parts.append(html_element("p", lead))
    for number, incident in enumerate(incidents, 1):
        parts += _incident(incident, report.node_names, f"incident-{number}")
    if new_lines:
        parts += [html_element("h2", NEW_LINES), html_element("pre", "\n".join(new_lines))]
    if not report.incidents:
        parts.append(html_element("p", "No incident was found in the logs that are listed below."))
    elif len(report.incidents) > 1 or not incidents:
        parts += [html_element("h2", ALL_INCIDENTS), html_element("p", f"{counts_text(report.incidents)}.")]
        parts.append(_listing(report, incidents))
    if report.link_failures:
        parts.append(html_element("h2", LINK_FAILURES))
        parts += (_sentence(sentence) for sentence in link_sentences(report))
    logs = "".join(html_element("li", sentence) for sentence in coverage_text(report))
    return "\n".join([*parts, html_element("h2", "Logs read"), f"<ul>{logs}</ul>", "</body></html>\n"])


def _listing(report: IncidentReport, explained: Sequence[Incident]) -> str:
    numbers = {id(incident): number for number, incident in enumerate(explained, 1)}
    rows = []
    for incident in by_severity(report.incidents):
        headline = html_text(text.headline(incident))
        if number := numbers.get(id(incident)):
            headline = f'<a href="#incident-{number}">{headline}</a>'
        cause = html_element("td", text.short_cause(incident))
        rows.append(f"<tr>{html_element('td', format_datetime(incident.start))}<td>{headline}</td>{cause}</tr>")
    return f"<table><tr>{_heads(('Time', 'Incident', 'Cause'))}</tr>{''.join(rows)}</table>"


def _incident(incident: Incident, names: Mapping[int, str], anchor: str) -> Iterator[str]:
    yield f'<h2 id="{anchor}">{html_text(text.headline(incident))}</h2>'
    yield html_element("p", period_text(incident), "context")
    yield "<dl>"
    for label, sentences in text.summary(incident):
        yield html_element("dt", label) + "".join(f"<dd>{_sentence(sentence)}</dd>" for sentence in sentences)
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


def _sentence(sentence: text.Sentence) -> str:
    if not sentence.source.evidence:
        return html_text(sentence.text)
    notes = "".join(html_element("pre", note, "context") for note in silence_notes(sentence.source))
    return f"<details><summary>{html_text(sentence.text)}</summary>{_lines(sentence.source.evidence)}{notes}</details>"


def _lines(events: Iterable[LogEvent]) -> str:
    pairs = quoted_lines(events)
    return "".join(html_element("pre", location, "context") + html_element("pre", quoted) for location, quoted in pairs)


def _heads(names: Iterable[str]) -> str:
    return "".join(html_element("th", name) for name in names)
