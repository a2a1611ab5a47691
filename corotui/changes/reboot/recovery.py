"""Continues or ends a reboot that was interrupted.

If a node is out of service or has only just returned, the approved plan continues, because Pacemaker cannot simulate
how that node's resources will come back. Otherwise the remaining nodes are planned again from the present state.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import replace
from pathlib import Path

from corotui.changes.config.plan.rejoin import predict_rejoin, predict_remaining_restarts
from corotui.changes.config.proxmox.guests import read_ha
from corotui.changes.reboot.model import RebootPlan
from corotui.changes.reboot.plan_text import describe_guest_moves, describe_moves, plan_sentences, quoted_command
from corotui.changes.reboot.planner import plan_reboot
from corotui.changes.reboot.record import NodeProgress, RebootRecord
from corotui.changes.reboot.refusals import refuse_impact, refuse_missing_successors, refuse_problems
from corotui.cluster.phrasing import format_list
from corotui.cluster.redaction import password_spans
from corotui.engine.approve.recovery_plan import RecoveryAction, RecoveryPlan
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.cycle.moves import moves_of
from corotui.engine.cycle.system import read_boot_state
from corotui.engine.kind import CheckedRecord, Interrupted
from corotui.engine.predict.data import readiness_impact
from corotui.engine.predict.impact import (
    Impact,
    Rollback,
    ServiceEffect,
    ServiceImpact,
    worst_impacts,
)
from corotui.engine.predict.resets import stack_of
from corotui.engine.predict.settings import settings_predictor
from corotui.engine.predict.situation import Situation
from corotui.engine.record.takeover import report_after_takeover
from corotui.engine.step_effect import observe_first
from corotui.errors import CorotuiError
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.health import HealthKind, HealthProblem, pacemaker_problems, ring_problems
from corotui.patterns import regex
from corotui.resets.consequences import ResetReason
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.scenario import Scenario

_FILE_NAME = regex(r"\w[\w:.@-]*", re.ASCII)
_END_INSTEAD = "To end the reboot instead, run `corotui recover --undo`."
_AVOID_FENCING = (
    "To start all nodes together instead, run `corotui recover --forget`. Follow its steps, but run `corotui start` "
    "without a node."
)


async def plan_reboot_recovery(
    reboot: Interrupted[RebootRecord], situation: Situation, shells: Shells, expected: ExpectedRing, *, undo: bool
) -> RecoveryPlan:
    """Return the plan that continues the reboot or, with `undo`, brings its node back and ends it. Changes nothing."""
    record = reboot.record
    is_takeover = not reboot.run_id
    returned = await _find_returned(record, situation, shells, undo=undo)
    if returned:
        record = record.with_returned(returned)
    if record.current is None and record.settling is None and record.remaining and not undo:
        names = [cycle.node for cycle in record.remaining]
        accepted = () if is_takeover else record.tolerated
        plan = await plan_reboot(record.request, names, situation, shells, expected, accepted)
    elif not undo and (absent := _absent_peers(record, situation, expected)):
        plan = RebootPlan(record.request, failed_checks=tuple(refuse_problems(absent)))
    else:
        plan = await _plan_rest(record, situation, shells, expected, undo=undo)
        if is_takeover and not undo:
            faults = [problem for problem in record.tolerated if problem.kind is not HealthKind.DEVICE_FAILED]
            plan = replace(plan, failed_checks=(*plan.failed_checks, *refuse_problems(faults)))
    finished = [progress.node for progress in record.nodes if progress.is_finished]
    done = (f"It has finished {format_list(finished, most=8)}.",) if finished else ()
    return RecoveryPlan(
        RecoveryAction.ROLL_BACK if undo else RecoveryAction.FINISH,
        reboot.run_id,
        reboot.title,
        undo,
        plan.impact,
        observed=plan.fingerprint,
        failed_checks=tuple(
            replace(check, next_step=f"{check.next_step} {_END_INSTEAD}".lstrip()) for check in plan.failed_checks
        ),
        rest=replace(plan, returned=returned),
        sentences=(*done, *plan.summary, *plan.warnings),
    )


def _absent_peers(record: RebootRecord, situation: Situation, expected: ExpectedRing) -> list[HealthProblem]:
    """Return a problem for each node that is missing from the membership, if the current node has yet to leave it."""
    current = record.current
    if current is None or current.node not in situation.inputs.in_ring:
        return []
    if current.rebooted_from or current.after is not None:
        return []
    problems = ring_problems(situation.current, expected)
    return [problem for problem in problems if problem.kind is HealthKind.MEMBERSHIP and problem.node]


async def _find_returned(record: RebootRecord, situation: Situation, shells: Shells, *, undo: bool) -> str:
    """Return the current node if it can run services although its reboot is still to come, or "".

    The journal has the standby before Pacemaker has it, and an operator may end it.
    """
    current = record.current
    if current is None or current.node not in situation.inputs.in_ring:
        return ""
    if undo and current.is_held:
        return ""  # the rollback has yet to remove the hold
    stack = stack_of(situation.inputs.snapshots)
    name = stack.of(current.node).pacemaker_name
    members = stack.status.members if stack.status else ()
    is_in_service = any(node.name == name and not node.standby and not node.shutting_down for node in members)
    return current.node if is_in_service and await _will_leave(current, shells, undo=False) else ""


async def _plan_rest(
    record: RebootRecord, situation: Situation, shells: Shells, expected: ExpectedRing, *, undo: bool
) -> RebootPlan:
    """Return the rest of the approved plan."""
    current = record.current
    cycles = list(record.remaining)
    out = () if current is None else (current.node,)
    if undo:
        del cycles[len(out) :]
    predictor = settings_predictor(situation)
    checks = list(refuse_missing_successors(cycles[len(out) :]))
    started: tuple[str, ...] = ()
    restarted = tuple(cycle.node for cycle in cycles[len(out) :])
    shown = list(cycles)
    if current is not None:
        cycle = await _with_return(cycles[0], current, situation, shells)
        cycles[0] = cycle
        shown[0] = replace(cycle, guests=await _guests_left(cycle, current, shells))
        if current.node not in situation.current.members:
            started = out
        elif await _will_leave(current, shells, undo=undo):
            restarted = (*out, *restarted)
    names = tuple(cycle.node for cycle in cycles)
    stays = set(out).isdisjoint((*started, *restarted))
    impact = predict_remaining_restarts(situation, started, restarted, Rollback.NONE if undo else Rollback.STOP)
    impact = replace(impact, services=tuple(_service_impacts(cycles, out)))
    if restarted or any(cycle.returning for cycle in cycles):
        commands = predictor.context.ready_commands
        impact = replace(impact, data=tuple(readiness_impact(name, line) for name, line in commands.items()))
    checks += refuse_impact(impact)
    if current is not None:
        impact = await _with_rejoin(impact, cycles[0], current, situation, shells)
    outages = [] if undo else _new_outages(record, situation)
    checks += refuse_problems(outages)
    assumed = predictor.assumptions(impact)
    known = {cycle.node: cycle.pacemaker_name for cycle in record.cycles if cycle.pacemaker_name}
    members = tuple(dict.fromkeys((*assumed.members, *names)))
    # Without a simulation, any resource may stop. Failures still count, and the waits find a service that stays down.
    resources = assumed.pacemaker.service_resources if assumed.pacemaker else ()
    assumed = replace(assumed, interrupted=frozenset(resource.name for resource in resources))
    return RebootPlan(
        record.request,
        tuple(cycles),
        tuple(_describe_rest(record, shown, stays=stays, undo=undo)),
        warnings=tuple(_warnings(impact, situation)),
        failed_checks=tuple(checks),
        impact=impact,
        tolerated=(*record.tolerated, *outages),
        reachable=situation.inputs.names,
        assumed=replace(assumed, members=members, pacemaker_names={**known, **assumed.pacemaker_names}),
        expected_ring=expected,
    )


def _warnings(impact: Impact, situation: Situation) -> Iterator[str]:
    if any(item.reason is ResetReason.STARTUP_FENCING for item in impact.resets):
        yield _AVOID_FENCING
    status = stack_of(situation.inputs.snapshots).status
    for service in status.services if status else ():
        if service.main.promoted and len(service.main.working) == 1:
            yield f"{service.name} has no standby now. If its replication is synchronous, writes may be waiting."


def _new_outages(record: RebootRecord, situation: Situation) -> list[HealthProblem]:
    """Return the unapproved outages that would last through the command and the reboot of a stopped node."""
    current = record.current
    stack = stack_of(situation.inputs.snapshots)
    if current is None or not current.is_stopped or current.rebooted_from or current.after is not None:
        return []  # the drain checks the services, or the reboot has already begun
    if stack.status is None or stack.cib is None:
        return []
    planned = {move.service for move in record.remaining[0].leaving if not move.targets}
    outages = []
    for problem in pacemaker_problems(stack.status):
        is_approved = problem.subject in planned or problem in record.tolerated
        if problem.kind is HealthKind.SERVICE_DOWN and not is_approved:
            outages.append(problem)
    return outages


async def _with_rejoin(
    impact: Impact, cycle: NodeCycle, progress: NodeProgress, situation: Situation, shells: Shells
) -> Impact:
    """Return the impact with the interruptions, resets and risks of the current node's return."""
    is_only_released = impact.rollback is Rollback.NONE and not progress.is_stopped
    names = () if is_only_released else (cycle.node,)
    start = await predict_rejoin(situation, shells, names, names if cycle.runs_pacemaker else ())
    # Services move to the node as soon as it joins, if someone has ended its standby.
    moved = [item for item in start.services if item.effect in (ServiceEffect.SWITCHES_OVER, ServiceEffect.INTERRUPTED)]
    if moved:
        impact = replace(impact, services=worst_impacts([*impact.services, *moved]), actions=start.actions)
    return replace(
        impact,
        quorum=start.quorum,
        layers=start.layers,
        resets=tuple(dict.fromkeys((*start.resets, *impact.resets))),
        risks=tuple(dict.fromkeys((*start.risks, *impact.risks))),
    )


async def _with_return(cycle: NodeCycle, progress: NodeProgress, situation: Situation, shells: Shells) -> NodeCycle:
    """Return the current node's cycle with its remaining interruptions.

    The end of the standby is simulated only after the node's return. Directly after a switchover, the former primary
    still has the highest score, so the simulation would announce a second switchover.
    """
    status = stack_of(situation.inputs.snapshots).status
    members = status.members if status else ()
    has_left = progress.is_stopped and cycle.node not in situation.inputs.in_ring
    if has_left or any(node.name == cycle.pacemaker_name and node.standby for node in members):
        # The services without a successor are still down, which the waits must know.
        cycle = replace(cycle, leaving=tuple(move for move in cycle.leaving if not move.targets))
    if progress.after is None or progress.is_stopped or not cycle.pacemaker_name or cycle.keeps_standby:
        return cycle
    now = await observe_first(shells, situation.inputs.in_ring, Scenario(ends_standby=(cycle.pacemaker_name,)))
    if now is None or now.is_busy:
        return cycle
    return replace(cycle, returning=moves_of(now.simulation) or cycle.returning)


async def _guests_left(cycle: NodeCycle, progress: NodeProgress, shells: Shells) -> tuple[str, ...]:
    """Return the guests that still have to leave the current node. If that is unknown, return the planned ones."""
    if progress.is_stopped or progress.after is not None or not cycle.guests:
        return ()
    try:
        return (await read_ha(shells.shell(cycle.node))).local
    except CorotuiError:
        return cycle.guests


async def _will_leave(progress: NodeProgress, shells: Shells, *, undo: bool) -> bool:
    """True if the current node, which is a member, may still leave the cluster for its reboot."""
    if progress.after is not None:
        return False
    if not progress.rebooted_from:
        return not undo
    try:
        state = await read_boot_state(shells.shell(progress.node))
    except CorotuiError:
        return True
    return state.boot_id == progress.rebooted_from


def _service_impacts(cycles: list[NodeCycle], out: Collection[str]) -> Iterator[ServiceImpact]:
    """Yield the outcome of the approved plan for each service that it still harms."""
    moves = [move for cycle in cycles for move in (*cycle.leaving, *cycle.returning)]
    # These outages have begun, so they need no further approval.
    begun = [move for cycle in cycles if cycle.node in out for move in cycle.leaving if not move.targets]
    waits = Counter(name for cycle in cycles if cycle.node not in out for name in cycle.waiting_writes)
    for name in dict.fromkeys((*(move.service for move in moves), *waits)):
        own = [move for move in moves if move.service == name]
        impact = ServiceImpact(name, ServiceEffect.KEEPS_RUNNING, writes_wait=name in waits, stops=waits[name])
        if own:
            effect = ServiceEffect.SWITCHES_OVER if all(move.targets for move in own) else ServiceEffect.INTERRUPTED
            count = sum(move not in begun for move in own)
            impact = replace(impact, effect=effect, interruptions=count, sources=own[0].sources)
        yield impact


def _describe_rest(record: RebootRecord, cycles: list[NodeCycle], *, stays: bool, undo: bool) -> Iterator[str]:
    current = record.current
    if current is None:
        yield "End the reboot. No node is changed." if undo else "Wait until the cluster is healthy."
        if cycles:
            yield from plan_sentences(record.request, cycles, ())
        return
    steps = format_list(list(_remaining_steps(record, current, cycles[0], stays=stays, undo=undo)))
    if undo:
        yield f"{current.node} is out of service. What is left: {steps}."
        yield "Then end the reboot. Nothing that the command has installed is removed."
        return
    if len(cycles) > 1:
        yield from plan_sentences(record.request, cycles, ())
    yield f"The remaining steps for {current.node} are: {steps}."


def _remaining_steps(
    record: RebootRecord, current: NodeProgress, cycle: NodeCycle, *, stays: bool, undo: bool
) -> Iterator[str]:
    request = record.request
    if current.after is None and current.rebooted_from:
        if not stays:
            yield "wait until it has rebooted"
    elif current.after is None and not undo:
        if cycle.leaving:
            yield describe_moves(cycle.leaving)
        if cycle.guests:
            yield describe_guest_moves(cycle.guests)
        if not current.is_stopped and not cycle.is_proxmox:
            yield "stop the stack"
        if request.command and not current.has_run_command:
            again = " again" if current.exit_code else ", or wait for it if it is running"
            yield f"run {quoted_command(request.command)}{again}"
        yield "reboot if that is needed" if request.if_needed and request.command else "reboot"
    elif current.after is None and current.files and not current.has_run_command and current.exit_code is None:
        yield "wait for the command if it is still running"
    yield "check that it can run services" if stays else "bring it back into the cluster"
    if cycle.ha_name and current.is_drained:
        yield "end its maintenance mode, so that HA can move its guests back"
    if cycle.returning:
        yield describe_moves(cycle.returning)


def check_reboot_takeover(record: RebootRecord, names: Collection[str], directory: Path) -> CheckedRecord:
    """Check a record from the nodes. Raises ValueError if it is not that of a reboot of these nodes."""
    planned = [cycle.node for cycle in record.cycles]
    if not {*planned, *record.request.nodes, *(progress.node for progress in record.nodes)} <= set(names):
        raise ValueError("unknown node")
    if record.current is not None and [cycle.node for cycle in record.remaining[:1]] != [record.current.node]:
        raise ValueError("the node that is out of service is not the next one")
    for name in (record.job, *(unit for cycle in record.cycles for unit in cycle.held_units)):
        if not _FILE_NAME.fullmatch(name):
            raise ValueError("invalid file name")
    request = record.request
    commands = tuple(filter(None, (request.command, request.check)))
    if any(password_spans(line) for line in commands):  # redaction would hide a part of it from the operator
        raise ValueError("such a command is never stored on the nodes")
    request = replace(request, report_path=report_after_takeover(request.report_path, directory, record.began))
    record = replace(record, request=request)
    return CheckedRecord(record.to_json(), commands, request)
