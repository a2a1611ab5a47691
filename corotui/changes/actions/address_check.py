"""Decides where a floating address fits, and tests whether another machine has it. Changes nothing."""

from collections.abc import Mapping
from functools import partial
from ipaddress import ip_address

from corotui.changes.actions.node_network import (
    Neighbor,
    NodeNetwork,
    SearchResult,
    protocol_of,
    read_network,
    search_neighbor,
)
from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.cluster.text import one_line
from corotui.engine.approve.refusal import Refusal
from corotui.patterns import regex
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import IpAddress
from corotui.stack.pacemaker.floating_address import ADDRESS_AGENT, ADDRESS_RESOURCE, FloatingAddress

_NO_AGENT = "corotui-no-agent"
# Each release of IPaddr2 reads the routes in its own way, so the installed agent is run. Its action validate-all does
# the lookup of a start (findif), and changes nothing. It prints no result, and a result can be wrong, such as a
# router's address for the interface. So the agent is sourced by its own interpreter, which then prints the variables.
_LOOKUP = RemoteScript(
    f"""for OCF_ROOT in /usr/lib/ocf /usr/local/lib/ocf; do
    agent=$OCF_ROOT/resource.d/heartbeat/IPaddr2
    [ ! -x "$agent" ] || break
done
[ -x "$agent" ] || {{ echo {_NO_AGENT}; exit 0; }}
read -r interpreter <"$agent"
export OCF_ROOT OCF_RESOURCE_INSTANCE={ADDRESS_RESOURCE} HA_LOGFACILITY=none
export OCF_RESKEY_ip="$2" OCF_RESKEY_nic="$3" OCF_RESKEY_cidr_netmask="$4"
tool_name=IPaddr2
# shellcheck disable=SC2086
limit 15 ${{interpreter#??}} -c 'trap '\\''echo "corotui-found $? $NIC/$NETMASK"'\\'' EXIT; . "$0"' \\
    "$agent" validate-all </dev/null
""",
    limit=64 << 10,
    name="address-lookup",
    reuse_shell=True,
)
_FOUND = regex(r"(?m)^corotui-found 0 (\S{1,60})/(\S{0,60})$")
_REASON = regex(r"(?:ERROR: |ocf-exit-reason:)(.+)")
_CHOOSE = "Choose another address."


@dataclass(frozen=True, slots=True)
class Lookup:
    """What IPaddr2 would use on a node."""

    interface: str = ""
    """The interface, or "" if the lookup has failed."""
    prefix: str = ""
    error: str = ""
    """The agent's own words."""
    has_agent: bool = True


async def place_address(text: str, shells: Shells) -> FloatingAddress | Refusal:
    """Return the parameters with which all nodes can start an address, or why they cannot use it.

    Raises WorkError if a node's network cannot be read, and the errors of `Shell.run`.
    """
    address = ip_address(text)
    networks = await on_nodes(shells, partial(read_network, address))
    networks.raise_first()
    if refusal := refuse_unsuitable(address, networks.ok):
        return refusal
    placed = agreed_parameters(address, networks.ok)
    lookups = await on_nodes(shells, partial(look_up, placed))
    lookups.raise_first()
    if refusal := refuse_lookups(placed, networks.ok, lookups.ok):
        return refusal
    node, network = next(iter(networks.ok.items()))
    neighbor = await search_neighbor(address, network.subnets_for(address)[0], shells.shell(node))
    return refuse_taken(address, node, neighbor) or placed


def refuse_unsuitable(address: IpAddress, networks: Mapping[str, NodeNetwork]) -> Refusal | None:
    """Return a refusal if a node has the address itself, or lacks a subnet for it."""
    outside = []
    for node, network in networks.items():
        if network.has(address):
            return Refusal("address-taken", f"{address} is an address of {node}.", next_step=_CHOOSE)
        subnets = [subnet.network for subnet in network.subnets_for(address)]
        if any(address in (subnet.network_address, subnet.broadcast_address) for subnet in subnets):
            what = f"{address} is the first or the last address of its subnet, which no machine can use."
            return Refusal("address-outside", what, next_step=_CHOOSE)
        if not subnets:
            outside.append(node)
    if not outside:
        return None
    shared = set.intersection(*({subnet.network for subnet in network.subnets} for network in networks.values()))
    next_step = "The nodes share no subnet, so an address cannot move between them."
    if shared:
        next_step = f"Choose an address in {' or '.join(sorted(map(str, shared))[:MAX_NAMES])}."
    what = f"{address} is in no subnet of {format_list(outside, most=MAX_NAMES)}."
    return Refusal("address-outside", what, next_step=next_step)


def agreed_parameters(address: IpAddress, networks: Mapping[str, NodeNetwork]) -> FloatingAddress:
    """Return the address with its interface and its prefix length, each only if it is the same on all nodes."""
    subnets = [network.subnets_for(address)[0] for network in networks.values()]
    interfaces = {subnet.interface for subnet in subnets}
    prefixes = {str(subnet.network.prefixlen) for subnet in subnets}
    nic = interfaces.pop() if len(interfaces) == 1 else ""
    cidr_netmask = prefixes.pop() if len(prefixes) == 1 else ""
    # With the last IPv6 address of a prefix, Linux deletes a route to that prefix, even a route that it has not
    # added. A node with only a /128 would lose its subnet each time that the address leaves it.
    noprefixroute = address.version == 6 and not all(subnet.has_address for subnet in subnets)
    return FloatingAddress(str(address), nic, cidr_netmask, noprefixroute)


async def look_up(placed: FloatingAddress, shell: Shell) -> Lookup:
    """Run the lookup of the node's IPaddr2 with the parameters of the resource."""
    result = await _LOOKUP.run(shell, placed.ip, placed.nic, placed.cidr_netmask)
    if _NO_AGENT in result.text.split():
        return Lookup(has_agent=False)
    if found := _FOUND.search(result.text):
        return Lookup(one_line(found[1], limit=60), one_line(found[2], limit=60))
    reason = _REASON.search(result.error_text)
    error = reason[1] if reason else result.error_text.strip().rpartition("\n")[2]
    return Lookup(error=one_line(error, limit=200).rstrip(".") or f"exit code {result.exit_code}")


def refuse_lookups(
    placed: FloatingAddress, networks: Mapping[str, NodeNetwork], lookups: Mapping[str, Lookup]
) -> Refusal | None:
    """Return a refusal unless IPaddr2 has found a subnet of the address on every node."""
    if lacking := [node for node, lookup in lookups.items() if not lookup.has_agent]:
        what = f"The agent {ADDRESS_AGENT} is not installed on {format_list(lacking, most=MAX_NAMES)}."
        return Refusal("address-agent-missing", what, next_step="Install the package resource-agents there.")
    address = ip_address(placed.ip)
    for node, lookup in lookups.items():
        subnets = networks[node].subnets_for(address)
        if any(lookup == Lookup(subnet.interface, str(subnet.network.prefixlen)) for subnet in subnets):
            continue
        what = f"IPaddr2 could not start {address} on {node} ({lookup.error})."
        if not lookup.error:
            what = f"On {node}, IPaddr2 would take {lookup.interface} for the interface and /{lookup.prefix} for the "
            what += f"netmask, but {address} belongs to {subnets[0].network} on {subnets[0].interface}."
        return Refusal("address-lookup-failed", what, next_step=_lookup_advice(placed, node))
    return None


def _lookup_advice(placed: FloatingAddress, node: str) -> str:
    if placed.nic and placed.cidr_netmask:  # the routes do not matter then
        return f"Repair the package resource-agents on {node}."
    difference = "prefix length" if placed.nic else "interface name"
    routes = command("ip", f"-{ip_address(placed.ip).version}", "route", "list", "match", placed.ip)
    return f"Use the same {difference} on all nodes, or correct the routes that `{routes}` shows on {node}."


def refuse_taken(address: IpAddress, node: str, neighbor: Neighbor) -> Refusal | None:
    """Return a refusal unless a node has searched for the address, and no machine has answered."""
    if neighbor.result is SearchResult.SILENT:
        return None
    if neighbor.mac:
        what = f"Another machine has {address}. It answers {node} with the MAC address {neighbor.mac}."
        return Refusal("address-taken", what, next_step=_CHOOSE)
    what = f"corotui could not test whether {address} is free, because {node} has not searched for it with "
    what += f"{protocol_of(address)}."
    return Refusal("address-untested", what, next_step="Install ping, or choose an address in an Ethernet network.")
