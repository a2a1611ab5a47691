"""Convert records with named fields to ordinary log lines.

The field names are those of the journal, Splunk, Loki, Grafana, Elastic, Graylog, Fluentd and Azure Monitor.
"""

import json
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import NamedTuple

from corotui.logs.dating import completed
from corotui.logs.formats import MAX_LINE, find_stamp, parse_line
from corotui.logs.text_input import TextLine, decode_line
from corotui.logs.timestamps import Stamp, format_stamp, parse_stamp, stamp_of
from corotui.patterns import regex

# In each list, the first field that has a value wins.
MESSAGE_FIELDS = (
    *("_raw", "event.original", "message", "line", "full_message", "short_message", "syslogmessage", "msg", "log"),
    *("body", "text", "content"),
)
_TIME_FIELDS = (
    *("__realtime_timestamp", "@timestamp", "_time", "tsns", "timestamp", "eventtime", "timegenerated", "time", "ts"),
    *("datetime", "date"),
)
_HOST_FIELDS = (
    *("_hostname", "log.syslog.hostname", "host.hostname", "hostname", "host.name", "host", "computer", "nodename"),
    *("node", "source"),
)
_PROGRAM_FIELDS = (
    *("syslog_identifier", "syslog.identifier", "log.syslog.appname", "process.name", "application_name", "appname"),
    *("app_name", "program", "programname", "processname", "process", "ident", "identifier", "_comm", "app", "tag"),
    *("_systemd_unit", "systemd.unit", "systemd_unit", "unit", "service"),
)
_PID_FIELDS = ("_pid", "syslog_pid", "process.pid", "log.syslog.procid", "process_id", "processid", "procid", "pid")
KNOWN_FIELDS = frozenset((*MESSAGE_FIELDS, *_TIME_FIELDS, *_HOST_FIELDS, *_PROGRAM_FIELDS, *_PID_FIELDS))

_WRAPPERS = ("result", "_source", "fields", "labels", "stream", "message", "line", "_raw", "attributes")
"""Fields whose own fields belong to the record."""
_MAX_DEPTH = 4
_EPOCH = regex(r"([0-9]{10})\.?([0-9]{0,9})")
_BOOT_ID = regex(r"[0-9a-f]{32}")
_HEADER = regex(r"(?P<host>\w[\w.-]{0,254} )?(?P<tag>[^\s\[\]]{1,100}(?:\[[0-9]{1,10}\])|kernel|sudo|systemd): ")


class LogRecord(NamedTuple):
    """A record, and the number of the line on which it begins."""

    number: int
    fields: Mapping[str, str]
    """The result of `flat_fields`. Empty if the record is damaged."""


def flat_fields(record: Mapping[str, object], prefix: str = "", depth: int = 0) -> dict[str, str]:
    """Return the non-empty fields by their lower-case names. A nested field has a name such as "host.name"."""
    fields: dict[str, str] = {}
    for key, value in record.items():
        name = prefix + key.strip().lower()
        content = _embedded_json(value) if name in _WRAPPERS else value
        if not isinstance(content, dict):
            if text := _text(content):
                fields.setdefault(name, text)
        elif depth < _MAX_DEPTH:
            fields |= flat_fields(content, "" if name in _WRAPPERS else f"{name}.", depth + 1)
    return fields


def is_log_record(fields: Mapping[str, str]) -> bool:
    """True if the fields have a message and a time."""
    message = _first(fields, MESSAGE_FIELDS)
    return bool(message) and bool(_first(fields, _TIME_FIELDS) or find_stamp(message))


def record_lines(records: Iterable[LogRecord]) -> Iterator[TextLine]:
    """Yield the line of each record, and a marker before the first line of each later boot of a host.

    If a record lacks the time or the program, its line has only the message, and is not a valid log line.
    """
    boots: dict[str, str] = {}
    for number, fields in records:
        if not _first(fields, MESSAGE_FIELDS):
            continue
        boot = fields.get("_boot_id", "")
        host = _first(fields, _HOST_FIELDS)
        if _BOOT_ID.fullmatch(boot) and boots.setdefault(host, boot) != boot:
            boots[host] = boot
            yield TextLine(number, f"-- Boot {boot} --")
        yield TextLine(number, _line(fields))


def _line(fields: Mapping[str, str]) -> str:
    stamp = _stamp(fields)
    is_journal = "__realtime_timestamp" in fields
    for name in () if is_journal else MESSAGE_FIELDS:
        if name in fields and parse_line(fields[name]):
            return _with_complete_time(fields[name], stamp)
    message = _first(fields, MESSAGE_FIELDS)
    if stamp is None:
        return message
    time = format_stamp(stamp)
    host = _first(fields, _HOST_FIELDS) or "localhost"
    program = _first(fields, _PROGRAM_FIELDS)
    header = None if is_journal else _HEADER.match(message)
    if header and (not program or header["tag"].startswith(program) or "." in program):
        return f"{time} {message}" if header["host"] else f"{time} {host} {message}"
    if not program and not is_journal:
        return message
    tag = program.removesuffix(":").replace(" ", "_") or "unknown"
    pid = _first(fields, _PID_FIELDS)
    if pid.isdecimal() and "[" not in tag:
        tag += f"[{pid}]"
    return f"{time} {host} {tag}: {message}"


def _with_complete_time(line: str, received: Stamp | None) -> str:
    found = find_stamp(line)
    if found is None or received is None or received.exact is None:
        return line
    stamp = completed(found.stamp, received.exact)
    if stamp is found.stamp:
        return line
    return line[: found.start] + format_stamp(stamp) + line[found.end :]


def _stamp(fields: Mapping[str, str]) -> Stamp | None:
    for name in _TIME_FIELDS:
        text = fields.get(name)
        if text is None:
            continue
        if epoch := _EPOCH.fullmatch(text):
            return stamp_of(float(f"{epoch[1]}.{epoch[2]}"))._replace(resolution=10.0 ** -len(epoch[2]))
        if (found := parse_stamp(text)) and found[0].year and found[1] == len(text):
            return found[0]
    return None


def _first(fields: Mapping[str, str], names: Iterable[str]) -> str:
    for name in names:
        if name in fields:
            return fields[name]
    return ""


def _embedded_json(value: object) -> object:
    if isinstance(value, str) and value.startswith('{"'):
        with suppress(ValueError, RecursionError):
            return json.loads(value)
    return value


def _text(value: object) -> str:
    """Return a field as one line. In JSON, a repeated field is a list of strings, and binary text a list of bytes."""
    if isinstance(value, list) and value:
        is_binary = len(value) > 1 and all(isinstance(item, int) and 0 <= item < 256 for item in value)
        value = decode_line(bytes(value)) if is_binary else value[0]
    if not isinstance(value, str | int | float):
        return ""
    text = str(value)[:MAX_LINE].replace("\n", " ").strip()
    return "" if text == "-" else text  # Kibana's CSV has "-" for a missing value
