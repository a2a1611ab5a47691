"""Spans of time, and their unions and differences. Pure."""

from collections.abc import Iterable

from corotui.classes import dataclass


@dataclass(frozen=True, slots=True)
class Period:
    """A span of time."""

    since: float
    """The beginning, in Unix seconds."""
    until: float
    """The end, in Unix seconds."""


def united(periods: Iterable[Period], gap: float = 0.0) -> tuple[Period, ...]:
    """Return the periods in order, with those joined that are at most `gap` seconds apart."""
    result: list[Period] = []
    for period in sorted(periods, key=lambda period: period.since):
        if result and period.since <= result[-1].until + gap:
            result[-1] = Period(result[-1].since, max(result[-1].until, period.until))
        elif period.until > period.since:
            result.append(period)
    return tuple(result)


def series_in(times: Iterable[float], gap: float) -> list[list[float]]:
    """Divide times that are in order wherever more than `gap` seconds are between two of them."""
    found: list[list[float]] = []
    for at in times:
        if not found or at - found[-1][-1] > gap:
            found.append([])
        found[-1].append(at)
    return found


def clipped(periods: Iterable[Period], since: float, until: float) -> tuple[Period, ...]:
    """Return the parts of the periods that are between two times."""
    return united(Period(max(period.since, since), min(period.until, until)) for period in periods)


def without(periods: Iterable[Period], gaps: Iterable[Period]) -> tuple[Period, ...]:
    """Return the parts of the periods that are in none of the gaps."""
    ordered = united(gaps)
    parts = []
    for period in periods:
        since = period.since
        for gap in clipped(ordered, period.since, period.until):
            parts.append(Period(since, gap.since))
            since = gap.until
        parts.append(Period(since, period.until))
    return united(parts)
