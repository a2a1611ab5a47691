"""Decides whether something that has happened repeatedly is still going on. Pure.

All views use this rule for all loops: of a resource, a daemon or a link.
"""

from collections.abc import Sequence
from itertools import pairwise

GRACE = 10.0
"""Seconds by which a repetition may be late."""


def expected_within(times: Sequence[float]) -> float:
    """Return the seconds after the last of these times within which the next repetition is expected."""
    pause = max((later - earlier for earlier, later in pairwise(times[-3:])), default=0.0)
    return 1.5 * pause + GRACE


def overdue_in(times: Sequence[float], now: float) -> float:
    """Return the seconds that are left for the next repetition. They are negative once it is overdue."""
    return times[-1] + expected_within(times) - now


def is_overdue(times: Sequence[float], now: float) -> bool:
    """True if something that happened at these times should have happened again by now."""
    return overdue_in(times, now) < 0


def has_rhythm(times: Sequence[float]) -> bool:
    """True if the last three pauses between these times are about equal."""
    pauses = [later - earlier for earlier, later in pairwise(times[-4:])]
    return len(pauses) == 3 and max(pauses) <= 1.25 * min(pauses) + 2
