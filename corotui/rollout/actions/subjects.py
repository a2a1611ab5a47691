"""Finds the nodes, services and resources that a request names, and where a service runs. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from corotui.cluster.phrasing import excerpt, format_list
from corotui.errors import UsageError
from corotui.pacemaker.cib_xml import CibCopy
from corotui.pacemaker.resource import Resource
from corotui.pacemaker.services import PacemakerService
from corotui.pacemaker.status import Pacemaker, PacemakerNode

_MAX_NAMES = 12
_MAX_HOSTS = 6
_MAX_WORD = 80  # characters


@dataclass(frozen=True, slots=True)
class Subjects:
    """The state of Pacemaker that an action is planned for."""

    state: Pacemaker
    cib: CibCopy
    pacemaker_names: Mapping[str, str] = field(default_factory=dict)
    """Pacemaker's name for each node in cluster.toml."""

    def node(self, word: str) -> PacemakerNode:
        """Return the node with this name in cluster.toml or in Pacemaker. Raises UsageError if there is none."""
        name = self.pacemaker_names.get(word, word)
        containers = self.state.container_hosts
        nodes = {node.name: node for node in self.state.nodes if node.name not in containers}
        if name not in nodes:
            raise _unknown("node", word, list(nodes))
        return nodes[name]

    def service(self, word: str) -> PacemakerService:
        """Return the service with this name, or with such a resource or parent. Raises UsageError if there is none."""
        for service in self.state.services:
            if service.name == word:
                return service
        for resource in self.state.service_resources:
            if word in (resource.name, *resource.parents):
                return self.state.service_of(resource)
        if any(device.name == word for device in self.state.fence_devices):
            raise UsageError(f"{word} is a fence device, not a service. It can fence from any node.", changed="")
        raise _unknown("service", word, [service.name for service in self.state.services])

    def resources(self, word: str) -> tuple[str, ...]:
        """Return the primitives that a cleanup of this service or resource affects. Raises UsageError if none does.

        `crm_resource` cleans up the whole group, clone or bundle. With --force, it misses instances of a clone.
        """
        resources = self.state.resources
        named = {_top_level(item) for item in resources if word in (item.service, item.name, *item.parents)}
        if not named:
            raise _unknown("service", word, [service.name for service in self.state.services])
        return tuple(item.name for item in resources if _top_level(item) in named)


def leading_resource(service: PacemakerService) -> Resource:
    """Return the resource that the other resources of a service follow."""
    if service.main.needs_promotion:
        return service.main
    members = [resource for resource in service.resources if service.name in resource.parents]
    return members[0] if members else service.main


def constraint_subject(service: PacemakerService) -> str:
    """Return the ID of the primitive, group, clone or bundle that a location constraint for the service must name."""
    return _top_level(leading_resource(service))


def _top_level(resource: Resource) -> str:
    return resource.parents[-1] if resource.parents else resource.name


def hosts_of(service: PacemakerService, state: Pacemaker) -> tuple[str, ...]:
    """Return the nodes on which a service runs or, if it is promotable, is promoted."""
    resource = leading_resource(service)
    nodes = resource.promoted if resource.needs_promotion else resource.working
    hosts = state.container_hosts
    return tuple(sorted(hosts.get(node) or node for node in nodes))


def describe_place(service: PacemakerService, state: Pacemaker) -> str:
    """Return a clause such as "db is promoted on node2"."""
    if not service.is_working:
        return f"{service.name} is down"
    verb = "promoted" if service.main.needs_promotion else "running"
    return f"{service.name} is {verb} on {format_list(hosts_of(service, state), most=_MAX_HOSTS)}"


def instance_node(resource: Resource, host: str, state: Pacemaker) -> str:
    """Return the node of a resource's instance on a host, which in a bundle is a container; "" if there is none."""
    hosts = state.container_hosts
    return next((node for node in resource.working if hosts.get(node, node) == host), "")


def _unknown(kind: str, word: str, known: list[str]) -> UsageError:
    listed = f"Its {kind}s are {format_list(known, most=_MAX_NAMES)}." if known else f"It has no {kind}s."
    return UsageError(f"Pacemaker has no {kind} {excerpt(word, _MAX_WORD)!r}. {listed}", changed="")
