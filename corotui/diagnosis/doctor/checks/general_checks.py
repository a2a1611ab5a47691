"""Checks shared with `corotui check`. A finding is an error if it currently affects a node, otherwise a warning."""

from collections.abc import Iterator
from dataclasses import replace

from corotui.cluster.finding import (
    NAMES_ALIKE,
    OLD_RESOURCES,
    OUTPUT_TOO_LARGE,
    SPLIT_BRAIN,
    TOOL_HUNG,
    Finding,
    Remedy,
    Severity,
)
from corotui.cluster.limits import beyond_limits, hung_tools
from corotui.cluster.phrasing import format_list
from corotui.cluster.subject import Part, Subject, subjects_on
from corotui.conf.constants import BASE_PORT
from corotui.conf.document import parse, ring_addresses
from corotui.conf.effects import effective_ip_version
from corotui.conf.host import parse_address
from corotui.conf.summary import ring_ports
from corotui.diagnosis.doctor.checks.placement import is_address_of_split, with_address_owner
from corotui.diagnosis.doctor.checks.shared.remedies import start
from corotui.diagnosis.doctor.checks.shared.traffic import describe_redundancy, has_lost
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, interfaces_of_links, link_port
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.parts import affected_nodes
from corotui.setup.network.findings import findings as network_findings
from corotui.setup.prerequisites import checks as prerequisites
from corotui.setup.prerequisites.corosync import conf_diagnostics
from corotui.stack.facts.model import NodeFacts

# Findings that the doctor checks itself with more evidence, or that are not faults in a running cluster.
_EXCLUDED = frozenset(
    {
        "host-firewall",
        "log-directory-missing",
        "corosync-missing",
        "corosync-runs-twice",
        "pacemaker-running",
        NAMES_ALIKE,
        TOOL_HUNG,
        OUTPUT_TOO_LARGE,
    }
)
_PORT = "port-in-use"
_ADDRESS_TWICE = "address-twice"
_BROKEN = "corosync-broken"
_INTERFACES = ("interface-down", "no-carrier")
_LOOPBACK = "name-on-loopback"
_NAMES = ("name-wrong", _LOOPBACK)
"""Codes of findings about name resolution. corosync resolves names only when it starts."""
_ON_LINKS = frozenset({_ADDRESS_TWICE, _PORT, *_INTERFACES, *_NAMES})
"""Codes of findings about faults that can take a link down."""
_VOTES = frozenset({"conf-expected-votes", "conf-two-node-nodes", "conf-two-node-tie-breaker"})
_MTU_MISMATCH = "mtu-differs"  # corosync hangs during path MTU discovery (3.1.7 with knet 1.25)
_CORRECT = Remedy(
    "correct corosync.conf",
    manual="Remove the line from corosync.conf in the cluster directory, then run `corotui apply`.",
)
_NAME_UNUSED = "corosync.conf does not use this name, so only other programs are affected."
_NO_IMPACT_YET = "This has no effect now, but may cause an outage at the next start or when another component fails."


def check(context: DiagnosisContext) -> Iterator[Finding]:
    """Yield the findings of `corotui check` for which the doctor has no check of its own.

    A finding is an error only if an affected node is outside the cluster or does not respond.
    """
    # Skip nodes without interfaces: their facts are incomplete, and their network may be fine.
    facts = {node.name: _without_own_ports(context, node) for node in context.nodes if node.facts.interfaces}
    if not facts:
        return
    named = {name: _without_literals(node_facts) for name, node_facts in facts.items()}
    conf = parse(context.reference_conf or b"")
    ip_version = effective_ip_version(conf.cmap(context.release), context.release)
    is_complete = len(facts) == len(context.nodes)
    ports = ring_ports(context.reference_summary) or (BASE_PORT,)
    link_addresses = {ip for node in context.nodes for ips in context.own_ips(node.name).values() for ip in ips}
    for finding in (
        *prerequisites.findings(facts, context.cluster.install, ports),
        *network_findings(named, ring_addresses(conf), is_complete=is_complete, ip_version=ip_version),
    ):
        node = context.node(finding.node) if finding.node else None
        if finding.severity.rank > Severity.WARNING.rank or finding.code in _EXCLUDED:
            continue
        if finding.code == OLD_RESOURCES and not finding.basis.is_certain:
            continue  # the resources may be those of this cluster
        if finding.code in _INTERFACES:
            # Only interfaces that carry a link matter. They are as serious as a missing address.
            interfaces = {} if node is None else interfaces_of_links(context, node)
            links = tuple(link for link, (name, _) in interfaces.items() if name == finding.place)
            if not links:
                continue
            finding = replace(finding, severity=Severity.ERROR, links=links)
        if finding.code in _NAMES and finding.severity is not Severity.ERROR:  # corosync.conf does not use this name
            if not _is_usual_name(context, finding):
                yield replace(finding, why=_NAME_UNUSED, is_dormant=True)
            continue
        if finding.code == _ADDRESS_TWICE and parse_address(finding.place) not in link_addresses:
            yield replace(finding, severity=Severity.WARNING, is_dormant=True)  # but it may affect a service
            continue
        # The links to a node that is off or stopped are down whatever this node's settings are.
        peers = [other.name for other in context.nodes if other is not node and other.processes]
        is_apart = any(has_lost(node, peer) for peer in peers)
        has_impact = _affects_node(context, finding) or (is_apart and finding.code in _ON_LINKS)
        lacks_link = finding.code == _PORT or (node is not None and any(not link.connected for link in node.view.links))
        needs_start = finding.code == _BROKEN or (finding.code in _NAMES and (has_impact or lacks_link))
        if node is not None and needs_start:
            with_start = [
                start(context, node, remedy.title, first=remedy.commands)
                for remedy in finding.remedies
                if remedy.commands
            ]
            finding = replace(finding, remedies=tuple(with_start) or finding.remedies)
        is_linked = node is not None and node.view.running and not has_impact
        if finding.code in _ON_LINKS and is_linked and lacks_link:
            why = f"corosync is running without this link. {describe_redundancy(context, finding.node or '')}"
            yield replace(finding, severity=Severity.WARNING, why=why)
        else:
            yield _with_severity(finding, has_impact=has_impact)
    for finding in conf_diagnostics(conf, context.release, facts):
        if finding.code in _VOTES and finding.severity is Severity.ERROR:
            # If most nodes can reach each other and still have no quorum, the vote settings are the cause.
            sees_majority = any(2 * len(node.view.members) > len(context.nodes) for node in context.nodes)
            is_split = any(other.code == SPLIT_BRAIN for other in context.ring.findings)
            has_impact = is_split or (not context.ring.quorate and sees_majority)
            broken = (Subject(Part.UNITY),) if is_split else ()
            yield _with_severity(replace(finding, remedies=(_CORRECT,), breaks=broken), has_impact=has_impact)


def _is_usual_name(context: DiagnosisContext, finding: Finding) -> bool:
    """True for Debian's 127.0.1.1, and for names that agree with corosync.conf, whose nodes have lost the address."""
    if finding.code == _LOOPBACK:
        return True
    for name in finding.place.split():
        assigned = {parse_address(text) for text in context.reference_addresses(name).values()}
        if not assigned.issuperset(context.resolve(name, finding.node or "")):
            return False
    return True


def link_findings(context: DiagnosisContext) -> Iterator[Finding]:
    """Return the findings of `corotui check` about faults that can take a link down."""
    for finding in context.checked:
        if finding.code in _ON_LINKS - {_PORT} and not is_address_of_split(context, finding):
            yield with_address_owner(context, finding)


def port_held(context: DiagnosisContext) -> Iterator[Finding]:
    """`port-in-use`: another process holds a corosync port, so corosync fails to start or runs without that link."""
    return (finding for finding in context.checked if finding.code == _PORT)


def disk_full(context: DiagnosisContext) -> Iterator[Finding]:
    """`disk-room`: a disk is full, and this currently affects the node."""
    return (finding for finding in other_findings(context, Severity.ERROR) if finding.code == "disk-room")


def mtu_hang(context: DiagnosisContext) -> Iterator[Finding]:
    """`mtu-differs`: an MTU mismatch has caused corosync to hang. A restarted corosync would hang again."""
    for finding in filter(_causes_hang, context.checked):
        hung = [node.name for node in context.nodes if node.view.hung]
        names = format_list(hung)
        why = (
            f"Large packets are lost in one direction, and corosync is hung on {names}. "
            "Set the same MTU on all nodes, then restart corosync."
        )
        yield replace(finding, why=why, breaks=subjects_on(hung, Part.COROSYNC))


def _causes_hang(finding: Finding) -> bool:
    return finding.code == _MTU_MISMATCH and finding.severity is Severity.ERROR


def other_findings(context: DiagnosisContext, severity: Severity) -> Iterator[Finding]:
    """Return the remaining findings of `corotui check` that have the given severity."""
    others = (finding for finding in context.checked if finding.code not in _ON_LINKS and not _causes_hang(finding))
    return (finding for finding in others if finding.severity is severity)


def missing_evidence(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """Report gaps in the evidence: commands that timed out and output that was truncated."""
    yield from hung_tools(node.name, node.hung)
    yield from beyond_limits(node.name, dict.fromkeys((*node.view.left_out, *node.left_out)))


def _without_own_ports(context: DiagnosisContext, node: NodeEvidence) -> NodeFacts:
    """Return the node's facts without the sockets that belong to corosync itself.

    The facts attribute these sockets to another program if corosync started after the process list was read.

    A socket is the daemon's if the service's main process holds it, or if a link is connected on its port.
    """
    connected = {link_port(context, link.link) for link in node.view.links if link.connected}
    foreign = tuple(
        use for use in node.facts.ports if use.lookalike_pid != node.unit.main_pid and use.port not in connected
    )
    return replace(node.facts, ports=foreign)


def _without_literals(facts: NodeFacts) -> NodeFacts:
    """Return the facts without the lookups of IP addresses, which the checks would mistake for host names."""
    resolves = {text: ips for text, ips in facts.resolves.items() if parse_address(text) is None}
    return replace(facts, resolves=resolves)


def _with_severity(finding: Finding, *, has_impact: bool) -> Finding:
    if has_impact:
        return replace(finding, severity=Severity.ERROR)
    if finding.code == _ADDRESS_TWICE:  # packets already go astray, although the membership may last
        return replace(finding, severity=Severity.WARNING)
    why = f"{finding.why} {_NO_IMPACT_YET}".strip()
    return replace(finding, severity=Severity.WARNING, why=why, is_dormant=True)


def _affects_node(context: DiagnosisContext, finding: Finding) -> bool:
    """True if the fault is currently affecting one of the nodes that the finding is about."""
    named = [node for node in context.nodes if node.name in affected_nodes(finding)]
    if finding.code == _MTU_MISMATCH:
        return any(node.view.hung and not node.is_frozen for node in named)
    if not all(node.view.is_quorum_known for node in named):
        return False
    members = {*context.ring.members}  # the other nodes may not have detected the failure yet
    return finding.severity is Severity.ERROR and any(
        node.name not in members or not node.is_running or not members <= {*node.view.members} for node in named
    )
