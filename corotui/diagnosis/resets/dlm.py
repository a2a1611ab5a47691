"""The state of the distributed lock manager (DLM) on one node. GFS2, OCFS2 and lvmlockd use it."""

from corotui.classes import dataclass
from corotui.cluster.limits import MAX_NAME
from corotui.cluster.text import lines_of, one_line
from corotui.diagnosis.resets.values import is_unit_active, is_unit_enabled, parse_assignments

_MAX_LOCKSPACES = 1_000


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
