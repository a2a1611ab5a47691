"""Find the errors in a saved log that concern the cluster, and the failures that they belong to. Pure.

On a node, the query selects the unit and the period. In a file, the author, the names in a message, its time and its
novelty must show whether it belongs to a failure. Once the failure is known, `ranked` in `last_errors.py` orders them.
"""

import time
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.phrasing import excerpt, last_part
from corotui.cluster.redaction import redact
from corotui.cluster.short_names import comparable_name
from corotui.logs.errors.error_lines import ErrorLine
from corotui.logs.errors.error_rating import Author, RatedMessage, rate
from corotui.logs.errors.failure_logs import DAEMON_TAGS, NOISY_PROGRAMS
from corotui.logs.errors.last_errors import explanatory_weight, stated_gravity, without_decoration
from corotui.logs.errors.quotes import JUST_BEFORE, Gravity, Quote, Voice
from corotui.logs.errors.summary import explain_log_line
from corotui.logs.errors.unread_lines import LineKind, classify
from corotui.logs.formats import split_message
from corotui.logs.messages.clues import MessageReading, understand
from corotui.logs.messages.scope import is_pacemaker_program
from corotui.logs.timestamps import Stamp, stamp_of
from corotui.patterns import regex

_LEAD = 120.0  # seconds by which a cause may precede the failure
_CLOSE = 10.0
_REACTION = 30.0  # seconds after a failure in which the daemons complain about its effects
_LAG = 2.0  # seconds by which a cause may be logged after the failure
_EPISODE = 600.0  # seconds
_CONVINCING = 3.5
"""The score of a daemon's warning directly before a failure."""
_OCCASIONAL = 5  # occurrences
_FAINT = 0.75  # in place of the gravity
_MAX_QUOTE = 240
_LEAP_YEAR = 2000
_NUMBER = regex(r"[a-f]{0,8}[0-9][0-9a-f]*")
_WORD = regex(r"[a-z]{3,}")
_COMMON_WORDS = frozenset(
    ("res", "rsc", "resource", "service", "server", "clone", "cluster", "group", "node", "system", "systemd", "daemon")
)
_SERVERS = {
    "pgsql": "postgres",
    "pgsqlms": "postgres",
    "apache": "httpd",
    "mysql": "mariadb",
    "galera": "mysql mariadb",
}
"""The programs of the agents that are not named after them."""
_CONTROLLED = "Cluster Controlled "  # begins the description of a unit that Pacemaker runs
_DEBUG = regex(r"(?:debug|trace) +\[")  # corosync.log has the level in its prefix
_AUTHOR_BONUS = {Author.AGENT: 2.0, Author.STACK: 1.0, Author.UNNAMED: 0.75, Author.OTHER: 0.0}


@dataclass(frozen=True, slots=True)
class LoggedError:
    """An occurrence of an error message."""

    message: RatedMessage
    line: ErrorLine
    host: str
    at: float | None
    """The `yearless_time` of the line."""
    count: int = 1
    failure: RatedMessage | None = None
    """The failure that followed it."""
    is_linked: bool = False
    """True if an agent wrote it, or if it names a resource that has failed."""
    score: float = 0.0
    has_ended: bool = False

    def as_ended(self) -> LoggedError:
        """Return the error as a past one, which ranks below each convincing error."""
        return replace(self, has_ended=True, score=min(self.score, _CONVINCING - 0.1))

    @property
    def resource(self) -> str:
        """The resource that it is about, or whose failure followed it, or ""."""
        return self.message.resource or (self.failure.resource if self.failure else "")

    @property
    def gives_reason(self) -> bool:
        return self.message.gravity > Gravity.AFTERMATH

    @property
    def is_convincing(self) -> bool:
        """True if the message is likely to be the cause, and not merely the best of a quiet log."""
        return self.gives_reason and self.score >= _CONVINCING

    @property
    def quote(self) -> str:
        """The message. Of a long one, the end is kept too, because a nested error has its reason there."""
        text = redact(self.message.text).removeprefix(f"{self.message.program}: ")
        if len(text) <= _MAX_QUOTE:
            return excerpt(text, _MAX_QUOTE)
        return f"{excerpt(text, _MAX_QUOTE // 2)} {last_part(text, _MAX_QUOTE // 2 - 1)}"

    @property
    def lines_before(self) -> list[str]:
        """The unknown messages that the same program has logged directly before it."""
        program = split_message(self.line.text).program
        texts = []
        for line in self.line.before:
            parts = split_message(line)
            is_output = bool(parts.program) or classify(line, are_errors_quoted=True) is not LineKind.HARMLESS
            is_own = parts.program == program and comparable_name(parts.host) in ("", comparable_name(self.host))
            if is_own and is_output and explain_log_line(line) is None:
                texts.append(excerpt(without_decoration(parts.text), _MAX_QUOTE))
        return texts

    @property
    def reading(self) -> MessageReading:
        """What the parts of an unknown message show."""
        text = self.message.text
        if self.message.author is Author.STACK:
            text = split_message(self.line.text).text  # with the subsystem
        return understand(self.message.program, text, self.host, self.lines_before)

    @property
    def speaker(self) -> str:
        """The program that wrote the message, or "" if that is unknown."""
        message = self.message
        if message.program or message.author is not Author.AGENT:
            return message.program
        return f"The agent of {message.resource}" if message.resource else "An agent"

    @property
    def sentence(self) -> str:
        """The message as the program's own words."""
        if not self.speaker:
            return f'The input contains: "{self.quote}"'
        host = f" on {self.host}" if self.host else ""
        return f'{self.speaker}{host} reported: "{self.quote}"'

    @property
    def time_text(self) -> str:
        """The time as the log has it, or ""."""
        return "" if self.at is None else time.strftime("%b %d %H:%M:%S", time.gmtime(self.at))

    def as_quote(self, failed_at: float) -> Quote:
        """Return the error as the query on a node gives it. `failed_at` is on the same scale as `at`."""
        message = self.message
        rating = message.gravity
        voice = Voice.PROGRAM
        if message.program == "kernel":  # it logs about the whole machine
            voice = Voice.KERNEL
            rating = min(rating, Gravity.ERROR)
        elif message.program == "systemd":
            voice = Voice.SYSTEMD
        elif message.author is Author.AGENT:
            voice = Voice.AGENT if message.program else Voice.AGENT_OUTPUT
        is_old = self.at is not None and self.at < failed_at - JUST_BEFORE
        return Quote(self.quote, self.line.source, rating, voice=voice, is_old=is_old)

    def is_near(self, other: LoggedError) -> bool:
        """True if both may belong to one failure."""
        if self.resource and other.resource not in ("", self.resource):
            return False
        return self.at is None or other.at is None or abs(self.at - other.at) <= _EPISODE


def yearless_time(local_seconds: float) -> float:
    """Return a local time on a scale that ignores the year, which many logs lack."""
    return _without_year(stamp_of(local_seconds))


def time_of_line(line: str) -> float | None:
    """Return the `yearless_time` of a line, or None if it has no time."""
    stamp = split_message(line).stamp
    return None if stamp is None else _without_year(stamp)


def _without_year(stamp: Stamp) -> float:
    return stamp._replace(year=None).wall(_LEAP_YEAR)


def read_errors(lines: Iterable[ErrorLine]) -> list[LoggedError]:
    """Return the lines that report a problem, in the order of the input."""
    errors = []
    first_sources: dict[str, str] = {}
    for line in sorted(lines):
        if first_sources.setdefault(line.text, line.source) != line.source:
            continue  # an archive has several copies of each log
        parts = split_message(line.text)
        message = rate(parts.program, parts.text.strip())
        if message is not None and not _DEBUG.search(line.text):
            at = None if parts.stamp is None else _without_year(parts.stamp)
            host = "" if parts.host.startswith("localhost") else parts.host
            errors.append(LoggedError(message, line, host, at))
    return errors


def related_errors(errors: Sequence[LoggedError], failed: Collection[str] = ()) -> list[LoggedError]:
    """Return the occurrences that may concern the cluster, with their scores.

    `failed` has the names of resources and agents that are known to have failed, as from a status.
    """
    context = _Context(errors, failed)
    groups = defaultdict(list)
    for error in errors:
        groups[error.message.program, _NUMBER.sub("", error.message.text)].append(error)
    related: list[LoggedError] = []
    for group in groups.values():
        is_usual = context.is_usual(group)
        count = sum(error.line.weight for error in group)
        related += filter(None, (context.scored(error, count, is_usual=is_usual) for error in group))
    return related


def best_first(errors: Iterable[LoggedError]) -> list[LoggedError]:
    """Return the best occurrence of each message.

    Of equal ones, the first of the latest episode wins, or the longest if the message states a delay.
    """
    keyed = []
    episode = 0
    previous = 0.0
    for error in sorted(errors, key=lambda error: error.at or 0.0):
        if error.at is not None and error.at - previous > _EPISODE and not error.line.is_picked:
            episode += 1
        previous = error.at or 0.0
        keyed.append(((not error.gives_reason, -error.score, -episode, error.line.position), error))
    distinct: dict[str, LoggedError] = {}
    for _, error in sorted(keyed, key=lambda pair: pair[0]):
        entry = error.message.entry
        key = entry.key if entry else _NUMBER.sub("", error.message.text)
        best = distinct.setdefault(key, error)
        if error.message.milliseconds > best.message.milliseconds and error.is_near(best):
            distinct[key] = replace(error, score=best.score)
    return list(distinct.values())


def with_cause_before_effect(errors: list[LoggedError]) -> list[LoggedError]:
    """Put an earlier error first if the best one is only its effect. `errors` has the best first."""
    if not errors:
        return errors
    best = errors[0]
    clue = None if best.message.entry else best.reading.clue
    is_abort = best.message.entry is not None and best.message.entry.key == "assertion"
    for error in errors[1:]:
        is_just_before = _is_after(best, error) and (best.at or 0.0) - (error.at or 0.0) <= _LEAD
        if error.host != best.host or not error.gives_reason or not is_just_before:
            continue
        is_own_fault = is_abort and error.message.entry and error.message.program == best.message.program
        is_needed = clue is not None and clue.points_to == error.message.program != ""
        if is_own_fault or (is_needed and error.message.gravity >= Gravity.ERROR and not error.has_ended):
            return [replace(error, score=best.score), *(other for other in errors if other is not error)]
    return errors


class _Context:
    """The failures in a log."""

    def __init__(self, errors: Sequence[LoggedError], failed: Collection[str]) -> None:
        failures = [error for error in errors if error.message.is_failure]
        self._still_failed = failed
        self._has_failure = bool(failures or failed)
        self._resources = {*failed, *(error.message.resource for error in failures)} - {""}
        agents = {error.message.program for error in errors if error.message.resource in self._resources}
        names = [*self._resources, *(agent for agent in agents if "(" in agent)]
        from_systemd = {error.message for error in errors if error.message.program == "systemd"}
        names += [message.text.partition(_CONTROLLED)[2] for message in from_systemd]
        words = set(_WORD.findall(" ".join(names).lower())) - _COMMON_WORDS
        self._words = (*words, *" ".join(_SERVERS.get(word, "") for word in words).split())
        # The scheduler repeats an old failure at each run, so the time of its line says nothing.
        fresh = [error for error in failures if not (error.message.entry and error.message.entry.ended_by)]
        signs = fresh or [error for error in errors if _is_cluster_error(error.message)]
        self._failures = sorted((error for error in signs if error.at is not None), key=lambda error: error.at or 0.0)
        self._times = [error.at or 0.0 for error in self._failures]

    def is_usual(self, group: Sequence[LoggedError]) -> bool:
        """True if the log also has a message at times at which nothing fails."""
        unrelated = [error.at for error in group if error.at is not None and self._next_failure(error) is None]
        if not unrelated or group[0].line.is_picked:
            return False
        if group[0].message.author is Author.OTHER and not self._is_linked(group[0].message):
            return not self._times or min(unrelated) < self._times[-1]
        return len({at // _EPISODE for at in unrelated}) > 2 and 2 * len(unrelated) > len(group)

    def scored(self, error: LoggedError, count: int, *, is_usual: bool) -> LoggedError | None:
        """Return the error with its score, or None if nothing relates it to the cluster."""
        message = error.message
        is_linked = self._is_linked(message)
        failure = self._next_failure(error)
        is_foreign = message.author is Author.OTHER and not is_linked
        if is_foreign and (is_usual or message.program.lower().startswith(NOISY_PROGRAMS)):
            return None
        if not error.line.is_picked and failure is None and not self._stands_alone(message, is_usual=is_usual):
            return None
        score = _FAINT if message.is_faint else explanatory_weight(message.gravity, message.text)
        score += _AUTHOR_BONUS[Author.AGENT if is_linked else message.author]
        score += _foreign_bonus(error, failure) if is_foreign else self._bonus(error, failure)
        if is_usual:
            score -= 2
        is_unconfirmed = not (self._has_failure or error.line.is_picked or message.entry or count > _OCCASIONAL)
        if is_unconfirmed and is_pacemaker_program(message.program):
            score = min(score, _CONVINCING - 0.1)  # its daemons log single errors in ordinary starts and stops
        following = failure.message if failure is not None and failure.message.is_failure else None
        scored = replace(error, count=count, failure=following, is_linked=is_linked, score=score)
        if self._still_failed and scored.resource not in ("", *self._still_failed):
            return replace(scored, score=score - 2)  # the status no longer shows that failure
        return scored

    def _bonus(self, error: LoggedError, failure: LoggedError | None) -> float:
        message = error.message
        stated = stated_gravity(split_message(error.line.text).text)
        bonus = 0.0 if failure is None else 0.5
        if message.author is Author.AGENT:
            if self._resources and message.resource not in ("", *self._resources):
                bonus -= 2
            if message.program and message.resource:
                bonus += 0.3  # the agent chose to log it, whereas its error output also has noise
        elif failure is not None and _is_about_unit_of(failure.message, message.program):
            bonus += 1.5
        elif message.entry is None and message.author is Author.STACK and self._follows_failure(error):
            bonus -= 1.5
        if message.author is Author.UNNAMED and stated is None:
            bonus -= 0.5  # it may be a sentence of the ticket
        if stated is Gravity.WARNING and failure is None and message.entry is None and not error.line.is_picked:
            bonus -= 1.5  # every whole log has warnings
        return bonus

    def _follows_failure(self, error: LoggedError) -> bool:
        if error.at is None:
            return False
        first = bisect_left(self._times, error.at - _REACTION)
        for failure in self._failures[first : first + 1]:
            return failure.message.is_failure and _is_after(error, failure)
        return False

    def _stands_alone(self, message: RatedMessage, *, is_usual: bool) -> bool:
        """True if a message in a whole log matters although no failure follows it."""
        if message.is_faint:
            return False
        if message.author is Author.OTHER:
            return not is_usual and (self._is_linked(message) or (message.entry is not None and not self._has_failure))
        if message.is_failure or message.entry is not None:
            return True
        return message.gravity >= Gravity.ERROR or (message.gravity is Gravity.WARNING and not is_usual)

    def _is_linked(self, message: RatedMessage) -> bool:
        if message.author is not Author.OTHER:
            return message.author is Author.AGENT
        name = message.text.partition(".")[0] if message.program == "systemd" else message.program
        for word in set(_WORD.findall(name.lower())) - _COMMON_WORDS:
            if word.startswith(self._words) or (len(word) > 4 and any(word in other for other in self._words)):
                return True
        return False

    def _next_failure(self, error: LoggedError) -> LoggedError | None:
        """Return the failure on the same host that follows soon, preferably that of an operation."""
        if error.at is None:
            return None
        first = bisect_left(self._times, error.at - _LAG)
        last = bisect_left(self._times, error.at + _LEAD)
        found = None
        for failure in self._failures[first : min(last, first + 20)]:
            hosts = (comparable_name(failure.host), comparable_name(failure.message.node))
            if error.host and failure.host and comparable_name(error.host) not in hosts:
                continue
            if is_pacemaker_program(error.message.program) and _is_after(error, failure):
                continue
            if not failure.message.is_failure and error.message.author is not Author.OTHER:
                continue  # an error does not confirm itself
            if failure.message.resource and error.message.resource in ("", failure.message.resource):
                return failure
            if not error.message.resource:
                found = found or failure
        return found


def _is_after(error: LoggedError, other: LoggedError) -> bool:
    return (error.at or 0.0, error.line.position) > (other.at or 0.0, other.line.position)


def _is_about_unit_of(failure: RatedMessage, program: str) -> bool:
    """True if systemd reports the failure of the unit that runs a program."""
    units = [unit for unit, tags in DAEMON_TAGS.items() if program.startswith(tags)]
    return failure.program == "systemd" and any(f"{unit}.service" in failure.text for unit in units)


def _is_cluster_error(message: RatedMessage) -> bool:
    return message.author in (Author.AGENT, Author.STACK) and message.gravity >= Gravity.ERROR


def _foreign_bonus(error: LoggedError, failure: LoggedError | None) -> float:
    """Only its time relates such an error to the failure, unless a person has picked it or it affects the host."""
    if error.line.is_picked or error.message.entry is not None:
        return 0.0 if failure is None else 1.5
    is_close = failure is not None and (failure.at or 0.0) - (error.at or 0.0) <= _CLOSE
    return -0.5 if is_close else -2.0
