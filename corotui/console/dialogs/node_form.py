"""The form for adding nodes and for editing a node's ssh settings."""

import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import ClassVar

from corotui.cluster.cluster_toml import resolve_key
from corotui.cluster.destination import NodeEntry, default_name, format_destination
from corotui.cluster.model import Node, Ssh, jump_fault, name_fault, name_from_host, path_fault, user_fault
from corotui.cluster.node_list import NodeList, parse_node_list
from corotui.cluster.phrasing import format_count
from corotui.cluster.short_names import comparable_name
from corotui.console.dialogs.fields import NO, YES, FormFields
from corotui.console.dialogs.forms import Form
from corotui.console.render.layout import RenderContext, Row, mark
from corotui.errors import CorotuiError, HostKeyError, NodeUnreachableError, UsageError

_THIS_MACHINE = ("localhost", "127.0.0.1", "::1")
_ALL = "all nodes"


class NodeListForm(Form):
    """The form for adding nodes. The host field accepts a node list, and the other fields apply to all of its nodes."""

    HINTS: ClassVar = {
        "host": "user@host, localhost, a list such as db[1-3], or pasted lines",
        "name": "node name (default: the host)",
        "user": "ssh user (default: from ~/.ssh/config)",
        "sudo": "become root with sudo",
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
        draft: Mapping[str, str] | None = None,
    ) -> None:
        """`save` can reject the nodes by raising a CorotuiError.

        `changed` is the node to edit, or None for new nodes. New nodes start with the ssh settings of `like`.
        `draft` replaces the initial values of fields.
        """
        node = changed or like
        ssh = node.ssh if node is not None else Ssh()
        values = {
            "host": changed.host if changed else "",
            "name": changed.name if changed else "",
            "user": ssh.user or "",
            "sudo": YES if ssh.sudo else NO,
            "port": str(ssh.port or ""),
            "key": ssh.key or "",
            "through": ssh.jump or "",
            **(draft or {}),
        }
        title = f"Edit the ssh settings of {changed.name}" if changed else title
        text = "Only the host is required. Tab or ↓: next field. Space: check a box."
        fields = FormFields(self.HINTS, values, multiline=("host",), checkboxes=("sudo", _ALL))
        super().__init__(title, text, "save", fields, lambda values: save(self._parse(values)))
        self._changed = changed
        self._preview: NodeList | None = None

    def show_failure(self, error: NodeUnreachableError | HostKeyError) -> None:
        """Prepare a form that opens again because the connection with its values has failed."""
        problem = CorotuiError(error.what, node=error.node, next_step=error.form_step or error.next_step)
        self.problem = f"{problem} Correct the fields if necessary, and press Enter to connect again."
        self.is_unexpected = True

    def on_input_changed(self) -> None:
        """Show how a list will be read, before it is saved."""
        host = self.form.values["host"]
        preview = None
        with suppress(UsageError):  # errors are shown on Enter, not while the operator is typing
            listed = parse_node_list([host])
            preview = listed if len(listed.entries) > 1 or len(host.split()) > 1 else None
        if preview != self._preview:
            self._preview = preview
            if self.accepts_keys:  # the initial values also count as a change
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
        key = resolve_key(values["key"], "") or ""
        # A relative path starts at the cluster directory, and ssh expands % for each host.
        if key.startswith("/") and "%" not in key and not os.access(key, os.R_OK):
            raise self.refuse("key", f"The file {key} does not exist or is not readable.")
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
        is_same_host = old is not None and old.host == host
        # With a port or a jump host, localhost leads to another machine. USER@localhost requests a login.
        is_direct = ssh.port in (None, 22) and not ssh.jump and not own.user
        is_local = entry.node.local or (host.lower() in _THIS_MACHINE and is_direct)
        if old is not None and old.local and is_same_host:
            is_local = True
        if entry.is_named:
            default = entry.node.name
        elif is_local:
            default = _local_name()
        elif old is not None and is_same_host and _has_default_name(old):
            default = old.name
        else:
            default = name_from_host(host)
        node = Node(name or default, host, ssh, is_local)
        return replace(entry, node=node, is_named=entry.is_named or bool(name))


def _local_name() -> str:
    name = os.uname().nodename.partition(".")[0]
    return "localhost" if name_fault(name) else name


def _has_default_name(node: Node) -> bool:
    if node.local:
        return node.name == _local_name()
    return node.name in (name_from_host(node.host), default_name(node.host))


def _describe(node: Node) -> str:
    destination = format_destination(node)
    return destination if destination == node.name else f"{node.name}={destination}"


class NodeForm(NodeListForm):
    """The form for exactly one host."""

    HINTS: ClassVar = NodeListForm.HINTS | {"host": "host name or address for ssh, or user@host"}

    def __init__(
        self,
        save: Callable[[Node], object],
        *,
        title: str,
        like: Node | None = None,
        draft: Mapping[str, str] | None = None,
    ) -> None:
        super().__init__(lambda listed: save(listed.only().node), like=like, title=title, draft=draft)


class EditNodeForm(NodeListForm):
    """The form for a node of cluster.toml."""

    HINTS: ClassVar = NodeForm.HINTS | {_ALL: "make the same ssh changes on the other nodes"}

    def __init__(self, save: Callable[[Node, bool], object], node: Node, *, is_member: bool) -> None:
        """`save` receives the node, and True if its changes apply to all nodes.

        A default name follows the host, unless the node is a member, whose name only a rollout can change.
        """
        draft = {}
        if _has_default_name(node) and not is_member:
            draft["name"] = ""
        super().__init__(lambda listed: save(listed.only().node, self.is_yes(_ALL)), changed=node, draft=draft)
        self.text = (
            'Tab or ↓: next field. Space: check a box. With "all nodes", your changes of user, sudo, port, key and '
            "jump host also apply to the other nodes."
        )


class NamesForm(Form):
    """The form for the names of nodes that have only an address."""

    def __init__(
        self, save: Callable[[Mapping[str, str]], object], suggested: Mapping[str, str], hosts: Mapping[str, str]
    ) -> None:
        """`suggested` and the argument of `save` map current names to new names. `hosts` has all host names."""
        text = (
            "corosync and Pacemaker show these names, and a later change needs a rollout. If a machine has no unique "
            "host name, corotui suggests a name. No host name will be changed."
        )
        fields = FormFields(dict.fromkeys(suggested, "node name"), suggested)
        super().__init__("Name the nodes", text, "save", fields, lambda names: save(self._checked(names, hosts)))

    def _checked(self, names: Mapping[str, str], hosts: Mapping[str, str]) -> Mapping[str, str]:
        used = {name.lower() for name in hosts}
        for old, new in names.items():
            if problem := name_fault(new):
                raise self.refuse(old, f"{new!r} {problem}.")
            if new != old and new.lower() in used:
                raise self.refuse(old, f"{new} is the name of another node.")
            for node, host in hosts.items():
                if node != old and comparable_name(host) == comparable_name(new):
                    raise self.refuse(old, f"{host} is the host name of {node}, so corosync would confuse the nodes.")
            used.add(new.lower())
        return names
