"""States an outage for `status`.

The doctor's code names the reason of an outage, and every outage is an error. Programs rely on the codes of `status`,
which name the state of a resource, and on its severities, from which the health follows.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.cluster.basis import REPORTED
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.phrasing import conjugate, format_list
from corotui.cluster.subject import Part, Subject
from corotui.monitor.pacemaker_checks.codes import FAILED, NOT_PROMOTED, RESOURCE_STOPPED
from corotui.monitor.pacemaker_checks.loops import loop_of
from corotui.monitor.pacemaker_checks.nodes import failures_of
from corotui.monitor.pacemaker_checks.obstacle_text import describe, failure_remedy, obstacle_evidence
from corotui.monitor.pacemaker_checks.obstacles import ObstacleKind, failure_obstacle
from corotui.monitor.pacemaker_checks.outages import ServiceOutage, condition_of, is_loss_of_node, outage_finding
from corotui.monitor.pacemaker_checks.reasons import explain
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import Pacemaker

_VAGUE = (ObstacleKind.UNKNOWN, ObstacleKind.ABOUT_TO_START)
_HAVE_OWN_FINDING = (
    *(ObstacleKind.NO_QUORUM, ObstacleKind.UNCLEAN_NODE, ObstacleKind.STOP_ALL),
    *(ObstacleKind.MAINTENANCE, ObstacleKind.STANDBY, ObstacleKind.NODE_MAINTENANCE),
)
"""The obstacles whose remedy is part of a finding about the cluster or a node."""


def brief_findings(view: PacemakerView, outage: ServiceOutage) -> Iterator[Finding]:
    """Yield one finding for each state that the resources of an outage are in."""
    if outage.kind is ObstacleKind.TIME_RULE and outage.explanation.root.is_off_schedule:
        yield replace(outage_finding(view, outage), remedies=())
        return
    down: dict[str, list[Resource]] = {}
    for resource in outage.resources:
        if code := _state_code(view, resource):
            down.setdefault(code, []).append(resource)
    root = outage.explanation.root
    has_own_remedy = outage.kind not in _HAVE_OWN_FINDING and not is_loss_of_node(view, outage)
    for code, resources in down.items():
        if root not in resources and (len(down) > 1 or outage.kind in _VAGUE):
            finding = _effect_finding(view, resources)
        elif outage.kind is ObstacleKind.UNKNOWN:
            finding = _state_finding(view, outage)
        else:
            finding = outage_finding(view, outage)
        remedies = finding.remedies if has_own_remedy else ()
        is_lasting = outage.kind not in _VAGUE and all(resource.is_missing for resource in resources)
        severity = _outage_severity(view.state, resources, is_lasting=is_lasting)
        about = (Subject(Part.PLACEMENT),) if outage.is_waiting else ()
        yield replace(finding, code=code, severity=severity, remedies=remedies, about=about)


def _state_code(view: PacemakerView, resource: Resource) -> str:
    """Return the code for a resource that is down; empty if that is intended, or during a first recovery."""
    if view.is_lost_connection(resource):
        return ""  # the finding about its node reports it
    is_missing = resource.is_missing and not view.state.stops_all
    if loop_of(view, resource) and not resource.lacks_promotion:
        return FAILED
    if resource.failed or resource.blocked or (is_missing and failures_of(view.state, resource.name)):
        return FAILED
    if resource.lacks_promotion:
        return NOT_PROMOTED
    has_too_few = resource.is_wanted and 0 < len(resource.working) < resource.min_instances
    return RESOURCE_STOPPED if is_missing or has_too_few else ""


def _effect_finding(view: PacemakerView, resources: Sequence[Resource]) -> Finding:
    """Return the finding for resources that need another resource, or that share its obstacle."""
    names = [resource.name for resource in resources]
    explanation = explain(view, resources[0])
    reason = f"of {explanation.root.name}" if explanation.path else describe(explanation.obstacles)
    what = f"{format_list(names, most=6)} {conjugate('is', names)} down because {reason}."
    return Finding(Severity.WARNING, RESOURCE_STOPPED, what, place=names[0], basis=REPORTED)


def _state_finding(view: PacemakerView, outage: ServiceOutage) -> Finding:
    """Return the finding for an outage whose reason only the scheduler or the CIB would show."""
    root = outage.explanation.root
    what = f"{root.name} {condition_of(root).rstrip(',')}."
    why = "If that lasts, run `corotui doctor` to see the reason."
    remedies: tuple[Remedy, ...] = ()
    if root.blocked:
        why = "Pacemaker takes no action on the resource until it is cleaned up."
    elif root.lacks_promotion:
        why = "Possible reasons are a missing promotion score, a constraint and a failure."
        manual = f"Run `crm_simulate --live-check --show-scores` on {view.state.asked}, and read the agent's log."
        remedies = (Remedy("check the promotion scores", manual=manual),)
    failures = [failure_obstacle(view, root, failure) for failure in view.failures(root)]
    if failures:
        what += f" Earlier, {describe(failures, most=1)}."
        remedies += (failure_remedy(view, root, may_fail_again=True),)
    if others := [name for name in outage.names if name != root.name]:
        why = f"As a result, {format_list(others, most=8)} {conjugate('is', others)} also down. {why}"
    evidence = obstacle_evidence(view, root, failures)
    return Finding(
        Severity.WARNING,
        RESOURCE_STOPPED,
        what,
        place=root.name,
        why=why,
        evidence=evidence,
        remedies=remedies,
        basis=REPORTED,
    )


def _outage_severity(state: Pacemaker, resources: Sequence[Resource], *, is_lasting: bool) -> Severity:
    """An error makes the health critical, which pages someone. That takes a lost primary, or the loss of everything."""
    if any(state.service_of(resource).lacks_primary for resource in resources):
        return Severity.ERROR
    enabled = [resource for resource in state.needed_resources if resource.state != "off" and not resource.orphaned]
    if len(state.missing) == len(enabled):
        return Severity.ERROR
    # A group whose address still runs is lost too, but not while Pacemaker is still starting or recovering it.
    states = {service.state for service in state.services} - {ServiceState.DISABLED}
    if states == {ServiceState.DOWN} and is_lasting and not state.in_transition:
        return Severity.ERROR
    return Severity.WARNING
