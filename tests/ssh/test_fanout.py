"""Parallel operations on nodes: errors stay with their node, and operations stop at a safe point."""

import asyncio

import pytest

from corotui.errors import NodeUnreachableError, WorkError
from corotui.ssh.fanout import (
    NodeResults,
    Shells,
    StopRequest,
    cancel_on_stop,
    gather_or_raise,
    on_each,
    on_nodes,
    run_to_safe_point,
)
from corotui.ssh.shell import Shell
from tests.support.fake_shell import FakeShell, Reply


async def test_failure_on_one_node_does_not_stop_the_others() -> None:
    async def hostname(shell: Shell) -> str:
        if shell.node == "a":
            raise WorkError("no", node="a")
        await asyncio.sleep(0.01)
        return shell.node

    unreachable = NodeUnreachableError("no route", node="c", stage="connect")
    shells = Shells({"a": FakeShell(lambda _: Reply(), "a"), "b": FakeShell(lambda _: Reply(), "b"), "c": unreachable})
    results = await on_nodes(shells, hostname)
    assert list(results.by_node) == ["a", "b", "c"]
    assert results.ok == {"b": "b"}
    assert results.errors["c"] is unreachable
    assert results.failed


async def test_unexpected_exception_is_raised_in_an_exception_group() -> None:
    async def broken(node: str) -> str:
        raise ValueError(node)

    with pytest.raises(ExceptionGroup) as raised:
        await on_each(["a"], broken)
    assert raised.group_contains(ValueError)


def test_one_error_is_raised_directly_and_several_as_an_exception_group() -> None:
    first = WorkError("one", node="a")
    second = WorkError("two", node="b")
    NodeResults({"a": 1}).raise_all()
    NodeResults({"a": 1}).raise_first()
    with pytest.raises(WorkError, match="one"):
        NodeResults({"a": first, "b": 1}).raise_all()
    with pytest.raises(WorkError, match="one"):
        NodeResults({"a": first, "b": second}).raise_first()
    with pytest.raises(ExceptionGroup) as raised:
        NodeResults({"a": first, "b": second}).raise_all()
    assert raised.value.exceptions == (first, second)


def test_node_that_was_never_connected_is_unreachable() -> None:
    shell = FakeShell(lambda _: Reply(), "a")
    shells = Shells({"a": shell}).for_nodes(["b", "a"])
    assert list(shells.by_node) == ["b", "a"]
    assert shells.shell("a") is shell
    for shells_without in (shells, Shells()):
        with pytest.raises(NodeUnreachableError) as raised:
            shells_without.shell("b")
        assert (raised.value.node, raised.value.stage) == ("b", "connect")


async def test_gather_or_raise_cancels_the_rest_after_the_first_error() -> None:
    cancelled = asyncio.Event()

    async def slow() -> int:
        try:
            await asyncio.sleep(60)
        except asyncio.CancelledError:
            cancelled.set()
            raise
        return 0

    async def failing() -> int:
        raise WorkError("no")

    with pytest.raises(WorkError, match="no"):
        await gather_or_raise([slow(), failing()])
    assert cancelled.is_set()


async def test_repeatedly_cancelled_task_still_runs_until_it_can_stop_safely() -> None:
    started, stopped, release, ended = (asyncio.Event() for _ in range(4))

    async def work() -> None:
        started.set()
        await release.wait()
        ended.set()

    task = asyncio.create_task(run_to_safe_point(work(), stopped.set))
    await started.wait()
    for _ in range(3):
        task.cancel()
        await asyncio.sleep(0)
        await asyncio.sleep(0)
    assert stopped.is_set()
    assert not task.done()
    release.set()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert ended.is_set()


async def test_run_to_safe_point_returns_the_result_or_raises_the_error() -> None:
    async def value() -> int:
        return 3

    async def failing() -> int:
        raise WorkError("no")

    assert await run_to_safe_point(value()) == 3
    with pytest.raises(WorkError, match="no"):
        await run_to_safe_point(failing())


async def test_error_after_cancellation_is_chained_to_cancelled_error() -> None:
    stop = StopRequest()

    async def work() -> None:
        await stop.wait()
        raise WorkError("half way")

    task = asyncio.create_task(run_to_safe_point(work(), stop.request))
    await asyncio.sleep(0)
    task.cancel()
    with pytest.raises(asyncio.CancelledError) as raised:
        await task
    assert isinstance(raised.value.__cause__, WorkError)


@pytest.mark.parametrize("by_stop", [True, False])
async def test_cancel_on_stop_waits_for_cleanup_after_stop_request_or_cancellation(by_stop: bool) -> None:
    started = asyncio.Event()
    cleaned = asyncio.Event()
    stop = StopRequest()

    async def work() -> None:
        started.set()
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            cleaned.set()

    task = asyncio.create_task(cancel_on_stop(work(), stop, stopped=WorkError("stopped")))
    await started.wait()
    if by_stop:
        stop.request()
        with pytest.raises(WorkError, match="stopped"):
            await task
    else:
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
    assert cleaned.is_set()


async def test_wait_for_stop_returns_false_after_the_timeout() -> None:
    stop = StopRequest()
    assert not await stop.wait_for(0.01)
    stop.request()
    assert await stop.wait_for(60)
