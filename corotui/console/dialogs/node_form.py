"""The dialogs for the ssh settings of one machine, and for the names of nodes."""

from collections.abc import Callable, Mapping
from typing import ClassVar

from corotui.cluster.model import Node, Ssh, name_fault
from corotui.cluster.short_names import comparable_name
from corotui.console.dialogs.fields import FormFields
from corotui.console.dialogs.forms import Form
from corotui.console.login import CHECKS, SSH_HINTS, check_hosts, has_default_name, listed_nodes, ssh_values
from corotui.errors import CorotuiError, HostKeyError, NodeUnreachableError

_ALL = "all nodes"


class NodeForm(Form):
    """The form for exactly one host."""

    HINTS: ClassVar = {"host": "host name or address, or user@host", "name": "default: the host", **SSH_HINTS}

    def __init__(
        self,
        save: Callable[[Node], object],
        *,
        title: str,
        changed: Node | None = None,
        like: Node | None = None,
        draft: Mapping[str, str] | None = None,
    ) -> None:
        """`save` can reject the node by raising a CorotuiError.

        `changed` is the node to edit. A new node starts with the ssh settings of `like`. `draft` replaces the initial
        values of fields.
        """

        def accept(values: Mapping[str, str]) -> None:
            save(listed_nodes(values["host"], values, changed).only().node)

        node = changed or like
        values = ssh_values(node.ssh if node is not None else Ssh())
        if changed is not None:
            values |= {"host": changed.host, "name": changed.name}
        values |= draft or {}
        checks = {**CHECKS, "host": check_hosts}
        fields = FormFields(
            self.HINTS, values, multiline=("host",), checkboxes=("sudo", _ALL), paths=("key",), checks=checks
        )
        text = "Only the host is required. Tab or ↓: next field. Space: check a box."
        super().__init__(title, text, "save", fields, accept)

    def show_failure(self, error: NodeUnreachableError | HostKeyError) -> None:
        """Prepare a form that opens again because the connection with its values has failed."""
        self.problem = describe_login_failure(error)
        self.is_unexpected = True


def describe_login_failure(error: NodeUnreachableError | HostKeyError) -> str:
    """Return the error with the advice for an operator who is looking at the form."""
    problem = CorotuiError(error.what, node=error.node, next_step=error.form_step or error.next_step)
    return f"{problem} Correct the fields if necessary, and press Enter to connect again."


class EditNodeForm(NodeForm):
    """The form for a node of cluster.toml."""

    HINTS: ClassVar = NodeForm.HINTS | {_ALL: "make the same ssh changes on the others"}

    def __init__(self, save: Callable[[Node, bool], object], node: Node, *, is_member: bool) -> None:
        """`save` receives the node, and True if its changes apply to all nodes.

        A default name follows the host, unless the node is a member, whose name only a rollout can change.
        """
        draft = {}
        if has_default_name(node) and not is_member:
            draft["name"] = ""
        title = f"Edit the ssh settings of {node.name}"
        super().__init__(lambda new: save(new, self.is_yes(_ALL)), title=title, changed=node, draft=draft)
        self.text = (
            'Tab or ↓: next field. Space: check a box. With "all nodes", your changes of user, key, sudo, port and '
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
