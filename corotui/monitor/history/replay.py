"""Replay the nodes' journals as events. No I/O.

Each line updates its node's view, as a live report would. The resulting states go through the same tracker as in a
watch, so the events are the same, and a change that several nodes log is reported once.
"""

from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from corotui.classes import dataclass
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent, LogLine
from corotui.logs.parser import parse_events
from corotui.monitor.events.kinds import EventKind, EventSource
from corotui.monitor.events.tracker import ChangeTracker
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import NodeView, Ring, RingEvent

_SETTLED: Final = 1.5
"""Log lines that are less than this many seconds apart are replayed as one group."""
_LONGEST: Final = 6.0
"""The maximum time span of a group of log lines that are replayed together, in seconds."""
_LONGEST_STOP: Final = 30.0
"""The maximum time in seconds from the first log line of a clean shutdown until peers log the new membership."""
_LONGEST_DETECTION: Final = 12.0
"""The maximum time in seconds from the failure of a node's links until the new membership, with default timeouts."""
_MAX_LINES: Final = 10_000
"""The maximum number of journal lines that are replayed, for all nodes together. The newest lines are used."""
REPLAYED_KINDS: Final = frozenset(
    {
        *(LogKind.MEMBERSHIP, LogKind.MEMBERS, LogKind.QUORUM_LOST, LogKind.QUORUM_GAINED, LogKind.TOKEN_LOST),
        *(LogKind.LINK_DOWN, LogKind.LINK_UP, LogKind.UNIT_STARTING, LogKind.UNIT_DIED, LogKind.COROSYNC_STOPPING),
    }
)
"""The kinds of log events that change a node's view."""
_QUORUM_KINDS = (LogKind.QUORUM_LOST, LogKind.QUORUM_GAINED)
_UNIT = "corosync.service"


@dataclass(slots=True)
class _Step:
    """Log events of one node that are replayed together: all of one membership change, or a single other event."""

    at: float
    node: str
    events: list[LogEvent]

    @property
    def changes_membership(self) -> bool:
        first = self.events[0]
        return first.kind in (LogKind.MEMBERSHIP, LogKind.MEMBERS) or _is_exit(first) or _is_start(first)


def replay(
    before: Ring, journals: Mapping[str, Iterable[LogLine]], expected: ExpectedRing, until: float
) -> tuple[tuple[RingEvent, ...], Ring]:
    """Replay the journals up to the time `until`, and return the events and the resulting cluster state.

    `before` is the last observed state. Nodes without a journal count as unreachable all the time.
    """
    views = {
        view.name: replace(view, reachable=view.name in journals, hung=False, rings_formed=0, join_counts=())
        for view in before.nodes
    }
    names = {**expected.names, **{view.node_id: view.name for view in before.nodes if view.node_id is not None}}
    logged = (line for journal in journals.values() for line in journal if line.node in views)
    lines = sorted((line for line in logged if views[line.node].taken_at < line.at < until), key=lambda line: line.at)
    tracker = ChangeTracker()
    ring = merge_views(tuple(views.values()), expected)
    tracker.update(ring, 0.0)
    events: list[RingEvent] = []
    steps = _steps(_parsed(lines)[-_MAX_LINES:])
    ahead_of = {name: deque(step for step in steps if step.node == name) for name in journals}
    last_at = 0.0
    for group in _groups(steps):
        if _have_all_died(views, ahead_of):
            # The members are not compared with those before, or the first node to start would seem to be cut off.
            views = {name: replace(_stopped(view), reachable=bool(ahead_of.get(name))) for name, view in views.items()}
            tracker = ChangeTracker()
            tracker.update(merge_views(tuple(views.values()), expected), 0.0)
            # The node that died last has seen the links to the others fail.
            while events and events[-1].kind is EventKind.LINK_DOWN and last_at - events[-1].at <= _LONGEST_DETECTION:
                events.pop()
        last_at = group[-1].at
        for step in group:
            ahead_of[step.node].popleft()
        phases = _phases(group)
        for phase in phases:
            for step in phase:
                for logged_event in step.events:
                    views[step.node] = _after(views[step.node], logged_event, names)
            if phase is not phases[-1]:
                events += tracker.update_membership(tuple(views.values()), phase[0].at)
        ring = merge_views(tuple(views.values()), expected)
        events += tracker.update(ring, phases[-1][0].at)
    # A node without a journal is treated as unreachable only for the replay, so that is not a real event.
    events = [event for event in events if event.kind is not EventKind.NODE_UNREACHABLE]
    return tuple(
        replace(event, source=EventSource.JOURNAL) for event in _without_orderly_stops(_without_lost_links(events))
    ), ring


def _have_all_died(views: Mapping[str, NodeView], ahead_of: Mapping[str, Sequence[_Step]]) -> bool:
    """True if the next step of every running node is a start, as after a power cut. A survivor would have a step."""
    running = [steps for name, steps in ahead_of.items() if steps and name in views and views[name].running]
    return bool(running) and all(_is_start(steps[0].events[0]) for steps in running)


def _stopped(view: NodeView) -> NodeView:
    return replace(view, running=False, members=(), quorate=False, ring_id="", rings_formed=0)


def _parsed(lines: Iterable[LogLine]) -> list[LogEvent]:
    own = (line for line in lines if line.program in ("corosync", "systemd"))
    events = parse_events(LogLine(line.at, line.node, line.program, line.text) for line in own)
    return [event for event in events if event.kind in REPLAYED_KINDS]


def _steps(events: Iterable[LogEvent]) -> list[_Step]:
    """Group the log events into steps, so that all events of one membership change are replayed together.

    If the event with a new ring ID were replayed alone, that ID would be paired with the previous members.
    """
    steps: list[_Step] = []
    forming: dict[str, _Step] = {}  # by node: the membership whose list of members has not been logged yet
    for event in events:
        membership = forming.get(event.node)
        is_part = event.kind is LogKind.MEMBERS or event.kind in _QUORUM_KINDS
        if membership is not None and event.at - membership.at <= _LONGEST and is_part:
            membership.events.append(event)
        else:
            steps.append(_Step(event.at, event.node, [event]))
        if event.kind is LogKind.MEMBERSHIP:
            forming[event.node] = steps[-1]
        elif event.kind is LogKind.MEMBERS or _is_exit(event):
            forming.pop(event.node, None)
    return steps


def _groups(steps: Iterable[_Step]) -> Iterator[list[_Step]]:
    """Yield the replay steps in groups that are close in time. Links and nodes are evaluated after each group."""
    group: list[_Step] = []
    for step in steps:
        if group and (step.at - group[-1].at > _SETTLED or step.at - group[0].at > _LONGEST):
            yield group
            group = []
        group.append(step)
    if group:
        yield group


def _phases(group: Sequence[_Step]) -> list[list[_Step]]:
    """Split a group of steps into parts in which each node changes its membership at most once.

    This is needed because a fast restart puts several membership changes into one group.
    """
    phases: list[list[_Step]] = [[]]
    changed: set[str] = set()
    for step in group:
        if step.changes_membership:
            if step.node in changed:
                phases.append([])
                changed.clear()
            changed.add(step.node)
        phases[-1].append(step)
    return phases


def _without_lost_links(events: Sequence[RingEvent]) -> list[RingEvent]:
    """Return the events without the link failures that only precede the loss of a node, as a watch would."""
    losses = [event for event in events if event.kind in (EventKind.NODE_LOST, EventKind.CLUSTER_SPLIT)]

    def is_explained(event: RingEvent) -> bool:
        near = (loss for loss in losses if 0 <= loss.at - event.at <= _LONGEST_DETECTION)
        return any(not set(loss.fields.nodes).isdisjoint(event.fields.nodes) for loss in near)

    return [event for event in events if event.kind is not EventKind.LINK_DOWN or not is_explained(event)]


def _without_orderly_stops(events: Sequence[RingEvent]) -> Iterator[RingEvent]:
    """Yield the events, omitting the stop and start of corosync on a node if its peers logged that the node left."""
    departures = [event for event in events if event.kind is EventKind.NODE_LEFT]
    leaving: set[str | None] = set()
    for event in events:
        if event.kind is EventKind.COROSYNC_STOPPED:
            # The departure may also seem earlier, because the clocks of the nodes differ.
            near = (left for left in departures if -_LONGEST <= left.at - event.at <= _LONGEST_STOP)
            if any(event.node in left.fields.nodes for left in near):
                leaving.add(event.node)
            else:
                leaving.discard(event.node)
        if event.node not in leaving or event.kind not in (EventKind.COROSYNC_STOPPED, EventKind.COROSYNC_STARTED):
            yield event


# `corosync -t` also logs that it starts and exits. The events that count here come only from daemons and systemd.
def _is_exit(event: LogEvent) -> bool:
    if event.kind is LogKind.UNIT_DIED:
        return event.unit == _UNIT
    return event.kind is LogKind.COROSYNC_STOPPING and event.action == "unload"


def _is_start(event: LogEvent) -> bool:
    return event.kind is LogKind.UNIT_STARTING and event.unit == _UNIT


def _after(view: NodeView, event: LogEvent, names: Mapping[int, str]) -> NodeView:
    """Return the node's view updated with a log event. `names` maps node IDs to node names."""
    match event.kind:
        case LogKind.MEMBERS if str(len(event.members)) == event.detail:
            return _with_members(view, tuple(names.get(node_id, str(node_id)) for node_id in event.members))
        case LogKind.MEMBERSHIP:
            return replace(view, running=True, ring_id=event.ring, rings_formed=(view.rings_formed or 0) + 1)
        case LogKind.LINK_UP | LogKind.LINK_DOWN if event.node_id is not None and event.link is not None:
            return _with_link(view, names.get(event.node_id), event.link, connected=event.kind is LogKind.LINK_UP)
        case LogKind.QUORUM_LOST | LogKind.QUORUM_GAINED:
            return replace(view, quorate=event.kind is LogKind.QUORUM_GAINED)
        case LogKind.TOKEN_LOST:
            return replace(view, token_losses=(view.token_losses or 0) + 1)
    if _is_exit(event):
        return _stopped(view)
    if _is_start(event):
        return replace(view, running=True, members=(), quorate=False, token_losses=0)
    return view


def _with_members(view: NodeView, members: tuple[str, ...]) -> NodeView:
    """Return the view with new members. A node that joined is connected, even if knet logged no link as up."""
    unconnected = set(members) - set(view.members) - {link.peer for link in view.links if link.connected}
    links = tuple(replace(link, connected=True) if link.peer in unconnected else link for link in view.links)
    return replace(view, running=True, members=members, links=links)


def _with_link(view: NodeView, peer: str | None, number: int, *, connected: bool) -> NodeView:
    links = tuple(
        replace(link, connected=connected) if (link.peer, link.link) == (peer, number) else link for link in view.links
    )
    return replace(view, links=links)
