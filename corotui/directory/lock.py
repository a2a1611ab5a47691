"""Lock files: while a corotui holds the one of a cluster directory, no other changes it, and all see who holds it."""

from __future__ import annotations

import fcntl
import getpass
import json
import os
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Self

from corotui.cluster.events import EventSink, Note, ignore_event
from corotui.cluster.phrasing import format_moment
from corotui.cluster.text import one_line
from corotui.directory.files import open_file, read_file, write_error
from corotui.errors import LockedError

_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
_INSTANT = 0.06  # seconds; `is_locked` of another process holds the lock for less


@dataclass(frozen=True, slots=True)
class LockHolder:
    """A corotui process that changes a cluster."""

    operator: str
    """Who started it and on which machine: user@host."""
    directory: str
    """The cluster directory from which it works."""
    pid: int
    """Its process id on that machine."""
    since: float
    """When it took the lock, Unix seconds of that machine."""
    step: str = ""
    """What it does now, "" if it has not said so."""
    boot: str = ""
    """The boot id of its machine, "" if the machine has none."""

    @classmethod
    def this_process(cls, directory: Path, step: str = "") -> Self:
        """Returns this process as the holder of a lock that it takes now."""
        return cls(f"{_operator()}@{socket.gethostname()}", str(directory), os.getpid(), time.time(), step, boot_id())

    @classmethod
    def parse(cls, text: str | bytes) -> Self | None:
        """Returns the holder that a text describes, None if it describes none."""
        try:
            found = json.loads(text)
            words = {
                key: one_line(str(found.get(key, "")), limit=200) for key in ("operator", "directory", "step", "boot")
            }
            return cls(**words, pid=int(found["pid"]), since=float(found["since"]))
        except (ValueError, KeyError, TypeError, AttributeError):
            return None

    def to_text(self) -> str:
        """Returns one line of JSON, which `parse` reads."""
        return json.dumps(asdict(self))

    @property
    def runs_beside(self) -> bool:
        """Whether it is known to be another process of this machine that has not ended."""
        return self.boot == boot_id() and self.pid != os.getpid() and process_exists(self.pid)

    @property
    def sentence(self) -> str:
        """Who works from where, since when and at which step, without a full stop."""
        step = f", at step {self.step}" if self.step else ""
        since = format_moment(self.since)
        return f"{self.operator or 'somebody'} (process {self.pid}) works from {self.directory} since {since}{step}"


def process_exists(pid: int) -> bool:
    """Whether this machine has a process of that id. /proc may hide that of another user (hidepid)."""
    try:
        os.kill(pid, 0)
    except (ProcessLookupError, OverflowError):
        return False
    except PermissionError:
        pass
    return True


def _operator() -> str:
    """Returns the login of the operator: the one who called sudo, else the user of this process."""
    try:
        return os.environ.get("SUDO_USER") or getpass.getuser()
    except (KeyError, OSError):
        return str(os.getuid())


def boot_id() -> str:
    """Returns what differs from boot to boot of this machine, "" if the kernel does not say."""
    try:
        return _BOOT_ID.read_text().strip()
    except OSError:
        return ""


def lock_file(path: Path, *, wait: bool = False) -> int:
    """Opens the file `path`, which is created for this user only, and locks it. The caller closes the descriptor.

    The kernel frees the lock when the process ends, even by SIGKILL. Raises BlockingIOError if another process holds
    the lock and `wait` is False, OSError if the file cannot be opened, UntrustedFileError if it is not the user's own.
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
        """What the file says about this process."""
        self._handle = handle

    def show_step(self, step: str) -> None:
        """Shows others at which step this process is. A full disk is ignored: the lock is held all the same."""
        self.holder = replace(self.holder, step=step)
        text = self.holder.to_text().encode()
        with suppress(OSError):
            os.pwrite(self._handle, text, 0)
            os.ftruncate(self._handle, len(text))


@contextmanager
def acquire_lock(path: Path, step: str = "", report: EventSink = ignore_event) -> Iterator[HeldLock]:
    """Holds the lock file `path`, which tells others who holds it and at which `step`.

    A Note says so if the holder before was killed and left its text behind. Raises LockedError, which names the process
    that holds it and since when. Raises WorkError if the file cannot be written.
    """
    try:
        handle = lock_patiently(path)
    except BlockingIOError:
        holder = LockHolder.parse(read_file(path))
        who = f": {holder.sentence}" if holder else ""
        raise LockedError(
            f"Another corotui works on {path.parent.parent}{who}", next_step="Wait until it ends, or end it there."
        ) from None
    except OSError as error:
        raise write_error(path, error) from None
    try:
        left_behind = LockHolder.parse(read_file(path))
        if left_behind is not None:
            text = f"An earlier corotui was killed at work ({left_behind.sentence}). Its lock is taken over."
            report(Note(text=text))
        held = HeldLock(handle, LockHolder.this_process(path.parent.parent))
        held.show_step(step)
        try:
            yield held
        finally:
            with suppress(OSError):  # the file may have become unwritable; closing it releases the lock anyway
                os.ftruncate(handle, 0)
    finally:
        os.close(handle)


def lock_patiently(path: Path, seconds: float = _INSTANT) -> int:
    """Does what `lock_file` does, and tries once more after `seconds`: a lock may be held for an instant only.

    `is_locked` of another process holds it so. So does the child of a killed holder, until it becomes its program.
    """
    with suppress(BlockingIOError):
        return lock_file(path)
    time.sleep(seconds)
    return lock_file(path)


def is_locked(path: Path) -> bool:
    """Whether another process holds the lock file `path`. The text of the file stays as it is."""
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
