"""Which changes stay open, and what is possible meanwhile."""

from __future__ import annotations

import pytest

from tests.support.simulation.driver import KILLED, Start

pytestmark = pytest.mark.nodes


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
