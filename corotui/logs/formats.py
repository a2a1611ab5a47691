"""Split a log line into its timestamp, host, program and message.

The formats are those of journalctl, syslog daemons (RFC 3164 and RFC 5424), `dmesg -T`, pacemaker.log and
corosync.log.
"""

from __future__ import annotations

import re
import sys
from dataclasses import dataclass
from enum import Enum, auto

from corotui.logs.timestamps import Stamp, parse_stamp

MAX_LINE = 2000
"""The maximum number of characters that are kept of a line."""


class LineFormat(Enum):
    """Who wrote the prefix of a line. One message can be in a file several times, once in each format."""

    SYSLOG = auto()
    DAEMON_FILE = auto()


@dataclass(slots=True)
class ParsedLine:
    """A log line whose timestamp may still lack the year and the time zone."""

    stamp: Stamp
    host: str
    """Empty if the format has no host name."""
    program: str
    pid: int | None
    text: str
    format: LineFormat
    number: int = 0
    """The line number, counted from 1."""
    section: int = 0
    """Counts the logs in a file that contains several, as those of supportconfig do."""
    boot: str | None = None
    """Set on the first line of a boot: the boot ID, or "" if the log has none."""


_LEVEL = r"(?:emerg|alert|crit|error|err|warning|warn|notice|info|debug|trace)"
_HOST = r"(?P<host>\w[\w.:-]{0,254}(?<!:))"
_PID = r"\[(?P<pid>[0-9]{1,10})\]"
_TAG = r"(?P<program>[^\s\[\]:]{1,100})"
_SUBSYSTEM = r"(?=\[[A-Z]{2,6} {0,4}\])"
_HEADERS = tuple(
    (re.compile(pattern), line_format)
    for pattern, line_format in (
        (rf"\s+{_HOST}\s+(?:<?\w+\.{_LEVEL}>? )?{_TAG}(?:{_PID})?:(?:\s+|$)", LineFormat.SYSLOG),
        # pacemaker.log since 2.0
        (rf"\s+{_HOST}\s+{_TAG}\s*{_PID}\s+\([^)\s]*\)\s+", LineFormat.DAEMON_FILE),
        # corosync.log since 2.0. Some releases print no space before the level.
        (rf"\s+{_PID}\s+{_HOST}\s+(?P<program>corosync)\s*{_LEVEL}\s+", LineFormat.DAEMON_FILE),
        # pacemaker.log of 1.1
        (
            rf"\s+{_PID}\s+{_HOST}\s+{_TAG}:\s+(?:\([^)]*\)\s+)?(?P<level>{_LEVEL}:)\s+(?:\w+:\s+)?",
            LineFormat.DAEMON_FILE,
        ),
        # corosync.log of 1.4, and corosync's standard error
        (rf"\s+(?:corosync\s+)?(?:{_LEVEL}\s+)?{_SUBSYSTEM}", LineFormat.DAEMON_FILE),
        # Resource agents in pacemaker.log, and `journalctl --no-hostname`
        (rf"\s+{_TAG}(?:{_PID})?:(?:\s+|$)", LineFormat.DAEMON_FILE),
        # RFC 5424
        (
            rf" {_HOST} {_TAG} (?:-|(?P<pid>[0-9]{{1,10}})) \S+ (?:-|(?:\[[^\]]*\])+)(?:\s+|$)",
            LineFormat.SYSLOG,
        ),
    )
)
_PREFIXES = (
    re.compile(r"[\s>|\"]*(?:<[0-9]{1,3}>(?:1 )?)?"),
    re.compile(r"[\s>|]*(?:[^\s:]{1,200}:){1,2}\s*|\s*[0-9]+[-\s]\s*"),
)
"""What may precede the timestamp: mail quoting or a syslog priority; the file name or line number from grep or pdsh."""
_AGENT_FIRST = re.compile(rf"[\s>]*(?P<program>[\w.-]+\([^\s)]+\)){_PID}:\s+")
_DMESG = re.compile(r"[\s>]*\[")
_UPTIME = re.compile(r"\[ *[0-9]+\.[0-9]{6}\](?:\[ *[TC][0-9]+\])? *")
_REPEATED = re.compile(r"message repeated [0-9]+ times: \[ *(.*)\]$")
_BOOT_MARKER = re.compile(r"[\s>|]*-- (?:Reboot|Boot ([0-9a-f]{32})) --")
_JOURNAL_HEADER = re.compile(r"[\s>|]*-- (?:Logs begin|Journal begins) at .*, ends? at ")


def parse_line(line: str) -> ParsedLine | None:
    """Return the parts of a log line, or None if it has no timestamp or an unknown format."""
    line = line[:MAX_LINE].rstrip()
    if (agent := _AGENT_FIRST.match(line)) and (found := parse_stamp(line, agent.end())):
        text = line[found[1] :].strip()
        return ParsedLine(found[0], "", agent["program"], int(agent["pid"]), text, LineFormat.DAEMON_FILE)
    for prefix in _PREFIXES:
        if (skipped := prefix.match(line)) and (found := parse_stamp(line, skipped.end())):
            return _after_stamp(line, *found)
    if (bracket := _DMESG.match(line)) and (found := parse_stamp(line, bracket.end())):
        stamp, end = found
        if line.startswith("] ", end):
            return ParsedLine(stamp, "", "kernel", None, line[end + 2 :], LineFormat.DAEMON_FILE)
    return None


def boot_marker(line: str) -> str | None:
    """Return the boot ID if the line is journalctl's separator between boots ("" if it has no ID), otherwise None."""
    match = _BOOT_MARKER.match(line)
    return None if match is None else match[1] or ""


def parse_journal_header(line: str) -> Stamp | None:
    """Return the end of the journal if the line is the header that journalctl printed before systemd 250."""
    match = _JOURNAL_HEADER.match(line)
    found = parse_stamp(line, match.end()) if match else None
    return None if found is None else found[0]


def _after_stamp(line: str, stamp: Stamp, position: int) -> ParsedLine | None:
    for pattern, line_format in _HEADERS:
        if match := pattern.match(line, position):
            fields = match.groupdict("")
            program = sys.intern(fields.get("program", "corosync"))
            pid = int(fields["pid"]) if fields.get("pid") else None
            text = _message(program, line[match.end() :])
            if level := fields.get("level"):
                text = f"{level} {text}"
            return ParsedLine(stamp, sys.intern(fields.get("host", "")), program, pid, text, line_format)
    return None


def _message(program: str, text: str) -> str:
    """Remove what a syslog daemon adds to a message."""
    if repeated := _REPEATED.match(text):
        text = repeated[1]
    if program == "kernel" and (uptime := _UPTIME.match(text)):
        return text[uptime.end() :]
    return text.replace("\0", "\ufffd")
