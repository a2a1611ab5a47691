"""Monitoring reads the logs after a change, and reports the fencings in them."""

import asyncio
import time
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from dataclasses import replace

import pytest

from corotui.cluster.finding import Severity
from corotui.monitor.bug_log import BugLog
from corotui.monitor.events.from_logs import FencedDeparture, LoggedEvents
from corotui.monitor.events.kinds import EventCause, EventFields, EventKind, EventSource
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.suspensions import Gaps
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.workflow.log_events import LiveLogEvents
from tests.support.ring_outputs import node_view

NAMES = ("node1", "node2", "node3")


def ring_of(*members: str) -> Ring:
    views = [node_view(name, members, ring_id=f"1.{len(members)}") for name in members]
    return replace(merge_views(views, ExpectedRing(NAMES)), pacemaker=Pacemaker(PacemakerStatus.KNOWN))


class Reader:
    """Finds that node3 was fenced. A read that includes node3 never ends."""

    def __init__(self) -> None:
        now = time.time()
        fenced = RingEvent(now, EventKind.NODE_FENCED, Severity.ERROR, "node3", source=EventSource.JOURNAL)
        self.found = LoggedEvents((fenced,), (FencedDeparture("node3", now, now + 60, EventCause.FENCED),))
        self.began = asyncio.Event()

    async def try_read(self, since: float, nodes: Sequence[str]) -> LoggedEvents:
        self.began.set()
        if "node3" in nodes:
            await asyncio.Event().wait()
        return self.found

    async def keep(self, found: LoggedEvents, *, record: bool) -> None:
        pass


async def test_departure_waits_for_the_logs_and_is_reported_as_a_fencing() -> None:
    reader = Reader()

    async def changes() -> AsyncGenerator[Ring | RingEvent]:
        healthy = ring_of(*NAMES)
        for _ in range(3):
            yield healthy
            await asyncio.sleep(0)
        assert not reader.began.is_set(), "a stable cluster is not read"
        yield replace(healthy, pacemaker=replace(healthy.pacemaker, pending_fencing=("node3",)))
        await reader.began.wait()
        yield ring_of(*NAMES[:2])
        yield RingEvent(time.time(), EventKind.NODE_LEFT, node="node3", fields=EventFields(nodes=("node3",)))
        while True:
            await asyncio.sleep(0)
            yield ring_of(*NAMES[:2])

    events = []
    async with (
        asyncio.timeout(60),
        aclosing(LiveLogEvents(reader, BugLog(), record=False).added_to(changes(), 60)) as merged,
    ):
        async for change in merged:
            events += [change] if isinstance(change, RingEvent) else []
            if len(events) == 2:
                break
    assert {(event.kind, event.source) for event in events} == {
        (EventKind.NODE_LOST, EventSource.LIVE),
        (EventKind.NODE_FENCED, EventSource.LIVE),
    }


async def test_return_of_a_lost_node_is_reported_after_its_fencing() -> None:
    reader = Reader()
    node3 = EventFields(nodes=("node3",))

    async def changes() -> AsyncGenerator[Ring | RingEvent]:
        yield ring_of(*NAMES[:2])
        yield RingEvent(time.time(), EventKind.NODE_LOST, node="node3", fields=node3)
        yield RingEvent(time.time(), EventKind.NODE_JOINED, node="node3", fields=node3)
        yield ring_of("node1")  # any change makes the monitor read the logs
        while True:
            await asyncio.sleep(0)
            yield ring_of("node1")

    kinds = []
    live = LiveLogEvents(reader, BugLog(), record=False)
    async with asyncio.timeout(60), aclosing(live.added_to(changes(), 60)) as merged:
        async for change in merged:
            kinds += [change.kind] if isinstance(change, RingEvent) else []
            if len(kinds) == 3:
                break
    assert kinds == [EventKind.NODE_LOST, EventKind.NODE_FENCED, EventKind.NODE_JOINED]


@pytest.mark.parametrize(
    ("pause", "worked", "was_offline", "is_gap"),
    [(2, 0, False, False), (8, 0.01, False, True), (8, 0.6, False, False), (8, 0.6, True, True), (60, 9, False, True)],
)
def test_pause_is_a_gap_unless_the_machine_was_only_overloaded(pause, worked, was_offline, is_gap) -> None:
    gaps = Gaps(5.0)
    gaps.ends_with(is_reachable=True, now=0, worked=0)
    if was_offline:
        gaps.ends_with(is_reachable=False, now=1, worked=0)
    assert gaps.ends_with(is_reachable=True, now=pause, worked=worked) == is_gap
