"""Turn a file into blocks of UTF-8 lines, whatever its encoding, line ends and terminal codes are."""

import codecs
from collections.abc import Callable, Iterable, Iterator
from functools import cached_property
from itertools import chain
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.patterns import regex
from corotui.stack.logs.formats import ParsedLine, parse_line
from corotui.stack.logs.limits import MAX_WITHOUT_LINE_END, InputLimitError

BLOCK_SIZE = 1 << 20
MAX_LINE_BYTES = 1 << 20
"""The most bytes that are kept of a line that continues in the next block. A web page can be a single line."""

_BYTE_ORDER_MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
_TERMINAL_CODE = regex(rb"\x1b(?:\[[0-9;:?]{0,40}[A-Za-z]|\][^\x07\x1b\n]{0,400}(?:\x07|\x1b\\)|\(B)")
_TYPOGRAPHY = tuple(
    (typographic.encode(), plain.encode())
    for characters, plain in (("\ufeff\u200b", ""), ("\u00a0\u202f", " "), ("\u2018\u2019", "'"), ("\u201c\u201d", '"'))
    for typographic in characters
)
_NUL_RUN = regex(rb"\0+")
_MAX_NUL_RUNS = 100


class TextBlock(NamedTuple):
    """Whole lines, each with its line feed."""

    number: int
    """The number of the first line, counted from 1."""
    data: bytes
    step: int = 1
    """0 if all lines were made from one line of the file, as from JSON without line ends."""


@dataclass(frozen=True)
class TextLine:
    """A line with its number in the file."""

    number: int
    text: str

    @cached_property
    def parsed(self) -> ParsedLine | None:
        return parse_line(self.text)


def read_chunks(read: Callable[[int], bytes]) -> Iterator[bytes]:
    """Yield the content of a file in parts of BLOCK_SIZE."""
    return iter(lambda: read(BLOCK_SIZE), b"")


def text_blocks(chunks: Iterable[bytes]) -> Iterator[TextBlock]:
    """Yield the lines of a text in blocks. LF, CRLF and CR end a line.

    Raises InputLimitError if the text has no line ends.
    """
    number = 1
    for data in _whole_lines(as_utf8(chunks)):
        cleaned = without_decoration(data)
        # After a reset, a file has NUL bytes in place of its last lines, and the next boot continues on the same line.
        parts = _NUL_RUN.split(cleaned, _MAX_NUL_RUNS) if b"\0" in cleaned else [cleaned]
        for part in filter(None, parts):
            yield TextBlock(number, part if part.endswith(b"\n") else part + b"\n")
            number += part.count(b"\n")


def split_lines(number: int, data: bytes) -> list[TextLine]:
    """Return the lines of a text whose first line has the given number."""
    lines = data.removesuffix(b"\n").split(b"\n")
    return [TextLine(own, decode_line(line)) for own, line in enumerate(lines, number)]


def join_lines(lines: Iterable[TextLine]) -> Iterator[TextBlock]:
    """Yield lines in blocks. Empty lines stand in for missing numbers."""
    texts: list[str] = []
    first = last = size = 0
    step = 1
    for line in lines:
        distance = line.number - last
        if len(texts) == 1:
            step = min(distance, 1)
        if texts and (min(distance, 1) != step or size + distance > BLOCK_SIZE):
            yield _joined(first, texts, step)
            texts = []
        if texts:
            texts += [""] * (distance - 1)
            size += distance
        else:
            first = line.number
            size = 0
        texts.append(line.text)
        size += len(line.text)
        last = line.number
    if texts:
        yield _joined(first, texts, step)


def _joined(number: int, texts: list[str], step: int) -> TextBlock:
    return TextBlock(number, ("\n".join(texts) + "\n").encode("utf-8", "replace"), step)


def decode_line(data: bytes) -> str:
    """Decode a line as UTF-8, or else as Windows-1252."""
    try:
        return data.decode()
    except UnicodeDecodeError:
        return data.decode("cp1252", "replace").replace("\u00a0", " ")


def as_utf8(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Convert UTF-16 and UTF-32 to UTF-8. Any other content is returned unchanged."""
    chunks = iter(chunks)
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


def without_decoration(data: bytes) -> bytes:
    """Remove terminal codes, and replace typographic spaces and quotes."""
    if b"\x1b" in data:
        data = _TERMINAL_CODE.sub(b"", data)
    if not data.isascii():
        for typographic, plain in _TYPOGRAPHY:
            data = data.replace(typographic, plain)
    return data
