"""The journal of changes in state.db. Each step is written before and after it is done, so an interruption shows."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from enum import StrEnum
from types import TracebackType
from typing import Any, Final

from corotui.cluster.events import ProgressState
from corotui.cluster.phrasing import format_moment
from corotui.directory import Directory
from corotui.directory.database import StateDatabase, newest_set_aside
from corotui.directory.files import LocalWriteError
from corotui.errors import known_errors
from corotui.rollout.model import Outcome, RolloutStatus


class RunSubject(StrEnum):
    """What a run changes. A change of the quorum device includes rollouts, which are runs of their own."""

    ROLLOUT = "rollout"
    """Files and daemons of the nodes."""
    QUORUM_DEVICE = "quorum device"


class RunState(StrEnum):
    """How a run is, or how it ended."""

    RUNNING = "running"
    """In progress; interrupted if nobody holds the directory's lock."""
    DONE = "done"
    UNDONE = "undone"
    FAILED = "failed"
    """Files and daemons are in place, the ring is not as it should be."""
    FORGOTTEN = "forgotten"
    """It was closed without being finished or undone; the journal says who did that, and what is left."""
    OPEN = "open"
    """It ended between two safe points and waits for `recover`."""


@dataclass(frozen=True, slots=True)
class RunRecord:
    """A run in the journal."""

    id: int
    """Number of the run."""
    title: str
    """What it does, for people."""
    began: float
    """Unix seconds."""
    ended: float | None
    """Unix seconds, None while it is in progress."""
    state: RunState
    """Whether it is in progress, and how it ended."""
    pid: int
    """The process that runs it, or ran it last."""
    plan: Mapping[str, Any]  # Any: JSON
    """What is needed to finish or undo it: of a rollout what `RolloutRun.to_json` returned. {} where another version of
    corotui planned it, in a format that this one does not know."""

    @property
    def operator(self) -> str:
        """Who began it, as user@host; "" where the plan does not say."""
        return str(self.plan.get("operator", ""))

    @property
    def is_unfinished(self) -> bool:
        """Whether it is in progress, or interrupted."""
        return self.state in (RunState.RUNNING, RunState.OPEN)


@dataclass(frozen=True, slots=True)
class JournalEntry:
    """A step that changed its state."""

    id: int
    """Number of the entry."""
    step: str
    """Name of the step, one of STEPS, LEAVE or UNDO."""
    node: str
    """The node, "" for the step as a whole."""
    state: ProgressState
    """The new state of the step."""
    detail: str
    """What is being waited for, or what went wrong."""
    at: float
    """Unix seconds."""


PLAN_FORMAT: Final = 1
"""The format of the plans in the journal. Plans that name no format have this one.

The first versions of corotui do not look at the format, and would misread a second one. So a second format needs one
more script in `STATE_TABLES` as well: then these versions refuse the whole file.
"""


_SELECT_RUN = "SELECT id, title, began, ended, state, pid, plan FROM run"


class Journal:
    """The runs of one subject in the journal of a directory. Use it as a context manager."""

    def __init__(self, directory: Directory, subject: RunSubject = RunSubject.ROLLOUT) -> None:
        self.database: StateDatabase = directory.open_database()
        self._subject = subject
        self._has_open_run = False  # whether a run was begun or resumed here, and its end is not recorded

    def __enter__(self) -> Journal:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.database.close()
        if error is not None and self._has_open_run:
            _point_to_recover(error)

    def begin(self, title: str, plan: Mapping[str, object]) -> int:
        """Begins a run and returns its id."""
        with self.database:
            cursor = self.database.execute(
                "INSERT INTO run (title, began, state, pid, plan, subject) VALUES (?, ?, ?, ?, ?, ?)",
                (title, time.time(), RunState.RUNNING, os.getpid(), _saved(plan), self._subject),
            )
        self._has_open_run = True
        assert cursor.lastrowid is not None
        return cursor.lastrowid

    def resume(self, run_id: int) -> None:
        """Records that this process continues a run."""
        self._has_open_run = True
        self._update(run_id, state=RunState.RUNNING, pid=os.getpid(), ended=None)

    def update_plan(self, run_id: int, plan: Mapping[str, object]) -> None:
        """Replaces the plan of a run."""
        self._update(run_id, plan=_saved(plan))

    def end(self, run_id: int, state: RunState) -> None:
        """Ends a run."""
        self._update(run_id, state=state, ended=time.time())
        self._has_open_run = state is RunState.OPEN

    def _update(self, run_id: int, **columns: object) -> None:
        names = ", ".join(f"{name} = ?" for name in columns)
        statement = f"UPDATE run SET {names} WHERE id = ?"  # noqa: S608  # the names are this file's own keywords
        with self.database:
            self.database.execute(statement, (*columns.values(), run_id))

    @contextmanager
    def left_open_on_error(self, run_id: int) -> Iterator[None]:
        """Leaves a run open for `recover` if an exception leaves the block before its end is recorded."""
        try:
            yield
        except BaseException:
            # A run that stays RUNNING counts as interrupted too, so a failure here must not hide the first error.
            with suppress(LocalWriteError):
                if self.run_state(run_id) is RunState.RUNNING:
                    self.end(run_id, RunState.OPEN)
            raise

    def forget(self, run_id: int, operator: str, why: str, left: Iterable[tuple[str, str]] = ()) -> None:
        """Closes a run that is neither finished nor undone, and keeps who did that and why.

        `left`: (node, what was found there), as far as the nodes answered.
        """
        with self.database:
            self.database.execute(
                "INSERT OR REPLACE INTO forgotten VALUES (?, ?, ?, ?)", (run_id, operator, why, list(left))
            )
        self.end(run_id, RunState.FORGOTTEN)

    def add_entries(self, run_id: int, step: str, state: ProgressState, nodes: Iterable[str], detail: str = "") -> None:
        """Adds entries for several nodes in one transaction.

        The entry that a step begins is on the disk before the step is done. The entry that it ended may get there only
        with the next beginning: `recover` asks the nodes themselves how far they are.
        """
        now = time.time()
        has_ended = state in (ProgressState.DONE, ProgressState.SKIPPED)
        with self.database.lazily() if has_ended else self.database:
            self.database.executemany(
                "INSERT INTO step (run, step, node, state, detail, at) VALUES (?, ?, ?, ?, ?, ?)",
                [(run_id, step, node, state, detail, now) for node in nodes],
            )

    def last_run(self) -> RunRecord | None:
        """Returns the newest run, None if there was none."""
        return next(iter(self.runs(1)), None)

    def runs(self, most: int) -> tuple[RunRecord, ...]:
        """Returns the newest runs, newest first."""
        rows = self.database.execute(f"{_SELECT_RUN} WHERE subject = ? ORDER BY id DESC LIMIT ?", (self._subject, most))
        return tuple(map(_run_from_row, rows))

    def run(self, run_id: int) -> RunRecord:
        """Return the run with this id."""
        return _run_from_row(self.database.execute(f"{_SELECT_RUN} WHERE id = ?", (run_id,)).fetchone())

    def run_state(self, run_id: int) -> RunState:
        """Returns the state of a run."""
        (state,) = self.database.execute("SELECT state FROM run WHERE id = ?", (run_id,)).fetchone()
        return RunState(state)

    def unfinished_run(self) -> RunRecord | None:
        """Returns the newest run if it is unfinished. The directory's lock shows whether it is still in progress."""
        run = self.last_run()
        return run if run is not None and run.is_unfinished else None

    def entries(self, run_id: int, after: int = 0) -> tuple[JournalEntry, ...]:
        """Returns the entries of a run in order, only those with an id above `after`."""
        rows = self.database.execute(
            "SELECT id, step, node, state, detail, at FROM step WHERE run = ? AND id > ? ORDER BY id", (run_id, after)
        )
        return tuple(JournalEntry(r[0], r[1], r[2], ProgressState(r[3]), r[4], r[5]) for r in rows)

    def step_began(self, run_id: int, step: str) -> bool:
        """Whether a step began anywhere in the run."""
        return any(entry.step == step for entry in self.entries(run_id))


def _point_to_recover(failure: BaseException) -> None:
    """Add to each write error in `failure` that the change is still open, so repeating the command would be refused."""
    for error in known_errors(failure):
        if isinstance(error, LocalWriteError):
            error.changed = "The change is still open, and some nodes may already have been changed."
            error.next_step = (
                "Free disk space or restore write permission, then run `corotui recover` to finish or roll back the "
                "change."
            )


def _run_from_row(row: tuple[int, str, float, float | None, str, int, str]) -> RunRecord:
    number, title, began, ended, state, pid, plan = row
    return RunRecord(number, title, began, ended, RunState(state), pid, _plan_from_text(plan))


def _saved(plan: Mapping[str, object]) -> Mapping[str, object]:
    return {"format": PLAN_FORMAT, **plan}


def _plan_from_text(text: str) -> Mapping[str, Any]:  # Any: JSON
    """Returns a saved plan; {} for a plan of another format, whose keys may mean something else."""
    try:
        plan = json.loads(text)
        return plan if plan.pop("format", PLAN_FORMAT) == PLAN_FORMAT else {}
    except (ValueError, AttributeError):
        return {}


STAGE, TEST, COMMIT, START, RING = STEPS = ("stage", "test", "commit", "start", "ring")
"""The steps of a rollout in their order, as journal and events name them."""
LEAVE = "leave"
"""The step between commit and start in which nodes leave, in a rollout by which any do."""
RESOURCES = "resources"
"""The step that lasts as long as Pacemaker leaves its resources alone (maintenance mode)."""
UNDO = "undo"
"""The step that puts files and daemons back after a failed start, reload or ring, or with `recover --undo`."""


SEE_DIFFERENCES = "`corotui plan` shows how the nodes differ from the directory; `corotui apply` makes them the same."


def is_in_progress(run: RunRecord, directory: Directory) -> bool:
    """True if the process of an unfinished run is still working on it.

    An OPEN run can be in progress too: its process waits for the nodes before it ends Pacemaker's maintenance mode.
    """
    if not run.is_unfinished or not directory.is_locked:
        return False
    holder = directory.lock_holder
    if holder is None:  # the holder is rewriting the lock file, or the disk is full
        return True
    return holder.pid == run.pid and (run.ended is None or run.ended >= holder.since)


def interrupted_rollout(directory: Directory) -> str:
    """Return the title of the rollout that waits for `recover`, or "" if there is none or it is still in progress."""
    with Journal(directory) as journal:
        record = journal.unfinished_run()
        if record is None or is_in_progress(record, directory):
            return ""
        record = journal.unfinished_run()  # it may have ended just before the lock was checked
    return "" if record is None else record.title


def describe_interrupted(directory: Directory) -> str:
    """Returns who left which rollout open, since when and at which step, as sentences; "" if none is open."""
    title = interrupted_rollout(directory)
    if not title:
        return ""
    with Journal(directory) as journal:
        (record,) = journal.runs(1)
        steps = [STAGE, *(entry.step for entry in journal.entries(record.id))]
    how = "undoes" if UNDO in steps else "finishes or undoes"
    where = "its undo is not finished" if UNDO in steps else f"it ended in the step {steps[-1]}"
    by = f" by {record.operator}" if record.operator else ""
    return (
        f"{title} is open since {format_moment(record.began)}{by}; {where}. "
        f"`corotui recover` {how} it; until then nothing else can be applied."
    )


def describe_lost_journal(directory: Directory) -> str:
    """Returns why it is not known whether a rollout was interrupted, and what to do; "" if it is known.

    It is not known if a damaged state.db was set aside, as opening the journal does, and no rollout was recorded since.
    """
    damaged = newest_set_aside(directory.state_dir)
    if damaged is None:
        return ""
    with Journal(directory) as journal:
        if journal.last_run() is not None:
            return ""
    return (
        f"Whether a rollout was interrupted is not known: the journal was damaged, and is kept as {damaged} (date and "
        f"time). {SEE_DIFFERENCES}"
    )


def nothing_interrupted(directory: Directory) -> Outcome:
    """Returns the outcome of a recovery where the journal knows of no interrupted rollout."""
    return Outcome(RolloutStatus.NOTHING, describe_lost_journal(directory) or "No rollout was interrupted.")
