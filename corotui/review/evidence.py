"""The data from which a review is derived."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from corotui.conf.platforms import CloudPlatform, platform_for
from corotui.facts.model import NodeFacts
from corotui.pacemaker.status import Resource
from corotui.ring.model import NodeView, Ring
from corotui.stack.model import Stack
from corotui.stack.transition import CorosyncSettings


@dataclass(frozen=True, slots=True)
class NodeFencing:
    """What one node can fence, and how its cluster services start."""

    devices: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The devices with which this node can fence each peer, by Pacemaker name, if the query succeeded."""
    disabled_units: tuple[str, ...] = ()
    """The units, among corosync and pacemaker, that do not start at boot."""


@dataclass(frozen=True, slots=True)
class Leftovers:
    """The traces of earlier commands and failures that still restrict where resources may run."""

    constraints: Mapping[str, str] = field(default_factory=dict)
    """The resource of each constraint that a `move` or `ban` command created, by constraint ID."""
    failed_on: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The nodes on which each resource has a fail count."""


@dataclass(frozen=True, slots=True)
class ReviewEvidence:
    """The state of a running cluster."""

    ring: Ring
    settings: CorosyncSettings
    """The settings that the members are running."""
    stack: Stack = field(default_factory=Stack)
    facts: Mapping[str, NodeFacts] = field(default_factory=dict)
    addresses: Mapping[str, Mapping[int, str]] = field(default_factory=dict)
    """The address of each node on each link."""
    configured_votes: int | None = None
    """The expected votes according to corosync.conf, or None if they follow the membership."""
    fencing: Mapping[str, NodeFencing] = field(default_factory=dict)
    leftovers: Leftovers = Leftovers()
    node_attributes: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """The permanent attributes of each node, by Pacemaker name. A fencing topology can select nodes by them."""

    @property
    def views(self) -> tuple[NodeView, ...]:
        """The views of the members that responded."""
        return tuple(view for view in self.ring.nodes if view.name in self.ring.members and view.is_responding)

    @property
    def services(self) -> tuple[Resource, ...]:
        """The Pacemaker resources that are running now, excluding fence devices."""
        status = self.stack.status
        return tuple(resource for resource in status.service_resources if resource.nodes) if status else ()

    @property
    def platform(self) -> CloudPlatform | None:
        """The vendor values for the cloud in which the nodes run, or None outside a cloud."""
        return platform_for(next((facts.cloud.provider for facts in self.facts.values() if facts.cloud), ""))

    def pacemaker_name(self, node: str) -> str:
        """Return a node's name in Pacemaker."""
        return self.stack.of(node).pacemaker_name or node
