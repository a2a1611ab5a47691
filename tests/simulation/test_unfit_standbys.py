"""Plans for a database whose standbys have no usable promotion score yet."""

from dataclasses import replace

import pytest

from tests.support.cibs import element
from tests.support.simulation.driver import Driver, Start
from tests.support.simulation.layouts import LAYOUTS

pytestmark = pytest.mark.root

PREFERENCE = element("rsc_location", rsc="vip", node="node2", score=5000)


def reject_standbys(driver: Driver, *names: str) -> None:
    for name in names:
        driver.cluster.cib.nodes[name].permanent["master-db"] = "-1000"


def without_address(start: Start, monkeypatch: pytest.MonkeyPatch, constraints: str = "") -> Driver:
    """Return a cluster whose standbys have lost the primary on node1, because its address has failed everywhere."""
    driver = start("promotable")
    monkeypatch.setattr("tests.support.simulation.agents._set_paf_scores", lambda *_: None)
    reject_standbys(driver, "node2", "node3")
    for name in ("node2", "node3"):
        driver.cluster.nodes[name].replicates = False
    for name in ("node3", "node2", "node1"):
        driver.as_colleague(
            "crm_attribute", "-N", name, "-l", "reboot", "-n", "fail-count-vip#start_0", "-v", "1000000"
        )
    if constraints:
        driver.as_colleague("cibadmin", "--create", "--scope=constraints", "--xml-text", constraints)
    driver.settle()
    return driver


def effects(plan: dict) -> list[tuple[str, list[str]]]:
    return [(service["effect"], service["nodes"]) for service in plan["impact"]["services"]]


@pytest.mark.parametrize("line", ["restart node1 node2 --move-resources", "stop node1", "standby node1"])
def test_stop_of_a_primary_without_successor_keeps_the_data_checks(start: Start, monkeypatch, line: str) -> None:
    driver = without_address(start, monkeypatch)
    assert "data-loss" in driver.refusal_codes(*line.split())


def test_stop_of_a_standby_risks_no_data(start: Start, monkeypatch) -> None:
    driver = without_address(start, monkeypatch)
    assert driver.plan("standby", "node3", "--allow-harmless")["impact"]["data"] == []


def test_cleanup_announces_the_switchover_to_a_preferred_standby(start: Start, monkeypatch) -> None:
    plan = without_address(start, monkeypatch, PREFERENCE).plan("cleanup", "db", code=4)
    assert effects(plan) == [("switches-over", ["node2"])]
    assert "once that standby is in sync" in str(plan)


def test_fix_announces_the_switchover_and_reports_it(start: Start, monkeypatch) -> None:
    with monkeypatch.context() as frozen_scores:
        driver = without_address(start, frozen_scores, PREFERENCE)
        driver.run("doctor", "--fix", "resource-failed", "--yes", code=4)
    assert "move vip from node1 to node2" in driver.last.messages

    for node in driver.cluster.nodes.values():
        node.replicates = True
    driver.workstation.run("doctor", "--fix", "resource-failed", "--yes", "--allow-pacemaker")
    assert list(driver.cluster.hosts("db")) == ["node2"]
    assert "db switched over from node1 to node2" in str((driver.last.documents, driver.last.messages))


def test_fix_reports_an_announced_switchover_that_is_still_to_come(start: Start, monkeypatch) -> None:
    driver = without_address(start, monkeypatch, PREFERENCE)
    driver.workstation.run("doctor", "--fix", "resource-failed", "--yes", "--allow-pacemaker")
    assert "db has not switched over to node2 yet" in str((driver.last.documents, driver.last.messages))


def test_repair_without_a_preference_needs_no_flag(start: Start, monkeypatch) -> None:
    plan = without_address(start, monkeypatch).plan("cleanup", "db")
    assert effects(plan) == [("starts", ["node1"])]


@pytest.mark.parametrize(("leave", "back"), [("standby node2", "unstandby node2"), ("stop node2", "start node2")])
def test_return_of_a_preferred_node_announces_the_switchover(start: Start, leave: str, back: str) -> None:
    layout = LAYOUTS["promotable"]
    driver = start(replace(layout, constraints=layout.constraints + PREFERENCE))
    driver.settle()
    driver.accept(leave)
    driver.settle()
    reject_standbys(driver, "node2")
    assert [effect for effect, _ in effects(driver.plan(*back.split(), code=4))] == ["switches-over"]
    driver.accept(back)
    driver.settle()
    assert list(driver.cluster.hosts("db")) == ["node2"]
