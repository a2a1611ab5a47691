"""Access to state.db, which stores persistent state such as the rollout journal and the current workflow step."""

import json
import os
import sqlite3
import time
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Any, Final

from corotui.classes import dataclass
from corotui.cluster.events import EventSink, Note, ignore_event
from corotui.cluster.redaction import redact_json
from corotui.directory.files import (
    LocalWriteError,
    check_file,
    check_folder,
    keep_out_of_git,
    make_folder,
    open_file,
    os_error_text,
    write_atomic,
    write_error,
)
from corotui.directory.read_only import copy_into, database_uri, is_writable
from corotui.errors import FileError

SCHEMA = 1
BUSY_SECONDS = 5.0
CHECK_UP_TO = 8 << 20  # bytes; an integrity check of a larger file would delay the first screen
_CANNOT_WRITE = (sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR, sqlite3.SQLITE_CANTOPEN, sqlite3.SQLITE_READONLY)
_STRICT_SINCE = (3, 37)
Tables = Mapping[str, Sequence[str]]
"""The SQL migration scripts of each component, in order. Semicolons may appear only between statements.

Apart from STRICT, all SQL must work with SQLite 3.26, which RHEL 8 has.
"""


@dataclass(frozen=True, slots=True)
class Packed:
    """A value to be stored as compressed JSON. Use `unpack` to read it back."""

    value: object
    """A JSON object or list. Its strings are redacted before compression."""


def unpack(data: bytes) -> Any:  # Any: JSON
    """Decode a value that was stored as Packed."""
    return json.loads(zlib.decompress(data))


class StateDatabase:
    """A connection to state.db that redacts every value before storing it.

    Pass objects and lists as they are; they are stored as JSON with each string redacted. JSON that is already
    serialized would be redacted as one line and could be truncated. Bytes cannot be searched for secrets, so store them
    in a file. As a context manager, the connection commits, or rolls back on an exception. A full disk raises
    WorkError.

    If the file is not writable or has an older schema, reads use a migrated copy in memory. The first `with` block then
    opens the real file, backs it up and migrates it. As a result, read-only commands work on a read-only mount and
    leave the file usable by the older version of corotui that wrote it.
    """

    def __init__(
        self, path: Path, tables: Tables, *, durable: bool, read_from: sqlite3.Connection | None = None
    ) -> None:
        """Open the database file for writing. If `read_from` is given, read from it until the first change is made.

        Do not call this directly; use `connect`.
        """
        self._path = path
        self._tables = tables
        self._durable = durable
        self._in_transaction = False
        self._reader: sqlite3.Connection | None = None  # open while `_connection` uses the file; see `close`
        self._connection = self._open_file() if read_from is None else read_from

    def _open_file(self) -> sqlite3.Connection:
        if not is_writable(self._path):
            raise PermissionError("the file or its directory is read-only")
        _create(self._path)
        connection = _open_migrated(self._path, self._tables, durable=self._durable)
        self._reader = _open_reader(self._path)
        self._reader.execute("PRAGMA user_version").fetchall()  # takes the shared lock
        return connection

    def _leave_unwritable_file(self) -> None:
        """Switch to an in-memory copy if the database file has become unwritable.

        Continuing to use the file could kill the process with SIGBUS.
        """
        if self._reader is not None and not self._in_transaction and not is_writable(self._path):
            copy = _read_only_copy(self._path, self._tables)
            self.close()
            self._connection = copy

    def execute(self, sql: str, values: Sequence[object] = ()) -> sqlite3.Cursor:
        """Run one SQL statement.

        A change is guaranteed to reach the database file only if it is made in a `with` block.
        """
        with _translate_errors(self._path):
            self._leave_unwritable_file()
            return self._connection.execute(sql, _row(values))

    def executemany(self, sql: str, rows: Iterable[Sequence[object]]) -> sqlite3.Cursor:
        """Run one SQL statement for each row of parameters."""
        with _translate_errors(self._path):
            self._leave_unwritable_file()
            return self._connection.executemany(sql, map(_row, rows))

    @contextmanager
    def unsynced_transaction(self) -> Iterator[None]:
        """Run a transaction without syncing it to disk.

        The transaction survives a process crash, but may not survive a power loss. The next normal transaction makes it
        durable. It is lost if the database is a copy in memory.
        """
        self.execute("PRAGMA synchronous=NORMAL")
        self._in_transaction = True
        try:
            with _translate_errors(self._path), self._connection:
                yield
        finally:
            self._in_transaction = False
            self._connection.execute("PRAGMA synchronous=FULL")

    def close(self) -> None:
        """Close the database.

        The last connection to close checkpoints the write-ahead log, unless that connection is read-only. The read-only
        connection is therefore closed last if the file must not be written.
        """
        reader = self._reader
        self._reader = None
        if reader is not None and is_writable(self._path):
            reader.close()
        self._connection.close()
        if reader is not None:
            reader.close()

    def __enter__(self) -> StateDatabase:
        keep_out_of_git(self._path)
        with _translate_errors(self._path):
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
        with _translate_errors(self._path):
            self._connection.__exit__(kind, error, trace)


@contextmanager
def _translate_errors(path: Path) -> Iterator[None]:
    """Convert disk and locking errors to WorkError."""
    try:
        yield
    except sqlite3.OperationalError as error:
        raise _database_error(path, error) from None
    except OSError as error:
        raise write_error(path, error) from None


def _row(values: Sequence[object]) -> list[Any]:  # Any: a type that sqlite3 accepts
    return [_without_secrets(value) for value in values]


def _without_secrets(value: object) -> object:
    if isinstance(value, Packed):
        return zlib.compress(json.dumps(redact_json(value.value), separators=(",", ":")).encode())
    clean = redact_json(value)
    return json.dumps(clean) if isinstance(clean, (dict, list)) else clean


def connect(path: Path, tables: Tables, *, durable: bool = True, report: EventSink = ignore_event) -> StateDatabase:
    """Open the database in WAL mode with file mode 0600, waiting up to 5 s for another process's lock.

    Pending migration scripts from `tables` run in one transaction. The `room` table records how many scripts have run
    for each component.

    With `durable`, every commit is synced to disk and survives a power failure. Without `durable`, a power failure may
    lose the last few seconds, and a file with an older schema is migrated immediately, without a backup. In both modes,
    killing the process loses nothing that was committed.

    A corrupt file is renamed to state.db.damaged-<time>, reported in a Note, and replaced with a new file. A file that
    is not writable is opened for reading, and the first change raises WorkError.

    Raises WorkError (unreadable or locked), FileError (written by a newer corotui) or UntrustedFileError.
    """
    try:
        try:
            return _open(path, tables, durable=durable)
        except sqlite3.DatabaseError as error:
            if type(error) is not sqlite3.DatabaseError:  # the subclasses indicate errors other than corruption
                raise
        renamed = _copy_name(path, "damaged")
        for suffix in ("-wal", "-shm", ""):  # main file last, so that a new database never finds the old log
            with suppress(FileNotFoundError):
                path.with_name(path.name + suffix).replace(renamed.with_name(renamed.name + suffix))
        text = f"{path} was corrupt and has been renamed to {renamed.name}. The new database has no history."
        report(Note(text=text))
        return _open(path, tables, durable=durable)
    except sqlite3.DatabaseError as error:
        raise _database_error(path, error) from None
    except OSError as error:
        raise write_error(path, error) from None


def connect_read_only(path: Path, tables: Tables) -> StateDatabase:
    """Open an existing database without migrating it, and without replacing it if it is corrupt.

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
        raise _database_error(path, error) from None
    except OSError as error:
        raise FileError(str(path), f"cannot be read: {os_error_text(error)}") from None
    return StateDatabase(path, tables, durable=True, read_from=connection)


def connect_in_memory(path: Path, tables: Tables) -> StateDatabase:
    """Return an empty database in memory. As with a read-only file, a `with` block tries to open the file at `path`."""
    empty = sqlite3.connect(":memory:", check_same_thread=False)
    _migrate_copy(empty, path, tables)
    return StateDatabase(path, tables, durable=True, read_from=empty)


def _open(path: Path, tables: Tables, *, durable: bool) -> StateDatabase:
    if is_writable(path):
        try:
            return _open_writable(path, tables, durable=durable)
        except sqlite3.OperationalError as error:
            if error.sqlite_errorcode & 0xFF not in _CANNOT_WRITE:
                raise
        except OSError, LocalWriteError:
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
    """Open a read-only connection. Unlike a writable connection, it never checkpoints the log when it is closed."""
    uri = database_uri(path, "mode=ro")
    return sqlite3.connect(uri, uri=True, timeout=BUSY_SECONDS, check_same_thread=False)


def _create(path: Path) -> None:
    """Create the directory and an empty database file if they are missing.

    If SQLite created the file, the file's mode would depend on the umask.
    """
    make_folder(path.parent, mode=0o700)
    if not _check_files(path):
        os.close(open_file(path, os.O_RDWR | os.O_CREAT))


def _check_files(path: Path) -> bool:
    """Return whether the database exists. Raises UntrustedFileError if another user could change one of its files."""
    for suffix in ("-wal", "-shm", "-journal"):
        check_file(path.with_name(path.name + suffix))
    return check_file(path) is not None


def _read_only_copy(path: Path, tables: Tables) -> sqlite3.Connection:
    """Return an in-memory copy of the database, without writing to its directory. A missing file counts as empty."""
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


def _open_migrated(path: Path, tables: Tables, *, durable: bool) -> sqlite3.Connection:
    """Open the database and run pending migrations. If `durable` is True, an older database is backed up first."""
    database = sqlite3.connect(path, timeout=BUSY_SECONDS, check_same_thread=False)
    try:
        database.execute("PRAGMA journal_mode=WAL")
        database.execute(f"PRAGMA synchronous={'FULL' if durable else 'NORMAL'}")
        database.execute("PRAGMA foreign_keys=ON")
        database.execute("PRAGMA secure_delete=ON")  # overwrite deleted data in free pages
        if _is_old(_scripts_done(database, path, tables), tables):
            database.execute("BEGIN IMMEDIATE")
            with database:  # commits, or rolls back on an exception
                # If two processes get here simultaneously, the second waits and then finds nothing to migrate.
                done = _scripts_done(database, path, tables)
                if done and durable and _is_old(done, tables):
                    _back_up(path)
                _run_scripts(database, done, tables, partial(_keep_file, path.parent))
    except BaseException:
        database.close()
        raise
    return database


def _scripts_done(database: sqlite3.Connection, path: Path, tables: Tables) -> dict[str, int]:
    """Return the number of migration scripts that have run for each component. The result is empty for a new file."""
    version = int(database.execute("PRAGMA user_version").fetchone()[0])
    done = dict(database.execute("SELECT name, version FROM room").fetchall()) if version else {}
    if version > SCHEMA or any(done.get(component, 0) > len(scripts) for component, scripts in tables.items()):
        raise FileError(
            str(path), "was written by a newer version of corotui; upgrade corotui or use another directory"
        )
    return done


def _is_old(done: Mapping[str, int], tables: Tables) -> bool:
    return any(done.get(component, 0) < len(scripts) for component, scripts in tables.items())


def _run_scripts(
    database: sqlite3.Connection, done: Mapping[str, int], tables: Tables, keep_file: Callable[[str, bytes], None]
) -> None:
    """Run the pending migration scripts. A script can call `keep_file(name, content)` to save a file beside the
    database.
    """
    database.create_function("keep_file", 2, keep_file)
    database.execute(
        _supported("CREATE TABLE IF NOT EXISTS room (name TEXT PRIMARY KEY, version INTEGER NOT NULL) STRICT")
    )
    database.execute(f"PRAGMA user_version={SCHEMA}")
    for component, scripts in tables.items():
        for statement in ";".join(scripts[done.get(component, 0) :]).split(";"):
            database.execute(_supported(statement)).fetchall()  # `executescript` would commit the transaction
        database.execute("INSERT OR REPLACE INTO room VALUES (?, ?)", (component, len(scripts)))


def _supported(statement: str) -> str:
    """Return the statement without the table option STRICT, if this system's SQLite does not know it."""
    return statement if sqlite3.sqlite_version_info >= _STRICT_SINCE else statement.removesuffix(" STRICT")


def _keep_file(folder: Path, name: str, data: bytes) -> None:
    make_folder((folder / name).parent, mode=0o700)
    write_atomic(folder / name, data, mode=0o600)


def _back_up(path: Path) -> None:
    """Back up the database, including the transactions in its write-ahead log."""
    backup_path = _copy_name(path, "earlier")
    os.close(open_file(backup_path, os.O_RDWR | os.O_CREAT))
    with closing(sqlite3.connect(path)) as reader, closing(sqlite3.connect(backup_path)) as copy:
        reader.backup(copy)


def _copy_name(path: Path, kind: str) -> Path:
    return path.with_name(f"{path.name}.{kind}-{time.strftime('%Y%m%d-%H%M%S')}")


def newest_corrupt_database(state_dir: Path) -> Path | None:
    """Return the path of the most recent state.db that was renamed because it was corrupt, or None if there is none."""
    return max(state_dir.glob("state.db.damaged-*[0-9]"), default=None)


def _database_error(path: Path, error: sqlite3.Error) -> LocalWriteError:
    if sqlite3.sqlite_version_info < _STRICT_SINCE and 'near "STRICT"' in str(error):
        return LocalWriteError(
            f"{path} was created on another machine and needs SQLite 3.37, but this one has {sqlite3.sqlite_version}",
            changed="",
            next_step="Use the directory on that machine, or create another one here with `corotui adopt DIR HOST`.",
        )
    return LocalWriteError(
        f"{path} cannot be used: {error}",
        changed="",  # a change may be in progress
        next_step="Free disk space, grant write permission or stop the other corotui process, then try again.",
    )


STATE_TABLES: Final[Mapping[str, Sequence[str]]] = {
    # Workflow state: the current step, the chosen links, node facts, and previous configurations for undo.
    "walk": (
        """
        CREATE TABLE standing (key TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT;
        CREATE TABLE facts (node TEXT PRIMARY KEY, taken_at REAL NOT NULL, facts TEXT NOT NULL) STRICT;
        CREATE TABLE conf_before (id INTEGER PRIMARY KEY, conf BLOB) STRICT;
        """,
        # A configuration may contain the cluster key, so it is moved to a file with mode 0600.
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
        # Move quorum device changes into the main journal. Their old tables exist only if such a change was made.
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
    # Current and former members, their ssh settings, and their pending changes.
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
"""The migration scripts of each component, in the order in which they run.

To change a table, append a script. Never edit a released script, because it has already run in existing files. An older
corotui rejects a file in which an unknown script has run.
"""
