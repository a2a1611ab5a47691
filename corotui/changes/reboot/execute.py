"""Runs an approved reboot or its recovery, one node at a time."""

import asyncio
import secrets
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace

from corotui.changes.reboot.checks import pass_check
from corotui.changes.reboot.cycle import NodeReboot
from corotui.changes.reboot.model import RebootPlan, RebootStep
from corotui.changes.reboot.record import RebootRecord, read_reboot
from corotui.changes.reboot.report import reboot_report
from corotui.changes.reboot.result import RebootEnd, describe_causes, describe_end
from corotui.changes.reboot.run import RebootRun
from corotui.cluster.events import EventSink
from corotui.cluster.phrasing import format_datetime, format_list
from corotui.directory.files import LocalWriteError
from corotui.directory.lock import LockHolder
from corotui.engine.approve.approval import Approved
from corotui.engine.approve.recovery_plan import RecoveryPlan
from corotui.engine.change import Ending, LockedChange, run_change
from corotui.engine.cycle import gates
from corotui.engine.cycle.run import CycleContext, NodeAccess, SurpriseError
from corotui.engine.observe.deviations import DeviationKind
from corotui.engine.observe.probe import probing
from corotui.engine.observe.waits import HaltedError
from corotui.engine.outcome import Outcome
from corotui.engine.record.journal import RunRecord, RunState
from corotui.engine.record.report_file import deliver_report
from corotui.engine.site import Site
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, RefusedError
from corotui.monitor.health import HealthKind, ring_problems
from corotui.monitor.services.client_probe import describe_probe

_LAST_QUERY_LIMIT = 15.0


async def execute_reboot(
    approved: Approved[RebootPlan], site: Site, access: NodeAccess, plan_again: Callable[[], Awaitable[RebootPlan]]
) -> Outcome:
    """Run an approved plan. Raises RefusedError if the first check fails."""
    plan = approved.plan
    cluster = site.directory.read_cluster().name
    if not plan.cycles:
        record = _new_record(plan, cluster, LockHolder.this_process(site.directory.path).operator)
        return _with_report(Outcome(RolloutStatus.NOTHING, "No node needs a reboot."), record, site.report)

    async def work(change: LockedChange) -> Ending:
        record = _new_record(plan, cluster, change.operator)
        if prober is not None:
            record = replace(record, probe=describe_probe(plan.request.probe), probed=prober.result())
        steps = await change.begin(plan.title, record.to_json())
        run = RebootRun(plan, record, CycleContext.of(change, steps, access))
        run.prober = prober
        change.clients.include(prober)
        return await _run(run)

    async with probing(plan.request.probe) as prober:
        return await run_change(approved, plan_again, site, work, reason="reboot")


async def resume_reboot(recovery: RecoveryPlan, access: NodeAccess, change: LockedChange) -> Ending:
    """Continue or end an interrupted reboot."""
    plan = recovery.rest
    assert isinstance(plan, RebootPlan)
    assert change.interrupted is not None
    record = replace(_resumed(change.interrupted, plan), recovered_by=change.operator)
    run = RebootRun(plan, record, CycleContext.of(change, await change.resume(), access))
    run.save()
    return await _run(run, is_undo=recovery.undo)


def _resumed(run: RunRecord, plan: RebootPlan) -> RebootRecord:
    """Return the record with the plan of a recovery. It keeps the other nodes, but not their interruptions."""
    record = read_reboot(run.plan)
    assert record is not None
    if plan.returned:
        record = record.with_returned(plan.returned)
    others = [cycle for cycle in record.cycles if cycle.node not in (*plan.names, *plan.skipped)]
    cycles = (*plan.cycles, *(replace(cycle, leaving=(), returning=()) for cycle in others))
    record = replace(with_plan(record, plan), cycles=cycles)
    if run.state is RunState.OPEN:  # the process has recorded why it ended
        return record
    stop = f"{format_datetime(time.time())}: `corotui recover` continued after corotui had ended unexpectedly."
    return replace(record, stops=(*record.stops, stop))


def _new_record(plan: RebootPlan, cluster: str, operator: str) -> RebootRecord:
    job = f"reboot-{time.strftime('%Y%m%d-%H%M%S')}-{secrets.token_hex(2)}"
    return with_plan(RebootRecord(plan.request, job, cluster, operator, time.time(), ()), plan)


def with_plan(record: RebootRecord, plan: RebootPlan) -> RebootRecord:
    """Return the record with a newly approved plan."""
    moving = [move.service for cycle in plan.cycles for move in (*cycle.leaving, *cycle.returning)]
    return replace(
        record,
        cycles=plan.cycles,
        moving=tuple(dict.fromkeys((*record.moving, *moving))),
        tolerated=plan.tolerated,
        skipped=(*record.skipped, *plan.skipped),
    )


async def _run(run: RebootRun, *, is_undo: bool = False) -> Ending:
    """Run the remaining nodes, or with `is_undo` only bring the current node back. The run stays open after a stop."""
    end = await _supervised(run, is_undo)
    causes = " ".join(describe_causes(end)) if end.errors else ""
    if end.errors:
        # The record goes to the nodes and into the report, so it has no output of a check.
        plain = replace(end, deviations=tuple(replace(item, detail="") for item in end.deviations))
        sentences = (*describe_causes(plain), *run.supervisor.clients.describe_way_back())
        stop = f"{format_datetime(time.time())}: {' '.join(sentences)}"
        run.record = replace(run.record, stops=(*run.record.stops, stop))
    run.save()
    outcome = run.supervisor.complete(describe_end(replace(end, record=run.record)))
    if end.errors and not run.record.has_begun:
        state = RunState.UNDONE
        if outcome.status is RolloutStatus.FAILED and not is_undo:
            return Ending(RefusedError(causes, next_step=outcome.next_step, codes=("check-failed",)), state)
    elif end.errors:
        state = RunState.OPEN
    else:
        state = RunState.UNDONE if is_undo else RunState.DONE
    return Ending(_with_report(outcome, run.record, run.steps.report), state)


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
        if errors or is_undo or any(outage.until is None for outage in run.record.outages):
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
            await run.require_clients()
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
            await run.supervisor.check_clients()


def _with_report(outcome: Outcome, record: RebootRecord, report: EventSink) -> Outcome:
    return deliver_report(reboot_report(record, outcome, time.time()), record.request.report_path, report)
