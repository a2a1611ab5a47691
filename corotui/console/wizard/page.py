"""The base class of the wizard's pages."""

from collections.abc import Sequence
from typing import ClassVar

from textual.app import ComposeResult
from textual.widget import Widget

from corotui.console.controls import BORDERS, Panel
from corotui.console.keys import KeyBinding
from corotui.console.panes.base import StepPane
from corotui.console.session import Session
from corotui.console.widgets import RowList
from corotui.console.wizard.head import PageQuestion
from corotui.views.layout import RenderContext, Row, plain_text
from corotui.workflow.setup.next_action import NextAction, NextActionKind
from corotui.workflow.state import WorkflowState

_MIN_BOTH = 8  # lines of the page below which two panels would be little but borders
_MIN_EVIDENCE = 6  # lines with the border


class WizardPage(StepPane):
    """The controls that answer one question, and the evidence in a panel below them.

    The screen shows the question and the buttons, so that they keep their places.
    """

    question: ClassVar[PageQuestion]
    page_keys: ClassVar[Sequence[str]] = ()
    """The default keys that have a button beside the main one, the most important first."""

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self.evidence = RowList()
        """The list in the lower panel. It has the page's findings."""
        self.evidence_panel = Panel(self.evidence)
        self.evidence_panel.display = False

    def compose(self) -> ComposeResult:
        yield from self.parts_before_panel()
        with self.panel:
            yield from self.panel_parts()
        yield self.evidence_panel

    def ask(self, state: WorkflowState) -> PageQuestion:
        return self.question

    def main_key(self) -> KeyBinding:
        """Return the key of the main button."""
        return self.enter_key()

    def run_main_action(self, action: NextAction) -> None:
        if action.kind is NextActionKind.NEXT and self.step is self.state.setup_steps[-1]:
            self.console.show_done()
        else:
            super().run_main_action(action)

    def render_evidence(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        """Return the rows of the lower panel. Without any, the upper panel fills the page."""
        return ()

    def evidence_title(self) -> str:
        return "Details"

    @property
    def wanted_lines(self) -> int:
        """The lines that the upper panel needs inside its border."""
        return len(self.row_list.rows)

    @property
    def evidence_height(self) -> int:
        """The lines inside the lower panel. The upper one is as high as its rows, but leaves a third of the page."""
        height = self.last_size.height
        wanted = self.wanted_lines + BORDERS
        least = min(height // 2, max(_MIN_EVIDENCE, height // 3))
        return max(height - wanted, least) - BORDERS

    def update_content(self) -> None:
        super().update_content()
        if not (self.display and self.last_size):
            return
        rows = self.render_evidence(self.state, self.context_for(self.last_size.width))
        if self.last_size.height < _MIN_BOTH:
            rows = ()
        if not rows and self.evidence.has_focus:
            self.take_focus()
        self.evidence.set_rows(rows)
        self.evidence_panel.show_title(self.evidence_title())
        # Short evidence leaves its unused lines to an upper panel that needs them.
        below_upper = self.last_size.height - self.wanted_lines - 2 * BORDERS
        lines = min(self.evidence_height, max(len(rows), below_upper))
        self.evidence_panel.set_height(lines + BORDERS if rows else 0)

    def on_row_list_moved(self) -> None:
        self.console.render_now()  # the evidence and the buttons follow the cursor

    @property
    def focus_order(self) -> Sequence[Widget]:
        return (self.row_list, self.evidence) if self.evidence_panel.display else (self.row_list,)

    @property
    def filtered_list(self) -> RowList:
        return self.evidence if self.evidence.has_focus else self.row_list

    @property
    def selected(self) -> object:
        return self.filtered_list.selected

    @property
    def selected_finding(self) -> object:
        return self.evidence.selected

    def select(self, about: object) -> None:
        super().select(about)
        if any(row.about == about for row in self.evidence.rows):
            self.evidence.select(about)
            self.evidence.focus()

    def text_to_copy(self) -> tuple[str, str]:
        """Return the selected evidence, or else the whole page."""
        selected = self.evidence.selected
        if self.evidence.has_focus and selected is not None:
            return plain_text(row for row in self.evidence.rows if row.about == selected), "the item"
        return plain_text((*self.row_list.rows, *self.evidence.rows)), "the page"
