"""Undo what mail programs, web pages and log collectors put into and around log lines.

Each function returns its lines unchanged unless they show the form that it undoes.
"""

import binascii
import html
from collections.abc import Iterator
from itertools import pairwise

from corotui.logs.formats import is_certain_log_line
from corotui.logs.parser import PROGRAMS
from corotui.logs.text_input import TextLine, decode_line, without_decoration
from corotui.patterns import regex

_QUOTED_PRINTABLE_HEADER = "content-transfer-encoding: quoted-printable"
_MAX_ENCODED_LINE = 77
_MIN_BROKEN_LINE = 40
_BARE_EQUALS = regex(r"=(?![0-9A-F]{2}|$)")
_ENTITY = regex(r"&(?:#[0-9]{2,5}|#[xX][0-9a-fA-F]{2,4}|amp|lt|gt|quot|apos|nbsp|[lr]squo|[lr]dquo|hellip);")
_LINE_TAG = regex(r"(?i)<br ?/?>|</(?:div|p|pre|li|tr)>")
_TAG = regex(r"(?i)</?(?:a|b|i|u|em|strong|span|font|code|tt|div|p|pre|li|tr|td|html|body)(?: [^<>]{0,300})?>")
_STAMP_START = regex(
    r"""["']?(?<![0-9])(?:[0-9]{4}-[0-9]{2}-[0-9]{2}[T ]|[A-Z][a-z]{2} +[0-9]{1,2} )[0-9]{2}:[0-9]{2}:"""
)
_ESCAPED_LINE_END = regex(r"""(?:\\r)?\\n["']?,?$""")
_LINE_MARKS = ("^M$", "^M", "$", "\\")
_MIN_MARKED_LINES = 3
_MIN_FRAMED_SHARE = 0.3


def decode_quoted_printable(lines: list[TextLine]) -> list[TextLine]:
    """Decode the body of a saved mail, in which "=" ends a broken line and "=3D" stands for "="."""
    if not _is_quoted_printable(lines):
        return lines
    decoded: list[TextLine] = []
    parts: list[TextLine] = []
    for line in lines:
        if not parts and _BARE_EQUALS.search(line.text.rstrip()):  # a thread can also have text that is not encoded
            decoded.append(line)
            continue
        parts.append(line)
        if line.text.endswith("=") and line is not lines[-1]:
            continue
        data = binascii.a2b_qp("\n".join(part.text for part in parts).encode())
        texts = without_decoration(decode_line(data).encode()).splitlines() or [b""]
        decoded += [TextLine(parts[0].number, decode_line(text)) for text in texts]
        parts = []
    return decoded


def _is_quoted_printable(lines: list[TextLine]) -> bool:
    if any(line.text.lower() == _QUOTED_PRINTABLE_HEADER for line in lines):
        return True
    encoded = 0
    plain = 0
    for line in lines:
        if len(line.text) > _MAX_ENCODED_LINE or _BARE_EQUALS.search(line.text):
            plain += 1
        elif "=3D" in line.text or (line.text.endswith(("=", "=20")) and len(line.text) >= _MIN_BROKEN_LINE):
            encoded += 1
    return encoded > plain


def decode_html(lines: list[TextLine]) -> list[TextLine]:
    """Remove the tags of a web page, and replace entities such as "&#39;"."""
    if not any(map(_has_html, lines)):
        return lines
    decoded = []
    for line in lines:
        texts = _LINE_TAG.split(line.text)
        if len(texts) > 1 and not texts[-1].strip():
            texts.pop()
        decoded += [TextLine(line.number, _unescaped(_TAG.sub("", text))) for text in texts]
    return decoded


def _has_html(line: TextLine) -> bool:
    """True if the line has HTML that its program did not write. Pacemaker logs XML, and web servers log anything."""
    has_tag = "<" in line.text and bool(_LINE_TAG.search(line.text) or _TAG.search(line.text))
    has_entity = "<" not in line.text and _ENTITY.search(line.text) is not None
    return (has_tag or has_entity) and (line.parsed is None or line.parsed.program in PROGRAMS)


def _unescaped(text: str) -> str:
    for _ in range(2):  # ticket systems escape text that is already escaped
        text = _ENTITY.sub(lambda entity: html.unescape(entity[0]), text)
    return decode_line(without_decoration(text.replace("\n", " ").encode("utf-8", "replace")))


def remove_line_marks(lines: list[TextLine]) -> list[TextLine]:
    """Remove a mark that ends every log line, such as an editor's "^M"."""
    logged = [line.text for line in lines if line.parsed]
    for mark in _LINE_MARKS:
        if len(logged) >= _MIN_MARKED_LINES and all(text.endswith(mark) for text in logged):
            return [TextLine(line.number, line.text.removesuffix(mark)) for line in lines]
    return lines


def unframe(lines: list[TextLine]) -> list[TextLine]:
    """Extract the log lines that follow a collector's own prefix, and separate lines that were run together."""
    starts = [list(inner_starts(line)) for line in lines]
    if sum(map(len, starts)) <= _MIN_FRAMED_SHARE * sum(bool(line.text.strip()) for line in lines):
        return lines
    extracted = []
    for line, own in zip(lines, starts, strict=True):
        if not own:
            extracted.append(line)
            continue
        texts = [_ESCAPED_LINE_END.sub("", line.text[start:end]) for start, end in pairwise([0, *own, None])]
        head, *inner = (TextLine(line.number, text) for text in texts)
        if head.parsed and head.parsed.text:
            extracted.append(head)
        extracted += inner
    return extracted


def inner_starts(line: TextLine) -> Iterator[int]:
    """Yield the positions at which a log line begins inside the line."""
    position = line.text.find(line.parsed.text[:20], 20) if line.parsed else 1
    for match in _STAMP_START.finditer(line.text, max(position, 1)):
        if is_certain_log_line(line.text[match.start() : match.start() + 400]):
            yield match.start()
