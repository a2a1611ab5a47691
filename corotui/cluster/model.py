"""The cluster and its nodes as cluster.toml describes them, and which names and values it takes.

Each check returns what is wrong with a value, "" for a valid one. The text continues a sentence that begins with the
value: `'a b' is not a usable name: …`. No valid value begins with "-", so that none can become an option of a program.
"""

from __future__ import annotations

import difflib
import ipaddress
import re
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from enum import StrEnum

from corotui.conf.host import address_fault


class InstallMethod(StrEnum):
    """How corosync is installed on the nodes."""

    PACKAGE = "package"  # from the package of the distribution
    SOURCE = "source"  # built from a release archive
    PRESENT = "present"  # it is installed already


@dataclass(frozen=True, slots=True)
class Ssh:
    """How ssh reaches a node. For None, `~/.ssh/config` or the default of ssh decides."""

    user: str | None = None
    """User to log in as."""
    port: int | None = None
    """TCP port of sshd."""
    sudo: bool = False
    """Whether privileged commands go through sudo; False where the user is root."""
    jump: str | None = None
    """Jump hosts, as `ssh -J` takes them."""
    key: str | None = None
    """Path of a private key."""


@dataclass(frozen=True, slots=True)
class Node:
    """One machine of the cluster."""

    name: str
    """Its name in corosync.conf."""
    host: str
    """Host name or address that ssh connects to."""
    ssh: Ssh = field(default_factory=Ssh)
    """How ssh reaches it."""
    local: bool = False
    """Whether it is this machine, which needs no ssh."""


@dataclass(frozen=True, slots=True)
class Archive:
    """A release archive that the operator provides."""

    url: str
    """URL or path."""
    sha256: str
    """64 hex digits, which the operator vouches for."""


@dataclass(frozen=True, slots=True)
class Install:
    """How corosync gets onto the nodes, and from where."""

    method: InstallMethod = InstallMethod.PACKAGE
    """How corosync gets onto the nodes."""
    version: str = ""
    """Version to build from source, "" for the newest."""
    build_node: str = ""
    """Name of the node that builds, "" for the first."""
    mirror: str = ""
    """Folder with release archives (URL or path), tried before the projects' own sites; "" for none."""
    archives: tuple[Archive, ...] = ()
    """Releases that corotui's own list does not have."""
    pacemaker: bool = False
    """Whether the nodes get the distribution's Pacemaker, too, which starts with the ring."""


@dataclass(frozen=True, slots=True)
class Cluster:
    """What cluster.toml says."""

    name: str
    """Name of the cluster."""
    nodes: tuple[Node, ...] = ()
    """In the order of the file; the `ssh` of each has the defaults of the file filled in."""
    install: Install = field(default_factory=Install)
    """How corosync gets onto the nodes."""
    ssh: Ssh = field(default_factory=Ssh)
    """The defaults of the file: how ssh reaches a node that says nothing else."""

    def node(self, name: str) -> Node:
        """Returns the node of that name; raises KeyError if there is none."""
        return {node.name: node for node in self.nodes}[name]

    def with_replaced(self, name: str, *nodes: Node) -> Cluster:
        """Returns the cluster with `nodes`, possibly none, in place of the node `name`. If that was the build node, the
        first of `nodes` becomes it."""
        at = self.nodes.index(self.node(name))
        build_node = self.install.build_node
        if build_node == name:
            build_node = nodes[0].name if nodes else ""
        nodes = (*self.nodes[:at], *nodes, *self.nodes[at + 1 :])
        return replace(self, nodes=nodes, install=replace(self.install, build_node=build_node))


_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._-]{0,254}")
_HOST = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._-]{0,252}")
_LIKE_ADDRESS = re.compile(r"[\dOoQlI]+(?:\.[\dOoQlI]*)+")
_USER = re.compile(r"[^\s\x00-\x1f\x7f@:,/\-][^\s\x00-\x1f\x7f@:,/]{0,127}")
_VERSION = re.compile(r"[0-9][0-9A-Za-z.~+_-]{0,63}")


def name_fault(name: str) -> str:
    """Why `name` cannot be the name of a node or cluster; it goes into corosync.conf."""
    if _NAME.fullmatch(name):
        return ""
    return "is not a usable name: use letters, digits, dot, _ and -, and begin with a letter or digit"


def name_from_host(host: str) -> str:
    """The name of a node of which only the host is known. No name has the colons of an IPv6 address."""
    return host.replace(":", "-").replace("%", "-").lstrip("-")


def host_fault(host: str) -> str:
    """Why `host` is neither a host name nor an address."""
    if _HOST.fullmatch(host):
        # Any other word may be an alias in ssh's configuration.
        return address_fault(host) if _LIKE_ADDRESS.fullmatch(host) else ""
    if "@" in host:
        return "contains a user; write the user as `user = …`"
    try:
        ipaddress.ip_address(host)
    except ValueError:
        pass
    else:
        zone = host.partition("%")[2]
        return "" if not zone or _HOST.fullmatch(zone) else "has an unusable zone behind the %"
    if ":" in host:
        return "is not an address; write the port as `port = …`"
    return "is neither a host name nor an address"


def user_fault(user: str) -> str:
    """Why `user` cannot be a login name."""
    return "" if _USER.fullmatch(user) else "is not a usable login name"


def jump_fault(jump: str) -> str:
    """Why `jump` is not a list of [user@]host[:port]."""
    for hop in jump.split(","):
        user, host, port = split_destination(hop)
        if user is not None and user_fault(user):
            return f"has an unusable user in {hop!r}"
        if host_fault(host):
            return f"has an unusable host in {hop!r}; write [user@]host[:port], with commas between hops"
        if port is not None and not (port.isascii() and port.isdigit() and 0 < int(port[:9]) < 65536):
            return f"has an unusable port in {hop!r}"
    return ""


def split_destination(hop: str) -> tuple[str | None, str, str | None]:
    """Splits [user@]host[:port] into user, host and port as written. An IPv6 address with a port is in brackets."""
    user, at, rest = hop.strip().rpartition("@")
    if rest.startswith("["):
        host, _, tail = rest[1:].partition("]")
        port = tail[1:] if tail.startswith(":") else None
    elif rest.count(":") == 1:
        host, _, port = rest.partition(":")
    else:
        host, port = rest, None
    return (user if at else None), host, port


def port_fault(port: int) -> str:
    """Why `port` is not a TCP port."""
    return "" if 0 < port < 65536 else "is not a port; ports are 1 to 65535"


def method_fault(method: str) -> str:
    """Why `method` is not a method to install."""
    known = [item.value for item in InstallMethod]
    return (
        "" if method in known else f"is not a method{did_you_mean(method, known) or '; known are ' + ', '.join(known)}"
    )


def version_fault(version: str) -> str:
    """Why `version` is not a version of corosync."""
    return "" if _VERSION.fullmatch(version) else "is not a version of corosync; write it like 3.1.7"


def sha256_fault(value: str) -> str:
    """Why `value` is not a sha256."""
    return "" if re.fullmatch("[0-9a-fA-F]{64}", value) else "is not a sha256; write its 64 hexadecimal digits"


def path_fault(path: str) -> str:
    """Why `path` cannot be the path of a file."""
    return "contains control characters" if re.search(r"[\x00-\x1f\x7f]", path) else ""


def did_you_mean(word: str, known: Iterable[str]) -> str:
    """ "; did you mean X?" if a known word is close to `word`, else ""."""
    close = difflib.get_close_matches(word[:80], list(known), n=1)
    return f"; did you mean {close[0]}?" if close else ""
