"""Detection of links that use the same network card, and therefore fail together."""

from collections.abc import Iterator, Mapping
from itertools import combinations

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.conf.host import parse_address
from corotui.stack.facts.interface_stack import stack_of
from corotui.stack.facts.model import NodeFacts


def link_wires(facts: NodeFacts, address: str) -> frozenset[str]:
    """Return the network cards that carry a node's link address, below any VLAN, bond or bridge."""
    wanted = {parse_address(address), *facts.resolves.get(address, ())}
    names = [interface.name for interface, own in facts.addresses() if own.ip in wanted and not interface.loopback]
    return stack_of(facts).wires(names[0]) if names else frozenset()


def shared_interface_findings(
    facts: Mapping[str, NodeFacts], addresses: Mapping[str, Mapping[int, str]]
) -> Iterator[Finding]:
    """Yield a warning for each pair of links that shares a card. `addresses` has each node's address by link number."""
    shared: dict[tuple[int, int], dict[str, frozenset[str]]] = {}
    for name, own in facts.items():
        wires = {link: link_wires(own, address) for link, address in addresses.get(name, {}).items()}
        for one, other in combinations(sorted(wires), 2):
            if common := wires[one] & wires[other]:
                shared.setdefault((one, other), {})[name] = common
    for (one, other), nodes in shared.items():
        interfaces = format_list(sorted({wire for common in nodes.values() for wire in common}))
        yield Finding(
            Severity.WARNING,
            "links-share-interface",
            f"Links {one} and {other} use the same interface ({interfaces}) on {format_list(list(nodes), most=6)}.",
            why="One failed card, cable or switch port takes down both links.",
            remedies=(Remedy("separate the links", manual="Move one link to another network card and switch."),),
            basis=SEEN,
        )
