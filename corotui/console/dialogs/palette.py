"""The command palette that Ctrl+P opens, and other lists that can be searched."""

from collections.abc import Sequence

from textual.widget import Widget
from textual.widgets import Input

from corotui.console.dialogs.fields import FormFields
from corotui.console.dialogs.picking import PickDialog
from corotui.console.search import Entry, search
from corotui.views.layout import RenderContext, Row, StyledLine, faint, spread

_MAX_HEIGHT = 12  # lines of the list
_MAX_LISTED = 80  # Textual measures every entry, after each typed letter
_FIELD_HEIGHT = 2  # with the line below it


class PaletteDialog(PickDialog[None]):
    """A search dialog. The arrow keys select a match, and Enter or a click runs it.

    Textual's `CommandPalette` searches in the background, so an Enter that is typed ahead would miss its match.
    """

    AUTO_FOCUS = "Input"

    def __init__(
        self,
        entries: Sequence[Entry],
        hint: str = "a screen, command, node, service, finding, option or term",
        *,
        heading: str = "Search",
    ) -> None:
        """Create the palette. `hint` is the placeholder text of the search field."""
        super().__init__(heading)
        self._hint = hint
        self._entries = entries
        self._found = entries
        self._typed = ""
        self.pick_list.can_focus = False

    def find(self, typed: str) -> Sequence[Entry]:
        """Return the matches, best first."""
        return search(self._entries, typed)

    def run(self, entry: Entry) -> None:
        self.answer(None)
        entry.run()

    def fields(self) -> Sequence[Widget]:
        return [FormFields({"find": self._hint}, {}), self.pick_list]

    def entries(self, context: RenderContext) -> Sequence[Row]:
        rows = []
        for number, entry in enumerate(self._found[:_MAX_LISTED]):
            line = spread(_mark_match(entry.text, self._typed), faint(entry.kind), context.width)
            rows.append(Row(line, number))
        if len(self._found) > _MAX_LISTED:
            rows += context.note(f"{len(self._found) - _MAX_LISTED} more. Type to find them.")
        return rows or context.note("No matches.")

    def list_height(self, room: int) -> int:
        """The height does not depend on the matches, so that the field stays in its place."""
        return min(len(self._entries), _MAX_HEIGHT, room - _FIELD_HEIGHT)

    def on_input_changed(self, event: Input.Changed) -> None:
        self._typed = event.value.strip()
        self._found = self.find(self._typed)
        self.update_content()
        self.pick_list.select(0)

    def choose(self, key: str) -> None:
        if key == "esc":
            self.answer(None)
        elif isinstance(number := self.pick_list.selected, int):
            self.run(self._found[number])


def _mark_match(text: str, typed: str) -> StyledLine:
    shown = StyledLine(text).plain  # a secret must be redacted before the text is split
    start = shown.lower().find(typed.lower())
    if not typed or start < 0:
        return StyledLine(text)
    end = start + len(typed)
    return StyledLine(shown[:start], (shown[start:end], "key"), shown[end:])
