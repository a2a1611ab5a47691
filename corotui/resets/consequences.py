"""What a plan reports about the layers above corosync: the layers, their resets and other risks."""

from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.finding import Severity


class ResetReason(StrEnum):
    """Why a node would be reset or fenced."""

    SBD_QUORUM_DEVICE = "sbd-quorum-device"
    """corosync may wait longer for the quorum device than SBD's watchdog allows."""
    QUORUM_POLICY = "quorum-policy"
    """The node loses quorum, and no-quorum-policy is fence (formerly suicide)."""
    SBD_QUORUM = "sbd-quorum"
    """The node loses quorum under diskless SBD."""
    SBD_TWO_NODE = "sbd-two-node"
    """The node's only peer stops, under diskless SBD with two_node."""
    SBD_COROSYNC_LOST = "sbd-corosync-lost"
    """corosync ends while diskless SBD is running."""
    NODE_LOST = "node-lost"
    """The node leaves without stopping Pacemaker, so its peers fence it."""
    DETACHED_RESOURCES = "detached-resources"
    """corosync stops on a node that runs managed resources without Pacemaker."""
    DLM_LOCKSPACE = "dlm-lockspace"
    """corosync stops while DLM is in use, and Pacemaker will not stop DLM first."""
    DLM_NO_QUORUM = "dlm-no-quorum"
    """The node must leave a DLM lockspace, which is impossible without quorum."""
    STARTUP_FENCING = "startup-fencing"
    """Pacemaker starts or gains quorum while the node is absent."""
    SCHEDULED = "scheduled"
    """Pacemaker's own simulation of the change fences the node."""
    PROXMOX_HA = "proxmox-ha"
    """The node loses quorum while its Proxmox HA watchdog is armed."""
    FAILOVER_TEST = "failover-test"
    """A failover test has the node fenced on purpose."""


@dataclass(frozen=True, slots=True)
class Reset:
    """A predicted reset or fencing of one node."""

    node: str
    reason: ResetReason
    watchdog_timeout: int = 0
    """The timeout of the watchdog that resets the node in seconds, or 0 if no watchdog is involved."""
    devices: tuple[str, ...] = ()
    """The fence devices that Pacemaker would use."""


class Layer(StrEnum):
    """A mechanism that resets or fences nodes."""

    FENCE_DEVICE = "fence-device"
    SBD_DISKLESS = "sbd-diskless"
    SBD_DISK = "sbd-disk"
    DLM = "dlm"
    PROXMOX_HA = "proxmox-ha"


@dataclass(frozen=True, slots=True)
class StackRisk:
    """A condition under which a later event resets nodes or stops services."""

    code: str
    severity: Severity
    """A plan that introduces an error is refused. A warning is only shown."""
    message: str
    advice: str


IMPACT_UNKNOWN = "fencing-unknown"
"""The code of the risk that the effects of a change on resources and fencing cannot be predicted."""
