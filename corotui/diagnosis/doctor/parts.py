"""The part of the cluster that each finding is about, unless its check names another one."""

from __future__ import annotations

from collections.abc import Sequence

from corotui.cluster.finding import Finding, Severity
from corotui.cluster.subject import Part, subjects_on

_CODES = {
    Part.NODE: "proxmox-node-removed not-a-member not-installed start-blocked",
    Part.MACHINE: "node-unreachable",
    Part.ACCESS: "no-access",
    Part.QUERIES: "tool-hung",
    Part.LOAD: "node-slow",
    Part.CPU_QUOTA: "cpu-limited",
    Part.SCHEDULING: "scheduling-pause",
    Part.DISK: "disk-room",
    Part.PROGRAM: "corosync-broken library-missing encryption-enforced",
    Part.RELEASE: "corosync-versions-differ corosync-series-differ",
    Part.DIRECTORIES: "state-directory log-directory-missing",
    Part.WRITABILITY: "disk-read-only",
    Part.SOCKET: "port-in-use already-running corosync-masked corosync-service-missing corosync-service-refused",
    Part.CONF: "conf-differs conf-refused config-version-lower not-in-nodelist not-configured",
    Part.LOADED_CONF: "running-differs authkey-not-loaded address-not-loaded packets-undecrypted packets-rejected",
    Part.KEY: "authkey-differs authkey-missing",
    Part.NAMES: "name-wrong name-on-loopback name-unresolved name-differs peer-on-loopback",
    Part.RESTARTS: "restarts",
    Part.COROSYNC: "daemon-stopped daemon-hung descriptors-used-up no-answer",
    Part.PORT: "port-down",
    Part.INTERFACE: "interface-down no-carrier",
    Part.ADDRESS: "address-gone address-misplaced address-on-port address-twice mac-twice arp-disabled neighbor-static",
    Part.SUBNET: "addresses-unread masks-differ no-common-network mtu-differs",
    Part.ROUTE: "route-missing route-wrong",
    Part.FILTER: "host-firewall host-firewall-out traffic-control conntrack-full source-address",
    Part.QUEUE: "queue-drops",
    Part.PATH: "silent-drop",
    Part.DELIVERY: "packet-loss",
    Part.LATENCY: "latency-high",
    Part.PACKET_SIZE: "path-mtu-small",
    Part.RETRANSMITS: "retransmits",
    Part.LINK_STABILITY: "link-flaps",
    Part.LINK: "link-down link-missing",
    Part.MEMBERSHIP: "unknown member-missing",
    Part.AGREEMENT: "settling views-disagree answer-unusable",
    Part.UNITY: "split-brain separate-rings",
    Part.VOTES: "votes-differ conf-expected-votes conf-two-node-nodes conf-two-node-tie-breaker",
    Part.QNETD: "qnetd-unreachable qnetd-unreached qdevice-name-clash",
    Part.QDEVICE: "qdevice-not-running",
    Part.DEVICE_VOTE: "qdevice-not-connected qdevice-vote-not-cast qdevice-no-vote",
    Part.QUORUM: "majority-lost quorum-unknown waits-for-all",
    Part.DIRECTORY: "changed-on-nodes",
    Part.PMXCFS: "pmxcfs-stopped pmxcfs-frozen pmxcfs-out-of-sync pmxcfs-blocked pmxcfs-conf-differs pmxcfs-local-mode "
    "pmxcfs-diverged proxmox-join-unfinished",
    Part.PACEMAKER: "pacemaker-stopped pacemaker-not-joined pacemaker-unknown pacemaker-configuration-invalid "
    "pacemaker-maintenance node-maintenance node-offline node-unhealthy shutdown-blocked resources-off",
    Part.STANDBY: "node-standby",
    Part.FENCING: "node-unclean",
    Part.RECOVERY: "fencing-loop",
    Part.RESOURCE: "resource-failed resource-stopped resource-not-promoted resource-disabled resource-unmanaged "
    "resource-action-slow resource-twice resource-misplaced resource-read-only "
    "resource-not-monitored resource-standby-unfit writes-blocked ticket-not-granted "
    "service-port-closed service-not-listening",
    Part.REDUNDANCY: "resource-instance-missing resource-no-failover",
    Part.RETURN: "return-unsafe",
    Part.DATA: "data-ahead data-crashed data-disk-full data-diverged data-locked data-missing data-outdated "
    "data-uncompared data-unread failed-stop-outdated",
    Part.OPERATION: "failover-test change-interrupted quorum-forced repair-hold replication-suspended "
    "fence-device-paused constraint-left-over",
}
OF_RESOURCES = frozenset({Part.RESOURCE, Part.REDUNDANCY, Part.SERVICE})
"""The parts that belong to a resource or a service, and not to a node."""
_PARTS = {code: part for part, codes in _CODES.items() for code in codes.split()}


def part_of(code: str) -> Part:
    """Return the part that a finding with this code is about."""
    return _PARTS.get(code, Part.OTHER)


def recorded_finding(code: str, nodes: Sequence[str] = (), links: tuple[int, ...] = ()) -> Finding:
    """Return an error of which only the code and the nodes were recorded, so that the assessment can compare it."""
    return Finding(Severity.ERROR, code, "", about=subjects_on(nodes or ("",), part_of(code)), links=links)


def affected_nodes(finding: Finding) -> set[str]:
    """Return the names of the nodes that a finding affects: `finding.node` if set, else the nodes in its evidence."""
    return {finding.node} if finding.node else {item.node for item in finding.evidence if item.node}


def is_same_fault(earlier: Finding, later: Finding) -> bool:
    """True if the later finding still reports what the earlier one did. A finding without a node stands for any."""
    if earlier.code != later.code:
        return False
    if earlier.code.startswith("resource-") or earlier.code == "fence-device-paused":
        is_other_node = bool(earlier.node and later.node) and earlier.node != later.node
        return earlier.place == later.place and not is_other_node
    return earlier.node is None or earlier.node in affected_nodes(later)
