"""An installation outlasts its terminal, and another console shows its progress or its result."""

import asyncio
import json
from dataclasses import replace

import pytest

from corotui.cluster.events import CommandOutput, ProgressState, StepChanged
from corotui.errors import NOTHING_CHANGED, NodeUnreachableError, WorkError
from corotui.workflow.setup.next_action import NextActionKind, main_action
from corotui.workflow.state import ProgressKind
from tests.support.open_workflow import opened


async def test_second_console_shows_the_running_installation_until_it_ends(workflow, directory, machines):
    other = opened(directory, machines)
    shown = asyncio.Event()
    lines = []
    other.subscribe(lambda state: state.other_installation and state.progress.cells and shown.set(), lines.append)
    with directory.lock("install"):
        async with workflow.installations.recorded():
            following = asyncio.create_task(other.installations.follow())
            with workflow.progress(ProgressKind.INSTALL, "Installing", ["install"]):
                workflow.report(StepChanged(step="install", state=ProgressState.RUNNING, node="node1"))
                workflow.report(CommandOutput(node="node1", run=1, text="Get:1 http://eva:hunter2x@mirror/a.deb"))
                await asyncio.wait_for(shown.wait(), 30)
                assert other.state.progress.cells["install"]["node1"].state is ProgressState.RUNNING
                assert main_action(other.state).kind is NextActionKind.NONE
    assert await following
    assert (other.state.progress, other.state.install_failure) == (None, None)
    assert [line.node for line in lines if isinstance(line, CommandOutput)] == ["node1"]
    assert "hunter2x" not in (directory.state_dir / "installation.json").read_text()


@pytest.mark.parametrize(("state", "may_have_changed"), [(ProgressState.FAILED, True), (ProgressState.SKIPPED, False)])
async def test_connection_that_is_lost_among_the_build_tools_may_leave_some(workflow, state, may_have_changed):
    error = NodeUnreachableError("not connected", node="node1", stage="connect")

    def install():
        with workflow.builds.failure_recorded(), workflow.progress(ProgressKind.INSTALL, "Installing", ["tools"]):
            workflow.report(StepChanged(step="tools", state=state, node="node1"))
            raise error

    with pytest.raises(NodeUnreachableError):
        install()
    assert (error.changed != NOTHING_CHANGED) == may_have_changed


async def fail(workflow):
    with pytest.raises(WorkError), workflow.directory.lock("install"):
        async with workflow.installations.recorded():
            raise WorkError("No space left.", node="node2")


async def test_next_console_shows_the_failure_unless_the_settings_have_changed(workflow, directory, machines):
    await fail(workflow)
    other = opened(directory, machines)
    assert not await other.installations.follow()
    assert other.state.install_failure.error.node == "node2"
    cluster = directory.read_cluster()
    directory.write_cluster(replace(cluster, install=replace(cluster.install, pacemaker=True)))
    other = opened(directory, machines)
    await other.installations.follow()
    assert other.state.install_failure is None


async def test_record_of_a_killed_process_is_a_failure(workflow, directory, machines):
    await fail(workflow)
    path = directory.state_dir / "installation.json"
    path.write_text(json.dumps({**json.loads(path.read_text()), "has_ended": False, "error": None}))
    other = opened(directory, machines)
    assert not await other.installations.follow()
    assert other.state.install_failure is not None


@pytest.mark.parametrize("content", [b"", b"\xff", b"[]", b"null", b'{"pid": "x"}', b"[" * 100_000])
async def test_damaged_record_is_ignored(workflow, directory, content):
    (directory.make_state_dir() / "installation.json").write_bytes(content)
    assert not await workflow.installations.follow()
    assert workflow.state.install_failure is None


async def test_lost_terminal_stops_only_the_work_after_an_installation(workflow):
    async with workflow.busy("adding a node"):
        with workflow.outlasting_terminal():
            assert not workflow.hang_up()
            assert not workflow.stop_requested()
        assert workflow.stop_requested()
    async with workflow.busy("rebooting"):
        assert workflow.stop_requested()
