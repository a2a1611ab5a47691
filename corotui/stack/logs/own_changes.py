"""Decides from the lines of corotui's lock whether one of its changes was in progress on a node. Pure."""

from collections.abc import Iterable

from corotui.stack.logs.model import LogEvent

_LONGEST_CHANGE = 3600.0  # seconds; a change by corotui that was killed logs no end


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
