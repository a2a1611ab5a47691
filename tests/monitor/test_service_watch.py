"""The monitoring of services: when Pacemaker is queried, on which node, and which state gives events."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from unittest.mock import AsyncMock

import pytest

from corotui.errors import WorkError
from corotui.monitor.services import watch as service_watch
from corotui.monitor.services.watch import ServiceWatch
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from tests.support import console_states, overviews

RING = console_states.ring().ring


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(8):  # less than the interval of a quiet cluster
        while not condition():  # noqa: ASYNC110 - the condition has no event
            await asyncio.sleep(0.01)


@asynccontextmanager
async def watching(monkeypatch: pytest.MonkeyPatch, dead: set[str]) -> AsyncIterator[tuple[ServiceWatch, list[str]]]:
    """Run a watch until its first answer. Yield it with the names of the queried nodes. Dead nodes never answer."""
    queried: list[str] = []

    async def query(ring, *_, started):
        name = ring.nodes[0].name
        queried.append(name)
        if name in dead:
            await asyncio.Event().wait()
        return Pacemaker(PacemakerStatus.KNOWN, name), None

    monkeypatch.setattr(service_watch, "query_pacemaker_and_cib", query)
    monkeypatch.setattr(service_watch, "PATIENCE", 0.05)
    watch = ServiceWatch(AsyncMock(side_effect=WorkError("No route.")), lambda: None)
    watch.added_to(RING)
    task = asyncio.create_task(watch.run("node1"))
    try:
        await until(lambda: watch.settled)
        yield watch, queried
    finally:
        task.cancel()
        await asyncio.wait([task])


async def test_signals_cause_one_query_whose_state_gives_events_only_after_a_quiet_period(monkeypatch) -> None:
    async with watching(monkeypatch, set()) as (watch, queried):
        for _ in range(20):
            watch.signal("node2")
        await until(lambda: watch.added_to(RING).pacemaker.asked == "node2")
        assert queried == ["node1", "node2"]
        assert watch.settled.asked == "node1"
        await until(lambda: watch.settled.asked == "node2")


async def test_query_of_a_node_that_has_died_moves_to_a_node_that_signals(monkeypatch) -> None:
    async with watching(monkeypatch, {"node2"}) as (watch, queried):
        watch.signal("node2")
        await until(lambda: "node2" in queried)
        watch.signal("node3")
        await until(lambda: watch.added_to(RING).pacemaker.asked == "node3")


async def test_prediction_during_a_fencing_stays_until_that_for_the_changed_cib_replaces_it(monkeypatch) -> None:
    updates = [1]
    answers: asyncio.Queue[SchedulerOutput] = asyncio.Queue()

    async def query(*_, started):
        text = f'<cib admin_epoch="0" epoch="1" num_updates="{updates[0]}"><configuration/><status/></cib>'
        return overviews.fencing().ring.pacemaker, CibCopy(text.encode())

    async with watching(monkeypatch, set()) as (watch, _):
        monkeypatch.setattr(service_watch, "query_pacemaker_and_cib", query)
        monkeypatch.setattr(service_watch, "query_blocked", lambda *_: answers.get())
        first, second = SchedulerOutput(errors=("first",)), SchedulerOutput(errors=("second",))
        answers.put_nowait(first)
        watch.signal("node1")
        await until(lambda: watch.added_to(RING).scheduler is first)
        updates[0] = 2
        watch.signal("node1")
        await until(lambda: watch.added_to(RING).cib.version == (0, 1, 2))
        assert watch.added_to(RING).scheduler is first
        answers.put_nowait(second)
        await until(lambda: watch.added_to(RING).scheduler is second)


@pytest.mark.parametrize("has_ended", [False, True])
async def test_slow_prediction_outlasts_the_signals_of_its_fencing_but_not_its_end(monkeypatch, has_ended) -> None:
    states = [overviews.fencing().ring.pacemaker]
    searches: list[asyncio.Future[SchedulerOutput]] = []

    async def query(*_, started):
        text = f'<cib admin_epoch="0" epoch="1" num_updates="{len(states)}"><configuration/><status/></cib>'
        return states[-1], CibCopy(text.encode())

    def search(*_):
        searches.append(asyncio.Future())
        return searches[-1]

    async with watching(monkeypatch, set()) as (watch, _):
        monkeypatch.setattr(service_watch, "query_pacemaker_and_cib", query)
        monkeypatch.setattr(service_watch, "query_blocked", search)
        watch.signal("node1")
        await until(lambda: searches)
        states.append(Pacemaker(PacemakerStatus.KNOWN, "node1") if has_ended else overviews.fencing().ring.pacemaker)
        watch.signal("node1")
        await until(lambda: watch.added_to(RING).cib.version == (0, 1, 2))
        assert searches[0].cancelled() == has_ended
        if not has_ended:
            searches[0].set_result(SchedulerOutput(errors=("slow",)))
            await until(lambda: watch.added_to(RING).scheduler is searches[0].result())
            watch.signal("node1")
            await until(lambda: searches[1:])


@pytest.mark.parametrize("busy", [("node2", "node3"), ("node3",)])
async def test_slow_query_is_not_given_up_in_a_storm(monkeypatch, busy) -> None:
    queried = []
    may_answer = asyncio.Event()

    async def query(ring, *_, started):
        queried.append(ring.nodes[0].name)
        await (may_answer if len(queried) == 1 else asyncio.Event()).wait()
        return Pacemaker(PacemakerStatus.KNOWN, queried[0]), None

    async with watching(monkeypatch, set()) as (watch, _):
        monkeypatch.setattr(service_watch, "query_pacemaker_and_cib", query)
        watch.signal("node2")
        await until(lambda: queried)
        for _ in range(40):
            for name in busy:
                watch.signal(name)
            await asyncio.sleep(0.01)
        may_answer.set()
        await until(lambda: watch.added_to(RING).pacemaker.asked == "node2")
