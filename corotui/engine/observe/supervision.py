"""Watches the cluster while a change runs, and records where it deviates from the plan's assumptions.

The supervisor only observes. The steps call `check` before they take a node down, and `check_clients` after each
step. `halting.py` reacts.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Collection, Iterable
from contextlib import asynccontextmanager, suppress
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.events import EventSink, Note, Purpose
from corotui.engine.observe.action_watch import ActionWatch
from corotui.engine.observe.check_log import with_check_failures
from corotui.engine.observe.deviation_text import describe_deviations, describe_downtime, describe_unobserved
from corotui.engine.observe.deviations import (
    Deviation,
    DeviationKind,
    pacemaker_deviations,
    ring_deviations,
    with_fail_counts,
)
from corotui.engine.observe.hanging_writes import WriteObserver
from corotui.engine.observe.instance_checks import InstanceChecks, watched_instances
from corotui.engine.observe.outages import (
    UNOBSERVED_AFTER,
    Circumstances,
    MeasuredOutage,
    OutageCause,
    ServiceObserver,
    UnobservedPeriod,
)
from corotui.engine.observe.probe import CLIENT_LIMIT
from corotui.engine.observe.service_checks import ClientChecks, ServiceScene
from corotui.engine.observe.waits import HaltedError, Waits, cancel
from corotui.engine.observe.witnesses import Witnesses
from corotui.engine.observe.write_watch import WriteWatch
from corotui.engine.outcome import Outcome
from corotui.engine.predict.assumptions import Assumptions
from corotui.engine.predict.sample import Sample
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError
from corotui.monitor import query as ring_query
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.model import Ring
from corotui.ssh.abandonable import AbandonableShell
from corotui.ssh.fanout import Shells, StopRequest, attempts, gather_or_raise
from corotui.stack.pacemaker.status import Pacemaker

CHECK_LIMIT = 120.0
"""How long a step waits for Pacemaker to elect a DC and to probe a restarted node, in seconds."""
_PAUSE = 1.5
_CHECK_PAUSE = 0.3
_FRESH_FOR = 1.0
"""Seconds for which the check before the commit also counts for the first node."""
_FOLLOW_LIMIT = 15.0
"""Seconds for which the end of a change waits until a standby has connected. PostgreSQL retries every 5 s."""
_DEAD_AFTER = 3.0
"""Seconds after which a node that has left the membership and does not respond over SSH is given up."""


@dataclass(frozen=True, slots=True)
class Supervised:
    """The parts of a plan that the supervision needs."""

    assumed: Assumptions
    expected_ring: ExpectedRing
    down_services: tuple[str, ...]
    """The services that the plan leaves down."""
    pacemaker_nodes: tuple[str, ...] = ()
    """The nodes on which the plan stops or starts Pacemaker."""
    reaction: str = "corotui takes no further node down."
    """The sentence that follows the report of the first deviation."""
    on_sample: Callable[[Sample], None] | None = None
    """Is called with each state of the resources that can be compared."""
    observer: ServiceObserver | None = None
    """Continues the observation of an earlier part of the change."""
    writes: WriteObserver | None = None
    """The same for hanging writes."""
    has_services: bool = False
    """True if the cluster has services, even if Pacemaker was stopped when the plan was made."""


class Supervisor:
    """Compares the cluster with the assumptions of one run.

    A deviation is recorded once two successive queries show it, because the outputs of one query are not consistent
    with each other. It stays recorded for the rest of the run.
    """

    def __init__(
        self, plan: Supervised, shells: Shells, report: EventSink, stop: StopRequest, clients: ClientChecks
    ) -> None:
        assumed = plan.assumed
        self.clients = clients
        self.assumed = assumed
        self._expected_ring = plan.expected_ring
        self._abandonable = {name: AbandonableShell(shell, self._lose_connection) for name, shell in shells.ok.items()}
        self.shells = Shells({**shells.by_node, **self._abandonable})
        """The shells for all work of the run. They do not wait for a node that has died."""
        self.waits = Waits(report, stop)
        self.deviations: list[Deviation] = []
        self.away: set[str] = set()
        """The nodes that the change has taken down, and that have not rejoined."""
        self.downtime = plan.observer or ServiceObserver(assumed, plan.down_services, time.time())
        self.writes = plan.writes or WriteObserver(time.time())
        self.last: Sample | None = None
        """The last state of the resources that a member reported."""
        self.is_blind = False
        """True if the cluster runs Pacemaker, but the last query of its state had no result."""
        self.shutdown_blocked = asyncio.Event()
        self._report = report
        self._reaction = plan.reaction
        self._on_sample = plan.on_sample
        self._pacemaker_nodes = tuple(dict.fromkeys((*assumed.pacemaker_names, *plan.pacemaker_nodes)))
        self._stop = stop
        self._write_watch = WriteWatch(assumed, shells, self.downtime, self.writes)
        self._witnesses = Witnesses(self.shells)
        self._checks = InstanceChecks(self.shells, assumed, lambda name: name not in self.away)
        self._maintenance = None if assumed.pacemaker is None else assumed.pacemaker.maintenance
        self._actions = ActionWatch(assumed, self.shells, report, self.waits)
        self._began = time.time()
        self._has_services = plan.has_services or bool(assumed.pacemaker and assumed.pacemaker.services)
        self._taken_down_at = time.time()
        self._phase = 0  # counts the changes of what is expected; a query that overlaps one is discarded
        self._ring_suspects: set[Deviation] = set()
        self._suspects: set[Deviation] = set()
        self._reported: set[MeasuredOutage] = set()
        self._checked = (-1, 0.0)  # the phase and the end of the last complete check
        self._clients_phase = -1  # the phase of the last wait for the services' checks
        self._first_trouble: dict[str, float] = {}  # by node, in Unix seconds
        self._alive: set[str] = set()  # the lost nodes that have responded over SSH since
        self._one_query = asyncio.Lock()
        self._tasks: set[asyncio.Task[None]] = set()

    @asynccontextmanager
    async def watching(self) -> AsyncIterator[None]:
        """Poll Pacemaker and the services' checks in the background within this context."""
        await self.begin_client_checks()
        if not self.clients.is_empty:
            self._tasks.add(asyncio.create_task(self.clients.follow(self._last_scene, self._query_scene)))
        if self._pacemaker_nodes:
            self._tasks.add(asyncio.create_task(self._poll()))
            self._tasks.add(asyncio.create_task(self.follow_writes()))
        try:
            yield
        finally:
            await self._checks.stop()
            await cancel(*self._tasks)
        await self.see_last_writes()
        await self.see_last_clients()

    @property
    def outages(self) -> tuple[MeasuredOutage, ...]:
        """All times in which clients could not use a service, because it was down or its writes hung."""
        return (*with_check_failures(self.downtime.outages, self.clients.log), *self.writes.waits)

    @property
    def notable_outages(self) -> tuple[MeasuredOutage, ...]:
        """The outages without the ended ones that only Pacemaker has reported, which a plan announces."""
        return tuple(item for item in self.outages if item.until is None or item.writes_hung or item.is_from_client)

    def unobserved(self, *, is_verified: bool) -> tuple[UnobservedPeriod, ...]:
        """Return the times that were not observed. Without `is_verified`, that includes any since the last sample."""
        now = time.time()
        periods = self.downtime.unobserved(now)
        seen_at = self._began if self.last is None else self.last.state.taken_at
        if self._has_services and not is_verified and now - seen_at > UNOBSERVED_AFTER:
            periods += (UnobservedPeriod("", seen_at, now),)
        return periods

    def complete(self, outcome: Outcome) -> Outcome:
        """Return the outcome with the times that were not observed, and the way back from a failing check."""
        periods = self.unobserved(is_verified=outcome.status is RolloutStatus.DONE)
        what = " ".join((outcome.what, *describe_unobserved(periods)))
        return self.clients.with_way_back(replace(outcome, what=what, unobserved=periods))

    async def begin_client_checks(self) -> None:
        """Find out which checks and probes pass before the change. Only the first call of a change does anything."""
        if self.clients.is_empty:
            return
        with suppress(HaltedError):  # the steps notice the interruption
            first = self.clients.begin(self._scene(self.assumed.pacemaker))
            for sentence in await self.waits.wait(self.clients.awaited, CLIENT_LIMIT, first):
                self._report(Note(text=sentence, is_warning=True))

    async def check_clients(self) -> bool:
        """Wait for the services' checks and probes after a step. True unless the cluster is disturbed.

        Raises HaltedError after a second Ctrl+C. The first ends the wait with the present results.
        """
        if not self.clients.is_empty and not self.is_disturbed:
            work = self.clients.confirm(
                self._query_scene, self.waits, lambda: self._stop.requested or self.is_disturbed
            )
            self.record(await self.waits.wait(self.clients.awaited, CLIENT_LIMIT, work, is_patient=True))
            self._clients_phase = self._phase
        return not self.is_disturbed

    async def check_step(self) -> bool:
        """Like `check`, after a step that may have affected the services."""
        return await self.check_clients() and await self.check()

    async def see_last_clients(self) -> None:
        """Run the checks unless the last step has waited for them, so that the result has their present state."""
        is_current = self._clients_phase == self._phase and not self.deviations
        if self.clients.is_empty or self.waits.abandoned or is_current:
            return
        with suppress(HaltedError):
            await self.waits.wait(self.clients.awaited, CLIENT_LIMIT, self.clients.refresh(self._query_scene))

    async def _query_scene(self) -> ServiceScene:
        if self._comparable_witnesses():
            sample = await self._sample()
        else:  # the change has started Pacemaker, or has restarted it everywhere
            sample = await self._witnesses.sample([name for name in self._pacemaker_nodes if name not in self.away])
        if sample is None and self.last is not None and self.last.state.maintenance:
            sample = self.last  # unmanaged services stay where they are
        return self._scene(None if sample is None else sample.state)

    def _last_scene(self) -> ServiceScene:
        return self._scene(None if self.last is None else self.last.state)

    def _scene(self, state: Pacemaker | None) -> ServiceScene:
        own_names: dict[str, str] = {}
        for node in state.members if state else ():
            for name in (self.assumed.own_name(node.name), self._expected_ring.names.get(node.node_id or 0)):
                if name is not None and name in self.shells.by_node:
                    own_names.setdefault(node.name, name)
        runs_pacemaker = any(name not in self.away for name in self._pacemaker_nodes)
        return ServiceScene(state, self.shells, own_names, runs_pacemaker, self.assumed.pacemaker, bool(self.away))

    async def follow_writes(self) -> None:
        """Query the primaries until cancelled."""
        while True:
            await self._query_writes()
            await asyncio.sleep(_PAUSE)

    async def _query_writes(self) -> None:
        if self.last is None:
            return
        cause = OutageCause.UNKNOWN
        if self.is_disturbed and not self.assumed.resets:
            cause = OutageCause.FAILURE
        elif self.away or self.assumed.interrupted:
            cause = OutageCause.CHANGE
        await self._write_watch.query(self.last, cause)

    async def see_last_writes(self) -> None:
        """Pacemaker is idle some seconds before a standby follows its new primary."""
        async for _ in attempts(_FOLLOW_LIMIT, _CHECK_PAUSE):
            if self._stop.requested or self.is_blind or self.last is None:
                return
            await self._query_writes()
            if not self._write_watch.may_change_soon(self.last):
                return

    def unverified_nodes(self, failed: Collection[str] = ()) -> list[str]:
        """Return the lost or `failed` nodes that may have taken a service with them, although no sample shows that."""
        lost = self.nodes_with(DeviationKind.NODE_LOST, DeviationKind.NODE_UNREACHABLE, DeviationKind.FENCING)
        suspects = {*lost, *failed}
        if self.last is not None and self.last.state.maintenance:
            return sorted(suspects)  # Pacemaker does not report what happens to unmanaged resources
        working = [last for last in self.downtime.availability.services.values() if not last.is_down]
        hosts = {self.assumed.own_name(host) for last in working for host in last.hosts}
        return sorted(suspects & (hosts | self.assumed.resets))

    def take_down(self, names: Iterable[str]) -> None:
        """Expect these nodes to leave."""
        self.away.update(names)
        self._taken_down_at = time.time()
        self._phase += 1

    def expect_back(self, names: Iterable[str]) -> None:
        """Expect these nodes to stay, because they have rejoined."""
        self.away.difference_update(names)
        self._phase += 1

    async def expect_maintenance(self, is_on: bool | None) -> None:
        """Expect this run's maintenance mode to be on or off. None means that the mode is about to be switched."""
        self._maintenance = is_on
        self._phase += 1
        await self._checks.stop()
        if is_on and self.last is None:
            await self.check_services()
        if is_on and self.last is not None:
            self._checks.start(watched_instances(self.assumed, self.last.cib.config))

    def nodes_with(self, *kinds: DeviationKind) -> set[str]:
        """Return the nodes of the recorded deviations of these kinds."""
        return {node for deviation in self.deviations if deviation.kind in kinds for node in deviation.nodes}

    def detached_nodes(self, sample: Sample) -> set[str]:
        """Return the lost nodes that were stopped cleanly in maintenance mode. Their resources keep running."""
        if not sample.state.maintenance:
            return set()
        stopped = set()
        for node in sample.state.members:
            # After a restart of all other nodes, Pacemaker has forgotten that the stop was clean.
            has_failed = node.unclean and bool(sample.cib.history.probed.get(node.name))
            if not node.online and not node.pending and not has_failed:
                stopped.add(self.assumed.own_name(node.name))
        return (stopped & self._alive) - self.nodes_with(DeviationKind.NODE_UNREACHABLE)

    def has(self, kind: DeviationKind) -> bool:
        """True if a deviation of this kind was recorded."""
        return any(deviation.kind is kind for deviation in self.deviations)

    @property
    def is_disturbed(self) -> bool:
        """True after a deviation in the cluster itself. A lost SSH connection does not affect the cluster."""
        return any(deviation.kind is not DeviationKind.NODE_UNREACHABLE for deviation in self.deviations)

    def record_unplanned_outages(self) -> None:
        """Record the services that did not return after a planned interruption. Call this once Pacemaker is idle."""
        if self._comparable_witnesses():
            self.record(Deviation(DeviationKind.SERVICE_DOWN, name) for name in self.downtime.unplanned)

    def assume_planned_outages(self) -> None:
        """Count the services that the plan stops as down, if no Pacemaker is left to report them."""
        if not self._comparable_witnesses() and self.away:
            self.downtime.assume_planned(self._taken_down_at)

    def raise_if_abandoned(self, name: str) -> None:
        """Raise NodeUnreachableError if the node has left the cluster and does not respond."""
        if name in self._abandonable:
            self._abandonable[name].raise_if_abandoned()

    def resume(self, shells: Shells) -> None:
        """Use these new connections."""
        for name, shell in shells.ok.items():
            if name in self._abandonable:
                self._abandonable[name].resume(shell)

    async def check(self) -> bool:
        """Query the cluster until its state is known. True if it is as the plan assumed.

        Raises HaltedError if the operator interrupts the wait.
        """
        phase, checked_at = self._checked
        if phase == self._phase and time.monotonic() - checked_at < _FRESH_FOR and not self._checks.has_suspects:
            return await self.check_latest()
        if not self.deviations and (self.assumed.members or self.assumed.pacemaker_names):
            await self.waits.wait("the state of all nodes and resources", CHECK_LIMIT, self._check())
            self._checked = (self._phase, time.monotonic())
        return not self.deviations

    async def _check(self) -> None:
        async for _ in attempts(CHECK_LIMIT, _CHECK_PAUSE):
            # All queries run together, so that no result is old when the node stops.
            is_probed, _, _ = await gather_or_raise(
                [self._sample_is_probed(), self._check_instances(), self._query_members()]
            )
            is_clear = not self._suspects and not self._ring_suspects and not self._checks.has_suspects
            if self.deviations or (is_probed and is_clear):
                return
        self.record([Deviation(DeviationKind.UNKNOWN)])

    async def _check_instances(self) -> object:
        if self._checks.is_running:
            await self._checks.check_now()
        return None

    async def _sample_is_probed(self) -> object:
        if not self._comparable_witnesses():
            return True
        sample = await self._sample()
        return sample is not None and self._is_probed(sample)

    def _is_probed(self, sample: Sample) -> bool:
        """True if the state of the resources is known on all nodes that the change has not taken down."""
        before = self.assumed.pacemaker
        names = {name: self.assumed.own_name(name) for name in self.assumed.pacemaker_names.values()}
        present = {name for name, own in names.items() if own not in self.away}
        if any(node.name in present and not node.online for node in sample.state.members):
            return False
        awaited = present.intersection(sample.state.unprobed).difference(before.unprobed if before else ())
        if self._checks.is_running:
            # The probes of a restarted node take several seconds, and the instance checks have the same result.
            unverified = self._checks.unverified_nodes()
            awaited = {name for name in awaited if names[name] in unverified}
        return not awaited

    def prepare_end_of_maintenance(self) -> None:
        """Start no further probes without a reason, because maintenance mode cannot end while one is pending."""
        self._checks.may_probe_blindly = False

    async def check_latest(self) -> bool:
        """True if no deviation has been recorded. Waits for no query, unless the last one looked suspicious."""
        if self._suspects:
            await self.check_services()
        return not self.deviations

    async def check_members(self) -> bool:
        """Query only corosync. True if no deviation has been recorded."""
        if not self.is_disturbed and self.assumed.members:
            await self._query_members()
        if not self.is_disturbed and self._ring_suspects:
            await self._query_members()
        return await self.check_latest()

    async def check_services(self) -> Sample | None:
        """Query only Pacemaker, and return its state. None if no member reports it."""
        sample = await self._sample() if self._comparable_witnesses() else None
        if sample is None:
            self.is_blind = bool(self.assumed.pacemaker_names)
        elif self._suspects or self.downtime.needs_confirmation:
            sample = await self._sample()
        return sample

    async def _query_members(self) -> Ring:
        """Query the membership and quorum. Only the complete query confirms a suspected deviation."""
        return await self.query_ring(with_links=bool(self._ring_suspects))

    async def query_ring(self, expected: ExpectedRing | None = None, *, with_links: bool = True) -> Ring:
        """Query corosync on the nodes of the plan or of `expected`, compare the result, and return it."""
        phase = self._phase
        expected = expected or self._expected_ring
        shells = self.shells.for_nodes(expected.nodes)
        ring = await ring_query.query_ring(shells, expected, purpose=Purpose.POLL, with_links=with_links)
        if phase == self._phase:
            found = ring_deviations(self.assumed, ring, self.away)
            self.record(found & self._ring_suspects)
            self._ring_suspects = found.difference(self.deviations)
        return ring

    def record(self, found: Iterable[Deviation]) -> None:
        """Record deviations, and report those that are new."""
        new = [deviation for deviation in found if deviation not in self.deviations]
        if not new:
            return
        is_first = not self.deviations
        self.deviations += sorted(new, key=lambda deviation: (deviation.kind, deviation.subject, deviation.nodes))
        sentences = describe_downtime([outage for outage in self.downtime.ongoing if outage not in self._reported])
        self._reported.update(self.downtime.ongoing)
        if is_first or any(deviation.kind is not DeviationKind.RESOURCE_STOPPED for deviation in new):
            sentences += describe_deviations(new)
        if is_first and self._reaction:
            sentences.append(self._reaction)
        if sentences:
            self._report(Note(text=" ".join(sentences), is_warning=True))
        for deviation in new:
            if deviation.kind in (DeviationKind.NODE_LOST, DeviationKind.NODE_UNREACHABLE):
                self._first_trouble.setdefault(deviation.nodes[0], time.time())
            if deviation.kind is DeviationKind.NODE_LOST and deviation.nodes[0] in self._abandonable:
                self._tasks.add(asyncio.create_task(self._abandon_if_dead(deviation.nodes[0])))

    def _lose_connection(self, name: str) -> None:
        if name in self.assumed.members and name not in self.assumed.resets:
            self.record([Deviation(DeviationKind.NODE_UNREACHABLE, nodes=(name,))])

    async def _abandon_if_dead(self, name: str) -> None:
        shell = self._abandonable[name]
        try:
            async with asyncio.timeout(_DEAD_AFTER):
                await shell.run("true", purpose=Purpose.POLL)
        except CorotuiError, TimeoutError:
            shell.abandon()
            self.record([Deviation(DeviationKind.NODE_UNREACHABLE, nodes=(name,))])
        else:
            self._alive.add(name)

    def _comparable_witnesses(self) -> list[str]:
        """Return the nodes whose view can be compared. A node that is leaving or joining has an incomplete view."""
        return [name for name in self.assumed.pacemaker_names if name not in self.away]

    async def _poll(self) -> None:
        while True:
            await asyncio.sleep(_CHECK_PAUSE if self._suspects else max(_PAUSE, 3 * self._witnesses.seconds))
            if not self._one_query.locked():
                await self._sample()

    async def _sample(self) -> Sample | None:
        """Query Pacemaker and evaluate the result. Return None if there is no result that can be compared."""
        async with self._one_query:
            phase = self._phase
            comparable = self._comparable_witnesses()
            sample = await self._witnesses.sample(comparable or self._pacemaker_nodes)
            if sample is None and comparable:
                sample = await self._sample_started_nodes()
            if sample is None and comparable:
                # The node that the change is taking down may be the only one left.
                sample = await self._witnesses.sample([name for name in self._pacemaker_nodes if name in self.away])
                if sample is None or not self._is_complete_view(sample):
                    comparable = []
            if sample is None or phase != self._phase:
                return None
            self._actions.report_pending(sample)
            if comparable:
                self._compare(sample)
            await self._detect_blocked_shutdown(sample)
            return sample if comparable else None

    def _is_complete_view(self, sample: Sample) -> bool:
        """True if the node that has responded has quorum, and is neither joining nor leaving."""
        state = sample.state
        name = self.assumed.pacemaker_names.get(state.asked)
        is_staying = any(node.name == name and node.online and not node.shutting_down for node in state.members)
        return state.quorate and is_staying and name not in state.unprobed

    async def _sample_started_nodes(self) -> Sample | None:
        """Query the nodes that the change starts. A new node's view counts only after it has left its own cluster."""
        known = self.assumed.pacemaker_names
        started = [name for name in self._pacemaker_nodes if name not in known and name not in self.away]
        sample = await self._witnesses.sample(started)
        if sample is None or not sample.state.quorate:
            return None
        listed = {node.name for node in sample.state.members}
        return sample if listed.issuperset(known.values()) else None

    def _compare(self, sample: Sample) -> None:
        if self.last is None:
            self.assumed = with_fail_counts(self.assumed, sample)
        self.last = sample
        self.is_blind = False
        detached = self.detached_nodes(sample)
        failed = self.nodes_with(DeviationKind.NODE_LOST) - detached
        lost = {name: self._first_trouble[name] for name in failed}
        found = pacemaker_deviations(self.assumed, sample, self.away, self._maintenance)
        self.downtime.update(sample, Circumstances(self.away, detached, lost, self._checks.suspected_at, found))
        if self._on_sample is not None:
            self._on_sample(sample)
        self.record(found & self._suspects)
        self._suspects = found.difference(self.deviations)

    async def _detect_blocked_shutdown(self, sample: Sample) -> None:
        if self.shutdown_blocked.is_set():
            return
        blocked = await self._actions.blocked_shutdowns(sample, self.away)
        if blocked:
            self.record(blocked)
            self.shutdown_blocked.set()
