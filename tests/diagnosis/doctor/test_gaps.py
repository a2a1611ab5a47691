"""The doctor concludes nothing from what a failed tool has left unread."""

import pytest

from corotui.cluster.gap_log import GapLog, noting_gaps
from corotui.cluster.gaps import Topic
from tests.support.recorded_evidence import cut_off, findings, recorded_nodes


@pytest.mark.parametrize(
    ("section", "tool", "topic"),
    [
        ("conf", "head", Topic.CONF),
        ("conf-file", "stat", Topic.CONF),
        ("authkey", "sha256sum", Topic.AUTHKEY),
        ("addresses", "ip", Topic.ADDRESSES),
        ("service", "systemctl", Topic.SERVICE),
        ("processes", "date", Topic.PROCESSES),
        ("names", "getent", Topic.NAMES),
        ("nftables", "nft", Topic.FIREWALL),
    ],
)
@pytest.mark.parametrize("broken", [("node3",), ("node1", "node2", "node3")], ids=["one", "all"])
async def test_failed_tool_in_a_healthy_cluster_is_only_a_gap(section, tool, topic, broken):
    nodes = recorded_nodes()
    for name in broken:
        nodes[name].fail(section, tool)
    with noting_gaps(GapLog()) as log:
        assert await findings(nodes) == ()
    assert [(gap.node, gap.topic, gap.failure.tool) for gap in log.gaps] == [(name, topic, tool) for name in broken]


@pytest.mark.parametrize("has_failed", [False, True])
async def test_firewall_is_ruled_out_only_if_it_was_read(has_failed):
    nodes = recorded_nodes()
    cut_off(nodes)
    nodes["node1"].hears(node2=True, node3=True)
    nodes["node2"].hears(node1=True, node3=True)
    nodes["node3"].hears(node1=False, node2=False)
    if has_failed:
        nodes["node3"].fail("nftables", "nft")
    finding, *_ = await findings(nodes)
    assert finding.code == "silent-drop"
    assert any(item.node == "node3" and "nft" in item.source for item in finding.evidence) is not has_failed
