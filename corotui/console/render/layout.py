"""Lines of styled text, and how they are wrapped and put into columns. Everything on the screen is made of them.

Nothing here needs a terminal: `Row.line.plain` is the text that a verb prints.
"""

from __future__ import annotations

import textwrap
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, lru_cache
from itertools import starmap, zip_longest
from typing import Literal

from corotui.cluster.phrasing import format_age
from corotui.cluster.text import cut_to_width, display_width, outgoing_line

StyleName = Literal["", "accent", "broken", "needs", "context", "strong", "key", "rule"]
"""Styles by meaning; the theme says what each looks like. "broken" is red, "needs" (attention) is yellow."""
Piece = tuple[str, StyleName]

WIDE = 110  # cells of a page from which on two things stand beside each other
STALE_AFTER = 10.0  # seconds without an answer after which something that is watched counts as stale


@lru_cache(maxsize=4096)  # a frame has the same few hundred texts as the last one
def _visible(text: str) -> tuple[str, int]:
    """A text as the screen shows it, and the cells that it takes."""
    text = outgoing_line(text)
    return text, display_width(text)


class StyledLine:
    """Pieces of text, each with a style: `StyledLine("plain", ("red", "broken"), other_line)`. Immutable.

    All text is made visible here, wherever it comes from: control and invisible characters as code points.
    """

    __slots__ = ("pieces", "width")
    pieces: tuple[Piece, ...]
    width: int

    def __init__(self, *parts: str | Piece | StyledLine) -> None:
        pieces: list[Piece] = []
        width = 0
        for part in parts:
            if isinstance(part, StyledLine):
                pieces += part.pieces
                width += part.width
                continue
            piece: Piece = (part, "") if isinstance(part, str) else part
            if piece[0]:
                text, cells = _visible(piece[0])
                pieces.append((text, piece[1]))
                width += cells
        self.pieces = tuple(pieces)
        self.width = width

    @classmethod
    def _of_pieces(cls, pieces: Iterable[Piece]) -> StyledLine:
        """A line of pieces that are visible already. Made visible again, half of a cut word could look otherwise."""
        line = cls.__new__(cls)
        line.pieces = tuple([piece for piece in pieces if piece[0]])
        line.width = sum([display_width(text) for text, _ in line.pieces])
        return line

    @property
    def plain(self) -> str:
        """The text without styles."""
        return "".join(text for text, _ in self.pieces)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, StyledLine) and self.pieces == other.pieces

    def truncate(self, width: int) -> StyledLine:
        """Returns at most `width` cells of the line, with "…" at the end if it was longer."""
        if self.width <= width:
            return self
        if width <= 0:
            return EMPTY_LINE
        kept: list[Piece] = []
        available = width - 1
        for text, style in self.pieces:
            cells = display_width(text)
            if cells > available:
                kept.append((cut_to_width(text, available) + "…", style))
                break
            kept.append((text, style))
            available -= cells
        return self._of_pieces(kept)

    def pad(self, width: int, align: Literal["left", "right"] = "left") -> StyledLine:
        """Returns the line cut or filled to exactly `width` cells."""
        line = self.truncate(width)
        blanks = " " * (width - line.width)
        return StyledLine(line, blanks) if align == "left" else StyledLine(blanks, line)

    def styled(self, style: StyleName) -> StyledLine:
        """Returns the whole line in one style."""
        return self._of_pieces([(self.plain, style)] if self.pieces else [])

    def wrap(self, text: str, width: int, *, style: StyleName = "", indent: int | None = None) -> list[StyledLine]:
        """Returns this line with a text behind it, broken at blanks into lines of at most `width` cells.

        The other lines begin with `indent` blanks; without it below the text. A word that is too long for a line is cut
        into pieces, not truncated: it may be a path that the operator needs.
        """
        most = max(width - 8, width // 2)  # cells before the text
        first = self.truncate(most)
        text, cells = _visible(text)
        lines = textwrap.wrap(
            text,
            max(1, width if cells == len(text) else width // 2),  # it counts characters, which may take two cells
            initial_indent=" " * first.width,
            subsequent_indent=" " * min(first.width if indent is None else indent, most),
            break_on_hyphens=False,
        ) or [""]
        whole = [self._of_pieces([*first.pieces, (lines[0][first.width :], style)])]
        return whole + [self._of_pieces([(line, style)]) for line in lines[1:]]


def faint(text: str) -> StyledLine:
    """Returns a text that only gives context."""
    return StyledLine((text, "context"))


EMPTY_LINE = StyledLine()
BLANK: Piece = (" ", "")
Cell = StyledLine | str
Value = Cell | float | None
"""What a table can show; None is an empty cell."""


@dataclass(slots=True)
class Row:
    """A line of a page."""

    line: StyledLine
    about: object = None
    """What it tells of: a node's name, a link, an event. Neighbouring rows about the same are one item, which the
    cursor selects as a whole, and on which it stays when the page is rendered again. It skips rows about nothing."""
    item_width: int | None = None
    """Cells of the line that are the item's, None for all. What stands beside them is not marked with it."""


BLANK_ROW = Row(EMPTY_LINE)


class LazyRow(Row):
    """A row that is rendered when it is seen first: a log has two thousand of them."""

    _render: Callable[[], StyledLine]

    def __init__(self, render: Callable[[], StyledLine], about: object) -> None:
        self._render = render
        self.about = about
        self.item_width = None

    __eq__ = object.__eq__  # to compare what they show would render all

    @cached_property
    def line(self) -> StyledLine:  # type: ignore[override]
        return self._render()


def spread(left: Cell, right: Cell, width: int) -> StyledLine:
    """Returns `left` and `right` at the two ends of `width` cells. If both do not fit, `left` is cut."""
    left = StyledLine(left)
    right = StyledLine(right)
    available = width - right.width
    if available <= 1:
        return left.truncate(width) if right.width > width else right
    return StyledLine(left.pad(available - 1), " ", right)


def table_row(cells: Sequence[Cell], widths: Sequence[int], *, right_aligned: Container[int] = ()) -> StyledLine:
    """Returns cells side by side, two blanks between them.

    `right_aligned`: numbers of the columns, from 0, that are aligned to the right.
    """
    parts: list[Cell] = []
    for number, (cell, width) in enumerate(zip(cells, widths, strict=True)):
        parts += ["  ", StyledLine(cell).pad(width, "right" if number in right_aligned else "left")]
    return StyledLine(*parts[1:])


def fit_widths(preferred: Sequence[int], total: int) -> list[int]:
    """Returns widths of columns, two blanks between them, that fit into `total` cells: the widest columns shrink first.

    `preferred`: the cells each column wants. None gets narrower than 4, even if they do not fit then.
    """
    widths = list(preferred)
    spare = total - sum(widths) - 2 * (len(widths) - 1)
    while spare < 0 and max(widths) > 4:
        widths[widths.index(max(widths))] -= 1
        spare += 1
    return widths


GLYPHS: Mapping[str, Piece] = {
    "todo": ("·", "context"),
    "busy": ("◐", "accent"),
    "running": ("▸", "accent"),
    "waiting": ("▸", "accent"),
    "done": ("✓", ""),
    "skipped": ("✓", "context"),
    "needs": ("!", "needs"),
    "failed": ("✗", "broken"),
    "stale": ("~", "context"),
    "ok": ("✓", ""),
    "info": ("·", "context"),
    "warning": ("!", "needs"),
    "error": ("✗", "broken"),
    "up": ("●", ""),
    "partly": ("◐", "needs"),
    "down": ("○", "broken"),
    "old": ("~", "needs"),
    "none": ("—", "context"),
}
"""State of a step, of work on a node, of a link, or severity -> its glyph, which takes one cell."""
SPARKS = "▁▂▃▄▅▆▇█"
"""Eight heights for figures over time, the lowest first."""


_ASCII = str.maketrans("✓▸·✗●○◐─│▌—↓…→←–“”‘’×±µ▁▂▃▄▅▆▇█", "+>.x*o%-||-v.><-\"\"''x~u__..--==")


def to_ascii(text: str) -> str:
    """Replaces what is not ASCII, one for one. Names and texts of nodes may hold any character: "?"."""
    return text.translate(_ASCII).encode("ascii", "replace").decode()


def mark(state: str) -> StyledLine:
    """Returns a glyph with a blank behind it, for a text to begin with."""
    return StyledLine(GLYPHS[state], " ")


def _to_line(cell: Value) -> StyledLine:
    if isinstance(cell, StyledLine):
        return cell
    return StyledLine("" if cell is None else str(cell))


@dataclass(frozen=True, slots=True)
class RenderContext:
    """Size and time for one rendering."""

    width: int
    """Cells that a line may take."""
    now: float
    """Unix seconds of the operator's clock."""

    @property
    def measure(self) -> int:
        """Cells at whose two ends texts are still read as one line."""
        return min(self.width, 100)

    def ago(self, timestamp: float) -> str:
        """Returns how long ago a time is, in Unix seconds of the same clock: "4 s ago".

        From 10 s on it changes each 10 s, so that an idle screen writes nothing meanwhile.
        """
        age = self.now - timestamp
        return f"{format_age(age if age < 10 else age // 10 * 10)} ago"

    def text(self, *texts: str, style: StyleName = "", first: Cell = "", indent: int | None = None) -> list[Row]:
        """Returns each text on as many lines as it needs. `first` stands before it; `indent`: see `StyledLine.wrap`."""
        start = StyledLine(first)
        return [Row(line) for text in texts for line in start.wrap(text, self.width, style=style, indent=indent)]

    def note(self, *texts: str, first: Cell = "") -> list[Row]:
        """Returns texts that explain what stands beside them."""
        return self.text(*texts, style="context", first=first)

    def table(
        self,
        heads: Sequence[str],
        lines: Iterable[Sequence[Value]],
        about: Iterable[object] = (),
        *,
        right_aligned: Container[int] = (),
    ) -> list[Row]:
        """Returns a heading, and a row for each line of cells. Columns are as wide as what they hold, and shrink where
        that is too much for the page. `about`: what each line tells of."""
        table = [[_to_line(cell) for cell in cells] for cells in (heads, *lines)]
        widths = fit_widths([max(cell.width for cell in column) for column in zip(*table, strict=True)], self.width)
        head, *shown = (table_row(cells, widths, right_aligned=right_aligned).truncate(self.width) for cells in table)
        return [Row(head.styled("context")), *starmap(Row, zip_longest(shown, about))]

    def side_by_side(
        self, left: Callable[[RenderContext], Sequence[Row]], right: Callable[[RenderContext], Sequence[Row]]
    ) -> list[Row]:
        """Returns two pages: beside each other where the width allows it, else one below the other. Items are those of
        the left one then."""
        if self.width < WIDE:
            return sections(left(self), right(self))
        width = (self.width - 3) // 2
        ours = left(replace(self, width=width))
        theirs = right(replace(self, width=self.width - 3 - width))
        if not theirs:
            return list(left(self))
        rule = StyledLine(" ", ("│", "rule"), " ")
        return [
            Row(StyledLine(one.line.pad(width), rule, other.line), one.about, width)
            for one, other in zip_longest(ours, theirs, fillvalue=BLANK_ROW)
        ]

    def rule(self, title: str = "") -> StyledLine:
        """Returns a rule over the whole width, with a title in it."""
        text = f" {title} " if title else ""
        return StyledLine(("──", "rule"), (text, "strong"), ("─" * (self.width - len(text) - 2), "rule"))


def item(about: object, *parts: Sequence[Row]) -> list[Row]:
    """Returns rows as one item: they all tell of the same."""
    return [replace(row, about=about) for part in parts for row in part]


def sections(*parts: Sequence[Row]) -> list[Row]:
    """Returns the parts of a page with an empty row between them. Those without rows are left out."""
    return [row for part in parts if part for row in (BLANK_ROW, *part)][1:]


def plain_text(rows: Iterable[Row]) -> str:
    """Returns rows as text."""
    return "\n".join(row.line.plain.rstrip() for row in rows)
