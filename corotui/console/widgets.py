"""The widgets: lines, keys and buttons, lists of rows with a cursor, and where the operator types."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import groupby
from operator import attrgetter
from typing import ClassVar, NamedTuple

from textual import events
from textual.actions import SkipAction
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Horizontal, Vertical
from textual.geometry import Size
from textual.message import Message
from textual.reactive import Reactive, reactive
from textual.scroll_view import ScrollView
from textual.strip import Strip
from textual.suggester import SuggestFromList
from textual.widget import Widget
from textual.widgets import Input

from corotui.console.keys import KeyBinding, choose_hints
from corotui.console.render.layout import BLANK, EMPTY_LINE, Piece, Row, StyledLine, faint, mark
from corotui.console.terminal.app import ConsolePart


class StatusLine(ConsolePart, Widget):
    """Shows a line."""

    DEFAULT_CSS = "StatusLine { height: 1; width: 1fr; }"

    def __init__(self, line: StyledLine = EMPTY_LINE) -> None:
        super().__init__()
        self.line = line
        """The line that is shown."""

    def show(self, line: StyledLine) -> None:
        """Replaces the line."""
        if line != self.line:
            self.line = line
            self.refresh()

    def render_line(self, y: int) -> Strip:
        return self.style_context.to_strip(self.line if y == 0 else EMPTY_LINE, self.size.width)


class HorizontalRule(StatusLine):
    """A rule over the whole width."""

    def render_line(self, y: int) -> Strip:
        width = self.size.width
        return self.style_context.to_strip(self.style_context.render_context(width).rule(), width)


class ClickableLine(ConsolePart, Widget):
    """Shows texts side by side. A click on one runs its action."""

    DEFAULT_CSS = "ClickableLine { height: 1; width: 1fr; }"

    _parts: Sequence[tuple[str, StyledLine]] = ()

    def show_parts(self, parts: Sequence[tuple[str, StyledLine]]) -> None:
        """Replaces the texts. Each has the action before it, in Textual's words; "" for none."""
        if parts != self._parts:
            self._parts = parts
            self.refresh()

    def render_line(self, y: int) -> Strip:
        style = self.style_context
        width = self.size.width
        strips = [style.to_strip(EMPTY_LINE, 1)]
        for action, text in self._parts:
            strip = style.to_strip(text, text.width)
            strips.append(strip.apply_meta({"@click": action}) if action else strip)
        return Strip.join([*strips, style.to_strip(EMPTY_LINE, width)]).crop(0, width)


class KeyHints(ClickableLine):
    """Shows as many keys as fit. A click is the same as the key: the screen's action `click_key`."""

    def set_keys(self, keys: Sequence[KeyBinding], always: Sequence[KeyBinding]) -> None:
        """Replaces the keys, the most important first. Those of `always` stand at the end of the line."""
        parts: list[tuple[str, StyledLine]] = []
        for key, text in choose_hints(keys, always, self.app.size.width, ascii=self.style_context.ascii):
            parts += (f"screen.click_key({key!r})", text), ("", StyledLine("   "))
        self.show_parts(parts)


_MAX_LINES = 6  # lines of a message that are shown


class MessageBar(ConsolePart, Widget):
    """Shows a sentence."""

    DEFAULT_CSS = "MessageBar { height: auto; }"

    message: Reactive[str] = reactive("", layout=True)
    """A sentence until the next key; "" for none."""
    failure: Reactive[str] = reactive("", layout=True)
    """What is shown while there is no message, usually the last failure."""

    @property
    def text(self) -> str:
        """The sentence that is shown, "" for none."""
        return self.message or self.failure

    def _lines(self, width: int) -> list[StyledLine]:
        prefix = StyledLine(" ") if self.message else StyledLine(" ", mark("needs"))
        return prefix.wrap(self.text, max(8, width - 1))[:_MAX_LINES]

    def get_content_height(self, container: Size, viewport: Size, width: int) -> int:
        return len(self._lines(width)) if self.text else 0

    def render_line(self, y: int) -> Strip:
        lines = self._lines(self.size.width)
        width = self.size.width
        line = lines[y] if y < len(lines) else EMPTY_LINE  # a new text may be shorter than the layout
        return self.style_context.to_strip(line, width)


Buttons = Mapping[str, str]
"""The answers of a dialog, the harmless one first: the key that chooses one -> what it means, in a few words."""
_STEPS = {"left": -1, "h": -1, "shift+tab": -1, "right": 1, "l": 1, "tab": 1}
"""Key that selects another button -> how many buttons further."""


class ButtonRow(ClickableLine, can_focus=True):
    """The first button is selected at first. Arrows select, Enter chooses."""

    def __init__(self, buttons: Buttons, choose: Callable[[str], None]) -> None:
        """`choose` gets the key of the button that was chosen."""
        super().__init__()
        self._buttons = buttons
        self._keys = deque(buttons)  # the selected one first
        self._choose = choose

    def watch_has_focus(self, _has_focus: bool) -> None:
        self._update_line()

    def on_mount(self) -> None:
        self._update_line()

    def on_key(self, event: events.Key) -> None:
        if event.key == "enter":
            self._choose(self._keys[0])
        elif event.key in self._keys:
            self._choose(event.key)
        elif event.key in _STEPS:
            self._keys.rotate(-_STEPS[event.key])
            self._update_line()
        else:
            return
        event.stop()
        event.prevent_default()

    def action_choose(self, key: str) -> None:
        """A click on a button."""
        self._choose(key)

    def _update_line(self) -> None:
        parts = []
        for key, label in self._buttons.items():
            text = StyledLine((key, "key"), f" {label}")
            if key == self._keys[0] and self.has_focus:
                line = StyledLine(("[", "accent"), text.styled("strong"), ("]", "accent"), "  ")
            else:
                line = StyledLine(" ", text, "   ")
            parts.append((f"choose({key!r})", line))
        self.show_parts(parts)


# Lists


class RowItem(NamedTuple):
    """Neighbouring rows about the same thing, between which the cursor does not stop."""

    about: object
    """What the rows tell of."""
    start: int
    """Number of the first row, from 0."""
    end: int
    """Number of the row after the last."""


def group_rows(rows: Sequence[Row]) -> list[RowItem]:
    """Returns the items among rows, in order."""
    items = []
    end = 0
    for about, group in groupby(rows, attrgetter("about")):
        start = end
        end = end + len(list(group))
        if about is not None:
            items.append(RowItem(about, start, end))
    return items


def filter_rows(rows: Sequence[Row], filter_text: str) -> list[Row]:
    """Returns the items that contain the text in any of their rows, or do not, for "!text"; and all rows of no item."""
    inverse = filter_text.startswith("!")
    text = filter_text.removeprefix("!").casefold()
    if not text:
        return list(rows)
    hits = {row.about for row in rows if text in row.line.plain.casefold()}
    shown = [row for row in rows if row.about is None or (row.about in hits) is not inverse]
    if all(row.about is None for row in shown):
        shown.append(Row(faint(f"Nothing here contains “{filter_text}”. Esc shows everything.")))
    return shown


class RowList(ConsolePart, ScrollView, can_focus=True, inherit_bindings=False):
    """Shows rows. The first column is for the cursor."""

    DEFAULT_CSS = """
    RowList {
        width: 1fr;
        height: 1fr;
        overflow-x: hidden;
        overflow-y: scroll;
        scrollbar-size-vertical: 1;
    }
    """
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("up,k", "move(-1)", show=False),
        Binding("down,j", "move(1)", show=False),
        Binding("pageup", "page(-1)", show=False),
        Binding("pagedown", "page(1)", show=False),
        Binding("home,g", "edge(-1)", show=False),
        Binding("end,G", "edge(1)", show=False),
    ]

    class Moved(Message):
        """The cursor has moved to another item."""

    follows = False
    """Whether the cursor stays on the last item while rows are added, as in a log."""

    def __init__(self, *, focusable: bool = True) -> None:
        super().__init__()
        self.can_focus = focusable
        self._all_rows: Sequence[Row] = ()
        self._items: Sequence[RowItem] = ()
        self._cursor_index = 0
        self.filter_text = ""
        """The text that items must contain; "" for all, "!text" for those without it."""
        self.rows: Sequence[Row] = ()
        """The rows that are shown, filtered."""

    @property
    def content_width(self) -> int:
        """Cells that a row may take."""
        return max(1, self.scrollable_content_region.width - 1)

    @property
    def selected(self) -> object:
        """What the item under the cursor is about; None if the list is empty."""
        return self._items[self._cursor_index].about if self._cursor_index < len(self._items) else None

    def set_filter(self, filter_text: str) -> None:
        """Shows only items with this text; see `filter_rows`."""
        if filter_text != self.filter_text:
            self.filter_text = filter_text
            self.set_rows(self._all_rows)

    def set_rows(self, rows: Sequence[Row]) -> None:
        """Replaces the rows. The cursor stays on its item, or at its position if the item is gone."""
        before = (self.rows, self.selected)
        was_in_view = bool(self._items) and self._cursor_in_view
        follows = self.follows and (self._cursor_index >= len(self._items) - 1 or not self.has_focus)
        self._all_rows = rows
        self.rows = filter_rows(rows, self.filter_text)
        self._items = group_rows(self.rows)
        last = max(0, len(self._items) - 1)
        if follows:
            self._cursor_index = last
        elif self.selected != before[1]:
            places = (index for index, item in enumerate(self._items) if item.about == before[1])
            self._cursor_index = next(places, min(self._cursor_index, last))
        if (self.rows, self.selected) != before:
            self._resize_contents()
            self.refresh()
            if was_in_view and not self._cursor_in_view:
                self._show_cursor()
        if follows:
            self.scroll_to(y=max(0, len(self.rows) - self.size.height), animate=False, force=True)

    @property
    def _cursor_in_view(self) -> bool:
        """Whether any row of the item under the cursor is seen, if there is one and the list has a height."""
        top = self.scroll_offset.y
        height = self.size.height
        if not (self._items and height):
            return True
        item = self._items[self._cursor_index]
        return item.start < top + height and item.end > top

    def _resize_contents(self) -> None:
        """Tells the scrollbar how many rows there are. The screen need not be laid out for that, as Textual would."""
        size = Size(self.scrollable_content_region.width, len(self.rows))
        self.set_reactive(RowList.virtual_size, size)
        self.vertical_scrollbar.window_virtual_size = size.height
        self.vertical_scrollbar.window_size = self.container_size.height
        self.scroll_y = self.validate_scroll_y(self.scroll_y)

    def show_from(self, row: float) -> None:
        """Scrolls so that this row is the first one, as far as there are rows."""
        self.scroll_to(y=row, animate=False)

    def select(self, about: object) -> None:
        """Moves the cursor to an item, if it is there."""
        for index, item in enumerate(self._items):
            if item.about == about:
                self._move_cursor(index)
                return

    def watch_has_focus(self, _has_focus: bool) -> None:
        self.refresh()

    def action_move(self, offset: int) -> None:
        """Moves the cursor by one item. Scrolls by a line if there are no items or the item is not wholly in view."""
        if not self._items:
            self.show_from(self.scroll_offset.y + offset)
            return
        item = self._items[self._cursor_index]
        top = self.scroll_offset.y
        height = self.size.height
        if offset > 0 and item.end > top + height:
            self.show_from(min(top + height - 1, item.end - height))
        elif offset < 0 and item.start < top:
            self.show_from(max(top - height + 1, item.start))
        elif 0 <= self._cursor_index + offset < len(self._items):
            self._move_cursor(self._cursor_index + offset)
        else:
            self.show_from(top + offset)

    def move_round(self, offset: int) -> None:
        """Moves the cursor by so many items; after the last one comes the first."""
        if self._items:
            self._move_cursor((self._cursor_index + offset) % len(self._items))

    def action_page(self, pages: int) -> None:
        """Scrolls by a page and takes the cursor along, which stays on an item until its end is in view."""
        height = max(1, self.size.height - 1)
        top = self.scroll_offset.y
        edge = top + self.size.height if pages > 0 else top
        self.show_from(top + pages * height)
        if not self._items:
            return
        item = self._items[self._cursor_index]
        if item.start < edge < item.end:
            return
        row = item.start + pages * height
        nearest = min(range(len(self._items)), key=lambda index: abs(self._items[index].start - row))
        if nearest == self._cursor_index:  # the next one is taller than a page
            nearest = min(max(0, nearest + pages), len(self._items) - 1)
        if nearest != self._cursor_index:
            self._move_cursor(nearest)

    def action_edge(self, direction: int) -> None:
        """Goes to the first row, or to the last if `direction` is positive."""
        if self._items:
            self._move_cursor(0 if direction < 0 else len(self._items) - 1)
        self.show_from(0 if direction < 0 else len(self.rows))

    def on_click(self, event: events.Click) -> None:
        y = event.y + self.scroll_offset.y
        for index, item in enumerate(self._items):
            if item.start <= y < item.end:
                self._move_cursor(index)

    def _move_cursor(self, index: int) -> None:
        if index != self._cursor_index:
            for item in (self._items[self._cursor_index], self._items[index]):
                self.refresh_lines(item.start, item.end - item.start)
            self._cursor_index = index
            self.post_message(self.Moved())
        self._show_cursor()

    def _show_cursor(self) -> None:
        """Scrolls until the item under the cursor is seen."""
        item = self._items[self._cursor_index]
        top = self.scroll_offset.y
        height = self.size.height
        if item.start < top:
            # The rows above the first item are its heading: show them, too.
            self.show_from(0 if self._cursor_index == 0 else item.start)
        elif item.end > top + height:
            self.show_from(min(item.start, item.end - height))

    def render_line(self, y: int) -> Strip:
        try:
            return self._render_row(y + self.scroll_offset.y, self.scrollable_content_region.width)
        except Exception as error:  # the rest of the screen is drawn all the same
            if not self.console_app.handle_defect(error):
                raise
            return Strip.blank(self.size.width)

    def _render_row(self, number: int, width: int) -> Strip:
        style = self.style_context
        if number >= len(self.rows):
            return style.to_strip(EMPTY_LINE, width)
        row = self.rows[number]
        unmarked = style.to_strip(row.line, width, first=BLANK)
        if row.about is None or not self.can_focus or row.about != self.selected:
            return unmarked
        bar: Piece = ("▌", "accent") if self.has_focus else BLANK
        unfocused = None if self.follows else style.palette.cursor_elsewhere
        background = style.palette.cursor if self.has_focus else unfocused
        marked = style.to_strip(row.line, width, first=bar, background=background)
        if row.item_width is None:
            return marked
        end = 1 + row.item_width
        return Strip.join([marked.crop(0, end), unmarked.crop(end)])


# What the operator types


def _field(value: str = "", hint: str = "") -> Input:
    is_choice = value in ("yes", "no")  # typing replaces one, and goes on with any other text
    field = Input(value, placeholder=hint, select_on_focus=is_choice)
    field.cursor_blink = False
    return field


class CommandInput(ConsolePart, Horizontal):
    """Shows its prefix and an input field. A filter acts while it is typed, a command when Enter is pressed."""

    DEFAULT_CSS = """
    CommandInput { height: 1; display: none; }
    CommandInput StatusLine { width: 2; }
    CommandInput Input { border: none; height: 1; padding: 0; width: 1fr; background: $background; }
    """
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape,ctrl+c", "close", show=False, priority=True),
        Binding("tab,shift+tab", "complete", show=False),
    ]

    _target: RowList
    _is_filter = False

    def __init__(self, closed: Callable[[str], object] = lambda _: None) -> None:
        """`closed` gets what was typed; "" for a filter, and for a command that was cancelled."""
        super().__init__()
        self._on_closed = closed

    def compose(self) -> ComposeResult:
        yield StatusLine()
        yield _field()

    def open(self, prefix: str, target: RowList, commands: Iterable[str] = ()) -> None:
        """Shows the line and takes the focus, which `target` gets afterwards. `/` filters that list.

        `commands` are suggested while one is typed.
        """
        self._target = target
        self._is_filter = prefix == "/"
        self.query_one(StatusLine).show(StyledLine(" ", (prefix, "key")))
        field = self.query_one(Input)
        field.suggester = SuggestFromList(commands)
        field.value = ""
        self.display = True
        field.focus()

    def on_input_changed(self, event: Input.Changed) -> None:
        if self.display and self._is_filter:
            self._target.set_filter(event.value)

    def on_input_submitted(self, event: Input.Submitted) -> None:
        self._close("" if self._is_filter else event.value)

    def action_complete(self) -> None:
        """Tab: takes what is suggested, as → does."""
        self.query_one(Input).action_cursor_right()

    def action_close(self) -> None:
        """Esc: runs no command, and removes the filter that was being typed."""
        if self._is_filter:
            self._target.set_filter("")
        self._close("")

    def _close(self, command: str) -> None:
        self.display = False
        self._target.focus()
        self.screen.call_later(self._on_closed, command)


class FormFields(ConsolePart, Vertical):
    """A label and an input for each field. Arrows and Tab go from line to line, round at the end."""

    DEFAULT_CSS = """
    FormFields { height: auto; }
    FormFields Horizontal { height: 1; }
    FormFields StatusLine { width: 10; }
    FormFields Input { border: none; height: 1; padding: 0; width: 1fr; background: $panel; margin: 0 1 0 0; }
    """
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("down,tab", "move(1)", show=False),
        Binding("up,shift+tab", "move(-1)", show=False),
    ]

    def __init__(self, hints: Mapping[str, str], values: Mapping[str, str]) -> None:
        """`hints`: what stands in each field while it is empty, by its label. `values`: what the fields hold at first;
        the others are empty."""
        super().__init__(classes="field")
        self._inputs = {label: _field(values.get(label, ""), hint) for label, hint in hints.items()}

    def compose(self) -> ComposeResult:
        for label, field in self._inputs.items():
            with Horizontal():
                yield StatusLine(StyledLine(" ", (label, "context")))
                yield field

    @property
    def values(self) -> Mapping[str, str]:
        """What the fields hold now, by label."""
        return {label: field.value.strip() for label, field in self._inputs.items()}

    def edit(self, label: str) -> None:
        """Gives a field the focus."""
        self._inputs[label].focus()

    def action_move(self, lines: int) -> None:
        """Edits another line. After the last one comes the first."""
        fields = list(self._inputs.values())
        if len(fields) == 1:
            raise SkipAction  # the dialog may have a use for the key
        focused = next(index for index, field in enumerate(fields) if field.has_focus)
        fields[(focused + lines) % len(fields)].focus()
