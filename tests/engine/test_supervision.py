"""A change takes no further node down after a deviation, and brings back the node that is down."""

import shutil
from collections.abc import Callable
from dataclasses import replace

import pytest

from corotui.changes.config.execute.recovery import plan_recovery
from corotui.changes.config.model import Plan
from corotui.changes.config.plan.planner import plan_rollout
from corotui.changes.config.plan.services import plan_service_change
from corotui.cli import exit_codes
from corotui.cli.outcome import exit_code
from corotui.cluster.events import ProgressState
from corotui.engine.approve.approval import all_overrides
from corotui.engine.observe.deviations import Deviation, DeviationKind
from corotui.engine.record.journal import STAGE, START
from corotui.engine.requests import ServiceRequest
from corotui.engine.status import RolloutStatus
from corotui.ssh.fanout import Shells
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.machines import Machine
from tests.support.rollout.plan_builder import CLUSTER, CONF, FACTS, NAMES, ring_conf
from tests.support.rollout.voting_ring import commands

RESTART = ["restart corosync"]


async def plan_of(running: Machines, command: str, nodes: tuple[str, ...] = NAMES) -> Plan:
    return await plan_service_change(Shells(running), CLUSTER, CONF, FACTS, ServiceRequest(command, nodes))


def crash(machine: Machine) -> None:
    (machine.root / "running").unlink(missing_ok=True)
    shutil.rmtree(machine.root / "proc", ignore_errors=True)


def disconnect(machine: Machine) -> None:
    machine.lost = True


@pytest.mark.parametrize(
    ("disturb", "kind"), [(crash, DeviationKind.NODE_LOST), (disconnect, DeviationKind.NODE_UNREACHABLE)]
)
@pytest.mark.parametrize("victim", ["node1", "node3"])
async def test_rolling_restart_halts_and_recover_continues(
    running: Machines, disturb: Callable[[Machine], None], kind: DeviationKind, victim: str
) -> None:
    report = at(lambda: disturb(running[victim]), START, node="node1", state=ProgressState.DONE)
    outcome = await running.apply(await plan_of(running, "restart"), report)
    assert (outcome.status, exit_code(outcome)) == (RolloutStatus.FAILED, exit_codes.FAILED)
    assert outcome.deviations == (Deviation(kind, nodes=(victim,)),)
    assert [commands(machine) for machine in running.values()] == [RESTART, [], []]
    assert running.interrupted

    running[victim].lost = False
    [sentence] = (await plan_recovery(Shells(running), running.directory)).summary
    assert "commit" not in sentence
    assert (await running.recover()).status is RolloutStatus.DONE
    assert [commands(running[name]) for name in NAMES[1:]] == [RESTART, RESTART]
    assert running[victim].running


async def test_deviation_before_the_commit_changes_no_node(running: Machines) -> None:
    before = running.files()
    report = at(lambda: crash(running["node3"]), STAGE, node=None, state=ProgressState.DONE)
    plan = await plan_rollout(Shells(running), CLUSTER, ring_conf(version=2, extra="    token: 5000\n"), FACTS)
    outcome = await running.apply(plan, report, allow=all_overrides(plan).checks)
    assert (outcome.status, exit_code(outcome)) == (RolloutStatus.UNDONE, exit_codes.FAILED)
    assert outcome.deviations == (Deviation(DeviationKind.NODE_LOST, nodes=("node3",)),)
    assert running.files() == before
    assert not running.interrupted


async def test_stopped_node_is_brought_back_if_another_node_fails(running: Machines) -> None:
    report = at(lambda: crash(running["node3"]), START, node="node1", state=ProgressState.DONE)
    plan = await plan_of(running, "stop", ("node1",))
    outcome = await running.apply(replace(plan, ring_limit=3.0), report)  # node3 never returns
    assert (outcome.status, outcome.is_applied) == (RolloutStatus.FAILED, False)
    assert commands(running["node1"]) == ["stop corosync", "start corosync"]
    assert (await plan_recovery(Shells(running), running.directory)).impact.stopped == ("node1",)
