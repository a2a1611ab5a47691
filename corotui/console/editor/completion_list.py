"""The list of completions, which opens over the text at the cursor."""

from rich.cells import cell_len
from textual.geometry import Region
from textual.widgets import OptionList

from corotui.console.controls import BORDERS
from corotui.console.dialogs.picking import PickList
from corotui.console.editor.text_area import Editor
from corotui.views.layout import Row, StyledLine, faint

_MAX_HEIGHT = 8  # entries
_MARGINS = 3  # cells for the cursor, a gap and the scrollbar


class CompletionList(PickList, can_focus=False):
    """Shows the editor's completions. The editor keeps the focus and handles the keys."""

    DEFAULT_CSS = """
    CompletionList {
        display: none; position: absolute; overlay: screen; overflow: hidden auto; text-wrap: nowrap;
        border: $frame $primary; background: $background; color: $foreground;
    }
    """

    def __init__(self, editor: Editor) -> None:
        super().__init__()
        self._editor = editor

    def update_list(self, page: Region, text_width: int) -> None:
        """Show the list below the word at the cursor, or above it if `page` has more room there.

        The list moves to the left rather than cover the panels beside the text.
        """
        editor = self._editor
        cursor = editor.cursor_screen_offset
        below = page.bottom - cursor.y - 1
        above = cursor.y - page.y
        wanted = min(len(editor.completions), _MAX_HEIGHT) + BORDERS
        height = min(wanted, max(below, above))
        self.display = height > BORDERS
        if not self.display:
            return
        word_width = max(StyledLine(completion.word).width for completion in editor.completions)
        rows = []
        for index, completion in enumerate(editor.completions):
            note = faint(f"  {completion.note}" if completion.note else "")
            rows.append(Row(StyledLine(StyledLine(completion.word).pad(word_width), note), index))
        self.set_rows(rows)
        self.select(editor.completion_index)
        width = min(page.width, max(row.line.width for row in rows) + _MARGINS + BORDERS)
        x = cursor.x - self._typed_width - 2  # the border and the list's cursor are left of the word
        y = cursor.y + 1 if height <= below else cursor.y - height
        self.styles.width = width
        self.styles.height = height
        self.styles.offset = (max(0, min(x - page.x, text_width - width)), y - page.y)

    @property
    def _typed_width(self) -> int:
        editor = self._editor
        row, column = editor.cursor_location
        return cell_len(editor.document[row][editor.completions[0].start : column].lstrip())

    def on_option_list_option_selected(self, event: OptionList.OptionSelected) -> None:
        if event.option_index < len(self._editor.completions):
            self._editor.accept_completion(event.option_index)
