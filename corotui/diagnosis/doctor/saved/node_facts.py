"""Read the pasted output of `ip addr` and /etc/hosts into the facts against which corosync.conf is checked. No I/O."""

from collections.abc import Iterator, Sequence

from corotui.cluster.basis import REPORTED
from corotui.cluster.commands import command
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.short_names import comparable_name
from corotui.cluster.subject import Part
from corotui.conf.document import Document, conf_nodes
from corotui.conf.host import Address, parse_address
from corotui.conf.lint.context import Environment
from corotui.diagnosis.doctor.saved.subjects import NEED_COROSYNC, node_subject, on_host
from corotui.logs.pasted.parts import PartKind, TextPart
from corotui.patterns import regex

_INET = regex(r"\binet6? (?:addr: ?)?([^\s/%]+)")
_BRIEF = regex(r"(?m)^\s*\S+\s+(?:UP|DOWN|UNKNOWN|LOWERLAYERDOWN)\b(.*)")
_BRIEF_DOWN = regex(r"(?m)^[ \t]*\S+[ \t]+(?:LOWERLAYER)?DOWN[ \t]+\S+/\d.*")
_WITH_PREFIX = regex(r"([^\s/]+)/\d+")
_INTERFACE = regex(r"(?m)^\s*(?:\d+: )?([\w.-]+)(?:@\S+)?: (?:flags=\d+)?<([A-Z_,-]*)>")
"""The first line of an interface in the output of `ip addr` or `ifconfig`, with its name and its flags."""
_OMISSION = regex(r"\.\.\.|…")


class SavedFacts:
    """The outputs that describe a node. Each counts only for what it shows completely."""

    def __init__(self, parts: Sequence[TextPart]) -> None:
        self._parts = [part for part in parts if part.kind in (PartKind.ADDRESSES, PartKind.HOSTS)]
        self._used: set[TextPart] = set()

    def environment(self, document: Document) -> Environment:
        """Return what the outputs show about the nodes and the names in a corosync.conf."""
        addresses = {}
        resolved = {}
        for part in self._parts:
            if part.kind is PartKind.HOSTS and conf_nodes(document):
                resolved[part.host or "the node of this /etc/hosts"] = _listed_names(part, document)
                self._used.add(part)
            elif part.kind is PartKind.ADDRESSES and (node := _owner(part, document)):
                addresses[node] = tuple(str(address) for address in _all_addresses(part) if not address.is_link_local)
                self._used.add(part)
        return Environment(resolved_names=resolved, addresses=addresses)

    def interface_findings(self, document: Document) -> Iterator[Finding]:
        """Yield a finding for each interface that has an address of the nodelist, and is down or has no carrier."""
        for part in self._parts:
            owner = _owner(part, document) if part.kind is PartKind.ADDRESSES else ""
            own = [text for node in conf_nodes(document) if node.name == owner for text in node.addresses.values()]
            for name, flags, body in _interfaces(part):
                if not _is_usable(flags) and not set(own).isdisjoint(_INET.findall(body)):
                    yield _interface_finding(owner, name, flags, is_only_link=len(own) == 1)

    def unused(self) -> Iterator[tuple[TextPart, str]]:
        """Yield the outputs that no corosync.conf was checked against, each with a description."""
        for part in self._parts:
            if part in self._used:
                continue
            if part.kind is PartKind.HOSTS:
                yield part, "/etc/hosts, which is checked only against a nodelist"
            elif _all_addresses(part):
                yield part, "a list of addresses, which needs a nodelist, and a prompt with the name of its node"
            else:
                yield part, "a list of interfaces or addresses that is incomplete; use the whole output of `ip addr`"

    def unjudged_lines(self) -> Iterator[str]:
        """Yield the interfaces that have an address and are down, if no corosync.conf shows whether they matter."""
        for part in self._parts:
            if part.kind is PartKind.ADDRESSES and part not in self._used:
                yield from _BRIEF_DOWN.findall(part.text)
                for name, flags, body in _interfaces(part):
                    if not _is_usable(flags) and _INET.search(body):
                        yield f"{name}: <{flags}>"


def _interfaces(part: TextPart) -> Iterator[tuple[str, str, str]]:
    """Yield the name, the flags and the further lines of each interface."""
    _, *pieces = _INTERFACE.split(part.text)
    return zip(pieces[::3], pieces[1::3], pieces[2::3], strict=True)


def _is_usable(flags: str) -> bool:
    return "UP" in flags.split(",") and "NO-CARRIER" not in flags


def _interface_finding(node: str, name: str, flags: str, *, is_only_link: bool) -> Finding:
    if "NO-CARRIER" in flags:
        code = "no-carrier"
        state = "has no carrier"
        manual = "Check the cable and the switch port, or the network of the virtual machine."
    else:
        code = "interface-down"
        state = "is down"
        manual = f"Run `{command('ip', 'link', 'set', name, 'up')}` on {node}, and check its network configuration."
    return Finding(
        Severity.ERROR if is_only_link else Severity.WARNING,
        code,
        f"{name} on {node} {state}, and corosync.conf lists its address.",
        node=node,
        place=name,
        evidence=(Evidence(f"{name}: <{flags}>", node, "ip addr"),),
        remedies=(Remedy(f"bring {name} up on {node}", manual=manual),),
        about=(node_subject(Part.INTERFACE, node),),
        breaks=on_host(node, *NEED_COROSYNC) if is_only_link else (),
        basis=REPORTED,
    )


def _listed_names(part: TextPart, document: Document) -> dict[str, tuple[str, ...]]:
    """Return the addresses of the names in the nodelist. A name that /etc/hosts lacks may be in DNS."""
    entries = [line.partition("#")[0].lower().split() for line in part.lines]
    found = {}
    for node in conf_nodes(document):
        for name in node.addresses.values():
            if addresses := [words[0] for words in entries if name.lower() in words[1:] and parse_address(words[0])]:
                found[name] = tuple(addresses)
    return found


def _all_addresses(part: TextPart) -> list[Address]:
    """Return the addresses of a host, or none if some are masked or left out. Every host has a loopback address."""
    texts = _INET.findall(part.text) + _WITH_PREFIX.findall(" ".join(_BRIEF.findall(part.text)))
    addresses = [address for address in map(parse_address, texts) if address is not None]
    is_whole = len(addresses) == len(texts) and not _OMISSION.search(part.text)
    has_loopback = any(address.is_loopback for address in addresses)
    has_other = any(not address.is_loopback for address in addresses)
    if is_whole and has_loopback and has_other:
        return addresses
    return []


def _owner(part: TextPart, document: Document) -> str:
    """Return the name of the node whose addresses a part lists in all the families that it needs, or ""."""
    addresses = _all_addresses(part)
    families = {address.version for address in addresses}
    for node in conf_nodes(document):
        own = [address for address in map(parse_address, node.addresses.values()) if address is not None]
        if part.host:
            is_owner = comparable_name(node.name) == comparable_name(part.host)
        else:
            is_owner = any(address in addresses and not address.is_loopback for address in own)
        if is_owner and addresses and families.issuperset(address.version for address in own):
            return node.name
    return ""
