"""The result of a resilience review."""

from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import encode
from corotui.cluster.finding import Finding, Severity
from corotui.cluster.gaps import QueryGap
from corotui.resets.consequences import Reset
from corotui.stack.pacemaker.data_loss import DataImpact


class Component(StrEnum):
    """The kind of component that fails."""

    NODE = "node"
    LINK = "link"
    DEVICE = "quorum-device"


@dataclass(frozen=True, slots=True)
class SingleFailure:
    """A supposed failure of one component, and the membership that results from it."""

    component: Component
    subject: str
    """The node name, the link number, or the host of the quorum device."""
    lost: tuple[str, ...] = ()
    """The nodes that are not in the surviving partition."""
    survivors: tuple[str, ...] = ()
    """The partition that keeps quorum. If none does, all nodes that are still running."""
    keeps_quorum: bool = True
    votes: int | None = None
    """The votes of the strongest partition, or None if votes are not counted."""
    total_votes: int | None = None
    is_race: bool = False
    """True if several partitions stay active. `survivors` is then only one of the possible winners."""


class FencingMethod(StrEnum):
    """How a lost node is made harmless."""

    DEVICE = "device"
    WATCHDOG = "watchdog"
    """The node resets itself, and its peers wait long enough to be sure of that."""
    NO_DEVICE = "no-device"
    """No working device covers the node, so its resources are blocked."""
    NO_QUORUM = "no-quorum"
    """No partition has the quorum that fencing needs."""
    DISABLED = "disabled"
    """Pacemaker assumes that the node is off, without making sure."""
    POSTPONED = "postponed"
    """Pacemaker fences no node while it manages no resource, as in maintenance mode."""
    NOT_USED = "not-used"
    """Nothing runs above corosync that would fence the node."""
    UNKNOWN = "unknown"
    """Pacemaker's configuration, or the settings of the node, could not be read."""


@dataclass(frozen=True, slots=True)
class PredictedFencing:
    """How one lost node is fenced."""

    node: str
    method: FencingMethod
    devices: tuple[str, ...] = ()
    executors: tuple[str, ...] = ()
    """The surviving nodes that can use the devices. A node that monitors a device comes first."""
    earliest: int = 0
    """The seconds from the failure until fencing, without the time that a power switch needs."""
    latest: int = 0
    """Like `earliest`, with the longest random delay."""


class Fate(StrEnum):
    """What happens to a service."""

    MOVES = "moves"
    PROMOTED = "promoted"
    """Another instance becomes the primary."""
    RESTARTS = "restarts"
    DOWN = "down"
    """The service stays down until the failure is repaired."""
    NO_PRIMARY = "no-primary"
    """Instances keep running, but none is promoted."""
    TWICE = "twice"
    """The service runs in several partitions at once."""
    UNKNOWN = "unknown"
    """Pacemaker's reaction could not be simulated."""

    @property
    def is_outage(self) -> bool:
        """True if the service does not recover without an operator."""
        return self in (Fate.DOWN, Fate.NO_PRIMARY, Fate.TWICE)


class Caveat(StrEnum):
    """What an outcome depends on, beyond what Pacemaker's scheduler knows."""

    AGENT = "depends-on-agent"
    """corotui does not know whether the agent changes its promotion scores after the failure."""
    ELECTION = "agent-elects"
    """The agent chooses the new primary, so the node may be another one."""
    REGISTRATION = "needs-registration"
    """The former primary stays out of the replication until an operator registers it."""
    REPAIR = "needs-repair"
    """The former primary cannot start until an operator has repaired it."""
    NO_CURRENT_DATA = "no-current-data"
    """No standby replicates."""
    STATE_UNKNOWN = "state-unknown"
    """Pacemaker does not know whether the resource is running now."""


@dataclass(frozen=True, slots=True)
class ServiceOutcome:
    """The effect of a failure on one resource of a service. Resources that are not affected are not listed."""

    service: str
    fate: Fate
    node: str = ""
    """The node on which the service starts or is promoted."""
    part_of: str = ""
    """The name of the service that the resource belongs to."""
    caveat: Caveat | None = None


class TrialStatus(StrEnum):
    """What the failover tests have shown about a failure."""

    NEVER = "never-tested"
    PASSED = "passed"
    FAILED = "failed"
    CHANGED = "changed"
    """The test passed, but the configuration has changed since."""
    UNCONFIRMED = "unconfirmed"
    """The test passed, but the configuration could not be read, then or now."""


@dataclass(frozen=True, slots=True)
class LastTest:
    """The failover test that counts for one failure. If there is none, only the status is set."""

    status: TrialStatus
    at: float | None = None
    """The time of the fault, in Unix seconds."""
    case: str = ""
    verdict: str = ""
    has_changed: bool | None = None
    """True if the configuration has changed since, or None if that is unknown."""

    @property
    def has_passed(self) -> bool:
        return self.status is TrialStatus.PASSED

    @property
    def has_ever_passed(self) -> bool:
        """True if the test has passed, also with another configuration."""
        return self.status not in (TrialStatus.NEVER, TrialStatus.FAILED)


@dataclass(frozen=True, slots=True)
class FailureOutcome:
    """Everything that follows from one failure."""

    failure: SingleFailure
    fencing: tuple[PredictedFencing, ...] = ()
    resets: tuple[Reset, ...] = ()
    """The nodes that reset themselves although they did not fail."""
    services: tuple[ServiceOutcome, ...] = ()
    recovery_seconds: int | None = None
    """The estimated time from the failure until the services that recover run again, or None if there is none."""
    last_test: LastTest | None = None
    """None without a cluster directory, whose journal has the tests."""
    waiting_writes: tuple[str, ...] = ()
    """The services that keep their primary, but lose a synchronous standby."""
    data: tuple[DataImpact, ...] = ()
    """What each promotion loses."""

    @property
    def unknown_services(self) -> list[str]:
        """The resources that the failure may or may not take down."""
        return [service.service for service in self.services if service.fate is Fate.UNKNOWN]

    @property
    def outages(self) -> tuple[ServiceOutcome, ...]:
        """The services that do not recover without an operator."""
        return tuple(service for service in self.services if service.fate.is_outage)


@dataclass(frozen=True, slots=True)
class Review:
    """The outcome of each single failure, and the findings about the cluster's resilience."""

    outcomes: tuple[FailureOutcome, ...] = ()
    findings: tuple[Finding, ...] = ()
    acknowledged: tuple[Finding, ...] = ()
    """The findings that cluster.toml acknowledges. They do not affect the exit code."""
    unreachable: tuple[str, ...] = ()
    limits: tuple[str, ...] = ()
    """Sentences about what the review could not see or has assumed."""
    unchecked: tuple[str, ...] = ()
    """The unreachable nodes for which that is not a fault."""
    gaps: tuple[QueryGap, ...] = ()

    @property
    def is_resilient(self) -> bool:
        """True if there is no error that the operator has not acknowledged."""
        return not any(finding.severity is Severity.ERROR for finding in self.findings)

    def to_json(self) -> dict[str, object]:
        return {
            "resilient": self.is_resilient,
            "outcomes": encode(self.outcomes),
            "findings": [finding.to_json() for finding in self.findings],
            "acknowledged": [finding.to_json() for finding in self.acknowledged],
            "unreachable": list(self.unreachable),
            "limits": list(self.limits),
        }
