"""The events of a time without monitoring follow from the same past that `status` shows."""

import random
from collections import defaultdict

import pytest

from corotui.monitor.events.kinds import EventCause, EventSource
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.history.gap_events import gap_events
from corotui.monitor.membership import merge_views
from corotui.monitor.model import NodeView
from corotui.monitor.stability.assessment import logged_past
from corotui.past.periods import Period
from tests.support.changing_rings import outlines
from tests.support.ring_logs import LOST, NOW, STARTED, STOPPING, formed
from tests.support.stability import node_log

SIZES = [2, 3, 5, 16]
BEGAN = NOW - 1000


class Cluster:
    """Writes the lines of corosync 3 for each node, with clocks that are slightly off."""

    def __init__(self, size: int, seed: int = 0) -> None:
        self.ids = list(range(1, size + 1))
        self.at = BEGAN
        self._rng = random.Random(seed)
        self._offsets = {node: self._rng.uniform(-0.4, 0.4) if seed else 0.0 for node in self.ids}
        self._members = dict.fromkeys(self.ids, frozenset(self.ids))
        self._rings = dict.fromkeys(self.ids, "1.a")
        self._sequence = 10
        self._lines = defaultdict(list)
        self.before = self.ring()

    def wait(self, seconds: float) -> None:
        self.at += seconds

    def log(self, node: int, text: str, program: str = "corosync[7]") -> None:
        self.at += 0.001
        self._lines[node].append(f"{self.at + self._offsets[node]:.6f} node{node} {program}: {text}")

    def form(self, *members: int) -> None:
        self._sequence += 4
        for node in members:
            old = self._members[node]
            joined = "".join(f" {other}" for other in sorted(set(members) - old))
            left = "".join(f" {other}" for other in sorted(old - set(members)))
            self._rings[node] = f"{members[0]}.{self._sequence:x}"
            self.log(node, formed(self._rings[node], (joined and f" joined:{joined}") + (left and f" left:{left}")))
            if self._is_quorate(old) != self._is_quorate(members):
                primary = "primary" if self._is_quorate(members) else "non-primary"
                self.log(node, f"[QUORUM] This node is within the {primary} component and will provide service.")
            self._members[node] = frozenset(members)

    def _is_quorate(self, members) -> bool:
        return 2 * len(members) > len(self.ids)

    def others(self, *nodes: int) -> list[int]:
        return [node for node in self.ids if node not in nodes and self._members[node]]

    def stop(self, node: int) -> None:
        self.log(node, STOPPING)
        self._members[node] = frozenset()
        self.form(*self.others())

    def lose_power(self, *nodes: int) -> None:
        for node in nodes:
            self._members[node] = frozenset()

    def split(self, *sides: list[int]) -> None:
        """A node on no side has died."""
        self.wait(3.65)
        for side in sides:
            for node in side:
                self.log(node, LOST)
        self.wait(4.38)
        for side in sides:
            self.form(*side)

    def start(self, node: int) -> None:
        self.log(node, STARTED)
        self.form(node)
        self.wait(self._rng.uniform(1, 3))

    def ring(self):
        names = {node: f"node{node}" for node in self.ids}
        views = []
        for node, members in self._members.items():
            state = {"quorate": self._is_quorate(members), "ring_id": self._rings[node] if members else ""}
            listed = tuple(names[member] for member in sorted(members))
            views.append(
                NodeView(names[node], True, self.at, running=bool(members), node_id=node, members=listed, **state)
            )
        return merge_views(views, ExpectedRing(tuple(names.values()), names))

    def begin_gap(self) -> None:
        self.wait(5)
        self.before = self.ring()
        self.wait(5)

    def events(self, unread=(), until=NOW):
        read = [node for node in self.ids if node not in unread]
        logs = {f"node{node}": node_log(f"node{node}", "\n".join(self._lines[node]), NOW) for node in read}
        gap = Period(self.before.nodes[0].taken_at - 0.5, until)
        return gap_events(logged_past(self.ring(), logs), self.before, gap)


def left_and_joined(cluster: Cluster, node: int, kind: str) -> list[str]:
    if len(cluster.ids) == 2:
        return [f"{kind} node{node} quorum-lost", f"node-joined node{node} quorum-regained"]
    return [f"{kind} node{node}", f"node-joined node{node}"]


@pytest.mark.parametrize("size", SIZES)
def test_restart_is_one_departure_and_one_join(size: int) -> None:
    for seed in range(20):
        cluster = Cluster(size, seed)
        node = random.Random(seed).choice(cluster.ids)
        cluster.stop(node)
        cluster.wait(2 + seed)
        cluster.start(node)
        cluster.form(*cluster.ids)
        events = cluster.events()
        assert outlines(events) == left_and_joined(cluster, node, "node-left"), f"seed {seed}"
        assert [event.fields.member_count for event in events] == [size - 1, size]
        assert {event.source for event in events} == {EventSource.JOURNAL}


def rebooted(size: int, *, gap_begins_after_loss: bool = False) -> Cluster:
    cluster = Cluster(size)
    cluster.lose_power(2)
    cluster.split(cluster.others())
    if gap_begins_after_loss:
        cluster.begin_gap()
    cluster.wait(30)
    cluster.start(2)
    cluster.form(*cluster.ids)
    return cluster


@pytest.mark.parametrize("unread", [(), (2,)])
@pytest.mark.parametrize("size", SIZES)
def test_reboot_is_one_loss_and_one_join(size: int, unread: tuple[int, ...]) -> None:
    cluster = rebooted(size)
    events = cluster.events(unread)
    assert outlines(events) == left_and_joined(cluster, 2, "node-lost")
    assert events[0].fields.cause is EventCause.NO_LEAVE_MESSAGE


def test_view_of_a_booting_node_is_not_taken_for_that_of_the_cluster() -> None:
    cluster = rebooted(16, gap_begins_after_loss=True)
    assert outlines(cluster.events()) == ["node-joined node2"]
    assert outlines(cluster.events(until=cluster.at - 0.5)) == []
    assert outlines(cluster.events(unread=cluster.others(2))) == ["corosync-started node2"]


def test_crash_is_a_loss_because_corosync_has_exited() -> None:
    cluster = Cluster(3)
    cluster.log(3, "corosync.service: Main process exited, code=killed, status=9/KILL", "systemd[1]")
    cluster.lose_power(3)
    cluster.split([1, 2])
    (event,) = cluster.events()
    assert (outlines([event]), event.fields.cause) == (["node-lost node3"], EventCause.COROSYNC_EXITED)


def test_daemon_that_is_back_before_it_is_missed_has_restarted() -> None:
    cluster = Cluster(3)
    cluster.lose_power(3)
    cluster.start(3)
    cluster.form(1, 2, 3)
    assert outlines(cluster.events()) == ["membership-reformed node3"]


@pytest.mark.parametrize(
    ("sides", "expected"),
    [
        (([1, 2], [3]), ["cluster-split node3", "cluster-merged node3"]),
        (([1], [2, 3]), ["cluster-split node1", "cluster-merged node1"]),
        (([1, 4, 5], [2, 3]), ["cluster-split node2 node3", "cluster-merged node2 node3"]),
        (
            ([1], [2], [3]),
            ["cluster-split node2 node3 quorum-lost", "cluster-merged node2 node3 quorum-regained"],
        ),
        (([1], [2]), ["cluster-split node2 quorum-lost", "cluster-merged node2 quorum-regained"]),
        (([3, 4], [1, 2]), ["cluster-split node3 node4 quorum-lost", "cluster-merged node3 node4 quorum-regained"]),
    ],
)
def test_split_names_one_side(sides: tuple[list[int], ...], expected: list[str]) -> None:
    for seed in range(10):
        cluster = Cluster(sum(map(len, sides)), seed)
        cluster.split(*sides)
        cluster.wait(60)
        cluster.form(*cluster.ids)
        assert outlines(cluster.events()) == expected, f"seed {seed}"


@pytest.mark.parametrize("size", SIZES)
def test_power_cut_of_all_nodes_invents_no_split_and_no_departure(size: int) -> None:
    cluster = Cluster(size)
    cluster.lose_power(*cluster.ids)
    cluster.wait(100)
    for node in cluster.ids:
        cluster.start(node)
        if node > 1:
            cluster.form(*cluster.ids[:node])
    events = cluster.events()
    assert [(event.kind, event.node) for event in events] == [
        ("corosync-started", "node1"),
        *(("node-joined", f"node{node}") for node in cluster.ids[1:]),
    ]
    assert (events[-1].fields.member_count, events[-1].fields.quorate) == (size, True)


def test_stop_of_the_last_node_is_an_event_although_no_peer_has_logged_it() -> None:
    cluster = Cluster(3)
    for node in cluster.ids:
        cluster.stop(node)
        cluster.wait(5)
    assert outlines(cluster.events()) == ["node-left node1", "node-left node2 quorum-lost", "corosync-stopped node3"]


def test_quorum_that_is_lost_without_a_change_of_members_is_an_event() -> None:
    cluster = Cluster(2)
    for primary in ("non-primary", "primary"):
        cluster.wait(20)
        for node in cluster.ids:
            cluster.log(node, f"[QUORUM] This node is within the {primary} component and will provide service.")
    assert outlines(cluster.events()) == ["quorum-lost", "quorum-regained"]


def test_failed_link_is_an_event_unless_it_precedes_the_loss_of_its_node() -> None:
    cluster = Cluster(3)
    for text in ("link: host: 3 link: 1 is down", "rx: host: 3 link: 1 is up", "link: host: 3 link: 0 is down"):
        cluster.wait(60)
        cluster.log(1, f"[KNET  ] {text}")
        cluster.log(2, f"[KNET  ] {text}")
    cluster.lose_power(3)
    cluster.split([1, 2])
    kinds = [(event.kind, event.node) for event in cluster.events()]
    assert kinds[-1] == ("node-lost", "node3")
    assert kinds[:-1] == [("link-down", "node3"), ("link-up", "node3")]
