"""What a disturbed rollout reports, and in which state it leaves the nodes."""

import pytest

from tests.support.simulation.changes import changes_of
from tests.support.simulation.driver import KILLED, Start
from tests.support.simulation.leftovers import find_leftovers

pytestmark = pytest.mark.root

LOST = {"node-lost", "node-unreachable", "fencing"}


@pytest.mark.parametrize(
    ("line", "disturbance", "moment", "kinds", "running"),
    [
        ("restart", "node-dies:node3", "after-start-pacemaker", LOST, ["node1", "node2"]),
        ("restart", "node-dies:node1", "after-systemctl", LOST, ["node2", "node3"]),
        (
            "restart",
            "resource-crashes:node3",
            "after-stop-pacemaker",
            {"resource-stopped"},
            ["node1", "node2", "node3"],
        ),
        ("stop node1", "promote-fails", "stop-pacemaker", {"resource-failed"}, ["node1", "node2", "node3"]),
    ],
)
def test_deviation_halts_the_change_and_lets_pacemaker_recover(
    start: Start, line: str, disturbance: str, moment: str, kinds: set[str], running: list[str]
) -> None:
    driver = start("promotable")
    driver.at(disturbance, request=moment)
    outcome = driver.accept(line, code=1)
    assert {item["kind"] for item in outcome["deviations"]} >= kinds
    assert (outcome["result"], outcome["down_services"], outcome["missing"]) == ("failed", [], {})
    assert driver.nodes_that_ran("stop pacemaker") == ["node1"]
    assert [name for name, node in driver.cluster.nodes.items() if "pacemaker" in node.units] == running
    assert (driver.is_in_maintenance, driver.is_interrupted, driver.cluster.down_since) == (False, True, {})
    assert driver.last.ended - driver.last.began < 70


def test_restart_that_moves_resources_interrupts_the_service_only_as_planned(start: Start) -> None:
    driver = start("promotable")
    outcome = driver.accept("restart --move-resources")
    assert (outcome["deviations"], outcome["differences"], driver.cib_changes) == ([], [], [])
    assert sorted(driver.nodes_that_ran("stop pacemaker")) == list(driver.layout.names)


@pytest.mark.parametrize("name", ["reload", "reconfigure", "key", "member-remove"])
@pytest.mark.parametrize(
    ("moment", "flag", "result"),
    [("sums", "", "undone"), ("after-commit", "", "done"), ("after-commit", "--undo", "undone")],
)
def test_recovery_reports_its_true_result(start: Start, name: str, moment: str, flag: str, result: str) -> None:
    driver = start("corosync")
    change = changes_of(driver.layout, driver.cluster)[name]
    change.prepare(driver.workstation)
    driver.at("killed", request=moment)
    driver.accept(change.line, code=KILLED)
    assert (driver.accept(f"recover {flag}")["result"], driver.last_state) == (result, result)
    assert change.is_done(driver.cluster) if result == "done" else change.is_undone(driver.cluster)
    assert list(find_leftovers(driver.cluster, driver.layout)) == []
