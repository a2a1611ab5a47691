"""Renders the table of prerequisites by node, for the console and for `corotui check`."""

from typing import NamedTuple

from corotui.cluster.finding import Finding, Severity, by_severity
from corotui.cluster.gaps import describe_gaps
from corotui.setup.prerequisites.package_checks import PACKAGE_UNAVAILABLE
from corotui.setup.prerequisites.table import PACKAGES, PREREQUISITE_CODES, PREREQUISITES, Prerequisite
from corotui.views.findings import render_findings
from corotui.views.layout import RenderContext, Row, StyledLine, mark, sections
from corotui.views.progress import render_progress
from corotui.workflow.state import NodeStatus, ProgressKind, Step, WorkflowState

_WORST_FIRST = ("error", "warning", "untested", "busy", "todo", "stale", "ok")
_TITLE_WIDTH = max(len(check.title) for check in PREREQUISITES)
_COLUMN_WIDTH = 14  # "? not tested" and the space between columns


class PrerequisiteCell(NamedTuple):
    """The result of one prerequisite on one node."""

    glyph: str
    word: str = ""

    @property
    def rank(self) -> int:
        return _WORST_FIRST.index(self.glyph)


def setup_findings(state: WorkflowState) -> list[Finding]:
    """Return the problems and notes of the machines, the most severe first."""
    findings = by_severity((*state.findings_of(Step.NODES), *state.findings_of(Step.PREREQUISITES)))
    return [finding for finding in findings if finding.severity is not Severity.OK]


def check_result(check: Prerequisite, node: NodeStatus, state: WorkflowState) -> PrerequisiteCell:
    """Return one cell of the table."""
    if node.connection.is_down:
        return PrerequisiteCell("untested", "no answer")
    if node.name in state.checking or (state.checking_packages and check.title == PACKAGES):
        return PrerequisiteCell("busy", "checking")
    if node.facts is None:
        return PrerequisiteCell("todo")
    for finding in check.select(setup_findings(state)):
        if finding.node == node.name and finding.severity in (Severity.ERROR, Severity.WARNING):
            is_unchecked = finding.code == PACKAGE_UNAVAILABLE and finding.severity is Severity.WARNING
            is_clear = finding.certain and not is_unchecked
            return PrerequisiteCell(finding.severity.value, check.codes[finding.code] if is_clear else "unclear")
    word = check.observe(node.facts)
    if word is None:
        return PrerequisiteCell("untested", "not tested")
    return PrerequisiteCell("ok" if node.live else "stale", word)


def render_checks(state: WorkflowState, context: RenderContext) -> list[Row]:
    """Return the table. If the nodes do not fit, the worst come first, and the last column combines the others."""
    columns = {node.name: [check_result(check, node, state) for check in PREREQUISITES] for node in state.nodes}
    most = max(2, (context.width - _TITLE_WIDTH) // _COLUMN_WIDTH)
    if len(columns) > most:
        names = sorted(columns, key=lambda name: min(result.rank for result in columns[name]))
        others = [columns[name] for name in names[most - 1 :]]
        columns = {name: columns[name] for name in names[: most - 1]}
        columns[f"{len(others)} others"] = [_worst(results) for results in zip(*others, strict=True)]
    lines = []
    for index, check in enumerate(PREREQUISITES):
        cells = [StyledLine(mark(column[index].glyph), column[index].word) for column in columns.values()]
        lines.append([StyledLine(check.title), *cells])
    return context.table(["", *columns], lines, [check.title for check in PREREQUISITES])


def render_reasons(state: WorkflowState, check: Prerequisite | None, context: RenderContext) -> list[Row]:
    """Return the findings and fixes of one check, or of all with None. A running fix replaces them."""
    findings = setup_findings(state)
    fix: list[Row] = []
    progress = state.progress
    if progress is not None and progress.kind is ProgressKind.FIX:
        if progress.running:
            return render_progress(progress, context)
        if progress.error and any(finding.chosen_remedies for finding in findings):
            fix = render_progress(progress, context)
    about = []
    if check is not None:  # a finding without a row of its own is shown with every check
        findings = [found for found in findings if found.code in check.codes or found.code not in PREREQUISITE_CODES]
        about = context.note(check.about)
    gaps = context.note(*describe_gaps(gap for facts in state.facts.values() for gap in facts.gaps))
    return sections(fix, render_findings(findings, context), about, gaps) or context.note("There are no findings.")


def _worst(results: tuple[PrerequisiteCell, ...]) -> PrerequisiteCell:
    worst = min(results, key=lambda result: result.rank)
    if len(set(results)) == 1:
        return worst
    count = sum(result.glyph == worst.glyph for result in results)
    return PrerequisiteCell(worst.glyph, f"{count} of {len(results)}")
