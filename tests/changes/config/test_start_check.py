"""A start counts only if the daemon answers, whatever the service manager has reported."""

from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cluster.commands import ServiceManager
from corotui.engine.nodes import service, started
from corotui.engine.nodes.node_plan import NodePlan, ServiceAction
from corotui.engine.nodes.started import StartResult
from corotui.errors import WorkError
from tests.support.rollout.machines import Machine

START = NodePlan("node1", "3.1.7", service_action=ServiceAction.START)
OLD_START = replace(START, version="1.4.2", service_manager=ServiceManager.SYSV)
RESTART = replace(START, service_action=ServiceAction.RESTART)


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    monkeypatch.setattr(started, "_FORK_LIMIT", 0.0)
    monkeypatch.setattr(started, "_PAUSE", 0.0)
    made = Machine("node1", tmp_path)
    (made.etc / "corosync.conf").touch()
    return made


async def failure(node: NodePlan, machine: Machine) -> StartResult:
    with pytest.raises(started.StartWithoutEffectError) as raised:
        await service.change_corosync(node, machine)
    return raised.value.result


def set_start_time(machine: Machine, process: str, ticks: int) -> None:
    folder = machine.root / "proc" / process
    folder.mkdir(exist_ok=True)
    (folder / "stat").write_text(f"7 (corosync) S{' 0' * 18} {ticks} 0\n")


async def test_systemctl_that_does_nothing_fails_the_start(machine: Machine) -> None:
    machine.install("systemctl", "")
    assert await failure(START, machine) is StartResult.NOT_RUNNING


async def test_init_script_that_started_nothing_is_run_again(machine: Machine) -> None:
    machine.install("service", '[ ! -e "$ROOT/tried" ] || exec systemctl "$2" "$1"; touch "$ROOT/tried"')
    await service.change_corosync(OLD_START, machine)
    assert machine.running


async def test_init_script_that_never_starts_anything_fails_the_start(machine: Machine) -> None:
    machine.install("service", "echo '[  OK  ]'")
    assert await failure(OLD_START, machine) is StartResult.NOT_RUNNING


async def test_restart_that_leaves_the_old_daemon_fails_except_in_a_rollback(machine: Machine) -> None:
    await service.change_corosync(START, machine)
    machine.install("systemctl", "")
    set_start_time(machine, "self", 500_000)
    set_start_time(machine, "7", 100_000)
    assert await failure(RESTART, machine) is StartResult.NOT_RESTARTED
    await service.change_corosync(replace(RESTART, is_rollback=True), machine)
    set_start_time(machine, "7", 499_999)
    await service.change_corosync(RESTART, machine)


async def test_daemon_must_answer_one_of_its_tools(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(started, "ANSWER_LIMIT", 0.0)
    machine.install("corosync-objctl", "exit 1")
    await service.change_corosync(START, machine)
    machine.install("corosync-cfgtool", "exit 1")
    assert await failure(START, machine) is StartResult.SILENT


async def test_start_waits_for_a_daemon_that_answers_late(machine: Machine) -> None:
    machine.install("corosync-objctl", "exit 1")
    machine.install("corosync-cfgtool", 'echo >>"$ROOT/asked"; [ "$(wc -l <"$ROOT/asked")" = 3 ]')
    await service.change_corosync(START, machine)
    assert (machine.root / "asked").read_text() == "\n" * 3


async def test_error_of_the_service_manager_is_quoted(machine: Machine) -> None:
    machine.install("systemctl", "echo 'Failed to connect to bus' >&2; exit 1")
    with pytest.raises(WorkError, match="Failed to connect to bus"):
        await service.change_corosync(START, machine)


async def test_pacemaker_that_never_appears_is_not_awaited_until_the_timeout(machine: Machine) -> None:
    machine.install("systemctl", "")
    machine.install("sleep", 'echo >>"$ROOT/slept"')
    with pytest.raises(service.PacemakerStartError):
        await service.start_pacemaker(START, machine)
    assert len((machine.root / "slept").read_text()) == 10


async def test_rollback_of_a_new_node_does_not_report_a_start(machine: Machine) -> None:
    result = await service.change_corosync(replace(RESTART, is_rollback=True), machine)
    assert result == "restarted corosync with its previous configuration"
