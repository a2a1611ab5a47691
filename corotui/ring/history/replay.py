"""Replay the nodes' journals as events. No I/O.

Each line updates its node's view, as a live report would. The resulting states go through the same tracker as in a
watch, so the events are the same, and a change that several nodes log is reported once.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from corotui.ring.event_kinds import EventKind, EventSource
from corotui.ring.events import ChangeTracker
from corotui.ring.expected import ExpectedRing
from corotui.ring.membership import merge_views
from corotui.ring.model import LoggedLine, NodeView, Ring, RingEvent

_SETTLED: Final = 1.5
"""Log lines that are less than this many seconds apart are replayed as one group."""
_LONGEST: Final = 6.0
"""The maximum time span of a group of log lines that are replayed together, in seconds."""
_LONGEST_STOP: Final = 30.0
"""The maximum time in seconds from the first log line of a clean shutdown until peers log the new membership."""
_MAX_LINES: Final = 10_000
"""The maximum number of journal lines that are replayed, for all nodes together. The newest lines are used."""
_MEMBERS = re.compile(r"\[QUORUM\] Members\[(\d{1,4})\]: ([\d ]+)", re.ASCII)
_FORMED = re.compile(r"A new membership \(([\w.:/]{1,60})\) was formed", re.ASCII)
_LINK = re.compile(r"host: (\d{1,10}) link: (\d) is (up|down)", re.ASCII)
_QUORUM = "primary component"


@dataclass(slots=True)
class _Step:
    """Log lines of one node that are replayed together: all lines of one membership change, or a single other line."""

    at: float
    node: str
    texts: list[str]

    @property
    def changes_membership(self) -> bool:
        first = self.texts[0]
        return bool(_FORMED.search(first) or _MEMBERS.search(first)) or _is_exit(first) or _is_start(first)


def replay(
    before: Ring, journals: Mapping[str, Iterable[LoggedLine]], expected: ExpectedRing, until: float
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
    for group in _groups(_steps(lines[-_MAX_LINES:])):
        phases = _phases(group)
        for phase in phases:
            for step in phase:
                for text in step.texts:
                    views[step.node] = _after(views[step.node], text, names)
            if phase is not phases[-1]:
                events += tracker.update_membership(tuple(views.values()), phase[0].at)
        ring = merge_views(tuple(views.values()), expected)
        events += tracker.update(ring, phases[-1][0].at)
    # A node without a journal is treated as unreachable only for the replay, so that is not a real event.
    events = [event for event in events if event.node in journals or event.kind is not EventKind.NODE_UNREACHABLE]
    return tuple(replace(event, source=EventSource.JOURNAL) for event in _without_orderly_stops(events)), ring


def _steps(lines: Iterable[LoggedLine]) -> list[_Step]:
    """Group the log lines into steps, so that all lines of one membership change are replayed together.

    If the line with a new ring ID were replayed alone, that ID would be paired with the previous members.
    """
    steps: list[_Step] = []
    forming: dict[str, _Step] = {}  # by node: the membership whose list of members has not been logged yet
    for line in lines:
        has_members = bool(_MEMBERS.search(line.text))
        membership = forming.get(line.node)
        if membership is not None and line.at - membership.at <= _LONGEST and (has_members or _QUORUM in line.text):
            membership.texts.append(line.text)
        else:
            steps.append(_Step(line.at, line.node, [line.text]))
        if _FORMED.search(line.text):
            forming[line.node] = steps[-1]
        elif has_members or _is_exit(line.text):
            forming.pop(line.node, None)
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


# `corosync -t` also logs that it starts and exits. The lines that are matched here come only from daemons and systemd.
def _is_exit(text: str) -> bool:
    return "Unloading all Corosync service engines" in text or "Main process exited" in text


def _is_start(text: str) -> bool:
    return text.startswith("Starting ") and "Corosync Cluster Engine" in text


def _after(view: NodeView, text: str, names: Mapping[int, str]) -> NodeView:
    """Return the node's view updated with the log line `text`. `names` maps node IDs to node names."""
    if members := _MEMBERS.search(text):
        ids = [int(word) for word in members[2].split()]
        if len(ids) != int(members[1]):  # a long list continues in the next line
            return view
        return replace(view, running=True, members=tuple(names.get(node_id, str(node_id)) for node_id in ids))
    if formed := _FORMED.search(text):
        return replace(view, running=True, ring_id=formed[1], rings_formed=(view.rings_formed or 0) + 1)
    if match := _LINK.search(text):
        return _with_link(view, names.get(int(match[1])), int(match[2]), connected=match[3] == "up")
    if _QUORUM in text:
        return replace(view, quorate="non-primary" not in text)
    if "A processor failed" in text:
        return replace(view, token_losses=(view.token_losses or 0) + 1)
    if _is_exit(text):
        return replace(view, running=False, members=(), quorate=False, ring_id="", rings_formed=0)
    if _is_start(text):
        return replace(view, running=True, members=(), quorate=False, token_losses=0)
    return view


def _with_link(view: NodeView, peer: str | None, number: int, *, connected: bool) -> NodeView:
    links = tuple(
        replace(link, connected=connected) if (link.peer, link.link) == (peer, number) else link for link in view.links
    )
    return replace(view, links=links)
