"""Plans the steps of standby, maintenance and cleanup, before they are simulated. Pure."""

from collections.abc import Iterator, Sequence

from corotui.changes.actions.model import CHANGE, ActionPlan, ActionStep
from corotui.changes.actions.names import named_node, named_resources
from corotui.changes.actions.requests import CleanupRequest, MaintenanceRequest, StandbyRequest
from corotui.changes.actions.target import interrupted_setback
from corotui.cluster.commands import command
from corotui.cluster.phrasing import MAX_NAMES, conjugate, format_list
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.predict.sample import Sample
from corotui.stack.pacemaker.fencing import fenceable_newcomers
from corotui.stack.pacemaker.moves import move_constraints
from corotui.stack.pacemaker.placement import constraint_subject
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.switches import MAINTENANCE, STANDBY, is_switched_on

_NOT_RECOVERED = "Pacemaker does not monitor or recover resources in maintenance mode."


def plan_standby(request: StandbyRequest, sample: Sample) -> ActionPlan:
    """Return the plan that sets or ends standby."""
    nodes = _node_names(request.nodes, sample)
    changing = _switching(nodes, STANDBY, sample, is_on=request.is_on)
    names = format_list(changing or nodes, most=MAX_NAMES)
    is_in = _are(changing or nodes)
    if request.is_on:
        if not changing:
            return ActionPlan(request, result=f"{is_in} already in standby.")
        step = ActionStep(CHANGE, f"Put {names} in standby.", Scenario(sets_standby=changing))
        result = f"{is_in} in standby."
        warnings = tuple(_standby_warnings(changing, sample.state))
        return ActionPlan(request, (step,), result, warnings, inverse=StandbyRequest(changing, is_on=False))
    if not changing:
        refusals = tuple(_refuse_failure_standby(nodes, sample))
        return ActionPlan(request, result=f"{is_in} not in standby.", failed_checks=refusals)
    step = ActionStep(CHANGE, f"End the standby of {names}.", Scenario(ends_standby=changing))
    result = f"Ended the standby of {names}."
    refusals = tuple(_refuse_unfenceable(changing, sample))
    return ActionPlan(request, (step,), result, inverse=StandbyRequest(changing), failed_checks=refusals)


def _refuse_unfenceable(nodes: Sequence[str], sample: Sample) -> Iterator[Refusal]:
    """Refuse to end the standby of a new node before its reason is gone."""
    cib = sample.cib.config
    ready = fenceable_newcomers(cib, sample.state)
    if waiting := [node for node in nodes if node in cib.awaiting_fencing and node not in ready]:
        yield Refusal(
            "node-unfenceable",
            f"No device can fence {format_list(waiting, most=MAX_NAMES)} yet. If such a node fails, Pacemaker recovers "
            "none of its resources.",
            next_step="Run `corotui fencing add`, which ends the standby, or use --allow-finding node-unfenceable.",
            override=Override.FINDING,
        )


def _standby_warnings(nodes: Sequence[str], state: Pacemaker) -> Iterator[str]:
    staying = [item.name for item in state.needed_resources if not item.managed and set(item.nodes) & set(nodes)]
    if staying:
        names = format_list(staying, most=MAX_NAMES)
        yield f"Pacemaker will not move {names}, because of maintenance mode or is-managed=false."


def _refuse_failure_standby(nodes: Sequence[str], sample: Sample) -> Iterator[Refusal]:
    """Refuse to end a standby that no attribute has set."""
    for node in sample.state.nodes:
        if node.name in nodes and node.standby:
            yield Refusal(
                "standby-after-failure",
                f"{node.name} is in standby because an operation with on-fail=standby has failed.",
                next_step=f"Fix the cause, then run `{command('corotui', 'cleanup', '--node', node.name)}`.",
            )


def plan_maintenance(request: MaintenanceRequest, sample: Sample) -> ActionPlan:
    """Return the plan that sets or ends the maintenance mode of nodes or of the cluster."""
    if request.nodes:
        return _plan_node_maintenance(request, sample)
    inverse = MaintenanceRequest(is_on=not request.is_on)
    if request.is_on:
        if sample.state.maintenance:
            return ActionPlan(request, result="The cluster is already in maintenance mode.")
        step = ActionStep(CHANGE, "Put the whole cluster in maintenance mode.", Scenario(sets_maintenance=True))
        return ActionPlan(request, (step,), "The cluster is in maintenance mode.", (_NOT_RECOVERED,), inverse=inverse)
    warnings = tuple(_remaining_node_maintenance(sample))
    if not sample.state.maintenance:
        return ActionPlan(request, result="The cluster is not in maintenance mode.", warnings=warnings)
    step = ActionStep(CHANGE, "End the maintenance mode of the cluster.", Scenario(ends_maintenance=True))
    result = "Ended the maintenance mode of the cluster."
    return ActionPlan(request, (step,), result, warnings, inverse=inverse)


def _remaining_node_maintenance(sample: Sample) -> Iterator[str]:
    nodes = [node.name for node in sample.state.nodes if is_switched_on(sample.cib, node.name, MAINTENANCE)]
    if nodes:
        line = command("corotui", "maintenance", "off", *nodes)
        yield f"{_are(nodes)} in node maintenance, which is a separate setting. To end it, run `{line}`."


def _plan_node_maintenance(request: MaintenanceRequest, sample: Sample) -> ActionPlan:
    nodes = _node_names(request.nodes, sample)
    changing = _switching(nodes, MAINTENANCE, sample, is_on=request.is_on)
    names = format_list(changing, most=MAX_NAMES)
    inverse = MaintenanceRequest(changing, is_on=not request.is_on)
    if request.is_on:
        if not changing:
            return ActionPlan(request, result=f"{_are(nodes)} already in maintenance mode.")
        step = ActionStep(CHANGE, f"Put {names} in maintenance mode.", Scenario(sets_node_maintenance=changing))
        result = f"{_are(changing)} in maintenance mode."
        return ActionPlan(request, (step,), result, (_NOT_RECOVERED,), inverse=inverse)
    warnings: tuple[str, ...] = ()
    if sample.state.maintenance:
        warnings = ("The whole cluster is in maintenance mode. To end that, run `corotui maintenance off`.",)
    if not changing:
        return ActionPlan(request, result=f"{_are(nodes)} not in node maintenance.", warnings=warnings)
    step = ActionStep(CHANGE, f"End the maintenance mode of {names}.", Scenario(ends_node_maintenance=changing))
    result = f"Ended the maintenance mode of {names}."
    return ActionPlan(request, (step,), result, warnings, inverse=inverse)


def plan_cleanup(request: CleanupRequest, sample: Sample) -> ActionPlan:
    """Return the plan that clears the selected failures."""
    node = named_node(sample, request.node).name if request.node else ""
    selected = named_resources(sample, request.service) if request.service else None
    failed = []
    for resource, place in sorted(_failed_instances(sample)):
        if node in ("", place) and (selected is None or resource in selected):
            failed.append((resource, place))
    warnings = []
    if selected is None and sample.state.fence_failures:
        warnings.append(
            "Failed fencing actions stay in the history. `stonith_admin --cleanup --history '*'` clears it."
        )
    if not failed:
        subject = f"{request.service} has" if request.service else "The resources have"
        place = f" on {node}" if node else ""
        return ActionPlan(request, result=f"{subject} no failures{place}.", warnings=tuple(warnings))
    resources = tuple(dict.fromkeys(resource for resource, _ in failed))
    places = format_list(sorted({place for _, place in failed}), most=MAX_NAMES)
    failures = f"the failures of {format_list(resources, most=MAX_NAMES)} on {places}"
    constraints = _failed_move_constraints(sample)
    scenario = Scenario(
        cleans_up=resources, cleanup_node=node, cleans_up_all=selected is None, removes_constraints=constraints
    )
    warnings += _retry_warnings(resources, sample)
    what = f"Clear {failures}."
    if constraints:
        what = f"Remove the constraint {format_list(constraints)} of a failed move. {what}"
    step = ActionStep(CHANGE, what, scenario)
    return ActionPlan(request, (step,), f"Cleared {failures}.", tuple(warnings))


def _failed_move_constraints(sample: Sample) -> tuple[str, ...]:
    """Return the constraints that would draw a service back to a failed target once its fail count is gone."""
    constraints: list[str] = []
    for resource in dict.fromkeys(map(constraint_subject, sample.state.services)):
        names = move_constraints(sample.cib.config, resource)
        if names and interrupted_setback(resource, sample.state, sample.cib):
            constraints += names
    return tuple(constraints)


def _failed_instances(sample: Sample) -> set[tuple[str, str]]:
    """Return each resource and node with a failed action or a fail count."""
    config = sample.cib.config
    failed = {(failure.resource, failure.node) for failure in sample.state.failures}
    online = sample.state.online_names
    failed |= {(failure.resource, failure.node) for failure in config.failures if failure.node in online}
    failed |= {instance for instance, count in config.instance_fail_counts.items() if count}
    return failed


def _retry_warnings(names: Sequence[str], sample: Sample) -> Iterator[str]:
    blocked = [resource.name for resource in sample.state.resources if resource.name in names and resource.blocked]
    if blocked:
        result = "can get the node fenced" if sample.cib.config.is_fencing_enabled else "blocks the resource again"
        yield (
            f"A failure has blocked {format_list(blocked, most=MAX_NAMES)}. Pacemaker will probe again, and the "
            f"prediction assumes that nothing is left running. A stop that fails again {result}."
        )


def _node_names(words: Sequence[str], sample: Sample) -> tuple[str, ...]:
    return tuple(dict.fromkeys(named_node(sample, word).name for word in words))


def _switching(nodes: Sequence[str], switch: str, sample: Sample, *, is_on: bool) -> tuple[str, ...]:
    """Return the nodes on which the attribute does not have the requested value yet."""
    if is_on:  # a transient value would not survive a reboot
        return tuple(node for node in nodes if not is_switched_on(sample.cib, node, switch, permanently=True))
    return tuple(node for node in nodes if is_switched_on(sample.cib, node, switch))


def _are(nodes: Sequence[str]) -> str:
    return f"{format_list(nodes, most=MAX_NAMES)} {conjugate('is', nodes)}"
