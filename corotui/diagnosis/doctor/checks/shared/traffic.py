"""Determines which nodes can reach each other, from link states and two samples of knet's counters. No I/O."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import product

from corotui.classes import dataclass
from corotui.cluster.finding import Evidence, Severity
from corotui.cluster.phrasing import format_list
from corotui.cluster.subject import Part, Subject, subjects_on
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.logs.journal import logged_at
from corotui.logs.kinds import LogKind
from corotui.logs.recognize import lines_of_kind
from corotui.past.ring.model import LinkEnds
from corotui.stack.facts.model import IpAddress

STATS = "stats.knet"
"""The source label that is shown for evidence from knet's statistics."""
_RECENT = 30.0  # seconds
_RESTART_GAP = 4.0  # seconds
_RECEIVE_COUNTERS = ("rx_ping_packets", "rx_pong_packets")


def receives_from(context: DiagnosisContext, receiver: str, sender: str) -> bool | None:
    """True if `receiver` received pings or pongs from `sender` between the two samples.

    Returns None if there is no data, or if `sender` did not send any pings in that time.
    """
    received = counter_delta(context, receiver, sender, _RECEIVE_COUNTERS)
    sent = counter_delta(context, sender, receiver, ("tx_ping_packets",))
    if received is None or sent is None:
        return None
    if received > 0:
        return True
    return False if sent > 0 else None


def is_silent(context: DiagnosisContext, name: str, *, incoming: bool) -> bool:
    """True if none of the packets sent to the node arrive (if `incoming`), or none of those sent by it (otherwise)."""
    others = other_nodes(context, name)
    if incoming:
        received = [receives_from(context, name, peer) for peer in others]
    else:
        received = [receives_from(context, peer, name) for peer in others]
    return False in received and True not in received


@dataclass(frozen=True, slots=True)
class PingCount:
    """The numbers of pings sent and answered between two samples."""

    sent: int
    """Number of pings sent."""
    answered: int
    """Number of replies received."""

    @property
    def missing(self) -> int:
        """Number of unanswered pings. One ping from each node may still be in flight when a sample is taken."""
        return max(0, self.sent - self.answered)

    @property
    def is_lossy(self) -> bool:
        """True if more ping replies are missing than could still be in flight."""
        return self.missing > 2

    @property
    def is_certain(self) -> bool:
        """True if too many ping replies are missing to be explained by a delay on a busy machine."""
        return self.missing > 3


def count_pings(context: DiagnosisContext, pairs: Iterable[tuple[str, str]], *, link: int | None = None) -> PingCount:
    """Count the pings in both directions between the node pairs, on one link or on all links.

    The two ends of a pair are not sampled at exactly the same time.
    """
    sent = answered = 0
    for pair in pairs:
        for node, peer in (pair, pair[::-1]):
            sent += counter_delta(context, node, peer, ("tx_ping_packets",), link=link) or 0
            answered += counter_delta(context, node, peer, ("rx_pong_packets",), link=link) or 0
    return PingCount(sent, answered)


def suspects_packet_loss(context: DiagnosisContext) -> bool:
    """True if a few pings on a working link were not answered. A longer sample is needed to confirm packet loss."""
    for node, link in product(context.nodes, link_numbers(context)):
        peers = [peer for peer in other_nodes(context, node.name) if exchange_replies(context, node.name, peer, link)]
        if count_pings(context, [(node.name, peer) for peer in peers], link=link).is_lossy:
            return True
    return False


def link_numbers(context: DiagnosisContext) -> list[int]:
    """Return the link numbers of the reference configuration."""
    return sorted({number for addresses in context.reference_summary.addresses.values() for number in addresses})


def exchange_replies(context: DiagnosisContext, first: str, second: str, link: int) -> bool:
    """True if both nodes received replies from each other on the link between the two samples."""
    ends = ((first, second), (second, first))
    return all(counter_delta(context, *pair, ("rx_pong_packets",), link=link) for pair in ends)


def has_recent_errors(node: NodeEvidence) -> bool:
    """True if corosync logged a late token, a retransmit or a link failure in the last 30 seconds."""
    kinds = (LogKind.TOKEN_LATE, LogKind.TOKEN_LOST, LogKind.RETRANSMIT, LogKind.LINK_DOWN)
    return any(node.now - logged_at(line) < _RECENT for line, _ in lines_of_kind(node.journal[-20:], *kinds))


def exited_recently(node: NodeEvidence) -> bool:
    """True if corosync exited within the last few seconds, so it may be in the middle of a restart."""
    is_gone = not node.view.running and not node.processes and bool(node.journal)
    return is_gone and 0 <= node.now - logged_at(node.journal[-1]) < _RESTART_GAP


def counter_delta(
    context: DiagnosisContext, node: str, peer: str, names: Iterable[str], *, link: int | None = None
) -> int | None:
    """Return how much a node's knet counters for a peer grew between two samples, or None if a sample is missing.

    The counters are summed over all links, unless `link` is given.
    """
    evidence = context.node(node)
    peer_id = context.node_ids.get(peer)
    if evidence is None or evidence.counters_later is None:
        return None
    before = evidence.counters
    after = evidence.counters_later
    links = [key for key in after if key[0] == peer_id and key in before and link in (None, key[1])]
    if not links:
        return None
    return sum(after[key].get(name, 0) - before[key].get(name, 0) for key in links for name in names)


def other_nodes(context: DiagnosisContext, name: str) -> tuple[str, ...]:
    """Return the names of all nodes except `name`."""
    return tuple(node.name for node in context.nodes if node.name != name)


def links_down(context: DiagnosisContext) -> dict[LinkEnds, list[str]]:
    """Return the links that are down, each with the running nodes that report it as down.

    Nodes for which an error has already been found are skipped.
    """
    down: dict[LinkEnds, list[str]] = {}
    for node in context.nodes:
        for link in node.view.links if node.is_running else ():
            if link.enabled and not link.connected and not {node.name, link.peer} & context.explained:
                down.setdefault(node.view.ends(link), []).append(node.name)
    return down


def has_lost(node: NodeEvidence | None, peer: str) -> bool:
    """True if the node reports that all its links to `peer` are down."""
    links = (
        [link.connected for link in node.view.links if link.peer == peer]
        if node is not None and node.is_running
        else []
    )
    return bool(links) and not any(links)


def are_disconnected(context: DiagnosisContext, first: str, second: str) -> bool:
    """True if either node reports that all its links to the other node are down."""
    return has_lost(context.node(first), second) or has_lost(context.node(second), first)


def unreachable_peers(context: DiagnosisContext, node: NodeEvidence) -> Iterator[tuple[int, str, IpAddress]]:
    """Yield the link number, name and address of each peer that the node cannot reach on a link."""
    # A hung daemon may still report the state that its links had before.
    up = {(view.link, view.peer) for view in node.view.links if view.connected and not node.view.hung}
    for link, name in product(context.own_addresses(node.name), other_nodes(context, node.name)):
        if (link, name) not in up and (ip := context.expected_address(name, link)):
            yield link, name, ip


def broken_links(context: DiagnosisContext, node: NodeEvidence) -> list[tuple[int, str, IpAddress]]:
    """Return the `unreachable_peers` for which corosync runs on both ends, so that the link should be up."""
    running = {other.name for other in context.nodes if other.processes and not other.is_frozen}
    return [peer for peer in unreachable_peers(context, node) if {node.name, peer[1]} <= running]


def _lost_peers(context: DiagnosisContext, name: str) -> list[str]:
    """Return the nodes with a running corosync to which the named node has no link."""
    running = (node.name for node in context.nodes if node.view.running and node.name != name)
    return [peer for peer in running if are_disconnected(context, name, peer)]


def link_severity(context: DiagnosisContext, node: NodeEvidence) -> Severity:
    """Return the severity of a broken link: a warning if other links keep the node in the cluster, else an error."""
    return Severity.ERROR if context.is_outside_ring(node.name) or node.view.hung else Severity.WARNING


def hung_daemons(context: DiagnosisContext) -> tuple[Subject, ...]:
    """Return the daemons that a fault of the network may have hung. A frozen one has another cause."""
    return subjects_on((node.name for node in context.nodes if node.view.hung and not node.is_frozen), Part.COROSYNC)


def describe_redundancy(context: DiagnosisContext, name: str) -> str:
    """Return a sentence about what remains for a node that has lost a link."""
    if lost := _lost_peers(context, name):
        return f"No working link remains between {name} and {format_list(lost, most=4)}."
    if any(node.view.hung for node in context.nodes):
        return "The state of the other links is unknown, because corosync does not respond on all nodes."
    return "Another link carries the traffic, so redundancy is lost."


def is_accounted_for(context: DiagnosisContext, name: str) -> bool:
    """True if the node's absence from the cluster is explained by an error on it or on a node that it cannot reach.

    Two nodes that cannot reach each other cannot be members of the same partition.
    """
    return any(name == other or are_disconnected(context, name, other) for other in context.explained)


def are_divided(context: DiagnosisContext, first: NodeEvidence, second: NodeEvidence) -> bool:
    """True unless the daemons on two nodes are members of one partition, and stay so."""
    if first.is_forming or second.is_forming or are_disconnected(context, first.name, second.name):
        return True
    return first.name not in second.view.members or second.name not in first.view.members


def is_isolated(context: DiagnosisContext, name: str) -> bool:
    """True if corosync is running on the node but has no link to any other running node."""
    others = [other.name for other in context.nodes if other.name != name and other.is_running]
    is_running = any(node.view.running for node in context.nodes if node.name == name)
    return is_running and bool(others) and all(are_disconnected(context, name, other) for other in others)


def describe_traffic(context: DiagnosisContext, pairs: Sequence[tuple[str, str]]) -> list[Evidence]:
    """Return evidence of how many pings each node in `pairs` received from its peer between the two samples."""
    evidence: list[Evidence] = []
    for receiver, sender in (ends for pair in pairs for ends in (pair, pair[::-1])):
        received = receives_from(context, receiver, sender)
        node = context.node(receiver)
        if received is not None and node is not None:
            count = counter_delta(context, receiver, sender, ("rx_ping_packets",))
            amount = "packets" if received else "no packets"
            text = f"{receiver} receives {amount} from {sender} (rx_ping +{count} in {node.seconds_between:.0f} s)"
            evidence.append(Evidence(text, receiver, "corosync-cmapctl -m stats"))
    return evidence
