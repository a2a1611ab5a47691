"""Read a saved status of Pacemaker, which may be an excerpt, into the model. No I/O."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.diagnosis.doctor.status_text import section_of, status_as_xml
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Failure, Pacemaker
from corotui.stack.pacemaker.status_xml import parse_status
from corotui.stack.pacemaker.values import attribute_of, parse_xml

_NO_REASONS = ("", "none", "inactive", "failed", "dead")
# OCF resource agent API 1.1, and "How Are OCF Return Codes Interpreted?" in Pacemaker Administration
_RESULTS = {
    "invalid parameter": "a parameter is invalid on this node",
    "unimplemented": "the agent does not support the action",
    "unimplemented feature": "the agent does not support the action",
    "insufficient privileges": "the agent lacks a permission",
    "not installed": "the agent, or a program or file that it needs, is missing on this node",
    "not configured": "a parameter is missing or invalid",
    "not running": "the agent found the service stopped",
    "timed out": "it did not finish within its timeout",
}


@dataclass(frozen=True, slots=True)
class SavedStatus:
    """Pacemaker's state, and how much of it the output shows. What is not shown is assumed to be in order."""

    state: Pacemaker
    attributes: Mapping[tuple[str, str], str]
    """The values by node and name."""
    has_exit_reason: bool
    shows_quorum: bool
    shows_nodes: bool
    shows_options: bool
    lacks_fence_device: bool
    """True if pcs warns of that."""


def read_status(lines: Sequence[str], *, is_xml: bool = False) -> SavedStatus | None:
    """Return the status in the output of crm_mon, `pcs status` or `crm status`, or None if it shows nothing."""
    root = parse_xml("\n".join(lines).strip()) if is_xml else status_as_xml(lines)
    if root is None or root.find("summary") is None or (len(root) == 1 and root.find("*/current_dc") is None):
        return None
    shows_quorum = root.find("summary/current_dc[@with_quorum]") is not None
    shows_nodes = root.find("nodes") is not None
    _complete(root)
    state = parse_status(ET.tostring(root), 0.0)
    if state is None:
        return None
    elements = root.findall("failures/failure")
    state = replace(state, failures=tuple(map(_described, state.failures, elements)), asked=state.dc or "a node")
    if not is_xml:
        resources = tuple(_with_hidden_instance(resource, state) for resource in state.resources)
        state = replace(state, resources=resources, fences=state.fences or bool(state.fence_devices))
    attributes = {}
    for node in root.iterfind("node_attributes/node"):
        for item in node:
            attributes[attribute_of(node, "name"), attribute_of(item, "name")] = attribute_of(item, "value")
    return SavedStatus(
        state,
        attributes,
        has_exit_reason=any(element.get("exitreason", "") not in _NO_REASONS for element in elements),
        shows_quorum=shows_quorum,
        shows_nodes=shows_nodes,
        shows_options=is_xml,
        lacks_fence_device=root.find("summary/cluster_options[@has-devices='false']") is not None,
    )


def _with_hidden_instance(resource: Resource, state: Pacemaker) -> Resource:
    """Without --inactive, crm_mon omits the instance of a clone that has failed to start."""
    failed = {item.node for item in state.failures if (item.resource, item.task) == (resource.name, "start")}
    if not resource.is_clone or resource.stopped_instances:
        return resource
    return replace(resource, stopped_instances=len(failed.difference(resource.nodes)))


def _complete(root: ET.Element) -> None:
    """Add what the reader of the XML needs, and remove the characters that XML forbids."""
    controller = section_of(section_of(root, "summary"), "current_dc")
    controller.attrib = {"present": "true", "with_quorum": "true", **controller.attrib}
    if root.find("nodes") is None:
        nodes = section_of(root, "nodes")
        for name in dict.fromkeys(node.get("name", "") for node in root.iterfind("resources//node")):
            ET.SubElement(nodes, "node", name=name, online="true")
    for element in root.iter():
        for name, value in element.items():
            if not value.isprintable():
                element.set(name, "".join(filter(str.isprintable, value)))


def _described(failure: Failure, element: ET.Element) -> Failure:
    """Return the failure with the agent's words and the meaning of its result as the reason."""
    result = attribute_of(element, "status").lower()
    if result in ("", "complete", "done", "error"):
        result = attribute_of(element, "exitstatus").lower() or result
    if element.get("exitreason", "") not in _NO_REASONS:
        reason = f'"{failure.reason}" ({result})'
    elif result in _RESULTS:
        reason = f"{_RESULTS[result]} ({result})"
    else:
        reason = f"the agent gave no reason ({result})"
    is_probe = element.get("op_key", "").endswith("_monitor_0")
    return replace(failure, reason=reason, task="probe" if is_probe else failure.task)
