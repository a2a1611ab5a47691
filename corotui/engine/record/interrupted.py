"""Chooses the change that `recover` works on, and reads its record from the journal or from the nodes."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import load_untrusted, raise_if_unbounded
from corotui.cluster.text import visible_line
from corotui.directory.directory import Directory
from corotui.engine.approve.conflicts import raise_conflicts
from corotui.engine.kind import CheckedRecord, Interrupted, KindOfChange
from corotui.engine.record.journal import CHECKED_SERVICES, Journal, RunRecord, RunSubject
from corotui.engine.record.progress import SavedProgress, read_progress
from corotui.engine.record.takeover import Takeover, refuse_takeover
from corotui.engine.record.unfinished import find_unfinished, foreign_changes, own_runs, read_node_changes
from corotui.monitor.changes.record import RecordedChange, newest_record
from corotui.ssh.fanout import Shells

Kinds = Sequence[KindOfChange[Any]]  # Any: each kind has its own type of record


@dataclass(frozen=True, slots=True)
class Recoverable:
    """An interrupted change with the kind that can recover it."""

    kind: KindOfChange[Any]
    change: Interrupted[Any]
    takeover: Takeover | None = None


async def next_to_recover(directory: Directory, shells: Shells) -> RunRecord | RecordedChange | None:
    """Return a run of this directory or a change of another one. A repair comes before the change that allowed it.

    Raises RefusedError if another directory is still working on the change.
    """
    nodes = await read_node_changes(shells)
    record = newest_record(node.record for node in nodes)
    with Journal(directory) as journal:
        own = [run for run in own_runs(journal, record) if run.subject is RunSubject.ROLLOUT]
        foreign = sorted(foreign_changes(journal, record), key=lambda change: change.summary.allows_repairs)
    if own and not (foreign and own[0].allows_repairs):
        return own[0]
    if not foreign:
        return None
    current = [change for change in find_unfinished(directory, nodes) if change.directory]
    raise_conflicts([change for change in current if change.is_running])
    command = next((change.command for change in current if change.began == foreign[0].summary.began), None)
    return replace(foreign[0], summary=replace(foreign[0].summary, command=command))


def read_own(run: RunRecord, directory: Directory, kinds: Kinds) -> Recoverable | None:
    """Return a run of the journal with its kind, or None for a rollout."""
    for kind in kinds:
        record = kind.read_record(run.plan)
        if record is not None:
            with Journal(directory) as journal:
                return Recoverable(kind, Interrupted(run.id, run.title, record, journal.entries(run.id)))
    return None


async def read_foreign(change: RecordedChange, shells: Shells, kinds: Kinds) -> Recoverable:
    """Return the change of another directory with its kind. Raises RefusedError if it cannot be taken over."""
    summary = change.summary
    try:
        progress, *others = await read_progress(shells, change)
    except ValueError as error:
        raise refuse_takeover(summary, str(error)) from None
    found = _check(progress, kinds)
    if found is None:
        raise refuse_takeover(summary, "its record on the nodes is damaged, or is that of a newer corotui")
    kind, checked = found
    witnesses = [record for _, record in filter(None, (_check(other, kinds) for other in others))]
    # One compromised node must not be able to decide what happens on the others.
    if not any(record.request == checked.request for record in witnesses):
        if witnesses:
            raise refuse_takeover(summary, "the nodes have different records of what was requested")
        if (checked.commands or checked.has_hidden_values) and len(shells.by_node) > 1:
            raise refuse_takeover(summary, "two nodes must confirm its record, and only one does at present")
    plan = {**checked.saved, "operator": summary.operator}
    interrupted = Interrupted(0, summary.title, kind.read_record(plan), progress.entries)
    services = [name for copy in (progress, *others) for name in _checked_services(copy)]
    takeover = Takeover(change, plan, progress.entries, checked.commands, tuple(dict.fromkeys(services)))
    return Recoverable(kind, interrupted, takeover)


def _checked_services(progress: SavedProgress) -> list[str]:
    with suppress(ValueError, TypeError, KeyError):
        return [visible_line(name) for name in load_untrusted(progress.plan)[CHECKED_SERVICES] if isinstance(name, str)]
    return []


def _check(progress: SavedProgress, kinds: Kinds) -> tuple[KindOfChange[Any], CheckedRecord] | None:
    with suppress(ValueError, TypeError):
        saved = load_untrusted(progress.plan)
        for kind in kinds:
            record = kind.read_record(saved)
            if record is not None:
                checked = kind.check_takeover(record)
                raise_if_unbounded(checked.saved)
                return kind, checked
    return None
