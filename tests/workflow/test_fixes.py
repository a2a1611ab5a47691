"""Fixes that start or restart a daemon are planned and run like `corotui start` and `corotui restart`."""

from dataclasses import dataclass, fields, replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from corotui.changes.fix import impact as fix_impact
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import CopyAuthkey, CopyConf, Finding, PacemakerChange, Remedy, Severity
from corotui.diagnosis.doctor.checks.shared.remedies import reload_remedy
from corotui.directory.directory import Directory
from corotui.engine.approve.approval import all_overrides, approve, refusals_of, required_flags
from corotui.engine.nodes import service, snapshot
from corotui.engine.predict.impact import (
    BlockedShutdown,
    Duration,
    Impact,
    QuorumEffect,
    QuorumImpact,
    ResourceEffect,
    ResourceImpact,
    Rollback,
    ServiceEffect,
    ServiceImpact,
)
from corotui.engine.predict.prediction import Prediction, Predictor
from corotui.engine.requests import ServiceRequest
from corotui.engine.status import RolloutStatus
from corotui.errors import NodeUnreachableError, PlanChangedError, RefusedError, WorkError
from corotui.monitor import query as ring_query
from corotui.monitor.model import Ring
from corotui.resets.consequences import Layer, Reset, ResetReason, StackRisk
from corotui.resets.model import StackQuery
from corotui.resets.sbd import Sbd
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.data_loss import DataEffect, DataImpact
from corotui.stack.pacemaker.graph import Action, ActionKind
from corotui.stack.pacemaker.simulation import Simulation
from corotui.workflow.changes.failed_fixes import read_failed_fixes
from corotui.workflow.changes.fix_plan import FixPlan, combined_impact
from corotui.workflow.workflow import Workflow
from tests.support import stacks
from tests.support.fake_dependencies import FakeConnections, gatherer
from tests.support.open_workflow import fixed, opened
from tests.support.rollout.fixtures import Machines, at, conf, formed
from tests.support.rollout.idle_pacemaker import running_on, start_idle_pacemaker
from tests.support.rollout.plan_builder import CONF, RELOADED, ROLLED, addressed_facts, ring_conf, with_device
from tests.support.rollout.voting_ring import KilledError, commands, kill, running
from tests.support.stacks import PAIR, POWER, WATCHDOG

pytestmark = pytest.mark.slow

__all__ = ["conf", "formed", "running"]

DB_DOWN = ServiceImpact("db", ServiceEffect.STAYS_DOWN)

DISKLESS = {"sbd": Sbd(), "cib": WATCHDOG}
FENCED = {"cib": POWER}


def findings_of(*remedies: Remedy) -> list[Finding]:
    return [
        Finding(Severity.ERROR, "fault", "x", node=remedy.node, remedies=(remedy,), basis=SEEN) for remedy in remedies
    ]


def start(node: str, **more) -> Remedy:
    return Remedy(f"start {node}", node, starts_corosync=True, **more)


def start_pacemaker(node: str) -> Remedy:
    return Remedy(f"start Pacemaker on {node}", node, pacemaker_change=PacemakerChange.START)


def start_device(node: str) -> Remedy:
    return Remedy(f"start corosync-qdevice on {node}", node, starts_device=True)


def workflow_on(machines: Machines) -> Workflow:
    return opened(machines.directory, machines, gather_facts=gatherer(addressed_facts))


@dataclass
class Scene:
    """Makes the fake machines report given snapshots. The simulation of Pacemaker predicts no action."""

    machines: Machines
    monkeypatch: pytest.MonkeyPatch
    folder: Path

    async def show(self, snapshots, *, unreachable=(), ring: Ring | None = None) -> Workflow:
        await start_idle_pacemaker(Machines(), self.folder, self.monkeypatch)
        ring = ring or stacks.ring_of(snapshots)

        async def query_ring(*_: object, **__: object) -> Ring:
            return ring

        self.monkeypatch.setattr(ring_query, "query_ring", query_ring)
        self.monkeypatch.setattr(snapshot, "parse_snapshot", lambda name, _: snapshots[name])
        nodes = [node for node in self.machines.directory.read_cluster().nodes if node.name in snapshots]
        directory = Directory.create(self.folder / "scene", "db", nodes)
        directory.write_conf(snapshots["node1"].conf)
        connect = FakeConnections(self.machines, down=unreachable)
        return opened(directory, connect=connect, gather_facts=gatherer(addressed_facts))


@pytest.fixture
def scene(machines: Machines, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Scene:
    return Scene(machines, monkeypatch, tmp_path)


BOTH = ("node1", "node2")
ALL = (*BOTH, "node3")
STATES = {
    "two stopped nodes with a quorum device": (
        stacks.cluster(with_device(PAIR), 2, BOTH, **FENCED),
        ServiceRequest("start", ("node1",)),
        {"node2": "startup-fencing"},
    ),
    "two stopped nodes with wait_for_all": (
        stacks.cluster(PAIR, 2, BOTH, **FENCED),
        ServiceRequest("start", ("node1",)),
        {},
    ),
    "two of three stopped nodes": (
        stacks.cluster(stopped=ALL, **FENCED),
        ServiceRequest("start", BOTH),
        {"node3": "startup-fencing"},
    ),
    "one stopped node with a majority of the votes": (
        stacks.cluster(CONF.replace(b"nodeid: 1\n", b"nodeid: 1\n        quorum_votes: 3\n"), stopped=ALL, **FENCED),
        ServiceRequest("start", ("node1",)),
        {"node2": "startup-fencing", "node3": "startup-fencing"},
    ),
    "second of four nodes with a quorum device": (
        stacks.cluster(with_device(ring_conf(4)), 4, ("node2", "node3", "node4"), unclean=("node3", "node4"), **FENCED),
        ServiceRequest("start", ("node2",)),
        {"node3": "startup-fencing", "node4": "startup-fencing"},
    ),
    "one stopped node": (stacks.cluster(stopped=("node3",), **FENCED), ServiceRequest("start", ("node3",)), {}),
    "healthy": (stacks.cluster(**DISKLESS), ServiceRequest("restart", BOTH), {}),
    "diskless SBD with two_node": (
        stacks.cluster(PAIR, 2, **DISKLESS),
        ServiceRequest("restart", ("node1",)),
        {"node2": "sbd-two-node"},
    ),
    "diskless SBD without a spare vote": (
        stacks.cluster(stopped=("node3",), **DISKLESS),
        ServiceRequest("restart", ("node1",)),
        {"node2": "sbd-quorum"},
    ),
    "unreadable SBD": (stacks.cluster(unreadable=("sbd",)), ServiceRequest("restart", ("node1",)), {}),
}


@pytest.mark.parametrize(("snapshots", "command", "resets"), STATES.values(), ids=STATES)
async def test_fix_has_the_impact_of_the_equivalent_command(scene: Scene, snapshots, command, resets) -> None:
    workflow = await scene.show({name: snapshots[name] for name in snapshots if name in ALL})
    fix = await workflow.fixes.plan(findings_of(*map(start, command.nodes)))
    plan = await workflow.rollout.plan_request(command)
    assert {reset.node: reset.reason for reset in fix.impact.resets} == resets
    assert fix.impact == plan.impact
    assert refusals_of(fix) == refusals_of(plan)


@pytest.mark.parametrize(
    "remedy",
    [
        start("node1"),
        start_pacemaker("node1"),
        start_device("node1"),
        reload_remedy("reload", "node1"),
        Remedy("end standby", "node1", ("true",), pacemaker_change=PacemakerChange.END_STANDBY),
    ],
    ids=lambda remedy: remedy.title,
)
async def test_unreachable_member_stops_a_fix_as_it_stops_a_restart(scene: Scene, remedy: Remedy) -> None:
    workflow = await scene.show(stacks.cluster(PAIR, 2, **DISKLESS), unreachable=("node2",))
    with pytest.raises(NodeUnreachableError, match="node2"):
        await workflow.rollout.plan_request(ServiceRequest("restart", ("node1",)))
    with pytest.raises(NodeUnreachableError, match="node2"):
        await workflow.fixes.plan(findings_of(remedy))


END_STANDBY = Remedy("end standby", "node1", ("true",), pacemaker_change=PacemakerChange.END_STANDBY)


@pytest.mark.parametrize("remedy", [reload_remedy("reload", "node1"), END_STANDBY], ids=lambda remedy: remedy.title)
async def test_fix_that_changes_settings_is_refused_if_a_query_failed(scene: Scene, remedy: Remedy) -> None:
    workflow = await scene.show(stacks.cluster(unreadable=(StackQuery.CIB,)))
    fix = await workflow.fixes.plan(findings_of(remedy))
    assert required_flags(fix) == ("--allow-finding fencing-unknown",)


async def test_fix_is_refused_if_its_simulation_fails(scene: Scene) -> None:
    workflow = await scene.show(stacks.cluster(**FENCED))
    scene.monkeypatch.setattr(fix_impact, "fetch_cib", AsyncMock(side_effect=WorkError("cibadmin failed")))
    fix = await workflow.fixes.plan(findings_of(END_STANDBY))
    assert (required_flags(fix), fix.impact.is_simulated) == (("--allow-finding fencing-unknown",), False)


async def test_fix_keeps_the_risks_and_down_services_of_its_prediction(scene: Scene) -> None:
    workflow = await scene.show(stacks.cluster(**FENCED))
    predicted = Prediction(risks=(StackRisk("fencing-unknown", Severity.ERROR, "x", "y"),), services=(DB_DOWN,))
    scene.monkeypatch.setattr(Predictor, "predict", AsyncMock(return_value=predicted))
    scene.monkeypatch.setattr(fix_impact, "fetch_cib", AsyncMock(return_value=CibCopy(b"")))
    unchanged = Simulation((), running_on("node1"), running_on("node1"), CibCopy(b""))
    scene.monkeypatch.setattr(fix_impact, "simulate", AsyncMock(return_value=unchanged))
    fix = await workflow.fixes.plan(findings_of(END_STANDBY))
    assert (fix.impact.risks, fix.impact.down_services) == (predicted.risks, ("db",))


async def test_unreachable_member_of_a_partition_without_quorum_stops_a_start(scene: Scene) -> None:
    snapshots = stacks.cluster(stopped=("node3",), **FENCED)
    ring = replace(stacks.ring_of(snapshots), quorate=False, members=())
    workflow = await scene.show(snapshots, unreachable=("node2",), ring=ring)
    with pytest.raises(NodeUnreachableError, match="node2"):
        await workflow.fixes.plan(findings_of(start("node3")))


async def test_unreachable_node_outside_the_cluster_does_not_stop_a_fix(scene: Scene) -> None:
    workflow = await scene.show(stacks.cluster(stopped=("node2", "node3")), unreachable=("node3",))
    fix = await workflow.fixes.plan(findings_of(start("node2")))
    assert (fix.impact.quorum.effect, refusals_of(fix)) == (QuorumEffect.REGAINED, ())


async def test_starting_only_pacemaker_predicts_startup_fencing(scene: Scene) -> None:
    snapshots = stacks.cluster(stopped=("node3",), **FENCED)
    for name in BOTH:
        stack = replace(snapshots[name].stack, runs_pacemaker=False, status=None)
        snapshots[name] = replace(snapshots[name], stack=stack, pacemaker=service.PacemakerState(follows=True))
    fix = await (await scene.show(snapshots)).fixes.plan(findings_of(start_pacemaker("node1")))
    assert [(reset.node, reset.reason) for reset in fix.impact.resets] == [("node3", "startup-fencing")]
    assert (fix.impact.started, fix.impact.restarted) == ((), ())


async def test_starting_the_quorum_device_predicts_the_fencing_that_its_vote_allows(scene: Scene) -> None:
    snapshots = stacks.cluster(with_device(PAIR), 2, ("node2",), unclean=("node2",), **FENCED)
    ring = replace(stacks.ring_of(snapshots), quorate=False, members=())
    fix = await (await scene.show(snapshots, ring=ring)).fixes.plan(findings_of(start_device("node1")))
    assert fix.impact.quorum.effect is QuorumEffect.REGAINED
    assert [reset.node for reset in fix.impact.resets] == ["node2"]


async def test_fix_keeps_its_risks_if_a_rollout_follows(running: Machines) -> None:
    risk = StackRisk("fencing-unknown", Severity.ERROR, "x", "y")
    plan = FixPlan(remedy_impact=Impact(risks=(risk,)), rollout=await running.plan(RELOADED))
    assert required_flags(plan) == ("--allow-finding fencing-unknown",)


def test_combined_impact_keeps_every_field_of_both_impacts() -> None:
    full = Impact(
        QuorumImpact(QuorumEffect.LOST),
        *([("node1",)] * 4),
        layers=(next(iter(Layer)),),
        resets=(Reset("node1", ResetReason.NODE_LOST),),
        resets_all=True,
        rollback_resets=(Reset("node2", ResetReason.NODE_LOST),),
        risks=(StackRisk("fencing-unknown", Severity.ERROR, "x", "y"),),
        resources=(ResourceImpact("node1", ("db",), ResourceEffect.MOVED),),
        actions=(Action(ActionKind.STOP, "db", "node1"),),
        down_services=("db",),
        services=(DB_DOWN,),
        blocked_shutdowns=(BlockedShutdown("node1", ("db",)),),
        is_simulated=True,
        has_exact_nodes=False,
        duration=Duration(1, 2),
        rollback=Rollback.AUTOMATIC,
        rollback_restarts_all=True,
        data=(DataImpact("db", DataEffect.AT_RISK, "x"),),
    )
    assert [item.name for item in fields(Impact) if getattr(full, item.name) == item.default] == []
    reload = Impact(QuorumImpact(QuorumEffect.KEPT), rollback=Rollback.AUTOMATIC)
    assert combined_impact(full, reload) == combined_impact(reload, full) == full
    assert combined_impact(full, full) == replace(full, duration=Duration(2, 4))
    harmless = replace(reload, services=(ServiceImpact("db", ServiceEffect.KEEPS_RUNNING),))
    assert combined_impact(full, harmless).services == combined_impact(harmless, full).services == (DB_DOWN,)


async def stop(machines: Machines, *names: str) -> None:
    for name in names:
        (await machines[name].run("systemctl stop corosync")).expect()
    machines.clear_logs()


async def test_fix_runs_its_commands_and_then_a_journaled_start(running: Machines) -> None:
    await stop(running, "node3")
    outcome = await fixed(workflow_on(running), findings_of(start("node3", commands=("systemctl unmask corosync",))))
    assert outcome.status is RolloutStatus.DONE
    assert commands(running["node3"]) == ["unmask corosync", "start corosync"]
    assert running.last_run().plan["service_change"]["nodes"] == ["node3"]


@pytest.mark.parametrize(
    ("file", "content", "copy", "code"),
    [
        ("authkey", b"k" * 256, CopyAuthkey("node1"), "keys-differ"),
        ("corosync.conf", ring_conf(version=7), CopyConf(None), "config-version"),
        ("corosync.conf", ring_conf(version=7), CopyConf("node2"), "config-version"),
    ],
)
async def test_fix_is_not_refused_for_the_difference_that_its_copy_removes(
    running: Machines, file: str, content: bytes, copy, code: str
) -> None:
    await stop(running, "node3")
    (running["node3"].etc / file).unlink()
    (running["node3"].etc / file).write_bytes(content)
    workflow = workflow_on(running)
    assert [refusal.code for refusal in refusals_of(await workflow.fixes.plan(findings_of(start("node3"))))] == [code]
    plan = await workflow.fixes.plan(findings_of(start("node3", action=copy)))
    assert (await workflow.fixes.execute(approve(plan))).status is RolloutStatus.DONE
    assert (running["node3"].etc / file).read_bytes() == (running["node1"].etc / file).read_bytes()
    assert running["node3"].running


@pytest.mark.parametrize(("prompted", "error"), [(True, PlanChangedError), (False, RefusedError)])
async def test_restart_is_not_run_if_its_impact_grows_while_the_commands_run(
    running: Machines, error: type[Exception], *, prompted: bool
) -> None:
    other = running["node3"].root
    workflow = workflow_on(running)
    plan = await workflow.fixes.plan(findings_of(start("node2", commands=(f"rm -r {other}/running {other}/proc",))))
    with pytest.raises(error):
        await workflow.fixes.execute(approve(plan, prompted=prompted))
    assert commands(running["node2"]) == []


async def test_fix_changes_nothing_while_a_rollout_awaits_recovery(running: Machines) -> None:
    with pytest.raises((KilledError, BaseExceptionGroup)):
        await running.apply(ROLLED, at(kill, "start", state="done", node="node1"))
    running.clear_logs()
    with pytest.raises(RefusedError, match="recover"):
        await fixed(workflow_on(running), findings_of(start("node3", commands=("systemctl unmask corosync",))))
    assert commands(running["node3"]) == []


async def test_fix_does_not_start_pacemaker_if_corosync_fails_on_a_node_that_it_would_fence(running: Machines) -> None:
    await stop(running, *ALL)
    running["node3"].write("no-start")
    remedies = [*map(start, ALL), *map(start_pacemaker, ALL)]
    outcome = await fixed(workflow_on(running), findings_of(*remedies))
    assert outcome.status is RolloutStatus.FAILED
    assert [machine.running for machine in running.values()] == [True, True, False]
    assert not any(machine.runs_pacemaker for machine in running.values())


async def test_fix_whose_pacemaker_fails_records_that_step_with_its_error(running: Machines) -> None:
    await stop(running, "node2")
    machine = running["node2"]
    systemctl = (machine.root / "bin/systemctl").read_text()
    machine.install("systemctl", f'[ "$*" != "start pacemaker" ] || exit 1\n{systemctl}')
    error = "pacemaker.service: Failed to load environment files: No such file or directory"
    machine.install("journalctl", f"echo '2026-03-07T09:08:07+00:00 node2 systemd[1]: {error}'")
    workflow = workflow_on(running)
    outcome = await fixed(workflow, findings_of(start("node2"), start_pacemaker("node2")))
    assert (outcome.status, outcome.failed_pacemakers) == (RolloutStatus.FAILED, ("node2",))
    assert "node2" not in outcome.what.partition("Completed")[2]
    [failure] = read_failed_fixes(workflow.directory)
    assert (failure.node, failure.starts_pacemaker) == ("node2", True)
    assert error in failure.error


async def test_fix_starts_only_pacemaker(running: Machines) -> None:
    outcome = await fixed(workflow_on(running), findings_of(start_pacemaker("node2")))
    assert outcome.status is RolloutStatus.DONE
    assert [machine.runs_pacemaker for machine in running.values()] == [False, True, False]
    assert commands(running["node2"]) == []


async def test_interrupted_start_of_pacemaker_is_finished_by_recover(running: Machines) -> None:
    plan = await workflow_on(running).fixes.plan(findings_of(start_pacemaker("node2")))
    with pytest.raises((KilledError, BaseExceptionGroup)):
        await running.apply(plan.start, at(kill, "start", state="done", node="node2"))
    assert not running["node2"].runs_pacemaker
    assert (await running.recover()).status is RolloutStatus.DONE
    assert running["node2"].runs_pacemaker


async def test_fix_does_not_start_pacemaker_without_corosync(running: Machines) -> None:
    await stop(running, "node2")
    plan = await workflow_on(running).fixes.plan(findings_of(start_pacemaker("node2")))
    assert [refusal.code for refusal in refusals_of(plan)] == ["not-running"]


async def test_fix_starts_only_the_quorum_device(running: Machines) -> None:
    running["node2"].replace_systemctl('echo "$*" >> "$ROOT/systemctl.log"')
    assert (await fixed(workflow_on(running), findings_of(start_device("node2")))).status is RolloutStatus.DONE
    assert "start corosync-qdevice" in running["node2"].log.splitlines()
    assert commands(running["node2"]) == []


async def test_hung_corosync_is_stopped_before_pacemaker_and_both_start_again(
    running: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = running["node3"]
    await node.start_pacemaker()
    running.clear_logs()
    responding = ring_query.query_ring

    async def query_ring(*arguments, **options) -> Ring:
        ring = await responding(*arguments, **options)
        is_hung = "stop corosync" not in node.log
        return replace(ring, nodes=tuple(replace(view, hung=is_hung and view.name == "node3") for view in ring.nodes))

    monkeypatch.setattr(ring_query, "query_ring", query_ring)
    workflow = workflow_on(running)
    plan = await workflow.fixes.plan(findings_of(start("node3", kills_corosync=True)))
    assert (await workflow.fixes.execute(approve(plan, all_overrides(plan)))).status is RolloutStatus.DONE
    changes = [line for line in node.log.splitlines() if line.startswith(("start", "stop", "restart"))]
    assert list(dict.fromkeys(changes)) == ["stop corosync", "stop pacemaker", "start corosync", "start pacemaker"]


async def test_fix_starts_the_quorum_device_after_corosync(running: Machines) -> None:
    """systemd stops corosync-qdevice with corosync, but does not start it again."""
    await stop(running, "node3")
    (running["node3"].etc / "corosync.conf").write_bytes(CONF + b"unused {\n    model: net\n}\n")
    await fixed(workflow_on(running), findings_of(start("node3")))
    starts = [line for line in running["node3"].log.splitlines() if line.startswith("start")]
    assert starts == ["start corosync", "start corosync-qdevice"]


def test_remedy_as_json_lists_the_commands_that_start_the_daemons() -> None:
    remedy = start("node1", commands=("true",), manual_commands=("systemctl start corosync",))
    assert remedy.to_json()["commands"] == ["true", "systemctl start corosync"]


def test_start_of_a_node_announces_the_resource_that_is_still_active_there() -> None:
    twice = Finding(
        Severity.ERROR, "address-twice", "", place="10.0.0.9", remedies=(Remedy("remove it", "node3"),), basis=SEEN
    )
    starts = [Remedy("start", node, starts_corosync=True) for node in ("node2", "node3")]
    assert [len(list(fix_impact.leftover_warnings([twice], [start]))) for start in starts] == [0, 1]
