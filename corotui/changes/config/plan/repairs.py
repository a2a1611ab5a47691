"""Adapts the plan of a start or restart to the fix that it belongs to. Pure."""

from dataclasses import replace

from corotui.changes.config.model import Plan
from corotui.engine.nodes.node_plan import NodePlan, ServiceAction
from corotui.engine.predict.situation import Situation
from corotui.engine.requests import Repair, ServiceRequest


def with_repairs(plan: Plan, situation: Situation, request: ServiceRequest) -> Plan:
    """Return the plan with the daemons that the fix kills or starts in addition to corosync."""
    nodes = tuple(_repaired(node, request.repair_of(node.name), situation) for node in plan.nodes)
    if any(node.kills_corosync for node in nodes):
        # Maintenance mode would not reach a node whose corosync is hung, and would delay its recovery.
        plan = replace(plan, kept_resources=())
    return replace(plan, nodes=nodes)


def _repaired(node: NodePlan, repair: Repair, situation: Situation) -> NodePlan:
    pacemaker = situation.inputs.snapshots[node.name].pacemaker
    if node.service_action is ServiceAction.NONE:
        if repair.starts_pacemaker and not pacemaker.running:
            node = replace(node, pacemaker=True, adds_pacemaker=True)
        return replace(node, adds_device=repair.starts_device)

    is_faulty = repair.removes_fault or node.replaces_unmanaged or node.name not in situation.current.members
    # The fault may have stopped Pacemaker. On a healthy member, an operator has stopped it on purpose.
    if repair.starts_pacemaker or (is_faulty and pacemaker.follows):
        node = replace(node, pacemaker=True)
    if repair.has_commands:
        node = replace(node, needs_install=False)  # corosync may report no version until its library is restored
    is_hung = any(view.hung for view in situation.current.nodes if view.name == node.name)
    return replace(node, kills_corosync=repair.kills_corosync and is_hung)


def added_daemons_title(plan: Plan) -> str:
    """Return the title of a plan that starts Pacemaker or corosync-qdevice, and leaves corosync running."""
    daemons = []
    if any(node.adds_device for node in plan.nodes):
        daemons.append("corosync-qdevice")
    if any(node.adds_pacemaker for node in plan.nodes):
        daemons.append("Pacemaker")
    names = [node.name for node in plan.nodes if node.changes_services]
    return f"Start of {' and '.join(daemons)} on {', '.join(names)}"
