"""`corotui history`: what changed, when nobody looked, and the ring at a past moment."""

from __future__ import annotations

import csv
import json
import time
from pathlib import Path

import pytest

from corotui.cluster.phrasing import parse_past
from corotui.directory import Directory
from corotui.errors import UsageError
from corotui.ring.expected import ExpectedRing
from corotui.ring.history.legacy import legacy_event
from corotui.ring.history.store import HistoryEntry, RingHistory, Watched, make_sample
from corotui.ring.membership import merge_views
from corotui.ring.model import Ring
from corotui.rollout.history.journal import Journal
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
    """A directory whose ring was watched from 9 to 8 and from 3 to 2 hours ago, and the time now."""
    directory = Directory.create(tmp_path / "db", "db")
    now = time.time()
    with RingHistory(directory) as history:
        for began, seen, event in ((9, NAMES, "node3 joined"), (3, NAMES[:2], "=node3 left")):
            start, end = now - began * HOUR, now - (began - 1) * HOUR
            samples = tuple(make_sample(ring(at, *seen), EXPECTED_RING, at) for at in (start, end))
            events = (legacy_event(start + 60, event, node="node3", detail="2 members, quorum kept"),)
            history.write(HistoryEntry(Watched(start, end, end), samples, events))
    return str(directory.path), now


def test_changes_and_gaps_in_their_order(watched: tuple[str, float], run: CommandLine) -> None:
    lines = [line for line in run("history", watched[0]).out.splitlines() if line[2] == ":"]
    words = ("node3 joined", "not monitored", "=node3 left", "not monitored")
    assert len(lines) == 4
    assert all(word in line for word, line in zip(words, lines, strict=True))
    assert " until 20" in lines[1]
    assert lines[3].endswith("until now")


def test_what_was_done_stands_with_who_did_it(watched: tuple[str, float], run: CommandLine) -> None:
    with Journal(Directory.open(watched[0])) as journal:
        journal.begin("Restart of node3", {"operator": "kim@bastion"})
    line = run("history", watched[0]).out.splitlines()[-1]
    assert "Restart of node3" in line
    assert line.endswith("by kim@bastion")
    (done,) = run.json("history", watched[0])["runs"]
    assert (done["text"], done["detail"]) == ("Restart of node3", "by kim@bastion")


def test_a_moment_in_which_nobody_looked_is_not_told(tmp_path: Path, run: CommandLine) -> None:
    directory, now = Directory.create(tmp_path / "db", "db"), time.time()
    with RingHistory(directory) as history:
        for ago in (40, 30, 10):
            history.write(HistoryEntry(Watched(now - ago, now - ago + 5)))
    assert run("history", str(directory.path)).out == ""


def test_since_leaves_out_what_is_older(watched: tuple[str, float], run: CommandLine) -> None:
    document = run.json("history", watched[0], "--since", "4h")
    assert [event["text"] for event in document["events"]] == ["=node3 left"]
    assert [gap["ended"] is None for gap in document["gaps"]] == [False, True]


def test_csv_has_no_formulas(watched: tuple[str, float], run: CommandLine) -> None:
    rows = list(csv.DictReader(run("history", watched[0], "--csv").out.splitlines()))
    assert [row["event"] for row in rows] == ["node3 joined", "nobody looked", "'=node3 left", "nobody looked"]
    assert rows[0]["detail"] == "2 members, quorum kept"


def test_csv_keeps_its_columns_and_appends_kind_and_fields(watched: tuple[str, float], run: CommandLine) -> None:
    rows = list(csv.DictReader(run("history", watched[0], "--csv").out.splitlines()))
    assert list(rows[0])[:5] == ["time", "event", "severity", "node", "detail"]
    assert [row["kind"] for row in rows] == ["node-joined", "not-monitored", "node-left", "not-monitored"]
    assert json.loads(rows[0]["fields"])["nodes"] == ["node3"]


def test_the_state_at_a_moment_is_marked_as_past(watched: tuple[str, float], run: CommandLine) -> None:
    text = run("history", watched[0], "--at", "150m").out
    assert text.startswith("The past: ")
    assert "Nobody looked" not in text
    assert "db: not healthy, 2 of 3 nodes in the ring, quorate" in text
    assert "What was found then:" in text


def test_the_state_in_a_gap_says_so(watched: tuple[str, float], run: CommandLine) -> None:
    text = run("history", watched[0], "--at", "5h").out
    assert "Nobody looked at that time." in text
    assert "db: healthy, 3 of 3" in text
    document = run.json("history", watched[0], "--at", "5h")
    assert document["gap"]["ended"] == pytest.approx(watched[1] - 3 * HOUR)
    assert document["ring"]["members"] == list(NAMES)


def test_what_is_not_known(watched: tuple[str, float], tmp_path: Path, run: CommandLine) -> None:
    assert "nobody had looked yet" in run("history", watched[0], "--at", "2d", code=1).err
    other = Directory.create(tmp_path / "other", "other")
    assert "corotui watch --record" in run("history", other.path, code=1).err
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
    ],
)
def test_times(text: str, ago: float) -> None:
    assert NOON - parse_past(text, NOON) == pytest.approx(ago)


@pytest.mark.parametrize("text", ["", "yesterday", "25:00", "99999999999h", "٣h", "2027-01-01", "9" * 5000 + "h"])
def test_what_is_no_time_of_the_past(text: str) -> None:
    with pytest.raises(UsageError):
        parse_past(text, NOON)
