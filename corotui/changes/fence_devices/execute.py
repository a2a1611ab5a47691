"""Runs an approved change to fencing, or its recovery."""

from collections.abc import Awaitable, Callable

from corotui.changes.fence_devices.model import INSTALL, FencingPlan
from corotui.changes.fence_devices.record import FencingRecord
from corotui.changes.fence_devices.requests import InstallAgentRequest
from corotui.changes.fence_devices.run import FencingRun
from corotui.cluster.events import EventSink, ProgressState, StepChanged
from corotui.engine.approve.approval import Approved
from corotui.engine.approve.recovery_plan import RecoveryAction, RecoveryPlan
from corotui.engine.change import Ending, LockedChange, run_change
from corotui.engine.kind import as_recovered
from corotui.engine.outcome import Outcome
from corotui.engine.record.journal import RunState
from corotui.engine.site import Site
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, WorkError
from corotui.ssh.fanout import Shells, on_each
from corotui.stack.power.metadata import fetch_metadata

_INSTALL_LIMIT = 1800.0  # seconds; allows for a slow connection


async def execute_fencing(
    approved: Approved[FencingPlan], site: Site, plan_again: Callable[[], Awaitable[FencingPlan]]
) -> Outcome:
    """Run an approved plan. Unreachable nodes are not locked."""
    plan = approved.plan
    if not plan.step_names:
        return Outcome(RolloutStatus.NOTHING, f"{plan.result} Nothing was changed.")

    async def work(change: LockedChange) -> Ending:
        if isinstance(plan.request, InstallAgentRequest):  # it can simply be repeated, so it needs no journal
            return Ending(await _install(plan, plan.request.agent, site.shells, site.report))
        steps = await change.begin(plan.title, FencingRecord.of(plan).to_json())
        run = FencingRun(plan, steps, change.guard, site.stop, change.clients)
        outcome = await run.run()
        return Ending(outcome, run.ends_as)

    return await run_change(approved, plan_again, site, work, reason="fencing", nodes=site.shells.ok)


async def resume_fencing(recovery: RecoveryPlan, change: LockedChange) -> Ending:
    """Run the steps that finish or roll back an interrupted change to fencing."""
    assert isinstance(recovery.rest, FencingPlan)
    run = FencingRun(recovery.rest, await change.resume(), change.guard, change.site.stop, change.clients)
    outcome = await run.run()
    state = run.ends_as
    if state is RunState.UNDONE:  # the recovery did not begin, so the interrupted change is still there
        state = RunState.OPEN
    elif recovery.action is RecoveryAction.ROLL_BACK and state is not RunState.OPEN:
        state = RunState.UNDONE
    return Ending(as_recovered(outcome, recovery), state)


async def _install(plan: FencingPlan, agent: str, shells: Shells, report: EventSink) -> Outcome:
    async def install(node: str) -> None:
        report(StepChanged(step=INSTALL, state=ProgressState.RUNNING, node=node, limit=_INSTALL_LIMIT))
        try:
            shell = shells.shell(node)
            for line in plan.installations[node]:
                (await shell.run(line, privileged=True, timeout=_INSTALL_LIMIT)).expect()
            if await fetch_metadata(shell, agent) is None:
                next_step = "Run `corotui fencing add` without an agent to list the agents."
                raise WorkError(f"The distribution's packages do not contain {agent}.", node=node, next_step=next_step)
        except CorotuiError as error:
            error.changed = "Packages may have been installed. The CIB was not changed."
            report(StepChanged(step=INSTALL, state=ProgressState.FAILED, node=node))
            raise
        report(StepChanged(step=INSTALL, state=ProgressState.DONE, node=node))

    results = await on_each(plan.installations, install)
    report(StepChanged(step=INSTALL, state=ProgressState.FAILED if results.failed else ProgressState.DONE))
    results.raise_all()
    return Outcome(RolloutStatus.DONE, plan.result)
