"""The first page of the wizard, before the cluster has a directory."""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from textual import events
from textual.app import ComposeResult
from textual.containers import Vertical
from textual.screen import Screen

from corotui.cluster.model import name_fault
from corotui.cluster.node_list import without_link_addresses
from corotui.console.controls import BORDERS, Panel
from corotui.console.dialogs.fields import FieldError
from corotui.console.dialogs.forms import typed_directory
from corotui.console.keys import KeyBinding, do_nothing
from corotui.console.terminal.app import ConsolePart
from corotui.console.widgets import HeaderBar, KeyHints, RowList
from corotui.console.wizard.buttons import WizardButtons
from corotui.console.wizard.head import WizardHead
from corotui.console.wizard.login_form import CLUSTER, QUESTION, LoginForm
from corotui.directory.directory import Directory
from corotui.errors import CorotuiError, UsageError
from corotui.views.layout import StyledLine, mark
from corotui.workflow.state import Step, StepState

_STEPS: Mapping[Step, StepState] = {step: StepState.TODO for step in Step if step is not Step.FENCING}
_FRAME = 5  # lines of the head and the buttons


class CreatedCluster(NamedTuple):
    directory: Path
    login: Mapping[str, str]
    """The values of the form, with which the Nodes page continues."""


class NewClusterScreen(ConsolePart, Screen[CreatedCluster | None]):
    """Looks like the Nodes page, and also takes the cluster's name. Connect creates the directory with its nodes."""

    AUTO_FOCUS = "Input"

    def __init__(self, here: Path) -> None:
        super().__init__()
        self._here = here
        self._header = HeaderBar(StyledLine(" ", ("corotui", "accent"), "  ", ("New cluster", "strong")))
        self._head = WizardHead()
        self.form = LoginForm(self._check_name)
        self._preview = RowList(focusable=False)
        self._panel = Panel(self._preview)
        self._buttons = WizardButtons(self.action_click_key)
        self._footer = KeyHints()
        self._page = Vertical(self._head, self.form, self._panel, self._buttons, id="page", classes="wizard")
        self.problem = ""
        """Why the last attempt to connect was refused, until the next key."""

    def compose(self) -> ComposeResult:
        yield self._header
        yield Vertical(self._page, id="middle")
        yield self._footer

    def on_mount(self) -> None:
        self._head.fit(is_shown=True, is_below_tabs=False)
        self._panel.show_title("Machines")

    def on_resize(self) -> None:
        self.on_mount()
        self._update()

    def on_input_changed(self) -> None:
        self.problem = ""
        self._update()

    def _update(self) -> None:
        width, height = self._page.size
        self._head.show(_STEPS, Step.NODES, QUESTION, width)
        self.form.fit_into(height - _FRAME)
        context = self.style_context.render_context(width - BORDERS - 2)
        error = context.text(self.problem, first=mark("needs")) if self.problem else []
        self._preview.set_rows(error or self.form.render_preview(context))
        connect = KeyBinding("enter", "connect", do_nothing)
        self._buttons.show_page(connect, KeyBinding("escape", "back", do_nothing), (), width - 1)
        self._footer.set_keys([KeyBinding("tab", "next field, or complete a path", do_nothing)], ())

    def _check_name(self, text: str) -> str:
        try:
            path = typed_directory(text, self._here)
        except UsageError as error:
            raise FieldError(error.what if text else "Enter a name for the cluster.", "not valid") from None
        if fault := name_fault(path.name):
            raise FieldError(f"{path.name!r} {fault}.", "not valid")
        if os.path.lexists(Directory(path).cluster_toml):
            raise FieldError(f"{path} already has a cluster. Choose another name.", "exists")
        return "available"

    def on_key(self, event: events.Key) -> None:
        if event.key in ("enter", "escape", "ctrl+c"):
            event.stop()
            event.prevent_default()
            self.action_click_key(event.key)

    def on_form_fields_submitted(self) -> None:
        self.action_click_key("enter")

    def action_click_key(self, key: str) -> None:
        if not self.is_current:  # a repeated key
            return
        if key == "enter":
            self._create()
        elif key == "tab":
            self.form.fields.action_move(1)
        else:
            self.dismiss(None)

    def action_click_tab(self, _key: str) -> None:
        self.problem = "Connect to the machines first."
        self._update()

    def _create(self) -> None:
        try:
            nodes = without_link_addresses(self.form.read().entries)
            values = dict(self.form.fields.values)
            path = typed_directory(values.pop(CLUSTER), self._here)
            Directory.create(path, path.name, nodes)
        except CorotuiError as error:
            self.problem = str(error)
            self._update()
        else:
            self.dismiss(CreatedCluster(path, values))
