"""Assigns each resource to the service that it belongs to. Pure."""

from collections.abc import Sequence
from dataclasses import replace

from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import DependencyKind
from corotui.stack.pacemaker.services import is_connection
from corotui.stack.pacemaker.status import Pacemaker


def with_service_names(state: Pacemaker, cib: Cib | None) -> Pacemaker:
    """Return the state with `Resource.service` set. Without the CIB, every address is a service of its own."""
    names = {resource.name: _own_service(resource) for resource in state.resources}
    in_bundle = {resource.parents[-1]: resource.name for resource in state.resources if _is_bundled(resource)}
    guests = {node.name: node.host_resource for node in state.nodes if node.host_resource}
    implicit = set()
    for resource in state.resources:
        if resource.is_implicit:
            names[resource.name] = in_bundle.get(resource.parents[-1], resource.parents[-1])
        elif is_connection(resource) and guests.get(resource.name) in names:
            names[resource.name] = names[guests[resource.name]]
            implicit.add(resource.name)
    if cib is not None:
        owners = _address_owners(state.resources, names, cib)
        names = {resource: owners.get(service, service) for resource, service in names.items()}
    resources = (
        replace(resource, service=names[resource.name], is_implicit=resource.is_implicit or resource.name in implicit)
        for resource in state.resources
    )
    return replace(state, resources=tuple(resources))


def _own_service(resource: Resource) -> str:
    """A group is named after itself. A clone or bundle is named after its content, as logs and scores name it."""
    is_in_group = len(resource.parents) > (1 if resource.is_clone else 0)
    return resource.parents[0] if is_in_group else resource.name


def _is_bundled(resource: Resource) -> bool:
    return resource.is_clone and not resource.is_implicit and bool(resource.parents)


def _address_owners(resources: Sequence[Resource], names: dict[str, str], cib: Cib) -> dict[str, str]:
    """Return the service of each address, or group of addresses, that is colocated with exactly one service."""
    service_of = dict(names)
    others = set()
    for resource in resources:
        service_of |= dict.fromkeys(resource.parents, names[resource.name])
        if resource.is_clone or not traits_of(resource.agent).is_address:
            others.add(names[resource.name])
    plain_clones = {names[resource.name] for resource in resources if resource.is_clone}
    partners: dict[str, set[str]] = {}
    for relation in (*cib.dependencies, *cib.preferences):
        dependent = service_of.get(relation.dependent)
        needed = service_of.get(relation.needed)
        if relation.kind is not DependencyKind.COLOCATION or dependent is None or needed is None:
            continue
        # A finite score ties an address to a primary in the set-up of SAP HANA. Otherwise it is only a preference.
        if not relation.is_mandatory and not relation.needs_promoted:
            continue
        if dependent not in others and needed in others:
            partners.setdefault(dependent, set()).add(needed)
        elif needed not in others and dependent in others and (relation.for_promotion or dependent not in plain_clones):
            partners.setdefault(needed, set()).add(dependent)
    return {address: services.pop() for address, services in partners.items() if len(services) == 1}
