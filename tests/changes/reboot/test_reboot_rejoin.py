"""The recovery of a reboot or a failover test starts a node under the same rules as `start`."""

from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from corotui.changes.failover_test.model import CaseChoice, CasePlan, CaseResult, FailoverCase
from corotui.changes.failover_test.record import FailoverRecord
from corotui.changes.failover_test.recovery import plan_test_recovery
from corotui.changes.reboot.record import NodeProgress
from corotui.changes.reboot.recovery import plan_reboot_recovery
from corotui.engine.approve.approval import required_flags
from corotui.engine.approve.recovery_plan import RecoveryPlan
from corotui.engine.cycle import returning
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.kind import Interrupted
from corotui.engine.nodes import service
from corotui.engine.nodes.snapshot import NodeSnapshot
from corotui.engine.predict.assumptions import Assumptions
from corotui.engine.predict.prediction import Prediction, Predictor
from corotui.engine.predict.situation import Situation
from corotui.errors import WorkError
from corotui.resets.model import NodeStack, Stack, StackQuery
from corotui.stack.pacemaker.resource import Resource
from tests.support import stacks
from tests.support.fake_shell import FakeShell, Reply
from tests.support.rollout.plan_builder import CONF, NAMES, inputs_of
from tests.support.rollout.reboot_runs import EXPECTED, cycle_context, reboot_run, record_of

CYCLES = tuple(NodeCycle(name, True, name) for name in NAMES)
STOPPED = NodeStack(cib=stacks.POWER)
each_recovery = pytest.mark.parametrize("kind", ["reboot", "undo", "failover-test"])


@pytest.fixture(autouse=True)
def no_scheduler(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Predictor, "predict", AsyncMock(return_value=Prediction()))


async def recovery(kind: str, snapshots: dict[str, NodeSnapshot], unreachable: str = "") -> RecoveryPlan:
    """Plan the recovery of a change that has taken node1 down."""
    ring = stacks.ring_of(snapshots)
    reached = {name: snapshot for name, snapshot in snapshots.items() if name != unreachable}
    situation = Situation(inputs_of(CONF, reached, ring=ring), ring)
    shells = cycle_context().access.shells
    if kind == "failover-test":
        result = CaseResult(CasePlan(CaseChoice(FailoverCase.FENCE), ("node1",), "node1"), 0, "", ())
        record = FailoverRecord("db", "", 0, CYCLES, EXPECTED, (), results=(result,), is_open=True)
        return await plan_test_recovery(Interrupted(1, "Test", record), situation, shells, undo=False)
    reboot = Interrupted(1, "Reboot", record_of(CYCLES[0], NodeProgress("node1", is_drained=True, is_stopped=True)))
    return await plan_reboot_recovery(reboot, situation, shells, EXPECTED, undo=kind == "undo")


@each_recovery
async def test_recovery_that_gets_a_peer_fenced_needs_the_flag_of_start(kind: str) -> None:
    snapshots = stacks.cluster(stopped=("node1", "node3"), unclean=("node3",), cib=stacks.POWER)
    plan = await recovery(kind, snapshots, "node3")
    assert plan.impact.resets == stacks.service(snapshots, "start", "node1").impact.resets
    assert required_flags(plan) == ("--allow-reset",)


@each_recovery
@pytest.mark.parametrize("unreachable", ["", "node1"])
async def test_recovery_needs_a_flag_only_if_pacemaker_cannot_be_read(kind: str, unreachable: str) -> None:
    snapshots = stacks.cluster(stopped=("node1",), cib=stacks.POWER)
    assert required_flags(await recovery(kind, snapshots, unreachable)) == ()
    snapshots = stacks.cluster(stopped=("node1",), cib=stacks.POWER, unreadable=(StackQuery.CIB,))
    assert required_flags(await recovery(kind, snapshots, unreachable)) == ("--allow-finding fencing-unknown",)


async def test_return_of_an_unreachable_node_can_get_a_peer_fenced() -> None:
    snapshots = stacks.cluster(stopped=("node1", "node3"), unclean=("node3",), cib=stacks.POWER)
    assert [reset.node for reset in (await recovery("undo", snapshots, "node1")).impact.resets] == ["node3"]


@pytest.mark.parametrize(
    ("nodes", "resets", "starts"),
    [
        ({"node1": STOPPED, "node2": STOPPED}, (), False),
        ({"node1": NodeStack(unreadable=(StackQuery.CIB,))}, (), False),
        ({}, (), False),
        ({"node1": STOPPED, "node2": STOPPED}, ("node3",), True),
        ({"node1": STOPPED, "node2": replace(STOPPED, runs_pacemaker=True)}, (), True),
        ({"node1": NodeStack(cib=replace(stacks.POWER, devices=()))}, (), True),
    ],
    ids=["would-fence", "unreadable", "no-answer", "approved", "runs-elsewhere", "no-device"],
)
async def test_pacemaker_is_not_started_if_it_would_fence_an_unannounced_node(
    nodes: dict[str, NodeStack], resets: tuple[str, ...], starts: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service, "start_pacemaker", AsyncMock())
    monkeypatch.setattr(returning, "fetch_stack", AsyncMock(return_value=Stack(nodes)))
    monkeypatch.setattr(returning, "_PEER_LIMIT", 0)
    run = reboot_run(CYCLES[0], assumed=Assumptions(resets=frozenset(resets)))
    run.query_ring = AsyncMock(return_value=stacks.ring_of(stacks.cluster(stopped=("node3",))))
    node = returning.ReturningNode(run, CYCLES[0])
    if starts:
        await node.start_pacemaker()
    else:
        with pytest.raises(WorkError):
            await node.start_pacemaker()
    assert service.start_pacemaker.called is starts


@pytest.mark.parametrize(
    ("kind", "hosts", "flags"),
    [("reboot", (), ("--allow-finding degraded",)), ("reboot", ("node2",), ()), ("undo", (), ())],
)
async def test_recovery_needs_a_flag_to_keep_a_node_out_while_a_service_is_down(
    kind: str, hosts: tuple[str, ...], flags: tuple[str, ...]
) -> None:
    snapshots = stacks.cluster(stopped=("node1",), cib=stacks.POWER, resources=(Resource("db", "ocf:x:y", hosts),))
    assert required_flags(await recovery(kind, snapshots)) == flags


async def test_failed_start_names_a_library_that_the_log_lacks(monkeypatch: pytest.MonkeyPatch) -> None:
    error = b"corosync: error while loading shared libraries: libknet.so.1: cannot open shared object file"
    monkeypatch.setattr(service, "recent_log", AsyncMock(return_value=()))
    shell = FakeShell(lambda _: Reply(exit_code=127, stderr=error))
    run = Mock(shell=lambda _: shell, wait=lambda _what, _limit, work: work)
    with pytest.raises(WorkError, match="libknet"):
        await returning.ReturningNode(run, CYCLES[0]).start_corosync()
