"""Reads Pacemaker's state during a change, without waiting for a node that has just died."""

import asyncio
import time
from collections.abc import Sequence

from corotui.cluster.events import Purpose
from corotui.engine.observe.waits import cancel
from corotui.engine.predict.sample import Sample
from corotui.errors import CorotuiError
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.query import fetch_state_and_cib
from corotui.stack.pacemaker.status import PacemakerStatus

_MAX_WITNESSES = 3
_PATIENCE = 1.5
"""Seconds, on top of twice the duration of the last query, after which the next node is queried too."""


class Witnesses:
    """Queries one node at a time, beginning with the node that responded last."""

    def __init__(self, shells: Shells) -> None:
        self._shells = shells
        self._last = ""
        self.seconds = 0.0
        """The duration of the last successful query."""

    async def sample(self, names: Sequence[str]) -> Sample | None:
        """Return the first view from a quorate partition, or else any view. None if none of these nodes has one."""
        remaining = sorted(names, key=lambda name: name != self._last)[:_MAX_WITNESSES]
        pending: set[asyncio.Task[Sample | None]] = set()
        best = None
        try:
            while remaining or pending:
                if remaining:
                    pending.add(asyncio.create_task(self._query(remaining.pop(0))))
                patience = _PATIENCE + 2 * self.seconds
                done, pending = await asyncio.wait(pending, timeout=patience, return_when=asyncio.FIRST_COMPLETED)
                for task in done:
                    sample = task.result()
                    if sample is not None and sample.state.quorate:
                        self._last = sample.state.asked
                        return sample
                    best = best or sample
                if not done and not remaining and best is not None:
                    break
        finally:
            await cancel(*pending)
        return best

    async def _query(self, name: str) -> Sample | None:
        began = time.monotonic()
        try:
            state, cib = await fetch_state_and_cib(self._shells.shell(name), Purpose.POLL)
        except CorotuiError:
            return None
        if state is None or state.standing is not PacemakerStatus.KNOWN or cib is None:
            return None
        self.seconds = time.monotonic() - began
        return Sample(state, cib)
