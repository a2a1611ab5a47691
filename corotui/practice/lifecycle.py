"""Create, extend, inspect and remove practice clusters, and run programs on their nodes."""

import itertools
import os
import secrets
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from enum import StrEnum
from pathlib import Path

from corotui.classes import dataclass
from corotui.cluster.events import EventSink, Note, ignore_event
from corotui.directory.files import make_folder, read_optional, write_atomic
from corotui.errors import RefusedError, UsageError
from corotui.practice import (
    bmc,
    host_requirements,
    image,
    instances,
    network,
    nspawn,
    pacemaker,
    processes,
    subprocesses,
    writes,
)
from corotui.practice.image import KeyPair
from corotui.practice.instances import ActiveFault, InstanceRecord, NodeResources
from corotui.practice.model import DEFAULT_NAME, QNETD, PracticeCluster, PracticeNode, Shape, name_flag, validate_name
from corotui.practice.network import address, bmc_address, veth
from corotui.practice.writes import ClientResult

_KEY = "practice_key"
_PASSWORD = "practice_password"  # noqa: S105 - this is a file name
_CREATED = ("cluster.toml", "corosync.conf", _KEY, f"{_KEY}.pub", _PASSWORD)


def refuse_occupied(directory: Path) -> None:
    """Check the cluster directory that the user chose.

    Raises RefusedError if the directory is not empty, and UsageError if its parent does not exist.
    """
    if not directory.absolute().parent.is_dir():
        raise UsageError(
            f"Cannot create {directory.name}, because {directory.absolute().parent} is not a directory.", changed=""
        )
    if directory.exists() and (not directory.is_dir() or any(directory.iterdir())):
        raise RefusedError(f"{directory} exists and is not empty.", next_step="Choose another --directory.")


def write_cluster_directory(cluster: InstanceRecord, login_key: KeyPair) -> None:
    """Write all files of the cluster directory except known_hosts. The private key is readable only by its owner."""
    directory = Path(cluster.directory)
    make_folder(directory, mode=0o700)
    make_folder(directory / ".corotui", mode=0o700)
    write_atomic(directory / _KEY, login_key.private, mode=0o600)
    write_atomic(directory / f"{_KEY}.pub", login_key.public, mode=0o644)
    if cluster.password:
        write_atomic(directory / _PASSWORD, f"{cluster.password}\n".encode(), mode=0o600)
    write_atomic(directory / "cluster.toml", cluster_toml(cluster).encode(), mode=0o644)


def cluster_toml(cluster: InstanceRecord) -> str:
    user = cluster.shape.user
    nodes = "".join(f'[[node]]\nname = "{node.name}"\nhost = "{node.host}"\n\n' for node in cluster.nodes)
    return (
        f'[cluster]\nname = "{cluster.name}"\n\n'
        f'[ssh]\nuser = "{user}"\nsudo = {"false" if user == "root" else "true"}\nkey = "{_KEY}"\n\n'
        f'{nodes}[install]\nmethod = "package"\n'
    )


def remove_cluster_directory(cluster: InstanceRecord) -> None:
    """Remove the cluster directory. If the user chose the directory, remove only the files that corotui created."""
    directory = Path(cluster.directory)
    if not cluster.given:
        shutil.rmtree(directory, ignore_errors=True)
        return
    for name in _CREATED:
        with suppress(OSError):
            (directory / name).unlink()
    shutil.rmtree(directory / ".corotui", ignore_errors=True)
    with suppress(OSError):
        directory.rmdir()


def add_nodes(record: InstanceRecord, shape: Shape, report: EventSink) -> InstanceRecord:
    """Boot additional nodes until the cluster has `shape.nodes`, and return the updated record.

    The new nodes use the same SSH login. They are not added to cluster.toml, because the user decides whether they
    join the cluster. If `shape` has no release, they use the image of the last node. If any new node fails to boot, all
    new nodes are removed.
    """
    last = record.nodes[-1]
    count = len(record.nodes)
    images = [(last.release, Path(record.resources_of(last.name).image))] * (shape.nodes - count)
    if shape.release:
        images = image.ensure_images(shape, report=report)[count : shape.nodes]
    names = [f"node{number}" for number in range(count + 1, shape.nodes + 1)]
    first = 1 + max(machine.number for machine in record.machines)
    new, resources = allocate_machines(record.name, record.slot, record.shape, names, images, first=first)
    network.refuse_existing(replace(record, bridges=(), things=tuple(resources)))
    releases = [node.release for node in (*record.nodes, *new)]
    release = ",".join(releases if len(set(releases)) > 1 else releases[:1])
    grown = replace(
        record,
        shape=replace(record.shape, nodes=shape.nodes, release=release).validated(),
        nodes=(*record.nodes, *new),
        things=(*record.things, *resources),
        complete=False,  # if this process is killed, the next `up` removes the whole cluster
    )
    instances.save(grown)
    try:
        network.connect(grown, new)
        grown = bmc.start(grown, new)
        grown = _boot(grown, new)
    except BaseException:
        bmc.stop(instances.load(record.name) or grown, new)
        nspawn.stop(grown, names)
        nspawn.remove_roots(grown, names)
        network.disconnect(grown, new)
        instances.save(record)
        raise
    image.announce_nodes(grown, new)
    grown = replace(grown, complete=True)
    instances.save(grown)
    for machine in new:
        report(Note(text=f"{machine.name} is up at {machine.user}@{machine.host}. It is not a cluster member yet."))
    return grown


class PracticeState(StrEnum):
    """Whether a practice cluster can be used."""

    UP = "up"
    PARTLY = "partly"  # a node is powered off or has lost its supervisor
    STALE = "stale"  # the host has rebooted, or `up` did not finish


@dataclass(frozen=True, slots=True)
class NodeActivity:
    """The current state of a node."""

    node: PracticeNode
    running: bool
    """True if the node is powered on."""
    ssh: bool
    """True if the node's sshd responds."""
    lost_supervisor: bool = False
    """True if systemd-nspawn has exited but node processes are still running. `heal` reboots such a node."""

    def to_json(self) -> dict[str, object]:
        return {
            **self.node.to_json(),
            "running": self.running,
            "ssh": self.ssh,
            "lost_supervisor": self.lost_supervisor,
        }


@dataclass(frozen=True, slots=True)
class PracticeStatus:
    """A practice cluster with the state of its nodes."""

    cluster: PracticeCluster
    state: PracticeState
    nodes: tuple[NodeActivity, ...]
    """The state of each machine, in cluster order."""
    faults: tuple[ActiveFault, ...]
    """The active faults, oldest first, excluding the hidden fault of a drill."""
    drill_began: float | None = None
    """The Unix time at which the current drill began, or None."""
    client: ClientResult | None = None
    """The result of the database client, or None if the cluster has no PostgreSQL or is stale."""

    def to_json(self) -> dict[str, object]:
        return {
            **self.cluster.to_json(),
            "nodes": [node.to_json() for node in self.nodes],
            "state": self.state.value,
            "faults": [{"fault": item.fault, "node": item.node} for item in self.faults],
            "drill_began": self.drill_began,
            "client": asdict(self.client) if self.client else None,
        }


def decline(question: str) -> bool:
    """Answer no to every prompt."""
    return False


def up(
    name: str = DEFAULT_NAME,
    shape: Shape | None = None,
    *,
    directory: Path | None = None,
    confirm: Callable[[str], bool] = decline,
    report: EventSink = ignore_event,
) -> PracticeCluster:
    """Create a practice cluster, or add missing nodes to a running one. Do nothing if it already matches `shape`.

    `directory` is the cluster directory and must be new or empty. By default it is created under the state directory.
    `confirm` approves the installation of system packages. If creation is interrupted, everything is removed.

    Raises RefusedError if a cluster with this name is running with a different shape, or if the host cannot run
    practice nodes.
    """
    validate_name(name)
    shape = (shape or Shape()).validated()
    host_requirements.ensure_requirements(confirm=confirm, bmc=shape.bmc, report=report)
    with instances.lock(f"instance-{name}", wait=False):
        record = instances.load(name)
        if record is not None and _is_up(record):
            _check_same(record, shape, directory)
            if shape.nodes > record.shape.nodes:
                _raise_limits(shape.nodes - record.shape.nodes)
                record = add_nodes(record, shape, report)
            return record.to_practice()
        if record is not None:
            report(Note(text=f"Removing the leftovers of an earlier practice cluster named {name}."))
            _take_down(record)
        shape = replace(shape, release=shape.release or image.releases()[0])
        record = _allocate(name, shape, image.ensure_images(shape, report=report), directory)
        try:
            record = _bring_up(record, report)
        except BaseException:
            _take_down(instances.load(name) or record)
            raise
        return record.to_practice()


def down(name: str = DEFAULT_NAME, *, report: EventSink = ignore_event) -> bool:
    """Remove a practice cluster and the host resources listed in its record. Return False if it does not exist."""
    validate_name(name)
    if not instances.instance(name).is_dir():
        return False
    with instances.lock(f"instance-{name}", wait=False):
        record = instances.load(name)
        if record is None:  # another process may have removed the cluster and its directory in the meantime
            shutil.rmtree(instances.instance(name), ignore_errors=True)
            return False
        report(Note(text=f"Removing the practice cluster {name}: {record.shape.describe()}."))
        _take_down(record)
        return True


def load_running(name: str = DEFAULT_NAME) -> InstanceRecord:
    """Return the record of a running practice cluster. Raises RefusedError if the cluster is not running."""
    record = instances.load(validate_name(name))
    flag = name_flag(name)
    if record is None:
        raise RefusedError(
            f"There is no practice cluster named {name}.", next_step=f"To create it, run: corotui practice up{flag}"
        )
    if not record.complete or record.boot != instances.boot_id():
        raise RefusedError(
            f"The practice cluster {name} is not running. Only leftovers of an earlier run exist.",
            next_step=f"Run `corotui practice down{flag}` to remove them, "
            f"or `corotui practice up{flag}` to create the cluster again.",
        )
    return record


def status(name: str = DEFAULT_NAME) -> PracticeStatus | None:
    """Return the current status of a practice cluster, or None if it does not exist."""
    record = instances.load(validate_name(name))
    if record is None:
        return None
    same_boot = record.boot == instances.boot_id()
    nodes: list[NodeActivity] = []
    for node in record.machines:
        running = same_boot and nspawn.is_running(record, node.name)
        lost = same_boot and nspawn.has_lost_supervisor(record, node.name)
        answers = (running or lost) and nspawn.answers_ssh(node.host)
        nodes.append(NodeActivity(node, running, ssh=answers, lost_supervisor=lost))
    if not record.complete or not same_boot:
        state = PracticeState.STALE
    else:
        state = PracticeState.UP if all(node.running for node in nodes) else PracticeState.PARTLY
    drill = record.drill
    visible_faults = tuple(item for item in record.faults if drill is None or item != drill.fault)
    drill_began = drill.began if drill else None
    client = None
    if record.shape.postgresql and state is not PracticeState.STALE:
        client = writes.client_result(record)
    return PracticeStatus(record.to_practice(), state, tuple(nodes), visible_faults, drill_began, client)


def _is_up(record: InstanceRecord) -> bool:
    if not record.complete or record.boot != instances.boot_id():
        return False
    off = {item.node for item in record.faults if item.fault == "node-off"}
    running = any(nspawn.has_supervisor(record, node.name) for node in record.machines)
    return running or off == {node.name for node in record.machines}


def _check_same(record: InstanceRecord, shape: Shape, directory: Path | None) -> None:
    """Raise RefusedError if the running cluster does not match the requested settings, or if a node is powered off.

    A request for additional nodes does not count as a mismatch.
    """
    grown = replace(record.shape, nodes=max(shape.nodes, record.shape.nodes), release=shape.release)
    requested = itertools.cycle(shape.release.split(",") if shape.release and shape.nodes <= len(record.nodes) else [])
    other_release = any(node.release != release for node, release in zip(record.nodes, requested, strict=False))
    if grown != shape or other_release or (directory is not None and str(directory.absolute()) != record.directory):
        raise RefusedError(
            f"The practice cluster {record.name} is already running with different settings: "
            f"{record.shape.describe()}, directory {record.directory}.",
            next_step=f"Remove it with `corotui practice down{name_flag(record.name)}`, or use another --name.",
        )
    off = [node.name for node in record.machines if not nspawn.is_running(record, node.name)]
    if off:
        raise RefusedError(
            f"The practice cluster {record.name} is running, but these nodes are powered off: {', '.join(off)}.",
            next_step=f"Run `corotui practice heal{name_flag(record.name)}` to boot them.",
        )


def _allocate(name: str, shape: Shape, images: Sequence[tuple[str, Path]], directory: Path | None) -> InstanceRecord:
    """Choose the networks and names of a new cluster, and save its record before anything is created.

    `images` contains the OS release and the image path for each machine.
    """
    with instances.lock("instances"):
        # A running cluster with an unreadable record is still detected, by its routes.
        others = instances.readable_records()
        slot = network.free_slot((other.slot for other in others), first=0 if name == DEFAULT_NAME else 1)
        home = instances.instance(name)
        names = [f"node{number}" for number in range(1, shape.nodes + 1)] + [QNETD] * shape.qnetd
        machines, resources = allocate_machines(name, slot, shape, names, images)
        cluster_directory = (directory or home / "cluster").absolute()
        record = InstanceRecord(
            name=name,
            slot=slot,
            shape=shape,
            boot=instances.boot_id(),
            directory=str(cluster_directory),
            given=directory is not None,
            key=str(cluster_directory / _KEY),
            bridges=tuple(network.bridge(slot, link) for link in range(shape.links)),
            table=network.table(slot),
            tmpfs=str(home / "memory"),
            nodes=tuple(machines[: shape.nodes]),
            things=tuple(resources),
            password=secrets.token_urlsafe(9) if shape.password_sudo else "",
            qnetd=machines[-1] if shape.qnetd else None,
            bmc_password_file=str(home / "bmc_password") if shape.bmc else "",
        )
        if directory is not None:
            refuse_occupied(directory)
        network.refuse_existing(record)
        instances.save(record)
    return record


def _bring_up(record: InstanceRecord, report: EventSink) -> InstanceRecord:
    report(Note(text=f"Starting {record.shape.describe()}."))
    _raise_limits()
    network.create_network(record)
    nspawn.mount_memory(record)
    with tempfile.TemporaryDirectory(dir=record.tmpfs) as folder:
        write_cluster_directory(record, *image.key_pairs([f"{record.name} practice"], Path(folder)))
    if record.shape.bmc:
        bmc.create_password(record)
        record = bmc.start(record, record.nodes)
    elif record.shape.pacemaker:
        record = pacemaker.start_fence_device(record)
    record = _boot(record, record.machines)
    if record.shape.postgresql:
        record = writes.start_client(record)
    record = replace(record, complete=True)
    instances.save(record)
    return record


def _boot(record: InstanceRecord, machines: Sequence[PracticeNode]) -> InstanceRecord:
    """Set up and boot machines, and add their host keys to known_hosts in the cluster directory."""
    names = [machine.name for machine in machines]
    nspawn.mount_roots(record, names)
    with tempfile.TemporaryDirectory(dir=record.tmpfs) as folder:
        host_keys = image.key_pairs(names, Path(folder))
    for machine, host_key in zip(machines, host_keys, strict=True):
        image.set_up_node(record, machine, host_key)
    known_hosts = Path(record.directory, ".corotui", "known_hosts")
    lines = [
        b"%s %s\n" % (machine.host.encode(), b" ".join(key.public.split()[:2]))
        for machine, key in zip(machines, host_keys, strict=True)
    ]
    write_atomic(known_hosts, (read_optional(known_hosts) or b"") + b"".join(lines), mode=0o600)
    record = nspawn.start(record, names)
    nspawn.wait_for_ssh(record, names)
    return record


def _raise_limits(extra_nodes: int = 0) -> None:
    """Raise the host's kernel limits to suffice for the existing practice nodes plus `extra_nodes` new nodes."""
    with instances.lock("instances"):
        network.raise_limits(extra_nodes + sum(record.shape.machines for record in instances.readable_records()))


def _take_down(record: InstanceRecord) -> None:
    """Remove all host resources of a practice cluster in dependency order, and then remove the cluster's record."""
    if record.boot == instances.boot_id():
        processes.kill_all((), record.processes, "")  # fence devices and the client are in no node's control group
        nspawn.stop(record, [node.name for node in record.machines])
        nspawn.unmount(record)
        network.remove_network(record)
    remove_cluster_directory(record)
    with instances.lock("instances"):
        home = instances.instance(record.name)
        instances.record_path(record.name).unlink(missing_ok=True)
        shutil.rmtree(home)
        if not instances.all_names():
            network.restore_limits()


def nsenter_command(cluster: InstanceRecord, node: str, argv: Sequence[str]) -> list[str]:
    """Return the command that runs `argv` in the node's namespaces. Raises RefusedError if the node is off."""
    cluster.to_practice().node(node)
    init = processes.init_pid(cluster.resources_of(node).cgroups)
    if init is None:
        raise RefusedError(
            f"{node} of the practice cluster {cluster.name} is powered off.",
            next_step=f"Run `corotui practice heal{name_flag(cluster.name)}` to boot it.",
        )
    return ["nsenter", "-t", str(init), "-m", "-u", "-i", "-n", "-p", "-C", "--", *argv]


def run_in_node(
    cluster: InstanceRecord,
    node: str,
    argv: Sequence[str],
    *,
    stdin: str | bytes = b"",
    timeout: float = 60.0,
    variables: Mapping[str, str] = frozendict(),
) -> subprocess.CompletedProcess[bytes]:
    """Run a program on a node with additional environment variables, and return the result.

    A nonzero exit code does not raise an error. `timeout` is in seconds.
    """
    environment = {**node_environment(), **variables}
    words = nsenter_command(cluster, node, argv)
    return subprocesses.run(words, stdin=stdin, timeout=timeout, check=False, environment=environment)


def execute(
    name: str, node: str, argv: Sequence[str], *, stdin: str | bytes = b"", timeout: float = 60.0
) -> subprocess.CompletedProcess[bytes]:
    """Run a program on a node of the named practice cluster. See `run_in_node`."""
    return run_in_node(load_running(name), node, argv, stdin=stdin, timeout=timeout)


def run_attached(name: str, node: str, argv: Sequence[str]) -> int:
    """Run a program on a node, attached to this process's stdin, stdout and stderr.

    Return its exit code, or 128+N if it was killed by signal N.
    """
    record = load_running(name)
    returned = subprocess.run(nsenter_command(record, node, argv), env=node_environment(), check=False).returncode
    return returned if returned >= 0 else 128 - returned


def node_environment() -> dict[str, str]:
    """Return the environment for programs that run on a node."""
    return {
        "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        "HOME": "/root",
        "LANG": "C.UTF-8",
        "TERM": os.environ.get("TERM", "dumb"),
    }


def allocate_machines(
    cluster: str, slot: int, shape: Shape, names: list[str], images: Sequence[tuple[str, Path]], *, first: int = 1
) -> tuple[list[PracticeNode], list[NodeResources]]:
    """Return descriptions of new machines and of the host resources that they will use.

    `images` contains the OS release and the image path for each machine. `first` is the last address octet of the first
    machine.
    """
    home = instances.instance(cluster)
    hierarchies = processes.cgroup_hierarchies()
    machines = []
    resources = []
    for number, (name, (release, root)) in enumerate(zip(names, images, strict=True), first):
        full_name = f"corotui-{cluster}-{name}"
        addresses = tuple(address(slot, link, number) for link in range(shape.links))
        has_bmc = shape.bmc and name != QNETD
        machines.append(
            PracticeNode(name, addresses, shape.user, release, bmc_address(slot, number) if has_bmc else "")
        )
        resources.append(
            NodeResources(
                node=name,
                namespace=full_name,
                veths=tuple(veth(slot, number, link) for link in range(shape.links)),
                root=str(home / "roots" / name),
                cgroups=tuple(str(path / full_name) for path in hierarchies),
                machine=full_name,
                console=str(home / f"{name}.console"),
                image=str(root),
            )
        )
    return machines, resources
