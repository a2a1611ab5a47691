"""The networks of a case. SSH uses eth0, and the cluster's links use eth1 and eth2."""

from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network, ip_network

from corotui.practice import PracticeCluster, PracticeNode
from corotui.practice.lifecycle import load_running
from corotui.practice.subprocesses import run
from tests.support.guided.cases import Case
from tests.support.nodes.ring_setup import inside

_ROUTER = 14  # the router's host number in each subnet
# The router has one interface for all subnets of a link, so it would tell the nodes to bypass it.
_FORWARD = """
echo 1 | tee /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding
echo 0 | tee /proc/sys/net/ipv4/conf/*/send_redirects
"""
_IGNORE_REDIRECTS = "echo 0 | tee /proc/sys/net/ipv6/conf/*/accept_redirects\n"


@dataclass(frozen=True)
class Link:
    """A network for corosync. If it is routed, each node has its own subnet of `network`."""

    number: int
    """The number of the interface."""
    network: IPv4Network | IPv6Network
    is_routed: bool

    def subnet(self, node: PracticeNode) -> IPv4Network | IPv6Network:
        if self.is_routed:
            return ip_network(list(self.network.subnets(4))[node.number])
        return self.network

    def address(self, node: PracticeNode) -> str:
        return str(self.subnet(node)[node.number])


def links_of(case: Case, practice: PracticeCluster) -> list[Link]:
    is_routed = case.topology == "routed"
    links = []
    for number, address in enumerate(practice.nodes[0].addresses[1:], 1):
        network = f"{address}/24"
        if case.family == "ipv6":
            network = f"fd77:{number}::/{60 if is_routed else 64}"
        links.append(Link(number, ip_network(network, strict=False), is_routed))
    return links


def configure_link(practice: PracticeCluster, link: Link, router: PracticeNode) -> None:
    """Replace the addresses on a link's interface. `router` is used only for a routed link."""
    flush = f"ip -4 address flush dev eth{link.number}\n"
    options = f"dev eth{link.number} {'nodad' if link.network.version == 6 else 'broadcast +'}"
    on_router = flush + _FORWARD
    for node in practice.nodes:
        subnet = link.subnet(node)
        script = f"{flush}ip address add {link.address(node)}/{subnet.prefixlen} {options}\n"
        if link.is_routed:
            # Isolated ports reach only the router. Otherwise multicast would pass directly between the subnets.
            port = load_running(practice.name).resources_of(node.name).veths[link.number]
            run(["ip", "link", "set", "dev", port, "type", "bridge_slave", "isolated", "on"])
            script += f"{_IGNORE_REDIRECTS}ip route add {link.network} via {subnet[_ROUTER]}\n"
            on_router += f"ip address add {subnet[_ROUTER]}/{subnet.prefixlen} {options}\n"
        inside(practice, node.name, script)
    if link.is_routed:
        inside(practice, router.name, on_router)
