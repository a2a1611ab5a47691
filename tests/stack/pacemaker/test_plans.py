"""Plans that depend on Pacemaker's maintenance mode and fence devices, on fake machines."""

import re
from collections.abc import Callable
from pathlib import Path

import pytest

from corotui.changes.config.execute import maintenance
from corotui.changes.config.members import MemberRecord, MemberRequest, MemberState
from corotui.changes.config.model import Plan
from corotui.changes.config.node_secrets import CIB_DIRECTORY
from corotui.changes.config.plan.planner import plan_rollout
from corotui.changes.config.plan.services import plan_service_change
from corotui.cluster.model import Cluster, Node
from corotui.engine.approve.approval import required_flags
from corotui.engine.nodes.new_nodes import ManualStepKind
from corotui.engine.predict.impact import ResourceEffect
from corotui.engine.requests import ServiceRequest
from corotui.errors import WorkError
from corotui.ssh.fanout import Shells
from tests.support.cibs import cib, device
from tests.support.rollout.fixtures import Machines, conf, directory, formed, machines
from tests.support.rollout.idle_pacemaker import start_idle_pacemaker
from tests.support.rollout.plan_builder import CLUSTER, CONF, FACTS, NAMES, ring_conf
from tests.support.rollout.stack_machines import StackMachine
from tests.support.rollout.voting_ring import running

__all__ = ["conf", "directory", "formed", "machines", "running"]


@pytest.fixture
async def set_maintenance(running: Machines, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable:
    """The switch for the maintenance mode of a Pacemaker that runs db on node1."""
    return (await start_idle_pacemaker(running, tmp_path, monkeypatch)).touch


async def service_plan(running: Machines, action: str) -> Plan:
    return await plan_service_change(Shells(running), CLUSTER, CONF, FACTS, ServiceRequest(action, ("node1",)))


def effects(plan: Plan) -> list[tuple[str, ResourceEffect]]:
    return [(impact.node, impact.effect) for impact in plan.impact.resources if "db" in impact.resources]


async def test_removal_in_maintenance_mode_needs_the_flag(running: Machines, set_maintenance: Callable) -> None:
    set_maintenance()
    target = re.sub(rb"\s*node \{[^}]*node1[^}]*\}", b"", ring_conf(version=2))
    request = MemberRequest(former=(MemberRecord(Node("node1", "node1"), 1, MemberState.MEMBER, 1.0),))
    known = {name: FACTS[name] for name in NAMES[1:]}
    plan = await plan_rollout(Shells(running), CLUSTER.with_replaced("node1"), target, known, members=request)
    assert plan.impact.removed == ("node1",)
    assert effects(plan) == [("node1", ResourceEffect.LEFT_RUNNING)]
    assert "--allow-pacemaker" in required_flags(plan)


@pytest.mark.parametrize(
    ("action", "effect", "flags"),
    [("stop", ResourceEffect.LEFT_RUNNING, ("--allow-pacemaker",)), ("restart", ResourceEffect.UNMANAGED, ())],
)
async def test_unmanaged_resources_need_the_flag_unless_the_node_rejoins(
    running: Machines, set_maintenance: Callable, action: str, effect: ResourceEffect, flags: tuple[str, ...]
) -> None:
    set_maintenance()
    plan = await service_plan(running, action)
    assert (effects(plan), required_flags(plan)) == ([("node1", effect)], flags)


@pytest.mark.usefixtures("set_maintenance")
async def test_nothing_restarts_if_maintenance_mode_does_not_take_effect(
    running: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(maintenance, "_SETTLE_LIMIT", 0.0)
    plan = await service_plan(running, "restart")
    assert plan.kept_resources == ("db",)
    for machine in running.values():
        machine.install("crm_attribute", "true")
    with pytest.raises(WorkError):
        await running.apply(plan)
    assert not running.interrupted
    assert not [line for line in running["node1"].log.splitlines() if "stop" in line or "restart" in line]


async def test_advice_to_edit_an_unfencing_device_has_an_added_warning(machines: Machines, tmp_path: Path) -> None:
    machines.update({name: StackMachine(name, tmp_path / "stack" / name) for name in NAMES})
    peers = [machines["node1"], machines["node2"]]
    hosts = {"pcmk_host_list": "node1 node2"}
    devices = device("dev1", parameters=hosts) + device("dev2", "fence_scsi", hosts, provides="unfencing")
    for peer in peers:
        peer.create("/etc/corosync/corosync.conf", ring_conf(2).decode(), 0o644)
        peer.create("/etc/corosync/authkey", "k" * 256, 0o400)
        peer.create(f"{CIB_DIRECTORY}/cib.xml", cib("", nodes=2, devices=devices), 0o644)
        (await peer.run("systemctl start corosync && systemctl start pacemaker")).expect()
    cluster = Cluster("db", tuple(Node(name, name) for name in NAMES))
    plan = await plan_rollout(Shells(machines), cluster, ring_conf(3, version=2), FACTS)
    plain, unfencing, standby = (
        step for step in plan.additions.manual_steps if step.kind is ManualStepKind.FENCE_DEVICE
    )
    assert "corotui unstandby node3" in standby.what
    assert unfencing.what.partition(plain.what.replace("dev1", "dev2"))[2]
