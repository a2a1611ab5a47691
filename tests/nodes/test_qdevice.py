"""`corotui qdevice` on real nodes with a real corosync-qnetd: votes are proved, quorum is kept, failures are undone."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.cli_runner import corotui, on_all, wait_until_healthy
from tests.support.nodes.cli_runner import directory as own_directory
from tests.support.nodes.practice_factory import PracticeFactory, shared_cluster
from tests.support.nodes.quorum_watch import QuorumWatch
from tests.support.nodes.ring_setup import conf_text, form_ring, inside

pytestmark = pytest.mark.nodes

DATABASE = "/etc/corosync/qdevice/net/nssdb"
DROP_IN = "/etc/systemd/system/corosync-qdevice.service.d"


def killed_at(step: str, *words: str) -> None:
    """Runs a verb and kills it as soon as it names a step."""
    process = subprocess.Popen([sys.executable, "-m", "corotui", *words], stderr=subprocess.PIPE, text=True)
    assert process.stderr is not None
    for line in process.stderr:
        if step in line:
            process.kill()
            break
    assert process.wait() == -9, f"it ended before {step}"


@contextmanager
def quorum_watched(practice: PracticeCluster) -> Iterator[None]:
    """The test fails if a node was without quorum at any look while the block runs."""
    with QuorumWatch(practice) as watch:
        yield
    watch.assert_kept()


PURGE = "apt-get -q -y purge corosync-qdevice >/dev/null 2>&1; rm -rf /etc/corosync/qdevice"
# What an earlier test may have left of its device; the package stays.
WIPE_DEVICE = f"""
[ ! -d {DROP_IN} ] || {{ rm -r {DROP_IN}; systemctl daemon-reload; }}
! systemctl -q is-enabled corosync-qdevice || systemctl disable --now corosync-qdevice
systemctl reset-failed corosync-qdevice 2>/dev/null || true  # it may end with 1 when it is stopped
rm -rf /etc/corosync/qdevice /var/lib/corotui
"""


@pytest.fixture(scope="module")
def three_nodes(possible: None) -> Iterator[PracticeCluster]:
    """Three nodes and a qnetd host, shared by the tests of this file: packages are installed there once."""
    with shared_cluster("qnetd", Shape(installed=True, qnetd=True)) as shared:
        yield shared


def start(practice: PracticeCluster, where: Path) -> tuple[str, str]:
    """A ring without a device, whose configuration is in a new cluster directory; returns that and the qnetd host."""
    practice_clusters.heal(name=practice.name)
    on_all(practice, WIPE_DEVICE)
    form_ring(practice)
    made = own_directory(practice, where / "db")
    (made / "corosync.conf").write_text(conf_text(practice))
    assert practice.qnetd is not None
    return str(made), practice.qnetd.host


def flags(practice: PracticeCluster, node: str) -> dict[str, str]:
    """What quorumtool prints on a node before its table."""
    text = inside(practice, node, "corosync-quorumtool -s || true")
    return {
        key.strip(): value.strip() for key, _, value in (line.partition(":") for line in text.splitlines()) if value
    }


def findings(directory: str) -> list[str]:
    """The codes of what the doctor finds."""
    told = json.loads(corotui("doctor", "--json", directory).stdout)
    return [finding["code"] for finding in told["findings"]]


def has_no_device(practice: PracticeCluster, votes: int) -> None:
    """Nothing of a device is left on any node, and the ring counts its own votes only."""
    for node in practice.nodes:
        found = flags(practice, node.name)
        assert (found["Expected votes"], found["Total votes"], "Qdevice" in found["Flags"]) == (str(votes),) * 2 + (
            False,
        )
        assert inside(practice, node.name, f"ls {DATABASE}* 2>/dev/null || echo none") == "none"
        assert inside(practice, node.name, "systemctl is-active corosync-qdevice || true") == "inactive"
        assert inside(practice, node.name, "systemctl is-enabled corosync-qdevice 2>/dev/null || true") in (
            "disabled",
            "",
        )


def test_a_device_is_added_proved_and_removed_while_quorum_is_kept(
    three_nodes: PracticeCluster, tmp_path: Path
) -> None:
    practice = three_nodes
    directory, host = start(practice, tmp_path)
    inside(practice, "qnetd", "apt-get -q -y purge corosync-qnetd >/dev/null 2>&1; rm -rf /etc/corosync/qnetd")

    with quorum_watched(practice):
        done = corotui("qdevice", "add", "--yes", host, directory)
        assert done.returncode == 0, done.stderr
        assert "votes on all 3 nodes (lms). 5 of 5 votes, 3 needed" in done.stderr
    assert "Now: 2 of 3 votes needed; 1 node may fail." in done.stdout
    assert "With the device: 5 of 5 votes, 3 needed; 2 nodes may fail." in done.stdout
    for node in practice.nodes:
        found = flags(practice, node.name)
        assert (found["Total votes"], "Qdevice" in found["Flags"].split()) == ("5", True)
        tool = inside(practice, node.name, "corosync-qdevice-tool -s -v")
        assert "Connected" in tool
        assert "Yes (client certificate sent)" in tool
        assert inside(practice, node.name, "systemctl is-enabled corosync-qdevice 2>/dev/null") == "enabled"
        # The private key is in the database and nowhere else, for root only.
        assert inside(practice, node.name, f"stat -c %U:%a {DATABASE}/key4.db") in ("root:600", "root:660")
        assert inside(practice, node.name, "stat -c %a /etc/corosync/qdevice/net") == "700"
        assert inside(practice, node.name, f"ls {DATABASE}* | grep -c -e p12 -e previous -e made || true") == "0"
    serials = {
        inside(practice, node.name, f"certutil -L -d {DATABASE} -n 'Cluster Cert' | grep Serial")
        for node in practice.nodes
    }
    assert len(serials) == 1
    assert not [path for path in Path(directory).rglob("*") if path.is_file() and b"BAG" in path.read_bytes()]

    seen = json.loads(corotui("qdevice", "status", "--json", directory).stdout)
    assert [node["votes"] for node in seen["nodes"]] == [True] * 3
    assert (seen["votes"], seen["expected_votes"], seen["quorum"], seen["findings"]) == (5, 5, 3, [])
    assert "qdevice lms" in corotui("status", directory).stdout
    again = corotui("qdevice", "add", "--yes", host, directory)
    assert (again.returncode, "nothing was changed" in again.stderr) == (0, True)
    assert corotui("doctor", directory).returncode == 0

    practice_clusters.inject("qnetd-stopped", "qnetd", name=practice.name)
    deadline = time.monotonic() + 120
    while (codes := findings(directory)) != ["qnetd-unreachable"]:
        assert time.monotonic() < deadline, codes
        time.sleep(2)
    assert corotui("status", directory).returncode == 1
    # A rollout does not depend on the device.
    conf = Path(directory, "corosync.conf")
    conf.write_text(conf.read_text().replace("token: 1000", "token: 1200"))
    applied = corotui("apply", "--yes", directory)
    assert applied.returncode == 0, applied.stderr
    practice_clusters.heal(name=practice.name)
    wait_until_healthy(directory)

    with quorum_watched(practice):
        done = corotui("qdevice", "remove", "--yes", directory)
        assert done.returncode == 0, done.stderr
    has_no_device(practice, 3)
    assert "device" not in conf.read_text()
    assert "nothing was changed" in corotui("qdevice", "remove", "--yes", directory).stderr


def test_an_authority_that_root_made_by_hand_becomes_readable(three_nodes: PracticeCluster, tmp_path: Path) -> None:
    directory, host = start(three_nodes, tmp_path)
    inside(three_nodes, "qnetd", "systemctl stop corosync-qnetd; chgrp -R root /etc/corosync/qnetd/nssdb")
    done = corotui("qdevice", "add", "--yes", host, directory)
    assert done.returncode == 0, done.stderr


def test_what_fails_is_undone(three_nodes: PracticeCluster, tmp_path: Path) -> None:
    practice = three_nodes
    directory, host = start(practice, tmp_path)
    before = Path(directory, "corosync.conf").read_text()

    practice_clusters.inject("qnetd-port-closed", "qnetd", name=practice.name)
    done = corotui("qdevice", "add", "--yes", host, directory)
    assert done.returncode == 4
    assert f"TCP port 5403 of {host} cannot be reached" in done.stderr
    has_no_device(practice, 3)
    practice_clusters.heal(name=practice.name)

    inside(
        practice,
        "node2",
        f"{PURGE}; mkdir -p {DROP_IN}; printf '[Service]\\nExecStartPre=/bin/false\\n' >{DROP_IN}/x.conf;"
        " systemctl daemon-reload",
    )
    with quorum_watched(practice):
        done = corotui("qdevice", "add", "--yes", host, directory)
        assert done.returncode == 1
    assert "It was undone: corosync and the ring are as before" in done.stderr
    has_no_device(practice, 3)
    now = Path(directory, "corosync.conf").read_text()
    assert "device" not in now
    assert now.replace("config_version: 3", "config_version: 1") == before
    assert corotui("status", directory).returncode == 0


def test_recover_finishes_what_was_interrupted(three_nodes: PracticeCluster, tmp_path: Path) -> None:
    practice = three_nodes
    directory, host = start(practice, tmp_path)
    killed_at("certificates", "qdevice", "add", "--yes", host, directory)
    status = corotui("qdevice", "status", directory)
    assert "A `qdevice add` was interrupted" in status.stdout
    recovered = corotui("recover", directory)
    assert recovered.returncode == 0, recovered.stderr
    assert "votes on all 3 nodes" in recovered.stderr
    assert json.loads(corotui("qdevice", "status", "--json", directory).stdout)["unfinished"] == ""

    killed_at("commit", "qdevice", "remove", "--yes", directory)
    assert corotui("recover", "--undo", directory).returncode == 4
    recovered = corotui("recover", directory)
    assert recovered.returncode == 0, recovered.stderr
    has_no_device(practice, 3)


def test_two_nodes_get_one_vote_that_decides(practice_factory: PracticeFactory, tmp_path: Path) -> None:
    practice = practice_factory(nodes=2, bare=False, qnetd=True)
    directory, host = start(practice, tmp_path)
    conf = Path(directory, "corosync.conf")
    conf.write_text(
        conf.read_text().replace("provider: corosync_votequorum", "provider: corosync_votequorum\n\ttwo_node: 1")
    )
    assert corotui("apply", "--yes", directory).returncode == 0
    with quorum_watched(practice):
        done = corotui("qdevice", "add", "--yes", host, directory)
        assert done.returncode == 0, done.stderr
    assert "The line two_node goes out" in done.stdout
    assert flags(practice, "node1")["Total votes"] == "3"
    # Its vote lets one node after the other be restarted.
    conf.write_text(f"{conf.read_text()}\nsystem {{\n\tsched_rr: no\n}}\n")
    assert "kept (2 of 3" in corotui("plan", directory).stdout
    restarted = corotui("apply", "--yes", directory)
    assert restarted.returncode == 0, restarted.stderr
    practice_clusters.inject("daemon-stopped", "node2", name=practice.name)
    assert flags(practice, "node1")["Quorate"] == "Yes"
    practice_clusters.heal(name=practice.name)
    # corosync-qdevice stops with corosync. A start by corotui brings both back.
    inside(practice, "node2", "systemctl stop corosync; systemctl is-active corosync-qdevice || true")
    assert corotui("apply", "--yes", directory).returncode == 0
    wait_until_healthy(directory)
    assert inside(practice, "node2", "systemctl is-active corosync-qdevice") == "active"
    with quorum_watched(practice):
        done = corotui("qdevice", "remove", "--yes", directory)
        assert done.returncode == 0, done.stderr
    assert "two_node: 1" in conf.read_text()
    has_no_device(practice, 2)


def test_a_node_that_joins_gets_the_device_by_another_add(three_nodes: PracticeCluster, tmp_path: Path) -> None:
    practice = three_nodes
    directory, host = start(practice, tmp_path)
    address = next(node.host for node in practice.nodes if node.name == "node3")
    for words in (("qdevice", "add", "--yes", host, directory), ("member", "remove", directory, "node3", "--yes")):
        done = corotui(*words)
        assert done.returncode == 0, done.stderr
    inside(practice, "node3", PURGE)
    added = corotui("member", "add", directory, f"node3={address}", "--yes")
    assert added.returncode == 0, added.stderr
    assert f"`corotui qdevice add {host}`" in added.stderr
    with quorum_watched(practice):
        done = corotui("qdevice", "add", "--yes", host, directory)
    assert done.returncode == 0, done.stderr
    assert [flags(practice, node.name)["Total votes"] for node in practice.nodes] == ["5"] * 3
