"""Services: what clients use, and whether Pacemaker provides it. Pure.

A service is a primitive, a group, a clone or a bundle, together with the addresses that lead to it. The resources
inside a guest or remote node are services of their own. `service_names.py` assigns the resources to their services.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import encode
from corotui.stack.pacemaker.agents import has_clients, traits_of
from corotui.stack.pacemaker.cib import REMOTE_AGENT
from corotui.stack.pacemaker.resource import Resource

_CONTAINER_AGENTS = (":docker", ":podman", ":rkt")


class ServiceState(StrEnum):
    """The state of a service, from worst to best. The values appear in JSON and in metrics."""

    DOWN = "down"
    UNKNOWN = "unknown"
    DEGRADED = "degraded"
    """The service works, but an instance is missing or no node could take over."""
    UP = "up"
    DISABLED = "disabled"
    """The configuration keeps the service stopped."""


class DownDoubt(StrEnum):
    """The words that the screen has for a service that counts as down, but may still be serving."""

    STUCK = "stuck"
    PARTIAL = "partial"

    @property
    def predicate(self) -> str:
        """The words that follow "web is"."""
        return "stuck in Pacemaker" if self is DownDoubt.STUCK else "partly down"


@dataclass(frozen=True, slots=True)
class PacemakerService:
    """A service and its resources."""

    name: str
    state: ServiceState
    resources: tuple[Resource, ...]
    """The resources that must all work. The containers of a bundle without a primitive count as one clone."""
    implicit: tuple[Resource, ...] = ()
    """The containers, addresses and connections that Pacemaker creates for a bundle or a guest node."""

    @property
    def state_for_clients(self) -> ServiceState:
        """The state that all views show. Plans use `state`, because a primary whose writes hang is still placed."""
        if self.is_working and any(resource.blocks_writes for resource in self.resources):
            return ServiceState.DOWN
        return self.state

    @property
    def is_working(self) -> bool:
        """True if Pacemaker provides the service."""
        return self.state in (ServiceState.UP, ServiceState.DEGRADED)

    @property
    def doubt(self) -> DownDoubt | None:
        """Why a service that counts as down may still be serving; None if nothing suggests that."""
        down = [resource for resource in self.resources if resource_state(resource) is ServiceState.DOWN]
        if not down or self.misplaced:
            return None
        if all(resource.is_stuck for resource in down):
            return DownDoubt.STUCK
        # Without its address or its storage, a program that still runs is of no use.
        is_running = any(resource.is_serving and has_clients(resource.agent) for resource in self.resources)
        if is_running and all(has_clients(resource.agent) for resource in down):
            return DownDoubt.PARTIAL
        return None

    @property
    def lacks_primary(self) -> bool:
        """True if the service is down and needs a promoted instance, as a replicated database does."""
        return self.state is ServiceState.DOWN and self.main.needs_promotion

    @property
    def has_only_standbys(self) -> bool:
        """True if instances are running, but none is promoted."""
        return self.main.needs_promotion and bool(self.main.working) and not self.main.promoted

    @property
    def misplaced(self) -> tuple[Resource, ...]:
        """The addresses that are running on another node than the primary."""
        return tuple(resource for resource in self.resources if resource.is_misplaced)

    @property
    def disabled_addresses(self) -> tuple[Resource, ...]:
        """The addresses that the configuration keeps stopped."""
        disabled = [resource for resource in self.resources if resource_state(resource) is ServiceState.DISABLED]
        return tuple(resource for resource in disabled if traits_of(resource.agent).is_address)

    @property
    def lacks_successor(self) -> bool:
        """True if the service works, but no other node could take over."""
        return self.is_working and any(item.lacks_successor and item.is_probed for item in self.resources)

    @property
    def main(self) -> Resource:
        """The resource that tells where the service runs: the promotable one, or else the one with its name."""
        return max(self.resources, key=lambda resource: (resource.needs_promotion, resource.name == self.name))

    def to_json(self) -> dict[str, object]:
        """Return the service as a JSON object."""
        return {
            "name": self.name,
            "state": self.state_for_clients.value,
            "nodes": list(self.main.working),
            "promoted": list(self.main.promoted),
            "resources": [resource.name for resource in (*self.resources, *self.implicit)],
            "replicas": {node: encode(replica) for node, replica in self.main.replicas.items()},
        }


def find_services(resources: Iterable[Resource], *, stops_all: bool = False) -> tuple[PacemakerService, ...]:
    """Return the services that these resources provide. `stops_all` is the cluster option stop-all-resources."""
    members: dict[str, list[Resource]] = {}
    for resource in resources:
        members.setdefault(resource.service or resource.name, []).append(resource)
    services = []
    for name, group in members.items():
        implicit = [resource for resource in group if resource.is_implicit]
        needed = [resource for resource in group if not resource.is_implicit] or [_as_clone(name, implicit)]
        state = _service_state(needed, implicit)
        if stops_all and state is ServiceState.DOWN:
            state = ServiceState.DISABLED
        services.append(PacemakerService(name, state, tuple(needed), tuple(implicit)))
    return tuple(services)


def resource_state(resource: Resource) -> ServiceState:
    """Return the state of a service that consists of only this resource."""
    if resource.is_misplaced:
        return ServiceState.DOWN
    if resource.is_serving:
        is_impaired = resource.failed or resource.blocked or resource.lacks_instance or resource.lacks_successor
        return ServiceState.DEGRADED if is_impaired else ServiceState.UP
    has_failed = resource.failed or resource.blocked
    if resource.is_unknown or not (resource.is_probed or has_failed or not resource.is_wanted):
        return ServiceState.UNKNOWN
    if resource.is_wanted or resource.blocked:
        return ServiceState.DOWN
    return ServiceState.DISABLED


def _service_state(needed: Sequence[Resource], implicit: Sequence[Resource]) -> ServiceState:
    states = {resource_state(resource) for resource in needed}
    for state in (ServiceState.DOWN, ServiceState.UNKNOWN):
        if state in states:
            return state
    if states == {ServiceState.DISABLED}:
        return ServiceState.DISABLED
    if states != {ServiceState.UP} or any(resource_state(part) is ServiceState.DOWN for part in implicit):
        return ServiceState.DEGRADED
    return ServiceState.UP


def is_container(resource: Resource) -> bool:
    """True if the resource is the container of one replica of a bundle."""
    return resource.is_implicit and resource.agent.endswith(_CONTAINER_AGENTS)


def is_connection(resource: Resource) -> bool:
    """True if the resource connects to a remote node, a guest node or a container."""
    return resource.agent == REMOTE_AGENT


def _as_clone(name: str, parts: Sequence[Resource]) -> Resource:
    containers = list(filter(is_container, parts)) or parts
    return replace(
        containers[0],
        name=name,
        is_implicit=False,
        is_clone=True,
        nodes=tuple(dict.fromkeys(node for container in containers for node in container.nodes)),
        failed=any(container.failed for container in containers),
        blocked=any(container.blocked for container in containers),
        failed_on=tuple(node for container in containers for node in container.failed_on),
        blocked_on=tuple(node for container in containers for node in container.blocked_on),
        transitions={node: action for container in containers for node, action in container.transitions.items()},
        is_stranded=all(container.is_stranded for container in containers),
    )
