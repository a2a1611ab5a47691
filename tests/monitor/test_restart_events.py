"""A clean restart emits "left" and "joined", regardless of the delay and order of the nodes' reports."""

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

import pytest

from corotui.cluster.finding import Severity
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.events.tracker import ChangeTracker
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import LinkView, NodeView, Ring, RingEvent
from tests.support.changing_rings import outlines

Timeline = list[tuple[float, NodeView]]
"""Views, each with the time at which it takes effect or arrives."""
SIZES = (2, 3, 5)


@dataclass(frozen=True)
class Cluster:
    names: tuple[str, ...]

    @classmethod
    def of(cls, size: int) -> Cluster:
        return cls(tuple(f"node{number}" for number in range(1, size + 1)))

    @property
    def expected(self) -> ExpectedRing:
        return ExpectedRing(self.names, dict(enumerate(self.names, 1)))

    def without(self, name: str) -> tuple[str, ...]:
        return tuple(other for other in self.names if other != name)

    def view(self, name: str, members: Sequence[str], sequence: int, rings: int, rejoined: str = "") -> NodeView:
        needed = len(self.names) // 2 + 1
        return NodeView(
            name,
            reachable=True,
            taken_at=1.0,
            running=True,
            node_id=int(name[-1]),
            ring_id=f"{members[0][-1]}.{sequence:x}",
            quorate=len(members) >= needed,
            members=tuple(members),
            links=tuple(LinkView(0, peer, peer in members, down_count=0) for peer in self.without(name)),
            votes=1,
            expected_votes=len(self.names),
            total_votes=len(members),
            quorum=needed,
            token_losses=0,
            rings_formed=rings,
            join_counts=tuple(2 if member == rejoined else 1 for member in members),
        )

    def healthy(self, rings: int = 2) -> dict[str, NodeView]:
        return {name: self.view(name, self.names, 9, rings) for name in self.names}

    def ring(self, views: Mapping[str, NodeView]) -> Ring:
        return merge_views(tuple(views.values()), self.expected)


def restart(cluster: Cluster, restarted: str, rings: int, rng: random.Random) -> dict[str, Timeline]:
    """Return the states that each node passes through. `rings` is each daemon's membership count before the restart."""
    started = 10 + rng.uniform(0.1, 3)
    joined = started + rng.uniform(0.1, 2)
    rest = cluster.without(restarted)
    timelines = {
        name: [
            (10.0, cluster.view(name, rest, 13, rings + 1)),
            (joined, cluster.view(name, cluster.names, 18, rings + 2, rejoined=restarted)),
        ]
        for name in rest
    }
    timelines[restarted] = [
        (10.0, NodeView(restarted, reachable=True, taken_at=1.0)),
        (started, cluster.view(restarted, [restarted], 14, 1)),
        (joined, cluster.view(restarted, cluster.names, 18, 2)),
    ]
    return timelines


def arrivals(timelines: Mapping[str, Timeline], rng: random.Random) -> Timeline:
    """Return the views as a watch receives them: delayed, ordered only per node, and with some states missing."""
    arrived: Timeline = []
    for timeline in timelines.values():
        delay = rng.choice((0.05, 1.0, 8.0))
        latest = 0.0
        for since, view in timeline:
            if view is timeline[-1][1] or rng.random() < 0.6:
                latest = max(latest + 0.01, since + rng.uniform(0, delay))
                arrived.append((latest, view))
    return sorted(arrived, key=lambda arrival: arrival[0])


def watch(cluster: Cluster, first: Mapping[str, NodeView], arrived: Timeline) -> list[RingEvent]:
    views = dict(first)
    tracker = ChangeTracker(patient=True)
    events = list(tracker.update(cluster.ring(views), 0.0))
    ends = [at for at, _ in arrived[1:]] + [arrived[-1][0] + 30]
    for (at, view), end in zip(arrived, ends, strict=True):
        views[view.name] = view
        ring = cluster.ring(views)
        for moment in (at, at + 0.8, at + 3.1, at + 15, at + 29):
            if moment < end:
                events += tracker.update(ring, moment)
    return events


def left_and_joined(cluster: Cluster, name: str) -> list[str]:
    if len(cluster.names) == 2:
        return [f"node-left {name} quorum-lost", f"node-joined {name} quorum-regained"]
    return [f"node-left {name}", f"node-joined {name}"]


@pytest.mark.parametrize("size", SIZES)
def test_watch_reports_restart_as_leave_and_join(size: int) -> None:
    cluster = Cluster.of(size)
    for seed in range(120):
        rng = random.Random(seed)
        restarted = rng.choice(cluster.names)
        rings = rng.choice((2, 3, 9))
        events = watch(cluster, cluster.healthy(rings), arrivals(restart(cluster, restarted, rings, rng), rng))
        assert outlines(events) == left_and_joined(cluster, restarted), f"seed {seed}"


def test_restart_without_membership_counters_is_not_a_split() -> None:
    cluster = Cluster.of(3)

    def without_counters(view: NodeView) -> NodeView:
        return replace(view, rings_formed=None, join_counts=())

    first = {name: without_counters(view) for name, view in cluster.healthy().items()}
    for seed in range(120):
        rng = random.Random(seed)
        arrived = arrivals(restart(cluster, rng.choice(cluster.names), 2, rng), rng)
        events = watch(cluster, first, [(at, without_counters(view)) for at, view in arrived])
        kinds = [event.kind for event in events]
        # If no report shows the node missing, only the new ring ID is known.
        assert kinds in ([EventKind.NODE_LEFT, EventKind.NODE_JOINED], [EventKind.MEMBERSHIP_REFORMED]), f"seed {seed}"


@pytest.mark.parametrize("size", [3, 5])
def test_partition_is_never_reported_as_a_clean_stop(size: int) -> None:
    cluster = Cluster.of(size)
    for seed in range(40):
        rng = random.Random(seed)
        alone = rng.choice(cluster.names)
        rest = cluster.without(alone)
        views = [*(cluster.view(name, rest, 13, 3) for name in rest), cluster.view(alone, [alone], 13, 3)]
        timelines = {view.name: [(10.0, replace(view, token_losses=1))] for view in views}
        (event,) = watch(cluster, cluster.healthy(), arrivals(timelines, rng))
        assert (event.node, event.severity) == (alone, Severity.WARNING), f"seed {seed}"
        assert event.kind in (EventKind.CLUSTER_SPLIT, EventKind.NODE_LOST)


def test_partition_is_reported_as_split_even_if_token_loss_counter_did_not_increase() -> None:
    cluster = Cluster.of(3)
    rest = cluster.without("node3")
    views = [cluster.view("node3", ["node3"], 13, 3), *(cluster.view(name, rest, 13, 3) for name in rest)]
    assert outlines(watch(cluster, cluster.healthy(), [(10.0, view) for view in views])) == ["cluster-split node3"]


def test_quick_restart_after_a_kill_is_a_warning() -> None:
    """The new daemon rejoins before the token times out, so the other nodes form only one membership."""
    cluster = Cluster.of(3)
    views = [cluster.view(name, cluster.names, 18, 3, rejoined="node3") for name in cluster.without("node3")]
    views.append(cluster.view("node3", cluster.names, 18, 2))
    (event,) = watch(cluster, cluster.healthy(), [(10.0, view) for view in views])
    assert (event.kind, event.severity) == (EventKind.MEMBERSHIP_REFORMED, Severity.WARNING)


def test_daemon_that_stops_during_a_query_without_counters_has_not_split_off() -> None:
    cluster = Cluster.of(3)
    first = {name: replace(view, token_losses=None, rings_formed=None) for name, view in cluster.healthy().items()}
    # The map was still read, but the tool that reports the ring ID no longer got an answer.
    arrived = [(10.0, replace(first["node3"], ring_id="", quorate=False))]
    rest = cluster.without("node3")
    arrived += [(10.1, replace(first[name], ring_id="1.d", members=rest, total_votes=2)) for name in rest]
    assert outlines(watch(cluster, first, arrived)) == ["node-left node3"]
