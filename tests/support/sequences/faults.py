"""The faults of a sequence, each with the findings and the triggers that are true of it."""

from dataclasses import dataclass, replace

from tests.support.cases.faults import FAULTS, REPEAT, CaseFault, Reach
from tests.support.cases.scenarios import Course

END_LOOPS = "for unit in chore reaper; do systemctl stop $unit 2>&- || true; done; ip link set eth1 up"
_CRASH = "rm -f /run/Dummy-db.state"
_OF_NETWORK = ("network", "nic-down", "pause-or-network")
_REQUESTED = ("administrator",)
_RESOURCE_FAILED = ("resource-failed",)
_FAILED = ("resource-failed", "resource-failed-once")


@dataclass(frozen=True)
class SequenceFault:
    case: CaseFault
    triggers: tuple[str, ...] = ()
    """The triggers of `why` that are true of it. It has none if it is no incident."""
    course: Course = Course.LASTING
    """A fault that is `OVER` ends without a repair, and one that is `INTERMITTENT` is a loop."""
    resource: str = ""
    """The resource that fails, on whichever node it runs."""
    daemon: str = ""
    """The daemon that is killed, if it is not corosync."""

    @property
    def name(self) -> str:
        return self.case.name


def _killed(daemon: str) -> SequenceFault:
    """pacemakerd starts the daemon again."""
    script = f'[ "$(hostname)" != "$NODE" ] || kill -KILL $(pidof pacemaker-{daemon})'
    case = CaseFault(f"{daemon}-killed", Reach.PACEMAKER, (), script)
    return SequenceFault(case, ("daemon-died",), Course.OVER, daemon=f"pacemaker-{daemon}")


def _of_db(name: str, script: str, course: Course, seconds: float) -> SequenceFault:
    case = CaseFault(name, Reach.PACEMAKER, _FAILED, script, is_on_victim=False, seconds=seconds)
    return SequenceFault(case, _RESOURCE_FAILED, course, "db")


_RESTARTS = CaseFault(
    "daemon-restarts",
    Reach.NODE,
    ("restarts",),
    f"{REPEAT} 'while :; do systemctl restart corosync; sleep 11; done'",
    survives_boot=False,
    seconds=42.0,
)
_CATALOG = (
    SequenceFault(FAULTS["host-firewall"], _OF_NETWORK),
    SequenceFault(FAULTS["route-missing"], _OF_NETWORK),
    SequenceFault(FAULTS["security-group"], _OF_NETWORK),
    SequenceFault(FAULTS["firewall-link"]),
    SequenceFault(FAULTS["link-down"]),
    SequenceFault(replace(FAULTS["link-flaps"], seconds=38.0), course=Course.INTERMITTENT),
    SequenceFault(FAULTS["node-off"], ("silent",)),
    SequenceFault(FAULTS["daemon-killed"], ("daemon-died",)),
    # A fencing destroys the line about the pause, so the node "probably froze".
    SequenceFault(FAULTS["daemon-hung"], ("pause", "pause-or-network", "silent")),
    SequenceFault(FAULTS["daemon-stopped"], _REQUESTED),
    SequenceFault(FAULTS["authkey-differs"], _REQUESTED),
    SequenceFault(_RESTARTS, _REQUESTED, Course.INTERMITTENT),
    SequenceFault(FAULTS["pacemaker-stopped"], _REQUESTED),
    _killed("attrd"),
    _killed("fenced"),
    SequenceFault(FAULTS["resource-fails"], _RESOURCE_FAILED, resource="report"),
    _of_db("resource-crashes", _CRASH, Course.OVER, 12.0),
    _of_db(
        "resource-loop",
        f"systemd-run --quiet --unit=reaper sh -c 'while :; do {_CRASH}; sleep 3; done'",
        Course.INTERMITTENT,
        38.0,
    ),
)
SEQUENCE_FAULTS = {fault.name: fault for fault in _CATALOG}
