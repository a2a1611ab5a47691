"""Boots nodes in systemd-nspawn: mounts their root directories, starts and stops them, and waits for sshd."""

from __future__ import annotations

import os
import shutil
import socket
import time
from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import Path

from corotui.cluster.text import bounded_text, lines_of
from corotui.errors import WorkError
from corotui.practice import instances, network, pacemaker
from corotui.practice.instances import InstanceRecord, NodeResources
from corotui.practice.processes import GatedProcess, cgroup_pids, is_alive, join_cgroups, kill_all, remove_cgroups
from corotui.practice.subprocesses import run

_NSPAWN = Path("/run/systemd/nspawn")
# Boots a node, and again when it ended with a reboot (133) or the fence device left the file "$1". Newer releases of
# systemd run under the unified hierarchy of control groups only.
_SUPERVISE = """\
reset=$1
shift
[ -e /sys/fs/cgroup/cgroup.controllers ] || mount -t cgroup2 cgroup2 /sys/fs/cgroup || exit
until "$@"; do
    [ $? = 133 ] || rm "$reset" 2>&- || exit
done
"""
SSH_LIMIT = 60.0  # seconds; a node takes about 1 s, more on a busy machine


def mount_memory(cluster: InstanceRecord) -> None:
    """Mounts one tmpfs for what all nodes write."""
    Path(cluster.tmpfs).mkdir(mode=0o700, parents=True, exist_ok=True)
    run(["mount", "-t", "tmpfs", "-o", "mode=0700", "corotui-practice", cluster.tmpfs])


def mount_roots(cluster: InstanceRecord, names: Iterable[str]) -> None:
    """Mounts the root directory of each node: an overlay of its part of the tmpfs over the image."""
    for resources in map(cluster.resources_of, names):
        upper, work = Path(cluster.tmpfs, resources.node, "upper"), Path(cluster.tmpfs, resources.node, "work")
        for folder in (upper, work, Path(resources.root)):
            folder.mkdir(parents=True)
        options = f"lowerdir={resources.image},upperdir={upper},workdir={work}"
        run(["mount", "-t", "overlay", "-o", options, "corotui-practice", resources.root])


def unmount(cluster: InstanceRecord) -> None:
    """Removes all mounts of the cluster."""
    _unmount_roots(cluster, [resources.node for resources in cluster.things])
    _unmount_below((cluster.tmpfs,))


def remove_roots(cluster: InstanceRecord, names: Collection[str]) -> None:
    """Removes what `mount_roots` created for nodes that do not run, and all that they wrote."""
    _unmount_roots(cluster, names)
    for resources in map(cluster.resources_of, names):
        with suppress(FileNotFoundError):
            Path(resources.root).rmdir()
        with suppress(FileNotFoundError):
            shutil.rmtree(Path(cluster.tmpfs, resources.node))


def _unmount_roots(cluster: InstanceRecord, names: Iterable[str]) -> None:
    """Removes the mounts of the root directories of nodes that do not run."""
    all_resources = [cluster.resources_of(name) for name in names]
    for resources in all_resources:
        _remove_nspawn_leftovers(resources)
    _unmount_below([resources.root for resources in all_resources])


def _unmount_below(ours: Iterable[str]) -> None:
    """Removes all mounts at and below these directories."""
    for path in filter(os.path.ismount, ours):
        run(["umount", "--recursive", path])


def start(cluster: InstanceRecord, names: Iterable[str]) -> InstanceRecord:
    """Boots nodes, which go on when this process ends. Each process is in the record before it does anything."""
    for name in names:
        resources = cluster.resources_of(name)
        if has_lost_supervisor(cluster, name):  # a second init in the same namespaces would fight the first
            stop(cluster, [name])
            _remove_nspawn_leftovers(resources)
        network.switch_links(resources, "up")
        gated = GatedProcess(name, _arguments(cluster, resources), Path(resources.console))
        cluster = cluster.with_process(gated.process)
        instances.save(cluster)
        join_cgroups(resources.cgroups, gated.process.pid)
        gated.release()
    return cluster


def stop(cluster: InstanceRecord, names: Iterable[str]) -> None:
    """Ends nodes at once, as a power cut does. Their file systems are in memory, so nothing is lost."""
    for name in names:
        resources = cluster.resources_of(name)
        own = [process for process in cluster.processes if process.node == name]
        kill_all(resources.cgroups, own, resources.namespace)
        remove_cgroups(resources.cgroups)
        network.switch_links(resources, "down")


def is_running(cluster: InstanceRecord, name: str) -> bool:
    """Whether the node's machine runs, under the systemd-nspawn that was started for it."""
    return any(process.node == name and is_alive(process) for process in cluster.processes)


def has_lost_supervisor(cluster: InstanceRecord, name: str) -> bool:
    """Whether the systemd-nspawn of a node has ended while the node's init, or a process below it, lives on."""
    return not is_running(cluster, name) and bool(cgroup_pids(cluster.resources_of(name).cgroups))


def wait_for_ssh(cluster: InstanceRecord, names: Iterable[str], *, limit: float = SSH_LIMIT) -> None:
    """Waits until sshd answers on all of them, at most `limit` seconds.

    Raises WorkError with the end of the console log if one does not answer.
    """
    deadline = time.monotonic() + limit
    for name in names:
        host = next(node.host for node in cluster.machines if node.name == name)
        while not answers_ssh(host):
            ended = not is_running(cluster, name)
            if ended or time.monotonic() > deadline:
                why = "ended while it booted" if ended else f"does not answer ssh after {limit:g} s"
                raise WorkError(
                    f"The practice node {name} {why}. {_console_tail(cluster.resources_of(name))}", changed=""
                )
            time.sleep(0.02)


def answers_ssh(host: str, *, limit: float = 1.0) -> bool:
    """Whether an SSH server greets on port 22."""
    try:
        with socket.create_connection((host, 22), timeout=limit) as connection:
            return connection.recv(4) == b"SSH-"
    except OSError:
        return False


def _arguments(cluster: InstanceRecord, resources: NodeResources) -> list[str]:
    fence_device = pacemaker.device_folder(cluster)
    return [
        "nsenter",  # with nspawn's own option the node's /sys would show this machine's interfaces
        f"--net=/run/netns/{resources.namespace}",
        "--",
        *("unshare", "--mount", "--propagation", "slave", "--"),
        *("sh", "-c", _SUPERVISE, "supervisor", str(fence_device / f"{resources.node}.reset")),
        "systemd-nspawn",
        "--quiet",
        "--boot",
        "--settings=no",
        "--register=no",
        "--keep-unit",
        f"--directory={resources.root}",
        f"--machine={resources.machine}",
        f"--hostname={resources.node}",
        "--capability=all",
        "--drop-capability=CAP_SYS_TIME",  # its clock is this machine's
        "--console=pipe",
        "--resolv-conf=off",
        "--link-journal=no",
        "--timezone=off",
        *([f"--bind={fence_device}:{pacemaker.DEVICE_IN_NODE}"] if fence_device.is_dir() else []),
    ]


def _remove_nspawn_leftovers(resources: NodeResources) -> None:
    """Removes what systemd-nspawn leaves behind when it is killed."""
    with suppress(OSError):
        (_NSPAWN / "propagate" / resources.machine).rmdir()
    with suppress(OSError):
        seen = Path(resources.root).stat()
        (_NSPAWN / "locks" / f"inode-{seen.st_dev}:{seen.st_ino}").unlink()


def _console_tail(resources: NodeResources) -> str:
    try:
        log = bounded_text(Path(resources.console).read_bytes()[-4000:]).strip()
    except OSError:
        return ""
    return f"Its console ends with: {' / '.join(lines_of(log)[-5:])}" if log else ""
