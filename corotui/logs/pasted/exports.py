"""Find the records in JSON and CSV, as journalctl and log servers export them."""

import codecs
import csv
import json
from collections.abc import Iterable, Iterator
from itertools import islice
from typing import NamedTuple

from corotui.logs.formats import parse_line
from corotui.logs.pasted.records import KNOWN_FIELDS, MESSAGE_FIELDS, LogRecord, flat_fields, is_log_record
from corotui.logs.text_input import TextBlock, decode_line, split_lines
from corotui.patterns import regex

_MAX_RECORD = 1 << 16
_MAX_TITLE_LINES = 5
"""The most lines before the data, such as a shell prompt or a title."""
_JSON_START = regex(rb'[\s\x1e\[]{0,100}(?:data: )?\{\s*"')
_VALUE_START = regex(r'(?P<labels>"stream"\s{0,9}:\s{0,9})?(?P<value>\{\s{0,200}"|\[\s{0,200}"[0-9]{19}")')
"""An object, or Loki's pair of a time and a line. The labels of a Loki stream precede its pairs."""
_DELIMITERS = ",;\t"
_DECODER = json.JSONDecoder()


class CsvHeader(NamedTuple):
    """The line with the names of the columns."""

    number: int
    delimiter: str
    names: list[str]


def starts_like_json(start: bytes) -> bool:
    """True if a text begins with a JSON object, possibly after a few lines that are not log lines."""
    position = 0
    for line in start[:_MAX_RECORD].split(b"\n", _MAX_TITLE_LINES)[:_MAX_TITLE_LINES]:
        if _JSON_START.match(start, position):
            return True
        if parse_line(decode_line(line)):
            break
        position += len(line) + 1
    return False


def is_json_export(start: bytes) -> bool:
    """True if a text begins with log records in JSON."""
    if not starts_like_json(start):
        return False
    return any(record.fields for record in json_records([start[: 2 * _MAX_RECORD]]))


def json_records(chunks: Iterable[bytes]) -> Iterator[LogRecord]:
    """Yield the objects that are log records, wherever they are nested. The document may have any size."""
    labels: dict[str, str] = {}
    number = 1
    text = ""
    for part, is_last in _with_end(codecs.iterdecode(chunks, "utf-8", "replace")):
        text += part
        end = len(text) if is_last else len(text) - _MAX_RECORD
        position = counted = 0
        while (match := _VALUE_START.search(text, position)) and match.start() < end:
            start = match.start("value")
            number += text.count("\n", counted, start)
            counted = start
            candidate = text[start : start + _MAX_RECORD]
            fields, length = _decode(candidate, labels)
            position = start + 1
            if match["labels"]:
                labels = fields
            elif is_log_record(fields):
                position = start + length
                yield LogRecord(number, fields)
            elif not length and candidate.partition("\n")[2].startswith('{"'):
                yield LogRecord(number, {})
        done = max(position, end)
        number += text.count("\n", counted, done)
        text = text[done:]


def _with_end(parts: Iterable[str]) -> Iterator[tuple[str, bool]]:
    for part in parts:
        yield part, False
    yield "", True


def _decode(text: str, labels: dict[str, str]) -> tuple[dict[str, str], int]:
    """Return the fields of the value with which a text begins, and its length. The length is 0 if it is incomplete."""
    try:
        value, length = _DECODER.raw_decode(text)
    except ValueError, RecursionError:
        return {}, 0
    if isinstance(value, dict):
        return flat_fields(value), length
    return labels | flat_fields(dict(zip(("timestamp", "line"), value, strict=False))), length


def find_csv_header(start: bytes) -> CsvHeader | None:
    """Return the header if a text begins like a table that has a column of log messages."""
    for line in split_lines(1, start[:_MAX_RECORD])[:_MAX_TITLE_LINES]:
        if line.parsed:
            break
        for delimiter in _DELIMITERS:
            names = [name.strip(' "').lower() for name in line.text.split(delimiter)]
            known = KNOWN_FIELDS.intersection(names)
            if known.intersection(MESSAGE_FIELDS) and len(names) > 1 and (len(known) > 1 or "_raw" in known):
                return CsvHeader(line.number, delimiter, names)
    return None


def csv_records(blocks: Iterable[TextBlock], header: CsvHeader) -> Iterator[LogRecord]:
    """Yield the rows below the header."""
    lines = (f"{line.text}\n" for block in blocks for line in split_lines(block.number, block.data))
    reader = csv.reader(islice(lines, header.number, None), delimiter=header.delimiter, skipinitialspace=True)
    message = next(header.names.index(name) for name in MESSAGE_FIELDS if name in header.names)
    while True:
        number = header.number + reader.line_num + 1
        try:
            row = next(reader, None)
        except csv.Error:
            yield LogRecord(number, {})
            continue
        if row is None:
            return
        if (excess := len(row) - len(header.names)) > 0:  # the message has delimiters, but no quotes
            row[message : message + excess + 1] = [header.delimiter.join(row[message : message + excess + 1])]
        if any(row):
            # A quote that is never closed swallows the rows after it.
            is_intact = len(row) > message and not any(map(parse_line, row[message].split("\n")[1:3]))
            yield LogRecord(number, flat_fields(dict(zip(header.names, row, strict=False))) if is_intact else {})
