"""Parse the times that a user gives to --at and --since: typed by hand, or copied from a log."""

import re
from datetime import date, datetime, timedelta, tzinfo
from datetime import time as time_of_day
from typing import NamedTuple

from corotui.cluster.phrasing import TIME_FORMS
from corotui.errors import UsageError
from corotui.logs.timestamps import DAY, parse_stamp, parse_zone
from corotui.patterns import regex

_MAX_TEXT = 100
_UNIT_NAMES = {
    1: "s sec secs second seconds",
    60: "m min mins minute minutes",
    3600: "h hr hrs hour hours",
    DAY: "d day days",
    7 * DAY: "w week weeks",
}
_UNITS = {name: seconds for seconds, names in _UNIT_NAMES.items() for name in names.split()}
_AMOUNT = regex(r"([0-9]{1,9}(?:\.[0-9]{1,3})?) ?([a-z]+) ?")
_AGO = regex(rf"-?((?:{_AMOUNT.pattern})+)")
_DAYS_AGO = {"today": 0, "yesterday": 1}
_CLOCK = regex(
    r"(?i)(?:(?P<day>today|yesterday) )?(?P<hour>[0-9]{1,2}):(?P<minute>[0-9]{2})"
    r"(?::(?P<second>[0-9]{2})(?:[.,](?P<fraction>[0-9]{1,9}))?)?(?: ?(?P<half>[ap]m))?"
)
_UNIX = regex(r"@?([0-9]{10}(?:\.[0-9]{1,9})?)")
_ZONE_SUFFIX = regex(r"(.*:[0-9.,]+(?: ?[APap][Mm])?) ?(Z|[A-Z]{3,4}|[+-][0-9:]{2,5}|[A-Z][a-z]+/[\w/+-]+)")
_LEAP_CYCLE = 8


class PastPeriod(NamedTuple):
    """The period that a written time stands for. "03:12" is a whole minute, and a date is a whole day."""

    start: float
    seconds: float


def parse_past(text: str, now: float) -> float:
    """Return the Unix timestamp of a time before `now`. See `parse_period`."""
    return parse_period(text, now).start


def parse_period(text: str, now: float, latest: float | None = None) -> PastPeriod:
    """Parse a time. One without a zone is local time.

    A time without a date or a year is its last occurrence before `latest`, which defaults to `now`. Raises UsageError
    for an unknown format, and for a time that is later than both `now` and `latest`.
    """
    latest = now if latest is None else latest
    try:
        period = _parse(" ".join(text.split()), now, latest)
    except ValueError, OverflowError:
        raise UsageError(f"{text!r} is not a valid time.", changed="", next_step=f"Use {TIME_FORMS}.") from None
    if period.start > max(now, latest):
        raise UsageError(f"{text!r} is in the future.", changed="")
    return period


def _parse(text: str, now: float, latest: float) -> PastPeriod:
    if len(text) > _MAX_TEXT:
        raise ValueError(text)
    if text.lower() == "now":
        return PastPeriod(now, 1)
    if text.lower() in _DAYS_AGO:
        midnight = datetime.combine(_named_day(text, now, None), time_of_day())
        return PastPeriod(midnight.timestamp(), DAY)
    if (seconds := _seconds_ago(text)) is not None:
        return PastPeriod(now - seconds, 1)
    if unix := _UNIX.fullmatch(text):
        return PastPeriod(float(unix[1]), 1)
    zone = None
    if (suffix := _ZONE_SUFFIX.fullmatch(text)) and (zone := parse_zone(suffix[2])):
        text = suffix[1]
    if clock := _CLOCK.fullmatch(text):
        return _time_of_day(clock, now, latest, zone)
    return _with_date(text, latest, zone)


def _seconds_ago(text: str) -> float | None:
    match = _AGO.fullmatch(text.removesuffix(" ago"))
    amounts = _AMOUNT.findall(match[1]) if match else []
    if not amounts or any(unit not in _UNITS for _, unit in amounts):
        return None
    return sum(float(number) * _UNITS[unit] for number, unit in amounts)


def _named_day(name: str, now: float, zone: tzinfo | None) -> date:
    return datetime.fromtimestamp(now, zone).date() - timedelta(days=_DAYS_AGO[name.lower()])


def _time_of_day(match: re.Match[str], now: float, latest: float, zone: tzinfo | None) -> PastPeriod:
    hour = int(match["hour"])
    if match["half"] and hour <= 12:
        hour = hour % 12 + (12 if match["half"].lower() == "pm" else 0)
    microsecond = int((match["fraction"] or "").ljust(6, "0")[:6])
    clock = time_of_day(hour, int(match["minute"]), int(match["second"] or 0), microsecond, zone)
    day = _named_day(match["day"], now, zone) if match["day"] else datetime.fromtimestamp(latest, zone).date()
    at = datetime.combine(day, clock)
    if not match["day"] and at.timestamp() > latest:
        at -= timedelta(days=1)
    return PastPeriod(at.timestamp(), 1 if match["second"] else 60)


def _with_date(text: str, latest: float, zone: tzinfo | None) -> PastPeriod:
    for missing, seconds in (("", 1), (":00", 60), (" 00:00:00", DAY)):
        found = parse_stamp(text + missing)
        if found is None or found[1] < len(text + missing):
            continue
        stamp = found[0]
        if stamp.exact is not None:
            return PastPeriod(stamp.exact, seconds)
        last_year = datetime.fromtimestamp(latest, zone).year
        years = [stamp.year] if stamp.year else range(last_year, last_year - _LEAP_CYCLE - 1, -1)
        for year in years:
            try:
                at = datetime(year, stamp.month, stamp.day, tzinfo=zone) + timedelta(seconds=stamp.second)
            except ValueError:  # the month has no such day in this year
                continue
            if stamp.year or at.timestamp() <= latest:
                return PastPeriod(at.timestamp(), seconds)
    written = datetime.fromisoformat(text)
    return PastPeriod(written.replace(tzinfo=written.tzinfo or zone).timestamp(), 1)
