"""Merging the views of all nodes into members, quorum, votes and findings."""

import re
from dataclasses import replace

import pytest

from corotui.cluster.finding import Severity
from corotui.cluster.model import Node
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.monitor.expected import ExpectedRing, expected_ring
from corotui.monitor.membership import merge_views
from corotui.monitor.model import DeviceView, ErrorReason, NodeView, Ring
from corotui.monitor.node_report import ERROR_TEXTS
from tests.support.ring_outputs import node_view

EXPECTED = ("node1", "node2", "node3")


def merged(*views: NodeView, nodes: int = 3, **votes: int) -> Ring:
    """Return the merged state of these views for a cluster of `nodes` nodes."""
    return merge_views(views, ExpectedRing(EXPECTED[:nodes], **votes))


def codes(ring: Ring) -> list[tuple[str, str | None]]:
    return [(finding.code, finding.node) for finding in ring.findings]


def test_cluster_is_healthy_if_all_nodes_report_the_same_membership() -> None:
    ring = merged(*map(node_view, EXPECTED))
    assert ring.healthy
    assert ring.quorate
    assert ring.members == EXPECTED
    assert ring.findings == ()


def test_nodes_that_returned_no_status_are_reported_as_unreachable() -> None:
    ring = merged()
    assert not ring.healthy
    assert not ring.quorate
    assert codes(ring) == [("node-unreachable", name) for name in EXPECTED]


def test_isolated_node_is_reported_as_missing_member() -> None:
    rest = ("node1", "node2")
    ring = merged(
        node_view("node1", rest, ring_id="1.d", down=("node3",), down_count=1),
        node_view("node2", rest, ring_id="1.d", down=("node3",), down_count=1),
        node_view("node3", ("node3",), ring_id="3.d", quorate=False, down=rest, down_count=1),
    )
    assert (ring.healthy, ring.quorate, ring.members) == (False, True, rest)
    assert ("member-missing", "node3") in codes(ring)
    assert [f.place for f in ring.findings if f.code == "link-down"] == ["link 0 to node3"]
    assert "split-brain" not in dict(codes(ring))


def test_membership_reported_by_majority_overrides_stale_membership_of_isolated_node() -> None:
    rest = ("node1", "node2")
    ring = merged(node_view("node1", rest, ring_id="1.d"), node_view("node2", rest, ring_id="1.d"), node_view("node3"))
    assert ring.members == rest
    assert not ring.healthy
    assert ("views-disagree", None) in codes(ring)
    assert ("member-missing", "node3") in codes(ring)


def test_two_quorate_partitions_are_a_split_brain() -> None:
    ring = merged(node_view("node1", ("node1",), ring_id="1.9"), node_view("node2", ("node2",), ring_id="2.9"), nodes=2)
    [split] = [finding for finding in ring.findings if finding.code == "split-brain"]
    assert split.severity is Severity.ERROR
    assert not ring.healthy


def test_partitions_that_expect_no_other_nodes_are_separate_clusters() -> None:
    alone = [replace(node_view(name, (name,), ring_id="1.5"), expected_votes=1, total_votes=1) for name in EXPECTED]
    ring = merged(*alone)
    assert codes(ring) == [("separate-rings", None)]
    assert not ring.healthy


def test_majority_is_reported_as_lost_if_no_partition_is_quorate() -> None:
    views = [node_view("node1", ("node1",), quorate=False, down=("node2", "node3"))]
    views += [node_view(name, running=False, error="corosync is not running") for name in ("node2", "node3")]
    ring = merged(*views)
    assert (ring.quorate, ring.members) == (False, ())
    assert ("majority-lost", None) in codes(ring)
    stopped = [("daemon-stopped", "node2"), ("daemon-stopped", "node3")]
    assert [code for code in codes(ring) if code[0] != "majority-lost"] == stopped, "links to stopped nodes are ignored"


def test_quorum_is_reported_as_unknown_if_majority_is_unreachable() -> None:
    alone = node_view("node3", ("node3",), quorate=False)
    silent = [node_view(name, reachable=False) for name in ("node1", "node2")]
    ring = merged(*silent, alone)
    (finding,) = (finding for finding in ring.findings if finding.code == "quorum-unknown")
    assert "node1, node2" in finding.what
    assert "majority-lost" not in dict(codes(ring))
    stopped = node_view("node1", running=False)
    assert ("majority-lost", None) in codes(merged(stopped, silent[1], alone))


def test_unreachable_node_of_two_node_cluster_is_treated_as_possibly_quorate() -> None:
    alone = replace(node_view("node1", ("node1",), quorate=False), expected_votes=2, quorum=1)
    ring = merged(alone, node_view("node2", reachable=False), nodes=2)
    assert ring.unheard == ("node2",)


def test_access_denied_finding_explains_uidgid() -> None:
    silent = [node_view(name, (), error=ERROR_TEXTS[ErrorReason.NO_ACCESS]) for name in EXPECTED]
    ring = merged(*silent)
    assert codes(ring) == [("no-access", name) for name in EXPECTED]
    assert "/etc/corosync/uidgid.d/" in ring.findings[0].remedies[0].manual


def test_last_known_status_of_unreachable_node_is_ignored() -> None:
    old = node_view("node3", reachable=False, error="the connection was lost")
    ring = merged(node_view("node1"), node_view("node2"), old)
    assert not ring.healthy
    assert codes(ring) == [("node-unreachable", "node3")]


def test_hung_node_is_not_healthy() -> None:
    ring = merged(node_view("node1"), node_view("node2"), node_view("node3", hung=True))
    assert not ring.healthy
    assert codes(ring) == [("daemon-hung", "node3")]


@pytest.mark.parametrize("members", [("node1", "node2"), ("node1", "node2", "node3")])
def test_daemon_is_certainly_hung_only_if_the_other_nodes_have_dropped_it(members: tuple[str, ...]) -> None:
    others = [replace(node_view(name), members=members) for name in ("node1", "node2")]
    ring = merged(*others, node_view("node3", hung=True))
    (finding,) = (finding for finding in ring.findings if finding.code == "daemon-hung")
    assert finding.certain == ("node3" not in members)


def test_link_down_warning_is_attributed_to_the_node_that_reports_it() -> None:
    ring = merged(node_view("node1", down=("node2",)), node_view("node2"), node_view("node3"))
    [finding] = ring.findings
    assert (finding.severity, finding.code, finding.node) == (Severity.WARNING, "link-down", "node1")
    assert "node2 reports" in finding.what
    assert [item.node for item in finding.evidence] == ["node1"]
    assert not ring.healthy


def test_member_missing_from_cluster_directory_is_reported() -> None:
    ring = merged(node_view("node1"), node_view("node2"), nodes=2)
    assert ("not-expected", "node3") in codes(ring)
    assert not ring.healthy, "an unexpected member counts toward quorum"


def test_votes_that_differ_from_configuration_are_reported() -> None:
    """This happens if a removed node is still running, or if a daemon did not apply a reload."""
    views = [replace(node_view(name), total_votes=3, expected_votes=3) for name in EXPECTED]
    assert merged(*views, total_votes=3, expected_votes=3).healthy
    ring = merged(*views, total_votes=3, expected_votes=5)
    assert not ring.healthy
    [finding] = ring.findings
    assert (finding.code, finding.severity) == ("votes-differ", Severity.ERROR)
    assert re.findall(r"\d+", finding.what) == ["3", "5"]
    assert [item.node for item in finding.evidence] == ["node1, node2, node3"]


WITH_DEVICE = ExpectedRing(EXPECTED, total_votes=5, expected_votes=5, device_votes=2)


def device_view(name: str, votes: int, *, registered: bool = True) -> NodeView:
    device = DeviceView("10.77.1.4", "lms", registered, alive=registered, votes_here=votes > 0, votes=votes)
    view = node_view(name)
    return replace(view, total_votes=3 + votes, expected_votes=5, quorum=3, device=device)


def test_voting_qdevice_is_healthy() -> None:
    ring = merge_views([device_view(name, 2) for name in EXPECTED], WITH_DEVICE)
    assert ring.healthy
    assert ring.findings == ()


def test_qdevice_without_vote_warns_with_vote_counts() -> None:
    views = [device_view("node1", 0, registered=False), device_view("node2", 0), device_view("node3", 2)]
    ring = merge_views(views, WITH_DEVICE)
    assert not ring.healthy
    assert ring.quorate
    [finding] = ring.findings
    assert (finding.code, finding.severity) == ("qdevice-no-vote", Severity.WARNING)
    assert all(value in finding.what for value in ("10.77.1.4", "2 votes", "node1, node2"))
    assert re.findall(r"\w*\d+", finding.why) == ["node1", "3", "5", "3"]
    assert [(item.node, "registered" in item.text) for item in finding.evidence] == [("node1", True), ("node2", False)]
    assert "not voting" in finding.evidence[1].text
    # An unrelated rollout is not rolled back just because the quorum device is down.
    assert merge_views(views, replace(WITH_DEVICE, needs_device=False)).healthy


def test_qdevice_with_wrong_vote_count_is_reported_as_vote_mismatch() -> None:
    views = [device_view(name, 1) for name in EXPECTED]
    [finding] = merge_views(views, WITH_DEVICE).findings
    assert finding.code == "votes-differ"


def test_votes_of_a_device_that_the_directory_does_not_know_are_no_fault() -> None:
    views = [device_view(name, 2) for name in EXPECTED]
    assert merged(*views, total_votes=3, expected_votes=3).healthy
    assert not merged(*views, total_votes=4, expected_votes=4).healthy


def test_votes_are_not_compared_for_corosync_1_4() -> None:
    views = [replace(node_view(name), corosync_version="1.4.10", expected_votes=1024) for name in EXPECTED]
    assert merged(*views, total_votes=3, expected_votes=3).healthy


@pytest.mark.parametrize(
    ("quorum", "total", "expected", "device"),
    [
        ("provider: corosync_votequorum", 3, 3, 0),
        ("provider: corosync_votequorum\nexpected_votes: 7", 3, 7, 0),
        ("provider: corosync_votequorum\nexpected_votes: 2", 3, 3, 0),
        ("provider: corosync_votequorum\nlast_man_standing: 1", 3, None, 0),
        ("provider: corosync_votequorum\ndevice {\nmodel: net\nvotes: 1\n}", 4, 4, 1),
        ("provider: corosync_votequorum\ndevice {\nmodel: net\n}", 5, 5, 2),
        ("", None, None, 0),
    ],
)
def test_expected_votes_are_derived_from_configuration(
    quorum: str, total: int | None, expected: int | None, device: int
) -> None:
    nodes = "".join(f"node {{\nname: node{n}\nnodeid: {n}\nring0_addr: 10.0.0.{n}\n}}\n" for n in (1, 2, 3))
    conf = f"totem {{\nversion: 2\n}}\nnodelist {{\n{nodes}}}\nquorum {{\n{quorum}\n}}\n".encode()
    ring = expected_ring([Node(name, "host") for name in EXPECTED], conf, DEFAULT_RELEASE)
    assert ring == ExpectedRing(EXPECTED, {1: "node1", 2: "node2", 3: "node3"}, total, expected, device)


@pytest.mark.parametrize("other_reachable", [True, False])
def test_node_with_default_configuration_does_not_count_as_quorate(*, other_reachable: bool) -> None:
    """Otherwise a reinstalled node would be mistaken for the cluster."""
    sample = {"nodelist.node.0.nodeid": "1", "nodelist.node.0.ring0_addr": "127.0.0.1"}
    alone = replace(node_view("node1", ("node1",), ring_id="1.5"), expected_votes=1, quorum=1, settings=sample)
    other = replace(
        node_view("node2", ("node2",), ring_id="2.9", reachable=other_reachable), expected_votes=2, quorum=1
    )
    ring = merged(alone, other, nodes=2)
    assert ring.members == (("node2",) if other_reachable else ())
    assert "split-brain" not in dict(codes(ring))


def test_cluster_without_quorum_counts_its_largest_partition_and_claims_nothing_about_services() -> None:
    ring = merged(node_view("node1", ("node1",), quorate=False), *(node_view(n, running=False) for n in EXPECTED[1:]))
    assert (ring.members, ring.member_count) == ((), "1 of 3")
    [lost] = [finding for finding in ring.findings if finding.code == "majority-lost"]
    assert "service" not in lost.what
