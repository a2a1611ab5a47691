"""Tests that the benchmark of disturbed changes finds each violation in the evidence of a round."""

from dataclasses import replace
from typing import Any

import pytest

from tests.support.nodes.database_evidence import DatabaseSample
from tests.support.nodes.database_testbed import Change
from tests.support.nodes.disturbances import Disturbance, Observed, References, Round, was_down

REPORT = {"event": "done", "result": "failed", "what": "pgsqld is down.", "down_services": [{"name": "pgsqld"}]}
GOOD = Observed(
    disturbed_at=1000.0,
    victim="node1",
    primary="node1",
    visible_s=4.0,
    takedowns=[(-8.0, "node1"), (5.0, "node2")],
    ended_s=20.0,
    exit_code=1,
    last_event=REPORT,
    was_down_at_end=True,
    active_twice_s=[],
    lost_writes=[],
    outage_s=25.0,
    outage_limit_s=27.0,
    output="",
)


@pytest.mark.parametrize(
    ("evidence", "violations"),
    [
        ({}, []),
        ({"takedowns": [(7.5, "node3")]}, ["further-node-down"]),
        ({"last_event": REPORT | {"down_services": []}}, ["outage-not-reported"]),
        ({"last_event": REPORT | {"what": "Restart failed."}}, ["outage-not-reported"]),
        ({"last_event": {"error": "pgsqld"}}, ["outage-not-reported"]),
        ({"last_event": {}, "was_down_at_end": False}, []),
        ({"last_event": {}, "ended_s": 6.0}, []),
        ({"exit_code": None}, ["hung"]),
        ({"active_twice_s": [12.0]}, ["active-twice"]),
        ({"lost_writes": [7]}, ["writes-lost"]),
        ({"lost_writes": None}, ["writes-lost"]),
        ({"outage_s": 27.5}, ["outage-too-long"]),
        ({"role_changes": [(-5, "node3", "demote"), (-2, "node1", "promote"), (4, "node1", "demote")]}, []),
        ({"role_changes": [(9, "node1", "promote"), (15, "node1", "demote")]}, ["demoted-again"]),
        ({"role_changes": [(-2, "node2", "promote"), (4, "node2", "demote")]}, ["demoted-again"]),
        ({"move_s": 55.0}, []),
        ({"move_s": 55.5}, ["ended-late"]),
        ({"leftovers": ['name="standby"']}, ["left-behind"]),
    ],
)
def test_each_violation_follows_from_its_evidence(evidence: dict[str, Any], violations: list[str]) -> None:
    assert replace(GOOD, **evidence).violations() == violations


@pytest.mark.parametrize(
    ("round_", "hit_primary", "seconds"),
    [
        (Round(Change.RESTART, Disturbance.PRIMARY_CRASH), True, 11),
        (Round(Change.RESTART, Disturbance.POWER_LOSS), True, 101),
        (Round(Change.RESTART, Disturbance.POWER_LOSS, target=0), False, 1),
        (Round(Change.STOP, Disturbance.SSH_LOST, target=1), True, 1),
        (Round(Change.STOP, Disturbance.SSH_LOST, target=0), False, 1001),
        (Round(Change.MOVE, Disturbance.TARGET_POWER_LOSS), False, 1101),
        (Round(Change.MOVE, Disturbance.TARGET_CRASH), False, 5001),
    ],
)
def test_outage_limit_includes_only_the_times_that_apply(round_: Round, hit_primary: bool, seconds: float) -> None:
    references = References(
        primary_crash_s=10, primary_power_loss_s=100, switchover_s=1000, node_return_s=1, failed_switchover_s=5000
    )
    assert references.outage_limit(round_, hit_primary=hit_primary) == seconds


def test_database_is_down_unless_a_primary_has_the_address() -> None:
    samples = [
        DatabaseSample(1, ("node1",), ("node1",)),
        DatabaseSample(2, (), ("node1",)),
        DatabaseSample(6, ("node2",), ("node1",)),
        DatabaseSample(7, ("node2",), ("node2",)),
    ]
    assert was_down(samples, 3, 6.5)
    assert not was_down(samples, 1.5, 4.5)
    assert not was_down(samples, 4, 7)
