"""Renews the constraints of a move while its command is running."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress

from corotui.engine.observe.waits import cancel
from corotui.errors import CorotuiError
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.commands import renewal_command
from corotui.stack.pacemaker.moves import Expiry

_RENEW_AFTER = 45.0
"""Seconds. Each edit of the CIB makes Pacemaker compute a new transition, which an ordinary move should not need."""
_PAUSE = 2.0
_COMMAND_LIMIT = 10.0


class MoveLease:
    """Keeps the constraints of one move from expiring."""

    def __init__(self, shells: Shells, nodes: Callable[[], Sequence[str]]) -> None:
        """`nodes` returns the nodes that can run a command, best first."""
        self._shells = shells
        self._nodes = nodes
        self._offset = time.time() - time.monotonic()
        self._expiries: list[Expiry] = []
        self._seconds = 0.0

    @property
    def now(self) -> float:
        """The DC's time in Unix seconds. Its clock decides when a constraint expires."""
        return time.monotonic() + self._offset

    def set_clock(self, now: float) -> None:
        self._offset = now - time.monotonic()

    def hold(self, expiries: Sequence[Expiry], seconds: float) -> None:
        """Renew these constraints from now on, each time for `seconds`."""
        self._expiries = list(expiries)
        self._seconds = seconds

    def release(self) -> None:
        self._expiries = []

    @asynccontextmanager
    async def renewing(self) -> AsyncIterator[None]:
        task = asyncio.create_task(self._repeat())
        try:
            yield
        finally:
            await cancel(task)

    async def _repeat(self) -> None:
        while True:
            await asyncio.sleep(_PAUSE)
            expiries = self._expiries
            for index, expiry in enumerate(expiries):
                if expiry.end - self.now <= self._seconds - _RENEW_AFTER:
                    expiries[index] = await self._renew(expiry)

    async def _renew(self, expiry: Expiry) -> Expiry:
        """Return the expiry that is now in effect. The supervision reports a node that does not respond."""
        for name in self._nodes():
            # Pacemaker has acted on an expired constraint, so its return would begin another move.
            if expiry.end <= self.now or expiry not in self._expiries:
                break
            renewed = Expiry(expiry.name, self.now + self._seconds)
            with suppress(CorotuiError):
                shell = self._shells.shell(name)
                if (await shell.run(renewal_command(renewed), privileged=True, timeout=_COMMAND_LIMIT)).ok:
                    return renewed
        return expiry
