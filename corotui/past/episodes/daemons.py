"""Which of the cluster's daemons ends when another one on its node has ended. Pure."""

from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.patterns import regex

CONTROLLER = "pacemaker-controld"
ATTRIBUTE_MANAGER = "pacemaker-attrd"
_FENCER = "pacemaker-fenced"
_NAMES_BEFORE_2 = {
    "cib": "pacemaker-based",
    "crmd": CONTROLLER,
    "lrmd": "pacemaker-execd",
    "attrd": ATTRIBUTE_MANAGER,
    "pengine": "pacemaker-schedulerd",
    "stonith-ng": _FENCER,
}
_PACEMAKER = ("pacemaker", *_NAMES_BEFORE_2.values())
_DEPENDENTS = {
    "corosync": (*_PACEMAKER, "sbd", "dlm"),
    "sbd": (*_PACEMAKER, "corosync"),  # both units require it
    "pacemaker": _PACEMAKER,
    "pacemaker-based": (ATTRIBUTE_MANAGER, CONTROLLER, _FENCER),
    "pacemaker-execd": (CONTROLLER,),
    "pacemaker-schedulerd": (CONTROLLER,),
}
_COROSYNC_ENDS = (
    LogKind.COROSYNC_STOPPING,
    LogKind.COROSYNC_FAILED,
    LogKind.COROSYNC_KILLED,
    LogKind.COROSYNC_CONNECTION_LOST,
)
_SIGKILL = regex(r"status=9/KILL|signal 9\b")
_SIGNAL = regex(r"code=(?:killed|dumped)|signal \d")


def ended_daemon(event: LogEvent) -> str:
    """Return the daemon whose stop or crash a line reports, or ""."""
    if event.kind in _COROSYNC_ENDS:
        return "corosync"
    if event.kind is LogKind.PACEMAKER_STOPPING:
        return "pacemaker"
    if event.kind in (LogKind.UNIT_STOPPING, LogKind.UNIT_DIED, LogKind.DAEMON_DIED):
        return daemon_name(event.unit)
    return ""


def daemon_name(unit: str) -> str:
    """Return the present name of the daemon of a unit or a process."""
    return _NAMES_BEFORE_2.get(unit, unit.removesuffix(".service"))


def is_subdaemon(daemon: str) -> bool:
    """True for a process that pacemakerd starts again immediately."""
    return daemon.startswith("pacemaker-")


def takes_down(daemon: str, other: str) -> bool:
    """True if `other` is that daemon, or cannot run without it."""
    return other == daemon or other in _DEPENDENTS.get(daemon, ())


def erases_attributes(daemon: str) -> bool:
    """True if a node loses its transient attributes, such as promotion scores, when the daemon ends."""
    return takes_down(daemon, ATTRIBUTE_MANAGER) or takes_down(daemon, CONTROLLER)


def is_killed(death: LogEvent) -> bool:
    """True for SIGKILL, which no daemon sends to itself or gets because another one has ended."""
    return _SIGKILL.search(death.detail) is not None


def is_by_signal(death: LogEvent) -> bool:
    return _SIGNAL.search(death.detail) is not None


def is_unresponsive(death: LogEvent) -> bool:
    """True if pacemakerd announces that it kills a subdaemon which does not answer."""
    return death.kind is LogKind.DAEMON_DIED and death.detail.startswith("is unresponsive")


def is_abandoned(death: LogEvent) -> bool:
    """True if a subdaemon has ended so often that pacemakerd no longer starts it."""
    return death.kind is LogKind.DAEMON_DIED and "respawn count" in death.detail


def is_fatal(death: LogEvent) -> bool:
    """True for the exit of a subdaemon after which pacemakerd stops everything."""
    return death.kind is LogKind.DAEMON_DIED and death.detail == "fatal failure"
