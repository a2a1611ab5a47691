"""Fills the record from the monitor's samples, where a node's log is missing or incomplete. Pure."""

from collections import deque
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from corotui.monitor.model import NodeView, Ring, responding_views
from corotui.monitor.suspensions import Suspensions
from corotui.past.ring.intervals import Witnessed, combined
from corotui.past.ring.model import Disturbance, DisturbanceKind, Interval, IntervalKind, ring_sequence

_MAX_KEPT = 2_000  # of each kind; the history has the older ones
_SAME_COUNT = 3.0  # seconds within which the nodes count one token loss
_SAME_LOSS = 30.0  # seconds within which a counted loss and a logged one are the same
_COSTS_TOKEN = (DisturbanceKind.TOKEN_LOST, DisturbanceKind.ABSENCE, DisturbanceKind.PAUSE)


class SampledPast:
    """The token losses that corosync has counted, and the intervals that the samples show."""

    def __init__(self, interval: float) -> None:
        self._counts: dict[str, int] = {}
        self._losses: deque[float] = deque(maxlen=_MAX_KEPT)
        self._lasting: dict[tuple[str, object], Interval] = {}
        self._ended: deque[Witnessed] = deque(maxlen=_MAX_KEPT)
        self._sampled: set[str] = set()
        self._suspensions = Suspensions(interval)

    def observe(self, ring: Ring, unlogged: Collection[str], now: float) -> bool:
        """Note a cluster state, with intervals for the `unlogged` nodes. Return True if something began or ended."""
        self._suspensions.note(now)
        views = () if self._suspensions.is_catching_up(now) else responding_views(ring.nodes)
        has_lost_token = self._count_losses(views, now)
        sampled = [view for view in views if view.name in unlogged and view.is_quorum_known]
        return self._follow(sampled, now) or has_lost_token

    def _count_losses(self, views: Sequence[NodeView], now: float) -> bool:
        before = self._counts
        self._counts = {view.name: view.token_losses for view in views if view.token_losses is not None}
        has_risen = any(count > before.get(node, count) for node, count in self._counts.items())
        if not has_risen or (self._losses and now - self._losses[-1] <= _SAME_COUNT):
            return False
        self._losses.append(now)
        return True

    def _follow(self, views: Sequence[NodeView], now: float) -> bool:
        before = self._lasting
        self._lasting = {}
        for view in views:
            for key, interval in _states(view, now):
                began = before.get((view.name, key), replace(interval, has_onset=view.name in self._sampled))
                self._lasting[view.name, key] = replace(began, until=now)
        self._sampled = {view.name for view in views}
        for node, key in before.keys() - self._lasting.keys():
            self._ended.append(_witnessed(key, replace(before[node, key], has_ended=node in self._sampled)))
        return before.keys() != self._lasting.keys()

    def intervals(self) -> tuple[Interval, ...]:
        """Return the intervals, oldest first."""
        return combined((*self._ended, *(_witnessed(key, interval) for (_, key), interval in self._lasting.items())))

    def unlogged_losses(self, logged: Sequence[Disturbance], read_until: float) -> list[Disturbance]:
        """Return the counted losses that the logs lack, although they were read later."""
        if not self._losses:
            return []
        known = [item for item in logged if item.kind in _COSTS_TOKEN]
        times = [at for at in self._losses if at <= read_until and not any(_may_be_at(item, at) for item in known)]
        return [Disturbance(DisturbanceKind.TOKEN_LOST, at) for at in times]


def _may_be_at(item: Disturbance, at: float) -> bool:
    """A paused node counts the loss only when it runs again."""
    return abs(at - item.at) <= _SAME_LOSS or abs(at - item.at - (item.seconds or 0.0)) <= _SAME_LOSS


def _witnessed(key: object, interval: Interval) -> Witnessed:
    return (interval if interval.kind is IntervalKind.NO_QUORUM else key), interval


def _states(view: NodeView, now: float) -> Iterator[Witnessed]:
    state = Interval(IntervalKind.MEMBERSHIP, (view.name,), now, now, has_ended=False)
    if view.ring_id:
        yield view.ring_id, replace(state, ring=ring_sequence(view.ring_id))
    if not view.quorate:
        yield IntervalKind.NO_QUORUM, replace(state, kind=IntervalKind.NO_QUORUM)
    for link in view.links:
        if link.enabled and not link.connected:
            yield view.ends(link), replace(state, kind=IntervalKind.PATH_DOWN, link=link.link)
