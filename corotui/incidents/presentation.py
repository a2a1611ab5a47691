"""What the console, the Markdown report and the HTML report have in common."""

from __future__ import annotations

import time
from collections.abc import Iterator

from corotui.cluster.phrasing import format_clock, format_datetime
from corotui.incidents.model import EntryRole, Incident, TimelineEntry
from corotui.incidents.text import line_location

ROLE_LABELS = {EntryRole.CONTEXT: "before", EntryRole.TRIGGER: "cause", EntryRole.RECOVERY: "recovery"}
"""The word beside a timeline entry. Consequences, which are the majority, have none."""


def timeline_nodes(incident: Incident) -> list[str]:
    """Return the nodes that logged a timeline entry or were affected, in natural order (node2 before node10)."""
    nodes = {*incident.nodes, *(entry.event.node for entry in incident.timeline)}
    return sorted(nodes, key=lambda node: (node.rstrip("0123456789"), len(node), node))


def period_text(incident: Incident) -> str:
    """Return when an incident happened, in the local time zone, such as "2026-03-07 09:08:07 to 09:08:30 CET"."""
    start = format_datetime(incident.start)
    end = format_datetime(incident.end)
    zone = time.strftime("%Z", time.localtime(incident.start))
    return f"{start} to {format_clock(incident.end) if start[:10] == end[:10] else end} {zone}"


def quoted_lines(entry: TimelineEntry) -> Iterator[tuple[str, str]]:
    """Yield the location and the text of each log line behind an entry. The time is that of the node's own clock."""
    for event in (entry.event, *entry.related):
        line = event.line
        fraction = "" if line.resolution >= 1 else f".{round(line.at * 1e6) // 1000 % 1000:03}"
        tag = line.program if line.pid is None else f"{line.program}[{line.pid}]"
        yield line_location(line), f"{format_datetime(line.at)}{fraction} {line.node} {tag}: {line.text.strip()}"
