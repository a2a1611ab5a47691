"""Rollouts through Proxmox VE: publishing on one node, waiting for the copies, and rolling back."""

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
    """The directory that all machines share as /etc/pve. A task copies its corosync.conf as pmxcfs does."""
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
                    receives = (
                        machine.running and not (machine.root / "no-copy").exists()
                    )  # pmxcfs needs quorum to copy
                    if data != present and not is_older and receives:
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


async def test_conf_written_to_etc_pve_reaches_every_node(running: Machines, pve: Path) -> None:
    plan = await change(running)
    outcome = await running.apply(plan)
    assert outcome.status is RolloutStatus.DONE, outcome
    assert (pve / "corosync.conf").read_bytes() == CHANGED
    assert running.confs == {CHANGED}
    left = {path.name for machine in running.values() for path in machine.etc.iterdir()}
    assert left == {"corosync.conf", "authkey", "corosync.conf.corotui-previous"}
    assert names_in(pve) == ["corosync.conf", "priv"]
    assert names_in(pve / "priv/lock") == []


async def test_rollback_writes_previous_conf_to_etc_pve_with_higher_config_version(
    running: Machines, pve: Path
) -> None:
    plan = await change(running)
    running["node1"].write("refuses", "4321\n")
    outcome = await running.apply(plan)
    assert outcome.status is RolloutStatus.UNDONE, f"{outcome.what} {outcome.problems}"
    restored = (pve / "corosync.conf").read_bytes()
    assert b"4321" not in restored
    assert config_version(parse(restored)) == (config_version(parse(CHANGED)) or 0) + 1
    assert running.confs == {restored}


async def test_proxmox_change_is_rolled_back_if_a_node_does_not_receive_the_new_conf(
    running: Machines, pve: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(proxmox, "COPY_LIMIT", 1.0)
    plan = await change(running)
    running["node3"].write("no-copy")
    with pytest.raises(WorkError, match=r"node3: Proxmox VE .* 1 s"):
        await running.apply(plan)
    assert b"4321" not in (pve / "corosync.conf").read_bytes()


async def test_recover_finishes_change_interrupted_after_writing_to_etc_pve(
    running: Machines, pve: Path, directory: Directory
) -> None:
    plan = await change(running)
    await running.apply(plan)
    with Journal(directory) as journal:
        journal.resume(running.last_run().id)  # as if the process had exited before recording the end
    outcome = await running.recover()
    assert outcome.status is RolloutStatus.DONE, outcome
    assert (pve / "corosync.conf").read_bytes() == CHANGED
    assert (running["node2"].etc / "corosync.conf.corotui-previous").read_bytes() == CONF


@pytest.mark.parametrize("foreign", [b"", b"# by hand\n"])
async def test_rollback_writes_file_on_stopped_node_unless_file_was_modified(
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


async def test_rollout_does_not_overwrite_modified_pve_conf(running: Machines, pve: Path) -> None:
    plan = await change(running)
    foreign = CONF + b"# by hand\n"
    for machine in running.values():
        machine.write("no-copy")
    (pve / "corosync.conf").write_bytes(foreign)
    with pytest.raises(WorkError, match=r"/etc/pve/corosync\.conf "):
        await running.apply(plan)
    assert (pve / "corosync.conf").read_bytes() == foreign
    assert running.confs == {CONF}
