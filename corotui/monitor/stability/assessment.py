"""Derives the stability of the ring from the nodes' logs."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator, Mapping

from corotui.cluster.events import Purpose
from corotui.monitor.model import NodeView, Ring
from corotui.monitor.stability.disturbances import find_disturbances
from corotui.monitor.stability.lines import RingLines, ring_setup
from corotui.monitor.stability.model import RECENT, Period, RingPast, Stability, clipped, united
from corotui.monitor.stability.ring_log import NodeLog, read_ring_log
from corotui.ssh.fanout import Shells, on_nodes
from corotui.stack.logs.kinds import LogKind

_SILENT_PRIORITIES = ("warning", "err", "error", "crit", "alert", "emerg")


async def read_ring_logs(shells: Shells, age: float, purpose: Purpose = Purpose.WORK) -> dict[str, NodeLog]:
    """Return the logs of the last `age` seconds that could be read, by node."""
    results = await on_nodes(shells, lambda shell: read_ring_log(shell, age, purpose))
    return {node: log for node, log in results.ok.items() if log is not None}


async def query_stability(shells: Shells, ring: Ring, age: float) -> Stability:
    """Read the logs, and return the stability with the past of the last `age` seconds."""
    logs = await read_ring_logs(shells, max(age, RECENT))
    return assess(ring, logs, await asyncio.to_thread(logged_past, ring, logs), time.time())


def logged_past(ring: Ring, logs: Mapping[str, NodeLog]) -> RingPast:
    """Return the disturbances in the logs, and the periods that the logs cover. Pure."""
    lines = RingLines(logs.values(), ring_setup(ring))
    observed = {}
    for view in ring.nodes:
        if view.name in logs and _logs_to_journal(view):
            observed[view.name] = united(_running_periods(lines, logs[view.name], is_running=view.running))
    return RingPast(find_disturbances(lines), observed, timeout=lines.setup.timers.timeout)


def assess(ring: Ring, logs: Mapping[str, NodeLog], past: RingPast, now: float) -> Stability:
    """Return the stability in the hour before `now`. Pure."""
    since = now - RECENT
    return Stability(
        now,
        tuple(item for item in past.disturbances if item.at >= since),
        clipped(past.ring_observed, since, now),
        ring_setup(ring).timers,
        tuple(view.name for view in ring.nodes if view.name not in past.observed),
        past,
        {node: log.booted_at for node, log in logs.items() if log.booted_at is not None},
        {node: log.ahead for node, log in logs.items()},
    )


def _logs_to_journal(view: NodeView) -> bool:
    """corosync logs a token loss as a notice (totemsrp.c). Its unit usually discards stderr."""
    is_off = view.settings.get("logging.to_syslog") in ("no", "off")
    return not is_off and view.settings.get("logging.syslog_priority") not in _SILENT_PRIORITIES


def _running_periods(lines: RingLines, log: NodeLog, *, is_running: bool) -> Iterator[Period]:
    """Yield the periods in which corosync is known to have run. After a crash, that is only until its last line."""
    events = lines.find(None, log.since, node=log.node)
    began: float | None = log.since
    last = log.since
    for event in events:
        is_start = event.kind is LogKind.COROSYNC_STARTED
        if began is not None and is_start:
            yield Period(began, last)
        elif began is not None and event.kind is LogKind.COROSYNC_STOPPING:
            yield Period(began, event.at)
            began = None
        if is_start:
            began = event.at
        last = event.at
    if began is not None:
        yield Period(began, log.until if is_running else last)
