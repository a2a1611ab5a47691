"""An action stays open for `recover` only if it is unknown whether its command has run."""

import pytest

from tests.support.simulation.driver import Start

pytestmark = pytest.mark.root


@pytest.mark.parametrize("line", ["standby node3", "maintenance on"])
@pytest.mark.parametrize(("disturbance", "is_open"), [("request-fails", False), ("ssh-drops:node1", True)])
def test_only_an_unconfirmed_command_is_left_to_recover(
    start: Start, line: str, disturbance: str, is_open: bool
) -> None:
    driver = start("promotable")
    driver.at(disturbance, request="crm_attribute")
    driver.accept(line, code=1)
    assert (driver.steps("failed"), driver.cib_changes, driver.is_interrupted) == (["change"], [], is_open)
