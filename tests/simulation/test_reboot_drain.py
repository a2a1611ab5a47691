"""A reboot stops a node only after its services have moved as planned."""

import pytest

from tests.support.simulation.driver import Start
from tests.support.simulation.scenarios import run_safely

pytestmark = pytest.mark.root


def test_node_that_has_become_the_primary_since_the_plan_is_not_drained(start: Start) -> None:
    driver = start("promotable")

    def move_primary() -> None:
        driver.disturb("colleague-moves:node2")
        driver.settle()

    driver.at(move_primary, step="check", state="running")
    driver.accept("reboot node2 --check-timeout 10s", code=4)
    assert driver.cluster.hosts("db") == ["node2"]
    assert not [line for line in driver.cib_changes if "standby" in line]
    assert driver.boots == [0, 0, 0]


def test_node_is_not_stopped_if_its_service_has_found_no_other_node(start: Start) -> None:
    """No operation fails, so only the state of the service shows the problem."""
    driver = start("promotable")

    def lose_replicas() -> None:
        for name in ("node2", "node3"):
            driver.cluster.cib.nodes[name].permanent["master-db"] = "-1000"

    driver.at(lose_replicas, request="after-crm_attribute")
    driver.accept("reboot node1", code=1)
    assert driver.nodes_that_ran("stop pacemaker") == []
    assert (driver.cluster.hosts("db"), driver.standbys) == (["node1"], [])


def test_standby_stays_if_its_end_would_cause_an_unannounced_switchover(start: Start) -> None:
    driver = start("promotable")
    driver.at("colleague-moves:node2", request="after-stop")
    driver.accept("reboot node2", code=1)
    assert (driver.cluster.harms, driver.standbys, driver.is_interrupted) == ([], ["node2"], True)


@pytest.mark.parametrize("kind", ["node-dies", "colleague-stops"])
def test_drain_ends_as_soon_as_the_only_other_node_is_gone(start: Start, kind: str) -> None:
    driver = start("pair")
    driver.at(f"{kind}:node2", request="after-crm_attribute")
    outcome = driver.accept("reboot node1", code=1)
    assert "node-lost" in [deviation["kind"] for deviation in outcome["deviations"]]
    assert driver.cluster.hosts("db") == ["node1"]
    assert driver.cluster.up_since["db"] - driver.cluster.disturbed_at[0] < 45


def test_drain_does_not_wait_for_the_connection_to_a_dead_node(start: Start) -> None:
    driver = start("pair")
    driver.at(lambda: driver.at("node-dies:node2", request="pacemaker"), request="after-crm_attribute")
    driver.accept("reboot node1", code=1)
    assert driver.last.interventions[-1].at - driver.cluster.disturbed_at[0] < 20


def test_colleagues_move_during_a_reboot_is_marked() -> None:
    outcome = run_safely("promotable/patch-node2/colleague-moves:node3@packages#1").workstation.invocations[0].outcome
    assert [(outage["targets"], outage["cause"]) for outage in outcome["outages"]] == [(["node3"], "someone-else")]
