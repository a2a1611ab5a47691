"""Finds the links whose packets reach a node through the interface of another link. Pure.

Linux answers ARP for all its addresses on every interface (`arp_ignore` in the kernel's ip-sysctl.rst). So two swapped
cables pass the probe, but a node then sends on one interface and receives on the other, and each link needs both.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import permutations

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.setup.network.probing.observations import Observations
from corotui.stack.facts.model import NodeFacts

LINKS_CROSSED = "links-crossed"
_MAX_EVIDENCE = 6


@dataclass(frozen=True, slots=True)
class _Crossing:
    """Two nodes between which the packets of a link arrive on the wrong interface."""

    link: int
    nodes: frozenset[str]
    evidence: Evidence


def crossed_links(observations: Observations, facts: Mapping[str, NodeFacts]) -> Iterator[Finding]:
    """Yield one finding if any node receives the packets of a link on the interface of another link."""
    if crossings := list(_crossings(observations, facts)):
        yield _finding(crossings)


def _crossings(observations: Observations, facts: Mapping[str, NodeFacts]) -> Iterator[_Crossing]:
    used = {(end.node, end.interface) for path in observations.paths for end in path.ends}
    for path in observations.paths:
        for sender, receiver in permutations(path.ends, 2):
            seen = observations.neighbors.get(sender.node, {}).get((sender.interface, str(receiver.address)))
            if not seen or receiver.node not in facts:
                continue
            # A VLAN has the MAC address of its parent, so several interfaces can have this one.
            owners = [item.name for item in facts[receiver.node].interfaces if item.mac == seen]
            others = [name for name in owners if (receiver.node, name) in used]
            if others and receiver.interface not in owners:
                text = f"{receiver.address} is on {receiver.interface} of {receiver.node}, but {others[0]} answers"
                evidence = Evidence(text, sender.node, "ip neigh")
                yield _Crossing(path.link, frozenset({sender.node, receiver.node}), evidence)


def _finding(crossings: Sequence[_Crossing]) -> Finding:
    """A swap looks the same from both sides, so it is on a node that all crossings have in common."""
    links = sorted({item.link for item in crossings})
    pairs = [item.nodes for item in crossings]
    suspects = sorted(frozenset.intersection(*pairs) or frozenset.union(*pairs))
    names = format_list(suspects, most=MAX_NAMES)
    places = [f"link {link}" for link in links]
    manual = (
        f"Check that no cables or addresses are swapped on {names}. If both interfaces are in one switch or VLAN, set "
        "the sysctl net.ipv4.conf.all.arp_ignore to 1 on all nodes. Then run `ip neigh flush all` on all nodes."
    )
    return Finding(
        Severity.WARNING,
        LINKS_CROSSED,
        f"On {names}, the packets of {format_list(places)} arrive on the interface of another link.",
        node=suspects[0] if len(suspects) == 1 else None,
        place=", ".join(places),
        why="The links are not independent. If one cable fails, a node can lose both.",
        evidence=tuple(item.evidence for item in crossings[:_MAX_EVIDENCE]),
        remedies=(Remedy("give each link its own interface", manual=manual),),
        basis=SEEN,
        links=tuple(links),
    )
