"""The process that serves /etc/pve for all nodes of the pmxcfs stand-in.

    python -m tests.support.nodes.pmxcfs_daemon RECONNECT_SECONDS LOCK_SECONDS NAME,ADDRESS,INIT_PID...

It runs until standard input is closed. On each node it mirrors the main process of pve-cluster.service: the mount
appears when that process starts, blocks while it is stopped by a signal, and breaks when it is killed.
"""

import os
import re
import select
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import suppress

from tests.support.nodes.pmxcfs_fuse import Server
from tests.support.nodes.pmxcfs_model import CONF, Cluster, Membership, Replica

PID_FILE = "/run/pve-cluster.pid"
_TICK = 0.1  # seconds between two checks of the services
_STATUS = re.compile(
    r"Nodes: +(?P<count>\d+)\nNode ID: +(?P<own>\d+)\nRing ID: +(?P<ring>\S+)\nQuorate: +(?P<quorate>\w+)\n"
)
_MEMBER = re.compile(r"^ +([1-9]\d*) +\d+ .*\n", re.MULTILINE)


class NodeFollower:
    """Keeps a replica in step with the service and with corosync on its node."""

    def __init__(self, cluster: Cluster, replica: Replica) -> None:
        self._cluster = cluster
        self.replica = replica
        self.server: Server | None = None
        self.monitor: subprocess.Popen[bytes] | None = None
        self._output = ""

    def check_service(self) -> None:
        replica = self.replica
        pid, state = self._main_process()
        was_frozen = replica.is_frozen
        replica.is_frozen = state == "T"
        if pid != replica.service_pid:
            self.close_mount()
            replica.service_pid = pid
            replica.is_connected = False
            replica.group = frozenset()
            for other in self._cluster.replicas:  # a restart between two polls must also change the others' group
                other.group -= {replica}
            replica.is_syncing = False
            replica.connects_at = 0.0
            if pid:
                if replica.copy_conf():
                    replica.reload_corosync()
                self.server = Server(self._cluster, replica)
        elif was_frozen and not replica.is_frozen:
            replica.copy_conf()

    def _main_process(self) -> tuple[int, str]:
        """Return the ID and the state letter of the service's main process, or 0 if it has exited."""
        with suppress(OSError, ValueError):
            pid = int(self.replica.path(PID_FILE).read_text())
            state = self.replica.path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][:1]
            if state != "Z":
                return pid, state
        return 0, ""

    def close_mount(self) -> None:
        if self.server is not None:
            os.close(self.server.device)
        self.server = None

    def check_corosync(self) -> None:
        """Start following corosync as soon as it accepts connections."""
        with suppress(OSError):
            if self.monitor is None and "@votequorum" in self.replica.path("/proc/1/net/unix").read_text():
                command = self.replica.command("stdbuf", "-oL", "corosync-quorumtool", "-m", "-i")
                self.monitor = subprocess.Popen(
                    command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0, start_new_session=True
                )

    def read_corosync(self) -> None:
        assert self.monitor is not None
        assert self.monitor.stdout is not None
        data = self.monitor.stdout.read(1 << 16)
        if not data:
            self.stop_monitor()
            return
        self._output = (self._output + data.decode()).rpartition("Quorum information")[2]
        status = _STATUS.search(self._output)
        ids = frozenset(map(int, _MEMBER.findall(self._output)))
        if status is not None and len(ids) == int(status["count"]):
            self.replica.node_id = int(status["own"])
            self.replica.corosync = Membership(status["ring"], ids, status["quorate"] == "Yes")

    def stop_monitor(self) -> None:
        if self.monitor is not None:
            with suppress(ProcessLookupError):
                os.killpg(self.monitor.pid, 9)
            self.monitor.communicate()
        self.monitor = None
        self.replica.corosync = None
        self._output = ""

    def read_request(self) -> None:
        assert self.server is not None
        try:
            self.server.handle_request()
        except BlockingIOError, FileNotFoundError:  # the request was withdrawn
            return
        except OSError:  # unmounted
            self.close_mount()


def serve(cluster: Cluster) -> None:
    followers = [NodeFollower(cluster, replica) for replica in cluster.replicas]
    checked_at = 0.0
    try:
        while True:
            if time.monotonic() - checked_at >= _TICK:
                checked_at = time.monotonic()
                for follower in followers:
                    follower.check_service()
                    follower.check_corosync()
                cluster.update()
            readers = {}
            for follower in followers:
                if follower.monitor is not None and follower.monitor.stdout is not None:
                    readers[follower.monitor.stdout.fileno()] = follower.read_corosync
                if follower.server is not None and not follower.replica.is_frozen:
                    follower.server.resume_writes()
                    readers[follower.server.device] = follower.read_request
            ready, _, _ = select.select([0, *readers], [], [], _TICK)
            if 0 in ready:
                return
            for descriptor in ready:
                readers[descriptor]()
    finally:
        for follower in followers:
            follower.close_mount()
            follower.stop_monitor()


def main(arguments: Sequence[str]) -> None:
    reconnect_seconds, lock_seconds, *nodes = arguments
    replicas = [Replica(name, address, int(pid), {}) for name, address, pid in (node.split(",") for node in nodes)]
    conf = replicas[0].path(f"/etc/corosync/{CONF}").read_bytes()
    folders = ["", "ha", "nodes", "priv", "priv/lock", *(f"nodes/{replica.name}" for replica in replicas)]
    for replica in replicas:
        replica.files = {**dict.fromkeys(folders), CONF: conf}
    serve(Cluster(replicas, float(reconnect_seconds), float(lock_seconds)))


if __name__ == "__main__":
    main(sys.argv[1:])
