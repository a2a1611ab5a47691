"""Parses the lines of a node's journal, and converts their times to this machine's clock."""

import re
import time
from contextlib import suppress
from datetime import UTC, datetime

from corotui.cluster.limits import bounded_lines
from corotui.cluster.redaction import redact
from corotui.cluster.text import parse_int
from corotui.monitor.model import LoggedLine
from corotui.patterns import regex

_LINE = regex(
    r"([0-9]{1,12}\.[0-9]{1,9}|[A-Z][a-z]{2} [0-9]{2} [0-9:]{8}\.[0-9]{6}) \S+ "
    r"([^:\[]+)(?:\[([0-9]{1,9})\])?[^:]*: +(.*)",
    re.ASCII,
)


def seconds_ahead(output: str) -> float:
    """Return how many seconds a node's clock is ahead, given the output of a `date +%s.%N` that has just run.

    Some implementations of `date` do not support %N and print it literally.
    """
    clock = re.match(r"[0-9]{1,12}(\.[0-9]{1,9})?", output, re.ASCII)
    return float(clock[0]) - time.time() if clock else 0.0


def parse_journal(node: str, text: str, *, ahead: float) -> tuple[LoggedLine, ...]:
    """Parse the output of journalctl in its `precise_form`. `ahead` is how many seconds the node's clock is ahead."""
    lines = []
    for match in filter(None, map(_LINE.fullmatch, bounded_lines(text))):
        at = _unix_time(match[1], time.time() + ahead)
        if at is not None:
            lines.append(LoggedLine(at - ahead, node, redact(match[4]), match[2], parse_int(match[3])))
    return tuple(lines)


def _unix_time(stamp: str, now: float) -> float | None:
    """Parse a Unix time, or a time in UTC that has no year and is not later than a day after `now`."""
    if stamp[0].isdecimal():
        return float(stamp)
    latest = datetime.fromtimestamp(now + 86400, UTC)
    for year in (latest.year, latest.year - 1):
        with suppress(ValueError):
            moment = datetime.strptime(f"{year} {stamp} +0000", "%Y %b %d %H:%M:%S.%f %z")
            if moment <= latest:
                return moment.timestamp()
    return None
