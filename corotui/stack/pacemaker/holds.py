"""The settings with which corotui keeps Pacemaker away from a resource until a node is repaired. Pure."""

from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.patterns import regex
from corotui.stack.pacemaker.values import HOLD_PREFIX

PAUSED = "corotui-paused"
"""The meta attribute that distinguishes a `DevicePause` from the operator's own `maintenance`."""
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


@dataclass(frozen=True, slots=True)
class DevicePause:
    """Keeps Pacemaker from starting the fence device of a dead machine. The fencer can still use the device.

    Each node would try that start until its timeout, and no promotion is scheduled before the last one has failed.
    `is-managed=false` is not enough, because Pacemaker then still waits for a monitor.
    """

    device: str

    def empty_set(self) -> ET.Element:
        return ET.Element("meta_attributes", id=f"{PAUSED}-{self.device}")

    def to_xml(self) -> ET.Element:
        """Return what `cibadmin --modify` merges into the device."""
        attributes = self.empty_set()
        for name, value in (("maintenance", "true"), (PAUSED, "true")):
            ET.SubElement(attributes, "nvpair", id=f"{PAUSED}-{self.device}-{name}", name=name, value=value)
        primitive = ET.Element("primitive", id=self.device)
        primitive.append(attributes)
        return primitive
