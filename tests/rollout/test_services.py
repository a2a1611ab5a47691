"""Start, stop, restart and a new key: what changes no configuration."""

from __future__ import annotations

import shutil
from dataclasses import replace

import pytest

from corotui.cluster.commands import ServiceVerb
from corotui.cluster.events import Purpose
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.summary import summarise
from corotui.directory import Directory
from corotui.errors import NodeUnreachableError, RefusedError, UsageError
from corotui.facts.gather import PROXMOX
from corotui.ring import query as ring_query
from corotui.ring.expected import ExpectedRing
from corotui.ring.model import Ring
from corotui.rollout.model import KeyAction, Outcome, Plan, RolloutStatus, ServiceRequest, StartOrder
from corotui.rollout.overrides import Override
from corotui.rollout.plan.key_rotation import plan_key_rotation
from corotui.rollout.plan.services import make_service_plan, plan_service_change
from corotui.rollout.plan.situation import take_situation
from corotui.ssh.fanout import Shells
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.plan_builder import CLUSTER, CONF, FACTS, NAMES, actions, facts, quorum
from tests.support.rollout.voting_ring import KilledError, commands, kill


async def plan(machines: Machines, verb: ServiceVerb, *nodes: str, order: StartOrder | None = None) -> Plan:
    return await plan_service_change(Shells(machines), CLUSTER, CONF, FACTS, ServiceRequest(verb, nodes, order))


async def do(machines: Machines, verb: ServiceVerb, *nodes: str) -> Outcome:
    return await machines.apply(await plan(machines, verb, *nodes))


async def test_three_nodes_are_restarted_one_by_one(running: Machines) -> None:
    made = await plan(running, "restart")
    assert made.order is StartOrder.ROLLING
    assert made.keeps_quorum
    assert (made.impact.restarted, quorum(made)) == (NAMES, ("kept", 2, 3))
    assert not made.refusals
    outcome = await running.apply(made)
    assert outcome.status is RolloutStatus.DONE, outcome
    assert [commands(machine) for machine in running.values()] == [["restart corosync"]] * 3


async def test_no_file_and_no_generation_comes_of_it(running: Machines, directory: Directory) -> None:
    before = running.files()
    kept = sorted(path.name for path in directory.generations_dir.iterdir())
    await do(running, "restart", "node2")
    assert running.files() == before
    assert sorted(path.name for path in directory.generations_dir.iterdir()) == kept


async def test_only_the_named_node_is_stopped_and_started(running: Machines) -> None:
    made = await plan(running, "stop", "node3")
    assert (made.impact.stopped, quorum(made)) == (("node3",), ("kept", 2, 3))
    outcome = await running.apply(made)
    assert "One ring of 2 nodes, quorate" in outcome.what
    assert [machine.running for machine in running.values()] == [True, True, False]
    again = await plan(running, "start")
    assert again.service_change is not None
    assert again.service_change.nodes == ("node3",)
    assert (await running.apply(again)).status is RolloutStatus.DONE
    assert [commands(machine) for machine in running.values()] == [[], [], ["stop corosync", "start corosync"]]


async def test_a_node_comes_back_only_with_what_the_ring_hears(running: Machines) -> None:
    """It was away for an upgrade of its system."""
    await do(running, "stop", "node3")
    key = running["node3"].etc / "authkey"
    key.chmod(0o600)
    key.write_bytes(b"k" * 256)
    made = await plan(running, "start")
    assert [(refusal.code, refusal.node) for refusal in made.refusals] == [("keys-differ", "node3")]


async def test_a_started_ring_is_judged_once_its_votes_are_counted(
    running: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    await do(running, "stop", "node3")
    made = await plan(running, "start")
    query, forming = ring_query.query_ring, [2, 2]

    async def query_ring(shells: Shells, expected: ExpectedRing, *, purpose: Purpose = Purpose.WORK) -> Ring:
        current = await query(shells, expected, purpose=purpose)
        return replace(current, healthy=False) if len(current.members) == 3 and forming and forming.pop() else current

    monkeypatch.setattr(ring_query, "query_ring", query_ring)
    outcome = await running.apply(made)
    assert outcome.status is RolloutStatus.DONE
    assert outcome.healthy


async def test_no_node_restarts_alone_with_what_all_must_agree_on(running: Machines) -> None:
    """Somebody has edited the file on all nodes, and no daemon has read it."""
    situation = await take_situation(Shells(running), CLUSTER, CONF, FACTS)
    held = summarise(situation.inputs.conf, DEFAULT_RELEASE).cmap
    edited = situation.inputs.conf.replace(b"aes256", b"aes128")
    snapshots = {name: replace(each, conf=edited, cmap=held) for name, each in situation.inputs.snapshots.items()}
    edited_situation = replace(situation, inputs=replace(situation.inputs, snapshots=snapshots))
    for nodes in (NAMES, ("node2",)):
        made = make_service_plan(edited_situation, nodes, ServiceRequest("restart", order=StartOrder.ROLLING))
        assert [(refusal.code, refusal.node) for refusal in made.refusals] == [
            ("unread-changes", name) for name in nodes
        ]
        assert "crypto_cipher" in made.refusals[0].sentence
        assert not make_service_plan(situation, nodes, ServiceRequest("restart")).refusals
    snapshots["node1"] = replace(snapshots["node1"], cmap={})
    moved = situation.inputs.conf.replace(b"10.0.0.2", b"10.0.9.2")
    snapshots["node2"] = replace(snapshots["node2"], conf=moved)
    moved_situation = replace(situation, inputs=replace(situation.inputs, snapshots=snapshots))
    made = make_service_plan(moved_situation, ("node2",), ServiceRequest("restart"))
    assert "10.0.0.2 -> 10.0.9.2" in made.refusals[0].sentence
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
async def test_lost_quorum_is_said_and_needs_consent(
    running: Machines, request_: ServiceRequest, expected: tuple
) -> None:
    made = await plan(running, request_.verb, *request_.nodes, order=request_.order)
    assert quorum(made) == expected
    assert [refusal.override for refusal in made.refusals] == [Override.QUORUM]
    with pytest.raises(RefusedError, check=lambda error: error.codes == ("quorum",)):
        await running.apply(made)
    assert all(not commands(machine) for machine in running.values())
    assert (await running.apply(made, allow={Override.QUORUM})).status is RolloutStatus.DONE


async def test_a_node_that_misses_a_change_is_not_started_on_its_old_file(running: Machines) -> None:
    """Its corosync would end at once; the wait for it took 40 s."""
    await do(running, "stop", "node3")
    for name in ("node1", "node2"):
        conf = running[name].etc / "corosync.conf"
        conf.write_bytes(conf.read_bytes().replace(b"config_version: 1", b"config_version: 2"))
    made = await plan(running, "start")
    assert [(refusal.node, refusal.code) for refusal in made.refusals] == [("node3", "config-version")]
    assert "has the config_version 1, and the ring runs on 2" in made.refusals[0].what
    assert made.refusals[0].next_step.startswith("`corotui apply`")
    known = {name: replace(facts(name), managers=(PROXMOX,)) for name in running}
    situation = await take_situation(Shells(running), CLUSTER, CONF, known)
    made = make_service_plan(situation, NAMES, ServiceRequest("start"))
    assert "Copy /etc/corosync/corosync.conf of node1 to node3" in made.refusals[0].next_step


async def test_a_quorum_that_came_back_is_not_ended_by_an_older_plan(running: Machines) -> None:
    """Without quorum nothing was asked, as nothing could be lost."""
    await do(running, "stop", "node3")
    (running["node2"].root / "running").rename(running["node2"].root / "kept")
    made = await plan(running, "restart", "node1")
    assert made.refusals == ()
    (running["node2"].root / "kept").rename(running["node2"].root / "running")
    outcome = await running.apply(made)
    assert "quorum lost" in outcome.problems["node1"]


async def test_a_node_that_does_not_come_back_ends_the_rolling_restart(running: Machines) -> None:
    running["node2"].write("no-start")
    outcome = await do(running, "restart")
    assert outcome.status is RolloutStatus.FAILED
    assert outcome.what == "Restart of node1, node2, node3 ended at node2. Done before: node1."
    assert commands(running["node3"]) == []


@pytest.mark.parametrize("undo", [False, True])
async def test_recover_goes_on_where_a_rolling_restart_was_interrupted(running: Machines, undo: bool) -> None:
    die = at(kill, "start", state="done", node="node1")
    made = await plan(running, "restart")
    with pytest.raises(BaseExceptionGroup):
        await running.apply(made, die)
    with pytest.raises(RefusedError, match="Restart of node1, node2, node3"):
        await running.apply(made)
    outcome = await running.recover(undo=undo)
    assert all(machine.running for machine in running.values())
    if not undo:
        assert outcome.status is RolloutStatus.DONE
        assert [commands(machine) for machine in running.values()] == [["restart corosync"]] * 3
    else:
        assert outcome.status is RolloutStatus.UNDONE
        assert commands(running["node2"]) == []


async def test_undo_of_a_stop_starts_the_nodes_again(running: Machines) -> None:
    die = at(kill, "start", state="done", node="node3")
    made = await plan(running, "stop", "node3")
    with pytest.raises((KilledError, BaseExceptionGroup)):
        await running.apply(made, die)
    assert not running["node3"].running
    await running.recover(undo=True)
    assert running["node3"].running


async def test_an_unknown_name_is_a_usage_error(running: Machines) -> None:
    with pytest.raises(UsageError, match="no node node9"):
        await plan(running, "restart", "node9")


async def test_a_silent_node_only_matters_if_it_is_in_the_ring_or_named(running: Machines) -> None:
    await do(running, "stop", "node3")
    known = {name: facts(name) for name in ("node1", "node2")}
    silent = NodeUnreachableError("no answer", node="node3", stage="connect")
    shells = Shells({**running, "node3": silent})
    made = await plan_service_change(shells, CLUSTER, CONF, known, ServiceRequest("restart", ("node1",)))
    assert [node.name for node in made.nodes] == ["node1", "node2"]
    with pytest.raises(NodeUnreachableError, match="no answer"):
        await plan_service_change(shells, CLUSTER, CONF, known, ServiceRequest("start", ("node3",)))


async def rotation(machines: Machines) -> Plan:
    return await plan_key_rotation(Shells(machines), CLUSTER, CONF, FACTS)


def keys(machines: Machines) -> set[bytes]:
    return {(machine.etc / "authkey").read_bytes() for machine in machines.values()}


async def test_all_nodes_get_one_new_key_and_are_restarted_together(running: Machines, directory: Directory) -> None:
    before = keys(running)
    running["node1"].write(
        "journal",
        "1766100000.250000 node1 systemd[1]: Stopping corosync.service - Corosync Cluster Engine...\n"
        "1766100019.500000 node1 corosync[7]:   [QUORUM] This node is within the primary component and will provide.\n",
    )
    made = await rotation(running)
    assert (made.impact.restarted, made.impact.quorum.effect) == (NAMES, "interrupted")
    assert [node.key_action for node in made.nodes] == [KeyAction.CREATE, KeyAction.COPY, KeyAction.COPY]
    assert set(actions(made)) == {"restart"}
    outcome = await running.apply(made, allow={Override.QUORUM})
    assert outcome.status is RolloutStatus.DONE, outcome
    assert "20 s" in outcome.overrun
    after = keys(running)
    assert len(after) == 1
    assert after != before
    assert running.last_run().title == "Key rotation on 3 nodes"
    assert len(list(directory.generations_dir.iterdir())) == 1, "no configuration came of it"


async def test_it_needs_a_consent_and_changes_nothing_without(running: Machines) -> None:
    before = running.files()
    made = await rotation(running)
    with pytest.raises(RefusedError, check=lambda error: error.codes == ("quorum",)):
        await running.apply(made)
    assert running.files() == before


async def test_the_old_key_comes_back_if_a_node_does_not_start_with_the_new_one(running: Machines) -> None:
    before = running.files()
    made = await rotation(running)
    running["node3"].write("no-start")
    outcome = await running.apply(made, allow={Override.QUORUM})
    assert outcome.status is not RolloutStatus.DONE
    assert running.files() == before


async def test_a_ring_without_encryption_has_no_key_to_rotate(running: Machines) -> None:
    plain = b"\n".join(line for line in CONF.split(b"\n") if b"crypto_" not in line)
    for machine in running.values():
        (machine.etc / "corosync.conf").write_bytes(plain)
    made = await rotation(running)
    assert made.refusals[0].code == "no-key"
    assert made.refusals[0].override is None


@pytest.mark.parametrize("stopped", [["node3"], ["node1", "node2", "node3"]])
async def test_no_daemon_is_restarted_while_corosync_is_stopped_somewhere(
    running: Machines, stopped: list[str]
) -> None:
    """The ring could not be whole with the new key: all daemons would be restarted twice, for nothing."""
    for name in stopped:
        shutil.rmtree(running[name].root / "proc")
        (running[name].root / "running").unlink()
    made = await rotation(running)
    refusal = next(each for each in made.refusals if each.code == "not-running")
    assert refusal.what.startswith(f"corosync does not run on {', '.join(stopped)}, so the new key")
    assert refusal.next_step == "Start it (`corotui start`) first."
    with pytest.raises(RefusedError, match="does not run"):
        await running.apply(made, allow={Override.QUORUM})


async def test_every_node_has_to_answer(running: Machines) -> None:
    silent = NodeUnreachableError("no answer", node="node3", stage="connect")
    shells = Shells({**running, "node3": silent})
    known = {name: facts(name) for name in ("node1", "node2")}
    with pytest.raises(NodeUnreachableError, match="no answer"):
        await plan_key_rotation(shells, CLUSTER, CONF, known)


@pytest.mark.parametrize("nodes", [("node3",), NAMES])
async def test_stop_fails_if_corosync_is_started_again(running: Machines, nodes: tuple[str, ...]) -> None:
    restart = at(lambda: running["node3"].write("running"), "start", state="done", node="node3")
    outcome = await running.apply(await plan(running, "stop", *nodes), restart, allow={Override.QUORUM})
    assert outcome.status is RolloutStatus.FAILED
    assert "node3" in outcome.problems
