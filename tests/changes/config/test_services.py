"""Start, stop, restart and key rotation, which do not change corosync.conf."""

import re
import shutil
from dataclasses import replace
from unittest.mock import AsyncMock, patch

import pytest

from corotui.changes.config.model import Plan
from corotui.changes.config.plan.key_rotation import plan_key_rotation
from corotui.changes.config.plan.services import make_service_plan, plan_service_change
from corotui.cluster.commands import ServiceCommand
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.summary import summarize
from corotui.directory.directory import Directory
from corotui.engine.approve.refusal import Override
from corotui.engine.nodes.node_plan import KeyAction
from corotui.engine.outcome import Outcome
from corotui.engine.predict.situation import take_situation
from corotui.engine.requests import ServiceRequest, StartOrder
from corotui.engine.status import RolloutStatus
from corotui.errors import NodeUnreachableError, RefusedError, UsageError, WorkError
from corotui.monitor import query as ring_query
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.model import Ring
from corotui.ssh.fanout import Shells
from corotui.stack.facts.gather import PROXMOX
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.machines import ring_of
from tests.support.rollout.plan_builder import CLUSTER, CONF, FACTS, NAMES, actions, facts, quorum
from tests.support.rollout.voting_ring import KilledError, commands, kill

pytestmark = pytest.mark.slow


async def plan(machines: Machines, verb: ServiceCommand, *nodes: str, order: StartOrder | None = None) -> Plan:
    return await plan_service_change(Shells(machines), CLUSTER, CONF, FACTS, ServiceRequest(verb, nodes, order))


async def run_command(machines: Machines, verb: ServiceCommand, *nodes: str) -> Outcome:
    return await machines.apply(await plan(machines, verb, *nodes))


async def test_restart_of_three_nodes_is_rolling(running: Machines) -> None:
    result = await plan(running, "restart")
    assert result.order is StartOrder.ROLLING
    assert result.keeps_quorum
    assert (result.impact.restarted, quorum(result)) == (NAMES, ("kept", 2, 3))
    assert not result.refusals
    outcome = await running.apply(result)
    assert outcome.status is RolloutStatus.DONE, outcome
    assert [commands(machine) for machine in running.values()] == [["restart corosync"]] * 3


async def test_no_plan_is_made_from_what_an_unprivileged_user_sees(running: Machines) -> None:
    facts = {**FACTS, "node2": replace(FACTS["node2"], root=False, uid=1000, user="admin")}
    with pytest.raises(WorkError) as caught:
        await plan_service_change(Shells(running), CLUSTER, CONF, facts, ServiceRequest("stop", ("node1",)))
    assert caught.value.node == "node2"


async def test_restart_changes_no_file_and_adds_no_generation(running: Machines, directory: Directory) -> None:
    before = running.files()
    kept = sorted(path.name for path in directory.generations_dir.iterdir())
    await run_command(running, "restart", "node2")
    assert running.files() == before
    assert sorted(path.name for path in directory.generations_dir.iterdir()) == kept


async def test_only_the_named_node_is_stopped_and_started(running: Machines) -> None:
    result = await plan(running, "stop", "node3")
    assert (result.impact.stopped, quorum(result)) == (("node3",), ("kept", 2, 3))
    outcome = await running.apply(result)
    assert all(value in outcome.what for value in ("2 nodes", "quorate"))
    assert [machine.running for machine in running.values()] == [True, True, False]
    again = await plan(running, "start")
    assert again.service_change is not None
    assert again.service_change.nodes == ("node3",)
    assert (await running.apply(again)).status is RolloutStatus.DONE
    assert [commands(machine) for machine in running.values()] == [[], [], ["stop corosync", "start corosync"]]


async def test_start_is_refused_if_authkey_differs(running: Machines) -> None:
    """The key changes while the node is down for maintenance."""
    await run_command(running, "stop", "node3")
    key = running["node3"].etc / "authkey"
    key.chmod(0o600)
    key.write_bytes(b"k" * 256)
    result = await plan(running, "start")
    assert [(refusal.code, refusal.node) for refusal in result.refusals] == [("keys-differ", "node3")]


async def test_start_waits_until_votes_are_counted(running: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    await run_command(running, "stop", "node3")
    result = await plan(running, "start")
    query = ring_query.query_ring
    forming = [2, 2]

    async def query_ring(shells: Shells, expected: ExpectedRing, **options) -> Ring:
        current = await query(shells, expected, **options)
        return replace(current, healthy=False) if len(current.members) == 3 and forming and forming.pop() else current

    monkeypatch.setattr(ring_query, "query_ring", query_ring)
    outcome = await running.apply(result)
    assert outcome.status is RolloutStatus.DONE
    assert outcome.healthy


async def test_rolling_restart_is_refused_if_conf_has_incompatible_edit_that_is_not_yet_loaded(
    running: Machines,
) -> None:
    """The file was edited on all nodes, and no daemon has loaded it."""
    situation = await take_situation(Shells(running), CLUSTER, CONF, FACTS)
    loaded = summarize(situation.inputs.conf, DEFAULT_RELEASE).cmap
    edited = situation.inputs.conf.replace(b"aes256", b"aes128")
    snapshots = {name: replace(item, conf=edited, cmap=loaded) for name, item in situation.inputs.snapshots.items()}
    edited_situation = replace(situation, inputs=replace(situation.inputs, snapshots=snapshots))
    for nodes in (NAMES, ("node2",)):
        result = make_service_plan(edited_situation, nodes, ServiceRequest("restart", order=StartOrder.ROLLING))
        assert [(refusal.code, refusal.node) for refusal in result.refusals] == [
            ("unread-changes", name) for name in nodes
        ]
        assert "crypto_cipher" in result.refusals[0].sentence
        assert not make_service_plan(situation, nodes, ServiceRequest("restart")).refusals
    snapshots["node1"] = replace(snapshots["node1"], cmap={})
    moved = situation.inputs.conf.replace(b"10.0.0.2", b"10.0.9.2")
    snapshots["node2"] = replace(snapshots["node2"], conf=moved)
    moved_situation = replace(situation, inputs=replace(situation.inputs, snapshots=snapshots))
    result = make_service_plan(moved_situation, ("node2",), ServiceRequest("restart"))
    assert "10.0.0.2 -> 10.0.9.2" in result.refusals[0].sentence
    together = make_service_plan(edited_situation, NAMES, ServiceRequest("restart", order=StartOrder.TOGETHER))
    assert [refusal.override for refusal in together.refusals] == [Override.QUORUM]


@pytest.mark.parametrize(
    ("request_", "expected"),
    [
        (ServiceRequest("stop", ("node1", "node2")), ("lost", 1, 3)),
        (ServiceRequest("stop"), ("lost",)),
        (ServiceRequest("restart", order=StartOrder.TOGETHER), ("interrupted",)),
    ],
)
async def test_quorum_loss_is_predicted_and_needs_override(
    running: Machines, request_: ServiceRequest, expected: tuple
) -> None:
    result = await plan(running, request_.verb, *request_.nodes, order=request_.order)
    assert quorum(result) == expected
    assert [refusal.override for refusal in result.refusals] == [Override.QUORUM]
    with pytest.raises(RefusedError, check=lambda error: error.codes == ("quorum",)):
        await running.apply(result)
    assert all(not commands(machine) for machine in running.values())
    assert (await running.apply(result, allow={Override.QUORUM})).status is RolloutStatus.DONE


async def test_start_is_refused_if_config_version_is_outdated(running: Machines) -> None:
    """corosync on that node would exit immediately."""
    await run_command(running, "stop", "node3")
    for name in ("node1", "node2"):
        conf = running[name].etc / "corosync.conf"
        conf.write_bytes(conf.read_bytes().replace(b"config_version: 1", b"config_version: 2"))
    result = await plan(running, "start")
    assert [(refusal.node, refusal.code) for refusal in result.refusals] == [("node3", "config-version")]
    assert re.search(r"config_version 1\D+2", result.refusals[0].what)
    assert "`corotui apply`" in result.refusals[0].next_step
    known = {name: replace(facts(name), managers=(PROXMOX,)) for name in running}
    situation = await take_situation(Shells(running), CLUSTER, CONF, known)
    result = make_service_plan(situation, NAMES, ServiceRequest("start"))
    unread = (None, "pmxcfs-diverged")  # these machines have no /etc/pve
    assert [(refusal.node, refusal.code) for refusal in result.refusals] == [unread, ("node3", "config-version")]


async def test_stop_is_refused_if_quorum_was_regained_after_planning(running: Machines) -> None:
    """The plan needed no override, because the cluster had no quorum to lose."""
    await run_command(running, "stop", "node3")
    ring = ring_of(running)
    alone = tuple(replace(view, quorate=False, members=view.members and (view.name,)) for view in ring.nodes)
    split = replace(ring, quorate=False, members=(), nodes=alone)
    with patch.object(ring_query, "query_ring", AsyncMock(return_value=split)):
        result = await plan(running, "restart", "node1")
    assert result.refusals == ()
    outcome = await running.apply(result)
    assert "quorum" in outcome.problems["node1"]


async def test_rolling_restart_ends_at_node_that_fails_to_start(running: Machines) -> None:
    running["node2"].write("no-start")
    outcome = await run_command(running, "restart")
    assert outcome.status is RolloutStatus.FAILED
    assert list(outcome.problems) == ["node2"]
    assert re.findall(r"node\d", outcome.what) == [*NAMES, "node2", "node1"]
    assert commands(running["node3"]) == []


@pytest.mark.parametrize("undo", [False, True])
async def test_recover_finishes_or_rolls_back_rolling_restart(running: Machines, undo: bool) -> None:
    crash = at(kill, "start", state="done", node="node1")
    result = await plan(running, "restart")
    with pytest.raises(BaseExceptionGroup):
        await running.apply(result, crash)
    with pytest.raises(RefusedError, match="Restart of node1, node2, node3"):
        await running.apply(result)
    outcome = await running.recover(undo=undo)
    assert all(machine.running for machine in running.values())
    if not undo:
        assert outcome.status is RolloutStatus.DONE
        assert [commands(machine) for machine in running.values()] == [["restart corosync"]] * 3
    else:
        assert outcome.status is RolloutStatus.UNDONE
        assert commands(running["node2"]) == []


async def test_rolling_back_a_stop_command_starts_the_nodes_again(running: Machines) -> None:
    crash = at(kill, "start", state="done", node="node3")
    result = await plan(running, "stop", "node3")
    with pytest.raises((KilledError, BaseExceptionGroup)):
        await running.apply(result, crash)
    assert not running["node3"].running
    await running.recover(undo=True)
    assert running["node3"].running


async def test_unknown_node_name_is_a_usage_error(running: Machines) -> None:
    with pytest.raises(UsageError, match="no node node9"):
        await plan(running, "restart", "node9")


async def test_unreachable_node_is_ignored_unless_it_is_a_member_or_was_selected(running: Machines) -> None:
    await run_command(running, "stop", "node3")
    known = {name: facts(name) for name in ("node1", "node2")}
    unreachable = NodeUnreachableError("no answer", node="node3", stage="connect")
    shells = Shells({**running, "node3": unreachable})
    result = await plan_service_change(shells, CLUSTER, CONF, known, ServiceRequest("restart", ("node1",)))
    assert [node.name for node in result.nodes] == ["node1", "node2"]
    with pytest.raises(NodeUnreachableError, match="no answer"):
        await plan_service_change(shells, CLUSTER, CONF, known, ServiceRequest("start", ("node3",)))


async def rotation(machines: Machines) -> Plan:
    return await plan_key_rotation(Shells(machines), CLUSTER, CONF, FACTS)


def keys(machines: Machines) -> set[bytes]:
    return {(machine.etc / "authkey").read_bytes() for machine in machines.values()}


async def test_authkey_rotation_installs_same_new_authkey_and_restarts_all_nodes_together(
    running: Machines, directory: Directory
) -> None:
    before = keys(running)
    running["node1"].write(
        "journal",
        "1766100000.250000 node1 systemd[1]: Stopping corosync.service - Corosync Cluster Engine...\n"
        "1766100019.500000 node1 corosync[7]:   [QUORUM] This node is within the primary component and will provide.\n",
    )
    result = await rotation(running)
    assert (result.impact.restarted, result.impact.quorum.effect) == (NAMES, "interrupted")
    assert [node.key_action for node in result.nodes] == [KeyAction.CREATE, KeyAction.COPY, KeyAction.COPY]
    assert set(actions(result)) == {"restart"}
    outcome = await running.apply(result, allow={Override.QUORUM})
    assert outcome.status is RolloutStatus.DONE, outcome
    assert "20 s" in outcome.overrun
    after = keys(running)
    assert len(after) == 1
    assert after != before
    assert running.last_run().title == "Key rotation on 3 nodes"
    assert len(list(directory.generations_dir.iterdir())) == 1, "a key rotation adds no generation"


async def test_authkey_rotation_without_override_changes_nothing(running: Machines) -> None:
    before = running.files()
    result = await rotation(running)
    with pytest.raises(RefusedError, check=lambda error: error.codes == ("quorum",)):
        await running.apply(result)
    assert running.files() == before


async def test_authkey_rotation_restores_old_authkey_if_node_fails_to_start(running: Machines) -> None:
    before = running.files()
    result = await rotation(running)
    running["node3"].write("no-start")
    outcome = await running.apply(result, allow={Override.QUORUM})
    assert outcome.status is not RolloutStatus.DONE
    assert running.files() == before


async def test_authkey_rotation_is_refused_if_encryption_is_disabled(running: Machines) -> None:
    plain = b"\n".join(line for line in CONF.split(b"\n") if b"crypto_" not in line)
    for machine in running.values():
        (machine.etc / "corosync.conf").write_bytes(plain)
    result = await rotation(running)
    assert result.refusals[0].code == "no-key"
    assert result.refusals[0].override is None


@pytest.mark.parametrize("stopped", [["node3"], ["node1", "node2", "node3"]])
async def test_authkey_rotation_is_refused_if_any_node_is_stopped(running: Machines, stopped: list[str]) -> None:
    """The cluster could not become complete, so the rotation and its rollback would restart all daemons twice."""
    for name in stopped:
        shutil.rmtree(running[name].root / "proc")
        (running[name].root / "running").unlink()
    result = await rotation(running)
    refusal = next(item for item in result.refusals if item.code == "not-running")
    assert re.findall(r"node\d", refusal.what) == stopped
    assert "`corotui start`" in refusal.next_step
    with pytest.raises(RefusedError, check=lambda error: "not-running" in error.codes):
        await running.apply(result, allow={Override.QUORUM})


async def test_authkey_rotation_requires_every_node_to_be_reachable(running: Machines) -> None:
    unreachable = NodeUnreachableError("no answer", node="node3", stage="connect")
    shells = Shells({**running, "node3": unreachable})
    known = {name: facts(name) for name in ("node1", "node2")}
    with pytest.raises(NodeUnreachableError, match="no answer"):
        await plan_key_rotation(shells, CLUSTER, CONF, known)


@pytest.mark.parametrize("nodes", [("node3",), NAMES])
async def test_stop_fails_if_corosync_is_started_again(running: Machines, nodes: tuple[str, ...]) -> None:
    restart = at(lambda: running["node3"].write("running"), "start", state="done", node="node3")
    outcome = await running.apply(await plan(running, "stop", *nodes), restart, allow={Override.QUORUM})
    assert outcome.status is RolloutStatus.FAILED
    assert "node3" in outcome.problems
