"""The events about the ring in the journal of one node, and the period that they cover."""

from collections.abc import Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.logs.model import LogEvent


@dataclass(frozen=True, slots=True)
class NodeLog:
    """The events in one node's journal between `since` and `until`. Reports store the fields by name."""

    node: str
    since: float
    until: float
    events: tuple[LogEvent, ...] = ()
    booted_at: float | None = None
    ahead: float = 0.0
    suppressed: tuple[float, ...] = ()
    """When journald reported that it had dropped lines of corosync before."""
    older_ring: str = ""
    """The ID of the last membership before the period. It is read only if the period has none."""
    is_silent: bool = False
    """True if the journal has no membership at all, although it reaches back to the start of corosync."""
    reset_after: float | None = None
    """The time of the last line of the previous boot, if that boot ended without a shutdown."""
    daemon_events: tuple[LogEvent, ...] = ()
    """The stops and crashes of corosync and Pacemaker, and corotui's changes."""

    def continued(self, newer: NodeLog) -> NodeLog:
        """Return both logs as one. A journal in memory has lost its lines after a reboot."""
        is_joined = newer.since <= self.until or newer.has_booted(self)
        return replace(
            newer,
            since=min(self.since, newer.since) if is_joined else newer.since,
            events=_joined(self.events, newer.events),
            daemon_events=_joined(self.daemon_events, newer.daemon_events),
            suppressed=tuple(dict.fromkeys((*self.suppressed, *newer.suppressed))),
            reset_after=newer.reset_after or self.reset_after,
        )

    def after(self, oldest: float) -> NodeLog:
        """Return the log without its older lines."""
        events = tuple(event for event in self.events if event.at >= oldest)
        suppressed = tuple(at for at in self.suppressed if at >= oldest)
        of_daemons = tuple(event for event in self.daemon_events if event.at >= oldest)
        since = max(self.since, oldest)
        return replace(self, since=since, events=events, suppressed=suppressed, daemon_events=of_daemons)

    def has_booted(self, earlier: NodeLog) -> bool:
        return self.booted_at is not None and self.booted_at > earlier.until


def _joined(older: Sequence[LogEvent], newer: Sequence[LogEvent]) -> tuple[LogEvent, ...]:
    first = newer[0].line.at if newer else float("inf")
    return (*(event for event in older if event.line.at < first), *newer)
