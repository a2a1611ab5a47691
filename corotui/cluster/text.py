"""Text from elsewhere: of bounded size where it comes in, and made visible where it goes out to a terminal. Pure.

A string may come from a node, a mirror or a file, and may hold anything. Inside of corotui it stays raw; only what
cannot be stored or passed on, NUL and half a pair of surrogates, becomes U+FFFD.

Where it leaves for a terminal, secrets are left out, and each character that the terminal would obey, hide, reorder or
draw over another one is replaced by its code point in ASCII: `\\x1b`, `<U+202E>`. Nothing is removed, so that the
operator sees that something odd was said. A character that passes for an ASCII one (`lookalikes`) is replaced, too.

Shown as they are: letters, digits, punctuation and symbols of all scripts, and the blank. Combining marks are not: they
are drawn over their neighbour, names in corosync.conf are ASCII, and text in a composed form (NFC) needs few of them.
"""

from __future__ import annotations

import json
import re
import unicodedata
from collections.abc import Callable

from corotui.cluster.lookalikes import show_lookalikes
from corotui.cluster.phrasing import excerpt
from corotui.cluster.redaction import redact, redact_json

_UNFIT = re.compile("[\x00\ud800-\udfff]")
_NO_NUL = bytes((0xFF, *range(1, 256)))  # NUL becomes a byte that is in no UTF-8, and so U+FFFD


def bounded_text(data: bytes | str, *, limit: int = 1 << 20) -> str:
    """The text with newlines alone for CRLF and CR, as a terminal would have shown the lines of progress.

    Bytes are decoded as UTF-8 with U+FFFD for what is not UTF-8. Text beyond `limit` characters is cut off, and a last
    line says so.
    """
    if isinstance(data, bytes):
        text = data[: limit * 4 + 4].translate(_NO_NUL).decode("utf-8", "replace")
    else:
        text = _UNFIT.sub("\ufffd", data[: limit + 1])
    cut = len(text) > limit
    text = text[:limit].replace("\r\n", "\n").replace("\r", "\n")
    return f"{text}\n[cut at {limit} characters]" if cut else text


def one_line(data: bytes | str, *, limit: int = 2000) -> str:
    """Bounded text on a single line: tabs and newlines become blanks, and "…" stands for what is cut off."""
    return excerpt(bounded_text(data, limit=limit * 4), limit)


def lines_of(text: str) -> list[str]:
    """The lines of a tool's output. Only a newline ends one: `str.splitlines` would take U+2028, which may stand in a
    name, for the end of a line, too, and let a node add lines."""
    lines = text.split("\n")
    return lines[:-1] if lines[-1] == "" else lines


_ASCII_IN_LINE = bytes(range(0x20, 0x7F))
_ASCII_IN_TEXT = _ASCII_IN_LINE + b"\n\t"
_REPLACEMENT = "\ufffd"
_BLANK_LETTERS = "\u115f\u1160\u2800\u3164\uffa0"
"""Characters that are drawn as nothing although they count as letters or symbols: Hangul fillers, blank Braille."""


def is_plain(character: str) -> bool:
    """Whether a terminal draws the character as one glyph of its own, and obeys nothing."""
    if " " <= character <= "~":
        return True
    return unicodedata.category(character)[0] in "LNPS" and character not in _BLANK_LETTERS


def code_point(character: str) -> str:
    """ "\\x1b" for a control character, "\\xff" for a byte that is not UTF-8 (`surrogateescape`), else "<U+202E>"."""
    number = ord(character)
    if 0xDC80 <= number <= 0xDCFF:
        return f"\\x{number - 0xDC00:02x}"
    if unicodedata.category(character) != "Cc":
        return f"<U+{number:04X}>"
    return {"\n": "\\n", "\r": "\\r", "\t": "\\t"}.get(character, f"\\x{number:02x}")


def visible_text(text: str) -> str:
    """Text of several lines, safe on a terminal. Newlines and tabs stay."""
    return _shown(text, _ASCII_IN_TEXT, code_point)


def visible_line(text: str) -> str:
    """Text safe on a terminal, on one line: newlines and tabs become blanks."""
    if text.isascii() and text.isprintable():
        return text
    return _shown(text.replace("\r\n", " ").replace("\n", " ").replace("\t", " "), _ASCII_IN_LINE, code_point)


def visible_json(document: str) -> str:
    """A JSON document, safe on a terminal and with the same value: in place of a code point it has `\\u202e`."""
    return _shown(document, _ASCII_IN_LINE, _json_escape)


def visible_bytes(data: bytes) -> str:
    """Output of a program as text of several lines, safe on a terminal. U+FFFD stands for what is not UTF-8."""
    return visible_text(data.decode("utf-8", "replace"))


def same_length(text: str) -> str:
    """Text safe on a terminal, on one line, with U+FFFD for each character that is not plain. For editors, where the
    position of a character matters; tabs stay."""
    if text.isascii() and text.isprintable():
        return text
    return "".join(each if each == "\t" or is_plain(each) else _REPLACEMENT for each in text)


def display_width(text: str) -> int:
    """Cells that visible text takes on a terminal: two for a wide character."""
    if text.isascii():
        return len(text)
    return sum(2 if unicodedata.east_asian_width(each) in "WF" else 1 for each in text)


def cut_to_width(text: str, width: int) -> str:
    """The longest beginning of visible text that takes at most `width` cells."""
    if text.isascii():
        return text[: max(0, width)]
    for index, each in enumerate(text):
        width -= display_width(each)
        if width < 0:
            return text[:index]
    return text


def _shown(text: str, plain: bytes, show: Callable[[str], str]) -> str:
    if text.isascii() and not text.encode().translate(None, plain):
        return text
    return show_lookalikes("".join(each if each in "\n\t" or is_plain(each) else show(each) for each in text), show)


def _json_escape(character: str) -> str:
    """Beyond 16 bits it is a pair of surrogates, as in UTF-16 (RFC 8259, 7)."""
    return "\\u" + character.encode("utf-16-be", "surrogatepass").hex(" ", 2).replace(" ", "\\u")


def outgoing_line(text: str) -> str:
    """A line for a terminal."""
    return visible_line(redact(text))


def outgoing_text(text: str) -> str:
    """Text of several lines for a terminal, a log file or the clipboard."""
    return visible_text(redact(text))


def outgoing_json(value: object) -> str:
    """A value as a JSON document on one line."""
    return visible_json(json.dumps(redact_json(value), ensure_ascii=False))
