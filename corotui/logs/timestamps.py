"""Parse the timestamps of syslog, journalctl, Pacemaker and corosync. Many of them have no year and no time zone."""

import math
import re
import time
from datetime import UTC, date, datetime, timedelta, timezone, tzinfo
from functools import lru_cache
from typing import NamedTuple
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from corotui.patterns import regex

DAY = 86_400
_EPOCH = date(1970, 1, 1).toordinal()
_YEARS = range(1970, 2200)

# journalctl prints month names in the language of the user who runs it.
_MONTH_NAMES = (
    "jan january janv jän ene gen ian sty led tammi oca jaan saus янв січ яну јан ιαν",
    "feb february febr févr fév fev lut úno helmi şub veebr vas фев лют феб φεβ",
    "mar march mär mrz mars mrt márc märts bře maalis kov мар бер μαρ",
    "apr april avr avril abr ápr kwi dub huhti nis bal апр кві απρ",
    "may mai mag mei maj máj kvě touko geg мая май тра мај μαΐ",
    "jun june juin juni juuni jún jūn iun giu cze čen kesä haz birž июн чер юни јун ιουν",
    "jul july juil juli juuli júl jūl iul lug lip čec heinä tem liep июл лип юли јул ιουλ",
    "aug august août aoû ago agu avg sie srp elo ağu rugp авг сер αυγ",
    "sep september sept szept set wrz zář syys eyl rugs сен вер сеп σεπ",
    "oct october okt ott out paź říj loka eki spal окт жов οκτ",
    "nov november lis marras kas lapkr ноя лис ное нов νοε",
    "dec december dez déc dic des dets gru pro joulu ara gruod дек гру дец δεκ",
)
_MONTHS = {
    name: month for month, names in enumerate(_MONTH_NAMES, 1) for name in (*names.split(), f"{month}月", f"{month}월")
}
# Abbreviations with several common meanings, such as CST and IST, are left out.
_ZONE_HOURS = {
    -8: "PST",
    -7: "PDT MST",
    -6: "MDT",
    -5: "EST CDT",
    -4: "EDT",
    0: "Z UTC GMT WET",
    1: "CET BST WEST",
    2: "CEST EET SAST",
    3: "EEST MSK",
    8: "HKT SGT AWST",
    9: "JST KST",
    10: "AEST",
    11: "AEDT",
    12: "NZST",
    13: "NZDT",
}
_ZONES = {name: hours * 3600 for hours, names in _ZONE_HOURS.items() for name in names.split()}

_TIME = r"(?P<hour>[01]?[0-9]|2[0-3]):(?P<minute>[0-5][0-9]):(?P<second>[0-6][0-9])(?:[.,](?P<fraction>[0-9]{1,9}))?"
_OFFSET = r"[+-](?:0[0-9]|1[0-4])(?::?[0-5][0-9])?"
_WEEKDAY = r"(?:[^\W\d]{2,3}\.?,? +)"
_MONTH = r"(?P<month>[^\W\d]{3,9}|[0-9]{1,2}[月월])\.?"
_ISO = regex(
    rf"(?P<weekday>{_WEEKDAY})?(?P<year>[0-9]{{4}})[-/](?P<month>[0-9]{{2}})[-/](?P<day>[0-9]{{2}})[T _]{_TIME}"
    rf"(?:(?P<zone>Z| ?{_OFFSET}| UTC|(?(weekday) [A-Z]{{3,5}}|(?!)))(?![\w.-]))?"
)
# Kibana writes "Nov 3, 2026 @ 03:12:10.141".
_SYSLOG = regex(rf"{_MONTH} +(?P<day>[0-9]{{1,2}}),? +(?:(?P<year>[0-9]{{4}}) +(?:@ )?)?{_TIME}")
_DOTTED = regex(rf"(?P<day>[0-9]{{2}})\.(?P<month>[0-9]{{2}})\.(?P<year>[0-9]{{4}}) {_TIME}")
_CTIME = regex(
    rf"{_WEEKDAY}{_MONTH} +(?P<day>[0-9]{{1,2}}) +{_TIME}(?: (?P<half>[AP]M))?"
    rf"(?: +(?P<zone>[A-Z]{{3,5}}|{_OFFSET}))? +(?P<year>[0-9]{{4}})"
)
_RFC_2822 = regex(
    rf"{_WEEKDAY}(?P<day>[0-9]{{1,2}})\.? +{_MONTH} +(?P<year>[0-9]{{4}}) +{_TIME}(?: (?P<half>[AP]M))?"
    rf"(?: +(?P<zone>[A-Z]{{3,5}}|{_OFFSET}))?"
)
_UNIX = regex(r"[0-9]{10}\.[0-9]{3,9}")


class Stamp(NamedTuple):
    """A timestamp as it is written in a log."""

    year: int | None
    month: int
    day: int
    second: float
    """Seconds since midnight."""
    offset: int | None
    """Seconds east of UTC, or None if the timestamp names no zone."""
    resolution: float
    """The unit of the last digit, in seconds."""

    def wall(self, year: int) -> float:
        """Return the Unix timestamp that this time would have in UTC. `year` is used if the timestamp has none."""
        return _month_start(self.year or year, self.month) + (self.day - 1) * DAY + self.second

    @property
    def exact(self) -> float | None:
        """The Unix timestamp, or None if the year or the zone is missing."""
        if self.year is None or self.offset is None:
            return None
        return self.wall(self.year) - self.offset


def parse_stamp(line: str, position: int = 0) -> tuple[Stamp, int] | None:
    """Return the timestamp that begins at `position`, and the position after it. Return None if there is none."""
    if match := _UNIX.match(line, position):  # first, so that `status` compiles no other pattern
        return stamp_of(float(match[0])), match.end()
    for pattern in (_ISO, _SYSLOG, _CTIME, _RFC_2822, _DOTTED):
        if (match := pattern.match(line, position)) and (stamp := _stamp(match.groupdict())):
            return stamp, match.end()
    return None


def parse_zone(text: str) -> tzinfo | None:
    """Return the time zone for a name such as "Europe/Berlin" or "UTC", or an offset such as "+05:30"; else None."""
    name = text.strip()
    offset = re.fullmatch(rf"(?:UTC|GMT)?({_OFFSET})", re.sub(r"([+-])([0-9](?::|$))", r"\g<1>0\2", name))
    seconds = _offset(offset[1]) if offset else _ZONES.get(name.upper())
    if seconds is not None:
        return timezone(timedelta(seconds=seconds))
    try:
        return ZoneInfo(name)
    except ZoneInfoNotFoundError, ValueError, OSError:
        return None


def stamp_of(timestamp: float) -> Stamp:
    """Return the `Stamp` of a Unix timestamp."""
    parts = time.gmtime(timestamp)
    return Stamp(parts.tm_year, parts.tm_mon, parts.tm_mday, timestamp % DAY, 0, 1e-6)


def format_stamp(stamp: Stamp) -> str:
    """Return a timestamp that has a year in ISO format, with its own precision. It is in UTC if it has a zone."""
    at = stamp.wall(0) - (stamp.offset or 0)
    digits = min(round(-math.log10(stamp.resolution)), 6)
    written = datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%dT%H:%M:%S.%f")
    written = written[: len(written) - 6 + digits].removesuffix(".")
    return written if stamp.offset is None else f"{written}Z"


def year_of(timestamp: float) -> int:
    """Return the year of a Unix timestamp in UTC."""
    return time.gmtime(timestamp).tm_year


def _stamp(fields: dict[str, str | None]) -> Stamp | None:
    month_text = fields["month"] or ""
    month = int(month_text) if month_text.isdecimal() else _MONTHS.get(month_text.lower(), 0)
    day = int(fields["day"] or 0)
    year = int(fields["year"]) if fields["year"] else None
    if not (1 <= month <= 12 and 1 <= day <= 31) or (year is not None and year not in _YEARS):
        return None
    hour = int(fields["hour"] or 0)
    if half := fields.get("half"):
        hour = hour % 12 + (12 if half == "PM" else 0)
    fraction = fields["fraction"] or ""
    second = hour * 3600 + int(fields["minute"] or 0) * 60 + float(f"{fields['second']}.{fraction}")
    return Stamp(year, month, day, second, _offset(fields.get("zone")), 10.0 ** -len(fraction))


@lru_cache(maxsize=64)
def _offset(zone: str | None) -> int | None:
    name = (zone or "").strip()
    if not name.startswith(("+", "-")):
        return _ZONES.get(name)
    digits = name[1:].replace(":", "").ljust(4, "0")
    seconds = int(digits[:2]) * 3600 + int(digits[2:]) * 60
    return -seconds if name[0] == "-" else seconds


@lru_cache(maxsize=256)
def _month_start(year: int, month: int) -> int:
    return (date(year, month, 1).toordinal() - _EPOCH) * DAY
