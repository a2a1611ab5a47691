"""Runs an approved everyday action, or its recovery."""

from collections.abc import Awaitable, Callable

from corotui.changes.actions.model import ActionPlan
from corotui.changes.actions.record import ActionRecord
from corotui.changes.actions.requests import ActionRequest, CleanupRequest
from corotui.changes.actions.run import ActionRun
from corotui.cluster.events import Note
from corotui.engine.approve.approval import Approved, verify
from corotui.engine.approve.conflicts import Intent
from corotui.engine.approve.recovery_plan import RecoveryPlan
from corotui.engine.change import Ending, LockedChange, run_change
from corotui.engine.guard import refused_step
from corotui.engine.kind import as_recovered
from corotui.engine.observe.probe import probing, with_probe_result
from corotui.engine.observe.waits import Waits
from corotui.engine.outcome import Outcome
from corotui.engine.probing import probe_before_managing
from corotui.engine.record.journal import RunState
from corotui.engine.site import Site
from corotui.engine.status import RolloutStatus


def action_intent(request: ActionRequest) -> Intent:
    return Intent(is_repair=True, is_cleanup=isinstance(request, CleanupRequest))


async def execute_action(
    approved: Approved[ActionPlan], site: Site, plan_again: Callable[[], Awaitable[ActionPlan]]
) -> Outcome:
    """Run an approved plan. Unreachable nodes are not locked; the planner has made sure that they are not members."""
    plan = approved.plan
    if not plan.steps:
        await verify(approved, plan_again)
        return Outcome(RolloutStatus.NOTHING, f"{plan.result} Nothing was changed.")

    async def work(change: LockedChange) -> Ending:
        await _probe_stale_instances(plan, site)
        steps = await change.begin(plan.title, ActionRecord.of(plan).to_json())
        change.clients.include(prober)
        run = ActionRun(plan, steps, change.guard, site.stop, change.clients)
        outcome = await run.run()
        if run.obstacle:
            return Ending(refused_step(run.obstacle), RunState.UNDONE)
        if prober is not None:
            outcome = with_probe_result(outcome, prober.result())
        return Ending(outcome, _final_state(run, outcome, RunState.DONE))

    intent = action_intent(plan.request)
    async with probing(plan.probe, is_optional=plan.probe is plan.configured_probe) as prober:
        if plan.probe is not None and prober is None:
            site.report(Note(text="The probe is already failing, so the outage will not be measured.", is_warning=True))
        return await run_change(
            approved, plan_again, site, work, reason=plan.request.command, nodes=site.shells.ok, intent=intent
        )


async def _probe_stale_instances(plan: ActionPlan, site: Site) -> None:
    if plan.steps:
        waits = Waits(site.report, site.stop)
        await probe_before_managing(plan.steps[0].scenario, plan.impact, plan.assumed, site.shells, waits)


async def resume_action(recovery: RecoveryPlan, change: LockedChange) -> Ending:
    """Run the steps that finish or revert an interrupted action."""
    plan = recovery.rest
    assert isinstance(plan, ActionPlan)
    success = RunState.UNDONE if recovery.undo else RunState.DONE
    await _probe_stale_instances(plan, change.site)
    steps = await change.resume()
    if not plan.steps:
        return Ending(as_recovered(Outcome(RolloutStatus.DONE, plan.result), recovery), success)
    run = ActionRun(plan, steps, change.guard, change.site.stop, change.clients)
    outcome = await run.run()
    if run.obstacle:
        return Ending(refused_step(run.obstacle), RunState.OPEN)
    state = _final_state(run, outcome, success) if run.has_changed else RunState.OPEN
    return Ending(as_recovered(outcome, recovery), state)


def _final_state(run: ActionRun, outcome: Outcome, success: RunState) -> RunState:
    if run.needs_recovery:
        return RunState.OPEN
    if outcome.status is RolloutStatus.DONE:
        return success
    if run.has_changed and outcome.status is not RolloutStatus.UNDONE:
        return RunState.FAILED
    return RunState.UNDONE
