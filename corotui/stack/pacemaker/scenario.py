"""Applies a supposed change to a copy of Pacemaker's configuration and state (the CIB). Pure.

The copy is edited here and not with the options of `crm_simulate`, which do not cover these cases: `--node-down` erases
a node's resources without stopping them, and `--quorum` has no effect on its own (lib/pacemaker/pcmk_simulate.c, 3.0).
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.cluster.text import parse_int
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.cib_history import FAIL_COUNT, NodeAttribute, failed_resource
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.fence_edit import NO_FENCE_EDIT, FenceEdit, edit_fencing
from corotui.stack.pacemaker.floating_address import FloatingAddress, address_primitive
from corotui.stack.pacemaker.graph import Action, ActionKind
from corotui.stack.pacemaker.holds import RepairHold
from corotui.stack.pacemaker.moves import MoveConstraint
from corotui.stack.pacemaker.resource_config import COMMAND_CONSTRAINTS
from corotui.stack.pacemaker.switches import MAINTENANCE, STANDBY
from corotui.stack.pacemaker.values import PROMOTION_SCORE, resource_id, version_numbers

_ONLINE = {"in_ccm": "true", "crmd": "online", "join": "member", "expected": "member"}
_OFFLINE = {"in_ccm": "false", "crmd": "offline", "join": "down", "expected": "down"}
_LOST = _OFFLINE | {"expected": "member"}
_SUCCESS_CODES = ("0", "7", "8")  # running, not running and promoted
_ELECTED_SCORE = "1000"
_DEFAULT_INTERVAL = 60_000  # milliseconds
_LAST_CALL = "1000000000"
_EXPECTS_SUCCESS = "1:1:0:00000000-0000-0000-0000-000000000000"  # action, transition, expected exit code and DC
_EXPECTS_STOPPED = "1:1:7:00000000-0000-0000-0000-000000000000"
UNFENCED = "#node-unfenced"
"""The transient attribute that Pacemaker's controller sets after it has unfenced a node."""


@dataclass(frozen=True, slots=True)
class FoundInstance:
    """An instance whose monitor action has another result than Pacemaker has recorded."""

    resource: str
    node: str
    exit_code: int
    is_probed: bool = True
    """False if Pacemaker will learn the result from a recurring monitor, and so count it as a failure."""


@dataclass(frozen=True, slots=True)
class Scenario:
    """A supposed change. Nodes have their Pacemaker names. The default scenario changes nothing."""

    stopping: tuple[str, ...] = ()
    """Nodes on which Pacemaker shuts down cleanly."""
    failing: tuple[str, ...] = ()
    """Nodes that are lost without a shutdown, and do not return. These may be remote nodes."""
    fenced: tuple[str, ...] = ()
    """Lost nodes whose fencing has succeeded or is confirmed."""
    starting: tuple[str, ...] = ()
    """Nodes that join. They get the transient attributes that all online nodes share, such as pingd."""
    unseen: tuple[str, ...] = ()
    """Nodes that have not been a member since Pacemaker started. Startup fencing applies to them."""
    demoted: tuple[tuple[str, str], ...] = ()
    """The resource and node of each demotion that has already succeeded."""
    dead: tuple[tuple[str, str], ...] = ()
    """The resource and node of each instance that has ended unnoticed."""
    found: tuple[FoundInstance, ...] = ()
    unstartable: tuple[tuple[str, str], ...] = ()
    """The resource and node of each instance whose start would fail."""
    quorum: bool | None = None
    """Whether the remaining nodes have quorum, or None if that does not change."""
    sets_maintenance: bool = False
    """Whether the whole cluster enters maintenance mode."""
    sets_node_maintenance: tuple[str, ...] = ()
    """Nodes that enter maintenance mode."""
    sets_standby: tuple[str, ...] = ()
    """Nodes that enter standby."""
    ends_maintenance: bool = False
    """Whether cluster-wide maintenance mode ends."""
    ends_node_maintenance: tuple[str, ...] = ()
    """Nodes whose own maintenance mode ends."""
    ends_standby: tuple[str, ...] = ()
    """Nodes that leave standby."""
    cleans_up: tuple[str, ...] = ()
    """Resources whose failures are cleared."""
    cleanup_node: str = ""
    """The only node on which those failures are cleared, or "" for all nodes."""
    cleans_up_all: bool = False
    """Whether `cleans_up` lists all resources that have failures, so that one command can clear them."""
    removes_constraints: tuple[str, ...] = ()
    """The IDs of location constraints that are removed."""
    adds_constraints: tuple[MoveConstraint, ...] = ()
    adds_holds: tuple[RepairHold, ...] = ()
    clears_bans: tuple[str, ...] = ()
    """Resources whose constraints from move and ban commands are removed."""
    enables_resources: bool = False
    """Whether stop-all-resources is switched off."""
    loses_tickets: bool = False
    """Whether all tickets are lost, as they are when Pacemaker stops on all nodes."""
    loses_attributes: tuple[NodeAttribute, ...] = ()
    gains_attributes: tuple[NodeAttribute, ...] = ()
    edits_fencing: FenceEdit = NO_FENCE_EDIT
    adds_address: FloatingAddress | None = None
    """The IP address of a new cluster's first service."""


def with_scenario(cib: CibCopy, scenario: Scenario, now: float) -> CibCopy:
    """Return the CIB as Pacemaker's scheduler would see it at the start of the scenario. `now` is in Unix seconds."""
    scenario = _with_agent_reactions(scenario, cib)
    root = cib.new_tree()
    status = _child(root, "status")
    shared = _shared_attributes(cib) if scenario.starting else {}
    for name in scenario.starting:
        state = _node_state(root, name)
        _reset(state, _ONLINE, _locked(state))
        for attribute, value in shared.items():
            _set_attribute(state, attribute, value)
    for name in scenario.stopping:
        _set_attribute(_node_state(root, name), "shutdown", f"{now:.0f}")  # shutdown-lock-limit counts from it
    for name in scenario.failing:
        if name in cib.config.remote_nodes:
            _lose_connection(root, name, now)
        else:
            _node_state(root, name).attrib.update(_LOST)
    for name in scenario.fenced:
        _reset(_node_state(root, name), _OFFLINE, ())
    for resource, name in scenario.demoted:
        _add_demotion(_node_state(root, name), resource, now)
    for resource, name in scenario.dead:
        for histories in _node_state(root, name).iterfind("lrm/lrm_resources"):
            histories[:] = [item for item in histories if resource_id(item.get("id", "")) != resource]
    for instance in scenario.found:
        _add_result(root, instance, now)
    for number, (resource, name) in enumerate(scenario.unstartable):
        ban = {"id": f"corotui-unstartable-{number}", "rsc": resource, "node": name, "score": "-INFINITY"}
        ET.SubElement(_child(_child(root, "configuration"), "constraints"), "rsc_location", ban)
    for name in scenario.unseen:
        status.remove(_node_state(root, name))
    if scenario.quorum is not None:
        root.set("have-quorum", "1" if scenario.quorum else "0")
    _change_settings(root, scenario)
    if scenario.edits_fencing != NO_FENCE_EDIT:
        edit_fencing(root, cib.config, scenario.edits_fencing)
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


def _change_settings(root: ET.Element, scenario: Scenario) -> None:
    """Apply the parts of a scenario that an operator's commands cause."""
    configuration = _child(root, "configuration")
    if scenario.ends_maintenance or scenario.sets_maintenance:
        _remove_pairs(_child(configuration, "crm_config"), "maintenance-mode")
    if scenario.sets_maintenance:
        properties = ET.SubElement(_child(configuration, "crm_config"), "cluster_property_set", id="corotui-options")
        ET.SubElement(properties, "nvpair", id="corotui-options-maintenance", name="maintenance-mode", value="true")
    if scenario.enables_resources:
        _remove_pairs(_child(configuration, "crm_config"), "stop-all-resources")
    for name in scenario.ends_node_maintenance:
        _remove_node_attribute(root, name, MAINTENANCE)
    for name in scenario.ends_standby:
        _remove_node_attribute(root, name, STANDBY)
    for name in scenario.sets_node_maintenance:
        _switch_on(root, name, MAINTENANCE)
    for name in scenario.sets_standby:
        _switch_on(root, name, STANDBY)
    for resource in scenario.cleans_up:
        _clean_up(root, resource, scenario.cleanup_node)
    for resource in scenario.clears_bans:
        _clear_bans(root, resource)
    for constraints in configuration.iterfind("constraints"):
        constraints[:] = [item for item in constraints if item.get("id") not in scenario.removes_constraints]
    for constraint in scenario.adds_constraints:
        _child(configuration, "constraints").append(constraint.to_xml(root.get("validate-with", "")))
    for hold in scenario.adds_holds:
        _child(configuration, "constraints").append(hold.to_xml())
    if scenario.adds_address:
        _child(configuration, "resources").append(address_primitive(scenario.adds_address))


def with_version(cib: CibCopy, version: str) -> CibCopy:
    """Return the CIB as a DC of this Pacemaker version would hold it, unless the CIB already names a version."""
    root = cib.new_tree()
    options = _child(_child(root, "configuration"), "crm_config")
    if options.find(".//nvpair[@name='dc-version']") is not None:
        return cib
    properties = ET.SubElement(options, "cluster_property_set", id="corotui-version")
    ET.SubElement(properties, "nvpair", id="corotui-version-value", name="dc-version", value=version)
    return CibCopy(ET.tostring(root))


def with_feature_set(cib: CibCopy, highest: str) -> CibCopy | None:
    """Return the CIB with its feature set lowered to `highest`, or None if it is not higher.

    `crm_simulate` aborts when it records a result in a CIB with a higher feature set than its own.
    """
    root = cib.new_tree()
    if version_numbers(root.get("crm_feature_set", "")) <= version_numbers(highest):
        return None
    root.set("crm_feature_set", highest)
    # Since 2.1.7, these fields are timestamps. Older tools would take every node for lost.
    for state in root.iterfind("status/node_state"):
        for name in ("in_ccm", "crmd"):
            if state.get(name, "").isdigit():
                state.set(name, _OFFLINE[name] if state.get(name) == "0" else _ONLINE[name])
    return CibCopy(ET.tostring(root))


def with_stopped_nodes(cib: CibCopy, names: Collection[str], locks: Collection[tuple[str, str]], now: float) -> CibCopy:
    """Return the CIB after these nodes have completed their shutdown, which `crm_simulate` does not record.

    `locks` are the resources and nodes whose history the controller keeps for `shutdown-lock`.
    """
    if not names:
        return cib
    root = cib.new_tree()
    for name in names:
        state = _node_state(root, name)
        for history in state.iter("lrm_resource"):
            if (resource_id(history.get("id", "")), name) in locks:
                history.set("shutdown-lock", f"{now:.0f}")
        _reset(state, _OFFLINE, _locked(state))
    return CibCopy(ET.tostring(root))


def with_unfenced_nodes(cib: CibCopy, actions: Sequence[Action], now: float) -> CibCopy:
    """Return the CIB with the unfencings among these actions recorded.

    The controller records them in node attributes, but `crm_simulate` does not. The next transition would then unfence
    the nodes again, and restart their resources.
    """
    unfenced = {action.node for action in actions if action.kind is ActionKind.UNFENCE}
    if not unfenced:
        return cib
    root = cib.new_tree()
    for state in root.iterfind("status/node_state"):
        if state.get("uname") in unfenced:
            _set_attribute(state, UNFENCED, f"{now:.0f}")
            _remove_pairs(state, "#digests-all")  # the parameters of the devices at the previous unfencing
            _remove_pairs(state, "#digests-secure")
    return CibCopy(ET.tostring(root))


def without_fenced_guests(cib: CibCopy, actions: Sequence[Action]) -> CibCopy:
    """Return the CIB without the resources that a transition has stopped by fencing their guest node.

    The controller erases the history of a fenced guest, but `crm_simulate` does so only for other nodes.
    """
    fenced = {action.node for action in actions if action.kind is ActionKind.FENCE}
    if not fenced:
        return cib
    stopped = set()
    for action in actions:
        if action.kind in (ActionKind.STOP, ActionKind.MOVE):
            stopped.add((action.resource, action.node))
    root = cib.new_tree()
    for state in root.iterfind("status/node_state"):
        node = state.get("uname", "")
        for histories in state.iterfind("lrm/lrm_resources") if node in fenced else ():
            histories[:] = [item for item in histories if (resource_id(item.get("id", "")), node) not in stopped]
    return CibCopy(ET.tostring(root))


def _with_agent_reactions(scenario: Scenario, cib: CibCopy) -> Scenario:
    """Add the promotion scores that known agents set or withdraw after the scenario has taken their primary away."""
    leaving = {*scenario.stopping, *scenario.failing, *scenario.sets_standby}
    if not leaving:
        return scenario
    lost: list[NodeAttribute] = []
    gained: list[NodeAttribute] = []
    config = cib.config
    for resource, agent in config.agents.items():
        traits = traits_of(agent)
        if traits.election is None and traits.score_levels is None:
            continue
        scores = dict(_promotion_scores(config, resource, cib.history.online))
        if not scores or max(scores, key=scores.__getitem__) not in leaving:
            continue
        parameters = config.config(resource).parameters
        name = f"{PROMOTION_SCORE}{resource}"
        staying = {node: score for node, score in scores.items() if node not in leaving}
        electable = []
        for node, score in staying.items():
            if not traits.is_safe_score(score, parameters):
                lost.append(NodeAttribute(node, name))
            if traits.is_electable(resource, parameters, config.attributes[node]):
                electable.append(node)
        if electable and max(staying.values()) < 0:
            gained.append(NodeAttribute(electable[0], name, _ELECTED_SCORE))
    return replace(
        scenario,
        loses_attributes=(*scenario.loses_attributes, *lost),
        gains_attributes=(*scenario.gains_attributes, *gained),
    )


def _promotion_scores(config: Cib, resource: str, nodes: Collection[str]) -> Iterator[tuple[str, int]]:
    for node in nodes:
        score = config.promotion_score(resource, node)
        if score is not None:
            yield node, score


def _lose_connection(root: ET.Element, name: str, now: float) -> None:
    """Record a failed monitor of the connection to a remote node, and keep the connection from starting again."""
    for history in root.iterfind("status/node_state//lrm_resource"):
        if history.get("id") == name and len(history):
            last = max(history, key=lambda operation: parse_int(operation.get("call-id")) or 0)
            if last.get("rc-code") == "0" and last.get("operation") in ("start", "monitor", "migrate_from"):
                _add_failed_monitor(history, last, now)
    constraints = _child(_child(root, "configuration"), "constraints")
    ban = ET.SubElement(constraints, "rsc_location", id=f"corotui-lost-{name}", rsc=name)
    rule = ET.SubElement(ban, "rule", id=f"corotui-lost-{name}-rule", score="-INFINITY")
    ET.SubElement(rule, "expression", id=f"corotui-lost-{name}-all", attribute="#uname", operation="defined")


def _add_result(root: ET.Element, instance: FoundInstance, now: float) -> None:
    """Record the result of a probe that follows `crm_resource --refresh`, or that of a failed monitor."""
    state = _node_state(root, instance.node)
    for history in state.iter("lrm_resource"):
        name = history.get("id", "")
        # The digest of a recurring operation includes its timeout, so the scheduler would restart the resource.
        models = [operation for operation in history if not parse_int(operation.get("interval"))]
        if resource_id(name) != instance.resource or not models:
            continue
        model = max(models, key=lambda operation: parse_int(operation.get("call-id")) or 0)
        if not instance.is_probed:
            expected = {"transition-key": _EXPECTS_SUCCESS, "transition-magic": f"0:1;{_EXPECTS_SUCCESS}"}
            _add_failed_monitor(history, ET.Element(model.tag, model.attrib | expected), now, instance.exit_code)
            _set_attribute(state, f"{FAIL_COUNT}{instance.resource}#monitor_{_DEFAULT_INTERVAL}", "1")
            continue
        probe = model.attrib | {
            "id": f"{name}_last_0",
            "operation": "monitor",
            "operation_key": f"{name}_monitor_0",
            "rc-code": str(instance.exit_code),
            "op-status": "0",
            "transition-key": _EXPECTS_STOPPED,
            "transition-magic": f"0:{instance.exit_code};{_EXPECTS_STOPPED}",
            "last-rc-change": f"{now:.0f}",
        }
        history[:] = [ET.Element("lrm_rsc_op", probe)]
    if instance.is_probed:
        _remove(state, lambda pair: pair.tag == "nvpair" and failed_resource(pair.get("name", "")) == instance.resource)


def _add_failed_monitor(history: ET.Element, model: ET.Element, now: float, exit_code: int = 1) -> None:
    name = history.get("id", "")
    interval = parse_int(model.get("interval")) or _DEFAULT_INTERVAL
    failure = {
        "id": f"{name}_last_failure_0",
        "operation": "monitor",
        "operation_key": f"{name}_monitor_{interval}",
        "interval": str(interval),
        "call-id": _LAST_CALL,
        "rc-code": str(exit_code),
        "last-rc-change": f"{now:.0f}",
    }
    _remove(history, lambda operation: operation.get("id") == failure["id"])
    ET.SubElement(history, "lrm_rsc_op", model.attrib | failure)


def _add_demotion(state: ET.Element, resource: str, now: float) -> None:
    for history in state.iter("lrm_resource"):
        name = history.get("id", "")
        if resource_id(name) != resource or not len(history):
            continue
        demotion = history[0].attrib | {
            "id": f"{name}_last_0",
            "operation": "demote",
            "operation_key": f"{name}_demote_0",
            "interval": "0",
            "call-id": _LAST_CALL,
            "rc-code": "0",
            "op-status": "0",
            "transition-key": _EXPECTS_SUCCESS,
            "transition-magic": f"0:0;{_EXPECTS_SUCCESS}",
            "last-rc-change": f"{now:.0f}",
        }
        history[:] = [operation for operation in history if operation.get("id") != demotion["id"]]
        ET.SubElement(history, "lrm_rsc_op", demotion)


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


def _locked(state: ET.Element) -> list[ET.Element]:
    return [history for history in state.iter("lrm_resource") if parse_int(history.get("shutdown-lock"))]


def _reset(state: ET.Element, membership: dict[str, str], kept: Collection[ET.Element]) -> None:
    """Set a node's membership, and erase its transient attributes and all resource history except `kept`."""
    state.attrib.update(membership)
    state[:] = []
    if kept:
        _child(_child(state, "lrm", id=state.get("id", "")), "lrm_resources").extend(kept)


def _shared_attributes(cib: CibCopy) -> dict[str, str]:
    """Return the transient attributes that a joining node is expected to get from its resource agents."""
    history = cib.history
    counts = Counter((attribute.name, attribute.value) for attribute in history.attributes if attribute.is_from_agent)
    shared = {}
    for (name, value), count in counts.items():
        if name.startswith(PROMOTION_SCORE):
            shared[name] = "1"  # the new instance can be promoted, but is the last choice
        elif count == len(history.online):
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


def _switch_on(root: ET.Element, name: str, switch: str) -> None:
    """Set a permanent node attribute. A remote node gets its entry in the configuration with its first attribute."""
    _remove_node_attribute(root, name, switch)
    nodes = _child(_child(root, "configuration"), "nodes")
    node = next((node for node in nodes if node.get("uname") == name), None)
    if node is None:
        node = ET.SubElement(nodes, "node", id=name, uname=name, type="remote")
    set_id = f"corotui-{switch}-{list(nodes).index(node)}"
    pairs = ET.SubElement(node, "instance_attributes", id=set_id)
    ET.SubElement(pairs, "nvpair", id=f"{set_id}-value", name=switch, value="on")


def _clear_bans(root: ET.Element, resource: str) -> None:
    def is_from_command(constraint: ET.Element) -> bool:
        return constraint.get("rsc") == resource and constraint.get("id", "").startswith(COMMAND_CONSTRAINTS)

    for constraints in root.iterfind("configuration/constraints"):
        _remove(constraints, is_from_command)


def _is_last_failure(operation: ET.Element) -> bool:
    return operation.get("id", "").endswith("_last_failure_0")


def _ends_with_failure(history: ET.Element) -> bool:
    """True if nothing has succeeded since a monitor has failed, as with `on-fail=ignore` or `block`."""

    def order(operation: ET.Element) -> tuple[int, int, bool]:
        # A recurring monitor keeps its call ID when its result changes.
        call, changed = (parse_int(operation.get(name, "")) or 0 for name in ("call-id", "last-rc-change"))
        return call, changed, _is_last_failure(operation)

    last = max(history, key=order, default=None)
    return last is not None and _is_last_failure(last) and last.get("interval", "0") != "0"


def _clean_up(root: ET.Element, resource: str, node: str) -> None:
    """Clear the failures of a resource, or of all members of a group or clone, on one node or on all nodes."""
    configured = [element for element in root.iterfind("configuration/resources//*") if element.get("id") == resource]
    names = {resource} | {member.get("id", "") for element in configured for member in element.iter("primitive")}

    def is_fail_count(element: ET.Element) -> bool:
        return element.tag == "nvpair" and failed_resource(element.get("name", "")) in names

    states = [state for state in root.iterfind("status/node_state") if node in ("", state.get("uname"))]
    histories = [history for state in states for history in state.iter("lrm_resource")]
    for state in states:
        _remove(state, is_fail_count)
    for history in histories:
        if resource_id(history.get("id", "")) not in names:
            continue
        is_failing = _ends_with_failure(history)
        _remove(history, _is_last_failure)
        if is_failing or any(operation.get("rc-code") not in _SUCCESS_CODES for operation in history):
            history[:] = []  # Pacemaker probes the resource again, and the simulation assumes that it is stopped
