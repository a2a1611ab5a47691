"""Read whatever an operator has, in one pass: logs, status output, configuration files, or a text that mixes them."""

from collections import Counter, deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import chain, islice, pairwise
from pathlib import PurePosixPath

from corotui.logs.errors.error_lines import ErrorCollector
from corotui.logs.errors.error_rating import rate
from corotui.logs.errors.summary import LogSummarizer, LogSummary, explain_log_line
from corotui.logs.errors.unread_lines import UnreadLines, account_for
from corotui.logs.files.layouts import FileRole, is_wanted, node_of, role_of
from corotui.logs.files.log_files import InputItem, LogFiles, LogInput, TextFile, dated_place, visit_files
from corotui.logs.files.passwords import learn_passwords
from corotui.logs.files.reader import LogReader
from corotui.logs.files.reports import LOGS_ARE_PARTIAL, find_report, report_contents
from corotui.logs.files.unpack import DAMAGE, ArchivePlace, UnreadableFile, describe_damage
from corotui.logs.formats import parse_line, split_message
from corotui.logs.limits import MAX_CIBS, MAX_PARTS
from corotui.logs.model import GapKind, LogGap
from corotui.logs.parser import can_log_events
from corotui.logs.pasted.line_order import is_newest_first
from corotui.logs.pasted.parts import STATUS_MARKER, PartKind, TextPart, split_parts, untimed_lines
from corotui.logs.pasted.prompts import command_outputs
from corotui.logs.text_input import BLOCK_SIZE, as_utf8, decode_line, split_lines
from corotui.patterns import regex
from corotui.strings import unicode_encoding

_SAMPLE = 1 << 16
_MAX_REVERSED = 32 << 20
"""The most bytes that are held in memory to reverse them. Of a longer log, each such part is reversed separately."""
_CHUNKS_WITH_PARTS = 12
_CHUNKS_OF_CIB = 65  # one more than the reader of CIBs accepts, so that it reports the excess
_MAX_NOTE = 1 << 15
"""A file in a directory that is not a log is searched for errors only up to this size."""
_MAX_ACCOUNTED = 2000  # lines
_LAST_CHUNKS = 2  # a status can span two
_CIB_START = regex(rb"<cib[\s>]+[\w-]+=|<(?:cib|configuration)>[\s>]*<")
_CIB_ROOT = regex(rb"<cib\s")
_PROXMOX = regex(rb"\b(?:pve|pmxcfs|[Pp]roxmox|vzdump|vmbr[0-9]|Config Version: )")
_STATUS_FILE = regex(r"crm_mon.*|.*\.xml")


class Material:
    """What some files contain. With `events`, their logs are also scanned for incidents.

    Set `has_known_layout` for a support archive, of which only the logs are wanted.
    """

    def __init__(self, events: LogFiles | None = None, *, has_known_layout: bool = False) -> None:
        self.gaps: list[LogGap] = []
        self.parts: list[TextPart] = []
        self.has_more_parts = False
        self.cibs: dict[str, bytes] = {}
        """The files that contain a CIB, with its passwords."""
        self.logs: list[str] = []
        """The names of the files that have log lines."""
        self.texts: list[str] = []
        """The names of all files that were opened."""
        self.report: tuple[str, bytes] | None = None
        """The name and the text of the first corotui report. Set only with `events`."""
        self.unread_commands: list[str] = []
        """The pasted commands of whose output nothing was understood."""
        self.mentions_proxmox = False
        self._unaccounted: list[bytes] = []
        """The lines outside the parts. Of a long text, only those without a time, because its log is searched."""
        self.errors = ErrorCollector(are_picked=not has_known_layout)
        self._events = events
        self._has_known_layout = has_known_layout
        self._summarizer = LogSummarizer(is_complete=True)
        self._runs = 0

    def add_text(self, text: str) -> None:
        """Read a pasted text."""
        data = text.encode("utf-8", "replace")
        learn_passwords(data)
        self._read(ArchivePlace("the text", PurePosixPath(), 0.0, is_named=True), [data])

    def add_files(self, inputs: Sequence[LogInput]) -> None:
        """Read files, directories and archives. Raises FileError if one cannot be opened or exceeds a limit."""
        visit_files(inputs, self._is_wanted, self._add)

    def summarize(self) -> LogSummary:
        """Return the known messages. Call this once, after all input."""
        summary = self._summarizer.finish()
        if self._runs <= 1 and not self.gaps:
            return summary
        # This conclusion rests on the absence of a line, which means something only in one whole log.
        kept = [logged for logged in summary.messages if logged.explanation.message.key != "ring unsynchronised"]
        return replace(summary, messages=tuple(kept))

    def unread_lines(self, quoted: Sequence[str] = (), *, has_findings: bool = True) -> UnreadLines:
        """Return the lines outside the parts that were neither understood nor `quoted`. Call this after all input."""
        is_excerpt = self.errors.is_excerpt
        lines = [line for line in map(decode_line, self._unaccounted) if is_excerpt or not parse_line(line)]
        lines = [line for line in lines if not line.rstrip().endswith(tuple(quoted))]
        return account_for(lines, are_errors_quoted=is_excerpt and has_findings)

    def _is_wanted(self, path: PurePosixPath) -> bool:
        return is_wanted(path) or (not self._has_known_layout and _STATUS_FILE.fullmatch(path.name) is not None)

    def _add(self, item: InputItem) -> None:
        place = item.place
        role = role_of(place.path)
        is_date = role is FileRole.DATE and not place.is_named and self._has_known_layout
        if isinstance(item, UnreadableFile):
            self._add_gap(place, item.reason)
        elif not isinstance(item, TextFile) or is_date:
            if self._events is not None:
                self._events.add(item)
        elif role is FileRole.SECRET:
            self._add_gap(place, "it may be a secret key, and was not read")
        else:
            try:
                self._add_file(item, role)
            except DAMAGE as error:
                self._add_gap(place, describe_damage(error))

    def _add_gap(self, place: ArchivePlace, reason: str) -> None:
        self.gaps.append(LogGap(GapKind.UNREADABLE, f"{place.name}: {reason}"))

    def _add_file(self, file: TextFile, role: FileRole) -> None:
        if role is FileRole.CONF:
            self._add_conf(file.place, next(file.chunks, b""))
            return
        report, chunks = find_report(file.chunks)
        if report is None:
            self._read(file.place, chunks)
        else:
            self._add_report(file.place, report)

    def _add_conf(self, place: ArchivePlace, data: bytes) -> None:
        if not unicode_encoding(data).startswith("utf-8"):
            data = b"".join(as_utf8([data]))
            self._add_gap(place, "corosync cannot read this file, because it is not saved as UTF-8")
        self._note_text(place, data)
        self._add_parts([TextPart(PartKind.CONF, place.name, tuple(decode_line(data).splitlines()))])

    def _add_report(self, place: ArchivePlace, data: bytes) -> None:
        if self._events is not None:
            # The doctor diagnoses the evidence in a report, which cannot be combined with other input.
            self.report = self.report or (place.name, data)
            self._add_gap(place, "it is a corotui report; pass it alone")
            return
        logs = [log for log in report_contents(data)[1] if log.text]
        for log in logs:
            self._read(replace(place, name=f"{place.name}:{log.name}"), [log.text])
        self._add_gap(place, LOGS_ARE_PARTIAL if logs else "it is not a corotui report with logs")

    def _takes_any_text(self, place: ArchivePlace) -> bool:
        return place.is_named or not self._has_known_layout

    def _note_text(self, place: ArchivePlace, start: bytes) -> None:
        if self._takes_any_text(place):
            self.texts.append(place.name)
        self.mentions_proxmox |= _PROXMOX.search(start, 0, _SAMPLE) is not None

    def _read(self, place: ArchivePlace, content: Iterable[bytes]) -> None:
        role = role_of(place.path)
        takes_any_text = self._takes_any_text(place)
        chunks = iter(content)
        first = next(chunks, b"")
        self._note_text(place, first)
        chunks = chain([first], chunks)
        if takes_any_text:
            chunks = self._without_parts(place.name, self._without_cib(place.name, chunks))
        reader = LogReader(chunks)
        place = dated_place(place, first)
        blocks = (
            reader.blocks() if self._events is None else self._events.scan(place, role, reader, node_of(place.path))
        )
        is_note = takes_any_text and len(first) < _MAX_NOTE and b"\0" not in first and role is not FileRole.IGNORED
        is_expected = place.is_named or role is FileRole.LOG or is_note
        self._add_log(place.name, (block.data for block in blocks), is_expected=is_expected)
        if reader.has_cut_lines:
            self.gaps.append(LogGap(GapKind.CUT_LINES, place.name))

    def _without_cib(self, name: str, chunks: Iterator[bytes]) -> Iterator[bytes]:
        for chunk in chunks:
            start = _CIB_START.search(chunk)
            line_start = chunk.rfind(b"\n", 0, start.start()) + 1 if start else 0
            logged = parse_line(decode_line(chunk[line_start : start.end()])) if start else None
            if start is None or (logged and logged.pid is not None):  # Pacemaker logs parts of the CIB
                yield chunk
                continue
            pieces = [chunk]
            while len(pieces) <= _CHUNKS_OF_CIB and _is_inside_cib(pieces[-1]) and (more := next(chunks, b"")):
                pieces.append(more)
            data = b"".join(pieces)
            self.cibs[name] = (self.cibs.get(name, b"") + data)[: _CHUNKS_OF_CIB * BLOCK_SIZE]
            if len(self.cibs) > MAX_CIBS:
                first = next(iter(self.cibs))
                del self.cibs[first]
                self._add_limit(first, f"only the last {MAX_CIBS} texts with a CIB are evaluated")
            yield _with_blank_cibs(data, start.start())

    def _without_parts(self, name: str, chunks: Iterator[bytes]) -> Iterator[bytes]:
        last: deque[bytes] = deque(maxlen=_LAST_CHUNKS)
        for number, chunk in enumerate(chunks):
            rest = chunk
            is_searched = number < _CHUNKS_WITH_PARTS or STATUS_MARKER in chunk
            if is_searched and number and self.has_more_parts:  # the search is slow, and later parts displace these
                last.append(chunk)
            elif is_searched:
                parts, rest = split_parts(name, chunk)
                self._add_parts(parts)
                if number == 0 and len(chunk) <= _SAMPLE:
                    self.unread_commands += _unread_commands(rest, parts)
            yield rest
        self._add_parts(split_parts(name, b"".join(last))[0])

    def _add_parts(self, parts: Sequence[TextPart]) -> None:
        for part in parts:
            self.parts.append(part)
            if part.kind is PartKind.CONF and self._events is not None and not self.has_more_parts:
                self._events.add_conf(part.text.encode())
            if len(self.parts) > MAX_PARTS:
                self._drop_oldest_part()

    def _drop_oldest_part(self) -> None:
        """A command that was repeated in a loop displaces only its own outputs."""
        kind = Counter(part.kind for part in self.parts).most_common(1)[0][0]
        oldest = next(part for part in self.parts if part.kind is kind)
        self.parts.remove(oldest)
        if not self.has_more_parts:
            self._add_limit(oldest.source, f"only the last {MAX_PARTS} outputs of commands are evaluated")
        self.has_more_parts = True

    def _add_limit(self, name: str, limit: str) -> None:
        self.gaps.append(LogGap(GapKind.TRUNCATED, name, limit))

    def _add_log(self, name: str, blocks: Iterator[bytes], *, is_expected: bool) -> None:
        start = b""
        while len(start) < _SAMPLE and (block := next(blocks, b"")):
            start += block
        sample = [line.parsed for line in split_lines(1, start[:_SAMPLE]) if line.parsed]
        if not is_expected and not any(can_log_events(line.program) for line in sample):
            if sample and self._events is not None:
                deque(blocks, maxlen=0)  # the scan for incidents may find the cluster's lines further on
            return
        if sample:
            self.logs.append(name)
        self._runs += bool(start.strip())
        blocks = chain([start], blocks)
        for block in self._reversed(blocks) if is_newest_first(sample) else blocks:
            self.errors.feed(name, block, self._summarizer.feed(block))
            if self.parts or self.cibs or len(block) <= _SAMPLE:  # a long log alone proves no health anyway
                self._keep_for_account(block)

    def _keep_for_account(self, block: bytes) -> None:
        if not self._has_known_layout and len(self._unaccounted) < _MAX_ACCOUNTED:
            lines = block.split(b"\n") if len(block) <= _SAMPLE else untimed_lines(block)
            self._unaccounted += islice(filter(bytes.strip, lines), _MAX_ACCOUNTED)

    def _reversed(self, blocks: Iterable[bytes]) -> Iterator[bytes]:
        held: list[bytes] = []
        size = 0
        for block in blocks:
            if size > _MAX_REVERSED:
                self._runs += 1
                yield from reversed(held)
                held = []
                size = 0
            held.append(_with_log_lines_reversed(block))
            size += len(block)
        yield from reversed(held)


def _unread_commands(rest: bytes, parts: Sequence[TextPart]) -> Iterator[str]:
    """Yield the commands whose output has no part, no log line and no error. `rest` is a text without its parts."""
    lines = [decode_line(line) for line in rest.splitlines()]
    for command, numbers in command_outputs(lines):
        output = [lines[number].strip() for number in numbers if lines[number].strip()]
        has_part = any(part.offset in numbers for part in parts)
        if output and not has_part and not any(map(_is_message, output)):
            yield command


def _is_message(line: str) -> bool:
    message = split_message(line)
    return bool(message.program or explain_log_line(line) or rate("", message.text))


def _is_inside_cib(chunk: bytes) -> bool:
    return chunk.rfind(b"</cib>") <= chunk.rfind(b"<cib ")


def _with_blank_cibs(data: bytes, first: int) -> bytes:
    """Replace each CIB with empty lines. One that is cut off ends with its last tag."""
    starts = [first, *(match.start() for match in islice(_CIB_ROOT.finditer(data, first + 1), MAX_PARTS))]
    kept = []
    position = 0
    for start, limit in pairwise([*starts, len(data)]):
        closing = max(data.rfind(tag, start, limit) for tag in (b"</cib>", b"</configuration>"))
        end = data.find(b">", closing if closing >= 0 else max(start, data.rfind(b"/>", start, limit)), limit) + 1
        line_start = max(position, data.rfind(b"\n", 0, start) + 1)
        kept += [data[position:line_start], b"\n" * data.count(b"\n", line_start, end or limit)]
        position = end or limit
    return b"".join((*kept, data[position:]))


def _with_log_lines_reversed(block: bytes) -> bytes:
    """Reverse the log lines. Other lines keep their place."""
    lines = block.split(b"\n")
    places = [index for index, line in enumerate(lines) if parse_line(decode_line(line))]
    log_lines = [lines[index] for index in places]
    for index in places:
        lines[index] = log_lines.pop()
    return b"\n".join(lines)
