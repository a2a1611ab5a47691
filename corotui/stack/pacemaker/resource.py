"""The state of one Pacemaker resource. Reports store it by field name, so the fields must not be renamed."""

from collections.abc import Mapping
from dataclasses import field
from enum import StrEnum

from corotui.classes import dataclass
from corotui.stack.pacemaker.agents import Software, traits_of
from corotui.stack.pacemaker.replica import Replica


class PendingAction(StrEnum):
    """An action in progress on a resource. crm_mon prints it in place of the role."""

    STARTING = "starting"
    STOPPING = "stopping"
    MIGRATING = "migrating"
    PROMOTING = "promoting"
    DEMOTING = "demoting"


@dataclass(frozen=True, slots=True)
class Resource:
    """A resource. All instances of a clone together are one resource."""

    name: str
    """The resource ID."""
    agent: str = ""
    """The resource agent, such as "systemd:postgresql"."""
    nodes: tuple[str, ...] = ()
    """The nodes on which the resource is active, including those on which it is starting or stopping."""
    promoted: tuple[str, ...] = ()
    """The nodes on which the resource is promoted, such as the primary of a database."""
    is_off: bool = False
    """Whether the resource is disabled."""
    failed: bool = False
    """Whether the resource has failed and has not recovered."""
    blocked: bool = False
    """Whether Pacemaker takes no action on the resource until it is cleaned up."""
    managed: bool = True
    """Whether Pacemaker starts, stops and monitors the resource."""
    orphaned: bool = False
    """Whether the resource is still running although it was removed from the configuration."""
    is_clone: bool = False
    """Whether the resource can run on several nodes."""
    changes: Mapping[str, float] = field(default=frozendict(), compare=False)
    """The time of the last start, stop, promotion or demotion on each node, in Unix seconds by the local clock."""
    seconds: float = field(default=0.0, compare=False)
    """The combined duration in seconds of the resource's last stop and start, as recorded by Pacemaker."""
    parents: tuple[str, ...] = ()
    """The IDs of the group, clone or bundle that contain the resource."""
    transitions: Mapping[str, PendingAction] = frozendict()
    """The action in progress, by node."""
    failed_on: tuple[str, ...] = ()
    """The nodes on which an active instance has failed."""
    stopped_instances: int = 0
    """The number of instances that are not active."""
    needs_promotion: bool = False
    """Whether the resource is promotable, and its target role allows promotion."""
    is_probed: bool = True
    """False if the resource may be active on a node that Pacemaker has not probed yet."""
    is_stranded: bool = False
    """Whether the resource was last seen only on nodes that are no longer online."""
    disabled_by: str = ""
    """The disabled resource that this resource cannot run without."""
    awaited_tickets: tuple[str, ...] = ()
    """The tickets that this site lacks to start or promote the resource."""
    blocked_on: tuple[str, ...] = ()
    """The nodes on which an instance is blocked."""
    promotion_seconds: float = field(default=0.0, compare=False)
    """The duration in seconds of the resource's last promotion, as recorded by Pacemaker."""
    service: str = ""
    """The name of the service that the resource belongs to. Empty means the resource's own name."""
    is_implicit: bool = False
    """True for a container, address or connection that Pacemaker creates for a bundle or a guest node."""
    min_instances: int = 1
    """The number of instances that a clone needs to provide its service (clone-min)."""
    lacks_instance: bool = False
    """True if a clone or bundle has fewer instances than its configuration allows."""
    lacks_successor: bool = False
    """True if no other node could take over the resource, or its promoted role, now."""
    replicas: Mapping[str, Replica] = field(default=frozendict(), compare=False)
    """The replication of each working instance, except that of a single primary. Empty without a primary."""
    blocks_writes: bool = False
    """True if the primary reports commits that hang for lack of a synchronous standby."""
    is_scale_out: bool = False
    """True for SAP HANA with several nodes in each site, whose takeover corotui cannot predict."""
    is_monitored: bool = True
    """False if the CIB has no enabled monitor action for the resource, or for its promoted instance."""
    is_misplaced: bool = False
    """True for an address that is running, but not on a node on which its service is promoted."""
    elsewhere: tuple[str, ...] = ()
    """The nodes of other partitions whose own Pacemaker runs the resource, or has promoted it."""
    unconfirmed_on: tuple[str, ...] = ()
    """The nodes on which Pacemaker counts the resource as active only because an action has failed there."""
    is_off_schedule: bool = False
    """True if date rules keep the resource, or one that it needs, off all nodes at this time."""

    @property
    def is_fence_device(self) -> bool:
        """True if the resource is a fence device."""
        return self.agent.startswith("stonith:")

    @property
    def working(self) -> tuple[str, ...]:
        """The nodes with an instance that has started, and is neither failed, blocked nor stopping."""
        if not self.is_clone and (self.failed or self.blocked):
            return ()
        broken = {*self.failed_on, *self.blocked_on}
        changing = (PendingAction.STARTING, PendingAction.STOPPING)
        return tuple(node for node in self.nodes if node not in broken and self.transitions.get(node) not in changing)

    @property
    def serving(self) -> tuple[str, ...]:
        """The nodes with a working instance in the role for clients. A failed instance can be listed as promoted."""
        return tuple(node for node in self.working if node in self.promoted or not self.needs_promotion)

    @property
    def unfit_on(self) -> tuple[str, ...]:
        """The nodes whose instance does not replicate, or is rejected by its agent."""
        return tuple(node for node, replica in self.replicas.items() if replica.is_unfit)

    @property
    def is_serving(self) -> bool:
        """True if, in Pacemaker's view, enough instances work, and one is promoted if it should be."""
        return not self.is_stranded and len(self.working) >= self.min_instances and bool(self.serving)

    @property
    def state(self) -> str:
        """The resource's most significant state, as one word. One bad instance does not decide it for a clone."""
        if self.blocked and not self.is_serving:
            return "blocked"
        if self.failed and not self.is_serving:
            return "failed"
        if self.is_unknown:
            return "unknown"
        if self.transitions and self.transitions.keys() >= set(self.nodes):
            return next(iter(self.transitions.values())).value
        if self.nodes:
            return "running"
        return "off" if self.is_off or self.disabled_by or self.is_off_schedule else "stopped"

    @property
    def is_active_twice(self) -> bool:
        """True if the agent has found the resource running on several nodes. A failed action does not show that."""
        return self.may_be_active_twice and len(set(self.nodes).difference(self.unconfirmed_on)) > 1

    @property
    def may_be_active_twice(self) -> bool:
        """True if Pacemaker counts a primitive as active on several nodes. A removed resource may have been a clone."""
        is_migrating = PendingAction.MIGRATING in self.transitions.values()
        return len(self.nodes) > 1 and not (self.is_clone or self.orphaned or is_migrating)

    @property
    def is_stuck(self) -> bool:
        """True if Pacemaker neither counts on the resource nor stops it. Only its agent may be broken."""
        return bool(self.nodes) and (self.blocked or (self.failed and not self.managed))

    @property
    def is_split(self) -> bool:
        """True if this partition and another one both provide the resource."""
        return bool(self.elsewhere) and any(node not in self.elsewhere for node in self.serving)

    @property
    def is_unknown(self) -> bool:
        """True if Pacemaker does not know whether the resource is running."""
        return self.is_stranded or (self.is_wanted and not self.nodes and not self.is_probed)

    @property
    def is_missing(self) -> bool:
        """True if the resource is known to be stopped, although it should be running at this site."""
        return self.state in ("stopped", "failed", "blocked") and not self.nodes and self.is_wanted

    @property
    def has_members(self) -> bool:
        """True for Galera, which has no primary and no standbys. Only its promoted instances run a server."""
        return traits_of(self.agent).software is Software.GALERA

    @property
    def replica_noun(self) -> str:
        """The software's own word for an instance that could take over."""
        return "member" if self.has_members else "standby"

    @property
    def lacks_promotion(self) -> bool:
        """True if the resource is running and should have a promoted instance, but has none."""
        is_settled = (
            self.is_probed and not self.is_stranded and PendingAction.PROMOTING not in self.transitions.values()
        )
        is_unpromoted = not self.promoted and PendingAction.DEMOTING not in self.transitions.values()
        is_up = bool(set(self.nodes) - self.transitions.keys())
        return self.needs_promotion and self.is_wanted and is_up and is_settled and is_unpromoted

    @property
    def is_wanted(self) -> bool:
        """False if the configuration keeps the resource stopped or unpromoted at this site."""
        return not (self.is_off or self.orphaned or self.disabled_by or self.awaited_tickets or self.is_off_schedule)
