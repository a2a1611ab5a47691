"""The impact of a change: what it does to quorum, nodes and resources, how long it takes, and how it is rolled back."""

from collections.abc import Iterable
from dataclasses import field, replace
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import NOT_STORED
from corotui.resets.consequences import IMPACT_UNKNOWN, Layer, Reset, StackRisk
from corotui.stack.pacemaker.data_loss import DataImpact
from corotui.stack.pacemaker.graph import Action


@dataclass(frozen=True, slots=True)
class Duration:
    """An estimated range of seconds."""

    shortest: int
    longest: int

    def times(self, count: int) -> Duration:
        """Return this duration multiplied by `count`."""
        return Duration(self.shortest * count, self.longest * count)

    def __str__(self) -> str:
        if self.shortest == self.longest:
            return f"{self.shortest} s"
        return f"{self.shortest} to {self.longest} s"


class QuorumEffect(StrEnum):
    """What a change does to quorum."""

    UNAFFECTED = "unaffected"
    """No running cluster member is stopped or reconfigured."""
    NOT_RUNNING = "not-running"
    """The cluster is not running yet."""
    NOT_COUNTED = "not-counted"
    """The cluster has no quorum provider that counts votes, or they were not read and most nodes stay members."""
    KEPT = "kept"
    INTERRUPTED = "interrupted"
    """Quorum is lost during the change and returns before the change ends."""
    LOST = "lost"
    """Quorum is lost and does not return until more nodes are started."""
    ABSENT = "absent"
    """The cluster has no quorum either before or after the change."""
    REGAINED = "regained"
    """The cluster has no quorum before the change and is quorate afterwards."""
    FORCED = "forced"
    """Nodes are removed from a cluster without quorum, which lowers the number of required votes."""


@dataclass(frozen=True, slots=True)
class VoteCount:
    """The present, total and required votes at one point during a change."""

    present: int
    total: int
    required: int


@dataclass(frozen=True, slots=True)
class QuorumImpact:
    """The effect of a change on quorum."""

    effect: QuorumEffect = QuorumEffect.UNAFFECTED
    votes: VoteCount | None = None
    """The lowest vote count during the change, or None if votes cannot be counted."""
    outage: Duration | None = None
    """The length of one quorum outage, or None if there is no outage or its length is unknown."""
    interruptions: int = 1
    """How often quorum is interrupted: once per node in a rolling restart."""
    awaited: tuple[str, ...] = ()
    """The stopped nodes without which quorum does not return, because wait_for_all is in effect."""
    is_minority: bool = False
    """True if nodes are removed while the members have fewer votes than their corosync.conf requires."""
    is_assumed: bool = field(default=False, metadata=NOT_STORED)
    """True if the daemons' votes were not read, so that the effect is the worst that corosync.conf allows."""

    @property
    def is_lost(self) -> bool:
        """True if a quorate cluster loses quorum, even briefly."""
        return self.effect in (QuorumEffect.INTERRUPTED, QuorumEffect.LOST)

    @property
    def is_taken(self) -> bool:
        """True if nodes are removed by members that have no majority."""
        return self.is_minority or self.effect is QuorumEffect.FORCED


class ResourceEffect(StrEnum):
    """What happens to the Pacemaker resources of a node whose corosync stops."""

    UNMANAGED = "unmanaged"
    """The resources keep running in maintenance mode."""
    LEFT_RUNNING = "left-running"
    """The resources are unmanaged, so they keep running on a node that does not rejoin."""
    MOVED = "moved"
    """Pacemaker moves the resources to other nodes, or stops those that cannot move."""
    STOPPED = "stopped"
    """Pacemaker stops on all nodes together, so the resources stop too."""


@dataclass(frozen=True, slots=True)
class ResourceImpact:
    """The effect of a change on the Pacemaker resources of one node."""

    node: str
    resources: tuple[str, ...]
    effect: ResourceEffect
    downtime: float = field(default=0.0, compare=False)
    """The last recorded stop and start time of the slowest resource, in seconds, or 0 if Pacemaker has no record.

    It is 0 for a node with a primary. Plans do not print it, because clients wait for more than one resource.
    """


class ServiceEffect(StrEnum):
    """What a change does to a service, from worst to best. The values appear in JSON."""

    STAYS_DOWN = "stays-down"
    """The service works now, and is down when the change has finished."""
    UNKNOWN = "unknown"
    INTERRUPTED = "interrupted"
    """No node provides the service during a part of the change."""
    SWITCHES_OVER = "switches-over"
    """The service stops or is demoted, and another node takes over immediately."""
    RESTARTS = "restarts"
    """The service stops or is demoted, and returns on the same node immediately."""
    STARTS = "starts"
    ALREADY_DOWN = "already-down"
    """The service is down before and after the change."""
    KEEPS_RUNNING = "keeps-running"
    """Clients can use the service throughout. It may migrate live, or lose instances that it does not need."""


_SPARED = (ServiceEffect.KEEPS_RUNNING, ServiceEffect.STARTS, ServiceEffect.ALREADY_DOWN)


@dataclass(frozen=True, slots=True)
class ServiceImpact:
    """The outcome of a change for one service."""

    service: str
    effect: ServiceEffect
    nodes: tuple[str, ...] = ()
    """Where the service runs or is promoted afterwards, by Pacemaker name. Empty if it is untouched or down."""
    until: tuple[str, ...] = ()
    """The nodes whose return ends the outage. Empty if there is no outage, or if no node's return ends it."""
    lacks_primary: bool = False
    """True if instances run afterwards, but none is promoted. After a start, the agent decides that later."""
    stays_unknown: bool = field(default=False, metadata=NOT_STORED)
    """True if the effect is unknown only because the service's present state is, and Pacemaker will leave it alone."""
    writes_wait: bool = False
    """True if the service may have too few synchronous standbys during the change or after it."""
    is_wait_unknown: bool = field(default=False, metadata=NOT_STORED)
    """True if `writes_wait` is set only because the query of the replication has failed."""
    interruptions: int | None = field(default=None, compare=False, metadata=NOT_STORED)
    """How often clients lose the service. None means once, if the effect is an interruption."""
    stops: int = field(default=1, compare=False, metadata=NOT_STORED)
    """The number of steps that stop an instance."""
    sources: tuple[str, ...] = field(default=(), compare=False, metadata=NOT_STORED)
    """Where the service runs or is promoted beforehand."""

    @property
    def interruption_count(self) -> int:
        if self.interruptions is not None:
            return self.interruptions
        return int(self.effect not in (*_SPARED, ServiceEffect.UNKNOWN))

    @property
    def waits(self) -> int:
        """How often writes may wait. Each stop counts, because the synchronous standby can change in between."""
        return self.stops if self.writes_wait else 0

    def repeated(self, times: int) -> ServiceImpact:
        """Return the outcome if it can recur in each of several steps."""
        interruptions = max(self.interruption_count, times) if self.interruption_count else 0
        return replace(self, interruptions=interruptions, stops=max(self.stops, times))


def worst_impacts(impacts: Iterable[ServiceImpact]) -> tuple[ServiceImpact, ...]:
    """Return the worst of these outcomes for each service."""
    ranks = list(ServiceEffect)
    worst: dict[str, ServiceImpact] = {}
    for impact in impacts:
        known = worst.setdefault(impact.service, impact)
        if ranks.index(impact.effect) < ranks.index(known.effect):
            worst[impact.service] = impact
        elif known.stays_unknown and impact.effect is not ServiceEffect.KEEPS_RUNNING:
            worst[impact.service] = replace(known, stays_unknown=impact.stays_unknown)
    return tuple(worst.values())


@dataclass(frozen=True, slots=True)
class BlockedShutdown:
    """A node on which Pacemaker would not finish its shutdown."""

    node: str
    resources: tuple[str, ...]
    """The resources that Pacemaker cannot stop on the node."""


class Rollback(StrEnum):
    """What corotui reverts if a step of the change fails."""

    AUTOMATIC = "automatic"
    """If a step fails, all nodes are restored to their previous state."""
    FAILED_NODE = "failed-node"
    """The previous packages are reinstalled on the failed node. Nodes that were already upgraded stay upgraded."""
    CONSTRAINT = "constraint"
    """The temporary constraint of a move is removed. Pacemaker then decides where the service runs."""
    STOP = "stop"
    """Nothing is reverted, but no further node is changed."""
    FAULT = "fault"
    """The fault of a failover test is removed, and the nodes are brought back. A reset cannot be reverted."""
    NONE = "none"


@dataclass(frozen=True, slots=True)
class Impact:
    """The consequences of a plan that an operator accepts by approving it.

    The required `--allow-*` flags are derived from the impact alone.
    """

    quorum: QuorumImpact = QuorumImpact()
    started: tuple[str, ...] = ()
    """Nodes that join the cluster."""
    restarted: tuple[str, ...] = ()
    """Cluster members on which corosync is restarted."""
    stopped: tuple[str, ...] = ()
    """Nodes that are stopped and stay in the configuration."""
    removed: tuple[str, ...] = ()
    """Nodes that are removed from the cluster."""
    layers: tuple[Layer, ...] = ()
    """The mechanisms that can reset or fence nodes of this cluster."""
    resets: tuple[Reset, ...] = ()
    """The nodes that are reset or fenced as a consequence of the change."""
    resets_all: bool = False
    """True if no node of the cluster escapes a reset."""
    rollback_resets: tuple[Reset, ...] = ()
    """Further nodes that a rollback can reset. Such a rollback is not automatic."""
    risks: tuple[StackRisk, ...] = ()
    """The conditions that the change introduces, under which a later event resets nodes or stops services."""
    resources: tuple[ResourceImpact, ...] = ()
    actions: tuple[Action, ...] = ()
    """What Pacemaker will do, in order, according to its own simulation. Nodes have their Pacemaker names."""
    down_services: tuple[str, ...] = ()
    """The services that work now and are down after the change, according to the simulation."""
    services: tuple[ServiceImpact, ...] = ()
    """The outcome for each of Pacemaker's services that is not disabled."""
    blocked_shutdowns: tuple[BlockedShutdown, ...] = ()
    is_simulated: bool = False
    """True if `actions` is complete. False if Pacemaker is not affected, or if it could not be simulated."""
    has_exact_nodes: bool = True
    """False if Pacemaker may start or promote resources on other nodes than `actions` names."""
    duration: Duration | None = None
    """The total time for all corosync restarts, or None if no member restarts or there is no estimate."""
    rollback: Rollback = Rollback.NONE
    rollback_restarts_all: bool = False
    """True if a rollback may have to restart corosync on all nodes simultaneously."""
    data: tuple[DataImpact, ...] = ()

    @property
    def is_unknown(self) -> bool:
        """True if something that the prediction of resets and resources needs could not be read."""
        return any(risk.code == IMPACT_UNKNOWN for risk in self.risks)

    @property
    def unknown_outcomes(self) -> tuple[str, ...]:
        """The services that the change may affect in a way that could not be predicted."""
        unknown = [service for service in self.services if service.effect is ServiceEffect.UNKNOWN]
        return tuple(service.service for service in unknown if not service.stays_unknown)

    @property
    def spares_services(self) -> bool:
        """True if no working service is interrupted, and no write has to wait."""
        if self.is_unknown or self.resets:
            return False
        return all(service.effect in _SPARED and not service.writes_wait for service in self.services)

    @property
    def rollback_interruptions(self) -> tuple[str, ...]:
        """The services that an automatic rollback can interrupt a second time, because it restores their nodes."""
        if self.rollback is not Rollback.AUTOMATIC:
            return ()
        return tuple(service.service for service in self.services if service.effect not in _SPARED)

    @property
    def lasting_outages(self) -> tuple[ServiceImpact, ...]:
        """The services that the change takes down and does not bring back."""
        return tuple(service for service in self.services if service.effect is ServiceEffect.STAYS_DOWN)


NO_IMPACT = Impact()
