"""Renders the way from a new cluster to its first service, on the overview."""

from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.views.layout import RenderContext, Row, StyledLine, mark, sections
from corotui.workflow.setup.fencing_stage import FencingStage, fencing_stage, monitored_cib, never_fenced_nodes
from corotui.workflow.setup.first_service import ServiceStage, first_address, service_stage
from corotui.workflow.state import WorkflowState


def render_first_service(state: WorkflowState, context: RenderContext, *, has_step: bool) -> list[Row]:
    """Return the next step of a cluster whose first address is not tested yet, and the warning of a trial."""
    cib = monitored_cib(state)
    if cib is None:
        return []
    warning = []
    is_trial = fencing_stage(state) is FencingStage.NO_DEVICES and not cib.is_fencing_enabled
    if is_trial and state.cluster.install.pacemaker:
        text = "Fencing is off, so a service can run on two nodes. Press 7 before real use."
        warning = context.text(text, style="needs", first=mark("needs"))
    return sections(warning, _render_step(state, context) if has_step else [])


def _render_step(state: WorkflowState, context: RenderContext) -> list[Row]:
    step = StyledLine(("Next step: ", "accent"))
    name = first_address(state, context.now)
    reach = state.address_check.reach if state.address_check else None
    match service_stage(state, context.now):
        case ServiceStage.NO_FENCING:
            rows = context.text("press Enter to set up fencing.", first=step)
            trial = f"For a trial without valuable data, press {context.key('Z')} to switch fencing off instead."
            return rows + context.note(trial)
        case ServiceStage.NO_ADDRESS:
            return context.text("press Enter to add a floating address.", first=step)
        case ServiceStage.IN_CLOUD:
            return context.text("add a service. See `corotui man first-cluster`.", first=step)
        case ServiceStage.NOT_MOVED:
            return context.text(f"press Enter to move {name} to another node. That tests the set-up.", first=step)
        case ServiceStage.CHECKING:
            return context.text(f"Checking whether the other nodes reach {name}.", first=mark("busy"))
        case ServiceStage.NOT_REACHED if reach is not None:
            rows = context.text(f"The set-up is not complete. {reach.what}", first=mark("needs"))
            return rows + context.text(f"{reach.advice} Then press Enter to check again.", first="  ")
        case ServiceStage.FENCING_UNTESTED if reach is not None:
            rows = context.text(reach.what, first=mark("done"))
            nodes = format_list(never_fenced_nodes(state), most=MAX_NAMES)
            return rows + context.text(f"press 7 to test the fencing of {nodes}.", first=step)
        case ServiceStage.REACHED if reach is not None:
            rows = context.text(f"The set-up is complete: {reach.what}", first=mark("done"))
            return rows + context.note("Add your services with pcs or crmsh. Press 5 to see what a failure would do.")
        case _:
            return []
