"""Parses the lines that `functions/journal.sh` prints on a node."""

import re
import time
from collections.abc import Iterable, Iterator

from corotui.cluster.limits import bounded_lines
from corotui.cluster.redaction import redact
from corotui.logs.formats import ParsedLine, parse_line
from corotui.logs.model import JOURNAL, LogLine
from corotui.logs.timestamps import DAY, Stamp, parse_stamp, year_of


def seconds_ahead(output: str) -> float:
    """Return how many seconds a node's clock is ahead, given the output of a `date +%s.%N` that has just run.

    Some implementations of `date` do not support %N and print it literally.
    """
    clock = re.match(r"[0-9]{1,12}(\.[0-9]{1,9})?", output, re.ASCII)
    return float(clock[0]) - time.time() if clock else 0.0


def parse_journal(node: str, text: str, *, ahead: float = 0.0) -> tuple[LogLine, ...]:
    """Return the entries in the output of a query. `ahead` is subtracted from their times."""
    return tuple(journal_lines(node, bounded_lines(text), ahead=ahead))


def journal_lines(node: str, lines: Iterable[str], *, ahead: float = 0.0) -> Iterator[LogLine]:
    """Yield the entries among some lines, without their secrets. `ahead` is subtracted from their times."""
    now = time.time() + ahead
    for line in lines:
        if parsed := _entry(line):
            at = _unix_time(parsed.stamp, now) - ahead
            yield LogLine(at, node, parsed.program, redact(parsed.text), parsed.pid, source=JOURNAL)


def logged_at(line: str) -> float:
    """Return the Unix time of an entry, or 0.0 if its timestamp lacks the year or the zone."""
    found = parse_stamp(line)
    if found is None:
        return 0.0
    return found[0].exact or 0.0


def _entry(line: str) -> ParsedLine | None:
    # journalctl indents the further lines of a message. A program could make such a line look like an entry.
    if not line[:1].isalnum():
        return None
    return parse_line(line)


def _unix_time(stamp: Stamp, now: float) -> float:
    """The form short-precise has no year, and is read in UTC. No entry is more than a day ahead of the node's clock."""
    if stamp.exact is not None:
        return stamp.exact
    year = year_of(now + DAY)
    if stamp.wall(year) > now + DAY:
        year -= 1
    return stamp.wall(year)
