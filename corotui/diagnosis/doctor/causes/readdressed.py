"""Finds nodes that have other addresses than corosync.conf says, and offers to accept those. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from corotui.classes import dataclass
from corotui.cluster.finding import Evidence, Finding, NewAddress, Remedy, RollOut, Severity
from corotui.cluster.phrasing import format_list
from corotui.cluster.subject import Part, subjects_on
from corotui.conf.host import parse_address
from corotui.diagnosis.doctor.context import DiagnosisContext, addresses_of, is_older
from corotui.diagnosis.doctor.pacemaker.view import pacemaker_view
from corotui.setup.network.model import LinkKind, LinkProposal
from corotui.setup.network.proposals import propose_links
from corotui.stack.facts.model import IpAddress

ADDRESS_GONE = "address-gone"
_Links = Mapping[int, Mapping[str, IpAddress]]
"""The configured addresses, by link and node."""


@dataclass(frozen=True, slots=True)
class _Move:
    node: str
    link: int
    old: IpAddress
    new: IpAddress
    is_same_network: bool


def readdressed(context: DiagnosisContext) -> Iterator[Finding]:
    """`address-gone`: one finding for all addresses that were replaced, because one change must accept them all."""
    moves = _find_moves(context)
    if not moves:
        return
    names = list(dict.fromkeys(move.node for move in moves))
    is_one = len(names) == 1
    listed = format_list(names, most=4)
    what = f"{listed} {'has' if is_one else 'have'} new addresses, but corosync.conf still has the old ones."
    title = "put the new addresses in corosync.conf"
    if len(moves) == 1:
        what = f"{listed} now has {moves[0].new} instead of {moves[0].old}, its address on link {moves[0].link}."
        title = f"put {moves[0].new} in corosync.conf"
    why = "corosync receives no packets at an address that the node does not have."
    remedies: tuple[Remedy, ...] = (_accept(context, title, moves), _restore(moves))
    if _needs_other_links(context, moves):
        remedies = ()
        why += " The new address can be accepted without a loss of quorum once the other links work."
    yield Finding(
        Severity.ERROR if any(map(context.is_outside_ring, names)) else Severity.WARNING,
        ADDRESS_GONE,
        what,
        node=names[0] if is_one else None,
        place=str(moves[0].old) if len(moves) == 1 else "",
        why=why,
        evidence=tuple(_evidence(name, moves) for name in names),
        remedies=remedies,
        about=subjects_on(names, Part.ADDRESS),
        # corosync does not start without one of its addresses.
        breaks=subjects_on((node.name for node in context.nodes if node.name in names and node.is_down), Part.COROSYNC),
        links=tuple(sorted({move.link for move in moves})),
    )


def has_moved(context: DiagnosisContext, name: str, link: int) -> bool:
    """True if `readdressed` reports this address."""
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
    manual = "Do this in the network configuration, and only if no other machine uses such an address by now."
    if not all(move.is_same_network for move in moves):
        manual += " To choose another network instead, run `corotui link move LINK NETWORK`."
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
    moves: list[_Move] = []
    for link, names in lost.items():
        found = list(_within_network(link, {name: links[link][name] for name in names}, networks))
        moves += found
        is_network_gone = not found and len(names) == len(context.nodes)
        if is_network_gone and free and not _binds_by_network(context):
            replacement = free.pop(0)
            for end in replacement.endpoints:
                moves.append(_Move(end.node, link, links[link][end.node], end.address, is_same_network=False))
    moves = [move for move in moves if _is_own_address(context, move)]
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


def _within_network(link: int, old: Mapping[str, IpAddress], networks: Sequence[LinkProposal]) -> Iterator[_Move]:
    for name, ip in old.items():
        ends = [end for network in networks for end in network.endpoints if end.node == name and ip in end.network]
        if ends:
            yield _Move(name, link, ip, ends[0].address, True)


def _is_own_address(context: DiagnosisContext, move: _Move) -> bool:
    """False for a service's address, which would move away again."""
    view = pacemaker_view(context)
    if view is None:
        return not any(node.facts.pacemaker_running for node in context.nodes if node.name == move.node)
    return all(view.config(resource).parameters.get("ip") != str(move.new) for resource in view.state.resources)
