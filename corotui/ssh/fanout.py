"""Run operations on several nodes in parallel, collect their results, and stop them only at safe points."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Self

from corotui.classes import dataclass
from corotui.errors import CorotuiError, NodeUnreachableError, leaves, raise_all
from corotui.ssh.shell import Shell


@dataclass(frozen=True, slots=True)
class NodeResults[T]:
    """The result of an operation on each node, which is either a value or an error."""

    by_node: Mapping[str, T | CorotuiError] = frozendict()
    """The value or error by node name, in the order in which the nodes were given."""

    @property
    def ok(self) -> dict[str, T]:
        """The values returned for the nodes on which the operation succeeded."""
        return {node: result for node, result in self.by_node.items() if not isinstance(result, CorotuiError)}

    @property
    def errors(self) -> dict[str, CorotuiError]:
        """The errors of the nodes that failed."""
        return {node: result for node, result in self.by_node.items() if isinstance(result, CorotuiError)}

    @property
    def failed(self) -> bool:
        """True if any node failed."""
        return bool(self.errors)

    def raise_first(self) -> None:
        """Raise the error of the first node that failed, if any."""
        for error in self.errors.values():
            raise error

    def raise_all(self) -> None:
        """Raise the errors of the failed nodes, if any: a single error directly, or several as an ExceptionGroup."""
        raise_all(self.errors.values())


def all_errors(steps: Iterable[NodeResults[str]]) -> NodeResults[str]:
    """Return one error for each node that failed in any of these steps. It describes all failures of that node."""
    by_node: dict[str, list[CorotuiError]] = {}
    for step in steps:
        for node, error in step.errors.items():
            by_node.setdefault(node, []).append(error)
    merged: dict[str, CorotuiError] = {}
    for node, errors in by_node.items():
        error = errors[0].for_node(node)
        error.what = ". ".join(dict.fromkeys(failure.what.rstrip(".") for failure in errors))
        error.next_step = " ".join(dict.fromkeys(failure.next_step for failure in errors if failure.next_step))
        merged[node] = error
    return NodeResults[str](merged)


@dataclass(frozen=True)
class Shells(NodeResults[Shell]):
    """The shell or the connection error of each node."""

    def shell(self, node: str) -> Shell:
        """Return a node's shell. Raises its connection error, or NodeUnreachableError if it was never connected."""
        shell = self._connection(node)
        if isinstance(shell, CorotuiError):
            raise shell
        return shell

    def for_nodes(self, nodes: Iterable[str]) -> Self:
        """Return the connections to the given nodes. A node that was never connected maps to a NodeUnreachableError."""
        return type(self)({node: self._connection(node) for node in nodes})

    def _connection(self, node: str) -> Shell | CorotuiError:
        return self.by_node.get(node) or NodeUnreachableError("not connected", node=node, stage="connect")


async def on_nodes[T](shells: Shells, operation: Callable[[Shell], Awaitable[T]]) -> NodeResults[T]:
    """Run an operation on all nodes in parallel. The result for an unconnected node is its connection error.

    A CorotuiError on one node does not affect the others. Any other exception cancels the operation on all nodes and is
    raised in an ExceptionGroup.
    """
    return await on_each(shells.by_node, lambda node: operation(shells.shell(node)))


async def on_each[T](nodes: Iterable[str], operation: Callable[[str], Awaitable[T]]) -> NodeResults[T]:
    """Like `on_nodes`, but pass the node name to the operation instead of a shell."""

    async def result(node: str) -> T | CorotuiError:
        try:
            return await operation(node)
        except CorotuiError as error:
            return error

    async with asyncio.TaskGroup() as group:
        tasks = {node: group.create_task(result(node)) for node in nodes}
    return NodeResults({node: task.result() for node, task in tasks.items()})


class SharedAttempts[K]:
    """Serializes concurrent attempts at the same task, such as connecting to one node. A key identifies each task."""

    def __init__(self) -> None:
        self._locks: dict[K, asyncio.Lock] = {}
        self._failures: dict[K, tuple[CorotuiError, float]] = {}  # the last error and its time

    @asynccontextmanager
    async def turn(self, key: K) -> AsyncIterator[None]:
        """Wait for any attempt in progress that has the same `key`, then run the body of the `async with` statement.

        If the earlier attempt fails, raise its error instead. The body should first check whether the previous attempt
        has already produced the result.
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
            self._failures.pop(key, None)

    def last_failure(self, key: K) -> CorotuiError | None:
        """Return the error of the last attempt, or None if it has succeeded."""
        failure, _ = self._failures.get(key, (None, 0.0))
        return failure


@asynccontextmanager
async def all_or_first_error() -> AsyncIterator[asyncio.TaskGroup]:
    """A TaskGroup in which the first CorotuiError cancels the other tasks and is raised directly, not in a group."""
    try:
        async with asyncio.TaskGroup() as group:
            yield group
    except BaseExceptionGroup as failures:
        for failure in leaves(failures):
            if isinstance(failure, CorotuiError):
                raise failure from None
        raise


async def gather_or_raise[T](work: Sequence[Coroutine[object, object, T]]) -> tuple[T, ...]:
    """Run coroutines concurrently and return their results in order. The first CorotuiError cancels the rest."""
    async with all_or_first_error() as group:
        tasks = [group.create_task(item) for item in work]
    return tuple(task.result() for task in tasks)


async def wait_for_event(event: asyncio.Event, seconds: float) -> bool:
    """Wait up to `seconds` for an event. Return True if it is set."""
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await event.wait()
    return event.is_set()


async def attempts(seconds: float, pause: float) -> AsyncIterator[None]:
    """Drive a polling loop: yield immediately, and then after every `pause`, until `seconds` have passed."""
    deadline = time.monotonic() + seconds
    yield
    while time.monotonic() < deadline:
        await asyncio.sleep(pause)
        yield


class StopRequest:
    """A request to stop, triggered by a key press, a signal or a lost terminal.

    Operations check for the request at points where they can stop safely.
    """

    def __init__(self) -> None:
        self._event = asyncio.Event()
        self.interruptions: list[float] = []
        """The time.monotonic() value of each call of `interrupt`."""

    @property
    def requested(self) -> bool:
        """True if a stop was requested."""
        return self._event.is_set()

    def request(self) -> None:
        """Request a stop. Repeated requests have no effect."""
        self._event.set()

    def interrupt(self) -> None:
        """Request a stop for an operator who is waiting for it, so that long waits end too."""
        self.interruptions.append(time.monotonic())
        self.request()

    async def wait(self) -> None:
        """Wait until a stop is requested."""
        await self._event.wait()

    async def wait_for(self, seconds: float) -> bool:
        """Wait up to `seconds` for a stop request. Return True if there is one."""
        return await wait_for_event(self._event, seconds)


async def run_to_safe_point[T](work: Awaitable[T], request_stop: Callable[[], None] = lambda: None) -> T:
    """Run an operation that must not be interrupted, and return its result.

    If the caller is cancelled, `request_stop` is called and the cancellation is deferred until the operation finishes.
    If the operation failed, its error becomes the cause of the CancelledError.
    """
    task = asyncio.ensure_future(work)
    if await _wait_despite_cancel(task, on_cancel=request_stop):
        raise asyncio.CancelledError from (None if task.cancelled() else task.exception())
    return task.result()


async def cancel_on_stop[T](work: Coroutine[object, object, T], stop: StopRequest, *, stopped: Exception) -> T:
    """Run an operation that cleans up when it is cancelled, and return its result.

    A stop request cancels the operation, waits for its cleanup and raises `stopped`. Cancelling the caller also cancels
    the operation and waits for its cleanup.
    """
    task = asyncio.ensure_future(work)
    waiter = asyncio.ensure_future(stop.wait())
    try:
        await asyncio.wait({task, waiter}, return_when=asyncio.FIRST_COMPLETED)
    finally:
        waiter.cancel()
        if not task.done():
            task.cancel()
            if await _wait_despite_cancel(task):
                raise asyncio.CancelledError
    if task.cancelled():
        raise stopped
    return task.result()


async def _wait_despite_cancel[T](task: asyncio.Future[T], *, on_cancel: Callable[[], None] = lambda: None) -> bool:
    """Wait for the task, even if the caller is cancelled repeatedly. Return True if the caller was cancelled."""
    cancelled = False
    while not task.done():
        try:
            await asyncio.wait([task])
        except asyncio.CancelledError:
            cancelled = True
            on_cancel()
    return cancelled
