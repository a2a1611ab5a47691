"""Dialogs with input fields."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import ClassVar

from textual.widget import Widget

from corotui.cluster.model import (
    Node,
    Ssh,
    host_fault,
    jump_fault,
    name_fault,
    name_from_host,
    path_fault,
    split_destination,
    user_fault,
)
from corotui.console.dialogs.base import Dialog
from corotui.console.render.layout import (
    RenderContext,
    Row,
    mark,
)
from corotui.console.widgets import FormFields
from corotui.errors import CorotuiError, UsageError


class Form(Dialog[None]):
    """Fields to fill in. If what they hold is not accepted, the form says why and stays."""

    AUTO_FOCUS = "Input"

    def __init__(
        self, heading: str, text: str, button: str, form: FormFields, accept: Callable[[Mapping[str, str]], object]
    ) -> None:
        """`button`: what Enter does. `accept` does that with the values of the fields, or raises a CorotuiError."""
        super().__init__(heading, {"esc": "cancel", "enter": button})
        self.text = text
        """What is said while nothing is wrong."""
        self.problem = ""
        """What is wrong."""
        self.form = form
        self._accept = accept

    def body(self, context: RenderContext) -> Sequence[Row]:
        return context.text(self.problem, first=mark("needs")) if self.problem else context.note(self.text)

    def fields(self) -> Sequence[Widget]:
        return [self.form]

    def choose(self, key: str) -> None:
        try:
            if key == "enter":
                self._accept(self.form.values)
            self.answer(None)
        except CorotuiError as error:
            self.problem = str(error)
            self.update_content()


class NodeForm(Form):
    """Adds a node, or changes how ssh reaches it."""

    HINTS: ClassVar = {
        "host": "name or address that ssh connects to; user@host works too",
        "name": "its name; empty: the same as the host",
        "user": "empty: from ~/.ssh/config",
        "sudo": "yes or no: whether the user becomes root with sudo",
        "port": "empty: 22, or from ~/.ssh/config",
        "key": "private key file; empty: the default keys and the agent",
        "through": "jump host; empty: none",
    }

    def __init__(
        self,
        save: Callable[[Node], object],
        *,
        changed: Node | None = None,
        like: Node | None = None,
        title: str = "Add a node",
    ) -> None:
        """`save` may refuse the node by a CorotuiError. `changed`: the node that is changed; None for a new one, which
        starts with the ssh settings of `like`."""
        node = changed or like
        ssh = node.ssh if node is not None else Ssh()
        values = {
            "host": changed.host if changed else "",
            "name": changed.name if changed else "",
            "user": ssh.user or "",
            "sudo": "yes" if ssh.sudo else "no",
            "port": str(ssh.port or ""),
            "key": ssh.key or "",
            "through": ssh.jump or "",
        }
        title = f"How ssh reaches {changed.name}" if changed else title
        text = "Tab or ↓ goes to the next line, Enter saves, Esc cancels."
        super().__init__(title, text, "save", FormFields(self.HINTS, values), lambda values: save(self._parse(values)))
        self._changed = changed

    def _refuse(self, field: str, problem: str) -> UsageError:
        self.form.edit(field)
        return UsageError(problem, changed="")

    def _parse(self, values: Mapping[str, str]) -> Node:
        user, host, port = split_destination(values["host"])
        user = user or values["user"] or None
        port = port or values["port"] or None
        if not host:
            raise self._refuse("host", "The node needs a host.")
        name = values["name"] or name_from_host(host)
        checks = (
            ("host", host, host_fault),
            ("name", name, name_fault),
            ("user", user, user_fault),
            ("key", values["key"], path_fault),
            ("through", values["through"], jump_fault),
        )
        for field, value, fault in checks:
            if value and (problem := fault(value)):
                raise self._refuse(field, f"{value!r} {problem}.")
        if port is not None and not (port.isascii() and port.isdigit() and 0 < int(port[:6]) < 65536):
            raise self._refuse("port", f"{port!r} is not a port. Ports are 1 to 65535.")
        sudo = values["sudo"].lower()
        if sudo not in ("yes", "no", "y", "n", ""):
            raise self._refuse("sudo", "sudo must be yes or no.")
        ssh = Ssh(
            user=user,
            port=int(port) if port else None,
            sudo=sudo in ("yes", "y"),
            jump=values["through"] or None,
            key=values["key"] or None,
        )
        old = self._changed
        return Node(name, host, ssh, local=old is not None and old.local and old.host == host)
