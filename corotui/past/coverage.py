"""Which periods each node's logs cover, and which programs they would show. Absence of a line counts only there."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from enum import Enum, auto
from math import inf

from corotui.logs.kinds import LogKind
from corotui.logs.messages.patterns import PACEMAKER_PROGRAMS
from corotui.logs.model import JOURNAL, GapKind, LogEvent, NodeLogs
from corotui.past.clocks import ClockOffsets
from corotui.past.periods import Period, united, without
from corotui.past.statements import Silence

MANAGER_PROGRAMS = frozenset({*PACEMAKER_PROGRAMS, "pve-ha-lrm", "pve-ha-crm"})
_ROTATION = 120.0  # seconds between the last line of a rotated file and the first line of the next
_HARMLESS_GAPS = (GapKind.VOLATILE_JOURNAL, GapKind.TRUNCATED, GapKind.YEAR_ASSUMED, GapKind.ZONE_ASSUMED)
"""With any other gap, lines can be missing in the middle of a log."""


class LogTopic(Enum):
    """The programs whose messages a log includes."""

    COROSYNC = auto()
    MANAGER = auto()
    """Pacemaker or Proxmox HA."""


_TOPICS = {"corosync": LogTopic.COROSYNC, **dict.fromkeys(MANAGER_PROGRAMS, LogTopic.MANAGER)}


class LogCoverage:
    """The covered periods by node and topic, on the common clock."""

    def __init__(self, nodes: Iterable[NodeLogs], events: Sequence[LogEvent], clocks: ClockOffsets) -> None:
        topics: dict[tuple[str, str], set[LogTopic]] = defaultdict(set)
        for event in events:
            if topic := _TOPICS.get(event.line.program):
                topics[event.node, event.line.source].add(topic)
        files: dict[tuple[str, LogTopic], list[Period]] = defaultdict(list)
        journals: dict[tuple[str, LogTopic], list[Period]] = defaultdict(list)
        for logs in nodes:
            for name, first, last in _reliable_sources(logs):
                period = Period(first - clocks.at(logs.node, first), last - clocks.at(logs.node, last))
                # A journal that corotui has read itself includes every program. A file may have been filtered.
                for topic in LogTopic if name == JOURNAL else topics[logs.node, name]:
                    (journals if name == JOURNAL else files)[logs.node, topic].append(period)
        self._periods = {}
        for key in {*files, *journals}:
            # A journal does not continue a file. It may have been erased in between.
            self._periods[key] = united((*united(files[key], _ROTATION), *journals[key]))
        for key, hole in _holes(events):
            self._periods[key] = without(self._periods.get(key, ()), [hole])

    def until(self, node: str, topic: LogTopic, start: float) -> float:
        """Return the end of the covered period that contains `start`, or minus infinity if there is none."""
        for period in self._periods.get((node, topic), ()):
            if period.since <= start <= period.until:
                return period.until
        return -inf

    def silence(self, node: str, topic: LogTopic, start: float, end: float) -> Silence | None:
        """Return the period if the node's log covers all of it. The caller checks that it has no contrary line."""
        return Silence(node, start, end) if self.until(node, topic, start) >= end else None


def _holes(events: Sequence[LogEvent]) -> Iterator[tuple[tuple[str, LogTopic], Period]]:
    """Yield the periods in which journald's rate limit has dropped lines, or may have.

    journald reports that only with the unit's next line (journald-rate-limit.c). So once the limit has been reached,
    nothing is known after the last line either.
    """
    last_lines: dict[tuple[str, LogTopic], float] = {}
    limited = set()
    for event in events:
        if event.kind is LogKind.LINES_DROPPED:
            key = (event.node, LogTopic.COROSYNC if event.unit == "corosync" else LogTopic.MANAGER)
            limited.add(key)
            yield key, Period(last_lines.get(key, -inf), event.at)
        elif topic := _TOPICS.get(event.line.program):
            last_lines[event.node, topic] = event.at
    for key in limited:
        yield key, Period(last_lines.get(key, -inf), inf)


def _reliable_sources(logs: NodeLogs) -> Iterator[tuple[str, float, float]]:
    if any(gap.kind not in _HARMLESS_GAPS for gap in logs.gaps):
        return
    for source in logs.sources:
        if source.first is not None and source.last is not None:
            yield source.name, source.first, source.last
