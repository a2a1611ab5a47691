"""Violations that are not fixed. Each has a row in the known risks of corotui/guide/pacemaker-changes.md."""

from __future__ import annotations

import pytest

from tests.support.simulation.scenarios import KnownRiskError, run_scenario

pytestmark = pytest.mark.root

RISKS = {
    100025: (
        "sbd/restart/colleague-stops:node1@102,resource-crashes:node1@122/recover+2/colleague",
        {"service held down", "missing outage"},
    ),
    100067: ("group/qdevice/killed@86,node-dies:node2@between/forget+2/harmless", {"leftover stopped"}),
    203080: ("preferred/move/killed@25,stop-fails@21/recover+2/colleague", {"unannounced interruption"}),
    203397: (
        "corosync/qdevice/node-crashes:node3@68,node-dies:node2@92/forget+2/colleague/first",
        {"leftover stopped", "leftover unloaded files"},
    ),
    203704: ("pair/key/killed@59,node-dies:node1@72/recover+30", {"service held down"}),
}
"""The scenario of each seed, and the invariants that it violates."""


@pytest.mark.xfail(strict=True, raises=KnownRiskError, reason="a known risk")
@pytest.mark.parametrize("seed", RISKS)
def test_scenario_violates_no_invariant(seed: int) -> None:
    scenario, known = RISKS[seed]
    result = run_scenario(scenario)
    violated = {violation.invariant for violation in result.violations}
    assert violated <= known, result.describe()
    if violated:
        raise KnownRiskError(result.describe())
