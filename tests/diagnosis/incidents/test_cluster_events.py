"""Fencings, reboots and promotions from the logs become cluster events."""

from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cluster.finding import Severity
from corotui.diagnosis.incidents.cluster_events import logged_events
from corotui.directory.directory import Directory
from corotui.monitor.events.hooks import Hook
from corotui.monitor.events.kinds import EventCause, EventFields, EventKind
from corotui.monitor.history.store import RingHistory
from corotui.monitor.model import RingEvent
from corotui.monitor.stability.timeline import Axis, Mark, make_timeline
from corotui.past.ring.model import ResourceOutage
from tests.support.fencing_logs import CRASHED, FAILED_RESOURCE, LOST_FIRST, NOT_FENCED, PLANNED_STOP
from tests.support.incident_logs import START, log_set, only_incident


def departure(kind: EventKind, cause: EventCause | None = None, second: float = 108.5) -> RingEvent:
    return RingEvent(START + second, kind, Severity.INFO, "b", EventFields(nodes=("b",), cause=cause))


def test_fencing_promotion_and_reboot_become_events() -> None:
    fenced, promoted, rebooted = logged_events(log_set(FAILED_RESOURCE), START).events
    assert (fenced.kind, fenced.node, fenced.at) == (EventKind.NODE_FENCED, "b", START + 101)
    assert fenced.fields == EventFields(action="reboot", fenced_by="a", reason="db failed there")
    assert (promoted.kind, promoted.node) == (EventKind.RESOURCE_PROMOTED, "c")
    assert (rebooted.kind, rebooted.fields.cause) == (EventKind.NODE_REBOOTED, EventCause.NO_SHUTDOWN)
    assert Hook(kinds=(EventKind.NODE_FENCED,), events=("b *",)).matches(fenced)


def test_boot_without_earlier_lines_is_a_reboot_only_if_the_node_was_missed() -> None:
    boot = "300 b kernel Linux version 6.1.0"
    new_node = logged_events(log_set("50 ac corosync [QUORUM] Members[2]: 1 3", boot), START)
    assert new_node.events == ()
    volatile_journal = logged_events(log_set(LOST_FIRST, boot), START)
    assert volatile_journal.events[-1].kind is EventKind.NODE_REBOOTED


def test_failed_fencing_keeps_its_time_when_pacemaker_retries() -> None:
    retry = "140 a fenced Operation 'reboot' targeting b by a for pacemaker-controld.7@a: Timer expired"
    first = logged_events(log_set(NOT_FENCED), START).events
    assert [event.kind for event in first] == [EventKind.FENCING_FAILED]
    assert logged_events(log_set(NOT_FENCED, retry), START).missing_from(first) == []


def test_events_are_dated_by_the_local_clock() -> None:
    assert logged_events(log_set(LOST_FIRST), START, ahead=60).events[0].at == START + 51


@pytest.mark.parametrize(
    "seen", [departure(EventKind.NODE_LEFT), departure(EventKind.NODE_LOST, EventCause.COROSYNC_EXITED)]
)
@pytest.mark.parametrize(
    ("log", "cause"), [(FAILED_RESOURCE, EventCause.FENCED), (LOST_FIRST, EventCause.NO_LEAVE_MESSAGE)]
)
def test_fenced_node_neither_left_nor_crashed(seen: RingEvent, log: str, cause: EventCause) -> None:
    later = departure(EventKind.NODE_LEFT, second=150)
    lost, unchanged = logged_events(log_set(log), START).corrected([seen, later])
    assert (lost.kind, lost.fields.cause, lost.severity) == (EventKind.NODE_LOST, cause, Severity.WARNING)
    assert unchanged == later


@pytest.mark.parametrize(
    ("log", "seen"),
    [
        (CRASHED, departure(EventKind.NODE_LOST, EventCause.COROSYNC_EXITED)),
        (PLANNED_STOP, departure(EventKind.NODE_LEFT)),
    ],
)
def test_real_crash_or_stop_is_not_corrected(log: str, seen: RingEvent) -> None:
    assert logged_events(log_set(log), START).corrected([seen]) == [seen]


def test_merging_into_the_history_twice_stores_each_event_once(tmp_path: Path) -> None:
    found = logged_events(log_set(FAILED_RESOURCE), START)
    with RingHistory(Directory.create(tmp_path / "db", "db")) as history:
        history.revise(START, lambda _: [departure(EventKind.NODE_LEFT)])
        history.revise(START, found.merged)
        history.revise(START, found.merged)
        kinds = [event.kind.value for event in history.events(START, START + 200)]
    assert kinds == ["node-fenced", "node-lost", "resource-promoted", "node-rebooted"]


RESTART = """
    100 b controld Result of monitor operation for web on b: not running
    100.1 a schedulerd Actions: Recover web ( b )
    101 b controld Result of stop operation for web on b: ok
    101.1 b controld Requesting local execution of start operation for web on b
    104 b controld Result of start operation for web on b: ok
"""


def test_outage_that_monitoring_has_seen_gets_the_length_that_why_states() -> None:
    (downtime,) = only_incident(RESTART).downtimes
    seen = RingEvent(START + 103, EventKind.RESOURCE_MOVED, Severity.INFO, "b", EventFields(resource="web", seconds=2))
    other = replace(seen, fields=EventFields(resource="db", seconds=1))
    merged = logged_events(log_set(RESTART), START).merged([seen, other])
    assert [event.fields.seconds for event in merged] == [pytest.approx(downtime.at_least), 1]


def test_outage_that_monitoring_has_missed_is_stored_and_drawn(tmp_path: Path) -> None:
    with RingHistory(Directory(tmp_path)) as history:
        for _ in range(2):
            history.revise(START, logged_events(log_set(RESTART), START).merged)
        past = history.past(START, START + 200, 10)
    assert past.outages == (ResourceOutage("web", START + 100, START + 104),)
    _quorum, lane = make_timeline(past, (), (), Axis(START, 50, 4), START + 200).lanes
    assert lane.marks == (Mark.UNOBSERVED, Mark.UNOBSERVED, Mark.DOWN, Mark.UNOBSERVED)
