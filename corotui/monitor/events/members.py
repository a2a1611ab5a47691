"""Detect changes of membership and quorum. No I/O.

Nodes report late and in any order, so the views of one moment may describe several successive memberships. A restart
has three: the remaining nodes without the restarted one, the new daemon alone, and all nodes again. The tracker follows
one membership, and only moves forward. A new daemon that is still alone is never mistaken for a partition.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from corotui.cluster.finding import Severity
from corotui.monitor.events.kinds import EventCause, EventFields, EventKind, QuorumChange
from corotui.monitor.membership import Partition, partitions, unreachable_majority
from corotui.monitor.model import NodeView, RingEvent, responding_views
from corotui.past.ring.model import ring_sequence

SETTLING = 0.7
"""Seconds to wait for nodes that still report the earlier membership, once other nodes report a new one."""
_ANNOUNCED = 3.0  # seconds to wait for a report that a node has announced
_MAX_SKIPPED = 8  # memberships that are remembered until most nodes have caught up


class MemberTracker:
    """Tracks the membership that most nodes with quorum report, and turns its changes into events."""

    def __init__(self) -> None:
        self.ring: Partition | None = None
        """The membership that is currently tracked, or None until a node has reported one."""
        self.joined_at: dict[str, float] = {}
        """The time at which each current member joined; 0 for nodes that were already members when tracking began."""
        self.reformed: RingEvent | None = None
        """The event, not yet reported, for a membership that re-formed with the same members."""
        self._last_views: dict[str, NodeView] = {}
        """For each node, the last view that matched the membership that was being tracked at that time."""
        self._token_losses: dict[str, int] = {}
        """Each node's count of lost tokens when it first reported the tracked membership."""
        self._exited: set[str] = set()
        """Members of the tracked membership whose corosync daemon has since exited."""
        self.cut_off: set[str] = set()
        """Nodes that are still running in another partition."""
        self._skipped: dict[str, Partition] = {}
        """Newer memberships that too few nodes have reported so far, by ring ID. Minority partitions are excluded."""
        self._quorum: QuorumChange | None = None
        """The quorum state (LOST or UNKNOWN) while the tracked membership has no quorum, otherwise None."""
        self._moved_at: float | None = None
        """The time since which some nodes, but not all, have reported a new membership."""

    def observe(self, views: Sequence[NodeView]) -> None:
        """Record daemon exits and short-lived memberships, which later views may no longer show.

        Call this for every cluster state, before `update`.
        """
        if self.ring is None:
            return
        for view in views:
            if view.reachable and view.name in self.ring.members and (not view.running or self._has_restarted(view)):
                self._exited.add(view.name)
            elif view.reachable and not view.running:
                self.cut_off.discard(view.name)
        for part in partitions(self._usable(views)):
            is_minority = not part.quorate and 2 * len(part.members) < len(self.ring.members)
            if not is_minority and _is_older(self.ring.ring_id, part.ring_id) and len(self._skipped) < _MAX_SKIPPED:
                self._skipped.setdefault(part.ring_id, part)

    def settles_at(self, views: Sequence[NodeView], at: float) -> float | None:
        """Return the deadline for lagging nodes to report a new membership; None if there is no need to wait."""
        usable = self._usable(views)
        moved = [view for view in usable if self.ring is not None and view.ring_id != self.ring.ring_id]
        if not 0 < len(moved) < len(usable):
            self._moved_at = None
            return None
        if self._moved_at is None:
            self._moved_at = at
        delay = _ANNOUNCED if any(view.is_outdated for view in usable) else SETTLING
        until = self._moved_at + delay
        return until if at < until else None

    def update(self, views: Sequence[NodeView], at: float) -> list[RingEvent]:
        """Return the membership and quorum events since the last call. `views` must include all nodes."""
        usable = self._usable(views)
        ring = self._followed(partitions(usable))
        if ring is None:
            return []
        if self.ring is not None and _is_renamed(self.ring, ring):
            self.joined_at = {name: self.joined_at.get(name, 0.0) for name in ring.members}
            self.ring = ring
        old = self.ring
        unheard = () if ring.quorate else unreachable_majority(views, _current_views(views))
        events: list[RingEvent] = []
        if old is None:
            self._quorum_change(ring, unheard)
            self.joined_at = dict.fromkeys(ring.members, 0.0)
        else:
            before = old
            for step in (*self._steps_between(old, ring, usable), ring):
                events += self._changes(before, step, usable, at, self._quorum_change(step, unheard))
                self.joined_at = {name: self.joined_at.get(name, at) for name in step.members}
                before = step
            if not events and ring.ring_id != old.ring_id and ring.ring_id and old.ring_id:
                restarted = EventFields(nodes=tuple(sorted(self._exited)))
                self.reformed = RingEvent(at, EventKind.MEMBERSHIP_REFORMED, Severity.WARNING, fields=restarted)
        self._follow(ring, views)
        return events

    def _follow(self, ring: Partition, views: Sequence[NodeView]) -> None:
        if self.ring is None or ring.ring_id != self.ring.ring_id:
            self._token_losses = {}
            self._moved_at = None
        self.ring = ring
        self._skipped = {ring_id: part for ring_id, part in self._skipped.items() if _is_older(ring.ring_id, ring_id)}
        self._exited &= set(ring.members)
        for view in responding_views(views):
            if view.ring_id == ring.ring_id and view.name in ring.members:
                self._last_views[view.name] = view
                self._exited.discard(view.name)
                # The token is lost some seconds before the membership changes, so the first count is the reference.
                if view.token_losses is not None:
                    self._token_losses.setdefault(view.name, view.token_losses)

    def _usable(self, views: Sequence[NodeView]) -> tuple[NodeView, ...]:
        """Return the views from which the next membership is chosen.

        The view of a restarted member counts only if no other member can report: it does not show what the remaining
        members saw while that node was down.
        """
        if self.ring is None:
            return _current_views(views)
        answering = responding_views(views)
        members = [view for view in answering if view.name in self.ring.members]
        restarted = {view.name for view in members if self._may_have_restarted(view)}
        if len(restarted) < len(members):
            answering = tuple(view for view in answering if view.name not in restarted)
        return _current_views([view for view in answering if not self._is_superseded(view, self.ring)])

    def _is_superseded(self, view: NodeView, ring: Partition) -> bool:
        """True if the view is a delayed report of a membership older than `ring`."""
        if not _is_older(view.ring_id, ring.ring_id) or set(view.members).isdisjoint(ring.members):
            return False
        # One node's reports arrive in order. If its ring ID decreases, its ring ID file was deleted.
        last = self._last_views.get(view.name)
        return last is None or not _is_older(view.ring_id, last.ring_id)

    def _rings_since(self, view: NodeView) -> int | None:
        """Return how many memberships the node has entered since it last reported the tracked membership, or None."""
        last = self._last_views.get(view.name)
        if last is None or last.ring_id == view.ring_id or last.rings_formed is None or view.rings_formed is None:
            return None
        return view.rings_formed - last.rings_formed

    def _has_restarted(self, view: NodeView) -> bool:
        return (self._rings_since(view) or 0) < 0

    def _may_have_restarted(self, view: NodeView) -> bool:
        """True if the node's daemon may have restarted since it reported the tracked membership.

        That is the case if it reports another membership, and it either exited or has an unchanged count of
        memberships. That count can be read too early, but only the old daemon can have lost the token.
        """
        if self.ring is not None and view.ring_id == self.ring.ring_id:
            return False
        has_same_count = self._rings_since(view) == 0 and not self._token_was_lost([view.name], [view])
        return view.name in self._exited or has_same_count

    def _followed(self, parts: Sequence[Partition]) -> Partition | None:
        """Choose the membership to track. In a tie, prefer the partition that continues the current membership."""
        if self.ring is None:
            return next((part for part in parts if part.quorate), next(iter(parts), None))
        quorate = [part for part in parts if part.quorate]
        for part in quorate:
            if part.ring_id == self.ring.ring_id and set(part.members).isdisjoint(quorate[0].members):
                return part
        related = [part for part in parts if not set(part.members).isdisjoint(self.ring.members)]
        return next(iter(quorate or related or parts), None)

    def _steps_between(self, old: Partition, ring: Partition, usable: Sequence[NodeView]) -> list[Partition]:
        """Return the intermediate memberships between `old` and `ring`, oldest first."""
        if old.ring_id == ring.ring_id:
            return []
        steps = [
            part
            for part in self._skipped.values()
            if _is_older(part.ring_id, ring.ring_id) and self._precedes(part, old, ring, usable)
        ]
        if steps:
            return sorted(steps, key=lambda part: ring_sequence(part.ring_id) or 0)
        return [] if self._token_was_lost(ring.members, usable) else self._unreported_step(old, ring, usable)

    def _precedes(self, part: Partition, old: Partition, ring: Partition, usable: Sequence[NodeView]) -> bool:
        """True if `part` is a membership that existed between `old` and `ring`, not one side of a past split."""
        if set(part.reporters).isdisjoint(ring.members):
            return False
        if part.quorate:
            return True
        is_departure = set(part.members) < set(old.members) and not self._token_was_lost(old.members, usable)
        return is_departure and not self._exited.issuperset(part.reporters)

    def _unreported_step(self, old: Partition, ring: Partition, usable: Sequence[NodeView]) -> list[Partition]:
        """Infer an unreported intermediate membership from the nodes that left and rejoined between two reports.

        A daemon that is killed and restarts within the token timeout also rejoins, but with only one new membership.
        """
        for view in usable:
            last = self._last_views.get(view.name)
            if view.name not in ring.reporters or last is None or last.ring_id != old.ring_id:
                continue
            before = _join_counts(last)
            rejoined = {name for name, count in _join_counts(view).items() if count > before.get(name, count)}
            if rejoined and (self._rings_since(view) or 0) > 1:
                members = tuple(name for name in old.members if name not in rejoined)
                votes = sum(self._last_views[name].votes or 0 for name in rejoined & self._last_views.keys())
                quorate = old.quorate
                if last.total_votes is not None and last.quorum is not None:
                    quorate = quorate and last.total_votes - votes >= last.quorum
                return [Partition("", members, (view.name,), quorate)]
        return []

    def _quorum_change(self, ring: Partition, unheard: Sequence[str]) -> QuorumChange | None:
        """Return how quorum changed. `unheard` lists the unreachable nodes that may have quorum on their own."""
        before = self._quorum
        if ring.quorate:
            self._quorum = None
        elif before is QuorumChange.LOST or not unheard:
            self._quorum = QuorumChange.LOST
        else:
            self._quorum = QuorumChange.UNKNOWN
        if self._quorum is before:
            return None
        if self._quorum is not None:
            return self._quorum
        return QuorumChange.REGAINED if before is QuorumChange.LOST else QuorumChange.CONFIRMED

    def _changes(
        self, old: Partition, ring: Partition, usable: Sequence[NodeView], at: float, quorum: QuorumChange | None
    ) -> list[RingEvent]:
        """Return one event for each way in which nodes left or joined. The first event carries the quorum change."""
        missing = set(old.members) - set(ring.members)
        added = set(ring.members) - set(old.members)
        token_lost = self._token_was_lost(ring.members, usable)
        if not old.quorate and not token_lost and missing == set(old.members):
            # Other nodes have formed their own membership, as when all start. A node that stayed alone has not left.
            missing -= {view.name for view in usable if view.ring_id == old.ring_id}
        cut_off = missing & self._partitioned(old, ring, usable, token_lost=token_lost)
        is_abrupt = token_lost or bool(cut_off and missing - cut_off - self._exited)
        groups = {
            EventKind.CLUSTER_SPLIT: cut_off,
            EventKind.NODE_LOST if is_abrupt else EventKind.NODE_LEFT: missing - cut_off,
            EventKind.CLUSTER_MERGED: added & self.cut_off,
            EventKind.NODE_JOINED: added - self.cut_off,
        }
        self.cut_off = (self.cut_off | cut_off) - set(ring.members)
        events = [self._event(at, kind, names, ring) for kind, names in groups.items() if names]
        if quorum is None:
            return events
        first = events[0] if events else self._event(at, quorum.kind, (), ring)
        severity = first.severity if ring.quorate else Severity.ERROR
        return [replace(first, severity=severity, fields=replace(first.fields, quorum=quorum)), *events[1:]]

    def _event(self, at: float, kind: EventKind, names: Collection[str], ring: Partition) -> RingEvent:
        nodes = tuple(sorted(names))
        cause = None
        if kind is EventKind.NODE_LOST:
            cause = EventCause.COROSYNC_EXITED if self._exited.issuperset(nodes) else EventCause.NO_LEAVE_MESSAGE
        members = tuple(sorted(ring.members))
        fields = EventFields(nodes=nodes, members=members, member_count=len(members), quorate=ring.quorate, cause=cause)
        severity = Severity.WARNING if kind in (EventKind.CLUSTER_SPLIT, EventKind.NODE_LOST) else Severity.INFO
        return RingEvent(at, kind, severity, nodes[0] if len(nodes) == 1 else None, fields)

    def _partitioned(
        self, old: Partition, ring: Partition, usable: Sequence[NodeView], *, token_lost: bool
    ) -> set[str]:
        """Return the nodes that are cut off from the membership `ring` but are still running corosync.

        Being alone does not prove this, since a restarted daemon is alone too. A partition also causes a token loss, or
        increases the separated daemon's count of memberships.
        """
        has_counters = any(name in self._token_losses for name in ring.members)
        separated = set()
        for view in usable:
            has_moved = view.ring_id not in (old.ring_id, "")  # a daemon that is stopping reports no ring ID
            links = [link for link in view.links if link.peer in old.members]
            is_isolated = bool(links) and not any(link.connected for link in links)
            if token_lost or not has_counters or self._token_was_lost([view.name], usable):
                if has_moved or is_isolated:
                    separated.add(view.name)
            elif (self._rings_since(view) or 0) > 0 and set(view.members).isdisjoint(ring.members):
                separated.add(view.name)
            if token_lost and view.name in ring.members:  # a node that a member still reaches is running
                separated.update(link.peer for link in view.links if link.connected)
        return separated - self._exited

    def _token_was_lost(self, names: Collection[str], usable: Sequence[NodeView]) -> bool:
        """True if one of these nodes lost the token, as happens if a member fails without a leave message."""
        return any(
            (view.token_losses or 0) > self._token_losses[view.name]
            for view in usable
            if view.name in names and view.name in self._token_losses
        )


def _is_renamed(old: Partition, ring: Partition) -> bool:
    """True if only the names of members differ. corosync gives each membership another ring ID."""
    if not ring.ring_id or ring.ring_id != old.ring_id or len(ring.members) != len(old.members):
        return False
    return 0 < len(set(ring.members) - set(old.members)) < len(ring.members)


def _is_older(ring_id: str, other: str) -> bool:
    first = ring_sequence(ring_id)
    second = ring_sequence(other)
    return first is not None and second is not None and first < second


def _join_counts(view: NodeView) -> Mapping[str, int]:
    return dict(zip(view.members, view.join_counts, strict=False))


def _current_views(views: Sequence[NodeView]) -> tuple[NodeView, ...]:
    """Return the views of responding nodes, excluding failed nodes whose SSH connection has not timed out yet.

    The last view of such a node reports links as up that its peers report as down. A peer's view of an earlier
    membership proves nothing.
    """
    answering = responding_views(views)
    lost_by: dict[str, dict[str, str]] = {}  # node -> each peer that has lost a link to it, with that peer's ring ID
    for view in answering:
        for link in view.links:
            if not link.connected:
                lost_by.setdefault(link.peer, {})[view.name] = view.ring_id
    reached = {link.peer for view in answering for link in view.links if link.connected}

    def is_contradicted(view: NodeView) -> bool:
        if view.name in reached:
            return False
        connected = {link.peer for link in view.links if link.connected and link.peer in view.members}
        peers = lost_by.get(view.name, {})
        return any(peer in connected and not _is_older(ring_id, view.ring_id) for peer, ring_id in peers.items())

    return tuple(view for view in answering if not is_contradicted(view))
