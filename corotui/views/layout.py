"""Styled lines, with wrapping and column layout. Everything on the screen is built from them.

This module needs no terminal. Commands print `Row.line.plain`.
"""

import textwrap
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from dataclasses import field, replace
from functools import cached_property
from itertools import groupby, starmap, zip_longest
from typing import Literal

from corotui.classes import dataclass
from corotui.cluster.known_secrets import KNOWN_SECRETS
from corotui.cluster.phrasing import format_age
from corotui.cluster.suggestions import NO_TARGET, Target
from corotui.cluster.text import display_width, outgoing_line, truncate_to_width
from corotui.memory import line_cache

StyleName = Literal[
    "",
    "accent",
    "verified",
    "broken",
    "needs",
    "context",
    "strong",
    "key",
    "rule",
    "selected",
    "edge",
    "alarm",
    "caution",
    "working",
]
"""Semantic style names.

The theme defines their appearance: "verified" is green, "broken" red, and "needs" (attention) yellow. "alarm",
"caution" and "working" are bars with a red, yellow and accent background. "edge" is for the brackets
around a "selected" text, which only a terminal without colors shows.
"""
Piece = tuple[str, StyleName]

WIDE = 110  # minimum page width, in cells, for a two-column layout
STALE_AFTER = 10.0  # seconds without a response after which monitored data counts as stale


def _visible(text: str) -> tuple[str, int]:
    """Return the text with secrets redacted and control characters escaped, and its width in cells."""
    return _cached_visible(text, KNOWN_SECRETS.version)


@line_cache  # consecutive frames share most of their few hundred texts
def _cached_visible(text: str, _secrets_version: int) -> tuple[str, int]:
    text = outgoing_line(text)
    return text, display_width(text)


class StyledLine:
    """An immutable line of styled pieces: `StyledLine("plain", ("red", "broken"), other_line)`.

    Control and invisible characters are replaced by their code points here, whatever the source of the text.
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
        """Build a line from pieces that are already escaped. Escaping truncated text again could change it."""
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
        """Return at most `width` cells of the line, ending in "…" if it was truncated."""
        if self.width <= width:
            return self
        if width <= 0:
            return EMPTY_LINE
        kept: list[Piece] = []
        available = width - 1
        for text, style in self.pieces:
            cells = display_width(text)
            if cells > available:
                kept.append((truncate_to_width(text, available) + "…", style))
                break
            kept.append((text, style))
            available -= cells
        return self._of_pieces(kept)

    def pad(self, width: int, align: Literal["left", "right"] = "left") -> StyledLine:
        """Return the line truncated or padded to exactly `width` cells."""
        line = self.truncate(width)
        blanks = " " * (width - line.width)
        return StyledLine(line, blanks) if align == "left" else StyledLine(blanks, line)

    def styled(self, style: StyleName) -> StyledLine:
        """Return a copy of the line with one style applied to all of its text."""
        return self._of_pieces([(self.plain, style)] if self.pieces else [])

    def wrap(self, text: str, width: int, *, style: StyleName = "", indent: int | None = None) -> list[StyledLine]:
        """Return this line followed by `text`, wrapped at spaces into lines of at most `width` cells.

        Continuation lines are indented by `indent` spaces, or else aligned with the text. An overlong word is split
        rather than truncated, because it may be a path that the operator needs.
        """
        most = max(width - 8, width // 2)  # maximum width of the prefix
        first = self.truncate(most)
        text, cells = _visible(text)
        lines = textwrap.wrap(
            text,
            max(1, width if cells == len(text) else width // 2),  # textwrap ignores double-width characters
            initial_indent=" " * first.width,
            subsequent_indent=" " * min(first.width if indent is None else indent, most),
            break_on_hyphens=False,
        ) or [""]
        head = [self._of_pieces([*first.pieces, (lines[0][first.width :], style)])]
        return head + [self._of_pieces([(line, style)]) for line in lines[1:]]


def faint(text: str) -> StyledLine:
    """Return text in the dim style for secondary information."""
    return StyledLine((text, "context"))


EMPTY_LINE = StyledLine()
BLANK: Piece = (" ", "")
Cell = StyledLine | str
Value = Cell | float | None
"""The value of a table cell. None is an empty cell."""


@dataclass(slots=True)
class Row:
    """One row of text on a console page."""

    line: StyledLine
    about: object = None
    """The subject of the row, such as a node name, link or event.

    Adjacent rows with the same subject form one selectable item, which stays selected when the page is rendered again.
    The cursor skips rows without a subject.
    """
    item_width: int | None = None
    """The number of cells that are highlighted when the item is selected, or None for the whole line."""


BLANK_ROW = Row(EMPTY_LINE)


class LazyRow(Row):
    """A row that is rendered only when it becomes visible, because a log has thousands of rows."""

    _render: Callable[[], StyledLine]

    def __init__(self, render: Callable[[], StyledLine], about: object) -> None:
        self._render = render
        self.about = about
        self.item_width = None

    __eq__ = object.__eq__  # comparing the contents would render every row

    @cached_property
    def line(self) -> StyledLine:  # type: ignore[override]  # a lazy property in place of the field
        return self._render()


def spread(left: Cell, right: Cell, width: int) -> StyledLine:
    """Return `left` and `right` aligned to the two ends of `width` cells. `left` is truncated if they do not fit."""
    left = StyledLine(left)
    right = StyledLine(right)
    available = width - right.width
    if available <= 1:
        return left.truncate(width) if right.width > width else right
    return StyledLine(left.pad(available - 1), " ", right)


def table_row(cells: Sequence[Cell], widths: Sequence[int], *, right_aligned: Container[int] = ()) -> StyledLine:
    """Return cells separated by two spaces. `right_aligned` holds the indexes of right-aligned columns."""
    parts: list[Cell] = []
    for number, (cell, width) in enumerate(zip(cells, widths, strict=True)):
        parts += ["  ", StyledLine(cell).pad(width, "right" if number in right_aligned else "left")]
    return StyledLine(*parts[1:])


def fit_widths(preferred: Sequence[int], total: int, *, gap: int = 2) -> list[int]:
    """Return column widths that fit into `total` cells, including `gap` cells between columns.

    The widest columns shrink first. No column shrinks below 4 cells, even if the table then does not fit.
    """
    widths = list(preferred)
    spare = total - sum(widths) - gap * (len(widths) - 1)
    while spare < 0 and max(widths) > 4:
        widths[widths.index(max(widths))] -= 1
        spare += 1
    return widths


GLYPHS: Mapping[str, Piece] = {
    "todo": ("·", "context"),
    "busy": ("◐", "accent"),
    "running": ("▸", "accent"),
    "waiting": ("▸", "accent"),
    "done": ("✓", "verified"),
    "skipped": ("✓", "context"),
    "needs": ("!", "needs"),
    "failed": ("✗", "broken"),
    "untested": ("?", "needs"),
    "stale": ("~", "context"),
    "ok": ("✓", "verified"),
    "info": ("·", "context"),
    "warning": ("!", "needs"),
    "error": ("✗", "broken"),
    "up": ("●", "verified"),
    "primary": ("★", "accent"),
    "partly": ("◐", "needs"),
    "down": ("○", "broken"),
    "old": ("~", "needs"),
    "none": ("—", "context"),
}
"""Maps each severity, and each state of a step, task or link, to a symbol that is one cell wide."""
SPARKS = "▁▂▃▄▅▆▇█"
"""The eight bar heights of a sparkline, lowest first."""


_ASCII = str.maketrans("✓▸·✗●○◐─│▌—↓…→←–“”‘’×±µ▁▂▃▄▅▆▇█★▾└━┄▲", "+>.x*o%-||-v.><-\"\"''x~u__::||==#v`=-^")
_ASCII |= str.maketrans("╭╮╰╯┬┴┼┷┿┊╌■□◆░•", "+++++++++:.#o*.*")


def to_ascii(text: str) -> str:
    """Replace each non-ASCII character with one ASCII character, or with "?" if it has no equivalent."""
    return text.translate(_ASCII).encode("ascii", "replace").decode()


def mark(state: str) -> StyledLine:
    """Return the glyph of a state, followed by a space."""
    return StyledLine(GLYPHS[state], " ")


def line_of(cells: Iterable[Piece]) -> StyledLine:
    """Return cells as a line with as few pieces as possible."""
    runs = [("".join(text for text, _ in run), style) for style, run in groupby(cells, key=lambda cell: cell[1])]
    return StyledLine(*runs)


def bar_cell(share: float, row: int, height: int) -> str:
    """Return one cell of a bar that fills a share of the height. Row 0 is the lowest, where any value is visible."""
    eighths = min(len(SPARKS), max(1, round(share * height * len(SPARKS))) - row * len(SPARKS))
    return SPARKS[eighths - 1] if eighths > 0 else ""


def _to_line(cell: Value) -> StyledLine:
    if isinstance(cell, StyledLine):
        return cell
    return StyledLine("" if cell is None else str(cell))


@dataclass(frozen=True, slots=True)
class RenderContext:
    """The width and time for one rendering pass."""

    width: int
    """The maximum width of a line, in cells."""
    now: float
    """The current Unix time on the operator's machine."""
    target: Target = NO_TARGET
    """The cluster that suggested commands refer to."""
    shows_commands: bool = False
    """True if the operator has asked for the shell commands that corotui runs."""
    changed_keys: Mapping[str, str] = field(default=frozendict(), compare=False)
    """What keys.toml has made of the screen's default keys."""

    def key(self, default: str) -> str:
        """Return the key that a sentence must name for the action with this default key."""
        return self.changed_keys.get(default, default)

    @property
    def measure(self) -> int:
        """The width used for lines that have both left-aligned and right-aligned text.

        The width is limited so that the two texts stay close together on a wide screen.
        """
        return min(self.width, 100)

    def ago(self, timestamp: float) -> str:
        """Return the age of a Unix timestamp, such as "4 s ago".

        Ages over 10 s are rounded down to a multiple of 10 s, so that an idle screen is rarely redrawn.
        """
        age = self.now - timestamp
        return f"{format_age(age if age < 10 else age // 10 * 10)} ago"

    def text(self, *texts: str, style: StyleName = "", first: Cell = "", indent: int | None = None) -> list[Row]:
        """Return each text as wrapped rows, prefixed with `first`. See `StyledLine.wrap` for `indent`."""
        texts = tuple(map(self.target.complete, texts))
        start = StyledLine(first)
        return [Row(line) for text in texts for line in start.wrap(text, self.width, style=style, indent=indent)]

    def note(self, *texts: str, first: Cell = "") -> list[Row]:
        """Return explanatory texts as wrapped rows in the dim style."""
        return self.text(*texts, style="context", first=first)

    def table(
        self,
        heads: Sequence[str],
        lines: Iterable[Sequence[Value]],
        about: Iterable[object] = (),
        *,
        right_aligned: Container[int] = (),
    ) -> list[Row]:
        """Return a table with a heading row. `about` holds the object that each following row represents.

        Columns are as wide as their contents, and shrink if the table is wider than the page.
        """
        table = [[_to_line(cell) for cell in cells] for cells in (heads, *lines)]
        widths = fit_widths([max(cell.width for cell in column) for column in zip(*table, strict=True)], self.width)
        head, *shown = (table_row(cells, widths, right_aligned=right_aligned).truncate(self.width) for cells in table)
        return [Row(head.styled("context")), *starmap(Row, zip_longest(shown, about))]

    def side_by_side(
        self, left: Callable[[RenderContext], Sequence[Row]], right: Callable[[RenderContext], Sequence[Row]]
    ) -> list[Row]:
        """Return two pages side by side if the width allows it, otherwise one below the other.

        When they are side by side, only the items of the left page are selectable.
        """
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
        """Return a horizontal line across the full width, with an optional title."""
        text = f" {title} " if title else ""
        return StyledLine(("──", "rule"), (text, "strong"), ("─" * (self.width - len(text) - 2), "rule"))


def item(about: object, *parts: Sequence[Row]) -> list[Row]:
    """Group the rows into one selectable item. `about` is the object that the item represents."""
    return [replace(row, about=about) for part in parts for row in part]


def sections(*parts: Sequence[Row]) -> list[Row]:
    """Return the non-empty parts of a page, separated by blank rows."""
    return [row for part in parts if part for row in (BLANK_ROW, *part)][1:]


def plain_text(rows: Iterable[Row]) -> str:
    """Return rows as text."""
    return "\n".join(row.line.plain.rstrip() for row in rows)


def cut_rows(rows: list[Row], most: int, context: RenderContext) -> list[Row]:
    """Return the first rows of a text. The last one ends with an ellipsis if the text goes on."""
    if len(rows) <= most:
        return rows
    last = StyledLine(rows[most - 1].line, " …").truncate(context.width)
    return [*rows[: most - 1], Row(last)]
