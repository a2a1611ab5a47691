"""Work that was left running when the console closed."""

from __future__ import annotations

import asyncio
import os
import signal
from pathlib import Path

import pytest

from corotui.console.app import finish
from corotui.console.background import BackgroundTasks
from corotui.errors import RefusedError, raise_all
from tests.support import console_states
from tests.support.fake_workflow import FakeWorkflow


async def test_it_goes_on_without_its_terminal_and_stops_when_it_is_told_to(tmp_path: Path) -> None:
    workflow, background = FakeWorkflow(console_states.rolling()), BackgroundTasks(lambda _: None, tmp_path / "log")
    seen: list[bool] = []

    async def work() -> None:
        for number in (signal.SIGHUP, signal.SIGTERM):
            os.kill(os.getpid(), number)
            await asyncio.sleep(0.05)
            seen.append(("stop",) in workflow.calls)

    background.start(work)
    async with asyncio.timeout(60):
        await finish(workflow, background, report=True)
    assert seen == [False, True]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM], ids=lambda number: number.name)
async def test_it_stops_at_a_safe_point_also_while_watches_of_lost_nodes_end(
    tmp_path: Path, number: signal.Signals
) -> None:
    workflow, background = FakeWorkflow(console_states.rolling()), BackgroundTasks(lambda _: None, tmp_path / "log")
    workflow.gate = asyncio.Event()
    watched = asyncio.Event()
    unheeded: list[int] = []

    async def watch() -> None:
        try:
            watched.set()
            await asyncio.Event().wait()
        finally:
            os.kill(os.getpid(), number)
            await asyncio.sleep(0.05)

    before = signal.signal(number, lambda number, _: unheeded.append(number))
    try:
        background.start(workflow.rollout.plan)
        background.start_watch("ring", watch)
        await watched.wait()
        async with asyncio.timeout(60):
            await finish(workflow, background, report=True)
    finally:
        signal.signal(number, before)
    assert (("stop",) in workflow.calls, unheeded) == (True, [])


async def test_refusals_of_several_nodes_are_said_and_are_no_defect(tmp_path: Path) -> None:
    said: list[str] = []
    background = BackgroundTasks(said.append, tmp_path / "log")

    async def work() -> None:
        raise_all([RefusedError("it is too old", node=name) for name in ("node1", "node2")])

    background.start(work)
    await background.join()
    await asyncio.sleep(0)
    assert said == ["node1: it is too old. Nothing was changed. node2: it is too old. Nothing was changed."]
    assert not (tmp_path / "log").exists()
