"""Reads what a machine was doing during a stall: its jobs, a gap in its journal, and sysstat's figures."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import Final

from corotui.cluster.events import Purpose
from corotui.cluster.gaps import Topic
from corotui.cluster.limits import bounded_lines
from corotui.cluster.phrasing import excerpt
from corotui.cluster.redaction import REDACTED
from corotui.cluster.text import parse_int
from corotui.errors import CorotuiError
from corotui.logs.journal import parse_journal
from corotui.logs.model import LogLine
from corotui.logs.sudo_commands import without_secrets
from corotui.monitor.stability.observation import Observation, ObservationKind
from corotui.monitor.stability.readings import highest_load
from corotui.past.periods import Period
from corotui.past.ring.model import RingReading
from corotui.patterns import regex
from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, OutputSection, read_script, text_seen

LOAD_DELAY: Final = 25.0
"""Seconds after a stall within which a reading has its pressure. A stalled node sends it only afterwards."""
_SCRIPT = FramedScript(
    read_script("corotui.monitor.stability", "activity.sh"), name="activity", topic=Topic.LOGS, seconds=40.0
)
_STARTING = "7d4958e842da4a758f6c1cdc7b36dcc5"
_STARTED = "39f53479d3a045ac8e11786248231fbf"
_BOOTED = "b07a249cd024414a82dd00cd181378ff"
_NO_JOB = regex(r"corosync|pacemaker|sbd|dlm|dbus|polkit|user@|user-runtime-dir@|ssh|getty@|systemd-")
_CRON_COMMAND = regex(r"\(\S+\) (CMD|CMDEND) \((.*?)\)?")
_NOT_QUOTED = regex(r"corosync|\(?systemd.*|sudo|su|runuser|sshd.*|CROND?")
"""Their lines are shown elsewhere, are about logins, or have command lines."""
_RECENT_START = 600.0  # seconds for which a service that was simply started may be a job and not a daemon
_CRON_START = 120.0  # seconds for which a cron job without a logged end is worth a mention
_SHORTEST_GAP = 2.0
_BEFORE_GAP = 30.0  # seconds before a stall in which a line is worth quoting
_MAX_JOBS = 3
_MAX_QUOTES = 2
_MAX_QUOTE = 120
_SYSSTAT_FIGURES = {
    "%scpu": "cpu-pressure",
    "%smem": "memory-pressure",
    "%sio": "io-pressure",
    "%iowait": "io-wait",
    "%steal": "steal",
    "runq-sz": "run-queue",
    "%util": "disk-busy",
}


async def read_activity(
    shells: Shells,
    node: str,
    stall: Period,
    readings: Sequence[RingReading],
    *,
    ahead: float = 0.0,
    has_gap: bool = True,
) -> list[Observation]:
    """Return what a node was doing. `ahead` is how far its clock is ahead. Without `has_gap`, gaps are ignored."""
    own = Period(stall.since + ahead, stall.until + ahead)
    sections: Mapping[str, OutputSection] = {}
    with suppress(CorotuiError):
        sections = await _SCRIPT.run(shells.shell(node), f"{own.since:.0f}", f"{own.until:.0f}", purpose=Purpose.POLL)
    found = [replace(item, at=item.at - ahead) for item in parse_activity(node, sections, own)]
    found = [item for item in found if has_gap or item.kind is not ObservationKind.JOURNAL_GAP]
    return [*found, *measured_load(node, stall, readings)]


def parse_activity(node: str, sections: Mapping[str, OutputSection], stall: Period) -> list[Observation]:
    """Return the observations in the script's output, the jobs that began last first. Pure, and never raises."""
    cron = parse_journal(node, text_seen(sections, "cron"))
    jobs = [*_units(node, text_seen(sections, "units"), stall), *_cron_jobs(cron, stall)]
    jobs.sort(key=lambda job: (job.at > stall.since + 1, -job.at))
    found = [
        *jobs[:_MAX_JOBS],
        *_gap(parse_journal(node, text_seen(sections, "middle")), stall),
        *_sysstat(node, text_seen(sections, "sysstat"), stall),
    ]
    if not sections.get("units", MISSING_SECTION).is_complete:
        found.append(Observation(ObservationKind.UNREAD, node, stall.since))
    return found


def measured_load(node: str, stall: Period, readings: Sequence[RingReading]) -> Iterator[Observation]:
    """Yield the highest figures that monitoring has kept for a node, if there are any. Pure."""
    near = [reading for reading in readings if stall.since <= reading.at <= stall.until + LOAD_DELAY]
    load = highest_load(reading.loads[node] for reading in near if node in reading.loads)
    values = {"cpu-pressure": load.cpu, "memory-pressure": load.memory, "io-pressure": load.io, "steal": load.steal}
    if figures := {name: value for name, value in values.items() if value is not None}:
        yield Observation(ObservationKind.LOAD, node, stall.since, figures=figures)


def _units(node: str, text: str, stall: Period) -> Iterator[Observation]:
    """A unit is a job while it is starting. Daemons log "Starting" too, and then "Started"; simple units only that."""
    records = [words for words in map(str.split, bounded_lines(text)) if len(words) >= 4 and parse_int(words[0])]
    running: dict[str, tuple[float, bool]] = {}  # when each unit began, and whether it is still starting
    for stamp, boot, message, unit, *words in reversed(records):
        at = int(stamp) / 1e6
        if boot != records[0][1]:
            continue
        if message == _BOOTED:
            running = {name: state for name, state in running.items() if state[1]}
        elif message == _STARTING:
            running[unit] = (at, True)
        elif message == _STARTED and unit not in running and words[:1] == ["Started"]:
            running[unit] = (at, False)
        elif at < stall.since:
            running.pop(unit, None)
    for unit, (at, is_starting) in running.items():
        if unit.endswith(".service") and not _NO_JOB.match(unit) and (is_starting or stall.since - at < _RECENT_START):
            yield Observation(ObservationKind.JOB, node, at, excerpt(unit, _MAX_QUOTE), max(0.0, stall.until - at))


def _cron_jobs(lines: Sequence[LogLine], stall: Period) -> Iterator[Observation]:
    """Debian's cron ends the session of the job's parent process. cronie repeats the command in CMDEND."""
    sessions: list[int | None] = []
    jobs: list[tuple[LogLine, str, int | None]] = []
    logs_ends = False
    for line in lines:
        command = _CRON_COMMAND.fullmatch(line.text)
        is_over = line.at < stall.since
        if "session opened" in line.text:
            sessions.append(line.pid)
        elif "session closed" in line.text:
            sessions = [pid for pid in sessions if pid != line.pid]
            jobs = [job for job in jobs if job[2] != line.pid or not is_over]
        elif command and command[1] == "CMDEND":
            logs_ends = True
            jobs = [job for job in jobs if job[1] != command[2] or not is_over]
        elif command:
            parent = max((pid for pid in sessions if pid and pid <= (line.pid or 0)), default=None)
            sessions = [pid for pid in sessions if pid != parent]
            jobs.append((line, command[2], parent))
    for line, text, parent in jobs:
        subject = excerpt(without_secrets(text.replace(REDACTED, "…")), _MAX_QUOTE)
        seconds = max(0.0, stall.until - line.at)
        if parent is not None or logs_ends:
            yield Observation(ObservationKind.CRON_JOB, line.node, line.at, subject, seconds)
        elif stall.since - line.at < _CRON_START:
            yield Observation(ObservationKind.CRON_START, line.node, line.at, subject, seconds)


def _gap(lines: Sequence[LogLine], stall: Period) -> Iterator[Observation]:
    """The lines are those before the middle of the stall, and one after it."""
    if len(lines) < 2:
        return
    *earlier, after = lines
    last = earlier[-1]
    silent = min(after.at, stall.until) - max(last.at, stall.since)
    if silent < max(_SHORTEST_GAP, (stall.until - stall.since) / 2):
        return
    recent = [
        line for line in earlier if line.at >= stall.since - _BEFORE_GAP and not _NOT_QUOTED.fullmatch(line.program)
    ]
    quotes = tuple(excerpt(f"{line.program}: {line.text}", _MAX_QUOTE) for line in recent[-_MAX_QUOTES:])
    yield Observation(ObservationKind.JOURNAL_GAP, last.node, last.at, seconds=after.at - last.at, lines=quotes)


def _sysstat(node: str, text: str, stall: Period) -> Iterator[Observation]:
    """A line has the host, the interval, the time of its end, the device, the figure and its value (sadf(1))."""
    zone, *rows = bounded_lines(text) or [""]
    figures: dict[str, float] = {}
    disk = ""
    longest = 0
    for row in rows:
        with suppress(ValueError, KeyError):
            _, interval, stamp, device, name, value = row.split("\t")
            at = datetime.strptime(f"{stamp[:19]} {zone}", "%Y-%m-%d %H:%M:%S %z").timestamp()
            figure = _SYSSTAT_FIGURES[name]
            number = float(value.replace(",", "."))
            if at > stall.since and at - int(interval) < stall.until and figures.get(figure, -1.0) < number < 1e9:
                figures[figure] = number
                longest = max(longest, int(interval))
                disk = excerpt(device, 40) if name == "%util" else disk
    if figures:
        yield Observation(ObservationKind.SYSSTAT, node, stall.since, disk, longest, figures=figures)
