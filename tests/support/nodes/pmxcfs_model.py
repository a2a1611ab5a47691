"""The behavior of the pmxcfs stand-in: a database per node, the process group, quorum, locks and corosync.conf."""

import errno
import json
import os
import re
import stat
import subprocess
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

MOUNT = "/etc/pve"
CONF = "corosync.conf"
LOG_PIPE = "/run/pve-cluster.log"
"""The service's main process copies this FIFO to the journal."""


@dataclass(frozen=True)
class Membership:
    """What corosync reports on one node."""

    ring_id: str
    node_ids: frozenset[int]
    quorate: bool


@dataclass(eq=False)
class Replica:
    """pmxcfs on one node."""

    name: str
    address: str
    pid: int
    """The host's process ID for the init process of the node."""
    files: dict[str, bytes | None]
    """The node's database: the content of each file by relative path, or None for a directory."""
    node_id: int = 0
    generation: int = 0
    """The number of changes that the database has received. The highest number wins a synchronization."""
    service_pid: int = 0
    """The service's main process inside the node, or 0 while the service is stopped."""
    is_frozen: bool = False
    corosync: Membership | None = None
    """None while corosync is not running."""
    is_connected: bool = False
    connects_at: float = 0.0
    group: frozenset[Replica] = frozenset()
    """The replicas in this replica's process group, including itself."""
    is_syncing: bool = False
    lock_times: dict[str, float] = field(default_factory=dict)

    @property
    def is_quorate(self) -> bool:
        return self.is_connected and self.corosync is not None and self.corosync.quorate

    def path(self, name: str) -> Path:
        return Path(f"/proc/{self.pid}/root{name}")

    def command(self, *words: str) -> list[str]:
        return ["nsenter", "-t", str(self.pid), "-m", "-u", "-i", "-n", "-p", *words]

    def log(self, message: str) -> None:
        with suppress(OSError):  # the service has stopped
            pipe = os.open(self.path(LOG_PIPE), os.O_WRONLY | os.O_NONBLOCK)
            try:
                os.write(pipe, f"{message}\n".encode())
            finally:
                os.close(pipe)

    def copy_conf(self) -> bool:
        """Copy corosync.conf to /etc/corosync, unless the file there is newer. Return True if it was written."""
        data = self.files.get(CONF) or b""
        own = self.path(f"/etc/corosync/{CONF}")
        present = own.read_bytes() if own.exists() else b""
        if not _version(data) or data == present:
            return False
        if _version(data) < _version(present):
            self.log("[dcdb] crit: local corosync.conf is newer")
            return False
        temporary = own.with_name(f"{CONF}.{os.getpid()}")
        temporary.write_bytes(data)
        temporary.chmod(0o644)
        temporary.rename(own)
        self.log(f"[dcdb] notice: wrote new corosync config '/etc/corosync/{CONF}' (version = {_version(data)})")
        return True

    def reload_corosync(self) -> None:
        with suppress(subprocess.TimeoutExpired):
            subprocess.run(self.command("corosync-cfgtool", "-R"), capture_output=True, check=False, timeout=20)


def _version(conf: bytes) -> int:
    """Return the first config_version in the text, even if it is in a comment."""
    match = re.search(rb"config_version\s*:\s*(\d+)", conf)
    return int(match[1]) if match else 0


@dataclass
class Cluster:
    """The replicas of all nodes."""

    replicas: list[Replica]
    reconnect_seconds: float
    lock_seconds: float

    def update(self) -> None:
        """Follow the state of the services and of corosync: connect, form groups and synchronize."""
        for replica in self.replicas:
            if not replica.service_pid or replica.corosync is None:
                if replica.is_connected:
                    replica.connects_at = time.monotonic() + self.reconnect_seconds
                replica.is_connected = False
            if not replica.is_connected and not replica.is_frozen and time.monotonic() >= replica.connects_at:
                replica.is_connected = bool(replica.service_pid) and replica.corosync is not None
                replica.connects_at = time.monotonic() + self.reconnect_seconds
        for replica in self.replicas:
            self._update_group(replica)
        for replica in self.replicas:
            if replica.is_syncing and not any(member.is_frozen for member in replica.group):
                self._finish_sync(replica)

    def _update_group(self, replica: Replica) -> None:
        connected = [other for other in self.replicas if other.is_connected]
        group = frozenset(other for other in connected if replica.is_connected and _same_ring(other, replica))
        if group == replica.group:
            return
        replica.group = group
        replica.is_syncing = bool(group)
        if len(group) > 1 and not replica.is_frozen:
            replica.log("[dcdb] notice: starting data syncronisation")  # misspelled as in the recordings
            replica.log("[dcdb] notice: received sync request (epoch 1/1/00000001)")

    def _finish_sync(self, replica: Replica) -> None:
        replica.is_syncing = False
        leader = max(replica.group, key=lambda member: member.generation)
        replica.log("[dcdb] notice: received all states")
        if leader.generation > replica.generation:
            replica.files = dict(leader.files)
            replica.lock_times = dict(leader.lock_times)
            replica.generation = leader.generation
            replica.copy_conf()
        replica.log("[dcdb] notice: all data is up to date")

    def must_wait(self, replica: Replica) -> bool:
        """True while writes block: during a synchronization, and while corosync has not yet removed a dead member."""
        if not replica.is_quorate or replica.corosync is None:
            return False
        members = [other for other in self.replicas if other.node_id in replica.corosync.node_ids]
        is_regrouping = any(other.is_connected and other not in replica.group for other in members)
        return is_regrouping or replica.is_syncing or not all(_same_ring(other, replica) for other in members)

    def read(self, replica: Replica, path: str) -> bytes | None:
        """Return the content of a file, or None for a directory. This works without quorum."""
        if path == ".members":
            return self._members(replica)
        if path not in replica.files:
            raise OSError(errno.ENOENT, "")
        return replica.files[path]

    def _members(self, replica: Replica) -> bytes:
        conf = (replica.files.get(CONF) or b"").decode("latin-1")
        listed = [other for other in self.replicas if re.search(rf"\bname:\s*{other.name}\s", conf)]
        name = re.search(r"cluster_name:\s*(\S+)", conf)
        cluster = {"name": name and name[1], "version": _version(conf.encode("latin-1")), "nodes": len(listed)}
        nodes = {
            other.name: {"id": other.node_id, "online": int(other in replica.group), "ip": other.address}
            for other in listed
        }
        cluster["quorate"] = int(replica.is_quorate)
        return json.dumps({"nodename": replica.name, "cluster": cluster, "nodelist": nodes}, indent=1).encode()

    def mode(self, replica: Replica, path: str) -> int:
        """Return the type and permissions of a file. Nothing is writable without quorum."""
        mode = stat.S_IFDIR | 0o755 if self.read(replica, path) is None else stat.S_IFREG | 0o640
        if path.partition("/")[0] == "priv":
            mode &= ~0o077
        return mode if replica.is_quorate else mode & ~0o222

    def write(self, writer: Replica, changed: Mapping[str, bytes | None], removed: str | None = None) -> None:
        """Apply one change to all databases of the writer's group. A new corosync.conf is copied and reloaded."""
        if not writer.is_quorate:
            raise OSError(errno.EACCES, "")
        now = time.time()
        for member in writer.group:
            member.generation += 1
            if removed is not None:
                member.files.pop(removed, None)
            member.files.update(changed)
            member.lock_times.update(dict.fromkeys(filter(_is_lock, changed), now))
        if CONF in changed:
            copied = [member for member in writer.group if not member.is_frozen and member.copy_conf()]
            if writer in copied:
                time.sleep(1)
                writer.reload_corosync()

    def touch(self, writer: Replica, path: str, modified: int) -> None:
        """Set a modification time, which renews a lock. The time 0 removes the lock if it has expired."""
        if modified or not _is_lock(path):
            self.write(writer, {path: None} if _is_lock(path) else {})
            return
        if time.time() - writer.lock_times.get(path, 0.0) >= self.lock_seconds:
            self.write(writer, {}, removed=path)
        raise OSError(errno.EACCES, "")


def _is_lock(path: str) -> bool:
    return path.startswith("priv/lock/")


def _same_ring(one: Replica, other: Replica) -> bool:
    return one.corosync is not None and other.corosync is not None and one.corosync.ring_id == other.corosync.ring_id
