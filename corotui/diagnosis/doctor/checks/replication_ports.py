"""Compares a broken replication with the firewalls at both of its ends."""

from collections.abc import Iterator, Sequence

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN, inferred
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.cluster.text import parse_int
from corotui.conf.host import parse_address
from corotui.diagnosis.doctor.checks.client_ports import PORT_CLOSED, listening_ports, virtual_addresses
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, pacemaker_view
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence, pacemaker_name
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.setup.prerequisites.filter_rules import Packet, filter_packet
from corotui.setup.prerequisites.firewalls import FRONT_ENDS, Opening
from corotui.stack.facts.model import IpAddress
from corotui.stack.pacemaker.replica import ReplicaState
from corotui.stack.pacemaker.resource import Resource

REPLICATION_BLOCKED = "replication-port-closed"
NOT_COMPARED = "replication-port-not-checked"
_POSTGRESQL_PORT = 5432


@dataclass(frozen=True, slots=True)
class _Block:
    """A rule that stands between a standby and its primary."""

    standby: str
    port: int
    rule: Evidence
    is_certain: bool
    """False if the rule has a condition that corotui cannot evaluate, or matches only some possible addresses."""


def blocked_replication(context: DiagnosisContext) -> Iterator[Finding]:
    """`replication-port-closed`, or a note that a disconnected instance was not compared with the firewalls."""
    view = pacemaker_view(context)
    if view is None:
        return
    nodes = {pacemaker_name(node, view.state): node for node in context.nodes}
    for resource in view.state.service_resources:
        cut_off = [name for name, item in resource.replicas.items() if item.state is ReplicaState.DISCONNECTED]
        standbys = [nodes[name] for name in cut_off if name in nodes and name in view.state.online_names]
        primaries = [nodes[name] for name in resource.serving if name in nodes]
        if standbys and primaries:
            yield from _compare(context, view, resource, primaries, standbys)


def _compare(
    context: DiagnosisContext,
    view: PacemakerView,
    resource: Resource,
    primaries: Sequence[NodeEvidence],
    standbys: Sequence[NodeEvidence],
) -> Iterator[Finding]:
    primary = primaries[0]
    # The members of Galera replicate on other ports than the one for clients.
    has_one_source = len(primaries) == 1 and not resource.has_members
    ports = {node.name: _port(view, resource, primary, node) if has_one_source else None for node in standbys}
    blocks: list[_Block] = []
    for standby in standbys:
        port = ports[standby.name]
        if port is not None:
            blocks += _blocks(primary, standby, _destinations(view, resource, primary, standby), port)[:1]
    yield from _findings(context, resource, primary, blocks)
    if {block.standby for block in blocks} == set(ports):
        return
    # A firewall whose query has failed has a "Not checked" line already.
    ends = [node for node in (*primaries, *standbys) if any(item.active for item in node.facts.firewalls)]
    too_long = [node.name for node in ends if not all(item.is_whole for item in node.facts.firewalls)]
    if ends and None in ports.values():
        yield _not_compared(resource, "its port is unknown")
    elif too_long:
        yield _not_compared(resource, f"the rules of {format_list(too_long, most=4)} are too long")


def _source(resource: Resource, standby: NodeEvidence) -> tuple[str, str]:
    """Return the host and port to which a PostgreSQL standby connects. Either may be ""."""
    own = next((data for data in standby.stored if data.database.resource == resource.name), None)
    return ("", "") if own is None else own.source[:2]


def _port(view: PacemakerView, resource: Resource, primary: NodeEvidence, standby: NodeEvidence) -> int | None:
    """Return the port of the replication, or None if it is unknown."""
    if configured := parse_int(_source(resource, standby)[1]):
        return configured
    listening = listening_ports(view, resource, [primary])
    if len(listening) == 1:
        return listening[0]
    for data in primary.stored:  # Debian's PostgreSQL hides the resource that has started it
        if data.database.resource == resource.name:
            return parse_int(data.database.port) or _POSTGRESQL_PORT
    return None


def _destinations(
    view: PacemakerView, resource: Resource, primary: NodeEvidence, standby: NodeEvidence
) -> tuple[IpAddress, ...]:
    """Return the addresses at which the standby may look for its primary."""
    if configured := parse_address(_source(resource, standby)[0]):
        return (configured,)
    own = [address.ip for _, address in primary.facts.routable_addresses()]
    addresses = [*virtual_addresses(view, view.state.service_of(resource).resources), *own]
    return tuple(dict.fromkeys([ip for ip in addresses if ip.version == 4] or addresses))


def _blocks(primary: NodeEvidence, standby: NodeEvidence, destinations: Sequence[IpAddress], port: int) -> list[_Block]:
    """Return the rules that refuse a new connection from the standby to the primary, the certain ones first."""
    sources = tuple(ip for _, ip in _facing(standby, destinations))
    blocks = []
    for node, peers in ((primary, sources), (standby, destinations)):
        interfaces = frozenset(name for name, _ in _facing(node, peers))
        packet = Packet(port, sources, tuple(destinations), interfaces, outgoing=node is standby, protocol="tcp")
        for firewall in node.facts.firewalls:
            if not firewall.active or not firewall.is_whole or firewall.tool in FRONT_ENDS:
                continue
            for outcome in filter_packet(firewall.tool, firewall.rules, packet):
                if outcome.refusals:
                    chain, rule = outcome.refusals[-1]
                    location = Opening(node.name, node.facts, firewall.tool, chain).location
                    blocks.append(_Block(standby.name, port, Evidence(rule, node.name, location), outcome.is_refused))
    return sorted(blocks, key=lambda block: not block.is_certain)


def _facing(node: NodeEvidence, peers: Sequence[IpAddress]) -> list[tuple[str, IpAddress]]:
    """Return the interfaces and addresses in a subnet of the peers. If a router is in between, any may be used."""
    versions = {ip.version for ip in peers}
    usable = [
        (item.name, address) for item, address in node.facts.routable_addresses() if address.ip.version in versions
    ]
    near = [(name, address) for name, address in usable if any(ip in address.network for ip in peers)]
    return [(name, address.ip) for name, address in near or usable]


def _findings(
    context: DiagnosisContext, resource: Resource, primary: NodeEvidence, blocks: Sequence[_Block]
) -> Iterator[Finding]:
    """Yield one finding for each firewall. A port that is closed for all clients has one already."""
    known = {item for finding in context.found if finding.code == PORT_CLOSED for item in finding.evidence}
    by_node: dict[str, list[_Block]] = {}
    for block in blocks:
        if block.rule not in known:
            by_node.setdefault(block.rule.node or "", []).append(block)
    for node, own in by_node.items():
        certain = [block for block in own if block.is_certain]
        yield _finding(resource, primary.name, node, certain or own)


def _finding(resource: Resource, primary: str, node: str, blocks: Sequence[_Block]) -> Finding:
    first = blocks[0]
    names = format_list(sorted(block.standby for block in blocks), most=4)
    path = f"TCP port {first.port} from {names} to {primary}"
    test = f"Connect from {first.standby} to that port. It is confirmed if the rule's counter rises."
    manual = f"Allow it in {first.rule.source}, and make the rule permanent. Then the replication should reconnect."
    return Finding(
        Severity.ERROR if resource.blocks_writes else Severity.WARNING,
        REPLICATION_BLOCKED,
        f"The firewall of {node} blocks {path}.",
        node=node,
        place=resource.name,
        why=f"{resource.name} needs that connection for its replication.",
        evidence=tuple(dict.fromkeys(block.rule for block in blocks)),
        remedies=(Remedy(f"open TCP port {first.port} on {node} for the replication", node, manual=manual),),
        basis=SEEN if first.is_certain else inferred(test),
    )


def _not_compared(resource: Resource, reason: str) -> Finding:
    what = f"Not checked: whether a firewall blocks the replication of {resource.name} ({reason})."
    return Finding(Severity.INFO, NOT_COMPARED, what, place=resource.name, basis=SEEN)
