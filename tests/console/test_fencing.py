"""The Fencing step: its status, its form, and the way of a password."""

from dataclasses import replace

import pytest

from corotui.changes.actions.requests import StandbyRequest
from corotui.changes.fence_devices.form import FenceForm
from corotui.changes.fence_devices.requests import AddDevicesRequest, InstallAgentRequest, RemoveDevicesRequest
from corotui.cluster.finding import Severity
from corotui.cluster.model import Install
from corotui.console.dialogs.fence_form import FenceDeviceForm
from corotui.console.session import READONLY_REASON
from corotui.diagnosis.review.model import TrialStatus
from corotui.stack.power.matrix import PowerProblem, PowerReason
from corotui.workflow.setup.next_action import NextActionKind, main_action
from corotui.workflow.state import Step, StepState, WorkflowState
from tests.support import console_states, fencing_states
from tests.support.fence_metadata import BMC
from tests.support.fencing_states import CIB, checked, unchecked, with_status, without_devices
from tests.support.open_console import Console, console
from tests.support.states import NAMES

pytestmark = pytest.mark.slow

PASSWORD = "zq7"
FILLED = ("a", "tab", "b", "tab", "c", "tab", *PASSWORD)
ADDRESSES = {"node1": "a", "node2": "b", "node3": "c"}


def last_request(ui: Console, call: str = "fencing") -> AddDevicesRequest:
    return next(made[1] for made in reversed(ui.workflow.calls) if made[0] == call)


def values_of(ui: Console, name: str, call: str = "fencing") -> dict[str, str | None]:
    return {node: ui.workflow.fence_form.values_for(node, last_request(ui, call)).get(name) for node in NAMES}


def passwords(ui: Console) -> list[str | None]:
    return [ui.workflow.fence_form.secrets_for(node, last_request(ui)).get("password_script") for node in NAMES]


def without_node3() -> WorkflowState:
    state = checked()
    return with_status(replace(state, ring=replace(state.ring, members=NAMES[:2])))


@pytest.mark.parametrize(
    ("state", "kind", "is_done"),
    [
        (with_status(replace(console_states.ring(), step=Step.FENCING)), NextActionKind.CHOOSE_PACEMAKER, False),
        (without_devices(), NextActionKind.ADD_DEVICES, False),
        (unchecked(), NextActionKind.CHECK_DEVICES, False),
        (checked(cib=replace(CIB, is_fencing_enabled=False)), NextActionKind.CHANGE_DEVICES, False),
        (checked(fencing_states.unreachable()), NextActionKind.CHECK_DEVICES, False),
        (fencing_states.outdated(), NextActionKind.CHECK_DEVICES, False),
        (without_node3(), NextActionKind.CHECK_DEVICES, False),
        (fencing_states.interrupted(), NextActionKind.RECOVER, False),
        (checked(status=TrialStatus.CHANGED), NextActionKind.TEST_FENCING, True),
        (checked(fencing_states.untestable(), status=TrialStatus.NEVER), NextActionKind.TEST_FENCING, False),
        (checked(fencing_states.untestable()), NextActionKind.NEXT, True),
        (checked(cib=replace(CIB, devices=CIB.devices[:1])), NextActionKind.CHECK_DEVICES, False),
        (checked(), NextActionKind.NEXT, True),
        (checked(cib=replace(CIB, version=(0, 7, 99))), NextActionKind.NEXT, True),
    ],
)
def test_step_is_done_only_while_a_current_matrix_passes(state: WorkflowState, kind, is_done: bool) -> None:
    status = next(status for status in state.steps if status.step is Step.FENCING)
    assert (main_action(state).kind, status.state is StepState.DONE) == (kind, is_done)


@pytest.mark.parametrize(("pacemaker", "step"), [(False, "ring"), (True, "fencing")])
async def test_step_follows_the_rollout_only_with_pacemaker(pacemaker: bool, step: str) -> None:
    state = console_states.planned()
    async with console(replace(state, cluster=replace(state.cluster, install=Install(pacemaker=pacemaker)))) as ui:
        await ui.press("right")
        assert ui.step == step


async def test_opening_the_step_queries_no_device() -> None:
    async with console(replace(unchecked(), step=Step.RING), readonly=True) as ui:
        await ui.press("7")
        assert "matrix" not in ui.called
        await ui.press("enter", "r")
        assert ui.called.count("matrix") == 2
        for key in "aex":
            await ui.press(key)
            assert READONLY_REASON in ui.text


async def test_installation_and_devices_each_run_only_after_a_confirmation() -> None:
    async with console(without_devices()) as ui:
        ui.workflow.has_agent = False
        await ui.press("enter", "enter")
        assert "fencing" not in ui.called
        await ui.press("y", *FILLED)
        assert PASSWORD not in ui.text
        await ui.press("enter")
        assert last_request(ui) == InstallAgentRequest(BMC.name)
        await ui.press("y")
        assert (values_of(ui, "ip"), passwords(ui)) == (ADDRESSES, [PASSWORD] * 3)
        assert ui.called[-1] == "matrix"
        assert PASSWORD not in repr((ui.workflow.calls, ui.workflow.state, ui.session.activity_log.entries))


async def test_refused_plan_opens_the_form_with_its_values_at_the_suspect_field() -> None:
    async with console(without_devices()) as ui:
        ui.workflow.matrix = fencing_states.unreachable()
        await ui.press("a", "enter", *FILLED, "enter")
        assert ui.app.screen.problem
        ui.workflow.matrix = fencing_states.matrix()
        await ui.press("2", "enter", "y")
        assert (values_of(ui, "ip"), passwords(ui)) == (ADDRESSES | {"node2": "b2"}, [PASSWORD] * 3)


async def test_cancelled_form_keeps_its_values_and_forgets_the_password() -> None:
    async with console(without_devices()) as ui:
        await ui.press("a", "enter", *FILLED, "escape", "a", "enter", "enter", "y")
        assert (values_of(ui, "ip"), passwords(ui)) == (ADDRESSES, [None] * 3)


async def test_any_field_can_have_a_value_for_each_node() -> None:
    async with console(without_devices()) as ui:
        await ui.press("a", "enter", *FILLED, "ctrl+n", "tab", *"own", "enter", "y")
        assert passwords(ui) == [PASSWORD, "own", PASSWORD]


@pytest.mark.parametrize(
    ("label", "text"), [("node2:ip", ""), ("ipport", "x"), ("password", "ends with a space "), ("method", "other")]
)
async def test_invalid_field_keeps_the_form_open_and_gets_the_focus(label: str, text: str) -> None:
    async with console(without_devices()) as ui:
        await ui.press("a", "enter", *FILLED)
        dialog = ui.app.screen
        dialog.form.edit(label)
        await ui.settle()
        dialog.focused.value = text
        await ui.press("tab", "enter")
        assert (ui.app.screen, dialog.form.focused_label) == (dialog, label)
        assert "plan_fencing" not in ui.called


async def test_change_starts_from_the_existing_devices_and_an_empty_field_removes_a_parameter() -> None:
    current = {node: {"ip": ip, "ipport": "623", "password_script": "/s"} for node, ip in ADDRESSES.items()}
    current["node3"]["lanplus"] = "1"
    async with console(checked()) as ui:
        ui.workflow.fence_form = FenceForm(BMC, NAMES, current)
        await ui.press("down", "e")
        assert isinstance(ui.app.screen, FenceDeviceForm)
        assert ("form", "fence_bmc", "fence-bmc") in ui.workflow.calls
        await ui.press(*["tab"] * 4, "ctrl+u", "enter", "y")
        for node in NAMES:
            del current[node]["ipport"]
        assert {node: FenceForm(BMC, NAMES).values_for(node, last_request(ui)) for node in NAMES} == current
        assert last_request(ui).values["ipport", ""] == ""


@pytest.mark.parametrize(
    ("key", "request_"),
    [
        ("x", RemoveDevicesRequest(("fence-bmc-node2",))),
        ("a", RemoveDevicesRequest(tuple(device.name for device in CIB.devices), disables_fencing=True)),
    ],
)
async def test_removal_runs_only_after_a_confirmation(key: str, request_: RemoveDevicesRequest) -> None:
    async with console(checked()) as ui:
        await ui.press("down", "x", key)
        assert "fencing" not in ui.called
        await ui.press("y")
        assert last_request(ui) == request_


@pytest.mark.parametrize(
    ("keys", "undo"),
    [(("enter", "c"), False), (("1", "O", "x"), True), (("colon", *"rollout", "enter", "enter"), False)],
)
async def test_interrupted_change_can_be_recovered(keys: tuple[str, ...], undo: bool) -> None:
    async with console(fencing_states.interrupted()) as ui:
        await ui.press(*keys, "y")
        assert ("recover", undo) in ui.workflow.calls


async def test_enter_ends_the_standby_of_a_new_node_that_can_be_fenced() -> None:
    waiting = replace(CIB, awaiting_fencing=("node3",))
    assert main_action(checked(fencing_states.unreachable(), waiting)).kind is NextActionKind.CHECK_DEVICES
    async with console(checked(cib=waiting)) as ui:
        await ui.press("enter", "y")
        assert ("action", StandbyRequest(("node3",), is_on=False)) in ui.workflow.calls


def test_enter_adds_a_device_for_a_node_that_has_none() -> None:
    problem = PowerProblem(PowerReason.NO_DEVICE, Severity.ERROR, ("node3",))
    uncovered = checked(replace(fencing_states.matrix(), problems=(problem,)))
    assert main_action(uncovered).kind is NextActionKind.ADD_DEVICES
    assert main_action(checked(fencing_states.unreachable())).kind is NextActionKind.CHECK_DEVICES
