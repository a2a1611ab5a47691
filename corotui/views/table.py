"""Tables that are defined by a list of columns, so that each heading stays with its value."""

from collections.abc import Callable, Iterable, Sequence

from corotui.classes import dataclass
from corotui.views.layout import RenderContext, Row, Value


@dataclass(frozen=True)
class Column[T]:
    """A heading, and the function that returns the cell of an item."""

    heading: str
    value: Callable[[T], Value]
    right_aligned: bool = False


def render_table[T](columns: Sequence[Column[T]], items: Iterable[T], context: RenderContext) -> list[Row]:
    """Return the row of headings, then a row for each item."""
    headings = [column.heading for column in columns]
    cells = [[column.value(item) for column in columns] for item in items]
    right_aligned = [index for index, column in enumerate(columns) if column.right_aligned]
    return context.table(headings, cells, right_aligned=right_aligned)
