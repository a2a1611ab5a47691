"""Which nodes can be stopped without losing quorum, and when a restarted node counts as rejoined."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.changes.config.execute.daemons import find_rejoin_problem
from corotui.monitor.membership import describe_membership_problem
from corotui.monitor.model import DeviceView, LinkView
from corotui.monitor.quorum import forecast_stop
from tests.support.rollout.plan_builder import NAMES
from tests.support.rollout.quorum_views import healthy, ring_with, view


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
