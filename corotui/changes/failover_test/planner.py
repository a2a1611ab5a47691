"""Plans a failover test for the present state of a cluster. Changes nothing."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from corotui.changes.failover_test import refusals
from corotui.changes.failover_test.cases import choose_cases, failure_key, next_choice, predict_case, target_of
from corotui.changes.failover_test.inputs import FailoverInputs
from corotui.changes.failover_test.model import CaseChoice, CasePlan, FailoverPlan, FailoverRequest
from corotui.changes.failover_test.power import refuse_power_problems
from corotui.changes.failover_test.text import plan_sentences
from corotui.engine.approve.refusal import Refusal
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.cycle.moves import SimulatedCycles, move_warnings, refuse_unmanaged, simulate_cycles
from corotui.engine.cycle.remote_nodes import describe_untested_remotes
from corotui.engine.predict.assumed import known_failures
from corotui.engine.predict.assumptions import Assumptions
from corotui.engine.predict.data import data_impacts, with_replicas_of
from corotui.engine.predict.impact import Impact, ServiceEffect, ServiceImpact
from corotui.engine.predict.prediction import failed_simulation, fault_impact, release_risks
from corotui.engine.predict.second_instances import refuse_enabled
from corotui.engine.predict.service_impacts import simulated_impacts
from corotui.engine.predict.stages import Stage
from corotui.engine.predict.takeovers import takeover_risks
from corotui.errors import WorkError
from corotui.resets.consequences import Reset, ResetReason, StackRisk
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.data_loss import DataImpact, crash_impacts, worst_data_impacts
from corotui.stack.pacemaker.placement import instance_node, leading_resource
from corotui.stack.pacemaker.services import is_connection
from corotui.stack.pacemaker.simulation import Simulation, simulate


async def plan_failover(
    request: FailoverRequest, inputs: FailoverInputs, shells: Shells, remaining: Sequence[CaseChoice] = ()
) -> FailoverPlan:
    """Return the plan for a request or for the next of its `remaining` cases. Raises the errors of `Shell.run`."""
    if final := tuple(refusals.refuse_cluster(inputs)):
        return FailoverPlan(request, failed_checks=final)
    choices, skipped = ([next_choice(remaining, inputs)], []) if remaining else choose_cases(request, inputs)
    if skipped and (request.cases or not choices):
        return FailoverPlan(request, failed_checks=tuple(refusals.refuse_skipped(skipped)))
    cycles = {name: _cycle(name, inputs) for name in inputs.expected.nodes}
    targets = [target_of(choice, inputs) for choice in choices]
    try:
        standbys = {}
        for name in dict.fromkeys(filter(None, targets)):
            standbys[name] = await _simulate_standby(cycles[name], inputs, shells)
    except WorkError as error:
        risk = failed_simulation(inputs.pacemaker_nodes[0], error)
        return FailoverPlan(request, failed_checks=(Refusal(risk.code, risk.message, next_step=risk.advice),))
    cases = []
    for choice, target in zip(choices, targets, strict=True):
        cases.append(predict_case(choice, inputs, standbys[target].cycles[0] if target else None))
    emptied = [simulated.cycles[0] for simulated in standbys.values()]
    checks = list(refusals.refuse_cases(cases, inputs))
    warnings = list(refusals.return_warnings(cases, inputs))
    if inputs.sample is not None:
        checks += refuse_unmanaged(emptied, inputs.sample.state)
        booting = {case.nodes[0]: case.pacemaker_name for case in cases if case.fencing is not None}
        checks += await refuse_enabled(inputs.sample.state, inputs.sample.cib.config, shells, booting)
        warnings += move_warnings(emptied, inputs.sample.state)
        if not request.nodes and (remote := inputs.sample.cib.config.remote_machines):
            warnings.append(describe_untested_remotes(remote))
    # A device that has failed no longer covers its node, and only a query shows why it has failed.
    may_run = all(check.override is not None for check in checks)
    if inputs.sample is not None and (may_run or refusals.has_failed_device(inputs)):
        names = {name: inputs.evidence.pacemaker_name(name) for name in inputs.pacemaker_nodes}
        checks = [*await refuse_power_problems(cases, names, inputs.sample, shells), *checks]
    impact = _impact(cases, inputs, standbys)
    if impact.risks and len(cases) > 1:
        warnings.append("After the first takeover, no further case can run until the former primary is a standby.")
    impact = replace(impact, risks=(*impact.risks, *release_risks(inputs.evidence.stack.status)))
    return FailoverPlan(
        request,
        tuple(cases),
        tuple(skipped),
        tuple(plan_sentences(request, cases, skipped)),
        tuple(warnings),
        tuple(checks),
        impact,
        tuple(cycles.values()),
        inputs.evidence.configuration,
        _assumptions(cases[0], inputs),
        inputs.expected,
    )


def _cycle(name: str, inputs: FailoverInputs) -> NodeCycle:
    stack = inputs.evidence.stack
    node = stack.of(name)
    return NodeCycle(
        name,
        runs_pacemaker=node.runs_pacemaker,
        pacemaker_name=node.pacemaker_name if node.runs_pacemaker and inputs.sample is not None else "",
        start_delay=max((sbd.start_delay for sbd in stack.sbd.values()), default=0),
        uses_dlm=stack.uses_dlm,
        starts_dlm=node.dlm is not None and node.dlm.is_service and node.dlm.is_running,
    )


async def _simulate_standby(cycle: NodeCycle, inputs: FailoverInputs, shells: Shells) -> SimulatedCycles:
    """Simulate a node's standby and its end. The end also shows what moves back when a fenced node returns."""
    sample = inputs.sample
    assert sample is not None
    run_scheduler = partial(simulate, shells.shell(sample.state.asked))
    return await simulate_cycles([cycle], sample.state, sample.cib, run_scheduler)


def _impact(cases: Sequence[CasePlan], inputs: FailoverInputs, standbys: dict[str, SimulatedCycles]) -> Impact:
    simulated: list[Simulation] = []
    data: list[DataImpact] = []
    waiting = {name for case in cases for name in case.waiting_writes}
    risks: list[StackRisk] = []
    for case in cases:
        key = failure_key(case, inputs)
        simulations = list(standbys[case.target].simulations) if case.target else []
        if key is not None and (failed := inputs.simulations.get(key)) is not None:
            simulations[:1] = [failed]
        simulated += simulations
        if simulations and inputs.sample is not None:
            known = with_replicas_of(inputs.sample.state, simulations)
            data += data_impacts(known, inputs.ready_commands)
            waiting |= {item.service for item in simulated_impacts([Stage()] * len(known), known) if item.writes_wait}
            risks += takeover_risks(inputs.sample.cib.config, simulations[:1])
    return replace(
        fault_impact(inputs.evidence.stack.layers, simulated, _resets(cases, inputs)),
        services=tuple(_service_impacts(cases, inputs, waiting)),
        has_exact_nodes=sum(bool(case.moves) for case in cases) < 2,
        data=worst_data_impacts([*_reset_primaries(cases, inputs), *data]),
        risks=tuple(dict.fromkeys(risks)),
    )


def _reset_primaries(cases: Sequence[CasePlan], inputs: FailoverInputs) -> Iterator[DataImpact]:
    """Yield what a reset of each primary that moves would lose. One case can move it to the target of the next."""
    if inputs.sample is None or not any(case.case.resets_node for case in cases):
        return
    state = inputs.sample.state
    resources = {service.name: leading_resource(service) for service in state.services}
    for case in cases:
        for move in case.moves:
            resource = resources.get(move.service)
            if resource is not None and resource.promoted:
                targets = [instance_node(resource, host, state) or host for host in move.targets]
                yield from crash_impacts(move.service, resource, targets)


def _resets(cases: Sequence[CasePlan], inputs: FailoverInputs) -> Iterator[Reset]:
    """Yield each node that may be fenced. Once services have moved, a case that follows them can hit any node."""
    nodes: list[str] = []
    have_moved = False
    for case in cases:
        if case.case.resets_node and have_moved and not case.choice.node:
            nodes += inputs.pacemaker_nodes
        elif case.case.resets_node:
            nodes.append(case.target)
        if case.moves:
            have_moved = True
    devices = {case.target: case.fencing.devices for case in cases if case.fencing is not None}
    for node in inputs.expected.nodes:
        if node in nodes:
            yield Reset(node, ResetReason.FAILOVER_TEST, devices=devices.get(node, ()))


def _service_impacts(cases: Sequence[CasePlan], inputs: FailoverInputs, waiting: set[str]) -> Iterator[ServiceImpact]:
    moving = {move.service for case in cases for move in (*case.moves, *case.returning)}
    returning = [move.service for case in cases for move in case.returning]
    for service in inputs.sample.state.services if inputs.sample else ():
        if service.is_working:
            # The services of a remote node keep running while another member takes its connection over.
            is_interrupted = service.name in moving and not is_connection(service.main)
            effect = ServiceEffect.SWITCHES_OVER if is_interrupted else ServiceEffect.KEEPS_RUNNING
            impact = ServiceImpact(service.name, effect, writes_wait=service.name in waiting)
            # One case can move a service to the target of the next.
            yield impact.repeated(sum(bool(case.target) for case in cases) + returning.count(service.name))


def _assumptions(case: CasePlan, inputs: FailoverInputs) -> Assumptions:
    """Return what must stay true during one case."""
    evidence = inputs.evidence
    # With a quorum device, the remaining nodes have no quorum until the device has voted for them.
    assumed = Assumptions(evidence.ring.members, keeps_quorum=not case.case.resets_node)
    if case.case.resets_node:
        assumed = replace(assumed, resets=frozenset(case.nodes))
    if inputs.sample is None:
        return assumed
    state = inputs.sample.state
    return replace(
        assumed,
        pacemaker=state,
        pacemaker_names={name: evidence.pacemaker_name(name) for name in inputs.pacemaker_nodes},
        fail_counts=known_failures(evidence.stack, state),
        interrupted=frozenset(resource.name for resource in state.service_resources if case.target),
    )
