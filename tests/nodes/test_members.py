"""Nodes that leave, come back, are new, are dead, miss a change, or get another name, in rings that run."""

from __future__ import annotations

import json
import signal
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import (
    configured,
    corotui,
    healthy,
    interrupt,
    on_all,
    rolled_out,
    step,
    wait_until_healthy,
)
from tests.support.nodes.practice_factory import PracticeFactory
from tests.support.nodes.quorum_watch import QuorumWatch
from tests.support.nodes.ring_setup import inside, members, wait_for_members

pytestmark = pytest.mark.nodes
ALL = ("node1", "node2", "node3")
REST = ("node1", "node2")


@pytest.fixture
def cluster(practice: PracticeCluster, tmp_path: Path) -> Path:
    """A ring of three nodes, rolled out from a directory."""
    return rolled_out(practice, tmp_path / "db")


def counts(practice: PracticeCluster, node: str) -> dict[str, str]:
    """What corosync-quorumtool says on a node, and the names in its map."""
    script = "corosync-quorumtool -s || true; corosync-cmapctl | grep -E 'nodelist.node.*name' || true"
    said = inside(practice, node, script)
    values = {}
    for line in said.splitlines():
        key, colon, value = line.partition(":")
        if colon and key in ("Nodes", "Expected votes", "Total votes", "Quorate", "Flags"):
            values[key] = " ".join(value.split())
    values["names"] = " ".join(sorted(line.split()[-1] for line in said.splitlines() if line.startswith("nodelist.")))
    return values


def proven(practice: PracticeCluster, nodes: Sequence[str], votes: int) -> None:
    """Each node sees exactly these nodes, by its quorumtool and its map."""
    for node in nodes:
        seen = counts(practice, node)
        assert seen["Nodes"] == str(len(nodes)), seen
        assert seen["Expected votes"] == seen["Total votes"] == str(votes), seen
        assert seen["Quorate"] == "Yes", seen
        assert seen["names"].split() == sorted(nodes), seen


def take_out(directory: Path, name: str) -> None:
    """Takes a node out of both files by hand; the version goes up, and two nodes get two_node."""
    conf = (directory / "corosync.conf").read_text()
    block = conf[conf.index(f"\tnode {{\n\t\tname: {name}\n") :]
    block = block[: block.index("\t}\n") + 3]
    conf = conf.replace(block, "").replace("config_version: 1", "config_version: 2")
    (directory / "corosync.conf").write_text(conf.replace("_votequorum\n", "_votequorum\n\ttwo_node: 1\n"))
    toml = (directory / "cluster.toml").read_text().split("[[node]]")
    (directory / "cluster.toml").write_text("[[node]]".join(part for part in toml if f'name = "{name}"' not in part))


def parked(practice: PracticeCluster, node: str) -> None:
    """corosync is stopped and disabled there, and its files are there under other names."""
    said = inside(
        practice,
        node,
        "systemctl is-active corosync || true; systemctl is-enabled corosync || true; pidof corosync || echo none;"
        " cd /etc/corosync; ls; stat -c %a authkey.corotui-left-*",
    ).split()
    assert said[:3] == ["inactive", "disabled", "none"], said
    assert said[-1] == "0", said
    assert "corosync.conf" not in said, said
    assert "authkey" not in said, said
    assert any(word.startswith("corosync.conf.corotui-left-") for word in said), said


def test_a_node_that_left_both_files_is_stopped_first_and_comes_back_by_a_start(
    cluster: Path, practice: PracticeCluster
) -> None:
    files = {name: (cluster / name).read_text() for name in ("cluster.toml", "corosync.conf")}
    take_out(cluster, "node3")
    planned = corotui("plan", cluster)
    assert planned.returncode == 0, planned.stdout + planned.stderr
    assert "node3 leaves the cluster first: `systemctl stop corosync`" in planned.stdout
    assert "Quorum is kept: 3 of 3 votes now, 2 of 3" in planned.stdout
    with QuorumWatch(practice, REST) as watch:
        done = corotui("apply", cluster, "--yes")
    assert done.returncode == 0, done.stderr
    assert "node3 left: corosync is stopped and disabled there" in done.stderr
    watch.assert_kept()
    proven(practice, REST, 2)
    parked(practice, "node3")
    healthy(cluster)
    assert "Nothing to change." in corotui("plan", cluster).stdout
    listed = json_of(corotui("member", "list", cluster, "--json").stdout)["members"]
    assert {row["name"]: row["state"] for row in listed} == {
        "node1": "member",
        "node2": "member",
        "node3": "left",
    }

    processes = {name: inside(practice, name, "pidof corosync") for name in REST}
    (cluster / "cluster.toml").write_text(files["cluster.toml"])
    (cluster / "corosync.conf").write_text(files["corosync.conf"].replace("config_version: 1", "config_version: 3"))
    planned = corotui("plan", cluster)
    assert "Start corosync on node3" in planned.stdout, planned.stdout
    with QuorumWatch(practice, REST) as watch:
        done = corotui("apply", cluster, "--yes")
    assert done.returncode == 0, done.stderr
    watch.assert_kept()
    proven(practice, ALL, 3)
    assert {name: inside(practice, name, "pidof corosync") for name in REST} == processes
    healthy(cluster)


def test_remove_and_add_are_one_command_each(cluster: Path, practice: PracticeCluster) -> None:
    host = next(
        line.split('"')[1]
        for line in reversed((cluster / "cluster.toml").read_text().splitlines())
        if line.startswith("host")
    )
    with QuorumWatch(practice, REST) as watch:
        done = corotui("member", "remove", cluster, "node3", "--yes")
    assert done.returncode == 0, done.stderr
    watch.assert_kept()
    proven(practice, REST, 2)
    parked(practice, "node3")
    assert "two_node: 1" in (cluster / "corosync.conf").read_text()
    assert "config_version: 2" in (cluster / "corosync.conf").read_text()
    assert "node3" not in (cluster / "cluster.toml").read_text()
    with QuorumWatch(practice, REST) as watch:
        done = corotui("member", "add", cluster, f"node3={host}", "--yes")
    assert done.returncode == 0, done.stderr
    watch.assert_kept()
    proven(practice, ALL, 3)
    conf = (cluster / "corosync.conf").read_text()
    assert "two_node" not in conf
    assert "nodeid: 3" in conf
    healthy(cluster)


def test_a_node_that_cannot_be_reached_stops_its_removal(cluster: Path, practice: PracticeCluster) -> None:
    before = {name: (cluster / name).read_bytes() for name in ("cluster.toml", "corosync.conf")}
    inside(practice, "node3", "systemctl stop corosync; systemctl stop ssh ssh.socket sshd 2>/dev/null || true")
    try:
        refused = corotui("member", "remove", cluster, "node3", "--yes")
        assert refused.returncode == 4, refused.stderr
        assert "member remove node3 --dead" in refused.stderr
        assert {name: (cluster / name).read_bytes() for name in before} == before

        with QuorumWatch(practice, REST) as watch:
            done = corotui("member", "remove", cluster, "node3", "--dead", "--yes")
        assert done.returncode == 0, done.stderr
        watch.assert_kept()
        assert "node3 must never start corosync again" in done.stderr
        proven(practice, REST, 2)
        healthy(cluster)
    finally:
        inside(practice, "node3", "systemctl start ssh")
    # It comes back with its old file and key: the others do not know it any more.
    inside(practice, "node3", "systemctl start corosync || true")
    proven(practice, REST, 2)
    assert counts(practice, "node3")["Quorate"] == "No"


def test_a_node_that_runs_is_not_removed_as_dead(cluster: Path, practice: PracticeCluster) -> None:
    refused = corotui("member", "remove", cluster, "node3", "--dead", "--yes")
    assert refused.returncode == 4, refused.stderr
    assert "node3" in refused.stderr
    assert "without --dead" in refused.stderr
    proven(practice, ALL, 3)


def test_a_change_goes_on_without_a_node_that_is_down(cluster: Path, practice: PracticeCluster) -> None:
    conf = cluster / "corosync.conf"
    changed = conf.read_text().replace("token: 1000", "token: 1500")
    running = corotui("apply", cluster, "--yes", "--without", "node3")
    assert running.returncode == 4 or "Nothing to change" in running.stderr
    conf.write_text(changed.replace("config_version: 1", "config_version: 2"))
    running = corotui("apply", cluster, "--yes", "--without", "node3")
    assert running.returncode == 4, running.stderr
    assert "member of the ring now" in running.stderr

    inside(practice, "node3", "systemctl stop corosync; systemctl stop ssh ssh.socket sshd 2>/dev/null || true")
    try:
        planned = corotui("plan", cluster, "--without", "node3")
        assert "which owes the change" in planned.stdout, planned.stdout + planned.stderr
        assert "config_version 1 is below 2" in planned.stdout
        with QuorumWatch(practice, REST) as watch:
            done = corotui("apply", cluster, "--yes", "--without", "node3")
        assert done.returncode == 0, done.stderr
        watch.assert_kept()
        token = "corosync-cmapctl -g totem.token"
        assert {inside(practice, name, token) for name in REST} == {"totem.token (u32) = 1500"}
        assert "node3 misses generation 2" in corotui("status", cluster).stdout
        assert "node3 misses generation 2" in corotui("doctor", cluster).stdout
    finally:
        inside(practice, "node3", "systemctl start ssh")
    # Its corosync starts by itself with the old file: it ends as soon as it meets the others.
    inside(
        practice,
        "node3",
        "systemctl start corosync || true; for i in $(seq 300); do pidof corosync || break; sleep 0.2; done",
    )
    assert inside(practice, "node3", "pidof corosync || echo none") == "none"
    done = corotui("apply", cluster, "--yes")
    assert done.returncode == 0, done.stderr
    proven(practice, ALL, 3)
    assert "misses generation" not in corotui("status", cluster).stdout
    assert inside(practice, "node3", token) == "totem.token (u32) = 1500"


def test_a_node_gets_another_name_by_a_reload(cluster: Path, practice: PracticeCluster) -> None:
    processes = on_all(practice, "pidof corosync")
    with QuorumWatch(practice, ALL) as watch:
        done = corotui("member", "rename", cluster, "node3", "alpha", "--yes")
    assert done.returncode == 0, done.stderr
    watch.assert_kept()
    assert on_all(practice, "pidof corosync") == processes
    for node in ALL:
        assert counts(practice, node)["names"] == "alpha node1 node2"
    assert healthy(cluster)["members"] == ["node1", "node2", "alpha"]
    inside(practice, "node3", "systemctl restart corosync")
    done = corotui("apply", cluster, "--yes")
    assert done.returncode == 0, done.stderr
    assert "Nothing to change." in done.stderr


@pytest.mark.parametrize("undo", [False, True], ids=["finished", "undone"])
def test_killed_while_a_node_leaves_recover_ends_it(undo: bool, cluster: Path, practice: PracticeCluster) -> None:
    take_out(cluster, "node3")
    code, _ = interrupt(cluster, step("leave", "running", "node3"), signal.SIGKILL)
    assert code == -signal.SIGKILL
    done = corotui("recover", cluster, *(["--undo"] if undo else []))
    assert done.returncode == 0, done.stderr
    if undo:
        proven(practice, ALL, 3)
        assert inside(practice, "node3", "ls /etc/corosync; stat -c %a /etc/corosync/authkey").split() == [
            "authkey",
            "corosync.conf",
            "400",
        ]
    else:
        proven(practice, REST, 2)
        parked(practice, "node3")


def json_of(text: str) -> Any:
    return json.loads(text.splitlines()[-1])


def test_no_node_counts_members_that_are_gone(cluster: Path, practice: PracticeCluster) -> None:
    """Two removals one after the other: at the end one node is a ring of its own, quorate all the time."""
    for name, rest in (("node3", REST), ("node2", ("node1",))):
        with QuorumWatch(practice, rest) as watch:
            done = corotui("member", "remove", cluster, name, "--yes", "--json")
        assert done.returncode == 0, done.stdout
        assert json_of(done.stdout)["healthy"]
        watch.assert_kept()
        proven(practice, rest, len(rest))
    assert members(practice, "node1") == 1


def test_a_node_that_was_never_here_joins_a_running_ring(practice: PracticeCluster, tmp_path: Path) -> None:
    cluster = configured(practice, tmp_path / "db")
    host = inside(practice, "node3", "hostname -I").split()[0]
    take_out(cluster, "node3")
    assert corotui("apply", cluster, "--yes").returncode == 0
    proven(practice, REST, 2)
    refused = corotui("member", "add", cluster, f"node3={host}", "--address", "10.0.0.1", "--address", "x", "--yes")
    assert refused.returncode == 2, refused.stderr
    with QuorumWatch(practice, REST) as watch:
        done = corotui("member", "add", cluster, f"node3={host}", "--yes")
    assert done.returncode == 0, done.stderr
    watch.assert_kept()
    proven(practice, ALL, 3)
    assert inside(practice, "node3", "systemctl is-enabled corosync") == "enabled"


def test_a_link_is_taken_out_only_while_the_other_carries_the_ring(
    practice_factory: PracticeFactory, tmp_path: Path
) -> None:
    practice = practice_factory(nodes=3, links=2, bare=False)
    cluster = configured(practice, tmp_path / "db")
    assert corotui("apply", cluster, "--yes").returncode == 0
    conf = cluster / "corosync.conf"
    both = conf.read_text()
    one = "".join(line for line in both.splitlines(keepends=True) if "ring1_addr" not in line)
    conf.write_text(one)
    drop = (
        "nft add table inet cut; nft add chain inet cut in '{ type filter hook input priority 0; }';"
        " nft add rule inet cut in udp dport 5405 drop"
    )
    inside(practice, "node2", drop)
    try:
        wait_for_link_down(practice)
        refused = corotui("apply", cluster, "--yes")
        assert refused.returncode == 4, refused.stderr
        assert "This takes link 1 out, and link 0" in refused.stderr
        wait_for_members(practice, dict.fromkeys(ALL, 3))  # on a busy machine node2 may leave as its link goes down
        proven(practice, ALL, 3)
    finally:
        inside(practice, "node2", "nft delete table inet cut")
    wait_until_healthy(cluster)
    with QuorumWatch(practice, ALL) as watch:
        done = corotui("apply", cluster, "--yes")
    assert done.returncode == 0, done.stderr
    watch.assert_kept()
    assert "LINK ID 1" not in inside(practice, "node1", "corosync-cfgtool -s")


def wait_for_link_down(practice: PracticeCluster) -> None:
    deadline = time.monotonic() + 60
    while "disconnected" not in inside(practice, "node1", "corosync-cfgtool -s"):
        assert time.monotonic() < deadline
        time.sleep(0.5)


def test_the_key_of_a_dead_node_is_refused_on_request(cluster: Path, practice: PracticeCluster) -> None:
    refused = corotui("member", "remove", cluster, "node3", "--dead", "--new-key", "--yes")
    assert refused.returncode == 2, refused.stderr
    assert "--allow-quorum-loss" in refused.stderr
    inside(practice, "node3", "systemctl stop corosync")
    before = inside(practice, "node3", "sha256sum </etc/corosync/authkey")
    done = corotui("member", "remove", cluster, "node3", "--dead", "--new-key", "--allow-quorum-loss", "--yes")
    assert done.returncode == 0, done.stderr
    keys = {inside(practice, name, "sha256sum </etc/corosync/authkey") for name in REST}
    assert len(keys) == 1
    assert before not in keys
    proven(practice, REST, 2)
    healthy(cluster)
