"""The ring as its nodes see it, asked once or watched, with its history; and a rollout that another corotui does."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing, asynccontextmanager, nullcontext
from dataclasses import dataclass, replace

from corotui.cluster.events import StepChanged
from corotui.cluster.finding import by_severity
from corotui.directory import Directory
from corotui.ring import query as ring_query
from corotui.ring.event_kinds import EventSource
from corotui.ring.events import ChangeTracker
from corotui.ring.expected import ExpectedRing
from corotui.ring.history.fill import fill_last_gap
from corotui.ring.history.record import longest_pause, recording
from corotui.ring.history.store import latest_events, unseen
from corotui.ring.log import follow_logs
from corotui.ring.model import LoggedLine, NodeView, Ring, RingEvent
from corotui.ring.resources import with_pacemaker
from corotui.ring.watch import watch as watch_ring
from corotui.rollout.history.journal import STEPS, Journal, RunRecord, is_in_progress
from corotui.workflow.local_state import LocalState
from corotui.workflow.missed_changes import missed_change_findings
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.state import Progress, ProgressKind, WorkflowState

_MAX_RING_EVENTS = 500  # changes of the ring that the state keeps
_EVENTS_BEFORE = 12 * 3600.0  # seconds: of changes within half a day, the time of day alone says when they were
_TOLD_LATE = 3.0  # seconds after a pause of the watch in which events may still be of changes during the pause
_POLL_INTERVAL = 0.5  # seconds between two readings of the journal


@dataclass
class WatchedRing(Operations):
    """Asks the nodes for the ring, once or again and again."""

    directory: Directory
    shells: NodeShells
    local: LocalState

    async def query(self) -> Ring:
        """Asks all nodes for the ring once. A node that does not answer is in it with its error."""
        async with self.store.busy("asking the nodes for the ring"):
            ring = await ring_query.query_ring(await self.shells.open(), self.expected_ring)
            connections = await self.shells.connections()
            ring = with_pacemaker(ring, await ring_query.query_pacemaker(ring, connections.shell))
            return replace(ring, findings=by_severity([*ring.findings, *missed_change_findings(self.directory)]))

    async def _changes(
        self, interval: float, *, record: bool, tracker: ChangeTracker
    ) -> AsyncGenerator[Ring | RingEvent, None]:
        """Puts the ring and its changes into the state and yields them, until it is closed.

        `interval`: seconds between two queries of a node. `record`: whether the changes are written into the
        directory's history. `tracker`: what an earlier watch knew of the ring.
        """
        expected = self.expected_ring
        changes = watch_ring(await self.shells.connections(), expected, interval=interval, changes=tracker)
        nothing = nullcontext(lambda _: None)
        recorder = recording(self.directory, expected, interval=interval, report=self.store.report)
        filling = self._filling(expected) if record else nothing
        heard_at, late_until, is_first = time.time(), 0.0, True
        async with recorder if record else nothing as keep, filling as fill_gap_since, aclosing(changes):
            async for seen in changes:
                change = unseen(seen) if isinstance(seen, RingEvent) and seen.at < late_until else seen
                keep(change)
                if isinstance(change, Ring):
                    self.store.update(ring=change)
                    if change.is_heard:
                        if time.time() - heard_at > longest_pause(interval):  # this machine slept or had no network
                            fill_gap_since(heard_at)
                            late_until = 0.0 if is_first else time.time() + _TOLD_LATE
                        heard_at, is_first = time.time(), False
                else:
                    self.store.update(ring_events=(*self.state.ring_events, change)[-_MAX_RING_EVENTS:])
                yield change

    async def changes(self, interval: float = 1.0, *, record: bool = False) -> AsyncGenerator[Ring | RingEvent, None]:
        """Yields the ring and its changes until it is closed, also when the cluster directory changes.

        If the cluster gets other nodes or another corosync.conf, the watch begins anew. It waits until the work that
        changes them has ended, be it done by this workflow or by another process.
        """
        tracker = ChangeTracker(patient=True)
        while self.state.node_names:
            expected_by = _files(self.state)
            async with aclosing(self._changes(interval, record=record, tracker=tracker)) as changes:
                async for change in changes:
                    yield change
                    if not isinstance(change, Ring) or self.state.busy or self.state.member_edit is not None:
                        continue
                    if not self.directory.is_locked:
                        self.local.refresh_if_changed()
                    if _files(self.state) != expected_by:
                        break

    @asynccontextmanager
    async def _filling(self, expected: ExpectedRing) -> AsyncIterator[Callable[[float], None]]:
        """Asks the nodes' journals what changed before the watch began.

        Yields a function that does the same for a pause of the watch. It takes a time before the end of that pause.
        """
        tasks: list[asyncio.Task[None]] = []

        def begin(since: float, wait: float = _TOLD_LATE) -> None:
            tasks.append(asyncio.create_task(fill(since, wait)))

        async def fill(since: float, wait: float) -> None:
            await asyncio.sleep(wait)
            found = await fill_last_gap(await self.shells.open(), self.directory, expected, since)
            if found:
                # The journals also have the changes that were concluded without them: these go.
                known = (event for event in self.state.ring_events if event.source is not EventSource.INFERRED)
                events = sorted((*known, *found), key=lambda event: event.at)
                self.store.update(ring_events=tuple(events[-_MAX_RING_EVENTS:]))

        begin(time.time(), wait=0.0)
        try:
            yield begin
        finally:
            for task in tasks:
                task.cancel()
            for result in await asyncio.gather(*tasks, return_exceptions=True):
                if isinstance(result, Exception):
                    raise result

    async def logged_lines(self) -> AsyncGenerator[LoggedLine, None]:
        """Yields what corosync logged last on all nodes, and each new line, until it is closed."""
        async with aclosing(follow_logs(await self.shells.connections(), lambda: self.state.node_names)) as lines:
            async for line in lines:
                yield line

    async def watch(self) -> None:
        """Keeps `state.ring` up to date, and writes the history, until it is cancelled or there is no node.

        `state.ring_events` begins with the changes of the last hours from the history.
        """
        if not self.state.ring_events:
            earlier = await asyncio.to_thread(latest_events, self.directory, time.time() - _EVENTS_BEFORE)
            self.store.update(ring_events=earlier[-_MAX_RING_EVENTS:])
        async with aclosing(self.changes(record=True)) as changes:
            async for _ in changes:
                pass

    async def follow(self) -> None:
        """Show the progress of another process's rollout until it ends. Returns immediately if there is none."""
        with Journal(self.directory) as journal:
            run = journal.last_run()
        if run is not None and is_in_progress(run, self.directory):
            await self._follow_run(run)
        elif self.state.interrupted and (run is None or not run.is_unfinished):  # another process has recovered it
            self.store.update(progress=None, plan=None, **self.local.read_journal())
            self.local.refresh_if_changed()

    async def _follow_run(self, run: RunRecord) -> None:
        holder = self.directory.lock_holder
        shown = Progress(
            ProgressKind.ROLLOUT,
            run.title,
            STEPS,
            self.state.node_names,
            running=True,
            in_this_process=False,
            operator=run.operator if holder is None else holder.operator,
        )
        last_entry = 0
        while True:
            is_running = is_in_progress(run, self.directory)  # checked first, so that no final entry is missed
            with Journal(self.directory) as journal:
                run = journal.run(run.id)
                entries = journal.entries(run.id, last_entry)
            for entry in entries:
                last_entry = entry.id
                event = StepChanged(
                    step=entry.step, state=entry.state, node=entry.node, detail=entry.detail, at=entry.at
                )
                shown = shown.after(event)
            if not is_running or not run.is_unfinished:
                break
            self.store.update(progress=shown, interrupted="")
            await asyncio.sleep(_POLL_INTERVAL)
        self.store.update(progress=replace(shown.ended(), result=run.state), plan=None, **self.local.read_journal())
        if not self.state.busy:
            self.local.refresh_if_changed()


def voting_view(ring: Ring) -> NodeView | None:
    """The view of a member that knows the votes, None if no member does."""
    members = ring.members or [view.name for view in ring.nodes if view.reachable]
    return next((view for view in ring.nodes if view.quorum is not None and view.name in members), None)


def votes_words(ring: Ring) -> list[str]:
    """The votes of the ring on a line, none where no member tells them."""
    view = voting_view(ring)
    return [] if view is None else [f"{view.total_votes} of {view.expected_votes} votes, {view.quorum} needed"]


def _files(state: WorkflowState) -> object:
    """The fields of the state that say which ring is expected."""
    return state.cluster.nodes, state.conf, state.without
