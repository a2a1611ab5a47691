"""A ring that Pacemaker runs on: what stops it is asked about, and afterwards it runs as before, with its resources."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.cli_runner import at_terminal, corotui, directory, fingerprint
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.practice_factory import shared_cluster
from tests.support.nodes.ring_setup import conf_text, form_ring, inside
from tests.support.nodes.start_faults import start_fails

pytestmark = pytest.mark.nodes

RESTARTS = "system {\n\tpriority: 90\n}\n"
NODES = ("node1", "node2", "node3")


@pytest.fixture(scope="module")
def running(possible: None) -> Iterator[PracticeCluster]:
    with shared_cluster("pcmk", Shape(pacemaker=True)) as shared:
        form_ring(shared)
        yield shared


@pytest.fixture
def db(running: PracticeCluster, tmp_path: Path) -> Path:
    """A directory with the configuration that runs; all resources run, too."""
    path = directory(running, tmp_path / "db")
    (path / "corosync.conf").write_text(conf_text(running))
    corotui("apply", path, "--yes", "--allow-pacemaker")
    running_resources(running, "node1", NODES)
    return path


def fenced(practice: PracticeCluster) -> str:
    """What the fence device has done so far."""
    return inside(practice, "node1", "stonith_admin --history '*'")


def test_resources_run_on_where_they_are_while_all_nodes_restart(db: Path, running: PracticeCluster) -> None:
    places = running_resources(running, "node1", NODES)
    (db / "corosync.conf").write_text(conf_text(running) + RESTARTS)
    history = fenced(running)
    done = corotui("apply", db, "--yes")
    assert done.returncode == 0, done.stderr
    assert "watched again" in done.stderr
    assert running_resources(running, "node1", NODES) == places
    assert "true" not in inside(running, "node1", "crm_attribute -n maintenance-mode -G -q -d false")
    assert fenced(running) == history


def test_resources_move_before_a_restart_where_the_operator_wants_it(db: Path, running: PracticeCluster) -> None:
    node = running_resources(running, "node1", NODES)["db"]
    done = corotui("restart", db, node, "--move-resources", "--yes")
    assert done.returncode == 0, done.stderr
    assert "db, which moves to another node" in done.stdout
    assert running_resources(running, "node1", NODES)["db"] != node


def test_a_stop_that_moves_resources_is_asked_about(db: Path, running: PracticeCluster) -> None:
    node = running_resources(running, "node1", NODES)["db"]
    before = fingerprint(running)
    refused = corotui("stop", db, node, "--yes")
    assert refused.returncode == 4
    assert "--allow-pacemaker" in refused.stderr
    assert "db" in at_terminal(["stop", str(db), node], {"[y/N]": "n"})
    assert fingerprint(running) == before


def test_pacemaker_runs_again_after_an_undo(db: Path, running: PracticeCluster) -> None:
    (db / "corosync.conf").write_text(conf_text(running) + RESTARTS)
    history = fenced(running)
    with start_fails(running, "node3", "! grep -q priority /etc/corosync/corosync.conf"):
        done = corotui("apply", db, "--yes", "--allow-pacemaker")
    assert done.returncode == 1
    assert "all nodes are as they were before" in done.stderr
    running_resources(running, "node1", NODES)
    assert fenced(running) == history


def test_the_doctor_gives_pacemaker_back_with_corosync(db: Path, running: PracticeCluster) -> None:
    """It stopped with corosync, and does not start with it."""
    practice_clusters.inject("daemon-stopped", "node3", name=running.name)
    try:
        done = corotui("doctor", db, "--fix", "daemon-stopped", "--yes")
        assert done.returncode == 0, done.stdout + done.stderr
        running_resources(running, "node1", NODES)
    finally:
        practice_clusters.heal(name=running.name)


def test_a_removed_node_starts_no_pacemaker_until_it_is_added_again(db, running):
    files = {path: path.read_text() for path in (db / "cluster.toml", db / "corosync.conf")}
    done = corotui("member", "remove", db, "node3", "--yes", "--allow-pacemaker")
    assert done.returncode == 0, done.stderr
    assert inside(running, "node3", "systemctl is-enabled pacemaker || true") == "disabled"
    for path, text in files.items():
        path.write_text(text)
    done = corotui("apply", db, "--yes", "--allow-pacemaker")
    assert done.returncode == 0, done.stderr
    assert inside(running, "node3", "systemctl is-enabled pacemaker") == "enabled"
    running_resources(running, "node1", NODES)
