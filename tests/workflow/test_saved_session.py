"""What a workflow keeps between sessions: no key of the ring gets into state.db, and undo loses no byte."""

from __future__ import annotations

import secrets
import sqlite3
import stat
from contextlib import closing
from dataclasses import replace

import pytest

from corotui.cluster.events import Event, Note
from corotui.directory import Directory
from corotui.directory.database import STATE_TABLES, connect
from corotui.errors import FileError, LockedError
from corotui.facts.model import Corosync
from corotui.rollout.history.journal import Journal
from corotui.workflow import earlier_files, saved_session
from corotui.workflow.earlier_files import read_files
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
    """Each form of the key that state.db or a file of sqlite beside it holds."""
    return [
        hit for file in directory.state_dir.glob("state.db*") for hit in search(file.read_bytes(), [KEY], file.name)
    ]


def test_undo_returns_each_byte_and_keeps_the_key_in_a_private_file(directory: Directory) -> None:
    store = SavedSession(directory)
    with closing(directory.open_database()):  # what is written stays in the write-ahead log
        for conf in (None, CONF, b""):
            store.push_conf(conf)
        assert in_database(directory) == []
        files = list((directory.state_dir / "edits").iterdir())
        assert {stat.S_IMODE(file.stat().st_mode) for file in files} == {0o600}
        assert [store.pop_conf() for _ in range(4)] == [(True, b""), (True, CONF), (True, None), (False, None)]
    assert list((directory.state_dir / "edits").iterdir()) == []


def test_the_oldest_edits_are_forgotten(directory: Directory, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(saved_session, "_MAX_SAVED_CONFS", 2)
    store = SavedSession(directory)
    for conf in (b"1", b"2", b"3"):
        store.push_conf(conf)
    assert len(list((directory.state_dir / "edits").iterdir())) == 2
    assert [store.pop_conf()[1] for _ in range(3)] == [b"3", b"2", None]


def test_an_edit_whose_file_is_gone_is_said_once_and_never_taken_for_no_file(directory: Directory) -> None:
    store = SavedSession(directory)
    for conf in (b"1", b"2"):
        store.push_conf(conf)
    (directory.state_dir / "edits" / "0002.conf").unlink()
    with pytest.raises(FileError, match="no such file"):
        store.pop_conf()
    assert store.pop_conf() == (True, b"1")


def test_facts_and_journal_hold_no_key(directory: Directory) -> None:
    store, text = SavedSession(directory), CONF.decode("latin-1")
    with closing(directory.open_database()), Journal(directory) as journal:
        store.save_facts({"node1": replace(facts("node1"), corosync=Corosync(conf=text))})
        run = journal.begin(text, {"title": text, "nodes": [{"conf": text}]})
        journal.forget(run, "root@here", text, [("node1", text)])
        assert in_database(directory) == []
        record = journal.last_run()
        assert record.plan["nodes"][0]["conf"].startswith("totem {\r\n\tkey: (left out)\n\tversion: 2\n}")


def test_a_key_that_an_earlier_version_kept_goes_to_private_files(directory: Directory) -> None:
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


def test_a_damaged_file_is_told_to_who_listens_later(directory: Directory) -> None:
    (directory.make_state_dir() / "state.db").write_bytes(b"not a database " * 1000)
    first: list[Event] = []
    second: list[Event] = []
    workflow = opened(directory)
    workflow.subscribe(lambda state: None)
    workflow.subscribe(lambda state: None, first.append)
    workflow.subscribe(lambda state: None, second.append)
    (note,) = first
    assert isinstance(note, Note)
    assert "was damaged" in note.text
    assert second == []


Machines = dict[str, Machine]


def with_token(directory: Directory, token: int) -> bytes:
    return directory.read_conf().replace(b"totem {\n", b"totem {\n    token: %d\n" % token, 1)


async def test_recover_leaves_the_files_while_another_process_works(ring: Workflow, directory: Directory) -> None:
    """It rolls out what a process that was killed has written."""
    old, new = directory.read_conf(), with_token(directory, 5000)
    earlier_files.replace_files(directory, (directory.cluster_toml.read_bytes(), new))
    with directory.lock("rollout"), pytest.raises(LockedError):
        await recovered(ring)
    assert directory.read_conf() == new
    await recovered(ring)
    assert directory.read_conf() == old


async def test_a_rollout_that_the_console_left_open_is_undone_elsewhere(
    ring: Workflow, directory: Directory, machines: Machines
) -> None:
    before = read_files(directory)
    machines["node1"].lost_at = "sh -s commit"
    ring.members.propose_removal("node3")
    with pytest.raises(Exception, match="node1"):
        await rolled_out(ring)
    machines["node1"].lost, machines["node1"].lost_at = False, ""
    assert read_files(directory) != before
    await recovered(opened(directory, machines), undo=True)
    assert read_files(directory) == before


async def test_an_undo_knows_nothing_of_a_change_that_recover_took_back(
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
