"""The observer of services during a change. Pure.

A state alone can be stale or incomplete while a node leaves or joins, and a switchover fits between two queries. The
operation records in the CIB therefore decide whether a service was interrupted, and when.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from enum import StrEnum

from corotui.classes import dataclass
from corotui.engine.observe.deviations import Deviation, DeviationKind, down_services
from corotui.engine.predict.assumptions import Assumptions, Instance
from corotui.engine.predict.sample import Sample
from corotui.stack.pacemaker.cib_history import AgentOperation, OperationResult
from corotui.stack.pacemaker.moves import MOVE_PREFIX
from corotui.stack.pacemaker.placement import leading_resource
from corotui.stack.pacemaker.resource import PendingAction, Resource
from corotui.stack.pacemaker.resource_config import ExitCode, Location
from corotui.stack.pacemaker.services import PacemakerService, ServiceState
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.values import PROBE

_MAX_OUTAGES = 5_000
_MAX_DELAY = 240.0
"""How much earlier than the first report of an outage its cause may have occurred, in seconds."""
_ROUNDING = 0.5
"""Pacemaker rounds the start of an operation down to a whole second."""
_LATENCY = 2.0
"""Seconds that a record may need from its node to the result of a query."""
UNOBSERVED_AFTER = 10.0
"""The seconds between two samples above which the time between them counts as not observed."""
_INTERVENTIONS = (DeviationKind.NODE_WITHDRAWN, DeviationKind.PACEMAKER_STOPPED, DeviationKind.MAINTENANCE_ENDED)
_FAILURES = (DeviationKind.RESOURCE_FAILED, DeviationKind.NODE_LOST, DeviationKind.FENCING, DeviationKind.QUORUM_LOST)


class OutageCause(StrEnum):
    """What began an outage. The values appear in JSON and in the journal."""

    CHANGE = "change"
    FAILURE = "failure"
    """A resource or a node failed, although the change did not plan that."""
    SOMEONE_ELSE = "someone-else"
    """A constraint, a standby or a stop that is not part of the change."""
    EARLIER = "earlier"
    """The service was down when the change began."""
    UNKNOWN = "unknown"


class Witness(StrEnum):
    """What has shown an outage. The values appear in JSON and in the journal."""

    PACEMAKER = "pacemaker"
    CHECK = "check"
    PROBE = "probe"


@dataclass(frozen=True, slots=True)
class MeasuredOutage:
    """One interval in which a service was down or its writes hung, in Unix seconds by this machine's clock."""

    service: str
    since: float
    until: float | None
    """None if the service is still down."""
    sources: tuple[str, ...] = ()
    targets: tuple[str, ...] = ()
    cause: OutageCause = OutageCause.UNKNOWN
    is_upper_bound: bool = True
    """True if the time of a query stands in for that of an operation, so the outage may have been shorter."""
    writes_hung: bool = False
    """True if the service was running, but its commits had to wait for a synchronous standby."""
    seen_by: Witness = Witness.PACEMAKER
    """The service's check or probe, if that failed while Pacemaker reported the service as started."""

    @property
    def is_from_client(self) -> bool:
        return self.seen_by is not Witness.PACEMAKER

    @property
    def known_since(self) -> float | None:
        """None if the outage began before the change."""
        return None if self.cause is OutageCause.EARLIER else self.since


@dataclass(frozen=True, slots=True)
class UnobservedPeriod:
    """A time for which nothing shows whether a service was down, in Unix seconds by this machine's clock."""

    service: str
    """Empty for all services."""
    since: float
    until: float
    unfenced: tuple[str, ...] = ()
    """The nodes on which it may have kept running when it started elsewhere."""


@dataclass(frozen=True, slots=True)
class LastWorking:
    """When and where a service last worked."""

    at: float
    hosts: tuple[str, ...]
    is_down: bool = False
    """True if the service has been down since."""
    nodes: Mapping[str, tuple[str, ...]] = frozendict()
    """The nodes on which each of its resources served clients."""
    records: tuple[str, ...] = ()
    """The keys of the operation records of these instances. Empty if they were not read."""
    cause: OutageCause = OutageCause.UNKNOWN
    is_upper_bound: bool = True

    def outage(self, service: str) -> MeasuredOutage:
        """Return the outage that has followed."""
        return MeasuredOutage(service, self.at, None, self.hosts, (), self.cause, self.is_upper_bound)


@dataclass(frozen=True, slots=True)
class Availability:
    """What the journal stores about the services, so that another process can continue the observation."""

    services: Mapping[str, LastWorking] = frozendict()
    ended: tuple[MeasuredOutage, ...] = ()
    unobserved: tuple[UnobservedPeriod, ...] = ()

    @classmethod
    def of(cls, outages: Collection[MeasuredOutage]) -> Availability:
        """Return the availability from which the observation of these outages continues."""
        down = {}
        for item in outages:
            if item.until is None:
                down[item.service] = LastWorking(item.since, item.sources, is_down=True, cause=item.cause)
        return cls(down, tuple(item for item in outages if item.until is not None))

    @property
    def outages(self) -> tuple[MeasuredOutage, ...]:
        """The outages that have ended, and then those that have not."""
        return (*self.ended, *(last.outage(name) for name, last in self.services.items() if last.is_down))


@dataclass(frozen=True, slots=True)
class Circumstances:
    """What the supervisor knows besides a sample. Nodes have corotui's names."""

    away: Collection[str] = ()
    """The nodes that the change has taken down. In maintenance mode, they may still run their services."""
    detached: Collection[str] = ()
    """The lost nodes that still run their services, which a restarted Pacemaker does not know."""
    lost: Mapping[str, float] = frozendict()
    """The time at which each failed node was first missed."""
    suspected_at: Callable[[str], Iterable[float]] = lambda _: ()
    """Returns the times at which corotui's own checks of a resource failed."""
    deviations: Collection[Deviation] = ()
    """The deviations in the sample."""


@dataclass(frozen=True, slots=True)
class _Record:
    """An operation with its times by this machine's clock."""

    operation: AgentOperation
    began: float
    ended: float
    is_timed: bool
    """False if the times are those of the queries before and after the operation."""
    is_new: bool = True

    @classmethod
    def between(cls, operation: AgentOperation, earliest: float, latest: float) -> _Record:
        """Time a record that has appeared between two queries. Its node's clock counts only if it agrees with that."""
        action = operation.action
        began = action.at + _ROUNDING
        # A recurring monitor has the time of its result, and any other operation that of its start.
        seconds = 0.0 if action.interval else action.seconds
        if earliest - _LATENCY <= began + seconds <= latest + _ROUNDING:
            return cls(operation, min(began, latest), min(began + seconds, latest), is_timed=True)
        return cls(operation, earliest - seconds, latest, is_timed=False)

    def activates(self, resource: Resource) -> bool:
        task = "promote" if resource.needs_promotion else "start"
        return self.operation.action.task == task and self.operation.result is OperationResult.OK

    def interrupts(self, resource: Resource) -> bool:
        """True if the record shows that its instance did not serve clients."""
        task = self.operation.action.task
        if task == "start" and resource.needs_promotion:
            return True
        if task in ("start", "promote"):
            return self.operation.result is not OperationResult.OK
        return task in ("stop", "demote") or self.is_crash

    @property
    def is_crash(self) -> bool:
        """True if a monitor or a probe has found the instance failed or stopped."""
        action = self.operation.action
        has_failed = self.operation.result is OperationResult.FAILED or action.exit_code == ExitCode.NOT_RUNNING
        return action.task in ("monitor", PROBE) and has_failed


class ServiceObserver:
    """Derives the outages from successive samples.

    A service counts as down while two samples agree on that. Once it works, the outage is kept only with a record.
    """

    def __init__(
        self, assumed: Assumptions, planned: Collection[str], began: float, saved: Availability | None = None
    ) -> None:
        """`planned` are the services that the plan leaves down, and `began` is the Unix time of the change's start."""
        self._assumed = assumed
        self._planned = planned
        self._began = began
        self._last: dict[str, LastWorking] = {}
        self._ended: list[MeasuredOutage] = []
        self._unobserved: list[UnobservedPeriod] = []
        self._unknown: set[str] = set()  # the services whose state has been unknown since the change began
        self._unmanaged: set[str] = set()  # the services that were unmanaged when they last worked
        before = assumed.pacemaker
        for service in before.services if before else ():
            if service.state is ServiceState.UNKNOWN:
                self._unknown.add(service.name)
            if not service.main.managed:
                self._unmanaged.add(service.name)
            if before and service.is_working:
                nodes = {resource.name: resource.serving for resource in service.resources}
                self._last[service.name] = LastWorking(before.taken_at, _hosts(service, nodes, before), nodes=nodes)
        if saved is not None:
            self._last |= saved.services
            self._ended += saved.ended
            self._unobserved += saved.unobserved
            self._unknown -= saved.services.keys()
        self._sampled_at = min((last.at for last in self._last.values()), default=began)
        self._records: dict[Instance, dict[str, _Record]] = {}
        self._locations: Collection[Location] | None = None  # the constraints of the first sample
        self._seen_down: set[str] = set()
        self._unclean: set[str] = set()  # the nodes that any sample has shown as failed
        # By service, since it last worked:
        self._losses: dict[str, dict[Instance, _Record]] = {}
        self._causes: dict[str, OutageCause] = {}

    @property
    def outages(self) -> tuple[MeasuredOutage, ...]:
        """All outages, whether or not they have ended. Those of one service are in order."""
        return (*self._ended, *self.ongoing)

    @property
    def ongoing(self) -> tuple[MeasuredOutage, ...]:
        """The services that are down now."""
        return Availability(self._last).outages

    @property
    def availability(self) -> Availability:
        """The services that have worked during the change, and their outages since."""
        services = {name: last for name, last in self._last.items() if last.cause is not OutageCause.EARLIER}
        ended = tuple(item for item in self._ended if item.cause is not OutageCause.EARLIER)
        return Availability(services, ended, tuple(self._unobserved))

    def unobserved(self, now: float) -> tuple[UnobservedPeriod, ...]:
        """Return the times for which an outage can be neither shown nor ruled out."""
        return (*self._unobserved, *(UnobservedPeriod(name, self._began, now) for name in sorted(self._unknown)))

    @property
    def unplanned(self) -> list[str]:
        """The services that have gone down in this run, although the plan did not announce a lasting outage."""
        down = [outage.service for outage in self.ongoing if outage.cause is not OutageCause.EARLIER]
        return [name for name in down if name not in self._planned]

    @property
    def needs_confirmation(self) -> bool:
        """True if only the last sample shows an outage."""
        return bool(self._seen_down - {outage.service for outage in self.ongoing})

    def is_working(self, name: str) -> bool:
        """True if a service has worked, and nothing has suggested an outage since."""
        return name in self._last and not self._last[name].is_down and name not in self._causes

    def assume_planned(self, since: float) -> None:
        """Count the services that the plan stops as down, although no sample shows that."""
        for name in self._planned:
            last = self._last.get(name, LastWorking(since, ()))
            if not last.is_down:
                self._last[name] = replace(last, at=since, is_down=True, cause=OutageCause.CHANGE)

    def update(self, sample: Sample, known: Circumstances) -> None:
        """Evaluate the next sample."""
        self._read_records(sample)
        down = set(down_services(self._assumed, sample, known.lost, known.away))
        self._unclean.update(node.name for node in sample.state.nodes if node.unclean and not sample.state.maintenance)
        self._unknown &= {service.name for service in sample.state.services}
        wanted = set()
        for service in sample.state.services:
            name = service.name
            if name in self._unknown and service.state is not ServiceState.UNKNOWN:
                self._unknown.remove(name)
                if self._locations is not None:  # otherwise the first sample knows it
                    self._unobserved.append(UnobservedPeriod(name, self._began, sample.state.taken_at))
            last = self._last.get(name)
            if last and not last.is_down and not self._own_names(last).isdisjoint(known.detached):
                down.discard(name)
            if name in down or service.state is not ServiceState.DISABLED:
                wanted.add(name)
                self._follow(service, sample, known, is_down=name in down)
        self._last = {name: last for name, last in self._last.items() if name in wanted}
        self._seen_down = down
        self._sampled_at = sample.state.taken_at
        if self._locations is None:
            self._locations = sample.cib.config.locations

    def _read_records(self, sample: Sample) -> None:
        """An instance without records keeps its earlier ones, because an election erases and rewrites the history."""
        records: dict[Instance, dict[str, _Record]] = {}
        for operation in sample.cib.history.latest:
            instance = (operation.action.resource, operation.action.node)
            if earlier := self._records.get(instance, {}).get(operation.key):
                record = replace(earlier, is_new=False)
            else:
                record = _Record.between(operation, self._sampled_at, sample.state.taken_at)
                if self._locations is None and operation.result is OperationResult.FAILED:
                    record = replace(record, is_new=record.is_timed)  # the first sample also has old failures
            records.setdefault(instance, {})[operation.key] = record
        self._records |= records

    def _records_of(self, resource: Resource, node: str) -> Collection[_Record]:
        return self._records.get((resource.name, node), {}).values()

    def _follow(self, service: PacemakerService, sample: Sample, known: Circumstances, *, is_down: bool) -> None:
        name = service.name
        now = None if is_down else self._find_working(service, sample)
        is_confirmed = is_down and name in self._seen_down
        last = self._last.get(name)
        if last is None:
            if now is not None or is_confirmed:
                self._last[name] = now or LastWorking(self._began, (), is_down=True, cause=OutageCause.EARLIER)
            return
        self._note_losses(service, last)
        restart = None if now is None else self._find_restart(service, last, now)
        loss = self._find_loss(service, last)
        if name not in self._causes and (is_down or loss or restart):
            self._causes[name] = self._find_cause(service, last, sample, known)
        doubt = None if now is None else self._find_doubt(service, last, loss, sample, known)
        if not last.is_down and (is_confirmed or restart):
            last = self._as_down(service, last, known)
        self._last[name] = now or last
        if now is None:
            return
        is_recorded = restart or loss or now.hosts != last.hosts
        if last.is_down and is_recorded and len(self._ended) < _MAX_OUTAGES:
            outage = _ended(last.outage(name), now, restart)
            if doubt is None:
                self._ended.append(outage)
            elif len(self._unobserved) < _MAX_OUTAGES:
                self._unobserved.append(UnobservedPeriod(name, outage.since, outage.until or now.at, doubt))
        self._unmanaged.discard(name)
        if not service.main.managed:
            self._unmanaged.add(name)
        self._losses.pop(name, None)
        self._causes.pop(name, None)

    def _find_doubt(
        self, service: PacemakerService, last: LastWorking, loss: _Record | None, sample: Sample, known: Circumstances
    ) -> tuple[str, ...] | None:
        """Return None if a new start shows an outage. Otherwise return the nodes that may still run the service."""
        hosts = self._own_names(last)
        has_left = bool(last.hosts) and sample.state.online_names.isdisjoint(last.hosts)
        has_failed = not hosts.isdisjoint({*known.lost, *self._assumed.resets}) or self._unclean.intersection(
            last.hosts
        )
        # A node that leaves cleanly in maintenance mode stops nothing, and is not fenced.
        if service.name in self._unmanaged and has_left and loss is None and not has_failed:
            return last.hosts
        # The new instances of a clone may have started before the old ones ended.
        resource = leading_resource(service)
        is_timed = loss is not None and loss.is_timed
        has_gap = sample.state.taken_at - self._sampled_at > UNOBSERVED_AFTER
        if resource.is_clone and not resource.needs_promotion and has_gap and not last.is_down and not is_timed:
            return ()
        return None

    def _find_working(self, service: PacemakerService, sample: Sample) -> LastWorking | None:
        """Return where a service works, or None unless the state and the records agree that it does."""
        if not service.is_working:
            return None
        nodes = {}
        keys: list[str] = []
        for resource in service.resources:
            serving = tuple(node for node in resource.serving if self._is_serving(resource, node, sample))
            if resource.is_serving and not serving:
                return None
            nodes[resource.name] = serving
            for node in serving:
                keys += self._records.get((resource.name, node), ())
        hosts = _hosts(service, nodes, sample.state)
        return LastWorking(sample.state.taken_at, hosts, nodes=nodes, records=tuple(keys))

    def _is_serving(self, resource: Resource, node: str, sample: Sample) -> bool:
        """Pacemaker lists the old roles of a lost node until its fencing is confirmed, even if it has booted since."""
        state = sample.state
        is_absent = any(item.name == node and (item.unclean or not item.online) for item in state.nodes)
        if is_absent or node in state.pending_fencing:
            return False
        if resource.transitions.get(node) in (PendingAction.DEMOTING, PendingAction.PROMOTING):
            return False
        records = self._records_of(resource, node)
        if records and not sample.has_result((resource.name, node)):
            return False
        # The CIB is read after the state, so it can be ahead.
        newest = max(records, key=lambda record: record.operation.rank, default=None)
        if newest is None or not newest.interrupts(resource):
            return True
        is_unpromoted = resource.needs_promotion and resource.managed and not newest.is_crash
        return not newest.is_new and not is_unpromoted

    def _note_losses(self, service: PacemakerService, last: LastWorking) -> None:
        """Keep the first record that ends each serving instance, because the next operation overwrites it."""
        losses = self._losses.setdefault(service.name, {})
        for resource in service.resources:
            for node in last.nodes.get(resource.name, last.hosts):
                for record in sorted(self._records_of(resource, node), key=lambda record: record.operation.rank):
                    if record.is_new and record.interrupts(resource) and record.operation.key not in last.records:
                        losses.setdefault((resource.name, node), record)

    def _find_loss(self, service: PacemakerService, last: LastWorking) -> _Record | None:
        """Return the first record with which a resource lost its last serving instance."""
        losses = self._losses[service.name]
        found = []
        for resource in service.resources:
            instances = [(resource.name, node) for node in last.nodes.get(resource.name, last.hosts)]
            if not instances or not all(instance in losses for instance in instances):
                continue
            record = max((losses[instance] for instance in instances), key=lambda record: record.began)
            first_task = "demote" if resource.needs_promotion else "stop"
            if record.operation.action.task not in (first_task, "monitor"):  # the first record was overwritten
                record = replace(record, began=last.at, is_timed=False)
            found.append(record)
        return min(found, key=lambda record: record.began, default=None)

    def _find_restart(self, service: PacemakerService, last: LastWorking, now: LastWorking) -> _Record | None:
        """Return the start or promotion that brought the service back, or None if it needed none."""
        found = []
        for resource in service.resources:
            if last.nodes and not last.nodes.get(resource.name):
                continue  # the service has worked without this resource
            starts = {}
            for node in now.nodes[resource.name]:
                may_be_old = not last.records and not last.is_down and node in last.nodes.get(resource.name, last.hosts)
                for record in self._records_of(resource, node):
                    if record.activates(resource) and record.operation.key not in last.records and not may_be_old:
                        starts[node] = record
            needed = 1 if resource.needs_promotion else resource.min_instances
            if starts and len(now.nodes[resource.name]) - len(starts) < needed:
                found += sorted(starts.values(), key=lambda record: record.ended)[:needed]
        return max(found, key=lambda record: record.ended, default=None)

    def _as_down(self, service: PacemakerService, last: LastWorking, known: Circumstances) -> LastWorking:
        """Return `last` with the beginning and the cause of the outage that has followed it."""
        loss = self._find_loss(service, last)
        since = last.at if loss is None else loss.began
        signs = [known.lost[node] for node in self._own_names(last) if node in known.lost]
        for resource in service.resources:
            signs += known.suspected_at(resource.name)
        previous = max((item.until or 0.0 for item in self._ended if item.service == service.name), default=0.0)
        earliest = max(self._began, since - _MAX_DELAY, previous)
        since = min([max(since, previous), *(at for at in signs if at >= earliest)])
        cause = self._causes[service.name]
        return replace(last, at=since, is_down=True, cause=cause, is_upper_bound=loss is None or not loss.is_timed)

    def _find_cause(
        self, service: PacemakerService, last: LastWorking, sample: Sample, known: Circumstances
    ) -> OutageCause:
        """Return the cause of an outage, from the first sample that shows it."""
        hosts = self._own_names(last)
        unclean = {self._assumed.own_name(node.name) for node in sample.state.nodes if node.unclean}
        kinds = {item.kind for item in known.deviations if not item.nodes or not hosts.isdisjoint(item.nodes)}
        if hosts <= self._assumed.resets:
            return OutageCause.CHANGE
        is_planned = any(resource.name in self._assumed.interrupted for resource in service.resources)
        crashes = [record for record in self._losses[service.name].values() if record.is_crash]
        if is_planned:  # a restarted Pacemaker probes what it has stopped itself
            crashes = [record for record in crashes if record.operation.action.task != PROBE]
        if hosts <= unclean or crashes:
            return OutageCause.FAILURE
        if self._locations is None and last.at < self._began:
            return OutageCause.UNKNOWN  # no process was observing
        if not kinds.isdisjoint(_INTERVENTIONS):
            return OutageCause.SOMEONE_ELSE
        if is_planned and not hosts.isdisjoint(known.away):
            return OutageCause.CHANGE
        if service.main.is_off or self._has_foreign_constraint(service, last, sample):
            return OutageCause.SOMEONE_ELSE
        if not kinds.isdisjoint(_FAILURES):
            return OutageCause.FAILURE
        return OutageCause.CHANGE if is_planned else OutageCause.UNKNOWN

    def _has_foreign_constraint(self, service: PacemakerService, last: LastWorking, sample: Sample) -> bool:
        """True if a constraint that someone has added during the change draws the service from its node."""
        names = {name for resource in service.resources for name in (resource.name, *resource.parents)}
        locations = [location for location in sample.cib.config.locations if location.resource in names]
        if self._locations is None or any(location.name.startswith(MOVE_PREFIX) for location in locations):
            return False
        for location in locations:
            is_repelling = (location.node in last.hosts) == (location.score < 0)
            if location not in self._locations and (is_repelling or not location.node):
                return True
        return False

    def _own_names(self, last: LastWorking) -> set[str]:
        return set(map(self._assumed.own_name, last.hosts))


def _hosts(service: PacemakerService, nodes: Mapping[str, tuple[str, ...]], state: Pacemaker) -> tuple[str, ...]:
    containers = state.container_hosts
    return tuple(sorted(containers.get(node) or node for node in nodes[leading_resource(service).name]))


def _ended(outage: MeasuredOutage, now: LastWorking, restart: _Record | None) -> MeasuredOutage:
    until = now.at if restart is None else restart.ended
    is_bound = outage.is_upper_bound or restart is None or not restart.is_timed
    if outage.cause is OutageCause.FAILURE:
        is_bound = False  # Pacemaker notices a failure only after some time
    return replace(outage, until=max(outage.since, until), targets=now.hosts, is_upper_bound=is_bound)
