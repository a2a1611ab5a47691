"""A real console that stays open while a script causes faults."""

import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from tests.support.terminal import Terminal

_FRAME = 0.05  # seconds without output after which a frame is complete


class OpenConsole:
    """The operator's console. Its terminal is read while this process waits."""

    def __init__(self, directory: str, size: tuple[int, int] = (80, 24)) -> None:
        self._directory = directory
        self._size = size
        self._terminal: Terminal | None = None
        self.text = ""
        """The last complete frame."""
        self.headers: list[str] = []
        """Each text that the first line has had."""

    def open(self, seconds: float) -> None:
        if self._terminal is None:
            self._terminal = Terminal(self._directory, size=self._size)
            self._terminal.wait_for("quorate")
        self.signal(signal.SIGCONT)
        self.during(partial(time.sleep, seconds))

    def press(self, key: str) -> None:
        self._terminal.press(key)

    def signal(self, number: int) -> None:
        self._terminal.process.send_signal(number)

    def close(self) -> None:
        if self._terminal is not None:
            self.signal(signal.SIGCONT)
            self._terminal.hang_up()
            self._terminal = None

    def during[T](self, work: Callable[[], T]) -> T:
        def is_done() -> bool:
            self._note_frame()
            return result.done()

        with ThreadPoolExecutor(1) as pool:
            result = pool.submit(work)
            if self._terminal is not None:
                assert self._terminal.read(is_done, 900), self._terminal.screen.text
        return result.result()

    def _note_frame(self) -> None:
        if not self._terminal.output or time.perf_counter() - self._terminal.read_at < _FRAME:
            return
        self._terminal.output = b""
        self.text = self._terminal.screen.text
        header = self.text.partition("\n")[0].strip()
        if self.headers[-1:] != [header]:
            self.headers.append(header)
