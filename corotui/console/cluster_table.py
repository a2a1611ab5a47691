"""The table of the cluster list."""

from collections.abc import Mapping
from pathlib import Path
from typing import ClassVar

from rich.text import Text
from textual.binding import Binding, BindingType
from textual.message import Message
from textual.strip import Strip
from textual.widgets import DataTable

from corotui.console.render.clusters import Cells
from corotui.console.render.layout import EMPTY_LINE, Row, StyledLine
from corotui.console.terminal.app import ConsolePart
from corotui.console.themes import Palette
from corotui.console.widgets import filter_rows


class ClusterTable(ConsolePart, DataTable[Text], inherit_css=False, inherit_bindings=False):
    """A row for each cluster. Enter is left to the screen, because keys.toml can move it."""

    COMPONENT_CLASSES: ClassVar[set[str]] = DataTable.COMPONENT_CLASSES
    DEFAULT_CSS = """
    ClusterTable { width: 1fr; height: 1fr; overflow-x: hidden; overflow-y: scroll; color: $foreground; }
    ClusterTable > .datatable--cursor { background: $button; }
    ClusterTable > .datatable--hover { background: $panel; }
    ClusterTable:ansi > .datatable--cursor { text-style: bold; }
    """
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("up,k", "cursor_up", show=False),
        Binding("down,j", "cursor_down", show=False),
        Binding("pageup", "page_up", show=False),
        Binding("pagedown", "page_down", show=False),
        Binding("home,g", "scroll_top", show=False),
        Binding("end,G", "scroll_bottom", show=False),
    ]

    class Filtered(Message):
        """The message that is posted when the filter changes."""

    def __init__(self) -> None:
        super().__init__(cursor_type="row", cursor_foreground_priority="renderable")
        self.filter_text = ""
        """See `filter_rows`."""
        self._headings: Cells = ()
        self._clusters: Mapping[Path, Cells] = {}
        self._palette: Palette | None = None
        self._listed: list[Path] = []

    @property
    def selected(self) -> Path | None:
        """The directory of the cluster under the cursor, or None if the filter matches none."""
        return self._listed[self.cursor_row] if self._listed else None

    def select(self, directory: Path | None) -> None:
        if directory in self._listed:
            self.move_cursor(row=self._listed.index(directory))

    def show(self, headings: Cells, clusters: Mapping[Path, Cells]) -> None:
        """Replace the cells. The cursor stays on its cluster."""
        palette = self.style_context.palette
        if (headings, clusters, palette) != (self._headings, self._clusters, self._palette):
            self._palette = palette
            self._headings = headings
            self._clusters = clusters
            self._fill()

    def set_filter(self, filter_text: str) -> None:
        self.filter_text = filter_text
        self._fill()
        self.post_message(self.Filtered())

    def _fill(self) -> None:
        selected = self.selected
        top = self.scroll_y
        rows = [Row(StyledLine(*cells), path) for path, cells in self._clusters.items()]
        self._listed = [row.about for row in filter_rows(rows, self.filter_text) if isinstance(row.about, Path)]
        self.clear(columns=True)
        to_text = self.style_context.to_text
        for heading in self._headings:
            self.add_column(to_text(heading), width=heading.width)
        for path in self._listed:
            self.add_row(*map(to_text, self._clusters[path]))
        self.scroll_y = top
        self.select(selected)

    def render_line(self, y: int) -> Strip:
        """Mark the cursor in the first cell too, so that it needs no color."""
        strip = super().render_line(y)
        row = y - self.header_height
        if row < 0 or not self._listed or row + self.scroll_offset.y != self.cursor_row:
            return strip
        return Strip.join([self.style_context.to_cursor_strip(EMPTY_LINE, 1), strip.crop(1)])
