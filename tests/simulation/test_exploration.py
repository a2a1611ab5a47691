"""A seeded sample of the exploration, and the proof that each invariant can fail."""

from collections.abc import Callable
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from corotui.changes.actions import planner, run
from corotui.changes.reboot.drain import StandbyDrain
from corotui.engine.approve import overrides
from corotui.engine.guard import Guard
from corotui.engine.observe.write_watch import WriteWatch
from corotui.engine.outcome import Outcome
from corotui.engine.status import RolloutStatus
from corotui.engine.step_effect import LiveCluster
from corotui.ssh import file_scripts
from tests.support.simulation.exploration import all_changes, scenario_of
from tests.support.simulation.scenarios import Scenario, run_safely, run_scenario

pytestmark = pytest.mark.root


@pytest.mark.parametrize(
    "seed", [*range(10), *(pytest.param(seed, marks=pytest.mark.repetition) for seed in range(10, 40))]
)
def test_disturbed_change_violates_no_invariant(seed: int) -> None:
    result = run_scenario(scenario_of(seed, all_changes()))
    assert not result.violations, result.describe()


@pytest.mark.parametrize(
    "scenario",
    [
        "preferred/restart-moving/killed@58/recover+2/colleague",
        "group/test-switchover/ssh-lost:node2@107/undo+30/colleague",
        "maintenance/member-add/killed@87,colleague-moves:node3@between/undo+30",
        "sbd/member-add/start-always-fails@106,killed@112/undo+30",
        "group/restart-moving/killed@98/recover+2/harmless",
        "unfenced/test-switchover/killed@53/recover+30",
    ],
)
def test_recovery_is_timed_and_guarded(scenario: str) -> None:
    result = run_scenario(scenario)
    assert not result.violations, result.describe()


def test_every_undisturbed_change_succeeds() -> None:
    names = [change for layout, change in all_changes() if layout == "promotable"]
    codes = {name: [item.code for item in run_safely(f"promotable/{name}").workstation.invocations] for name in names}
    assert codes == {name: [0] for name in names}


def test_name_reproduces_a_run() -> None:
    first = run_safely("promotable/standby/node-crashes:node3@20,killed@24/undo+2")
    second = run_scenario(Scenario.parse(str(first.scenario)))
    assert first.cluster.trace == second.cluster.trace


def hide_interruptions(patch: pytest.MonkeyPatch) -> None:
    real = planner.with_impact

    def with_impact(*arguments: object) -> object:
        plan = real(*arguments)
        return replace(plan, impact=replace(plan.impact, services=()))

    patch.setattr(planner, "with_impact", with_impact)
    patch.setattr(Guard, "_judge", lambda *_: "")


def keep_standby(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(StandbyDrain, "release", AsyncMock())


def keep_staged_files(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(file_scripts, "UNSTAGE", replace(file_scripts.UNSTAGE, body="true"))


def wait_without_end(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(run, "_PAUSE", 3600.0)


def report_success(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(run, "describe_result", lambda *_: Outcome(RolloutStatus.DONE, "Done."))


def require_no_flag(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(overrides, "_resource_refusals", lambda _: ())


def skip_guard(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Guard, "ask", AsyncMock(return_value=""))


def skip_readiness_commands(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(LiveCluster, "run_ready_command", AsyncMock(return_value=None))


def ignore_hanging_writes(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(WriteWatch, "query", AsyncMock())


@pytest.mark.parametrize(
    ("sabotage", "scenario", "invariant"),
    [
        (hide_interruptions, "promotable/standby", "unannounced interruption"),
        (keep_standby, "pair/patch-node1/start-always-fails@after-crm_attribute#1", "service held down"),
        (wait_without_end, "promotable/standby", "endless run"),
        (keep_staged_files, "corosync/reload/killed@after-stage#1", "leftover staged file"),
        (report_success, "promotable/standby/request-fails@crm_attribute#1", "untrue success"),
        (require_no_flag, "promotable/standby//recover/harmless", "interruption without its flag"),
        (skip_guard, "promotable/standby", "unguarded step"),
        (
            skip_readiness_commands,
            "preferred/patch-node1/becomes-unready:node1@after-hold#1",
            "unannounced unready host",
        ),
        (ignore_hanging_writes, "pair/patch-node2", "missing wait"),
    ],
)
def test_sabotaged_product_violates_an_invariant(
    monkeypatch: pytest.MonkeyPatch, sabotage: Callable, scenario: str, invariant: str
) -> None:
    sabotage(monkeypatch)
    result = run_scenario(scenario)
    assert invariant in [violation.invariant for violation in result.violations], result.describe()
