"""Add the fencings, reboots, outages and fixes in the nodes' logs to the events from monitoring."""

import asyncio
import sqlite3
import time
from collections.abc import AsyncGenerator, Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.directory.directory import Directory
from corotui.errors import CorotuiError, is_known_error
from corotui.log_worker import in_log_worker
from corotui.monitor.bug_log import BugLog
from corotui.monitor.events.from_logs import LoggedEvents
from corotui.monitor.events.kinds import HISTORY_ONLY, RECOVERIES, EventCause, EventKind, EventSource
from corotui.monitor.expected import names_from_conf
from corotui.monitor.history.store import RingHistory, read_history
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.suspensions import Gaps
from corotui.past.ring.model import WEEK
from corotui.ssh.fanout import wait_for_event
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
lazy from corotui.diagnosis.incidents.cluster_events import logged_events
lazy from corotui.diagnosis.incidents.live.collect import collect_logs, seconds_ahead

MAX_RING_EVENTS = 500
"""The number of cluster events that are kept in the state."""
SHOWN_PERIOD = 12 * 3600.0
"""The age in seconds of the oldest event that is added to the state. The time of day alone is then unambiguous."""
_PAUSES = (4.0, 10.0, 30.0, 90.0, 120.0)
"""Seconds between the reads after a change. A watchdog takes minutes to fence a node."""
_LOOK_BACK = 600.0  # seconds; a node has booted some time before monitoring notices it
_LIVE_TIMEOUT = 20.0  # seconds for which one node may delay a read during monitoring
_SHORTEST_PAUSE = 2.0  # seconds between two reads, which limits the load if the cluster flaps
_LONGEST_HOLD = 5.0  # seconds for which a departure waits for the logs
_SHORT_WATCH = 60.0  # seconds; a shorter period of monitoring may have ended before it read the logs


@dataclass
class LogEventReader(Operations):
    """Reads events from the nodes' logs, and adds them to the state and the history."""

    directory: Directory
    shells: NodeShells

    async def read(self, since: float, nodes: Sequence[str] | None = None) -> LoggedEvents:
        """Return the events since a Unix time. Raises the errors of `collect_logs`.

        With `nodes`, only these nodes are read, and only briefly.
        """
        shells = await self.shells.open(nodes)
        names = names_from_conf(self.state.conf, self.state.cluster.nodes)
        logs = await collect_logs(shells, since, names, timeout=_LIVE_TIMEOUT if nodes else None, purpose=Purpose.POLL)
        return await in_log_worker(logged_events, logs, since, ahead=seconds_ahead(logs))

    async def try_read(self, since: float, nodes: Sequence[str] | None = None) -> LoggedEvents:
        """Like `read`, but the result is empty if no log is readable. Monitoring does not require the logs."""
        try:
            return await self.read(since, nodes)
        except (CorotuiError, ExceptionGroup) as error:
            if not is_known_error(error):
                raise
            return LoggedEvents()

    async def read_unmonitored(self, until: float) -> LoggedEvents:
        """Return the events from before monitoring started at `until`. The result is empty if no log is readable."""
        try:
            since = await asyncio.to_thread(self._last_monitored, until)
        except CorotuiError, sqlite3.Error:
            return LoggedEvents()  # `recording` reports an unreadable history
        found = await self.try_read(since)
        return replace(found, events=tuple(event for event in found.events if event.at < until))

    def _last_monitored(self, until: float) -> float:
        oldest = until - WEEK
        if not self.directory.history_db.exists():
            return oldest
        with read_history(self.directory) as history:
            periods = [period for period in history.watched(oldest, until) if period.began < until]
        ends = [min(period.ended, until) for period in periods if period.ended - period.began >= _SHORT_WATCH]
        return max([oldest, *(end - _LOOK_BACK for end in ends)])

    async def keep(self, found: LoggedEvents, *, record: bool) -> None:
        """Merge the events into the state and, if `record` is true, into the history."""
        if not (found.events or found.departures or found.corrections):
            return
        recent = tuple(event for event in found.events if event.at >= time.time() - SHOWN_PERIOD)
        shown = replace(found, events=recent).merged(self.state.ring_events)
        self.store.update(ring_events=tuple(shown[-MAX_RING_EVENTS:]))
        if record:
            with suppress(CorotuiError, sqlite3.Error):  # `recording` reports why the history cannot be written
                await asyncio.to_thread(self._record, found)

    def _record(self, found: LoggedEvents) -> None:
        times = [event.at for event in (*found.events, *found.corrections)]
        times += [departure.start for departure in found.departures]
        with RingHistory(self.directory) as history:
            history.revise(min(times) - _LOOK_BACK, found.merged)


class LiveLogEvents:
    """Reads the logs after each change of the cluster. An unchanged cluster causes no reads."""

    def __init__(self, reader: LogEventReader, bugs: BugLog, *, record: bool) -> None:
        self._bugs = bugs
        self._reader = reader
        self._record = record
        self._ring: Ring | None = None
        self._monitored_since = 0.0
        self._changed = asyncio.Event()
        self._changed_at = 0.0
        self._reading: tuple[set[str], asyncio.Task[LoggedEvents]] | None = None  # with the nodes that it reads
        self._read_at = 0.0  # when the last completed read began
        self._found = LoggedEvents()
        self._reported: list[RingEvent] = []
        self._waiting: list[RingEvent] = []
        self._held_at: float | None = None

    async def added_to(
        self, changes: AsyncGenerator[Ring | RingEvent], longest_pause: float
    ) -> AsyncGenerator[Ring | RingEvent]:
        """Yield the changes and the events from the logs.

        Monitoring counts as interrupted if no node responds for `longest_pause` seconds.
        """
        gaps = Gaps(longest_pause)
        task = asyncio.create_task(self._follow())
        try:
            async for change in changes:
                if isinstance(change, Ring):
                    self._observe(change, gaps)
                    yield change
                else:
                    self._add(change)
                for event in self._release():
                    yield event
        finally:
            task.cancel()
            await asyncio.wait([task])

    def _observe(self, ring: Ring, gaps: Gaps) -> None:
        now = time.time()
        if gaps.ends_with(is_reachable=ring.any_reachable, now=now, worked=time.process_time()):
            self._monitored_since = now
        if self._ring is not None and _signs_of_fencing(ring) != _signs_of_fencing(self._ring):
            self._request_read()
        if self._reading is not None and not self._reading[0] <= set(_readable_nodes(ring)):
            self._reading[1].cancel()  # a lost node would delay the read until its timeout
            self._request_read()
        self._ring = ring

    def _request_read(self) -> None:
        self._changed_at = time.time()
        self._changed.set()

    def _add(self, event: RingEvent) -> None:
        """Queue an event. One that may be a fencing, or follow one, waits for the logs. So do the events after it."""
        looks_like_exit = event.kind is EventKind.NODE_LEFT or event.fields.cause is EventCause.COROSYNC_EXITED
        has_pacemaker = self._ring is not None and self._ring.pacemaker is not None
        needs_logs = looks_like_exit or (has_pacemaker and self._may_follow_fencing(event))
        self._waiting.append(event)
        if needs_logs:
            self._request_read()
        if needs_logs and has_pacemaker and self._held_at is None:
            self._held_at = self._changed_at

    def _may_follow_fencing(self, event: RingEvent) -> bool:
        """True if a lost node returns, and no fencing of it has been reported."""
        if event.kind is not EventKind.NODE_JOINED:
            return False
        unexplained: set[str] = set()
        for earlier in (*self._reported, *self._waiting):
            if earlier.kind is EventKind.NODE_LOST:
                unexplained.update(earlier.fields.nodes or ())
            elif earlier.kind in (EventKind.NODE_FENCED, EventKind.NODE_JOINED):
                unexplained.difference_update(earlier.fields.nodes or (earlier.node or "",))
        return not unexplained.isdisjoint(event.fields.nodes or ())

    def _release(self) -> list[RingEvent]:
        if self._held_at is not None and self._read_at < self._held_at and time.time() < self._held_at + _LONGEST_HOLD:
            return []
        self._held_at = None
        # The reported events are included so that only the first departure of a fenced node is corrected.
        events = self._found.corrected([*self._reported, *self._waiting])[len(self._reported) :]
        for logged in self._found.missing_from(self._reported):
            events.insert(_position_of(logged, events), logged)
        self._found = replace(self._found, events=())
        self._waiting = []
        self._reported = [*self._reported, *events][-MAX_RING_EVENTS:]
        return events

    async def _follow(self) -> None:
        pauses: list[float] = []
        while True:
            if not pauses:
                await self._changed.wait()
            else:
                await wait_for_event(self._changed, pauses.pop(0))
            if self._changed.is_set():
                can_fence = self._ring is not None and _can_fence(self._ring)
                pauses = list(_PAUSES if can_fence else _PAUSES[:1])
                self._changed.clear()
            with self._bugs.contained("the search for fencings"):
                await self._read()
            if self._held_at is None:
                await asyncio.sleep(_SHORTEST_PAUSE)

    async def _read(self) -> None:
        nodes = _readable_nodes(self._ring) if self._ring is not None else []
        if not nodes:
            return
        began = time.time()
        since = max(self._monitored_since, self._changed_at - _LOOK_BACK)
        task = asyncio.create_task(self._reader.try_read(since, nodes))
        self._reading = set(nodes), task
        try:
            await asyncio.wait([task])
        finally:
            self._reading = None
            task.cancel()
            await asyncio.wait([task])
        if task.cancelled():
            return
        found = task.result()
        # Monitoring sees the recoveries in Pacemaker's status.
        recoveries = tuple(event for event in found.events if event.kind in RECOVERIES)
        events = [replace(event, source=EventSource.LIVE) for event in found.events if event.kind not in RECOVERIES]
        self._found = replace(found, events=tuple(event for event in events if event.kind not in HISTORY_ONLY))
        self._read_at = began
        await self._reader.keep(replace(found, events=tuple(events), corrections=recoveries), record=self._record)


def _position_of(logged: RingEvent, events: Sequence[RingEvent]) -> int:
    """Return where an event from the logs belongs: at the end, but before a later return of its node."""
    for position, event in enumerate(events):
        if event.kind is EventKind.NODE_JOINED and logged.node in (event.fields.nodes or ()) and logged.at <= event.at:
            return position
    return len(events)


def _signs_of_fencing(ring: Ring) -> object:
    """Return the parts of the cluster state that a fencing or a reboot changes."""
    nodes = [(view.name, view.reachable, view.running, view.ring_id) for view in ring.nodes]
    state = ring.pacemaker
    return nodes, state and (state.pending_fencing, state.fence_failures)


def _can_fence(ring: Ring) -> bool:
    return ring.pacemaker is not None or ring.is_proxmox


def _readable_nodes(ring: Ring) -> list[str]:
    """Return the reachable nodes. A node that was just lost still counts as reachable, but would delay the read."""
    reachable = [view for view in ring.nodes if view.reachable]
    present = [view for view in reachable if view.name in ring.members or not view.running]
    return [view.name for view in (present if ring.quorate else reachable)]
