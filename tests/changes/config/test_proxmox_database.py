"""corotui reads and copies the database of pmxcfs without touching the files of the running daemon."""

from __future__ import annotations

import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from corotui.changes.config.proxmox.database import SAVE_DATABASE
from corotui.ssh.remote_script import with_functions
from tests.support.programs import installed

pytestmark = pytest.mark.slow

# Like pmxcfs, the writer opens its database before it forks, so that the daemon holds none of SQLite's locks.
WRITER = """\
import os, sqlite3, sys
database = sqlite3.connect(sys.argv[1], isolation_level=None)
database.executescript("PRAGMA journal_mode=WAL; CREATE TABLE tree (inode, version); INSERT INTO tree VALUES (0, 1)")
if os.fork():
    os._exit(0)
for line in sys.stdin:
    database.execute("UPDATE tree SET version = version + 1")
    print("written", flush=True)
database.close()
"""


class Daemon:
    def __init__(self, folder: Path, process: subprocess.Popen[str]) -> None:
        self.folder = folder
        self._process = process

    def write(self) -> None:
        print(file=self._process.stdin, flush=True)
        assert self._process.stdout.readline() == "written\n"

    def stop(self) -> None:
        self._process.stdin.close()
        self._process.stdout.read()

    def files(self) -> dict[str, tuple[int, int]]:
        return {path.name: (path.stat().st_ino, path.stat().st_mtime_ns) for path in self.folder.glob("config.db*")}

    def run(self, script: str) -> str:
        script = script.replace("/var/lib/pve-cluster", str(self.folder)).replace("/etc/pve", str(self.folder / "pve"))
        return subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True).stdout


@pytest.fixture
def daemon(tmp_path: Path):
    installed("sqlite3")
    words = [sys.executable, "-c", WRITER, tmp_path / "config.db"]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        process.wait()
        yield Daemon(tmp_path, process)


@pytest.mark.parametrize("is_running", [True, False])
def test_count_of_writes_is_current_and_changes_no_file(daemon: Daemon, is_running: bool) -> None:
    daemon.write()
    if not is_running:
        daemon.stop()
    before = daemon.files()
    assert daemon.run(with_functions("pmxcfs_contents")) == "writes 2\n"
    assert daemon.files() == before


@pytest.mark.parametrize("is_running", [True, False])
def test_copy_is_current_and_changes_no_file(daemon: Daemon, is_running: bool) -> None:
    daemon.write()
    if not is_running:
        daemon.stop()
    before = daemon.files()
    daemon.run(SAVE_DATABASE)
    assert daemon.files() == before
    (copy,) = daemon.folder.glob("backup/*")
    with closing(sqlite3.connect(copy)) as database:
        assert database.execute("SELECT version FROM tree").fetchall() == [(2,)]


def test_missing_database_is_not_created(daemon: Daemon) -> None:
    daemon.stop()
    (daemon.folder / "config.db").unlink()
    assert not daemon.run(with_functions("pmxcfs_contents"))
    with pytest.raises(subprocess.CalledProcessError):
        daemon.run(SAVE_DATABASE)
    assert not daemon.files()
