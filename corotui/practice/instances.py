"""On-disk records of the host resources that each practice cluster uses.

A resource is recorded before it is created. `down` removes exactly the recorded resources, even if `up` was killed.
"""

import json
import os
import shlex
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import asdict, field, replace
from pathlib import Path
from typing import Any

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import decode
from corotui.directory.files import write_atomic
from corotui.directory.lock import lock_file, lock_with_retry
from corotui.errors import LockedError, RefusedError, WorkError
from corotui.practice.model import PracticeCluster, PracticeNode, Shape

_DEFAULT = "/var/lib/corotui/practice"


def system_obstacle() -> str:
    """Return the reason why this operating system cannot run practice nodes, or "" on Linux."""
    return "" if sys.platform == "linux" else f"Practice nodes require Linux, but this system is {sys.platform}."


def root() -> Path:
    """Return the state directory: COROTUI_PRACTICE_STATE, or /var/lib/corotui/practice.

    Symbolic links are resolved, so that the path matches the kernel's mount list. Raises RefusedError if the user
    cannot write to the directory or if the system is not Linux.
    """
    if reason := system_obstacle():
        raise RefusedError(reason)
    path = Path(os.environ.get("COROTUI_PRACTICE_STATE") or _DEFAULT).resolve()
    if os.geteuid() != 0:
        nearest = next(folder for folder in (path, *path.parents) if os.access(folder, os.F_OK))
        if not os.access(nearest, os.W_OK | os.X_OK):
            # Use the full path, because sudo does not search ~/.local/bin.
            next_step = f"Run: sudo {shlex.join(sys.orig_argv)}"
            raise RefusedError("Practice clusters require root privileges.", next_step=next_step)
    return path


def images() -> Path:
    """Return the directory of the node images."""
    return root() / "images"


def instances() -> Path:
    """Return the directory that has one subdirectory per practice cluster."""
    return root() / "instances"


def instance(name: str) -> Path:
    """Return the state directory of one practice cluster."""
    return instances() / name


def make_folders() -> None:
    """Create the state directory. Only root can read it, because it contains keys and passwords."""
    for path in (root(), images(), instances(), root() / "locks"):
        path.mkdir(mode=0o700, parents=True, exist_ok=True)


@contextmanager
def lock(name: str, *, wait: bool = True) -> Iterator[None]:
    """Hold the named lock. The kernel releases it when this process exits, even after SIGKILL.

    Raises LockedError if another process holds it and `wait` is False.
    """
    make_folders()
    path = root() / "locks" / name
    try:
        handle = lock_file(path, wait=True) if wait else lock_with_retry(path, 1.0)
    except BlockingIOError as error:
        raise LockedError(
            f"Another corotui process is working on {name.removeprefix('instance-')}.",
            next_step="Wait for that process to finish, then run the command again.",
        ) from error
    try:
        yield
    finally:
        os.close(handle)


_FORMAT = 1


@dataclass(frozen=True, slots=True)
class NodeProcess:
    """The process that runs a node, identified by its PID and start time."""

    node: str
    pid: int
    start: int
    """The start time of the process, in clock ticks since boot (field 22 of /proc/PID/stat)."""


@dataclass(frozen=True, slots=True)
class NodeResources:
    """The host resources that one node uses."""

    node: str
    namespace: str
    """The name of the node's network namespace."""
    veths: tuple[str, ...]
    """The host ends of the node's veth pairs."""
    root: str
    """The path of the node's root directory."""
    cgroups: tuple[str, ...]
    """The paths of the node's control groups."""
    machine: str
    """The machine name passed to systemd-nspawn."""
    console: str
    """The path of the node's console log."""
    image: str = ""
    """The path of the node's image."""


@dataclass(frozen=True, slots=True)
class ActiveFault:
    """A fault that is active on a node."""

    fault: str
    """Name of the fault."""
    node: str
    """Name of the target node."""


@dataclass(frozen=True, slots=True)
class Drill:
    """A hidden fault that the user has to identify."""

    fault: ActiveFault
    choices: tuple[str, ...]
    """The names of the faults offered as answers, in display order."""
    began: float
    """The Unix time at which the drill's fault was injected."""
    wrong_answers: int = 0


@dataclass(frozen=True, slots=True)
class InstanceRecord:
    """The host resources and the state of one practice cluster. The field names are the stored JSON keys."""

    name: str
    slot: int
    """The number from which the practice cluster's network addresses and interface names are derived."""
    shape: Shape
    boot: str
    """The host's boot ID, used to detect a reboot. A reboot removes all of the cluster's resources except its files."""
    directory: str
    """Path of the cluster directory."""
    given: bool
    """True if the user chose the cluster directory. `down` then removes only the files that corotui created."""
    key: str
    """Path of the private ssh key."""
    bridges: tuple[str, ...]
    """The names of the bridges, one per link."""
    table: str
    """The name of the nft table that holds the masquerade rule."""
    tmpfs: str
    """The mount point of the tmpfs that holds the nodes' writable layers."""
    nodes: tuple[PracticeNode, ...]
    things: tuple[NodeResources, ...]
    """The host resources of each machine."""
    processes: tuple[NodeProcess, ...] = ()
    """The processes that run the nodes."""
    faults: tuple[ActiveFault, ...] = ()
    """The active faults, oldest first."""
    drill: Drill | None = None
    """The drill in progress, if any. The drill's hidden fault is included in `faults`."""
    before: Mapping[str, int] = frozendict()
    """The number of cluster members that each node reported before the first active fault was injected.

    If corosync was not running on a node at that time, its count is recorded when a later fault is injected.
    """
    password: str = field(default="", repr=False)
    """The SSH user's password if sudo on the nodes requires one (`password_sudo`), otherwise ""."""
    complete: bool = False
    """True if `up` finished creating the cluster."""
    qnetd: PracticeNode | None = None
    """The corosync-qnetd host, if any."""
    bmc_password_file: str = ""
    """The path of the file that contains the password of the BMCs, or "" if the nodes have none."""

    @property
    def machines(self) -> tuple[PracticeNode, ...]:
        """All machines of the practice cluster: the nodes, and the qnetd host if there is one."""
        return (*self.nodes, self.qnetd) if self.qnetd else self.nodes

    def to_practice(self) -> PracticeCluster:
        """Return the PracticeCluster that corresponds to this record."""
        return PracticeCluster(
            self.name,
            Path(self.directory),
            self.nodes,
            self.shape,
            key=Path(self.key),
            password=self.password,
            qnetd=self.qnetd,
            bmc_password_file=Path(self.bmc_password_file) if self.bmc_password_file else None,
        )

    def next_node(self, machine: str) -> PracticeNode:
        """Return the node that follows a machine in cluster order. Faults that involve two nodes use it."""
        index = [item.name for item in self.machines].index(machine)
        return self.nodes[(index + 1) % len(self.nodes)]

    def resources_of(self, node: str) -> NodeResources:
        """Return the host resources of a node. Raises KeyError for an unknown node."""
        for resources in self.things:
            if resources.node == node:
                return resources
        raise KeyError(node)

    def with_process(self, process: NodeProcess) -> InstanceRecord:
        """Return a copy of the record in which `process` replaces any earlier process of the same node."""
        others = tuple(item for item in self.processes if item.node != process.node)
        return replace(self, processes=(*others, process))


def record_path(name: str) -> Path:
    return instance(name) / "record.json"


def save(record: InstanceRecord) -> None:
    """Save the record of a practice cluster, replacing the record file atomically and syncing it to disk."""
    record_path(record.name).parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    text = json.dumps({"format": _FORMAT, **asdict(record)}, indent=1)
    write_atomic(record_path(record.name), text.encode(), mode=0o600)


def load(name: str) -> InstanceRecord | None:
    """Return the record of a practice cluster, or None if there is none. Raises WorkError if it cannot be read."""
    try:
        text = record_path(name).read_bytes()
    except FileNotFoundError:
        return None
    try:
        return _record(json.loads(text))
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise WorkError(
            f"Cannot read the practice cluster record {record_path(name)}: {error}.",
            changed="",
            next_step="Try the version of corotui that created the cluster. Otherwise, reboot this machine "
            f"to stop the nodes, then delete {instance(name)}.",
        ) from error


def all_names() -> list[str]:
    """Return the names of all practice clusters on this machine, including those with unreadable records."""
    return sorted(path.parent.name for path in instances().glob("*/record.json"))


def readable_records() -> list[InstanceRecord]:
    """Return the records of all practice clusters, sorted by name.

    Unreadable records are skipped, so that they do not prevent the use of other clusters.
    """
    records = []
    for name in all_names():
        with suppress(WorkError):
            records.append(load(name))
    return [record for record in records if record is not None]


def cluster_name_for_directory(directory: str) -> str:
    """Return the name of the practice cluster that uses this directory. Raises RefusedError if there is none."""
    for record in readable_records():
        if Path(record.directory).resolve() == Path(directory).resolve():
            return record.name
    raise RefusedError(
        f"{directory} is not a practice cluster.", next_step="To start the tour, run: corotui practice tour"
    )


def boot_id() -> str:
    """Return the boot ID of the running kernel."""
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def _record(data: dict[str, Any]) -> InstanceRecord:  # Any: JSON written by `save`; `load` handles wrong types
    """Decode the stored record of a practice cluster. Fields added by a newer version of corotui are ignored."""
    if data["format"] != _FORMAT:
        raise ValueError("unknown format")
    # Older versions recorded one image for the whole cluster.
    for resources in data["things"]:
        resources.setdefault("image", data.get("image", ""))
    return decode(InstanceRecord, data)


def place_file(image: Path, path: str, data: bytes, mode: int = 0o644, *, uid: int = 0, gid: int = 0) -> None:
    """Write a file into the root directory of a node or image. An existing symbolic link is replaced, not followed."""
    target = image / path.lstrip("/")
    target.parent.mkdir(parents=True, exist_ok=True)
    if target.is_symlink():
        target.unlink()
    handle = os.open(target, os.O_CREAT | os.O_WRONLY | os.O_TRUNC | os.O_NOFOLLOW, mode)
    with os.fdopen(handle, "wb") as file:
        os.fchmod(handle, mode)
        os.fchown(handle, uid, gid)
        file.write(data)
