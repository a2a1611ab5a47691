"""Changes on Proxmox VE during which pmxcfs dies or hangs."""

from dataclasses import replace
from functools import partial

import pytest

from corotui.changes.config.execute.rollback import ALL_RESTORED
from corotui.changes.config.model import Plan
from corotui.changes.config.plan.services import plan_service_change
from corotui.changes.config.proxmox.conf_lock import LOCK
from corotui.changes.config.proxmox.faults import describe_fault
from corotui.changes.config.proxmox.steps import ProxmoxSteps
from corotui.cluster.events import ProgressState
from corotui.engine.approve.refusal import Override
from corotui.engine.requests import ServiceRequest, StartOrder
from corotui.engine.status import RolloutStatus
from corotui.errors import WorkError
from corotui.ssh.fanout import Shells
from corotui.ssh.file_scripts import sha256_of
from corotui.stack.facts.pmxcfs import PmxcfsState
from tests.support.rollout.fake_pmxcfs import FakePmxcfs
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.plan_builder import CLUSTER, CONF, FACTS, NAMES, RELOADED, ring_conf
from tests.support.rollout.running_versions import RunningVersions
from tests.support.rollout.voting_ring import commands

pytestmark = pytest.mark.slow

STOPPED = describe_fault(PmxcfsState.STOPPED)
FROZEN = describe_fault(PmxcfsState.FROZEN)


@pytest.fixture
def versions(running: Machines) -> RunningVersions:
    return RunningVersions(running)


async def reload_plan(machines: Machines) -> Plan:
    steps = ProxmoxSteps(NAMES, (sha256_of(CONF),), config_version=2)
    return await machines.plan(RELOADED, publisher="node1", proxmox=steps)


async def restart_plan(machines: Machines, order: StartOrder) -> Plan:
    plan = await plan_service_change(Shells(machines), CLUSTER, CONF, FACTS, ServiceRequest("restart", (), order))
    return replace(plan, proxmox=ProxmoxSteps(NAMES))


async def test_rollback_with_hung_pmxcfs_reloads_all_daemons_and_stays_open(
    running: Machines, pmxcfs: FakePmxcfs, versions: RunningVersions
) -> None:
    with pytest.raises(WorkError) as caught:
        await running.apply(await reload_plan(running), at(partial(pmxcfs.freeze, "node3"), "commit"))
    assert (caught.value.node, caught.value.what) == ("node3", FROZEN)
    assert FROZEN in caught.value.changed
    assert running.interrupted
    assert versions.all() == {3}
    pmxcfs.start("node3")
    assert (await running.recover()).status is RolloutStatus.UNDONE
    assert running.confs == {pmxcfs.conf} == {ring_conf(version=3)}
    assert not running.interrupted


@pytest.mark.usefixtures("versions")
async def test_lock_of_dead_pmxcfs_is_released_through_another_node(running: Machines, pmxcfs: FakePmxcfs) -> None:
    pmxcfs.kill_when_locked("node1")
    with pytest.raises(WorkError) as caught:
        await running.apply(await reload_plan(running))
    assert (caught.value.node, caught.value.what) == ("node1", STOPPED)
    assert ALL_RESTORED not in caught.value.changed
    assert not pmxcfs.lock.exists()


@pytest.mark.usefixtures("versions")
async def test_lock_that_no_node_can_release_is_reported_and_left_to_recover(
    running: Machines, pmxcfs: FakePmxcfs
) -> None:
    plan = await reload_plan(running)
    pmxcfs.kill_when_locked("node1")
    pmxcfs.kill("node2")
    pmxcfs.kill("node3")
    with pytest.raises(WorkError) as caught:
        await running.apply(plan)
    assert pmxcfs.lock.exists()
    assert LOCK in caught.value.changed
    for name in NAMES:
        pmxcfs.start(name)
    assert (await running.recover()).status is RolloutStatus.UNDONE
    assert not pmxcfs.lock.exists()


@pytest.mark.usefixtures("versions")
async def test_change_is_unfinished_if_pmxcfs_dies_after_the_commit(running: Machines, pmxcfs: FakePmxcfs) -> None:
    outcome = await running.apply(await reload_plan(running), at(partial(pmxcfs.kill, "node1"), "start"))
    assert (outcome.status, outcome.problems) == (RolloutStatus.FAILED, {"node1": STOPPED})
    pmxcfs.start("node1")
    assert (await running.recover()).status is RolloutStatus.DONE
    assert running.confs == {pmxcfs.conf} == {RELOADED}


@pytest.mark.parametrize(("fail", "node", "fault"), [("kill", "node1", STOPPED), ("freeze", "node3", FROZEN)])
async def test_rolling_restart_takes_no_further_node_down_after_pmxcfs_fails(
    fail: str, node: str, fault: str, running: Machines, pmxcfs: FakePmxcfs
) -> None:
    plan = await restart_plan(running, StartOrder.ROLLING)
    report = at(partial(getattr(pmxcfs, fail), node), "start", state=ProgressState.RUNNING, node="node1")
    outcome = await running.apply(plan, report)
    assert (outcome.status, outcome.problems) == (RolloutStatus.FAILED, {node: fault})
    assert [len(commands(machine)) for machine in running.values()] == [1, 0, 0]
    pmxcfs.start(node)
    assert (await running.recover()).status is RolloutStatus.DONE
    assert [len(commands(machine)) for machine in running.values()] == [1, 1, 1]


async def test_restart_of_all_nodes_does_not_begin_after_pmxcfs_fails(running: Machines, pmxcfs: FakePmxcfs) -> None:
    plan = await restart_plan(running, StartOrder.TOGETHER)
    pmxcfs.freeze("node2")
    pmxcfs.block_writes("node1")
    outcome = await running.apply(plan, allow={Override.QUORUM})
    assert outcome.status is RolloutStatus.FAILED
    assert list(outcome.problems.items()) == [("node2", FROZEN), ("node1", describe_fault(PmxcfsState.BLOCKED))]
    assert not any(map(commands, running.values()))
