"""Parsing a node's Pacemaker state, and the order in which Pacemaker and corosync stop and start."""

import pytest

from corotui.cluster.commands import ServiceManager
from corotui.engine.nodes import service
from corotui.engine.nodes.node_plan import NodePlan, ServiceAction
from corotui.engine.nodes.service import PacemakerState, parse_pacemaker, start_pacemaker
from corotui.engine.predict.impact import ResourceEffect
from corotui.engine.predict.resource_impacts import resource_impacts
from corotui.engine.requests import StartOrder
from corotui.errors import WorkError
from corotui.resets.query import parse_stack
from corotui.ssh.remote_script import OutputSection
from tests.support.fake_shell import FakeShell, Handler, Reply, Request
from tests.support.rollout.fixtures import Machines
from tests.support.rollout.plan_builder import NAMES

STATUS = """<pacemaker-result api-version="2.25"><summary><current_dc present="true"/></summary><nodes/><resources>
  <resource id="db" resource_agent="systemd:db" role="Started" managed="true"><node name="node1" id="1"/></resource>
  <group id="web"><resource id="vip" resource_agent="ocf:heartbeat:IPaddr2" role="Started" managed="true">
    <node name="node1" id="1"/></resource></group>
  <resource id="old" resource_agent="ocf:pacemaker:Dummy" role="Stopped" managed="true"/>
  <resource id="fence" resource_agent="stonith:ipmi" role="Started" managed="true"><node name="node1"/></resource>
  <resource id="other" resource_agent="systemd:x" role="Started" managed="true"><node name="node2"/></resource>
</resources><node_history>
  <node name="node1"><resource_history id="db"><operation_history task="start" exec-time="2400ms"/>
    <operation_history task="monitor" exec-time="90000ms"/></resource_history></node>
  <node name="node2"><resource_history id="db">
    <operation_history task="stop" exec-time="1100ms"/></resource_history></node>
</node_history></pacemaker-result>"""


def sections(processes: str = "pacemakerd 9", name: str = "node1", status: str = STATUS) -> dict[str, OutputSection]:
    texts = {"processes": processes, "pacemaker-name": name, "pacemaker-status": status}
    return {name: OutputSection(text, 0) for name, text in texts.items()}


def state_of(output: dict[str, OutputSection]) -> PacemakerState:
    return parse_pacemaker(output, parse_stack(output))


def test_local_resources_are_parsed_with_their_impact() -> None:
    state = state_of(sections())
    assert state == PacemakerState(running=True, resources=("db", "vip"), seconds=3.5)
    (impact,) = resource_impacts({"node1": state}, ["node1"], StartOrder.ROLLING)
    assert (impact.resources, impact.effect, impact.downtime) == (("db", "vip"), ResourceEffect.MOVED, 3.5)
    kept = state_of(sections(status=STATUS.replace('managed="true"', 'managed="false"')))
    (impact,) = resource_impacts({"node1": kept}, ["node1"], StartOrder.TOGETHER)
    assert impact.effect is ResourceEffect.UNMANAGED


@pytest.mark.parametrize(
    ("third_runs", "stopped", "order", "effect"),
    [
        (False, NAMES[:2], StartOrder.TOGETHER, ResourceEffect.STOPPED),
        (True, NAMES, StartOrder.TOGETHER, ResourceEffect.STOPPED),
        (False, NAMES[:1], StartOrder.TOGETHER, ResourceEffect.MOVED),
        (False, NAMES[:2], StartOrder.ROLLING, ResourceEffect.MOVED),
    ],
)
def test_resources_stop_only_if_all_nodes_stop_together(
    third_runs: bool, stopped: tuple[str, ...], order: StartOrder, effect: ResourceEffect
) -> None:
    states = dict.fromkeys(NAMES[:2], PacemakerState(running=True, resources=("db",)))
    impacts = resource_impacts(states | {"node3": PacemakerState(running=third_runs)}, stopped, order)
    assert [(impact.node, impact.effect) for impact in impacts] == [(node, effect) for node in stopped[:2]]


def test_node_without_pacemaker_has_default_state() -> None:
    assert state_of({}) == state_of(sections("", "", "")) == PacemakerState()


@pytest.mark.parametrize(
    ("action", "order"),
    [
        (ServiceAction.RESTART, ["stop pacemaker", "corosync restart", "start pacemaker"]),
        (ServiceAction.START, ["corosync start", "start pacemaker"]),
        (ServiceAction.STOP, ["stop pacemaker", "corosync stop"]),
    ],
)
async def test_pacemaker_stops_before_corosync_and_starts_after_it(action: ServiceAction, order: list[str]) -> None:
    done: list[str] = []
    node = NodePlan(
        "node1",
        "3.1.7",
        service_action=action,
        service_manager=ServiceManager.SYSTEMD,
        was_running=True,
        pacemaker=True,
    )
    await service.change(node, FakeShell(recorder(done), "node1"))
    assert done == order


@pytest.mark.parametrize(
    ("status_line", "has_rejoined"),
    [
        ("  * Node own: online:", True),
        ("  * Node own: standby:", True),
        ("Node own (1): standby (with active resources)", True),
        ("  * Node own: maintenance, feature set 3.16.2:", True),
        ("  * Node own: pending:", False),
        ("  * Node own: UNCLEAN (online):", False),
        ("  * Node own: OFFLINE (standby):", False),
        ("  * Node other: online:", False),
    ],
)
async def test_start_pacemaker_accepts_online_standby_or_maintenance(
    machines: Machines, monkeypatch: pytest.MonkeyPatch, status_line: str, has_rejoined: bool
) -> None:
    """An operator may have put the node in standby to move its resources."""
    monkeypatch.setattr(service, "START_LIMIT", 1.0)
    machines["node1"].install("crm_mon", f"echo '{status_line}'\n")
    if has_rejoined:
        await start_pacemaker(NodePlan("node1"), machines["node1"])
    else:
        with pytest.raises(WorkError, match="join"):
            await start_pacemaker(NodePlan("node1"), machines["node1"])


async def test_failing_crm_mon_is_not_a_node_that_did_not_join(
    machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service, "START_LIMIT", 1.0)
    machines["node1"].install("crm_mon", "exit 1\n")
    with pytest.raises(WorkError, match="crm_mon"):
        await start_pacemaker(NodePlan("node1"), machines["node1"])


async def test_corosync_is_not_stopped_if_pacemaker_fails_to_stop() -> None:
    done: list[str] = []
    node = NodePlan("node1", "3.1.7", service_action=ServiceAction.STOP, pacemaker=True)
    with pytest.raises(WorkError, match="Pacemaker"):
        await service.change(node, FakeShell(recorder(done, pacemaker_stays=True), "node1"))
    assert done == ["stop pacemaker"]


def recorder(done: list[str], *, pacemaker_stays: bool = False) -> Handler:
    async def handle(request: Request) -> Reply:
        script = (request.stdin or b"").decode()
        for verb in ("stop", "start"):
            if f"systemctl {verb} pacemaker" in script:
                done.append(f"{verb} pacemaker")
                return Reply(exit_code=1 if pacemaker_stays else 0)
            if request.command.rstrip("'").endswith(f"systemctl {verb} corosync"):
                done.append(f"corosync {verb}")
                return Reply()
        if request.command == "systemctl restart corosync":
            done.append("corosync restart")
        return Reply()

    return handle
