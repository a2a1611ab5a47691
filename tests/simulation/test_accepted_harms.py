"""No kind of change, and no recovery, does more harm than the operator has accepted."""

import json
from dataclasses import replace

import pytest

from tests.support.simulation.clock import EPOCH
from tests.support.simulation.driver import KILLED, SINGLE, Driver, Start
from tests.support.simulation.queries import Queries
from tests.support.simulation.scenarios import run_safely

pytestmark = pytest.mark.root

PREFERS_NODE1 = replace(SINGLE, constraints='<rsc_location id="home" rsc="db" node="node1" score="100"/>')
NOT_ON_NODE1 = 'test "$COROTUI_NODE" != node1'
RETURNS = [
    ("", "reboot node1"),
    ("", "restart node1 --move-resources"),
    ("stop node1", "start node1"),
    ("standby node1", "unstandby node1"),
]


def set_readiness_command(driver: Driver, line: str) -> None:
    with (driver.directory.path / "cluster.toml").open("a") as file:
        file.write(f"\n[[service]]\nname = 'db'\nready = '{line}'\n")


@pytest.mark.parametrize("is_ready", [False, True])
@pytest.mark.parametrize(("earlier", "line"), RETURNS)
def test_service_moves_back_only_to_a_ready_node(start: Start, earlier: str, line: str, is_ready: bool) -> None:
    driver = start(PREFERS_NODE1)
    if earlier:
        driver.accept(earlier)
    set_readiness_command(driver, "true" if is_ready else NOT_ON_NODE1)
    result = driver.workstation.run(*line.split(), "--yes", accepts=True)
    driver.settle()
    (host,) = driver.cluster.hosts("db")
    assert (result.crash, result.code == 0, host == "node1") == ("", is_ready, is_ready)


def test_failover_test_does_not_begin_if_the_service_would_return_to_an_unready_node(start: Start) -> None:
    driver = start(PREFERS_NODE1)
    set_readiness_command(driver, NOT_ON_NODE1)
    driver.accept("failover-test --case switchover", code=4)
    assert driver.cluster.harms == []


def test_readiness_command_does_not_keep_a_service_down(start: Start) -> None:
    driver = start(PREFERS_NODE1)
    driver.accept("standby node2 node3")
    driver.accept("stop node1")
    set_readiness_command(driver, "false")
    driver.accept("start node1")
    assert driver.cluster.hosts("db") == ["node1"]


@pytest.mark.parametrize("line", ["standby node2", "stop node2", "reboot node2"])
def test_unknown_replication_is_not_harmless(start: Start, line: str) -> None:
    driver = start("pair")
    driver.break_query("replication")
    driver.run(*line.split(), "--yes", "--allow-harmless", code=4)
    assert driver.calls == []


@pytest.mark.parametrize("line", ["standby node2", "stop node2"])
def test_last_standby_is_not_stopped_if_the_other_one_disconnects_after_the_plan(start: Start, line: str) -> None:
    driver = start("promotable")
    driver.at(lambda: setattr(driver.cluster.nodes["node3"], "replicates", False), event="plan")
    result = driver.workstation.run(*line.split(), "--yes", "--allow-harmless")
    assert (result.code in (1, 4), driver.calls, driver.is_interrupted) == (True, [], False)


def test_reboot_takes_no_standby_down_while_the_replication_is_unknown(start: Start) -> None:
    driver = start("promotable")
    driver.at(lambda: driver.break_query("replication"), step="rejoin", state="done")
    driver.run("reboot", "node2", "node3", "--yes", "--allow-harmless", "--check-timeout", "60s", code=1)
    assert sum(driver.boots) == 1


def test_plan_of_a_reboot_announces_waiting_writes_beside_the_switchover(start: Start) -> None:
    (service,) = start("pair").plan("reboot", code=4)["impact"]["services"]
    assert (service["effect"], service["writes_wait"]) == ("switches-over", True)


@pytest.mark.parametrize("layout", ["promotable", "pair"])
def test_only_the_first_directory_inherits_the_switchover_of_a_reboot(start: Start, layout: str) -> None:
    driver = start(layout)
    driver.at("killed", step="stop", state="done")
    driver.accept("reboot", code=KILLED)
    driver.plan("recover")
    with driver.workstation.colleague():
        driver.run("recover", "--yes", code=4)
        driver.run("recover", "--yes", "--allow-pacemaker")
    assert set(driver.boots) == {1}


def test_takeover_does_not_inherit_a_degraded_cluster(start: Start) -> None:
    driver = start("promotable")
    driver.cluster.nodes["node3"].replicates = False
    driver.at("killed", step="stop", state="done")
    driver.accept("reboot node3", code=KILLED)
    driver.plan("recover")
    with driver.workstation.colleague():
        assert driver.refusal_codes("recover") == ["degraded"]


def test_recovery_of_a_harmless_reboot_inherits_no_harm(start: Start) -> None:
    driver = start("promotable")
    driver.at("killed", step="resume", state="done")
    driver.run("reboot", "node2", "node3", "--yes", "--allow-harmless", code=KILLED)
    driver.plan("recover")
    driver.accept(f"standby node{driver.boots.index(1) + 1}")
    driver.run("recover", "--yes", code=4)
    assert sum(driver.boots) == 1


@pytest.mark.parametrize(
    ("moment", "words", "code"), [("crm_attribute", (), 0), ("after-crm_attribute", ("--undo",), 4)]
)
def test_recovery_inherits_an_interruption_only_until_it_has_happened(
    start: Start, moment: str, words: tuple, code: int
) -> None:
    driver = start(PREFERS_NODE1)
    driver.at("killed", request=moment)
    driver.accept("standby node1", code=KILLED)
    driver.settle()
    assert driver.plan("recover", *words, code=code)["required_flags"] == ["--allow-pacemaker"]


def test_accepting_an_unknown_replication_does_not_accept_a_disconnected_target(
    start: Start, monkeypatch: pytest.MonkeyPatch
) -> None:
    driver = start("promotable")
    query = Queries.replication
    driver.cluster.nodes["node2"].replicates = False
    driver.break_query("replication")
    driver.at(lambda: monkeypatch.setattr(Queries, "replication", query), event="plan")
    driver.accept("move db node2", code=4)
    assert driver.cluster.hosts("db") == ["node1"]


def test_votes_are_not_added_while_a_member_shuts_down() -> None:
    run = run_safely("promotable/qdevice/colleague-stops:node3@qdevice-certificate#4")
    assert run.cluster.harms == []


def test_recovery_ends_maintenance_mode_for_a_crashed_service_although_a_node_is_stopped(start: Start) -> None:
    driver = start("promotable")
    driver.at("colleague-stops:node3", request="after-crm_attribute")
    driver.accept("restart", code=1)
    driver.settle()
    driver.at("resource-crashes:node1", event="note")
    driver.workstation.run("recover", "--yes", accepts=True)
    driver.settle()
    assert (driver.is_in_maintenance, bool(driver.cluster.hosts("db"))) == (False, True)


@pytest.mark.parametrize(("layout", "result"), [("pair", "missed"), ("promotable", "met")])
@pytest.mark.parametrize("line", ["reboot", "failover-test --case fence --node node2"])
def test_hanging_writes_count_against_the_target(start: Start, tmp_path, layout: str, result: str, line: str) -> None:
    driver = start(layout)
    outcome = driver.accept(f"{line} --recovery-target 15s -o {tmp_path}/report.json")
    assert json.loads((tmp_path / "report.json").read_text())["target_result"] == result
    reported = [(item["since"] - EPOCH, item["until"] - EPOCH) for item in outcome["outages"] if item["writes_hung"]]
    assert reported == [pytest.approx(wait[1:], abs=2.5) for wait in driver.cluster.ended_waits]


def test_target_is_not_verified_if_the_primary_does_not_answer(start: Start, tmp_path) -> None:
    driver = start("pair")
    driver.at("replication-queries-fail", step="stop", state="done")
    driver.accept(f"reboot node2 --recovery-target 15s -o {tmp_path}/report.json")
    report = json.loads((tmp_path / "report.json").read_text())
    assert (report["target_result"], len(report["writes_not_verified"])) == ("not-verified", 1)


def test_standby_of_the_last_standby_reports_that_writes_hang(start: Start) -> None:
    outcome = start("pair").accept("standby node2")
    assert [(item["writes_hung"], item["until"]) for item in outcome["outages"]] == [(True, None)]


@pytest.mark.parametrize(("node", "is_tested"), [("node1", True), ("node2", False)])
def test_failover_test_says_if_no_standby_was_promoted(start: Start, tmp_path, node: str, is_tested: bool) -> None:
    start("promotable").accept(f"failover-test --case fence --node {node} -o {tmp_path}/report.md")
    assert ("| promotion | not tested" not in (tmp_path / "report.md").read_text()) is is_tested


def test_recovery_needs_an_approval_and_the_flags_for_what_is_used_up_or_unknown(start: Start) -> None:
    driver = start("promotable")
    driver.at("killed", step="start", state="done")
    driver.accept("key rotate", code=KILLED)
    driver.calls.clear()
    flags = ("--allow-quorum-loss", "--allow-finding", "outcome-unknown")
    assert set(driver.refusal_codes("recover", "--undo")) == {"quorum", "outcome-unknown"}
    driver.run("recover", "--undo", *flags, code=4)
    assert driver.calls == []
    assert driver.run("recover", "--undo", "--yes", *flags)["result"] == "undone"


def test_recovery_inherits_a_loss_of_quorum_that_has_not_happened(start: Start) -> None:
    driver = start("corosync")
    driver.at("killed", step="commit", state="done")
    driver.accept("key rotate", code=KILLED)
    assert driver.run("recover", "--yes")["result"] == "done"


def test_maintenance_mode_needs_no_flag_while_the_state_of_a_service_is_unknown(start: Start) -> None:
    driver = start("promotable")
    driver.cluster.nodes["node1"].has_silent_bmc = True
    driver.disturb("node-dies:node1")
    driver.settle()
    assert driver.plan("maintenance", "on")["required_flags"] == []
