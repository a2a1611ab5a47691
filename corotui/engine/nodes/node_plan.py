"""What a change does to the files and daemons of one node."""

from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.commands import ServiceManager
from corotui.conf.version import Version, version_or_none
from corotui.ssh.file_scripts import FileOwner
lazy from corotui.setup.source.upgrade import PackageSwap

ABSENT = "-"
"""Placeholder for the sha256 of a file that does not exist."""
ROOT_READABLE = FileOwner(0o644, 0, 0)
"""The mode and owner of a newly created corosync.conf."""


class KeyAction(StrEnum):
    """The planned action for a node's authkey."""

    NONE = "none"
    """The configuration does not need an authkey."""
    KEEP = "keep"
    CREATE = "create"
    """corosync-keygen creates the authkey on this node."""
    COPY = "copy"
    """The authkey is copied from the node that already has one or generates a new one."""


class ConfAction(StrEnum):
    """The planned action for a node's corosync.conf."""

    KEEP = "keep"
    WRITE = "write"


class ServiceAction(StrEnum):
    """The planned action for a node's corosync daemon."""

    NONE = "none"
    """No action is needed, because corosync is already running with the planned configuration."""
    START = "start"
    RESTART = "restart"
    RELOAD = "reload"
    STOP = "stop"


STARTS = (ServiceAction.START, ServiceAction.RESTART)
"""The service actions that start corosync, which then reads its files and binds its addresses."""
STOPS = (ServiceAction.RESTART, ServiceAction.STOP)
"""The service actions that stop a running corosync."""


@dataclass(frozen=True, slots=True)
class NodePlan:
    """The planned changes for one node."""

    name: str
    version: str = ""
    """The installed corosync version, or "" if corosync is not installed."""
    program: str = "corosync"
    """Path of the corosync executable."""
    needs_install: bool = False
    """True if corosync has to be installed on the node before the rollout."""
    key_action: KeyAction = KeyAction.NONE
    conf_action: ConfAction = ConfAction.KEEP
    service_action: ServiceAction = ServiceAction.NONE
    enable: bool = False
    """True if the rollout enables the corosync service at boot."""
    is_rollback: bool = False
    """True if this plan reverts an earlier change: the service is disabled instead of enabled, and the previous
    packages are reinstalled."""
    conf_owner: FileOwner = ROOT_READABLE
    """The mode and owner for the new corosync.conf, copied from the current file unless its mode is too permissive."""
    conf_sha256_before: str = ABSENT
    """The sha256 of the current corosync.conf, or ABSENT."""
    key_sha256_before: str = ABSENT
    """The sha256 of the current authkey, or ABSENT."""
    unapplied_before: tuple[str, ...] = ()
    """The settings in which the running daemon already differed from the node's corosync.conf."""
    missing_directories: tuple[str, ...] = ()
    """Directories that corosync needs and that the rollout has to create."""
    diff: str = ""
    """A unified diff from the current to the new corosync.conf with secrets redacted, or "" if the file is kept."""
    service_manager: ServiceManager = ServiceManager.SYSTEMD
    was_running: bool = False
    """True if corosync was running when the plan was made."""
    was_in_ring: bool = False
    """True if corosync was running as a cluster member, rather than with the package's default configuration."""
    replaces_unmanaged: bool = False
    """True if a corosync process that was started outside the service manager has to be stopped first."""
    kills_corosync: bool = False
    """True if corosync is hung, and is killed before it starts again. Pacemaker cannot be stopped first."""
    pacemaker: bool = False
    """True if Pacemaker is stopped before corosync and started after it."""
    adds_pacemaker: bool = False
    """True if Pacemaker is started while corosync keeps running."""
    adds_device: bool = False
    """True if corosync-qdevice is started while corosync keeps running."""
    dlm: bool = False
    """True if dlm.service is started after corosync and before Pacemaker."""
    pacemaker_name: str = ""
    """The node's name in Pacemaker, or "" if Pacemaker was not running when the plan was made."""
    uses_dlm: bool = False
    """True if the node has to be checked for DLM lockspaces before corosync stops."""
    start_delay: int = 0
    """The seconds for which SBD delays each start of the cluster services."""
    packages: "PackageSwap | None" = None
    """The packages to replace while corosync is stopped, or None."""

    @property
    def release(self) -> Version | None:
        """The parsed corosync version, or None if corosync is not installed."""
        return version_or_none(self.version)

    @property
    def gets_key(self) -> bool:
        """True if the rollout writes the node's authkey."""
        return self.key_action in (KeyAction.CREATE, KeyAction.COPY)

    @property
    def gets_conf(self) -> bool:
        """True if the rollout writes the node's corosync.conf."""
        return self.conf_action is ConfAction.WRITE

    @property
    def rejoins(self) -> bool:
        """True if the node is a running member that will be restarted."""
        return self.was_in_ring and self.service_action is ServiceAction.RESTART

    @property
    def stops_separately(self) -> bool:
        """True if a restart needs a stop and a start, instead of one command of the service manager."""
        return self.packages is not None or self.replaces_unmanaged or self.kills_corosync

    @property
    def starts_daemons(self) -> bool:
        """True if corosync starts or restarts, or if only Pacemaker starts."""
        return self.service_action in STARTS or self.adds_pacemaker

    @property
    def changes_services(self) -> bool:
        """True if the plan starts, stops, reloads or enables a daemon on this node."""
        return self.service_action is not ServiceAction.NONE or self.enable or self.adds_pacemaker or self.adds_device

    @property
    def is_noop(self) -> bool:
        """True if the plan changes nothing on this node."""
        return not (self.needs_install or self.gets_key or self.gets_conf or self.changes_services)

    def to_json(self) -> dict[str, object]:
        return {
            "name": self.name,
            "corosync": self.version,
            "install": self.needs_install,
            "key": self.key_action.value,
            "conf": self.conf_action.value,
            "start": self.service_action.value,
            "enable": self.enable,
            "directories": list(self.missing_directories),
            "diff": self.diff,
        }
