"""Lists the checks of the nodes' evidence in their order, and runs them. Pure.

`diagnose.py` runs the two checks that also need the logs or corotui's own records.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial

from corotui.cluster.finding import Finding, Severity
from corotui.diagnosis.doctor.checks import (
    client_ports,
    daemon,
    daemon_loops,
    data,
    dead_nodes,
    discarded_packets,
    failover_test,
    files,
    general_checks,
    health,
    host_network,
    instability,
    interfaces,
    latency,
    logged_errors,
    network,
    outdated,
    pacemaker,
    packets,
    proxmox,
    proxmox_nodes,
    qnetd,
    quorum,
    readdressed,
    replication_ports,
)
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.collect.injected_fault import InjectedFaultKind
from corotui.diagnosis.doctor.parts import is_same_fault
from corotui.logs.messages import start_reasons
from corotui.monitor.membership import unchecked_findings

ClusterCheck = Callable[[DiagnosisContext], Iterable[Finding]]
NodeCheck = Callable[[DiagnosisContext, NodeEvidence], Iterable[Finding]]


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


_CHECKS: tuple[ClusterCheck, ...] = (
    # The faults of a failover test need no fix.
    _injected(InjectedFaultKind.CLUSTER_TRAFFIC),
    _injected(InjectedFaultKind.DEVICE_TRAFFIC),
    _injected(InjectedFaultKind.KILLED),
    _injected(InjectedFaultKind.STANDBY),
    _per_node(failover_test.expired_table, lambda node: node.reachable),
    # Nothing else is reported or offered for a node that does not belong to the cluster.
    _per_node(proxmox_nodes.non_members, lambda node: True),
    _per_node(proxmox_nodes.diverged, lambda node: node.reachable),
    _per_node(files.not_a_member, lambda node: node.has_complete_facts),
    # On Proxmox VE, these causes would otherwise get a fix that pmxcfs undoes or that cannot work.
    proxmox.local_edit,
    proxmox.own_name_wrong,
    proxmox.shared_address,
    # Faults that prevent corosync from starting.
    _per_node(daemon.service_unusable, lambda node: node.is_down),
    _per_node(_start_failure(start_reasons.NAME), lambda node: node.reachable),
    _per_node(_start_failure(start_reasons.LIBRARY), lambda node: node.reachable),
    _per_node(_start_failure(start_reasons.STATE), lambda node: node.reachable),
    # Faults in the kernel's network state, from the bottom up.
    interfaces.dead_interfaces,
    _per_node(host_network.netmask_wrong, lambda node: bool(node.processes)),
    _per_node(host_network.port_down, lambda node: bool(node.processes)),
    _per_node(host_network.address_unusable, lambda node: bool(node.processes)),
    _per_node(host_network.static_neighbor, lambda node: bool(node.processes)),
    # Checks shared with `corotui check`.
    general_checks.link_findings,
    general_checks.port_held,
    general_checks.disk_full,
    general_checks.mtu_hang,
    partial(general_checks.other_findings, severity=Severity.ERROR),
    network.duplicate_address,
    # Root's SSH keys are in /etc/pve, so pmxcfs can explain an unreachable node.
    _per_node(proxmox_nodes.unfinished_join, lambda node: True),
    proxmox.daemon_faults,
    # The corosync daemon.
    _per_node(daemon.unreachable, lambda node: not node.reachable),
    _per_node(daemon.not_installed, lambda node: node.is_down),
    _per_node(daemon_loops.daemon_loops, lambda node: node.reachable),
    # During boot, missing addresses and failed name lookups are not faults.
    _per_node(daemon.service_in_transition, lambda node: node.is_waiting),
    _per_node(daemon.service_in_transition, lambda node: node.is_changing),
    _per_node(daemon.out_of_descriptors, lambda node: node.view.hung),
    _per_node(daemon.too_slow, lambda node: node.view.hung),
    _per_node(daemon.hung, lambda node: node.view.hung),
    _per_node(daemon.running_outside_service, lambda node: node.reachable),
    files.encryption_enforced,
    _per_node(_start_failure(*daemon.CONF_REASONS), lambda node: node.reachable),
    _per_node(_start_failure(start_reasons.AUTHKEY), lambda node: node.reachable),
    _per_node(_start_failure(start_reasons.LOG), lambda node: node.reachable),
    # A node's network configuration.
    network.firewall_while_hung,
    _per_node(network.address_gone, lambda node: bool(node.facts.interfaces)),
    readdressed.readdressed,
    _per_node(network.address_misplaced, lambda node: node.reachable),
    _per_node(network.route_missing, lambda node: bool(node.routes)),
    _per_node(network.route_wrong, lambda node: bool(node.ways)),
    _per_node(network.nat_redirect, lambda node: bool(node.facts.firewalls)),
    _per_node(network.queue_drops, lambda node: bool(node.queues)),
    _per_node(host_network.traffic_control, lambda node: bool(node.processes)),
    _per_node(host_network.conntrack_full, lambda node: node.reachable),
    network.firewall_closed,
    network.firewall_rules,
    # A node's files, followed by faults that may be their consequences.
    _per_node(files.not_configured, lambda node: node.reachable),
    _per_node(files.conf_damaged, lambda node: node.is_running),
    files.authkey_wrong,
    _per_node(files.conf_missing, lambda node: node.has_complete_facts),
    partial(files.conf_differs, splits_ring=True),
    partial(files.conf_differs, splits_ring=False),
    files.conf_not_applied,
    files.conf_loaded_by_some,
    _per_node(files.running_conf_differs, lambda node: node.is_running),
    _per_node(daemon.directory_unusable, lambda node: node.facts.root),
    _per_node(daemon.stopped, lambda node: node.is_down),
    # What the running daemons have loaded, and the packets that they discard.
    _per_node(outdated.address_not_loaded, lambda node: node.is_running),
    discarded_packets.undecrypted,
    discarded_packets.rejected,
    discarded_packets.foreign_packets,
    _per_node(host_network.cpu_limited, lambda node: bool(node.processes)),
    # The network between the nodes, and the cluster as a whole.
    _per_node(quorum.paused_between_samples, lambda node: node.is_running),
    packets.link_missing,
    latency.latency_high,
    packets.packets_lost,
    packets.links_lost,
    _per_node(quorum.unexplained, lambda node: node.is_responsive),
    _per_node(quorum.answer_unusable, lambda node: node.is_responsive),
    quorum.split_brain,
    quorum.unexpected_members_or_votes,
    qnetd.name_clash,
    quorum.qdevice_faults,
    health.missing_votes,
    quorum.unhealthy_without_cause,
    quorum.forced_quorum,
    quorum.membership_forming,
    _per_node(quorum.scheduling_pause, lambda node: node.reachable),
    # Pacemaker.
    pacemaker.pacemaker_problems,
    client_ports.closed_ports,
    replication_ports.blocked_replication,
    client_ports.unused_addresses,
    client_ports.failed_probes,
    # Proxmox VE.
    proxmox.other_faults,
    # Problems that do not affect the cluster yet.
    proxmox.unsafe_settings,
    outdated.key_not_loaded,
    _per_node(host_network.bond_degraded, lambda node: node.reachable),
    _per_node(general_checks.missing_evidence, lambda node: node.reachable),
    partial(general_checks.other_findings, severity=Severity.WARNING),
    packets.path_mtu_small,
    packets.excessive_retransmits,
    _per_node(daemon.not_enabled, lambda node: node.reachable),
    _per_node(daemon.pacemaker_not_enabled, lambda node: node.reachable),
    _per_node(files.authkey_readable, lambda node: node.reachable),
    _per_node(daemon.no_realtime, lambda node: node.is_running),
    files.pings_outdated,
    _per_node(daemon.log_not_read, lambda node: node.reachable),
    quorum.repeated_restarts,
    instability.recently_lost,
    instability.links_flap,
    # What the daemons log, if nothing above accounts for it.
    logged_errors.ongoing_errors,
    logged_errors.recent_errors,
    _per_node(outdated.restart_pending, lambda node: node.reachable),
    # The databases' files, and what earlier repairs have left.
    data.data_findings,
    dead_nodes.paused_devices,
    # Whether any of the above has cost quorum.
    quorum.quorum_lost,
    lambda context: unchecked_findings(context.ring),
)
"""All checks, the more specific ones first. A check that concludes by elimination reads the earlier findings."""
CAUSE_COUNT = len(_CHECKS)
"""The number of checks in a diagnosis."""


def run_checks(context: DiagnosisContext) -> list[Finding]:
    """Return what the checks have found, in their order."""
    found: list[Finding] = []
    context = replace(context, checked=tuple(general_checks.check(context)))
    for check in _CHECKS:
        current = replace(context, found=tuple(found))
        found += [finding for finding in check(current) if not _is_known(finding, current.found)]
    return found


def _is_known(finding: Finding, found: Sequence[Finding]) -> bool:
    """True if a more specific check has reported the same fault of the same node, as at least as severe."""
    for earlier in found:
        is_as_severe = earlier.severity.rank <= finding.severity.rank
        if finding.node and earlier.node and is_as_severe and is_same_fault(earlier, finding):
            return True
    return False
