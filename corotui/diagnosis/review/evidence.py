"""The data from which a review is derived."""

from collections.abc import Mapping
from dataclasses import field

from corotui.classes import dataclass
from corotui.cluster.reading import Unread
from corotui.conf.platforms import CloudPlatform, platform_for
from corotui.monitor.model import NodeView, Ring
from corotui.resets.model import Stack, StackQuery
from corotui.resets.transition import CorosyncSettings
from corotui.stack.facts.model import NodeFacts, cloud_platform
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import PacemakerNode

_CLOUD_AGENTS = {
    "ec2": ("fence_aws", "external/ec2", ":aws"),
    "azure": ("fence_azure_arm", ":azure-"),
    "google": ("fence_gce", "external/gcpstonith", ":gcp-"),
}


@dataclass(frozen=True, slots=True)
class NodeFencing:
    """What one node can fence, and how its cluster services start."""

    devices: Mapping[str, tuple[str, ...]] = frozendict()
    """The devices with which this node can fence each peer, by Pacemaker name, if the query succeeded."""
    disabled_units: tuple[str, ...] = ()
    """The units, among corosync and pacemaker, that do not start at boot."""
    restarted_units: tuple[str, ...] | Unread = ()
    """The units, among corosync and pacemaker, that needrestart may restart after an unattended upgrade."""


@dataclass(frozen=True, slots=True)
class ReviewEvidence:
    """The state of a running cluster."""

    ring: Ring
    settings: CorosyncSettings
    """The settings that the members are running."""
    stack: Stack = field(default_factory=Stack)
    facts: Mapping[str, NodeFacts] = frozendict()
    addresses: Mapping[str, Mapping[int, str]] = frozendict()
    """The address of each node on each link."""
    configured_votes: int | None = None
    """The expected votes according to corosync.conf, or None if they follow the membership."""
    fencing: Mapping[str, NodeFencing] = frozendict()
    live_cib: Cib | None = None
    """The CIB with its status section, which has the fail counts and the transient attributes."""
    is_from_file: bool = False
    """True if the evidence comes from a CIB file, which shows neither corosync nor the nodes' own settings."""
    configuration: str = ""
    """A digest of the settings that decide the outcome of a failure, or "" if they could not be read."""

    @property
    def cib(self) -> Cib | None:
        """The most complete CIB that was read."""
        return self.live_cib or self.stack.cib

    @property
    def views(self) -> tuple[NodeView, ...]:
        """The views of the members that responded."""
        return tuple(view for view in self.ring.nodes if view.name in self.ring.members and view.is_responding)

    @property
    def resources(self) -> tuple[Resource, ...]:
        """The resources that provide a service now, except those that were removed from the configuration."""
        status = self.stack.status
        needed = status.needed_resources if status else ()
        return tuple(resource for resource in needed if resource.is_serving and not resource.orphaned)

    @property
    def unknown_resources(self) -> tuple[Resource, ...]:
        """The resources that may be running, as while Pacemaker probes them. No simulation shows their fate."""
        status = self.stack.status
        needed = status.needed_resources if status else ()
        return tuple(resource for resource in needed if resource.is_unknown and not resource.orphaned)

    @property
    def lacks_status(self) -> bool:
        """True if Pacemaker may run resources, but its query has failed, or it has no DC yet."""
        has_resources = self.cib is not None and bool(self.cib.agents)
        is_starting = has_resources and any(map(self.runs_pacemaker, self.ring.members))
        return self.has_unread_resources or (self.stack.status is None and is_starting)

    @property
    def has_unread_resources(self) -> bool:
        """True if Pacemaker may run resources, but no node has reported them."""
        failed = {query for node in self.stack.nodes.values() for query in node.unreadable}
        return self.stack.status is None and bool(failed & {StackQuery.STATUS, StackQuery.SCRIPT})

    @property
    def remote_nodes(self) -> tuple[str, ...]:
        """The online remote nodes. A guest node is not included, because it fails with the node that hosts it."""
        nodes = self.stack.status.nodes if self.stack.status else ()
        return tuple(node.name for node in nodes if node.is_remote and node.online and not node.host_resource)

    @property
    def platform(self) -> CloudPlatform | None:
        """The vendor values for the cloud in which the nodes run, or None outside a cloud."""
        return cloud_platform(self.facts.values()) or platform_for(self.cloud)

    @property
    def cloud(self) -> str:
        """For a CIB file, the provider whose fence agent or resource agent it uses, or ""."""
        if not self.is_from_file or self.cib is None:
            return ""
        agents = " ".join((*self.cib.agents.values(), *(device.agent for device in self.cib.devices)))
        return next((cloud for cloud, names in _CLOUD_AGENTS.items() if any(name in agents for name in names)), "")

    def pacemaker_name(self, node: str) -> str:
        """Return a node's name in Pacemaker."""
        listed = self._as_listed(node)
        return self.stack.of(node).pacemaker_name or (listed.name if listed else node)

    def is_unread(self, node: str) -> bool:
        """True for a member whose own settings were not read."""
        return node in self.ring.members and node not in self.stack.nodes

    def runs_pacemaker(self, node: str) -> bool:
        """True if the node reports that it runs Pacemaker. For an unread node, the other nodes report that."""
        listed = self._as_listed(node)
        return self.stack.of(node).runs_pacemaker or (listed is not None and listed.online)

    def _as_listed(self, node: str) -> PacemakerNode | None:
        """Return Pacemaker's entry for an unread node, or None."""
        if not self.is_unread(node) or self.stack.status is None:
            return None
        node_id = next((view.node_id for view in self.ring.nodes if view.name == node), None)
        for listed in self.stack.status.members:
            if listed.name == node or (node_id is not None and listed.node_id == node_id):
                return listed
        return None
