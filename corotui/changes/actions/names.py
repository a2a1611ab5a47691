"""Finds the nodes, services and resources that a request names. Pure."""

from corotui.cluster.phrasing import MAX_NAMES, excerpt, format_list
from corotui.cluster.short_names import full_name
from corotui.engine.predict.sample import Sample
from corotui.errors import UsageError
from corotui.stack.pacemaker.placement import (
    top_level,
)
from corotui.stack.pacemaker.services import PacemakerService
from corotui.stack.pacemaker.status import PacemakerNode

_MAX_WORD = 80  # characters


def named_node(sample: Sample, word: str) -> PacemakerNode:
    """Return the node with this name in cluster.toml or in Pacemaker. Raises UsageError if there is none."""
    containers = sample.state.container_hosts
    nodes = {node.name: node for node in sample.state.nodes if node.name not in containers}
    name = sample.pacemaker_names.get(word) or full_name(word, nodes)
    if name not in nodes:
        raise _unknown("node", word, list(nodes))
    return nodes[name]


def named_service(sample: Sample, word: str) -> PacemakerService:
    """Return the service with this name, or with such a resource or parent. Raises UsageError if there is none."""
    for service in sample.state.services:
        if service.name == word:
            return service
    for resource in sample.state.service_resources:
        if word in (resource.name, *resource.parents):
            return sample.state.service_of(resource)
    remote = full_name(word, sample.cib.config.remote_machines)  # a connection has its remote node's name
    if remote != word:
        return named_service(sample, remote)
    if any(device.name == word for device in sample.state.fence_devices):
        raise UsageError(f"{word} is a fence device, not a service. It can fence from any node.", changed="")
    raise _unknown("service", word, [service.name for service in sample.state.services])


def named_resources(sample: Sample, word: str) -> tuple[str, ...]:
    """Return the primitives that a cleanup of this service or resource affects. Raises UsageError if none does.

    `crm_resource` cleans up the whole group, clone or bundle. With --force, it misses instances of a clone.
    """
    resources = sample.state.resources
    if not any(word in (item.service, item.name, *item.parents) for item in resources):
        word = full_name(word, sample.cib.config.remote_machines)  # a connection has its remote node's name
    named = {top_level(item) for item in resources if word in (item.service, item.name, *item.parents)}
    if not named:
        raise _unknown("service", word, [service.name for service in sample.state.services])
    return tuple(item.name for item in resources if top_level(item) in named)


def _unknown(kind: str, word: str, known: list[str]) -> UsageError:
    listed = f"Its {kind}s are {format_list(known, most=MAX_NAMES)}." if known else f"It has no {kind}s."
    return UsageError(f"Pacemaker has no {kind} {excerpt(word, _MAX_WORD)!r}. {listed}", changed="")
