"""Combine scanned files into one list of lines per node, with complete times and without copies."""

import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import field, replace
from datetime import timedelta, timezone, tzinfo

from corotui.classes import dataclass
from corotui.cluster.short_names import comparable_name, short_name
from corotui.logs.copies import merge_copies
from corotui.logs.dating import DatedLog, LogClock, RawLog, date_logs
from corotui.logs.files.boots import BootStart, boot_starts, with_boots
from corotui.logs.files.scan import LogScanner, key_phrase_search
from corotui.logs.formats import ParsedLine
from corotui.logs.limits import MAX_KEPT_LINES, MAX_KEPT_TEXT
from corotui.logs.model import GapKind, LogGap, LogLine, LogSource, NodeLogs
from corotui.logs.pasted.line_order import is_newest_first
from corotui.logs.text_input import text_blocks

_ANONYMOUS_HOSTS = ("", "localhost", "localhost.localdomain")
UNNAMED_NODE = "unnamed-node"
"""The node of lines for which neither the log nor its path gives a host name."""


@dataclass(frozen=True, slots=True)
class NodeLines:
    """The relevant lines of one node in time order, and the logs from which they come."""

    logs: NodeLogs
    lines: list[LogLine]


def raw_log(
    name: str, scanner: LogScanner, *, modified: float, node: str = "", clock: LogClock | None = None
) -> RawLog:
    """Return what a scanner kept of a file. `node` is the node to which the file belongs, if that is known."""
    clock = clock or LogClock()
    if end := scanner.journal_end:
        zone = None if end.offset is None else timezone(timedelta(seconds=end.offset))
        clock = LogClock(end.wall(0), clock.zone or zone)
    lines = _oldest_first(list(scanner.lines))
    _fill_hosts(lines, node)
    return RawLog(name, lines, modified, clock, is_truncated=scanner.is_truncated)


def scan_text(name: str, data: bytes, phrases: Iterable[str], *, node: str, clock: LogClock) -> RawLog:
    """Return the lines with a key phrase in a log that is already in memory, such as one that a node sent."""
    scanner = LogScanner(key_phrase_search(tuple(phrases)))
    for block in text_blocks([data]):
        scanner.feed(block)
    return raw_log(name, scanner, modified=clock.reference or 0.0, node=node, clock=clock)


def assemble(logs: Sequence[RawLog], zone: tzinfo | None = None, *, names: Sequence[str] = ()) -> list[NodeLines]:
    """Return the lines of each host in the logs.

    `zone`, if given, is the zone of every timestamp that has none. `names` are the preferred spellings of host names.
    """
    logs = [log for log in logs if log.lines]
    spellings = _node_names(logs, names)
    nodes: dict[str, _Node] = defaultdict(_Node)
    for dated in date_logs(logs, zone):
        for name, own in _lines_by_node(dated, spellings).items():
            nodes[name].add(dated, own)
        dated.log.lines.clear()  # halves the peak memory
    return [node.finish(name) for name, node in sorted(nodes.items())]


_Pair = tuple[ParsedLine, LogLine]


@dataclass(slots=True)
class _Node:
    runs: list[list[LogLine]] = field(default_factory=list)
    starts: list[BootStart] = field(default_factory=list)
    sources: list[LogSource] = field(default_factory=list)
    gaps: list[LogGap] = field(default_factory=list)

    def add(self, dated: DatedLog, pairs: Sequence[_Pair]) -> None:
        lines = [line for _, line in pairs]
        for run in _runs(pairs):
            self.runs.append([line for _, line in run])
            self.starts += boot_starts(self.runs[-1], [parsed.boot for parsed, _ in run])
        self.sources.append(LogSource(dated.log.name, min(line.at for line in lines), max(line.at for line in lines)))
        self.gaps += (*dated.gaps, *dated.log.gaps)
        if dated.log.is_truncated:
            limit = f"only the newest {MAX_KEPT_LINES:,} relevant lines or {MAX_KEPT_TEXT >> 20} MiB are kept"
            self.gaps.append(LogGap(GapKind.TRUNCATED, dated.log.name, limit))

    def finish(self, name: str) -> NodeLines:
        lines, boots = with_boots(merge_copies(self.runs), self.starts)
        self.runs.clear()
        return NodeLines(NodeLogs(name, tuple(self.sources), boots, tuple(dict.fromkeys(self.gaps))), lines)


def _lines_by_node(dated: DatedLog, names: dict[str, str]) -> dict[str, list[_Pair]]:
    by_node = defaultdict(list)
    for parsed, at in zip(dated.log.lines, dated.times, strict=True):
        node = names[parsed.host]
        resolution = parsed.stamp.resolution if parsed.stamp.resolution >= 0.001 else 0.0
        offset = round(parsed.stamp.wall(time.gmtime(at).tm_year) - at)
        source = dated.log.name
        line = LogLine(at, node, parsed.program, parsed.text, parsed.pid, "", source, parsed.number, resolution, offset)
        by_node[node].append((parsed, line))
    return by_node


def _runs(pairs: Sequence[_Pair]) -> Iterator[list[_Pair]]:
    """Split the lines of a file into the logs from which it was put together, as with `cat`."""
    current: dict[object, list[_Pair]] = {}
    for parsed, line in pairs:
        run = current.setdefault((parsed.section, parsed.format), [])
        if run and line.at < run[-1][1].at - 2:
            yield run.copy()
            run.clear()
        run.append((parsed, line))
    yield from current.values()


def _node_names(logs: Sequence[RawLog], preferred: Sequence[str]) -> dict[str, str]:
    """Map each host name to one spelling. Pacemaker logs `uname -n`, and syslog daemons drop the domain."""
    hosts = sorted({line.host for log in logs for line in log.lines})
    spellings = defaultdict(list)
    for host in hosts:
        spellings[comparable_name(host)].append(host)
    names: dict[str, str] = {}
    by_short_name = {comparable_name(name): name for name in preferred}
    for short, same in spellings.items():
        is_one_machine = len({host.lower() for host in same if host != short_name(host)}) <= 1
        name = by_short_name.get(short) or max(same, key=len)
        names |= {host: name if is_one_machine else host for host in same}
    return names


def _fill_hosts(lines: Sequence[ParsedLine], node: str) -> None:
    """Give a line without a host that of the line before it, as for a resource agent in pacemaker.log."""
    host = next((line.host for line in lines if line.host not in _ANONYMOUS_HOSTS), node or UNNAMED_NODE)
    for line in lines:
        if line.host in _ANONYMOUS_HOSTS:
            line.host = host
        host = line.host


def _oldest_first(lines: list[ParsedLine]) -> list[ParsedLine]:
    """Undo `journalctl --reverse`, in which a boot marker precedes the last line of the earlier boot."""
    if not is_newest_first(lines):
        return lines
    markers = [line.boot for line in lines[1:]] + [None]
    return [replace(line, boot=None if marker is None else "") for line, marker in zip(lines, markers, strict=True)][
        ::-1
    ]
