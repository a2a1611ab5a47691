"""Pacemaker is not started on a node whose database would get it fenced, and a stale standby needs a flag."""

import pytest

from tests.support.simulation.data import SimulatedData
from tests.support.simulation.driver import Start
from tests.support.stored_data import OUTPUTS

pytestmark = pytest.mark.root


def test_start_of_a_crashed_former_primary_is_refused_with_any_flag(start: Start) -> None:
    driver = start("pair")
    driver.accept("stop node1")
    driver.cluster.nodes["node1"].stored_data = OUTPUTS["crashed-primary"]
    driver.cluster.nodes["node2"].stored_data = OUTPUTS["promoted"]
    assert "data-diverged" in driver.refusal_codes("start", "node1")
    driver.calls.clear()
    driver.accept("start node1", code=4)
    assert driver.calls == []
    driver.cluster.nodes["node1"].stored_data = OUTPUTS["copied"]
    driver.accept("start node1")


def test_standby_does_not_end_on_a_node_whose_database_has_crashed(start: Start) -> None:
    driver = start("pair")
    driver.accept("standby node2")
    driver.cluster.nodes["node2"].stored_data = OUTPUTS["crashed-primary"]
    driver.cluster.nodes["node1"].stored_data = OUTPUTS["promoted"]
    assert driver.refusal_codes("unstandby", "node2") == ["data-diverged"]
    driver.cluster.nodes["node2"].stored_data = OUTPUTS["copied"]
    driver.run("unstandby", "node2", "--yes")


def test_pacemaker_is_not_started_if_the_query_of_the_data_fails(start: Start) -> None:
    driver = start("pair")
    driver.accept("stop node1")
    node = driver.cluster.nodes["node1"]
    node.hides_data = True
    assert "fencing-unknown" in driver.refusal_codes("start", "node1")
    assert node.units == {}

    node.hides_data = False
    driver.at(lambda: setattr(node, "hides_data", True), step="start", state="running")
    driver.accept("start node1", code=1)
    assert "pacemaker" not in node.units


def test_reboot_does_not_start_pacemaker_if_the_database_has_crashed_meanwhile(start: Start) -> None:
    driver = start("pair")
    node = driver.cluster.nodes["node2"]
    driver.at(lambda: setattr(node, "stored_data", OUTPUTS["crashed-primary"]), step="reboot", state="done")
    driver.accept("reboot node2", code=1)
    assert "pacemaker" not in node.units


@pytest.mark.parametrize(("name", "needs_flag"), [("node1", False), ("node2", True)])
def test_first_start_without_the_last_primary_may_lose_data(start: Start, name: str, needs_flag: bool) -> None:
    driver = start("pair")
    driver.accept("stop")
    driver.cluster.nodes["node1"].stored_data = OUTPUTS["stopped-primary"]
    driver.cluster.nodes["node2"].stored_data = OUTPUTS["stopped-standby"]
    assert ("data-loss" in driver.refusal_codes("start", name)) == needs_flag


@pytest.mark.parametrize("line", ["start node2 node3", "apply --without node1"])
def test_cold_start_of_redis_may_lose_data_only_while_a_node_is_absent(start: Start, line: str) -> None:
    driver = start("promotable")
    driver.accept("stop")
    for node in driver.cluster.nodes.values():
        node.stored_cib = node.stored_cib.replace("pgsqlms", "redis")
    plan = driver.plan("start")
    assert ([service["effect"] for service in plan["impact"]["services"]], plan["required_flags"]) == (["starts"], [])
    assert "data-loss" in driver.refusal_codes(*line.split())


def test_standby_does_not_end_without_a_flag_if_the_query_of_the_data_fails(start: Start) -> None:
    driver = start("pair")
    driver.accept("standby node2")
    driver.cluster.nodes["node2"].hides_data = True
    assert driver.refusal_codes("unstandby", "node2") == ["fencing-unknown"]
    driver.run("unstandby", "node2", "--yes", "--allow-finding", "fencing-unknown")


@pytest.mark.parametrize(
    ("before", "line"),
    [("stop node2", "start node2"), ("standby node2", "unstandby node2"), ("maintenance on", "maintenance off")],
)
def test_each_start_of_an_instance_with_newer_data_is_announced(start: Start, before: str, line: str) -> None:
    driver = start("pair")
    driver.accept(before)
    nodes = driver.cluster.nodes
    nodes["node2"].roles.pop("db", None)
    nodes["node1"].stored_data = OUTPUTS["running-primary"]
    nodes["node2"].stored_data = SimulatedData(2, 0x9000000, {1: 0x800000}, is_primary=True).text()
    warnings = driver.plan(*line.split(), "--allow-harmless")["warnings"]
    assert [text for text in warnings if text.startswith("db on node2") and "cannot rejoin" in text]
