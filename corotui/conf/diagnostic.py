"""A diagnostic: what is wrong at a place of the file, whether corosync refuses it, and how to fix it."""

from __future__ import annotations

from dataclasses import asdict, dataclass
from enum import StrEnum
from typing import Literal

from corotui.conf.document import Document
from corotui.conf.syntax import ConfLine, TextEdit, to_display, to_latin1


class Severity(StrEnum):
    """How grave a finding is, gravest first: one scale for the file and for the nodes."""

    ERROR = "error"
    """The ring does not work, or will not."""
    WARNING = "warning"
    """The ring works, with trouble ahead."""
    INFO = "info"
    """Worth knowing."""
    OK = "ok"
    """Checked, and good. Diagnostics of a file never have it."""

    @property
    def rank(self) -> int:
        """Sorts by gravity: 0 for ERROR to 3 for OK."""
        return _RANKS[self]


_RANKS = {severity: rank for rank, severity in enumerate(Severity)}

Stage = Literal["parser", "start", "wrong"]
"""Who objects: the daemon's "parser"; the daemon at its "start"; or nobody, although something is "wrong"."""

Part = Literal["line", "key", "value"]
"""Which part of a line a diagnostic is about."""


@dataclass(frozen=True, slots=True)
class Fix:
    """A fix that is certainly right."""

    title: str
    """A verb phrase: "write a colon"."""
    edits: tuple[TextEdit, ...]
    """Edits in the order of the file; they do not overlap."""

    def apply(self, data: bytes) -> bytes:
        """Returns the file with the edits made."""
        for edit in reversed(self.edits):
            data = data[: edit.start] + to_latin1(edit.text).encode("latin-1") + data[edit.end :]
        return data

    def to_json(self) -> dict[str, object]:
        return {"title": self.title, "changes": [edit.to_json() for edit in self.edits]}


def take_out(line: ConfLine) -> Fix:
    """The fix that takes a line out."""
    return Fix("take the line out", (line.without(),))


def write_value(line: ConfLine, value: str) -> Fix:
    """The fix that gives an option another value."""
    return Fix(f"write {value}", (line.with_value(value),))


def write_key(line: ConfLine, key: str) -> Fix:
    """The fix that gives an option or a section another name."""
    return Fix(f"write {key}", (line.with_key(key),))


def add_below(document: Document, line: ConfLine, option: str) -> Fix:
    """The fix that adds an option ("votes: 1") below another one, or at the top of the section that a line opens."""
    indent = document.text[line.start : line.key_start] + ("    " if line.kind == "open" else "")
    return Fix(f"add {option}", (TextEdit(line.next_start, line.next_start, f"{indent}{option}\n"),))


@dataclass(frozen=True, slots=True)
class Diagnostic:
    """Something that is wrong in the file. What is missing is reported at line 1 or at the section that lacks it."""

    code: str
    """Stable kebab-case name of the kind of diagnostic, explained in `codes.toml`."""
    severity: Severity
    """How bad it is."""
    line: int
    """Line of the file, from 1."""
    column: int
    """Column in characters as an editor shows them, from 1."""
    length: int
    """Number of characters concerned, 0 for a position between two characters."""
    message: str
    """A short sentence that says what is wrong."""
    why: str
    """What follows from it and what to do, "" where the message says it all."""
    stage: Stage
    """Who objects: the parser, a start, or nobody although it is wrong."""
    fix: Fix | None = None
    """The fix, None where none is certain."""
    secondary: bool = False
    """True if it follows from another diagnostic, or is unreliable until that one is fixed."""

    def to_json(self) -> dict[str, object]:
        """All fields; `fix` as an object or null."""
        return {**asdict(self), "fix": self.fix.to_json() if self.fix else None}


@dataclass(frozen=True, slots=True)
class Place:
    """A place of the file, and the diagnostics that are made there."""

    document: Document
    """The document."""
    line: ConfLine | int
    """The line or its number; 0 means the file as a whole."""
    part: Part = "line"
    """Which part of the line a diagnostic underlines."""

    def error(
        self, code: str, message: str, why: str = "", *, stage: Stage = "wrong", fix: Fix | None = None
    ) -> Diagnostic:
        """Returns a diagnostic of severity error."""
        return self.diagnostic(Severity.ERROR, code, message, why, stage=stage, fix=fix)

    def warning(self, code: str, message: str, why: str = "", *, fix: Fix | None = None) -> Diagnostic:
        """Returns a diagnostic of severity warning."""
        return self.diagnostic(Severity.WARNING, code, message, why, fix=fix)

    def info(self, code: str, message: str, why: str = "", *, fix: Fix | None = None) -> Diagnostic:
        """Returns a diagnostic of severity info."""
        return self.diagnostic(Severity.INFO, code, message, why, fix=fix)

    def diagnostic(
        self,
        severity: Severity,
        code: str,
        message: str,
        why: str = "",
        *,
        stage: Stage = "wrong",
        fix: Fix | None = None,
    ) -> Diagnostic:
        """Returns a diagnostic; characters of the file that a terminal would obey become U+FFFD in its sentences."""
        message = _printable(message)
        why = _printable(why)
        lines = self.document.lines
        line = self.line
        if isinstance(line, int):
            if not 1 <= line <= len(lines):
                return Diagnostic(code, severity, max(min(line, len(lines)), 1), 1, 0, message, why, stage, fix)
            line = lines[line - 1]
        start, end = _span(self.document, line, self.part)
        column = len(to_display(self.document.text[line.start : start])) + 1
        length = len(to_display(self.document.text[start:end]))
        return Diagnostic(code, severity, line.number, column, length, message, why, stage, fix)


def _printable(text: str) -> str:
    if text.isprintable():
        return text
    return "".join(character if character.isprintable() else "\ufffd" for character in text.expandtabs(1))


def _span(document: Document, line: ConfLine, part: Part) -> tuple[int, int]:
    """The byte offsets of the line's text without its indent, of its key, or of its value."""
    if part == "key" and line.key:
        return line.key_start, line.key_start + len(line.key)
    if part == "value" and line.value:
        return line.value_start, line.value_start + len(line.value)
    text = document.text[line.start : line.end]
    naked = text.strip(" \t\r")
    start = line.start + (text.index(naked) if naked else 0)
    return start, start + len(naked)
