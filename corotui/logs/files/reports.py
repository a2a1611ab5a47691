"""Recognize a file from `corotui report` by its content, however it was saved again."""

import html
import json
from collections.abc import Iterable, Iterator
from itertools import chain
from typing import Any, NamedTuple

from corotui.logs.files.unpack import DAMAGE
from corotui.patterns import regex

MAX_BYTES = 256 << 20
"""The maximum size of a report that corotui reads. A report for 384 nodes is less than half this size."""
LOGS_ARE_PARTIAL = "a corotui report has only the last lines of corosync's log; the rest is missing"

_TITLE = rb"(?:[^\n{]{0,200}\n){0,3}?\s*+"
"""What can precede a pasted report, such as a shell prompt or the fence of a code block."""
_JSON_START = regex(_TITLE + rb"\{")
_KEY = regex(rb'"corotui_report"\s*:')
_SEARCHED_FOR_KEY = 4 << 20
"""The key is the first one. If the keys were sorted, only the changes, the node list and corosync.conf precede it."""
_PAGE_START = regex(_TITLE + rb"(?i:<!doctype\s+html|<html)\b")
_DATA_START = regex(rb"""<script\b[^<>]{0,100}\bid=["']?corotui-report\b[^<>]{0,100}>""")
_PASTED_START = regex(r'\{\s*"corotui_report"')
_PAGE_SIGN = regex(_DATA_START.pattern + rb'|corotui_report(?:"|&quot;|&#34;)\s*:')
"""The data of corotui's own page, or a report that was pasted into another page."""
_OVERLAP = 256  # bytes


class ReportedLog(NamedTuple):
    """A log of one node in a report."""

    node: str
    name: str
    text: bytes


def find_report(chunks: Iterator[bytes]) -> tuple[bytes | None, Iterator[bytes]]:
    """Return the whole text if it is a report. Otherwise return None, and all chunks of the text.

    A report that is too large is cut, but still exceeds MAX_BYTES.
    """
    held = [next(chunks, b"")]
    if _JSON_START.match(held[0]):
        sign = _KEY
        searched = _SEARCHED_FOR_KEY
    elif _PAGE_START.match(held[0]):
        sign = _PAGE_SIGN
        searched = MAX_BYTES  # the data is at the end of the page
    else:
        return None, chain(held, chunks)
    is_report = sign.search(held[0]) is not None
    size = len(held[0])
    try:
        while size <= (MAX_BYTES if is_report else searched) and (chunk := next(chunks, b"")):
            is_report = is_report or sign.search(held[-1][-_OVERLAP:] + chunk) is not None
            held.append(chunk)
            size += len(chunk)
    except DAMAGE as error:
        if is_report:
            raise
        return None, _until_damage(held, error)
    if is_report:
        return b"".join(held), iter(())
    return None, chain(held, chunks)


def _until_damage(chunks: Iterable[bytes], error: Exception) -> Iterator[bytes]:
    """The lines before a damaged spot are still useful."""
    yield from chunks
    raise error


def load_report(data: bytes) -> Any:
    """Return the JSON document of a report, or of the page that embeds it. Raises ValueError or RecursionError."""
    if start := _JSON_START.match(data):
        data = data[start.end() - 1 : data.rfind(b"}") + 1]
    elif script := _DATA_START.search(data):
        data = data[script.end() :].partition(b"</script>")[0]
    elif pasted := _PASTED_START.search(text := html.unescape(data.decode())):
        return json.JSONDecoder().raw_decode(text, pasted.start())[0]
    return json.loads(data)


def report_contents(data: bytes) -> tuple[bytes, list[ReportedLog]]:
    """Return the corosync.conf and the logs in a report. Both are empty if the report is damaged."""
    logs = []
    try:
        report = load_report(data)
        for node in report["nodes"]:
            for kind in ("journal", "log"):
                text = "\n".join(node.get(kind, ())).encode("utf-8", "replace")
                logs.append(ReportedLog(str(node["name"]), f"{node['name']}/{kind}", text))
        return (report["conf"] or "").encode("latin-1", "replace"), logs
    except ValueError, KeyError, TypeError, AttributeError, RecursionError:
        return b"", []
