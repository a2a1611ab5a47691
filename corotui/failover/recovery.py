"""Ends a failover test that was interrupted: removes its fault, and brings the nodes back. It runs no further case."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from corotui.cluster.phrasing import format_list
from corotui.failover.execute import FailoverContext, run_to_end
from corotui.failover.logged import add_log_evidence
from corotui.failover.model import CaseStep
from corotui.failover.record import InterruptedTest, interrupted_test
from corotui.failover.restoration import Restoration
from corotui.failover.run import FailoverRun
from corotui.failover.text import describe_places
from corotui.rollout.approval import Approved
from corotui.rollout.execute.recovery_lock import lock_for_recovery
from corotui.rollout.execute.run import JournaledRun
from corotui.rollout.impact import Impact, QuorumEffect, QuorumImpact
from corotui.rollout.model import Outcome
from corotui.rollout.plan.recovery import RecoveryAction, RecoveryPlan
from corotui.rollout.reboot.cycle_run import CycleContext
from corotui.rollout.status import RolloutStatus

_MAX_NAMES = 8


def plan_test_recovery(test: InterruptedTest, members: Collection[str], *, undo: bool) -> RecoveryPlan:
    """Return the plan that ends the test. `members` are the nodes of the quorate partition. Pure."""
    current = test.record.current
    if current is None:
        steps = ("No fault is in effect. Close the test; no node is changed.",)
        return RecoveryPlan(RecoveryAction.CLEAN_UP, test.run_id, test.title, undo, failover_steps=steps)
    case = current.plan
    absent = tuple(node for node in test.record.expected_ring.nodes if node not in members)
    sentences = [f"Remove the fault of the case {case.title}, if it has not ended yet."]
    if absent:
        sentences.append(f"Wait for {format_list(absent, most=_MAX_NAMES)}, and start the stack there.")
    sentences += [f"After that, {clause}." for clause in describe_places(case.returning, "will be")]
    sentences.append("No further case is run.")
    impact = Impact(QuorumImpact(QuorumEffect.KEPT if members else QuorumEffect.REGAINED), started=absent)
    return RecoveryPlan(
        RecoveryAction.ROLL_BACK, test.run_id, test.title, undo, impact, failover_steps=tuple(sentences)
    )


async def recover_test(
    approved: Approved[RecoveryPlan], context: FailoverContext, reachable: Collection[str]
) -> Outcome:
    """Run an approved recovery. Raises PlanChangedError if the test has been ended since."""
    directory = context.directory
    access = context.access
    locks = lock_for_recovery(approved.plan.run_id, directory, access.shells, reachable, context.report)
    async with locks as (journal, lock):
        found = interrupted_test(directory)
        assert found is not None
        journal.resume(found.run_id)
        steps = JournaledRun(access.shells, journal, found.run_id, context.report)
        test = FailoverRun(found.record, CycleContext(steps, access, lock, context.stop), context.on_record)
        test.update(stop="")
        outcome = await run_to_end(test, _restore(test))
    if test.record.stop:
        return outcome
    # The exit code is that of the recovery, also if the case had failed.
    what = outcome.what if test.record.results else "The test had not changed anything."
    return replace(outcome, status=RolloutStatus.UNDONE, what=f"The failover test was ended. {what}")


async def _restore(test: FailoverRun) -> None:
    current = test.record.current
    if current is None:
        await add_log_evidence(test)
        return
    restoration = Restoration(test.record, current.plan, test.context)
    run = restoration.run
    async with run.step(CaseStep.RESTORE, "") as step:
        await restoration.wait_for_pacemaker()
        await restoration.bring_back()
        step.detail = "the stack runs on all nodes"
    test.update(is_open=False)
    async with run.step(CaseStep.VERIFY, "") as step:
        await restoration.wait_until_healthy()
        step.detail = "the cluster is healthy"
    await add_log_evidence(test)
