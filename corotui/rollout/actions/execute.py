"""Runs an approved everyday action under the locks, and records it in the journal."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from corotui.cluster.events import EventSink, ignore_event
from corotui.directory.directory import Directory
from corotui.rollout.actions.model import ActionPlan
from corotui.rollout.actions.record import record_to_json
from corotui.rollout.actions.requests import CleanupRequest
from corotui.rollout.actions.run import ActionRun
from corotui.rollout.approval import Approved, verify
from corotui.rollout.execute.run import JournaledRun
from corotui.rollout.execute.transaction import raise_if_interrupted
from corotui.rollout.history.journal import Journal, RunState
from corotui.rollout.model import Outcome
from corotui.rollout.status import RolloutStatus
from corotui.ssh.fanout import Shells, StopRequest, run_to_safe_point
from corotui.ssh.lock import lock_nodes


async def execute_action(
    approved: Approved[ActionPlan],
    shells: Shells,
    directory: Directory,
    report: EventSink = ignore_event,
    *,
    plan_again: Callable[[], Awaitable[ActionPlan]],
    stop: StopRequest,
) -> Outcome:
    """Run an approved plan. Unreachable nodes are not locked; the planner has made sure that they are not members.

    Raises PlanChangedError if the plan is out of date, and LockedError if another corotui holds a lock.
    """
    plan = approved.plan
    if not plan.steps:
        await verify(approved, plan_again)
        return Outcome(RolloutStatus.NOTHING, f"{plan.result} Nothing was changed.")
    with directory.lock(plan.request.command, report) as held, Journal(directory) as journal:
        interrupted = journal.unfinished_run()
        if not (isinstance(plan.request, CleanupRequest) and interrupted is not None and interrupted.allows_cleanup):
            raise_if_interrupted(journal, is_repair=True)
        async with lock_nodes(shells.for_nodes(shells.ok), held.holder, held.show_step):
            await verify(approved, plan_again)
            run_id = journal.begin(plan.title, record_to_json(plan, held.holder.operator))
            return await run_to_end(plan, JournaledRun(shells, journal, run_id, report), stop)


async def run_to_end(
    plan: ActionPlan,
    steps: JournaledRun,
    stop: StopRequest,
    success: RunState = RunState.DONE,
    *,
    is_recovery: bool = False,
) -> Outcome:
    """Run a plan as the whole of a run in the journal, and record its end. The run stays open if work is left."""
    run = ActionRun(plan, steps, stop)
    with steps.journal.left_open_on_error(steps.run_id):
        outcome = await run_to_safe_point(run.run(), stop.request)
    if run.needs_recovery or (is_recovery and not run.has_changed):
        state = RunState.OPEN
    elif outcome.status is RolloutStatus.DONE:
        state = success
    elif run.has_changed and outcome.status is not RolloutStatus.UNDONE:
        state = RunState.FAILED
    else:
        state = RunState.UNDONE
    steps.journal.end(steps.run_id, state)
    return outcome
