"""Warn about bonds under the corosync links of Proxmox VE nodes, following pvecm.adoc in pve-docs 9.1."""

from collections.abc import Collection, Iterator, Mapping

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.conf.host import parse_address
from corotui.stack.facts.gather import PROXMOX
from corotui.stack.facts.interface_stack import stack_of
from corotui.stack.facts.model import Interface, NodeFacts

_BALANCING_MODES = ("balance-rr", "balance-xor", "balance-tlb", "balance-alb")


def bond_findings(facts: Mapping[str, NodeFacts], ring_addresses: Collection[str]) -> Iterator[Finding]:
    """Yield a warning for each unsuitable bond that carries one of the nodelist's addresses or host names."""
    for node, node_facts in facts.items():
        if PROXMOX not in node_facts.managers:
            continue
        for bond in _bonds_in_use(node_facts, ring_addresses):
            if bond.bond_mode in _BALANCING_MODES:
                what = f"corosync on {node} uses {bond.name}, a bond in {bond.bond_mode} mode."
                why = (
                    "If one port stops forwarding but keeps its carrier, the node reaches only some of its peers, "
                    "and HA can reset the whole cluster. Use active-backup, or give corosync a network card of its own."
                )
                yield Finding(Severity.WARNING, "bond-mode", what, node=node, why=why, basis=SEEN)
            elif bond.lacp_rate == "slow":
                what = f"corosync on {node} uses {bond.name}, an LACP bond with the slow rate."
                why = (
                    "A failed port is detected after 90 s, but the HA watchdog resets a node after 60 s. Set "
                    "`bond-lacp-rate fast` in /etc/network/interfaces, and set the fast rate on the switch."
                )
                yield Finding(Severity.WARNING, "bond-lacp-slow", what, node=node, why=why, basis=SEEN)


def _bonds_in_use(facts: NodeFacts, ring_addresses: Collection[str]) -> list[Interface]:
    """Return the bonds that have one of the addresses, or lie below an interface that has one."""
    used = {parse_address(text) for text in ring_addresses}
    used |= {address for name in ring_addresses for address in facts.resolves.get(name, ())}
    stack = stack_of(facts)
    tops = [interface.name for interface, address in facts.addresses() if address.ip in used]
    names = dict.fromkeys(name for top in tops for name in stack.layers(top))
    return [stack.by_name[name] for name in names if stack.by_name[name].bond_mode]
