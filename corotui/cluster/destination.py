"""The parser for a single node: [NAME=][USER@]HOST[:PORT], or [NAME=]ssh://[USER@]HOST[:PORT]."""

import re
from urllib.parse import unquote

from corotui.classes import dataclass
from corotui.cluster.model import (
    Node,
    Ssh,
    host_fault,
    name_fault,
    name_from_host,
    port_fault,
    split_destination,
    user_fault,
)
from corotui.cluster.node_ranges import is_address
from corotui.cluster.phrasing import excerpt
from corotui.errors import UsageError
from corotui.patterns import regex

DESTINATION_ADVICE = "Write a node as [NAME=][USER@]HOST[:PORT], such as db1=root@10.0.0.11."

_PASSWORD = regex(r":(?!//).*@")
_MISTYPED_RANGE = regex(r".*\.\..*|[0-9-]+(\.[0-9-]+){3,}")


@dataclass(frozen=True, slots=True)
class NodeEntry:
    """A node as the operator specified it."""

    node: Node
    is_named: bool = False
    """True if the operator chose the name. Otherwise it was derived from the host."""
    addresses: tuple[str, ...] = ()
    """The link addresses from pcs's `addr=`, link 0 first."""


def reject_password(word: str) -> None:
    """Raise UsageError if a word has the form USER:PASSWORD@HOST. The message does not quote the word."""
    if _PASSWORD.search(word):
        raise UsageError(
            "A node contains a password or a port before the @.",
            next_step=f"{DESTINATION_ADVICE} corotui prompts for a password if it needs one.",
        )


def parse_destination(word: str) -> NodeEntry:
    """Parse a node such as `a=root@10.0.0.1:2222` or `ssh://[fd00::1]:22`. Raises UsageError if it is invalid."""
    reject_password(word)
    name, _, destination = word.partition("=") if "=" in word else ("", "", word)
    is_url = destination.lower().startswith("ssh://")
    if is_url:
        destination = destination[len("ssh://") :].removesuffix("/")
    user, host, port = split_destination(destination)
    has_stray_text = "]" in destination and not re.search(r"\](:[^\]]*)?$", destination)
    if not host or user == "" or "/" in destination or has_stray_text:
        raise UsageError(f"{excerpt(word, 80)!r} is not a node.", next_step=DESTINATION_ADVICE)
    if user and is_url:
        user = unquote(user)
    check_host(host)
    ssh = Ssh(user=checked_user(user) if user else None, port=checked_port(port) if port else None)
    return NodeEntry(Node(checked_name(name or default_name(host)), host, ssh), is_named=bool(name))


def default_name(host: str) -> str:
    """Return the name of a node that was given only by its host: the host name without its domain, or the address."""
    return name_from_host(host.split(".")[0] if host[0].isalpha() else host)


def is_named_by_address(node: Node) -> bool:
    """True if a node has no name other than its IP address."""
    return is_address(node.host) and node.name == name_from_host(node.host)


def format_destination(node: Node) -> str:
    """Return a node's SSH destination as [USER@]HOST[:PORT]."""
    user = f"{node.ssh.user}@" if node.ssh.user else ""
    if node.ssh.port is None:
        return f"{user}{node.host}"
    host = f"[{node.host}]" if ":" in node.host else node.host
    return f"{user}{host}:{node.ssh.port}"


def check_host(host: str) -> None:
    """Raise UsageError unless the text is a host name or an address."""
    fault = host_fault(host)
    if (fault and re.search("[:@]", host)) or (not fault and _MISTYPED_RANGE.fullmatch(host) and not is_address(host)):
        fault = "is neither a host name nor an address"  # without the advice that applies to cluster.toml
    _check(host, fault)


def checked_name(name: str) -> str:
    """Return a node name. Raises UsageError if it is invalid."""
    _check(name, name_fault(name))
    return name


def checked_user(user: str) -> str:
    """Return a login name. Raises UsageError if it is invalid."""
    _check(user, user_fault(user))
    return user


def checked_port(port: str) -> int:
    """Parse a TCP port. Raises UsageError if it is invalid."""
    _check(port, port_fault(int(port) if re.fullmatch("[0-9]{1,5}", port) else 0))
    return int(port)


def _check(value: str, fault: str) -> None:
    if fault:
        raise UsageError(f"{excerpt(value, 80)!r} {fault}.", next_step=DESTINATION_ADVICE)
