"""Restart, stop and start of real nodes, under a watch of quorum, and after a kill in between."""

from __future__ import annotations

import json
import signal
from pathlib import Path

import pytest

from corotui.practice import PracticeCluster
from tests.support.nodes.built_packages import keep_built_packages, remove_built_packages
from tests.support.nodes.cli_runner import corotui, directory, healthy, interrupt, on_all, step
from tests.support.nodes.package_repository import offer_packages, withdraw_packages
from tests.support.nodes.quorum_watch import QuorumWatch
from tests.support.nodes.ring_setup import conf_text, inside, wait_for_members
from tests.support.nodes.start_faults import start_fails

pytestmark = pytest.mark.nodes


@pytest.fixture
def db(ring: PracticeCluster, tmp_path: Path) -> Path:
    """A cluster directory of the shared nodes, on which one ring runs."""
    made = directory(ring, tmp_path / "db")
    (made / "corosync.conf").write_text(conf_text(ring))
    return made


def test_a_rolling_restart_keeps_quorum_as_it_says(db: Path, practice: PracticeCluster) -> None:
    before = on_all(practice, "pidof corosync")
    with QuorumWatch(practice) as watch:
        done = corotui("restart", "-C", db, "--yes")
    assert done.returncode == 0, done.stderr
    assert "kept (2 of 3" in done.stdout
    after = on_all(practice, "pidof corosync")
    assert all(before[name] != after[name] for name in before)
    assert watch.seconds_without == 0
    for looks in watch.looks.values():
        assert min(look.members for look in looks if look.quorate) == 2
    assert healthy(db)["healthy"]


def test_a_killed_rolling_restart_goes_on_by_recover(db: Path, practice: PracticeCluster) -> None:
    before = on_all(practice, "pidof corosync")
    interrupt(db, step("start", "done", "node1"), signal.SIGKILL, ("restart", "-C", str(db)))
    refused = corotui("restart", "-C", db, "--yes")
    assert refused.returncode == 4
    assert "Restart of node1, node2, node3" in refused.stderr
    first = inside(practice, "node1", "pidof corosync")
    done = corotui("recover", db)
    assert done.returncode == 0, done.stderr
    after = on_all(practice, "pidof corosync")
    assert after["node1"] == first, "it was restarted already"
    assert all(before[name] != after[name] for name in before)


def test_a_node_is_stopped_and_started(db: Path, practice: PracticeCluster) -> None:
    done = corotui("stop", "node3", "-C", db, "--yes")
    assert done.returncode == 0, done.stderr
    assert "kept (2 of 3" in done.stdout
    assert inside(practice, "node3", "systemctl is-active corosync || true") == "inactive"
    refused = corotui("stop", "node2", "-C", db, "--yes")
    assert refused.returncode == 4
    assert "--allow-quorum-loss" in refused.stderr
    assert inside(practice, "node2", "systemctl is-active corosync") == "active"
    started = corotui("start", "-C", db, "--yes", "--json")
    assert started.returncode == 0, started.stderr
    assert json.loads(started.stdout.splitlines()[-1])["ring"]["members"] == ["node1", "node2", "node3"]
    assert "Nothing to do." in corotui("start", "-C", db, "--yes").stdout


def test_a_new_key_reaches_all_nodes_and_none_of_it_stays_behind(db: Path, practice: PracticeCluster) -> None:
    sums = "sha256sum /etc/corosync/authkey; stat -c '%a %u' /etc/corosync/authkey"
    sums += "; ls -I corosync.conf.corotui-previous /etc/corosync"  # of an earlier test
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
    assert after["node1"].split()[1:] == before["node1"].split()[1:], "mode, owner and files are as they were"
    assert healthy(db)["healthy"]


def test_a_key_that_a_node_cannot_start_with_is_undone(db: Path, practice: PracticeCluster) -> None:
    sums = "sha256sum /etc/corosync/authkey"
    before = on_all(practice, sums)
    inside(practice, "node2", f"{sums} >/run/key.sum")
    with start_fails(practice, "node2", "sha256sum -c /run/key.sum"):
        done = corotui("key", "rotate", "-C", db, "--yes", "--allow-quorum-loss")
    assert (done.returncode, "undone" in done.stderr) == (1, True), done.stderr
    assert on_all(practice, sums) == before
    assert healthy(db)["healthy"]


CURRENT = "3.1.9"  # of the shared nodes
NEWER = f"{CURRENT}-9"
VERSION = "dpkg-query -W -f '${Version}' corosync"


def undo_although_a_node_has_died(db: Path, practice: PracticeCluster) -> None:
    """Stops an upgrade before the last node, kills an upgraded corosync, and goes back.

    The dead node gets its earlier packages first, as the others need its vote.
    """
    interrupt(db, step("start", "running", "node2"), signal.SIGTERM, ("upgrade", "--to", NEWER, "-C", str(db)))
    assert [version == NEWER for version in on_all(practice, VERSION).values()] == [True, True, False]
    inside(practice, "node2", "systemctl kill -s KILL corosync")
    wait_for_members(practice, {"node1": 2, "node3": 2})  # else the dead node may still count as a member
    with QuorumWatch(practice) as watch:
        done = corotui("recover", db, "--undo", timeout=600)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "The ring is back: 3 nodes, quorate." in done.stderr
    assert set(on_all(practice, "ls /var/lib/corotui 2>/dev/null || true").values()) == {""}
    assert watch.seconds_without == 0
    assert healthy(db)["healthy"]


def test_an_upgrade_goes_one_node_after_another_and_keeps_quorum(db: Path, practice: PracticeCluster) -> None:
    before = on_all(practice, VERSION)
    offer_packages(practice, NEWER)
    try:
        undo_although_a_node_has_died(db, practice)
        assert on_all(practice, VERSION) == before
        with QuorumWatch(practice) as watch:
            done = corotui("upgrade", "--to", NEWER, "-C", db, "--yes", timeout=600)
        assert done.returncode == 0, done.stdout + done.stderr
        assert "kept (2 of 3" in done.stdout
        assert watch.seconds_without == 0
        assert set(on_all(practice, VERSION).values()) == {NEWER}
        assert set(on_all(practice, "ls /var/lib/corotui 2>/dev/null || true").values()) == {""}
        assert "Nothing to do." in corotui("upgrade", "--to", NEWER, "-C", db, "--yes").stdout
        assert healthy(db)["healthy"]
        refused = corotui("upgrade", "--to", "3.9.9", "-C", db, "--yes")
        assert refused.returncode == 4
        assert "Not all nodes can get corosync 3.9.9" in refused.stderr
    finally:
        withdraw_packages(practice)
    assert on_all(practice, VERSION) == before


def test_an_upgrade_that_fails_on_the_first_node_is_taken_back_there(db: Path, practice: PracticeCluster) -> None:
    before = on_all(practice, VERSION)
    processes = on_all(practice, "pidof corosync")
    offer_packages(practice, f"{CURRENT}-8", "case $1 in -v | -t) exit 0 ;; esac; exit 8")
    try:
        with QuorumWatch(practice) as watch:
            done = corotui("upgrade", "--to", f"{CURRENT}-8", "-C", db, "--yes", timeout=600)
        assert done.returncode == 1, done.stdout + done.stderr
        assert "again and is in the ring" in done.stderr
        assert on_all(practice, VERSION) == before
        after = on_all(practice, "pidof corosync")
        assert [name for name in before if after[name] != processes[name]] == ["node1"]
        assert set(on_all(practice, "ls /var/lib/corotui 2>/dev/null || true").values()) == {""}
        assert watch.seconds_without == 0
        assert healthy(db)["healthy"]
    finally:
        withdraw_packages(practice)


NEXT = """
case $1 in
    -v) echo 'Built-in features: enforce_encryption without_udpu' ;;
    *) echo 'error   [MAIN  ] Invalid transport type. Should be knet' && exit 8 ;;
esac
"""


@pytest.mark.parametrize(
    ("program", "said"),
    [(NEXT, ("3.2.0-1", "corotui ready --apply")), ("exit 127", ("3.2.0-1", "--to"))],
)
def test_an_upgrade_that_would_lose_its_first_node_stops_none(
    db: Path, practice: PracticeCluster, program: str, said: tuple[str, str]
) -> None:
    processes = on_all(practice, "pidof corosync")
    offer_packages(practice, "3.2.0-1", program)
    try:
        done = corotui("upgrade", "-C", db, "--yes", timeout=600)
        assert done.returncode == 4, done.stdout + done.stderr
        assert all(part in done.stderr for part in said), done.stderr
        assert all(part in corotui("ready", db).stdout for part in said)
        assert on_all(practice, "pidof corosync") == processes
        assert set(on_all(practice, "ls /var/lib/corotui 2>/dev/null || true").values()) == {""}
    finally:
        withdraw_packages(practice)


INSTALLED = (
    "dpkg-query -W -f '${db:Status-Abbrev} ${source:Package} ${Package} ${Version}\\n' | grep '^ii' | "
    "grep 'corosync\\|kronosnet\\|libqb'; systemctl is-enabled corosync; ls /var/lib/corotui 2>/dev/null || true"
)


def test_an_upgrade_takes_what_corotui_built_and_gives_back_what_was_there(db: Path, practice: PracticeCluster) -> None:
    """First a corosync that does not start with them: the node gets the distribution's packages again."""
    before = on_all(practice, INSTALLED)
    toml = db / "cluster.toml"
    toml.write_text(
        f'{toml.read_text().partition("[install]")[0]}[install]\nmethod = "source"\nversion = "{CURRENT}"\n'
    )
    assert "`corotui build`" in corotui("upgrade", "-C", db, "--yes").stderr
    keep_built_packages(practice, db, CURRENT)
    try:
        with start_fails(practice, "node1", "! dpkg -s corotui-corosync | grep -q 'ok installed'"):
            failed = corotui("upgrade", "-C", db, "--yes", timeout=900)
        assert failed.returncode == 1, failed.stdout + failed.stderr
        assert "again and is in the ring" in failed.stderr
        assert on_all(practice, INSTALLED) == before
        with QuorumWatch(practice) as watch:
            done = corotui("upgrade", "-C", db, "--yes", timeout=900)
        assert done.returncode == 0, done.stdout + done.stderr
        assert watch.seconds_without == 0
        for said in on_all(practice, INSTALLED).values():
            assert [line.split()[2] for line in said.splitlines()[:-1]] == [
                "corotui-corosync",
                "corotui-kronosnet",
                "corotui-libqb",
            ]
            assert said.endswith("enabled")
        assert healthy(db)["healthy"]
        assert corotui("stop", "-C", db, "--yes", "--allow-quorum-loss").returncode == 0
        removed = corotui("build", db, "--remove", timeout=900)
        assert removed.returncode == 0, removed.stderr
        assert on_all(practice, INSTALLED) == before
    finally:
        remove_built_packages(practice)
    # The distribution's package starts corosync by itself, on each node when it is done there.
    wait_for_members(practice, {node.name: len(practice.nodes) for node in practice.nodes})
    assert corotui("start", "-C", db, "--yes").returncode == 0
