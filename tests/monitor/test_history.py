"""The cluster history: recording, size limits, multiple writers, and filling gaps from the nodes' journals."""

import asyncio
import json
import shutil
import sqlite3
import stat
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from corotui.cluster.events import Event, EventSink, Note, ignore_event
from corotui.cluster.gaps import FailureKind, QueryGap, ToolFailure, Topic
from corotui.directory.directory import Directory
from corotui.logs.journal import parse_journal
from corotui.monitor import suspensions
from corotui.monitor.events.from_logs import LoggedEvents
from corotui.monitor.events.kinds import EventFields, EventKind, EventSource
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.history import record, store
from corotui.monitor.history.fill import _fill
from corotui.monitor.history.legacy import legacy_event
from corotui.monitor.history.record import recording
from corotui.monitor.history.store import (
    Gap,
    HistoryEntry,
    RingHistory,
    Watched,
    changes_in_gap,
    gaps,
    latest_events,
    make_sample,
    ring_of,
    unrecorded,
)
from corotui.monitor.membership import merge_views
from corotui.monitor.model import DeviceView, ErrorReason, NodeView, Ring, RingEvent
from corotui.monitor.stability.assessment import logged_past
from corotui.monitor.stability.ring_log import journal_log
from corotui.past.ring.model import RingPast
from tests.support.event_scenarios import scenarios
from tests.support.ring_outputs import node_view

NAMES = ("node1", "node2", "node3")
EXPECTED = ExpectedRing(NAMES, total_votes=3, expected_votes=3)
NOW = 1_000_000.0


def ring(*views: NodeView) -> Ring:
    return merge_views(views or [node_view(name, taken_at=NOW - 0.5) for name in NAMES], EXPECTED)


def entry(at: float, *events: str, since: float = NOW, seen: Ring | None = None) -> HistoryEntry:
    """Return an entry with one sample and these events."""
    samples = (make_sample(seen or ring(), EXPECTED, at),)
    changes = tuple(legacy_event(at, text, node="node3", detail="2 members") for text in events)
    return HistoryEntry(Watched(since, at, at + 5), samples, changes)


def recorder(directory: Directory, interval: float = 1, report: EventSink = ignore_event) -> Any:
    return recording(directory, EXPECTED, interval=interval, report=report)


def texts_of(events: Iterable[RingEvent]) -> list[str]:
    return [event.text for event in events]


@pytest.fixture
def directory(tmp_path: Path) -> Directory:
    return Directory.create(tmp_path / "db", "db")


@pytest.fixture
def history(directory: Directory) -> Iterator[RingHistory]:
    with RingHistory(directory) as opened:
        yield opened


def texts(history: RingHistory) -> list[str]:
    return texts_of(history.events(0, NOW * 2))


def test_sample_round_trips_through_history(history: RingHistory) -> None:
    device = DeviceView("qnetd", "lms", True, True, True, 1)
    views = [
        replace(
            node_view("node1", down=("node3",), down_count=4, taken_at=NOW - 0.5), device=device, flags=("Quorate",)
        ),
        replace(node_view("node2", token_losses=7, taken_at=NOW - 1), retransmits=12, left_out=("too much",)),
        replace(
            node_view("node3", reachable=False, taken_at=0.0), error="no route", error_reason=ErrorReason.UNREACHABLE
        ),
    ]
    seen = ring(*views)
    history.write(entry(NOW, seen=seen))
    sample = history.sample_at(NOW + 1)
    assert sample is not None
    assert ring_of(sample) == seen
    assert history.sample_at(NOW - 1) is None


def test_events_are_read_in_order(history: RingHistory) -> None:
    history.write(entry(NOW, "node3 left"))
    history.write(entry(NOW + 5, "node3 joined", "quorum regained"))
    assert texts(history) == ["node3 left", "node3 joined", "quorum regained"]
    (event,) = history.events(NOW, NOW + 1)
    assert event == legacy_event(NOW, "node3 left", node="node3", detail="2 members")


def test_typed_events_round_trip_with_all_fields(history: RingHistory) -> None:
    events = [replace(event, at=NOW) for found in scenarios().values() for event in found]
    history.write(HistoryEntry(Watched(NOW, NOW), events=tuple(events)))
    assert list(history.events(NOW, NOW)) == events


def test_event_kind_from_a_newer_version_is_read_as_unknown(directory: Directory, history: RingHistory) -> None:
    history.write(entry(NOW, "something new"))
    with closing(sqlite3.connect(directory.history_db)) as database, database:
        database.execute("UPDATE event SET kind = 'later', fields = '{}', source = 'live'")
    (event,) = history.events(NOW, NOW)
    assert (event.kind, event.text) == (EventKind.UNKNOWN, "something new")


def test_history_of_earlier_release_is_migrated_when_written_but_not_when_read(directory: Directory) -> None:
    path = directory.history_db
    shutil.copyfile(Path(__file__).parents[1] / "released/fba7141e/applied/.corotui/history.db", path)
    path.chmod(0o600)
    before = path.read_bytes()
    events = latest_events(directory, 0)
    assert [(event.kind, event.fields.nodes) for event in events] == [
        (EventKind.NODE_LEFT, ("node3",)),
        (EventKind.NODE_JOINED, ("node3",)),
    ]
    assert store.load_past_ring(directory, events[0].at + 1, events[1].at) is not None
    assert path.read_bytes() == before
    new = RingEvent(events[1].at + 1, EventKind.CONFIG_RELOADED)
    with RingHistory(directory) as history:
        history.write(HistoryEntry(Watched(new.at, new.at), events=(new,)))
    assert latest_events(directory, 0) == (*events, new)


def test_history_file_is_private_and_redacts_secrets(directory: Directory, history: RingHistory) -> None:
    leaking = replace(node_view("node1", taken_at=NOW), error="key: 5ecret")
    history.write(entry(NOW, "key: 5ecret", seen=ring(leaking)))
    sample = history.sample_at(NOW)
    assert sample is not None
    assert "5ecret" not in str(sample.state) + str(texts(history))
    assert stat.S_IMODE(directory.history_db.stat().st_mode) == 0o600


def test_later_watch_starts_a_new_monitored_period(history: RingHistory) -> None:
    history.write(entry(NOW))
    history.write(entry(NOW + 3600, since=NOW + 3600))
    assert [span.began for span in history.watched(NOW + 60, NOW * 2)] == [NOW, NOW + 3600]


def test_history_cleanup_removes_old_samples_but_keeps_state_changes(history: RingHistory) -> None:
    stopped = ring(*(node_view(name, taken_at=NOW) for name in NAMES[:2]), node_view("node3", running=False))
    for second in range(100):
        history.write(entry(NOW + second, seen=stopped if second == 42 else None))
    history.prune(NOW + 7200)
    history.prune(NOW + 7200)
    kept = [at for at in range(100) if (found := history.sample_at(NOW + at)) and found.at == NOW + at]
    assert kept == [0, 10, 20, 30, 40, 42, 43, 50, 60, 70, 80, 90]


def test_history_stays_within_size_and_event_limits(
    directory: Directory, history: RingHistory, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store, "MAX_SIZE", 200 << 10)
    monkeypatch.setattr(store, "MAX_EVENTS", 100)
    for number in range(600):
        flapping = ring(*(node_view(name, ring_id=f"1.{number:x}", taken_at=NOW) for name in NAMES))
        history.write(entry(NOW + number, f"event {number}", seen=flapping))
        history.prune(NOW + number * 100)
    assert directory.history_db.stat().st_size < 300 << 10
    assert texts(history)[-1] == "event 599"
    assert 100 <= len(texts(history)) <= 110
    assert history.sample_at(NOW + 599) is not None
    assert history.sample_at(NOW + 1) is None


RING = ring(*map(node_view, NAMES))
STOPPED = node_view("node3", running=False)
WITHOUT_NODE3 = ring(*(node_view(name, NAMES[:2], ring_id="1.e") for name in NAMES[:2]), STOPPED)


def written(directory: Directory) -> list[str]:
    return texts_of(latest_events(directory, 0))


async def until(condition: Callable[[], bool]) -> None:
    async with asyncio.timeout(20):
        while not condition():  # noqa: ASYNC110 - a file has no event to wait for
            await asyncio.sleep(0.02)


def event(text: str) -> RingEvent:
    return legacy_event(time.time(), text)


async def test_event_is_written_to_history_immediately(directory: Directory) -> None:
    async with recorder(directory) as record_change:
        record_change(RING)
        record_change(event("node3 left"))
        await until(lambda: written(directory) == ["node3 left"])


async def test_closing_recorder_flushes_and_releases_lock(directory: Directory) -> None:
    for text in ("first", "second"):
        async with recorder(directory) as record_change:
            record_change(RING)
            record_change(event(text))
    assert written(directory) == ["first", "second"]


async def test_period_without_reachable_nodes_is_recorded_as_a_monitoring_gap(
    directory: Directory, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The nodes' journals know more about such a period than states in which every node is unreachable."""
    monkeypatch.setattr(suspensions, "LONGEST_PAUSE", 0.5)
    silent = merge_views([node_view(name, reachable=False) for name in NAMES], EXPECTED)
    began = time.time()
    async with recorder(directory, 0) as record_change:
        for ring in (RING, silent, silent, RING):
            record_change(ring)
            await asyncio.sleep(0.3)
    with RingHistory(directory) as history:
        assert len(list(gaps(history.watched(began, time.time()), began, began))) == 1


async def test_concurrent_recorders_write_each_event_once(directory: Directory) -> None:
    async with recorder(directory) as other:
        async with recorder(directory) as first:
            first(RING)
            await until(directory.history_db.exists)
            for record_change in (first, other):
                record_change(RING)
                record_change(event("node3 left"))
            await until(lambda: "node3 left" in written(directory))
        other(RING)
        other(event("node3 joined"))
    assert written(directory) == ["node3 left", "node3 joined"]


async def test_write_failure_is_reported_once_and_retried(directory: Directory) -> None:
    notes: list[Event] = []
    directory.history_db.mkdir()
    async with recorder(directory, report=notes.append) as record_change:
        record_change(RING)
        record_change(event("node3 left"))
        await until(lambda: bool(notes))
        await asyncio.sleep(0.1)
        directory.history_db.rmdir()

        def has_resumed() -> bool:
            record_change(RING)  # each new state retries the write
            return len(notes) == 2

        await until(has_resumed)
    assert all(isinstance(note, Note) for note in notes)
    assert written(directory) == ["node3 left"]


@pytest.mark.parametrize("failures", [0, 1])
async def test_changes_during_monitoring_gap_are_stored_as_inferred_events(
    directory: Directory, monkeypatch: pytest.MonkeyPatch, failures: int
) -> None:
    write = RingHistory.write
    failing = [sqlite3.OperationalError("disk full")] * failures

    def fail_first(history: RingHistory, entry: HistoryEntry) -> None:
        if entry.events and failing:
            raise failing.pop()
        write(history, entry)

    monkeypatch.setattr(RingHistory, "write", fail_first)
    for ring in (RING, WITHOUT_NODE3, WITHOUT_NODE3):
        async with recorder(directory) as record_change:
            record_change(ring)
            await asyncio.sleep(0.2)
    events = latest_events(directory, 0)
    assert texts_of(events) == ["node3 left"]
    assert (events[0].source, events[0].fields.members) == (EventSource.INFERRED, NAMES[:2])


async def test_recording_continues_after_an_unexpected_exception(
    directory: Directory, monkeypatch: pytest.MonkeyPatch, survived_bugs: list[BaseException]
) -> None:
    event = legacy_event(time.time(), "node3 left")
    async with asyncio.timeout(20), recorder(directory) as record_change:
        with monkeypatch.context() as patch:
            patch.setattr(record, "make_sample", lambda *_: 1 / 0)
            while not survived_bugs:
                record_change(RING)
                await asyncio.sleep(0.01)
        record_change(event)
    assert isinstance(survived_bugs.pop(), ZeroDivisionError)
    with RingHistory(directory) as history:
        assert [item.text for item in history.events(0, time.time())] == [event.text]


HEALTHY = merge_views([node_view(name, ring_id="1.a", down_count=0) for name in NAMES], EXPECTED)
KILLED = """\
0000001000.100000 node1 corosync[900]:   [KNET  ] link: host: 3 link: 0 is down
0000001000.100000 node1 corosync[900]:   [KNET  ] host: host: 3 has no active links
0000001000.900000 node1 corosync[900]:   [TOTEM ] A processor failed, forming new configuration.
0000001001.500000 node1 corosync[900]:   [TOTEM ] A new membership (1.e) was formed. Members left: 3
0000001001.500000 node1 corosync[900]:   [TOTEM ] Failed to receive the leave message. failed: 3
0000001001.600000 node1 corosync[900]:   [QUORUM] Members[2]: 1 2
"""
BACK = """\
0000002000.000000 node1 corosync[900]:   [KNET  ] rx: host: 3 link: 0 is up
0000002000.500000 node1 corosync[900]:   [TOTEM ] A new membership (1.12) was formed. Members joined: 3
0000002000.600000 node1 corosync[900]:   [QUORUM] Members[3]: 1 2 3
"""
RESTARTED = """\
0000001000.000000 node3 systemd[1]: corosync.service: Main process exited, code=killed, status=9/KILL
0000001999.000000 node3 corosync[990]:   [MAIN  ] Corosync Cluster Engine 3.1.7 starting up
0000001999.500000 node3 corosync[990]:   [TOTEM ] A new membership (3.f) was formed. Members joined: 3
0000001999.600000 node3 corosync[990]:   [QUORUM] Members[1]: 3
0000002000.500000 node3 corosync[990]:   [TOTEM ] A new membership (1.12) was formed. Members joined: 1 2
0000002000.600000 node3 corosync[990]:   [QUORUM] This node is within the primary component and will provide service.
0000002000.700000 node3 corosync[990]:   [QUORUM] Members[3]: 1 2 3
"""


def logged_past_of(first: str, third: str = "") -> RingPast:
    """node1 and node2 have the same journal."""
    texts = {"node1": first, "node2": first, "node3": third}
    logs = {name: journal_log(name, parse_journal(name, text), 3000.0, 0.0) for name, text in texts.items() if text}
    return logged_past(HEALTHY, logs)


def test_journal_times_are_corrected_for_clock_offset() -> None:
    (line, *_) = parse_journal("node1", KILLED, ahead=60)
    assert line.at == 940.1


def test_filling_a_gap_replaces_inferred_events_with_journal_events(directory: Directory, history: RingHistory) -> None:
    """node3 was killed and rejoined during the gap. node2 stopped just before its end, which no journal shows."""
    two = ("node1", "node3")
    after = ring(*(node_view(name, two, ring_id="1.16") for name in two), node_view("node2", running=False))

    def entry(ring: Ring, at: float, *events: RingEvent) -> HistoryEntry:
        return HistoryEntry(Watched(at, at + 1, at + 1), (make_sample(ring, EXPECTED, at),), events)

    history.write(entry(HEALTHY, 500))
    history.write(entry(after, 3000, legacy_event(3000, "node2 left", detail="2 members, while nobody looked")))
    gap = Gap(501, 3000)
    logged = logged_past_of(KILLED + BACK, RESTARTED)
    assert _fill(directory, gap, HEALTHY, logged)
    assert _fill(directory, gap, HEALTHY, logged) == ()
    assert texts(history).count("node3 joined") == 1
    assert texts(history).count("node2 left") == 1
    assert texts(history).count("the membership re-formed") <= 1, "the logs already show the new membership"
    assert history.last_events(9999, 1)[0].at == 3000


def test_gap_is_filled_if_only_one_sample_follows_it(directory: Directory, history: RingHistory) -> None:
    """The sample's time is rounded down to milliseconds, so it seems to precede the end of the gap."""
    at = 3000.0004
    history.write(HistoryEntry(Watched(at, at, at), (make_sample(HEALTHY, EXPECTED, at),)))
    assert _fill(directory, Gap(501, at), HEALTHY, logged_past_of(KILLED + BACK, RESTARTED))


def test_filling_a_gap_does_not_duplicate_events_recorded_live(directory: Directory, history: RingHistory) -> None:
    """node3 leaves two seconds after the gap; the journals are read after that."""
    left = legacy_event(3002, "node3 left", detail="2 members, quorum")
    samples = (make_sample(HEALTHY, EXPECTED, 3000), make_sample(WITHOUT_NODE3, EXPECTED, 3002))
    history.write(HistoryEntry(Watched(3000, 3003, 3003), samples, (left,)))
    assert _fill(directory, Gap(501, 3000), HEALTHY, RingPast()) == ()
    assert tuple(history.events(0, 9999)) == (left,)


def test_filling_a_gap_keeps_both_joins_if_node_joins_again_after_the_gap(
    directory: Directory, history: RingHistory
) -> None:
    since = (legacy_event(2005, "node3 left", detail="2 members, quorum"), legacy_event(2008, "node3 joined"))
    samples = (make_sample(HEALTHY, EXPECTED, 2003), make_sample(HEALTHY, EXPECTED, 2008))
    history.write(HistoryEntry(Watched(2003, 2009, 2009), samples, since))
    assert _fill(directory, Gap(501, 2003), HEALTHY, logged_past_of(KILLED + BACK, RESTARTED))
    assert texts(history).count("node3 joined") == 2


def test_each_recorded_event_suppresses_only_one_matching_event_from_the_journal() -> None:
    seen = [legacy_event(10.2, "link 0 to node3 is down"), legacy_event(12.0, "link 0 to node3 is down")]
    assert unrecorded(seen, [replace(seen[0], at=10.0)]) == seen[1:]
    assert unrecorded(seen, [legacy_event(10.0, "node3 left"), replace(seen[0], at=300.0)]) == seen


def test_monitoring_gaps_are_the_periods_in_which_no_watch_was_running() -> None:
    watched = [Watched(0, 10, until=10), Watched(50, 60, until=60), Watched(60, 90, until=95)]
    assert list(gaps(watched, 0, 94)) == [Gap(10, 50)]
    assert list(gaps(watched, 0, 100)) == [Gap(10, 50), Gap(90, None)]
    assert list(gaps(watched, 55, 94)) == []
    assert list(gaps([], 0, 94)) == []


def test_no_event_is_inferred_for_node_that_has_not_responded_since_monitoring_gap() -> None:
    assert changes_in_gap(RING, ring(*RING.nodes[:2], node_view("node3", reachable=False, taken_at=0.0)), 1) == ()
    assert texts_of(changes_in_gap(RING, ring(*RING.nodes[:2], STOPPED), 1)) == ["corosync stopped on node3"]


def test_journal_line_without_a_year_is_dated_in_the_past(monkeypatch: pytest.MonkeyPatch) -> None:
    new_year = 1_798_761_600  # 2027-01-01 00:00:00 UTC
    monkeypatch.setattr(time, "time", lambda: new_year + 60.0)
    text = "Dec 31 23:59:59.500000 n1 corosync[7]: a\nJan 01 00:00:01.000000 n1 corosync[7]: b\n"
    assert [line.at for line in parse_journal("node1", text, ahead=0)] == [new_year - 0.5, new_year + 1]


def test_outage_from_a_log_that_was_erased_since_is_not_shortened() -> None:
    def started(seconds: float) -> RingEvent:
        fields = EventFields(resource="db", seconds=seconds)
        return RingEvent(NOW, EventKind.RESOURCE_STARTED, node="node1", fields=fields, source=EventSource.JOURNAL)

    assert LoggedEvents((started(1),)).merged([started(25)]) == [started(25)]
    assert LoggedEvents((started(25),)).merged([started(1)]) == [started(25)]


def test_quorum_that_was_not_read_is_not_stored_as_lost() -> None:
    views = []
    for view in ring().nodes:
        gap = QueryGap(view.name, Topic.QUORUM, ToolFailure("corosync-quorumtool", FailureKind.FAILED))
        views.append(replace(view, ring_id="", quorate=False, total_votes=None, quorum=None, gaps=(gap,)))
    sample = make_sample(ring(*views), EXPECTED, NOW)
    stored = ring_of(replace(sample, state=json.loads(json.dumps(sample.state))))
    assert not stored.is_quorum_known
    assert changes_in_gap(ring(), stored, NOW) == ()
