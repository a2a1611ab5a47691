"""The input of every lint, computed once."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from corotui.conf.cmap import Cmap
from corotui.conf.diagnostic import Part, Place
from corotui.conf.document import RING_ADDRESS, ConfNode, Document, Section, conf_nodes
from corotui.conf.effects import ConfLink, Timers, conf_links, effective_timers, effective_transport
from corotui.conf.host import Address, Host, parse_address
from corotui.conf.syntax import ConfLine, child_path
from corotui.conf.version import Version


@dataclass(frozen=True, slots=True)
class Environment:
    """What is known about the hosts and networks that the ring will run on."""

    cloud: str = ""
    """`"ec2"`, "azure", "google", "openstack", "hetzner", "digitalocean", or "" outside a cloud that is known."""
    latency_ms: float | None = None
    """Longest round trip between two nodes in ms, None if not known."""
    resolved_names: Mapping[str, Mapping[str, tuple[str, ...]]] = field(default_factory=dict)
    """Node -> name -> the addresses that the node's resolver answers."""
    addresses: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Node -> the addresses on its interfaces."""
    host: Host | None = None
    """The host that the verdict is for."""


class PlacedOption(NamedTuple):
    """An option with its section."""

    section: Section
    line: ConfLine
    key: str
    """The full key: path of the section and name."""


class PlacedAddress(NamedTuple):
    """A `ringX_addr` of a node."""

    node: ConfNode
    link: int
    line: ConfLine
    address: Address | None
    """None for a name."""


@dataclass(frozen=True, slots=True)
class LintContext:
    """A file as a release reads it, with everything that several lints need."""

    document: Document
    """The file."""
    release: Version
    """The release that reads it."""
    cmap: Cmap
    """The file as that release's map of keys."""
    environment: Environment
    """What is known of the machines."""
    options: tuple[PlacedOption, ...]
    """All options, in the order of their sections."""
    nodes: tuple[ConfNode, ...]
    """Nodes of the nodelist."""
    addresses: tuple[PlacedAddress, ...]
    """Addresses of the nodelist, in its order."""
    transport: str
    """The transport in effect."""
    links: tuple[ConfLink, ...]
    """Links that the file configures."""
    timers: Timers
    """The timers in effect."""

    def at(self, line: ConfLine | int | None, part: Part = "line") -> Place:
        """A place of the file, for a diagnostic. The line, or its number; None or 0 means the file as a whole."""
        return Place(self.document, line or 0, part)

    def option(self, key: str) -> ConfLine | None:
        """The line that sets an option ("totem.token"), the last one if several do; None if none does."""
        return self.document.options_by_key.get(key)

    def sections_at(self, path: str) -> list[Section]:
        """Sections of that path."""
        return self.document.sections(path)


def build_context(document: Document, release: Version, environment: Environment) -> LintContext:
    """Computes the context of a file."""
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
            if (ring := RING_ADDRESS(line.key))
        ),
        transport=effective_transport(cmap, release),
        links=links,
        timers=effective_timers(cmap, release, next((link.member_count for link in links if link.number == 0), 0)),
    )
