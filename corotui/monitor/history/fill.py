"""Reconstruct the events of a monitoring gap from the nodes' journals."""

import asyncio
import sqlite3
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from corotui.cluster.events import Purpose
from corotui.cluster.gaps import Topic
from corotui.directory.directory import Directory
from corotui.errors import CorotuiError
from corotui.log_worker import in_log_worker
from corotui.logs.journal import parse_journal, seconds_ahead
from corotui.logs.model import LogLine
from corotui.logs.recognize import grep_command
from corotui.monitor.events.kinds import EventSource
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.history.replay import REPLAYED_KINDS, replay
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
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, text_seen
from corotui.ssh.shell import Shell

LONGEST = 7 * 24 * 3600
"""How far back the nodes' journals are read to reconstruct a monitoring gap, in seconds."""
_MAX_LINES = 3_000  # the number of most recent lines that are read from each node
_FILTER = grep_command(REPLAYED_KINDS, ("corosync", "systemd"))

# The node's clock may differ from this machine's, so the script takes an age instead of a time, and prints the clock.
_SCRIPT = FramedScript(
    rf"""
export TZ=UTC
journal() {{
    recent_log "$1" "$(precise_form)" | {_FILTER} | tail -n {_MAX_LINES}
}}
section clock answer_of 2 date +%s.%N
section journal journal "$2"
""",
    name="gap",
    topic=Topic.LOGS,
)


async def fetch_journals(shells: Shells, since: float) -> Mapping[str, tuple[LogLine, ...]]:
    """Return the cluster-related journal lines since `since`, oldest first, for each node with a readable journal."""

    async def fetch_journal(shell: Shell) -> tuple[LogLine, ...] | None:
        age = min(LONGEST, int(time.time() - since) + 1)
        sections = await _SCRIPT.run(shell, str(1000 * age), purpose=Purpose.POLL)
        journal = sections.get("journal", MISSING_SECTION)
        ahead = seconds_ahead(text_seen(sections, "clock"))
        return parse_journal(shell.node, journal.text, ahead=ahead) if journal.is_complete else None

    return {node: lines for node, lines in (await on_nodes(shells, fetch_journal)).ok.items() if lines is not None}


async def replay_since(shells: Shells, before: Ring, expected: ExpectedRing) -> tuple[RingEvent, ...]:
    """Return the events since the last state that was recorded, without storing them."""
    journals = await fetch_journals(shells, _last_seen(before, time.time()))
    return replay(before, journals, expected, time.time())[0] if journals else ()


def _last_seen(ring: Ring, default: float) -> float:
    return min((view.taken_at for view in ring.nodes if view.reachable), default=default)


_MAX_ATTEMPTS: Final = 30
"""How many times to check, once a second, whether the newly started monitoring has written to the history."""


async def fill_last_gap(
    shells: Shells, directory: Directory, expected: ExpectedRing, since: float
) -> tuple[RingEvent, ...]:
    """Reconstruct, store and return the events of the gap that ended when monitoring resumed at `since`.

    The result is empty if there was no gap or no journal is readable. In that case the history has only the differences
    between the states before and after the gap.
    """
    try:
        for _ in range(_MAX_ATTEMPTS):
            if found := await asyncio.to_thread(_gap_before, directory, since):
                gap, before = found
                journals = await fetch_journals(shells, _last_seen(before, gap.began))
                return await in_log_worker(_fill, directory, gap, before, journals, expected) if journals else ()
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


def _fill(
    directory: Directory,
    gap: Gap,
    before: Ring,
    journals: Mapping[str, Sequence[LogLine]],
    expected: ExpectedRing,
) -> tuple[RingEvent, ...]:
    assert gap.ended is not None
    # First, because it is slow. An event that is inferred after the sample has been read would be replaced unseen.
    events, ring = replay(before, journals, expected, gap.ended)
    with RingHistory(directory) as history:
        until = gap.ended + SAME_EVENT
        after = history.sample_at(until)
        if after is None or after.at < gap.ended - 0.001:  # samples are stored with whole milliseconds
            return ()
        found = ring_of(after)
        # The watch has already reported the changes between the end of the gap and the sample `after`.
        reported = [event for event in history.events(gap.ended, until) if event.source is not EventSource.INFERRED]
        unexplained = changes_in_gap(_with_rings_of(found, ring), found, gap.ended)
        events = (*events, *unrecorded(unexplained, reported))
        return events if history.fill_gap(gap, events) else ()


def _with_rings_of(after: Ring, ring: Ring) -> Ring:
    """Return the replayed state `ring` with the ring IDs and token loss counts of the observed state `after`.

    Differences in these values must not produce events: the replay has already reported each new membership, and the
    journals do not contain the token loss counters.
    """
    found = {view.name: view for view in after.nodes if view.running}
    nodes = []
    for view in ring.nodes:
        later = found.get(view.name, view) if view.running else view
        nodes.append(replace(view, ring_id=later.ring_id, token_losses=later.token_losses))
    return replace(ring, nodes=tuple(nodes))
