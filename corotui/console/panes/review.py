"""The Review pane: what happens if one component fails."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from textual.app import ComposeResult

from corotui.cluster.gaps import describe_gaps
from corotui.console.failover import failover_key
from corotui.console.keys import KeyBinding
from corotui.console.looking import focus_of_row, looking_keys
from corotui.console.panes.query import QueryPane
from corotui.console.ring_picture import ShapePanel
from corotui.console.session import Session
from corotui.diagnosis.review.model import Component, SingleFailure
from corotui.diagnosis.review.shape import shape_after
from corotui.monitor.ring_shape import ring_shape
from corotui.views.findings import render_cause, summarize_findings
from corotui.views.layout import RenderContext, Row, sections
from corotui.views.review import describe_acknowledged, render_outcomes
from corotui.workflow.state import WorkflowState

_MIN_HEIGHT = 18  # lines of the pane from which it shows the picture
_SUBJECTS = {Component.LINK: "link {}", Component.DEVICE: "the quorum device"}


class ReviewPane(QueryPane):
    """Shows the outcome of each single failure, and the findings about the cluster's resilience."""

    heading = "Review"
    button_keys = ("enter", "T", "o")

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self._picture_panel = ShapePanel()

    def compose(self) -> ComposeResult:
        yield from super().compose()
        yield self._picture_panel

    def on_row_list_moved(self) -> None:
        self._show_picture()

    def update_content(self) -> None:
        super().update_content()
        self._show_picture()

    def _show_picture(self) -> None:
        """Draw the ring after the selected failure. A selected finding gets the room for its text."""
        failure = self.selected
        ring = self.state.ring
        width, height = self.last_size
        if not isinstance(failure, SingleFailure) or ring is None or self.is_outdated or height < _MIN_HEIGHT:
            self._picture_panel.set_height(0)
            return
        subject = _SUBJECTS.get(failure.component, "{}").format(failure.subject)
        shape = shape_after(ring_shape(ring), failure)
        self._picture_panel.show_shape(f"If {subject} fails", shape, width, height // 3)

    def summary(self, state: WorkflowState) -> str:
        if state.review is None or not state.review.findings:
            return ""
        counts = summarize_findings(state.review.findings)
        return f"{counts} below the table" if state.review.outcomes else counts

    def result(self, state: WorkflowState) -> object:
        return state.review

    def render_result(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        review = state.review
        if review is None:
            return context.text("Waiting for the nodes." if state.busy else "Press r to review. This changes nothing.")
        return sections(
            render_outcomes(review.outcomes, context),
            *(render_cause(finding, context) for finding in review.findings),
            context.note(describe_acknowledged(review)) if review.acknowledged else [],
            context.note(*describe_gaps(review.gaps)),
        )

    def enter_key(self) -> KeyBinding:
        return replace(self.key_bindings(self.state)[0], key="enter")

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        findings = state.review.findings if state.review else ()
        return (
            KeyBinding("r", "review again", self.refresh_result, disabled_reason=self.console.refusal(changes=False)),
            failover_key(self.console),
            KeyBinding("escape", "back", partial(self.console.show_extra_pane, None)),
            *looking_keys(self.console, focus_of_row(self.console, self.selected, findings)),
        )

    def query_nodes(self) -> None:
        self.start(self.workflow.resilience.review)
