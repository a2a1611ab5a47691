"""Decides on which nodes `start` also starts a Pacemaker that is not enabled at boot. Pure.

A reboot erases systemd's record that Pacemaker was running, so the decision rests on Pacemaker's own configuration.
"""

from collections.abc import Collection
from dataclasses import replace

from corotui.changes.config.model import Plan
from corotui.cluster.phrasing import format_list
from corotui.engine.nodes.node_plan import ServiceAction
from corotui.engine.predict.inputs import PlanInputs


def with_pacemaker_starts(plan: Plan, inputs: PlanInputs, chosen: Collection[str]) -> Plan:
    """Return the plan that also starts Pacemaker on those of the chosen nodes that use it."""
    runs_elsewhere = any(inputs.snapshots[name].pacemaker.running for name in inputs.in_ring)
    others = [name for name in inputs.in_ring if name not in chosen]
    nodes = []
    unavailable = []
    left_stopped = []
    for node in plan.nodes:
        is_member = node.was_in_ring or node.service_action is not ServiceAction.NONE
        is_candidate = node.name in chosen and is_member and not node.pacemaker
        if not is_candidate or not _uses_pacemaker(inputs, node.name, runs_elsewhere=runs_elsewhere):
            nodes.append(node)
        elif not inputs.snapshots[node.name].pacemaker.can_start:
            nodes.append(node)
            if runs_elsewhere:
                unavailable.append(node.name)
        elif others and not runs_elsewhere:  # the cluster runs without Pacemaker, which may have been given up
            nodes.append(node)
            left_stopped.append(node.name)
        else:
            nodes.append(replace(node, pacemaker=True, adds_pacemaker=node.service_action is ServiceAction.NONE))
    warnings = list(plan.warnings)
    if unavailable:
        warnings.append(f"Pacemaker will not start on {format_list(unavailable)}, where it is masked or not installed.")
    if left_stopped:
        warnings.append(
            f"Pacemaker will not start on {format_list(left_stopped)}, because the other members run without it. To "
            "start it on all nodes, run `corotui start` without node names."
        )
    return replace(plan, nodes=tuple(nodes), warnings=tuple(warnings))


def _uses_pacemaker(inputs: PlanInputs, name: str, *, runs_elsewhere: bool) -> bool:
    """True if the node's CIB has resources, or shows that the node was part of the Pacemaker cluster that still runs.

    The CIB alone is no evidence, because Debian's package starts Pacemaker when it is installed.
    """
    cib = inputs.snapshots[name].stack.cib
    if cib is None:
        return False
    return bool(cib.agents or cib.devices) or (runs_elsewhere and len(cib.node_names) > 1)
