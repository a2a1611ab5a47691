"""Checks for a node's own network configuration: addresses, interfaces, routes, queues and firewall."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from ipaddress import ip_address, ip_network
from itertools import combinations, product

from corotui.cluster.basis import REPORTED, SEEN, inferred
from corotui.cluster.commands import command, quote
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.limits import joined
from corotui.cluster.phrasing import format_list
from corotui.cluster.subject import Part, Subject
from corotui.conf.host import parse_address
from corotui.diagnosis.doctor.checks.interfaces import is_lost_with_interface, unplugged_interfaces
from corotui.diagnosis.doctor.checks.readdressed import (
    ADDRESS_GONE,
    RECEIVES_NOTHING,
    has_moved,
    is_own_address,
    unplugged_advice,
)
from corotui.diagnosis.doctor.checks.shared.local_suspects import cluster_packets
from corotui.diagnosis.doctor.checks.shared.remedies import is_being_added
from corotui.diagnosis.doctor.checks.shared.traffic import (
    STATS,
    are_disconnected,
    broken_links,
    describe_redundancy,
    describe_traffic,
    hung_daemons,
    is_isolated,
    is_silent,
    link_numbers,
    link_severity,
    links_down,
    other_nodes,
    unreachable_peers,
)
from corotui.diagnosis.doctor.collect.context import (
    DiagnosisContext,
    addresses_of,
    interfaces_of_links,
    link_port,
    lost_addresses,
)
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.collect.network_state import RouteResult
from corotui.past.ring.model import LinkEnds
from corotui.patterns import regex
from corotui.setup.prerequisites.filter_rules import read_rules
from corotui.setup.prerequisites.firewalls import FirewallBlock, find_blocks
from corotui.stack.facts.interface_stack import stack_of
from corotui.stack.facts.model import IpAddress, NodeFacts

_PACKETS = regex(r"\bcounter packets (\d{1,19})\b")
_REFUSING_RULE = regex(r"\b(?:blackhole|unreachable|prohibit)\b")
_RULE_DESTINATION = regex(r"\bto (\S+)")
_REFUSING_ROUTES = {
    "Invalid argument": " A blackhole route discards the packets.",
    "Permission denied": " A prohibit route rejects the packets.",
    "No route to host": " An unreachable route rejects the packets.",
}
"""The type of route for which `ip route get` fails with each error (fib_props in net/ipv4/fib_semantics.c)."""
_MAX_NODES = 16  # the pairwise check is limited to this many nodes
Chain = tuple[str, str, bool]
"""Identifies a firewall chain: the node, the location of the rules, and whether they filter incoming packets."""


def address_gone(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`address-gone`: the address that corosync uses is not assigned to any interface of the node.

    knet binds to the address anyway and logs no error, but receives no packets.
    """
    if is_being_added(context, node):
        return  # the node's own file is outdated
    links = context.own_addresses(node.name)
    for link, ip in lost_addresses(context, node).items():
        if parse_address(links[link]) is None:
            continue  # the checks of names report this
        if is_lost_with_interface(context, node, link) or has_moved(context, node.name, link):
            continue
        evidence = [
            Evidence(f"{ip} is the node's address on link {link}", node.name, "corosync.conf"),
            Evidence(f"assigned addresses: {_list_addresses(node)}", node.name, "ip addr"),
        ]
        if ip in _bound_addresses(node):
            evidence.append(Evidence(f"corosync has a socket bound to {ip}", node.name, "ss -Huanp"))
        if holder := _holder(context, ip):
            evidence.append(Evidence(f"{ip} is now assigned to {holder}", holder, "ip addr"))
        yield Finding(
            Severity.ERROR if len(links) == 1 else link_severity(context, node),
            ADDRESS_GONE,
            f"{node.name} does not have {ip}, its address on link {link}.",
            place=str(ip),
            why=RECEIVES_NOTHING,
            evidence=tuple(evidence),
            remedies=(_restore_address(context, node, ip),),
            links=(link,),
            basis=SEEN,
        )


def _holder(context: DiagnosisContext, ip: IpAddress) -> str:
    """Return the name of the node that has the address, or "" if no node has it."""
    return next((node.name for node in context.nodes if ip in addresses_of(node)), "")


def _list_addresses(node: NodeEvidence) -> str:
    addresses = [f"{address.ip} ({interface.name})" for interface, address in node.facts.routable_addresses()]
    return joined(addresses, most=6) or "none"


def _restore_address(context: DiagnosisContext, node: NodeEvidence, ip: IpAddress) -> Remedy:
    """Return a remedy that adds the address, using the interface name and prefix length found on another node.

    The remedy is manual if the address may be in use, because DHCP or an operator may have reassigned it.
    """
    near = [
        (interface.name, address)
        for other in context.nodes
        for interface, address in other.facts.routable_addresses()
        if ip in address.network
    ]
    instead = [
        address.ip for _, address in node.facts.routable_addresses() if any(address.ip in n.network for _, n in near)
    ]
    matching = [candidate for candidate in node.facts.interfaces if near and candidate.name == near[0][0]]
    if not matching or instead or _holder(context, ip):
        missing_interface = near[0][0] if near and not matching else ""
        own = [other for other in instead if is_own_address(context, node, other)]
        manual = _address_instructions(node, ip, missing_interface, own)
        if not matching:
            manual = f"{unplugged_advice(unplugged_interfaces(node, ip))}{manual}"
        return Remedy(f"restore {ip} on {node.name}", node.name, manual=manual)
    interface = matching[0].name
    written = f"{ip}/{near[0][1].prefix}"
    return Remedy(
        f"add {written} to {interface} on {node.name}",
        node.name,
        (command("ip", "link", "set", interface, "up"), command("ip", "addr", "add", written, "dev", interface)),
        consequence=f"{node.name} will rejoin the cluster automatically. The address is not persistent, "
        "so also add it to the node's network configuration",
        verify=f"ip -o addr show | grep -qw {quote(str(ip))}",
    )


def _address_instructions(node: NodeEvidence, ip: IpAddress, missing_interface: str, instead: list[IpAddress]) -> str:
    """Return manual steps to restore a node's missing address. `instead` lists its own addresses in that subnet."""
    new = f"the node's new address ({instead[0]})" if instead else "the node's new address"
    steps = (
        f"Assign {ip} to {node.name} again. Alternatively, put {new} in the cluster directory's corosync.conf "
        "and run `corotui apply`."
    )
    unconfigured = [
        interface.name
        for interface in node.facts.interfaces
        if all(address.ip.is_link_local for address in interface.addresses)
    ]
    if missing_interface and unconfigured:
        return f"If {missing_interface} was renamed to {unconfigured[0]}, update its network configuration. {steps}"
    return steps


def address_misplaced(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`address-misplaced`: a link address is on a different interface than on all other nodes.

    If two links share an interface, the packets of one link go to a network where its peers do not exist.
    """
    own = interfaces_of_links(context, node)
    others = [place for other in context.nodes if other is not node and (place := interfaces_of_links(context, other))]
    for link, (interface, ip) in own.items():
        usual = {place[link][0] for place in others if link in place}
        sharing = [other_link for other_link, (name, _) in own.items() if name == interface and other_link != link]
        if interface in usual or len(usual) != 1 or not sharing:
            continue
        expected = usual.pop()
        yield Finding(
            link_severity(context, node),
            "address-misplaced",
            f"{ip} on {node.name} is assigned to {interface}, but the other nodes use {expected} for link {link}.",
            place=str(ip),
            why=f"{interface} also carries link {sharing[0]}. Both links work only if it is in both networks.",
            evidence=(
                Evidence(f"{interface} has the addresses of links {sharing[0]} and {link}", node.name, "ip addr"),
                Evidence(f"the other nodes have link {link} on {expected}", None, "ip addr"),
            ),
            remedies=(
                Remedy(
                    f"move {ip} to {expected}",
                    node.name,
                    manual=f"On {node.name}, remove the address from {interface} with `ip addr del` and add it to "
                    f"{expected} with `ip addr add`. Also correct the persistent network configuration.",
                ),
            ),
            basis=SEEN,
        )


def _bound_addresses(node: NodeEvidence) -> set[IpAddress]:
    """Return the addresses that corosync has bound UDP sockets to."""
    uses = (use for use in node.facts.ports if use.process == "corosync" and use.protocol == "udp")
    addresses = {parse_address(use.address.partition("%")[0]) for use in uses}
    return {ip for ip in addresses if ip is not None and not ip.is_unspecified}


def route_missing(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`route-missing`: the node has no route to the address of another node."""
    own = {ip for ips in context.own_ips(node.name).values() for ip in ips}
    ends = product(other_nodes(context, node.name), link_numbers(context))
    peers = {str(context.expected_address(name, link)): link for name, link in ends}
    refused = {text: why for text, why in node.routes.items() if text in peers}
    if not refused or not own <= addresses_of(node).keys():
        return  # a missing local address also removes the route, and is reported by `address_gone`
    rules = [rule for rule in node.network.rules if _may_refuse(rule, refused)]
    reason = (
        f" It has the policy rule `{rules[0]}`." if rules else _REFUSING_ROUTES.get(next(iter(refused.values())), "")
    )
    yield Finding(
        link_severity(context, node),
        "route-missing",
        f"{node.name} has no route to {format_list(list(refused), most=4)}.{reason}",
        why="The kernel rejects all packets to these addresses, so the node cannot reach those peers.",
        evidence=tuple(Evidence(f"{text}: {why}", node.name, f"ip route get {text}") for text, why in refused.items())[
            :4
        ],
        remedies=(
            Remedy(
                f"{'unblock the' if reason else 'add a'} route to {next(iter(refused))} on {node.name}",
                node.name,
                manual=f"Check `ip route` and `ip rule` on {node.name}. Remove any blackhole, unreachable or prohibit "
                "route, or add the missing route. Also correct the persistent network configuration.",
            ),
        ),
        links=tuple({peers[text] for text in refused}),
        basis=REPORTED,
    )


def _may_refuse(rule: str, addresses: Iterable[str]) -> bool:
    """True if a policy rule refuses packets, and is not limited to other destinations."""
    if not _REFUSING_RULE.search(rule):
        return False
    destination = _RULE_DESTINATION.search(rule)
    if destination is None or "not" in rule.split():
        return True
    try:
        network = ip_network(destination[1], strict=False)
    except ValueError:
        return True
    return any(ip_address(text) in network for text in addresses)


def route_wrong(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`route-wrong`: the route to a peer does not use the interface in the subnet that both nodes share.

    `address-twice`: the peer's address is also assigned locally, for example to a container bridge.
    """
    own, holders = interfaces_of_links(context, node), addresses_of(node)
    running = {name for _, name, _ in broken_links(context, node)}
    misrouted: dict[str, dict[str, IpAddress]] = {}
    for link, name, ip in unreachable_peers(context, node):
        interface, address = own.get(link, ("", None))
        is_near = any(assigned.ip == address and ip in assigned.network for _, assigned in node.facts.addresses())
        outgoing = node.ways.get(str(ip), interface)
        route = node.network.routes.get(str(ip), RouteResult())
        is_filtered = bool(interface) and outgoing != interface and node.network.has_strict_rp_filter(interface)
        is_suspect = is_filtered or route.gateway in node.network.unanswered_neighbors
        if (is_near and outgoing != interface) or ((is_suspect or (is_near and route.gateway)) and name in running):
            misrouted.setdefault(holders[ip].name if ip in holders else outgoing, {})[name] = ip
    for outgoing, peers in misrouted.items():
        listed = format_list([*peers])
        ip = next(iter(peers.values()))
        if ip in holders:
            what = f"The address of {listed} is also assigned to {outgoing} on {node.name}."
        else:
            what = _describe_route(node, listed, list(peers.values()), {name for name, _ in own.values()})
        manual = (
            f"Check `ip route get {ip}` and `ip route` on {node.name}. A VPN, a container network or a missing "
            "address can change the route. Correct the route and the configuration that creates it."
        )
        yield Finding(
            link_severity(context, node),
            "address-twice" if ip in holders else "route-wrong",
            what,
            place=outgoing,
            why="The link is down, and this route can be the cause.",
            evidence=(
                *(
                    Evidence(f"{ip} ({name}) is routed through {node.ways[str(ip)]}", node.name, f"ip route get {ip}")
                    for name, ip in peers.items()
                ),
                *(Evidence(rule, node.name, "ip rule") for rule in node.network.rules[:3]),
            ),
            remedies=(Remedy(f"correct the route from {node.name} to {listed}", node.name, manual=manual),),
            about=(Subject(Part.ROUTE, node.name),),
            basis=SEEN,
        )


def _describe_route(node: NodeEvidence, peers: str, ips: Sequence[IpAddress], link_interfaces: Collection[str]) -> str:
    """Return the headline for a wrong route, with the policy rule or rp_filter setting that is involved."""
    route, *others = (node.network.routes.get(str(ip), RouteResult()) for ip in ips)
    outgoing = node.ways[str(ips[0])]
    what = f"{node.name} routes traffic for {peers} through {outgoing}, not through the link's interface."
    if any(other.gateway != route.gateway for other in others):
        what = f"{node.name} routes traffic for {peers} through different next hops on {outgoing}."
    elif route.gateway:
        silent = ", which does not answer" if route.gateway in node.network.unanswered_neighbors else ""
        what = f"{node.name} routes traffic for {peers} through the gateway {route.gateway} on {outgoing}{silent}."
    if route.table:
        what += f" A policy rule selects routing table {route.table}."
    if any(node.network.has_strict_rp_filter(name) for name in link_interfaces if name != outgoing):
        what += " Strict rp_filter drops their packets that arrive on another interface."
    return what


def duplicate_address(context: DiagnosisContext) -> Iterator[Finding]:
    """`address-twice`: a host outside the cluster answers ARP or NDP requests for a node's address.

    `mac-twice`: two nodes in one subnet have the same MAC address. Cloud nodes are skipped, because a cloud network may
    answer for all addresses itself.
    """
    nodes = {node.name: node for node in context.nodes if node.facts.cloud is None}
    owners = {interface.mac: node.name for node in nodes.values() for interface in node.facts.interfaces}
    found: dict[tuple[str, str], list[Evidence]] = {}
    for node in nodes.values():
        for _, name, ip in (*unreachable_peers(context, node), *_one_sided_peers(context, node)):
            if str(ip) in node.network.static_neighbors:
                continue  # no host has answered with this MAC address
            mac = node.neighbours.get(str(ip), "")
            owner = owners.get(mac, "")
            holder = nodes.get(owner or name)
            # A node without facts has no known addresses. `link_findings` reports two nodes with the same IP address.
            has_it = holder is not None and ip in addresses_of(holder)
            if mac and owner != name and has_it is not bool(owner) and (owner or _is_unique_neighbor(node, mac)):
                found.setdefault((name, owner), []).append(
                    Evidence(f"{ip} resolves to MAC address {mac}", node.name, "ip neigh")
                )
    holders: dict[object, str] = {}
    for node in nodes.values():
        own = {ip for _, ip in interfaces_of_links(context, node).values()}
        for interface, address in node.facts.routable_addresses():
            if address.ip in own and interface.mac and interface.kind != "ipvlan":  # ipvlan shares the host's MAC
                owner = holders.setdefault((interface.mac, address.network), node.name)
                if owner != node.name and (owner, node.name) not in found:
                    text = f"{interface.name} has the same MAC address as {owner} ({interface.mac})"
                    found.setdefault((node.name, owner), []).append(Evidence(text, node.name, "ip link"))
    for (name, owner), evidence in found.items():
        why = "Packets for the node can be delivered to the other machine."
        manual = "Change the MAC address of one node, for example in its virtual machine definition."
        if owner and not _macs(context.node(name)).isdisjoint(_macs(nodes[owner])):
            what = f"{name} and {owner} have the same MAC address."
        elif owner:
            what = f"The IP address of {name} resolves to a MAC address of {owner}."
            why = f"The two nodes may have the same MAC address, or {owner} may answer for it with proxy ARP."
            manual = f"Compare `ip link` on both nodes. If the MAC addresses differ, turn off proxy ARP on {owner}."
            manual += " Otherwise, change one of them."
        else:
            what = f"The IP address of {name} resolves to a MAC address that {name} does not have."
            why = (
                "Usually, a host outside the cluster is using that IP address, and receives the node's packets. "
                "Proxy ARP or an outdated neighbor entry looks the same."
            )
            manual = (
                "Locate the host by its MAC address in the switch's tables. If it is a copy of the node, such as a "
                "cloned virtual machine, shut it down. Otherwise give it a different IP address."
            )
        yield Finding(
            Severity.ERROR if owner or context.is_outside_ring(name) else Severity.WARNING,
            "mac-twice" if owner else "address-twice",
            what,
            node=name,
            why=why,
            evidence=tuple(evidence),
            remedies=(Remedy(f"resolve the address conflict with {name}", manual=manual),),
            breaks=(Subject(Part.AGREEMENT), Subject(Part.DELIVERY)),
            basis=SEEN,
        )


def _macs(node: NodeEvidence | None) -> set[str]:
    """Return the MAC addresses of the interfaces that have a routable address."""
    if node is None:
        return set()
    return {interface.mac for interface, _ in node.facts.routable_addresses() if interface.mac}


def _one_sided_peers(context: DiagnosisContext, node: NodeEvidence) -> Iterator[tuple[int, str, IpAddress]]:
    """Yield the peers to which a node has a link that they lack themselves. A copy of a peer may be answering."""
    for link in node.view.links:
        peer = context.node(link.peer)
        ip = context.expected_address(link.peer, link.link)
        if not link.connected or peer is None or ip is None:
            continue
        if not any(back.connected and (back.link, back.peer) == (link.link, node.name) for back in peer.view.links):
            yield link.link, link.peer, ip


def _is_unique_neighbor(node: NodeEvidence, mac: str) -> bool:
    """True if a MAC address appears only once in the node's neighbor table. Proxy ARP makes one appear repeatedly."""
    return [*node.neighbours.values()].count(mac) == 1


_MAX_DROP_RATIO = 0.05
"""The fraction of packets dropped by a transmit queue that indicates a fault. A healthy queue drops far fewer."""


def queue_drops(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`queue-drops`: the node's transmit queue drops packets, typically because of a rate limit.

    This can block corosync while it sends. A frozen daemon is skipped, because it sends nothing and is reported
    separately.
    """
    stack = stack_of(node.facts)
    tops = interfaces_of_links(context, node)
    for link, interface in ((link, name) for link, (top, _) in tops.items() for name in stack.layers(top)):
        sent, dropped = node.queues.get(interface, (0, 0))
        if dropped > _MAX_DROP_RATIO * (sent + dropped) and not node.is_frozen:
            manual = (
                f"Run `tc qdisc show dev {quote(interface)}` on {node.name} to see the limit. "
                f"Raise the limit, or exempt UDP {link_port(context, link)} from it."
            )
            yield Finding(
                link_severity(context, node),
                "queue-drops",
                f"The transmit queue of {interface} on {node.name} has dropped "
                f"{dropped / (sent + dropped):.0%} of the outgoing packets.",
                place=interface,
                why="The counters cover all traffic since the queue was created. If they still rise, the queue can "
                "drop cluster traffic too.",
                evidence=(
                    Evidence(f"{dropped} packets dropped, {sent} sent", node.name, f"tc -s qdisc show dev {interface}"),
                ),
                remedies=(Remedy(f"stop limiting cluster traffic on {interface}", node.name, manual=manual),),
                breaks=(Subject(Part.AGREEMENT, node.name), *hung_daemons(context)),
                basis=SEEN,
            )


_TRANSLATION = regex(r"^\s*(.* dport .*)\b(?:dnat|redirect|tproxy)\b.*", re.MULTILINE)


def nat_redirect(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`host-firewall`: a NAT rule redirects cluster traffic, for example to a port published by a container."""
    links = {link for link, _, _ in unreachable_peers(context, node)}
    packets = [packet for packet in cluster_packets(context, node, links) if not packet.outgoing]
    rules = next((item.rules for item in node.facts.firewalls if item.tool == "nftables"), "")
    for match in _TRANSLATION.finditer(rules):
        conditions = read_rules("nftables", f"{match[1]}accept")
        ports = {packet.port for packet, rule in product(packets, conditions) if rule.matches(packet) is not False}
        if ports:
            listed = format_list([str(port) for port in sorted(ports)])
            manual = "Publish the container on other ports, or remove the rule. Then restart corosync on the node."
            yield Finding(
                link_severity(context, node),
                "host-firewall",
                f"{node.name} has a NAT rule that redirects UDP {listed}, which corosync uses.",
                why="If the rule applies to cluster traffic, corosync does not receive it. A container that "
                "publishes the port creates such a rule.",
                evidence=(Evidence(match[0].strip(), node.name, "nft list ruleset"),),
                remedies=(Remedy(f"reserve UDP {listed} on {node.name} for corosync", node.name, manual=manual),),
                basis=SEEN,
            )


def firewall_closed(context: DiagnosisContext) -> Iterator[Finding]:
    """`host-firewall`, `host-firewall-out`: a firewall rule on the node drops cluster traffic for all peers.

    The finding is certain if the rule is known to match, and if links that are down or counters confirm its effect.
    """
    facts = {node.name: node.facts for node in context.nodes if node.facts.taken_at}
    known = {chain[0] for chain in _blocking_rules(context, links_down(context))}
    for node in context.nodes:
        for blocked in _node_blocks(context, node.name, facts) if node.name in facts else ():
            if node.name in known and not blocked.certain:
                continue  # `firewall_rules` reports the affected peer or link
            yield _firewall(context, node, blocked)


def _node_blocks(context: DiagnosisContext, name: str, facts: Mapping[str, NodeFacts]) -> Sequence[FirewallBlock]:
    """Return the rules that affect all peers: in all networks, or else in the firewalld zone of one link."""
    blocks = find_blocks(name, facts, (link_port(context, 0),))
    if not any(firewall.tool == "firewalld" and firewall.active for firewall in facts[name].firewalls):
        return blocks
    by_zone: dict[str, FirewallBlock] = {}
    for link in link_numbers(context):
        on_link = {node.name: _with_one_link(context, node, link) for node in context.nodes if node.name in facts}
        for block in find_blocks(name, on_link, (link_port(context, link),)) if on_link[name].interfaces else ():
            if block.zones:
                by_zone.setdefault(block.location, block)
    if len(by_zone) > 1 and blocks:
        return blocks
    return [*by_zone.values(), *(block for block in blocks if not block.zones)]


def _firewall(context: DiagnosisContext, node: NodeEvidence, blocked: FirewallBlock) -> Finding:
    evidence = [Evidence(blocked.rule, node.name, blocked.location)]
    counted = _PACKETS.search(blocked.rule)
    has_counted = counted is not None and int(counted[1]) > 0
    if counted is not None and has_counted:
        evidence.append(Evidence(f"the rule has dropped {counted[1]} packets", node.name, blocked.location))
    counters_confirm = is_silent(context, node.name, incoming=blocked.incoming)
    links_confirm = is_isolated(context, node.name)
    is_confirmed = counters_confirm or links_confirm
    if counters_confirm:
        evidence += describe_traffic(context, [(node.name, peer) for peer in other_nodes(context, node.name)])
    elif links_confirm:
        evidence.append(Evidence("all links of the node are down", node.name, STATS))
    # Every knet packet counts as a reply, so a stateful firewall that accepts replies does not split the cluster.
    replies_pass = blocked.replies_pass and context.effects.transport == "knet"
    is_linked = any(link.connected and link.link == 0 for link in node.view.links)
    passes = replies_pass or (not is_confirmed and is_linked and not context.is_outside_ring(node.name))
    drops = not replies_pass and (is_confirmed or (blocked.certain and not passes))
    direction = "incoming" if blocked.incoming else "outgoing"
    traffic = f"{direction} traffic on UDP {blocked.ports[0]}"
    firewall = f"The firewall on {node.name}"
    if blocked.zones:
        firewall += f" ({blocked.location}, for {format_list(blocked.interfaces)})"
    if replies_pass:
        what = f"{firewall} allows {traffic} only for established connections."
    else:
        what = f"{firewall} {'drops' if drops and blocked.certain else 'may drop'} {traffic}."
    if passes:
        why = (
            "A firewall can still pass established connections. The node may become isolated when the firewall "
            "is reloaded or corosync is restarted."
        )
    elif blocked.incoming:
        why = "A node that receives no packets forms a single-node partition and logs no error."
    else:
        why = "A node whose packets are dropped cannot be a member, even if it receives the packets of the others."
    # A node can be isolated for another reason, and a rule with an unknown condition can count other traffic.
    is_seen = blocked.certain and (replies_pass or is_confirmed or (drops and has_counted))
    return Finding(
        Severity.ERROR if drops else Severity.WARNING,
        "host-firewall" if blocked.incoming else "host-firewall-out",
        what,
        node=node.name,
        place=blocked.location,
        why=why,
        evidence=tuple(evidence),
        remedies=(blocked.remedy,) if blocked.remedy else (),
        basis=SEEN if is_seen else inferred(_firewall_test(node.name, blocked)),
        is_dormant=passes,
    )


def _firewall_test(name: str, blocked: FirewallBlock) -> str:
    """tcpdump sees incoming packets before the firewall, and outgoing packets after it."""
    capture = f"Run `tcpdump -ni any udp port {blocked.ports[0]}` on {name} while corosync runs."
    if blocked.incoming:
        return f"{capture} The node drops the packets if they arrive, but `corosync-cfgtool -s` shows no connection."
    return f"{capture} The node drops the packets if none leave."


def firewall_while_hung(context: DiagnosisContext) -> Iterator[Finding]:
    """`host-firewall`: check the firewall rules for all node pairs if corosync is hung and link states are unknown.

    One pair that cannot communicate can hang all daemons in an endless membership change (3.1.7).
    """
    if hung := hung_daemons(context):
        names = sorted(node.name for node in context.nodes if node.facts.taken_at)[:_MAX_NODES]
        links = [(link, *pair) for link in link_numbers(context) for pair in combinations(names, 2)]
        for finding in _rule_findings(context, links):
            yield replace(finding, breaks=hung)


def firewall_rules(context: DiagnosisContext) -> Iterator[Finding]:
    """`host-firewall`, `host-firewall-out`: a firewall rule drops the traffic of only one link or one peer."""
    # A node that has a fault on one link can be cut off by a rule on another node's other link.
    running = [node for node in context.nodes if node.is_running]
    names = {node.name for node in running}
    down = {
        node.view.ends(link): None
        for node in running
        for link in node.view.links
        if link.enabled and not link.connected and link.peer in names
    }
    blamed = {finding.node for finding in context.found if finding.code.startswith("host-firewall") and finding.certain}
    return _rule_findings(context, {**links_down(context), **{ends: None for ends in down if blamed.isdisjoint(ends)}})


def _blocking_rules(context: DiagnosisContext, links: Iterable[LinkEnds]) -> dict[Chain, dict[LinkEnds, str]]:
    """Return the firewall rules that definitely drop the traffic of the given links, grouped by chain."""
    found: dict[Chain, dict[LinkEnds, str]] = {}
    for ends in links:
        number = ends[0]
        port = link_port(context, number)
        pair = {node.name: _with_one_link(context, node, number) for node in context.nodes if node.name in ends[1:]}
        for name in pair if all(facts.interfaces for facts in pair.values()) else ():
            for block in find_blocks(name, pair, (port,)):
                # knet sends from its listening port, so a stateful firewall treats every packet as a reply.
                if block.certain and not (block.replies_pass and context.effects.transport == "knet"):
                    found.setdefault((name, block.location, block.incoming), {})[ends] = block.rule
    return found


def _with_one_link(context: DiagnosisContext, node: NodeEvidence, link: int) -> NodeFacts:
    """Return the node's facts with all addresses removed except its address on the link."""
    return node.facts.with_only([context.expected_address(node.name, link)])


def _rule_findings(context: DiagnosisContext, links: Iterable[LinkEnds]) -> Iterator[Finding]:
    """Yield a `host-firewall` or `host-firewall-out` finding for each firewall chain, listing the blocked peers."""
    for (node, place, incoming), rules in _blocking_rules(context, links).items():
        port = format_list(sorted({str(link_port(context, ends[0])) for ends in rules}))
        peers = sorted({name for ends in rules for name in ends[1:]} - {node})
        apart = any(are_disconnected(context, first, second) for _, first, second in rules)
        manual = f"Remove the rule on {node}, or insert a rule before it that accepts UDP {port} between the nodes."
        yield Finding(
            Severity.ERROR if apart else Severity.WARNING,
            "host-firewall" if incoming else "host-firewall-out",
            f"The firewall on {node} drops UDP {port} {'from' if incoming else 'to'} {format_list(peers, most=4)}.",
            node=node,
            place=place,
            why="Two nodes that cannot reach each other directly cannot both be cluster members."
            if apart
            else describe_redundancy(context, node),
            evidence=(
                *(Evidence(text, node, place) for text in dict.fromkeys(rules.values())),
                *(
                    Evidence(f"the rule affects link {number} between {first} and {second}", source="corosync.conf")
                    for number, first, second in rules
                ),
            ),
            remedies=(Remedy(f"allow UDP {port} on {node}", node, manual=manual),),
            links=tuple({ends[0] for ends in rules}),
            basis=SEEN,
        )
