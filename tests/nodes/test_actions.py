"""Everyday actions and reboots on a running Pacemaker. tests/stack/pacemaker/ has the cases that need no daemon."""

import json
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from corotui.practice import PracticeCluster, Shape
from corotui.stack.pacemaker.moves import MOVE_PREFIX
from tests.support.nodes.cli_runner import corotui, directory, document, interrupt, refusal_codes, step
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.practice_factory import shared_cluster
from tests.support.nodes.reboots import (
    ALLOWED,
    COUNT_RUN,
    counts,
    run_until,
    second_directory,
    start_counting,
    watching_corosync,
)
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


@pytest.mark.core
def test_standby_empties_the_node_until_it_ends(db: Path, running: PracticeCluster) -> None:
    source = place(running)
    assert act("standby", db, source)["result"] == "done"
    assert place(running) != source
    assert act("unstandby", db, source)["result"] == "done"
    assert 'standby="true"' not in inside(running, "node1", "crm_mon --output-as=xml")


@pytest.mark.core
def test_killed_move_is_finished_by_recover(db: Path, running: PracticeCluster) -> None:
    def has_added_constraint(event: dict[str, Any]) -> bool:
        return event.get("event") == "command-ended" and MOVE_PREFIX in event["command"]

    target = other_node(running)
    interrupt(db, has_added_constraint, signal.SIGKILL, ("move", str(db), "db", target, "--allow-pacemaker"))
    assert has_constraint(running)
    done = corotui("recover", "--yes", db, "--json")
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


def test_reboot_changes_nothing_if_the_first_check_fails(db: Path) -> None:
    done = corotui("reboot", db, "--check", '[ "$COROTUI_NODE" != node2 ]', *ALLOWED, "--json")
    assert (done.returncode, document(done)["result"]) == (4, "refused"), done.stderr
    assert document(corotui("recover", "--yes", db, "--json"))["result"] == "nothing"


def test_reboot_stops_after_a_failed_command_and_a_colleague_finishes_it(
    db: Path, running: PracticeCluster, tmp_path: Path
) -> None:
    """The command starts Pacemaker as a package script would, and fails until a file exists."""
    last = place(running)
    first = other_node(running)
    report = db / "report.json"
    command = f"systemctl start pacemaker && ! pgrep -x corosync && rm /var/tmp/repaired && {COUNT_RUN}"
    start_counting(running)
    inside(running, last, "touch /var/tmp/repaired")
    with watching_corosync(running) as down:
        failed = run_until("reboot", db, last, first, "--run", command, "-o", report, *ALLOWED)
        assert (failed.exit_code, failed.order, list(failed.last["missing"])) == (1, [first, last], [first])
        assert corotui("start", db, first, "--yes").returncode == 4
        inside(running, first, "touch /var/tmp/repaired")
        assert run_until("recover", "--yes", db, when=step("rejoin", "running")).exit_code == -signal.SIGKILL
        other = second_directory(db, tmp_path / "other")
        assert document(corotui("status", other, "--json"))["change"]["step"] in ("reboot", "rejoin", "resume")
        done = run_until("recover", other, *ALLOWED)
    assert document(corotui("recover", "--yes", db, "--json"))["result"] == "nothing"
    (report,) = other.glob("report-*.json")
    assert (done.exit_code, done.last["healthy"]) == (0, True), done.last["what"]
    assert down == {frozenset(), frozenset([first]), frozenset([last])}
    once = {node: int(node in (first, last)) for node in NODES}
    assert (counts(running, "boots"), counts(running, "runs")) == (once, once)
    assert place(running) != last
    written = json.loads(report.read_text())
    assert [node["result"] for node in written["nodes"]] == ["rebooted", "rebooted"]
    assert "db" in [outage["service"] for outage in written["outages"]]
