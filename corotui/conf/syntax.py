"""Split a file into lines, with the offsets of each key and value. Every byte belongs to exactly one line.

The file is decoded as latin-1, so text offsets are byte offsets and any bytes survive a round trip. Lines are parsed as
in corosync 3 (exec/coroparse.c, parse_section). 1.x and 2.x differ only for lines that corosync 3 rejects.
"""

from typing import Final, Literal, NamedTuple

LineKind = Literal["blank", "comment", "open", "item", "close", "bad"]

# The fgets buffer has 512 bytes: 510 for the text, one for the newline and one for the terminating NUL.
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
    """A replacement of a byte range in the file."""

    start: int
    """The offset of the first replaced byte."""
    end: int
    """The offset after the last replaced byte. It equals `start` for an insertion."""
    text: str
    """The replacement, or "" for a deletion."""

    def to_json(self) -> dict[str, object]:
        text = self.text.encode("utf-8", "surrogateescape").decode("utf-8", "replace")
        return {"start": self.start, "end": self.end, "text": text}


class ConfLine(NamedTuple):
    """One physical line of corosync.conf."""

    number: int
    """The line number, starting at 1."""
    start: int
    """The file offset of the first byte of the line."""
    end: int
    """The file offset after the last byte of the line, excluding the line ending."""
    next_start: int
    """Offset of the next line."""
    kind: LineKind
    key: str = ""
    """The trimmed name of the option or section."""
    key_start: int = 0
    """The file offset of the option or section name. If the name is empty, the offset at which it would start."""
    value: str = ""
    """The trimmed value of the option."""
    value_start: int = 0
    """The file offset of the option's value. If the value is empty, the offset at which it would start."""
    problem: str = ""
    """The daemon's message if corosync 3 rejects the syntax of the line, otherwise ""."""

    def without(self) -> TextEdit:
        """Return an edit that removes the line."""
        return TextEdit(self.start, self.next_start, "")

    def with_key(self, key: str) -> TextEdit:
        """Return an edit that renames the option or section."""
        return TextEdit(self.key_start, self.key_start + len(self.key), key)

    def with_value(self, value: str) -> TextEdit:
        """Return an edit that changes the option's value."""
        return TextEdit(self.value_start, self.value_start + len(self.value), value)


def split_lines(text: str, blanks: str = " \t", *, old: bool = False) -> list[ConfLine]:
    """Split a text into parsed lines. `blanks` are the characters that the daemon trims.

    With `old`, parse as 1.x and 2.x do. These releases reject no line. They ignore a line that is not a statement, and
    read `totem { x` as a section named "totem {".
    """
    lines: list[ConfLine] = []
    start = 0
    while start < len(text):
        end = text.find("\n", start)
        is_last = end < 0
        end = len(text) if is_last else end
        raw = text[start:end]
        after = end if is_last else end + 1
        # A C string ends at a NUL, so corosync 3 misses the line ending, unless the line is blank or the last line.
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
        # corosync ends the key one byte before the value, so the key of ": value" is the colon itself.
        key = stripped[:colon].rstrip(blanks) or (":" if stripped[1:2].isspace() else "")
        return ConfLine(number, start, end, after, "item", key, key_start, value, start + len(body) - len(value))
    if "}" in stripped:
        return ConfLine(number, start, end, after, "close", problem="" if stripped == "}" else TEXT_AROUND_CLOSE_BRACE)
    return ConfLine(number, start, end, after, "bad", problem=NOT_A_STATEMENT)


def child_path(path: str, name: str) -> str:
    """Return the path of a nested section. Its length is capped well above corosync's limit of 254 bytes."""
    if len(path) > MAX_LINE_LENGTH:
        return path
    return f"{path}.{name}" if path else name


def to_display(text: str) -> str:
    """Decode text from the file for display. A byte that is not UTF-8 becomes U+FFFD."""
    return text if text.isascii() else text.encode("latin-1", "replace").decode("utf-8", "replace")


def to_utf8(text: str) -> str:
    """Decode text from the file losslessly, so that `to_latin1` restores the original bytes."""
    return text if text.isascii() else text.encode("latin-1").decode("utf-8", "surrogateescape")


def to_latin1(text: str) -> str:
    """Encode text for the file. This is the inverse of `to_utf8`."""
    return text if text.isascii() else text.encode("utf-8", "surrogateescape").decode("latin-1")
