"""Dialogs in which the operator chooses one entry of a list, with the keys or with a click."""

from collections.abc import Sequence
from typing import ClassVar

from textual import events
from textual.binding import Binding, BindingType
from textual.strip import Strip
from textual.widget import Widget
from textual.widgets import OptionList
from textual.widgets.option_list import Option

from corotui.console.controls import Buttons
from corotui.console.dialogs.base import Dialog
from corotui.console.terminal.app import ConsolePart
from corotui.views.layout import RenderContext, Row, StyledLine


class PickList(ConsolePart, OptionList, inherit_css=False, inherit_bindings=False):
    """A list with one line for each entry. Its dialog handles the keys, because a field may have the focus."""

    COMPONENT_CLASSES: ClassVar[set[str]] = OptionList.COMPONENT_CLASSES

    def __init__(self) -> None:
        super().__init__(markup=False)
        self.rows: Sequence[Row] = ()
        """The entries. A row without a subject is a heading."""

    @property
    def selected(self) -> object:
        """The subject of the entry under the cursor, or None if there are no entries."""
        return None if self.highlighted is None else self.rows[self.highlighted].about

    def set_rows(self, rows: Sequence[Row]) -> None:
        """Replace the entries. The cursor stays on its subject, or else goes to the first entry."""
        if rows == self.rows:
            return
        selected = self.selected
        self.rows = rows
        self.set_options(map(self._make_option, rows))
        self.select(selected)

    def _make_option(self, row: Row) -> Option:
        content = self.style_context.to_content(StyledLine(" ", row.line), is_transparent=True)
        return Option(content, disabled=row.about is None)

    @property
    def _entries(self) -> list[int]:
        return [index for index, row in enumerate(self.rows) if row.about is not None]

    def select(self, about: object) -> None:
        """Move the cursor to the entry with this subject, or else to the first one."""
        entries = self._entries
        matches = [index for index in entries if self.rows[index].about == about]
        self.highlighted = next(iter(matches or entries), None)

    def move(self, offset: int) -> None:
        """Move the cursor by some entries. Unlike Textual's actions, it stops at the ends."""
        if self.highlighted is None:
            return
        entries = self._entries
        place = max(0, min(entries.index(self.highlighted) + offset, len(entries) - 1))
        self.highlighted = entries[place]
        if place == 0:
            self.scroll_to(y=0, animate=False, immediate=True)  # show the heading too
        elif place == len(entries) - 1:
            self.scroll_to(y=self.max_scroll_y, animate=False, immediate=True)  # and a closing note

    def render_line(self, y: int) -> Strip:
        index = self.scroll_offset.y + y
        if index != self.highlighted:
            return super().render_line(y)
        strip = self.style_context.to_cursor_strip(self.rows[index].line, self.scrollable_content_region.width)
        return strip.apply_meta({"option": index})


class PickDialog[T](Dialog[T]):
    """A dialog with a `PickList` below its body. Enter and a click on an entry choose the "enter" button."""

    AUTO_FOCUS = "PickList"
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("home,g", "edge(-1)", show=False),
        Binding("end,G", "edge(1)", show=False),
    ]

    max_width = 76

    def __init__(
        self, heading: str, *, back: str = "back", button: str = "select", others: Buttons = frozendict()
    ) -> None:
        super().__init__(heading, {"esc": back, **others, "enter": button})
        self.pick_list = PickList()

    def entries(self, context: RenderContext) -> Sequence[Row]:
        """Return the rows of the list."""
        raise NotImplementedError

    def fields(self) -> Sequence[Widget]:
        return [self.pick_list]

    def list_height(self, room: int) -> int:
        """Return the lines of the list, if the screen has `room` for the list and the other fields."""
        return min(len(self.pick_list.rows), room)

    def update_content(self) -> None:
        super().update_content()
        self.pick_list.set_rows(self.entries(self.body_context))
        self.pick_list.styles.height = max(1, self.list_height(self.inner_height - len(self.rows.rows)))

    def action_scroll_body(self, lines: int) -> None:
        """Move the cursor. Bound to the arrow and page keys."""
        if self.accepts_keys:
            self.pick_list.move(lines)

    def action_edge(self, direction: int) -> None:
        self.action_scroll_body(direction * self.pick_list.option_count)

    def on_key(self, event: events.Key) -> None:
        if event.key == "enter" and self.pick_list.has_focus:
            event.stop()
            event.prevent_default()
            self.choose("enter")

    def on_option_list_option_selected(self) -> None:
        self.choose("enter")

    def on_click(self, event: events.Click) -> None:
        """A click beside the dialog closes it, unless it belongs to the double click that has opened it."""
        if event.chain == 1 and not self._sheet.region.contains_point(event.screen_offset):
            self.action_decline()


class ChoiceDialog(PickDialog[str | None]):
    """Returns one of the values of a field, or None."""

    max_width = 50

    def __init__(self, heading: str, choices: Sequence[str], current: str) -> None:
        super().__init__(heading)
        self._choices = choices
        self._current = current

    def entries(self, context: RenderContext) -> Sequence[Row]:
        return [Row(StyledLine(choice or ("not set", "context")), choice) for choice in self._choices]

    def on_mount(self) -> None:
        self.update_content()
        self.pick_list.select(self._current)

    def choose(self, key: str) -> None:
        self.answer(str(self.pick_list.selected) if key == "enter" else None)
