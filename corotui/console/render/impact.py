"""Renders the impact of a plan, for the Rollout step and for confirmation dialogs."""

from __future__ import annotations

from corotui.console.render.layout import RenderContext, Row, StyledLine, mark
from corotui.rollout.impact import Impact
from corotui.rollout.impact_text import describe_outages, impact_rows

_GAP = 2  # cells between a label and its text


def render_impact(impact: Impact, context: RenderContext) -> list[Row]:
    """Return a plan's impact as aligned labels and texts. A label is omitted if the previous row has the same label."""
    entries = list(impact_rows(impact))
    width = max(len(label) for label, _ in entries) + _GAP
    rows: list[Row] = []
    previous = ""
    for label, text in entries:
        shown = "" if label == previous else label
        rows += context.text(text, first=StyledLine((shown.ljust(width), "strong")))
        previous = label
    return rows


def render_outages(impact: Impact, context: RenderContext) -> list[Row]:
    """Return the first rows of a plan, which name its lasting outages."""
    return context.text(*describe_outages(impact), first=mark("failed"), style="broken")
