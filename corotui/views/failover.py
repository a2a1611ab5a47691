"""Renders a failover test: each case with its prediction beside its observations."""

from collections.abc import Sequence
from itertools import zip_longest

from corotui.changes.failover_test.model import CasePlan, CaseResult, CaseStep, CaseVerdict
from corotui.changes.failover_test.record import FailoverRecord
from corotui.changes.failover_test.text import VERDICTS, describe_observation, describe_prediction
from corotui.cluster.events import ProgressState
from corotui.views.layout import EMPTY_LINE, RenderContext, Row, StyledLine, faint, item, mark, table_row
from corotui.workflow.state import Progress

_MARKS = {
    CaseVerdict.AS_PREDICTED: "done",
    CaseVerdict.RECOVERED_DIFFERENTLY: "needs",
    CaseVerdict.FAILED: "failed",
    CaseVerdict.INTERRUPTED: "needs",
}
_ACTIVITIES = {
    CaseStep.FAULT: "causing the fault",
    CaseStep.OBSERVE: "observing",
    CaseStep.RESTORE: "restoring",
    CaseStep.VERIFY: "verifying",
}
_MAX_COLUMN = 60  # cells


def running_case(record: FailoverRecord, progress: Progress | None) -> tuple[int, str]:
    """Return the index of the case that is being worked on, and a word for its step. The index is -1 after the test."""
    if progress is None or not progress.running:
        return -1, ""
    for step, activity in _ACTIVITIES.items():
        if any(cell.state is ProgressState.RUNNING for cell in progress.cells.get(step, {}).values()):
            return len(record.results) - 1, activity
    if record.is_open or not record.remaining:
        return len(record.results) - 1, "running"
    return len(record.results), "checking the cluster"


def render_cases(record: FailoverRecord, progress: Progress | None, context: RenderContext) -> list[Row]:
    """Return an item for each case, whose subject is its index."""
    running, activity = running_case(record, progress)
    plans = [*(result.plan for result in record.results), *record.remaining]
    first = max([len(word) for word in VERDICTS.values() if " " not in word] + [len(plan.title) for plan in plans]) + 2
    first = min(max(first, 14), context.width // 4)
    other = max(1, min(_MAX_COLUMN, (context.width - first - 4) // 2))
    widths = (first, other, other)
    rows = [Row(table_row([faint(heading) for heading in ("case", "predicted", "observed")], widths))]
    for index, (plan, result) in enumerate(zip_longest(plans, record.results)):
        glyph, status = _status(result, activity if index == running else "", is_running=running >= 0)
        title = [*mark(glyph).wrap(plan.title, first, style="strong"), *StyledLine("  ").wrap(status, first)]
        columns = (title, _render_prediction(plan, other), _render_observation(result, other))
        rows += item(index, [Row(table_row(line, widths)) for line in zip_longest(*columns, fillvalue=EMPTY_LINE)])
    return rows


def _status(result: CaseResult | None, activity: str, *, is_running: bool) -> tuple[str, str]:
    """Return the glyph and the words for the state of a case."""
    if activity:
        return "failed" if result is not None and result.problems else "running", activity
    if result is None:
        return "todo", "waiting" if is_running else "not run"
    return _MARKS[result.verdict], VERDICTS[result.verdict]


def _render_prediction(plan: CasePlan, width: int) -> list[StyledLine]:
    return _wrap(describe_prediction(plan), width)


def _render_observation(result: CaseResult | None, width: int) -> list[StyledLine]:
    if result is None:
        return []
    problems = [
        line for problem in result.problems for line in mark("failed").wrap(problem.what, width, style="broken")
    ]
    return [*problems, *_wrap(describe_observation(result), width)]


def _wrap(clauses: Sequence[str], width: int) -> list[StyledLine]:
    return EMPTY_LINE.wrap("; ".join(clauses), width)
