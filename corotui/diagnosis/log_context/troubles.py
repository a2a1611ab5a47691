"""When the recent faults began and ended, according to the monitor. Not every fault is an incident. Pure."""

from collections.abc import Iterator
from math import inf

from corotui.cluster.extent import Extent, lasting
from corotui.past.ring.model import DisturbanceKind, RingPast, Stability
from corotui.stack.pacemaker.services import ServiceState

_UNWATCHED = 30.0  # seconds by which the history can lag behind a running monitor


def monitored_troubles(stability: Stability | None) -> list[Extent]:
    """Return the absences of nodes, the failures of links and the outages of services, including failed checks."""
    if stability is None:
        return []
    faults = stability.unplanned(DisturbanceKind.ABSENCE, DisturbanceKind.LINK_FAILURE)
    return [*(fault.extent for fault in faults), *_outages(stability.past, stability.until)]


def _outages(past: RingPast, now: float) -> Iterator[Extent]:
    down_since: dict[str, float] = {}
    for change in past.services:
        if change.state == ServiceState.DOWN:
            down_since.setdefault(change.service, change.at)
        elif change.service in down_since:
            yield lasting(down_since.pop(change.service), change.at, [change.service])
    for service, since in down_since.items():
        # If nothing has watched it since, a present outage may be another one.
        watched = next((period.until for period in past.watched if period.since <= since <= period.until), inf)
        yield lasting(since, inf if now - watched < _UNWATCHED else watched, [service])
