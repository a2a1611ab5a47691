"""What becomes of the ring's packets on a node itself: its addresses, names, interfaces, routes and firewall."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import combinations, product

from corotui.cluster.commands import command, quote
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.conf.host import parse_address
from corotui.doctor.context import DiagnosisContext, addresses_of, link_port
from corotui.doctor.evidence import NodeEvidence
from corotui.doctor.traffic import (
    STATS,
    are_apart,
    describe_traffic,
    is_cut_off,
    is_silent,
    link_numbers,
    links_down,
    other_nodes,
)
from corotui.facts.model import IpAddress, NodeFacts
from corotui.prerequisites.filter_rules import Packet, read_rules
from corotui.prerequisites.firewalls import FirewallBlock, find_blocks
from corotui.ring.model import LinkEnds

_PACKETS = re.compile(r"\bcounter packets (\d{1,19})\b")
_MAX_NODES = 16  # nodes of which every pair is checked; the others are left out
Chain = tuple[str, str, bool]
"""A node, the location of rules in its firewall, and whether they drop incoming packets."""


def _gravity(context: DiagnosisContext, node: NodeEvidence) -> Severity:
    """How bad a broken link of a node is: only a warning while the node is in the ring by another link."""
    return Severity.ERROR if context.is_outside_ring(node.name) else Severity.WARNING


def address_gone(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`address-gone`: the address that corosync uses is on no interface of its node.

    knet binds to it all the same and logs nothing, while no packet arrives.
    """
    present = addresses_of(node)
    links = context.own_addresses(node.name)
    for link, written in sorted(links.items()):
        ip = parse_address(written)
        right = {*context.resolve(context.reference_addresses(node.name).get(link, ""), node.name)}
        # Not lost if only the node's own file names it, while the node has the address that the others' file names.
        is_lost = ip is not None and ip not in present and (ip in right or right.isdisjoint(present))
        if ip is None or ip.is_loopback or not is_lost:
            continue
        evidence = [
            Evidence(f"{ip} is its address of link {link}", node.name, "corosync.conf"),
            Evidence(f"its addresses are {_list_addresses(node)}", node.name, "ip addr"),
        ]
        if ip in _bound_addresses(node):
            evidence.append(Evidence(f"corosync holds a socket on {ip}", node.name, "ss -Huanp"))
        if holder := _holder(context, ip):
            evidence.append(Evidence(f"{holder} has {ip} now", holder, "ip addr"))
        yield Finding(
            Severity.ERROR if len(links) == 1 else _gravity(context, node),
            "address-gone",
            f"{node.name} has lost {ip}, its address of link {link}.",
            place=str(ip),
            why="corosync keeps running without its address and reports nothing; no packet reaches it.",
            evidence=tuple(evidence),
            remedies=(_restore_address(context, node, ip),),
        )


def _holder(context: DiagnosisContext, ip: IpAddress) -> str:
    """The node that has an address, "" for none."""
    return next((node.name for node in context.nodes if ip in addresses_of(node)), "")


def _list_addresses(node: NodeEvidence) -> str:
    addresses = [f"{address.ip} ({interface.name})" for interface, address in node.facts.routable_addresses()]
    return ", ".join(addresses[:6]) or "none"


def _restore_address(context: DiagnosisContext, node: NodeEvidence, ip: IpAddress) -> Remedy:
    """Adds the address to the interface that has that network on another node, with the prefix length there.

    Only if no node has the address now: a DHCP lease or an operator may have given it to another machine.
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
    fitting = [each for each in node.facts.interfaces if near and each.name == near[0][0]]
    if not fitting or instead or _holder(context, ip):
        new = f"its new address {instead[0]}" if instead else "its new address"
        bare = [each.name for each in node.facts.interfaces if not any(not a.ip.is_link_local for a in each.addresses)]
        renamed = f"{near[0][0]} is {bare[0]} now: correct its configuration. " if near and bare and not fitting else ""
        return Remedy(
            f"give {node.name} {ip} again",
            node.name,
            manual=f"{renamed}Give {node.name} the address {ip} again, or write {new} into the corosync.conf of "
            "the cluster directory and run `corotui apply`.",
        )
    interface, written = fitting[0].name, f"{ip}/{near[0][1].prefix}"
    return Remedy(
        f"put {written} back on {interface} of {node.name}",
        node.name,
        (command("ip", "link", "set", interface, "up"), command("ip", "addr", "add", written, "dev", interface)),
        consequence="It lasts until the network is set up again, so write it into the network configuration, too. "
        f"{node.name} then rejoins the ring by itself",
        verify=f"ip -o addr show | grep -qw {quote(str(ip))}",
    )


def address_misplaced(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`address-misplaced`: a node has the address of a link on another interface than all other nodes.

    Two links that share an interface share its wire: the packets of one of them find no peer there.
    """
    own = interfaces_of_links(context, node)
    others = [place for other in context.nodes if other is not node and (place := interfaces_of_links(context, other))]
    for link, (interface, ip) in own.items():
        usual = {place[link][0] for place in others if link in place}
        sharing = [each for each, (name, _) in own.items() if name == interface and each != link]
        if interface in usual or len(usual) != 1 or not sharing:
            continue
        right = usual.pop()
        yield Finding(
            _gravity(context, node),
            "address-misplaced",
            f"{ip} of {node.name} is on {interface}; it belongs on {right}.",
            place=str(ip),
            why=f"It is the address of link {link}, and {interface} carries link {sharing[0]}.",
            evidence=(
                Evidence(f"{interface} has the addresses of links {sharing[0]} and {link}", node.name, "ip addr"),
                Evidence(f"the other nodes have link {link} on {right}", None, "ip addr"),
            ),
            remedies=(
                Remedy(
                    f"move {ip} to {right}",
                    node.name,
                    manual=f"On {node.name}: `ip addr del` on {interface}, then `ip addr add` with the same "
                    f"address on {right}. Correct the configuration of its network, too.",
                ),
            ),
        )


def interfaces_of_links(context: DiagnosisContext, node: NodeEvidence) -> dict[int, tuple[str, IpAddress]]:
    """Link -> the interface that has the node's address on it, and the address."""
    holders = addresses_of(node)
    own = context.own_ips(node.name)
    return {link: (holders[ip].name, ip) for link, ips in own.items() for ip in ips if ip in holders}


def _bound_addresses(node: NodeEvidence) -> set[IpAddress]:
    """Addresses on which the node's corosync holds UDP sockets."""
    uses = (use for use in node.facts.ports if use.process == "corosync" and use.protocol == "udp")
    addresses = {parse_address(use.address.partition("%")[0]) for use in uses}
    return {ip for ip in addresses if ip is not None and not ip.is_unspecified}


def route_missing(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`route-missing`: the node's kernel sends nothing to an address of another node."""
    own = {ip for ips in context.own_ips(node.name).values() for ip in ips}
    ends = product(other_nodes(context, node.name), link_numbers(context))
    peers = {str(context.expected_address(name, link)) for name, link in ends}
    refused = {text: why for text, why in node.routes.items() if text in peers}
    if not refused or not own <= addresses_of(node).keys():
        return  # without its own address a node has no route either
    yield Finding(
        _gravity(context, node),
        "route-missing",
        f"{node.name} has no route to {format_list(list(refused)[:4])}.",
        why="Its kernel refuses each packet to them, so that no other node hears it there.",
        evidence=tuple(Evidence(f"{text}: {why}", node.name, f"ip route get {text}") for text, why in refused.items())[
            :4
        ],
        remedies=(
            Remedy(
                f"give {node.name} a route to {next(iter(refused))}",
                node.name,
                manual=f"Look at `ip route` and `ip rule` on {node.name}: take out a route of type blackhole, "
                "unreachable or prohibit, or add the one that is missing, in the network configuration, too.",
            ),
        ),
    )


def _peers_lost(context: DiagnosisContext, node: NodeEvidence) -> Iterator[tuple[int, str, IpAddress]]:
    """Link, name and address of each node that a node does not reach on a link."""
    up = {(each.link, each.peer) for each in node.view.links if each.connected}
    for link, name in product(context.own_addresses(node.name), other_nodes(context, node.name)):
        if (link, name) not in up and (ip := context.expected_address(name, link)):
            yield link, name, ip


def way_wrong(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`route-wrong`: the kernel sends by another interface than the one in the network of both nodes.

    `address-twice`: it sends nothing, as the node has the other's address itself, on a bridge for containers perhaps.
    """
    own, holders = interfaces_of_links(context, node), addresses_of(node)
    astray: dict[str, dict[str, IpAddress]] = {}
    for link, name, ip in _peers_lost(context, node):
        interface, address = own.get(link, ("", None))
        is_near = any(each.ip == address and ip in each.network for _, each in node.facts.addresses())
        if is_near and (way := node.ways.get(str(ip), interface)) != interface:
            astray.setdefault(holders[ip].name if ip in holders else way, {})[name] = ip
    for way, peers in astray.items():
        listed, ip = format_list([*peers]), next(iter(peers.values()))
        manual = f"Look at `ip route get {ip}` and `ip route` on {node.name}: a VPN, a container network or a missing "
        manual += "address has changed the way. Correct what sets it, too."
        yield Finding(
            _gravity(context, node),
            "address-twice" if ip in holders else "route-wrong",
            f"{node.name} has the address of {listed} itself, on {way}."
            if ip in holders
            else f"{node.name} sends what is for {listed} by {way}, which does not lead there.",
            place=way,
            why="The ring's packets never leave by the interface that has its address.",
            evidence=tuple(
                Evidence(f"{ip} of {name}: dev {node.ways[str(ip)]}", node.name, f"ip route get {ip}")
                for name, ip in peers.items()
            ),
            remedies=(Remedy(f"correct the way from {node.name} to {listed}", node.name, manual=manual),),
        )


def answered_by_another(context: DiagnosisContext) -> Iterator[Finding]:
    """`address-twice`: a machine that is none of the nodes answers for the address of one of them.

    `mac-twice`: two nodes have one hardware address in a network. A cloud may answer for all addresses itself.
    """
    nodes = {node.name: node for node in context.nodes if node.facts.cloud is None}
    owners = {interface.mac: node.name for node in nodes.values() for interface in node.facts.interfaces}
    found: dict[tuple[str, str], list[Evidence]] = {}
    for node in nodes.values():
        for _, name, ip in _peers_lost(context, node):
            mac = node.neighbours.get(str(ip), "")
            owner = owners.get(mac, "")
            holder = nodes.get(owner or name)
            # Without its facts nobody knows what a node has. Two nodes with one address are told by `on_links`.
            has_it = holder is not None and ip in addresses_of(holder)
            if mac and owner != name and has_it is not bool(owner) and (owner or _answers_once(node, mac)):
                found.setdefault((name, owner), []).append(Evidence(f"{mac} answers for {ip}", node.name, "ip neigh"))
    holders: dict[object, str] = {}
    for node in nodes.values():
        own = {ip for _, ip in interfaces_of_links(context, node).values()}
        for interface, address in node.facts.routable_addresses():
            if address.ip in own and interface.mac and interface.kind != "ipvlan":  # those share their host's
                owner = holders.setdefault((interface.mac, address.network), node.name)
                if owner != node.name and (owner, node.name) not in found:
                    twin = Evidence(f"{interface.name} has {interface.mac}, as {owner} has", node.name, "ip link")
                    found.setdefault((node.name, owner), []).append(twin)
    for (name, owner), evidence in found.items():
        manual = "Give one of them another one, where the machine is defined."
        if not owner:
            manual = "The tables of the switch say where that hardware address is. Give the machine another address."
        yield Finding(
            Severity.ERROR if owner or context.is_outside_ring(name) else Severity.WARNING,
            "mac-twice" if owner else "address-twice",
            f"{name} and {owner} have the same hardware address."
            if owner
            else f"A machine that is none of the nodes has the address of {name}.",
            node=name,
            why="What is for the node goes there.",
            evidence=tuple(evidence),
            remedies=(Remedy(f"let nobody else answer for {name}", manual=manual),),
        )


def _answers_once(node: NodeEvidence, mac: str) -> bool:
    """Whether a hardware address answers for one address only, and is no router that answers for all."""
    return [*node.neighbours.values()].count(mac) == 1


_DROPS = 0.05
"""Share of packets that a queue drops where it is no chance: a full queue of a healthy machine drops far fewer."""


def queue_drops(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`queue-drops`: the node's own queue drops what it has to send, as a limit of its rate does.

    The daemon may hang in its sends then. A frozen one sends nothing, and has a cause of its own.
    """
    for link, (interface, _) in interfaces_of_links(context, node).items():
        sent, dropped = node.queues.get(interface, (0, 0))
        if dropped > _DROPS * (sent + dropped) and not node.is_frozen:
            manual = f"`tc qdisc show dev {interface}` on {node.name} shows the limit. Raise it, or except UDP "
            manual += f"{link_port(context, link)} from it, where it is configured."
            yield Finding(
                _gravity(context, node),
                "queue-drops",
                f"{node.name} itself drops much of what it sends on {interface}.",
                place=interface,
                why="A limit of the rate or of the queue is set there, and the ring's packets are among the victims.",
                evidence=(Evidence(f"dropped {dropped}, sent {sent}", node.name, f"tc -s qdisc show dev {interface}"),),
                remedies=(Remedy(f"let the ring's packets out on {interface}", node.name, manual=manual),),
            )


_TRANSLATION = re.compile(r"^\s*(.* dport .*)\b(?:dnat|redirect|tproxy)\b.*", re.MULTILINE)


def translated(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`host-firewall`: a rule hands the ring's packets to something else, as for a port that a container publishes."""
    ports = {link_port(context, link) for link, _, _ in _peers_lost(context, node)}
    rules = next((each.rules for each in node.facts.firewalls if each.tool == "nftables"), "")
    for match in _TRANSLATION.finditer(rules):
        conditions = read_rules("nftables", f"{match[1]}accept")
        taken = [port for port in sorted(ports) if any(each.matches(Packet(port)) is not False for each in conditions)]
        if taken:
            listed = format_list([str(port) for port in taken])
            manual = "Let the container publish other ports, or take the rule out. Then restart corosync there."
            yield Finding(
                _gravity(context, node),
                "host-firewall",
                f"A rule on {node.name} hands UDP {listed} to something else than corosync.",
                why="A container that publishes a port takes what comes for it.",
                evidence=(Evidence(match[0].strip(), node.name, "nft list ruleset"),),
                remedies=(Remedy(f"keep UDP {listed} of {node.name} for the ring", node.name, manual=manual),),
            )


def firewall_closed(context: DiagnosisContext) -> Iterator[Finding]:
    """`host-firewall` and `host-firewall-out`: a rule on the node drops the ring's packets of all others.

    It is certain with a second piece of evidence: links that are down, or counters that show the direction.
    """
    facts = {node.name: node.facts for node in context.nodes if node.facts.taken_at}
    known = {chain[0] for chain in _blocks(context, links_down(context))}
    for node in context.nodes:
        for blocked in find_blocks(node.name, facts, (link_port(context, 0),)) if node.name in facts else ():
            if node.name in known and not blocked.certain:
                continue  # `firewall_rules` says which peer or link it concerns
            yield _firewall(context, node, blocked)


def _firewall(context: DiagnosisContext, node: NodeEvidence, blocked: FirewallBlock) -> Finding:
    evidence = [Evidence(blocked.rule, node.name, blocked.location)]
    counted = _PACKETS.search(blocked.rule)
    has_counted = counted is not None and int(counted[1]) > 0
    if counted is not None and has_counted:
        evidence.append(Evidence(f"it has dropped {counted[1]} packets", node.name, blocked.location))
    is_shown, is_down = is_silent(context, node.name, incoming=blocked.incoming), is_cut_off(context, node.name)
    if is_shown:
        evidence += describe_traffic(context, [(node.name, peer) for peer in other_nodes(context, node.name)])
    elif is_down:
        evidence.append(Evidence("all its links are down", node.name, STATS))
    # knet nodes answer each other, so a stateful firewall that passes replies does not split a ring.
    answers = blocked.replies_pass and context.effects.transport == "knet"
    is_linked = any(link.connected and link.link == 0 for link in node.view.links)
    passes = answers or (not (is_down or is_shown) and is_linked and not context.is_outside_ring(node.name))
    drops = not answers and (is_down or is_shown or (blocked.certain and not passes))
    port = link_port(context, 0)
    packets = f"UDP {port}" if blocked.incoming else f"its own UDP {port} on the way out"
    how = "lets only answers in on" if answers else "drops" if drops else "may drop"
    return Finding(
        Severity.ERROR if drops else Severity.WARNING,
        "host-firewall" if blocked.incoming else "host-firewall-out",
        f"{node.name}'s firewall {how} {packets}.",
        node=node.name,
        place=blocked.location,
        why="A firewall lets connections go on that it knows. Once they are forgotten, by a reload of its rules or the "
        "next start of corosync, the node may be alone."
        if passes
        else "A node that receives nothing forms a ring of its own and logs nothing."
        if blocked.incoming
        else "The others receive nothing from it, while it still receives from them.",
        evidence=tuple(evidence),
        remedies=(blocked.remedy,) if blocked.remedy else (),
        certain=blocked.certain if answers else is_down or is_shown or (drops and has_counted),
    )


def silent_ring(context: DiagnosisContext) -> Iterator[Finding]:
    """`host-firewall` for one peer where daemons do not answer, so that no link is known to be down.

    All daemons may hang if one pair of nodes is apart: they form a ring anew without end (3.1.7).
    """
    if any(node.view.hung and not node.is_frozen for node in context.nodes):
        names = sorted(node.name for node in context.nodes if node.facts.taken_at)[:_MAX_NODES]
        yield from _rules(context, [(link, *pair) for link in link_numbers(context) for pair in combinations(names, 2)])


def firewall_rules(context: DiagnosisContext) -> Iterator[Finding]:
    """`host-firewall` and `host-firewall-out`: a rule drops the packets of one link or of one peer only."""
    return _rules(context, links_down(context))


def _blocks(context: DiagnosisContext, links: Iterable[LinkEnds]) -> dict[Chain, dict[LinkEnds, str]]:
    """The rules that certainly drop the packets of these links, by the place that has them."""
    found: dict[Chain, dict[LinkEnds, str]] = {}
    for ends in links:
        number, port = ends[0], link_port(context, ends[0])
        pair = {node.name: _with_one_link(context, node, number) for node in context.nodes if node.name in ends[1:]}
        for name in pair if all(facts.interfaces for facts in pair.values()) else ():
            for block in find_blocks(name, pair, (port,)):
                # knet sends from the port that it listens on, so each packet answers those of the other end.
                if block.certain and not (block.replies_pass and context.effects.transport == "knet"):
                    found.setdefault((name, block.location, block.incoming), {})[ends] = block.rule
    return found


def _with_one_link(context: DiagnosisContext, node: NodeEvidence, link: int) -> NodeFacts:
    """The facts of a node as if it had no other address than that of a link."""
    ip = context.expected_address(node.name, link)
    own = [replace(each, addresses=(address,)) for each, address in node.facts.addresses() if address.ip == ip]
    return replace(node.facts, interfaces=tuple(own))


def _rules(context: DiagnosisContext, links: Iterable[LinkEnds]) -> Iterator[Finding]:
    """`host-firewall` or `host-firewall-out`, once for the rules of a chain, with the peers that they keep away."""
    for (node, place, incoming), rules in _blocks(context, links).items():
        port = format_list(sorted({str(link_port(context, ends[0])) for ends in rules}))
        peers = sorted({name for ends in rules for name in ends[1:]} - {node})
        apart = any(are_apart(context, first, second) for _, first, second in rules)
        manual = f"Take the rule out on {node}, or accept UDP {port} of the other nodes before it."
        yield Finding(
            Severity.ERROR if apart else Severity.WARNING,
            "host-firewall" if incoming else "host-firewall-out",
            f"{node}'s firewall drops UDP {port} {'from' if incoming else 'to'} {format_list(peers[:4])}.",
            node=node,
            place=place,
            why="Totem has no routing: while one pair is apart, the ring cannot contain both."
            if apart
            else "Another link carries the ring; there is no redundancy left.",
            evidence=(
                *(Evidence(text, node, place) for text in dict.fromkeys(rules.values())),
                *(
                    Evidence(f"it is on link {number} between {first} and {second}", source="corosync.conf")
                    for number, first, second in rules
                ),
            ),
            remedies=(Remedy(f"let UDP {port} pass on {node}", node, manual=manual),),
        )
