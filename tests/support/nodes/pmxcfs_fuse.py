"""The FUSE protocol of the pmxcfs stand-in (linux/fuse.h). pmxcfs_model.py has the behavior."""

import ctypes
import errno
import os
import struct
import time
from collections.abc import Callable
from contextlib import suppress

from tests.support.nodes.pmxcfs_model import MOUNT, Cluster, Replica

_HEADER = struct.Struct("<IIQQIIII")  # length, opcode, unique, node, uid, gid, pid, padding
_WRITES = (4, 9, 10, 11, 12, 16, 35, 45)  # the opcodes that change the file system


class Server:
    """Mounts /etc/pve on one node and handles its requests. Supports only what sh and the usual file tools need."""

    def __init__(self, cluster: Cluster, replica: Replica) -> None:
        self._cluster = cluster
        self._replica = replica
        self.device = _mount(replica.pid)
        self._paths = ["", ""]  # by inode number; the root is 1
        self._waiting: list[bytes] = []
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
        """Read one request. A write that must wait gets no reply yet, so its process cannot even be killed."""
        request = os.read(self.device, 1 << 20)
        opcode = _HEADER.unpack_from(request)[1]
        if opcode in _WRITES and self._cluster.must_wait(self._replica):
            self._waiting.append(request)
        elif opcode not in (2, 36, 42):  # FORGET, INTERRUPT and BATCH_FORGET have no reply
            self._reply(request)

    def resume_writes(self) -> None:
        while self._waiting and not self._cluster.must_wait(self._replica):
            self._reply(self._waiting.pop(0))

    def _reply(self, request: bytes) -> None:
        _, opcode, unique, node, *_ = _HEADER.unpack_from(request)
        code = 0
        out = b""
        try:
            operation = self._operations.get(opcode)
            if operation is None:
                raise OSError(errno.ENOSYS, "")
            out = operation(self._paths[node], request[_HEADER.size :])
        except OSError as error:
            code = -(error.errno or errno.EIO)
        with suppress(OSError):  # the requesting process has exited
            os.write(self.device, struct.pack("<IiQ", 16 + len(out), code, unique) + out)

    def _number(self, path: str) -> int:
        if path not in self._paths:
            self._paths.append(path)
        return self._paths.index(path, 1)

    def _content(self, path: str) -> bytes | None:
        return self._cluster.read(self._replica, path)

    def _attributes(self, path: str) -> bytes:
        size = len(self._content(path) or b"")
        mode = self._cluster.mode(self._replica, path)
        # A lock keeps the time at which it was taken or renewed (cfs-plug-memdb.c). Other files have no stored time.
        at = int(self._replica.lock_times.get(path, time.time()))
        number = self._number(path)
        return struct.pack("<QQQQQQIIIIIIIIII", number, size, 1, at, at, at, 0, 0, 0, mode, 1, 0, 0, 0, 4096, 0)

    def _entry(self, path: str) -> bytes:
        attributes = self._attributes(path)
        return struct.pack("<QQQQII", self._number(path), 0, 0, 0, 0, 0) + attributes

    def _set_attributes(self, path: str, body: bytes) -> bytes:
        valid, size, modified = struct.unpack_from("<I12xQ16xQ", body)
        content = self._content(path)
        if valid & 8 and content is not None:  # FATTR_SIZE
            self._cluster.write(self._replica, {path: content[:size].ljust(size, b"\0")})
        elif valid & 32:  # FATTR_MTIME
            self._cluster.touch(self._replica, path, modified)
        return struct.pack("<QII", 0, 0, 0) + self._attributes(path)

    def _make(self, path: str, content: bytes | None) -> bytes:
        if path in self._replica.files:
            raise OSError(errno.EEXIST, "")
        self._cluster.write(self._replica, {path: content})
        return self._entry(path)

    def _remove(self, path: str) -> bytes:
        self._content(path)
        self._cluster.write(self._replica, {}, removed=path)
        return b""

    def _rename(self, parent: str, new_parent: bytes, names: bytes) -> bytes:
        old, new, _ = names.split(b"\0", 2)
        source = _join(parent, old)
        target = _join(self._paths[struct.unpack("<Q", new_parent)[0]], new)
        self._cluster.write(self._replica, {target: self._content(source)}, removed=source)
        return b""

    def _read(self, path: str, body: bytes) -> bytes:
        _, offset, size = struct.unpack_from("<QQI", body)
        return (self._content(path) or b"")[offset : offset + size]

    def _write(self, path: str, body: bytes) -> bytes:
        _, offset, size = struct.unpack_from("<QQI", body)
        present = (self._content(path) or b"").ljust(offset, b"\0")
        self._cluster.write(self._replica, {path: present[:offset] + body[40 : 40 + size] + present[offset + size :]})
        return struct.pack("<II", size, 0)

    def _list(self, path: str, body: bytes) -> bytes:
        _, offset, size = struct.unpack_from("<QQI", body)
        prefix = f"{path}/" if path else ""
        names = [known[len(prefix) :] for known in self._replica.files if known.startswith(prefix) and known != path]
        out = b""
        for index, name in enumerate(sorted(name for name in names if "/" not in name)[offset:], int(offset) + 1):
            kind = 4 if self._replica.files[prefix + name] is None else 8
            encoded = name.encode()
            entry = struct.pack("<QQII", self._number(prefix + name), index, len(encoded), kind) + encoded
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
    device = os.open("/dev/fuse", os.O_RDWR | os.O_NONBLOCK)
    namespace = os.open(f"/proc/{pid}/ns/mnt", os.O_RDONLY)
    child = os.fork()
    if child == 0:
        libc = ctypes.CDLL(None, use_errno=True)
        options = f"fd={device},rootmode=40000,user_id=0,group_id=0,allow_other,default_permissions".encode()
        done = libc.setns(namespace, 0)
        os._exit(1 if done or libc.mount(b"/dev/fuse", MOUNT.encode(), b"fuse", 0, options) else 0)
    os.close(namespace)
    _, status = os.waitpid(child, 0)
    if status:
        raise OSError(f"cannot mount {MOUNT} in the namespace of process {pid}")
    return device
