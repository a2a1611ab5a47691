"""Decides whether a logged error belongs to a present symptom, by its time and by the peer that it is about. Pure."""

from collections.abc import Collection
from operator import attrgetter

from corotui.cluster.extent import Extent, lasting, moment, owner_of
from corotui.conf.host import parse_address
from corotui.diagnosis.doctor.checks.shared.logged_problems import LoggedProblem, logged_problems
from corotui.diagnosis.doctor.checks.shared.traffic import link_numbers
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, addresses_of
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.past.ring.model import DisturbanceKind
from corotui.past.tolerances import USUAL_TIMEOUT, noticed_within
from corotui.stack.facts.model import IpAddress

_UNKNOWN_ONSET = 120.0  # seconds


def source_address(text: str) -> IpAddress | None:
    """Parse the "ADDRESS:PORT" of knet's messages, which has no brackets around an IPv6 address."""
    return parse_address(text.rpartition(":")[0].strip("[]")) or parse_address(text)


def node_with_address(context: DiagnosisContext, address: IpAddress | None) -> str:
    """Return the node that has the address, or that has it in the nodelist, and otherwise ""."""
    for node in context.nodes if address is not None else ():
        if address in addresses_of(node) or address in link_addresses(context, node.name):
            return node.name
    return ""


def link_addresses(context: DiagnosisContext, name: str) -> list[IpAddress]:
    """Return the addresses that a node should have."""
    return [ip for link in link_numbers(context) if (ip := context.expected_address(name, link))]


def path_ends(node: NodeEvidence) -> set[str]:
    """Return a node, and the peers to which it has a link down."""
    return {node.name, *(link.peer for link in node.view.links if not link.connected)}


def recent_extent(context: DiagnosisContext, nodes: Collection[str] = ()) -> Extent:
    """Return the extent of a symptom whose beginning no log shows."""
    return lasting(_now(context) - _UNKNOWN_ONSET, subjects=nodes)


def symptom_extent(context: DiagnosisContext, nodes: Collection[str]) -> Extent:
    """Return the extent of the latest fault that lasts on these nodes: an absence, or a link that is down."""
    stability = context.ring.stability
    if stability is None:
        return recent_extent(context, nodes)
    faults = stability.unplanned(DisturbanceKind.ABSENCE, DisturbanceKind.LINK_FAILURE)
    fault = owner_of(moment(stability.until, nodes), faults, attrgetter("extent"))
    if fault is None:
        return recent_extent(context, nodes)
    return lasting(fault.at - noticed_within(stability.timers.timeout or USUAL_TIMEOUT), subjects=nodes)


def logged_extent(context: DiagnosisContext, problem: LoggedProblem) -> Extent:
    """Return when a problem was last logged, and the senders of the packets that it is about, if that is known."""
    at = _now(context) - problem.age
    if problem.is_ongoing:
        return lasting(at, subjects=_senders(context, problem))
    return moment(at, _senders(context, problem))


def _senders(context: DiagnosisContext, problem: LoggedProblem) -> set[str]:
    """The crypto library logs no address, but knet 1.23 and later log one for the same packet."""
    node = context.node(problem.node)
    if node is None or problem.message is None or not (problem.message.discards or problem.key == "crypto-library"):
        return set()
    messages = [problem]
    if source_address(problem.subject) is None:
        discards = [other for other in logged_problems(node) if other.message and other.message.discards]
        messages = [other for other in discards if other.is_ongoing == problem.is_ongoing]
    addresses = filter(None, (source_address(message.subject) for message in messages))
    return {node_with_address(context, address) or str(address) for address in addresses}


def _now(context: DiagnosisContext) -> float:
    return max(node.view.taken_at for node in context.nodes)
