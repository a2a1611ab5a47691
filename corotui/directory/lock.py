"""Lock files, which let only one corotui process change a cluster directory and record which process that is."""

import fcntl
import getpass
import json
import os
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, replace
from pathlib import Path
from typing import Self

from corotui.classes import dataclass
from corotui.cluster.events import EventSink, Note, ignore_event
from corotui.cluster.phrasing import format_datetime
from corotui.cluster.text import one_line
from corotui.directory.files import open_file, read_file, write_error
from corotui.errors import LockedError

_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
_RETRY_SECONDS = 0.06  # seconds; longer than `is_locked` in another process holds the lock


@dataclass(frozen=True, slots=True)
class LockHolder:
    """A corotui process that is changing a cluster."""

    operator: str
    """The user who runs the process and the machine on which it runs, as user@host."""
    directory: str
    """The cluster directory that the process uses."""
    pid: int
    """The process ID of the lock holder, on the machine where it runs."""
    since: float
    """When the lock was acquired, as a Unix timestamp from the clock of the lock holder's machine."""
    step: str = ""
    """The step that the lock holder is performing, or "" if the holder has not reported a step."""
    boot: str = ""
    """The boot ID of the lock holder's machine, or "" if the boot ID is unavailable."""

    @classmethod
    def this_process(cls, directory: Path, step: str = "") -> Self:
        """Return a LockHolder that describes this process, with the current time as the time of acquisition."""
        return cls(operator_name(), str(directory), os.getpid(), time.time(), step, boot_id())

    @classmethod
    def parse(cls, text: str | bytes) -> Self | None:
        """Parse a lock holder that was serialized by `to_text`. Return None if the text is invalid."""
        try:
            fields = json.loads(text)
            strings = {
                key: one_line(str(fields.get(key, "")), limit=200) for key in ("operator", "directory", "step", "boot")
            }
            return cls(**strings, pid=int(fields["pid"]), since=float(fields["since"]))
        except ValueError, KeyError, TypeError, AttributeError:
            return None

    def to_text(self) -> str:
        """Serialize the lock holder as one line of JSON."""
        return json.dumps(asdict(self))

    @property
    def is_other_local_process(self) -> bool:
        """True if the lock holder is known to be another running process on this machine."""
        return self.boot == boot_id() and self.pid != os.getpid() and process_exists(self.pid)

    @property
    def place(self) -> str:
        """The holder's directory as user@host:path."""
        return f"{self.operator}:{self.directory}"

    @property
    def sentence(self) -> str:
        """A sentence, without a final period, that gives the lock holder's user, directory, start time and step."""
        operator = self.operator or "an unknown user"
        since = format_datetime(self.since)
        step = f" and is at step {self.step}" if self.step else ""
        return f"{operator} (process {self.pid}) has been working in {self.directory} since {since}{step}"


def process_exists(pid: int) -> bool:
    """True if a process with this ID exists. /proc is not used, because hidepid can hide other users' processes."""
    try:
        os.kill(pid, 0)
    except ProcessLookupError, OverflowError:
        return False
    except PermissionError:
        pass
    return True


def operator_name() -> str:
    """Return the operator as user@host."""
    return f"{_operator()}@{socket.gethostname()}"


def _operator() -> str:
    """Return the login name of the user who invoked sudo, or else of the user who runs this process."""
    try:
        return os.environ.get("SUDO_USER") or getpass.getuser()
    except KeyError, OSError:
        return str(os.getuid())


def boot_id() -> str:
    """Return the kernel's boot ID, which changes on every boot, or "" if it is unavailable."""
    try:
        return _BOOT_ID.read_text().strip()
    except OSError:
        return ""


def lock_file(path: Path, *, wait: bool = False) -> int:
    """Open and lock `path`, creating it with mode 0600 if necessary. The caller must close the returned descriptor.

    The kernel releases the lock when the process exits, even on SIGKILL. Raises BlockingIOError if another process
    holds the lock and `wait` is False, OSError if the file cannot be opened, and UntrustedFileError if it is not
    trusted.
    """
    handle = open_file(path, os.O_RDWR | os.O_CREAT)
    try:
        fcntl.flock(handle, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
    except BaseException:
        os.close(handle)
        raise
    return handle


class HeldLock:
    """A lock file that this process holds."""

    def __init__(self, handle: int, holder: LockHolder) -> None:
        self.holder = holder
        """The description of this process in the lock file."""
        self._handle = handle

    def show_step(self, step: str) -> None:
        """Record the current step in the lock file. Write errors are ignored, because they do not affect the lock."""
        self.holder = replace(self.holder, step=step)
        text = self.holder.to_text().encode()
        with suppress(OSError):
            os.pwrite(self._handle, text, 0)
            os.ftruncate(self._handle, len(text))


@contextmanager
def acquire_lock(path: Path, step: str = "", report: EventSink = ignore_event) -> Iterator[HeldLock]:
    """Hold the lock file `path`, and record this process and `step` in it.

    Reports a Note if the previous holder was killed without clearing the file. Raises LockedError, which identifies the
    holder and its start time, if the lock is busy, and WorkError if the file cannot be written.
    """
    try:
        handle = lock_with_retry(path)
    except BlockingIOError:
        holder = LockHolder.parse(read_file(path))
        who = f": {holder.sentence}" if holder else ""
        raise LockedError(
            f"{path.parent.parent} is locked by another corotui process{who}",
            next_step="Wait for that process to finish, or stop it.",
        ) from None
    except OSError as error:
        raise write_error(path, error) from None
    try:
        previous = LockHolder.parse(read_file(path))
        if previous is not None:
            report(Note(text=_stale_lock_message(previous)))
        held = HeldLock(handle, LockHolder.this_process(path.parent.parent))
        held.show_step(step)
        try:
            yield held
        finally:
            with suppress(OSError):  # the file may have become unwritable; closing it releases the lock anyway
                os.ftruncate(handle, 0)
    finally:
        os.close(handle)


def _stale_lock_message(holder: LockHolder) -> str:
    operator = holder.operator or "an unknown user"
    step = f" at step {holder.step}" if holder.step else ""
    return (
        f"Replaced a stale lock that {operator} acquired at {format_datetime(holder.since)} in {holder.directory}. "
        f"That corotui process ({holder.pid}) was killed{step}."
    )


def lock_with_retry(path: Path, seconds: float = _RETRY_SECONDS) -> int:
    """Like `lock_file`, but retry once after `seconds`, because the lock may be held only briefly.

    Another process holds the lock briefly when it calls `is_locked`. The child of a killed lock holder also holds the
    lock until the child calls exec.
    """
    with suppress(BlockingIOError):
        return lock_file(path)
    time.sleep(seconds)
    return lock_file(path)


def is_locked(path: Path) -> bool:
    """True if another process holds the lock file `path`. The file's content is not changed."""
    try:
        handle = open_file(path, os.O_RDONLY)
    except OSError:
        return False
    try:
        fcntl.flock(handle, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(handle)
    return False
