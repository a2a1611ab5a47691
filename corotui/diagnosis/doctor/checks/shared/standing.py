"""Decides what a node is to the cluster. Fixes for members apply only to members. Pure."""

from enum import Enum, auto

from corotui.diagnosis.doctor.checks.shared.remedies import is_removed
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.stack.facts.pmxcfs import Pmxcfs, PmxcfsState
from corotui.stack.facts.pmxcfs_merge import Merge, MergingNode, predict_merge


class NodeStanding(Enum):
    MEMBER = auto()
    """It belongs to the cluster, whether or not it works. That includes a node about which nothing is known."""
    STANDALONE = auto()
    """It runs Proxmox VE with an /etc/pve of its own, because it was reinstalled or separated."""
    JOINING = auto()
    """`pvecm add` has listed it, but has not finished."""
    REMOVED = auto()
    """The other nodes no longer list it."""


def standing_of(context: DiagnosisContext, node: NodeEvidence) -> NodeStanding:
    """Return what a node is."""
    if not context.is_proxmox:
        return NodeStanding.REMOVED if is_removed(context, node) else NodeStanding.MEMBER
    own = node.view.pmxcfs
    has_cluster = any(other.view.pmxcfs and other.view.pmxcfs.conf_sha256 for other in context.nodes)
    if own is not None and own.state is PmxcfsState.STANDALONE and has_cluster:
        return NodeStanding.STANDALONE
    if _is_unknown_to_pmxcfs(context, node):
        return NodeStanding.REMOVED
    if node.facts.pmxcfs is not None and node.facts.pmxcfs.has_outdated_host_key:
        return NodeStanding.JOINING
    name = proxmox_name(node)
    for state in member_states(context):
        if state.certified is not None and name in (*state.online, *state.offline) and name not in state.certified:
            return NodeStanding.JOINING
    return NodeStanding.MEMBER


def proxmox_name(node: NodeEvidence) -> str:
    return node.facts.hostname.partition(".")[0] or node.name


def member_states(context: DiagnosisContext) -> list[Pmxcfs]:
    """Return /etc/pve with its contents, from each member of the quorate partition."""
    members = [node.facts.pmxcfs for node in context.nodes if node.name in context.ring.members]
    return [state for state in members if state is not None and state.state is PmxcfsState.OK]


def pending_merge(context: DiagnosisContext) -> Merge:
    """Return the merge of /etc/pve that follows if all reachable nodes that belong to the cluster meet."""
    nodes = []
    for node in context.nodes:
        pmxcfs = node.facts.pmxcfs or node.view.pmxcfs
        if node.reachable and pmxcfs is not None and standing_of(context, node) is not NodeStanding.REMOVED:
            nodes.append(MergingNode(node.name, pmxcfs))
    return predict_merge(nodes)


def _is_unknown_to_pmxcfs(context: DiagnosisContext, node: NodeEvidence) -> bool:
    """True if the quorate members' pmxcfs does not list the node, as after `pvecm delnode`."""
    views = [other.view.pmxcfs for other in context.nodes if other.name in context.ring.members]
    current = [view for view in views if view is not None and view.online]
    if node.name in context.ring.members or not current:
        return False
    known_as = {node.name, node.name.partition(".")[0], proxmox_name(node)}
    # cluster.toml may name the node differently, so its absence counts only if every listed node is accounted for.
    listed = {name for view in current for name in (*view.online, *view.offline)}
    others = {proxmox_name(other) for other in context.nodes if other is not node}
    return listed.isdisjoint(known_as) and listed <= others
