"""Selects the lines that say why a program has failed. Its last lines often come from a cleanup."""

from collections import deque
from collections.abc import Sequence

from corotui.patterns import regex

_REASON = regex(r"(?:E:|Error|ERROR|Problem|No space|Failed to|(?:[\w./-]+: )?(?:fatal )?(?:error|fatal)\b)")
"""The beginning of a line in which a package manager or another program reports a failure."""
_DETAILS = (
    "Depends:",
    "Breaks",
    "Conflicts",
    "nothing provides",
    "o space left",
    "is not signed",
    "No match for",
    "No provider of",
)
"""The words of a missing dependency or a rejected package. Such a line says more than the error that follows it."""
_MAX_LINES = 4
_MAX_CHARACTERS = 500
_SAME_WORDS = 4  # apt repeats "E: Failed to fetch" for each file


class OutputEnds:
    """Keeps the last lines of a long output, and its first errors. dpkg continues for minutes after an error."""

    def __init__(self, last_lines: int) -> None:
        self._errors: list[str] = []
        self._last: deque[str] = deque(maxlen=last_lines)

    def add(self, line: str) -> None:
        if len(self._last) == self._last.maxlen and len(self._errors) < _MAX_LINES:
            dropped = self._last[0]
            is_continued = bool(self._errors) and self._errors[-1].endswith(":")
            if is_continued or _REASON.match(dropped):
                self._errors.append(dropped)
        self._last.append(line)

    @property
    def text(self) -> str:
        return "\n".join((*self._errors, *self._last))


def error_summary(text: str, *, most: int = _MAX_CHARACTERS) -> str:
    """Return the first error lines of a program's output, or else its last lines. No line is cut at its beginning."""
    lines = _joined_lines(text)
    chosen = _error_lines(lines)[:_MAX_LINES] or _last_lines(lines)
    summary = " | ".join(chosen)
    if len(summary) > most:
        summary = f"{summary[:most].rsplit(maxsplit=1)[0]} …"
    return summary or "the program printed no reason."


def _joined_lines(text: str) -> list[str]:
    """Return the lines. apt continues the explanation of an error in indented lines, which stay with it."""
    lines: list[str] = []
    for line in filter(str.strip, text.split("\n")):
        if lines and lines[-1].startswith("E: ") and line.startswith("   "):
            lines[-1] += f" {line.strip()}"
        else:
            lines.append(line.strip())
    return lines


def _error_lines(lines: Sequence[str]) -> list[str]:
    details = [line for line in lines if any(phrase in line for phrase in _DETAILS)]
    reasons: dict[tuple[str, ...], str] = {}
    for line, following in zip(lines, (*lines[1:], ""), strict=False):
        if not _REASON.match(line):
            continue
        if line.endswith(":") and following not in details:  # dpkg gives the reason on the next line
            line = f"{line} {following}".rstrip()
        reasons.setdefault(tuple(line.split()[:_SAME_WORDS]), line)
    return list(dict.fromkeys((*details, *reasons.values())))


def _last_lines(lines: Sequence[str]) -> list[str]:
    chosen = list(lines[-_MAX_LINES:])
    while len(chosen) > 1 and sum(map(len, chosen)) > _MAX_CHARACTERS:
        del chosen[0]
    return chosen
