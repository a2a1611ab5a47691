"""When the exporter runs the review and reads the logs, and what it keeps if they fail."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from corotui.cli.exporter.background import SETTLED, SHORTEST_PAUSE, BackgroundQueries, ReviewSchedule
from corotui.cluster.events import ignore_event
from corotui.errors import WorkError
from corotui.monitor.changes.unfinished import UnfinishedChange
from corotui.monitor.events.from_logs import LoggedEvents
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.model import Ring, RingEvent
from tests.support import scrapes

HOUR = 3600
RUNNING = scrapes.recorded("running")
MOVED = scrapes.recorded("moved")
FENCING = RingEvent(50.0, EventKind.NODE_FENCED, node="node3")


def review_times(states: list[Ring], duration: int = 0) -> list[int]:
    """Return the seconds at which reviews begin, for one cluster state per second."""
    schedule = ReviewSchedule(HOUR)
    times = []
    for now, ring in enumerate(states):
        if schedule.is_due(ring, now):
            schedule.begin(now)
            times.append(now)
        if times and now == times[-1] + duration:
            schedule.end(now)
    return times


def test_idle_cluster_is_reviewed_once_per_interval() -> None:
    later = replace(scrapes.recorded("running", taken_at=200.0), nodes=scrapes.cluster(taken_at=200.0).nodes)
    assert review_times([RUNNING] * 100 + [later] * HOUR) == [SETTLED, SETTLED + HOUR]


@pytest.mark.parametrize(("duration", "pause"), [(0, SHORTEST_PAUSE), (60, 1200)])
def test_changed_cluster_is_reviewed_after_a_pause(duration: int, pause: int) -> None:
    assert review_times([RUNNING] * 30 + [MOVED] * 2000, duration) == [SETTLED, SETTLED + duration + pause]


def test_flapping_cluster_is_reviewed_once_per_interval() -> None:
    assert review_times([RUNNING, MOVED] * HOUR) == [HOUR]


def test_review_waits_for_a_running_change() -> None:
    changing = replace(RUNNING, change=UnfinishedChange("Restart", 0.0, "", is_running=True))
    assert review_times([changing] * 100 + [RUNNING]) == [100]


@pytest.fixture
def workflow() -> SimpleNamespace:
    return SimpleNamespace(
        resilience=SimpleNamespace(review=AsyncMock(return_value=scrapes.REVIEW)),
        ring=SimpleNamespace(log_events=SimpleNamespace(read=AsyncMock(return_value=LoggedEvents((FENCING,))))),
    )


async def observe(queries: BackgroundQueries, ring: Ring, *times: float) -> None:
    for now in times:
        queries.observe(ring, now)
        await asyncio.sleep(0)


async def test_failed_review_discards_the_earlier_result(workflow: SimpleNamespace) -> None:
    queries = BackgroundQueries(workflow, HOUR, ignore_event)
    await observe(queries, RUNNING, 0, SETTLED)
    assert queries.results.review == scrapes.REVIEW
    workflow.resilience.review.side_effect = ExceptionGroup("", [WorkError("No response.", changed="")])
    await observe(queries, RUNNING, 1e12, 1e12)
    assert queries.results.review is None


async def test_bug_in_a_query_is_reported_once_and_the_query_is_repeated(
    workflow: SimpleNamespace, survived_bugs
) -> None:
    workflow.resilience.review.side_effect = ExceptionGroup("", [KeyError()])
    notes = []
    await observe(BackgroundQueries(workflow, HOUR, notes.append), RUNNING, 0, SETTLED, 1e12)
    assert (workflow.resilience.review.call_count, len(notes)) == (2, 1)
    assert survived_bugs.pop() is workflow.resilience.review.side_effect


async def test_review_can_be_disabled(workflow: SimpleNamespace) -> None:
    await observe(BackgroundQueries(workflow, None, ignore_event), RUNNING, 0, SETTLED, 1e12)
    assert not workflow.resilience.review.called


async def test_logs_are_read_only_when_monitoring_starts_or_resumes(workflow: SimpleNamespace) -> None:
    queries = BackgroundQueries(workflow, None, ignore_event)
    await observe(queries, RUNNING, 0, 1, HOUR)
    assert workflow.ring.log_events.read.call_count == 1
    await observe(queries, scrapes.cluster(reachable=False), HOUR + 1)
    await observe(queries, RUNNING, HOUR + 2, HOUR + 3)
    assert workflow.ring.log_events.read.call_count == 2


async def test_only_the_latest_fencing_of_a_node_is_kept(workflow: SimpleNamespace) -> None:
    queries = BackgroundQueries(workflow, None, ignore_event)
    queries.add_event(replace(FENCING, at=70.0))
    queries.add_event(replace(FENCING, kind=EventKind.NODE_LOST))
    await observe(queries, RUNNING, 0)
    assert queries.results.event_times == {(EventKind.NODE_FENCED, "node3"): 70.0}


async def test_unreadable_logs_are_reported_and_retried_after_a_pause(workflow: SimpleNamespace) -> None:
    workflow.ring.log_events.read.side_effect = [WorkError("No journal.", changed=""), LoggedEvents((FENCING,))]
    queries = BackgroundQueries(workflow, None, ignore_event)
    await observe(queries, RUNNING, 0, SHORTEST_PAUSE - 1)
    assert queries.results.can_read_logs is False
    await observe(queries, RUNNING, SHORTEST_PAUSE)
    assert queries.results.can_read_logs is True
    assert queries.results.event_times == {(EventKind.NODE_FENCED, "node3"): 50.0}
