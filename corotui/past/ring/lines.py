"""The log events of all nodes on one clock, with what is known about the ring's configuration. Pure."""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field
from math import inf
from operator import attrgetter
from typing import Final

from corotui.classes import dataclass
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.ring.model import TokenTimers
from corotui.past.tolerances import USUAL_TIMEOUT
lazy from corotui.past.ring.model import LinkEnds

EXPLAINING_KINDS: Final = (
    *(LogKind.FENCE_REQUESTED, LogKind.FENCE_DEVICE_RESULT, LogKind.FENCE_RESULT),
    LogKind.UNIT_DIED,
)
"""These lines of Pacemaker and systemd can explain a loss, but do not show that corosync was running."""
_NEAR = 90.0  # seconds around a loss for which its timeout is assumed
_AT = attrgetter("at")


@dataclass(frozen=True, slots=True)
class RingSetup:
    """What the running daemons report."""

    names: Mapping[int, str]
    timers: TokenTimers = field(default_factory=TokenTimers)
    links: frozenset[int] = frozenset({0})
    down: "frozenset[LinkEnds]" = frozenset()
    """The paths that are down now."""


class RingLines:
    """Finds events by kind, time and node."""

    def __init__(self, events: Iterable[LogEvent], setup: RingSetup) -> None:
        self.setup = setup
        self._timeouts: dict[float, float] = {}
        self._events: dict[tuple[LogKind | None, str], list[LogEvent]] = defaultdict(list)
        self._paths: dict[tuple[str, LinkEnds], list[LogEvent]] = defaultdict(list)
        for event in sorted(events, key=_AT):
            if event.kind in (LogKind.LINK_DOWN, LogKind.LINK_UP):
                self._paths[event.node, self.path(event)].append(event)
            self._events[event.kind, ""].append(event)
            self._events[event.kind, event.node].append(event)
            if event.kind not in EXPLAINING_KINDS:
                self._events[None, event.node].append(event)
        self._times = {key: list(map(_AT, events)) for key, events in self._events.items()}

    def find(self, kind: LogKind | None, since: float = -inf, until: float = inf, node: str = "") -> Sequence[LogEvent]:
        """Return the events of a kind, oldest first. With a node, the kind None selects its events about the ring."""
        times = self._times.get((kind, node))
        return self._events[kind, node][bisect_left(times, since) : bisect_right(times, until)] if times else []

    def known_timeout(self, at: float) -> float | None:
        """Return the token timeout at a time, or None if it was not logged then and may have been changed since."""
        logged = [event for event in self.find(LogKind.TOKEN_LOST, at - _NEAR, at + _NEAR) if event.seconds]
        if logged:
            return min(logged, key=lambda event: abs(event.at - at)).seconds
        if self.find(LogKind.CONFIG_RELOAD, at) or self.find(LogKind.COROSYNC_STOPPING, at):
            return None
        return self.setup.timers.timeout

    def timeout(self, at: float) -> float:
        """Return the most likely token timeout at a time."""
        if at not in self._timeouts:
            self._timeouts[at] = self.known_timeout(at) or self.setup.timers.timeout or USUAL_TIMEOUT
        return self._timeouts[at]

    def before(self, kind: LogKind, event: LogEvent) -> LogEvent | None:
        """Return the last event of a kind that the same node had logged."""
        events = self._events.get((kind, event.node), [])
        position = bisect_left(events, event.at, key=_AT)
        return events[position - 1] if position else None

    def after(self, kind: LogKind, event: LogEvent) -> LogEvent | None:
        """Return the next event of a kind that the same node logged."""
        events = self._events.get((kind, event.node), [])
        position = bisect_right(events, event.at, key=_AT)
        return events[position] if position < len(events) else None

    def first(self, node: str, since: float) -> LogEvent | None:
        """Return a node's first event from a time on."""
        events = self._events.get((None, node), [])
        position = bisect_left(self._times.get((None, node), ()), since)
        return events[position] if position < len(events) else None

    def changes(self, node: str, path: LinkEnds) -> Sequence[LogEvent]:
        """Return the lines in which a node logged that a path went down or came up."""
        return self._paths.get((node, path), [])

    def recovery(self, failure: LogEvent) -> LogEvent | None:
        """Return the line in which the same node logged that a failed path was up again."""
        changes = self.changes(failure.node, self.path(failure))
        for position in range(bisect_left(changes, failure.at, key=_AT), len(changes)):
            if changes[position].kind is LogKind.LINK_UP:
                return changes[position]
        return None

    def has_rejoined(self, membership: LogEvent, node: str) -> bool:
        """True if another node has logged that `node` joined. A starting node also logs that about itself."""
        return membership.node != node and node in map(self.name, membership.joined)

    def has_met(self, membership: LogEvent, node: str, witness: str) -> bool:
        """True if `node` itself has logged that it is with the witness of its departure again.

        The witness's own line about that may be missing, as after journald's rate limit.
        """
        # A node that returns from a pause logs that all others have left and joined, also if it is still alone.
        return membership.node == node and witness in map(self.name, set(membership.joined) - set(membership.left))

    def name(self, node_id: int) -> str:
        return self.setup.names.get(node_id, str(node_id))

    def path(self, event: LogEvent) -> LinkEnds:
        """Return the path that a link's event is about. A ring of corosync 2 fails as a whole, so it has no ends."""
        if event.node_id is None:
            return (event.link or 0, "", "")
        first, second = sorted((event.node, self.name(event.node_id)))
        return (event.link or 0, first, second)
