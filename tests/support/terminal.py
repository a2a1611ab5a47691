"""Runs a console in its own pseudo-terminal, sends it keys and reads its screen."""

import contextlib
import fcntl
import os
import pty
import select
import signal
import struct
import subprocess
import sys
import termios
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from tests.support.screen_emulator import Screen

TIMEOUT = 60.0  # seconds; only a hang takes that long
UNSET_VARIABLES = ("NO_COLOR", "COROTUI_THEME", "SSH_CONNECTION", "SSH_TTY", "TMUX", "COLORFGBG")
CONSOLE = ("-m", "corotui")
KEYS = {
    "Enter": "\r",
    "Esc": "\x1b",
    "Tab": "\t",
    "Left": "\x1b[D",
    "Right": "\x1b[C",
    "Up": "\x1b[A",
    "Down": "\x1b[B",
}


def _take_terminal() -> None:
    """Set up the process as a shell sets up a foreground job.

    If a script starts the tests with `&`, SIGINT is inherited as ignored, and Python raises no KeyboardInterrupt.
    """
    fcntl.ioctl(0, termios.TIOCSCTTY, 0)
    signal.signal(signal.SIGINT, signal.SIG_DFL)


def is_running(pid: int) -> bool:
    """True if the process exists and is not a zombie."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


class Terminal:
    """A process in a pseudo-terminal.

    `presses` counts keys, and `read_at` is the perf_counter time of the last output. If `controlling` is true, the
    process receives SIGHUP when the terminal closes.
    """

    def __init__(
        self,
        *arguments: str,
        program: Sequence[str] = CONSOLE,
        controlling: bool = True,
        environ: Mapping[str, str] | None = None,
        size: tuple[int, int] = (80, 24),
    ) -> None:
        self.master, slave = pty.openpty()
        self.resize(*size)
        environment = {key: value for key, value in os.environ.items() if key not in UNSET_VARIABLES}
        environment |= {"TERM": "xterm-256color", "COLORTERM": "truecolor", **(environ or {})}
        self.process = subprocess.Popen(
            [sys.executable, *program, *arguments],
            stdin=slave,
            stdout=slave,
            stderr=slave,
            env=environment,
            start_new_session=True,
            preexec_fn=_take_terminal if controlling else None,
        )
        os.close(slave)
        self.output = b""
        self.screen = Screen(*size)
        self.presses = 0
        self.read_at = 0.0

    def resize(self, columns: int, rows: int) -> None:
        """Resize the terminal. The emulated screen keeps its original size."""
        fcntl.ioctl(self.master, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    def read(self, until: Callable[[], bool], limit: float = TIMEOUT) -> bool:
        """Read until the condition is true, the timeout expires or the process ends. Return the condition."""
        end = time.monotonic() + limit
        while not until() and time.monotonic() < end:
            if select.select([self.master], [], [], 0.1)[0]:
                try:
                    data = os.read(self.master, 65536)
                except OSError:
                    break
                if not data:
                    break
                self.read_at = time.perf_counter()
                self.output += data
                self.screen.feed(data)
        return until()

    def cpu_ms(self) -> float:
        """Return the CPU time of the process in milliseconds, which is independent of the machine's load."""
        threads = Path(f"/proc/{self.process.pid}/task").iterdir()
        return sum(int((thread / "schedstat").read_text().split()[0]) for thread in threads) / 1e6

    def wait_for(self, text: str, limit: float = TIMEOUT) -> None:
        """Wait until the text is on the screen."""
        assert self.read(lambda: text in self.screen.words, limit), (
            f"no {text!r} within {limit:g} s on\n{self.screen.text}"
        )

    def press(self, *keys: str) -> None:
        """Type keys, given by name or literally."""
        for key in keys:
            self.presses += 1
            os.write(self.master, KEYS.get(key, key).encode())

    def answer(self, *keys: str) -> None:
        """Answer an unexpected prompt, which accepts keys only after a pause."""
        self.read(lambda: False, 1.0)
        self.press(*keys)

    def end(self) -> int:
        """Read the remaining output and return the exit code."""
        self.read(lambda: False)
        return self.process.wait(TIMEOUT)

    def hang_up(self) -> int:
        """Close the terminal, as a lost ssh session does, and return the exit code."""
        os.close(self.master)
        self.master = os.open(os.devnull, os.O_RDONLY)
        return self.process.wait(TIMEOUT)


@contextmanager
def terminal(
    *arguments: str,
    program: Sequence[str] = CONSOLE,
    controlling: bool = True,
    size: tuple[int, int] = (80, 24),
    environment: Mapping[str, str] | None = None,
    **environ: str,
) -> Iterator[Terminal]:
    """Start a console and kill it when the test ends. `environ` overrides `environment`."""
    ui = Terminal(
        *arguments,
        program=program,
        controlling=controlling,
        environ={**(environment or {}), **environ},
        size=size,
    )
    try:
        yield ui
    finally:
        if ui.process.poll() is None:
            ui.process.kill()
            ui.process.wait()
        with contextlib.suppress(OSError):
            os.close(ui.master)
