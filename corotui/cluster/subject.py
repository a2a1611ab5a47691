"""What a finding is about, and its place in a diagnosis. The doctor's `assess/assessment.py` has the method."""

from collections.abc import Iterable
from enum import Enum, StrEnum, auto

from corotui.classes import dataclass


class Part(Enum):
    """A part of a cluster that can fail."""

    # A node
    NODE = auto()
    """The machine belongs to the cluster, has corosync installed, and has booted."""
    MACHINE = auto()
    """The machine is on, and reachable at all."""
    ACCESS = auto()
    """corotui can log in."""
    QUERIES = auto()
    """The tools that corotui runs there answer in time."""
    LOAD = auto()
    CPU_QUOTA = auto()
    SCHEDULING = auto()
    DISK = auto()
    # What corosync needs on a node
    PROGRAM = auto()
    """The executable, its libraries and its service."""
    RELEASE = auto()
    DIRECTORIES = auto()
    WRITABILITY = auto()
    """corosync could write to its directories."""
    SOCKET = auto()
    CONF = auto()
    LOADED_CONF = auto()
    KEY = auto()
    NAMES = auto()
    RESTARTS = auto()
    COROSYNC = auto()
    # The network of a node
    PORT = auto()
    """What is below the interface: a cable, or a member of a bridge or a bond."""
    INTERFACE = auto()
    ADDRESS = auto()
    SUBNET = auto()
    ROUTE = auto()
    FILTER = auto()
    """Whatever drops or rewrites packets on the node."""
    QUEUE = auto()
    # The paths between the nodes
    PATH = auto()
    """Packets arrive at all."""
    DELIVERY = auto()
    """All packets arrive."""
    LATENCY = auto()
    PACKET_SIZE = auto()
    RETRANSMITS = auto()
    LINK_STABILITY = auto()
    LINK = auto()
    # The cluster
    MEMBERSHIP = auto()
    AGREEMENT = auto()
    """The nodes have formed a membership, and report the same one."""
    UNITY = auto()
    """Only one partition acts as the cluster."""
    VOTES = auto()
    QNETD = auto()
    QDEVICE = auto()
    DEVICE_VOTE = auto()
    QUORUM = auto()
    DIRECTORY = auto()
    """The cluster directory lists the nodes that the cluster has."""
    PMXCFS = auto()
    SHARED_FILES = auto()
    """/etc/pve can be written."""
    # Pacemaker
    PACEMAKER = auto()
    STANDBY = auto()
    FENCING = auto()
    """A lost node is waiting for its fencing, and nothing prevents that."""
    RECOVERY = auto()
    """Pacemaker can act on a failure: it can fence, and is not in maintenance mode."""
    PLACEMENT = auto()
    """Pacemaker may start resources. This is why a resource is not recovered, and never why it has failed."""
    RESOURCE = auto()
    REDUNDANCY = auto()
    """A resource can run on all the nodes that it should."""
    SERVICE = auto()
    """Clients can use a service that Pacemaker has started."""
    DATA = auto()
    RETURN = auto()
    """A lost node can come back without being fenced again."""
    OPERATION = auto()
    """A change, a test or a repair that has begun, with its temporary settings."""
    OTHER = auto()
    """Nothing else depends on it."""


@dataclass(frozen=True, slots=True)
class Subject:
    """A part on one node."""

    part: Part
    node: str = ""
    """Empty for the whole cluster. For a part of a resource or service, this is its name."""


def subjects_on(nodes: Iterable[str], *parts: Part) -> tuple[Subject, ...]:
    """Return each of the parts on each of the nodes."""
    return tuple(Subject(part, node) for node in nodes for part in parts)


class Role(StrEnum):
    """The place of a finding in a diagnosis. The values appear in JSON."""

    PROBLEM = "problem"
    """A cause, or a symptom whose cause is unknown."""
    EFFECT = "effect"
    """A consequence of a problem."""
    RISK = "risk"
    """It explains nothing that is wrong now."""
    PAST = "past"
