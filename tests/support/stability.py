"""Cluster states with a past: from the journals of a recorded series of faults, or generated for a whole week."""

import json
import lzma
import random
from dataclasses import replace
from functools import cache
from pathlib import Path

from corotui.monitor.model import LinkView, Ring
from corotui.monitor.stability.assessment import assess
from corotui.monitor.stability.readings import READING_INTERVAL
from corotui.monitor.stability.ring_log import parse_ring_log
from corotui.past.periods import Period
from corotui.past.ring.model import (
    WEEK,
    Disturbance,
    DisturbanceCause,
    DisturbanceKind,
    NodeLoad,
    RingPast,
    RingReading,
    ServiceTransition,
)
from corotui.past.ring.node_log import NodeLog

RECORDINGS = Path(__file__).parent.parent / "fixtures/stability"
TIMERS = {
    "runtime.config.totem.token": "3650",
    "runtime.config.totem.token_warning": "75",
    "runtime.config.totem.hold": "685",
    "runtime.config.totem.interface.0.knet_ping_timeout": "1825",
    "runtime.config.totem.interface.0.knet_ping_interval": "912",
}
"""What corosync 3.1.9 reports for three nodes with the default settings."""


@cache
def series() -> dict:
    """Return what `python -m tests.bench.ring_stability --only series --record FILE` has saved."""
    return json.loads(lzma.decompress((RECORDINGS / "series.json.xz").read_bytes()))


def node_log(node: str, lines: str, now: float, *, ahead: float = 0.0, end: str = "complete") -> NodeLog | None:
    """Return the log of the last hour of a node that has been up for a day."""
    text = f"first {now - 86400:.6f} {node} systemd[1]: Started.\n{lines}\n{end}\nclock {now + ahead:.6f} 86400.0\n"
    return parse_ring_log(node, text, 3600.0, now, now)


def with_timers(ring: Ring) -> Ring:
    """Return the cluster with the timers and the link counters of knet."""
    views = []
    for view in ring.nodes:
        links = view.links or (LinkView(0, peer, True) for peer in view.members if peer != view.name)
        counted = tuple(replace(link, down_count=link.down_count or 0) for link in links)
        views.append(replace(view, links=counted, settings={**view.settings, **TIMERS}))
    return replace(ring, nodes=tuple(views))


def with_past(ring: Ring, now: float, *disturbances: Disturbance, past: RingPast | None = None) -> Ring:
    """Return the cluster with these disturbances in an hour that was observed on all nodes."""
    observed = {view.name: (Period(now - 3600, now),) for view in ring.nodes}
    ring = with_timers(ring)
    return replace(ring, stability=assess(ring, {}, past or RingPast(disturbances, observed, timeout=3.65), now))


def paused(node: str, at: float, seconds: float = 4.2) -> tuple[Disturbance, Disturbance]:
    """Return a pause, and the token loss that it causes."""
    return (
        Disturbance(DisturbanceKind.PAUSE, at, seconds, (node,)),
        Disturbance(DisturbanceKind.TOKEN_LOST, at + 3.65, seconds + 1.5, (node,), cause=DisturbanceCause.PAUSE),
    )


def failed_link(node: str, link: int, at: float, seconds: float | None) -> Disturbance:
    return Disturbance(DisturbanceKind.LINK_FAILURE, at, seconds, (node,), link, DisturbanceCause.NETWORK)


def generated_past(nodes: tuple[str, ...], now: float, span: float = WEEK, faults: int = 500) -> RingPast:
    """Return a seeded past that was monitored throughout, with a service that has moved after some pauses."""
    chance = random.Random(1)
    disturbances = []
    services = [ServiceTransition(now - span, "pgsql", "up", nodes[0])]
    for number, at in enumerate(sorted(chance.uniform(now - span, now - 200) for _ in range(faults))):
        node = chance.choice(nodes)
        disturbances += paused(node, at) if number % 2 else [failed_link(node, 0, at, chance.uniform(5, 150))]
        if number % 4 == 1:
            services += [ServiceTransition(at, "pgsql", "down"), ServiceTransition(at + 30, "pgsql", "up", node)]
    loads = dict.fromkeys(nodes, NodeLoad(0.6, 0, 2, 0, 1))
    readings = tuple(
        RingReading(now - span + number * READING_INTERVAL, chance.uniform(0.1, 0.7), chance.randint(200, 500), loads)
        for number in range(int(span / READING_INTERVAL))
    )
    observed = dict.fromkeys(nodes, (Period(now - span, now),))
    ordered = tuple(sorted(disturbances, key=lambda item: item.at))
    return RingPast(ordered, observed, readings, tuple(sorted(services, key=lambda item: item.at)), timeout=3.65)
