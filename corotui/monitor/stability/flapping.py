"""Judges each link over a period, so that one sample does not decide. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from corotui.monitor.stability.model import Disturbance, DisturbanceKind, FlappingLink

MANY_FAILURES: Final = 3
"""The number of failures in an hour that shows a recurring fault."""
_SHORTEST_CALM = 60.0  # seconds without a failure after which a link may have stopped flapping
_LONGEST_CALM = 600.0
_LONGEST_FAILURE = 60.0  # seconds after which a link that has not come back is simply down


def flapping_links(disturbances: Iterable[Disturbance], now: float) -> tuple[FlappingLink, ...]:
    """Return the links with repeated unplanned failures, the most frequent first. Each failure counts for one."""
    by_link: dict[int | None, list[Disturbance]] = defaultdict(list)
    for item in disturbances:
        if item.kind is DisturbanceKind.LINK_FAILURE and not item.is_planned:
            by_link[item.link].append(item)
    found = []
    for failures in by_link.values():
        found += [_flapping(series, now) for series in by_common_end(failures) if len(series) >= MANY_FAILURES]
    return tuple(sorted(found, key=lambda link: -link.count))


def by_common_end(failures: Sequence[Disturbance]) -> Iterator[list[Disturbance]]:
    """Divide the failures of one link into the series that have one explanation, the largest first."""
    while series := _largest_series(failures):
        yield series
        explained = set(series)
        failures = [item for item in failures if item not in explained]


def _largest_series(failures: Sequence[Disturbance]) -> list[Disturbance]:
    """Return the most failures that one switch port, one path or the whole link can explain."""
    ends = dict.fromkeys(item.nodes for item in failures)

    def series_of(nodes: tuple[str, ...]) -> list[Disturbance]:
        if len(nodes) == 1:  # a short failure of a port may be noticed on only one of its paths
            return [item for item in failures if nodes[0] in item.nodes]
        return [item for item in failures if item.nodes == nodes]

    return max(map(series_of, ends), key=len, default=[])


def common_ends(failures: Sequence[Disturbance]) -> tuple[str, ...] | None:
    """Return the node or the pair to which all failures belong, () for the whole link, or None if they differ.

    If only one node's log was read, that node is an end of every path. That does not make it the common cause.
    """
    if len(_largest_series(failures)) < len(failures):
        return None
    return min((item.nodes for item in failures), key=len)


def _flapping(series: Sequence[Disturbance], now: float) -> FlappingLink:
    last = series[-1]
    interval = (last.at - series[-MANY_FAILURES].at) / (MANY_FAILURES - 1)
    if last.seconds is None:
        is_ongoing = now - last.at < _LONGEST_FAILURE
    else:
        is_ongoing = now - last.at - last.seconds < min(_LONGEST_CALM, max(_SHORTEST_CALM, 2 * interval))
    return FlappingLink(last.link, common_ends(series) or (), len(series), is_ongoing, tuple(series))
