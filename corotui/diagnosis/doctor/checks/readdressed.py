"""Finds nodes that have other addresses than corosync.conf says, and offers to accept those. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN, inferred
from corotui.cluster.finding import Evidence, Finding, NewAddress, Remedy, RollOut, Severity
from corotui.cluster.phrasing import conjugate, format_list
from corotui.cluster.subject import Part, subjects_on
from corotui.conf.host import parse_address
from corotui.diagnosis.doctor.checks.interfaces import is_lost_with_interface, peer_interfaces, unplugged_interfaces
from corotui.diagnosis.doctor.collect.context import (
    DiagnosisContext,
    addresses_of,
    interfaces_of_links,
    is_older,
    pacemaker_view,
    ssh_addresses,
)
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.setup.network.model import LinkKind, LinkProposal
from corotui.setup.network.proposals import NodesNetwork, propose_links
from corotui.stack.facts.model import IpAddress

ADDRESS_GONE = "address-gone"
OTHER_ADDRESSES = "other-addresses"
RECEIVES_NOTHING = "corosync receives no packets at an address that the node does not have."
_Links = Mapping[int, Mapping[str, IpAddress]]
"""The configured addresses, by link and node."""


@dataclass(frozen=True, slots=True)
class _Move:
    evidence: NodeEvidence
    link: int
    old: IpAddress
    new: IpAddress
    is_same_network: bool

    @property
    def node(self) -> str:
        return self.evidence.name


def readdressed(context: DiagnosisContext) -> Iterator[Finding]:
    """`address-gone`: one finding for all addresses that were replaced, because one change must accept them all.

    `other-addresses`: the nodes have addresses that could serve, but nothing shows that they are meant to.
    """
    moves = _find_moves(context)
    if not moves:
        return
    if all(_is_replacement(context, move) for move in moves):
        yield _replaced(context, moves)
        return
    has_choice = not _needs_other_links(context, moves)
    unexplained = [move for move in moves if not is_lost_with_interface(context, move.evidence, move.link)]
    if unexplained:
        yield _gone(context, unexplained, has_choice=has_choice)
    if has_choice:
        yield _choice(context, moves)


def _is_replacement(context: DiagnosisContext, move: _Move) -> bool:
    """False if the node may have had the other address all along, beside the one that is gone."""
    node = move.evidence
    if not move.is_same_network or is_lost_with_interface(context, node, move.link):
        return False
    usual = peer_interfaces(context, node, move.link) & {interface.name for interface in node.facts.interfaces}
    if usual and addresses_of(node)[move.new].name not in usual:
        return False
    if move.new not in ssh_addresses(context, node):
        return True
    # The login has moved with the link only if the two share their address, which the other nodes show.
    for peer in context.nodes:
        place = interfaces_of_links(context, peer).get(move.link)
        if place is not None and place[1] in ssh_addresses(context, peer):
            return True
    return False


def _replaced(context: DiagnosisContext, moves: Sequence[_Move]) -> Finding:
    names = list(dict.fromkeys(move.node for move in moves))
    listed = format_list(names, most=4)
    has = conjugate("has", names)
    # Nothing shows that the addresses are new. The node may have had them all along.
    what = f"{listed} {has} other addresses than corosync.conf lists, in the same networks."
    title = "put the present addresses in corosync.conf"
    if len(moves) == 1:
        what = f"{listed} has {moves[0].new}, but not {moves[0].old}, its address on link {moves[0].link}."
        title = f"put {moves[0].new} in corosync.conf"
    why = RECEIVES_NOTHING
    remedies: tuple[Remedy, ...] = (_accept(context, title, moves), _restore(moves))
    if _needs_other_links(context, moves):
        remedies = ()
        why += " The other address can be accepted without a loss of quorum once the other links work."
    evidence = tuple(_evidence(name, moves) for name in names)
    return replace(_address_gone(context, moves, what), why=why, evidence=evidence, remedies=remedies)


def _gone(context: DiagnosisContext, moves: Sequence[_Move], *, has_choice: bool) -> Finding:
    names = list(dict.fromkeys(move.node for move in moves))
    lacks = "does not have its" if len(names) == 1 else "do not have their"
    what = f"{format_list(names, most=4)} {lacks} addresses on {_describe_links(moves)}."
    if len(moves) == 1:
        what = f"{names[0]} does not have {moves[0].old}, its address on link {moves[0].link}."
    unplugged = {name for move in moves for name in unplugged_interfaces(move.evidence, move.old)}
    restore = _restore(moves)
    manual = f"{unplugged_advice(sorted(unplugged))}{restore.manual}"
    if has_choice:
        manual += f" If the addresses were changed on purpose, run `corotui doctor --fix {OTHER_ADDRESSES}` instead."
    evidence = tuple(Evidence(f"no interface has {move.old}", move.node, "ip addr") for move in moves)
    return replace(_address_gone(context, moves, what), evidence=evidence, remedies=(replace(restore, manual=manual),))


def unplugged_advice(interfaces: Sequence[str]) -> str:
    """Return a sentence about ports without a carrier. After a boot, a dead switch looks like an unused port."""
    if not interfaces:
        return ""
    return f"If the link uses {format_list(interfaces, most=3)}, first restore the missing carrier there. "


def _address_gone(context: DiagnosisContext, moves: Sequence[_Move], what: str) -> Finding:
    names = list(dict.fromkeys(move.node for move in moves))
    return Finding(
        Severity.ERROR if any(map(context.is_outside_ring, names)) else Severity.WARNING,
        ADDRESS_GONE,
        what,
        node=names[0] if len(names) == 1 else None,
        place=str(moves[0].old) if len(moves) == 1 else "",
        why=RECEIVES_NOTHING,
        about=subjects_on(names, Part.ADDRESS),
        # corosync does not start without one of its addresses.
        breaks=subjects_on((node.name for node in context.nodes if node.name in names and node.is_down), Part.COROSYNC),
        links=tuple(sorted({move.link for move in moves})),
        basis=SEEN,
    )


def _choice(context: DiagnosisContext, moves: Sequence[_Move]) -> Finding:
    """A note is never the next step, so only an operator who names this finding gets its fix."""
    names = list(dict.fromkeys(move.node for move in moves))
    links = _describe_links(moves)
    listed = format_list([str(move.new) for move in moves], most=3)
    why = "Nothing shows that these addresses are meant for corosync. It would keep them if the old ones return."
    if any(move.new in ssh_addresses(context, move.evidence) for move in moves):
        why += " It would share their network with SSH."
    return Finding(
        Severity.INFO,
        OTHER_ADDRESSES,
        f"You can choose to move {links} to {listed}.",
        why=why,
        evidence=tuple(_evidence(name, moves) for name in names),
        remedies=(_accept(context, f"move {links} to {listed}", moves),),
        basis=inferred(
            f"Check the network configuration of {format_list(names, most=4)}. The addresses are suitable if they "
            "are permanent, and if the old ones were removed on purpose."
        ),
    )


def _describe_links(moves: Sequence[_Move]) -> str:
    numbers = [str(link) for link in sorted({move.link for move in moves})]
    return f"{'link' if len(numbers) == 1 else 'links'} {format_list(numbers)}"


def has_moved(context: DiagnosisContext, name: str, link: int) -> bool:
    """True if `readdressed` has another address for this one."""
    return any((move.node, move.link) == (name, link) for move in _find_moves(context))


def _evidence(name: str, moves: Sequence[_Move]) -> Evidence:
    own = [f"{move.new} instead of {move.old} on link {move.link}" for move in moves if move.node == name]
    return Evidence(format_list(own), name, "ip addr")


def _accept(context: DiagnosisContext, title: str, moves: Sequence[_Move]) -> Remedy:
    listed = context.reference_summary.node_names
    addresses = tuple(NewAddress(listed[context.node_ids[move.node]], move.link, str(move.new)) for move in moves)
    return Remedy(title, action=RollOut(addresses))


def _restore(moves: Sequence[_Move]) -> Remedy:
    """This is left to the operator, because another machine may have got the old address."""
    old = format_list([f"{move.old} on {move.node}" for move in moves], most=3)
    manual = "Use the network configuration, and make sure that no other machine has such an address by now."
    return Remedy(f"restore {old}", manual=manual)


def _needs_other_links(context: DiagnosisContext, moves: Sequence[_Move]) -> bool:
    """True if a member has moved, so that its link must be removed for a moment, and another link is not complete."""
    if all(context.is_outside_ring(move.node) for move in moves):
        return False
    moved = {move.link for move in moves}
    is_down = any(not link.connected and link.link not in moved for node in context.nodes for link in node.view.links)
    return is_down or any(context.is_outside_ring(node.name) for node in context.nodes)


def _find_moves(context: DiagnosisContext) -> list[_Move]:
    """Return nothing unless one rollout could accept the addresses. That needs all nodes and a current directory."""
    if context.conf is None or is_older(context.conf, context.reference_conf or b"", context.release):
        return []
    if not all(node.facts.interfaces for node in context.nodes):
        return []
    links = _configured_links(context)
    present = {node.name: addresses_of(node) for node in context.nodes}
    lost = {link: [name for name, ip in own.items() if ip not in present[name]] for link, own in links.items()}
    if not any(lost.values()):
        return []
    # A network with a broken interface counts too, because that is a separate problem.
    proposed = propose_links({node.name: node.facts for node in context.nodes})
    networks = [network for network in proposed if network.kind in (LinkKind.SUBNET, LinkKind.ROUTED)]
    free = [network for network in networks if _is_free(network, links)]
    nodes = {node.name: node for node in context.nodes}
    moves: list[_Move] = []
    for link, names in lost.items():
        found = [move for name in names for move in _within_network(nodes[name], link, links[link][name], networks)]
        moves += found
        is_network_gone = not found and len(names) == len(context.nodes)
        if is_network_gone and free and not _binds_by_network(context):
            replacement = free.pop(0)
            for end in replacement.endpoints:
                moves.append(_Move(nodes[end.node], link, links[link][end.node], end.address, is_same_network=False))
    moves = [move for move in moves if is_own_address(context, move.evidence, move.new)]
    return moves if _is_complete(context, links, moves) else []


def _is_complete(context: DiagnosisContext, links: _Links, moves: Sequence[_Move]) -> bool:
    """True if all addresses are distinct afterwards, and if each node that must start has all of its addresses."""
    after = {(name, link): ip for link, own in links.items() for name, ip in own.items()}
    after |= {(move.node, move.link): move.new for move in moves}
    if len(set(after.values())) < len(after):
        return False
    starting = {node.name: addresses_of(node) for node in context.nodes if context.is_outside_ring(node.name)}
    return all(ip in starting[name] for (name, _), ip in after.items() if name in starting)


def _configured_links(context: DiagnosisContext) -> _Links:
    """Host names are left to the checks of names. Pacemaker knows an entry without a name by its first address."""
    links: dict[int, dict[str, IpAddress]] = {}
    for node in context.nodes:
        if not context.reference_summary.node_names.get(context.node_ids.get(node.name, -1)):
            continue
        for link, text in sorted(context.reference_addresses(node.name).items()):
            ip = parse_address(text)
            if ip is not None and not ip.is_loopback:
                links.setdefault(link, {})[node.name] = ip
    return links


def _binds_by_network(context: DiagnosisContext) -> bool:
    return any(key.endswith(".bindnetaddr") for key in context.reference_summary.cmap)


def _is_free(network: LinkProposal, links: _Links) -> bool:
    """True if all nodes are in this subnet, and no link is."""
    is_used = any(ip in network.network for own in links.values() for ip in own.values())
    return network.kind is LinkKind.SUBNET and not network.missing and not is_used


def _within_network(node: NodeEvidence, link: int, old: IpAddress, networks: Sequence[LinkProposal]) -> Iterator[_Move]:
    ends = [end for network in networks for end in network.endpoints if end.node == node.name and old in end.network]
    if ends:
        yield _Move(node, link, old, ends[0].address, is_same_network=True)


def is_own_address(context: DiagnosisContext, node: NodeEvidence, ip: IpAddress) -> bool:
    """False for an address that may be a service's, and so would move away again."""
    network = NodesNetwork({other.name: other.facts for other in context.nodes})
    for _, address in node.facts.addresses():
        if address.ip == ip and any(network.virtual_ip_signs(node.name, address, is_in_subnet=True).values()):
            return False
    view = pacemaker_view(context)
    if view is None:
        return not node.facts.pacemaker_running
    return not any(view.config(resource).has_address(str(ip)) for resource in view.state.resources)
