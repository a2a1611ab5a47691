"""Everyday actions on a running Pacemaker. tests/pacemaker/ has the cases that need no daemon."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from corotui.pacemaker.moves import MOVE_PREFIX
from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.cli_runner import corotui, directory, document, interrupt, refusal_codes
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.practice_factory import shared_cluster
from tests.support.nodes.ring_setup import conf_text, form_ring, inside

pytestmark = pytest.mark.nodes

NODES = ("node1", "node2", "node3")
STATE_FILE = "/run/Dummy-db.state"
"""The agent cannot start while this path is a link to a missing directory."""


@pytest.fixture(scope="module")
def running(possible: None) -> Iterator[PracticeCluster]:
    with shared_cluster("act", Shape(pacemaker=True)) as shared:
        form_ring(shared)
        yield shared


@pytest.fixture
def db(running: PracticeCluster, tmp_path: Path) -> Path:
    path = directory(running, tmp_path / "db")
    (path / "corosync.conf").write_text(conf_text(running))
    return path


def place(practice: PracticeCluster) -> str:
    return running_resources(practice, "node1", NODES)["db"]


def other_node(practice: PracticeCluster) -> str:
    current = place(practice)
    return next(node for node in NODES if node != current)


def has_constraint(practice: PracticeCluster) -> bool:
    return MOVE_PREFIX in inside(practice, "node1", "cibadmin --query --scope constraints")


def act(*words: str | Path, code: int = 0) -> dict[str, Any]:
    done = corotui(*words, "--yes", "--allow-pacemaker", "--json")
    assert done.returncode == code, done.stderr
    return document(done)


def test_standby_empties_the_node_until_it_ends(db: Path, running: PracticeCluster) -> None:
    source = place(running)
    assert act("standby", db, source)["result"] == "done"
    assert place(running) != source
    assert act("unstandby", db, source)["result"] == "done"
    assert 'standby="true"' not in inside(running, "node1", "crm_mon --output-as=xml")


def test_killed_move_is_finished_by_recover(db: Path, running: PracticeCluster) -> None:
    def has_added_constraint(event: dict[str, Any]) -> bool:
        return event.get("event") == "command-ended" and MOVE_PREFIX in event["command"]

    target = other_node(running)
    interrupt(db, has_added_constraint, signal.SIGKILL, ("move", str(db), "db", target, "--allow-pacemaker"))
    assert has_constraint(running)
    done = corotui("recover", db, "--json")
    assert (done.returncode, document(done)["result"]) == (0, "done"), done.stderr
    assert (place(running), has_constraint(running)) == (target, False)


def test_failed_move_leaves_no_constraint_and_cleanup_clears_the_failure(db: Path, running: PracticeCluster) -> None:
    target = other_node(running)
    inside(running, target, f"ln -s /missing/state {STATE_FILE}")
    done = act("move", db, "db", target, code=1)
    assert {"kind": "resource-failed", "subject": "db", "nodes": [target]} in done["deviations"]
    assert (done["down_services"], has_constraint(running)) == ([], False)
    assert place(running) != target
    assert refusal_codes("move", db, "db", target) == ["target-failed"]
    inside(running, target, f"rm -f {STATE_FILE}")
    assert act("cleanup", db, "db", "--node", target)["result"] == "done"
    assert "fail-count-db" not in inside(running, "node1", "cibadmin --query --scope status")
