"""The top of a page of the wizard: the line of steps, and the page's question."""

from collections.abc import Mapping
from typing import NamedTuple

from textual.containers import Vertical

from corotui.console.keymap.actions import STEP_KEYS
from corotui.console.terminal.app import ConsolePart
from corotui.console.widgets import StatusLine, TabLine
from corotui.views.layout import EMPTY_LINE, GLYPHS, StyledLine, faint
from corotui.workflow.state import Step, StepState

DONE_KEY = ":done"
"""What a click on the last step presses. Like those of `STEP_KEYS`, it matches no key."""
_NAMES = {Step.PREREQUISITES: "Checks", Step.CONFIGURATION: "Config", Step.RING: "Done"}
_MIN_STEPS = 14  # lines of the screen from which the steps and the question are shown
_MIN_HINT = 24  # the same for the hint
_MIN_GAPS = 30  # the same for empty lines around the steps


class PageQuestion(NamedTuple):
    """What a page asks, and one line that helps to answer it."""

    text: str
    hint: str = ""


def render_steps(states: Mapping[Step, StepState], current: Step, width: int) -> list[tuple[str, StyledLine]]:
    """Return the parts of the line of steps, each with the key that a click presses.

    A narrow line loses its connectors, and then the names of the other steps.
    """
    parts: list[tuple[str, StyledLine]] = []
    for connector, has_names in ((" ─ ", True), (" ", True), (" ", False)):
        parts = []
        for step, state in states.items():
            key = STEP_KEYS.get(step, DONE_KEY)
            parts.append((key, StyledLine((connector if parts else " ", "rule"))))
            parts.append((key, _render_step(step, state, is_current=step is current, has_name=has_names)))
        if sum(line.width for _, line in parts) <= width:
            break
    return parts


def _render_step(step: Step, state: StepState, *, is_current: bool, has_name: bool) -> StyledLine:
    name = _NAMES.get(step, step.title())
    if is_current:
        return StyledLine(("[", "edge"), (name, "selected"), ("]", "edge"))
    glyph, style = GLYPHS[state]
    if has_name and state is StepState.TODO:
        return faint(name)
    return StyledLine((f"{glyph} {name}" if has_name else glyph, style))


class WizardHead(ConsolePart, Vertical):
    """A click on a step runs the screen's `click_tab` action."""

    def __init__(self) -> None:
        self._steps = TabLine()
        self._question = StatusLine()
        self._hint = StatusLine()
        super().__init__(self._steps, self._question, self._hint)

    def show(self, states: Mapping[Step, StepState], current: Step, question: PageQuestion, width: int) -> None:
        self._steps.show_tabs(render_steps(states, current, width))
        self._question.show(StyledLine(" ", (question.text, "strong")).truncate(width))
        self._hint.show(StyledLine(" ", faint(question.hint)).truncate(width) if question.hint else EMPTY_LINE)
        self._hint.display = bool(question.hint) and self.app.size.height >= _MIN_HINT

    def fit(self, *, is_shown: bool, is_below_tabs: bool) -> None:
        """Adapt to the height of the screen. Without the tabs, their line becomes a gap below the steps."""
        height = self.app.size.height
        is_tall = height >= _MIN_GAPS
        self.display = is_shown and height >= _MIN_STEPS
        self._steps.styles.margin = (int(is_tall), 0, int(is_tall or not is_below_tabs), 0)
