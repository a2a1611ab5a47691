"""Simulate a probe's observations for a given set of network faults."""

import random
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from ipaddress import ip_address

from corotui.setup.network.model import Endpoint
from corotui.setup.network.probing.observations import (
    EndObservation,
    EndState,
    Observations,
    PairObservation,
    ProbePath,
    ProbeTool,
    RoundTrips,
    SendError,
)

SENT = 300
"""Packets sent from each node to each peer."""


@dataclass(frozen=True)
class SimulatedFault:
    """A simulated network fault."""

    senders: frozenset[int] | None = None
    """Numbers of the affected senders, starting at 1. None means all."""
    receivers: frozenset[int] | None = None
    """Numbers of the affected receivers. None means all."""
    links: tuple[int, ...] | None = None
    """The affected links. None means all."""
    drops: float = 0.0
    """Fraction of packets lost."""
    delay: float = 0.0
    """Added delay in ms."""
    size: int = 9000
    """Size in bytes of the largest packet that arrives."""
    error: SendError = SendError.NONE
    """The error that the sender's kernel reports."""
    by: str = ""
    """Address of the rejecting host."""
    source: str = ""
    """The source address that the packets arrive with."""

    def affects(self, sender: int, receiver: int, link: int) -> bool:
        """Return True if the fault applies to these packets."""
        return (
            (self.senders is None or sender in self.senders)
            and (self.receivers is None or receiver in self.receivers)
            and (self.links is None or link in self.links)
        )


def into(*nodes: int, drops: float = 1.0, links: tuple[int, ...] | None = None) -> list[SimulatedFault]:
    """Return faults that drop the incoming packets of each node."""
    return [SimulatedFault(receivers=frozenset({node}), drops=drops, links=links) for node in nodes]


def out_of(*nodes: int, drops: float = 1.0, links: tuple[int, ...] | None = None) -> list[SimulatedFault]:
    """Return faults that drop the outgoing packets of each node."""
    return [SimulatedFault(senders=frozenset({node}), drops=drops, links=links) for node in nodes]


def between(one: Iterable[int], other: Iterable[int], drops: float = 1.0) -> list[SimulatedFault]:
    """Return faults that drop packets between two groups in both directions."""
    groups = frozenset(one), frozenset(other)
    return [SimulatedFault(*direction, drops=drops) for direction in (groups, groups[::-1])]


def simulate(
    count: int,
    faults: Sequence[SimulatedFault] = (),
    *,
    links: int = 1,
    states: dict[int, EndState] | None = None,
    seed: int = 0,
) -> Observations:
    """Return the observations of `count` nodes. `states` overrides the endpoint state by node number."""
    rng = random.Random(seed)
    nodes = range(1, count + 1)
    state = {node: (states or {}).get(node, EndState.BOUND) for node in nodes}
    paths = tuple(
        ProbePath(
            link,
            5405 + link,
            5405 + link,
            tuple(Endpoint(f"node{node}", f"eth{link}", ip_address(f"10.{link}.0.{node}"), 1500) for node in nodes),
        )
        for link in range(links)
    )
    pairs = [
        _pair(sender, receiver, link, [fault for fault in faults if fault.affects(sender, receiver, link)], rng)
        for link in range(links)
        for sender in nodes
        for receiver in nodes
        if sender != receiver and {state[sender], state[receiver]} == {EndState.BOUND}
    ]
    return Observations(
        paths,
        tuple(
            EndObservation(f"node{node}", path.link, path.port, state[node], ProbeTool.PYTHON, interface_up=True)
            for path in paths
            for node in nodes
        ),
        tuple(_with_round_trips(pairs, faults)),
    )


def _pair(
    sender: int, receiver: int, link: int, faults: Sequence[SimulatedFault], rng: random.Random
) -> PairObservation:
    error = next((fault.error for fault in faults if fault.error), SendError.NONE)
    sent = 0 if error is SendError.FILTERED else SENT
    passing = 1.0
    for fault in faults:
        passing *= 1 - fault.drops
    arrived = sum(rng.random() < passing for _ in range(sent)) if not error else 0
    return PairObservation(
        f"node{sender}",
        f"node{receiver}",
        link,
        5405 + link,
        sent,
        arrived,
        largest=min([1500, *(fault.size for fault in faults)]) if arrived else None,
        wanted=1500,
        error=error,
        rejected_by=next((fault.by for fault in faults if fault.by), ""),
        source=next((fault.source for fault in faults if fault.source), ""),
    )


def _with_round_trips(pairs: Sequence[PairObservation], faults: Sequence[SimulatedFault]) -> Iterable[PairObservation]:
    """Add round-trip times to the pairs that are connected in both directions."""
    by_cell = {(pair.link, pair.sender, pair.receiver): pair for pair in pairs}
    for pair in pairs:
        back = by_cell[pair.link, pair.receiver, pair.sender]
        if not pair.arrived or not back.arrived:
            yield pair
            continue
        directions = [
            (int(one[4:]), int(other[4:]))
            for one, other in ((pair.sender, pair.receiver), (pair.receiver, pair.sender))
        ]
        delay = 0.2 + sum(
            fault.delay for direction in directions for fault in faults if fault.affects(*direction, pair.link)
        )
        yield replace(pair, milliseconds=RoundTrips(delay, delay * 1.1, delay * 2, 0.1))
