"""The form of the Nodes page."""

from collections.abc import Mapping
from contextlib import suppress

from textual.widgets import Checkbox

from corotui.cluster.node_list import NodeList
from corotui.console.controls import BORDERS, Panel
from corotui.console.dialogs.fields import NO, YES, FieldCheck, FieldError, FormFields
from corotui.console.login import CHECKS, SSH_HINTS, check_hosts, listed_nodes, parse_hosts
from corotui.console.wizard.head import PageQuestion
from corotui.views.layout import RenderContext, Row, faint, mark
from corotui.views.nodes import ssh_target

MACHINES = "machines"
CLUSTER = "cluster name"
QUESTION = PageQuestion(
    "Which machines will form the cluster?", "They need only sshd. Nothing is installed until you approve it."
)
_MIN_TABLE = 8  # lines that the form leaves for the table below it
_HINTS = {MACHINES: "10.0.0.[11-13], db1 db2, or paste", **SSH_HINTS}


class LoginForm(Panel):
    """Takes a list of machines and their login. With `check_cluster`, it first takes the name of a new cluster."""

    def __init__(self, check_cluster: FieldCheck | None = None) -> None:
        hints = _HINTS
        checks = {**CHECKS, MACHINES: check_hosts}
        if check_cluster is not None:
            hints = {CLUSTER: "also names its new directory", **hints}
            checks[CLUSTER] = check_cluster
        self.fields = FormFields(hints, {}, multiline=(MACHINES,), checkboxes=("sudo",), paths=("key",), checks=checks)
        super().__init__(self.fields)
        self._is_sudo_chosen = False

    def on_mount(self) -> None:
        self.show_title("Login")

    def fill(self, values: Mapping[str, str]) -> None:
        self._is_sudo_chosen = "sudo" in values
        self.fields.fill(values)

    def fit_into(self, page_height: int) -> None:
        self.styles.height = self.fields.fit_into(max(3, page_height - _MIN_TABLE - BORDERS)) + BORDERS

    def on_checkbox_changed(self, _event: Checkbox.Changed) -> None:
        self._is_sudo_chosen = True

    def on_input_changed(self) -> None:
        """corotui needs root. So sudo follows the user, until the operator decides."""
        if self._is_sudo_chosen:
            return
        values = self.fields.values
        users = [values["user"]]
        with suppress(FieldError):
            users = [entry.node.ssh.user or values["user"] for entry in parse_hosts(values[MACHINES]).entries]
        needs_sudo = all(user not in ("", "root") for user in users)
        self.fields.fill({"sudo": YES if needs_sudo else NO})

    def read(self) -> NodeList:
        """Return the nodes. Raises FieldError, and focuses the field that is wrong."""
        self.fields.require_valid()
        values = self.fields.values
        return listed_nodes(values[MACHINES], values)

    def render_preview(self, context: RenderContext) -> list[Row]:
        """Return what is wrong with the fields, or else the machines as corotui has understood them."""
        if problem := self.fields.problem:
            return context.text(problem, first=mark("needs"))
        values = self.fields.values
        if not values[MACHINES]:
            return context.note("Three machines are recommended, and two are enough.")
        listed = listed_nodes(values[MACHINES], values)
        lines = [(entry.node.name, ssh_target(entry.node), faint("not connected")) for entry in listed.entries]
        notes = [row for note in listed.notes for row in context.text(note, first=mark("needs"))]
        return notes + context.table(("name", "ssh target", ""), lines)
