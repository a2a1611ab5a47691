"""Checks for Pacemaker's resources: why a service is down, and why a running service is unprotected."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import field, replace

from corotui.classes import dataclass
from corotui.cluster.finding import Evidence, Finding, PacemakerChange, Remedy, Severity
from corotui.cluster.phrasing import format_datetime, format_list
from corotui.cluster.subject import Part, Subject, subjects_on
from corotui.diagnosis.doctor.causes.placement import address_findings, misplaced_findings, read_only_findings
from corotui.diagnosis.doctor.pacemaker.failover import alternatives, lost_nodes
from corotui.diagnosis.doctor.pacemaker.obstacle_text import (
    clauses,
    failure_remedy,
    obstacle_evidence,
    obstacle_remedies,
)
from corotui.diagnosis.doctor.pacemaker.obstacles import (
    Obstacle,
    ObstacleKind,
    failure_obstacle,
    health_obstacles,
)
from corotui.diagnosis.doctor.pacemaker.reasons import Explanation, explain, explain_after_cleanup, unmanaged_obstacle
from corotui.diagnosis.doctor.pacemaker.unwatched import can_check, is_unwatched
from corotui.diagnosis.doctor.pacemaker.view import PacemakerView
from corotui.monitor.resource_findings import monitor_findings
from corotui.stack.pacemaker.commands import retry_step
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.services import is_connection, is_container
from corotui.stack.pacemaker.values import INFINITY, PROBE, parse_seconds

DISABLED = "resource-disabled"
"""Finding code for a resource that an operator has disabled."""
_MANY_FAILURES = 3
_RECENT = 1800.0  # seconds for which repeated failures are a warning
_HEADLINE_CLAUSES = 3
_NEEDS_PROBE = (ObstacleKind.MAINTENANCE, ObstacleKind.UNMANAGED, ObstacleKind.ABOUT_TO_START, ObstacleKind.UNKNOWN)
"""The obstacles with which a resource may be running, if Pacemaker has not probed it yet."""
_CODES = {
    ObstacleKind.FAILURE: "resource-failed",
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
    if resource.orphaned or resource.is_stranded or resource.elsewhere or _is_active_twice(view, resource):
        return False
    if resource.is_off and resource.nodes:
        return resource.blocked
    is_demoted = view.config(resource).meta_value("target-role") in ("unpromoted", "slave") and not resource.promoted
    return not resource.is_serving or is_demoted


def outage_finding(view: PacemakerView, outage: ServiceOutage) -> Finding:
    """Return the finding for an outage, with the most specific reason in its headline."""
    root = outage.explanation.root
    obstacles = outage.explanation.obstacles
    reasons = clauses(obstacles)
    others = [name for name in outage.names if name != root.name]
    why = [f"In addition, {format_list(reasons[_HEADLINE_CLAUSES:], most=4)}."] if reasons[_HEADLINE_CLAUSES:] else []
    if others:
        relation = "As a result" if outage.paths else "For the same reason"
        why.append(f"{relation}, {format_list(others, most=8)} {'is' if len(others) == 1 else 'are'} also down.")
    why += _consequences(view, root, obstacles)
    if root.blocked:
        condition = "is blocked"
    elif root.nodes and root.failed_on and not root.is_serving and not root.lacks_promotion:
        condition = "is not available" if outage.kind is ObstacleKind.ABOUT_TO_START else "has failed"
    elif root.transitions or root.is_unknown:
        condition = "is not available"
    elif not root.nodes:
        condition = "is stopped"
    elif len(root.working) < root.min_instances:
        condition = f"has {len(root.working)} of the {root.min_instances} instances that clone-min requires,"
    else:
        condition = "has no promoted instance"
    code = _CODES.get(outage.kind, "resource-stopped")
    paths = (Evidence(text, source="CIB") for text in list(dict.fromkeys(outage.paths))[:3])
    finding = Finding(
        _severity(view, outage),
        "resource-not-promoted" if root.lacks_promotion and not root.blocked else code,
        f"{root.name} {condition} because {_joined(reasons[:_HEADLINE_CLAUSES])}.",
        place=root.name,
        why=" ".join(why),
        evidence=(*obstacle_evidence(view, root, obstacles)[:5], *paths),
        remedies=obstacle_remedies(view, root, obstacles),
        certain=outage.kind is not ObstacleKind.UNKNOWN,
    )
    if outage.kind is ObstacleKind.FAILURE:
        finding = _with_other_obstacles(view, root, finding)
    if outage.kind is ObstacleKind.DISABLED and others and outage.paths:
        manual = f"If {root.name} must stay off, remove this dependency instead: {outage.paths[-1]}."
        other_way = Remedy(f"let {format_list(others, most=3)} run without {root.name}", manual=manual)
        finding = replace(finding, remedies=(*finding.remedies, other_way))
    return _with_delayed_recoveries(view, outage, finding)


def _with_delayed_recoveries(view: PacemakerView, outage: ServiceOutage, finding: Finding) -> Finding:
    """Put the failed resources first whose recovery waits for the action of another resource."""
    root = outage.explanation.root
    waiting = [item for item in outage.explanation.obstacles if item.kind is ObstacleKind.ACTION_IN_PROGRESS]
    delayed = [item for item in outage.resources if item.name != root.name and item.failed_on and view.failures(item)]
    if not waiting or not delayed:
        return finding
    why = []
    for resource in delayed[:_HEADLINE_CLAUSES]:
        failures = [failure_obstacle(view, resource, failure) for failure in view.failures(resource)]
        why.append(f"{resource.name} is down because {_joined(clauses(failures)[:2])}.")
    why.append("Pacemaker begins no recovery while an action is running, and a cleanup does not change that.")
    names = [resource.name for resource in delayed]
    if others := [name for name in outage.names if name not in names]:
        why.append(f"{format_list(others, most=8)} {'is' if len(others) == 1 else 'are'} also down.")
    if earlier := clauses([item for item in outage.explanation.obstacles if item.failure]):
        why.append(f"{root.name} has failed before: {_joined(earlier[:2])}.")
    subject = f"{format_list(names, most=4)} {'is' if len(names) == 1 else 'are'}"
    what = f"{subject} not recovered because {clauses(waiting)[0]}."
    return replace(finding, what=what, place=names[0], why=" ".join(why))


def _with_other_obstacles(view: PacemakerView, resource: Resource, finding: Finding) -> Finding:
    """Add what keeps a failed resource down after a cleanup, and withdraw a cleanup that would change nothing."""
    action = view.slow_action(resource)
    if action is not None and not view.scheduler.will_run(resource.name):
        delay = f"A retry has to wait until the {action.task} of {action.resource} on {action.node} has ended."
        finding = replace(finding, why=f"{finding.why} {delay}".strip())
    remaining = explain_after_cleanup(view, resource)
    if remaining is None:
        return finding
    reasons = _joined(clauses(remaining.obstacles)[:_HEADLINE_CLAUSES])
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


def _joined(reasons: Sequence[str]) -> str:
    return ", and ".join(reasons)


def _consequences(view: PacemakerView, root: Resource, obstacles: Sequence[Obstacle]) -> Iterator[str]:
    tasks = {obstacle.failure.task for obstacle in obstacles if obstacle.failure}
    on_fail = {view.config(root).on_fail.get(task) for task in tasks} & {"stop", "block"}
    if on_fail and not view.scheduler.will_run(root.name):
        yield f"The action has on-fail={min(filter(None, on_fail))}, so Pacemaker does not recover the resource."
    elif root.blocked and "stop" in tasks:
        fencing = "" if view.state.fences else " and fencing is disabled"
        yield f"The resource may still be active{fencing}, so Pacemaker does not start it on another node."
    elif tasks and not root.nodes and not view.will_start(root):
        yield _describe_retry(view, root)
    for node in view.state.nodes:
        if node.host_resource == root.name and not root.is_implicit and not node.online:
            yield f"The guest node {node.name} is therefore offline."
    if obstacles[0].kind is ObstacleKind.TIME_RULE:
        yield "corotui does not evaluate dates. This is the result of Pacemaker's scheduler."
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
        if any(name != root.name for name in outage.names):
            return Severity.ERROR
        return Severity.WARNING if root.nodes else Severity.INFO
    if outage.kind is ObstacleKind.TICKET:
        is_standby_site = outage.explanation.obstacles[0].subject in view.cib.booth_tickets
        return Severity.INFO if is_standby_site else Severity.WARNING
    constraint = outage.explanation.obstacles[0].constraint
    is_scheduled = outage.kind is ObstacleKind.TIME_RULE and constraint is not None and constraint.is_recurring
    if is_scheduled or outage.kind is ObstacleKind.ABOUT_TO_START:
        return Severity.INFO
    return Severity.ERROR


def dead_resources(view: PacemakerView) -> dict[str, str]:
    """Return the node of each resource that Pacemaker shows as started, although it is not running."""
    return {name: node for node, host in view.hosts.items() for name in host.dead}


def services_of(view: PacemakerView, resources: Collection[str]) -> tuple[Subject, ...]:
    """Return the services that need these resources, as subjects."""
    services = [item for item in view.state.services if any(part.name in resources for part in item.resources)]
    return subjects_on([service.name for service in services], Part.SERVICE)


def running_findings(view: PacemakerView) -> Iterator[Finding]:
    """Yield the problems of the resources that Pacemaker shows as running."""
    yield from read_only_findings(view)
    yield from address_findings(view)
    yield from misplaced_findings(view)
    unprotected: dict[tuple[Obstacle, ...], Finding] = {}
    for resource in view.state.service_resources:
        if _is_active_twice(view, resource):
            yield _active_twice(view, resource)
        elif resource.is_implicit and not resource.is_serving:
            continue
        elif resource.orphaned and resource.nodes and (resource.blocked or not resource.transitions):
            yield _orphan(view, resource)
        elif not resource.is_serving or resource.is_stranded or resource.is_misplaced:
            continue
        elif obstacles := lost_nodes(view, resource):
            unprotected.setdefault(obstacles, _unprotected(view, resource, obstacles))
        elif failed := _recovered(view, resource):
            yield failed
    yield from unprotected.values()
    yield from _missing_parts(view)
    yield from _unwatched(view)
    yield from _unhealthy_nodes(view)
    dead = dead_resources(view)
    yield from monitor_findings([name for name in view.state.unmonitored if name not in dead])


def _missing_parts(view: PacemakerView) -> Iterator[Finding]:
    """Yield a finding for each working service that lacks a container or the connection to its guest node."""
    for service in view.state.services:
        missing = [part for part in service.implicit if part.is_wanted and not (part.is_serving or part.is_unknown)]
        if not service.is_working or not missing:
            continue
        explanation = explain(view, max(missing, key=is_container))
        obstacles = explanation.obstacles
        if obstacles[0].kind in (ObstacleKind.ABOUT_TO_START, ObstacleKind.NO_QUORUM, ObstacleKind.UNCLEAN_NODE):
            continue
        root = explanation.root
        reasons = _joined(clauses(obstacles)[:_HEADLINE_CLAUSES])
        containers = list(filter(is_container, service.implicit))
        running = sum(container.is_serving for container in containers)
        what = f"{service.name} is degraded: {root.name} is not running because {reasons}."
        if is_container(root):
            what = f"{service.name} has {running} of its {len(containers)} replicas because {reasons}."
        yield Finding(
            Severity.WARNING,
            _CODES.get(obstacles[0].kind, "resource-stopped"),
            what,
            place=service.name,
            why=f"The service is running on {format_list(service.main.working, most=4)}.",
            evidence=obstacle_evidence(view, root, obstacles),
            remedies=obstacle_remedies(view, root, obstacles),
            certain=obstacles[0].kind is not ObstacleKind.UNKNOWN,
        )


def _is_active_twice(view: PacemakerView, resource: Resource) -> bool:
    # crm_mon keeps the last role of an instance in a failed guest until the guest is fenced.
    lost = {node.name for node in view.state.nodes if node.host_resource and not node.online}
    is_promoted_twice = len(set(resource.promoted) - lost) > max(view.config(resource).promoted_max, 1)
    return resource.is_active_twice or (resource.name in view.cib.resources and is_promoted_twice)


def _active_twice(view: PacemakerView, resource: Resource) -> Finding:
    role, nodes = ("promoted", resource.promoted) if resource.is_clone else ("running", resource.nodes)
    why = "The instances may write to the same data. The service may have been started by hand or at boot."
    if view.config(resource).meta_value("multiple-active") == "block":
        why += " The resource has multiple-active=block, so Pacemaker does not stop either instance."
    what = f"{resource.name} is {role} on {format_list(nodes)} simultaneously."
    return Finding(Severity.ERROR, "resource-twice", what, place=resource.name, why=why)


def _orphan(view: PacemakerView, resource: Resource) -> Finding:
    obstacles = [failure_obstacle(view, resource, failure) for failure in view.failures(resource)]
    reason = f", because {_joined(clauses(obstacles)[:1])}" if obstacles else ""
    return Finding(
        Severity.WARNING,
        "resource-failed" if obstacles else "resource-unmanaged",
        f"{resource.name} was removed from the configuration but is still active on "
        f"{format_list(resource.nodes)}{reason}.",
        place=resource.name,
        evidence=obstacle_evidence(view, resource, obstacles),
    )


def _unprotected(view: PacemakerView, resource: Resource, obstacles: tuple[Obstacle, ...]) -> Finding:
    reasons = _joined(clauses(obstacles)[:_HEADLINE_CLAUSES])
    recovers = view.scheduler.recovers.get(resource.name)
    has_failover = recovers or not all(alternatives(view, resource).values())
    is_replicated = resource.is_clone and not resource.promoted
    where = format_list(resource.promoted or resource.nodes, most=3)
    failures = [obstacle.failure for obstacle in obstacles if obstacle.failure]
    if has_failover or is_replicated:
        excluded = format_list(sorted(obstacle.node for obstacle in obstacles), most=4)
        what = f"{resource.name} cannot {'run on' if is_replicated else 'fail over to'} {excluded} because {reasons}."
        why = f"The resource is running on {where}."
        is_minor = obstacles[0].kind is ObstacleKind.LEFTOVER_BAN and not is_replicated
    else:
        what = f"{resource.name} has no node left to fail over to because {reasons}."
        why = f"The resource is running on {where}, and will stay down if that node fails."
        is_minor = False
    has_failed = resource.is_clone and any(failure.task != PROBE for failure in failures)
    return Finding(
        Severity.INFO if is_minor else Severity.WARNING,
        "resource-failed" if has_failed else "resource-no-failover",
        what,
        place=resource.name,
        why=why,
        evidence=obstacle_evidence(view, resource, obstacles),
        remedies=obstacle_remedies(view, resource, obstacles),
        certain=has_failover or is_replicated or recovers is not None,
    )


def _recovered(view: PacemakerView, resource: Resource) -> Finding | None:
    """Return the finding for a resource that has failed and is running again, or still has working instances."""
    failures = sorted(view.failures(resource), key=lambda failure: -failure.at)
    failures = [failure for failure in failures if failure.task != PROBE or failure.node in resource.failed_on]
    if not failures:
        return None
    obstacles = [failure_obstacle(view, resource, failure) for failure in failures]
    reasons = _joined(clauses(obstacles)[:2])
    count = sum(view.cib.fail_counts.get(resource.name, {}).values())
    age = view.now - failures[0].at
    is_repeating = _MANY_FAILURES <= count < INFINITY and age < _RECENT
    is_ignored = view.config(resource).on_fail.get(failures[0].task) == "ignore"
    if is_ignored:
        what = f"{resource.name} is shown as started although {reasons}, because the action has on-fail=ignore."
    elif resource.failed_on:
        what = f"{resource.name} has a failed instance because {reasons}."
    elif is_repeating:
        what = f"{resource.name} keeps failing and being restarted: {reasons}."
    elif is_unwatched(resource, view.state):
        what = f"{resource.name} was recovered after {reasons}, but is not monitored now."
    else:
        what = f"{resource.name} is running again after {reasons}."
    is_current = is_repeating or is_ignored or bool(resource.failed_on)
    return Finding(
        Severity.WARNING if is_current else Severity.INFO,
        "resource-failed" if is_current else "resource-failed-once",
        what,
        place=resource.name,
        why=f"The last failure was at {format_datetime(failures[0].at)}.",
        evidence=obstacle_evidence(view, resource, obstacles),
        remedies=(failure_remedy(view, resource, may_fail_again=is_current or failures[0].task != "monitor"),),
    )


def _unwatched(view: PacemakerView) -> Iterator[Finding]:
    """Yield the running resources that are unmanaged, and those that have died while nothing monitored them."""
    dead = dead_resources(view)
    in_maintenance = {node.name for node in view.state.nodes if node.maintenance}
    unmanaged: dict[Obstacle, list[Resource]] = {}
    for resource in view.state.service_resources:
        if resource.nodes and resource.is_serving and (obstacle := unmanaged_obstacle(view, resource)):
            unmanaged.setdefault(obstacle, []).append(resource)
        elif resource.name in dead and not view.state.maintenance and dead[resource.name] not in in_maintenance:
            manual = "Add a monitor action with an interval, or enable it. Pacemaker then restarts the resource."
            yield Finding(
                Severity.ERROR,
                "resource-not-monitored",
                f"{resource.name} is not running on {dead[resource.name]}, and Pacemaker has not noticed because the "
                "resource has no enabled monitor action.",
                place=resource.name,
                remedies=(Remedy(f"monitor {resource.name}", manual=manual),),
                breaks=services_of(view, [resource.name]),
            )
    for obstacle, resources in unmanaged.items():
        first = next((resource for resource in resources if resource.name in dead), resources[0])
        others = [resource.name for resource in resources if resource is not first]
        reason = clauses([obstacle])[0]
        why = "Pacemaker does not restart or move an unmanaged resource, and may not notice if it stops."
        if first.name in dead:
            what = f"{first.name} is not running on {dead[first.name]}, and is not restarted because {reason}."
            why = "Pacemaker still shows the resource as started."
        else:
            what = f"{first.name} is not protected because {reason}."
        yield Finding(
            Severity.ERROR if first.name in dead else Severity.WARNING,
            "resource-unmanaged",
            what,
            place=first.name,
            why=f"{why} The setting also applies to {format_list(others, most=8)}." if others else why,
            remedies=obstacle_remedies(view, first, [obstacle]),
            breaks=services_of(view, [resource.name for resource in resources if resource.name in dead]),
        )


def unchecked_findings(view: PacemakerView) -> Iterator[Finding]:
    """Yield a note about the resources that neither Pacemaker nor the doctor has checked."""
    checked = {name for host in view.hosts.values() for name in host.checked}
    resources = view.state.service_resources
    unchecked = [item for item in resources if item.name not in checked and is_unwatched(item, view.state)]
    if not unchecked:
        return
    remedies = []
    if names := [item.name for item in unchecked if can_check(item)]:
        remedies.append(Remedy(f"check {format_list(names, most=4)}", manual="Run `corotui doctor --run-agents`."))
    if names := [item.name for item in unchecked if not can_check(item)]:
        manual = "Use the service's own tools. The doctor does not run these agents, even with --run-agents."
        remedies.append(Remedy(f"check {format_list(names, most=4)}", manual=manual))
    yield Finding(
        Severity.INFO,
        "resource-not-checked",
        f"Pacemaker does not monitor {format_list([item.name for item in unchecked], most=4)}, and the doctor has not "
        f"checked whether {'it is' if len(unchecked) == 1 else 'they are'} still running.",
        why="The check runs the monitor action of the resource agent. Some agents change the node or the promotion "
        "scores in that action.",
        remedies=tuple(remedies),
    )


def _unhealthy_nodes(view: PacemakerView) -> Iterator[Finding]:
    obstacles = [item for node in view.ordinary_nodes if node.online for item in health_obstacles(view, node.name)]
    if obstacles and view.state.running:
        yield Finding(
            Severity.WARNING,
            "node-unhealthy",
            f"Resources cannot run on {format_list(sorted({item.node for item in obstacles}), most=4)} because "
            f"{_joined(clauses(obstacles)[:_HEADLINE_CLAUSES])}.",
            remedies=obstacle_remedies(view, view.state.service_resources[0], obstacles),
        )
