"""Adds what was seen at the ends of a failing path to a finding that only describes that path."""

from dataclasses import replace

from corotui.cluster.finding import PACKET_LOSS, Evidence, Finding, Severity
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.doctor.checks.shared.local_suspects import local_suspects
from corotui.diagnosis.doctor.checks.shared.traffic import broken_links, link_numbers
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.monitor.links import LINK_DOWN

_PATH_SYMPTOMS = (LINK_DOWN, PACKET_LOSS, "path-mtu-small", "link-flaps", "latency-high", "retransmits")
_MAX_SUSPECTS = 2  # leaves room for a measurement in the brief form of a finding


def with_local_suspect(context: DiagnosisContext, finding: Finding) -> Finding:
    """Add the settings that apply to a failing path as evidence. Nothing shows that they are its cause."""
    if finding.code not in _PATH_SYMPTOMS or finding.severity is Severity.INFO:
        return finding  # a note is about the past, and the settings are those of the present
    names = {item.node for item in finding.evidence} | {finding.node}
    nodes = sorted((node for node in context.nodes if node.name in names), key=lambda node: node.name != finding.node)
    # A setting on a node at only one end of several failing paths does not explain the other paths.
    candidates = nodes[:1] if finding.node and len(nodes) > 2 else nodes
    suspects = [
        suspect
        for node in candidates
        if node.facts.root and not node.hung
        for suspect in local_suspects(context, node, finding.links or link_numbers(context))
    ]
    return replace(finding, evidence=(*suspects[:_MAX_SUSPECTS], *finding.evidence))


def with_arp_failure(context: DiagnosisContext, finding: Finding) -> Finding:
    """Add to a finding about a dead path that ARP fails too, which rules out filters for ports and protocols."""
    node = context.node(finding.node or "")
    if finding.code not in (LINK_DOWN, "silent-drop") or node is None:
        return finding
    links = finding.links or link_numbers(context)
    peers = [str(ip) for link, _, ip in broken_links(context, node) if link in links]
    if local_suspects(context, node, links):
        return finding
    if not peers or not {*peers} <= {*node.network.unanswered_neighbors}:
        return finding
    return replace(
        finding,
        what=f"{finding.what} ARP requests from {node.name} also get no answer.",
        why=f"{finding.why} A filter for ports does not stop ARP, so check the switch port and the VLAN.".strip(),
        evidence=(
            Evidence(f"no MAC address for {format_list(peers, most=4)}", node.name, "ip neigh"),
            *finding.evidence,
        ),
    )
