"""Where a service runs, and which of its resources decides that. Pure."""

from __future__ import annotations

from collections.abc import Collection

from corotui.cluster.phrasing import format_list
from corotui.pacemaker.agents import traits_of
from corotui.pacemaker.cib import Cib
from corotui.pacemaker.cib_history import NodeAttribute
from corotui.pacemaker.resource import Resource
from corotui.pacemaker.services import PacemakerService
from corotui.pacemaker.status import Pacemaker
from corotui.pacemaker.values import PROMOTION_SCORE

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


def describe_place(service: PacemakerService, state: Pacemaker) -> str:
    """Return a clause such as "db is promoted on node2"."""
    if not service.is_working:
        return f"{service.name} is down"
    verb = "promoted" if service.main.needs_promotion else "running"
    return f"{service.name} is {verb} on {format_list(hosts_of(service, state), most=_MAX_HOSTS)}"


def loses_synchronous_standby(service: PacemakerService, config: Cib, gone: Collection[str]) -> bool:
    """True if the primary outlasts the loss of these nodes, but its commits wait for a standby on one of them."""
    resource = service.main
    if not resource.promoted or not set(resource.promoted).isdisjoint(gone):
        return False
    traits = traits_of(resource.agent)
    parameters = config.config(resource.name).parameters
    lost = [node for node in resource.working if node in gone]
    return any(traits.is_synchronous(resource.name, parameters, config.attributes.get(node, {})) for node in lost)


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
