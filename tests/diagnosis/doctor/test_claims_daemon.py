"""Situations in which the evidence of a finding about the daemon or its files holds, but a bolder claim is false."""

import time

import pytest

from corotui.cluster.basis import BasisKind
from corotui.cluster.finding import Finding
from corotui.errors import AuthenticationError
from tests.support.pmxcfs_outputs import STOPPED, mounted
from tests.support.recorded_evidence import DOWN, RecordedNode, cut_off, findings, remove_from_ring

Nodes = dict[str, RecordedNode]
NO_DESCRIPTORS = "[QB    ] shm connection FAILED: Too many open files (24)"


async def finding_with(nodes: Nodes, code: str) -> Finding:
    [finding] = [finding for finding in await findings(nodes) if finding.code == code]
    return finding


def log(node: RecordedNode, message: str, *, age: float = 0) -> None:
    at = time.strftime("%Y-%m-%dT%H:%M:%S+00:00", time.gmtime(time.time() - age))
    node.doctor["journal"] = (0, f"{at} {node.node} corosync[9]:   {message}")


def reject_tools(node: RecordedNode) -> None:
    node.ring |= dict.fromkeys(("cmap", "stats", "cfgtool", "quorumtool"), DOWN)
    node.ring["listening"] = (0, "")


def fail_to_start(nodes: Nodes, message: str, *, status: int) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped(active="failed", result="exit-code", status=status, test=status)
    log(nodes["node3"], f"[MAIN  ] {message}", age=60)


async def test_member_without_free_descriptors_is_not_restarted(nodes: Nodes) -> None:
    reject_tools(nodes["node3"])
    log(nodes["node3"], NO_DESCRIPTORS)
    [finding] = await findings(nodes)
    assert (finding.code, finding.node, finding.certain) == ("descriptors-used-up", "node3", True)
    assert [remedy.is_automatic for remedy in finding.remedies] == [False]


async def test_old_lack_of_descriptors_is_not_the_certain_cause_of_a_hang(nodes: Nodes) -> None:
    node = nodes["node3"]
    node.ring |= {"cmap": (124, ""), "stats": (125, ""), "cfgtool": (125, ""), "quorumtool": (125, "")}
    log(node, "[QB    ] Could not accept client connection: Too many open files (24)", age=1200)
    finding = await finding_with(nodes, "descriptors-used-up")
    assert (finding.basis.kind, finding.certain) == (BasisKind.REPORTED, False)


async def test_daemon_that_rejects_its_tools_is_neither_stopped_nor_slow(nodes: Nodes) -> None:
    reject_tools(nodes["node3"])
    [finding] = await findings(nodes)
    assert (finding.code, finding.node, finding.certain) == ("daemon-hung", "node3", True)
    assert finding.evidence[0].text == DOWN[1]
    assert not finding.remedies[0].starts_corosync


@pytest.mark.parametrize("options", ["-f -c /etc/corosync/test.conf", "-fc/etc/corosync/test.conf"])
async def test_daemon_started_with_another_file_is_not_just_restarted(nodes: Nodes, options: str) -> None:
    cut_off(nodes)
    nodes["node3"].change("facts", "processes", "corosync -f", f"corosync {options}")
    nodes["node3"].change("ring", "cmap", "crypto_cipher (str) = aes256", "crypto_cipher (str) = aes128")
    finding = await finding_with(nodes, "running-differs")
    [remedy] = finding.remedies
    assert not remedy.starts_corosync
    assert "/etc/corosync/test.conf" in remedy.title


async def test_authkey_that_exists_but_is_denied_is_not_called_missing(nodes: Nodes) -> None:
    fail_to_start(nodes, "Could not open /etc/corosync/authkey: Permission denied", status=8)
    assert "Permission denied" in (await finding_with(nodes, "authkey-missing")).what


async def test_log_directory_that_exists_is_not_created(nodes: Nodes) -> None:
    message = "Can't open logfile '/var/log/cluster/corosync.log' for reason: Read-only file system (30)."
    fail_to_start(nodes, message, status=7)
    nodes["node3"].doctor["directories"] = (0, "read-only /var/log/cluster")
    finding = await finding_with(nodes, "log-directory-missing")
    assert "Read-only file system" in finding.what
    assert not finding.remedies[0].is_automatic


async def test_program_outside_the_path_is_not_called_uninstalled(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    node = nodes["node3"]
    node.stopped()
    node.ring = dict.fromkeys(("version", "cmap", "cfgtool", "quorumtool"), (127, ""))
    node.facts |= {"programs": "", "version": "", "packages": ""}
    assert "not installed" not in (await finding_with(nodes, "not-installed")).what


async def test_authkey_that_only_its_group_may_read_is_reported_with_its_mode(nodes: Nodes) -> None:
    """The group root usually has no other member."""
    nodes["node3"].change("facts", "authkey", " 400 ", " 440 ")
    assert "0440" in (await finding_with(nodes, "authkey-readable")).what


async def test_node_that_was_never_added_is_not_called_removed(nodes: Nodes) -> None:
    cut_off(nodes)
    for name in ("node1", "node2"):
        nodes[name].conf("node3", "node4")
        nodes[name].conf("10.77.3.3", "10.77.3.4")
    found = await findings(nodes, conf=nodes["node1"].facts["conf"].encode())
    [finding] = [finding for finding in found if (finding.code, finding.node) == ("conf-differs", "node3")]
    assert "removed" not in finding.what


async def test_pmxcfs_that_is_offline_for_its_peers_is_only_reported(nodes: Nodes) -> None:
    """It may be running in local mode."""
    for name, node in nodes.items():
        node.facts["managers"] = "proxmox"
        node.ring["pmxcfs"] = (0, STOPPED if name == "node3" else mounted(offline=["node3"]))
    nodes["node3"].error = AuthenticationError("login failed", node="node3", stage="authenticate")
    finding = await finding_with(nodes, "pmxcfs-stopped")
    assert finding.basis.kind is BasisKind.REPORTED
    assert "not running" not in finding.what
