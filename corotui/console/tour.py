"""The guided tour, which sets up a practice cluster, breaks it and repairs it."""

from __future__ import annotations

import asyncio
import re
from dataclasses import replace
from enum import Enum, auto
from functools import partial
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.cluster.finding import Severity
from corotui.console.help_topics import help_topic
from corotui.console.main_screen import MainScreen
from corotui.console.render.layout import RenderContext, Row, StyledLine, faint
from corotui.console.session import READONLY_REASON, Session
from corotui.console.widgets import RowList
from corotui.engine.outcome import Outcome
from corotui.engine.status import RolloutStatus
from corotui.practice import inject
from corotui.practice.instances import cluster_name_for_directory
from corotui.practice.model import name_flag
from corotui.workflow.state import Step, WorkflowState

FAULT = "host-firewall"
"""The fault that the tour injects. See `corotui practice fault --list`."""
HEIGHT = 5  # lines of the guide
_WHY_LINES = 2
_LABEL = 7  # width of the label column, as in the help


class TourStage(Enum):
    """A stage of the tour."""

    SET_UP = auto()  # the steps, up to a running cluster
    BREAK = auto()
    NOTICE = auto()
    DIAGNOSE = auto()
    FIX = auto()
    CHANGE = auto()
    ROLL_BACK = auto()
    RESOURCES = auto()  # only if Pacemaker is running
    END = auto()


@dataclass(frozen=True, slots=True)
class Tour:
    """The operator's progress through the guided tour."""

    node: str
    """The node on which the tour injects the fault."""
    stage: TourStage = TourStage.SET_UP
    outcome: Outcome | None = None
    """The outcome of the last rollout before the current stage of the tour began."""

    def advance(self, state: WorkflowState) -> Tour:
        """Return the next state of the tour if the current stage is complete. Otherwise return the tour unchanged."""
        done = {
            TourStage.SET_UP: _is_healthy(state) and state.step is Step.RING,
            TourStage.NOTICE: state.ring is not None and not state.ring.healthy,
            TourStage.DIAGNOSE: any(finding.severity is Severity.ERROR for finding in state.doctor or ()),
            TourStage.FIX: _is_healthy(state) and not state.busy,
            TourStage.CHANGE: self._rolled_out(state),
            TourStage.ROLL_BACK: self._rolled_out(state),
        }
        return self.next(state) if done.get(self.stage) else self

    def next(self, state: WorkflowState) -> Tour:
        """Return a copy of the tour that has advanced to the next stage."""
        stage = TourStage(self.stage.value + 1)
        if stage is TourStage.RESOURCES and (state.ring is None or state.ring.pacemaker is None):
            stage = TourStage.END
        return replace(self, stage=stage, outcome=state.outcome)

    def _rolled_out(self, state: WorkflowState) -> bool:
        outcome = state.outcome
        return outcome is not None and outcome is not self.outcome and outcome.status is RolloutStatus.DONE


def _is_healthy(state: WorkflowState) -> bool:
    return state.ring is not None and state.ring.healthy


class Instructions(NamedTuple):
    """The text of one page of the tour."""

    title: str
    action: str
    why: str
    shell: str
    """The shell commands that are equivalent to this stage, separated by semicolons."""


def instructions(tour: Tour, state: WorkflowState) -> Instructions:
    """Return the instructions for the current stage of the tour."""
    flag = name_flag(state.cluster.name)
    match tour.stage:
        case TourStage.SET_UP:
            topic = help_topic("Overview" if state.step is Step.RING else state.step.title())
            action = "Press Enter to run this step. It prompts before changing a node."
            if state.step is Step.FENCING:
                action = "The tour skips this step. Press 1 to continue."
            return Instructions(topic.title, action, topic.why, "; ".join(topic.commands))
        case TourStage.BREAK:
            action = f"Press Space to make {tour.node}'s firewall drop corosync traffic."
            why = "The cluster is healthy now. A practice cluster is a safe place to learn what a failure looks like."
            return Instructions("Break it", action, why, f"corotui practice fault{flag} {FAULT} {tour.node}")
        case TourStage.NOTICE:
            action = "Wait a few seconds until the other nodes detect the failure."
            why = "corosync removes a silent node from the membership only after the token timeout has expired."
            return Instructions("Break it", action, why, "corotui watch")
        case TourStage.DIAGNOSE:
            why = "Many different faults look like a lost node. The doctor collects evidence to identify the cause."
            return Instructions("Diagnose", "Press 3 to run the doctor.", why, "corotui doctor")
        case TourStage.FIX:
            action = "Press Enter to see the fix, then y to run it."
            why = "You see the plan before it runs. Afterwards, the doctor verifies that the cause is gone."
            return Instructions("Fix it", action, why, f"corotui doctor --fix {FAULT}")
        case TourStage.CHANGE:
            action = ":conf Enter, e; add token: 5000 in totem; Ctrl+S, Esc, Enter twice, y."
            why = (
                "A longer token timeout tolerates longer pauses. "
                "The plan shows whether a running cluster needs a reload or a restart."
            )
            return Instructions("Change something", action, why, "corotui plan; corotui apply")
        case TourStage.ROLL_BACK:
            action = "Type :restore and Enter to see the rollback plan, then y to run it."
            why = "Each rollout is saved as a generation, so you can restore an earlier configuration on all nodes."
            return Instructions("Roll back", action, why, "corotui restore")
        case TourStage.RESOURCES:
            action = "Press 1, select a service, and press Enter. Space continues the tour."
            why = "Pacemaker runs your services on top of corosync. Each plan shows its impact on those resources."
            shell = f"crm_mon -1; corotui practice fault{flag} standby-left {tour.node}"
            return Instructions("Resources", action, why, shell)
        case TourStage.END:
            action = "Space closes the tour, q quits. The practice cluster keeps running."
            why = f"A drill injects a hidden fault to diagnose. `corotui practice down{flag}` removes the cluster."
            shell = f"corotui practice drill{flag}; for your own machines: corotui new DIR USER@HOST"
            return Instructions("The end", action, why, shell)


def render_guide(tour: Tour, state: WorkflowState, context: RenderContext) -> list[Row]:
    """Return the tour's instructions as screen lines. At most `HEIGHT` lines are returned."""
    title, now, why, shell = instructions(tour, state)
    steps = [step for step in Step if step is not Step.FENCING]
    # SET_UP ends at the overview. BREAK has the number of that step, and each later stage the next one.
    number = steps.index(Step.RING if state.step is Step.FENCING else state.step) + 1
    if tour.stage is not TourStage.SET_UP:
        number = len(steps) + tour.stage.value - TourStage.BREAK.value
    last = len(steps) + TourStage.END.value - TourStage.BREAK.value
    lines = [context.rule(f"Tour, {number} of {last}: {title}")]
    lines.append(StyledLine((f"{'now':<{_LABEL}}", "context"), (now, "strong")))
    lines += _fit_sentences("why", why, context, most=_WHY_LINES)
    lines += _fit_sentences("shell", shell, context, most=1)
    return [Row(line) for line in lines]


def _fit_sentences(label: str, text: str, context: RenderContext, *, most: int) -> list[StyledLine]:
    """Wrap a text into no more than `most` lines. Trailing sentences or commands that do not fit are dropped."""
    parts = re.split(r"(?<=[.;]) ", text)
    first = faint(f"{label:<{_LABEL}}")
    while True:
        lines = first.wrap(" ".join(parts).rstrip(";"), context.width)
        if len(lines) <= most or len(parts) == 1:
            return lines[:most]
        del parts[-1]


class TourScreen(MainScreen):
    """The main screen with the tour's instructions below it. Space is the only key that the tour handles."""

    tour: Tour | None = None
    """The operator's progress through the tour, or None after the tour's instructions have been closed."""

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self.tour = Tour(console.state.cluster.nodes[-1].name)
        self._is_breaking = False
        self._guide = RowList(focusable=False)
        self._guide.styles.height = HEIGHT

    def on_mount(self) -> None:
        self.mount(self._guide, before=self.footer_rule)

    def render_all(self) -> None:
        super().render_all()
        if self.tour is not None and self._guide.is_mounted:
            self.tour = self.tour.advance(self.console.state)
            context = self.style_context.render_context(self._guide.content_width)
            self._guide.set_rows(render_guide(self.tour, self.console.state, context))

    def _press(self, pane_key: str, global_key: str) -> bool:
        """Space belongs to the tour while the tour waits for it, and otherwise to the pane."""
        waiting = (TourStage.BREAK, TourStage.RESOURCES, TourStage.END)
        if global_key == "space" and self.tour is not None and self.tour.stage in waiting and not self.pane.is_typing:
            self._continue()
            return True
        return super()._press(pane_key, global_key)

    def _continue(self) -> None:
        """Handle Space: inject the fault, continue, or close the guide, depending on the stage."""
        tour = self.tour
        console = self.console
        if tour is None:
            return
        if tour.stage is TourStage.END:
            self.tour = None
            self._guide.remove()
        elif tour.stage is TourStage.RESOURCES:
            self.tour = tour.next(console.state)
            self.render_all()
        elif tour.stage is TourStage.BREAK and not self._is_breaking:
            if console.readonly:
                console.show_message(READONLY_REASON)
                return
            self._is_breaking = True
            console.background.start(partial(self._break, tour))

    async def _break(self, tour: Tour) -> None:
        """Inject the tour's fault into the practice cluster.

        If the injection fails, the operator can press Space to retry.
        """
        try:
            practice = cluster_name_for_directory(self.console.state.directory)
            await asyncio.to_thread(inject, FAULT, tour.node, name=practice)
        finally:
            self._is_breaking = False
        self.tour = tour.next(self.console.state)
        self.render_all()
