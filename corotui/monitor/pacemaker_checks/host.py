"""The evidence about Pacemaker's daemons and logs on one node.

Reports store this dataclass by field name, so the fields must not be renamed.
"""

from collections.abc import Mapping

from corotui.classes import dataclass


@dataclass(frozen=True, slots=True)
class RequiredUnit:
    """A systemd unit that is not active, and on which the unit of a resource depends directly or through others."""

    name: str
    relation: str
    """Requisite, BindsTo, Requires, Wants or After (systemd.unit(5))."""
    parent: str
    """The unit that has this relation."""
    state: str
    """The LoadState of a unit that is not loaded, "assert", "condition", "queued", or else its ActiveState."""
    log: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class LoggedResult:
    """The result of a resource's action, as the node's controller has logged it."""

    at: float
    task: str
    has_failed: bool = False


@dataclass(frozen=True, slots=True)
class PacemakerHost:
    """The state and the logs of Pacemaker on one node."""

    unit: Mapping[str, str] = frozendict()
    """The properties of pacemaker.service. Empty if they were not queried."""
    uptime: int | None = None
    """Seconds since pacemakerd started, or None if it is not running."""
    version: str = ""
    log: tuple[str, ...] = ()
    """The warnings and errors of the service's last run, and systemd's messages about it, oldest first."""
    full_directories: tuple[str, ...] = ()
    unwritable: tuple[str, ...] = ()
    """The files and directories that the user hacluster needs and cannot write."""
    suspended: tuple[str, ...] = ()
    """The daemons that a signal has suspended."""
    resource_logs: Mapping[str, tuple[str, ...]] = frozendict()
    """The log lines from the time of each resource's last failure."""
    results: Mapping[str, tuple[LoggedResult, ...]] = frozendict()
    """The results of the same resources in the last hours, oldest first."""
    first_logs: Mapping[str, tuple[str, ...]] = frozendict()
    """The log lines from the first failure of each resource that has failed again without working in between."""
    fencer_log: tuple[str, ...] = ()
    dead: tuple[str, ...] = ()
    """The resources that Pacemaker shows as started without monitoring them, and that are not running."""
    checked: tuple[str, ...] = ()
    """The resources of which the doctor has checked whether they are running."""
    active_units: Mapping[str, str] = frozendict()
    """The active units of resources that Pacemaker runs on other nodes, each with its state at boot."""
    mounts: tuple[str, ...] = ()
    """The mounted directories of file systems that Pacemaker runs on other nodes."""
    running: tuple[str, ...] = ()
    """The resources that Pacemaker runs on other nodes, and whose agents find them running here too."""
    lock_files: Mapping[str, str] = frozendict()
    """For each failed resource, the file with which its agent keeps this former primary from starting."""
    required_units: Mapping[str, tuple[RequiredUnit, ...]] = frozendict()
    """For each failed or slow resource, the units that it depends on. A unit follows its parent."""
    read_only: Mapping[str, tuple[str, ...]] = frozendict()
    """The file systems that should be writable and are not, each with the kernel's last warnings about its device."""
