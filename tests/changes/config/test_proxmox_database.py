"""corotui reads and copies the database of pmxcfs without touching the files of the running daemon."""

import os
import shutil
import sqlite3
import subprocess
import sys
import time
from contextlib import closing
from itertools import product
from pathlib import Path

import pytest

from corotui.changes.config.proxmox.database import SAVE_DATABASE
from corotui.cluster.reading import Absent, Unread
from corotui.ssh.remote_script import with_functions
from corotui.stack.facts.pmxcfs import Pmxcfs, parse_pmxcfs
from tests.support.isolation import isolated_path
from tests.support.programs import installed

pytestmark = pytest.mark.slow

# Like pmxcfs, the writer opens its database before it forks, so that the daemon holds none of SQLite's locks.
WRITER = """\
import os, sqlite3, sys
database = sqlite3.connect(sys.argv[1], isolation_level=None)
database.execute("PRAGMA journal_mode=WAL")
database.execute("CREATE TABLE tree (inode, parent, name, version DEFAULT 1, writer, type, data)")
files = [(0, 0, "__version__"), (1, 0, "nodes"), (2, 1, "pve1"), (3, 2, "lxc"), (4, 3, "110.conf"), (5, 2, "7.conf")]
database.executemany("INSERT INTO tree (inode, parent, name) VALUES (?, ?, ?)", files)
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
        script = script.replace("KILL 25", "KILL 5").replace("/etc/tmpfiles.d", str(self.folder / "tmpfiles.d"))
        environment = {"PATH": isolated_path(self.folder / "bin")}
        return subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True, env=environment).stdout

    def pmxcfs(self) -> Pmxcfs:
        return parse_pmxcfs("proxmox\n" + self.run(with_functions("pmxcfs_contents")))

    def install(self, program: str, script: str) -> None:
        path = self.folder / "bin" / program
        path.unlink(missing_ok=True)
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)


@pytest.fixture
def daemon(tmp_path: Path):
    installed("sqlite3")
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/sqlite3").symlink_to(shutil.which("sqlite3"))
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
    assert daemon.pmxcfs().write_count == 2
    assert daemon.files() == before


@pytest.mark.parametrize("is_running", [True, False])
def test_copy_is_current_and_changes_no_file(daemon: Daemon, is_running: bool) -> None:
    daemon.write()
    if not is_running:
        daemon.stop()
    before = daemon.files()
    daemon.run(SAVE_DATABASE)
    assert daemon.files() == before
    (copy,) = daemon.folder.glob("backup/corotui/*")
    with closing(sqlite3.connect(copy)) as database:
        assert database.execute("SELECT version FROM tree WHERE inode = 0").fetchall() == [(2,)]


def test_missing_database_is_not_created(daemon: Daemon) -> None:
    daemon.stop()
    (daemon.folder / "config.db").unlink()
    assert daemon.pmxcfs().write_count == Absent()
    with pytest.raises(subprocess.CalledProcessError):
        daemon.run(SAVE_DATABASE)
    assert not daemon.files()


def test_guests_are_read_from_the_database_if_etc_pve_is_not_mounted(daemon: Daemon) -> None:
    assert daemon.pmxcfs().guest_list == {"110": "pve1"}


@pytest.mark.parametrize("script", [None, "echo 7; exit 1", "exit 0", "exec sleep 30", "echo garbage"])
def test_count_of_a_misbehaving_sqlite_is_unread(daemon: Daemon, script: str | None) -> None:
    (daemon.folder / "bin/sqlite3").unlink()
    if script is not None:
        daemon.install("sqlite3", script)
    pmxcfs = daemon.pmxcfs()
    assert isinstance(pmxcfs.write_count, Unread)
    assert isinstance(pmxcfs.guest_list, Unread)
    assert isinstance(pmxcfs.files, Unread)


EMPTY_COPY = """
case $* in *.backup*) exec {real} "${{6#.backup }}" 'create table tree (inode)' ;; esac
exec {real} "$@"
"""


@pytest.mark.parametrize(
    ("program", "script"),
    [
        *product(("sqlite3", "timeout", "mkdir", "date", "mv"), ("exit 127", "exit 1", "exit 0")),
        ("sqlite3", "exec sleep 30"),
        ("sqlite3", "echo 'ok|1'"),
        ("sqlite3", EMPTY_COPY.format(real=shutil.which("sqlite3"))),
    ],
)
def test_backup_fails_and_leaves_no_file_if_one_of_its_programs_misbehaves(
    daemon: Daemon, program: str, script: str
) -> None:
    daemon.install(program, script)
    with pytest.raises(subprocess.CalledProcessError):
        daemon.run(SAVE_DATABASE)
    assert list(daemon.folder.glob("backup/corotui/*")) == []


def test_backup_never_replaces_an_earlier_copy(daemon: Daemon) -> None:
    daemon.install("date", "echo 20300101-000000")
    daemon.run(SAVE_DATABASE)
    daemon.run(SAVE_DATABASE)
    assert len(list(daemon.folder.glob("backup/corotui/corotui-*.db"))) == 2


def test_only_corotuis_copies_expire_after_30_days(daemon: Daemon) -> None:
    installed("systemd-tmpfiles")
    daemon.run(SAVE_DATABASE)
    daemon.run(SAVE_DATABASE)
    old, recent = daemon.folder.glob("backup/corotui/*")
    foreign = daemon.folder / "backup/config-1700000000.sql.gz"
    foreign.touch()
    now = time.time()
    for path, days in ((old, 31), (recent, 29), (foreign, 400)):
        os.utime(path, (now, now - days * 86400))  # a nightly backup of the node reads each file
    (rule,) = daemon.folder.glob("tmpfiles.d/*.conf")
    subprocess.run(["systemd-tmpfiles", "--clean", rule], check=True)
    assert [path.exists() for path in (old, recent, foreign)] == [False, True, True]


def test_no_copy_is_made_that_would_not_expire(daemon: Daemon) -> None:
    (daemon.folder / "tmpfiles.d").touch()
    with pytest.raises(subprocess.CalledProcessError):
        daemon.run(SAVE_DATABASE)
    assert list(daemon.folder.glob("backup/corotui/*")) == []
