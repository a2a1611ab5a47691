"""What a reboot does after a failure or an interruption in each of its steps."""

import pytest

from corotui.engine.record.journal import RunState
from tests.support.fake_shell import Reply
from tests.support.simulation.driver import KILLED, Driver, Start
from tests.support.simulation.leftovers import find_leftovers
from tests.support.simulation.queries import Queries

pytestmark = pytest.mark.root

PATCH = "reboot node1 --run update"


def assert_closed(driver: Driver, boots: list[int]) -> None:
    assert (driver.boots, driver.is_interrupted, driver.cluster.down_since) == (boots, False, {})
    assert list(find_leftovers(driver.cluster, driver.layout)) == []


@pytest.mark.parametrize(
    ("moment", "flag", "started", "restarted", "steps"),
    [
        ("crm_attribute", "", [], ["node1"], "check drain stop command reboot rejoin resume"),
        ("after-crm_attribute", "", [], ["node1"], "drain stop command reboot rejoin resume"),
        ("after-crm_attribute", "--undo", [], [], "resume"),
        ("after-hold", "", ["node1"], [], "command reboot rejoin resume"),
        ("after-hold", "--undo", ["node1"], [], "rejoin resume"),
        ("after-logger", "", [], [], "reboot rejoin resume"),
    ],
)
def test_recovery_announces_and_runs_only_what_is_left(
    start: Start, moment: str, flag: str, started: list[str], restarted: list[str], steps: str
) -> None:
    driver = start("promotable")
    driver.at("killed", request=moment)
    driver.accept(PATCH, code=KILLED)
    driver.settle()
    outcome = driver.run("recover", "--yes", *flag.split())
    impact = driver.last.plans[0].impact
    assert (list(impact.started), list(impact.restarted), impact.resets) == (started, restarted, ())
    assert [item.effect for item in impact.services] == (["switches-over"] if moment == "crm_attribute" else [])
    assert (outcome["result"], driver.steps("done")) == ("undone" if flag else "done", steps.split())
    assert len(driver.cluster.harms) == 1
    assert_closed(driver, [int(not flag), 0, 0])


@pytest.mark.parametrize("moment", ["after-crm_attribute", "after-stop"])
@pytest.mark.parametrize(("disturbance", "code"), [("ctrl-c", 130), ("resource-crashes:node3", 1)])
def test_node_is_brought_back_without_a_reboot(start: Start, moment: str, disturbance: str, code: int) -> None:
    driver = start("promotable")
    driver.at(disturbance, request=moment)
    driver.at(driver.settle, request=moment)
    driver.accept(PATCH, code=code)
    assert driver.steps("done")[-1] == "resume"
    assert (driver.boots, driver.standbys) == ([0, 0, 0], [])
    assert "db" in driver.cluster.nodes["node1"].roles


def test_failed_command_keeps_the_node_out_until_it_has_succeeded(start: Start) -> None:
    driver = start("corosync")
    node = driver.cluster.nodes["node1"]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Queries, "command_state", lambda *_: Reply(b"ended 0 100\n"))
        driver.accept(PATCH, code=1)
    assert (driver.steps("failed"), node.units, node.is_held("corosync")) == (["command"], {}, True)
    driver.run("recover", "--yes")
    assert_closed(driver, [1, 0, 0])


@pytest.mark.parametrize("flag", ["", "--undo"])
def test_recovery_waits_for_a_running_command_and_does_not_repeat_it(start: Start, flag: str) -> None:
    driver = start("corosync")
    node = driver.cluster.nodes["node1"]
    driver.at("killed", event="command-started")
    driver.accept(PATCH, code=KILLED)
    end = node.command_ends_at = driver.cluster.clock.now + 60
    driver.run("recover", "--yes", *flag.split())
    assert node.command_ends_at == end < node.units["corosync"]
    assert_closed(driver, [int(not flag), 0, 0])


def test_no_further_node_follows_one_that_does_not_boot(start: Start) -> None:
    driver = start("corosync")
    for node in driver.cluster.nodes.values():
        node.is_broken = True
    driver.accept("reboot --boot-timeout 30s", code=1)
    assert (driver.steps("failed"), sum(driver.boots), driver.last_state) == (["reboot"], 1, RunState.OPEN)
    for node in driver.cluster.nodes.values():
        node.is_broken = False
        driver.cluster.boot(node, 1)
    driver.settle()
    driver.run("recover", "--yes")
    assert len(driver.last.plans[0].impact.restarted) == 2
    assert_closed(driver, [1, 1, 1])


@pytest.mark.parametrize(
    ("check", "code", "boots"), [("true", 0, 3), ("false", 4, 0), ("test -e /run/ready", 1, 1)], ids=str
)
def test_operators_check_must_pass_before_each_node(start: Start, check: str, code: int, boots: int) -> None:
    driver = start("corosync")
    for node in driver.cluster.nodes.values():
        node.write("/run/ready")
    driver.run("reboot", "--check", check, "--check-timeout", "100s", "--yes", code=code)
    assert sum(driver.boots) == boots
    assert (driver.last.ended - driver.last.began > 100) == (code == 1)
