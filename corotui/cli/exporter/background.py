"""The exporter's expensive queries: the review and the recent logs. They never run because of a scrape."""

import asyncio
import time
from dataclasses import replace
from math import inf

from corotui.cli.exporter.series import BackgroundResults
from corotui.cluster.events import EventSink, Note
from corotui.errors import is_known_error, known_errors
from corotui.monitor.bug_log import BugLog
from corotui.monitor.events.kinds import FROM_LOGS
from corotui.monitor.model import Ring, RingEvent
from corotui.workflow.workflow import Workflow

SETTLED = 20.0  # seconds for which the cluster must be unchanged before a review
SHORTEST_PAUSE = 300.0  # seconds between two reviews of a changing cluster, and between two attempts to read the logs
_PAUSE_FACTOR = 20  # a changing cluster spends at most a twentieth of the time in reviews
_LOOK_BACK = 3600.0  # seconds of logs that are read when monitoring starts or resumes


class ReviewSchedule:
    """Decides when the next review is due. All times are monotonic. Pure."""

    def __init__(self, interval: float) -> None:
        self._interval = interval
        self._seen: object = None
        self._changed_at = 0.0
        self._reviewed: object = None
        self._began = 0.0
        self._earliest = -inf
        self._latest = inf

    def is_due(self, ring: Ring, now: float) -> bool:
        """Note the cluster state, and return True if a review should begin."""
        inputs = _review_inputs(ring)
        if self._seen is None:  # a cluster that never settles is reviewed too
            self._latest = now + self._interval
        if inputs != self._seen:
            self._seen = inputs
            self._changed_at = now
        if ring.change is not None and ring.change.is_running:
            return False
        is_settled = now - self._changed_at >= SETTLED
        return now >= self._latest or (inputs != self._reviewed and is_settled and now >= self._earliest)

    def begin(self, now: float) -> None:
        """Note that a review of the last seen state has begun."""
        self._reviewed = self._seen
        self._began = now
        self._earliest = self._latest = inf

    def end(self, now: float) -> None:
        """Note that the review has ended, with or without a result."""
        self._earliest = now + max(SHORTEST_PAUSE, _PAUSE_FACTOR * (now - self._began))
        self._latest = now + self._interval


def _review_inputs(ring: Ring) -> object:
    """Return the parts of the cluster state whose change outdates a review."""
    nodes = [(view.name, view.reachable, view.total_votes) for view in ring.nodes]
    links = [(link.link, link.connected) for link in ring.links]
    services = [(item.name, item.state_for_clients, item.main.nodes, item.main.promoted) for item in ring.services]
    epochs = ring.cib.version[:2] if ring.cib else ()
    return ring.members, nodes, links, services, epochs


class BackgroundQueries:
    """Runs the queries when they are due. A `review_interval` of None disables the review."""

    def __init__(self, workflow: Workflow, review_interval: float | None, report: EventSink) -> None:
        self._workflow = workflow
        self._report = report
        self._bugs = BugLog(report)
        self._schedule = None if review_interval is None else ReviewSchedule(review_interval)
        self._tasks: list[asyncio.Task[None]] = []
        self._logs_due = -inf
        self.results = BackgroundResults()
        """Always replaced as a whole, so that the server's thread can read it."""

    def observe(self, ring: Ring, now: float) -> None:
        """Start the queries that are due at this monotonic time."""
        self._tasks = [task for task in self._tasks if not task.done()]
        if self._schedule is not None and self._schedule.is_due(ring, now):
            self._schedule.begin(now)
            self._tasks.append(asyncio.create_task(self._review(self._schedule)))
        reachable = [view.name for view in ring.nodes if view.reachable]
        if not reachable:
            self._logs_due = -inf
        elif now >= self._logs_due:
            self._logs_due = inf
            self._tasks.append(asyncio.create_task(self._read_logs(reachable, now)))

    def add_event(self, event: RingEvent) -> None:
        """Keep the time of a fencing, a failed fencing or a reboot."""
        if event.kind in FROM_LOGS:
            times = self.results.event_times
            key = (event.kind, event.node or "")
            self.results = replace(self.results, event_times={**times, key: max(event.at, times.get(key, 0.0))})

    async def aclose(self) -> None:
        """Cancel the running queries."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _review(self, schedule: ReviewSchedule) -> None:
        review = None
        try:
            review = await self._workflow.resilience.review()
        except Exception as error:  # a bug here must not end the exporter; see bug_log.py
            self._warn("the review", "The review failed", error)
        self.results = replace(self.results, review=review, reviewed_at=time.time())
        schedule.end(time.monotonic())

    async def _read_logs(self, nodes: list[str], now: float) -> None:
        """Find the fencings that happened while the exporter was stopped or could not reach a node."""
        try:
            found = await self._workflow.ring.log_events.read(time.time() - _LOOK_BACK, nodes)
        except Exception as error:  # as in `_review`
            self._warn(
                "the search for earlier fencings", "Fencings may be missed, because the logs cannot be read", error
            )
            self._logs_due = min(self._logs_due, now + SHORTEST_PAUSE)
            self.results = replace(self.results, can_read_logs=False)
            return
        for event in found.events:
            self.add_event(event)
        self.results = replace(self.results, can_read_logs=True)

    def _warn(self, work: str, what: str, error: Exception) -> None:
        if not is_known_error(error):
            self._bugs.record(work, error)
            return
        self._report(Note(text=f"{what}: {known_errors(error)[0].what}", is_warning=True))
