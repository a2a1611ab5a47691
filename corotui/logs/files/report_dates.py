"""Find out when, and in which time zone, a report was made."""

import re
from datetime import timedelta, timezone, tzinfo

from corotui.logs.dating import LogClock
from corotui.logs.timestamps import Stamp, parse_stamp, parse_zone
from corotui.patterns import regex

_LOG_END = regex(r"^LOG_END=['\"]?([0-9]{9,10})\b", re.MULTILINE)
_LABEL = regex(r"^(?:Date: |Time: | *Local time: |# (?:/usr)?/bin/date\n)|\A", re.MULTILINE)
_ZONE_NAME = regex(r"(?:Time zone: |zoneinfo/(?:posix/)?|\A)([A-Z][\w+-]*(?:/[\w+-]+){0,2})(?:\s|$)")
_UTC_FILE = "date_--utc"
_ZONE_STEP = 900


class ReportDates:
    """Collects the dates of reports. A report is identified by the common beginning of the names of its files."""

    def __init__(self) -> None:
        self._local: dict[str, Stamp] = {}
        self._utc: dict[str, float] = {}
        self._ends: dict[str, float] = {}
        self._zones: dict[str, tzinfo] = {}

    def add_file(self, root: str, name: str, text: str) -> None:
        """Take the date or the zone from one of the files with `FileRole.DATE`."""
        if match := _LOG_END.search(text):
            self._ends[root] = float(match[1])
        if name in ("timezone", "timedatectl"):
            self.add_zone(root, text)
        stamps = (parse_stamp(text, label.end()) for label in _LABEL.finditer(text))
        if found := next(filter(None, stamps), None):
            stamp = found[0]
            if stamp.year is not None and name == _UTC_FILE:
                self._utc[root] = stamp.wall(0)
            elif stamp.year is not None:
                self._local[root] = stamp

    def add_zone(self, root: str, text: str) -> None:
        """Take the zone from a text that names it, such as the target of /etc/localtime."""
        if (match := _ZONE_NAME.search(text)) and (zone := parse_zone(match[1])):
            self._zones[root] = zone

    def clock(self, name: str) -> LogClock:
        """Return what the reports that contain a file say. The innermost report takes precedence."""
        roots = {root for known in (self._local, self._ends, self._zones) for root in known if name.startswith(root)}
        clocks = [self._clock(root) for root in sorted(roots, key=len, reverse=True)]
        reference = next((clock.reference for clock in clocks if clock.reference), None)
        return LogClock(reference, next((clock.zone for clock in clocks if clock.zone), None))

    def _clock(self, root: str) -> LogClock:
        stamp = self._local.get(root)
        if stamp is None:
            return LogClock(self._ends.get(root), self._zones.get(root))
        offset = stamp.offset
        if root in self._utc and abs(stamp.wall(0) - self._utc[root]) < 15 * 3600:
            offset = round((stamp.wall(0) - self._utc[root]) / _ZONE_STEP) * _ZONE_STEP
        fixed = None if offset is None else timezone(timedelta(seconds=offset))
        return LogClock(stamp.wall(0), self._zones.get(root, fixed))
