"""Follow each service through the logs, and find the periods in which no instance provided it.

An outage begins when the last instance that serves fails, stops or loses its node. For a promotable resource, only
promoted instances serve. It ends with the next sign that any instance may serve. `downtime.py` turns an
outage into the statement that the logs support.
"""

from collections.abc import Iterable, Iterator
from dataclasses import field
from heapq import merge
from math import inf

from corotui.classes import dataclass
from corotui.cluster.extent import belongs_to, lasting
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.coverage import LogTopic
from corotui.past.index import EventIndex
from corotui.past.resources import ResourceType, is_timeout, reports_promoted

_PLACEMENT_KINDS = (LogKind.RESOURCE_ACTION, LogKind.RESOURCE_UNMANAGED, LogKind.PVE_SERVICE_RECOVERED)
_CHECKS = ("monitor", "probe")
_SAME_TRANSITION = 2.0  # seconds by which the scheduler's view can lag behind a result
_LONGEST_RECOVERY = 1200.0  # seconds; Pacemaker checks the cluster again after 15 minutes
_REJOINING = 120.0  # seconds in which Pacemaker deals with the instances on a node that has returned
_LONGEST_PLAN = 600.0  # seconds from the scheduler's decision until the stop begins
_LOG_DELAY = 0.5  # seconds by which the lines of two nodes can be out of order
_HANDOVER = 30.0  # seconds from the initiation of an operation until its node executes it


@dataclass(slots=True)
class TrackedOutage:
    """A period in which the logs show no instance of a resource that served."""

    resource: str
    node: str
    """Empty if all nodes were down, and the logs do not show where it ran before."""
    noticed: float
    """The first sign of the failure, or the beginning of the stop."""
    earliest: float | None
    """The last time at which it may still have served, or None if it may have been down long before."""
    proven: float
    """The time by which it was certainly down. It is infinite if nothing shows that."""
    evidence: list[LogEvent]
    node_failure: NodeFailure | None = None
    attempt: LogEvent | None = None
    """The beginning of the first start or promotion that is not known to have failed."""
    recovery: LogEvent | None = None
    """The successful result of `attempt`."""
    is_awaited: bool = False
    """True if the scheduler has planned to bring the service back."""
    is_replaced: bool = False
    """True if a new, unpromoted instance has been started on `node`."""
    contradicted_at: float = inf
    """When the resource was seen running again, if the logs lack its start."""

    def removal(self, index: EventIndex, until: float) -> LogEvent | None:
        """Return the line which shows that the resource was deleted before a time, and not just replaced."""
        for extent, line in index.removals.get(self.resource, ()):
            is_replacement = until - max(line.at, self.noticed) <= _HANDOVER
            if belongs_to(extent, lasting(self.noticed, until)) and not is_replacement:
                return line
        return None


@dataclass(slots=True)
class _Instance:
    """An instance that serves, or may serve."""

    seen: LogEvent
    is_extra: bool = False
    """True if it was found on a node that had just joined. It may then be a leftover beside the real instance."""
    stop: LogEvent | None = None
    doubt: LogEvent | None = None
    """A line after which it may not have served: a monitor that timed out, or a recovery for an unknown failure."""


@dataclass(slots=True)
class _Service:
    """The state of one resource."""

    index: EventIndex
    name: str
    type: ResourceType
    outages: list[TrackedOutage] = field(default_factory=list)
    current: TrackedOutage | None = None
    suspected: TrackedOutage | None = None
    """An outage that is real only if Pacemaker then starts the resource."""
    serving: dict[str, _Instance] = field(default_factory=dict)
    down: dict[str, LogEvent] = field(default_factory=dict)
    """The line which shows that the resource does not serve on a node."""
    failures: dict[str, LogEvent] = field(default_factory=dict)
    """Failures of instances whose role the scheduler has not reported yet."""
    handled: dict[str, NodeFailure] = field(default_factory=dict)
    unfenced: dict[str, tuple[_Instance, float]] = field(default_factory=dict)
    """The instances on lost nodes, and when these nodes returned."""
    leftovers: set[str] = field(default_factory=set)
    """The nodes on which a reset has left a failed instance. Pacemaker lists it as active until it has stopped."""

    @property
    def _is_promotable(self) -> bool:
        return self.type is ResourceType.PROMOTABLE

    @property
    def _begins(self) -> tuple[str, ...]:
        return ("promote",) if self._is_promotable else ("start", "migrate_from")

    def add(self, event: LogEvent, node_failure: NodeFailure | None) -> None:
        """Apply an event about this resource. `node_failure` is the failure of its target, if that has just failed."""
        self._expire(event.at)
        is_start = event.action in ("start", *self._begins) and event.kind is not LogKind.OPERATION_FAILED
        if is_start and self.current is not None and self.current.removal(self.index, event.at):
            self.current.contradicted_at = event.at  # this is a new resource with the same name
            self.current = None
        if event.kind in _PLACEMENT_KINDS:
            self._placed(event, node_failure)
            if self.current is not None and event.action in ("move", "recover", "restart", "promote"):
                self.current.is_awaited = True
        elif event.kind is LogKind.OPERATION_STARTED:
            self._initiated(event)
        elif event.kind is LogKind.OPERATION_RESULT and event.ok:
            self._succeeded(event)
        elif self._is_left_by_reset(event):
            self.down[event.target] = event
            self.leftovers.add(event.target)
        elif self.index.is_new_failure(event):
            self._failed(event)
        elif event.kind is LogKind.OPERATION_RESULT and event.action == "probe":
            self.serving.pop(event.target, None)
            self.down[event.target] = event

    def lose(self, failure: NodeFailure, shown_by: LogEvent | None = None) -> None:
        """Apply the failure of a node. `shown_by` is the line which shows that the resource was there."""
        self._expire(failure.noticed)
        if self.current is not None and self.current.node == failure.node:
            self._prove(self.current, failure.down_at, failure.evidence[-1])
        elif self._may_have_served(failure):
            self._contradict(failure.evidence[0])
        instance = self.serving.pop(failure.node, None)
        if shown_by is None and instance is not None and self._is_current(instance, failure):
            shown_by = instance.seen
        if shown_by is None:
            return
        self.handled[failure.node] = failure
        if failure.returned < inf:
            self.unfenced[failure.node] = (_Instance(shown_by), failure.returned)
        evidence = [shown_by, *failure.evidence]
        outage = TrackedOutage(
            self.name, failure.node, failure.noticed, failure.earliest, failure.down_at, evidence, failure
        )
        if instance is not None and instance.stop is not None:
            outage.noticed = min(instance.stop.at, failure.noticed)
            outage.earliest = None if failure.earliest is None else min(instance.stop.at, failure.earliest)
        if self.name in failure.failed_resources or (instance is not None and instance.doubt is not None):
            outage.earliest = None
        self._open(outage, is_extra=instance is not None and instance.is_extra)

    def lose_all_nodes(self, boot: LogEvent) -> None:
        """Apply the first boot after a total outage. The logs need not show where the resource was before."""
        if self.current is None and not self.serving:
            self.suspected = TrackedOutage(self.name, "", boot.at, None, boot.at, [boot])

    def _may_have_served(self, failure: NodeFailure) -> bool:
        """True if the failed node may have had a second promoted instance, as Pacemaker saw no need for a new one."""
        outage = self.current
        if outage is None or outage.is_awaited or outage.node_failure is not None:
            return False
        return self._is_promotable and failure.node not in self.down

    def _is_current(self, instance: _Instance, failure: NodeFailure) -> bool:
        """True if the node's log would have shown that the instance ended. Proxmox VE migrates without a stop."""
        if instance.seen.line.program.startswith("pve-"):
            return False
        covered_until = self.index.coverage.until(failure.node, LogTopic.MANAGER, instance.seen.at)
        return covered_until >= (failure.earliest or failure.noticed) - _SAME_TRANSITION

    def _expire(self, at: float) -> None:
        """Apply what the passing of time means. A node that returns unfenced may still run its instances."""
        for node, (instance, returned) in list(self.unfenced.items()):
            if at > returned + _REJOINING:
                del self.unfenced[node]
                if self.serving.get(node) is instance:
                    del self.serving[node]
            elif at >= returned and node not in self.down:
                self.serving.setdefault(node, instance)
        for node, instance in list(self.serving.items()):
            # The scheduler mentions an instance to end it. The line about that may be in a missing log.
            is_only_planned = instance.seen.kind is LogKind.RESOURCE_ACTION and instance.stop is None
            if is_only_planned and at - instance.seen.at > _LONGEST_PLAN:
                del self.serving[node]
        outage = self.current
        failure = outage.node_failure if outage is not None else None
        if outage and failure and outage.proven == inf and outage.attempt is None and at > failure.returned:
            self._withdraw()
        if self.suspected is not None and at - self.suspected.noticed > _LONGEST_RECOVERY:
            self.suspected = None

    def _placed(self, event: LogEvent, node_failure: NodeFailure | None) -> None:
        """Apply the scheduler's statement of where the resource is."""
        node = event.target
        if event.action == "promote":
            self._renewed(_destination(event))
        if event.role == "Stopped" or (self._is_promotable and not reports_promoted(event)):
            return
        if not self.index.has_quorum(event.node, event.at) and node != event.node:
            return  # a partition without quorum does not know what the other nodes do
        if node_failure is not None and self.handled.get(node) is node_failure:
            self._relocated(event)
        elif node in self.failures:
            self._begin_at_failure(self.failures.pop(node))
        elif self._is_known_down(event):
            return
        elif node_failure is not None and node not in self.serving:
            self._contradict(event)
            self.lose(node_failure, shown_by=event)
            self._relocated(event)
        elif node not in self.serving:
            self._seen(event)
        if event.action == "recover" and node in self.serving:
            self.serving[node].doubt = self.serving[node].doubt or event

    def _relocated(self, event: LogEvent) -> None:
        """Proxmox HA assigns a guest to another node, whose log may be missing."""
        if event.kind is LogKind.PVE_SERVICE_RECOVERED and self.current is not None:
            self.current.attempt = self.current.attempt or event

    def _is_known_down(self, placement: LogEvent) -> bool:
        """The scheduler lists a failed instance as active until it has stopped."""
        if placement.target in self.leftovers:
            return True
        line = self.down.get(placement.target)
        if line is None:
            return False
        if line.ok:
            return placement.at - line.at <= _SAME_TRANSITION + line.line.resolution
        is_recent = self.index.is_new_failure(line) and placement.at - line.at <= _LONGEST_RECOVERY
        return is_recent or self._is_open_on(placement.target)

    def _initiated(self, event: LogEvent) -> None:
        node = event.target
        if event.action in self._begins:
            self._starting(event)
        elif event.action == "start":
            self._renewed(node)
        elif event.action == ("demote" if self._is_promotable else "stop") and not self._is_known_down(event):
            if node not in self.serving and not self._is_open_on(node):
                self._seen(event)
            if node in self.serving:
                self.serving[node].stop = self.serving[node].stop or event

    def _renewed(self, node: str) -> None:
        """An instance is being started or will be promoted. Later lines about the node are not about the old one."""
        self.down.pop(node, None)
        self.failures.pop(node, None)
        if self.current is not None and self.current.node == node:
            self.current.is_replaced = True

    def _starting(self, event: LogEvent) -> None:
        """Pacemaker starts or promotes an instance only after the instances that it replaces have ended."""
        for node, instance in list(self.serving.items()):
            if instance.stop is not None:
                self._ended(node, instance.stop, proven=inf)
        if self.current is None and self.suspected is not None and not self.serving:
            self._open(self.suspected)
        outage = self.current
        if outage is not None and outage.attempt is None:
            outage.attempt = event
        elif outage is not None and outage.attempt is not None and not self._is_same_start(outage.attempt, event):
            self.current = None  # the result of the earlier start is not in the logs
        if self.type is ResourceType.PRIMITIVE:
            self.serving.clear()
        self._serve(event)

    def _is_same_start(self, first: LogEvent, later: LogEvent) -> bool:
        """The DC logs that it initiates a start, and the node then executes it. A clone starts on all nodes at once."""
        is_same_instance = _destination(first) == later.target or self.type is ResourceType.CLONE
        return is_same_instance and later.at - first.at <= _HANDOVER

    def _succeeded(self, event: LogEvent) -> None:
        node = event.target
        is_serving = reports_promoted(event) or not self._is_promotable
        if event.action in self._begins:
            if node not in self.serving or self.serving[node].stop is not None:
                self._starting(event)
            self._started(event)
        elif event.action == "migrate_to":
            self.serving.pop(node, None)
            self.down[node] = event
        elif event.action in _CHECKS and is_serving:
            self._seen(event)
        elif event.action in (*_CHECKS, "start"):  # the instance runs, but is not promoted
            if node in self.serving and event.action in _CHECKS:
                self._begin_at_failure(event)
            self.serving.pop(node, None)
        elif event.action in ("stop", "demote"):
            self._stopped(event)

    def _started(self, event: LogEvent) -> None:
        outage = self.current
        if outage is not None and outage.attempt is not None:
            is_logged = self.index.coverage.until(event.node, LogTopic.MANAGER, outage.attempt.at) >= event.at
            is_result = is_logged and _destination(outage.attempt) == event.target
            if is_result or self._is_same_start(outage.attempt, event):
                outage.recovery = event
            self.current = None
        self._serve(event)

    def _stopped(self, event: LogEvent) -> None:
        node = event.target
        self.failures.pop(node, None)
        attempt = self.current.attempt if self.current is not None and self._is_open_on(node) else None
        if attempt is not None and attempt.target == node != attempt.node and event.at - attempt.at <= _LOG_DELAY:
            return  # the DC has logged the next start before the node logged this result
        was_serving = node in self.serving or event.action == "demote" or not self._is_promotable
        if self.current is not None and self._is_open_on(node) and node not in self.serving:
            self._prove(self.current, event.at, event)
        elif was_serving and not self._is_known_down(event) and not event.line.program.startswith("pve-"):
            if node not in self.serving:
                self._seen(event)
            self._ended(node, event, proven=event.at)
        self.serving.pop(node, None)
        self.unfenced.pop(node, None)
        self.down[node] = event

    def _failed(self, event: LogEvent) -> None:
        node = event.target
        if event.action in self._begins:
            self._start_failed(event)
        elif event.action == "start" and node not in self.serving:
            self.down[node] = event  # the scheduler can list this instance as promoted until it has stopped
        elif event.action in _CHECKS and is_timeout(event):
            if not self._is_promotable:
                self._seen(event)
            if node in self.serving:
                self.serving[node].doubt = self.serving[node].doubt or event
        elif event.action in _CHECKS and not self._is_known_down(event):
            if node in self.serving or reports_promoted(event) or not self._is_promotable:
                self._begin_at_failure(event)
            else:
                self.failures[node] = event

    def _start_failed(self, event: LogEvent) -> None:
        outage = self.current
        self.serving.pop(event.target, None)
        self.down[event.target] = event
        if outage is None:
            self._open(TrackedOutage(self.name, event.target, event.at, None, event.at, [event]))
            return
        if outage.attempt is not None and outage.attempt.target == event.target:
            outage.attempt = None
        outage.proven = min(outage.proven, event.at)
        outage.evidence.append(event)

    def _begin_at_failure(self, event: LogEvent) -> None:
        node = event.target
        if self.current is not None and self._is_open_on(node) and node not in self.serving:
            self._prove(self.current, event.at, event)
        else:
            self._contradict(event)
            instance = self.serving.pop(node, None)
            is_extra = instance.is_extra if instance else event.action == "probe"
            self._open(TrackedOutage(self.name, node, event.at, None, event.at, [event]), is_extra=is_extra)
        self.down[node] = event

    def _is_left_by_reset(self, failure: LogEvent) -> bool:
        """True if a probe finds what a reset during the outage has left. That instance has not served since."""
        outage = self.current or self.suspected
        if outage is None or failure.action != "probe" or failure.ok is not False or failure.target in self.serving:
            return False
        return bool(self.index.reboots_between(outage.noticed, failure.at, failure.target))

    def _ended(self, node: str, event: LogEvent, *, proven: float) -> None:
        instance = self.serving.pop(node)
        first = instance.doubt or instance.stop or event
        evidence = list(dict.fromkeys((first, event)))
        # Without an earlier sign of health, the stop may be the reaction to a failure that the logs lack.
        earliest = first.at if first is instance.stop and instance.seen is not first else None
        is_decided = instance.seen.kind is LogKind.RESOURCE_ACTION and event.at - instance.seen.at < _REJOINING
        if first is event and is_decided:
            earliest = instance.seen.at
        healthy_at = instance.seen.at if instance.seen.ok else -inf
        errors = self.index.find((LogKind.AGENT_ERROR,), max(healthy_at, first.at - _REJOINING), first.at, node)
        if any(error.resource == self.name for error in errors):
            earliest = None
        self._contradict(event)
        outage = TrackedOutage(self.name, node, earliest or first.at, earliest, proven, evidence)
        self._open(outage, is_extra=instance.is_extra)

    def _seen(self, event: LogEvent) -> None:
        """Apply a line which shows that an instance is serving."""
        node = event.target
        is_new = node not in self.serving or self.serving[node].is_extra
        has_joined = self.index.find((LogKind.PACEMAKER_STARTED,), event.at - _REJOINING, event.at, node)
        is_extra = is_new and (event.action == "probe" or (event.action in ("stop", "demote") and bool(has_joined)))
        outage = self.current
        is_lost_node = outage is not None and outage.node == node and outage.attempt is None
        if outage is not None and is_lost_node and event.at < outage.proven:
            if outage.proven < inf:
                return  # it runs until its node is reset
            self._withdraw()
        self._contradict(event)
        self._serve(event)
        self.serving[node].is_extra = is_extra

    def _serve(self, event: LogEvent) -> None:
        self.serving[event.target] = _Instance(event)
        self.leftovers.clear()
        self.down.pop(event.target, None)
        self.failures.pop(event.target, None)
        self.suspected = None

    def _contradict(self, event: LogEvent) -> None:
        """End the current outage without a start, because the resource has evidently been running."""
        outage = self.current
        if outage is not None and outage.attempt is None and event.at - outage.noticed <= _REJOINING:
            self._withdraw()  # what ended was probably a second instance
        elif outage is not None:
            outage.contradicted_at = event.at
            self.current = None

    def _withdraw(self) -> None:
        self.outages.pop()
        self.current = None

    def _is_open_on(self, node: str) -> bool:
        return self.current is not None and self.current.node == node and not self.current.is_replaced

    def _prove(self, outage: TrackedOutage, at: float, event: LogEvent) -> None:
        if at < outage.proven:
            outage.proven = at
            outage.evidence.append(event)

    def _open(self, outage: TrackedOutage, *, is_extra: bool = False) -> None:
        """Begin an outage, unless another instance still serves or the service is already down."""
        if self.serving or self.current is not None:
            return
        if self.type is ResourceType.CLONE and not self._are_other_nodes_down(outage.node):
            return
        if is_extra:
            self.suspected = outage
            return
        self.suspected = None
        self.current = outage
        self.outages.append(outage)

    def _are_other_nodes_down(self, node: str) -> bool:
        others = set(self.index.nodes) - {node}
        return self.index.knows_all_nodes and others <= {*self.down, *self.handled}


def _destination(event: LogEvent) -> str:
    return event.actor or event.target


def find_outages(index: EventIndex, node_failures: Iterable[NodeFailure]) -> list[TrackedOutage]:
    """Return the outages of all services, oldest first."""
    services = {
        name: _Service(index, name, kind)
        for name, kind in index.resource_types.items()
        if kind is not ResourceType.NO_SERVICE
    }
    recent: dict[str, NodeFailure] = {}
    for step in _in_time_order(index, node_failures):
        if isinstance(step, NodeFailure):
            if step.node not in recent or recent[step.node].until < step.until:
                recent[step.node] = step
            is_total = step.evidence[0].kind is LogKind.BOOT and index.is_after_total_outage(step.evidence[0])
            for service in services.values():
                service.lose(step)
                if is_total:
                    service.lose_all_nodes(step.evidence[0])
        elif step.resource in services:
            failure = recent.get(step.target)
            services[step.resource].add(step, failure if failure and step.at <= failure.until else None)
    outages = [outage for service in services.values() for outage in service.outages]
    return sorted(outages, key=lambda outage: (outage.noticed, outage.resource))


def _in_time_order(index: EventIndex, node_failures: Iterable[NodeFailure]) -> Iterator[LogEvent | NodeFailure]:
    def time_of(step: LogEvent | NodeFailure) -> float:
        return step.noticed if isinstance(step, NodeFailure) else step.at

    events = (event for event in index.events if event.resource)
    return merge(sorted(node_failures, key=time_of), events, key=time_of)


@dataclass(frozen=True, slots=True)
class NodeFailure:
    """A node was lost, fenced or rebooted."""

    node: str
    noticed: float
    earliest: float | None
    """The last time at which the node was certainly unaffected, or None if the logs do not show one."""
    down_at: float
    """The time by which its resources were certainly down. It is infinite if the node was only lost."""
    until: float
    """The time at which the cluster had dealt with the failure."""
    evidence: tuple[LogEvent, ...]
    failed_resources: frozenset[str] = frozenset()
    """These resources may have been down before the node was."""
    returned: float = inf
    """When a node that was only lost rejoined, with whatever it had kept running."""
