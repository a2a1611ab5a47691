"""A corosync.conf as it was read: its lines and sections, its nodes and options, and the daemon's map of it."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, lru_cache

from corotui.conf.cmap import Cmap, load_map, parse_integer
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.host import parse_address
from corotui.conf.syntax import ConfLine, child_path, split_lines, to_display, to_latin1
from corotui.conf.version import Version

_NBSP_IS_BLANK = Version(3, 1, 8)


@dataclass(slots=True)
class Section:
    """A section of the file, or the file as a whole (`Document.root`)."""

    name: str
    """Name of the section, "" for the file as a whole."""
    path: str
    """The names of this section and those around it, joined by dots; "" for the root."""
    head: ConfLine
    """The line with the opening brace; for the root one with the number 0."""
    end: ConfLine | None = None
    """The line with the closing brace, None if it is missing."""
    options: list[ConfLine] = field(default_factory=list)
    """The options directly in this section."""
    sections: list[Section] = field(default_factory=list)
    """The sections directly in this one."""

    def walk(self) -> Iterator[Section]:
        """This section and all inside it, in the order of the file."""
        pending = [self]
        while pending:
            section = pending.pop()
            yield section
            pending += reversed(section.sections)

    def option(self, name: str) -> ConfLine | None:
        """The last line directly in this section that sets an option, None if none does."""
        return next((line for line in reversed(self.options) if line.key == name), None)


class Document:
    """A file as it was read. It never changes; edits make a new one. Reading never raises, whatever the bytes.

    Properties are computed when they are first used. Offsets are those of `text`, the file decoded as latin-1, so they
    count bytes.
    """

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.text = data.decode("latin-1")
        self._cmaps: dict[Version, Cmap] = {}

    @cached_property
    def lines(self) -> tuple[ConfLine, ...]:
        """All lines, in the order of the file; together they hold every byte."""
        return tuple(split_lines(self.text))

    @cached_property
    def root(self) -> Section:
        """The tree of sections. A brace that closes nothing is ignored, a section that is not closed ends the file."""
        root = Section("", "", ConfLine(0, 0, 0, 0, "blank"))
        stack = [root]
        for line in self.lines:
            if line.kind == "item":
                stack[-1].options.append(line)
            elif line.kind == "open":
                section = Section(line.key, child_path(stack[-1].path, line.key), line)
                stack[-1].sections.append(section)
                if line.problem and line.value.endswith("}"):
                    section.end = line  # a section on one line, which no release reads
                else:
                    stack.append(section)
            elif line.kind == "close" and len(stack) > 1:
                stack.pop().end = line
        return root

    def sections(self, path: str) -> list[Section]:
        """All sections of that path ("nodelist.node"), in the order of the file."""
        return [section for section in self.root.walk() if section.path == path]

    @cached_property
    def options_by_key(self) -> dict[str, ConfLine]:
        """Full key of an option ("totem.token") -> the last line that sets it, in any section of that path."""
        found = ((child_path(section.path, line.key), line) for section in self.root.walk() for line in section.options)
        return dict(sorted(found, key=lambda option: option[1].number))

    def line_text(self, number: int) -> str:
        """The text of a line (counted from 1) for people, without its ending; "" beyond the end."""
        if not 1 <= number <= len(self.lines):
            return ""
        line = self.lines[number - 1]
        return to_display(self.text[line.start : line.end])

    def cmap(self, release: Version = DEFAULT_RELEASE) -> Cmap:
        """The map that corosync of that release makes of the file."""
        if release not in self._cmaps:
            lines: Sequence[ConfLine] = self.lines
            if release.grammar < 3:
                lines = split_lines(self.text, old=True)
            elif release >= _NBSP_IS_BLANK and "\xa0" in self.text:
                lines = split_lines(self.text, " \t\xa0")
            self._cmaps[release] = load_map(lines, release)
        return self._cmaps[release]

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Document) and other.data == self.data

    def __hash__(self) -> int:
        return hash(self.data)


@lru_cache(maxsize=8)  # the nodes of a cluster have the same file: a plan for 16 of them parsed it 87 times, 0.1 s
def parse(data: bytes) -> Document:
    """Read a file. Never raises; the time is linear in its size."""
    return Document(data)


RING_ADDRESS = re.compile(r"ring([0-9]{1,9})_addr").fullmatch
_NODE_KEY = re.compile(r"nodelist\.node\.(\d{1,9})\.([^.]+)").fullmatch
_LEAST_MADE_NODEID = 1 << 24  # corosync makes a missing nodeid of the IPv4 address; this is 1.0.0.0 as a number


@dataclass(frozen=True, slots=True)
class ConfNode:
    """A node of the nodelist."""

    name: str
    """Its name, "" if the file gives none."""
    nodeid: int | None
    """Its number, None if the file gives none or no number."""
    addresses: Mapping[int, str]
    """Number of the link -> the address as written."""
    position: int
    """Position in the nodelist, from 0."""
    votes: int = 1
    """quorum_votes of the node."""
    line: int = 0
    """Line that opens its section."""

    @property
    def label(self) -> str:
        """What people know the node by: its name, else its first address, else its position in the nodelist."""
        return self.name or next(iter(self.addresses.values()), f"number {self.position + 1}")

    def is_same_machine(self, other: ConfNode) -> bool:
        """Whether a node of another file is this one, which may have got another number, name or address since.

        A machine that took over only the address of another one is not the same.
        """
        pairs = ((self.nodeid, other.nodeid), (self.name, other.name))
        matches = [one == another for one, another in pairs if one and another]
        is_other_machine = len(matches) == len(pairs) and not any(matches)
        shares_address = not set(self.addresses.values()).isdisjoint(other.addresses.values())
        return any(matches) or (shares_address and not is_other_machine)


@lru_cache(maxsize=8)  # the console asks with each key: 0.5 ms with 32 nodes
def conf_nodes(document: Document) -> tuple[ConfNode, ...]:
    """The nodes of the file, in its order. A file of 1.x has none; see `member_addresses`."""
    return tuple(
        _node({line.key: to_display(line.value) for line in section.options}, position, section.head.number)
        for position, section in enumerate(document.sections("nodelist.node"))
    )


def _node(options: Mapping[str, str], position: int, line: int = 0) -> ConfNode:
    votes = parse_integer(options.get("quorum_votes", "1"))
    return ConfNode(
        name=options.get("name", ""),
        nodeid=parse_integer(options.get("nodeid", "")),
        addresses={int(match[1]): value for key, value in options.items() if (match := RING_ADDRESS(key))},
        position=position,
        votes=1 if votes is None else votes,
        line=line,
    )


def numbered_nodes(document: Document) -> dict[int, ConfNode]:
    """The nodes by their number. A node without a nodeid has the number that corosync makes of its address on link 0.

    corosync does so with udp and udpu, for IPv4 (exec/totemip.c, 2.4.6; exec/totemconfig.c, 3.1.7); with knet it
    refuses such a file. If one of these nodes has a name instead of an address, its number is not known. Then all nodes
    without a nodeid are left out, since a part of them would look like all.
    """
    nodes = conf_nodes(document)
    unnumbered = [node for node in nodes if node.nodeid is None]
    mask = 0x7FFFFFFF if option_value(document, "totem.clear_node_high_bit") == "yes" else 0xFFFFFFFF
    made: dict[int, ConfNode] = {}
    for node in unnumbered:
        address = parse_address(to_latin1(node.addresses.get(0, "")))
        if address is not None and address.version == 4:
            made[int(address) & mask] = node
    numbered = {node.nodeid: node for node in nodes if node.nodeid is not None}
    return numbered | (made if len(made) == len(unnumbered) else {})


def nodes_in_map(values: Mapping[str, str]) -> list[ConfNode]:
    """The nodelist of a daemon's map, in its order."""
    by_position: dict[int, dict[str, str]] = {}
    for key, value in values.items():
        if match := _NODE_KEY(key):
            by_position.setdefault(int(match[1]), {})[match[2]] = value
    return [_node(options, position) for position, options in sorted(by_position.items())]


def running_nodes(running: Mapping[str, str], written: Sequence[ConfNode]) -> tuple[ConfNode, ...]:
    """The nodelist that a daemon holds, in its order. `written`: the nodelist of a file.

    With udp and udpu the daemon makes a missing nodeid of the IPv4 address and puts it into its map
    (exec/totemconfig.c, 3.1.7). Such a nodeid is left out where the file has none either.
    """
    unnumbered = [node for node in written if node.nodeid is None]
    return tuple(
        replace(node, nodeid=None)
        if (node.nodeid or 0) >= _LEAST_MADE_NODEID and any(node.is_same_machine(other) for other in unnumbered)
        else node
        for node in nodes_in_map(running)
    )


def pacemaker_name(node: ConfNode, uname: str = "") -> str:
    """The name by which Pacemaker knows a node: its `name`, else a ring0_addr that is no IP address, else `uname -n` of
    the machine (lib/cluster/corosync.c, pcmk__corosync_name). `uname`: what `uname -n` prints, "" if not known."""
    first = node.addresses.get(0, "")
    return node.name or (first if first and parse_address(to_latin1(first)) is None else uname)


def member_addresses(document: Document) -> tuple[tuple[str, ...], ...]:
    """Addresses of the `member` blocks of 1.x, one tuple for each interface."""
    return tuple(
        tuple(
            to_display(line.value)
            for inner in interface.sections
            if inner.name == "member"
            for line in inner.options
            if line.key == "memberaddr"
        )
        for interface in document.sections("totem.interface")
    )


def ring_addresses(document: Document) -> tuple[str, ...]:
    """Every address of the nodelist as written, once; names in place of addresses, too."""
    given = [address for node in conf_nodes(document) for address in node.addresses.values()]
    return tuple(dict.fromkeys(address for address in given if address))


def names_to_resolve(document: Document) -> tuple[str, ...]:
    """Every name that the nodelist has in place of an address, once."""
    return tuple(address for address in ring_addresses(document) if parse_address(to_latin1(address)) is None)


def cluster_name(document: Document) -> str | None:
    """`totem.cluster_name`, None if the file has none."""
    return option_value(document, "totem.cluster_name")


def config_version(document: Document) -> int | None:
    """`totem.config_version`, None if there is none or it is no number."""
    text = option_value(document, "totem.config_version")
    return None if text is None else parse_integer(text, "u64")


def option_value(document: Document, key: str) -> str | None:
    """The value of an option ("totem.token") of a section that occurs once, None if absent. The last line holds."""
    line = document.options_by_key.get(key)
    return None if line is None else to_display(line.value)
