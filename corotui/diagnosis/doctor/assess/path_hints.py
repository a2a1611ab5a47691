"""Adds the most specific known reason to the headline of a finding that only describes a failing path."""

from __future__ import annotations

from dataclasses import replace

from corotui.cluster.finding import PACKET_LOSS, Evidence, Finding, Remedy
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.doctor.checks.shared.local_suspects import local_suspects
from corotui.diagnosis.doctor.checks.shared.traffic import broken_links, link_numbers
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.monitor.links import LINK_DOWN

_PATH_SYMPTOMS = (LINK_DOWN, PACKET_LOSS, "path-mtu-small", "link-flaps", "latency-high", "retransmits")


def with_local_suspect(context: DiagnosisContext, finding: Finding) -> Finding:
    """Add to the headline of a finding about a failing path what might cause it on the nodes at its ends."""
    if finding.code not in _PATH_SYMPTOMS:
        return finding
    names = {item.node for item in finding.evidence} | {finding.node}
    nodes = sorted((node for node in context.nodes if node.name in names), key=lambda node: node.name != finding.node)
    # A setting on a node at only one end of several failing paths does not explain the other paths.
    candidates = nodes[:1] if finding.node and len(nodes) > 2 else nodes
    suspects = [
        suspect
        for node in candidates
        if node.facts.root and not node.hung
        for suspect in local_suspects(context, node, _failing_links(context, node, finding))
    ]
    if not suspects:
        return finding
    manual = f"Start with `{suspects[0].source}` on {suspects[0].node}."
    return replace(
        finding,
        what=f"{finding.what} The cause may be on {suspects[0].node}: {suspects[0].text}.",
        evidence=(*suspects[:3], *finding.evidence),
        remedies=(Remedy(f"check that setting on {suspects[0].node}", manual=manual), *finding.remedies),
    )


def with_arp_failure(context: DiagnosisContext, finding: Finding) -> Finding:
    """Add to a finding about a dead path that ARP fails too, which rules out filters for ports and protocols."""
    node = context.node(finding.node or "")
    if finding.code not in (LINK_DOWN, "silent-drop") or node is None:
        return finding
    peers = [str(ip) for _, _, ip in broken_links(context, node)]
    if local_suspects(context, node, link_numbers(context)):
        return finding
    if not peers or not {*peers} <= {*node.network.unanswered_neighbors}:
        return finding
    return replace(
        finding,
        what=f"{finding.what} ARP requests from {node.name} also fail, so check its switch port and VLAN.",
        evidence=(
            Evidence(f"no MAC address for {format_list(peers, most=4)}", node.name, "ip neigh"),
            *finding.evidence,
        ),
    )


def _failing_links(context: DiagnosisContext, node: NodeEvidence, finding: Finding) -> list[int]:
    if finding.code == LINK_DOWN:
        return [link for link, _, _ in broken_links(context, node)]
    return link_numbers(context)
