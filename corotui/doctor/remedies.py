"""Remedies that several causes share, and what each does to the ring, in numbers."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from corotui.cluster.commands import ServiceManager
from corotui.cluster.finding import CopyAuthkey, CopyConf, Finding, Remedy, Risk, RollOut, Severity
from corotui.cluster.phrasing import format_list
from corotui.conf.semantic_diff import SettingChange
from corotui.doctor.context import DiagnosisContext, find_own_node_id, is_older
from corotui.doctor.evidence import NodeEvidence
from corotui.ring.membership import forecast_stop
from corotui.rollout.node.service import IS_BACK, RELOAD, START_DEVICE
from corotui.rollout.plan.inputs import has_full_reload

WAIT_FOR_RING = (
    "i=0; until timeout 5 corosync-quorumtool -s 2>/dev/null | grep -q '^Quorate:  *Yes'; "
    "do i=$((i+1)); [ $i -lt 40 ] || exit 1; sleep 1; done"
)
"""A command that returns 0 once the node is in a quorate ring; it waits up to 40 s, as a ring takes time to form."""
WAIT_FOR_PACEMAKER = f"i=0; until {IS_BACK}; do i=$((i+1)); [ $i -lt 60 ] || exit 1; sleep 1; done"
"""A command that returns 0 once the node is back in Pacemaker; it waits up to a minute."""
_STOP_LIMIT = 20
"""Seconds after which a daemon that does not answer is killed. Its stop command hangs; systemd would wait 90 s."""
_UNMASK = "systemctl unmask corosync; systemctl --runtime unmask corosync"
_KILL = (
    f"timeout {_STOP_LIMIT} systemctl stop corosync || "
    "{ systemctl kill --signal=KILL corosync; timeout 10 systemctl stop corosync; true; }"
)


def reload_remedy(title: str, node: str) -> Remedy:
    """The remedy that makes all daemons of the ring read their files again, by a command on one node."""
    price = "all nodes read their files again, and no node leaves the ring"
    return Remedy(title, node, (RELOAD,), consequence=price, verify=WAIT_FOR_RING)


def start(
    context: DiagnosisContext,
    node: NodeEvidence,
    title: str = "",
    *,
    first: tuple[str, ...] = (),
    ending: tuple[str, ...] = (),
    action: CopyAuthkey | CopyConf | None = None,
) -> Remedy:
    """The remedy that starts corosync on a node, or restarts it where it runs.

    `first`, `action`: commands and a copied file that the start needs. `ending`: commands that end a daemon which runs
    without its service. A node of Proxmox VE does not start with an older corosync.conf than the ring has.
    """
    title = title or f"start corosync on {node.name}"
    member = _newer_member(context, node)
    if member is not None and isinstance(action, CopyAuthkey):
        price = f"corosync there also needs {member}'s corosync.conf before it starts"
        return Remedy(title, node.name, consequence=price, action=action)
    if member is not None and action is None:
        title, action = f"{title}, with {member}'s corosync.conf", CopyConf(member)
    return Remedy(
        title,
        node.name,
        (*first, *_start_commands(context, node, ending)),
        risk=_restart_risk(context, node),
        consequence=_restart_consequence(context, node),
        verify=f"{WAIT_FOR_RING}; {WAIT_FOR_PACEMAKER}" if _starts_pacemaker(node) else WAIT_FOR_RING,
        action=action,
        starts_corosync=True,
    )


def _start_commands(context: DiagnosisContext, node: NodeEvidence, ending: tuple[str, ...]) -> tuple[str, ...]:
    """The commands that start corosync, or restart it if it runs, also after a failed start.

    A masked service is unmasked. A daemon that does not answer is killed if it does not stop. Pacemaker is stopped
    before, and started after corosync if it ran with corosync earlier. The quorum device is started, too: systemd stops
    it with corosync, and does not start it again.
    """
    manager = node.facts.service_manager or ServiceManager.SYSTEMD
    running, before, after = bool(node.processes), ending, tuple[str, ...]()
    if manager is ServiceManager.SYSTEMD:
        if node.unit.load == "masked":
            before = (*before, _UNMASK)
        if running and node.view.hung:
            before, running = (*before, _KILL), False
        if "quorum.device.model" in context.reference_summary.cmap:
            after = (f"{START_DEVICE} || true",)  # if it does not start, the ring says that its vote is missing
    # While corosync does not answer, Pacemaker cannot move its resources: its stop would take half an hour.
    if _stops_pacemaker(node) and not node.view.hung:
        before = (manager.command("stop", "pacemaker"), *before)
    if _starts_pacemaker(node):
        after = (*after, manager.command("start", "pacemaker"))
    line = manager.command("restart" if running else "start")
    return (*before, "; ".join(filter(None, (manager.reset_failed_command, line))), *after)


def _stops_pacemaker(node: NodeEvidence) -> bool:
    """Whether Pacemaker runs there on the corosync that a restart ends."""
    return node.facts.pacemaker_running and bool(node.processes)


def _starts_pacemaker(node: NodeEvidence) -> bool:
    """Whether Pacemaker has to run there once corosync does."""
    return node.facts.pacemaker_follows or _stops_pacemaker(node)


def _restart_risk(context: DiagnosisContext, node: NodeEvidence) -> Risk:
    if context.is_outside_ring(node.name):
        return Risk.NODE if _stops_pacemaker(node) else Risk.NONE
    return Risk.NODE if forecast_stop(context.ring, [node.name]).keeps_quorum else Risk.RING


def _restart_consequence(context: DiagnosisContext, node: NodeEvidence) -> str:
    """What a restart of corosync on a node does to the ring, as a clause."""
    members = context.ring.members
    if node.name in members:
        price = f"{node.name} leaves the ring for some seconds; {forecast_stop(context.ring, [node.name]).sentence}"
    else:
        others = f"{len(members)} of {len(context.nodes)} nodes are not affected" if members else "no ring is affected"
        price = f"{node.name} is outside the ring; {others}"
    if _stops_pacemaker(node):
        return f"{price}; Pacemaker there restarts too, and its resources move or stop"
    return f"{price}; Pacemaker starts there again" if _starts_pacemaker(node) else price


def with_needed(chosen: Sequence[Finding], findings: Sequence[Finding]) -> tuple[Finding, ...]:
    """The chosen findings, with the other errors that keep their nodes out of the ring and can be fixed there.

    What starts corosync comes last: the start waits for a ring, which the others would prevent.
    """
    nodes = {finding.node for finding in chosen if finding.node and finding.severity is Severity.ERROR}
    others = [
        finding
        for finding in findings
        if finding.node in nodes and finding.severity is Severity.ERROR and finding.certain and finding not in chosen
    ]
    needed = [each for each in others if any(remedy.action != RollOut() for remedy in each.chosen_remedies)]
    return tuple(sorted((*chosen, *needed), key=lambda each: any(_starts(remedy) for remedy in each.chosen_remedies)))


def _starts(remedy: Remedy) -> bool:
    return remedy.verify.startswith(WAIT_FOR_RING)


def copy_conf(context: DiagnosisContext, node: NodeEvidence) -> tuple[CopyConf, str] | None:
    """How a node gets the right corosync.conf, and what to call that file; None if there is no source for it.

    A file that does not name the node is no source: corosync would not start with it. Where Proxmox VE manages the
    cluster, only a node outside the ring gets a copy: in the ring pmxcfs writes the file.
    """
    if is_taken_out(context, node):
        return None
    if context.is_proxmox:
        best = _newer_member(context, node)
    elif context.has_directory_reference:
        return CopyConf(None), "the cluster directory's corosync.conf"
    else:
        others = sorted((name for name in context.reference_nodes if name != node.name), key=context.is_outside_ring)
        best = next(iter(others), None)
    return None if best is None else (CopyConf(best), f"{best}'s corosync.conf")


def is_taken_out(context: DiagnosisContext, node: NodeEvidence) -> bool:
    """Whether the reference configuration names other nodes and not this one."""
    return bool(context.reference_summary.node_names) and find_own_node_id(node, context.reference_summary) is None


def _newer_member(context: DiagnosisContext, node: NodeEvidence) -> str | None:
    """The ring member whose corosync.conf a node of Proxmox VE needs before it starts; None if its own file will do.

    With an older file its corosync ends while it joins, and /etc/pve may hang on all nodes (corosync pull request 828).
    pmxcfs does not replace a file that is newer than its own.
    """
    if not context.is_proxmox or not context.is_outside_ring(node.name):
        return None
    files = {other.name: other.conf for other in context.nodes if other.name in context.ring.members and other.conf}
    return next((name for name, conf in files.items() if is_older(node.conf or b"", conf, context.release)), None)


def conf_remedies(context: DiagnosisContext, node: NodeEvidence) -> tuple[Remedy, ...]:
    """The remedies that give a node the reference configuration, with as little harm as possible.

    A node outside the ring gets a copy and a restart, which cost it nothing. For a member it is a rollout, which knows
    whether the change needs a reload or a restart.
    """
    copy = copy_conf(context, node)
    if copy is None:
        return ()
    action, source = copy
    title = f"copy {source} to {node.name}"
    if context.is_outside_ring(node.name):
        if not node.has_no_authkey or not context.needs_authkey(node.name):
            return (start(context, node, title, action=action),)
        price = "corosync there also needs an authkey before it starts"
        return (Remedy(title, node.name, consequence=price, action=action),)
    # The changes are those for the running daemon: the ring may not run with the reference configuration yet.
    unread = context.unread_changes(node, context.reference_conf or b"")
    return (roll_out(context, node, context.differences.get(node.name, ()) if unread is None else unread),)


def roll_out(context: DiagnosisContext, node: NodeEvidence, changes: Iterable[SettingChange]) -> Remedy:
    """A rollout, with the price of these changes. If the directory lacks the right file, the operator chooses."""
    if not context.has_directory_reference:
        holders = [name for name in context.reference_nodes if name != node.name]
        manual = f"`corotui pull --from` takes that of {format_list([node.name, *holders[:2]])} into the directory. "
        manual += "Then `corotui apply` gives it to all nodes, and stops them together if it must."
        return Remedy("choose the corosync.conf that all nodes get", manual=manual)
    needs = {change.apply_method for change in changes} - {"none"}
    if "stop" in needs:
        risk, price = Risk.RING, "`corotui plan` shows what it takes; it may be that all nodes stop for some seconds"
    elif "rolling" in needs or (needs and (context.has_mixed_releases or not has_full_reload(context.release))):
        risk = _restart_risk(context, node)
        price = f"`corotui plan` shows what it takes; {_restart_consequence(context, node)}"
    else:
        risk, price = Risk.NONE, "all nodes read it while they run, and no node leaves the ring"
    return Remedy("roll out the directory's corosync.conf", risk=risk, consequence=price, action=RollOut())


def measure_loss() -> Remedy:
    """What the operator can do if only some packets arrive."""
    return Remedy(
        title="find where packets get lost",
        privileged=False,
        manual="`corotui network --prove` measures each direction and size. Then look at cables, switch ports, bonds "
        "and the load of the machines on that way.",
    )


def allow_udp(context: DiagnosisContext, port: int) -> Remedy:
    """What the operator can do if no packet to a port arrives, and no node itself drops them."""
    clouds = (node.facts.cloud for node in context.nodes if node.facts.cloud is not None)
    groups = {name for cloud in clouds for name in cloud.security_groups}
    named = f" ({', '.join(sorted(groups))})" if groups else ""
    return Remedy(
        title=f"allow UDP {port} between the nodes",
        privileged=False,
        manual=f"Allow UDP {port} in both directions between all nodes: in the security group of the cloud{named} with "
        "the group itself as the source, in its network ACL, and on switches and routers between them. "
        "`corotui network --prove` tells which direction is closed.",
    )
