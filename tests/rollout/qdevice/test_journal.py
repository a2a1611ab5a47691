"""What the journal says of an interrupted change of the quorum device."""

from __future__ import annotations

import os

import pytest

from corotui.cli.commands.qdevice import unfinished_sentence
from corotui.cluster.events import ProgressState
from corotui.cluster.model import Ssh
from corotui.directory import Directory
from corotui.rollout.history.journal import Journal, RunState, RunSubject, interrupted_rollout
from corotui.rollout.qdevice.execute import DeviceChange, close_interrupted, interrupted_change

ADDING = DeviceChange("add", "arbiter", Ssh("admin", 2222, sudo=True, key="/keys/id"), "lms")


def begin(directory: Directory, change: DeviceChange = ADDING, state: RunState | None = None) -> None:
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal:
        run = journal.begin(change.title, change.to_json())
        journal.add_entries(run, "qnetd", ProgressState.DONE, ("arbiter",))
        journal.add_entries(run, "certificates", ProgressState.RUNNING, ("node1", "node2"))
        if state is not None:
            journal.end(run, state)


def test_a_directory_without_a_journal_has_nothing_interrupted(directory: Directory) -> None:
    assert interrupted_change(directory) is None
    assert not (directory.state_dir / "state.db").exists()


@pytest.mark.parametrize(
    ("state", "interrupted"), [(None, True), (RunState.OPEN, True), (RunState.DONE, False), (RunState.UNDONE, False)]
)
def test_what_was_interrupted_is_known_with_its_step_and_host(
    directory: Directory, state: RunState | None, interrupted: bool
) -> None:
    begin(directory, state=state)
    found = interrupted_change(directory)
    assert (found is not None) is interrupted
    if found is not None:
        assert (found.action, found.last_step, found.algorithm) == ("add", "certificates", "lms")
        assert found.node(Ssh("other")).ssh == ADDING.ssh


def test_the_newest_change_counts(directory: Directory) -> None:
    begin(directory)
    begin(directory, DeviceChange("remove", "arbiter"), RunState.DONE)
    assert interrupted_change(directory) is None


def test_one_that_another_process_works_on_is_not_interrupted(directory: Directory) -> None:
    begin(directory)
    with directory.lock():
        assert interrupted_change(directory) is None
    close_interrupted(directory)
    assert interrupted_change(directory) is None


def test_between_two_parts_of_a_change_its_process_holds_no_lock_and_is_known_all_the_same(
    directory: Directory,
) -> None:
    begin(directory)
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal, journal.database:
        journal.database.execute("UPDATE run SET pid = ?", (os.getppid(),))
    assert interrupted_change(directory) is None
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal, journal.database:
        journal.database.execute("UPDATE run SET pid = ?", (1 << 30,))  # no process has such a number
    assert interrupted_change(directory) is not None


def test_a_change_whose_undo_failed_is_known_as_such(directory: Directory) -> None:
    begin(directory)
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal:
        run = journal.unfinished_run()
        assert run is not None
        journal.add_entries(run.id, "undo", ProgressState.RUNNING, ("",))
        journal.end(run.id, RunState.OPEN)
    found = interrupted_change(directory)
    assert found is not None
    assert (found.last_step, found.undo_began) == ("certificates", True)
    assert "`corotui recover` takes the device out" in unfinished_sentence(found)


def test_a_rollout_that_is_part_of_it_has_a_run_of_its_own(directory: Directory) -> None:
    """The rollout begins and ends while the change of the device is open: neither takes the other for its own."""
    begin(directory)
    assert interrupted_rollout(directory) == ""
    with Journal(directory) as journal:
        assert journal.unfinished_run() is None
        journal.end(journal.begin("Rollout", {}), RunState.DONE)
    assert interrupted_change(directory) is not None
