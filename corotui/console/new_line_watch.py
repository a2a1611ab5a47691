"""Reads the new log lines of a diagnosis for the screen that shows it."""

from dataclasses import replace
from functools import partial

from corotui.console.session import Session
from corotui.logs.errors.quotes import JUST_BEFORE
lazy from corotui.diagnosis.doctor.guidance import Diagnosis
lazy from corotui.diagnosis.doctor.log_focus import diagnosis_focus
lazy from corotui.diagnosis.log_context.focus import LogFocus
lazy from corotui.diagnosis.log_context.novelty import NewLine
lazy from corotui.diagnosis.log_context.result import LogExcerpt
lazy from corotui.diagnosis.log_context.text import first_few

_SHORTEST_PAUSE = 30.0  # seconds between two queries; a loop can have a new focus with each round


class NewLineWatch:
    """Queries the nodes only when `update` is called, and at most once for each diagnosis."""

    def __init__(self, console: Session, count: int, *, only_recent: bool = False) -> None:
        """`count` is the number of lines that the screen has room for.

        With `only_recent`, a problem gets no lines from long before its beginning, or else its first diagnosis.
        """
        self._console = console
        self._count = count
        self._only_recent = only_recent
        self._noticed_at = 0.0
        self._name = f"new-lines-{count}"
        self._diagnosis: Diagnosis | None = None
        self._queried: Diagnosis | None = None
        self._queried_title = ""
        self._queried_at = 0.0
        self.focus: LogFocus | None = None
        """That of the last diagnosis. None if its cause is known."""
        self.excerpt: LogExcerpt | None = None
        """All new lines of that focus. None until they have arrived."""
        self.lines: tuple[NewLine, ...] = ()
        """The most telling ones, without those that the diagnosis quotes itself."""

    def update(self, diagnosis: Diagnosis | None, now: float) -> None:
        """Drop the lines of another problem, and start a query if one is due."""
        if diagnosis is not self._diagnosis:
            if diagnosis is not None and (self._diagnosis is None or diagnosis.symptoms != self._diagnosis.symptoms):
                self._noticed_at = diagnosis.at
            self._diagnosis = diagnosis
            self.focus = None if diagnosis is None else diagnosis_focus(diagnosis)
        if self.excerpt is not None and self.excerpt.focus != self.focus:
            self.excerpt = None
            self.lines = ()
        if diagnosis is None or self.focus is None or diagnosis is self._queried:
            return
        if self.focus.title != self._queried_title or now - self._queried_at >= _SHORTEST_PAUSE:
            self._queried = diagnosis
            self._queried_title = self.focus.title
            self._queried_at = now
            self._console.background.cancel_watch(self._name)
            self._console.background.start_watch(self._name, partial(self._query, diagnosis, self.focus))

    async def _query(self, diagnosis: Diagnosis, focus: LogFocus) -> None:
        self.excerpt = await self._console.workflow.logs.new_lines(focus)
        quoted = " ".join(problem.what for problem in diagnosis.problems[:1])
        candidates = self.excerpt
        if self._only_recent:
            began = self._noticed_at if focus.at is None else focus.at
            recent = [item for item in candidates.lines if item.line.at >= began - JUST_BEFORE]
            candidates = replace(candidates, lines=tuple(recent))
        self.lines = first_few(candidates, self._count, quoted).lines
        self._console.request_frame()
