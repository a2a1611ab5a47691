"""The fields that describe machines and their ssh login: their hints, their checks, and the nodes that they give."""

import os
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial

from corotui.cluster.destination import NodeEntry, default_name
from corotui.cluster.model import Node, Ssh, jump_fault, name_fault, name_from_host, path_fault, user_fault
from corotui.cluster.node_list import NodeList, parse_node_list
from corotui.cluster.phrasing import format_count
from corotui.console.dialogs.fields import NO, YES, FieldCheck, FieldError
from corotui.console.dialogs.paths import typed_path
from corotui.errors import UsageError

_THIS_MACHINE = ("localhost", "127.0.0.1", "::1")
SSH_HINTS = {
    "user": "default: from ~/.ssh/config",
    "key": "default: the usual keys and the agent",
    "sudo": "become root with sudo",
    "port": "default: from ~/.ssh/config, or 22",
    "jump host": "default: none",
}
"""The placeholder of each field that applies to all machines of a form."""


def ssh_values(ssh: Ssh) -> dict[str, str]:
    """Return the values of the fields of `SSH_HINTS`."""
    return {
        "user": ssh.user or "",
        "key": ssh.key or "",
        "sudo": YES if ssh.sudo else NO,
        "port": str(ssh.port or ""),
        "jump host": ssh.jump or "",
    }


def parse_hosts(text: str) -> NodeList:
    """Raises FieldError."""
    if not text:
        raise FieldError("Enter a host name or address.", "required")
    try:
        return parse_node_list([text])
    except UsageError as error:
        raise FieldError(f"{error.what} {error.next_step}".strip(), "not valid") from None


def check_hosts(text: str) -> str:
    return format_count(len(parse_hosts(text).entries), "machine")


def _check_word(fault: Callable[[str], str], text: str) -> str:
    if text and (problem := fault(text)):
        raise FieldError(f"{text!r} {problem}.", "not valid")
    return ""


def _check_port(text: str) -> str:
    if text and not (text.isascii() and text.isdigit() and 0 < int(text[:6]) < 65536):
        raise FieldError(f"{text!r} is not a valid port. Use a number from 1 to 65535.", "1 to 65535")
    return ""


def _check_key(text: str) -> str:
    _check_word(path_fault, text)
    if not text or "%" in text:  # ssh expands % for each host
        return ""
    path = typed_path(text)
    if not os.path.lexists(path):
        raise FieldError(f"The file {path} does not exist.", "not found")
    if os.path.isdir(path):  # noqa: PTH112 - Path raises for a name that is too long
        raise FieldError(f"{path} is a directory. Enter the file of the private key.", "a directory")
    if not os.access(path, os.R_OK):
        raise FieldError(f"The file {path} is not readable.", "not readable")
    return "found"


CHECKS: Mapping[str, FieldCheck] = {
    "name": partial(_check_word, name_fault),
    "user": partial(_check_word, user_fault),
    "key": _check_key,
    "port": _check_port,
    "jump host": partial(_check_word, jump_fault),
}


def _stored_key(text: str | None) -> str | None:
    """Return the path for cluster.toml, where a relative one would start at the cluster directory."""
    if not text or text.startswith(("~/", "%")):
        return text or None
    return str(typed_path(text))


def listed_nodes(hosts: str, values: Mapping[str, str], changed: Node | None = None) -> NodeList:
    """Return the nodes of a form whose fields have passed their checks. `changed` is the node that it edits."""
    listed = parse_hosts(hosts)
    ssh = Ssh(
        user=values["user"] or None,
        port=int(values["port"]) if values["port"] else None,
        sudo=values["sudo"] == YES,
        jump=values["jump host"] or None,
        key=_stored_key(values["key"]),
    )
    name = values.get("name", "")
    return replace(listed, entries=tuple(_completed(entry, name, ssh, changed) for entry in listed.entries))


def _completed(entry: NodeEntry, name: str, fields: Ssh, old: Node | None) -> NodeEntry:
    """Return an entry with the form's values for the settings that the host field does not give."""
    own = entry.node.ssh
    ssh = Ssh(
        user=own.user or fields.user,
        port=own.port or fields.port,
        sudo=own.sudo or fields.sudo,
        jump=own.jump or fields.jump,
        key=_stored_key(own.key) or fields.key,
    )
    host = entry.node.host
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
    elif old is not None and is_same_host and has_default_name(old):
        default = old.name
    else:
        default = name_from_host(host)
    node = Node(name or default, host, ssh, is_local)
    return replace(entry, node=node, is_named=entry.is_named or bool(name))


def _local_name() -> str:
    name = os.uname().nodename.partition(".")[0]
    return "localhost" if name_fault(name) else name


def has_default_name(node: Node) -> bool:
    if node.local:
        return node.name == _local_name()
    return node.name in (name_from_host(node.host), default_name(node.host))
