"""Link state: which links are down, what they have in common, and how links change. No I/O.

One fault can take down a link between many nodes. It is reported as one finding and one event.
"""

import statistics
from collections import Counter, deque
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import field, replace
from math import inf

from corotui.classes import dataclass
from corotui.cluster.basis import REPORTED
from corotui.cluster.finding import MEMBER_MISSING, NODE_UNREACHABLE, Evidence, Finding, Severity
from corotui.cluster.limits import MAX_LISTED, joined
from corotui.cluster.text import parse_int
from corotui.monitor.events.kinds import EventCause, EventFields, EventKind, LinkScope
from corotui.monitor.model import NodeView, Ring, RingEvent, responding_views
from corotui.past.ring.model import LinkEnds

LINK_DOWN = "link-down"
"""Finding code for links that are down."""
LINK_MISSING = "link-missing"
"""Finding code for a link that is in corosync.conf but not in the running daemons."""


@dataclass(slots=True)
class Outage:
    """A link that is down between some nodes because of a single fault."""

    link: int
    scope: LinkScope
    nodes: tuple[str, ...]
    """The single node or the pair of nodes that the outage affects; empty if it affects all nodes."""
    pairs: set[LinkEnds]
    since: float
    flaps: bool = False
    up_since: float | None = None
    """The time at which the link came back up; None while it is down."""

    @property
    def node(self) -> str | None:
        """The one node that all lost connections have in common, or None if they have no node in common."""
        return self.nodes[0] if self.scope is LinkScope.NODE else None

    @property
    def ends(self) -> str:
        """A phrase for the affected connections: "to node3", "node1-node2" or "between all nodes"."""
        if self.scope is LinkScope.ALL:
            return "between all nodes"
        return f"to {self.node}" if self.node else "-".join(self.nodes)

    @property
    def name(self) -> str:
        """A label such as "link 1 to node3", which is used as the `place` of a finding."""
        return f"link {self.link} {self.ends}"

    @property
    def fields(self) -> EventFields:
        """The fields that identify the link in an event."""
        return EventFields(link=self.link, scope=self.scope, nodes=self.nodes)

    @property
    def peers(self) -> tuple[str, ...]:
        """The peers that lost their connection to the affected node; empty if no single node is affected."""
        if self.node is None:
            return ()
        return tuple(sorted({name for ends in self.pairs for name in ends[1:]} - {self.node}))


def link_states(views: tuple[NodeView, ...]) -> dict[LinkEnds, bool]:
    """Return the state of each link between two nodes. A link is up only if every responding end reports it as up."""
    pairs: dict[LinkEnds, bool] = {}
    for view in responding_views(views):
        for link in view.links:
            pairs[view.ends(link)] = pairs.get(view.ends(link), True) and link.connected
    return pairs


def link_outages(down: Collection[LinkEnds], links: Collection[LinkEnds], at: float = 0.0) -> list[Outage]:
    """Group the links that are down by scope: all nodes, one node, or a single pair of nodes."""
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
    """Yield findings for links that are down (`link-down`) or missing from the running daemons (`link-missing`).

    `inside` lists the current members. A failed link between two members only reduces redundancy, but a failed link to
    a non-member may be why that node is missing. Links to a node without a running corosync are ignored, because that
    node has its own finding.
    """
    yield from _missing(views)
    gone = {view.name for view in views if view.name not in inside and (not view.running or view.hung)}
    reported: dict[LinkEnds, dict[str, bool]] = {}
    for view in responding_views(views):
        for link in view.links:
            only_repeats_members = link.down_count is None and link.peer not in view.members
            if link.enabled and not only_repeats_members and gone.isdisjoint((view.name, link.peer)):
                reported.setdefault(view.ends(link), {})[view.name] = link.connected
    for outage in link_outages([ends for ends, states in reported.items() if not all(states.values())], reported):
        ends = [reported[pair] for pair in outage.pairs]
        down = sorted({name for states in ends for name, is_up in states.items() if not is_up})
        up = [name for states in ends for name, is_up in states.items() if is_up] if len(ends) == 1 else []
        nodes = {name for _, *names in outage.pairs for name in names}
        disagreement = f", but {up[0]} reports it as up" if up else ""
        yield Finding(
            Severity.WARNING if nodes <= {*inside} else Severity.ERROR,
            LINK_DOWN,
            f"Link {outage.link} {outage.ends} is down{disagreement}.",
            node=outage.node or (down[0] if len(down) == 1 else None),
            place=outage.name,
            evidence=tuple(Evidence(f"{outage.name} disconnected", name, "corosync-cfgtool -s") for name in down),
            links=(outage.link,),
            basis=REPORTED,
        )


def silent_members(ring: Ring) -> list[str]:
    """Return the members to which all knet links are down. corosync has not given them up yet."""
    is_heard: dict[str, bool] = {}
    for view in responding_views(ring.nodes):
        members = frozenset(view.members)
        for link in view.links:
            if link.peer in members:
                is_heard[link.peer] = is_heard.get(link.peer, False) or link.connected
    silent = [name for name in ring.members if is_heard.get(name) is False]
    return silent if len(silent) < len(ring.members) else []


def is_losing_a_member(ring: Ring) -> bool:
    """True if a member answers neither over its links nor over SSH. Advice about it would be outdated in seconds."""
    return not set(silent_members(ring)).isdisjoint(ring.unreachable)


def without_links_of_absent_nodes(findings: Sequence[Finding]) -> list[Finding]:
    """Return the findings without the failed links of a node that is not a member, which say nothing more."""
    absent = {finding.node for finding in findings if finding.code in (MEMBER_MISSING, NODE_UNREACHABLE)}
    kept = []
    for finding in findings:
        is_to_absent_node = finding.code == LINK_DOWN and finding.severity is Severity.ERROR and finding.node in absent
        if not is_to_absent_node:
            kept.append(finding)
    return kept


def _missing(views: Sequence[NodeView]) -> Iterator[Finding]:
    """Yield a finding for each configured link that the running daemons do not have."""
    nodes: dict[int, dict[str, None]] = {}
    for view in responding_views(views):
        for link in view.links:
            if not link.enabled:
                nodes.setdefault(link.link, {})[view.name] = None
    for number, names in sorted(nodes.items()):
        yield Finding(
            Severity.WARNING,
            LINK_MISSING,
            f"Link {number} is in corosync.conf but is missing from the running corosync on {joined([*names])}.",
            node=next(iter(names)) if len(names) == 1 else None,
            place=f"link {number}",
            why=(
                "The link provides no redundancy. Usually, knet has rejected it at a start or a reload, and the "
                "corosync log from that time shows the reason."
            ),
            evidence=tuple(Evidence(f"no link {number}", name, "corosync-cfgtool -s") for name in names),
            basis=REPORTED,
        )


_CHECK_DELAY = 0.3  # seconds; knet checks its links five times a second, and a node's report may be delayed
_ALL_ENDS = 1.0  # minimum seconds to wait for all ends of a link to detect a fault
_NEW_RING = 12.0  # seconds: `RingTimers.new_ring` with the defaults of corosync 3
_PING = 0.75  # seconds: the default ping interval of corosync 3


@dataclass(frozen=True, slots=True)
class RingTimers:
    """How long corosync takes to detect a fault and to recover, in seconds."""

    new_ring: float = 0.0
    """The maximum time from a node failure to the new membership: 1.5 times (token + consensus), plus 2 s."""
    all_ends: float = 0.0
    """The maximum time between the first and the last node detecting a lost link. This is knet's ping interval."""
    ssh: float = 0.0
    """The time to reconnect to a node if only its SSH connection was lost."""


def ring_timers(views: Iterable[NodeView]) -> RingTimers:
    """Return the highest value that any node reports for each timer, or the corosync 3 default."""
    formed = []
    pings = []
    for view in views:
        token = running_timer(view, "token")
        consensus = running_timer(view, "consensus")
        if token and consensus:
            formed.append(2 + 1.5 * (token + consensus))
        if interval := running_timer(view, "interface.0.knet_ping_interval"):
            pings.append(interval)
    all_ends = max(_ALL_ENDS, _CHECK_DELAY + max(pings, default=_PING))
    return RingTimers(max(formed, default=_NEW_RING), all_ends, ssh=3.0)


def running_timer(view: NodeView, name: str) -> float:
    """Return the value in seconds of a totem timer in the node's running configuration, or 0 if it is unknown."""
    return (parse_int(view.settings.get(f"runtime.config.totem.{name}")) or 0) / 1000


_FLAPPING = 30.0  # seconds; a link that goes down again within this time is flapping
_STABLE_AFTER = 10.0  # seconds without a change after which a link has stopped flapping


@dataclass(slots=True)
class LinkTracker:
    """Reports a lost link after all its ends have had time to detect the loss.

    If no other link connects the two nodes, the membership is about to change, and only that change is reported.
    """

    _down: dict[LinkEnds, float] = field(default_factory=dict)
    """Links that are down but not yet reported, each with the time at which a node first detected the failure."""
    _outages: list[Outage] = field(default_factory=list)
    _seen_up: set[LinkEnds] = field(default_factory=set)
    """Links that have been up since their nodes joined. Other links may still be coming up."""
    _is_first: bool = True
    due: float = inf
    """The time at which the next link in `_down` must be reported."""

    def update(
        self,
        views: tuple[NodeView, ...],
        members: Collection[str],
        at: float,
        timers: RingTimers,
        failing: Collection[int | None] = (),
    ) -> list[RingEvent]:
        """Return events for links between members that went down, came up or are flapping.

        `failing` has the links that keep failing according to the record. They are not called stable.
        """
        links = {ends: up for ends, up in link_states(views).items() if ends[1] in members and ends[2] in members}
        down = {ends for ends, up in links.items() if not up}
        self._seen_up = (self._seen_up & links.keys()) | (links.keys() - down)
        self._outages = [outage for outage in self._outages if outage.pairs <= links.keys()]
        for outage in self._outages:  # other ends of the same link detect the loss later
            if outage.up_since is None or outage.flaps:
                outage.pairs |= {ends for ends in down if ends[0] == outage.link and outage.node in ends[1:]}
                down -= outage.pairs
        events = []
        for outage in [*self._outages]:
            events += self._follow(outage, links, at, keeps_failing=outage.link in failing or None in failing)
        self._down = {ends: self._down.get(ends, at) for ends in down}
        times = {ends: since + self._report_delay(ends, links, timers) for ends, since in self._down.items()}
        due = {ends[0] for ends, time in times.items() if time <= at}
        events += self._report_outages({ends for ends in self._down if ends[0] in due}, links, at)
        self._down = {ends: since for ends, since in self._down.items() if ends[0] not in due}
        self.due = min((times[ends] for ends in self._down), default=inf)
        self._is_first = self._is_first and not links
        return events

    def _report_outages(self, down: Collection[LinkEnds], links: Mapping[LinkEnds, bool], at: float) -> list[RingEvent]:
        """Return an event for each outage of these links, and remember the outage."""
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

    def _report_delay(self, ends: LinkEnds, links: Mapping[LinkEnds, bool], timers: RingTimers) -> float:
        """Return the seconds to wait before reporting a lost link.

        The wait is longer if no other link connects the nodes, or if this link has not been up since they joined,
        because the membership may change first.
        """
        if self._is_first:
            return 0.0
        others = any(up and other[1:] == ends[1:] for other, up in links.items())
        return timers.all_ends if others and ends in self._seen_up else timers.new_ring

    def _follow(
        self, outage: Outage, links: Mapping[LinkEnds, bool], at: float, *, keeps_failing: bool
    ) -> list[RingEvent]:
        """Return follow-up events for a link outage: the link is up again, is still down, or has stopped flapping."""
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
        elif outage.flaps and keeps_failing:
            return []
        elif outage.up_since is not None and at - outage.up_since > (_STABLE_AFTER if outage.flaps else _FLAPPING):
            self._outages.remove(outage)
            if outage.flaps:
                return [RingEvent(at, EventKind.LINK_STABLE, Severity.INFO, outage.node, outage.fields)]
        return []


_CHECK_INTERVAL = 15.0  # seconds between two checks of the metrics; nodes report them more often
_MIN_DURATION = 30.0  # seconds for which a metric must stay high or normal, so that short load peaks are ignored
_BASELINE_SAMPLES = 240  # samples from which the baseline is computed (one hour)
_MIN_SAMPLES = 20  # samples needed before a value can count as high
_ALL_NODES: LinkEnds = (-1, "", "")
"""A placeholder link for a metric of the whole cluster."""


@dataclass(slots=True)
class _Baseline:
    """Tracks the normal range of a metric for each link, and which links are outside that range."""

    high: EventKind
    """The kind of event to emit when a link's metric leaves the normal range."""
    normal: EventKind
    """The kind of event to emit when a link's metric returns to the normal range."""
    times: int
    """The factor by which an abnormal value exceeds the baseline. The difference must also exceed `margin`."""
    margin: int
    """The minimum absolute difference from the baseline for a value to count as abnormal."""
    _seen: dict[LinkEnds, deque[int]] = field(default_factory=dict)
    _since: dict[LinkEnds, float] = field(default_factory=dict)
    """The time at which each link's metric left or re-entered the normal range, for changes not yet reported."""
    _reported: dict[LinkEnds, EventFields] = field(default_factory=dict)
    """For each link that was reported as abnormal, the event fields that identify its group of links."""

    def update(self, values: Mapping[LinkEnds, int], at: float) -> list[RingEvent]:
        """Return events for links whose metric left or re-entered the normal range, grouped by common node."""
        reported = list(dict.fromkeys(self._reported.values()))
        left: dict[LinkEnds, tuple[int, int]] = {}  # the value and the usual value
        self._seen = {ends: seen for ends, seen in self._seen.items() if ends in values}
        self._reported = {ends: group for ends, group in self._reported.items() if ends in values}
        for ends, current in values.items():
            seen = self._seen.setdefault(ends, deque(maxlen=_BASELINE_SAMPLES))
            usual = int(statistics.median(seen)) if len(seen) >= _MIN_SAMPLES else current
            is_outside = current > self.times * usual and current >= usual + self.margin
            if not is_outside:
                seen.append(current)
            since = min(at, self._since.get(ends, at))  # the clock may have been set back
            self._since[ends] = since
            if is_outside == (ends in self._reported):
                del self._since[ends]
            elif at - since >= _MIN_DURATION:
                del self._since[ends]
                if is_outside:
                    left[ends] = current, usual
                else:
                    del self._reported[ends]
        events = []
        for group, links in _groups(left, values):
            if group not in reported:
                value, usual = left[min(links)]
                fields = replace(group, value=value, usual=usual)
                events.append(RingEvent(at, self.high, Severity.WARNING, fields=fields))
            self._reported.update(dict.fromkeys(links, group))
        still_outside = set(self._reported.values())
        events += [RingEvent(at, self.normal, fields=group) for group in reported if group not in still_outside]
        return events[:MAX_LISTED]


def _groups(
    links: Collection[LinkEnds], all_links: Collection[LinkEnds]
) -> list[tuple[EventFields, Collection[LinkEnds]]]:
    """Group links by the nodes that they have in common, and return each group with its identifying event fields."""
    if _ALL_NODES in links:
        return [(EventFields(), links)]
    return [(outage.fields, outage.pairs) for outage in link_outages(links, all_links)]


class MetricTracker:
    """Reports sustained increases in latency, packet loss and retransmits."""

    def __init__(self) -> None:
        self._latency = _Baseline(EventKind.LATENCY_HIGH, EventKind.LATENCY_NORMAL, times=5, margin=10_000)
        self._loss = _Baseline(EventKind.PACKET_LOSS_HIGH, EventKind.PACKET_LOSS_NORMAL, times=1, margin=10)
        self._retransmit_rate = _Baseline(EventKind.RETRANSMITS_HIGH, EventKind.RETRANSMITS_NORMAL, times=5, margin=10)
        self._retransmits: dict[str, int] = {}
        self._checked_at = 0.0

    def update(self, views: tuple[NodeView, ...], members: Collection[str], at: float) -> list[RingEvent]:
        """Return events for latency, packet loss or retransmits between members that rose or returned to normal."""
        elapsed = at - self._checked_at
        if 0 <= elapsed < _CHECK_INTERVAL:
            return []
        self._checked_at = at
        latencies: dict[LinkEnds, int] = {}
        losses: dict[LinkEnds, int] = {}
        new_retransmits = 0
        for view in responding_views(views):
            for link in view.links if view.name in members else ():
                if link.connected and link.peer in members:
                    ends = view.ends(link)
                    latencies[ends] = max(latencies.get(ends, 0), link.latency or 0)
                    losses[ends] = max(losses.get(ends, 0), link.loss or 0)
            retransmits = view.retransmits or 0
            new_retransmits += max(0, retransmits - self._retransmits.get(view.name, retransmits))
            self._retransmits[view.name] = retransmits
        return [
            *self._latency.update(latencies, at),
            *self._loss.update(losses, at),
            *self._retransmit_rate.update({_ALL_NODES: int(new_retransmits / elapsed)}, at),
        ]
