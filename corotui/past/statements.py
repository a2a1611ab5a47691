"""The base of everything that an incident report claims."""

from enum import Enum, StrEnum, auto

from corotui.classes import dataclass
from corotui.cluster.extent import Extent
from corotui.cluster.short_names import comparable_name
from corotui.logs.model import LogEvent


@dataclass(frozen=True, slots=True)
class Silence:
    """A period in which a node's log would have shown the opposite of a statement, and does not.

    `LogCoverage` creates these values.
    """

    node: str
    start: float
    end: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Statement:
    """A claim with the lines that show it. A claim that something did not happen also needs silences."""

    evidence: tuple[LogEvent, ...]
    silences: tuple[Silence, ...] = ()

    def __post_init__(self) -> None:
        if not self.evidence:
            raise ValueError(f"{type(self).__name__} has no evidence")
        if self.is_negative and not self.silences:
            raise ValueError(f"{type(self).__name__} has no log that would have shown the opposite")

    @property
    def is_negative(self) -> bool:
        """True if the statement says that something did not happen."""
        return False


class DamageKind(Enum):
    """What does not work. The comments give the subjects of the extent."""

    MEMBERSHIP = auto()  # nodes, as `comparable_name` returns them
    PACEMAKER = auto()  # the same
    SERVICE = auto()  # resources
    INSTANCE = auto()  # pairs of a resource and a node, as `instance_subject` returns them


@dataclass(frozen=True, slots=True)
class Damage:
    """Something that an incident has broken or that is broken now, and for how long."""

    kind: DamageKind
    extent: Extent


def instance_subject(resource: str, node: str) -> str:
    return f"{resource} {comparable_name(node)}"


class Confidence(StrEnum):
    """How well the logs support a statement."""

    CERTAIN = "certain"
    """A log line states it."""
    LIKELY = "likely"
    """It is inferred from several lines, or from their absence."""
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class SplitSide(Statement):
    """Nodes that formed a membership without the others."""

    nodes: tuple[str, ...]
    has_quorum: bool
    repeats: int = 0
    """How often the same membership was formed again."""


class FenceMethod(StrEnum):
    """How a node was fenced or reset."""

    DEVICE = "device"
    SBD_DISK = "sbd-disk"
    SBD_WATCHDOG = "sbd-watchdog"
    PROXMOX_WATCHDOG = "proxmox-watchdog"
    MANUAL = "manual"
    """A person confirmed that the node is down."""
    GUEST = "guest"
    """Pacemaker stopped the virtual machine or container of a guest node. `Fencing.device` is its resource."""


class FenceOutcome(StrEnum):
    """The result of a fencing."""

    SUCCEEDED = "succeeded"
    FAILED = "failed"
    ABANDONED = "abandoned"
    """The scheduler decided to fence the node, but never requested the fencing."""
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Fencing(Statement):
    """The fencing of one node, or its reset by a watchdog. A field that the logs do not show is empty."""

    target: str
    method: FenceMethod
    outcome: FenceOutcome
    at: float
    """The time of the result if there is one, otherwise of the decision."""
    confidence: Confidence = Confidence.CERTAIN
    """For a watchdog: CERTAIN if the node logged the reset, LIKELY if it logged the approach and then booted, and
    UNKNOWN if the other nodes only assumed the reset."""
    action: str = ""
    decided_by: str = ""
    requested_by: str = ""
    """The program that requested the fencing, if it was not Pacemaker's controller."""
    reason: str = ""
    """A quotation from the log."""
    executed_by: str = ""
    device: str = ""
    delay: float | None = None
    failed_attempts: int = 0
    error: str = ""
    booted_at: float | None = None
    """When the target booted afterwards. Without a boot, a device may only have cut off the node's storage."""
    ran_until: float | None = None
    """The time of a line which shows that the target was still running after a successful fencing."""

    @property
    def is_negative(self) -> bool:
        return self.outcome is FenceOutcome.ABANDONED or self.ran_until is not None


class DowntimeKind(StrEnum):
    """What was unavailable."""

    QUORUM = "quorum"
    RESOURCE = "resource"
    PROMOTED_ROLE = "promoted-role"


class DowntimeEnding(StrEnum):
    """What the logs show about the end of a downtime."""

    RECOVERED = "recovered"
    RECOVERED_BY = "recovered-by"
    """It was running again at `end`. The logs that would show an earlier start are missing."""
    STARTING = "starting"
    """The start or promotion began at `end`. Its result is not in the logs."""
    NODE_DOWN = "node-down"
    """A node without quorum was reset or stopped at `end`."""
    REMOVED = "removed"
    """The resource was deleted from the configuration at `end`."""
    ONGOING = "ongoing"
    """It had not ended by the end of the silences."""
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Downtime(Statement):
    """A period in which a service was down, or nodes had no quorum."""

    kind: DowntimeKind
    start: float
    """The last time at which it may still have worked if `at_most` is known. Otherwise, the first sign of failure."""
    end: float | None
    """None if the ending is `ongoing` or `unknown`."""
    at_least: float
    """The lower bound in seconds."""
    at_most: float | None
    """The upper bound in seconds, or None if the logs give none."""
    resource: str = ""
    nodes: tuple[str, ...] = ()
    """The nodes without quorum, or the node on which the resource ran before."""
    recovered_on: str = ""
    ending: DowntimeEnding = DowntimeEnding.RECOVERED
    may_be_clone: bool = False
    """True if the resource may have had further instances, so that only its downtime on `nodes` is known."""
    was_unmanaged: bool = False
    """True if maintenance mode kept Pacemaker from recovering the resource for a part of the time."""
    kept_running: bool = False
    """True if the lost node ran the resource all the time. Only the clients that were cut off from it had none."""

    @property
    def is_negative(self) -> bool:
        return self.ending is DowntimeEnding.ONGOING


@dataclass(frozen=True, slots=True)
class Overlap(Statement):
    """A period in which a resource was active, or promoted, on both sides of a split."""

    resource: str
    nodes: tuple[str, ...]
    """The node that had it already, and the node that started or promoted it at `start`."""
    start: float
    at_least: float
    """The seconds until one of the nodes began to end it, or until its log ends."""
    is_promoted: bool


@dataclass(frozen=True, slots=True)
class ClockOffset(Statement):
    """The seconds by which a node logged a membership later than the other nodes did."""

    node: str
    seconds: float
