"""Compares the result of an everyday action with its plan, and describes it. Pure."""

from collections.abc import Iterator

from corotui.changes.actions.model import ActionPlan
from corotui.changes.actions.requests import (
    ActionRequest,
    CleanupRequest,
    MaintenanceRequest,
    MoveRequest,
    StandbyRequest,
)
from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.engine.observe.deviation_text import describe_deviations, describe_downtime, describe_unverified
from corotui.engine.observe.deviations import Deviation
from corotui.engine.observe.outages import MeasuredOutage
from corotui.engine.outcome import Outcome
from corotui.engine.predict.expectation import Difference, DifferenceKind
from corotui.engine.predict.impact import ServiceEffect
from corotui.engine.status import RolloutStatus
from corotui.errors import NOTHING_CHANGED, CorotuiError
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.placement import constraint_subject, describe_place, hosts_of
from corotui.stack.pacemaker.resource_config import ExitCode
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.switches import MAINTENANCE, STANDBY, is_switched_on
from corotui.stack.pacemaker.values import PROBE

_MAX_SENTENCES = 6
_RUN_DOCTOR = "Run `corotui doctor` to check the resources."
_RUN_STATUS = "Run `corotui status` to check the resources."


@dataclass(slots=True)
class ActionResult:
    """What has happened during an action."""

    has_changed: bool = False
    needs_recovery: bool = False
    errors: tuple[CorotuiError, ...] = ()
    """The failures of the action's own commands."""
    differences: tuple[Difference, ...] = ()
    deviations: tuple[Deviation, ...] = ()
    is_disturbed: bool = False
    """True after a deviation in the cluster itself, as opposed to a lost SSH connection."""
    outages: tuple[MeasuredOutage, ...] = ()
    state: Pacemaker | None = None
    """The final state, or None if it is unknown."""
    unverified_nodes: tuple[str, ...] = ()
    setback: str = ""
    """A clause that says why a move was given up."""
    is_aborted: bool = False
    """True if the operator has interrupted a move early enough to give it up."""
    abandoned: str = ""
    """What the action was waiting for when the operator ended the wait."""
    timed_out: str = ""
    """A sentence with the operations that Pacemaker did not finish in time."""

    @property
    def is_as_planned(self) -> bool:
        """True if no command has failed, and each step has had its planned result."""
        return not (self.errors or self.differences or self.setback or self.is_aborted)


def is_in_effect(scenario: Scenario, state: Pacemaker, cib: CibCopy) -> bool:
    """True if Pacemaker uses the settings of the scenario. A rule or a second value can override them."""
    if (scenario.sets_maintenance and not state.maintenance) or (scenario.ends_maintenance and state.maintenance):
        return False
    if scenario.edits_fencing.enables not in (None, cib.config.is_fencing_enabled):
        return False
    switches = (
        (STANDBY, scenario.sets_standby, True),
        (STANDBY, scenario.ends_standby, False),
        (MAINTENANCE, scenario.sets_node_maintenance, True),
        (MAINTENANCE, scenario.ends_node_maintenance, False),
    )
    for switch, nodes, is_on in switches:
        if any(is_switched_on(cib, node, switch) != is_on for node in nodes):
            return False
    removed = set(scenario.removes_constraints) - {constraint.name for constraint in scenario.adds_constraints}
    return not any(location.name in removed for location in cib.config.locations)


def repeated_failures(scenario: Scenario, cib: CibCopy) -> tuple[Difference, ...]:
    """Return the failures that a cleanup should have cleared. A probe may find that a node lacks the software."""
    differences = []
    for failure in cib.history.failures:
        is_selected = failure.resource in scenario.cleans_up and scenario.cleanup_node in ("", failure.node)
        is_harmless = failure.task == PROBE and failure.exit_code == ExitCode.NOT_INSTALLED
        if is_selected and not is_harmless:
            differences.append(Difference(DifferenceKind.FAILED, failure.resource, (failure.node,)))
    return tuple(differences)


def describe_result(plan: ActionPlan, result: ActionResult) -> Outcome:
    """Return the outcome of an action. It says where the services are, and whether the action is in effect."""
    sentences = [*describe_downtime(result.outages, result.state), *describe_deviations(result.deviations)]
    sentences += describe_unverified(result.unverified_nodes)
    if result.setback and not result.needs_recovery:
        sentences.append(f"The move was given up, because {result.setback}.")
    revert = ""
    next_step = _RUN_DOCTOR
    if not result.has_changed:
        status = RolloutStatus.FAILED if result.deviations or result.errors else RolloutStatus.INTERRUPTED
        sentences += [*map(_error_sentence, result.errors), f"The action did not begin. {NOTHING_CHANGED}"]
        next_step = "Run the command again to see a new plan."
    elif result.is_aborted and not result.needs_recovery:
        status = RolloutStatus.INTERRUPTED
        sentences += ["The move was aborted, so Pacemaker chooses the node.", _describe_setting(plan, result)]
        if result.abandoned:
            sentences.append("corotui did not wait until Pacemaker was idle, so the service may still move.")
        else:
            sentences += _describe_places(plan, result)
        next_step = _RUN_STATUS
    elif result.abandoned and not result.errors:
        status = RolloutStatus.INTERRUPTED
        sentences += [f"corotui stopped waiting for {result.abandoned}.", _describe_setting(plan, result)]
        next_step = f"Pacemaker continues its actions. {_RUN_STATUS}"
    elif result.is_as_planned and not result.is_disturbed:
        status = _status_of_recovery(plan, result.state)
        if status is not RolloutStatus.DONE:
            sentences.append(f"{plan.title} is not in effect.")
        sentences.append(plan.result)
        if not isinstance(plan.request, MoveRequest) or plan.inverse is None:
            sentences += _describe_places(plan, result)
        if status is not RolloutStatus.FAILED:
            next_step = ""
        revert = describe_revert(plan.inverse)
    else:
        status = RolloutStatus.FAILED
        sentences += map(_error_sentence, result.errors)
        sentences.append(result.timed_out)
        sentences += _describe_differences(result)
        sentences += _describe_places(plan, result)
        sentences.append(_describe_setting(plan, result))
    if result.needs_recovery:
        next_step = "Run `corotui recover` to finish the action."
    return Outcome(
        status,
        " ".join(filter(None, sentences)),
        next_step=next_step,
        revert=revert,
        differences=result.differences,
        deviations=result.deviations,
        outages=result.outages,
    )


def _status_of_recovery(plan: ActionPlan, state: Pacemaker | None) -> RolloutStatus:
    """Return DONE, unless the plan recovers a move and has left the service elsewhere than on its target."""
    if plan.resumed_route is None or state is None:
        return RolloutStatus.DONE
    source, target = plan.resumed_route
    for service in state.services:
        if constraint_subject(service) != plan.moved_resource or not service.is_working:
            continue
        hosts = hosts_of(service, state)
        if source in hosts:
            return RolloutStatus.UNDONE
        if target in hosts or not (target or plan.gives_up):
            return RolloutStatus.DONE
    return RolloutStatus.FAILED


def _error_sentence(error: CorotuiError) -> str:
    place = f"{error.node}: " if error.node else ""
    return f"{place}{error.what.rstrip('.')}."


def _describe_differences(result: ActionResult) -> list[str]:
    if not result.differences:
        return []
    sentences = [difference.sentence for difference in result.differences[:_MAX_SENTENCES]]
    return ["The result differs from the plan.", *sentences]


def _describe_places(plan: ActionPlan, result: ActionResult) -> Iterator[str]:
    """Yield where each service is that the plan or a failure has affected, unless another sentence reports that."""
    state = result.state
    if state is None:
        yield "The current state of the services is unknown."
        return
    unaffected = (ServiceEffect.KEEPS_RUNNING, ServiceEffect.ALREADY_DOWN)
    names = {impact.service for impact in plan.impact.services if impact.effect not in unaffected}
    names |= {service.name for service in state.services if constraint_subject(service) == plan.moved_resource}
    names -= {outage.service for outage in result.outages if not outage.writes_hung}
    services = [service for service in state.services if service.name in names and service.is_working]
    for service in services[:_MAX_SENTENCES]:
        yield f"{describe_place(service, state)}."
    if len(services) > _MAX_SENTENCES:
        yield f"{len(services) - _MAX_SENTENCES} more services are running."


def _describe_setting(plan: ActionPlan, result: ActionResult) -> str:
    """Return what is left of an action that has not ended as planned."""
    if plan.moved_resource and result.needs_recovery:
        return "The temporary constraint was not removed. It will lose its effect within minutes."
    if plan.moved_resource:
        return "No constraint is left."
    if result.errors:
        return "The change may be in effect, or in effect in part."
    if any(difference.kind is DifferenceKind.NO_EFFECT for difference in result.differences):
        return ""
    if isinstance(plan.request, CleanupRequest):
        return "The earlier failures were cleared."
    return f"{plan.result} {describe_revert(plan.inverse)}".rstrip()


def describe_revert(inverse: ActionRequest | None) -> str:
    """Return a sentence with the command that reverts an action, or "" if there is none."""
    match inverse:
        case StandbyRequest():
            words = inverse.nodes
        case MaintenanceRequest():
            words = ("on" if inverse.is_on else "off", *inverse.nodes)
        case MoveRequest():
            words = (inverse.service, inverse.target)
        case _:
            return ""
    return f"To revert this change, use `{command('corotui', inverse.command, *words)}`."
