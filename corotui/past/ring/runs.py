"""Decides for which periods a node's log is complete. A silent log is not a calm ring. Pure."""

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import replace
from math import inf
from operator import attrgetter

from corotui.classes import dataclass
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.periods import Period
from corotui.past.ring.lines import RingLines
from corotui.past.ring.model import Restart, ring_sequence
from corotui.past.ring.node_log import NodeLog

_JOURNAL_DELAY = 1.0  # seconds until a line of corosync can be read


@dataclass(frozen=True, slots=True)
class SampledDaemon:
    """What a query has shown of a node's corosync. A calm daemon logs nothing, so only this shows that it runs."""

    at: float
    is_running: bool
    ring: int | None
    """The sequence number of its ring ID."""
    lacks_quorum: bool


@dataclass(frozen=True, slots=True)
class ObservedRun:
    """A period in which corosync ran on a node without a restart, and of which no line is missing."""

    since: float
    until: float
    events: Sequence[LogEvent]
    is_current: bool = False
    """True if it lasts, so that the node's view is its last state."""

    @property
    def period(self) -> Period:
        return Period(self.since, self.until)


def observed_runs(lines: RingLines, daemon: SampledDaemon, log: NodeLog) -> list[ObservedRun]:
    """Return the runs, oldest first. Before a crash or missing lines, a run ends with its last line."""
    events = lines.find(None, log.since, node=log.node)
    resumptions = {bisect_left(events, at, key=attrgetter("at")): at for at in log.suppressed}
    runs = []
    began: float | None = log.since
    own: list[LogEvent] = []
    for position, event in enumerate((*events, None)):
        is_start = event is not None and event.kind is LogKind.COROSYNC_STARTED
        if began is not None and (is_start or position in resumptions):
            runs.append(_until_last_line(began, own))
            began = resumptions.get(position)
            own = []
        if event is None:
            break
        if is_start:
            began = event.at
        if began is not None:
            own.append(event)
        if began is not None and event.kind is LogKind.COROSYNC_STOPPING:
            runs.append(_until_last_line(began, own))
            began = None
            own = []
    if began is not None:
        last = _until_last_line(began, own)
        is_current = daemon.is_running and not _lacks_membership(daemon, log, own)
        runs.append(replace(last, until=log.until, is_current=True) if is_current else last)
    return runs


def restarts(lines: RingLines, daemon: SampledDaemon, log: NodeLog) -> list[Restart]:
    """Return the node's restarts, oldest first. A calm run logs nothing, but its machine shows a reset."""
    found = []
    pending = Restart(log.since, inf, log.reset_after is not None and log.reset_after >= log.since)
    has_stopped = False
    for event in lines.find(None, log.since, node=log.node):
        if event.kind is LogKind.COROSYNC_STARTED:
            is_reset_later = pending.seen_at == log.since and event.at < (log.reset_after or -inf)
            found.append(
                replace(pending, at=event.at, is_after_failure=pending.is_after_failure and not is_reset_later)
            )
            has_stopped = False
        if event.line.program == "corosync" and not has_stopped:
            has_stopped = event.kind is LogKind.COROSYNC_STOPPING
            pending = Restart(event.at, inf, not has_stopped)
    return found if daemon.is_running else [*found, pending]


def _until_last_line(began: float, events: Sequence[LogEvent]) -> ObservedRun:
    return ObservedRun(began, events[-1].at if events else began, events)


def _lacks_membership(daemon: SampledDaemon, log: NodeLog, events: Sequence[LogEvent]) -> bool:
    """True if corosync is in a newer ring than its log shows. Each lost token and each change of members forms one."""
    if daemon.at > log.until + _JOURNAL_DELAY:
        return False
    rings = [event.ring for event in events if event.kind is LogKind.MEMBERSHIP]
    logged = ring_sequence(rings[-1] if rings else log.older_ring)
    if logged is None or daemon.ring is None or (log.suppressed and not rings):
        return False
    return logged < daemon.ring
