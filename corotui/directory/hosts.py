"""Tells a host from a cluster directory on the command line, and builds the command that saves a host's cluster."""

import os
from itertools import chain, count
from pathlib import Path

from corotui.cluster.commands import command
from corotui.cluster.destination import reject_password
from corotui.cluster.model import host_fault, name_fault, name_from_host, split_destination
from corotui.conf.constants import CONF_PATH
from corotui.conf.document import conf_nodes, parse
from corotui.conf.size import MAX_CONF_SIZE
from corotui.conf.summary import is_alone_on_loopback
from corotui.patterns import regex

LOCALHOST = "localhost"
"""The host that stands for the local cluster on a cluster node."""
_IPV4 = regex(r"[0-9]{1,3}(\.[0-9]{1,3}){3}")


def is_destination(word: str) -> bool:
    """True if no file has this name, and the word has a user, a port or an address, as only an SSH destination has."""
    if os.path.lexists(word) or word.startswith((".", "~", "-")):
        return False
    if word.lower().startswith("ssh://"):
        return True
    return "/" not in word and bool("@" in word or ":" in word or _IPV4.fullmatch(word))


def may_be_host_name(word: str) -> bool:
    """True if no file has this name, and the word could be a host name as well as a mistyped directory."""
    return not os.path.lexists(word) and not host_fault(word) and any(map(str.isalpha, word))


def is_cluster_node() -> bool:
    """True if this machine has a corosync.conf other than the package's default file."""
    path = Path(CONF_PATH)
    try:
        if not path.is_file():
            return False
        with path.open("rb") as file:
            conf = file.read(MAX_CONF_SIZE)
    except OSError:
        return os.path.lexists(path)  # only root may read the file
    return not is_alone_on_loopback([node.addresses for node in conf_nodes(parse(conf))])


def unused_directory(name: str) -> str:
    """Return a relative path such as ./db that does not exist yet."""
    names = chain([name], (f"{name}-{number}" for number in count(2)))
    return next(f"./{candidate}" for candidate in names if not os.path.lexists(candidate))


def directory_for_host(destination: str) -> str:
    """Return a path for the cluster of a host. It differs from the host name, which a directory would hide."""
    host = split_destination(destination.removeprefix("ssh://").removesuffix("/"))[1]
    name = f"{name_from_host(host)}-cluster"
    return unused_directory("cluster" if host == LOCALHOST or name_fault(name) else name)


def login_options(*, sudo: bool, key: str | None) -> list[str]:
    """Return --sudo and --key for a suggested command. Without the "=", a long path would be redacted as a key."""
    return [*(["--sudo"] if sudo else []), *([f"--key={key}"] if key else [])]


def adopt_command(directory: str, destination: str, *, sudo: bool = False, key: str | None = None) -> str:
    """Return the command line that saves the cluster of a host as a directory."""
    return command("corotui", "adopt", directory, destination, *login_options(sudo=sudo, key=key))


def describe_saving(destination: str, *, sudo: bool = False, key: str | None = None) -> str:
    """Return the advice for a command that needs a directory but was given a host.

    Raises UsageError if the destination contains a password, which the advice would repeat.
    """
    reject_password(destination)
    directory = directory_for_host(destination)
    save = adopt_command(directory, destination, sudo=sudo, key=key)
    return f"Save the cluster with `{save}`, then run the command on {directory}."
