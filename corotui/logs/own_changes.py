"""Decides from corotui's lines in a node's journal whether a change was in progress, and what it did there. Pure.

A change locks all nodes, but acts on few. So the lock's lines only name the operator, and each stop has its own.
"""

from collections.abc import Iterable

from corotui.logs.model import LogEvent

_LONGEST_CHANGE = 3600.0  # seconds; a change by corotui that was killed logs no end
STEP_DELAY = 20.0
"""The seconds from the line of a step until the daemon's first line about it, on an overloaded node."""


def change_in_progress(at: float, previous: LogEvent | None, following: Iterable[LogEvent]) -> LogEvent | None:
    """Return the line that began the change that was in progress at a time, or None.

    `previous` is the lock's last line before that time, and `following` has its later lines.
    """
    if previous is not None and previous.action == "begin" and at - previous.at <= _LONGEST_CHANGE:
        return previous
    # The lock logs in the background, so its line can follow the first step.
    for event in following:
        if event.action == "begin" and event.at - at <= 1 + event.line.resolution:
            return event
    return None


def is_own_stop(at: float, change: LogEvent, steps: Iterable[LogEvent]) -> bool:
    """True if the change that was in progress has stopped a daemon at a time. `steps` are the lines of that node."""
    if not change.detail:
        return True  # up to 0.6.0, a change logged no steps, so the lock is all that its logs show
    return any(-1 - step.line.resolution <= at - step.at <= STEP_DELAY for step in steps)
