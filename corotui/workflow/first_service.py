"""What a new cluster with Pacemaker lacks until a floating address has moved. No I/O."""

from __future__ import annotations

from collections.abc import Collection
from itertools import islice

from corotui.monitor.events.kinds import EventKind
from corotui.stack.facts.model import IpAddress, IpNetwork, NodeFacts
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.workflow.state import WorkflowState

_NAME = "addr"
_NEW = 3600.0  # seconds after its start for which the first address is offered a move
_MAX_TRIES = 64


def _pacemaker(state: WorkflowState) -> Pacemaker | None:
    ring = state.ring
    if ring is None or ring.cib is None or ring.pacemaker is None or not ring.quorate:
        return None
    return ring.pacemaker if ring.pacemaker.standing is PacemakerStatus.KNOWN else None


def has_no_service(state: WorkflowState) -> bool:
    """True if Pacemaker is running, and has no resource other than fence devices."""
    pacemaker = _pacemaker(state)
    return pacemaker is not None and not pacemaker.service_resources


def unmoved_address(state: WorkflowState, now: float) -> str:
    """Return the name of the cluster's only service if it is a new address that has not moved yet, or ""."""
    pacemaker = _pacemaker(state)
    if pacemaker is None or len(pacemaker.service_resources) != 1 or len(pacemaker.online_names) < 2:
        return ""
    (resource,) = pacemaker.service_resources
    is_new = any(now - at < _NEW for at in resource.changes.values())
    has_moved = any(event.kind is EventKind.RESOURCE_MOVED for event in state.ring_events)
    is_started = resource.is_serving and not resource.is_clone
    return resource.name if traits_of(resource.agent).is_address and is_started and is_new and not has_moved else ""


def example_address(state: WorkflowState) -> IpAddress | None:
    """Return an address that no node is known to use, in a subnet of all nodes. That of the clients is preferred."""
    facts = state.facts.values()
    gateways = {route.gateway for node in facts for route in node.routes if route.gateway is not None}
    taken = gateways | {address.ip for node in facts for _, address in node.addresses()}
    subnets = [link.network for link in state.known_links if link.usable and not link.is_tunnel]
    subnets = [network for network in subnets if all(_is_in(node, network) for node in facts)]
    subnets.sort(key=lambda network: (not any(gateway in network for gateway in gateways), network.version))
    for network in subnets:
        offsets = range(min(200, network.num_addresses - 2), 0, -1)
        for offset in islice(offsets, _MAX_TRIES):
            if network[offset] not in taken:
                return network[offset]
    return None


def _is_in(facts: NodeFacts, network: IpNetwork) -> bool:
    return any(address.network == network for _, address in facts.addresses())


def creation_lines(address: IpAddress, programs: Collection[str]) -> list[str]:
    """Return a command for root that creates the address with one of these programs. Each line fits 72 columns."""
    # Only exit code 1 means that nothing has answered. With any other, the address was not checked.
    guard = [f"ping -c 1 -W 2 {address}; [ $? = 1 ] &&"] if "ping" in programs else []
    agent = f"{_NAME} ocf:heartbeat:IPaddr2 \\"
    if "pcs" in programs:
        return [*guard, f"pcs resource create {agent}", f"  ip={address} op monitor interval=10s"]
    if "crm" in programs:
        return [*guard, f"crm configure primitive {agent}", f"  params ip={address} op monitor interval=10s"]
    return [
        *guard,
        f"""cibadmin --create --scope resources --xml-text '<primitive id="{_NAME}\"""",
        '  class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes',
        f'  id="{_NAME}-a"><nvpair id="{_NAME}-ip" name="ip" value="{address}"/>',
        f'  </instance_attributes><operations><op id="{_NAME}-m" name="monitor"',
        """  interval="10s"/></operations></primitive>'""",
    ]
