"""What an operator can request of a rollout, and the options of its plan."""

from dataclasses import field
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.commands import ServiceCommand
from corotui.cluster.finding import CopyAuthkey, CopyConf


@dataclass(frozen=True, slots=True)
class KeyChoice:
    """The operator's choices about the authkey."""

    source: str = ""
    """The node whose authkey is copied to the other nodes, or "" to let the planner propose a node."""
    accepted_path: str = ""
    """An authkey path that the operator accepted although it fails the safety checks, or "" if there is none."""


@dataclass(frozen=True, slots=True)
class PlanOptions:
    """The operator's choices that affect how a change is planned."""

    key: KeyChoice = KeyChoice()
    move_resources: bool = False
    """Move Pacemaker resources off a node before it restarts, instead of using maintenance mode."""
    keep_failed: bool = False
    """Leave a failed change in place instead of rolling it back."""
    pause_ha: bool = True
    """Pause Proxmox VE HA during the change if it would otherwise reset a node. Commands require a flag for this."""
    temporary_link: bool = False
    """Move links through a temporary link instead of restarting corosync. This is always done on Proxmox VE."""
    proposes_two_node: bool = False
    """True if corotui has set two_node itself, because two nodes remain. It then stays only with working fencing."""


DEFAULT_OPTIONS = PlanOptions()


@dataclass(frozen=True, slots=True)
class ConfRequest:
    """A request to roll out a corosync.conf."""

    conf: bytes | None = field(default=None, repr=False)
    """The corosync.conf to roll out, or None to use the corosync.conf in the cluster directory."""
    title: str = ""
    """The title of the progress display, or "" for a plain rollout."""


@dataclass(frozen=True, slots=True)
class Repair:
    """What a fix does to one node. The start that follows is planned for the repaired node."""

    node: str
    copies: tuple[CopyAuthkey | CopyConf, ...] = ()
    """The files that the node gets before the start."""
    has_commands: bool = False
    """True if commands run on the node before the start, such as the installation of a library."""
    kills_corosync: bool = False
    """True if corosync is killed if it is still hung."""
    starts_pacemaker: bool = False
    """True if Pacemaker is started even if corosync keeps running."""
    starts_device: bool = False
    """True if corosync-qdevice is started even if corosync keeps running."""

    @property
    def removes_fault(self) -> bool:
        """True if the node has a fault now that it will not have at the start."""
        return bool(self.copies) or self.has_commands or self.kills_corosync


@dataclass(frozen=True, slots=True)
class ServiceRequest:
    """A request to start, stop or restart corosync."""

    verb: ServiceCommand
    nodes: tuple[str, ...] = ()
    """The nodes in restart order. Empty selects all nodes, unless the request has `repairs`."""
    order: StartOrder | None = None
    """The restart order. None selects a rolling restart if that keeps quorum, otherwise a simultaneous restart."""
    repairs: tuple[Repair, ...] = ()
    """The nodes that a fix changes. Empty for a command."""

    def repair_of(self, node: str) -> Repair:
        """Return what the fix does to a node, which may be nothing."""
        return next((repair for repair in self.repairs if repair.node == node), Repair(node))


@dataclass(frozen=True, slots=True)
class UpgradeRequest:
    """A request to upgrade the corosync packages on all nodes."""

    to: str = ""
    """The package version or upstream version to upgrade to. "" selects the newest version available on all nodes, or
    the version that was built from source."""


@dataclass(frozen=True, slots=True)
class KeyRotationRequest:
    """A request to replace the authkey on all nodes."""


Request = ConfRequest | ServiceRequest | UpgradeRequest | KeyRotationRequest


class StartOrder(StrEnum):
    """The order in which corosync is started on the nodes."""

    TOGETHER = "together"
    ROLLING = "rolling"
    """Restart one node at a time. Each node must rejoin the cluster before the next node stops."""
