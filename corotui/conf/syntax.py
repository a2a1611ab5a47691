"""Splits a file into lines. Every byte belongs to one line, and each line knows where its key and its value are.

The text is the file decoded as latin-1, so an offset into the text is an offset in bytes and any bytes survive a round
trip. Lines are read as corosync 3 reads them (exec/coroparse.c, parse_section). 1.x and 2.x differ only in lines that
corosync 3 refuses.
"""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

LineKind = Literal["blank", "comment", "open", "item", "close", "bad"]

# The buffer of fgets is 512 bytes: 510 for the text, one for the newline, one for the closing NUL.
MAX_LINE_LENGTH: Final = 510

LINE_TOO_LONG: Final = "Line too long"
MISSING_SECTION_NAME: Final = "Missing section name before opening bracket '{'"
TEXT_AFTER_OPEN_BRACE: Final = "Extra characters after opening bracket '{'"
TEXT_AROUND_CLOSE_BRACE: Final = "Extra characters before or after closing bracket '}'"
NOT_A_STATEMENT: Final = "Line is not opening or closing section or key value"
PROBLEM_CODES: Final = {
    LINE_TOO_LONG: "line-too-long",
    MISSING_SECTION_NAME: "section-name-missing",
    TEXT_AFTER_OPEN_BRACE: "after-open-brace",
    TEXT_AROUND_CLOSE_BRACE: "around-close-brace",
    NOT_A_STATEMENT: "bare-word",
}


class TextEdit(NamedTuple):
    """A replacement of some bytes of the file."""

    start: int
    """Offset of the first byte that is replaced."""
    end: int
    """Offset after the last byte that is replaced; `start` for an insertion."""
    text: str
    """What takes its place, "" to delete."""

    def to_json(self) -> dict[str, object]:
        text = self.text.encode("utf-8", "surrogateescape").decode("utf-8", "replace")
        return {"start": self.start, "end": self.end, "text": text}


class ConfLine(NamedTuple):
    """One physical line."""

    number: int
    """Number of the line, from 1."""
    start: int
    """Offset of its first byte."""
    end: int
    """Offset after its last byte, without the line ending."""
    next_start: int
    """Offset of the next line."""
    kind: LineKind
    key: str = ""
    """Name of the option or the section, trimmed."""
    key_start: int = 0
    """Offset of the key; of the place where it would be, if it is empty."""
    value: str = ""
    """Value of the option, trimmed."""
    value_start: int = 0
    """Offset of the value; of the place where it would be, if it is empty."""
    problem: str = ""
    """The daemon's message where corosync 3 refuses the line as such, else ""."""

    def without(self) -> TextEdit:
        """The edit that takes the line out."""
        return TextEdit(self.start, self.next_start, "")

    def with_key(self, key: str) -> TextEdit:
        """The edit that gives the option or section another name."""
        return TextEdit(self.key_start, self.key_start + len(self.key), key)

    def with_value(self, value: str) -> TextEdit:
        """The edit that gives the option another value."""
        return TextEdit(self.value_start, self.value_start + len(self.value), value)


def split_lines(text: str, blanks: str = " \t", *, old: bool = False) -> list[ConfLine]:
    """Splits a text into lines.

    `blanks`: the characters that the daemon trims. `old`: read as 1.x and 2.x do. They refuse no line: they ignore a
    line that is no statement, and `totem { x` opens a section whose name is "totem {".
    """
    lines: list[ConfLine] = []
    start = 0
    while start < len(text):
        end = text.find("\n", start)
        is_last = end < 0
        end = len(text) if is_last else end
        raw = text[start:end]
        after = end if is_last else end + 1
        # C strings end at a NUL. corosync 3 then sees no end of the line, unless the line is blank or the last.
        body, nul, _ = raw.partition("\0")
        line = _parse(body.removesuffix("\r").rstrip(blanks), len(lines) + 1, start, end, after, blanks)
        if old and line.problem == TEXT_AFTER_OPEN_BRACE:
            line = line._replace(key=text[line.key_start : line.value_start].rstrip(blanks))
        if old:
            line = line._replace(problem="")
        elif body and (len(raw) > MAX_LINE_LENGTH or (nul and not is_last)):
            line = ConfLine(line.number, start, end, after, "bad", problem=LINE_TOO_LONG)
        lines.append(line)
        start = after
    return lines


def _parse(body: str, number: int, start: int, end: int, after: int, blanks: str) -> ConfLine:
    stripped = body.lstrip(blanks)
    if not stripped:
        return ConfLine(number, start, end, after, "blank")
    if stripped[0] == "#":
        return ConfLine(number, start, end, after, "comment")
    key_start = start + len(body) - len(stripped)
    brace = stripped.find("{")
    if brace >= 0:
        rest = stripped[brace + 1 :].lstrip(blanks)
        name = stripped[:brace].rstrip(blanks + ":{")
        problem = ""
        if not name:
            problem = MISSING_SECTION_NAME
        elif rest:
            problem = TEXT_AFTER_OPEN_BRACE
        value_start = start + len(body) - len(rest)
        return ConfLine(number, start, end, after, "open", name, key_start, rest, value_start, problem)
    colon = stripped.find(":")
    if colon >= 0:
        value = stripped[colon + 1 :].lstrip(blanks)
        # corosync ends the key one byte before the value: of ": value" the colon itself is left as the key.
        key = stripped[:colon].rstrip(blanks) or (":" if stripped[1:2].isspace() else "")
        return ConfLine(number, start, end, after, "item", key, key_start, value, start + len(body) - len(value))
    if "}" in stripped:
        return ConfLine(number, start, end, after, "close", problem="" if stripped == "}" else TEXT_AROUND_CLOSE_BRACE)
    return ConfLine(number, start, end, after, "bad", problem=NOT_A_STATEMENT)


def child_path(path: str, name: str) -> str:
    """The path of a section inside another. It stops growing well beyond the 254 bytes that corosync takes."""
    if len(path) > MAX_LINE_LENGTH:
        return path
    return f"{path}.{name}" if path else name


def to_display(text: str) -> str:
    """Decodes text of the file for people: as UTF-8 where it is UTF-8, else as latin-1."""
    if text.isascii():
        return text
    try:
        return text.encode("latin-1").decode("utf-8")
    except (UnicodeDecodeError, UnicodeEncodeError):
        return text


def to_utf8(text: str) -> str:
    """Decodes text of the file so that `to_latin1` gives back the same bytes, whatever they are."""
    return text if text.isascii() else text.encode("latin-1").decode("utf-8", "surrogateescape")


def to_latin1(text: str) -> str:
    """Encodes a text for the file: the reverse of `to_display` and `to_utf8`."""
    return text if text.isascii() else text.encode("utf-8", "surrogateescape").decode("latin-1")
