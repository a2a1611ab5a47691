"""The results of running Pacemaker's scheduler on the current CIB. `scheduler.py` and `inspection.py` query them."""

from collections.abc import Mapping
from dataclasses import field

from corotui.classes import dataclass
from corotui.stack.pacemaker.cib_history import AgentOperation
from corotui.stack.pacemaker.resource_config import AgentAction


@dataclass(frozen=True, slots=True)
class PlannedAction:
    """An action in the scheduler's next transition."""

    task: str
    resource: str
    reason: str = ""
    is_blocked: bool = False
    node: str = field(default="", compare=False)
    """The node on which the resource is afterwards. Empty in older reports."""


@dataclass(frozen=True, slots=True)
class LooseColocation:
    """A colocation that names no role, although an order starts its resource after the promotion of the clone."""

    name: str
    order: str
    dependent: str
    clone: str
    role: str = "Promoted"
    """The name of the promoted role in the schema of the CIB."""
    has_sets: bool = False


@dataclass(frozen=True, slots=True)
class SchedulerOutput:
    """What Pacemaker's own tools report about the current CIB. Reports store it by field name."""

    actions: tuple[PlannedAction, ...] = ()
    allowed_nodes: Mapping[str, tuple[str, ...]] | None = None
    """The nodes with a score of at least 0, by resource. None if the scheduler was not queried or has failed."""
    errors: tuple[str, ...] = ()
    """The configuration errors that `crm_verify` reports."""
    promotion_scores: Mapping[str, Mapping[str, int]] = frozendict()
    """The promotion scores after all constraints, by resource or group and by node."""
    device_reports: Mapping[str, Mapping[str, tuple[str, ...]]] = frozendict()
    """The devices that `stonith_admin --list` prints, by queried node and target."""
    recovers: Mapping[str, bool] = frozendict()
    """Whether a resource recovers in a simulated failure of its node, for the resources that were simulated."""
    blocked_shutdowns: Mapping[str, tuple[str, ...]] = frozendict()
    """The resources that Pacemaker cannot stop, by the node whose shutdown is waiting for them."""
    placement_scores: Mapping[str, Mapping[str, int]] = frozendict()
    """The scores after all constraints, by resource and node. A clone has the highest score of its instances."""
    fence_reasons: Mapping[str, str] = frozendict()
    """The scheduler's reason for each node that it fences, such as "web failed there"."""
    starts_after_cleanup: Mapping[str, bool] = frozendict()
    """Whether a failed resource starts in a simulated cleanup, for the resources that were simulated."""
    action_timeouts: Mapping[str, float] = frozendict()
    """The timeout in seconds of each unfinished action, by resource."""
    loose_colocations: tuple[LooseColocation, ...] = ()

    def will_run(self, resource: str) -> bool:
        """True if the next transition starts, recovers or promotes the resource."""
        for action in self.actions:
            if action.resource == resource and not action.is_blocked and action.task not in ("stop", "demote"):
                return True
        return False


@dataclass(frozen=True, slots=True)
class Inspection:
    """The scheduler's scores and the history of one version of the CIB. It holds no parameter of a resource."""

    taken_at: float
    """The time of the query, in Unix seconds by this machine's clock."""
    scheduler: SchedulerOutput = field(default_factory=SchedulerOutput)
    operations: tuple[AgentOperation, ...] = ()
    """The operations that Pacemaker still remembers, newest first."""
    attributes: Mapping[str, Mapping[str, str]] = frozendict()
    """The attributes that agents have set and those that affect placement, by node."""
    errors: Mapping[AgentAction, tuple[str, ...] | None] = frozendict()
    """What the agent or the program logged during some of the failed actions; None if the log could not be read."""
