"""A node does not return with a second instance of a resource, and a failed check does not count as passed."""

from dataclasses import replace

import pytest

from corotui.errors import CommandTimeoutError
from corotui.stack.pacemaker.agent_checks import NOT_CONNECTED
from tests.support.cibs import primitive
from tests.support.fake_shell import Reply
from tests.support.simulation.driver import SINGLE, Driver, Start
from tests.support.simulation.node import STARTED
from tests.support.simulation.queries import Queries

pytestmark = pytest.mark.root

UNIT = replace(SINGLE, resources=primitive("db", "systemd:db"))


def without_node3(start: Start, layout=SINGLE) -> Driver:
    driver = start(layout)
    driver.accept("stop node3")
    driver.plan("start", "node3")
    return driver


def refusal_of(driver: Driver, *words: str) -> str:
    (refusal,) = driver.plan(*words, code=4)["refusals"]
    assert refusal["code"] == "resource-twice"
    driver.plan(*words, "--allow-finding", "resource-twice")
    return refusal["what"]


def test_start_is_refused_if_the_agent_finds_an_instance(start: Start) -> None:
    driver = without_node3(start)
    driver.cluster.nodes["node3"].roles["db"] = STARTED
    assert "already runs" in refusal_of(driver, "start", "node3")


def test_start_is_refused_if_the_monitor_fails(start: Start) -> None:
    driver = without_node3(start)
    driver.break_query("check_outside")
    assert "the monitor of db has failed" in refusal_of(driver, "start", "node3")


def test_start_is_refused_if_the_monitor_times_out(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    def hang(*_: object) -> Reply:
        raise CommandTimeoutError(node="node3", command="crm_resource", seconds=60)

    driver = without_node3(start)
    monkeypatch.setattr(Queries, "check_outside", hang)
    assert "the monitor of db did not finish" in refusal_of(driver, "start", "node3")


def test_plan_lists_the_monitors_that_cannot_run_without_pacemaker(start: Start, monkeypatch) -> None:
    driver = without_node3(start)
    monkeypatch.setattr(Queries, "check_outside", lambda *_: Reply(exit_code=NOT_CONNECTED))
    warnings = driver.plan("start", "node3")["warnings"]
    assert any(text.startswith("Not checked: whether node3 already runs db") for text in warnings)


@pytest.mark.parametrize("line", ["start node3", "reboot node2"])
def test_change_is_refused_if_systemd_does_not_list_the_units(start: Start, monkeypatch, line: str) -> None:
    driver = without_node3(start, UNIT) if line.startswith("start") else start(UNIT)
    monkeypatch.setattr(Queries, "resource_units", lambda *_: {"units": (1, "")})
    words = (*line.split(), "--allow-pacemaker")
    assert "It is unknown whether" in refusal_of(driver, *words)
