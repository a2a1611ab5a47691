"""What a failover test does after a failure or an interruption in each of its steps."""

import pytest

from corotui.engine.record.journal import RunState
from tests.support.simulation.driver import KILLED, Start
from tests.support.simulation.leftovers import find_leftovers

pytestmark = pytest.mark.root

STEPS = ["fault", "observe", "restore", "verify"]


@pytest.mark.parametrize(
    ("case", "boots", "has_outage"),
    [
        ("quorum-device", [0, 0], False),
        ("switchover", [0, 0], True),
        ("fence --node node2", [0, 1], False),
        ("kill-corosync", [1, 0], True),
    ],
)
def test_case_passes_and_restores_the_cluster(
    start: Start, monkeypatch: pytest.MonkeyPatch, case: str, boots: list[int], has_outage: bool
) -> None:
    driver = start("pair")

    async def use_service(_: str) -> str:
        return "" if driver.cluster.hosts("db") else "down"

    monkeypatch.setattr("corotui.monitor.services.client_probe._run_command", use_service)
    driver.accept(f"failover-test --case {case} --probe-command true")
    (result,) = driver.events("case")
    assert (result["verdict"], result["problems"], result["client_outage"] > 0) == ("as-predicted", [], has_outage)
    assert [int(boot["before"] != boot["after"]) for boot in result["boots"]] == driver.boots == boots
    assert (driver.steps("done"), driver.last_state) == (STEPS, RunState.DONE)
    assert not any(note["is_warning"] for note in driver.events("note"))
    assert list(find_leftovers(driver.cluster, driver.layout)) == []


@pytest.mark.parametrize(
    ("disturbance", "step", "problem", "state"),
    [
        ("request-fails", "fault", "fault-failed", RunState.FAILED),
        ("node-dies:node1", "restore", "no-return", RunState.OPEN),
        ("promote-fails", "observe", "deviation", RunState.FAILED),
    ],
)
def test_failed_step_fails_the_case(start: Start, disturbance: str, step: str, problem: str, state: RunState) -> None:
    driver = start("promotable")
    driver.at(disturbance, request="fault" if step == "fault" else "after-fault")
    driver.accept("failover-test --case isolate --boot-timeout 40s --check-timeout 40s", code=1)
    (result,) = driver.events("case")
    assert (result["verdict"], driver.last_state) == ("failed", state)
    assert problem in [item["kind"] for item in result["problems"]]
    assert step in driver.steps("failed")


def test_no_fault_is_caused_in_a_cluster_that_has_degraded_since_the_plan(start: Start) -> None:
    driver = start("promotable")
    driver.at("colleague-stops:node3", event="note")
    driver.at(driver.settle, event="note")
    driver.accept("failover-test --case isolate --check-timeout 10s", code=4)
    assert (driver.steps("running"), driver.last_state) == ([], RunState.UNDONE)


def test_ctrl_c_ends_a_harmless_case_and_the_test(start: Start) -> None:
    driver = start("corosync")
    driver.at("ctrl-c", request="after-fault")
    driver.accept("failover-test --case link", code=130)
    assert [case["verdict"] for case in driver.events("case")] == ["interrupted"]
    assert (driver.steps("skipped"), driver.is_interrupted) == (["observe"], False)
    assert list(find_leftovers(driver.cluster, driver.layout)) == []


@pytest.mark.parametrize(
    ("case", "step", "started", "steps"),
    [
        ("kill-corosync", "observe", ("node1",), STEPS[2:]),
        ("switchover", "observe", (), STEPS[2:]),
        ("switchover", "verify", (), []),
    ],
)
def test_recovery_restores_the_cluster_without_a_flag(
    start: Start, case: str, step: str, started: tuple[str, ...], steps: list[str]
) -> None:
    driver = start("pair")
    driver.at("killed", step=step, state="running")
    driver.accept(f"failover-test --case {case}", code=KILLED)
    driver.settle()
    assert driver.run("recover", "--yes")["result"] == "undone"
    assert (driver.last.plans[0].impact.started, driver.steps("done")) == (started, steps)
    assert (list(find_leftovers(driver.cluster, driver.layout)), driver.is_interrupted) == ([], False)


def test_error_of_an_unfit_standby_is_shown_once_during_the_wait(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    async def fetch_errors(*_: object) -> tuple[str, ...]:
        return ("new timeline 4 forked off",)

    def diverge() -> None:
        monkeypatch.setattr("tests.support.simulation.agents._set_paf_scores", lambda *_: None)
        driver.cluster.cib.nodes["node1"].permanent["master-db"] = "-1"

    monkeypatch.setattr("corotui.changes.failover_test.observer.fetch_errors", fetch_errors)
    driver = start("promotable")
    driver.at(diverge, step="restore")
    driver.accept("failover-test --case switchover --check-timeout 70s", code=1)
    assert sum("timeline 4" in note["text"] for note in driver.events("note")) == 1
    assert "timeline 4" in driver.events("case")[0]["problems"][0]["what"]


def test_recovery_reports_an_outage_during_its_own_steps(start: Start) -> None:
    driver = start("promotable")
    driver.at("killed", step="restore")
    driver.accept("failover-test --case fence --node node3", code=KILLED)
    driver.at("colleague-moves:node2", step="verify")
    assert [outage["targets"] for outage in driver.accept("recover")["outages"]] == [["node2"]]
