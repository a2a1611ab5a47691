"""Monitor the cluster, record its history, and follow the rollouts of other corotui processes."""

import asyncio
import time
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing, asynccontextmanager, nullcontext, suppress
from dataclasses import field, replace
from functools import cached_property, partial

from corotui.changes.failover_test.record import read_failover
from corotui.classes import dataclass
from corotui.cluster.events import Purpose, StepChanged
from corotui.directory.approvals import is_approved
from corotui.directory.directory import Directory
from corotui.engine.record.journal import STEPS, Journal, JournalEntry, RunRecord, is_in_progress
from corotui.engine.record.recorder import close_ended_elsewhere
from corotui.engine.record.unfinished import UnfinishedWatch
from corotui.errors import CorotuiError, WorkError
from corotui.logs.model import LogLine
from corotui.memory import release_memory
from corotui.monitor.acknowledgement import without_acknowledged
from corotui.monitor.bug_log import BugLog
from corotui.monitor.changes.record import newest_record
from corotui.monitor.events.kinds import EventSource
from corotui.monitor.events.outages import OutageTracker
from corotui.monitor.events.tracker import ChangeTracker
from corotui.monitor.history.fill import fill_last_gap
from corotui.monitor.history.record import recording
from corotui.monitor.history.store import as_inferred, latest_events, recent_past
from corotui.monitor.journal_stream import follow_logs
from corotui.monitor.model import Ring, RingEvent, runs_only_default_conf
from corotui.monitor.overview.model import are_services_unread
from corotui.monitor.overview.nodes import overview_nodes
from corotui.monitor.query import query_ring
from corotui.monitor.services.checks import CheckTracker, CheckWatch
from corotui.monitor.services.probes import ProbeWatch
from corotui.monitor.services.query import OpenShell
from corotui.monitor.stability.watch import StabilityWatch
from corotui.monitor.suspensions import LATE_REPORT, Gaps, LateReports, longest_pause
from corotui.monitor.watch import watch as watch_ring
from corotui.past.ring.model import RECENT, WEEK
from corotui.ssh.fanout import wait_for_event
from corotui.stack.pacemaker.cib_history import OperationResult
from corotui.stack.pacemaker.inspection import fetch_errors, inspect_pacemaker
from corotui.stack.pacemaker.resource_config import AgentAction
from corotui.stack.pacemaker.scheduler_output import Inspection
from corotui.workflow.acknowledgements import read_acknowledgement
from corotui.workflow.additions import AdditionWatch
from corotui.workflow.changes.reboot_status import read_reboot_status, reboot_status
from corotui.workflow.diagnosis.missed_changes import with_outside_changes
from corotui.workflow.diagnosis.unasked_diagnosis import UnaskedDiagnosis
from corotui.workflow.local_state import LocalState
from corotui.workflow.log_events import MAX_RING_EVENTS, SHOWN_PERIOD, LiveLogEvents, LogEventReader
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.outdated_results import is_error_outdated
from corotui.workflow.state import FAILOVER_VIEW, Progress, ProgressKind, Step, WorkflowState

_FIRST_SERVICES = 3.0  # seconds for which the logs of a gap wait for the first state of the services
_MAX_EXPLAINED = 4  # failed actions whose logs are read for the details
_SNAPSHOT_PAUSE = 0.5  # seconds
_COLLECTION = 120.0  # seconds between two releases of memory
_POLL_INTERVAL = 0.5  # seconds between two reads of the journal


@dataclass
class WatchedRing(Operations):
    """Monitors the cluster state."""

    directory: Directory
    shells: NodeShells
    local: LocalState
    diagnoses_unasked: bool = field(default=False, init=False)
    """True if a symptom starts a diagnosis in the background."""
    _check_events: CheckTracker = field(default_factory=CheckTracker, init=False)
    _outage_events: OutageTracker = field(default_factory=OutageTracker, init=False)

    @cached_property
    def _bugs(self) -> BugLog:
        return BugLog(self.store.report)

    @property
    def log_events(self) -> LogEventReader:
        """Reads fencings, reboots and promotions from the nodes' logs."""
        return LogEventReader(self.store, self.directory, self.shells)

    async def inspect(self, is_relevant: Callable[[AgentAction], bool]) -> Inspection:
        """Query the scores and operations, and the logged errors of the latest failures that `is_relevant` selects.

        This changes nothing and is not an operation, so it can run during a change. Raises the errors of
        `inspect_pacemaker`.
        """
        ring = self.state.ring
        if ring is None or ring.pacemaker is None:
            raise WorkError("No node has reported the state of Pacemaker.", changed="")
        connections = await self.shells.connections()
        inspection = await inspect_pacemaker(await connections.shell(ring.pacemaker.asked))
        failed = [item.action for item in inspection.operations if item.result is OperationResult.FAILED]
        failures = list(filter(is_relevant, failed))[:_MAX_EXPLAINED]
        errors = await asyncio.gather(*(query_errors(ring, failure, connections.shell) for failure in failures))
        return replace(inspection, errors=dict(zip(failures, errors, strict=True)))

    def _close_ended_elsewhere(self, ring: Ring) -> None:
        record = newest_record(view.changes.record for view in ring.nodes if view.changes is not None)
        with Journal(self.directory) as journal:
            close_ended_elsewhere(journal, record, self.store.report)

    def _with_outside_changes(self, ring: Ring) -> Ring:
        return with_outside_changes(ring, self.directory, self.state.cluster.nodes, self.state.conf)

    async def _with_checks(
        self, changes: AsyncGenerator[Ring | RingEvent], shell: OpenShell, stability: StabilityWatch
    ) -> AsyncGenerator[Ring | RingEvent]:
        """Yield the changes with the results of the services' checks and probes, and the events of those."""
        approved = partial(is_approved, self.directory.path)
        checks = CheckWatch(self.state.cluster.services, approved, shell, self._bugs)
        probes = ProbeWatch(self.state.cluster.services, shell, self._bugs)
        async with aclosing(changes), aclosing(checks), aclosing(probes):
            async for change in changes:
                if isinstance(change, RingEvent):
                    yield change
                    continue
                ring = probes.added_to(checks.added_to(change))
                stability.note_failing(ring.failing_services)
                yield ring
                now = time.time()
                for event in (*self._check_events.update(ring, now), *self._outage_events.update(ring, now)):
                    yield event

    async def _changes(
        self,
        interval: float,
        *,
        record: bool,
        tracker: ChangeTracker,
        stability: StabilityWatch,
        unasked: UnaskedDiagnosis,
    ) -> AsyncGenerator[Ring | RingEvent]:
        """Yield cluster states and events until the generator is closed, and store them in the workflow state.

        `interval` is the polling interval in seconds. `record` also writes them to the directory's history. The other
        arguments carry over the state of a previous watch.
        """
        expected = self.expected_ring
        connections = await self.shells.connections()
        changes = watch_ring(
            connections,
            expected,
            interval=interval,
            changes=tracker,
            stability=stability,
            bugs=self._bugs,
            expected_now=AdditionWatch(self.directory, expected, self.state.conf).expected,
        )
        changes = self._with_checks(changes, connections.shell, stability)
        if self.diagnoses_unasked:
            changes = unasked.added_to(changes)
        disabled = nullcontext(lambda _: None)
        recorder = recording(self.directory, expected, interval=interval, report=self.store.report)
        has_services = asyncio.Event()
        late = LateReports()
        gaps = Gaps(longest_pause(interval))
        unfinished = UnfinishedWatch(self.directory)
        filling = self._filling(has_services, late) if record else disabled
        reached_at = time.time()
        is_first = True
        async with (
            recorder if record else disabled as record_change,
            filling as fill_gap_since,
            aclosing(changes),
        ):
            async for seen in changes:
                change = as_inferred(seen) if isinstance(seen, RingEvent) and seen.at < late.until else seen
                if not (isinstance(change, Ring) and runs_only_default_conf(change.nodes)):
                    record_change(change)  # the history begins with the cluster
                if isinstance(change, Ring):
                    change = without_acknowledged(change, read_acknowledgement(self.directory))
                    with suppress(CorotuiError):  # a journal that cannot be read must not end the monitoring
                        change = unfinished.added_to(change)
                        if record and self.state.interrupted and change.change is None:
                            self._close_ended_elsewhere(change)
                    error = "" if is_error_outdated(self.state, change) else self.state.error
                    self.store.update(ring=self._with_outside_changes(change), error=error)
                    if not are_services_unread(change):
                        has_services.set()
                    was_gap = gaps.ends_with(
                        is_reachable=change.any_reachable, now=time.time(), worked=time.process_time()
                    )
                    if was_gap and not is_first:
                        late.begin(time.time())
                    if change.any_reachable:
                        # The history has a gap after any long pause, even if this machine was only overloaded.
                        if time.time() - reached_at > longest_pause(interval):
                            fill_gap_since(reached_at)
                        if any(view.is_outdated for view in change.nodes):
                            late.extend(time.time())
                        reached_at = time.time()
                        is_first = False
                else:
                    stability.note_event(change)
                    self.store.update(ring_events=(*self.state.ring_events, change)[-MAX_RING_EVENTS:])
                yield change

    async def changes(self, interval: float = 1.0, *, record: bool = False) -> AsyncGenerator[Ring | RingEvent]:
        """Yield cluster states and events until the generator is closed, even if the cluster directory changes.

        If the nodes or corosync.conf change, the watch restarts. It first waits for the operation that changes them to
        finish, whether that runs in this process or in another.
        """
        live = LiveLogEvents(self.log_events, self._bugs, record=record)
        collect_at = time.monotonic() + _COLLECTION
        async with (
            aclosing(self._restarting_changes(interval, record=record)) as observed,
            aclosing(live.added_to(observed, longest_pause(interval))) as changes,
        ):
            async for change in changes:
                yield change
                # With the threshold in `__main__.py`, the cycles that each diagnosis leaves would stay for days.
                if time.monotonic() > collect_at:
                    release_memory()
                    collect_at = time.monotonic() + _COLLECTION

    async def _restarting_changes(self, interval: float, *, record: bool) -> AsyncGenerator[Ring | RingEvent]:
        tracker = ChangeTracker(patient=True, interval=interval)
        stored = await asyncio.to_thread(recent_past, self.directory, RECENT)
        stability = StabilityWatch(WEEK if record or not self.directory.is_saved else RECENT, stored, interval)
        unasked = UnaskedDiagnosis(self.store, self.directory, self.shells, self._bugs)
        while self.state.node_names:
            expected_by = _expectation_inputs(self.state)
            watched = self._changes(interval, record=record, tracker=tracker, stability=stability, unasked=unasked)
            async with aclosing(watched) as changes:
                async for change in changes:
                    yield change
                    if not isinstance(change, Ring) or self.state.busy or self.state.member_edit is not None:
                        continue
                    if not self.directory.is_locked:
                        self.local.refresh_if_changed()
                    if _expectation_inputs(self.state) != expected_by:
                        break

    @asynccontextmanager
    async def _filling(self, has_services: asyncio.Event, late: LateReports) -> AsyncIterator[Callable[[float], None]]:
        """Reconstruct the cluster events from before monitoring started, using the nodes' systemd journals.

        Yields a function that reconstructs the events of a later gap in monitoring. The function's argument is any time
        before the end of the gap.
        """
        tasks: list[asyncio.Task[None]] = []

        def begin(since: float) -> None:
            tasks.append(asyncio.create_task(try_fill(since)))

        async def try_fill(since: float) -> None:
            with self._bugs.contained("the search for missed events"):
                await fill(since)

        async def fill(since: float) -> None:
            resumed_at = time.time()
            while 0 < (wait := late.until - time.time()) <= LATE_REPORT:  # noqa: ASYNC110 - a deadline that moves
                await asyncio.sleep(wait)
            await wait_for_event(has_services, _FIRST_SERVICES)  # reading the logs would delay the present state
            async with asyncio.TaskGroup() as group:
                group.create_task(fill_gap(since))
                logged = await self.log_events.read_unmonitored(resumed_at)
                await self.log_events.keep(logged, record=True)
            await self.log_events.keep(logged, record=True)  # corrects the departures in the gap

        async def fill_gap(since: float) -> None:
            found = await fill_last_gap(await self.shells.open(), self.directory, lambda: self.state.ring, since)
            if found:
                # The events from the journals replace the inferred events.
                known = (event for event in self.state.ring_events if event.source is not EventSource.INFERRED)
                events = sorted((*known, *found), key=lambda event: event.at)
                self.store.update(ring_events=tuple(events[-MAX_RING_EVENTS:]))

        begin(time.time())
        try:
            yield begin
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def logged_lines(self) -> AsyncGenerator[LogLine]:
        """Yield the recent cluster log lines of all nodes and then every new line, until the generator is closed."""
        async with aclosing(follow_logs(await self.shells.connections(), lambda: self.state.node_names)) as lines:
            async for line in lines:
                yield line

    async def snapshots(self) -> AsyncGenerator[Ring]:
        """Yield the present state again and again, without events or history.

        This is for a cluster that is forming: the monitor would report its first links as ones that have returned.
        """
        shells = await self.shells.open()
        while True:
            yield await query_ring(shells, self.expected_ring, purpose=Purpose.POLL)
            await asyncio.sleep(_SNAPSHOT_PAUSE)

    async def watch(self) -> None:
        """Keep `state.ring` up to date and record the history, until cancelled or no node is left.

        `state.ring_events` is initialized with the last hours of the history.
        """
        if not self.state.ring_events:
            earlier = await asyncio.to_thread(latest_events, self.directory, time.time() - SHOWN_PERIOD)
            self.store.update(ring_events=earlier[-MAX_RING_EVENTS:])
        async with aclosing(self.changes(record=self.directory.is_saved)) as changes:
            async for _ in changes:
                pass

    async def follow(self) -> None:
        """Show the progress of another process's rollout until it ends. Does nothing if no rollout is running."""
        with Journal(self.directory) as journal:
            run = journal.unfinished_run()
        if run is not None and is_in_progress(run, self.directory):
            if self.state.interrupted:
                self.store.update(error="", outcome=None)
            await self._follow_run(run)
        elif self.state.interrupted and run is None:  # another process has recovered it
            self.store.update(progress=None, plan=None, error="", outcome=None, **self.local.read_journal())
            self.local.refresh_if_changed()
        elif self.state.reboot is not None and self.state.reboot != read_reboot_status(self.directory):
            self.store.update(**self.local.read_journal())  # a recovery has failed again since the last poll

    async def _follow_run(self, run: RunRecord) -> None:
        holder = self.directory.lock_holder
        reboot = reboot_status(run, (), is_running=True)
        shown = Progress(
            ProgressKind.ROLLOUT,
            run.title,
            STEPS if reboot is None else reboot.steps,
            self.state.node_names,
            running=True,
            in_this_process=False,
            operator=run.operator if holder is None else holder.operator,
            shown_in=Step.ROLLOUT if read_failover(run.plan) is None else FAILOVER_VIEW,
        )
        entries: list[JournalEntry] = []
        while True:
            is_running = is_in_progress(run, self.directory)  # checked first, so that no final entry is missed
            with Journal(self.directory) as journal:
                run = journal.run(run.id)
                new_entries = journal.entries(run.id, entries[-1].id if entries else 0)
            entries += new_entries
            for entry in new_entries:
                event = StepChanged(
                    step=entry.step, state=entry.state, node=entry.node, detail=entry.detail, at=entry.at
                )
                shown = shown.after(event)
            if shown.shown_in == FAILOVER_VIEW:
                self.store.update(failover=read_failover(run.plan), outcome=None)
            if not is_running or not run.is_unfinished:
                break
            if reboot is not None:
                self.store.update(reboot=reboot_status(run, entries, is_running=True))
            self.store.update(progress=shown, interrupted="")
            await asyncio.sleep(_POLL_INTERVAL)
        self.store.update(progress=replace(shown.ended(), result=run.state), plan=None, **self.local.read_journal())
        if not self.state.busy:
            self.local.refresh_if_changed()


def _expectation_inputs(state: WorkflowState) -> object:
    """Return the fields of the state that determine the expected membership and the probes."""
    return state.cluster.nodes, state.cluster.services, state.conf, state.without, state.ssh_optional


async def query_errors(ring: Ring, failure: AgentAction, shell: OpenShell) -> tuple[str, ...] | None:
    """Return what was logged during a failed action, or None if its node is lost, remote or does not answer."""
    for node in overview_nodes(ring):
        if node.pacemaker_name == failure.node and node.name in ring.members and not node.is_unreachable and ring.cib:
            with suppress(CorotuiError):
                return await fetch_errors(await shell(node.name), failure, ring.cib.config(failure.resource))
    return None
