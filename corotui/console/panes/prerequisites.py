"""The Prerequisites step: what was checked on each node, and the fixes for what has failed."""

from collections.abc import Sequence

from corotui.cluster.finding import Finding, Severity
from corotui.console.keys import KeyBinding
from corotui.console.wizard.head import PageQuestion
from corotui.console.wizard.page import WizardPage
from corotui.setup.prerequisites.table import PREREQUISITES, Prerequisite
from corotui.views.layout import RenderContext, Row
from corotui.views.prerequisites import render_checks, render_reasons, setup_findings
from corotui.workflow.state import Step, WorkflowState


def _check_of(finding: Finding) -> Prerequisite | None:
    return next((check for check in PREREQUISITES if finding.code in check.codes), None)


class PrerequisitesPane(WizardPage):
    """Shows each check for each node. Enter fixes the errors on all nodes, and `f` the selected problem."""

    step = Step.PREREQUISITES
    question = PageQuestion("Are the machines ready?", "Select a check to see why it matters, and how to fix it.")
    page_keys = ("r", "v", "f")
    _shows_all = False
    _worst: object = None

    def update_content(self) -> None:
        """Render the page. The cursor goes to a new problem, so that its reason is in view."""
        super().update_content()
        problems = [found for found in setup_findings(self.state) if found.severity is not Severity.INFO]
        worst = problems[0].key if problems else None
        if worst != self._worst and self.row_list.rows and not self.state.busy:
            self._worst = worst
            self._select_check(worst)

    def select(self, about: object) -> None:
        self._select_check(about)
        self.update_content()
        super().select(about)

    def _select_check(self, finding_key: object) -> None:
        for finding in setup_findings(self.state):
            if finding.key == finding_key and (check := _check_of(finding)):
                self.row_list.select(check.title)

    @property
    def _check(self) -> Prerequisite | None:
        """The check whose results are shown, or None for all."""
        if self._shows_all:
            return None
        return next((check for check in PREREQUISITES if check.title == self.row_list.selected), None)

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        if not state.nodes:
            return context.note("There are no nodes yet. Add one in the Nodes step.")
        return render_checks(state, context)

    def evidence_title(self) -> str:
        check = self._check
        return "All results" if check is None else check.title[0].upper() + check.title[1:]

    def render_evidence(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        return render_reasons(state, self._check, context) if state.nodes else ()

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        findings = state.findings_of(self.step)
        label = "selected check" if self._shows_all else "all results"
        return (
            self.fix_key(findings),
            self.commands_key(findings),
            self.discover_key(),
            KeyBinding("o", label, self._toggle_all, "show the results of all checks, or of the selected one"),
        )

    def _toggle_all(self) -> None:
        self._shows_all = not self._shows_all
