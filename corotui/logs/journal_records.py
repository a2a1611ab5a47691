"""Convert the structured output of journalctl (export, verbose and the JSON forms) to ordinary log lines."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain

from corotui.logs.formats import MAX_LINE
from corotui.logs.text_input import BLOCK_SIZE, TextBlock, decode_line

_JSON_START = re.compile(rb'(?s)[\s\x1e\[]*(?:data: )?\{.{0,8000}"__REALTIME_TIMESTAMP"')
_FIELDS_START = re.compile(rb"(?m)^__REALTIME_TIMESTAMP=|^\w{3} [0-9-]{10} [0-9:.]+ \S+ \[s=[0-9a-f]{32};")
_FIELD = re.compile(
    rb"(?m)^(?:    )?(__REALTIME_TIMESTAMP|_BOOT_ID|_HOSTNAME|SYSLOG_IDENTIFIER|_COMM|_PID|SYSLOG_PID|MESSAGE)=(.*)"
    rb"|^\w{3} .{20,50} \[s=[0-9a-f]{32};.*;t=([0-9a-f]{1,16});"
)
_TIME = "__REALTIME_TIMESTAMP"
_BOOT_ID = re.compile(r"[0-9a-f]{32}")
_RECORD_START = re.compile(r'\{\s*"')

_Record = tuple[int, Mapping[str, object]]  # the line number, and the fields


def as_log_lines(blocks: Iterator[TextBlock]) -> Iterator[TextBlock]:
    """Return the blocks unchanged, unless they hold journal entries. Each entry then becomes a line with its number."""
    first = next(blocks, None)
    if first is None:
        return iter(())
    blocks = chain([first], blocks)
    if _JSON_START.match(first.data):
        return _blocks(_json_records(blocks))
    if _FIELDS_START.search(first.data, 0, 1000):
        return _blocks(_field_records(blocks))
    return blocks


def _json_records(blocks: Iterable[TextBlock]) -> Iterator[_Record]:
    decoder = json.JSONDecoder()
    rest = ""
    for block in blocks:
        number = block.number - rest.count("\n")
        text = rest + block.data.decode("utf-8", "replace")
        position = counted = 0
        while start := _RECORD_START.search(text, position):
            number += text.count("\n", counted, start.start())
            counted = start.start()
            # A slice, because the error for a damaged entry takes time in proportion to the whole text.
            following = _RECORD_START.search(text, start.end())
            try:
                record, length = decoder.raw_decode(text[counted : following.start() if following else None])
            except (ValueError, RecursionError):
                try:
                    record, length = decoder.raw_decode(text[counted : counted + (1 << 14)])
                except (ValueError, RecursionError):
                    if following is None:
                        break
                    position = following.start()
                    continue
            position = counted + length
            yield number, record
        rest = text[counted:][-BLOCK_SIZE:] if start else ""


def _field_records(blocks: Iterable[TextBlock]) -> Iterator[_Record]:
    record: dict[str, object] = {}
    start = 1
    for block in blocks:
        number = block.number
        counted = 0
        for match in _FIELD.finditer(block.data):
            name = (match[1] or b"").decode()
            if name in (_TIME, ""):
                yield start, record
                number += block.data.count(b"\n", counted, match.start())
                counted = match.start()
                start = number
                record = {}
            record[name or _TIME] = decode_line(match[2]) if name else str(int(match[3], 16))
    yield start, record


def _blocks(records: Iterable[_Record]) -> Iterator[TextBlock]:
    """Put each entry on the line on which it begins, and a marker before the first entry of each later boot."""
    lines: list[str] = []
    start = 1
    boot = ""
    size = 0
    for number, record in records:
        line = _line(record)
        if not line:
            continue
        own_boot = _value(record, "_BOOT_ID")
        is_new_boot = own_boot != boot and _BOOT_ID.fullmatch(own_boot) is not None
        if is_new_boot or size > BLOCK_SIZE or number - start > BLOCK_SIZE:
            yield _block(start, lines)
            lines = []
            start = number
            size = 0
        if is_new_boot:
            if boot:
                yield _block(number, [f"-- Boot {own_boot} --"])
            boot = own_boot
        lines += [""] * (number - start - len(lines))
        lines.append(line)
        size += len(line)
    yield _block(start, lines)


def _block(number: int, lines: list[str]) -> TextBlock:
    return TextBlock(number, ("\n".join(lines) + "\n").encode("utf-8", "replace"))


def _line(record: Mapping[str, object]) -> str:
    microseconds = _value(record, _TIME)
    message = _value(record, "MESSAGE")
    if not (microseconds.isdecimal() and message):
        return ""
    program = _value(record, "SYSLOG_IDENTIFIER") or _value(record, "_COMM") or "unknown"
    pid = _value(record, "_PID") or _value(record, "SYSLOG_PID")
    tag = f"{program}[{pid}]" if pid else program
    return f"{microseconds[:-6]}.{microseconds[-6:]} {_value(record, '_HOSTNAME') or 'localhost'} {tag}: {message}"


def _value(record: Mapping[str, object], name: str) -> str:
    """Return a field as one line. In JSON, a repeated field is a list of strings, and binary text a list of bytes."""
    value = record.get(name)
    if isinstance(value, list) and value:
        is_binary = all(isinstance(item, int) and 0 <= item < 256 for item in value)
        value = decode_line(bytes(value)) if is_binary else value[0]
    return str(value)[:MAX_LINE].replace("\n", " ") if isinstance(value, str | int) else ""
