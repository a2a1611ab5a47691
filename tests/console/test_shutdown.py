"""Work that is still running when the console closes."""

import asyncio
import os
import signal
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from corotui.console.app import finish, handle_signal, is_changing
from corotui.console.background import BackgroundTasks
from corotui.errors import RefusedError, raise_all
from corotui.workflow.state import Step
from tests.support import console_states
from tests.support.fake_workflow import FakeWorkflow
from tests.support.open_console import console, make_app


@pytest.fixture(autouse=True)
def restore_handlers() -> Iterator[None]:
    handlers = {number: signal.getsignal(number) for number in (signal.SIGHUP, signal.SIGTERM)}
    yield
    for number, handler in handlers.items():
        signal.signal(number, handler)


def workflow_after_quit() -> FakeWorkflow:
    """Return the workflow of a console that the operator has quit."""
    app, workflow, _ = make_app(console_states.rolling())
    app.ending.catch_signals(partial(handle_signal, app))
    app.end(0)
    return workflow


async def test_approved_plan_counts_as_a_change_and_a_query_does_not() -> None:
    async with console(console_states.planned()) as ui:
        ui.workflow.gate = asyncio.Event()
        ui.session.background.start(ui.workflow.gate.wait)
        assert not is_changing(ui.app)
        await ui.press("enter", "y")
        await ui.until(lambda: is_changing(ui.app))
        ui.workflow.gate.set()
        await ui.until(lambda: not is_changing(ui.app))


async def test_plan_that_starts_after_sigterm_is_stopped() -> None:
    app, workflow, _ = make_app(console_states.at(Step.ROLLOUT))
    handle_signal(app, signal.SIGTERM)
    workflow.calls.clear()
    async with workflow.busy("rolling out"):
        assert ("stop",) in workflow.calls


async def test_background_task_survives_sighup_and_stops_on_sigterm(tmp_path: Path) -> None:
    workflow = workflow_after_quit()
    background = BackgroundTasks(lambda _: None, tmp_path / "log")
    seen: list[bool] = []

    async def work() -> None:
        for number in (signal.SIGHUP, signal.SIGTERM):
            os.kill(os.getpid(), number)
            await asyncio.sleep(0.05)
            seen.append(("interrupt",) in workflow.calls)

    background.start(work)
    async with asyncio.timeout(60):
        await finish(workflow, background, 0)
    assert seen == [False, True]


async def test_work_that_ends_during_the_shutdown_starts_no_monitoring(tmp_path: Path) -> None:
    background = BackgroundTasks(lambda _: None, tmp_path / "log")
    before = asyncio.all_tasks()

    async def connect() -> None:
        await asyncio.sleep(0.05)
        background.start_watch("ring", asyncio.Event().wait)

    background.start(connect)
    await finish(FakeWorkflow(console_states.rolling()), background, 143)
    assert asyncio.all_tasks() == before


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM], ids=lambda number: number.name)
async def test_signal_during_shutdown_of_monitoring_stops_the_running_operation(
    tmp_path: Path, number: signal.Signals
) -> None:
    background = BackgroundTasks(lambda _: None, tmp_path / "log")
    watched = asyncio.Event()
    unhandled: list[int] = []

    async def watch() -> None:
        try:
            watched.set()
            await asyncio.Event().wait()
        finally:
            os.kill(os.getpid(), number)
            await asyncio.sleep(0.05)

    before = signal.signal(number, lambda number, _: unhandled.append(number))
    try:
        workflow = workflow_after_quit()
        workflow.gate = asyncio.Event()
        background.start(workflow.rollout.plan)
        background.start_watch("ring", watch)
        await watched.wait()
        async with asyncio.timeout(60):
            await finish(workflow, background, 0)
    finally:
        signal.signal(number, before)
    assert (("interrupt",) in workflow.calls, unhandled) == (True, [])


async def test_refused_errors_from_several_nodes_are_not_reported_as_an_internal_error(tmp_path: Path) -> None:
    messages: list[str] = []
    background = BackgroundTasks(messages.append, tmp_path / "log")

    async def work() -> None:
        raise_all([RefusedError("it is too old", node=name) for name in ("node1", "node2")])

    background.start(work)
    await background.join()
    await asyncio.sleep(0)
    (message,) = messages
    assert "node1: it is too old" in message
    assert "node2: it is too old" in message
    assert not (tmp_path / "log").exists()
