"""The panel of a timeline, on which a click selects a moment."""

from collections.abc import Callable, Sequence

from textual import events

from corotui.cluster.phrasing import format_count
from corotui.console.controls import BORDERS, Panel
from corotui.console.session import Session
from corotui.console.widgets import RowList
from corotui.monitor.model import Ring
from corotui.past.ring.model import WEEK
from corotui.views.layout import RenderContext, Row
lazy from corotui.console.timeline_view import TimelineView


def describe_span(seconds: float) -> str:
    for unit, length in (("week", WEEK), ("day", 86400), ("hour", 3600)):
        if seconds >= length:
            return format_count(round(seconds / length), unit)
    return format_count(round(seconds / 60), "minute")


class TimelinePanel(Panel):
    """Shows the lanes, with their span in the upper border and the legend in the lower one."""

    def __init__(self, console: Session, show_at: Callable[[float], object]) -> None:
        """`show_at` is called with the Unix time on which the operator clicks."""
        self._rows = RowList(focusable=False)
        super().__init__(self._rows)
        self.display = False
        self._session = console
        self._show_at = show_at
        self._view: TimelineView | None = None

    @property
    def view(self) -> TimelineView:
        """Its code is loaded with the first timeline, and not before the first frame."""
        if self._view is None:
            self._view = TimelineView(self._session)
        return self._view

    @property
    def heading(self) -> str:
        span = describe_span(self.view.span)
        return f"Last {span.removeprefix('1 ')}" if self.view.cursor is None else span

    def show_lanes(self, ring: Ring, context: RenderContext, height: int, below: Sequence[Row] = ()) -> int:
        """Show the timeline and the rows `below` it, and return the panel's height."""
        rows = [*self.view.render(ring, context, height - len(below)), *below][:height]
        self._rows.set_rows(rows)
        self.set_height(len(rows) + BORDERS)
        self.show_title(self.heading, self.view.legend.truncate(context.width - 2))
        return len(rows) + BORDERS

    def on_click(self, event: events.Click) -> None:
        at = self.view.time_at(event.screen_x - self._rows.region.x - 1)
        if at is not None:
            self._show_at(at)
