"""Tests for rollouts to running clusters, including failures, signals and lost terminals."""

import json
import signal
from pathlib import Path

import pytest

from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import (
    assert_nothing_to_apply,
    assert_plan_keeps_quorum,
    assert_rolled_back,
    configured,
    corotui,
    document,
    documents,
    fingerprint,
    healthy,
    hinder,
    interrupt,
    leave_terminal,
    on_all,
    plan_of,
    rolled_out,
    step,
    wait_until_healthy,
    without_ringids,
)
from tests.support.nodes.ring_setup import inside
from tests.support.nodes.start_faults import start_fails

pytestmark = pytest.mark.nodes


@pytest.fixture
def quick(practice: PracticeCluster, tmp_path: Path) -> Path:
    """A cluster directory with a short token timeout, for shared nodes that are not configured."""
    return configured(practice, tmp_path / "db")


@pytest.fixture
def db(practice: PracticeCluster, tmp_path: Path) -> Path:
    """A cluster directory whose configuration is running on the shared nodes."""
    return rolled_out(practice, tmp_path / "db")


@pytest.mark.core
def test_token_change_is_reloaded_and_can_be_restored(db: Path, practice: PracticeCluster) -> None:
    conf = db / "corosync.conf"
    first = conf.read_bytes()
    processes = on_all(practice, "pidof corosync")
    conf.write_text(conf.read_text().replace("token: 1000", "token: 2000"))
    plan = plan_of(db)
    assert {node["start"] for node in plan["nodes"]} == {"reload"}
    assert (plan["config_version"]["old"], plan["config_version"]["new"]) == (1, 2)
    assert b"config_version: 1" in conf.read_bytes()
    done = corotui("apply", db, "--yes")
    assert done.returncode == 0, done.stderr
    assert set(on_all(practice, "corosync-cmapctl -g totem.token").values()) == {"totem.token (u32) = 2000"}
    pings = "corosync-cmapctl -g runtime.config.totem.interface.0.knet_ping_timeout | sed 's/.*= //'"
    assert set(on_all(practice, pings).values()) == {"1325"}  # half of the token timeout for three nodes, 2000 + 650
    assert_nothing_to_apply(db)

    listed = json.loads(corotui("restore", db, "--list", "--json").stdout)["generations"]
    assert [generation["number"] for generation in listed] == [1, 2]
    back = corotui("restore", db, "--yes")
    assert back.returncode == 0, back.stderr
    third = first.decode().replace("config_version: 1", "config_version: 3")
    assert conf.read_text() == third
    assert set(on_all(practice, "cat /etc/corosync/corosync.conf").values()) == {third.strip()}
    assert set(on_all(practice, "corosync-cmapctl -g totem.token").values()) == {"totem.token (u32) = 1000"}
    assert on_all(practice, "pidof corosync") == processes


@pytest.mark.core
def test_change_that_needs_restart_uses_rolling_restart(db: Path, practice: PracticeCluster) -> None:
    processes = on_all(practice, "pidof corosync")
    conf = db / "corosync.conf"
    conf.write_text(conf.read_text() + "system {\n\tpriority: 90\n}\n")
    assert_plan_keeps_quorum(plan_of(db), 2, 3)
    done = corotui("apply", db, "--yes", "--json")
    assert done.returncode == 0, done.stderr
    events = documents(done)
    ends = [event["node"] for event in events if step("start", "done")(event) and event["node"]]
    begins = [event["node"] for event in events if step("start", "running")(event) and event["node"]]
    assert ends == begins == [node.name for node in practice.nodes]
    after = on_all(practice, "pidof corosync")
    assert all(after[name] != before for name, before in processes.items())
    healthy(db)


def test_adding_node_does_not_restart_members(quick: Path, practice: PracticeCluster) -> None:
    """Start with two members, then add the third node to cluster.toml and corosync.conf."""
    text = (quick / "corosync.conf").read_text()
    toml = (quick / "cluster.toml").read_text()
    third = text[text.index("\tnode {\n\t\tname: node3") : text.index("}\n\nquorum")]
    (quick / "corosync.conf").write_text(text.replace(third, ""))
    last = toml.rindex("[[node]]")
    end = toml.find("\n[", last + 1)
    (quick / "cluster.toml").write_text(toml[:last] + (toml[end + 1 :] if end > 0 else ""))
    assert corotui("apply", quick, "--yes").returncode == 0
    assert healthy(quick)["members"] == ["node1", "node2"]
    processes = on_all(practice, "pidof corosync || true")

    (quick / "corosync.conf").write_text(text)
    (quick / "cluster.toml").write_text(toml)
    done = corotui("apply", quick, "--yes")
    assert done.returncode == 0, done.stderr
    assert healthy(quick)["members"] == ["node1", "node2", "node3"]
    after = on_all(practice, "pidof corosync")
    assert {name: after[name] for name in ("node1", "node2")} == {name: processes[name] for name in ("node1", "node2")}


def test_failed_start_on_one_node_rolls_back_all_nodes(quick: Path, practice: PracticeCluster) -> None:
    with start_fails(practice, "node2"):
        before = fingerprint(practice)
        assert corotui("apply", quick, "--yes").returncode == 4  # the drop-in of a new node is noticed first
        done = corotui("apply", quick, "--yes", "--json", "--allow-finding", "corosync-service-altered")
        assert done.returncode == 1, done.stderr
        outcome = document(done)
        assert outcome["result"] == "undone"
        assert "Control process exited" in outcome["missing"]["node2"]
        assert without_ringids(fingerprint(practice)) == without_ringids(before)
    assert corotui("apply", quick, "--yes").returncode == 0


def test_failed_rolling_restart_is_rolled_back(db: Path, practice: PracticeCluster) -> None:
    conf = db / "corosync.conf"
    before = conf.read_text()
    files = set(on_all(practice, "sha256sum /etc/corosync/corosync.conf").values())
    with start_fails(practice, "node2", "! grep -q priority /etc/corosync/corosync.conf"):
        conf.write_text(before + "system {\n\tpriority: 90\n}\n")
        done = corotui("apply", db, "--yes", "--json")
        assert done.returncode == 1, done.stderr
        assert_rolled_back(done)
        assert "Control process exited" in done.stderr
        assert set(on_all(practice, "sha256sum /etc/corosync/corosync.conf").values()) == files
        conf.write_text(before)
        healthy(db)
        assert_nothing_to_apply(db, "--keep")


def test_ssh_loss_after_commit_is_reported_and_recoverable(db: Path, practice: PracticeCluster) -> None:
    """Only SSH is blocked, so the other nodes still see node3 as a member."""
    conf = db / "corosync.conf"
    conf.write_text(conf.read_text().replace("token: 1000", "token: 1500"))
    drop = (
        "nft add table inet hang; nft add chain inet hang in '{ type filter hook input priority 0; }';"
        " nft add rule inet hang in tcp dport 22 drop"
    )
    try:
        code, events = hinder(db, step("commit", "done", "node3"), lambda: inside(practice, "node3", drop))
        last = events[-1]
        assert last["event"] == "done"
        assert last["result"] in ("done", "failed"), last
        assert "node3" in last["missing"], last
        assert "node3" in last["what"], last
        assert len(last["ring"]["nodes"]) == 3, last
        assert code == 1
    finally:
        inside(practice, "node3", "nft delete table inet hang")
    done = corotui("recover", "--yes", db)
    assert done.returncode == 0, done.stderr
    assert set(on_all(practice, "corosync-cmapctl -g totem.token").values()) == {"totem.token (u32) = 1500"}


def test_rollout_lists_missing_peers_of_each_node_if_cluster_cannot_form(
    quick: Path, practice: PracticeCluster
) -> None:
    drop = (
        "nft add table inet mute; nft add chain inet mute in '{ type filter hook input priority 0; }';"
        " nft add rule inet mute in udp dport 5405 drop"
    )
    # Add the rule after planning. Otherwise `apply` would fix it as a host firewall.
    hidden = f"nsenter --net=/proc/1/ns/net sh -c {json.dumps(drop)}"
    conf = quick / "corosync.conf"
    conf.write_text(conf.read_text().replace("token: 1000", "token: 300\n\tconsensus: 400"))
    events_before_start = step("start", "running")
    options = ("--keep", "--allow-finding", "conf-consensus-short")
    code, events = hinder(quick, events_before_start, lambda: inside(practice, "node3", hidden), *options)
    try:
        assert code == 1
        last = events[-1]
        assert last["result"] == "failed"
        assert "node1" in last["missing"]["node3"]
        assert "node2" in last["missing"]["node3"]
        assert "node3" in last["missing"]["node1"]
        assert "doctor" in last["next"]
    finally:
        inside(practice, "node3", "nft delete table inet mute")
    assert_nothing_to_apply(quick)


def test_full_disk_during_staging_changes_nothing(quick: Path, practice: PracticeCluster) -> None:
    inside(practice, "node3", "mount -t tmpfs -o size=2m tmpfs /etc/corosync")
    try:
        before = fingerprint(practice)

        def fill() -> None:
            inside(practice, "node3", "head -c 4m /dev/zero >/etc/corosync/filler || true")

        code, events = hinder(quick, step("stage", "running"), fill)
        assert code == 1
        errors = [event for event in events if event.get("error")]
        assert errors[-1]["node"] == "node3"
        assert "No space left" in errors[-1]["what"]
        inside(practice, "node3", "rm -f /etc/corosync/filler")
        assert fingerprint(practice) == before
    finally:
        inside(practice, "node3", "umount /etc/corosync")


@pytest.mark.parametrize(
    ("at", "finished"),
    [
        (step("stage", "done", "node2"), False),
        (step("test", "running"), False),
        (step("commit", "running"), True),
        (step("start", "running"), True),
        (step("ring", "running"), True),
    ],
    ids=["staged", "test", "commit", "start", "ring"],
)
@pytest.mark.core
def test_recover_finishes_or_rolls_back_killed_rollout(
    at: object, finished: bool, quick: Path, practice: PracticeCluster
) -> None:
    before = fingerprint(practice)
    assert callable(at)
    code, _ = interrupt(quick, at, signal.SIGKILL)
    assert code == -signal.SIGKILL
    refused = corotui("apply", quick, "--yes")
    assert refused.returncode == 4
    assert "recover" in refused.stderr
    done = corotui("recover", "--yes", quick)
    assert done.returncode == 0, done.stderr
    if finished:
        healthy(quick)
        assert set(on_all(practice, "ls -A /etc/corosync").values()) == {"authkey\ncorosync.conf"}
    else:
        assert fingerprint(practice) == before
        assert corotui("apply", quick, "--yes").returncode == 0
    assert corotui("recover", "--yes", quick).returncode == 0


def test_recover_with_undo_flag_rolls_back_rollout_after_commit(quick: Path, practice: PracticeCluster) -> None:
    before = fingerprint(practice)
    interrupt(quick, step("start", "running"), signal.SIGKILL)
    done = corotui("recover", "--yes", quick, "--undo", "--allow-quorum-loss")
    assert done.returncode == 0, done.stderr
    assert without_ringids(fingerprint(practice)) == without_ringids(before)


def test_signal_before_commit_removes_staged_files(quick: Path, practice: PracticeCluster) -> None:
    before = fingerprint(practice)
    code, events = interrupt(quick, step("stage", "running"), signal.SIGTERM)
    assert code == 130
    assert events[-1]["result"] == "interrupted"
    assert fingerprint(practice) == before
    assert corotui("apply", quick, "--yes").returncode == 0


def test_hangup_before_commit_stops_only_the_rollout_of_a_running_cluster(
    quick: Path, practice: PracticeCluster
) -> None:
    code, events = interrupt(quick, step("stage", "running"), signal.SIGHUP)
    assert (code, events[-1]["result"]) == (0, "done")
    wait_until_healthy(quick)
    before = fingerprint(practice)
    assert corotui("conf", "set", quick / "corosync.conf", "totem.token", "4100").returncode == 0
    code, events = interrupt(quick, step("stage", "running"), signal.SIGHUP)
    assert (code, events[-1]["result"]) == (130, "interrupted")
    assert fingerprint(practice) == before


def test_rollout_completes_its_commit_if_a_signal_arrives_during_the_commit(
    quick: Path, practice: PracticeCluster
) -> None:
    code, events = interrupt(quick, step("commit", "running"), signal.SIGTERM)
    assert code == 130
    assert events[-1]["event"] == "done"
    wait_until_healthy(quick)
    assert_nothing_to_apply(quick)


def test_terminal_loss_during_commit_leaves_nodes_consistent(quick: Path, practice: PracticeCluster) -> None:
    leave_terminal(["apply", str(quick), "--yes"], "  commit")
    sums = on_all(practice, "cd /etc/corosync; sha256sum corosync.conf authkey; ls -A | wc -l")
    assert len(set(sums.values())) == 1
    wait_until_healthy(quick)


def test_hanging_node_times_out_and_is_reported(quick: Path, practice: PracticeCluster) -> None:
    """node3 starts dropping SSH packets during staging, so the rollout can only end by a timeout."""
    others = [node.name for node in practice.nodes if node.name != "node3"]
    before = fingerprint(practice)
    drop = (
        "nft add table inet hang; nft add chain inet hang in '{ type filter hook input priority 0; }';"
        " nft add rule inet hang in tcp dport 22 drop"
    )
    try:
        code, events = hinder(quick, step("stage", "running"), lambda: inside(practice, "node3", drop))
        assert code in (1, 3), events[-3:]
        assert "node3" in json.dumps(events[-1])
    finally:
        inside(practice, "node3", "nft delete table inet hang 2>/dev/null || true")
    after = fingerprint(practice)
    assert {name: after[name] for name in others} == {name: before[name] for name in others}
    done = corotui("recover", "--yes", quick)
    assert done.returncode == 0, done.stderr
