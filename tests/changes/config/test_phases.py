"""Several nodes stop and start in phases: Pacemaker, DLM and corosync each on all nodes before the next."""

from dataclasses import replace
from pathlib import Path

import pytest

from corotui.changes.config.model import Plan
from corotui.changes.config.plan.services import plan_service_change
from corotui.engine.approve.refusal import Override
from corotui.engine.nodes import service
from corotui.engine.requests import PlanOptions, ServiceRequest, StartOrder
from corotui.engine.status import RolloutStatus
from corotui.resets.consequences import Reset, ResetReason
from corotui.ssh.fanout import Shells
from tests.support.rollout.fixtures import Machines
from tests.support.rollout.idle_pacemaker import start_idle_pacemaker
from tests.support.rollout.plan_builder import CLUSTER, CONF, FACTS

ALLOWED = (Override.QUORUM, Override.PACEMAKER, Override.RESET)


@pytest.fixture
async def plan(running: Machines, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Plan:
    """A simultaneous restart of all nodes without maintenance mode."""
    await start_idle_pacemaker(running, tmp_path, monkeypatch)
    request = ServiceRequest("restart", order=StartOrder.TOGETHER)
    return await plan_service_change(Shells(running), CLUSTER, CONF, FACTS, request, PlanOptions(move_resources=True))


async def test_each_phase_completes_on_all_nodes_before_the_next(running: Machines, plan: Plan, tmp_path: Path) -> None:
    log = tmp_path / "shared.log"
    for machine in running.values():
        (machine.root / "systemctl.log").unlink()
        (machine.root / "systemctl.log").symlink_to(log)
    running["node3"].slow = 0.2
    assert (await running.apply(plan, allow=ALLOWED)).status is RolloutStatus.DONE
    phases = ["stop pacemaker", "restart corosync", "start pacemaker"]
    assert [line for line in log.read_text().splitlines() if line in phases] == [
        phase for phase in phases for _ in running
    ]


async def test_pacemaker_is_not_started_if_it_would_fence_a_node_that_failed(running: Machines, plan: Plan) -> None:
    running["node3"].write("no-start")
    outcome = await running.apply(plan, allow=ALLOWED)
    assert outcome.status is RolloutStatus.FAILED
    assert outcome.problems.keys() == running.keys()
    assert not any(machine.runs_pacemaker for machine in running.values())


@pytest.mark.parametrize("is_announced", [False, True])
async def test_remaining_lockspace_prevents_every_corosync_stop_unless_its_reset_was_announced(
    running: Machines, plan: Plan, monkeypatch: pytest.MonkeyPatch, is_announced: bool
) -> None:
    monkeypatch.setattr(service, "LOCKSPACE_LIMIT", 0)
    (running["node2"].root / "sys/kernel/dlm/data").mkdir(parents=True)
    resets = (Reset("node2", ResetReason.DLM_LOCKSPACE),) if is_announced else ()
    nodes = tuple(replace(node, uses_dlm=True) for node in plan.nodes)
    outcome = await running.apply(replace(plan, nodes=nodes, impact=replace(plan.impact, resets=resets)), allow=ALLOWED)
    assert list(outcome.problems) == ([] if is_announced else ["node2"])
    assert {"restart corosync" in machine.log for machine in running.values()} == {is_announced}
    assert all(machine.runs_pacemaker for machine in running.values())
