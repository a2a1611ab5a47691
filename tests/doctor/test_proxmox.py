"""The doctor's diagnoses and advice for Proxmox VE."""

from __future__ import annotations

import pytest

from corotui.cluster.finding import Finding, RollOut, Severity
from corotui.errors import AuthenticationError, NodeUnreachableError
from tests.support.pmxcfs_outputs import FROZEN, STOPPED, mounted
from tests.support.recorded_evidence import RecordedNode, conf_of, findings, remove_from_ring

Nodes = dict[str, RecordedNode]


def set_pmxcfs(nodes: Nodes, others: str, third: str) -> None:
    for name, node in nodes.items():
        node.facts["managers"] = "proxmox"
        node.ring["pmxcfs"] = (0, third if name == "node3" else others)


def errors(found: tuple[Finding, ...]) -> list[tuple[str, str | None]]:
    return [(finding.code, finding.node) for finding in found if finding.severity is Severity.ERROR]


async def test_healthy_proxmox_cluster_has_no_findings(nodes: Nodes) -> None:
    set_pmxcfs(nodes, mounted(), mounted())
    assert await findings(nodes) == ()


@pytest.mark.parametrize(
    ("output", "code"), [(STOPPED, "pmxcfs-stopped"), (FROZEN, "pmxcfs-frozen")], ids=["stopped", "frozen"]
)
async def test_fix_for_pmxcfs_restarts_only_its_service(nodes: Nodes, output: str, code: str) -> None:
    set_pmxcfs(nodes, mounted(), output)
    found = await findings(nodes)
    assert errors(found) == [(code, "node3")]
    (remedy,) = found[0].remedies
    assert "restart pve-cluster" in remedy.commands[0]
    assert not remedy.starts_corosync


async def test_stopped_pmxcfs_is_the_cause_of_a_rejected_login(nodes: Nodes) -> None:
    set_pmxcfs(nodes, mounted(offline=["node3"]), STOPPED)
    nodes["node3"].error = AuthenticationError("login failed", node="node3", stage="authenticate")
    found = await findings(nodes)
    assert errors(found) == [("pmxcfs-stopped", "node3"), ("node-unreachable", "node3")]
    assert [remedy.is_automatic for finding in found for remedy in finding.remedies] == [False]


async def test_pmxcfs_is_not_started_automatically_on_a_node_with_an_outdated_file(nodes: Nodes) -> None:
    """pve-cluster.service would also start corosync."""
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    set_pmxcfs(nodes, mounted(offline=["node3"]), STOPPED)
    for name in ("node1", "node2"):
        nodes[name].conf("config_version: 1", "config_version: 2")
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    assert not next(finding for finding in found if finding.code == "pmxcfs-stopped").remedies[0].is_automatic


async def test_local_files_that_are_newer_than_etc_pve_are_published(nodes: Nodes) -> None:
    newer = mounted(local=f"local {'b' * 64} 4")
    set_pmxcfs(nodes, newer, newer)
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    assert errors(found) == [("pmxcfs-conf-differs", None)]
    assert found[0].remedies[0].action == RollOut()


@pytest.mark.parametrize("third", [STOPPED, mounted(quorate=False)], ids=["pmxcfs stopped", "read-only"])
async def test_node_removed_by_delnode_is_never_started(nodes: Nodes, third: str) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    set_pmxcfs(nodes, mounted(nodes=["node1", "node2"]), third)
    found = await findings(nodes)
    assert [finding.code for finding in found if finding.node == "node3"] == ["proxmox-node-removed"]
    assert not any(remedy.starts_corosync for finding in found for remedy in finding.remedies)


async def test_node_with_another_name_in_proxmox_is_not_mistaken_for_removed(nodes: Nodes) -> None:
    set_pmxcfs(nodes, mounted(nodes=["node1", "node2", "hv3"], offline=["hv3"]), STOPPED)
    remove_from_ring(nodes)
    nodes["node3"].error = NodeUnreachableError("no route", node="node3", stage="connect")
    assert errors(await findings(nodes)) == [("node-unreachable", "node3")]


async def test_lone_survivor_is_told_how_to_force_quorum(nodes: Nodes) -> None:
    set_pmxcfs(nodes, mounted(quorate=False, offline=["node2", "node3"]), STOPPED)
    nodes["node1"].alone()
    for name in ("node2", "node3"):
        nodes[name].error = NodeUnreachableError("no route", node=name, stage="connect")
    advice = [remedy for finding in await findings(nodes) for remedy in finding.remedies]
    assert [remedy.node for remedy in advice if "pvecm expected 1" in remedy.manual] == ["node1"]


async def test_forcing_quorum_is_offered_although_the_unreachable_nodes_have_no_majority(nodes: Nodes) -> None:
    nodes["node1"].alone()
    nodes["node2"].stopped()
    set_pmxcfs(nodes, mounted(quorate=False, offline=["node2", "node3"]), STOPPED)
    nodes["node3"].error = NodeUnreachableError("no route", node="node3", stage="connect")
    advice = [remedy for finding in await findings(nodes) for remedy in finding.remedies]
    assert [remedy.node for remedy in advice if "pvecm expected 1" in remedy.manual] == ["node1"]
