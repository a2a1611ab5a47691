"""`why --from` and `doctor --from` on the log of a long day."""

from pathlib import Path

import pytest

from corotui.diagnosis.doctor.saved.error_findings import ADVISING_CLEANUP
from corotui.logs.messages.dictionary import load_messages
from tests.support import long_logs as logs
from tests.support.command_line import CommandLine

HOUR = 3600
FAILED_START = """
0 b mysql(db) ERROR: The data directory /srv/db is not writable by mysql
0.1 b controld Result of start operation for db on b: error
1 b controld Result of stop operation for db on b: ok
"""
BANNED = "0 a schedulerd warning: db cannot run on b due to reaching migration threshold"


@pytest.fixture
def long_day(tmp_path: Path) -> Path:
    """It begins with a failed fencing, and ends with 20 planned restarts."""
    texts = [logs.unfenced(0)]
    for hour in range(1, 21):
        texts += [logs.fenced(hour * HOUR), logs.failed(hour * HOUR + 1500, f"web{hour}", moves=True)]
        texts.append(logs.stopped(21 * HOUR + 100 * hour, user=f"ann{hour}", returns=True))
    return logs.write_log(tmp_path / "messages", *texts)


def test_why_fits_a_screen_and_lists_the_failed_fencing_first(
    run: CommandLine, long_day: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    done = run("why", "--from", long_day)
    lines = (done.out + done.err).splitlines()
    assert sum(1 + (len(line) > 80) for line in lines) < 24
    numbers = [int(line[1:4]) for line in lines if line[1:4].strip().isdigit() and line[4:8] == "  20"]
    incidents = run.json("why", "--from", long_day)["incidents"]
    assert [incidents[number - 1]["kind"] for number in numbers[:2]] == ["fencing-failed", "fenced"]
    assert not any(incidents[number - 1]["planned"] for number in numbers)


def test_short_answer_keeps_a_failed_fencing(run: CommandLine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    nodes = "defghijk"
    lines = [f"10 a schedulerd Cluster node {node} will be fenced: peer is unclean" for node in nodes]
    lines += [f"20 a fenced Operation 'reboot' [7] targeting {node} using ipmi returned 0" for node in nodes[:-1]]
    lines.append("21 a fenced Operation 'reboot' targeting k by a for pacemaker-controld.9@a: Error occurred")
    log = logs.write_log(tmp_path / "messages", *lines)
    answer = run.json("why", "--from", log)
    (failure,) = [item for item in answer["incidents"][answer["selected"]]["fencings"] if item["outcome"] == "failed"]
    assert failure["text"] in " ".join(run("why", "--from", log).out.split())


def test_doctor_has_a_finding_only_for_the_most_severe_of_each_kind(run: CommandLine, long_day: Path) -> None:
    findings = [item for item in run.json("doctor", "--from", long_day)["findings"] if item["code"] == "incident"]
    assert [finding["severity"] for finding in findings] == ["warning", "warning", "warning", "info"]
    headlines = {item["kind"]: item["headline"] for item in run.json("why", "--from", long_day)["incidents"]}
    assert any(headlines["fencing-failed"] in finding["what"] for finding in findings)


@pytest.mark.parametrize(
    ("later", "needs_cleanup"),
    [
        ("", True),
        ("600 b controld Result of start operation for db on b: ok", False),
        ("600 a schedulerd Clearing failure of db on b because it is orphaned", False),
        ("-600 b controld Result of start operation for db on b: ok", True),
    ],
)
@pytest.mark.parametrize("failure", [FAILED_START, BANNED])
def test_doctor_advises_a_cleanup_only_if_the_resource_has_not_been_started_or_deleted_since(
    run: CommandLine, tmp_path: Path, later: str, needs_cleanup: bool, failure: str
) -> None:
    log = logs.write_log(tmp_path / "messages", failure, later)
    assert ("--cleanup" in run("doctor", "--from", log, "--json").out) is needs_cleanup


def test_all_messages_of_pacemaker_that_advise_a_cleanup_are_known() -> None:
    messages = [message for message in load_messages() if message.file == "pacemaker"]
    advising = {message.key for message in messages if "--cleanup" in " ".join(message.next_steps)}
    assert advising == set(ADVISING_CLEANUP)
