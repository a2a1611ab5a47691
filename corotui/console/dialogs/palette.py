"""The command palette that Ctrl+P opens."""

from __future__ import annotations

from collections.abc import Sequence

from textual.widget import Widget
from textual.widgets import Input

from corotui.console.dialogs.base import Dialog
from corotui.console.render.layout import (
    BLANK_ROW,
    RenderContext,
    Row,
    StyledLine,
    faint,
    mark,
    spread,
)
from corotui.console.search import Entry, search
from corotui.console.widgets import FormFields

_ROWS = 8  # matches that are seen at once; the dialog keeps its height whatever is typed


class PaletteDialog(Dialog[None]):
    """Arrows choose a match, Enter closes the dialog and does it."""

    AUTO_FOCUS = "Input"

    def __init__(
        self, entries: Sequence[Entry], hint: str = "a step, a command, a node, a finding, an option or a word"
    ) -> None:
        """`hint`: what can be found."""
        super().__init__("Go to, do or explain", {"esc": "back", "enter": "take it"})
        self._hint = hint
        self._entries = entries
        self._found: Sequence[Entry] = entries
        self._index = 0

    def body(self, context: RenderContext) -> Sequence[Row]:
        first = max(0, self._index - _ROWS + 1)
        rows = []
        for number, entry in enumerate(self._found[first : first + _ROWS], first):
            text = StyledLine(mark("running"), (entry.text, "strong")) if number == self._index else f"  {entry.text}"
            rows.append(Row(spread(text, faint(entry.kind), context.width)))
        rows = rows or context.note("Nothing is called so.")
        return [*rows, *[BLANK_ROW] * (_ROWS - len(rows))]

    def fields(self) -> Sequence[Widget]:
        return [FormFields({"find": self._hint}, {})]

    def on_input_changed(self, event: Input.Changed) -> None:
        self._found = search(self._entries, event.value)
        self._index = 0
        self.update_content()

    def action_scroll_body(self, lines: int) -> None:
        """Arrows and page keys: choose another match."""
        self._index = max(0, min(self._index + lines, len(self._found) - 1))
        self.update_content()

    def choose(self, key: str) -> None:
        if key == "esc":
            self.answer(None)
        elif self._found:
            self.answer(None)
            self._found[self._index].run()
