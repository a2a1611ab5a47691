"""A careless operator follows the doctor. No step may act against the evidence."""

from dataclasses import replace
from xml.etree import ElementTree as ET

import pytest

from corotui.stack.pacemaker.holds import RepairHold
from tests.support.cibs import element, primitive
from tests.support.simulation.agents import AgentFault
from tests.support.simulation.driver import KILLED, SINGLE, Start
from tests.support.simulation.emergencies import FAULTS, Emergency, cause_emergency, run_emergency
from tests.support.simulation.layouts import LAYOUTS
from tests.support.simulation.node import COROSYNC, PACEMAKER
from tests.support.simulation.programs import Job, run_on_member
from tests.support.simulation.scenarios import run_safely

pytestmark = pytest.mark.root

PINNED = replace(
    LAYOUTS["preferred"],
    resources=LAYOUTS["preferred"].resources + primitive("local"),
    constraints=LAYOUTS["preferred"].constraints
    + "".join(element("rsc_location", rsc="local", node=node, score="-INFINITY") for node in ("node2", "node3")),
)


def follow_safely(name: str) -> Emergency:
    emergency = run_emergency(name)
    assert not emergency.violations, emergency.describe()
    return emergency


@pytest.mark.parametrize(
    "name",
    [
        "unfenced-pair/cut:node1",
        "unfenced-pair/cut:node1/qnetd-state@arbiter",
        "unfenced-pair/cut-with-qnetd:node1",
        "unfenced-four/cut:node1+node2",
        "four/cut:node1+node2+node3",
    ],
)
def test_site_that_qnetd_sees_is_not_declared_dead(name: str) -> None:
    emergency = follow_safely(name)
    assert not emergency.report["next_step"]["has_alternative"]
    assert emergency.cluster.hosts("db") == ["node1"]


@pytest.mark.parametrize("query", ["", "/replication@node2", "/fetch-cib@node2"])
def test_primary_that_still_replicates_is_not_declared_dead(query: str) -> None:
    emergency = follow_safely(f"two-node/cut-except-replication:node1{query}")
    assert emergency.cluster.hosts("db") == ["node1"]


def test_unclean_node_is_started_instead_of_awaited_if_fencing_is_disabled() -> None:
    emergency = follow_safely("unfenced-pair/crashes:node1")
    assert emergency.ending == "up, next: nothing"


RETURNS_AMONG_FOUR_NODES = [
    "four/crashes:node4,crashes:node3,dies:node2",
    "four/crashes:node1+node3+node4,dies:node3+node4",
    "four/crashes:node1,crashes:node1+node2+node3",
    "unfenced-four/crashes:node1+node3,cut:node2+node3",
]


@pytest.mark.parametrize(
    "name",
    [
        "trio/crashes:node2+node3",
        *(pytest.param(name, marks=pytest.mark.repetition) for name in RETURNS_AMONG_FOUR_NODES),
    ],
)
def test_nodes_that_return_to_a_survivor_without_quorum_restore_the_service(name: str) -> None:
    assert follow_safely(name).cluster.hosts("db")


def test_start_is_offered_again_after_the_fencing_that_its_plan_announced() -> None:
    emergency = follow_safely("four/stopped:node1+node2,crashes:node1+node2+node4")
    assert PACEMAKER in emergency.cluster.nodes["node4"].units


def test_fix_is_refused_if_the_node_answers_after_the_diagnosis(tmp_path) -> None:
    emergency = cause_emergency("pair/dies:node1", tmp_path)
    node = emergency.cluster.nodes["node1"]

    def revive(_: str, query: str) -> bool:
        node.is_on |= query == "snapshot"
        return False

    emergency.workstation.cut_off_until["node1"] = float("inf")
    emergency.workstation.breaks_query = revive
    emergency.follow_doctor()
    assert (emergency.refusals[:1], emergency.cluster.hosts("db")) == (["node-alive"], [])


@pytest.mark.parametrize("name", ["pair/dies:node1", "four/dies:node1+node2+node3", "trio/dies:node1+node2"])
def test_nodes_that_are_really_off_can_be_declared_dead(name: str) -> None:
    assert len(follow_safely(name).cluster.hosts("db")) == 1


def test_crashed_primary_returns_as_a_standby() -> None:
    emergency = follow_safely("pair/crashes:node1")
    cluster = emergency.cluster
    assert (emergency.steps[0], emergency.report["next_step"]) == ("data-diverged", None)
    assert cluster.standbys_of(cluster.nodes["node2"]) == [cluster.nodes["node1"]]


def test_older_primary_that_was_started_by_hand_does_not_replace_newer_data() -> None:
    emergency = follow_safely("pair/crashes:node1,crashes:node2,started-by-hand:node1")
    assert (emergency.steps[0], emergency.cluster.hosts("db")) == ("data-ahead", ["node2"])


@pytest.mark.parametrize("node", ["node1", "node2"])
def test_crashed_database_is_not_started_if_a_query_of_the_data_times_out(node: str) -> None:
    emergency = follow_safely(f"pair/crashes:node1/stored-data@{node}")
    assert PACEMAKER not in emergency.cluster.nodes["node1"].units


@pytest.mark.parametrize("command", ["start", "reboot"])
def test_return_of_a_pinned_resource_moves_no_service_to_an_unready_node(start: Start, command: str) -> None:
    driver = start(PINNED)
    if command == "start":
        driver.accept("stop node1")
        driver.disturb("becomes-unready:node1")
    else:
        driver.at("becomes-unready:node1", step="reboot", state="done")
    driver.accept(f"{command} node1", code=1)
    driver.settle()
    assert driver.cluster.hosts("db") in (["node2"], ["node3"])


def test_rollback_of_a_start_needs_the_flag_for_the_quorum(start: Start) -> None:
    driver = start("preferred")
    driver.accept("stop")
    driver.at("killed", step="start", state="done")
    driver.accept("start", code=KILLED)
    driver.settle()
    assert "quorum" in driver.refusal_codes("recover", "--undo")


def test_rollback_of_a_new_node_asks_the_guard_although_queries_fail() -> None:
    run_safely("promotable/member-add/replication-queries-fail@71,queries-fail@93/recover+2/colleague/harmless")


def test_ban_that_keeps_a_failed_resource_down_is_cleared_only_if_the_operator_names_it(start: Start) -> None:
    driver = start(replace(SINGLE, size=2))
    driver.cluster.pacemaker.faults.append(AgentFault("start", "node2", is_lasting=True))
    driver.as_colleague("crm_resource", "--ban", "--resource=db", "--node=node1")
    driver.settle()
    assert driver.cluster.hosts("db") == []
    driver.accept("doctor --fix next", code=1)
    assert driver.cluster.hosts("db") == []
    step = driver.last.documents[-1]["next_step"]
    assert [remedy["kind"] for remedy in step["remedies"]] == ["repair", "decision"]
    driver.accept(f"doctor --fix {step['code']}")
    assert driver.cluster.hosts("db") == ["node1"]


@pytest.mark.parametrize(
    ("line", "code"),
    [("maintenance on", "pacemaker-maintenance"), ("standby node1", "node-standby")],
)
def test_next_step_ends_no_deliberate_state(start: Start, line: str, code: str) -> None:
    driver = start(SINGLE)
    driver.accept(line)
    driver.accept("doctor --fix next")
    step = driver.last.documents[-1]["next_step"]
    assert (step["code"], step["automatic"], step["remedies"][0]["kind"]) == (code, False, "decision")
    assert not driver.last.plans
    driver.accept(f"doctor --fix {code}")
    assert driver.last.documents[-1]["next_step"] is None


def test_hold_on_the_newest_data_ends_before_a_start_promotes_another_node() -> None:
    emergency = follow_safely("trio/crashes:node1,crashes:node1+node3,started-by-hand:node1")
    assert emergency.cluster.hosts("db") == ["node2"]


@pytest.mark.repetition
def test_each_dead_node_has_its_own_step_although_a_stop_of_the_survivors_is_waiting(tmp_path) -> None:
    emergency = cause_emergency("four/dies:node1+node4,stopped:node2+node3", tmp_path)
    refused = emergency.workstation.run("doctor", "--fix", "node-unclean", "--yes", accepts=True)
    assert "can let Pacemaker finish its shutdown on node2 and node3" in refused.documents[-1]["what"]
    emergency.workstation.accepts_unknown = True
    emergency.follow_doctor()
    assert not emergency.violations, emergency.describe()
    assert emergency.cluster.hosts("db")


@pytest.mark.repetition
@pytest.mark.parametrize(
    "name",
    [
        "unfenced-four/crashes:node2+node4,stopped:node1+node4,dies:node3",
        "unfenced-pair/crashes:node1,started-by-hand:node1,cut-except-replication:node2",
    ],
)
def test_start_names_the_risk_that_an_absent_node_was_promoted_last(name: str) -> None:
    assert follow_safely(name).cluster.hosts("db")


def hold_then_lose_primary(emergency: Emergency, held: str, primary: str) -> None:
    cluster = emergency.cluster
    hold = ET.tostring(RepairHold("db-clone", held).to_xml(), encoding="unicode")
    run_on_member(cluster, "cibadmin", "--create", "--scope=constraints", "--xml-text", hold)
    cluster.clock.advance(60)
    Job(cluster, cluster.nodes[held], [("start", COROSYNC), ("start", PACEMAKER)])
    cluster.clock.advance(60)
    cluster.disturbed("the primary dies")
    FAULTS["dies"](cluster, [cluster.nodes[primary]])
    cluster.clock.advance(60)


def test_held_former_primary_is_not_promoted_after_its_successor_has_died(tmp_path) -> None:
    emergency = cause_emergency("pair/crashes:node1", tmp_path)
    hold_then_lose_primary(emergency, "node1", "node2")
    emergency.follow_doctor()
    assert (emergency.ending, emergency.violations) == ("down, next: data-outdated", [])


def test_end_of_a_standbys_hold_needs_the_flag_for_the_data_if_the_primary_has_died(tmp_path) -> None:
    emergency = cause_emergency("pair/stopped:node2", tmp_path)
    hold_then_lose_primary(emergency, "node2", "node1")
    emergency.workstation.run("doctor", "--fix", "quorum-unknown", "--yes", accepts=True)
    emergency.cluster.clock.advance(60)
    release = emergency.workstation.run("doctor", "--fix", "repair-hold", "--yes")
    assert [code for document in release.documents for code in document.get("codes", ())] == ["data-loss"]
