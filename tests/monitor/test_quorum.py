"""Tests the quorum prediction that plans, fixes and the review share."""

from dataclasses import replace

import pytest

from corotui.monitor.model import NodeView
from corotui.monitor.quorum import QuorumRules, predict_quorum, preferred_node, running_rules

THREE = QuorumRules({}, 3, needed=2, expected=3)
WEIGHTED = QuorumRules({"a": 3}, 3, needed=3, expected=5)
TWO_NODE = QuorumRules({}, 2, needed=1, expected=2, wait_for_all=True)
DEVICE = QuorumRules({}, 2, needed=2, expected=3, device_votes=1, device_algorithm="ffsplit")
LMS = QuorumRules({}, 3, needed=3, expected=5, device_votes=2, device_algorithm="lms")
TIE = QuorumRules({}, 4, needed=3, expected=4, tie_breaker_node="a")


@pytest.mark.parametrize(
    ("rules", "nodes", "keeps", "gains"),
    [
        (THREE, "ab", True, True),
        (THREE, "a", False, False),
        (WEIGHTED, "a", True, True),
        (WEIGHTED, "bc", False, False),
        (TWO_NODE, "a", True, False),
        (TWO_NODE, "ab", True, True),
        (DEVICE, "a", True, True),
        (replace(DEVICE, device_votes=0), "a", False, False),
        (LMS, "a", True, True),
        (replace(LMS, device_algorithm="ffsplit"), "a", False, False),
        (TIE, "ab", True, False),
        (TIE, "cd", False, False),
        (TIE, "a", False, False),
        (QuorumRules({}, 3, needed=None), "a", True, True),
        (QuorumRules({}, 3, needed=None), "", False, False),
        (LMS, "", False, False),
    ],
)
def test_partition_keeps_or_gains_quorum(rules: QuorumRules, nodes: str, keeps: bool, gains: bool) -> None:
    assert predict_quorum(rules, tuple(nodes)).is_quorate is keeps
    assert predict_quorum(rules, tuple(nodes), forms_again=True).is_quorate is gains


def test_partition_that_does_not_reach_the_device_lacks_its_vote() -> None:
    quorum = predict_quorum(DEVICE, ["a"], reaches_device=False)
    assert (quorum.is_quorate, quorum.votes) == (False, 1)


def test_prediction_reports_whether_it_needs_the_tie_breaker() -> None:
    assert predict_quorum(TIE, ["a", "b"]).needs_tie_breaker
    assert not predict_quorum(TIE, ["a", "b", "c"]).needs_tie_breaker


def views_of(names: str, **settings: str) -> list[NodeView]:
    known = {"members": tuple(names), "votes": 1, "quorum": 2, "expected_votes": 3, "settings": settings}
    return [NodeView(name, True, 1.0, node_id=number, **known) for number, name in enumerate(names, 1)]


def test_running_rules_need_only_vote_counts() -> None:
    assert running_rules(views_of("abc"), 3) == replace(THREE, node_votes=dict.fromkeys("abc", 1))


@pytest.mark.parametrize(("rule", "expected"), [("lowest", "a"), ("highest", "c"), ("9 2 1", "b")])
def test_tie_breaker_prefers_the_configured_member(rule: str, expected: str) -> None:
    assert preferred_node(views_of("abc", **{"quorum.auto_tie_breaker_node": rule})) == expected
