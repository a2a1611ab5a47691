"""Disturbances of a real ring that happen while corotui is not running."""

import json
import time

import pytest

from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.ring_faults import RingFault, logged_losses
from tests.support.nodes.ring_setup import inside, wait_for_members

pytestmark = pytest.mark.nodes

ALL_MEMBERS = dict.fromkeys(("node1", "node2", "node3"), 3)


def status_since(practice: PracticeCluster, since: float) -> tuple[dict, list[dict]]:
    """Return the status of the healthy cluster, and its disturbances. The shared cluster also has earlier ones."""
    deadline = time.monotonic() + 60
    while (done := corotui("status", practice.directory, "--json")).returncode != 0:
        assert time.monotonic() < deadline, done.stdout + done.stderr
    status = json.loads(done.stdout)
    return status, [item for item in status["stability"]["disturbances"] if item["at"] >= since]


@pytest.mark.core
def test_pause_is_counted_once_and_explained_with_the_running_job(ring: PracticeCluster) -> None:
    since = time.time()
    inside(ring, "node2", "systemd-run -q --collect -u db-backup -p Type=oneshot --no-block sleep 10; sleep 1")
    RingFault("pause", "node2", 5).cause(ring)
    wait_for_members(ring, ALL_MEMBERS)
    status, disturbances = status_since(ring, since)
    losses = [item for item in disturbances if item["kind"] == "token-lost"]
    assert [item["at"] for item in losses] == pytest.approx(logged_losses(ring, since), abs=1)
    assert (losses[0]["nodes"], losses[0]["cause"], losses[0]["is_planned"]) == (["node2"], "pause", False)
    assert status["healthy"]
    assert "unstable" in [reason["kind"] for reason in status["health"]["reasons"]]
    assert "db-backup.service" in corotui("why", ring.directory, "--since", "1m", "--json").stdout
    assert "token-margin-thin" in corotui("review", ring.directory, "--json").stdout


def test_rolling_restart_causes_only_planned_disturbances(ring: PracticeCluster) -> None:
    since = time.time()
    assert corotui("restart", ring.directory, "--yes").returncode == 0
    _, disturbances = status_since(ring, since)
    assert sorted(item["nodes"] for item in disturbances if item["kind"] == "absence") == [
        [name] for name in ALL_MEMBERS
    ]
    assert [item for item in disturbances if not item["is_planned"]] == []
