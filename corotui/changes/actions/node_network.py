"""Reads the subnets of a node, and lets the node search for an address with ARP or NDP."""

from enum import Enum, auto

from corotui.classes import dataclass
from corotui.cluster.gaps import Topic
from corotui.patterns import regex
from corotui.ssh.remote_script import FramedScript, RemoteScript, required_text
from corotui.ssh.shell import Shell
from corotui.stack.facts.addresses import parse_interfaces
from corotui.stack.facts.machine import parse_routes
from corotui.stack.facts.model import Interface, IpAddress, Route
from corotui.stack.facts.subnets import Subnet, subnets_of

_NETWORK = FramedScript(
    """addresses() { answer_of 5 ip -d -o link && answer_of 5 ip -o addr; }
routes() { limit 3 ip -o "-$1" route | grep -v ' via ' | head -n 1000; }
section addresses addresses
section routes routes "$2"
""",
    "subnets",
    Topic.ADDRESSES,
    {"routes": Topic.ROUTES},
    reuse_shell=True,
)
# A firewall can drop a ping, but its machine still answers the kernel's search for a neighbor. The kernel's entry is
# removed first, because an earlier answer or an announcement is no evidence; `flush` keeps a static entry.
#
# `use` starts the search whatever the routes and the firewall say. An older `ip` lacks it, but any packet starts one
# too. The kernel gives up after 3 s.
_SEARCH = RemoteScript(
    """address=$2 interface=$3 source=$4
search() {
    limit 3 ip neigh replace "$address" dev "$interface" nud none use ||
        limit 3 ping -c 1 -W 1 -I "$source" "$address" ||
        limit 3 bash -c 'echo >"/dev/udp/$0/9"' "$address"
}
limit 3 ip neigh flush to "$address" dev "$interface" || exit
for _ in 1 2 3 4 5 6 7 8; do
    entry=$(limit 3 ip neigh show to "$address" dev "$interface" nud all) || exit
    case $entry in
    *REACHABLE* | *FAILED* | *PERMANENT* | *NOARP*) break ;;
    *INCOMPLETE*) ;;
    *)
        limit 3 ip neigh flush to "$address" dev "$interface" || exit
        search </dev/null >/dev/null 2>&1
        ;;
    esac
    sleep 1
done
echo "$entry"
""",
    name="neighbor",
    reuse_shell=True,
)
_MAC = regex(r"\blladdr ([0-9a-f:]{1,80})")


@dataclass(frozen=True, slots=True)
class NodeNetwork:
    """The interfaces of a node, and its routes without a gateway."""

    interfaces: tuple[Interface, ...]
    routes: tuple[Route, ...] = ()

    @property
    def subnets(self) -> list[Subnet]:
        return subnets_of(self.interfaces, self.routes)

    @property
    def macs(self) -> set[str]:
        """The MAC addresses of all interfaces. Linux answers ARP for an address on any of them."""
        return {interface.mac for interface in self.interfaces if interface.mac}

    def has(self, address: IpAddress) -> bool:
        return any(own.ip == address for interface in self.interfaces for own in interface.addresses)

    def subnets_for(self, address: IpAddress) -> list[Subnet]:
        """Return the smallest subnets that contain an address. The kernel prefers the first one."""
        containing = [subnet for subnet in self.subnets if address in subnet.network]
        longest = max((subnet.network.prefixlen for subnet in containing), default=0)
        return [subnet for subnet in containing if subnet.network.prefixlen == longest]


class SearchResult(Enum):
    """How a search for a neighbor has ended."""

    ANSWERED = auto()
    SILENT = auto()
    NOT_SEARCHED = auto()
    """The interface uses neither ARP nor NDP, the entry is static, or no program could start the search."""


@dataclass(frozen=True, slots=True)
class Neighbor:
    """What a node knows about an address after a search."""

    result: SearchResult
    mac: str = ""
    """The MAC address in the node's entry, also in a static one."""


async def read_network(address: IpAddress, shell: Shell) -> NodeNetwork:
    """Return the node's network, with the routes of an address's family. Raises WorkError if it cannot be read."""
    sections = await _NETWORK.run(shell, str(address.version))
    interfaces, _ = parse_interfaces(required_text(sections, "addresses", shell.node))
    return NodeNetwork(interfaces, parse_routes(required_text(sections, "routes", shell.node)))


async def search_neighbor(address: IpAddress, subnet: Subnet, shell: Shell) -> Neighbor:
    """Return who answers for an address in a subnet of the node. Raises the errors of `Shell.run`."""
    result = await _SEARCH.run(shell, str(address), subnet.interface, str(subnet.source))
    return parse_neighbor(result.expect().text)


def parse_neighbor(entry: str) -> Neighbor:
    """Parse a line of `ip neigh`."""
    words = entry.split()
    if "FAILED" in words:
        return Neighbor(SearchResult.SILENT)
    mac = _MAC.search(entry)
    if mac is None or "NOARP" in words:
        return Neighbor(SearchResult.NOT_SEARCHED)
    return Neighbor(SearchResult.ANSWERED if "REACHABLE" in words else SearchResult.NOT_SEARCHED, mac[1])


def protocol_of(address: IpAddress) -> str:
    """Return the name of the protocol that finds a neighbor with this address."""
    return "ARP" if address.version == 4 else "NDP"
