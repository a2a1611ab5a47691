"""The rolling reboot in the console: its form, its progress, its stop and its recovery."""

from dataclasses import replace
from pathlib import Path

import pytest
from textual import events

from corotui.changes.reboot.model import RebootRequest, RebootStep
from corotui.changes.reboot.record import NodeProgress
from corotui.cluster.events import ProgressState
from corotui.cluster.model import ClientProbe
from corotui.console.dialogs.base import Sheet
from corotui.console.dialogs.reboot_form import RebootForm
from corotui.console.session import READONLY_REASON
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.cycle.remote_nodes import describe_unpatched_remotes
from corotui.engine.requests import ServiceRequest
from corotui.views.header import render_header
from corotui.views.layout import RenderContext, plain_text
from corotui.views.reboot import render_reboot
from corotui.workflow.state import WorkflowState
from tests.support import console_states, overviews, reboot_states
from tests.support.open_console import console
from tests.support.reboot_states import FIRST_NODE, RECORD, steps_until, with_reboot
from tests.support.states import NOW

pytestmark = pytest.mark.slow

CONTEXT = RenderContext(78, NOW)


@pytest.mark.parametrize(
    ("keys", "request_"),
    [
        (("O",), RebootRequest()),
        (
            ("O", *["tab"] * 6, "7", "tab", *"1m", "tab", *"h:1"),
            RebootRequest(ticket="7", recovery_target=60.0, probe=ClientProbe("h", 1)),
        ),
        (("down", "O", "space"), RebootRequest(("node2",))),
        (("O", *"node3, node1"), RebootRequest(("node3", "node1"))),
        (("colon", *"reboot node3 node1", "enter"), RebootRequest(("node3", "node1"))),
        (
            ("ctrl+p", *"reboot", "enter", "tab", *"up", "tab", *"ok", "tab", "space", "tab", "y", "tab", *"r.md"),
            RebootRequest((), "up", "ok", if_needed=True, pause=True, report_path=str(Path("r.md").absolute())),
        ),
    ],
)
async def test_reboot_runs_only_after_its_form_and_its_confirmation(keys, request_) -> None:
    async with console(overviews.database()) as ui:
        await ui.press(*keys, "enter")
        assert ("plan_reboot", request_) in ui.workflow.calls
        assert "reboot" not in ui.called
        await ui.press("y")
        assert ("reboot", request_) in ui.workflow.calls


@pytest.mark.parametrize(
    ("field", "text"),
    [("nodes", "node9"), ("nodes", ""), ("command", "a\x07"), ("check", "x" * 10_001), ("report", "r")],
    ids=lambda value: value[:9],
)
async def test_invalid_field_keeps_the_form_open_and_gets_the_focus(field: str, text: str) -> None:
    async with console(overviews.database()) as ui:
        await ui.press("O")
        form = ui.app.screen
        form.form.edit(field)
        await ui.settle()
        invalid = form.focused
        invalid.value = text
        await ui.press("tab", "enter")
        assert (ui.app.screen, form.focused) == (form, invalid)
        assert form.problem
        assert "plan_reboot" not in ui.called


async def test_pasted_script_is_complete_and_survives_closing_the_form() -> None:
    async with console(overviews.database()) as ui:
        await ui.press("O", "tab")
        ui.app.screen.focused.post_message(events.Paste("set -e\rdnf -y upgrade"))
        await ui.settle()
        await ui.press("escape", "O", "enter")
        assert ("plan_reboot", RebootRequest(command="set -e\ndnf -y upgrade")) in ui.workflow.calls


@pytest.mark.parametrize("state", [overviews.database(), reboot_states.failed()], ids=["new", "interrupted"])
async def test_readonly_console_refuses_a_reboot_and_its_recovery(state: WorkflowState) -> None:
    async with console(state, readonly=True) as ui:
        for keys in (("O",), ("colon", *"reboot", "enter")):
            await ui.press(*keys)
            assert READONLY_REASON in ui.text
            assert ui.app.screen is ui.session.screen


async def test_reboot_of_another_process_can_be_neither_stopped_nor_started_again() -> None:
    async with console(reboot_states.followed()) as ui:
        await ui.press("escape", "O")
        assert not isinstance(ui.app.screen, RebootForm)
        assert "interrupt" not in ui.called


async def test_escape_stops_only_on_the_overview_and_a_second_stop_is_confirmed() -> None:
    async with console(reboot_states.rebooting()) as ui:
        await ui.press("2", "escape")
        assert (ui.pane.heading, ui.called.count("interrupt")) == ("Overview", 0)
        await ui.press("escape")
        assert ui.called.count("interrupt") == 1
        ui.workflow.stop_request.request()
        await ui.press("escape")
        assert isinstance(ui.app.screen, Sheet)
        await ui.press("enter")
        assert ui.called.count("interrupt") == 1
        await ui.press("escape", "y")
        assert ui.called.count("interrupt") == 2


@pytest.mark.parametrize(
    ("keys", "call"),
    [
        (("O", "c"), ("recover", False)),
        (("colon", *"recover", "enter", "x"), ("recover", True)),
        (("O", "F"), ("forget", "from the console")),
        (("colon", *"rollout", "enter", "enter"), ("recover", False)),
        (("t",), ("execute",)),
        (("S",), ("action",)),
    ],
)
async def test_interrupted_reboot_allows_its_recovery_and_repairs(keys, call) -> None:
    async with console(reboot_states.failed()) as ui:
        ui.workflow.service_plan = console_states.planned().plan
        await ui.press(*keys)
        assert call[0] not in ui.called
        await ui.press("y")
        assert call in [made[: len(call)] for made in ui.workflow.calls]


async def test_start_leaves_out_the_node_that_the_interrupted_reboot_keeps_stopped() -> None:
    async with console(reboot_states.failed()) as ui:
        await ui.press("t")
        assert ("plan_request", ServiceRequest("start", ("node1", "node2"))) in ui.workflow.calls
        assert ui.app.screen is ui.session.screen


@pytest.mark.parametrize("key", "RsUA")
async def test_interrupted_reboot_refuses_other_changes_before_their_plans(key: str) -> None:
    async with console(reboot_states.failed()) as ui:
        ui.workflow.service_plan = console_states.planned().plan
        await ui.press(key)
        assert "plan_request" not in ui.called


def switchover(step: RebootStep) -> WorkflowState:
    """Return the database without a primary, at a step of the node whose plan has the switchover."""
    base = overviews.with_services(replace(overviews.DB, promoted=()), overviews.POWER)
    return with_reboot(base, steps_until("node2", step))


def unclean() -> WorkflowState:
    state = reboot_states.without_node3()
    nodes = (*overviews.NODES[:2], replace(overviews.NODES[2], online=False, unclean=True))
    return replace(state, ring=replace(state.ring, pacemaker=replace(state.ring.pacemaker, nodes=nodes)))


@pytest.mark.parametrize(
    ("state", "style"),
    [
        pytest.param(reboot_states.rebooting(), "working", id="planned loss"),
        pytest.param(reboot_states.followed(), "working", id="followed"),
        pytest.param(switchover(RebootStep.DRAIN), "working", id="planned switchover"),
        pytest.param(switchover(RebootStep.COMMAND), "alarm", id="no primary after the switchover"),
        pytest.param(reboot_states.rebooting(overviews.failover()), "alarm", id="unplanned outage"),
        pytest.param(reboot_states.rebooting(unclean()), "alarm", id="unclean"),
        pytest.param(
            with_reboot(reboot_states.without_node3(), steps_until("node1", RebootStep.REBOOT)),
            "alarm",
            id="other node",
        ),
        pytest.param(
            with_reboot(reboot_states.without_node3(), steps_until("node3", RebootStep.CHECK)), "alarm", id="too early"
        ),
        pytest.param(reboot_states.failed(), "alarm", id="interrupted"),
    ],
)
def test_header_is_red_only_for_trouble_that_the_reboot_has_not_planned(state: WorkflowState, style: str) -> None:
    assert {piece[1] for piece in render_header(state, CONTEXT).pieces} == {style}


def test_repeated_step_hides_the_results_of_the_earlier_attempt() -> None:
    first_attempt = steps_until("node3", RebootStep.COMMAND, ProgressState.FAILED)
    changes = [*FIRST_NODE, *first_attempt, ("node3", RebootStep.STOP, ProgressState.RUNNING)]
    reboot = with_reboot(reboot_states.without_node3(), changes).reboot
    states = {step: cell.state.value for step, cell in reboot.absent_node.cells.items()}
    assert states == {"check": "done", "drain": "done", "stop": "running"}


def test_large_cluster_with_long_names_shows_the_current_step_in_four_rows() -> None:
    names = [f"database-{number}.rack7.example.org" for number in range(32)]
    finished = tuple(NodeProgress(name, is_finished=True) for name in names[:20])
    record = replace(RECORD, cycles=tuple(map(NodeCycle, names)), nodes=finished)
    reboot = with_reboot(overviews.database(), steps_until(names[20], RebootStep.RESUME), record).reboot
    rows = render_reboot(reboot, CONTEXT)
    assert len(rows) == 4
    assert "database-20" in rows[1].line.plain
    assert RebootStep.RESUME in plain_text(rows)


async def test_form_recognizes_a_remote_node() -> None:
    cib = replace(overviews.scores(1, 2, 1), remote_nodes=("app1",), agents={"app1": "ocf:pacemaker:remote"})
    async with console(overviews.with_services(overviews.DB, cib=cib)) as ui:
        await ui.press("O", *"app1", "enter")
        assert ui.app.screen.problem == describe_unpatched_remotes(["app1"])
