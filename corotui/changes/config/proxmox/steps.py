"""The parts of a plan that exist only on a Proxmox VE cluster. The journal stores them under their field names."""

from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.phrasing import format_list

HA_MANAGER = "ha-manager"


class PauseMethod(StrEnum):
    """How Proxmox VE HA is made to release its watchdogs (ha-manager(1))."""

    DISARM = "disarm"
    """All nodes release their watchdogs. Guests keep running, but HA does not recover them."""
    MAINTENANCE = "maintenance"
    """The HA guests migrate to other nodes, and then the emptied nodes release their watchdogs."""


@dataclass(frozen=True, slots=True)
class HaPause:
    """A pause of Proxmox VE HA, which lets nodes be without quorum without being reset."""

    method: PauseMethod
    nodes: tuple[str, ...] = ()
    """The nodes that are put in maintenance mode. Empty if HA is disarmed."""
    begins: bool = True
    """False if an earlier `corotui stop` paused HA, and this plan only resumes it."""
    ends: bool = True
    """False if HA has to stay paused after the change, because nodes stay stopped."""

    @property
    def pause_commands(self) -> tuple[str, ...]:
        """The commands that request the pause. They can run on any quorate node."""
        if self.method is PauseMethod.DISARM:
            return (_request("disarm-ha", "freeze"),)
        return tuple(_request("node-maintenance", "enable", name) for name in self.nodes)

    @property
    def resume_commands(self) -> tuple[str, ...]:
        """The commands that end the pause. They can run on any quorate node."""
        if self.method is PauseMethod.DISARM:
            return (_request("arm-ha"),)
        return tuple(_request("node-maintenance", "disable", name) for name in self.nodes)

    def notice(self, resuming_command: str) -> str:
        """Return a reminder that HA is paused until `resuming_command` is run."""
        if self.method is PauseMethod.DISARM:
            state = "Proxmox HA is still disarmed, so it does not recover guests."
        else:
            state = f"Proxmox HA still has {format_list(self.nodes)} in maintenance mode."
        return f"{state} Run `{resuming_command}` to end that when the nodes are back."


def _request(*words: str) -> str:
    return command(HA_MANAGER, "crm-command", *words)


@dataclass(frozen=True, slots=True)
class ProxmoxSteps:
    """What a change does to pmxcfs and HA, in addition to `Plan.publisher`."""

    nodes: tuple[str, ...] = ()
    """The nodes whose pmxcfs responds. The change is complete only when those with quorum can write to /etc/pve."""
    published_before: tuple[str, ...] = ()
    """The sha256 of /etc/pve/corosync.conf when the plan was made. Partitions can have different files."""
    publishes_last: bool = False
    """True if /etc/pve is read-only for lack of quorum. Each node then gets its file directly, and the file is
    published when the cluster is quorate again."""
    config_version: int = 0
    """The config_version of the new file. A rollback must exceed it, or pmxcfs would not copy the restored file."""
    backups: tuple[str, ...] = ()
    """The nodes on which the database of pmxcfs is copied first."""
    ha_pause: HaPause | None = None
    is_disarmed: bool = False
    """True if HA was disarmed when the plan was made."""
    in_maintenance: tuple[str, ...] = ()
    """The nodes that were in HA maintenance mode when the plan was made."""
