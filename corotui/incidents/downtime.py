"""Bound the time for which resources were down and nodes had no quorum.

The lower bound runs from the first proof that a resource was down (a failed monitor, a completed stop, or the reset of
its node) to its next successful start. The upper bound begins at the last moment at which it may still have served.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from math import inf

from corotui.incidents.episodes import Episode, Signal, is_failed_operation
from corotui.incidents.index import TIME, EventIndex
from corotui.incidents.model import (
    Confidence,
    Downtime,
    DowntimeKind,
    FenceMethod,
    FenceOutcome,
    Fencing,
    Trigger,
    TriggerKind,
)
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent

_PROMOTED_ROLES = ("Promoted", "Master")
_PLACEMENT_KINDS = (LogKind.RESOURCE_ACTION, LogKind.PVE_SERVICE_RECOVERED)
_TIMED_KINDS = (LogKind.OPERATION_RESULT, LogKind.FENCE_DEVICE_RESULT)
_HISTORY = 500  # the number of earlier operations that are searched for the location of resources


class ResourceTypes:
    """What the logs reveal about the types of the resources."""

    def __init__(self, index: EventIndex) -> None:
        self.clones = {event.resource for event in index.events if event.instance is not None}
        self.clones |= {event.resource for event in index.events if event.action in ("promote", "demote")}
        devices = index.find((LogKind.FENCE_DEVICE_RESULT, LogKind.FENCE_DELAYED))
        self.fence_devices = {event.device for event in devices}


@dataclass(frozen=True, slots=True)
class _Onset:
    """Evidence that a resource went down on a node."""

    node: str
    earliest: float | None
    """None if the resource may have been down long before."""
    latest: float
    """Infinite if nothing proves that it went down."""


@dataclass(frozen=True)
class DowntimeSearch:
    """The search for the downtimes of one episode."""

    index: EventIndex
    types: ResourceTypes
    episode: Episode
    trigger: Trigger
    fencings: Sequence[Fencing]
    lost_nodes: Sequence[str]
    events: Sequence[LogEvent]
    """The events from the trigger until the cluster had reacted."""

    def downtimes(self) -> tuple[list[Downtime], list[LogEvent]]:
        """Return the downtimes, and the events that end them."""
        found = [*self._quorum()]
        resources = dict.fromkeys([*(event.resource for event in self.events), *self._on_reset_nodes])
        for resource in resources:
            if resource and resource not in self.types.fence_devices:
                found += self._resource(resource)
        return [downtime for downtime, _ in found], [event for _, event in found if event is not None]

    @cached_property
    def _resolution(self) -> float:
        """The coarsest timestamp among the lines that bound a resource's downtime."""
        timed = [event for event in self.events if event.kind in _TIMED_KINDS] or self.events
        return max((event.line.resolution for event in timed), default=0.0)

    @cached_property
    def _last_contact(self) -> float | None:
        """The earliest time at which the trigger may have affected a node."""
        tokens = [event.at - event.seconds for event in self.episode.of(Signal.LOSS) if event.seconds]
        if self.trigger.kind in (TriggerKind.NETWORK, TriggerKind.SILENT, TriggerKind.UNREACHABLE, TriggerKind.UNKNOWN):
            return min(self.trigger.at, tokens[0]) if tokens else None
        return min([self.trigger.at, *tokens[:1]])

    @cached_property
    def _resets(self) -> dict[str, float]:
        """The time by which each node that was reset was certainly down."""
        times = [(reboot.node, reboot.at) for reboot in self.episode.reboots if reboot.orderly is not True]
        for fencing in self.fencings:
            if fencing.outcome is FenceOutcome.SUCCEEDED:
                times += [(fencing.target, at) for at in _times_of_reset(fencing)]
        return dict(sorted(times, key=lambda item: item[1], reverse=True))

    @cached_property
    def _on_reset_nodes(self) -> dict[str, str]:
        """The resources whose last operation started them on a node that was then reset, with that node."""
        return {resource: node for resource, node in self._locations("start", "stop").items() if node in self._resets}

    @cached_property
    def _promoted(self) -> dict[str, str]:
        nodes = self._locations("promote", "demote")
        for event in self.events:
            if event.kind is LogKind.RESOURCE_ACTION and event.role in _PROMOTED_ROLES:
                nodes.setdefault(event.resource, event.target)
        return nodes

    def _locations(self, begin: str, end: str) -> dict[str, str]:
        """Return the node on which each resource was last started or promoted, if nothing has ended that since."""
        if any(not self.index.has_log(node, self.trigger.at) for node in self.index.nodes):
            return {}
        latest: dict[str, LogEvent] = {}
        ended: set[tuple[str, str]] = set()
        for _, event in zip(
            range(_HISTORY), self.index.preceding(LogKind.OPERATION_RESULT, self.trigger.at), strict=False
        ):
            if event.ok and event.action in (end, "stop"):
                ended.add((event.resource, event.target))
            elif event.ok and event.action == begin:
                latest.setdefault(event.resource, event)
                if latest[event.resource] is event and (event.resource, event.target) in ended:
                    ended.add((event.resource, ""))
        return {
            resource: event.target
            for resource, event in latest.items()
            if (resource, "") not in ended
            and not self.index.reboots_between(event.at, self.trigger.at - 1, event.target)
        }

    def _resource(self, resource: str) -> Iterator[tuple[Downtime, LogEvent | None]]:
        """A clone keeps running on other nodes, so only the loss of its promoted instance is downtime."""
        is_clone = resource in self.types.clones
        onsets = list(self._onsets(resource, is_clone=is_clone))
        if not onsets:
            return
        # Without fencing, the resource can start elsewhere while it still runs on the lost node.
        on_lost_nodes = [onset for onset in onsets if onset.node in self.lost_nodes]
        has_failed = any(onset.earliest is None for onset in onsets)
        first = min(onsets if has_failed else on_lost_nodes or onsets, key=lambda onset: onset.latest)
        starts = [onset.earliest for onset in onsets if onset.node == first.node]
        earliest = None if None in starts else min(filter(None, starts))
        recovery = self._recovery(resource, "promote" if is_clone else "start", first)
        if recovery is None and first.latest == inf:
            return
        kind = DowntimeKind.PROMOTED_ROLE if is_clone else DowntimeKind.RESOURCE
        if recovery is None:
            yield Downtime(kind, first.latest, None, 0.0, None, resource, (first.node,)), None
            return
        start = min(first.latest, recovery.at)
        at_least = max(0.0, recovery.at - start - self._resolution)
        is_bounded = earliest is not None and recovery.kind is LogKind.OPERATION_RESULT
        at_most = recovery.at - min(start, earliest or start) + recovery.line.resolution if is_bounded else None
        yield Downtime(kind, start, recovery.at, at_least, at_most, resource, (first.node,), recovery.target), recovery

    def _onsets(self, resource: str, *, is_clone: bool) -> Iterator[_Onset]:
        events = [event for event in self.events if event.resource == resource]
        ending = "demote" if is_clone else "stop"
        homes = {self._promoted.get(resource)} if is_clone else {self._on_reset_nodes.get(resource)}
        for event in events:
            is_ending = event.action == ending and event.kind is LogKind.OPERATION_RESULT
            if is_ending and event.ok:
                begun = [item.at for item in events if item.kind is LogKind.OPERATION_STARTED and item.at <= event.at]
                yield _Onset(event.target, begun[0] if begun else self.trigger.at, event.at)
            elif self._proves_failure(event) and (not is_clone or event.target in homes):
                yield _Onset(event.target, None, event.at)
            elif event.kind in _PLACEMENT_KINDS and not is_clone and self.index.has_quorum(event.node, event.at):
                homes.add(event.target)
        for node in homes:
            if node and (node in self._resets or node in self.lost_nodes):
                is_orderly = self.trigger.kind is TriggerKind.ADMINISTRATOR and node not in self._resets
                if not is_orderly:
                    yield _Onset(node, self._last_contact, self._resets.get(node, inf))

    def _proves_failure(self, event: LogEvent) -> bool:
        """A monitor that times out does not prove that the resource is down, and a failed stop suggests it is up."""
        is_failure = is_failed_operation(event) or (
            event.kind is LogKind.OPERATION_FAILED
            and any(item.resource == event.resource for item in self.episode.of(Signal.RESOURCE))
        )
        return is_failure and event.action in ("monitor", "start", "promote") and "time" not in event.detail.lower()

    def _recovery(self, resource: str, action: str, onset: _Onset) -> LogEvent | None:
        """Return the next successful start, or its initiation on a node whose log is missing."""
        since = self.trigger.at
        if onset.node not in self.lost_nodes:
            since = min(onset.latest, self.episode.last) if onset.latest == inf else onset.latest
        results = (
            event
            for event in self.index.following(LogKind.OPERATION_RESULT, since)
            if event.resource == resource and event.ok and event.action == action
        )
        initiations = (
            event
            for event in self.events
            if (event.kind, event.resource, event.action) == (LogKind.OPERATION_STARTED, resource, action)
            and event.at >= since
            and not self.index.has_log(event.target, event.at)
        )
        recovery = min(filter(None, (next(results, None), next(initiations, None))), key=TIME, default=None)
        # With logs missing, a much later start need not be the first one.
        is_incomplete = any(not self.index.has_log(node, since) for node in self.index.nodes)
        if recovery and is_incomplete and not any(event is recovery for event in self.events):
            return None
        return recovery

    def _quorum(self) -> Iterator[tuple[Downtime, LogEvent | None]]:
        losses = [event for event in self.episode.of(Signal.LOSS) if event.kind is LogKind.QUORUM_LOST]
        groups: list[list[tuple[LogEvent, LogEvent | None]]] = []
        for loss in losses:
            gain = next(self.index.following(LogKind.QUORUM_GAINED, loss.at, loss.node), None)
            group = next((group for group in groups if _is_same_period(group[0], (loss, gain))), None)
            if group is None:
                groups.append([(loss, gain)])
            else:
                group.append((loss, gain))
        for group in groups:
            loss, gain = group[0]
            nodes = tuple(sorted(event.node for event, _ in group))
            if gain is None:
                yield Downtime(DowntimeKind.QUORUM, loss.at, None, 0.0, None, nodes=nodes), None
            else:
                seconds = gain.at - loss.at
                bounds = (max(0.0, seconds - loss.line.resolution), seconds + gain.line.resolution)
                yield Downtime(DowntimeKind.QUORUM, loss.at, gain.at, *bounds, nodes=nodes), gain


def _times_of_reset(fencing: Fencing) -> list[float]:
    """Return the times by which a successful fencing had stopped the node."""
    if fencing.method is FenceMethod.PROXMOX_WATCHDOG:
        # The hardware watchdog has 10 s left when watchdog-mux stops updating it.
        logged = [fencing.at + 10] if fencing.confidence is Confidence.CERTAIN else []
        return logged + [event.at for event in fencing.evidence if event.kind is LogKind.PVE_FENCE_CONFIRMED]
    if fencing.confidence is Confidence.LIKELY:
        return [event.at for event in fencing.evidence if event.kind is LogKind.FENCE_WATCHDOG_ASSUMED]
    return [] if fencing.method is FenceMethod.MANUAL else [fencing.at]


def _is_same_period(first: tuple[LogEvent, LogEvent | None], second: tuple[LogEvent, LogEvent | None]) -> bool:
    pairs = zip(first, second, strict=True)
    return all(one is other or (one and other and abs(one.at - other.at) <= 1) for one, other in pairs)
