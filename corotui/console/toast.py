"""Short answers to keys, as Textual's notifications."""

import time

from corotui.console.notice import READING_TIME
from corotui.console.terminal.app import ConsolePart
from corotui.views.layout import EMPTY_LINE

_FRAME_WIDTH = 4  # cells of the border and the padding
_MAX_LINES = 2


class Toaster:
    """Shows one notification at a time."""

    def __init__(self, screen: ConsolePart) -> None:
        self._screen = screen
        self._text = ""
        self._expires_at = 0.0

    @property
    def text(self) -> str:
        """The text that is shown, or ""."""
        return self._text if time.monotonic() < self._expires_at else ""

    def show(self, text: str) -> bool:
        """Show a text for `READING_TIME`. Return False if it is too long for that."""
        style = self._screen.style_context
        width = self._screen.app.size.width - _FRAME_WIDTH
        lines = EMPTY_LINE.wrap(style.render_context(width).target.complete(text), max(1, width))
        if len(lines) > _MAX_LINES:
            return False
        if len(lines) > 1:  # leave no narrow strip of the page beside the text
            lines = [line.pad(width) for line in lines]
        self.hide()
        self._text = text
        self._expires_at = time.monotonic() + READING_TIME
        message = "\n".join(style.transliterate(line.plain) for line in lines)
        self._screen.app.notify(message, timeout=READING_TIME, markup=False)
        return True

    def hide(self) -> None:
        if self.text:
            app = self._screen.app
            app.call_later(app.clear_notifications)  # `notify` is a message too, which may still be queued
        self._text = ""
