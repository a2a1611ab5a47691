"""One cause, one event: what the trackers say of rings, links and figures as they are seen one after another."""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from dataclasses import replace
from itertools import pairwise
from typing import Any

import pytest

from corotui.cluster.finding import Severity
from corotui.ring.event_kinds import EventCause, EventFields, EventKind, LinkScope
from corotui.ring.events import ChangeTracker
from corotui.ring.expected import ExpectedRing
from corotui.ring.membership import merge_views
from corotui.ring.model import DeviceView, LinkView, NodeView, Ring, RingEvent
from tests.support.changing_rings import (
    EXPECTED,
    GONE,
    REST,
    TIMERS,
    between,
    linked,
    outline,
    outlines,
    ring,
    whole,
    without_node3,
)
from tests.support.ring_outputs import node_view

CUT = (0, "node3"), (1, "node3")
"""Both links to node3."""
LOST = {"members": REST, "ring_id": "1.d", "token_losses": 1}
"""What the others say once they have lost node3."""
BACK = {"ring_id": "1.11", "token_losses": 1}


def alike(**changes: Any) -> Ring:
    """A ring whose nodes all say the same."""
    return ring(*(linked(name, **changes) for name in EXPECTED))


def beside(third: NodeView, *down: tuple[int, str], **changes: Any) -> Ring:
    """A ring in which the other two nodes say the same."""
    return ring(*(linked(name, *down, **changes) for name in REST), third)


HEALTHY = alike()
LINK_DOWN = beside(linked("node3", (1, "node1"), (1, "node2")), (1, "node3"))


def watched(*seen: tuple[float, Ring]) -> list[RingEvent]:
    """The events of a watch that sees these rings from those seconds on, and looks often."""
    changes = ChangeTracker(patient=True)
    told: list[RingEvent] = []
    for (at, one), (until, _) in pairwise((*seen, (seen[-1][0] + 60, None))):
        while at < until:
            told += changes.update(one, at)
            at = round(at + 0.1, 1)
    return told


def test_nothing_changes_nothing_is_reported() -> None:
    assert between(whole(), whole()) == ()
    assert watched((0, whole())) == []


def test_a_node_that_is_stopped_leaves() -> None:
    (event,) = between(whole(), without_node3(GONE, token_losses=0))
    assert (event.kind, event.node) == (EventKind.NODE_LEFT, "node3")
    assert event.fields == EventFields(nodes=("node3",), members=REST, member_count=2, quorate=True)


def test_a_node_that_falls_silent_vanished() -> None:
    (event,) = between(whole(), without_node3(GONE))
    assert (outline(event), event.severity) == ("node-lost node3", Severity.WARNING)


def test_a_token_lost_before_the_ring_changes_counts() -> None:
    waiting = ring(*(node_view(name, token_losses=1) for name in REST), GONE)
    assert outlines(between(whole(), waiting, without_node3(GONE)))[-1] == "node-lost node3"


def test_a_token_lost_in_an_earlier_ring_does_not_count() -> None:
    anew = ring(*(node_view(name, ring_id="1.b", token_losses=1) for name in EXPECTED))
    assert outlines(between(whole(), anew, without_node3(GONE)))[-1] == "node-left node3"


def test_a_node_that_runs_on_alone_is_a_split_and_its_return_a_merge() -> None:
    alone = node_view("node3", ("node3",), ring_id="3.d", quorate=False, down=REST)
    split, merged = between(whole(), without_node3(alone), whole())
    assert (split.kind, split.node, split.fields.members) == (EventKind.CLUSTER_SPLIT, "node3", REST)
    assert (merged.kind, merged.node, merged.fields.members) == (EventKind.CLUSTER_MERGED, "node3", EXPECTED)


def test_a_split_is_told_as_soon_as_the_side_with_quorum_has_reported_it() -> None:
    lost = {"members": ("node1", "node3"), "ring_id": "1.d", "token_losses": 1}
    cut = (0, "node2"), (1, "node2")
    waiting = ring(linked("node1"), linked("node2", *CUT), linked("node3", *cut))
    after = ring(linked("node1", **lost), linked("node2", *CUT), linked("node3", *cut, **lost))
    told = watched((0, HEALTHY), (10, waiting), (14, after))
    assert outlines(told) == ["cluster-split node2"]
    assert told[0].at <= 15


def test_a_lost_majority_is_part_of_its_cause() -> None:
    alone = ring(
        node_view("node1", ("node1",), ring_id="1.11", quorate=False, token_losses=1, down=("node2", "node3")),
        *(node_view(name, running=False) for name in ("node2", "node3")),
    )
    lost, back = between(whole(), alone, whole())
    assert (outline(lost), lost.severity) == ("node-lost node2 node3 quorum-lost", Severity.ERROR)
    assert (outline(back), back.severity) == ("node-joined node2 node3 quorum-regained", Severity.INFO)


def test_quorum_is_not_lost_while_those_who_may_have_it_are_not_heard() -> None:
    cut_off = node_view("node3", ("node3",), ring_id="3.d", quorate=False, token_losses=1, down=REST)
    silent = [node_view(name, reachable=False) for name in REST]
    stopped = [node_view(name, running=False) for name in REST]
    unknown, back = between(whole(), ring(*silent, cut_off), whole())
    assert (outline(unknown), unknown.severity) == ("node-lost node1 node2 quorum-unknown", Severity.ERROR)
    assert outline(back) == "node-joined node1 node2 quorum-confirmed"
    assert outlines(between(whole(), ring(*silent, cut_off), ring(*stopped, cut_off)))[-1] == "quorum-lost"


def test_quorum_can_change_by_itself() -> None:
    without = ring(*(node_view(name, quorate=False) for name in EXPECTED))
    assert outlines(between(whole(), without, whole())) == ["quorum-lost", "quorum-regained"]


def test_silence_of_all_is_no_loss_of_quorum() -> None:
    nobody = ring(*(node_view(name, reachable=False) for name in EXPECTED))
    assert outlines(between(whole(), nobody)) == [f"node-unreachable {name}" for name in EXPECTED]
    assert outlines(between(whole(), nobody, whole()))[3:] == [f"node-reachable {name}" for name in EXPECTED]


def test_a_ring_that_formed_again_without_a_change_of_members() -> None:
    anew = ring(*(node_view(name, ring_id="1.d") for name in EXPECTED))
    assert outlines(between(whole(), anew)) == ["membership-reformed"]


def test_a_hang_and_its_end() -> None:
    hung = ring(node_view("node1"), node_view("node2"), node_view("node3", hung=True))
    assert outlines(between(whole(), hung, whole())) == ["corosync-hung node3", "corosync-responding node3"]


def test_links_that_go_down_one_after_another_before_the_node_is_lost_are_not_told() -> None:
    stale = linked("node3")
    off = replace(stale, reachable=False)
    told = watched(
        (0, HEALTHY),
        (10, ring(linked("node1", CUT[0]), linked("node2"), stale)),
        (10.2, ring(linked("node1", *CUT), linked("node2"), stale)),
        (10.6, beside(stale, *CUT)),
        (13, ring(linked("node1", *CUT, **LOST), linked("node2", *CUT), stale)),
        (13.1, beside(stale, *CUT, **LOST)),
        (25, beside(off, *CUT, **LOST)),
        (40, beside(GONE, *CUT, **LOST)),
        (50, beside(GONE, (1, "node3"), **BACK)),
        (51, alike(**BACK)),
    )
    assert outlines(told) == ["node-lost node3", "node-joined node3"]
    assert told[0].at <= 13.1


def test_one_link_of_two_is_told_once_for_all_its_ends() -> None:
    down = (1, "node3")
    first = ring(linked("node1", down), linked("node2"), linked("node3"))
    told = watched((0, HEALTHY), (10, first), (10.3, LINK_DOWN), (20, first), (20.2, HEALTHY))
    assert outlines(told) == ["link-down 1 node3", "link-up 1 node3"]
    assert told[0].at <= 11.2


def test_a_member_that_still_owes_its_report_brings_no_node_back() -> None:
    old = linked("node2", *CUT, is_outdated=True)
    told = watched(
        (0, HEALTHY),
        (10, ring(linked("node1", *CUT, **LOST), replace(old, hung=True), GONE)),
        (14, ring(linked("node1", *CUT, **LOST), old, GONE)),
        (15, beside(GONE, *CUT, **LOST)),
    )
    assert outlines(told) == ["node-lost node3"]


def test_a_link_between_all_nodes_is_told_as_one_while_its_ends_notice_one_after_another() -> None:
    ends = [(1, 3), (3, 1), (2, 3), (3, 2), (1, 2), (2, 1)]  # after the fourth it looks as if node3 had lost it
    seen = [(0.0, HEALTHY)]
    for number in range(1, len(ends) + 1):
        lost = {name: [(1, f"node{peer}") for own, peer in ends[:number] if name == f"node{own}"] for name in EXPECTED}
        seen.append((10 + 0.05 * number, ring(*(linked(name, *lost[name]) for name in EXPECTED))))
    assert outlines(watched(*seen)) == ["link-down 1"]


@pytest.mark.parametrize("ends", ["node1-node2", "between all nodes"])
def test_what_lost_links_have_in_common(ends: str) -> None:
    pairs = [("node1", "node2")] if ends == "node1-node2" else [(a, b) for a in EXPECTED for b in EXPECTED if a != b]
    down = ring(*(linked(name, *((1, peer) for own, peer in pairs if own == name)) for name in EXPECTED))
    (event,) = between(HEALTHY, down)
    scope, nodes = (LinkScope.PAIR, REST) if len(pairs) == 1 else (LinkScope.ALL, ())
    assert (event.kind, event.fields) == (EventKind.LINK_DOWN, EventFields(link=1, scope=scope, nodes=nodes))


def test_a_link_that_flaps_is_told_once_and_when_it_is_steady() -> None:
    told = watched((0, HEALTHY), *((10.0 + 2 * turn, (LINK_DOWN, HEALTHY)[turn % 2]) for turn in range(10)))
    assert outlines(told) == [
        "link-down 1 node3",
        "link-up 1 node3",
        "link-flapping 1 node3",
        "link-stable 1 node3",
    ]


def test_a_node_that_vanishes_soon_after_its_link_was_down_does_not_flap() -> None:
    silent = beside(linked("node3"), *CUT)
    gone = beside(linked("node3"), *CUT, **LOST)
    told = watched((0, HEALTHY), (10, LINK_DOWN), (15, HEALTHY), (20, silent), (23, gone))
    assert outlines(told) == ["link-down 1 node3", "link-up 1 node3", "node-lost node3"]


def test_a_pause_explains_why_the_ring_formed_again() -> None:
    paused = linked("node2", ring_id="1.d", last_pause=(1797717970309, 1.8))
    anew = ring(linked("node1", ring_id="1.d"), paused, linked("node3", ring_id="1.d"))
    told = watched((0, HEALTHY), (10, anew))
    assert [(outline(event), event.fields.seconds) for event in told] == [("corosync-paused node2", 1.8)]


def test_a_pause_for_which_a_node_was_left_out_is_no_event_when_it_is_back() -> None:
    pause = (1797743791150, 15.2)
    told = watched(
        (0, HEALTHY),
        (10, beside(linked("node3", hung=True), *CUT, **LOST)),
        (25, beside(linked("node3"), **LOST)),
        (26, beside(linked("node3"), **BACK)),
        (33, beside(linked("node3", last_pause=pause, **BACK), **BACK)),
    )
    assert outlines(told) == ["node-lost node3", "node-joined node3"]


def test_a_node_that_is_back_in_the_ring_before_its_sshd_answers_is_told_once() -> None:
    away = linked("node3", reachable=False, error="10.77.2.3 refuses connections on port 22")
    told = watched(
        (0, HEALTHY),
        (10, beside(away, *CUT, **LOST)),
        (30, beside(away, **BACK)),
        (42, alike(**BACK)),
    )
    assert outlines(told) == ["node-lost node3", "node-joined node3"]


def test_a_node_that_stays_unreachable_after_it_joined_is_told() -> None:
    away = linked("node3", reachable=False)
    told = watched(
        (0, HEALTHY),
        (10, beside(away, *CUT, **LOST)),
        (30, beside(away, **BACK)),
    )
    assert outlines(told) == ["node-lost node3", "node-joined node3", "node-unreachable node3"]


def pair(node1_hears: bool, node2_hears: bool, *, ring_id: str = "") -> Ring:
    """A ring of two nodes, or one with quorum for each of them."""
    views = []
    for number, name, peer, hears in ((1, "node1", "node2", node1_hears), (2, "node2", "node1", node2_hears)):
        members = ("node1", "node2") if ring_id else (name,)
        view = node_view(name, members, ring_id=ring_id or f"{number}.d", token_losses=int(ring_id != "1.9"))
        views.append(replace(view, links=(LinkView(0, peer, hears, down_count=0),), settings=TIMERS))
    return merge_views(views, ExpectedRing(("node1", "node2")))


def test_of_two_nodes_with_quorum_each_the_second_one_to_say_so_is_no_other_event() -> None:
    healthy, cut, split = pair(True, True, ring_id="1.9"), pair(False, False, ring_id="1.9"), pair(False, False)
    first = merge_views((cut.nodes[0], split.nodes[1]), ExpectedRing(("node1", "node2")))
    told = watched((0, healthy), (9, cut), (11, first), (11.5, split), (20, pair(True, True, ring_id="1.11")))
    assert outlines(told) == ["cluster-split node2", "cluster-merged node2"]


def test_a_token_that_is_late_after_a_reload_is_part_of_it() -> None:
    def late(token: str, since: float | None) -> Ring:
        settings = {**TIMERS, "totem.token": token}
        return alike(settings=settings, late_token=since and (since, 1.6))

    reloaded = watched((0, late("1000", None)), (10, late("1500", None)), (12, late("1500", 12.0)))
    assert outlines(reloaded) == ["config-reloaded"]
    assert outlines(watched((0, late("1000", None)), (12, late("1000", 12.0)))) == ["token-late"]


def test_a_quorum_device_that_no_longer_votes_is_told_once_and_not_while_a_ring_forms() -> None:
    def voting(*names: str) -> Ring:
        devices = {
            name: DeviceView(registered=True, alive=True, votes_here=name in names, votes=1) for name in EXPECTED
        }
        return ring(*(linked(name, device=devices[name], votes=1, quorum=2) for name in EXPECTED))

    told = watched((0, voting(*EXPECTED)), (10, voting()), (12, voting("node2")), (30, voting()), (50, voting("node1")))
    assert outlines(told) == ["qdevice-vote-lost", "qdevice-vote-restored"]


def test_a_reload_is_told_once_with_what_changed() -> None:
    before = {"totem.token": "1000", "totem.config_version": "1", "runtime.config.totem.token": "1650"}
    after = {"totem.token": "2000", "totem.config_version": "2", "runtime.config.totem.token": "2650"}
    first = ring(node_view("node1"), *(replace(node_view(name), settings=before) for name in ("node2", "node3")))
    second = ring(replace(node_view("node1"), settings=after), *first.nodes[1:])
    third = ring(*(replace(view, settings=after) for view in first.nodes))
    events = watched(*enumerate((first, second, third)))
    assert [(event.kind, event.fields.changes) for event in events] == [("config-reloaded", ("token 1000 -> 2000",))]


def test_of_a_removed_node_a_reload_says_that_it_is_removed() -> None:
    def nodelist(*ids: int) -> dict[str, str]:
        nodes = [(f"nodelist.node.{place}", number) for place, number in enumerate(ids)]
        return {f"{key}.nodeid": str(n) for key, n in nodes} | {f"{key}.name": f"node{n}" for key, n in nodes}

    rings = [alike(settings=nodelist(*ids)) for ids in ((1, 2, 3), (1, 3))]
    assert [event.fields.changes for event in between(*rings)] == [("node2 removed",)]


def test_a_daemon_that_died_is_told_as_such() -> None:
    """With or without another one that runs before the ring goes on without the node."""
    died = ring(node_view("node1"), node_view("node2"), GONE)
    (vanished,) = between(whole(), died, without_node3(GONE))[-1:]
    assert vanished.fields.cause is EventCause.COROSYNC_EXITED
    anew = ring(*(node_view(name, ring_id="1.d") for name in EXPECTED))
    (formed,) = between(whole(), died, anew)[-1:]
    assert outline(formed) == "membership-reformed node3"
    alone = node_view("node3", ("node3",), ring_id="3.d", quorate=False, down=REST)
    told = outlines(between(whole(), died, without_node3(alone)))
    assert "node-lost node3" in told
    assert "cluster-split node3" not in told, "what runs there is a new daemon"
    silent = replace(node_view("node3"), reachable=False)
    (vanished,) = between(whole(), without_node3(silent))[-1:]
    assert vanished.fields.cause is EventCause.NO_LEAVE_MESSAGE


Figures = Callable[[float, str, str], tuple[int, int]]
"""Time, node and peer -> latency in microseconds, loss in percent."""


def watched_figures(
    seconds: int,
    figures: Figures = lambda *_: (210, 0),
    retransmits: Callable[[float], int] = lambda at: 0,
    late: Mapping[str, tuple[float, float]] = {},
    clock: Callable[[int], float] = float,
) -> list[tuple[float, str, EventFields]]:
    """The events of a watch of whole minutes and more, looked at every 12 seconds. `late`: tokens, by node."""
    changes = ChangeTracker(patient=True)
    told: list[tuple[float, str, EventFields]] = []
    for at in range(0, seconds, 12):
        views: list[NodeView] = []
        for name in EXPECTED:
            links = []
            for peer in EXPECTED:
                if peer != name:
                    latency, loss = figures(at, name, peer)
                    links.append(LinkView(0, peer, True, latency=latency, loss=loss, down_count=0))
            token = late.get(name)
            view = replace(node_view(name), links=tuple(links), retransmits=retransmits(at), settings=TIMERS)
            views.append(replace(view, late_token=token if token and at >= token[0] else None))
        told += [(at, outline(event), event.fields) for event in changes.update(ring(*views), clock(at))]
    return told


def test_a_healthy_ring_of_hours_gives_no_event() -> None:
    chance = random.Random(4)

    def noisy(at: float, name: str, peer: str) -> tuple[int, int]:
        busy = 20 if chance.random() < 0.02 else 1  # a moment of load
        return int(chance.lognormvariate(5.3, 0.6)) * busy, chance.choice((0, 0, 0, 0, 0, 4, 4, 8)) * min(busy, 3)

    assert watched_figures(6 * 3600, noisy, lambda at: int(at / 100) + chance.randrange(3)) == []


def test_a_node_whose_links_become_slow_is_told_once_and_when_they_are_fast_again() -> None:
    def figures(at: float, name: str, peer: str) -> tuple[int, int]:
        return (42_000 if 1200 <= at < 2400 and "node3" in (name, peer) else 210), 0

    slow, fast = watched_figures(3600, figures)
    assert (slow[1], slow[2].value, slow[2].usual) == ("latency-high 0 node3", 42_000, 210)
    assert fast[1] == "latency-normal 0 node3"
    assert 1200 < slow[0] <= 1260 < 2400 < fast[0] <= 2460


def test_a_pair_that_loses_packets_is_told() -> None:
    told = watched_figures(
        1800, lambda at, name, peer: (210, 15 if at > 900 and {name, peer} == {"node1", "node2"} else 0)
    )
    assert [(text, fields.value, fields.usual) for _, text, fields in told] == [
        ("packet-loss-high 0 node1 node2", 15, 0)
    ]


def test_a_clock_that_is_set_back_delays_nothing() -> None:
    told = watched_figures(
        1800,
        lambda at, name, peer: (210, 40 if at >= 996 else 0),
        clock=lambda at: 9000.0 + at - (3600 if at >= 1008 else 0),
    )
    assert [text for at, text, _ in told if at < 1100] == ["packet-loss-high 0"]


def test_a_link_that_was_always_slow_is_usual() -> None:
    assert watched_figures(3600, lambda at, name, peer: (80_000, 3)) == []


def test_a_storm_of_retransmits_is_told_for_the_whole_ring() -> None:
    told = watched_figures(2400, retransmits=lambda at: int(max(0, min(at, 1500) - 900) * 40))
    assert [text for _, text, _ in told] == ["retransmits-high", "retransmits-normal"]


def test_a_late_token_is_told_once_after_nothing_else_came_of_it() -> None:
    late = {"node1": (600.0, 0.8), "node2": (600.0, 0.9)}
    told = watched_figures(900, late=late)
    assert [event[1] for event in told] == ["token-late"]


def test_a_clock_that_is_set_is_told() -> None:
    jumped = beside(linked("node3", clock_jump=(50.0, -3600.0)))
    (event,) = watched((0, HEALTHY), (1, jumped))
    assert (outline(event), event.fields.seconds) == ("clock-changed node3", -3600)


def test_a_daemon_that_has_not_read_its_whole_file_is_no_reload() -> None:
    whole = {"totem.version": "2", "totem.token": "1000", "quorum.provider": "corosync_votequorum"}
    half = {"quorum.provider": "corosync_votequorum"}
    assert watched(*enumerate(alike(settings=each) for each in (whole, half, whole))) == []
