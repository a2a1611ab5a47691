"""Tests for the outage calculation that the node tests rely on."""

import pytest

from tests.support.nodes.quorum_watch import QuorumSample, seconds_without_quorum


def samples(states: str, start: float = 0.0) -> list[QuorumSample]:
    """Return one sample per second. "+" is quorate and "-" is not."""
    return [QuorumSample(start + number, 3, state == "+") for number, state in enumerate(states)]


@pytest.mark.parametrize(
    ("first", "second", "seconds"),
    [("++++", "++++", 0), ("+--+", "++++", 0), ("+--+", "+--+", 2), ("++--", "++--", 1.2), ("+++-", "+++-", 0.2)],
)
def test_outage_counts_only_time_without_any_quorate_node(first: str, second: str, seconds: float) -> None:
    assert seconds_without_quorum({"node1": samples(first), "node2": samples(second)}) == seconds


def test_node_without_samples_raises_assertion_error() -> None:
    with pytest.raises(AssertionError, match="node2"):
        seconds_without_quorum({"node1": samples("++"), "node2": []})
