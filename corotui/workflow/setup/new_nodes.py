"""Names for nodes that were given by address, and selection of the nodes that are new to a cluster. No I/O."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, replace
from itertools import count

from corotui.cluster.destination import NodeEntry, default_name, is_named_by_address
from corotui.cluster.model import Cluster, Node, Ssh, name_fault
from corotui.cluster.node_ranges import is_address
from corotui.cluster.short_names import comparable_name
from corotui.stack.facts.model import NodeFacts


def host_names(nodes: Sequence[Node], facts: Mapping[str, NodeFacts], taken: Collection[str]) -> dict[str, str]:
    """Return the host name of each node that is still named by its address, by the node's current name.

    A node keeps its address as its name if its host name is a placeholder, is in `taken`, or is not unique.
    """
    found = {
        node.name: facts[node.name].hostname.partition(".")[0]
        for node in nodes
        if is_named_by_address(node) and node.name in facts and not is_address(facts[node.name].hostname)
    }
    others = [comparable_name(machine.hostname) for name, machine in facts.items() if name not in found]
    counts = Counter(name.lower() for name in (*found.values(), *taken, *others, "localhost"))
    return {old: new for old, new in found.items() if counts[new.lower()] == 1 and not name_fault(new)}


def is_unnamed(node: Node) -> bool:
    """True if a node's name is only its address, or the placeholder localhost."""
    return is_named_by_address(node) or node.name == "localhost"


def suggested_names(nodes: Sequence[Node], facts: Mapping[str, NodeFacts], cluster: Cluster) -> dict[str, str]:
    """Return a new name for each of `nodes`: its host name if that is unique, or else one such as db-node2."""
    all_names = [node.name for node in cluster.nodes]
    found = host_names(nodes, facts, all_names)
    used = {name.lower() for name in (*all_names, *found.values())}
    # corosync takes the nodelist entry that has its host name, even if the entry is meant for another machine.
    used.update(comparable_name(machine.hostname) for machine in facts.values())
    prefix = cluster.name.lower().replace(".", "-")
    names = {}
    for node in nodes:
        # corosync also resolves the names, and a plain node2 may be another machine in DNS or /etc/hosts.
        numbered = (f"{prefix}-node{number}" for number in count(all_names.index(node.name) + 1))
        names[node.name] = found.get(node.name) or next(name for name in numbered if name not in used)
        used.add(names[node.name])
    return names


def exchanged_hosts(nodes: Sequence[Node], facts: Mapping[str, NodeFacts]) -> dict[Node, Node]:
    """Return the corrections for nodes whose hosts are mixed up: each gets the machine that has its name.

    The result is empty unless the nodes have exactly the host names of each other's machines.
    """
    by_host_name = {comparable_name(facts[node.name].hostname): node for node in nodes if node.name in facts}
    if len(by_host_name) != len(nodes) or by_host_name.keys() != {comparable_name(node.name) for node in nodes}:
        return {}
    return {node: replace(by_host_name[comparable_name(node.name)], name=node.name) for node in nodes}


def with_ssh_changes(node: Node, before: Ssh, after: Ssh) -> Node:
    """Return a node with the settings that differ between `before` and `after`."""
    changes = {key: value for key, value in asdict(after).items() if value != getattr(before, key)}
    return replace(node, ssh=replace(node.ssh, **changes))


def is_member(entry: NodeEntry, cluster: Cluster, *, by_name: bool) -> bool:
    """True if a listed node is already in cluster.toml.

    With `by_name`, the same name suffices even if the hosts differ, as an inventory may use other addresses.
    """
    new = entry.node
    for node in cluster.nodes:
        is_same_host = node.host.lower() == new.host.lower() and new.ssh.port in (None, node.ssh.port or 22)
        if is_same_host and (node.name == new.name or not entry.is_named):
            return True
        if node.name == new.name and (by_name or default_name(new.host) == node.name):
            return True
    return False
