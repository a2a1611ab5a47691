"""Event kinds and their typed fields. The values and field names are stored and appear in JSON output."""

from enum import StrEnum
from typing import Final

from corotui.classes import dataclass


class EventKind(StrEnum):
    """The type of a cluster event. guide/monitoring.md lists the fields of each kind."""

    NODE_JOINED = "node-joined"
    NODE_LEFT = "node-left"
    NODE_LOST = "node-lost"
    NODE_FENCED = "node-fenced"
    FENCING_FAILED = "fencing-failed"
    NODE_REBOOTED = "node-rebooted"
    CLUSTER_SPLIT = "cluster-split"
    CLUSTER_MERGED = "cluster-merged"
    MEMBERSHIP_REFORMED = "membership-reformed"
    QUORUM_LOST = "quorum-lost"
    QUORUM_REGAINED = "quorum-regained"
    QUORUM_UNKNOWN = "quorum-unknown"
    QUORUM_CONFIRMED = "quorum-confirmed"
    NODE_UNREACHABLE = "node-unreachable"
    NODE_REACHABLE = "node-reachable"
    COROSYNC_HUNG = "corosync-hung"
    COROSYNC_RESPONDING = "corosync-responding"
    COROSYNC_STOPPED = "corosync-stopped"
    COROSYNC_STARTED = "corosync-started"
    COROSYNC_PAUSED = "corosync-paused"
    CLOCK_CHANGED = "clock-changed"
    TOKEN_LATE = "token-late"  # noqa: S105 - totem's token, not a secret
    TOKEN_LOST = "token-lost"  # noqa: S105 - totem's token, not a secret
    CONFIG_RELOADED = "config-reloaded"
    QDEVICE_VOTE_LOST = "qdevice-vote-lost"
    QDEVICE_VOTE_RESTORED = "qdevice-vote-restored"
    LINK_DOWN = "link-down"
    LINK_UP = "link-up"
    LINK_FLAPPING = "link-flapping"
    LINK_STABLE = "link-stable"
    LATENCY_HIGH = "latency-high"
    LATENCY_NORMAL = "latency-normal"
    PACKET_LOSS_HIGH = "packet-loss-high"
    PACKET_LOSS_NORMAL = "packet-loss-normal"
    RETRANSMITS_HIGH = "retransmits-high"
    RETRANSMITS_NORMAL = "retransmits-normal"
    RESOURCE_FAILED = "resource-failed"
    RESOURCE_STARTED = "resource-started"
    RESOURCE_STOPPED = "resource-stopped"
    RESOURCE_MOVED = "resource-moved"
    RESOURCE_PROMOTED = "resource-promoted"
    RESOURCE_DEMOTED = "resource-demoted"
    REPLICATION_BROKEN = "replication-broken"
    REPLICATION_RESTORED = "replication-restored"
    CHECK_FAILED = "check-failed"
    CHECK_RESTORED = "check-restored"
    SERVICE_DOWN = "service-down"
    SERVICE_RESTORED = "service-restored"
    STANDBY_STARTED = "standby-started"
    STANDBY_ENDED = "standby-ended"
    MAINTENANCE_STARTED = "maintenance-started"
    MAINTENANCE_ENDED = "maintenance-ended"
    DIAGNOSED = "diagnosed"
    OPERATION = "operation"
    NOT_MONITORED = "not-monitored"
    UNKNOWN = "unknown"


HISTORY_ONLY: Final = frozenset({EventKind.OPERATION, EventKind.TOKEN_LOST, EventKind.NOT_MONITORED, EventKind.UNKNOWN})
"""Event kinds that appear only in the history. Live monitoring never emits them."""
FROM_LOGS: Final = (EventKind.NODE_FENCED, EventKind.FENCING_FAILED, EventKind.NODE_REBOOTED)
"""Event kinds that only the nodes' logs show."""
RECOVERIES: Final = (EventKind.RESOURCE_STARTED, EventKind.RESOURCE_MOVED, EventKind.RESOURCE_PROMOTED)
"""Event kinds that end an outage, whose length is their `seconds`. Both monitoring and the logs show them."""
DEPARTURES: Final = (
    EventKind.NODE_LEFT,
    EventKind.NODE_LOST,
    EventKind.CLUSTER_SPLIT,
    EventKind.COROSYNC_STOPPED,
    EventKind.NODE_UNREACHABLE,
)
"""Event kinds after which a node is, or may be, outside the cluster. The last node has no member to report its loss."""
RETURNS: Final = (EventKind.NODE_JOINED, EventKind.CLUSTER_MERGED, EventKind.COROSYNC_STARTED, EventKind.NODE_REACHABLE)


class QuorumChange(StrEnum):
    """How quorum changed."""

    LOST = "lost"
    REGAINED = "regained"
    UNKNOWN = "unknown"  # no reachable node has quorum, but unreachable nodes may have it
    CONFIRMED = "confirmed"  # quorum was unknown

    @property
    def kind(self) -> EventKind:
        """The event kind to use if this quorum change is the only thing that happened."""
        return EventKind[f"QUORUM_{self.name}"]


class EventCause(StrEnum):
    """Why an event happened, if that is known."""

    COROSYNC_EXITED = "corosync-exited"
    NO_LEAVE_MESSAGE = "no-leave-message"
    FLAPPING = "flapping"
    DISABLED = "disabled"
    FENCED = "fenced"
    WATCHDOG = "watchdog"
    CONFIRMED_MANUALLY = "confirmed-manually"
    NO_SHUTDOWN = "no-shutdown"
    PROBE_FAILED = "probe-failed"
    WRITES_BLOCKED = "writes-blocked"
    GUEST_DOWN = "guest-down"


class ChangeResult(StrEnum):
    """How a change by corotui has ended."""

    DONE = "done"
    FAILED = "failed"
    FAILED_ROLLED_BACK = "failed-and-rolled-back"
    ROLLED_BACK = "rolled-back"
    NOT_MADE = "not-made"  # it was stopped before it replaced a file
    CLOSED = "closed"  # without a recovery
    UNFINISHED = "unfinished"


class LinkScope(StrEnum):
    """Which connections of a link are affected."""

    ALL = "all"
    NODE = "node"
    PAIR = "pair"


class EventSource(StrEnum):
    """How corotui detected an event."""

    LIVE = "live"
    JOURNAL = "journal"  # replayed from the nodes' journals after a gap in monitoring
    INFERRED = "inferred"  # the difference between the states before and after such a gap


@dataclass(frozen=True, slots=True)
class EventFields:
    """The structured data of an event. Fields that are not set are omitted from the JSON."""

    nodes: tuple[str, ...] = ()
    """The nodes that joined, left, were lost, split off or restarted, or the nodes affected by a link event."""
    members: tuple[str, ...] = ()
    """The members after the change."""
    member_count: int | None = None
    """The number of members after the change."""
    quorate: bool | None = None
    """Whether the cluster has quorum after the change."""
    quorum: QuorumChange | None = None
    """How quorum changed with this event."""
    cause: EventCause | None = None
    """Why the event happened."""
    link: int | None = None
    """The link number."""
    scope: LinkScope | None = None
    """Whether the event affects the link between all nodes, to one node, or between one pair of nodes."""
    peers: tuple[str, ...] = ()
    """The nodes that lost the link to the affected node."""
    seconds: float | None = None
    """The duration of a pause, delay or outage in seconds, or the signed size of a clock change."""
    value: int | None = None
    """The measured latency (microseconds), packet loss (percent) or retransmit rate (per second)."""
    usual: int | None = None
    """The normal value of the metric that `value` reports."""
    votes: int | None = None
    """The sum of the nodes' votes, excluding the votes of the quorum device."""
    votes_needed: int | None = None
    """The votes needed for quorum."""
    changes: tuple[str, ...] = ()
    """Human-readable descriptions of the settings that a reload changed."""
    resource: str | None = None
    """The name of the Pacemaker resource or service."""
    operator: str | None = None
    """The user who made the change."""
    title: str | None = None
    """The human-readable title of an operation, or the headline of a diagnosed problem."""
    error: str | None = None
    """The node's error message, the exit reason of a failed resource action, or the error of a check."""
    until: float | None = None
    """When monitoring resumed, in Unix seconds."""
    action: str | None = None
    """The fencing action, such as "reboot" or "off", or the failed resource action, such as "monitor"."""
    fenced_by: str | None = None
    """The node that executed the fencing."""
    requested_by: str | None = None
    """The program that requested the fencing, if it was not Pacemaker's scheduler."""
    reason: str | None = None
    """Pacemaker's reason for the fencing, quoted from its log."""
    is_certain: bool | None = None
    """Whether a node has logged its reset by a watchdog, or whether a diagnosed problem is certain."""
    failover_test: str | None = None
    """The case of the failover test that led to the fencing, such as "isolate"."""
    replication: str | None = None
    """The state of a standby, such as "disconnected"."""
    lag_bytes: int | None = None
    """How far the standby was behind when its state changed."""
    code: str | None = None
    """The finding code of a diagnosed problem."""
    next_step: str | None = None
    """The doctor's human-readable next step."""
    evidence: str | None = None
    """The first piece of evidence for a diagnosed problem."""
    since: float | None = None
    """When the diagnosis began, in Unix seconds."""
    result: ChangeResult | None = None
    """How an operation has ended."""
    restarts: tuple[float, ...] = ()
    """When an operation, and then its rollback, began to restart corosync on `nodes`, in Unix seconds."""


@dataclass(frozen=True, slots=True)
class Wording:
    """The description of an event."""

    text: str
    """A sentence that describes what happened."""
    detail: str = ""
    """The cause or the consequence of the event."""
