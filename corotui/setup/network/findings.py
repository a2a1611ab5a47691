"""Findings about the nodes' networks that can be detected before corosync runs."""

from collections.abc import Collection, Iterator, Mapping, Sequence

from corotui.cluster.basis import SEEN
from corotui.cluster.commands import command, quote
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity, by_severity
from corotui.cluster.gaps import Topic, cause_of
from corotui.cluster.phrasing import format_list
from corotui.conf.constants import BASE_PORT
from corotui.setup.network import clouds, names
from corotui.setup.network.model import Endpoint, LinkKind, LinkProposal
from corotui.setup.network.proposals import NodesNetwork, by_value, mtus_by_value, propose_links
from corotui.stack.facts.model import IpAddress, NodeFacts


def interface_remedy(end: Endpoint) -> Remedy:
    """Return the remedy for an endpoint whose interface is down."""
    if end.enabled is False:
        return Remedy(
            f"bring up {end.interface} on {end.node}",
            end.node,
            (command("ip", "link", "set", "dev", end.interface, "up"),),
            consequence="The change lasts until the next reboot, when the network configuration applies again.",
            verify=f"ip link show dev {quote(end.interface)} | grep -q LOWER_UP",
        )
    under = "" if end.wires in ((), (end.interface,)) else f" ({format_list(list(end.wires))})"
    return Remedy(
        f"restore the carrier of {end.interface} on {end.node}",
        manual=f"The interface is enabled. Check its cable, switch port and underlying interfaces{under}.",
    )


def unread_address_findings(facts: Mapping[str, NodeFacts]) -> Iterator[Finding]:
    """`addresses-unread`: this is an error, because a node that starts without its address does not join."""
    for node, own in facts.items():
        if cause := cause_of(own.gaps, Topic.ADDRESSES):
            yield Finding(
                Severity.ERROR,
                "addresses-unread",
                f"The links of {node} cannot be checked, because {cause} there.",
                node=node,
                remedies=(Remedy(f"repair ip on {node}", node, manual="Run `ip address` there to see the reason."),),
                basis=SEEN,
            )


def findings(
    facts: Mapping[str, NodeFacts],
    used: Collection[str] = (),
    *,
    is_complete: bool = True,
    ip_version: str = "ipv6-4",
) -> tuple[Finding, ...]:
    """Return all findings about name resolution and networks, most severe first.

    `used` contains the addresses and host names in corosync.conf; a problem with one of them is an error. `is_complete`
    is True if `facts` covers all cluster nodes. `ip_version` is the value from corosync.conf.
    """
    proposals = propose_links(facts)
    used = frozenset(used)
    cluster_ips = {ip for node in facts.values() for name in used for ip in node.resolves.get(name, ())}
    cluster_ips |= {address.ip for node in facts.values() for _, address in node.addresses() if str(address.ip) in used}
    return by_severity(
        [
            *names.findings(facts, used, is_complete=is_complete, ip_version=ip_version),
            *_links(facts, proposals, cluster_ips),
            *_duplicate_addresses(facts, proposals, cluster_ips),
            *clouds.findings(facts),
            *(finding for proposal in proposals for finding in _link(proposal)),
        ]
    )


def _is_on_loopback(facts: Mapping[str, NodeFacts], cluster_ips: Collection[IpAddress]) -> bool:
    """Return True if every node has a cluster address on `lo`, as routed hosts do."""
    return all(
        any(interface.loopback and address.ip in cluster_ips for interface, address in node.addresses())
        for node in facts.values()
    )


def _links(
    facts: Mapping[str, NodeFacts], proposals: Sequence[LinkProposal], cluster_ips: Collection[IpAddress]
) -> Iterator[Finding]:
    usable = [proposal for proposal in proposals if proposal.usable]
    if len(facts) > 1 and not usable and not _is_on_loopback(facts, cluster_ips):
        yield Finding(
            Severity.ERROR,
            "no-common-network",
            "corotui found no usable network that the nodes have in common.",
            evidence=tuple(Evidence(f"{proposal.network}: {proposal.reason}") for proposal in proposals[:8]),
            remedies=(
                Remedy(
                    "give every node an address in the same network",
                    manual="Alternatively, choose addresses that can reach each other.",
                ),
            ),
            basis=SEEN,
        )
    is_chosen = not cluster_ips or any(ip in proposal.network for proposal in usable[:1] for ip in cluster_ips)
    if usable and usable[0].kind is LinkKind.ROUTED and is_chosen:
        yield Finding(
            Severity.INFO,
            "link-is-routed",
            f"The addresses in {usable[0].network} are in different subnets, so their traffic needs routes.",
            evidence=tuple(Evidence(note) for note in usable[0].notes),
            why=f"This works if the routers and firewalls between the nodes allow UDP {BASE_PORT} in both directions.",
            basis=SEEN,
        )


def _duplicate_addresses(
    facts: Mapping[str, NodeFacts], proposals: Sequence[LinkProposal], cluster_ips: Collection[IpAddress]
) -> Iterator[Finding]:
    """Report addresses that several nodes have, except host-internal ones, even if no link uses them.

    The finding is only a warning if the cluster needs neither the address nor its network.
    """
    networks = [proposal.network for proposal in proposals if proposal.usable]
    for ip, holders in NodesNetwork(facts).holders.items():
        if len(holders) > 1:
            affects_cluster = not networks or ip in cluster_ips or any(ip in network for network in networks)
            yield Finding(
                Severity.ERROR if affects_cluster else Severity.WARNING,
                "address-twice",
                f"{format_list([holder.end.node for holder in holders])} have the same address {ip}.",
                place=str(ip),
                why="Replies may go to either node. A virtual IP must be on only one node at a time."
                if affects_cluster
                else "The cluster does not use this address. A duplicate is harmless if each node is behind its "
                "own NAT, "
                "as with VirtualBox. A virtual IP must be on only one node at a time.",
                evidence=tuple(
                    Evidence(
                        f"{holder.interface.name} {holder.address.ip}/{holder.address.prefix}",
                        holder.end.node,
                        "ip addr",
                    )
                    for holder in holders
                ),
                basis=SEEN,
            )


def _link(proposal: LinkProposal) -> Iterator[Finding]:
    network = str(proposal.network)
    if proposal.kind in (LinkKind.HOST_ONLY, LinkKind.LINK_LOCAL):
        return
    if not proposal.missing:
        yield from _down(proposal)
    if len(proposal.mtus) > 1 and proposal.usable:
        yield Finding(
            Severity.WARNING,
            "mtu-differs",
            f"The nodes have different MTUs in {network}: {mtus_by_value(proposal.endpoints)}.",
            place=network,
            why="Large packets can be lost in one direction, and corosync may hang without logging an error.",
            evidence=tuple(
                Evidence(f"{end.interface} mtu {end.mtu}", end.node, "ip link") for end in proposal.endpoints
            ),
            remedies=(
                Remedy(
                    "use the same MTU on all nodes",
                    manual=f"Set MTU {min(proposal.mtus)} on each interface and in its configuration file.",
                ),
            ),
            basis=SEEN,
        )
    prefixes = [(f"/{end.prefix}", end.node) for end in proposal.endpoints]
    if proposal.kind is LinkKind.SUBNET and len({prefix for prefix, _ in prefixes}) > 1:
        yield Finding(
            Severity.WARNING,
            "masks-differ",
            f"The nodes have different netmasks in {network}: {by_value(prefixes)}.",
            place=network,
            why="A node sends packets for addresses outside its netmask to a router, so a path can differ or fail.",
            evidence=tuple(
                Evidence(f"{end.interface} {end.address}/{end.prefix}", end.node, "ip addr")
                for end in proposal.endpoints
            ),
            remedies=(
                Remedy(
                    "use the same netmask on all nodes", manual="Also change it in each interface's configuration file."
                ),
            ),
            basis=SEEN,
        )


def _down(proposal: LinkProposal) -> Iterator[Finding]:
    """Report interfaces that are down. Only a disabled interface gets an automatic remedy."""
    for end in proposal.endpoints:
        if not end.fault:
            continue
        yield Finding(
            Severity.WARNING,
            "no-carrier" if end.carrier is False and end.enabled is not False else "interface-down",
            f"{end.interface} on {end.node} {end.fault}, so {proposal.network} cannot be used as a link.",
            node=end.node,
            place=end.interface,
            evidence=(Evidence(f"{end.interface} {end.fault}", end.node, "ip link"),),
            remedies=(interface_remedy(end),),
            basis=SEEN,
        )
