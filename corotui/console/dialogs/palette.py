"""The command palette that Ctrl+P opens."""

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

_ROWS = 8  # visible matches; the dialog keeps a fixed height


class PaletteDialog(Dialog[None]):
    """A search dialog. The arrow keys select a match, and Enter runs it."""

    AUTO_FOCUS = "Input"

    def __init__(
        self,
        entries: Sequence[Entry],
        hint: str = "a screen, command, node, service, finding, option or term",
        *,
        heading: str = "Search",
    ) -> None:
        """Create the palette. `hint` is the placeholder text of the search field."""
        super().__init__(heading, {"esc": "back", "enter": "select"})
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
        rows = rows or context.note("No matches.")
        return [*rows, *[BLANK_ROW] * (_ROWS - len(rows))]

    def fields(self) -> Sequence[Widget]:
        return [FormFields({"find": self._hint}, {})]

    def on_input_changed(self, event: Input.Changed) -> None:
        self._found = search(self._entries, event.value)
        self._index = 0
        self.update_content()

    def action_scroll_body(self, lines: int) -> None:
        """Move the selection. Bound to the arrow and page keys."""
        self._index = max(0, min(self._index + lines, len(self._found) - 1))
        self.update_content()

    def choose(self, key: str) -> None:
        if key == "esc":
            self.answer(None)
        elif self._found:
            self.answer(None)
            self._found[self._index].run()
