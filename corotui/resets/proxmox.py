"""The state of Proxmox VE's HA stack on one node, read from its status files.

Two services can arm a node's watchdog: pve-ha-lrm while it holds the node's lock, and pve-ha-crm while it is the
master. Both feed the watchdog only after a write to /etc/pve (pve-ha-manager 5.2, LRM.pm and CRM.pm). They keep the
watchdog for 10 to 15 minutes after the last resource was removed, so resources.cfg does not tell whether it is armed.
"""

from collections.abc import Mapping
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.gaps import Topic
from corotui.cluster.reading import Absent, Unread
from corotui.monitor.proxmox.ha import MASTER_IDLE_AFTER
from corotui.resets.values import parse_assignments
from corotui.ssh.remote_script import FramedScript, OutputSection, read_section, read_text, text_seen
from corotui.ssh.shell import Shell
from corotui.stack.facts.pmxcfs import Pmxcfs, PmxcfsState, as_object, load_json, parse_pmxcfs

WATCHDOG_TIMEOUT = 60
"""The seconds after which watchdog-mux resets a node whose HA services have stopped feeding it."""
_RESET_AFTER = 2 * WATCHDOG_TIMEOUT

# watchdog-mux keeps a marker directory for as long as it has a client. ha-manager's source is searched for its commands
# because starting the program takes a second.
SECTIONS = """\
proxmox_ha() {
  echo "Now=$(date +%s)"
  echo "Name=$pve_node"
  [ ! -d /run/watchdog-mux.active ] || echo Watchdog=active
  for unit in lrm crm; do
    answer_of 5 systemctl show "pve-ha-$unit" -p LoadState -p ActiveState | sed "s/^/$unit/"
  done
  command -v ha-manager >/dev/null || return 0
  { cat /usr/share/perl5/PVE/CLI/ha_manager.pm || limit 5 ha-manager help; } | grep -oE 'disarm-ha|node-maintenance' |
    sed 's/-/_/; s/$/=yes/'
}
count_ha_resources() { pve_file 2 /etc/pve/ha/resources.cfg | grep -c '^[a-z]'; }
pve_state() {
  pve_state=$(pmxcfs_state; pmxcfs_contents)
  printf %s "$pve_state"
}
if is_proxmox || pmxcfs_mount; then
  read -r pve_node </proc/sys/kernel/hostname
  pve_node=${pve_node%%.*}
  section pmxcfs pve_state
  section proxmox-ha proxmox_ha
  if printf '%s\\n' "$pve_state" | grep -q '^members '; then
    section ha-resources count_ha_resources
    section ha-manager pve_file 2 /etc/pve/ha/manager_status
    section ha-node pve_file 2 "/etc/pve/nodes/$pve_node/lrm_status"
  fi
fi
"""
"""Shell code that prints the output sections for `parse_proxmox`. It writes nothing and cannot hang on /etc/pve."""

_SCRIPT = FramedScript(SECTIONS, name="proxmox", topic=Topic.PROXMOX, seconds=30.0, limit=4 << 20, reuse_shell=True)
_FILES = ("ha-resources", "ha-manager", "ha-node")


class ArmState(StrEnum):
    """Whether HA was disarmed with `ha-manager crm-command disarm-ha`."""

    ARMED = "armed"
    DISARMING = "disarming"
    DISARMED = "disarmed"


@dataclass(frozen=True, slots=True)
class ProxmoxHa:
    """The state of Proxmox VE's HA stack on one node."""

    is_armed: bool = False
    """True if the node's watchdog resets it after one minute without quorum."""
    arm_state: ArmState = ArmState.ARMED
    """The state of the whole cluster. Without resources, ARMED does not mean that any watchdog is armed."""
    is_in_maintenance: bool = False
    can_disarm: bool = False
    """True if the installed ha-manager has the commands disarm-ha and arm-ha (5.1.3 and later)."""
    can_enter_maintenance: bool = False
    """True if the installed ha-manager has the command node-maintenance."""
    is_readable: bool = True
    """False if the status files could not be read. `is_armed` then comes from watchdog-mux alone."""
    pmxcfs: Pmxcfs | None = None
    """The state of /etc/pve, where HA keeps its locks."""
    name: str = ""
    """The node's name in Proxmox VE."""
    is_maintenance_requested: bool = False
    """True if the master has accepted a request for maintenance mode. The request outlasts a reboot."""
    is_online: bool = False
    """True if the master would place guests on the node."""
    is_lrm_running: bool = False
    """True if pve-ha-lrm is active and keeps its status file up to date."""
    is_lrm_armed: bool = False
    """True if pve-ha-lrm holds the watchdog. Unlike `is_armed`, this ignores the master's watchdog."""
    known_nodes: tuple[str, ...] = ()
    """All nodes that the master lists."""
    online_nodes: tuple[str, ...] = ()
    """The nodes on which the master would place guests."""


async def fetch_proxmox(shell: Shell, purpose: Purpose = Purpose.WORK) -> ProxmoxHa | None:
    """Return the state of Proxmox HA on a node. Raises the errors of `FramedScript.run`."""
    return parse_proxmox(await _SCRIPT.run(shell, purpose=purpose))


def parse_proxmox(sections: Mapping[str, OutputSection]) -> ProxmoxHa | None:
    """Return the state of Proxmox HA, or None if the node does not run Proxmox VE. Never raises."""
    if "proxmox-ha" not in sections:
        return None
    # Both sections print only what they have read, and a watchdog counts as armed without these lines.
    values = parse_assignments(text_seen(sections, "proxmox-ha"))
    pmxcfs = parse_pmxcfs(text_seen(sections, "pmxcfs"))
    resources = read_section(sections, "ha-resources", str) if "ha-resources" in sections else Absent()
    status = _Status(
        values,
        manager=_status_file(sections, "ha-manager"),
        node=_status_file(sections, "ha-node"),
        has_resources=not isinstance(resources, Absent),
        is_read_only=pmxcfs is not None and pmxcfs.state is PmxcfsState.READ_ONLY,
    )
    node_states = as_object(status.manager.get("node_status"))
    return ProxmoxHa(
        is_armed="Watchdog" in values or status.is_node_armed or status.is_master_armed,
        arm_state=status.arm_state,
        is_in_maintenance=status.is_in_maintenance,
        can_disarm="disarm_ha" in values,
        can_enter_maintenance="node_maintenance" in values,
        is_readable=all(name in sections and sections[name].is_complete for name in ("proxmox-ha", *_FILES)),
        pmxcfs=pmxcfs,
        name=values.get("Name", ""),
        is_maintenance_requested=bool(as_object(status.entry_in("node_request")).get("maintenance")),
        is_online=status.entry_in("node_status") == "online",
        is_lrm_running=status.is_lrm_running,
        is_lrm_armed=status.is_node_armed,
        known_nodes=tuple(node_states),
        online_nodes=tuple(name for name, state in node_states.items() if state == "online"),
    )


def _status_file(sections: Mapping[str, OutputSection], name: str) -> Mapping[str, object]:
    """An unread file has no evidence against an armed watchdog."""
    text = read_text(sections, name)
    return {} if isinstance(text, Unread) else as_object(load_json(text))


@dataclass(frozen=True, slots=True)
class _Status:
    """The status files as one node sees them. A watchdog counts as armed unless there is evidence to the contrary."""

    values: Mapping[str, str]
    manager: Mapping[str, object]
    """The content of /etc/pve/ha/manager_status."""
    node: Mapping[str, object]
    """The content of the node's lrm_status."""
    has_resources: bool
    is_read_only: bool

    @property
    def arm_state(self) -> ArmState:
        disarm = as_object(self.manager.get("disarm"))
        if not disarm:
            return ArmState.ARMED
        return ArmState.DISARMED if disarm.get("state") == "disarmed" else ArmState.DISARMING

    @property
    def is_in_maintenance(self) -> bool:
        return self.node.get("mode") == "maintenance"

    def entry_in(self, table: str) -> object:
        """Return the node's entry in a table of manager_status, or None."""
        return as_object(self.manager.get(table)).get(self.values.get("Name", ""))

    @property
    def is_lrm_running(self) -> bool:
        age = self._age(self.node)
        return self.values.get("lrmActiveState") == "active" and age is not None and age <= MASTER_IDLE_AFTER

    @property
    def is_node_armed(self) -> bool:
        """True if pve-ha-lrm holds the watchdog, or is about to take it."""
        has_shut_down = self._is_stopped("lrm") and self.node.get("mode") in ("restart", "reboot", "shutdown")
        if has_shut_down or self._has_outlived_watchdog(self.node):
            return False
        state = self.node.get("state")
        if state is None:
            return self.has_resources and self.arm_state is not ArmState.DISARMED
        if state == "wait_for_agent_lock":
            return self._has_guests and self.arm_state is ArmState.ARMED
        return state != "maintenance" or self._has_guests

    @property
    def is_master_armed(self) -> bool:
        """True if pve-ha-crm holds the watchdog.

        The master releases its watchdog when a write fails, but not while a write blocks. Maintenance mode, which is
        Proxmox's procedure for taking a node down, relies on the former.
        """
        if self.manager.get("master_node") != self.values.get("Name"):
            return False
        if self.arm_state is ArmState.DISARMED or self.is_in_maintenance:
            return False
        if self._is_stopped("crm") or self._has_outlived_watchdog(self.manager):
            return False
        age = self._age(self.manager)
        return self.has_resources or age is None or age <= MASTER_IDLE_AFTER

    @property
    def _has_guests(self) -> bool:
        """True if HA manages a guest on this node that is not stopped or frozen (Tools.pm, count_active_services)."""
        services = map(as_object, as_object(self.manager.get("service_status")).values())
        own = [
            service for service in services if self.values.get("Name") in (service.get("node"), service.get("target"))
        ]
        return any(service.get("state") not in ("stopped", "freeze", "error", "request_start") for service in own)

    def _is_stopped(self, service: str) -> bool:
        """True if the service was stopped cleanly, which releases its watchdog but leaves its last status behind."""
        is_installed = self.values.get(f"{service}LoadState") in ("loaded", "masked")
        return is_installed and self.values.get(f"{service}ActiveState") == "inactive"

    def _has_outlived_watchdog(self, status: Mapping[str, object]) -> bool:
        """True if the node has been unable to write for so long that an armed watchdog would have reset it."""
        return self.is_read_only and (self._age(status) or 0) > _RESET_AFTER

    def _age(self, status: Mapping[str, object]) -> int | None:
        now = self.values.get("Now", "")
        written = status.get("timestamp")
        return int(now) - written if now.isdecimal() and isinstance(written, int) else None
