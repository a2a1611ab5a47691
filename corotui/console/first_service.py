"""The keys that lead from a new cluster with Pacemaker to an address that has moved and answers."""

from collections.abc import Mapping
from functools import partial

from corotui.changes.actions.requests import AddressRequest, MoveRequest, TrialRequest
from corotui.console.actions import start_action
from corotui.console.changes import plan_action
from corotui.console.gate import plan_and_confirm
from corotui.console.keys import KeyBinding
from corotui.console.session import Session
from corotui.errors import RefusedError
from corotui.workflow.setup.first_service import ServiceStage, example_address, first_address, last_move, service_stage
from corotui.workflow.state import Step
lazy from corotui.console.dialogs.fields import FormFields
lazy from corotui.console.dialogs.forms import Form

_FIELD = "address"
_TEXT = "Clients will use this address, and it moves between the nodes. corotui first tests that no machine has it."


def next_step_key(console: Session, now: float) -> KeyBinding | None:
    """Return the key that continues the set-up, or None if it is complete or cannot continue."""
    if console.readonly:
        return None
    match service_stage(console.state, now):
        case ServiceStage.NO_FENCING:
            return KeyBinding(
                "enter", "set up fencing", partial(console.go_to_step, Step.FENCING), "add a fence device"
            )
        case ServiceStage.NO_ADDRESS:
            about = "create a floating address; shows the plan first"
            return KeyBinding("enter", "add an address", partial(_open_form, console), about, console.refusal())
        case ServiceStage.NOT_MOVED:
            name = first_address(console.state, now)
            move = partial(start_action, console, MoveRequest(name))
            return KeyBinding("enter", f"move {name}", move, "move the address to another node", console.refusal())
        case ServiceStage.NOT_REACHED | ServiceStage.CHECKING:  # a running check is not started twice
            about = "test whether the other nodes reach the address"
            return KeyBinding("enter", "check again", partial(_start_check, console, now), about)
        case _:
            return None


def start_due_check(console: Session, now: float) -> None:
    """Test whether the other nodes reach the first address, once after each move."""
    state = console.state
    if console.readonly or service_stage(state, now) is not ServiceStage.CHECKING:
        return
    if state.address_check is None or state.address_check.move != last_move(state, now):
        _start_check(console, now)


def _start_check(console: Session, now: float) -> None:
    move = last_move(console.state, now)
    if move is not None:
        console.background.start_watch("first-address", lambda: console.workflow.actions.check_address(move))


def trial_keys(console: Session, now: float) -> tuple[KeyBinding, ...]:
    """Return the key that switches fencing off, if the cluster has neither a fence device nor a service."""
    if service_stage(console.state, now) is not ServiceStage.NO_FENCING:
        return ()
    about = "switch fencing off, only for a trial; shows the plan first"
    return (KeyBinding("Z", "trial", partial(_start_trial, console), about, console.refusal()),)


def _start_trial(console: Session) -> None:
    if console.state.step is Step.FENCING:
        console.show_done()  # that page has the next step
    start_action(console, TrialRequest())


def _open_form(console: Session, address: str = "", problem: str = "") -> None:
    def accept(values: Mapping[str, str]) -> None:
        console.background.start(partial(_plan_address, console, AddressRequest.of(values[_FIELD])))

    fields = FormFields(
        {_FIELD: "an unused IP address"}, {_FIELD: address or str(example_address(console.state) or "")}
    )
    form = Form("Add a floating address", _TEXT, "show the plan", fields, accept)
    form.problem = problem
    console.open_dialog(form)


async def _plan_address(console: Session, request: AddressRequest) -> None:
    try:
        await plan_and_confirm(console, partial(plan_action, console, request))
    except RefusedError as error:
        _open_form(console, request.address, f"{error.what} {error.next_step}".strip())
