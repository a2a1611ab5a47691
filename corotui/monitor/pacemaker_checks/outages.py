"""Checks for Pacemaker's resources: why a service is down."""

from collections.abc import Iterator, Sequence
from dataclasses import field, replace

from corotui.classes import dataclass
from corotui.cluster.basis import REPORTED, Basis, inferred
from corotui.cluster.finding import Evidence, Finding, PacemakerChange, Remedy, Severity
from corotui.cluster.phrasing import conjugate, format_datetime, format_list
from corotui.monitor.pacemaker_checks.codes import DISABLED, FAILED, NOT_PROMOTED, RESOURCE_STOPPED
from corotui.monitor.pacemaker_checks.fencing import fencing_failure
from corotui.monitor.pacemaker_checks.loops import disturbed_by, loop_of
from corotui.monitor.pacemaker_checks.obstacle_text import (
    HEADLINE_CLAUSES,
    clauses,
    describe,
    failure_remedy,
    obstacle_evidence,
    obstacle_remedies,
)
from corotui.monitor.pacemaker_checks.obstacles import Obstacle, ObstacleKind, failure_obstacle, loop_obstacles
from corotui.monitor.pacemaker_checks.reasons import Explanation, explain, explain_after_cleanup, unmanaged_obstacle
from corotui.monitor.pacemaker_checks.view import Depth, PacemakerView
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.commands import retry_step
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.services import is_connection
from corotui.stack.pacemaker.values import parse_seconds

_NEEDS_PROBE = (ObstacleKind.MAINTENANCE, ObstacleKind.UNMANAGED, ObstacleKind.ABOUT_TO_START, ObstacleKind.UNKNOWN)
"""The obstacles with which a resource may be running, if Pacemaker has not probed it yet."""
_HAS_FAILED = "has failed"
_CODES = {
    ObstacleKind.FAILURE: FAILED,
    ObstacleKind.UNMANAGED: "resource-unmanaged",
    ObstacleKind.DISABLED: DISABLED,
    ObstacleKind.TICKET: "ticket-not-granted",
    ObstacleKind.ACTION_IN_PROGRESS: "resource-action-slow",
}


@dataclass(slots=True)
class ServiceOutage:
    """The resources that are down for the same reason."""

    explanation: Explanation
    resources: list[Resource] = field(default_factory=list)
    paths: list[str] = field(default_factory=list)
    """The dependencies through which the resources need the root."""

    @property
    def kind(self) -> ObstacleKind:
        """The kind of the most likely cause."""
        return self.explanation.obstacles[0].kind

    @property
    def is_waiting(self) -> bool:
        """True if Pacemaker only waits for quorum or for a fencing. That is no fault of the resources."""
        return self.kind in (ObstacleKind.NO_QUORUM, ObstacleKind.UNCLEAN_NODE)

    @property
    def names(self) -> list[str]:
        """The names of the resources, except those that are disabled themselves."""
        return [resource.name for resource in self.resources if not resource.is_off]


def find_outages(view: PacemakerView) -> list[ServiceOutage]:
    """Return the resources that are down, grouped by their cause. The outage of the most resources comes first."""
    outages: dict[tuple[object, ...], ServiceOutage] = {}
    for resource in view.state.needed_resources:
        if not _should_be_explained(view, resource):
            continue
        explanation = explain(view, resource)
        if resource.is_unknown and explanation.obstacles[0].kind in _NEEDS_PROBE:
            continue
        is_specific = explanation.obstacles[0].kind in (ObstacleKind.FAILURE, ObstacleKind.UNKNOWN)
        key = (explanation.obstacles, explanation.root.name if is_specific else "")
        outage = outages.setdefault(key, ServiceOutage(explanation))
        outage.resources.append(resource)
        outage.paths += explanation.path
    return sorted(outages.values(), key=lambda outage: -len(outage.resources))


def _should_be_explained(view: PacemakerView, resource: Resource) -> bool:
    if resource.orphaned or resource.is_stranded or resource.elsewhere or is_active_twice(view, resource):
        return False
    if resource.is_off and resource.nodes:
        return resource.blocked
    is_demoted = view.config(resource).meta_value("target-role") in ("unpromoted", "slave") and not resource.promoted
    return not resource.is_serving or is_demoted


def code_of(kind: ObstacleKind) -> str:
    """Return the finding code for a resource that such an obstacle keeps down."""
    return _CODES.get(kind, RESOURCE_STOPPED)


def basis_of(view: PacemakerView, kind: ObstacleKind) -> Basis:
    """Return the basis of a finding about an obstacle. Without a known one, Pacemaker may only be slow."""
    if kind is ObstacleKind.UNKNOWN:
        return inferred(f"Run `crm_mon -1 --inactive` on {view.state.asked or 'a node'}, and see whether it lasts.")
    return REPORTED


def loop_finding(view: PacemakerView, resource: Resource, severity: Severity, why: str = "") -> Finding | None:
    """Return the finding for a resource that keeps failing, or None. It is the same between two attempts."""
    loop = loop_of(view, resource)
    if loop is None:
        return None
    obstacles = loop_obstacles(view, resource)
    last = max(failure.at for failure in loop.failures)
    return Finding(
        severity,
        FAILED,
        loop.describe(resource, describe(obstacles, most=2)),
        place=resource.name,
        why=f"{why} Pacemaker retries it after each failure. The last one was at {format_datetime(last)}.".lstrip(),
        evidence=obstacle_evidence(view, resource, obstacles),
        remedies=(failure_remedy(view, resource, may_fail_again=True),),
        disturbs=disturbed_by(view, resource),
        basis=REPORTED,
    )


def outage_finding(view: PacemakerView, outage: ServiceOutage) -> Finding:
    """Return the finding for an outage, with the most specific reason in its headline."""
    root = outage.explanation.root
    obstacles = outage.explanation.obstacles
    reasons = clauses(obstacles)
    others = [name for name in outage.names if name != root.name]
    why = [f"In addition, {format_list(reasons[HEADLINE_CLAUSES:], most=4)}."] if reasons[HEADLINE_CLAUSES:] else []
    if others:
        relation = "As a result" if outage.paths else "For the same reason"
        why.append(f"{relation}, {format_list(others, most=8)} {conjugate('is', others)} also down.")
    if outage.kind is ObstacleKind.FAILURE:
        effects = why[-1] if others else ""
        if repeated := loop_finding(view, root, Severity.ERROR, effects):
            return repeated
    why += _consequences(view, root, obstacles)
    condition = condition_of(root, is_recovering=outage.kind is ObstacleKind.ABOUT_TO_START)
    if condition == _HAS_FAILED and outage.kind not in (ObstacleKind.FAILURE, ObstacleKind.GUEST_FENCED):
        condition += ", and is not recovered"  # the obstacle is not why it has failed
    code = code_of(outage.kind)
    paths = (Evidence(text, source="CIB") for text in list(dict.fromkeys(outage.paths))[:3])
    finding = Finding(
        _severity(view, outage),
        NOT_PROMOTED if root.lacks_promotion and not root.blocked else code,
        f"{root.name} {condition} because {describe(obstacles)}.",
        place=root.name,
        why=" ".join(why),
        evidence=(*obstacle_evidence(view, root, obstacles)[:5], *paths),
        remedies=obstacle_remedies(view, root, obstacles),
        basis=basis_of(view, outage.kind),
    )
    if outage.kind is ObstacleKind.FAILURE:
        finding = _with_other_obstacles(view, root, finding)
    if outage.kind is ObstacleKind.DISABLED and others and outage.paths:
        manual = f"If {root.name} must stay off, remove this dependency instead: {outage.paths[-1]}."
        other_way = Remedy(f"let {format_list(others, most=3)} run without {root.name}", manual=manual, decides=True)
        finding = replace(finding, remedies=(*finding.remedies, other_way))
    return _with_delayed_recoveries(view, outage, finding)


def condition_of(resource: Resource, *, is_recovering: bool = False) -> str:
    """Return the state of a resource that is down, such as "is stopped"."""
    if resource.blocked:
        return "is blocked"
    if resource.nodes and resource.failed and not resource.is_serving and not resource.lacks_promotion:
        return "is not available" if is_recovering else _HAS_FAILED
    if resource.transitions or resource.is_unknown:
        return "is not available"
    if not resource.nodes:
        return "is stopped"
    if len(resource.working) < resource.min_instances:
        return f"has {len(resource.working)} of the {resource.min_instances} instances that clone-min requires,"
    return "has no running member" if resource.has_members else "has no promoted instance"


def _with_delayed_recoveries(view: PacemakerView, outage: ServiceOutage, finding: Finding) -> Finding:
    """Put the failed resources first whose recovery waits for the action of another resource."""
    root = outage.explanation.root
    waiting = [item for item in outage.explanation.obstacles if item.kind is ObstacleKind.ACTION_IN_PROGRESS]
    delayed = [item for item in outage.resources if item.name != root.name and item.failed_on and view.failures(item)]
    if not waiting or not delayed:
        return finding
    why = []
    for resource in delayed[:HEADLINE_CLAUSES]:
        failures = [failure_obstacle(view, resource, failure) for failure in view.failures(resource)]
        why.append(f"{resource.name} is down because {describe(failures, most=2)}.")
    why.append("Pacemaker begins no recovery while an action is running, and a cleanup does not change that.")
    names = [resource.name for resource in delayed]
    if others := [name for name in outage.names if name not in names]:
        why.append(f"{format_list(others, most=8)} {conjugate('is', others)} also down.")
    if earlier := [item for item in outage.explanation.obstacles if item.failure]:
        why.append(f"{root.name} has failed before: {describe(earlier, most=2)}.")
    subject = f"{format_list(names, most=4)} {conjugate('is', names)}"
    what = f"{subject} not recovered because {clauses(waiting)[0]}."
    return replace(finding, what=what, place=names[0], why=" ".join(why))


def _with_other_obstacles(view: PacemakerView, resource: Resource, finding: Finding) -> Finding:
    """Add what keeps a failed resource down after a cleanup, and withdraw a cleanup that would change nothing."""
    if unmanaged := unmanaged_obstacle(view, resource):
        why = f"Pacemaker does not recover the resource, because {describe([unmanaged])}. {finding.why}"
        return replace(finding, why=why.strip(), remedies=obstacle_remedies(view, resource, [unmanaged]))
    action = view.slow_action(resource)
    if action is not None and not view.scheduler.will_run(resource.name):
        delay = f"A retry has to wait until the {action.task} of {action.resource} on {action.node} has ended."
        finding = replace(finding, why=f"{finding.why} {delay}".strip())
    remaining = explain_after_cleanup(view, resource)
    if remaining is None:
        return finding
    reasons = describe(remaining.obstacles)
    if remaining.root.name != resource.name:
        reasons = f"it needs {remaining.root.name}, which is down because {reasons}"
    why = f"{finding.why} In a simulation, a cleanup alone does not start {resource.name}, because {reasons}."
    first_steps = [_as_step(item) for item in obstacle_remedies(view, remaining.root, remaining.obstacles)[:1]]
    remedies = []
    for remedy in finding.remedies:
        if remedy.pacemaker_change is PacemakerChange.CLEAN_UP:
            manual = " ".join((*first_steps, retry_step(resource)))
            remedies.append(Remedy(f"allow {resource.name} to run, then clear its failures", manual=manual))
        elif remedy.pacemaker_change is None and remedy.pacemaker_subject == resource.name:
            remedies += [Remedy(f"first let {remaining.root.name} run", manual=step) for step in first_steps]
            remedies.append(remedy)
        else:
            remedies.append(remedy)
    return replace(finding, why=why.strip(), remedies=tuple(remedies))


def _as_step(remedy: Remedy) -> str:
    """Return a remedy as instructions. As a fix of its own, it would fail, because the finding remains."""
    return remedy.manual or f"To {remedy.title}, run `{' && '.join(remedy.commands)}` on {remedy.node}."


def _consequences(view: PacemakerView, root: Resource, obstacles: Sequence[Obstacle]) -> Iterator[str]:
    tasks = {obstacle.failure.task for obstacle in obstacles if obstacle.failure}
    on_fail = {view.config(root).on_fail.get(task) for task in tasks} & {"stop", "block"}
    if on_fail and not view.scheduler.will_run(root.name):
        yield f"The action has on-fail={min(filter(None, on_fail))}, so Pacemaker does not recover the resource."
        if root.blocked and root.unconfirmed_on:
            yield f"Pacemaker does not know whether it is running on {format_list(root.unconfirmed_on, most=4)}."
    elif root.blocked and "stop" in tasks:
        fencing = " and fencing is disabled" if view.state.is_known_unfenced else ""
        yield f"The resource may still be active{fencing}, so Pacemaker does not start it on another node."
    elif tasks and not root.nodes and not view.will_start(root):
        yield _describe_retry(view, root)
    for node in view.state.nodes:
        if node.host_resource == root.name and not root.is_implicit and not node.online:
            yield f"The guest node {node.name} is therefore offline."
    if obstacles[0].kind is ObstacleKind.TIME_RULE:
        yield "Pacemaker has evaluated the rule with the clock and the time zone of its DC."
    if obstacles[0].kind is ObstacleKind.TICKET:
        yield "This is normal at a standby site."


def _describe_retry(view: PacemakerView, resource: Resource) -> str:
    config = view.config(resource)
    expiries = {
        "reconnect_interval": config.parameters.get("reconnect_interval", "") if is_connection(resource) else "",
        "failure-timeout": config.meta_value("failure-timeout"),
    }
    for name, value in expiries.items():
        if parse_seconds(value):
            return f"Pacemaker tries again when the failure expires ({name}={value}), or after a cleanup."
    return "Pacemaker does not try again until the failure is cleaned up."


def _severity(view: PacemakerView, outage: ServiceOutage) -> Severity:
    root = outage.explanation.root
    if outage.kind is ObstacleKind.DISABLED:
        if _stops_other_services(outage):
            return Severity.ERROR
        return Severity.WARNING if root.nodes else Severity.INFO
    if outage.kind is ObstacleKind.TICKET:
        is_standby_site = outage.explanation.obstacles[0].subject in view.cib.booth_tickets
        return Severity.INFO if is_standby_site else Severity.WARNING
    constraint = outage.explanation.obstacles[0].constraint
    is_scheduled = outage.kind is ObstacleKind.TIME_RULE and constraint is not None and constraint.is_recurring
    if is_scheduled or root.is_off_schedule or outage.kind is ObstacleKind.ABOUT_TO_START:
        return Severity.INFO
    return Severity.WARNING if _is_ordinary_start(view, outage) else Severity.ERROR


def _is_ordinary_start(view: PacemakerView, outage: ServiceOutage) -> bool:
    """True for a start that has used less than half of its timeout, follows no failure and delays no other service."""
    action = outage.explanation.obstacles[0].action
    if action is None or action.task != "start":
        return False
    for resource in outage.resources:
        if view.failures(resource) or resource.service != outage.explanation.root.service:
            return False
    return view.age(action) < view.scheduler.action_timeouts.get(action.resource, 0.0) / 2


def _stops_other_services(outage: ServiceOutage) -> bool:
    """True if a disabled resource keeps more than its own address down, which the operator may not have expected."""
    root = outage.explanation.root
    for resource in outage.resources:
        is_own_address = resource.service == root.service and traits_of(resource.agent).is_address
        if resource.name != root.name and not resource.is_off and not is_own_address:
            return True
    return False


def is_active_twice(view: PacemakerView, resource: Resource) -> bool:
    """True if more instances are running or promoted than the configuration allows."""
    # crm_mon keeps the last role of an instance in a failed guest until the guest is fenced.
    lost = {node.name for node in view.state.nodes if node.host_resource and not node.online}
    lost.update(resource.failed_on)  # the probe of a crashed primary reports it as promoted and failed
    is_promoted_twice = len(set(resource.promoted) - lost) > max(view.config(resource).promoted_max, 1)
    return resource.is_active_twice or (resource.name in view.cib.resources and is_promoted_twice)


def is_loss_of_node(view: PacemakerView, outage: ServiceOutage) -> bool:
    """True if the finding about an unclean node already reports the outage."""
    root = outage.explanation.root
    obstacles = outage.explanation.obstacles
    if view.is_lost_connection(root):
        return True
    if view.depth is Depth.STATUS or len(obstacles) > 1:
        return False
    # That finding has this failure, and a cleanup would not prevent the fencing.
    return fencing_failure(view, obstacles[0].node) == (root, obstacles[0])
