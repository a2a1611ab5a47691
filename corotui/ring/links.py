"""The links of a ring: which are down, what these have in common, and what changes on links. Pure.

One fault may take down a link between many nodes. All of that is one finding, and one event.
"""

from __future__ import annotations

import statistics
from collections import Counter, deque
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from math import inf

from corotui.cluster.finding import Evidence, Finding, Severity
from corotui.cluster.limits import MAX_LISTED, joined
from corotui.ring import tools
from corotui.ring.event_kinds import EventCause, EventFields, EventKind, LinkScope
from corotui.ring.model import LinkEnds, NodeView, RingEvent, answering_views

LINK_DOWN = "link-down"
"""Code of a finding for links that are down."""
LINK_MISSING = "link-missing"
"""Code of a finding for a link of corosync.conf that running daemons do not have."""


@dataclass(slots=True)
class Outage:
    """A link that is down between some nodes, for one reason."""

    link: int
    scope: LinkScope
    nodes: tuple[str, ...]
    """The node that is an end of every lost connection, or the pair; empty if all nodes are affected."""
    pairs: set[LinkEnds]
    since: float
    flaps: bool = False
    up_since: float | None = None
    """When it came up again, None while it is down."""

    @property
    def node(self) -> str | None:
        """The node that is an end of every lost connection, None if there is no such single node."""
        return self.nodes[0] if self.scope is LinkScope.NODE else None

    @property
    def ends(self) -> str:
        """The affected connections in a finding: "to node3", "node1-node2" or "between all nodes"."""
        if self.scope is LinkScope.ALL:
            return "between all nodes"
        return f"to {self.node}" if self.node else "-".join(self.nodes)

    @property
    def name(self) -> str:
        """The link as the `place` of a finding."""
        return f"link {self.link} {self.ends}"

    @property
    def fields(self) -> EventFields:
        """The fields that identify the link in an event."""
        return EventFields(link=self.link, scope=self.scope, nodes=self.nodes)

    @property
    def peers(self) -> tuple[str, ...]:
        """The nodes that lost the connection to `node`; empty without such a node."""
        if self.node is None:
            return ()
        return tuple(sorted({name for ends in self.pairs for name in ends[1:]} - {self.node}))


def link_states(views: tuple[NodeView, ...]) -> dict[LinkEnds, bool]:
    """Whether each link between two nodes is up: every end that answers must say so."""
    pairs: dict[LinkEnds, bool] = {}
    for view in answering_views(views):
        for link in view.links:
            pairs[view.ends(link)] = pairs.get(view.ends(link), True) and link.connected
    return pairs


def link_outages(down: Collection[LinkEnds], links: Collection[LinkEnds], at: float = 0.0) -> list[Outage]:
    """Groups links that are down by what they have in common: all nodes, one node, or nothing."""
    outages: list[Outage] = []
    rest = set(down)
    for number in sorted({link for link, _, _ in down}):
        pairs = {ends for ends in links if ends[0] == number}
        if len(pairs) > 1 and pairs <= rest:
            outages.append(Outage(number, LinkScope.ALL, (), pairs, at))
            rest -= pairs
    while rest:
        counts = Counter((link, name) for link, *names in rest for name in names)
        (link, name), times = min(counts.items(), key=lambda item: (-item[1], item[0]))
        if times == 1:
            outages += [Outage(ends[0], LinkScope.PAIR, ends[1:], {ends}, at) for ends in sorted(rest)]
            break
        of_node = {ends for ends in rest if ends[0] == link and name in ends[1:]}
        outages.append(Outage(link, LinkScope.NODE, (name,), of_node, at))
        rest -= of_node
    return sorted(outages, key=lambda outage: (outage.link, outage.name))


def link_findings(views: Sequence[NodeView], inside: Collection[str]) -> Iterator[Finding]:
    """Findings for links that are down (`link-down`), and for configured links that daemons lack (`link-missing`).

    Between two members a link that is down costs redundancy. To another node it may be why that node is missing.
    `inside`: the members of the ring. Links to a node without a running corosync are left out: that node has a finding
    of its own.
    """
    yield from _missing(views)
    gone = {view.name for view in views if view.name not in inside and (not view.running or view.hung)}
    says: dict[LinkEnds, dict[str, bool]] = {}
    for view in answering_views(views):
        for link in view.links:
            only_repeats_members = link.down_count is None and link.peer not in view.members
            if link.enabled and not only_repeats_members and gone.isdisjoint((view.name, link.peer)):
                says.setdefault(view.ends(link), {})[view.name] = link.connected
    for outage in link_outages([ends for ends, each in says.items() if not all(each.values())], says):
        ends = [says[pair] for pair in outage.pairs]
        down = sorted({name for each in ends for name, is_up in each.items() if not is_up})
        up = [name for each in ends for name, is_up in each.items() if is_up] if len(ends) == 1 else []
        nodes = {name for _, *names in outage.pairs for name in names}
        yield Finding(
            Severity.WARNING if nodes <= {*inside} else Severity.ERROR,
            LINK_DOWN,
            f"L{outage.name[1:]} is down{f', but {up[0]} says it is up' if up else ''}.",
            node=outage.node or (down[0] if len(down) == 1 else None),
            place=outage.name,
            evidence=tuple(Evidence(f"{outage.name} disconnected", name, "corosync-cfgtool -s") for name in down),
        )


def _missing(views: Sequence[NodeView]) -> Iterator[Finding]:
    """A finding for each link that daemons were told to have and do not."""
    nodes: dict[int, dict[str, None]] = {}
    for view in answering_views(views):
        for link in view.links:
            if not link.enabled:
                nodes.setdefault(link.link, {})[view.name] = None
    for number, names in sorted(nodes.items()):
        yield Finding(
            Severity.WARNING,
            LINK_MISSING,
            f"Link {number} of corosync.conf does not exist in the running corosync of {joined([*names])}.",
            node=next(iter(names)) if len(names) == 1 else None,
            place=f"link {number}",
            why="knet refused it when corosync started or read its configuration; the log of that moment says why. The "
            "ring has no redundancy by this link.",
            evidence=tuple(Evidence(f"no link {number}", name, "corosync-cfgtool -s") for name in names),
        )


_LOOK = 0.3  # seconds: knet checks its links five times a second, and the news of one node may come later
_ALL_ENDS = 1.0  # seconds, at least, until all ends of a link have noticed one fault
_NEW_RING = 12.0  # seconds: `RingTimers.new_ring` with the defaults of corosync 3
_PING = 0.75  # seconds: the default ping interval of corosync 3


@dataclass(frozen=True, slots=True)
class RingTimers:
    """How long corosync itself takes to notice and to settle, in seconds."""

    new_ring: float = 0.0
    """From a node's silence until the others go on without it, at most: token and consensus, with half as much and 2 s
    to spare."""
    all_ends: float = 0.0
    """From the first end of a link that notices its loss until the last one does: knet's ping interval."""
    ssh: float = 0.0
    """Until a node is connected again, if only its ssh connection was lost."""


def ring_timers(views: Iterable[NodeView]) -> RingTimers:
    """Returns the timers that the nodes report, the longest of each; the defaults of corosync 3 where none does."""
    formed = []
    pings = []
    for view in views:
        token = _timer(view, "token")
        consensus = _timer(view, "consensus")
        if token and consensus:
            formed.append(2 + 1.5 * (token + consensus))
        if interval := _timer(view, "interface.0.knet_ping_interval"):
            pings.append(interval)
    all_ends = max(_ALL_ENDS, _LOOK + max(pings, default=_PING))
    return RingTimers(max(formed, default=_NEW_RING), all_ends, ssh=3.0)


def _timer(view: NodeView, name: str) -> float:
    """Return a running totem timer of the node in seconds, 0 if it is unknown."""
    return (tools.parse_int(view.settings.get(f"runtime.config.totem.{name}")) or 0) / 1000


_FLAPPING = 30.0  # seconds: a link that is down again within this time flaps
_STEADY = 10.0  # seconds without a change after which a link has stopped flapping


@dataclass(slots=True)
class LinkTracker:
    """Tells of a lost link once all its ends have had the time to notice.

    If no other link connects two nodes, the ring itself is about to change. Then only the change of the ring is told.
    """

    _down: dict[LinkEnds, float] = field(default_factory=dict)
    """Links that are down and were not told yet -> when the first end noticed."""
    _outages: list[Outage] = field(default_factory=list)
    _proved: set[LinkEnds] = field(default_factory=set)
    """Links that have been up since their nodes joined. The other links may still be on their way up."""
    _is_first: bool = True
    due: float = inf
    """When the next link in `_down` has to be told."""

    def update(
        self, views: tuple[NodeView, ...], members: Collection[str], at: float, timers: RingTimers
    ) -> list[RingEvent]:
        """Returns the links between members of the ring that went down, came up, or do both all the time."""
        links = {ends: up for ends, up in link_states(views).items() if ends[1] in members and ends[2] in members}
        down = {ends for ends, up in links.items() if not up}
        self._proved = (self._proved & links.keys()) | (links.keys() - down)
        self._outages = [outage for outage in self._outages if outage.pairs <= links.keys()]
        for outage in self._outages:  # further ends of the same link notice the loss later
            if outage.up_since is None or outage.flaps:
                outage.pairs |= {ends for ends in down if ends[0] == outage.link and outage.node in ends[1:]}
                down -= outage.pairs
        events = [event for outage in [*self._outages] for event in self._follow(outage, links, at)]
        self._down = {ends: self._down.get(ends, at) for ends in down}
        times = {ends: since + self._patience(ends, links, timers) for ends, since in self._down.items()}
        due = {ends[0] for ends, time in times.items() if time <= at}
        events += self._tell_outages({ends for ends in self._down if ends[0] in due}, links, at)
        self._down = {ends: since for ends, since in self._down.items() if ends[0] not in due}
        self.due = min((times[ends] for ends in self._down), default=inf)
        self._is_first = self._is_first and not links
        return events

    def _tell_outages(self, down: Collection[LinkEnds], links: Mapping[LinkEnds, bool], at: float) -> list[RingEvent]:
        """Returns an event for each outage of these links, and remembers the outage."""
        events: list[RingEvent] = []
        for outage in link_outages(down, links, at)[:MAX_LISTED]:
            before = next((other for other in self._outages if other.fields == outage.fields), None)
            if before is not None:
                before.flaps = True
                before.since = at
                before.up_since = None
                events.append(RingEvent(at, EventKind.LINK_FLAPPING, Severity.WARNING, outage.node, outage.fields))
                continue
            self._outages.append(outage)
            if not self._is_first:
                fields = replace(outage.fields, peers=outage.peers)
                events.append(RingEvent(at, EventKind.LINK_DOWN, Severity.WARNING, outage.node, fields))
        return events

    def _patience(self, ends: LinkEnds, links: Mapping[LinkEnds, bool], timers: RingTimers) -> float:
        """Seconds from the loss of a link until it is told.

        If no other link connects the nodes, or if this one was never up since they joined, the ring may change first.
        """
        if self._is_first:
            return 0.0
        others = any(up and each[1:] == ends[1:] for each, up in links.items())
        return timers.all_ends if others and ends in self._proved else timers.new_ring

    def _follow(self, outage: Outage, links: Mapping[LinkEnds, bool], at: float) -> list[RingEvent]:
        """Returns what to tell of an outage that was told: the link is up, is down for good, or is steady again."""
        is_down = not all(links[ends] for ends in outage.pairs)
        if outage.up_since is None and not is_down:
            outage.up_since = at
            if not outage.flaps:
                fields = replace(outage.fields, seconds=at - outage.since)
                return [RingEvent(at, EventKind.LINK_UP, Severity.INFO, outage.node, fields)]
        elif outage.up_since is None and outage.flaps and at - outage.since > _FLAPPING:
            outage.flaps = False
            fields = replace(outage.fields, cause=EventCause.FLAPPING)
            return [RingEvent(at, EventKind.LINK_DOWN, Severity.WARNING, outage.node, fields)]
        elif outage.up_since is not None and outage.flaps and is_down:
            outage.since = at
            outage.up_since = None
        elif outage.up_since is not None and at - outage.up_since > (_STEADY if outage.flaps else _FLAPPING):
            self._outages.remove(outage)
            if outage.flaps:
                return [RingEvent(at, EventKind.LINK_STABLE, Severity.INFO, outage.node, outage.fields)]
        return []


_STEP = 15.0  # seconds between two checks of the figures: nodes tell their figures more often
_LASTING = 30.0  # seconds for which a figure must be unusual, or usual again: a moment of load is no news
_REMEMBERED = 240  # checks from which the usual value is taken: those of an hour
_LEARNT = 20  # checks before any value can be unusual
_ALL_NODES: LinkEnds = (-1, "", "")
"""Stands in place of a link for a figure of the whole ring."""


@dataclass(slots=True)
class _Band:
    """The usual range of a figure, for each link, and which links are outside of it."""

    high: EventKind
    """The event for a link that leaves the range."""
    normal: EventKind
    """The event for a link that returns to the range."""
    times: int
    """A value is outside if it is more than so many times the usual value …"""
    margin: int
    """… and greater by at least this much."""
    _seen: dict[LinkEnds, deque[int]] = field(default_factory=dict)
    _since: dict[LinkEnds, float] = field(default_factory=dict)
    """Since when a link has been outside without being told, or back in the range without being told."""
    _told: dict[LinkEnds, EventFields] = field(default_factory=dict)
    """Links that were reported as outside -> the group of links in that event."""

    def update(self, figures: Mapping[LinkEnds, int], at: float) -> list[RingEvent]:
        """Returns an event for links that left the range, one for all links with a common node, and for those back."""
        reported = list(dict.fromkeys(self._told.values()))
        left: dict[LinkEnds, tuple[int, int]] = {}  # the value and the usual value
        self._seen = {ends: seen for ends, seen in self._seen.items() if ends in figures}
        self._told = {ends: group for ends, group in self._told.items() if ends in figures}
        for ends, figure in figures.items():
            seen = self._seen.setdefault(ends, deque(maxlen=_REMEMBERED))
            usual = int(statistics.median(seen)) if len(seen) >= _LEARNT else figure
            is_outside = figure > self.times * usual and figure >= usual + self.margin
            if not is_outside:
                seen.append(figure)
            since = min(at, self._since.get(ends, at))  # the clock may have been set back
            self._since[ends] = since
            if is_outside == (ends in self._told):
                del self._since[ends]
            elif at - since >= _LASTING:
                del self._since[ends]
                if is_outside:
                    left[ends] = figure, usual
                else:
                    del self._told[ends]
        events = []
        for group, links in _groups(left, figures):
            if group not in reported:
                value, usual = left[min(links)]
                fields = replace(group, value=value, usual=usual)
                events.append(RingEvent(at, self.high, Severity.WARNING, fields=fields))
            self._told.update(dict.fromkeys(links, group))
        still_outside = set(self._told.values())
        events += [RingEvent(at, self.normal, fields=group) for group in reported if group not in still_outside]
        return events[:MAX_LISTED]


def _groups(
    links: Collection[LinkEnds], all_links: Collection[LinkEnds]
) -> list[tuple[EventFields, Collection[LinkEnds]]]:
    """Return the links grouped by what they have in common, each group with the fields that identify it."""
    if _ALL_NODES in links:
        return [(EventFields(), links)]
    return [(outage.fields, outage.pairs) for outage in link_outages(links, all_links)]


class FigureTracker:
    """Tells of figures that stay unusual for a while."""

    def __init__(self) -> None:
        self._latency = _Band(EventKind.LATENCY_HIGH, EventKind.LATENCY_NORMAL, times=5, margin=10_000)
        self._loss = _Band(EventKind.PACKET_LOSS_HIGH, EventKind.PACKET_LOSS_NORMAL, times=1, margin=10)
        self._storm = _Band(EventKind.RETRANSMITS_HIGH, EventKind.RETRANSMITS_NORMAL, times=5, margin=10)
        self._resent: dict[str, int] = {}
        self._looked_at = 0.0

    def update(self, views: tuple[NodeView, ...], members: Collection[str], at: float) -> list[RingEvent]:
        """Returns what became unusual between members of the ring, or usual again."""
        passed = at - self._looked_at
        if 0 <= passed < _STEP:
            return []
        self._looked_at = at
        latencies: dict[LinkEnds, int] = {}
        losses: dict[LinkEnds, int] = {}
        more = 0
        for view in answering_views(views):
            for link in view.links if view.name in members else ():
                if link.connected and link.peer in members:
                    ends = view.ends(link)
                    latencies[ends] = max(latencies.get(ends, 0), link.latency or 0)
                    losses[ends] = max(losses.get(ends, 0), link.loss or 0)
            resent = view.retransmits or 0
            more += max(0, resent - self._resent.get(view.name, resent))
            self._resent[view.name] = resent
        return [
            *self._latency.update(latencies, at),
            *self._loss.update(losses, at),
            *self._storm.update({_ALL_NODES: int(more / passed)}, at),
        ]
