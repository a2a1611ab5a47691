"""The standby in which a new node waits until a device can fence it. Pure.

It is an ordinary standby attribute. Its ID distinguishes it from an operator's standby, which corotui never ends.
"""

from collections.abc import Collection
from xml.etree import ElementTree as ET

from corotui.stack.pacemaker.values import is_true

_PREFIX = "corotui-unfenced-"


def standby_entry(name: str, node_id: int) -> ET.Element:
    """Return what `cibadmin --modify` merges into the nodes. The set has the ID that `crm_attribute` would give it."""
    nodes = ET.Element("nodes")
    node = ET.SubElement(nodes, "node", id=str(node_id), uname=name)
    pairs = ET.SubElement(node, "instance_attributes", id=f"nodes-{node_id}")
    ET.SubElement(pairs, "nvpair", id=f"{_PREFIX}{node_id}", name="standby", value="on")
    return nodes


def awaits_fencing(node: ET.Element) -> bool:
    """True if a node of the CIB has this standby."""
    return any(map(_is_own, node.iterfind("instance_attributes/nvpair")))


def end_standby(configuration: ET.Element, names: Collection[str]) -> None:
    """Remove this standby from these nodes of a CIB."""
    for node in configuration.iterfind("nodes/node"):
        if node.get("uname") in names:
            for pairs in node.iterfind("instance_attributes"):
                pairs[:] = [pair for pair in pairs if not _is_own(pair)]


def _is_own(pair: ET.Element) -> bool:
    return pair.get("id", "").startswith(_PREFIX) and is_true(pair.get("value", ""))
