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
        layers = _layers_in_use(node_facts, ring_addresses)
        switch = next((layer for layer in layers if layer.kind == "openvswitch"), None)
        # The kernel shows the members of such a bond only as ports of the switch.
        if switch is not None and len(stack_of(node_facts).wires(switch.name)) > 1:
            what = f"corosync on {node} uses {switch.name} of Open vSwitch, whose bonds were not checked."
            why = "Run `ovs-appctl bond/show` there. Use active-backup, or LACP with the fast rate."
            yield Finding(Severity.INFO, "bond-mode", what, node=node, why=why, basis=SEEN)
        for bond in layers:
            if not bond.bond_mode:
                continue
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


def _layers_in_use(facts: NodeFacts, ring_addresses: Collection[str]) -> list[Interface]:
    """Return the interfaces that have one of the addresses, and those below them."""
    used = {parse_address(text) for text in ring_addresses}
    used |= {address for name in ring_addresses for address in facts.resolves.get(name, ())}
    stack = stack_of(facts)
    tops = [interface.name for interface, address in facts.addresses() if address.ip in used]
    names = dict.fromkeys(name for top in tops for name in stack.layers(top))
    return [stack.by_name[name] for name in names]
