"""Render incidents as Markdown for a ticket."""

from collections.abc import Iterator, Mapping, Sequence

from corotui.cluster.markdown import bullets, code_block, escaped, table
from corotui.cluster.phrasing import format_datetime
from corotui.diagnosis.incidents.model import Incident, IncidentReport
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
)
from corotui.diagnosis.incidents.text.times import format_tenths


def render_markdown(
    report: IncidentReport, incidents: Sequence[Incident], lead: str = "", new_lines: Sequence[str] = ()
) -> str:
    """Return a document that explains `incidents`, and then lists all incidents by severity and names the logs."""
    blocks = ["# Incident report"]
    if lead:
        blocks.append(escaped(lead))
    for incident in incidents:
        blocks += _incident(incident, report)
    if new_lines:
        blocks += [f"## {NEW_LINES}", code_block(new_lines)]
    if not report.incidents:
        blocks.append("No incident was found in the logs that are listed below.")
    elif len(report.incidents) > 1 or not incidents:
        ranked = by_severity(report.incidents)
        rows = ((format_datetime(item.start), text.headline(item), text.short_cause(item)) for item in ranked)
        blocks += [f"## {ALL_INCIDENTS}", f"{counts_text(ranked)}.", table(("Time", "Incident", "Cause"), rows)]
    if report.link_failures:
        blocks += [f"## {LINK_FAILURES}", bullets(sentence.text for sentence in link_sentences(report))]
    blocks += ["## Logs read", bullets(coverage_text(report))]
    return "\n\n".join(blocks) + "\n"


def _incident(incident: Incident, report: IncidentReport) -> Iterator[str]:
    yield f"## {escaped(text.headline(incident))}"
    yield escaped(period_text(incident))
    # The lines of the timeline have the numbers of its entries. Other evidence follows them.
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
        yield f"### {label}"
        yield bullets(cited) if len(cited) > 1 else escaped(cited[0])
    yield "### Timeline"
    rows = (
        (
            str(number),
            format_tenths(entry.at),
            entry.event.node,
            text.entry_text(entry, report.node_names),
            ROLE_LABELS.get(entry.role, ""),
        )
        for number, entry in enumerate(incident.timeline, 1)
    )
    yield table(("No.", "Time", "Node", "Event", "Role"), rows)
    yield "### Log lines"
    yield code_block(
        line
        for number, events in enumerate(groups, 1)
        for location, quoted in quoted_lines(events)
        for line in (f"[{number}] {location}", f"    {quoted}")
    )


def _with_references(sentence: text.Sentence, numbers: Mapping[int, int]) -> str:
    cited = sorted({numbers[id(event)] for event in sentence.source.evidence})
    return f"{sentence.text} (No. {', '.join(map(str, cited))})" if cited else sentence.text
