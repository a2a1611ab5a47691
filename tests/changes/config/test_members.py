"""Removing and skipping nodes: planning from snapshots, running on fake machines, and the records in state.db."""

import re
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.changes.config.execute.rollback import ALL_RESTORED
from corotui.changes.config.members import (
    MemberRecord,
    MemberRegistry,
    MemberRequest,
    MemberState,
    node_from_json,
    node_to_json,
)
from corotui.changes.config.model import Plan
from corotui.changes.config.plan.members import MemberPlanner
from corotui.changes.config.plan.planner import make_plan
from corotui.changes.config.plan_json import plan_from_json, plan_to_json
from corotui.changes.config.proxmox.database import describe_unseen
from corotui.cluster.events import Event, StepChanged
from corotui.cluster.model import Node, Ssh
from corotui.directory.directory import Directory
from corotui.engine.approve.refusal import Override
from corotui.engine.nodes.service import PacemakerState, set_boot
from corotui.engine.nodes.snapshot import NodeSnapshot
from corotui.engine.predict.impact_text import describe_risks
from corotui.engine.record.generations import GenerationStore
from corotui.engine.record.journal import Journal
from corotui.engine.status import RolloutStatus
from corotui.errors import NodeUnreachableError, WorkError
from corotui.monitor.model import Ring
from corotui.resets.model import NodeStack, ProxmoxHa
from corotui.ssh.fanout import NodeResults
from corotui.stack.facts.daemons import Service
from corotui.stack.facts.gather import PROXMOX
from corotui.stack.facts.pmxcfs import Pmxcfs, PmxcfsState
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.idle_pacemaker import start_idle_pacemaker
from tests.support.rollout.plan_builder import (
    CONF,
    NAMES,
    RELOADED,
    actions,
    codes,
    everywhere,
    facts,
    inputs_of,
    on_node,
    planned,
    quorum,
    ring_conf,
    with_device,
)
from tests.support.rollout.removal import leaving_plan
from tests.support.rollout.voting_ring import kill

pytestmark = pytest.mark.slow

NODES = {name: Node(name, name) for name in NAMES}


def snapshot(name: str, data: bytes = CONF, joined: tuple[int, ...] = (1, 2, 3)) -> NodeSnapshot:
    """Return a node that is running `data` and sees these members."""
    return on_node(name, data, data, joined)


def record(name: str, state: MemberState = MemberState.MEMBER) -> MemberRecord:
    return MemberRecord(NODES[name], NAMES.index(name) + 1, state, 1.0)


THIRD_LEAVES = MemberRequest(former=(record("node3"),))


def plan_members(
    target: bytes,
    request: MemberRequest,
    answers: Mapping[str, NodeSnapshot | WorkError | NodeUnreachableError] | None = None,
    joined: tuple[int, ...] = (1, 2, 3),
    names: tuple[str, ...] = NAMES[:2],
    snapshots: Mapping[str, NodeSnapshot] | None = None,
    version: str = "3.1.7",
    managers: tuple[str, ...] = (),
) -> Plan:
    snapshots = snapshots or {name: snapshot(name, CONF, joined) for name in names}
    if PROXMOX in managers:
        stack = NodeStack(proxmox=ProxmoxHa(pmxcfs=Pmxcfs(PmxcfsState.OK, online=names)))
        snapshots = {name: replace(own, stack=stack) for name, own in snapshots.items()}
    release = version.partition("-")[0]
    known = {
        name: replace(facts(name, version=release), managers=managers, packages={"corosync": version}) for name in names
    }
    plan = planned(target, snapshots, known)
    return MemberPlanner(inputs_of(plan.conf, snapshots, known), request, NodeResults(answers or {})).complete(plan)


def test_former_member_that_still_runs_corosync_is_stopped_first() -> None:
    plan = plan_members(ring_conf(2), THIRD_LEAVES, {"node3": snapshot("node3")})
    assert plan.members.leaving_names == ("node3",)
    assert not plan.refusals
    assert any("node3" in sentence and "reload" in sentence for sentence in plan.report.settings)
    assert not plan.report.found  # a requested removal is not drift
    assert "node3" in plan.summary[0]
    assert plan.report.steps[0].command == "systemctl stop corosync"
    assert re.findall(r"\d of \d", plan.summary[1]) == ["3 of 3", "2 of 3", "2 of 2"]
    assert re.findall(r"\((\d) ", plan.summary[1]) == ["2", "1"]
    assert quorum(plan) == ("kept", 2, 3)
    assert (plan.report.steps[0].nodes, plan.report.steps[0].command) == (("node3",), "systemctl stop corosync")
    assert set(actions(plan)) == {"reload"}
    kept = plan_from_json(plan_to_json(plan), plan.conf)
    assert kept.members == plan.members


def test_removal_of_unreachable_member_is_refused() -> None:
    plan = plan_members(
        ring_conf(2), THIRD_LEAVES, {"node3": NodeUnreachableError("no route", node="node3", stage="connect")}
    )
    assert codes(plan) == ["leaving-unreached", "fencing-unknown"]
    assert "member remove node3 --dead" in plan.refusals[0].next_step


def test_unreachable_former_member_blocks_plan_only_if_in_running_nodelist() -> None:
    request = MemberRequest(former=(record("node3", MemberState.LISTED),))
    answers = {"node3": NodeUnreachableError("no route", node="node3", stage="connect")}
    assert codes(plan_members(ring_conf(2), request, answers)) == ["leaving-unreached", "fencing-unknown"]
    never = MemberRequest(former=(MemberRecord(Node("node9", "node9"), 9, MemberState.LISTED, 1.0),))
    assert codes(plan_members(ring_conf(2), never, joined=(1, 2))) == []


def test_former_member_without_conf_of_this_cluster_counts_as_removed() -> None:
    removed = NodeSnapshot("node3", service=Service(active="inactive", enabled="disabled"))
    other = replace(snapshot("node3", CONF.replace(b"cluster_name: db", b"cluster_name: web")))
    for answer in (removed, other):
        plan = plan_members(ring_conf(2), THIRD_LEAVES, {"node3": answer}, (1, 2))
        assert plan.members.gone == ("node3",)
        assert not plan.members.leaving
        assert not plan.refusals


def test_former_member_still_in_nodelist_is_not_removed() -> None:
    plan = plan_members(CONF, THIRD_LEAVES, {"node3": snapshot("node3")})
    assert not plan.members.leaving
    assert not plan.members.gone


def test_running_member_missing_from_cluster_toml_and_nodelist_is_refused() -> None:
    assert codes(plan_members(ring_conf(2), MemberRequest())) == ["leaving-unknown", "fencing-unknown"]
    assert codes(plan_members(ring_conf(2), MemberRequest(), joined=(1, 2))) == []


def test_running_member_missing_only_from_nodelist_is_refused() -> None:
    plan = plan_members(ring_conf(2), MemberRequest(), names=NAMES)
    assert "leaving-half" in codes(plan)


UDPU = re.sub(rb"\n +crypto_.*", b"", CONF).replace(b"transport: knet", b"transport: udpu")
UNNUMBERED = re.sub(rb"\n +nodeid: \d", b"", UDPU)
DERIVED_IDS = {name: 0x0A000000 + number for number, name in enumerate(NAMES, 1)}
"""The node IDs that corosync derives from the addresses if the file sets none."""


def unnumbered(name: str, *joined: str, named: bool = True) -> NodeSnapshot:
    """Return a node whose file has no node IDs, and also no names unless `named` is set."""
    data = UNNUMBERED if named else re.sub(rb"\n +name: node\d", b"", UNNUMBERED)
    seen = snapshot(name, data, tuple(DERIVED_IDS[other] for other in joined or NAMES))
    numbers = {f"nodelist.node.{position}.nodeid": str(number) for position, number in enumerate(DERIVED_IDS.values())}
    return replace(seen, cmap={**seen.cmap, **numbers, "runtime.votequorum.this_node_id": str(DERIVED_IDS[name])})


@pytest.mark.parametrize("named", [True, False])
@pytest.mark.parametrize("target", [CONF, UDPU])
def test_node_id_change_is_not_treated_as_removal(target: bytes, *, named: bool) -> None:
    running = {name: unnumbered(name, named=named) for name in NAMES}
    plan = plan_members(target, MemberRequest(), names=NAMES, snapshots=running)
    assert codes(plan) == ["quorum"], "a new node ID needs a restart of all nodes"
    assert set(actions(plan)) == {"restart"}


def test_removal_is_refused_finally_if_no_daemon_has_reported_its_members() -> None:
    dead = MemberRequest(dead=(record("node3", MemberState.DEAD),))
    silent = {name: replace(unnumbered(name, named=True), cmap={}, is_silent=True) for name in NAMES[:2]}
    plan = plan_members(ring_conf(2), dead, snapshots=silent)
    assert [refusal.override for refusal in plan.refusals if refusal.code == "members-unread"] == [None]


def test_removal_as_dead_is_refused_while_node_is_member() -> None:
    dead = MemberRequest(dead=(record("node3", MemberState.DEAD),))
    assert codes(plan_members(ring_conf(2), dead)) == ["dead-runs", "fencing-unknown"]
    plan = plan_members(ring_conf(2), dead, joined=(1, 2))
    assert not plan.refusals
    assert plan.members.dead == ("node3",)
    assert "`systemctl disable corosync`" in plan.summary[0]


def test_removing_dead_nodes_without_quorum_needs_override() -> None:
    dead = MemberRequest(dead=(record("node2", MemberState.DEAD), record("node3", MemberState.DEAD)))
    plan = plan_members(ring_conf(1), dead, joined=(1,), names=("node1",))
    assert [(refusal.code, refusal.override) for refusal in plan.refusals] == [("quorum-taken", "quorum")]


@pytest.mark.parametrize(("device_votes", "effect"), [(False, "absent"), (True, "kept")])
def test_removing_dead_node_does_not_promise_quorum_while_the_device_is_down(device_votes: bool, effect: str) -> None:
    alone = replace(snapshot("node1", with_device(ring_conf(2)), joined=(1,)), device_votes=device_votes)
    dead = MemberRequest(dead=(record("node2", MemberState.DEAD),))
    plan = plan_members(with_device(ring_conf(1)), dead, names=("node1",), snapshots={"node1": alone})
    assert plan.impact.quorum.effect == effect
    assert ("quorum-taken" in codes(plan)) is not device_votes


def test_removing_one_of_three_dead_nodes_does_not_promise_quorum() -> None:
    alone = snapshot("node1", ring_conf(4), joined=(1,))
    dead = MemberRequest(dead=(MemberRecord(Node("node4", "node4"), 4, MemberState.DEAD, 1.0),))
    plan = plan_members(ring_conf(3), dead, names=("node1",), snapshots={"node1": alone})
    assert plan.impact.quorum.effect == "absent"
    assert "quorum-taken" in codes(plan)


def test_removal_that_restarts_a_forced_minority_still_demands_the_power_off() -> None:
    snapshots = {name: snapshot(name, ring_conf(4), joined=(1, 2)) for name in NAMES[:2]}
    forced = Ring(healthy=False, quorate=True, expected_count=4, members=NAMES[:2], nodes=())
    inputs = inputs_of(ring_conf(2), snapshots, {"node2": facts("node2", version="3.1.9")}, ring=forced)
    dead = [MemberRecord(Node(f"node{number}", f"node{number}"), number, MemberState.DEAD, 1.0) for number in (3, 4)]
    plan = MemberPlanner(inputs, MemberRequest(dead=tuple(dead)), NodeResults({})).complete(make_plan(inputs))
    assert codes(plan) == ["quorum-lost", "quorum-taken"]


def test_removing_dead_node_during_wait_for_all_needs_override() -> None:
    alone = snapshot("node1", ring_conf(2), joined=(1,))
    waiting = replace(alone, cmap={**alone.cmap, "runtime.votequorum.wait_for_all_status": "1"})
    dead = MemberRequest(dead=(record("node2", MemberState.DEAD),))
    plan = plan_members(ring_conf(1), dead, names=("node1",), snapshots={"node1": alone})
    assert (codes(plan), quorum(plan)) == ([], ("kept", 1, 1))
    plan = plan_members(ring_conf(1), dead, names=("node1",), snapshots={"node1": waiting})
    assert (codes(plan), quorum(plan)) == (["quorum-taken"], ("forced", 1, 2))


def test_removing_two_of_three_nodes_needs_override() -> None:
    request = MemberRequest(former=(record("node2"), record("node3")))
    answers = {name: snapshot(name) for name in ("node2", "node3")}
    plan = plan_members(ring_conf(1), request, answers, names=("node1",))
    assert [(refusal.code, refusal.override) for refusal in plan.refusals] == [("quorum-lost", "quorum")]
    assert "lost" in " ".join(describe_risks(plan.impact))
    assert quorum(plan) == ("interrupted", 1, 3)


@pytest.mark.parametrize(
    ("cast", "text", "refused"), [(1, "3 of 3 votes now, 2 of 3", []), (0, "2 of 3 votes now, 1 of 3", ["quorum-lost"])]
)
def test_removal_counts_quorum_device_only_while_it_votes(cast: int, text: str, refused: list[str]) -> None:
    """If the qnetd host is down, the last node has no quorum until it loads the new configuration."""
    running = with_device(ring_conf(2))
    answers = {name: replace(snapshot(name, running, (1, 2)), device_votes=cast) for name in NAMES[:2]}
    stays = {"node1": answers.pop("node1")}
    request = MemberRequest(former=(record("node2"),))
    plan = plan_members(with_device(ring_conf(1)), request, answers, names=NAMES[:1], snapshots=stays)
    assert text in plan.summary[1]
    assert codes(plan) == refused


def test_removing_node_with_resources_needs_override() -> None:
    answer = replace(snapshot("node3"), pacemaker=PacemakerState(running=True, follows=True, resources=("db",)))
    plan = plan_members(ring_conf(2), THIRD_LEAVES, {"node3": answer})
    assert [(refusal.code, refusal.override) for refusal in plan.refusals] == [("pacemaker", "pacemaker")]
    assert any("Pacemaker" in sentence and "node3" in sentence for sentence in plan.summary)


def test_stopped_node_can_be_skipped_but_running_node_cannot() -> None:
    plan = plan_members(RELOADED, MemberRequest(absent=("node3",)), joined=(1, 2))
    assert not plan.refusals
    assert "2 of 3 votes (2 " in plan.summary[0]
    assert re.search(r"config_version 1\D+2", plan.summary[1])
    ring = plan.expected_ring
    assert (ring.nodes, ring.total_votes, ring.expected_votes, ring.absent) == (NAMES[:2], 2, 3, ("node3",))
    assert codes(plan_members(RELOADED, MemberRequest(absent=("node3",)))) == ["absent-runs", "fencing-unknown"]


@pytest.mark.parametrize(
    ("managers", "version", "warned"),
    [
        ((PROXMOX,), "3.1.10-pve2", True),
        ((PROXMOX,), "3.1.10-pve3", False),
        ((PROXMOX,), "3.1.11", False),
        ((), "3.1.10", False),
    ],
)
def test_skipping_a_proxmox_node_causes_warning_about_etc_pve_depending_on_corosync_version(
    managers: tuple[str, ...], version: str, warned: bool
) -> None:
    plan = plan_members(RELOADED, MemberRequest(absent=("node3",)), joined=(1, 2), version=version, managers=managers)
    assert not plan.refusals
    others = [warning for warning in plan.warnings if warning != describe_unseen(["node3"])]
    assert any("/etc/pve" in warning for warning in others) is warned


def test_skipping_nodes_is_refused_if_remaining_nodes_have_no_quorum() -> None:
    plan = plan_members(RELOADED, MemberRequest(absent=("node2", "node3")), joined=(1,), names=("node1",))
    assert "absent-quorum" in codes(plan)


def test_partitioned_node_is_restarted_instead_of_reloaded() -> None:
    """node3 runs alone with the old file, so a reload from node1 does not reach it."""
    snapshots = everywhere(ring_conf(2), names=NAMES[:2]) | {"node3": snapshot("node3", CONF, (3,))}
    plan = planned(ring_conf(version=5), snapshots)
    assert actions(plan) == ["reload", "reload", "restart"]
    assert not plan.node("node3").was_in_ring


async def test_removal_with_restart_does_not_use_maintenance_mode(
    formed: Machines, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """In maintenance mode, the removed node would keep its resources."""
    await start_idle_pacemaker(formed, tmp_path, monkeypatch)
    plan = await leaving_plan(formed, ring_conf(2, version=2, extra="    link_mode: rr\n"))
    assert set(actions(plan)) == {"restart"}
    assert not plan.kept_resources
    assert [(refusal.node, refusal.override) for refusal in plan.refusals] == [
        (None, Override.QUORUM),
        ("node1", Override.PACEMAKER),
        ("node2", Override.PACEMAKER),
    ]


@pytest.mark.parametrize("members", ["3 db3.example.org lost", "3 (null) lost", "1 own member"])
async def test_removed_node_is_deleted_from_pacemaker_by_the_name_that_pacemaker_has_for_its_id(
    formed: Machines, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, members: str
) -> None:
    """`crm_node -l` may lack a node that has been down since Pacemaker started."""
    await start_idle_pacemaker(formed, tmp_path, monkeypatch)
    deleted = tmp_path / "deleted"
    node = formed["node1"]
    node.install("crm_node", f"case $1 in -l) echo '{members}' ;; -R) echo $2 >{deleted} ;; *) echo node1 ;; esac")
    plan = await leaving_plan(formed)
    node.install("cibadmin", """printf '<node id="%s" uname="%s"/>\\n' 13 db13 3 db3.example.org""")
    assert (await formed.apply(plan)).status is RolloutStatus.DONE
    assert deleted.read_text() == "db3.example.org\n"
    assert formed.last_run().plan["removed_ids"] == {"node3": 3}, "`recover` needs the ID too"


async def test_removed_node_is_stopped_before_others_reload(formed: Machines) -> None:
    plan = await leaving_plan(formed)
    events: list[Event] = []
    gone = formed["node3"]
    outcome = await formed.apply(plan, events.append)
    assert outcome.status is RolloutStatus.DONE, outcome
    assert "node3" in outcome.what
    order = [event.step for event in events if isinstance(event, StepChanged) and event.state == "running"]
    assert order.index("commit") < order.index("leave") < order.index("start")
    assert not gone.running
    assert not (gone.root / "enabled").exists()
    (kept,) = gone.etc.iterdir()
    assert kept.name.startswith("corosync.conf.corotui-left-")


async def test_removal_is_rolled_back_if_node_cannot_be_disabled(formed: Machines) -> None:
    before = formed.files()
    plan = await leaving_plan(formed)
    gone = formed["node3"]
    gone.install("systemctl", "[ $1 = disable ] && exit 1\n" + (gone.root / "bin/systemctl").read_text())
    with pytest.raises(WorkError) as failure:
        await formed.apply(plan)
    assert failure.value.node == "node3"
    assert failure.value.changed == ALL_RESTORED
    assert gone.running
    assert formed.files() == before
    assert not any(formed[name].log for name in NAMES[:2])


@pytest.mark.parametrize("undo", [False, True])
async def test_recover_finishes_or_rolls_back_interrupted_removal(undo: bool, formed: Machines) -> None:
    await formed["node3"].start_pacemaker()
    formed["node3"].write("pacemaker", "enabled")
    plan = await leaving_plan(formed)

    with pytest.raises(BaseExceptionGroup):
        await formed.apply(plan, at(kill, "leave", state="done", node="node3"), allow={Override.PACEMAKER})
    assert not formed["node3"].runs_pacemaker
    outcome = await formed.recover(undo=undo)
    gone = formed["node3"]
    assert (gone.root / "pacemaker").read_text() == ("enabled\n" if undo else "disabled\n")
    if undo:
        assert outcome.status is RolloutStatus.UNDONE
        assert gone.running
        assert gone.runs_pacemaker
        assert "start corosync-qdevice" not in gone.log  # the cluster has no quorum device
        assert (gone.root / "enabled").exists()
        assert {path.name: path.stat().st_mode & 0o777 for path in gone.etc.iterdir()}["authkey"] == 0o400
        assert gone.conf == CONF
    else:
        assert outcome.status is RolloutStatus.DONE
        assert not gone.running
        assert not (gone.etc / "corosync.conf").exists()
        added = await formed.plan(ring_conf(version=5))
        assert added.node("node3").pacemaker
        await set_boot(added.node("node3"), gone)
        assert (gone.root / "pacemaker").read_text() == "enabled\n"


def test_member_registry_stores_members_and_pending_changes(directory: Directory) -> None:
    registry = MemberRegistry(directory)
    node = Node("node3", "10.0.0.3", Ssh("admin", 2222, sudo=True, jump="gate", key="/k"))
    assert node_from_json(node_to_json(node)) == node
    registry.record_members([NODES["node1"], node], {"node1": 1, "node3": 3})
    assert [(member.node, member.nodeid) for member in registry.records()] == [(NODES["node1"], 1), (node, 3)]
    registry.record_members([replace(node, name="alpha")], {"alpha": 3})
    assert [member.node.name for member in registry.records()] == ["alpha", "node1"]
    registry.record_members([NODES["node1"]], {"node1": 7})
    assert registry.records()[1].nodeid == 7
    registry.mark("alpha", MemberState.LEFT)
    assert registry.records()[0].state is MemberState.LEFT

    registry.add_pending_changes(["node3"], run=7, generation=2)
    registry.add_pending_changes(["node3"], run=8, generation=3)
    assert [(change.run, change.generation) for change in registry.pending_changes()] == [(7, 3)]
    with Journal(directory) as journal:
        generations = GenerationStore(directory, journal)
        for conf in (b"first", b"second"):
            generations.add(conf)
    registry.cancel_pending_changes(8)
    assert [(change.run, change.generation) for change in registry.pending_changes()] == [(7, 2)]
    registry.clear_pending_changes(["node3"])
    assert not registry.pending_changes()
