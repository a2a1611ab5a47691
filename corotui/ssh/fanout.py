"""Work on several nodes at once: what came of it on each, and how it ends at a safe point, never within a change."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from typing import Generic, Self, TypeVar

from corotui.errors import CorotuiError, NodeUnreachableError, leaves, raise_all
from corotui.ssh.shell import Shell

T = TypeVar("T")
K = TypeVar("K")


@dataclass(frozen=True)  # no slots: with them Python 3.11 cannot call NodeResults[str]()
class NodeResults(Generic[T]):
    """The result of an operation for each node: its value, or the error of the node."""

    by_node: Mapping[str, T | CorotuiError] = field(default_factory=dict)
    """Node name -> value or error, in the order in which the nodes were given."""

    @property
    def ok(self) -> dict[str, T]:
        """The values of the nodes that succeeded."""
        return {node: result for node, result in self.by_node.items() if not isinstance(result, CorotuiError)}

    @property
    def errors(self) -> dict[str, CorotuiError]:
        """The errors of the nodes that failed."""
        return {node: result for node, result in self.by_node.items() if isinstance(result, CorotuiError)}

    @property
    def failed(self) -> bool:
        """Whether any node failed."""
        return bool(self.errors)

    def raise_first(self) -> None:
        """Raises the error of the first node that failed, if any."""
        for error in self.errors.values():
            raise error

    def raise_all(self) -> None:
        """Raises one error as it is, several as an ExceptionGroup; returns if there is none."""
        raise_all(self.errors.values())


@dataclass(frozen=True)
class Shells(NodeResults[Shell]):
    """The connection to each node, or why there is none."""

    def shell(self, node: str) -> Shell:
        """Returns the shell of a node; raises its error, or NodeUnreachableError for a node that was not connected."""
        shell = self._connection(node)
        if isinstance(shell, CorotuiError):
            raise shell
        return shell

    def for_nodes(self, nodes: Iterable[str]) -> Self:
        """Returns the connections to exactly these nodes. A node that was not connected has a NodeUnreachableError."""
        return type(self)({node: self._connection(node) for node in nodes})

    def _connection(self, node: str) -> Shell | CorotuiError:
        return self.by_node.get(node) or NodeUnreachableError("There is no connection.", node=node, stage="connect")


async def on_nodes(shells: Shells, operation: Callable[[Shell], Awaitable[T]]) -> NodeResults[T]:
    """Runs an operation on all nodes at once. A node without a connection keeps its error.

    A CorotuiError of one node never stops the others. Any other exception cancels them and is raised in a group.
    """
    return await on_each(shells.by_node, lambda node: operation(shells.shell(node)))


async def on_each(nodes: Iterable[str], operation: Callable[[str], Awaitable[T]]) -> NodeResults[T]:
    """Does what `on_nodes` does, for an operation that takes the name of the node and finds its connection itself."""

    async def result(node: str) -> T | CorotuiError:
        try:
            return await operation(node)
        except CorotuiError as error:
            return error

    async with asyncio.TaskGroup() as group:
        tasks = {node: group.create_task(result(node)) for node in nodes}
    return NodeResults({node: task.result() for node, task in tasks.items()})


class SharedAttempts(Generic[K]):
    """Attempts at what several callers want at once, for instance a connection: one after the other for each key."""

    def __init__(self) -> None:
        self._locks: dict[K, asyncio.Lock] = {}
        self._failures: dict[K, tuple[CorotuiError, float]] = {}  # of the last attempt, and when it ended

    @asynccontextmanager
    async def turn(self, key: K) -> AsyncIterator[None]:
        """Waits while another caller makes an attempt for this key.

        If that attempt fails, raises its error. Otherwise the caller's block runs, and has to look first whether the
        attempt before has already brought what it wants.
        """
        called_at = time.monotonic()
        async with self._locks.setdefault(key, asyncio.Lock()):
            failure, failed_at = self._failures.get(key, (None, called_at))
            if failure is not None and failed_at > called_at:
                raise failure
            try:
                yield
            except CorotuiError as error:
                self._failures[key] = (error, time.monotonic())
                raise


@asynccontextmanager
async def all_or_first_error() -> AsyncIterator[asyncio.TaskGroup]:
    """A TaskGroup whose first CorotuiError cancels the other tasks and is raised by itself, not in a group."""
    try:
        async with asyncio.TaskGroup() as group:
            yield group
    except BaseExceptionGroup as failures:
        for failure in leaves(failures):
            if isinstance(failure, CorotuiError):
                raise failure from None
        raise


async def gather_or_raise(work: Sequence[Coroutine[object, object, T]]) -> tuple[T, ...]:
    """Runs all at once and returns the results in order. The first CorotuiError cancels the others and is raised."""
    async with all_or_first_error() as group:
        tasks = [group.create_task(item) for item in work]
    return tuple(task.result() for task in tasks)


async def wait_for_event(event: asyncio.Event, seconds: float) -> bool:
    """Waits until an event is set, at most `seconds`. Returns whether it is."""
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await event.wait()
    return event.is_set()


async def attempts(seconds: float, pause: float) -> AsyncIterator[None]:
    """Yields for each look at what is waited for: at once, then after each pause, until `seconds` are over."""
    deadline = time.monotonic() + seconds
    yield
    while time.monotonic() < deadline:
        await asyncio.sleep(pause)
        yield


class StopRequest:
    """A request to stop, made once by a key, a signal or a lost terminal. The work checks it at its safe points."""

    def __init__(self) -> None:
        self._event = asyncio.Event()

    @property
    def requested(self) -> bool:
        """Whether the work shall stop."""
        return self._event.is_set()

    def request(self) -> None:
        """Asks the work to stop; a second request changes nothing."""
        self._event.set()

    async def wait(self) -> None:
        """Waits until a stop is requested."""
        await self._event.wait()

    async def wait_for(self, seconds: float) -> bool:
        """Waits until a stop is requested, at most `seconds`. Returns whether it was."""
        return await wait_for_event(self._event, seconds)


async def run_to_safe_point(work: Awaitable[T], request_stop: Callable[[], None] = lambda: None) -> T:
    """Runs work that must not be cut off, and returns its result.

    Cancelling the caller calls `request_stop` and takes effect only after the work has ended by itself. The
    CancelledError has the error of the work as its cause, if there is one.
    """
    task = asyncio.ensure_future(work)
    if await _end(task, on_cancel=request_stop):
        raise asyncio.CancelledError from (None if task.cancelled() else task.exception())
    return task.result()


async def cancel_on_stop(work: Coroutine[object, object, T], stop: StopRequest, *, stopped: Exception) -> T:
    """Runs work that cleans up when it is cancelled; a stop request cancels it, waits for that, and raises `stopped`.

    Cancelling the caller cancels the work in the same way.
    """
    task = asyncio.ensure_future(work)
    waiter = asyncio.ensure_future(stop.wait())
    try:
        await asyncio.wait({task, waiter}, return_when=asyncio.FIRST_COMPLETED)
    finally:
        waiter.cancel()
        if not task.done():
            task.cancel()
            if await _end(task):
                raise asyncio.CancelledError
    if task.cancelled():
        raise stopped
    return task.result()


async def _end(task: asyncio.Future[T], *, on_cancel: Callable[[], None] = lambda: None) -> bool:
    """Waits until the task has ended, however often the caller is cancelled. Returns whether that has happened."""
    cancelled = False
    while not task.done():
        try:
            await asyncio.wait([task])
        except asyncio.CancelledError:
            cancelled = True
            on_cancel()
    return cancelled
