"""A few rounds of tests/bench/disturbed_changes.py, and a diagnosis, on replicated PostgreSQL and Pacemaker 2.1."""

import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from tests.support.nodes.cli_runner import corotui, documents
from tests.support.nodes.database_testbed import Change, DatabaseTestbed
from tests.support.nodes.disturbances import Disturbance, References, Round, run_round
from tests.support.nodes.postgresql import output_of, wait_until
from tests.support.nodes.ring_setup import inside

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


def test_standby_with_a_good_score_but_paused_replay_is_shown_and_refused(
    testbed: DatabaseTestbed, tmp_path: Path
) -> None:
    testbed.prepare()
    paused, current = testbed.database.standbys()
    directory = testbed.new_directory(tmp_path / "db", testbed.database.nodes)
    psql = "cd / && runuser -u postgres -- psql -c"

    def is_shown() -> bool:
        services = documents(corotui("status", directory, "--json"))[-1]["pacemaker"]["services"]
        states = {node: item["state"] for service in services for node, item in service["replicas"].items()}
        return states == {paused: "behind", current: "in-sync"}

    def refusals(*target: str) -> list[str]:
        events = documents(corotui("move", directory, "pgsqld", *target, "--dry-run", "--json"))
        plan = next(event for event in events if event.get("event") == "plan")
        return [refusal["code"] for refusal in plan["refusals"]]

    inside(testbed.practice, paused, f"{psql} 'SELECT pg_wal_replay_pause()'")
    try:
        wait_until(is_shown, "the state of the standbys", limit=60)
        assert (refusals(paused), refusals()) == (["target-not-promotable"], ["pacemaker"])
    finally:
        inside(testbed.practice, paused, f"{psql} 'SELECT pg_wal_replay_resume()'")


def test_doctor_quotes_what_postgresql_has_sent_to_syslog(testbed: DatabaseTestbed, tmp_path: Path) -> None:
    testbed.prepare()
    practice = testbed.practice
    standby = testbed.database.standbys()[0]
    directory = testbed.new_directory(tmp_path / "db", testbed.database.nodes)
    hba = "/etc/postgresql/practice_hba.conf"
    inside(practice, standby, f"mv {hba} {hba}.old; kill -INT $(head -1 /var/lib/postgresql/data/postmaster.pid)")
    try:
        wait_until(lambda: "pgsqld_start_0" in output_of(practice, standby, "crm_mon --output-as=xml"), "a failure")
        findings = documents(corotui("doctor", directory, "--json"))[-1]["findings"]
    finally:
        inside(practice, standby, f"mv {hba}.old {hba}")
    assert findings[0]["code"] == "resource-failed", findings
    assert hba in findings[0]["evidence"][0]["text"], findings
