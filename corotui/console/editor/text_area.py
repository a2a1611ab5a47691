"""The text area: indentation, comments, matches, completion, and the marks in the text and its gutter."""

import math
import re
from bisect import bisect_left
from collections.abc import Callable, Mapping, Sequence
from typing import ClassVar

from rich.segment import Segment
from rich.style import Style
from rich.text import Text
from textual import events
from textual.binding import Binding, BindingType
from textual.geometry import Offset, Size
from textual.strip import Strip
from textual.widgets import TextArea
from textual.widgets.text_area import Document, Location, Selection, TextAreaTheme

from corotui.cluster.finding import Severity
from corotui.cluster.text import same_length
from corotui.conf.completion import Completion, KnownValues, completions
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.diagnostic import Diagnostic
from corotui.conf.document import parse
from corotui.console.editor import lines
from corotui.console.terminal.app import ConsolePart
from corotui.patterns import regex
from corotui.views.layout import GLYPHS, Piece

_WIDTH_STEP = 32  # cells
_SECTION = regex(r"^\s*([A-Za-z0-9_.-]+)\s*\{")
_SETTING = regex(r"^\s*([A-Za-z0-9_.-]+)\s*:")


class Editor(ConsolePart, TextArea):
    """Textual's text area for corosync.conf. The page binds the keys of its methods, so that keys.toml applies."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("enter", "new_line", show=False, priority=True),
        Binding("ctrl+home", "edge(False)", show=False),
        Binding("ctrl+end", "edge(True)", show=False),
    ]

    def __init__(self, changed: Callable[[], object]) -> None:
        """`changed` is called after a change of the text, the cursor or the completions, before the next frame.

        A message would reach the page only after that frame, so each key would cost two frames.
        """
        self._changed = changed
        self.completions: Sequence[Completion] = ()
        """The open completion list. Typing opens the list, and moving the cursor closes it."""
        self.completion_index = 0
        self._is_choosing = False  # True once the operator has used the list, so that Enter accepts its word
        self._listed_at = (0, 0)
        self._strips: dict[int, tuple[object, Strip]] = {}  # by row, each with all that it depends on
        self.search_text = ""
        """The text whose matches are highlighted."""
        super().__init__("", soft_wrap=False, show_line_numbers=True, max_checkpoints=500)
        self.cursor_blink = False
        self.indent_width = 4
        self.target_release = DEFAULT_RELEASE
        """The corosync version whose options are suggested."""
        self.known_values = KnownValues()
        self._diagnostics: dict[int, list[Diagnostic]] = {}  # by row
        self._changes: Mapping[int, str] = {}

    def on_mount(self) -> None:
        self.watch(self.app, "theme", self._use_theme)

    def _use_theme(self, name: str) -> None:
        # Set only the background, so that the cursor line keeps its text colors.
        cursor_line = Style(bgcolor=self.style_context.palette.bar_styles[""].bgcolor)
        self.register_theme(TextAreaTheme(name, cursor_line_style=cursor_line))
        self.theme = name
        self._strips.clear()

    def on_resize(self) -> None:
        self.call_after_refresh(self.scroll_cursor_visible)

    def validate_virtual_size(self, size: Size) -> Size:
        """Round the width up. Otherwise each key in the longest line would lay out the whole screen."""
        return Size(math.ceil(size.width / _WIDTH_STEP) * _WIDTH_STEP, size.height)

    def scroll_cursor_visible(self, center: bool = False, animate: bool = False) -> Offset:
        """Center only the line. Textual would also center the column, and hide the start of all lines."""
        before = self.scroll_offset
        if center:
            super().scroll_cursor_visible(center=True)
            self.scroll_to(x=0, animate=False, force=True, immediate=True)
        super().scroll_cursor_visible(animate=animate)
        return self.scroll_offset - before

    def on_key(self, event: events.Key) -> None:
        if event.key in ("up", "down") and len(self.completions) > 1:
            self._is_choosing = True
            offset = 1 if event.key == "down" else -1
            self._choose((self.completion_index + offset) % len(self.completions))
        elif event.character == "}" and not self.read_only and self._is_on_blank_line:
            row = self.cursor_location[0]
            self._replace_rest(0, lines.closing_indentation(self.document.lines[:row]) + "}")
        else:
            return
        event.stop()
        event.prevent_default()

    # Editing

    @property
    def _is_on_blank_line(self) -> bool:
        return self.selection.is_empty and not self.document[self.cursor_location[0]].strip()

    @property
    def _step(self) -> str:
        return lines.indent_step(self.document.lines)

    def _replace_at_once(self, text: str, start: Location, end: Location) -> None:
        """Make an edit that is one step for undo."""
        self.history.checkpoint()
        self.replace(text, start, end, maintain_selection_offset=False)
        self.history.checkpoint()

    def _replace_rest(self, column: int, text: str) -> None:
        row = self.cursor_location[0]
        self._replace_at_once(text, (row, column), (row, len(self.document[row])))

    def replace_text(self, text: str) -> None:
        """Replace the whole text in one step. The view stays, and so does the cursor on a line that is not changed."""
        old = self.document.lines
        new = Document(text).lines
        if new == old:
            return
        head, tail = lines.common_ends(old, new)
        head = min(head, len(old) - 1, len(new) - 1)
        tail = min(tail, len(old) - head - 1, len(new) - head - 1)  # at least one line replaces at least one line
        last = len(old) - tail - 1
        row, column = self.cursor_location
        if row >= last:
            row = max(head, row + len(new) - len(old)) if row > last else min(row, len(new) - tail - 1)
        top = self.scroll_y
        self._replace_at_once("\n".join(new[head : len(new) - tail]), (head, 0), (last, len(old[last])))
        self.scroll_to(y=top, animate=False, immediate=True)
        self.move_cursor(self.clamp_visitable((row, column)))
        self.close_completions()

    def _change_lines(self, change: Callable[[Sequence[str]], Sequence[str]]) -> None:
        """Change the selected lines, or the cursor line, and keep the selection on the same text."""
        selection = self.selection
        (first, _), (last, end_column) = sorted(selection)
        if last > first and end_column == 0:
            last -= 1
        old = self.document.lines[first : last + 1]
        new = change(old)
        if self.read_only or new == old:
            return

        def moved(location: Location) -> Location:
            row, column = location
            if row > last or (column == 0 and not selection.is_empty):
                return location
            return row, max(0, column + len(new[row - first]) - len(old[row - first]))

        self._replace_at_once("\n".join(new), (first, 0), (last, len(old[-1])))
        self.selection = Selection(moved(selection.start), moved(selection.end))
        self.close_completions()

    def indent(self) -> None:
        """Insert the chosen completion, or indent the selected lines, or else insert one level of indentation."""
        if self.read_only:
            return
        if not self.selection.is_empty:
            self._change_lines(lambda old: lines.indented(old, self._step))
            return
        if not self.completions:
            self.update_suggestion()
        if self.completions:
            self.accept_completion(self.completion_index)
        else:
            self._replace_at_once(self._step, *self.selection)

    def unindent(self) -> None:
        self._change_lines(lambda old: lines.unindented(old, self._step))

    def toggle_comments(self) -> None:
        self._change_lines(lines.with_comments_toggled)

    def action_new_line(self) -> None:
        """Start an indented line, or accept a word that was chosen in the list."""
        if self.read_only:
            return
        if self._is_choosing and self.completions:
            self.accept_completion(self.completion_index)
            return
        start, end = sorted(self.selection)
        indentation = lines.indentation_after(self.document[start[0]][: start[1]], self._step)
        rest = self.document[end[0]][end[1] :]
        if rest.strip() == "}":
            indentation = lines.closing_indentation(
                [*self.document.lines[: start[0]], self.document[start[0]][: start[1]]]
            )
        if self._is_on_blank_line:
            start = (start[0], 0)  # leave no spaces behind
        elif start[1] == 0:
            self._replace_at_once("\n", start, end)  # the line moves down as it is
            return
        self._replace_at_once(f"\n{indentation}", start, (end[0], end[1] + len(lines.indentation_of(rest))))
        self.close_completions()

    def action_edge(self, end: bool) -> None:
        """Move the cursor to the first or the last character."""
        self.move_cursor(self.document.end if end else (0, 0))

    def undo(self) -> None:
        super().undo()
        self.close_completions()

    def redo(self) -> None:
        super().redo()
        self.close_completions()

    # Search

    def set_search(self, text: str) -> None:
        """Highlight all matches of a text, ignoring case."""
        self.search_text = text
        self._redraw_lines()

    @property
    def _pattern(self) -> re.Pattern[str]:
        return re.compile(re.escape(self.search_text), re.IGNORECASE)

    @property
    def matches(self) -> list[Location]:
        """The row and column of each match."""
        if not self.search_text:
            return []
        find = self._pattern.finditer
        return [(row, match.start()) for row, line in enumerate(self.document.lines) for match in find(line)]

    def go_to_match(self, direction: int) -> None:
        """Go to the next (1) or previous (-1) match, wrapping around. With 0, a match at the cursor counts as next."""
        matches = self.matches
        if not matches:
            return
        index = bisect_left(matches, self.cursor_location)
        if direction < 0 or self.cursor_location in matches:
            index += direction
        self.move_cursor(matches[index % len(matches)], center=True)

    def replace_match(self, text: str) -> None:
        """Replace the match at the cursor, if there is one, and go to the next match."""
        row, column = self.cursor_location
        if (row, column) in self.matches:
            self._replace_at_once(text, (row, column), (row, column + len(self.search_text)))
        self.go_to_match(0)

    def replace_matches(self, text: str) -> int:
        """Replace all matches in one step, and return their number."""
        replaced, number = self._pattern.subn(lambda _: text, self.text)
        self.replace_text(replaced)
        return number

    # Completion

    def update_suggestion(self) -> None:
        """List the completions of the word that is being typed. Textual calls this after each edit."""
        row, column = self.cursor_location
        line = self.document[row]
        if line.strip() and column == len(line):
            self._list_completions(is_requested=False)
        else:
            self.close_completions()

    def request_completions(self) -> None:
        """List the completions, also on an empty line and for a value that is already there."""
        self._list_completions(is_requested=True)

    def _list_completions(self, *, is_requested: bool) -> None:
        if not self.has_focus or self.read_only:
            return
        self._listed_at = self.cursor_location
        row = self.cursor_location[0]
        document = parse(self.text.encode("utf-8", "replace"))
        self.completions = completions(
            document, row + 1, self.document[row], self.target_release, self.known_values, is_requested=is_requested
        )
        self._is_choosing = is_requested
        self._choose(0)

    def _choose(self, index: int) -> None:
        self.completion_index = index
        self.call_later(self._changed)

    def accept_completion(self, index: int) -> None:
        completion = self.completions[index]
        self._replace_rest(completion.start, completion.text)

    def close_completions(self) -> None:
        if self.completions:
            self.completions = ()
            self._choose(0)

    def on_text_area_selection_changed(self) -> None:
        if self.cursor_location != self._listed_at or not self.selection.is_empty:
            self.close_completions()
        self._changed()

    def on_text_area_changed(self) -> None:
        self._changed()

    def on_blur(self) -> None:
        self.close_completions()

    def on_mouse_scroll_down(self) -> None:
        self.close_completions()

    def on_mouse_scroll_up(self) -> None:
        self.close_completions()

    # Rendering

    def set_marks(self, diagnostics: Sequence[Diagnostic], changes: Mapping[int, str]) -> None:
        """Mark the text that the diagnostics refer to. `changes` has a sign for each changed row."""
        by_row: dict[int, list[Diagnostic]] = {}
        for diagnostic in diagnostics:
            by_row.setdefault(diagnostic.line - 1, []).append(diagnostic)
        if (by_row, changes) != (self._diagnostics, self._changes):
            self._diagnostics = by_row
            self._changes = changes
            self._redraw_lines()

    def notify_style_update(self) -> None:
        self._strips.clear()
        super().notify_style_update()

    def _redraw_lines(self) -> None:
        super().notify_style_update()  # clears Textual's line cache, which does not track the highlights
        self.refresh()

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
        for diagnostic in self._diagnostics.get(line_index, ()):
            start = diagnostic.column - 1 if diagnostic.length else 0
            if diagnostic.severity is not Severity.INFO:
                style = Style(color=styles[GLYPHS[diagnostic.severity][1]].color, underline=True)
                line.stylize(style, start, start + diagnostic.length if diagnostic.length else len(plain))
        if self.search_text:
            for match in self._pattern.finditer(plain):
                is_current = (line_index, match.start()) == self.cursor_location
                line.stylize(Style(reverse=True, bold=is_current, underline=is_current), *match.span())
        return line

    def render_line(self, y: int) -> Strip:
        """Textual renders every line again after an edit, so keep the lines that the cursor does not affect."""
        scroll = self.scroll_offset
        row = y + scroll.y
        bracket = self.matching_bracket_location
        if row >= self.document.line_count or self.selection.contains_line(row) or (bracket and bracket[0] == row):
            return self._render_with_signs(y, row)
        marks = (self._diagnostics.get(row), self._changes.get(row), self.search_text)
        inputs = (self.document[row], marks, scroll.x, self.size.width, self.gutter_width)
        if row not in self._strips or self._strips[row][0] != inputs:
            self._strips[row] = (inputs, self._render_with_signs(y, row))
        return self._strips[row][1]

    def _render_with_signs(self, y: int, row: int) -> Strip:
        """Add two signs between the line number and the text: the worst diagnostic, and how the line has changed."""
        strip = super().render_line(y)
        if found := self._diagnostics.get(row):
            worst = min(found, key=lambda diagnostic: diagnostic.severity.rank)
            strip = self._with_sign(strip, self.gutter_width - 2, GLYPHS[worst.severity])
        if row in self._changes:
            strip = self._with_sign(strip, self.gutter_width - 1, (self._changes[row], "accent"))
        return strip

    def _with_sign(self, strip: Strip, column: int, sign: Piece) -> Strip:
        glyph, name = sign
        style = self.style_context.palette.styles[name]
        replaced = next(iter(strip.crop(column, column + 1)), Segment(" "))
        sign_style = (replaced.style or Style()) + Style(color=style.color, dim=style.dim)
        cell = Strip([Segment(self.style_context.transliterate(glyph), sign_style)], 1)
        return Strip.join([strip.crop(0, column), cell, strip.crop(column + 1)])
