"""The guided tour, which sets up a practice cluster, breaks it and repairs it."""

import asyncio
import re
from dataclasses import replace
from enum import Enum, auto
from functools import partial
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.cluster.finding import Severity
from corotui.cluster.suggestions import NO_TARGET, with_program
from corotui.console.help_topics import help_topic
from corotui.console.main_screen import MainScreen
from corotui.console.navigation import DONE
from corotui.console.session import READONLY_REASON, Session
from corotui.console.widgets import RowList
from corotui.engine.outcome import Outcome
from corotui.engine.status import RolloutStatus
from corotui.practice import heal, inject
from corotui.practice.instances import cluster_name_for_directory
from corotui.practice.model import name_flag
from corotui.views.layout import RenderContext, Row, StyledLine, faint
from corotui.workflow.setup.step_status import step_status
from corotui.workflow.state import Step, StepState, WorkflowState

FAULT = "host-firewall"
"""The fault that the tour injects. See `corotui practice fault --list`."""
HEIGHT = 5  # lines of the guide
_WHY_LINES = 2
_LABEL = 7  # width of the label column, as in the help
_TOKEN = re.compile(rb"(?m)^\s*token\s*:")
_INVITATIONS = {
    Step.NODES: "These are your practice nodes. Enter presses the blue button: connect.",
    Step.PREREQUISITES: "Each row is one check. ↓ explains the next one, and Enter continues.",
    Step.SOFTWARE: "Press Enter to see the plan of the installation, and then y to run it.",
    Step.NETWORK: "corotui has tested the proposed links. Press Enter to use them.",
    Step.CONFIGURATION: "This is the proposed corosync.conf. Press Enter to save it.",
    Step.ROLLOUT: "Read the plan. Press Enter, and then y, to start the cluster.",
}
_RESULTS = {
    Step.NODES: "All nodes have answered.",
    Step.PREREQUISITES: "All nodes have passed the checks.",
    Step.SOFTWARE: "corosync is installed on all nodes.",
    Step.NETWORK: "Packets pass on all links.",
    Step.CONFIGURATION: "corosync.conf is saved.",
    Step.ROLLOUT: "The cluster is running.",
}


class TourStage(Enum):
    """A stage of the tour."""

    SET_UP = auto()  # the steps, up to a running cluster
    BREAK = auto()
    NOTICE = auto()
    LOGS = auto()
    SHELL = auto()
    DIAGNOSE = auto()
    FIX = auto()
    CHANGE = auto()
    ROLL_BACK = auto()
    RESOURCES = auto()  # only if Pacemaker is running
    END = auto()


class Scene(NamedTuple):
    """What the screen shows besides the state of the workflow."""

    pane: str = ""
    """The name of the pane, if it is not that of the current step."""
    has_action: bool = True
    """False while Enter does nothing."""
    is_typing: bool = False


_STEP_PANE = Scene()


@dataclass(frozen=True, slots=True)
class Tour:
    """The operator's progress through the guided tour."""

    node: str
    """The node on which the tour injects the fault."""
    stage: TourStage = TourStage.SET_UP
    outcome: Outcome | None = None
    """The outcome of the last rollout before the current stage of the tour began."""

    def advance(self, state: WorkflowState, scene: Scene = _STEP_PANE) -> Tour:
        """Return the next state of the tour if the current stage is complete. Otherwise return the tour unchanged."""
        has_error = any(finding.severity is Severity.ERROR for finding in state.doctor or ())
        done = {
            TourStage.SET_UP: _is_healthy(state) and state.step is Step.RING and scene.pane != DONE,
            TourStage.NOTICE: state.ring is not None and not state.ring.healthy,
            TourStage.LOGS: scene.pane == "logs" or _is_healthy(state),
            TourStage.SHELL: scene.pane == "doctor" or _is_healthy(state),
            TourStage.DIAGNOSE: (scene.pane == "doctor" and has_error) or _is_healthy(state),
            TourStage.FIX: _is_healthy(state) and not state.busy,
            TourStage.CHANGE: self._rolled_out(state),
            TourStage.ROLL_BACK: self._rolled_out(state),
        }
        return self.next(state) if done.get(self.stage) else self

    def next(self, state: WorkflowState) -> Tour:
        """Return a copy of the tour that has advanced to the next stage."""
        stage = next(stage for stage in _stages(state) if stage.value > self.stage.value)
        return replace(self, stage=stage, outcome=state.outcome)

    def _rolled_out(self, state: WorkflowState) -> bool:
        outcome = state.outcome
        return outcome is not None and outcome is not self.outcome and outcome.status is RolloutStatus.DONE


def _stages(state: WorkflowState) -> list[TourStage]:
    """Return the stages that the tour has for this cluster."""
    has_pacemaker = state.cluster.install.pacemaker or (state.ring is not None and state.ring.pacemaker is not None)
    return [stage for stage in TourStage if has_pacemaker or stage is not TourStage.RESOURCES]


def _is_healthy(state: WorkflowState) -> bool:
    return state.ring is not None and state.ring.healthy


class Instructions(NamedTuple):
    """The text of one page of the tour."""

    title: str
    action: str
    why: str
    shell: str
    """The shell commands that are equivalent to this stage, separated by semicolons."""


def instructions(tour: Tour, state: WorkflowState, scene: Scene = _STEP_PANE) -> Instructions:
    """Return the instructions for the current stage of the tour."""
    title, action, why, shell = _page(tour, state, scene)
    return Instructions(title, action, NO_TARGET.complete(why), with_program(shell))


def _page(tour: Tour, state: WorkflowState, scene: Scene) -> Instructions:
    flag = name_flag(state.cluster.name)
    match tour.stage:
        case TourStage.SET_UP:
            last = "Done" if scene.pane == DONE else "Overview"
            topic = help_topic(last if state.step is Step.RING else state.step.title())
            return Instructions(topic.title, _set_up_action(state, scene), topic.why, "; ".join(topic.commands))
        case TourStage.BREAK:
            action = f"Press Space to make {tour.node}'s firewall drop corosync traffic."
            why = "The cluster is healthy now. A practice cluster is a safe place to learn what a failure looks like."
            return Instructions("Break it", action, why, f"corotui practice fault{flag} {FAULT} {tour.node}")
        case TourStage.NOTICE:
            action = "Wait a few seconds until the other nodes detect the failure."
            why = "corosync removes a silent node from the membership only after the token timeout has expired."
            return Instructions("Break it", action, why, "corotui watch")
        case TourStage.LOGS:
            why = "If the doctor does not know a cause, the new lines of the logs often show it."
            return Instructions("Read the logs", "Press o to read the logs of the nodes.", why, "corotui doctor -v")
        case TourStage.SHELL:
            action = "Press ! for a shell on a node, and type exit. Space skips this."
            why = "The shell uses the console's SSH settings. Monitoring continues while you work in it."
            return Instructions("Open a shell", action, why, f"corotui practice exec{flag} {tour.node} -- bash")
        case TourStage.DIAGNOSE:
            action = "Wait for the diagnosis." if scene.pane == "doctor" else "Press 3 to run the doctor."
            why = "Many different faults look like a lost node. The doctor collects evidence to identify the cause."
            return Instructions("Diagnose", action, why, "corotui doctor")
        case TourStage.FIX:
            action = "Press Enter to see the fix, and then y to run it."
            if state.busy or scene.pane != "doctor":
                action = _waiting(state) or "Press 3 to return to the doctor."
            why = "You see the plan before it runs. Afterwards, the doctor verifies that the cause is gone."
            return Instructions("Fix it", action, why, f"corotui doctor --fix {FAULT}")
        case TourStage.CHANGE:
            why = (
                "A longer token timeout tolerates longer pauses. "
                "The plan shows whether a running cluster needs a reload or a restart."
            )
            return Instructions("Change something", _change_action(state, scene), why, "corotui plan; corotui apply")
        case TourStage.ROLL_BACK:
            action = _waiting(state) or "Type :restore and press Enter to see the plan. Press y to run it."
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


def _waiting(state: WorkflowState) -> str:
    return "Wait until corotui has finished. The title shows what it is doing." if state.busy else ""


def _set_up_action(state: WorkflowState, scene: Scene) -> str:
    if state.step is Step.FENCING:
        return "The tour skips this step. Press 1 to continue."
    if scene.pane == DONE and state.is_formed:
        return "This is the cluster that you have built. Press 1 for its overview."
    if state.busy or not scene.has_action or state.step is Step.RING:
        return _waiting(state) or "Wait until the nodes have answered."
    if step_status(state, state.step).state is StepState.DONE:
        return f"{_RESULTS[state.step]} Press Enter to continue."
    return _INVITATIONS[state.step]


def _change_action(state: WorkflowState, scene: Scene) -> str:
    has_token = _TOKEN.search(state.conf or b"") is not None
    if state.busy:
        return _waiting(state)
    if scene.pane or state.step not in (Step.CONFIGURATION, Step.ROLLOUT):
        return "Type :conf and press Enter to open corosync.conf."
    if scene.is_typing and has_token:
        return "The file is saved. Press Esc to leave the editor."
    if scene.is_typing:
        return 'Add the line "token: 5000" below "totem {". Press Ctrl+S to save.'
    if not has_token:
        return "Press e to edit the file." if state.step is Step.CONFIGURATION else "Type :conf and press Enter."
    if state.step is Step.CONFIGURATION:
        return "Press Enter to see the plan."
    return "Read the plan. Press Enter, and then y, to roll the file out."


def render_guide(tour: Tour, state: WorkflowState, context: RenderContext, scene: Scene = _STEP_PANE) -> list[Row]:
    """Return the tour's instructions as screen lines. At most `HEIGHT` lines are returned."""
    title, now, why, shell = instructions(tour, state, scene)
    steps = [step for step in Step if step is not Step.FENCING]
    # SET_UP ends at the overview. BREAK has the number of that step, and each later stage the next one.
    number = steps.index(Step.RING if state.step is Step.FENCING else state.step) + 1
    later = _stages(state)[2:]
    if tour.stage is not TourStage.SET_UP:
        number = len(steps) + sum(stage.value <= tour.stage.value for stage in later)
    last = len(steps) + len(later)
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

    async def on_mount(self) -> None:
        await self.mount(self._guide, before=self.footer)

    def render_all(self) -> None:
        super().render_all()
        if self.tour is not None and self._guide.is_mounted:
            key = self.pane.enter_key()
            scene = Scene(self.extra_pane or "", not key.disabled_reason, self.pane.is_typing)
            self.tour = self.tour.advance(self.console.state, scene)
            context = self.style_context.render_context(self._guide.content_width)
            self._guide.set_rows(render_guide(self.tour, self.console.state, context, scene))

    def _press(self, pane_key: str, global_key: str) -> bool:
        """Space belongs to the tour while the tour waits for it, and otherwise to the pane."""
        waiting = (TourStage.BREAK, TourStage.LOGS, TourStage.SHELL, TourStage.RESOURCES, TourStage.END)
        if pane_key == "exclamation_mark" and self.tour is not None and self.tour.stage is TourStage.SHELL:
            self.tour = self.tour.next(self.console.state)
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
        elif tour.stage in (TourStage.LOGS, TourStage.SHELL, TourStage.RESOURCES):
            self.tour = tour.next(console.state)
            self.render_all()
        elif tour.stage is TourStage.BREAK and not self._is_breaking:
            if console.readonly:
                console.show_message(READONLY_REASON)
                return
            self._is_breaking = True
            console.background.start(partial(self._break, tour), is_change=True)

    async def _break(self, tour: Tour) -> None:
        """Inject the tour's fault into the practice cluster.

        If the injection fails, the operator can press Space to retry.
        """
        try:
            practice = cluster_name_for_directory(self.console.state.directory)
            await asyncio.to_thread(heal, name=practice)  # the fault of an earlier tour counts as active until then
            await asyncio.to_thread(inject, FAULT, tour.node, name=practice)
        finally:
            self._is_breaking = False
        self.tour = tour.next(self.console.state)
        self.render_all()
