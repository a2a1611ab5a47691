"""Checks for Proxmox VE: pmxcfs, nodes that were removed with pvecm, and files that Proxmox VE cannot use."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from corotui.cluster.finding import NODE_UNREACHABLE, Evidence, Finding, Remedy, RollOut, Severity
from corotui.cluster.limits import joined
from corotui.conf.document import parse, ring_addresses
from corotui.doctor.context import DiagnosisContext, is_older
from corotui.doctor.evidence import NodeEvidence
from corotui.facts.pmxcfs import PmxcfsState
from corotui.prerequisites.bonds import bond_findings
from corotui.prerequisites.corosync import conf_diagnostics
from corotui.ring import pmxcfs

REMOVED = "proxmox-node-removed"
"""Finding code for a node in cluster.toml that is no longer in the nodelist of Proxmox VE."""
_RESTART = "systemctl reset-failed pve-cluster; systemctl restart pve-cluster"
_WAIT_FOR_MOUNT = (
    "i=0; until timeout -s KILL 3 cat /etc/pve/.members >/dev/null 2>&1; "
    "do i=$((i+1)); [ $i -lt 10 ] || exit 1; sleep 1; done"
)
_DAEMON_CODES = (pmxcfs.STOPPED, pmxcfs.FROZEN, pmxcfs.OUT_OF_SYNC)
_CONSEQUENCES = (pmxcfs.READ_ONLY, pmxcfs.SYNCING)


def _is_removed(context: DiagnosisContext, name: str) -> bool:
    """True if the quorate members' pmxcfs does not list the node, as after `pvecm delnode`."""
    views = [node.view.pmxcfs for node in context.nodes if node.name in context.ring.members]
    current = [view for view in views if view is not None and view.online]
    if name in context.ring.members or not current:
        return False
    node = context.node(name)
    known_as = {name, name.partition(".")[0], node.facts.hostname.partition(".")[0] if node else name}
    # cluster.toml may name the node differently, so its absence counts only if every listed node is accounted for.
    listed = {listed_name for view in current for listed_name in (*view.online, *view.offline)}
    others = {other.facts.hostname.partition(".")[0] or other.name for other in context.nodes if other is not node}
    return listed.isdisjoint(known_as) and listed <= others


def removed_nodes(context: DiagnosisContext) -> Iterator[Finding]:
    """`proxmox-node-removed`: Proxmox VE no longer lists a node. The node must not be started with its old files."""
    for node in context.nodes:
        is_standalone = node.view.pmxcfs is not None and node.view.pmxcfs.state is PmxcfsState.STANDALONE
        if is_standalone or not _is_removed(context, node.name):
            continue
        manual = (
            f"Run `corotui member remove {node.name} --dead` to remove it from the cluster directory. Keep the node "
            "powered off until it is reinstalled. It can then join again with `pvecm add`."
        )
        yield Finding(
            Severity.ERROR,
            REMOVED,
            f"{node.name} is no longer part of the Proxmox VE cluster, but cluster.toml still lists it.",
            node=node.name,
            why="Do not start corosync on this node. It still has the cluster's key and an old copy of /etc/pve.",
            evidence=(Evidence(f"{node.name} is not listed", joined(context.ring.members), "/etc/pve/.members"),),
            remedies=(Remedy(f"remove {node.name} from the cluster directory", privileged=False, manual=manual),),
        )


def daemon_faults(context: DiagnosisContext) -> Iterator[Finding]:
    """`pmxcfs-stopped`, `pmxcfs-frozen`, `pmxcfs-out-of-sync`: pmxcfs on a node must be started or restarted."""
    for finding in context.ring.findings:
        node = context.node(finding.node) if finding.code in _DAEMON_CODES and finding.node else None
        if node is None:
            continue
        verb = "start" if finding.code == pmxcfs.STOPPED else "restart"
        yield replace(finding, remedies=(_restart(context, node, verb),))
        if node.view.login_failed:
            # This replaces the general finding and its advice to install a key. The code determines the exit status.
            what = f"The login on {node.name} failed, probably because root's SSH keys are missing with /etc/pve."
            evidence = (Evidence(node.error, node.name, "ssh"),)
            yield Finding(Severity.ERROR, NODE_UNREACHABLE, what, node=node.name, evidence=evidence)


def _restart(context: DiagnosisContext, node: NodeEvidence, verb: str) -> Remedy:
    title = f"{verb} pmxcfs on {node.name}"
    if not node.reachable:
        manual = f"Log in as root on the console of {node.name}, and run `systemctl {verb} pve-cluster`."
        return Remedy(title, node.name, privileged=False, manual=manual)
    members = [other for other in context.nodes if other.name in context.ring.members and other.conf]
    is_outdated = any(is_older(node.conf or b"", other.conf or b"", context.release) for other in members)
    if is_outdated and not node.view.running:
        # pve-cluster.service also starts corosync, which exits if its config_version is lower than the cluster's.
        manual = (
            f"Copy /etc/corosync/corosync.conf from {members[0].name} to {node.name} first, because the file on "
            f"{node.name} is outdated. Then run `systemctl {verb} pve-cluster` there."
        )
        return Remedy(title, node.name, manual=manual)
    impact = f"/etc/pve will be unavailable on {node.name} for a few seconds. Running guests are not affected"
    if not node.view.running:
        impact += f". corosync will also be started on {node.name}"
    return Remedy(title, node.name, (_RESTART,), consequence=impact, verify=_WAIT_FOR_MOUNT)


def other_faults(context: DiagnosisContext) -> Iterator[Finding]:
    """Yield the remaining pmxcfs findings of `corotui status`, except for mere consequences of a corosync fault."""
    for finding in context.ring.findings:
        if finding.code == pmxcfs.CONF_DIFFERS:
            yield replace(finding, remedies=_publish(context))
        elif finding.code in pmxcfs.CODES and finding.code not in (*_DAEMON_CODES, *_CONSEQUENCES):
            yield finding


def _publish(context: DiagnosisContext) -> tuple[Remedy, ...]:
    """Return the remedy that makes both copies of corosync.conf agree. It is automatic only if nothing else changes."""
    title = "write the same corosync.conf to /etc/pve and to all nodes"
    if context.conf is not None and all(node.conf == context.conf for node in context.nodes):
        impact = "The file that the nodes already use will be written to /etc/pve"
        return (Remedy(title, consequence=impact, action=RollOut()),)
    manual = (
        "To keep the local file of a node, run `corotui pull --from NODE` first. Then run `corotui apply`, which "
        "shows the changes before it makes them."
    )
    return (Remedy(title, privileged=False, manual=manual),)


def unsafe_settings(context: DiagnosisContext) -> Iterator[Finding]:
    """`conf-proxmox-…`, `bond-…`: the running configuration breaks pvecm, or can make HA reset healthy nodes."""
    if not context.is_proxmox or context.reference_conf is None:
        return
    facts = {node.name: node.facts for node in context.nodes if node.facts.interfaces}
    document = parse(context.reference_conf)
    manual = "Correct corosync.conf in the cluster directory (see `corotui conf check`), then run `corotui apply`."
    for finding in conf_diagnostics(document, context.release, facts):
        if finding.code.startswith("conf-proxmox-"):
            remedy = Remedy("correct corosync.conf", privileged=False, manual=manual)
            yield replace(finding, severity=Severity.WARNING, remedies=(remedy,))
    yield from bond_findings(facts, ring_addresses(document))
