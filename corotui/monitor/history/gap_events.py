"""The events of a time in which the cluster was not monitored. They are a view of its past. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from operator import attrgetter

from corotui.cluster.finding import Severity
from corotui.monitor.events.kinds import EventCause, EventFields, EventKind, EventSource, LinkScope, QuorumChange
from corotui.monitor.model import Ring, RingEvent
from corotui.past.periods import Period
from corotui.past.ring.member_changes import (
    MemberChange,
    MemberChangeKind,
    has_quorum,
    has_started,
    is_down,
    member_changes,
)
from corotui.past.ring.model import DisturbanceKind, RingPast
from corotui.past.tolerances import SAME_TIME

_KINDS = {
    MemberChangeKind.LEFT: (EventKind.NODE_LEFT, Severity.INFO, None),
    MemberChangeKind.LOST: (EventKind.NODE_LOST, Severity.WARNING, EventCause.NO_LEAVE_MESSAGE),
    MemberChangeKind.CRASHED: (EventKind.NODE_LOST, Severity.WARNING, EventCause.COROSYNC_EXITED),
    MemberChangeKind.SEPARATED: (EventKind.CLUSTER_SPLIT, Severity.WARNING, None),
    MemberChangeKind.JOINED: (EventKind.NODE_JOINED, Severity.INFO, None),
    MemberChangeKind.MERGED: (EventKind.CLUSTER_MERGED, Severity.INFO, None),
}
_SCOPES = (LinkScope.ALL, LinkScope.NODE, LinkScope.PAIR)  # by the number of nodes that the failed paths share
_GONE = (EventKind.NODE_LEFT, EventKind.NODE_LOST, EventKind.CLUSTER_SPLIT, EventKind.COROSYNC_STOPPED)
_BACK = (EventKind.NODE_JOINED, EventKind.CLUSTER_MERGED, EventKind.COROSYNC_STARTED)
_OF_LINKS = (EventKind.LINK_DOWN, EventKind.LINK_UP)


def gap_events(past: RingPast, before: Ring, gap: Period) -> tuple[RingEvent, ...]:
    """Return the events of a gap, oldest first. `before` is the last state that was monitored.

    The token losses are not among them, because the history has those as disturbances.
    """
    past = _with_known_names(past, before)
    events = [*_membership_events(past, before, gap), *_link_events(past, before, gap)]
    return tuple(replace(event, source=EventSource.JOURNAL) for event in sorted(events, key=attrgetter("at")))


def _with_known_names(past: RingPast, before: Ring) -> RingPast:
    """Without a corosync.conf, the past has only the ID of a node that is stopped now. The last state has its name."""
    names = {str(view.node_id): view.name for view in before.nodes if view.node_id is not None}
    disturbances = []
    for item in past.disturbances:
        nodes = tuple(node if node in past.observed else names.get(node, node) for node in item.nodes)
        disturbances.append(replace(item, nodes=nodes))
    return replace(past, disturbances=tuple(disturbances))


def not_in_logs(inferred: Sequence[RingEvent], logged: Sequence[RingEvent]) -> list[RingEvent]:
    """Return the differences between the states around a gap that its logged events do not account for."""
    return [event for event in inferred if not _is_logged(event, logged)]


def _is_logged(event: RingEvent, logged: Sequence[RingEvent]) -> bool:
    if event.kind in _OF_LINKS:
        same = [other for other in logged if other.kind in _OF_LINKS and other.fields.link == event.fields.link]
        return bool(same) and same[-1].kind is event.kind
    of_members = [other for other in logged if other.kind not in _OF_LINKS]
    if event.kind is EventKind.MEMBERSHIP_REFORMED:
        return bool(of_members)
    if event.kind not in (*_GONE, *_BACK):
        return event.fields.quorum is not None and any(other.fields.quorum for other in of_members)
    for node in _nodes(event):
        own = [other for other in of_members if node in _nodes(other)]
        if not own or (own[-1].kind in _GONE) != (event.kind in _GONE):
            return False
    return True


def _nodes(event: RingEvent) -> tuple[str, ...]:
    return event.fields.nodes or (event.node or "",)


class _Members:
    """The members and the quorum of the cluster, as they follow from the changes so far."""

    def __init__(self, past: RingPast, before: Ring, gap: Period) -> None:
        self._past = past
        self._since = gap.since
        self._names = set(before.members)
        self._is_quorate = before.quorate
        self._knows_all = True

    def apply(self, change: MemberChange, settled_at: float) -> Iterator[RingEvent]:
        """Yield the events of a change. The quorum of the new membership is known by `settled_at`."""
        if change.kind is MemberChangeKind.RESET:  # its disturbance is the event
            self._names = set()
            self._is_quorate = False
            self._knows_all = not change.nodes  # a node without a log may be a member again
            return
        node = change.nodes[0]
        if change.kind is MemberChangeKind.STOPPED:
            self._names.discard(node)
            yield RingEvent(change.at, EventKind.COROSYNC_STOPPED, Severity.WARNING, node)
            return
        if change.kind is MemberChangeKind.STARTED:
            # The logs may show too little for a reset of all nodes, as if the journals were in memory.
            self._names = {name for name in self._names - {node} if not is_down(self._past, name, change.at)}
            if not self._names:
                self._names = {node}
                self._is_quorate = False
            yield RingEvent(change.at, EventKind.COROSYNC_STARTED, Severity.INFO, node)
            return
        kind, severity, cause = _KINDS[change.kind]
        # A change around the beginning of the gap may already be in the last state.
        if kind in _GONE:
            nodes = {name for name in change.nodes if name in self._names or not self._knows_all}
            self._names -= nodes
        else:
            nodes = set(change.nodes) - self._names
            self._names |= nodes
        if nodes:
            event = self._event(change.at, kind, severity, tuple(sorted(nodes)))
            yield self._with_quorum(replace(event, fields=replace(event.fields, cause=cause)), settled_at)
        elif kind is EventKind.NODE_JOINED and has_started(self._past, node, self._since, change.at):
            # It was back before the others had missed it.
            fields = EventFields(nodes=change.nodes)
            yield RingEvent(change.at, EventKind.MEMBERSHIP_REFORMED, Severity.WARNING, fields=fields)

    def check_quorum(self, at: float, settled_at: float) -> Iterator[RingEvent]:
        """Yield an event if the same members have lost or regained quorum, as with a quorum device."""
        event = self._with_quorum(self._event(at, EventKind.QUORUM_LOST, Severity.INFO, ()), settled_at)
        if event.fields.quorum is not None:
            yield replace(event, kind=event.fields.quorum.kind)

    def _event(self, at: float, kind: EventKind, severity: Severity, nodes: tuple[str, ...]) -> RingEvent:
        members = tuple(sorted(self._names))
        count = len(members) if self._knows_all else None
        fields = EventFields(nodes=nodes, members=members, member_count=count, quorate=self._is_quorate)
        return RingEvent(at, kind, severity, nodes[0] if len(nodes) == 1 else None, fields)

    def _with_quorum(self, event: RingEvent, at: float) -> RingEvent:
        is_quorate = has_quorum(self._past, sorted(self._names), at)
        if is_quorate is None or is_quorate == self._is_quorate:
            return event
        self._is_quorate = is_quorate
        if is_quorate:
            return replace(event, fields=replace(event.fields, quorate=True, quorum=QuorumChange.REGAINED))
        fields = replace(event.fields, quorate=False, quorum=QuorumChange.LOST)
        return replace(event, severity=Severity.ERROR, fields=fields)


def _membership_events(past: RingPast, before: Ring, gap: Period) -> Iterator[RingEvent]:
    steps: list[tuple[float, MemberChange | None]] = [(change.at, change) for change in member_changes(past)]
    change_times = [at for at, _ in steps]
    for at in _quorum_times(past):
        # The event of a membership change already says how the quorum has changed with it.
        has_own_event = all(abs(at - other) > SAME_TIME for other in change_times)
        if has_own_event:
            steps.append((at, None))
    steps = sorted((step for step in steps if gap.since < step[0] < gap.until), key=lambda step: step[0])
    members = _Members(past, before, gap)
    for position, (at, change) in enumerate(steps, 1):
        # corosync logs the quorum a moment after the membership.
        settled_at = min(at + SAME_TIME, gap.until)
        if position < len(steps):
            settled_at = min(settled_at, (at + steps[position][0]) / 2)
        if change is None:
            yield from members.check_quorum(at, settled_at)
        else:
            yield from members.apply(change, settled_at)


def _quorum_times(past: RingPast) -> Iterator[float]:
    for item in past.disturbances:
        if item.kind is DisturbanceKind.QUORUM_LOST:
            yield item.at
            if item.seconds is not None:
                yield item.at + item.seconds


def _link_events(past: RingPast, before: Ring, gap: Period) -> Iterator[RingEvent]:
    for item in past.disturbances:
        if item.kind is not DisturbanceKind.LINK_FAILURE:
            continue
        links = [link.link for link in before.links] if item.link is None else [item.link]
        for link in links:
            fields = EventFields(nodes=item.nodes, link=link, scope=_SCOPES[min(len(item.nodes), 2)])
            if gap.since < item.at < gap.until:
                yield RingEvent(item.at, EventKind.LINK_DOWN, Severity.WARNING, item.node, fields)
            if item.seconds is not None and gap.since < item.at + item.seconds < gap.until:
                fields = replace(fields, seconds=item.seconds)
                yield RingEvent(item.at + item.seconds, EventKind.LINK_UP, Severity.INFO, item.node, fields)
