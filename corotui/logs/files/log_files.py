"""Read the logs in files, directories, archives and standard input, with no cluster in reach."""

import posixpath
import time
from collections import deque
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import field, replace
from datetime import tzinfo
from itertools import chain
from pathlib import PurePosixPath
from typing import IO, NamedTuple

from corotui.classes import dataclass
from corotui.cluster.limits import bounded_conf, joined
from corotui.cluster.short_names import comparable_name
from corotui.conf.constants import MAX_NODES
from corotui.conf.document import numbered_nodes, parse
from corotui.errors import FileError
from corotui.logs import limits
from corotui.logs.errors.error_lines import ErrorCollector
from corotui.logs.files.assemble import NodeLines, assemble, raw_log
from corotui.logs.files.layouts import FileRole, date_file_length, is_wanted, node_of, role_of
from corotui.logs.files.passwords import PasswordFiles, learning, read_passwords
from corotui.logs.files.reader import LogReader, TextForm
from corotui.logs.files.report_dates import ReportDates
from corotui.logs.files.reports import LOGS_ARE_PARTIAL, find_report, report_contents
from corotui.logs.files.scan import LogScanner, key_phrase_search
from corotui.logs.files.unpack import (
    DAMAGE,
    STDIN_NAME,
    ArchivePlace,
    FileWalk,
    OpenFile,
    SymbolicLink,
    UnreadableFile,
    describe_damage,
    walk_path,
)
from corotui.logs.limits import InputLimitError
from corotui.logs.model import GapKind, LogGap, LogSet, NodeLogs
from corotui.logs.parser import KEY_PHRASES, can_log_events, parse_events
from corotui.logs.pasted.parts import find_conf
from corotui.logs.text_input import BLOCK_SIZE, TextBlock, as_utf8, decode_line, read_chunks
from corotui.logs.timestamps import DAY, parse_stamp
from corotui.patterns import regex

_FAILED_SINCE = regex(rb"Active: (?:failed|inactive) \([^)\n]{0,40}\) since \w{3} ([0-9-]{10} [0-9:]{8})")
_MAX_GAPS = 50
_STACK_PROGRAMS = ("corosync", "pacemaker", "crmd", "pengine", "stonith", "sbd", "pmxcfs", "pve-ha", "watchdog-mux")
_LOCALTIME = "etc/localtime"
_PVEREPORT = b"==== general system info ===="
_MIN_UNKNOWN_SHARE = 0.2
"""A file is reported if at least this share of its lines is not understood."""
_NO_LOG_REASONS = {
    TextForm.JSON: "it is JSON, but has no records with the time, the program and the message of a system log",
    TextForm.CSV: "it is CSV, but has no columns with the time, the program and the message of a system log",
    TextForm.BASE64: "it is encoded with base64, as in a mail; save the attachment, or decode it with `base64 -d`",
    TextForm.UPTIME: "its lines have the seconds since the boot in place of a date and time",
    TextForm.TIMED: "its lines have times, but none is a line of the system or cluster log in a known format",
    TextForm.UNTIMED: "it has no line of the system or cluster log with a date and time",
}
_EXPORT_HINT = "On each node, run `journalctl -o short-iso-precise --since -7d > $(hostname).log`, and pass those files"


LogInput = str | tuple[str, IO[bytes]]
"""A path, or the path and the stream of a pipe that is already open."""


class TextFile(NamedTuple):
    """A regular file, decompressed and decoded. `chunks` is valid until the walk continues."""

    place: ArchivePlace
    chunks: Iterator[bytes]
    """The text as UTF-8. A corosync.conf keeps its bytes, because corosync reads bytes."""


InputItem = TextFile | SymbolicLink | UnreadableFile


def read_logs(paths: Sequence[str], zone: tzinfo | None = None, errors: ErrorCollector | None = None) -> LogSet:
    """Return the events in the given files, directories and archives. The path "-" is standard input.

    `zone`, if given, is the time zone of every timestamp that has none. `errors` receives the text of the logs. Raises
    FileError if a path cannot be opened, if the input exceeds a limit, or if it contains no readable log.
    """
    files = LogFiles(errors)
    visit_files(paths, is_wanted, files.add)
    if not files.logs:
        reasons = "".join(f"{gap.detail}. " for gap in files.gaps[:3])
        other = "For status output and other text, use `corotui doctor --from FILE`"
        raise FileError(joined(paths, most=5), f"no readable log was found. {reasons}{other}. {_EXPORT_HINT}")
    return files.log_set(zone)


def visit_files(
    inputs: Sequence[LogInput], wanted: Callable[[PurePosixPath], bool], visit: Callable[[InputItem], None]
) -> None:
    """Pass each file to `visit`, and learn the passwords in the input.

    Raises FileError if a path cannot be opened, or if the input exceeds a limit.
    """
    with_passwords = PasswordFiles()
    walk = FileWalk(lambda member: wanted(member) or with_passwords.is_wanted(member))
    for source in dict.fromkeys(inputs):
        if isinstance(source, str):
            path = source
            items = walk_path(walk, path)
        else:
            path = STDIN_NAME if source[0] == "-" else source[0]
            items = walk.stream(source[1], ArchivePlace(path, PurePosixPath(), time.time(), is_named=True))
        try:
            for item in items:
                if isinstance(item, SymbolicLink) or item.place.is_named or wanted(item.place.path):
                    visit(_decoded(item) if isinstance(item, OpenFile) else item)
                elif isinstance(item, OpenFile):
                    read_passwords(item)
        except OSError as error:
            raise FileError(path, f"cannot be read: {error.strerror}") from error
        except InputLimitError as error:
            raise FileError(path, f"exceeds the limit of {error.limit}; pass only the logs of the incident") from error


def _decoded(file: OpenFile) -> TextFile:
    chunks = read_chunks(file.read)
    if role_of(file.place.path) is not FileRole.CONF:
        chunks = as_utf8(chunks)
    return TextFile(file.place, learning(chunks))


def dated_place(place: ArchivePlace, start: bytes) -> ArchivePlace:
    """`systemctl status` prints the year of a unit's failure, but not that of the log lines below it."""
    match = _FAILED_SINCE.search(start, 0, 1 << 16)
    found = parse_stamp(match[1].decode()) if match else None
    if found is None or found[0].year is None:
        return place
    return replace(place, modified=min(place.modified, found[0].wall(found[0].year) + 183 * DAY))


@dataclass(frozen=True, slots=True)
class _ScannedFile:
    place: ArchivePlace
    scanner: LogScanner
    node: str
    gaps: tuple[LogGap, ...]


@dataclass(slots=True)
class LogFiles:
    """Collects the lines of events from files."""

    errors: ErrorCollector | None = None
    logs: list[_ScannedFile] = field(default_factory=list)
    gaps: list[LogGap] = field(default_factory=list)
    node_names: dict[int, str] = field(default_factory=dict)
    dates: ReportDates = field(default_factory=ReportDates)

    def add(self, item: InputItem) -> None:
        place = item.place
        role = role_of(place.path)
        if isinstance(item, SymbolicLink):
            self._add_link(item, role)
        elif isinstance(item, UnreadableFile):
            self._add_gap(place, item.reason)
        elif role is FileRole.SECRET:
            self._add_gap(place, "it may be a secret key, and was not read")
        else:
            try:
                self._add_file(item, role)
            except DAMAGE as error:
                self._add_gap(place, describe_damage(error))

    def nodes(self, zone: tzinfo | None) -> list[NodeLines]:
        logs = []
        while self.logs:
            log = self.logs.pop(0)
            clock = self.dates.clock(log.place.name)
            raw = raw_log(log.place.name, log.scanner, modified=log.place.modified, node=log.node, clock=clock)
            logs.append(replace(raw, gaps=log.gaps))
            log.scanner.lines.clear()
        names = tuple(self.node_names.values())
        nodes = _cluster_nodes(assemble(logs, zone, names=names), names)
        if len(nodes) > MAX_NODES:
            raise FileError(logs[0].name, f"the logs name more than {MAX_NODES} hosts; pass only those of one cluster")
        return nodes

    def log_set(self, zone: tzinfo | None) -> LogSet:
        nodes = self.nodes(zone)
        events = tuple(event for node in nodes for event in parse_events(node.lines))
        found = [node.logs for node in nodes]
        return LogSet(events, (*found, *_nodes_without_log(found, self.node_names)), self.node_names, tuple(self.gaps))

    def _add_link(self, link: SymbolicLink, role: FileRole) -> None:
        name = link.place.name
        if name.endswith(_LOCALTIME):
            self.dates.add_zone(name.removesuffix(_LOCALTIME), link.target)
        elif role in (FileRole.LOG, FileRole.UNKNOWN) and _leads_outside(link):
            self._add_gap(link.place, "it is a link to another place, and was not followed")

    def _add_gap(self, place: ArchivePlace, reason: str) -> None:
        gap = LogGap(GapKind.UNREADABLE, f"{place.name}: {reason}")
        if len(self.gaps) < _MAX_GAPS and gap not in self.gaps:
            self.gaps.append(gap)

    def _add_file(self, file: TextFile, role: FileRole) -> None:
        place = file.place
        if role is FileRole.CONF:
            self.add_conf(next(file.chunks, b""))
            return
        if role is FileRole.DATE and not place.is_named:
            root = place.name[: -(date_file_length(place.path) or 0)]
            self.dates.add_file(root, place.path.name, decode_line(next(file.chunks, b"")[: 1 << 16]))
            return
        report, chunks = find_report(file.chunks)
        if report is not None:
            self._add_report(place, report)
            return
        first = next(chunks, b"")
        self._add_log(dated_place(place, first), role, LogReader(chain([first], chunks)), node_of(place.path))

    def _add_log(self, place: ArchivePlace, role: FileRole, reader: LogReader, node: str) -> None:
        deque(self.scan(place, role, reader, node), maxlen=0)

    def scan(self, place: ArchivePlace, role: FileRole, reader: LogReader, node: str) -> Iterator[TextBlock]:
        """Add a log, and pass on each of its blocks."""
        scanner = LogScanner(key_phrase_search(KEY_PHRASES))
        is_expected = role is FileRole.LOG or place.is_named
        is_pvereport = False
        try:
            for block in reader.blocks():
                is_pvereport = is_pvereport or (block.number == 1 and _PVEREPORT in block.data[:2000])
                may_have_conf = is_pvereport or place.path.name == "ha.txt" or (place.is_named and block.number == 1)
                if may_have_conf and (conf := find_conf(block.data, is_whole=False)):
                    self.add_conf(conf)
                recognized = scanner.feed(block)
                if self.errors is not None and (scanner.lines or is_expected):
                    self.errors.feed(place.name, block.data, recognized)
                yield block
                if not scanner.lines and not is_expected and len(block.data) > BLOCK_SIZE // 2:
                    break
        finally:  # the lines before a damaged spot are still useful
            is_log = any(role is FileRole.LOG or can_log_events(line.program) for line in scanner.lines)
            if is_log and not is_pvereport:
                self._keep(_ScannedFile(place, scanner, node, tuple(_text_gaps(place.name, reader, scanner))))
        if is_pvereport:
            self._add_gap(place, "it is the output of pvereport, which contains no logs")
        elif not is_log and (place.is_named or _seems_to_be_log(role, reader, scanner)):
            self._add_gap(place, _NO_LOG_REASONS[reader.form])

    def _add_report(self, place: ArchivePlace, data: bytes) -> None:
        """Read the logs in a file from `corotui report`."""
        count = len(self.logs)
        conf, logs = report_contents(data)
        self.add_conf(conf)
        for log in logs:
            inner = ArchivePlace(f"{place.name}:{log.name}", place.path, place.modified)
            self._add_log(inner, FileRole.LOG, LogReader([log.text]), log.node)
        if len(self.logs) > count:
            self._add_gap(place, LOGS_ARE_PARTIAL)
        elif place.is_named:
            self._add_gap(place, "it is not a corotui report with logs")

    def add_conf(self, data: bytes) -> None:
        nodes = numbered_nodes(parse(bounded_conf(data)[0]))
        self.node_names |= {number: node.name for number, node in nodes.items() if node.name}

    def _keep(self, log: _ScannedFile) -> None:
        """Add a log. If all logs together are too large, the largest lose their oldest lines."""
        self.logs.append(log)
        if len(self.logs) > limits.MAX_LOGS:
            raise InputLimitError(f"{limits.MAX_LOGS:,} logs")
        scanners = [log.scanner for log in self.logs]
        while (
            sum(len(scanner.lines) for scanner in scanners) > limits.MAX_KEPT_LINES
            or sum(scanner.characters for scanner in scanners) > limits.MAX_KEPT_TEXT
        ):
            largest = max(scanners, key=lambda scanner: scanner.characters + len(scanner.lines))
            for _ in range(len(largest.lines) // 10 + 1):
                largest.drop_oldest()


def _seems_to_be_log(role: FileRole, reader: LogReader, scanner: LogScanner) -> bool:
    """True if a file without a readable line has the name of a log and some text, or has messages of the cluster."""
    if scanner.has_sections:
        return False
    return scanner.first_unread is not None or (role is FileRole.LOG and reader.unknown_share > 0)


def _text_gaps(name: str, reader: LogReader, scanner: LogScanner) -> Iterator[LogGap]:
    if reader.has_cut_lines:
        yield LogGap(GapKind.CUT_LINES, name)
    if scanner.has_sections:
        return
    if reader.unknown_share >= _MIN_UNKNOWN_SHARE:
        yield LogGap(GapKind.NOT_UNDERSTOOD, f"about {reader.unknown_share:.0%} of the lines in {name}")
    elif reader.first_damaged is not None:
        yield LogGap(GapKind.NOT_UNDERSTOOD, f"damaged records in {name}, first in line {reader.first_damaged}")
    elif scanner.first_unread is not None:
        yield LogGap(GapKind.NOT_UNDERSTOOD, f"messages of the cluster in {name}, first in line {scanner.first_unread}")


def _leads_outside(link: SymbolicLink) -> bool:
    """True if the target is not in the same directory tree or archive, so that it is not read under its own name."""
    path = link.place.path
    return PurePosixPath(posixpath.normpath(path.parent / link.target)).parts[:1] != path.parts[:1]


def _cluster_nodes(nodes: Sequence[NodeLines], configured: Collection[str]) -> list[NodeLines]:
    """Leave out the other machines of a central syslog: they share a file with a node, but run no cluster stack."""
    members = {
        node.logs.node
        for node in nodes
        if node.logs.node in configured or any(line.program.startswith(_STACK_PROGRAMS) for line in node.lines)
    }
    shared = {source.name for node in nodes if node.logs.node in members for source in node.logs.sources}
    return [
        node
        for node in nodes
        if node.logs.node in members or any(source.name not in shared for source in node.logs.sources)
    ]


def _nodes_without_log(found: Sequence[NodeLogs], node_names: Mapping[int, str]) -> list[NodeLogs]:
    """Return the nodes of corosync.conf that have no log, unless the file uses other names than the logs."""
    logged = {comparable_name(node.node) for node in found}
    configured = {comparable_name(name): name for name in node_names.values()}
    missing = [name for short, name in configured.items() if short not in logged]
    if len(logged - configured.keys()) >= len(missing):
        return []
    return [NodeLogs(name, gaps=(LogGap(GapKind.NO_LOG),)) for name in missing]
