"""The nodes' record of unfinished changes, written and read by the real scripts."""

import fcntl
import json
import os
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cluster.events import ProgressState
from corotui.directory.directory import Directory
from corotui.engine.record.interrupted import next_to_recover
from corotui.engine.record.journal import IS_PORTABLE, JOB, Journal, RunState
from corotui.engine.record.progress import SavedProgress, read_progress
from corotui.engine.record.recorder import locked
from corotui.engine.record.unfinished import find_unfinished, read_node_changes
from corotui.engine.site import Site
from corotui.errors import LockedError, RefusedError, WorkError
from corotui.monitor.changes.record import ChangeRecord, RecordedChange, damage_findings
from corotui.monitor.changes.unfinished import NodeCommand, UnfinishedChange
from corotui.ssh.fanout import Shells, StopRequest
from corotui.ssh.lock import RECORD_FOLDER
from tests.support.rollout.approved import forget
from tests.support.rollout.fixtures import Machines

PLAN = {IS_PORTABLE: True, JOB: "reboot-20270101-000000-0a1b", "operator": "admin@ops1", "text": "'$(x)' \\ ü\n"}


@pytest.fixture
def other(directory: Directory, tmp_path: Path) -> Directory:
    return Directory.create(tmp_path / "other", "db", directory.read_cluster().nodes)


def folder(machines: Machines, node: str) -> Path:
    return machines[node].root / RECORD_FOLDER[1:]


def site(directory: Directory, machines: Machines, report=lambda event: None) -> Site:
    return Site(directory, Shells(machines), report, StopRequest())


def begin(directory: Directory) -> None:
    with Journal(directory) as journal:
        journal.add_entries(journal.begin("Reboot", PLAN), "command", ProgressState.RUNNING, ["node2"])


async def interrupt(directory: Directory, machines: Machines, report=lambda event: None) -> None:
    async with locked(site(directory, machines, report), "test"):
        begin(directory)


async def finish(directory: Directory, machines: Machines, nodes=None) -> None:
    async with locked(site(directory, machines), "test", nodes):
        with Journal(directory) as journal:
            journal.end(journal.unfinished_run().id, RunState.DONE)


async def seen(directory: Directory, machines: Machines) -> list:
    return find_unfinished(directory, await read_node_changes(Shells(machines)))


async def test_other_directory_sees_the_change_while_it_runs_and_after_it(directory, other, machines) -> None:
    async with locked(site(directory, machines), "test") as recorder:
        begin(directory)
        await recorder.saving_first(Shells(machines)).shell("node1").run("true")
        (running,) = await seen(other, machines)
        with pytest.raises(RefusedError) as caught:
            await next_to_recover(other, Shells(machines))
    (change,) = await seen(other, machines)
    assert (running.is_running, change.is_running, caught.value.codes) == (True, False, ("change-running",))
    assert (change.title, change.operator, change.step, change.step_node) == (
        "Reboot",
        "admin@ops1",
        "command",
        "node2",
    )
    assert change.directory.endswith(str(directory.path))
    progress, _, _ = await read_progress(Shells(machines), await next_to_recover(other, Shells(machines)))
    assert json.loads(progress.plan) == PLAN
    assert {path.stat().st_mode & 0o777 for path in folder(machines, "node1").iterdir()} == {0o600}


async def test_state_of_the_command_is_read_from_its_node(directory, other, machines) -> None:
    await interrupt(directory, machines)
    assert (await seen(other, machines))[0].command is None
    path = f"/var/log/corotui/{PLAN[JOB]}.log"
    log = machines["node2"].root / path[1:]
    log.parent.mkdir(parents=True)
    with log.open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        assert (await seen(other, machines))[0].command == NodeCommand("node2", path, True, None)
    log.with_suffix(".exit").write_text("100\n")
    assert (await seen(other, machines))[0].command == NodeCommand("node2", path, False, 100)


async def test_node_that_missed_the_end_does_not_revive_the_change(directory, other, machines) -> None:
    await interrupt(directory, machines)
    await finish(directory, machines, ["node1"])
    assert await seen(other, machines) == []
    assert await seen(directory, {"node3": machines["node3"]}) == []
    async with locked(site(other, machines), "test"):
        pass
    assert [path.name for path in folder(machines, "node3").iterdir()] == ["record"]


async def test_change_that_a_copy_of_the_directory_has_ended_is_closed(directory, machines, tmp_path) -> None:
    await interrupt(directory, machines)
    await finish(Directory(shutil.copytree(directory.path, tmp_path / "copy")), machines)
    assert await seen(directory, machines) == []


async def test_node_that_cannot_store_the_record_only_causes_a_warning(directory, other, machines) -> None:
    folder(machines, "node1").mkdir(parents=True)
    (folder(machines, "node1") / "new").symlink_to("/dev/full")
    events = []
    await interrupt(directory, machines, events.append)
    assert [event.node for event in events if event.is_warning] == ["node1"]
    assert len(await seen(other, machines)) == 1


@pytest.mark.parametrize("size", [0, 60])
async def test_damage_is_reported_once_no_copy_is_left(directory, machines, size) -> None:
    await interrupt(directory, machines)
    for node in machines:
        assert damage_findings(await read_node_changes(Shells(machines))) == []
        os.truncate(folder(machines, node) / "record", size)
    (finding,) = damage_findings(await read_node_changes(Shells(machines)))
    assert finding.code == "change-record-damaged"


async def test_closing_that_no_node_can_store_is_an_error(directory, other, machines) -> None:
    await interrupt(directory, machines)
    for node in machines:
        (folder(machines, node) / "new").symlink_to("/dev/full")
    with pytest.raises(WorkError):
        await forget(Shells(machines), other)


async def test_process_that_lost_its_locks_stops_after_a_colleague_closed_its_change(
    directory, other, machines, monkeypatch
) -> None:
    monkeypatch.setattr("corotui.ssh.lock.HEARTBEAT_SECONDS", 0.05)
    async with locked(site(directory, machines), "test") as recorder:
        begin(directory)
        await recorder.save()
        for machine in machines.values():
            machine.kill_session()
        for machine in machines.values():
            await machine.session_closed.wait()
        await forget(Shells(machines), other)
        for node in machines:
            with pytest.raises(LockedError):
                await recorder.saving_first(Shells(machines)).shell(node).run("true")
    assert await seen(other, machines) == await seen(directory, machines) == []


@pytest.mark.parametrize("names", [("a", "b", "c"), ("node2", "node1", "node3")])
async def test_progress_is_not_used_under_other_node_names(directory, other, machines, names) -> None:
    await interrupt(directory, machines)
    change = await next_to_recover(other, Shells(machines))
    with pytest.raises(ValueError, match="node1"):
        await read_progress(Shells(dict(zip(names, machines.values(), strict=True))), change)


async def test_outdated_progress_is_not_used(directory, other, machines) -> None:
    await interrupt(directory, machines)
    change = await next_to_recover(other, Shells(machines))
    with pytest.raises(ValueError, match="progress"):
        await read_progress(Shells(machines), replace(change, data_revision=change.data_revision + 1))


VALID = ChangeRecord(5, (RecordedChange("17", UnfinishedChange("Move", 1.5, "a@b", False, directory="a@b:/db")),))


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("1.5", "NaN"),
        ("1.5", '"inf"'),
        ("1.5", "1e30"),
        ("1.5", "[" * 7000),
        ('"17"', '"../x"'),
        ("Move", "\\ud800"),
        ("}", ""),
    ],
    ids=lambda text: text[:8],
)
def test_damaged_record_counts_as_empty(old: str, new: str) -> None:
    assert ChangeRecord.parse(VALID.to_text()) == VALID
    assert ChangeRecord.parse(VALID.to_text().replace(old, new)) == ChangeRecord()


def test_progress_that_is_cut_off_or_too_large_is_rejected() -> None:
    progress = SavedProgress(1, ("a",), "{}", ())
    assert SavedProgress.unpack(progress.pack()) == progress
    assert SavedProgress.unpack(progress.pack()[:-4]) is None
    assert SavedProgress.unpack(replace(progress, plan=" " * (17 << 20)).pack()) is None
