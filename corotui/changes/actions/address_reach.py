"""Tests whether the other nodes reach a floating address on the node that Pacemaker has started it on.

Pacemaker's "Started" means only that the node's own interface has the address. A cloud, a hypervisor or a switch can
still drop its packets, and another machine can answer for it.
"""

from collections.abc import Mapping
from enum import Enum, auto
from functools import partial

from corotui.changes.actions.node_network import (
    Neighbor,
    NodeNetwork,
    SearchResult,
    protocol_of,
    read_network,
    search_neighbor,
)
from corotui.classes import dataclass
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.errors import CorotuiError
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import IpAddress


class ReachKind(Enum):
    """The result of the test."""

    REACHED = auto()
    NO_ANSWER = auto()
    OTHER_MACHINE = auto()
    """An answer came with a MAC address that the node does not have."""
    MISPLACED = auto()
    """The node lacks the address, or another node has it too."""
    NOT_CHECKED = auto()


@dataclass(frozen=True, slots=True)
class Reach:
    """The result of the test, with its sentences."""

    kind: ReachKind
    what: str
    advice: str = ""
    """The likely cause and the next step."""

    @property
    def is_reached(self) -> bool:
        return self.kind is ReachKind.REACHED


async def check_reach(address: IpAddress, holder: str, shells: Shells) -> Reach:
    """Let all other nodes search for an address that `holder` should have. A failed query is part of the result."""
    shells = shells.for_nodes([*shells.by_node, holder])  # cluster.toml may lack the holder
    results = await on_nodes(shells, partial(read_network, address))
    if holder in results.errors:
        return _not_checked(address, results.errors[holder])
    networks = results.ok
    if misplaced := _misplaced(address, holder, networks):
        return misplaced

    async def search(shell: Shell) -> Neighbor:
        return await search_neighbor(address, networks[shell.node].subnets_for(address)[0], shell)

    others = [node for node, network in networks.items() if node != holder and network.subnets_for(address)]
    neighbors = await on_nodes(shells.for_nodes(others), search)
    errors = [*neighbors.errors.values(), *results.errors.values()]
    if errors and not neighbors.ok:
        return _not_checked(address, errors[0])
    return evaluate_answers(address, holder, networks[holder], neighbors.ok)


def _not_checked(address: IpAddress, error: CorotuiError) -> Reach:
    place = f" on {error.node}" if error.node else ""
    what = f"{address} could not be checked{place}: {error.what.rstrip('.')}."
    return Reach(ReachKind.NOT_CHECKED, what, error.next_step or "Run `corotui doctor`.")


def _misplaced(address: IpAddress, holder: str, networks: Mapping[str, NodeNetwork]) -> Reach | None:
    if not networks[holder].has(address):
        advice = "A program such as NetworkManager has probably removed it. Wait until Pacemaker has started it again."
        return Reach(ReachKind.MISPLACED, f"{holder} does not have {address}, although Pacemaker reports that.", advice)
    if others := [node for node, network in networks.items() if node != holder and network.has(address)]:
        names = format_list(others, most=MAX_NAMES)
        advice = f"It was probably added outside Pacemaker. Remove it on {names}, also from the network configuration."
        return Reach(ReachKind.MISPLACED, f"{address} is on {holder}, but also on {names}.", advice)
    return None


def evaluate_answers(address: IpAddress, holder: str, own: NodeNetwork, neighbors: Mapping[str, Neighbor]) -> Reach:
    """Return REACHED if `holder` has answered at least one node, and no node got another answer or none. Pure."""
    protocol = protocol_of(address)
    for node, neighbor in neighbors.items():
        if neighbor.mac and own.macs and neighbor.mac not in own.macs:
            what = f"{node} finds {address} at the MAC address {neighbor.mac}, which does not belong to {holder}."
            advice = "Probably another machine has the address, or a router answers for it. Remove the address there, "
            advice += "or choose another one with pcs or crmsh."
            return Reach(ReachKind.OTHER_MACHINE, what, advice)
    if silent := [node for node, neighbor in neighbors.items() if neighbor.result is SearchResult.SILENT]:
        what = f"{holder} has {address}, but no answer to {protocol} reaches {format_list(silent, most=MAX_NAMES)}."
        advice = "Probably a cloud, hypervisor or switch allows each machine only its own addresses, or a firewall "
        advice += f"drops {protocol}. Allow {address} there for all nodes."
        return Reach(ReachKind.NO_ANSWER, what, advice)
    answered = [node for node, neighbor in neighbors.items() if neighbor.result is SearchResult.ANSWERED]
    if answered and own.macs:
        return Reach(ReachKind.REACHED, f"{format_list(answered, most=MAX_NAMES)} reached {address} on {holder}.")
    what = f"{address} could not be checked, because no other node has searched for it with {protocol}."
    advice = "Another node needs an Ethernet interface in that subnet, `ping`, and no static entry in `ip neigh`."
    return Reach(ReachKind.NOT_CHECKED, what, advice)
