"""A few rounds of tests/bench/disturbed_changes.py, on replicated PostgreSQL and Pacemaker 2.1."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing
from typing import Any

import pytest

from tests.support.nodes.database_testbed import Change, DatabaseTestbed
from tests.support.nodes.disturbances import Disturbance, References, Round, run_round

pytestmark = pytest.mark.nodes

# Only the benchmark compares the lengths of outages. This limit ends a round whose database stays down.
UNTIMED = References(primary_crash_s=0, primary_power_loss_s=0, switchover_s=0, node_return_s=300)


@pytest.fixture(scope="module")
def testbed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DatabaseTestbed]:
    with closing(DatabaseTestbed(f"t{os.getpid()}-pg", tmp_path_factory.mktemp("disturbed"), "bookworm")) as made:
        yield made


def is_restart_of_a_node(event: dict[str, Any]) -> bool:
    return (event.get("step"), event.get("state")) == ("start", "running") and event["node"] is not None


@pytest.mark.parametrize(
    ("disturbance", "kinds"),
    [
        (Disturbance.MAINTENANCE_ENDED, {"maintenance-ended"}),
        (Disturbance.PRIMARY_CRASH, {"service-down"}),
        (Disturbance.POWER_LOSS, {"node-lost", "fencing"}),
    ],
)
def test_rolling_restart_halts_and_the_database_recovers(
    testbed: DatabaseTestbed, disturbance: Disturbance, kinds: set[str]
) -> None:
    """The first standby is restarting when the disturbance occurs. The power loss hits that same node."""
    round_ = Round(Change.RESTART, disturbance, victim=1, primary_position=2)
    observed = run_round(testbed, round_, UNTIMED, after=is_restart_of_a_node)
    done = observed.last_event
    assert (observed.exit_code, done["result"]) == (1, "failed")
    assert kinds <= {deviation["kind"] for deviation in done["deviations"]}
    assert len({node for _, node in observed.takedowns}) == 1
    assert not observed.violations()
    assert (done["down_services"], observed.was_down_at_end) == ([], False)
