"""Measure clock skew from the logs. All members log a new membership within milliseconds of each other."""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from operator import attrgetter
from statistics import median

from corotui.classes import dataclass
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.statements import ClockOffset
from corotui.past.tolerances import CLOCK_SKEW

_MIN_SKEW = 0.5  # seconds; a busy node can log a membership that much later
_NEIGHBORS = 3  # the number of memberships whose median gives the offset at a time
_FIRST_RINGS = 0x20  # every new cluster, and every node with a package's default configuration, counts up to this


@dataclass(frozen=True, slots=True)
class _Sample:
    at: float
    """By the node's own clock."""
    offset: ClockOffset


class ClockOffsets:
    """The offset of each node's clock from that of a reference node, over time."""

    def __init__(self, events: Iterable[LogEvent], ahead: Mapping[str, float]) -> None:
        """`ahead` has the offsets from this machine's clock, if they are known."""
        rings = _shared_rings(events)
        self._samples: dict[str, list[_Sample]] = defaultdict(list)
        reference = _reference(rings, ahead)
        for ring in rings:
            if reference not in ring:
                continue
            for node, event in ring.items():
                seconds = event.at - ring[reference].at
                noise = _MIN_SKEW + max(event.line.resolution, ring[reference].line.resolution)
                offset = ClockOffset(node, seconds if abs(seconds) > noise else 0.0, evidence=(event, ring[reference]))
                self._samples[node].append(_Sample(event.at, offset))
        for node, samples in list(self._samples.items()):
            samples.sort(key=attrgetter("at"))
            if not any(sample.offset.seconds for sample in samples):
                del self._samples[node]

    def measured(self, node: str, time: float) -> ClockOffset | None:
        """Return the offset of the node's clock when it showed `time`, or None if it was correct."""
        samples = self._samples.get(node)
        if not samples:
            return None
        index = bisect_left(samples, time, key=attrgetter("at"))
        nearby = samples[max(0, index - _NEIGHBORS) : index + _NEIGHBORS]
        nearest = sorted(nearby, key=lambda sample: abs(sample.at - time))[:_NEIGHBORS]
        return _middle(nearest)

    def at(self, node: str, time: float) -> float:
        """Return the seconds by which the node's clock was ahead when it showed `time`."""
        offset = self.measured(node, time)
        return offset.seconds if offset else 0.0

    def typical(self) -> tuple[ClockOffset, ...]:
        """Return the median offset of each node whose clock was usually wrong."""
        return tuple(filter(None, map(_middle, self._samples.values())))


def _middle(samples: Iterable[_Sample]) -> ClockOffset | None:
    """Return the median, or None if it is zero. Of two in the middle, it is the smaller correction."""
    offsets = sorted((sample.offset for sample in samples), key=attrgetter("seconds"))
    candidates = (offsets[(len(offsets) - 1) // 2], offsets[len(offsets) // 2])
    middle = min(candidates, key=lambda offset: abs(offset.seconds))
    is_doubtful = len(offsets) < _NEIGHBORS and abs(middle.seconds) < CLOCK_SKEW
    return middle if middle.seconds and not is_doubtful else None


def _shared_rings(events: Iterable[LogEvent]) -> list[dict[str, LogEvent]]:
    """Return the memberships that several nodes logged.

    A ring ID alone does not identify a membership, because unrelated clusters count through the same IDs.
    """
    by_ring: dict[str, list[tuple[LogEvent, tuple[int, ...]]]] = defaultdict(list)
    for event, members in _memberships(events):
        may_be_alone = len(event.joined) == 1 and not event.left and _is_early(event.ring)
        if len(members) > 1 or not (members or may_be_alone):
            by_ring[event.ring].append((event, members))
    rings = []
    for logged in by_ring.values():
        ring = {event.node: event for event, _ in logged}
        lists = {members for _, members in logged if members}
        if len(ring) == len(logged) > 1 and len(lists) <= 1:
            rings.append(ring)
    return rings


def _memberships(events: Iterable[LogEvent]) -> Iterator[tuple[LogEvent, tuple[int, ...]]]:
    """Yield each membership with its members, which are empty if the next line that lists them is missing."""
    latest: dict[str, LogEvent] = {}
    relevant = [event for event in events if event.ring or event.kind is LogKind.MEMBERS]
    for event in sorted(relevant, key=lambda event: (event.at, event.line.number or 0)):
        membership = latest.pop(event.node, None)
        if membership is not None:
            yield membership, event.members if event.at - membership.at <= 60 else ()
        if event.ring:
            latest[event.node] = event
    for membership in latest.values():
        yield membership, ()


def _is_early(ring: str) -> bool:
    """corosync 3 prints the sequence number in hexadecimal after a dot, and earlier versions after a colon."""
    sequence = ring.replace(":", ".").rpartition(".")[2]
    try:
        return int(sequence, 16) <= _FIRST_RINGS
    except ValueError:
        return True


def _reference(rings: Iterable[Mapping[str, LogEvent]], ahead: Mapping[str, float]) -> str:
    """Return the node that most often agrees with the median of all clocks. This machine's clock breaks a tie."""
    agreements: dict[str, int] = defaultdict(int)
    for ring in rings:
        middle = median(event.at for event in ring.values())
        for node, event in ring.items():
            agreements[node] += abs(event.at - middle) <= _MIN_SKEW + event.line.resolution
    return max(sorted(agreements), key=lambda node: (agreements[node], -abs(ahead.get(node, 0.0))), default="")
