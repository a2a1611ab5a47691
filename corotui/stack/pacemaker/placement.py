"""Where a service runs, and which of its resources decides that. Pure."""

from collections.abc import Collection, Iterator

from corotui.cluster.phrasing import format_list
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.cib_history import NodeAttribute
from corotui.stack.pacemaker.replica import ReplicaState
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.services import PacemakerService
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.values import PROMOTION_SCORE

_MAX_HOSTS = 6


def leading_resource(service: PacemakerService) -> Resource:
    """Return the resource that the other resources of a service follow."""
    if service.main.needs_promotion:
        return service.main
    members = [resource for resource in service.resources if service.name in resource.parents]
    return members[0] if members else service.main


def constraint_subject(service: PacemakerService) -> str:
    """Return the ID of the primitive, group, clone or bundle that a location constraint for the service must name."""
    return top_level(leading_resource(service))


def top_level(resource: Resource) -> str:
    return resource.parents[-1] if resource.parents else resource.name


def hosts_of(service: PacemakerService, state: Pacemaker) -> tuple[str, ...]:
    """Return the nodes on which a service runs or, if it is promotable, is promoted.

    A failed instance counts only if no other one is promoted.
    """
    resource = leading_resource(service)
    nodes = resource.serving or resource.promoted
    hosts = state.container_hosts
    return tuple(sorted(hosts.get(node) or node for node in nodes))


def changed_primaries(before: Pacemaker, after: Pacemaker) -> Iterator[tuple[str, tuple[str, ...], tuple[str, ...]]]:
    """Yield the name and the old and new hosts of each service whose primary has lost its role."""
    later = {service.name: service for service in after.services}
    for service in before.services:
        if not service.main.needs_promotion or service.name not in later:
            continue
        old = hosts_of(service, before)
        new = hosts_of(later[service.name], after)
        if not set(old).issubset(new):
            yield service.name, old, new


def describe_place(service: PacemakerService, state: Pacemaker) -> str:
    """Return a clause such as "db is promoted on node2"."""
    if not service.is_working:
        return f"{service.name} is down"
    verb = "promoted" if service.main.needs_promotion else "running"
    return f"{service.name} is {verb} on {format_list(hosts_of(service, state), most=_MAX_HOSTS)}"


def loses_synchronous_standby(resource: Resource, gone: Collection[str], *, is_clean: bool) -> bool:
    """True if a primary outlasts the stop or the crash of these nodes, but its commits then wait for one of them."""
    if set(resource.serving).issubset(gone):
        return False
    lost = [replica for node, replica in resource.replicas.items() if node in gone]
    for replica in lost:
        if not replica.commits_wait:
            continue
        if replica.spares is not None and len(lost) > replica.spares:
            return True
        if not is_clean and not replica.is_in_quorum:
            return True
    return False


def may_lose_synchronous_standby(resource: Resource, gone: Collection[str]) -> bool:
    """True if a failed query leaves open whether commits wait after the instances on these nodes have stopped."""
    is_needed = any(node in gone for node in resource.serving)  # a standby then becomes the primary
    is_unknown = False
    for node, replica in resource.replicas.items():
        if node in gone and replica.commits_wait is not False:
            is_needed = True
        if replica.is_unanswered and (node not in gone or replica.commits_wait is None):
            is_unknown = True
        # The instance on a node whose Pacemaker is stopped is not queried, but may be the only one that replicates.
        if node in gone and replica.state is ReplicaState.UNKNOWN and not resource.is_probed:
            is_unknown = True
    return is_needed and is_unknown


def instance_node(resource: Resource, host: str, state: Pacemaker) -> str:
    """Return the node of a resource's instance on a host, which in a bundle is a container; "" if there is none."""
    hosts = state.container_hosts
    return next((node for node in resource.working if hosts.get(node, node) == host), "")


def settled_scores(moved_resource: str, state: Pacemaker, config: Cib) -> tuple[NodeAttribute, ...]:
    """Return the promotion scores that change after a switchover. Agents give the primary the highest score."""
    for service in state.services:
        resource = leading_resource(service)
        if constraint_subject(service) != moved_resource or len(resource.promoted) != 1:
            continue
        primary = resource.promoted[0]
        if config.promotion_score(resource.name, primary) is None:  # in a bundle, the scores can be on the hosts
            primary = hosts_of(service, state)[0]
        found = {node: config.promotion_score(resource.name, node) for node in config.attributes}
        scores = {node: score for node, score in found.items() if score is not None}
        if primary in scores and scores[primary] < max(scores.values()):
            former = max(scores, key=scores.__getitem__)
            name = f"{PROMOTION_SCORE}{resource.name}"
            return NodeAttribute(primary, name, str(scores[former])), NodeAttribute(former, name, str(scores[primary]))
    return ()


def successor_waits(resource: Resource, remaining: int) -> bool:
    """True if a new primary has too few synchronous standbys among the `remaining` instances, which include itself."""
    if traits_of(resource.agent).election is not None:
        return False  # pgsql promotes without synchronous standbys, and adds them when they connect
    lost = len(resource.working) - remaining
    spares = [replica.spares for replica in resource.replicas.values() if replica.commits_wait]
    return any(count is not None and lost > count for count in spares)
