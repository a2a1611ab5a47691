"""Determines what keeps a resource from running, or from being promoted, on one node. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import field
from enum import IntEnum, auto

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_clock, format_list
from corotui.monitor.pacemaker_checks.failures import as_logged, failure_reason, failure_verb, logged_messages
from corotui.monitor.pacemaker_checks.loops import failure_count, loop_of
from corotui.monitor.pacemaker_checks.view import Depth, PacemakerView
from corotui.stack.pacemaker.agents import PING_AGENTS, connectivity_attribute
from corotui.stack.pacemaker.bootstrap import waiting_bootstrap
from corotui.stack.pacemaker.replica import Rating, ReplicaState
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import AgentAction, DependencyKind, ExitCode, Location
from corotui.stack.pacemaker.status import Ban, PacemakerNode
from corotui.stack.pacemaker.values import HOLD_PREFIX, INFINITY, format_score, is_true, parse_score

_HARD_ERRORS = (ExitCode.INVALID_PARAMETER, ExitCode.UNIMPLEMENTED, ExitCode.NO_PERMISSION, ExitCode.NOT_INSTALLED)
"""The exit codes after which Pacemaker does not try a node again, whatever the fail count."""


class ObstacleKind(IntEnum):
    """The kinds of obstacles, from the most to the least likely to be the cause that an operator is looking for."""

    NO_QUORUM = auto()
    UNCLEAN_NODE = auto()
    STOP_ALL = auto()
    MAINTENANCE = auto()
    NO_FENCE_DEVICE = auto()
    UNMANAGED = auto()
    DISABLED = auto()
    TICKET = auto()
    ACTIVE_TWICE = auto()
    FAILURE = auto()
    GUEST_FENCED = auto()
    ATTRIBUTE_RULE = auto()
    LEFTOVER_BAN = auto()
    HEALTH = auto()
    CAPACITY = auto()
    BOOTSTRAP = auto()
    NO_PROMOTION_SCORE = auto()
    REPLICATION = auto()
    APART = auto()
    STANDBY = auto()
    SHUTTING_DOWN = auto()
    NODE_MAINTENANCE = auto()
    OFFLINE = auto()
    HOLD = auto()
    TIME_RULE = auto()
    CONSTRAINT = auto()
    SHUTDOWN_LOCK = auto()
    NOT_ALLOWED = auto()
    NOT_DISCOVERED = auto()
    COLOCATION = auto()
    REPLICA = auto()
    LOOP = auto()
    INVALID_CONFIGURATION = auto()
    ACTION_IN_PROGRESS = auto()
    ABOUT_TO_START = auto()
    BLOCKED = auto()
    EXCLUDED = auto()
    UNKNOWN = auto()


DELIBERATE = (
    ObstacleKind.HOLD,
    ObstacleKind.TIME_RULE,
    ObstacleKind.CONSTRAINT,
    ObstacleKind.NOT_ALLOWED,
    ObstacleKind.NOT_DISCOVERED,
)
"""The kinds that exclude a node on purpose."""


@dataclass(frozen=True, slots=True)
class Obstacle:
    """One reason why a resource does not run. Obstacles that differ only in their node are described together."""

    kind: ObstacleKind
    node: str = ""
    """The node that is excluded; empty if the obstacle applies to the whole cluster."""
    subject: str = ""
    """The resource, constraint, attribute or ticket that the obstacle is about, depending on its kind."""
    detail: str = ""
    """A phrase that gives the specific values."""
    constraint: Location | None = field(default=None, compare=False)
    failure: AgentAction | None = field(default=None, compare=False)
    action: AgentAction | None = field(default=None, compare=False)
    """The action that has not finished."""


def start_obstacles(view: PacemakerView, resource: Resource, node: PacemakerNode) -> list[Obstacle]:
    """Return everything that keeps a resource from running on a node, the most likely cause first."""
    placement = [*_bans(view, resource, node.name, promoted=False), *_not_allowed(view, resource, node.name)]
    placement += _not_discovered(view, resource, node.name)
    # A node that is excluded on purpose often lacks the software, and its probe fails.
    if deliberate := [item for item in placement if item.kind in DELIBERATE]:
        return deliberate
    if not node.online:
        return [Obstacle(ObstacleKind.OFFLINE, node.name)]
    found = [
        *_failures(view, resource, node.name),
        *placement,
        *_node_state(view, resource, node),
        *_capacity(view, resource, node.name),
        *_colocations(view, resource, node.name, promoted=False),
        *_replicas(view, resource, node.name),
    ]
    # The first obstacle gets the fix. The end of a ban is no fix if the node could not take the resource anyway.
    is_unfit = any(item.kind in (ObstacleKind.HEALTH, ObstacleKind.CAPACITY) for item in found)
    return sorted(found, key=lambda item: (is_unfit and item.kind is ObstacleKind.LEFTOVER_BAN, item.kind))


def promotion_obstacles(view: PacemakerView, resource: Resource, node: str) -> list[Obstacle]:
    """Return everything that keeps a running instance from being promoted, the most likely cause first."""
    if node not in view.state.online_names:  # Pacemaker has erased the node's attributes, and so its score
        return [Obstacle(ObstacleKind.OFFLINE, node)]
    found = [*_bans(view, resource, node, promoted=True), *_colocations(view, resource, node, promoted=True)]
    failures = (failure for failure in view.failures(resource) if failure.node == node and failure.task == "promote")
    found += [failure_obstacle(view, resource, failure) for failure in failures]
    replica = resource.replicas.get(node)
    if bootstrap := waiting_bootstrap(view.cib, resource):
        awaited = format_list(bootstrap.awaited, most=4)
        found.append(Obstacle(ObstacleKind.BOOTSTRAP, node, awaited, bootstrap.describe_numbers()))
    elif replica is not None and (replica.state.is_fault or replica.state is ReplicaState.NOT_A_CANDIDATE):
        found.append(Obstacle(ObstacleKind.REPLICATION, node, resource.name, replica.describe("the instance")))
    elif detail := _promotion_score_problem(view, resource, node, has_other_reason=bool(found)):
        if messages := logged_messages(view, resource, node):
            detail = f"{detail} ({as_logged(messages[0])})"
        found.append(Obstacle(ObstacleKind.NO_PROMOTION_SCORE, node, resource.name, detail))
    return sorted(found, key=lambda obstacle: obstacle.kind)


def _promotion_score_problem(view: PacemakerView, resource: Resource, node: str, *, has_other_reason: bool) -> str:
    """Describe the score that keeps an instance from being promoted, or return "" if the score allows it."""
    if view.depth is Depth.STATUS:
        return ""
    is_on_host = view.config(resource).meta_value("container-attribute-target") == "host"
    hosts = [item.host_resource for item in view.state.nodes if item.name == node and is_on_host]
    places = [node, *(place for host in hosts for container in view.members(host) for place in container.nodes)]
    scored = next((place for place in places if view.cib.promotion_score(resource.name, place) is not None), node)
    score = view.cib.promotion_score(resource.name, scored)
    replica = resource.replicas.get(node)
    if replica is not None and (replica.rating is Rating.ACCEPTED or replica.state is ReplicaState.CATCHING_UP):
        return ""
    for name in (resource.name, *resource.parents):
        if view.scheduler.promotion_scores.get(name, {}).get(node, -1) >= 0:
            return ""  # constraints or other members of the group make up for the score
    if score is not None:
        return f"the promotion score {format_score(score)}" if score < 0 else ""
    is_preferred = any(item.score > 0 and item.node == node for item in view.locations(resource))
    return "" if is_preferred or has_other_reason else "no promotion score"


def _replicas(view: PacemakerView, resource: Resource, node: str) -> Iterator[Obstacle]:
    if resource.is_implicit and any(node in container.nodes for container in view.containers(resource)):
        yield Obstacle(ObstacleKind.REPLICA, node)


def loop_obstacles(view: PacemakerView, resource: Resource) -> tuple[Obstacle, ...]:
    """Return the failures of the loop that a resource is in, if any. The loop's headline has their number."""
    loop = loop_of(view, resource)
    return tuple(failure_obstacle(view, resource, item, is_counted=False) for item in loop.failures) if loop else ()


def _repetitions(view: PacemakerView, failure: AgentAction) -> int:
    """Return how often this action has failed. The fail count also has the failures of earlier faults."""
    logged = view.attempts(failure.resource, failure.node).failures
    return sum(result.task == failure.task for result in logged) or failure.count or failure_count(view, failure)


def failure_obstacle(
    view: PacemakerView, resource: Resource, failure: AgentAction, *, is_counted: bool = True
) -> Obstacle:
    """Return the obstacle for a failed action. Its detail is a clause that lacks only the node."""
    count = view.cib.fail_counts.get(resource.name, {}).get(failure.node, 0)
    repetitions = _repetitions(view, failure) if is_counted and count < INFINITY else 0
    times = f" {repetitions} times" if repetitions > 1 else ""
    task = "promotion" if failure.task == "promote" else failure.task
    subject = f"its {task} {failure_verb(failure)}{times}"
    reason = failure_reason(view, resource, failure)
    if view.is_of_earlier_fault(failure):
        subject = f"its {task} had already {failure_verb(failure)} at {format_clock(failure.at)}"
        reason = ""
    limit = view.config(resource).migration_threshold
    if is_counted and limit <= count < INFINITY:
        reason = "; ".join(filter(None, (reason, f"the fail count has reached migration-threshold={limit}")))
    path = view.lock_file(resource.name, failure.node)
    if path and path not in reason:
        subject = f"the former primary has the lock file {path}, and {subject}"
    return Obstacle(ObstacleKind.FAILURE, failure.node, subject, reason, failure=failure)


def latest_first(view: PacemakerView, obstacles: Sequence[Obstacle]) -> tuple[Obstacle, ...]:
    """Return the obstacles in their order, but with the failures of earlier faults last."""
    return tuple(
        sorted(obstacles, key=lambda item: item.failure is not None and view.is_of_earlier_fault(item.failure))
    )


def _failures(view: PacemakerView, resource: Resource, node: str) -> Iterator[Obstacle]:
    count = view.cib.fail_counts.get(resource.name, {}).get(node, 0)
    limit = view.config(resource).migration_threshold
    threshold = f"migration-threshold is {format_score(limit)}"
    failure = next((failure for failure in view.failures(resource) if failure.node == node), None)
    if failure is not None and (count >= limit or failure.exit_code in _HARD_ERRORS):
        yield failure_obstacle(view, resource, failure)
    elif count >= limit:
        yield Obstacle(ObstacleKind.FAILURE, node, f"its fail count is {format_score(count)}", threshold)
    # The failures of a guest node's connection count for the virtual machine.
    guest = view.config(resource).meta_value("remote-node")
    if count < limit <= count + view.cib.fail_counts.get(guest, {}).get(node, 0):
        yield Obstacle(ObstacleKind.FAILURE, node, f"its guest node {guest} failed", threshold)


def _bans(view: PacemakerView, resource: Resource, node: str, *, promoted: bool) -> Iterator[Obstacle]:
    """Pacemaker has evaluated the rules. A finite negative score excludes a node unless preferences outweigh it."""
    bans = [ban for ban in view.bans(resource) if ban.node == node and ban.promoted_only == promoted]
    preference = sum(item.score for item in view.locations(resource) if item.node == node and item.score > 0)
    is_allowed = node in (view.scheduler.allowed_nodes or {}).get(resource.name, ()) and not promoted
    is_outweighed = is_allowed or preference + sum(ban.score for ban in bans) >= 0
    for ban in bans:
        if ban.score <= -INFINITY or not is_outweighed:
            yield _ban(view, ban)


def _ban(view: PacemakerView, ban: Ban) -> Obstacle:
    location = view.cib.location_of(ban.name) or Location(ban.name, ban.resource)
    if location.name.startswith(HOLD_PREFIX):
        return Obstacle(ObstacleKind.HOLD, ban.node, ban.resource, constraint=location)
    if location.is_from_command:
        return Obstacle(ObstacleKind.LEFTOVER_BAN, ban.node, ban.resource, constraint=location)
    if location.attributes:
        values = attribute_values(view, location.attributes, ban.node)
        return Obstacle(ObstacleKind.ATTRIBUTE_RULE, ban.node, location.name, values, location)
    if location.has_date:
        return Obstacle(ObstacleKind.TIME_RULE, ban.node, location.name, location.rule, location)
    return Obstacle(ObstacleKind.CONSTRAINT, ban.node, ban.resource, constraint=location)


def attribute_values(view: PacemakerView, names: Sequence[str], node: str) -> str:
    """Describe the values of node attributes, and why a connectivity attribute has its value."""
    phrases = []
    for name in names:
        value = view.attribute(node, name)
        phrase = f"{name} is not set" if value is None else f"{name} is {value}"
        source = attribute_source(view, name)
        if source is not None and node not in source.nodes:
            phrase += f" because {source.name} is not running"
        elif source is not None and value == "0" and source.agent in PING_AGENTS:
            targets = view.config(source).parameters.get("host_list", "").split()
            phrase += f" because {source.name} counts no reply from {format_list(targets, most=3) or 'its target'}"
        elif source is not None and value == "0":
            phrase += f" because {source.name} reports that its interface is down"
        elif source is None and value is None and (set_by := _connectivity_attributes(view)) and "ping" in name:
            phrase += f" (the ping resource sets {format_list(list(set_by))})"
        phrases.append(phrase)
    return format_list(phrases)


def attribute_source(view: PacemakerView, name: str) -> Resource | None:
    """Return the resource that sets a connectivity attribute, or None if there is none."""
    return _connectivity_attributes(view).get(name)


def _connectivity_attributes(view: PacemakerView) -> dict[str, Resource]:
    sources = {}
    for resource in view.state.resources:
        if name := connectivity_attribute(resource.agent, view.config(resource).parameters):
            sources[name] = resource
    return sources


def _not_discovered(view: PacemakerView, resource: Resource, node: str) -> Iterator[Obstacle]:
    """With resource-discovery=exclusive, a resource runs only on those nodes (Pacemaker Explained)."""
    exclusive = [item for item in view.locations(resource) if item.is_exclusive]
    if not exclusive or any(item.node == node for item in exclusive):
        return
    allowed = view.scheduler.allowed_nodes
    has_rule = any(item.rule for item in exclusive)
    if has_rule and (allowed is None or node in allowed.get(resource.name, ())):
        return  # only the scheduler evaluates rules
    yield Obstacle(ObstacleKind.NOT_DISCOVERED, node, exclusive[0].name)


def _not_allowed(view: PacemakerView, resource: Resource, node: str) -> Iterator[Obstacle]:
    """In an opt-in cluster, a resource runs only on the nodes that a constraint allows."""
    if view.is_in_container(resource) or is_true(view.cib.options.get("symmetric-cluster", "true")):
        return
    locations = view.locations(resource)
    if any(item.node == node for item in locations):
        return
    needs_scores = any(item.rule for item in locations) or any(not item.resource for item in view.cib.locations)
    allowed = view.scheduler.allowed_nodes
    if needs_scores and allowed is not None and node in allowed.get(resource.name, ()):
        return
    rule = next((item for item in locations if item.attributes), None)
    if rule is not None and allowed is not None:
        if not any(ban.node == node and ban.name in (rule.name, *rule.rule_ids) for ban in view.state.ban_constraints):
            yield Obstacle(
                ObstacleKind.ATTRIBUTE_RULE, node, rule.name, attribute_values(view, rule.attributes, node), rule
            )
        return
    rule = next((item for item in locations if item.rule), None)
    if rule is not None and allowed is None:  # only the scheduler evaluates rules
        yield Obstacle(ObstacleKind.UNKNOWN, node, detail=f"the rule of {rule.name} could not be evaluated")
        return
    if timed := next((item for item in locations if item.has_date), None):
        yield Obstacle(ObstacleKind.TIME_RULE, node, timed.name, timed.rule, timed)
        return
    known = {member.name for member in view.state.nodes}
    misspelled = [
        f"{item.name} names the unknown node {item.node}" for item in locations if item.node not in (*known, "")
    ]
    yield Obstacle(ObstacleKind.NOT_ALLOWED, node, detail=format_list(misspelled, most=2))


def standby_failure(view: PacemakerView, node: str) -> tuple[Resource, AgentAction] | None:
    """Return the failure that put a node in standby through `on-fail=standby`, or None."""
    for resource in view.state.resources:
        for failure in view.failures(resource):
            if failure.node == node and view.config(resource).on_fail.get(failure.task) == "standby":
                return resource, failure
    return None


def _node_state(view: PacemakerView, resource: Resource, node: PacemakerNode) -> Iterator[Obstacle]:
    if node.standby:
        yield Obstacle(ObstacleKind.STANDBY, node.name)
    if node.shutting_down:
        yield Obstacle(ObstacleKind.SHUTTING_DOWN, node.name)
    if node.maintenance:
        yield Obstacle(ObstacleKind.NODE_MAINTENANCE, node.name)
    if not is_true(view.config(resource).meta_value("allow-unhealthy-nodes")):
        yield from health_obstacles(view, node.name)


def health_obstacles(view: PacemakerView, node: str) -> Iterator[Obstacle]:
    """Yield the health attributes that exclude a node (Pacemaker Explained, "Node Health Strategy")."""
    options = view.cib.options
    strategy = options.get("node-health-strategy", "none")
    scores = {"red": "-INFINITY", "yellow": "-INFINITY" if strategy == "only-green" else "0"}
    if strategy == "progressive":
        scores = {color: options.get(f"node-health-{color}", score) for color, score in scores.items()}
    elif strategy not in ("migrate-on-red", "only-green", "custom"):
        return
    in_rules = {name for location in view.cib.locations for name in location.attributes}
    for name, value in view.cib.attributes.get(node, {}).items():
        if strategy == "custom" and name not in in_rules:
            continue
        if name.startswith("#health") and parse_score(scores.get(value.lower()) or value) <= -INFINITY:
            yield Obstacle(ObstacleKind.HEALTH, node, name, value)


def _capacity(view: PacemakerView, resource: Resource, node: str) -> Iterator[Obstacle]:
    if view.cib.options.get("placement-strategy", "default") == "default":
        return
    together = view.members(resource.parents[0]) if resource.parents else [resource]
    others = [other for other in view.state.resources if node in other.nodes and other not in together]
    for name in dict.fromkeys(name for member in together for name in view.config(member).utilization):
        needed = sum(view.config(member).utilization.get(name, 0) for member in together)
        used = sum(view.config(other).utilization.get(name, 0) for other in others)
        if needed > max(0, view.cib.capacities.get(node, {}).get(name, 0) - used):
            yield Obstacle(ObstacleKind.CAPACITY, node, name, str(needed))


def _colocations(view: PacemakerView, resource: Resource, node: str, *, promoted: bool) -> Iterator[Obstacle]:
    for dependency in view.dependencies(resource):
        members = view.members(dependency.needed)
        if dependency.kind is DependencyKind.ORDER or dependency.for_promotion != promoted or not members:
            continue
        if view.is_in_container(resource):
            continue  # the colocation places the containers
        nodes = view.hosts_of(members[0].promoted if dependency.needs_promoted else members[0].nodes, members[0])
        other = f"the promoted instance of {members[0].name}" if dependency.needs_promoted else dependency.needed
        if dependency.kind is DependencyKind.APART and node in nodes:
            yield Obstacle(ObstacleKind.APART, node, other, dependency.name)
        elif dependency.kind is not DependencyKind.APART and nodes and node not in nodes:
            yield Obstacle(ObstacleKind.COLOCATION, node, other, dependency.name)
