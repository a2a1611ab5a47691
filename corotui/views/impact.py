"""Renders the impact of a plan, for the Rollout step and for confirmation dialogs."""

from corotui.engine.approve.plan_text import PlanText
from corotui.views.labelled import UNLIMITED, LabelledText, render_entries
from corotui.views.layout import RenderContext, Row, sections


def render_plan_text(text: PlanText, context: RenderContext) -> list[Row]:
    """Return a plan without its details. What clients will notice comes first, and nothing is cut."""
    harms = [LabelledText("Clients", sentence, "broken", UNLIMITED, glyph="failed") for sentence in text.outages]
    if text.effects:
        harms.append(LabelledText("Clients", " ".join(text.effects), "strong", UNLIMITED))
    harms += [LabelledText("Risks", sentence, "needs", UNLIMITED, glyph="needs") for sentence in text.risks]
    if not (harms or text.assurances):
        return context.text(*text.steps)  # a question needs no label
    course = [LabelledText("Steps", sentence, "", UNLIMITED) for sentence in text.steps]
    if text.assurances:
        course.append(LabelledText("Safety", " ".join(text.assurances), "context", UNLIMITED))
    return sections(render_entries(harms, context), render_entries(course, context))
