"""The console's widgets: lines, key hints, row lists and the command line."""

from collections.abc import Callable, Iterable, Sequence
from itertools import groupby
from operator import attrgetter
from typing import ClassVar, NamedTuple

from textual import events
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Horizontal
from textual.geometry import Size
from textual.message import Message
from textual.reactive import Reactive, reactive
from textual.scroll_view import ScrollView
from textual.strip import Strip
from textual.suggester import SuggestFromList
from textual.widget import Widget
from textual.widgets import Input

from corotui.console.keys import KeyBinding, choose_hints
from corotui.console.terminal.app import ConsolePart
from corotui.views.layout import BLANK, EMPTY_LINE, Row, StyledLine, faint, mark


class StatusLine(ConsolePart, Widget):
    """Shows a single styled line."""

    def __init__(self, line: StyledLine = EMPTY_LINE) -> None:
        super().__init__()
        self.line = line
        """The line that is shown."""

    def show(self, line: StyledLine) -> None:
        """Replace the line of text that the widget shows."""
        if line != self.line:
            self.line = line
            self.refresh()

    def render_line(self, y: int) -> Strip:
        return self.style_context.to_strip(self.line if y == 0 else EMPTY_LINE, self.size.width)


class HeaderBar(StatusLine):
    """The first line of a screen."""

    def render_line(self, y: int) -> Strip:
        return self.style_context.to_bar(self.line, self.size.width)


class TabLine(ConsolePart, Widget):
    """The line of screens. A click runs the screen's `click_tab` action.

    Textual's `Tabs` consists of twelve widgets here, which would delay the first frame.
    """

    _tabs: Sequence[tuple[str, StyledLine]] = ()

    def show_tabs(self, tabs: Sequence[tuple[str, StyledLine]]) -> None:
        """Set the texts to show, each with the default key of its screen."""
        if tabs != self._tabs:
            self._tabs = tabs
            self.refresh()

    def render_line(self, y: int) -> Strip:
        style = self.style_context
        width = self.size.width
        strips = []
        for key, text in self._tabs:
            strips.append(style.to_strip(text, text.width).apply_meta({"@click": f"screen.click_tab({key!r})"}))
        return Strip.join([*strips, style.to_strip(EMPTY_LINE, width)]).crop(0, width)


class KeyHints(ConsolePart, Widget):
    """The footer, which shows as many keys as fit. A click runs the screen's `click_key` action.

    Textual's `Footer` mounts a widget for each key whenever one changes, which happens with most moves of the cursor.
    """

    _hints: Sequence[tuple[str, StyledLine]] = ()

    def set_keys(self, keys: Sequence[KeyBinding], always: Sequence[KeyBinding]) -> None:
        """Set the key hints in the footer, most important first. The keys in `always` are shown last."""
        hints = choose_hints(keys, always, self.app.size.width, ascii=self.style_context.ascii)
        if hints != self._hints:
            self._hints = hints
            self.refresh()

    def render_line(self, y: int) -> Strip:
        style = self.style_context
        width = self.size.width
        strips = [style.to_bar(EMPTY_LINE, 1)]
        for key, text in self._hints:
            strips.append(style.to_bar(text, text.width).apply_meta({"@click": f"screen.click_key({key!r})"}))
            strips.append(style.to_bar(EMPTY_LINE, 3))
        return Strip.join([*strips, style.to_bar(EMPTY_LINE, width)]).crop(0, width)


_MAX_LINES = 6  # lines of a message that are shown


class MessageBar(ConsolePart, Widget):
    """Shows a message or an error."""

    message: Reactive[str] = reactive("", layout=True)
    """A message that is shown until the next key press, or ""."""
    failure: Reactive[str] = reactive("", layout=True)
    """The text shown while there is no message, usually the last error."""

    @property
    def text(self) -> str:
        """The text that is currently shown, or ""."""
        return self.message or self.failure

    def _lines(self, width: int) -> list[StyledLine]:
        prefix = StyledLine(" ") if self.message else StyledLine(" ", mark("needs"))
        text = self.style_context.render_context(width).target.complete(self.text)
        return prefix.wrap(text, max(8, width - 1))[:_MAX_LINES]

    def get_content_height(self, container: Size, viewport: Size, width: int) -> int:
        return len(self._lines(width)) if self.text else 0

    def render_line(self, y: int) -> Strip:
        lines = self._lines(self.size.width)
        width = self.size.width
        line = lines[y] if y < len(lines) else EMPTY_LINE  # a new text may be shorter than the layout
        return self.style_context.to_strip(line, width)


# Lists


class RowItem(NamedTuple):
    """Adjacent rows that represent the same object, which the cursor selects as a unit."""

    about: object
    """The object that the rows represent, such as a node or finding."""
    start: int
    """The index of the item's first row."""
    end: int
    """The index after the item's last row."""


def group_rows(rows: Sequence[Row]) -> list[RowItem]:
    """Group adjacent rows that represent the same object into selectable items."""
    items = []
    end = 0
    for about, group in groupby(rows, attrgetter("about")):
        start = end
        end = end + len(list(group))
        if about is not None:
            items.append(RowItem(about, start, end))
    return items


def filter_rows(rows: Sequence[Row], filter_text: str) -> list[Row]:
    """Return the items that contain the text ("!text" inverts the match), and all rows that belong to no item."""
    inverse = filter_text.startswith("!")
    text = filter_text.removeprefix("!").casefold()
    if not text:
        return list(rows)
    hits = {row.about for row in rows if text in row.line.plain.casefold()}
    shown = [row for row in rows if row.about is None or (row.about in hits) is not inverse]
    if all(row.about is None for row in shown):
        shown.append(Row(faint(f"No item matches “{filter_text}”. Press Esc to clear the filter.")))
    return shown


class RowList(ConsolePart, ScrollView, can_focus=True, inherit_bindings=False):
    """A scrollable list of rows. The first column shows the cursor."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("up,k", "move(-1)", show=False),
        Binding("down,j", "move(1)", show=False),
        Binding("pageup", "page(-1)", show=False),
        Binding("pagedown", "page(1)", show=False),
        Binding("home,g", "edge(-1)", show=False),
        Binding("end,G", "edge(1)", show=False),
    ]

    class Moved(Message):
        """The message that is posted when the cursor moves to another item in the list."""

    class Passed(Message):
        """The message that is posted when a key moves beyond the first item (-1) or the last one (1)."""

        def __init__(self, direction: int) -> None:
            super().__init__()
            self.direction = direction

    class Filtered(Message):
        """The message that is posted when the filter changes."""

    follows = False
    """True if the cursor stays on the last item while rows are added, as in a log."""
    clicks_to_open = 0
    """The number of clicks on an item that press Enter, or 0. Only a harmless Enter may have one."""
    box_width = 0
    """The cells of a checkbox at the start of each item. A click on it presses Space."""
    is_ranked = False
    """True if a cursor on the first item stays first when the order changes, so that the best item is in view."""

    def __init__(self, *, focusable: bool = True, id: str | None = None) -> None:
        super().__init__(id=id)
        self.can_focus = focusable
        self._all_rows: Sequence[Row] = ()
        self._items: Sequence[RowItem] = ()
        self._cursor_index = 0
        self._is_scrolled_back = False  # from the end; the view then does not follow the cursor
        self.filter_text = ""
        """The text by which the list is filtered, or "" if there is no filter. A leading "!" inverts the match."""
        self.rows: Sequence[Row] = ()
        """The rows that pass the filter."""

    @property
    def content_width(self) -> int:
        """The width available to a row, in cells."""
        return max(1, self.scrollable_content_region.width - 1)

    @property
    def selected(self) -> object:
        """The object that the selected item represents, or None if the list is empty."""
        return self._items[self._cursor_index].about if self._cursor_index < len(self._items) else None

    def set_filter(self, filter_text: str) -> None:
        """Show only the items that contain the given text. See `filter_rows`."""
        if filter_text != self.filter_text:
            self.filter_text = filter_text
            self.set_rows(self._all_rows)
            self.post_message(self.Filtered())

    def set_rows(self, rows: Sequence[Row]) -> None:
        """Replace the rows of the list.

        The cursor stays on the selected item, or at the same position if that item no longer exists.
        """
        before = (self.rows, self.selected)
        was_in_view = bool(self._items) and self._cursor_in_view
        if not rows:
            self._is_scrolled_back = False
        follows = self.follows and (self._cursor_index >= len(self._items) - 1 or not self.has_focus)
        self._all_rows = rows
        self.rows = filter_rows(rows, self.filter_text)
        self._items = group_rows(self.rows)
        last = max(0, len(self._items) - 1)
        if follows:
            self._cursor_index = last
        elif self.selected != before[1] and not (self.is_ranked and self._cursor_index == 0):
            places = (index for index, item in enumerate(self._items) if item.about == before[1])
            self._cursor_index = next(places, min(self._cursor_index, last))
        if (self.rows, self.selected) != before:
            self._resize_contents()
            self.refresh()
            if was_in_view and not self._cursor_in_view:
                self._show_cursor()
        if follows and not self._is_scrolled_back:
            self.scroll_to(y=max(0, len(self.rows) - self.size.height), animate=False, force=True)

    @property
    def _cursor_in_view(self) -> bool:
        """True if part of the selected item is visible, or if the list is empty or has no height."""
        top = self.scroll_offset.y
        height = self.size.height
        if not (self._items and height):
            return True
        item = self._items[self._cursor_index]
        return item.start < top + height and item.end > top

    def _resize_contents(self) -> None:
        """Update the scrollbar's row count without triggering Textual's layout of the whole screen."""
        size = Size(self.scrollable_content_region.width, len(self.rows))
        self.set_reactive(RowList.virtual_size, size)
        self.vertical_scrollbar.window_virtual_size = size.height
        self.vertical_scrollbar.window_size = self.container_size.height
        self.scroll_y = self.validate_scroll_y(self.scroll_y)

    def show_from(self, row: float) -> None:
        """Scroll this row to the top, as far as possible."""
        self.scroll_to(y=row, animate=False)

    def select(self, about: object) -> None:
        """Move the cursor to the item that represents the given object, if the list has one."""
        for index, item in enumerate(self._items):
            if item.about == about:
                self._move_cursor(index)
                return

    def watch_has_focus(self, _has_focus: bool) -> None:
        self.refresh()

    def watch_scroll_y(self, old_value: float, new_value: float) -> None:
        super().watch_scroll_y(old_value, new_value)
        if new_value >= self.max_scroll_y:
            self._is_scrolled_back = False
        elif new_value < old_value and self.has_focus:
            self._is_scrolled_back = True

    def on_resize(self) -> None:
        if self.has_focus and not self._cursor_in_view:  # another panel has taken its lines
            self._show_cursor()
        elif self._items and self._cursor_index == 0 and self._items[0].end <= self.size.height:
            self.show_from(0)  # the heading may have had to give way

    def action_move(self, offset: int) -> None:
        """Move the cursor by one item. Scroll instead if there are no items or the item is only partly visible."""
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
            if top == 0 if offset < 0 else top >= self.max_scroll_y:
                self.post_message(self.Passed(offset))

    def move_wrapping(self, offset: int) -> None:
        """Move the cursor by `offset` items, wrapping around at the ends."""
        if self._items:
            self._move_cursor((self._cursor_index + offset) % len(self._items))

    def action_page(self, pages: int) -> None:
        """Scroll by a page and move the cursor with it.

        The cursor stays on a tall item until the item's end is visible.
        """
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
        """Go to the first row, or to the last row if `direction` is positive."""
        if self._items:
            self._move_cursor(0 if direction < 0 else len(self._items) - 1)
        self.show_from(0 if direction < 0 else len(self.rows))

    async def on_click(self, event: events.Click) -> None:
        """Select an item."""
        y = event.y + self.scroll_offset.y
        for index, item in enumerate(self._items):
            if item.start <= y < item.end:
                self._move_cursor(index)
                if event.chain == self.clicks_to_open:
                    await self.run_action("screen.click_key('enter')")
                elif 0 < event.x <= self.box_width:
                    await self.run_action("screen.click_key('space')")

    def _move_cursor(self, index: int) -> None:
        if index != self._cursor_index:
            for item in (self._items[self._cursor_index], self._items[index]):
                self.refresh_lines(item.start, item.end - item.start)
            self._cursor_index = index
            self.post_message(self.Moved())
        self._show_cursor()

    def _show_cursor(self) -> None:
        """Scroll until the selected item is visible."""
        item = self._items[self._cursor_index]
        top = self.scroll_offset.y
        height = self.size.height
        if item.start < top:
            # The rows above the first item are its heading, so show them too.
            self.show_from(0 if self._cursor_index == 0 else item.start)
        elif item.end > top + height:
            self.show_from(min(item.start, item.end - height))

    def render_line(self, y: int) -> Strip:
        try:
            return self._render_row(y + self.scroll_offset.y, self.scrollable_content_region.width)
        except Exception as error:  # keep drawing the rest of the screen
            if not self.console_app.handle_internal_error(error):
                raise
            return Strip.blank(self.size.width)

    def _render_row(self, number: int, width: int) -> Strip:
        style = self.style_context
        if number >= len(self.rows):
            return style.to_strip(EMPTY_LINE, width)
        row = self.rows[number]
        unmarked = style.to_strip(row.line, width, first=BLANK)
        if row.about is None or not self.has_focus or row.about != self.selected:
            return unmarked
        marked = style.to_cursor_strip(row.line, width)
        if row.item_width is None:
            return marked
        end = 1 + row.item_width
        return Strip.join([marked.crop(0, end), unmarked.crop(end)])


# Input


def text_input(value: str = "", hint: str = "") -> Input:
    """Return an input whose cursor does not blink, so that an idle screen sends nothing."""
    field = Input(value, placeholder=hint, select_on_focus=False)
    field.cursor_blink = False
    return field


class CommandInput(ConsolePart, Horizontal):
    """The input line for commands and filters. A filter applies while it is typed, and a command runs on Enter."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape,ctrl+c", "close", show=False, priority=True),
        Binding("tab,shift+tab", "complete", show=False),
    ]

    _target: RowList
    _is_filter = False

    def __init__(self, closed: Callable[[str], object] = lambda _: None) -> None:
        """Create the input line.

        `closed` is called when the line closes. It receives the command, or "" if the input was a filter or was
        canceled.
        """
        super().__init__()
        self._on_closed = closed

    def compose(self) -> ComposeResult:
        yield StatusLine()
        yield text_input()

    def open(self, prefix: str, target: RowList, commands: Iterable[str] = ()) -> None:
        """Show and focus the input line. The focus returns to `target` afterwards.

        The prefix `/` filters `target`. `commands` are offered as completions.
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
        """Accept the suggested completion."""
        self.query_one(Input).action_cursor_right()

    def action_close(self) -> None:
        """Close the line without running a command, and clear a filter that was being typed."""
        if self._is_filter:
            self._target.set_filter("")
        self._close("")

    def _close(self, command: str) -> None:
        self.display = False
        self._target.focus()
        self.screen.call_later(self._on_closed, command)
