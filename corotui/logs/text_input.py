"""Turn a file into blocks of UTF-8 lines, whatever its encoding, line ends and terminal codes are."""

import codecs
from collections.abc import Callable, Iterable, Iterator
from functools import cached_property
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.logs.formats import ParsedLine, parse_line
from corotui.logs.limits import MAX_WITHOUT_LINE_END, InputLimitError
from corotui.patterns import regex
from corotui.strings import unicode_encoding

BLOCK_SIZE = 1 << 20
MAX_LINE_BYTES = 1 << 20
"""The most bytes that are kept of a line that continues in the next block. A web page can be a single line."""

_INVALID_BYTES = "corotui.windows-1252"
"""The name of the codec error handler for bytes that are not valid UTF-8."""
_WINDOWS_1252 = {0xDC00 + byte: bytes([byte]).decode("cp1252", "replace") for byte in range(0x80, 0x100)}
"""The character for each byte that "surrogateescape" has kept."""
_ESCAPED_LETTER = regex(r"[\udc80-\udc90\udc95-\udc9f\udca1-\udcff]")
"""The gaps are the typographic quotes and the no-break space, which all Windows code pages share."""
_PATH = regex(r"""(?<=["'\udc91\udc93])/[^"'\udc92\udc94]*|(?<!\w)/[^\s\udc91-\udc94\udca0]*""")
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
    """Yield the lines of a UTF-8 text in blocks. LF, CRLF and CR end a line.

    Raises InputLimitError if the text has no line ends.
    """
    number = 1
    for data in _whole_lines(chunks):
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
    """Return a line of UTF-8 as text."""
    return data.decode("utf-8", _INVALID_BYTES)


def as_utf8(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the content of a file as valid UTF-8, without a byte order mark."""
    chunks = iter(chunks)
    chunk = next(chunks, b"")
    encoding = unicode_encoding(chunk)
    decoder = codecs.getincrementaldecoder(encoding)(_INVALID_BYTES if encoding.startswith("utf-8") else "replace")
    while chunk:
        if chunk := decoder.decode(chunk).encode():
            yield chunk
        chunk = next(chunks, b"")
    if rest := decoder.decode(b"", final=True):
        yield rest.encode()


def _invalid_bytes(error: UnicodeError) -> tuple[str, int]:
    """Return the rest of a line that has invalid bytes, and the position of its end.

    Those bytes are read as Windows-1252, which keeps the month names and the spaces of a log that Windows has saved.
    That is a guess, and a guessed path could end up in a suggested command. So in a path they become U+FFFD.
    """
    assert isinstance(error, UnicodeDecodeError)
    data = error.object
    start = data.rfind(b"\n", 0, error.start) + 1
    end = data.find(b"\n", error.start) + 1 or len(data)
    before = data[start : error.start].decode("utf-8", "surrogateescape")
    line = before + data[error.start : end].decode("utf-8", "surrogateescape")
    line = _PATH.sub(lambda path: _ESCAPED_LETTER.sub("\ufffd", path[0]), line)
    return line[len(before) :].translate(_WINDOWS_1252), end


codecs.register_error(_INVALID_BYTES, _invalid_bytes)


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
