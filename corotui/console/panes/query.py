"""The base class of panes that query the nodes each time they are shown."""

from __future__ import annotations

from corotui.console.panes.base import StepPane


class QueryPane(StepPane):
    """A pane that runs `query_nodes` when it is shown, as soon as no other operation is running."""

    _is_due = False

    def query_nodes(self) -> None:
        """Start the pane's query in the background."""
        raise NotImplementedError

    def activate(self) -> None:
        self._is_due = True

    def update_content(self) -> None:
        """Render the pane, and start a pending query if no other operation is running."""
        super().update_content()
        if self._is_due and not self.state.busy:
            self._is_due = False
            self.query_nodes()
