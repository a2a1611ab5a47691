"""The state of pmxcfs in the findings, the health, the exit codes and the metrics of a cluster."""

from dataclasses import replace

import pytest

from corotui.cli.exporter.series import ring_metrics
from corotui.cluster.json_form import from_json_form
from corotui.errors import AuthenticationError, NodeUnreachableError
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import NodeView, Ring
from corotui.monitor.proxmox.pmxcfs import CODES, pmxcfs_findings
from corotui.monitor.query import unreachable_view
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.monitor.verdict.document import ring_document
from corotui.monitor.verdict.model import CheckState
from corotui.stack.facts.pmxcfs import parse_pmxcfs
from tests.support.pmxcfs_outputs import FROZEN, NODES, STOPPED, mounted
from tests.support.ring_outputs import node_view

REJECTED = AuthenticationError("login failed", node="node3", stage="authenticate")
NO_ROUTE = NodeUnreachableError("no route", node="node3", stage="connect")


def ring_of(others: str, third: str | NodeView) -> Ring:
    """Return a cluster in which node1 and node2 have one output of `pmxcfs_state`, and node3 has another."""
    views = [replace(node_view(name), pmxcfs=parse_pmxcfs(others)) for name in NODES[:2]]
    views.append(replace(node_view("node3"), pmxcfs=parse_pmxcfs(third)) if isinstance(third, str) else third)
    return merge_views(views, ExpectedRing(NODES))


def codes(ring: Ring) -> list[tuple[str, str | None]]:
    return [(finding.code, finding.node) for finding in ring.findings if finding.code in CODES]


@pytest.mark.parametrize(
    ("others", "third", "found"),
    [
        (mounted(offline=["node3"]), STOPPED, ("pmxcfs-stopped", "node3")),
        (mounted(), FROZEN, ("pmxcfs-frozen", "node3")),
        (mounted("syncing 30"), FROZEN, ("pmxcfs-frozen", "node3")),
        (mounted("syncing 30"), mounted("syncing 30"), ("pmxcfs-blocked", None)),
        (mounted(), mounted("left"), ("pmxcfs-out-of-sync", "node3")),
        (mounted(), mounted(quorate=False), ("pmxcfs-out-of-sync", "node3")),
        (mounted(), mounted(local=f"local {'b' * 64} 4"), ("pmxcfs-conf-differs", "node3")),
    ],
    ids=["stopped", "frozen", "frozen and waited for", "blocked", "failed", "disconnected", "differs"],
)
def test_pmxcfs_fault_has_one_finding_and_makes_the_cluster_unhealthy(
    others: str, third: str, found: tuple[str, str | None]
) -> None:
    ring = ring_of(others, third)
    assert codes(ring) == [found]
    assert ring_document(ring)["healthy"] is False
    assert cluster_verdict(ring).exit_code == 1
    assert cluster_verdict(ring).check_state is CheckState.CRITICAL


@pytest.mark.parametrize("output", ["", mounted(), mounted("syncing 1")], ids=["no Proxmox", "ok", "syncing"])
def test_cluster_without_pmxcfs_fault_is_healthy(output: str) -> None:
    ring = ring_of(output, output)
    assert ring.is_operational


def test_unreadable_state_is_not_reported_as_healthy() -> None:
    ring = ring_of(mounted(), "proxmox\nfailed 1\nerror Permission denied")
    assert codes(ring) == [("pmxcfs-unreadable", "node3")]
    assert not ring.is_operational


def test_node_without_quorum_is_read_only() -> None:
    alone = replace(node_view("node3", ("node3",), quorate=False), pmxcfs=parse_pmxcfs(mounted(quorate=False)))
    ring = ring_of(mounted(offline=["node3"]), alone)
    assert codes(ring) == [("pmxcfs-read-only", "node3")]


@pytest.mark.parametrize(
    ("others", "error", "found"),
    [
        (mounted(offline=["node3"]), REJECTED, [("pmxcfs-stopped", "node3")]),
        (mounted(), REJECTED, [("pmxcfs-login", "node3")]),
        (mounted("syncing 30"), REJECTED, [("pmxcfs-blocked", "node3")]),
        (mounted(), NO_ROUTE, []),
        ("", REJECTED, []),
    ],
    ids=["offline", "online", "waited for", "no route", "no Proxmox"],
)
def test_failed_login_is_explained_by_the_other_nodes(
    others: str, error: NodeUnreachableError, found: list[tuple[str, str]]
) -> None:
    assert codes(ring_of(others, unreachable_view("node3", error))) == found


def test_failed_logins_on_all_nodes_point_to_pmxcfs_only_for_a_proxmox_file() -> None:
    views = [unreachable_view(name, REJECTED) for name in NODES]
    assert [finding.code for finding in pmxcfs_findings(views, is_proxmox=True)] == ["pmxcfs-login"]
    assert not pmxcfs_findings(views)


def test_state_is_exported_as_a_metric_and_survives_the_history() -> None:
    ring = ring_of(mounted(), FROZEN)
    metrics = {metric.name: metric.samples for metric in ring_metrics("lab", ring, now=0)}
    states = {
        sample.labels["node"]: sample.labels["state"] for sample in metrics["ha_cluster_pmxcfs_state"] if sample.value
    }
    assert states == {"node1": "ok", "node2": "ok", "node3": "frozen"}
    assert metrics["ha_cluster_corosync_healthy"][0].value == 0
    assert from_json_form(NodeView, ring.nodes[0].to_json()) == ring.nodes[0]
