"""The true state of one simulated machine."""

from dataclasses import dataclass, field
from pathlib import PurePosixPath

from tests.support.simulation.data import SimulatedData
from tests.support.simulation.sandbox import Files

COROSYNC = "corosync"
PACEMAKER = "pacemaker"
QDEVICE = "corosync-qdevice"
STARTED = "started"
PROMOTED = "promoted"


@dataclass(eq=False)
class SimulatedNode:
    name: str
    number: int
    files: Files = field(default_factory=dict)
    is_on: bool = True
    is_broken: bool = False
    """True if the machine does not boot until it is repaired."""
    has_silent_bmc: bool = False
    site: int = 0
    """Only machines of the same site reach each other, but all reach qnetd. The operator is at site 0."""
    is_shutting_down: bool = False
    boots: int = 0
    """Counts each loss of power, which ends all connections and processes."""
    units: dict[str, float] = field(default_factory=dict)
    """The start time of each running daemon."""
    roles: dict[str, str] = field(default_factory=dict)
    """The resources that really run, whatever Pacemaker believes."""
    leaving: set[str] = field(default_factory=set)
    """The resources that serve no client, because their stop or demotion has begun."""
    timers: dict[str, float] = field(default_factory=dict)
    locks: int = 0
    """The number of sessions that hold corotui's lock, or wait for it."""
    loaded_conf: bytes = b""
    loaded_key: bytes = b""
    members: tuple[str, ...] = ()
    ring: int = 0
    has_seen_all: bool = False
    is_quorate: bool = False
    had_quorum: bool = False
    extra_votes: int = 0
    """What `corosync-quorumtool -v` has added, until corosync ends."""
    lowered_expected: int = 0
    """The value of `corosync-quorumtool -e`, until corosync ends."""
    blocked_ports: frozenset[int] = frozenset()
    records: dict[str, str] = field(default_factory=dict)
    """The files in which corotui records unfinished changes, by name."""
    stored_cib: str = ""
    data: SimulatedData | None = None
    """The files of its database, if the layout simulates them."""
    stored_data: str | tuple[int, str] = ""
    """Otherwise, the reply about those files, or "" if there are none."""
    hides_data: bool = False
    """True if the query of the files fails."""
    replicates: bool = True
    command_ends_at: float | None = None
    """When the command of `reboot --run` ends, or None if it has not been started."""

    def read(self, path: str) -> bytes | None:
        return self.files.get(path, (0, None))[1]

    def write(self, path: str, content: bytes | None = b"", mode: int = 0o644) -> None:
        for parent in PurePosixPath(path).parents[:-2]:
            self.files.setdefault(str(parent), (0o755, None))
        self.files[path] = (mode, content)

    def is_enabled(self, unit: str) -> bool:
        return f"/etc/enabled/{unit}" in self.files

    def is_held(self, unit: str) -> bool:
        """True if a drop-in with ConditionPathExists makes systemd skip the start."""
        for path, (_, content) in self.files.items():
            is_drop_in = path.startswith(f"/run/systemd/system/{unit}.service.d/")
            if is_drop_in and content.decode().partition("=!")[2].strip() in self.files:
                return True
        return False
