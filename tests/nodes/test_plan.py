"""Plans and rollouts from day two on: numbers that go backwards, hand edits, addresses that are not there."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import configured, corotui, healthy, on_all, rolled_out
from tests.support.nodes.practice_factory import PracticeFactory
from tests.support.nodes.quorum_watch import QuorumWatch
from tests.support.nodes.ring_setup import inside

pytestmark = pytest.mark.nodes

REFUSED = 4


@pytest.fixture
def ring_dir(practice: PracticeCluster, tmp_path: Path) -> Path:
    """The shared nodes with one ring, rolled out from a directory."""
    return rolled_out(practice, tmp_path / "db")


def test_a_number_that_goes_backwards_rolls_all_the_same(ring_dir: Path, practice: PracticeCluster) -> None:
    conf = ring_dir / "corosync.conf"
    conf.write_text(conf.read_text().replace("config_version: 1", "config_version: 118"))
    assert corotui("apply", ring_dir, "--yes").returncode == 0
    backwards = conf.read_text().replace("config_version: 118", "config_version: 50")
    conf.write_text(backwards + "system {\n\tpriority: 90\n}\n")
    planned = corotui("plan", ring_dir).stdout
    assert "gets config_version 119 in place of 50" in planned
    assert "kept (2 of 3" in planned
    assert "config_version: 50" in conf.read_text()
    done = corotui("apply", ring_dir, "--yes")
    assert done.returncode == 0, done.stderr
    assert "config_version: 119" in conf.read_text()
    assert set(on_all(practice, "cat /etc/corosync/corosync.conf").values()) == {conf.read_text().strip()}
    healthy(ring_dir)

    listed = json.loads(corotui("restore", ring_dir, "--list", "--json").stdout)["generations"]
    assert [generation["changes"] for generation in listed] == [
        "the first one: 3 nodes",
        "nothing but config_version 1 -> 118",
        "system.priority set to 90",
    ]
    back = corotui("restore", ring_dir, "1", "--yes")
    assert back.returncode == 0, back.stderr
    assert "config_version: 120" in conf.read_text()
    assert "priority" not in conf.read_text()
    held = on_all(practice, "corosync-cmapctl -g totem.config_version")
    assert set(held.values()) == {"totem.config_version (u64) = 120"}
    healthy(ring_dir)


RELOADS = "journalctl -u corosync -o cat | grep -c 'Config reload requested' || true"
"""Counts the reloads of a node so far."""


def test_a_hand_edit_is_named_and_only_replaced(ring_dir: Path, practice: PracticeCluster) -> None:
    processes = on_all(practice, "pidof corosync")
    inside(practice, "node2", "printf 'system {\\n\\tpriority: 80\\n}\\n' >>/etc/corosync/corosync.conf")
    planned = corotui("plan", ring_dir).stdout
    assert "corosync.conf on node2 was edited by hand at 20" in planned
    assert "system.priority set to 80" in planned
    assert "corosync on node2 has not read its file" in planned
    assert "not affected" in planned
    reloads = on_all(practice, RELOADS)
    done = corotui("apply", ring_dir, "--yes")
    assert done.returncode == 0, done.stderr
    conf = (ring_dir / "corosync.conf").read_text()
    assert "config_version: 1\n" in conf
    assert set(on_all(practice, "cat /etc/corosync/corosync.conf").values()) == {conf.strip()}
    assert on_all(practice, "pidof corosync") == processes
    assert on_all(practice, RELOADS) == reloads
    assert "Nothing to change." in corotui("apply", ring_dir, "--yes").stderr


def test_an_address_that_is_not_there_stops_nothing(ring_dir: Path, practice: PracticeCluster) -> None:
    processes = on_all(practice, "pidof corosync")
    conf = ring_dir / "corosync.conf"
    before = conf.read_text()
    line = next(line for line in before.splitlines() if "ring0_addr" in line and line.endswith(".3"))
    conf.write_text(before.replace(line, f"{line}9"))
    planned = corotui("plan", ring_dir)
    assert planned.returncode == REFUSED
    assert "is on no interface there" in planned.stdout
    changed = conf.read_text()
    done = corotui("apply", ring_dir, "--yes")
    assert done.returncode == REFUSED
    assert "--allow-absent-address" in done.stderr
    assert conf.read_text() == changed
    assert on_all(practice, "pidof corosync") == processes
    conf.write_text(before)
    assert "Nothing to change." in corotui("apply", ring_dir, "--yes").stderr


OPTIONS = """\ttoken: 2000
\ttoken_retransmits_before_loss_const: 6
\tconsensus: 3000
\tsend_join: 10
\tlink_mode: passive
\tmax_messages: 20
\tinterface {
\t\tlinknumber: 0
\t\tknet_ping_interval: 400
\t\tknet_ping_timeout: 1200
\t\tmcastport: 5411
\t}
"""
REST = """
quorum {
\twait_for_all: 0
\tauto_tie_breaker: 0
}
system {
\tpriority: 90
}
uidgid {
\tuid: 7
}
logging {
\tdebug: off
\ttimestamp: hires
\tlogger_subsys {
\t\tsubsys: QUORUM
\t\tdebug: on
\t}
}
"""


def test_many_options_are_in_force_after_one_apply(ring_dir: Path) -> None:
    """What a daemon's map holds of each of them is what the file says: a second plan finds nothing."""
    conf = ring_dir / "corosync.conf"
    text = conf.read_text().replace("\ttoken: 1000\n", OPTIONS, 1)
    conf.write_text(text + REST)
    done = corotui("apply", ring_dir, "--yes")
    assert done.returncode == 0, done.stderr
    planned = json.loads(corotui("plan", ring_dir, "--json").stdout)
    assert planned["empty"], planned
    assert planned["found"] == []


def test_an_address_moves_by_two_reloads(practice_factory: PracticeFactory, tmp_path: Path) -> None:
    """Quorum is asked on every node five times a second: it stays, and every daemon holds the new address."""
    practice = practice_factory(nodes=3, links=2, bare=False)
    directory = configured(practice, tmp_path / "db")
    assert corotui("apply", directory, "--yes").returncode == 0
    processes = on_all(practice, "pidof corosync")
    conf = directory / "corosync.conf"
    with QuorumWatch(practice) as watch:
        for link in (1, 0):
            old = practice.nodes[1].addresses[link]
            new = f"{old.rpartition('.')[0]}.77"
            inside(
                practice, "node2", f"ip addr add {new}/24 dev $(ip -o addr show to {old} | awk '{{print $2; exit}}')"
            )
            conf.write_text(conf.read_text().replace(f"ring{link}_addr: {old}\n", f"ring{link}_addr: {new}\n"))
            planned = corotui("plan", directory).stdout
            assert f"Remove link {link}" in planned
            assert f"Add link {link}" in planned
            assert "kept (3 of 3" in planned
            done = corotui("apply", directory, "--yes")
            assert done.returncode == 0, done.stderr
            held = on_all(practice, f"corosync-cmapctl -g nodelist.node.1.ring{link}_addr")
            assert set(held.values()) == {f"nodelist.node.1.ring{link}_addr (str) = {new}"}
            healthy(directory)
    watch.assert_kept()
    assert on_all(practice, "pidof corosync") == processes
