"""Plans a rolling reboot: checks the cluster, orders the nodes and simulates each one. Changes nothing."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial

from corotui.changes.config.model import Plan
from corotui.changes.config.plan.diagnosis import with_diagnosis
from corotui.changes.config.plan.forecast import plan_context
from corotui.changes.config.plan.services import make_service_plan
from corotui.changes.reboot import refusals
from corotui.changes.reboot.job import units_to_hold
from corotui.changes.reboot.model import RebootPlan, RebootRequest
from corotui.changes.reboot.plan_text import plan_sentences
from corotui.changes.reboot.proxmox_plan import plan_guests
from corotui.changes.reboot.update_check import with_update_checks
from corotui.changes.reboot.versions import with_version_checks
from corotui.classes import dataclass
from corotui.directory.lock import boot_id
from corotui.engine.approve.refusal import Refusal
from corotui.engine.cycle.access import AccessPath, read_access_path, refuse_access_paths
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.cycle.moves import SimulatedCycles, move_warnings, refuse_unmanaged, simulate_cycles
from corotui.engine.cycle.remote_nodes import describe_unpatched_remotes
from corotui.engine.cycle.system import needs_reboot, read_boot_state
from corotui.engine.nodes.node_plan import NodePlan
from corotui.engine.predict.data import data_impacts, with_replicas_of
from corotui.engine.predict.expectation import Expectation, placements_of
from corotui.engine.predict.impact import Rollback
from corotui.engine.predict.inputs import is_proxmox
from corotui.engine.predict.pacemaker_state import read_settled
from corotui.engine.predict.prediction import Prediction, Predictor, failed_simulation
from corotui.engine.predict.sample import Sample
from corotui.engine.predict.second_instances import refuse_enabled
from corotui.engine.predict.service_impacts import simulated_impacts
from corotui.engine.predict.situation import Situation
from corotui.engine.predict.takeovers import agent_warnings, has_election, takeover_risks
from corotui.engine.requests import ServiceRequest, StartOrder
from corotui.errors import WorkError
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.health import UNKNOWN_STATE, HealthProblem, device_problems, pacemaker_problems, ring_problems
from corotui.ssh.fanout import Shells, on_each
from corotui.stack.pacemaker.simulation import simulate


@dataclass(frozen=True, slots=True)
class _NodeInputs:
    """What the planner needs to know about a node, besides its snapshot."""

    boot_id: str
    path: AccessPath
    needs_reboot: bool | None


async def plan_reboot(
    request: RebootRequest,
    chosen: Sequence[str],
    situation: Situation,
    shells: Shells,
    expected: ExpectedRing,
    accepted: Collection[HealthProblem] = (),
) -> RebootPlan:
    """Return the plan that reboots the chosen nodes. `accepted` are the problems that an earlier approval covers.

    Raises the errors of `Shell.run`.
    """
    problems = ring_problems(situation.current, expected)
    if final := _final(refusals.refuse_problems(problems)):
        return RebootPlan(request, failed_checks=final)
    surveys = await _survey_nodes(request, chosen, situation, shells)
    skipped = tuple(name for name in chosen if surveys[name].needs_reboot is False)
    names = [name for name in chosen if name not in skipped]
    restart = make_service_plan(situation, names, ServiceRequest("restart", tuple(names), StartOrder.ROLLING))
    restart = await with_diagnosis(restart, shells, situation.inputs)
    predictor = _predictor(restart, situation)
    sample = None
    if predictor.source is not None:
        sample = await read_settled(shells, predictor.source)
        sample = sample and await sample.with_replication(shells, predictor.pacemaker_names)
        problems += [UNKNOWN_STATE] if sample is None else pacemaker_problems(sample.state)
    cycles = [_cycle(restart.node(name), restart, situation, sample) for name in names]
    facts = situation.inputs.facts
    guests = await plan_guests(cycles, [name for name in situation.inputs.names if is_proxmox(facts, name)], shells)
    checks = [
        *refusals.refuse_request(request),
        *refuse_access_paths(names, {name: survey.path for name, survey in surveys.items()}, facts),
        *refusals.refuse_init_systems(names, facts),
        *guests.refusals,
        *refusals.refuse_problems([problem for problem in problems if problem not in accepted]),
        *restart.failed_checks,
        *refusals.refuse_impact(restart.impact),
        *(refuse_unmanaged(cycles, sample.state) if sample and not sample.state.maintenance else ()),
    ]
    if sample is not None:
        booting = {cycle.node: cycle.pacemaker_name for cycle in cycles if cycle.pacemaker_name}
        checks += await refuse_enabled(sample.state, sample.cib.config, shells, booting)
    if not names and skipped:
        checks = []
    if final := _final(checks):
        return RebootPlan(request, failed_checks=final)
    devices = device_problems(sample.state if sample else None)
    plan = RebootPlan(
        request,
        guests.cycles,
        warnings=(
            *restart.warnings,
            *guests.warnings,
            *(f"The fence device {problem.subject} has failed, so fencing may not work." for problem in devices),
            *refusals.boot_warnings(names, situation.current, _disabled(situation)),
        ),
        failed_checks=tuple(checks),
        skipped=skipped,
        tolerated=tuple(dict.fromkeys((*accepted, *problems, *devices))),
        boot_ids=tuple(survey.boot_id for survey in surveys.values()),
        reachable=situation.inputs.names,
        expected_ring=expected,
    )
    plan = await _with_prediction(plan, predictor, sample, shells)
    plan = await with_version_checks(plan, situation, shells)
    plan = await with_update_checks(plan, situation.inputs.facts, shells)
    return replace(plan, summary=tuple(plan_sentences(request, plan.cycles, skipped)))


def _final(checks: Iterable[Refusal]) -> tuple[Refusal, ...]:
    """Return the refusals that no flag overrides."""
    return tuple(refusal for refusal in checks if refusal.override is None)


async def _survey_nodes(
    request: RebootRequest, chosen: Sequence[str], situation: Situation, shells: Shells
) -> dict[str, _NodeInputs]:
    cluster = situation.inputs.cluster

    async def survey(name: str) -> _NodeInputs:
        shell = shells.shell(name)
        state = await read_boot_state(shell)
        path = await read_access_path(cluster.node(name), shell, shares_kernel=state.boot_id == boot_id())
        is_decided_now = request.if_needed and not request.command and name in chosen
        return _NodeInputs(state.boot_id, path, await needs_reboot(shell) if is_decided_now else None)

    results = await on_each(situation.inputs.names, survey)
    results.raise_all()
    return results.ok


def _predictor(restart: Plan, situation: Situation) -> Predictor:
    """Return the predictor of a rolling restart. The simulation replaces its general statements about resources."""
    impact = replace(restart.impact, resources=(), duration=None, rollback=Rollback.STOP)
    return Predictor(impact, plan_context(restart, situation.inputs), restart.node_names)


def _cycle(node: NodePlan, restart: Plan, situation: Situation, sample: Sample | None) -> NodeCycle:
    stack = situation.inputs.snapshots[node.name].stack
    if is_proxmox(situation.inputs.facts, node.name):
        return NodeCycle(node.name, runs_pacemaker=stack.runs_pacemaker, key_path=restart.key_path, is_proxmox=True)
    cycle = NodeCycle(
        node.name,
        runs_pacemaker=stack.runs_pacemaker,
        start_delay=node.start_delay,
        uses_dlm=node.uses_dlm,
        starts_dlm=stack.dlm is not None and stack.dlm.is_service and stack.dlm.is_running,
        held_units=units_to_hold(sample.cib.config.agents.values() if sample else ()),
        key_path=restart.key_path,
    )
    if sample is None or not stack.runs_pacemaker:
        return cycle
    name = stack.pacemaker_name
    own = [item.name for item in sample.cib.decisive_attributes if item.node == name and item.is_from_agent]
    is_in_standby = any(member.name == name and member.standby for member in sample.state.members)
    return replace(cycle, pacemaker_name=name, keeps_standby=is_in_standby, attributes=tuple(own))


def _disabled(situation: Situation) -> list[str]:
    """Return the nodes on which a running daemon would not start at boot. Pacemaker's unit starts corosync."""
    disabled = []
    for name, snapshot in situation.inputs.snapshots.items():
        if snapshot.pacemaker.running:
            is_enabled = situation.inputs.facts[name].pacemaker_enabled == "enabled"
        else:
            is_enabled = snapshot.service.is_enabled
        if not is_enabled:
            disabled.append(name)
    return disabled


async def _with_prediction(plan: RebootPlan, predictor: Predictor, sample: Sample | None, shells: Shells) -> RebootPlan:
    simulated = SimulatedCycles(plan.cycles)
    prediction = Prediction()
    if sample is not None:
        node = sample.state.asked
        run_scheduler = partial(simulate, shells.shell(node))
        try:
            simulated = await simulate_cycles(plan.cycles, sample.state, sample.cib, run_scheduler)
        except WorkError as error:
            # No flag can override this, because the run compares each step with the simulation.
            risk = failed_simulation(node, error)
            return RebootPlan(plan.request, failed_checks=(Refusal(risk.code, risk.message, next_step=risk.advice),))
        prediction = _prediction(simulated, sample, predictor.context.ready_commands)
        plan = replace(plan, warnings=(*plan.warnings, *move_warnings(simulated.cycles, sample.state)))
        if not plan.request.nodes and (remote := sample.cib.config.remote_machines):
            plan = replace(plan, warnings=(*plan.warnings, describe_unpatched_remotes(remote)))
    impact = replace(predictor.impact_with(prediction), restarted=tuple(cycle.node for cycle in simulated.cycles))
    if final := tuple(refusals.refuse_impact(impact)):
        return RebootPlan(plan.request, failed_checks=final)
    waiting = tuple(service.service for service in impact.services if service.writes_wait)
    return replace(
        plan,
        cycles=tuple(replace(cycle, waiting_writes=waiting) for cycle in simulated.cycles),
        warnings=(*plan.warnings, *prediction.warnings),
        failed_checks=(*plan.failed_checks, *refusals.refuse_missing_successors(simulated.cycles)),
        impact=impact,
        assumed=predictor.assumptions(impact),
    )


def _prediction(simulated: SimulatedCycles, sample: Sample, ready_commands: Mapping[str, str]) -> Prediction:
    simulations = with_replicas_of(sample.state, simulated.simulations)
    if not simulations:
        return Prediction()
    return Prediction(
        tuple(action for simulation in simulations for action in simulation.actions),
        Expectation(placements_of(simulations[-1].after), is_exact=not has_election(simulations)),
        tuple(agent_warnings(simulations)),
        tuple(takeover_risks(sample.cib.config, simulations)),
        simulated_impacts(simulated.stages, simulations),
        data=data_impacts(simulations, ready_commands, checks_standbys=True),
    )
