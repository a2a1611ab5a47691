"""The panels beside the text: the effect, the problems, and the help for an option."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from textual import events
from textual.containers import Vertical
from textual.geometry import Size
from textual.message import Message
from textual.widget import Widget

from corotui.conf.diagnostic import Diagnostic
from corotui.console.controls import BORDERS, KeyButtons, Panel
from corotui.console.keys import KeyBinding
from corotui.console.terminal.app import ConsolePart
from corotui.console.widgets import RowList
from corotui.views.configuration import PanelText
from corotui.views.layout import StyledLine

_MIN_BESIDE = 64  # cells of the page from which the panels are beside the text
_MIN_ALL = 14  # lines of the page from which all three panels are shown
_MIN_BELOW = 7  # lines of a narrow page from which the problems are below the text
_LEAST = (3, 3, 2)  # lines that the effect, the problems and the help keep
_BUTTON_MARGINS = 8  # cells of the fix button beside its label


def side_size(page: Size) -> Size:
    """Return the size of all panels together. It depends only on the page, so the text never changes its size."""
    if page.width >= _MIN_BESIDE:
        return Size(page.width * 43 // 100, page.height)
    return Size(page.width, max(BORDERS + 1, page.height // 3) if page.height >= _MIN_BELOW else 0)


def typing_lines(size: Size, *, has_problems: bool) -> list[int]:
    """Return the lines that the panels want while the operator types.

    They do not depend on the texts. Borders that move with every key would distract, and each move needs a layout.
    """
    return [12, 8 if has_problems else 1, min(10, (size.height - 3 * BORDERS) // 2)]


def problem_room(size: Size, wanted: Sequence[int]) -> int:
    """Return the lines that the problems can have above their button without taking any from the other panels."""
    return size.height - 3 * BORDERS - wanted[0] - wanted[2] - 1


def is_crowded(size: Size, wanted: Sequence[int]) -> bool:
    """True if the problems do not fit, even if the other panels have only their least lines."""
    return wanted[1] > problem_room(size, [min(wanted[0], _LEAST[0]), 0, min(wanted[2], _LEAST[2])]) + 1


def fix_label_width(size: Size) -> int:
    return size.width - BORDERS - _BUTTON_MARGINS


def share_lines(total: int, wanted: Sequence[int], order: Sequence[int]) -> list[int]:
    """Return the lines of the effect, the problems and the help. `order` has their indexes by importance."""
    lines = [min(pair) for pair in zip(wanted, _LEAST, strict=True)]
    for index in order:
        lines[index] += min(wanted[index] - lines[index], total - sum(lines))
    lines[1] += total - sum(lines)
    return lines


def _low_page_heights(total: int, wanted: Sequence[int]) -> list[int]:
    """Return the heights of the panels if not all fit. The effect has what the problems leave."""
    effect = min(total - wanted[1] - 2 * BORDERS, wanted[0])
    if effect < _LEAST[0]:
        return [0, max(1, total), 0]
    return [effect + BORDERS, total - effect - BORDERS, 0]


class ProblemList(RowList):
    """A click does not take the focus from the text. Without problems, the arrow keys move through the text."""

    FOCUS_ON_CLICK = False
    is_ranked = True

    class Clicked(Message):
        """The message that is posted when the operator clicks a problem."""

        def __init__(self, diagnostic: Diagnostic) -> None:
            super().__init__()
            self.diagnostic = diagnostic

    class Browsed(Message):
        """The message that asks to move the text's cursor by some lines."""

        def __init__(self, offset: int) -> None:
            super().__init__()
            self.offset = offset

    async def on_click(self, event: events.Click) -> None:
        event.prevent_default()
        number = event.y + self.scroll_offset.y
        if number < len(self.rows) and isinstance(about := self.rows[number].about, Diagnostic):
            self.post_message(self.Clicked(about))

    def action_move(self, offset: int) -> None:
        if self.selected is None:
            self.post_message(self.Browsed(offset))
        else:
            super().action_move(offset)

    def action_page(self, pages: int) -> None:
        self.post_message(self.Browsed(pages * max(1, self.app.size.height // 2)))


class SidePanels(ConsolePart, Vertical):
    """Shares its lines among the panels. The focused one gets all that it needs, and each can be scrolled."""

    def __init__(self, press: Callable[[str], object]) -> None:
        """`press` is called with the key of the fix button."""
        self.problems = ProblemList()
        self._lists = (RowList(), self.problems, RowList())
        self._fix_button = KeyButtons(press)
        self._panels = (Panel(self._lists[0]), Panel(self.problems, self._fix_button), Panel(self._lists[2]))
        super().__init__(*self._panels)

    @property
    def focus_order(self) -> Sequence[Widget]:
        return [self._lists[index] for index in (1, 2, 0) if self._panels[index].display]

    def show(
        self, size: Size, texts: Sequence[PanelText], wanted: Sequence[int], fix: KeyBinding | None, *, help_first: bool
    ) -> None:
        """Show the effect, the problems and the help. A panel that has 0 `wanted` lines is hidden.

        `fix` becomes a button below the problems.
        """
        self.styles.width = size.width
        self.styles.height = size.height
        if size.height < _MIN_ALL:
            heights = _low_page_heights(size.height, wanted)
        else:
            order = [2, 1, 0] if help_first else [1, 2, 0]
            focused = [index for index in (0, 2) if self._lists[index].has_focus]
            shown = sum(number > 0 for number in wanted)
            lines = share_lines(size.height - shown * BORDERS, wanted, focused + order)
            heights = [number + BORDERS if number else 0 for number in lines]
        for panel, row_list, text, height in zip(self._panels, self._lists, texts, heights, strict=True):
            panel.set_height(height)
            if row_list.has_focus and not height:
                self.problems.focus()
            panel.show_title(text.title.truncate(size.width - 6), text.note.truncate(size.width - 6))
            if row_list.scroll_y and row_list is not self.problems and row_list.rows != text.rows:
                row_list.show_from(0)
            row_list.set_rows(text.rows)
        self.problems.styles.max_height = len(texts[1].rows) if fix else size.height  # the button follows the last row
        self._fix_button.display = fix is not None and heights[1] > BORDERS + 1
        if fix is not None:
            label = StyledLine(fix.label).truncate(fix_label_width(size)).plain
            self._fix_button.show_buttons([replace(fix, label=label)])
