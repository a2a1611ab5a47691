"""Look up log lines, codes and entire logs in the message dictionary."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import cache

from corotui.messages.dictionary import ExplainedMessage, Message, Template, load_messages

_CODE_KINDS = ("exit", "signal", "result")
"""Template placeholders whose value is an exit or error code with its own entry in the message dictionary."""
_MAX_LINE_LENGTH = 2000
"""The maximum number of characters of a log line that are matched against the message dictionary."""
_TIMESTAMP_LENGTH = 15  # length of a syslog timestamp
_NUMBERS = re.compile(r"\d+")
_MAX_UNKNOWN = 20


def explain_line(line: str, wanted: Callable[[Message], bool] = lambda message: True) -> ExplainedMessage | None:
    """Return the message dictionary entry for a log line, or None if the line is unknown.

    If several entries match, specific entries win over general ones, and then the longest template wins. Only entries
    accepted by `wanted` are considered.
    """
    line = line[:_MAX_LINE_LENGTH]
    for fixed, template, message in _templates():
        if fixed in line and wanted(message) and (match := template.match(line)) is not None:
            return ExplainedMessage(message, match.sentence, match.values)
    return None


def find_message(key: str) -> Message | None:
    """Return the message dictionary entry with the given key, or None if there is none."""
    return next((message for message in load_messages() if message.key == key), None)


def last_line(lines: Sequence[str], *keys: str) -> str | None:
    """Return the last log line that matches one of the message dictionary entries named in `keys`, or None."""
    return next((line for line in reversed(lines) if matches_entry(line, *keys)), None)


def matches_entry(line: str, *keys: str) -> bool:
    """Return True if the log line matches one of the message dictionary entries named in `keys`."""
    return explain_line(line, lambda message: message.key in keys) is not None


def explain_with_codes(line: str) -> tuple[ExplainedMessage, ...]:
    """Return the dictionary entry for a log line, then the entries for any codes in the line. Empty if unknown."""
    found = explain_line(line)
    if found is None:
        return ()
    named = (f"{kind} {found.values[kind].partition('/')[0]}" for kind in _CODE_KINDS if kind in found.values)
    codes = map(find_message, named)
    return (found, *(ExplainedMessage(message) for message in codes if message is not None))


def explain(text: str) -> tuple[ExplainedMessage, ...]:
    """Return the dictionary entries for a numeric code, entry key, finding code or log line; empty if none match."""
    words = text.strip()
    named = [entry for entry in load_messages() if words in (entry.key, *entry.key.split(" ")[1:], *entry.findings)]
    return tuple(map(ExplainedMessage, named)) if named else explain_with_codes(words)


@cache
def _templates() -> tuple[tuple[str, Template, Message], ...]:
    """Return each message template as a (longest literal part, template, entry) tuple, most specific first."""
    forms = [(template.longest, template, message) for message in load_messages() for template in message.templates]
    return tuple(sorted(forms, key=lambda form: (form[2].is_general, -form[1].length)))


@dataclass(frozen=True, slots=True)
class LoggedMessage:
    """A known message and its occurrences in a log."""

    explanation: ExplainedMessage
    """The dictionary entry for the message, with the placeholder values from its last occurrence."""
    line: str
    """The last log line that matches the message."""
    count: int
    """Number of log lines that match the message."""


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
    """Group log lines by message.

    Set `is_complete` if the log has no gaps, so that the absence of a line can be used as evidence.
    """
    known: dict[str, LoggedMessage] = {}
    unknown: dict[str, str] = {}  # the line without its numbers -> the line
    total = unknown_count = 0
    formed = ""  # the last "membership" line, unless synchronization has completed since
    last = ""
    for line in lines:
        if not line.strip():
            continue
        total += 1
        last = line.strip()
        found = explain_line(line)
        if found is None:
            unknown_count += 1
            kind = _NUMBERS.sub("", line[_TIMESTAMP_LENGTH:_MAX_LINE_LENGTH])
            if kind in unknown or len(unknown) < _MAX_UNKNOWN:
                unknown[kind] = line.strip()[:_MAX_LINE_LENGTH]
            continue
        before = known.get(found.message.key)
        known[found.message.key] = LoggedMessage(found, line.strip(), 1 if before is None else before.count + 1)
        if found.message.key in ("membership", "synchronised"):
            formed = line.strip() if found.message.key == "membership" else ""
    stuck = find_message("ring unsynchronised")
    # otherwise the log may end just before synchronization
    log_continues = formed[:_TIMESTAMP_LENGTH] != last[:_TIMESTAMP_LENGTH]
    if is_complete and stuck and formed and log_continues:
        title = "Synchronization did not complete after the last membership change."
        known[stuck.key] = LoggedMessage(ExplainedMessage(stuck, title), formed, 1)
    return LogSummary(tuple(known.values()), total, unknown_count, tuple(unknown.values()))
