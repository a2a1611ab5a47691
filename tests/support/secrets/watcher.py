"""Records the command lines and environments of all local processes, including those on practice nodes."""

import os
import threading

_PAUSE = 0.02  # seconds between scans
_YOUNG = 10  # a new process is read in this many consecutive scans, because it first forks and then calls exec
_EVERY = 25  # an older process is read once in this many scans


class ProcessWatcher:
    """Scans the processes in a background thread while the context is active."""

    def __init__(self) -> None:
        self._seen: set[bytes] = set()
        self._last: dict[str, bytes] = {}
        self._age: dict[str, int] = {}
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._watch, name="process watcher")

    def __enter__(self) -> ProcessWatcher:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    @property
    def seen(self) -> bytes:
        """Every command line and environment that was seen."""
        return b"\n".join(self._seen)

    def _watch(self) -> None:
        while not self._stop.wait(_PAUSE):
            self._scan()

    def _scan(self) -> None:
        known = self._age
        self._age = {}
        for pid in os.listdir("/proc"):  # noqa: PTH208 - creating hundreds of Path objects would dominate the scan
            if not pid.isdigit():
                continue
            self._age[pid] = age = known.get(pid, -1) + 1
            if age < _YOUNG or (age + int(pid)) % _EVERY == 0:
                self._read_process(pid)
        for pid in known.keys() - self._age.keys():
            self._last.pop(pid, None)

    def _read_process(self, pid: str) -> None:
        try:
            command = _content(f"/proc/{pid}/cmdline")
            if self._last.get(pid) != command:
                self._last[pid] = command
                self._seen.add(command)
                self._seen.add(_content(f"/proc/{pid}/environ"))
        except OSError:
            pass  # the process has exited


def _content(path: str) -> bytes:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        content = b""
        while data := os.read(descriptor, 1 << 17):
            content += data
        return content
    finally:
        os.close(descriptor)
