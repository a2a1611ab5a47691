"""Read a saved status of Pacemaker, which may be an excerpt, into the model. No I/O."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import NamedTuple
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.cluster.text import parse_int
from corotui.diagnosis.doctor.saved.status.text_to_xml import NOTICE, UNREAD, section_of, status_as_xml
from corotui.logs.pasted.parts import PartKind, TextPart
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Failure, Pacemaker
from corotui.stack.pacemaker.status_resources import parse_time
from corotui.stack.pacemaker.status_xml import parse_status
from corotui.stack.pacemaker.values import attribute_of, flag_of, parse_score, parse_xml, resource_id

_NO_REASONS = ("", "none", "inactive", "failed", "dead")


class Tally(NamedTuple):
    """How many nodes or instances an output lists, and how many its summary counts."""

    listed: int
    configured: int | None

    @property
    def is_whole(self) -> bool:
        return self.listed == self.configured


class FailCount(NamedTuple):
    """How often a resource has failed on a node."""

    resource: str
    node: str
    failures: int
    threshold: int


@dataclass(frozen=True, slots=True)
class SavedStatus:
    """Pacemaker's state, and how much of it the output shows. The state assumes that the rest is in order."""

    state: Pacemaker
    attributes: Mapping[tuple[str, str], str]
    """The values by node and name."""
    has_exit_reason: bool
    shows_quorum: bool
    shows_options: bool
    lacks_fence_device: bool
    """True if pcs warns of that."""
    nodes: Tally
    instances: Tally
    has_disabled: bool = False
    unread: tuple[str, ...] = ()
    """The lines about nodes and resources that were not understood."""
    updated_at: float | None = None
    fail_counts: tuple[FailCount, ...] = ()
    notices: tuple[str, ...] = ()
    """The lines about failed daemons, and pcs's warnings."""
    assumed_clones: tuple[str, ...] = ()
    """The resources that are listed on several nodes, without a sign of whether they are clones."""
    cluster: str = ""
    """The name of the cluster, which only pcs prints."""
    bare_failures: tuple[Failure, ...] = ()
    """The failures for which the agent gave no reason. Their `reason` is the name of the result."""

    @property
    def shows_nodes(self) -> bool:
        """True if it lists nodes, and its summary does not count more."""
        return self.nodes.listed > 0 and self.nodes.listed >= (self.nodes.configured or 0)

    @property
    def is_whole(self) -> bool:
        """True if it would have shown a lost quorum, and the failure of any node or resource."""
        has_totals = self.nodes.is_whole and self.instances.is_whole
        return self.shows_quorum and has_totals and not self.unread and not self.assumed_clones


def read_status(part: TextPart) -> SavedStatus | None:
    """Return the status in the output of crm_mon, `pcs status` or `crm status`, or None if it shows nothing."""
    is_xml = part.kind is PartKind.PACEMAKER_XML
    root = parse_xml(part.text.strip()) if is_xml else status_as_xml(part.lines)
    if root is None or root.find("summary") is None:
        return None
    if all(child.tag in ("summary", NOTICE, UNREAD) for child in root) and root.find("*/current_dc") is None:
        return None
    shows_quorum = root.find("summary/current_dc[@with_quorum]") is not None
    options = section_of(section_of(root, "summary"), "cluster_options").attrib
    shows_options = is_xml and ("stonith-enabled" in options or "fencing-enabled" in options)
    nodes = Tally(len(root.findall("nodes/node[@online]")), _total(root, "nodes_configured", "number"))
    instances = Tally(sum(map(_is_counted, root.iterfind("resources//resource"))), _total(root, "resources_configured"))
    for clone in root.findall("resources/clone") if is_xml else ():
        if len({resource_id(attribute_of(item, "id")) for item in clone.iterfind("resource")}) > 1:
            ET.SubElement(root, UNREAD, text=f"<clone id={attribute_of(clone, 'id')}>")  # an omission has joined two
    _complete(root)
    state = parse_status(ET.tostring(root), 0.0)
    if state is None:
        return None
    elements = root.findall("failures/failure")
    state = replace(
        state, failures=tuple(map(_described, state.failures, elements, strict=False)), asked=state.dc or "a node"
    )
    if not is_xml:
        state = replace(state, resources=tuple(_with_hidden_instance(resource, state) for resource in state.resources))
    if not shows_options:
        state = replace(state, fences=state.fences or bool(state.fence_devices))
    attributes = {}
    for node in root.iterfind("node_attributes/node"):
        for item in node:
            attributes[attribute_of(node, "name"), attribute_of(item, "name")] = attribute_of(item, "value")
    return SavedStatus(
        state,
        attributes,
        has_exit_reason=any(map(_has_reason, elements)),
        bare_failures=tuple(
            item for item, element in zip(state.failures, elements, strict=True) if not _has_reason(element)
        ),
        shows_quorum=shows_quorum,
        shows_options=shows_options,
        lacks_fence_device=options.get("has-devices") == "false",
        nodes=nodes,
        instances=instances,
        has_disabled=bool(_total(root, "resources_configured", "disabled")),
        unread=tuple(dict.fromkeys(element.attrib.get("text", "") for element in root.iterfind(UNREAD))),
        updated_at=parse_time(section_of(section_of(root, "summary"), "last_update").get("time", "")),
        fail_counts=tuple(_fail_counts(root)),
        notices=tuple(element.attrib.get("text", "") for element in root.iterfind(NOTICE)),
        assumed_clones=tuple(attribute_of(clone, "id") for clone in root.iterfind("resources/clone[@assumed='true']")),
        cluster=section_of(root, "summary").get("cluster", ""),
    )


def _total(root: ET.Element, tag: str, name: str = "number") -> int | None:
    return parse_int(section_of(section_of(root, "summary"), tag).get(name))


def _is_counted(resource: ET.Element) -> bool:
    return _is_intact(resource) and not flag_of(resource, "orphaned") and not flag_of(resource, "removed")


def _is_intact(resource: ET.Element) -> bool:
    """People shorten the XML by hand."""
    nodes = len(resource.findall("node"))
    has_nodes = resource.get("nodes_running_on", str(nodes)) == str(nodes)
    return "role" in resource.attrib and (has_nodes or flag_of(resource, "failed"))


def _fail_counts(root: ET.Element) -> Iterator[FailCount]:
    for node in root.iterfind("node_history/node"):
        for item in node.iterfind("resource_history[@fail-count]"):
            count, threshold = (parse_score(item.get(name, "")) for name in ("fail-count", "migration-threshold"))
            yield FailCount(resource_id(attribute_of(item, "id")), attribute_of(node, "name"), count, threshold)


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
    nodes = section_of(root, "nodes")
    for name in dict.fromkeys(node.get("name", "") for node in root.iterfind("resources//node") if not len(nodes)):
        ET.SubElement(nodes, "node", name=name)
    for node in nodes:
        node.attrib.setdefault("online", "true")
    for parent in list(root.iterfind("resources//resource/..")):
        parent[:] = [child for child in parent if child.tag != "resource" or _is_intact(child)]
    for resource in root.iterfind("resources//resource"):
        resource.attrib.setdefault("managed", "true")
    for element in root.iter():
        for name, value in element.items():
            if not value.isprintable():
                element.set(name, "".join(filter(str.isprintable, value)))


def _result(element: ET.Element) -> str:
    result = attribute_of(element, "status").lower()
    if result in ("", "complete", "done", "error"):
        return attribute_of(element, "exitstatus").lower() or result
    return result


def _has_reason(element: ET.Element) -> bool:
    return element.get("exitreason", "") not in _NO_REASONS


def _described(failure: Failure, element: ET.Element) -> Failure:
    """Return the failure with the agent's words as the reason, or else with its result."""
    is_probe = element.get("op_key", "").endswith("_monitor_0")
    reason = failure.reason if _has_reason(element) else _result(element)
    return replace(failure, reason=reason, task="probe" if is_probe else failure.task)
