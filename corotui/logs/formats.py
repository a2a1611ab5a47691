"""Split a log line into its timestamp, host, program and message.

The formats are those of journalctl, syslog daemons (RFC 3164 and RFC 5424), `dmesg -T`, pacemaker.log and
corosync.log.
"""

import re
import sys
from collections.abc import Iterator
from enum import Enum, auto
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.logs.timestamps import Stamp, parse_stamp
from corotui.patterns import regex

MAX_LINE = 2000
"""The maximum number of characters that are kept of a line."""

_PROGRAMS = {"init": "systemd", "pve-cluster": "pmxcfs", "dlm": "dlm_controld", "chrony": "chronyd"}
_SUDO = regex(r"\s*\S+ : (?:HOST|TTY|PWD)=")
_PACEMAKER_DAEMONS = regex(
    r"(?:\w+: +)?(?:"
    r"(?P<fenced>Operation '?(?:reboot|off|on)\b|Client \S+ wants|Requesting (?:that|peer)|Delaying |Self-fencing"
    r"|Waiting \S+ for \S+ to self-fence|Couldn't find anyone)"
    r"|(?P<schedulerd>Actions:|\* |(?:Cluster n|Remote n|Guest n|N)ode \S+ (?:will be fenced|is unclean)|Scheduling "
    r"|Unexpected result|Processing failed|Calculated transition)"
    r"|(?P<pacemakerd>(?:Starting|Shutting down) Pacemaker|.* terminated with signal)"
    r")"
)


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


class LineStamp(NamedTuple):
    """The timestamp at the beginning of a line, and its position."""

    stamp: Stamp
    start: int
    end: int


class MessageParts(NamedTuple):
    """A message, and as much of its prefix as the line has."""

    stamp: Stamp | None
    host: str
    program: str
    text: str


_LEVEL = r"(?:emerg|alert|crit|error|err|warning|warn|notice|info|debug|trace)"
_HOST = r"(?P<host>\w[\w.:-]{0,254}(?<!:))"
_PID = r"\[(?P<pid>[0-9]{1,10})\]"
# A resource agent's tag can name an instance of a clone, as in "pgsql(db:0)".
_TAG = r"(?P<program>[^\s\[\]:]{1,100}(?::[0-9]{1,4}\))?)"
_TAG_END = rf"(?:{_PID})?:(?:\s+|$)"
_PRIORITY = rf"(?:[<\[]?\w+\.{_LEVEL}[>\]]?|[<\[]{_LEVEL}[>\]])"
_SUBSYSTEM = r"(?=\[[A-Z]{2,6} {0,4}\])"
_HEADERS = tuple(
    (regex(pattern), line_format)
    for pattern, line_format in (
        # Heartbeat, and Pacemaker before 1.1.8
        (rf"\s+(?:{_HOST}\s+)?{_TAG}: {_PID}:\s+", LineFormat.SYSLOG),
        (rf"\s+(?:{_PRIORITY} )?{_HOST}\s+(?:{_PRIORITY} )?{_TAG}{_TAG_END}", LineFormat.SYSLOG),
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
        (rf"\s+{_TAG}{_TAG_END}", LineFormat.DAEMON_FILE),
        # RFC 5424
        (
            rf" {_HOST} {_TAG} (?:-|(?P<pid>[0-9]{{1,10}})) \S+ (?:-|(?:\[[^\]]*\])+)(?:\s+|$)",
            LineFormat.SYSLOG,
        ),
    )
)
_QUOTING = regex(r"[\s>|\"'`]*(?:[-*] )?(?:<[0-9]{1,3}>(?:1 )?)?")
"""What may precede the timestamp: mail quoting, a list marker or a syslog priority."""
_ORIGIN = regex(r"(?:\(standard input\)|[^\s:]{1,200})(?::[0-9]{1,12})?:\s*|[0-9]{1,12}[-\s]\s*")
"""The file name or line number from grep, `cat -n` or pdsh."""
_CONTEXT_ORIGIN = regex(r"[^\s:]{1,200}?-(?=[0-9]{4}-[0-9]{2}-[0-9]{2}T|[A-Z][a-z]{2} )")
"""The same before a line of context from `grep -C`."""
_TAG_FIRST = regex(rf"(?P<program>[\w.-]{{1,100}}(?:\([^\s)]{{1,100}}\))?){_PID}:\s+")
"""Resource agents and Heartbeat can write their tag before the timestamp."""
_LOOSE_TAG = regex(
    r"(?:[^\s\[]{0,40}[^\s:\[] +|\[[0-9. ]{1,20}\] +){0,6}?"
    r"(?:([A-Za-z][\w./-]{0,60}(?:\([\w.:-]{1,100}\))?) *\[[0-9]{1,10}\](?::| \(\w+\))"
    r"|(kernel|systemd|corosync|pacemaker[a-z-]+|crmd|pengine|lrmd|stonith-ng|sbd|pmxcfs"
    r"|[\w-]{1,60}\([\w.:-]{1,100}\)(?=: +[A-Z]{4})):)\s+"
)
_PADDED_LEVEL = regex(r" ?(crit(?=    )|error(?=   )|warning(?= \[)|notice(?=  )|info(?=    )|debug(?=   )) +")
"""The level in the standard error of corosync and its tools."""
_LEVEL_WORDS = ("fatal", "panic", "critical", "crit", "error", "warning", "warn", "notice", "info", "debug")
_CLOSING = {quote: regex(rf"{quote}(?:[,;\t](?:{quote}|\S*$)|\s*\]?$)") for quote in "\"'`"}
_TAGS_WITHOUT_PID = ("kernel", "systemd", "sudo", "corosync")
_OLD_DAEMONS = ("pacemakerd", "crmd", "pengine", "stonith-ng", "stonithd", "lrmd", "cib", "attrd")
_NEW_LEVELS = {"WARN:": "warning:", "ERROR:": "error:", "CRIT:": "crit:"}
_OLD_LEVEL = regex("|".join(_NEW_LEVELS))
_UPTIME = regex(r"\[ *[0-9]+\.[0-9]{1,6}\](?:\[ *[TC][0-9]+\])? *")
_REPEATED = regex(r"message repeated [0-9]+ times: \[ *(.*)\]$")
_BOOT_MARKER = regex(r"[\s>|]*(?:\S{1,200}[:-])?-- (?:Reboot|Boot ([0-9a-f]{32})) --")
_JOURNAL_HEADER = regex(r"[\s>|]*-- (?:Logs begin|Journal begins) at .*, ends? at ")


def parse_line(line: str) -> ParsedLine | None:
    """Return the parts of a log line, or None if it has no timestamp or an unknown format."""
    line = line[:MAX_LINE].rstrip()
    found = find_stamp(line)
    if found is None:
        return None
    before = line[: found.start]
    if before.endswith("["):
        if not line.startswith("] ", found.end):
            return None
        return ParsedLine(found.stamp, "", "kernel", None, line[found.end + 2 :], LineFormat.DAEMON_FILE)
    if before and (tag := _TAG_FIRST.search(before)):
        text = _message(tag["program"], line[found.end :].strip())
        return ParsedLine(found.stamp, "", tag["program"], int(tag["pid"]), text, LineFormat.DAEMON_FILE)
    if before[-1:] in _CLOSING and (closing := _CLOSING[before[-1]].search(line, found.end)):
        line = line[: closing.start()]
    elif "|" in before:
        line = line.removesuffix("|").rstrip()
    return _after_stamp(line, found.stamp, found.end)


def split_message(line: str) -> MessageParts:
    """Return the parts of any line. People often paste a message without its time, or without its whole prefix."""
    parsed = parse_line(line)
    if parsed is not None and parsed.host not in _LEVEL_WORDS:
        if parsed.program.lower() in _LEVEL_WORDS:  # an application's own log: "TIME ERROR: text"
            return MessageParts(parsed.stamp, "", "", f"{parsed.program}: {parsed.text}")
        return MessageParts(parsed.stamp, parsed.host, parsed.program, parsed.text)
    text = line[:MAX_LINE].lstrip("> \t")
    found = find_stamp(text)
    if padded := _PADDED_LEVEL.match(text, found.end if found else 0):
        return MessageParts(found.stamp if found else None, "", "", f"{padded[1]}: {text[padded.end() :]}")
    if tag := _LOOSE_TAG.match(text):
        return MessageParts(None, "", tag[1] or tag[2], text[tag.end() :])
    if uptime := _UPTIME.match(text):
        return MessageParts(None, "", "kernel", text[uptime.end() :])
    return MessageParts(None, "", "", text)


def is_certain_log_line(line: str) -> bool:
    """True if the line has a header that other text with a timestamp is unlikely to have."""
    parsed = parse_line(line)
    return parsed is not None and (parsed.pid is not None or parsed.program in _TAGS_WITHOUT_PID)


def find_stamp(line: str) -> LineStamp | None:
    """Return the timestamp with which a line begins, apart from any quoting and any prefix of grep."""
    for start in _stamp_positions(line):
        if found := parse_stamp(line, start):
            return LineStamp(found[0], start, found[1])
    return None


def _stamp_positions(line: str) -> Iterator[int]:
    start = _end_of(_QUOTING, line, 0)
    yield start
    if line.startswith("[", start):  # dmesg -T
        yield start + 1
    if tag := _TAG_FIRST.match(line, start):
        yield tag.end()
    for origin in (_ORIGIN, _CONTEXT_ORIGIN):
        if match := origin.match(line, start):
            yield _end_of(_QUOTING, line, match.end())
            yield _end_of(_TAG_FIRST, line, match.end())


def _end_of(pattern: re.Pattern[str], line: str, position: int) -> int:
    match = pattern.match(line, position)
    return match.end() if match else position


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
            program = sys.intern(_program(fields.get("program", "corosync"), line[match.end() :]))
            pid = int(fields["pid"]) if fields.get("pid") else None
            text = _message(program, line[match.end() :])
            if level := fields.get("level"):
                text = f"{level} {text}"
            return ParsedLine(stamp, sys.intern(fields.get("host", "")), program, pid, text, line_format)
    return None


def _program(tag: str, text: str) -> str:
    if tag.endswith((".service", ".scope")):
        return program_of_unit(tag, text)
    return tag.rpartition("/")[2] if tag.startswith("/") else tag


def _message(program: str, text: str) -> str:
    """Remove what a syslog daemon adds to a message."""
    if repeated := _REPEATED.match(text):
        text = repeated[1]
    if program == "kernel" and (uptime := _UPTIME.match(text)):
        return text[uptime.end() :]
    if program in _OLD_DAEMONS and (level := _OLD_LEVEL.match(text)):
        text = _NEW_LEVELS[level[0]] + text[level.end() :]
    return text.replace("\0", "\ufffd")


def program_of_unit(unit: str, text: str) -> str:
    """Return the syslog tag of a message. Pacemaker's daemons share a unit, and the controller is the default."""
    if _SUDO.match(text):
        return "sudo"
    name = unit.rpartition(".")[0]
    if name != "pacemaker":
        return _PROGRAMS.get(name, name)
    match = _PACEMAKER_DAEMONS.match(text)
    daemon = match.lastgroup if match else "controld"
    return "pacemakerd" if daemon == "pacemakerd" else f"pacemaker-{daemon}"
