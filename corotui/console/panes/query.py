"""The base class of panes that query the nodes each time they are shown, and whose result can become outdated."""

from collections.abc import Sequence
from typing import ClassVar

from corotui.cluster.phrasing import format_clock
from corotui.console.panes.base import StepPane
from corotui.views.layout import RenderContext, Row, mark, sections
from corotui.workflow.state import Step, WorkflowState

SETTLE_TIME = 3.0  # seconds without a change of the cluster before an outdated result is refreshed


def _render_reboot_note(state: WorkflowState, context: RenderContext) -> list[Row]:
    nodes = () if state.reboot is None else state.reboot.nodes
    texts = [
        f"A reboot has taken {node.name} out of service, which affects this result." for node in nodes if node.is_out
    ]
    return context.text(*texts, first=mark("busy"))


class QueryPane(StepPane):
    """A pane that runs `query_nodes` when it is shown, as soon as no other operation is running."""

    step = Step.RING
    refreshes_itself: ClassVar[bool] = True
    """True if an outdated result is replaced automatically."""
    _is_due = False
    _changes_seen = 0
    """The value of `Session.change_count` when the query of the displayed result began."""
    _query: tuple[int, object] | None = None
    """The value of `Session.change_count` and the displayed result when the last query began."""

    def query_nodes(self) -> None:
        """Start the pane's query in the background."""
        raise NotImplementedError

    def result(self, state: WorkflowState) -> object:
        """Return the result of the last query, or None if there is none."""
        raise NotImplementedError

    def render_result(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        """Return the rows of the result."""
        raise NotImplementedError

    @property
    def is_outdated(self) -> bool:
        """True if the cluster has changed since the query of the displayed result began."""
        return self.result(self.state) is not None and self._changes_seen != self.console.change_count

    def activate(self) -> None:
        self._is_due = True

    def refresh_result(self) -> None:
        """Query the nodes again."""
        self.note_query()
        self.query_nodes()

    def note_query(self) -> None:
        """Record that a query begins, whose result will reflect the cluster as it is now."""
        self._query = (self.console.change_count, self.result(self.state))

    def accept_result(self) -> None:
        """Record that the displayed result reflects the cluster as it is now."""
        self._changes_seen = self.console.change_count
        self._query = None

    def data_time(self, state: WorkflowState) -> float:
        return self.first_shown_at(self.result(state))

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        if state.running_reboot is not None and self.console.stoppable:
            return context.text("This screen is available after the reboot. The overview shows the cluster meanwhile.")
        if state.running_test is not None and self.console.stoppable:
            return context.text("This screen is available after the failover test.")
        return sections(_render_reboot_note(state, context), self._render_aged_result(state, context))

    def _render_aged_result(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        rows = self.render_result(state, context)
        if not self.is_outdated:
            return rows
        if not self.refreshes_itself:
            return sections(self._render_outdated(context), rows)
        return sections(self._render_outdated(context), [Row(row.line.styled("context"), row.about) for row in rows])

    def _render_outdated(self, context: RenderContext) -> list[Row]:
        what_next = "Refreshing." if self.state.busy else "Press r to refresh."
        text = f"Outdated: the cluster changed at {format_clock(self.console.changed_at)}. {what_next}"
        return context.text(text, style="needs", first=mark("old"))

    def update_content(self) -> None:
        """Render the pane, and start a pending query if no other operation is running."""
        if self._query is not None and self.result(self.state) is not self._query[1]:
            self._changes_seen = self._query[0]
        super().update_content()
        if not self.state.busy and (self._is_due or self._needs_refresh()):
            self._is_due = False
            self.refresh_result()

    def _needs_refresh(self) -> bool:
        """A refresh must not clear an error that the operator is reading, or delay a change that is being confirmed."""
        console = self.console
        has_tried = self._query is not None and self._query[0] == console.change_count
        if not (self.refreshes_itself and self.is_outdated) or has_tried or console.has_skipped_sudo:
            return False
        is_settled = self.style_context.now() - console.changed_at >= SETTLE_TIME
        return is_settled and self.screen.is_current and not self.state.error and not console.background.running
