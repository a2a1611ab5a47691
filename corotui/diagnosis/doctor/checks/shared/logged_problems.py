"""Groups a node's recent warnings and errors by message, and determines which of them still occur. No I/O."""

from collections.abc import Iterator, Sequence

from corotui.classes import dataclass
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.logs.errors.conditions import without_ended
from corotui.logs.errors.error_rating import rate
from corotui.logs.errors.quotes import Gravity
from corotui.logs.formats import parse_line
from corotui.logs.journal import logged_at
from corotui.logs.messages.dictionary import ExplainedMessage, Message
from corotui.logs.messages.scope import explain_logged
from corotui.memory import line_cache
from corotui.patterns import regex

COROSYNC = "corosync"
QDEVICE = "corosync-qdevice"
SCHEDULER = "pacemaker-schedulerd"
_MIN_REPEATS = 3
_MIN_SPAN = 2.0  # seconds; a burst of lines is one occurrence
_MIN_SILENCE = 4.0  # seconds without a repetition after which a message has stopped
_MAX_SILENCE = 90.0
_SETTLING = 10.0  # seconds after a start or a membership change in which daemons complain about each other
_LEVEL = regex(r"^\s*(?:\[[a-z]+\] )?(emerg|alert|crit|error|warning|notice|info): +(?:\w+_\w+: +)?")
_NUMBER = regex(r"\b[0-9a-f]*[0-9][0-9a-f]*\b")


@dataclass(frozen=True, slots=True)
class _Line:
    at: float
    program: str
    text: str
    gravity: Gravity
    """The rating of a message that the dictionary lacks."""
    explained: ExplainedMessage | None
    raw: str

    @property
    def key(self) -> str:
        return self.explained.message.key if self.explained else ""


@dataclass(frozen=True, slots=True)
class LoggedProblem:
    """A warning or error that one daemon has logged once or several times since it started."""

    node: str
    program: str
    text: str
    """The latest message, without its prefix."""
    line: str
    """The latest journal line."""
    message: Message | None
    """The entry of the message dictionary, or None if the message is unknown."""
    subject: str
    """The address, path or name that the message refers to, or ""."""
    is_error: bool
    """True if the dictionary, or else the daemon, classifies the message as an error."""
    count: int
    age: float
    """Seconds since the latest line."""
    is_ongoing: bool
    """True if the message is repeated and the next repetition is not overdue."""
    is_settled: bool
    """True if the latest line was logged well after the last start and the last membership change."""

    @property
    def key(self) -> str:
        """The key in the message dictionary, or "" if the message is unknown."""
        return self.message.key if self.message else ""

    @property
    def pattern(self) -> str:
        """A text that is equal for the same message on different nodes."""
        return self.key or _NUMBER.sub("", self.text.replace(self.node, ""))


def logged_problems(node: NodeEvidence) -> list[LoggedProblem]:
    """Return the node's warnings and errors, most relevant first: ongoing before past, errors before warnings."""
    device_log = node.qdevice.log if node.qdevice else ()
    lines = [line for line in map(_parse, (*node.journal, *device_log, *node.stack_log)) if line is not None]
    now = node.loaded.now or node.now
    formed = max((line.at for line in lines if line.key == "membership"), default=0.0)
    groups: dict[tuple[str, str, str], list[_Line]] = {}
    ended = _ended(lines)
    for line in _current(lines):
        if _is_problem(line) and line.at >= _started(node, line.program):
            subject = line.explained.subject if line.explained else _NUMBER.sub("", line.text)
            groups.setdefault((line.program, line.key, subject), []).append(line)
    problems = []
    for group in groups.values():
        problem = _problem(node, group, now, formed)
        remaining = [line for line in group if line.raw not in ended]
        is_lasting = problem.message is not None and problem.message.is_lasting
        if problem.is_ongoing and not is_lasting:  # it keeps ending and returning, as with a flapping link
            problems.append(problem)
        elif remaining:
            problems.append(_problem(node, remaining, now, formed))
    return sorted(problems, key=relevance)


def relevance(problem: LoggedProblem) -> tuple[object, ...]:
    """Return the sort key of a problem. The most relevant problem sorts first."""
    is_lasting = problem.message is not None and problem.message.is_lasting
    return (
        not problem.is_ongoing,
        not is_lasting,
        not problem.is_error,
        problem.age // _SETTLING,
        -problem.count,
        -problem.age,  # in a burst of errors, the first one is usually the cause
    )


@line_cache
def _parse(raw: str) -> _Line | None:
    """Parse a journal line. The result is cached because each sample is diagnosed with the same lines."""
    parsed = parse_line(raw)
    at = logged_at(raw)
    if parsed is None or not at:
        return None
    level = _LEVEL.match(parsed.text)
    text = parsed.text[level.end() :] if level else parsed.text.strip()
    explained = explain_logged(parsed.program, parsed.text.strip())
    rated = None if explained else rate(parsed.program, parsed.text.strip())
    gravity = Gravity.NONE if rated is None or rated.is_faint else rated.gravity
    return _Line(at, parsed.program, text, gravity, explained, raw)


def _ended(lines: Sequence[_Line]) -> frozenset[str]:
    """Return the lines about problems that a later line shows to be over."""
    return _ended_among(tuple(line.raw for line in sorted(lines, key=lambda line: line.at)))


@line_cache
def _ended_among(in_order: tuple[str, ...]) -> frozenset[str]:
    """Several checks of each sample read the same log."""
    return frozenset(in_order) - frozenset(without_ended(in_order))


def _current(lines: Sequence[_Line]) -> Iterator[_Line]:
    """Yield the lines, except those of the scheduler's earlier runs. Each run repeats the problems that remain."""
    scheduled = [line for line in lines if line.program == SCHEDULER]
    ends = [index for index, line in enumerate(scheduled) if line.key == "transition-calculated"]
    yield from (line for line in lines if line.program != SCHEDULER)
    yield from scheduled[ends[-2] + 1 if ends[1:] else 0 :]


def _is_problem(line: _Line) -> bool:
    if line.explained is not None:
        return line.explained.message.is_significant and line.explained.message.file != "systemd"
    if line.program in ("kernel", "systemd"):
        return False  # most of their lines have nothing to do with the cluster
    return line.gravity >= Gravity.WARNING


def _is_error(line: _Line) -> bool:
    if line.explained is not None:
        return line.explained.message.severity == "error"
    return line.gravity >= Gravity.ERROR


def _started(node: NodeEvidence, program: str) -> float:
    """Return when the daemon that logs as `program` started, or 0.0 if it is not running or that is unknown."""
    daemon = "pacemakerd" if program.startswith("pacemaker") else program
    return node.loaded.started.get(daemon, 1) - 1


def _problem(node: NodeEvidence, lines: Sequence[_Line], now: float, formed: float) -> LoggedProblem:
    last = lines[-1]
    # A new membership ends most of what corosync complains about while nodes are apart.
    since = formed if last.program == COROSYNC else 0.0
    times = sorted({line.at for line in lines if line.at >= since})
    return LoggedProblem(
        node=node.name,
        program=last.program,
        text=last.text,
        line=last.raw,
        message=last.explained.message if last.explained else None,
        subject=last.explained.subject if last.explained else "",
        is_error=_is_error(last),
        count=len(lines),
        age=max(0.0, now - last.at),
        is_ongoing=_is_ongoing(times, now),
        is_settled=last.at > max(formed, _started(node, last.program)) + _SETTLING,
    )


def _is_ongoing(times: Sequence[float], now: float) -> bool:
    """True if a message that was logged at these times is still being repeated."""
    latest = times[-_MIN_REPEATS:]
    if len(latest) < _MIN_REPEATS or latest[-1] - latest[0] < _MIN_SPAN:
        return False
    interval = (latest[-1] - latest[0]) / (_MIN_REPEATS - 1)
    return interval <= _MAX_SILENCE and now - latest[-1] <= min(_MAX_SILENCE, max(_MIN_SILENCE, 2 * interval))
