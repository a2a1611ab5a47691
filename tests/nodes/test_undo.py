"""Tests for changes that fail after the commit: they are rolled back automatically and the cause is reported."""

from pathlib import Path

import pytest

from corotui.errors import NOTHING_CHANGED
from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import (
    assert_nothing_to_apply,
    assert_rolled_back,
    corotui,
    document,
    healthy,
    hinder,
    on_all,
    plan_of,
    printed_error,
    printed_plan,
    rolled_out,
    step,
)
from tests.support.nodes.quorum_watch import QuorumWatch
from tests.support.nodes.ring_setup import inside, members
from tests.support.nodes.start_faults import start_fails

pytestmark = pytest.mark.nodes

SUM = "sha256sum </etc/corosync/corosync.conf"


@pytest.fixture
def db(practice: PracticeCluster, tmp_path: Path) -> Path:
    """A cluster directory whose configuration is running on the shared nodes."""
    return rolled_out(practice, tmp_path / "db")


def edit(path: Path, *replacements: tuple[str, str]) -> str:
    """Edit the directory's corosync.conf and return its previous content."""
    conf = path / "corosync.conf"
    text = before = conf.read_text()
    for old, new in replacements:
        assert old in text
        text = text.replace(old, new)
    conf.write_text(text)
    return before


def test_rollback_of_rolling_restart_keeps_quorum(db: Path, practice: PracticeCluster) -> None:
    """The last node fails after two nodes run with a config_version that the previous file cannot join."""
    files = on_all(practice, SUM)
    before = edit(db, ("quorum {", "system {\n\tpriority: 90\n}\nquorum {"), ("config_version: 1", "config_version: 7"))
    condition = "! grep -q priority /etc/corosync/corosync.conf"
    with start_fails(practice, "node3", condition), QuorumWatch(practice) as watch:
        done = corotui("apply", db, "--yes", "--json")
    assert done.returncode == 1
    assert_rolled_back(done)
    assert "Control process exited" in done.stderr
    assert watch.seconds_without == 0
    assert on_all(practice, SUM) == files
    assert set(on_all(practice, "corosync-cmapctl -g totem.config_version").values()) == {
        "totem.config_version (u64) = 1"
    }
    (db / "corosync.conf").write_text(before)
    healthy(db)
    assert_nothing_to_apply(db)


def test_partial_rollback_restores_other_nodes_and_leaves_rollout_unfinished(
    db: Path, practice: PracticeCluster
) -> None:
    """node2 does not start with the previous file either. The others keep quorum, and the rollout stays open."""
    files = on_all(practice, SUM)
    before = edit(db, ("transport: knet", "transport: knet\n\tip_version: ipv4"))
    with start_fails(practice, "node2"):
        done = corotui("apply", db, "--yes", "--allow-quorum-loss", "--json")
        assert done.returncode == 1
        outcome = document(done)
        assert outcome["result"] == "failed"
        assert outcome["ring"]["members"] == ["node1", "node3"]
        assert outcome["ring"]["quorate"]
        assert "Control process exited" in outcome["missing"]["node2"]
        assert on_all(practice, SUM) == files
        assert "corotui recover" in plan_of(db)["open_run"]
        assert printed_plan(corotui("recover", db, "--dry-run", "--json"))["action"] == "roll-back"
        processes = {name: inside(practice, name, "pidof corosync") for name in ("node1", "node3")}
        refused = corotui("recover", "--yes", db, "--undo", "--allow-quorum-loss", "--json")
        assert refused.returncode == 1
        assert printed_error(refused)["node"] == "node2"
        assert [members(practice, name) for name in processes] == [2, 2]
    (db / "corosync.conf").write_text(before)
    recovered = corotui("recover", "--yes", db, "--allow-quorum-loss", "--json")
    assert recovered.returncode == 0, recovered.stderr
    assert_rolled_back(recovered)
    assert {name: inside(practice, name, "pidof corosync") for name in processes} == processes
    healthy(db)
    assert plan_of(db)["open_run"] == ""


def test_full_restart_is_rolled_back_if_no_cluster_forms(db: Path, practice: PracticeCluster) -> None:
    """`corosync -t` accepts sctp, but this kernel does not support it."""
    files = on_all(practice, SUM)
    before = edit(
        db, ("\ttoken: 1000", "\ttoken: 1000\n\tinterface {\n\t\tlinknumber: 0\n\t\tknet_transport: sctp\n\t}")
    )
    done = corotui("apply", db, "--yes", "--allow-quorum-loss", "--json")
    assert done.returncode == 1
    assert_rolled_back(done)
    assert "knet_link_set_config failed: Protocol not supported" in done.stderr
    assert "RLIMIT" not in done.stderr
    assert on_all(practice, SUM) == files
    (db / "corosync.conf").write_text(before)
    healthy(db)


def test_reload_rejected_by_one_node_is_rolled_back(db: Path, practice: PracticeCluster) -> None:
    """The plugin is missing on node3. `corosync -t` and cmap accept its name, but the daemon keeps the old plugin."""
    files = on_all(practice, SUM)
    before = edit(db, ("transport: knet", "transport: knet\n\tcrypto_model: openssl"))
    plugins = "cd /usr/lib/*/kronosnet"
    inside(practice, "node3", f"{plugins}; mv crypto_openssl.so away.so")
    try:
        done = corotui("apply", db, "--yes", "--json")
    finally:
        inside(practice, "node3", f"{plugins}; mv away.so crypto_openssl.so")
    assert done.returncode == 1, done.stderr
    assert_rolled_back(done)
    assert "unable to dlopen crypto_openssl.so" in done.stderr
    assert on_all(practice, SUM) == files
    (db / "corosync.conf").write_text(before)
    healthy(db)


def test_rolling_restart_stops_at_first_node_that_fails_to_start(db: Path, practice: PracticeCluster) -> None:
    """`corosync -t` does not write to state_dir, so the error only appears when the first node restarts."""
    files = on_all(practice, SUM)
    processes = on_all(practice, "pidof corosync")
    before = edit(db, ("quorum {", "system {\n\tstate_dir: /run/unwritable\n}\nquorum {"))
    try:
        on_all(practice, "mkdir /run/unwritable; mount -t tmpfs -o ro tmpfs /run/unwritable")
        done = corotui("apply", db, "--yes", "--json")
    finally:
        on_all(practice, "umount /run/unwritable; rmdir /run/unwritable")
    assert done.returncode == 1, done.stderr
    assert_rolled_back(done)
    assert "Couldn't create ringid file '/run/unwritable/ringid_1'" in done.stderr
    assert on_all(practice, SUM) == files
    now = on_all(practice, "pidof corosync")
    assert sum(now[name] != pid for name, pid in processes.items()) == 1
    (db / "corosync.conf").write_text(before)
    healthy(db)


def test_rollout_completes_if_sshd_stops_after_commit(db: Path, practice: PracticeCluster) -> None:
    """corosync keeps running on node3, so the other nodes still see all members."""
    edit(db, ("token: 1000", "token: 1500"))
    end = "systemctl stop ssh ssh.socket 2>/dev/null; pkill sshd || true"
    code, events = hinder(db, step("commit", "done", "node3"), lambda: inside(practice, "node3", end))
    inside(practice, "node3", "systemctl start ssh")
    last = events[-1]
    assert last["event"] == "done"
    assert last["result"] == "done", last
    assert code == 1  # the cluster does not count as healthy while a node is unreachable
    assert "node3" in last["missing"]
    assert NOTHING_CHANGED not in last["what"]
    assert set(on_all(practice, "corosync-cmapctl -g totem.token").values()) == {"totem.token (u32) = 1500"}
    healthy(db)
    assert corotui("recover", "--yes", db).returncode == 0


def test_node_failure_after_commit_is_reported_and_recoverable(db: Path, practice: PracticeCluster) -> None:
    """All nodes have the new files and the others stay quorate. `recover` finishes once node3 is back."""
    edit(db, ("token: 1000", "token: 1500"))
    # Simulate a power failure: the node stops responding and its files stay unchanged.
    off = "systemctl kill -s KILL corosync; systemctl stop ssh.socket ssh 2>/dev/null; pkill -9 sshd || true"
    code, events = hinder(db, step("commit", "done", "node3"), lambda: inside(practice, "node3", off))
    inside(practice, "node3", "systemctl start ssh; systemctl reset-failed corosync; systemctl start corosync")
    last = events[-1]
    assert last["event"] == "done"
    assert last["result"] == "failed", last
    assert code == 1
    assert last["ring"]["members"] == ["node1", "node2"]
    assert len(set(on_all(practice, SUM).values())) == 1
    assert "node3" in last["missing"]
    done = corotui("recover", "--yes", db)
    assert done.returncode == 0, done.stderr
    assert set(on_all(practice, "corosync-cmapctl -g totem.token").values()) == {"totem.token (u32) = 1500"}
    healthy(db)
