"""Keeps the message below the pane from contradicting the cluster state above it. Pure."""

from corotui.cluster.phrasing import format_clock
from corotui.monitor.health import HealthProblem
from corotui.monitor.model import Ring
lazy from corotui.monitor.verdict.decide import cluster_verdict

READING_TIME = 10.0
"""Seconds for which a message stays in any case. The monitor may still be reporting the action that it is about."""
DATED_AFTER = 30.0  # seconds


class Notice:
    """A message that gets its time when it is old, and disappears when the cluster has a new problem."""

    def __init__(self, text: str, ring: Ring | None, now: float) -> None:
        self._text = text
        self._shown_at = now
        self._ring = ring
        self._problems = _problems_of(ring)
        self._is_overtaken = False

    def current_text(self, ring: Ring | None, now: float) -> str:
        """Return what to show beside this cluster state, or "". Call this for every state."""
        if ring is not self._ring:
            problems = _problems_of(ring)
            if self._ring is not None and not problems <= self._problems:
                self._is_overtaken = True
            self._ring = ring
            self._problems = problems
        age = now - self._shown_at
        if self._is_overtaken and age >= READING_TIME:
            return ""
        if self._is_overtaken or age >= DATED_AFTER:
            return f"At {format_clock(self._shown_at)}: {self._text}"
        return self._text


def _problems_of(ring: Ring | None) -> frozenset[HealthProblem]:
    return frozenset(() if ring is None else cluster_verdict(ring).problems)
