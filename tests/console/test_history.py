"""What the Ring step tells of the past: who did what, and what came of it; and what belongs to work under way."""

from __future__ import annotations

from dataclasses import replace

from corotui.cluster.finding import Severity
from corotui.console.main_screen import render_header
from corotui.console.render.layout import RenderContext
from corotui.console.render.ring import Run, render_history
from corotui.directory import Directory
from corotui.ring.history.legacy import legacy_event
from corotui.ring.pacemaker import Pacemaker, Resource, Standing
from corotui.rollout.history.journal import Journal, RunState
from corotui.workflow.state import Progress, ProgressKind
from tests.support import console_states
from tests.support.open_console import console
from tests.support.states import NAMES, NOW

CONTEXT = RenderContext(76, NOW)
RESTART = Run("Restart corosync on 3 nodes", "root@bastion", NOW - 60, NOW - 25)
LEFT = legacy_event(NOW - 50, "node1 left", Severity.WARNING, "node1", "2 members, quorum kept")
BEFORE = replace(LEFT, at=NOW - 300, text="node2 vanished")
AFTER = replace(LEFT, at=NOW - 5, text="node3 vanished")


def _history(opened: set[Run]) -> list[str]:
    return [row.line.plain for row in render_history((BEFORE, LEFT, AFTER), (RESTART,), opened, CONTEXT)]


def test_what_somebody_did_stands_above_what_it_brought_about() -> None:
    after, run, before = _history(set())
    assert "node3 vanished" in after
    assert "Restart corosync on 3 nodes" in run
    assert run.endswith("by root@bastion, 1 change")
    assert "node2 vanished" in before
    assert ["node1 left" in row for row in _history({RESTART})] == [False, False, True, False]


async def test_enter_unfolds_a_run_of_the_journal(tmp_path) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    with Journal(directory) as journal:
        journal.end(journal.begin("Restart corosync on 3 nodes", {"operator": "root@bastion"}), RunState.DONE)
        (record,) = journal.runs(1)
    event = replace(LEFT, at=record.began)
    state = replace(console_states.ring(), directory=str(directory.path), ring_events=(event,))
    async with console(state) as it:
        await it.press("end")
        assert "by root@bastion" in it.text
        assert "node1 left" not in it.text
        await it.press("enter")
        assert "node1 left" in it.text


async def test_what_planned_work_brings_about_is_not_shown_as_a_failure() -> None:
    broken = console_states.ring(healthy=False)
    working = Progress(ProgressKind.ROLLOUT, "Restart corosync on 3 nodes", ("start",), NAMES, running=True)
    async with console(broken) as it:
        assert "✗" in "".join(it.lines[3:])
        await it.become(replace(broken, progress=working))
        assert "belongs to the work under way." in it.words
        assert "✗" not in it.text


def test_the_top_line_names_what_runs_where_there_is_room() -> None:
    state = console_states.ring()
    resources = tuple(Resource(name, "ocf:heartbeat:Dummy", ("node1",)) for name in ("db", "vip"))
    ring = replace(state.ring, pacemaker=Pacemaker(Standing.KNOWN, resources=resources))
    lines = [render_header(replace(state, ring=ring), RenderContext(width, NOW)).plain for width in (80, 60)]
    assert ["db and vip run" in line for line in lines] == [True, False]
    assert all("quorate, 3 of 3 members" in line for line in lines)
