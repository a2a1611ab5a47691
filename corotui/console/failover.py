"""The failover test in the console: its key, its form and its plan."""

from functools import partial

from corotui.console.gate import PlanDialog, plan_and_confirm
from corotui.console.keys import KeyBinding
from corotui.console.session import Session
from corotui.workflow.state import FAILOVER_VIEW
lazy from corotui.changes.failover_test.model import FailoverPlan, FailoverRequest
lazy from corotui.changes.failover_test.text import describe_test
lazy from corotui.console.dialogs.failover_form import FailoverForm
lazy from corotui.console.recovery import choose_recovery
lazy from corotui.engine.approve.approval import Approved


def failover_key(console: Session, proposal: FailoverRequest | None = None) -> KeyBinding:
    """Return the key that starts a failover test, or shows the running one."""
    action = partial(open_failover, console, proposal)
    if console.state.running_test is not None:
        return KeyBinding("T", "show test", action, "show the running failover test")
    about = "cause failures, and check the predictions"
    return KeyBinding("T", "failover test", action, about, _refusal(console))


def _refusal(console: Session) -> str:
    is_running = console.state.runs_corosync or console.state.is_formed
    return console.refusal() or ("" if is_running else "The cluster is not running.")


def open_failover(console: Session, proposal: FailoverRequest | None = None) -> None:
    """Open the form, the running test, or the choices for an interrupted change. `proposal` has the first values."""

    def start(request: FailoverRequest) -> None:
        console.background.start(partial(plan_and_confirm, console, partial(_plan, console, request)))

    if console.state.running_test is not None:
        console.show_extra_pane(FAILOVER_VIEW)
    elif reason := _refusal(console):
        console.refuse(reason, partial(open_failover, console, proposal))
    elif console.state.recoverable:
        choose_recovery(console)
    else:
        console.open_dialog(FailoverForm(start, console.state, console.failover_draft, proposal or FailoverRequest()))


async def _plan(console: Session, request: FailoverRequest) -> PlanDialog[FailoverPlan]:
    tests = console.workflow.failover
    plan = await tests.plan(request)

    async def execute(approved: Approved[FailoverPlan]) -> None:
        console.show_extra_pane(FAILOVER_VIEW)
        await tests.execute(approved)

    return PlanDialog(plan.title, plan, execute, text=describe_test(plan))
