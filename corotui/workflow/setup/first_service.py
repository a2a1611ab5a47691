"""What a new cluster with Pacemaker lacks until a floating address has moved and answers. No I/O."""

from enum import Enum, auto
from itertools import islice

from corotui.cluster.finding import Severity
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.pacemaker_checks.codes import UNFENCEABLE
from corotui.monitor.services.age import stale_services_time
from corotui.stack.facts.model import IpAddress
from corotui.stack.facts.subnets import subnets_of
from corotui.stack.pacemaker.floating_address import ADDRESS_AGENT
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.workflow.setup.fencing_stage import (
    FencingStage,
    fence_devices,
    fencing_stage,
    monitored_cib,
    never_fenced_nodes,
)
from corotui.workflow.state import AddressMove, WorkflowState

_NEW = 3600.0  # seconds after its start for which the first address is offered a move
_SAME_START = 10.0  # seconds by which an event and Pacemaker's history can date one start differently
_MAX_TRIES = 64


class ServiceStage(Enum):
    """The first thing that a new cluster lacks."""

    NO_FENCING = auto()
    NO_ADDRESS = auto()
    IN_CLOUD = auto()
    """It has no service, and its network does not let an address move."""
    NOT_MOVED = auto()
    CHECKING = auto()
    """The address has moved. It is not known yet whether another node reaches it."""
    NOT_REACHED = auto()
    """The check has failed, or was not possible."""
    FENCING_UNTESTED = auto()
    """The address answers, but a node, such as one that was added later, has not passed a real fencing."""
    REACHED = auto()


def _pacemaker(state: WorkflowState) -> Pacemaker | None:
    ring = state.ring
    if ring is None or ring.cib is None or ring.pacemaker is None or not ring.quorate:
        return None
    return ring.pacemaker if ring.pacemaker.standing is PacemakerStatus.KNOWN else None


def service_stage(state: WorkflowState, now: float) -> ServiceStage | None:
    """Return how far the first service has come. None if the cluster has other services, or needs attention."""
    pacemaker = _pacemaker(state)
    if pacemaker is None or not _is_calm(state):
        return None
    if state.ring is not None and stale_services_time(state.ring, now) is not None:
        return None  # services may have been added since
    if first_address(state, now):
        return _address_stage(state, now)
    if pacemaker.service_resources:
        return None
    if pacemaker.fences and fencing_stage(state) is FencingStage.NO_DEVICES:
        return ServiceStage.NO_FENCING
    if any(facts.cloud is not None for facts in state.facts.values()):
        return ServiceStage.IN_CLOUD
    return ServiceStage.NO_ADDRESS


def _address_stage(state: WorkflowState, now: float) -> ServiceStage:
    move = last_move(state, now)
    if move is None:
        return ServiceStage.NOT_MOVED
    check = state.address_check
    if check is None or check.move != move or check.reach is None:
        return ServiceStage.CHECKING
    if not check.reach.is_reached:
        return ServiceStage.NOT_REACHED
    if fence_devices(state) and never_fenced_nodes(state):
        return ServiceStage.FENCING_UNTESTED
    return ServiceStage.REACHED


def _is_calm(state: WorkflowState) -> bool:
    """True if no change is running, and nothing needs attention except the missing fence device."""
    findings = state.ring.findings if state.ring else ()
    urgent = [finding for finding in findings if finding.severity in (Severity.ERROR, Severity.WARNING)]
    return not state.has_planned_symptoms and all(finding.code == UNFENCEABLE for finding in urgent)


def first_address(state: WorkflowState, now: float) -> str:
    """Return the name of the cluster's only service if it is an address that has recently started, or ""."""
    pacemaker = _pacemaker(state)
    if pacemaker is None or len(pacemaker.service_resources) != 1 or len(pacemaker.online_names) < 2:
        return ""
    (resource,) = pacemaker.service_resources
    is_new = any(now - at < _NEW for at in resource.changes.values())
    is_started = resource.is_serving and not resource.is_clone
    is_address = resource.agent == ADDRESS_AGENT and _address_of(state, resource.name) is not None
    return resource.name if is_address and is_started and is_new else ""


def _address_of(state: WorkflowState, name: str) -> IpAddress | None:
    cib = monitored_cib(state)
    return None if cib is None else cib.config(name).ip


def last_move(state: WorkflowState, now: float) -> AddressMove | None:
    """Return where the first address has moved to, or None if its last start was not a move."""
    name = first_address(state, now)
    pacemaker = _pacemaker(state)
    address = _address_of(state, name)
    moves = [event for event in state.ring_events if event.kind is EventKind.RESOURCE_MOVED]
    times = [event.at for event in moves if event.fields.resource == name]
    if pacemaker is None or address is None or not times:
        return None
    (resource,) = pacemaker.service_resources
    node = resource.nodes[0]
    if max(times) < resource.changes.get(node, 0.0) - _SAME_START:  # such as that of a deleted resource of this name
        return None
    return AddressMove(address, _own_name(state, node), max(times))


def _own_name(state: WorkflowState, pacemaker_name: str) -> str:
    """Return a node's name in cluster.toml. Pacemaker's name differs if the nodelist has only addresses."""
    cib = monitored_cib(state)
    for view in state.ring.nodes if state.ring else ():
        if cib is not None and view.node_id is not None and cib.node_names.get(view.node_id) == pacemaker_name:
            return view.name
    return pacemaker_name


def example_address(state: WorkflowState) -> IpAddress | None:
    """Return an address that no node is known to use, in a subnet of all nodes. That of the clients is preferred."""
    facts = state.facts.values()
    gateways = {route.gateway for node in facts for route in node.routes if route.gateway is not None}
    taken = gateways | {address.ip for node in facts for _, address in node.addresses()}
    shared = [{subnet.network for subnet in subnets_of(node.interfaces, node.routes)} for node in facts]
    links = [link for link in state.known_links if link.usable and not link.is_tunnel]
    subnets = [link.network for link in links if all(link.network in own for own in shared)]
    subnets.sort(key=lambda network: (not any(gateway in network for gateway in gateways), network.version))
    for network in subnets:
        offsets = range(min(200, network.num_addresses - 2), 0, -1)
        for offset in islice(offsets, _MAX_TRIES):
            if network[offset] not in taken:
                return network[offset]
    return None
