"""A parsed corosync.conf, with its lines, sections, nodes and options, and the cmap that corosync builds from it."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import field, replace
from functools import cached_property, lru_cache

from corotui.classes import dataclass
from corotui.conf.cmap import Cmap, load_map, parse_integer
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.host import parse_address
from corotui.conf.syntax import ConfLine, child_path, split_lines, to_display, to_latin1
from corotui.conf.version import Version
from corotui.patterns import regex

_NBSP_IS_BLANK = Version(3, 1, 8)


@dataclass(slots=True)
class Section:
    """A section of corosync.conf, or the whole file (`Document.root`)."""

    name: str
    """The section name, or "" for the root section, which is the whole file."""
    path: str
    """The dotted path of the section, or "" for the root section, which is the whole file."""
    head: ConfLine
    """The line with the section's opening brace. The root section has a placeholder with line number 0."""
    end: ConfLine | None = None
    """The line with the closing brace, or None if the brace is missing."""
    options: list[ConfLine] = field(default_factory=list)
    """The options directly in this section."""
    sections: list[Section] = field(default_factory=list)
    """The direct subsections."""

    def walk(self) -> Iterator[Section]:
        """Yield this section and all nested sections in file order."""
        pending = [self]
        while pending:
            section = pending.pop()
            yield section
            pending += reversed(section.sections)

    def option(self, name: str) -> ConfLine | None:
        """Return the last line directly in this section that sets the option, or None."""
        return next((line for line in reversed(self.options) if line.key == name), None)


class Document:
    """An immutable parsed file. Edits return a new document. Parsing never raises, for any input.

    Properties are computed on first use. Offsets refer to `text`, which is the file decoded as latin-1, so they are
    byte offsets.
    """

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.text = data.decode("latin-1")
        self._cmaps: dict[Version, Cmap] = {}

    @cached_property
    def lines(self) -> tuple[ConfLine, ...]:
        """All lines of corosync.conf in order. Every byte of the file belongs to one of these lines."""
        return tuple(split_lines(self.text))

    @cached_property
    def root(self) -> Section:
        """The section tree. An unmatched closing brace is ignored. An unclosed section extends to the last line."""
        root = Section("", "", ConfLine(0, 0, 0, 0, "blank"))
        stack = [root]
        for line in self.lines:
            if line.kind == "item":
                stack[-1].options.append(line)
            elif line.kind == "open":
                section = Section(line.key, child_path(stack[-1].path, line.key), line)
                stack[-1].sections.append(section)
                if line.problem and line.value.endswith("}"):
                    section.end = line  # a one-line section, which no release supports
                else:
                    stack.append(section)
            elif line.kind == "close" and len(stack) > 1:
                stack.pop().end = line
        return root

    def sections(self, path: str) -> list[Section]:
        """Return all sections with this path, such as "nodelist.node", in file order."""
        return list(self._sections_by_path.get(path, ()))

    @cached_property
    def _sections_by_path(self) -> dict[str, list[Section]]:
        found: dict[str, list[Section]] = {}
        for section in self.root.walk():
            found.setdefault(section.path, []).append(section)
        return found

    @cached_property
    def options_by_key(self) -> dict[str, ConfLine]:
        """The last line that sets each option, by full option path such as "totem.token"."""
        found = ((child_path(section.path, line.key), line) for section in self.root.walk() for line in section.options)
        return dict(sorted(found, key=lambda option: option[1].number))

    def line_text(self, number: int) -> str:
        """Return a line (numbered from 1) for display, without its line ending. Return "" if there is no such line."""
        if not 1 <= number <= len(self.lines):
            return ""
        line = self.lines[number - 1]
        return to_display(self.text[line.start : line.end])

    def cmap(self, release: Version = DEFAULT_RELEASE) -> Cmap:
        """Return the cmap that the given corosync release builds from the file."""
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


@lru_cache(maxsize=8)  # nodes usually have the same file, and a plan parses it several times per node
def parse(data: bytes) -> Document:
    """Parse corosync.conf in linear time. Never raises an exception."""
    return Document(data)


RING_ADDRESS = regex(r"ring([0-9]{1,9})_addr")
_NODE_KEY = regex(r"nodelist\.node\.(\d{1,9})\.([^.]+)")
_MIN_DERIVED_NODEID = 1 << 24  # corosync derives a missing nodeid from the IPv4 address; this is 1.0.0.0


@dataclass(frozen=True, slots=True)
class ConfNode:
    """A node in the nodelist."""

    name: str
    """The node name, or "" if it is not set."""
    nodeid: int | None
    """The node ID, or None if it is missing or not a number."""
    addresses: Mapping[int, str]
    """The node's addresses as written in corosync.conf, by link number."""
    position: int
    """The node's index in the nodelist, starting at 0."""
    votes: int = 1
    """The node's quorum_votes."""
    line: int = 0
    """The first line of the node's section."""

    @property
    def label(self) -> str:
        """The display name: the node's name, or else its first address, or else its position in the nodelist."""
        return self.name or next(iter(self.addresses.values()), f"number {self.position + 1}")

    def is_same_machine(self, other: ConfNode) -> bool:
        """True if a node from another file is the same machine, even if its ID, name or address has changed.

        A node with a different ID and name that only reuses the address is a different machine.
        """
        pairs = ((self.nodeid, other.nodeid), (self.name, other.name))
        matches = [one == another for one, another in pairs if one and another]
        is_other_machine = len(matches) == len(pairs) and not any(matches)
        shares_address = not set(self.addresses.values()).isdisjoint(other.addresses.values())
        return any(matches) or (shares_address and not is_other_machine)


@lru_cache(maxsize=8)  # the console calls this on every key press; it takes 0.5 ms with 32 nodes
def conf_nodes(document: Document) -> tuple[ConfNode, ...]:
    """Return the nodes of the nodelist in file order. A 1.x file has no nodelist; see `member_addresses`."""
    return tuple(
        _node({line.key: to_display(line.value) for line in section.options}, position, section.head.number)
        for position, section in enumerate(document.sections("nodelist.node"))
    )


def hidden_node_line(document: Document) -> int | None:
    """Return the first line of a node that a missing or surplus brace has moved out of the nodelist, or None."""
    listed = {section.head.number for section in document.sections("nodelist.node")}
    for section in document.root.walk():
        if section.name == "node" and section.option("ring0_addr") and section.head.number not in listed:
            return section.head.number
    return None


def _node(options: Mapping[str, str], position: int, line: int = 0) -> ConfNode:
    votes = parse_integer(options.get("quorum_votes", "1"))
    return ConfNode(
        name=options.get("name", ""),
        nodeid=parse_integer(options.get("nodeid", "")),
        addresses={int(match[1]): value for key, value in options.items() if (match := RING_ADDRESS.fullmatch(key))},
        position=position,
        votes=1 if votes is None else votes,
        line=line,
    )


def numbered_nodes(document: Document) -> dict[int, ConfNode]:
    """Return the nodes by node ID. A missing nodeid is derived from the address on link 0, as corosync does.

    corosync derives IDs for udp and udpu over IPv4 (exec/totemip.c, 2.4.6; exec/totemconfig.c, 3.1.7). With knet it
    rejects such a file. If one of these nodes has a host name instead of an address, its ID is unknown. All nodes
    without a nodeid are then omitted, because a partial list would look complete.
    """
    nodes = conf_nodes(document)
    unnumbered = [node for node in nodes if node.nodeid is None]
    mask = 0x7FFFFFFF if option_value(document, "totem.clear_node_high_bit") == "yes" else 0xFFFFFFFF
    derived: dict[int, ConfNode] = {}
    for node in unnumbered:
        address = parse_address(to_latin1(node.addresses.get(0, "")))
        if address is not None and address.version == 4:
            derived[int(address) & mask] = node
    numbered = {node.nodeid: node for node in nodes if node.nodeid is not None}
    return numbered | (derived if len(derived) == len(unnumbered) else {})


def nodes_in_map(values: Mapping[str, str]) -> list[ConfNode]:
    """Return the nodes of the nodelist in a daemon's cmap, in order."""
    by_position: dict[int, dict[str, str]] = {}
    for key, value in values.items():
        if match := _NODE_KEY.fullmatch(key):
            by_position.setdefault(int(match[1]), {})[match[2]] = value
    return [_node(options, position) for position, options in sorted(by_position.items())]


def running_nodes(running: Mapping[str, str], written: Sequence[ConfNode]) -> tuple[ConfNode, ...]:
    """Return the nodelist of a running daemon, in order. `written` is the nodelist of a file.

    With udp and udpu, the daemon derives a missing nodeid from the IPv4 address and stores it in its map
    (exec/totemconfig.c, 3.1.7). Such a nodeid is dropped if the file has no nodeid for that node.
    """
    unnumbered = [node for node in written if node.nodeid is None]
    return tuple(
        replace(node, nodeid=None)
        if (node.nodeid or 0) >= _MIN_DERIVED_NODEID and any(node.is_same_machine(other) for other in unnumbered)
        else node
        for node in nodes_in_map(running)
    )


def pacemaker_name(node: ConfNode, uname: str = "") -> str:
    """Return the name that Pacemaker uses for a node (lib/cluster/corosync.c, pcmk__corosync_name).

    This is the node's `name`, or else its ring0_addr if that is a host name, or else `uname`. Pass the output of `uname
    -n` on the node as `uname`, or "" if it is unknown.
    """
    first = node.addresses.get(0, "")
    return node.name or (first if first and parse_address(to_latin1(first)) is None else uname)


def member_addresses(document: Document) -> tuple[tuple[str, ...], ...]:
    """Return the addresses in the `member` sections of a 1.x file, with one tuple per interface."""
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
    """Return the distinct addresses and host names in the nodelist, as written."""
    given = [address for node in conf_nodes(document) for address in node.addresses.values()]
    return tuple(dict.fromkeys(address for address in given if address))


def names_to_resolve(document: Document) -> tuple[str, ...]:
    """Return the distinct host names that the nodelist uses instead of IP addresses."""
    return tuple(address for address in ring_addresses(document) if parse_address(to_latin1(address)) is None)


def cluster_name(document: Document) -> str | None:
    """Return `totem.cluster_name`, or None if it is not set."""
    return option_value(document, "totem.cluster_name")


def config_version(document: Document) -> int | None:
    """Return `totem.config_version`, or None if it is missing or not a number."""
    text = option_value(document, "totem.config_version")
    return None if text is None else parse_integer(text, "u64")


def option_value(document: Document, key: str) -> str | None:
    """Return the value of an option in a non-repeating section, such as "totem.token", or None. The last line wins."""
    line = document.options_by_key.get(key)
    return None if line is None else to_display(line.value)
