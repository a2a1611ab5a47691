"""Write the cluster states and events from monitoring to the history, in a background thread."""

import asyncio
import os
import sqlite3
import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from typing import Final

from corotui.cluster.events import Event, EventSink, Note
from corotui.directory.directory import Directory
from corotui.directory.files import write_error
from corotui.directory.lock import lock_file
from corotui.errors import CorotuiError
from corotui.monitor.bug_log import BugLog
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.history.store import (
    SAME_EVENT,
    HistoryEntry,
    RingHistory,
    RingSample,
    Watched,
    changes_in_gap,
    make_sample,
    ring_of,
    unrecorded,
)
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.suspensions import longest_pause
from corotui.past.ring.model import RingPast

SAMPLE_INTERVAL: Final = 0.7
"""Minimum seconds between two stored samples while the cluster state does not change.

Monitoring that polls once a second therefore stores every state. A killed process loses at most this much history.
"""
_MAX_PENDING = 5_000  # states and events that are queued while the disk is full

Seen = tuple[float, Ring | RingEvent]
"""A cluster state or an event, with the time at which it was observed."""


@asynccontextmanager
async def recording(
    directory: Directory, expected: ExpectedRing, *, interval: float, report: EventSink
) -> AsyncIterator[Callable[[Ring | RingEvent], None]]:
    """Yield a function that queues cluster states and events for the history. Pending items are written on exit.

    `interval` is the number of seconds between two states. If the history cannot be written, `report` receives a Note
    and the watch continues.
    """
    recorder = _Recorder(directory, expected, interval, report)
    writer = asyncio.create_task(recorder.run())
    try:
        yield recorder.add
    finally:
        recorder.close()
        await writer


class _Recorder:
    """Queues cluster states and events, and writes them to the history one transaction at a time."""

    def __init__(self, directory: Directory, expected: ExpectedRing, interval: float, report: EventSink) -> None:
        self._loop = asyncio.get_running_loop()
        self._directory = directory
        self._expected = expected
        self._report = report
        self._bugs = BugLog(report)
        self._longest_pause = longest_pause(interval)
        self._history: RingHistory | None = None
        self._lock: int | None = None  # only the holder writes; the kernel releases the lock if the process dies
        self._pending: list[Seen] = []
        self._wake = asyncio.Event()
        self._is_closed = False
        self._failed = False
        self._is_compared = False  # whether the first state was compared with the last stored state
        self._ring: Ring | None = None
        self._past: RingPast | None = None  # the last one that was written
        self._since = 0.0  # start of the current uninterrupted monitoring period
        self._seen_at = 0.0  # time of the last state
        self._kept_at = 0.0  # time of the last state that was written or queued

    def add(self, change: Ring | RingEvent) -> None:
        """Queue a cluster state or an event. One state per second is kept, plus every state that produced an event."""
        if isinstance(change, RingEvent):
            self._keep_ring()
            self._pending.append((change.at, change))
            return
        if not change.any_reachable:
            return  # no node is reachable, so this is a gap that the journals will fill later
        now = time.time()
        if not 0 <= now - self._seen_at <= self._longest_pause:
            self._since = now  # the watch started, the machine was suspended, or its clock jumped
        self._ring = change
        self._seen_at = now
        if not 0 <= now - self._kept_at < SAMPLE_INTERVAL:
            self._keep_ring()

    def _keep_ring(self) -> None:
        if self._ring is not None and self._kept_at != self._seen_at:
            self._pending.append((self._seen_at, self._ring))
            self._kept_at = self._seen_at
        self._wake.set()

    def close(self) -> None:
        """Make `run` write the queued states and events to the history and return."""
        self._is_closed = True
        self._wake.set()

    async def run(self) -> None:
        """Write the queued states and events to the history until `close` is called."""
        is_last = False
        while not is_last:
            await self._wake.wait()
            self._wake.clear()
            is_last = self._is_closed
            if self._ring is None:
                continue
            changes = self._pending
            self._pending = []
            # Readers treat the watch as running until its next state is overdue.
            until = self._seen_at + (0.0 if is_last else self._longest_pause)
            watched = Watched(self._since, self._seen_at, until)
            try:
                written = await asyncio.to_thread(self._write, watched, changes)
            except (CorotuiError, sqlite3.Error) as error:
                self._pending = [*changes, *self._pending][-_MAX_PENDING:]
                self._report_failure(error)
                continue
            except Exception as error:  # these items are dropped, because they would make each later write fail too
                self._bugs.record("the recording of the history", error)
                self._since = self._seen_at  # the history must not claim to be complete for the dropped time
                continue
            if self._failed:
                self._failed = False
                self._report(Note(text="Recording of the cluster history has resumed."))
            if not written:
                # Another corotui process is recording. Keep the recent items, so that this process can add any that are
                # missing when it becomes the writer. The two processes' times for one event can differ by SAME_EVENT.
                oldest = watched.ended - 2 * SAME_EVENT
                self._pending = [*(change for change in changes if change[0] > oldest), *self._pending]
        if self._history is not None:
            self._history.close()
        if self._lock is not None:
            os.close(self._lock)

    def _write(self, watched: Watched, changes: Sequence[Seen]) -> bool:
        """Write states and events to the history in one transaction. Return False if another process is recording."""
        if self._history is None:
            self._history = RingHistory(self._directory, self._report_from_thread)
        events = [change for _, change in changes if isinstance(change, RingEvent)]
        if self._lock is None:
            try:
                self._lock = lock_file(self._directory.history_db.with_suffix(".lock"))
            except BlockingIOError:
                return False
            except OSError as error:
                raise write_error(self._directory.history_db, error) from None
            # This is the first write since acquiring the lock, so skip events that the previous writer stored.
            recorded = self._history.events(watched.ended - 3 * SAME_EVENT, watched.ended)
            events = unrecorded(events, recorded)
        samples = [make_sample(change, self._expected, at) for at, change in changes if isinstance(change, Ring)]
        if samples and not self._is_compared:
            events = [*self._changes_before(samples[0], watched.began), *events]
        stability = self._ring.stability if self._ring is not None else None
        past = stability.past if stability is not None and stability.past is not self._past else None
        self._history.write(HistoryEntry(watched, tuple(samples), tuple(events), past, self._ring))
        self._past = past or self._past
        self._is_compared = self._is_compared or bool(samples)  # set after the write, because a failed write is retried
        self._history.prune(watched.ended)
        return True

    def _changes_before(self, first: RingSample, since: float) -> Sequence[RingEvent]:
        """Return the cluster changes between the last monitoring period and the one that began at `since`."""
        assert self._history is not None
        last = self._history.sample_at(first.at)
        if last is None or last.at >= since:
            return ()
        return changes_in_gap(ring_of(last), ring_of(first), first.at)

    def _report_from_thread(self, event: Event) -> None:
        self._loop.call_soon_threadsafe(self._report, event)

    def _report_failure(self, error: CorotuiError | sqlite3.Error) -> None:
        if self._history is not None:
            self._history.close()
            self._history = None
        if not self._failed:
            self._failed = True
            what = error.what if isinstance(error, CorotuiError) else f"{self._directory.history_db}: {error}"
            self._report(Note(text=f"The cluster history cannot be written: {what}. Monitoring continues."))
