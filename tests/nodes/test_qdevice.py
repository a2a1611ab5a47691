"""Tests for `corotui qdevice` with a real corosync-qnetd: voting, quorum during the change, and rollback."""

import json
import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from corotui import practice as practice_clusters
from corotui.conf.document import parse
from corotui.conf.edit import set_option
from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.cli_runner import (
    assert_plan_keeps_quorum,
    corotui,
    document,
    interrupt,
    numbers_in,
    on_all,
    plan_of,
    printed_error,
    printed_plan,
    step,
    wait_until_healthy,
)
from tests.support.nodes.cli_runner import directory as own_directory
from tests.support.nodes.practice_factory import PracticeFactory, shared_cluster
from tests.support.nodes.quorum_watch import QuorumWatch
from tests.support.nodes.ring_setup import conf_text, form_ring, inside

pytestmark = pytest.mark.nodes

LMS = ("--algorithm", "lms")
DATABASE = "/etc/corosync/qdevice/net/nssdb"
DROP_IN = "/etc/systemd/system/corosync-qdevice.service.d"


def kill_after(name: str, directory: str, *words: str) -> None:
    """Run `corotui qdevice` and kill it as soon as the step `name` is done on node3."""
    code, _ = interrupt(Path(directory), step(name, "done", "node3"), signal.SIGKILL, ("qdevice", *words, directory))
    assert code == -signal.SIGKILL, f"the command exited before it was killed after the step {name}"


def unfinished_change(directory: str) -> str:
    """Return the description of the interrupted change of the quorum device, or "" if there is none."""
    return document(corotui("qdevice", "status", "--json", directory))["unfinished"]


@contextmanager
def quorum_watched(practice: PracticeCluster) -> Iterator[None]:
    """Fail the test if any node loses quorum during the context."""
    with QuorumWatch(practice) as watch:
        yield
    watch.assert_kept()


PURGE = "apt-get -q -y purge corosync-qdevice >/dev/null 2>&1; rm -rf /etc/corosync/qdevice"
# Removes what an earlier test may have left of a quorum device, except the package.
WIPE_DEVICE = f"""
[ ! -d {DROP_IN} ] || {{ rm -r {DROP_IN}; systemctl daemon-reload; }}
! systemctl -q is-enabled corosync-qdevice || systemctl disable --now corosync-qdevice
systemctl reset-failed corosync-qdevice 2>/dev/null || true  # the service may exit with 1 when it is stopped
rm -rf /etc/corosync/qdevice /var/lib/corotui /var/lib/corotui-changes
"""


@pytest.fixture(scope="module")
def three_nodes(possible: None) -> Iterator[PracticeCluster]:
    """Three nodes and a qnetd host. The tests in this file share them, so that packages are installed only once."""
    with shared_cluster("qnetd", Shape(installed=True, qnetd=True)) as shared:
        yield shared


def start(practice: PracticeCluster, where: Path) -> tuple[str, str]:
    """Form a cluster without a quorum device. Return a new cluster directory for it, and the qnetd host."""
    practice_clusters.heal(name=practice.name)
    on_all(practice, WIPE_DEVICE)
    form_ring(practice)
    made = own_directory(practice, where / "db")
    (made / "corosync.conf").write_text(conf_text(practice))
    assert practice.qnetd is not None
    return str(made), practice.qnetd.host


def quorum_status(practice: PracticeCluster, node: str) -> dict[str, str]:
    """Return the `key: value` lines of corosync-quorumtool on a node."""
    text = inside(practice, node, "corosync-quorumtool -s || true")
    return {
        key.strip(): value.strip() for key, _, value in (line.partition(":") for line in text.splitlines()) if value
    }


def findings(directory: str) -> list[str]:
    """Return the codes of the doctor's findings about the present."""
    report = json.loads(corotui("doctor", "--json", directory).stdout)
    return [finding["code"] for finding in report["findings"] if finding["code"] != "incident"]


def assert_no_device(practice: PracticeCluster, votes: int) -> None:
    """Assert that no node has any part of a quorum device, and that only the votes of the nodes are counted."""
    for node in practice.nodes:
        found = quorum_status(practice, node.name)
        assert found["Expected votes"] == found["Total votes"] == str(votes)
        assert "Qdevice" not in found["Flags"]
        assert inside(practice, node.name, f"ls {DATABASE}* 2>/dev/null || echo none") == "none"
        assert inside(practice, node.name, "systemctl is-active corosync-qdevice || true") == "inactive"
        assert inside(practice, node.name, "systemctl is-enabled corosync-qdevice 2>/dev/null || true") in (
            "disabled",
            "",
        )


def test_adding_and_removing_quorum_device_keeps_quorum(three_nodes: PracticeCluster, tmp_path: Path) -> None:
    practice = three_nodes
    directory, host = start(practice, tmp_path)
    inside(practice, "qnetd", "apt-get -q -y purge corosync-qnetd >/dev/null 2>&1; rm -rf /etc/corosync/qnetd")

    with quorum_watched(practice):
        refused = corotui("qdevice", "add", "--yes", "--json", host, directory)
        assert (refused.returncode, printed_error(refused)["codes"]) == (4, ["tolerance-lowered"])
        done = corotui("qdevice", "add", *LMS, "--yes", "--json", host, directory)
        assert done.returncode == 0, done.stderr
    assert document(done)["result"] == "done"
    plan = printed_plan(done)
    assert plan["algorithm"] == "lms"
    assert numbers_in(plan["quorum"][0]) >= {1, 2, 3}  # before: 2 of 3 votes are required, and 1 node may fail
    assert numbers_in(plan["quorum"][-2]) >= {2, 3, 5}  # after: 3 of 5 votes are required, and 2 nodes may fail
    assert "no node can fail" in plan["quorum"][-1]  # while the device is down
    for node in practice.nodes:
        found = quorum_status(practice, node.name)
        assert (found["Total votes"], "Qdevice" in found["Flags"].split()) == ("5", True)
        tool = inside(practice, node.name, "corosync-qdevice-tool -s -v")
        assert "Connected" in tool
        assert "Yes (client certificate sent)" in tool
        assert inside(practice, node.name, "systemctl is-enabled corosync-qdevice 2>/dev/null") == "enabled"
        # The private key exists only in the database, and only root can read it.
        assert inside(practice, node.name, f"stat -c %U:%a {DATABASE}/key4.db") in ("root:600", "root:660")
        assert inside(practice, node.name, "stat -c %a /etc/corosync/qdevice/net") == "700"
        assert inside(practice, node.name, f"ls {DATABASE}* | grep -c -e p12 -e previous -e made || true") == "0"
    serials = {
        inside(practice, node.name, f"certutil -L -d {DATABASE} -n 'Cluster Cert' | grep Serial")
        for node in practice.nodes
    }
    assert len(serials) == 1
    assert not [path for path in Path(directory).rglob("*") if path.is_file() and b"BAG" in path.read_bytes()]

    status = json.loads(corotui("qdevice", "status", "--json", directory).stdout)
    assert [node["votes"] for node in status["nodes"]] == [True] * 3
    assert (status["votes"], status["expected_votes"], status["quorum"], status["findings"]) == (5, 5, 3, [])
    assert "lms" in corotui("status", directory).stdout
    again = corotui("qdevice", "add", "--yes", "--json", host, directory)
    assert (again.returncode, document(again)["result"]) == (0, "nothing")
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
    assert_no_device(practice, 3)
    assert "device" not in conf.read_text()
    assert document(corotui("qdevice", "remove", "--yes", "--json", directory))["result"] == "nothing"


def test_qdevice_add_makes_ca_owned_by_root_readable_by_qnetd(three_nodes: PracticeCluster, tmp_path: Path) -> None:
    directory, host = start(three_nodes, tmp_path)
    inside(three_nodes, "qnetd", "systemctl stop corosync-qnetd; chgrp -R root /etc/corosync/qnetd/nssdb")
    done = corotui("qdevice", "add", *LMS, "--yes", host, directory)
    assert done.returncode == 0, done.stderr


def test_quorum_device_keeps_voting_after_its_settings_or_the_cluster_name_change(
    three_nodes: PracticeCluster, tmp_path: Path
) -> None:
    directory, host = start(three_nodes, tmp_path)
    conf = Path(directory, "corosync.conf")
    sample = "for i in $(seq 12); do corosync-quorumtool -s | sed -n 's/^Total votes: *//p'; sleep .25; done"

    def run(*words: str, edits: dict[str, str]) -> int:
        document = parse(conf.read_bytes())
        for key, value in edits.items():
            document = set_option(document, key, value).document
        conf.write_bytes(document.data)
        code = corotui(*words, directory, "--yes").returncode
        assert set(inside(three_nodes, "node1", sample).split()) == {"5"}
        return code

    assert run("qdevice", "add", *LMS, host, edits={}) == 0
    with quorum_watched(three_nodes):
        assert run("apply", edits={"quorum.device.timeout": "2000", "quorum.device.net.tie_breaker": "2"}) == 0
    assert run("apply", "--allow-quorum-loss", edits={"totem.cluster_name": "renamed"}) == 4
    assert run("qdevice", "add", "--allow-quorum-loss", host, edits={}) == 0


def test_failed_qdevice_add_is_rolled_back(three_nodes: PracticeCluster, tmp_path: Path) -> None:
    practice = three_nodes
    directory, host = start(practice, tmp_path)
    before = Path(directory, "corosync.conf").read_text()

    practice_clusters.inject("qnetd-port-closed", "qnetd", name=practice.name)
    done = corotui("qdevice", "add", *LMS, "--yes", "--json", host, directory)
    assert done.returncode == 4
    error = printed_error(done)
    assert "5403" in error["what"]
    assert host in error["what"]
    assert_no_device(practice, 3)
    practice_clusters.heal(name=practice.name)

    inside(
        practice,
        "node2",
        f"{PURGE}; mkdir -p {DROP_IN}; printf '[Service]\\nExecStartPre=/bin/false\\n' >{DROP_IN}/x.conf;"
        " systemctl daemon-reload",
    )
    with quorum_watched(practice):
        done = corotui("qdevice", "add", *LMS, "--yes", host, directory)
        assert done.returncode == 1
    assert unfinished_change(directory) == ""
    assert_no_device(practice, 3)
    now = Path(directory, "corosync.conf").read_text()
    assert "device" not in now
    assert now.replace("config_version: 3", "config_version: 1") == before
    assert corotui("status", directory).returncode == 0


def test_recover_finishes_interrupted_qdevice_add_and_qdevice_remove(
    three_nodes: PracticeCluster, tmp_path: Path
) -> None:
    practice = three_nodes
    directory, host = start(practice, tmp_path)
    kill_after("certificates", directory, "add", *LMS, host)
    assert "corotui recover --undo" in unfinished_change(directory)
    recovered = corotui("recover", "--yes", directory)
    assert recovered.returncode == 0, recovered.stderr
    status = document(corotui("qdevice", "status", "--json", directory))
    assert [node["votes"] for node in status["nodes"]] == [True] * 3
    assert status["unfinished"] == ""

    kill_after("commit", directory, "remove")
    assert corotui("recover", "--yes", "--undo", directory).returncode == 4
    recovered = corotui("recover", "--yes", directory)
    assert recovered.returncode == 0, recovered.stderr
    assert_no_device(practice, 3)


def test_quorum_device_breaks_tie_in_two_node_cluster(practice_factory: PracticeFactory, tmp_path: Path) -> None:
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
    assert "two_node" in done.stdout
    assert quorum_status(practice, "node1")["Total votes"] == "3"
    # The vote of the device makes a rolling restart possible.
    conf.write_text(f"{conf.read_text()}\nsystem {{\n\tsched_rr: no\n}}\n")
    assert_plan_keeps_quorum(plan_of(directory), 2, 3)
    restarted = corotui("apply", "--yes", directory)
    assert restarted.returncode == 0, restarted.stderr
    practice_clusters.inject("daemon-stopped", "node2", name=practice.name)
    assert quorum_status(practice, "node1")["Quorate"] == "Yes"
    practice_clusters.heal(name=practice.name)
    # corosync-qdevice stops together with corosync. `apply` must start both again.
    inside(practice, "node2", "systemctl stop corosync; systemctl is-active corosync-qdevice || true")
    assert corotui("apply", "--yes", directory).returncode == 0
    wait_until_healthy(directory)
    assert inside(practice, "node2", "systemctl is-active corosync-qdevice") == "active"
    with quorum_watched(practice):
        done = corotui("qdevice", "remove", "--yes", directory)
        assert done.returncode == 0, done.stderr
    assert "two_node: 1" in conf.read_text()
    assert_no_device(practice, 2)


def test_new_member_gets_the_vote_of_the_quorum_device(three_nodes: PracticeCluster, tmp_path: Path) -> None:
    practice = three_nodes
    directory, host = start(practice, tmp_path)
    address = next(node.host for node in practice.nodes if node.name == "node3")
    for words in (
        ("qdevice", "add", *LMS, "--yes", host, directory),
        ("member", "remove", directory, "node3", "--yes"),
    ):
        done = corotui(*words)
        assert done.returncode == 0, done.stderr
    inside(practice, "node3", PURGE)
    added = corotui("member", "add", directory, f"node3={address}", "--yes")
    assert added.returncode == 0, added.stderr
    assert quorum_status(practice, "node3")["Total votes"] == "5"
    with quorum_watched(practice):
        done = corotui("qdevice", "add", "--yes", host, directory)
    assert done.returncode == 0, done.stderr
    assert [quorum_status(practice, node.name)["Total votes"] for node in practice.nodes] == ["5"] * 3
