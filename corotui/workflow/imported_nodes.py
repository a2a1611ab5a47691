"""Matches nodelist entries to machines, and derives the SSH address of a node that another tool added. Pure."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import count

from corotui.cluster.model import Node, host_fault, name_fault
from corotui.cluster.phrasing import format_list
from corotui.conf.document import ConfNode
from corotui.monitor.changes.outside import Nodelist
from corotui.stack.facts.model import NodeFacts

_MAX_CANDIDATES = 4  # each address that does not answer costs a connection timeout


def is_machine_of(entry: ConfNode, facts: NodeFacts) -> bool:
    """True if a machine has the name or one of the addresses of a nodelist entry."""
    own = {str(address.ip) for _, address in facts.addresses() if not address.ip.is_loopback}
    own |= {facts.hostname, facts.hostname.partition(".")[0], facts.fqdn}
    own.discard("")  # an empty FQDN must not match an entry that has no name
    return not own.isdisjoint({entry.name, *entry.addresses.values()})


def management_address(entry: ConfNode, facts: NodeFacts) -> str:
    """Return the address at which Proxmox VE logs in to a node, according to another node's facts, or "".

    Each node publishes the address that its own /etc/hosts gives it. That address is ignored if another node has
    published it too, and the name of only that other node resolves to it here.
    """
    addresses = facts.pmxcfs.addresses if facts.pmxcfs else {}
    address = addresses.get(entry.name, "")
    claimants = [name for name, published in addresses.items() if published == address]
    owners = [name for name in claimants if address in map(str, facts.resolves.get(name, ()))]
    return "" if owners and entry.name not in owners else address


def shared_address_warnings(facts: NodeFacts) -> Iterator[str]:
    """Yield a warning for each management address that several Proxmox VE nodes have published."""
    names_by_address: dict[str, list[str]] = {}
    for name, address in (facts.pmxcfs.addresses if facts.pmxcfs else {}).items():
        names_by_address.setdefault(address, []).append(name)
    for address, names in names_by_address.items():
        if len(names) > 1:
            yield (
                f"Proxmox VE lists {address} for {format_list(names, most=4)}, because /etc/hosts on one of them is "
                "wrong. Check their hosts in cluster.toml, and run `corotui doctor`."
            )


def find_entry(node: Node, nodelist: Nodelist, facts: NodeFacts | None) -> ConfNode | None:
    """Return the nodelist entry of a node in cluster.toml, or None. `facts` is None if the node was not queried."""
    by_facts = (entry for entry in nodelist.entries if facts is not None and is_machine_of(entry, facts))
    return nodelist.entry_of(node) or next(by_facts, None)


def candidate_nodes(
    entry: ConfNode,
    peers: Sequence[Node],
    nodelist: Nodelist,
    facts: Mapping[str, NodeFacts],
    former: Sequence[Node],
    taken: Collection[str],
) -> list[Node]:
    """Return the ways to reach a new node over SSH, most likely first. There is at least one.

    `peers` are the nodes in cluster.toml, whose SSH settings the new node gets. `former` are the recorded former
    members, and `taken` the names that are in use.
    """
    first_address = next(iter(entry.addresses.values()), "")
    numbered = (f"node{number}" for number in count(entry.nodeid or entry.position + 1))
    usable = (name for name in (entry.name, first_address) if name and not name_fault(name) and name not in taken)
    name = next(usable, None) or next(name for name in numbered if name not in taken)

    settings = next((peer.ssh for peer in peers if not peer.local), peers[0].ssh)
    like_peers = _hosts_like_peers(entry, peers, nodelist, facts)
    managed = (management_address(entry, known) for known in facts.values())
    hosts = [*like_peers, *managed, entry.name, *entry.addresses.values()]
    nodes = [replace(node, name=name) for node in former if node.name == name]
    nodes += [Node(name, host, settings) for host in hosts if host and not host_fault(host)]
    return list(dict.fromkeys(nodes))[:_MAX_CANDIDATES] or [Node(name, name, settings)]


def _hosts_like_peers(
    entry: ConfNode, peers: Sequence[Node], nodelist: Nodelist, facts: Mapping[str, NodeFacts]
) -> Iterator[str]:
    """Yield the hosts that relate to the entry as each peer's SSH host relates to that peer's entry."""
    for peer in peers:
        own = find_entry(peer, nodelist, facts.get(peer.name))
        if own is None:
            continue
        # sshd may listen on only one network.
        yield from (entry.addresses.get(link, "") for link, address in own.addresses.items() if address == peer.host)
        if own.name and entry.name and own.name in peer.host:
            yield peer.host.replace(own.name, entry.name, 1)  # such as db1.mgmt.example for db1
