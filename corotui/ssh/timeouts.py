"""A timeout that does not blame a node for the time in which this process could not read its answer."""

import asyncio
from types import TracebackType
from typing import Self

_LATE = 0.5  # seconds; a timer that fires later shows that the event loop was held up
_LONGEST_GRACE = 5.0  # seconds
_TURNS = 20  # of the event loop; an answer needs several from the socket to its reader


class AnswerTimeout:
    """Like `asyncio.timeout`. If the event loop reaches the deadline late, it first reads what has arrived."""

    def __init__(self, seconds: float | None = None) -> None:
        self._seconds = seconds
        self._timeout = asyncio.timeout(None)
        self._when: float | None = None
        self._timer: asyncio.TimerHandle | None = None

    async def __aenter__(self) -> Self:
        await self._timeout.__aenter__()
        if self._seconds is not None:
            self.reschedule(asyncio.get_running_loop().time() + self._seconds)
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.reschedule(None)
        await self._timeout.__aexit__(kind, error, trace)

    def when(self) -> float | None:
        return self._when

    def expired(self) -> bool:
        return self._timeout.expired()

    def reschedule(self, when: float | None) -> None:
        """Set the deadline in the event loop's time, or remove it."""
        if self._timer is not None:
            self._timer.cancel()
        self._when = when
        self._timer = None if when is None else asyncio.get_running_loop().call_at(when, self._reach_deadline, when)

    def _reach_deadline(self, when: float) -> None:
        delay = asyncio.get_running_loop().time() - when
        self._count_down(_TURNS if delay > _LATE else 0, min(delay, _LONGEST_GRACE) / _TURNS)

    def _count_down(self, turns: int, pause: float) -> None:
        if turns:
            self._timer = asyncio.get_running_loop().call_later(pause, self._count_down, turns - 1, pause)
        elif not self.expired():
            self._timeout.reschedule(0)
