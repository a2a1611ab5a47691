"""A change where Proxmox VE distributes the file: written on one node, waited for on all, undone by a higher number."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path

import pytest

from corotui.conf.document import config_version, parse
from corotui.directory import Directory
from corotui.errors import WorkError
from corotui.rollout.execute import proxmox
from corotui.rollout.execute.run import RolloutRun
from corotui.rollout.history.journal import Journal
from corotui.rollout.model import NodePlan, Plan, RolloutStatus
from corotui.ssh.shell import Shell
from tests.support.rollout.fixtures import Machines
from tests.support.rollout.plan_builder import CONF, ring_conf


@pytest.fixture
async def pve(running: Machines, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Path]:
    """The folder that all machines have at /etc/pve; a task copies its corosync.conf as pmxcfs does."""
    monkeypatch.setattr(proxmox, "COPY_LIMIT", 200.0)
    shared = tmp_path / "pve"
    (shared / "priv").mkdir(parents=True)
    (shared / "corosync.conf").write_bytes(CONF)
    for machine in running.values():
        (machine.root / "etc/pve").symlink_to(shared)

    async def copy() -> None:
        while True:
            with suppress(FileNotFoundError):
                data = (shared / "corosync.conf").read_bytes()
                for machine in running.values():
                    own = machine.etc / "corosync.conf"
                    present = own.read_bytes()
                    is_older = (config_version(parse(data)) or 0) < (config_version(parse(present)) or 0)
                    takes = machine.running and not (machine.root / "no-copy").exists()  # without quorum it takes none
                    if data != present and not is_older and takes:
                        (machine.root / "new").write_bytes(data)
                        (machine.root / "new").rename(own)
            await asyncio.sleep(0.05)

    task = asyncio.create_task(copy())
    yield shared
    task.cancel()


CHANGED = ring_conf(version=2, extra="    token: 4321\n")


async def change(machines: Machines) -> Plan:
    return await machines.plan(CHANGED, publisher="node2")


def names_in(folder: Path) -> list[str]:
    return sorted(path.name for path in folder.iterdir())


async def test_one_node_takes_the_file_and_every_node_has_its_copy(running: Machines, pve: Path) -> None:
    plan = await change(running)
    outcome = await running.apply(plan)
    assert outcome.status is RolloutStatus.DONE, outcome
    assert (pve / "corosync.conf").read_bytes() == CHANGED
    assert running.confs == {CHANGED}
    left = {path.name for machine in running.values() for path in machine.etc.iterdir()}
    assert left == {"corosync.conf", "authkey", "corosync.conf.corotui-previous"}
    assert names_in(pve) == ["corosync.conf", "priv"]
    assert names_in(pve / "priv/lock") == []


async def test_a_change_that_fails_comes_back_under_a_higher_number(running: Machines, pve: Path) -> None:
    plan = await change(running)
    running["node1"].write("refuses", "4321\n")
    outcome = await running.apply(plan)
    assert outcome.status is RolloutStatus.UNDONE, f"{outcome.what} {outcome.problems}"
    back = (pve / "corosync.conf").read_bytes()
    assert b"4321" not in back
    assert config_version(parse(back)) == (config_version(parse(CHANGED)) or 0) + 1
    assert running.confs == {back}


async def test_a_node_that_gets_no_copy_undoes_the_change(
    running: Machines, pve: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(proxmox, "COPY_LIMIT", 1.0)
    plan = await change(running)
    running["node3"].write("no-copy")
    with pytest.raises(WorkError, match=r"Proxmox VE did not write .* there within 1 s"):
        await running.apply(plan)
    assert b"4321" not in (pve / "corosync.conf").read_bytes()


async def test_a_change_that_was_killed_after_it_was_published_is_finished(
    running: Machines, pve: Path, directory: Directory
) -> None:
    plan = await change(running)
    await running.apply(plan)
    with Journal(directory) as journal:
        journal.resume(running.last_run().id)  # as if its process had ended before it wrote the end down
    outcome = await running.recover()
    assert outcome.status is RolloutStatus.DONE, outcome
    assert (pve / "corosync.conf").read_bytes() == CHANGED
    assert (running["node2"].etc / "corosync.conf.corotui-previous").read_bytes() == CONF


@pytest.mark.parametrize("foreign", [b"", b"# by hand\n"])
async def test_a_stopped_node_gets_the_file_directly_unless_it_has_anothers(
    foreign: bytes, running: Machines, pve: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(proxmox, "COPY_LIMIT", 1.0)
    plan = await change(running)
    stopped = running["node3"]
    own = stopped.etc / "corosync.conf"
    stopped.write("no-copy")
    wait = proxmox._wait_for_copy

    async def end_while_waiting(run: RolloutRun, node: NodePlan, shell: Shell, digest: str) -> None:
        if node.name == "node3" and stopped.running:
            (stopped.root / "running").unlink()
            shutil.rmtree(stopped.root / "proc")
            own.write_bytes(foreign or own.read_bytes())
        await wait(run, node, shell, digest)

    monkeypatch.setattr(proxmox, "_wait_for_copy", end_while_waiting)
    with pytest.raises(WorkError):
        await running.apply(plan)
    assert own.read_bytes() == (foreign or (pve / "corosync.conf").read_bytes())
    assert bool(running.interrupted) == bool(foreign)


async def test_a_file_that_somebody_else_changed_stays(running: Machines, pve: Path) -> None:
    plan = await change(running)
    foreign = CONF + b"# by hand\n"
    for machine in running.values():
        machine.write("no-copy")
    (pve / "corosync.conf").write_bytes(foreign)
    with pytest.raises(WorkError, match=r"/etc/pve/corosync\.conf was changed by somebody else"):
        await running.apply(plan)
    assert (pve / "corosync.conf").read_bytes() == foreign
    assert running.confs == {CONF}
