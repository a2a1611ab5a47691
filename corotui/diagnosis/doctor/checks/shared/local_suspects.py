"""Finds settings on a node that can drop or delay cluster traffic, but that are not proven to do so. No I/O."""

import re
from collections.abc import Collection, Iterator
from dataclasses import replace

from corotui.cluster.extent import belongs_to
from corotui.cluster.finding import Evidence
from corotui.diagnosis.doctor.checks.shared.log_relevance import logged_extent, path_ends, symptom_extent
from corotui.diagnosis.doctor.checks.shared.logged_problems import LoggedProblem, logged_problems
from corotui.diagnosis.doctor.checks.shared.traffic import other_nodes
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, interfaces_of_links, link_port
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.patterns import regex
from corotui.setup.prerequisites.filter_rules import Packet, filter_packet, read_rules, read_tables
from corotui.stack.facts.interface_stack import stack_of
from corotui.stack.facts.model import NodeFacts

_NAT_CHAIN = regex(r"type nat hook (\w+) [^\n]*\n(.*?)\n\t\}", re.DOTALL)
_NAT_RULE = regex(r'(.*?)(?:\b(?:snat|dnat|masquerade|redirect)\b|xt target "?(?:[SD]NAT|MASQUERADE)).*')


def local_suspects(context: DiagnosisContext, node: NodeEvidence, links: Collection[int]) -> list[Evidence]:
    """Return what might affect the node's traffic on these links, most specific first."""
    suspects = [
        *_possible_drops(context, node, links),
        *((f"it has the NAT rule `{rule}`", "nft list ruleset") for rule in translations(context, node, links)),
        *_interface_settings(context, node, links),
        *_routing(context, node, links),
        *_whole_node(context, node),
    ]
    return [Evidence(text, node.name, source) for text, source in dict.fromkeys(suspects)]


def cluster_packets(context: DiagnosisContext, node: NodeEvidence, links: Collection[int] | None) -> Iterator[Packet]:
    """Yield an incoming and an outgoing packet for each peer on each of the links."""
    for link, (interface, own) in interfaces_of_links(context, node).items():
        for peer in other_nodes(context, node.name) if links is None or link in links else ():
            if ip := context.expected_address(peer, link):
                packet = Packet(link_port(context, link), (ip,), (own,), frozenset({interface}))
                yield packet
                yield replace(packet, sources=(own,), destinations=(ip,), outgoing=True)


def _possible_drops(context: DiagnosisContext, node: NodeEvidence, links: Collection[int]) -> Iterator[tuple[str, str]]:
    """Yield the firewall rules that drop some packets, such as rate limits, and rules below the IP layer."""
    is_reply = context.effects.transport == "knet"  # knet sends from its listening port
    for firewall in node.facts.firewalls:
        if not firewall.active or firewall.tool not in ("nftables", "iptables", "ip6tables"):
            continue
        source = "nft list ruleset" if firewall.tool == "nftables" else f"{firewall.tool}-save"
        for packet in cluster_packets(context, node, links):
            for outcome in filter_packet(firewall.tool, firewall.rules, replace(packet, is_reply=is_reply)):
                rules = [refusal.rule for refusal in outcome.refusals if "counter packets 0 " not in refusal.rule]
                yield from ((f"the firewall has the rule `{rule}`", source) for rule in rules[:1])
        for family, chains in read_tables(firewall.tool, firewall.rules):
            for chain in chains.values() if family in ("arp", "bridge") else ():
                rules = [rule.text for rule in chain.rules if rule.verdict == "drop"]
                rules += ["policy drop"] if chain.policy == "drop" else []
                yield from ((f"the firewall's {family} table has the rule `{rule}`", source) for rule in rules[:1])


def translations(context: DiagnosisContext, node: NodeEvidence, links: Collection[int] | None = None) -> list[str]:
    """Return the NAT rules in base chains that match the node's cluster traffic, on all links by default."""
    rules = next((firewall.rules for firewall in node.facts.firewalls if firewall.tool == "nftables"), "")
    packets = list(cluster_packets(context, node, links))
    found: list[str] = []
    for hook, body in _NAT_CHAIN.findall(rules):
        passing = [packet for packet in packets if packet.outgoing is (hook in ("output", "postrouting"))]
        for match in filter(None, map(_NAT_RULE.fullmatch, body.split("\n"))):
            parsed = read_rules("nftables", f"{match[1]} accept")
            if any(rule.matches(packet) for rule in parsed for packet in passing):
                found.append(match[0].strip())
    return found


def _interface_settings(
    context: DiagnosisContext, node: NodeEvidence, links: Collection[int]
) -> Iterator[tuple[str, str]]:
    stack = stack_of(node.facts)
    state = node.network
    for link, (top, _) in interfaces_of_links(context, node).items():
        top_mtu = stack.by_name[top].mtu or 0
        for name in stack.layers(top) if link in links else ():
            if name in state.filter_drops:
                yield f"a tc filter on {name} has dropped {state.filter_drops[name]:,} packets", "tc -s filter"
            if name in state.shapers:
                yield f"{name} has the tc qdisc `{state.shapers[name]}`", "tc qdisc"
            if 0 < (mtu := stack.by_name[name].mtu or 0) < top_mtu:
                yield f"{name} has MTU {mtu}, but {top} above it has MTU {top_mtu}", "ip link"
            if name in node.filtered:
                yield f"{name} may have tc filters", "tc filter"


def _routing(context: DiagnosisContext, node: NodeEvidence, links: Collection[int]) -> Iterator[tuple[str, str]]:
    state = node.network
    for packet in cluster_packets(context, node, links):
        peer = str(packet.destinations[0])
        if not packet.outgoing or (route := state.routes.get(peer)) is None:
            continue
        [interface] = packet.interfaces
        source = f"ip route get {peer}"
        if route.table:
            yield f"a policy rule selects routing table {route.table} for {peer}", "ip rule"
        if (outgoing := node.ways.get(peer, interface)) != interface:
            strict = ", and rp_filter is strict" if state.has_strict_rp_filter(interface) else ""
            yield f"the route to {peer} uses {outgoing} instead of {interface}{strict}", source
        if route.mtu:
            yield f"the route to {peer} has MTU {route.mtu}", source


def is_about_packets(problem: LoggedProblem) -> bool:
    """True for a message that gives a reason why nodes do not exchange packets."""
    return problem.message is not None and "ring" in problem.message.prevents and problem.key != "no-ring"


def _whole_node(context: DiagnosisContext, node: NodeEvidence) -> Iterator[tuple[str, str]]:
    facts = node.facts
    for problem in logged_problems(node):
        # The kernel's limits apply to all traffic. A daemon's message may be about another peer.
        if problem.program != "kernel" or not is_about_packets(problem):
            continue
        if belongs_to(logged_extent(context, problem), symptom_extent(context, path_ends(node))):
            yield f'the kernel logs "{problem.text}"', "journal"
    if any("IPAddressDeny" in line for line in node.drop_ins):
        yield "corosync.service sets IPAddressDeny", "systemctl cat corosync"
    if node.has_ipsec:
        yield "the node has outbound IPsec policies", "ip xfrm policy"
    if not facts.root or facts.hung or _needs_nft(facts) or not all(firewall.is_whole for firewall in facts.firewalls):
        yield "the firewall rules could not be read completely", "nft list ruleset"
    yield from ((text, "ssh") for text in node.hung)


def _needs_nft(facts: NodeFacts) -> bool:
    """Return True if the node may have rules that only the missing `nft` program would show."""
    if "nft" in facts.commands:
        return False
    firewalls = {firewall.tool: firewall for firewall in facts.firewalls}
    if "firewalld" in firewalls and firewalls["firewalld"].active:
        return True  # firewalld writes its own table through libnftables
    return "iptables" in facts.commands and "iptables" not in firewalls and facts.iptables_backend != "legacy"
