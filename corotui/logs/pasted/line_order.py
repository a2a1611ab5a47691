"""Recognize a log that has the newest line first, as `journalctl --reverse` and most log servers print it."""

from collections.abc import Iterable
from itertools import islice

from corotui.logs.formats import ParsedLine

_MAX_COMPARED = 2000
_MAX_STEP = 3600
"""A longer step back in time can also be the start of another log, or New Year."""


def is_newest_first(lines: Iterable[ParsedLine]) -> bool:
    """True if the time of each host mostly goes back from line to line."""
    previous: dict[str, float] = {}
    steps = []
    for line in islice(lines, _MAX_COMPARED):
        at = line.stamp.wall(2000)
        steps.append(at - previous.get(line.host, at))
        previous[line.host] = at
    back = [step for step in steps if step < 0]
    forward = sum(step > 0 for step in steps)
    if len(back) == 1:
        return not forward and 1 <= -back[0] < _MAX_STEP
    return len(back) > 2 * forward
