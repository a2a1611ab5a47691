"""Propose cluster links: group the nodes' addresses by network, evaluate each network and rank the results."""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from ipaddress import ip_network
from itertools import islice, permutations

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_list
from corotui.conf.version import Version
from corotui.setup.network.model import Endpoint, LinkKind, LinkProposal
from corotui.stack.facts.interface_stack import (
    InterfaceStack,
    bridge_purpose,
    default_interface,
    format_speed,
    is_tunnel,
    stack_of,
)
from corotui.stack.facts.model import Address, Interface, IpAddress, IpNetwork, NodeFacts

MAX_ADDRESSES = 256
"""Maximum number of addresses per node that are considered for links. Comparing networks takes quadratic time."""


@dataclass(frozen=True, slots=True)
class Candidate:
    """An address that could become a node's endpoint of a link."""

    end: Endpoint
    interface: Interface
    address: Address

    @property
    def kind(self) -> LinkKind:
        """The kind of link that this address could form. A /32 or /128 address is treated as routed."""
        if self.address.ip.is_link_local:
            return LinkKind.LINK_LOCAL
        if not self.end.wires:
            return LinkKind.HOST_ONLY
        if self.address.peer is not None:
            return LinkKind.POINT_TO_POINT
        return LinkKind.ROUTED if self.address.is_single else LinkKind.SUBNET

    @property
    def network(self) -> IpNetwork:
        """The network that identifies the link. For a point-to-point address, it contains both endpoints."""
        if self.kind is LinkKind.POINT_TO_POINT and self.address.peer is not None:
            return widened(ip_network(self.address.ip), [self.address.peer])
        return _LINK_LOCAL if self.kind is LinkKind.LINK_LOCAL else self.address.network


_LINK_LOCAL = ip_network("169.254.0.0/16")


def widened(network: IpNetwork, addresses: Collection[IpAddress]) -> IpNetwork:
    """Return the smallest supernet of `network` that contains all `addresses` of the same IP version."""
    while any(ip.version == network.version and ip not in network for ip in addresses):
        network = network.supernet()
    return network


@dataclass(frozen=True)
class NodesNetwork:
    """The network-related facts of all nodes."""

    facts: Mapping[str, NodeFacts]
    """Facts by node name."""

    @cached_property
    def oldest_release(self) -> Version | None:
        """The oldest corosync release on any node, or None if none is known."""
        releases = (node.corosync.release for node in self.facts.values())
        return min((release for release in releases if release is not None), default=None)

    @cached_property
    def stacks(self) -> Mapping[str, InterfaceStack]:
        """Each node's network interfaces and how they are layered, such as a VLAN on a bond."""
        return {node: stack_of(facts) for node, facts in self.facts.items()}

    @cached_property
    def candidates(self) -> tuple[Candidate, ...]:
        """The addresses that could be used for links: all except loopback, multicast and IPv6 link-local addresses."""
        return tuple(found for node in self.facts for found in islice(self._candidates_of(node), MAX_ADDRESSES))

    def _candidates_of(self, node: str) -> Iterator[Candidate]:
        for interface, address in self.facts[node].addresses():
            if interface.loopback or not _is_for_links(address):
                continue
            end = Endpoint.of(node, interface, address, self.stacks[node])
            # kube-ipvs0 has a single address for every service of a Kubernetes cluster.
            if end.wires or not address.is_single:
                yield Candidate(end, interface, address)

    def host_addresses(self, node: str) -> Iterator[Candidate]:
        """Yield a node's /32 and /128 addresses on lo or a dummy interface, as used in a routed mesh.

        They are not proposed, because service addresses look the same. The operator can request their network.
        """
        for interface, address in self.facts[node].addresses():
            if address.is_single and _is_for_links(address):
                end = Endpoint.of(node, interface, address, self.stacks[node])
                if interface.loopback or not end.wires:
                    yield Candidate(replace(end, mtu=None, wires=()), interface, address)

    @cached_property
    def holders(self) -> Mapping[IpAddress, tuple[Candidate, ...]]:
        """For each IP address, the candidate endpoints that have that address, at most one per node.

        Host-internal and link-local addresses may legitimately repeat, so they are excluded.
        """
        holders: dict[IpAddress, dict[str, Candidate]] = {}
        for candidate in self.candidates:
            if candidate.kind not in (LinkKind.HOST_ONLY, LinkKind.LINK_LOCAL):
                holders.setdefault(candidate.address.ip, {}).setdefault(candidate.end.node, candidate)
        return {ip: tuple(by_node.values()) for ip, by_node in holders.items()}

    @cached_property
    def _names(self) -> Mapping[str, frozenset[IpAddress]]:
        """The addresses that each node's name resolves to on any node."""
        names: dict[str, frozenset[IpAddress]] = {}
        for node, own in self.facts.items():
            answers = [own.own_name, *(other.resolves.get(node, ()) for other in self.facts.values())]
            names[node] = frozenset(ip for answer in answers for ip in answer)
        return names

    @cached_property
    def default_wires(self) -> Mapping[str, frozenset[str]]:
        """For each node, the lowest-level interfaces that carry its default route."""
        return {node: self.stacks[node].wires(default_interface(facts)) for node, facts in self.facts.items()}

    def virtual_ip_signs(self, node: str, address: Address, *, is_in_subnet: bool) -> dict[str, bool]:
        """Return each sign that an address is not the node's own, and whether it applies, strongest first.

        `is_in_subnet` is False for a routed network, in which all addresses are /32 or /128.
        """
        cloud = self.facts[node].cloud
        by_cloud = {ip for interface in (cloud.interfaces if cloud else ()) for ip in interface.secondary_addresses}
        return {
            "also present on another node": len(self.holders.get(address.ip, ())) > 1,
            f"a /{address.prefix} address, typical of a virtual IP": address.is_single and is_in_subnet,
            f"labelled {address.label}, typical of a virtual IP": bool(address.label),
            "listed as secondary in the cloud metadata": address.ip in by_cloud,
        }

    def rank_addresses(self, candidates: Sequence[Candidate]) -> list[tuple[Candidate, str]]:
        """Sort a node's addresses in one network, with the permanent address first and likely virtual IPs last.

        Each candidate is paired with the reason not to use it. Equally ranked candidates keep the node's order.
        """
        node = candidates[0].end.node
        named = self._names[node]
        any_named = any(candidate.address.ip in named for candidate in candidates)
        any_dynamic = any(candidate.address.dynamic for candidate in candidates)
        any_wide = any(not candidate.address.is_single for candidate in candidates)

        def objections(candidate: Candidate) -> tuple[str, ...]:
            """Return the reasons not to use an address for a link, strongest first.

            A reason that does not apply is "".
            """
            address = candidate.address
            fault = candidate.end.fault
            # In IPv4, DHCP assigns a host's own address. In IPv6, an expiring address comes from a router, and the
            # operator's choice is the static one.
            expected = any_dynamic and address.dynamic == (candidate.address.ip.version == 6)
            reasons = {
                f"{candidate.interface.name} {fault}": fault,
                **self.virtual_ip_signs(node, address, is_in_subnet=any_wide),
                f"may be a virtual IP because the name {node} does not resolve to it": any_named
                and candidate.address.ip not in named,
                "autoconfigured from a router advertisement" if address.dynamic else "not assigned by DHCP": expected,
                "a secondary address": address.secondary,
            }
            return tuple(reason if holds else "" for reason, holds in reasons.items())

        ordered = sorted(candidates, key=lambda candidate: [bool(reason) for reason in objections(candidate)])
        return [
            (candidate, next(filter(None, objections(candidate)), "not the first address listed"))
            for candidate in ordered
        ]


def _is_for_links(address: Address) -> bool:
    ip = address.ip
    return not (ip.is_loopback or ip.is_multicast or ip.is_unspecified or (ip.version == 6 and ip.is_link_local))


def bound_address(interfaces: Iterable[Interface], bindnetaddr: IpAddress) -> IpAddress | None:
    """Return the address that corosync binds to, or None if none matches (1.x and 2.x then use loopback).

    An exact match wins. Otherwise corosync uses the first address, in the node's order, whose own network contains
    `bindnetaddr` (totemip_iface_check in exec/totemip.c of corosync 2.4 and 3.1).
    """
    matching = [
        address.ip
        for interface in interfaces
        for address in interface.addresses
        if interface.enabled is not False and bindnetaddr in address.network
    ]
    return bindnetaddr if bindnetaddr in matching else next(iter(matching), None)


def common_bindnetaddr(endpoints: Sequence[Endpoint], facts: Mapping[str, NodeFacts]) -> str:
    """Return a bindnetaddr that makes every node bind to its endpoint, or "" if there is none."""
    for address in dict.fromkeys(end.network.network_address for end in endpoints):
        if all(bound_address(facts[end.node].interfaces, address) == end.address for end in endpoints):
            return str(address)
    return ""


def _link(
    group: Sequence[Candidate], nodes: NodesNetwork, kind: LinkKind, network: IpNetwork | None = None
) -> LinkProposal:
    """Build a link from each node's best address in `group`.

    `network` defaults to the smallest network that contains the chosen addresses.
    """
    by_node: dict[str, list[Candidate]] = {}
    for candidate in group:
        by_node.setdefault(candidate.end.node, []).append(candidate)
    own = [nodes.rank_addresses(by_node[node]) for node in nodes.facts if node in by_node]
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
        listed = "; ".join(f"{other.address.ip} ({other.interface.name}, {why})" for other, why in others[:4])
        more = f" and {len(others) - 4} more" if len(others) > 4 else ""
        yield (
            f"using {best.address.ip} for {best.end.node}, which has {len(own)} addresses in this network; "
            f"skipping {listed}{more}"
        )
    if {other.interface.name for other, _ in others} - {best.interface.name}:
        yield f"{best.end.node} has several interfaces in this network, so replies may leave through a different one"


def _why_unusable(chosen: Sequence[Candidate], missing: Sequence[str], kind: LinkKind) -> str:
    """Return why these addresses cannot form a link, or "" if they can."""
    ends = [candidate.end for candidate in chosen]
    if kind is LinkKind.HOST_ONLY:
        purposes = dict.fromkeys(bridge_purpose(candidate.interface) or candidate.end.what for candidate in chosen)
        what = format_list([purpose for purpose in purposes if purpose]) or "virtual interface"
        return f"internal to each host ({what}), so it cannot reach other nodes"
    if kind is LinkKind.LINK_LOCAL:
        return "link-local addresses are self-assigned and may change"
    if kind is LinkKind.POINT_TO_POINT and len(ends) > 2:
        return "a point-to-point address reaches only one other node"
    for ip, count in Counter(end.address for end in ends).items():
        if count > 1:
            return f"{format_list([end.node for end in ends if end.address == ip])} have the same address {ip}"
    if missing:
        return f"{format_list(missing)} {'has' if len(missing) == 1 else 'have'} no address in this network"
    if faults := [f"{end.interface} on {end.node} {end.fault}" for end in ends if end.fault]:
        return format_list(faults, most=4)
    apart = _outside_netmask(ends) if kind is LinkKind.SUBNET else None
    if apart is not None:
        one, other = apart
        return f"{_masks(ends)}, and {other.address} of {other.node} is outside the network of {one.node}"
    return ""


def _outside_netmask(ends: Sequence[Endpoint]) -> tuple[Endpoint, Endpoint] | None:
    """Return two endpoints such that the second is outside the subnet of the first, or None if there are none."""
    pairs = permutations(ends, 2)
    return next(((one, other) for one, other in pairs if other.address not in one.network), None)


def _masks(ends: Sequence[Endpoint]) -> str:
    return "the netmasks differ (" + by_value((f"/{end.prefix}", end.node) for end in ends) + ")"


def by_value(values: Iterable[tuple[str, str]]) -> str:
    """Describe which nodes have each value, most common first, such as "9000 on node1 and node2, 1500 on node3"."""
    nodes: dict[str, list[str]] = {}
    for value, node in values:
        nodes.setdefault(value, []).append(node)
    ordered = sorted(nodes.items(), key=lambda item: -len(item[1]))
    return ", ".join(f"{value} on {format_list(having)}" for value, having in ordered)


def mtus_by_value(ends: Sequence[Endpoint]) -> str:
    """Describe which nodes have which MTU."""
    return by_value((str(end.mtu), end.node) for end in ends if end.mtu is not None)


def _notes(network: IpNetwork, ends: Sequence[Endpoint], kind: LinkKind, *, is_tunnel: bool) -> Iterator[str]:
    if len({end.mtu for end in ends} - {None}) > 1:
        yield "the MTU differs: " + mtus_by_value(ends)
    if kind is LinkKind.SUBNET and len({end.prefix for end in ends}) > 1 and _outside_netmask(ends) is None:
        yield _masks(ends)
    if network.version == 4 and network.prefixlen == 31:
        yield "a /31 network can hold only two nodes"
    if is_tunnel:
        yield "this link is a tunnel and fails if the underlying network does"
    if kind is LinkKind.ROUTED:
        yield "subnets: " + ", ".join(f"{end.node} {end.address}/{end.prefix}" for end in ends)
        yield "on a routed link, the udp transport needs a ttl above 1; knet and udpu do not"
        yield "set token to at least 10 times the longest round-trip time, which the probe measures"


def _groups(nodes: NodesNetwork, kind: LinkKind) -> Mapping[IpNetwork, Sequence[Candidate]]:
    """Group the addresses of this kind by network. A point-to-point address counts only if its peer is a node.

    If nodes use different netmasks for one network, the smaller network is merged into the larger. They stay separate
    if any node is in both.
    """
    groups: dict[IpNetwork, list[Candidate]] = {}
    for candidate in nodes.candidates:
        if candidate.kind is kind and (candidate.address.peer is None or candidate.address.peer in nodes.holders):
            groups.setdefault(candidate.network, []).append(candidate)
    merged: dict[IpNetwork, list[Candidate]] = {}
    for network in sorted(groups, key=lambda subnet: subnet.prefixlen):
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
    """Yield a routed link for each IP version in which every node has an address on its default route interface.

    The peer of a point-to-point address may be the gateway, as on Hetzner's virtual machines.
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


def _by_routes(nodes: NodesNetwork) -> Iterator[LinkProposal]:
    """Yield a link for each network in which every node has a /32 or /128 address and a route, as in some clouds."""
    groups: dict[IpNetwork, list[Candidate]] = {}
    for candidate in nodes.candidates:
        if candidate.kind is not LinkKind.ROUTED:
            continue
        routes = [route for route in nodes.facts[candidate.end.node].routes if not route.is_default]
        own = [route.network for route in routes if route.interface == candidate.interface.name]
        for network in dict.fromkeys(own):
            if candidate.address.ip in network:
                groups.setdefault(network, []).append(candidate)
    for network, group in groups.items():
        if len({candidate.end.node for candidate in group}) == len(nodes.facts) > 1:
            yield _link(group, nodes, LinkKind.ROUTED, network)


def _requested_link(network: IpNetwork, nodes: NodesNetwork) -> LinkProposal:
    """Build the link for a network that the operator specified, from each node's address in it, ignoring netmasks.

    The link is routed unless all endpoints are in the same subnet.
    """
    group = [
        candidate for candidate in nodes.candidates if candidate.address.ip in network and candidate.kind in _ROUTABLE
    ]
    for node in nodes.facts.keys() - {candidate.end.node for candidate in group}:
        group += islice((own for own in nodes.host_addresses(node) if own.address.ip in network), MAX_ADDRESSES)
    is_routed = len({candidate.address.network for candidate in group}) > 1
    return _link(group, nodes, LinkKind.ROUTED if is_routed else LinkKind.SUBNET, network)


_USUAL_MTU = 1500  # bytes


def rank_links(
    links: Sequence[LinkProposal], nodes: NodesNetwork, requested: Collection[IpNetwork] = ()
) -> tuple[LinkProposal, ...]:
    """Sort the links best first, mark the recommended ones, and give each usable link a reason.

    In order of priority, the ranking prefers: usable links; physical interfaces over routed links, tunnels and
    host-internal bridges; a uniform MTU and netmask; dedicated interfaces over the default route's; higher speed; the
    gateway's network; IPv4 over IPv6; the lowest address. Networks in `requested` are never recommended.
    """
    ranked = sorted(links, key=lambda link: _rank(link, nodes))
    usable = [link for link in ranked if link.usable and link.network not in requested]
    selected = _recommended(usable, nodes)
    return tuple(_with_reason(link, selected, nodes) if link.usable else link for link in ranked)


def _rank(link: LinkProposal, nodes: NodesNetwork) -> tuple[object, ...]:
    order = (LinkKind.SUBNET, LinkKind.POINT_TO_POINT, LinkKind.ROUTED, LinkKind.LINK_LOCAL, LinkKind.HOST_ONLY)
    return (
        not link.usable,
        not link.usable and order.index(link.kind),
        link.is_tunnel,
        0 if _is_dedicated_route(link, nodes) else order.index(link.kind),
        len(link.mtus) > 1 or (link.kind is LinkKind.SUBNET and len({end.prefix for end in link.endpoints}) > 1),
        len(_on_default_route(link, nodes)),
        -(_speed(link) or 0),
        not _has_gateway(link, nodes),
        len(link.missing),
        link.network.version,
        int(link.network.network_address),
        link.network.prefixlen,
    )


def _is_dedicated_route(link: LinkProposal, nodes: NodesNetwork) -> bool:
    """True for a private network with routed addresses, which is as good as a dedicated subnet."""
    return link.kind is LinkKind.ROUTED and all(nodes.default_wires.values()) and not _on_default_route(link, nodes)


def _speed(link: LinkProposal) -> int | None:
    """Return the speed of the slowest endpoint in Mbit/s, or None if any speed is unknown."""
    speeds = [end.speed for end in link.endpoints]
    return min((speed for speed in speeds if speed), default=None) if all(speeds) else None


def _on_default_route(link: LinkProposal, nodes: NodesNetwork) -> list[str]:
    """Return the nodes whose default route shares an underlying interface with this link."""
    return [end.node for end in link.endpoints if not nodes.default_wires[end.node].isdisjoint(end.wires)]


def _has_gateway(link: LinkProposal, nodes: NodesNetwork) -> bool:
    """Return True if any node's default gateway is in the link's network."""
    routes = [route for end in link.endpoints for route in nodes.facts[end.node].routes if route.is_default]
    return any(route.gateway is not None and route.gateway in link.network for route in routes)


def _recommended(usable: Sequence[LinkProposal], nodes: NodesNetwork) -> list[LinkProposal]:
    """Return the best link and an independent second link, preferably of the same IP version and on another NIC."""
    selected = list(usable[:1])
    others = [link for link in usable[1:] if not _why_not_recommended(link, selected, nodes)]
    others.sort(
        key=lambda link: (
            link.network.version != selected[0].network.version,
            _shared_hardware(link, selected[0], nodes) != "",
        )
    )
    return selected + others[:1]


def _why_not_recommended(link: LinkProposal, selected: Sequence[LinkProposal], nodes: NodesNetwork) -> str:
    """Return the reason not to recommend `link` alongside the links in `selected`, or "" if there is no objection."""
    for other in selected:
        if why := why_not_redundant(link, other):
            return why
    oldest = nodes.oldest_release
    if selected and link.network.version != selected[0].network.version and oldest is not None and oldest.grammar < 3:
        return f"corosync {oldest} requires the same IP version on all links"
    if len(link.mtus) > 1:
        return "the MTU differs between nodes"
    if link.kind is LinkKind.ROUTED and _on_default_route(link, nodes):
        return "a better link is available"
    return ""


def why_not_redundant(link: LinkProposal, other: LinkProposal) -> str:
    """Return why `link` adds no redundancy to `other`, or "" if the two links are independent.

    Links are not independent if they share an interface or their networks overlap.
    """
    shared = _shared_wires(link, other)
    if shared:
        return f"it uses the same interface as {other.network} ({shared})"
    return f"it overlaps {other.network}" if link.network.overlaps(other.network) else ""


def _shared_wires(one: LinkProposal, other: LinkProposal) -> str:
    """Describe the underlying interfaces that both links use, such as "eth0 on node1 and node2", or return ""."""
    wires = {end.node: end.wires for end in other.endpoints}
    return by_value((wire, end.node) for end in one.endpoints for wire in end.wires if wire in wires.get(end.node, ()))


def _shared_hardware(one: LinkProposal, other: LinkProposal, nodes: NodesNetwork) -> str:
    """Describe a network card or switch that both links depend on, or return "" if none is known."""
    ends = {end.node: end for end in other.endpoints}
    for end in one.endpoints:
        if end.node not in ends:
            continue
        stack = nodes.stacks[end.node]
        beside = ends[end.node].interface
        if cards := stack.cards(end.interface) & stack.cards(beside):
            return f"{end.interface} and {beside} on {end.node} are ports of the same card ({min(cards)})"
        if switches := stack.switches(end.interface) & stack.switches(beside):
            return f"{end.interface} and {beside} on {end.node} are connected to the same switch ({min(switches)})"
    return ""


def _with_reason(link: LinkProposal, selected: Sequence[LinkProposal], nodes: NodesNetwork) -> LinkProposal:
    """Return a usable link with `reason` and `recommended` filled in."""
    phrases = list(_properties(link, nodes))
    if link in selected:
        before = selected[: selected.index(link)]
        failure = next((text for other in before if (text := _shared_hardware(link, other, nodes))), "")
        if before:
            phrases.append(f"on different interfaces than {before[0].network}")
            if link.network.version != before[0].network.version:
                phrases.append("uses the other IP version because no other link is available")
        notes = (*link.notes, failure) if failure else link.notes
        return replace(link, recommended=True, reason=", ".join(phrases), notes=notes)
    why = _why_not_recommended(link, selected, nodes) or "2 links are enough"
    return replace(link, reason=", ".join([*phrases, f"not recommended: {why}"]))


def _properties(link: LinkProposal, nodes: NodesNetwork) -> Iterator[str]:
    if _is_dedicated_route(link, nodes):
        yield "routed, dedicated (no default route)"
    elif link.kind is LinkKind.ROUTED:
        yield "routed because the nodes have no common subnet"
    elif link.kind is LinkKind.POINT_TO_POINT:
        yield "point-to-point between the two nodes"
    default = _on_default_route(link, nodes)
    if default and link.kind is LinkKind.SUBNET:
        some = "" if len(default) == len(link.endpoints) else f" of {format_list(default)}"
        where = "carries" if _has_gateway(link, nodes) else "on the interface of"
        yield f"{where} the default route{some}"
    elif link.kind is LinkKind.SUBNET and any(nodes.default_wires.values()):
        yield "dedicated (no default route)"
    elif link.kind is LinkKind.SUBNET:
        yield "available on all nodes"
    speed = _speed(link)
    speeds = {end.speed for end in link.endpoints}
    if speed is not None:
        yield format_speed(speed) if len(speeds) == 1 else f"{format_speed(speed)} on the slowest node"
    if len(link.mtus) == 1 and link.mtus != {_USUAL_MTU}:
        yield f"MTU {min(link.mtus)}"


def propose_links(facts: Mapping[str, NodeFacts], requested: Sequence[IpNetwork] = ()) -> tuple[LinkProposal, ...]:
    """Return a link proposal for each of the nodes' networks and each `requested` network, best first.

    See `rank_links` for the order. If the nodes have no common network, the addresses on their default routes form one
    routed link. Single addresses are grouped by their routes. Host-internal networks are included and marked as
    unusable.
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
    for link in _by_routes(nodes):
        if not any(link.endpoints == other.endpoints for other in links.values()):
            links.setdefault(link.network, link)
    only_requested = set(requested).difference(links)
    links |= {network: _requested_link(network, nodes) for network in only_requested}
    return rank_links(tuple(links.values()), nodes, only_requested)


def evaluate_network(facts: Mapping[str, NodeFacts], network: IpNetwork) -> LinkProposal:
    """Evaluate any network as a link, even if it is not one of the nodes' subnets."""
    return next(link for link in propose_links(facts, (network,)) if link.network == network)
