"""Run nodes in systemd-nspawn: mount their root directories, start and stop them, and wait for sshd."""

import os
import shutil
import socket
import time
from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import Path

from corotui.cluster.text import bounded_text, lines_of
from corotui.errors import WorkError
from corotui.practice import instances, network, pacemaker, power
from corotui.practice.instances import InstanceRecord, NodeResources
from corotui.practice.processes import GatedProcess, cgroup_pids, is_alive, join_cgroups, kill_all, remove_cgroups
from corotui.practice.subprocesses import run

_NSPAWN = Path("/run/systemd/nspawn")
# Removes all addresses except those listed in "$own". The network namespace outlives a node, but a real machine loses
# its virtual IPs when it loses power. A node that a fault has renumbered keeps its new address.
_DROP_ADDRESSES = """\
[ -n "$(ip address show to "${own%% *}")" ] ||
    own="$own $(ip -4 -oneline address show dev eth0 | sed -n '1s|.* inet \\([0-9.]*\\).*|\\1|p')"
ip -oneline address show scope global | while read -r _ device _ address _; do
    case " $own " in
        *" ${address%/*} "*) ;;
        *) ip address delete "$address" dev "$device" ;;
    esac
done
"""
# Boots a node, and boots it again after a reboot (exit code 133) or if the fence device has created the file "$1".
# If the node has the power directory "$2", the supervisor stays after a shutdown, so that the BMC can boot the node.
# Recent systemd releases require the unified cgroup hierarchy.
_SUPERVISE = f"""\
reset=$1
power=$2
own=$3
shift 3
[ -e /sys/fs/cgroup/cgroup.controllers ] || mount -t cgroup2 cgroup2 /sys/fs/cgroup || exit
while :; do
    "$@"
    code=$?
    {_DROP_ADDRESSES}
    if [ -d "$power" ]; then
        [ $code = 133 ] || : >"$power/off"
        {power.WAIT_FOR_POWER}
    else
        [ $code = 133 ] || rm "$reset" 2>&- || exit
    fi
done
"""
SSH_LIMIT = 60.0  # seconds; a node boots in about 1 s, or longer on a busy machine


def mount_memory(cluster: InstanceRecord) -> None:
    """Mount the tmpfs that holds the writable layers of all nodes."""
    Path(cluster.tmpfs).mkdir(mode=0o700, parents=True, exist_ok=True)
    run(["mount", "-t", "tmpfs", "-o", "mode=0700", "corotui-practice", cluster.tmpfs])


def mount_roots(cluster: InstanceRecord, names: Iterable[str]) -> None:
    """Mount each node's root directory as an overlay file system, with a writable tmpfs layer on top of its image."""
    for resources in map(cluster.resources_of, names):
        upper = Path(cluster.tmpfs, resources.node, "upper")
        work = Path(cluster.tmpfs, resources.node, "work")
        for folder in (upper, work, Path(resources.root)):
            folder.mkdir(parents=True)
        options = f"lowerdir={resources.image},upperdir={upper},workdir={work}"
        run(["mount", "-t", "overlay", "-o", options, "corotui-practice", resources.root])


def unmount(cluster: InstanceRecord) -> None:
    """Remove all mounts of the cluster."""
    _unmount_roots(cluster, [resources.node for resources in cluster.things])
    _unmount_below((cluster.tmpfs,))


def remove_roots(cluster: InstanceRecord, names: Collection[str]) -> None:
    """Unmount and delete the root directories of stopped nodes, including all data that they wrote."""
    _unmount_roots(cluster, names)
    for resources in map(cluster.resources_of, names):
        with suppress(FileNotFoundError):
            Path(resources.root).rmdir()
        with suppress(FileNotFoundError):
            shutil.rmtree(Path(cluster.tmpfs, resources.node))


def _unmount_roots(cluster: InstanceRecord, names: Iterable[str]) -> None:
    """Unmount the root directories of stopped nodes."""
    all_resources = [cluster.resources_of(name) for name in names]
    for resources in all_resources:
        _remove_nspawn_leftovers(resources)
    _unmount_below([resources.root for resources in all_resources])


def _unmount_below(directories: Iterable[str]) -> None:
    """Remove all mounts at and below these directories."""
    for path in filter(os.path.ismount, directories):
        run(["umount", "--recursive", path])


def start(cluster: InstanceRecord, names: Iterable[str]) -> InstanceRecord:
    """Boot the nodes, which keep running after this process exits.

    Each node's process is saved in the cluster's record before the process is allowed to run.
    """
    for name in names:
        resources = cluster.resources_of(name)
        if cgroup_pids(resources.cgroups):  # an earlier init or supervisor would conflict with the new one
            stop(cluster, [name])
            _remove_nspawn_leftovers(resources)
        _drop_addresses(cluster, resources)  # the supervisor may have been killed before it could do this
        network.switch_links(resources, "up")
        power.reset_switch(cluster, name)
        gated = GatedProcess(name, _arguments(cluster, resources), Path(resources.console))
        cluster = cluster.with_process(gated.process)
        instances.save(cluster)
        join_cgroups(resources.cgroups, gated.process.pid)
        gated.release()
    return cluster


def stop(cluster: InstanceRecord, names: Iterable[str]) -> None:
    """Kill nodes immediately, as in a power failure. Their file systems stay in memory, so no data is lost."""
    for name in names:
        resources = cluster.resources_of(name)
        own = [process for process in cluster.processes if process.node == name]
        kill_all(resources.cgroups, own, resources.namespace)
        remove_cgroups(resources.cgroups)
        network.switch_links(resources, "down")
        _drop_addresses(cluster, resources)


def _drop_addresses(cluster: InstanceRecord, resources: NodeResources) -> None:
    """Remove the virtual IPs of a stopped node. Its namespace may be missing if `up` was interrupted."""
    words = ["nsenter", f"--net=/run/netns/{resources.namespace}", "--", "sh", "-c", _DROP_ADDRESSES]
    run(words, check=False, environment={"own": _own_addresses(cluster, resources)})


def _own_addresses(cluster: InstanceRecord, resources: NodeResources) -> str:
    return " ".join(cluster.to_practice().node(resources.node).addresses)


def is_running(cluster: InstanceRecord, name: str) -> bool:
    """True if the node is powered on."""
    return has_supervisor(cluster, name) and not power.is_switched_off(cluster, name)


def has_supervisor(cluster: InstanceRecord, name: str) -> bool:
    """True if the process that was started to run the node's systemd-nspawn is still running."""
    return any(process.node == name and is_alive(process) for process in cluster.processes)


def has_lost_supervisor(cluster: InstanceRecord, name: str) -> bool:
    """True if the node's systemd-nspawn has exited but a process of the node, such as init, is still running."""
    return not has_supervisor(cluster, name) and bool(cgroup_pids(cluster.resources_of(name).cgroups))


def wait_for_ssh(cluster: InstanceRecord, names: Iterable[str], *, limit: float = SSH_LIMIT) -> None:
    """Wait up to `limit` seconds until sshd responds on all the nodes.

    Raises WorkError with the last lines of the console log if a node does not respond.
    """
    deadline = time.monotonic() + limit
    for name in names:
        host = next(node.host for node in cluster.machines if node.name == name)
        while not answers_ssh(host):
            ended = not is_running(cluster, name)
            if ended or time.monotonic() > deadline:
                problem = "exited while booting" if ended else f"did not respond to SSH within {limit:g} s"
                raise WorkError(
                    f"The practice node {name} {problem}. {_console_tail(cluster.resources_of(name))}", changed=""
                )
            time.sleep(0.02)


def answers_ssh(host: str, *, limit: float = 1.0) -> bool:
    """True if an SSH server sends its banner on port 22."""
    try:
        with socket.create_connection((host, 22), timeout=limit) as connection:
            return connection.recv(4) == b"SSH-"
    except OSError:
        return False


def _arguments(cluster: InstanceRecord, resources: NodeResources) -> list[str]:
    fence_device = pacemaker.device_folder(cluster)
    return [
        "nsenter",  # with nspawn's own namespace option, the node's /sys would show the host's interfaces
        f"--net=/run/netns/{resources.namespace}",
        "--",
        *("unshare", "--mount", "--propagation", "slave", "--"),
        *("sh", "-c", _SUPERVISE, "supervisor", str(fence_device / f"{resources.node}.reset")),
        str(power.folder(cluster, resources.node)),
        _own_addresses(cluster, resources),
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
        "--drop-capability=CAP_SYS_TIME",  # the node shares the host's clock
        "--console=pipe",
        "--resolv-conf=off",
        "--link-journal=no",
        "--timezone=off",
        *([f"--bind={fence_device}:{pacemaker.DEVICE_IN_NODE}"] if fence_device.is_dir() else []),
    ]


def _remove_nspawn_leftovers(resources: NodeResources) -> None:
    """Remove the files that systemd-nspawn leaves behind when it is killed."""
    with suppress(OSError):
        (_NSPAWN / "propagate" / resources.machine).rmdir()
    with suppress(OSError):
        root_stat = Path(resources.root).stat()
        (_NSPAWN / "locks" / f"inode-{root_stat.st_dev}:{root_stat.st_ino}").unlink()


def _console_tail(resources: NodeResources) -> str:
    try:
        log = bounded_text(Path(resources.console).read_bytes()[-4000:]).strip()
    except OSError:
        return ""
    return f"The last lines of its console log are: {' / '.join(lines_of(log)[-5:])}" if log else ""
