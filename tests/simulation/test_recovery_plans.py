"""The steps that `recover` announces are those that it then runs."""

import pytest

from tests.support.simulation.driver import KILLED, Start

pytestmark = pytest.mark.root

# The plan has these steps only as text.
_PHRASES = {"stop": "stop the stack", "command": "run `update`", "reboot": "reboot and"}


@pytest.mark.parametrize("undo", [(), ("--undo",)])
@pytest.mark.parametrize("last_step", ["drain", "stop", "command", "reboot"])
def test_recovery_of_a_reboot_lists_the_steps_that_it_runs(start: Start, last_step: str, undo: tuple) -> None:
    driver = start("promotable")
    driver.at("killed", step=last_step, state="done")
    driver.accept("reboot node3 --run update", code=KILLED)
    driver.run("recover", *undo, "--yes")
    announced = " ".join(driver.last.plans[0].summary)
    listed = [step for step, phrase in _PHRASES.items() if phrase in announced]
    assert listed == [step for step in driver.steps("done") if step in _PHRASES]


@pytest.mark.parametrize("has_ended", [False, True])
def test_recovery_knows_whether_its_maintenance_mode_is_still_on(start: Start, has_ended: bool) -> None:
    driver = start("promotable")
    driver.at("killed", request="stop-pacemaker", node="node2")
    driver.accept("restart", code=KILLED)
    driver.settle()
    if has_ended:
        driver.disturb("colleague-ends-maintenance")
        driver.settle()
    driver.run("recover", "--yes")
    (plan,) = driver.last.plans
    assert (plan.ends_maintenance, plan.sets_maintenance) == (not has_ended, has_ended)
    assert (driver.cluster.harms, driver.is_in_maintenance) == ([], False)


def test_removed_node_stays_out_while_a_member_may_not_know_it(start: Start) -> None:
    driver = start("corosync")
    driver.at("killed", step="start", state="done")
    driver.accept("member remove node1", code=KILLED)
    driver.at("ssh-lost:node3", request="put-back")
    driver.accept("recover --undo", code=3)
    assert (driver.cluster.nodes["node1"].units, driver.is_interrupted) == ({}, True)


@pytest.mark.parametrize("layout", ["corosync", "promotable"])
def test_key_is_not_rolled_back_after_a_node_has_deleted_its_backup(start: Start, layout: str) -> None:
    driver = start(layout)
    driver.at("killed", request="after-forget")
    driver.accept("key rotate", code=KILLED)
    driver.settle()
    assert "no-rollback" in driver.refusal_codes("recover", "--undo")
    assert driver.accept("recover")["result"] == "done"
