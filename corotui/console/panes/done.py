"""The last page of the set-up. With Pacemaker, it leads on to the first address."""

from collections.abc import Sequence
from functools import partial

from corotui.console.failover import failover_key
from corotui.console.first_service import next_step_key, start_due_check, trial_keys
from corotui.console.keys import KeyBinding
from corotui.console.panes.rollout_rows import render_ring_picture
from corotui.console.wizard.head import PageQuestion
from corotui.console.wizard.page import WizardPage
from corotui.views.done import render_built
from corotui.views.first_service import render_first_service
from corotui.views.layout import RenderContext, Row, sections
from corotui.views.software import works_with_pacemaker
from corotui.workflow.setup.first_service import ServiceStage, service_stage
from corotui.workflow.setup.step_status import open_step_before
from corotui.workflow.state import Step, WorkflowState

_QUESTIONS = {
    ServiceStage.NO_FENCING: PageQuestion(
        "The cluster is running. Will you set up fencing now?", "Without a fence device, no service can start."
    ),
    ServiceStage.NO_ADDRESS: PageQuestion(
        "The cluster is running. Which address will clients use?", "A floating address moves between the nodes."
    ),
    ServiceStage.NOT_MOVED: PageQuestion(
        "The address is up. Does it move?", "A move to another node tests the set-up."
    ),
}
"""The stages for which the question and the main button say all."""
_CHECKING = (ServiceStage.CHECKING, ServiceStage.NOT_REACHED)


class DonePane(WizardPage):
    """Shows what was built and what may fail, with a button for each of the next tasks."""

    step = Step.RING
    heading = "Done"
    page_keys = ("Z", "7", "a", "T")

    def activate(self) -> None:
        if self.state.conf is not None:
            self.console.watch_ring()

    def title(self) -> str:
        return f"Cluster {self.state.cluster.name}"

    def ask(self, state: WorkflowState) -> PageQuestion:
        overview = self.console.overview
        if not state.is_formed or overview is None:
            return PageQuestion("The cluster is not running yet.")
        stage = service_stage(state, self.style_context.now())
        if stage in _QUESTIONS:
            return _QUESTIONS[stage]
        if stage in _CHECKING:
            return PageQuestion("The address has moved. Do the other nodes reach it?")
        if overview.troubles:
            return PageQuestion("The cluster needs attention. The overview has the details.")
        return PageQuestion("The cluster is ready. What do you want to do next?")

    def update_content(self) -> None:
        start_due_check(self.console, self.style_context.now())
        super().update_content()

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        overview = self.console.overview
        if not state.is_formed or overview is None:
            return context.note("This page will show what was built, and what may fail.")
        has_step = not self.console.readonly and service_stage(state, context.now) not in _QUESTIONS
        step = render_first_service(state, context, has_step=has_step)
        return sections(step, render_built(state, overview.troubles, context))

    def evidence_title(self) -> str:
        return "Ring"

    def render_evidence(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        if not state.is_formed:
            return ()
        return render_ring_picture(state.ring, None, context, self.evidence_height)

    def enter_key(self) -> KeyBinding:
        if not self.state.is_formed:
            earlier = open_step_before(self.state, Step.ROLLOUT)
            step = Step.ROLLOUT if earlier is None else earlier.step
            return KeyBinding("enter", f"go to {step.title()}", partial(self.console.go_to_step, step))
        watch = KeyBinding("enter", "overview", partial(self.console.go_to_step, Step.RING))
        return next_step_key(self.console, self.style_context.now()) or watch

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        if not state.is_formed:
            return ()
        console = self.console
        about_add = "add a node to the cluster; shows the plan first"
        fencing = "fencing" if state.has_pacemaker or state.is_proxmox else "add Pacemaker"
        show_fencing = partial(console.go_to_step, Step.FENCING)
        too_old = "" if works_with_pacemaker(state) else "This release of corosync does not work with Pacemaker."
        return (
            *trial_keys(console, self.style_context.now()),
            KeyBinding("7", fencing, show_fencing, "set up and check fencing", too_old),
            KeyBinding("a", "add a node", console.add_node, about_add, console.refusal()),
            failover_key(console),
        )
