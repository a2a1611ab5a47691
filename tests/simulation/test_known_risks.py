"""Violations that are not fixed. Each has a row in the known risks of corotui/guide/pacemaker-changes.md."""

from __future__ import annotations

import pytest

from tests.support.simulation.scenarios import KnownRiskError, run_scenario

pytestmark = pytest.mark.root

RISKS = {
    100507: ("unfenced/link/node-crashes:node3@22,killed@38/recover+2/first", {"leftover staged file"}),
    200817: (
        "unfenced/member-remove/node-crashes:node2@41,colleague-moves:node2@54/recover+2/colleague/first",
        {"unannounced interruption"},
    ),
    201559: ("maintenance/start-all/request-fails@31,node-dies:node1@51/recover+30/first", {"missing outage"}),
    201876: (
        "maintenance/restart-together/colleague-stops:node1@84,colleague-ends-maintenance@103/recover+30/first",
        {"invented outage"},
    ),
    202340: (
        "group/patch-node2/killed@33,node-crashes:node3@between,colleague-stops:node1@between/recover+30",
        {"invented outage"},
    ),
    202981: (
        "unfenced/standby/killed@21,node-dies:node2@between,colleague-stops:node3@between/undo+30",
        {"unannounced quorum loss", "unannounced interruption"},
    ),
    203126: ("group/test-kill-corosync/false-fencing@116,queries-fail@135/undo+2", {"false fencing"}),
    203441: ("preferred/test-link/killed@73,colleague-stops:node1@86/recover+2/first", {"missing outage"}),
    203964: (
        "maintenance/stop/killed@34,colleague-ends-maintenance@between/recover+30/colleague/first",
        {"missing outage"},
    ),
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
