"""Which links the nodes could have: their addresses, grouped by network, judged, and put in order with the reasons."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from ipaddress import ip_network
from itertools import islice, permutations

from corotui.cluster.phrasing import format_list
from corotui.conf.version import Version
from corotui.facts.interface_stack import (
    InterfaceStack,
    bridge_purpose,
    default_interface,
    format_speed,
    is_tunnel,
    stack_of,
)
from corotui.facts.model import Address, Interface, IpAddress, IpNetwork, NodeFacts
from corotui.network.model import Endpoint, LinkKind, LinkProposal

MAX_ADDRESSES = 256
"""Addresses per node that can become links. Comparing their networks takes quadratic time."""


@dataclass(frozen=True, slots=True)
class Candidate:
    """An address that may become a node's end of a link."""

    end: Endpoint
    """The end that it makes."""
    interface: Interface
    """The interface that has the address."""
    address: Address
    """The address."""

    @property
    def kind(self) -> LinkKind:
        """What a link over it could be. A single address is one that packets are routed to."""
        if self.address.ip.is_link_local:
            return LinkKind.LINK_LOCAL
        if not self.end.wires:
            return LinkKind.HOST_ONLY
        if self.address.peer is not None:
            return LinkKind.POINT_TO_POINT
        return LinkKind.ROUTED if self.address.is_single else LinkKind.SUBNET

    @property
    def network(self) -> IpNetwork:
        """The network that a link over it is called by. That of a point-to-point address holds both of its ends."""
        if self.kind is LinkKind.POINT_TO_POINT and self.address.peer is not None:
            return widened(ip_network(self.address.ip), [self.address.peer])
        return _LINK_LOCAL if self.kind is LinkKind.LINK_LOCAL else self.address.network


_LINK_LOCAL = ip_network("169.254.0.0/16")


def widened(network: IpNetwork, addresses: Collection[IpAddress]) -> IpNetwork:
    """The smallest network around this one that holds all addresses of its family."""
    while any(ip.version == network.version and ip not in network for ip in addresses):
        network = network.supernet()
    return network


@dataclass(frozen=True)
class NodesNetwork:
    """The network side of the facts of all nodes."""

    facts: Mapping[str, NodeFacts]
    """The facts, by name of the node."""

    @cached_property
    def oldest_release(self) -> Version | None:
        """The oldest corosync that a node has; None where none is known."""
        releases = (node.corosync.release for node in self.facts.values())
        return min((release for release in releases if release is not None), default=None)

    @cached_property
    def stacks(self) -> Mapping[str, InterfaceStack]:
        """The interfaces of each node, stacked."""
        return {node: stack_of(facts) for node, facts in self.facts.items()}

    @cached_property
    def candidates(self) -> tuple[Candidate, ...]:
        """All addresses but those of loopback, multicast, and link-local ones of IPv6, which every interface has."""
        return tuple(found for node in self.facts for found in islice(self._candidates_of(node), MAX_ADDRESSES))

    def _candidates_of(self, node: str) -> Iterator[Candidate]:
        for interface, address in self.facts[node].addresses():
            if interface.loopback or not _is_for_links(address):
                continue
            end = Endpoint.of(node, interface, address, self.stacks[node])
            # kube-ipvs0 has a single address for every service of a Kubernetes cluster.
            if end.wires or not address.is_single:
                yield Candidate(end, interface, address)

    @cached_property
    def holders(self) -> Mapping[IpAddress, tuple[Candidate, ...]]:
        """Who has an address, by address. Those inside a host and link-local ones may repeat and are left out."""
        holders: dict[IpAddress, dict[str, Candidate]] = {}
        for candidate in self.candidates:
            if candidate.kind not in (LinkKind.HOST_ONLY, LinkKind.LINK_LOCAL):
                holders.setdefault(candidate.address.ip, {}).setdefault(candidate.end.node, candidate)
        return {ip: tuple(by_node.values()) for ip, by_node in holders.items()}

    @cached_property
    def _names(self) -> Mapping[str, frozenset[IpAddress]]:
        """What the name of each node means, on the node itself and on the others."""
        names: dict[str, frozenset[IpAddress]] = {}
        for node, own in self.facts.items():
            answers = [own.own_name, *(other.resolves.get(node, ()) for other in self.facts.values())]
            names[node] = frozenset(ip for answer in answers for ip in answer)
        return names

    @cached_property
    def default_wires(self) -> Mapping[str, frozenset[str]]:
        """The wires under the interface of each node's default route."""
        return {node: self.stacks[node].wires(default_interface(facts)) for node, facts in self.facts.items()}

    def own_first(self, candidates: Sequence[Candidate]) -> list[tuple[Candidate, str]]:
        """Addresses of one node in one network: the one that it keeps for itself first, movable ones last.

        Each comes with what speaks against it, as a phrase. Those of the same kind keep the node's order.
        """
        node = candidates[0].end.node
        named, cloud = self._names[node], self.facts[node].cloud
        by_cloud = {ip for interface in (cloud.interfaces if cloud else ()) for ip in interface.secondary_addresses}
        any_named = any(each.address.ip in named for each in candidates)
        any_dynamic = any(each.address.dynamic for each in candidates)
        any_wide = any(not each.address.is_single for each in candidates)

        def doubts(each: Candidate) -> tuple[str, ...]:
            """Why the address may move to another node, the strongest reason first; "" for each that does not hold."""
            address, fault = each.address, each.end.fault
            # DHCP gives a machine its own address. In IPv6 an address that expires comes from a router, and a fixed one
            # is what the operator gave.
            expected = any_dynamic and address.dynamic == (each.address.ip.version == 6)
            reasons = {
                f"{each.interface.name} {fault}": fault,
                "another node has it, too": len(self.holders.get(each.address.ip, ())) > 1,
                f"a single address (/{address.prefix}), as failover addresses are": address.is_single and any_wide,
                f"labelled {address.label}, as failover addresses are": address.label,
                "the cloud calls it secondary": each.address.ip in by_cloud,
                f"{node} does not mean it": any_named and each.address.ip not in named,
                "a router gave it" if address.dynamic else "DHCP did not give it": expected,
                "secondary": address.secondary,
            }
            return tuple(reason if holds else "" for reason, holds in reasons.items())

        ordered = sorted(candidates, key=lambda each: [bool(reason) for reason in doubts(each)])
        return [(each, next(filter(None, doubts(each)), "it comes later")) for each in ordered]


def _is_for_links(address: Address) -> bool:
    ip = address.ip
    return not (ip.is_loopback or ip.is_multicast or ip.is_unspecified or (ip.version == 6 and ip.is_link_local))


def bound_address(interfaces: Iterable[Interface], bindnetaddr: IpAddress) -> IpAddress | None:
    """The address that corosync binds to; None if none fits, where 1.x and 2.x fall back to loopback.

    An address that is equal wins. Else it is the first, in the node's order, whose network is that of `bindnetaddr` by
    the address's own mask (corosync 2.4 and 3.1, exec/totemip.c, totemip_iface_check).
    """
    fitting = [
        address.ip
        for interface in interfaces
        for address in interface.addresses
        if interface.enabled is not False and bindnetaddr in address.network
    ]
    return bindnetaddr if bindnetaddr in fitting else next(iter(fitting), None)


def common_bindnetaddr(endpoints: Sequence[Endpoint], facts: Mapping[str, NodeFacts]) -> str:
    """The bindnetaddr with which every node binds to its end; "" if no single one does."""
    for address in dict.fromkeys(end.network.network_address for end in endpoints):
        if all(bound_address(facts[end.node].interfaces, address) == end.address for end in endpoints):
            return str(address)
    return ""


def _link(
    group: Sequence[Candidate], nodes: NodesNetwork, kind: LinkKind, network: IpNetwork | None = None
) -> LinkProposal:
    """The link over these addresses, of which each node takes its own. `network`: None for the smallest around them."""
    by_node: dict[str, list[Candidate]] = {}
    for candidate in group:
        by_node.setdefault(candidate.end.node, []).append(candidate)
    own = [nodes.own_first(by_node[node]) for node in nodes.facts if node in by_node]
    chosen = [candidates[0][0] for candidates in own]
    ends = tuple(candidate.end for candidate in chosen)
    missing = tuple(node for node in nodes.facts if node not in by_node)
    has_tunnel = any(is_tunnel(candidate.interface) for candidate in chosen)
    network = network or widened(chosen[0].address.network, [end.address for end in ends])
    notes = [note for candidates in own for note in _ambiguity(candidates)]
    notes += _notes(network, ends, kind, is_tunnel=has_tunnel)
    reason = _why_unusable(chosen, missing, kind)
    return LinkProposal(
        network=network,
        endpoints=ends,
        missing=missing,
        usable=not reason,
        reason=reason,
        notes=() if kind is LinkKind.HOST_ONLY else tuple(notes),
        kind=kind,
        is_tunnel=has_tunnel,
        bindnetaddr="" if missing else common_bindnetaddr(ends, nodes.facts),
    )


def _ambiguity(own: Sequence[tuple[Candidate, str]]) -> Iterator[str]:
    (best, _), *others = own
    if others:
        listed = "; ".join(f"not {other.address.ip} ({other.interface.name}: {why})" for other, why in others[:4])
        more = f" and {len(others) - 4} more" if len(others) > 4 else ""
        yield f"{best.end.node} has {len(own)} addresses in it: {best.address.ip} is taken, {listed}{more}"
    if {other.interface.name for other, _ in others} - {best.interface.name}:
        yield f"{best.end.node} is in it with more than one interface: answers may leave by the other one"


def _why_unusable(chosen: Sequence[Candidate], missing: Sequence[str], kind: LinkKind) -> str:
    """Why these addresses make no link, or "" if they do."""
    ends = [candidate.end for candidate in chosen]
    if kind is LinkKind.HOST_ONLY:
        purposes = dict.fromkeys(bridge_purpose(each.interface) or each.end.what for each in chosen)
        what = format_list([purpose for purpose in purposes if purpose]) or "an interface inside the host"
        return f"{what}: it ends on each host, no other machine is behind it"
    if kind is LinkKind.LINK_LOCAL:
        return "link-local addresses: an interface makes one up where it got none, and may make up another"
    if kind is LinkKind.POINT_TO_POINT and len(ends) > 2:
        return "point-to-point: each address leads to one other node only"
    for ip, count in Counter(end.address for end in ends).items():
        if count > 1:
            return f"{format_list([end.node for end in ends if end.address == ip])} have the same address {ip}"
    if missing:
        return f"{format_list(missing)} {'has' if len(missing) == 1 else 'have'} no address in it"
    if faults := [f"{end.interface} on {end.node} {end.fault}" for end in ends if end.fault]:
        return format_list(faults, most=4)
    apart = _outside_of_a_mask(ends) if kind is LinkKind.SUBNET else None
    if apart is not None:
        one, other = apart
        return f"{_masks(ends)}, and {other.address} of {other.node} is outside the network of {one.node}"
    return ""


def _outside_of_a_mask(ends: Sequence[Endpoint]) -> tuple[Endpoint, Endpoint] | None:
    """A node, and another whose address is not in the network that the first node's mask makes."""
    pairs = permutations(ends, 2)
    return next(((one, other) for one, other in pairs if other.address not in one.network), None)


def _masks(ends: Sequence[Endpoint]) -> str:
    return "the masks differ: " + by_value((f"/{end.prefix}", end.node) for end in ends)


def by_value(values: Iterable[tuple[str, str]]) -> str:
    """Which nodes have which value, the most frequent value first: "9000 on node1 and node2, 1500 on node3"."""
    nodes: dict[str, list[str]] = {}
    for value, node in values:
        nodes.setdefault(value, []).append(node)
    ordered = sorted(nodes.items(), key=lambda item: -len(item[1]))
    return ", ".join(f"{value} on {format_list(having)}" for value, having in ordered)


def mtus_by_value(ends: Sequence[Endpoint]) -> str:
    """Which nodes have which MTU."""
    return by_value((str(end.mtu), end.node) for end in ends if end.mtu is not None)


def _notes(network: IpNetwork, ends: Sequence[Endpoint], kind: LinkKind, *, is_tunnel: bool) -> Iterator[str]:
    if len({end.mtu for end in ends} - {None}) > 1:
        yield "the MTU differs: " + mtus_by_value(ends)
    if kind is LinkKind.SUBNET and len({end.prefix for end in ends}) > 1 and _outside_of_a_mask(ends) is None:
        yield _masks(ends)
    if network.version == 4 and network.prefixlen == 31:
        yield "a /31 has room for two nodes only"
    if is_tunnel:
        yield "a tunnel: it fails with the network under it"
    if kind is LinkKind.ROUTED:
        yield "subnets: " + ", ".join(f"{end.node} {end.address}/{end.prefix}" for end in ends)
        yield "transport udp needs a ttl above 1 there; knet and udpu do not"
        yield "set token to 10 times the longest round trip at least; the probe measures it"


def _groups(nodes: NodesNetwork, kind: LinkKind) -> Mapping[IpNetwork, Sequence[Candidate]]:
    """The addresses of this kind by their network. A point-to-point address needs a node at its other end.

    Nodes may have different masks for one network: the narrower one belongs to the wider one then. If a node is in
    both, they are two networks.
    """
    groups: dict[IpNetwork, list[Candidate]] = {}
    for candidate in nodes.candidates:
        if candidate.kind is kind and (candidate.address.peer is None or candidate.address.peer in nodes.holders):
            groups.setdefault(candidate.network, []).append(candidate)
    merged: dict[IpNetwork, list[Candidate]] = {}
    for network in sorted(groups, key=lambda each: each.prefixlen):
        holders = {candidate.end.node for candidate in groups[network]}
        around = (
            wide
            for wide, group in merged.items()
            if wide.overlaps(network) and holders.isdisjoint(candidate.end.node for candidate in group)
        )
        merged.setdefault(next(around, network), []).extend(groups[network])
    return merged


_ROUTABLE = (LinkKind.SUBNET, LinkKind.ROUTED, LinkKind.POINT_TO_POINT)


def _routed(nodes: NodesNetwork) -> Iterator[LinkProposal]:
    """Links over the interfaces with the default routes, all of one family, where each node has such an address.

    The peer of a point-to-point address may be the gateway, as on virtual machines of Hetzner.
    """
    for version in (4, 6):
        group = []
        for node, facts in nodes.facts.items():
            interface = default_interface(facts, version) or default_interface(facts)
            group += [
                candidate
                for candidate in nodes.candidates
                if candidate.end.node == node
                and candidate.kind in _ROUTABLE
                and candidate.address.ip.version == version
                and candidate.interface.name == interface
                and not candidate.end.fault
            ]
        if len({candidate.end.node for candidate in group}) == len(nodes.facts) > 1:
            yield _link(group, nodes, LinkKind.ROUTED)


def _typed(network: IpNetwork, nodes: NodesNetwork) -> LinkProposal:
    """The link of a network that the operator names: each node's own address in it, whatever mask the node has.

    It is routed where not all of its ends are in one network of the nodes.
    """
    group = [each for each in nodes.candidates if each.address.ip in network and each.kind in _ROUTABLE]
    is_routed = len({candidate.address.network for candidate in group}) > 1
    return _link(group, nodes, LinkKind.ROUTED if is_routed else LinkKind.SUBNET, network)


_USUAL_MTU = 1500  # bytes


def rank_links(
    links: Sequence[LinkProposal], nodes: NodesNetwork, typed: Collection[IpNetwork] = ()
) -> tuple[LinkProposal, ...]:
    """The links, best first, with the recommended ones marked and the reason of each usable one.

    Usable links come before others; real interfaces before routed links, tunnels and bridges inside of hosts; links
    with one MTU and one mask on all nodes before others; dedicated interfaces before those of the default route; fast
    before slow; of two networks on the interface of the default route the gateway's; IPv4 before IPv6; then the lowest
    address. Networks that the operator `typed` are not recommended.
    """
    ranked = sorted(links, key=lambda link: _rank(link, nodes))
    usable = [link for link in ranked if link.usable and link.network not in typed]
    taken = _recommended(usable, nodes)
    return tuple(_with_reason(link, taken, nodes) if link.usable else link for link in ranked)


def _rank(link: LinkProposal, nodes: NodesNetwork) -> tuple[object, ...]:
    order = (LinkKind.SUBNET, LinkKind.POINT_TO_POINT, LinkKind.ROUTED, LinkKind.LINK_LOCAL, LinkKind.HOST_ONLY)
    return (
        not link.usable,
        not link.usable and order.index(link.kind),
        link.is_tunnel,
        order.index(link.kind),
        len(link.mtus) > 1 or (link.kind is LinkKind.SUBNET and len({end.prefix for end in link.endpoints}) > 1),
        len(_on_default_route(link, nodes)),
        -(_speed(link) or 0),
        not _has_gateway(link, nodes),
        len(link.missing),
        link.network.version,
        int(link.network.network_address),
        link.network.prefixlen,
    )


def _speed(link: LinkProposal) -> int | None:
    """Speed of the slowest end in Mbit/s; None if one is unknown."""
    speeds = [end.speed for end in link.endpoints]
    return min((speed for speed in speeds if speed), default=None) if all(speeds) else None


def _on_default_route(link: LinkProposal, nodes: NodesNetwork) -> list[str]:
    """The nodes whose default route uses a wire of this link."""
    return [end.node for end in link.endpoints if not nodes.default_wires[end.node].isdisjoint(end.wires)]


def _has_gateway(link: LinkProposal, nodes: NodesNetwork) -> bool:
    """Whether the gateway of a node's default route is in the network of the link."""
    routes = [route for end in link.endpoints for route in nodes.facts[end.node].routes if route.is_default]
    return any(route.gateway is not None and route.gateway in link.network for route in routes)


def _recommended(usable: Sequence[LinkProposal], nodes: NodesNetwork) -> list[LinkProposal]:
    """The best link, and a second one that shares no wire with it; rather one of the same family, on another card."""
    taken = list(usable[:1])
    others = [link for link in usable[1:] if not _why_not(link, taken, nodes)]
    others.sort(
        key=lambda link: (link.network.version != taken[0].network.version, _same_failure(link, taken[0], nodes) != "")
    )
    return taken + others[:1]


def _why_not(link: LinkProposal, taken: Sequence[LinkProposal], nodes: NodesNetwork) -> str:
    """Why the link is not recommended beside those that are, as a phrase; "" if it could be."""
    for other in taken:
        if why := why_not_beside(link, other):
            return why
    oldest = nodes.oldest_release
    if taken and link.network.version != taken[0].network.version and oldest is not None and oldest.grammar < 3:
        return f"corosync {oldest} takes one IP family for all links"
    if len(link.mtus) > 1:
        return "its MTU differs"
    if link.kind is LinkKind.ROUTED:
        return "a better link is there"
    return ""


def why_not_beside(link: LinkProposal, other: LinkProposal) -> str:
    """Why the link adds nothing to `other`, as a phrase: a wire in common, networks that overlap; "" if it does."""
    shared = _shared_wires(link, other)
    if shared:
        return f"the same wire as {other.network}: {shared}"
    return f"it overlaps {other.network}" if link.network.overlaps(other.network) else ""


def _shared_wires(one: LinkProposal, other: LinkProposal) -> str:
    """Which wires both links use on which nodes: "eth0 on node1 and node2"; "" if none."""
    wires = {end.node: end.wires for end in other.endpoints}
    return by_value((wire, end.node) for end in one.endpoints for wire in end.wires if wire in wires.get(end.node, ()))


def _same_failure(one: LinkProposal, other: LinkProposal, nodes: NodesNetwork) -> str:
    """What besides a wire both links would fail with: a card with two ports, a switch; "" if nothing is known."""
    ends = {end.node: end for end in other.endpoints}
    for end in one.endpoints:
        if end.node not in ends:
            continue
        stack, beside = nodes.stacks[end.node], ends[end.node].interface
        if cards := stack.cards(end.interface) & stack.cards(beside):
            return f"{end.interface} and {beside} of {end.node} are ports of one card ({min(cards)})"
        if switches := stack.switches(end.interface) & stack.switches(beside):
            return f"{end.interface} and {beside} of {end.node} are on one switch ({min(switches)})"
    return ""


def _with_reason(link: LinkProposal, taken: Sequence[LinkProposal], nodes: NodesNetwork) -> LinkProposal:
    """The usable link with its reason; a recommended one is marked."""
    phrases = list(_properties(link, nodes))
    if link in taken:
        before = taken[: taken.index(link)]
        failure = next((text for other in before if (text := _same_failure(link, other, nodes))), "")
        if before:
            phrases.append(f"other wires than {before[0].network}")
            if link.network.version != before[0].network.version:
                phrases.append("of the other IP family: no link of the same one is left")
        notes = (*link.notes, failure) if failure else link.notes
        return replace(link, recommended=True, reason=", ".join(phrases), notes=notes)
    why = _why_not(link, taken, nodes) or "2 links are enough"
    return replace(link, reason=", ".join([*phrases, f"not used: {why}"]))


def _properties(link: LinkProposal, nodes: NodesNetwork) -> Iterator[str]:
    if link.kind is LinkKind.ROUTED:
        yield "no subnet is common, packets pass a router"
    elif link.kind is LinkKind.POINT_TO_POINT:
        yield "point-to-point between both nodes"
    default = _on_default_route(link, nodes)
    if default and link.kind is LinkKind.SUBNET:
        some = "" if len(default) == len(link.endpoints) else f" of {format_list(default)}"
        where = "carries" if _has_gateway(link, nodes) else "on the interface of"
        yield f"{where} the default route{some}"
    elif link.kind is LinkKind.SUBNET and any(nodes.default_wires.values()):
        yield "dedicated, no default route on it"
    elif link.kind is LinkKind.SUBNET:
        yield "every node has it"
    speed, speeds = _speed(link), {end.speed for end in link.endpoints}
    if speed is not None:
        yield format_speed(speed) if len(speeds) == 1 else f"{format_speed(speed)} on the slowest node"
    if len(link.mtus) == 1 and link.mtus != {_USUAL_MTU}:
        yield f"MTU {min(link.mtus)}"


def propose_links(facts: Mapping[str, NodeFacts], typed: Sequence[IpNetwork] = ()) -> tuple[LinkProposal, ...]:
    """Every network that a node is in, as a possible link, best first; and those that the operator typed.

    `rank_links` says what is better. If no network is common to all nodes, the addresses on the default routes make one
    link through a router. A network that ends on each host gets a proposal that says so.
    """
    nodes = NodesNetwork(facts)
    # One proposal for each network, since the console refers to a link by its network.
    links: dict[IpNetwork, LinkProposal] = {}
    for kind in (LinkKind.SUBNET, LinkKind.POINT_TO_POINT, LinkKind.LINK_LOCAL, LinkKind.HOST_ONLY):
        for network, group in _groups(nodes, kind).items():
            links.setdefault(network, _link(group, nodes, kind, network))
    if not any(link.usable for link in links.values()):
        for link in _routed(nodes):
            links.setdefault(link.network, link)
    only_typed = set(typed).difference(links)
    links |= {network: _typed(network, nodes) for network in only_typed}
    return rank_links(tuple(links.values()), nodes, only_typed)


def judge_network(facts: Mapping[str, NodeFacts], network: IpNetwork) -> LinkProposal:
    """What a network would be as a link, whether or not it is one that the nodes have."""
    return next(link for link in propose_links(facts, (network,)) if link.network == network)
