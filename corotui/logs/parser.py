"""Turn log lines into events. All commands use this parser, for journals, files and archives.

To filter a log quickly, keep the lines that contain one of `KEY_PHRASES`, or whose tag is one of `PROGRAMS`.

Besides the fields of `LogEvent`, a pattern may have these groups:

- `milliseconds` and `duration` (such as "1m30s") set `seconds`.
- `result` sets `ok`, `detail` if it is a failure, and `role` if the instance is promoted.
- `recorded`, a date in the node's time zone, sets `seconds` to its age.
"""

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from functools import cache
from typing import Any, Final

from corotui.cluster.redaction import redact
from corotui.logs.cib_diff import read_diff_line, shown_value
from corotui.logs.kinds import LogKind
from corotui.logs.messages.patterns import AGENT_PROGRAM, PACEMAKER_PROGRAMS, PATTERNS, UNIT_NAMES, EventPattern
from corotui.logs.model import LogEvent, LogLine
from corotui.logs.sudo_commands import shown_command
from corotui.logs.timestamps import parse_stamp
from corotui.patterns import regex

PROGRAMS: Final = tuple(PATTERNS)
"""The syslog tags of all programs that log events."""


def _key_phrases() -> tuple[str, ...]:
    phrases = {row.phrase for rows in PATTERNS.values() for row in rows if row.phrase}
    shortest = [phrase for phrase in phrases if not any(other in phrase for other in phrases - {phrase})]
    return tuple(sorted(shortest))


KEY_PHRASES: Final = _key_phrases()
"""Literal, case-sensitive phrases. The text of every event except a boot marker contains at least one."""

HUMAN: Final = "a human"
"""The `user` of a fencing result if a person confirmed that the node is down."""

_MAX_TEXT = 1000  # bounds the time that a pattern can take
_PACEMAKER_PREFIX = regex(
    r"\s*(?:\(\w+(?:@[\w.:]+)?\)\s+)?(?:(?:(?i:crit|error|warn|warning|notice|info|debug)):\s+)?"
    r"(?:(?:[a-z]\w*_\w+|Log\w+|stage\d):\s+)?"
)
_PACEMAKER_NODE_ID = regex(r"\bnodeid=(\d{1,10})")
_KERNEL_PREFIX = regex(r"\s*(?:\[\s*[\d.]+\]\s*)?(?:\[\s*[TC]\d+\]\s*)?")
_SUCCESS = regex(r"(?i)(?:0\b|ok\b|started$|stopped$|(?:8 \()?(?:master|promoted)\)?$)")
_PROMOTED = regex(r"(?i)(?:[89] \()?(?:master|promoted)\b")
_NO_RESULT = regex(r"(?i)cancel|pending|result arrived too late|.*\bdegraded")
_AGENT_TAG = regex(r"[\w.-]+\((?P<resource>[\w.-]+)(?::\d+)?\)")
_RESULT_CODE = regex(r"-?\d+ \((.*)\)")
_DURATION = regex(r"(\d+(?:\.\d+)?)(ms|[dhms])")
_UNIT_SECONDS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
_LOGIN_UNIT = regex(r"user@|user-runtime-dir@|[Ss]ession |User (?:Manager|Runtime|Slice)|[Uu]ser-\d")
_NULL = "(null)"
_NO_NODE = ("<no-one>", "<anyone>", "the cluster", "unknown node")
_OPERATION_KINDS = (LogKind.OPERATION_RESULT, LogKind.OPERATION_STARTED, LogKind.OPERATION_TIMEOUT)


def parse_event(line: LogLine, patterns: Mapping[str, tuple[EventPattern, ...]] = PATTERNS) -> LogEvent | None:
    """Return the event that a line reports, or None if the line is not an event."""
    agent = None if line.program in patterns else _AGENT_TAG.fullmatch(line.program)
    program = AGENT_PROGRAM if agent else line.program
    if program not in patterns:
        return None
    if line.program == "systemd" and line.pid not in (None, 1):
        return None  # a user's service manager also starts and shuts down
    if (redacted := redact(line.text)) != line.text:
        line = replace(line, text=redacted)  # a field alone may lack the words that mark a password
    text = _message(line)
    for row in patterns[program]:
        if row.phrase in text and (match := _compiled(row.pattern).search(text)):
            return _event(row, line, match.groupdict() | (agent.groupdict() if agent else {}))
    return None


def parse_events(lines: Iterable[LogLine]) -> list[LogEvent]:
    """Return the events among the lines, in the same order."""
    return [event for event in map(parse_event, lines) if event is not None]


def phrases_of(kinds: Collection[LogKind], programs: Iterable[str] = PATTERNS) -> list[str]:
    """Return literal phrases, of which each message of these kinds and programs contains at least one."""
    phrases: set[str] = set()
    for program in programs:
        phrases.update(row.phrase for row in PATTERNS[program] if row.kind in kinds and row.phrase)
    return sorted(phrases)


def can_log_events(program: str) -> bool:
    """True if the table has messages for a syslog tag."""
    return program in PATTERNS or _AGENT_TAG.fullmatch(program) is not None


def duration_seconds(text: str) -> float:
    """Return the seconds of a duration as Pacemaker logs it, such as "1m30s"."""
    return sum(float(number) * _UNIT_SECONDS[unit] for number, unit in _DURATION.findall(text))


_compiled = cache(re.compile)


def _message(line: LogLine) -> str:
    """Return the text without the decoration that depends on the log format."""
    text = line.text[:_MAX_TEXT].rstrip()
    if line.program in PACEMAKER_PROGRAMS:
        return _PACEMAKER_PREFIX.sub("", text, count=1).partition(" | ")[0].replace("#011", " ").rstrip()
    if line.program == "kernel":
        return _KERNEL_PREFIX.sub("", text, count=1)
    return text


def _event(row: EventPattern, line: LogLine, groups: Mapping[str, str | None]) -> LogEvent | None:
    fields: dict[str, Any] = {"action": row.action}  # Any: the type depends on the field
    for name, value in groups.items():
        if value is not None and name == "recorded":
            fields["seconds"] = _age(value, line)
        elif value is not None:
            fields.update(_convert(name, value))
    if _NO_RESULT.match(groups.get("result") or "") or _LOGIN_UNIT.match(fields.get("unit", "")):
        return None
    if row.kind in _OPERATION_KINDS:
        fields.setdefault("target", line.node)
    if row.kind is LogKind.OPERATION_RESULT and "_monitor_0" in line.text:
        fields["action"] = "probe"  # versions before 1.1.16 do not name probes
    if row.kind in (LogKind.NODE_LOST, LogKind.NODE_JOINED) and (node_id := _PACEMAKER_NODE_ID.search(line.text)):
        fields["node_id"] = int(node_id[1])
    return _without_secrets(LogEvent(row.kind, line, **fields))


def _without_secrets(event: LogEvent) -> LogEvent | None:
    """Shorten the events that can have any text, and their lines. Return None if nothing of interest remains."""
    if event.kind is LogKind.OTHER_COMMAND:
        detail = shown_command(event.detail)
        event = replace(event, detail=detail)
        text = f"{event.user} : COMMAND={detail}" if detail else ""
    elif event.kind is LogKind.NODE_ATTRIBUTE:
        old, new = (shown_value(event.unit, value) for value in event.detail.split(" -> "))
        event = replace(event, detail=f"{event.unit} from {old} to {new}")
        text = f"Setting {event.unit}[{event.target}]: {old} -> {new}"
    elif event.kind is LogKind.CIB_CHANGED:
        diff = read_diff_line(event.action, event.detail)
        if diff is None:
            return None
        event = replace(
            event,
            action="child" if diff.is_child else event.action,
            resource=diff.resource,
            unit=diff.constraint,
            node_id=diff.node_id,
            seconds=diff.ends_at,
            detail=diff.text,
        )
        text = " ".join(filter(None, (diff.resource, diff.text or "new settings")))
    else:
        return event
    return replace(event, line=replace(event.line, text=text)) if text else None


def _convert(name: str, value: str) -> dict[str, object]:
    """Return the fields that a group of a pattern sets."""
    match name:
        case "node_id" | "link" | "instance":
            return {name: int(value)}
        case "members" | "joined" | "left":
            return {name: tuple(map(int, value.split()))}
        case "seconds":
            return {name: float(value)}
        case "milliseconds":
            return {"seconds": float(value) / 1000}
        case "duration":
            return {"seconds": duration_seconds(value)}
        case "result":
            return _result(value.replace(_NULL, "(unset)"))
        case "unit":
            return {name: UNIT_NAMES.get(value, value)}
        case "actor" if value == HUMAN:
            return {"user": HUMAN}
        case "actor" if value in _NO_NODE:
            return {}
        case "client" if value == _NULL:  # with --tag, the stonith_admin of Pacemaker 3.0 calls itself "(null).TAG"
            return {name: "stonith_admin"}
        case "actor" | "origin" | "device" if value == _NULL:
            return {}
        case _:
            return {name: value.replace(_NULL, "(unset)")}


def _age(date: str, line: LogLine) -> float | None:
    """Return how many seconds before a line a date in its message is. Both are taken to be in the same time zone."""
    year = date.rpartition(" ")[2]
    found = parse_stamp(date)
    if found is None or not year.isdecimal() or not 1970 <= int(year) < 2200:
        return None
    return line.at + line.utc_offset - found[0].wall(int(year))


def _result(text: str) -> dict[str, object]:
    role = {"role": "Promoted"} if _PROMOTED.match(text) else {}
    if _SUCCESS.match(text):
        return {"ok": True, **role}
    if text.lstrip("-").isdecimal():
        return {"ok": False, "detail": f"exit code {text}"}
    with_code = _RESULT_CODE.fullmatch(text)
    return {"ok": False, "detail": with_code[1] if with_code else text, **role}
