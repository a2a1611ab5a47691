"""Keeps the stability up to date while the cluster is monitored. A calm cluster is rarely queried."""

import asyncio
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from operator import attrgetter

from corotui.cluster.events import Purpose
from corotui.errors import CorotuiError
from corotui.monitor.model import Ring, RingEvent, responding_views
from corotui.monitor.services.query import OpenShell
from corotui.monitor.stability.assessment import assess, logged_past
from corotui.monitor.stability.diagnosed import DiagnosedSettings
from corotui.monitor.stability.readings import ReadingLog
from corotui.monitor.stability.ring_log import read_ring_log
from corotui.monitor.stability.samples import SampledPast
from corotui.past.periods import Period
from corotui.past.ring.merging import merged_intervals, merged_past, past_after
from corotui.past.ring.model import RECENT, Interval, IntervalKind, RingPast, Stability
from corotui.past.ring.node_log import NodeLog
from corotui.past.ring.restart_loops import looping_daemon
from corotui.ssh.fanout import wait_for_event

_FIRST_DELAY = 0.5  # seconds in which the services are read first
_SETTLE = 1.5  # seconds from a sign of a disturbance until the read; also limits the load if the cluster flaps
_FOLLOW_UP = 10.0  # seconds until one more read, which finds the end of a disturbance
_ROUTINE = 600.0  # seconds between two reads of a calm cluster; a node that is polled signals no late token
_OVERLAP = 30.0  # seconds that are read again, because journald may store a line late
_SLOW_NODE = 5.0  # seconds for which a node may delay the others' logs
_LINES_KEPT = RECENT + 300.0  # seconds
_REFRESH = 5.0  # seconds after which the same past is assessed again, because its hour moves on


class StabilityWatch:
    """Reads the nodes' logs after each sign of a disturbance. `look_back` is the age of the oldest result to keep.

    `stored` is the recent past in the history, which still knows what an unreachable node has logged.
    """

    def __init__(self, look_back: float = RECENT, stored: RingPast | None = None, interval: float = 1.0) -> None:
        self._look_back = look_back
        self._stored = RingPast() if stored is None else replace(stored, readings=(), services=())
        self._ring: Ring | None = None
        self._signaled = asyncio.Event()
        self._logs: dict[str, NodeLog] = {}
        self._depths: dict[str, float] = {}
        self._reads: dict[str, asyncio.Task[None]] = {}
        self._logged: RingPast | None = None
        self._samples = SampledPast(interval)
        self._unlogged: frozenset[str] = frozenset()
        """The nodes that have answered without a usable log."""
        self._readings = ReadingLog()
        self._diagnosed = DiagnosedSettings()
        self._stability: Stability | None = None

    def signal(self) -> None:
        """Note that corosync has logged something about the ring."""
        self._signaled.set()

    def note_failing(self, services: frozenset[str]) -> None:
        """Show these started services as down from the next state on, because their checks or probes fail."""
        self._readings.failing = services

    def note_event(self, event: RingEvent) -> None:
        """Note an event of the monitor. A diagnosis can explain the failure of a link."""
        self._diagnosed.note(event)

    def added_to(self, ring: Ring, now: float) -> Ring:
        """Return the cluster state with its stability, which is None until the logs have been read."""
        before = self._ring
        self._ring = ring
        if before is None or _signs(before) != _signs(ring):
            self._signaled.set()
        is_new = self._samples.observe(ring, self._unlogged, now)
        is_new |= self._readings.observe(ring, now)
        if self._logged is None:
            return ring
        if is_new or self._stability is None or not 0 <= now - self._stability.until < _REFRESH:
            self._stability = assess(ring, self._logs, self._past(self._logged, ring, now), now)
        return replace(ring, stability=self._stability)

    def _past(self, logged: RingPast, ring: Ring, now: float) -> RingPast:
        """A member signals each disturbance, so the last state in its log lasts until now."""
        read_until = {}
        for view in responding_views(ring.nodes):
            if view.name in self._logs and view.name not in self._unlogged:
                read_until[view.name] = self._logs[view.name].until
        observed = dict(logged.observed)
        for node, until in read_until.items():
            periods = observed.get(node)
            if periods and periods[-1].until >= until:
                observed[node] = (*periods[:-1], Period(periods[-1].since, now))
        intervals = [_continued(interval, read_until, now) for interval in logged.intervals]
        checked_until = min(read_until.values(), default=now)
        counted = self._samples.unlogged_losses(logged.disturbances, checked_until)
        disturbances = [*map(self._diagnosed.explain, logged.disturbances), *counted]
        return RingPast(
            tuple(sorted(disturbances, key=attrgetter("at"))),
            observed,
            self._readings.readings,
            self._readings.services,
            timeout=logged.timeout,
            intervals=merged_intervals(intervals, self._samples.intervals()),
        )

    async def run(self, shell: OpenShell, on_update: Callable[[], None]) -> None:
        """Read the logs until cancelled."""
        try:
            await self._signaled.wait()
            await asyncio.sleep(_FIRST_DELAY)
            age = RECENT if self._logged is None else self._look_back
            pause = 0.0 if age < self._look_back else _ROUTINE
            while True:
                self._signaled.clear()
                await self._refresh(shell, age)
                on_update()
                age = self._look_back
                was_signaled = await wait_for_event(self._signaled, min(pause, self._longest_pause()))
                pause = _FOLLOW_UP if was_signaled else _ROUTINE
                if was_signaled:
                    await asyncio.sleep(_SETTLE)
        except Exception:  # the caller records the bug, and starts this loop again
            self._logged = None  # the stability is unknown until the logs have been read again
            self._signaled.set()
            raise
        finally:
            for read in self._reads.values():
                read.cancel()
            await asyncio.gather(*self._reads.values(), return_exceptions=True)
            self._reads.clear()

    def _longest_pause(self) -> float:
        """Nothing signals that a restart loop has ended."""
        views = self._ring.nodes if self._ring else ()
        logs = [self._logs[view.name] for view in views if view.reachable and view.name in self._logs]
        has_loop = any(looping_daemon(log.daemon_events, log.booted_at, log.until) for log in logs)
        return _FOLLOW_UP if has_loop else _ROUTINE

    async def _refresh(self, shell: OpenShell, age: float) -> None:
        """A node that has just lost power still counts as reachable, so a slow read continues in the background."""
        assert self._ring is not None
        self._forget_lines(time.time())
        for view in self._ring.nodes:
            if view.reachable and view.name not in self._reads:
                self._reads[view.name] = asyncio.create_task(self._read(shell, view.name, age))
        if self._reads:
            await asyncio.wait(self._reads.values(), timeout=_SLOW_NODE)
        for node in [node for node, read in self._reads.items() if read.done()]:
            self._reads.pop(node).result()
        if self._reads:
            self._signaled.set()
        ring = self._ring
        logged = await asyncio.to_thread(logged_past, ring, dict(self._logs))
        self._logged = merged_past(self._stored, logged)
        answered = (view.name for view in ring.nodes if view.is_responding and view.name not in self._reads)
        self._unlogged = frozenset(name for name in answered if name not in logged.observed)
        self._stability = None

    def _forget_lines(self, now: float) -> None:
        """Keep only the result of the lines that are older than an hour, so that memory and work do not grow."""
        if self._logged is None or self._reads or all(log.since > now - _LINES_KEPT for log in self._logs.values()):
            return
        self._stored = past_after(self._logged, now - self._look_back)
        self._logs = {node: log.after(now - RECENT) for node, log in self._logs.items()}

    async def _read(self, shell: OpenShell, node: str, age: float) -> None:
        known = self._logs.get(node)
        wanted = age
        if known is not None and self._depths[node] >= age:
            wanted = min(age, max(0.0, time.time() - known.until) + _OVERLAP)
        with suppress(CorotuiError):
            log = await read_ring_log(await shell(node), wanted, Purpose.POLL)
            if log is not None:
                self._logs[node] = log if known is None else known.continued(log)
                self._depths[node] = age


def _continued(interval: Interval, read_until: Mapping[str, float], now: float) -> Interval:
    """Extend a fault that lasted when the logs of its nodes were read."""
    if interval.has_ended or interval.kind is IntervalKind.MEMBERSHIP:
        return interval
    if any(node not in read_until for node in interval.nodes):
        return interval
    return (
        replace(interval, until=now) if interval.until >= min(map(read_until.__getitem__, interval.nodes)) else interval
    )


def _signs(ring: Ring) -> object:
    """Return the parts of the cluster state that a disturbance or a restart of Pacemaker changes."""
    views = [
        (view.reachable, view.running, view.ring_id, view.quorate, view.token_losses, view.retransmits, view.last_pause)
        for view in ring.nodes
    ]
    members = ring.pacemaker.members if ring.pacemaker else ()
    return views, [node.name for node in members if not node.online or node.shutting_down]
