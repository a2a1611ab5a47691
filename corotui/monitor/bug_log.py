"""Keeps a bug in the monitor's background work from ending the monitoring.

Background work often runs only during an outage, when alerts and hooks are needed most. So its errors are recorded, and
the monitor continues, as Patroni's `run_cycle` does. A bug in the queries of the membership and the services still ends
the monitor, which would otherwise show an old state as current.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager

from corotui.cluster.events import EventSink, Note, ignore_event
from corotui.cluster.phrasing import excerpt
from corotui.directory.defect_file import save_traceback
from corotui.errors import leaves

_RESTART_DELAY = 15.0  # seconds


class BugLog:
    """Reports each kind of error once for each kind of work. `work` is a noun phrase, such as "the review"."""

    def __init__(self, report: EventSink = ignore_event) -> None:
        self._report = report
        self._reported: set[tuple[str, str]] = set()

    def record(self, work: str, error: Exception) -> None:
        """Save the traceback and report the error, unless that has been done before."""
        first = next(iter(leaves(error))) if isinstance(error, ExceptionGroup) else error
        kind = type(first).__name__
        if (work, kind) in self._reported:
            return
        self._reported.add((work, kind))
        path = save_traceback(error)
        details = "The details could not be saved." if path is None else f"Please report this bug, with {path}."
        text = f"Internal error in {work} ({kind}: {excerpt(str(first), 200)}). Monitoring continues. {details}"
        self._report(Note(text=text, is_warning=True))

    @contextmanager
    def contained(self, work: str) -> Iterator[None]:
        """Record an exception of the block instead of raising it."""
        try:
            yield
        except Exception as error:  # any bug must leave the monitoring running
            self.record(work, error)

    async def keep_running(self, work: str, run: Callable[[], Awaitable[None]]) -> None:
        """Run endless work until cancelled, and start it again after each exception."""
        while True:
            with self.contained(work):
                await run()
            await asyncio.sleep(_RESTART_DELAY)
