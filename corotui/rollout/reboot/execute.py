"""Runs an approved reboot under the locks, one node at a time, and records it in the journal."""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from corotui.cluster.events import EventSink, Note
from corotui.cluster.phrasing import format_datetime, format_list
from corotui.directory.directory import Directory
from corotui.directory.files import LocalWriteError
from corotui.errors import CorotuiError, RefusedError
from corotui.rollout.approval import Approved, all_overrides, verify
from corotui.rollout.cycle import gates
from corotui.rollout.cycle.health import DEGRADED, HealthKind, ring_problems
from corotui.rollout.cycle.run import CycleContext, NodeAccess, SurpriseError
from corotui.rollout.deviations import DeviationKind
from corotui.rollout.execute.run import JournaledRun
from corotui.rollout.execute.transaction import raise_if_interrupted
from corotui.rollout.execute.waits import HaltedError
from corotui.rollout.history.journal import Journal, RunState
from corotui.rollout.model import Outcome
from corotui.rollout.overrides import Override
from corotui.rollout.reboot.checks import pass_check
from corotui.rollout.reboot.cycle import NodeReboot
from corotui.rollout.reboot.model import RebootPlan, RebootStep
from corotui.rollout.reboot.record import RebootRecord
from corotui.rollout.reboot.report import write_reboot_report
from corotui.rollout.reboot.result import RebootEnd, describe_causes, describe_end
from corotui.rollout.reboot.run import RebootRun
from corotui.rollout.status import RolloutStatus
from corotui.ssh.fanout import StopRequest, run_to_safe_point
from corotui.ssh.lock import lock_nodes
from corotui.stack.consequences import IMPACT_UNKNOWN

_LAST_QUERY_LIMIT = 15.0


@dataclass(frozen=True, slots=True)
class RebootContext:
    """Where a reboot runs, and how it reports and stops."""

    directory: Directory
    access: NodeAccess
    report: EventSink
    stop: StopRequest


async def execute_reboot(
    approved: Approved[RebootPlan], context: RebootContext, plan_again: Callable[[], Awaitable[RebootPlan]]
) -> Outcome:
    """Run an approved plan.

    Raises PlanChangedError if the plan is out of date, LockedError if another corotui holds a lock, and RefusedError if
    the first check fails.
    """
    plan = approved.plan
    directory = context.directory
    if not plan.cycles:
        record = _new_record(plan, directory.read_cluster().name, "")
        return _with_report(Outcome(RolloutStatus.NOTHING, "No node needs a reboot."), record, context.report)
    with directory.lock("reboot", context.report) as held, Journal(directory) as journal:
        raise_if_interrupted(journal)
        async with lock_nodes(context.access.shells, held.holder, held.show_step) as lock:
            await verify(approved, plan_again)
            record = _new_record(plan, directory.read_cluster().name, held.holder.operator)
            run_id = journal.begin(plan.title, record.to_json())
            steps = JournaledRun(context.access.shells, journal, run_id, context.report)
            return await run_to_end(RebootRun(plan, record, CycleContext(steps, context.access, lock, context.stop)))


def _new_record(plan: RebootPlan, cluster: str, operator: str) -> RebootRecord:
    job = f"reboot-{time.strftime('%Y%m%d-%H%M%S')}-{secrets.token_hex(2)}"
    return with_plan(RebootRecord(plan.request, job, cluster, operator, time.time(), ()), plan)


def with_plan(record: RebootRecord, plan: RebootPlan) -> RebootRecord:
    """Return the record with a newly approved plan. An accepted fault or unknown state covers no later one."""
    overrides = all_overrides(plan) | record.inherited
    moving = [move.service for cycle in plan.cycles for move in (*cycle.leaving, *cycle.returning)]
    return replace(
        record,
        cycles=plan.cycles,
        moving=tuple(dict.fromkeys((*record.moving, *moving))),
        tolerated=plan.tolerated,
        skipped=(*record.skipped, *plan.skipped),
        allows_moves=Override.PACEMAKER in overrides.checks,
        allowed_findings=tuple(sorted(overrides.findings - {DEGRADED, IMPACT_UNKNOWN})),
        made=(),
    )


async def run_to_end(run: RebootRun, *, is_undo: bool = False) -> Outcome:
    """Run the remaining nodes, or with `is_undo` only bring the current node back. The run stays open after a stop."""
    journal = run.steps.journal
    with journal.left_open_on_error(run.steps.run_id):
        end = await run_to_safe_point(_supervised(run, is_undo), run.stop.request)
        if end.errors:
            stop = f"{format_datetime(time.time())}: {' '.join(describe_causes(end))}"
            run.record = replace(run.record, stops=(*run.record.stops, stop))
        run.save()
    outcome = describe_end(end)
    if end.errors and not run.record.has_begun:
        journal.end(run.steps.run_id, RunState.UNDONE)
        if outcome.status is RolloutStatus.FAILED and not is_undo:
            raise RefusedError(" ".join(describe_causes(end)), next_step=outcome.next_step, codes=("check-failed",))
    elif end.errors:
        journal.end(run.steps.run_id, RunState.OPEN)
    else:
        journal.end(run.steps.run_id, RunState.UNDONE if is_undo else RunState.DONE)
    return _with_report(outcome, run.record, run.steps.report)


async def _supervised(run: RebootRun, is_undo: bool) -> RebootEnd:
    supervisor = run.supervisor
    errors: tuple[CorotuiError, ...] = ()
    async with supervisor.watching():
        try:
            await (_undo(run) if is_undo else _reboot_nodes(run))
        except LocalWriteError:
            raise
        except CorotuiError as error:
            surprise = error.__cause__
            errors = (surprise, error) if isinstance(surprise, SurpriseError) else (error,)
        # An outage may have begun or ended since an earlier process saw the services.
        if errors or is_undo or any(outage.until is None for outage in run.record.availability.outages):
            await _query_final_state(run)
    deviations = tuple(item for item in supervisor.deviations if item.kind is not DeviationKind.NODE_UNREACHABLE)
    state = None if supervisor.is_blind or supervisor.last is None else supervisor.last.state
    problems = [] if run.ring is None else ring_problems(run.ring, run.expected_ring)
    lasting = [problem for problem in problems if problem.kind in (HealthKind.LINK, HealthKind.VOTES)]
    return RebootEnd(run.record, errors, deviations, run.ring, state, is_undo, lasting)


async def _query_final_state(run: RebootRun) -> None:
    run.ring = None
    run.supervisor.is_blind = True
    with suppress(TimeoutError):
        async with asyncio.timeout(_LAST_QUERY_LIMIT):
            await asyncio.gather(run.query_ring(), run.query_services())


async def _reboot_nodes(run: RebootRun) -> None:
    previous = ""
    if (settling := run.record.settling) is not None:
        await NodeReboot(run, settling).settle()
    for cycle in run.record.remaining:
        if previous:
            await _pause(run, previous, cycle.node)
        await NodeReboot(run, cycle).run()
        previous = cycle.node
    if run.request.check or not previous:
        async with run.step(RebootStep.CHECK, "") as step:
            await gates.wait_until_healthy(run)
            await pass_check(run, "", may_wait=True)
            step.detail = "the cluster is healthy"


async def _pause(run: RebootRun, previous: str, node: str) -> None:
    """Raise HaltedError if the operator has interrupted the run, or does not want to continue."""
    run.raise_if_stopped()
    if not run.request.pause:
        return
    remaining = format_list([cycle.node for cycle in run.record.remaining], most=8)
    explanation = f"{previous} is back, and the cluster is healthy. Still to do: {remaining}."
    if not await run.access.confirm(f"Continue with {node}?", explanation):
        raise HaltedError(f"Paused before {node}", changed="")


async def _undo(run: RebootRun) -> None:
    current = run.record.current
    for cycle in run.record.cycles:
        if current is not None and cycle.node == current.node:
            await NodeReboot(run, cycle).undo()


def _with_report(outcome: Outcome, record: RebootRecord, report: EventSink) -> Outcome:
    """Write the report, if one was requested. A failure to write it does not change the result of the reboot."""
    path = record.request.report_path
    if path:
        try:
            write_reboot_report(Path(path), record, outcome)
        except CorotuiError as error:
            report(Note(text=f"The report was not written. {error.what}", is_warning=True))
        else:
            return replace(outcome, what=f"{outcome.what} The report is in {path}.")
    return outcome
