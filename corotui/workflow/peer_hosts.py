"""Derives the nodes of a cluster, and the hosts at which SSH may reach them, from one node's facts. No I/O.

The node that the operator named is called the seed, and the other nodes are its peers.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import fields, replace
from itertools import count

from corotui.classes import dataclass
from corotui.cluster.model import Node, Ssh, host_fault, name_fault
from corotui.conf.document import ConfNode
from corotui.conf.host import parse_address
from corotui.conf.summary import is_alone_on_loopback
from corotui.stack.facts.model import NodeFacts
from corotui.workflow.imported_nodes import is_machine_of, management_address

_MAX_HOSTS = 6  # per node


@dataclass(frozen=True, slots=True)
class ListedNode:
    """An entry of the nodelist."""

    name: str
    """A name that is valid and unique in cluster.toml."""
    hosts: tuple[str, ...]
    """The hosts at which the node may accept SSH, most likely first. There is at least one."""
    is_seed: bool = False


def listed_nodes(entries: Sequence[ConfNode], seed: Node, facts: NodeFacts) -> list[ListedNode]:
    """Return a node for each entry of the seed's nodelist. `facts` are the facts of the seed."""
    own = _own_entry(entries, facts)
    nodes = []
    for entry, name in zip(entries, node_names(entries), strict=True):
        if entry is own:
            # The operator may reach the seed by an address that corosync does not use, such as a public name.
            nodes.append(ListedNode(name, (name if seed.local else seed.host,), is_seed=True))
        else:
            hosts = dict.fromkeys(host for host in _hosts(entry, own, seed, facts) if _is_usable(host, seed, facts))
            nodes.append(ListedNode(name, tuple(hosts)[:_MAX_HOSTS] or (name,)))
    return nodes


def node_names(entries: Sequence[ConfNode]) -> list[str]:
    """Return a name for each entry. corosync accepts names that cluster.toml does not, such as names with spaces."""
    names: dict[str, None] = {}
    for entry in entries:
        name = entry.name or next(iter(entry.addresses.values()), "")
        if name_fault(name) or name in names:
            numbered = (f"node{number}" for number in count(entry.nodeid or entry.position + 1))
            name = next(candidate for candidate in numbered if candidate not in names)
        names[name] = None
    return list(names)


def _own_entry(entries: Sequence[ConfNode], facts: NodeFacts) -> ConfNode | None:
    """Return the seed's entry. Like corosync, prefer a match by name (find_local_node in exec/totemconfig.c)."""
    if is_alone_on_loopback([entry.addresses for entry in entries]):
        return entries[0]
    own = {address.ip for _, address in facts.addresses()}
    matches = [entry for entry in entries if entry.name and is_machine_of(replace(entry, addresses={}), facts)]
    matches += [entry for entry in entries if is_machine_of(entry, facts)]
    for entry in entries:
        if any(own.intersection(facts.resolves.get(name, ())) for name in entry.addresses.values()):
            matches.append(entry)
    return next(iter(matches), None)


def _hosts(entry: ConfNode, own: ConfNode | None, seed: Node, facts: NodeFacts) -> Iterator[str]:
    """Yield a peer's hosts: those like the host that the operator gave, management addresses, then link addresses.

    From another machine, a bare node name is tried only if the seed was also given by name, because a name such as
    node2 may belong to another cluster there.
    """
    if seed.local:
        yield entry.name
    elif own is not None:
        # sshd may listen on only one network.
        yield from (entry.addresses.get(link, "") for link, address in own.addresses.items() if address == seed.host)
        yield _name_like(seed.host, own.name, entry.name)
    yield management_address(entry, facts)
    yield from _resolved(entry.name, facts)  # installers map the host name to the management address
    for address in entry.addresses.values():
        yield from _resolved(address, facts) or [address]


def _name_like(host: str, own_name: str, name: str) -> str:
    """Return `host` with the seed's name replaced, such as db2.mgmt.example for db1.mgmt.example, or ""."""
    if not own_name or not name or any(map(parse_address, (host, own_name, name))):
        return ""
    for old, new in ((own_name, name), (own_name.partition(".")[0], name.partition(".")[0])):
        if found := re.search(rf"(?<![A-Za-z0-9]){re.escape(old)}(?![A-Za-z0-9])", host, re.IGNORECASE):
            return host[: found.start()] + new + host[found.end() :]
    return ""


def _resolved(name: str, facts: NodeFacts) -> list[str]:
    """Return the addresses that a name has on the seed."""
    return [str(address) for address in facts.resolves.get(name, ()) if not address.is_link_local]


def _is_usable(host: str, seed: Node, facts: NodeFacts) -> bool:
    """False for an invalid host, and for a host that would lead to this machine or to the seed."""
    if not host or host_fault(host) or host in (seed.host, "localhost"):
        return False
    address = parse_address(host)
    if address is None:
        return True
    is_own = any(address == own.ip for _, own in facts.addresses())
    return not (is_own or address.is_loopback or address.is_unspecified or address.is_multicast)


def shared_settings(nodes: Iterable[Node]) -> Ssh:
    """Return the SSH settings that all remote nodes have in common."""
    settings = [node.ssh for node in nodes if not node.local]
    shared = Ssh()
    for field in fields(Ssh):
        values = {getattr(ssh, field.name) for ssh in settings}
        if len(values) == 1:
            shared = replace(shared, **{field.name: values.pop()})
    return shared
