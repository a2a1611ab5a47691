"""A step waits while Pacemaker is busy or unknown, and does not run if that lasts."""

import pytest

from tests.support.simulation.agents import AgentFault
from tests.support.simulation.driver import KILLED, SINGLE, Driver, Start

pytestmark = pytest.mark.root


def confine_to_first_node(driver: Driver) -> None:
    cib = driver.cluster.cib
    bans = "".join(f'<rsc_location id="not-{n}" rsc="db" node="node{n}" score="-INFINITY"/>' for n in (2, 3))
    cib.sections = cib.sections.replace("</constraints>", f"{bans}</constraints>")
    driver.cluster.pacemaker.abort()
    driver.settle()


def test_maintenance_mode_is_not_set_during_an_operation(start: Start) -> None:
    driver = start("promotable")

    def start_slowly() -> None:
        driver.cluster.pacemaker.faults.append(AgentFault("start", "", is_slow=True))
        resource = '<primitive id="new" class="ocf" provider="pacemaker" type="Dummy"/>'
        driver.as_colleague("cibadmin", "--create", "--scope=resources", "--xml-text", resource)

    driver.at(start_slowly, request="sums")
    driver.accept("restart", code=1)
    assert (driver.calls, driver.is_interrupted) == ([], False)


@pytest.mark.parametrize("step", ["drain", "resume"])
def test_step_of_a_reboot_waits_until_the_state_is_known_again(start: Start, step: str) -> None:
    driver = start("promotable")
    workstation = driver.workstation
    ends = []

    def fail_queries() -> None:
        workstation.queries_fail_until = driver.cluster.clock.now + 15

    driver.at(fail_queries, step=step, state="running")
    driver.at(lambda: ends.append(driver.cluster.clock.now), step=step, state="done")
    driver.accept("reboot node1")
    assert ends[0] > workstation.queries_fail_until


@pytest.mark.parametrize(("flag", "task"), [("", "stop"), ("--undo", "start")])
def test_reboot_outlasts_a_slow_operation(start: Start, flag: str, task: str) -> None:
    driver = start("sbd")
    driver.cluster.pacemaker.faults.append(AgentFault(task, "node3", is_slow=True))
    driver.at("killed", request="after-crm_attribute")
    driver.accept("reboot node3", code=KILLED)
    driver.run("recover", "--yes", *flag.split())
    assert driver.cluster.pacemaker.is_idle
    assert "db" in driver.cluster.nodes["node3"].roles


@pytest.mark.parametrize("is_planned", [True, False])
def test_recovery_keeps_a_service_down_during_the_reboot_only_if_that_was_approved(
    start: Start, is_planned: bool
) -> None:
    driver = start(SINGLE)
    driver.place_service("node1")
    if is_planned:
        confine_to_first_node(driver)
        assert "no-successor" in driver.refusal_codes("reboot", "node1")
    driver.at("killed", request="after-stop")
    driver.accept("reboot node1", code=KILLED)
    if is_planned:
        driver.run("recover", "--yes")
    else:
        confine_to_first_node(driver)
        assert "degraded" in driver.refusal_codes("recover")
        driver.run("recover", "--yes", "--undo")
    assert (driver.cluster.hosts("db"), sum(driver.boots)) == (["node1"], int(is_planned))
