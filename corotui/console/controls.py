"""Textual's panels, buttons and tabs, with the console's lines as their texts."""

from collections.abc import Callable, Mapping, Sequence

from textual import events
from textual.app import ComposeResult
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.widget import Widget
from textual.widgets import Button, Tab, Tabs

from corotui.console.keys import KeyBinding, display_key
from corotui.console.navigation import TABS
from corotui.console.render.layout import EMPTY_LINE, StyledLine, StyleName
from corotui.console.terminal.app import ConsolePart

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

    def show_title(self, title: StyledLine | str, note: StyledLine = EMPTY_LINE, *, tone: StyleName = "") -> None:
        """Set the texts in the upper and the lower border. A `tone` colors the border."""
        self.title_line = StyledLine((title, tone or "strong")) if isinstance(title, str) else title
        shown = (self.title_line, note, tone, self.style_context.palette)
        if shown == self._shown:
            return
        self._shown = shown
        self.border_title = self.style_context.to_content(self.title_line)
        self.border_subtitle = self.style_context.to_content(note)
        for name in _TONES:
            self.set_class(name == tone, name)

    def set_height(self, lines: int) -> None:
        """Set the height with the border, or hide the panel with 0."""
        self.display = lines > 0
        if lines > 0:
            self.styles.height = lines


def _label(key: str, text: str, *, is_current: bool, ascii: bool) -> Content:
    """The brackets have the color of a current control, so only a terminal without colors shows them."""
    words = Content.assemble((key, "bold"), " " if key else "", text)
    if not is_current:
        return Content.assemble(" ", words, " ")
    bracket = "" if ascii else "$primary"
    return Content.assemble(("[", bracket), words, ("]", bracket))


class KeyButton(ConsolePart, Button):
    """A button that shows its key."""

    def __init__(self, key: str, text: str) -> None:
        super().__init__(compact=True)
        self.key = key
        """The key that `ButtonRow` reports for this button."""
        self.active_effect_duration = 0  # otherwise a second press would be lost
        self._texts = (key, text)

    def on_mount(self) -> None:
        self.watch_has_focus(self.has_focus)

    def show(self, shown_key: str, text: str) -> None:
        if (shown_key, text) != self._texts:
            self._texts = (shown_key, text)
            self.watch_has_focus(self.has_focus)

    def watch_has_focus(self, _has_focus: bool) -> None:
        super().watch_has_focus(_has_focus)
        style = self.style_context
        key, text = (style.transliterate(StyledLine(part).plain) for part in self._texts)
        self.label = _label(key, text[:1].upper() + text[1:], is_current=_has_focus, ascii=style.ascii)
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
        self._buttons = [KeyButton(key, text) for key, text in buttons.items()]
        self._labels = buttons
        self._choose = choose

    def compose(self) -> ComposeResult:
        yield from self._buttons

    def on_mount(self) -> None:
        for button in self._buttons:
            shown_key = display_key(_KEY_NAMES.get(button.key, button.key), ascii=self.style_context.ascii)
            button.show(shown_key, self._labels[button.key])
            button.set_class(button.key == "enter", "main")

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

    _MOST = 5
    _MARGINS = 6  # cells of a button beside its key and its label

    def __init__(self, choose: Callable[[str], object]) -> None:
        super().__init__(dict.fromkeys(map(str, range(self._MOST)), ""), choose)
        for button in self._buttons:
            button.can_focus = False
            button.display = False

    def on_mount(self) -> None:
        """The keys come from `show_keys`."""

    def show_keys(self, keys: Sequence[KeyBinding], width: int) -> None:
        """Show as many of the keys as fit, with the first one as the main button."""
        fitting = []
        for key in keys[: self._MOST]:
            shown_key = display_key(key.shown_key, ascii=self.style_context.ascii)
            width -= StyledLine(shown_key, key.label).width + self._MARGINS
            if width >= 0:
                fitting.append((key, shown_key))
        self.display = bool(fitting)
        for index, button in enumerate(self._buttons):
            button.display = index < len(fitting)
            if button.display:
                key, shown_key = fitting[index]
                button.key = key.key
                button.show(shown_key, key.label)
                button.set_class(index == 0, "main")


class _ScreenTab(Tab):
    """A click runs the screen's `click_tab` action. The screen then decides which tab is current."""

    def __init__(self, name: str, key: str) -> None:
        super().__init__("", id=name)
        self.key = key

    async def on_click(self, event: events.Click) -> None:
        event.prevent_default()
        await self.run_action(f"screen.click_tab({self.key!r})")


class ScreenTabs(ConsolePart, Tabs, can_focus=False):
    """The line of screens."""

    def __init__(self) -> None:
        self._screen_tabs = {tab.name: _ScreenTab(tab.name, tab.key) for tab in TABS}
        super().__init__(*self._screen_tabs.values())
        self._shown: object = None

    def show_tabs(self, keys: Mapping[str, str], current: str) -> None:
        """Show the screens in `keys`, each with the key that opens it, or with ""."""
        if (keys, current) == self._shown or not self.is_mounted:
            return
        self._shown = (keys, current)
        for name, tab in self._screen_tabs.items():
            tab.display = name in keys
            label = _label(
                keys.get(name, ""), name.capitalize(), is_current=name == current, ascii=self.style_context.ascii
            )
            if label != tab.label:
                tab.label = label
        self.active = current
