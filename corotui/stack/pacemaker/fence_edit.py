"""Adds, changes and removes fence devices in a copy of the CIB. Pure.

The journal stores these dataclasses by field name, so the fields must not be renamed.
"""

from collections.abc import Collection, Mapping
from dataclasses import field
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.cib_resources import split_names
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.fence_standby import end_standby
from corotui.stack.pacemaker.values import is_true

_OPERATIONS = (("monitor", "60s"), ("start", "0s"))
_OPERATION_TIMEOUT = "60s"  # a BMC can take 20 s, Pacemaker's default, to answer
_REFERENCES = ("rsc", "with-rsc", "first", "then", "reference")
_LIST_ENTRIES = ("resource_ref", "obj_ref")
_MEMBERS = ("primitive", "group", "resource_set", *_LIST_ENTRIES)
_DEFAULT_SET = "cib-bootstrap-options"


@dataclass(frozen=True, slots=True)
class DeviceDefinition:
    """The agent and all parameters of a fence device."""

    name: str
    agent: str
    parameters: Mapping[str, str] = field(default=frozendict(), repr=False)
    banned_from: str = ""
    """The node on which a new device must not run. Many BMCs cannot be reached from their own machine."""


@dataclass(frozen=True, slots=True)
class FenceEdit:
    """One update of the fencing configuration."""

    writes: tuple[DeviceDefinition, ...] = ()
    """The devices that are created. An existing device only gets the new parameters."""
    removes: tuple[str, ...] = ()
    """The devices that are removed, with their constraints and fencing levels."""
    enables: bool | None = None
    """Whether fencing is enabled afterwards, or None if that does not change."""
    ends_standby: tuple[str, ...] = ()
    """The new nodes that have waited in standby for their devices."""

    @property
    def device_names(self) -> tuple[str, ...]:
        """The names of the devices that are written or removed."""
        return (*(device.name for device in self.writes), *self.removes)


NO_FENCE_EDIT = FenceEdit()


def default_device_name(agent: str) -> str:
    """Return the name of an agent's shared device, which is also the prefix of each node's own device."""
    return agent.replace("_", "-")


def read_device(cib: CibCopy, name: str) -> DeviceDefinition | None:
    """Return the settings of a device, or None if it is absent or uses a clone, a template, rules or references.

    The parameters may include passwords.
    """
    primitive = _top_level_primitive(cib.root, name)
    if primitive is None or primitive.get("class") != "stonith":
        return None
    parameters: dict[str, str] = {}
    for pairs in primitive.iterfind("instance_attributes"):
        if "id-ref" in pairs.attrib or any("name" not in pair.attrib for pair in pairs):
            return None
        parameters = {pair.attrib["name"]: pair.get("value", "") for pair in pairs} | parameters
    return DeviceDefinition(name, primitive.get("type", ""), parameters)


def is_id_in_use(cib: CibCopy, name: str) -> bool:
    """True if an element of the configuration has this ID."""
    return any(element.get("id") == name for element in cib.root.iterfind("configuration//*"))


def with_fence_edit(cib: CibCopy, edit: FenceEdit) -> CibCopy:
    """Return the CIB after the edit."""
    root = cib.new_tree()
    edit_fencing(root, cib.config, edit)
    return CibCopy(ET.tostring(root))


def edit_fencing(root: ET.Element, config: Cib, edit: FenceEdit) -> None:
    """Apply the edit to the tree of a CIB whose configuration is `config`."""
    configuration = root.find("configuration")
    if configuration is None:
        return
    if edit.removes:
        _remove_levels(configuration, edit.removes)
        _remove_resources(configuration, set(edit.removes))
    for device in edit.writes:
        primitive = _top_level_primitive(root, device.name)
        if primitive is None:
            primitive = _add_device(configuration, config, device)
        _set_parameters(primitive, device)
    end_standby(configuration, edit.ends_standby)
    if edit.enables is not None:
        _switch_fencing(_section(configuration, "crm_config"), config, "true" if edit.enables else "false")


def _top_level_primitive(root: ET.Element, name: str) -> ET.Element | None:
    return next((item for item in root.iterfind("configuration/resources/primitive") if item.get("id") == name), None)


def _section(configuration: ET.Element, tag: str) -> ET.Element:
    found = configuration.find(tag)
    return ET.SubElement(configuration, tag) if found is None else found


def _add_device(configuration: ET.Element, config: Cib, device: DeviceDefinition) -> ET.Element:
    name = device.name
    attributes = {"id": name, "class": "stonith", "type": device.agent}
    primitive = ET.SubElement(_section(configuration, "resources"), "primitive", attributes)
    operations = ET.SubElement(primitive, "operations")
    for task, interval in _OPERATIONS:
        ET.SubElement(operations, "op", id=f"{name}-{task}", name=task, interval=interval, timeout=_OPERATION_TIMEOUT)
    constraints = _section(configuration, "constraints")
    if device.banned_from:
        ET.SubElement(
            constraints, "rsc_location", id=f"{name}-ban", rsc=name, node=device.banned_from, score="-INFINITY"
        )
    if not is_true(config.options.get("symmetric-cluster", "true")):
        allowed = ET.SubElement(constraints, "rsc_location", id=f"{name}-allow", rsc=name)
        rule = ET.SubElement(allowed, "rule", id=f"{name}-allow-rule", score="0")
        ET.SubElement(rule, "expression", id=f"{name}-allow-all", attribute="#uname", operation="defined")
    return primitive


def _set_parameters(primitive: ET.Element, device: DeviceDefinition) -> None:
    pairs = ET.Element("instance_attributes", id=f"{device.name}-parameters")
    for name, value in device.parameters.items():
        ET.SubElement(pairs, "nvpair", id=f"{device.name}-parameters-{name}", name=name, value=value)
    primitive[:] = [pairs, *(child for child in primitive if child.tag != "instance_attributes")]


def _remove_levels(configuration: ET.Element, devices: Collection[str]) -> None:
    """Remove the whole level. Without one of its devices, it could succeed although the node still has power."""
    for topology in configuration.findall("fencing-topology"):
        for level in list(topology):
            if any(name in devices for name in split_names(level.get("devices", ""))):
                topology.remove(level)
        if not len(topology):
            configuration.remove(topology)


def _remove_resources(configuration: ET.Element, names: set[str]) -> None:
    """Remove resources, what refers to them, and the groups, clones, sets and tags that lose their last member."""
    while names:
        emptied = set()
        for parent in list(configuration.iter()):
            removed = [child for child in parent if _is_about(child, names)]
            parent[:] = [child for child in parent if child not in removed]
            has_lost_member = any(child.tag in _MEMBERS for child in removed)
            if has_lost_member and "id" in parent.attrib and not any(child.tag in _MEMBERS for child in parent):
                emptied.add(parent.attrib["id"])
        names = emptied


def _is_about(element: ET.Element, names: Collection[str]) -> bool:
    if element.tag == "node":  # node IDs are not XML IDs, so a remote node can have the name of another element
        return False
    return any(element.get(key) in names for key in ("id", *_REFERENCES))


def _switch_fencing(options: ET.Element, config: Cib, value: str) -> None:
    """Set the option under both its names. A release that ignores `fencing-enabled` gets no such option."""
    missing = dict.fromkeys(("stonith-enabled", config.option_name("enabled")))
    for pair in options.iter("nvpair"):
        if pair.get("name") in ("stonith-enabled", "fencing-enabled"):
            pair.set("value", value)
            missing.pop(pair.attrib["name"], None)
    properties = options.find(f"cluster_property_set[@id='{_DEFAULT_SET}']")
    for name in missing:
        if properties is None:
            properties = ET.SubElement(options, "cluster_property_set", id=_DEFAULT_SET)
        ET.SubElement(properties, "nvpair", id=f"{_DEFAULT_SET}-{name}", name=name, value=value)
