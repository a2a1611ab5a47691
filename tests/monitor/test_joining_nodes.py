"""A node that corotui is adding raises no alarm, and a new name is not a departure."""

from dataclasses import replace

import pytest

from corotui.cluster.model import Node
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.conf.version import Version
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.events.tracker import ChangeTracker
from corotui.monitor.expected import expected_ring, nodeid_from_ipv4, with_joining_nodes
from corotui.monitor.history.store import make_sample, ring_of
from corotui.monitor.membership import merge_views
from tests.support.ring_outputs import node_view

NODES = [Node(f"node{number}", f"192.0.2.{number}") for number in (1, 2, 3)]
OLD = ("node1", "node2")


def conf(count, release=DEFAULT_RELEASE):
    nodes = tuple(NodeSpec(f"node{number}", number, (f"10.0.0.{number}",)) for number in range(1, count + 1))
    return generate_conf(ClusterSpec("db", nodes, release=release, networks=("10.0.0.0",)))


def adding(release=DEFAULT_RELEASE):
    before = expected_ring(NODES[:2], conf(2, release), release)
    return with_joining_nodes(before, conf(2, release), NODES, conf(3, release))


@pytest.mark.parametrize("view", [{"members": OLD, "down": ("node3",)}, {"members": (*OLD, "node3")}])
def test_cluster_is_healthy_before_and_after_the_node_joins(view):
    views = [replace(node_view(name, **view), expected_votes=3) for name in OLD]
    ring = merge_views(views, adding())
    assert (ring.healthy, ring.findings) == (True, ())
    assert ring_of(make_sample(ring, expected_ring(NODES[:2], conf(2), DEFAULT_RELEASE), 100.0)).findings == ()


def test_stranger_is_still_reported_during_an_addition():
    ring = merge_views([node_view(name, (*OLD, "other")) for name in OLD], adding())
    assert [(finding.code, finding.node) for finding in ring.findings] == [("not-expected", "other")]


def test_new_node_of_corosync_1_is_named_by_its_link_address():
    assert adding(Version(1, 4, 2)).names[nodeid_from_ipv4("10.0.0.3")] == "node3"


def test_skipped_node_is_not_joining():
    before = expected_ring(NODES[:2], conf(3), DEFAULT_RELEASE, absent=["node3"])
    assert with_joining_nodes(before, conf(3), NODES, conf(3)) is before


def test_new_name_of_a_member_is_no_event():
    tracker = ChangeTracker()
    states = [(OLD, "1.5"), ((*OLD, "10.0.0.3"), "1.9"), ((*OLD, "node3"), "1.9")]
    kinds = []
    for at, (members, ring_id) in enumerate(states):
        ring = merge_views([node_view(name, members, ring_id=ring_id) for name in OLD], adding())
        kinds += [event.kind for event in tracker.update(ring, at)]
    assert kinds == [EventKind.NODE_JOINED]
