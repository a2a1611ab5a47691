"""Events for changes of Pacemaker's resources and modes. No I/O."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from math import inf

from corotui.cluster.finding import Severity
from corotui.monitor.events.kinds import RECOVERIES, EventCause, EventFields, EventKind, EventSource
from corotui.monitor.model import RingEvent
from corotui.past.ring.model import ResourceOutage
from corotui.stack.pacemaker.replica import ReplicaState
from corotui.stack.pacemaker.resource import PendingAction, Resource
from corotui.stack.pacemaker.services import PacemakerService, ServiceState
from corotui.stack.pacemaker.status import Failure, Origin, Pacemaker, PacemakerStatus

_CLOCK_RESOLUTION = 1.0  # crm_mon prints whole seconds
_TIME_ERROR = 2 * _CLOCK_RESOLUTION  # the most by which two queries disagree on the time of one action
_MAX_QUERY_GAP = 60.0  # seconds between two states beyond which the first does not show when a node was lost


class ResourceTracker:
    """Reports modes and failures when they are first seen, and the changes of resources when they have settled."""

    def __init__(self) -> None:
        self._before: Pacemaker | None = None
        self._settled: dict[str, Resource] = {}
        self._stopped_at: dict[str, float] = {}  # when a resource lost its last instance; infinite if unknown
        self._demoted_at: dict[str, float] = {}  # when a resource lost its last promoted instance
        self._observed: Pacemaker | None = None
        self._failures: dict[tuple[str, str], list[Failure]] = {}  # the last known ones, by resource and node
        self._unrecovered: dict[str, dict[str, float]] = {}  # the time of the last new failure, by resource and node
        self._cut_off: frozenset[str] = frozenset()
        self._offline_at: dict[str, float] = {}  # when each node was first seen to have left Pacemaker
        self._broken: dict[tuple[str, str], ReplicaState] = {}  # the faulty standbys, by resource and node
        self._cause_at = -inf  # the time of the last event that `observe` returned

    def observe(self, state: Pacemaker | None) -> list[RingEvent]:
        """Return the events for changed modes and new failed actions. The state may be in transition."""
        if state is None or state.standing is not PacemakerStatus.KNOWN or state is self._observed:
            return []
        before = self._observed
        self._observed = state
        failures = self._new_failures(state)
        replication = list(self._replication_events(state))
        if before is None:
            return replication  # the doctor needs a break that began before the monitoring, too
        if state.taken_at - before.taken_at <= _MAX_QUERY_GAP:
            self._offline_at |= dict.fromkeys(before.online_names - state.online_names, state.taken_at)
        changed = sorted(state.origins.keys() ^ before.origins.keys())
        events = [_mode_event(setting, state.origins.get(setting), state.taken_at) for setting in changed]
        for failure in failures:
            at = min(failure.at or inf, state.taken_at)
            self._unrecovered.setdefault(failure.resource, {})[failure.node] = at
            fields = EventFields(resource=failure.resource, action=failure.task, error=failure.reason or None)
            events.append(RingEvent(at, EventKind.RESOURCE_FAILED, Severity.WARNING, failure.node, fields))
        self._cause_at = max((event.at for event in events), default=self._cause_at)
        return sorted([*events, *replication], key=lambda event: event.at)

    def note_cut_off(self, nodes: Collection[str]) -> None:
        """Note the nodes that run in another partition. Their resources may still run, so no outage is claimed."""
        self._cut_off = frozenset(nodes)

    def _replication_events(self, state: Pacemaker) -> Iterator[RingEvent]:
        for resource in state.service_resources:
            for node, replica in resource.replicas.items():
                key = (resource.name, node)
                fields = EventFields(resource=resource.name)
                if replica.state.is_fault and self._broken.get(key) is not replica.state:
                    self._broken[key] = replica.state
                    fields = replace(fields, replication=replica.state.value, lag_bytes=replica.lag_bytes)
                    yield RingEvent(state.taken_at, EventKind.REPLICATION_BROKEN, Severity.WARNING, node, fields)
                elif replica.state is ReplicaState.IN_SYNC and key in self._broken:
                    del self._broken[key]
                    yield RingEvent(state.taken_at, EventKind.REPLICATION_RESTORED, Severity.INFO, node, fields)

    def update(
        self, state: Pacemaker | None, lost_at: float | None, latest: Pacemaker | None = None
    ) -> list[RingEvent]:
        """Return the events since the previous settled state.

        `lost_at` is when the cluster last lost a member. `latest` is the newest state, if that is not `state`.
        """
        cause_at = self._cause_at
        causes = self.observe(latest or state)
        effects = [_not_before(event, cause_at) for event in self._settle(state, lost_at)]
        return sorted([*causes, *effects], key=lambda event: event.at)

    def _new_failures(self, state: Pacemaker) -> list[Failure]:
        """Return the failures that are listed for the first time. Those of a node may be missing while it is away."""
        listed: dict[tuple[str, str], list[Failure]] = {}
        new = []
        for failure in state.failures:
            key = failure.resource, failure.node
            listed.setdefault(key, []).append(failure)
            if not any(_is_same_failure(failure, known) for known in self._failures.get(key, ())):
                new.append(failure)
        self._failures.update(listed)
        return new

    def _settle(self, state: Pacemaker | None, lost_at: float | None) -> list[RingEvent]:
        if state is None or state.standing is not PacemakerStatus.KNOWN or state == self._before:
            return []
        self._before = state
        events: list[RingEvent] = []
        settled: dict[str, Resource] = {}
        for reported in state.service_resources:
            old = self._settled.get(reported.name)
            resource = reported if old is None else _without_leftovers(old, reported)
            if _is_settled(resource):
                settled[resource.name] = resource
                changes = list(self._changes(old or resource, resource, state.taken_at, lost_at))
                recoveries = self._recoveries(old or resource, resource, state.taken_at)
                if changes:
                    self._unrecovered.pop(resource.name, None)
                events += [_rated(event, state.service_of(resource)) for event in changes or recoveries]
            elif old is not None:
                settled[resource.name] = old
        self._settled = settled
        return events

    def _recoveries(self, old: Resource, new: Resource, at: float) -> list[RingEvent]:
        """Return the events for a failed resource or primary that works again on the same node."""
        events = []
        unrecovered = self._unrecovered.get(new.name, {})
        for node, failed_at in list(unrecovered.items()):
            is_recovering = node in new.failed_on or node in new.transitions
            if at < failed_at or is_recovering:
                continue
            del unrecovered[node]
            if node not in new.working or not _has_new_action(old, new, node):
                continue
            recovered_at = max(new.changes[node], failed_at)
            fields = EventFields(resource=new.name, seconds=recovered_at - failed_at)
            if node in new.promoted:
                events.append(RingEvent(recovered_at, EventKind.RESOURCE_PROMOTED, Severity.INFO, node, fields))
            elif not new.is_clone:
                events.append(RingEvent(recovered_at, EventKind.RESOURCE_STARTED, Severity.INFO, node, fields))
        return events

    def _changes(self, old: Resource, new: Resource, at: float, lost_at: float | None) -> Iterator[RingEvent]:
        """Yield the events of one resource. A clone counts as running while any of its instances is running."""
        has_changed = bool(old.nodes) != bool(new.nodes) if new.is_clone else set(old.nodes) != set(new.nodes)
        if has_changed and (event := self._placement_event(old, new, at, lost_at)):
            yield event
        demoted = [node for node in old.promoted if node not in new.promoted]
        promotions = {node: new.changes.get(node, at) for node in new.promoted if node not in old.promoted}
        fields = EventFields(resource=new.name)
        for node in demoted:
            down_at = None if node in self._cut_off else lost_at
            ended = _demotion_time(old, new, node, min(promotions.values(), default=at), down_at)
            if ended is not None and not set(old.promoted) & set(new.promoted):
                self._demoted_at[new.name] = ended
            severity = Severity.ERROR if new.lacks_promotion else Severity.INFO
            when = min([at, *promotions.values()]) if ended is None else ended
            yield RingEvent(when, EventKind.RESOURCE_DEMOTED, severity, node, fields)
        for node, began in promotions.items():
            ended = self._demoted_at.pop(new.name, None)
            seconds = None if ended is None else max(0.0, began - ended)
            severity = Severity.WARNING if demoted else Severity.INFO
            yield RingEvent(began, EventKind.RESOURCE_PROMOTED, severity, node, replace(fields, seconds=seconds))

    def _placement_event(self, old: Resource, new: Resource, at: float, lost_at: float | None) -> RingEvent | None:
        fields = EventFields(resource=new.name)
        target = next((name for name in new.nodes if name not in old.nodes), None)
        if target is None and new.nodes:  # one of several instances of a removed resource has stopped
            return None
        # The history also has the stops of earlier moves, and a lost node's last entry is a start.
        stops = [new.changes[name] for name in old.nodes if name not in new.nodes and _has_new_action(old, new, name)]
        started = new.changes.get(target or "", at)
        losses = self._losses(old, lost_at, inf if target is None else started)
        if target is None:
            self._stopped_at[new.name] = max(stops or losses, default=inf)
            ended = max(stops, default=at)
            if new.state == "off":
                return RingEvent(ended, EventKind.RESOURCE_STOPPED, fields=replace(fields, cause=EventCause.DISABLED))
            return RingEvent(ended, EventKind.RESOURCE_STOPPED, Severity.ERROR, fields=fields)
        ended = max(stops or losses, default=inf) if old.nodes else self._stopped_at.pop(new.name, inf)
        if ended <= started:
            fields = replace(fields, seconds=started - ended)
        if old.nodes:
            return RingEvent(started, EventKind.RESOURCE_MOVED, Severity.WARNING, target, fields)
        return RingEvent(started, EventKind.RESOURCE_STARTED, Severity.INFO, target, fields)

    def _losses(self, old: Resource, lost_at: float | None, until: float) -> list[float]:
        """Return the times at which the resource may have been lost with its node.

        A busy monitor can see the new membership only after the recovery, or the recovery only after the node's return.
        """
        if not self._cut_off.isdisjoint(old.nodes):
            return []
        since = max(old.changes.values(), default=0.0)
        if lost_at is not None and since < lost_at <= until:
            return [lost_at]
        return [min(at, until) for node, at in self._offline_at.items() if node in old.nodes and since < at]


def outages_in(events: Iterable[RingEvent]) -> tuple[ResourceOutage, ...]:
    """Return the outages that only the logs have shown. Monitoring records the states of the services itself."""
    found = []
    for event in events:
        fields = event.fields
        if event.kind in RECOVERIES and event.source is EventSource.JOURNAL and fields.seconds:
            found.append(ResourceOutage(fields.resource or "", event.at - fields.seconds, event.at))
    return tuple(found)


def _is_same_failure(failure: Failure, known: Failure) -> bool:
    """A monitor keeps its call ID if it fails again without a restart, and call IDs begin again after a reboot."""
    if (failure.task, failure.call) != (known.task, known.call):
        return False
    if failure.stamp and failure.stamp == known.stamp:
        return True
    return failure.at is None or known.at is None or abs(failure.at - known.at) <= _TIME_ERROR


def _not_before(event: RingEvent, cause_at: float) -> RingEvent:
    """Return the event with the time of a reported cause, if only the rounding of times may put it earlier."""
    return replace(event, at=cause_at) if 0 < cause_at - event.at <= _TIME_ERROR else event


def _rated(event: RingEvent, service: PacemakerService) -> RingEvent:
    """The loss of a resource is an error only if its service is down, which one replica of a bundle does not decide."""
    is_minor = event.severity is Severity.ERROR and service.state is not ServiceState.DOWN
    return replace(event, severity=Severity.WARNING) if is_minor else event


def _without_leftovers(old: Resource, new: Resource) -> Resource:
    """Return the resource without the instances and roles that only a probe or a failed action suggests.

    The probe of a node that returns from a crash can report a failed primary, which Pacemaker never promoted.
    """
    nodes = [node for node in new.nodes if node in old.nodes or node not in new.failed_on]
    keeps_primary = not set(old.promoted).isdisjoint(new.promoted)
    promoted = []
    for node in new.promoted:
        is_only_probed = keeps_primary and node not in new.changes
        is_leftover = node in new.failed_on or is_only_probed or new.transitions.get(node) is PendingAction.DEMOTING
        if node in old.promoted or not is_leftover:
            promoted.append(node)
    return replace(new, nodes=tuple(nodes), promoted=tuple(promoted))


def _is_settled(resource: Resource) -> bool:
    """False if the reported state may be wrong or is about to change.

    An unmanaged resource keeps running but is not reported while Pacemaker restarts on its node. A resource that is
    active twice has not moved. The slow start of one clone instance must not delay the report of a promotion.
    """
    if not resource.managed or resource.is_unknown or resource.may_be_active_twice:
        return False
    if resource.promoted:
        return True
    return not resource.transitions and (resource.is_probed or not resource.needs_promotion)


def _demotion_time(old: Resource, new: Resource, node: str, before: float, lost_at: float | None) -> float | None:
    """Return when the node stopped being promoted; None if a later action has replaced that entry of the history."""
    if node not in new.changes:
        return lost_at if lost_at is not None and lost_at <= before else None
    return new.changes[node] if _has_new_action(old, new, node) and new.changes[node] <= before else None


def _has_new_action(old: Resource, new: Resource, node: str) -> bool:
    return new.changes.get(node, 0.0) > old.changes.get(node, 0.0) + _CLOCK_RESOLUTION


def _mode_event(setting: str, origin: Origin | None, at: float) -> RingEvent:
    """Return the event for a change of maintenance or standby mode.

    `setting` is a key of `Pacemaker.origins`. `origin` is None if the setting was removed.
    """
    attribute, _, node = setting.partition(" ")
    is_standby = attribute == "standby"
    if origin is None:
        kind = EventKind.STANDBY_ENDED if is_standby else EventKind.MAINTENANCE_ENDED
        return RingEvent(at, kind, Severity.INFO, node or None)
    kind = EventKind.STANDBY_STARTED if is_standby else EventKind.MAINTENANCE_STARTED
    return RingEvent(at, kind, Severity.WARNING, node or None, EventFields(operator=origin.by))
