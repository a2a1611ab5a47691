"""The worst latency and loss of each link, over all of its paths. Pure."""

from collections.abc import Iterable, Mapping, Sequence

from corotui.classes import dataclass
from corotui.monitor.model import LinkView, NodeView

_ALL_LOST = 100  # percent


@dataclass(frozen=True, slots=True)
class LinkPeak:
    """Each value is None if corosync does not report it."""

    latency: int | None
    """In microseconds."""
    loss: int | None
    """In percent. A path that is down loses everything."""


LinkPeaks = Mapping[int, Sequence[LinkPeak | None]]
"""Each link's peak at the end of each time step, by link number; None for unmonitored steps."""


def link_peaks(views: Iterable[NodeView]) -> dict[int, LinkPeak]:
    """Return the peak of each link. Paths to a node outside the partition say nothing about the link."""
    paths: dict[int, list[LinkView]] = {}
    for view in views:
        for link in view.links if view.is_responding else ():
            if link.peer in view.members:
                paths.setdefault(link.link, []).append(link)
    return {number: _peak(paths[number]) for number in sorted(paths)}


def _peak(paths: Sequence[LinkView]) -> LinkPeak:
    latencies = [path.latency for path in paths if path.connected and path.latency is not None]
    losses = [path.loss if path.connected else _ALL_LOST for path in paths]
    return LinkPeak(max(latencies, default=None), max((loss for loss in losses if loss is not None), default=None))
