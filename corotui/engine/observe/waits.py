"""Reports what a change is waiting for, and ends the wait if the operator interrupts the change."""

import asyncio
import math
import time
from collections.abc import Awaitable, Coroutine
from dataclasses import replace

from corotui.cluster.events import EventSink, Waiting
from corotui.errors import WorkError
from corotui.ssh.fanout import StopRequest

GRACE = 8.0
"""Seconds for which each wait continues after Ctrl+C. That is usually enough to bring a node back."""
_PAUSE = 0.2
_SMALLEST_CHANGE = 5.0  # seconds, of a displayed timeout


class HaltedError(WorkError):
    """corotui did not begin or finish a step, because of a deviation or an interruption. The step did not fail."""


class Waits:
    """The waits of one run."""

    def __init__(self, report: EventSink, stop: StopRequest) -> None:
        self._report = report
        self._stop = stop
        self._ignored = 0
        self._active: list[Waiting] = []
        self.abandoned = ""
        """What the change was waiting for when the operator's interruption ended a wait, or ""."""
        self.timed_out = ""
        """A sentence with the operations that Pacemaker had not finished at the deadline of a wait, or ""."""

    def ignore_earlier_interruptions(self) -> None:
        """Let the following waits run until the operator interrupts again."""
        self._ignored = len(self._stop.interruptions)
        self.abandoned = ""

    def set_remaining(self, seconds: float) -> None:
        """Report that the current wait times out in this many seconds."""
        for waiting in self._active[-1:]:
            limit = time.time() - waiting.at + seconds
            if abs(limit - (waiting.limit or 0.0)) > _SMALLEST_CHANGE:
                self._active[-1] = replace(waiting, limit=limit)
                self._report(self._active[-1])

    def explain(self, obstacle: str, what: str = "") -> None:
        """Report why the current wait is not over. With `what`, do nothing if another wait is the current one."""
        for waiting in self._active[-1:]:
            if waiting.detail != obstacle and what in ("", waiting.what):
                self._active[-1] = replace(waiting, detail=obstacle)
                self._report(self._active[-1])

    def _is_overdue(self, began: float, grace: float) -> bool:
        times = self._stop.interruptions[self._ignored :]
        if not times:
            return False
        return bool(self.abandoned) or len(times) > 1 or time.monotonic() >= max(began, times[0]) + grace

    async def wait[T](
        self,
        what: str,
        limit: float,
        work: Coroutine[object, object, T],
        *,
        unless: asyncio.Event | None = None,
        is_patient: bool = False,
    ) -> T:
        """Return the result of `work`, which must be safe to cancel and must end after about `limit` seconds.

        `what` follows "waiting for". Raises HaltedError after the operator's interruption, or once `unless` is set.
        If `is_patient` is set, only a second interruption ends the wait.
        """
        grace = math.inf if is_patient else GRACE
        waiting = Waiting(what=what, limit=limit)
        self._active.append(waiting)
        self._report(waiting)
        began = time.monotonic()
        task = asyncio.ensure_future(work)
        try:
            while not (await asyncio.wait([task], timeout=_PAUSE))[0]:
                is_overdue = self._is_overdue(began, grace)
                if is_overdue:
                    self.abandoned = self.abandoned or what
                if is_overdue or (unless is not None and unless.is_set()):
                    raise HaltedError(f"Stopped waiting for {what}", changed="")
            return task.result()
        finally:
            await cancel(task)
            self._active = [other for other in self._active if (other.what, other.at) != (what, waiting.at)]
            self._report(self._active[-1] if self._active else Waiting())


async def cancel[T](*tasks: asyncio.Future[T]) -> None:
    """Cancel tasks and wait until they have ended. Their results and errors are discarded."""
    for task in tasks:
        task.cancel()
    ended: Awaitable[object] = asyncio.gather(*tasks, return_exceptions=True)
    await ended
