"""The evidence about Pacemaker that `crm_mon` does not show.

Reports store these dataclasses by field name, so the fields must not be renamed. They hold no secret parameter.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import IntEnum, StrEnum

from corotui.pacemaker.cib import Cib

PROBE = "probe"
"""The task of a one-time monitor action, which finds out whether a resource is running on a node."""


class ExitCode(IntEnum):
    """The exit codes of resource agents that decide how Pacemaker recovers (OCF resource agent API 1.1)."""

    INVALID_PARAMETER = 2
    UNIMPLEMENTED = 3
    NO_PERMISSION = 4
    NOT_INSTALLED = 5
    NOT_CONFIGURED = 6
    NOT_RUNNING = 7


@dataclass(frozen=True, slots=True)
class Location:
    """A location constraint."""

    name: str
    resource: str
    """The ID of a resource, group or clone. Empty if the constraint uses a pattern or a set."""
    node: str = ""
    """The node of a constraint that has no rule."""
    score: int = 0
    """The score of a constraint that has no rule."""
    rule: str = ""
    """The condition of a rule, such as "not_defined pingd or pingd lt 1"."""
    rule_ids: tuple[str, ...] = ()
    attributes: tuple[str, ...] = ()
    """The node attributes that the rule reads, except those that are built in."""

    @property
    def is_from_command(self) -> bool:
        """True if a move or ban command created the constraint."""
        return self.name.startswith(("cli-ban-", "cli-prefer-"))


class DependencyKind(StrEnum):
    """How a resource depends on another."""

    GROUP = "group"
    ORDER = "order"
    COLOCATION = "colocation"
    APART = "apart"  # a colocation with the score -INFINITY


@dataclass(frozen=True, slots=True)
class Dependency:
    """A mandatory relation between two resources, groups or clones."""

    kind: DependencyKind
    name: str
    """The ID of the constraint or group."""
    dependent: str
    needed: str
    needs_promoted: bool = False
    """True if the relation is to the promoted instance of `needed`."""
    for_promotion: bool = False
    """True if the relation applies only to the promotion of `dependent`."""


@dataclass(frozen=True, slots=True)
class Setting:
    """The value of a meta attribute, and where it is set."""

    value: str
    owner: str = ""
    """The ID of the resource, group or clone that has the attribute. Empty for a resource default."""


@dataclass(frozen=True, slots=True)
class ResourceConfig:
    """The configuration of a primitive resource."""

    meta: Mapping[str, Setting] = field(default_factory=dict)
    """The meta attributes that affect placement, including inherited ones."""
    parameters: Mapping[str, str] = field(default_factory=dict)
    """The parameters that are known to hold no secret, such as an address or a device."""
    utilization: Mapping[str, int] = field(default_factory=dict)
    on_fail: Mapping[str, str] = field(default_factory=dict)
    """The `on-fail` setting by action."""
    is_monitored: bool = True
    """True if the resource has an enabled, recurring monitor action."""

    def meta_value(self, name: str) -> str:
        """Return a meta attribute in lower case; empty if it is not set."""
        return self.meta[name].value.lower() if name in self.meta else ""


@dataclass(frozen=True, slots=True)
class AgentAction:
    """A failed or unfinished action of a resource agent."""

    resource: str
    node: str
    task: str
    at: int = 0
    """When the action began, in Unix seconds by the node's clock."""
    seconds: float = 0.0
    interval: float = 0.0
    exit_code: int = 0
    timed_out: bool = False
    reason: str = ""
    """The exit reason that the agent or Pacemaker gave."""


@dataclass(frozen=True, slots=True)
class SchedulerInput:
    """The parts of the CIB that decide where resources run. Nodes have their Pacemaker names."""

    fencing: Cib = field(default_factory=Cib)
    options: Mapping[str, str] = field(default_factory=dict)
    """The cluster options that affect placement."""
    resources: Mapping[str, ResourceConfig] = field(default_factory=dict)
    locations: tuple[Location, ...] = ()
    dependencies: tuple[Dependency, ...] = ()
    attributes: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """The node attributes that affect placement, by node."""
    capacities: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    fail_counts: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    """The fail counts by resource and node."""
    failures: tuple[AgentAction, ...] = ()
    """The last failure of each resource on each node. Unlike `crm_mon`, this includes probes that found no software."""
    pending: tuple[AgentAction, ...] = ()
    locks: Mapping[str, str] = field(default_factory=dict)
    """The stopped node to which `shutdown-lock` binds a resource, by resource."""
    booth_tickets: tuple[str, ...] = ()
    """The tickets that booth manages."""


@dataclass(frozen=True, slots=True)
class PlannedAction:
    """An action in the scheduler's next transition."""

    task: str
    resource: str
    reason: str = ""
    is_blocked: bool = False


@dataclass(frozen=True, slots=True)
class SchedulerOutput:
    """What Pacemaker's own tools report about the current CIB."""

    actions: tuple[PlannedAction, ...] = ()
    allowed_nodes: Mapping[str, tuple[str, ...]] | None = None
    """The nodes with a score of at least 0, by resource. None if the scores are unknown."""
    errors: tuple[str, ...] = ()
    """The configuration errors that `crm_verify` reports."""
    fence_devices: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The devices that `stonith_admin` lists for each unclean node."""


@dataclass(frozen=True, slots=True)
class PacemakerHost:
    """The state and the logs of Pacemaker on one node."""

    unit: Mapping[str, str] = field(default_factory=dict)
    """The properties of pacemaker.service. Empty if they were not queried."""
    uptime: int | None = None
    """Seconds since pacemakerd started, or None if it is not running."""
    version: str = ""
    log: tuple[str, ...] = ()
    """The warnings and errors of the service's last run, and systemd's messages about it, oldest first."""
    full_directories: tuple[str, ...] = ()
    unwritable: tuple[str, ...] = ()
    """The files and directories that the user hacluster needs and cannot write."""
    suspended: tuple[str, ...] = ()
    """The daemons that a signal has suspended."""
    resource_logs: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The log lines from the time of each resource's last failure."""
    fencer_log: tuple[str, ...] = ()
    dead: tuple[str, ...] = ()
    """The resources that Pacemaker shows as started without monitoring them, and that are not running."""
