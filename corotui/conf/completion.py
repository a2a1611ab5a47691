"""The option at a position of corosync.conf, and the words that can be typed there."""

from collections.abc import Mapping, Sequence
from itertools import count
from typing import NamedTuple

from corotui.conf import options
from corotui.conf.document import RING_ADDRESS, Document, Section, conf_nodes
from corotui.conf.options import Option
from corotui.conf.version import Version
from corotui.patterns import regex

_KEY = regex(r"\s*([A-Za-z0-9_]*)")
_VALUE = regex(r"\s*([A-Za-z0-9_.]+):\s*(\S*)\s*")


def section_at(document: Document, line: int) -> Section:
    """Return the innermost section that contains a line. Lines are numbered from 1."""
    innermost = document.root
    for section in document.root.walk():
        last = len(document.lines) if section.end is None else section.end.number - 1
        if section is not document.root and section.head.number < line <= last:
            innermost = section
    return innermost


def option_at(document: Document, line: int) -> Option | None:
    """Return the known option that a line sets, or None. Lines are numbered from 1."""
    if not 1 <= line <= len(document.lines):
        return None
    item = document.lines[line - 1]
    if item.kind != "item":
        return None
    path = section_at(document, line).path
    return options.find(f"{path}.{item.key}" if path else item.key)


class Completion(NamedTuple):
    """An option name, section name or value that can be typed."""

    word: str
    start: int
    """The column, counted from 0, from which `text` replaces the rest of the line."""
    text: str
    option: Option | None = None
    note: str = ""
    """A remark beside the word, such as the interface of an address."""


class NodeAddress(NamedTuple):
    """An address that a node has."""

    node: str
    address: str
    interface: str
    network: str


class KnownValues(NamedTuple):
    """What is known about the cluster's machines."""

    names: Sequence[str] = ()
    addresses: Sequence[NodeAddress] = ()
    bind_addresses: Mapping[str, str] = frozendict()
    """The network that each usable `bindnetaddr` stands for."""


_NOTHING_KNOWN = KnownValues()


def completions(
    document: Document,
    line: int,
    typed: str,
    release: Version,
    known: KnownValues = _NOTHING_KNOWN,
    *,
    is_requested: bool = False,
) -> list[Completion]:
    """Return the completions for a line with the text `typed`. Options that the section has are omitted.

    If the list `is_requested` for a value that nothing continues, it has all values that could replace that value.
    """
    section = section_at(document, line)
    if match := _KEY.fullmatch(typed):
        names = _names(section, line, match.start(1), release)
        return sorted((item for item in names if item.word.startswith(match[1])), key=lambda item: item.word)
    match = _VALUE.fullmatch(typed)
    option = options.find(f"{section.path}.{match[1]}".lstrip(".")) if match else None
    if match is None or option is None:
        return []
    if option.kind == "choice":
        default = option.default_in(release)
        values = {value: "default" if value == default else "" for value in option.values_in(release)}
    else:
        values = _known_values(document, section, line, match[1], known)
    words = [] if match[2] in values else [word for word in values if word.startswith(match[2])]
    if is_requested and not words:
        words = list(values)
    return [Completion(word, match.end(1) + 1, f" {word}", option, values[word]) for word in words]


def _names(section: Section, line: int, start: int, release: Version) -> list[Completion]:
    present = {option.key for option in section.options if option.number != line}
    next_link = next(link for link in count() if f"ring{link}_addr" not in present)
    found = []
    for option in options.options_in_section(section.path, release):
        name = option.name.replace("ringX", f"ring{next_link}")
        if name not in present and name.islower():  # the operator chooses the last part of exec_NAME
            found.append(Completion(name, start, f"{name}: ", option))
    for path in options.all_sections():
        parent, _, name = path.rpartition(".")
        if parent == section.path and options.is_section_known(path, release):
            found.append(Completion(name, start, f"{name} {{", note="section"))
    return found


def _known_values(document: Document, section: Section, line: int, key: str, known: KnownValues) -> dict[str, str]:
    """Return the values that the cluster suggests for an option, best first, each with its note."""
    if key == "bindnetaddr":
        return dict(known.bind_addresses)
    if key == "memberaddr":
        return _free_addresses(document, line, key, "", known)
    if section.path != "nodelist.node":
        return {}
    others = [node for node in conf_nodes(document) if node.line != section.head.number]
    owner = _owner(section, line, known)
    if RING_ADDRESS.fullmatch(key):
        return _free_addresses(document, line, key, owner, known)
    if key == "name":
        taken = {node.name for node in others}
        names = sorted(known.names, key=lambda name: name != owner)
        return {name: "has this address" if name == owner else "" for name in names if name not in taken}
    if key == "nodeid":
        used = {node.nodeid for node in others}
        return {str(next(number for number in count(1) if number not in used)): "next free"}
    return {}


def _owner(section: Section, line: int, known: KnownValues) -> str:
    """Return the machine that the other lines of a node's section identify by name or address, or ""."""
    values = {option.key: option.value for option in section.options if option.number != line}
    if values.get("name") in known.names:
        return values["name"]
    addresses = {value for key, value in values.items() if RING_ADDRESS.fullmatch(key)}
    return next((address.node for address in known.addresses if address.address in addresses), "")


def _free_addresses(document: Document, line: int, key: str, owner: str, known: KnownValues) -> dict[str, str]:
    """Return the unused addresses of `owner`, or else of all nodes. Those in the link's network come first."""
    lines = [other for other in document.lines if other.number != line]
    used = {other.value for other in lines if other.key == "memberaddr" or RING_ADDRESS.fullmatch(other.key)}
    on_link = {other.value for other in lines if other.key == key}
    networks = {address.network for address in known.addresses if address.address in on_link}
    free = [address for address in known.addresses if address.address not in used]
    free.sort(key=lambda address: address.network not in networks)
    if owner:
        return {address.address: address.interface for address in free if address.node == owner}
    return {address.address: f"{address.node} {address.interface}" for address in free}
