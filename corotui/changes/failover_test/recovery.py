"""Ends a failover test that was interrupted: removes its fault, and brings the nodes back. It runs no further case."""

import time
from collections.abc import Collection
from dataclasses import replace
from functools import partial
from pathlib import Path

from corotui.changes.config.plan.rejoin import predict_rejoin, unknown_rejoin
from corotui.changes.failover_test.logged import add_log_evidence
from corotui.changes.failover_test.model import CasePlan, CaseStep, FailoverCase
from corotui.changes.failover_test.observer import in_background
from corotui.changes.failover_test.record import FailoverRecord
from corotui.changes.failover_test.restoration import Restoration, StandbyKeptError
from corotui.changes.failover_test.run import FailoverRun
from corotui.changes.failover_test.text import describe_places
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.engine.approve.recovery_plan import RecoveryAction, RecoveryPlan
from corotui.engine.cycle.moves import SimulatedCycles, simulate_cycles
from corotui.engine.kind import CheckedRecord, Interrupted
from corotui.engine.observe.check_log import with_check_failures
from corotui.engine.observe.deviation_text import describe_downtime, describe_unobserved
from corotui.engine.observe.hanging_writes import WriteObserver
from corotui.engine.observe.outages import Availability, ServiceObserver
from corotui.engine.predict.assumptions import Assumptions
from corotui.engine.predict.data import data_impacts
from corotui.engine.predict.impact import Impact, ServiceEffect, ServiceImpact, worst_impacts
from corotui.engine.predict.resets import stack_of
from corotui.engine.predict.settings import settings_predictor
from corotui.engine.predict.situation import Situation
from corotui.engine.record.takeover import report_after_takeover
from corotui.errors import WorkError
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.pacemaker.simulation import simulate


async def plan_test_recovery(
    test: Interrupted[FailoverRecord], situation: Situation | None, shells: Shells, *, undo: bool
) -> RecoveryPlan:
    """Return the plan that ends the test. `situation` is None if it could not be read. Changes nothing."""
    current = test.record.current
    if current is None:
        steps = ("No fault is in effect. Close the test; no node is changed.",)
        return RecoveryPlan(RecoveryAction.CLEAN_UP, test.run_id, test.title, undo, sentences=steps)
    case = current.plan
    impact = await _predict(test.record, situation, shells)
    if situation is not None and (simulated := await _simulate_return(test.record, case, situation, shells)):
        case = replace(case, returning=simulated.cycles[0].returning)
        if returned := simulated.simulations[1:]:
            impact = replace(impact, data=(*impact.data, *data_impacts(returned, {})))
    returning = [
        ServiceImpact(move.service, ServiceEffect.SWITCHES_OVER, sources=move.sources) for move in case.returning
    ]
    impact = replace(impact, services=worst_impacts([*impact.services, *returning]))
    sentences = [f"Remove the fault of the case {case.title}, if it has not ended yet."]
    if impact.started:
        sentences.append(f"Wait for {format_list(impact.started, most=MAX_NAMES)}, and start the stack there.")
    sentences += [f"After that, {clause}." for clause in describe_places(case.returning, "will be")]
    sentences.append("No further case is run.")
    interrupted = {item.service for item in impact.services if item.interruption_count}
    interrupted -= {move.service for move in case.moves}
    # A node that is rebooting can join while the recovery is approved. `verify` still reports any new refusal.
    observed = {"the impact": (impact.resets, interrupted)}
    status = None if situation is None else stack_of(situation.inputs.snapshots).status
    return RecoveryPlan(
        RecoveryAction.ROLL_BACK,
        test.run_id,
        test.title,
        undo,
        impact,
        observed=observed,
        sentences=tuple(sentences),
        assumed=Assumptions(pacemaker=status),
    )


async def _simulate_return(
    record: FailoverRecord, case: CasePlan, situation: Situation, shells: Shells
) -> SimulatedCycles | None:
    """Simulate the end of a switchover's standby for the present state. Return None if that is not possible."""
    status = stack_of(situation.inputs.snapshots).status
    source = settings_predictor(situation).source
    if case.case is not FailoverCase.SWITCHOVER or status is None or source is None:
        return None
    cycle = next(cycle for cycle in record.cycles if cycle.node == case.target)
    if not any(node.standby for node in status.nodes if node.name == case.pacemaker_name):
        return SimulatedCycles((replace(cycle, returning=()),))
    shell = shells.shell(source)
    try:
        return await simulate_cycles([cycle], status, await fetch_cib(shell), partial(simulate, shell))
    except WorkError:
        return None  # the test's own prediction stands in, and the guard checks the step again


async def _predict(record: FailoverRecord, situation: Situation | None, shells: Shells) -> Impact:
    nodes = record.expected_ring.nodes
    if situation is None:
        return unknown_rejoin(nodes)
    with_pacemaker = [cycle.node for cycle in record.cycles if cycle.runs_pacemaker]
    # The stack starts on the nodes that respond, whether the others return or not.
    impact = await predict_rejoin(situation, shells, situation.inputs.names, with_pacemaker)
    if not impact.resets and len(situation.inputs.names) < len(nodes):
        impact = await predict_rejoin(situation, shells, nodes, with_pacemaker)
    return replace(impact, started=tuple(node for node in nodes if node not in situation.current.members))


async def restore_nodes(test: FailoverRun, recovery: RecoveryPlan) -> None:
    """Remove the fault of the interrupted case, and bring the nodes back with the approved impact."""
    current = test.record.current
    if current is None:
        await add_log_evidence(test)
        return
    assumed = replace(recovery.assumed, resets=frozenset(current.plan.nodes if current.plan.fencing else ()))
    observer = ServiceObserver(assumed, (), time.time(), Availability.of(current.outages))
    resets = [reset.node for reset in recovery.impact.resets]
    writes = WriteObserver(current.began, current.writes)
    restoration = Restoration(test.record, current.plan, test.context, resets=resets, observer=observer, writes=writes)
    try:
        async with in_background(restoration.run.supervisor.follow_writes()):
            await _restore(test, restoration)
        await restoration.run.supervisor.see_last_writes()
    except StandbyKeptError:
        test.update(keeps_standby=True)
        raise
    finally:
        outages = with_check_failures(observer.availability.outages, test.context.clients.log.since(current.began))
        result = replace(current, outages=outages, writes=writes.log)
        test.update(results=(*test.record.results[:-1], result))
        new = [outage for outage in outages if outage not in current.outages]
        for sentence in (*describe_downtime(new), *describe_unobserved(observer.unobserved(time.time()))):
            test.note(sentence, is_warning=True)
    await add_log_evidence(test)


async def _restore(test: FailoverRun, restoration: Restoration) -> None:
    run = restoration.run
    async with run.step(CaseStep.RESTORE, "") as step:
        await restoration.wait_for_pacemaker()
        await restoration.bring_back()
        step.detail = "the stack runs on all nodes"
    test.update(is_open=False)
    async with run.step(CaseStep.VERIFY, "") as step:
        await restoration.wait_until_healthy()
        await restoration.wait_for_clients()
        step.detail = "the cluster is healthy"


def check_test_takeover(record: FailoverRecord, names: Collection[str], directory: Path) -> CheckedRecord:
    """Check a record from the nodes. Raises ValueError if it is not that of a test of these nodes."""
    planned = {cycle.node for cycle in record.cycles}
    if planned != set(names) or planned != set(record.expected_ring.nodes):
        raise ValueError("unknown node")
    if record.is_open and not record.results:
        raise ValueError("the current case is missing")
    for case in (*record.remaining, *(result.plan for result in record.results)):
        if not case.nodes or not planned.issuperset(case.nodes):
            raise ValueError("unknown node")
    report_path = report_after_takeover(record.report_path, directory, record.began)
    return CheckedRecord(replace(record, report_path=report_path).to_json())
