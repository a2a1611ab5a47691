"""A stand-in for Proxmox VE's pmxcfs on practice nodes, modeled on recordings of pve-cluster 9.1.

Each node gets a pve-cluster.service and its own database at /etc/pve. Control it as the real service, with systemctl
and signals. As with the real pmxcfs:

- Without quorum, reads return the node's last state, writes fail with EACCES and modes lose the write bit.
- Writes block after a member's corosync dies until the new membership forms, and after any change of members until
  every pmxcfs has responded. The journal shows the synchronization.
- A new corosync.conf is copied to /etc/corosync unless the file there is newer. The writing node reloads 1 s later.
- pmxcfs reconnects to corosync only periodically. A lock expires only on request, and only if it is old enough.

Unlike the real one, it does not block writes between a network failure and the new membership, and it does not survive
the reboot of a node. `pvecm` has only `status` and `expected`. No HA daemon or watchdog runs.
"""

import json
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from corotui.practice import PracticeCluster, lifecycle
from corotui.practice.processes import init_pid
from tests.support.nodes.pmxcfs_daemon import PID_FILE
from tests.support.nodes.pmxcfs_model import LOG_PIPE
from tests.support.nodes.pmxcfs_parser import verify_join
from tests.support.nodes.ring_setup import inside

CONF_LOCK = "/etc/pve/priv/lock/file-corosync_conf"
"""The lock that Proxmox VE's own tools take before they change corosync.conf."""
_UNIT = "/etc/systemd/system/pve-cluster.service"
_SSHD_CONF = "/etc/ssh/sshd_config.d/00-proxmox.conf"
_UNMOUNT = "/bin/umount --lazy --no-canonicalize /etc/pve"
_INSTALL = f"""
mkdir /etc/pve
mkfifo {LOG_PIPE}
cat >{_UNIT} <<'END'
[Unit]
Wants=corosync.service
Before=corosync.service
StartLimitIntervalSec=0
[Service]
SyslogIdentifier=pmxcfs
ExecStartPre=-/bin/sh -c '{_UNMOUNT} 2>/dev/null'
ExecStart=/bin/sh -c 'echo $$$$ >{PID_FILE}; exec cat <>{LOG_PIPE}'
ExecStartPost=/bin/sh -c 'until grep -q " /etc/pve " /proc/mounts; do sleep 0.1; done'
ExecStop=-/bin/sh -c '[ -z "$$MAINPID" ] || {_UNMOUNT}'
Restart=on-failure
END
cat >/usr/local/bin/pvecm <<'END'
#!/bin/sh
[ -e /etc/pve/priv ] || {{ echo "pmxcfs is not mounted" >&2; exit 2; }}
case $1 in
status) exec corosync-quorumtool -siH ;;
expected) exec corosync-quorumtool -e "$2" ;;
esac
echo "the stand-in does not implement pvecm $1" >&2
exit 2
END
chmod +x /usr/local/bin/pvecm
systemctl daemon-reload
systemctl start pve-cluster
"""
_UNINSTALL = f"""
systemctl stop pve-cluster || true
{_UNMOUNT} 2>/dev/null || true
rm -f {_UNIT} {LOG_PIPE} {PID_FILE} /usr/local/bin/pvecm
rm -rf /etc/pve
systemctl daemon-reload
if [ -e {_SSHD_CONF} ]; then rm {_SSHD_CONF} /root/.ssh/authorized_keys; systemctl restart ssh; fi
"""
_WAIT_UNTIL_WRITABLE = "i=0; until touch /etc/pve/priv; do i=$((i + 1)); [ $i -lt 120 ] || exit 1; sleep 0.5; done"


@dataclass(frozen=True)
class Proxmox:
    """Controls and checks for the stand-in."""

    practice: PracticeCluster

    @property
    def names(self) -> list[str]:
        return [node.name for node in self.practice.nodes]

    def signal(self, node: str, name: str) -> None:
        """Send a signal to pmxcfs: STOP freezes it, CONT resumes it, and after KILL systemd restarts it."""
        inside(self.practice, node, f"kill -s {name} $(cat {PID_FILE}); sleep 0.3")

    def signal_when(self, node: str, name: str, condition: str) -> None:
        """Send a signal to pmxcfs as soon as a shell condition holds on the node, within the next two minutes."""
        script = f"until {condition}; do sleep 0.01; done; xargs kill -s {name} <{PID_FILE}"
        inside(self.practice, node, f"systemd-run -q --collect -p RuntimeMaxSec=120 sh -c {shlex.quote(script)}")

    def wait_until_writable(self, *nodes: str) -> None:
        for node in nodes or self.names:
            inside(self.practice, node, _WAIT_UNTIL_WRITABLE)

    def assert_consistent(self, *nodes: str) -> None:
        """Assert that /etc/pve is writable, that all copies of corosync.conf agree, and that a node could join."""
        self.wait_until_writable(*nodes)
        paths = ("/etc/pve/corosync.conf", "/etc/corosync/corosync.conf")
        copies = {inside(self.practice, node, f"cat {path}") for node in nodes or self.names for path in paths}
        assert len(copies) == 1, copies
        verify_join(copies.pop())

    @contextmanager
    def conf_lock(self, node: str) -> Iterator[None]:
        """Hold the lock on corosync.conf, as pvecm does during a change."""
        inside(self.practice, node, f"mkdir {CONF_LOCK}")
        try:
            yield
        finally:
            inside(self.practice, node, f"rmdir {CONF_LOCK}")

    def write_ha_status(self, *, armed: bool) -> None:
        """Write the HA files of a cluster with one guest per node, with armed watchdogs or after disarm-ha."""
        now = int(time.time())
        state = "started" if armed else "freeze"
        guests = {f"vm:{number}": {"node": name, "state": state} for number, name in enumerate(self.names, 101)}
        manager = {
            "master_node": self.names[0],
            "node_status": dict.fromkeys(self.names, "online"),
            "service_status": guests,
            "timestamp": now,
        }
        local = {"mode": "active", "state": "active", "results": {}, "timestamp": now}
        if not armed:
            manager["disarm"] = {"state": "disarmed", "mode": "freeze"}
            local |= {"mode": "disarm", "state": "wait_for_agent_lock"}
        files = {f"nodes/{name}/lrm_status": json.dumps(local) for name in self.names}
        files["ha/manager_status"] = json.dumps(manager)
        files["ha/resources.cfg"] = "".join(f"{guest.replace(':', ': ')}\n\n" for guest in guests)
        for path, text in files.items():
            inside(self.practice, self.names[0], f"cat >/etc/pve/{path}", stdin=text)

    def link_root_keys(self) -> None:
        """Let root log in with the practice key, only through an authorized_keys file in /etc/pve."""
        inside(self.practice, self.names[0], "cat /etc/ssh/practice_key.pub >/etc/pve/priv/authorized_keys")
        settings = "Match User root\nPermitRootLogin prohibit-password\nAuthorizedKeysFile .ssh/authorized_keys\n"
        link = "mkdir -p /root/.ssh; ln -s /etc/pve/priv/authorized_keys /root/.ssh/authorized_keys"
        for name in self.names:
            inside(self.practice, name, f"{link}; cat >{_SSHD_CONF}; systemctl restart ssh", stdin=settings)


@contextmanager
def proxmox_files(
    practice: PracticeCluster, *, reconnect_seconds: float = 6, lock_seconds: float = 120
) -> Iterator[Proxmox]:
    """Turn a running cluster into a Proxmox VE cluster for the duration of the context. The defaults are Proxmox's."""
    record = lifecycle.load_running(practice.name)
    nodes = [f"{node.name},{node.host},{init_pid(record.resources_of(node.name).cgroups)}" for node in practice.nodes]
    daemon = [sys.executable, "-m", "tests.support.nodes.pmxcfs_daemon", str(reconnect_seconds), str(lock_seconds)]
    proxmox = Proxmox(practice)
    with subprocess.Popen([*daemon, *nodes], stdin=subprocess.PIPE) as process:
        try:
            for name in proxmox.names:
                inside(practice, name, _INSTALL)
            proxmox.wait_until_writable()
            yield proxmox
        finally:
            process.communicate(timeout=60)
            for name in proxmox.names:
                inside(practice, name, _UNINSTALL)
