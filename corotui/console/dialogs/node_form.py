"""The form for adding nodes and for editing a node's ssh settings."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import ClassVar

from corotui.cluster.cluster_toml import resolve_key
from corotui.cluster.destination import NodeEntry, format_destination
from corotui.cluster.model import Node, Ssh, jump_fault, name_fault, name_from_host, path_fault, user_fault
from corotui.cluster.node_list import NodeList, parse_node_list
from corotui.cluster.phrasing import format_count
from corotui.console.dialogs.forms import Form
from corotui.console.render.layout import RenderContext, Row, mark
from corotui.console.widgets import YES_OR_NO, FormFields
from corotui.errors import UsageError


class NodeListForm(Form):
    """The form for adding nodes. The host field accepts a node list, and the other fields apply to all of its nodes."""

    HINTS: ClassVar = {
        "host": "user@host, a list such as db[1-3], or pasted lines",
        "name": "node name (default: the host)",
        "user": "ssh user (default: from ~/.ssh/config)",
        "sudo": "yes to become root with sudo, otherwise no",
        "port": "ssh port (default: from ~/.ssh/config, or 22)",
        "key": "private key file (default: the usual keys and the agent)",
        "through": "jump host (default: none)",
    }

    def __init__(
        self,
        save: Callable[[NodeList], object],
        *,
        changed: Node | None = None,
        like: Node | None = None,
        title: str = "Add a node",
    ) -> None:
        """`save` can reject the nodes by raising a CorotuiError.

        `changed` is the node to edit, or None for new nodes. New nodes start with the ssh settings of `like`.
        """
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
        title = f"Edit the ssh settings of {changed.name}" if changed else title
        text = "Tab or ↓: next field. Space: switch sudo. Enter: save. Esc: cancel."
        fields = FormFields(self.HINTS, values, multiline=("host",), choices={"sudo": YES_OR_NO})
        super().__init__(title, text, "save", fields, lambda values: save(self._parse(values)))
        self._changed = changed
        self._preview: NodeList | None = None

    def on_input_changed(self) -> None:
        """Show how a list will be read, before it is saved."""
        host = self.form.values["host"]
        preview = None
        with suppress(UsageError):  # errors are shown on Enter, not while the operator is typing
            listed = parse_node_list([host])
            preview = listed if len(listed.entries) > 1 or len(host.split()) > 1 else None
        if preview != self._preview:
            self._preview = preview
            self.problem = ""
            self.update_content()

    def body(self, context: RenderContext) -> Sequence[Row]:
        if self.problem or self._preview is None:
            return super().body(context)
        nodes = [entry.node for entry in self._preview.entries]
        listed = ", ".join(map(_describe, nodes))
        notes = [row for note in self._preview.notes for row in context.text(note, first=mark("needs"))]
        return [*notes, *context.text(f"{format_count(len(nodes), 'node')}: {listed}")]

    def _parse(self, values: Mapping[str, str]) -> NodeList:
        if not values["host"]:
            raise self.refuse("host", "Enter a host name or address.")
        try:
            listed = parse_node_list([values["host"]])
        except UsageError as error:
            error.changed = ""
            raise self.refuse("host", str(error)) from None
        if values["name"] and len(listed.entries) > 1:
            raise self.refuse("name", "A name applies to one node. Leave it empty, and write NAME=HOST in the list.")
        for field, fault in (("name", name_fault), ("user", user_fault), ("key", path_fault), ("through", jump_fault)):
            if values[field] and (problem := fault(values[field])):
                raise self.refuse(field, f"{values[field]!r} {problem}.")
        ssh = self._ssh(values)
        return replace(listed, entries=tuple(self._completed(entry, values["name"], ssh) for entry in listed.entries))

    def _ssh(self, values: Mapping[str, str]) -> Ssh:
        port = values["port"]
        if port and not (port.isascii() and port.isdigit() and 0 < int(port[:6]) < 65536):
            raise self.refuse("port", f"{port!r} is not a valid port. Use a number from 1 to 65535.")
        return Ssh(
            user=values["user"] or None,
            port=int(port) if port else None,
            sudo=self.is_yes("sudo"),
            jump=values["through"] or None,
            key=values["key"] or None,
        )

    def _completed(self, entry: NodeEntry, name: str, fields: Ssh) -> NodeEntry:
        """Return an entry with the form's values for the settings that the host field does not give."""
        own = entry.node.ssh
        ssh = Ssh(
            user=own.user or fields.user,
            port=own.port or fields.port,
            sudo=own.sudo or fields.sudo,
            jump=own.jump or fields.jump,
            key=resolve_key(own.key or "", str(Path("cluster.toml").absolute())) or fields.key,
        )
        host = entry.node.host
        old = self._changed
        if entry.is_named and old is not None and name == old.name:
            name = ""  # the operator has typed a new name into the host field
        default_name = entry.node.name if entry.is_named else name_from_host(host)
        is_local = entry.node.local or (old is not None and old.local and old.host == host)
        node = Node(name or default_name, host, ssh, is_local)
        return replace(entry, node=node, is_named=entry.is_named or bool(name))


def _describe(node: Node) -> str:
    destination = format_destination(node)
    return destination if destination == node.name else f"{node.name}={destination}"


class NodeForm(NodeListForm):
    """The form for exactly one host."""

    HINTS: ClassVar = NodeListForm.HINTS | {"host": "host name or address for ssh, or user@host"}

    def __init__(
        self, save: Callable[[Node], object], *, title: str = "", changed: Node | None = None, like: Node | None = None
    ) -> None:
        super().__init__(lambda listed: save(listed.only().node), changed=changed, like=like, title=title)
