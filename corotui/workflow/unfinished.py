"""Finds the change that is running on a cluster, or that is waiting for `corotui recover`."""

from __future__ import annotations

from dataclasses import replace

from corotui.directory.directory import Directory
from corotui.directory.lock import boot_id
from corotui.pacemaker.status import Pacemaker
from corotui.ring.model import Ring
from corotui.ring.unfinished import UnfinishedChange, with_change
from corotui.rollout.change.conflicts import ANY_CHANGE, Intent, refuse_conflict
from corotui.rollout.change.unfinished import summarize_run
from corotui.rollout.history.journal import Journal, RunSubject, is_in_progress
from corotui.rollout.overrides import Refusal
from corotui.rollout.qdevice.execute import is_device_change_in_progress


def find_unfinished(directory: Directory, pacemaker: Pacemaker | None) -> UnfinishedChange | None:
    """Return the unfinished change of this directory, or the running change of another one; None if there is none."""
    return _from_other_directory(directory, pacemaker) or _from_journal(directory)


def with_unfinished(ring: Ring, directory: Directory) -> Ring:
    """Return the cluster state with the unfinished change and its finding, if there is such a change."""
    change = find_unfinished(directory, ring.pacemaker)
    if change is None:
        return ring
    return replace(ring, change=change, findings=with_change(ring.findings, change))


def refuse_unfinished(directory: Directory, intent: Intent = ANY_CHANGE) -> Refusal | None:
    """Refuse a plan during another change."""
    change = find_unfinished(directory, None)
    return None if change is None else refuse_conflict([change], intent)


def _from_other_directory(directory: Directory, pacemaker: Pacemaker | None) -> UnfinishedChange | None:
    holder = pacemaker.lock_holder if pacemaker else None
    # For this directory, the journal has the title and is more recent than the last query.
    if holder is None or (holder.directory, holder.boot) == (str(directory.path), boot_id()):
        return None
    return UnfinishedChange("", holder.since, holder.operator, is_running=True)


def _from_journal(directory: Directory) -> UnfinishedChange | None:
    if not (directory.state_dir / "state.db").exists():
        return None
    checks = {RunSubject.ROLLOUT: is_in_progress, RunSubject.QUORUM_DEVICE: is_device_change_in_progress}
    for subject, is_alive in checks.items():
        with Journal(directory, subject) as journal:
            run = journal.unfinished_run()
            if run is None:
                continue
            is_running = is_alive(run, directory)
            if journal.run(run.id).is_unfinished:  # it may have ended just before the lock was checked
                return summarize_run(run, journal.entries(run.id), is_running=is_running)
    return None
