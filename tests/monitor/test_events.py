"""Event detection from successive states of the membership, the links and their metrics."""

import random
from collections.abc import Callable, Mapping
from dataclasses import replace
from itertools import pairwise
from typing import Any

import pytest

from corotui.cluster.finding import Severity
from corotui.monitor.events.kinds import EventCause, EventFields, EventKind, LinkScope
from corotui.monitor.events.tracker import ChangeTracker
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import DeviceView, LinkView, NodeView, Ring, RingEvent
from corotui.past.ring.model import FlappingLink, Stability
from tests.support.changing_rings import (
    EXPECTED,
    GONE,
    REST,
    TIMERS,
    between,
    healthy_ring,
    linked,
    outline,
    outlines,
    ring,
    without_node3,
)
from tests.support.ring_outputs import node_view

CUT = (0, "node3"), (1, "node3")
"""Both links to node3."""
LOST = {"members": REST, "ring_id": "1.d", "token_losses": 1}
"""The view of the other nodes after they have lost node3."""
BACK = {"ring_id": "1.11", "token_losses": 1}


def all_nodes(**changes: Any) -> Ring:
    """Return a state in which all nodes report the same view."""
    return ring(*(linked(name, **changes) for name in EXPECTED))


def with_node3(third: NodeView, *down: tuple[int, str], **changes: Any) -> Ring:
    """Return a state with this view of node3, in which the other two nodes report the same view."""
    return ring(*(linked(name, *down, **changes) for name in REST), third)


HEALTHY = all_nodes()
LINK_DOWN = with_node3(linked("node3", (1, "node1"), (1, "node2")), (1, "node3"))


def watched(*seen: tuple[float, Ring]) -> list[RingEvent]:
    """Return the events of a watch that polls often and sees each state from the given second on."""
    changes = ChangeTracker(patient=True)
    events: list[RingEvent] = []
    for (at, state), (until, _) in pairwise((*seen, (seen[-1][0] + 60, None))):
        while at < until:
            events += changes.update(state, at)
            at = round(at + 0.1, 1)
    return events


def test_unchanged_state_emits_no_event() -> None:
    assert between(healthy_ring(), healthy_ring()) == ()
    assert watched((0, healthy_ring())) == []


def test_clean_stop_emits_node_left() -> None:
    (event,) = between(healthy_ring(), without_node3(GONE, token_losses=0))
    assert (event.kind, event.node) == (EventKind.NODE_LEFT, "node3")
    assert event.fields == EventFields(nodes=("node3",), members=REST, member_count=2, quorate=True)


def test_token_loss_emits_node_lost() -> None:
    (event,) = between(healthy_ring(), without_node3(GONE))
    assert (outline(event), event.severity) == ("node-lost node3", Severity.WARNING)


def test_token_loss_before_membership_change_emits_node_lost() -> None:
    waiting = ring(*(node_view(name, token_losses=1) for name in REST), GONE)
    assert outlines(between(healthy_ring(), waiting, without_node3(GONE)))[-1] == "node-lost node3"


def test_token_loss_in_earlier_membership_does_not_make_clean_stop_count_as_node_loss() -> None:
    reformed = ring(*(node_view(name, ring_id="1.b", token_losses=1) for name in EXPECTED))
    assert outlines(between(healthy_ring(), reformed, without_node3(GONE)))[-1] == "node-left node3"


def test_isolated_running_node_emits_split_then_merge() -> None:
    alone = node_view("node3", ("node3",), ring_id="3.d", quorate=False, down=REST)
    split, merged = between(healthy_ring(), without_node3(alone), healthy_ring())
    assert (split.kind, split.node, split.fields.members) == (EventKind.CLUSTER_SPLIT, "node3", REST)
    assert (merged.kind, merged.node, merged.fields.members) == (EventKind.CLUSTER_MERGED, "node3", EXPECTED)


def test_split_is_reported_as_soon_as_quorate_side_reports_it() -> None:
    lost = {"members": ("node1", "node3"), "ring_id": "1.d", "token_losses": 1}
    cut = (0, "node2"), (1, "node2")
    waiting = ring(linked("node1"), linked("node2", *CUT), linked("node3", *cut))
    after = ring(linked("node1", **lost), linked("node2", *CUT), linked("node3", *cut, **lost))
    events = watched((0, HEALTHY), (10, waiting), (14, after))
    assert outlines(events) == ["cluster-split node2"]
    assert events[0].at <= 15


def test_quorum_loss_is_part_of_the_membership_event() -> None:
    alone = ring(
        node_view("node1", ("node1",), ring_id="1.11", quorate=False, token_losses=1, down=("node2", "node3")),
        *(node_view(name, running=False) for name in ("node2", "node3")),
    )
    lost, back = between(healthy_ring(), alone, healthy_ring())
    assert (outline(lost), lost.severity) == ("node-lost node2 node3 quorum-lost", Severity.ERROR)
    assert (outline(back), back.severity) == ("node-joined node2 node3 quorum-regained", Severity.INFO)


def test_quorum_is_unknown_while_majority_is_unreachable() -> None:
    cut_off = node_view("node3", ("node3",), ring_id="3.d", quorate=False, token_losses=1, down=REST)
    silent = [node_view(name, reachable=False) for name in REST]
    stopped = [node_view(name, running=False) for name in REST]
    unknown, back = between(healthy_ring(), ring(*silent, cut_off), healthy_ring())
    assert (outline(unknown), unknown.severity) == ("node-lost node1 node2 quorum-unknown", Severity.ERROR)
    assert outline(back) == "node-joined node1 node2 quorum-confirmed"
    assert outlines(between(healthy_ring(), ring(*silent, cut_off), ring(*stopped, cut_off)))[-1] == "quorum-lost"


def test_quorum_change_without_membership_change_emits_event() -> None:
    without = ring(*(node_view(name, quorate=False) for name in EXPECTED))
    assert outlines(between(healthy_ring(), without, healthy_ring())) == ["quorum-lost", "quorum-regained"]


def test_all_nodes_unreachable_does_not_emit_quorum_lost() -> None:
    unreachable = ring(*(node_view(name, reachable=False) for name in EXPECTED))
    assert outlines(between(healthy_ring(), unreachable)) == [f"node-unreachable {name}" for name in EXPECTED]
    assert outlines(between(healthy_ring(), unreachable, healthy_ring()))[3:] == [
        f"node-reachable {name}" for name in EXPECTED
    ]


def test_new_ring_id_with_same_members_emits_membership_reformed() -> None:
    reformed = ring(*(node_view(name, ring_id="1.d") for name in EXPECTED))
    assert outlines(between(healthy_ring(), reformed)) == ["membership-reformed"]


def test_hung_daemon_emits_events_when_it_hangs_and_when_it_responds_again() -> None:
    hung = ring(node_view("node1"), node_view("node2"), node_view("node3", hung=True))
    assert outlines(between(healthy_ring(), hung, healthy_ring())) == [
        "corosync-hung node3",
        "corosync-responding node3",
    ]


def test_link_failures_just_before_a_node_is_lost_are_not_reported_separately() -> None:
    stale = linked("node3")
    off = replace(stale, reachable=False)
    events = watched(
        (0, HEALTHY),
        (10, ring(linked("node1", CUT[0]), linked("node2"), stale)),
        (10.2, ring(linked("node1", *CUT), linked("node2"), stale)),
        (10.6, with_node3(stale, *CUT)),
        (13, ring(linked("node1", *CUT, **LOST), linked("node2", *CUT), stale)),
        (13.1, with_node3(stale, *CUT, **LOST)),
        (25, with_node3(off, *CUT, **LOST)),
        (40, with_node3(GONE, *CUT, **LOST)),
        (50, with_node3(GONE, (1, "node3"), **BACK)),
        (51, all_nodes(**BACK)),
    )
    assert outlines(events) == ["node-lost node3", "node-joined node3"]
    assert events[0].at <= 13.1


def test_redundant_link_failure_seen_by_several_nodes_emits_one_event() -> None:
    down = (1, "node3")
    first = ring(linked("node1", down), linked("node2"), linked("node3"))
    events = watched((0, HEALTHY), (10, first), (10.3, LINK_DOWN), (20, first), (20.2, HEALTHY))
    assert outlines(events) == ["link-down 1 node3", "link-up 1 node3"]
    assert events[0].at <= 11.2


def test_outdated_membership_reported_by_a_node_does_not_emit_rejoin_event_for_lost_node() -> None:
    old = linked("node2", *CUT, is_outdated=True)
    events = watched(
        (0, HEALTHY),
        (10, ring(linked("node1", *CUT, **LOST), replace(old, hung=True), GONE)),
        (14, ring(linked("node1", *CUT, **LOST), old, GONE)),
        (15, with_node3(GONE, *CUT, **LOST)),
    )
    assert outlines(events) == ["node-lost node3"]


def test_side_with_quorum_is_followed_although_its_count_of_memberships_was_read_too_early() -> None:
    whole = ring(*(replace(node_view(name), rings_formed=2) for name in EXPECTED))
    kept = [replace(node_view(name, REST, ring_id="1.d", token_losses=1), rings_formed=2) for name in REST]
    alone = replace(node_view("node3", ("node3",), ring_id="3.d", token_losses=1), quorate=False, rings_formed=3)
    assert outlines(between(whole, ring(*kept, alone))) == ["cluster-split node3"]


def test_link_failure_between_all_nodes_emits_one_event() -> None:
    ends = [(1, 3), (3, 1), (2, 3), (3, 2), (1, 2), (2, 1)]  # after the fourth, only node3 appears to be affected
    seen = [(0.0, HEALTHY)]
    for number in range(1, len(ends) + 1):
        lost = {name: [(1, f"node{peer}") for own, peer in ends[:number] if name == f"node{own}"] for name in EXPECTED}
        seen.append((10 + 0.05 * number, ring(*(linked(name, *lost[name]) for name in EXPECTED))))
    assert outlines(watched(*seen)) == ["link-down 1"]


@pytest.mark.parametrize("ends", ["node1-node2", "between all nodes"])
def test_link_down_event_shows_whether_one_pair_or_all_nodes_are_affected(ends: str) -> None:
    pairs = [("node1", "node2")] if ends == "node1-node2" else [(a, b) for a in EXPECTED for b in EXPECTED if a != b]
    down = ring(*(linked(name, *((1, peer) for own, peer in pairs if own == name)) for name in EXPECTED))
    (event,) = between(HEALTHY, down)
    scope = LinkScope.PAIR if len(pairs) == 1 else LinkScope.ALL
    nodes = REST if len(pairs) == 1 else ()
    assert (event.kind, event.fields) == (EventKind.LINK_DOWN, EventFields(link=1, scope=scope, nodes=nodes))


def test_link_is_not_called_stable_while_the_header_says_that_it_keeps_failing() -> None:
    failing = Stability(0.0, flapping=(FlappingLink(1, ("node3",), 3, is_ongoing=True),))
    states = [replace(state, stability=failing) for state in (LINK_DOWN, HEALTHY)]
    events = watched((0, HEALTHY), *((10.0 + 2 * turn, states[turn % 2]) for turn in range(10)))
    assert outlines(events)[-1] == "link-flapping 1 node3"


def test_flapping_link_emits_one_event_when_it_flaps_and_one_when_it_is_stable() -> None:
    events = watched((0, HEALTHY), *((10.0 + 2 * turn, (LINK_DOWN, HEALTHY)[turn % 2]) for turn in range(10)))
    assert outlines(events) == [
        "link-down 1 node3",
        "link-up 1 node3",
        "link-flapping 1 node3",
        "link-stable 1 node3",
    ]


def test_node_loss_soon_after_link_failure_is_not_flapping() -> None:
    silent = with_node3(linked("node3"), *CUT)
    gone = with_node3(linked("node3"), *CUT, **LOST)
    events = watched((0, HEALTHY), (10, LINK_DOWN), (15, HEALTHY), (20, silent), (23, gone))
    assert outlines(events) == ["link-down 1 node3", "link-up 1 node3", "node-lost node3"]


def test_scheduling_pause_is_reported_instead_of_the_new_membership_that_it_caused() -> None:
    paused = linked("node2", ring_id="1.d", last_pause=(1797717970309, 1.8))
    reformed = ring(linked("node1", ring_id="1.d"), paused, linked("node3", ring_id="1.d"))
    events = watched((0, HEALTHY), (10, reformed))
    assert [(outline(event), event.fields.seconds) for event in events] == [("corosync-paused node2", 1.8)]


def test_scheduling_pause_that_caused_node_loss_is_not_reported_after_node_rejoins() -> None:
    pause = (1797743791150, 15.2)
    events = watched(
        (0, HEALTHY),
        (10, with_node3(linked("node3", hung=True), *CUT, **LOST)),
        (25, with_node3(linked("node3"), **LOST)),
        (26, with_node3(linked("node3"), **BACK)),
        (33, with_node3(linked("node3", last_pause=pause, **BACK), **BACK)),
    )
    assert outlines(events) == ["node-lost node3", "node-joined node3"]


def test_node_that_rejoins_before_its_sshd_starts_is_not_reported_as_unreachable() -> None:
    away = linked("node3", reachable=False, error="10.77.2.3 refuses connections on port 22")
    events = watched(
        (0, HEALTHY),
        (10, with_node3(away, *CUT, **LOST)),
        (30, with_node3(away, **BACK)),
        (42, all_nodes(**BACK)),
    )
    assert outlines(events) == ["node-lost node3", "node-joined node3"]


def test_node_that_stays_unreachable_after_rejoin_is_reported() -> None:
    away = linked("node3", reachable=False)
    events = watched(
        (0, HEALTHY),
        (10, with_node3(away, *CUT, **LOST)),
        (30, with_node3(away, **BACK)),
    )
    assert outlines(events) == ["node-lost node3", "node-joined node3", "node-unreachable node3"]


def pair(node1_connected: bool, node2_connected: bool, *, ring_id: str = "") -> Ring:
    """Return the state of two nodes: one membership with `ring_id`, or else two quorate partitions."""
    views = []
    for number, name, peer, connected in (
        (1, "node1", "node2", node1_connected),
        (2, "node2", "node1", node2_connected),
    ):
        members = ("node1", "node2") if ring_id else (name,)
        view = node_view(name, members, ring_id=ring_id or f"{number}.d", token_losses=int(ring_id != "1.9"))
        views.append(replace(view, links=(LinkView(0, peer, connected, down_count=0),), settings=TIMERS))
    return merge_views(views, ExpectedRing(("node1", "node2")))


def test_two_node_split_emits_one_event() -> None:
    healthy = pair(True, True, ring_id="1.9")
    cut = pair(False, False, ring_id="1.9")
    split = pair(False, False)
    first = merge_views((cut.nodes[0], split.nodes[1]), ExpectedRing(("node1", "node2")))
    events = watched((0, healthy), (9, cut), (11, first), (11.5, split), (20, pair(True, True, ring_id="1.11")))
    assert outlines(events) == ["cluster-split node2", "cluster-merged node2"]


def test_late_token_just_after_a_reload_emits_no_event() -> None:
    def late(token: str, since: float | None) -> Ring:
        settings = {**TIMERS, "totem.token": token}
        return all_nodes(settings=settings, late_token=since and (since, 1.6))

    reloaded = watched((0, late("1000", None)), (10, late("1500", None)), (12, late("1500", 12.0)))
    assert outlines(reloaded) == ["config-reloaded"]
    assert outlines(watched((0, late("1000", None)), (12, late("1000", 12.0)))) == ["token-late"]


def test_lost_qdevice_vote_is_reported_once_and_brief_loss_is_ignored() -> None:
    def voting(*names: str) -> Ring:
        devices = {
            name: DeviceView(registered=True, alive=True, votes_here=name in names, votes=1) for name in EXPECTED
        }
        return ring(*(linked(name, device=devices[name], votes=1, quorum=2) for name in EXPECTED))

    events = watched(
        (0, voting(*EXPECTED)), (10, voting()), (12, voting("node2")), (30, voting()), (50, voting("node1"))
    )
    assert outlines(events) == ["qdevice-vote-lost", "qdevice-vote-restored"]


def test_reload_emits_one_event_with_changed_settings() -> None:
    before = {"totem.token": "1000", "totem.config_version": "1", "runtime.config.totem.token": "1650"}
    after = {"totem.token": "2000", "totem.config_version": "2", "runtime.config.totem.token": "2650"}
    first = ring(node_view("node1"), *(replace(node_view(name), settings=before) for name in ("node2", "node3")))
    second = ring(replace(node_view("node1"), settings=after), *first.nodes[1:])
    third = ring(*(replace(view, settings=after) for view in first.nodes))
    events = watched(*enumerate((first, second, third)))
    assert [(event.kind, event.fields.changes) for event in events] == [("config-reloaded", ("token 1000 -> 2000",))]


def test_reload_event_lists_removed_node() -> None:
    def nodelist(*ids: int) -> dict[str, str]:
        nodes = [(f"nodelist.node.{place}", number) for place, number in enumerate(ids)]
        return {f"{key}.nodeid": str(n) for key, n in nodes} | {f"{key}.name": f"node{n}" for key, n in nodes}

    rings = [all_nodes(settings=nodelist(*ids)) for ids in ((1, 2, 3), (1, 3))]
    assert [event.fields.changes for event in between(*rings)] == [("node2 removed",)]


def test_daemon_crash_is_reported_as_the_cause() -> None:
    """The daemon may or may not restart before the membership changes."""
    died = ring(node_view("node1"), node_view("node2"), GONE)
    (lost,) = between(healthy_ring(), died, without_node3(GONE))[-1:]
    assert lost.fields.cause is EventCause.COROSYNC_EXITED
    reformed = ring(*(node_view(name, ring_id="1.d") for name in EXPECTED))
    (formed,) = between(healthy_ring(), died, reformed)[-1:]
    assert outline(formed) == "membership-reformed node3"
    alone = node_view("node3", ("node3",), ring_id="3.d", quorate=False, down=REST)
    events = outlines(between(healthy_ring(), died, without_node3(alone)))
    assert "node-lost node3" in events
    assert "cluster-split node3" not in events, "a restarted daemon is not a partition"
    silent = replace(node_view("node3"), reachable=False)
    (lost,) = between(healthy_ring(), without_node3(silent))[-1:]
    assert lost.fields.cause is EventCause.NO_LEAVE_MESSAGE


Metrics = Callable[[float, str, str], tuple[int, int]]
"""A function from time, node and peer to the latency in microseconds and the loss in percent."""


def watched_metrics(
    seconds: int,
    metrics: Metrics = lambda *_: (210, 0),
    retransmits: Callable[[float], int] = lambda at: 0,
    late: Mapping[str, tuple[float, float]] = {},
    clock: Callable[[int], float] = float,
) -> list[tuple[float, str, EventFields]]:
    """Return the events of a watch that samples every 12 seconds. `late` has the late token of each node."""
    changes = ChangeTracker(patient=True)
    events: list[tuple[float, str, EventFields]] = []
    for at in range(0, seconds, 12):
        views: list[NodeView] = []
        for name in EXPECTED:
            links = []
            for peer in EXPECTED:
                if peer != name:
                    latency, loss = metrics(at, name, peer)
                    links.append(LinkView(0, peer, True, latency=latency, loss=loss, down_count=0))
            token = late.get(name)
            view = replace(node_view(name), links=tuple(links), retransmits=retransmits(at), settings=TIMERS)
            views.append(replace(view, late_token=token if token and at >= token[0] else None))
        events += [(at, outline(event), event.fields) for event in changes.update(ring(*views), clock(at))]
    return events


def test_normal_metric_noise_emits_no_event() -> None:
    rng = random.Random(4)

    def noisy(at: float, name: str, peer: str) -> tuple[int, int]:
        busy = 20 if rng.random() < 0.02 else 1  # a short load peak
        return int(rng.lognormvariate(5.3, 0.6)) * busy, rng.choice((0, 0, 0, 0, 0, 4, 4, 8)) * min(busy, 3)

    assert watched_metrics(6 * 3600, noisy, lambda at: int(at / 100) + rng.randrange(3)) == []


def test_sustained_latency_increase_emits_events_at_its_start_and_end() -> None:
    def metrics(at: float, name: str, peer: str) -> tuple[int, int]:
        return (42_000 if 1200 <= at < 2400 and "node3" in (name, peer) else 210), 0

    slow, fast = watched_metrics(3600, metrics)
    assert (slow[1], slow[2].value, slow[2].usual) == ("latency-high 0 node3", 42_000, 210)
    assert fast[1] == "latency-normal 0 node3"
    assert 1200 < slow[0] <= 1260 < 2400 < fast[0] <= 2460


def test_packet_loss_between_two_nodes_emits_event() -> None:
    events = watched_metrics(
        1800, lambda at, name, peer: (210, 15 if at > 900 and {name, peer} == {"node1", "node2"} else 0)
    )
    assert [(text, fields.value, fields.usual) for _, text, fields in events] == [
        ("packet-loss-high 0 node1 node2", 15, 0)
    ]


def test_backward_clock_jump_does_not_delay_metric_event() -> None:
    events = watched_metrics(
        1800,
        lambda at, name, peer: (210, 40 if at >= 996 else 0),
        clock=lambda at: 9000.0 + at - (3600 if at >= 1008 else 0),
    )
    assert [text for at, text, _ in events if at < 1100] == ["packet-loss-high 0"]


def test_constant_high_latency_emits_no_event() -> None:
    assert watched_metrics(3600, lambda at, name, peer: (80_000, 3)) == []


def test_retransmit_storm_emits_one_event_at_its_start_and_one_at_its_end() -> None:
    events = watched_metrics(2400, retransmits=lambda at: int(max(0, min(at, 1500) - 900) * 40))
    assert [text for _, text, _ in events] == ["retransmits-high", "retransmits-normal"]


def test_unexplained_late_token_emits_one_event() -> None:
    late = {"node1": (600.0, 0.8), "node2": (600.0, 0.9)}
    events = watched_metrics(900, late=late)
    assert [event[1] for event in events] == ["token-late"]


def test_clock_jump_emits_event() -> None:
    jumped = with_node3(linked("node3", clock_jump=(50.0, -3600.0)))
    (event,) = watched((0, HEALTHY), (1, jumped))
    assert (outline(event), event.fields.seconds) == ("clock-changed node3", -3600)


def test_incomplete_cmap_output_is_not_reported_as_a_reload() -> None:
    complete = {"totem.version": "2", "totem.token": "1000", "quorum.provider": "corosync_votequorum"}
    partial = {"quorum.provider": "corosync_votequorum"}
    assert watched(*enumerate(all_nodes(settings=settings) for settings in (complete, partial, complete))) == []


def test_node_that_starts_alone_has_not_left_when_the_others_find_each_other_first() -> None:
    def alone(name: str) -> NodeView:
        return replace(node_view(name, (name,), ring_id=f"{name[-1]}.1b"), quorate=False)

    pair = [node_view(name, ("node2", "node3"), ring_id="2.1f") for name in ("node2", "node3")]
    events = between(ring(*map(alone, EXPECTED)), ring(alone("node1"), *pair))
    assert [event.kind for event in events] == [EventKind.NODE_JOINED]
