"""Membership and quorum, by the rules of votequorum(5) and corosync-qdevice(8). Uses none of corotui's predictions."""

from dataclasses import dataclass
from functools import cache

from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.summary import summarize
from tests.support.simulation.node import COROSYNC, QDEVICE, SimulatedNode

FIRST_PORT = 5405
DEVICE_PORT = 5403
DEVICE_KEY = "/etc/corosync/qdevice/net/nssdb/key4.db"
LOSS_SECONDS = 8.0
"""The token and consensus timeouts of three nodes."""


@dataclass(frozen=True)
class Settings:
    cmap: dict[str, str]
    names: tuple[str, ...]
    links: tuple[int, ...]
    device_votes: int

    @property
    def expected(self) -> int:
        return len(self.names) + self.device_votes

    @property
    def is_two_node(self) -> bool:
        return self.cmap.get("quorum.two_node") == "1" and not self.device_votes

    @property
    def has_tie_breaker(self) -> bool:
        return self.cmap.get("quorum.auto_tie_breaker") == "1"


@cache
def settings_of(conf: bytes) -> Settings:
    cmap = dict(summarize(conf, DEFAULT_RELEASE).cmap)
    names = tuple(value for key, value in cmap.items() if key.startswith("nodelist.") and key.endswith(".name"))
    links = tuple(link for link in range(8) if f"nodelist.node.0.ring{link}_addr" in cmap)
    votes = int(cmap.get("quorum.device.votes", len(names) - 1)) if "quorum.device.model" in cmap else 0
    return Settings(cmap, names, links, votes)


def is_linked(node: SimulatedNode, peer: SimulatedNode, link: int) -> bool:
    for one, other in ((node, peer), (peer, node)):
        if COROSYNC not in one.units or FIRST_PORT + link in one.blocked_ports:
            return False
        settings = settings_of(one.loaded_conf)
        if other.name not in settings.names or link not in settings.links:
            return False
    return node.site == peer.site and node.loaded_key == peer.loaded_key


def partitions(nodes: list[SimulatedNode]) -> list[list[SimulatedNode]]:
    """Return the groups of running nodes that reach each other, largest first."""
    groups: list[list[SimulatedNode]] = []
    for node in nodes:
        if COROSYNC not in node.units:
            continue
        links = settings_of(node.loaded_conf).links
        for group in groups:
            if all(any(is_linked(node, peer, link) for link in links) for peer in group):
                group.append(node)
                break
        else:
            groups.append([node])
    return sorted(groups, key=len, reverse=True)


def reaches_device(node: SimulatedNode) -> bool:
    return QDEVICE in node.units and DEVICE_KEY in node.files and DEVICE_PORT not in node.blocked_ports


def device_votes(node: SimulatedNode, nodes: list[SimulatedNode]) -> int:
    """qnetd votes for the largest partition that reaches it, and in a tie for the lowest node ID."""
    clients = [other for other in nodes if reaches_device(other)]
    if node not in clients or node.name not in max(clients, key=lambda client: len(client.members)).members:
        return 0
    return settings_of(node.loaded_conf).device_votes


def total_votes(node: SimulatedNode, nodes: list[SimulatedNode]) -> int:
    extra = sum(other.extra_votes for other in nodes if other.name in node.members)
    return len(node.members) + extra + device_votes(node, nodes)


def expected_votes(node: SimulatedNode) -> int:
    """corosync keeps expecting the votes of a quorum device (votequorum.c, 3.1)."""
    settings = settings_of(node.loaded_conf)
    if node.lowered_expected and not settings.device_votes:
        return max(node.lowered_expected, len(node.members))
    return settings.expected


def needed_votes(node: SimulatedNode) -> int:
    return 1 if settings_of(node.loaded_conf).is_two_node else expected_votes(node) // 2 + 1


def has_quorum(node: SimulatedNode, nodes: list[SimulatedNode]) -> bool:
    settings = settings_of(node.loaded_conf)
    votes = total_votes(node, nodes)
    if settings.is_two_node and not node.has_seen_all:
        return False
    if settings.has_tie_breaker and 2 * votes == settings.expected:
        return settings.names[0] in node.members
    return votes >= needed_votes(node)
