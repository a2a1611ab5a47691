"""The verdicts of failover cases, and what follows from them."""

import pytest

from tests.support.simulation.driver import Driver, Start

pytestmark = pytest.mark.root


def results(driver: Driver) -> list[tuple[str, list[str]]]:
    return [(case["verdict"], [problem["kind"] for problem in case["problems"]]) for case in driver.events("case")]


def test_no_case_follows_a_failed_case_although_the_cluster_is_healthy_again(start: Start) -> None:
    driver = start("promotable")
    driver.disturb("false-fencing")
    driver.accept("failover-test --case isolate --case kill-corosync", code=1)
    assert len(driver.events("plan")[0]["cases"]) == 2
    assert results(driver) == [("failed", ["not-reset"])]
    assert sum(driver.boots) == 1


def test_node_that_keeps_running_after_its_fencing_is_rebooted(start: Start) -> None:
    driver = start("promotable")
    driver.disturb("false-fencing")
    driver.accept("failover-test --case isolate", code=1)
    assert driver.nodes_that_ran("systemctl reboot --force") == ["node1"]
    assert (driver.boots, driver.cluster.hosts("db")) == ([1, 0, 0], ["node2"])
