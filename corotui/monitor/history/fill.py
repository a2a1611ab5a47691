"""Reconstruct the events of a monitoring gap from the nodes' journals."""

import asyncio
import sqlite3
import time
from collections.abc import Callable
from typing import Final

from corotui.cluster.events import Purpose
from corotui.directory.directory import Directory
from corotui.errors import CorotuiError
from corotui.log_worker import in_log_worker
from corotui.monitor.events.kinds import EventSource
from corotui.monitor.history.gap_events import gap_events, not_in_logs
from corotui.monitor.history.store import (
    SAME_EVENT,
    Gap,
    RingHistory,
    changes_in_gap,
    gaps,
    read_history,
    ring_of,
    unrecorded,
)
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.stability.assessment import logged_past, read_ring_logs
from corotui.past.periods import Period
from corotui.past.ring.model import RECENT, WEEK, RingPast
from corotui.ssh.fanout import Shells

_MAX_ATTEMPTS: Final = 30
"""How many times to check, once a second, whether the newly started monitoring has written to the history."""


async def fill_last_gap(
    shells: Shells, directory: Directory, present: Callable[[], Ring | None], since: float
) -> tuple[RingEvent, ...]:
    """Reconstruct, store and return the events of the gap that ended when monitoring resumed at `since`.

    The result is empty if there was no gap or no journal is readable. In that case the history has only the differences
    between the states before and after the gap.
    """
    try:
        for _ in range(_MAX_ATTEMPTS):
            if found := await asyncio.to_thread(_gap_before, directory, since):
                gap, before = found
                # An absence that ends in the gap may have begun before it.
                logs = await read_ring_logs(shells, min(WEEK, time.time() - gap.began + RECENT), Purpose.POLL)
                ring = present()
                if not logs or ring is None:
                    return ()
                past = await in_log_worker(logged_past, ring, logs)
                return await in_log_worker(_fill, directory, gap, before, past)
            await asyncio.sleep(1.0)
    except CorotuiError, sqlite3.Error:
        pass  # `recording` reports why the history cannot be written
    return ()


def _gap_before(directory: Directory, since: float) -> tuple[Gap, Ring] | None:
    """Return the gap that ended when monitoring resumed at `since`, and the last cluster state before the gap.

    Return None until monitoring has written to the history, or if the cluster was never monitored before.
    """
    if not directory.history_db.exists():
        return None
    with read_history(directory) as history:
        now = time.time()
        found = [gap for gap in gaps(history.watched(since, now), since, now) if gap.ended is not None]
        sample = history.sample_at(found[-1].began) if found else None
    return (found[-1], ring_of(sample)) if sample is not None else None


def _fill(directory: Directory, gap: Gap, before: Ring, past: RingPast) -> tuple[RingEvent, ...]:
    assert gap.ended is not None
    # First, because it is slow. An event that is inferred after the sample has been read would be replaced unseen.
    events = gap_events(past, before, Period(gap.began, gap.ended))
    with RingHistory(directory) as history:
        until = gap.ended + SAME_EVENT
        after = history.sample_at(until)
        if after is None or after.at < gap.ended - 0.001:  # samples are stored with whole milliseconds
            return ()
        found = ring_of(after)
        # The watch has already reported the changes between the end of the gap and the sample `after`.
        reported = [event for event in history.events(gap.ended, until) if event.source is not EventSource.INFERRED]
        unexplained = not_in_logs(changes_in_gap(before, found, gap.ended), events)
        events = (*events, *unrecorded(unexplained, reported))
        return events if history.fill_gap(gap, events) else ()
