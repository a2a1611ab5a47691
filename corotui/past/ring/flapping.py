"""Judges each link over a period, so that one sample does not decide. Pure."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from corotui.cluster.extent import belongs_to, lasting, moment
from corotui.past.ring.model import MANY_FAILURES, Disturbance, DisturbanceKind, FlappingLink
from corotui.past.ring.recurrence import expected_within

_SHORTEST_CALM = 60.0  # seconds without a failure after which a link may have stopped flapping
_LONGEST_CALM = 600.0
_SHORT_FAILURE = 10.0  # seconds within which knet may notice a failure on only some of its paths
_LONGEST_FAILURE = 60.0  # seconds after which a link that has not come back is simply down


def flapping_links(disturbances: Sequence[Disturbance], now: float) -> tuple[FlappingLink, ...]:
    """Return the links that have repeatedly failed without an explanation and come back, the most frequent first."""
    by_link: dict[int | None, list[Disturbance]] = defaultdict(list)
    for item in disturbances:
        if item.kind is DisturbanceKind.LINK_FAILURE and not item.is_explained and item.seconds is not None:
            by_link[item.link].append(item)
    found = []
    for failures in by_link.values():
        repeated = [series for series in by_common_end(failures) if len(series) >= MANY_FAILURES]
        found += [_flapping(series, disturbances, now) for series in repeated]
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
        return [item for item in failures if _fits(item, nodes)]

    return max(map(series_of, ends), key=len, default=[])


def _fits(failure: Disturbance, ends: tuple[str, ...]) -> bool:
    """A short failure of a node's port may be noticed on only one of its paths. A longer one may be the peer's."""
    if len(ends) == 1 and (failure.seconds or 0.0) < _SHORT_FAILURE:
        return ends[0] in failure.nodes
    return failure.nodes == ends


def common_ends(failures: Sequence[Disturbance]) -> tuple[str, ...] | None:
    """Return the node or the pair to which all failures belong, () for the whole link, or None if they differ.

    If only one node's log was read, that node is an end of every path. That does not make it the common cause.
    """
    if len(_largest_series(failures)) < len(failures):
        return None
    return min((item.nodes for item in failures), key=len)


def _flapping(series: list[Disturbance], disturbances: Sequence[Disturbance], now: float) -> FlappingLink:
    """The series lasts while the link keeps its pace, and until the next other fault of its link or its nodes."""
    last = series[-1]
    ends = common_ends(series) or ()
    calm = min(_LONGEST_CALM, max(_SHORTEST_CALM, expected_within([item.at for item in series])))
    awaited_until = last.extent.until + calm
    longest = max(item.seconds or 0.0 for item in series[-MANY_FAILURES:])
    patience = min(_LONGEST_FAILURE, max(_SHORT_FAILURE, 2 * longest))
    is_ongoing = now < awaited_until
    for item in _later_faults(last, ends, disturbances):
        is_present = item.kind is DisturbanceKind.LINK_FAILURE and item.seconds is None and not item.is_explained
        if is_present and _fits(item, ends) and item.at < awaited_until and now - item.at < patience:
            series = [*series, item]
            is_ongoing = True
        else:
            return FlappingLink(last.link, ends, len(series), False, tuple(series))
    return FlappingLink(last.link, ends, len(series), is_ongoing, tuple(series))


def _later_faults(last: Disturbance, ends: tuple[str, ...], disturbances: Sequence[Disturbance]) -> list[Disturbance]:
    """Return what has happened to a link and its nodes since its last failure that has ended."""
    afterwards = lasting(last.extent.until, subjects=ends)
    found = []
    for item in disturbances:
        is_of_link = item.kind is DisturbanceKind.LINK_FAILURE and item.link in (last.link, None) and item is not last
        if (is_of_link or item.kind is DisturbanceKind.ABSENCE) and belongs_to(moment(item.at, item.nodes), afterwards):
            found.append(item)
    return found
