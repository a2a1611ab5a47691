"""Predicts whether a set of nodes has quorum. Plans, fixes and the review all use `predict_quorum`. Pure.

The rules are those of votequorum(5) (exec/votequorum.c, 3.1.7) and corosync-qdevice(8):

- two_node: the nodes need only 1 vote, so it has no rule of its own.
- wait_for_all: applies whenever quorum was missing. A node that rejoins a quorate cluster adopts the cluster's status.
- last_man_standing: expected votes are recalculated only after its window (10 s), so the current quorum applies.
- auto_tie_breaker: lets half of the votes keep quorum, but not gain it.
- quorum device: each node counts its vote separately. A partition has it only if all of its nodes do.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_count
from corotui.cluster.text import parse_int
from corotui.monitor.model import NodeView, Ring


@dataclass(frozen=True, slots=True)
class QuorumRules:
    """The settings that decide which partitions have quorum, from corosync.conf or from the running daemons."""

    node_votes: Mapping[str, int]
    """The votes of each node, by name. A node that is not listed has one vote."""
    node_count: int
    """The number of configured nodes."""
    needed: int | None
    """The votes required for quorum, or None if the cluster does not count votes."""
    expected: int | None = None
    """The votes of all nodes and the quorum device, or None if they are unknown."""
    device_votes: int = 0
    """The votes of the quorum device, or 0 if it is not voting."""
    device_algorithm: str = ""
    wait_for_all: bool = False
    tie_breaker_node: str = ""
    """The node that auto_tie_breaker prefers, or "" if the option is off."""
    without_device: frozenset[str] = frozenset()
    """The members that do not get the vote of the quorum device, as when their corosync-qdevice is stopped."""

    def votes_of(self, nodes: Collection[str]) -> int:
        """Return the votes of these nodes, without the quorum device."""
        return sum(self.node_votes.get(name, 1) for name in nodes)


@dataclass(frozen=True, slots=True)
class Quorum:
    """The predicted state of one partition."""

    is_quorate: bool
    votes: int
    """The votes of the nodes and of the quorum device."""
    needs_tie_breaker: bool = False
    """True if the partition has quorum only because of auto_tie_breaker."""


def predict_quorum(
    rules: QuorumRules, nodes: Collection[str], *, reaches_device: bool = True, forms_again: bool = False
) -> Quorum:
    """Return whether a partition of these nodes has quorum.

    `reaches_device` is False if the quorum device is lost or votes for another partition. `forms_again` is True if the
    nodes have to gain quorum, and False if they only have to keep it.
    """
    if not nodes:
        return Quorum(False, 0)
    votes = rules.votes_of(nodes)
    # ffsplit votes only for at least half of the configured nodes. lms votes for any partition.
    is_too_small = rules.device_algorithm == "ffsplit" and 2 * len(nodes) < rules.node_count
    if reaches_device and not is_too_small and rules.without_device.isdisjoint(nodes):
        votes += rules.device_votes
    if rules.needed is None:
        return Quorum(True, votes)
    if forms_again and rules.wait_for_all and len(nodes) < rules.node_count:
        return Quorum(False, votes)
    if votes >= rules.needed:
        return Quorum(True, votes)
    if not forms_again and 2 * votes == rules.expected and rules.tie_breaker_node in nodes:
        return Quorum(True, votes, needs_tie_breaker=True)
    return Quorum(False, votes)


def running_rules(views: Sequence[NodeView], node_count: int) -> QuorumRules:
    """Return the rules that the responding members of one partition report. If they differ, the strictest counts."""
    flags = {flag for view in views for flag in view.flags}
    counting = [view for view in views if view.quorum is not None]
    device = next((view.device for view in views if view.device is not None), None)
    return QuorumRules(
        node_votes={view.name: view.votes for view in views if view.votes is not None},
        node_count=node_count,
        needed=max((view.quorum or 0 for view in counting), default=None),
        expected=max((view.expected_votes for view in views if view.expected_votes is not None), default=None),
        device_votes=min((votes for votes in map(_device_votes, counting) if votes), default=0),
        device_algorithm="" if device is None else device.algorithm,
        wait_for_all="WaitForAll" in flags,
        tie_breaker_node=preferred_node(views) if "AutoTieBreaker" in flags else "",
        without_device=members_without_device(counting),
    )


def partition_rules(ring: Ring, views: Sequence[NodeView]) -> QuorumRules:
    """Return `running_rules` for a partition of a cluster, which can have more members than its directory lists."""
    return running_rules(views, max(ring.expected_count, len(ring.members)))


def members_without_device(views: Sequence[NodeView]) -> frozenset[str]:
    """Return the members that lack the quorum device's vote. For a member without a view, its peers report that."""
    if all(view.device is None for view in views):
        return frozenset()
    names: set[str] = set()
    for view in views:
        if view.device is not None:
            names.update(view.device.peers_without_vote)
    for view in views:
        if _device_votes(view):
            names.discard(view.name)
        elif view.is_quorum_known:
            names.add(view.name)
    return frozenset(names)


def critical_members(ring: Ring) -> list[str]:
    """Return the members whose failure alone would make the cluster lose quorum."""
    views = [view for view in ring.nodes if view.name in ring.members and view.is_responding]
    rules = partition_rules(ring, views)
    return [name for name in ring.members if not predict_quorum(rules, set(ring.members) - {name}).is_quorate]


def tolerated_failures(rules: QuorumRules, members: Collection[str]) -> int:
    """Return how many of the members may fail, whichever they are, without the others losing quorum."""
    # The worst case begins with the nodes that have most votes, and among those with the tie breaker.
    order = sorted(members, key=lambda name: (-rules.votes_of([name]), name != rules.tie_breaker_node))
    failed = 0
    while predict_quorum(rules, order[failed + 1 :]).is_quorate:
        failed += 1
    return failed


def _device_votes(view: NodeView) -> int:
    if view.device is None:
        return 0
    return view.device.votes or 0


def preferred_node(views: Sequence[NodeView]) -> str:
    """Return the member that the tie breaker or the quorum device prefers, or "" if the node IDs are unknown."""
    names = {view.node_id: view.name for view in views if view.node_id is not None}
    if not names:
        return ""
    settings = views[0].settings
    rule = settings.get("quorum.device.net.tie_breaker") or settings.get("quorum.auto_tie_breaker_node") or "lowest"
    for word in rule.split():
        node_id = parse_int(word)
        if node_id is not None and node_id in names:
            return names[node_id]
    if rule == "highest":
        return names[max(names)]
    return names[min(names)]


@dataclass(frozen=True, slots=True)
class StopForecast:
    """The predicted effect on quorum of stopping some nodes simultaneously."""

    keeps_quorum: bool
    """Whether the remaining nodes keep quorum."""
    votes_left: int | None = None
    """The votes left after the nodes stop, including those of a voting quorum device; None if they are unknown."""
    votes: int = 0
    """The cluster's current total votes."""
    quorum: int | None = None
    """The votes that the remaining nodes need for quorum; None if votes are not counted."""
    reason: str = ""
    """An explanation if the forecast does not depend on votes or ignores some votes; otherwise empty."""

    @property
    def sentence(self) -> str:
        """A short summary of the forecast, such as "quorum kept: 2 of 3 votes, 2 needed"."""
        kept = "quorum kept" if self.keeps_quorum else "quorum lost"
        if self.votes_left is None or self.quorum is None:
            return f"{kept} ({self.reason})" if self.reason else kept
        counted = f"{kept}: {self.votes_left} of {format_count(self.votes, 'vote')}, {self.quorum} needed"
        return f"{counted} ({self.reason})" if self.reason else counted


def forecast_stop(current: Ring, nodes: Sequence[str], joining: Sequence[str] = ()) -> StopForecast:
    """Apply `predict_quorum` to the running cluster without these nodes. The nodes in `joining` start beforehand.

    A stop must not rely on uncertain votes, so a member whose votes are unknown and the tie breaker are not counted.
    """
    stopped = tuple(name for name in nodes if name in current.members)
    if not current.quorate:
        return StopForecast(False, reason="the cluster already has no quorum")
    if not stopped:
        return StopForecast(True, reason="no current member is affected")
    remaining = [view for view in current.nodes if view.name in current.members and view.name not in stopped]
    if not remaining:
        return StopForecast(False, reason="no nodes remain")
    responding = [view for view in remaining if view.is_responding and view.quorate]
    if not responding:
        return StopForecast(False, reason="no remaining node responds with quorum")
    rules = partition_rules(current, responding)
    totals = [view.total_votes for view in responding if view.total_votes is not None]
    if rules.needed is None or not totals:
        return StopForecast(True, reason="this cluster does not use votes")
    reason = ""
    rules = replace(rules, node_votes={view.name: view.votes or 0 for view in remaining})
    quorum = predict_quorum(rules, [*rules.node_votes, *joining])
    keeps_quorum = quorum.is_quorate and not quorum.needs_tie_breaker
    if not keeps_quorum and any("AutoTieBreaker" in view.flags for view in responding):
        reason = "not counting the tie breaker"
    return StopForecast(keeps_quorum, quorum.votes, min(totals) + len(joining), rules.needed, reason)


def loses_majority(ring: Ring, expected_votes: int, leaving: Collection[str] = ()) -> bool:
    """True if the quorate partition has no majority once the expected votes have risen to this number.

    An unreachable member does not count, because corosync needs some seconds to notice that it has died.
    """
    gone = [view.name for view in ring.nodes if not view.reachable or view.name in leaving]
    votes_left = forecast_stop(ring, gone).votes_left
    for view in ring.nodes:
        if view.quorate and view.total_votes and view.expected_votes:
            return expected_votes > view.expected_votes and 2 * (votes_left or view.total_votes) <= expected_votes
    return False
