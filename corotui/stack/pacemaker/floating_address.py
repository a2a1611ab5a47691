"""The first address of a new cluster, which is the only resource that corotui creates. Pure."""

from typing import Final
from xml.etree import ElementTree as ET

from corotui.classes import dataclass

ADDRESS_RESOURCE: Final = "addr"
ADDRESS_AGENT: Final = "ocf:heartbeat:IPaddr2"


@dataclass(frozen=True, slots=True)
class FloatingAddress:
    """The parameters of IPaddr2. For an empty one, the agent takes the value from each node's routes."""

    ip: str
    nic: str = ""
    cidr_netmask: str = ""
    noprefixroute: bool = False
    """True if the kernel must neither add nor delete a route to the subnet with the address."""

    @property
    def parameters(self) -> dict[str, str]:
        """The parameters that are set."""
        values = {"ip": self.ip, "nic": self.nic, "cidr_netmask": self.cidr_netmask}
        if self.noprefixroute:
            values["noprefixroute"] = "true"
        return {name: value for name, value in values.items() if value}


def address_primitive(address: FloatingAddress) -> ET.Element:
    """Return the resource."""
    name = ADDRESS_RESOURCE
    kind = dict(zip(("class", "provider", "type"), ADDRESS_AGENT.split(":"), strict=True))
    primitive = ET.Element("primitive", {"id": name, **kind})
    parameters = ET.SubElement(primitive, "instance_attributes", id=f"{name}-parameters")
    for key, value in address.parameters.items():
        ET.SubElement(parameters, "nvpair", id=f"{name}-{key}", name=key, value=value)
    # Without stickiness, Pacemaker may move the address back as soon as a move has ended.
    settings = ET.SubElement(primitive, "meta_attributes", id=f"{name}-settings")
    ET.SubElement(settings, "nvpair", id=f"{name}-stickiness", name="resource-stickiness", value="100")
    operations = ET.SubElement(primitive, "operations")
    ET.SubElement(operations, "op", id=f"{name}-monitor", name="monitor", interval="10s", timeout="20s")
    return primitive
