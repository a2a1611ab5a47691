"""Notices that monitoring was suspended, as when the operator's laptop sleeps. Pure."""

from math import inf
from typing import Final

from corotui.past.periods import Period

LONGEST_PAUSE: Final = 3.0
"""Seconds without a cluster state, beyond two polling intervals, after which monitoring counts as interrupted."""
LATE_REPORT: Final = 3.0
"""Seconds in which a node answers, once monitoring has resumed or has learned that the node has changed."""
_CATCHING_UP = 10.0  # seconds in which the nodes' queued reports arrive, and lost connections are opened again
_LONGEST_STALL = 30.0  # seconds
_BUSY_SHARE = 0.03  # of the time; at a load of 30 on two processors, a process that never waits gets twice as much
_LEAST_WORK = 0.1  # seconds of processor time


def longest_pause(interval: float) -> float:
    """Return how many seconds may pass without a cluster state, if the polling interval is `interval` seconds."""
    return LONGEST_PAUSE + 2 * interval


class Suspensions:
    """Follows the times of the cluster states."""

    def __init__(self, interval: float) -> None:
        self._longest_pause = longest_pause(interval)
        self._seen_at: float | None = None
        self._resumed_at = -inf
        self._suspended_at: float | None = None

    def note(self, now: float) -> None:
        if self._seen_at is not None and abs(now - self._seen_at) > self._longest_pause:
            self._resumed_at = now
            self._suspended_at = self._suspended_at or self._seen_at
        self._seen_at = now

    def is_catching_up(self, at: float) -> bool:
        """True if a change that is seen at this time may have happened at any time during a suspension."""
        return 0 <= at - self._resumed_at < _CATCHING_UP

    def take_missed(self, now: float) -> Period | None:
        """Return the period of a suspension, once, when monitoring has caught up."""
        if self._suspended_at is None or self.is_catching_up(now):
            return None
        missed = Period(self._suspended_at, self._resumed_at)
        self._suspended_at = None
        return missed


class Gaps:
    """Finds the gaps in monitoring, in which this machine was suspended or could not reach a node.

    On an overloaded machine, an automatic diagnosis can delay the cluster states for as long. That is not a gap: the
    connections stay open, and each report arrives. The processor time shows that this process kept running.
    """

    def __init__(self, longest: float) -> None:
        self._longest = longest
        self._reached_at = -inf
        self._worked = 0.0
        self._was_offline = False

    def ends_with(self, *, is_reachable: bool, now: float, worked: float) -> bool:
        """Note a cluster state, and return True if it is the first after a gap. `worked` is the processor time."""
        if not is_reachable:
            self._was_offline = True
            return False
        pause = now - self._reached_at
        kept_running = pause <= _LONGEST_STALL and worked - self._worked >= max(_LEAST_WORK, _BUSY_SHARE * pause)
        is_gap = pause > self._longest and (self._was_offline or not kept_running)
        self._reached_at = now
        self._worked = worked
        self._was_offline = False
        return is_gap


class LateReports:
    """The time after a gap in monitoring in which the nodes still report what has happened in the gap."""

    def __init__(self) -> None:
        self.until = -inf
        self._resumed_at = -inf

    def begin(self, now: float) -> None:
        self._resumed_at = now
        self.until = now + LATE_REPORT

    def extend(self, now: float) -> None:
        """Note that a node has announced a change, but has not reported it yet."""
        if now < self.until:
            self.until = min(now + LATE_REPORT, self._resumed_at + _CATCHING_UP)
