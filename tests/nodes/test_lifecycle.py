"""Tests for restart, stop, start, key rotation and upgrade on real nodes, with quorum monitored throughout."""

import signal
from pathlib import Path

import pytest

from corotui.diagnosis.doctor.examine import examine
from corotui.directory.directory import Directory
from corotui.practice import PracticeCluster
from tests.support.nodes.built_packages import keep_built_packages, remove_built_packages
from tests.support.nodes.cli_runner import (
    assert_plan_keeps_quorum,
    assert_rolled_back,
    corotui,
    directory,
    document,
    healthy,
    interrupt,
    on_all,
    printed_plan,
    step,
)
from tests.support.nodes.doctor import opened
from tests.support.nodes.package_repository import offer_packages, withdraw_packages
from tests.support.nodes.quorum_watch import QuorumWatch
from tests.support.nodes.ring_setup import conf_text, inside, members, wait_for_members
from tests.support.nodes.start_faults import start_fails

pytestmark = pytest.mark.nodes


@pytest.fixture
def db(ring: PracticeCluster, tmp_path: Path) -> Path:
    """A cluster directory for the shared nodes, which form a running cluster."""
    made = directory(ring, tmp_path / "db")
    (made / "corosync.conf").write_text(conf_text(ring))
    return made


def test_rolling_restart_keeps_quorum_as_planned(db: Path, practice: PracticeCluster) -> None:
    before = on_all(practice, "pidof corosync")
    with QuorumWatch(practice) as watch:
        done = corotui("restart", "-C", db, "--yes", "--json")
    assert done.returncode == 0, done.stderr
    assert_plan_keeps_quorum(printed_plan(done), 2, 3)
    after = on_all(practice, "pidof corosync")
    assert all(before[name] != after[name] for name in before)
    assert watch.seconds_without == 0
    for samples in watch.samples.values():
        assert min(sample.members for sample in samples if sample.quorate) == 2
    assert healthy(db)["healthy"]


def test_recover_continues_killed_rolling_restart(db: Path, practice: PracticeCluster) -> None:
    before = on_all(practice, "pidof corosync")
    interrupt(db, step("start", "done", "node1"), signal.SIGKILL, ("restart", "-C", str(db)))
    refused = corotui("restart", "-C", db, "--yes")
    assert refused.returncode == 4
    assert "corotui recover" in refused.stderr
    assert all(name in refused.stderr for name in before)
    first = inside(practice, "node1", "pidof corosync")
    done = corotui("recover", "--yes", db)
    assert done.returncode == 0, done.stderr
    after = on_all(practice, "pidof corosync")
    assert after["node1"] == first, "node1 must not be restarted a second time"
    assert all(before[name] != after[name] for name in before)


def test_one_node_can_be_stopped_and_started(db: Path, practice: PracticeCluster) -> None:
    done = corotui("stop", "node3", "-C", db, "--yes", "--json")
    assert done.returncode == 0, done.stderr
    assert_plan_keeps_quorum(printed_plan(done), 2, 3)
    assert inside(practice, "node3", "systemctl is-active corosync || true") == "inactive"
    refused = corotui("stop", "node2", "-C", db, "--yes")
    assert refused.returncode == 4
    assert "--allow-quorum-loss" in refused.stderr
    assert inside(practice, "node2", "systemctl is-active corosync") == "active"
    started = corotui("start", "-C", db, "--yes", "--json")
    assert started.returncode == 0, started.stderr
    assert document(started)["ring"]["members"] == ["node1", "node2", "node3"]
    assert printed_plan(corotui("start", "-C", db, "--yes", "--json"))["empty"]


def test_authkey_rotation_replaces_authkey_and_leaves_no_copies(db: Path, practice: PracticeCluster) -> None:
    sums = "sha256sum /etc/corosync/authkey; stat -c '%a %u' /etc/corosync/authkey"
    sums += "; ls -I corosync.conf.corotui-previous /etc/corosync"  # an earlier test may have left this file
    before = on_all(practice, sums)
    refused = corotui("key", "rotate", "-C", db, "--yes")
    assert refused.returncode == 4
    assert "--allow-quorum-loss" in refused.stderr
    assert on_all(practice, sums) == before
    done = corotui("key", "rotate", "-C", db, "--yes", "--allow-quorum-loss")
    assert done.returncode == 0, done.stderr
    after = on_all(practice, sums)
    assert len(set(after.values())) == 1
    assert after["node1"].split()[0] != before["node1"].split()[0]
    assert after["node1"].split()[1:] == before["node1"].split()[1:], "mode, owner and file list must be unchanged"
    assert healthy(db)["healthy"]


def test_authkey_rotation_is_rolled_back_if_node_fails_to_start(db: Path, practice: PracticeCluster) -> None:
    sums = "sha256sum /etc/corosync/authkey"
    before = on_all(practice, sums)
    inside(practice, "node2", f"{sums} >/run/key.sum")
    with start_fails(practice, "node2", "sha256sum -c /run/key.sum"):
        done = corotui("key", "rotate", "-C", db, "--yes", "--allow-quorum-loss", "--json")
    assert done.returncode == 1, done.stderr
    assert_rolled_back(done)
    assert on_all(practice, sums) == before
    assert healthy(db)["healthy"]


CURRENT = "3.1.9"  # the corosync version on the shared nodes
NEWER = f"{CURRENT}-9"
VERSION = "dpkg-query -W -f '${Version}' corosync"


def roll_back_upgrade_with_dead_node(db: Path, practice: PracticeCluster) -> None:
    """Interrupt an upgrade before the last node, kill corosync on an upgraded node, and roll back.

    The dead node must be rolled back first, because the other nodes need its vote.
    """
    interrupt(db, step("start", "running", "node2"), signal.SIGTERM, ("upgrade", "--to", NEWER, "-C", str(db)))
    assert [version == NEWER for version in on_all(practice, VERSION).values()] == [True, True, False]
    inside(practice, "node2", "systemctl kill -s KILL corosync")
    wait_for_members(practice, {"node1": 2, "node3": 2})  # wait until the dead node is no longer a member
    with QuorumWatch(practice) as watch:
        done = corotui("recover", "--yes", db, "--undo", "--json", timeout=600)
    assert done.returncode == 0, done.stdout + done.stderr
    assert_rolled_back(done)
    assert set(on_all(practice, "ls /var/lib/corotui 2>/dev/null || true").values()) == {""}
    assert watch.seconds_without == 0
    assert healthy(db)["healthy"]


def test_rolling_upgrade_keeps_quorum(db: Path, practice: PracticeCluster) -> None:
    before = on_all(practice, VERSION)
    offer_packages(practice, NEWER)
    try:
        roll_back_upgrade_with_dead_node(db, practice)
        assert on_all(practice, VERSION) == before
        with QuorumWatch(practice) as watch:
            done = corotui("upgrade", "--to", NEWER, "-C", db, "--yes", "--json", timeout=600)
        assert done.returncode == 0, done.stdout + done.stderr
        assert_plan_keeps_quorum(printed_plan(done), 2, 3)
        assert watch.seconds_without == 0
        assert set(on_all(practice, VERSION).values()) == {NEWER}
        assert set(on_all(practice, "ls /var/lib/corotui 2>/dev/null || true").values()) == {""}
        assert printed_plan(corotui("upgrade", "--to", NEWER, "-C", db, "--yes", "--json"))["empty"]
        assert healthy(db)["healthy"]
        refused = corotui("upgrade", "--to", "3.9.9", "-C", db, "--yes")
        assert refused.returncode == 4
        assert "3.9.9" in refused.stderr
    finally:
        withdraw_packages(practice)
    assert on_all(practice, VERSION) == before


def test_upgrade_failure_on_first_node_rolls_back_that_node(db: Path, practice: PracticeCluster) -> None:
    before = on_all(practice, VERSION)
    processes = on_all(practice, "pidof corosync")
    offer_packages(practice, f"{CURRENT}-8", "case $1 in -v | -t) exit 0 ;; esac; exit 8")
    try:
        with QuorumWatch(practice) as watch:
            done = corotui("upgrade", "--to", f"{CURRENT}-8", "-C", db, "--yes", "--json", timeout=600)
        assert done.returncode == 1, done.stdout + done.stderr
        assert CURRENT in document(done)["missing"]["node1"]
        assert on_all(practice, VERSION) == before
        after = on_all(practice, "pidof corosync")
        assert [name for name in before if after[name] != processes[name]] == ["node1"]
        assert set(on_all(practice, "ls /var/lib/corotui 2>/dev/null || true").values()) == {""}
        assert watch.seconds_without == 0
        assert healthy(db)["healthy"]
    finally:
        withdraw_packages(practice)


NEXT_RELEASE_SCRIPT = """
case $1 in
    -v) echo 'Built-in features: enforce_encryption without_udpu' ;;
    *) echo 'error   [MAIN  ] Invalid transport type. Should be knet' && exit 8 ;;
esac
"""


@pytest.mark.parametrize(
    ("program", "expected"),
    [(NEXT_RELEASE_SCRIPT, ("3.2.0-1", "corotui ready {db} --apply")), ("exit 127", ("3.2.0-1", "--to"))],
)
def test_upgrade_to_incompatible_version_is_refused_before_any_node_is_stopped(
    db: Path, practice: PracticeCluster, program: str, expected: tuple[str, str]
) -> None:
    processes = on_all(practice, "pidof corosync")
    offer_packages(practice, "3.2.0-1", program)
    try:
        done = corotui("upgrade", "-C", db, "--yes", timeout=600)
        assert done.returncode == 4, done.stdout + done.stderr
        assert all(part.format(db=db) in done.stderr for part in expected), done.stderr
        assert all(part.format(db=db) in corotui("ready", db).stdout for part in expected)
        assert on_all(practice, "pidof corosync") == processes
        assert set(on_all(practice, "ls /var/lib/corotui 2>/dev/null || true").values()) == {""}
    finally:
        withdraw_packages(practice)


INSTALLED = (
    "dpkg-query -W -f '${db:Status-Abbrev} ${source:Package} ${Package} ${Version}\\n' | grep '^ii' | "
    "grep 'corosync\\|kronosnet\\|libqb'; systemctl is-enabled corosync; ls /var/lib/corotui 2>/dev/null || true"
)


def test_upgrade_installs_built_packages_and_remove_command_restores_previous_packages(
    db: Path, practice: PracticeCluster
) -> None:
    """The first attempt fails to start on node1, which must get the distribution's packages back."""
    before = on_all(practice, INSTALLED)
    toml = db / "cluster.toml"
    toml.write_text(
        f'{toml.read_text().partition("[install]")[0]}[install]\nmethod = "source"\nversion = "{CURRENT}"\n'
    )
    assert "corotui build" in corotui("upgrade", "-C", db, "--yes").stderr
    keep_built_packages(practice, db, CURRENT)
    try:
        with start_fails(practice, "node1", "! dpkg -s corotui-corosync | grep -q 'ok installed'"):
            failed = corotui("upgrade", "-C", db, "--yes", "--json", timeout=900)
        assert failed.returncode == 1, failed.stdout + failed.stderr
        assert CURRENT in document(failed)["missing"]["node1"]
        assert members(practice, "node1") == 3
        assert on_all(practice, INSTALLED) == before
        with QuorumWatch(practice) as watch:
            done = corotui("upgrade", "-C", db, "--yes", timeout=900)
        assert done.returncode == 0, done.stdout + done.stderr
        assert watch.seconds_without == 0
        for output in on_all(practice, INSTALLED).values():
            assert [line.split()[2] for line in output.splitlines()[:-1]] == [
                "corotui-corosync",
                "corotui-kronosnet",
                "corotui-libqb",
            ]
            assert output.endswith("enabled")
        assert healthy(db)["healthy"]
        assert corotui("stop", "-C", db, "--yes", "--allow-quorum-loss").returncode == 0
        removed = corotui("build", db, "--remove", timeout=900)
        assert removed.returncode == 0, removed.stderr
        assert on_all(practice, INSTALLED) == before
    finally:
        remove_built_packages(practice)
    # Installing the distribution's package starts corosync automatically on each node.
    wait_for_members(practice, {node.name: len(practice.nodes) for node in practice.nodes})
    assert corotui("start", "-C", db, "--yes").returncode == 0


async def test_doctor_tells_a_restart_by_corotui_from_another_one(db: Path, practice: PracticeCluster) -> None:
    done = corotui("restart", "node2", "-C", db, "--yes")
    assert done.returncode == 0, done.stderr
    assert healthy(db)["healthy"]
    inside(practice, "node2", "systemctl restart corosync")
    async with opened(practice) as shells:
        found = await examine(shells, cluster=Directory.open(db).read_cluster(), conf=None)
    ends = [end for end in found.nodes[1].runs.ends if end.daemon == "corosync"]
    assert [end.by_corotui for end in ends[-2:]] == [True, False]
