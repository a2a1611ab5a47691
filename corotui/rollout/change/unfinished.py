"""Finds the changes that are running, or that are waiting for `corotui recover`."""

from __future__ import annotations

from collections.abc import Sequence

from corotui.ring.unfinished import UnfinishedChange
from corotui.rollout.execute.run import is_in_maintenance
from corotui.rollout.history.journal import JournalEntry, RunRecord


def summarize_run(run: RunRecord, entries: Sequence[JournalEntry], *, is_running: bool = False) -> UnfinishedChange:
    """Return what other commands need to know about an unfinished run."""
    return UnfinishedChange(
        run.title,
        run.began,
        run.operator,
        is_running,
        is_in_maintenance(entries),
        run.allows_repairs,
        run.held_nodes,
        run.drained_nodes,
        run.allows_cleanup,
    )
