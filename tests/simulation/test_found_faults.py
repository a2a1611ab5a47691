"""Scenarios in which a reboot, a failover test or a change to fencing can easily violate an invariant."""

from __future__ import annotations

import pytest

from tests.support.simulation.scenarios import run_safely

pytestmark = pytest.mark.nodes


def test_recovery_lists_the_password_on_an_unreachable_node() -> None:
    run = run_safely("pair/fencing-add/killed@after-write#2,node-dies:node2@between")
    assert list(map(str, run.leftovers())) == ["password node2"]
