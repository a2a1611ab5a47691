"""One description of everything above corosync that can reset or fence a node."""

from collections.abc import Collection, Mapping
from enum import StrEnum

from corotui.classes import dataclass
from corotui.resets.consequences import Layer
from corotui.resets.dlm import Dlm
from corotui.resets.proxmox import ProxmoxHa
from corotui.resets.sbd import Sbd
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus


class StackQuery(StrEnum):
    """A query of the software above corosync. Each value is the command with which an operator can repeat it."""

    SBD = "systemctl show sbd"
    DLM = "systemctl show dlm"
    CIB = "cibadmin --query"
    STATUS = "crm_mon --one-shot"
    NODE_NAME = "crm_node --name"
    SCRIPT = "sh -s"
    """The whole script, which timed out or printed too much."""


@dataclass(frozen=True, slots=True)
class NodeStack:
    """The software above corosync on one node. A layer that the node does not use is None."""

    runs_pacemaker: bool = False
    pacemaker_name: str = ""
    """The node's name in Pacemaker, or "" if Pacemaker is not running."""
    status: Pacemaker | None = None
    """The state of nodes and resources that the node's Pacemaker reports."""
    cib: Cib | None = None
    """The node's copy of Pacemaker's configuration, which is read from disk if Pacemaker is not running."""
    sbd: Sbd | None = None
    unused_sbd: Sbd | None = None
    """SBD's settings if they exist although its service is neither active nor enabled."""
    dlm: Dlm | None = None
    proxmox: ProxmoxHa | None = None
    unreadable: tuple[StackQuery, ...] = ()
    """The queries that failed, timed out or were cut off."""

    @property
    def resources(self) -> tuple[Resource, ...]:
        """The Pacemaker resources that run on this node, excluding fence devices."""
        services = self.status.service_resources if self.status else ()
        return tuple(resource for resource in services if self.pacemaker_name in resource.nodes)

    @property
    def dlm_resource(self) -> Resource | None:
        """The Pacemaker resource that runs dlm_controld on this node."""
        return next((resource for resource in self.resources if is_dlm_agent(resource.agent)), None)

    @property
    def lockspaces(self) -> tuple[str, ...]:
        """The DLM lockspaces that the node has joined."""
        return self.dlm.lockspaces if self.dlm else ()


NO_NODE_STACK = NodeStack()


@dataclass(frozen=True, slots=True)
class Stack:
    """The software above corosync on all nodes that were queried."""

    nodes: Mapping[str, NodeStack] = frozendict()

    def of(self, node: str) -> NodeStack:
        """Return the stack of a node. It is empty if the node was not queried."""
        return self.nodes.get(node, NO_NODE_STACK)

    @property
    def cib(self) -> Cib | None:
        """The configuration that Pacemaker uses, or will use once it starts: the copy with the highest version."""
        copies = [node.cib for node in self.nodes.values() if node.cib is not None]
        return max(copies, key=lambda cib: cib.version, default=None)

    @property
    def status(self) -> Pacemaker | None:
        """Pacemaker's state, preferably from a partition with quorum, or None if no node knows it."""
        states = [node.status for node in self.nodes.values() if node.status is not None]
        known = [status for status in states if status.standing is PacemakerStatus.KNOWN]
        return max(known, key=lambda status: status.quorate, default=None)

    def remaining_partition(self, stopped: Collection[str]) -> Pacemaker | None:
        """Return the state of the Pacemaker that continues, if these nodes are a whole partition that runs services."""
        names = {self.of(name).pacemaker_name for name in stopped}
        remaining = []
        ends_services = False
        for node in self.nodes.values():
            status = node.status
            if status is None or status.standing is not PacemakerStatus.KNOWN:
                continue
            online = {member.name for member in status.members if member.online}
            if online.isdisjoint(names):
                if status.may_run_resources:
                    remaining.append(status)
            elif online <= names:
                ends_services |= any(online.intersection(item.serving) for item in status.needed_resources)
            else:
                return None
        if not ends_services:
            return None
        return max(remaining, key=lambda status: status.quorate, default=None)

    @property
    def sbd(self) -> dict[str, Sbd]:
        """The SBD settings of each node that uses SBD."""
        return {name: node.sbd for name, node in self.nodes.items() if node.sbd is not None}

    @property
    def uses_dlm(self) -> bool:
        """True if a node uses DLM, or Pacemaker is configured to start it."""
        agents = self.cib.agents.values() if self.cib else ()
        is_present = any(node.dlm or node.dlm_resource for node in self.nodes.values())
        return is_present or any(map(is_dlm_agent, agents))

    @property
    def layers(self) -> tuple[Layer, ...]:
        """The mechanisms that can reset or fence nodes of this cluster."""
        cib = self.cib
        is_used = {
            Layer.FENCE_DEVICE: cib is not None and cib.is_fencing_enabled and bool(cib.devices),
            Layer.SBD_DISKLESS: any(sbd.is_diskless for sbd in self.sbd.values()),
            Layer.SBD_DISK: any(sbd.disks for sbd in self.sbd.values()),
            Layer.DLM: self.uses_dlm,
            Layer.PROXMOX_HA: any(node.proxmox and node.proxmox.is_armed for node in self.nodes.values()),
        }
        return tuple(layer for layer in Layer if is_used[layer])


def is_dlm_agent(agent: str) -> bool:
    """True if this resource agent runs dlm_controld."""
    return agent.rpartition(":")[2] in ("controld", "dlm")
