"""Determines why `crm_mon` shows a resource as stopped. No I/O.

crm_mon prints "Stopped" for a resource that Pacemaker has not probed yet, and for a resource that waits for a ticket or
for a disabled resource. None of these is an outage.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from itertools import pairwise
from xml.etree import ElementTree as ET

from corotui.pacemaker.status import Pacemaker, Resource
from corotui.pacemaker.status_resources import History, attribute_of, resource_id
from corotui.pacemaker.values import CibExcerpt


def with_probe_states(state: Pacemaker, history: History, excerpt: CibExcerpt | None) -> Pacemaker:
    """Return the state with the unprobed nodes, and with the resources marked whose state Pacemaker does not know."""
    online = {node.name for node in state.nodes if node.online}
    absent = {node.name for node in state.nodes} - online
    pending = {
        operation.node
        for operations in history.values()
        for operation in operations
        if operation.is_pending and operation.task == "probe" and operation.node in online
    }
    silent = {node.name for node in state.members} - {item.node for items in history.values() for item in items}
    has_absent_member = any(not node.online for node in state.members)
    failed = {failure.resource for failure in state.failures}
    unprobed = set(pending)
    resources = []
    for resource in state.resources:
        operations = history.get(resource.name, [])
        was_stopped = any(operation.task == "stop" for operation in operations)
        if excerpt is not None and excerpt.probes_everywhere:
            missing = _missing_probes(state, resource, excerpt)
            unprobed |= missing
            may_be_hidden = not missing.issubset(state.banned_nodes(resource))
        else:
            # A node that has just rejoined has no history. The same is true of a node that never ran a resource.
            may_have_rejoined = bool(silent) and not resource.managed and not resource.nodes and not was_stopped
            may_be_hidden = bool(pending) or (excerpt is None and state.maintenance and may_have_rejoined)
        # An unmanaged resource keeps running on a node on which Pacemaker has stopped.
        may_be_hidden |= has_absent_member and not resource.managed
        is_probed = not may_be_hidden or (resource.name in failed and resource.managed and not resource.nodes)
        is_stranded = bool(resource.nodes) and absent.issuperset(resource.nodes)
        resources.append(replace(resource, is_probed=is_probed, is_stranded=is_stranded))
    return replace(state, resources=tuple(resources), unprobed=tuple(sorted(unprobed)))


def _missing_probes(state: Pacemaker, resource: Resource, excerpt: CibExcerpt) -> set[str]:
    """Return the online members that have no result for the resource.

    Pacemaker does not probe removed resources, remote connections and the contents of bundles on every member.
    """
    if resource.orphaned or resource.agent.endswith(":remote") or not excerpt.bundles.isdisjoint(resource.parents):
        return set()
    nodes = (node for node in state.members if node.online and not node.shutting_down and not node.unclean)
    return {node.name for node in nodes if resource.name not in excerpt.probed.get(node.name, (resource.name,))}


def with_dependencies(state: Pacemaker, root: ET.Element, excerpt: CibExcerpt | None) -> Pacemaker:
    """Return the state with the resources marked that wait for a disabled resource or for a ticket."""
    dependents = _dependents(state, root, excerpt)
    disabled_by: dict[str, str] = {}
    for resource in state.resources:
        if resource.is_off and not resource.nodes and resource.name not in disabled_by:
            disabled_by |= dict.fromkeys(_reachable({resource.name}, dependents), resource.name)
    needs_ticket = {
        ticket.name: _ticket_dependents(state, ticket.name, dependents, excerpt)
        for ticket in state.tickets
        if not ticket.is_active
    }
    never_promoted = excerpt.never_promoted if excerpt else set()
    resources = []
    for resource in state.resources:
        needs_promotion = resource.needs_promotion and never_promoted.isdisjoint(resource.parents)
        is_idle = not resource.nodes or (needs_promotion and not resource.promoted)
        marked = replace(resource, needs_promotion=needs_promotion)
        if is_idle and not resource.is_off and not resource.orphaned:
            tickets = tuple(name for name, waiting in needs_ticket.items() if resource.name in waiting)
            marked = replace(marked, disabled_by=disabled_by.get(resource.name, ""), awaited_tickets=tickets)
        resources.append(marked)
    return replace(state, resources=tuple(resources))


def _dependents(state: Pacemaker, root: ET.Element, excerpt: CibExcerpt | None) -> dict[str, set[str]]:
    """Return the resources that directly need each resource. Groups and clones are replaced by their members."""
    dependents: dict[str, set[str]] = {}
    for group in root.iterfind("resources//group"):
        members = [resource_id(attribute_of(element, "id")) for element in group.iterfind("resource")]
        for earlier, later in pairwise(members):
            dependents.setdefault(earlier, set()).add(later)
    contents = _contents(state)
    for needed, names in excerpt.dependents.items() if excerpt else ():
        for member in contents.get(needed, ()):
            dependents.setdefault(member, set()).update(*(contents.get(name, ()) for name in names))
    return dependents


def _contents(state: Pacemaker) -> dict[str, set[str]]:
    """Return the resources that each ID in a constraint stands for."""
    contents: dict[str, set[str]] = {}
    for resource in state.resources:
        for name in (resource.name, *resource.parents):
            contents.setdefault(name, set()).add(resource.name)
    return contents


def _ticket_dependents(
    state: Pacemaker, ticket: str, dependents: Mapping[str, set[str]], excerpt: CibExcerpt | None
) -> set[str]:
    """Return the resources that need the ticket. Without the CIB, these are all that have no other reason to stop."""
    contents = _contents(state)
    named = excerpt.tickets.get(ticket, set()) - {""} if excerpt else set()
    if excerpt is not None and named <= contents.keys():  # otherwise the constraint refers to a tag or a template
        return _reachable({member for name in named for member in contents[name]}, dependents)
    failed = _reachable({failure.resource for failure in state.failures}, dependents)
    available = {node.name for node in state.nodes if node.state == "online"}
    return {
        resource.name
        for resource in state.service_resources
        if resource.name not in failed and not available.issubset(state.banned_nodes(resource))
    }


def _reachable(start: Collection[str], dependents: Mapping[str, set[str]]) -> set[str]:
    """Return the given resources and all resources that need them, directly or indirectly."""
    found = set(start)
    queue = list(start)
    while queue:
        new = dependents.get(queue.pop(), set()) - found
        found |= new
        queue += new
    return found
