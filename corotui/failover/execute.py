"""Runs an approved failover test under the locks, one case at a time, and records it in the journal."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass

from corotui.cluster.events import EventSink
from corotui.directory.directory import Directory
from corotui.directory.files import LocalWriteError
from corotui.errors import CorotuiError, RefusedError, WorkError
from corotui.failover.case_run import CaseRun
from corotui.failover.logged import add_log_evidence
from corotui.failover.model import CaseChoice, FailoverPlan
from corotui.failover.probe import Prober, name_probe
from corotui.failover.record import FailoverRecord
from corotui.failover.refusals import find_excess
from corotui.failover.report_file import with_report
from corotui.failover.result import describe_end
from corotui.failover.run import FailoverRun
from corotui.failover.text import describe_fault, describe_result
from corotui.rollout.approval import Approved, verify
from corotui.rollout.cycle.run import CycleContext, NodeAccess
from corotui.rollout.cycle.system import STACK_PACKAGES, read_boot_state, read_packages
from corotui.rollout.execute.run import JournaledRun
from corotui.rollout.execute.transaction import raise_if_interrupted
from corotui.rollout.execute.waits import HaltedError
from corotui.rollout.history.journal import Journal, RunState
from corotui.rollout.model import Outcome
from corotui.ssh.fanout import StopRequest, on_nodes, run_to_safe_point
from corotui.ssh.lock import lock_nodes
from corotui.ssh.shell import Shell

_PACKAGES = (*STACK_PACKAGES, "fence-agents", "fence-agents-common")

Planner = Callable[[Sequence[CaseChoice]], Awaitable[FailoverPlan]]
"""Plans the approved request again, or only the next of the given cases."""


@dataclass(frozen=True, slots=True)
class FailoverContext:
    """Where a failover test runs, and how it reports and stops."""

    directory: Directory
    access: NodeAccess
    report: EventSink
    stop: StopRequest
    on_record: Callable[[FailoverRecord], None]


async def execute_failover(approved: Approved[FailoverPlan], context: FailoverContext, plan_again: Planner) -> Outcome:
    """Run an approved plan.

    Raises PlanChangedError if the plan is out of date, LockedError if another corotui holds a lock, and RefusedError if
    the check before the first case fails.
    """
    plan = approved.plan
    request = plan.request
    directory = context.directory
    shells = context.access.shells
    assert plan.expected_ring is not None
    with directory.lock("failover test", context.report) as held, Journal(directory) as journal:
        raise_if_interrupted(journal)
        async with lock_nodes(shells, held.holder, held.show_step) as lock:
            await verify(approved, lambda: plan_again(()))
            record = FailoverRecord(
                directory.read_cluster().name,
                held.holder.operator,
                time.time(),
                plan.cycles,
                plan.expected_ring,
                plan.cases,
                plan.skipped,
                probe="" if request.probe is None else name_probe(request.probe),
                boot_timeout=request.boot_timeout,
                check_timeout=request.check_timeout,
                report_path=request.report_path,
                versions=(await on_nodes(shells, _read_versions)).ok,
            )
            run_id = journal.begin(plan.title, record.to_json())
            steps = JournaledRun(shells, journal, run_id, context.report)
            test = FailoverRun(record, CycleContext(steps, context.access, lock, context.stop), context.on_record)
            context.on_record(record)
            return await run_to_end(test, _run_cases(test, approved, plan_again))


async def _read_versions(shell: Shell) -> dict[str, str]:
    packages = await read_packages(shell)
    kernel = (await read_boot_state(shell)).kernel
    return {"kernel": kernel, **{name: packages[name] for name in _PACKAGES if name in packages}}


async def run_to_end(test: FailoverRun, work: Awaitable[None]) -> Outcome:
    """Await the work of a test or of its recovery, and close the run unless a fault or a missing node is left."""
    steps = test.context.steps
    failure = None
    with steps.journal.left_open_on_error(steps.run_id):
        try:
            await run_to_safe_point(work, test.context.stop.request)
        except LocalWriteError:
            raise
        except CorotuiError as error:
            failure = error
            place = f"{error.node}: " if error.node else ""
            test.update(stop=f"{place}{error.what.rstrip('.')}.")
    record = test.record
    outcome = describe_end(record, is_interrupted=isinstance(failure, HaltedError) or test.context.stop.requested)
    outcome = with_report(outcome, record, steps.report)
    if record.is_open:
        steps.journal.end(steps.run_id, RunState.OPEN)
    elif not record.results:
        steps.journal.end(steps.run_id, RunState.UNDONE)
        if failure is not None and not isinstance(failure, HaltedError):
            raise RefusedError(record.stop, next_step=failure.next_step, codes=("check-failed",))
    else:
        steps.journal.end(steps.run_id, RunState.FAILED if outcome.has_failed else RunState.DONE)
    return outcome


async def _run_cases(test: FailoverRun, approved: Approved[FailoverPlan], plan_again: Planner) -> None:
    probe = approved.plan.request.probe
    total = len(test.record.remaining)
    while test.record.remaining and not test.context.stop.requested:
        prober = None if probe is None else Prober(probe)
        async with AsyncExitStack() as stack:
            plan = await _plan_next(test, approved, plan_again)
            number = len(test.record.results) + 1
            test.note(f"Case {number} of {total}, {plan.cases[0].case}: {describe_fault(plan.cases[0])}.")
            if prober is not None:
                await stack.enter_async_context(prober.running())
            case = CaseRun(test, plan, prober)
            await case.check()
            await case.run()
        await add_log_evidence(test)
        result = test.record.results[-1]
        text = f"Result of {result.plan.title}: {describe_result(result)}."
        test.note(text, is_warning=bool(result.problems))
        if not result.verdict.has_passed:
            return


async def _plan_next(test: FailoverRun, approved: Approved[FailoverPlan], plan_again: Planner) -> FailoverPlan:
    """Predict the next case for the present state. Raises WorkError if the operator has not approved that outcome."""
    if not test.record.results and len(approved.plan.cases) == 1 and not approved.prompted:
        return approved.plan
    plan = await plan_again([case.choice for case in test.record.remaining])
    if excess := find_excess(plan, approved.plan, approved.overrides):
        raise WorkError(f"The case {test.record.remaining[0].case} was not run. {excess}", changed="")
    return plan
