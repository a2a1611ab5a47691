"""Log lines, the events that they report, and a description of which logs were read."""

from collections.abc import Mapping
from dataclasses import field
from enum import StrEnum
from typing import Final

from corotui.classes import dataclass
from corotui.logs.kinds import LogKind

JOURNAL: Final = "journal"
"""The name of the source if corotui has read the journal on the node."""
_ZONE_STEP = 900  # seconds; all time zones differ by a multiple
_LATEST_LINE = 600.0  # seconds; a larger difference comes from a rounded timestamp or a change of the clock


@dataclass(frozen=True, slots=True)
class LogLine:
    """One log message, separated from the prefix of its log format."""

    at: float
    """The Unix timestamp, by the clock of the node, unless the reader was given its offset."""
    node: str
    """The node that wrote the line."""
    program: str
    """The syslog tag without the PID: "corosync", "kernel", "pacemaker-fenced", "crmd"."""
    text: str
    """The message. It may begin with a level ("notice: ") or, in Pacemaker 1.1, with a function name."""
    pid: int | None = None
    boot: str = ""
    """A value that differs between boots of the node, such as the journal's boot ID. Empty if the log has none."""
    source: str = ""
    """The name of the `LogSource` that contains the line."""
    number: int | None = None
    """The line number in the source, counted from 1. None for a journal that was read on the node."""
    resolution: float = 0.0
    """1.0 if the timestamp has only whole seconds: the true time is then up to one second after `at`."""
    utc_offset: int = 0
    """The seconds east of UTC of the zone in which the timestamp was written."""

    @property
    def labeled_text(self) -> str:
        """The text, preceded by the program unless the text itself shows where it comes from."""
        return self.text if self.program in ("corosync", "systemd") else f"{self.program}: {self.text}"


@dataclass(frozen=True, slots=True)
class LogEvent:
    """What a log line reports. `LogKind` lists the fields that each kind sets."""

    kind: LogKind
    line: LogLine
    target: str = ""
    """The name of the node that the message is about."""
    actor: str = ""
    """The node that executes an action, or receives a resource."""
    origin: str = ""
    """The node that requested an action."""
    node_id: int | None = None
    link: int | None = None
    ring: str = ""
    """The ring ID of a membership, as corosync prints it."""
    members: tuple[int, ...] = ()
    joined: tuple[int, ...] = ()
    left: tuple[int, ...] = ()
    resource: str = ""
    instance: int | None = None
    """The number of a clone instance."""
    role: str = ""
    """The role that a resource has before an action: "Started", "Promoted", "Master"."""
    action: str = ""
    """A resource operation ("stop", "promote") or a fencing action ("reboot", "off")."""
    device: str = ""
    """A fence device, disk or network interface."""
    unit: str = ""
    """A systemd unit or a process name."""
    user: str = ""
    client: str = ""
    """The program that requested a fencing: "pacemaker-controld", "stonith_admin"."""
    ok: bool | None = None
    seconds: float | None = None
    stamp: str = ""
    """The time in milliseconds by which corosync's statistics identify a pause."""
    detail: str = ""
    """Free text from the message, such as a reason or a command line."""
    clock_offset: float = 0.0
    """The seconds by which the node's clock was ahead. Only the incident analysis sets it."""

    @property
    def at(self) -> float:
        """The time of the event, corrected by `clock_offset`. It is that of the line, unless the line was late."""
        at = self.line.at - self.clock_offset
        return at - self._lateness if self.stamp else at

    @property
    def _lateness(self) -> float:
        """The seconds from the stamp to the line. A starved corosync writes its lines only when it gets CPU time."""
        # The stamp has no time zone, whereas that of the line may have been assumed wrongly.
        seconds = (self.line.at - float(self.stamp) / 1000) % _ZONE_STEP
        return seconds if seconds <= _LATEST_LINE else 0.0

    @property
    def node(self) -> str:
        """The node that wrote the line."""
        return self.line.node


@dataclass(frozen=True, slots=True)
class LogSource:
    """A journal or file that was read."""

    name: str
    """The word "journal", or a path. A member of an archive has the form ARCHIVE:MEMBER."""
    first: float | None = None
    """The time of the first line of any program, including lines that are not events."""
    last: float | None = None


@dataclass(frozen=True, slots=True)
class Boot:
    """The period that the log covers of one boot, including lines that are not events."""

    id: str
    """The value of `LogLine.boot`."""
    first: float
    last: float


class GapKind(StrEnum):
    """Why logs are missing or doubtful. The values appear in JSON output."""

    UNREACHABLE = "unreachable"
    NO_PRIVILEGES = "no-privileges"
    NO_LOG = "no-log"
    VOLATILE_JOURNAL = "volatile-journal"
    TRUNCATED = "truncated"
    """A size limit was reached."""
    UNREADABLE = "unreadable"
    YEAR_ASSUMED = "year-assumed"
    ZONE_ASSUMED = "zone-assumed"
    CUT_LINES = "cut-lines"
    """A pager cut off the ends of lines, so events are missing."""
    NOT_UNDERSTOOD = "not-understood"
    """Lines have no known format, so events may be missing."""


@dataclass(frozen=True, slots=True)
class LogGap:
    """A reason why the logs of a node are incomplete or doubtful."""

    kind: GapKind
    detail: str = ""
    """The file, the error message or the assumed value."""
    limit: str = field(default="", compare=False)
    """The limit that has truncated a file, as a clause. Empty if it is unknown."""


@dataclass(frozen=True, slots=True)
class NodeLogs:
    """Which logs of a node were read. A node without sources is known to exist, but has no log."""

    node: str
    sources: tuple[LogSource, ...] = ()
    boots: tuple[Boot, ...] = ()
    """Oldest first. Empty if the log format does not separate boots."""
    gaps: tuple[LogGap, ...] = ()


@dataclass(frozen=True, slots=True)
class LogSet:
    """The input of the incident analysis, from the nodes or from files."""

    events: tuple[LogEvent, ...]
    """In any order. A message that is in several sources appears once."""
    nodes: tuple[NodeLogs, ...]
    node_names: Mapping[int, str] = frozendict()
    """Node names by node ID, from corosync.conf if it is available. The analysis infers missing names."""
    gaps: tuple[LogGap, ...] = ()
    """Gaps that belong to no single node."""
    changes: tuple[LogEvent, ...] = ()
    """Events from records that say nothing about the period that the logs cover, such as the times of files."""
    clocks_ahead: Mapping[str, float] = frozendict()
    """The seconds by which each node's clock was ahead of this machine's when its logs were read."""
