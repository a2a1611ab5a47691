"""Determines why `crm_mon` shows a resource as stopped. No I/O.

crm_mon prints "Stopped" for a resource that Pacemaker has not probed yet, and for a resource that waits for a ticket,
for a disabled resource or for its schedule. None of these is an outage.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace
from itertools import pairwise

from corotui.cluster.text import parse_int
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.resource import PendingAction, Resource
from corotui.stack.pacemaker.resource_config import DependencyKind
from corotui.stack.pacemaker.services import is_connection
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.status_resources import History
from corotui.stack.pacemaker.values import HOLD_PREFIX, INFINITY, UNPROMOTED_ROLES, is_true

_Role = tuple[str, bool]
"""A resource, and whether its promotion rather than its start is meant."""
_TASKS = {
    PendingAction.STARTING: ("start",),
    PendingAction.STOPPING: ("stop",),
    PendingAction.MIGRATING: ("migrate_to", "migrate_from"),
    PendingAction.PROMOTING: ("promote",),
    PendingAction.DEMOTING: ("demote",),
}


def without_stale_records(
    state: Pacemaker, history: History, stale: Collection[tuple[str, str, str]]
) -> tuple[Pacemaker, History]:
    """Remove the actions that crm_mon shows as pending only because of the records in `CibHistory.stale`."""
    resources = []
    for resource in state.resources:
        transitions = dict(resource.transitions)
        for node, action in resource.transitions.items():
            if any((resource.name, node, task) in stale for task in _TASKS[action]):
                del transitions[node]
        resources.append(replace(resource, transitions=transitions))
    current = {}
    for name, items in history.items():
        current[name] = [item for item in items if not item.is_pending or (name, item.node, item.task) not in stale]
    return replace(state, resources=tuple(resources)), current


def with_unconfirmed_instances(state: Pacemaker) -> Pacemaker:
    """Return the state with the instances marked that need not exist. After any failure, Pacemaker assumes one."""
    failed = {(failure.resource, failure.node) for failure in state.failures}
    resources = []
    for resource in state.resources:
        nodes = tuple(node for node in resource.failed_on if (resource.name, node) in failed)
        resources.append(replace(resource, unconfirmed_on=nodes) if nodes else resource)
    return replace(state, resources=tuple(resources))


def with_probe_states(state: Pacemaker, history: History, copy: CibCopy | None) -> Pacemaker:
    """Return the state with the unprobed nodes, and with the resources marked whose state Pacemaker does not know."""
    online = state.online_names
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
    probed = {} if copy is None else copy.history.probed
    bundles = {resource.parents[-1] for resource in state.resources if resource.is_implicit and resource.parents}
    settled = [node.name for node in state.members if node.online and not node.shutting_down and not node.unclean]
    unprobed = set(pending)
    resources = []
    for resource in state.resources:
        operations = history.get(resource.name, [])
        was_stopped = any(operation.task == "stop" for operation in operations)
        if copy is not None and probed and copy.config.probes_everywhere:
            missing = _missing_probes(resource, settled, probed, bundles)
            # The CIB is read after the status, so it can have the result of a probe that the status lacks.
            unreported = set(settled) - set(resource.nodes) - {operation.node for operation in operations}
            missing |= {node for node in unreported if (resource.name, node) in copy.history.found_active}
            unprobed |= missing
            # A ban does not stop an unmanaged resource.
            may_be_hidden = not missing.issubset(state.banned_nodes(resource) if resource.managed else ())
        else:
            # A node that has just rejoined has no history. The same is true of a node that never ran a resource.
            may_have_rejoined = bool(silent) and not resource.managed and not resource.nodes and not was_stopped
            may_be_hidden = bool(pending) or (not probed and state.maintenance and may_have_rejoined)
        # An unmanaged resource keeps running on a node on which Pacemaker has stopped.
        may_be_hidden |= has_absent_member and not resource.managed
        is_probed = not may_be_hidden or (resource.name in failed and resource.managed and not resource.nodes)
        is_stranded = bool(resource.nodes) and absent.issuperset(resource.nodes)
        resources.append(replace(resource, is_probed=is_probed, is_stranded=is_stranded))
    return replace(state, resources=tuple(resources), unprobed=tuple(sorted(unprobed)))


def _missing_probes(
    resource: Resource, nodes: Collection[str], probed: Mapping[str, Collection[str]], bundles: set[str]
) -> set[str]:
    """Return the nodes that have no result for the resource.

    Pacemaker does not probe removed resources, remote connections and the contents of bundles on every member.
    """
    if resource.orphaned or is_connection(resource) or not bundles.isdisjoint(resource.parents):
        return set()
    return {node for node in nodes if node in probed and resource.name not in probed[node]}


def with_dependencies(state: Pacemaker, cib: Cib | None) -> Pacemaker:
    """Return the state with the resources marked that wait for a disabled resource or for a ticket."""
    dependents = _dependents(state, cib)
    disabled_by: dict[_Role, str] = {}
    for resource in state.resources:
        will_stop = resource.managed or not resource.nodes  # Pacemaker stops the dependents first
        if resource.is_off and will_stop and (resource.name, False) not in disabled_by:
            disabled_by |= dict.fromkeys(_reachable({(resource.name, False)}, dependents), resource.name)
    needs_ticket = {
        ticket.name: _ticket_dependents(state, ticket.name, dependents, cib)
        for ticket in state.tickets
        if not ticket.is_active
    }
    resources = []
    for resource in state.resources:
        marked = resource if cib is None else _with_clone_settings(resource, cib)
        is_idle = not resource.nodes or (marked.needs_promotion and not resource.promoted)
        if is_idle and not resource.is_off and not resource.orphaned:
            awaited = (resource.name, bool(resource.nodes))
            tickets = tuple(name for name, waiting in needs_ticket.items() if awaited in waiting)
            marked = replace(marked, disabled_by=disabled_by.get(awaited, ""), awaited_tickets=tickets)
        resources.append(marked)
    return replace(state, resources=tuple(resources))


def with_schedules(state: Pacemaker, cib: Cib | None) -> Pacemaker:
    """Return the state with the resources marked that are outside their schedule. Pacemaker has evaluated the dates."""
    if cib is None or not any(location.is_schedule for location in cib.locations):
        return state
    waiting = set()
    for resource in state.service_resources:
        if _is_off_schedule(state, resource, cib):
            waiting.add((resource.name, False))
    waiting = _reachable(waiting, _dependents(state, cib))
    resources = []
    for resource in state.resources:
        is_off = (resource.name, False) in waiting and not resource.failed
        resources.append(replace(resource, is_off_schedule=True) if is_off else resource)
    return replace(state, resources=tuple(resources))


def _is_off_schedule(state: Pacemaker, resource: Resource, cib: Cib) -> bool:
    """True if a schedule bans the resource, and every other node is banned permanently."""
    by_schedule = set()
    permanently = set()
    for ban in state.ban_constraints:
        if ban.resource not in (resource.name, *resource.parents) or ban.promoted_only or ban.score > -INFINITY:
            continue
        location = cib.location_of(ban.name)
        if location is None or location.is_from_command or location.name.startswith(HOLD_PREFIX):
            continue
        if location.is_schedule:
            by_schedule.add(ban.node)
        elif not location.attributes and not location.has_date:
            permanently.add(ban.node)
    names = {node.name for node in state.nodes if node.name not in state.container_hosts}
    return bool(by_schedule - permanently) and names <= by_schedule | permanently


def dependents_of(state: Pacemaker, cib: Cib, names: Collection[str]) -> set[str]:
    """Return these resources, and all resources that need one of them to run or to be promoted."""
    return {name for name, _ in _reachable({(name, False) for name in names}, _dependents(state, cib))}


def _with_clone_settings(resource: Resource, cib: Cib) -> Resource:
    if not resource.is_clone or resource.name not in cib.resources:
        return resource
    config = cib.resources[resource.name]
    # crm_mon does not show that a stopped bundle is promotable.
    is_promotable = is_true(config.meta_value("promotable"))
    may_promote = config.promoted_max > 0 and config.meta_value("target-role") not in UNPROMOTED_ROLES
    return replace(
        resource,
        needs_promotion=(resource.needs_promotion or (is_promotable and not resource.nodes)) and may_promote,
        min_instances=max(1, parse_int(config.meta_value("clone-min")) or 1),
    )


def _dependents(state: Pacemaker, cib: Cib | None) -> dict[_Role, set[_Role]]:
    """Return the roles that directly need each role. Groups and clones are replaced by their members."""
    dependents: dict[_Role, set[_Role]] = {(item.name, False): {(item.name, True)} for item in state.resources}
    contents = _contents(state)
    for node in state.nodes:
        if node.host_resource:
            dependents.setdefault((node.host_resource, False), set()).add((node.name, False))
    if cib is None:
        groups = {item.parents[0] for item in state.resources if item.parents and item.service == item.parents[0]}
        for group in groups:
            for earlier, later in pairwise(contents[group]):
                dependents[earlier, False].add((later, False))
        return dependents
    for dependency in cib.dependencies:
        if dependency.kind is not DependencyKind.APART:
            waiting = {(name, dependency.for_promotion) for name in contents.get(dependency.dependent, ())}
            for member in contents.get(dependency.needed, ()):
                dependents.setdefault((member, dependency.needs_promoted), set()).update(waiting)
    return dependents


def _contents(state: Pacemaker) -> dict[str, list[str]]:
    """Return the resources that each ID in a constraint stands for."""
    contents: dict[str, list[str]] = {}
    for resource in state.resources:
        for name in (resource.name, *resource.parents):
            contents.setdefault(name, []).append(resource.name)
    return contents


def _ticket_dependents(
    state: Pacemaker, ticket: str, dependents: Mapping[_Role, set[_Role]], cib: Cib | None
) -> set[_Role]:
    """Return the roles that need the ticket. Without the CIB, these are all that have no other reason to stop."""
    if cib is not None:
        contents = _contents(state)
        roles = set()
        for rule in cib.tickets:
            for name in rule.resources if rule.ticket == ticket else ():
                roles |= {(member, rule.for_promotion) for member in contents.get(name, ())}
        return _reachable(roles, dependents)
    failed = _reachable({(failure.resource, False) for failure in state.failures}, dependents)
    available = {node.name for node in state.nodes if node.state == "online"}
    return {
        (resource.name, is_promotion)
        for resource in state.service_resources
        if (resource.name, False) not in failed and not available.issubset(state.banned_nodes(resource))
        for is_promotion in (False, True)
    }


def _reachable(start: Collection[_Role], dependents: Mapping[_Role, set[_Role]]) -> set[_Role]:
    """Return the given roles and all roles that need them, directly or indirectly."""
    found = set(start)
    queue = list(start)
    while queue:
        new = dependents.get(queue.pop(), set()) - found
        found |= new
        queue += new
    return found
