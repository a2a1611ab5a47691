"""The records on disk of what practice clusters occupy on this machine, written before it is created.

`down` removes what the record names and nothing else, whether `up` finished or was killed half way.
"""

from __future__ import annotations

import json
import os
import shlex
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, field, fields, replace
from pathlib import Path
from typing import Any

from corotui.directory.files import write_atomic
from corotui.directory.lock import lock_file, lock_patiently
from corotui.errors import LockedError, RefusedError, WorkError
from corotui.practice.model import PracticeCluster, PracticeNode, Shape

_DEFAULT = "/var/lib/corotui/practice"


def system_obstacle() -> str:
    """Why this operating system cannot run practice nodes, as a sentence; "" on Linux."""
    return "" if sys.platform == "linux" else f"Practice nodes need Linux; this is {sys.platform}."


def root() -> Path:
    """The state directory: COROTUI_PRACTICE_STATE, or /var/lib/corotui/practice.

    Its path has no links, as the kernel lists mounts. Raises RefusedError for a user who cannot use it, and on a system
    other than Linux.
    """
    if reason := system_obstacle():
        raise RefusedError(reason)
    path = Path(os.environ.get("COROTUI_PRACTICE_STATE") or _DEFAULT).resolve()
    if os.geteuid() != 0:
        nearest = next(folder for folder in (path, *path.parents) if os.access(folder, os.F_OK))
        if not os.access(nearest, os.W_OK | os.X_OK):
            # by the full path: sudo does not look into ~/.local/bin
            next_step = f"Call this with sudo: sudo {shlex.join(sys.orig_argv)}"
            raise RefusedError("Practice clusters belong to root.", next_step=next_step)
    return path


def images() -> Path:
    """Folder of the images that nodes start from."""
    return root() / "images"


def instances() -> Path:
    """Folder that holds one folder for each practice cluster."""
    return root() / "instances"


def instance(name: str) -> Path:
    """Folder of one practice cluster."""
    return instances() / name


def make_folders() -> None:
    """Creates the state directory. Only root can read it, since it holds practice keys and passwords."""
    for path in (root(), images(), instances(), root() / "locks"):
        path.mkdir(mode=0o700, parents=True, exist_ok=True)


@contextmanager
def lock(name: str, *, wait: bool = True) -> Iterator[None]:
    """Holds the lock file of that name. The kernel frees it when this process ends, even by SIGKILL.

    Raises LockedError if another process holds it and `wait` is False.
    """
    make_folders()
    path = root() / "locks" / name
    try:
        handle = lock_file(path, wait=True) if wait else lock_patiently(path, 1.0)
    except BlockingIOError as error:
        raise LockedError(
            f"Another corotui works on {name.removeprefix('instance-')} at this moment.",
            next_step="Wait until it has ended, then call this again.",
        ) from error
    try:
        yield
    finally:
        os.close(handle)


_FORMAT = 1


@dataclass(frozen=True, slots=True)
class NodeProcess:
    """The process that runs a node. Pid and start time together identify it."""

    node: str
    """Name of the node."""
    pid: int
    """Process id."""
    start: int
    """Start time in clock ticks since boot: field 22 of /proc/PID/stat."""


@dataclass(frozen=True, slots=True)
class NodeResources:
    """What one node occupies on this machine."""

    node: str
    """Name of the node."""
    namespace: str
    """Name of its network namespace."""
    veths: tuple[str, ...]
    """Outer ends of its links."""
    root: str
    """Path of its root directory."""
    cgroups: tuple[str, ...]
    """Paths of its control groups."""
    machine: str
    """Machine name that systemd-nspawn is given."""
    console: str
    """Path of the log of its console."""
    image: str = ""
    """Path of the image that it starts from; "" in records of earlier versions, where the cluster has one."""


@dataclass(frozen=True, slots=True)
class ActiveFault:
    """A fault that is in force on a node."""

    fault: str
    """Name of the fault."""
    node: str
    """Name of the node it was injected into."""


@dataclass(frozen=True, slots=True)
class Drill:
    """A fault that was put in unseen, and that the operator looks for."""

    fault: ActiveFault
    """The fault."""
    choices: tuple[str, ...]
    """Names of the faults that it may be, in the order in which they are shown."""
    began: float
    """When it was put in, in Unix seconds."""
    wrong_answers: int = 0
    """How often the operator has named another one."""


@dataclass(frozen=True, slots=True)
class InstanceRecord:
    """All that one practice cluster occupies on this machine."""

    name: str
    """Name of the practice cluster."""
    slot: int
    """Number that its networks and interface names are made from."""
    shape: Shape
    """What `up` was asked for."""
    boot: str
    """Boot id of the kernel. After a restart of the machine only files are left."""
    directory: str
    """Path of the cluster directory."""
    given: bool
    """Whether the operator named the directory; `down` then removes only what corotui put there."""
    key: str
    """Path of the private ssh key."""
    bridges: tuple[str, ...]
    """Names of the bridges, one a link."""
    table: str
    """Name of the nft table with its masquerade rule."""
    tmpfs: str
    """Where the tmpfs with the nodes' changes is mounted."""
    nodes: tuple[PracticeNode, ...]
    """The nodes."""
    things: tuple[NodeResources, ...]
    """What each machine occupies."""
    processes: tuple[NodeProcess, ...] = ()
    """The processes that run the nodes."""
    faults: tuple[ActiveFault, ...] = ()
    """Faults in force, oldest first."""
    drill: Drill | None = None
    """The drill under way; its fault is one of `faults`."""
    before: dict[str, int] = field(default_factory=dict)
    """Members that each node counted in its ring before the first of `faults`, by node; where there was no ring yet,
    before a later one."""
    password: str = field(default="", repr=False)
    """Password of the user with `password_sudo`, else ""."""
    complete: bool = False
    """Whether `up` finished."""
    qnetd: PracticeNode | None = None
    """The machine that runs corosync-qnetd, if there is one."""

    @property
    def machines(self) -> tuple[PracticeNode, ...]:
        """The nodes, and the qnetd host if there is one."""
        return (*self.nodes, self.qnetd) if self.qnetd else self.nodes

    def to_practice(self) -> PracticeCluster:
        """The practice cluster as the rest of corotui sees it."""
        return PracticeCluster(
            self.name,
            Path(self.directory),
            self.nodes,
            self.shape,
            key=Path(self.key),
            password=self.password,
            qnetd=self.qnetd,
        )

    def resources_of(self, node: str) -> NodeResources:
        """What a node occupies. Raises KeyError if there is no such node."""
        for resources in self.things:
            if resources.node == node:
                return resources
        raise KeyError(node)

    def with_process(self, process: NodeProcess) -> InstanceRecord:
        """A copy of the record with this process as the only one of its node."""
        others = tuple(item for item in self.processes if item.node != process.node)
        return replace(self, processes=(*others, process))


def record_path(name: str) -> Path:
    """Path of the record of a practice cluster."""
    return instance(name) / "record.json"


def save(record: InstanceRecord) -> None:
    """Writes the record with fsync in place of the older one."""
    record_path(record.name).parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    text = json.dumps({"format": _FORMAT, **asdict(record)}, indent=1)
    write_atomic(record_path(record.name), text.encode(), mode=0o600)


def load(name: str) -> InstanceRecord | None:
    """The record of a practice cluster, None if there is none. Raises WorkError if it cannot be read."""
    try:
        text = record_path(name).read_bytes()
    except FileNotFoundError:
        return None
    try:
        return _record(json.loads(text))
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise WorkError(
            f"The record {record_path(name)} cannot be read: {error}.",
            changed="",
            next_step="Another version of corotui may read it. If none does, restart this machine, "
            f"which ends the nodes, and delete {instance(name)}.",
        ) from error


def all_names() -> list[str]:
    """Names of the practice clusters on this machine, also of those whose record cannot be read."""
    return sorted(path.parent.name for path in instances().glob("*/record.json"))


def readable_records() -> list[InstanceRecord]:
    """The records on this machine, by name. One that cannot be read is in the way of its own cluster only."""
    records = []
    for name in all_names():
        with suppress(WorkError):
            records.append(load(name))
    return [record for record in records if record is not None]


def name_of_directory(directory: str) -> str:
    """Name of the practice cluster with this cluster directory. Raises RefusedError if there is none."""
    for record in readable_records():
        if Path(record.directory).resolve() == Path(directory).resolve():
            return record.name
    raise RefusedError(f"{directory} is no practice cluster.", next_step="Start the tour: corotui practice tour")


def boot_id() -> str:
    """Boot id of the running kernel."""
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def _record(data: dict[str, Any]) -> InstanceRecord:  # Any: JSON that `save` wrote; a wrong type raises in `load`
    if data.pop("format") != _FORMAT:
        raise ValueError("unknown format")
    return InstanceRecord(
        **{
            **_known(InstanceRecord, data),
            "shape": Shape(**_known(Shape, data["shape"])),
            "bridges": tuple(data["bridges"]),
            "nodes": tuple(_machine(item) for item in data["nodes"]),
            "qnetd": _machine(data["qnetd"]) if data.get("qnetd") else None,
            # Records of older versions have one image for all nodes.
            "things": tuple(
                NodeResources(
                    **{
                        "image": data.get("image"),
                        **item,
                        "veths": tuple(item["veths"]),
                        "cgroups": tuple(item["cgroups"]),
                    }
                )
                for item in data["things"]
            ),
            "processes": tuple(NodeProcess(**item) for item in data["processes"]),
            "faults": tuple(ActiveFault(**item) for item in data["faults"]),
            "drill": _drill(data["drill"]) if data.get("drill") else None,
        }
    )


def _machine(data: dict[str, Any]) -> PracticeNode:  # Any: as in `_record`
    return PracticeNode(data["name"], tuple(data["addresses"]), data["user"], data.get("release", ""))


def _drill(data: dict[str, Any]) -> Drill:  # Any: as in `_record`
    return Drill(**{**data, "fault": ActiveFault(**data["fault"]), "choices": tuple(data["choices"])})


def _known(kind: type[InstanceRecord | Shape], data: dict[str, Any]) -> dict[str, Any]:  # Any: as in `_record`
    """Leaves out fields that a newer version wrote: an instance of its own must not be in the way of others."""
    names = {each.name for each in fields(kind)}
    return {name: value for name, value in data.items() if name in names}


def place_file(image: Path, path: str, data: bytes, mode: int = 0o644, *, uid: int = 0, gid: int = 0) -> None:
    """Writes a file into a root directory. A link in its place is replaced, not followed."""
    target = image / path.lstrip("/")
    target.parent.mkdir(parents=True, exist_ok=True)
    if target.is_symlink():
        target.unlink()
    handle = os.open(target, os.O_CREAT | os.O_WRONLY | os.O_TRUNC | os.O_NOFOLLOW, mode)
    with os.fdopen(handle, "wb") as file:
        os.fchmod(handle, mode)
        os.fchown(handle, uid, gid)
        file.write(data)
