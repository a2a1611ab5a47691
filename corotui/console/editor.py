"""The corosync.conf editor: the text area, and the edited file with its diagnostics."""

import contextlib
import re
from bisect import bisect_left
from collections.abc import Sequence
from pathlib import Path
from typing import ClassVar

from rich.segment import Segment
from rich.style import Style
from rich.text import Text
from textual import events
from textual.binding import Binding, BindingType
from textual.message import Message
from textual.strip import Strip
from textual.widgets import TextArea
from textual.widgets.text_area import TextAreaTheme

from corotui.cluster.finding import Severity
from corotui.cluster.text import same_length
from corotui.conf.completion import Completion, completions, option_at
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.diagnostic import Diagnostic
from corotui.conf.document import parse
from corotui.conf.generate import ClusterSpec, NodeSpec
from corotui.conf.offers import check_with_offers
from corotui.conf.size import MAX_CONF_SIZE
from corotui.conf.version import Version
from corotui.console.render.layout import GLYPHS
from corotui.console.terminal.app import ConsolePart
from corotui.directory.directory import Directory
from corotui.directory.files import read_optional, replace_file
from corotui.errors import CorotuiError
from corotui.patterns import regex
from corotui.setup.prerequisites.corosync import conf_environment
from corotui.setup.source.oldest_release import release_for
from corotui.workflow.state import WorkflowState

_SECTION = regex(r"^\s*([A-Za-z0-9_.-]+)\s*\{")
_SETTING = regex(r"^\s*([A-Za-z0-9_.-]+)\s*:")


class Editor(ConsolePart, TextArea):
    """The text area of the Configuration step. Tab accepts a suggestion, and Esc leaves the editor."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("tab", "complete", show=False, priority=True),
        Binding("enter", "new_line", show=False, priority=True),
        Binding("ctrl+home", "edge(False)", show=False),
        Binding("ctrl+end", "edge(True)", show=False),
    ]

    class Listed(Message):
        """The message that is posted when the completion list or its cursor changes."""

    def __init__(self) -> None:
        self.completions: Sequence[Completion] = ()
        """The open completion list. Typing opens the list, and moving the cursor closes it."""
        self.completion_index = 0
        self._is_choosing = False  # True once the operator has used the list, so that Enter accepts its word
        self._listed_at = (0, 0)
        self.search_text = ""
        """The text whose matches are highlighted."""
        super().__init__("", soft_wrap=False, tab_behavior="indent", show_line_numbers=True, max_checkpoints=500)
        self.cursor_blink = False
        self.indent_width = 4
        self.target_release = DEFAULT_RELEASE
        """The corosync version whose options are suggested."""
        self._diagnostics: Sequence[Diagnostic] = ()

    def on_mount(self) -> None:
        self.watch(self.app, "theme", self._use_theme)

    def _use_theme(self, name: str) -> None:
        # Set only the background, so that the cursor line keeps its text colors.
        cursor_line = Style(bgcolor=self.style_context.palette.bar_styles[""].bgcolor)
        self.register_theme(TextAreaTheme(name, cursor_line_style=cursor_line))
        self.theme = name

    def set_diagnostics(self, diagnostics: Sequence[Diagnostic]) -> None:
        """Highlight the text that the diagnostics refer to."""
        if diagnostics != self._diagnostics:
            self._diagnostics = diagnostics
            self._redraw_lines()

    def _redraw_lines(self) -> None:
        self.notify_style_update()  # clears Textual's line cache, which does not track the highlights
        self.refresh()

    def on_resize(self) -> None:
        self.call_after_refresh(self.scroll_cursor_visible)  # the explanation below the text changes its height

    # Search

    def set_search(self, text: str) -> None:
        """Highlight all matches of a text, ignoring case."""
        self.search_text = text
        self._redraw_lines()

    def _matches_in(self, line: str) -> list[tuple[int, int]]:
        if not self.search_text:
            return []
        return [match.span() for match in re.finditer(re.escape(self.search_text), line, re.IGNORECASE)]

    @property
    def matches(self) -> list[tuple[int, int]]:
        """The row and column of each match."""
        return [(row, start) for row, line in enumerate(self.document.lines) for start, _ in self._matches_in(line)]

    def go_to_match(self, direction: int) -> None:
        """Go to the next (1) or previous (-1) match, wrapping around. With 0, a match at the cursor counts as next."""
        matches = self.matches
        if not matches:
            return
        index = bisect_left(matches, self.cursor_location)
        if direction < 0 or self.cursor_location in matches:
            index += direction
        self.move_cursor(matches[index % len(matches)], center=True)

    # Completion

    def update_suggestion(self) -> None:
        """List the completions of the word that is being typed. Textual calls this after each edit."""
        self._list_completions(is_requested=False)

    def request_completions(self) -> None:
        """List the completions, also on an empty line."""
        self._list_completions(is_requested=True)

    def _list_completions(self, *, is_requested: bool) -> None:
        row, column = self._listed_at = self.cursor_location
        line = self.document.get_line(row)
        self.completions = ()
        if self.has_focus and not self.read_only and column == len(line) and (is_requested or line.strip()):
            document = parse(self.text.encode("utf-8", "replace"))
            self.completions = completions(document, row + 1, line, self.target_release)
        self._is_choosing = is_requested
        self._choose(0)

    def _choose(self, index: int) -> None:
        self.completion_index = index
        self.suggestion = self.completions[index].rest if self.completions else ""
        self.post_message(self.Listed())

    def _close_completions(self) -> None:
        if self.completions:
            self.completions = ()
            self._choose(0)

    def on_text_area_selection_changed(self) -> None:
        if self.cursor_location != self._listed_at or not self.selection.is_empty:
            self._close_completions()

    def on_blur(self) -> None:
        self._close_completions()

    def on_key(self, event: events.Key) -> None:
        if event.key in ("up", "down") and len(self.completions) > 1:
            event.stop()
            event.prevent_default()
            self._is_choosing = True
            offset = 1 if event.key == "down" else -1
            self._choose((self.completion_index + offset) % len(self.completions))

    def action_complete(self) -> None:
        """Insert the chosen completion, or indent if there is none."""
        if not self.completions:
            self.update_suggestion()
        if not self.read_only:
            self.insert(self.suggestion or " " * self.indent_width)

    # Editing and rendering

    def action_new_line(self) -> None:
        """Start a new line with the indentation of the current line, or accept a word that was chosen in the list."""
        if self.read_only:
            return
        if self._is_choosing and self.completions:
            self.action_complete()
            return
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
        for start, end in self._matches_in(plain):
            line.stylize(Style(reverse=True), start, end)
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
        self._checked: object = None  # the inputs of the last check
        self._replaced: list[bytes] = []  # the result of each replacement that can be undone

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
        self._replaced.clear()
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
        inputs = (self.data, state.nodes, state.cluster, state.links, state.chosen_links)
        if inputs == self._checked:
            return
        self._checked = inputs
        self.document = parse(self.data)
        self.release = self._editor.target_release = release_for(state.facts, state.cluster.install)
        environment = conf_environment(state.facts.values())
        found = check_with_offers(self.document, _cluster_spec(state, self.release), environment, parse(self.original))
        self.diagnostics = found if self.data else ()
        self._editor.set_diagnostics(self.diagnostics)

    @property
    def errors(self) -> list[Diagnostic]:
        """The diagnostics that block the rollout."""
        return [diagnostic for diagnostic in self.diagnostics if diagnostic.severity is Severity.ERROR]

    def diagnostic_at_cursor(self, selected: object) -> Diagnostic | None:
        """Return the diagnostic that the fix key acts on.

        In the editor, this is the worst one on the cursor line, or else in the file. Otherwise it is `selected`.
        """
        if not self._editor.has_focus:
            return selected if isinstance(selected, Diagnostic) else None
        line = self._editor.cursor_location[0] + 1
        on_line = [diagnostic for diagnostic in self.diagnostics if diagnostic.line == line]
        # The description of an option is more useful than a warning about another line.
        elsewhere = self.errors if option_at(self.document, line) else self.diagnostics
        return min(on_line or elsewhere, key=lambda diagnostic: diagnostic.severity.rank, default=None)

    def next_diagnostic(self) -> tuple[int, int]:
        """Return the zero-based row and column of the next diagnostic after the cursor, wrapping around."""
        locations = sorted((diagnostic.line - 1, diagnostic.column - 1) for diagnostic in self.diagnostics)
        later = (location for location in locations if location > self._editor.cursor_location)
        return next(later, locations[0])

    def replace(self, data: bytes) -> None:
        """Replace the whole text as a single undoable edit. Bytes that the editor cannot show are replaced."""
        text = data.decode("utf-8-sig", "replace").replace("\0", "")
        editor = self._editor
        cursor = editor.cursor_location
        if self.round_trips:
            editor.history.checkpoint()
            editor.replace(text, (0, 0), editor.document.end)
            editor.history.checkpoint()
            self._replaced.append(self.data)
        else:  # an undo would not restore the original bytes
            self.round_trips = True
            editor.load_text(text)
        editor.move_cursor(editor.clamp_visitable(cursor))

    def undo_replacement(self) -> bool:
        """Undo the last `replace`. Return False if there was none, or if the text has been edited since."""
        if not self.modified or self._replaced[-1:] != [self.data]:
            return False
        self._replaced.pop()
        self._editor.undo()
        return True


def _cluster_spec(state: WorkflowState, release: Version) -> ClusterSpec:
    """Return the cluster's nodes on the selected links, or on the recommended links if those are not usable."""
    names = [node.name for node in state.cluster.nodes]
    complete = [link for link in state.known_links if link.usable and link.addresses().keys() >= set(names)]
    links = [link for link in state.selected_links.values() if link in complete]
    links = links or [link for link in complete if link.recommended]
    if not links:
        return ClusterSpec(state.cluster.name, (), release)
    addresses = [link.addresses() for link in links]
    nodes = (NodeSpec(name, number, tuple(ends[name] for ends in addresses)) for number, name in enumerate(names, 1))
    return ClusterSpec(state.cluster.name, tuple(nodes), release, networks=tuple(link.bindnetaddr for link in links))
