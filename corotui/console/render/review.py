"""Renders the resilience review, for its screen and for `corotui review`."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import zip_longest

from corotui.console.render.layout import (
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
from corotui.review.model import FailureOutcome, Review
from corotui.review.text import HEADINGS, Phrase, outcome_cells


def render_outcomes(outcomes: Sequence[FailureOutcome], context: RenderContext) -> list[Row]:
    """Return a table with one item per failure. Cells wrap, because a cut sentence could hide the bad news."""
    if not outcomes:
        return []
    table = [outcome_cells(outcome) for outcome in outcomes]
    preferred = [
        max(len(heading), *(_prefix(phrase).width + StyledLine(phrase.text).width for cell in cells for phrase in cell))
        for heading, cells in zip(HEADINGS, zip(*table, strict=True), strict=True)
    ]
    widths = fit_widths(preferred, context.width)
    rows = [Row(table_row([faint(heading) for heading in HEADINGS], widths))]
    for outcome, cells in zip(outcomes, table, strict=True):
        columns = [_wrap(cell, width) for cell, width in zip(cells, widths, strict=True)]
        lines = zip_longest(*columns, fillvalue=EMPTY_LINE)
        rows += item(outcome.failure, [Row(table_row(line, widths)) for line in lines])
    return rows


def describe_acknowledged(review: Review) -> str:
    """Return a sentence that lists the codes of the acknowledged findings."""
    codes = ", ".join(dict.fromkeys(finding.code for finding in review.acknowledged))
    return f"Acknowledged in cluster.toml: {codes}."


def _prefix(phrase: Phrase) -> StyledLine:
    return mark("error") if phrase.is_bad else EMPTY_LINE


def _wrap(cell: Sequence[Phrase], width: int) -> list[StyledLine]:
    return [line for phrase in cell for line in _prefix(phrase).wrap(phrase.text, width, indent=2)]
