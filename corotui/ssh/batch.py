"""Sends independent queries to a node together, so that they share one round trip and one root shell."""

import asyncio
from collections.abc import Coroutine
from contextvars import ContextVar, copy_context
from typing import Self

is_batched = ContextVar("is_batched", default=False)
"""True in the tasks of a `QueryBatch`."""


class QueryBatch:
    """Runs queries as tasks, and cancels the unfinished ones on exit. Awaiting a task raises its error.

    A node runs the commands with `reuse_shell` in their order. They must be read-only: if one times out, the later
    ones are sent again.
    """

    def __init__(self) -> None:
        self._tasks: list[asyncio.Task[object]] = []

    def start[T](self, query: Coroutine[object, object, T]) -> asyncio.Task[T]:
        """Send a query without waiting for the earlier ones."""
        context = copy_context()
        context.run(is_batched.set, True)
        task = asyncio.create_task(query, context=context)
        self._tasks.append(task)
        return task

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
