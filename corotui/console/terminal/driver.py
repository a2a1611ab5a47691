"""A terminal driver that never blocks work on nodes, even if the terminal stalls or disappears.

Textual's own writer thread queues 30 writes. The next write blocks the event loop until the terminal reads again
(Textual 8.2.8).
"""

import os
import signal
import sys
import threading
import time
from collections.abc import Mapping
from contextlib import suppress
from queue import SimpleQueue
from typing import Any, Protocol, cast

from textual.app import App
from textual.drivers.linux_driver import LinuxDriver

from corotui.terminal import POLL_SECONDS, SavedSettings, ignoring_job_control, is_in_background

_POINTER_SHAPE = "\x1b]22;"
"""The start of the escape sequence that Textual sends to reset the mouse pointer shape for each screen.

Old Linux consoles print the sequence as text.
"""
_JOIN_TIMEOUT = 1.0  # seconds to wait for a stalled terminal on exit


def is_gnu_screen(environ: Mapping[str, str]) -> bool:
    """True if the terminal is certainly GNU screen, even across ssh, which forwards only TERM.

    `screen` and `screen-256color` are not conclusive, because tmux uses them too.
    """
    return "TMUX" not in environ and ("STY" in environ or environ.get("TERM", "").startswith("screen."))


class Writer(threading.Thread):
    """A thread that writes to the terminal and accepts any amount of text without blocking."""

    def __init__(self, descriptor: int) -> None:
        super().__init__(name="terminal-output", daemon=True)
        self._descriptor = descriptor
        self._pending: SimpleQueue[bytes | None] = SimpleQueue()
        self.queued = 0
        """The number of bytes passed to `write`. Only the event loop updates it."""
        self.written = 0
        """The number of bytes that the terminal has accepted. Only the writer thread updates it."""

    def write(self, text: str) -> None:
        """Queue text for the writer thread to send to the terminal."""
        data = text.encode("utf-8", "replace")
        self.queued += len(data)
        self._pending.put(data)

    def run(self) -> None:
        with suppress(OSError):  # the terminal is gone
            for data in iter(self._pending.get, None):
                while data:
                    written = os.write(self._descriptor, data)
                    data = data[written:]
                    self.written += written

    def stop(self) -> None:
        """Stop the thread after everything is written, waiting at most one second."""
        self._pending.put(None)
        self.join(_JOIN_TIMEOUT)


class _Owner(Protocol):
    @property
    def is_ending(self) -> bool:
        """True if the screen must not open again."""


class ConsoleDriver(LinuxDriver):
    """Textual's Linux driver with a non-blocking writer. Textual's own writer still starts, but stays unused.

    Textual opens the screen after each suspension and each SIGCONT, even if it is open or the app has exited. Nothing
    would stop that second input thread, which keeps the process alive and spins on a lost terminal. So this driver
    tracks whether the screen is open.
    """

    _writer: Writer | None = None

    def __init__(
        self, app: App[Any], *, debug: bool = False, mouse: bool = True, size: tuple[int, int] | None = None
    ) -> None:  # Any: as in Textual
        self._owner = cast("_Owner", app)
        self.is_open = False
        """True while the screen is shown and keys are read."""
        self._screen_settings: SavedSettings | None = None
        super().__init__(app, debug=debug, mouse=mouse, size=size)

    @property
    def backlog(self) -> int:
        """The number of bytes that the terminal has not accepted yet."""
        return self._writer.queued - self._writer.written if self._writer is not None else 0

    def start_application_mode(self) -> None:
        self._wait_for_foreground()
        if self._owner.is_ending:
            return
        if self.is_open:  # after SIGSTOP, the shell has applied its own settings
            if self._screen_settings is not None and self._screen_settings.restore():
                self.send_message(self.SignalResume())
            return
        self.is_open = True
        if self._writer is None and sys.__stderr__ is not None:  # the same stream that Textual's driver uses
            self._writer = Writer(sys.__stderr__.fileno())
            self._writer.start()
        super().start_application_mode()  # type: ignore[no-untyped-call]  # Textual has no annotations here
        self._screen_settings = SavedSettings()

    def _wait_for_foreground(self) -> None:
        """Stay suspended after `bg`, but not after `kill %1`, which sends SIGTERM and then SIGCONT."""
        while is_in_background() and not self._owner.is_ending:
            time.sleep(POLL_SECONDS)  # another thread may be about to receive the SIGTERM
            if is_in_background() and not self._owner.is_ending:
                os.kill(os.getpid(), signal.SIGSTOP)

    def stop_application_mode(self) -> None:
        if self.is_open:
            self._screen_settings = None
            with ignoring_job_control():
                super().stop_application_mode()
            self.is_open = False

    def disable_input(self) -> None:
        if self.is_open:  # otherwise the pending input belongs to another program
            super().disable_input()

    def write(self, data: str) -> None:
        if self._writer is not None and not data.startswith(_POINTER_SHAPE):
            self._writer.write(data)

    def close(self) -> None:
        if self._writer is not None:
            self._writer.stop()
            self._writer = None
        super().close()

    def run_input_thread(self) -> None:
        with suppress(OSError):  # the terminal is gone, which the app detects too
            while True:
                try:
                    super().run_input_thread()
                except UnicodeDecodeError:
                    continue  # a reattached terminal can send mouse reports that are not UTF-8
                return
