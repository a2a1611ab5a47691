"""Reads the resources and their operation history from the XML output of `crm_mon`. No I/O."""

import re
import time
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from functools import lru_cache
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.patterns import regex
from corotui.stack.pacemaker.resource import PendingAction, Resource
from corotui.stack.pacemaker.values import PROMOTED_ROLES, UNPROMOTED_ROLES, attribute_of, flag_of, resource_id

_ACTIVE = ("started", *PROMOTED_ROLES, *UNPROMOTED_ROLES, *PendingAction)
_COLLECTIONS = ("group", "clone", "bundle")
_REPLICA_PART = regex(r"((docker|podman|rkt)-)?\d+|ip-[\da-fA-F.:_]+")
_PENDING = "193"  # PCMK_OCF_UNKNOWN, the result of an operation that has not finished


@dataclass(frozen=True, slots=True)
class HistoryOperation:
    """An entry of the operation history. crm_mon omits probes that found the resource stopped."""

    node: str
    task: str
    """The action, such as start or probe."""
    is_pending: bool
    succeeded: bool
    at: float | None
    """When the operation ran, in Unix seconds by the local clock."""
    seconds: float
    """The duration of the operation."""
    call: str = ""
    """The call ID. All results of a recurring monitor have the same one."""
    exit_code: str = ""


History = dict[str, list[HistoryOperation]]
"""The operations by resource. The operations of each node are in the order in which they ran."""


def read_history(root: ET.Element, now: float) -> History:
    """Return the operation history of the XML that `crm_mon` printed at `now`."""
    last_update = root.find("summary/last_update")
    node_time = None if last_update is None else parse_time(last_update.get("time", ""))
    history: History = {}
    for node in root.iterfind("node_history/node"):
        for resource in node.iterfind("resource_history"):
            operations = history.setdefault(resource_id(attribute_of(resource, "id")), [])
            for element in resource.iterfind("operation_history"):
                at = parse_time(element.get("last-rc-change", ""))
                duration = re.fullmatch(r"(\d{1,9})ms", element.get("exec-time", ""), re.ASCII)
                operation = HistoryOperation(
                    attribute_of(node, "name"),
                    attribute_of(element, "task"),
                    is_pending=element.get("rc") == _PENDING and element.get("call") == "-1",
                    succeeded=element.get("rc") == "0",
                    at=now - (node_time - at) if node_time and at else None,
                    seconds=int(duration[1]) / 1000 if duration else 0.0,
                    call=attribute_of(element, "call"),
                    exit_code=attribute_of(element, "rc"),
                )
                operations.append(operation)
    return history


@lru_cache(maxsize=4096)
def parse_time(text: str) -> float | None:
    """Parse a Pacemaker timestamp from a node: "Tue Dec 22 01:21:26 2026", or "2026-12-22 01:21:26Z" since 3.0."""
    for form in ("%a %b %d %H:%M:%S %Y", "%Y-%m-%d %H:%M:%SZ"):
        with suppress(ValueError, OverflowError):
            return time.mktime(time.strptime(text, form))
    return None


def read_resources(root: ET.Element, history: History) -> Iterator[Resource]:
    """Yield each resource once, with all instances of a clone combined."""
    instances: dict[str, list[ET.Element]] = {}
    for element in root.iterfind("resources//resource"):
        instances.setdefault(resource_id(attribute_of(element, "id")), []).append(element)
    parent_of = {child: parent for parent in root.iter() for child in parent}
    for name, elements in instances.items():
        parents = [parent for parent in _ancestors(elements[0], parent_of) if parent.tag in _COLLECTIONS]
        yield _resource(name, elements, parents, history.get(name, []))


def _ancestors(element: ET.Element, parent_of: dict[ET.Element, ET.Element]) -> Iterator[ET.Element]:
    for _ in range(4):  # Pacemaker nests a resource at most two levels deep
        if element not in parent_of:
            return
        element = parent_of[element]
        yield element


def _resource(
    name: str, instances: Sequence[ET.Element], parents: Sequence[ET.Element], operations: Sequence[HistoryOperation]
) -> Resource:
    def any_has(*flags: str) -> bool:
        return any(flag_of(instance, flag) for instance in instances for flag in flags)

    target_role = instances[0].get("target_role", "").lower()
    failed = [item for item in instances if flag_of(item, "failed") and not flag_of(item, "failure_ignored")]
    # After a failed migration, an instance is active although its role is Stopped.
    active = [item for item in instances if _role(item) in _ACTIVE or flag_of(item, "active")]
    nodes = _nodes_of(active)
    is_clone = any(parent.tag != "group" for parent in parents)
    transitions = {node: role for role in PendingAction for node in _nodes_with_role(instances, (role,))}
    if not is_clone and not failed and _is_between_migration_steps(nodes, operations):
        transitions = dict.fromkeys(nodes, PendingAction.MIGRATING)
    # A promotable bundle has no multi_state attribute.
    is_promotable = any(flag_of(parent, "multi_state") for parent in parents) or any(
        _role(instance) in (*PROMOTED_ROLES, *UNPROMOTED_ROLES) for instance in instances
    )
    return Resource(
        name,
        attribute_of(instances[0], "resource_agent").replace("::", ":"),  # before 2.1, "ocf::heartbeat:IPaddr2"
        nodes,
        _nodes_with_role(instances, PROMOTED_ROLES),
        is_off=target_role == "stopped" or (not nodes and any(_is_disabled(parent) for parent in parents)),
        failed=bool(failed),
        blocked=any_has("blocked"),
        managed=any_has("managed"),
        orphaned=all(flag_of(instance, "orphaned") or flag_of(instance, "removed") for instance in instances),
        is_clone=is_clone,
        changes=_changes(operations),
        seconds=_slowest(operations, "stop") + _slowest(operations, "start"),
        parents=tuple(resource_id(attribute_of(parent, "id")) for parent in parents),
        transitions=transitions,
        failed_on=_nodes_of([item for item in failed if item in active]),
        blocked_on=_nodes_of([item for item in active if flag_of(item, "blocked")]),
        promotion_seconds=_slowest(operations, "promote"),
        is_implicit=bool(parents) and _is_created_by(name, parents[0]),
        stopped_instances=len(instances) - len(active),
        needs_promotion=is_promotable and target_role not in UNPROMOTED_ROLES,
    )


def _role(instance: ET.Element) -> str:
    return instance.get("role", "").lower()


def _is_disabled(parent: ET.Element) -> bool:
    """crm_mon also marks a promotable clone as disabled if its target role is Unpromoted."""
    return flag_of(parent, "disabled") and parent.get("target_role", "stopped").lower() == "stopped"


def _nodes_with_role(instances: Sequence[ET.Element], roles: Collection[str]) -> tuple[str, ...]:
    return _nodes_of([instance for instance in instances if _role(instance) in roles])


def _nodes_of(instances: Sequence[ET.Element]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(attribute_of(node, "name") for instance in instances for node in instance.iter("node")))


def _is_created_by(name: str, parent: ET.Element) -> bool:
    """True for the container, address and connection of a replica, whose IDs Pacemaker derives from the bundle's."""
    prefix = f"{attribute_of(parent, 'id')}-"
    return parent.tag == "bundle" and name.startswith(prefix) and bool(_REPLICA_PART.fullmatch(name, len(prefix)))


def _is_between_migration_steps(nodes: Sequence[str], operations: Sequence[HistoryOperation]) -> bool:
    """After migrate_to, crm_mon shows a resource as started on both nodes until migrate_from has finished."""
    last = {operation.node: operation for operation in operations if operation.task != "monitor"}
    has_left = [last[node].task == "migrate_to" and last[node].succeeded for node in nodes if node in last]
    return len(nodes) == 2 and any(has_left)


def _changes(operations: Sequence[HistoryOperation]) -> dict[str, float]:
    changes: dict[str, float] = {}
    for operation in operations:
        if operation.at is not None and operation.task in ("start", "stop", "promote", "demote"):
            changes[operation.node] = max(changes.get(operation.node, 0.0), operation.at)
    return changes


def _slowest(operations: Sequence[HistoryOperation], task: str) -> float:
    return max((operation.seconds for operation in operations if operation.task == task), default=0.0)
