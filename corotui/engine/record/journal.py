"""The journal of changes in state.db. Each step is recorded before and after it runs, to detect interruptions."""

import json
import os
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from enum import StrEnum
from types import TracebackType
from typing import Any, Final

from corotui.classes import dataclass
from corotui.cluster.events import ProgressState
from corotui.cluster.phrasing import format_datetime
from corotui.directory.database import StateDatabase, newest_corrupt_database
from corotui.directory.directory import Directory
from corotui.directory.files import LocalWriteError
from corotui.directory.lock import LockHolder
from corotui.errors import known_errors

EVERYDAY_ACTION: Final = "everyday_action"
ALLOWS_REPAIRS: Final = "allows_repairs"
HELD_NODES: Final = "held_nodes"
DRAINED_NODES: Final = "drained_nodes"
IS_PORTABLE: Final = "is_portable"
JOB: Final = "job"
"""Keys of a stored plan. See the properties of `RunRecord` with the same names."""
ACCEPTED: Final = "accepted"
CHECK_LOG: Final = "check_log"
CHECKED_SERVICES: Final = "checked_services"
"""The keys that the engine adds: the accepted harms, the results of the checks, and the services with `ready`."""
KEY_HOLDERS: Final = "key_holders"
"""The key of a rollout's removed nodes, each with the sha256 of its authkey, until corotui has deleted that authkey."""


class RunSubject(StrEnum):
    """The kind of change that a run makes. Each rollout within a quorum device change is a separate run."""

    ROLLOUT = "rollout"
    """The run changes files or daemons on the nodes, or is an everyday action. Only one can be unfinished."""
    QUORUM_DEVICE = "quorum device"


class RunState(StrEnum):
    """The state of a run."""

    RUNNING = "running"
    """The run is in progress or, if no process holds the directory lock, was interrupted."""
    DONE = "done"
    UNDONE = "undone"
    FAILED = "failed"
    """The run replaced the files and started the daemons, but the cluster is not healthy."""
    FORGOTTEN = "forgotten"
    """The run was abandoned, neither finished nor rolled back. The journal records the operator and the node states."""
    OPEN = "open"
    """The run ended before it was complete and needs `corotui recover`."""


@dataclass(frozen=True, slots=True)
class RunRecord:
    """A run in the journal."""

    id: int
    title: str
    began: float
    """When the run began, in Unix seconds."""
    ended: float | None
    """When the run ended, in Unix seconds, or None while the run is in progress."""
    state: RunState
    pid: int
    """The ID of the process that last worked on the run."""
    plan: Mapping[str, Any]  # Any: JSON
    """The data needed to finish or roll back the run, such as the result of `RolloutRun.to_json`. Empty if another
    corotui version stored it in an unknown format."""
    subject: RunSubject = RunSubject.ROLLOUT

    @property
    def change_id(self) -> str:
        """What identifies the change on the nodes and in other journals. A takeover keeps the time of its start."""
        return f"{self.began * 1e6:.0f}"

    @property
    def operator(self) -> str:
        """The operator who started the run as user@host, or "" if not recorded."""
        return str(self.plan.get("operator", ""))

    @property
    def allows_repairs(self) -> bool:
        """True if everyday actions and starts may run while this run is interrupted, so that its cause can be fixed."""
        return self.plan.get(ALLOWS_REPAIRS) is True

    @property
    def allows_cleanup(self) -> bool:
        """True if failures may be cleared while this run is interrupted. They can be what its recovery waits for."""
        return self.allows_repairs or EVERYDAY_ACTION in self.plan

    @property
    def held_nodes(self) -> tuple[str, ...]:
        """The nodes on which the run keeps corosync from starting."""
        return tuple(self.plan.get(HELD_NODES, ()))

    @property
    def drained_nodes(self) -> tuple[str, ...]:
        """The nodes that the run keeps in standby, by their names in cluster.toml and in Pacemaker."""
        return tuple(self.plan.get(DRAINED_NODES, ()))

    @property
    def is_portable(self) -> bool:
        """True if the record has all that a recovery needs and no secret, so that the nodes may keep a copy."""
        return self.plan.get(IS_PORTABLE) is True

    @property
    def job(self) -> str:
        """The name of a reboot's files on the nodes, or "" for any other change."""
        return str(self.plan.get(JOB, ""))

    @property
    def is_unfinished(self) -> bool:
        """True if the run is in progress or was interrupted."""
        return self.state in (RunState.RUNNING, RunState.OPEN)


@dataclass(frozen=True, slots=True)
class JournalEntry:
    """A state change of one step."""

    id: int
    step: str
    """The step name: one of the constants below, such as STAGE."""
    node: str
    """The name of the node, or "" if the entry applies to the step as a whole."""
    state: ProgressState
    detail: str
    """What the step is waiting for, or why the step failed."""
    at: float
    """When the journal entry was recorded, in Unix seconds."""


PLAN_FORMAT: Final = 1
"""The format version of stored plans, and the default for plans that specify none.

The first corotui releases ignore this value and would misread a new format. A new format therefore also needs a new
script in `STATE_TABLES`, which makes those releases refuse the whole file."""


_INSERT_STEP = "INSERT INTO step (run, step, node, state, detail, at) VALUES (?, ?, ?, ?, ?, ?)"
_SELECT_RUN = "SELECT id, title, began, ended, state, pid, plan, subject FROM run"


class Journal:
    """Reads and writes the journal records of one kind of change. Use it as a context manager."""

    def __init__(self, directory: Directory, subject: RunSubject = RunSubject.ROLLOUT) -> None:
        self.database: StateDatabase = directory.open_database()
        self._subject = subject
        self._has_open_run = False  # True between starting or resuming a run and recording its end

    def __enter__(self) -> Journal:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.database.close()
        if error is not None and self._has_open_run:
            _point_to_recover(error)

    def begin(self, title: str, plan: Mapping[str, object]) -> int:
        """Record the start of a run and return its ID."""
        with self.database:
            run_id = self._insert(title, time.time(), plan)
        self._has_open_run = True
        return run_id

    def resume(self, run_id: int) -> None:
        """Record that this process has resumed an interrupted run."""
        self._has_open_run = True
        self._update(run_id, state=RunState.RUNNING, pid=os.getpid(), ended=None)

    def take_over(self, title: str, began: float, plan: Mapping[str, object], entries: Sequence[JournalEntry]) -> int:
        """Record an unfinished run of another directory as the newest run, in place of any earlier copy of it."""
        earlier = self.run_begun_at(began)
        rows = [(entry.step, entry.node, entry.state, entry.detail, entry.at) for entry in entries]
        rows.append((TAKEOVER, "", ProgressState.DONE, "", time.time()))
        with self.database:
            if earlier is not None:
                self.database.execute(
                    "UPDATE run SET state = ?, plan = ? WHERE id = ?", (RunState.FORGOTTEN, _saved({}), earlier.id)
                )
            run_id = self._insert(title, began, plan)
            self.database.executemany(_INSERT_STEP, [(run_id, *row) for row in rows])
        return run_id

    def _insert(self, title: str, began: float, plan: Mapping[str, object]) -> int:
        cursor = self.database.execute(
            "INSERT INTO run (title, began, state, pid, plan, subject) VALUES (?, ?, ?, ?, ?, ?)",
            (title, began, RunState.RUNNING, os.getpid(), _saved(plan), self._subject),
        )
        assert cursor.lastrowid is not None
        return cursor.lastrowid

    @property
    def data_version(self) -> int:
        """A number that changes whenever another connection has written to the journal."""
        return int(self.database.execute("PRAGMA data_version").fetchone()[0])

    def update_plan(self, run_id: int, plan: Mapping[str, object]) -> None:
        """Replace these keys of a stored plan. The engine and the kind of change each have their own."""
        self._update(run_id, plan=_saved({**self.run(run_id).plan, **plan}))

    def end(self, run_id: int, state: RunState) -> None:
        self._update(run_id, state=state, ended=time.time())
        self._has_open_run = state is RunState.OPEN

    def _update(self, run_id: int, **columns: object) -> None:
        names = ", ".join(f"{name} = ?" for name in columns)
        statement = f"UPDATE run SET {names} WHERE id = ?"  # noqa: S608  # column names are constants from this file
        with self.database:
            self.database.execute(statement, (*columns.values(), run_id))

    @contextmanager
    def left_open_on_error(self, run_id: int) -> Iterator[None]:
        """Mark the run as OPEN for `recover` if the block raises before the end of the run is recorded."""
        try:
            yield
        except BaseException:
            self.leave_open(run_id)
            raise

    def leave_open(self, run_id: int) -> None:
        """Mark the run as OPEN after an error, unless its end is recorded."""
        # A run that stays RUNNING counts as interrupted too, so a failure here must not hide the first error.
        with suppress(LocalWriteError):
            if self.run_state(run_id) is RunState.RUNNING:
                self.end(run_id, RunState.OPEN)

    def forget(self, run_id: int, operator: str, why: str, left: Iterable[tuple[str, str]] = ()) -> None:
        """Abandon a run without finishing it or rolling it back, and record the operator and the reason.

        `left` describes the state of each node as (node, description) pairs.
        """
        with self.database:
            self.database.execute(
                "INSERT OR REPLACE INTO forgotten VALUES (?, ?, ?, ?)", (run_id, operator, why, list(left))
            )
        self.end(run_id, RunState.FORGOTTEN)

    def add_entries(self, run_id: int, step: str, state: ProgressState, nodes: Iterable[str], detail: str = "") -> None:
        """Add entries for several nodes in one transaction.

        The start of a step is flushed to disk before the step runs. Its end may be flushed only with the next start,
        which is safe because `recover` queries the nodes for their actual state.
        """
        now = time.time()
        has_ended = state in (ProgressState.DONE, ProgressState.SKIPPED)
        with self.database.unsynced_transaction() if has_ended else self.database:
            self.database.executemany(
                _INSERT_STEP,
                [(run_id, step, node, state, detail, now) for node in nodes],
            )

    def last_run(self) -> RunRecord | None:
        """Return the newest run, or None if there is none."""
        return next(iter(self.runs(1)), None)

    def last_rollout(self) -> RunRecord | None:
        """Return the newest run that has a generation, which an everyday action has not. None if there is none."""
        return next(self.runs_with("generation"), None)

    def runs_with(self, key: str) -> Iterator[RunRecord]:
        """Yield the runs whose stored plan has this key, newest first."""
        rows = self.database.execute(f"{_SELECT_RUN} WHERE subject = ? ORDER BY id DESC", (self._subject,))
        return (run for run in map(_run_from_row, rows) if key in run.plan)

    def runs(self, most: int) -> tuple[RunRecord, ...]:
        """Return the newest runs, newest first."""
        rows = self.database.execute(f"{_SELECT_RUN} WHERE subject = ? ORDER BY id DESC LIMIT ?", (self._subject, most))
        return tuple(map(_run_from_row, rows))

    def run(self, run_id: int) -> RunRecord:
        """Return the run with the given ID."""
        return _run_from_row(self.database.execute(f"{_SELECT_RUN} WHERE id = ?", (run_id,)).fetchone())

    def run_state(self, run_id: int) -> RunState:
        (state,) = self.database.execute("SELECT state FROM run WHERE id = ?", (run_id,)).fetchone()
        return RunState(state)

    def run_begun_at(self, began: float) -> RunRecord | None:
        """Return the newest run of any subject that began at this time."""
        row = self.database.execute(f"{_SELECT_RUN} WHERE began = ? ORDER BY id DESC", (began,)).fetchall()
        return _run_from_row(row[0]) if row else None

    def unfinished_run(self) -> RunRecord | None:
        """Return the newest unfinished run. Use `is_in_progress` to tell whether it was interrupted."""
        return next((run for run in self.unfinished_runs() if run.subject is self._subject), None)

    def unfinished_runs(self) -> list[RunRecord]:
        """Return the unfinished runs of all subjects, newest first.

        A run that is followed by a later one counts only if it has allowed that one as a repair.
        """
        query = f"{_SELECT_RUN} WHERE state IN (?, ?) ORDER BY id DESC"
        rows = self.database.execute(query, (RunState.RUNNING, RunState.OPEN)).fetchall()
        newest = {run_id for (run_id,) in self.database.execute("SELECT max(id) FROM run GROUP BY subject")}
        return [run for run in map(_run_from_row, rows) if run.id in newest or run.allows_cleanup]

    def entries(self, run_id: int, after: int = 0) -> tuple[JournalEntry, ...]:
        """Return the entries of a run in order, starting after the entry ID `after`."""
        rows = self.database.execute(
            "SELECT id, step, node, state, detail, at FROM step WHERE run = ? AND id > ? ORDER BY id", (run_id, after)
        )
        return tuple(
            JournalEntry(number, step, node, ProgressState(state), detail, at)
            for number, step, node, state, detail, at in rows
        )

    def step_began(self, run_id: int, step: str) -> bool:
        """True if the run has started this step on any node."""
        return any(entry.step == step for entry in self.entries(run_id))


def _point_to_recover(failure: BaseException) -> None:
    """Update each local write error in `failure` to advise running `corotui recover`.

    The change is unfinished, so repeating the original command would be refused.
    """
    for error in known_errors(failure):
        if isinstance(error, LocalWriteError):
            error.changed = "The change is still open, and some nodes may already have been changed."
            error.next_step = (
                "Free disk space or restore write permission, then run `corotui recover` to finish or roll back the "
                "change."
            )


def _run_from_row(row: tuple[int, str, float, float | None, str, int, str, str]) -> RunRecord:
    number, title, began, ended, state, pid, plan, subject = row
    return RunRecord(number, title, began, ended, RunState(state), pid, _plan_from_text(plan), RunSubject(subject))


def _saved(plan: Mapping[str, object]) -> Mapping[str, object]:
    return {"format": PLAN_FORMAT, **plan}


def _plan_from_text(text: str) -> Mapping[str, Any]:  # Any: JSON
    """Parse a stored plan. Return {} if the format is unknown, because the JSON keys might have other meanings."""
    try:
        plan = json.loads(text)
        return plan if plan.pop("format", PLAN_FORMAT) == PLAN_FORMAT else {}
    except ValueError, AttributeError:
        return {}


STAGE, TEST, COMMIT, START, RING = STEPS = ("stage", "test", "commit", "start", "ring")
"""The steps of a rollout, in order. The names are stored in the journal and appear in events."""
LEAVE = "leave"
"""The name of the step that stops removed nodes. It runs between the commit and start steps."""
SET_UP = "set-up"
"""The name of the step that gives new nodes the members' files and units. It runs right before the start step."""
RESOURCES = "resources"
"""The name of the step that lasts as long as Pacemaker is in maintenance mode."""
LINKS = "links"
"""The name of the step that waits for a link before a link move removes another one."""
HA = "ha"
"""The name of the step that pauses or resumes Proxmox VE HA."""
PROXMOX = "proxmox"
"""The name of the step that lasts until /etc/pve has the final file and Proxmox VE HA is resumed."""
TAKEOVER = "takeover"
"""The entry that shows that a directory has taken the change over from another one."""
UNDO = "undo"
"""The step that rolls back files and daemons after a failure, or for `recover --undo`."""
OLD_RING = "old ring"
"""The step that waits for the earlier members after a rollback. The step RING keeps the result of the change."""


SEE_DIFFERENCES = (
    "Run `corotui plan` to see how the nodes differ from the directory, and `corotui apply` to update them."
)


def is_in_progress(run: RunRecord, directory: Directory) -> bool:
    """True if the corotui process that owns an unfinished run is still working on the run.

    An OPEN run can be in progress too: its process waits for the nodes before it ends Pacemaker's maintenance mode.
    """
    if run.subject is RunSubject.QUORUM_DEVICE:  # no lock is held between some of its steps
        owner = LockHolder("", str(directory.path), run.pid, run.began, boot=run.plan.get("boot", ""))
        return run.state is RunState.RUNNING and (directory.is_locked or owner.is_other_local_process)
    if not run.is_unfinished or not directory.is_locked:
        return False
    holder = directory.lock_holder
    if holder is None:  # the holder is rewriting the lock file, or the disk is full
        return True
    return holder.pid == run.pid and (run.ended is None or run.ended >= holder.since)


def interrupted_rollout(directory: Directory) -> str:
    """Return the title of the interrupted rollout that needs `corotui recover`, or "" if there is none.

    A rollout that is still in progress does not count as interrupted.
    """
    with Journal(directory) as journal:
        record = journal.unfinished_run()
        if record is None or is_in_progress(record, directory):
            return ""
        record = journal.unfinished_run()  # it may have ended just before the lock was checked
    return "" if record is None else record.title


def describe_interrupted(directory: Directory) -> str:
    """Return a message about the interrupted rollout with its start time, operator and last step, or "" if none."""
    title = interrupted_rollout(directory)
    if not title:
        return ""
    with Journal(directory) as journal:
        record = journal.unfinished_run()
        if record is None:
            return ""
        steps = [STAGE, *(entry.step for entry in journal.entries(record.id) if entry.step != PROXMOX)]
    if UNDO in steps:
        progress = "Its rollback is incomplete."
        action = "complete the rollback"
    else:
        progress = f"It was interrupted in the {steps[-1]} step."
        action = "finish it or roll it back"
    by = f" by {record.operator}" if record.operator else ""
    return (
        f"{title} is unfinished. It was started at {format_datetime(record.began)}{by}. {progress} "
        f"Run `corotui recover` to {action}. No other change can be applied until then."
    )


def describe_lost_journal(directory: Directory) -> str:
    """Return a warning if the journal was lost, so that an interrupted rollout cannot be detected, otherwise "".

    This is the case if a damaged state.db was set aside and no rollout has been recorded since.
    """
    damaged = newest_corrupt_database(directory.state_dir)
    if damaged is None:
        return ""
    with Journal(directory) as journal:
        if journal.last_run() is not None:
            return ""
    return (
        "corotui cannot tell whether a rollout was interrupted, because the journal was damaged. The damaged file "
        f"was saved as {damaged}. {SEE_DIFFERENCES}"
    )


def is_in_maintenance(entries: Iterable[JournalEntry]) -> bool:
    """True if these journal entries show that a run set Pacemaker's maintenance mode and has not ended it."""
    states = [entry.state for entry in entries if entry.step == RESOURCES]
    return bool(states) and states[-1] is not ProgressState.DONE
