"""Writes what a watch of the ring sees into the history, in a thread, while the watch goes on."""

from __future__ import annotations

import asyncio
import os
import sqlite3
import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from typing import Final

from corotui.cluster.events import Event, EventSink, Note
from corotui.directory import Directory
from corotui.directory.files import write_error
from corotui.directory.lock import lock_file
from corotui.errors import CorotuiError
from corotui.ring.expected import ExpectedRing
from corotui.ring.history.store import (
    SAME_EVENT,
    HistoryEntry,
    RingHistory,
    RingSample,
    Watched,
    changes_in_gap,
    history_path,
    make_sample,
    ring_of,
    unrecorded,
)
from corotui.ring.model import Ring, RingEvent

LONGEST_PAUSE: Final = 3.0
"""Seconds. The part of `longest_pause` that does not depend on the interval of the watch."""
SAMPLE_INTERVAL: Final = 0.7
"""Seconds between two samples while nothing changes: one for each ring of a watch that asks once a second. A process
that is killed loses at most this time."""
_MAX_WAITING = 5_000  # rings and events that wait while the disk is full

Seen = tuple[float, Ring | RingEvent]
"""A ring or a change of it, with the time at which it was seen."""


def longest_pause(interval: float) -> float:
    """Seconds without an answer after which a watch counts as interrupted. `interval`: seconds between two answers."""
    return LONGEST_PAUSE + 2 * interval


@asynccontextmanager
async def recording(
    directory: Directory, expected: ExpectedRing, *, interval: float, report: EventSink
) -> AsyncIterator[Callable[[Ring | RingEvent], None]]:
    """Yields a function that takes each ring and each event of a watch. At the end all of them are written.

    `interval`: seconds between two rings. If the history cannot be written, `report` gets a Note and the watch goes on.
    """
    recorder = _Recorder(directory, expected, interval, report)
    writer = asyncio.create_task(recorder.run())

    def keep(change: Ring | RingEvent) -> None:
        if writer.done():
            writer.result()  # raises the defect: without one the writer does not end before the watch
        recorder.add(change)

    try:
        yield keep
    finally:
        recorder.close()
        await writer


class _Recorder:
    """Keeps what is to be written, and has one write under way at a time."""

    def __init__(self, directory: Directory, expected: ExpectedRing, interval: float, report: EventSink) -> None:
        self._loop = asyncio.get_running_loop()
        self._directory = directory
        self._expected = expected
        self._report = report
        self._longest_pause = longest_pause(interval)
        self._history: RingHistory | None = None
        self._lock: int | None = None  # its holder writes; if the process is killed, the kernel frees the lock
        self._waiting: list[Seen] = []
        self._wake = asyncio.Event()
        self._is_closed = False
        self._failed = False
        self._is_compared = False  # whether the first ring was compared with the last one of the history
        self._ring: Ring | None = None
        self._since = 0.0  # the watch goes on without a gap since then
        self._seen_at = 0.0  # time of the last ring
        self._kept_at = 0.0  # time of the last ring that is written, or waits for it

    def add(self, change: Ring | RingEvent) -> None:
        """Takes a ring or a change of it. It keeps one ring a second, and each ring to which a change belongs."""
        if isinstance(change, RingEvent):
            self._keep_ring()
            self._waiting.append((change.at, change))
            return
        if not change.is_heard:
            return  # without a network nobody sees the ring: the nodes' journals know what happened meanwhile
        now = time.time()
        if not 0 <= now - self._seen_at <= self._longest_pause:
            self._since = now  # the watch begins, the machine slept, or its clock was set
        self._ring = change
        self._seen_at = now
        if not 0 <= now - self._kept_at < SAMPLE_INTERVAL:
            self._keep_ring()

    def _keep_ring(self) -> None:
        if self._ring is not None and self._kept_at != self._seen_at:
            self._waiting.append((self._seen_at, self._ring))
            self._kept_at = self._seen_at
        self._wake.set()

    def close(self) -> None:
        """Lets `run` write the rest and end."""
        self._is_closed = True
        self._wake.set()

    async def run(self) -> None:
        """Writes what comes until it is closed."""
        is_last = False
        while not is_last:
            await self._wake.wait()
            self._wake.clear()
            is_last = self._is_closed
            if self._ring is None:
                continue
            changes = self._waiting
            self._waiting = []
            # Readers take the watch for one that goes on until its next ring would be late.
            until = self._seen_at + (0.0 if is_last else self._longest_pause)
            watched = Watched(self._since, self._seen_at, until)
            try:
                written = await asyncio.to_thread(self._write, watched, changes)
            except (CorotuiError, sqlite3.Error) as error:
                self._waiting = [*changes, *self._waiting][-_MAX_WAITING:]
                self._report_failure(error)
                continue
            if self._failed:
                self._failed = False
                self._report(Note(text="The history of the ring is written again."))
            if not written:
                # Another corotui writes. When that one ends, this process takes over, and adds the last changes that
                # the other may have missed. Its own changes and those of the history may be SAME_EVENT apart.
                oldest = watched.ended - 2 * SAME_EVENT
                self._waiting = [*(change for change in changes if change[0] > oldest), *self._waiting]
        if self._history is not None:
            self._history.close()
        if self._lock is not None:
            os.close(self._lock)

    def _write(self, watched: Watched, changes: Sequence[Seen]) -> bool:
        """Writes all changes at once. Returns False if another corotui writes now."""
        if self._history is None:
            self._history = RingHistory(self._directory, self._report_from_thread)
        samples = [make_sample(change, self._expected, at) for at, change in changes if isinstance(change, Ring)]
        events = [change for _, change in changes if isinstance(change, RingEvent)]
        if self._lock is None:
            try:
                self._lock = lock_file(history_path(self._directory).with_suffix(".lock"))
            except BlockingIOError:
                return False
            except OSError as error:
                raise write_error(history_path(self._directory), error) from None
            # The first write after another corotui's: what that one has written is left out.
            recorded = self._history.events(watched.ended - 3 * SAME_EVENT, watched.ended)
            events = unrecorded(events, recorded)
        if samples and not self._is_compared:
            events = [*self._changes_before(samples[0], watched.began), *events]
        self._history.write(HistoryEntry(watched, tuple(samples), tuple(events)))
        self._is_compared = self._is_compared or bool(samples)  # only now: a write that fails is repeated
        self._history.keep_small(watched.ended)
        return True

    def _changes_before(self, first: RingSample, since: float) -> Sequence[RingEvent]:
        """Returns what changed between the end of the last watch and the beginning of this one, at `since`."""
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
            what = error.what if isinstance(error, CorotuiError) else f"{history_path(self._directory)}: {error}"
            self._report(Note(text=f"The history of the ring is not written: {what}. The watch goes on."))
