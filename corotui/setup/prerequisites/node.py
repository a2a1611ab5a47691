"""Findings about a node's operating system: privileges, disks, clock, SELinux, Pacemaker and ports."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from ipaddress import ip_address
from statistics import median_low

from corotui.cluster.basis import REPORTED, SEEN
from corotui.cluster.finding import NOT_ROOT, Evidence, Finding, Remedy, Severity, by_severity
from corotui.cluster.gaps import Topic
from corotui.cluster.limits import beyond_limits, hung_tools
from corotui.cluster.phrasing import format_list
from corotui.conf.constants import CONF_DIR, STATE_DIR
from corotui.stack.facts.model import Disk, NodeFacts, PortUse

MIB = 1 << 20
FREE_SPACE_LIMITS: Mapping[str, tuple[int, int]] = {
    CONF_DIR: (1 * MIB, 8 * MIB),
    STATE_DIR: (8 * MIB, 64 * MIB),
    "/var/log": (8 * MIB, 128 * MIB),
    "/dev/shm": (16 * MIB, 64 * MIB),  # noqa: S108 - a directory that corosync uses, not a temporary file
}
"""Two free space thresholds in bytes for each directory.

Below the first threshold, corosync fails immediately. Below the second threshold, corosync may fail later as its
buffers, blackbox and log grow.
"""

MAX_CLOCK_OFFSET_MS = 1000.0
"""The tolerated clock offset, in ms.

corosync does not need synchronized clocks, but correlating the logs of several nodes does.
"""


def findings(facts: Mapping[str, NodeFacts], ports: Collection[int]) -> Iterator[Finding]:
    """Yield all findings about the nodes' operating systems. `ports` are the cluster's UDP ports."""
    for node, node_facts in facts.items():
        yield from hung_tools(node, node_facts.hung)
        yield from beyond_limits(node, node_facts.left_out)
        yield from _privileges(node, node_facts)
        yield from _services(node, node_facts)
        yield from _ports(node, node_facts, ports)
        yield from _disks(node, node_facts.disks)
    yield from _clocks(facts)


def _privileges(node: str, facts: NodeFacts) -> Iterator[Finding]:
    if not facts.root:
        yield Finding(
            Severity.ERROR,
            NOT_ROOT,
            f"corotui cannot change anything on {node} because it is running as "
            f"{facts.user or 'an unprivileged user'}, not as root.",
            node=node,
            remedies=(
                Remedy(
                    f"get root access on {node}",
                    node,
                    manual="Log in as root, or turn on sudo with `corotui set-login --sudo`.",
                ),
            ),
            basis=SEEN,
        )
    if not facts.service_manager and facts.has_read(Topic.SERVICE):
        yield Finding(
            Severity.WARNING,
            "service-manager-unknown",
            f"{node} has neither systemd nor SysV init, so corotui cannot make corosync start at boot.",
            node=node,
            basis=SEEN,
        )


def _services(node: str, facts: NodeFacts) -> Iterator[Finding]:
    if facts.pacemaker_running:
        yield Finding(
            Severity.INFO,
            "pacemaker-running",
            f"Pacemaker is running on {node}. Stopping corosync also stops Pacemaker, which stops or moves its "
            "resources.",
            node=node,
            why="A rollout that restarts corosync either keeps the resources running or prompts first.",
            basis=SEEN,
        )
    yield from _managers(node, facts)
    if facts.selinux == "enforcing":
        yield Finding(
            Severity.INFO,
            "selinux-enforcing",
            f"SELinux is enforcing on {node}. Files in non-standard locations need an SELinux label.",
            node=node,
            basis=SEEN,
        )


_MANAGERS = {
    "proxmox": (
        "Proxmox VE manages the cluster of {node}. The node's corosync.conf is a copy of /etc/pve/corosync.conf.",
        (
            "Changes are written to that file on one node, and Proxmox VE replicates them. Use pvecm to add or "
            "remove nodes."
        ),
    ),
    "pcsd": (
        "pcsd is running on {node}, so this cluster may also be managed with pcs.",
        "`pcs cluster` and `pcs quorum` write corosync.conf on all nodes without updating the copy in this directory.",
    ),
    "crmsh": (
        "crmsh was used on {node}, so this cluster may also be managed with crmsh.",
        (
            "`crm cluster` and `crm corosync` write corosync.conf on all nodes without updating the copy in this "
            "directory."
        ),
    ),
}


def _managers(node: str, facts: NodeFacts) -> Iterator[Finding]:
    """Report other cluster management tools on the node."""
    for manager in facts.managers:
        if manager in _MANAGERS:
            what, why = _MANAGERS[manager]
            yield Finding(
                Severity.INFO, f"managed-by-{manager}", what.format(node=node), node=node, why=why, basis=SEEN
            )


def _ports(node: str, facts: NodeFacts, ports: Collection[int]) -> Iterator[Finding]:
    own = {str(address.ip) for _, address in facts.addresses()}
    for use in facts.ports:
        if use.protocol != "udp" or use.port not in ports or use.process == "corosync":
            continue
        if not use.process and use.user in ("", "root", "0") and facts.corosync.running:
            continue  # assume that a socket with no process name belongs to corosync
        if not (_any_address(use) or use.address.partition("%")[0] in own):
            continue
        holder = use.process or "another process"
        if use.user:
            holder += f" (user {use.user})"
        yield Finding(
            Severity.ERROR,
            "port-in-use",
            f"UDP port {use.port} on {node} ({use.address}) is in use by {holder}.",
            node=node,
            place=f"udp {use.port}",
            why="corosync will either fail to start or run without the link that uses this port.",
            evidence=(Evidence(f"{use.address}:{use.port} is held by {holder}", node, "ss -uanpe"),),
            remedies=(
                Remedy(f"free UDP {use.port} on {node}", node, manual=f"Stop {holder}, or choose another port."),
            ),
            basis=SEEN,
        )


def _any_address(use: PortUse) -> bool:
    if use.address == "*":
        return True
    try:
        return ip_address(use.address.partition("%")[0]).is_unspecified
    except ValueError:
        return False


def _disks(node: str, disks: Sequence[Disk]) -> Iterator[Finding]:
    """Yield the worst finding of each file system. Directories with the same figures are taken to share one."""
    by_file_system: dict[tuple[int, int, bool], list[Finding]] = {}
    for disk in disks:
        by_file_system.setdefault((disk.total, disk.free, disk.read_only), []).extend(_disk(node, disk))
    for found in by_file_system.values():
        yield from by_severity(found)[:1]


def _disk(node: str, disk: Disk) -> Iterator[Finding]:
    limits = FREE_SPACE_LIMITS.get(disk.path)
    if limits is None:
        return
    if disk.read_only:
        manual = (
            "Check dmesg and /etc/fstab. If only SSH sessions cannot write there, check the node's ssh port, and "
            "ProtectSystem in the unit of that sshd."
        )
        yield Finding(
            Severity.ERROR,
            "disk-read-only",
            f"{disk.path} on {node} is on a file system that is mounted read-only.",
            node=node,
            place=disk.path,
            remedies=(Remedy(f"make {disk.path} writable on {node}", node, manual=manual),),
            basis=SEEN,
        )
        return
    minimum, recommended = limits
    # A total of 0 indicates a pseudo file system that does not report its size.
    if disk.total and (disk.free < recommended or disk.total <= recommended):
        advice = "Delete or move unneeded files."
        if disk.total <= recommended:  # as /dev/shm of a container, which the running daemons then fill
            advice = f"The whole file system has only {disk.total / MIB:.0f} MiB. Enlarge it."
        yield Finding(
            Severity.ERROR if disk.free < minimum else Severity.WARNING,
            "disk-room",
            f"{disk.path} on {node} has only {disk.free / MIB:.0f} MiB free; it should have more than "
            f"{recommended // MIB} MiB.",
            node=node,
            place=disk.path,
            remedies=(Remedy(f"free up space in {disk.path} on {node}", node, manual=advice),),
            basis=SEEN,
        )


def _clocks(facts: Mapping[str, NodeFacts]) -> Iterator[Finding]:
    clocks = {node: node_facts.clock for node, node_facts in facts.items() if node_facts.clock is not None}
    if not clocks:
        return
    # With two nodes, trust the one that is closer to the local clock.
    offsets = sorted((clock.offset for clock in clocks.values()), key=abs)
    common = offsets[0] if len(offsets) < 3 else median_low(offsets)
    slack = max(clock.uncertainty for clock in clocks.values())
    drifting: list[str] = []
    for node, clock in clocks.items():
        off = clock.offset - common
        if abs(off) > MAX_CLOCK_OFFSET_MS + clock.uncertainty + slack:
            yield _clock(node, off, clock.uncertainty)
        elif clock.synchronised is False:
            drifting.append(node)
    if drifting:
        yield Finding(
            Severity.INFO,
            "clock-not-synchronised",
            f"The clock is not synchronized with a time source on {format_list(drifting)}.",
            node=drifting[0] if len(drifting) == 1 else None,
            remedies=(
                Remedy(
                    "enable time synchronization",
                    manual="Install chrony, or check its sources with `chronyc sources`. This is not needed if the "
                    "hypervisor or container host sets the clock.",
                ),
            ),
            basis=REPORTED,
        )
    if len(clocks) > 1 and abs(common) > MAX_CLOCK_OFFSET_MS + 2 * slack:
        yield Finding(
            Severity.INFO,
            "operator-clock",
            f"The local clock is {abs(common) / 1000:.1f} s {'behind' if common > 0 else 'ahead of'} the nodes' "
            "clocks.",
            why="Timestamps in reports come from the local clock.",
            basis=SEEN,
        )


def _clock(node: str, off: float, uncertainty: float) -> Finding:
    """Report a node's clock offset.

    The remedy is manual, because chrony needs a time source and would replace the current time service.
    """
    how = f"{abs(off) / 1000:.1f} s {'ahead of' if off > 0 else 'behind'} the other nodes"
    return Finding(
        Severity.WARNING,
        "clock-offset",
        f"The clock on {node} is {how}.",
        node=node,
        why="Timestamps in the nodes' logs cannot be compared.",
        evidence=(Evidence(f"{off:+.0f} ms relative to the other nodes, ±{uncertainty:.0f} ms", node, "date"),),
        remedies=(
            Remedy(
                "set the clock",
                manual="Check time synchronization with `timedatectl` and `chronyc sources`, and configure a "
                "time source. "
                "`chronyc makestep` makes the clock jump, which can disrupt a database.",
            ),
        ),
        basis=SEEN,
    )
