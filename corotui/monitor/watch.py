"""Monitor the cluster: keep the last report that each node pushed, and derive events from the changes."""

import asyncio
import time
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import replace
from functools import partial

from corotui.cluster.events import Purpose
from corotui.errors import AuthenticationError, CorotuiError, HostKeyError
from corotui.monitor.bug_log import BugLog
from corotui.monitor.events.tracker import ChangeTracker
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import ErrorReason, NodeView, Ring, RingEvent
from corotui.monitor.node_report import NodeReport, make_view
from corotui.monitor.query import as_unreachable, fetch_report, known_names
from corotui.monitor.services.query import OpenShell
from corotui.monitor.services.watch import ServiceWatch
from corotui.monitor.stability.watch import StabilityWatch
from corotui.monitor.stream import pushed_reports
from corotui.ssh.connections import Connections
from corotui.ssh.fanout import wait_for_event

CALM_INTERVAL = 2.0
"""The seconds for which a healthy ring waits for news, unless the polling interval is longer."""
_FIRST_ANSWERS = 3.0  # seconds that the first Ring waits for half of the nodes to respond
_LAST_ANSWERS = 1.0  # seconds that it then waits for the other half
_MAX_RETRY_DELAY = 15.0  # maximum seconds between connection attempts to an unreachable node
_POLLING_PERIOD = 300.0  # seconds of polling before push is retried; the node may only have been busy
_PAUSE_AFTER_REFUSAL = 60.0  # seconds: repeated refused logins lock accounts


async def watch(
    connections: Connections,
    expected: ExpectedRing,
    *,
    interval: float = 1.0,
    changes: ChangeTracker | None = None,
    stability: StabilityWatch | None = None,
    bugs: BugLog | None = None,
    expected_now: Callable[[], ExpectedRing] | None = None,
) -> AsyncGenerator[Ring | RingEvent]:
    """Yield a Ring whenever nodes report, followed by the events since the previous Ring. Never ends.

    Nodes push their changes. A node that cannot push is polled every `interval` seconds, or less often if it is slow. A
    lost node is retried with increasing delays, and keeps its last view with `reachable` set to False. While nothing
    changes, a Ring is yielded every `interval` seconds, but see `CALM_INTERVAL`.

    Close the generator (`aclosing`) to end its tasks. Pass the tracker of a previous watch as `changes`, so that no
    event is lost between the two watches. With `stability`, the nodes' logs are read too. `expected_now` replaces
    `expected` for each state, and must have the same `nodes`.
    """
    if not expected.nodes:
        raise ValueError("cannot watch a cluster that has no nodes")
    bugs = bugs or BugLog()
    state = _WatchState(expected.nodes, connections.shell, stability, bugs)
    pollers = [asyncio.create_task(_follow(connections, name, state, interval)) for name in expected.nodes]
    for poller in pollers:
        poller.add_done_callback(state.poller_ended)
    pollers.append(asyncio.create_task(state.services.run(expected.nodes[0])))
    pollers.append(asyncio.create_task(state.services.watch_replication()))
    if stability is not None:
        read_logs = partial(stability.run, connections.shell, state.wake)
        pollers.append(asyncio.create_task(bugs.keep_running("the check of the stability", read_logs)))
    changes = changes or ChangeTracker(patient=True)
    try:
        await state.wait_for_first_answers()
        while True:
            for poller in pollers:
                if poller.done():
                    poller.result()
            ring = state.merged(expected if expected_now is None else expected_now())
            yield ring
            settled = replace(ring, pacemaker=state.services.settled)
            for event in changes.update(settled, time.time(), latest=ring.pacemaker):
                yield event
            pause = max(interval, CALM_INTERVAL) if ring.healthy else interval
            await state.wait_for_change(min(pause, max(0.05, changes.due - time.time())))
    finally:
        for poller in pollers:
            poller.cancel()
        await asyncio.gather(*pollers, return_exceptions=True)


class _WatchState:
    """The last report or error from each monitored node."""

    def __init__(
        self, expected: Sequence[str], shell: OpenShell, stability: StabilityWatch | None, bugs: BugLog
    ) -> None:
        self._stability = stability
        self._order = tuple(expected)
        self._reports: dict[str, NodeReport] = {}
        self._views: dict[str, NodeView] = {}  # of the reports, with the names in `_known`
        self._known: dict[int, str] = {}
        self._errors: dict[str, CorotuiError] = {}
        self._ids: dict[int, str] = {}  # node id -> name of the node that last reported it, for files without names
        self._changed = asyncio.Event()
        self._poller_ended = False
        self.services = ServiceWatch(shell, self._changed.set, bugs)
        """The state of Pacemaker or Proxmox HA."""

    def wake(self) -> None:
        self._changed.set()

    def note_log(self) -> None:
        if self._stability is not None:
            self._stability.signal()

    def poller_ended(self, poller: asyncio.Task[None]) -> None:
        """Wake all waiting tasks when a polling task ends, which happens only on a bug or when monitoring is closed."""
        self._poller_ended = True
        self._changed.set()

    def record(self, name: str, result: NodeReport | CorotuiError, *, can_wait: bool = False) -> None:
        """Store a node's report or error. With `can_wait`, it is left to the next regular state."""
        if isinstance(result, NodeReport):
            self._reports[name] = result
            self._views.pop(name, None)
            if result.node_id is not None:
                self._ids[result.node_id] = name
            self._errors.pop(name, None)
        else:
            self._errors[name] = result
        if not can_wait:
            self._changed.set()

    async def wait_for_first_answers(self) -> None:
        """Wait until every node has responded or failed, but only briefly once half of the nodes have responded."""
        await self._wait_until(lambda: self._all_reported or 2 * len(self._reports) >= len(self._order), _FIRST_ANSWERS)
        await self._wait_until(lambda: self._all_reported, _LAST_ANSWERS)

    @property
    def _all_reported(self) -> bool:
        return len(self._reports.keys() | self._errors.keys()) == len(self._order)

    async def _wait_until(self, reached: Callable[[], bool], limit: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(limit):
                while not (self._poller_ended or reached()):
                    self._changed.clear()
                    await self._changed.wait()
        self._changed.clear()

    async def wait_for_change(self, limit: float) -> None:
        """Wait for a report, but at most `limit` seconds, so that missing reports are also noticed.

        After a report, wait briefly for other nodes to report the same change.
        """
        if await wait_for_event(self._changed, limit):
            await asyncio.sleep(min(0.03, limit / 4))
        self._changed.clear()

    def merged(self, expected: ExpectedRing) -> Ring:
        """Return the current cluster state, including the services."""
        ring = self.services.added_to(merge_views(self.views(expected.names), expected))
        return ring if self._stability is None else self._stability.added_to(ring, time.time())

    def views(self, names: Mapping[int, str]) -> list[NodeView]:
        """Return the views of all nodes. A node without a current report has an error. `names` maps IDs to names."""
        known = known_names(self._reports.values(), {**self._ids, **names})
        if known != self._known:
            self._known = known
            self._views.clear()
        for name in self._reports.keys() - self._views.keys():
            self._views[name] = make_view(self._reports[name], known)
        views = [self._views.get(name) or _placeholder(name) for name in self._order]
        errors = self._errors
        return [as_unreachable(view, errors[view.name]) if view.name in errors else view for view in views]


def _placeholder(name: str) -> NodeView:
    return NodeView(name, False, 0.0, error="no response yet", error_reason=ErrorReason.UNREACHABLE, is_connecting=True)


async def _follow(connections: Connections, name: str, state: _WatchState, interval: float) -> None:
    """Record a node's reports and errors until cancelled."""
    pause = interval
    on_pacemaker = partial(state.services.signal, name)
    while True:
        try:
            async with aclosing(_reports(connections, name, interval, on_pacemaker, state.note_log)) as reports:
                async for report in reports:
                    # With a longer interval, the next heartbeat could replace this one unseen.
                    state.record(name, report, can_wait=report.is_routine and interval <= CALM_INTERVAL)
                    pause = interval
        except (AuthenticationError, HostKeyError) as error:
            state.record(name, error)
            await asyncio.sleep(_PAUSE_AFTER_REFUSAL)
        except CorotuiError as error:
            state.record(name, error)
            await asyncio.sleep(pause)
            pause = min(pause * 2, _MAX_RETRY_DELAY)


async def _reports(
    connections: Connections, name: str, interval: float, on_pacemaker: Callable[[], None], on_log: Callable[[], None]
) -> AsyncGenerator[NodeReport]:
    """Yield the reports that a node pushes. If the node cannot push reports, poll it for a few minutes instead."""
    shell = await connections.shell(name)
    first = await fetch_report(shell, Purpose.POLL)
    yield first  # do not delay this report until the node starts pushing
    async with aclosing(pushed_reports(shell, first, on_pacemaker, on_log)) as reports:
        async for report in reports:
            yield report
    end = time.monotonic() + _POLLING_PERIOD
    while time.monotonic() < end:
        began = time.monotonic()
        yield await fetch_report(await connections.shell(name), Purpose.POLL)
        took = time.monotonic() - began
        await asyncio.sleep(max(interval - took, took))
