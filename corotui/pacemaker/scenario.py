"""Applies a supposed change to a copy of Pacemaker's configuration and state (the CIB). Pure.

The copy is edited here and not with the options of `crm_simulate`, which do not cover these cases: `--node-down` erases
a node's resources without stopping them, and `--quorum` has no effect on its own (lib/pacemaker/pcmk_simulate.c, 3.0).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from xml.etree import ElementTree as ET

PROMOTION_SCORE = "master-"
"""The prefix of the node attributes that hold promotion scores, in all releases."""
FAIL_COUNTS = ("fail-count-", "last-failure-")
"""The prefixes of the node attributes that record failures."""

_ONLINE = {"in_ccm": "true", "crmd": "online", "join": "member", "expected": "member"}
_OFFLINE = {"in_ccm": "false", "crmd": "offline", "join": "down", "expected": "down"}
_LOST = _OFFLINE | {"expected": "member"}
_NODE_SPECIFIC = ("#", "shutdown", "terminate", "standby", "maintenance", *FAIL_COUNTS)
_SUCCESS_CODES = ("0", "7", "8")  # running, not running and promoted


@dataclass(frozen=True, slots=True)
class NodeAttribute:
    """A transient node attribute. Pacemaker erases it when it stops on the node."""

    node: str
    name: str
    value: str = ""

    @property
    def is_from_agent(self) -> bool:
        """False for the attributes that Pacemaker or an operator sets, which do not return after a restart."""
        return not self.name.startswith(_NODE_SPECIFIC)


@dataclass(frozen=True, slots=True)
class RecordedOperation:
    """A start, stop, promotion or demotion in a node's resource history."""

    resource: str
    node: str
    task: str
    call_id: str


@dataclass(frozen=True, slots=True)
class Scenario:
    """A supposed change. Nodes have their Pacemaker names. The default scenario changes nothing."""

    stopping: tuple[str, ...] = ()
    """Nodes on which Pacemaker shuts down cleanly."""
    failing: tuple[str, ...] = ()
    """Nodes that are lost without a shutdown."""
    starting: tuple[str, ...] = ()
    """Nodes that join. They get the transient attributes that all online nodes share, such as pingd."""
    unseen: tuple[str, ...] = ()
    """Nodes that have not been a member since Pacemaker started. Startup fencing applies to them."""
    quorum: bool | None = None
    """Whether the remaining nodes have quorum, or None if that does not change."""
    ends_maintenance: bool = False
    """Whether cluster-wide maintenance mode ends."""
    ends_node_maintenance: tuple[str, ...] = ()
    """Nodes whose own maintenance mode ends."""
    ends_standby: tuple[str, ...] = ()
    """Nodes that leave standby."""
    cleans_up: tuple[str, ...] = ()
    """Resources whose failures are cleared."""
    clears_bans: tuple[str, ...] = ()
    """Resources whose constraints from move and ban commands are removed."""
    enables_resources: bool = False
    """Whether stop-all-resources is switched off."""
    loses_tickets: bool = False
    """Whether all tickets are lost, as they are when Pacemaker stops on all nodes."""
    loses_attributes: tuple[NodeAttribute, ...] = ()
    gains_attributes: tuple[NodeAttribute, ...] = ()


@dataclass(frozen=True, slots=True)
class CibCopy:
    """A copy of the CIB. It can contain passwords, so it must never be logged or stored."""

    xml: bytes = field(repr=False)

    def root(self) -> ET.Element:
        """Return a new element tree of the copy."""
        return ET.fromstring(self.xml)  # noqa: S314 - `parse_copy` has checked the document

    @property
    def node_names(self) -> dict[str, str]:
        """The Pacemaker name of each configured node, by node ID."""
        nodes = self.root().iterfind("configuration/nodes/node")
        return {node.get("id", ""): node.get("uname", "") for node in nodes}

    @property
    def attributes(self) -> tuple[NodeAttribute, ...]:
        """The transient attributes of the online nodes."""
        return tuple(
            NodeAttribute(state.get("uname", ""), name, value)
            for state in _online_states(self.root())
            for name, value in _attributes(state).items()
        )

    @property
    def rule_attributes(self) -> frozenset[str]:
        """The names of the node attributes that rules use, except built-in and permanent attributes."""
        root = self.root()
        elements = root.iterfind("configuration//*")
        keys = ("attribute", "score-attribute", "node-attribute")
        used = {name for element in elements for key in keys if (name := element.get(key)) and name[0] != "#"}
        return frozenset(used - {pair.get("name") for pair in root.iterfind("configuration/nodes//nvpair")})

    @property
    def decisive_attributes(self) -> tuple[NodeAttribute, ...]:
        """The transient attributes that decide where resources run: promotion scores, and those that rules use."""
        used = self.rule_attributes
        return tuple(
            attribute
            for attribute in self.attributes
            if attribute.name in used or attribute.name.startswith(PROMOTION_SCORE)
        )

    def parameters_naming(self, node: str) -> tuple[tuple[str, str], ...]:
        """Return the resource and name of each parameter that lists a node. Fence devices are not included."""
        return tuple(
            (primitive.get("id", ""), pair.get("name", ""))
            for primitive in self.root().iterfind("configuration/resources//primitive")
            if primitive.get("class") != "stonith"
            for pair in primitive.iterfind("instance_attributes/nvpair")
            if node in pair.get("value", "").replace(",", " ").split()
        )

    @property
    def has_pending_operations(self) -> bool:
        """True if a resource agent is running an operation. Pacemaker records this by default since 2.0."""
        return any(state.find(".//lrm_rsc_op[@op-status='-1']") is not None for state in _online_states(self.root()))

    @property
    def operations(self) -> frozenset[RecordedOperation]:
        """The last operation that changed the state of each resource on each node."""
        return frozenset(
            RecordedOperation(history.get("id", "").partition(":")[0], state.get("uname", ""), task, call_id)
            for state in self.root().iterfind("status/node_state")
            for history in state.iter("lrm_resource")
            for task, call_id in ((entry.get("operation", ""), entry.get("call-id", "")) for entry in history)
            if task in ("start", "stop", "promote", "demote")
        )


def parse_xml(data: bytes, tag: str) -> ET.Element | None:
    """Return the root of an XML document from a node, or None if it is invalid or its root is not `tag`."""
    if b"<!DOCTYPE" in data:  # no release prints a DTD, and entities could expand without limit
        return None
    try:
        root = ET.fromstring(data)  # noqa: S314 - bounded, and without a document type
    except (ET.ParseError, ValueError, LookupError):
        return None
    return root if root.tag == tag else None


def parse_copy(data: bytes) -> CibCopy | None:
    """Return a copy of the CIB, or None if `data` is not a CIB."""
    root = parse_xml(data, "cib")
    return None if root is None or root.find("configuration") is None else CibCopy(data)


def with_scenario(cib: CibCopy, scenario: Scenario) -> CibCopy:
    """Return the CIB as Pacemaker's scheduler would see it at the start of the scenario."""
    root = cib.root()
    status = _child(root, "status")
    shared = _shared_attributes(root)
    for name in scenario.starting:
        state = _node_state(root, name)
        _reset(state, _ONLINE)
        for attribute, value in shared.items():
            _set_attribute(state, attribute, value)
    for name in scenario.stopping:
        _set_attribute(_node_state(root, name), "shutdown", "1")
    for name in scenario.failing:
        _node_state(root, name).attrib.update(_LOST)
    for name in scenario.unseen:
        status.remove(_node_state(root, name))
    if scenario.quorum is not None:
        root.set("have-quorum", "1" if scenario.quorum else "0")
    if scenario.ends_maintenance:
        for properties in root.iterfind("configuration/crm_config"):
            _remove_pairs(properties, "maintenance-mode")
    if scenario.enables_resources:
        for properties in root.iterfind("configuration/crm_config"):
            _remove_pairs(properties, "stop-all-resources")
    for name in scenario.ends_node_maintenance:
        _remove_node_attribute(root, name, "maintenance")
    for name in scenario.ends_standby:
        _remove_node_attribute(root, name, "standby")
    for resource in scenario.cleans_up:
        _clean_up(root, resource)
    for constraints in root.iterfind("configuration/constraints"):
        _remove(
            constraints, lambda item: item.get("rsc") in scenario.clears_bans and item.get("id", "").startswith("cli-")
        )
    if scenario.loses_tickets:
        _remove(status, lambda element: element.tag == "tickets")
    for lost in scenario.loses_attributes:
        _remove_pairs(_node_state(root, lost.node), lost.name)
    for gained in scenario.gains_attributes:
        _set_attribute(_node_state(root, gained.node), gained.name, gained.value)
    ids = [node.get("id", "") for node in root.iterfind("configuration/nodes/node")]
    if ids and root.get("dc-uuid") not in ids:
        root.set("dc-uuid", ids[0])  # a stored CIB may have no DC, and crm_mon's output is then treated as unknown
    return CibCopy(ET.tostring(root))


def with_stopped_nodes(cib: CibCopy, names: tuple[str, ...]) -> CibCopy:
    """Return the CIB after these nodes have completed their shutdown, which `crm_simulate` does not record."""
    root = cib.root()
    for name in names:
        _reset(_node_state(root, name), _OFFLINE)
    return CibCopy(ET.tostring(root))


def _child(parent: ET.Element, tag: str, **attributes: str) -> ET.Element:
    """Return the first child with this tag, and create it if there is none."""
    found = parent.find(tag)
    return ET.SubElement(parent, tag, attributes) if found is None else found


def _node_state(root: ET.Element, name: str) -> ET.Element:
    """Return the status entry of a node. A node that Pacemaker does not know yet is added."""
    status = _child(root, "status")
    for state in status.iterfind("node_state"):
        if state.get("uname") == name:
            return state
    nodes = _child(_child(root, "configuration"), "nodes")
    node = next((node for node in nodes if node.get("uname") == name), None)
    if node is None:
        node = ET.SubElement(nodes, "node", id=f"new-{len(nodes)}", uname=name)
    return ET.SubElement(status, "node_state", {"id": node.get("id", ""), "uname": name, **_OFFLINE})


def _reset(state: ET.Element, membership: dict[str, str]) -> None:
    """Set a node's membership, and erase its resource history and transient attributes."""
    state.attrib.update(membership)
    state[:] = []


def _online_states(root: ET.Element) -> Iterator[ET.Element]:
    return (state for state in root.iterfind("status/node_state") if state.get("join") == "member")


def _attributes(state: ET.Element) -> dict[str, str]:
    pairs = state.iterfind("transient_attributes/instance_attributes/nvpair")
    return {pair.get("name", ""): pair.get("value", "") for pair in pairs}


def _shared_attributes(root: ET.Element) -> dict[str, str]:
    """Return the transient attributes that a joining node is expected to get from its resource agents."""
    nodes = [_attributes(state) for state in _online_states(root)]
    shared = {}
    for attributes in nodes:
        for name, value in attributes.items():
            if name.startswith(PROMOTION_SCORE):
                shared[name] = "1"  # the new instance can be promoted, but is the last choice
            elif not name.startswith(_NODE_SPECIFIC) and all(other.get(name) == value for other in nodes):
                shared[name] = value
    return shared


def _set_attribute(state: ET.Element, name: str, value: str) -> None:
    node_id = state.get("id", "")
    _remove_pairs(state, name)
    pairs = _child(_child(state, "transient_attributes", id=node_id), "instance_attributes", id=f"status-{node_id}")
    ET.SubElement(pairs, "nvpair", id=f"status-{node_id}-{name}", name=name, value=value)


def _remove(top: ET.Element, matches: Callable[[ET.Element], bool]) -> None:
    """Remove all matching elements below `top`."""
    for parent in list(top.iter()):
        parent[:] = [child for child in parent if not matches(child)]


def _remove_pairs(top: ET.Element, name: str) -> None:
    _remove(top, lambda element: element.tag == "nvpair" and element.get("name") == name)


def _remove_node_attribute(root: ET.Element, node: str, attribute: str) -> None:
    """Remove both the permanent and the transient value of a node attribute."""
    for element in (*root.iterfind("configuration/nodes/node"), *root.iterfind("status/node_state")):
        if element.get("uname") == node:
            _remove_pairs(element, attribute)


def _clean_up(root: ET.Element, resource: str) -> None:
    """Clear the failures of a resource, or of all members of a group or clone."""
    configured = [element for element in root.iterfind("configuration/resources//*") if element.get("id") == resource]
    names = {resource} | {member.get("id", "") for element in configured for member in element.iter("primitive")}

    def is_fail_count(element: ET.Element) -> bool:
        # The name is "fail-count-RESOURCE#OPERATION_INTERVAL", or "fail-count-RESOURCE" before 1.1.17.
        name = element.get("name", "").partition("#")[0].partition(":")[0]
        return element.tag == "nvpair" and name in {prefix + member for prefix in FAIL_COUNTS for member in names}

    status = _child(root, "status")
    _remove(status, is_fail_count)
    for history in status.iter("lrm_resource"):
        if history.get("id", "").partition(":")[0] not in names:
            continue
        _remove(history, lambda operation: operation.get("id", "").endswith("_last_failure_0"))
        if any(operation.get("rc-code") not in _SUCCESS_CODES for operation in history):
            history[:] = []  # Pacemaker probes the resource again, and the simulation assumes that it is stopped
