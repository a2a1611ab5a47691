"""Textual's containers and buttons, with the console's lines as their texts."""

from collections.abc import Callable, Mapping, Sequence

from textual import events
from textual.app import ComposeResult
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.widget import Widget
from textual.widgets import Button

from corotui.console.keys import NO_KEY, KeyBinding, display_key
from corotui.console.terminal.app import ConsolePart
from corotui.console.widgets import RowList
from corotui.views.layout import EMPTY_LINE, Row, StyledLine, StyleName
lazy from corotui.console.progress_bar import TotalBar

BORDERS = 2
"""The lines and the columns that a panel's border takes."""
_TONES: tuple[StyleName, ...] = ("broken", "needs", "accent")


class Panel(ConsolePart, Vertical):
    """A titled border around other widgets."""

    def __init__(self, *children: Widget, id: str | None = None) -> None:
        super().__init__(*children, id=id)
        self.title_line = EMPTY_LINE
        """The text in the upper border."""
        self._shown: object = None
        self._bar: TotalBar | None = None

    def show_title(self, title: StyledLine | str, note: StyledLine = EMPTY_LINE, *, tone: StyleName = "") -> None:
        """Set the texts in the upper and the lower border. A `tone` colors the border."""
        self.title_line = StyledLine((title, tone or "strong")) if isinstance(title, str) else title
        shown = (self.title_line, note, tone, self.style_context.palette, self.style_context.ascii)
        if shown == self._shown:
            return
        self._shown = shown
        self.border_title = self.style_context.to_content(self.title_line)
        self.border_subtitle = self.style_context.to_content(note)
        for name in _TONES:
            self.set_class(name == tone, name)

    def show_progress(self, share: float | None) -> None:
        """Show a bar in the first line for a share between 0 and 1. None removes it, and with it its timer."""
        if share is None:
            if self._bar is not None:
                self._bar.remove()
                self._bar = None
            return
        if self._bar is None and self.is_mounted:
            self._bar = TotalBar(is_ascii=self.style_context.ascii)
            self.mount(self._bar, before=0)
        if self._bar is not None:
            self._bar.update(progress=share)

    def set_height(self, lines: int) -> None:
        """Set the height with the border, or hide the panel with 0."""
        self.display = lines > 0
        if lines > 0:
            self.styles.height = lines


class DetailsPanel(Panel):
    """Rows that cannot be selected. A small screen never shows them, so their list is created when it is needed."""

    def __init__(self) -> None:
        super().__init__()
        self.display = False
        self._list: RowList | None = None

    def show(self, title: str, rows: Sequence[Row]) -> None:
        self.show_title(title)
        if self._list is None and self.is_mounted:
            self._list = RowList(focusable=False)
            self.mount(self._list)
        if self._list is not None:
            self._list.set_rows([Row(row.line) for row in rows])


class KeyButton(ConsolePart, Button, inherit_css=False):
    """A button that shows its key. Textual's rules for all variants of buttons would take 20 ms to parse."""

    def __init__(self, key: str, shown_key: str, text: str) -> None:
        super().__init__(compact=True)
        self.key = key
        """The key that `ButtonRow` reports for this button."""
        self.active_effect_duration = 0  # otherwise a second press would be lost
        self._texts = (shown_key, text)

    def on_mount(self) -> None:
        self.watch_has_focus(self.has_focus)

    def show(self, shown_key: str, text: str) -> None:
        if (shown_key, text) != self._texts:
            self._texts = (shown_key, text)
            self.on_mount()

    def watch_has_focus(self, _has_focus: bool) -> None:
        super().watch_has_focus(_has_focus)
        style = self.style_context
        key, text = (style.transliterate(StyledLine(part).plain) for part in self._texts)
        words = Content.assemble((key, "bold"), " " if key else "", text[:1].upper() + text[1:])
        # The brackets have the color of a focused button, so only a terminal without colors shows them.
        edges = (("[", "$primary"), ("]", "$primary")) if _has_focus else (" ", " ")
        self.label = Content.assemble(edges[0], words, edges[1])
        self.refresh(layout=True)


Buttons = Mapping[str, str]
"""The label of each button of a dialog, by key. The first button is the default and changes nothing."""
_STEPS = {"left": -1, "h": -1, "shift+tab": -1, "right": 1, "l": 1, "tab": 1}
"""Maps each navigation key to the number of buttons by which the key moves the focus."""
_KEY_NAMES = {"esc": "escape"}


class ButtonRow(ConsolePart, Horizontal):
    """Buttons side by side. Arrow keys move the focus, and Enter or a button's own key presses it."""

    def __init__(self, buttons: Buttons, choose: Callable[[str], object]) -> None:
        """`choose` is called with the key of the button that the operator presses."""
        super().__init__()
        self._buttons: list[KeyButton] = []
        self._labels = buttons
        self._choose = choose

    def compose(self) -> ComposeResult:
        for key, text in self._labels.items():
            button = KeyButton(key, display_key(_KEY_NAMES.get(key, key), ascii=self.style_context.ascii), text)
            self._buttons.append(button.set_class(key == "enter", "main"))
        yield from self._buttons

    def on_key(self, event: events.Key) -> None:
        focused = next((index for index, button in enumerate(self._buttons) if button.has_focus), 0)
        if event.key == "enter":
            self._choose(self._buttons[focused].key)
        elif event.key in self._labels:
            self._choose(event.key)
        elif event.key in _STEPS:
            self.screen.set_focus(self._buttons[(focused + _STEPS[event.key]) % len(self._buttons)])
        else:
            return
        event.stop()
        event.prevent_default()

    def on_button_pressed(self, event: Button.Pressed) -> None:
        event.stop()
        assert isinstance(event.button, KeyButton)
        self._choose(event.button.key)


class KeyButtons(ButtonRow):
    """Buttons for some keys of a screen. They are for the mouse and take no focus, because the keys work anywhere."""

    _MARGINS = 6  # cells of a button beside its key and its label

    def __init__(self, choose: Callable[[str], object]) -> None:
        super().__init__({}, choose)

    def show_keys(self, keys: Sequence[KeyBinding], width: int) -> None:
        """Show as many of the keys as fit, with the first one as the main button."""
        for index, button in enumerate(self.show_buttons(self.fitting(keys, width))):
            button.set_class(index == 0, "main")

    def fitting(self, keys: Sequence[KeyBinding], width: int) -> list[KeyBinding]:
        """Return the first keys, as many as have room for their buttons."""
        fitting = []
        for key in keys:
            width -= StyledLine(self._shown_key(key), key.label).width + self._MARGINS
            if width >= 0:
                fitting.append(key)
        return fitting

    def _shown_key(self, key: KeyBinding) -> str:
        return "" if key.shown_key == NO_KEY else display_key(key.shown_key, ascii=self.style_context.ascii)

    def show_buttons(self, keys: Sequence[KeyBinding]) -> list[KeyButton]:
        """Show a button for each key, and return these buttons. Widgets are used again, because mounting is slow."""
        for key in keys[len(self._buttons) :] if self.is_mounted else ():
            button = KeyButton(key.key, self._shown_key(key), key.label)
            button.can_focus = False
            self._buttons.append(button)
            self.mount(button)
        for index, button in enumerate(self._buttons):
            button.display = index < len(keys)
            if button.display:
                button.key = keys[index].key
                button.show(self._shown_key(keys[index]), keys[index].label)
        return self._buttons[: len(keys)]
