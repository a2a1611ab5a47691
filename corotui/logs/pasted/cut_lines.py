"""Recognize the lines that a pager or a terminal has cut, and keep only what is certain of them.

less ends such a line with ">". `journalctl --no-full` and `systemctl status` replace a part of it with an ellipsis.
"""

from collections.abc import Sequence
from dataclasses import replace

from corotui.logs.model import LogEvent
from corotui.logs.parser import PROGRAMS
from corotui.logs.phrase_search import shape_of
from corotui.logs.recognize import message_event
from corotui.logs.text_input import TextLine
from corotui.patterns import regex

_ELLIPSIS = "…"
_WIDTHS = range(40, 251)
_OWN_BRACKET = regex(r"<[^<>]*>$|[-=/]>$")
"""The end of a line that was not cut, such as "<null>"."""
_DOTS = regex(r"\.\.\.(?=.{3,30}$)")


def trim_cut_lines(lines: list[TextLine]) -> tuple[list[TextLine], int]:
    """Return the lines with each cut line reduced to what is certain, and the number of cut lines."""
    logged = [line for line in lines if line.parsed]
    cuts = _at_ellipsis(logged) or _at_pager_mark(logged) or _at_longest(logged)
    trimmed = [_trimmed(line, cuts[line]) if line in cuts else line for line in lines] if cuts else lines
    return trimmed, len(cuts)


def _at_ellipsis(lines: Sequence[TextLine]) -> dict[TextLine, int]:
    marked = [line for line in lines if _ELLIPSIS in line.text and not _is_own_ellipsis(line)]
    return {line: line.text.index(_ELLIPSIS) for line in marked} | _at_pager_mark(lines) if marked else {}


def _is_own_ellipsis(line: TextLine) -> bool:
    program = line.parsed.program if line.parsed else ""
    return program not in PROGRAMS or (program == "systemd" and line.text.endswith(_ELLIPSIS))


def _at_pager_mark(lines: Sequence[TextLine]) -> dict[TextLine, int]:
    marked = [line for line in lines if line.text.rstrip().endswith(">")]
    clear = [line for line in marked if _width(line) in _WIDTHS and not _OWN_BRACKET.search(line.text.rstrip())]
    if not clear:
        return {}
    is_widest = max(map(_width, clear)) >= max(map(_width, lines))
    if not is_widest and _count_distinct(clear) < 3:
        return {}
    width = min(map(_width, clear))
    return {line: len(line.text.rstrip()) - 1 for line in marked if _width(line) >= width}


def _at_longest(lines: Sequence[TextLine]) -> dict[TextLine, int]:
    """Find cuts that have three dots or no mark. Many different messages then have exactly the greatest length."""
    width = max(map(_width, lines), default=0)
    widest = [line for line in lines if _width(line) == width]
    if width not in _WIDTHS:
        return {}
    dotted = {line: dots.start() for line in widest if (dots := _DOTS.search(line.text))}
    # Some messages have dots of their own, before a space. A cut rarely falls there, and affects several lines.
    is_own = _count_distinct(widest) == 1 and all(line.text[start + 3] == " " for line, start in dotted.items())
    if len(dotted) >= len(widest) / 2 and not is_own and not all(map(_is_own_ellipsis, dotted)):
        return dotted
    if _count_distinct(widest) < 4 or len(widest) < 0.15 * len(lines):
        return {}
    # A line that was cut after a space is one character shorter.
    return {line: _width(line) for line in lines if _width(line) >= width - 1}


def _width(line: TextLine) -> int:
    return len(line.text.rstrip())


def _count_distinct(lines: Sequence[TextLine]) -> int:
    return len({shape_of(line.parsed.text.encode("utf-8", "replace")) for line in lines if line.parsed})


def _trimmed(line: TextLine, cut: int) -> TextLine:
    """Drop the incomplete word. If the missing words could change the event, drop the whole message."""
    whole_words = TextLine(line.number, f"{line.text[:cut].rpartition(' ')[0].rstrip()} {_ELLIPSIS}")
    parsed = whole_words.parsed
    if parsed is None:
        return whole_words
    event = message_event(parsed.program, parsed.text)
    shorter = parsed.text.removesuffix(_ELLIPSIS).rstrip().rpartition(" ")[0]
    if event is None or _is_certain(event, message_event(parsed.program, f"{shorter} {_ELLIPSIS}")):
        return whole_words
    return TextLine(line.number, whole_words.text.removesuffix(parsed.text) + _ELLIPSIS)


def _is_certain(event: LogEvent, without_last_word: LogEvent | None) -> bool:
    """True if the event has no result and no list of nodes, and if the words next to the cut do not matter."""
    if event.ok is not None or event.ring or event.members or event.left or without_last_word is None:
        return False
    if _ELLIPSIS in (event.target, event.actor, event.origin, event.resource, event.device, event.unit, event.user):
        return False
    return replace(without_last_word, line=event.line, detail=event.detail) == event
