"""The operator's terminal and the programs that share it, for a process that has to end."""

import os
import signal
import termios
import threading
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NoReturn

STDIN = 0  # file descriptor of stdin; prompts are shown only if it is a terminal
ENDING_SIGNALS = (signal.SIGTERM, signal.SIGHUP)
POLL_SECONDS = 0.05

_STDOUT = 1
_HANGUP_SECONDS = 2.0  # time for a program to save its work before it is killed
_WRITE_SECONDS = 1.0  # time to wait for a stalled terminal
_MODES = (1, 1000, 1002, 1003, 1004, 1006, 1015, 1016, 1049, 2004, 2048)  # keys, mouse, focus, screen, paste, resize
_RESET = "\x18\x1b[<u" + "".join(f"\x1b[?{mode}l" for mode in _MODES) + "\x1b[?7h\x1b[?25h\x1b[0m"
"""Cancels a partial escape sequence, and ends the modes that a full-screen program may have set."""


def is_terminal_lost() -> bool:
    """True if stdin is no longer a terminal. SIGHUP does not reach a process under `setsid`, for example."""
    return not os.isatty(STDIN)


def is_in_background() -> bool:
    """True if another job has the terminal, so that a change of its settings would stop this process."""
    try:
        group = os.tcgetpgrp(STDIN)
    except OSError:  # there is no controlling terminal, and thus no job control
        return False
    return group != os.getpgrp()


@contextmanager
def ignoring_job_control() -> Iterator[None]:
    """Let this thread change the terminal from the background, without being stopped by SIGTTOU."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTTOU])
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


class SavedSettings:
    """The settings of the terminal, such as echo, at the time when this object was created."""

    def __init__(self) -> None:
        self._settings = None
        with suppress(termios.error):  # stdin is not a terminal
            self._settings = termios.tcgetattr(STDIN)

    def restore(self) -> bool:
        """Apply the settings again. Return False if the terminal is lost, or if another running job has it."""
        if self._settings is None or _has_other_job():
            return False
        try:
            with ignoring_job_control():
                termios.tcsetattr(STDIN, termios.TCSANOW, self._settings)
        except termios.error:
            return False
        return True

    def reset_screen(self, descriptor: int) -> None:
        """Like `restore`, after a full-screen program that could not clean up. Any thread may call this."""

        def write() -> None:
            with suppress(OSError), ignoring_job_control():
                os.write(descriptor, _RESET.encode())

        if self.restore():
            writer = threading.Thread(target=write, daemon=True)
            writer.start()
            writer.join(_WRITE_SECONDS)


def _has_other_job() -> bool:
    """A shell that was killed leaves the terminal to a process group that no longer exists."""
    try:
        return is_in_background() and _send(-os.tcgetpgrp(STDIN), 0)
    except OSError:
        return False


def _send(pid: int, number: int) -> bool:
    """Send a signal if that is permitted. Return False if there is no such process."""
    try:
        os.kill(pid, number)
    except ProcessLookupError:
        return False
    except PermissionError:  # for example sudo; the lost terminal still ends it
        pass
    return True


def _status(pid: int) -> list[str]:
    """Return the fields of /proc/PID/stat after the name: state, parent, process group. Empty if it is unreadable."""
    try:
        return Path(f"/proc/{pid}/stat").read_text(errors="replace").rpartition(")")[2].split()
    except OSError:
        return []


def _children_of(parent: int) -> list[int]:
    """Return the child processes. The list is empty without /proc, as on macOS."""
    pids = [int(entry.name) for entry in Path("/proc").glob("[0-9]*")]
    return [pid for pid in pids if _status(pid)[1:2] == [str(parent)]]


def _with_helpers(pid: int) -> list[int]:
    """Return a process and its descendants in the same process group, such as an editor below a script.

    The jobs of an interactive shell have their own groups. The shell ends them, unless they run under `nohup`.
    """
    group = _status(pid)[2:3]
    found = [pid]
    for child in _children_of(pid):
        if _status(child)[2:3] == group:
            found += _with_helpers(child)
    return found


def _is_running(pid: int) -> bool:
    return _send(pid, 0) and _status(pid)[:1] != ["Z"]


def end_programs(pids: Collection[int]) -> Iterator[None]:
    """Hang up programs as a lost terminal does, and kill those that stay. The caller pauses at each yield.

    An interactive shell ignores SIGTERM, and editors save their recovery files on SIGHUP.
    """
    running = [member for pid in pids for member in _with_helpers(pid)]
    for pid in running:
        _send(pid, signal.SIGHUP)
        _send(pid, signal.SIGCONT)  # a stopped program handles no signal
    deadline = time.monotonic() + _HANGUP_SECONDS
    while running and time.monotonic() < deadline:
        yield
        running = [pid for pid in running if _is_running(pid)]
    for member in [member for pid in running for member in _with_helpers(pid)]:
        _send(member, signal.SIGKILL)


def _end_children() -> None:
    """End all child processes, and wait for them."""
    for _ in end_programs(_children_of(os.getpid())):
        time.sleep(POLL_SECONDS)


def exit_now(code: int, restore_terminal: Callable[[], None]) -> NoReturn:
    """Exit without waiting for other threads. Files are replaced atomically, and the databases use transactions."""
    try:
        _end_children()
        restore_terminal()
    finally:
        os._exit(code)


@contextmanager
def restoring_terminal(clean_up: Callable[[], object] = lambda: None, *, is_pager: bool = False) -> Iterator[None]:
    """If SIGTERM or SIGHUP terminates the process within this context, end its children and restore the terminal first.

    A signal that is ignored or has a handler does not terminate the process, and is left alone.
    """
    settings = SavedSettings()

    def terminate(number: int, _: object) -> None:
        _end_children()
        if is_pager:
            settings.reset_screen(_STDOUT)
        else:
            settings.restore()
        clean_up()
        signal.signal(number, signal.SIG_DFL)
        signal.raise_signal(number)
        os._exit(128 + number)  # the first process of a container is not terminated by a signal

    fatal = [number for number in ENDING_SIGNALS if signal.getsignal(number) is signal.SIG_DFL]
    for number in fatal:
        signal.signal(number, terminate)
    try:
        yield
    finally:
        for number in fatal:
            if signal.getsignal(number) is terminate:
                signal.signal(number, signal.SIG_DFL)
