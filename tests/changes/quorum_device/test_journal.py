"""Detecting an interrupted quorum device change in the journal."""

import os
from dataclasses import replace

import pytest

from corotui.changes.quorum_device.execute import DeviceChange, close_interrupted, interrupted_change
from corotui.cli.commands.qdevice import unfinished_sentence
from corotui.cluster.events import ProgressState
from corotui.cluster.model import Ssh
from corotui.directory.directory import Directory
from corotui.engine.record.journal import Journal, RunState, RunSubject, interrupted_rollout

ADDING = DeviceChange("add", "arbiter", Ssh("admin", 2222, sudo=True, key="/keys/id"), "lms")


def begin(directory: Directory, change: DeviceChange = ADDING, state: RunState | None = None) -> None:
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal:
        run = journal.begin(change.title, change.to_json())
        journal.add_entries(run, "qnetd", ProgressState.DONE, ("arbiter",))
        journal.add_entries(run, "certificates", ProgressState.RUNNING, ("node1", "node2"))
        if state is not None:
            journal.end(run, state)


def test_directory_without_journal_has_no_interrupted_change(directory: Directory) -> None:
    assert interrupted_change(directory) is None
    assert not (directory.state_dir / "state.db").exists()


@pytest.mark.parametrize(
    ("state", "interrupted"), [(None, True), (RunState.OPEN, True), (RunState.DONE, False), (RunState.UNDONE, False)]
)
def test_interrupted_qdevice_change_records_its_last_step_and_qnetd_host(
    directory: Directory, state: RunState | None, interrupted: bool
) -> None:
    begin(directory, state=state)
    found = interrupted_change(directory)
    assert (found is not None) is interrupted
    if found is not None:
        assert (found.action, found.last_step, found.algorithm) == ("add", "certificates", "lms")
        assert found.node(Ssh("other")).ssh == ADDING.ssh


def test_only_newest_change_is_reported_as_interrupted(directory: Directory) -> None:
    begin(directory)
    begin(directory, DeviceChange("remove", "arbiter"), RunState.DONE)
    assert interrupted_change(directory) is None


def test_qdevice_change_is_not_reported_as_interrupted_while_directory_is_locked(directory: Directory) -> None:
    begin(directory)
    with directory.lock():
        assert interrupted_change(directory) is None
    close_interrupted(directory)
    assert interrupted_change(directory) is None


def test_qdevice_change_is_not_reported_as_interrupted_while_its_process_is_alive(
    directory: Directory,
) -> None:
    begin(directory)
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal, journal.database:
        journal.database.execute("UPDATE run SET pid = ?", (os.getppid(),))
    assert interrupted_change(directory) is None
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal, journal.database:
        journal.database.execute("UPDATE run SET pid = ?", (1 << 30,))  # no process has this ID
    assert interrupted_change(directory) is not None


def test_interrupted_change_records_failed_rollback(directory: Directory) -> None:
    begin(directory)
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal:
        run = journal.unfinished_run()
        assert run is not None
        journal.add_entries(run.id, "undo", ProgressState.RUNNING, ("",))
        journal.end(run.id, RunState.OPEN)
    found = interrupted_change(directory)
    assert found is not None
    assert (found.last_step, found.undo_began) == ("certificates", True)
    assert "`corotui recover`" in unfinished_sentence(found)
    assert unfinished_sentence(found) != unfinished_sentence(replace(found, undo_began=False))


def test_rollout_inside_device_change_is_journaled_separately(directory: Directory) -> None:
    """The rollout starts and ends while the device change is open, and neither run affects the other."""
    begin(directory)
    assert interrupted_rollout(directory) == ""
    with Journal(directory) as journal:
        assert journal.unfinished_run() is None
        journal.end(journal.begin("Rollout", {}), RunState.DONE)
    assert interrupted_change(directory) is not None
