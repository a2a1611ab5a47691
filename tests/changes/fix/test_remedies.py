"""Tests for running remedies on several nodes."""

import asyncio
from dataclasses import replace

import pytest

from corotui.changes.fix.remedies import run_remedies
from corotui.cluster.events import Event, ProgressState, StepChanged
from corotui.cluster.finding import CopyAuthkey, CopyConf, Remedy, RemedyAction, Risk, RollOut
from corotui.diagnosis.doctor.checks.shared.remedies import WAIT_FOR_QUORUM
from corotui.directory.lock import LockHolder
from corotui.errors import CommandError, NodeUnreachableError, WorkError
from corotui.ssh.fanout import Shells, StopRequest
from corotui.ssh.lock import ClusterLock, lock_nodes
from tests.support.rollout.fixtures import conf, directory, machines
from tests.support.rollout.machines import Machine

Machines = dict[str, Machine]
HOLDER = LockHolder("sigrid@ops1", "/srv/db", 4711, 1_700_000_000.0, "fix")


def remedy(node: str | None, *commands: str, verify: str = "", action: RemedyAction | None = None) -> Remedy:
    return Remedy(f"fix {node}", node, commands, verify=verify, action=action)


async def test_cancelled_authkey_copy_removes_staged_file(machines: Machines) -> None:
    for machine in machines.values():
        (machine.etc / "authkey").write_bytes(machine.node.encode() * 40)
    task = asyncio.create_task(run_remedies([remedy("node2", action=CopyAuthkey("node1"))], Shells(machines)))
    etc = machines["node2"].etc
    while not list(etc.glob("authkey.corotui-new*")):
        machines["node2"].slow = 0.2  # delays the commit
        await asyncio.sleep(0.01)
        assert not task.done()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert [path.name for path in etc.iterdir()] == ["authkey"]


async def test_remedies_on_a_node_stop_at_the_first_failure_on_that_node(machines: Machines) -> None:
    todo = [
        remedy("node1", "echo a", "false", "echo never"),
        remedy("node1", "echo neither"),
        remedy("node2", "echo b"),
    ]
    results = await run_remedies(todo, Shells(machines))
    assert [(result.node, result.ok, result.skipped) for result in results] == [
        ("node1", False, False),
        ("node1", False, True),
        ("node2", True, False),
    ]
    assert isinstance(results[0].error, CommandError)
    assert machines["node1"].commands == ("echo a", "false")


async def test_rejected_reload_fails_despite_exit_code_zero(machines: Machines) -> None:
    reload = "echo 'Could not reload configuration. Error CS_ERR_TRY_AGAIN'"
    (result,) = await run_remedies([remedy("node1", reload)], Shells(machines))
    assert result.error is not None
    assert "CS_ERR_TRY_AGAIN" in result.error.what


@pytest.mark.parametrize("fails", [False, True])
async def test_risky_remedies_run_one_node_at_a_time(machines: Machines, *, fails: bool) -> None:
    """Such a remedy keeps quorum only while all other members stay up."""
    events: list[Event] = []
    command = "false" if fails else "true"
    todo = [replace(remedy(node, command), risk=Risk.NODE) for node in machines]
    results = await run_remedies([*todo[1:], remedy("node1", "true")], Shells(machines), events.append)
    assert [(result.node, result.ok, result.skipped) for result in results] == [
        ("node2", not fails, False),
        ("node3", not fails, fails),
        ("node1", True, False),
    ]
    states = [(event.node, event.state.value) for event in events if isinstance(event, StepChanged)]
    assert states == [
        ("node1", "running"),
        ("node1", "done"),
        ("node2", "running"),
        *([("node2", "failed")] if fails else [("node2", "done"), ("node3", "running"), ("node3", "done")]),
    ]


async def test_duplicate_command_runs_once_per_node(machines: Machines) -> None:
    todo = [remedy("node1", "echo update", "echo one"), remedy("node1", "echo update", "echo two")]
    await run_remedies(todo, Shells(machines))
    assert machines["node1"].commands == ("echo update", "echo one", "echo two")


async def test_failed_verification_reports_its_output_and_not_its_command(machines: Machines) -> None:
    verify = "test -e /etc/corosync/none || { echo no file; exit 1; }"
    results = await run_remedies([remedy("node1", "true", verify=verify)], Shells(machines))
    assert isinstance(results[0].error, WorkError)
    assert "no file" in results[0].error.what
    assert "test -e" not in results[0].error.what


@pytest.mark.parametrize("starts", [True, False])
async def test_quorum_verification_requires_running_daemon(machines: Machines, *, starts: bool) -> None:
    tool = machines["node1"].root / "bin" / "corosync-quorumtool"
    tool.write_text("#!/bin/sh\necho 'Quorate:          Yes'\n")
    tool.chmod(0o755)
    commands = ("systemctl start corosync",) if starts else ("true",)
    results = await run_remedies([remedy("node1", *commands, verify=WAIT_FOR_QUORUM)], Shells(machines))
    assert results[0].ok is starts


async def test_unreachable_node_fails_without_affecting_others(machines: Machines) -> None:
    shells = Shells({**machines, "node2": NodeUnreachableError("no route", node="node2", stage="connect")})
    events: list[Event] = []
    results = await run_remedies([remedy("node2", "true"), remedy("node3", "true")], shells, events.append)
    assert [(result.node, result.ok) for result in results] == [("node2", False), ("node3", True)]
    failed = [e for e in events if isinstance(e, StepChanged) and e.state is ProgressState.FAILED]
    assert [(event.node, event.detail) for event in failed] == [("node2", "no route")]


async def test_stop_request_skips_remaining_remedies(machines: Machines) -> None:
    stop = StopRequest()

    def request_stop(event: Event) -> None:
        stop.request()

    results = await run_remedies(
        [remedy("node1", "true"), remedy("node1", "true")], Shells(machines), request_stop, stop=stop
    )
    assert [result.skipped for result in results] == [False, True]


async def test_authkey_is_copied_from_another_node(machines: Machines) -> None:
    key = bytes(range(256))
    (machines["node1"].etc / "authkey").write_bytes(key)
    (machines["node2"].etc / "authkey").write_bytes(b"other" * 40)
    results = await run_remedies([remedy("node2", "echo restart", action=CopyAuthkey("node1"))], Shells(machines))
    assert results[0].ok
    assert (machines["node2"].etc / "authkey").read_bytes() == key
    assert (machines["node2"].etc / "authkey").stat().st_mode & 0o777 == 0o400
    assert [path.name for path in machines["node2"].etc.iterdir()] == ["authkey"]
    assert machines["node2"].commands[-1] == "echo restart"


@pytest.fixture
def with_keys(machines: Machines) -> Machines:
    """Machines with an authkey, which `corosync -t` requires."""
    for machine in machines.values():
        (machine.etc / "authkey").write_bytes(b"k")
    return machines


async def test_conf_rejected_by_corosync_is_not_copied(with_keys: Machines) -> None:
    machine = with_keys["node2"]
    (machine.etc / "corosync.conf").write_bytes(b"old\n")
    (machine.root / "refuse").touch()
    [result] = await run_remedies([remedy("node2", action=CopyConf(None))], Shells(with_keys), conf=b"new\n")
    assert "corosync -t" in str(result.error)
    assert "8" in str(result.error)  # the exit code
    assert "parser error" in str(result.error)
    assert {path.name: path.read_bytes() for path in machine.etc.iterdir()} == {
        "authkey": b"k",
        "corosync.conf": b"old\n",
    }


async def test_conf_is_copied_from_node_or_directory(with_keys: Machines) -> None:
    machines = with_keys
    (machines["node1"].etc / "corosync.conf").write_bytes(b"of node1\n")
    (machines["node2"].etc / "corosync.conf").write_bytes(b"old\n")
    todo = [remedy("node2", action=CopyConf("node1")), remedy("node3", action=CopyConf(None))]
    results = await run_remedies(todo, Shells(machines), conf=b"of the directory\n")
    assert all(result.ok for result in results)
    assert (machines["node2"].etc / "corosync.conf").read_bytes() == b"of node1\n"
    assert (machines["node2"].etc / "corosync.conf.corotui-previous").read_bytes() == b"old\n"
    assert (machines["node3"].etc / "corosync.conf").read_bytes() == b"of the directory\n"


KILL_HOLDER = (
    'for open in /proc/[0-9]*/fd/9; do [ "$(readlink "$open")" = /run/corotui/lock ] && '
    'kill -9 "$(echo "$open" | cut -d / -f 3)"; done; true'
)
"""Kills the process that holds the lock on the node."""


async def test_file_is_not_replaced_after_lock_is_lost(with_keys: Machines) -> None:
    machines = with_keys
    todo = [remedy("node1", KILL_HOLDER), *(remedy(node, action=CopyConf(None)) for node in ("node1", "node2"))]
    async with lock_nodes(Shells(machines), HOLDER) as lock:
        results = await run_remedies(todo, Shells(machines), conf=b"new\n", lock=lock)
    assert [(result.node, result.ok) for result in results] == [("node1", True), ("node1", False), ("node2", True)]
    assert "lock" in str(results[1].error)
    assert {path.name for path in machines["node1"].etc.iterdir()} == {"authkey"}
    assert {path.name for path in machines["node2"].etc.iterdir()} == {"authkey", "corosync.conf"}


async def test_no_remedy_command_runs_without_the_node_lock(machines: Machines) -> None:
    never_taken = ClusterLock(Shells(machines), HOLDER, lambda step: None)
    todo = [remedy("node1", "echo a"), remedy("node1", "echo b")]
    results = await run_remedies(todo, Shells(machines), lock=never_taken)
    assert "lock" in str(results[0].error)
    assert results[1].skipped
    assert machines["node1"].commands == ()


@pytest.mark.parametrize("action", [CopyAuthkey("node9"), CopyAuthkey("node1"), CopyConf(None), RollOut()])
async def test_remedy_action_that_cannot_be_performed_fails_without_changing_files(
    action: RemedyAction, machines: Machines
) -> None:
    results = await run_remedies([remedy("node2", action=action)], Shells(machines))
    assert results[0].error is not None
    assert machines["node2"].files() == {
        "etc/corosync": b"folder",
        "var/lib": b"folder",
        "var/lib/corosync": b"folder",
    }


__all__ = ["conf", "directory", "machines"]
