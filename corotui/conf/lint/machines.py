"""Compares the nodelist with the addresses that the machines have, to find the wrong line and its right value."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import cached_property

from corotui.conf.diagnostic import Diagnostic, Fix, add_below, write_value
from corotui.conf.document import RING_ADDRESS, ConfNode
from corotui.conf.host import Address, network_of, parse_address
from corotui.conf.lint.context import LintContext

_WRONG_ADDRESS = frozenset(
    {"address-elsewhere", "address-loopback", "address-octal", "address-short", "address-twice"}
    | {"bindnet-address", "empty-value", "families", "node-address"}
)
_MAX_LISTED = 8


class Machines:
    """The known machines, and their relation to the nodes of a file."""

    def __init__(self, context: LintContext) -> None:
        self._context = context

    @cached_property
    def _addresses(self) -> Mapping[str, list[Address]]:
        """The addresses of each machine, by its full name and by its short name."""
        environment = self._context.environment
        texts = dict(environment.addresses)
        host = environment.host
        if host is not None and host.addresses is not None and host.hostname is not None:
            texts[host.hostname] = host.addresses
        known = {}
        for name, own in texts.items():
            known[name] = [address for text in own if (address := parse_address(text.partition("/")[0]))]
        for name, addresses in list(known.items()):
            known.setdefault(name.partition(".")[0], addresses)
        return known

    def addresses_of(self, node: ConfNode) -> list[Address]:
        """Return the addresses of the machine with the node's name, or an empty list if it is unknown."""
        return self._addresses.get(node.name, [])

    def unlisted_owner(self, node: ConfNode) -> str:
        """Return the name of the one machine that has all addresses of the node, if no node has that name yet."""
        wanted = [parse_address(text) for text in node.addresses.values()]
        owners = [name for name, own in self._addresses.items() if wanted and all(item in own for item in wanted)]
        listed = {other.name.partition(".")[0] for other in self._context.nodes}
        short_names = {name.partition(".")[0] for name in owners}
        if len(short_names) != 1 or short_names & listed:
            return ""
        uses_full_names = any("." in other.name for other in self._context.nodes)
        return owners[0] if uses_full_names else short_names.pop()

    def address_for(self, node: ConfNode, link: int) -> str:
        """Return the node's only address in a network that the other nodes use on this link, or ""."""
        own = self.addresses_of(node)
        if not own:
            return ""
        networks = set()
        in_use = {parse_address(text) for other, text in node.addresses.items() if other != link}
        for placed in self._context.addresses:
            if placed.link != link or placed.node is node or placed.address is None:
                continue
            theirs = self.addresses_of(placed.node)
            if not theirs or placed.address in theirs:  # a wrong address says nothing about the network
                networks.add(network_of(placed.address))
                in_use.add(placed.address)
        fitting = [item for item in own if network_of(item) in networks and item not in in_use and _is_usable(item)]
        # One of two addresses may be a virtual IP, which moves to another node.
        return str(fitting[0]) if len(fitting) == 1 else ""


def _is_usable(address: Address) -> bool:
    return not address.is_loopback and not address.is_link_local


def lint_machines(context: LintContext) -> Iterator[Diagnostic]:
    """Report addresses in the nodelist that are not configured on their node."""
    machines = Machines(context)
    names = [node.name for node in context.nodes]
    for placed in context.addresses:
        node = placed.node
        own = machines.addresses_of(node)
        if not own or placed.address is None or placed.address in own:
            continue
        if names.count(node.name) > 1 and machines.unlisted_owner(node):
            continue  # the name is wrong, which is reported as name-twice
        usable = [str(address) for address in own if _is_usable(address)]
        listed = ", ".join(usable[:_MAX_LISTED]) + (", ..." if len(usable) > _MAX_LISTED else "")
        why = f"{node.name} has {listed}. " if usable else ""
        why += (
            "With knet this link stays down, and with udpu corosync does not start. Correct the address, or assign it "
            "to an interface."
        )
        message = f"{node.name} does not have the address {placed.line.value}."
        yield context.at(placed.line, "value").error("address-elsewhere", message, why)


def with_known_values(context: LintContext, found: list[Diagnostic]) -> list[Diagnostic]:
    """Return the diagnostics, with a fix for each wrong or missing address or name that the machines reveal."""
    machines = Machines(context)
    result = []
    for item in found:
        fix = None if item.fix else _known_value(context, machines, item)
        # The file may be right and the machine wrong, so the operator decides.
        result.append(replace(item, fix=replace(fix, is_choice=True)) if fix else item)
    return result


def _known_value(context: LintContext, machines: Machines, item: Diagnostic) -> Fix | None:
    if item.code not in _WRONG_ADDRESS and item.code not in ("link-count", "name-missing", "name-twice"):
        return None
    node = next((node for node in reversed(context.nodes) if node.line <= item.line), None)
    if node is None:
        return None
    line = context.document.lines[item.line - 1]
    if item.code in _WRONG_ADDRESS:
        ring = RING_ADDRESS.fullmatch(line.key)
        address = machines.address_for(node, int(ring[1])) if ring else ""
        if address and not line.value:
            return Fix(f"change to {address}", (line.with_value(f" {address}"),))
        return write_value(line, address) if address not in ("", line.value) else None
    if item.code == "link-count":
        missing = {placed.link for placed in context.addresses} - node.addresses.keys()
        address = machines.address_for(node, min(missing)) if len(missing) == 1 and line.kind == "open" else ""
        last = context.sections_at("nodelist.node")[node.position].options[-1:]
        return add_below(context.document, last[0], f"ring{min(missing)}_addr: {address}") if address else None
    name = machines.unlisted_owner(node)
    if not name:
        return None
    return write_value(line, name) if line.key == "name" else add_below(context.document, line, f"name: {name}")
