"""Pacemaker's configuration (the CIB), as `cib_xml.py` reads it.

Reports store these dataclasses by field name, so the fields must not be renamed. They hold no secret parameter.
"""

from collections.abc import Collection, Mapping

from corotui.classes import dataclass
from corotui.stack.pacemaker.resource_config import ActionOrder, AgentAction, Dependency, Location, ResourceConfig
from corotui.stack.pacemaker.values import PROMOTION_SCORE, is_true, parse_score, parse_seconds, resource_id

REMOTE_AGENT = "ocf:pacemaker:remote"
"""The agent of the connection to a remote node, a guest node or a bundle's container."""
_FABRIC_AGENTS = frozenset(
    {"fence_brocade", "fence_cisco_mds", "fence_compute", "fence_ifmib", "fence_mpath", "fence_sanbox2", "fence_scsi"}
)
"""The agents with `fabric_fencing` in the source of fence-agents. Their status is not that of the node's power."""


@dataclass(frozen=True, slots=True)
class FenceDevice:
    """A fence device. Its other parameters, which include passwords, stay on the nodes."""

    name: str
    agent: str = ""
    """The fence agent, such as "fence_ipmilan"."""
    hosts: tuple[str, ...] | None = None
    """The nodes that the device can fence, or None if the configuration does not restrict them."""
    is_disabled: bool = False
    options: Mapping[str, str] = frozendict()
    """The pcmk_* options of the device, and the agent's own delay and timeout."""
    unfences: bool = False
    """True if the device must readmit a node before the node runs resources (provides=unfencing)."""
    plug: str = ""
    """The machine or outlet that the device resets whatever its target is, or "" if that follows from the target."""

    @property
    def is_watchdog(self) -> bool:
        """True if the device only waits for diskless SBD to reset the node."""
        return self.agent == "fence_watchdog"

    @property
    def is_kdump(self) -> bool:
        """True if the device only waits for a crashed kernel to report itself, and cannot power off a node."""
        return self.agent == "fence_kdump"

    @property
    def is_sbd(self) -> bool:
        """True if the device writes a fence message to SBD's disks."""
        return self.agent in ("fence_sbd", "external/sbd")

    @property
    def switches_power(self) -> bool:
        """True unless the device is known to rely on the node itself, or to cut off its storage or network."""
        if self.agent in _FABRIC_AGENTS:
            return False
        return not (self.is_watchdog or self.is_kdump or self.is_sbd or self.unfences)

    @property
    def is_queried(self) -> bool:
        """True if the fencer asks the device which nodes it can fence."""
        return self.hosts is None and self.options.get("pcmk_host_check", "").lower() != "none"

    def lists(self, node: str) -> bool:
        """True if the device's host list allows the node. Pacemaker ignores the case of node names."""
        return self.hosts is None or node.lower() in map(str.lower, self.hosts)


@dataclass(frozen=True, slots=True)
class FencingLevel:
    """One level of a fencing topology. Pacemaker tries the levels in order, and all devices of a level must succeed."""

    index: int
    devices: tuple[str, ...]
    target: str = ""
    """The node to which the level applies, or "" if it selects nodes by pattern or attribute."""
    pattern: str = ""
    attribute: tuple[str, str] | None = None
    """The name and value of the node attribute that selects nodes."""


@dataclass(frozen=True, slots=True)
class TicketRule:
    """A dependency of resources on a ticket, such as one that booth grants."""

    ticket: str
    resources: tuple[str, ...]
    loss_policy: str = "stop"
    """What Pacemaker does without the ticket: stop, demote, freeze or fence."""
    is_granted: bool = False
    for_promotion: bool = False
    """True if only the promoted role needs the ticket."""


@dataclass(frozen=True, slots=True)
class Cib:
    """Pacemaker's configuration, and the node attributes and failures that decide where resources run.

    Nodes have their Pacemaker names. Times are in seconds.
    """

    version: tuple[int, ...] = ()
    """The CIB's admin_epoch, epoch and num_updates. Pacemaker uses the copy with the highest version."""
    is_fencing_enabled: bool = True
    has_startup_fencing: bool = True
    """True if a partition that gains quorum fences the nodes that it has never seen."""
    no_quorum_policy: str = "stop"
    """stop, freeze, ignore, demote or fence. The older name "suicide" is stored as "fence"."""
    has_watchdog: bool = False
    """True if Pacemaker has detected SBD (have-watchdog)."""
    fencing_timeout: float = 60.0
    watchdog_timeout: float = 0.0
    """How long Pacemaker waits for a lost node to reset itself. 0 disables this; a negative value is automatic."""
    priority_fencing_delay: float = 0.0
    fencing_action: str = "reboot"
    option_prefix: str = "stonith"
    """The prefix of the fencing options that takes precedence: "stonith", or "fencing" since Pacemaker 3.0.2."""
    undecided_options: tuple[str, ...] = ()
    """The fencing and quorum options whose value depends on a rule that corotui cannot evaluate."""
    devices: tuple[FenceDevice, ...] = ()
    levels: tuple[FencingLevel, ...] = ()
    tickets: tuple[TicketRule, ...] = ()
    node_names: Mapping[int, str] = frozendict()
    """The Pacemaker names of the cluster nodes, by node ID."""
    remote_nodes: tuple[str, ...] = ()
    """The Pacemaker Remote nodes, guest nodes and bundles, none of which run corosync."""
    agents: Mapping[str, str] = frozendict()
    """The agent of each resource that is not a fence device, such as "ocf:heartbeat:IPaddr2"."""
    options: Mapping[str, str] = frozendict()
    """The cluster options that affect placement, in lower case."""
    resources: Mapping[str, ResourceConfig] = frozendict()
    """The primitives. The resources that Pacemaker creates for a bundle or a guest node are not included."""
    locations: tuple[Location, ...] = ()
    probes_everywhere: bool = True
    """False if the configuration disables any probes, so that a missing probe may never run."""
    dependencies: tuple[Dependency, ...] = ()
    """The mandatory relations between resources."""
    preferences: tuple[Dependency, ...] = ()
    """The colocations with a finite, positive score."""
    node_parameters: Mapping[str, tuple[tuple[str, str], ...]] = frozendict()
    """The resource and name of each parameter that lists a node, by node. Fence devices are not included."""
    attributes: Mapping[str, Mapping[str, str]] = frozendict()
    """The node attributes that affect placement, by node."""
    permanent_attributes: Mapping[str, tuple[str, ...]] = frozendict()
    """The names of all permanent attributes of each node."""
    rule_attributes: tuple[str, ...] = ()
    """The names of the node attributes that rules use, except built-in and permanent attributes."""
    capacities: Mapping[str, Mapping[str, int]] = frozendict()
    fail_counts: Mapping[str, Mapping[str, int]] = frozendict()
    """The fail counts by resource and node."""
    failures: tuple[AgentAction, ...] = ()
    """The last failure of each resource on each node. Unlike `crm_mon`, this includes probes that found no software."""
    pending: tuple[AgentAction, ...] = ()
    locks: Mapping[str, str] = frozendict()
    """The stopped node to which `shutdown-lock` binds a resource, by resource."""
    booth_tickets: tuple[str, ...] = ()
    """The tickets that booth manages."""
    orders: tuple[ActionOrder, ...] = ()
    """All order constraints, including the optional ones and those that order a stop or a demotion."""
    standby_followers: tuple[str, ...] = ()
    """The resources and groups that are colocated with an unpromoted instance."""
    awaiting_fencing: tuple[str, ...] = ()
    """The nodes that corotui has added in standby, because no device could fence them."""

    @property
    def relies_on_watchdog(self) -> bool:
        """True if Pacemaker assumes that a lost node resets itself."""
        return self.has_watchdog and self.watchdog_timeout != 0

    def option_name(self, suffix: str) -> str:
        """Return the name under which a fencing option must be set to take effect, such as "stonith-timeout"."""
        return f"{self.option_prefix}-{suffix}"

    @property
    def remote_machines(self) -> tuple[str, ...]:
        """The remote nodes that need a fence device. A guest node or a bundle is fenced by stopping its resource."""
        return tuple(name for name in self.remote_nodes if name in self.agents)

    @property
    def timeout_option(self) -> str:
        """The name of the device option that overrides stonith-timeout. It depends on stonith-action."""
        return f"pcmk_{self.fencing_action}_timeout"

    def device_timeout(self, device: FenceDevice) -> float:
        """Return the seconds that Pacemaker allows a device."""
        return parse_seconds(device.options.get(self.timeout_option)) or self.fencing_timeout

    def leaves_off(self, devices: Collection[str]) -> bool:
        """True if a fencing with one of these devices is meant to leave the power off."""
        for device in self.devices:
            if device.name in devices and device.options.get("pcmk_reboot_action") == "off":
                return True
        return self.fencing_action == "off"

    def promotable_clone(self, name: str) -> str | None:
        """Return the ID of the clone that makes a resource promotable, or None if it is not promotable."""
        setting = self.config(name).meta.get("promotable")
        if setting is None or not is_true(setting.value):
            return None
        return setting.owner

    def config(self, resource: str) -> ResourceConfig:
        """Return a resource's configuration. A resource that Pacemaker creates itself has the defaults."""
        return self.resources.get(resource) or ResourceConfig()

    def location_of(self, name: str) -> Location | None:
        """Return the location constraint that has this ID, or a rule with it."""
        return next((item for item in self.locations if name == item.name or name in item.rule_ids), None)

    @property
    def instance_fail_counts(self) -> dict[tuple[str, str], int]:
        """The fail count of each pair of a resource and a node that has one."""
        counts = {}
        for resource, by_node in self.fail_counts.items():
            for node, count in by_node.items():
                counts[resource, node] = count
        return counts

    def promotion_score(self, resource: str, node: str) -> int | None:
        """Return the promotion score that a resource's agent has set on a node, or None if it has set none.

        Agents before Pacemaker 1.1.8 added the instance number to the attribute's name.
        """
        for name, value in self.attributes.get(node, {}).items():
            if resource_id(name) == f"{PROMOTION_SCORE}{resource}":
                return parse_score(value)
        return None
