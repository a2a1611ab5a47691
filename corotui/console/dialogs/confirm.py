"""Confirmation prompts: before a change, and before quitting while work is running."""

from collections.abc import Sequence
from typing import ClassVar

from textual.binding import Binding, BindingType
from textual.widget import Widget

from corotui.console.controls import Buttons
from corotui.console.dialogs.base import Dialog, Sheet
from corotui.console.dialogs.fields import FormFields
from corotui.engine.approve.plan_text import PlanText
from corotui.views.impact import render_plan_text
from corotui.views.layout import (
    RenderContext,
    Row,
    StyledLine,
)


class ConfirmDialog(Dialog[str]):
    """Confirms an action with `y`. The result is "y", "n", or "m" to move the resources first."""

    def __init__(self, title: str, text: PlanText, *, can_move: bool = False) -> None:
        self._text = text
        self._shows_details = False
        super().__init__(title, self._make_buttons(can_move))

    def _make_buttons(self, can_move: bool) -> Buttons:
        buttons = {"n": "cancel"}
        if can_move:
            buttons["m"] = "move resources first"
        buttons["y"] = "yes"
        if self._text.details:
            buttons["v"] = "details"
        return buttons

    def body(self, context: RenderContext) -> Sequence[Row]:
        if self._shows_details:
            return context.text(*self._text.details)
        return render_plan_text(self._text, context)

    def action_toggle_details(self) -> None:
        self._shows_details = bool(self._text.details) and not self._shows_details
        self.update_content()
        self.rows.scroll_home(animate=False)

    def choose(self, key: str) -> None:
        if key == "v":
            self.action_toggle_details()
        else:
            self.answer(key)


class DangerDialog(ConfirmDialog):
    """A confirmation whose result is "y" only after the operator has typed the cluster's name."""

    AUTO_FOCUS = "Input"
    BINDINGS: ClassVar[list[BindingType]] = [Binding("tab", "toggle_details", show=False, priority=True)]

    def __init__(self, title: str, text: PlanText, cluster: str) -> None:
        super().__init__(title, text)
        self._cluster = cluster
        self._form = FormFields({"cluster": f'type "{cluster}" to run this plan'}, {})

    def _make_buttons(self, can_move: bool) -> Buttons:
        buttons = {"esc": "cancel", "enter": "run"}
        if self._text.details:
            buttons["tab"] = "details"
        return buttons

    def fields(self) -> Sequence[Widget]:
        return [self._form]

    def choose(self, key: str) -> None:
        if key == "tab":
            self.action_toggle_details()
        elif key != "enter":
            self.answer("n")
        elif self._form.values["cluster"] == self._cluster:
            self.answer("y")
        else:
            self._notice.show(StyledLine(" ", (f'Type "{self._cluster}" to accept the risks, or press Esc.', "needs")))


def quit_dialog(work: str) -> Sheet:
    """Return the dialog that confirms quitting while `work` is running.

    The dialog's result is "n" to stay in the console, "s" to stop the work, or "r" to keep the work running.
    """

    if_stopped = (
        "If you stop the operation, it ends at the next safe point. A rollout applies to all nodes or to none, and a "
        "rolling restart or reboot ends after the current node."
    )
    if_left = (
        "If you let it run, it continues in this terminal, even if the terminal is lost. Open the console again to "
        "see its progress."
    )
    buttons = {"n": "stay here", "s": "stop it, then quit", "r": "quit, let it run"}
    running = f"Still running: {work}."
    return Sheet(
        "Operation in progress", lambda context: context.text(running) + context.note(if_stopped, if_left), **buttons
    )
