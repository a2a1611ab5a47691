"""Recognize single log lines with the table of events, for code that does not read whole logs."""

from collections.abc import Collection, Iterable, Iterator

from corotui.cluster.commands import command
from corotui.logs.formats import parse_line
from corotui.logs.kinds import LogKind
from corotui.logs.messages.patterns import DIAGNOSTIC_PATTERNS
from corotui.logs.model import LogEvent, LogLine
from corotui.logs.parser import parse_event, phrases_of
from corotui.memory import line_cache

_UNTAGGED_PROGRAMS = ("corosync", "pacemakerd", "sbd", "corosync-qdevice", "kernel")
"""The programs that are tried for a message without a syslog tag."""


@line_cache
def line_event(line: str) -> LogEvent | None:
    """Return the event of a line in any log format, or of a bare message. Its time is 0 unless the line states it."""
    parsed = parse_line(line)
    if parsed is not None:
        return parse_event(LogLine(parsed.stamp.exact or 0.0, parsed.host, parsed.program, parsed.text, parsed.pid))
    for program in _UNTAGGED_PROGRAMS:
        if event := message_event(program, line):
            return event
    return None


def lines_of_kind(lines: Iterable[str], *kinds: LogKind) -> Iterator[tuple[str, LogEvent]]:
    """Yield the lines that report one of the kinds, each with its event."""
    for line in lines:
        event = line_event(line)
        if event is not None and event.kind in kinds:
            yield line, event


def message_event(program: str, text: str, *, at: float = 0.0) -> LogEvent | None:
    """Return the event of a message without its time and tag."""
    return parse_event(LogLine(at, "", program, text))


def diagnostic_event(program: str, text: str) -> LogEvent | None:
    """Return what a message means according to `DIAGNOSTIC_PATTERNS`."""
    return parse_event(LogLine(0.0, "", program, text), DIAGNOSTIC_PATTERNS)


def grep_command(kinds: Collection[LogKind], programs: Iterable[str]) -> str:
    """Return a shell command that passes the lines which may report one of the kinds."""
    words = ["grep", "-F"]
    for phrase in phrases_of(kinds, programs):
        words += ["-e", phrase]
    return command(*words)
