"""Scenarios in which a change can easily violate an invariant."""

from dataclasses import replace

import pytest

from tests.support.simulation.changes import changes_of
from tests.support.simulation.driver import Start
from tests.support.simulation.layouts import LAYOUTS
from tests.support.simulation.scenarios import run_safely

pytestmark = pytest.mark.root


def test_recovery_lists_the_password_on_an_unreachable_node() -> None:
    run = run_safely("pair/fencing-add/killed@after-write#2,node-dies:node2@between")
    assert list(map(str, run.leftovers())) == ["password node2"]


@pytest.mark.parametrize("later", ["", ",queries-fail@between"])
def test_end_of_a_reboot_does_not_repeat_an_outage_that_is_over(later: str) -> None:
    run = run_safely(f"promotable/patch-node2/resource-crashes:node1@after-crm_attribute#2{later}/undo")
    stopped, *_, ended = run.workstation.invocations
    assert [service["name"] for service in stopped.outcome["down_services"]] == ["db"]
    assert (ended.outcome["result"], ended.outcome["down_services"]) == ("undone", [])


def test_outage_is_not_reported_as_current_while_queries_fail() -> None:
    run = run_safely("pair/restart-moving/queries-fail@after-!#2")
    assert run.workstation.invocations[0].code == 1


def test_fencing_is_not_enabled_with_a_device_that_was_edited_after_its_test(start: Start) -> None:
    driver = start("unfenced")
    driver.at("colleague-edits-device", step="enable", state="running")
    driver.accept(changes_of(driver.layout, driver.cluster)["fencing-add"].line, code=1)
    assert driver.cluster.cib.option("stonith-enabled") == "false"


def test_wait_for_a_shutdown_ends_if_its_operations_never_begin(start: Start) -> None:
    driver = start("promotable")
    driver.stall_operations()
    outcome = driver.accept("stop node3", code=1)
    assert [deviation["kind"] for deviation in outcome["deviations"]] == ["shutdown-blocked"]


def test_action_fails_if_a_colleague_reverts_it_before_the_last_query(start: Start) -> None:
    driver = start("promotable")
    driver.at("colleague-ends-maintenance", event="step-changed", state="done")
    outcome = driver.accept("maintenance on", code=1)
    assert [difference["kind"] for difference in outcome["differences"]] == ["no-effect"]


def test_last_node_is_not_brought_back_with_a_pacemaker_that_would_fence_a_stopped_node(start: Start) -> None:
    driver = start("pair")
    driver.accept("stop node2")
    driver.disturb("stop-fails")
    driver.accept("stop node1", code=1)
    driver.settle()
    assert driver.boots == [1, 0]


def test_refusal_after_the_commit_is_a_failure() -> None:
    run = run_safely("corosync/member-remove/node-crashes:node2@18")
    assert run.workstation.invocations[0].code == 1


def test_plan_announces_that_its_rollback_can_move_a_service_back() -> None:
    run = run_safely("preferred/member-remove/request-fails@40/undo+30/first")
    assert run.workstation.invocations[0].plans[0].impact.rollback_interruptions == ("db",)


@pytest.mark.parametrize(
    "scenario",
    [
        "sbd/fencing-add/colleague-moves:node2@21/recover+30/colleague",
        "pair/restart-moving/ssh-lost:node2@30/recover+30/colleague/pacemaker",
        "group/test-kill-corosync/killed@86/recover+2/colleague",
        "maintenance/member-remove/ssh-drops:node3@38,node-dies:node1@46/undo+2/first",
        "sbd/restart/killed@62,colleague-ends-maintenance@between,node-dies:node2@between/recover+2/colleague/first",
    ],
)
def test_result_is_true_about_an_outage_that_it_could_not_observe(scenario: str) -> None:
    run_safely(scenario)


def test_rollback_halts_before_a_service_returns_to_a_node_that_is_not_ready() -> None:
    run = run_safely("preferred/member-remove/killed@41,becomes-unready:node1@between/undo+30/colleague")
    assert any("readiness command" in invocation.last_message for invocation in run.workstation.invocations)


@pytest.mark.parametrize(
    ("scenario", "services"),
    [
        ("maintenance/start-all/request-fails@31,node-dies:node1@51/recover+30/first", [""]),
        (
            "maintenance/restart-together/colleague-stops:node1@84,colleague-ends-maintenance@103/recover+30/first",
            ["db"],
        ),
        ("group/patch-node2/killed@33,node-crashes:node3@between,colleague-stops:node1@between/recover+30", ["shared"]),
        ("maintenance/stop/killed@34,colleague-ends-maintenance@between/recover+30/colleague/first", ["db"]),
    ],
    ids=["201559", "201876", "202340", "203964"],
)
def test_result_lists_the_time_that_was_not_observed(scenario: str, services: list[str]) -> None:
    last = run_safely(scenario).workstation.invocations[-1]
    assert [period["service"] for period in last.outcome["not_observed"]] == services
    assert "not observed from" in last.last_message


@pytest.mark.parametrize(
    "scenario",
    [
        "unfenced/link/node-crashes:node3@22,killed@38/recover+2/first",
        "group/test-kill-corosync/false-fencing@116,queries-fail@135/undo+2",
        "preferred/test-link/killed@73,colleague-stops:node1@86/recover+2/first",
    ],
    ids=["100507", "203126", "203441"],
)
def test_output_omits_no_staged_file_second_copy_or_outage(scenario: str) -> None:
    run_safely(scenario)


@pytest.mark.parametrize(
    "scenario",
    [
        "unfenced/member-remove/node-crashes:node2@41,colleague-moves:node2@54/recover+2/colleague/first",
        "unfenced/standby/killed@21,node-dies:node2@between,colleague-stops:node3@between/undo+30",
        "promotable/maintenance/killed@16,node-crashes:node2@between,colleague-stops:node3@between/undo+30",
    ],
    ids=["200817", "202981", "203589"],
)
def test_recovery_does_no_harm_that_its_plan_has_not_announced(scenario: str) -> None:
    run_safely(scenario)


def test_failed_cleanup_of_a_quorum_device_is_not_a_success() -> None:
    run_safely("pair/qdevice/request-fails@qdevice-end#1/recover+30/colleague/first")


def test_recovery_announces_the_move_of_a_service_that_is_down_at_first() -> None:
    run = run_safely("unfenced/restart-moving/killed@45,monitor-fails@41/recover+2")
    assert run.workstation.invocations[1].code == 0


def test_rollback_keeps_the_nodelist_while_a_new_node_may_still_run() -> None:
    run = run_safely("preferred/member-add/queries-fail@105/undo+2/pacemaker")
    assert "may still be a member" in run.workstation.invocations[0].last_message


def test_rollback_that_would_reset_a_node_is_left_to_recover(start: Start) -> None:
    driver = start(replace(LAYOUTS["sbd"], size=1))
    driver.at("request-fails", request="start-pacemaker")
    driver.accept("member add node2", code=1)
    assert "not rolled back, because that would reset a node" in driver.last.last_message
    assert "corosync" in driver.cluster.nodes["node2"].units
    assert "reset" in driver.refusal_codes("recover", "--undo")
    driver.accept("recover")


def test_single_node_gets_a_second_one(start: Start) -> None:
    driver = start(replace(LAYOUTS["corosync"], size=1))
    assert driver.run("member", "add", "node2", "--yes")["result"] == "done"


def test_failover_test_keeps_its_standby_until_a_plan_has_announced_the_return() -> None:
    run = run_safely("group/test-switchover/stop-is-slow@61,colleague-moves:node3@91/recover+2")
    stopped, *_, recovered = run.workstation.invocations
    assert (stopped.code, recovered.code) == (1, 0)
    assert "node3 stays in standby" in stopped.last_message
    assert "ends automatically" not in stopped.last_message
    assert not run.leftovers()


def test_abandoned_failover_test_lists_the_standby_that_it_has_kept() -> None:
    run = run_safely("group/test-switchover/stop-is-slow@61,colleague-moves:node3@91/forget+2")
    assert "standby" in run.workstation.invocations[-1].last_message
    assert "automatically" not in run.workstation.invocations[-1].last_message
