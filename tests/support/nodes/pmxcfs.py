"""A fake of Proxmox's pmxcfs for practice nodes: one file system, mounted at /etc/pve on all nodes.

It handles corosync.conf as pve-cluster 9.1 does (src/pmxcfs/dcdb.c, cfs-plug-memdb.c, pmxcfs.c). All nodes see the same
files, and a node without quorum rejects changes with EACCES.

When corosync.conf is written or renamed, each quorate node copies it to /etc/corosync/corosync.conf, unless the local
file has a higher config_version. The node that made the change waits one second and runs `corosync-cfgtool -R`. A node
that regains quorum also copies the file, but does not reload.

Not implemented: the on-disk database, all other files, lock expiry, and concurrent reads of several files.

    python -m tests.support.nodes.pmxcfs PID...

serves the nodes with these init processes until standard input is closed. It prints "ready" after mounting.
"""

from __future__ import annotations

import ctypes
import errno
import os
import re
import select
import struct
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from corotui.practice import PracticeCluster, lifecycle
from corotui.practice.processes import init_pid

MOUNT = "/etc/pve"
CONF = "corosync.conf"
_DIRECTORY, _FILE = 0o040755, 0o100640
_HEADER = struct.Struct("<IIQQIIII")  # length, opcode, unique, node, uid, gid, pid, padding (linux/fuse.h)
_ROOT = 1
_QUORUM_AGE = 0.5  # seconds for which the quorum state of a node is cached


@dataclass
class Replica:
    """The mount on one node."""

    pid: int
    """The host's process ID for the init process of the node."""
    device: int
    """The /dev/fuse file descriptor of the mount."""
    quorate: bool = False
    queried_at: float = 0.0

    def path(self, name: str) -> Path:
        return Path(f"/proc/{self.pid}/root{name}")

    def run(self, *command: str) -> subprocess.CompletedProcess[str]:
        line = ["nsenter", "-t", str(self.pid), "-m", "-u", "-i", "-n", "-p", *command]
        return subprocess.run(line, capture_output=True, text=True, check=False, timeout=20)


@dataclass
class Cluster:
    """The shared file system. `files` maps relative paths to their content, or to None for a directory."""

    replicas: list[Replica] = field(default_factory=list)
    files: dict[str, bytes | None] = field(default_factory=lambda: {"": None, "priv": None})
    numbers: dict[str, int] = field(default_factory=lambda: {"": _ROOT})

    def number(self, path: str) -> int:
        return self.numbers.setdefault(path, len(self.numbers) + 1)

    def path(self, number: int) -> str:
        return next((path for path, known in self.numbers.items() if known == number), "")

    def is_quorate(self, replica: Replica) -> bool:
        """Query corosync at most twice per second. A node that has regained quorum copies the current corosync.conf."""
        if time.monotonic() - replica.queried_at > _QUORUM_AGE:
            before = replica.quorate
            replica.quorate = bool(re.search(r"(?m)^Quorate:\s+Yes", replica.run("corosync-quorumtool", "-s").stdout))
            replica.queried_at = time.monotonic()
            if replica.quorate and not before:
                self.sync(replica)
        return replica.quorate

    def sync(self, replica: Replica) -> bool:
        """Copy corosync.conf to a node, as dcdb_sync_corosync_conf does. Return True if the file was written."""
        data = self.files.get(CONF)
        own = replica.path(f"/etc/corosync/{CONF}")
        present = own.read_bytes() if own.exists() else b""
        if not data or data == present or _version(data) < _version(present):
            return False
        temporary = own.with_name(f"{CONF}.{os.getpid()}")
        temporary.write_bytes(data)
        temporary.chmod(0o644)
        temporary.rename(own)
        return True

    def conf_changed(self, writer: Replica) -> None:
        written = [replica for replica in self.replicas if self.is_quorate(replica) and self.sync(replica)]
        if writer in written:
            time.sleep(1)
            writer.run("corosync-cfgtool", "-R")


def _version(conf: bytes) -> int:
    match = re.search(rb"config_version:\s*(\d+)", conf)
    return int(match[1]) if match else 0


class Server:
    """Handles the FUSE requests of one node. Supports only what `cat`, `mv`, `mkdir`, `rmdir`, `touch` and sh need."""

    def __init__(self, cluster: Cluster, replica: Replica) -> None:
        self._cluster = cluster
        self._replica = replica
        self._operations: dict[int, Callable[[str, bytes], bytes]] = {
            1: lambda parent, body: self._entry(_join(parent, body)),
            3: lambda path, _: struct.pack("<QII", 0, 0, 0) + self._attributes(path),
            4: self._set_attributes,
            9: lambda parent, body: self._make(_join(parent, body[8:]), None),
            10: lambda parent, body: self._remove(_join(parent, body)),
            11: lambda parent, body: self._remove(_join(parent, body)),
            12: lambda parent, body: self._rename(parent, body[:8], body[8:]),
            14: lambda *_: struct.pack("<QII", 0, 1, 0),  # 1 is FOPEN_DIRECT_IO, which bypasses the page cache
            15: self._read,
            16: self._write,
            17: lambda *_: struct.pack("<QQQQQIIII24x", 1024, 512, 512, 256, 128, 4096, 255, 4096, 0),
            18: lambda *_: b"",
            20: lambda *_: b"",
            25: lambda *_: b"",
            26: lambda *_: struct.pack("<IIIIHHIIHHI28x", 7, 31, 0, 0, 0, 0, 4096, 1, 0, 0, 0),
            27: lambda *_: struct.pack("<QII", 0, 0, 0),
            28: self._list,
            29: lambda *_: b"",
            35: lambda parent, body: self._make(_join(parent, body[16:]), b"") + struct.pack("<QII", 0, 1, 0),
            45: lambda parent, body: self._rename(parent, body[:8], body[16:]),
        }

    def handle_request(self) -> None:
        """Read one request and reply to it."""
        request = os.read(self._replica.device, 1 << 20)
        _, opcode, unique, node, *_ = _HEADER.unpack_from(request)
        if opcode in (2, 42):  # FORGET and BATCH_FORGET have no reply
            return
        code = 0
        out = b""
        try:
            operation = self._operations.get(opcode)
            if operation is None:
                raise OSError(errno.ENOSYS, "")
            out = operation(self._cluster.path(node), request[_HEADER.size :])
        except OSError as error:
            code = -(error.errno or errno.EIO)
        with suppress(OSError):  # the requesting process has exited
            os.write(self._replica.device, struct.pack("<IiQ", 16 + len(out), code, unique) + out)

    def _content(self, path: str) -> bytes | None:
        if path not in self._cluster.files:
            raise OSError(errno.ENOENT, "")
        return self._cluster.files[path]

    def _attributes(self, path: str) -> bytes:
        content = self._content(path)
        mode, size = (_DIRECTORY, 0) if content is None else (_FILE, len(content))
        now = int(time.time())
        number = self._cluster.number(path)
        return struct.pack("<QQQQQQIIIIIIIIII", number, size, 1, now, now, now, 0, 0, 0, mode, 1, 0, 0, 0, 4096, 0)

    def _entry(self, path: str) -> bytes:
        attributes = self._attributes(path)
        return struct.pack("<QQQQII", self._cluster.number(path), 0, 0, 0, 0, 0) + attributes

    def _require_quorum(self) -> None:
        if not self._cluster.is_quorate(self._replica):
            raise OSError(errno.EACCES, "")

    def _changed(self, path: str) -> None:
        if path == CONF:
            self._cluster.conf_changed(self._replica)

    def _set_attributes(self, path: str, body: bytes) -> bytes:
        valid, size = struct.unpack_from("<I12xQ", body)
        content = self._content(path)
        if valid & 8 and content is not None:  # FATTR_SIZE
            self._require_quorum()
            self._cluster.files[path] = content[:size].ljust(size, b"\0")
        return struct.pack("<QII", 0, 0, 0) + self._attributes(path)

    def _make(self, path: str, content: bytes | None) -> bytes:
        self._require_quorum()
        if path in self._cluster.files:
            raise OSError(errno.EEXIST, "")
        self._cluster.files[path] = content
        return self._entry(path)

    def _remove(self, path: str) -> bytes:
        self._require_quorum()
        self._content(path)
        del self._cluster.files[path]
        return b""

    def _rename(self, parent: str, new_parent: bytes, names: bytes) -> bytes:
        self._require_quorum()
        old, new, _ = names.split(b"\0", 2)
        source = _join(parent, old)
        target = _join(self._cluster.path(struct.unpack("<Q", new_parent)[0]), new)
        self._content(source)
        self._cluster.files[target] = self._cluster.files.pop(source)
        self._changed(target)
        return b""

    def _read(self, path: str, body: bytes) -> bytes:
        _, offset, size = struct.unpack_from("<QQI", body)
        return (self._content(path) or b"")[offset : offset + size]

    def _write(self, path: str, body: bytes) -> bytes:
        self._require_quorum()
        _, offset, size = struct.unpack_from("<QQI", body)
        present = (self._content(path) or b"").ljust(offset, b"\0")
        self._cluster.files[path] = present[:offset] + body[40 : 40 + size] + present[offset + size :]
        self._changed(path)
        return struct.pack("<II", size, 0)

    def _list(self, path: str, body: bytes) -> bytes:
        _, offset, size = struct.unpack_from("<QQI", body)
        prefix = f"{path}/" if path else ""
        names = [known[len(prefix) :] for known in self._cluster.files if known.startswith(prefix) and known != path]
        out = b""
        for index, name in enumerate(sorted(name for name in names if "/" not in name)[offset:], int(offset) + 1):
            kind = 4 if self._cluster.files[prefix + name] is None else 8
            encoded = name.encode()
            entry = struct.pack("<QQII", self._cluster.number(prefix + name), index, len(encoded), kind) + encoded
            entry = entry.ljust((len(entry) + 7) & ~7, b"\0")
            if len(out) + len(entry) > size:
                break
            out += entry
        return out


def _join(parent: str, name: bytes) -> str:
    word = name.split(b"\0", 1)[0].decode()
    return f"{parent}/{word}" if parent else word


def _mount(pid: int) -> int:
    """Mount a FUSE file system in the mount namespace of a node, and return its /dev/fuse file descriptor."""
    device = os.open("/dev/fuse", os.O_RDWR)
    namespace = os.open(f"/proc/{pid}/ns/mnt", os.O_RDONLY)
    child = os.fork()
    if child == 0:
        libc = ctypes.CDLL(None, use_errno=True)
        options = f"fd={device},rootmode=40000,user_id=0,group_id=0,allow_other,default_permissions".encode()
        done = libc.setns(namespace, 0)
        with suppress(FileExistsError):
            Path(MOUNT).mkdir()
        os._exit(1 if done or libc.mount(b"pmxcfs", MOUNT.encode(), b"fuse", 0, options) else 0)
    os.close(namespace)
    _, status = os.waitpid(child, 0)
    if status:
        raise OSError(f"cannot mount {MOUNT} in the namespace of process {pid}")
    return device


def serve(pids: Sequence[int]) -> None:
    """Serve the nodes until standard input is closed, then unmount."""
    cluster = Cluster()
    conf = Path(f"/proc/{pids[0]}/root/etc/corosync/{CONF}")
    cluster.files[CONF] = conf.read_bytes()
    cluster.replicas += [Replica(pid, _mount(pid)) for pid in pids]
    servers = {replica.device: Server(cluster, replica) for replica in cluster.replicas}
    print("ready", flush=True)
    try:
        while True:
            ready, _, _ = select.select([0, *servers], [], [], _QUORUM_AGE)
            if 0 in ready:
                return
            for device in ready:
                servers[device].handle_request()
            for replica in cluster.replicas:
                cluster.is_quorate(replica)
    finally:
        for replica in cluster.replicas:
            os.close(replica.device)
            replica.run("umount", "-l", MOUNT)
            replica.run("rmdir", MOUNT)


@contextmanager
def proxmox_files(practice: PracticeCluster) -> Iterator[None]:
    """Make the nodes appear to be managed by Proxmox VE for the duration of the context."""
    record = lifecycle.load_running(practice.name)
    inits = [init_pid(record.resources_of(node.name).cgroups) for node in practice.nodes]
    process = subprocess.Popen(
        [sys.executable, "-m", "tests.support.nodes.pmxcfs", *map(str, inits)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    assert process.stdout is not None
    assert process.stdout.readline() == "ready\n"
    try:
        yield
    finally:
        process.communicate(timeout=60)


if __name__ == "__main__":
    serve([int(word) for word in sys.argv[1:]])
