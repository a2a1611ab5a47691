"""Renders the impact of a plan, for the Rollout step and for confirmation dialogs."""

from corotui.console.render.layout import RenderContext, Row, mark, sections
from corotui.engine.approve.plan_text import PlanText


def _render_warnings(text: PlanText, context: RenderContext) -> list[Row]:
    """Return the first rows of a plan: what clients will notice, and the risks."""
    rows = context.text(*text.outages, first=mark("failed"), style="broken")
    if text.effects:
        rows += context.text(" ".join(text.effects), style="strong")
    return rows + context.text(*text.risks, first=mark("needs"))


def render_plan_text(text: PlanText, context: RenderContext) -> list[Row]:
    """Return a plan without its details."""
    assurances = context.note(" ".join(text.assurances)) if text.assurances else []
    return sections(_render_warnings(text, context), context.text(*text.steps), assurances)
