"""Derives the membership and quorum that follow from each single failure. Pure."""

from collections.abc import Iterator, Sequence

from corotui.conf.host import parse_address
from corotui.diagnosis.review.evidence import ReviewEvidence
from corotui.diagnosis.review.model import Component, SingleFailure
from corotui.monitor.quorum import predict_quorum, preferred_node, running_rules
from corotui.setup.network.shared_interfaces import link_wires
from corotui.stack.facts.interface_stack import stack_of
from corotui.stack.facts.model import NodeFacts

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
    rules = running_rules(evidence.views, len(evidence.settings.node_ids))
    preferred = preferred_node(evidence.views)

    def rank(partition: Partition) -> tuple[int, bool, bool]:
        # qnetd prefers the partition with more connected nodes before it uses the tie breaker (corosync-qdevice(8)).
        return rules.votes_of(partition), rules.without_device.isdisjoint(partition), preferred in partition

    favored = max(partitions, key=rank)
    outcomes = {}
    for partition in partitions:
        outcomes[partition] = predict_quorum(rules, partition, reaches_device=has_device and partition == favored)
    quorate = [partition for partition in partitions if outcomes[partition].is_quorate]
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
        votes=None if rules.needed is None else outcomes[favored].votes,
        total_votes=rules.expected,
        is_race=len(active) > 1,
    )


def _links(evidence: ReviewEvidence) -> list[int]:
    if len(evidence.ring.members) < 2:
        return []
    configured = {link for addresses in evidence.addresses.values() for link in addresses}
    running = {link.link for view in evidence.views for link in view.links}  # corosync 1.x has no nodelist
    return sorted(configured or running) or [0]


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
