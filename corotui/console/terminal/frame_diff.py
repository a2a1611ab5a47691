"""Writes only the cells that have changed since the last frame.

Textual 8.2.8 writes whole widgets even if their cells are unchanged, which takes seconds per dialog on a slow
connection. Every cell passes through this module, so it also replaces control characters, whichever widget drew them.
"""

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
from corotui.memory import line_cache

_GAP = 5  # rewriting this many unchanged cells costs no more than a sequence that skips them
_ERASED = 4  # minimum number of trailing spaces that are erased with a sequence instead of being written


Cell = tuple[str, str]
"""A character and the escape sequence of its style. The second cell of a double-width character holds ""."""


def erases_in_color(environ: Mapping[str, str]) -> bool:
    """True if the terminal erases with the current background color. GNU screen uses its default background."""
    return not environ.get("TERM", "").startswith("screen") or "TMUX" in environ


class FrameDiff:
    """Tracks the terminal's contents and computes the output that updates them."""

    def __init__(self, *, color_erase: bool) -> None:
        """Start with no previous frame.

        `color_erase` is True if the terminal erases with the current background color.
        """
        self._color_erase = color_erase
        self._shown: Sequence[Strip] = ()
        self._style_sequence = ""  # the last style sequence that was written

    def reset(self) -> None:
        """Forget the last frame, so that the next one is written in full."""
        self._shown = ()
        self._style_sequence = ""

    def changes(self, lines: Sequence[Strip], console: Console, cursor: Offset) -> str:
        """Return the output that makes the terminal show these lines, or "" if it already shows them.

        `cursor` is the final cursor position. The cursor is hidden, but input methods open their window there.
        """
        parts: list[str] = []
        shown = self._shown
        if [line.cell_length for line in shown] != [line.cell_length for line in lines]:
            style = next(iter(lines[-1])).style if lines and self._color_erase else None
            parts += self._set(_style_sequence(style, console)), "\x1b[2J"
            shown = [Strip([Segment(" " * line.cell_length, style)]) for line in lines]
        for y, (before, now) in enumerate(zip(shown, lines, strict=True)):
            if now is before or now == before:
                continue
            cells = _cells(now, console)
            text_end = _text_end(cells) if self._color_erase else len(cells)
            for start, end in _differing(_cells(before, console), cells):
                parts.append(f"\x1b[{y + 1};{start + 1}H")
                for sequence, run in groupby(cells[start : min(end, text_end)], itemgetter(1)):
                    parts += self._set(sequence), "".join(character for character, _ in run)
                if end > text_end:
                    parts += self._set(cells[-1][1]), "\x1b[K"
                    break
        self._shown = lines
        return "".join([*parts, f"\x1b[{cursor.y + 1};{cursor.x + 1}H"]) if parts else ""

    def _set(self, sequence: str) -> str:
        known = self._style_sequence
        self._style_sequence = sequence
        return "" if sequence == known else sequence


def _cells(line: Strip, console: Console) -> list[Cell]:
    return [cell for text, style, _ in line for cell in _split(text, _style_sequence(style, console))]


@line_cache
def _split(text: str, sequence: str) -> tuple[Cell, ...]:
    """Split text into cells. U+FFFD replaces control and invisible characters."""
    cells: list[Cell] = []
    for character in text:
        width = cell_len(character)
        if is_plain(character):
            cells += [(part, sequence) for part in (character, "")[:width]]
        else:
            cells += [("\ufffd", sequence)] * width
    return tuple(cells)


@lru_cache(maxsize=1024)
def _style_sequence(style: Style | None, console: Console) -> str:
    """Return the escape sequence that rich writes to select a style."""
    if style is None:
        return "\x1b[0m"
    codes = Strip([Segment("x", style.clear_meta_and_links())]).render(console).partition("x")[0][2:-1]
    return f"\x1b[0;{codes}m"


def _text_end(cells: Sequence[Cell]) -> int:
    """Return the column at which the line's trailing spaces begin, so that one erase sequence can replace them.

    The spaces must all have the same style. Short runs are not erased, because a single space may be a cursor, whose
    style an erased cell cannot have.
    """
    end = len(cells)
    last = cells[-1]
    while end and cells[end - 1] == last:
        end -= 1
    return end if last[0] == " " and len(cells) - end >= _ERASED else len(cells)


def _differing(before: Sequence[Cell], now: Sequence[Cell]) -> Iterator[tuple[int, int]]:
    """Yield the (start, end) column ranges in which two lines differ. `end` is exclusive."""
    start = end = -1
    for x, (old, new) in enumerate(zip(before, now, strict=False)):  # lengths can differ for multi-code-point glyphs
        if old != new:
            if end >= 0 and x > end + _GAP:
                yield start, end
                start = -1
            start = x if start < 0 else start
            end = x + 1
    if end >= 0:
        yield start, end
