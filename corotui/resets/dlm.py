"""The state of the distributed lock manager (DLM) on one node. GFS2, OCFS2 and lvmlockd use it."""

from collections.abc import Sequence

from corotui.classes import dataclass
from corotui.cluster.limits import MAX_NAME
from corotui.cluster.text import lines_of, one_line
from corotui.resets.values import is_unit_active, is_unit_enabled, parse_assignments
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.resource import Resource

_MAX_LOCKSPACES = 1_000
_LVM_LOCKSPACES = {"lvmlockd": "lvm_", "clvm": "clvmd", "clvmd": "clvmd"}
"""The prefix of the lockspaces that each agent of LVM releases when it stops."""
_ARRAY_AGENTS = ("Raid1", "mdraid")
_STANDARD_AGENTS = ("ocf:heartbeat:", "ocf:pacemaker:", "systemd:", "service:", "lsb:")


@dataclass(frozen=True, slots=True)
class Dlm:
    """The state of DLM on one node."""

    lockspaces: tuple[str, ...] = ()
    """The lockspaces that the kernel has joined. If corosync stops while one remains, the node must be fenced."""
    is_running: bool = True
    """True if dlm_controld is running, as a service or as a Pacemaker resource."""
    is_service: bool = False
    """True if dlm.service is active or enabled, so systemd rather than Pacemaker runs dlm_controld."""
    is_enabled: bool = False
    """True if dlm.service starts at boot."""
    protocol: str = "detect"
    """The protocol in dlm.conf: tcp, sctp or detect."""

    @property
    def is_in_use(self) -> bool:
        """True if DLM holds locks, is running, or starts at boot."""
        return bool(self.lockspaces) or self.is_running or self.is_service


def parse_dlm(text: str) -> Dlm:
    """Parse the output of `dlm_state` in stack.sh. Never raises."""
    values = parse_assignments(text)
    names = [line.removeprefix("Lockspace=") for line in lines_of(text) if line.startswith("Lockspace=")]
    protocol = values.get("protocol", "detect").lower()
    return Dlm(
        lockspaces=tuple(one_line(name, limit=MAX_NAME) for name in names[:_MAX_LOCKSPACES]),
        is_running="Running" in values,
        is_service=is_unit_active(values) or is_unit_enabled(values),
        is_enabled=is_unit_enabled(values),
        protocol={"0": "tcp", "1": "sctp", "2": "detect"}.get(protocol, protocol),
    )


def unaccounted_lockspaces(lockspaces: Sequence[str], resources: Sequence[Resource], cib: Cib) -> list[str]:
    """Return the lockspaces of which at least one belongs to none of a node's resources, or else nothing.

    A file system or a clustered RAID has one lockspace, whose name is on the disk and not in the CIB. These can only
    be counted.
    """
    remaining = list(lockspaces)
    devices = set()
    for resource in resources:
        program = resource.agent.rpartition(":")[2]
        parameters = cib.config(resource.name).parameters
        if program in _LVM_LOCKSPACES:
            remaining = [name for name in remaining if not name.startswith(_LVM_LOCKSPACES[program])]
        elif program == "Filesystem" and parameters.get("fstype") in ("gfs2", "ocfs2"):
            devices.add(parameters.get("device", ""))  # two mounts of one device share their lockspace
        elif program in _ARRAY_AGENTS and resource.is_clone:
            devices.add(resource.name)
        elif not resource.agent.startswith(_STANDARD_AGENTS):
            # Of a site's own agent, only the name can tell that it holds a lockspace.
            remaining = [name for name in remaining if name != resource.name]
    has_lvm = any(name.startswith(tuple(_LVM_LOCKSPACES.values())) for name in remaining)
    return remaining if has_lvm or len(remaining) > len(devices) else []
