"""Whether one instance of a replicated service has the data. Reports store the fields by name."""

from dataclasses import field
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_size, format_span


class ReplicaState(StrEnum):
    """The values appear in JSON and in metrics."""

    IN_SYNC = "in-sync"
    """The instance keeps up. Unless commits wait for it, it can still lack the last few writes."""
    BEHIND = "behind"
    CATCHING_UP = "catching-up"
    """The instance has started or reconnected, and is expected to be in sync without help."""
    DISCONNECTED = "disconnected"
    DIVERGED = "diverged"
    NOT_A_CANDIDATE = "not-a-candidate"
    """The instance is not meant to take over, such as a witness or a delayed standby."""
    UNKNOWN = "unknown"

    @property
    def text(self) -> str:
        return self.replace("-", " ")

    @property
    def is_fault(self) -> bool:
        return self in (ReplicaState.BEHIND, ReplicaState.DISCONNECTED, ReplicaState.DIVERGED)


class ReplicaSource(StrEnum):
    """Who has reported a state. The values appear in JSON."""

    AGENT = "agent"
    """The promotion score and the attributes in the CIB, which are as old as the agent's last monitor."""
    POSTGRESQL = "postgresql"
    DRBD = "drbd"
    REDIS = "redis"
    GALERA = "galera"


class Rating(StrEnum):
    """Whether the agent would let an instance take over."""

    ACCEPTED = "accepted"
    RESERVE = "reserve"
    """It would not, but that is not a fault. pgsql, for example, accepts only its synchronous standby."""
    REJECTED = "rejected"


@dataclass(frozen=True, slots=True)
class Replica:
    """The replication of a standby, or of one of several primaries."""

    state: ReplicaState = ReplicaState.UNKNOWN
    detail: str = ""
    """The software's own words, or why the state is unknown."""
    lag_bytes: int | None = None
    lag_seconds: float | None = None
    commits_wait: bool | None = None
    """Whether the primary waits for this instance, or for a quorum that includes it. None if that is unknown."""
    spares: int | None = None
    """How many standbys can stop before commits hang. None if the primary then continues alone."""
    is_in_quorum: bool = False
    """True if another instance can confirm a commit immediately. Otherwise a crash delays commits until a timeout."""
    source: ReplicaSource = ReplicaSource.AGENT
    taken_at: float = field(default=0.0, compare=False)
    """When the source was read, in Unix seconds by this machine's clock."""
    rating: Rating = Rating.ACCEPTED
    blocks_writes: bool = False
    """True only in the answer of a primary whose commits hang for lack of a standby."""
    lacks_wal: bool = False
    """True if a disconnected instance can never catch up, because the primary has removed the log that it needs."""
    is_suspended: bool = False
    """True if the doctor's step for hanging writes is still in effect on this instance or on its primary."""

    @property
    def is_unfit(self) -> bool:
        """True if the instance should be able to take over, and needs a repair first."""
        if self.state in (ReplicaState.CATCHING_UP, ReplicaState.NOT_A_CANDIDATE):
            return False
        return self.state.is_fault or self.rating is Rating.REJECTED

    @property
    def can_take_over(self) -> bool:
        """True unless the agent or the software objects. Only IN_SYNC shows that a switchover loses no data."""
        return self.rating is Rating.ACCEPTED and self.state in (ReplicaState.IN_SYNC, ReplicaState.UNKNOWN)

    @property
    def is_unanswered(self) -> bool:
        """True if the software was queried in vain."""
        return self.state is ReplicaState.UNKNOWN and self.source is not ReplicaSource.AGENT

    @property
    def lag(self) -> str:
        """The lag, such as "48 kB", or "" if there is none or it is unknown."""
        if self.lag_bytes:
            return format_size(self.lag_bytes)
        return format_span(self.lag_seconds) if self.lag_seconds and self.lag_seconds >= 1 else ""

    def describe(self, subject: str) -> str:
        """Return a clause such as "node2 is disconnected and 48 kB behind"."""
        if self.is_unfit and not self.state.is_fault:
            return f"{subject} is rejected by its agent"
        if self.state is ReplicaState.UNKNOWN:
            clause = f"the replication to {subject} is unknown"
        elif self.state is ReplicaState.BEHIND and self.lag:
            clause = f"{subject} is {self.lag} behind"
        elif self.state is not ReplicaState.IN_SYNC and self.lag:
            clause = f"{subject} is {self.state.text} and {self.lag} behind"
        else:
            clause = f"{subject} is {self.state.text}"
        return f"{clause} ({self.detail})" if self.detail else clause
