"""Handling of untrusted text: its size is limited on input, and it is escaped on output to a terminal.

A string from a node, a mirror or a file may contain anything. corotui keeps it unescaped internally. Only NUL and
unpaired surrogates, which cannot be stored or passed on, are replaced with U+FFFD.

On output to a terminal, secrets are redacted. Every character that a terminal would interpret, hide, reorder or draw
over another is replaced with its code point, such as `\\x1b` or `<U+202E>`. So are lookalikes of ASCII characters (see
`lookalikes`). These characters are never dropped, so the operator can see that the text is unusual.

The space, and the letters, digits, punctuation and symbols of all scripts, are shown unchanged. Combining marks are
escaped because they are drawn over their neighbour. Names in corosync.conf are ASCII, and composed text (NFC) rarely
needs combining marks.
"""

import json
import re
import unicodedata
from collections.abc import Callable

from corotui.cluster.lookalikes import show_lookalikes
from corotui.cluster.phrasing import excerpt
from corotui.cluster.redaction import SECRET_CONTEXT, redact, redact_json
from corotui.patterns import regex

_INTEGER = regex(r"\s*-?\d{1,20}\s*", re.ASCII)
_UNSTORABLE = regex("[\x00\ud800-\udfff]")
_NO_NUL = bytes((0xFF, *range(1, 256)))  # maps NUL to an invalid UTF-8 byte, which decodes to U+FFFD


def bounded_text(data: bytes | str, *, limit: int = 1 << 20) -> str:
    """Return the text with at most `limit` characters, and with CRLF and CR (as in progress output) converted to LF.

    Bytes are decoded as UTF-8, with U+FFFD for invalid sequences. Truncated text ends with a line that reports the
    limit.
    """
    if isinstance(data, bytes):
        text = data[: limit * 4 + 4].translate(_NO_NUL).decode("utf-8", "replace")
    else:
        text = _UNSTORABLE.sub("\ufffd", data[: limit + 1])
    truncated = len(text) > limit
    text = text[:limit].replace("\r\n", "\n").replace("\r", "\n")
    return f"{text}\n[truncated at {limit} characters]" if truncated else text


def one_line(data: bytes | str, *, limit: int = 2000) -> str:
    """Return the text as one line of at most `limit` characters. A longer text is redacted, and ends with "…"."""
    text = bounded_text(data, limit=limit + SECRET_CONTEXT)
    return excerpt(text, limit) if len(text) > limit else text.replace("\n", " ").replace("\t", " ")


def lines_of(text: str) -> list[str]:
    """Split tool output into lines, at newlines only.

    `str.splitlines` also splits at U+2028, which can occur in a name and would let a node inject lines.
    """
    lines = text.split("\n")
    return lines[:-1] if lines[-1] == "" else lines


def parse_int(text: str | None) -> int | None:
    """Parse a decimal integer of at most 20 digits, which is enough for 64 bits; return None for any other text."""
    return int(text) if text and _INTEGER.fullmatch(text) else None


_ASCII_IN_LINE = bytes(range(0x20, 0x7F))
_ASCII_IN_TEXT = _ASCII_IN_LINE + b"\n\t"
_REPLACEMENT = "\ufffd"
_BLANK_LETTERS = "\u115f\u1160\u2800\u3164\uffa0"
"""Letters and symbols that are invisible: the Hangul fillers and the blank Braille pattern."""


def is_plain(character: str) -> bool:
    """True if a terminal draws the character as a separate glyph and does not interpret it."""
    if " " <= character <= "~":
        return True
    return unicodedata.category(character)[0] in "LNPS" and character not in _BLANK_LETTERS


def code_point(character: str) -> str:
    """Escape a character: "\\x1b" for a control character, "\\xff" for an undecodable byte, otherwise "<U+202E>"."""
    number = ord(character)
    if 0xDC80 <= number <= 0xDCFF:
        return f"\\x{number - 0xDC00:02x}"
    if unicodedata.category(character) != "Cc":
        return f"<U+{number:04X}>"
    return {"\n": "\\n", "\r": "\\r", "\t": "\\t"}.get(character, f"\\x{number:02x}")


def visible_text(text: str) -> str:
    """Escape multiline text for a terminal. Newlines and tabs are preserved."""
    return _escape(text, _ASCII_IN_TEXT, code_point)


def visible_line(text: str) -> str:
    """Escape text for a terminal as one line. Newlines and tabs become spaces."""
    if text.isascii() and text.isprintable():
        return text
    return _escape(text.replace("\r\n", " ").replace("\n", " ").replace("\t", " "), _ASCII_IN_LINE, code_point)


def visible_json(document: str) -> str:
    """Escape a JSON document for a terminal without changing its value, using escapes such as `\\u202e`."""
    return _escape(document, _ASCII_IN_LINE, _json_escape)


def visible_bytes(data: bytes) -> str:
    """Decode program output and escape it for a terminal. Invalid UTF-8 becomes U+FFFD."""
    return visible_text(data.decode("utf-8", "replace"))


def same_length(text: str) -> str:
    """Replace each character for which `is_plain` is False, except tabs, with U+FFFD.

    The length does not change, so the result suits an editor, where character positions matter.
    """
    if text.isascii() and text.isprintable():
        return text
    return "".join(char if char == "\t" or is_plain(char) else _REPLACEMENT for char in text)


def display_width(text: str) -> int:
    """Return the number of terminal cells that escaped text occupies. A wide character takes two."""
    if text.isascii():
        return len(text)
    return sum(2 if unicodedata.east_asian_width(char) in "WF" else 1 for char in text)


def truncate_to_width(text: str, width: int) -> str:
    """Return the longest prefix of escaped text that fits in `width` cells."""
    if text.isascii():
        return text[: max(0, width)]
    for index, char in enumerate(text):
        width -= display_width(char)
        if width < 0:
            return text[:index]
    return text


def _escape(text: str, plain: bytes, show: Callable[[str], str]) -> str:
    if text.isascii() and not text.encode().translate(None, plain):
        return text
    return show_lookalikes("".join(char if char in "\n\t" or is_plain(char) else show(char) for char in text), show)


def _json_escape(character: str) -> str:
    """Return the JSON escape of a character. Above U+FFFF this is a surrogate pair (RFC 8259, section 7)."""
    return "\\u" + character.encode("utf-16-be", "surrogatepass").hex(" ", 2).replace(" ", "\\u")


def outgoing_line(text: str) -> str:
    """Redact and escape one line for a terminal."""
    return visible_line(redact(text))


def outgoing_text(text: str) -> str:
    """Redact and escape multiline text for a terminal, a log file or the clipboard."""
    return visible_text(redact(text))


def outgoing_json(value: object) -> str:
    """Redact a value and serialize it as one line of JSON that is safe for a terminal."""
    return visible_json(json.dumps(redact_json(value), ensure_ascii=False))
