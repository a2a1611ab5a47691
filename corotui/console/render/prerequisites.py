"""Renders the table of prerequisites by node, for the console and for `corotui check`."""

from typing import NamedTuple

from corotui.cluster.finding import Severity, by_severity
from corotui.console.render.layout import RenderContext, Row, StyledLine, mark
from corotui.setup.prerequisites.package_checks import PACKAGE_UNAVAILABLE
from corotui.setup.prerequisites.table import PACKAGES, PREREQUISITES, Prerequisite
from corotui.workflow.state import NodeStatus, Step, WorkflowState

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


def check_result(check: Prerequisite, node: NodeStatus, state: WorkflowState) -> PrerequisiteCell:
    """Return one cell of the table."""
    if node.connection.is_down:
        return PrerequisiteCell("untested", "no answer")
    if node.name in state.checking or (state.checking_packages and check.title == PACKAGES):
        return PrerequisiteCell("busy", "checking")
    if node.facts is None:
        return PrerequisiteCell("todo")
    findings = check.select((*state.findings_of(Step.NODES), *state.findings_of(Step.PREREQUISITES)))
    for finding in by_severity(findings):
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
    return context.table(["", *columns], lines)


def _worst(results: tuple[PrerequisiteCell, ...]) -> PrerequisiteCell:
    worst = min(results, key=lambda result: result.rank)
    if len(set(results)) == 1:
        return worst
    count = sum(result.glyph == worst.glyph for result in results)
    return PrerequisiteCell(worst.glyph, f"{count} of {len(results)}")
