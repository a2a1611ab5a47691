"""Derive causes from a probe's observations, each with the region of the network that it affects.

Senders and receivers form a matrix. A cause affects a region of that matrix, such as everything that one node receives.
Direct evidence about single pairs (kernel errors, ICMP errors, firewall rules) is used first. The remaining causes are
inferred from the packet counts.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from enum import StrEnum
from itertools import permutations, product
from math import sqrt
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.patterns import regex
from corotui.setup.network.probing.observations import (
    EndObservation,
    EndState,
    Observations,
    PairObservation,
    ProbePath,
    SendError,
)
from corotui.setup.prerequisites.filter_rules import Packet, filter_packet
from corotui.stack.facts.model import NodeFacts

Cell = tuple[str, str]
"""One direction between two nodes, as a (sender, receiver) pair of names."""


class Scope(StrEnum):
    """The extent of a network fault, from widest to narrowest. The values appear in JSON output."""

    LINK = "link"  # every pair
    SPLIT = "split"  # all pairs between different groups, in both directions
    ONE_WAY = "one-way"  # everything that one group sends to another
    NODE = "node"  # everything that one node sends and receives
    INTO = "into"  # everything that one node receives
    OUT_OF = "out-of"  # everything that one node sends
    PAIR = "pair"  # one sender, one receiver


@dataclass(frozen=True, slots=True)
class Region:
    """The set of (sender, receiver) pairs that a network fault affects."""

    scope: Scope
    groups: tuple[tuple[str, ...], ...]
    """The node names that define the region.

    Depending on `scope`, these are all nodes, the groups of a split, a single node, or the senders and the receivers.
    """

    @property
    def node(self) -> str | None:
        """The affected node, or None if the region is not specific to one node."""
        return self.groups[0][0] if self.scope in (Scope.NODE, Scope.INTO, Scope.OUT_OF) else None

    @property
    def rank(self) -> tuple[int, tuple[tuple[str, ...], ...]]:
        """Sort key that orders regions from widest to narrowest."""
        return list(Scope).index(self.scope), self.groups

    def cells(self, nodes: Iterable[str]) -> frozenset[Cell]:
        """Return the (sender, receiver) pairs among these nodes that belong to the region."""
        return frozenset(cell for cell in permutations(nodes, 2) if self._contains(*cell))

    def _contains(self, sender: str, receiver: str) -> bool:
        groups = self.groups
        match self.scope:
            case Scope.LINK:
                return True
            case Scope.SPLIT:
                return any(sender in one and receiver in other for one, other in permutations(groups, 2))
            case Scope.NODE:
                return groups[0][0] in (sender, receiver)
            case Scope.INTO:
                return receiver in groups[0]
            case Scope.OUT_OF:
                return sender in groups[0]
            case Scope.ONE_WAY | Scope.PAIR:
                return sender in groups[0] and receiver in groups[1]


def explain(nodes: Sequence[str], marked: Collection[Cell], clean: Collection[Cell]) -> tuple[Region, ...]:
    """Return network regions that cover every node pair in `marked` and no pair in `clean`, widest first.

    `marked` are the pairs with a symptom, and `clean` are the pairs known not to have it. Other pairs are unknown.

    Groups that are connected internally but not to each other form a split. Next come nodes that receive nothing or
    whose packets reach no other node. The remaining cells are faults between single nodes or groups.
    """
    if not marked:
        return ()
    known = [node for node in nodes if any(node in cell for cell in (*marked, *clean))]
    if not clean and len(marked) > 1:
        unreached = {receiver for _, receiver in marked}
        if len(unreached) == 1:
            return (Region(Scope.INTO, (tuple(unreached),)),)
        return (Region(Scope.LINK, (tuple(known),)),)
    groups = _connected_groups(known, clean)
    found = [Region(Scope.SPLIT, groups)] if len(groups) > 1 else []
    left = {*marked}.difference(*(region.cells(known) for region in found))
    found += _sides(known, marked, clean, left)
    left = left.difference(*(region.cells(known) for region in found))
    senders: dict[tuple[str, ...], list[str]] = {}
    for sender in known:
        if receivers := tuple(receiver for receiver in known if (sender, receiver) in left):
            senders.setdefault(receivers, []).append(sender)
    for receivers, blocked_senders in senders.items():
        found.append(
            Region(
                Scope.PAIR if len(receivers) == len(blocked_senders) == 1 else Scope.ONE_WAY,
                (tuple(blocked_senders), receivers),
            )
        )
    return tuple(sorted({*_joined(found)}, key=lambda region: region.rank))


def _connected_groups(nodes: Sequence[str], clean: Collection[Cell]) -> tuple[tuple[str, ...], ...]:
    """Return the groups of two or more nodes that reach each other without faults.

    An isolated node is a separate fault.
    """
    group_of = {node: frozenset({node}) for node in nodes}
    for sender, receiver in clean:
        group = group_of[sender] | group_of[receiver]
        group_of |= dict.fromkeys(group, group)
    groups = {tuple(node for node in nodes if node in group) for group in group_of.values()}
    return tuple(sorted(group for group in groups if len(group) > 1))


def _sides(
    nodes: Sequence[str], marked: Collection[Cell], clean: Collection[Cell], left: Collection[Cell]
) -> Iterator[Region]:
    """Yield regions that attribute the faulty pairs in `left` to the inbound or outbound traffic of single nodes.

    Either the sender or the receiver of a pair may be at fault. Pairs with only one explanation are assigned first.
    """
    regions = [Region(scope, ((node,),)) for scope in (Scope.INTO, Scope.OUT_OF) for node in nodes]
    sides = {region: region.cells(nodes) for region in regions}
    sides = {region: cells & {*marked} for region, cells in sides.items() if cells.isdisjoint(clean)}
    by_cell = {cell: [side for side, cells in sides.items() if cell in cells and len(cells) > 1] for cell in left}
    left = {*left}
    for cell in sorted(left, key=lambda key: (len(by_cell[key]), key)):
        if cell in left and by_cell[cell]:
            side = max(by_cell[cell], key=lambda region: len(sides[region] & left))
            left -= sides[side]
            yield side


def _joined(regions: Collection[Region]) -> Iterator[Region]:
    """Yield the regions, merging any two regions that describe opposite directions of the same fault."""
    for region in regions:
        both_sides = {Region(scope, region.groups) for scope in (Scope.INTO, Scope.OUT_OF)}
        if region in both_sides and both_sides <= {*regions}:
            yield Region(Scope.NODE, region.groups)
        elif region.scope in (Scope.ONE_WAY, Scope.PAIR) and replace(region, groups=region.groups[::-1]) in regions:
            for one, other in product(*region.groups):
                yield Region(Scope.SPLIT, tuple(sorted(((one,), (other,)))))
        else:
            yield region


PathKey = tuple[int, int]
"""Identifies a probed path by its link number and UDP port."""


class Symptom(StrEnum):
    """How a network fault affects packets, most severe first. The values appear in JSON output."""

    ADDRESS_GONE = "address-gone"  # the address is no longer on the node
    INTERFACE_DOWN = "interface-down"
    NO_ROUTE = "no-route"  # the sender has no route
    BLOCKED = "blocked"  # packets are silently dropped
    REJECTED = "rejected"  # a host rejects the packets with an ICMP error
    MULTICAST = "multicast"  # unicast packets arrive, but multicast packets do not
    RING_LINK = "ring-link"  # corosync reports the link as down, although other ports are reachable
    SOURCE = "source"  # packets arrive with an unexpected source address
    LOSS = "loss"  # some packets are lost
    SIZE = "size"  # large packets are lost
    DELAY = "delay"  # latency is high


class Owner(StrEnum):
    """The component that is responsible for a network fault. The values appear in JSON output."""

    FIREWALL = "host-firewall"  # the node's own packet filter
    ROUTE = "route"  # the node's routing table
    INTERFACE = "interface"  # the node's NIC, its cable or its configuration
    NETWORK = "network"  # outside of the nodes: security group, switch, router
    UNKNOWN = "unknown"  # no evidence shows whether the node or the network is at fault


class DroppingRule(NamedTuple):
    """A rule in a node's packet filter that drops cluster traffic."""

    node: str
    """Name of the node."""
    incoming: bool
    """True if the rule drops incoming packets, False if outgoing."""
    tool: str
    """The tool that lists the rule: "nftables", "iptables" or "ip6tables"."""
    chain: tuple[str, ...]
    """The full name of the firewall chain, such as ("inet", "filter", "input") or ("INPUT",)."""
    text: str
    """The firewall rule as nftables or iptables prints it."""
    is_certain: bool = True
    """False if a condition that corotui cannot evaluate might let the packets pass."""

    @property
    def location(self) -> str:
        """The firewall tool and chain that contain the rule, as text for display."""
        return f"{self.tool} chain {' '.join(self.chain)}"


@dataclass(frozen=True, slots=True)
class Cause:
    """A single network fault, merged across all probed paths on which it appears."""

    symptom: Symptom
    region: Region
    """The (sender, receiver) pairs that the fault affects."""
    paths: tuple[PathKey, ...]
    """The link number and UDP port of each path that the fault affects."""
    owner: Owner = Owner.UNKNOWN
    """The component that is responsible for the fault."""
    host: str = ""
    """The node that is responsible for the fault, or "" if only `region` locates the fault."""
    by: str = ""
    """The address of the host outside the cluster that rejects the packets, or their unexpected source address."""
    rule: DroppingRule | None = None
    """The firewall rule responsible, if one is known."""
    amount: float = 0.0
    """The size of the fault, in a unit that depends on the symptom.

    For LOSS, this is the fraction of packets lost (0 to 1). For SIZE, it is the largest packet that arrives, in bytes.
    For DELAY, it is the round-trip time in ms.
    """
    instead: Region | None = None
    """Another set of node pairs that would explain the same observations. If set, the cause is uncertain."""

    @property
    def node(self) -> str | None:
        """The node at fault, or None if the fault is between nodes."""
        return self.host or self.region.node

    @property
    def is_certain(self) -> bool:
        return self.instead is None and (self.rule is None or self.rule.is_certain)

    @property
    def direction(self) -> str:
        """The direction of the fault as seen from `node`: "in", "out" or "both".

        Empty if the fault is between nodes.
        """
        if self.node is None:
            return ""
        if self.region.scope in (Scope.NODE, Scope.LINK, Scope.SPLIT):
            return "both"
        return "out" if self.region.scope is not Scope.INTO and self.node in self.region.groups[0] else "in"

    def to_json(self) -> dict[str, object]:
        return {
            "symptom": self.symptom.value,
            "scope": self.region.scope.value,
            "nodes": [list(group) for group in self.region.groups],
            "links": [{"link": link, "port": port} for link, port in self.paths],
            "node": self.node,
            "direction": self.direction,
            "owner": self.owner.value,
            "rule": self.rule.text if self.rule is not None else "",
            "amount": round(self.amount, 4),
            "by": self.by,
            "certain": self.is_certain,
        }


_MIN_PACKETS = 3
"""Minimum number of probe packets that must be sent for a path to count as blocked when none arrive."""


@dataclass(frozen=True, slots=True)
class PathPairs:
    """A probe path and its observations."""

    path: ProbePath
    ends: Mapping[str, EndObservation]
    """The observation of each endpoint, by node."""
    pairs: Mapping[Cell, PairObservation]
    """The observation of each (sender, receiver) pair in which both nodes took part in the probe."""

    @property
    def key(self) -> PathKey:
        """The link number and UDP port that identify the path."""
        return self.path.link, self.path.port

    def passed(self, cell: Cell) -> bool | None:
        """Return True if packets arrive for this pair, False if they do not, and None if unknown."""
        seen = self.pairs.get(cell)
        back = self.pairs.get(cell[::-1])
        if seen is None:
            return None
        if seen.ring_connected or seen.arrived or seen.milliseconds or (back is not None and back.milliseconds):
            return None if self.is_to_member(cell) else True
        if seen.sent < _MIN_PACKETS and not seen.error:
            return None
        if self.path.new_nodes and cell[1] not in self.path.new_nodes:
            # A firewall may allow only corosync's port. The loss counts if a member's packets reach that other port.
            from_members = [pair for pair in self.pairs.values() if pair.sender not in self.path.new_nodes]
            is_open = any(pair.arrived for pair in from_members if pair.receiver == cell[1])
            return False if is_open and self.is_to_member(cell) else None
        return False

    def is_to_member(self, cell: Cell) -> bool:
        """True if a new node sends to a member. That tests another port than the one of the member's corosync."""
        return cell[0] in self.path.new_nodes and cell[1] not in self.path.new_nodes

    @property
    def all_cells(self) -> frozenset[Cell]:
        """Every ordered pair of the path's nodes, including nodes that did not take part in the probe."""
        return frozenset(permutations(self.ends, 2))

    @property
    def testable_cells(self) -> frozenset[Cell]:
        """The pairs that the probe is about: all, or those whose receiver will join a running cluster."""
        new_nodes = self.path.new_nodes
        return frozenset(cell for cell in self.all_cells if not new_nodes or cell[1] in new_nodes)

    @property
    def open_cells(self) -> frozenset[Cell]:
        """The (sender, receiver) pairs whose packets are known to arrive."""
        return frozenset(cell for cell in self.pairs if self.passed(cell))

    @property
    def is_verified(self) -> bool:
        """True if packets are known to arrive between all endpoints in both directions."""
        return self.open_cells >= self.all_cells

    def explain(self, marked: Collection[Cell], clean: Collection[Cell] | None = None) -> tuple[Region, ...]:
        """Return the network regions that cover the faulty node pairs in `marked` and none of the pairs in `clean`.

        `clean` defaults to all pairs that are not in `marked`.
        """
        return explain(tuple(self.ends), marked, self.pairs.keys() - {*marked} if clean is None else clean)

    def cause(self, symptom: Symptom, region: Region, amount: float = 0.0) -> Cause:
        """Describe a fault from packet counts alone.

        The fault is attributed to the network. If only one node is affected, the responsible component is unknown.
        """
        owner = Owner.UNKNOWN if region.node else Owner.NETWORK
        return Cause(symptom, region, (self.key,), owner, amount=amount)


def pairs_by_path(observations: Observations) -> tuple[PathPairs, ...]:
    """Group the observations by path."""
    found = []
    for path in observations.paths:
        key = (path.link, path.port)
        ends = {end.node: end for end in observations.ends if (end.link, end.port) == key}
        pairs = {(pair.sender, pair.receiver): pair for pair in observations.pairs if (pair.link, pair.port) == key}
        found.append(PathPairs(path, ends, pairs))
    return tuple(found)


def find_causes(observations: Observations, facts: Mapping[str, NodeFacts]) -> tuple[Cause, ...]:
    """Return the causes, most severe first. A cause that appears on several paths is returned once.

    `facts` supplies the nodes' firewall rules.
    """
    same: dict[Cause, list[Cause]] = {}
    for path in pairs_by_path(observations):
        for cause in _causes(path, facts):
            same.setdefault(replace(cause, paths=(), amount=0.0, instead=None), []).append(cause)
    symptoms = list(Symptom)
    causes = map(_merge, same.values())
    return tuple(sorted(causes, key=lambda cause: (symptoms.index(cause.symptom), cause.paths, cause.region.rank)))


def _merge(causes: Sequence[Cause]) -> Cause:
    """Merge occurrences of a fault on several paths, keeping the highest loss or delay, or the smallest packet size."""
    worst = min if causes[0].symptom is Symptom.SIZE else max
    alternatives = [cause.instead for cause in causes]
    return replace(
        causes[0],
        paths=tuple(dict.fromkeys(path for cause in causes for path in cause.paths)),
        amount=worst(cause.amount for cause in causes),
        instead=None if None in alternatives else alternatives[0],
    )


def _causes(path: PathPairs, facts: Mapping[str, NodeFacts]) -> Iterator[Cause]:
    """Yield all network faults that were found on one probed path."""
    gone = list(_endpoint_causes(path))
    yield from gone
    faulty = {cause.node for cause in gone}
    silent: set[Cell] = set()
    by_reason: dict[Reason, set[Cell]] = {}
    for cell in path.pairs:
        if faulty.isdisjoint(cell):
            if reason := _reason(path, cell, facts):
                by_reason.setdefault(reason, set()).add(cell)
            elif path.passed(cell) is False and not _is_closed_port(path, cell, facts):
                silent.add(cell)
    for (symptom, owner, host, by, rule), cells in by_reason.items():
        for region in path.explain(cells):
            yield Cause(symptom, region, (path.key,), owner, host, by, rule)
    yield from _silent(path, silent)
    without_multicast = {cell for cell in path.open_cells if path.pairs[cell].multicast is False}
    for region in path.explain(without_multicast, path.open_cells - without_multicast):
        yield path.cause(Symptom.MULTICAST, region)
    yield from _lossy(path)
    missing = {
        cell: seen.wanted - seen.largest if seen.wanted and seen.is_limited else 0
        for cell, seen in path.pairs.items()
        if seen.largest
    }
    for region, cell in _worst_first(path, missing, 1):
        yield path.cause(Symptom.SIZE, region, path.pairs[cell].largest or 0)
    # Use the minimum round-trip time, because a busy node delays some packets.
    delays = {cell: seen.milliseconds.minimum for cell, seen in path.pairs.items() if seen.milliseconds}
    for region, cell in _worst_first(path, delays, MIN_DELAY):
        yield path.cause(Symptom.DELAY, region, delays[cell])


def _endpoint_causes(path: PathPairs) -> Iterator[Cause]:
    """Yield the faults of a path's endpoints: missing addresses, and interfaces that are down and passed no packets."""
    for node, end in path.ends.items():
        region = Region(Scope.NODE, ((node,),))
        if end.state is EndState.NO_ADDRESS:
            yield Cause(Symptom.ADDRESS_GONE, region, (path.key,), Owner.INTERFACE)
        elif end.interface_up is False and not any(path.passed(cell) for cell in path.pairs if node in cell):
            yield Cause(Symptom.INTERFACE_DOWN, region, (path.key,), Owner.INTERFACE)


Reason = tuple[Symptom, Owner, str, str, DroppingRule | None]
"""The direct evidence about one pair of nodes: the `Cause` fields `symptom`, `owner`, `host`, `by` and `rule`."""


def _reason(path: PathPairs, cell: Cell, facts: Mapping[str, NodeFacts]) -> Reason | None:
    """Return the direct evidence about one pair from corosync, the kernel, ICMP or a firewall rule, or None."""
    seen = path.pairs[cell]
    sender, receiver = cell
    if path.is_to_member(cell):
        # Only the rules show what would happen to packets for the member's real port.
        for rule in _dropping_rules(path.path, cell, facts):
            if rule.is_certain:
                return _symptom_of(rule), Owner.FIREWALL, rule.node, "", rule
        if _is_closed_port(path, cell, facts):
            return None
    if path.passed(cell) is not False:
        if seen.source:
            return Symptom.SOURCE, Owner.ROUTE, sender, seen.source, None
        return (Symptom.RING_LINK, Owner.UNKNOWN, "", "", None) if seen.ring_connected is False else None
    error = seen.error
    by = seen.rejected_by
    if error in (SendError.NETWORK_UNREACHABLE, SendError.ADMINISTRATIVELY) and not by:
        return Symptom.NO_ROUTE, Owner.ROUTE, sender, "", None
    rules = sorted(_dropping_rules(path.path, cell, facts), key=lambda rule: not rule.is_certain)
    node = next((end.node for end in path.path.ends if str(end.address) == by), "")
    is_silent = error in (SendError.NONE, SendError.OTHER)
    for rule in rules:
        is_reported = rule.node == node or (error is SendError.FILTERED and rule.node == sender)
        if not (rule.is_certain or is_silent or is_reported):
            continue
        return _symptom_of(rule), Owner.FIREWALL, rule.node, "", rule
    match error:
        case SendError.NONE | SendError.OTHER:
            return None
        case SendError.FILTERED:
            return Symptom.BLOCKED, Owner.FIREWALL, sender, "", None
        case SendError.REFUSED if not by:
            node = receiver
        case SendError.HOST_UNREACHABLE if not by or node == sender:
            return None  # no ARP reply: the sender's kernel reports its own address
    return Symptom.REJECTED, Owner.FIREWALL if node else Owner.NETWORK, node, "" if node else by, None


def _is_closed_port(path: PathPairs, cell: Cell, facts: Mapping[str, NodeFacts]) -> bool:
    """True if a firewall may drop a new node's packets for a member only because they are not for corosync's port."""
    if not path.is_to_member(cell):
        return False
    return any(_dropping_rules(replace(path.path, port=path.path.probed_port), cell, facts))


def _symptom_of(rule: DroppingRule) -> Symptom:
    return Symptom.REJECTED if "reject" in rule.text.lower() else Symptom.BLOCKED


_COUNTERS = regex(r" packets \d+ bytes \d+")
"""Matches the packet counters of a firewall rule, which were read before the probe ran."""


def _dropping_rules(path: ProbePath, cell: Cell, facts: Mapping[str, NodeFacts]) -> Iterator[DroppingRule]:
    """Yield the firewall rules on the sender and the receiver that drop the packets between them, or may do so."""
    sender, receiver = (next(end for end in path.ends if end.node == node) for node in cell)
    port = path.port if path.uses_real_port else path.probed_port
    # If both nodes send from their listening port, a stateful filter treats incoming packets as replies.
    is_symmetric = not path.uses_real_port or path.transport.source_port(port) == port
    for end in (sender, receiver):
        incoming = end is receiver
        packet = Packet(
            port,
            (sender.address,),
            (receiver.address,),
            frozenset({end.interface}),
            outgoing=not incoming,
            is_reply=incoming and is_symmetric,
        )
        for firewall in facts[end.node].firewalls if end.node in facts else ():
            for outcome in filter_packet(firewall.tool, firewall.rules, packet) if firewall.is_whole else ():
                for chain, rule in outcome.refusals[-1:]:
                    text = _COUNTERS.sub("", rule)
                    yield DroppingRule(end.node, incoming, firewall.tool, chain, text, outcome.is_refused)


def _silent(path: PathPairs, cells: Collection[Cell]) -> Iterator[Cause]:
    """Yield causes for packets that are dropped without any error.

    A cause attributed to a node is uncertain if a fault in a single pair would explain the same observations.
    """
    regions = path.explain(cells, path.open_cells)
    for region in regions:
        cause = path.cause(Symptom.BLOCKED, region)
        own = {*cells}.intersection(region.cells(path.ends))
        own = own.difference(*(other.cells(path.ends) for other in regions if other != region))
        if region.node and len(own) == 1:
            ((sender, receiver),) = own
            cause = replace(cause, instead=Region(Scope.PAIR, ((sender,), (receiver,))))
        yield cause


MIN_DELAY = 5.0
"""Round-trip times below this many ms are not reported. 5 ms corresponds to about 500 km of fibre."""
_LEVELS = 4
"""Maximum number of distinct packet size limits or delays that are reported for one probed path."""


def _worst_first(path: PathPairs, values: Mapping[Cell, float], least: float) -> Iterator[tuple[Region, Cell]]:
    """Yield the network regions that measure at least `least`, worst first, each with its worst node pair.

    Values of at least half the maximum belong to the same fault. Values below a third of the maximum count as
    unaffected.
    """
    left = dict(values)
    for _ in range(_LEVELS):
        top = max(left.values(), default=0.0)
        if top < least:
            return
        marked = {cell for cell, value in left.items() if value >= top / 2}
        for region in path.explain(marked, {cell for cell, value in left.items() if value < top / 3}):
            yield region, max(region.cells(path.ends) & marked, key=values.__getitem__)
        left = {cell: value for cell, value in left.items() if cell not in marked}


MIN_LOSS = 0.005
"""The smallest fraction of lost packets that is reported. A busy node drops a few packets even without a fault."""
MIN_LOST_PACKETS = 5
"""The minimum number of lost packets for packet loss to be reported."""
_SIGNIFICANCE = 5.0
"""Node pairs have a separate fault if their packet loss exceeds that of the rest by this many standard deviations."""
Counts = Mapping[Cell, tuple[int, int]]
"""The number of packets lost and sent, by sender and receiver."""


def _lossy(path: PathPairs) -> Iterator[Cause]:
    """Yield faults for partial packet loss: first for node pairs with unusually high loss, then for the other pairs."""
    counts = {
        cell: (max(0, seen.sent - seen.arrived), seen.sent)
        for cell, seen in path.pairs.items()
        if seen.arrived and seen.sent
    }
    rest = frozenset(counts)
    while apart := _excess_loss(counts, rest):
        rest -= apart
    for marked, clean in ((counts.keys() - rest, rest), (rest, frozenset[Cell]())):
        for region in path.explain(marked, clean):
            lost, sent = _sum(counts, region.cells(path.ends) & marked)
            if lost >= max(MIN_LOST_PACKETS, MIN_LOSS * sent):
                yield path.cause(Symptom.LOSS, region, lost / sent)


def _excess_loss(counts: Counts, cells: frozenset[Cell]) -> frozenset[Cell]:
    """Return the (sender, receiver) pairs with significantly more packet loss than the others, or an empty set.

    The subsets considered are a single pair, everything that one node receives or sends, and the traffic between two
    sites.
    """
    all_lost, all_sent = _sum(counts, cells)
    nodes = sorted({node for cell in cells for node in cell})
    parts = [frozenset({cell}) for cell in cells]
    parts += [frozenset(cell for cell in cells if cell[side] == node) for side in (0, 1) for node in nodes]
    parts += [_between_halves(counts, cells, nodes)]

    def excess(part: frozenset[Cell]) -> float:
        """Return by how many standard deviations the packet loss of the pairs in `part` exceeds that of the others."""
        lost, sent = _sum(counts, part)
        if not 0 < sent < all_sent:
            return 0.0
        expected = (all_lost - lost) / (all_sent - sent) * sent
        return (lost - expected) / sqrt(expected * all_sent / (all_sent - sent) + 1)

    most = max(parts, key=excess, default=frozenset())
    return most if excess(most) > _SIGNIFICANCE else frozenset()


def _between_halves(counts: Counts, cells: frozenset[Cell], nodes: Sequence[str]) -> frozenset[Cell]:
    """Split the nodes into two groups with low internal packet loss, and return the pairs that cross the split."""

    def share(node: str, group: Collection[str]) -> float:
        """Return the fraction of packets lost between `node` and `group`."""
        lost, sent = _sum(counts, {cell for cell in cells if node in cell and {*cell} - {node} <= {*group}})
        return lost / sent if sent else 0.0

    near = {*nodes[:1]}
    for _ in range(3):
        near = {node for node in nodes if share(node, near) < share(node, {*nodes} - near)}
    has_two_groups = 1 < len(near) < len(nodes) - 1
    return frozenset(cell for cell in cells if has_two_groups and len(near.intersection(cell)) == 1)


def _sum(counts: Counts, cells: Collection[Cell]) -> tuple[int, int]:
    return sum(counts[cell][0] for cell in cells), sum(counts[cell][1] for cell in cells)
