"""Decides whether resources can keep running in Pacemaker's maintenance mode while corosync restarts. Pure."""

from collections.abc import Sequence

from corotui.cluster.phrasing import format_list
from corotui.engine.nodes.node_plan import STOPS, NodePlan, ServiceAction
from corotui.engine.predict.inputs import PlanInputs
from corotui.engine.predict.prediction import granted_tickets
from corotui.engine.predict.resets import stack_of
from corotui.engine.requests import StartOrder
from corotui.resets.model import is_dlm_agent
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.status import Pacemaker


def maintenance_obstacle(inputs: PlanInputs, nodes: Sequence[NodePlan], order: StartOrder) -> str:
    """Return a sentence that says why the resources rule out maintenance mode for these restarts, or ""."""
    stopping = {node.name for node in nodes if node.pacemaker and node.service_action is ServiceAction.RESTART}
    stack = stack_of(inputs.snapshots)
    resources = [resource for name in stopping for resource in stack.of(name).resources]
    hana = [resource.name for resource in resources if traits_of(resource.agent).restarts_after_maintenance]
    if hana:
        return (
            f"corotui does not use maintenance mode, because {format_list(sorted(set(hana)))} may restart SAP HANA "
            "when the mode ends. To avoid a takeover, follow your vendor's maintenance procedure first."
        )
    running = {name for name, state in inputs.pacemaker.items() if state.running}
    restarts_all = bool(running) and running <= stopping and (order is StartOrder.TOGETHER or len(running) == 1)
    if restarts_all and (tickets := granted_tickets(stack)):
        return (
            f"Restarting Pacemaker on all nodes erases the ticket {format_list(tickets)}, so corotui does not use "
            "maintenance mode. The dependent resources stay stopped until booth or an operator grants the ticket again."
        )
    status = stack.status
    is_wanted = bool(resources) and not inputs.options.move_resources
    if is_wanted and status is not None and not status.maintenance and not status.can_detach:
        return f"corotui does not use maintenance mode, because {_detach_obstacle(status)}."
    return ""


def _detach_obstacle(status: Pacemaker) -> str:
    """Return a clause that says why `Pacemaker.can_detach` is false."""
    if remote := [node.name for node in status.nodes if node.is_remote]:
        names = format_list(remote, most=4)
        return f"the connection to a remote or guest node ({names}) does not survive a restart of Pacemaker"
    if any(is_dlm_agent(resource.agent) for resource in status.service_resources):
        return "DLM gets a node fenced if corosync stops while DLM is running"
    if not status.quorate:
        return "Pacemaker has no quorum"
    if offline := [node.name for node in status.members if not node.online]:
        return f"Pacemaker is not online on {format_list(offline, most=4)}"
    return "Pacemaker is busy. Try again when it is idle"


def kept_resources(inputs: PlanInputs, nodes: Sequence[NodePlan], order: StartOrder) -> tuple[str, ...]:
    """Return the resources that keep running in maintenance mode while these nodes restart.

    Maintenance mode is not used if the operator wants resources moved, if a node stays stopped, or if Pacemaker cannot
    leave its resources unmanaged.
    """
    stopping = [node for node in nodes if node.pacemaker and node.service_action in STOPS]
    if inputs.options.move_resources or any(node.service_action is ServiceAction.STOP for node in stopping):
        return ()
    states = [inputs.pacemaker[node.name] for node in stopping]
    if not all(state.can_detach for state in states) or maintenance_obstacle(inputs, nodes, order):
        return ()
    return tuple(dict.fromkeys(name for state in states for name in state.resources))
