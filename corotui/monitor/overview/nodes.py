"""The nodes of the overview: one condition for each, from corosync's and Pacemaker's views together."""

from collections import Counter
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.finding import Severity
from corotui.monitor.membership import split_off
from corotui.monitor.model import NodeView, Ring
from corotui.stack.pacemaker.status import Pacemaker, PacemakerNode


class NodeCondition(StrEnum):
    """The most significant state of a node, from worst to best."""

    FENCING_FAILS = "still not fenced"
    FENCING = "being fenced"
    UNCLEAN = "unclean"
    LOST = "lost"
    CUT_OFF = "cut off"
    """It runs in a partition without quorum, alone or with other nodes."""
    HUNG = "not responding"
    NO_QUORUM = "no quorum"
    SEPARATE = "separate cluster"
    UNKNOWN = "unknown"
    STOPPED = "corosync stopped"
    NO_PACEMAKER = "Pacemaker stopped"
    OFFLINE = "offline"
    """A remote or guest node that is not connected."""
    JOINING = "joining"
    SHUTTING_DOWN = "shutting down"
    STANDBY = "in standby"
    MAINTENANCE = "in maintenance"
    MEMBER = "member"
    """A member of corosync, about which Pacemaker reports nothing."""
    ONLINE = "online"

    @property
    def severity(self) -> Severity:
        """How much attention the condition needs."""
        if self in (NodeCondition.MEMBER, NodeCondition.ONLINE):
            return Severity.OK
        order = list(NodeCondition)
        return Severity.ERROR if order.index(self) < order.index(NodeCondition.UNKNOWN) else Severity.WARNING


UNFENCED = (NodeCondition.FENCING_FAILS, NodeCondition.FENCING, NodeCondition.UNCLEAN)
"""The conditions of a node whose resources wait for its fencing."""


@dataclass(frozen=True, slots=True)
class LinkCount:
    """How many peers a node reaches over one link."""

    link: int
    connected: int
    peers: int


@dataclass(frozen=True, slots=True)
class OverviewNode:
    """A cluster node, remote node or guest node."""

    name: str
    condition: NodeCondition
    pacemaker: PacemakerNode | None = None
    """The node in Pacemaker, which may have another name there. None if Pacemaker's state is unknown."""
    links: tuple[LinkCount, ...] = ()
    """Empty if the node does not report its links."""
    is_dc: bool = False
    """True for Pacemaker's designated controller, or the master of Proxmox HA."""
    is_unreachable: bool = False
    """True if SSH fails."""
    is_unchecked: bool = False
    """True if SSH fails, but that is not a fault."""
    is_connecting: bool = False
    is_sudo_refused: bool = False
    """True if the node is unreachable only because of sudo."""

    @property
    def has_ssh_fault(self) -> bool:
        """True if SSH should work, but fails."""
        return self.is_unreachable and not self.is_unchecked

    @property
    def pacemaker_name(self) -> str:
        """The name under which resources report the node."""
        return self.name if self.pacemaker is None else self.pacemaker.name

    @property
    def is_remote(self) -> bool:
        """True for a remote or guest node."""
        return self.pacemaker is not None and self.pacemaker.is_remote

    @property
    def is_in_order(self) -> bool:
        """True if the node itself needs no attention. A link may still be down."""
        return self.condition.severity is Severity.OK and not self.has_ssh_fault

    @property
    def is_healthy(self) -> bool:
        """True if neither the node nor its links need attention."""
        return self.is_in_order and all(link.connected == link.peers for link in self.links)


def overview_nodes(ring: Ring) -> tuple[OverviewNode, ...]:
    """Return the cluster nodes, followed by the remote and guest nodes. The containers of bundles are left out."""
    state = ring.pacemaker
    members = state.members if state else ()
    by_id = {node.node_id: node for node in members if node.node_id is not None}
    by_name = {node.name: node for node in members}
    without_pacemaker = ring.members_without_pacemaker
    leader = ring.ha.master if ring.ha and ring.ha.guests else ""
    if state is not None and state.dc:
        leader = state.dc
    nodes = []
    for view in ring.nodes:
        peer = by_id.get(view.node_id or 0) or by_name.get(view.name)
        condition = _condition(ring, view, peer, lacks_pacemaker=view.name in without_pacemaker)
        is_dc = leader == (peer.name if peer else view.name) and view.name in ring.members
        is_unchecked = view.name in ring.unchecked
        links = _links(ring, view)
        nodes.append(
            OverviewNode(
                view.name,
                condition,
                peer,
                links,
                is_dc,
                not view.reachable,
                is_unchecked,
                view.is_connecting,
                bool(view.sudo_advice),
            )
        )
    if state is not None:
        nodes += _other_nodes(state, {node.pacemaker_name for node in nodes})
    return tuple(nodes)


def _other_nodes(state: Pacemaker, known: set[str]) -> list[OverviewNode]:
    """Return the nodes that only Pacemaker lists. A removed node that it still remembers is left out."""
    containers = state.container_hosts
    nodes = []
    for node in state.nodes:
        if node.name in known or node.name in containers:
            continue
        if node.is_remote or node.online or node.unclean:
            condition = _fencing_condition(state, node) or _pacemaker_condition(node)
            nodes.append(OverviewNode(node.name, condition, node, is_dc=node.name == state.dc))
    return nodes


def _condition(ring: Ring, view: NodeView, peer: PacemakerNode | None, *, lacks_pacemaker: bool) -> NodeCondition:
    if ring.pacemaker and peer and (fencing := _fencing_condition(ring.pacemaker, peer)):
        return fencing
    if view.reachable and view.hung:
        return NodeCondition.HUNG
    if view.reachable and not view.running:
        return NodeCondition.STOPPED
    if view.name not in ring.members:
        return _outside_condition(ring, view)
    if peer is not None and (peer.online or peer.pending):
        return _pacemaker_condition(peer)
    return NodeCondition.NO_PACEMAKER if lacks_pacemaker or peer is not None else NodeCondition.MEMBER


def _outside_condition(ring: Ring, view: NodeView) -> NodeCondition:
    """Return the condition of a node that is not a member of the quorate partition."""
    has_own_partition = view.is_responding and bool(view.members) and set(view.members).isdisjoint(ring.members)
    if not ring.quorate:
        return NodeCondition.NO_QUORUM if has_own_partition and view.is_quorum_known else NodeCondition.UNKNOWN
    if has_own_partition and view.quorate:
        return NodeCondition.SEPARATE
    if has_own_partition or view.name in split_off(ring):  # its peers can report a node that SSH does not reach
        return NodeCondition.CUT_OFF
    return NodeCondition.LOST


def _fencing_condition(state: Pacemaker, node: PacemakerNode) -> NodeCondition | None:
    if node.unclean and any(failure.resource == node.name for failure in state.open_fence_failures):
        return NodeCondition.FENCING_FAILS
    if node.name in state.pending_fencing:
        return NodeCondition.FENCING
    return NodeCondition.UNCLEAN if node.unclean else None


def _pacemaker_condition(node: PacemakerNode) -> NodeCondition:
    if not node.online:
        return NodeCondition.JOINING if node.pending else NodeCondition.OFFLINE
    if node.shutting_down:
        return NodeCondition.SHUTTING_DOWN
    if node.standby:
        return NodeCondition.STANDBY
    return NodeCondition.MAINTENANCE if node.maintenance else NodeCondition.ONLINE


def _links(ring: Ring, view: NodeView) -> tuple[LinkCount, ...]:
    """A lost node's last report can outlive it by seconds, and then still lists the members as its peers."""
    is_outdated = view.name not in ring.members and not set(view.members).isdisjoint(ring.members)
    if not view.is_responding or is_outdated:
        return ()
    links = ring.links_of(view)
    peers = Counter(link.link for link in links)
    connected = Counter(link.link for link in links if link.connected)
    return tuple(LinkCount(number, connected[number], peers[number]) for number in sorted(peers))
