"""Which periods each node's logs cover, and which programs they would show. Absence of a line counts only there."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from enum import Enum, auto
from math import inf

from corotui.diagnosis.incidents.clocks import ClockOffsets
from corotui.diagnosis.incidents.evidence import Silence
from corotui.stack.logs.messages import PACEMAKER_PROGRAMS
from corotui.stack.logs.model import JOURNAL, GapKind, LogEvent, NodeLogs

MANAGER_PROGRAMS = frozenset({*PACEMAKER_PROGRAMS, "pve-ha-lrm", "pve-ha-crm"})
_ROTATION = 120.0  # seconds between the last line of a rotated file and the first line of the next
_HARMLESS_GAPS = (GapKind.VOLATILE_JOURNAL, GapKind.TRUNCATED, GapKind.YEAR_ASSUMED, GapKind.ZONE_ASSUMED)
"""With any other gap, lines can be missing in the middle of a log."""

_Period = tuple[float, float]


class Topic(Enum):
    """The programs whose messages a log includes."""

    COROSYNC = auto()
    MANAGER = auto()
    """Pacemaker or Proxmox HA."""


class LogCoverage:
    """The covered periods by node and topic, on the common clock."""

    def __init__(self, nodes: Iterable[NodeLogs], events: Sequence[LogEvent], clocks: ClockOffsets) -> None:
        topics: dict[tuple[str, str], set[Topic]] = defaultdict(set)
        for event in events:
            if event.line.program == "corosync":
                topics[event.node, event.line.source].add(Topic.COROSYNC)
            elif event.line.program in MANAGER_PROGRAMS:
                topics[event.node, event.line.source].add(Topic.MANAGER)
        periods: dict[tuple[str, Topic], list[_Period]] = defaultdict(list)
        for logs in nodes:
            for name, first, last in _reliable_sources(logs):
                period = (first - clocks.at(logs.node, first), last - clocks.at(logs.node, last))
                # A journal that corotui has read itself includes every program. A file may have been filtered.
                for topic in Topic if name == JOURNAL else topics[logs.node, name]:
                    periods[logs.node, topic].append(period)
        self._periods = {key: _merged(found) for key, found in periods.items()}

    def until(self, node: str, topic: Topic, start: float) -> float:
        """Return the end of the covered period that contains `start`, or minus infinity if there is none."""
        for first, last in self._periods.get((node, topic), ()):
            if first <= start <= last:
                return last
        return -inf

    def silence(self, node: str, topic: Topic, start: float, end: float) -> Silence | None:
        """Return the period if the node's log covers all of it. The caller checks that it has no contrary line."""
        return Silence(node, start, end) if self.until(node, topic, start) >= end else None


def _reliable_sources(logs: NodeLogs) -> Iterator[tuple[str, float, float]]:
    if any(gap.kind not in _HARMLESS_GAPS for gap in logs.gaps):
        return
    for source in logs.sources:
        if source.first is not None and source.last is not None:
            yield source.name, source.first, source.last


def _merged(periods: Iterable[_Period]) -> list[_Period]:
    merged: list[_Period] = []
    for first, last in sorted(periods):
        if merged and first <= merged[-1][1] + _ROTATION:
            merged[-1] = (merged[-1][0], max(last, merged[-1][1]))
        else:
            merged.append((first, last))
    return merged
