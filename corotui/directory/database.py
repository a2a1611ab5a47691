"""state.db: what must outlive a session, such as the journal of rollouts and the step of the workflow."""

from __future__ import annotations

import json
import os
import sqlite3
import time
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Any, Final

from corotui.cluster.events import EventSink, Note, ignore_event
from corotui.cluster.redaction import redact_json
from corotui.directory.files import (
    LocalWriteError,
    check_file,
    check_folder,
    make_folder,
    open_file,
    os_error_text,
    write_atomic,
    write_error,
)
from corotui.directory.read_only import copy_into, is_writable
from corotui.errors import FileError

SCHEMA = 1
BUSY_SECONDS = 5.0
CHECK_UP_TO = 8 << 20  # bytes; reading every page of a larger file would delay the first screen
_CANNOT_WRITE = (sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR, sqlite3.SQLITE_CANTOPEN, sqlite3.SQLITE_READONLY)
Tables = Mapping[str, Sequence[str]]
"""Parts of a file, each with its SQL scripts in order. A semicolon stands only between statements."""


@dataclass(frozen=True, slots=True)
class Packed:
    """A value that is kept as compressed JSON. `unpack` returns it."""

    value: object
    """An object or a list; its texts are redacted before they are compressed."""


def unpack(data: bytes) -> Any:  # Any: JSON
    """Returns the value that was kept as a Packed one."""
    return json.loads(zlib.decompress(data))


class StateDatabase:
    """A connection to state.db, through which every value enters it, without secrets.

    Texts are redacted. An object or a list becomes JSON of redacted texts: JSON that is text already would be redacted
    as one line, and lose its end. Bytes belong in a file, since no secret can be found in them.
    As a context manager it commits, or rolls back on an exception. A full disk is a WorkError.

    If the file cannot be written, or an earlier corotui wrote it, it is read from a copy in memory that has the current
    tables. The first `with` block then opens the file itself, and migrates it after making a backup. So read-only
    commands work on a read-only mount, and leave the file usable for the earlier corotui.
    """

    def __init__(
        self, path: Path, tables: Tables, *, durable: bool, read_from: sqlite3.Connection | None = None
    ) -> None:
        """Open the file for writing, or use `read_from` until the first change. Callers use `connect`."""
        self._path = path
        self._tables = tables
        self._durable = durable
        self._in_transaction = False
        self._reader: sqlite3.Connection | None = None  # open while `_connection` is to the file; see `close`
        self._connection = self._open_file() if read_from is None else read_from

    def _open_file(self) -> sqlite3.Connection:
        if not is_writable(self._path):
            raise PermissionError("the file or its folder is read-only")
        _create(self._path)
        connection = _up_to_date(self._path, self._tables, durable=self._durable)
        self._reader = _open_reader(self._path)
        self._reader.execute("PRAGMA user_version").fetchall()  # takes the shared lock
        return connection

    def _leave_unwritable_file(self) -> None:
        """Switch to a copy in memory if the file has become unwritable; using it could raise SIGBUS."""
        if self._reader is not None and not self._in_transaction and not is_writable(self._path):
            copy = _read_only_copy(self._path, self._tables)
            self.close()
            self._connection = copy

    def execute(self, sql: str, values: Sequence[object] = ()) -> sqlite3.Cursor:
        """Runs one statement. Only within `with` the object does a change surely reach the file."""
        with _refusals(self._path):
            self._leave_unwritable_file()
            return self._connection.execute(sql, _row(values))

    def executemany(self, sql: str, rows: Iterable[Sequence[object]]) -> sqlite3.Cursor:
        """Runs one statement for each row."""
        with _refusals(self._path):
            self._leave_unwritable_file()
            return self._connection.executemany(sql, map(_row, rows))

    @contextmanager
    def lazily(self) -> Iterator[None]:
        """A transaction that does not wait for the disk: a loss of power may undo it, the end of the process does not.

        The next ordinary transaction brings it to the disk, too. It is lost if the database is a copy in memory.
        """
        self.execute("PRAGMA synchronous=NORMAL")
        self._in_transaction = True
        try:
            with _refusals(self._path), self._connection:
                yield
        finally:
            self._in_transaction = False
            self._connection.execute("PRAGMA synchronous=FULL")

    def close(self) -> None:
        """Close the database.

        The last connection to close moves the log into the file, unless it is read-only. So the reader closes last if
        the file must not be touched.
        """
        reader = self._reader
        self._reader = None
        if reader is not None and is_writable(self._path):
            reader.close()
        self._connection.close()
        if reader is not None:
            reader.close()

    def __enter__(self) -> StateDatabase:
        with _refusals(self._path):
            self._leave_unwritable_file()
            if self._reader is None:
                copy = self._connection
                self._connection = self._open_file()
                copy.close()
        self._in_transaction = True
        self._connection.__enter__()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._in_transaction = False
        with _refusals(self._path):
            self._connection.__exit__(kind, error, trace)


@contextmanager
def _refusals(path: Path) -> Iterator[None]:
    """Raises WorkError for what the disk or another process keeps sqlite from doing."""
    try:
        yield
    except sqlite3.OperationalError as error:
        raise _failed(path, error) from None
    except OSError as error:
        raise write_error(path, error) from None


def _row(values: Sequence[object]) -> list[Any]:  # Any: what sqlite3 takes
    return [_without_secrets(value) for value in values]


def _without_secrets(value: object) -> object:
    if isinstance(value, Packed):
        return zlib.compress(json.dumps(redact_json(value.value), separators=(",", ":")).encode())
    clean = redact_json(value)
    return json.dumps(clean) if isinstance(clean, (dict, list)) else clean


def connect(path: Path, tables: Tables, *, durable: bool = True, report: EventSink = ignore_event) -> StateDatabase:
    """Opens the database in WAL mode with file mode 0600. It waits up to 5 s for another process's lock.

    The scripts of `tables` that have not run in this file yet run in one transaction. The table `room` holds the number
    of scripts that have run for each part.

    With `durable` a power failure loses nothing that was committed; that takes an fsync for each commit. Without it the
    last seconds may be lost, and the file of an earlier corotui is brought up to date at once, without a copy. A killed
    process loses nothing in either case.

    A damaged file is kept as state.db.damaged-<time>, a Note says so, and a new file is started.
    A file that cannot be written is opened for reading; the first change then raises WorkError.
    Raises WorkError (unreadable, locked), FileError (written by a newer corotui) or UntrustedFileError.
    """
    try:
        try:
            return _open(path, tables, durable=durable)
        except sqlite3.DatabaseError as error:
            if type(error) is not sqlite3.DatabaseError:  # its subclasses are for all else than damage
                raise
        aside = _copy_name(path, "damaged")
        for end in ("-wal", "-shm", ""):  # the file itself last: whoever opens the new one has its own beside it
            with suppress(FileNotFoundError):
                path.with_name(path.name + end).replace(aside.with_name(aside.name + end))
        report(Note(text=f"{path} was damaged. It is kept as {aside.name}; a new one starts without its history."))
        return _open(path, tables, durable=durable)
    except sqlite3.DatabaseError as error:
        raise _failed(path, error) from None
    except OSError as error:
        raise write_error(path, error) from None


def connect_read_only(path: Path, tables: Tables) -> StateDatabase:
    """Open an existing database as it is: it is not migrated, and not replaced if it is damaged.

    Raises WorkError, FileError (written by a newer corotui) or UntrustedFileError.
    """
    check_folder(path.parent)
    _check_files(path)
    try:
        with ExitStack() as on_failure:
            if is_writable(path):
                connection = on_failure.enter_context(closing(_open_reader(path)))
            else:
                connection = on_failure.enter_context(closing(sqlite3.connect(":memory:", check_same_thread=False)))
                copy_into(connection, path)
            _scripts_done(connection, path, tables)
            on_failure.pop_all()
    except sqlite3.DatabaseError as error:
        raise _failed(path, error) from None
    except OSError as error:
        raise FileError(str(path), f"cannot be read: {os_error_text(error)}") from None
    return StateDatabase(path, tables, durable=True, read_from=connection)


def _open(path: Path, tables: Tables, *, durable: bool) -> StateDatabase:
    if is_writable(path):
        try:
            return _open_writable(path, tables, durable=durable)
        except sqlite3.OperationalError as error:
            if error.sqlite_errorcode & 0xFF not in _CANNOT_WRITE:
                raise
        except (OSError, LocalWriteError):
            pass  # the first change reports why the file cannot be written
    return StateDatabase(path, tables, durable=durable, read_from=_read_only_copy(path, tables))


def _open_writable(path: Path, tables: Tables, *, durable: bool) -> StateDatabase:
    _create(path)
    with closing(_open_reader(path)) as reader:
        if path.stat().st_size <= CHECK_UP_TO and reader.execute("PRAGMA quick_check(1)").fetchone() != ("ok",):
            raise sqlite3.DatabaseError("malformed")
        done = _scripts_done(reader, path, tables)
        if done and durable and _is_old(done, tables):
            copy = sqlite3.connect(":memory:", check_same_thread=False)
            reader.backup(copy)
            _migrate_copy(copy, path, tables)
            return StateDatabase(path, tables, durable=durable, read_from=copy)
    return StateDatabase(path, tables, durable=durable)


def _open_reader(path: Path) -> sqlite3.Connection:
    """Open a read-only connection. Unlike a writable one, closing it never moves the log into the file."""
    uri = f"{path.absolute().as_uri()}?mode=ro"
    return sqlite3.connect(uri, uri=True, timeout=BUSY_SECONDS, check_same_thread=False)


def _create(path: Path) -> None:
    """Create the folder and an empty file if they are missing. SQLite would create the file with the umask's mode."""
    make_folder(path.parent, mode=0o700)
    if not _check_files(path):
        os.close(open_file(path, os.O_RDWR | os.O_CREAT))


def _check_files(path: Path) -> bool:
    """Return whether the database exists. Raises UntrustedFileError if another user could change one of its files."""
    for end in ("-wal", "-shm", "-journal"):
        check_file(path.with_name(path.name + end))
    return check_file(path) is not None


def _read_only_copy(path: Path, tables: Tables) -> sqlite3.Connection:
    """Return the database as a copy in memory, without writing to its folder. A missing file is an empty database."""
    copy = sqlite3.connect(":memory:", check_same_thread=False)
    if os.path.lexists(path.parent):
        check_folder(path.parent)
        if _check_files(path):
            copy_into(copy, path)
    _migrate_copy(copy, path, tables)
    return copy


def _migrate_copy(copy: sqlite3.Connection, path: Path, tables: Tables) -> None:
    with copy:
        _run_scripts(copy, _scripts_done(copy, path, tables), tables, lambda name, data: None)


def _up_to_date(path: Path, tables: Tables, *, durable: bool) -> sqlite3.Connection:
    """Returns a connection to the file after the scripts ran that had not. The file of an earlier corotui is copied."""
    database = sqlite3.connect(path, timeout=BUSY_SECONDS, check_same_thread=False)
    try:
        database.execute("PRAGMA journal_mode=WAL")
        database.execute(f"PRAGMA synchronous={'FULL' if durable else 'NORMAL'}")
        database.execute("PRAGMA foreign_keys=ON")
        database.execute("PRAGMA secure_delete=ON")  # what is deleted does not stay in free pages
        if _is_old(_scripts_done(database, path, tables), tables):
            database.execute("BEGIN IMMEDIATE")
            with database:  # commits, or rolls back on an exception
                # Two processes may get here at once. The second one waits, and then finds it done.
                done = _scripts_done(database, path, tables)
                if done and durable and _is_old(done, tables):
                    _copy(path)
                _run_scripts(database, done, tables, partial(_keep_file, path.parent))
    except BaseException:
        database.close()
        raise
    return database


def _scripts_done(database: sqlite3.Connection, path: Path, tables: Tables) -> dict[str, int]:
    """Returns how many scripts have run for each part of the file; nothing for a new file."""
    version = int(database.execute("PRAGMA user_version").fetchone()[0])
    done = dict(database.execute("SELECT name, version FROM room").fetchall()) if version else {}
    if version > SCHEMA or any(done.get(part, 0) > len(scripts) for part, scripts in tables.items()):
        raise FileError(str(path), "was written by a newer corotui; use that one, or another directory")
    return done


def _is_old(done: Mapping[str, int], tables: Tables) -> bool:
    return any(done.get(part, 0) < len(scripts) for part, scripts in tables.items())


def _run_scripts(
    database: sqlite3.Connection, done: Mapping[str, int], tables: Tables, keep_file: Callable[[str, bytes], None]
) -> None:
    """Runs the scripts that are not done. They call `keep_file` with a path beside the database, and its content."""
    database.create_function("keep_file", 2, keep_file)
    database.execute("CREATE TABLE IF NOT EXISTS room (name TEXT PRIMARY KEY, version INTEGER NOT NULL) STRICT")
    database.execute(f"PRAGMA user_version={SCHEMA}")
    for part, scripts in tables.items():
        for statement in ";".join(scripts[done.get(part, 0) :]).split(";"):
            database.execute(statement).fetchall()  # `executescript` would commit the transaction
        database.execute("INSERT OR REPLACE INTO room VALUES (?, ?)", (part, len(scripts)))


def _keep_file(folder: Path, name: str, data: bytes) -> None:
    make_folder((folder / name).parent, mode=0o700)
    write_atomic(folder / name, data, mode=0o600)


def _copy(path: Path) -> None:
    """Copies the file with its log."""
    to = _copy_name(path, "earlier")
    os.close(open_file(to, os.O_RDWR | os.O_CREAT))
    with closing(sqlite3.connect(path)) as reader, closing(sqlite3.connect(to)) as copy:
        reader.backup(copy)


def _copy_name(path: Path, kind: str) -> Path:
    return path.with_name(f"{path.name}.{kind}-{time.strftime('%Y%m%d-%H%M%S')}")


def newest_set_aside(state_dir: Path) -> Path | None:
    """Returns the damaged state.db that was replaced last, None if there is none."""
    return max(state_dir.glob("state.db.damaged-*[0-9]"), default=None)


def _failed(path: Path, error: sqlite3.Error) -> LocalWriteError:
    return LocalWriteError(
        f"{path} cannot be used: {error}",
        changed="",  # it may be in the middle of a change
        next_step="Make room there, give write permission, or end the other corotui, then do the same again.",
    )


STATE_TABLES: Final[Mapping[str, Sequence[str]]] = {
    # What a workflow keeps between sessions: the operator's step and links, facts of nodes, and confs for undo.
    "walk": (
        """
        CREATE TABLE standing (key TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT;
        CREATE TABLE facts (node TEXT PRIMARY KEY, taken_at REAL NOT NULL, facts TEXT NOT NULL) STRICT;
        CREATE TABLE conf_before (id INTEGER PRIMARY KEY, conf BLOB) STRICT;
        """,
        # A conf may hold the key of the ring, so it is a file of mode 0600.
        """
        CREATE TABLE edit (id INTEGER PRIMARY KEY, had_conf INTEGER NOT NULL) STRICT;
        INSERT INTO edit SELECT id, conf IS NOT NULL FROM conf_before;
        SELECT keep_file(printf('edits/%04d.conf', id), conf) FROM conf_before WHERE conf IS NOT NULL;
        DROP TABLE conf_before;
        """,
    ),
    # The journal of changes, and the generations of corosync.conf.
    "rollout": (
        """
        CREATE TABLE run (
            id INTEGER PRIMARY KEY,
            title TEXT NOT NULL,
            began REAL NOT NULL,
            ended REAL,
            state TEXT NOT NULL,
            pid INTEGER NOT NULL,
            plan TEXT NOT NULL
        ) STRICT;
        CREATE TABLE step (
            id INTEGER PRIMARY KEY,
            run INTEGER NOT NULL REFERENCES run (id),
            step TEXT NOT NULL,
            node TEXT NOT NULL,
            state TEXT NOT NULL,
            detail TEXT NOT NULL,
            at REAL NOT NULL
        ) STRICT;
        CREATE INDEX step_of_run ON step (run, id);
        CREATE TABLE generation (
            number INTEGER PRIMARY KEY,
            sha256 TEXT NOT NULL,
            at REAL NOT NULL,
            note TEXT NOT NULL
        ) STRICT;
        """,
        """
        CREATE TABLE forgotten (
            run INTEGER PRIMARY KEY REFERENCES run (id),
            operator TEXT NOT NULL,
            why TEXT NOT NULL,
            left_behind TEXT NOT NULL
        ) STRICT;
        """,
        # Changes of the quorum device had tables of their own, which are there only where one was made.
        """
        ALTER TABLE run ADD COLUMN subject TEXT NOT NULL DEFAULT 'rollout';
        CREATE TABLE IF NOT EXISTS qdevice_run (
            id INTEGER PRIMARY KEY,
            action TEXT NOT NULL,
            host TEXT NOT NULL,
            began REAL NOT NULL,
            ended REAL,
            state TEXT NOT NULL,
            pid INTEGER NOT NULL
        ) STRICT;
        CREATE TABLE IF NOT EXISTS qdevice_step (
            id INTEGER PRIMARY KEY,
            run INTEGER NOT NULL REFERENCES qdevice_run (id),
            step TEXT NOT NULL,
            node TEXT NOT NULL,
            state TEXT NOT NULL,
            detail TEXT NOT NULL,
            at REAL NOT NULL
        ) STRICT;
        CREATE TABLE last_rollout AS SELECT coalesce(max(id), 0) AS id FROM run;
        INSERT INTO run (id, title, began, ended, state, pid, plan, subject)
            SELECT qdevice_run.id + last_rollout.id,
                CASE action WHEN 'add' THEN 'Adding the quorum device' ELSE 'Removing the quorum device' END,
                began, ended, CASE state WHEN 'failed' THEN 'open' ELSE state END, pid,
                json_object('action', action, 'host', host), 'quorum device'
            FROM qdevice_run, last_rollout;
        INSERT INTO step (run, step, node, state, detail, at)
            SELECT run + last_rollout.id, step, node, state, detail, at
            FROM qdevice_step, last_rollout ORDER BY qdevice_step.id;
        DROP TABLE last_rollout;
        DROP TABLE qdevice_step;
        DROP TABLE qdevice_run;
        """,
    ),
    # Who was a member, how ssh reached it, and which change it still owes.
    "members": (
        """
        CREATE TABLE member (
            name TEXT PRIMARY KEY,
            nodeid INTEGER,
            node TEXT NOT NULL,
            state TEXT NOT NULL,
            since REAL NOT NULL
        ) STRICT;
        CREATE TABLE debt (
            node TEXT PRIMARY KEY,
            run INTEGER NOT NULL,
            generation INTEGER NOT NULL,
            since REAL NOT NULL
        ) STRICT;
        """,
    ),
}
"""The part of the file -> its scripts, which run in order.

A change of a table is one more script: files have the others. An earlier corotui refuses a file in which a script has
run that it does not know."""
