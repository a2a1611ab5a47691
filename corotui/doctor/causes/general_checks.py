"""Causes that `corotui check` finds, too: errors where a node suffers from them, else what may harm later."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from corotui import prerequisites
from corotui.cluster.finding import BEYOND_LIMITS, NAMES_ALIKE, TOOL_HUNG, Finding, Remedy, Severity
from corotui.cluster.limits import beyond_limits, hung_tools
from corotui.cluster.phrasing import format_list
from corotui.conf.constants import BASE_PORT
from corotui.conf.document import parse, ring_addresses
from corotui.conf.effects import effective_ip_version
from corotui.conf.host import parse_address
from corotui.conf.summary import ring_ports
from corotui.doctor.causes.network import interfaces_of_links
from corotui.doctor.context import DiagnosisContext, concerned, link_port
from corotui.doctor.evidence import NodeEvidence
from corotui.doctor.remedies import start
from corotui.doctor.traffic import has_lost, other_nodes
from corotui.facts.model import NodeFacts
from corotui.network.findings import findings as network_findings
from corotui.prerequisites.corosync import conf_diagnostics
from corotui.ring.membership import SPLIT_BRAIN

# Judged here with more evidence, or no fault.
_LEFT_OUT = frozenset(
    {
        "host-firewall",
        "log-directory-missing",
        "corosync-missing",
        "corosync-runs-twice",
        "pacemaker-running",
        NAMES_ALIKE,
        TOOL_HUNG,
        BEYOND_LIMITS,
    }
)
_PORT = "port-in-use"
_BROKEN = "corosync-broken"
_INTERFACES = ("interface-down", "no-carrier")
_LOOPBACK = "name-on-loopback"
_NAMES = ("name-wrong", _LOOPBACK)
"""Codes of findings about names: corosync asks for an address only when it starts."""
_ON_LINKS = frozenset({"address-twice", _PORT, *_INTERFACES, *_NAMES})
"""Codes of findings that can take links down."""
_VOTES = frozenset({"conf-expected-votes", "conf-two-node-nodes", "conf-two-node-tie-breaker"})
_HANGS_BY = "mtu-differs"  # corosync hangs at its search for the path's MTU (3.1.7 with knet 1.25)
_WITHOUT_LINK = "corosync runs there without this link. Another one carries the ring; there is no redundancy left."
_CORRECT = Remedy(
    "correct corosync.conf",
    manual="Take the line out of corosync.conf in the cluster directory, then run `corotui apply`.",
)
_LATER = "It harms nothing now; it may at the next start, or when something else fails."


def check(context: DiagnosisContext) -> Iterator[Finding]:
    """The findings of `corotui check` for which the doctor has no check of its own.

    A finding is an error only while a node that it names is outside the ring or does not answer.
    """
    # A node without interfaces gave no full answer: its network may be fine.
    facts = {node.name: _without_own_ports(context, node) for node in context.nodes if node.facts.interfaces}
    if not facts:
        return
    # The doctor also has the addresses of the file resolved; what they mean is no matter of names.
    named = {
        name: replace(each, resolves={text: ips for text, ips in each.resolves.items() if parse_address(text) is None})
        for name, each in facts.items()
    }
    conf = parse(context.reference_conf or b"")
    ip_version = effective_ip_version(conf.cmap(context.release), context.release)
    is_complete = len(facts) == len(context.nodes)
    ports = ring_ports(context.reference_summary) or (BASE_PORT,)
    for finding in (
        *prerequisites.findings(facts, context.cluster.install, ports),
        *network_findings(named, ring_addresses(conf), is_complete=is_complete, ip_version=ip_version),
    ):
        node = context.node(finding.node) if finding.node else None
        if finding.severity.rank > Severity.WARNING.rank or finding.code in _LEFT_OUT:
            continue
        if finding.code in _INTERFACES:
            # Only those of the ring matter, and these as much as an address that is gone.
            if node is None or finding.place not in {name for name, _ in interfaces_of_links(context, node).values()}:
                continue
            finding = replace(finding, severity=Severity.ERROR)
        if finding.code == _LOOPBACK and finding.severity is not Severity.ERROR:
            continue  # corosync.conf has no such name
        is_apart = node is not None and any(has_lost(node, peer) for peer in other_nodes(context, node.name))
        harms = _harms(context, finding) or (is_apart and finding.code in _ON_LINKS)
        lacks_link = finding.code == _PORT or (node is not None and any(not link.connected for link in node.view.links))
        needs_start = finding.code == _BROKEN or (finding.code in _NAMES and (harms or lacks_link))
        if node is not None and needs_start:
            again = [
                start(context, node, each.title, first=each.commands) for each in finding.remedies if each.commands
            ]
            finding = replace(finding, remedies=tuple(again) or finding.remedies)
        is_linked = node is not None and node.view.running and not harms
        if finding.code in _ON_LINKS and is_linked and lacks_link:
            yield replace(finding, severity=Severity.WARNING, why=_WITHOUT_LINK)
        else:
            yield _weighed(finding, harms=harms)
    for finding in conf_diagnostics(conf, context.release, facts):
        if finding.code in _VOTES and finding.severity is Severity.ERROR:
            # More than half of the nodes may see each other: then votes and not nodes are what is missing.
            sees_enough = any(2 * len(node.view.members) > len(context.nodes) for node in context.nodes)
            is_split = any(each.code == SPLIT_BRAIN for each in context.ring.findings)
            harms = is_split or (not context.ring.quorate and sees_enough)
            yield _weighed(replace(finding, remedies=(_CORRECT,)), harms=harms)


def on_links(context: DiagnosisContext) -> Iterator[Finding]:
    """Findings of `corotui check` that can take links down."""
    return (finding for finding in context.checked if finding.code in _ON_LINKS - {_PORT})


def port_held(context: DiagnosisContext) -> Iterator[Finding]:
    """`port-in-use`: another program has a port of the ring, with which corosync ends at its start or lacks a link."""
    return (finding for finding in context.checked if finding.code == _PORT)


def disk_full(context: DiagnosisContext) -> Iterator[Finding]:
    """`disk-room` where a node suffers from it."""
    return (finding for finding in beside_links(context, Severity.ERROR) if finding.code == "disk-room")


def hangs_by_mtu(context: DiagnosisContext) -> Iterator[Finding]:
    """`mtu-differs` where a daemon hangs by it. A restart alone would end in the same way."""
    for finding in filter(_hangs, context.checked):
        names = format_list([node.name for node in context.nodes if node.view.hung])
        why = f"Large packets get lost one way, and corosync on {names} hangs. Restart it once the MTU is the same."
        yield replace(finding, why=why)


def _hangs(finding: Finding) -> bool:
    return finding.code == _HANGS_BY and finding.severity is Severity.ERROR


def beside_links(context: DiagnosisContext, severity: Severity) -> Iterator[Finding]:
    """Other findings of `corotui check` with this severity."""
    others = (each for each in context.checked if each.code not in _ON_LINKS and not _hangs(each))
    return (each for each in others if each.severity is severity)


def unread(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """What is missing from the evidence: tools that did not end, and answers too long to be read."""
    yield from hung_tools(node.name, node.hung)
    yield from beyond_limits(node.name, dict.fromkeys((*node.view.left_out, *node.left_out)))


def _without_own_ports(context: DiagnosisContext, node: NodeEvidence) -> NodeFacts:
    """Return the node's facts without the sockets of a daemon that started after the search for its process.

    A socket is the daemon's if the service's main process holds it, or if a link is connected on its port.
    """
    connected = {link_port(context, link.link) for link in node.view.links if link.connected}
    foreign = tuple(
        use for use in node.facts.ports if use.lookalike_pid != node.unit.main_pid and use.port not in connected
    )
    return replace(node.facts, ports=foreign)


def _weighed(finding: Finding, *, harms: bool) -> Finding:
    if harms:
        return replace(finding, severity=Severity.ERROR)
    return replace(finding, severity=Severity.WARNING, why=f"{finding.why} {_LATER}".strip())


def _harms(context: DiagnosisContext, finding: Finding) -> bool:
    """Whether a node that the finding names suffers from what it says."""
    named = [node for node in context.nodes if node.name in concerned(finding)]
    if finding.code == _HANGS_BY:
        return any(node.view.hung and not node.is_frozen for node in named)
    members = {*context.ring.members}  # those of the others, who may not have noticed that the node is gone
    return finding.severity is Severity.ERROR and any(
        node.name not in members or not node.runs or not members <= {*node.view.members} for node in named
    )
