"""A terminal driver that never blocks work on nodes, even if the terminal stalls or disappears.

Textual's own writer thread queues 30 writes. The next write blocks the event loop until the terminal reads again
(Textual 8.2.8).
"""

from __future__ import annotations

import os
import sys
import threading
from collections.abc import Mapping
from contextlib import suppress
from queue import SimpleQueue

from textual.drivers.linux_driver import LinuxDriver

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


class ConsoleDriver(LinuxDriver):
    """Textual's Linux driver with a non-blocking writer. Textual's own writer still starts, but stays unused."""

    _writer: Writer | None = None

    @property
    def backlog(self) -> int:
        """The number of bytes that the terminal has not accepted yet."""
        return self._writer.queued - self._writer.written if self._writer is not None else 0

    def start_application_mode(self) -> None:
        if self._writer is None and sys.__stderr__ is not None:  # the same stream that Textual's driver uses
            self._writer = Writer(sys.__stderr__.fileno())
            self._writer.start()
        super().start_application_mode()  # type: ignore[no-untyped-call]  # Textual has no annotations here

    def write(self, data: str) -> None:
        if self._writer is not None and not data.startswith(_POINTER_SHAPE):
            self._writer.write(data)

    def close(self) -> None:
        if self._writer is not None:
            self._writer.stop()
            self._writer = None
        super().close()

    def run_input_thread(self) -> None:
        with suppress(OSError):  # the terminal is gone, which the app detects within a second
            while True:
                try:
                    super().run_input_thread()
                except UnicodeDecodeError:
                    continue  # a reattached terminal can send mouse reports that are not UTF-8
                return
