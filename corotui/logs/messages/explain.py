"""Look up log lines and codes in the message dictionary."""

from collections.abc import Callable, Sequence
from functools import cache

from corotui.logs.messages.dictionary import ExplainedMessage, Message, Template, load_messages
from corotui.memory import line_cache

_CODE_KINDS = ("exit", "signal", "result")
"""Template placeholders whose value is an exit or error code with its own entry in the message dictionary."""
_MAX_LINE_LENGTH = 2000
"""The maximum number of characters of a log line that are matched against the message dictionary."""


@line_cache
def _candidates(line: str) -> list[tuple[Template, Message]]:
    """Return the templates that may match a line. Many of the doctor's checks read the same lines."""
    return [(template, message) for fixed, template, message in _templates() if fixed in line]


def explain_line(line: str, wanted: Callable[[Message], bool] = lambda message: True) -> ExplainedMessage | None:
    """Return the message dictionary entry for a log line, or None if the line is unknown.

    If several entries match, specific entries win over general ones, and then the longest template wins. Only entries
    accepted by `wanted` are considered.
    """
    line = line[:_MAX_LINE_LENGTH]
    for template, message in _candidates(line):
        if wanted(message) and (match := template.match(line)) is not None:
            return ExplainedMessage(message, match.sentence, match.values)
    return None


@cache
def _by_key() -> dict[str, Message]:
    return {message.key: message for message in load_messages()}


def find_message(key: str) -> Message | None:
    """Return the message dictionary entry with the given key, or None if there is none."""
    return _by_key().get(key)


def message_for(key: str) -> Message:
    """Return the message dictionary entry with a key that is known to exist."""
    message = find_message(key)
    assert message is not None, key
    return message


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
