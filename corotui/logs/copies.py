"""Merge the copies of a message. The journal, syslog, pacemaker.log and a report's extracts hold the same ones."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.short_names import comparable_name
from corotui.logs.model import LogLine
from corotui.patterns import regex

MAX_DELAY = 5.0
"""The most seconds between two copies. A syslog daemon stamps a line when it arrives, which can be late."""
_DECORATION = regex(r"(?:(?:emerg|alert|crit|error|warning|notice|info): +)?(?:[a-z]+_\w+: +)?")

MessageKey = tuple[str, str, str]


def message_key(node: str, program: str, text: str) -> MessageKey:
    """Return a value that is equal for the copies of a message. Only pacemaker.log has the text after " | "."""
    decoration = _DECORATION.match(text)
    message = text[decoration.end() if decoration else 0 :].partition(" | ")[0]
    return comparable_name(node), program, " ".join(message.replace("#011", " ").split())


@dataclass(slots=True)
class _Message:
    line: LogLine
    last_log: int
    """The index of the last log that had a copy. A log that repeats the text has a second message, not a copy."""


def merge_copies(logs: Iterable[Sequence[LogLine]]) -> list[LogLine]:
    """Return the lines of several logs in time order, with each message once.

    Each log must be in its original order. A merged message has the most precise time and the fullest text.
    """
    logs = [log for log in logs if log]
    if len(logs) == 1:
        return sorted(logs[0], key=_time)
    # Whole seconds sort before the fractions of the same second, so precise logs go first and the others adapt to them.
    logs.sort(key=lambda log: log[0].resolution)
    messages: list[_Message] = []
    index: dict[tuple[MessageKey, int], list[_Message]] = {}
    for number, log in enumerate(logs):
        previous = 0.0
        for line in log:
            key = message_key(line.node, line.program, line.text)
            message = _find_copy(index, key, line, number)
            if message is None:
                is_same_second = line.at < previous < line.at + line.resolution
                message = _Message(replace(line, at=previous) if is_same_second else line, number)
                messages.append(message)
                index.setdefault((key, int(line.at // MAX_DELAY)), []).append(message)
            else:
                message.line = _merged(message.line, line)
                message.last_log = number
            previous = message.line.at
    return sorted((message.line for message in messages), key=_time)


def _time(line: LogLine) -> float:
    return line.at


_MAX_CANDIDATES = 50
"""The most repetitions of a message within MAX_DELAY that are compared. A flood would take quadratic time."""


def _find_copy(
    index: dict[tuple[MessageKey, int], list[_Message]], key: MessageKey, line: LogLine, log: int
) -> _Message | None:
    """Return the earliest message of another log that `line` is a copy of."""
    slot = int(line.at // MAX_DELAY)
    candidates = [
        message
        for neighbor in (slot - 1, slot, slot + 1)
        for message in index.get((key, neighbor), ())[:_MAX_CANDIDATES]
        if message.last_log != log and _is_copy(message.line, line)
    ]
    simultaneous = (message for message in candidates if abs(message.line.at - line.at) <= line.resolution + 0.05)
    return next(simultaneous, None) or min(candidates, key=lambda message: abs(message.line.at - line.at), default=None)


def _is_copy(first: LogLine, second: LogLine) -> bool:
    is_other_process = first.pid is not None and second.pid is not None and first.pid != second.pid
    return abs(first.at - second.at) <= MAX_DELAY and not is_other_process


def _merged(kept: LogLine, copy: LogLine) -> LogLine:
    timed = min(kept, copy, key=lambda line: (line.resolution, line.at))
    quoted = copy if " | " in copy.text and " | " not in kept.text else kept
    return replace(quoted, at=timed.at, resolution=timed.resolution)
