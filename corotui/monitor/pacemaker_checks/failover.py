"""Finds the nodes to which a running resource cannot fail over. Pure."""

from corotui.monitor.pacemaker_checks.obstacles import (
    DELIBERATE,
    Obstacle,
    ObstacleKind,
    attribute_source,
    promotion_obstacles,
    start_obstacles,
)
from corotui.monitor.pacemaker_checks.view import Depth, PacemakerView
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import DependencyKind

_UNINTENDED = (
    ObstacleKind.FAILURE,
    ObstacleKind.LEFTOVER_BAN,
    ObstacleKind.ATTRIBUTE_RULE,
    ObstacleKind.CAPACITY,
    ObstacleKind.NO_PROMOTION_SCORE,
)
"""The obstacles that take a node away from a running resource without a lasting decision by an operator."""


def nodes_without_failover(view: PacemakerView) -> dict[str, list[str]]:
    """Return the resources that seem to have no node to fail over to, by the node whose failure would show that."""
    hosts = {node.name: node.host_resource for node in view.state.nodes if node.host_resource}
    suspects: dict[str, list[str]] = {}
    for resource in view.state.needed_resources:
        is_replicated = resource.is_clone and not resource.promoted
        if not resource.is_serving or is_replicated or not lost_nodes(view, resource):
            continue
        if all(alternatives(view, resource).values()):
            node = (resource.promoted or resource.nodes)[0]
            for host in view.members(hosts.get(node, "")):  # a guest fails with the node that hosts it
                node = next(iter(host.nodes), node)
            suspects.setdefault(node, []).append(resource.name)
    return suspects


def alternatives(view: PacemakerView, resource: Resource) -> dict[str, list[Obstacle]]:
    """Return the obstacles on each node that does not have the resource, or its promoted role, now."""
    partners = [
        member
        for dependency in view.dependencies(resource)
        if dependency.kind in (DependencyKind.COLOCATION, DependencyKind.GROUP) and not dependency.for_promotion
        for member in view.members(dependency.needed)[:1]
    ]
    found = {}
    for node in view.candidates(resource):
        if node.name not in resource.nodes:
            inherited = (item for partner in partners for item in start_obstacles(view, partner, node))
            obstacles = [item for item in inherited if item.kind in DELIBERATE] or start_obstacles(view, resource, node)
        elif resource.promoted and node.name not in resource.promoted:
            obstacles = promotion_obstacles(view, resource, node.name)
        else:
            continue
        found[node.name] = [item for item in obstacles if item.kind is not ObstacleKind.COLOCATION]
    return found


def lost_nodes(view: PacemakerView, resource: Resource) -> tuple[Obstacle, ...]:
    """Return the obstacles on the other nodes, if one of them is unintended and worth reporting."""
    if resource.name not in view.cib.resources or not resource.is_probed or view.state.in_transition:
        return ()
    by_node = alternatives(view, resource)
    obstacles = sorted((found[0] for found in by_node.values() if found), key=lambda obstacle: obstacle.kind)
    unintended = [obstacle for obstacle in obstacles if _is_unintended(view, obstacle)]
    # Only a simulation shows whether capacities and promotion scores really prevent a failover.
    may_stay_down = view.depth is Depth.SCHEDULER and not view.scheduler.recovers.get(resource.name)
    if all(by_node.values()) and unintended and may_stay_down:
        return tuple(obstacles)
    reported = (ObstacleKind.FAILURE, ObstacleKind.LEFTOVER_BAN, ObstacleKind.ATTRIBUTE_RULE)
    return tuple(obstacle for obstacle in unintended if obstacle.kind in reported)


def _is_unintended(view: PacemakerView, obstacle: Obstacle) -> bool:
    """A rule is a lasting decision, such as the choice of a site, unless it tests connectivity."""
    if obstacle.kind is ObstacleKind.ATTRIBUTE_RULE and obstacle.constraint is not None:
        return any(attribute_source(view, name) for name in obstacle.constraint.attributes)
    return obstacle.kind in _UNINTENDED
