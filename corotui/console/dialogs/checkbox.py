"""The checkbox of a form."""

from textual import events
from textual.content import Content
from textual.widgets import Checkbox

from corotui.console.terminal.app import ConsolePart
from corotui.views.layout import StyledLine, StyleName


class FormCheckbox(ConsolePart, Checkbox, inherit_css=False, inherit_bindings=False):
    """Space and a click toggle it, and y and n set it. Enter is left to the dialog."""

    def __init__(self, text: str, *, is_checked: bool) -> None:
        super().__init__(Content(text), is_checked)
        self._text = text

    def set_checked(self, *, is_checked: bool) -> None:
        """Show a value without reporting it as the operator's change."""
        with self.prevent(Checkbox.Changed):
            self.value = is_checked

    def render(self) -> Content:
        """Textual's own box is not ASCII, and shows its state only by a color."""
        frame: StyleName = "accent" if self.has_focus else "context"
        tick = "x" if self.value else " "
        line = StyledLine(("[", frame), (tick, "key"), ("]", frame), " ", self._text)
        return self.style_context.to_content(line.truncate(self.size.width), is_transparent=True)

    def on_key(self, event: events.Key) -> None:
        values = {"space": not self.value, "y": True, "n": False}
        if event.key in values:
            event.stop()
            event.prevent_default()
            self.value = values[event.key]
