"""Diagnostics: a problem at a position in the file, whether corosync rejects it, and how to fix it."""

from dataclasses import asdict
from typing import Literal

from corotui.classes import dataclass
from corotui.conf.document import Document
from corotui.conf.severity import Severity
from corotui.conf.syntax import ConfLine, TextEdit, to_display, to_latin1

Stage = Literal["parser", "start", "wrong"]
"""The stage at which corosync rejects the file: "parser" or "start". "wrong" means that it accepts a bad setting."""

Part = Literal["line", "key", "value"]
"""The part of a line that a diagnostic refers to."""


@dataclass(frozen=True, slots=True)
class Fix:
    """An automatic fix for a problem in corosync.conf. Only fixes that are known to be correct are offered."""

    title: str
    """A description of the fix in the imperative, such as "add a colon"."""
    edits: tuple[TextEdit, ...]
    """The edits that make up the fix. They are in file order and do not overlap."""
    losses: tuple[str, ...] = ()
    """One sentence for each thing that the fix takes away, such as encryption."""
    is_choice: bool = False
    """True if the fix needs a decision by the operator, so that `conf check --fix` does not apply it."""

    def apply(self, data: bytes) -> bytes:
        """Return the file content with the edits applied."""
        for edit in reversed(self.edits):
            data = data[: edit.start] + to_latin1(edit.text).encode("latin-1") + data[edit.end :]
        return data

    def to_json(self) -> dict[str, object]:
        return {"title": self.title, "changes": [edit.to_json() for edit in self.edits]}


def remove_line(line: ConfLine) -> Fix:
    """Return a fix that removes a line."""
    return Fix("remove the line", (line.without(),))


def write_value(line: ConfLine, value: str) -> Fix:
    """Return a fix that changes the value of an option."""
    return Fix(f"change to {value}", (line.with_value(value),))


def write_key(line: ConfLine, key: str) -> Fix:
    """Return a fix that renames an option or section."""
    return Fix(f"rename to {key}", (line.with_key(key),))


def add_below(document: Document, line: ConfLine, option: str) -> Fix:
    """Return a fix that adds an option, such as "votes: 1", below another option or a section's opening line."""
    indent = document.text[line.start : line.key_start] + ("    " if line.kind == "open" else "")
    return Fix(f"add {option}", (TextEdit(line.next_start, line.next_start, f"{indent}{option}\n"),))


@dataclass(frozen=True, slots=True)
class Diagnostic:
    """A problem in corosync.conf. A missing option is reported at line 1 or at the section that should contain it."""

    code: str
    """The stable kebab-case diagnostic code, described in `codes.toml`."""
    severity: Severity
    """How severe the problem is."""
    line: int
    """The line number, starting at 1."""
    column: int
    """The column in characters, starting at 1."""
    length: int
    """The number of affected characters, or 0 for a position between two characters."""
    message: str
    """A short sentence that describes the problem."""
    why: str
    """The consequence of the problem and what to do about it, or "" if the message needs no further explanation."""
    stage: Stage
    """When corosync rejects the file: "parser", "start", or "wrong" if corosync accepts it."""
    fix: Fix | None = None
    """The automatic fix for the problem, or None if no fix is known to be correct."""
    secondary: bool = False
    """True if this diagnostic is a consequence of another diagnostic, or is unreliable until the other is fixed."""

    def to_json(self) -> dict[str, object]:
        """Return the diagnostic as a JSON object, with `fix` as an object or null."""
        return {**asdict(self), "fix": self.fix.to_json() if self.fix else None}


@dataclass(frozen=True, slots=True)
class Place:
    """A position in corosync.conf, with methods that create diagnostics at that position."""

    document: Document
    line: ConfLine | int
    """A line of corosync.conf, or a line number. The number 0 refers to the whole file."""
    part: Part = "line"
    """The part of the line that a diagnostic underlines."""

    def error(
        self, code: str, message: str, why: str = "", *, stage: Stage = "wrong", fix: Fix | None = None
    ) -> Diagnostic:
        return self.diagnostic(Severity.ERROR, code, message, why, stage=stage, fix=fix)

    def warning(self, code: str, message: str, why: str = "", *, fix: Fix | None = None) -> Diagnostic:
        return self.diagnostic(Severity.WARNING, code, message, why, fix=fix)

    def info(self, code: str, message: str, why: str = "", *, fix: Fix | None = None) -> Diagnostic:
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
        """Return a diagnostic. Control characters in its text are replaced by U+FFFD to protect the terminal."""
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
    """Return the byte offsets of the line's key, its value, or its text without indentation."""
    if part == "key" and line.key:
        return line.key_start, line.key_start + len(line.key)
    if part == "value" and line.value:
        return line.value_start, line.value_start + len(line.value)
    text = document.text[line.start : line.end]
    stripped = text.strip(" \t\r")
    start = line.start + (text.index(stripped) if stripped else 0)
    return start, start + len(stripped)
