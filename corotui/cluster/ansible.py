"""Derives nodes from Ansible's host variables, and from the output of `ansible-inventory --list`.

Inventories often contain passwords. Only the connection variables are read, and no message quotes another value.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from corotui.cluster.destination import NodeEntry, check_host, checked_port, checked_user, parse_destination
from corotui.cluster.model import did_you_mean, jump_fault, path_fault
from corotui.cluster.node_ranges import is_address
from corotui.cluster.phrasing import excerpt, format_list
from corotui.errors import UsageError
from corotui.patterns import regex

Variables = Mapping[str, object]
Inventory = Mapping[str, Any]  # Any: the JSON of ansible-inventory

# Of two names for one setting, the first takes precedence, as in Ansible's ssh connection plugin.
_HOST = ("ansible_ssh_host", "ansible_host")
_USER = ("ansible_ssh_user", "ansible_user")
_PORT = ("ansible_ssh_port", "ansible_port")
_KEY = ("ansible_ssh_private_key_file", "ansible_private_key_file")
_SSH_ARGUMENTS = ("ansible_ssh_args", "ansible_ssh_common_args", "ansible_ssh_extra_args")
_PASSWORD = regex(r"ansible_(\w+_)?pass(word)?")
_JUMP = regex(r"""(?:^|\s)(?:-J\s*|-o\s*["']?ProxyJump[= ])["']?([^\s"']+)["']?""", re.IGNORECASE)
_SSH_CONNECTIONS = ("ssh", "smart", "paramiko", "paramiko_ssh", "local")
_TRUE = ("true", "yes", "on", "1", "y", "t")


def with_variables(entry: NodeEntry, variables: Variables) -> NodeEntry:
    """Return an inventory host with its connection variables applied. Raises UsageError if one is unusable."""
    node = entry.node
    try:
        connection = _value(variables, "ansible_connection").removeprefix("ansible.builtin.")
        if connection and connection not in _SSH_CONNECTIONS:
            raise UsageError("ansible_connection is not ssh, and corotui connects only over SSH.")
        host = _value(variables, *_HOST) or node.host
        check_host(host)
        user = _value(variables, *_USER)
        port = _value(variables, *_PORT)
        key = _value(variables, *_KEY)
        if path_fault(key):
            raise UsageError("The private key file is not a valid path.")
        ssh = replace(
            node.ssh,
            user=checked_user(user) if user else node.ssh.user,
            port=checked_port(port) if port else node.ssh.port,
            sudo=_value(variables, "ansible_become").lower() in _TRUE,
            jump=_jump(variables),
            key=key or None,
        )
    except UsageError as error:
        error.node = node.name
        raise
    is_named = host != node.host and not is_address(node.host)
    return replace(entry, node=replace(node, host=host, ssh=ssh, local=connection == "local"), is_named=is_named)


def _value(variables: Variables, *names: str) -> str:
    """Return the value of the first variable that is set, or ""."""
    name = next((name for name in names if variables.get(name) is not None), None)
    if name is None:
        return ""
    value = variables[name]
    if not isinstance(value, str | int) or re.search(r"\{[{%]", str(value)):
        raise UsageError(
            f"{name} is a template or is encrypted, so its value is unknown.",
            next_step="Set a plain value, or list the nodes as NAME=USER@HOST:PORT.",
        )
    return str(value)


def _ssh_arguments(variables: Variables) -> str:
    return " ".join(str(variables[name]) for name in _SSH_ARGUMENTS if variables.get(name))


def _jump(variables: Variables) -> str | None:
    found = _JUMP.search(_ssh_arguments(variables))
    if found is None or found[1].lower() == "none":
        return None
    if jump_fault(found[1]):
        raise UsageError(
            "The jump host in the SSH arguments is a template or is invalid.",
            next_step="List the nodes as NAME=USER@HOST:PORT, and set `jump` in cluster.toml.",
        )
    return found[1]


def variable_notes(variables: Variables) -> Iterator[str]:
    """Yield a message for each connection setting that corotui does not take over."""
    if any(_PASSWORD.fullmatch(name) for name in variables):
        yield "The inventory's passwords were not stored. corotui prompts for a password if it needs one."
    if _JUMP.sub("", _ssh_arguments(variables)).strip():
        yield "SSH arguments other than ProxyJump were ignored. Put them in ~/.ssh/config."
    if not str(variables.get("ansible_become_method", "sudo")).endswith("sudo"):
        yield "ansible_become_method was ignored. corotui uses sudo to become root."


def group_hosts(inventory: Inventory, group: str | None) -> list[tuple[NodeEntry, Variables]]:
    """Return the hosts of a group and its child groups in inventory order, each with its variables.

    `group` may be None if all groups have the same hosts. Raises UsageError if the group is unknown or empty.
    """
    members = {name: _members(inventory, name) for name in inventory if name != "_meta"}
    groups = [name for name, hosts in members.items() if hosts and name != "all"]
    advice = f"Use --group with one of these groups: {format_list(groups, most=20)}." if groups else ""
    if group is None and len({frozenset(members[name]) for name in groups}) > 1:
        raise UsageError("The inventory has several groups.", next_step=advice)
    hosts = members.get(group or "all")
    if not hosts and group is None:
        raise UsageError("The inventory has no hosts.")
    if not hosts:
        similar = did_you_mean(str(group), groups) or "."
        raise UsageError(
            f"The inventory has no hosts in a group {excerpt(str(group), 80)!r}{similar}", next_step=advice
        )
    variables = inventory.get("_meta", {}).get("hostvars", {})
    return [(parse_destination(host), variables.get(host, {})) for host in hosts]


def _members(inventory: Inventory, group: str) -> list[str]:
    hosts: dict[str, None] = {}
    pending = [group]
    seen = set()
    while pending:
        name = pending.pop()
        if name not in seen:
            seen.add(name)
            hosts |= dict.fromkeys(inventory.get(name, {}).get("hosts", ()))
            pending += reversed(inventory.get(name, {}).get("children", ()))
    return list(hosts)
