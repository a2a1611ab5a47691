"""The parts of the CIB that concern single resources: their settings, constraints and failed actions.

Reports store these dataclasses by field name, so the fields must not be renamed. They hold no secret parameter.
"""

import re
from collections.abc import Mapping
from dataclasses import field
from enum import IntEnum, StrEnum
from ipaddress import IPv4Address, IPv6Address

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import NOT_STORED
from corotui.cluster.text import parse_int
from corotui.conf.host import parse_address
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.values import INFINITY, parse_score

COMMAND_CONSTRAINTS = ("cli-ban-", "cli-prefer-", "cli-standby-")
"""The prefixes of the IDs that move and ban commands give their constraints."""
_ADDRESS_PARAMETERS = ("ip", "ipv6addr")  # of IPaddr2 and of IPv6addr
_MIN_VALUE = 3  # characters
_COMMON_VALUES = ("true", "false", "yes", "off", "none", "auto", "default", "start", "stop", "status", "monitor")
_SHARED_FILE_SYSTEMS = ("nfs", "nfs4", "cifs", "smb3", "gfs2", "ocfs2", "glusterfs", "ceph", "tmpfs", "none")


def systemd_unit(agent: str) -> str:
    """Return the unit of an agent such as "systemd:nginx", with its suffix; "" for any other kind of agent."""
    kind, _, name = agent.partition(":")
    name = name.lstrip(":")
    if kind != "systemd" or not name:
        return ""
    return name if name.endswith((".service", ".socket", ".mount", ".timer", ".path")) else f"{name}.service"


class ExitCode(IntEnum):
    """The exit codes of resource agents that decide how Pacemaker recovers (OCF resource agent API 1.1)."""

    INVALID_PARAMETER = 2
    UNIMPLEMENTED = 3
    NO_PERMISSION = 4
    NOT_INSTALLED = 5
    NOT_CONFIGURED = 6
    NOT_RUNNING = 7


@dataclass(frozen=True, slots=True)
class LocationRule:
    """One rule of a location constraint."""

    condition: str
    score: int = 0
    score_attribute: str = ""
    """The node attribute whose value is the score, if the rule has no fixed score."""
    for_promotion: bool = False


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
    for_promotion: bool = False
    """True if the constraint or one of its rules applies only to the promoted role."""
    is_probed: bool = True
    """False if the constraint has resource-discovery=never."""
    is_exclusive: bool = False
    """True if the constraint has resource-discovery=exclusive."""
    has_date: bool = False
    """True if a rule depends on the date or the time of day."""
    is_recurring: bool = False
    """True if that rule is a schedule, such as business hours, and not a period that ends."""
    rules: tuple[LocationRule, ...] = ()
    """The parts of `rule`, each with its score."""
    has_end: bool = False
    """True if each period in the rule has an end, as a maintenance window does."""

    @property
    def is_schedule(self) -> bool:
        """True if only the time decides whether the constraint applies, and it does not apply for good."""
        return (self.is_recurring or self.has_end) and not self.attributes and not self.is_from_command

    @property
    def is_from_command(self) -> bool:
        """True if a move or ban command created the constraint."""
        return self.name.startswith(COMMAND_CONSTRAINTS)


class DependencyKind(StrEnum):
    """How a resource depends on another."""

    GROUP = "group"
    ORDER = "order"
    COLOCATION = "colocation"
    APART = "apart"  # a colocation with the score -INFINITY


@dataclass(frozen=True, slots=True)
class Dependency:
    """A relation between two resources, groups or clones."""

    kind: DependencyKind
    name: str
    """The ID of the constraint or group."""
    dependent: str
    needed: str
    needs_promoted: bool = False
    """True if the relation is to the promoted instance of `needed`."""
    for_promotion: bool = False
    """True if the relation applies only to the promotion of `dependent`."""
    is_mandatory: bool = True
    """False for a colocation with a finite, positive score."""
    score: int = field(default=0, compare=False)
    """The score of a colocation. 0 in older reports."""


@dataclass(frozen=True, slots=True)
class ActionOrder:
    """Two actions that an order constraint relates, as configured. Unlike a `Dependency`, it may be of any kind."""

    name: str
    first: str
    first_action: str
    then: str
    then_action: str
    kind: str = "Mandatory"
    """Mandatory, Optional or Serialize."""


@dataclass(frozen=True, slots=True)
class Setting:
    """The value of a meta attribute, and where it is set."""

    value: str
    owner: str = ""
    """The ID of the resource, group or clone that has the attribute. Empty for a resource default."""


@dataclass(frozen=True, slots=True)
class ResourceConfig:
    """The configuration of a primitive resource."""

    meta: Mapping[str, Setting] = frozendict()
    """The meta attributes that affect placement, including inherited ones."""
    parameters: Mapping[str, str] = frozendict()
    """The parameters that are known to hold no secret, such as an address or a device."""
    utilization: Mapping[str, int] = frozendict()
    on_fail: Mapping[str, str] = frozendict()
    """The `on-fail` setting by action."""
    is_monitored: bool = True
    """True if the resource has an enabled, recurring monitor action."""
    detection_seconds: float = 0.0
    """The longest time that the monitor action needs to notice a failure: its interval and its timeout."""
    agent: str = ""
    """Such as "ocf:heartbeat:pgsql". Empty in older reports."""
    monitor_interval: float = 0.0
    """The longest interval of the monitor actions, in seconds."""
    is_primary_monitored: bool = True
    """True if a monitor action has the promoted role. No other monitor runs on a promoted instance."""
    other_parameters: Mapping[str, str] = field(default=frozendict(), repr=False, compare=False, metadata=NOT_STORED)
    """The remaining parameters, except passwords. They could hold a secret, so their values are never shown."""

    def parameters_in(self, *messages: str) -> tuple[str, ...]:
        """Return the names of the parameters whose value is a word of one of the messages."""
        names = []
        for name, value in {**self.parameters, **self.other_parameters}.items():
            word = value.rstrip("/")
            # These words occur in messages about anything.
            if len(word) < _MIN_VALUE or word.lower() in (self.program.lower(), *_COMMON_VALUES):
                continue
            if re.search(rf"(?<![\w./-]){re.escape(word)}/?(?![\w/-]|\.\w)", "\n".join(messages)):
                names.append(name)
        return tuple(names)

    def has_address(self, address: str) -> bool:
        """True if the resource manages this IP address. An IPv6 address has many spellings."""
        wanted = parse_address(address)
        for name in _ADDRESS_PARAMETERS:
            value = self.parameters.get(name) or self.other_parameters.get(name, "")
            if value and (value == address or (wanted is not None and parse_address(value) == wanted)):
                return True
        return False

    @property
    def ip(self) -> IPv4Address | IPv6Address | None:
        """The address of an IPaddr2 resource, or None."""
        return parse_address(self.parameters.get("ip") or self.other_parameters.get("ip", ""))

    @property
    def unit(self) -> str:
        """The systemd unit of the resource, with its suffix; empty if the resource has none."""
        return systemd_unit(self.agent)

    @property
    def program(self) -> str:
        """The name of the agent or unit, which is often that of the program too."""
        return self.agent.rpartition(":")[2].partition("@")[0].removesuffix(".service")

    @property
    def agent_file(self) -> str:
        """The path of an OCF, LSB or fence agent; empty for other kinds."""
        kind, *parts = self.agent.split(":")
        folders = {"ocf": "/usr/lib/ocf/resource.d", "lsb": "/etc/init.d", "stonith": "/usr/sbin"}
        return "/".join((folders[kind], *parts)) if kind in folders else ""

    @property
    def paths(self) -> tuple[str, ...]:
        """The files and directories that the parameters name."""
        return tuple(value for value in self.parameters.values() if value.startswith("/") and value.isprintable())

    @property
    def users(self) -> tuple[str, ...]:
        """The accounts under which the agent runs the program."""
        return tuple(self.parameters[name] for name in ("user", "pgdba") if name in self.parameters)

    @property
    def names(self) -> tuple[str, ...]:
        """The unit, program, agent, files, address and interface that the resource uses."""
        devices = (self.parameters.get(name, "") for name in ("ip", "nic"))
        return tuple(filter(None, (self.unit, self.program, self.agent_file, *self.paths, *devices)))

    @property
    def log_arguments(self) -> tuple[str, str, str]:
        """The last three arguments of `resource_log` in logs/functions/failure_logs.sh."""
        return self.unit, self.program, "\n".join((*self.paths, *traits_of(self.agent).default_logs))

    @property
    def migration_threshold(self) -> int:
        """The fail count at which the resource must leave a node."""
        return max(0, parse_score(self.meta_value("migration-threshold"))) or INFINITY

    @property
    def promoted_max(self) -> int:
        """The number of instances that may be promoted at the same time."""
        limit = parse_int(self.meta_value("promoted-max") or self.meta_value("master-max"))
        return 1 if limit is None else limit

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
    count: int = field(default=0, compare=False)
    """The part of the node's fail count that this kind of action has caused, or 0 if that is unknown."""

    @property
    def log_period(self) -> tuple[float, float]:
        """When the node may have logged why the action failed. Releases record either its start or its end."""
        return max(0.0, self.at - self.seconds - self.interval - 2), self.at + self.seconds + 2


def exclusive_directory(config: ResourceConfig) -> str:
    """Return the mount point of a file system that only one node may mount; otherwise ""."""
    is_exclusive = config.program == "Filesystem" and config.parameters.get("fstype") not in _SHARED_FILE_SYSTEMS
    return config.parameters.get("directory", "").rstrip("/") if is_exclusive else ""
