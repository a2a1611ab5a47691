"""Combines all evidence about Pacemaker, and answers simple questions about it. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property

from corotui.doctor.context import DiagnosisContext
from corotui.doctor.evidence import NodeEvidence
from corotui.doctor.pacemaker.model import (
    AgentAction,
    Dependency,
    PacemakerHost,
    ResourceConfig,
    SchedulerInput,
    SchedulerOutput,
)
from corotui.pacemaker.status import Pacemaker, PacemakerNode, Resource


def pacemaker_name(node: NodeEvidence, state: Pacemaker) -> str:
    """Return the name under which Pacemaker knows a node."""
    matches = [member for member in state.members if member.node_id == node.view.node_id and member.node_id]
    return min(matches, key=lambda member: not member.online).name if matches else node.name


@dataclass(frozen=True)
class PacemakerView:
    """Pacemaker's status, configuration and logs. Nodes have their Pacemaker names."""

    state: Pacemaker
    cib: SchedulerInput
    scheduler: SchedulerOutput
    hosts: Mapping[str, PacemakerHost]
    now: float
    """The time of the query, by the clock of the queried node."""

    @cached_property
    def candidates(self) -> tuple[PacemakerNode, ...]:
        """The nodes that can host ordinary resources, which excludes the containers of bundles."""
        return tuple(
            node for node in self.state.nodes if not node.host_resource or node.host_resource in self.cib.resources
        )

    @cached_property
    def _members(self) -> dict[str, list[Resource]]:
        members: dict[str, list[Resource]] = {}
        for resource in self.state.resources:
            for name in (resource.name, *resource.parents):
                members.setdefault(name, []).append(resource)
        return members

    @cached_property
    def _dependencies(self) -> dict[str, list[Dependency]]:
        by_resource: dict[str, list[Dependency]] = {}
        for dependency in self.cib.dependencies:
            for resource in self.members(dependency.dependent):
                by_resource.setdefault(resource.name, []).append(dependency)
        return by_resource

    def members(self, name: str) -> list[Resource]:
        """Return the resources that the ID of a resource, group, clone or bundle stands for."""
        return self._members.get(name, [])

    def dependencies(self, resource: Resource) -> list[Dependency]:
        """Return the mandatory relations that restrict a resource, including those of its group or clone."""
        return self._dependencies.get(resource.name, [])

    def config(self, resource: Resource) -> ResourceConfig:
        """Return a resource's configuration. The resources that a bundle creates have none, and get the defaults."""
        return self.cib.resources.get(resource.name) or ResourceConfig()

    def failures(self, resource: Resource) -> list[AgentAction]:
        """Return the last failure of a resource on each node."""
        return [failure for failure in self.cib.failures if failure.resource == resource.name]

    def attribute(self, node: str, name: str) -> str | None:
        """Return a node attribute, or None if it is not set."""
        return self.cib.attributes.get(node, {}).get(name)

    def log(self, resource: str, node: str) -> tuple[str, ...]:
        """Return the log lines that were collected for a resource on a node."""
        return self.hosts[node].resource_logs.get(resource, ()) if node in self.hosts else ()


def pacemaker_view(context: DiagnosisContext) -> PacemakerView | None:
    """Return the evidence about Pacemaker, or None if its CIB was not read."""
    for node in context.nodes:
        if node.pacemaker is not None and node.scheduler_input is not None:
            hosts = {
                pacemaker_name(other, node.pacemaker): other.pacemaker_host
                for other in context.nodes
                if other.pacemaker_host is not None
            }
            scheduler = node.scheduler_output or SchedulerOutput()
            return PacemakerView(node.pacemaker, node.scheduler_input, scheduler, hosts, node.now)
    return None
