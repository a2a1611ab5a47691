"""Runs an approved change to fencing under the locks, and records it in the journal."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from corotui.cluster.events import EventSink, ProgressState, StepChanged
from corotui.directory.directory import Directory
from corotui.errors import CorotuiError, WorkError
from corotui.fencing.metadata import fetch_metadata
from corotui.rollout.approval import Approved, verify
from corotui.rollout.execute.run import JournaledRun
from corotui.rollout.execute.transaction import raise_if_interrupted
from corotui.rollout.fencing.model import INSTALL, FencingPlan
from corotui.rollout.fencing.record import fencing_record_json
from corotui.rollout.fencing.requests import InstallAgentRequest
from corotui.rollout.fencing.run import FencingRun
from corotui.rollout.history.journal import Journal
from corotui.rollout.model import Outcome
from corotui.rollout.status import RolloutStatus
from corotui.ssh.fanout import Shells, StopRequest, on_each, run_to_safe_point
from corotui.ssh.lock import lock_nodes

_INSTALL_LIMIT = 1800.0  # seconds; allows for a slow connection


async def execute_fencing(
    approved: Approved[FencingPlan],
    shells: Shells,
    directory: Directory,
    report: EventSink,
    *,
    plan_again: Callable[[], Awaitable[FencingPlan]],
    stop: StopRequest,
) -> Outcome:
    """Run an approved plan. Raises PlanChangedError if it is out of date, and LockedError if a lock is held."""
    plan = approved.plan
    if not plan.step_names:
        return Outcome(RolloutStatus.NOTHING, f"{plan.result} Nothing was changed.")
    with directory.lock("fencing", report) as held, Journal(directory) as journal:
        raise_if_interrupted(journal)
        async with lock_nodes(shells.for_nodes(shells.ok), held.holder, held.show_step):
            await verify(approved, plan_again)
            if isinstance(plan.request, InstallAgentRequest):  # it can simply be repeated, so it needs no journal
                return await run_to_safe_point(_install(plan, plan.request.agent, shells, report), stop.request)
            run_id = journal.begin(plan.title, fencing_record_json(plan, held.holder.operator))
            run = FencingRun(plan, JournaledRun(shells, journal, run_id, report), stop)
            with journal.left_open_on_error(run_id):
                outcome = await run_to_safe_point(run.run(), stop.request)
            journal.end(run_id, run.ends_as)
            return outcome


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
