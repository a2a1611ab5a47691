"""Derives the membership and quorum that follow from each single failure. Pure.

The rules are those of votequorum(5) and corosync-qdevice(8).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from corotui.cluster.text import parse_int
from corotui.conf.host import parse_address
from corotui.facts.interface_stack import stack_of
from corotui.facts.model import NodeFacts
from corotui.network.shared_interfaces import link_wires
from corotui.review.evidence import ReviewEvidence
from corotui.review.model import Component, SingleFailure

Partition = tuple[str, ...]


def list_failures(evidence: ReviewEvidence) -> tuple[SingleFailure, ...]:
    """Return the failure of each member, each link and the quorum device. A cluster without quorum has none."""
    members = evidence.ring.members
    if not evidence.ring.quorate or not evidence.views:
        return ()
    failures = []
    for name in members:
        others = tuple(other for other in members if other != name)
        failures.append(_failure(evidence, Component.NODE, name, [others], has_device=True))
    for link in _links(evidence):
        has_device = not _device_uses_link(evidence, link)
        failures.append(
            _failure(evidence, Component.LINK, str(link), _partitions(evidence, link), has_device=has_device)
        )
    device = evidence.views[0].device
    if device is not None:
        failures.append(_failure(evidence, Component.DEVICE, device.host, [members], has_device=False))
    return tuple(failures)


def _failure(
    evidence: ReviewEvidence, component: Component, subject: str, partitions: Sequence[Partition], *, has_device: bool
) -> SingleFailure:
    view = evidence.views[0]
    device_votes = (view.device.votes or 0) if view.device and view.device.votes_here and has_device else 0
    favored = max(partitions, key=lambda partition: (_votes(evidence, partition), _wins_tie(evidence, partition)))

    def votes(partition: Partition) -> int:
        return _votes(evidence, partition) + (
            device_votes if partition == favored and _gets_device(evidence, partition) else 0
        )

    quorate = [
        partition for partition in partitions if partition and _is_quorate(evidence, partition, votes(partition))
    ]
    cib = evidence.stack.cib
    active = partitions if cib is not None and cib.no_quorum_policy == "ignore" else quorate
    running = tuple(name for partition in partitions for name in partition)
    survivors = favored if favored in active else running
    return SingleFailure(
        component,
        subject,
        lost=tuple(name for name in evidence.ring.members if name not in survivors),
        survivors=survivors,
        keeps_quorum=bool(quorate),
        votes=None if view.quorum is None else votes(favored),
        total_votes=view.expected_votes,
        is_race=len(active) > 1,
    )


def _votes(evidence: ReviewEvidence, partition: Partition) -> int:
    votes = {view.name: view.votes for view in evidence.views if view.votes is not None}
    return sum(votes.get(name, 1) for name in partition)


def _gets_device(evidence: ReviewEvidence, partition: Partition) -> bool:
    """ffsplit votes only for a partition with at least half of the configured nodes. lms votes for any partition."""
    device = evidence.views[0].device
    return device is not None and (device.algorithm == "lms" or 2 * len(partition) >= len(evidence.settings.node_ids))


def _is_quorate(evidence: ReviewEvidence, partition: Partition, votes: int) -> bool:
    view = evidence.views[0]
    if view.quorum is None or votes >= view.quorum:
        return True
    is_half = 2 * votes == view.expected_votes
    return is_half and "AutoTieBreaker" in view.flags and _wins_tie(evidence, partition)


def _wins_tie(evidence: ReviewEvidence, partition: Partition) -> bool:
    """True if the partition has the node that the tie breaker or the quorum device prefers."""
    settings = evidence.views[0].settings
    rule = settings.get("quorum.device.net.tie_breaker") or settings.get("quorum.auto_tie_breaker_node") or "lowest"
    ids = {view.node_id: view.name for view in evidence.views if view.node_id is not None}
    listed = [number for word in rule.split() if (number := parse_int(word)) is not None and number in ids]
    preferred = listed or sorted(ids, reverse=rule == "highest")
    return bool(preferred) and ids[preferred[0]] in partition


def _links(evidence: ReviewEvidence) -> list[int]:
    if len(evidence.ring.members) < 2:
        return []
    return sorted({link for addresses in evidence.addresses.values() for link in addresses}) or [0]


def _partitions(evidence: ReviewEvidence, failed_link: int) -> list[Partition]:
    """Return the groups of members that can all still reach each other without this link."""
    remaining = [link for link in _links(evidence) if link != failed_link]
    down = {view.ends(link) for view in evidence.views for link in view.links if not link.connected}

    def are_connected(one: str, other: str) -> bool:
        return any((link, min(one, other), max(one, other)) not in down for link in remaining)

    partitions: list[list[str]] = []
    for name in evidence.ring.members:
        joined = next((group for group in partitions if all(are_connected(name, other) for other in group)), None)
        if joined is None:
            partitions.append([name])
        else:
            joined.append(name)
    return [tuple(group) for group in partitions]


def _device_uses_link(evidence: ReviewEvidence, link: int) -> bool:
    """True if the members reach the quorum device through the link's interface, or if that cannot be ruled out."""
    device = evidence.views[0].device
    if device is None:
        return False
    for name in evidence.ring.members:
        facts = evidence.facts.get(name)
        if facts is not None:
            route = set(_route_interfaces(facts, device.host))
            wires = stack_of(facts).wires
            used = {wire for interface in route for wire in wires(interface)}
            return not route or bool(used & link_wires(facts, evidence.addresses.get(name, {}).get(link, "")))
    return True


def _route_interfaces(facts: NodeFacts, host: str) -> Iterator[str]:
    """Yield the interface through which a node reaches a host. A name that was not resolved uses the default route."""
    address = parse_address(host) or next(iter(facts.resolves.get(host, ())), None)
    routes = [route for route in facts.routes if route.is_default or (address is not None and address in route.network)]
    if routes:
        yield max(routes, key=lambda route: route.network.prefixlen).interface
