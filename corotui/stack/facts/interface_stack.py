"""Resolve how interfaces are stacked: bond and bridge members, a VLAN's NIC, a tunnel's underlying network.

Bridges and virtual interfaces for containers are recognized by name.
"""

import re
from collections.abc import Mapping
from functools import cached_property

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_list
from corotui.patterns import regex
from corotui.stack.facts.model import Interface, NodeFacts

_PURPOSES = (
    (re.compile(r"docker\d*|docker_gwbridge|br-[0-9a-f]{12}"), "docker bridge"),
    (re.compile(r"virbr\d+.*"), "libvirt bridge"),
    (re.compile(r"lxcbr\d+|lxdbr\d+|incusbr\d+"), "LXC bridge"),
    (re.compile(r"podman\d*|cni-podman\d+"), "podman bridge"),
    (
        re.compile(r"cni\d*|cni-.*|cbr\d+|flannel.*|cali[0-9a-f]+|cilium.*|kube-.*|nodelocaldns|weave|vxlan\.calico"),
        "Kubernetes interface",
    ),
    (re.compile(r"nozzle\d*"), "kronosnet interface"),
)
_GUEST_END = regex(r"vnet\d+|tap\d+.*|lxc[0-9a-f_]{6,}|veth[0-9a-f]{6,}|ve-.+|vb-.+|fwpr\d+p\d+|fwln\d+i\d+")
_TUNNEL_KINDS = frozenset(
    {"tun", "wireguard", "vxlan", "geneve", "ppp", "ovpn", "ovpn-dco", "xfrm", "vti", "vti6", "ipip", "sit", "ip6tnl"}
    | {"gre", "gretap", "erspan", "ip6gre", "ip6gretap", "ip6erspan"}
)


def bridge_purpose(interface: Interface) -> str:
    """Describe an interface created for containers or guests, such as "docker bridge". Return "" for other interfaces.

    A bridge for containers or guests can reach other nodes only if one of its ports leads out of the host.
    """
    return next((purpose for pattern, purpose in _PURPOSES if pattern.fullmatch(interface.name)), "")


def is_guest_end(interface: Interface) -> bool:
    """Return True if the interface connects to a local container or guest."""
    return _GUEST_END.fullmatch(interface.name) is not None


def is_host_internal(interface: Interface) -> bool:
    """Return True if the interface is named like a bridge or virtual interface for local containers or guests."""
    return bool(bridge_purpose(interface)) or is_guest_end(interface)


def is_tunnel(interface: Interface) -> bool:
    """Return True if the interface is a tunnel. A tunnel fails when its underlying network fails."""
    return interface.kind in _TUNNEL_KINDS


_NO_WIRE = frozenset({"dummy", "ifb", "nlmon", "loopback"})
"""Interface kinds that never send packets off the host."""
_OVS_SWITCH = "ovs-system"
"""The name of the master interface that the kernel reports for every Open vSwitch port."""
_KIND_NAMES = {"vlan": "VLAN", "bond": "bond", "team": "team", "bridge": "bridge", "openvswitch": "Open vSwitch bridge"}


@dataclass(frozen=True)
class InterfaceStack:
    """A node's interfaces and the lower interfaces that each one uses."""

    interfaces: tuple[Interface, ...]
    default: str = ""
    """The interface of the default route, or "" if there is no default route.

    A tunnel with no known lower interface is assumed to use this interface.
    """

    @cached_property
    def by_name(self) -> Mapping[str, Interface]:
        return {interface.name: interface for interface in self.interfaces}

    @cached_property
    def _members(self) -> Mapping[str, tuple[str, ...]]:
        members: dict[str, list[str]] = {}
        for interface in self.interfaces:
            if interface.master:
                members.setdefault(interface.master, []).append(interface.name)
        return {master: tuple(names) for master, names in members.items()}

    def under(self, name: str) -> tuple[str, ...]:
        """Return the interfaces directly below `name`. For a bridge, ports of guests and containers are excluded."""
        interface = self.by_name.get(name)
        if interface is None or interface.kind == "vrf":
            return ()
        members = self._members.get(name, ())
        if interface.kind == "openvswitch" and name != _OVS_SWITCH:
            members = self._members.get(_OVS_SWITCH, ())
        if members:
            return tuple(member for member in members if not is_guest_end(self.by_name[member]))
        if interface.parent:
            return (interface.parent,) if interface.parent in self.by_name else ()
        return self._under_tunnel(interface) if is_tunnel(interface) else ()

    def _under_tunnel(self, tunnel: Interface) -> tuple[str, ...]:
        if tunnel.source is not None:
            holders = [
                interface.name for interface in self.interfaces if tunnel.source in {a.ip for a in interface.addresses}
            ]
            if holders and holders[0] != tunnel.name:
                return (holders[0],)
        return (self.default,) if self.default in self.by_name and self.default != tunnel.name else ()

    def layers(self, name: str) -> tuple[str, ...]:
        """Return the interface and all interfaces below it, upper ones first."""
        names = [name]
        for upper in names:  # grows during the loop
            names += [lower for lower in self.under(upper) if lower not in names]
        return tuple(names)

    def wires(self, name: str) -> frozenset[str]:
        """Return the lowest interfaces below the interface `name`, through which its traffic leaves the node.

        The result is empty for a host-internal interface. Two links that share one of these interfaces ("wires") fail
        together.
        """
        return self._wires(name, frozenset())

    def _wires(self, name: str, above: frozenset[str]) -> frozenset[str]:
        interface = self.by_name.get(name)
        if interface is None or name in above or interface.loopback or interface.kind in _NO_WIRE:
            return frozenset()
        under = self.under(name)
        if under:
            return frozenset[str]().union(*(self._wires(lower, above | {name}) for lower in under))
        if interface.kind in ("bridge", "openvswitch") or bridge_purpose(interface) or is_guest_end(interface):
            return frozenset()
        return frozenset({name})

    def speed(self, name: str) -> int | None:
        """Return the speed of an interface in Mbit/s, or None if unknown.

        A stacked interface has the speed of its slowest member. Bonds and teams report their own speed. For other
        stacked interfaces the kernel repeats the lower interface's value, which may be meaningless.
        """
        return self._speed(name, frozenset())

    def _speed(self, name: str, above: frozenset[str]) -> int | None:
        interface = self.by_name.get(name)
        if interface is None or name in above:
            return None
        under = self.under(name)
        if interface.kind in ("bond", "team") or not under:
            return interface.speed if self.wires(name) else None
        speeds = [self._speed(lower, above | {name}) for lower in under]
        known = [speed for speed in speeds if speed is not None]
        return min(known) if len(known) == len(speeds) else None

    def cards(self, name: str) -> frozenset[str]:
        """Return the known bus addresses of the network cards that the interface `name` uses, without port numbers."""
        return frozenset(
            device.rpartition(".")[0] or device
            for wire in self.wires(name)
            if (device := self.by_name[wire].device) and not device.startswith("virtio")
        )

    def switches(self, name: str) -> frozenset[str]:
        """Return the known switches that the interfaces under `name` are connected to."""
        return frozenset(switch for wire in self.wires(name) if (switch := self.by_name[wire].switch))

    def describe(self, name: str) -> str:
        """Describe the interface, such as "VLAN over eth0" or "bond of ens1 and ens2". Empty for a plain NIC."""
        interface = self.by_name.get(name)
        if interface is None:
            return ""
        under = self.under(name)
        purpose = bridge_purpose(interface)
        if purpose:
            return f"{purpose} with {format_list(under)}" if under else purpose
        if is_tunnel(interface):
            return f"{interface.kind or 'tunnel'} over {format_list(under)}" if under else interface.kind or "tunnel"
        kind = _KIND_NAMES.get(interface.kind, interface.kind)
        match interface.kind:
            case "bridge" | "openvswitch":
                return f"{kind} with {format_list(under)}" if under else f"{kind} with no external port"
            case "bond" | "team":
                return f"{kind} of {format_list(under)}" if under else f"{kind} without members"
            case "veth" | "":
                return f"over {interface.parent}" if interface.parent else ""
        return f"{kind} over {interface.parent}" if interface.parent else kind


def stack_of(facts: NodeFacts) -> InterfaceStack:
    return InterfaceStack(facts.interfaces, default_interface(facts))


def default_interface(facts: NodeFacts, version: int = 0) -> str:
    """Return the interface of the first default route, or "". If `version` is 0, IPv4 is preferred over IPv6."""
    routes = (route for route in facts.routes if route.is_default and version in (0, route.network.version))
    return next((route.interface for route in routes), "")


def format_speed(speed: int) -> str:
    """Format a speed given in Mbit/s, for example as "10 Gbit/s"."""
    return f"{speed / 1000:g} Gbit/s" if speed >= 1000 else f"{speed} Mbit/s"
