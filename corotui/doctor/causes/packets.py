"""Packets that get lost between the nodes, all of them or some, for which no node itself is the cause."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import combinations, product

from corotui.cluster.finding import PACKET_LOSS, SETTLING, Evidence, Finding, Severity
from corotui.cluster.phrasing import format_list
from corotui.doctor.causes.network import interfaces_of_links
from corotui.doctor.context import DiagnosisContext, addresses_of, concerned, link_port, logged_at
from corotui.doctor.evidence import NodeEvidence
from corotui.doctor.remedies import allow_udp, measure_loss
from corotui.doctor.traffic import (
    STATS,
    PingCount,
    answers,
    are_apart,
    count_pings,
    describe_traffic,
    is_accounted_for,
    link_numbers,
    links_down,
    other_nodes,
    receives_from,
)
from corotui.messages import last_line
from corotui.network.probe_report import describe
from corotui.network.probing.observe import SizeTrial
from corotui.network.verdict import Cell, Region, explain
from corotui.ring.links import LINK_DOWN, LINK_MISSING, Outage, link_outages
from corotui.ring.model import LinkEnds, LinkView

_LOSSY = 0.2  # share of pings without an answer that counts as loss; fewer may be late on a busy machine
_MISSING = 4  # missing packets that count as loss; on a healthy link up to 3 are under way, or were lost by a restart
_MANY = 50  # messages that are sent again within seconds
_HEADERS = 26  # bytes that knet adds to each packet (1.25)
_BLOCK = _SALT = 16  # bytes that AES encrypts at once, and bytes of the salt in each encrypted packet
_HASHES = {"md5": 16, "sha1": 20, "sha256": 32, "sha384": 48, "sha512": 64}  # bytes of the hash in each packet
_SETTLED = 240  # pings on a link, one to four a second, after which its MTU is found
_FIRST = 576  # bytes of the packets that knet begins with, headers included
_SEARCH = 20.0  # seconds
_SMALL = 0.6  # of the interface's MTU; headers and encryption take about 100 bytes
_SMALLER = "Something between the nodes drops larger packets: a tunnel, a switch with a smaller MTU, a filter."
_CUT = f"The ring cuts its messages to that size and works, but slower. {_SMALLER}"
_LOST = f"While that lasts, the first long message of the ring gets lost and tears it. {_SMALLER}"
Pair = tuple[str, str]
"""Names of two nodes, in order."""


def link_missing(context: DiagnosisContext) -> Iterator[Finding]:
    """`link-missing`: daemons do not have a link of corosync.conf, with what they logged when knet refused it.

    An error if a node has no other way into the ring.
    """
    lacking = [node for node in context.nodes if any(not link.enabled for link in node.view.links)]
    alone = any(context.is_outside_ring(n.name) and not any(link.enabled for link in n.view.links) for n in lacking)
    logged = ((node.name, last_line(node.journal or node.log, "link-not-taken")) for node in lacking)
    evidence = tuple(Evidence(line, name, "journal") for name, line in logged if line)
    for finding in context.ring.findings:
        if finding.code == LINK_MISSING:
            severity = Severity.ERROR if alone else finding.severity
            yield replace(finding, severity=severity, evidence=(*finding.evidence, *evidence))


def packets_lost(context: DiagnosisContext) -> Iterator[Finding]:
    """Why nodes that run have no link between them.

    `silent-drop`: nothing arrives in a direction. `packet-loss`: only some of it does. `settling`: all of it does, so
    that the ring only has to form.
    """
    names = _judged(context)
    apart = {pair for pair in combinations(names, 2) if are_apart(context, *pair)}
    lossy = _find_losses(context, names)
    yield from _describe_losses(context, lossy, apart)
    losing = {ends[1:] for ends in lossy}
    silent = {cell for pair in apart - losing for cell in _unheard(context, pair)}
    heard = {cell for pair in {*combinations(names, 2)} - apart for cell in (pair, pair[::-1])}
    heard |= {cell[::-1] for cell in silent} - silent
    for region in explain(names, silent, heard):
        yield _silent_drop(context, region, sorted(region.cells(names) & silent))
    forming = {name for pair in apart for name in pair}
    forming |= {name for name in names if _hears_all_outside(context, name, names)}
    forming -= {name for pair in (*silent, *losing) for name in pair}
    forming = {name for name in forming if not is_accounted_for(context, name)}
    if forming:
        yield _settling(context, sorted(forming))


def _judged(context: DiagnosisContext) -> list[str]:
    """The nodes whose corosync runs, and for which no error is known yet."""
    explained = context.explained
    return sorted(node.name for node in context.nodes if node.runs and node.name not in explained)


def _unheard(context: DiagnosisContext, pair: Pair) -> set[Cell]:
    """The directions between two nodes, as sender and receiver, in which nothing arrives.

    Empty while nothing is known of the traffic on their links. Where traffic is not counted, as with udpu, only the
    membership is known.
    """
    heard = {cell: receives_from(context, cell[1], cell[0]) for cell in (pair, pair[::-1])}
    if {*heard.values()} == {None} and any(node.counters for node in context.nodes):
        return set()
    return {cell for cell, received in heard.items() if not received}


def _hears_all_outside(context: DiagnosisContext, name: str, names: Sequence[str]) -> bool:
    """Whether a node is in no ring with all others, though they hear each other."""
    node = context.node(name)
    others = [other for other in names if other != name]
    return (
        node is not None
        and context.is_outside_ring(name)
        and not {*names} <= {*node.view.members}
        and bool(others)
        and all(receives_from(context, *ends) for peer in others for ends in ((name, peer), (peer, name)))
    )


def _silent_drop(context: DiagnosisContext, region: Region, cells: Sequence[Cell]) -> Finding:
    """The finding for a fault that lets no packet through. `cells`: the (sender, receiver) pairs that show it."""
    pairs = sorted({(min(cell), max(cell)) for cell in cells})
    nodes = sorted({name for pair in pairs for name in pair})
    ends = [node for node in context.nodes if node.name in nodes]
    doubts = [Evidence(text, node.name, source) for node in ends for text, source in _doubts(context, node)]
    port = link_port(context, 0)
    evidence = describe_traffic(context, pairs) or [Evidence("links to others are down", name, STATS) for name in nodes]
    rules, who = "the nodes themselves do not drop the packets", "Something"
    if doubts:
        rules, who = f"{doubts[0].node} itself may drop the packets: {doubts[0].text}", "If it does not, something"
    return Finding(
        Severity.ERROR,
        "silent-drop",
        f"{describe(region)[0]}; {rules}.",
        node=region.node,
        place="-".join(pairs[0]) if len(pairs) == 1 else f"UDP {port}",
        why=f"{who} between the nodes drops them: a security group or network ACL of the cloud, a switch, a router. "
        "Totem has no routing: while one pair is apart, the ring cannot contain both.",
        evidence=(*doubts[:3], *evidence, *(_innocence(context, node) for node in ends[:4] if not doubts)),
        remedies=(allow_udp(context, port),),
        certain=not doubts and any(receives_from(context, cell[1], cell[0]) is False for cell in cells),
    )


def _doubts(context: DiagnosisContext, node: NodeEvidence) -> Iterator[tuple[str, str]]:
    """What on a node may drop the ring's packets and was not judged, each with the command that shows it."""
    facts = node.facts
    lacks_nft = "iptables" in facts.commands and "nft" not in facts.commands and not facts.firewalls
    if not facts.root or facts.hung or lacks_nft or not all(each.is_whole for each in facts.firewalls):
        yield "not all of its firewall was read", "nft list ruleset"
    yield from ((text, "ssh") for text in node.hung)
    for finding in context.found:
        if finding.node == node.name and finding.code.startswith("host-firewall") and not finding.certain:
            yield f"its firewall has `{finding.evidence[0].text}`", finding.place
    used = [interface for interface, _ in interfaces_of_links(context, node).values()]
    yield from ((f"it has filters of tc on {each}", "tc filter") for each in node.filtered if each in used)
    if node.has_ipsec:
        yield "it has policies of IPsec", "ip xfrm policy"
    if any("IPAddressDeny" in line for line in node.drop_ins):
        yield "its unit has IPAddressDeny", "systemctl cat corosync"


def _innocence(context: DiagnosisContext, node: NodeEvidence) -> Evidence:
    """What shows that a node sends the ring's packets to the right place, and takes those of others."""
    interfaces = dict.fromkeys(interface for interface, _ in interfaces_of_links(context, node).values())
    sent = f"it sends to the others by {format_list([*interfaces])}; " if node.ways else ""
    return Evidence(f"{sent}no rule and no queue of its own drops them", node.name, "ip route get, nft, tc")


def _find_losses(context: DiagnosisContext, names: Sequence[str]) -> dict[LinkEnds, PingCount]:
    """Links on which nodes answer only some pings.

    Where all links that lose packets have a node in common, it is no chance. Only then links count that are up, and
    those on which that node gets no answer at all: a limit of the rate may leave one link nothing.
    """
    down = links_down(context)
    broken: dict[LinkEnds, PingCount] = {}
    losing: dict[LinkEnds, PingCount] = {}
    dead: dict[LinkEnds, PingCount] = {}
    for pair, number in product(combinations(names, 2), link_numbers(context)):
        count = count_pings(context, [pair], link=number)
        if (number, *pair) in down and count.answered and count.is_lossy and not _unheard(context, pair):
            broken[number, *pair] = count
        elif count.is_certain and count.answered < count.sent * (1 - _LOSSY) and answers(context, *pair, number):
            losing[number, *pair] = count
        elif count.is_certain and are_apart(context, *pair):
            dead[number, *pair] = count
    candidates = (broken | losing | dead, broken | losing) if broken or losing else ()
    return next((each for each in candidates if len(_common_nodes(ends[1:] for ends in each)) == 1), broken)


def _common_nodes(pairs: Iterable[Pair]) -> set[str]:
    """The nodes that are in each of some pairs."""
    sets = [{*pair} for pair in pairs]
    return set.intersection(*sets) if sets else set()


def _describe_losses(
    context: DiagnosisContext, lossy: Mapping[LinkEnds, PingCount], apart: Collection[Pair]
) -> Iterator[Finding]:
    """One finding for a node that loses packets with several others, else one for each pair."""
    every = sorted({ends[1:] for ends in lossy})
    common = _common_nodes(every)
    node = common.pop() if len(common) == 1 else None
    for pairs in [every] if node else [[pair] for pair in every]:
        counts = {ends: count for ends, count in lossy.items() if ends[1:] in pairs}
        links = {ends[0] for ends in counts}
        lost = PingCount(sum(each.sent for each in counts.values()), sum(each.answered for each in counts.values()))
        sides = f"{node} and the others" if node else format_list(pairs[0])
        harms = any(pair in apart for pair in pairs) or (node is not None and context.is_outside_ring(node))
        on_link = f"on link {min(links)} " if len(links) == 1 < len(link_numbers(context)) else ""
        yield Finding(
            Severity.ERROR if harms else Severity.WARNING,
            PACKET_LOSS,
            f"Packets get lost {on_link}between {sides}: {lost.missing} of {lost.sent} pings got no answer.",
            node=node,
            place="" if node else "-".join(pairs[0]),
            why="Enough arrive that the nodes hear each other, and too few for a ring."
            if harms
            else "The ring holds, and sends much of it again; its links go down now and then.",
            evidence=tuple(describe_traffic(context, pairs)),
            remedies=(measure_loss(),),
            certain=lost.is_certain,
        )


def _settling(context: DiagnosisContext, names: Sequence[str]) -> Finding:
    """Nodes that hear each other, or of which nothing is known yet: the ring only has to form."""
    outside = [name for name in names if context.is_outside_ring(name)]
    shown = outside or names
    listed = format_list(shown, most=4)
    traffic = describe_traffic(context, [(name, peer) for name in shown for peer in other_nodes(context, name)])
    what = f"{listed} {'is' if len(shown) == 1 else 'are'} not in the ring yet, but the nodes hear each other."
    if not traffic:
        what = f"Links of {listed} are down, and nothing is known of the traffic on them yet."
    elif not outside:
        what = f"Links of {listed} are down, but the nodes hear each other, and the ring still has them."
    return Finding(
        Severity.ERROR,
        SETTLING,
        what,
        node=shown[0] if len(shown) == 1 else None,
        why="Links and ring form within seconds. If this lasts, large packets get lost: `corotui network --prove` "
        "measures it.",
        evidence=(*traffic, *(Evidence("it has links that are down", name, STATS) for name in names)),
        certain=False,
    )


def links_lost(context: DiagnosisContext) -> Iterator[Finding]:
    """`link-down`: a link between nodes that another one connects.

    `settling`: knet still calls it down, though pings are answered: it waits for several in a row.
    """
    down = links_down(context)
    rising = [ends for ends in down if count_pings(context, [ends[1:]], link=ends[0]).answered]
    if rising:
        listed = format_list([f"link {number} {first}-{second}" for number, first, second in sorted(rising)], most=8)
        what = f"Pings are answered again, and links come up: {listed}."
        yield Finding(Severity.WARNING, SETTLING, what, certain=False)
    for finding in context.ring.findings if len(rising) < len(down) else ():
        if finding.code == LINK_DOWN and concerned(finding).isdisjoint(context.explained):
            why = "There is no redundancy left: the next link that fails takes a node out of the ring."
            yield replace(finding, severity=Severity.WARNING, why=why, remedies=(measure_loss(),))


_DOWN = re.compile(r"host: (\d+) link: (\d+) is down", re.ASCII)
_SHORTLY = 60.0  # seconds
_OFTEN = 3
_INTERFACES = {"interface-down", "no-carrier"}
_CHANGES = 2 * _OFTEN
"""So many changes of its carrier has an interface that came and went _OFTEN times."""


def _comes_and_goes(node: NodeEvidence) -> bool:
    """Whether the carrier of one of its interfaces changed much more often than that of another one."""
    changes = [each.carrier_changes for each in node.facts.interfaces if each.carrier_changes]
    return bool(changes) and max(changes) - min(changes) >= _CHANGES


def links_flap(context: DiagnosisContext) -> Iterator[Finding]:
    """`link-flaps`: a link went down several times within a minute, while the ring kept its members.

    Where packets get lost and no interface comes and goes, that is why it did.
    """
    codes = {finding.code for finding in context.found}
    if PACKET_LOSS in codes and codes.isdisjoint(_INTERFACES) and not any(map(_comes_and_goes, context.nodes)):
        return
    names = {str(number): name for name, number in context.node_ids.items()}
    falls: dict[LinkEnds, tuple[int, str]] = {}
    for node in context.nodes:
        counts = Counter[tuple[str, str]]()
        for line in node.journal:
            if "Members joined" in line or "Members left" in line:
                counts.clear()  # a node came or went, and its links with it
            elif (match := _DOWN.search(line)) and node.now - logged_at(line) < _SHORTLY:
                counts[match[1], match[2]] += 1
        for (number, link), times in counts.items():
            if number in names and times >= _OFTEN:
                first, second = sorted((node.name, names[number]))
                falls[int(link), first, second] = max(
                    (times, node.name), falls.get((int(link), first, second), (0, ""))
                )
    for outage in link_outages(falls, {node.view.ends(link) for node in context.nodes for link in node.view.links}):
        told = {ends: falls[ends] for ends in sorted(outage.pairs)}
        yield Finding(
            Severity.WARNING,
            "link-flaps",
            f"Link {outage.link} {outage.ends} goes down and comes up again and again: {max(told.values())[0]} times "
            "in the last minute.",
            node=outage.node,
            place=outage.name,
            why="A cable, a port of the switch or an interface fails, or what configures it.",
            evidence=tuple(
                Evidence(f"link {ends[0]} {'-'.join(ends[1:])} went down {times} times", witness, "journal")
                for ends, (times, witness) in told.items()
            ),
            remedies=(measure_loss(),),
        )


def messages_stuck(context: DiagnosisContext) -> Iterator[Finding]:
    """`retransmits`: the ring sends the same messages again and again, so that programs on it wait."""
    again = {node.name: node.sent_again for node in context.nodes if node.sent_again > _MANY}
    if again:
        yield Finding(
            Severity.WARNING,
            "retransmits",
            f"The ring sends {max(again.values()):,} messages again within seconds.",
            why="A node misses them: some packets get lost, the large ones mostly, or the node is too slow.",
            evidence=tuple(Evidence(f"mcast_retx +{count}", name, "stats.srp") for name, count in again.items()),
            remedies=(measure_loss(),),
            certain=False,
        )


def size_trials(context: DiagnosisContext) -> Mapping[str, list[SizeTrial]]:
    """What each node has to send, by its name, to tell whether links that lost packets of full size still do.

    Each end sends such a packet every half minute, and answers that of the other end: together they receive twice as
    many as they send. The counters begin with the daemons, so what they miss may be over.
    """
    trials: dict[str, list[SizeTrial]] = {}
    for node in context.nodes:
        for link in node.view.links if node.runs else ():
            ends = ((node.name, link.peer), (link.peer, node.name))
            held = [_counters(context, *end, link.link) for end in ends]
            sent, came = (sum(each.get(name, 0) for each in held) for name in ("tx_pmtu_packets", "rx_pmtu_packets"))
            address = context.expected_address(link.peer, link.link)
            loses = 2 * sent - came >= _MISSING or any(each.sent_again > _MANY for each in context.nodes)
            if link.connected and link.mtu and all(held) and address is not None and loses:
                # knet uses no port below that of a link, and firewalls let it in, since other transports do.
                trial = SizeTrial(str(address), link_port(context, link.link) - 1, _full_size(context, link.mtu))
                trials.setdefault(node.name, []).append(trial)
    return trials


def _full_size(context: DiagnosisContext, message: int) -> int:
    """Bytes of the largest packet that knet sends on a link, by the size of the messages that it found there."""
    values = context.reference_summary.cmap
    size = message + _HEADERS
    if values.get("totem.crypto_cipher", "none") != "none":
        size = (size // _BLOCK + 1) * _BLOCK + _SALT
    return size + _HASHES.get(values.get("totem.crypto_hash", ""), 0)


def _counters(context: DiagnosisContext, name: str, peer: str, link: int) -> Mapping[str, int]:
    node = context.node(name)
    return node.counters.get((context.node_ids.get(peer, 0), link), {}) if node is not None else {}


def path_mtu_small(context: DiagnosisContext) -> Iterator[Finding]:
    """`path-mtu-small`: only packets much smaller than the interface's arrive on a link.

    knet found that size and keeps to it, or packets of full size were tried and got lost (`size_trials`).
    """
    if context.reference_summary.cmap.get("totem.knet_mtu", "0") != "0":
        return
    links: set[LinkEnds] = set()
    found: dict[LinkEnds, list[Evidence]] = {}
    tried: dict[LinkEnds, list[Evidence]] = {}
    for node in context.nodes:
        for link in node.view.links if node.runs else ():
            ends = node.view.ends(link)
            links.add(ends)
            if link.connected and (size := _size_of_interface(context, node, link)):
                pings = _counters(context, node.name, link.peer, link.link).get("tx_ping_packets", 0)
                answers = node.large_packets or {}
                # knet begins with small packets and may take a minute to find the size.
                if 0 < (link.mtu or 0) < size * _SMALL and (pings > _SETTLED or _finds_no_size(node)):
                    text = f"{link.mtu} bytes to {link.peer}, the interface sends {size}"
                    found.setdefault(ends, []).append(Evidence(text, node.name, STATS))
                elif answers.get(str(context.expected_address(link.peer, link.link))) is False:
                    text = f"of 4 packets to {link.peer} the small one arrived, and none of full size"
                    port = f"UDP port {link_port(context, link.link) - 1}"
                    tried.setdefault(ends, []).append(Evidence(text, node.name, port))
    yield from _findings("Only small packets arrive", _CUT, found, links)
    yield from _findings("Large packets get lost", _LOST, tried, links)


def _finds_no_size(node: NodeEvidence) -> bool:
    """Whether knet is still at its first size on all links of a node, which are up.

    knet searches link by link, and is done with the first one in seconds where no large packet is lost.
    """
    started = next((process.started for process in node.processes), None) or node.now
    return node.now - started > _SEARCH and all(link.connected and (link.mtu or 0) < _FIRST for link in node.view.links)


def _size_of_interface(context: DiagnosisContext, node: NodeEvidence, link: LinkView) -> int | None:
    interfaces = addresses_of(node)
    own = context.own_ips(node.name).get(link.link, ())
    return next((interfaces[ip].mtu for ip in own if ip in interfaces), None)


def _findings(
    what: str, why: str, signs: Mapping[LinkEnds, list[Evidence]], links: Collection[LinkEnds]
) -> Iterator[Finding]:
    """A finding for each group of links that show the same, as all links of a node."""
    groups: dict[str, list[Outage]] = {}
    for outage in link_outages(signs, links):
        groups.setdefault(outage.ends, []).append(outage)
    for ends, outages in groups.items():
        numbers = format_list([str(outage.link) for outage in outages])
        place = f"link{'s' if len(outages) > 1 else ''} {numbers} {ends}"
        yield Finding(
            Severity.WARNING,
            "path-mtu-small",
            f"{what} on {place}.",
            node=outages[0].node,
            place=place,
            why=why,
            evidence=tuple(item for outage in outages for pair in sorted(outage.pairs) for item in signs[pair]),
            remedies=(measure_loss(),),
        )
