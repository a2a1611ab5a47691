"""Checks for nodes of Proxmox VE that are not ordinary members: removed, standalone, joining or diverged."""

from collections.abc import Iterator

from corotui.cluster.basis import REPORTED, SEEN, inferred
from corotui.cluster.commands import command
from corotui.cluster.finding import NODE_UNREACHABLE, Evidence, Finding, Remedy, Severity
from corotui.cluster.finding_codes import part_of
from corotui.cluster.limits import joined
from corotui.cluster.subject import Part, Subject
from corotui.diagnosis.doctor.checks.shared.standing import NodeStanding, pending_merge, proxmox_name, standing_of
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, find_own_node_id, summarise_conf_of
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.monitor.proxmox import pmxcfs
from corotui.stack.facts.pmxcfs import PmxcfsState

REMOVED = "proxmox-node-removed"
JOIN_UNFINISHED = "proxmox-join-unfinished"
_MEMBERS = "/etc/pve/.members"
_FINISH_JOIN = ("cd / && pvecm updatecerts", "systemctl reload-or-restart pvedaemon pveproxy")
"""What is left of `finish_join` once the node has quorum (pve-cluster 9.1, Setup.pm)."""


def non_members(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`proxmox-node-removed`, `pmxcfs-standalone`: the node must get neither the cluster's files nor a start."""
    standing = standing_of(context, node) if context.is_proxmox else NodeStanding.MEMBER
    if standing is NodeStanding.REMOVED:
        yield _removed(context, node)
    elif standing is NodeStanding.STANDALONE:
        yield _standalone(context, node)


def _removal(node: NodeEvidence) -> str:
    return command("corotui", "member", "remove", node.name, "--dead")


def _removed(context: DiagnosisContext, node: NodeEvidence) -> Finding:
    manual = "Keep it powered off until it is reinstalled."
    title = f"remove {node.name} from the cluster directory"
    if node.reachable:
        manual = 'Follow "Making a node standalone" in `corotui man proxmox`, which keeps its guests.'
    if node.reachable and find_own_node_id(node, summarise_conf_of(context.conf or b"", node)) is None:
        title = f"make {node.name} standalone, or reinstall it"
    else:
        manual = f"Run `{_removal(node)}`. {manual}"
    return Finding(
        Severity.ERROR,
        REMOVED,
        f"The Proxmox VE cluster does not list {node.name} as one of its nodes.",
        why="Do not start corosync there. A removed node still has the cluster's key and an old copy of /etc/pve.",
        evidence=(Evidence(f"{node.name} is not listed", joined(context.ring.members), _MEMBERS),),
        remedies=(Remedy(title, privileged=False, manual=manual),),
        basis=REPORTED,
    )


def _standalone(context: DiagnosisContext, node: NodeEvidence) -> Finding:
    manual = f"Run `{_removal(node)}`, which changes nothing on {node.name}."
    if node.processes:
        manual = f"Run `systemctl stop corosync` on {node.name}, because it must not vote. {manual}"
    add = command("corotui", "member", "add", f"{node.name}={context.cluster.node(node.name).host}")
    manual += f" To make it a member again, then run `{add}`."
    return Finding(
        Severity.ERROR,
        pmxcfs.STANDALONE,
        f"{node.name} is a standalone Proxmox VE node, but is still listed in the cluster.",
        why="It has an /etc/pve of its own, as after a reinstallation. A copy of the authkey does not join it.",
        evidence=(Evidence("/etc/pve has no corosync.conf", node.name, _MEMBERS),),
        remedies=(Remedy(f"remove the old entry of {node.name}", privileged=False, manual=manual),),
        about=(Subject(Part.NODE, node.name),),
        basis=SEEN,
    )


def unfinished_join(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`proxmox-join-unfinished`: the node's files in /etc/pve are missing or old. Whatever keeps it out comes first."""
    if not context.is_proxmox or standing_of(context, node) is not NodeStanding.JOINING:
        return
    evidence = Evidence(f"/etc/pve/nodes/{proxmox_name(node)} has no pve-ssl.pem", joined(context.ring.members), "ls")
    if node.view.login_failed:
        # This replaces the general finding and its advice to install a key. The code determines the exit status.
        manual = (
            f"On the console of {node.name}, check that no firewall drops UDP 5405 to 5412, and that "
            "`systemctl status corosync pve-cluster` shows both as active. Root's keys return with its quorum."
        )
        yield Finding(
            Severity.ERROR,
            NODE_UNREACHABLE,
            f"{node.name} has begun to join the cluster, but has not received /etc/pve, which has root's SSH keys.",
            evidence=(evidence, Evidence(node.error, node.name, "ssh")),
            remedies=(Remedy(f"let {node.name} reach the cluster", node.name, privileged=False, manual=manual),),
            breaks=(Subject(part_of(pmxcfs.LOGIN_FAILED), node.name),),
            basis=inferred(
                f"Run `ls -L /root/.ssh/authorized_keys` on the console of {node.name}. A missing file confirms it."
            ),
        )
    elif node.view.pmxcfs is not None and node.view.pmxcfs.state is PmxcfsState.OK:
        what = f"/etc/pve has no certificate for {node.name}, as after a join that did not finish."
        why = "Without its certificate, the web interface and migrations do not work for this node."
        if node.facts.pmxcfs is not None and node.facts.pmxcfs.has_outdated_host_key:
            what = f"/etc/pve has an old SSH host key for {node.name}, as after a join that did not finish."
            why = "Migrations and consoles verify the node with that key, so they will probably fail."
            evidence = Evidence("this is not the node's RSA key", node.name, "/etc/pve/local/ssh_known_hosts")
        remedy = Remedy(f"update the certificate and the keys of {node.name}", node.name, _FINISH_JOIN)
        yield Finding(
            Severity.ERROR, JOIN_UNFINISHED, what, why=why, evidence=(evidence,), remedies=(remedy,), basis=SEEN
        )


def diverged(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`pmxcfs-diverged`: a node has had quorum on its own. While it still has, that is a split brain.

    `pmxcfs-unreadable`: that cannot be ruled out.
    """
    if not context.is_proxmox:
        return
    merge = pending_merge(context)
    if sum(side.is_quorate for side in merge.sides) > 1:
        return
    if what := merge.losses.get(node.name):
        yield Finding(Severity.ERROR, pmxcfs.DIVERGED, what, remedies=(pmxcfs.CHOOSE_DATABASE,), basis=SEEN)
    elif node.name in merge.unread:
        why = "The /etc/pve with more writes replaces the other one. corotui reads that count with sqlite3."
        yield Finding(Severity.WARNING, pmxcfs.UNREADABLE, merge.gap, why=why, basis=SEEN)
