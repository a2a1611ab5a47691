"""Following a change that another corotui process runs in the same directory."""

import asyncio
from collections.abc import Callable, Sequence

import pytest

from corotui.changes.reboot.model import RebootStep
from corotui.cluster.events import ProgressState
from corotui.directory.directory import Directory
from corotui.engine.record.journal import RESOURCES, Journal, JournalEntry, RunState, interrupted_rollout
from corotui.workflow.state import WorkflowState
from corotui.workflow.workflow import Workflow
from tests.support import reboot_states


async def wait_for_state(workflow: Workflow, condition: Callable[[WorkflowState], object]) -> None:
    reached = asyncio.Event()
    unsubscribe = workflow.subscribe(lambda state: reached.set() if condition(state) else None)
    await asyncio.wait_for(reached.wait(), 30)
    unsubscribe()


@pytest.mark.parametrize("result", [RunState.DONE, RunState.UNDONE, RunState.FAILED])
async def test_change_that_waits_for_pacemaker_is_in_progress(
    workflow: Workflow, directory: Directory, result: RunState
) -> None:
    """A run is recorded as open while its process waits to end maintenance mode."""
    with Journal(directory) as journal, directory.lock() as held:
        run = journal.begin("Restart", {})
        journal.add_entries(run, RESOURCES, ProgressState.RUNNING, [""])
        journal.end(run, RunState.OPEN)
        assert interrupted_rollout(directory) == ""
        following = asyncio.create_task(workflow.ring.follow())
        await wait_for_state(workflow, lambda state: state.progress)
        assert workflow.state.progress.running
        assert workflow.state.progress.operator == held.holder.operator
        journal.end(run, result)
    await following
    assert (workflow.state.progress.running, workflow.state.progress.result) == (False, result)
    assert workflow.state.interrupted == ""


async def test_change_whose_process_is_gone_is_interrupted(workflow: Workflow, directory: Directory) -> None:
    with Journal(directory) as journal, directory.lock():
        journal.begin("Restart", {})
        following = asyncio.create_task(workflow.ring.follow())
        await wait_for_state(workflow, lambda state: state.progress)
    await following
    assert workflow.state.interrupted == "Restart"


async def test_reboot_of_another_process_is_followed_with_its_own_steps_until_it_is_killed(
    workflow: Workflow, directory: Directory
) -> None:
    with Journal(directory) as journal, directory.lock():
        run = journal.begin("Reboot", reboot_states.RECORD.to_json())
        journal.add_entries(run, RebootStep.COMMAND, ProgressState.RUNNING, ["node3"])
        following = asyncio.create_task(workflow.ring.follow())
        await wait_for_state(workflow, lambda state: state.progress)
        reboot = workflow.state.running_reboot
        assert workflow.state.progress.steps == reboot.steps == tuple(RebootStep)
        assert [node.name for node in reboot.nodes] == ["node1", "node3", "node2"]
        assert (reboot.absent_node.name, reboot.step) == ("node3", RebootStep.COMMAND)
    await following
    reboot = workflow.state.interrupted_reboot
    assert (reboot.node, reboot.absent_node) == ("node3", None)
    assert reboot.cause


async def test_following_a_reboot_reads_each_entry_once(
    workflow: Workflow, directory: Directory, monkeypatch: pytest.MonkeyPatch
) -> None:
    read: list[JournalEntry] = []
    real_entries = Journal.entries

    def entries(journal: Journal, *arguments: int) -> Sequence[JournalEntry]:
        found = real_entries(journal, *arguments)
        read.extend(found)
        return found

    monkeypatch.setattr(Journal, "entries", entries)
    with Journal(directory) as journal, directory.lock():
        run = journal.begin("Reboot", reboot_states.RECORD.to_json())
        journal.add_entries(run, RebootStep.STOP, ProgressState.DONE, ["node3"])
        following = asyncio.create_task(workflow.ring.follow())
        await wait_for_state(workflow, lambda state: state.progress)
        journal.add_entries(run, RebootStep.COMMAND, ProgressState.RUNNING, ["node3"])
        await wait_for_state(workflow, lambda state: state.reboot.step == RebootStep.COMMAND)
        assert list(workflow.state.reboot.absent_node.cells) == [RebootStep.STOP, RebootStep.COMMAND]
        assert [entry.step for entry in read] == [RebootStep.STOP, RebootStep.COMMAND]
    await following


def test_unfinished_change_is_reported_as_interrupted_while_another_command_runs(directory: Directory) -> None:
    with Journal(directory) as journal:
        journal.end(journal.begin("Restart", {}), RunState.OPEN)
    with directory.lock("fix"):
        assert interrupted_rollout(directory) == "Restart"


async def test_change_that_was_recovered_elsewhere_is_no_longer_interrupted(
    workflow: Workflow, directory: Directory
) -> None:
    with Journal(directory) as journal:
        run = journal.begin("Restart", {})
        workflow.update(error="The change is not finished.", **workflow.local.read_journal())
        assert (workflow.state.interrupted, workflow.state.is_test_interrupted) == ("Restart", False)
        journal.end(run, RunState.DONE)
    await workflow.ring.follow()
    assert (workflow.state.interrupted, workflow.state.error) == ("", "")


async def test_old_error_is_cleared_when_another_process_begins_the_recovery(
    workflow: Workflow, directory: Directory
) -> None:
    workflow.update(error="The change is not finished.", interrupted="Restart")
    with Journal(directory) as journal, directory.lock():
        run = journal.begin("Restart", {})
        following = asyncio.create_task(workflow.ring.follow())
        await wait_for_state(workflow, lambda state: state.progress)
        journal.end(run, RunState.DONE)
    await following
    assert workflow.state.error == ""
