"""The input that all lint checks of corosync.conf share."""

from collections.abc import Mapping
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.conf.cmap import Cmap
from corotui.conf.diagnostic import Part, Place
from corotui.conf.document import RING_ADDRESS, ConfNode, Document, Section, conf_nodes
from corotui.conf.effects import ConfLink, Timers, conf_links, effective_timers, effective_transport
from corotui.conf.host import Address, Host, parse_address
from corotui.conf.proxmox import looks_like_proxmox
from corotui.conf.syntax import ConfLine, child_path
from corotui.conf.version import Version


@dataclass(frozen=True, slots=True)
class Environment:
    """Known facts about the hosts and networks that the cluster will run on."""

    cloud: str = ""
    """The cloud provider that the cluster runs on, or "" if no known provider is used.

    A name such as "ec2", "azure", "google", "openstack" or "oracle".
    """
    latency_ms: float | None = None
    """The longest round-trip time between two nodes in ms, or None if unknown."""
    resolved_names: Mapping[str, Mapping[str, tuple[str, ...]]] = frozendict()
    """The addresses that each name resolves to, by node and name."""
    addresses: Mapping[str, tuple[str, ...]] = frozendict()
    """The interface addresses of each node."""
    host: Host | None = None
    """The host for which the daemon's behavior is predicted."""
    proxmox: bool | None = None
    """Whether the nodes run Proxmox VE. If None, this is guessed from the file."""
    proxmox_ha: bool = False
    """True if Proxmox VE's HA manager is known to be in use."""


class PlacedOption(NamedTuple):
    """An option in corosync.conf, with the section that contains the option."""

    section: Section
    line: ConfLine
    key: str
    """The section path and option name, joined by a dot."""


class PlacedAddress(NamedTuple):
    """A `ringX_addr` of a node."""

    node: ConfNode
    link: int
    line: ConfLine
    address: Address | None
    """The parsed IP address, or None if the value is a host name."""


@dataclass(frozen=True, slots=True)
class LintContext:
    """A corosync.conf as one corosync release reads it, with the derived values that several lint checks need."""

    document: Document
    release: Version
    cmap: Cmap
    """The cmap that the target corosync release builds from the file."""
    environment: Environment
    options: tuple[PlacedOption, ...]
    """All options in corosync.conf, in section order."""
    nodes: tuple[ConfNode, ...]
    addresses: tuple[PlacedAddress, ...]
    """All addresses in the nodelist, in order."""
    transport: str
    """The transport that corosync uses, whether configured or by default."""
    links: tuple[ConfLink, ...]
    timers: Timers
    """The totem timers that corosync uses, whether configured or by default."""

    @property
    def is_proxmox(self) -> bool:
        """True if the nodes run Proxmox VE, or if that is unknown and the file looks like Proxmox's."""
        known = self.environment.proxmox
        return looks_like_proxmox(self.document) if known is None else known

    def at(self, line: ConfLine | int | None, part: Part = "line") -> Place:
        """Return the position of a line or line number for a diagnostic. None or 0 refers to the whole file."""
        return Place(self.document, line or 0, part)

    def option(self, key: str) -> ConfLine | None:
        """Return the last line that sets an option such as "totem.token", or None."""
        return self.document.options_by_key.get(key)

    def sections_at(self, path: str) -> list[Section]:
        """Return all sections with this path."""
        return self.document.sections(path)


def build_context(document: Document, release: Version, environment: Environment) -> LintContext:
    cmap = document.cmap(release)
    nodes = conf_nodes(document)
    links = conf_links(cmap, release)
    return LintContext(
        document=document,
        release=release,
        cmap=cmap,
        environment=environment,
        options=tuple(
            PlacedOption(section, line, child_path(section.path, line.key))
            for section in document.root.walk()
            for line in section.options
        ),
        nodes=nodes,
        addresses=tuple(
            PlacedAddress(node, int(ring[1]), line, parse_address(line.value))
            for node, section in zip(nodes, document.sections("nodelist.node"), strict=True)
            for line in section.options
            if (ring := RING_ADDRESS.fullmatch(line.key))
        ),
        transport=effective_transport(cmap, release),
        links=links,
        timers=effective_timers(cmap, release, next((link.member_count for link in links if link.number == 0), 0)),
    )
