"""Finds entries in the list of nodes that lead to the same machine. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import MACHINE_TWICE, Finding, Remedy, Severity
from corotui.stack.facts.model import NodeFacts


def findings(facts: Mapping[str, NodeFacts]) -> Iterator[Finding]:
    """Yield an error for each node that is the same machine as an earlier one.

    Containers and restored snapshots can share a boot ID, and cloned machines their addresses, so both must be equal.
    """
    first_names: dict[object, str] = {}
    for node, own in facts.items():
        if not own.boot_id or not own.addresses():
            continue
        machine = own.boot_id, frozenset(address.ip for _, address in own.addresses())
        first = first_names.setdefault(machine, node)
        if first == node:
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
