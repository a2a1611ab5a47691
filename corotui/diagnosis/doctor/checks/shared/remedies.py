"""Remedies that several checks share, with their impact on the cluster."""

from collections.abc import Iterable, Sequence

from corotui.cluster.commands import ServiceManager
from corotui.cluster.finding import CopyAuthkey, CopyConf, Finding, Remedy, Risk, RollOut, Severity
from corotui.cluster.phrasing import format_list
from corotui.conf.semantic_diff import SettingChange
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, find_own_node_id, is_older, summarise_conf_of
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.monitor.commands import HAS_REJOINED, RELOAD
from corotui.monitor.quorum import forecast_stop
from corotui.monitor.running_conf import has_full_reload

WAIT_FOR_QUORUM = (
    "i=0; until timeout 5 corosync-quorumtool -s 2>/dev/null | grep -q '^Quorate:  *Yes'; "
    "do i=$((i+1)); [ $i -lt 40 ] || { echo 'the node has no quorum after 40 s'; exit 1; }; sleep 1; done"
)
"""A command that waits up to 40 s for the node to join a quorate partition, and exits with 0 if it does."""
WAIT_FOR_PACEMAKER = (
    f"i=0; until {HAS_REJOINED}; do i=$((i+1)); "
    "[ $i -lt 60 ] || { echo 'the node has not joined Pacemaker after 60 s'; exit 1; }; sleep 1; done"
)
"""A command that waits up to 60 s for the node to rejoin Pacemaker, and exits with 0 if it does."""
CORRECT_SHARED_CONF = Remedy(
    "correct corosync.conf on all nodes, with a higher config_version",
    manual='pmxcfs would restore the error from /etc/pve. Follow "A syntax error" in `corotui man proxmox`.',
)
_RELOAD_IMPACT = "All nodes will reload their configuration. No node will leave the cluster"
_UNMASK = "systemctl unmask corosync; systemctl --runtime unmask corosync"


def reload_remedy(title: str, node: str) -> Remedy:
    """Return a remedy that reloads the configuration on all members by running a command on `node`."""
    return Remedy(title, node, (RELOAD,), consequence=_RELOAD_IMPACT, verify=WAIT_FOR_QUORUM, reloads=True)


def start(
    context: DiagnosisContext,
    node: NodeEvidence,
    title: str = "",
    *,
    first: tuple[str, ...] = (),
    action: CopyAuthkey | CopyConf | None = None,
) -> Remedy:
    """Return a remedy that starts corosync on a node, or restarts it if it is running.

    The commands in `first` and the file copy in `action` run before the start, which is a rollout like that of
    `corotui start`. A Proxmox VE node is never started with an older corosync.conf than the cluster's.
    """
    title = title or f"start corosync on {node.name}"
    member = _newer_member(context, node)
    if member is not None and isinstance(action, CopyAuthkey):
        impact = f"corosync will not be started, because {node.name} also needs the corosync.conf from {member}"
        return Remedy(title, node.name, consequence=impact, action=action)
    if member is not None and action is None:
        title = f"{title}, using the corosync.conf from {member}"
        action = CopyConf(member)
    if node.unit.load == "masked":
        first = (*first, _UNMASK)
    manager = node.facts.service_manager or ServiceManager.SYSTEMD
    shown = [manager.command("restart" if node.processes else "start")]
    if _starts_pacemaker(node):
        shown.append(manager.command("start", "pacemaker"))
    return Remedy(
        title,
        node.name,
        first,
        risk=_restart_risk(context, node),
        consequence=_restart_consequence(context, node),
        verify=f"{WAIT_FOR_QUORUM}; {WAIT_FOR_PACEMAKER}" if _starts_pacemaker(node) else WAIT_FOR_QUORUM,
        action=action,
        starts_corosync=True,
        kills_corosync=bool(node.processes) and node.view.hung,
        decides=node.unit.load == "masked",  # a mask is how an operator keeps a node out of the cluster
        manual_commands=tuple(shown),
    )


def enable_pacemaker(context: DiagnosisContext, name: str) -> tuple[str, ...]:
    """Return the command that enables Pacemaker at boot if most other nodes have it enabled, or else no command."""
    node = context.node(name)
    if node is None or node.facts.pacemaker_enabled not in ("disabled", ""):
        return ()
    others = [other.facts.pacemaker_enabled for other in context.nodes if other is not node]
    is_usual = others.count("enabled") > others.count("disabled")
    has_systemd = node.facts.service_manager is ServiceManager.SYSTEMD
    return ("systemctl enable pacemaker",) if is_usual and has_systemd else ()


def _stops_pacemaker(node: NodeEvidence) -> bool:
    """True if restarting corosync on the node also stops Pacemaker."""
    return node.facts.pacemaker_running and bool(node.processes)


def _starts_pacemaker(node: NodeEvidence) -> bool:
    """True if Pacemaker must be started on the node after corosync."""
    return node.facts.pacemaker_follows or _stops_pacemaker(node)


def _restart_risk(context: DiagnosisContext, node: NodeEvidence) -> Risk:
    if context.is_outside_ring(node.name):
        return Risk.NODE if _stops_pacemaker(node) else Risk.NONE
    return Risk.NODE if forecast_stop(context.ring, [node.name]).keeps_quorum else Risk.RING


def _restart_consequence(context: DiagnosisContext, node: NodeEvidence) -> str:
    """Describe what restarting corosync on the node does to quorum. Only the plan predicts fencing and resources."""
    members = context.ring.members
    if node.name in members and not node.is_running:  # the others have not noticed its stop yet
        impact = f"corosync is stopped on {node.name}, so its start interrupts no member"
    elif node.name in members:
        forecast = forecast_stop(context.ring, [node.name])
        impact = f"{node.name} will leave the cluster for a few seconds; {forecast.sentence}"
    elif members:
        impact = f"{node.name} is not a member, so the cluster ({len(members)} of {len(context.nodes)} nodes) "
        impact += "will keep quorum"
    else:
        impact = "There is no quorate partition that could lose quorum"
    if _stops_pacemaker(node):
        return f"{impact}. Pacemaker will also restart on {node.name}"
    if _starts_pacemaker(node):
        return f"{impact}. Pacemaker will also be started on {node.name}"
    return impact


def with_related_fixes(chosen: Sequence[Finding], findings: Sequence[Finding]) -> tuple[Finding, ...]:
    """Return the chosen findings, plus other fixable errors that keep the same nodes out of the cluster.

    Fixes that start or reload corosync come last, because the other errors would keep the node from joining.
    """
    nodes = {finding.node for finding in chosen if finding.node and finding.severity is Severity.ERROR}
    others = [
        finding
        for finding in findings
        if finding.node in nodes and finding.severity is Severity.ERROR and finding.certain and finding not in chosen
    ]
    needed = [finding for finding in others if any(map(_may_be_added, finding.chosen_remedies))]
    ordered = sorted((*chosen, *needed), key=lambda finding: any(map(_waits_for_quorum, finding.chosen_remedies)))
    return tuple(ordered)


def _may_be_added(remedy: Remedy) -> bool:
    """The operator must name a decision, and a fix that changes all nodes or can lose data."""
    return not remedy.is_decision and not remedy.rolls_out and not remedy.rebuilds


def _waits_for_quorum(remedy: Remedy) -> bool:
    return remedy.starts_corosync or remedy.reloads


def copy_conf(context: DiagnosisContext, node: NodeEvidence) -> tuple[CopyConf, str] | None:
    """Return the action that copies the correct corosync.conf to a node, with a description of the file.

    Returns None if no file can be copied. A file that does not list the node cannot be used, because corosync would not
    start with it. Under Proxmox VE only a node outside the cluster gets a copy, because pmxcfs writes the file on
    members.
    """
    if is_removed(context, node):
        return None
    if context.is_proxmox:
        best = _newer_member(context, node)
    elif context.has_directory_reference:
        return CopyConf(None), "the cluster directory's corosync.conf"
    else:
        others = sorted((name for name in context.reference_nodes if name != node.name), key=context.is_outside_ring)
        best = next(iter(others), None)
    return None if best is None else (CopyConf(best), f"the corosync.conf from {best}")


def is_removed(context: DiagnosisContext, node: NodeEvidence) -> bool:
    """True if the reference configuration has a nodelist that does not include the node."""
    return bool(context.reference_summary.node_names) and find_own_node_id(node, context.reference_summary) is None


def is_being_added(context: DiagnosisContext, node: NodeEvidence) -> bool:
    """True if only the directory's newer file lists the node, as between the two rollouts of a change of addresses."""
    if context.conf is None or not is_removed(context, node):
        return False
    is_listed = find_own_node_id(node, summarise_conf_of(context.conf, node)) is not None
    return is_listed and is_older(context.reference_conf or b"", context.conf, context.release)


def _newer_member(context: DiagnosisContext, node: NodeEvidence) -> str | None:
    """Return the member whose corosync.conf a Proxmox VE node needs before it starts, or None if it needs no copy.

    With an older file, corosync exits while joining and /etc/pve can hang on all nodes (corosync pull request 828).
    pmxcfs does not replace a file that is newer than its own.
    """
    if not context.is_proxmox or not context.is_outside_ring(node.name):
        return None
    files = {other.name: other.conf for other in context.nodes if other.name in context.ring.members and other.conf}
    return next((name for name, conf in files.items() if is_older(node.conf or b"", conf, context.release)), None)


def conf_remedies(context: DiagnosisContext, node: NodeEvidence) -> tuple[Remedy, ...]:
    """Return the least disruptive remedies that give a node the reference configuration.

    A node outside the cluster can safely get a copy and a restart. A member needs a rollout, which determines whether
    the change requires a reload or a restart.
    """
    copy = copy_conf(context, node)
    if copy is None:
        return ()
    action, source = copy
    title = f"copy {source} to {node.name}"
    if context.is_outside_ring(node.name):
        if not node.has_no_authkey or not context.needs_authkey(node.name):
            return (start(context, node, title, action=action),)
        impact = f"corosync will not be started, because {node.name} also needs an authkey"
        return (Remedy(title, node.name, consequence=impact, action=action),)
    # Compare with the running daemon, because the cluster may not have loaded the reference configuration yet.
    unread = context.unloaded_changes(node, context.reference_conf or b"")
    return (roll_out(context, node, context.differences.get(node.name, ()) if unread is None else unread),)


def roll_out(context: DiagnosisContext, node: NodeEvidence, changes: Iterable[SettingChange]) -> Remedy:
    """Return a remedy that rolls out the cluster directory's corosync.conf, or manual steps if that file is wrong.

    The remedy describes the impact of `changes`.
    """
    if not context.has_directory_reference:
        holders = [name for name in context.reference_nodes if name != node.name]
        pulls = " or ".join(f"`corotui pull --from {name}`" for name in (node.name, *holders[:2]))
        manual = (
            f"Import the correct file into the cluster directory with {pulls}. Then run `corotui apply` to copy it "
            "to all nodes. The change may require stopping all nodes at the same time."
        )
        return Remedy("choose one corosync.conf for all nodes", manual=manual)
    needs = {change.apply_method for change in changes} - {"none"}
    if "stop" in needs:
        risk = Risk.RING
        impact = "All nodes may be stopped for a few seconds. Run `corotui plan` for details"
    elif "rolling" in needs or (needs and (context.has_mixed_releases or not has_full_reload(context.release))):
        risk = _restart_risk(context, node)
        impact = f"{_restart_consequence(context, node)}. Run `corotui plan` for details"
    else:
        risk = Risk.NONE
        impact = _RELOAD_IMPACT
    return Remedy("roll out the cluster directory's corosync.conf", risk=risk, consequence=impact, action=RollOut())


def measure_loss() -> Remedy:
    """Return instructions for locating partial packet loss."""
    return Remedy(
        title="locate the packet loss",
        privileged=False,
        manual="Run `corotui network --prove` to test each direction and packet size. Then check the firewalls, "
        "cables, switch ports, bonds and machine load on the affected path.",
    )


def allow_udp(context: DiagnosisContext, ports: Sequence[int]) -> Remedy:
    """Return instructions for UDP ports that are blocked in the network between the nodes."""
    port = format_list([str(number) for number in ports])
    clouds = (node.facts.cloud for node in context.nodes if node.facts.cloud is not None)
    groups = {name for cloud in clouds for name in cloud.security_groups}
    named = f" ({', '.join(sorted(groups))})" if groups else ""
    return Remedy(
        title=f"allow UDP {port} between the nodes",
        privileged=False,
        manual=f"Allow UDP {port} in both directions. Check the cloud security group{named}, which must list itself "
        "as a source, the network ACL, switches and routers.",
    )
