"""The line of the overview that quotes a new log line, if the doctor does not know the cause of a problem."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from corotui.cluster.phrasing import format_count
from corotui.console.render.layout import RenderContext, Row, StyledLine, faint
from corotui.console.session import Session

if TYPE_CHECKING:  # the console opens sooner without the doctor
    from corotui.diagnosis.doctor.guidance import Diagnosis
    from corotui.diagnosis.log_context.focus import LogFocus
    from corotui.diagnosis.log_context.query import LogExcerpt

_WATCH = "new-line-hint"
_SHORTEST_PAUSE = 30.0  # seconds between two queries; a loop can have a new focus with each round


class NewLineHint:
    """Queries the nodes once for each problem, and only while the overview is shown."""

    def __init__(self, console: Session) -> None:
        self._console = console
        self._diagnosis: Diagnosis | None = None
        self._excerpt: LogExcerpt | None = None
        self._queried: LogFocus | None = None
        self._queried_at = 0.0
        self.focus: LogFocus | None = None
        """That of the last diagnosis that was rendered. None if its cause is known."""

    def render(self, diagnosis: Diagnosis, context: RenderContext) -> list[Row]:
        """Return the row, or nothing until the lines have arrived."""
        from corotui.diagnosis.log_context.text import first_few
        from corotui.diagnosis.log_context.unsolved import unsolved_focus

        if diagnosis is not self._diagnosis:
            self._diagnosis = diagnosis
            self.focus = unsolved_focus(diagnosis)
        if self.focus is None:
            self._queried = None
            self._excerpt = None
            return []
        is_same_subject = self._queried is not None and self._queried.title == self.focus.title
        if self._queried != self.focus and (not is_same_subject or context.now - self._queried_at >= _SHORTEST_PAUSE):
            self._queried = self.focus
            self._queried_at = context.now
            self._console.background.cancel_watch(_WATCH)
            self._console.background.start_watch(_WATCH, partial(self._query, self.focus))
        if self._excerpt is None or self._excerpt.focus != self.focus:
            return []
        rows = []
        for item in first_few(self._excerpt, 1, diagnosis.problems[0].what).lines:
            more = faint(f"  o: {format_count(len(self._excerpt.lines), 'new line')}")
            quote = StyledLine(faint("  New in the log: "), item.line.text)
            rows.append(Row(StyledLine(quote.truncate(context.width - more.width), more)))
        return rows

    async def _query(self, focus: LogFocus) -> None:
        self._excerpt = await self._console.workflow.logs.new_lines(focus)
        self._console.request_frame()
