"""Read the output of `journalctl -o export` and `journalctl -o verbose`."""

from collections.abc import Iterable, Iterator

from corotui.logs.pasted.records import LogRecord, flat_fields
from corotui.logs.text_input import TextBlock, decode_line
from corotui.patterns import regex

_FIELDS_START = regex(rb"(?m)^__REALTIME_TIMESTAMP=|^\w{3} [0-9-]{10} [0-9:.]+ \S+ \[s=[0-9a-f]{32};")
_FIELD = regex(
    rb"(?m)^(?:    )?(__REALTIME_TIMESTAMP|_BOOT_ID|_HOSTNAME|SYSLOG_IDENTIFIER|_COMM|_PID|SYSLOG_PID|MESSAGE)=(.*)"
    rb"|^\w{3} .{20,50} \[s=[0-9a-f]{32};.*;t=([0-9a-f]{1,16});"
)
_TIME = "__REALTIME_TIMESTAMP"


def has_journal_fields(start: bytes) -> bool:
    """True if a text begins like one of these formats."""
    return _FIELDS_START.search(start, 0, 1000) is not None


def journal_records(blocks: Iterable[TextBlock]) -> Iterator[LogRecord]:
    """Yield the entries of the journal."""
    record: dict[str, object] = {}
    start = 1
    for block in blocks:
        number = block.number
        counted = 0
        for match in _FIELD.finditer(block.data):
            name = (match[1] or b"").decode()
            if name in (_TIME, ""):
                if record:
                    yield LogRecord(start, flat_fields(record))
                number += block.data.count(b"\n", counted, match.start())
                counted = match.start()
                start = number
                record = {}
            record[name or _TIME] = decode_line(match[2]) if name else str(int(match[3], 16))
    yield LogRecord(start, flat_fields(record))
