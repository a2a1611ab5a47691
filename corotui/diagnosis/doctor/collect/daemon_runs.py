"""Reads how the runs of corosync and Pacemaker have ended in the last hour, and what started just before."""

from collections import deque
from collections.abc import Iterator, Mapping, Sequence

from corotui.classes import dataclass
from corotui.cluster.phrasing import excerpt
from corotui.cluster.redaction import redact
from corotui.cluster.text import lines_of
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.logs.own_changes import change_in_progress, is_own_stop
from corotui.logs.recognize import message_event
from corotui.patterns import regex
from corotui.ssh.remote_script import MISSING_SECTION, OutputSection

RUNS_SECTION = r"""
# unit_lines MATCH...: print "TIME UNIT MESSAGE" for each entry. Before version 251, systemd's messages lack the unit.
unit_lines() { journal_fields "TIME UNIT MESSAGE" journal_entries 5 -b "$@"; }
# tested_jobs: mark each job. Repeat a cron job as "removed" if no crontab has its command any longer. cron logs a
# command without the part after "%", and without backslashes.
tested_jobs() {
    local line wanted ignored tables
    # Each distribution lacks some of these paths. Debian's cron ignores a file in cron.d whose name has a period.
    ignored='*~'
    [ ! -e /etc/debian_version ] || ignored='*[.~]*'
    tables=$(accepting 1 limit 3 find -L /etc/crontab /etc/cron.d /var/spool/cron -maxdepth 2 -type f \
        ! -path "/etc/cron.d/$ignored" -exec cat {} + 2>/dev/null)
    [ $? -le 1 ] || { sed 's/^/job /'; return; }
    while IFS= read -r line; do
        printf 'job %s\n' "$line"
        case $line in *" CMD ("*) ;; *) continue ;; esac
        wanted=${line#*" CMD ("}
        wanted=${wanted%")"}
        printf '%s\n' "$tables" | grep -v '^[[:space:]]*#' | grep -qF -e "${wanted%%[%\\]*}" ||
            printf 'removed job %s\n' "$line"
    done
}
# The other queries run only after a daemon has ended twice.
daemon_runs() {
    [ -d /run/systemd/system ] || return 127
    journal_responds || return 125
    runs=$(unit_lines --since=-1h _PID=1 UNIT=corosync.service UNIT=pacemaker.service \
        + _UID=0 SYSLOG_IDENTIFIER=corotui)
    printf '%s\n' "$runs"
    case $runs in *"service Stopping "*"service Start"*"service Stopping "*)
        stops=$(printf '%s\n' "$runs" | awk '$3 == "Stopping" && !seen[$1]++ { print $1 }' | tail -n 8)
        for at in $stops; do
            unit_lines --since="@$((at - 5))" --until="@$((at + 1))" _PID=1 + _UID=0 _COMM=cron _COMM=crond |
                grep -E '^[0-9]+ (- .* CMD |[^ ]*\.service Start)'
        done | tested_jobs
        at=${stops##*[!0-9]}
        unit_lines --since="@$at" _PID=1 | grep -E '^[0-9]+ [^ ]*\.timer St' | tail -n 100 | sed 's/^/switch /'
        accepting 1 limit 3 systemctl show -p Id -p Unit -- '*.timer' | sed 's/^/timer /' ;;
    esac
    case $runs in *"ain process exited"*"ain process exited"*)
        for daemon in corosync pacemaker; do
            at=$(printf '%s\n' "$runs" |
                awk -v unit=$daemon.service '$2 == unit && /ain process exited/ { at = $1 } END { print at }')
            [ $daemon = corosync ] && tag=corosync || tag=pacemakerd
            [ -z "$at" ] || daemon_log $((at - 15)) $((at + 1)) $daemon $tag | sed "s/^/log $daemon /"
        done ;;
    esac
}
section daemon-runs daemon_runs
"""
_RUN = regex(r"(\d{1,12}) (corosync|pacemaker)\.service (.*)")
_OWN_LINE = regex(r"(\d{1,12}) - (corotui .*)")
_JOB = regex(r"job (\d{1,12}) (?:([\w:.@\\-]+\.service) Start.*|- .* CMD \( *(.*)\))")
_TIMER_SWITCH = regex(r"switch (\d{1,12}) ([\w:.@\\-]+)\.timer (.*)")
_LOG = regex(r"log (corosync|pacemaker) (.*)")
_DAEMON_COMMAND = regex(r"(?:systemctl|service|killall|pkill|pcs|crm)(?: [\w.-]+){1,4}")
_PROGRAM = regex(r"(?<![^\s;&|])/[\w./-]+")
_MAX_RUNS = 400
_MAX_LINE = 400  # characters


@dataclass(frozen=True, slots=True)
class DaemonEnd:
    """The end of a daemon's run. Reports store the fields by name, as those of the classes below."""

    daemon: str
    at: float
    started_at: float | None = None
    """None if the start has failed, or was before the last hour."""
    status: str = ""
    """How the process has ended, such as "code=killed, status=9/KILL". Empty for a stop by systemd."""
    by_corotui: bool = False
    """True for a stop that was a step of a change by corotui."""


@dataclass(frozen=True, slots=True)
class StartedJob:
    """A unit or a cron job that started in the seconds before a stop."""

    at: float
    unit: str = ""
    command: str = ""
    """The part of a cron job's command that cannot be a secret."""


@dataclass(frozen=True, slots=True)
class DaemonRuns:
    """What a node's journal shows about the runs of the daemons."""

    ends: tuple[DaemonEnd, ...] = ()
    jobs: tuple[StartedJob, ...] = ()
    timers: Mapping[str, str] = frozendict()
    """The timer of each unit that has one."""
    crash_logs: Mapping[str, tuple[str, ...]] = frozendict()
    """The lines before the last crash of each daemon."""
    stopped_timers: Mapping[str, float] = frozendict()
    """When the timer with a unit's name was stopped, if that was since the last stop of a daemon."""
    removed_jobs: tuple[str, ...] = ()
    """The commands of the cron jobs among `jobs` that no crontab has now."""


def parse_daemon_runs(sections: Mapping[str, OutputSection]) -> DaemonRuns:
    """Parse the output of `RUNS_SECTION`. Never raises."""
    lines = list(lines_of(sections.get("daemon-runs", MISSING_SECTION).text))
    logs: dict[str, list[str]] = {}
    for match in filter(None, map(_LOG.fullmatch, lines)):
        logs.setdefault(match[1], []).append(excerpt(redact(match[2]), _MAX_LINE))
    return DaemonRuns(
        tuple(_ends(lines))[-_MAX_RUNS:],
        tuple(dict.fromkeys(_jobs(lines))),
        _timers(lines),
        {daemon: tuple(log) for daemon, log in logs.items()},
        _stopped_timers(lines),
        _removed_jobs(lines),
    )


def _ends(lines: Sequence[str]) -> Iterator[DaemonEnd]:
    started: dict[str, float] = {}
    ended = set()
    previous = None
    following = deque(filter(None, (_own_line(line, LogKind.COROTUI_CHANGE) for line in lines)))
    steps = list(filter(None, (_own_line(line, LogKind.COROTUI_STEP) for line in lines)))
    for line in lines:
        if _own_line(line, LogKind.COROTUI_CHANGE):
            previous = following.popleft()
        match = _RUN.fullmatch(line)
        if match is None:
            continue
        at = float(match[1])
        daemon = match[2]
        event = message_event("systemd", match[3])
        if event is None:
            continue
        if event.kind in (LogKind.UNIT_STARTING, LogKind.UNIT_STARTED):
            ended.discard(daemon)
        if event.kind is LogKind.UNIT_STARTED:
            started[daemon] = at
        elif event.kind in (LogKind.UNIT_STOPPING, LogKind.UNIT_DIED) and daemon not in ended:
            ended.add(daemon)  # a daemon that fails during its stop has still been stopped
            change = change_in_progress(at, previous, following)
            by_corotui = event.kind is LogKind.UNIT_STOPPING and change is not None and is_own_stop(at, change, steps)
            yield DaemonEnd(daemon, at, started.pop(daemon, None), event.detail, by_corotui)


def _own_line(line: str, kind: LogKind) -> LogEvent | None:
    """Return the event if corotui has logged this line, and it is of that kind."""
    match = _OWN_LINE.fullmatch(line)
    event = message_event("corotui", match[2], at=float(match[1])) if match else None
    if event is None or event.kind is not kind:
        return None
    return event


def _jobs(lines: Sequence[str]) -> Iterator[StartedJob]:
    for match in filter(None, map(_JOB.fullmatch, lines)):
        if match[2]:
            yield StartedJob(float(match[1]), unit=match[2])
        elif known := _DAEMON_COMMAND.search(match[3]) or _PROGRAM.search(match[3]):
            yield StartedJob(float(match[1]), command=redact(known[0]))


def _removed_jobs(lines: Sequence[str]) -> tuple[str, ...]:
    """Two jobs can have the same `command`, which lacks their arguments. It stays while one of them does."""
    removed = {line.removeprefix("removed ") for line in lines if line.startswith("removed job ")}
    remaining = {job.command for job in _jobs([line for line in lines if line not in removed])}
    return tuple(sorted({job.command for job in _jobs(sorted(removed))} - remaining))


def _timers(lines: Sequence[str]) -> dict[str, str]:
    """systemctl prints the two properties of each timer in an order of its own."""
    timers = [line.removeprefix("timer Id=") for line in lines if line.startswith("timer Id=")]
    units = [line.removeprefix("timer Unit=") for line in lines if line.startswith("timer Unit=")]
    return dict(zip(units, timers, strict=True)) if len(units) == len(timers) else {}


def _stopped_timers(lines: Sequence[str]) -> dict[str, float]:
    """systemd unloads a timer that is stopped and disabled, so only the journal shows it."""
    stopped: dict[str, float] = {}
    for match in filter(None, map(_TIMER_SWITCH.fullmatch, lines)):
        unit = f"{match[2]}.service"
        if match[3].startswith("Stopped "):
            stopped[unit] = float(match[1])
        elif match[3].startswith("Started "):
            stopped.pop(unit, None)
    return stopped
