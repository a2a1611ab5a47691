"""Maintenance mode ends only when nothing unplanned would happen, and the result is compared with the plan."""

from __future__ import annotations

from pathlib import Path

import pytest

from corotui.cluster.events import ProgressState
from corotui.pacemaker.graph import Action, ActionKind
from corotui.rollout.approval import all_overrides, required_flags
from corotui.rollout.execute.recovery import plan_recovery
from corotui.rollout.expectation import DifferenceKind
from corotui.rollout.history.journal import RESOURCES, START
from corotui.rollout.model import Outcome
from corotui.rollout.plan.services import plan_service_change
from corotui.rollout.requests import ServiceRequest
from corotui.rollout.status import RolloutStatus
from corotui.ssh.fanout import Shells
from tests.support.rollout.fake_pacemaker import STATUS, FakePacemaker, start_fake_pacemaker
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.plan_builder import CLUSTER, CONF, FACTS

STOP = Action(ActionKind.STOP, "db", "node1")
FENCE = Action(ActionKind.FENCE, "", "node1")


@pytest.fixture
async def pacemaker(running: Machines, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakePacemaker:
    return await start_fake_pacemaker(running, tmp_path, monkeypatch)


async def restart(running: Machines, pacemaker: FakePacemaker, step: str = START, **changes: object) -> Outcome:
    """Restart node1, and change Pacemaker's answers when `step` is done."""
    plan = await plan_service_change(Shells(running), CLUSTER, CONF, FACTS, ServiceRequest("restart", ("node1",)))
    assert plan.kept_resources == ("db",)
    assert plan.impact.is_simulated
    assert not required_flags(plan)
    return await running.apply(plan, at(lambda: vars(pacemaker).update(changes), step, state=ProgressState.DONE))


async def test_maintenance_mode_stays_set_while_node_is_missing(running: Machines, pacemaker: FakePacemaker) -> None:
    running["node1"].write("lost")
    outcome = await restart(running, pacemaker)
    assert outcome.status is RolloutStatus.FAILED
    assert "node1" in outcome.what.partition("maintenance mode")[2]
    assert pacemaker.mode.exists()
    (running["node1"].root / "lost").unlink()
    assert (await running.recover()).status is RolloutStatus.DONE
    assert not pacemaker.mode.exists()


@pytest.mark.parametrize("changes", [{"unprobed": ("node1",)}, {"is_broken": True}])
async def test_maintenance_mode_stays_set_while_its_end_cannot_be_predicted(
    running: Machines, pacemaker: FakePacemaker, changes: dict[str, object]
) -> None:
    outcome = await restart(running, pacemaker, **changes)
    assert outcome.status is RolloutStatus.FAILED
    assert pacemaker.mode.exists()
    assert running.interrupted


@pytest.mark.parametrize(("action", "flag"), [(STOP, "--allow-pacemaker"), (FENCE, "--allow-reset")])
async def test_unplanned_action_keeps_maintenance_mode_until_recover_announces_it(
    running: Machines, pacemaker: FakePacemaker, action: Action, flag: str
) -> None:
    outcome = await restart(running, pacemaker, actions=(action,), has_attribute=False)
    assert (outcome.status, outcome.prevented_actions) == (RolloutStatus.FAILED, (action,))
    assert "crm_attribute -l reboot -N node1 -n pingd -v 1000" in outcome.next_step
    assert pacemaker.mode.exists()

    recovery = await plan_recovery(Shells(running), running.directory)
    assert recovery.impact.actions == (action,)
    assert required_flags(recovery) == (flag,)
    assert not recovery.inherited.checks
    running.clear_logs()
    assert (await running.recover(allow=all_overrides(recovery).checks)).status is RolloutStatus.DONE
    assert not pacemaker.mode.exists()
    assert "corosync" not in running["node1"].log


@pytest.mark.parametrize(
    ("changes", "kind"),
    [
        ({"node": "node2"}, DifferenceKind.PLACEMENT),
        ({"last_start": 2}, DifferenceKind.INTERRUPTED),
        ({"is_broken": True}, DifferenceKind.UNVERIFIED),
    ],
)
async def test_result_that_differs_from_the_plan_fails(
    running: Machines, pacemaker: FakePacemaker, changes: dict[str, object], kind: DifferenceKind
) -> None:
    outcome = await restart(running, pacemaker, RESOURCES, **changes)
    assert outcome.status is RolloutStatus.FAILED
    assert [difference.kind for difference in outcome.differences] == [kind]
    assert not pacemaker.mode.exists()
    assert not running.interrupted


async def test_resource_action_that_fails_during_the_change_is_reported(
    running: Machines, pacemaker: FakePacemaker
) -> None:
    plan = await plan_service_change(Shells(running), CLUSTER, CONF, FACTS, ServiceRequest("restart", ("node1",)))
    failing = f"cat {STATUS.with_name('failed-resource.xml')}"
    report = at(lambda: running["node1"].install("crm_mon", failing), RESOURCES, state=ProgressState.DONE)
    outcome = await running.apply(plan, report)
    assert outcome.status is RolloutStatus.FAILED
    assert {difference.kind for difference in outcome.differences} == {DifferenceKind.FAILED}
