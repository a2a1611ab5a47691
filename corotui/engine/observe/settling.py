"""Queries Pacemaker during a rollout, and waits until it has finished its probes and actions."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable

from corotui.engine.observe.deadline import ProgressDeadline
from corotui.engine.observe.waits import Waits
from corotui.engine.step_effect import Outlook

AGENT_LIMIT = 30.0
"""How long an idle Pacemaker may differ from the plan, in seconds. Agents update their scores in their next monitor."""

IDLE_LIMIT = 90.0
"""How long to wait for Pacemaker while no resource agent is running, in seconds. An agent may need several monitor
intervals to choose an instance for promotion."""
ATTRIBUTE_LIMIT = 30.0
"""How long to wait for a transient attribute whose absence causes no action, in seconds. It covers the dampening."""
PAUSE = 2.0


async def observations_until_idle(
    query: Callable[[], Awaitable[Outlook | None]], waits: Waits, pause: float
) -> AsyncIterator[Outlook | None]:
    """Yield the results of `query` until their `ProgressDeadline`."""
    deadline = ProgressDeadline(waits, IDLE_LIMIT)
    while True:
        outlook = await query()
        if outlook is not None:
            deadline.update(outlook.simulation.before, outlook.cib)
        yield outlook
        if deadline.has_expired():
            return
        await asyncio.sleep(pause)


class AttributeWait:
    """Limits the wait for transient attributes, some of which return only with the next recurring monitor."""

    def __init__(self) -> None:
        self._deadline: float | None = None

    def is_over(self, outlook: Outlook) -> bool:
        """True if Pacemaker is idle, and the attributes have returned or were given ATTRIBUTE_LIMIT seconds."""
        if outlook.is_busy:
            return False
        if self._deadline is None:
            self._deadline = time.monotonic() + ATTRIBUTE_LIMIT
        return not outlook.missing or time.monotonic() >= self._deadline
