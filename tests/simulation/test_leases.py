"""A dangerous intermediate state ends on the nodes, even if corotui is killed."""

from dataclasses import replace

import pytest

from corotui.stack.pacemaker.moves import MOVE_LIFETIME
from tests.support.cibs import prefer
from tests.support.simulation.agents import AgentFault
from tests.support.simulation.cluster import QUORUM_LOSS, Harm
from tests.support.simulation.driver import KILLED, SINGLE, Driver, Start
from tests.support.simulation.node import QDEVICE
from tests.support.simulation.scenarios import run_safely

pytestmark = pytest.mark.root

TIED = replace(SINGLE, constraints=prefer("db", "node1", "INFINITY"))
SLOW = replace(
    SINGLE,
    resources=SINGLE.resources.replace(
        "<operations>", '<operations><op id="s" name="stop" interval="0" timeout="300s"/>'
    ),
)


def renewals(driver: Driver) -> list[str]:
    return [line for line in driver.cib_changes if "--modify" in line]


def test_ban_of_a_killed_move_expires_so_that_the_service_returns(start: Start) -> None:
    driver = start(TIED)
    driver.at("killed", request="after-cibadmin")
    driver.accept("move db node2", KILLED)
    driver.cluster.clock.advance(MOVE_LIFETIME - 10)
    assert driver.cluster.hosts("db") == ["node2"]
    driver.cluster.clock.advance(20)
    assert driver.cluster.hosts("db") == ["node1"]
    driver.accept("recover")
    assert (driver.cluster.hosts("db"), driver.cluster.cib.constraints("corotui")) == (["node1"], [])
    assert not renewals(driver)


def test_ordinary_move_needs_no_renewal(start: Start) -> None:
    driver = start("promotable")
    driver.accept("move db node2")
    assert not renewals(driver)


@pytest.mark.parametrize("is_killed", [False, True])
def test_slow_move_renews_its_constraint(start: Start, is_killed: bool) -> None:
    driver = start(SLOW)
    driver.place_service("node1")
    driver.cluster.pacemaker.faults.append(AgentFault("stop", "node1", is_slow=True))
    if is_killed:
        driver.at("killed", request="after-cibadmin")
        driver.accept("move db node3", KILLED)
    assert driver.accept("recover" if is_killed else "move db node3")["result"] == "done"
    assert driver.cluster.hosts("db") == ["node3"]
    assert renewals(driver)


def test_constraint_of_a_killed_move_outlasts_a_slow_switchover(start: Start) -> None:
    driver = start("promotable")
    driver.cluster.pacemaker.faults += [AgentFault(task, "", is_slow=True) for task in ("demote", "promote")]
    driver.at("killed", request="after-cibadmin")
    driver.accept("move db node2", KILLED)
    driver.cluster.clock.advance(600)
    assert [(node, task) for node, name, task, _ in driver.cluster.operations if name == "db"][-2:] == [
        ("node1", "demote"),
        ("node2", "promote"),
    ]


def device_nodes(driver: Driver) -> list[str]:
    return [name for name, node in driver.cluster.nodes.items() if QDEVICE in node.units and node.is_enabled(QDEVICE)]


def has_timers(driver: Driver) -> bool:
    return any(node.timers for node in driver.cluster.nodes.values())


def test_nodes_start_the_device_if_corotui_is_killed_after_the_reload(start: Start) -> None:
    driver = start("group")
    driver.at("killed", request="after-while-running")
    driver.accept("qdevice add arbiter --algorithm lms", KILLED)
    driver.cluster.clock.advance(5)
    assert (device_nodes(driver), has_timers(driver)) == (["node1", "node2", "node3"], False)
    driver.disturb("node-dies:node3")
    driver.settle()
    assert Harm(QUORUM_LOSS, "") not in [harm for _, harm in driver.cluster.harms]


def test_timer_starts_nothing_before_the_reload_and_ends_with_the_rollback(start: Start) -> None:
    driver = start("group")
    driver.at("killed", request="after-commit")
    driver.accept("qdevice add arbiter --algorithm lms", KILLED)
    driver.settle()
    assert (device_nodes(driver), has_timers(driver)) == ([], True)
    driver.accept("recover --undo")
    assert not has_timers(driver)
    assert not any(node.is_enabled(QDEVICE) for node in driver.cluster.nodes.values())


def test_nodes_start_the_device_again_if_its_removal_is_killed(start: Start) -> None:
    driver = start("pair")
    driver.at("killed", request="after-stage")
    driver.accept("qdevice remove", KILLED)
    assert not device_nodes(driver)
    driver.cluster.clock.advance(65)
    assert device_nodes(driver) == ["node1", "node2"]


SEEDS = {
    100025: "sbd/restart/colleague-stops:node1@check-resource#19,"
    "resource-crashes:node1@fetch-cib#4/recover+2/colleague",
    100067: "group/qdevice/killed@facts#7,node-dies:node2@between/forget+2/harmless",
    203080: "preferred/move/stop-fails@pacemaker#3,killed@simulate#5/recover+2/colleague",
    203397: "corosync/qdevice/node-crashes:node3@ring#8/forget+2/colleague/first",
    203589: "promotable/maintenance/killed@16,node-crashes:node2@between,colleague-stops:node3@between/undo+30",
    203704: "pair/key/killed@after-systemctl#2,node-dies:node1@runs-pacemaker#1/recover+30",
    710090: "corosync/qdevice/colleague-stops:node2@29/forget+30",
    700205: "unfenced/qdevice/request-fails@ring#8,node-dies:node3@snapshot#12/undo+30",
}


@pytest.mark.parametrize("seed", SEEDS)
def test_interrupted_change_violates_no_invariant(seed: int) -> None:
    run_safely(SEEDS[seed])
