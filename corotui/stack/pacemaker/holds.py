"""The constraints with which corotui keeps a resource off a node until that node is repaired. Pure."""

from __future__ import annotations

from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.patterns import regex
from corotui.stack.pacemaker.values import HOLD_PREFIX

_NOT_IN_ID = regex(r"[^A-Za-z0-9._-]")


@dataclass(frozen=True, slots=True)
class RepairHold:
    """A ban that also turns off the probe. A node in standby would still find a crashed instance, and be fenced."""

    resource: str
    """The ID of a primitive, group or clone."""
    node: str

    @property
    def name(self) -> str:
        """The ID of the constraint."""
        return _NOT_IN_ID.sub("_", f"{HOLD_PREFIX}{self.resource}-{self.node}")

    def to_xml(self) -> ET.Element:
        settings = {"id": self.name, "rsc": self.resource, "node": self.node, "score": "-INFINITY"}
        return ET.Element("rsc_location", settings | {"resource-discovery": "never"})
