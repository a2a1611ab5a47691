"""An incident as a browser shows it: a drawing, and sentences and events that unfold their log lines."""

from collections.abc import Iterable, Iterator, Mapping

from corotui.cluster.html_page import html_element, html_text
from corotui.diagnosis.incidents.model import EntryRole, Incident, TimelineEntry
from corotui.diagnosis.incidents.text import incident as text
from corotui.diagnosis.incidents.text.presentation import (
    ROLE_LABELS,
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


def incident_html(incident: Incident, names: Mapping[int, str], anchor: str) -> Iterator[str]:
    """Yield the summary, the drawing and the timeline. The anchors of the entries begin with `anchor`."""
    yield "<dl>"
    for label, sentences in text.summary(incident):
        yield html_element("dt", label) + "".join(f"<dd>{sentence_html(sentence)}</dd>" for sentence in sentences)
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


def sentence_html(sentence: text.Sentence) -> str:
    if not sentence.source.evidence:
        return html_text(sentence.text)
    notes = "".join(html_element("pre", note, "context") for note in silence_notes(sentence.source))
    return f"<details><summary>{html_text(sentence.text)}</summary>{_lines(sentence.source.evidence)}{notes}</details>"


def _lines(events: Iterable[LogEvent]) -> str:
    pairs = quoted_lines(events)
    return "".join(html_element("pre", location, "context") + html_element("pre", quoted) for location, quoted in pairs)


def _heads(names: Iterable[str]) -> str:
    return "".join(html_element("th", name) for name in names)
