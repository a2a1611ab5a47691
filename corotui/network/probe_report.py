"""The verdict of a probe for the operator: findings with what they mean for the ring, evidence and remedies."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from corotui.cluster.dataclass_json import encode
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity, by_severity
from corotui.cluster.phrasing import format_age, format_latency, format_list
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.document import Document
from corotui.conf.effects import ConfLink, Timers, conf_links, effective_timers
from corotui.conf.version import Version
from corotui.facts.model import NodeFacts
from corotui.network.clouds import open_command
from corotui.network.findings import interface_remedy
from corotui.network.model import Endpoint
from corotui.network.probing.observations import (
    EndObservation,
    EndState,
    Observations,
    PairObservation,
    ProbePath,
)
from corotui.network.verdict import (
    Cause,
    Owner,
    PathKey,
    PathPairs,
    Region,
    Scope,
    Symptom,
    judge,
    pairs_by_path,
)
from corotui.prerequisites.firewalls import BASE_PORT_RANGE, Opening

_OFTEN = 24 * 3600.0
"""Mean seconds between two lost rings below which loss is an error."""
_SELDOM = 365 * 86400.0
"""Mean seconds between two lost rings above which their number is not worth a sentence."""


@dataclass(frozen=True, slots=True)
class RingTiming:
    """The times that a ring of these nodes will have."""

    nodes: tuple[str, ...]
    """Its members in the order in which the token passes them."""
    timers: Timers
    """The timers in effect, in ms."""
    ping_timeout_ms: int
    """Time in ms after which knet calls a link down; the token timeout where there is no knet."""

    def hops(self, region: Region) -> int:
        """On how many hops of one round the token passes this region."""
        following = [*self.nodes[1:], *self.nodes[:1]]
        return len(region.cells(self.nodes) & set(zip(self.nodes, following, strict=True)))


def ring_timing(document: Document, nodes: Sequence[str], release: Version = DEFAULT_RELEASE) -> RingTiming:
    """The timing that a corosync.conf gives a ring of these nodes; an empty one gives the release's defaults."""
    cmap = document.cmap(release)
    timers = effective_timers(cmap, release, len(nodes))
    link = next(iter(conf_links(cmap, release)), ConfLink(0, len(nodes)))
    return RingTiming(tuple(nodes), timers, link.ping_timeout_ms(timers) if release.grammar >= 3 else timers.token)


def of_loss(region: Region, share: float, timing: RingTiming) -> tuple[Severity, str]:
    """How grave it is that `share` of a region's packets gets lost, and a sentence about it.

    The token goes from member to member as one packet. Its sender repeats it each `token_retransmit` until it is seen
    again, `retransmits` times before the token timeout ends (exec/totemsrp.c). An idle ring holds it for `hold` in each
    round.
    """
    timers, hops = timing.timers, timing.hops(region)
    if not hops:
        return Severity.WARNING, "Messages of the ring get lost there and are sent again."
    lost = 1 - (1 - share) ** hops
    sentence = (
        f"About one round of the token in {max(1, round(1 / lost))} loses it, and waits {timers.token_retransmit} ms"
    )
    all_tries = hops * share ** (1 + timers.retransmits)  # 0.0 where that is below what a float holds
    between = timers.hold / 1000 / all_tries if all_tries else math.inf
    if between < timers.token / 1000:
        return Severity.ERROR, "Hardly a round of the token ends: no ring stays together."
    if between > _SELDOM:
        return Severity.WARNING, f"{sentence} until it is sent again. Expect retransmits."
    often = f"An idle ring loses all {1 + timers.retransmits} tries about every {format_age(between)} and forms anew."
    return Severity.ERROR if between < _OFTEN else Severity.WARNING, f"{sentence} until it is sent again. {often}"


def of_delay(region: Region, milliseconds: float, timing: RingTiming) -> tuple[Severity, str]:
    """How grave a round trip of that length is, and a sentence about it."""
    timers = timing.timers
    if milliseconds >= timing.ping_timeout_ms:
        return (
            Severity.ERROR,
            f"knet calls a link down that does not answer in {timing.ping_timeout_ms} ms: no ring forms.",
        )
    around = milliseconds / 2 * timing.hops(region)
    takes = f"The token takes about {around:.0f} ms longer around {len(timing.nodes)} nodes"
    if around >= timers.token:
        return Severity.ERROR, f"{takes}, and is lost after {timers.token} ms: no ring forms."
    if around * 2 > timers.token_retransmit:
        wanted = int(around * 2 * (timers.retransmits + 0.2)) + 1
        return (
            Severity.WARNING,
            f"{takes} and is sent again after {timers.token_retransmit} ms. `token: {wanted}` leaves room.",
        )
    return (
        Severity.INFO,
        f"{takes}, which fits into the token timeout of {timers.token} ms. Each message waits as long.",
    )


def sentence(cause: Cause, all_paths: Sequence[PathKey]) -> str:
    """What happens, where, on which links: "node2 hears nobody on UDP 5405."."""
    on = links(cause.paths, all_paths)
    silence, side = describe(cause.region)
    node = cause.region.groups[0][0]
    match cause.symptom:
        case Symptom.ADDRESS_GONE:
            return f"{node} no longer has its address on {on}."
        case Symptom.INTERFACE_DOWN:
            return f"The interface of {node} on {on} carries nothing."
        case Symptom.NO_ROUTE:
            return f"{node} has no route for its packets on {on}."
        case Symptom.REJECTED:
            what = "all that comes in" if cause.node == node and cause.region.scope is Scope.INTO else f"packets {side}"
            return f"{cause.node or cause.by} rejects {what} on {on}."
        case Symptom.SOURCE:
            return f"Packets {side} come from {cause.by} on {on}, which corosync rejects."
        case Symptom.LOSS:
            return f"{_percent(cause.amount)} of the packets {side} get lost on {on}."
        case Symptom.SIZE:
            return f"Packets {side} of more than {cause.amount:.0f} bytes get lost on {on}."
        case Symptom.DELAY:
            return f"Packets {side} take {format_latency(cause.amount)} there and back on {on}."
        case Symptom.RING_LINK:
            return f"corosync's own link {side} is not connected on {on}, and other ports pass."
        case Symptom.BLOCKED:
            return f"{silence} on {on}."


def describe(region: Region) -> tuple[str, str]:
    """Who does not hear whom if nothing passes, as a clause, and between whom the packets go: "to node2"."""
    groups = [format_list(group, most=5) for group in region.groups]
    first, last = groups[0], groups[-1]
    match region.scope:
        case Scope.LINK:
            return f"{first} do not hear each other", f"between {first}"
        case Scope.SPLIT if len(groups) == len({node for group in region.groups for node in group}) == 2:
            return f"{first} and {last} do not hear each other", f"between {first} and {last}"
        case Scope.SPLIT:
            silence = f"The nodes are split into {len(groups)} groups that do not hear each other ({'; '.join(groups)})"
            return silence, f"between {' and '.join(groups)}"
        case Scope.NODE:
            return f"{first} and the other nodes do not hear each other", f"to and from {first}"
        case Scope.INTO:
            return f"{first} hears nobody", f"to {first}"
        case Scope.OUT_OF:
            return f"Nobody hears {first}", f"from {first}"
        case Scope.ONE_WAY | Scope.PAIR:
            does = "does" if len(region.groups[-1]) == 1 else "do"
            return f"{last} {does} not hear {first}", f"from {first} to {last}"


def links(paths: Sequence[PathKey], all_paths: Sequence[PathKey]) -> str:
    """The links with their ports: "UDP 5405" where there is one, "link 1 (UDP 5406)"."""
    if len(all_paths) == 1:
        return f"UDP {all_paths[0][1]}"
    numbers = sorted({link for link, _ in paths})
    ports = format_list([str(port) for port in sorted({port for _, port in paths})])
    return f"link{'s' if len(numbers) > 1 else ''} {format_list([str(each) for each in numbers])} (UDP {ports})"


def _percent(share: float) -> str:
    return f"{share:.0%}" if share >= 0.02 else f"{share:.1%}"


def remedies_for(cause: Cause, paths: Sequence[ProbePath], facts: Mapping[str, NodeFacts]) -> Iterator[Remedy]:
    """The remedies of a cause, best first. `paths`: those that it affects."""
    ends = [end for path in paths for end in path.ends]
    own = [end for end in ends if end.node == cause.node]
    others = [end for end in ends if end.node != cause.node]
    match cause.symptom:
        case Symptom.ADDRESS_GONE:
            listed = ", ".join(f"{end.address} on {end.interface}" for end in own)
            look = "Look at what configures the interface: a DHCP lease, a failover address, a boot order."
            yield Remedy(f"give {cause.node} its address again ({listed})", manual=look)
        case Symptom.INTERFACE_DOWN:
            yield from map(interface_remedy, own)
        case Symptom.NO_ROUTE | Symptom.SOURCE:
            test = f"`ip route get {others[0].address}` on {cause.node} shows the way and the source address."
            yield Remedy(f"correct the routes of {cause.node}", manual=f"{test} A NAT rule may change the source, too.")
        case Symptom.SIZE:
            size = f"Give all interfaces of the link MTU {cause.amount:.0f}, or find what drops larger packets."
            yield Remedy("use an MTU that passes", manual=size)
        case Symptom.LOSS:
            look = (
                "`ip -s link` counts errors and drops: compare both ends. Then cable, switch port, bond, a rate limit."
            )
            yield Remedy("find where packets get lost", manual=look)
        case Symptom.RING_LINK:
            look = "`corotui doctor` tells a filter from another key and a stopped node."
            yield Remedy("ask the doctor", manual=look)
        case Symptom.BLOCKED | Symptom.REJECTED:
            yield from _openings(cause, others, facts)
            if cause.owner is not Owner.FIREWALL:
                yield Remedy("find where they stop", manual=_test(cause, paths[0]))
        case Symptom.DELAY:
            pass


def _openings(cause: Cause, others: Sequence[Endpoint], facts: Mapping[str, NodeFacts]) -> Iterator[Remedy]:
    """What lets the packets of the other ends through the node's own firewall, or else through that of the cloud."""
    networks = list(dict.fromkeys(end.network for end in others))
    used = [port for _, port in cause.paths]
    usual = BASE_PORT_RANGE[0] <= min(used) and max(used) <= BASE_PORT_RANGE[1]
    ports = BASE_PORT_RANGE if usual else (min(used), max(used))
    if cause.owner is Owner.FIREWALL:
        rule = cause.rule
        opening = Opening(rule.node, facts[rule.node], rule.tool, rule.chain, rule.incoming) if rule else None
        shown = "`nft list ruleset` or `iptables-save` shows it."
        by_hand = Remedy(f"let UDP {used[0]} pass the firewall of {cause.node}", manual=shown)
        yield (opening and opening.remedy(networks, ports)) or by_hand
        return
    concerned = [cause.node] if cause.node else [end.node for end in others]
    clouds = [facts[node].cloud for node in concerned if node in facts]
    if cloud := next(filter(None, clouds), None):
        line = open_command(cloud, ports, networks)
        yield Remedy("open the cloud's own firewall", manual=f"Run where you manage the cloud: `{line}`")


def _test(cause: Cause, path: ProbePath) -> str:
    """A test that shows whether the node itself drops the packets, or the network before it."""
    node = cause.region.groups[-1][0]
    interface = next(end.interface for end in path.ends if end.node == node)
    listen = f"`tcpdump -ni {interface or 'any'} udp port {path.probed_port}` on {node} during a probe"
    if cause.region.scope is Scope.OUT_OF:
        return f"{listen} shows whether its packets leave. If they do, they stop at the switch, a router or the cloud."
    return f"{listen}: packets that it shows are dropped by {node} itself; others stop on the way, or do not leave."


_WHY = {
    EndState.LATE: "was not ready in time",
    EndState.PORT_TAKEN: "has a program on the port",
    EndState.FAILED: "did not take part",
}


def not_proved(observations: Observations) -> Iterator[Finding]:
    """Findings `udp-unproven`, one for each reason: nothing is said about these nodes. And `other-ports`."""
    reasons: dict[str, list[EndObservation]] = {}
    for end in observations.ends:
        if end.state in _WHY:
            reasons.setdefault(f"{_WHY[end.state]}{f' ({end.detail})' if end.detail else ''}", []).append(end)
    for why, ends in reasons.items():
        nodes = list(dict.fromkeys(end.node for end in ends))
        yield Finding(
            Severity.INFO,
            "udp-unproven",
            f"Not all of the way to {format_list(nodes)} could be proved: {nodes[0] if len(nodes) == 1 else 'each'} "
            f"{why}.",
            node=nodes[0] if len(nodes) == 1 else None,
            place=", ".join(f"link {link}" for link in sorted({end.link for end in ends})),
            remedies=(Remedy("probe again", manual="With python3 or perl on each node, the probe tells most."),),
        )
    other = [path for path in observations.paths if path.probed_port != path.port]
    if other:
        listed = format_list([f"{path.probed_port} instead of {path.port}" for path in other])
        yield Finding(
            Severity.INFO,
            "other-ports",
            f"Ports of the ring are in use, so the probe used UDP {listed}.",
            why="A filter for the ring's own ports does not show in the probe. If corosync holds them, its own links "
            "show it. If another program does, corosync cannot use the link there.",
        )


def qnetd_findings(observations: Observations) -> Iterator[Finding]:
    """Findings `qnetd-unreached`: one for each reason why nodes do not reach the quorum device's server."""
    server, errors = observations.qnetd, observations.qnetd_errors
    if server is None:
        return
    everyone = len(errors) == len({end.node for end in observations.ends}) > 1
    for error in dict.fromkeys(errors.values()):
        nodes = [node for node, each in errors.items() if each == error]
        yield Finding(
            Severity.WARNING,
            "qnetd-unreached",
            f"{format_list(nodes)} cannot reach {server.host} on TCP {server.port}: {error}.",
            node=nodes[0] if len(nodes) == 1 else None,
            place=server.host,
            why="The quorum device's vote is missing there.",
            evidence=tuple(Evidence(error, node, f"connection to {server.host}:{server.port}") for node in nodes[:6]),
            remedies=(
                Remedy(
                    f"let TCP {server.port} pass to {server.host}",
                    manual=f"Look at corosync-qnetd and the firewall of {server.host}."
                    if everyone
                    else f"{server.host} answers others: look at the firewall and the routes of these nodes.",
                ),
            ),
        )


CODES = {
    Symptom.ADDRESS_GONE: "address-gone",
    Symptom.INTERFACE_DOWN: "probe-interface-down",
    Symptom.NO_ROUTE: "no-route",
    Symptom.BLOCKED: "udp-blocked",
    Symptom.REJECTED: "udp-rejected",
    Symptom.RING_LINK: "ring-link-down",
    Symptom.SOURCE: "source-address",
    Symptom.LOSS: "packets-lost",
    Symptom.SIZE: "large-packets-lost",
    Symptom.DELAY: "slow-network",
}
"""Code of the finding for each symptom."""
_PAIRS_SHOWN = 6


def cause_findings(
    causes: Sequence[Cause],
    observations: Observations,
    timing: RingTiming,
    facts: Mapping[str, NodeFacts],
) -> Iterator[Finding]:
    """One finding for each cause."""
    paths = pairs_by_path(observations)
    for cause in causes:
        affected = [path for path in paths if path.key in cause.paths]
        severity, meaning = _meaning(cause, timing, [path for path in paths if path not in affected])
        doubt = f"Or else: {describe(cause.instead)[0]}." if cause.instead else ""
        yield Finding(
            severity,
            CODES[cause.symptom],
            sentence(cause, [path.key for path in paths]),
            node=cause.node,
            place=", ".join(f"link {link}" for link in sorted({link for link, _ in cause.paths})),
            why=" ".join(filter(None, (_owner(cause), meaning, doubt))),
            evidence=tuple(_evidence(cause, affected)),
            remedies=tuple(remedies_for(cause, [each.path for each in affected], facts)),
            certain=cause.instead is None,
        )


def _meaning(cause: Cause, timing: RingTiming, others: Sequence[PathPairs]) -> tuple[Severity, str]:
    """How grave it is for a ring, and why. `others`: the paths that it does not affect."""
    if cause.symptom is Symptom.LOSS:
        return of_loss(cause.region, cause.amount, timing)
    if cause.symptom is Symptom.DELAY:
        return of_delay(cause.region, cause.amount, timing)
    if cause.symptom is Symptom.SIZE:
        return Severity.WARNING, "A ring forms all the same, and may hang as soon as it sends a large packet."
    if cause.symptom is Symptom.RING_LINK:
        return Severity.WARNING, ""
    cells = cause.region.cells(timing.nodes)
    if left := sorted({path.path.link for path in others if cells <= path.open_cells}):
        listed = format_list([str(link) for link in left])
        return Severity.WARNING, f"The ring runs over link {listed} alone; if that fails, nodes are lost."
    return Severity.ERROR, f"{cause.region.node or 'One of them'} cannot be in the ring."


def _owner(cause: Cause) -> str:
    """Who drops or loses the packets, and how that is known."""
    match cause.owner:
        case Owner.FIREWALL:
            known_by = cause.rule.location if cause.rule else "its kernel says so"
            return f"{cause.node}'s own firewall does it: {known_by}."
        case Owner.NETWORK if cause.by:
            return f"{cause.by} is none of the nodes: a router or a firewall between them."
        case Owner.NETWORK:
            return "It lies between the nodes: a switch, a VLAN, a router, a security group."
        case Owner.UNKNOWN:
            return (
                "No rule of a firewall on the nodes is known to do it: look at security group, switch port and cable."
            )
    return ""


def _evidence(cause: Cause, paths: Sequence[PathPairs]) -> Iterator[Evidence]:
    if cause.rule is not None:
        yield Evidence(cause.rule.text, cause.rule.node, cause.rule.location)
    seen = [path.pairs[cell] for path in paths for cell in path.pairs if cell in cause.region.cells(path.ends)]
    for each in seen[:_PAIRS_SHOWN]:
        yield Evidence(pair_text(each), each.receiver, f"probe of link {each.link}, UDP {each.port}")
    if len(seen) > _PAIRS_SHOWN:
        yield Evidence(f"and {len(seen) - _PAIRS_SHOWN} more pairs")


def pair_text(seen: PairObservation) -> str:
    """The figures of one direction: "node1 to node2: 211 of 300 packets arrived, 0.21 ms there and back"."""
    words = [f"{seen.sender} to {seen.receiver}: "]
    if seen.error and not seen.arrived:
        words.append(f"not sent or rejected ({seen.error})")
    else:
        words.append(f"{seen.arrived} of {seen.sent} packets arrived")
    if seen.milliseconds is not None:
        words.append(f", {format_latency(seen.milliseconds.minimum)} there and back")
    if seen.is_limited:
        words.append(f", at most {seen.largest} of {seen.wanted} bytes")
    return "".join(words)


@dataclass(frozen=True, slots=True)
class ProbeReport:
    """What a probe saw and what it means."""

    observations: Observations
    """What was seen."""
    causes: tuple[Cause, ...] = ()
    """What is at fault, the gravest first."""
    findings: tuple[Finding, ...] = ()
    """The causes in words for the operator, and what could not be proved, the gravest first."""
    at: float = 0.0
    """When it was taken, in seconds of time.monotonic()."""

    @property
    def ok(self) -> bool:
        """Whether nothing is wrong and every pair is proved to pass."""
        paths = pairs_by_path(self.observations)
        return bool(paths) and not self.causes and all(path.is_proved for path in paths)

    @property
    def latency_ms(self) -> float | None:
        """The longest of the shortest round trips between two nodes, in ms; None if none was measured."""
        trips = [pair.milliseconds.minimum for pair in self.observations.pairs if pair.milliseconds is not None]
        return max(trips, default=None)

    @property
    def summaries(self) -> tuple[str, ...]:
        """A line for each path: "UDP 5405 passes between all 6 pairs, 0.21 ms"."""
        return tuple(_summary(path) for path in pairs_by_path(self.observations))

    def to_json(self) -> dict[str, object]:
        """The report as a JSON object."""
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
    """Judges a probe.

    `document` is the corosync.conf whose timers count, an empty one for the defaults; `nodes` are the ring's members in
    the order of their numbers.
    """
    causes = judge(observations, facts)
    timing = ring_timing(document, nodes, release)
    found = [
        *cause_findings(causes, observations, timing, facts),
        *not_proved(observations),
        *qnetd_findings(observations),
    ]
    if not causes:
        found += [
            Finding(Severity.OK, "udp-passes", f"{_summary(path)}.", place=f"link {path.path.link}")
            for path in pairs_by_path(observations)
            if path.pairs and path.is_proved
        ]
    return ProbeReport(observations, causes, by_severity(found))


def _summary(path: PathPairs) -> str:
    passing = [seen for cell, seen in path.pairs.items() if path.passed(cell)]
    lost = [seen.loss for seen in passing if seen.loss]
    trips = [seen.milliseconds.minimum for seen in passing if seen.milliseconds is not None]
    port = f"UDP {path.path.probed_port}"
    if not path.pairs:
        return f"{port}: no pair could be proved"
    which = f"all {len(passing)} pairs" if path.is_proved else f"{len(passing)} of {len(path.all_cells)} pairs"
    words = f"{port} passes between {which}"
    words += f", {format_latency(max(trips))}" if trips else ""
    return words + (f", up to {max(lost):.0%} lost" if lost and max(lost) >= 0.005 else "")
