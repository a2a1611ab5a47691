"""Takes the locks that the recovery of an interrupted change needs."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager

from corotui.cluster.events import EventSink
from corotui.directory.directory import Directory
from corotui.rollout.approval import raise_if_changed
from corotui.rollout.history.journal import Journal
from corotui.ssh.fanout import Shells
from corotui.ssh.lock import ClusterLock, lock_nodes


@asynccontextmanager
async def lock_for_recovery(
    run_id: int | None, directory: Directory, shells: Shells, nodes: Collection[str], report: EventSink
) -> AsyncIterator[tuple[Journal, ClusterLock]]:
    """Lock the directory and `nodes`. Raises PlanChangedError unless this run is still the unfinished one."""
    with directory.lock("recovery", report) as held, Journal(directory) as journal:
        unfinished = journal.unfinished_run()
        raise_if_changed({"the journal": run_id}, {"the journal": unfinished and unfinished.id})
        async with lock_nodes(shells, held.holder, held.show_step, only=nodes) as lock:
            yield journal, lock
