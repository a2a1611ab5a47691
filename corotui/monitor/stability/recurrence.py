"""Decides whether something that has happened repeatedly is still going on. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

GRACE = 10.0
"""Seconds by which a repetition may be late."""


def is_overdue(times: Sequence[float], now: float) -> bool:
    """True if something that happened at these times, at least twice, should have happened again by now."""
    pause = max(later - earlier for earlier, later in pairwise(times[-3:]))
    return now - times[-1] > 1.5 * pause + GRACE
