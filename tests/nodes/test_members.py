"""Tests for adding, removing, renaming and skipping nodes in a running cluster."""

import signal
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import (
    assert_nothing_to_apply,
    assert_plan_keeps_quorum,
    configured,
    corotui,
    document,
    fingerprint,
    healthy,
    interrupt,
    numbers_in,
    on_all,
    plan_of,
    printed_plan,
    refusal_codes,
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
    """The directory of a running three-node cluster."""
    return rolled_out(practice, tmp_path / "db")


def quorum_status(practice: PracticeCluster, node: str) -> dict[str, str]:
    """Return the status that corosync-quorumtool prints on a node, and the node names in its cmap."""
    script = "corosync-quorumtool -s || true; corosync-cmapctl | grep -E 'nodelist.node.*name' || true"
    output = inside(practice, node, script)
    values = {}
    for line in output.splitlines():
        key, colon, value = line.partition(":")
        if colon and key in ("Nodes", "Expected votes", "Total votes", "Quorate", "Flags"):
            values[key] = " ".join(value.split())
    values["names"] = " ".join(sorted(line.split()[-1] for line in output.splitlines() if line.startswith("nodelist.")))
    return values


def assert_membership(practice: PracticeCluster, nodes: Sequence[str], votes: int) -> None:
    """Assert that each node is quorate and sees exactly these nodes, in both corosync-quorumtool and cmap."""
    for node in nodes:
        seen = quorum_status(practice, node)
        assert seen["Nodes"] == str(len(nodes)), seen
        assert seen["Expected votes"] == seen["Total votes"] == str(votes), seen
        assert seen["Quorate"] == "Yes", seen
        assert seen["names"].split() == sorted(nodes), seen


def remove_from_files(directory: Path, name: str) -> None:
    """Remove a node from cluster.toml and corosync.conf, increase config_version and set two_node."""
    conf = (directory / "corosync.conf").read_text()
    block = conf[conf.index(f"\tnode {{\n\t\tname: {name}\n") :]
    block = block[: block.index("\t}\n") + 3]
    conf = conf.replace(block, "").replace("config_version: 1", "config_version: 2")
    (directory / "corosync.conf").write_text(conf.replace("_votequorum\n", "_votequorum\n\ttwo_node: 1\n"))
    toml = (directory / "cluster.toml").read_text().split("[[node]]")
    (directory / "cluster.toml").write_text("[[node]]".join(part for part in toml if f'name = "{name}"' not in part))


def assert_deactivated(practice: PracticeCluster, node: str) -> None:
    """Assert that corosync is stopped and disabled on a node, its corosync.conf renamed, and its key deleted."""
    output = inside(
        practice,
        node,
        "systemctl is-active corosync || true; systemctl is-enabled corosync || true; pidof corosync || echo none;"
        " ls /etc/corosync",
    ).split()
    assert output[:3] == ["inactive", "disabled", "none"], output
    assert "corosync.conf" not in output, output
    assert not any(word.startswith("authkey") for word in output), output
    assert any(word.startswith("corosync.conf.corotui-left-") for word in output), output


def test_apply_removes_and_readds_node_after_edits_to_cluster_toml_and_conf(
    cluster: Path, practice: PracticeCluster
) -> None:
    files = {name: (cluster / name).read_text() for name in ("cluster.toml", "corosync.conf")}
    remove_from_files(cluster, "node3")
    planned = corotui("plan", cluster, "--json")
    assert planned.returncode == 0, planned.stdout + planned.stderr
    plan = printed_plan(planned)
    assert plan["impact"]["removed"] == ["node3"]
    assert (plan["steps"][0]["nodes"], plan["steps"][0]["command"]) == (["node3"], "systemctl stop corosync")
    assert_plan_keeps_quorum(plan, 2, 3)
    with QuorumWatch(practice, REST) as watch:
        done = corotui("apply", cluster, "--yes", "--json")
    assert done.returncode == 0, done.stderr
    assert "node3" in document(done)["what"]
    watch.assert_kept()
    assert_membership(practice, REST, 2)
    assert_deactivated(practice, "node3")
    healthy(cluster)
    assert plan_of(cluster)["empty"]
    listed = document(corotui("member", "list", cluster, "--json"))["members"]
    assert {row["name"]: row["state"] for row in listed} == {
        "node1": "member",
        "node2": "member",
        "node3": "left",
    }

    processes = {name: inside(practice, name, "pidof corosync") for name in REST}
    (cluster / "cluster.toml").write_text(files["cluster.toml"])
    (cluster / "corosync.conf").write_text(files["corosync.conf"].replace("config_version: 1", "config_version: 3"))
    assert [node["name"] for node in plan_of(cluster)["nodes"] if node["start"] == "start"] == ["node3"]
    with QuorumWatch(practice, REST) as watch:
        done = corotui("apply", cluster, "--yes")
    assert done.returncode == 0, done.stderr
    watch.assert_kept()
    assert_membership(practice, ALL, 3)
    assert {name: inside(practice, name, "pidof corosync") for name in REST} == processes
    healthy(cluster)


def test_member_remove_and_add_keep_quorum(cluster: Path, practice: PracticeCluster) -> None:
    host = next(
        line.split('"')[1]
        for line in reversed((cluster / "cluster.toml").read_text().splitlines())
        if line.startswith("host")
    )
    with QuorumWatch(practice, REST) as watch:
        done = corotui("member", "remove", cluster, "node3", "--yes")
    assert done.returncode == 0, done.stderr
    watch.assert_kept()
    assert_membership(practice, REST, 2)
    assert_deactivated(practice, "node3")
    assert "two_node" not in (cluster / "corosync.conf").read_text()  # nothing fences these nodes
    assert "config_version: 2" in (cluster / "corosync.conf").read_text()
    assert "node3" not in (cluster / "cluster.toml").read_text()
    with QuorumWatch(practice, REST) as watch:
        done = corotui("member", "add", cluster, f"node3={host}", "--yes")
    assert done.returncode == 0, done.stderr
    watch.assert_kept()
    assert_membership(practice, ALL, 3)
    conf = (cluster / "corosync.conf").read_text()
    assert "two_node" not in conf
    assert "nodeid: 3" in conf
    healthy(cluster)


DEAD = ("--dead", "--allow-finding", "declared-dead")


@contextmanager
def silenced(practice: PracticeCluster, node: str) -> Iterator[None]:
    """Let a node answer no packet, like a machine without power."""
    inside(
        practice,
        node,
        "nft 'add table inet off; add chain inet off in { type filter hook input priority 0; policy drop; }'",
    )
    try:
        yield
    finally:
        inside(practice, node, "nft delete table inet off")


def test_removing_unreachable_node_requires_dead_flag(cluster: Path, practice: PracticeCluster) -> None:
    before = {name: (cluster / name).read_bytes() for name in ("cluster.toml", "corosync.conf")}
    inside(practice, "node3", "systemctl stop corosync; systemctl stop ssh ssh.socket sshd 2>/dev/null || true")
    try:
        refused = corotui("member", "remove", cluster, "node3", "--yes")
        assert refused.returncode == 4, refused.stderr
        assert f"`corotui member remove {cluster} node3 --dead`" in refused.stderr
        assert {name: (cluster / name).read_bytes() for name in before} == before

        assert "node-alive" in refusal_codes("member", "remove", cluster, "node3", "--dead")
        with silenced(practice, "node3"), QuorumWatch(practice, REST) as watch:
            assert "declared-dead" in refusal_codes("member", "remove", cluster, "node3", "--dead")
            done = corotui("member", "remove", cluster, "node3", *DEAD, "--yes")
        assert done.returncode == 0, done.stderr
        watch.assert_kept()
        assert "systemctl disable corosync" in done.stderr  # the warning about the dead node
        assert_membership(practice, REST, 2)
        healthy(cluster)
    finally:
        inside(practice, "node3", "systemctl start ssh")
    # If node3 returns with its old configuration and key, the other nodes must ignore it.
    inside(practice, "node3", "systemctl start corosync || true")
    assert_membership(practice, REST, 2)
    assert quorum_status(practice, "node3")["Quorate"] == "No"


def test_running_node_cannot_be_removed_as_dead(cluster: Path, practice: PracticeCluster) -> None:
    refused = corotui("member", "remove", cluster, "node3", "--dead", "--yes")
    assert refused.returncode == 4, refused.stderr
    assert "node3" in refused.stderr
    assert "dead-runs" in refusal_codes("member", "remove", cluster, "node3", "--dead")
    assert_membership(practice, ALL, 3)


def test_node_skipped_with_the_without_option_is_updated_by_the_next_apply(
    cluster: Path, practice: PracticeCluster
) -> None:
    conf = cluster / "corosync.conf"
    changed = conf.read_text().replace("token: 1000", "token: 1500")
    running = corotui("apply", cluster, "--yes", "--without", "node3", "--json")
    assert running.returncode == 4 or document(running)["result"] == "nothing"
    conf.write_text(changed.replace("config_version: 1", "config_version: 2"))
    running = corotui("apply", cluster, "--yes", "--without", "node3")
    assert running.returncode == 4, running.stderr
    assert "absent-runs" in refusal_codes("apply", cluster, "--without", "node3")

    inside(practice, "node3", "systemctl stop corosync; systemctl stop ssh ssh.socket sshd 2>/dev/null || true")
    try:
        plan = plan_of(cluster, "--without", "node3")
        assert plan["members"]["absent"] == ["node3"]
        assert any("config_version" in line and numbers_in(line) == {1, 2} for line in plan["words"]), plan["words"]
        with QuorumWatch(practice, REST) as watch:
            done = corotui("apply", cluster, "--yes", "--without", "node3")
        assert done.returncode == 0, done.stderr
        watch.assert_kept()
        token = "corosync-cmapctl -g totem.token"
        assert {inside(practice, name, token) for name in REST} == {"totem.token (u32) = 1500"}
        assert nodes_behind("status", cluster) == ["node3"]
        assert nodes_behind("doctor", cluster) == ["node3"]
        listed = document(corotui("member", "list", cluster, "--json"))["members"]
        assert {row["name"]: row["misses"] for row in listed if row["misses"]} == {"node3": 2}
    finally:
        inside(practice, "node3", "systemctl start ssh")
    # If corosync starts on node3 with the old file, it exits as soon as it reaches the other nodes.
    inside(
        practice,
        "node3",
        "systemctl start corosync || true; for i in $(seq 300); do pidof corosync || break; sleep 0.2; done",
    )
    assert inside(practice, "node3", "pidof corosync || echo none") == "none"
    done = corotui("apply", cluster, "--yes")
    assert done.returncode == 0, done.stderr
    assert_membership(practice, ALL, 3)
    assert nodes_behind("status", cluster) == []
    assert inside(practice, "node3", token) == "totem.token (u32) = 1500"


def test_renaming_a_member_needs_only_a_reload(cluster: Path, practice: PracticeCluster) -> None:
    processes = on_all(practice, "pidof corosync")
    with QuorumWatch(practice, ALL) as watch:
        done = corotui("member", "rename", cluster, "node3", "alpha", "--yes")
    assert done.returncode == 0, done.stderr
    watch.assert_kept()
    assert on_all(practice, "pidof corosync") == processes
    for node in ALL:
        assert quorum_status(practice, node)["names"] == "alpha node1 node2"
    assert healthy(cluster)["members"] == ["node1", "node2", "alpha"]
    inside(practice, "node3", "systemctl restart corosync")
    assert_nothing_to_apply(cluster)


@pytest.mark.parametrize("undo", [False, True], ids=["finished", "undone"])
def test_recover_finishes_or_rolls_back_node_removal_whose_process_was_killed(
    undo: bool, cluster: Path, practice: PracticeCluster
) -> None:
    remove_from_files(cluster, "node3")
    code, _ = interrupt(cluster, step("leave", "running", "node3"), signal.SIGKILL)
    assert code == -signal.SIGKILL
    done = corotui("recover", "--yes", cluster, *(["--undo"] if undo else []))
    assert done.returncode == 0, done.stderr
    if undo:
        assert_membership(practice, ALL, 3)
        assert inside(practice, "node3", "ls /etc/corosync; stat -c %a /etc/corosync/authkey").split() == [
            "authkey",
            "corosync.conf",
            "400",
        ]
    else:
        assert_membership(practice, REST, 2)
        assert_deactivated(practice, "node3")


def nodes_behind(command: str, directory: Path) -> list[str]:
    """Return the nodes that `status` or `doctor` reports as having missed a rollout."""
    findings = document(corotui(command, directory, "--json"))["findings"]
    return [finding["node"] for finding in findings if finding["code"] == "not-up-to-date"]


def test_consecutive_node_removals_update_vote_counts(cluster: Path, practice: PracticeCluster) -> None:
    """Without fencing, two nodes keep the majority rule. So the last node lacks quorum until it has reloaded."""
    with QuorumWatch(practice, REST) as watch:
        done = corotui("member", "remove", cluster, "node3", "--yes", "--json")
    assert done.returncode == 0, done.stdout
    assert document(done)["healthy"]
    watch.assert_kept()
    assert_membership(practice, REST, 2)
    assert "quorum-lost" in refusal_codes("member", "remove", cluster, "node2")
    done = corotui("member", "remove", cluster, "node2", "--yes", "--allow-quorum-loss", "--json")
    assert done.returncode == 0, done.stdout
    assert document(done)["healthy"]
    assert_membership(practice, ("node1",), 1)
    assert members(practice, "node1") == 1


def test_member_add_joins_new_node_to_running_cluster(practice: PracticeCluster, tmp_path: Path) -> None:
    cluster = configured(practice, tmp_path / "db")
    host = inside(practice, "node3", "hostname -I").split()[0]
    remove_from_files(cluster, "node3")
    assert corotui("apply", cluster, "--yes").returncode == 0
    assert_membership(practice, REST, 2)
    refused = corotui("member", "add", cluster, f"node3={host}", "--address", "10.0.0.1", "--address", "x", "--yes")
    assert refused.returncode == 2, refused.stderr
    with QuorumWatch(practice, REST) as watch:
        done = corotui("member", "add", cluster, f"node3={host}", "--yes")
    assert done.returncode == 0, done.stderr
    watch.assert_kept()
    assert_membership(practice, ALL, 3)
    assert inside(practice, "node3", "systemctl is-enabled corosync") == "enabled"


def test_new_node_with_a_blocked_port_is_refused_before_a_member_is_changed(
    practice: PracticeCluster, tmp_path: Path
) -> None:
    cluster = configured(practice, tmp_path / "db")
    host = inside(practice, "node3", "hostname -I").split()[0]
    remove_from_files(cluster, "node3")
    assert corotui("apply", cluster, "--yes").returncode == 0
    before = fingerprint(practice)
    practice_clusters.inject("security-group", "node3", name=practice.name)
    try:
        refused = corotui("member", "add", cluster, f"node3={host}", "--yes")
    finally:
        practice_clusters.heal(name=practice.name)
    assert refused.returncode == 4, refused.stderr
    assert "--allow-finding udp-blocked" in refused.stderr
    assert fingerprint(practice) == before


LEFTOVERS = r"""
mkdir -p /etc/systemd/system/corosync.service.d
printf '[Service]\n  IPAddressDeny = any\nEnvironment=TOKEN=5ecret\n' >/etc/systemd/system/corosync.service.d/old.conf
echo 'COROSYNC_OPTIONS="-c /opt/old.conf"' >>/etc/default/corosync
cp /usr/sbin/corosync-cmapctl /usr/local/sbin/
cp -L /usr/lib/*/libknet.so.1 /usr/local/lib/ && ldconfig
rm -r /var/lib/corosync && ln -s /srv/not-mounted /var/lib/corosync
echo 'MaxSessions 1' >/etc/ssh/sshd_config.d/00-hardening.conf
"""


def test_check_finds_what_an_earlier_use_has_left(practice_factory: PracticeFactory) -> None:
    used = practice_factory(nodes=2, bare=False)
    inside(used, "node2", LEFTOVERS)
    checked = corotui("check", used.directory, "--json")
    errors = {(item["code"], item["node"]) for item in document(checked)["findings"] if item["severity"] == "error"}
    codes = ("corosync-service-altered", "corosync-options", "corosync-shadowed", "file-unusable", "ssh-sessions")
    assert errors == {(code, "node2") for code in (*codes, "library-shadowed")}
    assert "5ecret" not in checked.stdout + corotui("facts", used.directory, "--json").stdout
    inside(used, "node1", "echo 'Defaults noexec' >/etc/sudoers.d/zz-audit")
    checked = corotui("check", used.directory)
    assert "!noexec" in checked.stdout + checked.stderr


def test_link_removal_is_refused_while_remaining_link_is_down(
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
        assert "link-carries" in refusal_codes("apply", cluster)
        wait_for_members(practice, dict.fromkeys(ALL, 3))  # under load, node2 may leave briefly when its link goes down
        assert_membership(practice, ALL, 3)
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


def test_removing_dead_node_rotates_authkey_if_a_new_authkey_is_requested(
    cluster: Path, practice: PracticeCluster
) -> None:
    refused = corotui("member", "remove", cluster, "node3", "--dead", "--new-key", "--yes")
    assert refused.returncode == 2, refused.stderr
    assert "--allow-quorum-loss" in refused.stderr
    inside(practice, "node3", "systemctl stop corosync")
    before = inside(practice, "node3", "sha256sum </etc/corosync/authkey")
    with silenced(practice, "node3"):
        done = corotui("member", "remove", cluster, "node3", *DEAD, "--new-key", "--allow-quorum-loss", "--yes")
    assert done.returncode == 0, done.stderr
    keys = {inside(practice, name, "sha256sum </etc/corosync/authkey") for name in REST}
    assert len(keys) == 1
    assert before not in keys
    assert_membership(practice, REST, 2)
    healthy(cluster)
