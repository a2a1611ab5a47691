"""The overview's first panel: the problem, the running change, or the next step of a new cluster."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from corotui.cluster.finding import Severity
from corotui.cluster.gaps import QueryGap
from corotui.console.controls import BORDERS, KeyButtons, Panel
from corotui.console.keys import KeyBinding
from corotui.console.new_line_watch import NewLineWatch
from corotui.console.session import Session
from corotui.console.widgets import RowList
from corotui.monitor.links import is_losing_a_member
from corotui.monitor.model import Ring
from corotui.views.layout import RenderContext, Row, StyleName, mark
from corotui.workflow.setup.first_service import ServiceStage, service_stage
from corotui.workflow.state import RebootStatus, WorkflowState
lazy from corotui.monitor.overview.model import Overview
lazy from corotui.views.first_service import render_first_service
lazy from corotui.views.labelled import LabelledText, render_entries
lazy from corotui.views.problem import (
    diagnosis_entries,
    earlier_diagnosis_entries,
    gap_entries,
    past_entries,
    present_entries,
)
lazy from corotui.views.reboot import finished_share, is_explained, render_interruption, render_reboot
lazy from corotui.views.ring import as_planned, render_operation_note

_OUTPUT_LINES = 5  # of a reboot's failed command
_TALL = 16  # lines of room from which those are shown
_ROOM_BESIDE_BAR = 6  # lines that a progress bar must leave for the border and for a problem


class Card(Panel):
    """A healthy cluster has no card."""

    def __init__(self, console: Session, press: Callable[[str], object]) -> None:
        """`press` runs the action of a button's key."""
        self.rows = RowList(focusable=False)
        self._buttons = KeyButtons(press)
        super().__init__(self.rows, self._buttons)
        self.display = False
        self._session = console
        self.new_lines = NewLineWatch(console, 1, only_recent=True)
        self.heading = ""
        self.tone: StyleName = ""
        self.has_causes = False
        """True if the card shows a diagnosis."""
        self.has_problem = False
        """True if it shows something that is wrong now."""
        self.has_past = False
        self._first: list[Row] = []
        self._entries: list[LabelledText] = []
        self._last: list[Row] = []
        self._is_planned = False

    @property
    def new_line_count(self) -> int:
        """The number of new log lines that are about the problem."""
        excerpt = self.new_lines.excerpt
        return 0 if excerpt is None or excerpt.focus.is_narrow else len(excerpt.lines)

    def read(self, ring: Ring, overview: Overview, context: RenderContext, room: int, *, is_planned: bool) -> None:
        """Decide what the card says. `room` is its greatest height."""
        state = self._session.state
        reboot = state.reboot
        if reboot is not None:
            ring = replace(ring, findings=tuple(item for item in ring.findings if not is_explained(item, reboot)))
        causes = self._causes(ring, context.now)
        self._last = render_first_service(state, context, has_step=not self._session.readonly)
        # Until then, the findings only say that the set-up is not complete.
        is_new = service_stage(state, context.now) in (ServiceStage.NO_FENCING, ServiceStage.NO_ADDRESS)
        present = []
        if causes or not (is_new and self._last):
            is_preliminary = state.diagnosis is not None and not state.diagnosis.is_complete
            is_busy = bool(state.busy)
            present = present_entries(ring, overview, context, causes, is_busy=is_busy, is_preliminary=is_preliminary)
        past = [] if present else past_entries(ring, overview)
        self._entries = [*present, *past, *gap_entries(_current_gaps(state, ring))]
        self._first = [] if state.running_reboot else render_operation_note(state, context)
        if reboot is not None:
            self._first = [*self._render_reboot(reboot, context, room), *self._first]
        self.has_causes = bool(causes)
        self.has_problem = bool(present)
        self.has_past = bool(past)
        self._is_planned = is_planned
        self.heading, self.tone = self._choose_heading(state, overview)

    def _choose_heading(self, state: WorkflowState, overview: Overview) -> tuple[str, StyleName]:
        if state.reboot is not None:
            return state.reboot.title, "accent" if state.reboot.is_running else "needs"
        if self._is_planned:
            return "Change in progress", "accent"
        if self.has_problem and any(trouble.severity is Severity.ERROR for trouble in overview.troubles):
            return "Problem", "broken"
        if self._last and not self.has_problem:
            return "Set-up", ""
        if self.has_past and not overview.troubles:
            return "Recently", ""
        return "Needs attention", "needs"

    def _causes(self, ring: Ring, now: float) -> list[LabelledText]:
        """Return what the doctor has found."""
        state = self._session.state
        diagnosis = state.diagnosis
        current = state.current_diagnosis
        self.new_lines.update(current if current is not None and current.problems else None, now)
        if diagnosis is None or state.has_planned_symptoms or is_losing_a_member(ring):
            return []
        if current is None:
            return earlier_diagnosis_entries(diagnosis, ring, now)
        quoted = self.new_lines.lines[:1] if self.new_line_count else ()
        return diagnosis_entries(diagnosis, is_busy=bool(state.busy), new_line=quoted[0].line if quoted else None)

    def _render_reboot(self, reboot: RebootStatus, context: RenderContext, room: int) -> list[Row]:
        rows = render_reboot(reboot, context)
        if not reboot.is_running:
            return rows + render_interruption(reboot, context, _OUTPUT_LINES if room >= _TALL else 0)
        if self._session.stoppable and self._session.workflow.stop_requested():
            rows += context.text("The reboot stops after the current node.", style="needs", first=mark("needs"))
        return rows

    def show_contents(self, keys: Sequence[KeyBinding], context: RenderContext, room: int) -> int:
        """Show what `read` has decided, with a button for each key. Return the card's height."""
        share = _finished_share(self._session.state)
        has_bar = share is not None and room > len(self._first) + _ROOM_BESIDE_BAR
        self.show_progress(share if has_bar else None)
        frame = BORDERS + bool(keys) + has_bar
        entries = render_entries(self._entries, context, room - frame - len(self._first) - len(self._last))
        if self._is_planned:
            entries = [Row(as_planned(row.line)) for row in entries]
        rows = [*self._first, *entries, *self._last]
        height = len(rows) + frame if rows else 0
        self.set_height(height)
        self.rows.set_rows(rows)
        self.show_buttons(keys, context)
        return height

    def show_buttons(self, keys: Sequence[KeyBinding], context: RenderContext) -> None:
        self._buttons.display = bool(keys)
        self._buttons.show_keys(keys, context.width)


def _finished_share(state: WorkflowState) -> float | None:
    """Return how much of the running change is done, or None without a change of several steps."""
    if state.running_reboot is not None:
        return finished_share(state.running_reboot)
    progress = state.progress
    if progress is None or not progress.running or len(progress.steps) <= 1:
        return None
    return progress.finished_share


def _current_gaps(state: WorkflowState, ring: Ring) -> list[QueryGap]:
    """Return what the monitor cannot read, and what the diagnosis of a present problem has not read."""
    gaps = [gap for view in ring.nodes if view.reachable for gap in view.gaps]
    diagnosis = state.current_diagnosis
    if diagnosis is not None and diagnosis.problems:
        gaps += diagnosis.gaps
    return gaps
