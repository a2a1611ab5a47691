"""Renders the resilience review, for its screen and for `corotui review`."""

from collections.abc import Sequence
from itertools import chain, zip_longest

from corotui.diagnosis.review.model import FailureOutcome, Review
from corotui.diagnosis.review.text import (
    HEADINGS,
    TEST_HEADINGS,
    Phrase,
    last_test_cells,
    outcome_cells,
    with_table_names,
)
from corotui.views.layout import (
    EMPTY_LINE,
    RenderContext,
    Row,
    StyledLine,
    faint,
    fit_widths,
    item,
    mark,
    table_row,
)


def render_outcomes(outcomes: Sequence[FailureOutcome], context: RenderContext) -> list[Row]:
    """Return a table with one item per failure, and below it the last failover tests if they are known."""
    if not outcomes:
        return []
    shown = with_table_names(outcomes)
    head, *body = _table(HEADINGS, [outcome_cells(outcome) for outcome in shown], context)
    rows = list(head)
    for outcome, lines in zip(outcomes, body, strict=True):
        rows += item(outcome.failure, lines)
    if tests := last_test_cells(shown):
        rows.append(Row(EMPTY_LINE))
        rows += chain.from_iterable(_table(TEST_HEADINGS, tests, context))
    return rows


def _table(
    headings: Sequence[str], table: Sequence[Sequence[Sequence[Phrase]]], context: RenderContext
) -> list[list[Row]]:
    """Return the lines of the head and of each row. Cells wrap, because a cut sentence could hide the bad news."""
    preferred = [
        max(len(heading), *(_prefix(phrase).width + StyledLine(phrase.text).width for cell in cells for phrase in cell))
        for heading, cells in zip(headings, zip(*table, strict=True), strict=True)
    ]
    widths = fit_widths(preferred, context.width)
    rows = [[Row(table_row([faint(heading) for heading in headings], widths))]]
    for cells in table:
        columns = [_wrap(cell, width) for cell, width in zip(cells, widths, strict=True)]
        rows.append([Row(table_row(line, widths)) for line in zip_longest(*columns, fillvalue=EMPTY_LINE)])
    return rows


def describe_acknowledged(review: Review) -> str:
    """Return a sentence that lists the codes of the acknowledged findings."""
    codes = ", ".join(dict.fromkeys(finding.code for finding in review.acknowledged))
    return f"Acknowledged in cluster.toml: {codes}."


def _prefix(phrase: Phrase) -> StyledLine:
    return mark("error") if phrase.is_bad else EMPTY_LINE


def _wrap(cell: Sequence[Phrase], width: int) -> list[StyledLine]:
    return [line for phrase in cell for line in _prefix(phrase).wrap(phrase.text, width, indent=2)]
