"""Ends the console's process after SIGTERM, SIGHUP or the loss of its terminal, whatever the console is doing.

The event loop is told first, and normally shuts down in order. But Python can interrupt neither a computation in the
loop nor one in a worker thread. So a thread of its own watches the terminal and the time, and ends the process if the
shutdown takes too long. It never does that while a change is running.
"""

import asyncio
import signal
import threading
import time
from collections.abc import Callable
from contextlib import suppress

from corotui.terminal import ENDING_SIGNALS, exit_now, is_terminal_lost

_CHECK_INTERVAL = 0.25  # seconds
_SHUTDOWN_SECONDS = 4.0  # longer than an editor gets to exit, so that its text is kept


class EndWatch:
    """Reports each signal to the event loop. A lost terminal is reported once, as SIGHUP."""

    def __init__(self) -> None:
        self.cause: int | None = None
        """The first signal. It is set immediately, even if the event loop is busy."""

    @property
    def is_due(self) -> bool:
        """True if the process has to end."""
        return self.cause is not None

    def catch_signals(self, on_signal: Callable[[int], None]) -> None:
        """Call `on_signal` in the running event loop, until that loop is closed."""
        loop = asyncio.get_running_loop()
        for number in ENDING_SIGNALS:
            loop.add_signal_handler(number, on_signal, number)
            # The loop learns of the signal through its wakeup descriptor, so this does not disable its handler.
            signal.signal(number, self._record)

    def _record(self, number: int, _: object = None) -> None:
        if self.cause is None:
            self.cause = number

    def enforce(
        self, on_signal: Callable[[int], None], is_changing: Callable[[], bool], restore_terminal: Callable[[], None]
    ) -> None:
        """Start the thread, which calls `is_changing` and `restore_terminal`. It ends if the loop closes normally."""
        loop = asyncio.get_running_loop()

        def watch() -> None:
            while not self.is_due:
                time.sleep(_CHECK_INTERVAL)
                if loop.is_closed():
                    break
                if is_terminal_lost():
                    self._record(signal.SIGHUP)
                    with suppress(RuntimeError):  # the loop has just been closed
                        loop.call_soon_threadsafe(on_signal, signal.SIGHUP)
            if self.cause is not None:
                _wait_for_shutdown(is_changing)
                exit_now(128 + self.cause, restore_terminal)

        threading.Thread(target=watch, name="terminal-watch", daemon=True).start()


def _wait_for_shutdown(is_changing: Callable[[], bool]) -> None:
    """Return when the time for the shutdown is over. That time begins after the last change."""
    deadline = time.monotonic() + _SHUTDOWN_SECONDS
    while True:
        time.sleep(_CHECK_INTERVAL)
        if is_changing():
            deadline = time.monotonic() + _SHUTDOWN_SECONDS
        elif time.monotonic() > deadline:
            return
