"""Parsing the output of corosync's tools, for all releases since 1.4.

The fixtures for 2.4.6 and 1.4.10 were recorded on real clusters. Those for 3.0.4 are derived from its source (see the
README of the fixtures).
"""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.model import Node
from corotui.cluster.text import parse_int
from corotui.monitor import tools
from corotui.monitor.expected import ExpectedRing, names_from_conf
from corotui.monitor.membership import merge_views
from corotui.monitor.model import ErrorReason, LinkView, NodeView
from corotui.monitor.node_report import NodeReport, make_view, parse_report
from corotui.monitor.query import named_views
from corotui.ssh.remote_script import OutputSection
from tests.support.assertions import assert_never_raises
from tests.support.ring_outputs import NAMES, node_view, recorded, sections_317

MALFORMED = st.text() | st.lists(
    st.sampled_from(
        [
            "Quorate:          Yes",
            "Ring ID:",
            "Node ID:          99999999999999999999999999999",
            "    Nodeid      Votes Name",
            "         1          1 n1 (local)",
            "         0          1            Qdevice",
            "LINK ID 0 udp",
            "RING ID 0",
            "\tstatus\t= Marking ringid 0 interface 10.0.0.1 FAULTY",
            "\t\tnodeid:          2:\tconnected",
            "nodeid: 2 reachable",
            "   LINK: 0 udp (10.77.0.1->10.77.0.2) enabled connected mtu: 1446",
            "nodelist.node.0.nodeid (u32) = x",
            "runtime.members.²",
            "²",
        ]
    )
).map("\n".join)


@given(MALFORMED)
def test_corosync_tool_output_parsers_never_raise_exceptions(text: str) -> None:
    assert_never_raises(tools.parse_quorum, text)
    assert_never_raises(tools.parse_links, text)
    for values in (tools.parse_map(text), tools.parse_objects(text)):
        assert_never_raises(tools.local_node_id, values)
        assert_never_raises(tools.member_ids, values)


def test_parse_int_accepts_only_64_bit_decimals() -> None:
    assert parse_int(" 18446744073709551615 ") == 2**64 - 1
    assert [parse_int(text) for text in ("", "-", "1.5", "²", "1" * 21, None)] == [None] * 6


def quorum_status(text: str) -> tools.QuorumStatus:
    found = tools.parse_quorum(text)
    assert found is not None
    return found


def test_quorumtool_3_1_7_output_is_parsed() -> None:
    found = quorum_status(recorded("3.1.7-quorumtool-s"))
    assert found.quorate is True
    assert (found.node_id, found.ring_id, found.provider) == (1, "1.9", "corosync_votequorum")
    assert (found.expected_votes, found.total_votes, found.quorum, found.votes) == (2, 2, 1, 1)
    assert found.flags == ("2Node", "Quorate", "WaitForAll")
    assert found.members == (
        tools.QuorumMember(1, 1, local=True),
        tools.QuorumMember(2, 1),
    )


def test_member_without_name_is_parsed() -> None:
    """This happens with udp if the member is missing from the node's corosync.conf."""
    found = quorum_status(recorded("3.1.7-quorumtool-s") + "         3          1 \n")
    assert [member.node_id for member in found.members] == [1, 2, 3]
    found = quorum_status("Nodeid     Name\n   1   n1 (local)\n   3   \n")
    assert [member.node_id for member in found.members] == [1, 3]


@pytest.mark.parametrize(
    ("name", "states", "votes", "total"),
    [
        ("3.1.7-qdevice-quorumtool-s", ["A,V,NMW", "A,V,NMW", "A,V,NMW"], 2, 5),
        ("3.1.7-qnetd-stopped-quorumtool-s", ["A,NV,NMW", "A,NV,NMW", "A,NV,NMW"], 0, 3),
        ("3.1.7-qdevice-stopped-quorumtool-s", ["NR", "A,V,NMW", "A,V,NMW"], 0, 3),
        ("3.1.7-quorumtool-p", ["NR", "NR"], None, 2),
    ],
)
def test_quorumtool_parser_counts_the_votes_of_a_quorum_device(
    name: str, states: list[str], votes: int | None, total: int
) -> None:
    found = quorum_status(recorded(name))
    assert [member.device for member in found.members] == states
    assert (found.device_votes, found.total_votes) == (votes, total)


def test_quorumtool_with_all_addresses_marks_local_member() -> None:
    found = quorum_status(recorded("3.1.7-quorumtool-a"))
    assert [member.local for member in found.members] == [True, False]


def test_quorumtool_output_with_activity_blocked_is_parsed_as_not_quorate() -> None:
    text = recorded("3.1.7-quorumtool-s").replace("Quorate:          Yes", "Quorate:          No")
    text = text.replace("Quorum:           1  ", "Quorum:           2 Activity blocked")
    found = quorum_status(text)
    assert found.quorate is False
    assert found.quorum == 2


def test_quorumtool_error_parses_to_none() -> None:
    assert tools.parse_quorum("Cannot initialize CMAP service\n") is None


def test_cfgtool_3_1_7_output_is_parsed() -> None:
    links = {link: {1: "localhost", 2: "connected"} for link in (0, 1)}
    assert tools.parse_links(recorded("3.1.7-cfgtool-s")) == tools.CfgtoolStatus(1, "knet", links)


def test_cmapctl_3_1_7_output_is_parsed() -> None:
    values = tools.parse_map(recorded("3.1.7-cmapctl"))
    assert values["totem.cluster_name"] == "research"
    assert tools.local_node_id(values) == 1
    assert tools.member_ids(values) == (1, 2)


def test_node_that_left_is_not_a_member() -> None:
    text = recorded("3.1.7-cmapctl").replace("members.2.status (str) = joined", "members.2.status (str) = left")
    assert tools.member_ids(tools.parse_map(text)) == (1,)


def view_of_2_4(kind: str = "") -> NodeView:
    sections = {
        "version": OutputSection("Corosync Cluster Engine, version '2.4.6'", 0),
        "cmap": OutputSection(recorded(f"2.4.6-{kind}cmapctl"), 0),
        "stats": OutputSection(recorded("2.4.6-cmapctl-stats"), 1),
        "cfgtool": OutputSection(recorded(f"2.4.6-{kind}cfgtool-s"), 1 if kind else 0),
        "quorumtool": OutputSection(recorded(f"2.4.6-{kind}quorumtool-s"), 0),
    }
    return make_view(parse_report("node1", sections, 5.0), NAMES)


def report_of_1_4(*, quorum: str = "1.4.10-quorumtool-s") -> NodeReport:
    sections = {
        "version": OutputSection("Corosync Cluster Engine, version '1.4.10'", 0),
        "objects": OutputSection(recorded("1.4.10-objctl-a"), 0),
        "cfgtool": OutputSection(recorded("1.4.10-cfgtool-s"), 0),
        "quorumtool": OutputSection(recorded(quorum), 0),
    }
    return parse_report("node1", sections, 5.0)


def test_cfgtool_3_0_4_links_are_parsed() -> None:
    found = tools.parse_links(recorded("3.0.4-cfgtool-s-from-source"))
    assert found is not None
    assert found.links[0] == {1: "localhost", 2: "connected", 3: "disconnected"}


def test_cfgtool_links_before_3_0_4_are_parsed() -> None:
    lines = (
        "Printing link status.",
        "Local node ID 1",
        "LINK ID 0",
        "\taddr\t= 10.77.0.1",
        "\tstatus:",
        "\t\tnodeid  1:\tlink enabled:1\tlink connected:1",
        "\t\tnodeid  2:\tlink enabled:1\tlink connected:1",
        "\t\tnodeid  3:\tlink enabled:0\tlink connected:0",
    )
    sections = {
        "cmap": OutputSection("totem.transport (str) = knet\nruntime.votequorum.this_node_id (u32) = 1", 0),
        "cfgtool": OutputSection("\n".join(lines), 0),
    }
    view = make_view(parse_report("node1", sections, 5.0), NAMES)
    assert view.links == (
        LinkView(0, "node2", connected=True),
        LinkView(0, "node3", connected=False, enabled=False),
    )


def test_healthy_corosync_2_4_node_is_parsed() -> None:
    view = view_of_2_4()
    assert (view.corosync_version, view.ring_id, view.quorate, view.error) == ("2.4.6", "1/13", True, "")
    assert view.members == ("node1", "node2", "node3")
    assert (view.node_id, view.votes, view.total_votes, view.quorum) == (1, 1, 3, 2)
    assert (view.retransmits, view.token_losses) == (0, 0)
    assert {(link.link, link.peer) for link in view.links if link.connected} == {
        (link, peer) for link in (0, 1) for peer in ("node2", "node3")
    }


def test_faulty_ring_and_departed_node_are_disconnected_in_corosync_2_4() -> None:
    view = view_of_2_4("faulty-")
    assert view.members == ("node1", "node2")
    assert view.links == (
        LinkView(0, "node2", connected=True),
        LinkView(0, "node3", connected=False),
        LinkView(1, "node2", connected=False),
        LinkView(1, "node3", connected=False),
    )
    codes = [(finding.code, finding.place) for finding in merge_views([view], ExpectedRing(("node1",))).findings]
    assert codes == [("not-expected", ""), ("link-down", "link 1 node1-node2")]


def test_corosync_1_4_node_without_quorum_provider_uses_majority() -> None:
    report = report_of_1_4()
    assert report.node_id == 16928010
    view = make_view(report, {16928010: "node1", 33705226: "node2"})
    assert (view.running, view.corosync_version, view.ring_id, view.error) == (True, "1.4.10", "", "")
    assert view.members == ("node1", "node2")
    assert (view.quorate, view.flags) == (True, ("NoProvider",)), "two of three members"
    assert view.links == (LinkView(0, "node2", connected=True),)


def test_isolated_corosync_1_4_node_is_not_quorate_despite_quorumtool_output() -> None:
    report = report_of_1_4()
    text = recorded("1.4.10-objctl-a").replace("33705226.status=joined", "33705226.status=left")
    alone = parse_report("node1", {**report.sections, "objects": OutputSection(text, 0)}, 5.0)
    assert not make_view(alone, {}).quorate


def test_unnamed_corosync_1_4_member_is_shown_by_address() -> None:
    view = make_view(report_of_1_4(), {16928010: "node1"})
    assert view.members == ("node1", "10.77.2.2")
    assert view.links == (LinkView(0, "10.77.2.2", connected=True),)


def test_corosync_1_4_node_ids_are_derived_from_addresses() -> None:
    conf = b"totem {\n  version: 2\n  interface {\n    member {\n      memberaddr: 10.77.2.1\n    }\n  }\n}\n"
    nodes = [Node("node1", "10.77.2.1"), Node("node2", "10.77.2.2"), Node("node3", "db3.example")]
    assert names_from_conf(conf, nodes) == {16928010: "node1", 33705226: "node2"}
    assert names_from_conf(b"nodelist {\n  node {\n    name: a\n    nodeid: 7\n  }\n}\n", nodes) == {7: "a"}
    assert names_from_conf(None, nodes) == {}


def test_missing_nodeid_is_derived_from_address_as_in_corosync_2() -> None:
    conf = b"nodelist {\n  node {\n    ring0_addr: 10.77.2.1\n  }\n}\n"
    assert names_from_conf(conf, [Node("node1", "10.77.2.1")]) == {172818945: "node1"}


def test_unnamed_nodelist_entry_is_matched_by_address() -> None:
    nodes = [Node("a", "10.77.2.1"), Node("b", "db2.example"), Node("c", "192.0.2.3")]
    addresses = enumerate(("10.77.2.1", "b", "10.77.2.3"), 1)
    entries = "".join(f"node {{\nnodeid: {number}\nring0_addr: {address}\n}}\n" for number, address in addresses)
    assert names_from_conf(f"nodelist {{\n{entries}}}\n".encode(), nodes) == {1: "a", 2: "b"}


def test_corosync_1_4_cluster_is_healthy_if_directory_lists_different_node_ids() -> None:
    first = report_of_1_4()
    status = OutputSection(recorded("1.4.10-cfgtool-s").replace("16928010", "33705226"), 0)
    second = parse_report("node2", {**first.sections, "cfgtool": status}, 5.0)
    views = named_views([first, second], {1: "node1", 2: "node2"})
    assert [view.members for view in views] == [("node1", "node2")] * 2
    assert merge_views(views, ExpectedRing(("node1", "node2"))).findings == ()


def test_corosync_1_4_votequorum_output_is_parsed() -> None:
    found = quorum_status(recorded("1.4.10-votequorum-quorumtool-s"))
    assert (found.quorate, found.ring_id, found.provider) == (True, "53", "corosync_votequorum")
    assert (found.votes, found.expected_votes, found.total_votes, found.quorum) == (1, 3, 3, 2)


@pytest.mark.parametrize(
    ("answer", "is_running", "reason"),
    [
        ("corosync is not running as root, so the tool was skipped (CS_ERR_LIBRARY)", False, ErrorReason.NOT_RUNNING),
        ("Could not initialize objdb library. Error 6", True, ErrorReason.BUSY),
    ],
)
def test_corosync_1_4_is_stopped_only_without_a_process(answer: str, is_running: bool, reason: ErrorReason) -> None:
    sections = {name: OutputSection(answer, 1) for name in ("objects", "cfgtool", "quorumtool")}
    sections["version"] = OutputSection("Corosync Cluster Engine, version '1.4.10'", 0)
    view = make_view(parse_report("node1", sections, 5.0), {})
    assert (view.running, view.error_reason) == (is_running, reason)


def test_signed_corosync_1_4_node_id_is_converted_to_unsigned() -> None:
    found = tools.parse_links("Printing ring status.\nLocal node ID -1879028470\nRING ID 0\n\tid\t= 10.77.0.144\n")
    assert found is not None
    assert found.node_id == 2415938826


def test_objctl_1_4_output_is_parsed() -> None:
    values = tools.parse_objects(recorded("1.4.10-objctl-a"))
    assert values["totem.transport"] == "udpu"
    assert tools.member_ids(values) == (16928010, 33705226)


def test_truncated_statistics_report_no_links_as_down() -> None:
    cut = OutputSection("stats.knet.node2.link0.connected (u8) = 0\n", None, limit=2 << 20)
    view = make_view(parse_report("node1", {**sections_317(), "stats": cut}, 0.0), NAMES)
    assert view.links == ()
    ring = merge_views([view, node_view("node2"), node_view("node3")], ExpectedRing(tuple(NAMES.values())))
    [too_large] = [finding for finding in ring.findings if finding.code == "answer-too-large"]
    assert too_large.node == "node1"
    assert "stats" in too_large.what
    assert "2,048 KiB" in too_large.what
