"""Combines the states of the Pacemakers of a split cluster, each of which may run every resource. Pure."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from corotui.cluster.phrasing import format_list
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus


def with_partitions(state: Pacemaker, others: Iterable[Pacemaker]) -> Pacemaker:
    """Return the state with what the other partitions run. A state of the same partition adds nothing."""
    own = state.online_names
    elsewhere: dict[str, set[str]] = {}
    for other in others:
        if other.standing is not PacemakerStatus.KNOWN:
            continue
        # A partition still lists the resources of the nodes that it has lost.
        online = other.online_names - own
        for resource in other.needed_resources:
            if _is_exclusive(resource):
                elsewhere.setdefault(resource.name, set()).update(online.intersection(resource.serving))
    if not any(elsewhere.values()):
        return state
    resources = [replace(item, elsewhere=tuple(sorted(elsewhere.get(item.name, ())))) for item in state.resources]
    return replace(state, resources=tuple(resources))


def _is_exclusive(resource: Resource) -> bool:
    """An ordinary clone is meant to run everywhere."""
    return resource.needs_promotion or not resource.is_clone


def describe_splits(state: Pacemaker) -> Iterator[str]:
    """Yield a sentence for the services that several partitions run, by their nodes."""
    services: dict[tuple[str, ...], dict[str, None]] = {}
    for resource in state.needed_resources:
        if resource.is_split:
            nodes = tuple(sorted({*resource.serving, *resource.elsewhere}))
            services.setdefault(nodes, {})[state.service_of(resource).name] = None
    for nodes, names in services.items():
        yield f"{format_list(nodes, most=4)} each run {format_list(list(names), most=4)}."


def describe_imminent_splits(state: Pacemaker) -> Iterator[str]:
    """Yield a sentence for each service of another partition that nothing keeps this one from running too."""
    if state.fences or state.maintenance or not state.may_run_resources:
        return
    own = format_list([node.name for node in state.members if node.online], most=4)
    for service in state.services:
        main = service.main
        if main.elsewhere and main.is_wanted and not main.is_split:
            nodes = format_list(main.elsewhere, most=2)
            yield f"{service.name} runs on {nodes}. Fencing is disabled, so the partition of {own} will run it too."
