"""Find the year and the time zone of timestamps that have none.

Traditional syslog lines have neither, and journalctl prints the zone of the user who runs it. The evidence is, best
first: the same message in a log with complete timestamps, a Unix timestamp inside a message, and the archive's date.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import field
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.cluster.short_names import short_name
from corotui.logs.copies import message_key
from corotui.logs.formats import ParsedLine
from corotui.logs.model import GapKind, LogGap
from corotui.logs.timestamps import DAY, Stamp, parse_stamp, year_of
from corotui.patterns import regex

_ZONE_STEP = 900
_MAX_OFFSET = 14 * 3600
_MAX_DISORDER = 90 * DAY
"""A line that seems to be this much later than the next one belongs to the year before."""
_SAME_HOST_DELAY = 10
_OTHER_HOST_SKEW = 120
_MEMBERSHIP = regex(r"A new membership \(([^)]+)\) was formed")
CLUE_PHRASES = ("Setting last-failure-", "was recorded for")
"""Phrases of the messages that contain a complete time."""
_FAILURE_TIME = regex(r"Setting last-failure-.* -> ([0-9]{10})\b")
_FAILURE_DATE = regex(r" was recorded for .* at (\w{3} +[0-9]+ [0-9:]{8}) ([0-9]{4})\b")


@dataclass(frozen=True, slots=True)
class LogClock:
    """What is known about the time of a log, apart from its lines."""

    reference: float | None = None
    """When the log was collected. No line is later."""
    zone: tzinfo | None = None


@dataclass(slots=True)
class RawLog:
    """The lines that were kept of one file, in their original order."""

    name: str
    lines: list[ParsedLine]
    modified: float
    """The file's modification time. The year is guessed from it if there is no better evidence."""
    clock: LogClock = field(default_factory=LogClock)
    is_truncated: bool = False
    gaps: tuple[LogGap, ...] = ()
    """What the reader could not restore of the text."""


class DatedLog(NamedTuple):
    """A log with the Unix timestamp of each line, and the assumptions that were needed."""

    log: RawLog
    times: list[float]
    gaps: tuple[LogGap, ...] = ()


class _Fix(NamedTuple):
    """The year and the offset from UTC that one line is known to have."""

    line: int
    year: int
    offset: int


def date_logs(logs: Sequence[RawLog], zone: tzinfo | None = None) -> list[DatedLog]:
    """Complete the timestamps of all logs. `zone`, if given, is the zone of every timestamp that has none."""
    exact = [[line.stamp.exact for line in log.lines] for log in logs]
    dated = {
        number: DatedLog(logs[number], [time for time in times if time is not None])
        for number, times in enumerate(exact)
        if None not in times
    }
    pending = [number for number in range(len(logs)) if number not in dated]
    evidence = _Evidence()
    if pending:
        for log, times in zip(logs, exact, strict=True):
            evidence.add(log.lines, times)
    # Logs with their own evidence go first, because the others can then be aligned with them.
    pending.sort(key=lambda number: (not evidence.fixes(logs[number].lines), logs[number].clock.zone is None))
    for number in pending:
        dated[number] = _date_log(logs[number], evidence, zone)
        if number != pending[-1]:
            evidence.add(logs[number].lines, dated[number].times, dated[number].gaps)
    return [dated[number] for number in range(len(logs))]


def completed(stamp: Stamp, received: float) -> Stamp:
    """Add the year and the zone to the timestamp of a line that a log server received at a known time."""
    if stamp.offset is None:
        for fix in _fix(0, stamp, received, _OTHER_HOST_SKEW):
            return stamp._replace(year=fix.year, offset=fix.offset)
    return stamp


class _Evidence:
    """The times of the messages that are dated so far."""

    def __init__(self) -> None:
        self._times: dict[Hashable, float | None] = {}  # None if the message occurs at several times
        self.offsets: dict[str, int] = {}
        """The last known offset from UTC of each host."""
        self.latest: float | None = None
        self.assumed: dict[GapKind, LogGap] = {}
        """The assumptions on which all times so far rest."""

    def add(self, lines: Sequence[ParsedLine], times: Sequence[float | None], gaps: Sequence[LogGap] = ()) -> None:
        if self.latest is None:
            self.assumed = {gap.kind: gap for gap in gaps}
        for line, at in zip(lines, times, strict=True):
            if at is None:
                continue
            self.latest = max(at, self.latest or at)
            if not any(gap.kind is GapKind.ZONE_ASSUMED for gap in gaps):
                self.offsets[short_name(line.host)] = _rounded(wall_near(line.stamp, at)[1] - at)
            key = _key(line)
            known = self._times.setdefault(key, at)
            if known is not None and abs(known - at) > _tolerance(key):
                self._times[key] = None

    def fixes(self, lines: Sequence[ParsedLine]) -> list[_Fix]:
        """Return the lines whose time is known, without those that contradict the majority."""
        fixes = list(self._candidates(lines))
        if not fixes:
            return []
        votes = Counter(fix.offset for fix in fixes)
        usual = votes.most_common(1)[0][0]
        # Daylight saving time can begin or end within a log.
        return [
            fix for fix in fixes if fix.offset == usual or (abs(fix.offset - usual) == 3600 and votes[fix.offset] > 2)
        ]

    def _candidates(self, lines: Sequence[ParsedLine]) -> Iterator[_Fix]:
        keys = [_key(line) for line in lines] if self._times else []
        counts = Counter(keys)
        for number, line in enumerate(lines):
            if line.stamp.exact is not None:
                continue
            if failure := _FAILURE_TIME.search(line.text):
                yield from _fix(number, line.stamp, float(failure[1]), 3)
            elif keys and (at := self._times.get(keys[number])) is not None:
                key = keys[number]
                # A message that repeats every quarter of an hour would fit any zone.
                if counts[key] == 1 or isinstance(key, str):
                    yield from _fix(number, line.stamp, at, _tolerance(key))


def _key(line: ParsedLine) -> Hashable:
    """Identify a message. All members log a new membership at the same moment, so its key is the ring ID alone."""
    if membership := _MEMBERSHIP.search(line.text):
        return membership[1]
    return line.pid, message_key(line.host, line.program, line.text)


def _tolerance(key: Hashable) -> float:
    return _OTHER_HOST_SKEW if isinstance(key, str) else _SAME_HOST_DELAY


def _rounded(offset: float) -> int:
    return round(offset / _ZONE_STEP) * _ZONE_STEP


def wall_near(stamp: Stamp, at: float) -> tuple[int, float]:
    """Return the year that brings a timestamp closest to `at`, and its wall time in that year."""
    year = year_of(at)
    if abs(stamp.wall(year) - at) > 183 * DAY and stamp.year is None:
        year += 1 if stamp.wall(year) < at else -1
    return stamp.year or year, stamp.wall(year)


def _fix(number: int, stamp: Stamp, at: float, tolerance: float) -> Iterator[_Fix]:
    year, wall = wall_near(stamp, at)
    offset = _rounded(wall - at)
    if abs(offset) <= _MAX_OFFSET and abs(wall - at - offset) <= tolerance:
        yield _Fix(number, year, offset)


def _date_log(log: RawLog, evidence: _Evidence, zone: tzinfo | None) -> DatedLog:
    fixes = evidence.fixes(log.lines)
    years, is_year_known = _years(log, fixes, evidence)
    walls = [line.stamp.wall(year) for line, year in zip(log.lines, years, strict=True)]
    gaps = [] if is_year_known else [LogGap(GapKind.YEAR_ASSUMED, str(years[-1]))]
    host_offset = evidence.offsets.get(short_name(log.lines[-1].host))
    if zone is not None:
        offsets = _zone_offsets(walls, zone)
    elif fixes and not (log.clock.zone and GapKind.ZONE_ASSUMED in evidence.assumed):
        offsets = _nearest_offsets(len(walls), fixes)
        gaps += [gap for gap in evidence.assumed.values() if gap.kind is GapKind.ZONE_ASSUMED]
    elif log.clock.zone is not None:
        offsets = _zone_offsets(walls, log.clock.zone)
    elif host_offset is not None:
        offsets = [host_offset] * len(walls)
    else:
        others = list(evidence.offsets.values())
        offsets = [others[-1]] * len(walls) if others else _zone_offsets(walls, None)
        gaps.append(LogGap(GapKind.ZONE_ASSUMED, timezone(timedelta(seconds=offsets[-1])).tzname(None)))
    times = [
        wall - (offset if line.stamp.offset is None else line.stamp.offset)
        for line, wall, offset in zip(log.lines, walls, offsets, strict=True)
    ]
    return DatedLog(log, times, tuple(gaps))


def _years(log: RawLog, fixes: Sequence[_Fix], evidence: _Evidence) -> tuple[list[int], bool]:
    """Return the year of each line, and whether there is evidence for it."""
    if all(line.stamp.year for line in log.lines):
        return [line.stamp.year or 0 for line in log.lines], True
    is_evidence_dated = GapKind.YEAR_ASSUMED not in evidence.assumed
    known = (fixes[-1].line, fixes[-1].year) if fixes and is_evidence_dated else None
    if known is None and log.clock.reference is not None:
        return _years_before(log.lines, log.clock.reference + DAY), True
    limit = log.modified + DAY if evidence.latest is None else evidence.latest + 183 * DAY
    years = _years_before(log.lines, limit)
    known = known or _year_in_text(log.lines)
    if known is None:
        return years, False
    number, year = known
    return _years_before(log.lines, log.lines[-1].stamp.wall(years[-1] + year - years[number]) + DAY), True


def _years_before(lines: Sequence[ParsedLine], limit: float) -> list[int]:
    """Give the last line the latest year in which it is before `limit`, and count back at each New Year."""
    years = []
    limits: dict[str, float] = {}
    for line in reversed(lines):
        host_limit = limits.get(line.host, limit)
        year = year_of(host_limit)
        if line.stamp.wall(year) > host_limit:
            year -= 1
        years.append(line.stamp.year or year)
        # A machine without a clock battery boots on January 1.
        is_unset_clock = (line.stamp.month, line.stamp.day) == (1, 1) and line.stamp.second < 600
        if not is_unset_clock:
            limits[line.host] = line.stamp.wall(year) + _MAX_DISORDER
            if len(years) == 1:
                limit = limits[line.host]
    return years[::-1]


def _year_in_text(lines: Sequence[ParsedLine]) -> tuple[int, int] | None:
    """Return the index and the year of a line that quotes the date of an earlier failure."""
    for number, line in enumerate(lines):
        if (match := _FAILURE_DATE.search(line.text)) and (found := parse_stamp(match[1])):
            year = int(match[2])
            if 1990 < year < 2200:
                return number, year + (line.stamp.wall(year) < found[0].wall(year) - DAY)
    return None


def _nearest_offsets(count: int, fixes: Sequence[_Fix]) -> list[int]:
    numbers = [fix.line for fix in fixes]
    offsets = []
    for number in range(count):
        after = bisect_left(numbers, number)
        neighbors = fixes[max(0, after - 1) : after + 1]
        offsets.append(min((abs(fix.line - number), fix.offset) for fix in neighbors)[1])
    return offsets


def _zone_offsets(walls: Sequence[float], zone: tzinfo | None) -> list[int]:
    """Return the offset from UTC at each wall time. A zone of None is the local one."""
    offsets = []
    previous = 0.0
    for wall in walls:
        offset = _zone_offset(wall, zone, 0)
        # The hour before the end of daylight saving time repeats.
        if wall - offset < previous - 60:
            offset = _zone_offset(wall, zone, 1)
        offsets.append(offset)
        previous = wall - offset
    return offsets


def _zone_offset(wall: float, zone: tzinfo | None, fold: int) -> int:
    local = datetime.fromtimestamp(max(wall, 2 * DAY), UTC).replace(tzinfo=zone, fold=fold)
    return round(max(wall, 2 * DAY) - local.timestamp())
