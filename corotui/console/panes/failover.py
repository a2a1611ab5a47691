"""The screen of a running or finished failover test."""

from collections.abc import Sequence
from functools import partial

from corotui.cluster.phrasing import format_count
from corotui.console.failover import failover_key
from corotui.console.keys import KeyBinding
from corotui.console.panes.base import StepPane
from corotui.console.recovery import choose_recovery, stop_gradually
from corotui.views.failover import render_cases, running_case
from corotui.views.layout import RenderContext, Row, mark, sections
from corotui.workflow.state import FAILOVER_VIEW, Step, WorkflowState

_STOP_NOW = (
    "The test already stops after the current case. If you stop now, a node may stay out of the cluster until you "
    "recover the test. The fault ends automatically."
)


class FailoverPane(StepPane):
    """Shows each case with its prediction and its observations. The cursor follows the running case."""

    step = Step.RING
    heading = "Failover test"
    button_keys = ("enter", "T", "escape")
    _followed = -1

    def activate(self) -> None:
        self.console.watch_ring()

    def summary(self, state: WorkflowState) -> str:
        record = state.failover
        if record is None:
            return ""
        passed = sum(result.verdict.has_passed for result in record.results)
        return f"{passed} of {format_count(len(record.results) + len(record.remaining), 'case')} passed"

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        record = state.failover
        if record is None:
            return context.text("Checking that the plan is still valid." if state.busy else "No case has run.")
        progress = state.progress_of(FAILOVER_VIEW)
        notes: list[Row] = []
        if self.console.stoppable and self.workflow.stop_requested():
            notes = context.text("The test stops after the current case.", style="needs", first=mark("needs"))
        elif progress is not None and not progress.running and not progress.error and state.outcome is not None:
            notes = context.text(state.outcome.what, first=mark("done"))
        return sections(notes, render_cases(record, progress, context))

    def update_content(self) -> None:
        super().update_content()
        record = self.state.failover
        if record is None or not self.row_list.rows:
            self.panel.show_progress(None)
            return
        running, _ = running_case(record, self.state.progress_of(FAILOVER_VIEW))
        finished = running if running >= 0 else len(record.results)
        cases = len(record.results) + len(record.remaining)
        self.panel.show_progress(finished / max(1, cases) if self.state.running_test else None)
        if running != self._followed:
            self._followed = running
            has_failed = any(result.problems for result in record.results)
            if running >= 0 or has_failed:
                self.row_list.select(running if running >= 0 else len(record.results) - 1)
            else:
                self.row_list.action_edge(-1)

    def enter_key(self) -> KeyBinding:
        console = self.console
        if self.state.recoverable:
            return KeyBinding("enter", "recover", partial(choose_recovery, console), disabled_reason=console.refusal())
        back = partial(console.show_extra_pane, None)
        return KeyBinding("enter", "continue", back, disabled_reason=console.refusal(changes=False))

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        console = self.console
        if not console.stoppable:
            back = KeyBinding("escape", "back", partial(console.show_extra_pane, None))
            return (back,) if state.running_test else (failover_key(console), back)
        stop = partial(stop_gradually, console, "Stop without finishing the case?", _STOP_NOW)
        return (KeyBinding("escape", "stop", stop, "stop after the current case"),)
