"""Rollouts through Proxmox VE: publishing on one node, waiting for the copies, and rolling back."""

import shutil
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.model import Plan
from corotui.changes.config.proxmox import ha as proxmox_ha
from corotui.changes.config.proxmox import health, publishing
from corotui.changes.config.proxmox.steps import HaPause, PauseMethod, ProxmoxSteps
from corotui.cluster.events import ProgressState
from corotui.conf.document import config_version, parse
from corotui.directory.directory import Directory
from corotui.engine.nodes.node_plan import NodePlan
from corotui.engine.record.generations import GenerationStore
from corotui.engine.record.journal import Journal
from corotui.engine.requests import PlanOptions
from corotui.engine.status import RolloutStatus
from corotui.errors import WorkError
from corotui.resets.proxmox import ArmState, ProxmoxHa
from corotui.ssh.file_scripts import sha256_of
from corotui.ssh.shell import Shell
from tests.support.rollout.fake_pmxcfs import FakePmxcfs
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.plan_builder import CONF, NAMES, ring_conf
from tests.support.rollout.voting_ring import KilledError, kill

pytestmark = pytest.mark.slow


@pytest.fixture
def pve(pmxcfs: FakePmxcfs) -> Path:
    """The directory that all machines share as /etc/pve."""
    return pmxcfs.folder


CHANGED = ring_conf(version=2, extra="    token: 4321\n")


async def change(machines: Machines, **more: Any) -> Plan:
    steps = ProxmoxSteps(NAMES, (sha256_of(CONF),), config_version=2)
    return await machines.plan(CHANGED, publisher="node2", proxmox=replace(steps, **more))


def set_read_only(pve: Path, *, is_read_only: bool) -> None:
    """Make the creation of locks fail, as it does without quorum."""
    private = pve / "priv"
    if is_read_only and private.is_dir():
        shutil.rmtree(private)
        private.touch()
    elif not is_read_only and private.is_file():
        private.unlink()
        private.mkdir()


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
    assert names_in(pve) == [".members", "corosync.conf", "priv"]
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
    monkeypatch.setattr(publishing, "COPY_LIMIT", 1.0)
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
    monkeypatch.setattr(publishing, "COPY_LIMIT", 1.0)
    plan = await change(running)
    stopped = running["node3"]
    own = stopped.etc / "corosync.conf"
    stopped.write("no-copy")
    wait = publishing._wait_for_copy

    async def end_while_waiting(run: RolloutRun, node: NodePlan, shell: Shell, digest: str) -> None:
        if node.name == "node3" and stopped.running:
            (stopped.root / "running").unlink()
            shutil.rmtree(stopped.root / "proc")
            own.write_bytes(foreign or own.read_bytes())
        await wait(run, node, shell, digest)

    monkeypatch.setattr(publishing, "_wait_for_copy", end_while_waiting)
    with pytest.raises(WorkError):
        await running.apply(plan)
    assert own.read_bytes() == (foreign or (pve / "corosync.conf").read_bytes())
    assert running.interrupted, "corosync is still stopped on node3"
    if not foreign:
        assert (await running.recover()).status is RolloutStatus.UNDONE
        assert stopped.running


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
    assert not running.interrupted, "nothing was changed, so there is nothing to recover"


async def test_lock_of_proxmox_excludes_the_rollout(running: Machines, pve: Path) -> None:
    lock = pve / "priv/lock/file-corosync_conf"
    lock.mkdir(parents=True)
    running["node2"].install("sleep", "")
    with pytest.raises(WorkError):
        await running.apply(await change(running))
    assert (pve / "corosync.conf").read_bytes() == CONF
    assert lock.exists()
    assert not running.interrupted


async def test_lock_that_an_interrupted_attempt_left_behind_is_released(running: Machines, pve: Path) -> None:
    lock = pve / "priv/lock/file-corosync_conf"
    lock.mkdir(parents=True)
    (running["node2"].root / "run/corotui/pve-lock").write_text(f"{int(lock.stat().st_mtime)}\n")
    assert (await running.apply(await change(running))).status is RolloutStatus.DONE
    assert not lock.exists()


async def test_edit_in_progress_in_etc_pve_is_left_alone(running: Machines, pve: Path) -> None:
    (pve / "corosync.conf.new").write_text("draft")
    await running.apply(await change(running))
    assert (pve / "corosync.conf.new").read_text() == "draft"


async def test_running_file_is_published(running: Machines, pve: Path) -> None:
    older = CONF.replace(b"config_version: 1", b"config_version: 0")
    (pve / "corosync.conf").write_bytes(older)
    plan = await running.plan(CONF, publisher="node2", proxmox=ProxmoxSteps(NAMES, (sha256_of(older),)))
    assert (await running.apply(plan)).status is RolloutStatus.DONE
    assert running.confs == {(pve / "corosync.conf").read_bytes()} == {CONF}


@pytest.mark.parametrize("returns", [True, False])
async def test_rollback_without_quorum_writes_the_nodes_first_and_etc_pve_later(
    returns: bool, running: Machines, pve: Path, directory: Directory, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(health, "RECONNECT_LIMIT", 0.0)
    plan = await change(running)
    running["node1"].write("refuses", "4321\n")
    lose = at(partial(set_read_only, pve, is_read_only=True), "start")
    regain = at(partial(set_read_only, pve, is_read_only=not returns), "undo", state=ProgressState.DONE)
    outcome = await running.apply(plan, lambda event: (lose(event), regain(event)))
    (restored,) = running.confs
    assert b"4321" not in restored
    if not returns:
        assert (outcome.status, bool(running.interrupted)) == (RolloutStatus.FAILED, True)
        set_read_only(pve, is_read_only=False)
        outcome = await running.recover()
    assert outcome.status is RolloutStatus.UNDONE
    assert running.confs == {(pve / "corosync.conf").read_bytes()} == {restored}
    with Journal(directory) as journal:
        assert GenerationStore(directory, journal).rolled_back_form(CONF) == restored


async def test_file_is_published_when_quorum_has_returned(running: Machines, pve: Path) -> None:
    set_read_only(pve, is_read_only=True)
    plan = await change(running, publishes_last=True)
    outcome = await running.apply(plan, at(partial(set_read_only, pve, is_read_only=False), "ring"))
    assert outcome.status is RolloutStatus.DONE
    assert running.confs == {(pve / "corosync.conf").read_bytes()} == {CHANGED}


async def test_journal_of_an_earlier_release_is_rolled_back_through_etc_pve(
    running: Machines, pve: Path, directory: Directory
) -> None:
    await running.apply(await running.plan(CHANGED, publisher="node2"))
    with Journal(directory) as journal:
        journal.resume(running.last_run().id)
    assert (await running.recover(undo=True)).status is RolloutStatus.UNDONE
    assert running.confs == {(pve / "corosync.conf").read_bytes()} == {ring_conf(version=3)}


DISARM = HaPause(PauseMethod.DISARM)


@dataclass
class Ha:
    """A fake HA manager that follows the last request, unless it is stuck."""

    log: Path
    is_stuck: bool = False

    @property
    def requests(self) -> list[str]:
        return self.log.read_text().split()

    async def fetch(self, _: Shell) -> ProxmoxHa:
        if self.requests[-1:] == ["disarm-ha"] and not self.is_stuck:
            return ProxmoxHa(is_armed=False, arm_state=ArmState.DISARMED)
        return ProxmoxHa(is_armed=True)


@pytest.fixture
def ha(running: Machines, pve: Path, monkeypatch: pytest.MonkeyPatch) -> Ha:
    made = Ha(pve.parent / "requests")
    made.log.touch()
    for machine in running.values():
        machine.install("ha-manager", f'echo "$2" >>{made.log}')
    monkeypatch.setattr(proxmox_ha, "fetch_proxmox", made.fetch)
    return made


async def test_ha_is_disarmed_before_the_commit_and_armed_afterwards(running: Machines, ha: Ha) -> None:
    seen = []
    report = at(lambda: seen.append(ha.requests), "commit")
    assert (await running.apply(await change(running, ha_pause=DISARM), report)).status is RolloutStatus.DONE
    assert seen[0] == ["disarm-ha"]
    assert ha.requests == ["disarm-ha", "arm-ha"]


async def test_change_does_not_begin_if_the_watchdogs_stay_armed(
    running: Machines, ha: Ha, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(proxmox_ha.LIMITS, PauseMethod.DISARM, 0.0)
    ha.is_stuck = True
    with pytest.raises(WorkError):
        await running.apply(await change(running, ha_pause=DISARM))
    assert running.confs == {CONF}
    assert ha.requests == ["disarm-ha", "arm-ha"]
    assert not running.interrupted


@pytest.mark.parametrize(("step", "undo"), [("ha", False), ("start", False), ("start", True)])
async def test_recover_arms_ha_again(step: str, undo: bool, running: Machines, ha: Ha) -> None:
    with pytest.raises((KilledError, BaseExceptionGroup)):
        await running.apply(await change(running, ha_pause=DISARM), at(kill, step, state=ProgressState.DONE))
    assert ha.requests == ["disarm-ha"]
    await running.recover(undo=undo)
    assert ha.requests == ["disarm-ha", "arm-ha"]
    assert not running.interrupted


async def test_ha_stays_disarmed_while_a_node_is_missing(running: Machines, ha: Ha) -> None:
    """HA would start the guests of that node a second time."""
    plan = await change(running, ha_pause=DISARM)
    end_daemon = partial((running["node3"].root / "running").unlink, missing_ok=True)
    outcome = await running.apply(
        replace(plan, ring_limit=0.0, options=PlanOptions(keep_failed=True)), at(end_daemon, "ring")
    )
    assert outcome.status is RolloutStatus.FAILED
    assert ha.requests == ["disarm-ha"]
    assert running.interrupted
