"""Writes to the terminal only the cells that differ from those that it shows.

Textual writes whole widgets, whether their cells changed or not: a dialog costs 42 kB at 80x24, which takes four
seconds on a line of 100 kbit/s (Textual 8.2.8). As every cell passes here, this is also where a character that the
terminal would obey is replaced, whichever widget has drawn it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import groupby
from operator import itemgetter

from rich.cells import cell_len
from rich.console import Console
from rich.segment import Segment
from rich.style import Style
from textual.geometry import Offset
from textual.strip import Strip

from corotui.cluster.text import is_plain

_GAP = 5  # unchanged cells that are written again: a sequence that jumps over them would be as long
_ERASED = 4  # so many blanks at the end of a line are erased by a sequence, fewer are written


Cell = tuple[str, str]
"""A character, and the sequence that tells the terminal how it looks. The character is "" in the second cell of one
that is two cells wide."""


def erases_in_colour(environ: Mapping[str, str]) -> bool:
    """Whether the terminal erases with the background that is set. GNU screen takes its own."""
    return not environ.get("TERM", "").startswith("screen") or "TMUX" in environ


class FrameDiff:
    """Remembers what the terminal shows."""

    def __init__(self, *, colour_erase: bool) -> None:
        """`colour_erase`: whether the terminal erases with the background that is set."""
        self._colour_erase = colour_erase
        self._shown: Sequence[Strip] = ()
        self._look = ""  # the last sequence that set colours and style

    def reset(self) -> None:
        """Forgets the last frame: the terminal may show anything, so the next frame is written as a whole."""
        self._shown = ()
        self._look = ""

    def changes(self, lines: Sequence[Strip], console: Console, cursor: Offset) -> str:
        """Returns the sequence that makes the terminal show these lines; "" if it shows them already.

        `cursor`: where the terminal's cursor goes. It is hidden, but an input method opens its window there.
        """
        parts: list[str] = []
        shown = self._shown
        if [line.cell_length for line in shown] != [line.cell_length for line in lines]:
            style = next(iter(lines[-1])).style if lines and self._colour_erase else None
            parts += self._set(_look(style, console)), "\x1b[2J"
            shown = [Strip([Segment(" " * line.cell_length, style)]) for line in lines]
        for y, (before, now) in enumerate(zip(shown, lines, strict=True)):
            if now is before or now == before:
                continue
            cells = _cells(now, console)
            text_end = _text_end(cells) if self._colour_erase else len(cells)
            for start, end in _differing(_cells(before, console), cells):
                parts.append(f"\x1b[{y + 1};{start + 1}H")
                for look, run in groupby(cells[start : min(end, text_end)], itemgetter(1)):
                    parts += self._set(look), "".join(character for character, _ in run)
                if end > text_end:
                    parts += self._set(cells[-1][1]), "\x1b[K"
                    break
        self._shown = lines
        return "".join([*parts, f"\x1b[{cursor.y + 1};{cursor.x + 1}H"]) if parts else ""

    def _set(self, look: str) -> str:
        known = self._look
        self._look = look
        return "" if look == known else look


def _cells(line: Strip, console: Console) -> list[Cell]:
    return [cell for text, style, _ in line for cell in _split(text, _look(style, console))]


@lru_cache(maxsize=8192)
def _split(text: str, look: str) -> tuple[Cell, ...]:
    """Splits text into cells. U+FFFD replaces each character that a terminal would obey or hide."""
    cells: list[Cell] = []
    for character in text:
        width = cell_len(character)
        if is_plain(character):
            cells += [(part, look) for part in (character, "")[:width]]
        else:
            cells += [("\ufffd", look)] * width
    return tuple(cells)


@lru_cache(maxsize=1024)
def _look(style: Style | None, console: Console) -> str:
    """The sequence that sets a style: what rich writes before a character of that style."""
    if style is None:
        return "\x1b[0m"
    codes = Strip([Segment("x", style.clear_meta_and_links())]).render(console).partition("x")[0][2:-1]
    return f"\x1b[0;{codes}m"


def _text_end(cells: Sequence[Cell]) -> int:
    """The column from which on the line can be erased: there are only blanks of one look. A single one may be a cursor,
    whose look no erased cell has."""
    end = len(cells)
    last = cells[-1]
    while end and cells[end - 1] == last:
        end -= 1
    return end if last[0] == " " and len(cells) - end >= _ERASED else len(cells)


def _differing(before: Sequence[Cell], now: Sequence[Cell]) -> Iterator[tuple[int, int]]:
    """Where a line differs: the first column, and the column after the last."""
    start = end = -1
    for x, (old, new) in enumerate(zip(before, now, strict=False)):  # a sign of several code points may count otherwise
        if old != new:
            if end >= 0 and x > end + _GAP:
                yield start, end
                start = -1
            start = x if start < 0 else start
            end = x + 1
    if end >= 0:
        yield start, end
