"""Finishes or reverts an everyday action that was interrupted.

The recovery is planned from the cluster's present state, like any other action. It never repeats a command that is
known to have run, because another operator may have changed the setting since.
"""

from dataclasses import replace
from functools import partial

from corotui.changes.actions.model import APPLIED, CHANGE, RELEASE, ActionPlan, ActionStep
from corotui.changes.actions.move import release_step
from corotui.changes.actions.planner import Forecast, forecast_action, forecast_steps, plan_with
from corotui.changes.actions.record import ActionRecord
from corotui.changes.actions.requests import MaintenanceRequest, MoveRequest
from corotui.changes.actions.target import interrupted_setback
from corotui.cluster.phrasing import format_list
from corotui.engine.approve.recovery_plan import RecoveryAction, RecoveryPlan
from corotui.engine.approve.refusal import Refusal
from corotui.engine.kind import Interrupted
from corotui.engine.predict.prediction import failed_simulation
from corotui.engine.predict.sample import Sample
from corotui.engine.predict.situation import Situation
from corotui.errors import WorkError
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.commands import removal_command
from corotui.stack.pacemaker.moves import MoveConstraint, move_constraints
from corotui.stack.pacemaker.placement import constraint_subject, hosts_of
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.simulation import Simulate

_PATIENCE = 30.0
"""Seconds for which the planning waits for the operations that the interrupted action has caused."""
_FINISH_INSTEAD = "To finish the interrupted action instead, run `corotui recover`."
_CLOSE_INSTEAD = "To close the interrupted action without changing anything, run `corotui recover --forget`."


async def plan_action_recovery(
    action: Interrupted[ActionRecord], situation: Situation, shells: Shells, *, undo: bool
) -> RecoveryPlan:
    """Return the plan that finishes the action or, with `undo`, reverts it. Changes nothing."""
    forecaster = partial(forecast_recovery, action, undo)
    request = action.record.request
    if undo and isinstance(action.record.inverse, MaintenanceRequest):
        request = action.record.inverse  # it decides whether the resources are checked
    plan = await plan_with(forecaster, request, situation, shells, _PATIENCE, action.record.moved_resource)
    other = _FINISH_INSTEAD if undo else _CLOSE_INSTEAD
    return RecoveryPlan(
        RecoveryAction.ROLL_BACK if undo else RecoveryAction.FINISH,
        action.run_id,
        action.title,
        undo,
        plan.impact,
        observed=plan.fingerprint,
        failed_checks=tuple(
            replace(check, next_step=f"{check.next_step} {other}".lstrip()) for check in plan.failed_checks
        ),
        rest=plan,
        sentences=(*plan.summary, *plan.warnings),
    )


async def forecast_recovery(
    action: Interrupted[ActionRecord], undo: bool, sample: Sample, run_scheduler: Simulate
) -> Forecast:
    """Choose the steps that are left, and simulate them."""
    record = action.record
    if undo and record.inverse is None:
        refusal = Refusal("no-rollback", f"{action.title} cannot be rolled back.")
        return Forecast(ActionPlan(record.request, failed_checks=(refusal,)))
    if undo and record.inverse is not None:
        return await forecast_action(record.inverse, sample, run_scheduler)
    is_applied = any(entry.detail == APPLIED for entry in action.entries)
    if not record.moved_resource and not is_applied:
        return await forecast_action(record.request, sample, run_scheduler)
    if setback := interrupted_setback(record.moved_resource, sample.state, sample.cib):
        return await forecast_steps(_plan_to_give_up(record, sample, setback), sample, run_scheduler)
    steps = [ActionStep(CHANGE, "Wait until Pacemaker has finished its actions.", Scenario())]
    result = "Pacemaker has finished its actions."
    if record.moved_resource:
        if constraints := move_constraints(sample.cib.config, record.moved_resource):
            steps.append(release_step(constraints))
        result = "No constraint is left."
    plan = ActionPlan(
        record.request,
        tuple(steps),
        result,
        moved_resource=record.moved_resource,
        resumed_route=_route(record, sample),
    )
    forecast = await forecast_steps(plan, sample, run_scheduler)
    if steps[-1].name == RELEASE and forecast.simulations:
        return await _with_return_of_nodes(forecast, sample.state.asked, run_scheduler)
    return forecast


async def _with_return_of_nodes(forecast: Forecast, node: str, run_scheduler: Simulate) -> Forecast:
    """Announce it if the service, without its constraint, will follow a node that is down and may be booting."""
    plan = forecast.plan
    released = forecast.simulations[-1]
    absent = tuple(member.name for member in released.after.members if not member.online)
    if not absent:
        return forecast
    try:
        returned = await run_scheduler(released.cib, Scenario(starting=absent))
    except WorkError as error:
        return replace(forecast, risks=(*forecast.risks, failed_simulation(node, error)))
    for service in released.after.services:
        if constraint_subject(service) != plan.moved_resource or not service.is_working:
            continue
        later = next((item for item in returned.after.services if item.name == service.name), service)
        hosts = hosts_of(later, returned.after)
        if hosts and hosts != hosts_of(service, released.after):
            warning = f"{service.name} will move to {format_list(hosts)} as soon as {format_list(absent)} has rejoined."
            return replace(forecast, plan=replace(plan, warnings=(*plan.warnings, warning)), consequences=(returned,))
    return forecast


def _route(record: ActionRecord, sample: Sample) -> tuple[str, str] | None:
    """Return the source and the target of a move. None for other actions, and if the service was not meant to stay."""
    if not isinstance(record.request, MoveRequest) or not isinstance(record.inverse, MoveRequest):
        return None
    target = record.request.target
    return record.inverse.target, sample.pacemaker_names.get(target, target)


def _plan_to_give_up(record: ActionRecord, sample: Sample, setback: str) -> ActionPlan:
    return ActionPlan(
        record.request,
        (release_step(move_constraints(sample.cib.config, record.moved_resource)),),
        f"The move was given up, because {setback}. No constraint is left.",
        (f"The move cannot be finished, because {setback}.",),
        moved_resource=record.moved_resource,
        gives_up=True,
        resumed_route=_route(record, sample),
    )


def describe_abandoned(action: ActionRecord) -> str:
    """Return a clause about what an abandoned action leaves in Pacemaker."""
    if not action.moved_resource:
        return "the action may or may not be in effect"
    preference = MoveConstraint(action.moved_resource, "").name
    ban = MoveConstraint(action.moved_resource, "", is_ban=True).name
    return (
        "a constraint may be left, which loses its effect within minutes of the interruption; "
        f"remove it with `{removal_command(preference)}`, and likewise {ban} if that exists"
    )
