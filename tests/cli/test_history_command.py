"""`corotui history`: recorded events, gaps in monitoring and past states."""

import csv
import json
import re
import time
from pathlib import Path

import pytest

from corotui.directory.directory import Directory
from corotui.engine.record.journal import Journal
from corotui.errors import UsageError
from corotui.logs.past_times import parse_past
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.history.legacy import legacy_event
from corotui.monitor.history.store import HistoryEntry, RingHistory, Watched, make_sample
from corotui.monitor.membership import merge_views
from corotui.monitor.model import Ring
from tests.support.command_line import CommandLine
from tests.support.ring_outputs import node_view

NAMES = ("node1", "node2", "node3")
EXPECTED_RING = ExpectedRing(NAMES)
HOUR = 3600.0


def ring(at: float, *members: str) -> Ring:
    views = [
        node_view(name, members, taken_at=at) if name in members else node_view(name, running=False) for name in NAMES
    ]
    return merge_views(views, EXPECTED_RING)


@pytest.fixture
def watched(tmp_path: Path) -> tuple[str, float]:
    """A cluster directory that was monitored from 9 to 8 hours ago and from 3 to 2 hours ago, and the current time."""
    directory = Directory.create(tmp_path / "db", "db")
    now = time.time()
    with RingHistory(directory) as history:
        for began, seen, event in ((9, NAMES, "node3 joined"), (3, NAMES[:2], "=node3 left")):
            start = now - began * HOUR
            end = start + HOUR
            samples = tuple(make_sample(ring(at, *seen), EXPECTED_RING, at) for at in (start, end))
            events = (legacy_event(start + 60, event, node="node3", detail="2 members, quorum kept"),)
            history.write(HistoryEntry(Watched(start, end, end), samples, events))
    return str(directory.path), now


def test_history_lists_events_and_gaps_chronologically(watched: tuple[str, float], run: CommandLine) -> None:
    directory, now = watched
    document = run.json("history", directory)
    assert [event["kind"] for event in document["events"]] == ["node-joined", "node-left"]
    joined, left = (event["at"] for event in document["events"])
    assert (joined, left) == pytest.approx((now - 9 * HOUR + 60, now - 3 * HOUR + 60), abs=1)
    between, since_then = document["gaps"]
    assert (between["began"], between["ended"]) == pytest.approx((now - 8 * HOUR, now - 3 * HOUR), abs=1)
    assert (since_then["began"], since_then["ended"]) == (pytest.approx(now - 2 * HOUR, abs=1), None)
    printed = re.findall(r"^\d\d:\d\d:\d\d", run("history", directory).out, re.MULTILINE)
    moments = (joined, between["began"], left, since_then["began"])
    assert printed == [time.strftime("%H:%M:%S", time.localtime(moment)) for moment in moments]


def test_history_lists_operation_with_operator(watched: tuple[str, float], run: CommandLine) -> None:
    with Journal(Directory.open(watched[0])) as journal:
        journal.begin("Restart of node3", {"operator": "kim@bastion"})
    line = run("history", watched[0]).out.splitlines()[-1]
    assert "Restart of node3" in line
    assert line.endswith("by kim@bastion")
    (done,) = run.json("history", watched[0])["runs"]
    assert (done["text"], done["detail"]) == ("Restart of node3, not finished", "by kim@bastion")


def test_history_omits_short_gaps(tmp_path: Path, run: CommandLine) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    now = time.time()
    with RingHistory(directory) as history:
        for ago in (40, 30, 10):
            history.write(HistoryEntry(Watched(now - ago, now - ago + 5)))
    assert run("history", str(directory.path)).out == ""


def test_since_option_omits_older_events(watched: tuple[str, float], run: CommandLine) -> None:
    document = run.json("history", watched[0], "--since", "4h")
    assert [event["text"] for event in document["events"]] == ["=node3 left"]
    assert [gap["ended"] is None for gap in document["gaps"]] == [False, True]


def test_csv_escapes_spreadsheet_formulas(watched: tuple[str, float], run: CommandLine) -> None:
    rows = list(csv.DictReader(run("history", watched[0], "--csv").out.splitlines()))
    assert [row["event"] for row in rows] == ["node3 joined", "not monitored", "'=node3 left", "not monitored"]
    assert rows[0]["detail"] == "2 members, quorum kept"


def test_csv_keeps_its_columns_and_appends_kind_and_fields(watched: tuple[str, float], run: CommandLine) -> None:
    rows = list(csv.DictReader(run("history", watched[0], "--csv").out.splitlines()))
    assert list(rows[0])[:5] == ["time", "event", "severity", "node", "detail"]
    assert [row["kind"] for row in rows] == ["node-joined", "not-monitored", "node-left", "not-monitored"]
    assert json.loads(rows[0]["fields"])["nodes"] == ["node3"]


def test_at_option_shows_a_past_state_with_its_age(watched: tuple[str, float], run: CommandLine) -> None:
    text = run("history", watched[0], "--at", "150m").out
    assert " ago" in text.splitlines()[0]
    assert "not monitored" not in text
    assert "db: not healthy (corosync is stopped on node3), 2 of 3" in text
    assert "Findings" in text


def test_at_option_reports_that_the_cluster_was_not_monitored_at_that_time(
    watched: tuple[str, float], run: CommandLine
) -> None:
    text = run("history", watched[0], "--at", "5h").out
    assert "not monitored" in text
    assert "db: healthy, 3 of 3" in text
    document = run.json("history", watched[0], "--at", "5h")
    assert document["gap"]["ended"] == pytest.approx(watched[1] - 3 * HOUR)
    assert document["ring"]["members"] == list(NAMES)


def test_history_fails_without_recorded_data(watched: tuple[str, float], tmp_path: Path, run: CommandLine) -> None:
    assert run.json("history", watched[0], "--at", "2d", code=1)["error"] == "WorkError"
    other = Directory.create(tmp_path / "other", "other")
    assert f"corotui watch {other.path} --record" in run("history", other.path, code=1).err
    assert not other.state_dir.joinpath("history.db").exists()


NOON = time.mktime((2026, 12, 19, 12, 0, 0, 0, 0, -1))


@pytest.mark.parametrize(
    ("text", "ago"),
    [
        ("90s", 90),
        ("2h", 2 * HOUR),
        ("3d", 72 * HOUR),
        ("03:12", 8.8 * HOUR),
        ("3:12:00", 8.8 * HOUR),
        ("12:30", 23.5 * HOUR),
        ("2026-12-19 11:00", HOUR),
        ("2026-12-19", 12 * HOUR),
        ("-1d", 24 * HOUR),
        ("1 week ago", 168 * HOUR),
        ("1h30m", 1.5 * HOUR),
        ("today", 12 * HOUR),
        ("yesterday", 36 * HOUR),
        ("yesterday 11:00", 25 * HOUR),
        ("11:59:59.250", 0.75),
        ("1:00 pm", 23 * HOUR),
        ("Dec 18 11:00:00", 25 * HOUR),
        ("Dec  9 12:00", 240 * HOUR),
        ("Dec 20 12:00:00", 364 * 24 * HOUR),
        (time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(NOON - 60)), 60),
        (time.strftime("%a %Y-%m-%d %H:%M:%S CET", time.gmtime(NOON)), HOUR),
        (time.strftime("%Y-%m-%dT%H:%M+02:00", time.gmtime(NOON)), 2 * HOUR),
        (time.strftime("%H:%M UTC", time.gmtime(NOON - 60)), 60),
        (f"@{NOON - 5:.0f}", 5),
    ],
)
def test_parse_past_accepts_valid_times(text: str, ago: float) -> None:
    assert NOON - parse_past(text, NOON) == pytest.approx(ago)


@pytest.mark.parametrize(
    "text",
    [
        "",
        "soon",
        "1 month ago",
        "Feb 30 10:00",
        "03:12 CST",
        "25:00",
        "99999999999h",
        "٣h",
        "2027-01-01",
        "9" * 5000 + "h",
    ],
)
def test_parse_past_rejects_invalid_or_future_times(text: str) -> None:
    with pytest.raises(UsageError):
        parse_past(text, NOON)
