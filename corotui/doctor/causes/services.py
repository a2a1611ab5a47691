"""Checks for Pacemaker's resources: why a service is down, and why a running service is unprotected."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_age, format_list
from corotui.cluster.text import parse_int
from corotui.doctor.pacemaker.model import PROBE, DependencyKind
from corotui.doctor.pacemaker.obstacle_text import clauses, obstacle_evidence, obstacle_remedies
from corotui.doctor.pacemaker.obstacles import (
    DELIBERATE,
    Obstacle,
    ObstacleKind,
    attribute_source,
    failure_obstacle,
    health_obstacles,
    promotion_obstacles,
    start_obstacles,
)
from corotui.doctor.pacemaker.reasons import Explanation, explain, is_down, unmanaged_obstacle
from corotui.doctor.pacemaker.view import PacemakerView
from corotui.pacemaker.commands import cleanup_remedy
from corotui.pacemaker.status import PendingAction, Resource
from corotui.pacemaker.values import INFINITY

DISABLED = "resource-disabled"
"""Finding code for a resource that an operator has disabled."""
_MANY_FAILURES = 3
_RECENT = 1800.0  # seconds for which repeated failures are a warning
_HEADLINE_CLAUSES = 3
_UNINTENDED = (
    ObstacleKind.FAILURE,
    ObstacleKind.LEFTOVER_BAN,
    ObstacleKind.ATTRIBUTE_RULE,
    ObstacleKind.CAPACITY,
    ObstacleKind.NO_PROMOTION_SCORE,
)
"""The obstacles that take a node away from a running resource without a lasting decision by an operator."""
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
    for resource in view.state.service_resources:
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
    if resource.orphaned or resource.is_stranded or _is_active_twice(view, resource):
        return False
    if resource.is_off and resource.nodes:
        return resource.blocked
    is_demoted = view.config(resource).meta_value("target-role") in ("unpromoted", "slave") and not resource.promoted
    return is_down(resource) or is_demoted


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
    elif root.nodes and root.failed_on and is_down(root) and not root.lacks_promotion:
        condition = "has failed"
    elif root.transitions or root.is_unknown:
        condition = "is not available"
    else:
        condition = "has no promoted instance" if root.nodes else "is stopped"
    code = _CODES.get(outage.kind, "resource-stopped")
    paths = (Evidence(text, source="CIB") for text in list(dict.fromkeys(outage.paths))[:3])
    return Finding(
        _severity(view, outage),
        "resource-not-promoted" if root.lacks_promotion and not root.blocked else code,
        f"{root.name} {condition} because {_joined(reasons[:_HEADLINE_CLAUSES])}.",
        place=root.name,
        why=" ".join(why),
        evidence=(*obstacle_evidence(view, root, obstacles)[:5], *paths),
        remedies=obstacle_remedies(view, root, obstacles),
        certain=outage.kind is not ObstacleKind.UNKNOWN,
    )


def _joined(reasons: Sequence[str]) -> str:
    return ", and ".join(reasons)


def _consequences(view: PacemakerView, root: Resource, obstacles: Sequence[Obstacle]) -> Iterator[str]:
    tasks = {obstacle.failure.task for obstacle in obstacles if obstacle.failure}
    on_fail = {view.config(root).on_fail.get(task) for task in tasks} & {"stop", "block"}
    if on_fail:
        yield f"The action has on-fail={min(filter(None, on_fail))}, so Pacemaker does not recover the resource."
    elif root.blocked and "stop" in tasks:
        fencing = "" if view.state.fences else " and fencing is disabled"
        yield f"The resource may still be active{fencing}, so Pacemaker does not start it on another node."
    elif tasks and not root.nodes:
        yield "Pacemaker does not try again until the failure is cleaned up."
    if obstacles[0].kind is ObstacleKind.TICKET:
        yield "This is normal at a standby site."


def _severity(view: PacemakerView, outage: ServiceOutage) -> Severity:
    root = outage.explanation.root
    if outage.kind is ObstacleKind.DISABLED:
        if any(name != root.name for name in outage.names):
            return Severity.ERROR
        return Severity.WARNING if root.nodes else Severity.INFO
    if outage.kind is ObstacleKind.TICKET:
        is_standby_site = outage.explanation.obstacles[0].subject in view.cib.booth_tickets
        return Severity.INFO if is_standby_site else Severity.WARNING
    if outage.kind is ObstacleKind.ABOUT_TO_START:
        return Severity.INFO
    return Severity.ERROR


def dead_resources(view: PacemakerView) -> dict[str, str]:
    """Return the node of each resource that Pacemaker shows as started, although it is not running."""
    return {name: node for node, host in view.hosts.items() for name in host.dead}


def running_findings(view: PacemakerView) -> Iterator[Finding]:
    """Yield the problems of the resources that Pacemaker shows as running."""
    unprotected: dict[tuple[Obstacle, ...], Finding] = {}
    for resource in view.state.service_resources:
        if _is_active_twice(view, resource):
            yield _active_twice(view, resource)
        elif resource.orphaned and resource.nodes and (resource.blocked or not resource.transitions):
            yield _orphan(view, resource)
        elif is_down(resource) or resource.is_stranded:
            continue
        elif obstacles := _lost_nodes(view, resource):
            unprotected.setdefault(obstacles, _unprotected(view, resource, obstacles))
        elif failed := _recovered(view, resource):
            yield failed
    yield from unprotected.values()
    yield from _unwatched(view)
    yield from _unhealthy_nodes(view)


def _is_active_twice(view: PacemakerView, resource: Resource) -> bool:
    if resource.is_clone:
        config = view.config(resource)
        limit = parse_int(config.meta_value("promoted-max") or config.meta_value("master-max")) or 1
        is_known = resource.name in view.cib.resources and not view.cib.fencing.remote_nodes
        return is_known and len(resource.promoted) > limit
    return len(resource.nodes) > 1 and PendingAction.MIGRATING not in resource.transitions.values()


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


def _alternatives(view: PacemakerView, resource: Resource) -> dict[str, list[Obstacle]]:
    """Return the obstacles on each node that does not have the resource, or its promoted role, now."""
    partners = [
        member
        for dependency in view.dependencies(resource)
        if dependency.kind in (DependencyKind.COLOCATION, DependencyKind.GROUP) and not dependency.for_promotion
        for member in view.members(dependency.needed)[:1]
    ]
    found = {}
    for node in view.candidates:
        if node.name not in resource.nodes:
            inherited = (item for partner in partners for item in start_obstacles(view, partner, node))
            obstacles = [item for item in inherited if item.kind in DELIBERATE] or start_obstacles(view, resource, node)
        elif resource.promoted and node.name not in resource.promoted:
            obstacles = promotion_obstacles(view, resource, node.name)
        else:
            continue
        found[node.name] = [item for item in obstacles if item.kind is not ObstacleKind.COLOCATION]
    return found


def _lost_nodes(view: PacemakerView, resource: Resource) -> tuple[Obstacle, ...]:
    """Return the obstacles on the other nodes, if one of them is unintended and worth reporting."""
    if resource.name not in view.cib.resources or not resource.is_probed or view.state.in_transition:
        return ()
    by_node = _alternatives(view, resource)
    obstacles = sorted((found[0] for found in by_node.values() if found), key=lambda obstacle: obstacle.kind)
    unintended = [obstacle for obstacle in obstacles if _is_unintended(view, obstacle)]
    if all(by_node.values()) and unintended:
        return tuple(obstacles)
    reported = (ObstacleKind.FAILURE, ObstacleKind.LEFTOVER_BAN, ObstacleKind.ATTRIBUTE_RULE)
    return tuple(obstacle for obstacle in unintended if obstacle.kind in reported)


def _is_unintended(view: PacemakerView, obstacle: Obstacle) -> bool:
    """A rule is a lasting decision, such as the choice of a site, unless it tests connectivity."""
    if obstacle.kind is ObstacleKind.ATTRIBUTE_RULE and obstacle.constraint is not None:
        return any(attribute_source(view, name) for name in obstacle.constraint.attributes)
    return obstacle.kind in _UNINTENDED


def _unprotected(view: PacemakerView, resource: Resource, obstacles: tuple[Obstacle, ...]) -> Finding:
    reasons = _joined(clauses(obstacles)[:_HEADLINE_CLAUSES])
    has_failover = not all(_alternatives(view, resource).values())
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
    else:
        what = f"{resource.name} is running again after {reasons}."
    is_current = is_repeating or is_ignored or bool(resource.failed_on)
    return Finding(
        Severity.WARNING if is_current else Severity.INFO,
        "resource-failed" if is_current else "resource-failed-once",
        what,
        place=resource.name,
        why=f"The last failure was {format_age(age)} ago.",
        evidence=obstacle_evidence(view, resource, obstacles),
        remedies=(cleanup_remedy(view.state, resource, may_fail_again=is_current or failures[0].task != "monitor"),),
    )


def _unwatched(view: PacemakerView) -> Iterator[Finding]:
    """Yield the running resources that are unmanaged, and those that have died while nothing monitored them."""
    dead = dead_resources(view)
    in_maintenance = {node.name for node in view.state.nodes if node.maintenance}
    unmanaged: dict[Obstacle, list[Resource]] = {}
    for resource in view.state.service_resources:
        if resource.nodes and not is_down(resource) and (obstacle := unmanaged_obstacle(view, resource)):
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
        )


def _unhealthy_nodes(view: PacemakerView) -> Iterator[Finding]:
    obstacles = [item for node in view.candidates if node.online for item in health_obstacles(view, node.name)]
    if obstacles and view.state.running:
        yield Finding(
            Severity.WARNING,
            "node-unhealthy",
            f"Resources cannot run on {format_list(sorted({item.node for item in obstacles}), most=4)} because "
            f"{_joined(clauses(obstacles)[:_HEADLINE_CLAUSES])}.",
            remedies=obstacle_remedies(view, view.state.service_resources[0], obstacles),
        )
