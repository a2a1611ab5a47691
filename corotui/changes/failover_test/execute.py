"""Runs an approved failover test, one case at a time, or ends an interrupted one."""

import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import replace

from corotui.changes.failover_test.case_run import CaseRun
from corotui.changes.failover_test.logged import add_log_evidence
from corotui.changes.failover_test.model import CaseChoice, FailoverPlan
from corotui.changes.failover_test.record import FailoverRecord, read_failover
from corotui.changes.failover_test.recovery import restore_nodes
from corotui.changes.failover_test.refusals import find_excess
from corotui.changes.failover_test.report import failover_report
from corotui.changes.failover_test.result import describe_end
from corotui.changes.failover_test.run import FailoverRun
from corotui.changes.failover_test.text import describe_fault, describe_result
from corotui.directory.files import LocalWriteError
from corotui.engine.approve.approval import Approved
from corotui.engine.approve.recovery_plan import RecoveryPlan
from corotui.engine.change import Ending, LockedChange, run_change
from corotui.engine.cycle.run import CycleContext, NodeAccess
from corotui.engine.cycle.system import STACK_PACKAGES, read_boot_state, read_packages
from corotui.engine.observe.probe import Prober
from corotui.engine.observe.waits import HaltedError
from corotui.engine.outcome import Outcome
from corotui.engine.record.journal import RunState
from corotui.engine.record.report_file import deliver_report
from corotui.engine.site import Site
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, RefusedError, WorkError
from corotui.monitor.services.client_probe import describe_probe
from corotui.ssh.fanout import on_nodes
from corotui.ssh.shell import Shell

_PACKAGES = (*STACK_PACKAGES, "fence-agents", "fence-agents-common")

Planner = Callable[[Sequence[CaseChoice]], Awaitable[FailoverPlan]]
"""Plans the approved request again, or only the next of the given cases."""


async def execute_failover(
    approved: Approved[FailoverPlan],
    site: Site,
    access: NodeAccess,
    on_record: Callable[[FailoverRecord], None],
    plan_again: Planner,
) -> Outcome:
    """Run an approved plan. Raises RefusedError if the check before the first case fails."""
    plan = approved.plan
    request = plan.request

    async def work(change: LockedChange) -> Ending:
        assert plan.expected_ring is not None
        resources = plan.assumed.pacemaker.resources if plan.assumed.pacemaker else ()
        record = FailoverRecord(
            site.directory.read_cluster().name,
            change.operator,
            time.time(),
            plan.cycles,
            plan.expected_ring,
            plan.cases,
            plan.skipped,
            probe=describe_probe(request.probe),
            boot_timeout=request.boot_timeout,
            check_timeout=request.check_timeout,
            report_path=request.report_path,
            ticket=request.ticket,
            recovery_target=request.recovery_target,
            versions=(await on_nodes(site.shells, _read_versions)).ok,
            has_primary=any(resource.promoted for resource in resources),
        )
        steps = await change.begin(plan.title, record.to_json())
        test = FailoverRun(record, CycleContext.of(change, steps, access), on_record)
        on_record(record)
        return await _run(test, _run_cases(test, approved, plan_again))

    return await run_change(approved, lambda: plan_again(()), site, work, reason="failover test")


async def resume_test(
    recovery: RecoveryPlan, access: NodeAccess, on_record: Callable[[FailoverRecord], None], change: LockedChange
) -> Ending:
    """End an interrupted test."""
    assert change.interrupted is not None
    record = read_failover(change.interrupted.plan)
    assert record is not None
    test = FailoverRun(record, CycleContext.of(change, await change.resume(), access), on_record)
    test.update(stop="", recovered_by=change.operator)
    ending = await _run(test, restore_nodes(test, recovery))
    outcome = ending.result
    if test.record.stop or not isinstance(outcome, Outcome):
        return ending
    # The exit code is that of the recovery, also if the case had failed.
    what = outcome.what if test.record.results else "The test had not changed anything."
    outcome = replace(outcome, status=RolloutStatus.UNDONE, what=f"The failover test was ended. {what}")
    return Ending(outcome, ending.state)


async def _read_versions(shell: Shell) -> dict[str, str]:
    packages = await read_packages(shell)
    kernel = (await read_boot_state(shell)).kernel
    return {"kernel": kernel, **{name: packages[name] for name in _PACKAGES if name in packages}}


async def _run(test: FailoverRun, work: Awaitable[None]) -> Ending:
    """Await the work of a test or of its recovery. The run stays open if a fault or a missing node is left."""
    failure = None
    try:
        await work
    except LocalWriteError:
        raise
    except CorotuiError as error:
        failure = error
        place = f"{error.node}: " if error.node else ""
        test.update(stop=f"{place}{error.what.rstrip('.')}.")
    record = test.record
    outcome = describe_end(record, is_interrupted=isinstance(failure, HaltedError) or test.context.stop.requested)
    outcome = test.context.clients.with_way_back(outcome)
    outcome = deliver_report(
        failover_report(record, outcome, time.time()), record.report_path, test.context.steps.report
    )
    if record.is_open:
        return Ending(outcome, RunState.OPEN)
    if record.results:
        return Ending(outcome, RunState.FAILED if outcome.has_failed else RunState.DONE)
    if failure is not None and not isinstance(failure, HaltedError):
        return Ending(RefusedError(record.stop, next_step=failure.next_step, codes=("check-failed",)), RunState.UNDONE)
    return Ending(outcome, RunState.UNDONE)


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
