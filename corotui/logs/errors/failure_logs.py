"""Select the lines that explain the failure of a resource or a daemon. Pure.

The input is the output of `resource_log` or `daemon_log` in logs/functions/failure_logs.sh: journal lines, and lines
of log files in the form "PATH: LINE".
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import takewhile

from corotui.cluster.redaction import redact
from corotui.logs.errors.last_errors import gravity, names_system_error, ranked, without_decoration
from corotui.logs.errors.quotes import JUST_BEFORE, KERNEL_LOG, Gravity, Quote, Voice
from corotui.logs.formats import ParsedLine, parse_line
from corotui.logs.kinds import LogKind
from corotui.logs.messages.explain import explain_line
from corotui.logs.messages.patterns import AGENT_OUTPUT, PACEMAKER_PROGRAMS
from corotui.logs.messages.scope import explain_logged, is_stack_program
from corotui.logs.model import JOURNAL
from corotui.logs.recognize import diagnostic_event, message_event
from corotui.patterns import regex

DAEMON_TAGS = {
    "corosync": ("corosync",),
    "corosync-qdevice": ("corosync-qdevice",),
    "pacemaker": ("pacemakerd", "pacemaker", *PACEMAKER_PROGRAMS),
    "pve-cluster": ("pmxcfs",),
    "sbd": ("sbd",),
    "dlm": ("dlm_controld",),
}
"""The beginnings of the syslog tags of each unit's programs. The first is the main program."""
NOISY_PROGRAMS = ("sshd", "sudo", "cron", "pam_", "systemd-journald", "systemd-tmpfiles")
"""The beginnings of the syslog tags of programs whose errors never explain a failure of the cluster."""
_AGENT_OUTPUT = regex(AGENT_OUTPUT)
_AGENT_LEVEL = regex(r"(?:[\d/_:,. -]{19,})?(?:ERROR|CRIT|CRITICAL|WARNING|ocf-exit-reason):")
_CHANGE_OF_STATE = regex(r": +terminating (?!walreceiver due to timeout)|is (?:shutting down|starting up)")
"""A server reports as an error each worker and client that its own stop or start turns away."""
_REPLICATING = regex(
    r"(?:LOG: +started streaming WAL from primary at \S+ on timeline \d+"
    r"|sync: (?:Finished with success|Master accepted a Partial Resynchronization\.)"
    r"|WSREP: Synchronized with group, ready for connections)$"
)
"""PostgreSQL, Redis or Galera has begun to replicate."""
_SHUTDOWN_REQUEST = regex(r"Caught 'Terminated' signal|Shutting down in response to IPC request")
_UNIT_ENDINGS = {
    LogKind.UNIT_OBSTACLE: Gravity.ERROR,
    LogKind.UNIT_KILLED: Gravity.WARNING,
    LogKind.UNIT_EXITED: Gravity.AFTERMATH,
    LogKind.UNIT_SUCCEEDED: Gravity.AFTERMATH,
    LogKind.UNIT_ENDED: Gravity.NONE,
}
_SAME_MOMENT = 1.0  # seconds
_ENDING_KINDS = (
    LogKind.UNIT_STOPPING,
    LogKind.UNIT_DIED,
    LogKind.COROSYNC_STOPPING,
    LogKind.COROSYNC_FAILED,
    LogKind.PACEMAKER_STOPPING,
)
CONSEQUENCES = (
    LogKind.PACEMAKER_AFTERMATH,
    LogKind.COROSYNC_DISCONNECTED,
    LogKind.RESOURCES_LEFT_RUNNING,
)
_MIN_FRAGMENT = 30  # characters below which the beginning of a message says nothing
_LEAD = 10.0  # seconds by which an error may precede the end of a daemon


def unit_kind(message: str) -> LogKind | None:
    """Return what a message from systemd says about the end of a unit, if anything."""
    event = diagnostic_event("systemd", message)
    return None if event is None else event.kind


def unit_gravity(message: str) -> Gravity:
    """Return the gravity of a message from systemd. The description of a unit may contain any word."""
    kind = unit_kind(message)
    if kind is LogKind.UNIT_SUCCEEDED or message.startswith(("Start", "Stop", "Finished", "Reached", "Listening")):
        return Gravity.NONE
    if names_system_error(message):
        return Gravity.ERROR
    known = explain_line(message, lambda entry: entry.file == "systemd")
    if known and (known.message.role == "consequence" or known.message.key in ("dependency-failed", "start-timeout")):
        return Gravity.AFTERMATH
    stated = Gravity.NONE if kind is None or "with result" in message else _UNIT_ENDINGS[kind]
    return stated or min(gravity(message), Gravity.AFTERMATH)


def is_change_of_state(message: str) -> bool:
    """True for an error that a server logs because it is starting or stopping."""
    return _CHANGE_OF_STATE.search(message) is not None


def is_bystander(program: str) -> bool:
    """True for the syslog tag of an ordinary program, as opposed to the cluster, an agent, the system or a login."""
    if program in ("", "kernel", "systemd") or "(" in program or is_stack_program(program):
        return False
    return not program.lower().startswith(NOISY_PROGRAMS)


def may_explain(line: str) -> bool:
    """False for an ordinary line of a log file. It may hold the application's data, so it is neither shown nor kept."""
    if not line.startswith("/") or _REPLICATING.search(line):
        return True
    return gravity(line.partition(": ")[2]) >= Gravity.WARNING


def since_last_replication(lines: Sequence[str]) -> Sequence[str]:
    """Return the lines after a standby last began to replicate. It has overcome the earlier errors."""
    starts = [number for number, line in enumerate(lines, 1) if _REPLICATING.search(line)]
    return lines[max(starts, default=0) :]


def resource_errors(lines: Sequence[str], *, is_unit: bool, failed_at: float = 0.0) -> list[Quote]:
    """Return the messages that explain a failed action, the best first. `failed_at` is by the node's clock."""
    journal, kernel = _journal_lines(lines)
    own = _unit_quotes(_last_run(journal)) if is_unit else [*_program_quotes(journal), *_agent_quotes(journal)]
    for position, quote in enumerate(own):
        if quote.line is not None and _time(quote.line) < failed_at - JUST_BEFORE:
            own[position] = replace(quote, is_old=True)
    return ranked((*_file_quotes(lines), *own, *_kernel_quotes(kernel)))


def daemon_errors(lines: Sequence[str], unit: str) -> list[Quote]:
    """Return the errors before the last end of a daemon, the best first. `unit` is a key of DAEMON_TAGS.

    The errors of other daemons count only before the daemon began to end, because they react to its end.
    """
    journal, kernel = _journal_lines(lines)
    programs = DAEMON_TAGS[unit]
    run = _last_run(journal)
    position = next((number for number, line in enumerate(run) if _is_ending(line, programs)), len(run))
    if _is_requested_stop(run[position:]) or _has_ended_orderly(run, position):
        return []
    ended = _time(run[min(position, len(run) - 1)]) if run else 0.0
    quotes = []
    for number, line in enumerate(run):
        is_own = line.program.startswith(programs)
        # The servers that agents start log as a part of pacemaker.service, but cannot end a daemon.
        may_be_cause = number < position and is_stack_program(line.program)
        if _is_from_systemd(line):
            quotes += _unit_quotes([line])
        elif (is_own or may_be_cause) and _time(line) >= ended - _LEAD:
            quotes.append(_daemon_quote(line))
    quotes += _kernel_quotes(line for line in kernel if ended - _LEAD <= _time(line) <= ended + 1)
    return [quote for quote in ranked(quotes) if quote.gravity >= Gravity.ERROR]


def _is_requested_stop(ending: Sequence[ParsedLine]) -> bool:
    """True if a daemon ran until systemd was asked to stop it. Its reaction can reach the journal before that job."""
    if not ending or _kind(ending[0]) in (LogKind.UNIT_DIED, LogKind.COROSYNC_FAILED):
        return False
    return any(
        _kind(line) is LogKind.UNIT_STOPPING for line in ending if _time(line) <= _time(ending[0]) + _SAME_MOMENT
    )


def _has_ended_orderly(run: Sequence[ParsedLine], position: int) -> bool:
    """True if Pacemaker was asked directly, or if a stop by systemd began before the first of the lines."""
    if any(_is_from_systemd(line) and _kind(line) is LogKind.UNIT_DIED for line in run):
        return False
    if position == len(run):
        return any(_is_from_systemd(line) and line.text.startswith("Stopped ") for line in run)
    return any(line.program == "pacemakerd" and is_shutdown_request(line.text) for line in run)


def is_shutdown_request(message: str) -> bool:
    """True if pacemakerd reports SIGTERM or `pacemakerd --shutdown`. Its exit after a fatal error is a success too."""
    return _SHUTDOWN_REQUEST.search(message) is not None


def output_quotes(output: str, line: ParsedLine | None = None) -> Iterator[Quote]:
    """Yield the lines that a failed action has printed. Pacemaker joins them with a literal \\n."""
    for text in output.split("\\n"):
        if not text.startswith(("INFO", "DEBUG")):
            rating = max(gravity(text), Gravity.AFTERMATH)
            if text.rstrip().endswith("..."):  # Pacemaker has cut it off
                is_fragment = len(without_decoration(text)) < _MIN_FRAGMENT
                rating = min(rating, Gravity.AFTERMATH if is_fragment else Gravity.WARNING)
            yield Quote(without_decoration(text), JOURNAL, rating, line, Voice.AGENT_OUTPUT)


def _journal_lines(lines: Sequence[str]) -> tuple[list[ParsedLine], list[ParsedLine]]:
    """Return the lines of programs, and those of the kernel."""
    parsed = list(filter(None, (parse_line(redact(line)) for line in lines if not line.startswith("/"))))
    kernel = [line for line in parsed if line.program in ("kernel", "audit")]
    return [line for line in parsed if line.program not in ("kernel", "audit")], kernel


def _time(line: ParsedLine) -> float:
    return line.stamp.exact or 0.0


def _kind(line: ParsedLine) -> LogKind | None:
    event = message_event(line.program, line.text)
    return None if event is None else event.kind


def _is_from_systemd(line: ParsedLine) -> bool:
    """Between fork and exec, systemd logs with the name of the executable in parentheses."""
    return line.pid == 1 or line.program.startswith("(")


def _is_ending(line: ParsedLine, programs: tuple[str, ...]) -> bool:
    return (_is_from_systemd(line) or line.program.startswith(programs)) and _kind(line) in _ENDING_KINDS


def _last_run(lines: Sequence[ParsedLine]) -> list[ParsedLine]:
    """Return the lines of the last run of a unit that has ended, or else of its current run."""
    runs: list[list[ParsedLine]] = [[]]
    for line in lines:
        if line.pid == 1 and _kind(line) is LogKind.UNIT_STARTING:
            # The new process can log before systemd does.
            early = list(takewhile(lambda last: last.program.startswith("("), reversed(runs[-1])))
            del runs[-1][len(runs[-1]) - len(early) :]
            runs.append([*_undecided(runs[-1], _time(line)), *reversed(early)])
        else:
            runs[-1].append(line)
    ended = [run for run in runs if any(_unit_ending(line) for line in run)]
    return (ended or runs)[-1]


def _undecided(run: Sequence[ParsedLine], next_start: float) -> list[ParsedLine]:
    """Return the last lines of a run that may also belong to the next run, because they directly precede its start."""
    last = list(takewhile(lambda line: not _is_from_systemd(line) and next_start - _time(line) <= 1, reversed(run)))
    old_pids = {line.pid for line in run[: len(run) - len(last)]}
    return [line for line in reversed(last) if line.pid not in old_pids]


def _unit_ending(line: ParsedLine) -> LogKind | None:
    """Return what a line of systemd says about the end of a unit. The description of a unit may contain any word."""
    if not _is_from_systemd(line) or _kind(line) in (LogKind.UNIT_STARTED, LogKind.UNIT_STOPPING):
        return None
    return unit_kind(line.text)


def _unit_quotes(run: Sequence[ParsedLine]) -> list[Quote]:
    own = [line for line in run if not _is_from_systemd(line)]
    quotes = [Quote(without_decoration(line.text), JOURNAL, gravity(line.text), line) for line in own[-20:]]
    quotes += [Quote(line.text, JOURNAL, Gravity.AFTERMATH, line) for line in own[-1:] if not gravity(line.text)]
    endings = [(line, kind) for line in run if (kind := _unit_ending(line))]
    endings.sort(key=lambda ending: ending[1] is LogKind.UNIT_SUCCEEDED)
    return quotes + [Quote(line.text, JOURNAL, _UNIT_ENDINGS[kind], line, Voice.SYSTEMD) for line, kind in endings]


def _program_quotes(lines: Sequence[ParsedLine]) -> Iterator[Quote]:
    """Yield the errors of the programs that an agent has started. An agent's own tag has the form AGENT(RESOURCE)."""
    for line in lines:
        is_own = not line.program.startswith(DAEMON_TAGS["pacemaker"]) and "(" not in line.program
        is_own = is_own and not _is_from_systemd(line)
        if is_own and gravity(line.text) >= Gravity.ERROR and not is_change_of_state(line.text):
            yield Quote(without_decoration(line.text), JOURNAL, gravity(line.text), line)


def _agent_quotes(lines: Sequence[ParsedLine]) -> Iterator[Quote]:
    for line in lines:
        if output := _AGENT_OUTPUT.search(line.text):
            yield from output_quotes(output["detail"], line)
        elif _AGENT_LEVEL.match(line.text):
            yield Quote(without_decoration(line.text), JOURNAL, gravity(line.text), line, Voice.AGENT)


def _daemon_quote(line: ParsedLine) -> Quote:
    rating = gravity(line.text)
    known = explain_logged(line.program, line.text.strip())
    if known is not None and not known.message.is_significant:
        rating = Gravity.NONE
    elif line.program.startswith(("pacemaker", *PACEMAKER_PROGRAMS)) and "emerg:" not in line.text:
        event = diagnostic_event("pacemakerd", line.text)
        if (event is not None and event.kind in CONSEQUENCES) or _kind(line) is LogKind.FENCED_WHILE_RUNNING:
            rating = min(rating, Gravity.AFTERMATH)
    elif _kind(line) not in (None, LogKind.COROSYNC_FAILED, LogKind.COROSYNC_KILLED):
        rating = min(rating, Gravity.AFTERMATH)  # an event of the membership, such as "A processor failed"
    return Quote(without_decoration(line.text).partition(" | ")[0], JOURNAL, rating, line)


def _file_quotes(lines: Sequence[str]) -> Iterator[Quote]:
    for line in lines:
        path, _, text = line.partition(": ")
        if line.startswith("/") and may_explain(line):
            yield Quote(without_decoration(redact(text)), path, gravity(text))


def _kernel_quotes(lines: Iterable[ParsedLine]) -> Iterator[Quote]:
    """The kernel logs about the whole machine, so only its gravest lines count, and one level lower."""
    for line in lines:
        if gravity(line.text) is Gravity.FATAL:
            yield Quote(line.text.strip(), KERNEL_LOG, Gravity.ERROR, line, Voice.KERNEL)
