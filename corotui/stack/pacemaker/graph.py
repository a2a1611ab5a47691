"""The reader of Pacemaker's transition graph. Pure.

The graph has had the same form from Pacemaker 1.1 to 3.0, unlike the text summary. An action that no agent runs is a
pseudo event, such as the stop of a resource on a fenced node, or the fencing of a guest node.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from enum import StrEnum
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.cluster.text import parse_int
from corotui.stack.pacemaker.resource import PendingAction
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.values import attribute_of, resource_id

_RELOADS = ("reload", "reload-agent")
_UNIQUE = "CRM_meta_globally_unique"
_MIGRATIONS = ("migrate_to", "migrate_from")


class ActionKind(StrEnum):
    """What Pacemaker does, in the usual order. The values appear in JSON and in the journal."""

    FENCE = "fence"
    UNFENCE = "unfence"
    """A device such as fence_scsi gives the node access to the shared storage."""
    DEMOTE = "demote"
    STOP = "stop"
    RESTART = "restart"
    START = "start"
    PROMOTE = "promote"
    MOVE = "move"
    """The resource stops on one node and starts on another."""
    MIGRATE = "migrate"
    """The resource moves to another node while it keeps running."""
    RELOAD = "reload"
    """The resource gets new parameters while it keeps running."""


_INTERRUPTING = (ActionKind.FENCE, ActionKind.DEMOTE, ActionKind.STOP, ActionKind.RESTART, ActionKind.MOVE)


@dataclass(frozen=True, slots=True)
class Action:
    """One action of Pacemaker, on one node or one instance of a resource."""

    kind: ActionKind
    resource: str
    """The resource ID without an instance number, or "" for FENCE and UNFENCE."""
    node: str
    """The node on which the action happens. For MOVE and MIGRATE, the node that the resource leaves."""
    target: str = ""
    """For MOVE and MIGRATE, the node that the resource goes to."""

    @property
    def interrupts(self) -> bool:
        """True if the action takes down a node, a running instance or a promoted role, even briefly."""
        return self.kind in _INTERRUPTING


@dataclass(frozen=True, slots=True)
class _Operation:
    task: str
    instance: str
    """The resource ID with its instance number, or "" for an operation on a node."""
    node: str
    """Empty for a pseudo event on a resource."""
    attributes: Mapping[str, str]
    """The attributes of the operation and its meta attributes. Resource parameters are not included."""
    after_fencing: tuple[str, ...]
    """The nodes whose fencing the operation waits for."""


class GraphReader:
    """Reads successive transitions. Actions on fence devices are omitted."""

    def __init__(self, before: Pacemaker, after: Pacemaker | None = None) -> None:
        """The states are those around the first transition. Only `after` has the resources that a scenario creates."""
        self._placement = _Placement(before, after or before)
        self.actions: list[Action] = []
        """The actions of all transitions, in order."""
        self.probed: tuple[str, ...] = ()
        """The nodes on which a resource is probed."""
        self.fencing_delays: dict[str, int] = {}
        """The seconds for which priority-fencing-delay holds back the fencing of a node."""
        self.locks: set[tuple[str, str]] = set()
        """The resource and node of each stop after which `shutdown-lock` keeps the resource for that node."""

    def read(self, graph: ET.Element) -> list[Action]:
        """Add the next transition, and return its new actions."""
        operations = list(_operations(graph))
        for operation in operations:
            is_probe = operation.attributes.get("operation_key", "").endswith("_monitor_0")
            if is_probe and operation.node and operation.node not in self.probed:
                self.probed += (operation.node,)
            if delay := parse_int(operation.attributes.get("CRM_meta_priority_fencing_delay")):
                self.fencing_delays[operation.node] = delay
            if operation.task == "stop" and "shutdown-lock" in operation.attributes:
                self.locks.add((resource_id(operation.instance), operation.node))
        kinds = list(ActionKind)
        found = sorted(self._placement.actions(operations), key=lambda action: kinds.index(action.kind))
        # crm_simulate does not record every result, so a later transition can repeat an action.
        earlier = set(self.actions)
        new = [action for action in found if action not in earlier]
        self.actions += new
        return new


def scheduled_shutdowns(graph: ET.Element) -> set[str]:
    """Return the nodes on which Pacemaker exits in this transition.

    The scheduler omits the shutdown of a node if it cannot stop a resource there, and logs "Cannot shut down".
    """
    events = graph.iterfind("synapse/action_set/crm_event[@operation='do_shutdown']")
    return {attribute_of(event, "on_node") for event in events}


def _operations(graph: ET.Element) -> Iterator[_Operation]:
    for synapse in graph.iterfind("synapse"):
        inputs = synapse.iterfind("inputs/trigger/*[@operation='stonith']")
        fenced = tuple(attribute_of(trigger, "on_node") for trigger in inputs)
        for element in synapse.iterfind("action_set/*"):
            task = element.get("operation", "")
            attributes = dict(element.attrib)
            for child in element.iterfind("attributes"):
                attributes |= {name: value for name, value in child.items() if name.startswith("CRM_meta_")}
            key = attribute_of(element, "internal_operation_key") or attribute_of(element, "operation_key")
            instance = "" if task == "stonith" else key.removesuffix(f"_{task}_0")
            yield _Operation(task, instance, attribute_of(element, "on_node"), attributes, fenced)


class _Placement:
    """Follows where resources run, because a pseudo event does not name the node on which it stops a resource."""

    def __init__(self, before: Pacemaker, after: Pacemaker) -> None:
        self._active = {resource.name: list(resource.nodes) for resource in before.service_resources}
        self._promoted = {resource.name: list(resource.promoted) for resource in before.service_resources}
        for resource in after.service_resources:
            self._active.setdefault(resource.name, [])
            self._promoted.setdefault(resource.name, [])
        self._absent = [node.name for node in before.nodes if not node.online or node.unclean]
        self._guests = [node.name for node in before.nodes if node.is_remote]
        self._clones = {resource.name for resource in before.service_resources if resource.is_clone}
        self._starting = {item.name for item in before.service_resources if item.state == PendingAction.STARTING}
        self._fenced: list[str] = []

    def actions(self, operations: Sequence[_Operation]) -> list[Action]:
        """Return the actions of one transition, and record where the resources run afterwards."""
        actions = list(dict.fromkeys(_node_actions(operations)))
        self._fenced = [action.node for action in actions if action.kind is ActionKind.FENCE]
        instances: dict[str, list[_Operation]] = {}
        for operation in operations:
            if resource_id(operation.instance) in self._active:  # not a group, a clone or a fence device
                instances.setdefault(operation.instance, []).append(operation)
        taken: Counter[tuple[str, str, str]] = Counter()
        for operation in operations:
            if operation.node:
                taken[resource_id(operation.instance), operation.task, operation.node] += 1
        for instance, own in instances.items():
            actions += self._instance_actions(resource_id(instance), own, taken)
        unique = {resource_id(item.instance) for item in operations if item.attributes.get(_UNIQUE) == "true"}
        actions = _without_renumbering(actions, self._clones - unique)
        self._apply(actions)
        return actions

    def _instance_actions(
        self, name: str, operations: Sequence[_Operation], taken: Counter[tuple[str, str, str]]
    ) -> Iterator[Action]:
        nodes: dict[str, list[str]] = {}
        # An instance stops on the node on which it is demoted, so the demotion is placed first.
        for operation in sorted(operations, key=lambda operation: operation.task != "demote"):
            node = operation.node
            if not node and operation.task in ("demote", "stop"):
                node = self._implied_node(name, operation, nodes.get("demote", []), taken)
                taken[name, operation.task, node] += 1
            if node:
                nodes.setdefault(operation.task, []).append(node)
        stopped = list(dict.fromkeys(nodes.get("stop", ())))
        if name not in self._clones:
            stopped = self._interrupted_nodes(name, stopped, is_started="start" in nodes)
        for node in nodes.get("demote", ()):
            yield Action(ActionKind.DEMOTE, name, node)
        if migration := _migration(name, operations):
            yield migration
            stopped = [node for node in stopped if node != migration.node]
        for node in nodes.get("start", ()):
            if node in stopped:
                stopped.remove(node)
                yield Action(ActionKind.RESTART, name, node)
            elif stopped:
                yield Action(ActionKind.MOVE, name, stopped.pop(0), node)
            else:
                yield Action(ActionKind.START, name, node)
        for node in stopped:
            yield Action(ActionKind.STOP, name, node)
        for node in nodes.get("promote", ()):
            yield Action(ActionKind.PROMOTE, name, node)
        for task in _RELOADS:
            for node in nodes.get(task, ()):
                yield Action(ActionKind.RELOAD, name, node)

    def _interrupted_nodes(self, name: str, stopped: list[str], *, is_started: bool) -> list[str]:
        """Return the nodes on which a resource that is not cloned really goes down."""
        active = [] if name in self._starting else self._active[name]
        if is_started:
            return stopped or active[:1]  # after a failed migration, the scheduler omits the stop of a restart
        if active and not set(active).intersection(stopped):
            return []  # the last step of a migration cleans up the node that the resource has left
        return stopped

    def _implied_node(
        self, name: str, operation: _Operation, demoted: Sequence[str], taken: Counter[tuple[str, str, str]]
    ) -> str:
        """Return the node on which a fencing, or the restart of a container, stops or demotes an instance."""
        places = (self._promoted if operation.task == "demote" else self._active)[name] or self._active[name]
        for suspects in (operation.after_fencing, demoted, self._fenced, self._absent, self._guests, places):
            candidates = [node for node in suspects if node in places]
            if candidates:
                return min(candidates, key=lambda node: taken[name, operation.task, node])
        return next(iter(operation.after_fencing), "")

    def _apply(self, actions: Sequence[Action]) -> None:
        for action in actions:
            if action.kind in (ActionKind.STOP, ActionKind.MOVE, ActionKind.MIGRATE):
                self._active[action.resource] = [node for node in self._active[action.resource] if node != action.node]
            elif action.kind is ActionKind.DEMOTE and action.node in self._promoted[action.resource]:
                self._promoted[action.resource].remove(action.node)
        for action in actions:
            if action.kind is ActionKind.START or action.target:
                self._active[action.resource].append(action.target or action.node)
            elif action.kind is ActionKind.PROMOTE:
                self._promoted[action.resource].append(action.node)


def _without_renumbering(actions: Sequence[Action], clones: Collection[str]) -> list[Action]:
    """Return the actions of these anonymous clones by node, because their instances differ only in their numbers.

    Pacemaker 2.1 can give a running instance's number to a returning node, and start another number in its place.
    """
    stops = set()
    starts = set()
    for action in actions:
        if action.resource in clones and action.kind in (ActionKind.STOP, ActionKind.MOVE):
            stops.add((action.resource, action.node))
        if action.kind in (ActionKind.START, ActionKind.MOVE):
            starts.add((action.resource, action.target or action.node))
    renumbered = {name for name, _ in stops & starts}
    placing = (ActionKind.STOP, ActionKind.START, ActionKind.MOVE)
    kept = [action for action in actions if action.resource not in renumbered or action.kind not in placing]
    changes = {ActionKind.STOP: stops - starts, ActionKind.RESTART: stops & starts, ActionKind.START: starts - stops}
    for kind, instances in changes.items():
        kept += [Action(kind, name, node) for name, node in sorted(instances) if name in renumbered]
    return kept


def _node_actions(operations: Sequence[_Operation]) -> Iterator[Action]:
    for operation in operations:
        if operation.task == "stonith":
            is_unfencing = operation.attributes.get("CRM_meta_stonith_action") == "on"
            yield Action(ActionKind.UNFENCE if is_unfencing else ActionKind.FENCE, "", operation.node)


def _migration(name: str, operations: Sequence[_Operation]) -> Action | None:
    """Return the migration of an instance. A migration that has already begun has only its second step left."""
    for operation in operations:
        if operation.task in _MIGRATIONS and operation.node:
            source = operation.attributes.get("CRM_meta_migrate_source", "")
            return Action(ActionKind.MIGRATE, name, source, operation.attributes.get("CRM_meta_migrate_target", ""))
    return None
