"""What a node says of corosync's service and of its processes: the sections `service` and `processes` of any script.

The parsers never raise: what is not understood is left out.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from corotui.cluster.commands import ServiceManager
from corotui.cluster.text import lines_of, one_line

_RUNS = ("active", "activating", "reloading")
_STARTS_AT_BOOT = ("enabled", "enabled-runtime", "static", "alias", "")
_STOPS_WITH_COROSYNC = 5_000_000
"""Microseconds by which Pacemaker may have ended before corosync where one command stopped both."""
_PROCESS = re.compile(
    r"(?P<name>[a-z]+) (?P<pid>[0-9]{1,10})(?: (?P<state>[A-Za-z]) (?P<parent>[0-9]{1,10}))?"
    r"(?: since=(?P<since>[0-9]{1,12}) policy=(?P<policy>[0-9]?) in=(?P<container>\S*))? ?(?P<command>.*)"
)


@dataclass(frozen=True, slots=True)
class Service:
    """corosync's service, as the service manager reports it; with SysV in systemd's words."""

    load: str = ""
    """Whether there is such a service: loaded, not-found, masked …; "" without a service manager."""
    active: str = ""
    """active, inactive, failed, activating …"""
    sub: str = ""
    """The state in detail: running, dead …; "" with SysV."""
    enabled: str = ""
    """Whether it starts at boot: enabled, disabled …"""
    exit_status: int | None = None
    """Exit code of its last run (exec/util.h), or the number of the signal that ended it; None with SysV."""
    result: str = ""
    """How it ended last: success, exit-code, signal, timeout, core-dump, oom-kill; "" with SysV."""
    main_pid: int = 0
    """0 where no process runs."""
    is_queued: bool = False
    """Whether systemd has yet to start or stop it, as while the machine boots and its network is not there."""
    is_frozen: bool = False
    """Whether systemd has frozen it (`systemctl freeze`)."""

    @property
    def is_active(self) -> bool:
        """Whether corosync runs according to the service manager."""
        return self.active in _RUNS

    @property
    def is_enabled(self) -> bool:
        """Whether corosync starts at boot; True if the service manager does not say."""
        return self.enabled in _STARTS_AT_BOOT

    @property
    def exit_code(self) -> int | None:
        """Exit code of its last run, None where a signal ended it."""
        return None if self.result in ("signal", "core-dump", "oom-kill") else self.exit_status

    @property
    def is_changing(self) -> bool:
        """Whether it starts or stops just now; one that fails and is tried again does not count."""
        return self.is_queued or (self.active in ("activating", "deactivating") and self.sub != "auto-restart")

    @property
    def has_failed(self) -> bool:
        """Whether its last run ended with a failure."""
        return self.active == "failed" or (self.active != "active" and self.result not in ("", "success"))


@dataclass(frozen=True, slots=True)
class DaemonProcess:
    """A process of a daemon."""

    pid: int
    """Process id."""
    state: str = ""
    """Letter as in /proc/PID/status: R, S, D, T (stopped by a signal), t (held by a debugger); F for frozen."""
    parent: int = 0
    """Process id of the parent."""
    command: str = ""
    """The command line."""
    container: str = ""
    """The unit or container that it belongs to if it has other files than the node; "" for one of the node."""
    started: int | None = None
    """When it started, in Unix seconds by the node's clock; None if that is unknown."""
    scheduling_policy: int | None = None
    """How the kernel schedules it, as in sched(7): 0 as any program, 2 realtime; None where unknown."""


def service_manager(text: str) -> ServiceManager:
    """What manages services on the node."""
    return ServiceManager.from_text(_values(text).get("Manager", ""))


def service(text: str) -> Service:
    """The state of corosync's service."""
    values = _values(text)
    return Service(
        load=values.get("LoadState", ""),
        active=values.get("ActiveState", ""),
        sub=values.get("SubState", ""),
        enabled=values.get("UnitFileState", ""),
        exit_status=_number(values["ExecMainStatus"]) if values.get("ExecMainStatus") else None,
        result=values.get("Result", ""),
        main_pid=_number(values.get("MainPID", "")),
        is_queued=_number(values.get("Job", "")) > 0,
        is_frozen=values.get("FreezerState") == "frozen",
    )


def pacemaker_follows(text: str) -> bool:
    """Whether Pacemaker has to run where corosync does.

    It has run there before, and it starts with the machine or ended with corosync: `systemctl stop corosync` stops
    both, and `systemctl start corosync` starts one.
    """
    corosync, pacemaker = _values(text), _values(text, 1)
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
    """The processes of a daemon of this node."""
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
    """What the lines KEY=VALUE say of a service. `position`: 0 for corosync, 1 for Pacemaker."""
    blocks = text.strip().split("\n\n")
    lines = lines_of(blocks[position]) if position < len(blocks) else []
    return {key.strip(): value.strip() for key, equals, value in (line.partition("=") for line in lines) if equals}


def _number(text: str) -> int:
    """A number of systemd's, 0 for any other text."""
    return int(text) if text.isascii() and text.isdigit() and len(text) <= 20 else 0
