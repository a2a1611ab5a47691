"""Follows the dependencies of a stopped or unpromoted resource to the resource that has the actual problem. Pure."""

from collections.abc import Iterator
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_age, format_list
from corotui.monitor.pacemaker_checks.failures import (
    as_logged,
    blocking_unit,
    failure_verb,
    logged_messages,
    unit_problem,
)
from corotui.monitor.pacemaker_checks.obstacles import (
    Obstacle,
    ObstacleKind,
    attribute_source,
    failure_obstacle,
    latest_first,
    loop_obstacles,
    promotion_obstacles,
    start_obstacles,
)
from corotui.monitor.pacemaker_checks.view import SLOW_ACTION, Depth, PacemakerView
from corotui.patterns import regex
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import AgentAction, DependencyKind, ExitCode
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput
from corotui.stack.pacemaker.services import is_connection, is_container
from corotui.stack.pacemaker.values import PROBE, UNPROMOTED_ROLES, is_true

_UNRUNNABLE = regex(r"unrunnable (\S+?)(?::\d+)? \w+|colocation with (\S+?)(?::\d+)?")
_ID = regex(r"\w[\w.-]*\w|\w")
_MAX_DEPTH = 100


@dataclass(frozen=True, slots=True)
class Explanation:
    """Why a resource does not provide its service."""

    root: Resource
    """The resource that has the obstacles. It may be the explained resource itself."""
    obstacles: tuple[Obstacle, ...]
    """The most likely cause first."""
    path: tuple[str, ...] = ()
    """The dependencies that lead to the root, such as "web needs db (constraint db-then-web)"."""


def explain(view: PacemakerView, resource: Resource, visited: tuple[str, ...] = ()) -> Explanation:
    """Return why a resource is down. `visited` lists the resources that were followed to reach it."""
    if resource.name in visited or len(visited) > _MAX_DEPTH:
        loop = sorted(visited[visited.index(resource.name) :] if resource.name in visited else visited)
        return Explanation(resource, (Obstacle(ObstacleKind.LOOP, detail=format_list(loop, most=5)),))
    if resource.name not in view.cib.resources and (parts := view.members(resource.name))[1:]:
        # A bundle without a primitive provides its service with its containers.
        return explain(view, max(parts, key=is_container), (*visited, resource.name))
    if general := list(_general_obstacles(view, resource)):
        if general[0].kind is ObstacleKind.FAILURE and (action := awaited_action(view, resource)):
            return _behind_other_action(view, resource, action)
        return Explanation(resource, tuple(general))

    def follow(links: Iterator[tuple[Resource, str]]) -> Explanation | None:
        for other, source in links:
            if other.name != resource.name:
                found = explain(view, other, (*visited, resource.name))
                return replace(found, path=(f"{resource.name} needs {other.name} ({source})", *found.path))
        return None

    if host := follow(_hosts(view, resource)):
        return host
    by_node = _obstacles_by_node(view, resource)
    obstacles = latest_first(view, sorted((found[0] for found in by_node if found), key=lambda obstacle: obstacle.kind))
    if not obstacles or not all(by_node) or view.will_start(resource):
        return follow(_needed(view, resource)) or _without_obstacle(view, resource, obstacles)
    if not any(obstacle.kind is ObstacleKind.FAILURE for obstacle in obstacles):
        cause = follow(_needed_by_obstacles(view, obstacles))
        if cause is not None and cause.obstacles[0].kind is not ObstacleKind.LOOP:
            return cause
    return Explanation(resource, obstacles)


def awaited_action(view: PacemakerView, resource: Resource) -> AgentAction | None:
    """Return the action of another resource that delays a recovery which the scheduler would otherwise run now."""
    return view.slow_action(resource) if view.scheduler.will_run(resource.name) else None


def _behind_other_action(view: PacemakerView, resource: Resource, action: AgentAction) -> Explanation:
    root = next(iter(view.members(action.resource)), resource)
    return Explanation(root, tuple(_behind_pending(view, root, action)))


def explain_after_cleanup(view: PacemakerView, resource: Resource) -> Explanation | None:
    """Return what else keeps a failed resource down, if it did not start in a simulated cleanup."""
    if view.scheduler.starts_after_cleanup.get(resource.name, True):
        return None
    cleared = replace(resource, nodes=(), promoted=(), failed=False, failed_on=(), blocked=False, blocked_on=())
    resources = tuple(cleared if item.name == resource.name else item for item in view.state.resources)
    failures = tuple(item for item in view.cib.failures if item.resource != resource.name)
    counts = {name: count for name, count in view.cib.fail_counts.items() if name != resource.name}
    # An unfinished action only delays the start, and the scheduler's present scores include the failures.
    cib = replace(view.cib, failures=failures, fail_counts=counts, pending=())
    scheduler = SchedulerOutput(allowed_nodes={resource.name: tuple(node.name for node in view.state.nodes)})
    after = replace(view, state=replace(view.state, resources=resources), cib=cib, scheduler=scheduler)
    return explain(after, cleared)


def _obstacles_by_node(view: PacemakerView, resource: Resource) -> list[list[Obstacle]]:
    """Return the obstacles on each node that could provide what the resource lacks: an instance or a promotion."""
    working = resource.working
    if len(working) >= resource.min_instances:
        return [promotion_obstacles(view, resource, node) for node in working]
    if resource.nodes and not resource.is_clone:
        return []  # the resource is placed, but is blocked or has not finished its start
    return [start_obstacles(view, resource, node) for node in view.candidates(resource) if node.name not in working]


def _hosts(view: PacemakerView, resource: Resource) -> Iterator[tuple[Resource, str]]:
    """Yield the containers, virtual machines and connections that are down, and without which a resource cannot run."""
    if is_connection(resource):
        hosts = [node.host_resource for node in view.state.nodes if node.name == resource.name]
        yield from ((host, "its host") for name in hosts for host in view.members(name) if not host.is_serving)
    elif view.is_in_container(resource):
        nodes = view.candidates(resource)
        if sum(node.online for node in nodes) < resource.min_instances:
            connections = [member for node in nodes for member in view.members(node.name)]
            for part in (*connections, *view.containers(resource)):
                if not part.is_serving:
                    yield part, f"bundle {resource.parents[-1]}"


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
    if is_connection(resource) and "reconnect_interval" in config.parameters:
        fatal = failures  # Pacemaker connects again only when the failure has expired
    twice = [other for other in view.members(resource.parents[0]) if other.is_active_twice] if resource.parents else []
    stops = [failure for failure in active_failures if failure.task == "stop"]
    unrecovered = active_failures or _failures_of_stopped(resource, failures)
    unmanaged = unmanaged_obstacle(view, resource)
    if resource.blocked and stops:  # neither a target-role nor maintenance mode blocks a resource
        yield from (failure_obstacle(view, resource, failure) for failure in stops)
    elif resource.is_off or (role is not None and resource.nodes and role.value.lower() in UNPROMOTED_ROLES):
        owner = resource.parents[-1] if resource.is_implicit and resource.parents else resource.name
        yield Obstacle(ObstacleKind.DISABLED, "", role.owner if role else owner, role.value if role else "Stopped")
    elif resource.is_off_schedule and (rules := _time_rules(view, resource)):
        yield from rules
    elif resource.blocked and twice and not active_failures:
        yield Obstacle(ObstacleKind.ACTIVE_TWICE, subject=twice[0].name, detail=format_list(twice[0].nodes, most=4))
    elif not state.may_run_resources:
        yield Obstacle(ObstacleKind.NO_QUORUM)
    elif state.stops_all:
        yield Obstacle(ObstacleKind.STOP_ALL)
    elif (state.maintenance or unmanaged) and unrecovered:  # the setting is only why it is not recovered
        yield from (failure_obstacle(view, resource, failure) for failure in unrecovered)
    elif state.maintenance:
        yield Obstacle(ObstacleKind.MAINTENANCE)
    elif unmanaged:
        yield unmanaged
    elif active_failures or (fatal and not resource.nodes and not view.will_start(resource)):
        yield from (failure_obstacle(view, resource, failure) for failure in stops or active_failures or fatal)
    elif resource.failed and (guests := list(_guest_failures(view, resource))):
        yield from guests
    elif is_connection(resource) and (view.attribute(resource.name, "shutdown") or "0") != "0":
        yield Obstacle(ObstacleKind.SHUTTING_DOWN, resource.name)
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
        yield from _behind_pending(view, resource, pending[0])


def _time_rules(view: PacemakerView, resource: Resource) -> list[Obstacle]:
    """Return the schedule that keeps a resource off. Whatever else is wrong, it would not run now."""
    found = (obstacle for node in view.candidates(resource) for obstacle in start_obstacles(view, resource, node))
    return [obstacle for obstacle in found if obstacle.kind is ObstacleKind.TIME_RULE]


def _guest_failures(view: PacemakerView, host: Resource) -> Iterator[Obstacle]:
    """Pacemaker fences a guest node by treating its virtual machine or container as failed."""
    for guest in view.state.nodes:
        if guest.host_resource != host.name or guest.name not in view.scheduler.fence_reasons:
            continue
        failures = [failure for failure in view.cib.failures if guest.name in (failure.node, failure.resource)]
        causes = [f"the {failure.task} of {failure.resource} {failure_verb(failure)}" for failure in failures]
        detail = format_list(causes, most=2) or view.scheduler.fence_reasons[guest.name]
        yield Obstacle(ObstacleKind.GUEST_FENCED, guest.name, detail=detail)


def _behind_pending(view: PacemakerView, resource: Resource, action: AgentAction) -> list[Obstacle]:
    """Return the obstacle for an unfinished action, with the failures that it is recovering from."""
    waiting = action_obstacle(view, action)
    if repeated := loop_obstacles(view, resource):
        return [*repeated, waiting]
    failures = [failure for failure in view.present_failures(resource) if failure.task != PROBE]
    return [waiting, *(failure_obstacle(view, resource, failure) for failure in failures)]


def _failures_of_stopped(resource: Resource, failures: list[AgentAction]) -> list[AgentAction]:
    """Return the failed monitors of the instances that have not run since. crm_mon shows them only as stopped."""
    if not resource.is_probed:
        return []
    return [failure for failure in failures if failure.task == "monitor" and failure.node not in resource.nodes]


def lacks_fence_device(view: PacemakerView) -> bool:
    """True if fencing is enabled, but there is neither a fence device nor watchdog fencing."""
    return view.state.fences and not view.cib.devices and not view.cib.has_watchdog


def unmanaged_obstacle(view: PacemakerView, resource: Resource) -> Obstacle | None:
    """Return the setting that makes a resource unmanaged, or None if the resource has no such setting."""
    meta = view.config(resource).meta
    for name, unmanaging in (("maintenance", True), ("is-managed", False)):
        if not resource.managed and name in meta and is_true(meta[name].value) == unmanaging:
            return Obstacle(ObstacleKind.UNMANAGED, subject=meta[name].owner, detail=name)
    # crm_mon also shows a resource as unmanaged if it is blocked, or if a mode of the cluster or its node says so.
    has_mode = view.state.maintenance or any(node.maintenance for node in view.state.nodes)
    if resource.managed or resource.blocked or resource.orphaned or resource.is_implicit or has_mode:
        return None
    return Obstacle(ObstacleKind.UNMANAGED)


def _missing_ticket(view: PacemakerView, resource: Resource) -> str:
    active = {ticket.name for ticket in view.state.tickets if ticket.is_active}
    names = {resource.name, *resource.parents}
    for rule in view.cib.tickets:
        applies = names.intersection(rule.resources) and (resource.nodes or not rule.for_promotion)
        if applies and rule.ticket not in active:
            return rule.ticket
    return ""


def action_obstacle(view: PacemakerView, action: AgentAction) -> Obstacle:
    """Return the obstacle for an action that has not finished."""
    age = view.age(action)
    if age < SLOW_ACTION:
        return Obstacle(ObstacleKind.ABOUT_TO_START, subject="promoted" if action.task == "promote" else "started")
    messages: list[str] = []
    for member in view.members(action.resource):
        unit = blocking_unit(view, member, action.node)
        messages += [unit_problem(unit)] if unit else map(as_logged, logged_messages(view, member, action.node))
    duration = f" after {format_age(age)}" if action.at else ""
    detail = duration + (f" ({messages[0]})" if messages else "")
    subject = f"the {action.task} of {action.resource}"
    return Obstacle(ObstacleKind.ACTION_IN_PROGRESS, action.node, subject, detail, action=action)


def _needed(view: PacemakerView, resource: Resource) -> Iterator[tuple[Resource, str]]:
    """Yield the resources that this resource is waiting for, each with the source of the dependency."""
    for dependency in view.dependencies(resource):
        if dependency.kind is DependencyKind.APART or (dependency.for_promotion and not resource.nodes):
            continue
        source = f"{'group' if dependency.kind is DependencyKind.GROUP else 'constraint'} {dependency.name}"
        for other in _providers(view, dependency.needed):
            if not replace(other, needs_promotion=dependency.needs_promoted and other.is_clone).is_serving:
                yield other, source
    for action in view.scheduler.actions:
        if action.resource == resource.name and action.is_blocked and (match := _UNRUNNABLE.fullmatch(action.reason)):
            others = _providers(view, match[1] or match[2])
            yield from ((other, "according to crm_simulate") for other in others if not other.is_serving)
    if is_container(resource):  # a container needs its address
        siblings = view.members(resource.parents[-1])
        addresses = (other for other in siblings if other.is_implicit and traits_of(other.agent).is_address)
        yield from ((other, f"bundle {resource.parents[-1]}") for other in addresses if view.failures(other))


def _providers(view: PacemakerView, name: str) -> list[Resource]:
    """Return the resources that must work for a constraint on this ID. A bundle does not need all of its replicas."""
    own = [member for member in view.members(name) if not member.is_implicit or member.name == name]
    return own or [resource for resource in view.state.needed_resources if resource.name == name]


def _needed_by_obstacles(view: PacemakerView, obstacles: tuple[Obstacle, ...]) -> Iterator[tuple[Resource, str]]:
    """Yield the stopped resources that cause obstacles: the source of an attribute, or a remote node's connection."""
    for obstacle in obstacles:
        if obstacle.kind is ObstacleKind.ATTRIBUTE_RULE and obstacle.constraint is not None:
            for name in obstacle.constraint.attributes:
                if (source := attribute_source(view, name)) is not None and not source.nodes:
                    yield source, f"constraint {obstacle.subject} reads {name}"
        elif obstacle.kind is ObstacleKind.OFFLINE:
            connections = (member for member in view.members(obstacle.node) if is_connection(member))
            yield from ((member, f"remote node {obstacle.node}") for member in connections if not member.is_serving)


def _repeated_failures(view: PacemakerView, resource: Resource) -> tuple[Obstacle, ...]:
    """Return the failures on the node of the planned start, if they have used up that node, as with on-fail=ignore."""
    planned = {action.node for action in view.scheduler.actions if action.resource == resource.name}
    counts = view.cib.fail_counts.get(resource.name, {})
    limit = view.config(resource).migration_threshold
    failures = [item for item in view.failures(resource) if item.node in planned and counts.get(item.node, 0) >= limit]
    return tuple(failure_obstacle(view, resource, failure) for failure in failures)


def _without_obstacle(view: PacemakerView, resource: Resource, known: tuple[Obstacle, ...]) -> Explanation:
    """Explain a resource that some node seems able to run. `known` has the obstacles on the other nodes.

    An unfinished action holds up the rest of its transition.
    """
    if repeated := loop_obstacles(view, resource):
        return Explanation(resource, repeated)
    if view.cib.pending:
        oldest = min(view.cib.pending, key=lambda action: action.at)
        return _behind_other_action(view, resource, oldest)
    scheduler = view.scheduler
    if scheduler.will_run(resource.name):
        delay = view.cib.options.get("transition-delay", "0")
        if delay.strip("0s"):
            obstacle = Obstacle(ObstacleKind.INVALID_CONFIGURATION, detail=f"transition-delay is {delay}")
            return Explanation(resource, (obstacle,))
        if failures := _repeated_failures(view, resource):
            return Explanation(resource, failures)
        awaited = "promoted" if resource.lacks_promotion else "started"
        return Explanation(resource, (Obstacle(ObstacleKind.ABOUT_TO_START, subject=awaited),))
    names = {resource.name, *resource.parents, *(dependency.name for dependency in view.dependencies(resource))}
    for error in scheduler.errors:
        if names.intersection(_ID.findall(error)):
            return Explanation(resource, (Obstacle(ObstacleKind.INVALID_CONFIGURATION, detail=error),))
    for action in scheduler.actions:
        if action.resource == resource.name and action.is_blocked and action.reason:
            return Explanation(resource, (Obstacle(ObstacleKind.BLOCKED, subject=action.task, detail=action.reason),))
    if known and not resource.nodes and scheduler.allowed_nodes is not None:
        explained = {obstacle.node for obstacle in known}
        others = [node.name for node in view.candidates(resource) if node.name not in explained]
        if not set(others).intersection(scheduler.allowed_nodes.get(resource.name, ())):
            return Explanation(resource, (*known, *(Obstacle(ObstacleKind.EXCLUDED, node) for node in others)))
    detail = "`crm_simulate` failed" if scheduler.allowed_nodes is None and view.depth is Depth.SCHEDULER else ""
    return Explanation(resource, (Obstacle(ObstacleKind.UNKNOWN, detail=detail),))
