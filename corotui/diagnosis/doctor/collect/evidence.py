"""The evidence collected from one node: its facts, its view of the cluster, and corosync's logs and counters.

Reports store these dataclasses by field name, so the fields must not be renamed.
"""

from collections.abc import Mapping
from dataclasses import field

from corotui.classes import dataclass
from corotui.cluster.gaps import QueryGap, Topic, has_read
from corotui.conf.host import parse_address
from corotui.diagnosis.doctor.collect.daemon_runs import DaemonRuns
from corotui.diagnosis.doctor.collect.injected_fault import InjectedFault
from corotui.diagnosis.doctor.collect.listeners import TcpListener
from corotui.diagnosis.doctor.collect.loaded_files import LoadedFiles
from corotui.diagnosis.doctor.collect.network_state import NetworkState
from corotui.monitor.liveness import LifeProbes
from corotui.monitor.model import ClientAttempt, NodeView
from corotui.monitor.node_report import KnetCounters, NodeReport
from corotui.monitor.pacemaker_checks.host import PacemakerHost
from corotui.monitor.quorum_device.qdevice import QdeviceReport
from corotui.monitor.quorum_device.qnetd import QnetdReport
from corotui.monitor.services.check_result import ServiceCheckResult
from corotui.past.ring.node_log import NodeLog
from corotui.stack.facts.daemons import DaemonProcess, Service
from corotui.stack.facts.model import IpAddress, NodeFacts
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.replication.stored import StoredData, UnreadData

_OPTIONAL_SECTIONS = frozenset(
    {"links", "names", "firewalld", "ufw", "nftables", "iptables", "ip6tables", "synchronised", "managers", "cloud"}
)
"""The facts whose tools wait for a daemon, a lock or a server. One timeout there says nothing about the node's load."""


@dataclass(frozen=True, slots=True)
class ConfTest:
    """The result of `corosync -t` on the node's own files. The test runs only if corosync is stopped."""

    code: int
    """Exit code: 0 if the configuration is valid, 8 if corosync rejects it."""
    text: str
    """The messages that corosync printed."""


@dataclass(frozen=True, slots=True)
class NodeEvidence:
    """All data that the doctor has collected from one node."""

    name: str
    """Name of the node."""
    view: NodeView
    """The state of the cluster as reported by this node."""
    error: str = ""
    """The reason why the node is unreachable. If set, no other data was collected."""
    next_step: str = ""
    """Advice on how to fix the connection failure in `error`, if any is available."""
    is_rejected: bool = False
    """True if sshd has presented a host key that corotui does not accept."""
    is_pending: bool = False
    """True in a preliminary result if the node has neither responded nor failed yet. `error` is then set too."""
    facts: NodeFacts = field(default_factory=lambda: NodeFacts("", 0.0))
    """The node's system facts, as collected by the facts script. Empty if the script failed."""
    report: NodeReport | None = None
    """The output of corosync's tools, from which `view` was built."""
    unit: Service = field(default_factory=Service)
    """The state of the corosync service."""
    processes: tuple[DaemonProcess, ...] = ()
    """The corosync daemon processes on the node."""
    journal: tuple[str, ...] = ()
    """The most recent journal lines about corosync, oldest first. Limited to 30 minutes if corosync is running."""
    ring_log: NodeLog | None = None
    """What `status` reads about the last hour. None if it was not read, as for an older report."""
    log: tuple[str, ...] = ()
    """The last lines of corosync's log file, oldest first."""
    stack_log: tuple[str, ...] = ()
    """Recent warnings and errors from Pacemaker, SBD, DLM, Proxmox VE and the kernel, oldest first."""
    loaded: LoadedFiles = field(default_factory=LoadedFiles)
    """The start times of the daemons, and the times of the files that they read."""
    runs: DaemonRuns = field(default_factory=DaemonRuns)
    """How the runs of corosync and Pacemaker have ended in the last hour."""
    network: NetworkState = field(default_factory=NetworkState)
    """The kernel's network settings that can affect cluster traffic."""
    listeners: tuple[TcpListener, ...] = ()
    injected: InjectedFault | None = None
    """The fault of a failover test. Its firewall rules are not in `facts`."""
    refused_logs: tuple[str, ...] = ()
    """Log files that were skipped as untrusted, in the form "PATH: REASON"."""
    drop_ins: tuple[str, ...] = ()
    """systemd drop-in files that modify corosync.service, in the form "PATH: SETTINGS"."""
    awaited_units: Mapping[str, int] = frozendict()
    """The units that corosync's start job is waiting for, with the seconds for which each has been starting."""
    conf_test: ConfTest | None = None
    """The result of `corosync -t`, or None if the test did not run."""
    directories: Mapping[str, str] = frozendict()
    """The state of each directory that corosync uses, by path: "ok", "missing", "read-only" or "full"."""
    counters: KnetCounters = frozendict()
    """knet's counters in the first sample."""
    counters_later: KnetCounters | None = None
    """knet's counters in the last sample, or None if the node was queried only once."""
    is_forming: bool = False
    """True if corosync started a membership change between the last two samples and has not completed it."""
    sent_again: int = 0
    """Number of messages that corosync retransmitted between the last two samples."""
    seconds_between: float = 0.0
    """Seconds between the first and the last sample."""
    large_packets: Mapping[str, bool] | None = None
    """Whether full-size test packets reach each peer address that small packets reach. None if not tested."""
    routes: Mapping[str, str] = frozendict()
    """The kernel's error message for each address in corosync.conf that the node has no route to."""
    ways: Mapping[str, str] = frozendict()
    """The outgoing interface for each routable address in corosync.conf ("lo" for the node's own addresses)."""
    neighbours: Mapping[str, str] = frozendict()
    """The MAC address in the neighbor table for each address in corosync.conf."""
    queues: Mapping[str, tuple[int, int]] = frozendict()
    """The numbers of packets sent and dropped by the transmit queue of each interface."""
    filtered: tuple[str, ...] = ()
    """Interfaces with an ingress or clsact qdisc, whose tc filters can drop any packet."""
    has_ipsec: bool = False
    """True if the node has an outbound IPsec policy."""
    scheduling_policy: int | None = None
    """The daemon's scheduling policy as in sched(7): 0 is normal, 2 is real-time. None if unknown."""
    qdevice: QdeviceReport | None = None
    """The state of the quorum device on this node, or None if it was not reported."""
    qnetd: QnetdReport | None = None
    """The state of the qnetd host, on one of the nodes."""
    pacemaker: Pacemaker | None = None
    """The state of Pacemaker. Only one node is queried for it, so this is None for all other nodes."""
    scheduler_input: Cib | None = None
    """Pacemaker's configuration and failures, on the node that has `pacemaker`."""
    scheduler_output: SchedulerOutput | None = None
    """What Pacemaker's tools report about a stopped resource, on the node that has `pacemaker`."""
    clients: Mapping[str, ClientAttempt] = frozendict()
    """The probes of the started services, by service, on the node that has `pacemaker`."""
    checks: tuple[ServiceCheckResult, ...] = ()
    """The results of the services' checks, on one of the nodes."""
    pacemaker_host: PacemakerHost | None = None
    """Pacemaker's service and logs on this node. None if there was no problem to explain."""
    stored: tuple[StoredData, ...] = ()
    """What the files of the node's databases show."""
    unread_data: tuple[UnreadData, ...] = ()
    """The databases whose files could not be read."""
    life_probes: LifeProbes | None = None
    """The attempts to reach this node in other ways, if the cluster waits for it."""
    daemon_logs: Mapping[str, tuple[str, ...]] = frozendict()
    """The end of the last run of each stopped daemon, by unit. Empty if there was no problem to explain."""
    profile: Mapping[str, str] = frozendict()
    """The packages, files and settings that are compared between nodes. Empty if they were not read completely."""
    hung: tuple[str, ...] = ()
    """A message for each command that timed out."""
    gaps: tuple[QueryGap, ...] = ()
    """What was not read. The fields of those topics have their defaults, which say nothing about the node."""
    left_out: tuple[str, ...] = ()
    """A message for each command whose output was truncated because it exceeded the size limits."""

    def has_read(self, *topics: Topic) -> bool:
        """True if the evidence of these topics is known, so that a thing that it lacks does not exist."""
        return has_read((*self.gaps, *self.view.gaps), *topics)

    @property
    def has_answered(self) -> bool:
        """True if the login has failed, although the machine's sshd works."""
        return self.is_rejected or self.view.login_failed

    @property
    def reachable(self) -> bool:
        """True if the node responded over SSH."""
        return not self.error

    @property
    def is_responsive(self) -> bool:
        """True if the node is reachable and corosync is not hung."""
        return self.reachable and not self.view.hung

    @property
    def is_down(self) -> bool:
        """True if corosync is neither running, starting nor stopping."""
        return self.reachable and not self.view.running and not self.processes and not self.is_changing

    @property
    def clock_offset(self) -> float:
        """Seconds by which the node's clock is ahead of the local clock, or 0.0 if unknown."""
        return 0.0 if self.facts.clock is None else self.facts.clock.offset / 1000

    @property
    def now(self) -> float:
        """The Unix time on the node's clock when the node was queried."""
        return self.view.taken_at + self.clock_offset

    @property
    def is_running(self) -> bool:
        """True if corosync is running and responds to queries."""
        return self.view.running and not self.view.hung

    @property
    def is_changing(self) -> bool:
        """True if the corosync service is starting or stopping.

        This includes an active service without a process: the daemon started after the process list was read.
        """
        has_started = self.unit.active == "active" and self.unit.main_pid > 0 and not self.processes
        return (self.unit.is_changing or has_started) and not self.view.running

    @property
    def is_waiting(self) -> bool:
        """True if systemd has queued the service behind other units, for example during boot."""
        return self.is_changing and self.unit.is_queued

    @property
    def is_slow(self) -> bool:
        """True if commands unrelated to corosync also timed out, so a timeout does not prove that corosync is hung."""
        sections = self.facts.hung_sections
        if len(sections) == 1 and sections[0] in _OPTIONAL_SECTIONS:
            return False
        return bool(self.facts.hung) and not self.is_frozen

    @property
    def is_frozen(self) -> bool:
        """True if the daemon is suspended by a signal or by the cgroup freezer."""
        return any(process.state in ("T", "F") for process in self.processes)

    @property
    def has_complete_facts(self) -> bool:
        """True if the facts script ran to completion, so a file that the script did not report is really missing.

        A timeout can end the script early. If the facts list network interfaces, the script was not interrupted.
        """
        return bool(self.facts.interfaces) or (bool(self.facts.taken_at) and not self.facts.hung)

    @property
    def has_no_conf(self) -> bool:
        """True if corosync.conf is known to be missing."""
        return self.has_complete_facts and self.facts.has_read(Topic.CONF) and self.conf is None

    @property
    def has_no_authkey(self) -> bool:
        """True if the authkey is known to be missing. Checking for the authkey requires root access."""
        is_known = self.has_complete_facts and self.facts.root and self.has_read(Topic.AUTHKEY)
        return is_known and self.facts.corosync.authkey is None

    @property
    def conf(self) -> bytes | None:
        """The exact contents of the node's corosync.conf, or None if the file does not exist."""
        text = self.facts.corosync.conf
        return None if text is None else text.encode("latin-1")


def resolved(facts: NodeFacts, address: str) -> tuple[IpAddress, ...]:
    """Return the IP addresses for an address in corosync.conf: the literal itself, or the node's resolver result."""
    if (literal := parse_address(address)) is not None:
        return (literal,)
    own = facts.own_name if address and address in (facts.hostname, facts.fqdn) else ()
    return facts.resolves.get(address, own)


def pacemaker_name(node: NodeEvidence, state: Pacemaker) -> str:
    """Return the name under which Pacemaker knows a node."""
    matches = [member for member in state.members if member.node_id == node.view.node_id and member.node_id]
    return min(matches, key=lambda member: not member.online).name if matches else node.name
