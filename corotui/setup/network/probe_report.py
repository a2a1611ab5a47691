"""Turn probe results into findings, each with its impact on the cluster, evidence and remedies."""

import math
from collections.abc import Iterator, Mapping, Sequence

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN, inferred
from corotui.cluster.dataclass_json import encode
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity, by_severity
from corotui.cluster.phrasing import format_age, format_latency, format_list
from corotui.cluster.subject import Part, subjects_on
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.document import Document
from corotui.conf.effects import ConfLink, Timers, conf_links, effective_timers
from corotui.conf.version import Version
from corotui.setup.network.causes import (
    Cause,
    Owner,
    PathKey,
    PathPairs,
    Region,
    Scope,
    Symptom,
    find_causes,
    pairs_by_path,
)
from corotui.setup.network.clouds import open_advice
from corotui.setup.network.crossed_links import LINKS_CROSSED, crossed_links
from corotui.setup.network.findings import interface_remedy
from corotui.setup.network.model import Endpoint
from corotui.setup.network.probing.observations import (
    EndObservation,
    EndState,
    Observations,
    PairObservation,
    ProbePath,
)
from corotui.setup.prerequisites.firewalls import BASE_PORT_RANGE, Opening, sample_packets
from corotui.stack.facts.model import NodeFacts

_ERROR_INTERVAL = 24 * 3600.0
"""Packet loss is an error if the mean time between token timeouts is below this many seconds."""
_NEGLIGIBLE_INTERVAL = 365 * 86400.0
"""Token timeouts are not mentioned if the mean time between them exceeds this many seconds."""


@dataclass(frozen=True, slots=True)
class RingTiming:
    """The timers that a cluster of these nodes will use."""

    nodes: tuple[str, ...]
    """The cluster members, in the order in which they pass the token."""
    timers: Timers
    """The effective timers, in ms."""
    ping_timeout_ms: int
    """Time in ms after which knet marks a link as down. Without knet, this is the token timeout."""

    def hops(self, region: Region) -> int:
        """Return how many node-to-node hops of one token rotation are affected by a fault in `region`."""
        following = [*self.nodes[1:], *self.nodes[:1]]
        return len(region.cells(self.nodes) & set(zip(self.nodes, following, strict=True)))


def ring_timing(document: Document, nodes: Sequence[str], release: Version = DEFAULT_RELEASE) -> RingTiming:
    """Return the timers that `document` sets for these nodes. An empty document gives the release's defaults."""
    cmap = document.cmap(release)
    timers = effective_timers(cmap, release, len(nodes))
    link = next(iter(conf_links(cmap, release)), ConfLink(0, len(nodes)))
    return RingTiming(tuple(nodes), timers, link.ping_timeout_ms(timers) if release.grammar >= 3 else timers.token)


def loss_impact(region: Region, share: float, timing: RingTiming) -> tuple[Severity, str]:
    """Return the severity and a description of the impact of losing the fraction `share` of the packets in `region`.

    The token passes from member to member as a single packet. Its sender retransmits it every `token_retransmit` ms, up
    to `retransmits` times before the token timeout (exec/totemsrp.c). An idle cluster holds the token for `hold` ms in
    each rotation.
    """
    timers = timing.timers
    hops = timing.hops(region)
    if not hops:
        return Severity.WARNING, "Cluster messages on this path will be lost and retransmitted."
    lost = 1 - (1 - share) ** hops
    sentence = (
        f"The token will be lost in about 1 of {max(1, round(1 / lost))} rotations "
        f"and retransmitted after {timers.token_retransmit} ms."
    )
    all_tries = hops * share ** (1 + timers.retransmits)  # may underflow to 0.0
    between = timers.hold / 1000 / all_tries if all_tries else math.inf
    if between < timers.token / 1000:
        return Severity.ERROR, "The token will rarely complete a rotation, so the membership cannot stay stable."
    if between > _NEGLIGIBLE_INTERVAL:
        return Severity.WARNING, f"{sentence} Expect retransmit messages in the log."
    timeouts = (
        f"About every {format_age(between)}, an idle cluster will lose all {1 + timers.retransmits} attempts "
        "and form a new membership."
    )
    return Severity.ERROR if between < _ERROR_INTERVAL else Severity.WARNING, f"{sentence} {timeouts}"


def delay_impact(region: Region, milliseconds: float, timing: RingTiming) -> tuple[Severity, str]:
    """Return the severity and a description of the impact of a round-trip time of `milliseconds` in `region`."""
    timers = timing.timers
    if milliseconds >= timing.ping_timeout_ms:
        return (
            Severity.ERROR,
            f"knet marks a link as down after {timing.ping_timeout_ms} ms without a reply, so the cluster cannot form.",
        )
    around = milliseconds / 2 * timing.hops(region)
    takes = f"This adds about {around:.0f} ms to each token rotation through {len(timing.nodes)} nodes"
    if around >= timers.token:
        return Severity.ERROR, f"{takes}. The token timeout is {timers.token} ms, so the cluster cannot form."
    if around * 2 > timers.token_retransmit:
        wanted = int(around * 2 * (timers.retransmits + 0.2)) + 1
        return (
            Severity.WARNING,
            (
                f"{takes}, and the token is retransmitted after {timers.token_retransmit} ms. Set `token: {wanted}` "
                "for a safe margin."
            ),
        )
    return (
        Severity.INFO,
        (
            f"{takes}, which is within the token timeout of {timers.token} ms. Cluster messages are delayed by the "
            "same amount."
        ),
    )


def sentence(cause: Cause, all_paths: Sequence[PathKey]) -> str:
    """Describe a cause in one sentence, such as "node2 receives no packets from the other nodes on UDP 5405"."""
    on = links(cause.paths, all_paths)
    silence, side = describe(cause.region)
    node = cause.region.groups[0][0]
    match cause.symptom:
        case Symptom.ADDRESS_GONE:
            return f"{node} does not have its address on {on}."
        case Symptom.INTERFACE_DOWN:
            return f"The interface of {node} on {on} is down."
        case Symptom.NO_ROUTE:
            return f"{node} has no route to its peers on {on}."
        case Symptom.REJECTED:
            what = (
                "all incoming packets" if cause.node == node and cause.region.scope is Scope.INTO else f"packets {side}"
            )
            return f"{cause.node or cause.by} rejects {what} on {on}."
        case Symptom.MULTICAST:
            return f"Multicast packets {side} do not arrive on {on}, but the udp transport needs them."
        case Symptom.SOURCE:
            return f"Packets {side} on {on} have the source address {cause.by}, which corosync rejects."
        case Symptom.LOSS:
            return f"{_percent(cause.amount)} of the packets {side} are lost on {on}."
        case Symptom.SIZE:
            return f"Packets {side} larger than {cause.amount:.0f} bytes are lost on {on}."
        case Symptom.DELAY:
            return f"Packets {side} have a round-trip time of {format_latency(cause.amount)} on {on}."
        case Symptom.RING_LINK:
            return f"corosync reports its connection {side} as down on {on}, although other ports are reachable."
        case Symptom.BLOCKED:
            return f"{silence} on {on}."


def describe(region: Region) -> tuple[str, str]:
    """Return a clause that describes total packet loss in `region`, and its direction, such as "to node2"."""
    groups = [format_list(group, most=5) for group in region.groups]
    first = groups[0]
    last = groups[-1]
    match region.scope:
        case Scope.LINK:
            return f"{first} cannot reach each other", f"between {first}"
        case Scope.SPLIT if len(groups) == len({node for group in region.groups for node in group}) == 2:
            return f"{first} and {last} cannot reach each other", f"between {first} and {last}"
        case Scope.SPLIT:
            silence = (
                f"The nodes are split into {len(groups)} groups that cannot reach each other ({'; '.join(groups)})"
            )
            return silence, f"between {' and '.join(groups)}"
        case Scope.NODE:
            return f"{first} and the other nodes cannot reach each other", f"to and from {first}"
        case Scope.INTO:
            return f"{first} receives no packets from the other nodes", f"to {first}"
        case Scope.OUT_OF:
            return f"No node receives packets from {first}", f"from {first}"
        case Scope.ONE_WAY | Scope.PAIR:
            return f"Packets from {first} do not reach {last}", f"from {first} to {last}"


def links(paths: Sequence[PathKey], all_paths: Sequence[PathKey]) -> str:
    """Describe the links of `paths`, such as "link 1 (UDP 5406)", or just "UDP 5405" if the probe had one path."""
    if len(all_paths) == 1:
        return f"UDP {all_paths[0][1]}"
    numbers = sorted({link for link, _ in paths})
    ports = format_list([str(port) for port in sorted({port for _, port in paths})])
    return f"link{'s' if len(numbers) > 1 else ''} {format_list([str(number) for number in numbers])} (UDP {ports})"


def _percent(share: float) -> str:
    return f"{share:.0%}" if share >= 0.02 else f"{share:.1%}"


def remedies_for(cause: Cause, paths: Sequence[ProbePath], facts: Mapping[str, NodeFacts]) -> Iterator[Remedy]:
    """Yield the remedies for a cause, best first. `paths` are the affected paths."""
    ends = [end for path in paths for end in path.ends]
    own = [end for end in ends if end.node == cause.node]
    others = [end for end in ends if end.node != cause.node]
    match cause.symptom:
        case Symptom.ADDRESS_GONE:
            listed = ", ".join(
                f"{end.address} on {end.interface}" if end.interface else str(end.address) for end in own
            )
            hint = "Check how the address is assigned: DHCP lease, virtual IP, or the order of services at boot."
            yield Remedy(f"restore the address of {cause.node} ({listed})", manual=hint)
        case Symptom.INTERFACE_DOWN:
            yield from map(interface_remedy, own)
        case Symptom.NO_ROUTE | Symptom.SOURCE:
            affected = cause.region.cells({end.node for end in ends})
            peer = next((end for end in others if (cause.node, end.node) in affected), others[0])
            hint = f"Run `ip route get {peer.address}` on {cause.node} to see the route and source address."
            if cause.symptom is Symptom.SOURCE:
                hint += (
                    f" If it does not show {cause.by}, a NAT rule changes the source. Look for snat or masquerade in "
                    "`nft list ruleset` and `iptables-save -t nat`, and exclude the nodes from that rule."
                )
            yield Remedy(f"correct the routes of {cause.node}", manual=hint)
        case Symptom.MULTICAST:
            hint = (
                "Set `transport` in corosync.conf to knet, or to udpu before corosync 3. Neither needs multicast. "
                "Otherwise, allow multicast in the firewalls, switches and routers; each router needs 1 more in `ttl`."
            )
            yield Remedy("use a transport without multicast", manual=hint)
        case Symptom.SIZE:
            size = (
                f"Set MTU {cause.amount:.0f} on all interfaces of the link, or find the device that drops "
                "larger packets."
            )
            yield Remedy("use an MTU that the path supports", manual=size)
        case Symptom.LOSS:
            hint = (
                "Compare the error and drop counters from `ip -s link` on both nodes. "
                "Then check the cable, switch port, bond and any rate limit."
            )
            yield Remedy("find where packets are lost", manual=hint)
        case Symptom.RING_LINK:
            hint = "`corotui doctor` distinguishes a firewall rule from an authkey mismatch or a stopped node."
            yield Remedy("run the doctor", manual=hint)
        case Symptom.BLOCKED | Symptom.REJECTED:
            yield from _openings(cause, others, facts)
            if cause.owner is not Owner.FIREWALL:
                yield Remedy("find where the packets are dropped", manual=_capture_hint(cause, paths[0]))
        case Symptom.DELAY:
            pass


def _openings(cause: Cause, others: Sequence[Endpoint], facts: Mapping[str, NodeFacts]) -> Iterator[Remedy]:
    """Yield a remedy that allows the peers' packets through the node's firewall, or else the cloud's firewall."""
    networks = list(dict.fromkeys(end.network for end in others))
    used = [port for _, port in cause.paths]
    usual = BASE_PORT_RANGE[0] <= min(used) and max(used) <= BASE_PORT_RANGE[1]
    ports = BASE_PORT_RANGE if usual else (min(used), max(used))
    if cause.owner is Owner.FIREWALL:
        rule = cause.rule
        opening = None
        if rule:
            packets = sample_packets(rule.node, facts, networks, used[0])
            opening = Opening(rule.node, facts[rule.node], rule.tool, rule.chain, rule.incoming, packets)
        shown = "Run `nft list ruleset` or `iptables-save` to find the rule."
        manual_remedy = Remedy(f"allow UDP {used[0]} in the firewall on {cause.node}", manual=shown)
        yield (opening and opening.remedy(networks, ports)) or manual_remedy
        return
    affected = [cause.node] if cause.node else [end.node for end in others]
    clouds = [facts[node].cloud for node in affected if node in facts]
    if cloud := next(filter(None, clouds), None):
        yield Remedy("open the cloud firewall", manual=open_advice(cloud, ports, networks))


def _capture_hint(cause: Cause, path: ProbePath) -> str:
    """Explain how to use tcpdump to find out whether the node or the network drops the packets."""
    node = cause.region.groups[-1][0]
    interface = next(end.interface for end in path.ends if end.node == node)
    listen = f"Run `tcpdump -ni {interface or 'any'} udp port {path.port_of(node)}` on {node} during a probe"
    if cause.region.scope is Scope.OUT_OF:
        return f"{listen}. If it shows outgoing packets, a switch, a router or the cloud is dropping them."
    address = next(end.address for end in path.ends if end.node == node)
    return (
        f"{listen}. If it shows incoming packets, {node} itself is dropping them. Otherwise they are lost in "
        f"the network or never sent. On a sender, `ip route get {address}` and `ip neigh show {address}` show a "
        "wrong route or a stale MAC address."
    )


_UNTESTED_REASONS = {
    EndState.LATE: "was not ready in time",
    EndState.PORT_TAKEN: "had the port in use by another program",
    EndState.FAILED: "did not take part in the probe",
}


def untested_findings(observations: Observations) -> Iterator[Finding]:
    """Yield `udp-unproven` findings for nodes that could not be tested, and `other-ports` if ports were in use."""
    reasons: dict[str, list[EndObservation]] = {}
    for end in observations.ends:
        if end.state in _UNTESTED_REASONS:
            reasons.setdefault(f"{_UNTESTED_REASONS[end.state]}{f' ({end.detail})' if end.detail else ''}", []).append(
                end
            )
    for why, ends in reasons.items():
        nodes = list(dict.fromkeys(end.node for end in ends))
        yield Finding(
            Severity.INFO,
            "udp-unproven",
            f"Connectivity to {format_list(nodes)} could not be fully tested because "
            f"{nodes[0] if len(nodes) == 1 else 'each node'} {why}.",
            node=nodes[0] if len(nodes) == 1 else None,
            place=", ".join(f"link {link}" for link in sorted({end.link for end in ends})),
            remedies=(Remedy("repeat the probe", manual="A complete probe requires python3 or perl on every node."),),
            basis=SEEN,
        )
    for path in observations.paths:
        if not path.transport.is_udp:
            what = f"Link {path.link} uses {path.transport.name}, but the probe can test only UDP."
            yield Finding(Severity.INFO, "udp-unproven", what, place=f"link {path.link}", basis=SEEN)
    yield from _untested_on_members(observations.paths)
    other = [path for path in observations.paths if path.probed_port != path.port and not path.new_nodes]
    if other:
        listed = format_list([f"{path.probed_port} instead of {path.port}" for path in other])
        yield Finding(
            Severity.INFO,
            "other-ports",
            f"Cluster ports are in use, so the probe used UDP {listed}.",
            why="The probe cannot detect firewall rules that affect only the cluster ports. If corosync is using "
            "the ports, its link status reveals such rules. If another program is, corosync cannot use the link "
            "on that node.",
            basis=SEEN,
        )


def _untested_on_members(paths: Sequence[ProbePath]) -> Iterator[Finding]:
    in_use = [path for path in paths if path.new_nodes]
    if not in_use:
        return
    ports = format_list([str(path.port) for path in in_use])
    what = f"Packets from {_new_nodes(in_use[0])} to UDP {ports} on the members"
    if any(path.transport.group for path in in_use):
        what += ", and multicast packets,"
    yield Finding(
        Severity.INFO,
        "other-ports",
        f"{what} were not tested, because corosync is listening there.",
        why="corotui has checked the nodes' own firewall rules for them, and has sent packets to another port. "
        "Make sure that a security group or a firewall between the nodes allows them too.",
        basis=SEEN,
    )


def _new_nodes(path: ProbePath) -> str:
    return format_list([end.node for end in path.ends if end.node in path.new_nodes], most=5)


def qnetd_findings(observations: Observations) -> Iterator[Finding]:
    """Yield one `qnetd-unreached` finding for each distinct error in connecting to the qnetd server."""
    server = observations.qnetd
    errors = observations.qnetd_errors
    if server is None:
        return
    all_failed = len(errors) == len({end.node for end in observations.ends})
    for error in dict.fromkeys(errors.values()):
        nodes = [node for node, node_error in errors.items() if node_error == error]
        yield Finding(
            Severity.WARNING,
            "qnetd-unreached",
            f"{format_list(nodes)} cannot reach {server.host} on TCP {server.port}: {error}.",
            node=nodes[0] if len(nodes) == 1 else None,
            place=server.host,
            why="Nodes that cannot reach qnetd do not get the quorum device's vote.",
            evidence=tuple(Evidence(error, node, f"connection to {server.host}:{server.port}") for node in nodes[:6]),
            remedies=(
                Remedy(
                    f"allow TCP {server.port} to {server.host}",
                    manual=f"Check corosync-qnetd and the firewall on {server.host}."
                    if all_failed
                    else f"Other nodes can reach {server.host}. Check the firewall and routes on the affected nodes.",
                ),
            ),
            basis=SEEN,
        )


CODES = {
    Symptom.ADDRESS_GONE: "address-gone",
    Symptom.INTERFACE_DOWN: "probe-interface-down",
    Symptom.NO_ROUTE: "no-route",
    Symptom.BLOCKED: "udp-blocked",
    Symptom.REJECTED: "udp-rejected",
    Symptom.MULTICAST: "multicast-blocked",
    Symptom.RING_LINK: "ring-link-down",
    Symptom.SOURCE: "source-address",
    Symptom.LOSS: "packets-lost",
    Symptom.SIZE: "large-packets-lost",
    Symptom.DELAY: "slow-network",
}
"""The finding code for each symptom."""
_DEGRADATIONS = frozenset({Symptom.RING_LINK, Symptom.LOSS, Symptom.SIZE, Symptom.DELAY})
_LINK_DOWN_CODES = frozenset(code for symptom, code in CODES.items() if symptom not in _DEGRADATIONS)
_PAIRS_SHOWN = 6


def cause_findings(
    causes: Sequence[Cause],
    observations: Observations,
    timing: RingTiming,
    facts: Mapping[str, NodeFacts],
) -> Iterator[Finding]:
    """Yield one finding for each cause."""
    paths = pairs_by_path(observations)
    for cause in causes:
        affected = [path for path in paths if path.key in cause.paths]
        severity, impact = _impact(cause, timing, [path for path in paths if path not in affected])
        links_of_cause = sorted({link for link, _ in cause.paths})
        alternative = f"Alternative explanation: {describe(cause.instead)[0]}." if cause.instead else ""
        yield Finding(
            severity,
            CODES[cause.symptom],
            sentence(cause, [path.key for path in paths]),
            node=cause.node,
            place=", ".join(f"link {link}" for link in links_of_cause),
            why=" ".join(filter(None, (_owner(cause), impact, alternative))),
            evidence=tuple(_evidence(cause, affected)),
            remedies=tuple(remedies_for(cause, [pairs.path for pairs in affected], facts)),
            basis=SEEN if cause.is_certain else inferred(_capture_hint(cause, affected[0].path)),
            links=tuple(links_of_cause),
            about=subjects_on([cause.node or ""], Part.PATH if cause.owner is Owner.FIREWALL else Part.OTHER),
        )


def _impact(cause: Cause, timing: RingTiming, others: Sequence[PathPairs]) -> tuple[Severity, str]:
    """Return the severity and description of a cause's impact on the cluster. `others` are the unaffected paths."""
    if cause.symptom is Symptom.LOSS:
        return loss_impact(cause.region, cause.amount, timing)
    if cause.symptom is Symptom.DELAY:
        return delay_impact(cause.region, cause.amount, timing)
    if cause.symptom is Symptom.SIZE:
        return Severity.WARNING, "The cluster will form, but may hang as soon as it sends a large packet."
    if cause.symptom is Symptom.RING_LINK:
        return Severity.WARNING, ""
    cells = cause.region.cells(timing.nodes)
    if left := sorted({path.path.link for path in others if cells <= path.open_cells}):
        listed = format_list([str(link) for link in left])
        return Severity.WARNING, f"The cluster depends on link {listed} and will lose nodes if it fails."
    return Severity.ERROR, f"{cause.region.node or 'At least one of these nodes'} cannot join the cluster."


def _owner(cause: Cause) -> str:
    """Describe where the packets are dropped and what the evidence is."""
    if cause.symptom is Symptom.MULTICAST:
        return "Unicast packets arrive."  # the firewall rules were not evaluated for the group
    match cause.owner:
        case Owner.FIREWALL:
            known_by = cause.rule.location if cause.rule else "reported by its kernel"
            if cause.is_certain and cause.rule is not None:
                return f"The firewall on {cause.node} blocks the packets ({known_by})."
            return f"The firewall on {cause.node} probably blocks the packets ({known_by})."
        case Owner.NETWORK if cause.by:
            return f"{cause.by} is not an address of the link, so it is probably a router or a firewall."
        case Owner.NETWORK:
            return "No firewall rule on the nodes explains this. Check the security group, switches, VLANs and routes."
        case Owner.UNKNOWN:
            return "corotui found no firewall rule that explains this. Check the security group, switch port and cable."
    return ""


def _evidence(cause: Cause, paths: Sequence[PathPairs]) -> Iterator[Evidence]:
    if cause.rule is not None:
        yield Evidence(cause.rule.text, cause.rule.node, cause.rule.location)
    seen = [path.pairs[cell] for path in paths for cell in path.pairs if cell in cause.region.cells(path.ends)]
    for pair in seen[:_PAIRS_SHOWN]:
        yield Evidence(pair_text(pair), pair.receiver, f"probe of link {pair.link}, UDP {pair.port}")
    if len(seen) > _PAIRS_SHOWN:
        yield Evidence(f"and {len(seen) - _PAIRS_SHOWN} more pairs")


def pair_text(seen: PairObservation) -> str:
    """Summarize one-way probe traffic, such as "node1 to node2: 211 of 300 packets arrived, 0.21 ms round trip"."""
    words = [f"{seen.sender} to {seen.receiver}: "]
    if seen.error and not seen.arrived:
        words.append(f"not sent or rejected ({seen.error})")
    else:
        words.append(f"{seen.arrived} of {seen.sent} packets arrived")
    if seen.milliseconds is not None:
        words.append(f", {format_latency(seen.milliseconds.minimum)} round trip")
    if seen.multicast is False:
        words.append(", no multicast")
    if seen.is_limited:
        words.append(f", at most {seen.largest} of {seen.wanted} bytes")
    return "".join(words)


@dataclass(frozen=True, slots=True)
class ProbeReport:
    """A probe's observations and their evaluation."""

    observations: Observations
    causes: tuple[Cause, ...] = ()
    """The detected faults, most severe first."""
    findings: tuple[Finding, ...] = ()
    """Findings for the detected faults and for anything that could not be tested, most severe first."""
    at: float = 0.0
    """Time of the probe, from time.monotonic()."""

    @property
    def ok(self) -> bool:
        """True if no fault was found and connectivity was verified for every pair of nodes."""
        paths = pairs_by_path(self.observations)
        return bool(paths) and not self.causes and all(path.is_verified for path in paths)

    @property
    def tested_links(self) -> frozenset[int]:
        """The links on which every node that has yet to start sent as corosync would, whatever the result."""
        absent = {end.link for end in self.observations.ends if end.state in _UNTESTED_REASONS}
        return frozenset(path.link for path in self.observations.paths if path.uses_real_port) - absent

    @property
    def is_one_way(self) -> bool:
        """True if the real ports were tested only on the nodes that will join a running cluster."""
        return any(path.new_nodes for path in self.observations.paths)

    @property
    def blockers(self) -> tuple[Finding, ...]:
        """The findings for which a rollout would fail. It waits for every link, even if another link works."""
        if not all(path.uses_real_port for path in self.observations.paths):
            return ()  # a firewall may be open only for what corosync sends
        return tuple(
            finding
            for finding in self.findings
            if finding.severity is Severity.ERROR or finding.code in _LINK_DOWN_CODES
        )

    @property
    def degradations(self) -> tuple[Finding, ...]:
        """The warnings about links that work, but lose or delay packets, or depend on each other."""
        codes = [LINKS_CROSSED, *(CODES[symptom] for symptom in (Symptom.SIZE, Symptom.LOSS, Symptom.DELAY))]
        return tuple(item for item in self.findings if item.code in codes and item.severity is Severity.WARNING)

    @property
    def latency_ms(self) -> float | None:
        """The minimum round-trip time of the slowest pair of nodes, in ms. None if none was measured."""
        trips = [pair.milliseconds.minimum for pair in self.observations.pairs if pair.milliseconds is not None]
        return max(trips, default=None)

    @property
    def summaries(self) -> tuple[str, ...]:
        """One line per path, such as "UDP 5405 passes between all 6 pairs, 0.21 ms"."""
        return tuple(_summary(path) for path in pairs_by_path(self.observations))

    def to_json(self) -> dict[str, object]:
        seen = self.observations
        return {
            "ok": self.ok,
            "seconds": round(seen.seconds, 2),
            "summary": list(self.summaries),
            "causes": [cause.to_json() for cause in self.causes],
            "findings": [finding.to_json() for finding in self.findings],
            "pairs": encode(seen.pairs),
            "nodes": encode(seen.ends),
        }


def report_probe(
    observations: Observations,
    document: Document,
    nodes: Sequence[str],
    facts: Mapping[str, NodeFacts],
    release: Version = DEFAULT_RELEASE,
) -> ProbeReport:
    """Evaluate a probe's observations.

    `document` is the corosync.conf that supplies the timers; an empty document gives the defaults. `nodes` are the
    cluster members in node ID order.
    """
    causes = find_causes(observations, facts)
    timing = ring_timing(document, nodes, release)
    found = [
        *cause_findings(causes, observations, timing, facts),
        *crossed_links(observations, facts),
        *untested_findings(observations),
        *qnetd_findings(observations),
    ]
    if not causes:
        found += [
            Finding(Severity.OK, "udp-passes", f"{_summary(path)}.", place=f"link {path.path.link}", basis=SEEN)
            for path in pairs_by_path(observations)
            if path.pairs and path.open_cells >= path.testable_cells
        ]
    return ProbeReport(observations, causes, by_severity(found))


def _summary(path: PathPairs) -> str:
    passing = [seen for cell, seen in path.pairs.items() if path.passed(cell)]
    lost = [seen.loss for seen in passing if seen.loss]
    trips = [seen.milliseconds.minimum for seen in passing if seen.milliseconds is not None]
    if path.path.new_nodes:
        reached = path.open_cells & path.testable_cells
        count = f"{len(reached)} of {len(path.testable_cells)}"
        return f"UDP {path.path.port} passes on {count} paths to {_new_nodes(path.path)}"
    port = f"UDP {path.path.probed_port}"
    if not path.all_cells:
        return f"{port}: a single node needs no test"
    if not path.pairs:
        return f"{port}: no pair could be tested"
    which = f"all {len(passing)} pairs" if path.is_verified else f"{len(passing)} of {len(path.all_cells)} pairs"
    if path.is_verified and len(path.ends) == 2:
        which = "both nodes"
    words = f"{port} passes between {which}"
    if any(seen.multicast is False for seen in passing):
        words += ", but multicast does not"
    words += f", {format_latency(max(trips))}" if trips else ""
    return words + (f", up to {max(lost):.0%} lost" if lost and max(lost) >= 0.005 else "")
