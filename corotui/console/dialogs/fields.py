"""The labelled fields of a form."""

from collections.abc import Callable, Collection, Mapping, Sequence
from itertools import pairwise
from typing import ClassVar

from textual import events
from textual.actions import SkipAction
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical
from textual.message import Message
from textual.strip import Strip
from textual.widget import Widget
from textual.widgets import Input

from corotui.console.style import CURSOR
from corotui.console.terminal.app import ConsolePart
from corotui.console.widgets import text_input
from corotui.errors import UsageError
from corotui.ssh.prompts import Secret
from corotui.views.layout import BLANK, EMPTY_LINE, StyledLine, StyleName, mark, spread
lazy from corotui.console.dialogs.checkbox import FormCheckbox
lazy from corotui.console.dialogs.paths import PathInput
lazy from corotui.console.dialogs.picking import ChoiceDialog

YES, NO = "yes", "no"
"""The values of a checkbox."""
SECRET_ENTERED = "as entered; type to replace it"  # noqa: S105 - not a password
_NOTE_WIDTH = 16  # cells beside a field for the result of its check
FieldCheck = Callable[[str], str]
"""Returns a word for a good value, or "" if there is nothing to report. Raises FieldError for a bad one."""


class FieldError(UsageError):
    """What is wrong with the value of a field."""

    def __init__(self, what: str, brief: str) -> None:
        super().__init__(what, changed="")
        self.brief = brief
        """One or two words that fit beside the field."""


class _ChoiceInput(Input):
    """A field in which Space switches to the next choice, and typing replaces the value.

    Textual's `Select` cannot take a typed list of nodes, and needs Enter and the arrow keys for itself.
    """

    def __init__(self, value: str, hint: str, choices: Sequence[str]) -> None:
        super().__init__(value, placeholder=hint, select_on_focus=True)
        self.cursor_blink = False
        self.choices = choices

    def on_key(self, event: events.Key) -> None:
        is_typing = self.selection.is_empty and self.value.endswith(",")  # the space after a comma in a list
        if event.key == "space" and not is_typing:
            event.stop()
            event.prevent_default()
            following = dict(pairwise((*self.choices, self.choices[0])))
            self.take_choice(following.get(self.value.strip(), self.choices[0]))

    def take_choice(self, choice: str | None) -> None:
        if choice is not None:
            self.value = choice
            self.select_all()


class _LinesInput(Input):
    """A field that keeps all lines of pasted text and shows a marker for them. `Input` keeps only the first line."""

    def __init__(self, value: str, hint: str) -> None:
        self._pasted: dict[str, str] = {}  # by marker
        super().__init__(self._shown_text(value), placeholder=hint, select_on_focus=False)
        self.cursor_blink = False

    def on_paste(self, event: events.Paste) -> None:
        event.stop()
        event.prevent_default()
        self.replace(self._shown_text(event.text.strip()), *self.selection)

    def _shown_text(self, text: str) -> str:
        """Return a single line as it is. Keep several lines, and return their marker."""
        lines = text.splitlines()
        if len(lines) <= 1:
            return text.replace("\t", " ")
        marker = f"<paste {len(self._pasted) + 1}: {len(lines)} lines>"
        self._pasted[marker] = f"\n{text}\n".replace("\r\n", "\n").replace("\r", "\n")  # terminals paste \r for \n
        return marker

    def on_key(self, event: events.Key) -> None:
        """Make Backspace delete a whole marker."""
        end = self.cursor_position
        marker = next((marker for marker in self._pasted if self.value[:end].endswith(marker)), None)
        if event.key == "backspace" and marker is not None:
            event.stop()
            event.prevent_default()
            self.delete(end - len(marker), end)

    def set_full_text(self, text: str) -> None:
        self.value = self._shown_text(text)

    @property
    def full_text(self) -> str:
        """The value, with the pasted text in place of each marker."""
        text = self.value
        for marker, pasted in self._pasted.items():
            text = text.replace(marker, pasted)
        return text


class FieldRow(ConsolePart, Widget):
    """Draws the label and the brackets around a control. Separate widgets for them would slow down a long form."""

    ALLOW_SELECT = False

    def __init__(self, label: str, control: Input | FormCheckbox, label_width: int, note_width: int) -> None:
        super().__init__(control)
        self._label = label
        self._label_width = label_width
        self._note_width = note_width
        self._note = EMPTY_LINE
        self._control = control
        self._prefix = ""
        self._suffix = ""
        if isinstance(control, Input):
            self._prefix = "[ "
            self._suffix = " ▾ ]" if isinstance(control, _ChoiceInput) else " ]"
        control.styles.margin = (0, len(self._suffix) + note_width + 1, 0, 1 + label_width + len(self._prefix))

    def show_note(self, note: StyledLine) -> None:
        if note != self._note:
            self._note = note
            self.refresh()

    def render_line(self, y: int) -> Strip:
        is_focused = self._control.has_focus
        frame: StyleName = "accent" if is_focused else "context"
        label = StyledLine((self._label, "key" if is_focused else "")).pad(self._label_width)
        left = StyledLine(label, (self._prefix, frame))
        right = StyledLine((self._suffix, frame), StyledLine(" ", self._note).pad(self._note_width))
        line = spread(left, right, self.size.width - 2)
        return self.style_context.to_strip(line, self.size.width, first=CURSOR if is_focused else BLANK)

    def on_descendant_focus(self) -> None:
        self.refresh()

    def on_descendant_blur(self) -> None:
        self.refresh()

    def on_click(self, event: events.Click) -> None:
        """A click on the label focuses the control, and one on the arrow lists the choices."""
        control = self._control
        control.focus()
        if isinstance(control, _ChoiceInput) and event.screen_x >= control.region.right:
            self.console_app.open_dialog(ChoiceDialog(self._label, control.choices, control.value), control.take_choice)


def _render_note(check: FieldCheck, value: str) -> StyledLine:
    try:
        word = check(value)
    except FieldError as error:
        return StyledLine(mark("needs"), (error.brief, "needs")) if value else EMPTY_LINE
    return StyledLine(mark("done"), word) if word else EMPTY_LINE


class FormFields(ConsolePart, Vertical):
    """A label and a control for each field. Arrow keys and Tab move between fields and wrap around."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("down,tab", "move(1)", show=False),
        Binding("up,shift+tab", "move(-1)", show=False),
    ]

    class Submitted(Message):
        """The message that is posted for Enter on a checkbox. An input posts its own."""

    def __init__(
        self,
        hints: Mapping[str, str],
        values: Mapping[str, str],
        multiline: Collection[str] = (),
        choices: Mapping[str, Sequence[str]] = frozendict(),
        masked: Collection[str] = (),
        checkboxes: Collection[str] = (),
        paths: Collection[str] = (),
        checks: Mapping[str, FieldCheck] = frozendict(),
    ) -> None:
        """Create the form fields.

        `hints` maps each label to its placeholder, and `values` maps labels to initial values. The fields in
        `multiline` accept pasted text with several lines. In the fields in `choices`, Space switches the value.
        The fields in `masked` hold secrets, which only `take_secret` returns. `checkboxes` are `YES` or `NO`.
        `paths` complete file names. `checks` run while the operator types, and their results are beside the fields.
        """
        super().__init__(classes="field")
        self._checks = {label: checks[label] for label in hints if label in checks}
        self._rows: dict[str, FieldRow] = {}
        self._controls: dict[str, Input | FormCheckbox] = {}
        for label, hint in hints.items():
            value = values.get(label, "")
            if label in checkboxes:
                self._controls[label] = FormCheckbox(hint, is_checked=value == YES)
                continue
            if label in choices:
                field: Input = _ChoiceInput(value, hint, choices[label])
            elif label in multiline:
                field = _LinesInput(value, hint)
            elif label in paths:
                field = PathInput(value, hint)
            else:
                field = text_input(value, hint)
            field.password = label in masked
            self._controls[label] = field

    def compose(self) -> ComposeResult:
        label_width = max((StyledLine(label).width for label in self._controls), default=0) + 1
        for label, control in self._controls.items():
            self._rows[label] = FieldRow(label, control, label_width, _NOTE_WIDTH if self._checks else 0)
        yield from self._rows.values()

    def on_input_changed(self) -> None:
        values = self.values
        for label, check in self._checks.items():
            self._rows[label].show_note(_render_note(check, values[label]))

    def _errors(self) -> dict[str, FieldError]:
        values = self.values
        errors = {}
        for label, check in self._checks.items():
            try:
                check(values[label])
            except FieldError as error:
                errors[label] = error
        return errors

    @property
    def problem(self) -> str:
        """What is wrong with the first field that has a bad value, or "". An empty field may yet be filled."""
        values = self.values
        return next((error.what for label, error in self._errors().items() if values[label]), "")

    def require_valid(self) -> None:
        """Focus the first field that fails its check, and raise its FieldError."""
        for label, error in self._errors().items():
            self.edit(label)
            raise error

    def fill(self, values: Mapping[str, str]) -> None:
        """Replace the values of some fields. A checkbox does not report that as a change."""
        for label, value in values.items():
            control = self._controls[label]
            if not isinstance(control, Input):
                control.set_checked(is_checked=value == YES)
                continue
            if isinstance(control, _LinesInput):
                control.set_full_text(value)
            else:
                control.value = value
            control.cursor_position = len(control.value)

    def fit_into(self, lines: int) -> int:
        """Take at most `lines`, and return how many. The fields get gaps if there is room."""
        count = len(self._controls)
        with_gaps = 2 * count - 1
        is_dense = count > 1 and with_gaps > lines
        height = max(1, min(count, lines)) if is_dense else with_gaps
        self.set_class(is_dense, "dense")
        self.styles.height = height
        return height

    @property
    def values(self) -> Mapping[str, str]:
        """The current value of each field, by label."""
        values = {}
        for label, control in self._controls.items():
            if not isinstance(control, Input):
                values[label] = YES if control.value else NO
            elif isinstance(control, _LinesInput) and not control.password:
                values[label] = control.full_text.strip()
            elif not control.password:
                values[label] = control.value.strip()
        return values

    def take_secret(self, label: str) -> Secret:
        """Return the value of a masked field, and clear the field."""
        field = self._controls[label]
        assert isinstance(field, Input)
        secret = Secret.from_text(field.value)
        if secret:
            field.value = ""
            field.placeholder = SECRET_ENTERED
        return secret

    @property
    def focused_label(self) -> str:
        """The label of the field that has the focus, or ""."""
        return next((label for label, field in self._controls.items() if field.has_focus), "")

    def edit(self, label: str) -> None:
        """Focus a field."""
        self._controls[label].focus()

    def on_key(self, event: events.Key) -> None:
        if event.key == "enter" and not isinstance(self.screen.focused, Input):
            event.stop()
            self.post_message(self.Submitted())

    def action_move(self, lines: int) -> None:
        """Move the focus by `lines` fields, wrapping around."""
        fields = list(self._controls.values())
        if len(fields) == 1:
            raise SkipAction  # let the dialog handle the key
        focused = next(index for index, field in enumerate(fields) if field.has_focus)
        fields[(focused + lines) % len(fields)].focus()
