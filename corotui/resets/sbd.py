"""The SBD settings of one node."""

import re
from collections.abc import Mapping
from math import ceil

from corotui.classes import dataclass
from corotui.patterns import regex
from corotui.resets.values import is_unit_active, is_unit_enabled, parse_assignments
from corotui.stack.pacemaker.values import parse_boolean, parse_seconds

DEFAULT_WATCHDOG_TIMEOUT = 5
"""sbd's default watchdog timeout in seconds. It is 15 s on s390, where assuming 5 s errs on the safe side."""

_HEADER_TIMEOUT = regex(r"^Timeout \((watchdog|msgwait)\)\s*:\s*(\d{1,6})\s*$", re.MULTILINE | re.ASCII)
_DISK_OPTION = regex(r"(?:^|\s)-d\s*(\S+)")


@dataclass(frozen=True, slots=True)
class Sbd:
    """The settings and service state of SBD on one node. Times are in seconds."""

    is_active: bool = True
    is_enabled: bool = True
    """True if sbd.service starts together with corosync."""
    disks: tuple[str, ...] = ()
    watchdog_timeout: int = DEFAULT_WATCHDOG_TIMEOUT
    """How long a node may be unhealthy before it is reset. The header of a disk overrides the settings file.

    If the file was edited after sbd started, this is the shorter of the old and the new value.
    """
    msgwait: int | None = None
    """How long a fence message on a disk may take to be read, or None without a readable disk."""
    watchdog_device: str = "/dev/watchdog"
    watches_pacemaker: bool = True
    """True if sbd checks the node's state in Pacemaker, which includes quorum (SBD_PACEMAKER)."""
    is_strict: bool = False
    """True if an unhealthy node is reset even while its disks are readable (option -z)."""
    start_delay: int = 0
    """How long sbd sleeps at each start. Pacemaker starts afterwards."""
    start_timeout: float | None = None
    """How long systemd waits for sbd to start, or None if the time is unlimited or unknown."""
    path: str = "/etc/sysconfig/sbd"
    """The path of the settings file."""
    settings: Mapping[str, str] = frozendict()
    """The SBD_* variables of the settings file."""

    @property
    def is_in_use(self) -> bool:
        """True if sbd is running, or will start with corosync."""
        return self.is_active or self.is_enabled

    @property
    def is_diskless(self) -> bool:
        """True if SBD relies on the watchdog alone."""
        return not self.disks

    @property
    def resets_when_unhealthy(self) -> bool:
        """True if an unhealthy corosync or Pacemaker is enough for a reset (sbd-inquisitor.c, inquisitor_child)."""
        return self.is_diskless or self.is_strict


def parse_sbd(text: str) -> Sbd:
    """Parse the output of `sbd_settings` in stack.sh. Never raises: invalid values get sbd's defaults."""
    values = parse_assignments(text)
    options = values.get("SBD_OPTS", "")
    listed = re.split(r"[;\s]+", values.get("SBD_DEVICE", ""))
    disks = tuple(dict.fromkeys(filter(None, (*listed, *_DISK_OPTION.findall(options)))))
    header = {name: int(seconds) for name, seconds in _HEADER_TIMEOUT.findall(text)}
    watchdog_device = values.get("SBD_WATCHDOG_DEV") or "/dev/watchdog"
    timeout = header.get("watchdog") or _configured_timeout(values)
    if "Edited" in values and not disks:
        timeout = min(timeout, _kernel_timeout(values, watchdog_device))
    msgwait = header.get("msgwait")
    # Giving -P twice switches the check off (sbd(8)).
    watches_by_default = options.split().count("-P") != 2
    return Sbd(
        is_active=is_unit_active(values) or "Running" in values,
        is_enabled=is_unit_enabled(values),
        disks=disks,
        watchdog_timeout=timeout,
        msgwait=msgwait,
        watchdog_device=watchdog_device,
        watches_pacemaker=parse_boolean(values.get("SBD_PACEMAKER"), default=watches_by_default),
        is_strict="-z" in options.split(),
        start_delay=_start_delay(values.get("SBD_DELAY_START", ""), msgwait or 2 * timeout),
        start_timeout=parse_seconds(values.get("TimeoutStartUSec")),
        path=values.get("File", ""),
        settings={name: value for name, value in values.items() if name.startswith("SBD_")},
    )


def _configured_timeout(values: Mapping[str, str]) -> int:
    option = re.search(r"(?:^|\s)-1\s*(\d{1,6})", values.get("SBD_OPTS", ""), re.ASCII)
    seconds = parse_seconds(option[1] if option else values.get("SBD_WATCHDOG_TIMEOUT"))
    return int(seconds) if seconds and seconds >= 1 else DEFAULT_WATCHDOG_TIMEOUT


def _kernel_timeout(values: Mapping[str, str], device: str) -> int:
    """Return the timeout of a watchdog device, or sbd's default if the kernel does not report it."""
    name = "watchdog0" if device == "/dev/watchdog" else device.rpartition("/")[2]
    return max(int(parse_seconds(values.get(name)) or DEFAULT_WATCHDOG_TIMEOUT), 1)


def _start_delay(setting: str, automatic: int) -> int:
    """Return the value of SBD_DELAY_START in seconds. "yes" and "1" select the automatic delay."""
    if parse_boolean(setting, default=False):
        return automatic
    return max(ceil(parse_seconds(setting) or 0), 0)
