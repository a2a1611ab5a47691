"""The Review pane, which `:review` shows in place of the current step."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from corotui.console.keys import KeyBinding
from corotui.console.panes.query import QueryPane
from corotui.console.render.findings import render_cause, summarize_findings
from corotui.console.render.layout import RenderContext, Row, sections
from corotui.console.render.review import describe_acknowledged, render_outcomes
from corotui.workflow.state import Step, WorkflowState


class ReviewPane(QueryPane):
    """Shows the outcome of each single failure, and the findings about the cluster's resilience."""

    step = Step.RING
    heading = "Review"
    needs_full_width = True

    def summary(self, state: WorkflowState) -> str:
        return summarize_findings(state.review.findings) if state.review and state.review.findings else ""

    def data_time(self, state: WorkflowState) -> float:
        return self.first_shown_at(state.review)

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        review = state.review
        if review is None:
            return context.text("Waiting for the nodes." if state.busy else "Press r to review. This changes nothing.")
        return sections(
            render_outcomes(review.outcomes, context),
            *(render_cause(finding, context) for finding in review.findings),
            context.note(describe_acknowledged(review)) if review.acknowledged else [],
        )

    def enter_key(self) -> KeyBinding:
        return replace(self.key_bindings(self.state)[0], key="enter")

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        return (
            KeyBinding("r", "review again", self.query_nodes, disabled_reason=self.console.refusal(changes=False)),
            KeyBinding("escape", "back", partial(self.console.show_extra_pane, None)),
        )

    def query_nodes(self) -> None:
        self.start(self.workflow.resilience.review)
