"""The shape of the ring: who is in which partition, which one has quorum, what is broken, and what may still fail.

The console draws this value, for the present, for a past moment and for a supposed failure. Pure.
"""

from collections.abc import Collection, Sequence
from enum import Enum, auto

from corotui.classes import dataclass
from corotui.monitor.model import NodeView, Ring, responding_views
from corotui.monitor.overview.nodes import NodeCondition, OverviewNode, overview_nodes
from corotui.monitor.quorum import members_without_device, partition_rules, tolerated_failures


class SideStanding(Enum):
    """What a group of nodes can do."""

    QUORATE = auto()
    INQUORATE = auto()
    OUTSIDE = auto()
    """The nodes are in no partition that has reported: they are stopped, dead or out of reach."""


@dataclass(frozen=True, slots=True)
class RingSide:
    """Nodes that agree on one membership, or all nodes that are outside of any."""

    standing: SideStanding
    nodes: tuple[OverviewNode, ...]
    votes: int | None = None
    """Including those of the quorum device. None if votes are not counted."""
    has_device_vote: bool = False

    @property
    def names(self) -> tuple[str, ...]:
        return tuple(node.name for node in self.nodes)


@dataclass(frozen=True, slots=True)
class BrokenPath:
    """Two members of one partition that do not reach each other on a link."""

    source: str
    target: str
    is_one_way: bool = False
    """True if the target still reports the path as up."""


@dataclass(frozen=True, slots=True)
class LinkShape:
    """What is broken on one link, within the partitions."""

    number: int
    cut_off: tuple[str, ...] = ()
    """The nodes that reach no peer on this link."""
    paths: tuple[BrokenPath, ...] = ()
    """The broken paths between the other nodes."""
    is_down: bool = False
    """True if no path of the link is up."""

    @property
    def is_whole(self) -> bool:
        return not (self.cut_off or self.paths or self.is_down)


@dataclass(frozen=True, slots=True)
class DeviceShape:
    """The quorum device."""

    host: str
    without_vote: tuple[str, ...] = ()
    """The members of the first partition that do not get its vote."""


@dataclass(frozen=True, slots=True)
class VoteMeter:
    """The votes of the first partition."""

    present: int
    expected: int
    needed: int
    may_fail: int | None = None
    """How many more nodes may fail, whichever they are. None without quorum."""


@dataclass(frozen=True, slots=True)
class RingShape:
    """A picture's worth of facts. It has no latency or age, so it changes only when the ring does."""

    partitions: tuple[RingSide, ...]
    """The side with quorum comes first, then the larger ones, and the nodes outside last."""
    links: tuple[LinkShape, ...]
    votes: VoteMeter | None = None
    """None if no node counts votes, as in corosync 1.4 without a quorum provider."""
    device: DeviceShape | None = None
    is_quorum_known: bool = True
    remote_nodes: tuple[OverviewNode, ...] = ()
    """Pacemaker's remote and guest nodes, which have no links and no votes."""

    @property
    def nodes(self) -> tuple[OverviewNode, ...]:
        return tuple(node for partition in self.partitions for node in partition.nodes)

    @property
    def is_split(self) -> bool:
        """True if corosync runs in more than one partition."""
        return sum(partition.standing is not SideStanding.OUTSIDE for partition in self.partitions) > 1

    @property
    def troubled_nodes(self) -> list[str]:
        """The nodes to look at, the most telling first."""
        nodes = [node for node in (*self.nodes, *self.remote_nodes) if not node.is_in_order]
        nodes.sort(key=lambda node: list(NodeCondition).index(node.condition))
        names = [node.name for node in nodes]
        for link in self.links:
            names += link.cut_off
            names += [path.source for path in link.paths]
        return list(dict.fromkeys(names))


def ring_shape(ring: Ring, nodes: Sequence[OverviewNode] | None = None) -> RingShape:
    """Return the shape of a cluster state. `nodes` are its `overview_nodes`, if the caller has them already."""
    nodes = nodes or overview_nodes(ring)
    known = {node.name: node for node in nodes if not node.is_remote}
    views = responding_views(ring.nodes)
    groups = _memberships(ring, views)
    partitions = [_partition(ring, names, views, known) for names in groups]
    partitions.sort(key=lambda partition: (partition.standing is not SideStanding.QUORATE, -len(partition.nodes)))
    placed = {name for names in groups for name in names}
    if outside := tuple(node for name, node in known.items() if name not in placed):
        partitions.append(RingSide(SideStanding.OUTSIDE, outside))
    first = [view for view in views if partitions and view.name in partitions[0].names]
    return RingShape(
        tuple(partitions),
        _links(views, groups),
        _votes(ring, partitions[0], first) if first else None,
        _device(views, first),
        ring.is_quorum_known and ring.any_reachable,
        tuple(node for node in nodes if node.is_remote),
    )


def _memberships(ring: Ring, views: Sequence[NodeView]) -> list[tuple[str, ...]]:
    """Return the members of each partition, with no node in two of them."""
    groups = [ring.members] if ring.quorate and ring.members else []
    for view in sorted(views, key=lambda view: -view.taken_at):
        # The last report of a lost node can outlive it by seconds, and then still lists its former peers.
        if all(set(group).isdisjoint(view.members) for group in groups):
            groups.append(view.members)
    return groups


def _partition(
    ring: Ring, names: Collection[str], views: Sequence[NodeView], known: dict[str, OverviewNode]
) -> RingSide:
    own = [view for view in views if view.name in names]
    nodes = [node for name, node in known.items() if name in names]
    # A member that the cluster directory does not list is known only to its peers.
    nodes += [OverviewNode(name, NodeCondition.MEMBER) for name in names if name not in known]
    is_quorate = any(view.quorate for view in own) or (ring.quorate and names == ring.members)
    # A node that is cut off can count its own vote alone before the others have noticed that it is gone.
    counting = [view for view in own if view.quorate] or own
    return RingSide(
        SideStanding.QUORATE if is_quorate else SideStanding.INQUORATE,
        tuple(nodes),
        min((view.total_votes for view in counting if view.total_votes is not None), default=None),
        any(view.device is not None and bool(view.device.votes) for view in own),
    )


def _votes(ring: Ring, partition: RingSide, views: Sequence[NodeView]) -> VoteMeter | None:
    rules = partition_rules(ring, views)
    if partition.votes is None or rules.needed is None or rules.expected is None:
        return None
    may_fail = None
    if partition.standing is SideStanding.QUORATE:
        may_fail = tolerated_failures(rules, partition.names)
    # While the membership changes, a node can count fewer votes than its list of members has.
    if may_fail and partition.votes < rules.votes_of(partition.names):
        may_fail = min(may_fail, max(0, partition.votes - rules.needed))
    return VoteMeter(partition.votes, max(rules.expected, partition.votes), rules.needed, may_fail)


def _device(views: Sequence[NodeView], first: Sequence[NodeView]) -> DeviceShape | None:
    for view in views:
        if view.device is not None:
            return DeviceShape(view.device.host, tuple(sorted(members_without_device(first))))
    return None


def _links(views: Sequence[NodeView], groups: Sequence[Collection[str]]) -> tuple[LinkShape, ...]:
    """Paths between partitions are left out. The gap between them says that they are down."""
    peers_of = {name: frozenset(group) for group in groups for name in group}
    reports: dict[int, dict[tuple[str, str], bool]] = {}
    for view in views:
        peers = peers_of.get(view.name, frozenset())
        for link in view.links:
            paths = reports.setdefault(link.link, {})
            if link.peer in peers:
                paths[view.name, link.peer] = link.connected
    # A single node, and corosync 1.4, report no links. Their membership shows that one works.
    return tuple(_link(number, reports[number]) for number in sorted(reports)) or (LinkShape(0),)


def _link(number: int, reports: dict[tuple[str, str], bool]) -> LinkShape:
    """Return a link from what each node (first) reports about a peer (second). A path is down if one end says so."""
    down = [ends for ends, is_up in reports.items() if not is_up]
    if not down:
        return LinkShape(number)
    if len(down) == len(reports):
        return LinkShape(number, is_down=True)
    reaching = {name for ends, is_up in reports.items() if is_up for name in ends}
    cut_off = tuple(dict.fromkeys(name for ends in down for name in ends if name not in reaching))
    paths = []
    listed = set()
    for source, target in down:
        if source not in cut_off and target not in cut_off and (target, source) not in listed:
            listed.add((source, target))
            paths.append(BrokenPath(source, target, is_one_way=reports.get((target, source), False)))
    return LinkShape(number, cut_off, tuple(paths))
