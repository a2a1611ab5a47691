"""A node is not blamed for the time in which the event loop was held up."""

import asyncio
import time

import pytest

from corotui.ssh.timeouts import AnswerTimeout


async def answer_after_stall(turns):
    """Hold up the event loop beyond the deadline. The answer then needs some turns to reach its reader."""
    time.sleep(0.7)  # noqa: ASYNC251 - the stall
    for _ in range(turns):
        await asyncio.sleep(0)


async def test_answer_that_arrived_during_a_stall_is_read():
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.05):
            await answer_after_stall(8)
    async with AnswerTimeout(0.05) as timeout:
        await answer_after_stall(8)
    assert not timeout.expired()


async def test_silent_node_times_out_after_a_stall_too():
    async def wait():
        async with AnswerTimeout(0.05):
            await answer_after_stall(0)
            await asyncio.Event().wait()

    with pytest.raises(TimeoutError):
        await wait()
