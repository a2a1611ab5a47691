"""Finds the running resources that lack an instance, a successor or a monitor, from the status and the CIB. Pure.

Only what is certain counts: offline nodes, standby, bans, fail counts and promotion scores. Capacity and colocations
need a simulation, which the review and the doctor run.
"""

from __future__ import annotations

from dataclasses import replace
from enum import Enum, auto

from corotui.pacemaker.agents import traits_of
from corotui.pacemaker.cib import Cib
from corotui.pacemaker.resource import Resource
from corotui.pacemaker.resource_config import COMMAND_CONSTRAINTS, Location
from corotui.pacemaker.services import is_connection
from corotui.pacemaker.status import Ban, Pacemaker, PacemakerNode
from corotui.pacemaker.values import INFINITY, is_true


class Fitness(Enum):
    """What an agent reports about an unpromoted instance."""

    PROMOTABLE = auto()
    RESERVE = auto()
    """The instance replicates, and the agent makes it promotable once it is needed, as pgsql does."""
    UNFIT = auto()
    UNSCORED = auto()


def with_redundancy(state: Pacemaker, cib: Cib | None) -> Pacemaker:
    """Return the state with `lacks_instance`, `lacks_successor`, `unfit_on` and `is_monitored` set."""
    placement = _Placement(state, cib or Cib())
    resources = []
    for resource in state.resources:
        marked = resource
        if resource.is_serving and not resource.is_implicit and not resource.is_fence_device:
            lacks_instance = placement.lacks_instance(resource)
            if resource.needs_promotion:
                lacks_successor = cib is not None and placement.lacks_standby(resource)
                marked = replace(resource, unfit_on=placement.unfit_standbys(resource))
            else:
                lacks_successor = not resource.is_clone and placement.lacks_node(resource)
            marked = replace(
                marked,
                lacks_instance=lacks_instance,
                lacks_successor=lacks_successor,
                is_monitored=placement.is_monitored(resource),
            )
        resources.append(marked)
    return replace(state, resources=tuple(resources))


def can_promote(state: Pacemaker, cib: Cib, resource: Resource, node: str) -> bool:
    """True if the constraints and the agent allow the promotion of the resource's instance on this node."""
    return _Placement(state, cib).can_promote(resource, node)


def promotable_standbys(state: Pacemaker, cib: Cib) -> dict[str, tuple[str, ...]]:
    """Return the nodes whose unpromoted instance could be promoted now, for each promotable resource."""
    placement = _Placement(state, cib)
    return {item.name: placement.promotable_standbys(item) for item in state.resources if item.needs_promotion}


def standby_fitness(cib: Cib, resource: Resource, node: str) -> Fitness:
    """Return whether the agent would let the instance on this node take over from a working primary."""
    traits = traits_of(resource.agent)
    parameters = cib.config(resource.name).parameters
    attributes = cib.attributes.get(node, {})
    score = cib.promotion_score(resource.name, node)
    if traits.is_electable(resource.name, parameters, attributes):
        return Fitness.PROMOTABLE
    if score is not None and score >= 0 and traits.is_safe_score(score, parameters):
        return Fitness.PROMOTABLE
    if traits.is_replicating(resource.name, attributes):
        return Fitness.RESERVE
    return Fitness.UNSCORED if score is None else Fitness.UNFIT


class _Placement:
    """The constraints of one cluster, indexed by resource."""

    def __init__(self, state: Pacemaker, cib: Cib) -> None:
        self._cib = cib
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

    def lacks_standby(self, resource: Resource) -> bool:
        """True if the resource has or should have unpromoted instances, and none of them could be promoted."""
        standbys = [node for node in resource.working if node not in resource.promoted]
        if not standbys:
            return len(resource.promoted) == 1 and len(resource.nodes) + resource.stopped_instances > 1
        return not self.promotable_standbys(resource)

    def promotable_standbys(self, resource: Resource) -> tuple[str, ...]:
        """Return the nodes whose unpromoted instance could be promoted."""
        standbys = [node for node in resource.working if node not in resource.promoted]
        return tuple(node for node in standbys if self.can_promote(resource, node))

    def unfit_standbys(self, resource: Resource) -> tuple[str, ...]:
        """Return the nodes whose unpromoted instance the agent rejects."""
        standbys = [node for node in resource.working if node not in resource.promoted]
        return tuple(node for node in standbys if self._is_unfit(resource, node))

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
        fail_count = self._cib.fail_counts.get(resource.name, {}).get(node.name, 0)
        return fail_count < self._cib.config(resource.name).migration_threshold

    def can_promote(self, resource: Resource, node: str) -> bool:
        """True if the instance on this node could be promoted."""
        if any(ban.node == node for ban in self._bans_of(resource)):
            return False
        fitness = standby_fitness(self._cib, resource, node)
        if fitness is Fitness.UNSCORED:
            return self._may_have_other_score(resource)
        return fitness is Fitness.PROMOTABLE

    def _is_unfit(self, resource: Resource, node: str) -> bool:
        """True if the agent rejects the instance on this node. A ban is an operator's decision, and not a fault."""
        fitness = standby_fitness(self._cib, resource, node)
        if fitness is not Fitness.UNSCORED:
            return fitness is Fitness.UNFIT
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
