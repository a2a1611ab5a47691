"""The events of one incident, before its trigger is known."""

from dataclasses import field

from corotui.classes import dataclass
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.episodes.daemons import ended_daemon, is_subdaemon
from corotui.past.episodes.signals import Signal
from corotui.past.index import EventIndex, Reboot

_NOTICED = 1.0  # seconds in which the DC learns of a signal


@dataclass
class Episode:
    """The events that belong to one incident."""

    signals: list[tuple[Signal, LogEvent]] = field(default_factory=list)
    nodes: set[str] = field(default_factory=set)
    """The nodes that any signal is about, including the healthy ones that a cut-off node saw leave."""
    affected: set[str] = field(default_factory=set)
    """The nodes that have failed, stopped or lost quorum themselves."""
    reboots: list[Reboot] = field(default_factory=list)
    rejoins: list[LogEvent] = field(default_factory=list)
    failed_on: dict[str, set[str]] = field(default_factory=dict)
    """The nodes on which each resource has failed."""
    ends: dict[tuple[str, str], LogEvent] = field(default_factory=dict)
    """For each node and daemon, the latest line about its stop or crash."""
    is_local: bool = True
    """True if only resources and Pacemaker's subdaemons have failed, which leaves the membership as it is."""
    _by_signal: dict[Signal, list[LogEvent]] = field(default_factory=dict)

    def add(self, signal: Signal, event: LogEvent) -> None:
        self.signals.append((signal, event))
        self._by_signal.setdefault(signal, []).append(event)
        daemon = ended_daemon(event)
        if daemon:
            self.ends[event.node, daemon] = event
        if signal is Signal.RESOURCE:
            self.failed_on.setdefault(event.resource, set()).add(event.target)
        elif not is_subdaemon(daemon):
            self.is_local = False

    def of(self, *signals: Signal) -> list[LogEvent]:
        """Return the events of the given signals, oldest first. The caller must not change the list."""
        if len(signals) == 1:
            return self._by_signal.get(signals[0], [])
        return [event for signal, event in self.signals if signal in signals]

    def has_only(self, signal: Signal) -> bool:
        return self._by_signal.keys() == {signal}

    def settled_at(self, index: EventIndex, last: float) -> float:
        """Return when Pacemaker had finished its reaction to the signals up to `last`, or infinity."""
        settled = index.settled_at(last)
        # The transition in progress may have expected the last signal, as it does the departure of a stopped node.
        idle = next(index.following(LogKind.CLUSTER_IDLE, last + _NOTICED), None)
        if idle is not None and index.has(LogKind.TRANSITION, self.first, last, ""):
            settled = min(settled, idle.at)
        return settled

    @property
    def is_empty(self) -> bool:
        """True if no node, daemon or resource failed or stopped."""
        return not self.signals and not self.reboots

    @property
    def is_respawn(self) -> bool:
        """True if a subdaemon of Pacemaker has ended first, and its node has stayed in the cluster."""
        return self.is_local and bool(self.signals) and self.signals[0][0] is Signal.CRASH

    @property
    def begins_with_stop(self) -> bool:
        return bool(self.signals) and self.signals[0][0] is Signal.STOP

    @property
    def last_token(self) -> float | None:
        """When the token last arrived before it was lost, if corosync logged its timeout."""
        return next((event.at - event.seconds for event in self.of(Signal.LOSS) if event.seconds), None)

    @property
    def first(self) -> float:
        return self.signals[0][1].at if self.signals else self.reboots[0].at

    @property
    def last(self) -> float:
        return self.signals[-1][1].at if self.signals else self.reboots[-1].at
