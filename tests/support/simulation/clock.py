"""Virtual time. The cluster has its own queue of events, because it outlives each command's event loop."""

import asyncio
import heapq
import signal
from collections.abc import Callable

EPOCH = 1_800_000_000.0
"""The Unix time at which every simulation begins."""


class Clock:
    """The events of one cluster. Callbacks must be bound methods, so that the cluster can be copied."""

    def __init__(self, after_event: Callable[[], None]) -> None:
        self.now = 0.0
        self._after_event = after_event
        self._queue: list[tuple] = []
        self._count = 0

    @property
    def unix_time(self) -> float:
        return EPOCH + self.now

    def later(self, seconds: float, callback: Callable, *arguments: object) -> None:
        self._count += 1
        heapq.heappush(self._queue, (round(self.now + seconds, 3), self._count, callback, arguments))

    def advance(self, seconds: float) -> None:
        end = self.now + seconds
        while self._queue and self._queue[0][0] <= end:
            at, _, callback, arguments = heapq.heappop(self._queue)
            self.now = max(self.now, at)
            callback(*arguments)
            self._after_event()
        self.now = end


class ProcessEndedError(BaseException):
    """Ends the event loop of a command that was killed."""


class VirtualLoop(asyncio.BaseEventLoop):
    """An event loop that advances the clock instead of sleeping, and that has no threads."""

    def __init__(self, clock: Clock) -> None:
        super().__init__()
        self._selector = self
        self._clock = clock
        self._clock_resolution = 1e-6
        self._signals: dict[int, tuple] = {}
        self.is_killed = False

    def time(self) -> float:
        return self._clock.now

    def select(self, timeout: float | None) -> list:
        if timeout == 0:
            return []
        if self.is_killed:  # unwind all tasks while the time stands still
            for task in asyncio.all_tasks(self):
                task.cancel()
        else:
            assert timeout is not None
            self._clock.advance(timeout)
        return []

    def _process_events(self, _: list) -> None:
        return

    def _write_to_self(self) -> None:
        return

    def run_in_executor(self, _: object, function: Callable, *arguments: object) -> asyncio.Future:
        async def call() -> object:
            return function(*arguments)

        return self.create_task(call())

    def add_signal_handler(self, number: int, callback: Callable, *arguments: object) -> None:
        self._signals[number] = (callback, *arguments)

    def remove_signal_handler(self, number: int) -> bool:
        return self._signals.pop(number, None) is not None

    def press_ctrl_c(self) -> bool:
        """Deliver SIGINT. False if the command does not catch it."""
        if signal.SIGINT in self._signals:
            self.call_soon(*self._signals[signal.SIGINT])
        return signal.SIGINT in self._signals
