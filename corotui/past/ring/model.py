"""The types of the ring's stability. Times are Unix seconds by this machine's clock. The values appear in JSON."""

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import field, replace
from enum import StrEnum
from math import inf
from typing import Final

from corotui.classes import dataclass
from corotui.cluster.extent import Extent, lasting
from corotui.cluster.json_form import TRANSIENT
from corotui.cluster.short_names import short_name
from corotui.past.periods import Period, united
from corotui.past.ring.recurrence import is_overdue
from corotui.past.tolerances import LONGEST_FENCING
from corotui.patterns import regex

RECENT: Final = 3600.0
"""The seconds for which a disturbance counts for the state of the cluster."""
WEEK: Final = 7 * 86400.0
MANY_FAILURES: Final = 3
"""The number of failures in an hour that shows a recurring fault."""
_LOOP = 60.0  # seconds within which that many departures of one node are a loop
LONG_WAIT: Final = 0.5
"""The share of the token timeout from which a wait needs attention."""


class DisturbanceKind(StrEnum):
    """What happened to the ring."""

    TOKEN_LOST = "token-lost"  # noqa: S105 - totem's token, not a secret
    TOKEN_LATE = "token-late"  # noqa: S105 - likewise
    PAUSE = "pause"
    LINK_FAILURE = "link-failure"
    RETRANSMITS = "retransmits"
    ABSENCE = "absence"
    """A node was not a member."""
    QUORUM_LOST = "quorum-lost"
    """No node is known to have had quorum."""
    REFORMING = "reforming"
    """Memberships followed each other without a token loss."""
    ALL_DOWN = "all-down"
    """corosync started again after it had been down on all nodes, as after a power cut. No log shows since when."""


_SEVERE = (DisturbanceKind.TOKEN_LOST, DisturbanceKind.QUORUM_LOST, DisturbanceKind.REFORMING, DisturbanceKind.ALL_DOWN)
_WAITS = (DisturbanceKind.TOKEN_LOST, DisturbanceKind.TOKEN_LATE)


class DisturbanceCause(StrEnum):
    """What the logs show about the cause."""

    PAUSE = "pause"
    NETWORK = "network"
    PAUSE_OR_NETWORK = "pause-or-network"
    NO_RESPONSE = "no-response"
    """The node went silent without a leave message. `explained_by` has the reason, if that is known."""


class KnownCause(StrEnum):
    """A known event that has caused a disturbance, which therefore says nothing about the ring's reliability."""

    FENCING = "fencing"
    """The fencing of the node came first. It may have been requested by Pacemaker or by an operator."""
    CRASH = "crash"
    """systemd has logged that corosync crashed or was killed."""
    SETTING = "setting"
    """While the link was down, the doctor found a setting that breaks it, such as a firewall rule."""


@dataclass(frozen=True, slots=True)
class Disturbance:
    """One event of the ring, however many nodes have logged it."""

    kind: DisturbanceKind
    """What happened."""
    at: float
    """When corosync noticed it, or when a pause began."""
    seconds: float | None = None
    """How long it lasted, or how long the ring waited for the token. Null if the logs show no end."""
    nodes: tuple[str, ...] = ()
    """The node behind it, or the nodes between which it happened. Empty if that is unknown, or if all are affected.

    For a loss of quorum, the nodes that have logged it, unless they are most of the cluster.
    """
    link: int | None = None
    """The link that failed, unless all of several links failed together."""
    cause: DisturbanceCause | None = None
    """The cause of a lost or late token, or of a link failure."""
    is_planned: bool = False
    """Whether a failover test, a requested fencing, a reload or an orderly stop explains it."""
    timeout: float | None = None
    """For a lost or late token, the token timeout at that time. Null if it is unknown."""
    explained_by: KnownCause | None = None
    """The fencing, crash of corosync or diagnosed setting that has caused it. It is then not a sign of instability."""

    @property
    def is_explained(self) -> bool:
        """True if it was planned, or if a known event has caused it."""
        return self.is_planned or self.explained_by is not None

    @property
    def extent(self) -> Extent:
        """When an absence or the failure of a link lasted, and its nodes."""
        return lasting(self.at, inf if self.seconds is None else self.at + self.seconds, self.nodes)

    def has_led_to(self, absence: Disturbance) -> bool:
        """True if this is the token loss after which a node was absent."""
        return 0 <= absence.at - self.at <= (self.seconds or 0.0)

    @property
    def node(self) -> str | None:
        """The one node behind it, if that is known."""
        return self.nodes[0] if len(self.nodes) == 1 else None


def outlasts_pause(running_at: float, recovered_at: float, timeout: float) -> bool:
    """True if a node stayed cut off for longer than it would have after a pause, which corosync may not log.

    After a pause, knet needs half a token timeout for the two pongs that bring a link back.
    """
    return recovered_at - running_at > timeout


class IntervalKind(StrEnum):
    """What was the case during an interval."""

    MEMBERSHIP = "membership"
    """The nodes were in one ring. Members whose log was not read are missing."""
    NO_QUORUM = "no-quorum"
    """corosync ran on the node without quorum."""
    PATH_DOWN = "path-down"
    """corosync ran on both nodes, and each had the link to the other down."""


@dataclass(frozen=True, slots=True)
class Interval:
    """A fact about a span of time. It blames no node; a `Disturbance` has the suspects."""

    kind: IntervalKind
    nodes: tuple[str, ...]
    since: float
    """The first time at which it is known to have been so."""
    until: float
    """The last time at which it is known to have been so."""
    link: int | None = None
    ring: int | None = None
    """The sequence number of a membership's ring ID. Two partitions can have the same one."""
    has_onset: bool = True
    """False if it may have begun earlier."""
    has_ended: bool = True
    """False if it lasts, or if the evidence has ended first."""

    @property
    def seconds(self) -> float:
        return self.until - self.since


@dataclass(frozen=True, slots=True)
class TokenTimers:
    """The timers that the daemons run with, in seconds. Each is null if corosync does not report it."""

    timeout: float | None = None
    """The time without the token after which corosync forms a new membership."""
    resolution: float | None = None
    """The shortest wait for the token that corosync logs. Null if it logs none."""
    tolerated_pause: float | None = None
    """The longest interruption of a node that cannot cost the token."""


@dataclass(frozen=True, slots=True)
class NodeLoad:
    """What a monitored node reports with a heartbeat. The shares are in percent, and None if the kernel lacks them."""

    wait: float | None = None
    """The longest wait for the token that corosync sampled, in seconds."""
    steal: int | None = None
    cpu: int | None = None
    """The share of the last 10 s in which a task waited for a CPU. Likewise for the next two."""
    memory: int | None = None
    io: int | None = None


@dataclass(frozen=True, slots=True)
class RingReading:
    """The highest values since the previous reading."""

    at: float
    wait: float | None = None
    """In seconds."""
    latency: int | None = None
    """knet's average round-trip time on the slowest path, in microseconds."""
    loads: Mapping[str, NodeLoad] = frozendict()


@dataclass(frozen=True, slots=True)
class ServiceTransition:
    """A service has entered a state, or has moved."""

    at: float
    service: str
    state: str
    """A value of `ServiceState`, or "" if the service no longer exists."""
    place: str = ""
    """The node of its primary or its only instance."""


@dataclass(frozen=True, slots=True)
class ResourceOutage:
    """A time in which, according to the logs, no node ran a resource or its primary. It may have begun earlier."""

    resource: str
    since: float
    until: float


@dataclass(frozen=True, slots=True)
class RingPast:
    """What is known about a period. All sequences are in the order of time."""

    disturbances: tuple[Disturbance, ...] = ()
    observed: Mapping[str, tuple[Period, ...]] = frozendict()
    """For each node, when corosync ran there and its log would have shown a disturbance."""
    readings: tuple[RingReading, ...] = ()
    services: tuple[ServiceTransition, ...] = ()
    watched: tuple[Period, ...] = ()
    """When the cluster was monitored before. `readings` show the same for the running monitor."""
    timeout: float | None = None
    """The last known token timeout, in seconds."""
    intervals: tuple[Interval, ...] = ()
    outages: tuple[ResourceOutage, ...] = ()
    restarts: "Mapping[str, tuple[Restart, ...]]" = field(default=frozendict(), compare=False)
    """For each node, the times in which corosync was down. The history does not keep them."""

    @property
    def ring_observed(self) -> tuple[Period, ...]:
        """When any node would have logged a token loss."""
        return united(period for periods in self.observed.values() for period in periods)


@dataclass(frozen=True, slots=True)
class FlappingLink:
    """Repeated failures of one link, with a common end."""

    link: int | None
    """Null if all links failed together."""
    nodes: tuple[str, ...]
    """The node or the pair that all failures have in common. Empty if the link failed between all nodes."""
    count: int
    """The number of failures."""
    is_ongoing: bool
    """Whether it is still failing and recovering at its earlier pace."""
    failures: tuple[Disturbance, ...] = field(default=(), repr=False, metadata=TRANSIENT)


@dataclass(frozen=True, slots=True)
class Stability:
    """The disturbances of the last hour."""

    until: float
    """The end of that hour, in Unix seconds."""
    disturbances: tuple[Disturbance, ...] = ()
    """Oldest first."""
    observed: tuple[Period, ...] = ()
    """The parts of the hour for which a node's log was read. Nothing is known about the others."""
    timers: TokenTimers = field(default_factory=TokenTimers)
    """The timeout, and the resolution of the waits."""
    unread: tuple[str, ...] = ()
    """The nodes whose log was not read."""
    flapping: tuple[FlappingLink, ...] = ()
    """The links that have failed repeatedly, the most frequent first."""
    acknowledged: int = field(default=0, kw_only=True)
    """The number of the hour's disturbances that are left out, because the operator has acknowledged them."""
    past: RingPast = field(default_factory=RingPast, compare=False, repr=False, metadata=TRANSIENT)
    """All that was read or watched, which may be more than the hour."""
    booted_at: Mapping[str, float] = field(default=frozendict(), compare=False, metadata=TRANSIENT)
    clocks_ahead: Mapping[str, float] = field(default=frozendict(), compare=False, metadata=TRANSIENT)
    """The seconds by which each node's clock is ahead of this machine's."""
    logs_links: bool = field(default=True, metadata=TRANSIENT)
    """False if no node logs the failures of its links."""
    restart_loops: Mapping[str, str] = field(default=frozendict(), metadata=TRANSIENT)
    """For each node on which corosync or Pacemaker keeps ending, the name of that daemon."""
    fenced_at: Mapping[str, tuple[float, ...]] = field(default=frozendict(), metadata=TRANSIENT)
    """When the nodes have logged a successful fencing, by the short name of its target."""

    def unplanned(self, *kinds: DisturbanceKind) -> list[Disturbance]:
        """Return the disturbances of these kinds that were not planned."""
        return [item for item in self.disturbances if item.kind in kinds and not item.is_planned]

    def unexplained(self, *kinds: DisturbanceKind) -> list[Disturbance]:
        """Return the disturbances of these kinds that were not planned, and that no known event has caused."""
        return [item for item in self.unplanned(*kinds) if not item.is_explained]

    def departures(self, explanation: KnownCause) -> list[Disturbance]:
        """Return one disturbance for each unplanned fencing or crash. A node that is back in time is never absent."""
        found = self.unplanned(DisturbanceKind.ABSENCE, DisturbanceKind.TOKEN_LOST)
        absences = [item for item in found if item.kind is DisturbanceKind.ABSENCE]
        departures = []
        for item in found:
            is_repeated = item.kind is DisturbanceKind.TOKEN_LOST and any(map(item.has_led_to, absences))
            if item.explained_by is explanation and not is_repeated:
                departures.append(item)
        return departures

    @property
    def fencings(self) -> list[Disturbance]:
        """One disturbance for each unplanned fencing. Unlike `departures`, it includes those that a loss has caused."""
        kinds = (DisturbanceKind.ABSENCE, DisturbanceKind.TOKEN_LOST)
        losses = [item for item in self.disturbances if item.kind in kinds and item.node]
        after_loss = {}
        for node, times in self.fenced_at.items():
            own = [item for item in losses if short_name(item.node or "") == node]
            for at in times:
                earlier = [item for item in own if 0 <= at - item.at <= LONGEST_FENCING]
                if earlier and not earlier[-1].is_explained:  # otherwise it is planned, or counted as its cause
                    after_loss[earlier[-1]] = replace(earlier[-1], at=at, explained_by=KnownCause.FENCING)
        return [*self.departures(KnownCause.FENCING), *after_loss.values()]

    @property
    def last_departure(self) -> Disturbance | None:
        """The last unplanned fencing or crash."""
        found = [*self.departures(KnownCause.CRASH), *self.fencings]
        return max(found, key=lambda item: item.at, default=None)

    @property
    def is_departure_last(self) -> bool:
        """True if no other sign of instability is newer than the last fencing or crash."""
        departure = self.last_departure
        if departure is None:
            return False
        signs = [*self.unexplained(*_SEVERE), *(item for link in self.flapping for item in link.failures)]
        return all(item.at <= departure.at for item in signs)

    def departure_times(self, node: str) -> list[float]:
        """Return when a node left, for any reason. A daemon that is back within the timeout costs only the token."""
        absences = [item for item in self.disturbances if item.kind is DisturbanceKind.ABSENCE and item.node == node]
        times = [absence.at for absence in absences]
        for loss in self.unplanned(DisturbanceKind.TOKEN_LOST):
            has_died = loss.node == node and loss.cause is DisturbanceCause.NO_RESPONSE
            if has_died and not any(map(loss.has_led_to, absences)):
                times.append(loss.at)
        return sorted(times)

    @property
    def leaving(self) -> list[str]:
        """The nodes that keep leaving and rejoining within a minute, even in an orderly way."""
        recent = [item for item in self.disturbances if item.at >= self.until - 2 * _LOOP]
        nodes = []
        for node in sorted({item.node for item in recent if item.node}):
            times = self.departure_times(node)[-MANY_FAILURES:]
            if len(times) == MANY_FAILURES and times[-1] - times[0] < _LOOP and not is_overdue(times, self.until):
                nodes.append(node)
        return nodes

    @property
    def crashing(self) -> dict[str, int]:
        """The number of crashes of each node on which corosync keeps crashing."""
        counts = Counter(node for item in self.departures(KnownCause.CRASH) for node in item.nodes)
        return {node: count for node, count in counts.most_common() if count >= MANY_FAILURES}

    @property
    def losses(self) -> list[Disturbance]:
        """The unexplained token losses."""
        return self.unexplained(DisturbanceKind.TOKEN_LOST)

    @property
    def is_unstable(self) -> bool:
        """True if the hour had an unexplained loss of the token or of quorum, or something that kept failing."""
        return bool(self.unexplained(*_SEVERE) or self.flapping or self.crashing or self.leaving)

    @property
    def longest_wait(self) -> Disturbance | None:
        """The lost or late token for which the ring waited longest. No timeout is long enough for an explained one."""
        return _longest(self.unexplained(*_WAITS))

    def seconds_of(self, wait: Disturbance) -> float | None:
        """Return the length of a wait. One without a logged end has reached the timeout."""
        return wait.seconds or wait.timeout or self.timers.timeout

    @property
    def longest_wait_seconds(self) -> float | None:
        """The longest unplanned wait. If none was logged, the longest sampled wait, which was up to 1.5 s longer."""
        wait = _longest(self.unplanned(*_WAITS))
        if wait is not None:
            return self.seconds_of(wait)
        recent = (reading.wait for reading in self.past.readings if reading.at >= self.until - RECENT)
        return max((seconds for seconds in recent if seconds is not None), default=None)


def _longest(waits: Iterable[Disturbance]) -> Disturbance | None:
    return max(waits, key=lambda item: (item.kind is DisturbanceKind.TOKEN_LOST, item.seconds or 0.0), default=None)


LinkEnds = tuple[int, str, str]
"""A link number and the names of the link's two nodes, in alphabetical order."""


def ring_sequence(ring_id: str) -> int | None:
    """Return the sequence number of a ring ID, which grows with each membership; None for an unknown form.

    The forms are "1.1a" (3.x, hexadecimal), "1/26" (2.x), "10.0.0.1:26" (in the log of 2.x) and "26" (1.4).
    """
    if match := RING_ID.fullmatch(ring_id):
        return int(match[1], 16)
    match = re.fullmatch(r"(?:[0-9A-Fa-f.:]{1,45}[/:])?(\d{1,20})", ring_id, re.ASCII)
    return int(match[1]) if match else None


RING_ID = regex(r"[0-9a-f]{1,8}\.([0-9a-f]{1,16})")
"""The ring ID format of 3.x: a node ID and a sequence number, both hexadecimal."""


@dataclass(frozen=True, slots=True)
class Restart:
    """A time in which corosync was down on a node, at least at its end."""

    seen_at: float
    """The last sign of the previous run."""
    at: float
    """When corosync started again. Infinite if it has not."""
    is_after_failure: bool
    """True if the previous run has not logged a stop."""
