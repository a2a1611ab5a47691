"""Finds corosync or Pacemaker that keeps being restarted, from systemd's lines alone. Pure.

The cluster looks healthy between two rounds. An operator may restart a daemon a few times, so stops count only if
their times show a machine. The doctor also reads which job precedes them, and so can find a loop earlier.
"""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import Final

from corotui.cluster.finding import PACEMAKER_RESTARTS, RESTARTS
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.logs.own_changes import change_in_progress
from corotui.past.ring.recurrence import has_rhythm, is_overdue

DAEMON_KINDS: Final = (LogKind.UNIT_STOPPING, LogKind.UNIT_DIED, LogKind.COROTUI_CHANGE)
LOOP_CODES: Final[Mapping[str, str]] = {RESTARTS: "corosync", PACEMAKER_RESTARTS: "Pacemaker"}
"""The daemon of each finding with which the doctor reports such a loop."""
_LONGEST_PAUSE = 1000.0  # seconds between two rounds; a job may run every quarter of an hour
_SHORT_PAUSE = 60.0  # seconds within which a second crash is a loop
_EXACT = 1.0  # seconds by which the pauses of a timer differ
_CRON_DELAY = 3.0  # seconds after the full minute in which cron's command reaches systemd


def looping_daemon(events: Sequence[LogEvent], booted_at: float | None, now: float) -> str:
    """Return the name of the daemon that keeps ending on a node, or "". `events` are of `DAEMON_KINDS`."""
    events = [event for event in events if event.at >= (booted_at or 0.0)]
    for daemon in LOOP_CODES.values():
        if _is_crash_loop(_series(events, daemon, LogKind.UNIT_DIED, now)):
            return daemon
    corosync = _series(events, "corosync", LogKind.UNIT_STOPPING, now)
    if _is_stop_loop(corosync):
        return "corosync"
    pacemaker = _series(events, "Pacemaker", LogKind.UNIT_STOPPING, now)
    if not _is_stop_loop(pacemaker):
        return ""
    # systemd stops corosync only after Pacemaker has stopped its resources, so the rhythm shows in Pacemaker's stops.
    return "corosync" if corosync and corosync[-1].at >= pacemaker[-2].at else "Pacemaker"


def _series(events: Sequence[LogEvent], daemon: str, kind: LogKind, now: float) -> list[LogEvent]:
    """Return a daemon's last ends of one kind, unless the next one is overdue."""
    changes = [event for event in events if event.kind is LogKind.COROTUI_CHANGE]
    series: list[LogEvent] = []
    for event in reversed(events):
        # Before version 251, systemd logs the description of a unit, which also begins with the daemon's name.
        if event.kind is not kind or not event.unit.lower().startswith(daemon.lower()):
            continue
        if event.detail.startswith("code=exited"):  # mostly a failed start, which the state shows
            break
        if _is_during_change(event, changes):  # an operator has approved it, and it may have been the repair
            break
        if series and series[0].at - event.at > _LONGEST_PAUSE:
            break
        series.insert(0, event)
    if len(series) < 2 or is_overdue([event.at for event in series], now):
        return []
    return series


def _is_during_change(event: LogEvent, changes: Sequence[LogEvent]) -> bool:
    earlier = [change for change in changes if change.at <= event.at]
    return change_in_progress(event.at, earlier[-1] if earlier else None, changes[len(earlier) :]) is not None


def _is_crash_loop(ends: Sequence[LogEvent]) -> bool:
    """Crashes that are minutes apart may have nothing in common."""
    times = [event.at for event in ends]
    return bool(times) and (times[-1] - times[-2] <= _SHORT_PAUSE or has_rhythm(times))


def _is_stop_loop(ends: Sequence[LogEvent]) -> bool:
    if not ends:
        return False
    times = [event.at for event in ends]
    pauses = [later - earlier for earlier, later in pairwise(times[-3:])]
    is_timer = len(pauses) == 2 and abs(pauses[0] - pauses[1]) <= _EXACT
    is_cron = pauses[-1] > _CRON_DELAY and all(event.line.at % 60 < _CRON_DELAY for event in ends[-2:])
    return is_timer or is_cron or has_rhythm(times)
