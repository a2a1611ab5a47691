"""A change takes no further node down after a deviation, and brings back the node that is down."""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest

from corotui.cli import exit_codes
from corotui.cli.session import exit_code
from corotui.cluster.events import Event, Note, ProgressState, Waiting
from corotui.pacemaker.graph import Action, ActionKind
from corotui.pacemaker.status import MAINTENANCE_OFF
from corotui.rollout.approval import all_overrides
from corotui.rollout.deviations import Deviation, DeviationKind
from corotui.rollout.execute import halting, waits
from corotui.rollout.execute.recovery import plan_recovery
from corotui.rollout.execute.run import Callbacks
from corotui.rollout.history.journal import STAGE, START
from corotui.rollout.model import Plan
from corotui.rollout.plan.planner import plan_rollout
from corotui.rollout.plan.services import plan_service_change
from corotui.rollout.requests import ServiceRequest
from corotui.rollout.status import RolloutStatus
from corotui.ssh.fanout import Shells, StopRequest
from tests.support.rollout.approved import recover
from tests.support.rollout.fake_pacemaker import FakePacemaker, start_fake_pacemaker
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.machines import Machine
from tests.support.rollout.plan_builder import CLUSTER, CONF, FACTS, NAMES, ring_conf
from tests.support.rollout.voting_ring import commands

RESTART = ["restart corosync"]


@pytest.fixture
async def pacemaker(running: Machines, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakePacemaker:
    return await start_fake_pacemaker(running, tmp_path, monkeypatch)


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
    outcome = await running.apply(plan, report)
    assert (outcome.status, outcome.is_applied) == (RolloutStatus.FAILED, False)
    assert commands(running["node1"]) == ["stop corosync", "start corosync"]
    assert (await plan_recovery(Shells(running), running.directory)).impact.stopped == ("node1",)


async def test_end_of_maintenance_mode_halts_and_recover_sets_it_again(
    running: Machines, pacemaker: FakePacemaker
) -> None:
    events: list[Event] = []
    end_mode = at(pacemaker.mode.unlink, START, node="node1", state=ProgressState.DONE)

    def watch(event: Event) -> None:
        events.append(event)
        end_mode(event)

    outcome = await running.apply(await plan_of(running, "restart"), watch)
    assert outcome.status is RolloutStatus.FAILED
    assert outcome.deviations == (Deviation(DeviationKind.MAINTENANCE_ENDED),)
    assert sum(isinstance(event, Note) and event.is_warning for event in events) == 1
    assert "stop pacemaker" not in running["node2"].log + running["node3"].log

    assert (await plan_recovery(Shells(running), running.directory)).sets_maintenance
    modes: list[bool] = []
    report = at(lambda: modes.append(pacemaker.mode.exists()), START, node="node2", state=ProgressState.DONE)
    assert (await recover(Shells(running), running.directory, report)).status is RolloutStatus.DONE
    assert modes == [True]
    assert not pacemaker.mode.exists()


@pytest.mark.parametrize("returns", [True, False])
async def test_pacemaker_is_started_again_if_the_lost_connection_returns(
    running: Machines, pacemaker: FakePacemaker, monkeypatch: pytest.MonkeyPatch, returns: bool
) -> None:
    async def reconnect(_: Sequence[str]) -> Shells:
        running["node1"].lost_after = ""
        running["node1"].lost = not returns
        return Shells(running)

    monkeypatch.setattr(halting, "RECONNECT_LIMIT", 0.5)
    running["node1"].lost_after = "restart corosync"
    outcome = await running.apply(await plan_of(running, "restart"), callbacks=Callbacks(reconnect))
    assert outcome.deviations == (Deviation(DeviationKind.NODE_UNREACHABLE, nodes=("node1",)),)
    assert running["node1"].runs_pacemaker == returns
    assert ("node1" in outcome.problems) != returns
    # Pacemaker would fence a node that has left with running resources.
    assert pacemaker.mode.exists() != returns
    assert not commands(running["node2"])


@pytest.mark.parametrize("presses", [1, 2])
async def test_ctrl_c_ends_a_wait(
    running: Machines, pacemaker: FakePacemaker, monkeypatch: pytest.MonkeyPatch, presses: int
) -> None:
    """Without the interruption, the wait would take an hour."""
    monkeypatch.setattr(waits, "GRACE", 0.5 if presses == 1 else 3600.0)
    monkeypatch.setattr("corotui.rollout.execute.settling.IDLE_LIMIT", 3600.0)
    stop = StopRequest()
    waited: list[Waiting] = []

    def report(event: Event) -> None:
        at(lambda: vars(pacemaker).update(unprobed=("node1",)), START, state=ProgressState.DONE)(event)
        if isinstance(event, Waiting) and event.limit == 3600.0:
            waited.append(event)
            stop.interruptions += [time.monotonic()] * presses

    outcome = await running.apply(await plan_of(running, "restart", ("node1",)), report, stop=stop)
    assert len(waited) == 1
    assert (outcome.status, outcome.deviations) == (RolloutStatus.FAILED, ())
    assert pacemaker.mode.exists()
    assert running.interrupted


@pytest.mark.parametrize("answer", [True, False, None])
async def test_more_than_a_recovery_needs_the_operators_answer(
    running: Machines, pacemaker: FakePacemaker, answer: bool | None
) -> None:
    """None stands for a change that cannot prompt."""
    fence_lost_node = Action(ActionKind.FENCE, "", "node3")
    stop_database = Action(ActionKind.STOP, "db", "node1")
    prompts: list[str] = []

    async def confirm(question: str, _: str) -> bool:
        prompts.append(question)
        return bool(answer)

    def disturb() -> None:
        crash(running["node3"])
        pacemaker.actions = (fence_lost_node, stop_database)

    report = at(disturb, START, node="node1", state=ProgressState.DONE)
    callbacks = Callbacks(confirm=None if answer is None else confirm)
    outcome = await running.apply(await plan_of(running, "restart"), report, callbacks=callbacks)
    assert len(prompts) == (answer is not None)
    assert pacemaker.mode.exists() == (not answer)
    assert outcome.prevented_actions == (() if answer else (stop_database,))
    assert (MAINTENANCE_OFF in outcome.next_step) == (not answer)
