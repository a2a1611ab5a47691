"""Limits the queries to one fence device. Many devices accept few sessions, and lock an account after failed logins."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from corotui.stack.power.matrix import PowerReason

_MAX_REJECTIONS = 2
_STAGGER_SECONDS = 2.0
_POLL_SECONDS = 0.05


class DeviceQueue:
    """The queries to one address."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._running = 0
        self._last_start = 0.0
        self._is_silent = False
        self._has_responded = False
        self._rejected: dict[str, set[str]] = {}  # the nodes, by device
        self._accepted: set[str] = set()

    @asynccontextmanager
    async def turn(self) -> AsyncIterator[None]:
        """Wait until another query may start."""
        while not self._has_room():  # noqa: ASYNC110 - the condition also depends on the time
            await asyncio.sleep(_POLL_SECONDS)
        self._running += 1
        self._last_start = time.monotonic()
        try:
            yield
        finally:
            self._running -= 1

    def _has_room(self) -> bool:
        """While a device responds to no node, the queries overlap, so that their timeouts do not add up."""
        if self._running < self._limit:
            return True
        return self._is_silent and not self._has_responded and time.monotonic() - self._last_start >= _STAGGER_SECONDS

    def record(self, device: str, node: str, reason: PowerReason | None) -> None:
        """Record the result of a query. `reason` is None if it succeeded."""
        if reason in (PowerReason.TIMEOUT, PowerReason.UNREACHABLE):
            self._is_silent = True
        elif reason is None:
            self._has_responded = True
            self._accepted.add(device)
        elif reason is PowerReason.CREDENTIALS:
            self._has_responded = True
            self._rejected.setdefault(device, set()).add(node)

    def risks_lockout(self, device: str, node: str) -> bool:
        """True if the device has rejected this node's login, or has rejected two nodes and accepted none."""
        rejected = self._rejected.get(device, set())
        return node in rejected or (len(rejected) >= _MAX_REJECTIONS and device not in self._accepted)
