"""Diagnosis of simulated faults: each fault gives one cause on the correct side, and healthy nodes are not blamed."""

import random
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.setup.network.causes import Cause, find_causes
from corotui.setup.network.probing.observations import EndState, Observations, SendError
from corotui.stack.facts.model import Firewall, NodeFacts
from tests.support.facts_builder import facts
from tests.support.simulated_probe import SimulatedFault, between, into, out_of, simulate


def summarize(cause: Cause) -> str:
    """Summarize a cause, such as "blocked into 1 on 0,1: host-firewall"."""
    groups = " | ".join("+".join(name.removeprefix("node") for name in group) for group in cause.region.groups)
    links = ",".join(str(link) for link, _ in cause.paths)
    uncertain = " ?" if cause.instead else ""
    return f"{cause.symptom} {cause.region.scope} {groups} on {links}: {cause.owner}{uncertain}"


def diagnose(observations: Observations, filters: dict[str, NodeFacts] | None = None) -> list[str]:
    return [summarize(cause) for cause in find_causes(observations, filters or {})]


@dataclass(frozen=True)
class Case:
    """Simulated faults and their expected causes."""

    count: int
    faults: Sequence[SimulatedFault]
    expected: list[str]
    links: int = 1


def fault(senders: set[int] | None = None, receivers: set[int] | None = None, **effects: Any) -> SimulatedFault:
    base = SimulatedFault(
        frozenset(senders) if senders is not None else None, frozenset(receivers) if receivers is not None else None
    )
    return replace(base, **effects)


CASES = {
    "healthy, 32 nodes, 2 links": Case(32, [], [], links=2),
    "inbound blocked on one node": Case(3, into(2), ["blocked into 2 on 0: unknown"]),
    "inbound blocked on both links": Case(3, into(2), ["blocked into 2 on 0,1: unknown"], links=2),
    "inbound blocked on one of two links": Case(3, into(2, links=(1,)), ["blocked into 2 on 1: unknown"], links=2),
    "outbound blocked on one node": Case(4, out_of(4), ["blocked out-of 4 on 0: unknown"]),
    "one node isolated": Case(4, [*into(3), *out_of(3)], ["blocked node 3 on 0: unknown"]),
    "inbound blocked on two of three nodes": Case(
        3, into(1, 2), ["blocked into 1 on 0: unknown", "blocked into 2 on 0: unknown"]
    ),
    "inbound blocked on seven of eight nodes": Case(
        8, into(*range(1, 8)), [f"blocked into {n} on 0: unknown" for n in range(1, 8)]
    ),
    "inbound blocked on all nodes is a link failure": Case(4, into(1, 2, 3, 4), ["blocked link 1+2+3+4 on 0: network"]),
    "link failure": Case(3, [fault(drops=1.0)], ["blocked link 1+2+3 on 0: network"]),
    "one of two links fails": Case(3, [fault(drops=1.0, links=(1,))], ["blocked link 1+2+3 on 1: network"], links=2),
    "two nodes, nothing passes": Case(2, [fault(drops=1.0)], ["blocked link 1+2 on 0: network"]),
    "two nodes, one way": Case(2, into(2), ["blocked pair 1 | 2 on 0: network"]),
    "one pair, one way": Case(3, [fault({1}, {2}, drops=1.0)], ["blocked pair 1 | 2 on 0: network"]),
    "one pair, both ways": Case(3, between({1}, {2}), ["blocked split 1 | 2 on 0: network"]),
    "partition into 4 and 4": Case(
        8, between({1, 2, 3, 4}, {5, 6, 7, 8}), ["blocked split 1+2+3+4 | 5+6+7+8 on 0: network"]
    ),
    "partition into 16 and 16": Case(
        32,
        between(range(1, 17), range(17, 33)),
        [f"blocked split {'+'.join(map(str, range(1, 17)))} | {'+'.join(map(str, range(17, 33)))} on 0: network"],
    ),
    "a group reaches another one way": Case(
        6, [fault({1, 2, 3}, {4, 5, 6}, drops=1.0)], ["blocked one-way 1+2+3 | 4+5+6 on 0: network"]
    ),
    "partition and inbound blocked on one node": Case(
        8,
        [*between({1, 2, 3, 4}, {5, 6, 7, 8}), *into(8)],
        ["blocked split 1+2+3+4 | 5+6+7+8 on 0: network", "blocked into 8 on 0: unknown"],
    ),
    "the sender's own filter": Case(
        3, [fault({2}, error=SendError.FILTERED)], ["blocked out-of 2 on 0: host-firewall"]
    ),
    "no route": Case(3, [fault({2}, error=SendError.NETWORK_UNREACHABLE)], ["no-route out-of 2 on 0: route"]),
    "the receiver rejects": Case(
        3, [fault(None, {2}, error=SendError.REFUSED, by="10.0.0.2")], ["rejected into 2 on 0: host-firewall"]
    ),
    "a router rejects": Case(
        4,
        [fault({1, 2}, {3, 4}, error=SendError.ADMINISTRATIVELY, by="10.9.9.9")],
        ["rejected one-way 1+2 | 3+4 on 0: network"],
    ),
    "wrong source address": Case(3, [fault({2}, source="10.9.0.2")], ["source out-of 2 on 0: route"]),
    "80 % lost": Case(3, [fault(drops=0.8)], ["loss link 1+2+3 on 0: network"]),
    "10 % lost": Case(3, [fault(drops=0.1)], ["loss link 1+2+3 on 0: network"]),
    "30 % lost into two of three": Case(
        3, into(1, 2, drops=0.3), ["loss into 1 on 0: unknown", "loss into 2 on 0: unknown"]
    ),
    "30 % lost on one pair": Case(4, [fault({1}, {2}, drops=0.3)], ["loss pair 1 | 2 on 0: network"]),
    "inbound blocked on one node in a lossy network": Case(
        4, [*into(4), fault(drops=0.2)], ["blocked into 4 on 0: unknown", "loss link 1+2+3+4 on 0: network"]
    ),
    "large packets into one": Case(3, [fault(None, {1}, size=1400)], ["size into 1 on 0: unknown"]),
    "large packets on the link": Case(4, [fault(size=1450)], ["size link 1+2+3+4 on 0: network"]),
    "50 ms": Case(3, [fault(delay=50)], ["delay link 1+2+3 on 0: network"]),
    "1.2 s at one node": Case(4, [fault({2}, delay=1200)], ["delay node 2 on 0: unknown"]),
    "two sites": Case(
        4,
        [fault({1, 2}, {3, 4}, delay=10), fault({3, 4}, {1, 2}, delay=10)],
        ["delay split 1+2 | 3+4 on 0: network"],
    ),
}


@pytest.mark.parametrize("name", CASES)
def test_each_simulated_network_fault_is_diagnosed_as_one_cause(name: str) -> None:
    case = CASES[name]
    assert diagnose(simulate(case.count, case.faults, links=case.links)) == case.expected


@pytest.mark.parametrize(("count", "share"), [(2, 0.05), (3, 0.02), (4, 0.01), (8, 0.02), (8, 0.05), (16, 0.02)])
def test_uniform_loss_is_attributed_to_link(count: int, share: float) -> None:
    """Some pairs lose more packets by chance, especially in large clusters. No node must be blamed for that."""
    everyone = "+".join(str(node) for node in range(1, count + 1))
    found = {tuple(diagnose(simulate(count, [fault(drops=share)], seed=seed))) for seed in range(20)}
    assert found == {(f"loss link {everyone} on 0: network",)}


@pytest.mark.parametrize(
    ("faults", "expected"),
    [
        (into(2, drops=0.02), ["loss into 2 on 0: unknown"]),
        (
            [*into(1, drops=0.3), *into(2, drops=0.05)],
            ["loss into 1 on 0: unknown", "loss into 2 on 0: unknown"],
        ),
        (
            [*into(2, drops=0.1), fault(drops=0.02)],
            ["loss link 1+2+3+4+5+6+7+8 on 0: network", "loss into 2 on 0: unknown"],
        ),
        (between({1, 2, 3, 4}, {5, 6, 7, 8}, drops=0.02), ["loss split 1+2+3+4 | 5+6+7+8 on 0: network"]),
    ],
)
def test_low_packet_loss_is_attributed_to_the_correct_source(faults: list[SimulatedFault], expected: list[str]) -> None:
    assert {tuple(diagnose(simulate(8, faults, seed=seed))) for seed in range(20)} == {tuple(expected)}


@pytest.mark.parametrize("state", [EndState.LATE, EndState.FAILED, EndState.PORT_TAKEN])
def test_node_that_did_not_take_part_in_the_probe_is_not_blamed(state: EndState) -> None:
    assert diagnose(simulate(3, states={2: state}, links=2)) == []
    assert diagnose(simulate(4, into(1), states={2: state})) == ["blocked into 1 on 0: unknown"]


def filtering(*nodes: int, rules: str, policy: str = "accept") -> dict[str, NodeFacts]:
    """Return facts for nodes with these inbound nftables rules."""
    text = f"table inet filter {{\nchain c {{\ntype filter hook input priority 0; policy {policy};\n{rules}\n}}\n}}"
    return {f"node{n}": facts(f"node{n}", firewalls=(Firewall("nftables", True, text),)) for n in nodes}


@pytest.mark.parametrize(
    ("rules", "policy", "owner"),
    [
        ("udp dport 5405 drop", "accept", "host-firewall"),
        ("tcp dport 22 accept", "drop", "host-firewall"),
        ("udp dport 5406 drop", "accept", "unknown"),
        ("ct state established accept", "drop", "unknown"),  # both nodes' packets count as replies
    ],
)
def test_firewall_is_blamed_only_if_it_can_drop_the_packets(rules: str, policy: str, owner: str) -> None:
    found = diagnose(simulate(3, into(2)), filtering(2, rules=rules, policy=policy))
    assert found == [f"blocked into 2 on 0: {owner}"]


def test_rule_with_an_unknown_set_is_a_likely_cause_and_never_a_certain_one() -> None:
    (cause,) = find_causes(simulate(3, into(2)), filtering(2, rules="ip saddr @banned drop"))
    assert (cause.owner.value, cause.is_certain) == ("host-firewall", False)


def test_fully_blocked_link_is_attributed_to_the_firewall_of_each_node() -> None:
    expected = [f"blocked into {node} on 0: host-firewall" for node in (1, 2, 3)]
    assert diagnose(simulate(3, into(1, 2, 3)), filtering(1, 2, 3, rules="udp dport 5405 drop")) == expected


def test_firewall_rule_blocking_one_sender_is_attributed_to_the_receiver() -> None:
    seen = simulate(3, [fault({1}, {2}, drops=1.0)])
    (cause,) = find_causes(seen, filtering(2, rules="ip saddr 10.0.0.1 udp dport 5405 counter packets 0 bytes 0 drop"))
    assert cause.rule is not None
    assert cause.rule.text == "ip saddr 10.0.0.1 udp dport 5405 counter drop"
    assert (summarize(cause), cause.node, cause.direction) == ("blocked pair 1 | 2 on 0: host-firewall", "node2", "in")


def test_rejection_is_attributed_to_rejecting_node() -> None:
    refused = fault({1}, {2}, error=SendError.REFUSED)
    (cause,) = find_causes(simulate(3, [refused]), {})
    assert (cause.node, cause.direction, cause.rule) == ("node2", "in", None)
    (cause,) = find_causes(simulate(3, [fault({1}, {2}, error=SendError.ADMINISTRATIVELY, by="10.0.0.2")]), {})
    assert (cause.node, cause.direction) == ("node2", "in")


def test_packets_rejected_on_both_links_give_one_cause() -> None:
    """The node rejects from a different address on each link."""
    on_each = [
        fault(None, {2}, error=SendError.ADMINISTRATIVELY, by=f"10.{link}.0.2", links=(link,)) for link in (0, 1)
    ]
    assert diagnose(simulate(3, on_each, links=2)) == ["rejected into 2 on 0,1: host-firewall"]


def test_packets_rejected_by_a_node_acting_as_a_router_are_attributed_to_that_node() -> None:
    forwarded = [fault({1}, {2, 4}, error=SendError.HOST_UNREACHABLE, by="10.0.0.3")]
    causes = find_causes(simulate(4, forwarded), {})
    assert {cause.node for cause in causes} == {"node3"}
    assert {cell for cause in causes for cell in cause.region.cells([f"node{n}" for n in range(1, 5)])} == {
        ("node1", "node2"),
        ("node1", "node4"),
    }


def test_rejection_in_both_directions_gives_two_causes() -> None:
    both = [fault({1}, {3}, error=SendError.HOST_UNREACHABLE, by="10.0.0.3")]
    both += [fault({3}, {2}, error=SendError.ADMINISTRATIVELY, by="10.0.0.3")]
    causes = find_causes(simulate(4, both), {})
    assert sorted((cause.node, cause.direction) for cause in causes) == [("node3", "in"), ("node3", "out")]


def test_ambiguous_diagnosis_includes_the_alternative_cause() -> None:
    """node1 reaches no other node and node3 does not reach node2. Blocked input on node2 would look similar."""
    seen = simulate(3, [*out_of(1), fault({3}, {2}, drops=1.0)])
    causes = find_causes(seen, {})
    assert len(causes) == 2
    assert any(cause.instead for cause in causes)


NUMBERS = st.integers(3, 9)


@given(count=NUMBERS, seed=st.integers(0, 1 << 30))
def test_healthy_node_is_never_blamed(count: int, seed: int) -> None:
    """With up to two faulty nodes, certain causes refer only to those nodes."""
    rng = random.Random(seed)
    faulty = rng.sample(range(1, count + 1), rng.randint(0, min(2, count - 2)))
    faults = [
        injected for node in faulty for injected in rng.choice([into(node), out_of(node), [*into(node), *out_of(node)]])
    ]
    causes = find_causes(simulate(count, faults, seed=seed), {})
    certain = {cause.node for cause in causes if not cause.instead}
    assert certain <= {f"node{node}" for node in faulty} | {None}
    assert len(causes) <= len(faulty)


@given(seed=st.integers(0, 1 << 30), count=st.integers(2, 7), links=st.integers(1, 2))
def test_diagnosed_causes_cover_exactly_the_blocked_node_pairs(seed: int, count: int, links: int) -> None:
    """For random pair failures, the causes cover every blocked pair and no working pair."""
    rng = random.Random(seed)
    share = rng.random()
    faults = [
        fault({sender}, {receiver}, drops=1.0, links=(link,))
        for link in range(links)
        for sender in range(1, count + 1)
        for receiver in range(1, count + 1)
        if sender != receiver and rng.random() < share
    ]
    seen = simulate(count, faults, links=links)
    causes = find_causes(seen, {})
    names = [f"node{node}" for node in range(1, count + 1)]
    for path in seen.paths:
        blocked = {(pair.sender, pair.receiver) for pair in seen.pairs if pair.link == path.link and not pair.arrived}
        covered = {
            cell for cause in causes if (path.link, path.port) in cause.paths for cell in cause.region.cells(names)
        }
        assert covered == blocked
