"""A merge of /etc/pve compares the files, and tells a node that is behind from one that has diverged."""

import hashlib
import sqlite3
import subprocess
from contextlib import closing
from copy import deepcopy
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.changes.config.proxmox.database import refuse_merge, warn_of_merge
from corotui.ssh.remote_script import with_functions
from corotui.stack.facts.pmxcfs import PmxcfsState, parse_pmxcfs
from corotui.stack.facts.pmxcfs_merge import Merge, MergingNode, predict_merge
from tests.support.programs import installed

pytestmark = pytest.mark.slow

GUEST = "nodes/node3/qemu-server/110.conf"
PASSWORD = "priv/storage/backup.pw"
FLAG = "--allow-finding pmxcfs-diverged"
DIRECTORY = 4
FILE = 8


class Database:
    """As in memdb.c, each write advances one counter, which becomes the version of the entry and any new inode."""

    def __init__(self) -> None:
        self.writes = 1
        self.entries = {}

    def write(self, path: str, text: str | None, writer: int = 1) -> None:
        folder, _, name = path.rpartition("/")
        if folder and folder not in self.entries:
            self.write(folder, None)
        self.writes += 1
        inode = self.entries[path][0] if path in self.entries else self.writes
        parent = self.entries[folder][0] if folder else 0
        kind = DIRECTORY if text is None else FILE
        self.entries[path] = (inode, parent, self.writes, writer, kind, name, text.encode() if text else None)

    def delete(self, path: str) -> None:
        self.writes += 1
        del self.entries[path]

    def idle(self, node: int, rounds: int) -> None:
        """pve-ha-lrm writes its status every few seconds while its node has quorum."""
        for _ in range(rounds):
            self.write(f"nodes/node{node}/lrm_status", str(self.writes), node)

    def query(self, folder: Path) -> str:
        installed("sqlite3")
        folder.mkdir()
        with closing(sqlite3.connect(folder / "config.db")) as database, database:
            database.execute("CREATE TABLE tree (inode INTEGER PRIMARY KEY, parent, version, writer, type, name, data)")
            root = (0, 0, self.writes, 1, FILE, "__version__", None)
            database.executemany("INSERT INTO tree VALUES (?, ?, ?, ?, ?, ?, ?)", [root, *self.entries.values()])
        script = with_functions("pmxcfs_contents").replace("/var/lib/pve-cluster", str(folder))
        script = script.replace("/etc/pve", str(folder / "pve"))
        return subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True).stdout


@pytest.fixture
def members() -> Database:
    database = Database()
    database.write("priv/pve-root-ca.key", "the cluster's key")
    for path in (GUEST, PASSWORD, "user.cfg", "firewall/110.fw", "corosync.conf"):
        database.write(path, "hunter2")
    database.idle(1, 1)
    database.idle(3, 1)
    return database


@pytest.fixture
def third(members: Database) -> Database:
    return deepcopy(members)


@pytest.fixture
def merge(members: Database, third: Database, tmp_path: Path):
    def predict(state: PmxcfsState = PmxcfsState.OK) -> Merge:
        first = parse_pmxcfs("proxmox\n" + members.query(tmp_path / "node1"))
        other = parse_pmxcfs("proxmox\n" + third.query(tmp_path / "node3"))
        return predict_merge([MergingNode("node1", replace(first, state=state)), MergingNode("node3", other, True)])

    return predict


WITH_AND_WITHOUT_QUORUM = pytest.mark.parametrize("state", [PmxcfsState.OK, PmxcfsState.READ_ONLY])


@WITH_AND_WITHOUT_QUORUM
def test_node_that_is_only_behind_needs_no_flag(members, merge, state) -> None:
    members.write(GUEST, "memory: 8192")
    members.write("storage.cfg", "dir: local")
    members.delete("firewall/110.fw")
    members.idle(1, 20)
    assert list(refuse_merge(merge(state))) == []


@WITH_AND_WITHOUT_QUORUM
@pytest.mark.parametrize("path", [GUEST, PASSWORD, "user.cfg", "new.cfg"])
@pytest.mark.parametrize("is_changed_on_both", [False, True])
def test_file_written_on_the_losing_side_is_named(members, third, merge, state, path, is_changed_on_both) -> None:
    third.idle(3, 2)
    third.write(path, "changed", 3)
    members.idle(1, 20)
    if is_changed_on_both:
        members.write(path, "changed in another way")
    (refusal,) = refuse_merge(merge(state))
    assert refusal.flag == FLAG
    assert f"version of {path} would be lost" in refusal.what


def test_changed_setting_is_found_without_any_status_file(members, third, merge) -> None:
    third.write(GUEST, "memory: 8192", 3)
    members.idle(1, 20)
    assert GUEST in merge().loss


@pytest.mark.parametrize(("own", "other"), [(1, 3), (3, 1)])
def test_equal_counts_with_other_contents_are_refused(members, third, merge, own, other) -> None:
    sides = {1: members, 3: third}
    sides[own].write("new.cfg", "created", own)
    sides[other].delete("firewall/110.fw")
    assert "new.cfg" in merge().loss


def test_node_with_more_writes_names_the_members_files(members, third, merge) -> None:
    members.write("user.cfg", "changed")
    third.idle(3, 20)
    assert "version of user.cfg would be lost" in merge().loss


def test_forced_quorum_without_a_changed_content_needs_no_flag(members, third, merge) -> None:
    third.idle(3, 5)
    third.write(PASSWORD, "hunter2", 3)
    third.write("priv/authkey.key", "rotated", 3)
    third.write("user.cfg.tmp.4711", "", 3)
    members.idle(1, 20)
    assert list(refuse_merge(merge())) == []


def test_new_database_with_only_corosync_conf_needs_no_flag(members, third, merge) -> None:
    third.__init__()
    third.write("corosync.conf", "imported", 3)
    assert list(refuse_merge(merge())) == []


def test_file_that_the_members_may_have_deleted_is_a_warning(members, merge) -> None:
    members.delete("firewall/110.fw")
    (warning,) = warn_of_merge(merge())
    assert "firewall/110.fw" in warning


def test_files_that_were_not_listed_need_the_flag(members, third, merge) -> None:
    for number in range(3000):
        third.write(f"{number:0200}", "")
    members.writes += 4000
    (refusal,) = refuse_merge(merge())
    assert (refusal.flag, "too many files" in refusal.what) == (FLAG, True)


@pytest.mark.parametrize("has_key", [True, False])
def test_checksum_does_not_let_anyone_guess_a_password(members, third, tmp_path: Path, has_key: bool) -> None:
    third.write("priv/pve-root-ca.key", "another key")
    if not has_key:
        members.delete("priv/pve-root-ca.key")
    texts = [members.query(tmp_path / "node1"), third.query(tmp_path / "node3")]
    first, second = (parse_pmxcfs("proxmox\n" + text).files[PASSWORD].checksum for text in texts)
    assert first != second
    assert first.lower() not in hashlib.sha3_256(b"hunter2").hexdigest()
    assert "hunter2" not in texts[0]
