"""The cluster and its nodes as described by cluster.toml, and validators for its values.

Each `*_fault` validator returns "" for a valid value. Otherwise it returns the rest of a sentence that starts with the
value: `'a b' is not a valid name; …`. Valid names, hosts and users never start with "-", so a program cannot mistake
them for options.
"""

import difflib
import ipaddress
import re
from collections.abc import Iterable
from dataclasses import field, replace
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.short_names import full_name
from corotui.conf.host import address_problem
from corotui.patterns import regex


class InstallMethod(StrEnum):
    """How corosync is installed on the nodes."""

    PACKAGE = "package"  # the distribution's package
    SOURCE = "source"  # built from a release archive
    PRESENT = "present"  # already installed


@dataclass(frozen=True, slots=True)
class Ssh:
    """The ssh settings of a node. For a setting that is None, `~/.ssh/config` or ssh's default applies."""

    user: str | None = None
    port: int | None = None
    sudo: bool = False
    """True if privileged commands run through sudo. sudo is not needed if the login user is root."""
    jump: str | None = None
    """Jump hosts, in the format of `ssh -J`."""
    key: str | None = None
    """Path of a private key."""


@dataclass(frozen=True, slots=True)
class Node:
    """A machine in the cluster."""

    name: str
    """The node's name in corosync.conf."""
    host: str
    """Host name or address that ssh connects to."""
    ssh: Ssh = field(default_factory=Ssh)
    local: bool = False
    """True if the node is the local machine, so that ssh is not needed."""


@dataclass(frozen=True, slots=True)
class Archive:
    """A release archive that the operator provides."""

    url: str
    """The URL or path of the release archive."""
    sha256: str
    """The SHA-256 checksum that the release archive must have, as 64 hexadecimal digits."""


@dataclass(frozen=True, slots=True)
class Install:
    """How corosync is installed on the nodes, and from where."""

    method: InstallMethod = InstallMethod.PACKAGE
    version: str = ""
    """The corosync version to build from source, or "" for the newest version."""
    build_node: str = ""
    """The name of the node that builds corosync, or "" for the first node."""
    mirror: str = ""
    """The URL or path of a directory with release archives, tried before the upstream sites. May be empty."""
    archives: tuple[Archive, ...] = ()
    """The archives of corosync releases that are not in corotui's built-in list."""
    pacemaker: bool = False
    """True if the distribution's Pacemaker is also installed, and started with the cluster."""


@dataclass(frozen=True, slots=True)
class ClientProbe:
    """How this machine uses the service: with a TCP connection, or with a shell command.

    It is never stored: a command may contain a password, and a record from a node must not run anything here.
    """

    host: str = ""
    port: int = 0
    command: str = field(default="", repr=False)
    others: tuple[ClientProbe, ...] = ()
    """The probes of further services. An attempt succeeds only if all probes do."""
    service: str = field(default="", compare=False)
    """The service whose table in cluster.toml has the probe, or "" if the operator has given it for one change."""


@dataclass(frozen=True, slots=True)
class ServiceChecks:
    """The operator's own checks of one service. Each text is "" if it is not set."""

    name: str
    ready: str = ""
    """The command that must succeed on a node before the node takes the service over."""
    probe: str = ""
    """HOST:PORT, to which this machine connects as a client would."""
    probe_command: str = ""
    rebuild: str = ""
    """The command that gives a node a new copy of the primary's data."""
    is_probe_monitored: bool = True
    """False if only changes may use the probe, because the server would count each probe as a failed login."""
    check: str = ""
    """The URL or the command that shows, on the service's node, whether the service serves."""


@dataclass(frozen=True, slots=True)
class Cluster:
    """The content of cluster.toml."""

    name: str
    nodes: tuple[Node, ...] = ()
    """The nodes in file order, with the [ssh] defaults already applied."""
    install: Install = field(default_factory=Install)
    ssh: Ssh = field(default_factory=Ssh)
    """The [ssh] table, which holds the defaults for all nodes."""
    acknowledged: tuple[str, ...] = ()
    """The findings of `corotui review` that the operator accepts, each as CODE or CODE:NODE."""
    services: tuple[ServiceChecks, ...] = ()

    @property
    def ready_commands(self) -> dict[str, str]:
        """The readiness commands by service."""
        return {service.name: service.ready for service in self.services if service.ready}

    def node(self, name: str) -> Node:
        """Return the node with this name. Raises KeyError if there is none."""
        return {node.name: node for node in self.nodes}[name]

    def name_of(self, word: str) -> str:
        """Return the name of the only node whose host or short name is `word`. Any other word is returned as is."""
        return full_name(self.name_at_host(word), [node.name for node in self.nodes]) if word else ""

    def name_at_host(self, word: str) -> str:
        """Return the name of the only node whose host is `word`. A node name, or any other word, is returned as is.

        A node that was given by address gets its host name, but scripts may still refer to it by that address.
        """
        named = [node for node in self.nodes if node.name == word]
        found = named or [node for node in self.nodes if word in (node.host, name_from_host(node.host))]
        return found[0].name if len(found) == 1 else word

    def with_replaced(self, name: str, *nodes: Node) -> Cluster:
        """Return a copy of the cluster in which the node `name` is replaced by `nodes`, or removed if `nodes` is empty.

        If the replaced node was the build node, the first of `nodes` becomes the build node.
        """
        index = self.nodes.index(self.node(name))
        build_node = self.install.build_node
        if build_node == name:
            build_node = nodes[0].name if nodes else ""
        nodes = (*self.nodes[:index], *nodes, *self.nodes[index + 1 :])
        return replace(self, nodes=nodes, install=replace(self.install, build_node=build_node))


_NAME = regex(r"[A-Za-z0-9_][A-Za-z0-9._-]{0,254}")
_HOST = regex(r"[A-Za-z0-9_][A-Za-z0-9._-]{0,252}")
_LIKE_ADDRESS = regex(r"[\dOoQlI]+(?:\.[\dOoQlI]*)+")
_USER = regex(r"[^\s\x00-\x1f\x7f@:,/\-][^\s\x00-\x1f\x7f:,/]{0,127}(?<!@)")
_HOST_AND_PORT = regex(r"(?:\[([\w:.%-]{2,100})\]|([\w.-]{1,253})):(\d{1,5})", re.ASCII)
HOST_AND_PORT_FORM = "must be HOST:PORT, such as 10.0.0.100:5432 or [fd00::100]:5432"
_VERSION = regex(r"[0-9][0-9A-Za-z.~+_-]{0,63}")


def split_host_and_port(text: str) -> tuple[str, int] | None:
    """Parse HOST:PORT, with an IPv6 address in brackets. Return None if it is invalid."""
    match = _HOST_AND_PORT.fullmatch(text.strip())
    if match is None or not 0 < int(match[3]) < 65536:
        return None
    return match[1] or match[2], int(match[3])


def name_fault(name: str) -> str:
    """Validate a node or cluster name, which will be written to corosync.conf."""
    if _NAME.fullmatch(name):
        return ""
    return "is not a valid name; use letters, digits, '.', '_' and '-', and do not start with '.' or '-'"


def name_from_host(host: str) -> str:
    """Derive a node name from a host name or address, replacing the IPv6 characters that are not allowed in a name."""
    return host.replace(":", "-").replace("%", "-").lstrip("-")


def host_fault(host: str) -> str:
    """Validate a host name or address."""
    if _HOST.fullmatch(host):
        # A word that does not look like an address may be an alias in the ssh configuration.
        return address_problem(host) if _LIKE_ADDRESS.fullmatch(host) else ""
    if "@" in host:
        return "contains a user name; set the user separately with `user = …`"
    try:
        ipaddress.ip_address(host)
    except ValueError:
        pass
    else:
        zone = host.partition("%")[2]
        return "" if not zone or _HOST.fullmatch(zone) else "has an invalid zone after the %"
    if ":" in host:
        return "is not an address; set the port separately with `port = …`"
    return "is neither a host name nor an address"


def user_fault(user: str) -> str:
    """Validate a login name. Directory services use names with "@", such as me@corp.example."""
    return "" if _USER.fullmatch(user) else "is not a valid login name"


def jump_fault(jump: str) -> str:
    """Validate a comma-separated list of [user@]host[:port]."""
    for hop in jump.split(","):
        user, host, port = split_destination(hop)
        if user is not None and user_fault(user):
            return f"has an invalid user in {hop!r}"
        if host_fault(host):
            return f"has an invalid host in {hop!r}; use [user@]host[:port], with commas between hops"
        if port is not None and not (port.isascii() and port.isdigit() and 0 < int(port[:9]) < 65536):
            return f"has an invalid port in {hop!r}"
    return ""


def split_destination(hop: str) -> tuple[str | None, str, str | None]:
    """Split [user@]host[:port] into user, host and port strings. An IPv6 address with a port must be in brackets."""
    user, index, rest = hop.strip().rpartition("@")
    if rest.startswith("["):
        host, _, tail = rest[1:].partition("]")
        port = tail[1:] if tail.startswith(":") else None
    elif rest.count(":") == 1:
        host, _, port = rest.partition(":")
    else:
        host = rest
        port = None
    return (user if index else None), host, port


def port_fault(port: int) -> str:
    """Validate a TCP port number."""
    return "" if 0 < port < 65536 else "is not a valid port; use a number from 1 to 65535"


def method_fault(method: str) -> str:
    """Validate an installation method."""
    known = [item.value for item in InstallMethod]
    if method in known:
        return ""
    hint = did_you_mean(method, known) or f"; valid methods are {', '.join(known)}"
    return f"is not an installation method{hint}"


def version_fault(version: str) -> str:
    """Validate the format of a corosync version."""
    return "" if _VERSION.fullmatch(version) else "is not a corosync version; use a version such as 3.1.7"


def sha256_fault(value: str) -> str:
    """Validate a SHA-256 checksum."""
    return "" if re.fullmatch("[0-9a-fA-F]{64}", value) else "is not a SHA-256 checksum (64 hexadecimal digits)"


def path_fault(path: str) -> str:
    """Validate a file path or URL."""
    return "contains control characters" if re.search(r"[\x00-\x1f\x7f]", path) else ""


def did_you_mean(word: str, known: Iterable[str]) -> str:
    """Return "; did you mean X?" if a known word is similar to `word`, or "" otherwise."""
    close = difflib.get_close_matches(word[:80], list(known), n=1)
    return f"; did you mean {close[0]}?" if close else ""
