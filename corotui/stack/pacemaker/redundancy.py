"""Finds the running resources that lack an instance, a successor or a monitor, from the status and the CIB. Pure.

Only what is certain counts: offline nodes, standby, bans, fail counts and promotion scores. Capacity and colocations
need a simulation, which the review and the doctor run.
"""

from collections.abc import Mapping
from dataclasses import replace

from corotui.stack.pacemaker.agent_replicas import is_scale_out, recorded_replica, runs_server
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.replica import Rating, Replica, ReplicaSource, ReplicaState
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import COMMAND_CONSTRAINTS, DependencyKind, Location
from corotui.stack.pacemaker.services import PacemakerService, is_connection
from corotui.stack.pacemaker.status import Ban, Pacemaker, PacemakerNode
from corotui.stack.pacemaker.values import INFINITY, is_true

Answers = Mapping[tuple[str, tuple[str, ...]], Mapping[str, Replica]]
"""What the software reports about each node, by the resource and its primaries at the time of the query."""

_CONNECT_SECONDS = 8.0
"""How long an instance may take to connect after its start. PostgreSQL retries every 5 s."""
_FOLLOW_SECONDS = 30.0
"""The same from the beginning of a promotion, after which the notify actions run and the address starts."""
_MONITOR_SECONDS = 10.0
"""How long a monitor may take to set a new score, beyond its interval."""


def with_redundancy(state: Pacemaker, cib: Cib | None, answers: Answers | None = None) -> Pacemaker:
    """Return the state with `replicas`, `lacks_instance`, `lacks_successor` and `is_monitored` set."""
    placement = _Placement(state, cib or Cib())
    resources = []
    for resource in state.resources:
        marked = resource
        if resource.is_serving and not resource.is_implicit and not resource.is_fence_device:
            if not resource.needs_promotion:
                marked = replace(resource, lacks_successor=not resource.is_clone and placement.lacks_node(resource))
            elif cib is not None:
                marked = _with_replicas(state, resource, placement, answers)
                marked = replace(marked, is_scale_out=is_scale_out(cib, resource))
            marked = replace(
                marked, lacks_instance=placement.lacks_instance(resource), is_monitored=placement.is_monitored(resource)
            )
        resources.append(marked)
    return replace(state, resources=tuple(resources))


def _with_replicas(state: Pacemaker, resource: Resource, placement: _Placement, answers: Answers | None) -> Resource:
    own = (answers or {}).get((resource.name, resource.serving), {})
    replicas = placement.replicas(resource, own)
    if answers is not None:
        replicas = {node: _if_current(replica, resource, node) for node, replica in replicas.items()}
    marked = replace(resource, replicas=replicas, blocks_writes=any(answer.blocks_writes for answer in own.values()))
    return replace(marked, lacks_successor=_lacks_standby(state, marked))


def _since_change(replica: Replica, resource: Resource, node: str) -> float:
    """Return the seconds from the last change of an instance or its primary until the replica was read."""
    return replica.taken_at - max(resource.changes.get(name, 0.0) for name in (node, *resource.serving))


def _if_current(replica: Replica, resource: Resource, node: str) -> Replica:
    """Until the software is queried again, there is only the agent's record from before a start or a promotion."""
    age = _since_change(replica, resource, node)
    if replica.source is ReplicaSource.AGENT and replica.state.is_fault and abs(age) < _FOLLOW_SECONDS:
        return replace(replica, state=ReplicaState.CATCHING_UP, detail="")
    return replica


def successors(state: Pacemaker, resource: Resource) -> list[str]:
    """Return the nodes whose standby could take over now."""
    excluded = _banned_nodes(state, resource).union(resource.promoted)
    return [node for node, replica in resource.replicas.items() if replica.can_take_over and node not in excluded]


def service_successors(state: Pacemaker, cib: Cib, service: PacemakerService) -> list[str]:
    """Return the successors of a service's primary on which its other resources, such as its address, could run too."""
    nodes = successors(state, service.main)
    for resource in service.resources:
        banned = _banned_nodes(state, resource)
        nodes = [node for node in nodes if node not in banned and not _has_failed_too_often(cib, resource, node)]
    return nodes


def needs_simulation(cib: Cib, service: PacemakerService) -> bool:
    """True if capacity or a colocation with another service can keep a successor from taking over."""
    own = {name for resource in service.resources for name in (resource.name, *resource.parents)}
    uses_capacity = cib.options.get("placement-strategy", "default") != "default"
    if uses_capacity and any(cib.config(name).utilization for name in own):
        return True
    for dependency in cib.dependencies:
        is_placing = dependency.kind in (DependencyKind.COLOCATION, DependencyKind.APART)
        if is_placing and dependency.dependent in own and dependency.needed not in own:
            return True
    return False


def _banned_nodes(state: Pacemaker, resource: Resource) -> set[str]:
    names = (resource.name, *resource.parents)
    return {ban.node for ban in state.ban_constraints if ban.resource in names and ban.score <= -INFINITY}


def _has_failed_too_often(cib: Cib, resource: Resource, node: str) -> bool:
    return cib.fail_counts.get(resource.name, {}).get(node, 0) >= cib.config(resource.name).migration_threshold


def _lacks_standby(state: Pacemaker, resource: Resource) -> bool:
    """True if a single primary has or should have standbys, and none of them could take over."""
    has_standbys = len(resource.nodes) + resource.stopped_instances > 1
    return len(resource.serving) == 1 and has_standbys and not successors(state, resource)


class _Placement:
    """The constraints of one cluster, indexed by resource."""

    def __init__(self, state: Pacemaker, cib: Cib) -> None:
        self._cib = cib
        self._now = state.taken_at
        self._hosts = state.container_hosts
        implicit = {resource.name for resource in state.resources if resource.is_implicit}
        self._containers = {node.name for node in state.nodes if node.host_resource in implicit}
        self._nodes = [node for node in state.nodes if node.name not in self._containers]
        self._bans: dict[str, list[Ban]] = {}
        for ban in state.ban_constraints:
            if ban.score <= -INFINITY:
                self._bans.setdefault(ban.resource, []).append(ban)
        self._locations: dict[str, list[Location]] = {}
        for location in cib.locations:
            self._locations.setdefault(location.resource, []).append(location)

    def lacks_instance(self, resource: Resource) -> bool:
        """True if a clone has a stopped instance, and a node without one is meant to run it."""
        if not resource.is_clone or not resource.stopped_instances:
            return False
        return self._is_in_container(resource) or bool(self._intended(resource))

    def is_monitored(self, resource: Resource) -> bool:
        """False if no monitor action checks the resource or its primary. A broken connection is noticed without one."""
        config = self._cib.config(resource.name)
        if resource.promoted:
            return config.is_primary_monitored
        return config.is_monitored or is_connection(resource)

    def lacks_node(self, resource: Resource) -> bool:
        """True if other nodes are meant to run the resource, and none of them can."""
        intended = self._intended(resource)
        return bool(intended) and not any(self._can_run(resource, node) for node in intended)

    def replicas(self, resource: Resource, answers: Mapping[str, Replica]) -> dict[str, Replica]:
        """Return the replica on each node. The software's answer takes precedence over the agent's record."""
        replicas = {}
        for node in resource.working:
            if resource.serving == (node,):
                continue
            replica = replace(self._recorded(resource, node), taken_at=self._now)
            answer = answers.get(node) if runs_server(resource, node) else None
            if answer is not None and not (answer.is_unanswered and replica.state.is_fault):
                replica = replace(answer, rating=replica.rating)
                if self._is_joining(resource, node, replica):
                    replica = replace(replica, state=ReplicaState.CATCHING_UP, detail="")
            replicas[node] = replica
        return replicas

    def _recorded(self, resource: Resource, node: str) -> Replica:
        if node in resource.promoted:
            return Replica()
        if self._cib.promotion_score(resource.name, node) is None:
            node = self._hosts.get(node) or node  # the agent in a bundle can set its attributes on the host
        return recorded_replica(self._cib, resource, node, self._rating(resource, node))

    def _is_joining(self, resource: Resource, node: str, replica: Replica) -> bool:
        """True if the instance has had no time to connect to the primary, or its agent no time to notice that."""
        age = _since_change(replica, resource, node)
        if age < -_CONNECT_SECONDS:
            return False  # a wrong clock must not hide a fault
        if replica.state is ReplicaState.DISCONNECTED:
            promoted_at = max(resource.changes.get(name, 0.0) for name in resource.serving)
            return age < _CONNECT_SECONDS or replica.taken_at - promoted_at < _FOLLOW_SECONDS
        limit = 2 * self._cib.config(resource.name).monitor_interval + _MONITOR_SECONDS
        return replica.state is ReplicaState.IN_SYNC and replica.rating is Rating.REJECTED and age < limit

    def _is_in_container(self, resource: Resource) -> bool:
        return not self._containers.isdisjoint(resource.nodes)

    def _bans_of(self, resource: Resource) -> list[Ban]:
        return [ban for name in (resource.name, *resource.parents) for ban in self._bans.get(name, ())]

    def _locations_of(self, resource: Resource) -> list[Location]:
        return [item for name in (resource.name, *resource.parents, "") for item in self._locations.get(name, ())]

    def _intended(self, resource: Resource) -> list[PacemakerNode]:
        """Return the other nodes that the configuration allows. A ban by a command is not meant to last."""
        excluded = set(resource.nodes)
        for ban in self._bans_of(resource):
            if not ban.promoted_only and not ban.name.startswith(COMMAND_CONSTRAINTS):
                excluded.add(ban.node)
        nodes = [node for node in self._nodes if node.name not in excluded]
        if is_connection(resource):
            nodes = [node for node in nodes if not node.is_remote]
        locations = self._locations_of(resource)
        if is_true(self._cib.options.get("symmetric-cluster", "true")):
            return nodes
        if any(location.rule for location in locations):
            return []  # only the scheduler knows which nodes the rules allow
        allowed = {location.node for location in locations if location.score >= 0}
        return [node for node in nodes if node.name in allowed]

    def _can_run(self, resource: Resource, node: PacemakerNode) -> bool:
        if node.state != "online":
            return False
        if any(ban.node == node.name and not ban.promoted_only for ban in self._bans_of(resource)):
            return False
        return not _has_failed_too_often(self._cib, resource, node.name)

    def _rating(self, resource: Resource, node: str) -> Rating:
        score = self._cib.promotion_score(resource.name, node)
        if score is not None:
            return Rating.ACCEPTED if score >= 0 else Rating.REJECTED
        if self._needs_score(resource):
            return Rating.REJECTED
        return Rating.ACCEPTED if self._may_have_other_score(resource) else Rating.RESERVE

    def _needs_score(self, resource: Resource) -> bool:
        """True if a standby without a promotion score has a fault, for which no constraint makes up."""
        if all(self._cib.promotion_score(resource.name, other) is None for other in resource.working):
            return False  # the agent sets no scores on these nodes
        traits = traits_of(resource.agent)
        if not traits.has_data and any(location.for_promotion for location in self._locations_of(resource)):
            return False
        # The known agents give each healthy standby a score.
        return traits.is_known or not self._may_have_other_score(resource)

    def _may_have_other_score(self, resource: Resource) -> bool:
        """True if a score can come from a constraint, another member of the group, or the host of a container."""
        has_location = any(location.for_promotion or location.score > 0 for location in self._locations_of(resource))
        return has_location or len(resource.parents) > 1 or self._is_in_container(resource)
