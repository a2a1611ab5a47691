"""corosync 1.4.2 with two rings, on which each node has two addresses and no name."""

from dataclasses import replace

import pytest

from corotui.cluster.model import Node
from corotui.diagnosis.review.failures import list_failures
from corotui.monitor.expected import names_from_conf
from corotui.monitor.model import NodeView
from corotui.monitor.node_report import parse_report
from corotui.monitor.query import named_views
from corotui.ssh.remote_script import OutputSection
from tests.support import reviews
from tests.support.ring_outputs import NAMES, recorded


def view_of_node1(objects: str, ssh_prefix: str) -> NodeView:
    """Return the view if only node1 responds. The SSH host of each node is `ssh_prefix` and its number."""
    sections = {
        "version": OutputSection(recorded("1.4.2-corosync-v"), 0),
        "objects": OutputSection(recorded(f"1.4.2-two-rings-{objects}"), 0),
        "cfgtool": OutputSection(recorded("1.4.2-two-rings-cfgtool-s"), 0),
        "quorumtool": OutputSection(recorded("1.4.2-quorumtool-s"), 0),
    }
    nodes = [Node(name, f"{ssh_prefix}{number}") for number, name in NAMES.items()]
    names = names_from_conf(recorded("1.4.2-two-rings-conf").encode(), nodes)
    return named_views([parse_report("node1", sections, 1.0)], names)[0]


@pytest.mark.parametrize("ssh_prefix", ["10.78.2.", "10.77.2.", "host"])
@pytest.mark.parametrize(
    ("objects", "members", "quorate"),
    [("objctl-a", 3, True), ("one-left-objctl-a", 2, True), ("two-left-objctl-a", 1, False)],
)
def test_quorum_needs_a_majority_of_nodes(objects: str, members: int, quorate: bool, ssh_prefix: str) -> None:
    view = view_of_node1(objects, ssh_prefix)
    assert (len(view.members), view.quorate) == (members, quorate)


@pytest.mark.parametrize("ssh_prefix", ["10.78.2.", "10.77.2."])
def test_member_without_ssh_is_recognized_by_its_address_on_either_ring(ssh_prefix: str) -> None:
    view = view_of_node1("objctl-a", ssh_prefix)
    assert view.members == ("node1", "node2", "node3")
    assert [link.connected for link in view.links] == [True] * 4


def test_review_lists_the_same_failures_as_with_a_nodelist() -> None:
    evidence = reviews.cluster(links=2)
    first, *others = evidence.ring.nodes
    first = replace(first, links=view_of_node1("objctl-a", "10.77.2.").links)
    without_nodelist = replace(evidence, addresses={}, ring=replace(evidence.ring, nodes=(first, *others)))
    assert list(list_failures(without_nodelist)) == list(list_failures(evidence))
