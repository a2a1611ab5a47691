"""`corotui why` on real nodes."""

import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import corotui, directory, document
from tests.support.nodes.ring_setup import inside, wait_for_members

pytestmark = pytest.mark.nodes

AS_USER = "runuser -u ec2-user --"


def why(path: Path, since: float) -> dict[str, Any]:
    done = corotui("why", path, "--json", "--since", datetime.fromtimestamp(since, UTC).isoformat())
    assert done.returncode == 0, done.stderr
    return document(done)


@pytest.mark.core
def test_restart_is_reported_with_its_user_and_a_forged_line_is_ignored(ring: PracticeCluster, tmp_path: Path) -> None:
    time.sleep(11)  # stops within ten seconds of each other are one incident
    began = time.time()
    inside(ring, "node1", f"{AS_USER} logger -t pacemaker-schedulerd 'Cluster node node3 will be fenced: forged'")
    inside(ring, "node2", f"systemctl reset-failed corosync; {AS_USER} sudo systemctl restart corosync")
    answer = why(directory(ring, tmp_path / "db"), began)
    incident = answer["incidents"][-1]
    assert (incident["kind"], incident["nodes"], incident["trigger"]["user"]) == (
        "planned-restart",
        ["node2"],
        "ec2-user",
    )
    assert not any(incident["fencings"] for incident in answer["incidents"] if incident["start"] >= began - 1)


def test_plain_question_is_about_the_present_problem_and_then_about_the_latest(
    ring: PracticeCluster, tmp_path: Path
) -> None:
    path = directory(ring, tmp_path / "db")
    inside(ring, "node3", "systemctl stop corosync")
    try:
        wait_for_members(ring, {"node1": 2})
        during = document(corotui("why", path, "--json"))
    finally:
        inside(ring, "node3", "systemctl reset-failed corosync; systemctl start corosync")
    assert (during["selected_by"], during["incidents"][during["selected"]]["nodes"]) == ("present", ["node3"])
    wait_for_members(ring, {"node1": 3, "node2": 3, "node3": 3})
    after = document(corotui("why", path, "--json"))
    assert (after["selected_by"], after["present"]["problems"]) == ("recency", [])


def test_log_file_is_read_if_the_journal_is_volatile(ring: PracticeCluster, tmp_path: Path) -> None:
    began = time.time() - 600
    line = "%b %d %T node3 pacemaker-fenced[9]: notice: Operation 'off' [7] targeting x using pdu returned 0"
    inside(ring, "node3", f'{{ echo; echo; date -d "-5 min" "+{line}"; }} >/var/log/messages.9')
    inside(ring, "node3", "journalctl --relinquish-var; mv /var/log/journal /var/log/journal.away")
    try:
        answer = why(directory(ring, tmp_path / "db"), began)
    finally:
        inside(ring, "node3", "mv /var/log/journal.away /var/log/journal; journalctl --flush; rm /var/log/messages.9")
    assert "volatile-journal" in [gap["kind"] for gap in answer["logs"][2]["gaps"]]
    fencings = [fencing for incident in answer["incidents"] for fencing in incident["fencings"]]
    lines = [fencing["evidence"][0]["line"] for fencing in fencings if fencing["device"] == "pdu"]
    assert [(line["source"], line["number"]) for line in lines] == [("/var/log/messages.9", 3)]
