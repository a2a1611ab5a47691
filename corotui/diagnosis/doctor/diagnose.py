"""Checks the evidence against the table of known causes and ranks the findings. This module does no I/O."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial

from corotui.classes import dataclass
from corotui.cluster.finding import (
    OUTPUT_UNUSABLE,
    PACKET_LOSS,
    SEPARATE_RINGS,
    SETTLING,
    SPLIT_BRAIN,
    TOOL_HUNG,
    TRANSIENT_CODES,
    UNEXPLAINED,
    Evidence,
    Finding,
    Remedy,
    Severity,
)
from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import format_list
from corotui.conf.constants import AUTHKEY_PATH
from corotui.diagnosis.doctor.causes import (
    client_ports,
    daemon,
    data,
    dead_nodes,
    discarded_packets,
    failover_test,
    files,
    general_checks,
    health,
    host_network,
    latency,
    logged_errors,
    network,
    outdated,
    pacemaker,
    packets,
    path_hints,
    placement,
    proxmox,
    qnetd,
    quorum,
)
from corotui.diagnosis.doctor.context import DiagnosisContext, addresses_of, affected_nodes
from corotui.diagnosis.doctor.evidence import NodeEvidence
from corotui.diagnosis.doctor.explanations import with_errors_and_differences
from corotui.diagnosis.doctor.injected_fault import InjectedFaultKind
from corotui.diagnosis.doctor.traffic import has_recent_errors
from corotui.monitor.links import LINK_DOWN, LINK_MISSING
from corotui.monitor.membership import unchecked_findings
from corotui.monitor.qdevice import UNREACHABLE
from corotui.stack.messages import start_reasons

_MAX_EVIDENCE = 8
_PACKET_CODES = frozenset({"silent-drop", LINK_DOWN, "path-mtu-small", PACKET_LOSS})
_LINK_SYMPTOMS = (LINK_DOWN, PACKET_LOSS, SETTLING)
_DEVICE_SYMPTOMS = (*qnetd.SYMPTOMS, "qnetd-unreached", UNREACHABLE)
_NO_CAUSE_CODES = frozenset({SETTLING, UNEXPLAINED})
_ISOLATION_CODES = frozenset({UNEXPLAINED, LINK_DOWN, "silent-drop", "host-firewall", "host-firewall-out"})
_PROBLEM_SEVERITIES = (Severity.ERROR, Severity.WARNING)
_PROBE_CURRENT = 60.0
"""Maximum age in seconds at which the result of a network probe is treated as the current state."""
_PROBE_EXPIRED = 600.0
"""Maximum age in seconds at which the result of a network probe is used as evidence."""
_EVERYTHING = "*"
"""A wildcard for `KnownCause.explains` that matches every finding code."""

ClusterCheck = Callable[[DiagnosisContext], Iterable[Finding]]
NodeCheck = Callable[[DiagnosisContext, NodeEvidence], Iterable[Finding]]


@dataclass(frozen=True, slots=True)
class KnownCause:
    """A known cause of cluster faults, with the check that detects it and the symptoms that it explains."""

    check: ClusterCheck
    """The check that yields a finding for each occurrence of the cause."""
    explains: Collection[str] = ()
    """Finding codes of the symptoms that this cause produces on the affected nodes. Those findings are omitted."""
    explains_everywhere: Collection[str] = ()
    """Finding codes of the symptoms that this cause can produce on any node."""
    explains_in_evidence: Collection[str] = ()
    """Finding codes of the symptoms that this cause produces on the nodes that its evidence comes from."""


def _per_node(check: NodeCheck, applies_to: Callable[[NodeEvidence], bool]) -> ClusterCheck:
    """Return a cluster check that runs `check` on each node selected by `applies_to`.

    Each finding is attributed to the node on which `check` ran.
    """

    def check_nodes(context: DiagnosisContext) -> Iterator[Finding]:
        for node in filter(applies_to, context.nodes):
            for finding in check(context, node):
                yield replace(finding, node=node.name)

    return check_nodes


def _start_failure(*reasons: str) -> NodeCheck:
    return partial(daemon.start_failed, reasons=reasons)


def _injected(kind: InjectedFaultKind) -> ClusterCheck:
    return partial(failover_test.active_fault, kind=kind)


_CAUSES: tuple[KnownCause, ...] = (
    # The faults of a failover test need no fix.
    KnownCause(
        _injected(InjectedFaultKind.CLUSTER_TRAFFIC),
        explains=(*_LINK_SYMPTOMS, *_DEVICE_SYMPTOMS, "silent-drop", "link-flaps", UNEXPLAINED),
        explains_everywhere=(SETTLING,),
    ),
    KnownCause(_injected(InjectedFaultKind.DEVICE_TRAFFIC), explains=_DEVICE_SYMPTOMS),
    KnownCause(_injected(InjectedFaultKind.KILLED), explains=("daemon-stopped", LINK_DOWN, UNEXPLAINED)),
    KnownCause(_injected(InjectedFaultKind.STANDBY), explains=("node-standby",)),
    KnownCause(_per_node(failover_test.expired_table, lambda node: node.reachable)),
    # A node that Proxmox VE has removed must stay off, so nothing else is reported or offered for it.
    KnownCause(proxmox.removed_nodes, explains=(_EVERYTHING,)),
    KnownCause(_per_node(files.not_a_member, lambda node: node.has_complete_facts), explains=(_EVERYTHING,)),
    # On Proxmox VE, these causes would otherwise get a fix that pmxcfs undoes or that cannot work.
    KnownCause(proxmox.local_edit, explains_in_evidence=(start_reasons.VERSION, "conf-differs", "running-differs")),
    KnownCause(proxmox.own_name_wrong, explains=("name-wrong", "name-on-loopback")),
    KnownCause(proxmox.shared_address),
    # Faults that prevent corosync from starting.
    KnownCause(_per_node(daemon.service_unusable, lambda node: node.is_down)),
    KnownCause(_per_node(_start_failure(start_reasons.NAME), lambda node: node.reachable)),
    # Faults in the kernel's network state. They explain less specific findings about routes and interfaces.
    KnownCause(
        _per_node(host_network.netmask_wrong, lambda node: bool(node.processes)),
        explains=(*_LINK_SYMPTOMS, "route-missing", "route-wrong", daemon.SLOW_NODE),
        explains_everywhere=("masks-differ", "no-common-network", "daemon-hung"),
    ),
    KnownCause(
        _per_node(host_network.port_down, lambda node: bool(node.processes)),
        explains=(*_LINK_SYMPTOMS, "no-carrier", "interface-down", "route-missing", "route-wrong"),
        explains_everywhere=("no-common-network",),
    ),
    KnownCause(_per_node(host_network.address_unusable, lambda node: bool(node.processes)), explains=_LINK_SYMPTOMS),
    KnownCause(_per_node(host_network.static_neighbor, lambda node: bool(node.processes)), explains=_LINK_SYMPTOMS),
    # Checks shared with `corotui check`.
    KnownCause(
        general_checks.link_findings,
        explains=(LINK_DOWN, "route-wrong", "address-twice"),
        explains_everywhere=(LINK_MISSING,),
    ),
    KnownCause(
        general_checks.port_held,
        explains=(LINK_DOWN, "daemon-stopped", quorum.RESTARTS),
        explains_everywhere=(LINK_MISSING,),
    ),
    KnownCause(general_checks.disk_full, explains=(start_reasons.STATE,)),
    KnownCause(general_checks.mtu_hang, explains=("daemon-hung",)),
    KnownCause(partial(general_checks.other_findings, severity=Severity.ERROR)),
    KnownCause(
        network.duplicate_address, explains=(LINK_DOWN, "silent-drop"), explains_everywhere=(SETTLING, PACKET_LOSS)
    ),
    # Root's SSH keys are in /etc/pve, so pmxcfs can explain an unreachable node.
    KnownCause(proxmox.daemon_faults),
    # The corosync daemon.
    KnownCause(_per_node(daemon.unreachable, lambda node: not node.reachable)),
    KnownCause(_per_node(daemon.not_installed, lambda node: node.is_down), explains=(_EVERYTHING,)),
    # During boot, missing addresses and failed name lookups are not faults.
    KnownCause(_per_node(daemon.service_in_transition, lambda node: node.is_waiting), explains=(_EVERYTHING,)),
    KnownCause(_per_node(daemon.service_in_transition, lambda node: node.is_changing)),
    KnownCause(
        _per_node(daemon.out_of_descriptors, lambda node: node.view.hung),
        explains=(TOOL_HUNG, daemon.SLOW_NODE, "daemon-hung"),
    ),
    KnownCause(_per_node(daemon.too_slow, lambda node: node.view.hung), explains=(TOOL_HUNG,)),
    KnownCause(_per_node(daemon.hung, lambda node: node.view.hung), explains=(TOOL_HUNG,)),
    KnownCause(_per_node(daemon.running_outside_service, lambda node: node.reachable)),
    KnownCause(
        files.encryption_enforced,
        explains=(LINK_DOWN, PACKET_LOSS, "silent-drop", start_reasons.CONF, start_reasons.AUTHKEY),
        explains_everywhere=("corosync-versions-differ",),
    ),
    KnownCause(
        _per_node(_start_failure(*daemon.CONF_REASONS), lambda node: node.reachable), explains=("conf-differs",)
    ),
    KnownCause(
        _per_node(_start_failure(start_reasons.LIBRARY), lambda node: node.reachable), explains=("corosync-broken",)
    ),
    KnownCause(
        _per_node(_start_failure(start_reasons.STATE), lambda node: node.reachable), explains=("disk-read-only",)
    ),
    KnownCause(
        _per_node(_start_failure(start_reasons.AUTHKEY), lambda node: node.reachable), explains=("authkey-differs",)
    ),
    KnownCause(_per_node(_start_failure(start_reasons.LOG), lambda node: node.reachable)),
    # A node's network configuration.
    KnownCause(network.firewall_while_hung, explains_everywhere=("daemon-hung",)),
    KnownCause(
        _per_node(network.address_gone, lambda node: bool(node.facts.interfaces)),
        explains=(LINK_DOWN,),
        explains_everywhere=("name-wrong",),
    ),
    KnownCause(_per_node(network.address_misplaced, lambda node: node.reachable), explains=(LINK_DOWN,)),
    KnownCause(_per_node(network.route_missing, lambda node: bool(node.routes)), explains=(LINK_DOWN,)),
    KnownCause(_per_node(network.route_wrong, lambda node: bool(node.ways)), explains=(LINK_DOWN,)),
    KnownCause(_per_node(network.nat_redirect, lambda node: bool(node.facts.firewalls)), explains=(LINK_DOWN,)),
    KnownCause(
        _per_node(network.queue_drops, lambda node: bool(node.queues)),
        explains=(LINK_DOWN, PACKET_LOSS, "silent-drop", SETTLING, "link-flaps", "daemon-hung"),
    ),
    KnownCause(_per_node(host_network.traffic_control, lambda node: bool(node.processes)), explains=_LINK_SYMPTOMS),
    KnownCause(_per_node(host_network.conntrack_full, lambda node: node.reachable), explains=_LINK_SYMPTOMS),
    KnownCause(network.firewall_closed, explains=(LINK_DOWN,)),
    KnownCause(network.firewall_rules, explains=(LINK_DOWN,)),
    # A node's files, followed by faults that may be their consequences.
    KnownCause(_per_node(files.not_configured, lambda node: node.reachable)),
    KnownCause(files.authkey_wrong),
    KnownCause(_per_node(files.conf_missing, lambda node: node.has_complete_facts)),
    KnownCause(partial(files.conf_differs, splits_ring=True), explains=(LINK_DOWN, "qdevice-not-running")),
    KnownCause(partial(files.conf_differs, splits_ring=False)),
    KnownCause(files.conf_not_applied),
    KnownCause(files.conf_loaded_by_some, explains=(LINK_DOWN,), explains_everywhere=("running-differs",)),
    KnownCause(_per_node(files.running_conf_differs, lambda node: node.is_running)),
    KnownCause(_per_node(daemon.directory_unusable, lambda node: node.facts.root), explains=("disk-read-only",)),
    KnownCause(_per_node(daemon.stopped, lambda node: node.is_down)),
    # What the running daemons have loaded, and the packets that they discard.
    KnownCause(_per_node(outdated.address_not_loaded, lambda node: node.is_running), explains=(LINK_DOWN,)),
    KnownCause(discarded_packets.undecrypted, explains=_LINK_SYMPTOMS),
    KnownCause(discarded_packets.rejected, explains=_LINK_SYMPTOMS),
    KnownCause(discarded_packets.foreign_packets),
    KnownCause(
        _per_node(host_network.cpu_limited, lambda node: bool(node.processes)),
        explains=(latency.LATENCY_HIGH, "scheduling-pause", PACKET_LOSS, daemon.SLOW_NODE),
    ),
    # The network between the nodes, and the cluster as a whole.
    KnownCause(
        _per_node(quorum.paused_between_samples, lambda node: node.is_running),
        explains=(PACKET_LOSS, LINK_DOWN),
        explains_everywhere=(SETTLING,),
    ),
    KnownCause(packets.link_missing),
    KnownCause(latency.latency_high, explains=(*_LINK_SYMPTOMS, "link-flaps", "path-mtu-small", "retransmits")),
    KnownCause(
        packets.packets_lost, explains=(LINK_DOWN, SETTLING, "retransmits"), explains_everywhere=(OUTPUT_UNUSABLE,)
    ),
    KnownCause(packets.links_lost),
    KnownCause(_per_node(quorum.unexplained, lambda node: node.is_responsive)),
    KnownCause(_per_node(quorum.answer_unusable, lambda node: node.is_responsive)),
    KnownCause(quorum.split_brain),
    KnownCause(quorum.unexpected_members_or_votes),
    # While qnetd withholds its decision, a new membership cannot form.
    KnownCause(qnetd.name_clash, explains_everywhere=(*qnetd.SYMPTOMS, *TRANSIENT_CODES)),
    KnownCause(quorum.qdevice_faults),
    KnownCause(health.missing_votes),
    KnownCause(quorum.unhealthy_without_cause),
    KnownCause(quorum.forced_quorum),
    KnownCause(quorum.membership_forming),
    KnownCause(_per_node(quorum.scheduling_pause, lambda node: node.reachable)),
    # Pacemaker.
    KnownCause(pacemaker.pacemaker_problems),
    KnownCause(client_ports.closed_ports),
    KnownCause(client_ports.unused_addresses),
    # Proxmox VE.
    KnownCause(proxmox.other_faults),
    # Problems that do not affect the cluster yet.
    KnownCause(proxmox.unsafe_settings),
    KnownCause(outdated.key_not_loaded),
    KnownCause(_per_node(host_network.bond_degraded, lambda node: node.reachable)),
    KnownCause(_per_node(general_checks.missing_evidence, lambda node: node.reachable)),
    KnownCause(partial(general_checks.other_findings, severity=Severity.WARNING)),
    KnownCause(packets.path_mtu_small, explains=("retransmits",)),
    KnownCause(packets.excessive_retransmits),
    KnownCause(_per_node(daemon.not_enabled, lambda node: node.reachable)),
    KnownCause(_per_node(daemon.pacemaker_not_enabled, lambda node: node.reachable)),
    KnownCause(_per_node(files.authkey_readable, lambda node: node.reachable)),
    KnownCause(_per_node(daemon.no_realtime, lambda node: node.is_running)),
    KnownCause(files.pings_outdated),
    KnownCause(_per_node(daemon.log_not_read, lambda node: node.reachable)),
    KnownCause(quorum.repeated_restarts, explains=("daemon-stopped", LINK_DOWN)),
    KnownCause(quorum.recently_lost, explains=(quorum.RESTARTS,)),
    KnownCause(packets.links_flap, explains=(LINK_DOWN, PACKET_LOSS, "interface-down", "no-carrier")),
    # What the daemons log, if nothing above accounts for it.
    KnownCause(logged_errors.ongoing_errors),
    KnownCause(logged_errors.recent_errors),
    KnownCause(_per_node(outdated.restart_pending, lambda node: node.reachable)),
)
"""All known causes of faults, in the order in which they are checked.

A check can use the findings of earlier checks.
"""
CAUSE_COUNT = len(_CAUSES)
"""The number of checks in a diagnosis."""


def diagnose(context: DiagnosisContext) -> tuple[Finding, ...]:
    """Return the findings: split brain first, then errors (certain before likely), then warnings and notes.

    A cause that affects several nodes produces one finding, and its symptoms are omitted. A node that is outside the
    cluster for no known reason produces an `unknown` finding with the last lines of its log.
    """
    found: list[tuple[Finding, KnownCause]] = []
    context = replace(context, checked=tuple(general_checks.check(context)))
    for cause in _CAUSES:
        current = replace(context, found=tuple(finding for finding, _ in found))
        found += [(finding, cause) for finding in cause.check(current) if not _is_duplicate(finding, current.found)]
    distinct = [finding for finding in _without_symptoms(found) if not placement.is_address_of_split(context, finding)]
    distinct = [placement.with_address_owner(context, finding) for finding in distinct]
    ranked = pacemaker.in_causal_order(context, sorted(distinct, key=_rank))
    ranked = [path_hints.with_local_suspect(context, finding) for finding in ranked]
    ranked = [path_hints.with_arp_failure(context, finding) for finding in ranked]
    ranked = [logged_errors.with_logged_reason(context, finding) for finding in ranked]
    ranked = data.with_data_findings(context, ranked)
    if ranked and ranked[0].code == SPLIT_BRAIN:
        ranked = [replace(finding, remedies=tuple(map(_make_manual, finding.remedies))) for finding in ranked]
    ranked = [
        replace(finding, evidence=finding.evidence[:_MAX_EVIDENCE], ruled_out=rule_out(context, finding))
        for finding in ranked
    ]
    causes = group_by_cause(with_errors_and_differences(context, ranked))
    causes = [dead_nodes.with_power_advice(context, finding) for finding in quorum.with_quorum_loss(context, causes)]
    return (*dead_nodes.with_dead_node_fix(context, causes), *unchecked_findings(context.ring))


def _is_duplicate(finding: Finding, found: Sequence[Finding]) -> bool:
    """True if `found` already has a finding with the same code and node, and at least the same severity."""
    return any(
        (earlier.code, earlier.node) == (finding.code, finding.node) and earlier.severity.rank <= finding.severity.rank
        for earlier in found
        if earlier.node
    )


def _rank(finding: Finding) -> tuple[object, ...]:
    """Return the sort key of a finding. False sorts before True."""
    return (
        finding.code not in (SPLIT_BRAIN, SEPARATE_RINGS),
        finding.severity is not Severity.ERROR,
        finding.severity is Severity.INFO,
        finding.code in (quorum.RECENTLY_LOST, "fencing-off", "resource-no-monitor"),  # not current faults
        not finding.certain and finding.code != "silent-drop",  # the loss is proven, although its location is not
        finding.severity.rank,
        finding.code == files.NOT_APPLIED,
    )


def _without_symptoms(found: Sequence[tuple[Finding, KnownCause]]) -> list[Finding]:
    """Remove the findings that are symptoms of others. A cause becomes an error if one of its symptoms is an error."""
    sources: dict[tuple[str, str], int] = {}
    for number, (finding, cause) in enumerate(found):
        keys = [(code, name) for code in cause.explains for name in affected_nodes(finding)]
        keys += [(code, item.node) for code in cause.explains_in_evidence for item in finding.evidence if item.node]
        for key in (*keys, *((code, "") for code in cause.explains_everywhere)):
            sources.setdefault(key, number)
    kept = dict(enumerate(finding for finding, _ in found))
    for number, (finding, cause) in enumerate(found):
        keys = [(finding.code, name) for name in ("", *affected_nodes(finding))]
        keys.append((_EVERYTHING, finding.node or ""))
        candidates = [sources[key] for key in keys if key in sources]
        source = next((index for index in candidates if found[index][1] is not cause), None)
        if source is not None:
            del kept[number]
            if finding.severity is Severity.ERROR and source in kept:
                kept[source] = replace(kept[source], severity=Severity.ERROR)
    return [*kept.values()]


def _make_manual(remedy: Remedy) -> Remedy:
    """Convert an automatic remedy to manual steps. During a split brain, a fix could merge diverged partitions."""
    manual = "This fix could merge the partitions. Stop one of the partitions first, then run `corotui doctor` again."
    manual_remedy = Remedy(remedy.title, remedy.node, privileged=remedy.privileged, manual=manual)
    return manual_remedy if remedy.is_automatic else remedy


def needs_second_sample(context: DiagnosisContext, findings: Sequence[Finding]) -> bool:
    """True if a second sample can improve the diagnosis.

    That is the case if a finding is uncertain, or if a running node has no certain error but is outside the cluster or
    has a link down. It is also the case after recent token or link errors in a log, because packets can be lost while
    all links are up, and if a link's average latency is high.
    """
    certain = {finding.node for finding in findings if finding.certain and finding.severity is Severity.ERROR}
    if not all(finding.certain for finding in findings):
        return True
    for node in context.nodes:
        if not node.is_running:
            continue
        has_link_down = any(not link.connected and link.peer not in certain for link in node.view.links)
        is_unexplained = node.name not in certain and (context.is_outside_ring(node.name) or has_link_down)
        if is_unexplained or has_recent_errors(node) or latency.has_high_average(node):
            return True
    return False


def rule_out(context: DiagnosisContext, finding: Finding) -> tuple[str, ...]:
    """Return the other causes of a node's isolation that the evidence excludes, with the reason for each."""
    node = context.node(finding.node) if finding.node else None
    if node is None or not node.facts.taken_at or finding.code not in _ISOLATION_CODES:
        return ()
    if not node.is_running or not context.is_outside_ring(node.name):
        return ()
    key = context.authkey(node)
    other_keys = [context.authkey(other) for other in context.nodes if other is not node]
    other_hashes = {other_key.sha256 for other_key in other_keys if other_key is not None}
    own = context.own_ips(node.name).values()
    present = [ip for ips in own for ip in ips if ip in addresses_of(node)]
    excluded = []
    may_use_old_key = any(other.loaded.may_differ_since_start("corosync", AUTHKEY_PATH) for other in context.nodes)
    if key is not None and key.sha256 and other_hashes == {key.sha256} and not may_use_old_key:
        excluded.append("wrong authkey (the hashes match)")
    has_same_conf = any(other.conf == node.conf for other in context.nodes if other is not node)
    if node.conf and node.conf == context.reference_conf and has_same_conf:
        excluded.append("different corosync.conf (the files are identical)")
    if present and len(present) >= len(own):
        excluded.append(f"missing address ({present[0]} is assigned)")
    return tuple(excluded)


def group_by_cause(findings: Sequence[Finding]) -> list[Finding]:
    """Merge findings that differ only in their node. Each merged finding takes the position of its first occurrence."""
    groups: dict[object, list[Finding]] = {}
    for finding in findings:
        groups.setdefault(_grouping_key(finding), []).append(finding)
    return [_merged(group) for group in groups.values()]


def _grouping_key(finding: Finding) -> object:
    if finding.node is None:
        return id(finding)
    name = re.compile(rf"(?<![\w.-]){re.escape(finding.node)}(?![\w-]|\.\w)")
    # A finding without a fix remains after the fix of the others, which would then count as failed.
    fixes = (bool(finding.remedies), bool(finding.chosen_remedies))
    return (finding.code, finding.severity, finding.certain, fixes, name.sub("\0", finding.what))


def _merged(group: Sequence[Finding]) -> Finding:
    first, *others = group
    if not others:
        return first
    names = [finding.node or "" for finding in others]
    per_node = max(1, _MAX_EVIDENCE // len(group))
    return replace(
        first,
        node=None,
        what=f"{first.what.rstrip('.')}. The same applies to {format_list(names, most=MAX_LISTED)}.",
        place=first.place if all(finding.place == first.place for finding in others) else "",
        evidence=tuple(item for finding in group for item in finding.evidence[:per_node])[:_MAX_EVIDENCE],
        remedies=tuple(dict.fromkeys(remedy for finding in group for remedy in finding.remedies)),
        ruled_out=tuple(text for text in first.ruled_out if all(text in finding.ruled_out for finding in others)),
    )


def with_probe(findings: Sequence[Finding], probed: Sequence[Finding], age: float) -> tuple[Finding, ...]:
    """Merge the results of a network probe that ran `age` seconds ago into the findings.

    A probe result becomes evidence for a finding about packet loss, and replaces a finding that has no cause. It is
    added as a separate finding only if the probe is recent and the node has no other error or warning.
    """
    problems = [result for result in probed if result.severity in _PROBLEM_SEVERITIES] if age <= _PROBE_EXPIRED else []
    merged = [_confirmed(finding, problems, age) for finding in findings]
    if age <= _PROBE_CURRENT:
        existing = [finding for finding in merged if finding.severity in _PROBLEM_SEVERITIES]
        merged += [result for result in problems if not any(_may_share_node(finding, result) for finding in existing)]
    return tuple(merged)


def _confirmed(finding: Finding, probed: Sequence[Finding], age: float) -> Finding:
    found = next((result for result in probed if _may_share_node(finding, result)), None)
    if found is None or finding.code not in _PACKET_CODES | _NO_CAUSE_CODES:
        return finding
    if finding.code in _NO_CAUSE_CODES:
        return replace(found, evidence=(*found.evidence, *finding.evidence)[:_MAX_EVIDENCE])
    evidence = Evidence(found.what, found.node, f"corotui network --prove, {age:.0f} s ago")
    return replace(
        finding, evidence=(evidence, *finding.evidence)[:_MAX_EVIDENCE], certain=finding.certain or found.certain
    )


def _may_share_node(finding: Finding, probed: Finding) -> bool:
    """True if the two findings can refer to the same node."""
    return finding.node is None or probed.node in (None, finding.node)
