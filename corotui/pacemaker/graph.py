"""Derives typed actions from the results of `crm_simulate`. Pure.

The transition graph has had the same form from Pacemaker 1.1 to 3.0, unlike the text summary. It does not say where the
resources of a lost node ran, so the placements before and after the transition are used as well.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import zip_longest
from xml.etree import ElementTree as ET

from corotui.cluster.limits import MAX_NAME
from corotui.cluster.text import one_line
from corotui.pacemaker.status import Pacemaker, Resource

PROBE = "probe"
"""The task of a one-time monitor operation, which finds out whether a resource is running."""


class ActionKind(StrEnum):
    """What Pacemaker does, in the usual order. The values appear in JSON and in the journal."""

    FENCE = "fence"
    DEMOTE = "demote"
    STOP = "stop"
    RESTART = "restart"
    START = "start"
    PROMOTE = "promote"
    MOVE = "move"
    """The resource stops on one node and starts on another."""
    MIGRATE = "migrate"
    """The resource moves to another node while it keeps running."""


@dataclass(frozen=True, slots=True)
class Action:
    """One action of Pacemaker."""

    kind: ActionKind
    resource: str
    """The resource ID without an instance number, or "" for FENCE."""
    node: str
    """The node on which the action happens. For MOVE and MIGRATE, the node that the resource leaves."""
    target: str = ""
    """For MOVE and MIGRATE, the node that the resource goes to."""

    @property
    def interrupts(self) -> bool:
        """True if the action takes down a node, a running instance or a promoted role, even briefly."""
        return self.kind not in (ActionKind.START, ActionKind.PROMOTE, ActionKind.MIGRATE)


@dataclass(frozen=True, slots=True)
class Operation:
    """An operation in a transition graph."""

    task: str
    """The name of the operation, such as "stop", "migrate_to" or "stonith"."""
    resource: str
    node: str


def graph_operations(graph: ET.Element) -> Iterator[Operation]:
    """Yield the operations that a transition graph runs on nodes."""
    for element in graph.iterfind("synapse/action_set/*"):
        if element.tag == "pseudo_event":
            continue
        primitive = element.find("primitive")
        resource = "" if primitive is None else _name(primitive, "id").partition(":")[0]
        task = PROBE if element.get("operation_key", "").endswith("_monitor_0") else element.get("operation", "")
        yield Operation(task, resource, _name(element, "on_node"))


def _name(element: ET.Element, attribute: str) -> str:
    return one_line(element.get(attribute, ""), limit=MAX_NAME)


def derive_actions(before: Pacemaker, after: Pacemaker, operations: Sequence[Operation]) -> tuple[Action, ...]:
    """Return the actions that lead from one state to another. Actions on fence devices are omitted."""
    actions = [Action(ActionKind.FENCE, "", node) for node in _nodes(operations, "stonith", "")]
    earlier = {resource.name: resource for resource in before.service_resources}
    later = {resource.name: resource for resource in after.service_resources}
    for name in earlier | later:
        actions += _resource_actions(earlier.get(name, Resource(name)), later.get(name, Resource(name)), operations)
    kinds = list(ActionKind)
    return tuple(sorted(actions, key=lambda action: kinds.index(action.kind)))


def _nodes(operations: Iterable[Operation], task: str, resource: str) -> list[str]:
    found = (operation.node for operation in operations if (operation.task, operation.resource) == (task, resource))
    return list(dict.fromkeys(found))


def _resource_actions(before: Resource, after: Resource, operations: Sequence[Operation]) -> Iterator[Action]:
    name = before.name
    demoted = _nodes(operations, "demote", name)
    stopped = _nodes(operations, "stop", name)
    migrated = _nodes(operations, "migrate_to", name)
    for node in before.promoted:
        if node in demoted or node not in after.promoted:
            yield Action(ActionKind.DEMOTE, name, node)
    left = [node for node in before.nodes if node not in after.nodes]
    entered = [node for node in after.nodes if node not in before.nodes]
    for source, target in zip_longest(left, entered, fillvalue=""):
        if not target:
            yield Action(ActionKind.STOP, name, source)
        elif not source:
            yield Action(ActionKind.START, name, target)
        else:
            yield Action(ActionKind.MIGRATE if source in migrated else ActionKind.MOVE, name, source, target)
    for node in before.nodes:
        if node in stopped and node in after.nodes:
            yield Action(ActionKind.RESTART, name, node)
    for node in after.promoted:
        if node in demoted or node not in before.promoted:
            yield Action(ActionKind.PROMOTE, name, node)
