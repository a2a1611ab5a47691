"""Plans an everyday action: reads Pacemaker's state, chooses the steps, and simulates them. Changes nothing."""

import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from functools import partial

from corotui.changes.actions.address_check import place_address
from corotui.changes.actions.first_service import address_step, plan_address, plan_trial
from corotui.changes.actions.model import RELEASE, ActionPlan, ActionStep
from corotui.changes.actions.move import Move, best_target, refuse_service, refuse_target, refuse_unreached, return_risk
from corotui.changes.actions.requests import (
    ActionRequest,
    AddressRequest,
    CleanupRequest,
    MaintenanceRequest,
    MoveRequest,
    StandbyRequest,
    TrialRequest,
)
from corotui.changes.actions.settings import plan_cleanup, plan_maintenance, plan_standby
from corotui.changes.actions.target import interrupted_setback
from corotui.changes.config.plan.returning_data import check_starts
from corotui.classes import dataclass
from corotui.engine.approve.refusal import Refusal
from corotui.engine.predict.actual_state import AS_RECORDED, ActualState, read_actual_state
from corotui.engine.predict.data import data_impacts, with_replicas_of
from corotui.engine.predict.expectation import Expectation, placements_of
from corotui.engine.predict.impact import Impact, Rollback, ServiceEffect
from corotui.engine.predict.later_switchovers import later_warnings, simulate_later_switchovers
from corotui.engine.predict.pacemaker_state import read_sample
from corotui.engine.predict.prediction import Prediction, Predictor, failed_simulation
from corotui.engine.predict.sample import Sample
from corotui.engine.predict.service_impacts import simulated_impacts
from corotui.engine.predict.settings import settings_predictor
from corotui.engine.predict.situation import Situation
from corotui.engine.predict.stages import Stage
from corotui.engine.predict.takeovers import agent_warnings, has_election, locked_out, takeover_risks
from corotui.errors import WorkError
from corotui.monitor.expected import expected_ring
from corotui.monitor.services.client_probe import configured_probe
from corotui.resets.consequences import StackRisk
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.commands import scenario_commands
from corotui.stack.pacemaker.data_loss import worst_data_impacts
from corotui.stack.pacemaker.graph import ActionKind
from corotui.stack.pacemaker.placement import settled_scores
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.simulation import Simulate, Simulation, simulate
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.replication.repair import promoted_nodes
from corotui.stack.replication.stored import databases_of, query_stored


@dataclass(frozen=True, slots=True)
class Forecast:
    """A plan that still lacks its impact, with one simulation for each step."""

    plan: ActionPlan
    simulations: tuple[Simulation, ...] = ()
    risks: tuple[StackRisk, ...] = ()
    actual: ActualState = AS_RECORDED
    consequences: tuple[Simulation, ...] = ()
    """What the plan lets Pacemaker do after the command has ended."""


Forecaster = Callable[[Sample, Simulate], Awaitable[Forecast]]


async def plan_action(request: ActionRequest, situation: Situation, shells: Shells) -> ActionPlan:
    """Return the plan of an action. Raises UsageError for an unknown node or service, and the errors of `Shell.run`."""
    plan = await plan_with(partial(forecast_action, request), request, situation, shells)
    plan = await _with_data_checks(plan, shells)
    moving = {item.service for item in plan.impact.services if item.effect is ServiceEffect.SWITCHES_OVER}
    checks = [item for item in situation.inputs.cluster.services if item.name in moving]
    is_tested = any(item.check or item.probe or item.probe_command for item in checks)
    if isinstance(request, MoveRequest) and moving and request.probe is None and not is_tested:
        plan = replace(plan, result=f"{plan.result} Clients were not tested.")
    return replace(plan, configured_probe=configured_probe(checks))


async def _with_data_checks(plan: ActionPlan, shells: Shells) -> ActionPlan:
    """Return the plan with the checks of `start` for each database instance that Pacemaker would start."""
    assumed = plan.assumed
    starts: dict[str, list[str]] = {}
    for action in plan.impact.actions:
        if action.kind is ActionKind.START:
            starts.setdefault(action.resource, []).append(action.node)
    databases = [database for database in assumed.databases if database.resource in starts]
    readings = await query_stored(shells, databases, assumed.all_names)
    for database in databases:
        own = [reading for reading in readings if reading.database == database]
        checks = check_starts(own, promoted_nodes(assumed.pacemaker), starts[database.resource])
        plan = replace(
            plan,
            failed_checks=(*checks.refusals, *plan.failed_checks),
            impact=replace(plan.impact, risks=(*plan.impact.risks, *checks.risks)),
            warnings=(*plan.warnings, *checks.warnings),
        )
    return plan


async def plan_with(
    forecaster: Forecaster,
    request: ActionRequest,
    situation: Situation,
    shells: Shells,
    patience: float = 0.0,
    moving: str = "",
) -> ActionPlan:
    """Return the plan whose steps `forecaster` chooses, or a refusal if Pacemaker's state cannot be read."""
    predictor = settings_predictor(situation)

    def has_target_failed(sample: Sample) -> bool:
        return bool(interrupted_setback(moving, sample.state, sample.cib))

    sample = await read_sample(situation, predictor, shells, patience, has_target_failed)
    if isinstance(sample, Refusal):
        return ActionPlan(request, failed_checks=(sample,))
    actual = AS_RECORDED
    risks: tuple[StackRisk, ...] = ()
    if not (isinstance(request, MaintenanceRequest) and request.is_on):  # a hung database must not delay that
        try:
            actual, sample = await read_actual_state(_end_of_maintenance(request, sample), sample, shells)
        except WorkError as error:
            risks = (failed_simulation(sample.state.asked, error),)
        sample = await sample.with_replication(shells, sample.pacemaker_names)
    shell = shells.shell(sample.state.asked)
    forecast = await forecaster(sample, partial(simulate, shell))
    forecast = replace(forecast, risks=(*forecast.risks, *risks, *actual.risks), actual=actual)
    if not forecast.plan.steps:
        return forecast.plan
    if address := forecast.plan.steps[0].scenario.adds_address:
        placed = await place_address(address.ip, shells)
        if isinstance(placed, Refusal):
            return ActionPlan(request, failed_checks=(placed,))
        # The parameters do not change where Pacemaker starts the address, so the simulation stays valid.
        forecast = replace(forecast, plan=replace(forecast.plan, steps=(address_step(placed),)))
    plan = with_impact(forecast, sample, predictor)
    inputs = situation.inputs
    return replace(plan, expected_ring=expected_ring(inputs.cluster.nodes, inputs.conf, inputs.target_release))


def _end_of_maintenance(request: ActionRequest, sample: Sample) -> Scenario:
    """Return the scenario of a request that ends a maintenance mode; otherwise one that changes nothing."""
    steps = plan_maintenance(request, sample).steps if isinstance(request, MaintenanceRequest) else ()
    return steps[0].scenario if steps else Scenario()


async def forecast_action(request: ActionRequest, sample: Sample, run_scheduler: Simulate) -> Forecast:
    """Choose the steps of an action, and simulate them."""
    match request:
        case StandbyRequest():
            plan = plan_standby(request, sample)
        case MaintenanceRequest():
            plan = plan_maintenance(request, sample)
        case CleanupRequest():
            plan = plan_cleanup(request, sample)
        case TrialRequest():
            plan = plan_trial(request, sample)
        case AddressRequest():
            plan = plan_address(request, sample)
        case MoveRequest():
            return await _forecast_move(Move.of(request, sample), run_scheduler)
    return await forecast_steps(plan, sample, run_scheduler)


async def forecast_steps(plan: ActionPlan, sample: Sample, run_scheduler: Simulate) -> Forecast:
    """Simulate each step on the result of the previous one. If that fails, the impact is unknown."""
    simulations: list[Simulation] = []
    state = sample.state
    cib = sample.cib
    try:
        for step in plan.steps:
            simulations.append(await run_scheduler(cib, _with_scores(plan, step, state, cib)))
            state = simulations[-1].after
            cib = simulations[-1].cib
        later = await simulate_later_switchovers(simulations, run_scheduler)
    except WorkError as error:
        return Forecast(plan, risks=(failed_simulation(sample.state.asked, error),))
    plan = replace(plan, warnings=(*plan.warnings, *later_warnings(later)))
    return Forecast(plan, tuple(simulations), consequences=later)


def _with_scores(plan: ActionPlan, step: ActionStep, state: Pacemaker, cib: CibCopy) -> Scenario:
    """Return the scenario of a step. Constraints are removed only after the agent has updated its scores."""
    if step.name != RELEASE:
        return step.scenario
    return replace(step.scenario, gains_attributes=settled_scores(plan.moved_resource, state, cib.config))


async def _forecast_move(move: Move, run_scheduler: Simulate) -> Forecast:
    if move.target in move.sources:
        return await forecast_steps(move.plan_without_move(), move.sample, run_scheduler)
    refusal = refuse_service(move)
    if refusal is not None:
        return _refused(move, refusal)
    try:
        return await _simulate_move(move, run_scheduler)
    except WorkError as error:
        # No flag can override this, because only the simulation shows which constraints the move needs.
        risk = failed_simulation(move.sample.state.asked, error)
        return _refused(move, Refusal(risk.code, risk.message, next_step=risk.advice))


async def _simulate_move(move: Move, run_scheduler: Simulate) -> Forecast:
    cib = move.sample.cib
    if not move.target:
        banned = await run_scheduler(cib, move.ban())
        chosen = [host for host in move.hosts_in(banned.after) if host not in move.sources]
        if not chosen:
            return _refused(move, refuse_unreached(move))
        move = replace(move, target=best_target(move, chosen[0]))
    refusal = refuse_target(move)
    if refusal is not None:
        return _refused(move, refusal)
    for change in move.candidates():
        moved = await run_scheduler(cib, change)
        if move.hosts_in(moved.after) != (move.target,):
            continue
        plan = move.plan(change)
        released = await run_scheduler(moved.cib, _with_scores(plan, plan.steps[-1], moved.after, moved.cib))
        final = move.hosts_in(released.after)
        if final == (move.target,):
            return Forecast(plan, (moved, released))
        result = f"{move.service.name} did not stay on {move.target}, as the plan announced."
        return Forecast(replace(plan, result=result, inverse=None), (moved, released), (return_risk(move, final),))
    return _refused(move, refuse_unreached(move))


def _refused(move: Move, refusal: Refusal) -> Forecast:
    return Forecast(ActionPlan(move.request, failed_checks=(refusal,)))


def with_impact(forecast: Forecast, sample: Sample, predictor: Predictor) -> ActionPlan:
    """Return the plan with its impact, commands and assumptions. Pure, except for the lifetime of constraints."""
    plan = forecast.plan
    simulations = with_replicas_of(sample.state, forecast.simulations)
    state = sample.state
    steps = plan.steps
    actual = forecast.actual
    warnings = [*plan.warnings, *actual.warnings, *_cluster_warnings(state)]
    failing = locked_out(simulations) if simulations else frozenset()
    if simulations:
        is_uncertain = has_election(simulations) or any(simulation.probed for simulation in simulations)
        is_exact = bool(plan.moved_resource) or not is_uncertain  # a move to any other node has failed
        if plan.gives_up:
            is_exact = False
        if forecast.consequences and not plan.moved_resource:  # they can begin before the last query
            is_exact = False
        expectations = [Expectation(placements_of(item.after, failing), is_exact, item.outages) for item in simulations]
        steps = tuple(replace(step, expectation=item) for step, item in zip(steps, expectations, strict=True))
        warnings += agent_warnings(simulations)
        data = () if plan.is_continuation else data_impacts(simulations, predictor.context.ready_commands)
        announced = (*simulations, *forecast.consequences)
        prediction = Prediction(
            tuple(action for simulation in announced for action in simulation.actions),
            expectations[-1],
            risks=(*forecast.risks, *takeover_risks(sample.cib.config, simulations)),
            services=simulated_impacts([Stage()] * len(announced), announced),
            data=worst_data_impacts((*actual.data_impacts(simulations[0]), *data)),
        )
        impact = predictor.impact_with(prediction)
    else:
        impact = predictor.impact_with(Prediction(risks=forecast.risks))
    if plan.moved_resource:
        impact = replace(impact, rollback=Rollback.CONSTRAINT)
    commands = [line for step in steps for line in scenario_commands(step.scenario, sample.cib, time.time())]
    assumed = replace(predictor.assumptions(impact), expected_failures=failing | actual.failures, stale=actual.probes)
    assumed = replace(assumed, databases=databases_of(sample.cib.config))  # an action can end the maintenance mode
    repairs = [f"{resource} needs a repair on {node}; see `corotui doctor`." for resource, node in sorted(failing)]
    return replace(
        plan,
        result=" ".join((plan.result, *repairs)),
        steps=steps,
        warnings=(*warnings, *_retry_warnings(plan, impact)),
        impact=impact,
        commands=tuple((state.asked, line) for line in commands),
        assumed=replace(assumed, pacemaker=_with_withdrawn_nodes(state, [step.scenario for step in steps])),
    )


def _cluster_warnings(state: Pacemaker) -> list[str]:
    warnings = []
    if not state.quorate:
        warnings.append("The cluster has no quorum. The change can be lost when this partition joins another one.")
    if state.in_transition:
        warnings.append("Pacemaker is still running other actions. The prediction does not know their results.")
    return warnings


def _retry_warnings(plan: ActionPlan, impact: Impact) -> list[str]:
    if isinstance(plan.request, CleanupRequest) and any(action.interrupts for action in impact.actions):
        return ["The prediction assumes that the cause is fixed. If it is not, the service is interrupted in vain."]
    return []


def _with_withdrawn_nodes(state: Pacemaker, scenarios: Sequence[Scenario]) -> Pacemaker:
    """Return the state with the planned standby and maintenance, so that the supervision does not report them."""
    standby = {name for scenario in scenarios for name in scenario.sets_standby}
    maintenance = {name for scenario in scenarios for name in scenario.sets_node_maintenance}
    nodes = []
    for node in state.nodes:
        is_standby = node.standby or node.name in standby
        is_in_maintenance = node.maintenance or node.name in maintenance
        nodes.append(replace(node, standby=is_standby, maintenance=is_in_maintenance))
    return replace(state, nodes=tuple(nodes))
