"""Node locks: if two directories change the same nodes, one gets the locks and the other is refused."""

import asyncio
import subprocess
import time
from pathlib import Path

import pytest

from corotui.changes.config.execute import files, transaction
from corotui.changes.config.execute.run import RolloutRun
from corotui.cluster.events import Event, Note
from corotui.directory.directory import Directory
from corotui.directory.lock import LockHolder
from corotui.engine.record.journal import interrupted_rollout
from corotui.engine.status import RolloutStatus
from corotui.errors import NOTHING_CHANGED, LockedError, RefusedError, WorkError
from corotui.ssh.fanout import NodeResults, Shells
from corotui.ssh.lock import LEASE, hold_command, lock_nodes
from corotui.ssh.remote_script import with_functions
from tests.support.rollout.approved import apply
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.machines import Machine
from tests.support.rollout.plan_builder import CONF, RELOADED, plan_for

pytestmark = pytest.mark.slow

HOLDER = LockHolder("sigrid@ops1", "/srv/db", 4711, 1_700_000_000.0, "commit")


@pytest.fixture
def other(directory: Directory, tmp_path: Path) -> Directory:
    """A second cluster directory with the same nodes in reverse order."""
    return Directory.create(tmp_path / "other", "db", directory.read_cluster().nodes[::-1])


def has_lock(machine: Machine, token: str) -> bool:
    script = with_functions('is_held "$1"').replace("/run/corotui", f"{machine.root}/run/corotui")
    return subprocess.run(["sh", "-c", script, "sh", token], check=False).returncode == 0


async def test_lock_conflict_error_shows_lock_holder_and_its_directory_and_step(machines: Machines) -> None:
    shells = Shells(machines)
    async with lock_nodes(shells, HOLDER) as lock:
        assert all(has_lock(machine, lock.token) for machine in machines.values())
        with pytest.raises(LockedError) as caught:
            async with lock_nodes(shells, LockHolder.this_process(Path("/other"))):
                pytest.fail("the lock was acquired twice")
        text = str(caught.value)
        assert all(value in text for value in ("sigrid@ops1", "4711", "/srv/db", "2023-11-1", "commit"))
        assert caught.value.changed == NOTHING_CHANGED
        assert caught.value.exit_code == 4
        assert all(has_lock(machine, lock.token) for machine in machines.values())
    assert not any(has_lock(machine, lock.token) for machine in machines.values())
    async with lock_nodes(shells, HOLDER):
        pass


async def test_exactly_one_of_concurrent_lock_attempts_succeeds(machines: Machines) -> None:
    names = list(machines)
    won: list[int] = []
    refused: list[int] = []
    all_refused = asyncio.Event()

    async def contend(number: int) -> None:
        order = names if number % 2 else names[::-1]
        try:
            async with lock_nodes(Shells({name: machines[name] for name in order}), HOLDER):
                won.append(number)
                await all_refused.wait()
        except LockedError:
            refused.append(number)
            if len(refused) == 3:
                all_refused.set()

    async with asyncio.timeout(30), asyncio.TaskGroup() as group:
        for number in range(4):
            group.create_task(contend(number))
    assert (len(won), len(refused)) == (1, 3)


async def test_exactly_one_of_two_overlapping_node_sets_is_locked(machines: Machines) -> None:
    """Each contender locks its own first node, then needs a node that the other may already hold."""
    everyone = Shells(machines)
    last = Shells({name: machines[name] for name in ("node2", "node3")})

    async def contend(shells: Shells, other_ended: asyncio.Event, ended: asyncio.Event) -> bool:
        try:
            async with lock_nodes(shells, HOLDER):
                await other_ended.wait()
                return True
        except LockedError:
            return False
        finally:
            ended.set()

    async with asyncio.timeout(30):
        for _ in range(5):
            ends = asyncio.Event(), asyncio.Event()
            won = await asyncio.gather(contend(everyone, *ends), contend(last, *reversed(ends)))
            assert sorted(won) == [False, True]


async def test_current_rollout_step_is_written_to_lock_holder_file(machines: Machines) -> None:
    async with lock_nodes(Shells(machines), HOLDER) as lock:
        lock.show_step("start")
        file = machines["node2"].root / "run/corotui/holder"
        deadline = time.monotonic() + 10
        while '"step": "start"' not in file.read_text():
            assert time.monotonic() < deadline
            await asyncio.sleep(0.05)
        assert file.parent.stat().st_mode & 0o777 == 0o700


async def test_killed_lock_process_is_detected_and_lock_reacquired(machines: Machines) -> None:
    async with lock_nodes(Shells(machines), HOLDER) as lock:
        machines["node3"].kill_session()
        await machines["node3"].session_closed.wait()
        with pytest.raises(WorkError, check=lambda error: error.node == "node3"):
            lock.raise_if_lost("node3")
        lock.raise_if_lost("node1")
        assert await lock.ensure("node3")
        assert has_lock(machines["node3"], lock.token)
        assert not await lock.ensure("node3")


async def test_lock_expires_without_heartbeats(machines: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    """Simulates a network failure that sshd does not detect."""
    monkeypatch.setattr("corotui.ssh.lock.HEARTBEAT_SECONDS", 60.0)
    monkeypatch.setattr("corotui.ssh.lock.HELD_FOR", 1.0)
    short = hold_command().replace(f"-t {LEASE} ", "-t 2 ")
    assert short.count("-t 2 ") == 2
    monkeypatch.setattr("corotui.ssh.lock.hold_command", lambda: short)
    async with lock_nodes(Shells({"node1": machines["node1"]}), HOLDER) as lock:
        await asyncio.sleep(1.1)
        with pytest.raises(WorkError, check=lambda error: error.node == "node1"):
            lock.raise_if_lost("node1")
        assert has_lock(machines["node1"], lock.token), "the holder has to give up before the node does"
        await asyncio.sleep(2)
        assert not has_lock(machines["node1"], lock.token)


async def test_lock_counts_as_lost_after_system_sleep(machines: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    """time.monotonic() does not advance during sleep on Linux and macOS."""
    clock = time.clock_gettime
    async with lock_nodes(Shells({"node1": machines["node1"]}), HOLDER) as lock:
        lock.raise_if_lost("node1")
        monkeypatch.setattr(time, "clock_gettime", lambda kind: clock(kind) + 60)
        with pytest.raises(WorkError, check=lambda error: error.node == "node1"):
            lock.raise_if_lost("node1")


async def test_lock_directory_is_restricted_to_root(machines: Machines) -> None:
    folder = machines["node1"].root / "run/corotui"
    folder.mkdir(mode=0o755)
    async with lock_nodes(Shells({"node1": machines["node1"]}), HOLDER):
        assert folder.stat().st_mode & 0o777 == 0o700


async def test_symlinked_lock_directory_is_rejected(machines: Machines) -> None:
    folder = machines["node2"].root / "run/corotui"
    folder.symlink_to("/tmp")
    with pytest.raises(WorkError, match=r"node2: .*/run/corotui"):
        async with lock_nodes(Shells(machines), HOLDER):
            pytest.fail("the lock was acquired through a symbolic link")


@pytest.mark.parametrize("file", ["lock", "holder.new"])
async def test_unwritable_lock_file_fails_locking(machines: Machines, file: str) -> None:
    (machines["node2"].root / "run/corotui" / file).mkdir(parents=True)
    with pytest.raises(WorkError, match=rf"node2: .*/{file}"):
        async with lock_nodes(Shells(machines), HOLDER):
            pytest.fail("the change continued without the lock")


async def test_silent_failure_to_write_the_holder_file_names_the_file(machines: Machines) -> None:
    machines["node2"].install("mv", "exit 1")
    with pytest.raises(WorkError, match=r"node2: .*/holder"):
        async with lock_nodes(Shells(machines), HOLDER):
            pytest.fail("the change continued without the lock")


async def test_apply_is_refused_while_nodes_are_locked_from_another_cluster_directory(
    machines: Machines, other: Directory
) -> None:
    before = machines.files()
    plan = await plan_for(machines, other, CONF)
    async with lock_nodes(Shells(machines), HOLDER):
        with pytest.raises(LockedError, match="sigrid@ops1"):
            await apply(plan, Shells(machines), other)
    assert machines.files() == before
    assert interrupted_rollout(other) == ""
    assert (await apply(plan, Shells(machines), other)).status is RolloutStatus.DONE
    stale = await machines.plan(RELOADED)
    await apply(await plan_for(machines, other, CONF + b"# of the other\n"), Shells(machines), other)
    with pytest.raises(ExceptionGroup) as caught:
        await machines.apply(stale)
    assert all(isinstance(error, RefusedError) for error in caught.value.exceptions)
    assert len(caught.value.exceptions) == 3
    assert "/etc/corosync/corosync.conf" in str(caught.value.exceptions[0])


async def test_file_modified_between_staging_and_commit_aborts_rollout(machines: Machines) -> None:
    edit = at(lambda: (machines["node2"].etc / "authkey").write_bytes(b"x" * 128), "test", state="done")
    with pytest.raises(RefusedError, match="node2: /etc/corosync/authkey "):
        await machines.apply(CONF, edit)
    assert not (machines["node1"].etc / "corosync.conf").exists()
    assert not machines.interrupted


async def test_lock_lost_after_commit_is_reacquired(machines: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    async def commit_and_lose_lock(run: RolloutRun) -> NodeResults[str]:
        results = await files.commit(run)
        machines["node2"].kill_session()
        await machines["node2"].session_closed.wait()  # the next heartbeat fails
        return results

    monkeypatch.setattr(transaction, "commit", commit_and_lose_lock)
    events: list[Event] = []
    outcome = await machines.apply(CONF, events.append)
    assert outcome.status is RolloutStatus.DONE
    assert [event.node for event in events if isinstance(event, Note) and "lock" in event.text] == ["node2"]
    assert machines.confs == {CONF}
