"""What `fencing add` does after a failure or an interruption in each of its steps."""

import pytest

from tests.support.simulation.changes import changes_of
from tests.support.simulation.driver import KILLED, Driver, Start
from tests.support.simulation.leftovers import find_leftovers

pytestmark = pytest.mark.root


def add(driver: Driver, code: int | None) -> dict:
    return driver.accept(changes_of(driver.layout, driver.cluster)["fencing-add"].line, code)


@pytest.mark.parametrize(
    ("disturbance", "step", "code", "state", "devices"),
    [
        ("request-fails", "secrets", 1, "undone", 0),
        ("ctrl-c", "secrets", 130, "undone", 0),
        ("start-fails", "devices", 1, "undone", 0),
        ("ctrl-c", "devices", 130, "open", 3),
    ],
)
def test_disturbed_addition_is_rolled_back_or_left_to_recover(
    start: Start, disturbance: str, step: str, code: int, state: str, devices: int
) -> None:
    driver = start("unfenced")
    driver.at(disturbance, step=step, state="running")
    assert add(driver, code)["result"] == ("failed" if code == 1 else "interrupted")
    config = driver.cib.config
    assert (driver.last_state, len(config.devices), config.is_fencing_enabled) == (state, devices, False)
    assert not driver.cib.history.failures
    assert [item.kind for item in find_leftovers(driver.cluster, driver.layout)] == (["fencing"] if devices else [])


def test_device_that_someone_has_edited_since_the_plan_is_not_overwritten(start: Start) -> None:
    driver = start("promotable")
    driver.at("colleague-edits-device", step="devices", state="running")
    add(driver, 1)
    assert (driver.cib_changes, driver.last_state) == ([], "undone")


@pytest.mark.parametrize(("conflicts", "code", "devices"), [(2, 0, 3), (3, 1, 0)])
def test_update_is_tried_three_times_while_an_agent_changes_attributes(
    start: Start, conflicts: int, code: int, devices: int
) -> None:
    driver = start("unfenced")

    def change_attribute_first(tool, *words: str) -> int:
        if len(driver.cib_changes) <= conflicts:
            driver.cluster.cib.nodes["node1"].permanent["lag"] = str(len(driver.cib_changes))
        return tool(*words)

    driver.cib_tool = change_attribute_first
    add(driver, code)
    assert (len(driver.cib.config.devices), driver.is_interrupted) == (devices, False)


def test_update_without_effect_is_a_difference(start: Start) -> None:
    driver = start("unfenced")
    driver.cib_tool = lambda tool, *words: tool(*words) if len(driver.cib_changes) == 1 else 0
    assert [item["kind"] for item in add(driver, 1)["differences"]] == ["no-effect"]
    assert driver.last_state == "failed"


@pytest.mark.parametrize(
    ("layout", "step", "flag", "result"),
    [
        ("unfenced", "secrets", "", "undone"),
        ("unfenced", "enable", "", "done"),
        ("unfenced", "enable", "--undo", "undone"),
        ("promotable", "devices", "", "done"),
        ("promotable", "devices", "--undo", "undone"),
    ],
)
def test_recovery_reports_and_records_its_true_result(
    start: Start, layout: str, step: str, flag: str, result: str
) -> None:
    driver = start(layout)
    before = driver.cib.config
    driver.at("killed", step=step, state="done")
    add(driver, KILLED)
    assert (driver.run("recover", "--yes", *flag.split())["result"], driver.last_state) == (result, result)
    after = driver.cib.config
    assert ('value="admin"' in driver.cluster.cib.sections) == (result == "done")
    assert after.is_fencing_enabled == (before.is_fencing_enabled or result == "done")
    assert list(find_leftovers(driver.cluster, driver.layout)) == []
