"""Recovery of runs that were interrupted at each possible point."""

import json
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.changes.config.execute.forget import plan_forget
from corotui.changes.config.execute.recovery import plan_recovery
from corotui.changes.config.execute.rollback import ALL_RESTORED
from corotui.changes.config.plan.services import plan_service_change
from corotui.changes.quorum_device.execute import DeviceChange, interrupted_change
from corotui.directory.directory import Directory
from corotui.engine.approve.refusal import Override
from corotui.engine.record.journal import Journal, RunState, RunSubject
from corotui.engine.requests import PlanOptions, ServiceRequest
from corotui.engine.status import RolloutStatus
from corotui.errors import FileError, NodeUnreachableError, RefusedError, WorkError
from corotui.ssh.fanout import Shells, StopRequest
from corotui.stack.pacemaker.status import MAINTENANCE_OFF
from tests.support.rollout.approved import forget, recover
from tests.support.rollout.crashing_rollout import DEAD
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.idle_pacemaker import start_idle_pacemaker
from tests.support.rollout.plan_builder import CLUSTER, CONF, FACTS, ROLLED, STOPPED
from tests.support.rollout.voting_ring import KilledError, commands, kill

pytestmark = pytest.mark.slow


def crash_rollout(machines: Machines, step: str = "commit", state: str = "running", node: str | None = "node1") -> None:
    """Run a rollout in another process that exits abruptly at the given event."""
    folder = machines.directory.path.parent
    done = subprocess.run(
        [sys.executable, "-m", "tests.support.rollout.crashing_rollout", str(folder), step, state, node or ""],
        input=CONF,
        capture_output=True,
        check=False,
        timeout=120,
    )
    assert done.returncode == DEAD, done.stderr.decode()


@pytest.mark.parametrize(
    ("step", "state", "node"),
    [
        ("stage", "running", "node2"),
        ("stage", "done", "node1"),
        ("test", "done", "node3"),
    ],
)
async def test_recover_cleans_up_rollout_interrupted_before_commit(
    step: str, state: str, node: str, machines: Machines
) -> None:
    before = machines.files()
    crash_rollout(machines, step, state, node)
    assert machines.interrupted
    outcome = await machines.recover()
    assert outcome.status is RolloutStatus.UNDONE
    assert machines.files() == before
    assert not machines.interrupted
    assert (await machines.apply()).healthy


async def test_next_rollout_deletes_staged_files_on_node_that_was_unreachable(machines: Machines) -> None:
    """The first rollout ends without changing any node, so there is nothing to recover."""
    lost = machines["node2"]
    lost.lost_after = " sh stage "
    with pytest.raises(NodeUnreachableError):
        await machines.apply()
    lost.lost = False
    lost.lost_after = ""
    assert [path.name for path in lost.etc.iterdir() if "corotui-new" in path.name]
    assert (await machines.recover()).status is RolloutStatus.NOTHING
    await machines.apply()
    assert not [path for path in lost.etc.iterdir() if "corotui" in path.name]


@pytest.mark.parametrize(
    ("step", "state", "node"),
    [
        ("commit", "running", "node1"),
        ("commit", "done", "node2"),
        ("commit", "done", None),
        ("start", "running", "node1"),
        ("start", "done", "node3"),
        ("ring", "running", None),
    ],
)
async def test_recover_finishes_rollout_interrupted_after_commit_began(
    step: str, state: str, node: str | None, machines: Machines
) -> None:
    crash_rollout(machines, step, state, node)
    outcome = await machines.recover()
    assert outcome.status is RolloutStatus.DONE
    for machine in machines.values():
        assert machine.conf == CONF
        assert sorted(path.name for path in machine.etc.iterdir()) == ["authkey", "corosync.conf"]
        assert machine.running


async def test_new_rollout_is_refused_until_recovery(machines: Machines) -> None:
    crash_rollout(machines)
    with pytest.raises(RefusedError, match="corotui recover"):
        await machines.apply()


async def test_recover_requires_every_node_to_be_reachable(machines: Machines) -> None:
    crash_rollout(machines, "commit", "done", "node2")
    machines["node3"].lost = True
    with pytest.raises(NodeUnreachableError):
        await machines.recover()
    assert machines.interrupted


async def test_recover_rolls_back_if_staged_files_are_missing(machines: Machines) -> None:
    (machines["node1"].etc / "corosync.conf").write_text("totem {\n}\n")
    before = machines.files()
    crash_rollout(machines)
    for path in machines["node2"].etc.iterdir():
        path.unlink()
    with pytest.raises(WorkError, match="checksum") as caught:
        await machines.recover()
    assert caught.value.changed == ALL_RESTORED
    assert machines.files() == before
    assert not machines.interrupted


@pytest.mark.parametrize(("last", "restarted"), [("node1", [1, 0, 0]), ("node3", [1, 1, 1])])
async def test_recover_continues_stopped_rolling_restart(last: str, restarted: list[int], formed: Machines) -> None:
    stop = StopRequest()

    at_last = at(stop.request, "start", node=last)

    def restarts() -> list[int]:
        return [machine.log.count("restart corosync") for machine in formed.values()]

    outcome = await formed.apply(ROLLED, at_last, stop=stop)
    assert restarts() == restarted
    assert outcome.status is (RolloutStatus.DONE if last == "node3" else RolloutStatus.INTERRUPTED)
    assert bool(formed.interrupted) is (last != "node3")
    await formed.recover()
    assert restarts() == [1, 1, 1]


async def test_recover_restarts_node_that_was_manually_started_with_previous_file(formed: Machines) -> None:
    """After the rollout fails on node3, the operator restarts node1 with the previous file."""
    formed["node3"].write("no-start")
    rolls = ROLLED.replace(b"config_version: 1", b"config_version: 2")
    plan = await formed.plan(rolls, options=PlanOptions(keep_failed=True))
    await formed.apply(plan)
    (formed["node3"].root / "no-start").unlink()
    (formed["node1"].root / "running").write_bytes(CONF)
    formed.clear_logs()
    assert (await formed.recover()).status is RolloutStatus.DONE
    assert {(machine.root / "running").read_bytes() for machine in formed.values()} == {rolls}
    assert "restart corosync" not in formed["node2"].log


async def test_recover_does_not_restart_nodes_that_run_new_file(formed: Machines) -> None:
    """The change restarts all daemons together, and must interrupt quorum only once."""
    plan = await formed.plan(STOPPED)
    with pytest.raises((KilledError, BaseExceptionGroup)):
        await formed.apply(plan, at(kill, "ring"), allow={Override.QUORUM})
    (formed["node3"].root / "running").write_bytes(CONF)  # restarted manually with the previous file
    formed.clear_logs()
    assert (await formed.recover()).status is RolloutStatus.DONE
    restarted = [name for name, machine in formed.items() if "restart" in machine.log]
    assert restarted == ["node3"]


@pytest.mark.parametrize("undo", [False, True])
async def test_recover_refuses_if_files_were_modified_and_forget_flag_closes_rollout(
    undo: bool, machines: Machines, directory: Directory
) -> None:
    crash_rollout(machines, "commit", "done", None)
    (machines["node3"].etc / "corosync.conf").write_text("# by another operator\n")
    before = machines.files()
    with pytest.raises(RefusedError, match=r"node3: .*corosync.conf .*sha256") as caught:
        await machines.recover(undo=undo)
    assert "--forget" in str(caught.value)
    assert machines.files() == before

    outcome = await forget(Shells(machines), directory, why="node3 belongs to another team")
    assert outcome.status is RolloutStatus.FORGOTTEN
    assert machines.files() == before
    assert not machines.interrupted
    with Journal(directory) as journal:
        (run,) = journal.runs(1)
        (operator, why, left), *_ = journal.database.execute("SELECT operator, why, left_behind FROM forgotten")
    assert run.state is RunState.FORGOTTEN
    assert run.ended
    assert why == "node3 belongs to another team"
    assert "@" in operator
    found = dict(json.loads(left))
    assert list(found) == list(machines)
    assert "/etc/corosync/corosync.conf is the new" in found["node1"]
    assert "(sha256 " in found["node3"]
    plan = await machines.plan()
    assert (await machines.apply(plan)).status is RolloutStatus.DONE


async def test_rollout_can_be_forgotten_while_a_node_is_unreachable(machines: Machines, directory: Directory) -> None:
    crash_rollout(machines)
    shells = Shells({**machines, "node3": NodeUnreachableError("no route", node="node3", stage="connect")})
    with pytest.raises(NodeUnreachableError):
        await recover(shells, directory)
    preview = await plan_forget(shells, directory)
    assert preview is not None
    left = dict(preview.left)
    assert "(no route)" in left["node3"]
    assert "/etc/corosync/corosync.conf does not exist" in left["node1"]
    assert machines.interrupted

    assert (await forget(shells, directory)).status is RolloutStatus.FORGOTTEN
    assert not machines.interrupted
    assert (await forget(shells, directory)).status is RolloutStatus.NOTHING
    assert not (await plan_forget(shells, directory)).title


async def test_rollout_can_be_forgotten_even_if_connection_drops(machines: Machines, directory: Directory) -> None:
    crash_rollout(machines)
    machines["node3"].lost = True
    outcome = await forget(Shells(machines), directory)
    assert outcome.status is RolloutStatus.FORGOTTEN
    assert "(the connection was lost)" in outcome.problems["node3"]
    assert not machines.interrupted


async def test_rollout_can_be_forgotten_even_if_its_generation_was_modified(
    machines: Machines, directory: Directory
) -> None:
    crash_rollout(machines)
    (directory.generations_dir / "0001.conf").write_bytes(b"edited\n")
    with pytest.raises(FileError, match=r"0001\.conf"):
        await machines.recover()
    assert (await forget(Shells(machines), directory)).status is RolloutStatus.FORGOTTEN


@pytest.mark.parametrize("has_rollout", [False, True])
async def test_forget_closes_interrupted_change_of_quorum_device(
    machines: Machines, directory: Directory, has_rollout: bool
) -> None:
    if has_rollout:
        crash_rollout(machines)
    change = DeviceChange("add", "arbiter")
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal:
        journal.begin(change.title, change.to_json())
    outcome = await forget(Shells(machines), directory)
    assert (outcome.status, interrupted_change(directory), machines.interrupted) == (RolloutStatus.FORGOTTEN, None, "")
    assert "Quorum device" in outcome.problems
    assert "quorum device" in outcome.problems["node1"]
    assert outcome.problems["node1"].startswith(("corosync has not loaded", "it may lack")) is not has_rollout


async def test_forget_lists_maintenance_mode_and_stopped_daemons(
    running: Machines, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    await start_idle_pacemaker(running, tmp_path, monkeypatch)
    with pytest.raises((KilledError, BaseExceptionGroup)):
        await running.apply(STOPPED, at(kill, "commit", state="done", node=None), allow=set(Override))
    await running["node2"].run("systemctl stop pacemaker")
    await running["node3"].run("systemctl stop corosync")
    left = (await forget(Shells(running), running.directory)).problems
    assert MAINTENANCE_OFF in left.get("Pacemaker", "")
    assert [left[node].count("stopped") for node in running] == [0, 1, 2]


async def test_recovery_inherits_overrides_of_interrupted_change(running: Machines) -> None:
    with pytest.raises((KilledError, BaseExceptionGroup)):
        await running.apply(STOPPED, at(kill, "commit", state="done", node=None), allow={Override.QUORUM})
    plan = await plan_recovery(Shells(running), running.directory)
    assert (plan.action, plan.impact.quorum.effect) == ("finish", "interrupted")
    assert (await running.recover()).status is RolloutStatus.DONE


async def test_recovery_counts_the_restarts_although_quorum_was_not_read(running: Machines) -> None:
    with pytest.raises((KilledError, BaseExceptionGroup)):
        await running.apply(STOPPED, at(kill, "commit", state="done", node=None), allow={Override.QUORUM})
    for name in ("node1", "node2", "node3"):
        running[name].install("corosync-quorumtool", "exit 1")
    plan = await plan_recovery(Shells(running), running.directory)
    assert (plan.impact.quorum.effect, len(plan.impact.restarted)) == ("interrupted", 3)


async def test_recovery_needs_override_for_quorum_loss_that_was_not_approved(running: Machines) -> None:
    request = ServiceRequest("restart", ("node1", "node2"))
    plan = await plan_service_change(Shells(running), CLUSTER, CONF, FACTS, request)
    with pytest.raises((KilledError, BaseExceptionGroup)):
        await running.apply(replace(plan, ring_limit=3.0), at(kill, "start", state="done", node="node1"))
    await running["node3"].run("systemctl stop corosync")
    with pytest.raises(RefusedError, check=lambda error: error.codes == ("quorum",)):
        await running.recover()
    assert commands(running["node2"]) == []
    await running.recover(allow={Override.QUORUM})
    assert commands(running["node2"]) == ["restart corosync"]
