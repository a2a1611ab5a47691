"""The history of the Ring step, the display of running operations, and the header."""

from dataclasses import replace

import pytest

from corotui.cluster.finding import Severity
from corotui.directory.directory import Directory
from corotui.engine.record.journal import Journal, RunState
from corotui.monitor.events.kinds import EventKind, Wording
from corotui.monitor.history.legacy import legacy_event
from corotui.monitor.model import RingEvent
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.views.header import render_header
from corotui.views.layout import RenderContext
from corotui.views.ring import Run, render_history
from corotui.workflow.state import Progress, ProgressKind
from tests.support import console_states
from tests.support.open_console import console
from tests.support.states import NAMES, NOW

CONTEXT = RenderContext(76, NOW)
RESTART_WORDS = Wording("Restart corosync on 3 nodes", "by root@bastion")
RESTART = Run(RingEvent(NOW - 60, EventKind.OPERATION, stored_wording=RESTART_WORDS), NOW - 60, NOW - 25)
LEFT = legacy_event(NOW - 50, "node1 left", Severity.WARNING, "node1", "2 members, quorum kept")
BEFORE = legacy_event(NOW - 300, "node2 lost", Severity.WARNING, "node2")
AFTER = legacy_event(NOW - 5, "node3 lost", Severity.WARNING, "node3")


def _history(opened: set[Run]) -> list[str]:
    return [row.line.plain for row in render_history((BEFORE, LEFT, AFTER), (RESTART,), opened, CONTEXT)]


def test_history_collapses_events_under_their_operation() -> None:
    after, run, before = _history(set())
    assert "node3 lost" in after
    assert "Restart corosync on 3 nodes" in run
    assert run.endswith("by root@bastion, 1 event")
    assert "node2 lost" in before
    assert ["node1 left" in row for row in _history({RESTART})] == [False, False, True, False]


async def test_enter_expands_an_operation_from_the_journal(tmp_path) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    with Journal(directory) as journal:
        journal.end(journal.begin("Restart corosync on 3 nodes", {"operator": "root@bastion"}), RunState.DONE)
        (record,) = journal.runs(1)
    event = replace(LEFT, at=record.began)
    state = replace(console_states.ring(), directory=str(directory.path), ring_events=(event,))
    async with console(state) as ui:
        await ui.press("2", "end")
        assert "by root@bastion" in ui.text
        assert "node1 left" not in ui.text
        await ui.press("enter")
        assert "node1 left" in ui.text


async def test_expected_outage_during_an_operation_is_not_shown_as_failure() -> None:
    broken = console_states.ring(healthy=False)
    working = Progress(ProgressKind.ROLLOUT, "Restart corosync on 3 nodes", ("start",), NAMES, running=True)
    async with console(broken) as ui:
        assert "✗" in "".join(ui.lines[3:])
        await ui.become(replace(broken, progress=working))
        assert "in progress" in ui.words
        assert "✗" not in ui.text


def header(width: int, *resources: Resource, **ring_changes: object) -> str:
    state = console_states.ring()
    ring = replace(state.ring, pacemaker=Pacemaker(PacemakerStatus.KNOWN, resources=resources), **ring_changes)
    return render_header(replace(state, ring=ring), RenderContext(width, NOW)).plain


def running(name: str) -> Resource:
    return Resource(name, "ocf:heartbeat:Dummy", ("node1",))


def test_header_counts_running_services_if_that_fits() -> None:
    lines = [header(width, running("db"), running("vip")) for width in (80, 56)]
    assert ["2 services started" in line for line in lines] == [True, False]
    assert all("quorate, 3 of 3 members" in line for line in lines)


@pytest.mark.parametrize("width", [60, 80, 160])
def test_header_shows_stopped_resource_before_the_quorum_status(width: int) -> None:
    line = header(width, running("pgsql"), running("mon"), Resource("vip"))
    assert line.index("vip is down") < line.index("quorate")
    assert "pgsql" not in line


def test_header_counts_problems_if_their_names_do_not_fit() -> None:
    failed = (replace(running(f"postgresql-instance-{number}"), failed=True) for number in range(3))
    assert "3 services are down" in header(80, *failed)


def test_header_ignores_disabled_resources() -> None:
    assert "✗" not in header(80, running("db"), Resource("vip", is_off=True))


@pytest.mark.parametrize(
    "changes", [{"needs_promotion": True}, {"nodes": (), "is_probed": False}, {"is_stranded": True}, {"managed": False}]
)
def test_header_shows_a_doubtful_resource_instead_of_the_running_ones(changes: dict[str, object]) -> None:
    line = header(80, running("web"), replace(running("pgsql"), **changes))
    assert line.index("pgsql") < line.index("quorate")
    assert "web" not in line


def test_header_shows_lost_quorum_first() -> None:
    line = header(80, Resource("vip"), quorate=False)
    assert line.index("no quorum") < line.index("vip is down")
