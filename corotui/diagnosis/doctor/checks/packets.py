"""Checks for partial or total packet loss in the network between the nodes."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import combinations, product

from corotui.cluster.basis import REPORTED, SEEN, Basis, inferred
from corotui.cluster.extent import belongs_to
from corotui.cluster.finding import PACKET_LOSS, SETTLING, Evidence, Finding, Severity
from corotui.cluster.gaps import Topic
from corotui.cluster.phrasing import conjugate, format_list
from corotui.cluster.subject import Part, Subject
from corotui.diagnosis.doctor.checks.instability import has_flapping_carrier
from corotui.diagnosis.doctor.checks.shared.local_suspects import is_about_packets, local_suspects
from corotui.diagnosis.doctor.checks.shared.log_relevance import logged_extent, symptom_extent
from corotui.diagnosis.doctor.checks.shared.logged_problems import logged_problems
from corotui.diagnosis.doctor.checks.shared.remedies import allow_udp, measure_loss
from corotui.diagnosis.doctor.checks.shared.traffic import (
    STATS,
    PingCount,
    are_disconnected,
    count_pings,
    describe_traffic,
    exchange_replies,
    is_accounted_for,
    link_numbers,
    links_down,
    other_nodes,
    receives_from,
)
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, addresses_of, interfaces_of_links, link_port
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.parts import affected_nodes
from corotui.logs.errors.conditions import without_ended
from corotui.logs.messages.explain import last_line
from corotui.monitor.health import flapping_now
from corotui.monitor.links import LINK_DOWN, LINK_MISSING, Outage, link_outages
from corotui.monitor.model import LinkView
from corotui.past.ring.model import LinkEnds
from corotui.setup.network.causes import Cell, Region, explain
from corotui.setup.network.probe_report import describe
from corotui.setup.network.probing.observe import SizeTrial

_LOSS_RATIO = 0.2  # fraction of unanswered pings that counts as loss; fewer may just be delayed on a busy machine
_MIN_LOST_PROBES = 4  # on a healthy link, up to 3 MTU probes can be in flight or lost in a restart
_MAX_RETRANSMITS = 50  # retransmitted messages that are tolerated between two samples
_HEADERS = 26  # bytes that knet adds to each packet (1.25)
_BLOCK = 16  # AES block size in bytes
_SALT = 16  # bytes of salt in each encrypted packet
_HASHES = {"md5": 16, "sha1": 20, "sha256": 32, "sha384": 48, "sha512": 64}  # digest size in bytes
_DISCOVERY_PINGS = 240  # pings (one to four per second) after which path MTU discovery should be complete
_INITIAL_MTU = 576  # knet's initial packet size in bytes, including headers
_DISCOVERY_SECONDS = 20.0
_MIN_MTU_RATIO = 0.6  # fraction of the interface MTU; headers and encryption take about 100 bytes
_MTU_CAUSES = "Common causes are a tunnel, a smaller MTU on a switch or a peer, and a packet filter."
_FRAGMENTED = f"corosync splits its messages, so the cluster works but is slower. {_MTU_CAUSES}"
_LOST = f"If corosync's large packets are lost too, the next large message can break the membership. {_MTU_CAUSES}"
_TRANSIENT = inferred("Run `corotui doctor` again in 30 s. If this finding is gone, the links have recovered.")
_FEW_PINGS = inferred("Run `corotui network --prove`, which sends more packets. It confirms a loss if it reports one.")
Pair = tuple[str, str]
"""The names of two nodes, sorted."""


def link_missing(context: DiagnosisContext) -> Iterator[Finding]:
    """`link-missing`: a link in corosync.conf does not exist in the running daemons, with knet's error message.

    This is an error if a node has no other link to the cluster.
    """
    lacking = [node for node in context.nodes if any(not link.enabled for link in node.view.links)]
    alone = any(context.is_outside_ring(n.name) and not any(link.enabled for link in n.view.links) for n in lacking)
    logged = ((node.name, last_line(without_ended(node.journal or node.log), "link-not-taken")) for node in lacking)
    evidence = tuple(Evidence(line, name, "journal") for name, line in logged if line)
    for finding in context.ring.findings:
        if finding.code == LINK_MISSING:
            severity = Severity.ERROR if alone else finding.severity
            yield replace(finding, severity=severity, evidence=(*finding.evidence, *evidence))


_LOCAL_CAUSES = (Topic.FIREWALL, Topic.QUEUES, Topic.ROUTES, Topic.ADDRESSES, Topic.NETWORK)


def packets_lost(context: DiagnosisContext) -> Iterator[Finding]:
    """Explain why running nodes have no link between them.

    `silent-drop`: no packets arrive in one or both directions. `packet-loss`: only some packets arrive. `settling`: all
    packets arrive, and the membership has yet to form.
    """
    names = _candidate_nodes(context)
    apart = {pair for pair in combinations(names, 2) if are_disconnected(context, *pair)}
    lossy = _find_losses(context, names)
    yield from _describe_losses(context, lossy, apart)
    losing = {ends[1:] for ends in lossy}
    silent = {cell for pair in apart - losing for cell in _blocked_directions(context, pair)}
    working = {cell for pair in {*combinations(names, 2)} - apart for cell in (pair, pair[::-1])}
    working |= {cell[::-1] for cell in silent} - silent
    for region in explain(names, silent, working):
        yield _silent_drop(context, region, sorted(region.cells(names) & silent))
    forming = {name for pair in apart for name in pair}
    forming |= {name for name in names if _is_about_to_join(context, name, names)}
    forming -= {name for pair in (*silent, *losing) for name in pair}
    forming = {name for name in forming if not is_accounted_for(context, name)}
    if forming:
        yield _settling(context, sorted(forming))


def _candidate_nodes(context: DiagnosisContext) -> list[str]:
    """Return the nodes where corosync is running and no error has been found yet."""
    explained = context.explained
    return sorted(node.name for node in context.nodes if node.is_running and node.name not in explained)


def _blocked_directions(context: DiagnosisContext, pair: Pair) -> set[Cell]:
    """Return the directions between two nodes in which no packets arrive, as (sender, receiver) pairs.

    The result is empty until there are two samples. With a transport that has no counters, such as udpu, both
    directions are assumed to be blocked.
    """
    receives = {cell: receives_from(context, cell[1], cell[0]) for cell in (pair, pair[::-1])}
    if {*receives.values()} == {None} and any(node.counters for node in context.nodes):
        return set()
    return {cell for cell, received in receives.items() if not received}


def _is_about_to_join(context: DiagnosisContext, name: str, names: Sequence[str]) -> bool:
    """True if the node exchanges packets with all other nodes but has not yet formed a membership with them."""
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
    """Return the finding for total packet loss. `cells` are the affected (sender, receiver) pairs."""
    pairs = sorted({(min(cell), max(cell)) for cell in cells})
    nodes = sorted({name for pair in pairs for name in pair})
    ends = sorted((node for node in context.nodes if node.name in nodes), key=lambda node: node.name != region.node)
    suspects = [suspect for node in ends for suspect in local_suspects(context, node, link_numbers(context))]
    suspects += [line for node in ends for line in _logged_reasons(context, node, nodes)]
    port = link_port(context, 0)
    traffic = describe_traffic(context, pairs) or [Evidence("links to peers are down", name, STATS) for name in nodes]
    remedy = allow_udp(context, [link_port(context, link) for link in link_numbers(context)])
    if unchecked := [node.name for node in ends if not node.has_read(Topic.FIREWALL)]:
        names = format_list(unchecked, most=4)
        first = f"First check the firewall of {names}, which corotui could not read."
        title = f"allow UDP {port} on {names}, and in the network"
        remedy = replace(remedy, title=title, manual=f"{first} {remedy.manual}")
    network_causes = "a cloud security group, a network ACL, a switch or a router"
    if suspects:
        local_cause = f"A cause on {suspects[0].node} is not ruled out: {suspects[0].text}."
        why = f"If the node is not the cause, the packets are dropped in the network, by {network_causes}."
        evidence = (*suspects[:3], *traffic)
    else:
        local_cause = "No cause was found on the nodes."
        why = f"The packets to UDP {port} are probably dropped in the network, by {network_causes}."
        if unread := [node.name for node in ends if not node.has_read(*_LOCAL_CAUSES)]:
            local_cause = f"A cause on {format_list(unread, most=4)} is not ruled out, because a check failed there."
            why = f"If the node is not the cause, the packets are dropped in the network, by {network_causes}."
        evidence = (*traffic, *(item for node in ends[:4] for item in _no_local_cause(context, node)))
    return Finding(
        Severity.ERROR,
        "silent-drop",
        f"{describe(region)[0]}. {local_cause}",
        node=region.node,
        place="-".join(pairs[0]) if len(pairs) == 1 else f"UDP {port}",
        why=why,
        evidence=evidence,
        remedies=(remedy,),
        basis=_capture_test(cells[0], port),  # the counters prove the loss, but not where it happens
    )


def _capture_test(cell: Cell, port: int) -> Basis:
    sender, receiver = cell
    return inferred(
        f"Run `tcpdump -ni any udp port {port}` on {sender} and {receiver}. The network drops the packets if they "
        f"leave {sender} and do not arrive at {receiver}."
    )


def _logged_reasons(context: DiagnosisContext, node: NodeEvidence, ends: Collection[str]) -> Iterator[Evidence]:
    """Yield what a daemon keeps logging about packets, unless they come from outside the path between `ends`."""
    for problem in logged_problems(node):
        if problem.program == "kernel" or not problem.is_ongoing or not is_about_packets(problem):
            continue
        if belongs_to(logged_extent(context, problem), symptom_extent(context, ends)):
            yield Evidence(f'{problem.program} logs "{problem.text}"', node.name, "journal")


def _no_local_cause(context: DiagnosisContext, node: NodeEvidence) -> list[Evidence]:
    """Return the evidence that the node itself routes and accepts cluster traffic correctly, as far as it was read."""
    interfaces = dict.fromkeys(interface for interface, _ in interfaces_of_links(context, node).values())
    sources = {}
    if node.has_read(Topic.FIREWALL):
        sources["firewall rule"] = "nft"
    if node.has_read(Topic.QUEUES) and node.queues:
        sources["queue"] = "tc"
    clauses = [f"no local {' or '.join(sources)} drops cluster traffic"] if sources else []
    tools = list(sources.values())
    if node.ways and interfaces:
        clauses.append(f"the routes to the peers use {format_list([*interfaces])}")
        tools.insert(0, "ip route get")
    return [Evidence(", and ".join(clauses), node.name, ", ".join(tools))] if clauses else []


def _find_losses(context: DiagnosisContext, names: Sequence[str]) -> dict[LinkEnds, PingCount]:
    """Return the links on which only some pings are answered.

    Links that are still up are included only if all lossy links share one node, which rules out chance. Links on which
    that node gets no replies at all are then included too, because a rate limit can starve a link completely.
    """
    down = links_down(context)
    broken: dict[LinkEnds, PingCount] = {}
    losing: dict[LinkEnds, PingCount] = {}
    dead: dict[LinkEnds, PingCount] = {}
    for pair, number in product(combinations(names, 2), link_numbers(context)):
        if has_flapping_carrier(context, number) and not are_disconnected(context, *pair):
            continue  # the pings were lost while the carrier was, which `link-flaps` reports
        count = count_pings(context, [pair], link=number)
        if (number, *pair) in down and count.answered and count.is_lossy and not _blocked_directions(context, pair):
            broken[number, *pair] = count
        elif (
            count.is_certain
            and count.answered < count.sent * (1 - _LOSS_RATIO)
            and exchange_replies(context, *pair, number)
        ):
            losing[number, *pair] = count
        elif count.is_certain and are_disconnected(context, *pair):
            dead[number, *pair] = count
    candidates = (broken | losing | dead, broken | losing) if broken or losing else ()
    return next((links for links in candidates if len(_common_nodes(ends[1:] for ends in links)) == 1), broken)


def _common_nodes(pairs: Iterable[Pair]) -> set[str]:
    """Return the nodes that appear in every pair."""
    sets = [{*pair} for pair in pairs]
    return set.intersection(*sets) if sets else set()


def _describe_losses(
    context: DiagnosisContext, lossy: Mapping[LinkEnds, PingCount], apart: Collection[Pair]
) -> Iterator[Finding]:
    """Yield packet loss findings: one if a single node loses packets to several peers, otherwise one per node pair."""
    all_pairs = sorted({ends[1:] for ends in lossy})
    common = _common_nodes(all_pairs)
    node = common.pop() if len(common) == 1 else None
    for pairs in [all_pairs] if node else [[pair] for pair in all_pairs]:
        counts = {ends: count for ends, count in lossy.items() if ends[1:] in pairs}
        links = {ends[0] for ends in counts}
        lost = PingCount(sum(count.sent for count in counts.values()), sum(count.answered for count in counts.values()))
        sides = f"{node} and the other nodes" if node else format_list(pairs[0])
        # The links between two nodes can be up again while one of them is still outside the cluster.
        is_divided = any(pair in apart or len(set(pair) & set(context.ring.members)) == 1 for pair in pairs)
        splits_cluster = is_divided or (node is not None and context.is_outside_ring(node))
        on_link = f"on link {min(links)} " if len(links) == 1 < len(link_numbers(context)) else ""
        effect = "The membership is intact, but the loss can delay messages and take links down."
        if splits_cluster:
            effect = "Such a loss can keep the nodes from forming a cluster."
        yield Finding(
            Severity.ERROR if splits_cluster else Severity.WARNING,
            PACKET_LOSS,
            f"Pings {on_link}between {sides} get no reply ({lost.missing} of {lost.sent}).",
            node=node,
            place="" if node else "-".join(pairs[0]),
            why=f"Packets are probably being lost, or a node is too busy to reply. {effect}",
            evidence=tuple(describe_traffic(context, pairs)),
            remedies=(measure_loss(),),
            basis=SEEN if lost.is_certain else _FEW_PINGS,
            breaks=(Subject(Part.AGREEMENT),),
            links=tuple(links),
        )


def _settling(context: DiagnosisContext, names: Sequence[str]) -> Finding:
    """Return the `settling` finding for nodes that exchange packets, or that have no traffic data yet."""
    outside = [name for name in names if context.is_outside_ring(name)]
    shown = outside or names
    listed = format_list(shown, most=4)
    traffic = describe_traffic(context, [(name, peer) for name in shown for peer in other_nodes(context, name)])
    if not traffic:
        what = f"Links to {listed} are down, and there is no traffic data for them yet."
    elif outside:
        what = f"{listed} {conjugate('has', shown)} not joined the cluster yet, but packets arrive in both directions."
    else:
        what = f"Links to {listed} are marked down, but packets arrive and the membership is unchanged."
    return Finding(
        Severity.ERROR,
        SETTLING,
        what,
        node=shown[0] if len(shown) == 1 else None,
        why="Links and membership normally recover within seconds. If this persists, large packets may be lost. "
        "Run `corotui network --prove` to check.",
        evidence=(*traffic, *(Evidence("some links of the node are down", name, STATS) for name in names)),
        basis=_TRANSIENT,
    )


def links_lost(context: DiagnosisContext) -> Iterator[Finding]:
    """`link-down`: a link is down, but another link still connects the nodes.

    `settling`: pings are answered, but knet requires several consecutive replies before it marks the link as up.
    """
    down = links_down(context)
    flapping = flapping_now(context.ring)  # such a link will fail again, so the step is not to wait
    answered = [ends for ends in down if count_pings(context, [ends[1:]], link=ends[0]).answered]
    rising = [ends for ends in answered if ends[0] not in flapping]
    if rising:
        listed = format_list([f"link {number} {first}-{second}" for number, first, second in sorted(rising)], most=8)
        what = f"These links answer pings again and are coming up: {listed}."
        yield Finding(Severity.WARNING, SETTLING, what, basis=_TRANSIENT)
    for finding in context.ring.findings if len(rising) < len(down) else ():
        if finding.code == LINK_DOWN and affected_nodes(finding).isdisjoint(context.explained):
            why = "Link redundancy is lost. Another link failure can disconnect a node from the cluster."
            yield replace(finding, severity=Severity.WARNING, why=why, remedies=(measure_loss(),))


def excessive_retransmits(context: DiagnosisContext) -> Iterator[Finding]:
    """`retransmits`: corosync retransmits many messages, which delays the applications that use it."""
    retransmits = {node.name: node.sent_again for node in context.nodes if node.sent_again > _MAX_RETRANSMITS}
    if retransmits:
        yield Finding(
            Severity.WARNING,
            "retransmits",
            f"corosync retransmitted {max(retransmits.values()):,} messages within a few seconds.",
            why="A node has missed messages. Usually, large packets are being lost, or the node is too slow.",
            evidence=tuple(Evidence(f"mcast_retx +{count}", name, "stats.srp") for name, count in retransmits.items()),
            remedies=(measure_loss(),),
            basis=REPORTED,
        )


def size_trials(context: DiagnosisContext) -> Mapping[str, list[SizeTrial]]:
    """Return the test packets that each node must send to check whether a link still loses full-size packets.

    Each end sends a full-size probe every 30 seconds and replies to the peer's probe, so both ends together should
    receive twice as many packets as they send. The counters start with the daemon, so a deficit may be from a past
    fault.
    """
    trials: dict[str, list[SizeTrial]] = {}
    for node in context.nodes:
        for link in node.view.links if node.is_running else ():
            ends = ((node.name, link.peer), (link.peer, node.name))
            counters = [_counters(context, *end, link.link) for end in ends]
            sent, received = (
                sum(item.get(name, 0) for item in counters) for name in ("tx_pmtu_packets", "rx_pmtu_packets")
            )
            address = context.expected_address(link.peer, link.link)
            loses = 2 * sent - received >= _MIN_LOST_PROBES or any(
                item.sent_again > _MAX_RETRANSMITS for item in context.nodes
            )
            if link.connected and link.mtu and all(counters) and address is not None and loses:
                # The port below the link's port is unused by knet, and firewalls open it for other transports.
                trial = SizeTrial(str(address), link_port(context, link.link) - 1, _full_size(context, link.mtu))
                trials.setdefault(node.name, []).append(trial)
    return trials


def _full_size(context: DiagnosisContext, message: int) -> int:
    """Return the size in bytes of the largest packet that knet sends on a link with the given data MTU."""
    values = context.reference_summary.cmap
    size = message + _HEADERS
    if values.get("totem.crypto_cipher", "none") != "none":
        size = (size // _BLOCK + 1) * _BLOCK + _SALT
    return size + _HASHES.get(values.get("totem.crypto_hash", ""), 0)


def _counters(context: DiagnosisContext, name: str, peer: str, link: int) -> Mapping[str, int]:
    node = context.node(name)
    return node.counters.get((context.node_ids.get(peer, 0), link), {}) if node is not None else {}


def path_mtu_small(context: DiagnosisContext) -> Iterator[Finding]:
    """`path-mtu-small`: the path MTU of a link is much smaller than the MTU of the interface.

    Either knet has discovered the smaller MTU, or full-size test packets were lost (see `size_trials`).
    """
    if context.reference_summary.cmap.get("totem.knet_mtu", "0") != "0":
        return
    links: set[LinkEnds] = set()
    found: dict[LinkEnds, list[Evidence]] = {}
    tried: dict[LinkEnds, list[Evidence]] = {}
    for node in context.nodes:
        for link in node.view.links if node.is_running else ():
            ends = node.view.ends(link)
            links.add(ends)
            if link.connected and (size := _interface_mtu(context, node, link)):
                pings = _counters(context, node.name, link.peer, link.link).get("tx_ping_packets", 0)
                results = node.large_packets or {}
                # knet starts with small packets, and path MTU discovery can take a minute.
                if 0 < (link.mtu or 0) < size * _MIN_MTU_RATIO and (
                    pings > _DISCOVERY_PINGS or _is_discovery_stuck(node)
                ):
                    text = f"the MTU to {link.peer} is {link.mtu} bytes, but the interface MTU is {size}"
                    found.setdefault(ends, []).append(Evidence(text, node.name, STATS))
                elif results.get(str(context.expected_address(link.peer, link.link))) is False:
                    text = f"a small test packet reached {link.peer}, but 3 full-size packets did not"
                    port = f"UDP port {link_port(context, link.link) - 1}"
                    tried.setdefault(ends, []).append(Evidence(text, node.name, port))
    yield from _mtu_findings("corosync uses only small packets", _FRAGMENTED, found, links)
    yield from _mtu_findings("Large test packets were lost", _LOST, tried, links)


def _is_discovery_stuck(node: NodeEvidence) -> bool:
    """True if all links of the node are up but path MTU discovery is still at its initial size.

    knet probes one link at a time, and completes the first link within seconds unless large packets are lost.
    """
    started = next((process.started for process in node.processes), None) or node.now
    return node.now - started > _DISCOVERY_SECONDS and all(
        link.connected and (link.mtu or 0) < _INITIAL_MTU for link in node.view.links
    )


def _interface_mtu(context: DiagnosisContext, node: NodeEvidence, link: LinkView) -> int | None:
    interfaces = addresses_of(node)
    own = context.own_ips(node.name).get(link.link, ())
    return next((interfaces[ip].mtu for ip in own if ip in interfaces), None)


def _mtu_findings(
    what: str, why: str, signs: Mapping[LinkEnds, list[Evidence]], links: Collection[LinkEnds]
) -> Iterator[Finding]:
    """Yield one MTU finding for each group of links with the same symptom, such as all links of one node."""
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
            links=tuple(outage.link for outage in outages),
            basis=SEEN,
        )
