"""The frame and key handling that all dialogs share, and `Sheet`, a dialog of rows and buttons."""

import asyncio
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import ClassVar

from textual import events
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.screen import ModalScreen
from textual.widget import Widget

from corotui.console.controls import ButtonRow, Buttons, Panel
from corotui.console.keys import display_key
from corotui.console.terminal.app import ConsolePart
from corotui.console.terminal.frames import Backdrop
from corotui.console.widgets import RowList, StatusLine
from corotui.views.layout import (
    RenderContext,
    Row,
    StyledLine,
)

PAUSE = 0.5  # seconds without a key press before an unexpected dialog accepts input
LINE_PAUSE = 3.0  # the pause after an unfinished line, so that the rest of a password is not sent on its own
_INPUT_IGNORED = "Your input was ignored because this prompt had just opened."
_FRAME_HEIGHT = 5  # lines of the border, the notice, the buttons, and the header behind the dialog
_FRAME_WIDTH = 4  # cells of the border, the cursor and the scrollbar


class Dialog[T](ConsolePart, ModalScreen[T]):
    """A dialog with a body, fields and buttons. Subclasses define them and turn the chosen button into a result."""

    AUTO_FOCUS = "KeyButton"
    CSS_PATH = Path(__file__).parents[1] / "dialogs.tcss"
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape,ctrl+c,ctrl+q", "decline", show=False, priority=True),
        Binding("up,k", "scroll_body(-1)", show=False),
        Binding("down,j", "scroll_body(1)", show=False),
        Binding("pageup", "scroll_body(-10)", show=False),
        Binding("pagedown", "scroll_body(10)", show=False),
    ]

    max_width = 100
    """The cells that the dialog takes on a wide screen, with its border."""

    def __init__(self, heading: str, buttons: Buttons) -> None:
        """Create the dialog. The first of `buttons` is the default, and must be safe to choose by accident."""
        super().__init__()
        self.heading = heading
        self.buttons = buttons
        self._harmless = next(iter(buttons))
        self.is_unexpected = False
        """True if background work opened the dialog. Keys typed at that moment are meant for something else, so the
        dialog ignores input until it is drawn and the operator has paused.
        """
        self._pause: asyncio.TimerHandle | None = None
        self._is_mid_line = False  # True if the ignored input did not end with Enter
        self._sheet = Panel()
        self._notice = StatusLine()
        self.rows = RowList(focusable=False)
        """The widget that shows the dialog's body."""

    def answer(self, result: T) -> None:
        """Close the dialog with a result. A second call, caused by a repeated key, does nothing."""
        if self.is_current:
            self.dismiss(result)

    @property
    def accepts_keys(self) -> bool:
        """True if the dialog accepts keys and clicks. Only then is a button or field focused."""
        return self._sheet.is_attached and not self._sheet.disabled

    def body(self, context: RenderContext) -> Sequence[Row]:
        """Return the text of the dialog."""
        return ()

    def fields(self) -> Sequence[Widget]:
        """Return the widgets between the dialog's body and its buttons. Each widget has the CSS class "field"."""
        return ()

    def choose(self, key: str) -> None:
        """Handle the chosen button. Closes the dialog unless the input is invalid."""
        raise NotImplementedError

    def action_decline(self) -> None:
        """Choose the default button, which changes nothing. Bound to Esc."""
        if self.accepts_keys:
            self.choose(self._harmless)
        else:
            self._drop("escape")

    def compose(self) -> ComposeResult:
        self._sheet.disabled = self.is_unexpected
        self._sheet.styles.max_width = self.max_width
        with self._sheet:
            yield self.rows
            yield from self.fields()
            yield self._notice
            yield ButtonRow(self.buttons, self.choose)

    def render(self) -> Backdrop:  # type: ignore[override]  # Screen narrows the type of Widget.render
        stack = self.app.screen_stack
        below = stack[stack.index(self) - 1] if self in stack else stack[-1]
        return Backdrop(below, self.styles.background)

    def on_mount(self) -> None:
        self.update_content()
        if self.is_unexpected:
            self.call_after_refresh(self._wait_for_pause)

    def on_key(self, event: events.Key) -> None:
        if not self.accepts_keys:
            event.stop()
            event.prevent_default()
            self._drop(event.key)
        elif event.key == "question_mark":
            left, right = (display_key(key, ascii=self.style_context.ascii) for key in ("left", "right"))
            text = f"{left} and {right} select, Enter confirms the selection. Esc: {self.buttons[self._harmless]}."
            self._notice.show(StyledLine(" ", (text, "context")))

    def on_paste(self, event: events.Paste) -> None:
        if not self.accepts_keys:
            self._drop("paste")

    def _drop(self, key: str) -> None:
        """Report that a key was ignored, and wait for the operator to stop typing."""
        self._notice.show(StyledLine(" ", (_INPUT_IGNORED, "needs")))
        self._is_mid_line = key not in ("enter", "escape") and bool(self.query(".field"))
        self._wait_for_pause()

    def _wait_for_pause(self) -> None:
        """Make the dialog accept input once the operator has stopped pressing keys for a moment."""
        if self._pause is not None:
            self._pause.cancel()
        seconds = LINE_PAUSE if self._is_mid_line else PAUSE
        # Textual's `set_timer` never fires if its task starts late (`Timer._run` skips the only tick).
        self._pause = asyncio.get_running_loop().call_later(seconds, self.call_later, self._accept_keys)

    def _accept_keys(self) -> None:
        if self._sheet.disabled:
            self._sheet.disabled = False
            self.focus_next(self.AUTO_FOCUS or "*")

    def on_resize(self) -> None:
        self.update_content()

    @property
    def inner_height(self) -> int:
        """The lines that the screen has for the body and the fields."""
        return max(0, self.app.size.height - _FRAME_HEIGHT)

    @property
    def max_body_height(self) -> int:
        """The number of rows of the dialog's body that are visible without scrolling."""
        fields_height = sum(max(1, widget.size.height) for widget in self.query(".field"))
        return max(0, self.inner_height - fields_height)

    @property
    def body_context(self) -> RenderContext:
        """The context for rows that span the dialog."""
        width = min(self.app.size.width, self.max_width)
        return self.style_context.render_context(max(8, width - _FRAME_WIDTH))

    def update_content(self) -> None:
        """Render the heading and body for the current screen size."""
        self._sheet.show_title(StyledLine((self.heading, "key")))
        rows = self.body(self.body_context)
        self.rows.styles.height = min(len(rows), self.max_body_height)
        self.rows.set_rows(rows)

    def action_scroll_body(self, lines: int) -> None:
        """Scroll the body. The buttons keep the focus."""
        self.rows.scroll_relative(y=lines, animate=False)

    def on_input_submitted(self) -> None:
        """Choose the "enter" button when Enter is pressed in a field."""
        self.choose("enter")


class Sheet(Dialog[str]):
    """A dialog that shows rows and returns the key of the chosen button. The default button just closes it."""

    def __init__(self, heading: str, body: Callable[[RenderContext], Sequence[Row]], **buttons: str) -> None:
        """Create the dialog. `body` is a function that renders the rows for the width of the screen."""
        super().__init__(heading, buttons or {"q": "back"})
        self._body = body

    def body(self, context: RenderContext) -> Sequence[Row]:
        return self._body(context)

    def choose(self, key: str) -> None:
        self.answer(key)
