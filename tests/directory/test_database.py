"""state.db: migrations, corruption and concurrent processes."""

import sqlite3
import stat
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from corotui.cluster.events import Event, EventSink, Note, ignore_event
from corotui.directory import database as state_database
from corotui.directory.database import StateDatabase, connect
from corotui.directory.directory import Directory
from corotui.errors import FileError, WorkError

FIRST = "CREATE TABLE step (name TEXT); CREATE INDEX step_name ON step (name);"
SECOND = "ALTER TABLE step ADD COLUMN at REAL; INSERT INTO step VALUES ('a', 1.0);"


@pytest.fixture
def directory(tmp_path: Path) -> Directory:
    return Directory.create(tmp_path / "db", "db")


@pytest.fixture
def path(directory: Directory) -> Path:
    return directory.state_dir / "state.db"


def opened(directory: Directory, *scripts: str, report: EventSink = ignore_event) -> StateDatabase:
    """Open a database with one component that has these migration scripts."""
    return connect(directory.make_state_dir() / "state.db", {"journal": scripts} if scripts else {}, report=report)


def rows(directory: Directory, *scripts: str) -> list[tuple[object, ...]]:
    with closing(opened(directory, *scripts)) as database:
        return database.execute("SELECT * FROM step").fetchall()


def test_database_is_private_and_uses_wal_mode(directory: Directory, path: Path) -> None:
    with closing(opened(directory)) as database:
        assert database.execute("PRAGMA journal_mode").fetchone() == ("wal",)
        assert database.execute("PRAGMA busy_timeout").fetchone() == (5000,)
        database.execute("CREATE TABLE x (y)")
        assert {stat.S_IMODE(file.stat().st_mode) for file in path.parent.glob("state.db*")} == {0o600}


def test_each_migration_runs_once(directory: Directory) -> None:
    assert rows(directory, FIRST) == []
    assert rows(directory, FIRST, SECOND) == [("a", 1.0)]
    assert rows(directory, FIRST, SECOND) == [("a", 1.0)]


def state_files(path: Path) -> dict[str, bytes]:
    """Return the content of the database, its log and its backups by file name."""
    return {file.name: file.read_bytes() for file in path.parent.glob("state.db*") if file.suffix != ".db-shm"}


def test_read_only_use_does_not_migrate_the_file(directory: Directory, path: Path) -> None:
    rows(directory, FIRST)
    killed = "import os, sqlite3, sys; file = sqlite3.connect(sys.argv[1]); file.execute('INSERT INTO step VALUES (1)')"
    subprocess.run([sys.executable, "-c", f"{killed}; file.commit(); os._exit(0)", path], check=True)
    before = state_files(path)
    with closing(opened(directory, FIRST, SECOND)) as database:
        with database.unsynced_transaction():
            database.execute("INSERT INTO step VALUES ('seen', 2.0)")
        assert database.execute("SELECT * FROM step").fetchall() == [("1", None), ("a", 1.0), ("seen", 2.0)]
    assert state_files(path) == before
    assert "state.db-wal" in before


def test_first_write_backs_up_and_migrates_an_old_file(directory: Directory, path: Path) -> None:
    with closing(opened(directory, FIRST)) as database, database:
        database.execute("INSERT INTO step VALUES ('old')")
    with closing(opened(directory, FIRST, SECOND)) as database, closing(opened(directory, FIRST, SECOND)) as other:
        for connection in (database, other):
            with connection:
                connection.execute("INSERT INTO step VALUES ('new', 2.0)")
        names = "SELECT name FROM step ORDER BY name"
        assert other.execute(names).fetchall() == [("a",), ("new",), ("new",), ("old",)]
    (copy,) = path.parent.glob("state.db.earlier-*")
    assert stat.S_IMODE(copy.stat().st_mode) == 0o600
    copy.rename(path)
    assert rows(directory, FIRST) == [("old",)]


@pytest.mark.parametrize(
    ("value", "kept"),
    [
        ("key: 5ecret", "key: (left out)"),
        ({"a": ["key: 5ecret\nb", 1, None]}, '{"a": ["key: (left out)\\nb", 1, null]}'),
        ([("node1", "password=5ecret")], '[["node1", "password=(left out)"]]'),
        (1.5, 1.5),
        (None, None),
    ],
)
def test_values_are_redacted_before_they_are_stored(directory: Directory, value: object, kept: object) -> None:
    with closing(opened(directory, "CREATE TABLE kept (value)")) as database, database:
        database.execute("INSERT INTO kept VALUES (?)", (value,))
        database.executemany("INSERT INTO kept VALUES (?)", [(value,)])
        assert database.execute("SELECT value FROM kept").fetchall() == [(kept,)] * 2


def test_failed_migration_is_rolled_back(directory: Directory) -> None:
    with pytest.raises(WorkError, match="already exists"):
        opened(directory, FIRST, "CREATE TABLE other (x); CREATE TABLE step (x);")
    with closing(opened(directory)) as database:
        tables = {name for (name,) in database.execute("SELECT name FROM sqlite_schema WHERE type = 'table'")}
    assert tables == set()


def test_database_from_a_newer_version_is_rejected(directory: Directory) -> None:
    rows(directory, FIRST, SECOND)
    with pytest.raises(FileError, match="newer"):
        rows(directory, FIRST)
    with closing(opened(directory)) as database:
        database.execute(f"PRAGMA user_version={state_database.SCHEMA + 1}")
    with pytest.raises(FileError, match="newer"):
        opened(directory)


@pytest.mark.parametrize("damage", [b"not a database " * 1000, b"\0" * 8192, b"SQLite format 3\0" + b"\xff" * 4096])
def test_corrupt_file_is_renamed_and_reported(directory: Directory, path: Path, damage: bytes) -> None:
    rows(directory, FIRST, SECOND)
    path.write_bytes(damage)
    events: list[Event] = []
    with closing(opened(directory, FIRST, report=events.append)) as database:
        assert database.execute("SELECT * FROM step").fetchall() == []
    (note,) = events
    assert isinstance(note, Note)
    (renamed,) = path.parent.glob("state.db.damaged-*[0-9]")
    assert renamed.name in note.text
    assert renamed.read_bytes() == damage


def test_corrupt_page_is_detected(directory: Directory, path: Path) -> None:
    with closing(opened(directory, FIRST)) as database, database:
        database.executemany("INSERT INTO step VALUES (?)", [("x" * 100,)] * 1000)
    data = bytearray(path.read_bytes())
    data[3 * 4096 : 4 * 4096] = b"\xa5" * 4096
    path.write_bytes(data)
    events: list[Event] = []
    opened(directory, report=events.append).close()
    assert len(events) == 1


def test_empty_file_is_treated_as_a_new_database(directory: Directory, path: Path) -> None:
    path.write_bytes(b"")
    events: list[Event] = []
    opened(directory, report=events.append).close()
    assert events == []


def test_other_process_does_not_delete_the_active_wal(directory: Directory, path: Path) -> None:
    """Otherwise a killed rollout would lose all later journal entries."""
    reader = "import sqlite3, sys; db = sqlite3.connect(sys.argv[1]); db.execute('SELECT * FROM step'); db.close()"
    with closing(opened(directory, FIRST)):
        with closing(opened(directory)):
            pass  # closing a file releases all of the process's locks on it; see fcntl(2)
        subprocess.run([sys.executable, "-c", reader, path], check=True)
        assert path.with_name("state.db-wal").exists()


def test_lock_timeout_raises_work_error(directory: Directory, path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    rows(directory, FIRST)
    monkeypatch.setattr(state_database, "BUSY_SECONDS", 0.01)
    with closing(sqlite3.connect(path)) as other:
        other.execute("BEGIN EXCLUSIVE")
        changed = closing(opened(directory, FIRST, SECOND))
        with changed as database, pytest.raises(WorkError, match="locked"), database:
            pass
    assert rows(directory, FIRST, SECOND) == [("a", 1.0)]


def test_directory_in_place_of_the_database_raises_work_error(directory: Directory, path: Path) -> None:
    path.mkdir()
    with pytest.raises(WorkError, match=r"state\.db"):
        opened(directory)


def test_full_disk_raises_work_error_and_rolls_back(directory: Directory) -> None:
    with closing(opened(directory, FIRST)) as database:
        database.execute("PRAGMA max_page_count = 1")
        with pytest.raises(WorkError, match="database or disk is full") as raised, database:
            database.executemany("INSERT INTO step VALUES (?)", [("x" * 1000,)] * 100)
        assert "Nothing was changed" not in str(raised.value), "a rollout may be in progress"
        assert database.execute("SELECT * FROM step").fetchall() == []


@pytest.mark.parametrize(("version", "is_strict"), [((3, 26, 0), False), ((3, 37, 0), True)])
def test_tables_are_strict_only_if_sqlite_supports_it(
    path: Path, monkeypatch: pytest.MonkeyPatch, version: tuple[int, ...], is_strict: bool
) -> None:
    """RHEL 8 has SQLite 3.26, and RHEL 9 has 3.34."""
    monkeypatch.setattr(sqlite3, "sqlite_version_info", version)
    with closing(connect(path, state_database.STATE_TABLES)) as database:
        tables = database.execute("SELECT sql FROM sqlite_master WHERE type = 'table'").fetchall()
    assert {"STRICT" in sql for (sql,) in tables} == {is_strict}
