"""A cluster directory that cannot be written, from the start or from the middle of a change."""

import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from corotui.cluster.events import ProgressState
from corotui.directory.directory import Directory
from corotui.engine.record.journal import Journal, RunState, interrupted_rollout
from corotui.errors import WorkError
from corotui.monitor.history.store import RingHistory, read_history
from tests.support.code_structure import CHECKOUT
from tests.support.unwritable import contents, set_writable

KILLED = """
import os, sys
from corotui.directory.directory import Directory
from corotui.engine.record.journal import Journal

journal = Journal(Directory.open(sys.argv[1]))
journal.begin("Killed", {})
os._exit(0)
"""

MADE_UNWRITABLE = """
import json, sys
from corotui.cluster.events import ProgressState
from corotui.directory.directory import Directory
from corotui.errors import WorkError
from corotui.engine.record.journal import Journal, interrupted_rollout
from tests.support.unwritable import set_writable

directory = Directory.open(sys.argv[1])
session = directory.open_database()
try:
    with directory.lock(), Journal(directory) as journal:
        run = journal.begin("Rollout", {})
        with journal.left_open_on_error(run):
            set_writable(directory.path, writable=False)
            journal.add_entries(run, "test", ProgressState.DONE, ["node1"])
            journal.add_entries(run, "commit", ProgressState.RUNNING, ["node1"])
except WorkError as error:
    print(json.dumps({**error.to_json(), "interrupted": interrupted_rollout(directory)}))
session.close()
"""


@pytest.fixture
def directory(tmp_path: Path) -> Iterator[Directory]:
    directory = Directory.create(tmp_path / "db", "db")
    yield directory
    set_writable(directory.path, writable=True)


def run_script(script: str, directory: Directory) -> str:
    """Run `script` in a separate process, since it may be killed by a signal, and return its output."""
    command = [sys.executable, "-c", script, directory.path]
    return subprocess.run(command, cwd=CHECKOUT, stdout=subprocess.PIPE, text=True, check=True).stdout


@pytest.mark.parametrize("missing", ["state.db", "."])
def test_unwritable_directory_without_database_lists_no_rollouts(directory: Directory, missing: str) -> None:
    shutil.rmtree(directory.state_dir / missing, ignore_errors=True)
    set_writable(directory.path, writable=False)
    with Journal(directory) as journal:
        assert journal.last_run() is None
        with pytest.raises(WorkError):
            journal.begin("Rollout", {})


def test_unwritable_database_is_read_and_accepts_changes_once_writable(directory: Directory) -> None:
    with Journal(directory) as journal:
        journal.end(journal.begin("First", {}), RunState.DONE)
    set_writable(directory.path, writable=False)
    with Journal(directory) as journal:
        assert journal.last_run().title == "First"
        with pytest.raises(WorkError):
            journal.begin("Refused", {})
        set_writable(directory.path, writable=True)
        journal.begin("Second", {})
    with Journal(directory) as journal:
        assert [run.title for run in journal.runs(5)] == ["Second", "First"]


@pytest.mark.parametrize("has_index", [True, False])
def test_unwritable_database_is_read_including_the_wal_left_by_a_killed_process(
    directory: Directory, has_index: bool
) -> None:
    run_script(KILLED, directory)
    if not has_index:
        (directory.state_dir / "state.db-shm").unlink()
    before = contents(directory.path)
    set_writable(directory.path, writable=False)
    assert interrupted_rollout(directory) == "Killed"
    assert contents(directory.path) == before


def test_history_can_be_read_without_write_permission(directory: Directory) -> None:
    RingHistory(directory).close()
    set_writable(directory.path, writable=False)
    with read_history(directory) as history:
        assert not list(history.events(0.0, float("inf")))


def test_optional_write_to_unwritable_database_is_dropped(directory: Directory) -> None:
    directory.open_database().close()
    set_writable(directory.path, writable=False)
    with closing(directory.open_database()) as database, database.unsynced_transaction():
        database.execute("INSERT INTO standing VALUES ('step', 'ring')")
    with closing(directory.open_database()) as database:
        assert database.execute("SELECT * FROM standing").fetchall() == []


def test_error_suggests_recover_if_directory_becomes_unwritable_during_a_change(directory: Directory) -> None:
    error = json.loads(run_script(MADE_UNWRITABLE, directory))
    assert (error["error"], error["exit_code"], error["interrupted"]) == ("WorkError", 1, "Rollout")
    assert "`corotui recover`" in error["next"]
    set_writable(directory.path, writable=True)
    assert interrupted_rollout(directory) == "Rollout"


@pytest.mark.parametrize("is_open", [True, False])
def test_full_disk_error_suggests_recover_only_while_a_change_is_in_progress(
    directory: Directory, is_open: bool
) -> None:
    def fill() -> None:
        with Journal(directory) as journal:
            run = journal.begin("Rollout", {})
            if not is_open:
                journal.end(run, RunState.DONE)
            journal.database.execute("PRAGMA max_page_count = 1")
            journal.add_entries(run, "commit", ProgressState.RUNNING, ["node1"] * 100, "x" * 1000)

    with pytest.raises(WorkError) as raised:
        fill()
    assert ("`corotui recover`" in raised.value.next_step) is is_open
