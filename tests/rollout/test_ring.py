"""Which nodes can be stopped without losing quorum, and when a restarted node counts as rejoined."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.ring.membership import describe_membership_problem
from corotui.ring.model import DeviceView, LinkView, NodeView, Ring
from corotui.ring.quorum import forecast_stop
from corotui.rollout.execute.daemons import find_rejoin_problem, refuse_stop
from corotui.rollout.model import Plan
from tests.support.rollout.plan_builder import NAMES


def view(name: str, names: Sequence[str] = NAMES, /, **changes: Any) -> NodeView:  # Any: the fields of NodeView
    """Return the view of a node in a healthy cluster with one link and one vote per node."""
    healthy = NodeView(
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
    return replace(healthy, **changes)


def ring_with(views: Sequence[NodeView], members: Sequence[str] | None = None, *, quorate: bool = True) -> Ring:
    """Return the cluster state for these node views."""
    if members is None:
        members = [node_view.name for node_view in views]
    names = tuple(members) if quorate else ()
    return Ring(True, quorate, len(views), names, tuple(views))


def healthy(names: Sequence[str] = NAMES, /, **changes: Any) -> Ring:  # Any: the fields of NodeView
    """Return a cluster in which every node reports the same state."""
    return ring_with([view(name, names, **changes) for name in names])


def test_quorum_forecast_allows_stopping_one_of_three_nodes_but_not_two() -> None:
    one = forecast_stop(healthy(), ["node2"])
    assert one.keeps_quorum
    assert re.findall(r"\d+", one.sentence) == ["2", "3", "2"]
    two = forecast_stop(healthy(), ["node1", "node2"])
    assert not two.keeps_quorum
    assert re.findall(r"\d+", two.sentence) == ["1", "3", "2"]


def test_quorum_forecast_does_not_count_stopped_node() -> None:
    left = ("node1", "node2")
    off = view("node3", running=False, members=(), quorate=False, links=())
    views = [view(name, members=left, total_votes=2) for name in left]
    assert not forecast_stop(ring_with([*views, off], left), ["node1"]).keeps_quorum
    assert forecast_stop(ring_with([*views, off], left), ["node3"]).keeps_quorum


def test_two_nodes_keep_quorum_only_with_two_node_option() -> None:
    names = ("a", "b")
    assert not forecast_stop(healthy(names), ["a"]).keeps_quorum
    assert forecast_stop(healthy(names, quorum=1, flags=("2Node", "Quorate", "WaitForAll")), ["a"]).keeps_quorum
    assert not forecast_stop(healthy(names, quorum=1), names).keeps_quorum


def test_quorum_forecast_counts_quorum_device_only_while_it_votes() -> None:
    names = ("a", "b")
    flags = ("Quorate", "Qdevice")
    cast = healthy(names, total_votes=3, expected_votes=3, quorum=2, flags=flags, device=DeviceView(votes=1))
    assert forecast_stop(cast, ["a"]).keeps_quorum
    unannounced = healthy(names, total_votes=2, expected_votes=3, quorum=2, flags=flags, device=DeviceView(votes=0))
    assert not forecast_stop(unannounced, ["a"]).keeps_quorum


def test_quorum_forecast_does_not_rely_on_auto_tie_breaker() -> None:
    names = ("a", "b", "c", "d")
    forecast = forecast_stop(healthy(names, flags=("Quorate", "AutoTieBreaker")), ["c", "d"])
    assert not forecast.keeps_quorum
    assert "breaker" in forecast.sentence


def test_quorum_forecast_does_not_count_unknown_votes() -> None:
    unknown = [view("node1"), view("node2", reachable=False), view("node3", votes=None)]
    assert not forecast_stop(ring_with(unknown), ["node1"]).keeps_quorum
    assert not forecast_stop(ring_with([], quorate=False), ["node1"]).keeps_quorum
    alone = [view("node1"), view("node2", hung=True), view("node3", reachable=False)]
    assert not forecast_stop(ring_with(alone), ["node1"]).keeps_quorum


@given(
    votes=st.lists(st.integers(0, 5), min_size=2, max_size=6),
    device=st.integers(0, 6),
    stopped=st.sets(st.integers(0, 5), min_size=1),
)
def test_forecast_matches_votequorum_arithmetic(votes: list[int], device: int, stopped: set[int]) -> None:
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


def test_rejoin_check_finds_no_problem_in_healthy_cluster() -> None:
    assert find_rejoin_problem(healthy(), healthy(ring_id="1.d"), ["node2"]) == ""


@pytest.mark.parametrize(
    "changes",
    [
        {"reachable": False},
        {"running": False},
        {"hung": True},
        {"members": ("node2",)},
        {"quorate": False},
        {"links": (LinkView(0, "node1", connected=True), LinkView(0, "node3", connected=False))},
    ],
)
@pytest.mark.parametrize("restarted", ["node2", "node3"])
def test_rejoin_check_reports_membership_problem_on_any_node(changes: dict[str, object], restarted: str) -> None:
    now = ring_with([view("node1"), view("node2", **changes), view("node3")])
    problem = describe_membership_problem(now.nodes[1], NAMES)
    assert problem
    assert find_rejoin_problem(healthy(), now, [restarted]) == f"node2 {problem}"


@pytest.mark.parametrize("restarted", ["node2", "node3"])
def test_rejoin_check_waits_until_all_votes_are_counted(restarted: str) -> None:
    now = ring_with([view("node1"), view("node2", total_votes=2), view("node3")])
    assert re.findall(r"\d+", find_rejoin_problem(healthy(), now, [restarted])) == ["2", "3"]


def test_rejoin_check_ignores_link_that_was_already_down() -> None:
    down = (LinkView(0, "node1", connected=True), LinkView(0, "node3", connected=False))
    before = ring_with([view("node1"), view("node2", links=down), view("node3")])
    assert find_rejoin_problem(before, before, ["node1"]) == ""
    worse = ring_with([view("node1", links=(LinkView(0, "node2", connected=False),)), *before.nodes[1:]])
    assert find_rejoin_problem(before, worse, ["node1"]).startswith("node1 ")


def test_rejoin_check_ignores_node_that_was_already_unreachable() -> None:
    before = ring_with([view("node1"), view("node2"), view("node3", reachable=False)], NAMES)
    assert find_rejoin_problem(before, before, ["node1"]) == ""
    assert find_rejoin_problem(before, before, ["node3"]).startswith("node3 ")


def test_stopping_a_node_is_refused_if_it_causes_quorum_loss_that_the_plan_did_not_predict() -> None:
    ring = healthy(("a", "b"))
    without = replace(ring, quorate=False)

    def reason(plan: Plan, current: Ring) -> str:
        refusal = refuse_stop(plan, current, ["a"])
        return "" if refusal is None else refusal.what

    keeping = Plan("db", b"", "", (), keeps_quorum=True)
    assert forecast_stop(ring, ["a"]).sentence in reason(keeping, ring)
    assert forecast_stop(without, ["a"]).sentence in reason(keeping, without)
    assert reason(replace(keeping, keeps_quorum=False, may_lose_quorum=True), ring) == ""
    unannounced = replace(keeping, keeps_quorum=False, may_lose_quorum=False)
    assert reason(unannounced, ring), "the cluster regained quorum after the plan was made"
    assert reason(unannounced, without) == ""
