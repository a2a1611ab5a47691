"""The state of Pacemaker's nodes and resources. No I/O."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from corotui.cluster.phrasing import format_count, format_list

MAINTENANCE_ON = "crm_attribute -n maintenance-mode -v true"
MAINTENANCE_OFF = "crm_attribute -n maintenance-mode -D"
"""Commands that enable and disable cluster-wide maintenance mode."""


class PacemakerStatus(StrEnum):
    """The overall state of Pacemaker."""

    KNOWN = "known"  # a DC has been elected, so node and resource states are known
    STARTING = "starting"  # there is no DC, so node and resource states are unknown
    STOPPED = "stopped"  # resources are configured, but Pacemaker is not running on the queried node
    UNUSED = "unused"  # Pacemaker is installed but has no resources


@dataclass(frozen=True, slots=True)
class Origin:
    """Who changed a Pacemaker setting, and when."""

    since: float
    """When the setting was made, in Unix seconds by the node's clock.

    The setting may be older if the node's configuration history does not go back far enough.
    """
    by: str
    """The user, tool and node that made the setting, such as "root with crm_standby on node1"; empty if unknown."""


@dataclass(frozen=True, slots=True)
class PacemakerNode:
    """A node as Pacemaker sees it."""

    name: str
    """The node name in Pacemaker."""
    node_id: int | None = None
    """The node ID. corosync.conf may use a different name for the same ID."""
    online: bool = False
    """Whether the node is in Pacemaker's membership and ready."""
    pending: bool = False
    """Whether the node is still joining."""
    unclean: bool = False
    """Whether the node was lost without a clean shutdown and must be fenced before its resources move."""
    standby: bool = False
    """Whether the node is barred from running resources."""
    maintenance: bool = False
    """Whether the node's resources are unmanaged."""
    is_remote: bool = False
    """Whether this is a Pacemaker Remote node, which is not a corosync member."""

    @property
    def state(self) -> str:
        """The node's most significant state, as one word."""
        if self.unclean:
            return "unclean"
        if not self.online:
            return "joining" if self.pending else "offline"
        if self.standby:
            return "standby"
        return "maintenance" if self.maintenance else "online"


@dataclass(frozen=True, slots=True)
class Resource:
    """A resource. All instances of a clone together are one resource."""

    name: str
    """The resource ID."""
    agent: str = ""
    """The resource agent, such as "systemd:postgresql"."""
    nodes: tuple[str, ...] = ()
    """The nodes on which the resource is running."""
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
    changes: Mapping[str, float] = field(default_factory=dict, compare=False)
    """The time of the last start or stop on each node, in Unix seconds by this machine's clock."""
    seconds: float = field(default=0.0, compare=False)
    """The combined duration in seconds of the resource's last stop and start, as recorded by Pacemaker."""

    @property
    def is_fence_device(self) -> bool:
        """True if the resource is a fence device."""
        return self.agent.startswith("stonith:")

    @property
    def state(self) -> str:
        """The resource's most significant state, as one word."""
        if self.blocked:
            return "blocked"
        if self.failed:
            return "failed"
        if self.nodes:
            return "running"
        return "off" if self.is_off else "stopped"

    @property
    def is_missing(self) -> bool:
        """True if the resource is enabled but stopped."""
        return not self.nodes and not self.is_off and not self.orphaned


@dataclass(frozen=True, slots=True)
class Failure:
    """A failed Pacemaker action. Pacemaker lists the failure until it is cleaned up, even after recovery."""

    resource: str
    """The resource ID, or the target node of a fence action."""
    node: str
    """The node on which the action ran."""
    task: str
    """The name of the failed action, such as start, monitor or reboot."""
    reason: str
    """The failure reason that the agent reported."""


@dataclass(frozen=True, slots=True)
class Pacemaker:
    """The Pacemaker state as reported by one node."""

    standing: PacemakerStatus
    """The overall state of Pacemaker."""
    asked: str = ""
    """Name of the queried node."""
    taken_at: float = 0.0
    """The time of the query, in Unix seconds by this machine's clock."""
    tool: str = ""
    """The management tool on the queried node: "pcs", "crm", or "" for Pacemaker's own tools."""
    quorate: bool = False
    """Whether the partition of Pacemaker's designated controller (DC) has quorum."""
    maintenance: bool = False
    """Whether the whole cluster is in maintenance mode, in which resources keep running unmanaged."""
    stops_all: bool = False
    """Whether `stop-all-resources` is set."""
    no_quorum_policy: str = "stop"
    """What Pacemaker does with resources when there is no quorum: stop, ignore, freeze …"""
    fences: bool = False
    """Whether fencing is enabled."""
    nodes: tuple[PacemakerNode, ...] = ()
    """All nodes, including remote nodes."""
    resources: tuple[Resource, ...] = ()
    """All resources, including fence devices."""
    failures: tuple[Failure, ...] = ()
    """Failed resource actions."""
    fence_failures: tuple[Failure, ...] = ()
    """Failed fence actions."""
    bans: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Nodes on which a resource may not run, by resource."""
    origins: Mapping[str, Origin] = field(default_factory=dict)
    """Who enabled each maintenance or standby setting, and when.

    The keys are "maintenance-mode", "standby NODE" and "maintenance NODE".
    """

    @property
    def services(self) -> tuple[Resource, ...]:
        """All resources except fence devices."""
        return tuple(resource for resource in self.resources if not resource.is_fence_device)

    @property
    def members(self) -> tuple[PacemakerNode, ...]:
        """The Pacemaker nodes that are also corosync members, which excludes remote nodes."""
        return tuple(node for node in self.nodes if not node.is_remote)

    @property
    def is_healthy(self) -> bool:
        """True if Pacemaker's state is known, the cluster has quorum and every member is online."""
        return self.standing is PacemakerStatus.KNOWN and self.quorate and all(node.online for node in self.members)

    @property
    def can_detach(self) -> bool:
        """True if the resources can keep running unmanaged, in maintenance mode, while corosync restarts.

        The Pacemaker manual rules this out with remote nodes. DLM (the controld agent) has its node fenced when it
        loses its connection to corosync.
        """
        has_remote_nodes = any(node.is_remote for node in self.nodes)
        has_dlm = any("controld" in resource.agent for resource in self.services)
        return self.is_healthy and not self.maintenance and not has_remote_nodes and not has_dlm

    @property
    def missing(self) -> tuple[Resource, ...]:
        """The resources that are enabled but stopped."""
        return () if self.stops_all else tuple(resource for resource in self.services if resource.is_missing)

    @property
    def summary(self) -> str:
        """A short summary, such as "3 of 3 online, 3 resources running"."""
        match self.standing:
            case PacemakerStatus.UNUSED:
                return "installed, no resources"
            case PacemakerStatus.STOPPED:
                return "stopped"
            case PacemakerStatus.STARTING:
                return "no DC elected yet, resource states unknown"
        online = sum(node.online for node in self.members)
        words = [f"{online} of {len(self.members)} online"]
        if self.maintenance:
            words.insert(0, "maintenance mode")
        words += [f"{node.name} in {node.state}" for node in self.members if node.state in ("standby", "maintenance")]
        words += [f"{node.name} unclean" for node in self.members if node.unclean]
        ready = {node.name for node in self.nodes if node.online}
        running = [resource.name for resource in self.services if ready & set(resource.nodes)]
        if running:
            few = format_list(running) if len(running) < 3 else format_count(len(running), "resource")
            words.append(f"{few} running")
        if self.missing:
            words.append(f"{format_list([resource.name for resource in self.missing], most=3)} stopped")
        return ", ".join(words)

    def to_json(self) -> dict[str, object]:
        """Return the state as a JSON object."""
        return {
            "standing": self.standing.value,
            "summary": self.summary,
            "asked": self.asked,
            "taken_at": self.taken_at,
            "quorate": self.quorate,
            "maintenance": self.maintenance,
            "nodes": [{"name": node.name, "state": node.state, "remote": node.is_remote} for node in self.nodes],
            "resources": [
                {
                    "name": resource.name,
                    "agent": resource.agent,
                    "state": resource.state,
                    "nodes": list(resource.nodes),
                    "promoted": list(resource.promoted),
                    "managed": resource.managed,
                }
                for resource in self.resources
            ],
        }
