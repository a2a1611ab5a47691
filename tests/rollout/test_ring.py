"""Who may be stopped, and how long the ring is waited for."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.ring.membership import forecast_stop
from corotui.ring.model import DeviceView, LinkView, NodeView, Ring
from corotui.rollout.execute.daemons import find_rejoin_problem, refuse_stop
from corotui.rollout.model import Plan
from tests.support.rollout.plan_builder import NAMES


def view(name: str, names: Sequence[str] = NAMES, /, **changes: Any) -> NodeView:  # Any: the fields of NodeView
    """What a node of a whole ring with one link and one vote each reports."""
    whole = NodeView(
        name=name,
        reachable=True,
        taken_at=1.0,
        running=True,
        ring_id="1.9",
        quorate=True,
        members=tuple(names),
        links=tuple(LinkView(0, peer, connected=True) for peer in names if peer != name),
        votes=1,
        expected_votes=len(names),
        total_votes=len(names),
        quorum=len(names) // 2 + 1,
        flags=("Quorate",),
    )
    return replace(whole, **changes)


def ring_with(views: Sequence[NodeView], members: Sequence[str] | None = None, *, quorate: bool = True) -> Ring:
    """A ring as these nodes see it."""
    names = tuple(members if members is not None else (each.name for each in views)) if quorate else ()
    return Ring(True, quorate, len(views), names, tuple(views))


def whole(names: Sequence[str] = NAMES, /, **changes: Any) -> Ring:  # Any: the fields of NodeView
    """A ring in which every node reports the same."""
    return ring_with([view(name, names, **changes) for name in names])


def test_one_of_three_may_be_stopped_and_two_may_not() -> None:
    one = forecast_stop(whole(), ["node2"])
    assert one.keeps_quorum
    assert one.sentence == "quorum kept: 2 of 3 votes, 2 needed"
    two = forecast_stop(whole(), ["node1", "node2"])
    assert not two.keeps_quorum
    assert two.sentence == "quorum lost: 1 of 3 votes, 2 needed"


def test_a_node_that_is_off_already_is_missed_by_the_next_stop() -> None:
    left = ("node1", "node2")
    off = view("node3", running=False, members=(), quorate=False, links=())
    views = [view(name, members=left, total_votes=2) for name in left]
    assert not forecast_stop(ring_with([*views, off], left), ["node1"]).keeps_quorum
    assert forecast_stop(ring_with([*views, off], left), ["node3"]).keeps_quorum


def test_two_nodes_keep_quorum_only_with_two_node() -> None:
    names = ("a", "b")
    assert not forecast_stop(whole(names), ["a"]).keeps_quorum
    assert forecast_stop(whole(names, quorum=1, flags=("2Node", "Quorate", "WaitForAll")), ["a"]).keeps_quorum
    assert not forecast_stop(whole(names, quorum=1), names).keeps_quorum


def test_the_vote_of_a_device_counts_only_while_it_is_cast() -> None:
    names = ("a", "b")
    flags = ("Quorate", "Qdevice")
    cast = whole(names, total_votes=3, expected_votes=3, quorum=2, flags=flags, device=DeviceView(votes=1))
    assert forecast_stop(cast, ["a"]).keeps_quorum
    silent = whole(names, total_votes=2, expected_votes=3, quorum=2, flags=flags, device=DeviceView(votes=0))
    assert not forecast_stop(silent, ["a"]).keeps_quorum


def test_the_tie_breaker_is_not_counted_on() -> None:
    names = ("a", "b", "c", "d")
    forecast = forecast_stop(whole(names, flags=("Quorate", "AutoTieBreaker")), ["c", "d"])
    assert not forecast.keeps_quorum
    assert "tie breaker" in forecast.sentence


def test_what_is_not_known_counts_against() -> None:
    mute = [view("node1"), view("node2", reachable=False), view("node3", votes=None)]
    assert not forecast_stop(ring_with(mute), ["node1"]).keeps_quorum
    assert not forecast_stop(ring_with([], quorate=False), ["node1"]).keeps_quorum
    alone = [view("node1"), view("node2", hung=True), view("node3", reachable=False)]
    assert "can be asked" in forecast_stop(ring_with(alone), ["node1"]).sentence


@given(
    votes=st.lists(st.integers(0, 5), min_size=2, max_size=6),
    device=st.integers(0, 6),
    stopped=st.sets(st.integers(0, 5), min_size=1),
)
def test_the_forecast_is_votequorums_sum(votes: list[int], device: int, stopped: set[int]) -> None:
    names = tuple(f"n{number}" for number in range(len(votes)))
    total = sum(votes) + device
    quorum = total // 2 + 1
    counted = {"total_votes": total, "quorum": quorum, "device": DeviceView(votes=device)}
    views = [view(n, names, votes=v, **counted) for n, v in zip(names, votes, strict=True)]
    gone = [names[number] for number in stopped if number < len(names)]
    forecast = forecast_stop(ring_with(views), gone)
    left = total - sum(vote for name, vote in zip(names, votes, strict=True) if name in gone)
    if gone and len(gone) < len(names):
        assert forecast.keeps_quorum == (left >= quorum)


def test_a_whole_ring_lacks_nothing() -> None:
    assert find_rejoin_problem(whole(), whole(ring_id="1.d"), ["node2"]) == ""


@pytest.mark.parametrize(
    ("changes", "lacking"),
    [
        ({"reachable": False}, "node2 cannot be asked"),
        ({"running": False}, "node2 does not run corosync"),
        ({"hung": True}, "node2 runs corosync, which does not answer"),
        ({"members": ("node2",)}, "node2 does not see node1, node3"),
        ({"quorate": False}, "node2 has no quorum"),
        ({"total_votes": 2}, "the ring counts 2 votes, before there were 3"),
        (
            {"links": (LinkView(0, "node1", connected=True), LinkView(0, "node3", connected=False))},
            "node2 is not connected to node3 on link 0",
        ),
    ],
)
@pytest.mark.parametrize("restarted", ["node2", "node3"])
def test_every_nodes_own_view_counts(changes: dict[str, object], lacking: str, restarted: str) -> None:
    now = ring_with([view("node1"), view("node2", **changes), view("node3")])
    assert find_rejoin_problem(whole(), now, [restarted]) == lacking


def test_a_link_that_was_down_before_is_not_waited_for() -> None:
    down = (LinkView(0, "node1", connected=True), LinkView(0, "node3", connected=False))
    before = ring_with([view("node1"), view("node2", links=down), view("node3")])
    assert find_rejoin_problem(before, before, ["node1"]) == ""
    worse = ring_with([view("node1", links=(LinkView(0, "node2", connected=False),)), *before.nodes[1:]])
    assert "node1 is not connected" in find_rejoin_problem(before, worse, ["node1"])


def test_a_node_that_was_silent_before_is_not_waited_for() -> None:
    before = ring_with([view("node1"), view("node2"), view("node3", reachable=False)], NAMES)
    assert find_rejoin_problem(before, before, ["node1"]) == ""
    assert find_rejoin_problem(before, before, ["node3"]) == "node3 cannot be asked"


def test_a_node_is_not_stopped_unless_the_operator_was_told_what_it_costs() -> None:
    ring = whole(("a", "b"))
    without = replace(ring, quorate=False)

    def said(plan: Plan, current: Ring) -> str:
        refusal = refuse_stop(plan, current, ["a"])
        return "" if refusal is None else refusal.what

    keeping = Plan("db", b"", "", (), keeps_quorum=True)
    assert "quorum lost: 1 of 2 votes, 2 needed" in said(keeping, ring)
    assert "there is no quorum now" in said(keeping, without)
    assert said(replace(keeping, keeps_quorum=False, may_lose_quorum=True), ring) == ""
    silent = replace(keeping, keeps_quorum=False, may_lose_quorum=False)
    assert "quorum lost" in said(silent, ring), "it came back since the plan was made"
    assert said(silent, without) == ""
