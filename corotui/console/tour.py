"""The tour: a guide in the console that leads from bare practice nodes to a ring, breaks it, and mends it."""

from __future__ import annotations

import asyncio
import re
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import partial

from corotui.cluster.finding import Severity
from corotui.console.dialogs.help import help_topic
from corotui.console.main_screen import MainScreen
from corotui.console.render.layout import RenderContext, Row, StyledLine, faint
from corotui.console.session import READONLY_REASON, Session
from corotui.console.widgets import RowList
from corotui.practice import inject
from corotui.practice.instances import name_of_directory
from corotui.practice.model import name_flag
from corotui.rollout.model import Outcome, RolloutStatus
from corotui.workflow.state import Step, WorkflowState

FAULT = "host-firewall"
"""The fault that the tour puts in; see `corotui practice fault --list`."""
HEIGHT = 5  # lines of the guide
_WHY_LINES = 2
_LABEL = 7  # cells before a text, as in the help


class Stage(Enum):
    """What the operator does now."""

    SET_UP = auto()  # the six steps, up to a ring
    BREAK = auto()
    NOTICE = auto()
    DIAGNOSE = auto()
    MEND = auto()
    CHANGE = auto()
    GO_BACK = auto()
    RESOURCES = auto()  # only where Pacemaker runs
    END = auto()


@dataclass(frozen=True, slots=True)
class Tour:
    """How far the tour is."""

    node: str
    """The node that is broken."""
    stage: Stage = Stage.SET_UP
    """What the operator does now."""
    outcome: Outcome | None = None
    """How the last rollout had ended when this stage began."""

    def advance(self, state: WorkflowState) -> Tour:
        """Returns the tour at its next stage if the operator has done what this one is about, else itself."""
        done = {
            Stage.SET_UP: _is_healthy(state) and state.step is Step.RING,
            Stage.NOTICE: state.ring is not None and not state.ring.healthy,
            Stage.DIAGNOSE: any(finding.severity is Severity.ERROR for finding in state.doctor or ()),
            Stage.MEND: _is_healthy(state) and not state.busy,
            Stage.CHANGE: self._rolled_out(state),
            Stage.GO_BACK: self._rolled_out(state),
        }
        return self.next(state) if done.get(self.stage) else self

    def next(self, state: WorkflowState) -> Tour:
        """Returns the tour at its next stage."""
        stage = Stage(self.stage.value + 1)
        if stage is Stage.RESOURCES and (state.ring is None or state.ring.pacemaker is None):
            stage = Stage.END
        return replace(self, stage=stage, outcome=state.outcome)

    def _rolled_out(self, state: WorkflowState) -> bool:
        outcome = state.outcome
        return outcome is not None and outcome is not self.outcome and outcome.status is RolloutStatus.DONE


def _is_healthy(state: WorkflowState) -> bool:
    return state.ring is not None and state.ring.healthy


def _texts(tour: Tour, state: WorkflowState) -> tuple[str, str, str, str]:
    """Returns what is done now, in a few words and as a sentence; why; and how a shell does it."""
    flag = name_flag(state.cluster.name)
    doctor = help_topic("Doctor")
    ring, configuration, rollout = (help_topic(step.title()) for step in (Step.RING, Step.CONFIGURATION, Step.ROLLOUT))
    match tour.stage:
        case Stage.SET_UP:
            topic = help_topic(state.step.title())
            return topic.title, "Enter does this step; it asks before it changes a node.", topic.why, topic.shell
        case Stage.BREAK:
            now = f"Space lets the firewall of {tour.node} drop the ring's packets."
            why = "One ring, and all nodes see each other. What it looks like without that is better learnt here."
            return "Break it", now, why, f"corotui practice fault{flag} {FAULT} {tour.node}"
        case Stage.NOTICE:
            return "Break it", "Wait: the others miss the node in a few seconds.", ring.why, ring.shell
        case Stage.DIAGNOSE:
            return "Diagnose", "d asks the doctor.", doctor.what, "corotui doctor"
        case Stage.MEND:
            return "Mend", "Enter shows what mends the cause, and asks.", doctor.why, doctor.shell
        case Stage.CHANGE:
            now = "4, e; below version: 2 add token: 5000; Ctrl+S, Esc, 2 times Enter, y."
            return "Change something", now, configuration.why, configuration.shell
        case Stage.GO_BACK:
            now = "5, then b: it shows what going back changes, and asks."
            return "Go back", now, rollout.why, "corotui restore"
        case Stage.RESOURCES:
            now = "6; on the line Pacemaker Enter shows where resources run. Space goes on."
            why = "Nobody runs a ring for its own sake. Restarts by corotui leave resources running."
            return "What runs above", now, why, f"crm_mon -1; corotui practice fault{flag} standby-left {tour.node}"
        case Stage.END:
            why = f"A drill breaks the ring without saying how. `corotui practice down{flag}` removes the cluster."
            shell = f"corotui practice drill{flag}; for your own machines: corotui new DIR USER@HOST"
            return "The end", "Space closes this guide, q the console. The practice cluster stays.", why, shell


def render_guide(tour: Tour, state: WorkflowState, context: RenderContext) -> list[Row]:
    """Returns the lines of the guide, at most `HEIGHT`."""
    title, now, why, shell = _texts(tour, state)
    steps = list(Step)
    # SET_UP ends at the last step, Ring. BREAK has the number of that step, and each later stage the next one.
    number = steps.index(state.step) + 1
    if tour.stage is not Stage.SET_UP:
        number = len(steps) + tour.stage.value - Stage.BREAK.value
    last = len(steps) + Stage.END.value - Stage.BREAK.value
    lines = [context.rule(f"Tour, {number} of {last}: {title}")]
    lines.append(StyledLine((f"{'now':<{_LABEL}}", "context"), (now, "strong")))
    lines += _whole_parts("why", why, context, most=_WHY_LINES)
    lines += _whole_parts("shell", shell, context, most=1)
    return [Row(line) for line in lines]


def _whole_parts(label: str, text: str, context: RenderContext, *, most: int) -> list[StyledLine]:
    """Returns a text on at most `most` lines: whole sentences, or commands, at its end are left out."""
    parts = re.split(r"(?<=[.;]) ", text)
    first = faint(f"{label:<{_LABEL}}")
    while True:
        lines = first.wrap(" ".join(parts).rstrip(";"), context.width)
        if len(lines) <= most or len(parts) == 1:
            return lines[:most]
        del parts[-1]


class TourScreen(MainScreen):
    """The main screen with the guide below. Only Space belongs to the tour; all other keys are the console's."""

    tour: Tour | None = None
    """How far the tour is; None where the guide was closed."""

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self.tour = Tour(console.state.cluster.nodes[-1].name)
        self.global_actions["space"] = self._go_on
        self._is_breaking = False
        self._guide = RowList(focusable=False)
        self._guide.styles.height = HEIGHT

    def on_mount(self) -> None:
        self.mount(self._guide, before=self.rules[-1])

    def render_all(self) -> None:
        super().render_all()
        if self.tour is not None and self._guide.is_mounted:
            self.tour = self.tour.advance(self.console.state)
            context = self.style_context.render_context(self._guide.content_width)
            self._guide.set_rows(render_guide(self.tour, self.console.state, context))

    def _go_on(self) -> None:
        """What Space does."""
        tour = self.tour
        console = self.console
        if tour is None:
            return
        if tour.stage is Stage.END:
            self.tour = None
            self._guide.remove()
        elif tour.stage is Stage.RESOURCES:
            self.tour = tour.next(console.state)
            self.render_all()
        elif tour.stage is Stage.BREAK and not self._is_breaking:
            if console.readonly:
                console.say(READONLY_REASON)
                return
            self._is_breaking = True
            console.background.start(partial(self._break, tour))

    async def _break(self, tour: Tour) -> None:
        """Puts the fault in. Where that fails, Space tries again."""
        try:
            practice = name_of_directory(self.console.state.directory)
            await asyncio.to_thread(inject, FAULT, tour.node, name=practice)
        finally:
            self._is_breaking = False
        self.tour = tour.next(self.console.state)
        self.render_all()
