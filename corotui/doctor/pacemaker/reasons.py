"""Follows the dependencies of a stopped or unpromoted resource to the resource that has the actual problem. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from corotui.cluster.phrasing import format_age, format_list
from corotui.doctor.pacemaker.failures import logged_messages
from corotui.doctor.pacemaker.model import PROBE, AgentAction, DependencyKind, ExitCode
from corotui.doctor.pacemaker.obstacles import (
    Obstacle,
    ObstacleKind,
    attribute_source,
    failure_obstacle,
    promotion_obstacles,
    start_obstacles,
)
from corotui.doctor.pacemaker.view import PacemakerView
from corotui.pacemaker.status import Resource
from corotui.pacemaker.values import is_true

_UNRUNNABLE = re.compile(r"unrunnable (\S+?)(?::\d+)? \w+|colocation with (\S+?)(?::\d+)?")
_MAX_DEPTH = 100
_SLOW_ACTION = 10.0  # seconds after which an unfinished action is reported


@dataclass(frozen=True, slots=True)
class Explanation:
    """Why a resource does not provide its service."""

    root: Resource
    """The resource that has the obstacles. It may be the explained resource itself."""
    obstacles: tuple[Obstacle, ...]
    """The most likely cause first."""
    path: tuple[str, ...] = ()
    """The dependencies that lead to the root, such as "web needs db (constraint db-then-web)"."""


def is_down(resource: Resource) -> bool:
    """True if a resource does not provide its service: it is stopped, has failed everywhere, or is not promoted."""
    working = set(resource.nodes) - set(resource.failed_on) - resource.transitions.keys()
    return not working or resource.blocked or (resource.needs_promotion and not resource.promoted)


def explain(view: PacemakerView, resource: Resource, visited: tuple[str, ...] = ()) -> Explanation:
    """Return why a resource is down. `visited` lists the resources that were followed to reach it."""
    if resource.name in visited or len(visited) > _MAX_DEPTH:
        loop = sorted(visited[visited.index(resource.name) :] if resource.name in visited else visited)
        return Explanation(resource, (Obstacle(ObstacleKind.LOOP, detail=format_list(loop, most=5)),))
    if general := list(_general_obstacles(view, resource)):
        return Explanation(resource, tuple(general))
    if resource.nodes:
        by_node = [promotion_obstacles(view, resource, node) for node in resource.nodes]
    else:
        by_node = [start_obstacles(view, resource, node) for node in view.candidates]
    obstacles = tuple(sorted((found[0] for found in by_node if found), key=lambda obstacle: obstacle.kind))
    is_excluded = all(by_node)
    has_own_cause = is_excluded and any(obstacle.kind is ObstacleKind.FAILURE for obstacle in obstacles)
    needed = _needed_by_obstacles(view, obstacles) if is_excluded else _needed(view, resource)
    if not has_own_cause and (link := next((item for item in needed if item[0].name != resource.name), None)):
        found = explain(view, link[0], (*visited, resource.name))
        if not is_excluded or found.obstacles[0].kind is not ObstacleKind.LOOP:
            return replace(found, path=(f"{resource.name} needs {link[0].name} ({link[1]})", *found.path))
    if is_excluded and obstacles:
        return Explanation(resource, obstacles)
    return _without_obstacle(view, resource)


def _general_obstacles(view: PacemakerView, resource: Resource) -> Iterator[Obstacle]:
    """Yield the first reason that applies to all nodes, if there is one."""
    state = view.state
    config = view.config(resource)
    failures = view.failures(resource)
    role = config.meta.get("target-role")
    unclean = [node.name for node in state.nodes if node.unclean]
    active_failures = [item for item in failures if item.node in resource.failed_on or resource.blocked]
    fatal = [
        item
        for item in failures
        if item.exit_code == ExitCode.NOT_CONFIGURED or config.on_fail.get(item.task) in ("stop", "block")
    ]
    if resource.is_off or (role is not None and resource.nodes and role.value.lower() in ("unpromoted", "slave")):
        yield Obstacle(
            ObstacleKind.DISABLED, "", role.owner if role else resource.name, role.value if role else "Stopped"
        )
    elif not state.quorate and state.no_quorum_policy != "ignore":
        yield Obstacle(ObstacleKind.NO_QUORUM)
    elif state.stops_all:
        yield Obstacle(ObstacleKind.STOP_ALL)
    elif state.maintenance:
        yield Obstacle(ObstacleKind.MAINTENANCE)
    elif unmanaged := unmanaged_obstacle(view, resource):
        yield unmanaged
    elif active_failures or (fatal and not resource.nodes):
        stops = [failure for failure in active_failures if failure.task == "stop"]
        yield from (failure_obstacle(view, resource, failure) for failure in stops or active_failures or fatal)
    elif unclean:
        yield Obstacle(ObstacleKind.UNCLEAN_NODE, unclean[0])
    elif lacks_fence_device(view) and config.meta_value("requires") not in ("nothing", "quorum"):
        yield Obstacle(ObstacleKind.NO_FENCE_DEVICE)
    elif ticket := _missing_ticket(view, resource):
        yield Obstacle(ObstacleKind.TICKET, subject=ticket)
    elif resource.name in view.cib.locks:
        yield Obstacle(ObstacleKind.SHUTDOWN_LOCK, view.cib.locks[resource.name])
    elif config.meta_value("clone-max") == "0":
        yield Obstacle(ObstacleKind.INVALID_CONFIGURATION, detail=f"{config.meta['clone-max'].owner} has clone-max=0")
    elif pending := [
        action for action in view.cib.pending if action.resource == resource.name and action.task != PROBE
    ]:
        yield action_obstacle(view, pending[0])


def lacks_fence_device(view: PacemakerView) -> bool:
    """True if fencing is enabled, but there is neither a fence device nor watchdog fencing."""
    return view.state.fences and not view.cib.fencing.devices and not view.cib.fencing.has_watchdog


def unmanaged_obstacle(view: PacemakerView, resource: Resource) -> Obstacle | None:
    """Return the meta attribute that makes a resource unmanaged, or None if it has none."""
    meta = view.config(resource).meta
    for name, unmanaging in (("maintenance", True), ("is-managed", False)):
        if not resource.managed and name in meta and is_true(meta[name].value) == unmanaging:
            return Obstacle(ObstacleKind.UNMANAGED, subject=meta[name].owner, detail=name)
    return None


def _missing_ticket(view: PacemakerView, resource: Resource) -> str:
    active = {ticket.name for ticket in view.state.tickets if ticket.is_active}
    names = {resource.name, *resource.parents}
    rules = (rule for rule in view.cib.fencing.tickets if rule.ticket not in active and names & set(rule.resources))
    return next((rule.ticket for rule in rules), "")


def action_obstacle(view: PacemakerView, action: AgentAction) -> Obstacle:
    """Return the obstacle for an action that has not finished."""
    age = view.now - action.at
    if age < _SLOW_ACTION:
        return Obstacle(ObstacleKind.ABOUT_TO_START)
    messages = [text for member in view.members(action.resource) for text in logged_messages(view, member, action.node)]
    detail = format_age(age) + (f" ({messages[0].rstrip('.')})" if messages else "")
    return Obstacle(ObstacleKind.ACTION_IN_PROGRESS, action.node, f"the {action.task} of {action.resource}", detail)


def _needed(view: PacemakerView, resource: Resource) -> Iterator[tuple[Resource, str]]:
    """Yield the resources that this resource is waiting for, each with the source of the dependency."""
    for dependency in view.dependencies(resource):
        if dependency.kind is DependencyKind.APART or (dependency.for_promotion and not resource.nodes):
            continue
        source = f"{'group' if dependency.kind is DependencyKind.GROUP else 'constraint'} {dependency.name}"
        for other in view.members(dependency.needed):
            is_unpromoted = dependency.needs_promoted and other.is_clone and not other.promoted
            if is_unpromoted or (is_down(other) and not (other.nodes and other.lacks_promotion)):
                yield other, source
    if resource.name not in view.cib.resources or resource.agent.endswith(":remote") or resource.is_clone:
        # The container, the address and the connection of a bundle depend on each other implicitly.
        siblings = view.members(resource.parents[-1]) if resource.parents else []
        implicit = (other for other in siblings if other.name not in view.cib.resources and not other.nodes)
        yield from ((other, f"bundle {resource.parents[-1]}") for other in implicit if view.failures(other))
    for action in view.scheduler.actions:
        if action.resource == resource.name and action.is_blocked and (match := _UNRUNNABLE.fullmatch(action.reason)):
            yield from (
                (other, "according to crm_simulate") for other in view.members(match[1] or match[2]) if is_down(other)
            )


def _needed_by_obstacles(view: PacemakerView, obstacles: tuple[Obstacle, ...]) -> Iterator[tuple[Resource, str]]:
    """Yield the stopped resources that cause obstacles: the source of an attribute, or a remote node's connection."""
    for obstacle in obstacles:
        if obstacle.kind is ObstacleKind.ATTRIBUTE_RULE and obstacle.constraint is not None:
            for name in obstacle.constraint.attributes:
                if (source := attribute_source(view, name)) is not None and not source.nodes:
                    yield source, f"constraint {obstacle.subject} reads {name}"
        elif obstacle.kind is ObstacleKind.OFFLINE:
            hosts = [
                node.host_resource or node.name
                for node in view.candidates
                if node.name == obstacle.node and node.is_remote
            ]
            members = (member for name in hosts for member in view.members(name))
            yield from ((member, f"remote node {obstacle.node}") for member in members if is_down(member))


def _without_obstacle(view: PacemakerView, resource: Resource) -> Explanation:
    """Explain a resource that some node could run. An unfinished action holds up the rest of its transition."""
    if view.cib.pending:
        oldest = min(view.cib.pending, key=lambda action: action.at)
        root = next(iter(view.members(oldest.resource)), resource)
        return Explanation(root, (action_obstacle(view, oldest),))
    planned = [action for action in view.scheduler.actions if action.resource == resource.name]
    delay = view.cib.options.get("transition-delay", "0")
    if any(not action.is_blocked and action.task != "stop" for action in planned):
        if delay.strip("0s"):
            return Explanation(
                resource, (Obstacle(ObstacleKind.INVALID_CONFIGURATION, detail=f"transition-delay is {delay}"),)
            )
        return Explanation(resource, (Obstacle(ObstacleKind.ABOUT_TO_START),))
    if view.scheduler.errors:
        return Explanation(resource, (Obstacle(ObstacleKind.INVALID_CONFIGURATION, detail=view.scheduler.errors[0]),))
    if failures := view.failures(resource):
        return Explanation(resource, tuple(failure_obstacle(view, resource, failure) for failure in failures))
    if resource.name in (view.scheduler.allowed_nodes or {}) and not planned and not resource.nodes:
        return Explanation(resource, (Obstacle(ObstacleKind.ABOUT_TO_START),))  # it started between the two queries
    return Explanation(resource, (Obstacle(ObstacleKind.UNKNOWN, detail=planned[0].reason if planned else ""),))
