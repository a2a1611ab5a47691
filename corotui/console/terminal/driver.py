"""The terminal, driven so that it can stall, break or vanish without holding up the work on the nodes.

Textual's own writer thread takes 30 pieces of output; the next one blocks the event loop until the terminal reads
again (Textual 8.2.8).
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
"""Begins what Textual sends for each new screen to give the mouse its usual shape. An old Linux console prints it."""
_JOIN_TIMEOUT = 1.0  # seconds that the end waits for a terminal that takes nothing


def is_gnu_screen(environ: Mapping[str, str]) -> bool:
    """Whether the terminal is surely GNU screen, also one at the other end of ssh, which passes on only TERM. tmux may
    call itself `screen` or `screen-256color`, too."""
    return "TMUX" not in environ and ("STY" in environ or environ.get("TERM", "").startswith("screen."))


class Writer(threading.Thread):
    """Writes to the terminal. Takes any amount of text without waiting."""

    def __init__(self, descriptor: int) -> None:
        super().__init__(name="terminal-output", daemon=True)
        self._descriptor = descriptor
        self._pending: SimpleQueue[bytes | None] = SimpleQueue()
        self.given = self.taken = 0
        """Bytes that were handed to the thread, and those that the terminal has taken. One thread writes each."""

    def write(self, text: str) -> None:
        """Hands text to the thread."""
        data = text.encode("utf-8", "replace")
        self.given += len(data)
        self._pending.put(data)

    def run(self) -> None:
        with suppress(OSError):  # the terminal is gone
            for data in iter(self._pending.get, None):
                while data:
                    written = os.write(self._descriptor, data)
                    data = data[written:]
                    self.taken += written

    def stop(self) -> None:
        """Ends the thread once everything is written, at the latest after a second."""
        self._pending.put(None)
        self.join(_JOIN_TIMEOUT)


class ConsoleDriver(LinuxDriver):
    """Textual's driver for Linux with its own writer. Textual still starts its own; nothing is handed to that."""

    _writer: Writer | None = None

    @property
    def backlog(self) -> int:
        """Bytes that the terminal has not taken yet."""
        return self._writer.given - self._writer.taken if self._writer is not None else 0

    def start_application_mode(self) -> None:
        if self._writer is None and sys.__stderr__ is not None:  # the stream that Textual's driver writes to, too
            self._writer = Writer(sys.__stderr__.fileno())
            self._writer.start()
        super().start_application_mode()  # type: ignore[no-untyped-call]

    def write(self, data: str) -> None:
        if self._writer is not None and not data.startswith(_POINTER_SHAPE):
            self._writer.write(data)

    def close(self) -> None:
        if self._writer is not None:
            self._writer.stop()
            self._writer = None
        super().close()

    def run_input_thread(self) -> None:
        with suppress(OSError):  # the terminal is gone: the app finds that out within a second
            while True:
                try:
                    super().run_input_thread()
                except UnicodeDecodeError:
                    continue  # a reattached terminal can send mouse reports that are not UTF-8
                return
