"""Cluster changes that the console can start. Each function makes a plan and returns its confirmation dialog."""

from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from dataclasses import replace
from functools import partial

from corotui.cluster.destination import NodeEntry
from corotui.cluster.finding import Finding
from corotui.cluster.model import InstallMethod
from corotui.cluster.phrasing import format_list
from corotui.cluster.text import lines_of
from corotui.console.gate import PlanDialog, plan_and_confirm
from corotui.console.session import Session
from corotui.engine.requests import Request, ServiceRequest
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, UsageError
from corotui.strings import with_period
from corotui.views.findings import remedy_title
from corotui.workflow.state import FAILOVER_VIEW, Step
lazy from corotui.changes.actions.model import ActionPlan
lazy from corotui.changes.actions.requests import ActionRequest
lazy from corotui.changes.config.execute.forget import ForgetPlan
lazy from corotui.changes.config.model import Plan
lazy from corotui.changes.config.plan.report import diffs_by_content
lazy from corotui.changes.quorum_device.plan import QdevicePlan
lazy from corotui.changes.quorum_device.request import DeviceRequest
lazy from corotui.changes.reboot.model import RebootPlan, RebootRequest
lazy from corotui.engine.approve.approval import Approved
lazy from corotui.engine.approve.plan_text import command_lines, describe_plan
lazy from corotui.engine.approve.recovery_plan import RecoveryPlan
lazy from corotui.engine.outcome import Outcome
lazy from corotui.workflow.changes.fix_plan import FixPlan, beside_plan
lazy from corotui.workflow.changes.qdevice import describe_device
lazy from corotui.workflow.setup.setup_errors import setup_notes
lazy from corotui.workflow.setup.software import install_obstacle


def can_move(plan: Plan) -> bool:
    """True if Pacemaker resources can be moved off each node before the node is restarted.

    The cluster must keep quorum, because otherwise no node may start the resources.
    """
    return bool(plan.kept_resources) and plan.keeps_quorum


def rollout_dialog(console: Session, title: str, plan: Plan, lines: Sequence[str] = ()) -> PlanDialog[Plan]:
    """Return the dialog for the plan that the Rollout step shows."""
    workflow = console.workflow

    async def move_resources() -> None:
        workflow.edit.set_plan_options(replace(workflow.state.plan_options, move_resources=True))
        await workflow.rollout.plan()

    on_move = partial(console.background.start, move_resources) if can_move(plan) else None
    warnings = (*setup_notes(workflow.state), *plan.warnings)
    return PlanDialog(title, plan, workflow.rollout.execute, lines, warnings, on_move=on_move)


async def plan_rollout(console: Session, title: str) -> PlanDialog[Plan] | None:
    """Make a new plan for the rollout of the directory's corosync.conf.

    The dialog lists the steps, because the operator has not seen them yet.
    """
    plan = await console.workflow.rollout.plan()
    return None if plan.is_empty else rollout_dialog(console, title, plan, plan.summary)


async def plan_restore(console: Session) -> PlanDialog[Plan]:
    """Plan the rollout of the previous generation of corosync.conf."""
    rollout = console.workflow.rollout
    request = rollout.generation(None)
    plan = await rollout.plan_request(request)
    lines = ("The nodes already have this configuration.",) if plan.is_empty else plan.summary
    diffs: list[str] = []
    for diff, names in diffs_by_content(plan).items():
        diffs += [f"corosync.conf on {', '.join(names)}:", *lines_of(diff)]
    return PlanDialog(request.title, plan, rollout.execute, (*lines, *diffs), plan.warnings)


async def plan_request(console: Session, request: Request, *, move_resources: bool = False) -> PlanDialog[Plan] | None:
    """Plan a start, stop, restart, upgrade or authkey rotation."""
    workflow = console.workflow
    options = replace(workflow.state.plan_options, move_resources=move_resources, keep_failed=False)
    plan = await workflow.rollout.plan_request(request, options)
    if plan.is_empty:
        return None
    on_move = None
    if can_move(plan):
        prepare = partial(plan_request, console, request, move_resources=True)
        on_move = partial(console.background.start, partial(plan_and_confirm, console, prepare))
    return PlanDialog(plan.title, plan, workflow.rollout.execute, plan.summary, plan.warnings, on_move=on_move)


async def plan_start(console: Session) -> PlanDialog[Plan] | None:
    """Plan the start of the stopped nodes, except those that an interrupted reboot keeps stopped.

    Raises UsageError if only such nodes are stopped.
    """
    state = console.state
    held = () if state.interrupted_reboot is None else state.interrupted_reboot.held_nodes
    if not held:
        return await plan_request(console, ServiceRequest("start"))
    others = tuple(name for name in state.node_names if name not in held)
    dialog = await plan_request(console, ServiceRequest("start", others)) if others else None
    if dialog is None:
        what = f"The interrupted reboot keeps {format_list(held)} stopped, and no other node needs a start."
        raise UsageError(what, changed="", next_step="Type :recover to continue or undo the reboot.")
    return dialog


async def plan_action(console: Session, request: ActionRequest) -> PlanDialog[ActionPlan]:
    """Plan a standby, maintenance, move or cleanup. Raises UsageError with the reason if there is nothing to do."""
    actions = console.workflow.actions
    plan = await actions.plan(request)
    if plan.is_empty:
        raise UsageError(plan.result, changed="")

    async def execute(approved: Approved[ActionPlan]) -> None:
        _show_success(console, await actions.execute(approved))

    return PlanDialog(plan.title, plan, execute, plan.summary, plan.warnings, commands=plan.commands)


def _show_success(console: Session, outcome: Outcome) -> None:
    if not console.state.error:
        console.show_message(outcome.what)


async def plan_join(console: Session, entries: Sequence[NodeEntry]) -> PlanDialog[FixPlan]:
    """Plan the addition of a node to Proxmox VE. The proposal is not kept, because no rollout could apply it."""
    workflow = console.workflow
    join = workflow.proxmox_join

    @asynccontextmanager
    async def proposed() -> AsyncIterator[None]:
        try:
            if workflow.state.member_edit is None:
                await workflow.members.propose_additions(entries)
            workflow.require_reachable()
            yield
        finally:
            workflow.members.drop_proposal()

    async def execute(approved: Approved[FixPlan]) -> None:
        async with proposed():
            outcome = await join.execute(approved)
        _show_success(console, outcome)

    async with proposed():
        plan = await join.plan()
    title = f"Add {format_list(plan.impact.started)} to Proxmox VE"
    return PlanDialog(title, plan, execute, plan.summary, plan.warnings, commands=plan.commands)


async def plan_reboot(console: Session, request: RebootRequest) -> PlanDialog[RebootPlan]:
    """Plan a rolling reboot. Once it is confirmed, the overview shows its progress."""
    reboots = console.workflow.reboots
    plan = await reboots.plan(request)

    async def execute(approved: Approved[RebootPlan]) -> None:
        console.go_to_step(Step.RING)
        _show_success(console, await reboots.execute(approved))

    return PlanDialog(plan.title, plan, execute, plan.summary, plan.warnings)


async def plan_device(console: Session, request: DeviceRequest) -> PlanDialog[QdevicePlan]:
    """Plan adding or removing the quorum device."""
    qdevice = console.workflow.qdevice
    plan = await qdevice.plan(request)
    title = f"{plan.action.capitalize()} the quorum device on {plan.host}"
    if plan.is_done:
        return PlanDialog(title, plan, qdevice.execute, ["The nodes are already in this state."])
    commands = [(step.where, step.command) for step in plan.steps]
    return PlanDialog(title, plan, qdevice.execute, describe_device(plan), plan.notes, commands=commands)


async def recover(console: Session, *, undo: bool = False) -> None:
    """Prompt to confirm the recovery of the interrupted rollout.

    If a quorum device change was also interrupted, prompt for its recovery afterwards.
    """
    workflow = console.workflow
    device = workflow.recovery.device_request(undo=undo)

    async def execute(approved: Approved[RecoveryPlan]) -> None:
        if workflow.state.is_test_interrupted:
            console.show_extra_pane(FAILOVER_VIEW)
        outcome = await workflow.recovery.execute(approved)
        if approved.plan.rest is not None:
            _show_success(console, outcome)
        if device is not None and not workflow.state.error:
            await plan_and_confirm(console, partial(plan_device, console, device))

    async def prepare() -> PlanDialog[RecoveryPlan] | None:
        plan = await workflow.recovery.plan(undo=undo)
        title = "Roll back the interrupted change" if undo else "Recover the interrupted change"
        if workflow.state.interrupted_reboot is not None:
            title = "End the interrupted reboot" if undo else "Continue the interrupted reboot"
        elif workflow.state.is_test_interrupted:
            title = "End the interrupted failover test"
        return PlanDialog(title, plan, execute, plan.summary, plan.warnings) if plan.summary else None

    await plan_and_confirm(console, prepare)


async def plan_forget(console: Session) -> PlanDialog[ForgetPlan] | None:
    """Plan closing the interrupted rollout without changing any node."""
    recovery = console.workflow.recovery
    plan = await recovery.plan_forget()
    if not plan.title:
        return None
    lines = (f"{plan.title} was interrupted. Closing it leaves the nodes in this state:", *plan.sentences)
    return PlanDialog("Close the interrupted change", plan, partial(recovery.forget, why="from the console"), lines)


@contextmanager
def failure_in_software_pane(console: Session) -> Iterator[None]:
    """Leave a failed installation to the Software step, which shows it whole and with the console's own advice."""
    try:
        yield
    except CorotuiError as error:
        failure = console.state.failed_install
        if failure is None or failure.error is not error:
            raise
        is_shown = console.state.step is Step.SOFTWARE
        console.workflow.update(error="" if is_shown else "The installation has failed. See the Software step.")


async def plan_install(console: Session, title: str) -> PlanDialog[FixPlan] | None:
    """Plan the installation of missing packages."""
    workflow = console.workflow
    if install_obstacle(workflow.state) is not None:
        console.go_to_step(Step.SOFTWARE)
        raise UsageError("The installation needs your decision in this step first.", changed="")
    plan = await workflow.fixes.plan_install()
    if plan.is_empty:
        return None

    async def execute(approved: Approved[FixPlan]) -> None:
        origin = workflow.state.step
        is_built = workflow.state.cluster.install.method is InstallMethod.SOURCE
        leaves_step = is_built and origin is not Step.SOFTWARE
        if leaves_step:
            console.go_to_step(Step.SOFTWARE)  # only that step shows a build
        with failure_in_software_pane(console):
            await workflow.fixes.execute(approved)
        if workflow.state.packages_to_install:
            return
        if leaves_step and workflow.state.step is Step.SOFTWARE:
            console.go_to_step(origin)
        if workflow.state.step is Step.ROLLOUT:
            await workflow.rollout.plan()

    lines = list(plan.summary)
    if workflow.state.step is Step.ROLLOUT:
        lines.append("You will be prompted again for the rollout.")
    return PlanDialog(title, plan, execute, lines, commands=plan.commands)


def _reloads(findings: Sequence[Finding]) -> bool:
    return any(remedy.reloads for finding in findings for remedy in finding.chosen_remedies)


async def fix(
    console: Session,
    findings: Sequence[Finding],
    *,
    check_again: Callable[[], Awaitable[Sequence[Finding]]],
    on_fixed: Callable[[Sequence[Finding]], Awaitable[None]],
    is_outdated: bool = False,
) -> None:
    """Ask the operator to confirm the fixes for the given findings, and run the fixes.

    `on_fixed` is awaited if all of them ran.

    If the findings or the plan are out of date, `check_again` is called to get the current findings for a new plan.
    """
    workflow = console.workflow
    wanted = {(finding.code, finding.node) for finding in findings}
    named = {finding.decision.title for finding in findings if finding.decision is not None}
    # A reload loads whatever file each node has now, so it must not rely on a diagnosis that may be old.
    is_up_to_date = not is_outdated and not _reloads(findings)

    async def execute(approved: Approved[FixPlan]) -> None:
        outcome = await workflow.fixes.execute(approved)
        if outcome.status in (RolloutStatus.DONE, RolloutStatus.NOTHING):
            await on_fixed(approved.plan.findings)

    async def prepare() -> PlanDialog[FixPlan] | None:
        nonlocal is_up_to_date
        current = findings if is_up_to_date else await check_again()
        is_up_to_date = False
        chosen = [finding for finding in current if (finding.code, finding.node) in wanted and finding.chosen_remedies]
        # A newer diagnosis may offer a decision in place of the repair that the operator has selected.
        chosen = [finding for finding in chosen if finding.decision is None or finding.decision.title in named]
        if not chosen:
            return None
        plan = await workflow.fixes.plan(chosen)
        remedies = [beside_plan(remedy) for finding in chosen for remedy in finding.chosen_remedies]
        titles = {remedy_title(remedy) for remedy in remedies}
        lines = [f"{remedy_title(remedy)}." for remedy in remedies] if len(titles) > 1 else []
        lines += [f"Reason: {finding.what}" for finding in chosen]
        lines += [with_period(remedy.consequence) for remedy in remedies if remedy.consequence]
        for part in plan.parts:
            lines += part.summary
        warnings = [*plan.warnings, *(warning for part in plan.parts for warning in part.warnings)]
        title = titles.pop() if len(titles) == 1 else "Run these fixes"
        details = [*command_lines(plan.commands), *dict.fromkeys(remedy.undo for remedy in remedies if remedy.undo)]
        text = describe_plan(plan, tuple(dict.fromkeys(lines)), warnings, details)
        return PlanDialog(title, plan, execute, text=text)

    await plan_and_confirm(console, prepare)
