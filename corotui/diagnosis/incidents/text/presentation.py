"""What the console, the Markdown report and the HTML report have in common."""

import time
from collections.abc import Iterable, Iterator

from corotui.cluster.phrasing import format_clock, format_datetime
from corotui.diagnosis.incidents.model import EntryRole, Incident, IncidentReport, LinkFailures, Unknown
from corotui.diagnosis.incidents.text.downtimes import link_failures_text
from corotui.diagnosis.incidents.text.incident import Sentence, line_location, link_cause_text
from corotui.logs.model import LogEvent
from corotui.monitor.stability.observation import Observation
from corotui.past.statements import Statement

ROLE_LABELS = {EntryRole.CONTEXT: "before", EntryRole.TRIGGER: "cause", EntryRole.RECOVERY: "recovery"}
"""The word beside a timeline entry. Consequences, which are the majority, have none."""
ALL_INCIDENTS = "All incidents, the most severe first"
NEW_LINES = "New in the logs, which may be unrelated"
LINK_FAILURES = "Other link failures"


def timeline_nodes(incident: Incident) -> list[str]:
    """Return the nodes that logged a timeline entry or were affected, in natural order (node2 before node10)."""
    nodes = {*incident.nodes, *(entry.event.node for entry in incident.timeline)}
    return sorted(nodes, key=lambda node: (node.rstrip("0123456789"), len(node), node))


def period_text(incident: Incident) -> str:
    """Return when an incident happened, in the local time zone, such as "2026-03-07 09:08:07 to 09:08:30 CET"."""
    start = format_datetime(incident.start)
    end = format_datetime(incident.end)
    return f"{start} to {format_clock(incident.end) if start[:10] == end[:10] else end} {_zone(incident)}"


def start_text(incident: Incident) -> str:
    """Like `period_text`, for an incident that has not ended."""
    return f"{format_datetime(incident.start)} {_zone(incident)}"


def _zone(incident: Incident) -> str:
    return time.strftime("%Z", time.localtime(incident.start))


def link_sentences(report: IncidentReport) -> list[Sentence]:
    """Describe the link failures that belong to no incident."""
    return list(map(link_sentence, report.link_failures))


def link_sentence(failures: LinkFailures) -> Sentence:
    causes = filter(None, (*failures.earlier_diagnoses, failures.diagnosis))
    texts = [link_failures_text(failures), *(link_cause_text(cause, failures) for cause in causes)]
    return Sentence(" ".join(texts), failures)


def quoted_lines(events: Iterable[LogEvent]) -> Iterator[tuple[str, str]]:
    """Yield the location and the text of each event's log line. The time is that of the node's own clock."""
    for event in events:
        line = event.line
        fraction = "" if line.resolution >= 1 else f".{round(line.at * 1e6) // 1000 % 1000:03}"
        tag = line.program if line.pid is None else f"{line.program}[{line.pid}]"
        yield line_location(line), f"{format_datetime(line.at)}{fraction} {line.node} {tag}: {line.text.strip()}"


def silence_notes(source: Statement | Unknown | Observation) -> list[str]:
    """Describe the periods of the logs on which a statement relies because they have no contrary line."""
    return [
        f"The log of {silence.node} has no contrary line from {format_datetime(silence.start)} to "
        f"{format_datetime(silence.end)}."
        for silence in (source.silences if isinstance(source, Statement) else ())
    ]
