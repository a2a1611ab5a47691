"""Candidate links and their endpoints."""

from collections.abc import Mapping
from dataclasses import field
from enum import StrEnum
from ipaddress import ip_network
from typing import Self

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import encode
from corotui.stack.facts.interface_stack import InterfaceStack
from corotui.stack.facts.model import Address, Interface, IpAddress, IpNetwork, describe_state


class LinkKind(StrEnum):
    """How the endpoints of a link reach each other."""

    SUBNET = "subnet"  # in one network, without a router
    ROUTED = "routed"  # through a router
    POINT_TO_POINT = "point-to-point"  # two addresses configured as each other's peer
    LINK_LOCAL = "link-local"  # 169.254.0.0/16
    HOST_ONLY = "host-only"  # a network inside each host: containers, guests, dummy interfaces


@dataclass(frozen=True, slots=True)
class Endpoint:
    """One node's endpoint of a link."""

    node: str
    """Name of the node."""
    interface: str
    """Name of the interface."""
    address: IpAddress
    """Address of the node on this link."""
    mtu: int | None = None
    """MTU of the interface in bytes; None if unknown."""
    up: bool | None = None
    """True if the interface is operational. None if unknown."""
    prefix: int | None = None
    """Prefix length of the address on this node, in bits. None if unknown."""
    enabled: bool | None = None
    """True if the interface is administratively up. None if unknown."""
    carrier: bool | None = None
    """True if the interface has a carrier. None if it is disabled or the carrier state is unknown."""
    speed: int | None = None
    """Speed in Mbit/s; None if unknown."""
    wires: tuple[str, ...] = ()
    """The lowest-level interfaces beneath this interface, such as the members of a bond."""
    what: str = ""
    """Description of the interface, such as "VLAN over eth0". Empty for a plain NIC."""

    @classmethod
    def of(cls, node: str, interface: Interface, address: Address, stack: InterfaceStack) -> Self:
        """Build the endpoint for one address of an interface. `stack` contains all of the node's interfaces."""
        return cls(
            node,
            interface.name,
            address.ip,
            interface.mtu,
            interface.up,
            address.prefix,
            interface.enabled,
            interface.carrier,
            stack.speed(interface.name),
            tuple(sorted(stack.wires(interface.name))),
            stack.describe(interface.name),
        )

    @property
    def network(self) -> IpNetwork:
        """The address's network on this node, or a single-address network if the prefix is unknown."""
        return ip_network(self.address if self.prefix is None else (self.address, self.prefix), strict=False)

    @property
    def state(self) -> str:
        """The interface state: "up", "off", "no carrier", "down" or "state unknown"."""
        return describe_state(self.enabled, self.carrier, self.up)

    @property
    def fault(self) -> str:
        """Why the interface is unusable: "is disabled", "has no carrier" or "is down". Empty if it is usable."""
        return {"off": "is disabled", "no carrier": "has no carrier", "down": "is down"}.get(self.state, "")


@dataclass(frozen=True, slots=True)
class LinkProposal:
    """A network that could be used as a cluster link."""

    network: IpNetwork
    """The subnet or, for a routed link, the smallest network that contains all of its addresses."""
    endpoints: tuple[Endpoint, ...]
    """The endpoints of the nodes that have an address in the network."""
    missing: tuple[str, ...] = ()
    """Names of the nodes that have no address in the network."""
    usable: bool = True
    """True if every node has a usable address in the network."""
    recommended: bool = False
    """True if the link is selected by default."""
    reason: str = ""
    """The reason for the link's rank, or why the link is unusable, as a short phrase without a final period."""
    notes: tuple[str, ...] = field(default=())
    """Additional remarks about the link, as phrases without a final period."""
    kind: LinkKind = LinkKind.SUBNET
    is_tunnel: bool = False
    """True if any endpoint is a tunnel interface. A tunnel fails when its underlying network fails."""
    bindnetaddr: str = ""
    """A bindnetaddr that makes corosync bind to the link's address on every node, or "" if there is none."""

    def addresses(self) -> Mapping[str, str]:
        """Return each node's address as it is written to corosync.conf."""
        return {end.node: str(end.address) for end in self.endpoints}

    @property
    def shown_ends(self) -> tuple[Endpoint, ...]:
        """The endpoints to display. Empty for an unusable host-internal or link-local network."""
        hidden = not self.usable and self.kind in (LinkKind.HOST_ONLY, LinkKind.LINK_LOCAL)
        return () if hidden else self.endpoints

    @property
    def mtus(self) -> frozenset[int]:
        """The known MTUs of the endpoints, in bytes."""
        return frozenset(end.mtu for end in self.endpoints if end.mtu is not None)

    def to_json(self) -> dict[str, object]:
        return {
            "network": str(self.network),
            "kind": self.kind.value,
            "usable": self.usable,
            "recommended": self.recommended,
            "reason": self.reason,
            "notes": list(self.notes),
            "addresses": dict(self.addresses()),
            "missing": list(self.missing),
            "bindnetaddr": self.bindnetaddr,
            "ends": encode(self.endpoints),
        }
