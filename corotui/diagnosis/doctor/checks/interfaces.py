"""Finds the dead interface under a link, also if the link's address is gone. Pure.

systemd-networkd and NetworkManager remove an interface's addresses when it loses its carrier (IgnoreCarrierLoss in
systemd.network(5)), `ifdown` removes them too, and the kernel removes the IPv6 addresses of a disabled interface. A
missing address is then an effect. The kernel does not record which interface had it, so `_suspects` infers that.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN, Basis, inferred
from corotui.cluster.commands import command
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import conjugate, format_list
from corotui.cluster.subject import Part, Subject, subjects_on
from corotui.conf.host import parse_address
from corotui.diagnosis.doctor.checks.host_network import passes_traffic, port_faults, port_remedy
from corotui.diagnosis.doctor.checks.shared.remedies import is_being_added
from corotui.diagnosis.doctor.checks.shared.traffic import link_severity
from corotui.diagnosis.doctor.collect.context import (
    DiagnosisContext,
    addresses_of,
    interfaces_of_links,
    lost_addresses,
    ssh_addresses,
)
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.stack.facts.interface_stack import InterfaceStack, is_tunnel, stack_of
from corotui.stack.facts.model import Interface, IpAddress

_NO_CARRIER = "no-carrier"
_HAD_CARRIER = 2  # changes; a driver may count one when it starts without a carrier
_REMOVED = "Network managers remove an address when its interface loses the carrier, and restore it afterwards."


@dataclass(frozen=True, slots=True)
class _DeadEnd:
    """One node's end of a link, which passes no traffic."""

    node: NodeEvidence
    link: int
    interfaces: tuple[Interface, ...]
    """The interface of the link, or the dead ones that may have had its address."""
    lost: IpAddress | None = None
    """The link's address, if it is gone."""
    is_identified: bool = True
    """False if nothing but their state points to these interfaces."""

    @property
    def names(self) -> str:
        return format_list([interface.name for interface in self.interfaces], most=3)

    @property
    def disabled(self) -> Interface | None:
        """The interface, or one below it, that was taken down on the node. Neither cable nor switch explains that."""
        stack = stack_of(self.node.facts)
        for name in stack.layers(self.interfaces[0].name):
            if stack.by_name[name].enabled is False:
                return stack.by_name[name]
        return None


def dead_interfaces(context: DiagnosisContext) -> Iterator[Finding]:
    """`no-carrier`, `interface-down`: a link has no carrier on any node, or a dead interface has lost its address.

    `general_checks` reports a single interface that still has its address.
    """
    nodes = [node for node in context.nodes if node.facts.interfaces]
    by_link: dict[int, list[_DeadEnd]] = {}
    for node in nodes:
        for end in _dead_ends(context, node):
            by_link.setdefault(end.link, []).append(end)
    for _, ends in sorted(by_link.items()):
        if len(ends) == len(nodes) > 1 and all(end.disabled is None for end in ends):
            yield _dead_switch(context, ends)
            continue
        for end in ends:
            if end.lost is not None:
                yield _dead_interface(context, end, end.lost)


def is_lost_with_interface(context: DiagnosisContext, node: NodeEvidence, link: int) -> bool:
    """True if `dead_interfaces` reports the missing address of this link."""
    return any(end.link == link and end.lost is not None for end in _dead_ends(context, node))


def unplugged_interfaces(node: NodeEvidence, ip: IpAddress) -> list[str]:
    """Return the enabled interfaces without a carrier that could have the address, even if they never had a carrier."""
    return [interface.name for interface in _dead_without_address(node, ip) if interface.enabled]


def peer_interfaces(context: DiagnosisContext, node: NodeEvidence, link: int) -> set[str]:
    """Return the names of the interfaces on which the other nodes have their addresses of a link."""
    names = set()
    for peer in context.nodes:
        place = interfaces_of_links(context, peer).get(link)
        if peer is not node and place is not None:
            names.add(place[0])
    return names


def _dead_ends(context: DiagnosisContext, node: NodeEvidence) -> Iterator[_DeadEnd]:
    if is_being_added(context, node):
        return  # the node's own file is outdated
    stack = stack_of(node.facts)
    for link, (name, _) in interfaces_of_links(context, node).items():
        if _is_dead(node, stack, stack.by_name[name]):
            yield _DeadEnd(node, link, (stack.by_name[name],))
    for link, ip in lost_addresses(context, node).items():
        suspects, is_identified = _suspects(context, node, link, ip)
        if suspects:
            yield _DeadEnd(node, link, tuple(suspects), ip, is_identified)


def _is_dead(node: NodeEvidence, stack: InterfaceStack, interface: Interface) -> bool:
    """A bridge keeps its carrier while a guest is attached, so the interfaces below count too."""
    if not stack.wires(interface.name):
        return False
    if interface.enabled is False or interface.carrier is False:
        return True
    faults = port_faults(node, stack, interface.name)
    without_carrier = {name: fault for name, fault in faults.items() if not stack.by_name[name].carrier}
    return not passes_traffic(stack, interface.name, without_carrier)


def _dead_without_address(node: NodeEvidence, ip: IpAddress) -> list[Interface]:
    """Return the dead interfaces that are neither a port of another one, nor in use for another network."""
    stack = stack_of(node.facts)
    found = []
    for interface in node.facts.interfaces:
        master = stack.by_name.get(interface.master)
        is_port = master is not None and master.kind != "vrf"
        if not is_port and not _has_other_network(interface, ip) and _is_dead(node, stack, interface):
            found.append(interface)
    return found


def _has_other_network(interface: Interface, ip: IpAddress) -> bool:
    for address in interface.addresses:
        is_comparable = address.ip.version == ip.version and address.scope == "global" and not address.is_single
        if is_comparable and ip not in address.network:
            return True
    return False


def _suspects(context: DiagnosisContext, node: NodeEvidence, link: int, ip: IpAddress) -> tuple[list[Interface], bool]:
    """Return the dead interfaces that may have had an address, and whether more than their state points to them."""
    dead = _dead_without_address(node, ip)
    usual = peer_interfaces(context, node, link)
    for interface in dead:
        if interface.name in usual or any(ip in address.network for address in interface.addresses):
            return [interface], True
    for interface in node.facts.interfaces:
        if interface.name in usual and not _has_other_network(interface, ip):
            return [], False  # the link's interface works
    for _, address in node.facts.routable_addresses():
        if ip in address.network and address.ip not in ssh_addresses(context, node):
            return [], False  # the link's network has a working interface
    # Without the counters, as in an older report, a port without a carrier cannot be ruled out.
    has_counters = any(interface.carrier_changes for interface in node.facts.interfaces)
    suspects = []
    for interface in dead:
        if is_tunnel(interface):
            continue
        was_used = interface.carrier_changes >= _HAD_CARRIER
        is_unplugged = interface.enabled and (was_used or not has_counters)
        # A disabled interface with another name than on the peers was rather renamed.
        if is_unplugged or (was_used and not usual):
            suspects.append(interface)
    stack = stack_of(node.facts)
    lower = {name for interface in suspects for name in stack.layers(interface.name)[1:]}
    upper = [interface for interface in suspects if interface.name not in lower]
    unplugged = [interface for interface in upper if interface.enabled]
    return unplugged or upper, False


def _dead_switch(context: DiagnosisContext, ends: Sequence[_DeadEnd]) -> Finding:
    link = ends[0].link
    nodes = [end.node.name for end in ends]
    where = format_list(nodes, most=4)
    if len(nodes) == len(context.nodes):
        where = "both nodes" if len(nodes) == 2 else "all nodes"
    place = ends[0].names if all(end.names == ends[0].names for end in ends) else ""
    subject = _subject(ends[0]) if place else "An interface has"
    what = f"{subject} no carrier on {where}, so link {link} is down."
    suspect = "the switch, or the cable between the nodes" if len(context.nodes) == 2 else "the switch"
    why = f"The common cause is probably {suspect}."
    manual = "Check its power and its ports."
    if len(context.nodes) == 2:
        manual = "Check the power and the ports of the switch, or both ends of a direct cable."
    if any(end.lost is not None for end in ends):
        what = f"{subject} no carrier on {where}, and link {link} has lost its addresses."
        why += f" {_REMOVED}"
    if not all(end.is_identified for end in ends):
        manual += f" If link {link} uses another interface, restore its addresses there."
    return Finding(
        min((_severity(context, end) for end in ends), key=lambda severity: severity.rank),
        _NO_CARRIER,
        what,
        place=place,
        why=why,
        evidence=tuple(_state(end) for end in ends),
        remedies=(Remedy(f"check the switch of link {link}", privileged=False, manual=manual),),
        basis=_basis(ends),
        about=subjects_on(nodes, Part.INTERFACE),
        breaks=(*subjects_on(nodes, Part.PORT, Part.INTERFACE), *_effects(context, ends)),
        links=(link,),
    )


def _dead_interface(context: DiagnosisContext, end: _DeadEnd, ip: IpAddress) -> Finding:
    name = end.node.name
    loss = f"and {ip}, the address of link {end.link}, is gone."
    disabled = end.disabled
    if disabled is None:
        code = _NO_CARRIER
        what = f"{_subject(end)} no carrier on {name}, {loss}"
        why = _REMOVED
        manual = f"Check the cable and the switch port of {_wires(end)}."
        remedy = Remedy(f"restore the carrier of {end.names} on {name}", manual=manual)
    else:
        code = "interface-down"
        what = f"{disabled.name} is disabled on {name}, {loss}"
        why = "An interface can lose its addresses when it is taken down."
        remedy = _bring_up(context, end, disabled, ip)
    if not end.is_identified:
        manual = f"{remedy.manual} If link {end.link} uses another interface, restore {ip} there."
        remedy = replace(remedy, manual=manual)
    evidence = [_state(end)]
    if end.interfaces[0].name in peer_interfaces(context, end.node, end.link):
        evidence.append(Evidence(f"other nodes have link {end.link} on {end.names}", None, "ip addr"))
    return Finding(
        _severity(context, end),
        code,
        what,
        node=name,
        place=end.names,
        why=why,
        evidence=tuple(evidence),
        remedies=(remedy,),
        basis=_basis([end]),
        breaks=_effects(context, [end]),
        links=(end.link,),
    )


def _basis(ends: Sequence[_DeadEnd]) -> Basis:
    for end in ends:
        if not end.is_identified:
            return inferred(
                f"Find the address in the network configuration of {end.node.name}, for example with "
                f"`grep -rF {end.lost} /etc`. This is the cause if the address belongs to {end.names}."
            )
    return SEEN


def _bring_up(context: DiagnosisContext, end: _DeadEnd, disabled: Interface, ip: IpAddress) -> Remedy:
    """Only a network manager would restore the address, so the fix does that too, unless another node has it."""
    remedy = port_remedy(end.node, disabled)
    if not end.is_identified:
        return Remedy(remedy.title, manual="Use the node's network manager, which also restores the address.")
    if any(ip in addresses_of(node) for node in context.nodes):
        return remedy
    top = end.interfaces[0]
    if any(ip in address.network for address in top.addresses):
        return remedy  # the node may have a new address
    for peer in context.nodes:
        for _, address in peer.facts.routable_addresses():
            if ip in address.network:
                restore = command("ip", "addr", "replace", f"{ip}/{address.prefix}", "dev", top.name)
                return replace(remedy, title=f"{remedy.title}, with {ip}", commands=(*remedy.commands, restore))
    return remedy


def _subject(end: _DeadEnd) -> str:
    return f"{end.names} {conjugate('has', end.interfaces)}"


def _wires(end: _DeadEnd) -> str:
    stack = stack_of(end.node.facts)
    return format_list(sorted({wire for interface in end.interfaces for wire in stack.wires(interface.name)}), most=4)


def _state(end: _DeadEnd) -> Evidence:
    stack = stack_of(end.node.facts)
    first = end.interfaces[0]
    text = f"{_subject(end)} no carrier"
    if end.disabled is not None:
        text = f"{end.disabled.name} is disabled"
    elif len(end.interfaces) == 1 and stack.under(first.name):
        text = f"{first.name} ({stack.describe(first.name)}) has no carrier on {_wires(end)}"
    if end.lost is not None:
        text += f", and no interface has {end.lost}"
    return Evidence(text, end.node.name, "ip addr")


def _severity(context: DiagnosisContext, end: _DeadEnd) -> Severity:
    if len(context.own_addresses(end.node.name)) == 1:
        return Severity.ERROR
    return link_severity(context, end.node)


def _effects(context: DiagnosisContext, ends: Sequence[_DeadEnd]) -> tuple[Subject, ...]:
    """corosync may not start without its address, and a name in corosync.conf no longer leads to the node."""
    effects = []
    for end in ends:
        if end.lost is None:
            continue
        if end.node.is_down:
            effects.append(Subject(Part.COROSYNC, end.node.name))
        if parse_address(context.own_addresses(end.node.name)[end.link]) is None:
            effects.append(Subject(Part.NAMES))
    return tuple(effects)
