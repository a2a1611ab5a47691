"""Scenarios in which a reboot, a failover test or a change to fencing can easily violate an invariant."""

from __future__ import annotations

import pytest

from tests.support.simulation.scenarios import run_safely

pytestmark = pytest.mark.nodes


def test_recovery_lists_the_password_on_an_unreachable_node() -> None:
    run = run_safely("pair/fencing-add/killed@after-write#2,node-dies:node2@between")
    assert list(map(str, run.leftovers())) == ["password node2"]


@pytest.mark.parametrize("later", ["", ",queries-fail@between"])
def test_end_of_a_reboot_does_not_repeat_an_outage_that_is_over(later: str) -> None:
    run = run_safely(f"promotable/patch-node2/resource-crashes:node1@after-crm_attribute#2{later}/undo")
    stopped, *_, ended = run.workstation.invocations
    assert [service["name"] for service in stopped.outcome["down_services"]] == ["db"]
    assert (ended.outcome["result"], ended.outcome["down_services"]) == ("undone", [])
