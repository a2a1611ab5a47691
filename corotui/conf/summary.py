"""Summarize what a rollout needs from corosync.conf: the authkey, directories, nodes, cmap values and file mode."""

import re
from collections.abc import Collection, Iterable, Mapping
from functools import lru_cache

from corotui.classes import dataclass
from corotui.conf.constants import AUTHKEY_PATH, CONF_DIR, MAX_LINKS, STATE_DIR
from corotui.conf.document import cluster_name, numbered_nodes, parse
from corotui.conf.effects import effective_transport, is_encrypted, ring_port
from corotui.conf.version import Version
from corotui.patterns import regex

_LOGFILE = regex(r"logging\.(logger_subsys\..+\.)?logfile")


@dataclass(frozen=True, slots=True)
class ConfSummary:
    """The parts of a configuration that a rollout needs."""

    cluster_name: str | None = None
    """totem.cluster_name, or None if it is not set."""
    needs_key: bool = False
    """True if corosync reads the authkey file."""
    key_path: str = AUTHKEY_PATH
    """The path of the authkey file."""
    logfiles: tuple[str, ...] = ()
    """The paths of all log files in corosync.conf.

    corosync opens these files regardless of to_logfile, and exits with code 7 if it cannot open one.
    """
    directories: tuple[str, ...] = ()
    """Directories that must exist before corosync starts. The authkey's directory comes last.

    `corosync -t` needs them too, because it opens the log files.
    """
    node_names: Mapping[int, str] = frozendict()
    """Node names by node ID."""
    addresses: Mapping[int, Mapping[int, str]] = frozendict()
    """Addresses by node ID and link."""
    ports: Mapping[int, int] = frozendict()
    """The UDP port on which corosync listens, by link."""
    cmap: Mapping[str, str] = frozendict()
    """The values that the daemon loads from the file, as text."""

    @property
    def is_package_sample(self) -> bool:
        """True if the configuration has a single node on loopback, like the default file in Debian's package."""
        return is_alone_on_loopback(self.addresses.values())


@lru_cache(maxsize=32)  # a plan calls this several times per node, and most nodes have the same file
def summarize(conf: bytes, release: Version) -> ConfSummary:
    """Summarize corosync.conf as the given release reads it.

    Invalid settings are omitted, and never raise an exception.
    """
    document = parse(conf)
    cmap = document.cmap(release)
    values = {key: str(entry.value) for key, entry in cmap.entries.items()}
    nodes = numbered_nodes(document)
    logfiles = tuple(path for key, path in values.items() if _LOGFILE.fullmatch(key) and path.startswith("/"))
    directories = [CONF_DIR, STATE_DIR, *log_directories(logfiles)]
    # In 3.x only knet supports encryption. corosync rejects an encrypted configuration with another transport.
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
    """Return the distinct directories of the log files, except "/", which always exists."""
    return tuple(dict.fromkeys(path.rpartition("/")[0] for path in logfiles if path.rfind("/") > 0))


def ring_ports(conf: ConfSummary) -> tuple[int, ...]:
    """Return the UDP ports of the links in use, in link order. For 1.x, the interface sections define the links."""
    links = {link for addresses in conf.addresses.values() for link in addresses}
    links = links or {link for link in conf.ports if f"totem.interface.{link}.bindnetaddr" in conf.cmap}
    return tuple(dict.fromkeys(conf.ports[link] for link in sorted(links) if link in conf.ports))


def is_alone_on_loopback(nodes: Collection[Mapping[int, str]]) -> bool:
    """True if there is exactly one node and it uses only loopback addresses. `nodes` has each node's addresses."""
    addresses = [address for node in nodes for address in node.values()]
    return len(nodes) == 1 and bool(addresses) and all(map(_is_loopback, addresses))


def _is_loopback(address: str) -> bool:
    return address.startswith("127.") or address in ("::1", "localhost")


_WIDEST = 0o644
_WIDEST_WITH_KEY = 0o640  # the file contains the cluster's key
_NEW = 0o644
_NEW_WITH_KEY = 0o600
# May match more than the parser does. A stricter mode is harmless, because corosync reads the file as root.
_INLINE_KEY = regex(rb"^[ \t]*key[ \t]*:", re.MULTILINE)


def has_inline_key(conf: bytes) -> bool:
    """True if the file may contain the cluster's authkey (`totem.key`, corosync 3)."""
    return _INLINE_KEY.search(conf) is not None


def file_mode(conf: bytes, present: int | None) -> int:
    """Return the file mode for writing `conf`.

    `present` is the mode of the file being replaced, or None. The result is never more permissive than `present` or
    0644. A file that contains an authkey is not world-readable.
    """
    with_key = has_inline_key(conf)
    if present is None:
        return _NEW_WITH_KEY if with_key else _NEW
    return present & (_WIDEST_WITH_KEY if with_key else _WIDEST)
