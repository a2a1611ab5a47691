"""Turns what Textual has rendered into whole lines, and dims the page behind a dialog."""

from collections.abc import Callable
from functools import lru_cache
from itertools import accumulate
from typing import Any

from rich.segment import Segment
from rich.style import Style
from textual._compositor import ChopsUpdate, LayoutUpdate
from textual.color import Color
from textual.renderables.background_screen import BackgroundScreen
from textual.screen import Screen
from textual.strip import Strip
from textual.style import Style as TextStyle
from textual.visual import RenderOptions, Visual


class Frame:
    """The lines of a screen, with the pieces into which Textual has cut them at the edges of widgets."""

    def __init__(self, update: LayoutUpdate, restrict: Callable[[Strip], Strip]) -> None:
        """`restrict` is applied to each line."""
        self._restrict = restrict
        self._pieces = [list(line) for line in update.strips]
        self.lines = [restrict(Strip.join(pieces)) for pieces in self._pieces]

    def apply(self, update: object) -> bool:
        """Apply a partial update. Return False for another kind, or if widgets have moved."""
        if update is None:
            return True
        if not isinstance(update, ChopsUpdate) or len(update.chops) != len(self._pieces):
            return False
        lines = list(self.lines)  # the previous list may be compared with the new one
        for y, left, right in update.spans:
            if not 0 <= y < len(lines):
                continue
            pieces = self._pieces[y]
            ends = update.chop_ends[y]
            if list(accumulate(piece.cell_length for piece in pieces)) != ends:
                return False
            for index, (start, strip) in enumerate(update.chops[y].items()):
                if strip is not None and start < right and ends[index] > left:  # the other pieces are not valid
                    pieces[index] = strip
            lines[y] = self._restrict(Strip.join(pieces))
        self.lines = lines
        return True


class Backdrop(Visual):
    """A dimmed screen. Textual's `BackgroundScreen` blends each piece of text anew, which takes 0.1 s at 160x48."""

    def __init__(self, screen: Screen[Any], color: Color) -> None:  # Any: as in Textual
        self._screen = screen
        self._color = color

    def render_strips(self, width: int, height: int | None, style: TextStyle, options: RenderOptions) -> list[Strip]:
        lines = []
        for line in self._screen._compositor.render_strips():
            segments = [Segment(segment.text, _dimmed(segment.style, self._color)) for segment in line]
            lines.append(Strip(segments, line.cell_length))
        return lines

    def get_optimal_width(self, rules: object, container_width: int) -> int:
        return container_width

    def get_height(self, rules: object, width: int) -> int:
        return self._screen.size.height


@lru_cache(maxsize=1024)
def _dimmed(style: Style | None, color: Color) -> Style | None:
    (segment,) = BackgroundScreen.process_segments([Segment("", style)], color)
    return segment.style
