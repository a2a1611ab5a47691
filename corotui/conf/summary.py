"""What a rollout needs to know about a corosync.conf: key, directories, nodes, the values of the map, and its mode."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from functools import lru_cache

from corotui.conf.constants import AUTHKEY_PATH, CONF_DIR, MAX_LINKS, STATE_DIR
from corotui.conf.document import cluster_name, numbered_nodes, parse
from corotui.conf.effects import effective_transport, is_encrypted, ring_port
from corotui.conf.version import Version

_LOGFILE = re.compile(r"logging\.(logger_subsys\..+\.)?logfile").fullmatch


@dataclass(frozen=True, slots=True)
class ConfSummary:
    """What a file means for a rollout."""

    cluster_name: str | None = None
    """totem.cluster_name; None if it is not set."""
    needs_key: bool = False
    """Whether corosync reads the key file."""
    key_path: str = AUTHKEY_PATH
    """Path of the key that the daemon reads."""
    logfiles: tuple[str, ...] = ()
    """Log files of corosync and its subsystems. It opens them whatever to_logfile says, and exits with 7 if it cannot.
    """
    directories: tuple[str, ...] = ()
    """Directories that must exist before corosync starts, and before `corosync -t`, which opens the log files. The
    directory of the key is the last."""
    node_names: Mapping[int, str] = field(default_factory=dict)
    """Node id -> name."""
    addresses: Mapping[int, Mapping[int, str]] = field(default_factory=dict)
    """Node id -> link -> address."""
    ports: Mapping[int, int] = field(default_factory=dict)
    """Link -> UDP port on which corosync listens there."""
    cmap: Mapping[str, str] = field(default_factory=dict)
    """What the daemon's map will hold of the file, values as text."""

    @property
    def is_package_sample(self) -> bool:
        """Whether it is a one-node configuration on loopback, as in Debian's package: no ring that is in use."""
        return is_alone_on_loopback(self.addresses.values())


@lru_cache(maxsize=32)  # a plan asks for each node several times, and most have the same file
def summarise(conf: bytes, release: Version) -> ConfSummary:
    """Summarises a file as a release reads it. Never raises: what corosync cannot read is left out."""
    document = parse(conf)
    cmap = document.cmap(release)
    values = {key: str(entry.value) for key, entry in cmap.entries.items()}
    nodes = numbered_nodes(document)
    logfiles = tuple(path for key, path in values.items() if _LOGFILE(key) and path.startswith("/"))
    directories = [CONF_DIR, STATE_DIR, *log_directories(logfiles)]
    # From 3.x on only knet encrypts; corosync refuses the file otherwise.
    may_encrypt = release.grammar < 3 or effective_transport(cmap, release) == "knet"
    needs_key = "totem.key" not in values and may_encrypt and is_encrypted(cmap, release)
    key_path = values.get("totem.keyfile") or AUTHKEY_PATH
    key_directory = key_path.rpartition("/")[0]
    if needs_key and key_path.startswith("/") and key_directory and key_directory not in directories:
        directories.append(key_directory)
    return ConfSummary(
        cluster_name=cluster_name(document),
        needs_key=needs_key,
        key_path=key_path,
        logfiles=logfiles,
        directories=tuple(directories),
        node_names={number: node.name or node.addresses.get(0, "") for number, node in nodes.items()},
        addresses={number: dict(node.addresses) for number, node in nodes.items()},
        ports={link: ring_port(cmap, link, release) for link in range(MAX_LINKS)},
        cmap=values,
    )


def log_directories(logfiles: Iterable[str]) -> tuple[str, ...]:
    """The directories of log files, each once; without "/", which always exists."""
    return tuple(dict.fromkeys(path.rpartition("/")[0] for path in logfiles if path.rfind("/") > 0))


def ring_ports(conf: ConfSummary) -> tuple[int, ...]:
    """The UDP ports of the links on which a node has an address, in the order of the links. 1.x has no nodelist."""
    links = {link for addresses in conf.addresses.values() for link in addresses}
    links = links or {link for link in conf.ports if f"totem.interface.{link}.bindnetaddr" in conf.cmap}
    return tuple(dict.fromkeys(conf.ports[link] for link in sorted(links) if link in conf.ports))


def is_alone_on_loopback(nodes: Collection[Mapping[int, str]]) -> bool:
    """Whether a nodelist has one node, on loopback. `nodes`: the addresses of each, by link."""
    addresses = [address for node in nodes for address in node.values()]
    return len(nodes) == 1 and bool(addresses) and all(map(_is_loopback, addresses))


def _is_loopback(address: str) -> bool:
    return address.startswith("127.") or address in ("::1", "localhost")


_WIDEST = 0o644
_WIDEST_WITH_KEY = 0o640  # the key of the ring is in the file
_NEW = 0o644
_NEW_WITH_KEY = 0o600
# Matches more than the parser takes for a key. A mode that is too narrow does no harm: corosync reads the file as root.
_INLINE_KEY = re.compile(rb"^[ \t]*key[ \t]*:", re.MULTILINE)


def has_inline_key(conf: bytes) -> bool:
    """Whether the file may hold the key of the ring itself (`totem.key`, corosync 3)."""
    return _INLINE_KEY.search(conf) is not None


def file_mode(conf: bytes, present: int | None) -> int:
    """Returns the mode with which `conf` is written.

    `present`: mode of the file that it replaces, None if there is none. The result is never wider than that mode, nor
    than 0644; with a key in the file others cannot read it.
    """
    with_key = has_inline_key(conf)
    if present is None:
        return _NEW_WITH_KEY if with_key else _NEW
    return present & (_WIDEST_WITH_KEY if with_key else _WIDEST)
