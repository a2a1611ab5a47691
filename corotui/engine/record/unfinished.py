"""Finds the changes that are running or waiting for `corotui recover`, in the journal and on the nodes. Read-only."""

import time
from collections.abc import Iterable, Sequence
from dataclasses import replace

from corotui.cluster.events import Purpose
from corotui.cluster.gaps import Topic
from corotui.directory.directory import Directory
from corotui.directory.lock import LockHolder, boot_id
from corotui.engine.record.journal import (
    COMMIT,
    PROXMOX,
    TAKEOVER,
    Journal,
    JournalEntry,
    RunRecord,
    is_in_maintenance,
    is_in_progress,
)
from corotui.monitor.changes.record import (
    SECTION,
    ChangeRecord,
    KnownChanges,
    RecordedChange,
    damage_findings,
    newest_record,
    parse_node_changes,
)
from corotui.monitor.changes.unfinished import UnfinishedChange, with_unfinished_findings
from corotui.monitor.model import Ring
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import FramedScript, text_seen
from corotui.ssh.shell import Shell

_SCRIPT = FramedScript(
    f"section {SECTION} change_state\n", name="change-state", topic=Topic.CHANGES, checks_basics=False, reuse_shell=True
)


async def read_node_changes(shells: Shells) -> list[KnownChanges]:
    """Query the reachable nodes. A failure is ignored, because each change reads the record again with its locks."""

    async def read(shell: Shell) -> KnownChanges | None:
        sections = await _SCRIPT.run(shell, purpose=Purpose.POLL)
        return parse_node_changes(shell.node, text_seen(sections, SECTION))

    return [found for found in (await on_nodes(shells, read)).ok.values() if found is not None]


_CALM = 5.0  # seconds


def summarize_run(run: RunRecord, entries: Sequence[JournalEntry]) -> UnfinishedChange:
    """Return what other commands need to know about an unfinished run."""
    steps = [entry for entry in entries if entry.step not in (PROXMOX, TAKEOVER)]
    return UnfinishedChange(
        run.title,
        run.began,
        run.operator,
        is_running=False,
        holds_maintenance=is_in_maintenance(entries),
        allows_repairs=run.allows_repairs,
        held_nodes=run.held_nodes,
        drained_nodes=run.drained_nodes,
        allows_cleanup=run.allows_cleanup,
        step=steps[-1].step if steps else "",
        step_node=steps[-1].node if steps and run.job else "",
        job=run.job,
        has_replaced_files=any(entry.step == COMMIT for entry in entries),
    )


def count_takeovers(entries: Sequence[JournalEntry]) -> int:
    return sum(entry.step == TAKEOVER for entry in entries)


def foreign_changes(journal: Journal, record: ChangeRecord) -> list[RecordedChange]:
    """Return the recorded changes that the journal lacks, or that another directory has continued."""
    found = []
    for change in record.changes:
        run = journal.run_begun_at(change.summary.began)
        if run is None:
            found.append(change)
        elif change.data_revision:
            entries = journal.entries(run.id)
            if (change.takeovers, change.entries) > (count_takeovers(entries), len(entries)):
                found.append(change)
    return found


def own_runs(journal: Journal, record: ChangeRecord) -> list[RunRecord]:
    """Return the journal's unfinished runs that no other directory has continued or closed, newest first."""
    elsewhere = {change.id for change in foreign_changes(journal, record)}
    elsewhere.update(closed.id for closed in record.closed)
    return [run for run in journal.unfinished_runs() if run.change_id not in elsewhere]


def find_unfinished(directory: Directory, nodes: Iterable[KnownChanges | None] = ()) -> list[UnfinishedChange]:
    """Return the unfinished changes: first those that are running, and then the newest."""
    known = [node for node in nodes if node is not None]
    record = newest_record(node.record for node in known)
    changes = []
    foreign = list(record.changes)
    if (directory.state_dir / "state.db").exists():
        with Journal(directory) as journal:
            foreign = foreign_changes(journal, record)
            for run in own_runs(journal, record):
                is_running = is_in_progress(run, directory)
                if journal.run(run.id).is_unfinished:  # it may have ended just before the lock was checked
                    changes.append(replace(summarize_run(run, journal.entries(run.id)), is_running=is_running))
    changes += _with_holder([change.summary for change in foreign], _other_holder(directory, known))
    commands = {node.command.node: node.command for node in known if node.command is not None}
    changes = [replace(change, command=commands.get(change.step_node)) for change in changes]
    return sorted(changes, key=lambda change: (not change.is_running, -change.began))


def _other_holder(directory: Directory, nodes: Sequence[KnownChanges]) -> LockHolder | None:
    """For this directory, the journal is more recent than the last query."""
    for node in nodes:
        if node.holder is not None and (node.holder.directory, node.holder.boot) != (str(directory.path), boot_id()):
            return node.holder
    return None


def _with_holder(changes: Sequence[UnfinishedChange], holder: LockHolder | None) -> list[UnfinishedChange]:
    """Mark the lock holder's changes as running. Fixes and earlier releases hold the lock without a record."""
    place = None if holder is None else holder.place
    marked = [replace(change, is_running=change.directory == place) for change in changes]
    if holder is not None and not any(change.is_running for change in marked):
        marked.append(
            UnfinishedChange(
                "", holder.since, holder.operator, is_running=True, step=holder.step, directory=holder.place
            )
        )
    return marked


def with_unfinished(ring: Ring, directory: Directory) -> Ring:
    """Return the cluster state with the unfinished changes and their findings."""
    nodes = [view.changes for view in ring.nodes if view.reachable]
    return _with_changes(ring, nodes, find_unfinished(directory, nodes))


class UnfinishedWatch:
    """Does what `with_unfinished` does for each state of a monitor. It opens a calm journal only now and then."""

    def __init__(self, directory: Directory) -> None:
        self._directory = directory
        self._calm_nodes: object = None
        self._calm_until = 0.0

    def added_to(self, ring: Ring) -> Ring:
        nodes = [view.changes for view in ring.nodes if view.reachable]
        # A change holds the lock from before its first entry.
        is_locked = self._directory.is_locked
        if nodes == self._calm_nodes and time.monotonic() < self._calm_until and not is_locked:
            return _with_changes(ring, nodes, ())
        changes = find_unfinished(self._directory, nodes)
        self._calm_nodes = None if changes or is_locked else nodes
        self._calm_until = time.monotonic() + _CALM
        return _with_changes(ring, nodes, changes)


def _with_changes(ring: Ring, nodes: Sequence[KnownChanges | None], changes: Sequence[UnfinishedChange]) -> Ring:
    findings = with_unfinished_findings((*ring.findings, *damage_findings(nodes)), changes)
    return replace(ring, change=next(iter(changes), ring.change), findings=findings)
