"""The Prerequisites step: what was checked on each node, and the fixes for what has failed."""

from collections.abc import Sequence

from corotui.cluster.finding import Severity, by_severity
from corotui.cluster.gaps import describe_gaps
from corotui.console.keys import KeyBinding
from corotui.console.render.findings import render_findings
from corotui.console.render.layout import RenderContext, Row, sections
from corotui.console.render.prerequisites import render_checks
from corotui.console.render.progress import render_progress
from corotui.console.wizard.head import Question
from corotui.console.wizard.page import WizardPage
from corotui.workflow.state import ProgressKind, Step, WorkflowState


def render_prerequisites(state: WorkflowState, context: RenderContext, *, shows_notes: bool = False) -> list[Row]:
    """Return the table of checks and its problems, or else the running fix."""
    if not state.nodes:
        return context.note("There are no nodes yet. Add one in the Nodes step.")
    findings = by_severity((*state.findings_of(Step.NODES), *state.findings_of(Step.PREREQUISITES)))
    if not shows_notes:
        findings = tuple(finding for finding in findings if finding.severity is not Severity.INFO)
    fix: list[Row] = []
    progress = state.progress
    if progress is not None and progress.kind is ProgressKind.FIX:
        if progress.running:
            return render_progress(progress, context)
        if progress.error and any(finding.chosen_remedies for finding in findings):
            fix = render_progress(progress, context)
    gaps = context.note(*describe_gaps(gap for facts in state.facts.values() for gap in facts.gaps))
    return sections(fix, render_checks(state, context), render_findings(findings, context), gaps)


class PrerequisitesPane(WizardPage):
    """Shows each check for each node. Enter fixes the errors on all nodes, and `f` the selected problem."""

    step = Step.PREREQUISITES
    question = Question("Are the machines ready?", "corosync rarely logs why it cannot start, so corotui checks first.")
    page_keys = ("f", "v", "r")
    _shows_notes = False

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        return render_prerequisites(state, context, shows_notes=self._shows_notes)

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        findings = state.findings_of(self.step)
        has_notes = any(finding.severity is Severity.INFO for finding in findings)
        label = "hide notes" if self._shows_notes else "notes"
        no_notes = "" if has_notes else "There are no notes."
        return (
            self.fix_key(findings),
            self.commands_key(findings),
            self.discover_key(),
            KeyBinding("o", label, self._toggle_notes, "show or hide the notes on passed checks", no_notes),
        )

    def _toggle_notes(self) -> None:
        self._shows_notes = not self._shows_notes
