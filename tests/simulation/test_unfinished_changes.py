"""Which changes stay open, and what is possible meanwhile."""

import pytest

from tests.support.simulation.driver import KILLED, Start

pytestmark = pytest.mark.root


def test_move_stays_open_if_the_removal_of_its_constraint_has_no_effect(start: Start) -> None:
    driver = start("promotable")
    driver.cib_tool = lambda tool, *words: 0 if words[0].startswith("--delete") else tool(*words)
    driver.accept("move db node2", code=1)
    assert driver.is_interrupted


def test_action_can_repair_the_cluster_during_an_interrupted_reboot(start: Start) -> None:
    driver = start("promotable")
    driver.at("killed", request="after-crm_attribute")
    driver.accept("reboot node3", code=KILLED)
    driver.settle()
    driver.accept("unstandby node3")
    assert (driver.standbys, driver.is_interrupted) == ([], True)


def test_forgotten_move_names_its_constraint(start: Start) -> None:
    driver = start("promotable")
    driver.at("killed", request="after-cibadmin")
    driver.accept("move db node2", code=KILLED)
    (constraint,) = (item.name for item in driver.cib.config.locations if item.name.startswith("corotui-"))
    assert constraint in driver.accept("recover --forget")["missing"]["Pacemaker"]


@pytest.mark.parametrize("undo", [(), ("--undo",)])
def test_recovery_does_not_stop_corosync_under_resources_that_run_without_pacemaker(start: Start, undo: tuple) -> None:
    driver = start("sbd")
    driver.at("killed", request="start-pacemaker", node="node2")
    driver.accept("upgrade", code=KILLED)
    driver.disturb("colleague-ends-maintenance")
    driver.settle()
    assert "--allow-reset" in driver.plan("recover", *undo, code=4)["required_flags"]
    driver.cluster.start_unit(driver.cluster.nodes["node2"], "pacemaker")
    driver.settle()
    driver.run("recover", *undo, "--yes")
    assert not any(driver.boots)
