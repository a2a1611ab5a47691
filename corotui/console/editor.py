"""The corosync.conf editor: the text area, the edited file with its diagnostics, and completion."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from pathlib import Path
from typing import ClassVar

from rich.segment import Segment
from rich.style import Style
from rich.text import Text
from textual.binding import Binding, BindingType
from textual.strip import Strip
from textual.widgets import TextArea
from textual.widgets.text_area import TextAreaTheme

from corotui.cluster.finding import Severity
from corotui.cluster.text import same_length
from corotui.conf import options
from corotui.conf.check import check
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.diagnostic import Diagnostic
from corotui.conf.document import Document, Section, parse
from corotui.conf.options import Option
from corotui.conf.size import MAX_CONF_SIZE
from corotui.conf.version import Version
from corotui.console.render.layout import GLYPHS
from corotui.console.style import PALETTES
from corotui.console.terminal.app import ConsolePart
from corotui.directory.directory import Directory
from corotui.directory.files import read_optional, replace_file
from corotui.errors import CorotuiError
from corotui.patterns import regex
from corotui.prerequisites.corosync import conf_environment
from corotui.source.oldest_release import release_for
from corotui.workflow.state import NodeStatus, WorkflowState

_SECTION = regex(r"^\s*([A-Za-z0-9_.-]+)\s*\{")
_SETTING = regex(r"^\s*([A-Za-z0-9_.-]+)\s*:")


class Editor(ConsolePart, TextArea):
    """The text area of the Configuration step. Tab accepts a suggestion, and Esc leaves the editor."""

    DEFAULT_CSS = """
    Editor, Editor:focus { border: none; padding: 0; background: $background; color: $foreground; }
    Editor { scrollbar-size-vertical: 1; scrollbar-size-horizontal: 0; }
    Editor .text-area--gutter { color: $context; background: $background; }
    Editor .text-area--cursor-gutter { color: $foreground; background: $background; text-style: none; }
    Editor:focus .text-area--cursor-gutter { background: $panel; }
    """
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("ctrl+f", "cursor_right", show=False),  # Textual's own ctrl+f deletes a word
        Binding("tab", "complete", show=False, priority=True),
        Binding("enter", "new_line", show=False, priority=True),
        Binding("ctrl+home", "edge(False)", show=False),
        Binding("ctrl+end", "edge(True)", show=False),
    ]

    def __init__(self) -> None:
        super().__init__("", soft_wrap=False, tab_behavior="indent", show_line_numbers=True, max_checkpoints=500)
        self.cursor_blink = False
        self.indent_width = 4
        self.target_release = DEFAULT_RELEASE
        """The corosync version whose options are suggested."""
        self._diagnostics: Sequence[Diagnostic] = ()
        for name, palette in PALETTES.items():
            # Set only the background, so that the cursor line keeps its text colors.
            self.register_theme(TextAreaTheme(name, cursor_line_style=palette.cursor_elsewhere))

    def on_mount(self) -> None:
        self.watch(self.app, "theme", self._use_theme)

    def _use_theme(self, name: str) -> None:
        self.theme = name

    def set_diagnostics(self, diagnostics: Sequence[Diagnostic]) -> None:
        """Highlight the text that the diagnostics refer to."""
        if diagnostics != self._diagnostics:
            self._diagnostics = diagnostics
            self.notify_style_update()  # clears Textual's line cache, which does not track the highlights
            self.refresh()

    def update_suggestion(self) -> None:
        """Suggest a completion for the word before the cursor, if the cursor is at the end of the line."""
        row, column = self.cursor_location
        line = self.document.get_line(row)
        is_open = column == len(line) > 0 and not self.read_only
        text = self.text.encode("utf-8", "replace")
        self.suggestion = suggestion(parse(text), row + 1, line, self.target_release) if is_open else ""

    def action_complete(self) -> None:
        """Insert the suggestion, or indent if there is none."""
        self.insert(self.suggestion or " " * self.indent_width)

    def action_new_line(self) -> None:
        """Start a new line with the indentation of the current line."""
        line = self.document.get_line(self.selection.start[0])
        indentation = line[: len(line) - len(line.lstrip())]
        self.replace(f"\n{indentation}", *self.selection, maintain_selection_offset=False)

    def action_edge(self, end: bool) -> None:
        """Move the cursor to the first or the last character."""
        self.move_cursor(self.document.end if end else (0, 0))

    def get_line(self, line_index: int) -> Text:
        plain = same_length(self.document.get_line(line_index))
        styles = self.style_context.palette.styles
        line = Text(plain, end="", no_wrap=True)
        if plain.lstrip().startswith("#"):
            line.stylize(Style(color=styles["context"].color, dim=styles["context"].dim))
        elif match := _SECTION.match(plain):
            line.stylize(Style(bold=True), match.start(1), match.end(1))
        elif match := _SETTING.match(plain):
            line.stylize(Style(color=styles["accent"].color), match.start(1), match.end(1))
        for diagnostic in self._diagnostics_of(line_index):
            start = diagnostic.column - 1 if diagnostic.length else 0
            if diagnostic.severity is not Severity.INFO:
                style = Style(color=styles[GLYPHS[diagnostic.severity][1]].color, underline=True)
                line.stylize(style, start, start + diagnostic.length if diagnostic.length else len(plain))
        return line

    def _diagnostics_of(self, line_index: int) -> list[Diagnostic]:
        return [diagnostic for diagnostic in self._diagnostics if diagnostic.line == line_index + 1]

    def render_line(self, y: int) -> Strip:
        """Add the glyph of the most severe diagnostic between the line number and the text."""
        strip = super().render_line(y)
        column = self.gutter_width - 2
        found = self._diagnostics_of(y + self.scroll_offset.y)
        if not found or column < 1:
            return strip
        glyph, name = GLYPHS[min(found, key=lambda diagnostic: diagnostic.severity.rank).severity]
        style = self.style_context.palette.styles[name]
        replaced = next(iter(strip.crop(column, column + 1)), Segment(" "))
        sign_style = (replaced.style or Style()) + Style(color=style.color, dim=style.dim)
        sign = Strip([Segment(self.style_context.transliterate(glyph), sign_style)], 1)
        return Strip.join([strip.crop(0, column), sign, strip.crop(column + 1)])


def to_text(data: bytes) -> str | None:
    """Decode a file for the editor.

    Return None if the editor would not preserve its bytes, because the file is not UTF-8, mixes line endings or
    contains characters that the editor treats as line breaks.
    """
    try:
        text = data.decode()
    except UnicodeDecodeError:
        return None
    crlf = text.count("\r\n")
    if "\r" in text and (crlf != text.count("\r") or crlf != text.count("\n")):
        return None
    altered = any(character in text for character in "\x0b\x0c\x1c\x1d\x1e\x85\u2028\u2029\0\ufeff")
    return None if altered else text


def read_draft(file: Path) -> bytes | None:
    """Return the unsaved text of an earlier session, or None if there is none."""
    try:
        return read_optional(file, limit=MAX_CONF_SIZE)
    except CorotuiError:
        return None


class EditedConf:
    """The text in the editor, with its diagnostics and the file that it was loaded from.

    Unsaved text is kept in draft.conf beside state.db. If the draft cannot be written, for example on a full disk, the
    editor works without it.
    """

    def __init__(self, editor: Editor, directory: Directory) -> None:
        self._editor = editor
        self._directory = directory
        self.original = b""
        """The bytes that were last loaded or saved."""
        self.round_trips = True
        """True if the editor preserves the loaded bytes. Otherwise the file is shown read-only."""
        self.document = parse(b"")
        """The parsed form of the text in the editor."""
        self.diagnostics: Sequence[Diagnostic] = ()
        """The problems in the text, in line order."""
        self.release = DEFAULT_RELEASE
        """The corosync version that the text is checked against."""
        self._nodes: Sequence[NodeStatus] | None = None  # the node states at the last check

    @property
    def data(self) -> bytes:
        """The bytes that are written to corosync.conf when the operator saves."""
        return self._editor.text.encode("utf-8", "replace") if self.round_trips else self.original

    @property
    def modified(self) -> bool:
        """True if the text in the editor has unsaved changes."""
        return self.data != self.original

    def load(self, data: bytes) -> None:
        """Replace the text in the editor with the contents of a file."""
        text = to_text(data)
        self.original = data
        self.round_trips = text is not None
        self._editor.load_text(text if text is not None else data.decode("latin-1"))

    @property
    def _draft(self) -> Path:
        return self._directory.state_dir / "draft.conf"  # the path changes when an unsaved cluster is saved

    def restore_draft(self) -> bool:
        """Load the unsaved text of an earlier session. Return True if there was a draft that differs from the file."""
        draft = read_draft(self._draft)
        text = None if draft is None or draft == self.original else to_text(draft)
        if text is None:
            return False
        self.round_trips = True
        self._editor.load_text(text)
        return True

    def keep_draft(self) -> None:
        """Write unsaved text to the draft file, or remove the draft if everything is saved."""
        with contextlib.suppress(OSError, CorotuiError):
            if self.modified:
                replace_file(self._draft, self.data, mode=0o600, durable=False)
            else:
                self._draft.unlink(missing_ok=True)

    def analyse(self, state: WorkflowState) -> None:
        """Update the diagnostics for the current text and node facts."""
        if self.document.data == self.data and state.nodes is self._nodes:
            return
        self.document = parse(self.data)
        self._nodes = state.nodes
        self.release = self._editor.target_release = release_for(state.facts, state.cluster.install)
        environment = conf_environment(state.facts.values())
        found = check(self.document, release=self.release, environment=environment)
        self.diagnostics = found if self.data else ()
        self._editor.set_diagnostics(self.diagnostics)

    def diagnostic_at_cursor(self, selected: object) -> Diagnostic | None:
        """Return the diagnostic on the cursor line if the editor has the focus, otherwise the `selected` diagnostic."""
        if self._editor.has_focus:
            line = self._editor.cursor_location[0] + 1
            return next((diagnostic for diagnostic in self.diagnostics if diagnostic.line == line), None)
        return selected if isinstance(selected, Diagnostic) else None

    def next_diagnostic(self) -> tuple[int, int]:
        """Return the zero-based row and column of the next diagnostic after the cursor, wrapping around."""
        locations = sorted((diagnostic.line - 1, diagnostic.column - 1) for diagnostic in self.diagnostics)
        later = (location for location in locations if location > self._editor.cursor_location)
        return next(later, locations[0])

    def apply_fix(self, diagnostic: Diagnostic) -> None:
        """Apply the fix of a diagnostic as a single undoable edit."""
        text = to_text(diagnostic.fix.apply(self.data)) if diagnostic.fix else None
        if text is not None:
            self.round_trips = True
            cursor = self._editor.cursor_location
            self._editor.replace(text, (0, 0), self._editor.document.end)
            self._editor.move_cursor(cursor)


_KEY = regex(r"\s*([A-Za-z0-9_]+)")
_VALUE = regex(r"\s*([A-Za-z0-9_.]+):\s*(\S*)")


def section_at(document: Document, line: int) -> Section:
    """Return the innermost section that contains a line. Lines are numbered from 1."""
    innermost = document.root
    for section in document.root.walk():
        last = len(document.lines) if section.end is None else section.end.number - 1
        if section is not document.root and section.head.number < line <= last:
            innermost = section
    return innermost


def option_at(document: Document, line: int) -> Option | None:
    """Return the known option that a line sets, or None. Lines are numbered from 1."""
    if not 1 <= line <= len(document.lines):
        return None
    item = document.lines[line - 1]
    if item.kind != "item":
        return None
    path = section_at(document, line).path
    return options.find(f"{path}.{item.key}" if path else item.key)


def suggestion(document: Document, line: int, before_cursor: str, target_release: Version) -> str:
    """Return the completion for a line with the cursor at its end, or "" if there is none.

    Completes option names, section names and values with fixed choices. Options that are already set in the section are
    not suggested.
    """
    section = section_at(document, line)
    prefix = f"{section.path}." if section.path else ""
    if match := _VALUE.fullmatch(before_cursor):
        option = options.find(f"{prefix}{match[1]}")
        choices = option.values if option and option.kind == "choice" else ()
        return _completion(match[2], choices) if match[2] else ""
    match = _KEY.fullmatch(before_cursor)
    if match is None:
        return ""
    present = {option.key for option in section.options if option.number != line}
    # A name with capital letters, such as ringX_addr or exec_NAME, has a part that the operator chooses.
    keys = [
        option.name + ": "
        for option in options.options_in_section(section.path, target_release)
        if option.name not in present and option.name.replace("_", "").islower()
    ]
    sections = [
        path.removeprefix(prefix) + " {"
        for path in options.all_sections()
        if path.startswith(prefix)
        and "." not in path.removeprefix(prefix)
        and options.is_section_known(path, target_release)
    ]
    return _completion(match[1], sorted([*keys, *sections]))


def _completion(typed: str, candidates: Sequence[str]) -> str:
    """Return the rest of the first candidate that starts with `typed`, or "" if there is none."""
    found = (word.removeprefix(typed) for word in candidates if word.startswith(typed) and word != typed)
    return next(found, "")
