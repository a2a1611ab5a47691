"""The state of Pacemaker's nodes and resources. No I/O."""

from collections.abc import Mapping, Sequence
from dataclasses import field
from enum import StrEnum
from functools import cached_property

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_count, format_list
from corotui.stack.pacemaker.agents import holds_data
from corotui.stack.pacemaker.resource import PendingAction, Resource
from corotui.stack.pacemaker.services import PacemakerService, find_services
from corotui.stack.pacemaker.values import HOLD_PREFIX

MAINTENANCE_ON = "crm_attribute -n maintenance-mode -v true"
MAINTENANCE_OFF = "crm_attribute -n maintenance-mode -D"
"""Commands that enable and disable cluster-wide maintenance mode."""


class PacemakerStatus(StrEnum):
    """The overall state of Pacemaker."""

    KNOWN = "known"  # a DC has been elected, so node and resource states are known
    STARTING = "starting"  # there is no DC, so node and resource states are unknown
    STOPPED = "stopped"  # resources are configured, but Pacemaker is not running on the queried node
    UNUSED = "unused"  # Pacemaker is installed but has no resources
    UNKNOWN = "unknown"  # the query failed; `Pacemaker.query_problem` has the reason


class QueryProblem(StrEnum):
    """Why the state of Pacemaker could not be read."""

    NO_ACCESS = "no-access"  # Pacemaker is running, but the user may not query it
    NO_RESPONSE = "no-response"  # Pacemaker is running, but is starting, stopping or hung
    CONFIGURATION_UNREADABLE = "configuration-unreadable"  # no daemon is visible, and the user may not read the CIB
    TOO_LARGE = "too-large"  # the output was cut off at the size limit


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
    """Whether the node must be fenced. It can still be online, for example after a failed stop."""
    standby: bool = False
    """Whether the node is barred from running resources."""
    maintenance: bool = False
    """Whether the node's resources are unmanaged."""
    is_remote: bool = False
    """Whether this is a Pacemaker Remote node, which is not a corosync member."""
    host_resource: str = ""
    """For a guest node, the virtual machine or container resource that it runs in."""
    shutting_down: bool = False
    """Whether Pacemaker is stopping on the node."""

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
class Ticket:
    """A ticket, which allows one site of a multi-site cluster to run the resources that depend on it."""

    name: str
    """The ticket ID."""
    granted: bool = False
    """Whether this site holds the ticket."""
    standby: bool = False
    """Whether the ticket is in standby, which stops its resources even if the ticket is granted."""

    @property
    def is_active(self) -> bool:
        """True if the resources that depend on the ticket may run at this site."""
        return self.granted and not self.standby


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
    call: str = field(default="", compare=False)
    """The call ID, which distinguishes repeated failures of a resource action."""
    at: float | None = field(default=None, compare=False)
    """When the resource action failed, in Unix seconds by the local clock."""
    stamp: str = field(default="", compare=False)
    """The same time as `crm_mon` prints it. Unlike `at`, it does not depend on how long the query took."""


@dataclass(frozen=True, slots=True)
class Ban:
    """A location constraint that currently gives a resource a negative score on a node."""

    name: str
    """The ID of the constraint or, since Pacemaker 3.0, of its rule."""
    resource: str
    """The ID of a resource, group, clone or bundle."""
    node: str
    score: int
    promoted_only: bool = False
    """Whether the constraint applies only to the promoted role."""


@dataclass(frozen=True)  # no slots: cached properties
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
    open_fence_failures: tuple[Failure, ...] = field(default=(), kw_only=True)
    """The `fence_failures` after which no fencing of the same node has succeeded."""
    fence_failures: tuple[Failure, ...] = ()
    """Failed fence actions."""
    bans: Mapping[str, tuple[str, ...]] = frozendict()
    """Nodes on which a resource may not run, by the ID of a resource, group, clone or bundle."""
    ban_constraints: tuple[Ban, ...] = ()
    """The constraints behind `bans`, and those that prevent a promotion."""
    origins: Mapping[str, Origin] = frozendict()
    """Who enabled each maintenance or standby setting, and when.

    The keys are "maintenance-mode", "standby NODE" and "maintenance NODE".
    """
    tickets: tuple[Ticket, ...] = ()
    """The tickets of a multi-site cluster."""
    unprobed: tuple[str, ...] = ()
    """The online nodes on which Pacemaker has not finished probing the resources."""
    pending_fencing: tuple[str, ...] = ()
    """The nodes that are being fenced."""
    watchdog_fencing: bool | None = None
    """Whether Pacemaker relies on a lost node's watchdog to reset it (SBD). None if the CIB was not read."""
    query_problem: QueryProblem | None = None
    """Why the state is unknown."""
    query_error: str = field(default="", kw_only=True)
    """What `crm_mon` printed when it failed. Empty after a timeout."""
    cib_problem: QueryProblem | None = None
    """Why the CIB could not be read although the status could. Dependencies and probes are then unknown."""
    dc: str = ""
    """The name of the designated controller."""
    version: str = ""
    """The version of Pacemaker on the designated controller, such as "2.1.5-a3f44794f94"."""

    @property
    def is_unread(self) -> bool:
        """True if the state of the resources is not known, or only in part."""
        return self.standing in (PacemakerStatus.UNKNOWN, PacemakerStatus.STARTING) or self.cib_problem is not None

    @property
    def is_known_unfenced(self) -> bool:
        """True if the CIB shows that fencing is disabled. A pasted status does not show the option."""
        return not self.fences and self.watchdog_fencing is not None

    @property
    def may_run_resources(self) -> bool:
        """True unless the partition waits for quorum."""
        return self.quorate or self.no_quorum_policy == "ignore"

    def defers_fencing(self, node: str) -> bool:
        """True if the cluster's maintenance mode keeps Pacemaker from fencing a node, and no request is pending."""
        return self.maintenance and node not in self.pending_fencing

    @property
    def holds_on_online_nodes(self) -> list[Ban]:
        """The constraints with which the doctor still keeps a resource off a node that has returned."""
        online = self.online_names
        return [ban for ban in self.ban_constraints if ban.name.startswith(HOLD_PREFIX) and ban.node in online]

    @cached_property
    def services(self) -> tuple[PacemakerService, ...]:
        """The services that the resources provide."""
        return find_services(self.service_resources, stops_all=self.stops_all)

    @cached_property
    def _service_by_resource(self) -> dict[str, PacemakerService]:
        return {item.name: service for service in self.services for item in (*service.resources, *service.implicit)}

    def service_of(self, resource: Resource) -> PacemakerService:
        """Return the service that one of `service_resources` or `needed_resources` belongs to."""
        return self._service_by_resource[resource.name]

    @cached_property
    def needed_resources(self) -> tuple[Resource, ...]:
        """The resources that the services need. A lost container or connection shows in the resource inside it."""
        return tuple(resource for service in self.services for resource in service.resources)

    @cached_property
    def service_resources(self) -> tuple[Resource, ...]:
        """All resources except fence devices."""
        return tuple(resource for resource in self.resources if not resource.is_fence_device)

    @cached_property
    def fence_devices(self) -> tuple[Resource, ...]:
        """The resources that are fence devices."""
        return tuple(resource for resource in self.resources if resource.is_fence_device)

    @property
    def failed_devices(self) -> list[Resource]:
        """The fence devices that have failed and have not recovered; empty if fencing is disabled."""
        if not self.fences:
            return []
        failed = {failure.resource for failure in self.failures}
        return [
            item
            for item in self.fence_devices
            if item.failed or item.blocked or (item.name in failed and item.is_missing)
        ]

    @property
    def unfenced_data(self) -> list[str]:
        """The names of the resources whose data two nodes could write simultaneously, because fencing is disabled."""
        if self.fences or len(self.nodes) < 2:
            return []
        wanted = [item for item in self.needed_resources if item.is_wanted]
        return [item.name for item in wanted if holds_data(item.agent, is_promotable=item.needs_promotion)]

    @property
    def unmonitored(self) -> list[str]:
        """The names of the running resources that lack a monitor action."""
        return [item.name for item in self.needed_resources if item.is_serving and not item.is_monitored]

    @property
    def may_use_watchdog(self) -> bool:
        """True if the CIB enables watchdog fencing or, without the CIB, if the resource states suggest it.

        With fencing enabled, Pacemaker starts resources only if it has a fence device or watchdog fencing.
        """
        if self.watchdog_fencing is not None:
            return self.watchdog_fencing
        return self.fences and not self.fence_devices and any(resource.nodes for resource in self.service_resources)

    @property
    def members(self) -> tuple[PacemakerNode, ...]:
        """The Pacemaker nodes that are also corosync members, which excludes remote nodes."""
        return tuple(node for node in self.nodes if not node.is_remote)

    @property
    def online_names(self) -> frozenset[str]:
        """The nodes that are online, including remote nodes."""
        return frozenset(node.name for node in self.nodes if node.online)

    @property
    def container_hosts(self) -> dict[str, str]:
        """The host of each node that is the container of a bundle, or "" if the container is stopped."""
        hosts = {item.name: next(iter(item.nodes), "") for item in self.resources if item.is_implicit}
        return {node.name: hosts[node.host_resource] for node in self.nodes if node.host_resource in hosts}

    @property
    def has_all_members(self) -> bool:
        """True if Pacemaker's state is known, the cluster has quorum and every member is online."""
        return self.standing is PacemakerStatus.KNOWN and self.quorate and all(node.online for node in self.members)

    @property
    def in_transition(self) -> bool:
        """True while a resource action, a probe or fencing is in progress, or a node is joining or leaving."""
        resources_change = any(resource.transitions for resource in self.resources)
        nodes_change = any(node.pending or node.shutting_down for node in self.nodes)
        return resources_change or nodes_change or bool(self.unprobed or self.pending_fencing)

    @property
    def can_detach(self) -> bool:
        """True if the resources can keep running unmanaged, in maintenance mode, while corosync restarts.

        The Pacemaker manual rules this out with remote nodes. DLM (the controld agent) has its node fenced when it
        loses its connection to corosync.
        """
        has_remote_nodes = any(node.is_remote for node in self.nodes)
        has_dlm = any("controld" in resource.agent for resource in self.service_resources)
        is_stable = self.has_all_members and not self.in_transition
        return is_stable and not self.maintenance and not has_remote_nodes and not has_dlm

    @property
    def missing(self) -> tuple[Resource, ...]:
        """The resources that are enabled but stopped."""
        return () if self.stops_all else tuple(resource for resource in self.needed_resources if resource.is_missing)

    def banned_nodes(self, resource: Resource) -> tuple[str, ...]:
        """Return the nodes from which the resource, or its group, clone or bundle, is banned."""
        return tuple(sorted({node for name in (resource.name, *resource.parents) for node in self.bans.get(name, ())}))

    @property
    def problems(self) -> dict[str, list[str]]:
        """The names of the resources that are not providing their service, by condition, most severe first."""
        unserving = [item for item in self.needed_resources if item.state == "running" and not item.is_serving]
        problems = {
            "blocked": [resource.name for resource in self.needed_resources if resource.state == "blocked"],
            "failed": [resource.name for resource in self.needed_resources if resource.state == "failed"],
            "stopped": [resource.name for resource in self.missing if resource.state == "stopped"],
            "not promoted": [item.name for item in unserving if item.lacks_promotion],
            "below clone-min": [item.name for item in unserving if len(item.working) < item.min_instances],
        }
        return {condition: names for condition, names in problems.items() if names}

    @property
    def unsettled(self) -> dict[str, list[str]]:
        """The names of the resources that are in transition or in an unknown state, by state."""
        names: dict[str, list[str]] = {}
        for resource in self.needed_resources:
            if resource.state in ("unknown", *PendingAction):
                names.setdefault(resource.state, []).append(resource.name)
        return names

    @property
    def impaired(self) -> dict[str, list[str]]:
        """The names of the clones that work although an instance has failed or is blocked, by condition."""
        names: dict[str, list[str]] = {}
        for resource in self.needed_resources:
            if resource.is_serving and (resource.blocked_on or resource.failed_on):
                word = "blocked" if resource.blocked_on else "failed"
                nodes = format_list(resource.blocked_on or resource.failed_on, most=2)
                names.setdefault(f"{word} on {nodes}", []).append(resource.name)
        return names

    @property
    def running(self) -> list[str]:
        """The names of the resources that are running and have no problem."""
        listed = {name for names in self.problems.values() for name in names}
        return [item.name for item in self.needed_resources if item.state == "running" and item.name not in listed]

    @cached_property
    def summary(self) -> str:
        """A short summary, such as "3 of 3 online, 3 resources running". Problems come before running resources."""
        match self.standing:
            case PacemakerStatus.UNUSED:
                return "installed, no resources"
            case PacemakerStatus.STOPPED:
                return "stopped"
            case PacemakerStatus.STARTING:
                return "no DC elected yet, resource states unknown"
            case PacemakerStatus.UNKNOWN if self.query_error:
                return "resource states unknown (crm_mon fails)"
            case PacemakerStatus.UNKNOWN if self.query_problem is QueryProblem.NO_RESPONSE:
                return "not responding, resource states unknown"
            case PacemakerStatus.UNKNOWN if self.query_problem is QueryProblem.TOO_LARGE:
                return "resource states unknown (the status is too large)"
            case PacemakerStatus.UNKNOWN:
                return "resource states unknown (no permission)"
        online = sum(node.online for node in self.members)
        words = [f"{online} of {len(self.members)} online"]
        if self.maintenance:
            words.insert(0, "maintenance mode")
        remote = [node for node in self.nodes if node.is_remote and not node.host_resource]
        if remote:
            words.append(f"{sum(node.online for node in remote)} of {len(remote)} remote online")
        words += [f"{node.name} unclean" for node in self.nodes if node.unclean]
        words += [f"{node.name} in {node.state}" for node in self.nodes if node.state in ("standby", "maintenance")]
        conditions = self.problems | self.impaired | self.unsettled
        words += [f"{format_list(names, most=3)} {condition}" for condition, names in conditions.items()]
        if self.running:
            words.append(f"{_names_or_count(self.running)} running")
        if waiting := [resource.name for resource in self.needed_resources if resource.awaited_tickets]:
            words.append(f"{_names_or_count(waiting)} waiting for a ticket")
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
            "services": [service.to_json() for service in self.services],
            "tickets": [
                {"name": ticket.name, "granted": ticket.granted, "standby": ticket.standby} for ticket in self.tickets
            ],
        }


def _names_or_count(names: Sequence[str]) -> str:
    return format_list(names) if len(names) < 3 else format_count(len(names), "resource")
