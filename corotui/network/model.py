"""Types of this package: possible links and their ends."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from ipaddress import ip_network
from typing import Self

from corotui.cluster.dataclass_json import encode
from corotui.facts.interface_stack import InterfaceStack
from corotui.facts.model import Address, Interface, IpAddress, IpNetwork, describe_state


class LinkKind(StrEnum):
    """How the ends of a link reach each other."""

    SUBNET = "subnet"  # in one network, without a router
    ROUTED = "routed"  # through a router
    POINT_TO_POINT = "point-to-point"  # two addresses that name each other
    LINK_LOCAL = "link-local"  # 169.254.0.0/16
    HOST_ONLY = "host-only"  # a network inside each host: containers, guests, dummy interfaces


@dataclass(frozen=True, slots=True)
class Endpoint:
    """A node's end of a link."""

    node: str
    """Name of the node."""
    interface: str
    """Name of the interface."""
    address: IpAddress
    """Address of the node on this link."""
    mtu: int | None = None
    """MTU of the interface in bytes; None if unknown."""
    up: bool | None = None
    """Whether the interface carries traffic; None if unknown."""
    prefix: int | None = None
    """Length of the network prefix that the node has for the address, in bits; None if unknown."""
    enabled: bool | None = None
    """Whether the interface is switched on; None if unknown."""
    carrier: bool | None = None
    """Whether the interface has a carrier; None if that is unknown or it is switched off."""
    speed: int | None = None
    """Speed in Mbit/s; None if unknown."""
    wires: tuple[str, ...] = ()
    """The interfaces at the bottom of it, such as the members of its bond."""
    what: str = ""
    """What the interface is, as a phrase: "VLAN over eth0"; "" for plain hardware."""

    @classmethod
    def of(cls, node: str, interface: Interface, address: Address, stack: InterfaceStack) -> Self:
        """The end that an address of an interface makes. `stack`: the interfaces of the node."""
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
        """The network that the node has the address in; the address alone where its prefix is unknown."""
        return ip_network(self.address if self.prefix is None else (self.address, self.prefix), strict=False)

    @property
    def state(self) -> str:
        """The state of the interface in a word or two: "up", "off", "no carrier", "down"; "state unknown"."""
        return describe_state(self.enabled, self.carrier, self.up)

    @property
    def fault(self) -> str:
        """Why it carries nothing, as a predicate: "is switched off", "has no carrier", "is down"; "" if it does."""
        return {"off": "is switched off", "no carrier": "has no carrier", "down": "is down"}.get(self.state, "")


@dataclass(frozen=True, slots=True)
class LinkProposal:
    """A subnet as a possible link of the ring."""

    network: IpNetwork
    """The subnet, or the smallest network that holds all addresses of a routed link."""
    endpoints: tuple[Endpoint, ...]
    """The ends of the nodes that have an address in it."""
    missing: tuple[str, ...] = ()
    """Names of the nodes without an address in it."""
    usable: bool = True
    """Whether every node has a usable address in it."""
    recommended: bool = False
    """Whether it is used unless the operator chooses otherwise."""
    reason: str = ""
    """Why it is where it is among the proposals, or why it is not usable; a short sentence without a period."""
    notes: tuple[str, ...] = field(default=())
    """What else is worth knowing, as phrases without a period."""
    kind: LinkKind = LinkKind.SUBNET
    """How the ends reach each other."""
    is_tunnel: bool = False
    """Whether an end is a tunnel, which fails with the network under it."""
    bindnetaddr: str = ""
    """The bindnetaddr with which corosync binds to these addresses on every node, "" if no single one does."""

    def addresses(self) -> Mapping[str, str]:
        """Address by node name, as they are written into corosync.conf."""
        return {end.node: str(end.address) for end in self.endpoints}

    @property
    def shown_ends(self) -> tuple[Endpoint, ...]:
        """The ends that are worth a line each: none where the link ends on each host, or is link-local."""
        hidden = not self.usable and self.kind in (LinkKind.HOST_ONLY, LinkKind.LINK_LOCAL)
        return () if hidden else self.endpoints

    @property
    def mtus(self) -> frozenset[int]:
        """The MTUs of its ends in bytes, as far as they are known."""
        return frozenset(end.mtu for end in self.endpoints if end.mtu is not None)

    def to_json(self) -> dict[str, object]:
        """The proposal as a JSON object."""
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
