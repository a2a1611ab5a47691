"""Read a log in any form in which people pass it on. `why` and `explain` both use this reader.

Repairs are slow, so they are tried on a sample of each block first. A block whose sample needs none is passed on as
it is.
"""

from collections.abc import Iterable, Iterator
from enum import Enum, auto
from itertools import chain

from corotui.logs.errors.error_lines import MAX_EXCERPT
from corotui.logs.formats import find_stamp
from corotui.logs.pasted.cut_lines import trim_cut_lines
from corotui.logs.pasted.exports import csv_records, find_csv_header, is_json_export, json_records, starts_like_json
from corotui.logs.pasted.journal_records import has_journal_fields, journal_records
from corotui.logs.pasted.markup import decode_html, decode_quoted_printable, inner_starts, remove_line_marks, unframe
from corotui.logs.pasted.records import LogRecord, record_lines
from corotui.logs.pasted.retyping import restore_messages
from corotui.logs.pasted.separators import is_filler, is_separator
from corotui.logs.pasted.wrapping import MAX_WRAPS, unwrap
from corotui.logs.text_input import (
    TextBlock,
    TextLine,
    decode_line,
    join_lines,
    split_lines,
    text_blocks,
)
from corotui.patterns import regex

_FIRST_SAMPLE = 128 << 10
"""The bytes that are examined of the first block. A shorter text is examined as a whole."""
_FIRST_WINDOWS = 8
_LATER_SAMPLE = 1500
_MAX_CARRIED = 1 << 14
_BASE64 = regex(rb"(?im)^content-transfer-encoding: base64|^(?:[A-Za-z0-9+/]{60,76}\r?\n){3}")
_MONOTONIC = regex(rb"(?m)^\[ *[0-9]+\.[0-9]{6}\] ")
_TIME_OF_DAY = regex(rb"[0-9]:[0-9]{2}:[0-9]{2}")
_UNTIMED = regex(r"\[[0-9]{1,10}\] \S+ corosync ?[a-z]+ +\[")
_TABLE_HEADER = regex(rb'"?[\w@. ]{1,40}"?(?:[,;\t]"?[\w@. ]{1,40}"?)+\r?\n')


class TextForm(Enum):
    """What a text looks like. This explains why its lines are not understood."""

    JSON = auto()
    CSV = auto()
    BASE64 = auto()
    UPTIME = auto()
    """The lines have the seconds since the boot in place of a date."""
    TIMED = auto()
    UNTIMED = auto()


class LogReader:
    """Turns one UTF-8 text into blocks of ordinary log lines, and notes what could not be restored."""

    def __init__(self, chunks: Iterable[bytes]) -> None:
        self.has_cut_lines = False
        self.first_damaged: int | None = None
        """The number of the first line with a record of JSON or CSV that cannot be decoded."""
        self._chunks = chunks
        self._start = b""
        self._size = 0.0
        self._unknown_size = 0.0

    @property
    def unknown_share(self) -> float:
        """The share of the lines so far that are not log lines, estimated from samples."""
        return self._unknown_size / self._size if self._size else 0.0

    @property
    def form(self) -> TextForm:
        """What the beginning of the text looks like."""
        start = self._start[:_MAX_CARRIED]
        if starts_like_json(start):
            return TextForm.JSON
        if _TABLE_HEADER.match(start):
            return TextForm.CSV
        if _BASE64.search(start):
            return TextForm.BASE64
        if _MONOTONIC.search(start):
            return TextForm.UPTIME
        return TextForm.TIMED if _TIME_OF_DAY.search(start) else TextForm.UNTIMED

    def blocks(self) -> Iterator[TextBlock]:
        """Yield the lines, each with the number at which it begins in the file. Raises InputLimitError."""
        chunks = iter(self._chunks)
        start = next(chunks, b"")
        self._start = start[:_FIRST_SAMPLE]
        chunks = chain([start], chunks)
        if is_json_export(start):
            return self._from_records(json_records(chunks))
        blocks = text_blocks(chunks)
        first = next(blocks, None)
        if first is None:
            return iter(())
        blocks = chain([first], blocks)
        if has_journal_fields(first.data):
            return self._from_records(journal_records(blocks))
        if header := find_csv_header(first.data):
            return self._from_records(csv_records(blocks, header))
        return self._from_text(blocks)

    def _from_records(self, records: Iterable[LogRecord]) -> Iterator[TextBlock]:
        lines = (decoded for line in record_lines(self._intact(records)) for decoded in decode_html([line]))
        for index, block in enumerate(join_lines(lines)):
            self._count(_sample(block, is_thorough=index == 0), block)
            yield block

    def _intact(self, records: Iterable[LogRecord]) -> Iterator[LogRecord]:
        for record in records:
            if record.fields:
                yield record
            elif self.first_damaged is None:
                self.first_damaged = record.number

    def _from_text(self, blocks: Iterator[TextBlock]) -> Iterator[TextBlock]:
        is_doubtful = True
        for block in _with_whole_log_lines(blocks):
            lines = _sample(block, is_thorough=is_doubtful)
            repaired, cut_count = _repair(lines)
            if block.number == 1 and len(block.data) <= _FIRST_SAMPLE and len(lines) <= MAX_EXCERPT:
                repaired = restore_messages(repaired)  # only short excerpts are retyped
            is_doubtful = repaired != lines
            if not is_doubtful:
                self._count(lines, block)
                yield block
                continue
            if len(block.data) > _FIRST_SAMPLE or len(lines) < block.data.count(b"\n"):
                repaired, cut_count = _repair(split_lines(block.number, block.data))
            self.has_cut_lines = self.has_cut_lines or cut_count > 0
            self._count(repaired, block)
            yield from join_lines(repaired)

    def _count(self, sample: list[TextLine], block: TextBlock) -> None:
        lines = [line for line in sample if line.parsed or _has_content(line.text)]
        if lines:
            unknown = sum(line.parsed is None or any(inner_starts(line)) for line in lines)
            self._size += len(block.data)
            self._unknown_size += len(block.data) * unknown / len(lines)


def _has_content(text: str) -> bool:
    unquoted = text.lstrip(">| \t")
    return not (is_filler(text) or is_filler(unquoted) or is_separator(unquoted))


def _repair(lines: list[TextLine]) -> tuple[list[TextLine], int]:
    """Undo each change, the last one first. Return the lines, and how many of them are cut."""
    for undo in (decode_quoted_printable, decode_html, remove_line_marks, _add_times, unwrap, unframe):
        lines = undo(lines)
    return trim_cut_lines(lines)


def _add_times(lines: list[TextLine]) -> list[TextLine]:
    """With "timestamp: off", only Pacemaker's lines in corosync.log have a time. Use that of its next line."""
    if not any(_UNTIMED.match(line.text) for line in lines):
        return lines
    times = {line.number: line.text[found.start : found.end] for line in lines if (found := find_stamp(line.text))}
    time = next(reversed(times.values()), "")
    timed = []
    for line in reversed(lines):
        time = times.get(line.number, time)
        timed.append(TextLine(line.number, f"{time} {line.text}") if time and _UNTIMED.match(line.text) else line)
    return timed[::-1]


def _sample(block: TextBlock, *, is_thorough: bool) -> list[TextLine]:
    """Return some runs of consecutive lines. Their numbers are right only if they are the whole block."""
    data = block.data
    size = _FIRST_SAMPLE if is_thorough else _LATER_SAMPLE
    if len(data) <= size:
        return split_lines(block.number, data)
    windows = _FIRST_WINDOWS if is_thorough else 1
    parts = []
    for window in range(windows):
        start = data.rfind(b"\n", 0, window * len(data) // windows) + 1
        end = data.find(b"\n", start + size // windows) + 1
        parts.append(data[start : end or None])
    return split_lines(block.number, b"\n".join(parts))


def _with_whole_log_lines(blocks: Iterator[TextBlock]) -> Iterator[TextBlock]:
    """Move the lines that continue a wrapped log line to the block in which it begins."""
    held = next(blocks)
    try:
        for block in blocks:
            end = _first_log_line(block.data)
            carried = block.data[:end]
            complete = held._replace(data=held.data + carried) if carried else held
            held = TextBlock(block.number + carried.count(b"\n"), block.data[end:])
            yield complete
    except Exception:  # each decompressor has errors of its own
        yield held  # the lines before a damaged spot are still useful
        raise
    yield held


def _first_log_line(data: bytes) -> int:
    position = 0
    for _ in range(MAX_WRAPS):
        end = data.find(b"\n", position, _MAX_CARRIED)
        if end < 0:
            break
        if find_stamp(decode_line(data[position:end])):
            return position
        position = end + 1
    return 0
