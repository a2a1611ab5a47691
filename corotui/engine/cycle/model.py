"""The plan for one node that goes down and comes back."""

from corotui.classes import dataclass


@dataclass(frozen=True, slots=True)
class ServiceMove:
    """One interruption of a service. Nodes have their Pacemaker names."""

    service: str
    sources: tuple[str, ...]
    targets: tuple[str, ...]
    """Empty if no node takes over."""
    is_switchover: bool = False
    """True if the promoted role moves."""


@dataclass(frozen=True, slots=True)
class NodeCycle:
    """The plan for one node."""

    node: str
    runs_pacemaker: bool = False
    pacemaker_name: str = ""
    """The name under which the node is put in standby, or "" if Pacemaker has no resources."""
    keeps_standby: bool = False
    """True if an operator has put the node in standby or in HA maintenance mode, which the reboot leaves in effect."""
    leaving: tuple[ServiceMove, ...] = ()
    """The interruptions when the node is emptied."""
    returning: tuple[ServiceMove, ...] = ()
    """The interruptions when the node can run services again."""
    attributes: tuple[str, ...] = ()
    """The transient attributes that decide where resources run, and that agents set again after the reboot."""
    start_delay: int = 0
    """The seconds for which SBD delays the start of the stack."""
    uses_dlm: bool = False
    starts_dlm: bool = False
    """True if dlm.service was running, so it has to be started after corosync."""
    held_units: tuple[str, ...] = ()
    """The systemd units that must not start while the operator's command runs."""
    key_path: str = ""
    is_proxmox: bool = False
    """True if corosync keeps running until the reboot, because Proxmox VE's packages need a writable /etc/pve."""
    ha_name: str = ""
    """The name under which the node is put in maintenance mode, or "" if Proxmox HA has no guests."""
    guests: tuple[str, ...] = ()
    """The guests that Proxmox HA moves away, such as "vm:101"."""
    staying_away: tuple[str, ...] = ()
    """Those of the guests that HA may not move back."""
    runs_ceph: bool = False
    ignored_ceph: tuple[str, ...] = ()
    """The kinds of Ceph daemon, such as "mds", that the operator lets stop although Ceph did not agree in the plan."""
    waiting_writes: tuple[str, ...] = ()
    """The services whose writes may wait while the node is out of service."""
