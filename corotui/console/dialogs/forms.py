"""Dialogs with input fields."""

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from textual.widget import Widget

from corotui.console.dialogs.base import Dialog
from corotui.console.dialogs.fields import YES, FormFields
from corotui.directory.hosts import unused_directory
from corotui.errors import CorotuiError, UsageError
from corotui.views.layout import (
    RenderContext,
    Row,
    mark,
)

_GAP = 1  # lines above the fields, as in the stylesheet


class Form(Dialog[None]):
    """A dialog with input fields. If the input is invalid, the form shows the error and stays open."""

    AUTO_FOCUS = "Input"

    body_room = 4
    """The lines that several fields leave for the text or an error."""

    def __init__(
        self, heading: str, text: str, button: str, form: FormFields, accept: Callable[[Mapping[str, str]], object]
    ) -> None:
        """`button` is the label of the submit button.

        `accept` receives the field values, and can reject them by raising a CorotuiError.
        """
        super().__init__(heading, {"esc": "cancel", "enter": button})
        self.text = text
        """The text that the form shows while there is no error."""
        self.problem = ""
        """The error message that the form shows, or "" if there is no error."""
        self.form = form
        self._accept = accept
        self._fields_height = 0

    def body(self, context: RenderContext) -> Sequence[Row]:
        return context.text(self.problem, first=mark("needs")) if self.problem else context.note(self.text)

    def fields(self) -> Sequence[Widget]:
        return [self.form]

    @property
    def max_body_height(self) -> int:
        return max(0, self.inner_height - _GAP - self._fields_height)

    def update_content(self) -> None:
        """The fields leave room for an error, so that they keep their spacing when one appears."""
        self._fields_height = self.form.fit_into(self.inner_height - _GAP - self.body_room)
        super().update_content()

    def on_form_fields_submitted(self) -> None:
        self.choose("enter")

    def choose(self, key: str) -> None:
        try:
            if key == "enter":
                self.form.require_valid()
                self._accept(self.form.values)
            self.answer(None)
        except CorotuiError as error:
            self.problem = str(error)
            self.update_content()

    def refuse(self, field: str, problem: str) -> UsageError:
        """Focus an invalid field, and return the error to raise."""
        self.form.edit(field)
        return UsageError(problem, changed="")

    def is_yes(self, field: str) -> bool:
        """True if a checkbox is checked."""
        return self.form.values[field] == YES


def typed_directory(text: str, here: Path) -> Path:
    """Return the absolute form of a directory that the operator typed, relative to `here`.

    Raises UsageError if the path is empty or starts with an unknown ~user.
    """
    if not text:
        raise UsageError("Enter a directory name.", changed="")
    try:
        return (here / Path(text).expanduser()).absolute()
    except RuntimeError:
        raise UsageError(f"{text.partition('/')[0]} is not a home directory on this machine.") from None


def save_form(cluster: str, why: str, save: Callable[[Path], object]) -> Form:
    """Return the form that prompts for the directory of an unsaved cluster. `why` is its first sentence, or ""."""
    text = f"{why} corotui will write cluster.toml and corosync.conf there. Saving does not change any node."
    fields = FormFields({"folder": "new or empty directory"}, {"folder": unused_directory(cluster)})

    def accept(values: Mapping[str, str]) -> None:
        save(typed_directory(values["folder"], Path()))

    return Form("Save the cluster as a directory", text.strip(), "save", fields, accept)
