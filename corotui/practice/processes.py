"""Start, find and kill node processes. Processes are identified by control group and namespace, never by name."""

import os
import signal
import subprocess
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from corotui.errors import WorkError
from corotui.practice.instances import NodeProcess

# The program starts only after a line arrives on the pipe. If this process dies first, the shell exits without it.
_GATE = 'read -r go || exit 1; exec "$@" </dev/null'

# Let each node change its own net.* sysctls, as a real machine can.
_WRITABLE = {"SYSTEMD_NSPAWN_API_VFS_WRITABLE": "network"}


class GatedProcess:
    """A process in a new session that waits for `release()` before it executes the program."""

    def __init__(self, node: str, arguments: Sequence[str], log: Path) -> None:
        environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8", **_WRITABLE}
        with log.open("ab") as output:
            process = subprocess.Popen(
                ["/bin/sh", "-c", _GATE, "gate", *arguments],
                env=environment,
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        process.returncode = 0  # the process outlives this one and is never waited for
        assert process.stdin
        self._gate = process.stdin
        self.process = NodeProcess(node, process.pid, start_time(process.pid) or 0)

    def release(self) -> None:
        """Allow the waiting process to execute its program."""
        self._gate.write(b"go\n")
        self._gate.close()


def start_time(pid: int) -> int | None:
    """Return the start time of a process in clock ticks since boot, or None if it does not exist or has exited."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_bytes()
    except OSError:
        return None
    # `fields` starts at field 3 of proc(5), the state. The start time is field 22.
    fields = stat.rpartition(b")")[2].split()
    return None if fields[0] in (b"Z", b"X") else int(fields[19])


def is_alive(process: NodeProcess) -> bool:
    """True if the process is still running. A later process that reuses the PID does not count."""
    return start_time(process.pid) == process.start


def cgroup_hierarchies() -> tuple[Path, ...]:
    """Return the mount points of the unified cgroup hierarchy and, if present, the named systemd hierarchy."""
    found = []
    for line in Path("/proc/self/mountinfo").read_text().splitlines():
        before, _, after = line.partition(" - ")
        kind, _, options = after.split(" ", 2)
        if kind == "cgroup2" or (kind == "cgroup" and "name=systemd" in options.split(",")):
            found.append(Path(before.split()[4]))
    return tuple(dict.fromkeys(found))


def join_cgroups(cgroups: Iterable[str], pid: int) -> None:
    """Create the control groups and move a process into them. Its future children inherit the groups."""
    for cgroup in cgroups:
        Path(cgroup).mkdir(exist_ok=True)
        (Path(cgroup) / "cgroup.procs").write_text(f"{pid}\n")


def cgroup_pids(cgroups: Iterable[str]) -> set[int]:
    """Return the PIDs of all processes in the control groups and their subgroups."""
    pids: set[int] = set()
    for cgroup in cgroups:
        for file in _below(Path(cgroup), "cgroup.procs"):
            with suppress(OSError):
                pids.update(int(word) for word in file.read_text().split() if word != "0")
    return pids


def init_pid(cgroups: Iterable[str]) -> int | None:
    """Return the host PID of the init process in the control groups, or None."""
    for pid in sorted(cgroup_pids(cgroups)):
        with suppress(OSError):
            for line in Path(f"/proc/{pid}/status").read_text().splitlines():
                if line.startswith("NSpid:") and len(line.split()) > 2 and line.split()[-1] == "1":
                    return pid
    return None


def pids_in_namespace(netns: str) -> set[int]:
    """Return the PIDs of all processes in the named network namespace."""
    try:
        wanted = Path("/run/netns", netns).stat()
    except OSError:
        return set()
    pids = set()
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            with suppress(OSError):
                namespace = (entry / "ns/net").stat()
                if (namespace.st_dev, namespace.st_ino) == (wanted.st_dev, wanted.st_ino):
                    pids.add(int(entry.name))
    return pids


def kill_all(cgroups: Sequence[str], processes: Iterable[NodeProcess], netns: str, *, limit: float = 10.0) -> None:
    """Kill all processes of a node, as in a power failure, and wait until they have exited.

    Raises WorkError if a process is still running after `limit` seconds.
    """
    recorded = list(processes)
    deadline = time.monotonic() + limit
    while True:
        for cgroup in cgroups:
            with suppress(OSError):
                (Path(cgroup) / "cgroup.kill").write_text("1")
        remaining = cgroup_pids(cgroups) | pids_in_namespace(netns) | {item.pid for item in recorded if is_alive(item)}
        for pid in remaining:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        for item in recorded:
            with suppress(ChildProcessError):
                os.waitpid(item.pid, os.WNOHANG)
        if not {pid for pid in remaining if start_time(pid) is not None}:
            return
        if time.monotonic() > deadline:
            raise WorkError(f"Could not kill the processes {sorted(remaining)} of a practice node.", changed="")
        time.sleep(0.01)


def remove_cgroups(cgroups: Iterable[str], *, limit: float = 5.0) -> None:
    """Remove empty control groups, deepest first. Retry, because a group stays busy briefly after it empties."""
    deadline = time.monotonic() + limit
    for cgroup in cgroups:
        while Path(cgroup).is_dir():
            for folder in sorted(_folders(Path(cgroup)), reverse=True):
                with suppress(OSError):
                    folder.rmdir()
            if time.monotonic() > deadline:
                raise WorkError(f"Could not remove the control group {cgroup}, because it is still busy.", changed="")
            if Path(cgroup).is_dir():
                time.sleep(0.01)


def _below(cgroup: Path, name: str) -> Iterator[Path]:
    for folder in _folders(cgroup):
        yield folder / name


def _folders(cgroup: Path) -> list[Path]:
    return [Path(folder) for folder, _, _ in os.walk(cgroup)]
