"""Finds node names that make corosync 3 take another node's entry in the nodelist for its own."""

from collections.abc import Collection, Iterator, Mapping

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import NAME_OF_OTHER_NODE, Finding, Remedy, Severity
from corotui.stack.facts.model import NodeFacts


def own_entry_findings(
    facts: Mapping[str, NodeFacts], listed: Collection[str], new: Collection[str] = ()
) -> Iterator[Finding]:
    """Yield an error for each node that would take the wrong entry.

    `listed` are the names in the nodelist. The nodes in `new` are not members, even if corosync is running there.
    """
    for node, node_facts in facts.items():
        is_member = node_facts.corosync.running and not node_facts.corosync.sample and node not in new
        if node not in listed or is_member:
            continue
        matches, reason = _matching_names(node_facts, listed)
        if matches and node not in matches:
            other = matches[0]
            manual = (
                f"Check that the hosts of {node} and {other} are not mixed up. Otherwise give {other} another name "
                "(key e in the Nodes step), or correct the name on the machine."
            )
            yield Finding(
                Severity.ERROR,
                NAME_OF_OTHER_NODE,
                f"The node name {other} {reason} {node}.",
                node=node,
                why=f"corosync finds its own entry by name, so {node} would take the address and node ID of {other}.",
                remedies=(Remedy(f"rename {other}", manual=manual),),
                basis=SEEN,
            )


def _matching_names(facts: NodeFacts, listed: Collection[str]) -> tuple[list[str], str]:
    """corosync tries the host name first, and then the names of its addresses (totemconfig.c, find_local_node)."""
    short = facts.hostname.partition(".")[0]
    if by_host_name := [name for name in listed if name.partition(".")[0] == short]:
        return by_host_name, "matches the host name of"
    own = {address.ip for _, address in facts.routable_addresses()}
    return [name for name in listed if own.intersection(facts.resolves.get(name, ()))], "resolves to an address of"
