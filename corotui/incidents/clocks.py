"""Measure clock skew from the logs. All members log a new membership within milliseconds of each other."""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Mapping
from statistics import median, median_low

from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent

_MIN_SKEW = 0.5  # seconds; a busy node can log a membership that much later
_NEIGHBORS = 3  # the number of memberships whose median gives the offset at a time


class ClockOffsets:
    """The offset of each node's clock from that of a reference node, over time."""

    def __init__(self, events: Iterable[LogEvent]) -> None:
        rings = _shared_rings(events)
        self._samples: dict[str, list[tuple[float, float]]] = defaultdict(list)  # the node's time, and its offset
        reference = _reference(rings)
        for ring in rings:
            if reference not in ring:
                continue
            for node, event in ring.items():
                offset = event.at - ring[reference].at
                noise = _MIN_SKEW + max(event.line.resolution, ring[reference].line.resolution)
                self._samples[node].append((event.at, offset if abs(offset) > noise else 0.0))
        for node, samples in list(self._samples.items()):
            samples.sort()
            if not any(offset for _, offset in samples):
                del self._samples[node]

    def at(self, node: str, time: float) -> float:
        """Return the seconds by which the node's clock was ahead when it showed `time`."""
        samples = self._samples.get(node)
        if not samples:
            return 0.0
        index = bisect_left(samples, (time,))
        nearby = samples[max(0, index - _NEIGHBORS) : index + _NEIGHBORS]
        nearest = sorted(nearby, key=lambda sample: abs(sample[0] - time))[:_NEIGHBORS]
        return median_low(offset for _, offset in nearest)

    def typical(self) -> dict[str, float]:
        """Return the median offset of each node whose clock was usually wrong."""
        offsets = {node: median_low(offset for _, offset in samples) for node, samples in self._samples.items()}
        return {node: offset for node, offset in offsets.items() if offset}


def _shared_rings(events: Iterable[LogEvent]) -> list[dict[str, LogEvent]]:
    """Return the memberships that several nodes logged. A ring ID that a node logged twice is ambiguous."""
    by_ring: dict[str, list[LogEvent]] = defaultdict(list)
    for event in events:
        if event.kind is LogKind.MEMBERSHIP:
            by_ring[event.ring].append(event)
    rings = [({event.node: event for event in logged}, len(logged)) for logged in by_ring.values()]
    return [ring for ring, count in rings if len(ring) == count > 1]


def _reference(rings: Iterable[Mapping[str, LogEvent]]) -> str:
    """Return the node that most often agrees with the median of all clocks."""
    agreements: dict[str, int] = defaultdict(int)
    for ring in rings:
        middle = median(event.at for event in ring.values())
        for node, event in ring.items():
            agreements[node] += abs(event.at - middle) <= _MIN_SKEW + event.line.resolution
    return max(sorted(agreements), key=agreements.__getitem__, default="")
