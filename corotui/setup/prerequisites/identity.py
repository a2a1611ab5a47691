"""Finds entries in the list of nodes that lead to the same machine. Pure."""

from collections.abc import Iterator, Mapping

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import MACHINE_TWICE, Finding, Remedy, Severity
from corotui.stack.facts.model import NodeFacts


def twin_of(node: str, facts: Mapping[str, NodeFacts]) -> str:
    """Return the first other node that is the same machine, or "".

    Containers and restored snapshots can share a boot ID, and cloned machines their addresses, so both must be equal.
    """
    own = facts[node]
    addresses = _addresses(own)
    if not own.boot_id or not addresses:
        return ""
    for name, other in facts.items():
        if name != node and other.boot_id == own.boot_id and _addresses(other) == addresses:
            return name
    return ""


def _addresses(facts: NodeFacts) -> set[object]:
    return {address.ip for _, address in facts.addresses()}


def findings(facts: Mapping[str, NodeFacts]) -> Iterator[Finding]:
    """Yield an error for each node that is the same machine as an earlier one."""
    earlier = set()
    for node, own in facts.items():
        earlier.add(node)
        first = twin_of(node, facts)
        if first not in earlier:
            continue
        manual = f"Correct the host of {node}, or remove it from the list of nodes."
        yield Finding(
            Severity.ERROR,
            MACHINE_TWICE,
            f"{first} and {node} are the same machine, with the host name {own.hostname}.",
            node=node,
            why="Both SSH logins have reached it, for example through two of its addresses or names.",
            remedies=(Remedy(f"correct the host of {node}", manual=manual),),
            basis=SEEN,
        )
