"""Parse the `service` and `processes` sections that several node scripts print.

The parsers never raise. Unrecognized lines are ignored.
"""

from corotui.classes import dataclass
from corotui.cluster.commands import ServiceManager
from corotui.cluster.text import lines_of, one_line
from corotui.patterns import regex

_ACTIVE_STATES = ("active", "activating", "reloading")
_ENABLED_STATES = ("enabled", "enabled-runtime", "static", "alias", "")
_STOPS_WITH_COROSYNC = 5_000_000
"""A threshold, in microseconds, for deciding whether Pacemaker was stopped together with corosync.

If Pacemaker stopped at most this long before corosync, one command is assumed to have stopped both.
"""
_PROCESS = regex(
    r"(?P<name>[a-z]+) (?P<pid>[0-9]{1,10})(?: (?P<state>[A-Za-z]) (?P<parent>[0-9]{1,10}))?"
    r"(?: since=(?P<since>[0-9]{0,12}) policy=(?P<policy>[0-9]?) in=(?P<container>\S*))? ?(?P<command>.*)"
)


@dataclass(frozen=True, slots=True)
class Service:
    """The state of the corosync service. SysV states are translated to systemd's terms."""

    load: str = ""
    """The service's load state, such as "loaded", "not-found" or "masked". Empty if there is no service manager."""
    active: str = ""
    """The service's active state, such as "active", "inactive", "failed" or "activating"."""
    sub: str = ""
    """The service's systemd sub-state, such as "running" or "dead". Empty on a node that uses SysV init."""
    enabled: str = ""
    """The service's unit file state, such as "enabled" or "disabled"."""
    exit_status: int | None = None
    """The exit code of corosync's last run (exec/util.h), or the number of the signal that terminated corosync.

    None on a node that uses SysV init.
    """
    result: str = ""
    """The result of the service's last run: success, exit-code, signal, timeout, core-dump or oom-kill.

    Empty on a node that uses SysV init.
    """
    main_pid: int = 0
    """The PID of the service's main process, or 0 if the service is not running."""
    is_queued: bool = False
    """True if a start or stop job is pending, for example while a booting node waits for the network."""
    is_frozen: bool = False
    """True if the service was frozen with `systemctl freeze`."""

    @property
    def is_active(self) -> bool:
        """True if the service manager reports corosync as running."""
        return self.active in _ACTIVE_STATES

    @property
    def is_enabled(self) -> bool:
        """True if corosync starts at boot, or if the service manager does not report whether corosync is enabled."""
        return self.enabled in _ENABLED_STATES

    @property
    def exit_code(self) -> int | None:
        """The exit code of corosync's last run, or None if a signal terminated corosync."""
        return None if self.result in ("signal", "core-dump", "oom-kill") else self.exit_status

    @property
    def is_changing(self) -> bool:
        """True if the service is starting or stopping. An automatic restart after a failure does not count."""
        return self.is_queued or (self.active in ("activating", "deactivating") and self.sub != "auto-restart")

    @property
    def has_failed(self) -> bool:
        """True if the service's last run failed."""
        return self.active == "failed" or (self.active != "active" and self.result not in ("", "success"))


@dataclass(frozen=True, slots=True)
class DaemonProcess:
    """A running daemon process."""

    pid: int
    state: str = ""
    """The process state from /proc/PID/status: R, S, D, T (stopped by a signal) or t (traced). F means frozen."""
    parent: int = 0
    """PID of the parent process."""
    command: str = ""
    """The command line."""
    container: str = ""
    """The process's unit or container if the process sees a different file system than the node, otherwise ""."""
    started: int | None = None
    """The start time of the process as a Unix timestamp from the node's clock, or None if unknown."""
    scheduling_policy: int | None = None
    """Scheduling policy from sched(7), such as 0 (normal) or 2 (real-time). None if unknown."""


def service_manager(text: str) -> ServiceManager:
    """Parse the node's service manager from the `service` section."""
    return ServiceManager.from_text(_values(text).get("Manager", ""))


def service(text: str) -> Service:
    """Parse the state of the corosync service from the `service` section."""
    values = _values(text)
    enabled = values.get("UnitFileState", "")
    # systemd generates the unit of corosync 1.x from its init script. The state is the same with and without a link.
    if enabled == "generated" and "StartLink" in values:
        enabled = "enabled"
    return Service(
        load=values.get("LoadState", ""),
        active=values.get("ActiveState", ""),
        sub=values.get("SubState", ""),
        enabled=enabled,
        exit_status=_number(values["ExecMainStatus"]) if values.get("ExecMainStatus") else None,
        result=values.get("Result", ""),
        main_pid=_number(values.get("MainPID", "")),
        is_queued=_number(values.get("Job", "")) > 0,
        is_frozen=values.get("FreezerState") == "frozen",
    )


def pacemaker_enabled(text: str) -> str:
    """Return Pacemaker's unit file state from the `service` section, or "" if Pacemaker has never run on the node."""
    return _values(text, 1).get("UnitFileState", "")


def pacemaker_can_start(text: str) -> bool:
    """Return True if Pacemaker has run on the node before, is still installed, and is not masked."""
    return _values(text, 1).get("LoadState") == "loaded"


def pacemaker_follows(text: str) -> bool:
    """Return True if Pacemaker should be started together with corosync.

    This is the case if Pacemaker has run on the node before, and is either enabled at boot or was stopped together with
    corosync. `systemctl stop corosync` stops both, but `systemctl start corosync` starts only corosync.
    """
    corosync = _values(text)
    pacemaker = _values(text, 1)
    if not pacemaker or pacemaker.get("UnitFileState") == "masked":
        return False
    pacemaker_end = _number(pacemaker.get("InactiveEnterTimestampMonotonic", ""))
    corosync_end = _number(corosync.get("ActiveExitTimestampMonotonic", ""))
    ended_together = (
        pacemaker_end > 0
        and pacemaker_end + _STOPS_WITH_COROSYNC > corosync_end
        and corosync.get("ActiveState") != "active"
    )
    return pacemaker.get("UnitFileState", "").startswith("enabled") or ended_together


def processes(text: str, name: str = "corosync") -> tuple[DaemonProcess, ...]:
    """Return the processes called `name` from the `processes` section."""
    found = (_PROCESS.fullmatch(one_line(line, limit=400).strip()) for line in lines_of(text))
    return tuple(
        DaemonProcess(
            pid=int(match["pid"]),
            state=match["state"] or "",
            parent=int(match["parent"] or 0),
            command=match["command"],
            container=match["container"] or "",
            started=int(match["since"]) if match["since"] else None,
            scheduling_policy=int(match["policy"]) if match["policy"] else None,
        )
        for match in found
        if match is not None and match["name"] == name
    )


def _values(text: str, position: int = 0) -> dict[str, str]:
    """Parse the KEY=VALUE lines of one service. `position` is 0 for corosync and 1 for Pacemaker."""
    blocks = text.strip().split("\n\n")
    lines = lines_of(blocks[position]) if position < len(blocks) else []
    return {key.strip(): value.strip() for key, equals, value in (line.partition("=") for line in lines) if equals}


def _number(text: str) -> int:
    """Parse an integer printed by systemd, or return 0."""
    return int(text) if text.isascii() and text.isdigit() and len(text) <= 20 else 0
