"""Keeps the nodes' record of unfinished changes equal to the journal, while the locks are held."""

import asyncio
import json
import time
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from functools import cached_property, partial

from corotui.cluster.events import EventSink, Note
from corotui.cluster.phrasing import excerpt
from corotui.engine.approve.conflicts import ANY_CHANGE, Intent, raise_conflicts
from corotui.engine.record.journal import STAGE, TEST, UNDO, Journal, RunRecord, RunState, RunSubject
from corotui.engine.record.progress import SavedProgress
from corotui.engine.record.unfinished import count_takeovers, foreign_changes, own_runs, summarize_run
from corotui.engine.site import Site
from corotui.errors import CorotuiError, LockedError, WorkError
from corotui.monitor.changes.record import ChangeRecord, ClosedChange, RecordedChange, newest_record
from corotui.ssh.connections import ReconnectingShell
from corotui.ssh.fanout import Shells
from corotui.ssh.lock import RECORD_FOLDER, ClusterLock, lock_nodes
from corotui.ssh.shell import Shell

_MAX_CLOSED = 12
_MAX_TITLE = 200  # characters
_PAUSE = 2.0  # seconds between two checks for a new step


class Recorder:
    """Copies the journal's unfinished runs to the nodes, and keeps the changes of other directories there."""

    def __init__(self, site: Site, journal: Journal, lock: ClusterLock) -> None:
        """`journal` must not be the one that the steps write, because SQLite reports only the writes of others."""
        self.lock = lock
        self.record = newest_record(map(ChangeRecord.parse, lock.records))
        self._site = site
        self._journal = journal
        self._closed = list(self.record.closed)
        self._from_others = {item.id for item in self.record.changes if item.summary.directory != lock.holder.place}
        self._progress: dict[str, SavedProgress] = {}
        self._version: int | None = None
        self._turn = asyncio.Lock()
        self._warned: set[str] = set()
        self._displaced: LockedError | None = None
        lock.check_record = self._raise_if_taken_over

    def raise_conflicts(self, intent: Intent = ANY_CHANGE) -> None:
        """Raise RefusedError if an unfinished change does not allow a new one."""
        changes = [replace(change.summary, is_running=False) for change in self.foreign]
        for run in own_runs(self._journal, self.record):
            if run.subject is RunSubject.QUORUM_DEVICE:
                continue  # such a change runs rollouts of its own
            changes.append(summarize_run(run, self._journal.entries(run.id)))
        raise_conflicts(changes, intent)

    @property
    def foreign(self) -> list[RecordedChange]:
        """The unfinished changes of other directories."""
        return foreign_changes(self._journal, self.record)

    def close(self, change_id: str, state: RunState) -> None:
        """Tell the other directories that have this change in their journals that it has ended."""
        self._closed.append(ClosedChange(change_id, state, self.lock.holder.place))
        self._version = None

    def saving_first(self, shells: Shells) -> Shells:
        """Return shells that save the journal on the nodes before each command, as a takeover needs."""

        async def prepare(name: str) -> Shell:
            await self._regain_lock(name)
            await self.save()
            return shells.shell(name)

        return Shells(
            {**shells.by_node, **{name: ReconnectingShell(name, partial(prepare, name)) for name in shells.ok}}
        )

    async def _regain_lock(self, name: str) -> None:
        """Without any lock, for example after a suspend, a colleague may have taken the change over."""
        if self._displaced is None and not self.lock.holds_any:
            try:
                await self.lock.ensure(name)
            except LockedError as error:
                if self.lock.is_held_by_other(name):
                    error.changed = ""
                    self._displaced = error
        if self._displaced is not None:
            raise self._displaced

    def _raise_if_taken_over(self, text: str) -> None:
        record = ChangeRecord.parse(text)
        if record.revision <= self.record.revision:
            return
        if own_runs(self._journal, record) != own_runs(self._journal, self.record):
            what = "Another corotui has taken over this change while the nodes were not locked."
            self._displaced = LockedError(what, changed="", next_step="Run `corotui status` to see its state.")
            raise self._displaced
        self.record = record
        self._closed = list(dict.fromkeys((*record.closed, *self._closed)))
        self._version = None

    async def save(self) -> None:
        """Write the record if the journal has changed. A node that cannot store it does not stop the change."""
        async with self._turn:
            version = self._journal.data_version
            if version == self._version or self._displaced is not None:
                return
            self.record = self._next_record()
            if self.record.revision:
                packed = {change_id: progress.pack() for change_id, progress in self._progress.items()}
                self._warn(await self.lock.save(self.record.to_text(), packed))
            self._version = version

    async def require_saved(self) -> None:
        """Like `save`, but raise WorkError unless a node has stored the record."""
        await self.save()
        if not self.lock.is_saved:
            raise WorkError(f"No node could write to {RECORD_FOLDER}.", next_step="Free disk space, and try again.")

    def _next_record(self) -> ChangeRecord:
        # The time orders the records of two operators who have locked no node in common.
        revision = max(self.record.revision + 1, int(time.time() * 1000))
        runs = [run for run in own_runs(self._journal, self.record) if not self._has_only_staged(run)]
        changes = [self._describe(run, revision) for run in runs]
        changes += self.foreign
        for earlier in self.record.changes:
            run = self._journal.run_begun_at(earlier.summary.began)
            if run is not None and all(change.id != earlier.id for change in changes):
                self._progress.pop(earlier.id, None)
                if earlier.id in self._from_others or count_takeovers(self._journal.entries(run.id)):
                    self.close(earlier.id, run.state)
        closed = tuple(self._closed[-_MAX_CLOSED:])
        changes = [change for change in changes if all(item.id != change.id for item in closed)]
        changes.sort(key=lambda change: -change.summary.began)
        if (tuple(changes), closed) == (self.record.changes, self.record.closed):
            return self.record
        return ChangeRecord(revision, tuple(changes), closed)

    def _has_only_staged(self, run: RunRecord) -> bool:
        """Such a rollout conflicts with nothing, and any later rollout deletes its staged files."""
        steps = {entry.step for entry in self._journal.entries(run.id)}
        return "generation" in run.plan and steps <= {STAGE, TEST, UNDO}

    def _describe(self, run: RunRecord, revision: int) -> RecordedChange:
        entries = self._journal.entries(run.id)
        summary = summarize_run(run, entries)
        summary = replace(summary, title=excerpt(run.title, _MAX_TITLE), directory=self.lock.holder.place)
        if not run.is_portable:
            return RecordedChange(run.change_id, replace(summary, needs_directory=True))
        progress = SavedProgress(revision, self._node_names, json.dumps(run.plan), entries)
        saved = self._progress.get(run.change_id)
        if saved is not None and replace(saved, revision=revision) == progress:
            progress = saved
        self._progress[run.change_id] = progress
        return RecordedChange(run.change_id, summary, count_takeovers(entries), len(entries), progress.revision)

    @cached_property
    def _node_names(self) -> tuple[str, ...]:
        return tuple(node.name for node in self._site.directory.read_cluster().nodes)

    def _warn(self, failed: Sequence[str]) -> None:
        for node in failed:
            if node not in self._warned:
                self._warned.add(node)
                text = f"Cannot write to {RECORD_FOLDER}, so this node does not record the change for other operators."
                self._site.report(Note(text=text, node=node, is_warning=True))

    async def keep_saving(self) -> None:
        while True:
            await asyncio.sleep(_PAUSE)
            with suppress(CorotuiError):  # the steps report a journal that has failed
                await self.save()


def close_ended_elsewhere(journal: Journal, record: ChangeRecord, report: EventSink) -> None:
    """Close the journal's runs that another directory has ended."""
    for run in journal.unfinished_runs():
        closed = record.closing_of(run.change_id)
        if closed is None:
            continue
        is_recovered = closed.state in (RunState.DONE, RunState.UNDONE, RunState.FAILED)
        journal.end(run.id, RunState(closed.state) if is_recovered else RunState.FORGOTTEN)
        verb = "recovered" if is_recovered else "closed without a recovery"
        report(Note(text=f"{run.title} was {verb} from {closed.directory}."))


@asynccontextmanager
async def locked(
    site: Site, reason: str, nodes: Collection[str] | None = None, *, is_optional: bool = False
) -> AsyncIterator[Recorder]:
    """Hold the locks of the directory and of `nodes` (default: all), and keep the nodes' record up to date.

    Other operators see `reason`. Raises LockedError if one of them holds a lock. With `is_optional`, a node that cannot
    be locked for any other reason is skipped.
    """
    with site.directory.lock(reason, site.report) as held, Journal(site.directory) as journal:
        async with lock_nodes(site.shells, held.holder, held.show_step, only=nodes, is_optional=is_optional) as lock:
            recorder = Recorder(site, journal, lock)
            close_ended_elsewhere(journal, recorder.record, site.report)
            saving = asyncio.create_task(recorder.keep_saving())
            try:
                yield recorder
            finally:
                saving.cancel()
                with suppress(CorotuiError):
                    await recorder.save()
