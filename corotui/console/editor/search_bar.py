"""The fields below the text for searching and replacing."""

from collections.abc import Callable, Sequence

from textual.app import ComposeResult
from textual.containers import Horizontal, Vertical
from textual.widget import Widget
from textual.widgets import Input

from corotui.console.editor.text_area import Editor
from corotui.console.keys import KeyBinding
from corotui.console.terminal.app import ConsolePart
from corotui.console.widgets import StatusLine, text_input
from corotui.views.layout import StyledLine

NO_MATCH = "There is no match. Search for another text."


class SearchBar(ConsolePart, Vertical):
    """Moves the editor's cursor to the first match while the operator types. It is shown while it has the focus."""

    DEFAULT_CSS = """
    SearchBar { height: auto; display: none; }
    SearchBar > Horizontal { height: 1; }
    SearchBar StatusLine { max-width: 9; }
    SearchBar Input { width: 1fr; background: $panel; }
    """

    def __init__(self, editor: Editor, replaced: Callable[[int], object]) -> None:
        """`replaced` is called with the number of matches after all were replaced."""
        super().__init__()
        self._editor = editor
        self._replaced = replaced
        self._wanted = text_input()
        self._replacement = text_input()
        self._replace_line = _labelled("Replace", self._replacement)
        self._opener: Widget = editor
        self._start = (0, 0)

    def compose(self) -> ComposeResult:
        yield _labelled("Search", self._wanted)
        yield self._replace_line

    @property
    def is_open(self) -> bool:
        return self._wanted.has_focus or self._replacement.has_focus

    def open(self, opener: Widget, *, replaces: bool = False) -> None:
        """Prompt for the text to find. The focus returns to `opener` afterwards."""
        self._opener = opener
        self._start = min(self._editor.selection)
        selected = self._editor.selected_text
        self._wanted.value = selected if selected.isprintable() else ""
        self._wanted.cursor_position = len(self._wanted.value)
        self._editor.set_search(self._wanted.value)
        self._replacement.value = ""
        self._replace_line.display = replaces
        self.display = True
        self._wanted.focus()

    def on_input_changed(self, event: Input.Changed) -> None:
        if event.input is self._wanted:
            self._editor.set_search(event.value)
            self._editor.move_cursor(self._editor.clamp_visitable(self._start))
            self._editor.go_to_match(0)

    def on_input_blurred(self) -> None:
        # The focus returns with that of the terminal.
        self.display = self.screen.focused in (self._wanted, self._replacement) or not self.app.app_focus

    def key_bindings(self, read_only_reason: str) -> Sequence[KeyBinding]:
        """Return the keys while the bar is open, starting with Enter."""
        no_match = "" if self._editor.matches else NO_MATCH
        next_match = KeyBinding("f3", "next match", lambda: self._editor.go_to_match(1), disabled_reason=no_match)
        if not self._replace_line.display:
            return (
                KeyBinding("enter", "done", self._opener.focus),
                KeyBinding("escape", "cancel", self._cancel),
                next_match,
                KeyBinding("ctrl+r", "replace", self._ask_replacement, disabled_reason=read_only_reason),
            )
        if self._wanted.has_focus:
            enter = KeyBinding("enter", "next field", self._replacement.focus)
            other = self._replacement
        else:
            enter = KeyBinding("enter", "replace", self._replace_one, disabled_reason=no_match)
            other = self._wanted
        return (
            enter,
            KeyBinding("escape", "close", self._close),
            KeyBinding("f4", "replace all", self._replace_all, disabled_reason=no_match),
            next_match,
            KeyBinding("tab", "next field", other.focus),
            KeyBinding("shift+tab", "previous field", other.focus),
        )

    def _ask_replacement(self) -> None:
        self._replace_line.display = True
        if self._wanted.value:
            self._replacement.focus()

    def _replace_one(self) -> None:
        self._editor.replace_match(self._replacement.value)

    def _replace_all(self) -> None:
        number = self._editor.replace_matches(self._replacement.value)
        self._close()
        self._replaced(number)

    def _close(self) -> None:
        """After replacing, the editor gets the focus, so that its undo key works."""
        self._editor.set_search("")
        self.screen.set_focus(self._editor)

    def _cancel(self) -> None:
        self._editor.set_search("")
        self._editor.move_cursor(self._editor.clamp_visitable(self._start))
        self._opener.focus()


def _labelled(label: str, field: Input) -> Horizontal:
    return Horizontal(StatusLine(StyledLine(" ", (label, "key"))), field)
