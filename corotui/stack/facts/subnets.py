"""The subnets to which a node is directly connected. Pure."""

from collections.abc import Sequence

from corotui.classes import dataclass
from corotui.stack.facts.model import Interface, IpAddress, IpNetwork, Route


@dataclass(frozen=True, slots=True)
class Subnet:
    """A network that a node reaches without a gateway."""

    network: IpNetwork
    interface: str
    source: IpAddress
    """An address of the node on that interface."""
    has_address: bool
    """True if an address of the interface has this prefix, and False if only a route does."""


def subnets_of(interfaces: Sequence[Interface], routes: Sequence[Route]) -> list[Subnet]:
    """Return the subnets of the routes in their order, and then those that only an address shows.

    Neither source is complete. DHCPv6 assigns a /128 and adds a route to the /64. With policy routing, the main table
    may have no route to the subnet of an address.
    """
    addresses = {}
    for interface in interfaces:
        if not interface.loopback and interface.enabled is not False:
            addresses[interface.name] = [address for address in interface.addresses if address.scope == "global"]
    candidates = [(route.network, route.interface) for route in routes if route.gateway is None]
    for name, own in addresses.items():
        candidates += [(address.network, name) for address in own]
    subnets = []
    for network, name in dict.fromkeys(candidates):
        if network.prefixlen in (0, network.max_prefixlen) or network.is_link_local or network.is_multicast:
            continue
        sources = [address.ip for address in addresses.get(name, ()) if address.ip.version == network.version]
        if sources:
            source = next((ip for ip in sources if ip in network), sources[0])
            has_address = any(address.network == network for address in addresses[name])
            subnets.append(Subnet(network, name, source, has_address))
    return subnets
