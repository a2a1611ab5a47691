"""Sentences for people, which a terminal would otherwise break in the middle of a word."""

from corotui.cluster.text import display_width
from corotui.patterns import regex

_MARGIN = regex(r" *(?:[✗!✓·-] |\d+\. )?")  # the indent, and a severity mark or a list's label
# A command stays on one line, because a line break would end it when it is pasted.
_WORD = regex(r"( *)((?:`[^`]*`|(?<=: )corotui .*|[^ ])+)")


class Prose(str):
    """A line that `Output` wraps on a terminal. In a pipe it stays one line, because programs search it."""

    __slots__ = ()


def wrap_prose(text: str, width: int) -> list[str]:
    """Break a line at spaces, with a hanging indent. A word or a command that is too long is left to the terminal."""
    margin = _MARGIN.match(text)
    assert margin is not None
    line = margin[0]
    lines = []
    for gap, word in _WORD.findall(text, margin.end()):
        if gap and display_width(line + gap + word) > width:
            lines.append(line)
            line = " " * margin.end() + word
        else:
            line += gap + word
    return [*lines, line]
