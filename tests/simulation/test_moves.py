"""Moves on the simulated cluster."""

from __future__ import annotations

import pytest

from tests.support.simulation.scenarios import run_safely

pytestmark = pytest.mark.nodes


@pytest.mark.parametrize(
    "scenario", ["pair/move/node-dies:node2@fetch-cib#6", "promotable/move/node-crashes:node2@fetch-cib#5"]
)
def test_move_fails_if_its_target_dies_before_the_cluster_notices(scenario: str) -> None:
    run = run_safely(scenario)
    assert run.workstation.invocations[0].code == 1
