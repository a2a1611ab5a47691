"""Finds the new lines of an incident in saved logs, in a second pass over the files.

The moment is known only after the first pass. Only the blocks around it are parsed, so the size of a log adds little.
"""

from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from math import inf
from pathlib import Path

from corotui.classes import dataclass
from corotui.cluster.extent import belongs_to, moment
from corotui.cluster.short_names import comparable_name
from corotui.diagnosis.incidents.model import Incident
from corotui.diagnosis.log_context.focus import LogFocus
from corotui.diagnosis.log_context.incidents import incident_focus, is_unexplained
from corotui.diagnosis.log_context.kinds import OWN_LINES
from corotui.diagnosis.log_context.novelty import USUAL_PERIOD, LogSample, NewLine
from corotui.diagnosis.log_context.result import LogExcerpt, Omission, OmissionKind, new_lines_of
from corotui.logs.dating import wall_near
from corotui.logs.files.layouts import FileRole, is_wanted, node_of, role_of
from corotui.logs.files.log_files import InputItem, TextFile, visit_files
from corotui.logs.files.reader import LogReader
from corotui.logs.files.unpack import DAMAGE, ArchivePlace
from corotui.logs.formats import find_stamp, parse_line
from corotui.logs.messages.scope import is_stack_program
from corotui.logs.model import LogLine
from corotui.logs.text_input import decode_line
from corotui.logs.timestamps import Stamp
from corotui.patterns import regex

_MIN_BASELINE = 600.0
"""The seconds of other programs' lines before the period, without which every line would be new."""
_MAX_BLOCKS = 3  # of one file, on each side of the moment
_MAX_LINES = 400_000  # of all files
_PROBED_LINES = 50  # at each end of a block
_OWN_LINES = regex(OWN_LINES)
_NUMBER = regex(r"\d+")


@dataclass(frozen=True, slots=True)
class _Clock:
    """How the analysis of the incident has dated the lines of one node."""

    node: str
    utc_offset: int = 0
    ahead: float = 0.0

    def time_of(self, stamp: Stamp, near: float) -> float:
        offset = self.utc_offset if stamp.offset is None else stamp.offset
        return wall_near(stamp, near)[1] - offset - self.ahead


def new_lines_in_files(paths: Sequence[str], incident: Incident, incidents: Sequence[Incident]) -> LogExcerpt | None:
    """Return the new lines of one of the incidents, or None if its cause is known or the logs are too short.

    A pipe can be read only once, so it is skipped. Raises FileError.
    """
    if not is_unexplained(incident) or not incident.timeline:
        return None
    sampler = _Sampler(incident_focus(incident, incidents, {}), _clocks(incident))
    visit_files([path for path in paths if Path(path).is_file() or Path(path).is_dir()], is_wanted, sampler.add)
    return sampler.result()


def _clocks(incident: Incident) -> dict[str, _Clock]:
    """Return the clocks by the comparable name of their node. The first is assumed for any other machine."""
    clocks: dict[str, _Clock] = {}
    for event in (*incident.trigger.evidence, *(entry.event for entry in incident.timeline)):
        clocks.setdefault(comparable_name(event.node), _Clock(event.node, event.line.utc_offset, event.clock_offset))
    return clocks


def _one_of_each_kind(data: bytes) -> bytes:
    """Return the first line, and the last of the lines that differ only in digits. That is faster than parsing them."""
    lines = data.split(b"\n")
    by_kind = dict(zip(data.translate(None, b"0123456789").split(b"\n"), lines, strict=True))
    return b"\n".join((lines[0], *by_kind.values()))


class _Sampler:
    """Collects one line of each kind and node, as query.sh does on a node."""

    def __init__(self, focus: LogFocus, clocks: Mapping[str, _Clock]) -> None:
        self._focus = focus
        self._period = focus.period(inf)
        self._at = focus.at or 0.0
        self._clocks = clocks
        self._usual_clock = next(iter(clocks.values()))
        self._during: dict[tuple[str, str, str], NewLine] = {}
        self._before: dict[tuple[str, str, str], LogLine] = {}
        self._seen: set[tuple[int, str, str, str]] = set()  # syslog and the journal have the same lines
        self._omissions: list[Omission] = []
        self._began = inf
        self._ended = -inf

    def add(self, item: InputItem) -> None:
        if not isinstance(item, TextFile) or role_of(item.place.path) in (FileRole.SECRET, FileRole.CONF):
            return
        with suppress(*DAMAGE):  # the first pass has reported it
            blocks = (block.data for block in LogReader(item.chunks).blocks())
            for data in self._near_moment(item.place, blocks):
                if len(self._seen) > _MAX_LINES:
                    self._omissions.append(Omission(OmissionKind.TOO_MANY_LINES, item.place.name))
                    return
                self._add_block(item.place, data)

    def result(self) -> LogExcerpt | None:
        if self._began > self._period.since - _MIN_BASELINE:
            return None
        period = replace(self._period, until=max(self._at, min(self._period.until, self._ended)))
        sample = LogSample(period, list(self._during.values()), list(self._before.values()))
        guessed = {item.line.node for item in sample.during if item.line.program.startswith("/")}
        unplaced = guessed - {clock.node for clock in self._clocks.values()}
        return new_lines_of(self._focus, replace(sample, unplaced=frozenset(unplaced)), self._omissions)

    def _near_moment(self, place: ArchivePlace, blocks: Iterable[bytes]) -> Iterator[bytes]:
        """Yield the blocks of the period that are nearest to the moment, and the kinds of line in the hour before.

        The logs of several nodes may be joined in one file, so the period can come more than once.
        """
        since = self._period.since
        cut = Omission(OmissionKind.TOO_MANY_LINES, node_of(place.path) or place.name)
        leading: deque[bytes] = deque(maxlen=_MAX_BLOCKS)
        following = 0
        for data in blocks:
            times = list(self._times_at_ends(data))
            if not times or min(times) > self._period.until or max(times) < since - USUAL_PERIOD:
                continue
            if max(times) < since:
                yield _one_of_each_kind(data)
            elif since <= min(times) and max(times) < self._at:
                if len(leading) == _MAX_BLOCKS:
                    self._omissions.append(cut)
                leading.append(data)
            elif min(times) > self._at and following >= _MAX_BLOCKS:
                self._omissions.append(cut)
            else:
                following = following + 1 if min(times) > self._at else 0
                yield from (*leading, data)
                leading.clear()
        yield from leading

    def _times_at_ends(self, data: bytes) -> Iterator[float]:
        head = data.split(b"\n", _PROBED_LINES)[:_PROBED_LINES]
        tail = data.rsplit(b"\n", _PROBED_LINES)[-_PROBED_LINES:]
        for lines in (head, reversed(tail)):
            for found in islice(filter(None, (find_stamp(decode_line(line)) for line in lines)), 1):
                yield self._usual_clock.time_of(found.stamp, self._at)

    def _add_block(self, place: ArchivePlace, data: bytes) -> None:
        unusual = self._focus.unusual_periods
        for line in filter(None, (self._parse(place, decode_line(raw)) for raw in data.splitlines())):
            identity = (int(line.at), line.node, line.program, line.text)
            self._ended = max(self._ended, line.at)
            if line.at > self._period.until or identity in self._seen:
                continue
            self._seen.add(identity)
            key = (line.node, line.program, _NUMBER.sub("", line.text))
            if line.at >= self._period.since:
                known = self._during.get(key, NewLine(line, 0))
                self._during[key] = NewLine(min(known.line, line, key=lambda item: item.at), known.count + 1)
            elif not any(belongs_to(moment(line.at), period) for period in unusual):
                self._before[key] = max(self._before.get(key, line), line, key=lambda item: item.at)
                if not is_stack_program(line.program):
                    self._began = min(self._began, line.at)

    def _parse(self, place: ArchivePlace, text: str) -> LogLine | None:
        """A line without the header of syslog is from the log file of a service."""
        parsed = parse_line(text)
        if parsed is not None and parsed.host:
            stamp, host, program, message = parsed.stamp, parsed.host, parsed.program, parsed.text
            if _OWN_LINES.search(f"{program} {message}") or (program == "systemd" and parsed.pid not in (None, 1)):
                return None
        elif found := find_stamp(text):
            stamp, host, program, message = found.stamp, node_of(place.path), f"/{place.path.name}", text
        else:
            return None
        clock = self._clocks.get(comparable_name(host)) or _Clock(host or "?", self._usual_clock.utc_offset)
        return LogLine(clock.time_of(stamp, self._at), clock.node, program, message)
