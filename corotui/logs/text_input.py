"""Turn a file into blocks of UTF-8 lines, whatever an editor, a mail program, a terminal or a crash did to it."""

from __future__ import annotations

import codecs
import re
from collections.abc import Callable, Iterable, Iterator
from itertools import chain
from typing import NamedTuple

from corotui.logs.formats import parse_line
from corotui.logs.limits import MAX_WITHOUT_LINE_END, InputLimitError

BLOCK_SIZE = 1 << 20
MAX_LINE_BYTES = 1 << 16
"""The most bytes that are kept of a line that continues in the next block. A journal entry in JSON is a long line."""

_BYTE_ORDER_MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
_TERMINAL_CODE = re.compile(rb"\x1b(?:\[[0-9;:?]{0,40}[A-Za-z]|\][^\x07\x1b\n]{0,400}(?:\x07|\x1b\\)|\(B)")
_TYPOGRAPHY = tuple(
    (typographic.encode(), plain.encode())
    for characters, plain in (("\ufeff\u200b", ""), ("\u00a0\u202f", " "), ("\u2018\u2019", "'"), ("\u201c\u201d", '"'))
    for typographic in characters
)
_NUL_RUN = re.compile(rb"\0+")
_MAX_NUL_RUNS = 100
_WRAP_WIDTHS = range(60, 133)
_MAX_WRAPS = 30
_QUOTING = b"> \t"
_NO_CONTINUATION = re.compile(rb"$|-- |\[[A-Z]{2,6} *\]|\S+\[[0-9]+\]: |\S*@\S+(?: \S+)?[#$] |#")
"""An empty line, a boot marker, a log line without a timestamp, or a shell prompt."""


class TextBlock(NamedTuple):
    """Whole lines, each with its line feed."""

    number: int
    """The number of the first line, counted from 1."""
    data: bytes


def read_chunks(read: Callable[[int], bytes]) -> Iterator[bytes]:
    """Yield the content of a file in parts of BLOCK_SIZE."""
    return iter(lambda: read(BLOCK_SIZE), b"")


def text_blocks(chunks: Iterable[bytes]) -> Iterator[TextBlock]:
    """Yield the lines of a text in blocks. LF, CRLF and CR end a line.

    Raises InputLimitError if the text has no line ends.
    """
    number = 1
    for data in _whole_lines(_as_utf8(iter(chunks))):
        cleaned = _without_decoration(data)
        if number == 1 and len(cleaned) < BLOCK_SIZE // 2:
            cleaned = _unwrapped(cleaned)
        # After a reset, a file has NUL bytes in place of its last lines, and the next boot continues on the same line.
        parts = _NUL_RUN.split(cleaned, _MAX_NUL_RUNS) if b"\0" in cleaned else [cleaned]
        for part in filter(None, parts):
            yield TextBlock(number, part if part.endswith(b"\n") else part + b"\n")
            number += part.count(b"\n")


def decode_line(data: bytes) -> str:
    """Decode a line as UTF-8, or else as Windows-1252."""
    try:
        return data.decode()
    except UnicodeDecodeError:
        return data.decode("cp1252", "replace").replace("\u00a0", " ")


def _as_utf8(chunks: Iterator[bytes]) -> Iterator[bytes]:
    first = next(chunks, b"")
    encoding = _wide_encoding(first)
    if encoding is None:
        return chain([first], chunks)
    return (text.encode() for text in codecs.iterdecode(chain([first], chunks), encoding, "replace"))


def _wide_encoding(start: bytes) -> str | None:
    """Recognize UTF-16, which PowerShell writes for `ssh node1 journalctl > file`, and UTF-32."""
    for mark, encoding in _BYTE_ORDER_MARKS:
        if start.startswith(mark):
            return encoding
    even = start[0:64:2]
    odd = start[1:64:2]
    if odd and all(even) and not any(odd):
        return "utf-16-le"
    if odd and all(odd) and not any(even):
        return "utf-16-be"
    return None


def _whole_lines(chunks: Iterable[bytes]) -> Iterator[bytes]:
    pending = b""
    unterminated = 0
    after_return = False
    for chunk in chunks:
        data = chunk.removeprefix(b"\n") if after_return else chunk
        after_return = chunk.endswith(b"\r")
        if b"\r" in data:
            data = data.replace(b"\r\r\n", b"\n").replace(b"\r\n", b"\n").replace(b"\r", b"\n")
        end = data.rfind(b"\n") + 1
        unterminated = 0 if end else unterminated + len(chunk)
        if unterminated > MAX_WITHOUT_LINE_END:
            raise InputLimitError(f"{MAX_WITHOUT_LINE_END >> 20} MiB for a line")
        if end:
            yield pending + data[:end]
            pending = b""
        pending = (pending + data[end : end + MAX_LINE_BYTES])[:MAX_LINE_BYTES]
    if pending:
        yield pending + b"\n"


def _without_decoration(data: bytes) -> bytes:
    if b"\x1b" in data:
        data = _TERMINAL_CODE.sub(b"", data)
    if not data.isascii():
        for typographic, plain in _TYPOGRAPHY:
            data = data.replace(typographic, plain)
    return data


def _unwrapped(data: bytes) -> bytes:
    """Join the log lines that a mail program or a terminal has wrapped. Empty lines keep the line numbers right."""
    lines = data.split(b"\n")
    width = max(map(len, lines))
    if width not in _WRAP_WIDTHS:
        return data
    continuations = dict(_continuations(lines, width))
    # A terminal cuts at its width, and a mail program at a space.
    is_cut_anywhere = len(continuations) > 1 and all(len(lines[number - 1]) == width for number in continuations)
    for number, start in continuations.items():
        lines[start] += lines[number] if is_cut_anywhere else b" " + lines[number].lstrip(_QUOTING)
        lines[number] = b""
    return b"\n".join(lines)


def _continuations(lines: list[bytes], width: int) -> Iterator[tuple[int, int]]:
    """Yield the index of each line that did not fit on the line before, with the index of its log line."""
    start = None
    for number, line in enumerate(lines):
        rest = line.lstrip(_QUOTING)
        is_overflow = len(lines[number - 1]) + len(rest.partition(b" ")[0]) >= width - 1
        if parse_line(decode_line(line)) is not None:
            start = number
        elif start is not None and number - start < _MAX_WRAPS and is_overflow and not _NO_CONTINUATION.match(rest):
            yield number, start
        else:
            start = None
