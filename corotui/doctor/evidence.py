"""The evidence of one node: its facts, its view of the ring, and the traces of its daemon."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from corotui.conf.host import parse_address
from corotui.facts.daemons import DaemonProcess, Service
from corotui.facts.model import IpAddress, NodeFacts
from corotui.ring.model import NodeView
from corotui.ring.node_report import KnetCounters, NodeReport
from corotui.ring.pacemaker import Pacemaker
from corotui.ring.qdevice import QdeviceReport


@dataclass(frozen=True, slots=True)
class ConfTest:
    """Result of `corosync -t` on the node's own files; it runs only where no corosync does."""

    code: int
    """Exit code: 0 accepted, 8 refused."""
    text: str
    """What it printed."""


@dataclass(frozen=True, slots=True)
class NodeEvidence:
    """All that the doctor knows of one node."""

    name: str
    """Name of the node."""
    view: NodeView
    """The ring as the node sees it."""
    error: str = ""
    """Why the node could not be reached; then all other fields are empty."""
    next_step: str = ""
    """What to do about `error`, as the connection says; "" where it knows nothing."""
    is_pending: bool = False
    """True in an early result if the node has neither responded nor failed yet. `error` is set too."""
    facts: NodeFacts = field(default_factory=lambda: NodeFacts("", 0.0))
    """What its facts script reports; empty where that script failed."""
    report: NodeReport | None = None
    """The report from which `view` was made."""
    unit: Service = field(default_factory=Service)
    """corosync's service."""
    processes: tuple[DaemonProcess, ...] = ()
    """Corosync's processes that are daemons of this node."""
    journal: tuple[str, ...] = ()
    """The last lines without control characters, oldest first; of 30 minutes where corosync runs."""
    log: tuple[str, ...] = ()
    """The last lines of corosync's own log file, without control characters, oldest first."""
    refused_logs: tuple[str, ...] = ()
    """Log files that were not read, as "PATH: why"."""
    drop_ins: tuple[str, ...] = ()
    """Files of the operator that change corosync's unit, as "PATH: SETTINGS"."""
    conf_test: ConfTest | None = None
    """None where `corosync -t` did not run."""
    directories: Mapping[str, str] = field(default_factory=dict)
    """Path -> "ok", "missing", "read-only" or "full"."""
    counters: KnetCounters = field(default_factory=dict)
    """knet's counters at the first look."""
    counters_later: KnetCounters | None = None
    """knet's counters at the last look, None where the node was asked only once."""
    is_forming: bool = False
    """Whether the daemon looked for members between the last two looks, and was in no ring at the last one."""
    sent_again: int = 0
    """Messages of the ring that the daemon had to send again between the last two looks."""
    seconds_between: float = 0.0
    """Seconds from the first look to the last."""
    large_packets: Mapping[str, bool] | None = None
    """IP address of another node -> whether packets of full size get there, where small ones do; None where that was
    not tried."""
    routes: Mapping[str, str] = field(default_factory=dict)
    """Address in its corosync.conf -> why the kernel sends nothing there; addresses with a route are left out."""
    ways: Mapping[str, str] = field(default_factory=dict)
    """Address in its corosync.conf with a route -> the interface by which the kernel sends, "lo" for its own."""
    neighbours: Mapping[str, str] = field(default_factory=dict)
    """Address in its corosync.conf -> the hardware address that answers for it."""
    queues: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    """Interface -> how many packets its queue has sent, and how many it has dropped."""
    filtered: tuple[str, ...] = ()
    """Interfaces with a place for filters of tc, which may drop any packet."""
    has_ipsec: bool = False
    """Whether IPsec has a say in what the node sends."""
    scheduling_policy: int | None = None
    """How the kernel schedules the daemon, as in sched(7): 0 as any program, 2 realtime; None where unknown."""
    qdevice: QdeviceReport | None = None
    """What the node says of its quorum device, None if it did not answer."""
    pacemaker: Pacemaker | None = None
    """The state of Pacemaker as this node tells it; None if another node was asked, or if none answered."""
    hung: tuple[str, ...] = ()
    """Tools that did not end in time, a sentence for each."""
    left_out: tuple[str, ...] = ()
    """Answers that were longer than a node's can be, a sentence for each."""

    @property
    def reachable(self) -> bool:
        """Whether the node answered."""
        return not self.error

    @property
    def answers(self) -> bool:
        """Whether the node answers, and so does its corosync if it runs."""
        return self.reachable and not self.view.hung

    @property
    def is_down(self) -> bool:
        """Whether no corosync runs there, and none is starting now."""
        return self.reachable and not self.view.running and not self.processes and not self.is_changing

    @property
    def clock_offset(self) -> float:
        """Seconds by which the node's clock, that of its log, is ahead of the operator's; 0.0 where that is unknown."""
        return 0.0 if self.facts.clock is None else self.facts.clock.offset / 1000

    @property
    def now(self) -> float:
        """What the node's clock said when it was asked, in Unix seconds."""
        return self.view.taken_at + self.clock_offset

    @property
    def runs(self) -> bool:
        """Whether its corosync runs and answers."""
        return self.view.running and not self.view.hung

    @property
    def is_changing(self) -> bool:
        """Whether its service is starting or stopping now.

        If the service runs and no daemon was found, the daemon has started after the search for it.
        """
        has_started = self.unit.active == "active" and self.unit.main_pid > 0 and not self.processes
        return (self.unit.is_changing or has_started) and not self.view.running

    @property
    def is_waiting(self) -> bool:
        """Whether systemd holds the service back until others have started, as while the machine boots."""
        return self.is_changing and self.unit.is_queued

    @property
    def is_slow(self) -> bool:
        """Whether other tools than corosync's did not end in time either. Then corosync's silence proves nothing."""
        return bool(self.facts.hung) and not self.is_frozen

    @property
    def is_frozen(self) -> bool:
        """Whether a signal or a control group keeps its daemon from running on."""
        return any(process.state in ("T", "F") for process in self.processes)

    @property
    def has_whole_facts(self) -> bool:
        """Whether its facts are whole, so that a file that they do not have is really missing on the node.

        If a tool hung, the facts script may have been ended early. It had come to its end if there are interfaces,
        which every node has.
        """
        return bool(self.facts.interfaces) or (bool(self.facts.taken_at) and not self.facts.hung)

    @property
    def has_no_authkey(self) -> bool:
        """Whether the node certainly has no key. Only root can see that."""
        return self.has_whole_facts and self.facts.root and self.facts.corosync.authkey is None

    @property
    def conf(self) -> bytes | None:
        """The node's corosync.conf, byte for byte; None where there is none."""
        text = self.facts.corosync.conf
        return None if text is None else text.encode("latin-1")


def resolved(facts: NodeFacts, address: str) -> tuple[IpAddress, ...]:
    """The IP addresses that a written address means on a node: itself, or what the node's resolver returned."""
    if (literal := parse_address(address)) is not None:
        return (literal,)
    own = facts.own_name if address and address in (facts.hostname, facts.fqdn) else ()
    return facts.resolves.get(address, own)
