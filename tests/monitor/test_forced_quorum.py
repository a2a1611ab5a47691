"""The finding for votes that were changed by hand while nodes are missing."""

from dataclasses import replace

import pytest

from corotui.monitor.expected import ExpectedRing
from corotui.monitor.forced_quorum import QUORUM_FORCED
from corotui.monitor.membership import merge_views
from corotui.monitor.model import NodeView
from tests.support.ring_outputs import node_view

NAMES = ("node1", "node2", "node3")
DEVICE = {"quorum.device.model": "net", "quorum.device.votes": "2"}


def survivor(expected: int, votes: int = 1, nodes: int = 3, settings: dict[str, str] | None = None) -> NodeView:
    """Return the view of node1, which is alone and has quorum. Its daemon has loaded a list of `nodes` nodes."""
    running = {"runtime.votequorum.ev_barrier": str(expected), **(settings or {})}
    for position in range(nodes):
        running[f"nodelist.node.{position}.nodeid"] = str(position + 1)
        running[f"nodelist.node.{position}.name"] = NAMES[position]
    return replace(node_view("node1", ("node1",)), votes=votes, expected_votes=expected, settings=running)


def is_reported(view: NodeView, nodes: int = 3) -> bool:
    ring = merge_views([view], ExpectedRing(NAMES[:nodes]))
    return QUORUM_FORCED in [finding.code for finding in ring.findings]


@pytest.mark.parametrize(
    "view",
    [
        survivor(expected=1),
        survivor(expected=3, votes=2),
        survivor(expected=5, votes=3, settings=DEVICE),
        survivor(expected=3, votes=2, settings={"quorum.last_man_standing": "1"}),
    ],
    ids=["expected-votes", "node-votes", "node-votes-with-device", "node-votes-with-last-man-standing"],
)
def test_votes_changed_by_hand_are_reported(view: NodeView) -> None:
    assert is_reported(view)


@pytest.mark.parametrize(
    ("view", "nodes"),
    [
        pytest.param(survivor(1, settings={"quorum.last_man_standing": "1"}), 3, id="last-man-standing"),
        pytest.param(survivor(5, settings=DEVICE), 3, id="device"),
        pytest.param(survivor(2, nodes=2, settings={"quorum.two_node": "1"}), 2, id="two-node"),
        pytest.param(survivor(1, settings={"quorum.expected_votes": "1"}), 3, id="configured-expected-votes"),
        pytest.param(survivor(5, votes=3, settings={"nodelist.node.0.quorum_votes": "3"}), 3, id="configured-votes"),
        pytest.param(survivor(1, nodes=1), 3, id="addition-not-yet-loaded"),
        pytest.param(survivor(1, nodes=1), 1, id="removal-loaded"),
        pytest.param(survivor(1, settings={"runtime.votequorum.ev_barrier": "3"}), 3, id="reload-between-queries"),
        pytest.param(replace(survivor(1), settings={}), 3, id="settings-unknown"),
    ],
)
def test_quorum_that_the_configuration_explains_is_not_reported(view: NodeView, nodes: int) -> None:
    assert not is_reported(view, nodes)
