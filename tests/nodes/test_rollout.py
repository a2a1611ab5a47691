"""Rollouts over rings that run, and everything that comes between: failures, kills, signals, lost terminals."""

from __future__ import annotations

import json
import signal
from pathlib import Path

import pytest

from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import (
    configured,
    corotui,
    fingerprint,
    healthy,
    hinder,
    interrupt,
    leave_terminal,
    on_all,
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
    """The shared nodes with nothing configured, and a directory whose corosync.conf forms rings fast."""
    return configured(practice, tmp_path / "db")


@pytest.fixture
def ringed(practice: PracticeCluster, tmp_path: Path) -> Path:
    """A directory whose configuration runs on the shared nodes as one ring."""
    return rolled_out(practice, tmp_path / "db")


def test_a_changed_token_is_reloaded_and_restored(ringed: Path, practice: PracticeCluster) -> None:
    conf = ringed / "corosync.conf"
    first = conf.read_bytes()
    processes = on_all(practice, "pidof corosync")
    conf.write_text(conf.read_text().replace("token: 1000", "token: 2000"))
    planned = corotui("plan", ringed).stdout
    assert "reload" in planned
    assert "gets config_version 2 in place of 1" in planned
    assert b"config_version: 1" in conf.read_bytes()
    done = corotui("apply", ringed, "--yes")
    assert done.returncode == 0, done.stderr
    assert set(on_all(practice, "corosync-cmapctl -g totem.token").values()) == {"totem.token (u32) = 2000"}
    pings = "corosync-cmapctl -g runtime.config.totem.interface.0.knet_ping_timeout | sed 's/.*= //'"
    assert set(on_all(practice, pings).values()) == {"1325"}  # half of 2000 + 650, the token of three nodes
    assert "Nothing to change." in corotui("apply", ringed, "--yes").stderr

    listed = json.loads(corotui("restore", ringed, "--list", "--json").stdout)["generations"]
    assert [generation["number"] for generation in listed] == [1, 2]
    back = corotui("restore", ringed, "--yes")
    assert back.returncode == 0, back.stderr
    third = first.decode().replace("config_version: 1", "config_version: 3")
    assert conf.read_text() == third
    assert set(on_all(practice, "cat /etc/corosync/corosync.conf").values()) == {third.strip()}
    assert set(on_all(practice, "corosync-cmapctl -g totem.token").values()) == {"totem.token (u32) = 1000"}
    assert on_all(practice, "pidof corosync") == processes


def test_what_needs_a_restart_rolls_with_quorum_kept(ringed: Path, practice: PracticeCluster) -> None:
    processes = on_all(practice, "pidof corosync")
    conf = ringed / "corosync.conf"
    conf.write_text(conf.read_text() + "system {\n\tpriority: 90\n}\n")
    assert "kept (2 of 3" in corotui("plan", ringed).stdout
    done = corotui("apply", ringed, "--yes", "--json")
    assert done.returncode == 0, done.stderr
    events = [json.loads(line) for line in done.stdout.splitlines()]
    ends = [e["node"] for e in events if step("start", "done")(e) and e["node"]]
    begins = [e["node"] for e in events if step("start", "running")(e) and e["node"]]
    assert ends == begins == [node.name for node in practice.nodes]
    after = on_all(practice, "pidof corosync")
    assert all(after[name] != before for name, before in processes.items())
    healthy(ringed)


def test_a_node_that_joins_a_ring_restarts_nobody(quick: Path, practice: PracticeCluster) -> None:
    """Two nodes in a ring, then cluster.toml and corosync.conf get the third."""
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
    assert {name: after[name] for name in ("node1", "node2")} == {n: processes[n] for n in ("node1", "node2")}


def test_a_start_that_fails_on_one_node_is_undone_on_all(quick: Path, practice: PracticeCluster) -> None:
    with start_fails(practice, "node2"):
        before = fingerprint(practice)
        done = corotui("apply", quick, "--yes")
        assert done.returncode == 1, done.stderr
        assert "It is undone: all nodes are as they were before." in done.stderr
        quoted = next(line for line in done.stderr.splitlines() if line.startswith("  node2: "))
        assert "Control process exited" in quoted
        assert without_ringids(fingerprint(practice)) == without_ringids(before)
    assert corotui("apply", quick, "--yes").returncode == 0


def test_a_rolling_restart_that_fails_is_undone_and_the_ring_is_back(ringed: Path, practice: PracticeCluster) -> None:
    conf = ringed / "corosync.conf"
    before, files = conf.read_text(), set(on_all(practice, "sha256sum /etc/corosync/corosync.conf").values())
    with start_fails(practice, "node2", "! grep -q priority /etc/corosync/corosync.conf"):
        conf.write_text(before + "system {\n\tpriority: 90\n}\n")
        done = corotui("apply", ringed, "--yes")
        assert done.returncode == 1, done.stderr
        assert "The ring is back: 3 nodes, quorate." in done.stderr
        assert "Control process exited" in done.stderr
        assert set(on_all(practice, "sha256sum /etc/corosync/corosync.conf").values()) == files
        conf.write_text(before)
        healthy(ringed)
        kept = corotui("apply", ringed, "--yes", "--keep")
        assert "Nothing to change." in kept.stderr


def test_a_node_that_is_lost_after_the_commit_is_a_note(ringed: Path, practice: PracticeCluster) -> None:
    """sshd is cut off, corosync is not: the others see the whole ring."""
    conf = ringed / "corosync.conf"
    conf.write_text(conf.read_text().replace("token: 1000", "token: 1500"))
    drop = (
        "nft add table inet hang; nft add chain inet hang in '{ type filter hook input priority 0; }';"
        " nft add rule inet hang in tcp dport 22 drop"
    )
    try:
        code, events = hinder(ringed, step("commit", "done", "node3"), lambda: inside(practice, "node3", drop))
        last = events[-1]
        assert last["event"] == "done"
        assert last["result"] in ("done", "failed"), last
        assert "node3 could not be asked" in last["what"], last
        assert "3 nodes" in last["what"], last
        assert code == 1
    finally:
        inside(practice, "node3", "nft delete table inet hang")
    done = corotui("recover", ringed)
    assert done.returncode == 0, done.stderr
    assert set(on_all(practice, "corosync-cmapctl -g totem.token").values()) == {"totem.token (u32) = 1500"}


def test_a_ring_that_cannot_form_is_reported_node_by_node(quick: Path, practice: PracticeCluster) -> None:
    drop = (
        "nft add table inet mute; nft add chain inet mute in '{ type filter hook input priority 0; }';"
        " nft add rule inet mute in udp dport 5405 drop"
    )
    # Not as a host firewall: that would be mended before.
    hidden = f"nsenter --net=/proc/1/ns/net sh -c {json.dumps(drop)}"
    conf = quick / "corosync.conf"
    conf.write_text(conf.read_text().replace("token: 1000", "token: 300\n\tconsensus: 400"))
    events_before_start = step("start", "running")
    consents = ("--keep", "--allow-finding", "conf-consensus-short")
    code, events = hinder(quick, events_before_start, lambda: inside(practice, "node3", hidden), *consents)
    try:
        assert code == 1
        last = events[-1]
        assert last["result"] == "failed"
        assert last["missing"]["node3"] == "does not see node1, node2"
        assert "node3" in last["missing"]["node1"]
        assert "doctor" in last["next"]
    finally:
        inside(practice, "node3", "nft delete table inet mute")
    again = corotui("apply", quick, "--yes")
    assert again.returncode == 0, again.stderr
    assert "Nothing to change." in again.stderr


def test_a_disk_that_fills_up_while_staging_changes_no_node(quick: Path, practice: PracticeCluster) -> None:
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
def test_killed_in_the_middle_recover_ends_it(
    at: object, finished: bool, quick: Path, practice: PracticeCluster
) -> None:
    before = fingerprint(practice)
    assert callable(at)
    code, _ = interrupt(quick, at, signal.SIGKILL)
    assert code == -signal.SIGKILL
    refused = corotui("apply", quick, "--yes")
    assert refused.returncode == 4
    assert "recover" in refused.stderr
    done = corotui("recover", quick)
    assert done.returncode == 0, done.stderr
    if finished:
        healthy(quick)
        assert set(on_all(practice, "ls -A /etc/corosync").values()) == {"authkey\ncorosync.conf"}
    else:
        assert fingerprint(practice) == before
        assert corotui("apply", quick, "--yes").returncode == 0
    assert corotui("recover", quick).returncode == 0


def test_recover_can_go_back_after_the_commit(quick: Path, practice: PracticeCluster) -> None:
    before = fingerprint(practice)
    interrupt(quick, step("start", "running"), signal.SIGKILL)
    done = corotui("recover", quick, "--undo")
    assert done.returncode == 0, done.stderr
    assert without_ringids(fingerprint(practice)) == without_ringids(before)


def test_a_signal_before_the_commit_undoes_staging(quick: Path, practice: PracticeCluster) -> None:
    before = fingerprint(practice)
    code, events = interrupt(quick, step("stage", "running"), signal.SIGHUP)
    assert code == 130
    assert events[-1]["result"] == "interrupted"
    assert fingerprint(practice) == before
    assert corotui("apply", quick, "--yes").returncode == 0


def test_a_signal_in_the_commit_finishes_it(quick: Path, practice: PracticeCluster) -> None:
    code, events = interrupt(quick, step("commit", "running"), signal.SIGTERM)
    assert code == 130
    assert events[-1]["event"] == "done"
    wait_until_healthy(quick)
    assert "Nothing to change." in corotui("apply", quick, "--yes").stderr


def test_a_terminal_that_goes_in_the_commit_leaves_no_half(quick: Path, practice: PracticeCluster) -> None:
    leave_terminal(["apply", str(quick), "--yes"], "  commit")
    sums = on_all(practice, "cd /etc/corosync; sha256sum corosync.conf authkey; ls -A | wc -l")
    assert len(set(sums.values())) == 1
    wait_until_healthy(quick)


def test_a_node_that_hangs_is_bounded_and_named(quick: Path, practice: PracticeCluster) -> None:
    """The node drops all packets once the work has begun: every wait on it has an end."""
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
    done = corotui("recover", quick)
    assert done.returncode == 0, done.stderr
