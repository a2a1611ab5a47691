"""What corotui could not read on a node, and the line that says so."""

from collections.abc import Iterable
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import encode
from corotui.cluster.phrasing import format_list

_MAX_NODES = 4


class Topic(StrEnum):
    """What a query is about. The values appear in JSON. The topics that decide most come first."""

    QUORUM = "quorum"
    PACEMAKER = "pacemaker"
    CIB = "cib"
    DATA = "data"
    PROXMOX = "proxmox"
    FENCING = "fencing"
    FIREWALL = "firewall"
    ADDRESSES = "addresses"
    SERVICE = "service"
    PROCESSES = "processes"
    CONF = "conf"
    AUTHKEY = "authkey"
    SETTINGS = "settings"
    LINKS = "links"
    QDEVICE = "qdevice"
    LOGS = "logs"
    PATHS = "paths"
    ROUTES = "routes"
    QUEUES = "queues"
    NETWORK = "network"
    NAMES = "names"
    PORTS = "ports"
    DISKS = "disks"
    CLOCK = "clock"
    VERSION = "version"
    PACKAGES = "packages"
    PROGRAMS = "programs"
    SSH = "ssh"
    FILES = "files"
    COMPARISON = "comparison"
    CHANGES = "changes"
    SYSTEM = "system"


_PHRASES = {
    Topic.QUORUM: "the quorum",
    Topic.PACEMAKER: "Pacemaker's state",
    Topic.CIB: "Pacemaker's configuration",
    Topic.DATA: "the databases",
    Topic.PROXMOX: "/etc/pve",
    Topic.FENCING: "the fencing",
    Topic.FIREWALL: "the firewall",
    Topic.ADDRESSES: "the addresses",
    Topic.SERVICE: "the state of the services",
    Topic.PROCESSES: "the processes",
    Topic.CONF: "corosync.conf",
    Topic.AUTHKEY: "the authkey",
    Topic.SETTINGS: "corosync's running configuration",
    Topic.LINKS: "the links",
    Topic.QDEVICE: "the quorum device",
    Topic.LOGS: "the logs",
    Topic.PATHS: "the paths to the missing nodes",
    Topic.ROUTES: "the routes",
    Topic.QUEUES: "the network queues",
    Topic.NETWORK: "the network settings",
    Topic.NAMES: "the name resolution",
    Topic.PORTS: "the ports",
    Topic.DISKS: "the disks",
    Topic.CLOCK: "the clock",
    Topic.VERSION: "the installed version",
    Topic.PACKAGES: "the packages",
    Topic.PROGRAMS: "the programs and libraries that the service would use",
    Topic.SSH: "sshd's limit of sessions",
    Topic.FILES: "the cluster's files",
    Topic.COMPARISON: "the comparison with the other nodes",
    Topic.CHANGES: "the record of changes",
    Topic.SYSTEM: "the system's details",
}


class FailureKind(StrEnum):
    """How a tool has failed. The values appear in JSON."""

    MISSING = "missing"
    FAILED = "failed"
    TIMED_OUT = "timed-out"
    SILENT = "silent"
    CUT_OFF = "cut-off"


_CLAUSES = {
    FailureKind.MISSING: "is missing or cannot start",  # the loader also exits with 127 if a library is missing
    FailureKind.FAILED: "failed",
    FailureKind.TIMED_OUT: "timed out",
    FailureKind.SILENT: "printed nothing",
    FailureKind.CUT_OFF: "was cut off",
}


@dataclass(frozen=True, slots=True)
class ToolFailure:
    """A call that gave no answer. Reports store the fields by name."""

    tool: str
    """The program, or "" if the whole query has failed."""
    kind: FailureKind
    exit_code: int | None = None
    error: str = ""
    """The tool's error message, in one line and without secrets."""

    @property
    def clause(self) -> str:
        """A clause such as "nft failed"."""
        return f"{self.tool or 'the query'} {_CLAUSES[self.kind]}"

    @property
    def full_clause(self) -> str:
        """The clause with the tool's own words."""
        return f"{self.clause}: {self.error}" if self.error else self.clause


@dataclass(frozen=True, slots=True)
class QueryGap:
    """Something that was not read on a node. Nothing may be concluded from it, or be ruled out by it."""

    node: str
    topic: Topic
    failure: ToolFailure

    def to_json(self) -> dict[str, object]:
        document: dict[str, object] = encode(self)
        return document


def has_read(gaps: Iterable[QueryGap], *topics: Topic) -> bool:
    """True if none of the gaps concerns one of the topics."""
    return not any(gap.topic in topics for gap in gaps)


def cause_of(gaps: Iterable[QueryGap], topic: Topic) -> str:
    """Return why a topic was not read, as a clause such as "nft failed", or "" if it was read."""
    return next((gap.failure.clause for gap in gaps if gap.topic is topic), "")


def describe_gaps(gaps: Iterable[QueryGap], *, with_errors: bool = False) -> list[str]:
    """Return one line for each tool that has failed, such as "Not checked: the firewall on node3 (nft failed)."."""
    by_cause: dict[str, list[QueryGap]] = {}
    for gap in sorted(gaps, key=lambda gap: (list(Topic).index(gap.topic), gap.node)):
        cause = gap.failure.full_clause if with_errors else gap.failure.clause
        by_cause.setdefault(cause, []).append(gap)
    lines = []
    for cause, group in by_cause.items():
        topics = list(dict.fromkeys(_PHRASES[gap.topic] for gap in group))
        nodes = sorted({gap.node for gap in group})
        subject = f"{format_list(topics, most=3)} on {format_list(nodes, most=_MAX_NODES)}"
        lines.append(f"Not checked: {subject} ({cause}).")
    return lines
