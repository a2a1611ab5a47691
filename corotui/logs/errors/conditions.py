"""Determine which of the problems in a log have ended.

A problem has ended if a later line shows its end, if the daemon that logged it has started again, or if the host has
booted. The message dictionary says which lines end which problem. The mere absence of a line ends nothing.
"""

from collections.abc import Iterator, Sequence
from dataclasses import field

from corotui.classes import dataclass
from corotui.logs.errors.known_lines import STARTED_BY_SYSTEMD, KnownLine, LineSubject, event_subject, look_up_line
from corotui.logs.formats import parse_line
from corotui.logs.kinds import LogKind
from corotui.logs.messages.dictionary import ExplainedMessage, Message
from corotui.logs.model import LogEvent
from corotui.memory import line_cache

RESTART_KINDS = (LogKind.BOOT, LogKind.COROSYNC_STARTED, LogKind.PACEMAKER_STARTED, LogKind.UNIT_STARTING)
"""The kinds of events that can show a restart."""
_RUNNING_KINDS = (LogKind.MEMBERSHIP, LogKind.MEMBERS)
COROSYNC_UNIT = "corosync.service"
QDEVICE_UNIT = "corosync-qdevice.service"
_PACEMAKER_UNIT = "pacemaker.service"
_UNITS_BY_FILE = {
    "pacemaker": _PACEMAKER_UNIT,
    "qdevice": QDEVICE_UNIT,
    "sbd": "sbd.service",
    "dlm": "dlm.service",
    "proxmox": "pve-cluster.service",
    "kernel": "",
    "status": "",
}
"""The unit that the messages of each dictionary file are about. The other files are about corosync."""
_ANY_HOST = "*"
_TRANSITION = "transition-calculated"
_MAX_CONDITIONS = 2000
_START_SECONDS = 2
_HALF_YEAR = 183 * 86400


@dataclass(slots=True)
class LoggedCondition:
    """A problem that one host has logged about one subject, as of its last line."""

    position: int
    line: str
    known: KnownLine
    explanation: ExplainedMessage
    end_line: str = ""
    """The line that shows the end of the problem; empty if there is none."""
    end_event: LogEvent | None = None
    transition: str = ""
    """The number of the scheduler run that logged the problem, once that run is complete."""

    @property
    def unit(self) -> str:
        """The systemd unit whose restart ends the problem; empty if there is none."""
        message = self.explanation.message
        if message.lasts == "boot":
            return ""
        line = self.line.lower()
        if message.file in ("systemd", "qdevice") and ("corosync-qnetd" in line or "corosync qdevice network" in line):
            return "corosync-qnetd.service"
        if message.file == "systemd" and "qdevice" in line:
            return QDEVICE_UNIT
        return _UNITS_BY_FILE.get(message.file, COROSYNC_UNIT)


_Identity = tuple[str, str, LineSubject]


@dataclass(slots=True)
class ConditionTracker:
    """Follows the problems of all hosts through the lines of a log, in order."""

    _conditions: dict[_Identity, LoggedCondition] = field(default_factory=dict)
    _open: dict[_Identity, LoggedCondition] = field(default_factory=dict)
    _waiting: dict[tuple[str, str], set[_Identity]] = field(default_factory=dict)
    """The open problems by host and by the signal that may end them."""
    _starts: dict[str, tuple[int, str, int | None]] = field(default_factory=dict)
    """The position, line and PID of the last start of corosync on each host, until corosync has formed a membership."""
    _overflowed: set[str] = field(default_factory=set)
    """The keys of messages with too many subjects to follow."""

    def end_problems(self, position: int, line: str, known: KnownLine) -> None:
        """Take the next line, and end the problems that it shows to be over."""
        if self._open:
            self._end_by_line(line, known)
            self._end_by_restart(position, line, known)

    def add_problem(self, position: int, line: str, known: KnownLine) -> None:
        """Follow the problem that the line reports. Call this after `end_problems`."""
        assert known.explanation is not None
        message = known.explanation.message
        identity = identity_of(known)
        if identity not in self._conditions and len(self._conditions) >= _MAX_CONDITIONS:
            self._overflowed.add(message.key)
            return
        self._conditions[identity] = self._open[identity] = LoggedCondition(position, line, known, known.explanation)
        for signal in (*message.ended_by, *message.ended_by_events):
            self._waiting.setdefault((identity[0], signal), set()).add(identity)

    def open_messages(self) -> list[Message]:
        """Return the messages whose problems have not ended so far."""
        return [condition.explanation.message for condition in self._open.values()]

    def finish(self) -> dict[_Identity, LoggedCondition]:
        """Return all problems by `identity_of`. An end with an earlier time, as in joined logs, is ignored."""
        for condition in self._conditions.values():
            if condition.explanation.message.key in self._overflowed or _is_before(condition.end_line, condition.line):
                condition.end_line = ""
                condition.end_event = None
        return self._conditions

    def _end_by_line(self, line: str, known: KnownLine) -> None:
        candidates: set[_Identity] = set()
        for signal in known.signals:
            candidates.update(self._waiting.get((known.host, signal), ()), self._waiting.get((_ANY_HOST, signal), ()))
        for identity in candidates:
            condition = self._open[identity]
            by_event = known.event is not None and is_ended_by(condition, known.event)
            if by_event or _is_ended_by_entry(condition, known):
                self._end(identity, line, known.event)

    def _end_by_restart(self, position: int, line: str, known: KnownLine) -> None:
        event = known.event
        if event is None:
            return
        if event.kind is LogKind.BOOT:
            for identity, condition in self._own(known.host):
                if _is_ended_by_boot(condition.explanation.message, event):
                    self._end(identity, line, event)
        elif event.kind is LogKind.COROSYNC_STARTED and len(self._starts) < _MAX_CONDITIONS:
            self._starts[known.host] = (position, line, known.pid)
        elif event.kind in _RUNNING_KINDS and known.host in self._starts:
            # The start alone proves nothing, because it may fail, and because `corosync -t` logs it too.
            started, start_line, pid = self._starts.pop(known.host)
            if pid == known.pid:
                self._end_run(COROSYNC_UNIT, started, start_line, known)
        elif event.kind is LogKind.PACEMAKER_STARTED:
            self._end_run(_PACEMAKER_UNIT, position, line, known)
        elif event.kind is LogKind.UNIT_STARTING and event.unit in STARTED_BY_SYSTEMD:
            self._end_run(event.unit, position, line, known)

    def _end_run(self, unit: str, started: int, line: str, known: KnownLine) -> None:
        """End the problems that a unit had before its start at the position `started`."""
        for identity, condition in self._own(known.host):
            if condition.position >= started or unit != condition.unit:
                continue
            # A daemon may log a problem just before it logs its start. Its PID may be the same after a boot.
            has_same_pid = known.pid not in (None, 1) and condition.known.pid == known.pid
            if not has_same_pid or (seconds_between(condition.line, line) or 0) > _START_SECONDS:
                self._end(identity, line, None)

    def _own(self, host: str) -> Iterator[tuple[_Identity, LoggedCondition]]:
        """Yield the open problems of a host, except those that the rest of the cluster remembers."""
        for identity, condition in list(self._open.items()):
            if identity[0] == host:
                yield identity, condition

    def _end(self, identity: _Identity, line: str, event: LogEvent | None) -> None:
        condition = self._open.pop(identity)
        condition.end_line = line
        condition.end_event = event
        message = condition.explanation.message
        for signal in (*message.ended_by, *message.ended_by_events):
            self._waiting[identity[0], signal].discard(identity)


def is_problem(message: Message) -> bool:
    """True if the message reports something that can end."""
    return message.severity != "info" or bool(message.ended_by_events)


def awaited_signals(message: Message) -> set[str]:
    """Return the `KnownLine.signals` of the lines that may end a problem."""
    return {*message.ended_by, *message.ended_by_events, *RESTART_KINDS, *_RUNNING_KINDS}


def identity_of(known: KnownLine) -> _Identity:
    """Return a value that is equal for the lines about one problem. The line must have an explanation."""
    assert known.explanation is not None
    message = known.explanation.message
    return (_ANY_HOST if message.lasts == "cluster" else known.host, message.key, known.subject)


def is_ended_by(condition: LoggedCondition, event: LogEvent) -> bool:
    """True if a later event ends the problem, provided that the event happened on the right host."""
    if event.kind not in condition.explanation.message.ended_by_events or event.ok is False:
        return False
    if event.kind is LogKind.MEMBERS:
        return bool(condition.known.subject.nodes) and condition.known.subject.nodes <= set(map(str, event.members))
    if event.kind is LogKind.MEMBERSHIP and "ring" in condition.explanation.message.prevents:
        return bool(event.joined) and not event.left
    return _covers(event_subject(event), condition.known.subject)


def follow_lines(lines: Sequence[str]) -> list[LoggedCondition | None]:
    """Return, for each line of a short log, the problem that it belongs to, or None."""
    tracker = ConditionTracker()
    known_lines = list(map(_look_up, lines))
    for position, known in enumerate(known_lines):
        tracker.end_problems(position, lines[position], known)
        if known.explanation is not None and is_problem(known.explanation.message):
            tracker.add_problem(position, lines[position], known)
    conditions = tracker.finish()
    return [None if known.explanation is None else conditions.get(identity_of(known)) for known in known_lines]


def without_ended(lines: Sequence[str]) -> list[str]:
    """Return the lines of a short log, except those about problems that have ended."""
    pairs = zip(lines, follow_lines(lines), strict=True)
    return [line for line, condition in pairs if condition is None or not condition.end_line]


_look_up = line_cache(look_up_line)  # the doctor reads the same lines for each sample


def _is_ended_by_entry(condition: LoggedCondition, known: KnownLine) -> bool:
    if known.explanation is None or known.explanation.message.key not in condition.explanation.message.ended_by:
        return False
    if known.explanation.message.key != _TRANSITION:
        return known.subject.device == condition.known.subject.device
    # The scheduler repeats a problem in each run, before it logs the number of that run.
    number = known.explanation.values["number"].partition(",")[0].partition(" ")[0]
    condition.transition = condition.transition or number
    return number != condition.transition


def _is_ended_by_boot(message: Message, boot: LogEvent) -> bool:
    if message.file == "kernel":
        return boot.action == "kernel"  # the kernel logs problems of the same boot before the later stages
    return "start" not in message.prevents  # only a successful start shows that its obstacle is gone


def _covers(end: LineSubject, problem: LineSubject) -> bool:
    """True if a line about the end of a problem is about the same node, link and device."""
    if end.nodes and end.nodes != problem.nodes:
        return False
    if end.device and end.device != problem.device:
        return False
    if end.link and not end.nodes:
        return end.link == problem.link and not problem.nodes
    return not end.link or problem.link in ("", end.link)


def _is_before(line: str, other: str) -> bool:
    """True if a line is clearly older than another. The copy of a line in another log may lack the fraction."""
    return (seconds_between(other, line) or 0) <= -1


def seconds_between(earlier: str, later: str) -> float | None:
    """Return the seconds from one line to another, or None if one of them has no time."""
    first = parse_line(earlier)
    second = parse_line(later)
    if first is None or second is None:
        return None
    if first.stamp.exact is not None and second.stamp.exact is not None:
        return second.stamp.exact - first.stamp.exact
    year = first.stamp.year or second.stamp.year or 2000
    seconds = second.stamp.wall(year) - first.stamp.wall(year)
    is_new_year = seconds < -_HALF_YEAR and None in (first.stamp.year, second.stamp.year)
    return seconds + 2 * _HALF_YEAR if is_new_year else seconds
