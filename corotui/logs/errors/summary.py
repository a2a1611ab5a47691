"""Group the lines of a log by their entry in the message dictionary.

Each shape of a line (see `phrase_search`) is looked up once. Lines are read one by one only if their numbers or
their order matter.
"""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import field, replace
from functools import cache
from itertools import compress

from corotui.classes import dataclass
from corotui.logs.errors.conditions import RESTART_KINDS, ConditionTracker, LoggedCondition, awaited_signals, is_problem
from corotui.logs.errors.known_lines import KnownLine, look_up_line
from corotui.logs.errors.sequence import SEQUENCE_KEYS, Occurrence, SequenceJudge
from corotui.logs.formats import MAX_LINE, boot_marker, parse_journal_header
from corotui.logs.kinds import LogKind
from corotui.logs.messages.dictionary import ExplainedMessage, Message, Template, load_messages
from corotui.logs.messages.explain import message_for
from corotui.logs.parser import phrases_of
from corotui.logs.phrase_search import PhraseSearch, shape_of, shaped_lines
from corotui.patterns import regex

_MAX_SHAPES = 5000
_MAX_UNKNOWN = 20
_MAX_VARIANTS = 8
_SUBJECTS = ("node", "link", "resource")
"""Placeholders whose different values are listed separately."""
_CLOCK = regex(rb"[0-9]:[0-9][0-9]:[0-9][0-9](?:[.,][0-9]+)?(?=[ Z+-])|^[0-9]{10}\.[0-9]+")
_MAX_CLOCK_END = 48
_WATCHDOG_KINDS = {LogKind.FENCE_WATCHDOG_WAIT, LogKind.FENCE_WATCHDOG_ASSUMED}


@dataclass(frozen=True, slots=True)
class LoggedMessage:
    """A known message and its occurrences in a log."""

    explanation: ExplainedMessage
    """The dictionary entry for the message, with the placeholder values from its last occurrence."""
    line: str
    """The last log line that matches the message."""
    count: int
    """Number of log lines that match the message."""
    variants: tuple[str, ...] = ()
    """The same message about other nodes, links or resources."""
    end_line: str = ""
    """The line that shows that the problem has ended on all hosts. The explanation then has no next steps."""


@dataclass(frozen=True, slots=True)
class LogSummary:
    """The messages found in a log."""

    messages: tuple[LoggedMessage, ...]
    """Known messages, in order of first occurrence."""
    line_count: int
    """Number of non-empty lines in the log."""
    unknown_count: int
    """Number of log lines that match no entry in the message dictionary."""
    unknown: tuple[str, ...] = ()
    """A sample of the unknown lines: the last occurrence of each distinct message."""

    @property
    def problems(self) -> tuple[LoggedMessage, ...]:
        """The messages in the log that would not occur in a healthy cluster."""
        return tuple(logged for logged in self.messages if logged.explanation.message.severity != "info")


def summarize_log(lines: Iterable[str], *, is_complete: bool = False) -> LogSummary:
    """Group log lines by message. See `LogSummarizer`."""
    summarizer = LogSummarizer(is_complete=is_complete)
    summarizer.feed("\n".join(line.replace("\n", " ") for line in lines).encode("utf-8", "replace"))
    return summarizer.finish()


def explain_log_line(line: str) -> ExplainedMessage | None:
    """Return the dictionary entry for a line of a system log, or None."""
    return look_up_line(line).explanation


@dataclass(slots=True)
class _Group:
    first: int
    last: Occurrence
    count: int = 0
    variants: dict[tuple[str, ...], str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class _Shape:
    explanation: ExplainedMessage | None
    """The explanation of the first line of this shape."""
    needs_each_line: bool = False
    signals: frozenset[str] = frozenset()
    """The names by which a problem can wait for these lines. They are read one by one only while a problem waits."""


class LogSummarizer:
    """Groups the lines in blocks of text by message.

    Set `is_complete` if the log has no gaps, so that the order and the absence of lines can be used as evidence.
    """

    def __init__(self, *, is_complete: bool) -> None:
        self._judge = SequenceJudge() if is_complete else None
        self._tracker = ConditionTracker()
        self._shapes: dict[bytes, _Shape] = {}
        self._groups: dict[tuple[str, str], _Group] = {}
        self._unknown: dict[bytes, bytes] = {}
        self._known_lines: dict[bytes, KnownLine] = {}
        self._line_count = 0
        self._unknown_count = 0
        self._last_line = b""

    def feed(self, block: bytes) -> bytes:
        """Add the lines of a block, and return one line of each known shape."""
        lines, shapes, last = shaped_lines(block)
        if not all(map(bytes.strip, last)):
            lines, shapes, last = shaped_lines(b"\n".join(line for line in lines if line.strip()))
        if not lines:
            return b""
        counts = Counter(shapes)
        known = self._known_shapes({shape: lines[index] for shape, index in last.items()})
        recognized = b"\n".join(lines[last[shape]] for shape in known)
        detailed = self._detailed(known)
        known = {shape: found for shape, found in known.items() if found.explanation or shape in detailed}
        position = 0
        for shape, found in known.items():
            if found.explanation is not None and shape not in detailed:
                position = shapes.index(shape, position)  # `known` has the order of first occurrence
                occurrence = Occurrence(self._line_count + last[shape], _text(lines[last[shape]]), found.explanation)
                self._add(occurrence, counts[shape], self._line_count + position)
        self._unknown_count += len(lines) - sum(map(counts.__getitem__, known))
        for shape in last if len(self._unknown) < _MAX_UNKNOWN else self._unknown.keys() & last.keys():
            if shape not in known:
                self._add_sample(shape, lines[last[shape]])
        for index in compress(range(len(lines)), map(detailed.__contains__, shapes)) if detailed else ():
            self._add_line(self._line_count + index, shapes[index], lines[index])
        self._line_count += len(lines)
        self._last_line = lines[-1]
        return recognized

    def finish(self) -> LogSummary:
        for occurrence in self._judge.finish(_text(self._last_line)) if self._judge else ():
            self._add(occurrence, 1, occurrence.position)
        conditions: dict[str, list[LoggedCondition]] = {}
        for condition in sorted(self._tracker.finish().values(), key=lambda condition: condition.position):
            conditions.setdefault(condition.explanation.message.key, []).append(condition)
        groups = sorted(self._groups.values(), key=lambda group: group.first)
        messages = [_logged(group, conditions.get(group.last.explanation.message.key, [])) for group in groups]
        unknown = tuple(map(_text, self._unknown.values()))
        return LogSummary(tuple(messages), self._line_count, self._unknown_count, unknown)

    def _known_shapes(self, examples: dict[bytes, bytes]) -> dict[bytes, _Shape]:
        """Return the shapes that may be in the dictionary or end a problem, given one line of each shape."""
        if len(self._shapes) > _MAX_SHAPES:
            self._shapes.clear()
        lines = _phrases().select([line[:MAX_LINE] for shape, line in examples.items() if shape not in self._shapes])
        known = {}
        for shape, line in examples.items():
            found = self._shapes.get(shape)
            if found is None and line[:MAX_LINE] in lines:
                found = self._shapes[shape[:MAX_LINE]] = self._look_up(shape, line)
            if found is not None:
                known[shape] = found
        return known

    def _detailed(self, known: dict[bytes, _Shape]) -> set[bytes]:
        """Return the shapes of a block whose lines must be read one by one."""
        messages = self._tracker.open_messages()
        messages += [found.explanation.message for found in known.values() if found.explanation]
        awaited: set[str] = set()
        for message in filter(_can_end, messages):
            awaited |= awaited_signals(message)
        return {shape for shape, found in known.items() if found.needs_each_line or found.signals & awaited}

    def _look_up(self, shape: bytes, line: bytes) -> _Shape:
        known = look_up_line(_text(line))
        text = _text(shape)
        depends_on_number = any(template.match(text) for template in _shapes_of_templates_with_numbers())
        has_result = b"fail-count-" in line or b"exit-code:" in line
        needs_each_line = depends_on_number or has_result or self._needs_values(known.explanation)
        return _Shape(known.explanation, needs_each_line, known.signals)

    def _needs_values(self, explanation: ExplainedMessage | None) -> bool:
        if explanation is None:
            return False
        message = explanation.message
        has_subject = message.severity != "info" and any(name in explanation.values for name in _SUBJECTS)
        if has_subject or _can_end(message) or message.event_ok is not None:
            return True
        return self._judge is not None and message.key in SEQUENCE_KEYS

    def _add_line(self, position: int, shape: bytes, line: bytes) -> None:
        text = _text(line)
        # Most lines recur with the same host, PID and numbers.
        clock = _CLOCK.search(line, 0, _MAX_CLOCK_END)
        key = (shape + line[clock.end() if clock else 0 :])[: 2 * MAX_LINE]
        known = self._known_lines.get(key)
        if known is None:
            if len(self._known_lines) >= _MAX_SHAPES:
                self._known_lines.clear()
            known = self._known_lines[key] = look_up_line(text)
        explanation = known.explanation
        self._tracker.end_problems(position, text, known)
        if explanation is not None and _can_end(explanation.message):
            self._tracker.add_problem(position, text, known)
        if explanation is None:
            self._unknown_count += 1
            self._add_sample(shape, line)
            return
        occurrence = Occurrence(position, text, explanation, known.host, known.event)
        if self._judge is None or explanation.message.key not in SEQUENCE_KEYS:
            self._add(occurrence, 1, position)
            return
        for judged in self._judge.add(occurrence):
            self._add(judged, 1, judged.position)

    def _add(self, occurrence: Occurrence, count: int, first: int) -> None:
        explanation = occurrence.explanation
        key = (explanation.message.key, explanation.message.severity)
        group = self._groups.get(key) or self._groups.setdefault(key, _Group(first, occurrence))
        group.count += count
        group.first = min(group.first, first)
        if occurrence.position >= group.last.position:
            group.last = occurrence
        if len(group.variants) <= _MAX_VARIANTS and explanation.message.severity != "info":
            group.variants[_subject(explanation)] = explanation.sentence

    def _add_sample(self, shape: bytes, line: bytes) -> None:
        if shape in self._unknown or (len(self._unknown) < _MAX_UNKNOWN and not _is_separator(_text(line))):
            self._unknown[shape] = line


def _can_end(message: Message) -> bool:
    return is_problem(message) and message.lasts != "moment"


def _logged(group: _Group, conditions: Sequence[LoggedCondition]) -> LoggedMessage:
    """Return the summary of a group. If its problem has ended only for some subjects, one of the others is quoted."""
    explanation = group.last.explanation
    message = explanation.message
    if message.severity == "info":
        conditions = ()
    remaining = [condition for condition in conditions if not condition.end_line]
    line = remaining[-1].line if remaining else group.last.line
    fresh = explain_log_line(line)  # the cached values are those of another line of the same shape
    if fresh is not None and fresh.message.key == message.key:
        explanation = ExplainedMessage(message, fresh.sentence, fresh.values)
    ended = {_subject(condition.explanation) for condition in conditions}
    ended -= {_subject(condition.explanation) for condition in remaining}
    variants = []
    for subject, sentence in group.variants.items():
        if subject != _subject(explanation):
            variants.append(f"{sentence} (has ended)" if remaining and subject in ended else sentence)
    logged = LoggedMessage(explanation, line, group.count, tuple(variants[:_MAX_VARIANTS]))
    return _as_ended(logged, conditions) if conditions and not remaining else logged


def _as_ended(logged: LoggedMessage, conditions: Sequence[LoggedCondition]) -> LoggedMessage:
    """Return a message without the advice that applied only while its problem lasted."""
    message = logged.explanation.message
    kinds = {None if condition.end_event is None else condition.end_event.kind for condition in conditions}
    if LogKind.FENCE_NO_DEVICE in message.events and kinds <= _WATCHDOG_KINDS:
        return replace(logged, explanation=replace(logged.explanation, message=message_for("log watchdog-fencing")))
    message = replace(message, means=f"This has ended. At the time: {message.means}", next_steps=())
    return replace(logged, explanation=replace(logged.explanation, message=message), end_line=conditions[-1].end_line)


def _subject(explanation: ExplainedMessage) -> tuple[str, ...]:
    return tuple(explanation.values.get(name, "") for name in _SUBJECTS)


def _text(line: bytes) -> str:
    return line.strip()[: 4 * MAX_LINE].decode("utf-8", "replace")[:MAX_LINE]


def _is_separator(line: str) -> bool:
    return boot_marker(line) is not None or parse_journal_header(line) is not None


@cache
def _phrases() -> PhraseSearch:
    """Return a search for the lines that may be in the dictionary. Its result does not depend on digits."""
    phrases = []
    kinds = set(RESTART_KINDS)
    for message in load_messages():
        phrases += [template.longest for template in message.templates]
        kinds.update(map(LogKind, (*message.events, *message.ended_by_events)))
    phrases += phrases_of(kinds)
    return PhraseSearch(max(re.split(r"[0-9]+", phrase), key=len) for phrase in phrases)


@cache
def _shapes_of_templates_with_numbers() -> tuple[Template, ...]:
    """Return the templates that contain a number, such as "returned 0", in a form that matches shapes."""
    texts = (template.text for message in load_messages() for template in message.templates)
    numbered = (re.sub(r"\{\w+\}", "{x}", text) for text in texts if re.search(r"[0-9]", text))
    return tuple(Template(shape_of(text.encode()).decode()) for text in numbered)
