"""Data saved between sessions: state.db never contains the cluster key, and undo restores files exactly."""

import secrets
import sqlite3
import stat
from contextlib import closing
from dataclasses import replace

import pytest

from corotui.cluster.events import Event, Note
from corotui.directory.database import STATE_TABLES, connect
from corotui.directory.directory import Directory
from corotui.engine.record.journal import Journal
from corotui.errors import FileError, LockedError
from corotui.stack.facts.model import Corosync
from corotui.workflow import saved_session
from corotui.workflow.changes import earlier_files
from corotui.workflow.changes.earlier_files import read_files
from corotui.workflow.saved_session import SavedSession
from corotui.workflow.workflow import Workflow
from tests.support.open_workflow import applied, opened, recovered, rolled_out
from tests.support.rollout.crashing_workflow import killed
from tests.support.rollout.machines import Machine
from tests.support.secrets.forms import Secret, search
from tests.support.states import facts

KEY = Secret("inline key", secrets.token_urlsafe(150).encode())
CONF = b"totem {\r\n\tkey: " + KEY.value + b"  \n\tversion: 2\n}\n\xff\0 no newline"


def in_database(directory: Directory) -> list[object]:
    """Return every encoding of the key that is found in state.db or its auxiliary SQLite files."""
    return [
        hit for file in directory.state_dir.glob("state.db*") for hit in search(file.read_bytes(), [KEY], file.name)
    ]


def test_undo_restores_exact_conf_and_keeps_its_encryption_key_in_a_private_file(directory: Directory) -> None:
    store = SavedSession(directory)
    with closing(directory.open_database()):  # keeps the written data in the write-ahead log
        for conf in (None, CONF, b""):
            store.push_conf(conf)
        assert in_database(directory) == []
        files = list((directory.state_dir / "edits").iterdir())
        assert {stat.S_IMODE(file.stat().st_mode) for file in files} == {0o600}
        assert [store.pop_conf() for _ in range(4)] == [(True, b""), (True, CONF), (True, None), (False, None)]
    assert list((directory.state_dir / "edits").iterdir()) == []


def test_undo_stack_drops_oldest_entries(directory: Directory, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(saved_session, "_MAX_SAVED_CONFS", 2)
    store = SavedSession(directory)
    for conf in (b"1", b"2", b"3"):
        store.push_conf(conf)
    assert len(list((directory.state_dir / "edits").iterdir())) == 2
    assert [store.pop_conf()[1] for _ in range(3)] == [b"3", b"2", None]


def test_missing_undo_file_raises_and_next_undo_succeeds(directory: Directory) -> None:
    store = SavedSession(directory)
    for conf in (b"1", b"2"):
        store.push_conf(conf)
    (directory.state_dir / "edits" / "0002.conf").unlink()
    with pytest.raises(FileError, match=r"0002\.conf"):
        store.pop_conf()
    assert store.pop_conf() == (True, b"1")


def test_saved_facts_and_journal_do_not_contain_the_encryption_key(directory: Directory) -> None:
    store = SavedSession(directory)
    text = CONF.decode("latin-1")
    with closing(directory.open_database()), Journal(directory) as journal:
        store.save_facts({"node1": replace(facts("node1"), corosync=Corosync(conf=text))})
        run = journal.begin(text, {"title": text, "nodes": [{"conf": text}]})
        journal.forget(run, "root@here", text, [("node1", text)])
        assert in_database(directory) == []
        record = journal.last_run()
        assert record.plan["nodes"][0]["conf"].startswith("totem {\r\n\tkey: (left out)\n\tversion: 2\n}")


def test_migration_moves_stored_encryption_key_to_private_files(directory: Directory) -> None:
    connect(directory.state_dir / "state.db", {"walk": STATE_TABLES["walk"][:1]}).close()
    with closing(sqlite3.connect(directory.state_dir / "state.db")) as database, database:
        database.execute("INSERT INTO conf_before (conf) VALUES (?)", (CONF * 50,))
    assert in_database(directory) != []
    store = SavedSession(directory)
    assert store.pop_conf() == (True, CONF * 50)
    (copy,) = directory.state_dir.glob("state.db.earlier-*")
    assert stat.S_IMODE(copy.stat().st_mode) == 0o600
    copy.unlink()
    store.close()
    assert in_database(directory) == []


def test_corrupt_database_is_reported_to_first_event_subscriber(directory: Directory) -> None:
    (directory.make_state_dir() / "state.db").write_bytes(b"not a database " * 1000)
    first: list[Event] = []
    second: list[Event] = []
    workflow = opened(directory)
    workflow.subscribe(lambda state: None)
    workflow.subscribe(lambda state: None, first.append)
    workflow.subscribe(lambda state: None, second.append)
    (note,) = first
    assert isinstance(note, Note)
    assert "state.db" in note.text
    assert second == []


Machines = dict[str, Machine]


def with_token(directory: Directory, token: int) -> bytes:
    return directory.read_conf().replace(b"totem {\n", b"totem {\n    token: %d\n" % token, 1)


async def test_recover_changes_no_files_while_directory_is_locked(ring: Workflow, directory: Directory) -> None:
    """The lock holder may be rolling out the files that a killed process wrote."""
    old = directory.read_conf()
    new = with_token(directory, 5000)
    earlier_files.replace_files(directory, (directory.cluster_toml.read_bytes(), new))
    with directory.lock("rollout"), pytest.raises(LockedError):
        await recovered(ring)
    assert directory.read_conf() == new
    await recovered(ring)
    assert directory.read_conf() == old


async def test_another_workflow_can_roll_back_interrupted_rollout(
    ring: Workflow, directory: Directory, machines: Machines
) -> None:
    before = read_files(directory)
    machines["node1"].lost_at = "sh -s commit"
    ring.members.propose_removal("node3")
    with pytest.raises(Exception, match="node1"):
        await rolled_out(ring)
    machines["node1"].lost = False
    machines["node1"].lost_at = ""
    assert read_files(directory) != before
    await recovered(opened(directory, machines), undo=True)
    assert read_files(directory) == before


async def test_undo_skips_change_that_recover_rolled_back(
    ring: Workflow, directory: Directory, machines: Machines
) -> None:
    first = directory.read_conf()
    ring.edit.save_conf(with_token(directory, 5000).replace(b"config_version: 1", b"config_version: 2"))
    await applied(ring)
    await ring.close()
    killed(directory, ("commit", "done", "node2"), "restore", "1")
    later = opened(directory, machines)
    await recovered(later, undo=True)
    assert b"token: 5000" in directory.read_conf()
    assert later.edit.undo_conf()
    assert directory.read_conf() == first
